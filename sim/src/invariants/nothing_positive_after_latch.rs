//! `nothing_positive_after_latch`: see [`redlatch_promises::latches`].

use redlatch_promises::latches;

use super::Invariant;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "nothing_positive_after_latch",
    statement: "between a latch and its reset, nothing in its scope is decided, prepared, committed or claimed",
    reason: "M1-I34, M1-L4",
    check: |history| latches::check(&history.facts, &history.journal.resets),
};
