//! Two background tasks that put admissions into effect.
//!
//! On every node, `keep_transport_updated` tells the TLS transport which keys the journal has admitted. On the leader,
//! `complete_joinings` changes the roster up to twice for each node that persons have admitted: the new node gets its
//! vote, and the node that it replaces is removed.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::routine::RoutinePlan;
use redlatch_base::world;
use redlatch_journal::decide::roster_after_step;
use redlatch_journal::{Authority, majority};
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::in_force::AdmittedSubject;
use redlatch_types::limits::REPLACEMENT_LEVEL;
use redlatch_types::records::Roster;
use redlatch_types::{AutonomyEpoch, Canonical, NodeId, RosterEpoch};

use crate::context::NodeContext;
use crate::majority::WaitingChange;

/// How often the leader checks whether a step of a joining is due.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time limit for one step.
const STEP_DEADLINE: Duration = Duration::from_secs(10);

/// Identifies one version of the admissions. Every change of a subject raises the autonomy epoch, and every change of a
/// seat raises the roster epoch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct AdmissionEpochs {
    autonomy: AutonomyEpoch,
    roster: RosterEpoch,
}

/// Passes the admissions of the applied state to the transport, and returns their epochs.
///
/// `known` is the result of the previous call. If the epochs have not changed since, nothing is passed.
pub(crate) fn update_transport<E: Engine>(
    context: &NodeContext<E>,
    known: Option<AdmissionEpochs>,
) -> Option<AdmissionEpochs> {
    context.raft.read(|state| {
        let governance = state.authority.governance.as_ref()?;
        let epochs =
            Some(AdmissionEpochs { autonomy: governance.epoch.autonomy_epoch, roster: governance.roster.roster_epoch });
        if epochs == known {
            return known;
        }
        // Revoked subjects may connect, so that each call can tell them why it is refused.
        let admitted = governance.subjects.iter().filter_map(|(id, subject)| {
            let admission = subject.admission.as_ref()?;
            Some((id, AdmittedSubject::of(subject, admission, 0)))
        });
        let directory = context.credentials.directory();
        directory.learn_subjects(admitted);
        if governance.feature_level >= REPLACEMENT_LEVEL {
            directory.pin_services();
        }
        directory.learn_roster(&governance.roster);
        if let Some(parties) = context.parties.get() {
            parties.follow_roster(&governance.roster);
        }
        epochs
    })
}

/// Passes the admissions to the transport after each applied entry. Runs until the node stops.
pub(crate) async fn keep_transport_updated<E: Engine>(context: Arc<NodeContext<E>>) {
    let mut applied_positions = context.raft.watch_applied_position();
    let mut known = update_transport(&context, None);
    while applied_positions.changed().await.is_ok() {
        known = update_transport(&context, known);
    }
}

/// Promotes a joining node once it has the whole journal, and then removes the node that it replaces.
pub(crate) async fn complete_joinings<E: Engine>(context: Arc<NodeContext<E>>) {
    // The pending steps, and the size of the journal when this node first saw them.
    let mut pending = Vec::new();
    let mut pending_since_size = 0;
    let mut waiting = WaitingChange::default();
    let routine = context.routines.add(RoutinePlan::new("joining", "complete the joining of a node"), "");
    loop {
        world::sleep(world::poll_pause(POLL_INTERVAL)).await;
        let (steps, size) = context.raft.read(|state| (pending_steps(&state.authority), state.tree_head().size));
        if steps != pending {
            pending = steps;
            pending_since_size = size;
        }
        let Some((node, next)) = pending.iter().find(|(node, _)| context.raft.is_ready_with(*node)) else {
            waiting = WaitingChange::default();
            routine.succeeded();
            continue;
        };
        // Readers accept a roster only after the witnesses have cosigned it. So propose the next roster only once the
        // witnessed tree head includes the current roster.
        let witnessed = context.raft.witnessed();
        if witnessed.is_some_and(|tree_head| tree_head.size >= pending_since_size)
            && waiting.is_safe(&context, &majority::voters(next), Some(*node)).await
        {
            let command = RawCommand::AdvanceRoster(Box::new(next.clone())).to_canonical();
            let proposed = context.raft.propose(CommandClass::Client, command, STEP_DEADLINE).await;
            tracing::info!(roster = %next.roster_epoch, sent = proposed.is_ok(), "proposed a step of a joining");
            let reply = proposed.map(|it| it.outcome.reply).map_err(|it| it.to_string());
            routine.note(reply.and_then(|reply| reply.map(drop).map_err(|refusal| refusal.to_string())));
        } else {
            routine.succeeded();
        }
    }
}

/// Returns each joining node with the roster after its next step. Empty during a stop, because the journal would refuse
/// the step.
fn pending_steps(authority: &Authority) -> Vec<(NodeId, Roster)> {
    let governance = authority.governance.as_ref();
    let Some(governance) = governance.filter(|_| authority.stops.is_empty()) else {
        return Vec::new();
    };
    let nodes = governance.roster.nodes.iter().map(|it| it.node_id);
    nodes.filter_map(|id| Some((id, roster_after_step(governance, id)?))).collect()
}
