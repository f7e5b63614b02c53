//! Makes a leader that cannot do its work hand the leadership over to a node that can.
//!
//! A node can lead if the boot policy allows its build, its disk has space for new work, and it reaches the
//! sentinel and enough verifiers.

use std::sync::{Arc, Weak};

use futures::FutureExt;
use futures::future::join_all;
use redlatch_base::build_id::build_id;
use redlatch_model::builds;
use redlatch_store::Engine;

use crate::context::NodeContext;
use crate::coordinator::DecisionParty;

/// Gives Raft the test for fitness, and lets Raft hand over when the leader fails it. Runs until it is aborted.
pub(crate) async fn hand_over_when_unfit<E: Engine>(context: Arc<NodeContext<E>>) {
    let node = Arc::downgrade(&context);
    let probe = move || can_lead(Weak::clone(&node)).map(|it| it == Some(true)).boxed();
    context.raft.hand_over_when_unfit(probe).await;
}

/// `None` before the genesis is applied, and while the node stops.
async fn can_lead<E: Engine>(node: Weak<NodeContext<E>>) -> Option<bool> {
    let context = node.upgrade()?;
    let parties = context.parties.get()?;
    let (kernel, verifiers) = context.raft.read(|state| {
        let governance = state.authority.governance.as_ref()?;
        Some((governance.kernel.clone(), governance.roster.verifiers.clone()))
    })?;
    let voters =
        verifiers.iter().map(|verifier| DecisionParty::Verifier(verifier.verifier_id.clone())).collect::<Vec<_>>();
    let probes = voters.iter().map(|it| parties.reaches(it));
    let (has_sentinel, reached) = futures::join!(parties.reaches(&DecisionParty::Sentinel), join_all(probes));
    let reached = verifiers.iter().zip(reached).filter(|(_, is_reached)| *is_reached);
    let has_quorum = kernel.has_enough_signers(&Vec::from_iter(reached.map(|(verifier, _)| verifier)));
    let is_refused = context.raft.read(|state| builds::refuses_node(&state.authority, build_id()));
    Some(!is_refused && has_sentinel && has_quorum && context.disk.full().is_none())
}
