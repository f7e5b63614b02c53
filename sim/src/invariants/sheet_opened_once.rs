//! `sheet_opened_once`: a verifier opens its sealed vote under only one seal list, for ever.
//!
//! The verifiers reveal their votes only after the coordinator has listed the seals. So the coordinator cannot choose
//! among votes that it has seen.

use std::collections::BTreeSet;

use redlatch_types::Digest;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "sheet_opened_once",
    statement: "a verifier opens its vote on an intent under one seal list, and never forgets that",
    reason: "otherwise a coordinator could see votes and choose others",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    for ((verifier, intent), ballots) in &observed.ballots {
        let seal_lists: BTreeSet<Digest> = ballots.iter().filter_map(|it| it.seal_list).collect();
        if seal_lists.len() > 1 {
            return Err(format!("{verifier} opened its vote on {intent:?} under several sheets: {seal_lists:?}"));
        }
        let mut since_opening = ballots.iter().skip_while(|it| it.seal_list.is_none());
        if since_opening.any(|it| it.seal_list.is_none()) {
            return Err(format!("{verifier} opened its vote on {intent:?} and later forgot the sheet"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::IntentDigest;

    use super::*;
    use crate::observations::BallotSeen;

    fn verdict(seal_lists: &[Option<&str>]) -> Result<(), String> {
        let ballots = seal_lists.iter().map(|seal_list| BallotSeen {
            seal_list: seal_list.map(|seal_list| Digest::of(seal_list.as_bytes())),
            ..BallotSeen::of(Digest::ZERO)
        });
        let key = ("va".parse().unwrap(), IntentDigest(Digest::of(b"i")));
        let mut observed = RunObservations::default();
        observed.ballots.insert(key, ballots.collect());
        check(&observed)
    }

    #[test]
    fn accepts_one_sheet_stored_again() {
        assert_eq!(verdict(&[None, Some("one"), Some("one")]), Ok(()));
    }

    #[test]
    fn rejects_a_second_sheet_and_a_forgotten_sheet() {
        assert!(verdict(&[Some("one"), Some("other")]).is_err());
        assert!(verdict(&[Some("one"), None]).is_err());
    }
}
