//! The *memories*: the parties that remember the last RED of this outbox. After each start the sentinel
//! compares its outbox with their answers, and so notices if its disk went back in time.
//!
//! ```text
//!   journal, actuator ──────────────┐
//!   verifiers, all but one of them ─┼─▶ all have answered, none knows more ─▶ GREEN may be stated
//!   counter, if there is one ───────┘       └─ a longer or another chain ─▶ damaged: no GREEN, RED everything
//! ```
//!
//! The *counter* is a file on other storage. It holds a copy of the outbox's head: number and hash
//! of the last RED. The counter must be current before the sentinel gives a GREEN. A RED never waits for
//! the counter.

use std::collections::BTreeSet;
use std::fmt;

use redlatch_types::records::RedRecord;
use redlatch_types::{OutboxEpoch, VerifierId};

use super::chain::Head;
use super::request::{counter_unreadable_request, inherited_request};
use super::{Effect, Outbox};
use crate::planted::Bug;

/// Most verifiers whose answer may be missing when the sentinel gives a GREEN. If two verifiers are offline,
/// no positive decision is possible anyway.
pub const VERIFIERS_OFFLINE_MAX: usize = 1;

/// A party that remembers a head of this outbox.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Memory {
    /// The journal. It remembers its *watermark*, the last RED that it has latched in order, as confirmed by a
    /// majority of the nodes.
    Journal,
    /// The actuator.
    Actuator,
    /// A verifier, which keeps the last beat that this sentinel signed.
    Verifier(VerifierId),
    /// The copy of the head on other storage.
    Counter,
}

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Memory::Journal => f.write_str("the journal"),
            Memory::Actuator => f.write_str("the actuator"),
            Memory::Verifier(name) => write!(f, "verifier {name}"),
            Memory::Counter => f.write_str("the counter"),
        }
    }
}

/// The parties that remember the outbox, besides journal and actuator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OtherMemories {
    /// The verifiers of the roster.
    pub verifiers: BTreeSet<VerifierId>,
    /// Whether a counter file is configured.
    pub counter: bool,
}

impl Outbox {
    /// The parties whose answer is still missing before a GREEN may be stated.
    pub fn missing_answers(&self) -> Vec<Memory> {
        let has_not_answered = |it: &Memory| !self.answered_by.contains(it);
        let always = [Memory::Journal, Memory::Actuator].into_iter();
        let mut missing_answers: Vec<Memory> = always.filter(has_not_answered).collect();
        let others = &self.writer.others;
        let verifiers = others.verifiers.iter().cloned().map(Memory::Verifier);
        let offline: Vec<Memory> = verifiers.filter(has_not_answered).collect();
        if offline.len() > VERIFIERS_OFFLINE_MAX {
            missing_answers.extend(offline);
        }
        if others.counter && self.counter_head != Some(self.state.head) {
            missing_answers.push(Memory::Counter);
        }
        missing_answers
    }

    /// The head to write to the counter. `None` if the counter is current, was not read yet, or the
    /// outbox is damaged.
    pub fn head_to_count(&self) -> Option<Head> {
        let head = self.state.head;
        let is_behind = self.counter_head.is_some_and(|counter_head| counter_head != head);
        (is_behind && self.state.damage.is_none()).then_some(head)
    }

    /// Stops everything if the counter has not been read since the start, because the counter may be ahead
    /// of this outbox. The caller calls this whenever reading the counter fails.
    pub fn handle_counter_unreadable(&mut self, now: u64, out: &mut Vec<Effect>) {
        // A damaged outbox raises no RED here. It waits for the other parties' answers, so that its RED on
        // everything can continue the chain that they remember.
        let is_undamaged = self.state.damage.is_none();
        if self.counter_head.is_none() && is_undamaged && !self.has_red_on_everything() {
            self.raise_red_on_everything(&counter_unreadable_request(), now);
        }
        self.write_and_deliver(now, out);
    }

    /// Raises a RED of a replaced sentinel again. `entry` is `None` if a party remembers only its number.
    pub fn inherit(&mut self, number: OutboxEpoch, entry: Option<&RedRecord>, now: u64, out: &mut Vec<Effect>) {
        if !Bug::FormerRedsForgotten.planted() {
            self.handle_reds(vec![inherited_request(number, entry)], now, out);
        }
    }

    /// Records that a party has said which head it remembers.
    pub(super) fn record_answer(&mut self, memory: Memory, known: Head) {
        if memory == Memory::Counter {
            self.counter_head = Some(known);
        }
        self.answered_by.insert(memory);
    }
}
