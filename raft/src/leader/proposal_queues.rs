//! The queues of the proposer, which is the leader's task that writes commands into the Raft log
//! (`propose`). Each class of commands has a queue, and each batch takes REDs first, which are
//! signed orders to stop. A tick is a command that moves state time, the journal's own clock. It
//! holds clock readings of a majority. If the last tick is too old, a new one goes before the
//! client commands.
//!
//! ```text
//!   propose ──▶ queues: RED | safety | client ──▶ batch ──▶ openraft (1 entry at a time) ──▶ outcomes
//!                                       tick (readings of a majority) ──┘
//! ```
//!
//! A RED gets an entry without client commands, because those would delay it: every node checks
//! and applies a whole entry at once. An entry is *running* from its hand-over to openraft until its outcome is known.
//! Usually only one entry runs. REDs may start a second entry, so a RED does not wait until the running entry ends.
//!
//! Each entry costs as much processor time as several commands. So while many clients send, the next
//! entry waits a moment for a *group*: as many commands as half the number of busy clients. The other half of the
//! clients prepares its commands while that entry is written. With up to three clients, no entry waits for a group.
//!
//! A proposed command belongs to the queue and not to the caller's future. So it continues if the
//! client disconnects. The queues never refuse a RED for lack of room, and a RED waits neither for a tick nor for
//! client commands. Each batch names its term, and nodes skip it in any other term. This module
//! does not know what the commands mean.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_base::Ignore;
use redlatch_types::NodeId;
use redlatch_types::limits::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, COMMAND_BYTES_MAX};
use tokio::sync::{Notify, oneshot};

use redlatch_journal::{Command, EntryId, Outcome};

use crate::log::applied::AppliedEntry;

/// The most entries that run in openraft at once. REDs may use one more. So at most one entry of other commands is
/// ahead of a RED.
const IN_FLIGHT_MAX: usize = 1;

/// Most client commands in one entry. A RED waits for the entry before it, and each command prolongs
/// that entry by some 30 microseconds. A lower limit would slow down all commands, because each
/// entry also costs fsyncs, messages and a signed head.
const CLIENT_COMMANDS_MAX: usize = 64;

/// The class of a command. It determines the order in a batch, and whether a full queue refuses the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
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
pub struct Committed {
    /// Events and reply.
    pub outcome: Outcome,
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
    /// Creates a proposal for a command that this process has already *admitted*: it has decoded the command and
    /// checked its signatures. This node does not repeat that work.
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
    reply: oneshot::Sender<Result<Committed, ProposeError>>,
    /// Set by the proposer when it takes the command, or by the caller when it gives up. Whichever
    /// sets it first has decided whether the command is proposed.
    claimed: Arc<AtomicBool>,
}

impl WaitingCommand {
    /// Claims the command for a batch. Returns `false` if the caller has given up.
    fn claim(&self) -> bool {
        !self.claimed.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn answer(self, result: Result<Committed, ProposeError>) {
        self.reply.send(result).ignore("the caller may have disconnected; the command stays in the journal");
    }
}

/// The caller's handle for a command.
#[derive(Debug)]
pub(crate) struct Ticket {
    answer: oneshot::Receiver<Result<Committed, ProposeError>>,
    claimed: Arc<AtomicBool>,
}

impl Ticket {
    /// Waits for the outcome.
    pub(crate) async fn outcome(&mut self) -> Result<Committed, ProposeError> {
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
pub(crate) struct Queues {
    limits: ProposerLimits,
    inner: Mutex<Inner>,
    pub(crate) filled: Notify,
}

#[derive(Debug, Default)]
struct Inner {
    red: VecDeque<WaitingCommand>,
    safety: VecDeque<WaitingCommand>,
    client: VecDeque<WaitingCommand>,
    client_bytes: usize,
    /// Number of client commands in the running entry.
    client_running: usize,
    /// An estimate of how many clients are sending: the most client commands that were recently waiting or running at
    /// once.
    busy_clients: usize,
    /// Number of client commands that the next entry waits for.
    group: usize,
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

impl Queues {
    pub(crate) fn new(limits: ProposerLimits) -> Self {
        Self { limits, inner: Mutex::default(), filled: Notify::new() }
    }

    /// Puts a command into its queue.
    pub(crate) fn admit(&self, class: Class, command: impl Into<Proposal>) -> Result<Ticket, ProposeError> {
        let command = command.into();
        let bytes = command.bytes.len();
        let too_long = match class {
            // One command can carry many REDs, so it may be as long as an entry.
            Class::Red => bytes > BATCH_BYTES_MAX,
            Class::Safety | Class::Client => bytes > COMMAND_BYTES_MAX,
        };
        if too_long {
            return Err(ProposeError::LimitExceeded);
        }
        let mut inner = self.lock();
        if class == Class::Client {
            let full = inner.client.len() >= self.limits.client_commands_max
                || inner.client_bytes + bytes > self.limits.client_bytes_max;
            if full {
                return Err(ProposeError::LimitExceeded);
            }
            inner.client_bytes += bytes;
        }
        let (reply, answer) = oneshot::channel();
        let claimed = Arc::new(AtomicBool::new(false));
        let waiting = WaitingCommand { command, reply, claimed: Arc::clone(&claimed) };
        inner.queue(class).push_back(waiting);
        // The proposer acts only on the first client command, and on the last one of a group.
        let queued = inner.client.len();
        let wakes_proposer = class != Class::Client || queued == 1 || queued == inner.group;
        drop(inner);
        if wakes_proposer {
            self.filled.notify_one();
        }
        Ok(Ticket { answer, claimed })
    }

    /// Returns what another entry may hold while `running` entries are in openraft. `None` if no entry may start now.
    pub(crate) fn free_entry(&self, running: usize) -> Option<FreeEntry> {
        if running < IN_FLIGHT_MAX {
            return Some(FreeEntry::ForAll);
        }
        let red_waits = running == IN_FLIGHT_MAX && self.lengths().red > 0;
        red_waits.then_some(FreeEntry::ForRed)
    }

    /// Takes the commands of the next batch from the queues: REDs, then commands of a stop. If there is no RED, the
    /// tick and client commands follow.
    ///
    /// `tick_bytes` is the length of the tick command, or 0 if no tick is ready. It counts towards the batch's limits.
    pub(crate) fn next(&self, clients: ClientCommands, tick_bytes: usize) -> Segments {
        let mut inner = self.lock();
        let mut room = Room { commands: BATCH_COMMANDS_MAX, bytes: BATCH_BYTES_MAX };
        let red = take_fitting(&mut inner.red, &mut room);
        let safety = take_fitting(&mut inner.safety, &mut room);
        let has_red = !red.is_empty();
        let tick = !has_red && tick_bytes > 0 && room.reserve(tick_bytes);
        let mut client = Vec::new();
        // If a tick is ready, client commands go only together with it. Otherwise they go once their group is complete.
        let are_clients_due = tick || (tick_bytes == 0 && inner.client.len() >= inner.group);
        if !has_red && clients == ClientCommands::Include && are_clients_due {
            room.commands = room.commands.min(CLIENT_COMMANDS_MAX);
            let before = queued_bytes(&inner.client);
            client = take_fitting(&mut inner.client, &mut room);
            // This also subtracts the commands whose callers have given up.
            let after = queued_bytes(&inner.client);
            inner.client_bytes -= before - after;
            inner.client_running = client.len();
            inner.group = 0;
        }
        Segments { red, safety, tick, client }
    }

    /// Takes note that an entry has ended. Returns whether client commands now wait for their group.
    /// If so, the proposer must call [`Queues::give_up_group`] after a timeout.
    pub(crate) fn begin_group(&self) -> bool {
        let mut inner = self.lock();
        let finished_commands = std::mem::take(&mut inner.client_running);
        if finished_commands == 0 {
            return false;
        }
        // The estimate of busy clients rises at once, but falls here only by one for each entry.
        let lowered_estimate = inner.busy_clients.saturating_sub(1);
        let busy = lowered_estimate.max(finished_commands + inner.client.len());
        inner.busy_clients = busy.min(2 * CLIENT_COMMANDS_MAX);
        inner.group = inner.busy_clients / 2;
        inner.group > 1
    }

    /// Stops waiting for the group, so that the next entry can take the waiting commands. If the group was incomplete,
    /// this halves the estimate of busy clients, and so the next group is smaller.
    pub(crate) fn give_up_group(&self) {
        let mut inner = self.lock();
        if std::mem::take(&mut inner.group) > inner.client.len() {
            inner.busy_clients /= 2;
        }
    }

    /// Number of waiting commands.
    pub(crate) fn lengths(&self) -> QueueLengths {
        let inner = self.lock();
        QueueLengths { red: inner.red.len(), safety: inner.safety.len(), client: inner.client.len() }
    }

    /// Answers all waiting commands of `classes` with `error`. None of them was proposed.
    pub(crate) fn refuse(&self, classes: &[Class], error: ProposeError) {
        let mut refused = Vec::new();
        {
            let mut inner = self.lock();
            for class in classes {
                refused.extend(inner.queue(*class).drain(..));
                if *class == Class::Client {
                    inner.client_bytes = 0;
                }
            }
        }
        for waiting in refused {
            waiting.answer(Err(error));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn queue(&mut self, class: Class) -> &mut VecDeque<WaitingCommand> {
        match class {
            Class::Red => &mut self.red,
            Class::Safety => &mut self.safety,
            Class::Client => &mut self.client,
        }
    }
}

/// The parts of one batch.
#[derive(Debug)]
pub(crate) struct Segments {
    red: Vec<WaitingCommand>,
    safety: Vec<WaitingCommand>,
    /// Whether the tick fits into the batch.
    pub(crate) tick: bool,
    client: Vec<WaitingCommand>,
}

impl Segments {
    pub(crate) fn is_empty(&self) -> bool {
        !self.tick && self.red.is_empty() && self.safety.is_empty() && self.client.is_empty()
    }

    /// The commands in order, each with its waiting caller. The tick has no caller.
    pub(crate) fn ordered(self, tick: Option<Vec<u8>>) -> (Vec<Proposal>, Vec<Option<WaitingCommand>>) {
        let with_caller = |mut waiting: WaitingCommand| (std::mem::take(&mut waiting.command), Some(waiting));
        let tick = tick.filter(|_| self.tick).map(|tick| (tick.into(), None));
        let before_tick = self.red.into_iter().chain(self.safety).map(with_caller);
        let after_tick = self.client.into_iter().map(with_caller);
        before_tick.chain(tick).chain(after_tick).unzip()
    }
}

/// The room that is left in a batch.
struct Room {
    commands: usize,
    bytes: usize,
}

impl Room {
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
fn take_fitting(queue: &mut VecDeque<WaitingCommand>, room: &mut Room) -> Vec<WaitingCommand> {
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
            waiter.answer(Ok(Committed { outcome, entry: applied.entry, positions }));
        }
    }
}

#[cfg(test)]
mod tests;
