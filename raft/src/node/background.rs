//! Starts the tasks of a running node, and has those that watch its roster, its store and openraft.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::FutureExt;
use openraft::async_runtime::WatchReceiver;
use redlatch_base::Ignore;
use redlatch_base::routine::Routines;
use redlatch_base::world;
use redlatch_model::settings::NodeSigningKeys;
use redlatch_store::Engine;
use redlatch_types::records::Roster;
use redlatch_types::{Envelope, Name, NodeId};

use crate::alarm::FatalCause;
use crate::leader::proposal_queues::ProposalQueues;
use crate::shared::{Raft, SharedNode};
use crate::tasks::propose::Proposer;
use crate::tasks::{exchange, hello, history, offload, rejoin};

/// Starts a task whose panic ends the process, so that no loop dies unseen.
fn spawn<E: Engine>(shared: &SharedNode<E>, task: impl Future<Output = ()> + Send + 'static) {
    let alarm = shared.alarm.clone();
    world::spawn(AssertUnwindSafe(task.boxed()).catch_unwind().map(move |ended| {
        if let Err(panic) = ended {
            alarm.raise(FatalCause::Consensus("a background task has panicked".to_owned()));
            std::panic::resume_unwind(panic);
        }
    }));
}

pub(super) fn spawn_tasks<E: Engine>(
    shared: &Arc<SharedNode<E>>,
    raft: &Raft<E>,
    queues: &Arc<ProposalQueues>,
    genesis: Envelope,
    routines: Routines,
) {
    for session in shared.connections.sessions() {
        spawn(shared, exchange::offer_tree_heads(Arc::clone(shared), session));
    }
    spawn(shared, follow_roster(Arc::clone(shared), raft.clone()));
    spawn(shared, hello::learn_unknown_leaders(Arc::clone(shared)));
    spawn(shared, rejoin::request_rejoin(Arc::clone(shared)));
    if shared.cosigner.signs_in_background() {
        spawn(shared, exchange::sign_queued_tree_heads(Arc::clone(shared)));
    }
    spawn(shared, exchange::store_snapshots(Arc::clone(shared)));
    spawn(shared, history::fetch_missing_leaves(Arc::clone(shared), routines.clone()));
    spawn(shared, exchange::witness_links(Arc::clone(shared)));
    if let Some(settings) = shared.archive_folder.settings.clone() {
        let genesis = genesis.clone();
        spawn(shared, offload::run(Arc::clone(shared), settings, genesis, routines));
    }
    spawn(shared, watch_storage(Arc::clone(shared)));
    spawn(shared, watch_consensus(Arc::clone(shared), raft.clone()));
    let task = Proposer::new(Arc::clone(shared), raft.clone(), Arc::clone(queues), genesis);
    spawn(shared, task.run());
}

/// Connects to the nodes of each new roster. Disconnects from removed nodes once openraft no longer
/// uses them. Stops this node if the roster gives its number to another node.
async fn follow_roster<E: Engine>(shared: Arc<SharedNode<E>>, raft: Raft<E>) {
    let mut rosters = shared.machine.watch_roster();
    let mut learned = shared.learned_roster.subscribe();
    let mut role_changes = shared.role_changes.subscribe();
    while raft.metrics().borrow_watched().running_state.is_ok() {
        learned.mark_unchanged();
        let roster = Arc::clone(&rosters.borrow_and_update());
        let still_used: BTreeSet<u64> = shared.membership().nodes().map(|(node, _)| *node).collect();
        if !is_this_node(&roster, NodeId(shared.own_id), &shared.name, &shared.keys) {
            return shared.alarm.raise(FatalCause::NotThisNode);
        }
        let update = shared.connections.follow(&shared.known_roster(), &still_used);
        for session in update.new_sessions {
            spawn(&shared, exchange::offer_tree_heads(Arc::clone(&shared), session));
        }
        for error in update.errors {
            tracing::warn!(%error, "this node cannot connect to a node of the roster");
        }
        let changed = tokio::select! {
            changed = rosters.changed() => changed.is_ok(),
            changed = learned.changed() => changed.is_ok(),
            changed = role_changes.changed() => changed.is_ok(),
        };
        if !changed {
            return;
        }
    }
}

async fn watch_storage<E: Engine>(shared: Arc<SharedNode<E>>) {
    let fault = shared.log_store.engine().failed().await;
    shared.alarm.raise(FatalCause::Storage(fault));
}

/// Publishes changes of the role. Raises the alarm, which ends the process, when openraft stops by itself. Stops
/// openraft when the alarm is raised.
async fn watch_consensus<E: Engine>(shared: Arc<SharedNode<E>>, raft: Raft<E>) {
    let mut metrics = raft.metrics();
    let stopped = async {
        let mut published = None;
        loop {
            let (role, running_state) = {
                let now = metrics.borrow_and_update();
                let role = (now.state, now.current_term, now.current_leader, *now.membership_config.log_id());
                (role, now.running_state.clone())
            };
            let is_new_role = published.replace(role) != Some(role);
            shared.role_changes.send_if_modified(|()| is_new_role);
            match running_state {
                Ok(()) => {}
                // openraft also reports `Stopped` after a panic, so a stop is normal only if it was requested.
                Err(openraft::errors::Fatal::Stopped) if shared.is_stopping.load(Ordering::Acquire) => return None,
                Err(fatal) => return Some(fatal.to_string()),
            }
            if metrics.changed().await.is_err() {
                return Some(String::from("its main task has ended"));
            }
        }
    };
    tokio::select! {
        biased;
        reason = stopped => if let Some(reason) = reason {
            // A fault of the store also stops openraft. Then the fault is the cause to report.
            let fault = shared.log_store.engine().failed().now_or_never();
            shared.alarm.raise(fault.map_or(FatalCause::Consensus(reason), FatalCause::Storage));
        },
        _ = shared.alarm.raised() => {
            raft.shutdown().await.ignore("the alarm already has the reason");
        }
    }
    // Wake the waiting tasks, so that they notice the stop.
    shared.role_changes.send_replace(());
}

/// Whether the roster has this node's name and keys under `id`. Also `true` if the roster has no such node.
pub(super) fn is_this_node(roster: &Roster, id: NodeId, name: &Name, keys: &NodeSigningKeys) -> bool {
    let node = roster.node(id);
    node.is_none_or(|node| node.name == *name && keys.are_of(node))
}
