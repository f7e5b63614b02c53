//! The state that the API handlers and the background tasks of one node share.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use redlatch_base::build_id::build_id;
use redlatch_base::routine::Routines;
use redlatch_base::transport::Credentials;
use redlatch_base::world::Monotonic;
use redlatch_model::builds;
use redlatch_proto::v1;
use redlatch_raft::node::{RaftMetrics, RaftNode};
use redlatch_store::Engine;
use redlatch_types::records::Roster;
use redlatch_types::{NodeId, SigningKey};
use tokio::sync::Semaphore;

use crate::clock::ClockFitness;
use crate::coordinator::{DecisionInputs, DecisionProgress, PartyClients};
use crate::disk::DiskMonitor;
use crate::dispatch::Dispatch;
use crate::metrics::NodeMetrics;
use crate::pending_reds::PendingReds;
use crate::precedence::RedPrecedence;
use crate::presence::{LastCalls, Presence};
use crate::reports::HealthReports;
use crate::service::{StateDigestCache, StepErrors, StepTimers};

/// Most client commands whose signatures are checked at once. More would not be faster, and each check that waits for a
/// processor delays a RED.
pub(crate) const CLIENT_CHECKS_MAX: usize = 8;

/// The shared state of one node.
pub(crate) struct NodeContext<E: Engine> {
    /// The replicated journal.
    pub(crate) raft: RaftNode<E>,
    /// The node's certificate and private key.
    pub(crate) credentials: Credentials,
    /// The key with which this node signs statuses.
    pub(crate) record_key: Arc<SigningKey>,
    /// REDs that the journal has not latched yet.
    pub(crate) pending_reds: Arc<PendingReds>,
    /// The comparison of this node's clock with state time.
    pub(crate) clock: Arc<ClockFitness>,
    /// Limits how many client commands have their signatures checked at the same time.
    pub(crate) client_checks: Semaphore,
    pub(crate) precedence: RedPrecedence,
    /// Metrics for operators.
    pub(crate) metrics: NodeMetrics,
    /// The space that the store may take.
    pub(crate) disk: DiskMonitor,
    /// The roster of the genesis. It names the nodes until the genesis is applied.
    pub(crate) genesis_roster: Roster,
    /// The progress of each decision, which the coordinator keeps only to show it to people.
    pub(crate) progress: DecisionProgress,
    /// Approvals and receipts that callers have sent for decisions.
    pub(crate) decision_inputs: Mutex<DecisionInputs>,
    /// Which runner runs which job.
    pub(crate) dispatch: Mutex<Dispatch>,
    /// Which agents have called recently.
    pub(crate) presence: Mutex<Presence>,
    pub(crate) last_calls: LastCalls,
    /// The last call of each git gate that advances landing requests in the queue.
    pub(crate) queue_services: LastCalls,
    /// The errors that these git gates have reported for the steps of landing requests.
    pub(crate) step_errors: StepErrors,
    pub(crate) step_timers: StepTimers,
    /// The background routines of this node.
    pub(crate) routines: Routines,
    pub(crate) started_at: Monotonic,
    /// What subjects have reported about themselves.
    pub(crate) reports: HealthReports,
    /// Clients for verifiers and sentinel. Set by `NodeProcess::coordinate`.
    pub(crate) parties: OnceLock<Arc<PartyClients>>,
    /// Whether too few witnesses have cosigned the last tree head that this node sent them.
    pub(crate) witnesses_missing: AtomicBool,
    /// The setting `quarantine`, for `redlatch status`.
    pub(crate) allows_quarantine: AtomicBool,
    /// The last computed digest of the state.
    pub(crate) state_digest_cache: StateDigestCache,
    /// The highest feature level that this build supports.
    pub(crate) feature_level: u64,
}

impl<E: Engine> NodeContext<E> {
    /// Which runner runs which job. Never hold this lock across an await.
    pub(crate) fn dispatch(&self) -> MutexGuard<'_, Dispatch> {
        self.dispatch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Approvals and receipts that callers have sent. Never hold this lock across an await.
    pub(crate) fn decision_inputs(&self) -> MutexGuard<'_, DecisionInputs> {
        self.decision_inputs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What operators must do about the disk and the archive folder. Empty if nothing.
    pub(crate) fn disk_note(&self, metrics: &RaftMetrics) -> String {
        let archive = metrics.archive_problem.as_ref();
        let archive = archive.map(|problem| format!("archive: {problem}"));
        let space = self.disk.full().or_else(|| self.disk.warning());
        let notes: Vec<String> = space.into_iter().chain(archive).collect();
        notes.join("; ")
    }
}

impl<E: Engine> NodeContext<E> {
    /// Returns the running builds that the roster does not list. Checks this node's build and, while this node leads,
    /// also the builds of the verifiers.
    pub(crate) fn unlisted_builds(&self, own_id: NodeId) -> Vec<v1::UnlistedBuild> {
        let parties = self.parties.get().filter(|_| self.raft.leads());
        let verifiers = parties.map(|it| it.builds()).unwrap_or_default();
        let build = build_id();
        self.raft.read(|state| builds::unlisted(&state.authority, own_id, build, &verifiers))
    }

    /// A node's name in the roster in force.
    pub(crate) fn name_of(&self, id: NodeId) -> Option<String> {
        let in_force = self.raft.read(|state| {
            let governance = state.authority.governance.as_ref()?;
            governance.roster.node(id).map(|node| node.name.to_string())
        });
        in_force.or_else(|| self.genesis_roster.node(id).map(|node| node.name.to_string()))
    }
}
