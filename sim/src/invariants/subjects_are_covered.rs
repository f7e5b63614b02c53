//! `subjects_are_covered`: a stop or a revocation covers all that acts for its subject.

use super::Invariant;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "subjects_are_covered",
    statement: "a stopped subject proposes nothing but a reset, and no computer of a revoked person stays enrolled",
    reason: "a stop or revocation that misses one way to act is false",
    check: |observed| observed.journal.revocations.uncovered.first().cloned().map_or(Ok(()), Err),
};
