//! `revoked_stays_revoked`: the journal freezes no intent that a revoked key has signed. That holds even if the leaf
//! with the revocation was lost, and the journal was recovered without it.

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "revoked_stays_revoked",
    statement: "no intent is frozen for a key that was revoked before, in this history of the journal or a lost one",
    reason: "a revoked key may be stolen",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let revoked = &observed.journal.revoked;
    let earlier = observed.earlier.as_ref().map(|it| &it.journal.revoked);
    for (position, request) in &observed.journal.freeze_requests {
        let is_revoked_here = revoked.get(&request.key).is_some_and(|at| at < position);
        let is_after_recovery = *position >= observed.kept;
        let was_revoked_earlier = earlier.is_some_and(|it| it.contains_key(&request.key));
        if is_revoked_here || (is_after_recovery && was_revoked_earlier) {
            return Err(format!("the request at {position} by {:?} is signed with a revoked key", request.named));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_types::PublicKey;

    use super::*;
    use crate::journal::FreezeRequest;
    use crate::seed::Seed;

    fn key() -> PublicKey {
        Seed(1).key("agent").public_key()
    }

    /// A history in which the key signs the request at position 4.
    fn observed() -> RunObservations {
        let request = FreezeRequest { named: BTreeSet::new(), key: key(), ingress: None };
        let mut observed = RunObservations::default();
        observed.journal.freeze_requests.insert(4, request);
        observed
    }

    #[test]
    fn rejects_a_request_after_the_revocation() {
        let mut observed = observed();
        observed.journal.revoked.insert(key(), 6);
        assert_eq!(check(&observed), Ok(()));
        observed.journal.revoked.insert(key(), 2);
        assert!(check(&observed).is_err());
    }

    #[test]
    fn rejects_a_new_request_after_a_lost_revocation() {
        let mut earlier = RunObservations::default();
        earlier.journal.revoked.insert(key(), 6);
        let mut observed = observed();
        observed.earlier = Some(Box::new(earlier));
        observed.kept = 5;
        assert_eq!(check(&observed), Ok(()), "the request is older than the loss");
        observed.kept = 4;
        assert!(check(&observed).is_err());
    }
}
