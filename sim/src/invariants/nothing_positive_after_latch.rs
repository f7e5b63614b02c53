//! `nothing_positive_after_latch`: from a latch until its reset, nothing in the latch's scope is permitted or advances.
//! The check itself is in [`redlatch_promises::acts`] and [`redlatch_promises::latches`].

use redlatch_promises::latches;

use super::Invariant;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "nothing_positive_after_latch",
    statement: "between a latch and its reset nothing in its scope starts, commits or counts, and what a stopped party has signed before stays void",
    reason: "a stop outranks every approval",
    check: |observed| latches::check_acts(&observed.facts, &observed.journal.acts.by_position),
};
