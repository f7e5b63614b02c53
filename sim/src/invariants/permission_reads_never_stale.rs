//! `permission_reads_never_stale`: a node answers `Free` only if no latch in that scope was acknowledged
//! before the client asked. A latch no longer counts if the node's journal has its reset.
//!
//! This is linearizability of the only answer that permits something. Any other answer is more cautious, and is
//! always allowed.

use std::collections::BTreeSet;

use super::Invariant;
use crate::observations::{Fact, RunObservations, StatusSeen};
use redlatch_types::records::{RedScope, ScopeState};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "permission_reads_never_stale",
    statement: "no node answers free if a latch in that scope was acknowledged before the question",
    reason: "a stale answer could permit what a latch stops",
    check,
};

/// A latch that was acknowledged to the sentinel.
struct Latch<'a> {
    position: u64,
    scopes: &'a BTreeSet<RedScope>,
    acknowledged_us: u64,
    /// Position of the first reset that ends this stop.
    reset_at: Option<u64>,
}

fn check(observed: &RunObservations) -> Result<(), String> {
    let latches = acknowledged_latches(observed);
    let free = observed.statuses.iter().filter(|it| it.scope == ScopeState::Free);
    for status in free {
        if let Some(Latch { position, .. }) = latches.iter().find(|it| forbids(observed, it, status)) {
            return Err(format!("{status:?}, but the latch at {position} was acknowledged before the question"));
        }
    }
    Ok(())
}

fn acknowledged_latches(observed: &RunObservations) -> Vec<Latch<'_>> {
    let latches = observed.facts.iter().filter_map(|(position, fact)| {
        let Fact::Latched { record, stop, scopes, .. } = fact else {
            return None;
        };
        let is_reset = |fact: &Fact| matches!(fact, Fact::Reset(stops) if stops.contains(stop));
        let reset = observed.facts.iter().find(|(_, fact)| is_reset(fact));
        Some(Latch {
            position: *position,
            scopes,
            acknowledged_us: observed.promises.latched_at(*record)?,
            reset_at: reset.map(|(position, _)| *position),
        })
    });
    latches.collect()
}

/// Whether the latch was acknowledged before the question, was not reset in the journal that the node has
/// read, and covers the question.
fn forbids(observed: &RunObservations, latch: &Latch, status: &StatusSeen) -> bool {
    let is_reset = latch.reset_at.is_some_and(|at| at < status.size);
    if is_reset || latch.acknowledged_us >= status.asked_us {
        return false;
    }
    // This is `None` if the question was about everything or about an unknown intent. Then every latch covers it.
    let intent_scopes = status.intent.and_then(|intent| observed.scopes_of(intent));
    intent_scopes.is_none_or(|it| !it.is_disjoint(latch.scopes))
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, EventId, IntentDigest};

    use super::*;
    use crate::oracle::Promised;

    fn verdict(asked_us: u64, intent: Option<&[u8]>, scope: ScopeState) -> Result<(), String> {
        check(&observed(asked_us, intent, scope))
    }

    fn observed(asked_us: u64, intent: Option<&[u8]>, scope: ScopeState) -> RunObservations {
        let record = Digest::of(b"red");
        let stopped = IntentDigest(Digest::of(b"stopped"));
        let other = IntentDigest(Digest::of(b"other"));
        let mut observed = RunObservations::default();
        observed.promises.acknowledge(100, Promised::Latched(record), None);
        for (position, intent) in [(0, stopped), (1, other)] {
            let (event, scopes) = (EventId(intent.0), BTreeSet::from([RedScope::Intent(intent)]));
            observed.facts.insert(position, Fact::Frozen { event, intent, scopes });
        }
        let scopes = BTreeSet::from([RedScope::Intent(stopped)]);
        let number = redlatch_types::LatchNumber(1);
        let latched = Fact::Latched { record, number, stop: redlatch_types::StopNumber(1), scopes };
        observed.facts.insert(2, latched);
        let intent = intent.map(|name| IntentDigest(Digest::of(name)));
        observed.statuses.push(StatusSeen { node: 1, asked_us, intent, scope, size: 3, reds: 1 });
        observed
    }

    #[test]
    fn accepts_caution_earlier_questions_and_other_scopes() {
        assert_eq!(verdict(200, Some(b"stopped"), ScopeState::Latched), Ok(()));
        assert_eq!(verdict(50, Some(b"stopped"), ScopeState::Free), Ok(()));
        assert_eq!(verdict(200, Some(b"other"), ScopeState::Free), Ok(()));
    }

    #[test]
    fn rejects_free_after_an_acknowledged_latch() {
        assert!(verdict(101, Some(b"stopped"), ScopeState::Free).is_err());
        assert!(verdict(101, None, ScopeState::Free).is_err());
        assert!(verdict(101, Some(b"never seen"), ScopeState::Free).is_err());
    }

    #[test]
    fn accepts_free_after_the_reset_of_the_latch() {
        let reset = |stop| Fact::Reset(BTreeSet::from([redlatch_types::StopNumber(stop)]));
        let mut observed = observed(101, None, ScopeState::Free);
        observed.facts.insert(3, reset(1));
        assert!(check(&observed).is_err(), "the reset came later");
        observed.statuses[0].size = 4;
        assert_eq!(check(&observed), Ok(()));
        observed.facts.insert(3, reset(2));
        assert!(check(&observed).is_err(), "another ground was reset");
    }
}
