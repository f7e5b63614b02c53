//! The parties that remember the last RED of this outbox. After each start the sentinel compares its outbox with their
//! answers, and so notices if its disk went back in time.
//!
//! ```text
//!   journal, actuator ──────────────┐
//!   verifiers, all but one of them ─┼─▶ all have answered, none knows more ─▶ GREEN is possible
//!   counter file, if there is one ──┘       └─ a longer or another chain ─▶ damaged: no GREEN, RED everything
//! ```
//!
//! The counter file must be current before the sentinel gives a GREEN. A RED never waits for it.

use std::collections::BTreeSet;
use std::fmt;

use redlatch_types::records::RedRecord;
use redlatch_types::{OutboxEpoch, VerifierId};

use super::chain::OutboxPosition;
use super::request::{counter_unreadable_request, former_red_request};
use super::{Outbox, OutboxEffect};
use crate::planted::Bug;

/// Most verifiers whose answer may be missing when the sentinel gives a GREEN. If two verifiers are offline,
/// no positive decision is possible anyway.
pub const VERIFIERS_OFFLINE_MAX: usize = 1;

/// A party that remembers the last RED of this outbox.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RememberingParty {
    /// The journal. It remembers the last RED that it has latched in order, as a majority of the nodes confirms.
    Journal,
    /// The actuator.
    Actuator,
    /// A verifier, which keeps the last beat that this sentinel signed.
    Verifier(VerifierId),
    /// A file on other storage, with a copy of the last RED's number and hash.
    CounterFile,
}

impl fmt::Display for RememberingParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RememberingParty::Journal => f.write_str("the journal"),
            RememberingParty::Actuator => f.write_str("the actuator"),
            RememberingParty::Verifier(name) => write!(f, "verifier {name}"),
            RememberingParty::CounterFile => f.write_str("the counter"),
        }
    }
}

/// The parties that remember the outbox, besides journal and actuator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OtherParties {
    /// The verifiers of the roster.
    pub verifiers: BTreeSet<VerifierId>,
    /// Whether a counter file is configured.
    pub counter: bool,
}

impl Outbox {
    /// The parties whose answer is still missing before a GREEN is possible.
    pub fn missing_answers(&self) -> Vec<RememberingParty> {
        let has_not_answered = |party: &RememberingParty| !self.answered_by.contains(party);
        let always = [RememberingParty::Journal, RememberingParty::Actuator].into_iter();
        let mut missing_answers: Vec<RememberingParty> = always.filter(has_not_answered).collect();
        let others = &self.writer.others;
        let verifiers = others.verifiers.iter().cloned().map(RememberingParty::Verifier);
        let offline: Vec<RememberingParty> = verifiers.filter(has_not_answered).collect();
        if offline.len() > VERIFIERS_OFFLINE_MAX {
            missing_answers.extend(offline);
        }
        if others.counter && self.counter_position != Some(self.state.last_red) {
            missing_answers.push(RememberingParty::CounterFile);
        }
        missing_answers
    }

    /// The position to write to the counter. `None` if the counter is current, was not read yet, or the
    /// outbox is damaged.
    pub fn position_for_counter(&self) -> Option<OutboxPosition> {
        let last_red = self.state.last_red;
        let is_behind = self.counter_position.is_some_and(|it| it != last_red);
        (is_behind && self.state.damage.is_none()).then_some(last_red)
    }

    /// Stops everything if the counter has not been read since the start, because the counter may be ahead
    /// of this outbox. The caller calls this whenever reading the counter fails.
    pub fn handle_counter_unreadable(&mut self, now: u64, out: &mut Vec<OutboxEffect>) {
        // A damaged outbox raises no RED here. It waits for the other parties' answers, so that its RED on
        // everything can continue the chain that they remember.
        let is_undamaged = self.state.damage.is_none();
        if self.counter_position.is_none() && is_undamaged && !self.has_red_on_everything() {
            self.raise_red_on_everything(&counter_unreadable_request(), now);
        }
        self.write_and_deliver(now, out);
    }

    /// Raises a RED of a replaced sentinel again. `entry` is `None` if a party remembers only its number.
    pub fn repeat_former_red(
        &mut self,
        number: OutboxEpoch,
        entry: Option<&RedRecord>,
        now: u64,
        out: &mut Vec<OutboxEffect>,
    ) {
        if !Bug::FormerRedsForgotten.planted() {
            self.handle_reds(vec![former_red_request(number, entry)], now, out);
        }
    }

    /// Records that a party has said what it remembers.
    pub(super) fn record_answer(&mut self, party: RememberingParty, remembered: OutboxPosition) {
        if party == RememberingParty::CounterFile {
            self.counter_position = Some(remembered);
        }
        self.answered_by.insert(party);
    }
}
