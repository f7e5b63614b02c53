//! Lists the intents that have not ended, for people and for the tools that wait for them.
//!
//! The answer comes from the applied state of this node alone, which may be behind, and has no
//! proof. So a person's tool verifies an intent itself before the person decides. At feature levels at which the
//! journal does not record approvals, only the leader answers, because only the leader knows the approvals.

use redlatch_model::view;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_store::Engine;
use tonic::Status;

use super::NodeContext;

/// A page of the intents that have not ended.
pub(super) fn intents<E: Engine>(context: &NodeContext<E>, after: &[u8]) -> Result<v1::IntentsResponse, Status> {
    let records_approvals = context.raft.read(|state| state.authority.records_approvals());
    if !records_approvals && !context.raft.leads() {
        let leader = context.raft.leader().and_then(|id| context.name_of(id));
        return Err(NoAnswer::not_leader(leader.as_deref()));
    }
    Ok(context.raft.read(|state| {
        let inputs = context.decision_inputs();
        view::intents_page(&state.authority, after, |it| inputs.kept_approvers(it))
    }))
}
