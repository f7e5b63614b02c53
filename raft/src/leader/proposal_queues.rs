//! The queues of commands that wait until the leader writes them into the Raft log (`tasks/propose.rs`). Each class of
//! commands has a queue, and each batch takes REDs first. If the last clock tick is too old, a new one goes before the
//! client commands.
//!
//! ```text
//!   propose ──▶ queues: RED | safety | client ──▶ batch ──▶ openraft (1 entry at a time) ──▶ outcomes
//!                                       tick (readings of a majority) ──┘
//! ```
//!
//! A RED gets an entry without client commands, because those would delay it: every node checks and applies a whole
//! entry at once. Usually only one entry is in flight. REDs may start a second one, so they do not wait for the first.
//!
//! Each entry costs as much processor time as several commands. So while many clients send, the next entry waits a
//! moment for the commands of half the busy clients. The other half prepares its commands while that entry is written.
//! With up to three clients, no entry waits.
//!
//! A proposed command belongs to the queue and not to the caller's future. So it continues if the client disconnects.
//! The queues never refuse a RED for lack of room, and a RED waits neither for a tick nor for client commands. Each
//! batch names its term, and nodes skip it in any other term. This module does not know what the commands mean.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_base::Ignore;
use redlatch_types::NodeId;
use redlatch_types::limits::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, COMMAND_BYTES_MAX};
use tokio::sync::{Notify, oneshot};

use redlatch_journal::{Command, CommandOutcome, EntryId};

use crate::log::applied::AppliedEntry;

/// The most entries in flight. REDs may use one more. So at most one entry of other commands is
/// ahead of a RED.
const IN_FLIGHT_MAX: usize = 1;

/// Most client commands in one entry. A RED waits for the entry before it, and each command prolongs
/// that entry by some 30 microseconds. A lower limit would slow down all commands, because each
/// entry also costs fsyncs, messages and a signed tree head.
const CLIENT_COMMANDS_MAX: usize = 64;

/// The class of a command. It determines the order in a batch, and whether a full queue refuses the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CommandClass {
    /// REDs. They come first, and their queue has no limit.
    Red,
    /// Later commands of a stop, and acknowledgements.
    Safety,
    /// All other commands. They wait for a fresh tick.
    Client,
}

/// Limits for waiting commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProposerLimits {
    /// Most client commands that may wait.
    pub client_commands_max: usize,
    /// Most bytes of these commands.
    pub client_bytes_max: usize,
}

impl Default for ProposerLimits {
    fn default() -> Self {
        // Beyond these limits, a command would still be in the queue when its caller gives up.
        Self { client_commands_max: 8 * BATCH_COMMANDS_MAX, client_bytes_max: 8 * BATCH_BYTES_MAX }
    }
}

/// The outcome of a command that is committed on a majority and applied on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedCommand {
    /// Events and reply.
    pub outcome: CommandOutcome,
    /// The entry that holds the command.
    pub entry: EntryId,
    /// Leaf positions of the events.
    pub positions: std::ops::Range<u64>,
}

/// Why a command has no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node does not lead. The command had no effect. Send it to the leader.
    #[error("not the leader")]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<NodeId>,
    },
    /// The command had no effect. It is safe to retry on any node.
    #[error("unavailable; nothing happened")]
    Unavailable,
    /// The queue is full or the command is too long. The command had no effect.
    #[error("limit exceeded; nothing happened")]
    LimitExceeded,
    /// The command may have taken effect. Ask by event id, and never simply retry.
    #[error("indeterminate; it may have happened")]
    Indeterminate,
}

/// A command for the journal.
#[derive(Debug, Default)]
pub struct Proposal {
    pub(crate) bytes: Vec<u8>,
    /// The decoded command with checked signatures, if this process has already called `redlatch_journal::admit` on
    /// these bytes.
    pub(crate) admitted: Option<Command>,
}

impl Proposal {
    /// Creates a proposal for a command that this process has already decoded and whose signatures it has checked.
    #[must_use]
    pub fn admitted(bytes: Vec<u8>, command: Command) -> Self {
        Self { bytes, admitted: Some(command) }
    }
}

impl From<Vec<u8>> for Proposal {
    fn from(bytes: Vec<u8>) -> Self {
        Self { bytes, admitted: None }
    }
}

/// A command that waits for its batch.
#[derive(Debug)]
pub(crate) struct WaitingCommand {
    command: Proposal,
    reply: oneshot::Sender<Result<CommittedCommand, ProposeError>>,
    /// Set by the proposer when it takes the command, or by the caller when it gives up. Whichever
    /// sets it first has decided whether the command is proposed.
    claimed: Arc<AtomicBool>,
}

impl WaitingCommand {
    /// Claims the command for a batch. Returns `false` if the caller has given up.
    fn claim(&self) -> bool {
        !self.claimed.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn answer(self, result: Result<CommittedCommand, ProposeError>) {
        self.reply.send(result).ignore("the caller may have disconnected; the command stays in the journal");
    }
}

/// The caller's handle for a command.
#[derive(Debug)]
pub(crate) struct ProposalTicket {
    answer: oneshot::Receiver<Result<CommittedCommand, ProposeError>>,
    claimed: Arc<AtomicBool>,
}

impl ProposalTicket {
    /// Waits for the outcome.
    pub(crate) async fn outcome(&mut self) -> Result<CommittedCommand, ProposeError> {
        // The proposer may have written the command before it ended.
        (&mut self.answer).await.unwrap_or(Err(ProposeError::Indeterminate))
    }

    /// Gives up. If the command was still waiting, it is never proposed. If the proposer has taken
    /// it, its outcome is unknown.
    pub(crate) fn give_up(&self) -> ProposeError {
        if self.claimed.swap(true, Ordering::AcqRel) { ProposeError::Indeterminate } else { ProposeError::Unavailable }
    }
}

/// The queues. Callers fill them, and the proposer's task empties them.
#[derive(Debug)]
pub(crate) struct ProposalQueues {
    limits: ProposerLimits,
    state: Mutex<QueueState>,
    pub(crate) filled: Notify,
}

#[derive(Debug, Default)]
struct QueueState {
    red: VecDeque<WaitingCommand>,
    safety: VecDeque<WaitingCommand>,
    client: VecDeque<WaitingCommand>,
    client_bytes: usize,
    /// Number of client commands in the entry in flight.
    client_in_flight: usize,
    /// An estimate of how many clients are sending: the most client commands that were recently waiting or in flight at
    /// once.
    busy_clients: usize,
    /// Number of client commands that the next entry waits for.
    wanted_commands: usize,
}

/// Number of waiting commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueLengths {
    /// REDs.
    pub red: usize,
    /// Commands of a stop.
    pub safety: usize,
    /// Client commands.
    pub client: usize,
}

/// Whether client commands may go into the next batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientCommands {
    /// The last tick is fresh, or a tick precedes them in the same batch.
    Include,
    /// They wait for a tick.
    Wait,
}

/// Which commands the next entry may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FreeEntry {
    /// Any commands.
    ForAll,
    /// No client commands and no tick. This is the additional entry that a waiting RED may use.
    ForRed,
}

impl ProposalQueues {
    pub(crate) fn new(limits: ProposerLimits) -> Self {
        Self { limits, state: Mutex::default(), filled: Notify::new() }
    }

    /// Puts a command into its queue.
    pub(crate) fn enqueue(
        &self,
        class: CommandClass,
        command: impl Into<Proposal>,
    ) -> Result<ProposalTicket, ProposeError> {
        let command = command.into();
        let bytes = command.bytes.len();
        let too_long = match class {
            // One command can contain many REDs, so it may be as long as an entry.
            CommandClass::Red => bytes > BATCH_BYTES_MAX,
            CommandClass::Safety | CommandClass::Client => bytes > COMMAND_BYTES_MAX,
        };
        if too_long {
            return Err(ProposeError::LimitExceeded);
        }
        let mut state = self.lock();
        if class == CommandClass::Client {
            let full = state.client.len() >= self.limits.client_commands_max
                || state.client_bytes + bytes > self.limits.client_bytes_max;
            if full {
                return Err(ProposeError::LimitExceeded);
            }
            state.client_bytes += bytes;
        }
        let (reply, answer) = oneshot::channel();
        let claimed = Arc::new(AtomicBool::new(false));
        let waiting = WaitingCommand { command, reply, claimed: Arc::clone(&claimed) };
        state.queue(class).push_back(waiting);
        // The proposer acts only on the first client command, and on the one that fills the batch.
        let queued = state.client.len();
        let wakes_proposer = class != CommandClass::Client || queued == 1 || queued == state.wanted_commands;
        drop(state);
        if wakes_proposer {
            self.filled.notify_one();
        }
        Ok(ProposalTicket { answer, claimed })
    }

    /// Returns what another entry may hold while `in_flight` entries are in openraft. `None` if no entry may start now.
    pub(crate) fn free_entry(&self, in_flight: usize) -> Option<FreeEntry> {
        if in_flight < IN_FLIGHT_MAX {
            return Some(FreeEntry::ForAll);
        }
        let red_waits = in_flight == IN_FLIGHT_MAX && self.lengths().red > 0;
        red_waits.then_some(FreeEntry::ForRed)
    }

    /// Takes the commands of the next batch from the queues: REDs, then commands of a stop. If there is no RED, the
    /// tick and client commands follow.
    ///
    /// `tick_bytes` is the length of the tick command, or 0 if no tick is ready. It counts towards the batch's limits.
    pub(crate) fn next(&self, clients: ClientCommands, tick_bytes: usize) -> BatchParts {
        let mut state = self.lock();
        let mut room = RoomLeft { commands: BATCH_COMMANDS_MAX, bytes: BATCH_BYTES_MAX };
        let red = take_fitting(&mut state.red, &mut room);
        let safety = take_fitting(&mut state.safety, &mut room);
        let has_red = !red.is_empty();
        let tick = !has_red && tick_bytes > 0 && room.reserve(tick_bytes);
        let mut client = Vec::new();
        // If a tick is ready, client commands go only together with it. Otherwise they go once there are enough.
        let are_clients_due = tick || (tick_bytes == 0 && state.client.len() >= state.wanted_commands);
        if !has_red && clients == ClientCommands::Include && are_clients_due {
            room.commands = room.commands.min(CLIENT_COMMANDS_MAX);
            let before = queued_bytes(&state.client);
            client = take_fitting(&mut state.client, &mut room);
            // This also subtracts the commands whose callers have given up.
            let after = queued_bytes(&state.client);
            state.client_bytes -= before - after;
            state.client_in_flight = client.len();
            state.wanted_commands = 0;
        }
        BatchParts { red, safety, tick, client }
    }

    /// Takes note that an entry has ended. Returns whether client commands now wait for more.
    /// If so, the proposer must call [`ProposalQueues::stop_filling_batch`] after a timeout.
    pub(crate) fn start_filling_batch(&self) -> bool {
        let mut state = self.lock();
        let finished_commands = std::mem::take(&mut state.client_in_flight);
        if finished_commands == 0 {
            return false;
        }
        // The estimate of busy clients rises at once, but falls here only by one for each entry.
        let lowered_estimate = state.busy_clients.saturating_sub(1);
        let busy = lowered_estimate.max(finished_commands + state.client.len());
        state.busy_clients = busy.min(2 * CLIENT_COMMANDS_MAX);
        state.wanted_commands = state.busy_clients / 2;
        state.wanted_commands > 1
    }

    /// Lets the next entry take the waiting commands. If they are too few, this halves the estimate of busy clients.
    pub(crate) fn stop_filling_batch(&self) {
        let mut state = self.lock();
        if std::mem::take(&mut state.wanted_commands) > state.client.len() {
            state.busy_clients /= 2;
        }
    }

    /// Number of waiting commands.
    pub(crate) fn lengths(&self) -> QueueLengths {
        let state = self.lock();
        QueueLengths { red: state.red.len(), safety: state.safety.len(), client: state.client.len() }
    }

    /// Answers all waiting commands of `classes` with `error`. None of them was proposed.
    pub(crate) fn refuse(&self, classes: &[CommandClass], error: ProposeError) {
        let mut refused = Vec::new();
        {
            let mut state = self.lock();
            for class in classes {
                refused.extend(state.queue(*class).drain(..));
                if *class == CommandClass::Client {
                    state.client_bytes = 0;
                }
            }
        }
        for waiting in refused {
            waiting.answer(Err(error));
        }
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueueState {
    fn queue(&mut self, class: CommandClass) -> &mut VecDeque<WaitingCommand> {
        match class {
            CommandClass::Red => &mut self.red,
            CommandClass::Safety => &mut self.safety,
            CommandClass::Client => &mut self.client,
        }
    }
}

/// The commands of one entry, in order.
pub(crate) struct PreparedBatch {
    pub(crate) commands: Vec<Proposal>,
    /// The caller that waits for each command. `None` for commands of the leader itself.
    pub(crate) callers: Vec<Option<WaitingCommand>>,
    pub(crate) has_tick: bool,
}

/// The parts of one batch.
#[derive(Debug)]
pub(crate) struct BatchParts {
    red: Vec<WaitingCommand>,
    safety: Vec<WaitingCommand>,
    /// Whether the tick fits into the batch.
    pub(crate) tick: bool,
    client: Vec<WaitingCommand>,
}

impl BatchParts {
    pub(crate) fn is_empty(&self) -> bool {
        !self.tick && self.red.is_empty() && self.safety.is_empty() && self.client.is_empty()
    }

    pub(crate) fn ordered(self, tick: Option<Vec<u8>>) -> PreparedBatch {
        let with_caller = |mut waiting: WaitingCommand| (std::mem::take(&mut waiting.command), Some(waiting));
        let tick = tick.filter(|_| self.tick).map(|tick| (tick.into(), None));
        let before_tick = self.red.into_iter().chain(self.safety).map(with_caller);
        let after_tick = self.client.into_iter().map(with_caller);
        let (commands, callers) = before_tick.chain(tick).chain(after_tick).unzip();
        PreparedBatch { commands, callers, has_tick: self.tick }
    }
}

struct RoomLeft {
    commands: usize,
    bytes: usize,
}

impl RoomLeft {
    /// Reserves room for one command. Returns `false` if it does not fit.
    fn reserve(&mut self, bytes: usize) -> bool {
        if self.commands == 0 || self.bytes < bytes {
            return false;
        }
        self.commands -= 1;
        self.bytes -= bytes;
        true
    }

    /// Frees the room that was reserved for one command.
    fn release(&mut self, bytes: usize) {
        self.commands += 1;
        self.bytes += bytes;
    }
}

fn queued_bytes(queue: &VecDeque<WaitingCommand>) -> usize {
    queue.iter().map(|waiting| waiting.command.bytes.len()).sum()
}

/// Removes commands from the front of a queue, as long as they fit into the batch. Commands whose
/// callers have given up take no room.
fn take_fitting(queue: &mut VecDeque<WaitingCommand>, room: &mut RoomLeft) -> Vec<WaitingCommand> {
    let mut taken = Vec::new();
    while let Some(front) = queue.front() {
        let bytes = front.command.bytes.len();
        if !room.reserve(bytes) {
            break;
        }
        match queue.pop_front() {
            Some(front) if front.claim() => taken.push(front),
            _ => room.release(bytes),
        }
    }
    taken
}

/// Sends the outcomes of an entry to the waiting callers.
pub(crate) fn answer(waiting: Vec<Option<WaitingCommand>>, applied: AppliedEntry) {
    let results = applied.outcomes.into_iter().zip(applied.positions);
    for (waiter, (outcome, positions)) in waiting.into_iter().zip(results) {
        if let Some(waiter) = waiter {
            waiter.answer(Ok(CommittedCommand { outcome, entry: applied.entry, positions }));
        }
    }
}

#[cfg(test)]
mod tests;
