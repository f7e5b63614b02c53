//! A person answers the question of a mission with a passkey, for example to confirm its scope or to judge a claim. The
//! script on the mission's page makes two requests for one click:
//!
//! ```text
//!   POST question   click ─▶ value to sign ─▶ options for the browser
//!   POST answer     signature of the passkey ─▶ journal ─▶ outcome
//! ```
//!
//! The signed value names the mission's last event, so it needs no challenge from the journal. The page sends back the
//! digest of the text that it shows. If the question has changed since, nothing is signed.

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::post;
use redlatch_base::exit::ExitCode;
use redlatch_client::approve::person::{Person, record};
use redlatch_client::mission::facts::MissionFacts;
use redlatch_client::mission::question::{self, QuestionText, current_branch};
use redlatch_client::{Client, Failure};
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_types::records::{MissionAnswer, MissionDecision, MissionDisposition, Text};
use redlatch_types::{ChallengeId, Digest, MissionId, MissionNumber};
use serde_json::json;

use super::decision::Click;
use super::page::{json_answer, read_json};
use super::request::{ConsoleState, run_blocking};
use super::{Routes, passkey};

/// A button of the decision bar.
#[derive(Clone, Copy)]
pub(super) struct AnswerButton {
    /// What a click sends.
    pub(super) answer: &'static str,
    pub(super) label: &'static str,
}

/// The buttons with which a person ends a mission.
pub(super) const ENDS: [AnswerButton; 3] = [
    AnswerButton { answer: "failed", label: "End as failed" },
    AnswerButton { answer: "cancelled", label: "End as cancelled" },
    AnswerButton { answer: "superseded", label: "End as superseded" },
];

/// The button that ends a closing mission at once, without waiting for its cleanup.
pub(super) const WAIVE_CLEANUP: AnswerButton =
    AnswerButton { answer: "waive-cleanup", label: "End without the cleanup" };

pub(super) fn routes() -> Routes {
    Router::new()
        .route("/missions/{id}/question", post(signing_options))
        .route("/missions/{id}/answer", post(submit_answer))
}

/// Reads the mission's number from its id in the page's address. Accepts only the exact id, such as `m7`, and not `7`.
/// The stop button builds its scope from the address, and the scope `mission:7` would not stop mission `m7`.
pub(super) fn mission_number(id: &str) -> Result<MissionNumber, Failure> {
    let name: Option<MissionId> = id.parse().ok();
    name.and_then(|it| it.number()).ok_or_else(|| {
        Failure::new(ExitCode::Usage, "the address does not name a mission")
            .hint("choose a mission on the page Missions")
    })
}

/// The text that a person reads before answering: the current question, the mission's scope, and its cleanup.
pub(super) fn question_text(mission: &MissionFacts) -> Result<QuestionText, Failure> {
    let mut text = QuestionText::new(mission);
    if mission.state.current_contract().is_some() {
        text.push_current(mission)?;
    }
    text.push_scope(mission)?;
    text.push_cleanup(mission);
    Ok(text)
}

/// The decision that a button stands for.
fn decision(answer: &str, branch: Option<u64>) -> Result<MissionDecision, Failure> {
    match (answer, branch) {
        ("confirm", _) => Ok(MissionDecision::Confirm),
        ("approve", _) => Ok(MissionDecision::Approve),
        ("decline", _) => Ok(MissionDecision::Decline),
        ("open", _) => Ok(MissionDecision::WaiveReadiness),
        ("unblock", Some(branch)) => Ok(MissionDecision::Unblock { branch }),
        _ if ENDS.iter().any(|end| end.answer == answer) => {
            let end = answer.parse::<MissionDisposition>();
            end.map(MissionDecision::Close)
                .map_err(|error| Failure::new(ExitCode::Usage, format!("the answer: {error}")))
        }
        _ => {
            let text = "this answer is not possible now";
            Err(Failure::new(ExitCode::Usage, text).hint("load the page again"))
        }
    }
}

struct PreparedAnswer {
    answer: MissionAnswer,
    to_sign: Digest,
    mission: MissionFacts,
}

/// The unsigned answer that a click stands for. Fails if the text on the page differs from the mission's current text.
async fn prepare_answer(client: &Client, id: &str, click: &Click) -> Result<PreparedAnswer, Failure> {
    let mission = MissionFacts::fetch(client, mission_number(id)?).await?;
    click.check_text(question_text(&mission)?.binding_text(&mission).as_bytes())?;
    let decision = match &mission.state.closing {
        Some(closing) if click.answer == WAIVE_CLEANUP.answer => MissionDecision::WaiveCleanup(closing.disposition),
        _ => decision(&click.answer, current_branch(&mission))?,
    };
    let reason = Text::new(click.reason.trim()).map_err(|error| {
        let text = format!("the reason cannot be recorded: {error}");
        Failure::new(ExitCode::Usage, text)
    })?;
    let answer = question::unsigned_answer(&mission, decision, reason)?;
    let signature_scope = *client.signed_status().await?.scope();
    let to_sign = answer.to_sign(&signature_scope);
    Ok(PreparedAnswer { answer, to_sign, mission })
}

/// The options with which the browser asks for a signature. Writes nothing.
async fn signing_options(State(context): ConsoleState, Path(id): Path<String>, body: Bytes) -> Response {
    json_answer(run_blocking(async {
        let click: Click = read_json(&body)?;
        let client = context.current_client().await?;
        let person = Person::new(&client).await?;
        let to_sign = prepare_answer(&client, &id, &click).await?.to_sign;
        let keys = person.usable_keys();
        let passkeys = passkey::usable(&person, &keys, &context.origin)?;
        Ok(passkey::options(&to_sign, &passkeys))
    }))
}

/// Submits the signed answer. Returns the outcome for the page.
async fn submit_answer(State(context): ConsoleState, Path(id): Path<String>, body: Bytes) -> Response {
    json_answer(run_blocking(async {
        let mut click: Click = read_json(&body)?;
        let signed = click.assertion.take().ok_or_else(|| {
            let text = "the answer is not signed, and nothing was recorded";
            Failure::new(ExitCode::Usage, text).hint("press the button again")
        })?;
        let client = context.current_client().await?;
        let person = Person::new(&client).await?;
        let PreparedAnswer { mut answer, to_sign, mission } = prepare_answer(&client, &id, &click).await?;
        let assertion = SoftAssertion::from(signed);
        let key = passkey::signer(&person, &person.usable_keys(), &assertion)?;
        answer.assertion = record(ChallengeId(to_sign), key, assertion);
        let decision = answer.decision.clone();
        // The person has signed. Start a new deadline, so that slow earlier calls cannot make the submission time out.
        client.restart_deadline();
        let event_number = question::submit(&client, answer).await?;
        let result = question::result(&client, &mission, &decision, event_number).await?;
        let outcome = format!("{result}: recorded as event {event_number} of mission {id}");
        // Each answer changes the question, so the page has to be read again.
        Ok(json!({ "outcome": outcome, "ended": true }))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_has_the_exact_name_of_the_mission() {
        assert_eq!(mission_number("m7").ok(), Some(MissionNumber(7)));
        for other in ["7", "m07", "M7", "m", ""] {
            assert!(mission_number(other).is_err(), "{other:?}");
        }
    }

    #[test]
    fn every_button_stands_for_a_decision() {
        let read = |answer: &str| decision(answer, Some(3)).ok();
        assert_eq!(read("confirm"), Some(MissionDecision::Confirm));
        assert_eq!(read("approve"), Some(MissionDecision::Approve));
        assert_eq!(read("decline"), Some(MissionDecision::Decline));
        assert_eq!(read("open"), Some(MissionDecision::WaiveReadiness));
        assert_eq!(read("unblock"), Some(MissionDecision::Unblock { branch: 3 }));
        for AnswerButton { answer: end, .. } in ENDS {
            assert!(matches!(read(end), Some(MissionDecision::Close(_))), "{end}");
        }
        let complete = MissionDisposition::Complete.word();
        assert_eq!(read(complete), None, "only the agent completes a mission");
        assert!(decision("unblock", None).is_err());
    }
}
