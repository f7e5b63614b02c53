//! The login and the logout of the served console, and the check of the session before every page.
//!
//! A login takes two requests:
//!
//! ```text
//!   POST /login/question   ticket, and options for the browser
//!   POST /login/answer     ticket and signature ─▶ cookie
//!   any other address      the person's page, or the login page if there is no session
//! ```
//!
//! The login page appears at the requested address. So a login needs no redirect, whose target a link could choose.
//!
//! A login asks no node, and uses the rules that the console has read last. So a person can stop during an outage.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use http::{HeaderMap, Method, StatusCode, header};
use maud::html;
use redlatch_base::world::Monotonic;
use redlatch_client::client::random;
use redlatch_client::in_force::InForce;
use redlatch_client::{ExitCode, Failure};
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_types::SubjectId;
use serde::Deserialize;
use serde_json::{Value, json};
use tower::ServiceExt;

use super::public::SessionResponse;
use super::sessions::{LoginSession, LoginTicket, SESSION_SECONDS, SessionStore};
use crate::ConsoleContext;
use crate::guard::{cookies, has_token, is_write};
use crate::page::{bare_page, json_answer, json_problem, read_json};
use crate::webauthn_json::{SignedByBrowser, signature_options};

/// The name of the session cookie. With the prefix `__Host-`, a browser lets no other host of the domain set the
/// cookie.
const COOKIE: &str = "__Host-redlatch";

/// Makes the pages of a person, with the token for their scripts.
type PagesOf = dyn Fn(&SubjectId, String) -> Result<Router, Failure> + Send + Sync;

struct LoginContext {
    context: Arc<ConsoleContext>,
    pages_of: Box<PagesOf>,
    started: Monotonic,
    sessions: Mutex<SessionStore>,
}

/// What the page sends after the person has used the passkey.
#[derive(Deserialize)]
struct SignedTicket {
    ticket: LoginTicket,
    assertion: SignedByBrowser,
}

/// The routes of the login. All other addresses need a session.
pub(super) fn routes(
    context: Arc<ConsoleContext>,
    pages_of: impl Fn(&SubjectId, String) -> Result<Router, Failure> + Send + Sync + 'static,
) -> Router {
    let sessions = Mutex::new(SessionStore::new(context.origin.clone()));
    let login = LoginContext { context, pages_of: Box::new(pages_of), started: Monotonic::now(), sessions };
    Router::new()
        .route("/login/question", post(question))
        .route("/login/answer", post(answer))
        .fallback(in_session)
        .with_state(Arc::new(login))
}

impl LoginContext {
    fn sessions(&self) -> MutexGuard<'_, SessionStore> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The seconds since the console has started. Tickets and sessions use this clock.
    fn now(&self) -> u64 {
        self.started.elapsed().as_secs()
    }

    fn rules(&self) -> Result<Arc<InForce>, Failure> {
        let rules = self.context.live().rules.clone().ok_or_else(|| {
            Failure::new(ExitCode::Unavailable, "no node has answered the console yet")
                .hint("try again in a moment; an operator can stop with redlatch red raise")
        })?;
        // The journal of a held organism would let a served passkey change the organism without the root's consent.
        if rules.is_held() {
            let text = "the served console needs a higher feature level";
            return Err(Failure::new(ExitCode::Unavailable, text).hint("ask an operator to run redlatch upgrade check"));
        }
        Ok(rules)
    }

    /// Returns a new ticket, and the options for the browser. The options name no passkey, so an unknown caller learns
    /// nothing about the persons.
    fn question(&self) -> Result<Value, Failure> {
        let rules = self.rules()?;
        let origin = self.context.origin.as_str();
        let mut parties = rules.constitution.relying_parties.iter();
        let party = parties.find(|party| party.origins.iter().any(|it| it.as_str() == origin)).ok_or_else(|| {
            Failure::new(ExitCode::Unavailable, format!("the constitution does not list {origin}"))
                .hint("persons must add it to `relying_parties`")
        })?;
        let ticket = LoginTicket::new(self.now());
        let challenge = self.sessions().challenge(&ticket);
        let options = signature_options(&challenge, party.rp_id.as_str(), std::iter::empty());
        Ok(json!({ "ticket": ticket, "options": options }))
    }

    /// Checks the signed ticket in the request's body, and opens a session. Returns the value of the session's cookie.
    fn log_in(&self, body: &[u8]) -> Result<String, Failure> {
        let signed: SignedTicket = read_json(body)
            .map_err(|_| Failure::new(ExitCode::Refused, "the login cannot be read").hint("load the page again"))?;
        let rules = self.rules()?;
        let assertion = SoftAssertion::from(signed.assertion);
        let key = self.sessions().check_login(&rules, &signed.ticket, &assertion.as_assertion(), self.now())?;
        let token = random().to_string();
        let pages = (self.pages_of)(&key.subject_id, token.clone())?;
        Ok(self.sessions().open(key, token, pages, self.now()))
    }

    fn session(&self, headers: &HeaderMap) -> Option<LoginSession> {
        let (_, cookie) = cookies(headers).find(|(name, _)| *name == COOKIE)?;
        let rules = self.rules().ok()?;
        self.sessions().find(&rules, cookie, self.now())
    }
}

async fn question(State(login): State<Arc<LoginContext>>) -> Response {
    login.context.wait_for_first_view().await;
    json_answer(login.question())
}

async fn answer(State(login): State<Arc<LoginContext>>, body: Bytes) -> Response {
    match login.log_in(&body) {
        Ok(cookie) => set_cookie(&cookie, SESSION_SECONDS),
        Err(failure) => json_problem(&failure),
    }
}

/// Handles every request outside the login. With a valid session, passes the request to that person's pages, or logs
/// out.
async fn in_session(State(login): State<Arc<LoginContext>>, request: Request) -> Response {
    let Some(session) = login.session(request.headers()) else {
        return login_page();
    };
    if is_write(request.method()) && !has_token(request.headers(), &session.token) {
        let failure = Failure::new(ExitCode::Refused, "the page is from another session");
        return json_problem(&failure.hint("load the page again"));
    }
    if *request.method() == Method::POST && request.uri().path() == "/logout" {
        login.sessions().close(&session);
        return set_cookie("", 0);
    }
    let mut response = session.pages.oneshot(request).await.unwrap_or_else(|never| never);
    response.extensions_mut().insert(SessionResponse);
    response
}

/// A response that sets the session cookie, or deletes it if `seconds` is 0. With `SameSite=Lax`, the browser also
/// sends the cookie when the person follows a link from a chat. That is safe, because no GET changes anything.
fn set_cookie(value: &str, seconds: u64) -> Response {
    let cookie = format!("{COOKIE}={value}; Secure; HttpOnly; SameSite=Lax; Path=/; Max-Age={seconds}");
    ([(header::SET_COOKIE, cookie)], json_answer(Ok(json!({})))).into_response()
}

fn login_page() -> Response {
    let body = html! {
        h1 { "Log in to redlatch" }
        p { "After the login you can read and stop. A login approves nothing: each approval asks for your passkey again." }
        p { button.yes #login type="button" disabled { "Log in with a passkey" } }
        p.quiet { "You have no passkey for this address? Ask your team for an invitation." }
        noscript { p { "The button needs JavaScript." } }
        script src="/assets/ceremony.js" defer {}
        script src="/assets/login.js" defer {}
    };
    (StatusCode::UNAUTHORIZED, bare_page(None, "Log in", body)).into_response()
}
