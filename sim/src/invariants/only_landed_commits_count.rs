//! `only_landed_commits_count`: the base of a new branch must be a commit that reached a protected branch while that
//! branch was protected. A release never publishes a commit whose rollback was ordered. The check itself is in
//! [`redlatch_promises::branches`].

use super::Invariant;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "only_landed_commits_count",
    statement: "a base is a head that was reached under protection, and an undone commit is never released",
    reason: "otherwise an agent changes a check without persons, or publishes what a stop has taken back",
    check: |observed| observed.journal.heads.finding.clone().map_or(Ok(()), Err),
};
