//! `redlatch console enrol`: a person creates passkeys in a browser, before or without an organism.
//!
//! ```text
//!   page ── passkey ─▶ trial signature ─▶ public record in a folder ─▶ redlatch propose key enrol FILE
//!                                         └─▶ the same on a second device
//! ```
//!
//! The command serves one page on localhost, and writes the public record of each new passkey to a file.
//! It needs no client and no node, and it enrols nothing itself: persons decide later whether to enrol each record.

mod folder;
pub(crate) mod session;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{get, post};
use clap::Args;
use maud::{Html, html};
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::answer::EnrolledPasskeys;
use redlatch_client::{Failure, escape};
use redlatch_journal::development::WEBAUTHN_RP_ID;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_terminal::ExitResult;
use redlatch_terminal::output::{self, Format, note};
use redlatch_types::SubjectId;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Notify;

use super::guard::{ConsoleGuard, protect};
use super::html::fact;
use super::page::{assets, bare_page, json_answer, read_json};
use super::webauthn_json::SignedByBrowser;
use super::{listen_on_loopback, origin_of, serve};
use folder::{PasskeyFolder, WrittenRecord};
use session::{NewPasskey, PasskeyEnrolment};

/// How long the server still runs after the last step, so that its answer reaches the page.
const LAST_ANSWER_DELAY: Duration = Duration::from_millis(500);

/// Options of `redlatch console enrol`.
#[derive(Args)]
pub(crate) struct EnrolOptions {
    /// The person who owns the passkeys.
    #[arg(long, value_name = "NAME")]
    person: SubjectId,
    /// Folder for the public records of the passkeys, one file each.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Port of the page on localhost.
    #[arg(long, default_value_t = 7480)]
    port: u16,
    /// WebAuthn relying party of the passkeys, as the constitution lists it.
    #[arg(long, value_name = "ID", default_value = WEBAUTHN_RP_ID)]
    rp_id: String,
}

/// What the handlers share.
struct EnrolContext {
    /// The guard's token, which the page's script sends back with each POST.
    token: Option<String>,
    session: Mutex<PasskeyEnrolment>,
    finished: Notify,
}

impl EnrolContext {
    fn session(&self) -> MutexGuard<'_, PasskeyEnrolment> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the person has finished, and the last answer has had time to reach the page.
    async fn finished(&self) {
        self.finished.notified().await;
        world::sleep(LAST_ANSWER_DELAY).await;
    }
}

/// Serves the page until the person has finished.
pub(super) async fn run(arguments: &EnrolOptions, format: Format) -> ExitResult {
    let folder = PasskeyFolder::open(&arguments.out, &arguments.person)?;
    let listeners = listen_on_loopback(arguments.port).await?;
    let origin = origin_of(&listeners, arguments.port);
    let guard = Arc::new(ConsoleGuard::of_own_console(origin.clone()));
    let person = arguments.person.clone();
    let rp_id = arguments.rp_id.clone();
    let enrolment = Arc::new(EnrolContext {
        token: guard.token(),
        session: Mutex::new(PasskeyEnrolment::new(person, rp_id, origin, folder)),
        finished: Notify::new(),
    });
    let url = guard.start_url().unwrap_or_default();
    note(&format!("open {url}\nCtrl-C ends the command"));
    tokio::select! {
        () = serve(listeners, protect(routes(Arc::clone(&enrolment)), guard)) => {}
        () = enrolment.finished() => {}
    }
    report(&enrolment.session(), format)
}

/// Prints the written files.
fn report(session: &PasskeyEnrolment, format: Format) -> ExitResult {
    let records = session.folder.written.iter();
    let answer = EnrolledPasskeys {
        person: session.creation.person.to_string(),
        records: records.map(|it| it.path.display().to_string()).collect(),
    };
    if answer.records.is_empty() {
        let text = format!("no passkey of {} was written", answer.person);
        return Err(Failure::new(ExitCode::Error, text).hint("run the command again, and follow the page to its end"));
    }
    output::print(format, &answer, |answer| {
        let records = answer.records.iter().map(|it| ("record", it.clone()));
        let person = ("person", answer.person.clone());
        output::lines(&[person].into_iter().chain(records).collect::<Vec<_>>())
    })?;
    for WrittenRecord { path, fingerprint } in &session.folder.written {
        note(&format!("{} has the fingerprint {fingerprint}", path.display()));
    }
    note(
        "next: redlatch found plan or redlatch admit takes these files; for a person who is in the organism, run redlatch propose key enrol FILE for each",
    );
    Ok(0)
}

fn routes(enrolment: Arc<EnrolContext>) -> Router {
    Router::new()
        .route("/", get(show))
        .route("/enrol/start", post(start))
        .route("/enrol/registered", post(registered))
        .route("/enrol/signed", post(signed))
        .route("/enrol/finish", post(finish))
        .merge(assets())
        .with_state(enrolment)
}

async fn show(State(enrolment): State<Arc<EnrolContext>>) -> Response {
    let body = main_part(&enrolment.session());
    bare_page(enrolment.token.as_deref(), "Create your passkeys", body)
}

fn main_part(session: &PasskeyEnrolment) -> Html {
    let needs_second = session.folder.keys.len() == 1;
    html! {
        h1 { "Create your passkeys" }
        dl { (fact("person", session.creation.person.as_str())) }
        p {
            "With a passkey you approve what cannot be undone. It stays on your device, which asks for your finger, \
             your face or a PIN. redlatch gets the public half only."
        }
        ul #passkeys {
            @for name in device_names(session) {
                li { (name) }
            }
        }
        div #enrolment {
            section #second hidden[!needs_second] {
                h2 { "Now your second device" }
                p {
                    "If you lose your only passkey, you can decide nothing until other persons enrol a new one. So \
                     create a second one on another device, such as a phone or a security key."
                }
                button #finish type="button" { "Finish with one passkey" }
            }
            label for="device" { "Name of the device" }
            input #device type="text" placeholder="Anna's phone" autocomplete="off" maxlength="60";
            button #enrol type="button" { "Create passkey" }
        }
        script src="/assets/ceremony.js" defer {}
        script src="/assets/enrol.js" defer {}
    }
}

/// The names of the devices that have a passkey.
fn device_names(session: &PasskeyEnrolment) -> Vec<String> {
    let keys = session.folder.keys.iter();
    keys.map(|key| escape::value(key.platform.as_str())).collect()
}

/// The page's request to start with a new passkey.
#[derive(Deserialize)]
struct Start {
    device: String,
}

/// First step: returns the options with which the browser creates a passkey.
async fn start(State(enrolment): State<Arc<EnrolContext>>, body: Bytes) -> Response {
    json_answer(read_json(&body).and_then(|request: Start| enrolment.session().start(&request.device)))
}

/// Second step: takes the new passkey, and returns the options for a trial signature.
async fn registered(State(enrolment): State<Arc<EnrolContext>>, body: Bytes) -> Response {
    json_answer(read_json(&body).and_then(|passkey: NewPasskey| enrolment.session().creation.registered(&passkey)))
}

/// Third step: checks the trial signature, and writes the record. Ends the command if the person has enough passkeys.
async fn signed(State(enrolment): State<Arc<EnrolContext>>, body: Bytes) -> Response {
    let mut session = enrolment.session();
    let written =
        read_json(&body).and_then(|signature: SignedByBrowser| session.signed(&SoftAssertion::from(signature)));
    json_answer(written.map(|key| {
        let device = escape::value(key.platform.as_str());
        let stage = if session.is_complete() {
            enrolment.finished.notify_one();
            EnrolStage::Done
        } else {
            EnrolStage::NeedsSecondDevice
        };
        progress(&session, stage, &format!("The passkey of “{device}” works."))
    }))
}

/// Ends the command early, because the person has chosen to finish with one passkey.
async fn finish(State(enrolment): State<Arc<EnrolContext>>) -> Response {
    enrolment.finished.notify_one();
    json_answer(Ok(progress(&enrolment.session(), EnrolStage::Done, "")))
}

#[derive(PartialEq, Eq)]
enum EnrolStage {
    NeedsSecondDevice,
    Done,
}

/// What the page shows after a step.
fn progress(session: &PasskeyEnrolment, stage: EnrolStage, outcome: &str) -> Value {
    let is_done = stage == EnrolStage::Done;
    let next_step = if is_done {
        "You can close this page. The terminal says what comes next."
    } else {
        "Now create one on a second device."
    };
    serde_json::json!({
        "passkeys": device_names(session),
        "done": is_done,
        "outcome": format!("{outcome} {next_step}").trim(),
    })
}
