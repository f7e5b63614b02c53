//! The client's side of repeated guarded calls.
//!
//! An action's definition can forbid running the same call twice. If the journal refuses a call as a repeat, this file
//! finds the earlier call.

use redlatch_types::records::{CallPayload, GuardedCall, Intent, RepeatRule};
use redlatch_types::{IntentDigest, Refusal, SubjectId};

use super::{ProposedCall, current_report, finish, outcome_view};
use crate::answer::{CallOutcomeView, IntentReport};
use crate::client::Client;
use crate::failure::{Failure, FailureWithAnswer, refused};
use crate::intent::frozen::fetch_intent;

/// Handles a call, `asked`, that the journal has refused as a repeat. Returns the earlier call, if it is identical,
/// belongs to the caller, and is still open. Otherwise returns the refusal, together with what the caller may know
/// about the earlier call.
pub(super) async fn own_open_call(
    client: &Client,
    caller: &SubjectId,
    asked: &CallPayload,
) -> Result<ProposedCall, FailureWithAnswer<CallOutcomeView>> {
    // If the earlier call cannot be found, return the plain refusal.
    let OriginalCall { digest, intent, report } =
        original_call(client, asked).await.ok_or_else(|| refused(Refusal::RepeatedCall))?;
    let mut answer = Some(outcome_view(&report));
    let is_open = answer.as_ref().is_some_and(CallOutcomeView::is_open);
    let plain = |call: &GuardedCall| call.with_repeat_rule(&RepeatRule::Unstated);
    let is_exact = intent.payload.call().is_some_and(|payload| plain(&payload.call) == plain(&asked.call));
    if is_open && is_exact && intent.proposer_subject_id == *caller {
        return Ok(ProposedCall { intent: digest, event_id: intent.idempotency_key });
    }
    let (stage, hint) = match report.state.as_str() {
        _ if is_open => ("is still open", format!("wait for that call: redlatch effect wait {digest}")),
        "outcome_unknown" => ("has an unknown outcome", report.next.clone().unwrap_or_default()),
        "done" => ("was done", "if you need a second run, ask with --again, and persons decide".to_owned()),
        _ => ("was asked for before", Refusal::RepeatedCall.hint().to_owned()),
    };
    if !is_open {
        answer = match finish(client, digest, &report, outcome_view(&report)).await {
            Ok(done) => Some(done),
            Err(other) => other.answer.map(|it| *it).or(answer),
        };
    }
    let code = Refusal::RepeatedCall.code();
    let text = format!("refused: {code}: the same call {stage}, as intent {digest} of {}", intent.proposer_subject_id);
    Err(FailureWithAnswer {
        failure: Failure::of_refusal(Refusal::RepeatedCall, text).hint(hint),
        answer: answer.map(Box::new),
    })
}

struct OriginalCall {
    digest: IntentDigest,
    intent: Intent,
    report: IntentReport,
}

/// Finds the earlier call that `asked` repeats. A node names that call without a proof, so this function compares the
/// two calls itself. `None` if they differ, or if a question to the nodes fails.
async fn original_call(client: &Client, asked: &CallPayload) -> Option<OriginalCall> {
    let digest = client.ask(async |left| client.nodes.earlier_call(asked, left).await).await.ok()??;
    let intent = fetch_intent(client, digest).await.ok()?;
    if !asked.call.repeat_rule.are_same(asked, intent.payload.call()?) {
        return None;
    }
    Some(OriginalCall { digest, intent, report: current_report(client, digest).await.ok()? })
}
