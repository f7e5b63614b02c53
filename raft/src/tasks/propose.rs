//! The proposer: the task that writes waiting commands into the Raft log while this node leads.
//! [`crate::leader::proposal_queues`] has its queues. Between two batches the task also changes openraft's
//! membership, one step at a time, until it equals the roster of the journal.
//!
//! If the last tick of state time is too old, client commands wait for a new one, with clock readings of a majority.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::{CLOCK_SKEW_MS_MAX, TICK_AGE_MS_MAX};
use redlatch_types::records::ClockReading;
use redlatch_types::{Canonical, Envelope, NodeId, RosterEpoch, Signed, TickNumber};
use tonic::Status;

use crate::leader::proposal_queues::{
    self, ClientCommands, CommandClass, FreeEntry, PreparedBatch, ProposalQueues, ProposeError, WaitingCommand,
};
use crate::log::batch::{Batch, BatchContent};
use crate::log::config::EntryOutcome;
use crate::members::membership::MembershipStep;
use crate::planted::Hostile;
use crate::shared::{Raft, SharedNode};

mod change;

const READING_DEADLINE: Duration = Duration::from_millis(500);
const READING_ATTEMPTS: usize = 4;
const READING_PAUSE: Duration = Duration::from_millis(100);

/// How often an idle proposer checks whether this node leads, in addition to openraft's
/// notifications.
const LEADERSHIP_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Pause before a write is refused because no leader is known. That also happens on a leader that no majority answers.
/// The pause keeps callers from retrying in a tight loop.
const NO_LEADER_PAUSE: Duration = Duration::from_millis(50);

/// Longest time that client commands wait for further commands, to share the next entry with them.
const BATCH_FILL_TIMEOUT: Duration = Duration::from_millis(8);

/// The result of one written entry.
struct FinishedWrite {
    callers: Vec<Option<WaitingCommand>>,
    has_tick: bool,
    outcome: WriteOutcome,
}

enum WriteOutcome {
    Applied(Arc<crate::log::applied::AppliedEntry>),
    /// No node applies the batch.
    NotApplied(ProposeError),
    Indeterminate,
}

/// Whether batches may be written.
#[derive(PartialEq, Eq)]
enum WriteMode {
    Open,
    /// A step of the membership waits until the running writes end.
    Paused,
}

/// The last tick that this leader has written in its term.
enum LastTick {
    WrittenAt(world::Monotonic),
    /// This leader has written no tick yet, or its last tick has failed or was refused.
    None,
}

/// The proposer's task.
pub(crate) struct Proposer<E: Engine> {
    shared: Arc<SharedNode<E>>,
    raft: Raft<E>,
    queues: Arc<ProposalQueues>,
    genesis: Envelope,
    /// The term that this node leads. Set once the first entry of the term is applied.
    term: Option<u64>,
    last_tick: LastTick,
    writes: FuturesUnordered<BoxFuture<'static, FinishedWrite>>,
    /// Clock readings that are being collected for the next tick.
    tick_collection: Option<BoxFuture<'static, Option<Vec<u8>>>>,
    /// A finished tick command that waits for its batch.
    ready_tick: Option<Vec<u8>>,
    /// A running step of the membership.
    change: Option<BoxFuture<'static, ()>>,
    /// Resolves when client commands have waited long enough for further ones.
    batch_fill_timeout: Option<BoxFuture<'static, ()>>,
}

impl<E: Engine> Proposer<E> {
    pub(crate) fn new(
        shared: Arc<SharedNode<E>>,
        raft: Raft<E>,
        queues: Arc<ProposalQueues>,
        genesis: Envelope,
    ) -> Self {
        Self {
            shared,
            raft,
            queues,
            genesis,
            term: None,
            last_tick: LastTick::None,
            writes: FuturesUnordered::new(),
            tick_collection: None,
            ready_tick: None,
            change: None,
            batch_fill_timeout: None,
        }
    }

    /// Runs until openraft stops.
    pub(crate) async fn run(mut self) {
        let mut metrics = self.raft.metrics();
        let mut role_changes = self.shared.role_changes.subscribe();
        let mut applied_positions = self.shared.machine.watch_applied_position();
        loop {
            if metrics.borrow_and_update().running_state.is_err() || self.shared.alarm.cause().is_some() {
                break;
            }
            applied_positions.borrow_and_update();
            self.update_leadership();
            if self.follow_roster() == WriteMode::Open {
                self.write_batches();
            }
            let queues = Arc::clone(&self.queues);
            // openraft's metrics change several times for each entry. Wake up for them only while the membership
            // differs from the roster.
            let has_step = self.shared.membership_step().is_some_and(|step| step != MembershipStep::MatchesRoster);
            tokio::select! {
                biased;
                Some(written) = self.writes.next() => self.finish_write(written),
                tick = wait_for(&mut self.tick_collection) => self.receive_tick(tick),
                () = wait_for(&mut self.change) => self.change = None,
                () = wait_for(&mut self.batch_fill_timeout) => self.stop_filling_batch(),
                _ = role_changes.changed() => {}
                changed = metrics.changed(), if has_step => if changed.is_err() { break },
                () = queues.filled.notified() => {}
                _ = applied_positions.changed(), if self.term.is_none() => {}
                () = world::sleep(world::poll_pause(LEADERSHIP_CHECK_INTERVAL)) => {}
            }
        }
        self.queues.refuse(&[CommandClass::Red, CommandClass::Safety, CommandClass::Client], ProposeError::Unavailable);
        while let Some(written) = self.writes.next().await {
            self.finish_write(written);
        }
    }

    /// Checks whether this node leads. It starts to propose only after the first entry of its term
    /// is applied. Then its state holds everything that was committed before.
    fn update_leadership(&mut self) {
        let (term, leads, leader) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let leads = metrics.state == ServerState::Leader;
            (metrics.current_term, leads, metrics.current_leader)
        };
        let has_applied_term = self.shared.machine.applied_position().entry.is_some_and(|entry| entry.term == term);
        let led_term = (leads && has_applied_term).then_some(term);
        if led_term != self.term {
            self.term = led_term;
            self.last_tick = LastTick::None;
            self.tick_collection = None;
            self.ready_tick = None;
            self.change = None;
            // Forget the rejoined nodes. In a new term openraft remembers no follower's log, so it cannot confuse their
            // old and new disks.
            self.shared.rejoined_nodes.retain(|_| false);
        }
        if !leads {
            let leader = leader.filter(|leader| *leader != self.shared.own_id).map(NodeId);
            let all = [CommandClass::Red, CommandClass::Safety, CommandClass::Client];
            self.queues.refuse(&all, ProposeError::NotLeader { leader });
        }
    }

    /// Makes the next step of the membership, if one is due. Returns whether batches may be written now.
    ///
    /// A step waits until the running writes have ended, and no new batch is written meanwhile. So the whole log is
    /// applied before the step, and all nodes judge the step by the same roster.
    fn follow_roster(&mut self) -> WriteMode {
        if self.term.is_none() {
            self.shared.publish_step(None);
            return WriteMode::Open;
        }
        if self.change.is_some() || self.shared.is_handing_over() {
            return self.write_mode();
        }
        let step = change::next_step(&self.shared, &self.raft);
        self.shared.publish_step(Some(step));
        if matches!(step, MembershipStep::MatchesRoster | MembershipStep::AwaitCatchUp(_)) {
            return WriteMode::Open;
        }
        if !self.writes.is_empty() {
            return WriteMode::Paused;
        }
        let mut change = change::make_step(Arc::clone(&self.shared), self.raft.clone(), step).boxed();
        // Poll the step once now. That passes it to openraft, so it is in the log before any later batch.
        if (&mut change).now_or_never().is_none() {
            self.change = Some(change);
        }
        self.write_mode()
    }

    /// Returns `Paused` during a handover, because the next leader must have the whole log.
    fn write_mode(&self) -> WriteMode {
        if self.shared.is_handing_over() { WriteMode::Paused } else { WriteMode::Open }
    }

    /// Passes batches to openraft until no more may run or the queues are empty.
    fn write_batches(&mut self) {
        let Some(term) = self.term else { return };
        while let Some(free) = self.queues.free_entry(self.writes.len()) {
            let bootstrapped = self.shared.machine.read(|state| state.authority.governance.is_some());
            if !bootstrapped {
                // The genesis must be the journal's first command. Write it, and nothing else until it is applied.
                if self.writes.is_empty() {
                    let genesis = RawCommand::Bootstrap(self.genesis.clone()).to_canonical();
                    let batch = PreparedBatch { commands: vec![genesis.into()], callers: vec![None], has_tick: false };
                    self.start_write(term, batch);
                }
                return;
            }
            let (clients, tick_bytes) = match free {
                FreeEntry::ForAll => {
                    let clients = self.client_commands();
                    (clients, self.ready_tick.as_ref().map_or(0, Vec::len))
                }
                FreeEntry::ForRed => (ClientCommands::Wait, 0),
            };
            let parts = self.queues.next(clients, tick_bytes);
            if parts.is_empty() {
                return;
            }
            let tick = if parts.tick { self.ready_tick.take() } else { None };
            self.start_write(term, parts.ordered(tick));
        }
    }

    /// Whether client commands may be written now. If not, starts to collect clock readings.
    fn client_commands(&mut self) -> ClientCommands {
        let fresh = match self.last_tick {
            LastTick::WrittenAt(since) => since.elapsed() <= Duration::from_millis(TICK_AGE_MS_MAX),
            LastTick::None => false,
        };
        if fresh || self.ready_tick.is_some() {
            return ClientCommands::Include;
        }
        let is_needed = self.queues.lengths().client > 0 && !Hostile::KeepsTime.applies_to(self.shared.own_id);
        if self.tick_collection.is_none() && is_needed {
            self.tick_collection = Some(collect_tick(Arc::clone(&self.shared)).boxed());
        }
        ClientCommands::Wait
    }

    fn stop_filling_batch(&mut self) {
        self.batch_fill_timeout = None;
        self.queues.stop_filling_batch();
    }

    /// Keeps the collected tick for the next batch. `tick` is `None` if no majority has given its clock reading.
    fn receive_tick(&mut self, tick: Option<Vec<u8>>) {
        self.tick_collection = None;
        match tick {
            Some(tick) => self.ready_tick = Some(tick),
            // Without the clocks of a majority no client command can be judged. The waiting commands were never
            // proposed, so their callers can safely retry.
            None => self.queues.refuse(&[CommandClass::Client], ProposeError::Unavailable),
        }
    }

    fn start_write(&mut self, term: u64, batch: PreparedBatch) {
        let PreparedBatch { commands, callers, has_tick } = batch;
        if has_tick {
            // Count the tick as fresh before it is committed. Entries keep their order, so later client commands are
            // applied after it.
            self.last_tick = LastTick::WrittenAt(world::Monotonic::now());
        }
        let (commands, admitted) = commands.into_iter().map(|proposal| (proposal.bytes, proposal.admitted)).unzip();
        let content = BatchContent { term, leader: self.shared.own_id, commands };
        let raft = self.raft.clone();
        let write = async move {
            let outcome = match Batch::new(&content) {
                Ok(batch) => write_batch(&raft, batch.with_admitted(admitted)).await,
                Err(_) => WriteOutcome::NotApplied(ProposeError::LimitExceeded),
            };
            FinishedWrite { callers, has_tick, outcome }
        };
        self.writes.push(write.boxed());
    }

    /// Answers the callers of a finished entry. If the entry's tick has failed, the next client commands need a new
    /// tick.
    fn finish_write(&mut self, written: FinishedWrite) {
        let FinishedWrite { callers, has_tick, outcome } = written;
        if self.queues.start_filling_batch() {
            self.batch_fill_timeout = Some(world::sleep(BATCH_FILL_TIMEOUT).boxed());
        }
        let error = match outcome {
            WriteOutcome::Applied(applied) => {
                // The tick is the only command of its batch without a caller.
                let mut results = callers.iter().zip(&applied.outcomes);
                let own_refused = results.any(|(caller, outcome)| caller.is_none() && outcome.reply.is_err());
                if has_tick && own_refused {
                    self.last_tick = LastTick::None;
                }
                // This is the only reference to the outcomes, so nothing is copied.
                return proposal_queues::answer(callers, Arc::unwrap_or_clone(applied));
            }
            WriteOutcome::NotApplied(error) => error,
            WriteOutcome::Indeterminate => ProposeError::Indeterminate,
        };
        if has_tick {
            self.last_tick = LastTick::None;
        }
        for caller in callers.into_iter().flatten() {
            caller.answer(Err(error));
        }
    }
}

/// Waits for the end of running work. Never resolves if there is none.
async fn wait_for<T>(running: &mut Option<BoxFuture<'static, T>>) -> T {
    match running {
        Some(running) => running.await,
        None => std::future::pending().await,
    }
}

/// Writes one batch and waits for its outcome. A refusal is certain only if the batch was never
/// handed to the log. Otherwise other nodes may still commit it.
async fn write_batch<E: Engine>(raft: &Raft<E>, batch: Batch) -> WriteOutcome {
    let logged: Arc<AtomicBool> = batch.logged_flag();
    match raft.client_write(batch).await.map(|response| response.data) {
        Ok(EntryOutcome::Applied(applied)) => WriteOutcome::Applied(applied),
        // Every node skips this entry.
        Ok(EntryOutcome::Void | EntryOutcome::Empty) => WriteOutcome::NotApplied(ProposeError::Unavailable),
        Err(_) if logged.load(Ordering::Acquire) => WriteOutcome::Indeterminate,
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
            if forward.leader_id.is_none() {
                world::sleep(NO_LEADER_PAUSE).await;
            }
            WriteOutcome::NotApplied(ProposeError::NotLeader { leader: forward.leader_id.map(NodeId) })
        }
        Err(_) => WriteOutcome::NotApplied(ProposeError::Unavailable),
    }
}

/// Collects clock readings of a majority for a tick command. Tries several times, because a
/// follower that is one entry behind can sign a moment later. `None` if too few nodes answer.
async fn collect_tick<E: Engine>(shared: Arc<SharedNode<E>>) -> Option<Vec<u8>> {
    for _ in 0..READING_ATTEMPTS {
        if let Some(tick) = try_collect_tick(&shared).await {
            return Some(tick);
        }
        world::sleep(READING_PAUSE).await;
    }
    None
}

/// Returns a tick command with the clock readings of a majority. `None` if too few nodes answer.
///
/// If these readings disagree, the tick also gets all other readings that arrive. Without them, one stopped clock could
/// hold state time back.
pub(crate) async fn try_collect_tick<E: Engine>(shared: &SharedNode<E>) -> Option<Vec<u8>> {
    let seats = shared.seats();
    let (epoch, previous) = shared.machine.read(|state| {
        let governance = state.authority.governance.as_ref()?;
        Some((governance.roster.roster_epoch, state.authority.clock.tick))
    })?;
    let own_reading = world::timeout(READING_DEADLINE, shared.clock_reading(epoch, previous)).await.ok().flatten();
    let own_reading = own_reading.and_then(|it| it.open::<ClockReading>().ok());
    let mut readings: Vec<Signed<ClockReading>> = own_reading.into_iter().collect();
    let mut calls: FuturesUnordered<_> = shared
        .connections
        .peers()
        .into_iter()
        .filter(|peer| seats.voters.contains(peer))
        .map(|peer| fetch_reading(shared, peer, epoch, previous))
        .collect();
    // Only in simulations: a hostile leader stops at a bare majority, even if the readings disagree.
    let picks_readings = Hostile::HoldsTimeBack.applies_to(shared.own_id);
    while readings.len() < seats.majority() || !(clocks_agree(&readings) || picks_readings) {
        match calls.next().await {
            None if readings.len() < seats.majority() => return None,
            None => break,
            Some(Ok(reading)) => readings.push(reading),
            Some(Err(status)) => tracing::debug!(%status, "no clock reading"),
        }
    }
    let readings = readings.iter().map(|it| it.envelope().clone()).collect();
    Some(RawCommand::Tick { tick: previous.next(), readings }.to_canonical())
}

/// Whether the readings differ by at most as much as a correct clock may differ from state time.
fn clocks_agree(readings: &[Signed<ClockReading>]) -> bool {
    let clocks = || readings.iter().map(|it| it.record().clock_ms);
    let (Some(latest), Some(earliest)) = (clocks().max(), clocks().min()) else { return true };
    latest - earliest <= CLOCK_SKEW_MS_MAX
}

async fn fetch_reading<E: Engine>(
    shared: &SharedNode<E>,
    peer: u64,
    epoch: RosterEpoch,
    previous: TickNumber,
) -> Result<Signed<ClockReading>, Status> {
    let connections = &shared.connections;
    let mut client = connections.control(peer)?;
    let message = v1::ReadingRequest { sender: shared.own_id, roster_epoch: epoch.0, previous_tick: previous.0 };
    let answer =
        connections.call(peer, READING_DEADLINE, message, |request| async move { client.reading(request).await });
    let answer = answer.await?;
    let envelope = Envelope::from_canonical(&answer.reading)
        .map_err(|_| Status::invalid_argument("the clock reading is not canonical"))?;
    check_reading(shared, peer, previous, &envelope)
}

/// Checks that `peer` has signed the reading for this tick. An invalid reading must be left out, because it would make
/// the journal refuse the whole tick.
fn check_reading<E: Engine>(
    shared: &SharedNode<E>,
    peer: u64,
    previous: TickNumber,
    envelope: &Envelope,
) -> Result<Signed<ClockReading>, Status> {
    let invalid = || Status::invalid_argument("the clock reading is not a valid one of this peer");
    let signed = envelope.open::<ClockReading>().map_err(|_| invalid())?;
    let roster = shared.machine.roster();
    let is_valid = roster.voter_by_record_key(signed.key()).is_some_and(|node| node.node_id.0 == peer)
        && signed.record().node_id.0 == peer
        && signed.record().previous_tick == previous;
    if is_valid { Ok(signed) } else { Err(invalid()) }
}
