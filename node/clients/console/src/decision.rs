//! A person approves or declines an intent with a passkey.
//!
//! One click makes two requests. The first gets the journal's challenge for this person and intent. The browser then
//! has the passkey sign, and the second request sends that signature.
//!
//! ```text
//!   POST question   click ─▶ challenge of the journal ─▶ options for the browser
//!   POST answer     signature of the passkey ─▶ leader ─▶ outcome
//! ```
//!
//! The page sends back the digest of the text that it shows. If that is not the text to sign, nothing is signed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::post;
use axum::{Extension, Router};
use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_client::approve::person::{ApprovalAnswer, ApprovalQuestion, ApprovalTally, Person};
use redlatch_client::approve::{decline, fetch_intent};
use redlatch_client::intent::cause::check_approvable;
use redlatch_client::request::RequestIdentity;
use redlatch_client::{Client, Failure};
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_journal::summary::summary;
use redlatch_types::{Digest, IntentDigest};
use serde::Deserialize;
use serde_json::{Value, json};

use super::page::{json_answer, read_json};
use super::request::{ConsoleState, parse, run_blocking};
use super::webauthn_json::SignedByBrowser;
use super::{Routes, passkey};

/// The state of an intent that persons can still decide, as `intent show` prints it.
pub(super) const UNDECIDED: &str = "undecided";
/// How long the leader may take to record an answer.
const SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// Questions that a browser has not answered yet. They are kept between the two requests, because the leader must get
/// an answer together with the exact question that was signed.
#[derive(Default)]
struct OpenQuestions(Mutex<BTreeMap<IntentDigest, ApprovalQuestion>>);

impl OpenQuestions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<IntentDigest, ApprovalQuestion>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the page sends after a click, and again with the signature.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Click {
    /// Names the button, for example `approve` or `decline`.
    pub(super) answer: String,
    #[serde(default)]
    pub(super) reason: String,
    /// Digest of the text that the page shows.
    summary: String,
    /// The passkey's signature. Only the second request has it.
    pub(super) assertion: Option<SignedByBrowser>,
}

impl Click {
    fn answer(&self) -> Result<ApprovalAnswer, Failure> {
        let usage = |text: String| Failure::new(ExitCode::Usage, text);
        match self.answer.as_str() {
            "approve" => Ok(ApprovalAnswer::Approve),
            "decline" => decline::reason(&self.reason)
                .map(ApprovalAnswer::Decline)
                .map_err(|error| usage(format!("the reason cannot be recorded: {error}"))),
            _ => Err(usage("the answer must be `approve` or `decline`".into())),
        }
    }

    /// Checks that the page shows the text that is signed.
    pub(super) fn check_text(&self, text: &[u8]) -> Result<(), Failure> {
        if self.summary == Digest::of(text).to_string() {
            return Ok(());
        }
        let text = "the text has changed meanwhile, and nothing was signed: read it again";
        Err(Failure::new(ExitCode::Refused, text).hint("load the page again"))
    }
}

pub(super) fn routes() -> Routes {
    Router::new()
        .route("/intents/{digest}/question", post(open_question))
        .route("/intents/{digest}/answer", post(send_answer))
        .route_layer(Extension(Arc::new(OpenQuestions::default())))
}

/// Opens a challenge for this person, or reuses their open challenge. Returns the options for the browser.
async fn open_question(
    State(context): ConsoleState,
    Extension(open): Extension<Arc<OpenQuestions>>,
    Path(digest): Path<String>,
    body: Bytes,
) -> Response {
    json_answer(run_blocking(async {
        let digest = parse(&digest, "intent")?;
        let click: Click = read_json(&body)?;
        let answer = click.answer()?;
        let client = context.current_client().await?;
        let person = Person::new(&client).await?;
        // Check everything that can fail before a challenge is opened. A person gets only a few challenges for one
        // intent.
        let intent = fetch_intent(&client, digest).await?;
        click.check_text(summary(&intent, &digest).as_bytes())?;
        if answer == ApprovalAnswer::Approve {
            check_approvable(&client, digest, &intent).await?;
        }
        let keys = person.keys(intent.action);
        let passkeys = passkey::usable(&person, &keys, &context.origin)?;
        let question = match person.question(digest, &RequestIdentity::unrepeatable()).await {
            Ok(question) => question,
            Err(failure) => return Err(explain(&client, digest, failure).await),
        };
        let options = passkey::options(&question.to_sign(&answer), &passkeys);
        open.lock().insert(digest, question);
        Ok(options)
    }))
}

/// Sends the signed answer to the leader. Returns the outcome for the page.
async fn send_answer(
    State(context): ConsoleState,
    Extension(open): Extension<Arc<OpenQuestions>>,
    Path(digest): Path<String>,
    body: Bytes,
) -> Response {
    json_answer(run_blocking(async {
        let digest = parse(&digest, "intent")?;
        let mut click: Click = read_json(&body)?;
        let answer = click.answer()?;
        let question = open.lock().remove(&digest);
        let (Some(question), Some(signed)) = (question, click.assertion.take()) else {
            let text = "this question is not open any more, and nothing was recorded";
            return Err(Failure::new(ExitCode::Refused, text).hint("press the button again"));
        };
        click.check_text(&question.challenge.canonical_summary.0)?;
        let client = context.current_client().await?;
        let person = Person::new(&client).await?;
        if answer == ApprovalAnswer::Approve {
            check_approvable(&client, digest, &question.intent).await?;
        }
        let keys = person.keys(question.intent.action);
        let passkeys = passkey::usable(&person, &keys, &context.origin)?;
        let assertion = SoftAssertion::from(signed);
        let key = passkey::signer(&person, &passkeys.keys, &assertion)?;
        let until = Monotonic::now().plus(SEND_TIMEOUT);
        let recorded = person.send(&question, &answer, key, assertion, until);
        match recorded.await {
            Ok(recorded) => Ok(outcome(&answer, recorded, question.intent.request.is_some())),
            Err(failure) => Err(explain(&client, digest, failure).await),
        }
    }))
}

/// What the page says after the journal has recorded the answer. `has_request` is set if the intent belongs to a
/// request in the landing queue.
fn outcome(answer: &ApprovalAnswer, recorded: ApprovalTally, has_request: bool) -> Value {
    let ApprovalTally { persons, required, ended } = recorded;
    let is_decided = ended || persons >= required;
    let text = match answer {
        ApprovalAnswer::Approve if persons >= required => "approved: it has all the approvals that it needs".to_owned(),
        ApprovalAnswer::Approve => format!("approved: it has {persons} of {required} approvals"),
        ApprovalAnswer::Decline(_) if has_request && ended => "declined: the request goes back to its agent".to_owned(),
        ApprovalAnswer::Decline(_) => format!("declined: {}", decline::what_follows(ended)),
    };
    json!({ "outcome": text, "ended": is_decided })
}

/// If an answer was refused and the intent has left the state `undecided` meanwhile, returns a failure that says what
/// happened to the intent. Otherwise returns `failure` unchanged.
async fn explain(client: &Client, digest: IntentDigest, failure: Failure) -> Failure {
    if failure.code != ExitCode::Refused {
        return failure;
    }
    match client.intent(digest).await {
        Ok(report) if report.state != UNDECIDED => {
            let state = report.state.replace('_', " ");
            let text =
                format!("your answer was not recorded, because this intent is {state} already: {}", report.summary);
            Failure::new(ExitCode::Refused, text).hint("load the page again to see what happened")
        }
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;

    use super::*;

    fn click(answer: &str, reason: &str) -> Click {
        let body = json!({
            "answer": answer,
            "reason": reason,
            "summary": Digest::of(b"action: land\n").to_string(),
        });
        read_json(body.to_string().as_bytes()).expect("valid")
    }

    #[test]
    fn a_decline_needs_a_reason_that_can_be_recorded() {
        assert_eq!(click("approve", "").answer().ok(), Some(ApprovalAnswer::Approve));
        let reason = Text::new("leaks a key").expect("a text");
        let declined = click("decline", " leaks a key ").answer();
        assert_eq!(declined.ok(), Some(ApprovalAnswer::Decline(reason)));
        for (answer, reason) in [("decline", " "), ("decline", "a\u{7}b"), ("yes", "")] {
            let refused = click(answer, reason).answer();
            assert!(refused.is_err(), "{answer} {reason:?}");
        }
    }

    #[test]
    fn refuses_to_sign_another_text_than_the_page_shows() {
        let click = click("approve", "");
        assert!(click.check_text(b"action: land\n").is_ok());
        let refused = click.check_text(b"action: land \n").expect_err("changed");
        assert!(refused.text.contains("read it again"), "{refused}");
    }

    #[test]
    fn says_how_many_persons_have_approved() {
        let recorded = |persons, ended| ApprovalTally { persons, required: 2, ended };
        let first = outcome(&ApprovalAnswer::Approve, recorded(1, false), false);
        assert_eq!(first["outcome"], "approved: it has 1 of 2 approvals");
        assert_eq!(first["ended"], false);
        assert_eq!(outcome(&ApprovalAnswer::Approve, recorded(2, false), false)["ended"], true);
        let declined = ApprovalAnswer::Decline(Text::default());
        assert_eq!(outcome(&declined, recorded(0, true), false)["ended"], true);
        assert!(outcome(&declined, recorded(0, true), true).to_string().contains("back to its agent"));
    }
}
