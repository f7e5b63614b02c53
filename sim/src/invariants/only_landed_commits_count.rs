//! `only_landed_commits_count`: see [`redlatch_promises::heads`].

use super::Invariant;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "only_landed_commits_count",
    statement: "a base is a head that was reached under protection, and an undone commit is never released",
    reason: "otherwise an agent changes a check without persons, or publishes what a stop has taken back",
    check: |history| history.journal.heads.finding.clone().map_or(Ok(()), Err),
};
