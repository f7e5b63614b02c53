//! `verifier_votes_once`: a verifier has one vote on an intent, whatever it is asked and however often it
//! restarts.
//!
//! The check compares two sources: every ballot that the verifier's disk stored, and every vote that the journal
//! counted.

use std::collections::BTreeSet;

use redlatch_types::Digest;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "verifier_votes_once",
    statement: "a verifier has one vote on an intent, across restarts",
    reason: "otherwise a coordinator asks again until the vote suits it",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let keys = observed.ballots.keys().chain(observed.counted.keys());
    for key in keys {
        let stored_ballots = observed.ballots.get(key).into_iter().flatten();
        let mut votes: BTreeSet<Digest> = stored_ballots.map(|ballot| ballot.vote).collect();
        votes.extend(observed.counted.get(key).into_iter().flatten());
        if votes.len() > 1 {
            let (verifier, intent) = key;
            return Err(format!("{verifier} has different votes on {intent:?}: {votes:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::{IntentDigest, VerifierId};

    use super::*;
    use crate::observations::BallotSeen;

    fn key(verifier: &str) -> (VerifierId, IntentDigest) {
        let intent = IntentDigest(Digest::of(b"intent"));
        (verifier.parse().unwrap(), intent)
    }

    fn stored_ballots(votes: &[&str]) -> RunObservations {
        let mut observed = RunObservations::default();
        let ballots = votes.iter().map(|vote| BallotSeen::of(Digest::of(vote.as_bytes())));
        observed.ballots.insert(key("va"), ballots.collect());
        observed
    }

    #[test]
    fn accepts_one_vote_that_is_stored_again_and_counted() {
        let mut observed = stored_ballots(&["yes", "yes"]);
        let counted = BTreeSet::from([Digest::of(b"yes")]);
        observed.counted.insert(key("va"), counted);
        let other = BTreeSet::from([Digest::of(b"no")]);
        observed.counted.insert(key("vb"), other);
        assert_eq!(check(&observed), Ok(()));
    }

    #[test]
    fn rejects_a_second_vote_on_disk_or_in_the_journal() {
        assert!(check(&stored_ballots(&["yes", "no"])).is_err());
        let mut observed = stored_ballots(&["yes"]);
        let counted = BTreeSet::from([Digest::of(b"no")]);
        observed.counted.insert(key("va"), counted.clone());
        assert!(check(&observed).is_err());
        observed.ballots.clear();
        assert_eq!(check(&observed), Ok(()));
        let both = counted.into_iter().chain([Digest::of(b"yes")]).collect();
        observed.counted.insert(key("va"), both);
        assert!(check(&observed).is_err());
    }
}
