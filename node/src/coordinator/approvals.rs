//! Proposes the decision of an intent that needs no ballot: persons have approved it, or a policy clause approves it
//! from gate receipts. The coordinator starts this once callers have sent enough approvals or receipts. They are kept
//! in `DecisionInputs`, unless the journal has recorded the approvals itself.
//!
//! ```text
//!   enough approvals or receipts ─▶ receipt of the freeze ─▶ sentinel: GREEN ─▶ would the journal accept? ─▶ propose
//!                                                               └─▶ any other verdict: the intent has ended
//! ```
//!
//! The coordinator asks the sentinel last, so that its GREEN is fresh. It does not propose a
//! command that the journal would refuse, because refused commands fill the log too.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_journal::{admit, decide};
use redlatch_store::Engine;
use redlatch_types::command::{HumanAuthorization, PolicyAuthorization, RawCommand};
use redlatch_types::records::{AuthorityVariant, SentinelVerdict, VerdictKind};
use redlatch_types::{Canonical, Envelope, IntentDigest, Refusal};

use super::ballot::{DecisionObstacle, freeze_receipt};
use super::{PartyClients, confirmations, propose};
use crate::context::NodeContext;

/// Time limit for the sentinel's answer. After that the attempt ends and is repeated later.
const SENTINEL_WAIT: Duration = Duration::from_secs(10);
/// Pause before the sentinel is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Proposes the decision of an intent, with the stored approvals or receipts.
pub(super) async fn run<E: Engine>(
    context: Arc<NodeContext<E>>,
    parties: Arc<PartyClients>,
    digest: IntentDigest,
    variant: AuthorityVariant,
) {
    let receipt = match freeze_receipt(&context, &digest).await {
        Ok(receipt) => receipt.to_string(),
        Err(DecisionObstacle { refusal, note }) => return context.progress.waiting(&digest, refusal, note),
    };
    let Some(confirmations) = confirmations::collect(&context, &parties, digest, &receipt).await else {
        return;
    };
    let Some(verdict) = ask_sentinel(&context, &parties, &digest, receipt).await else {
        return;
    };
    let Ok(signed) = verdict.open::<SentinelVerdict>() else {
        let note = "the sentinel's verdict cannot be read";
        return context.progress.waiting(&digest, Refusal::SentinelRequired, note);
    };
    context.progress.verdict(&digest, signed.record());
    if signed.record().verdict != VerdictKind::Green {
        return context.progress.abstained(&digest, Refusal::SentinelRequired);
    }
    let Some(command) = decision_command(&context, digest, variant, verdict, confirmations) else {
        return;
    };
    match expected_refusal(&context, &command) {
        Some(refusal) => context.progress.refused(&digest, refusal),
        None => {
            context.progress.decided(&digest);
            propose(&context, digest, &command).await;
        }
    }
}

/// Asks the sentinel until it answers. `None` if it does not answer in time.
async fn ask_sentinel<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    digest: &IntentDigest,
    mut receipt: String,
) -> Option<Envelope> {
    let until = Monotonic::now().plus(SENTINEL_WAIT);
    loop {
        let response = parties.verdict(&receipt).await;
        if response.is_some() {
            return response;
        }
        context.progress.sentinel_silent(digest);
        if until.since(Monotonic::now()).is_zero() {
            return None;
        }
        world::sleep(RETRY_PAUSE).await;
        // Get a fresh receipt: after an idle time, the tree head in the first one can be too old for the sentinel.
        receipt = freeze_receipt(context, digest).await.ok()?.to_string();
    }
}

/// The command that decides the intent, with what callers have sent. `None` if a quorum decides.
fn decision_command<E: Engine>(
    context: &NodeContext<E>,
    intent_digest: IntentDigest,
    variant: AuthorityVariant,
    green: Envelope,
    confirmations: Vec<Envelope>,
) -> Option<RawCommand> {
    let records_approvals = context.raft.read(|state| state.authority.records_approvals());
    let inputs = context.decision_inputs();
    match variant {
        AuthorityVariant::Human => {
            // If the journal records approvals, it decides with those, so the command has none.
            let approvals = if records_approvals { Vec::new() } else { inputs.approvals(&intent_digest) };
            Some(RawCommand::AuthorizeHuman(Box::new(HumanAuthorization {
                intent_digest,
                green,
                approvals,
                confirmations,
            })))
        }
        AuthorityVariant::Policy => {
            let receipts = inputs.receipts(&intent_digest);
            Some(RawCommand::AuthorizePolicy(Box::new(PolicyAuthorization { intent_digest, green, receipts })))
        }
        AuthorityVariant::AgentQuorum => None,
    }
}

/// Returns the refusal that the command would get in the applied state. `None` if the command would be accepted, or if
/// it only has to wait for the next journal entry (`TooEarly`).
fn expected_refusal<E: Engine>(context: &NodeContext<E>, command: &RawCommand) -> Option<Refusal> {
    let admitted = match admit(&command.to_canonical()) {
        Ok(admitted) => admitted,
        Err(refusal) => return Some(refusal),
    };
    let reply = context.raft.read(|state| decide(&state.authority, &admitted).reply);
    reply.err().filter(|refusal| *refusal != Refusal::TooEarly)
}
