//! `revocations_return`: a waiting revocation whose intent is void gets a new intent, as soon as nothing is stopped.

use super::Invariant;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "revocations_return",
    statement: "a revocation that a change or a stop has voided is frozen again before the next command outside a stop",
    reason: "persons would believe that a lost key is revoked",
    check: |observed| observed.journal.revocations.lost.first().cloned().map_or(Ok(()), Err),
};
