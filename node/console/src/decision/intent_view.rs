//! The page itself: who proposes what, what follows, how to undo it, what verifiers found, and the buttons.

use axum::response::Response;
use maud::{Markup, html};
use redlatch_client::answer::IntentReport;
use redlatch_client::approve::fetch_intent;
use redlatch_client::{Client, Failure, escape};
use redlatch_journal::summary::summary;
use redlatch_proto::v1;
use redlatch_terminal::{output, screen};
use redlatch_types::records::{
    ActionPayload, AmendPayload, AuthorityVariant, CallPayload, ConstitutionV1, RollbackPlan,
    SovereignActionIntentV1,
};
use redlatch_types::{Digest, IntentDigest};

use super::change_view;
use crate::ConsoleContext;
use crate::diff::{Line, Sign};
use crate::page::{fact, free_text, page};

/// The state of an intent that persons can still decide, as `intent show` prints it.
pub(super) const UNDECIDED: &str = "undecided";

/// The page of an intent. Opens no challenge and writes nothing.
///
/// # Errors
/// [`Failure`] if no node answers, or if the intent is unknown or not proven.
pub(super) async fn page_of(
    context: &ConsoleContext,
    digest: IntentDigest,
) -> Result<Response, Failure> {
    let client = context.common.current_client("approver").await?;
    let intent = fetch_intent(&client, digest).await?;
    let report = client.intent(digest).await?;
    let live = live_intent(&client, digest).await;
    let (change, is_readable) = match &intent.payload {
        ActionPayload::Land(land) => change_view::section(context, &intent, land).await,
        ActionPayload::AdoptHead(moved) if !moved.new.0.is_empty() => {
            change_view::section(context, &intent, moved).await
        }
        ActionPayload::Call(payload) => call(&client, payload).await,
        ActionPayload::ConstitutionAmend(_) => {
            let in_force = client.in_force().await?;
            (amendment(&intent, &digest, &in_force.constitution), true)
        }
        _ => (Markup::default(), true),
    };
    let text = summary(&intent, &digest);
    let (first, rest, free_texts) = screen::sorted(&text);
    let title = format!("{} on {}", intent.action, intent.payload.resource());
    let by_persons = intent.required_authority_variant == AuthorityVariant::Human;
    let body = html! {
        h1 { (escape::value(&title)) }
        dl {
            @for (name, value) in &first { (fact(name, value)) }
            (fact("if enough persons approve", &consequence(&intent)))
            (fact("how to undo it", &undoing(&intent)))
        }
        h2 { "The decision so far" }
        (standing(&intent, &report, live.as_ref()))
        (findings(&report))
        @if !report.checks.is_empty() {
            h2 { "Checks" }
            ul #checks { @for check in &report.checks { li { (escape::value(check)) } } }
        }
        @if !report.earlier.is_empty() {
            h2 { "This commit was proposed before" }
            ul #earlier { @for end in &report.earlier { li { (escape::value(end)) } } }
        }
        (change)
        h2 { "Everything else that you sign" }
        dl { @for (name, value) in &rest { (fact(name, value)) } }
        @if !free_texts.is_empty() {
            (free_text(intent.proposer_subject_id.as_str(), &free_texts))
        }
        @if !by_persons {
            p.calm { "Persons do not decide this intent." }
        } @else if report.state != UNDECIDED {
            p.calm { "There is nothing to decide any more." }
        } @else {
            (buttons(&text, is_readable))
        }
    };
    Ok(page(context, &title, body))
}

/// What belongs to a call, and whether the person can read it.
async fn call(client: &Client, payload: &CallPayload) -> (Markup, bool) {
    let texts = client.call_preview(payload).await;
    let shown = html! {
        @match &texts {
            Ok(texts) => @for (title, text) in texts {
                h2 { (escape::value(title)) }
                pre.call { @for line in text.lines() { (escape::line(line)) "\n" } }
            },
            Err(failure) => p.warning #unreadable { "Cannot show what this call does: " (escape::value(&failure.text)) },
        }
    };
    (shown, texts.is_ok())
}

/// The intent among those that are not over, with the persons who have answered. `None` if no node lists it.
async fn live_intent(client: &Client, digest: IntentDigest) -> Option<v1::LiveIntent> {
    let listed = client.ask(async |left| client.nodes.intents(left).await);
    let mut intents = listed.await.ok()?.intents.into_iter();
    intents.find(|it| it.intent_digest == digest.0.0)
}

fn consequence(intent: &SovereignActionIntentV1) -> String {
    screen::consequence(&intent.payload, executor(intent))
}

fn executor(intent: &SovereignActionIntentV1) -> &str {
    let executor = intent.executor_subject_id_optional.as_ref();
    executor.map_or("the executor", |it| it.as_str())
}

/// How the effect can be undone. An intent carries its own plan.
fn undoing(intent: &SovereignActionIntentV1) -> String {
    let executor = executor(intent);
    match (intent.action.is_external(), &intent.rollback) {
        (false, _) => {
            "not by a stop: persons have to approve another change that undoes it".to_owned()
        }
        (true, _) if intent.payload.call().is_some() => "not by a stop: it only prevents the start, or interrupts the program if the definition says so".to_owned(),
(true, RollbackPlan::MoveRefBack) => format!(
            "a stop with rollback lets {executor} move the branch back; if the branch has moved since, it is frozen, \
             and persons decide"
        ),
        (true, RollbackPlan::Revert) => format!(
            "a stop with rollback lets {executor} add a commit with the old files, and the history keeps this one; if the \
             files have changed since, the branch is frozen, and persons decide"
        ),
        (true, RollbackPlan::FreezeRef) => format!(
            "not by itself: a stop with rollback closes the resource, and {executor} or persons undo the effect by hand"
        ),
    }
}

/// The state, who has answered, and until when others can.
fn standing(
    intent: &SovereignActionIntentV1,
    report: &IntentReport,
    live: Option<&v1::LiveIntent>,
) -> Markup {
    let names = |names: &[String]| match names {
        [] => "no person yet".to_owned(),
        names => names.join(", "),
    };
    let approvers = live.map_or(&report.decision.approvers, |it| &it.approvers);
    let state = report.state.replace('_', " ");
    // "declined by bob" begins with the state.
    let state = match report.summary.starts_with(&state) {
        true => report.summary.clone(),
        false => format!("{state}: {}", report.summary),
    };
    html! {
        dl {
            (fact("state", &state))
            (fact("approved by", &names(approvers)))
            @if let Some(live) = live {
                (fact("persons needed", &live.required.to_string()))
                (fact("declined by", &names(&live.decliners)))
            }
            (fact("void after", &output::time(intent.expires_at)))
        }
        @if live.is_some() || !report.decision.proven {
            p { "A node reported this, and nothing proves it." }
        }
    }
}

/// What the verifiers report. Those that object come first.
fn findings(report: &IntentReport) -> Markup {
    let votes = report.decision.votes.iter();
    let votes = votes.filter_map(|it| Some((&it.verifier, it.verdict.as_ref()?, &it.findings)));
    let advice = report.advice.iter();
    let advice = advice.map(|it| (&it.verifier, &it.verdict, &it.findings));
    let mut reports: Vec<_> = advice.chain(votes).collect();
    reports.sort_by_key(|(_, verdict, _)| *verdict == "APPROVE");
    html! {
        h2 { "What the verifiers found" }
        @if reports.is_empty() {
            p { "No verifier has reported anything about this intent." }
        } @else if !report.decision.proven {
            p { "This is advice. A node reported it, and nothing proves it." }
        }
        @for (verifier, verdict, findings) in reports {
            section {
                h3 { (escape::value(verifier)) ": " (escape::value(verdict)) }
                ul {
                    @for finding in findings {
                        @for sentence in &finding.sentences {
                            li { (escape::value(&finding.evaluator)) ": " (escape::value(sentence)) }
                        }
                    }
                }
            }
        }
    }
}

/// The terms of a new constitution beside those in force.
fn amendment(
    intent: &SovereignActionIntentV1,
    digest: &IntentDigest,
    in_force: &ConstitutionV1,
) -> Markup {
    let mut unchanged = intent.clone();
    unchanged.payload = ActionPayload::ConstitutionAmend(Box::new(AmendPayload {
        constitution: in_force.clone(),
    }));
    let (old, new) = (summary(&unchanged, digest), summary(intent, digest));
    html! {
        h2 { "What changes in the constitution" }
        p { "Lines with - are in force now, as a node reports them. Lines with + replace them." }
        (change_view::lines(&[compare(&old, &new)]))
    }
}

/// Compares two texts line by line.
fn compare(old: &str, new: &str) -> Vec<Line> {
    let line = |sign: Sign, text: &&str| Line {
        sign,
        old: None,
        new: None,
        text: text.as_bytes().to_vec(),
        has_line_feed: true,
    };
    let new: Vec<&str> = new.lines().collect();
    let (mut rest, mut compared) = (&*new, Vec::new());
    for text in old.lines() {
        match rest.iter().position(|it| *it == text) {
            Some(at) => {
                compared.extend(rest[..at].iter().map(|it| line(Sign::Added, it)));
                compared.push(line(Sign::Same, &text));
                rest = &rest[at + 1..];
            }
            None => compared.push(line(Sign::Removed, &text)),
        }
    }
    compared.extend(rest.iter().map(|it| line(Sign::Added, it)));
    compared
}

/// The buttons. The script sends the digest of the text back, so that no other text is signed. It also enables the
/// buttons, because a click before it runs would do nothing.
fn buttons(text: &str, is_readable: bool) -> Markup {
    let shown = Digest::of(text.as_bytes());
    html! {
        section #decision data-summary=(shown.to_string()) {
            h2 { "Your decision" }
            @if !is_readable {
                label.check {
                    input #read-elsewhere type="checkbox" autocomplete="off";
                    " I have read the whole change elsewhere"
                }
            }
            button #approve type="button" disabled data-answer="approve" { "Approve" }
            label for="decline-reason" { "If you decline: why?" }
            input #decline-reason type="text" maxlength="500" autocomplete="off";
            button #decline type="button" disabled data-answer="decline" data-needs-reason { "Decline" }
            p { "Your browser then asks for your passkey. Nothing is recorded before you confirm there." }
            noscript { p { "The buttons need JavaScript." } }
        }
        script src="/assets/ceremony.js" defer {}
        script src="/assets/decide.js" defer {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn approving_an_unread_change_needs_a_tick() {
        let unread = buttons("action: land\n", false).into_string();
        assert!(unread.contains(r#"id="read-elsewhere""#), "{unread}");
        let read = buttons("action: land\n", true).into_string();
        assert!(!read.contains("read-elsewhere"), "{read}");
        for button in ["approve", "decline"] {
            let disabled = format!(r#"id="{button}" type="button" disabled"#);
            assert!(unread.contains(&disabled), "{unread}");
            assert!(read.contains(&disabled), "{read}");
        }
        let shown = Digest::of(b"action: land\n").to_string();
        assert!(
            read.contains(&format!(r#"data-summary="{shown}""#)),
            "{read}"
        );
    }

    #[test]
    fn an_objection_comes_first_and_cannot_add_markup() {
        let report = r#"{
            "intent": "", "state": "undecided", "summary": "", "action": "land", "resource": "", "change": "",
            "proposer": "agent", "executor": null, "missing": [], "next": null, "leaves": [], "earlier": [],
            "checks": [],
            "decision": {
                "decided_by": "HUMAN", "proven": false, "sentinel": { "verdict": null, "reason": "" }, "votes": [],
                "signers": [], "approvers": [], "clauses": [], "refusal": null, "notes": []
            },
            "advice": [
                { "verifier": "v1", "failure_domain": "east", "verdict": "APPROVE", "findings": [] },
                { "verifier": "v2", "failure_domain": "west", "verdict": "REJECT", "findings": [
                    { "evaluator": "git", "verdict": "REJECT", "sentences": ["<b>a key</b>\u202e"] }
                ] }
            ]
        }"#;
        let report: IntentReport = serde_json::from_str(report).expect("a report");
        let shown = findings(&report).into_string();
        assert!(
            shown.contains(r"&lt;b&gt;a key&lt;/b&gt;\u{202e}"),
            "{shown}"
        );
        assert!(shown.find("REJECT") < shown.find("APPROVE"), "{shown}");
    }

    #[test]
    fn compares_terms_line_by_line() {
        let lines = compare(
            "version: 1\nends: never\nkernel: a\n",
            "version: 2\nkernel: a\nmode: b\n",
        );
        let shown: Vec<(Sign, &[u8])> = lines.iter().map(|it| (it.sign, &*it.text)).collect();
        let expected: [(Sign, &[u8]); 5] = [
            (Sign::Removed, b"version: 1"),
            (Sign::Removed, b"ends: never"),
            (Sign::Added, b"version: 2"),
            (Sign::Same, b"kernel: a"),
            (Sign::Added, b"mode: b"),
        ];
        assert_eq!(shown, expected);
    }
}
