//! `permissions_are_used_once`: after the loss of the journal, no permission is used again that a lost leaf has
//! used, and no new tick, marker or latch has the number of an earlier one.
//!
//! The numbers must stay unique, because permissions and stops refer to each other by them, and because a gate
//! remembers the last marker that it has served.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::Digest;

use super::Invariant;
use crate::journal::Issued;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "permissions_are_used_once",
    statement: "no history of the journal uses a permission or issues a number that an earlier one has used",
    reason: "the effects of lost leaves have happened",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let Some(earlier) = &observed.earlier else {
        return Ok(());
    };
    let issued = earlier.journal.issued.iter();
    let issued_earlier: BTreeMap<Issued, u64> = issued.map(|(at, it)| (*it, *at)).collect();
    for (position, number) in observed.journal.issued.range(observed.kept..) {
        if let Some(before) = issued_earlier.get(number) {
            return Err(format!("{number:?} is issued at {position}, and was issued at {before} in the lost history"));
        }
    }
    let lost_steps = used_permissions(earlier, observed.kept);
    let used_in_lost_leaves: BTreeSet<Digest> = lost_steps.map(|(_, permission)| permission).collect();
    match used_permissions(observed, observed.kept).find(|(_, it)| used_in_lost_leaves.contains(it)) {
        None => Ok(()),
        Some((position, _)) => Err(format!("the step at {position} uses a permission that the lost history has used")),
    }
}

/// The permissions that positive steps consume from a position on, each with the position of its step.
fn used_permissions(observed: &RunObservations, from: u64) -> impl Iterator<Item = (u64, Digest)> {
    let steps = observed.journal.intent_steps.range(from..);
    let positive = steps.filter(|(_, step)| step.is_positive());
    positive.filter_map(|(position, step)| Some((*position, step.consumes?)))
}

#[cfg(test)]
mod tests {
    use redlatch_types::TickNumber;

    use super::*;
    use crate::journal::testing::{intent_step, observed};

    fn tick(number: u64) -> Issued {
        Issued::Tick(TickNumber(number))
    }

    /// An intent is frozen, and the lost history has decided it. The next history keeps the freeze.
    fn recovered(next: &str) -> RunObservations {
        let frozen = intent_step("frozen", "i", None, "i");
        let decided = intent_step("authorized", "i", Some("i"), "capability");
        let mut earlier = observed([frozen, decided]);
        earlier.journal.issued.insert(1, tick(4));
        let other = intent_step("frozen", next, None, next);
        let decided = intent_step("authorized", next, Some(next), "new capability");
        let mut recovered = observed([frozen, other, decided]);
        recovered.kept = 1;
        recovered.earlier = Some(Box::new(earlier));
        recovered
    }

    #[test]
    fn rejects_a_permission_that_a_lost_leaf_has_used() {
        assert_eq!(check(&recovered("other")), Ok(()));
        assert!(check(&recovered("i")).is_err());
    }

    #[test]
    fn rejects_a_repeated_number() {
        let mut observed = recovered("other");
        observed.journal.issued.insert(1, tick(5));
        assert_eq!(check(&observed), Ok(()));
        observed.journal.issued.insert(2, tick(4));
        assert!(check(&observed).is_err());
    }
}
