//! The page of one mission: a person reads the question, and answers it with a passkey.
//!
//! ```text
//!   GET  page       scope, current question, who must act     writes nothing
//!   POST question   click ─▶ value to sign ─▶ options for the browser
//!   POST answer     signature of the passkey ─▶ journal ─▶ outcome
//! ```
//!
//! The signed value names the mission's last event, so it needs no challenge from the journal. The page sends back the
//! digest of the text that it shows. If anything has happened since, nothing is signed.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{get, post};
use maud::{Markup, html};
use redlatch_client::answer::NextStep;
use redlatch_client::approve::person::{Person, record};
use redlatch_client::mission::facts::MissionFacts;
use redlatch_client::mission::question::{self, Reading, current_branch};
use redlatch_client::mission::show::next_step;
use redlatch_client::{Client, Failure};
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_link::exit::ExitCode;
use redlatch_types::records::{MissionAnswerV1, MissionDecision, MissionDisposition, Text};
use redlatch_types::{ChallengeId, Digest, MissionId, MissionNumber};
use serde_json::{Value, json};

use super::ceremony::signature_options;
use super::decision::{Click, complete};
use super::missions::{awaited, place};
use super::page::{fact, free_text, json_answer, page, read_json, refusal};
use super::{ConsoleContext, Routes, passkey};

/// A button: the answer that it sends, and its text.
type Button = (&'static str, &'static str);

/// The ends that a person can give a mission.
const ENDS: [Button; 3] = [
    ("failed", "End as failed"),
    ("cancelled", "End as cancelled"),
    ("superseded", "End as superseded"),
];

pub(super) fn routes() -> Routes {
    Router::new()
        .route("/missions/{id}", get(show))
        .route("/missions/{id}/question", post(ask))
        .route("/missions/{id}/answer", post(send))
}

async fn show(State(context): State<Arc<ConsoleContext>>, Path(id): Path<String>) -> Response {
    match complete(page_of(&context, &id)) {
        Ok(page) => page,
        Err(failure) => refusal(&failure, None),
    }
}

async fn ask(
    State(context): State<Arc<ConsoleContext>>,
    Path(id): Path<String>,
    body: Bytes,
) -> Response {
    json_answer(complete(signing_options(&context, &id, &body)))
}

async fn send(
    State(context): State<Arc<ConsoleContext>>,
    Path(id): Path<String>,
    body: Bytes,
) -> Response {
    json_answer(complete(submit_answer(&context, &id, &body)))
}

/// Accepts only the mission's exact name. The page's RED takes its scope from the address, and `mission:7` would not
/// stop mission `m7`.
fn number(id: &str) -> Result<MissionNumber, Failure> {
    let name: Option<MissionId> = id.parse().ok();
    name.and_then(|it| it.number()).ok_or_else(|| {
        Failure::new(ExitCode::Usage, "the address does not name a mission")
            .hint("choose a mission on the overview")
    })
}

/// Everything that an answer can be about: the current question, and the scope.
fn read(mission: &MissionFacts) -> Result<Reading, Failure> {
    let mut reading = Reading::new(mission);
    if mission.state.current_contract().is_some() {
        reading.push_current(mission)?;
    }
    reading.push_scope(mission)?;
    Ok(reading)
}

async fn page_of(context: &ConsoleContext, id: &str) -> Result<Response, Failure> {
    let client = context.common.current_client("approver").await?;
    let mission = MissionFacts::fetch(&client, number(id)?).await?;
    let next = next_step(&mission, &client.in_force().await?)?;
    let reading = read(&mission)?;
    let title = format!("Mission {}", mission.number.id());
    let branch = current_branch(&mission);
    let branch = branch.and_then(|it| mission.state.branches.get(&it));
    let is_blocked = branch.is_some_and(|it| it.is_blocking);
    let body = html! {
        h1 { (title) }
        (standing(&place(&mission.summary), &next))
        h2 { "What you sign" }
        dl { @for (name, value) in &reading.facts { (fact(name, value)) } }
        (free_text(mission.state.agent.as_str(), &reading.free_texts()))
        (buttons(&next.next, is_blocked, &reading.to_text()))
    };
    Ok(page(context, &title, body))
}

/// Where the mission is, and who must act.
fn standing(place: &str, next: &NextStep) -> Markup {
    let who = match next.who.as_slice() {
        [] => "the journal".to_owned(),
        names => names.join(", "),
    };
    html! {
        dl {
            (fact("place", place))
            (fact("waits for", awaited(&next.next)))
            (fact("who must act", &who))
            @if let Some(code) = &next.stopped_by {
                (fact("stopped by", code))
            }
            @if let Some(no) = &next.declined {
                (fact("declined by", no))
            }
        }
        @if next.stopped_by.is_some() {
            p { "The mission makes no step until persons end the stop. You can answer now." }
        }
        p { "A node reported this, and nothing proves it." }
    }
}

/// The buttons for the answers that are possible now. The script sends the digest of the text back, so that no other
/// text is signed. It also enables the buttons, because a click before it runs would do nothing.
fn buttons(next: &str, is_blocked: bool, text: &str) -> Markup {
    let shown = Digest::of(text.as_bytes()).to_string();
    let answer: Option<Button> = match next {
        "confirm" => Some(("confirm", "Confirm the scope")),
        "judge" => Some(("approve", "Yes, the claim is true")),
        _ => None,
    };
    let decline: Option<Button> = match next {
        "confirm" => Some(("decline", "No, not with this scope")),
        "wait" => Some(("decline", "Take the confirmation back")),
        "judge" => Some(("decline", "No, the claim is not true")),
        _ => None,
    };
    let can_unblock = is_blocked && next != "advance";
    let unblock = can_unblock.then_some(("unblock", "Go on without the branch"));
    html! {
        section #decision data-summary=(shown) {
            h2 { "Your answer" }
            @if let Some((answer, text)) = answer {
                button type="button" disabled data-answer=(answer) { (text) }
            }
            label for="reason" { "For the answers below: why?" }
            input #reason type="text" maxlength="500" autocomplete="off";
            @for (answer, text) in decline.into_iter().chain(unblock).chain(ENDS) {
                button type="button" disabled data-answer=(answer) data-needs-reason { (text) }
            }
            p { "A mission can be superseded only if a newer one names it." }
            p { "Your browser then asks for your passkey. Nothing is recorded before you confirm there." }
            noscript { p { "The buttons need JavaScript." } }
        }
        script src="/assets/ceremony.js" defer {}
        script src="/assets/decide.js" defer {}
    }
}

/// The decision that a button stands for.
fn decision(answer: &str, branch: Option<u64>) -> Result<MissionDecision, Failure> {
    match (answer, branch) {
        ("confirm", _) => Ok(MissionDecision::Confirm),
        ("approve", _) => Ok(MissionDecision::Approve),
        ("decline", _) => Ok(MissionDecision::Decline),
        ("unblock", Some(branch)) => Ok(MissionDecision::Unblock(branch)),
        _ if ENDS.iter().any(|(end, _)| *end == answer) => {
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

/// The answer that a click means, and the value that the passkey signs. Fails if the page shows another text.
async fn unsigned_answer(
    client: &Client,
    id: &str,
    click: &Click,
) -> Result<(MissionAnswerV1, Digest), Failure> {
    let mission = MissionFacts::fetch(client, number(id)?).await?;
    click.check_text(read(&mission)?.to_text().as_bytes())?;
    let decision = decision(&click.answer, current_branch(&mission))?;
    let reason = Text::new(click.reason.trim()).map_err(|error| {
        let text = format!("the reason cannot be recorded: {error}");
        Failure::new(ExitCode::Usage, text)
    })?;
    let answer = question::unsigned_answer(&mission, decision, reason)?;
    let scope = *client.signed_status().await?.scope();
    let value = answer.to_sign(&scope);
    Ok((answer, value))
}

/// The options with which the browser asks for a signature. Writes nothing.
async fn signing_options(
    context: &ConsoleContext,
    id: &str,
    body: &[u8],
) -> Result<Value, Failure> {
    let click: Click = read_json(body)?;
    let client = context.common.current_client("approver").await?;
    let person = Person::new(&client).await?;
    let (_, value) = unsigned_answer(&client, id, &click).await?;
    let keys = person.usable_keys();
    let (rp_id, keys) = passkey::usable(&person, &keys, &context.origin)?;
    let ids = keys.iter().map(|key| &*key.credential_id.0);
    Ok(signature_options(&value, rp_id, ids))
}

/// Submits the signed answer. Returns the outcome for the page.
async fn submit_answer(context: &ConsoleContext, id: &str, body: &[u8]) -> Result<Value, Failure> {
    let mut click: Click = read_json(body)?;
    let signed = click.assertion.take().ok_or_else(|| {
        let text = "the answer is not signed, and nothing was recorded";
        Failure::new(ExitCode::Usage, text).hint("press the button again")
    })?;
    let client = context.common.current_client("approver").await?;
    let person = Person::new(&client).await?;
    let (mut answer, value) = unsigned_answer(&client, id, &click).await?;
    let assertion = SoftAssertion::from(signed);
    let key = passkey::signer(&person, &person.usable_keys(), &assertion)?;
    answer.assertion = record(ChallengeId(value), key, assertion);
    let (_, result) = question::words(&answer.decision);
    // The person has signed, so slow answers before must not stop this.
    client.restart_deadline();
    let head = question::submit(&client, answer).await?;
    let outcome = format!("{result}: recorded as event {head} of mission {id}");
    // Each answer changes the question, so the page has to be read again.
    Ok(json!({ "outcome": outcome, "ended": true }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answers(next: &str, is_blocked: bool) -> Vec<String> {
        let page = buttons(next, is_blocked, "mission: m7\n").into_string();
        let found = page.split("data-answer=\"").skip(1);
        let words = found.filter_map(|it| it.split('"').next());
        words.map(str::to_owned).collect()
    }

    #[test]
    fn offers_only_answers_that_are_possible_now() {
        let ends = ["failed", "cancelled", "superseded"];
        let with = |first: &[&'static str]| [first, &ends[..]].concat();
        assert_eq!(answers("confirm", false), with(&["confirm", "decline"]));
        assert_eq!(answers("wait", false), with(&["decline"]));
        let judge = with(&["approve", "decline", "unblock"]);
        assert_eq!(answers("judge", true), judge);
        assert_eq!(answers("claim", true), with(&["unblock"]));
        assert_eq!(answers("advance", true), with(&[]));
    }

    #[test]
    fn no_button_works_before_the_script_runs() {
        let page = buttons("judge", true, "mission: m7\n").into_string();
        let all = page.matches("<button").count();
        let disabled = page.matches(r#"<button type="button" disabled"#).count();
        assert_eq!((all, disabled), (6, 6), "{page}");
    }

    #[test]
    fn the_address_has_the_exact_name_of_the_mission() {
        assert_eq!(number("m7").ok(), Some(MissionNumber(7)));
        for other in ["7", "m07", "M7", "m", ""] {
            assert!(number(other).is_err(), "{other:?}");
        }
    }

    #[test]
    fn every_button_stands_for_a_decision() {
        let read = |answer: &str| decision(answer, Some(3)).ok();
        assert_eq!(read("confirm"), Some(MissionDecision::Confirm));
        assert_eq!(read("approve"), Some(MissionDecision::Approve));
        assert_eq!(read("decline"), Some(MissionDecision::Decline));
        assert_eq!(read("unblock"), Some(MissionDecision::Unblock(3)));
        for (end, _) in ENDS {
            assert!(
                matches!(read(end), Some(MissionDecision::Close(_))),
                "{end}"
            );
        }
        let complete = MissionDisposition::Complete.word();
        assert_eq!(read(complete), None, "only the agent completes a mission");
        assert!(decision("unblock", None).is_err());
    }

    #[test]
    fn names_who_must_act_and_what_stops_the_mission() {
        let next = NextStep {
            mission: "m7".to_owned(),
            goal: "a parser".to_owned(),
            next: "judge".to_owned(),
            who: vec!["alice".to_owned(), "bob".to_owned()],
            stopped_by: Some("red_latched".to_owned()),
            contract: None,
            claimed: None,
            declined: None,
            command: None,
            failed: None,
            waiting_since: None,
        };
        let page = standing("in the slot", &next).into_string();
        for part in [
            "alice, bob",
            "in the slot",
            "red_latched",
            "You can answer now",
        ] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
    }
}
