//! The public routes of invitations: the page on which a person creates a passkey, and the answers to `redlatch join`.
//!
//! The served console offers these routes without a login. Instead, the body of each POST carries the secret from the
//! invitation's link.
//!
//! The newcomer reads the fingerprint of their new passkey aloud to the person who lets them in. The console sends the
//! fingerprint only in its answer to the passkey's own signature. So if a thief has used the link, the invited person
//! has nothing to read aloud.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{get, post};
use http::header;
use maud::html;
use redlatch_admin::invite::{Invitation, InvitationLookup, InvitationStage, Invitations, InvitedRole};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_types::Canonical;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::enrol::session::PasskeyCreator;
use crate::page::{bare_page, json_answer, read_json};
use crate::request;
use crate::webauthn_json::SignedByBrowser;

/// What the handlers share.
struct JoinContext {
    store: Invitations,
    origin: String,
    /// The passkeys that are being created, by the id of their invitation.
    creations: Mutex<BTreeMap<String, PasskeyCreator>>,
}

/// The body of each request.
#[derive(Deserialize)]
struct JoinRequest {
    secret: String,
    #[serde(default)]
    content: Value,
}

pub(crate) fn routes(store: Invitations, origin: &str) -> Router {
    let script = async || ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], include_str!("assets/join.js"));
    Router::new()
        .route("/join", get(show))
        .route("/join/script.js", get(script))
        .route("/join/{step}", post(answer))
        .with_state(Arc::new(JoinContext { store, origin: origin.to_owned(), creations: Mutex::default() }))
}

async fn show() -> Response {
    let body = html! {
        h1 #heading { "Your invitation" }
        div #enrolment hidden {
            p {
                "With a passkey you log in here, and approve what agents ask for. Your device asks you twice for your \
                 finger, your face or a PIN."
            }
            label for="device" { "Name of this device" }
            input #device type="text" value="phone" autocomplete="off" maxlength="60";
            button #enrol type="button" { "Create passkey" }
        }
        section #compare hidden {
            p { "Read this code to the person who lets you in. Call or meet them: do not use the chat that had the link." }
            h2 { code #code {} }
        }
        p { a #login href="/" hidden { "Log in" } }
        script src="/assets/ceremony.js" defer {}
        script src="/join/script.js" defer {}
    };
    bare_page(None, "Your invitation", body)
}

async fn answer(State(context): State<Arc<JoinContext>>, Path(step): Path<String>, body: Bytes) -> Response {
    json_answer(read_json(&body).and_then(|it: JoinRequest| context.take_step(&step, &it)))
}

impl JoinContext {
    /// Answers one request. `state` only reports the invitation's stage. With `host`, an agent or runner submits its
    /// public keys. The other steps create a person's passkey.
    fn take_step(&self, step: &str, request: &JoinRequest) -> Result<Value, Failure> {
        let now = world::now_unix_ms();
        let InvitationLookup { invitation, stage } = self.store.find(&request.secret, now)?;
        match (step, invitation.role) {
            ("state", _) => {}
            ("host", InvitedRole::Agent | InvitedRole::Runner) => {
                self.store.claim(&request.secret, request.content.to_string().as_bytes(), now)?;
            }
            (_, InvitedRole::Person) if stage == InvitationStage::Open => {
                return self.create_passkey(step, request, &invitation);
            }
            (_, InvitedRole::Person) => return Err(Invitations::already_used()),
            _ => return Err(request::invalid("step")),
        }
        Ok(json!({ "role": invitation.role, "name": invitation.name, "stage": stage }))
    }

    fn create_passkey(&self, step: &str, request: &JoinRequest, invitation: &Invitation) -> Result<Value, Failure> {
        let person = request::parse(&invitation.name, "name")?;
        let host = self.origin.trim_start_matches("https://").split(':').next().unwrap_or_default();
        let mut creations = self.creations.lock().unwrap_or_else(PoisonError::into_inner);
        let creation = creations.entry(invitation.id.clone());
        let creation = creation.or_insert_with(|| PasskeyCreator::new(person, host.to_owned(), self.origin.clone()));
        let content = request.content.to_string().into_bytes();
        match step {
            "start" => {
                let mut options = creation.start(&read_json::<String>(&content)?, &[])?;
                // The login asks for no name, so the device must find the passkey by itself.
                options["authenticatorSelection"]["residentKey"] = "required".into();
                Ok(options)
            }
            "registered" => creation.registered(&read_json(&content)?),
            "signed" => {
                let key = creation.signed(&read_json::<SignedByBrowser>(&content)?.into())?;
                self.store.claim(&request.secret, &key.to_canonical(), world::now_unix_ms())?;
                creations.remove(&invitation.id);
                Ok(json!({ "code": key.fingerprint() }))
            }
            _ => Err(request::invalid("step")),
        }
    }
}
