//! The Submit call: checks that the caller may send the command, proposes it to Raft, and returns
//! the journal's reply.
//!
//! While this node handles a RED, the commands of clients pause briefly, so that they do not compete with it for the
//! processor.

use std::ops::Range;
use std::time::Duration;

use redlatch_base::{Role, failpoint};
use redlatch_journal::EntryId;
use redlatch_journal::{Command, IndexKey, admit};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1::{SubmitRequest, SubmitResponse};
use redlatch_raft::proposal_queues::{CommandClass, Proposal};
use redlatch_store::Engine;
use redlatch_types::command::CommandKind;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::{Canonical, EventId, Refusal, SubjectId};
use tokio::sync::Semaphore;
use tonic::Status;

use super::{NodeContext, read};
use crate::ingress::{may_send, queue_class};
use crate::precedence::RedPrecedence;
use crate::{answer, held_work};

/// How long a command may wait for its outcome. After that the answer is indeterminate.
const PROPOSE_DEADLINE: Duration = Duration::from_secs(10);
/// Longest wait for a receipt.
pub(super) const RECEIPT_WAIT_MAX: Duration = Duration::from_secs(60);

/// Processes a command and returns the reply.
pub(super) async fn submit<E: Engine>(
    context: &NodeContext<E>,
    role: Role,
    request: SubmitRequest,
) -> Result<SubmitResponse, Status> {
    let SubmitRequest { command, receipt_wait_ms } = request;
    let Some(kind) = CommandKind::peek(&command) else {
        return Ok(refused_before_proposal(Refusal::NotCanonical));
    };
    check_allowed(context, role, kind)?;
    let class = queue_class(kind);
    let precedence = (class == CommandClass::Red).then(|| context.precedence.pause_clients());
    // Refuse an invalid command here, without the journal. The other replicas admit it again.
    let admitted = match admit_in_turn(&context.client_checks, &context.precedence, kind, &command).await {
        Ok(admitted) => admitted,
        Err(refusal) => return Ok(refused_before_proposal(refusal)),
    };
    if is_held_back(context, &admitted).await? {
        return Ok(refused_before_proposal(Refusal::FeatureLevel));
    }
    let is_red = matches!(admitted, Command::LatchRed(_));
    if let Command::LatchRed(segment) = &admitted {
        failpoint::reach("node.red");
        // Remember the RED before proposing it. From here on, this node signs no status that
        // reports the RED's scope as free.
        context.raft.read(|state| context.pending_reds.add(segment, &state.authority));
        failpoint::reach("node.held");
    }
    let origin = origin(&admitted);
    let proposal = Proposal::admitted(command, admitted);
    let committed = context
        .raft
        .propose(class, proposal, PROPOSE_DEADLINE)
        .await
        .map_err(|error| answer::proposal_status(error, |id| context.name_of(id)))?;
    drop(precedence);
    if class == CommandClass::Client {
        context.precedence.wait_for_reds().await;
    }
    if is_red {
        failpoint::reach("node.latched");
    }
    if committed.outcome.reply == Err(Refusal::Expired)
        && let Some(CommandOrigin { subject, event_id }) = origin
        && let Some(ArchivedOutcome { accepted, position }) = archived_outcome(context, &subject, &event_id)?
    {
        // This is a late repeat of a command that was accepted in time. Return its first outcome.
        return Ok(response(Ok(accepted), None, position..position));
    }
    let mut answer = response(committed.outcome.reply, Some(committed.entry), committed.positions.clone());
    let wait = Duration::from_millis(receipt_wait_ms.into()).min(RECEIPT_WAIT_MAX);
    if !wait.is_zero() && !committed.positions.is_empty() {
        let last_leaf = committed.positions.end - 1;
        // If there is no receipt in time, the outcome is still a complete answer. The caller can
        // ask for the receipt later.
        let required_signers = read::required_signers_at(context, last_leaf)?;
        let receipt = context.raft.wait_receipt(last_leaf, required_signers, wait).await.ok();
        answer.receipt = receipt.map(|receipt| receipt.to_string());
    }
    Ok(answer)
}

/// Refuses a command that the caller may not send, or that this leader has no disk space for.
fn check_allowed<E: Engine>(context: &NodeContext<E>, role: Role, kind: CommandKind) -> Result<(), Status> {
    if !may_send(role, kind) {
        let text = format!("role {role} may not send {kind:?}");
        return Err(NoAnswer::Denied.status(text));
    }
    match context.disk.refuses(kind) {
        // Only the leader refuses here. A follower goes on and refers the caller to the leader, which may have space.
        Some(why) if context.raft.leads() => {
            let text = format!("{why}; nothing happened, try again later");
            Err(NoAnswer::Unavailable.status(text))
        }
        _ => Ok(()),
    }
}

/// Whether the command is daily work of a held organism.
async fn is_held_back<E: Engine>(context: &NodeContext<E>, command: &Command) -> Result<bool, Status> {
    let refuses = || context.raft.read(|state| held_work::refuses(&state.authority, command));
    if !refuses() {
        return Ok(false);
    }
    // This node may not have applied the raise yet.
    read::read_point(context).await?;
    Ok(refuses())
}

/// Checks the form and signatures of a command. A client's command first waits for a permit from `client_checks`, which
/// limits how many such checks run at once. The commands of a stop do not wait.
async fn admit_in_turn(
    client_checks: &Semaphore,
    precedence: &RedPrecedence,
    kind: CommandKind,
    command: &[u8],
) -> Result<Command, Refusal> {
    let _permit = match queue_class(kind) {
        CommandClass::Client => {
            precedence.wait_for_reds().await;
            // This fails only for a closed semaphore, and this one is never closed.
            let permit = client_checks.acquire().await.ok();
            // Let other tasks run first. Without this pause a task would take its permit, check, and
            // return the permit in one step. So no task would ever wait for a permit.
            tokio::task::yield_now().await;
            permit
        }
        CommandClass::Red | CommandClass::Safety => None,
    };
    admit(command)
}

struct CommandOrigin {
    subject: SubjectId,
    event_id: EventId,
}

/// Reads the origin of a client's command from its signed envelope. `None` for other kinds of command.
fn origin(command: &Command) -> Option<CommandOrigin> {
    let envelope = match command {
        Command::FreezeIntent(freeze) => freeze.envelope.record(),
        Command::Withdraw(withdraw) => withdraw.envelope.record(),
        Command::OpenChallenge(request) => request.envelope.record(),
        Command::Mission(command) => command.envelope.record(),
        Command::Evidence(act) => act.envelope.record(),
        Command::RequestCheck(request) => request.envelope.record(),
        _ => return None,
    };
    Some(CommandOrigin { subject: envelope.actor_id.clone(), event_id: envelope.event_id })
}

/// The reply that a command got when it was accepted, and the position of its leaf.
pub(super) struct ArchivedOutcome {
    pub(super) accepted: Acceptance,
    pub(super) position: u64,
}

/// Searches the journal's leaves for the command that `subject` sent with this event id.
pub(super) fn archived_outcome<E: Engine>(
    context: &NodeContext<E>,
    subject: &SubjectId,
    event: &EventId,
) -> Result<Option<ArchivedOutcome>, Status> {
    let key = IndexKey::Origin { sender: subject.clone(), event_id: *event }.to_bytes();
    let storage = |fault| answer::storage_status(&fault);
    let Some(position) = context.raft.find(&key).map_err(storage)? else {
        return Ok(None);
    };
    // If the leaf is missing or unreadable, the outcome is indeterminate and never a refusal.
    let leaf = context.raft.leaf(position).ok().flatten();
    let accepted = leaf
        .and_then(|leaf| Event::from_canonical(&leaf).ok())
        .and_then(|event| first_outcome(&event))
        .ok_or_else(|| NoAnswer::Indeterminate.status("this node cannot read the first outcome; ask another node"))?;
    Ok(Some(ArchivedOutcome { accepted, position }))
}

/// Reconstructs, from an event, the reply to the client's command that caused the event.
fn first_outcome(event: &Event) -> Option<Acceptance> {
    match event {
        Event::Frozen { digest, .. } => Some(Acceptance::Frozen(*digest)),
        Event::Withdrawn { intent_digest: digest, .. } => Some(Acceptance::Withdrawn(*digest)),
        Event::ChallengeIssued { challenge_id: id, .. } => Some(Acceptance::ChallengeIssued(*id)),
        Event::Mission { record: event } => {
            Some(Acceptance::Mission { mission: event.mission, event_number: event.event_number })
        }
        Event::CheckRequested { job, .. } => Some(Acceptance::CheckRequested { job_id: job.request.job_id() }),
        Event::Queue { record: event, .. } => Some(Acceptance::Queued { request_id: event.request_id }),
        Event::Evidence { origination: origin, .. } => Some(Acceptance::Evidence { act_digest: origin.payload_digest }),
        Event::MissionsRecorded { count, .. } => Some(Acceptance::MissionsRecorded { count: *count }),
        _ => None,
    }
}

fn refused_before_proposal(refusal: Refusal) -> SubmitResponse {
    response(Err(refusal), None, 0..0)
}

/// Builds a response without a receipt. `entry` is the Raft entry of the command, and `leaves` are the positions of the
/// leaves that the command has appended.
fn response(reply: Result<Acceptance, Refusal>, entry: Option<EntryId>, leaves: Range<u64>) -> SubmitResponse {
    SubmitResponse {
        reply: Reply::from(reply).to_canonical(),
        term: entry.map(|entry| entry.term),
        index: entry.map(|entry| entry.index),
        first_leaf: leaves.start,
        leaves: leaves.end - leaves.start,
        receipt: None,
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_red_is_checked_while_client_commands_wait() {
        let none_left = Semaphore::new(0);
        let is_checked = |kind| {
            let checked = admit_in_turn(&none_left, &RedPrecedence::default(), kind, &[]).now_or_never();
            checked.is_some()
        };
        assert!(is_checked(CommandKind::LatchRed));
        assert!(is_checked(CommandKind::PrepareSafety));
        assert!(!is_checked(CommandKind::FreezeIntent));
    }

    #[test]
    fn client_commands_that_arrive_together_wait_for_permits() {
        let (checks, precedence) = (Semaphore::new(1), RedPrecedence::default());
        let mut first = pin!(admit_in_turn(&checks, &precedence, CommandKind::FreezeIntent, &[]));
        let mut second = pin!(admit_in_turn(&checks, &precedence, CommandKind::FreezeIntent, &[]));
        assert!(first.as_mut().now_or_never().is_none(), "others run first");
        assert!(second.as_mut().now_or_never().is_none(), "no permit");
        assert!(first.as_mut().now_or_never().is_some());
        assert!(second.as_mut().now_or_never().is_none(), "others run first");
        assert!(second.as_mut().now_or_never().is_some());
    }

    #[test]
    fn a_refusal_before_the_proposal_has_no_entry_and_no_leaf() {
        let answer = refused_before_proposal(Refusal::BadSignature);
        let reply = Reply::from_canonical(&answer.reply).expect("canonical");
        assert_eq!(reply, Reply::Refused(Refusal::BadSignature));
        assert_eq!((answer.term, answer.index, answer.leaves), (None, None, 0));
    }
}
