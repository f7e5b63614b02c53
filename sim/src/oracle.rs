//! The oracle: a record of the answers that clients and the sentinel got from the nodes. The workload fills it, and
//! invariants compare it with the journal. The event id of a command is its idempotency key.
//!
//! An accepted command must stay in every node's journal for ever. An answer that nothing happened
//! (refused, unavailable, too busy) must be true too, so that command must leave no leaf. After any other error the
//! outcome is **unknown**: the command may take effect, now or later, so the oracle concludes nothing. If it assumed
//! that such a command had no effect, it would report a false violation at the first lost answer.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::RedScope;
use redlatch_types::{Digest, EventId, IntentDigest, TransactionId};

/// What an acknowledged command must have left in the journal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promised {
    /// The command with this key froze the intent.
    Frozen(EventId, IntentDigest),
    /// The command with this key withdrew the intent.
    Withdrawn(EventId, IntentDigest),
    /// The marker of this transaction is written.
    Committed(TransactionId),
    /// This RED of the sentinel is latched.
    Latched(Digest),
}

/// An acknowledgement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// When the answer arrived, in microseconds.
    pub at_us: u64,
    /// What the answer promises.
    pub what: Promised,
    /// Position of the first leaf, if the answer named one.
    pub position: Option<u64>,
}

/// A RED that the sentinel has signed and sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedSent {
    /// Digest of the record.
    pub record: Digest,
    /// The scope that it stops.
    pub scope: RedScope,
}

/// Everything that clients and the sentinel were told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promises {
    /// Accepted commands.
    pub acknowledged: Vec<Acknowledged>,
    /// Keys of commands whose answer was that nothing happened.
    pub without_effect: BTreeSet<EventId>,
    /// Keys of commands whose outcome is unknown.
    pub unknown: BTreeSet<EventId>,
    /// REDs, in the order of the sentinel's chain.
    pub reds: Vec<RedSent>,
    /// By key of a command that was sent again without a change: all answers.
    pub answers: BTreeMap<EventId, BTreeSet<String>>,
}

impl Promises {
    /// Records an acknowledgement.
    pub fn acknowledge(&mut self, at_us: u64, what: Promised, position: Option<u64>) {
        self.acknowledged.push(Acknowledged { at_us, what, position });
    }

    /// Records that the outcome is unknown. No later answer changes that.
    pub fn mark_unknown(&mut self, key: EventId) {
        self.unknown.insert(key);
        self.without_effect.remove(&key);
    }

    /// Records that nothing happened, unless an earlier attempt with the same key has an unknown outcome.
    pub fn nothing_happened(&mut self, key: EventId) {
        if !self.unknown.contains(&key) {
            self.without_effect.insert(key);
        }
    }

    /// Records an answer to a command.
    pub fn answer(&mut self, key: EventId, text: String) {
        self.answers.entry(key).or_default().insert(text);
    }

    /// When the latch of a RED was first acknowledged, if it was.
    pub fn latched_at(&self, record: Digest) -> Option<u64> {
        let latched = Promised::Latched(record);
        let acknowledgements = self.acknowledged.iter().filter(|it| it.what == latched);
        acknowledgements.map(|it| it.at_us).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_stays_unknown() {
        let key = EventId(Digest::of(b"key"));
        let mut promises = Promises::default();
        promises.mark_unknown(key);
        promises.nothing_happened(key);
        assert!(promises.without_effect.is_empty());
        let mut promises = Promises::default();
        promises.nothing_happened(key);
        promises.mark_unknown(key);
        assert!(promises.without_effect.is_empty());
    }

    #[test]
    fn a_latch_counts_from_its_first_acknowledgement() {
        let record = Digest::of(b"red");
        let mut promises = Promises::default();
        assert_eq!(promises.latched_at(record), None);
        promises.acknowledge(9, Promised::Latched(record), None);
        promises.acknowledge(5, Promised::Latched(record), None);
        assert_eq!(promises.latched_at(record), Some(5));
    }
}
