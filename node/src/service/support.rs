//! The Support call: receives what the decision on an intent needs. That is a person's approval or decline, gate
//! receipts, or a git gate's pack of a candidate, which saves the verifiers a fetch. Only the leader accepts these, and
//! only if they are valid.
//!
//! ```text
//!   approval ─┬─▶ RecordApproval ─▶ journal, which keeps it for every later leader
//!             └─▶ memory of this node, if the feature level is too low for RecordApproval
//!   decline ────▶ RecordDecline ──▶ journal
//!   receipts ───▶ memory of this node
//!   pack ───────▶ the verifiers
//! ```

use std::time::Duration;

use redlatch_base::Role;
use redlatch_journal::{IndexKey, admit, decide, explain_answer};
use redlatch_link::candidate_pack::SignedPack;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::support_request::Support as SentSupport;
use redlatch_raft::proposal_queues::{CommandClass, ProposeError};
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::{HumanApproval, HumanDecline, Text};
use redlatch_types::{Canonical, IntentDigest, Refusal};
use tonic::Status;

use super::{NodeContext, digest};
use crate::answer;
use crate::coordinator::hint_about_pack;

/// Time limit for the journal to record a person's answer.
const RECORD_DEADLINE: Duration = Duration::from_secs(10);

/// The roles that may send answers and receipts, which are the roles that may propose intents. In addition, a git gate
/// may send receipts, which it does for landing requests.
const SUPPORT_ROLES: [Role; 2] = [Role::Client, Role::Operator];

/// Accepts an approval, a decline, receipts or a pack. The response says why an answer or receipts were refused, or
/// else how many approvals the intent has and needs.
pub(super) async fn support<E: Engine>(
    context: &NodeContext<E>,
    role: Role,
    request: v1::SupportRequest,
) -> Result<v1::SupportResponse, Status> {
    let is_allowed = match request.support {
        Some(SentSupport::Pack(_)) => role == Role::Gate,
        Some(SentSupport::Receipts(_)) => role == Role::Gate || SUPPORT_ROLES.contains(&role),
        _ => SUPPORT_ROLES.contains(&role),
    };
    if !is_allowed {
        return Err(NoAnswer::Denied.status(format!("role {role} may not send approvals or receipts")));
    }
    let sent =
        request.support.ok_or_else(|| NoAnswer::Invalid.status("the request has no approval, decline or receipts"))?;
    if !context.raft.leads() {
        let leader = context.raft.leader().and_then(|id| context.name_of(id));
        return Err(NoAnswer::not_leader(leader.as_deref()));
    }
    let accepted = match &sent {
        SentSupport::Approval(bytes) => approve(context, bytes).await?,
        SentSupport::Decline(bytes) => decline(context, bytes).await?,
        SentSupport::Pack(pack) => return forward(context, pack).map(|()| v1::SupportResponse::default()),
        SentSupport::Receipts(receipts) => {
            let intent = IntentDigest(digest("intent_digest", &receipts.intent_digest)?);
            let added = context.raft.read(|state| {
                let mut inputs = context.decision_inputs();
                inputs.add_receipts(&state.authority, intent, &receipts.receipts)
            });
            added.map(|()| intent)
        }
    };
    let intent = match accepted {
        Ok(intent) => intent,
        Err(refusal) => {
            return Ok(v1::SupportResponse {
                refusal: refusal.code().to_owned(),
                reason: reason(context, &sent, refusal),
                ..v1::SupportResponse::default()
            });
        }
    };
    // The coordinator runs meanwhile, so the intent may already be decided, or even finished.
    let (given, required, ended) = context.raft.read(|state| {
        let authority = &state.authority;
        let given = context.decision_inputs().approvals_given(authority, &intent);
        let ended = !authority.intents.contains_key(&intent);
        (given, authority.approvals_needed(intent), ended)
    });
    // The state forgets a finished intent and its approvals. If the intent was authorized, report all as given.
    let ended_approved = ended && matches!(context.raft.find(&IndexKey::Authorized(intent).to_bytes()), Ok(Some(_)));
    let persons = if ended_approved { required } else { given };
    Ok(v1::SupportResponse {
        refusal: String::new(),
        intent_digest: intent.0.0.to_vec(),
        persons: u32::try_from(persons).unwrap_or(u32::MAX),
        required: u32::try_from(required).unwrap_or(u32::MAX),
        reason: String::new(),
        ended,
    })
}

/// Forwards a git gate's pack to the verifiers, which check it again.
fn forward<E: Engine>(context: &NodeContext<E>, pack: &v1::CandidatePack) -> Result<(), Status> {
    let invalid = || NoAnswer::Invalid.status("the pack is too large, or no git gate of its repository has signed it");
    let signed = SignedPack::open(pack.clone()).ok_or_else(invalid)?;
    let hint = context.raft.read(|state| hint_about_pack(&state.authority, &signed)).ok_or_else(invalid)?;
    if let Some(parties) = context.parties.get() {
        parties.forward_pack(&signed.statement().repository, &v1::PrefetchRequest { pack: Some(pack.clone()), ..hint });
    }
    Ok(())
}

/// Explains in detail why the passkey's signature in an answer was refused. Empty if the refusal has another cause.
fn reason<E: Engine>(context: &NodeContext<E>, sent: &SentSupport, refusal: Refusal) -> String {
    if !matches!(refusal, Refusal::BadAssertion | Refusal::CounterNotGreater) {
        return String::new();
    }
    let explain = |assertion: &HumanApproval, decline_reason: Option<&Text>| {
        let raft = &context.raft;
        raft.read(|state| explain_answer(&state.authority, assertion, decline_reason))
    };
    let refused = match sent {
        SentSupport::Approval(bytes) => HumanApproval::from_canonical(bytes).ok().and_then(|it| explain(&it, None)),
        SentSupport::Decline(bytes) => HumanDecline::from_canonical(bytes)
            .ok()
            .and_then(|decline| explain(&decline.assertion, Some(&decline.reason))),
        SentSupport::Receipts(_) | SentSupport::Pack(_) => None,
    };
    refused.map_or_else(String::new, |refused| format!("{}: {refused}", refused.code()))
}

/// Accepts an approval. Returns its intent, or the reason why it would not count.
async fn approve<E: Engine>(context: &NodeContext<E>, bytes: &[u8]) -> Result<Result<IntentDigest, Refusal>, Status> {
    let Ok(approval) = HumanApproval::from_canonical(bytes) else {
        return Ok(Err(Refusal::NotCanonical));
    };
    let records_approvals = context.raft.read(|state| state.authority.records_approvals());
    if records_approvals {
        return record(context, RawCommand::RecordApproval(Box::new(approval))).await;
    }
    Ok(context.raft.read(|state| context.decision_inputs().approve(&state.authority, approval)))
}

/// Accepts a decline. Returns its intent, or the reason why it would not count.
async fn decline<E: Engine>(context: &NodeContext<E>, bytes: &[u8]) -> Result<Result<IntentDigest, Refusal>, Status> {
    match HumanDecline::from_canonical(bytes) {
        Ok(decline) => record(context, RawCommand::RecordDecline(Box::new(decline))).await,
        Err(_) => Ok(Err(Refusal::NotCanonical)),
    }
}

/// Proposes the command that records an answer, and returns the answer's intent or the journal's refusal. If the
/// journal would refuse the answer or has recorded it already, nothing is proposed, because such a command would still
/// take space in the Raft log.
async fn record<E: Engine>(
    context: &NodeContext<E>,
    command: RawCommand,
) -> Result<Result<IntentDigest, Refusal>, Status> {
    let command = command.to_canonical();
    let admitted = match admit(&command) {
        Ok(admitted) => admitted,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let dry_run = context.raft.read(|state| decide(&state.authority, &admitted));
    if dry_run.events.is_empty() {
        return Ok(recorded_intent(dry_run.reply));
    }
    let proposed = context.raft.propose(CommandClass::Client, command, RECORD_DEADLINE).await;
    match proposed {
        Ok(committed) => Ok(recorded_intent(committed.outcome.reply)),
        // A repeat is safe, so the caller may simply send the answer again.
        Err(ProposeError::Indeterminate) => {
            Err(NoAnswer::Unavailable.status("the answer is not recorded yet: send it again"))
        }
        Err(error) => Err(answer::proposal_status(error, |id| context.name_of(id))),
    }
}

fn recorded_intent(reply: Result<Acceptance, Refusal>) -> Result<IntentDigest, Refusal> {
    match reply? {
        Acceptance::ApprovalRecorded(intent) | Acceptance::DeclineRecorded(intent) => Ok(intent),
        // The journal gives no other answer to this command.
        _ => Err(Refusal::WrongState),
    }
}
