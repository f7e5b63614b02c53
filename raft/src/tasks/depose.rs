//! Watches the leader, and deposes it if it keeps a RED or a clock tick out of the journal.
//!
//! [`crate::leader::grievance`] decides what to do, and this file does it. The node first sends the leader the missing
//! commands. If they stay missing, it stops answering the leader, and complains to the peers. If a majority complains,
//! it campaigns. The caller says which REDs this node has. This file checks by itself whether state time moves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::State;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::records::{Grievance, GrievanceCause};
use redlatch_types::{Canonical, Digest, Envelope, NodeId, SignatureScope};
use tonic::Status;

use crate::leader::grievance::{Complaint, LeaderObservation, LeaderTerm, WatchdogAction};
use crate::leader::state_time_monitor::StateTimeMonitor;
use crate::peer::peers::LogPosition;
use crate::peer::wire;
use crate::shared::{Raft, SharedNode};
use crate::tasks::propose;
use crate::tasks::read_point;

pub use crate::leader::state_time_monitor::STATE_TIME_STALL_MAX;

/// How often this node checks the leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for finding out whether this node is caught up.
const READ_POINT_DEADLINE: Duration = Duration::from_secs(1);
/// Time limit for a peer to receive an offer or a complaint.
const PEER_CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// REDs that this node holds and its journal has not latched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnlatchedReds {
    /// Digests of the signed REDs.
    pub reds: BTreeSet<Digest>,
    /// The command that latches them.
    pub command: Vec<u8>,
}

/// Checks the leader until openraft stops. `unlatched` returns the REDs that this node holds and
/// the given state has not latched.
pub(crate) async fn watch_leader<E: Engine>(
    shared: Arc<SharedNode<E>>,
    raft: Raft<E>,
    unlatched: impl Fn(&State) -> Option<UnlatchedReds>,
) {
    let mut monitor = LeaderMonitor {
        shared,
        raft,
        unlatched,
        state_time_monitor: StateTimeMonitor::new(Monotonic::now()),
        latch_command: None,
        tick_command: None,
    };
    while monitor.raft.metrics().borrow_watched().running_state.is_ok() {
        monitor.check().await;
        world::sleep(LEADER_CHECK_INTERVAL).await;
    }
}

struct LeaderMonitor<E: Engine, H> {
    shared: Arc<SharedNode<E>>,
    raft: Raft<E>,
    unlatched: H,
    /// Tells whether state time moves.
    state_time_monitor: StateTimeMonitor,
    /// The command that latches the held REDs.
    latch_command: Option<Vec<u8>>,
    /// The tick command that was last offered to the leader.
    tick_command: Option<Vec<u8>>,
}

impl<E: Engine, H: Fn(&State) -> Option<UnlatchedReds>> LeaderMonitor<E, H> {
    /// Observes the leader once, and performs the actions that the rules return.
    async fn check(&mut self) {
        let mut missing_commands = self.missing_commands();
        let mut caught_up = false;
        // A command may be missing only because this node lags. So catch up with a majority first, unless this node is
        // ignoring its leader already.
        if !missing_commands.is_empty() && self.leader_term().is_some() && !self.shared.complaints.ignores_a_leader() {
            let reached = read_point::reach(&self.shared, READ_POINT_DEADLINE).await;
            caught_up = reached.is_ok();
            // The missing commands may have arrived meanwhile.
            missing_commands = self.missing_commands();
        }
        let observation = LeaderObservation {
            leader_term: self.leader_term(),
            missing_commands,
            log_end: self.shared.log_end(),
            caught_up,
            voters: self.shared.seats().voters,
        };
        for action in self.shared.complaints.check(&observation) {
            if action.is_due(self.leader_term()) {
                self.perform(action).await;
            }
        }
    }

    /// The leader that this node follows, with its term.
    fn leader_term(&self) -> Option<LeaderTerm> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|_| metrics.state == ServerState::Follower)?;
        let term = metrics.current_term;
        Some(LeaderTerm { leader, term })
    }

    /// The causes for a complaint: REDs that this node holds and the journal has not latched, and
    /// state time that stands still.
    fn missing_commands(&mut self) -> BTreeSet<GrievanceCause> {
        let now = Monotonic::now();
        let wall_ms = self.shared.clock.now_ms();
        let (stalled_tick, unlatched) = self.shared.machine.read(|state| {
            let stalled_tick = self.state_time_monitor.missing_tick(now, wall_ms, &state.authority);
            (stalled_tick, (self.unlatched)(state))
        });
        let (reds, latch_command) = match unlatched {
            Some(UnlatchedReds { reds, command }) => (reds, Some(command)),
            None => (BTreeSet::new(), None),
        };
        self.latch_command = latch_command;
        let tick = stalled_tick.map(GrievanceCause::ClockStalled);
        reds.into_iter().map(GrievanceCause::RedNotLatched).chain(tick).collect()
    }

    async fn perform(&mut self, action: WatchdogAction) {
        match action {
            WatchdogAction::Offer { leader_term, causes } => self.offer(leader_term, causes).await,
            WatchdogAction::StopAnswering { leader_term, cause, until } => {
                let LeaderTerm { leader, term } = leader_term;
                tracing::warn!(leader, term, why = %cause, "complaint: this node ignores the leader for a while");
                self.shared.complaints.stop_answering(leader_term, cause, until);
            }
            WatchdogAction::SendComplaint { leader_term, cause } => self.send_complaint(leader_term, cause),
            WatchdogAction::Campaign { leader_term, cause } => {
                let LeaderTerm { leader, term } = leader_term;
                tracing::warn!(leader, term, why = %cause, "a majority complains: deposing the leader");
                self.shared.complaints.allow_campaign();
                let with_pre_vote = false;
                self.raft
                    .trigger()
                    .elect(with_pre_vote)
                    .await
                    .ignore("an error means that openraft has stopped; another task ends the process then");
            }
        }
    }

    /// Sends the missing commands to the leader.
    async fn offer(&mut self, leader_term: LeaderTerm, causes: BTreeSet<GrievanceCause>) {
        let (reds, tick): (BTreeSet<_>, BTreeSet<_>) =
            causes.into_iter().partition(|cause| matches!(cause, GrievanceCause::RedNotLatched(_)));
        // REDs go first, because a tick needs signed clock readings, and those may have to wait for hardware tokens.
        for (causes, is_tick) in [(reds, false), (tick, true)] {
            if causes.is_empty() {
                continue;
            }
            if is_tick {
                self.tick_command = propose::try_collect_tick(&self.shared).await;
            }
            let command = if is_tick { &self.tick_command } else { &self.latch_command };
            let Some(command) = command.clone() else {
                continue;
            };
            if let Err(status) = send_offer(&self.shared, leader_term.leader, command).await {
                // A failed offer counts as well. Otherwise a leader that refuses all offers could
                // never be deposed.
                tracing::debug!(%status, "the leader did not accept the missing command");
            }
            self.shared.complaints.offered(leader_term, &causes);
        }
    }

    /// Sends the complaint to every peer, without waiting for answers. It includes the missing command.
    fn send_complaint(&self, leader_term: LeaderTerm, cause: GrievanceCause) {
        let evidence = match cause {
            GrievanceCause::RedNotLatched(_) => &self.latch_command,
            GrievanceCause::ClockStalled(_) => &self.tick_command,
        };
        let grievance = self.shared.grievance(leader_term, cause);
        let (Some(grievance), Some(evidence)) = (grievance, evidence) else {
            return;
        };
        for peer in self.shared.connections.peers() {
            let message = v1::GrieveRequest {
                sender: self.shared.own_id,
                grievance: grievance.to_canonical(),
                evidence: evidence.clone(),
            };
            let Ok(mut client) = self.shared.connections.control(peer) else {
                continue;
            };
            let shared = Arc::clone(&self.shared);
            world::spawn(async move {
                let connections = &shared.connections;
                let sent = connections
                    .call(peer, PEER_CALL_TIMEOUT, message, |request| async move { client.grieve(request).await });
                if let Err(status) = sent.await {
                    tracing::debug!(peer, %status, "the complaint did not reach a peer");
                }
            });
        }
    }
}

async fn send_offer<E: Engine>(shared: &SharedNode<E>, leader: u64, command: Vec<u8>) -> Result<(), Status> {
    let connections = &shared.connections;
    let mut client = connections.control(leader)?;
    let sender = shared.own_id;
    let message = v1::RedsRequest { sender, command };
    let answer =
        connections.call(leader, PEER_CALL_TIMEOUT, message, |request| async move { client.reds(request).await });
    answer.await.map(|_| ())
}

impl<E: Engine> SharedNode<E> {
    /// The last durable entry of the log.
    fn log_end(&self) -> LogPosition {
        self.log_store.durable().last.as_ref().map(wire::log_position).unwrap_or_default()
    }

    /// This node's signed complaint about a leader. `None` before the genesis is applied, or if this node's hardware
    /// token fails to sign.
    fn grievance(&self, leader_term: LeaderTerm, cause: GrievanceCause) -> Option<Envelope> {
        let scope = self.machine.read(|state| {
            let governance = state.authority.governance.as_ref()?;
            Some(SignatureScope { organism_id: governance.organism_id, organism_epoch: governance.organism_epoch })
        })?;
        let LogPosition { term: log_term, index: log_index } = self.log_end();
        let grievance = Grievance {
            node_id: NodeId(self.own_id),
            leader: NodeId(leader_term.leader),
            term: leader_term.term,
            cause,
            log_term,
            log_index,
        };
        Envelope::try_sign(scope, &self.keys.record, &grievance).ok()
    }

    /// Checks and records a peer's complaint about a leader.
    pub(crate) fn receive_grievance(&self, sender: u64, bytes: &[u8]) -> Result<(), Status> {
        let invalid = || Status::invalid_argument("the grievance is not a valid one of the sender");
        let envelope = Envelope::from_canonical(bytes).map_err(|_| invalid())?;
        let signed = envelope.open::<Grievance>().map_err(|_| invalid())?;
        let roster = self.machine.roster();
        let signer = roster.voter_by_record_key(signed.key());
        let record = signed.record();
        let is_by_sender = signer.is_some_and(|node| node.node_id == NodeId(sender))
            && record.node_id == NodeId(sender)
            && signed.scope().organism_id == self.organism;
        if !is_by_sender {
            return Err(invalid());
        }
        let complaint = Complaint {
            leader_term: LeaderTerm { leader: record.leader.0, term: record.term },
            cause: record.cause,
            log_end: LogPosition { term: record.log_term, index: record.log_index },
            at: Monotonic::now(),
        };
        self.complaints.record_peer_complaint(sender, complaint);
        Ok(())
    }
}
