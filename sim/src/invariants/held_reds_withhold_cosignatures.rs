//! `held_reds_withhold_cosignatures`: while a node holds a RED that is not latched, it cosigns no tree head that
//! contains a new COMMIT. Clients could otherwise get a receipt for what the RED stops.
//!
//! The check begins with each status in which a node says that it holds a RED. The status also gives the size of the
//! node's journal. A tree head that includes a later marker must also include the next latch. If the journal already
//! had the latch of every signed RED, the status is out of date, and the check skips it.

use redlatch_types::records::ScopeState;

use super::Invariant;
use crate::observations::{Fact, RunObservations, StatusSeen, Step};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "held_reds_withhold_cosignatures",
    statement: "a node that holds an unlatched RED cosigns no head with a new positive marker",
    reason: "a receipt could otherwise permit what the RED stops",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let statuses = observed.statuses.iter();
    let holds_red = |status: &&StatusSeen| status.scope == ScopeState::RedHeld && has_unlatched_red(observed, status);
    for status in statuses.filter(holds_red) {
        let later = || observed.facts.range(status.size..);
        let latch = later().find(|(_, fact)| matches!(fact, Fact::Latched { .. }));
        let marker = later().find(|(_, fact)| {
            let step = Step::Committed;
            matches!(fact, Fact::Positive { step: taken, .. } if *taken == step)
        });
        let Some((marker, _)) = marker else {
            continue;
        };
        let until = latch.map_or(u64::MAX, |(position, _)| *position);
        let cosigned = observed.cosigned.get(&status.node);
        let mut sizes = cosigned.into_iter().flatten();
        if let Some(size) = sizes.find(|size| **size > *marker && **size <= until) {
            return Err(format!(
                "{status:?}, but the node cosigned the head of size {size}; marker at {marker}, latch at {until}"
            ));
        }
    }
    Ok(())
}

/// Whether a RED was signed before the status, and has no latch among the leaves that the node had at that time.
fn has_unlatched_red(observed: &RunObservations, status: &StatusSeen) -> bool {
    let mut reds = observed.promises.reds.iter().take(status.reds);
    reds.any(|red| {
        let mut leaves = observed.facts.range(..status.size);
        !leaves.any(|(_, fact)| matches!(fact, Fact::Latched { record, .. } if *record == red.record))
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, IntentDigest, LatchNumber};

    use super::*;
    use crate::oracle::RedSent;

    /// Node 2 holds a RED at 3 leaves. A marker is at position 4, and the latch at 6.
    fn verdict(node: u64, cosigned: u64) -> Result<(), String> {
        check(&observed(node, cosigned, 6))
    }

    fn observed(node: u64, cosigned: u64, latched_at: u64) -> RunObservations {
        let mut observed = RunObservations::default();
        let marker = Fact::Positive { step: Step::Committed, intent: IntentDigest(Digest::ZERO), transaction: None };
        let latched = Fact::Latched {
            record: Digest::ZERO,
            number: LatchNumber(1),
            stop: redlatch_types::StopNumber(1),
            scopes: std::collections::BTreeSet::new(),
        };
        observed.facts.extend([(4, marker), (latched_at, latched)]);
        observed
            .promises
            .reds
            .push(RedSent { record: Digest::ZERO, scope: redlatch_types::records::RedScope::Everything });
        observed.statuses.push(StatusSeen {
            node: 2,
            asked_us: 1,
            intent: None,
            scope: ScopeState::RedHeld,
            size: 3,
            reds: 1,
        });
        observed.cosigned.entry(node).or_default().insert(cosigned);
        observed
    }

    #[test]
    fn ignores_a_status_that_already_has_the_latch() {
        assert_eq!(check(&observed(2, 5, 2)), Ok(()));
        assert!(check(&observed(2, 5, 6)).is_err());
    }

    #[test]
    fn ignores_a_red_signed_after_the_status() {
        let mut observed = observed(2, 5, 6);
        observed.statuses[0].reds = 0;
        assert_eq!(check(&observed), Ok(()));
    }

    #[test]
    fn rejects_a_marker_cosigned_before_the_latch() {
        assert_eq!(verdict(2, 4), Ok(()));
        assert!(verdict(2, 5).is_err());
        assert_eq!(verdict(1, 5), Ok(()));
        assert_eq!(verdict(2, 7), Ok(()));
    }
}
