//! `sheet_opened_once`: a verifier opens its sealed vote under only one seal list, for ever.
//!
//! A verifier first shows only a hash of its vote, the seal. The coordinator collects the seals on the *seal list*,
//! which the code calls *sheet*. Only then do the verifiers reveal their votes. So the coordinator cannot choose among
//! votes that it has seen.

use std::collections::BTreeSet;

use redlatch_types::Digest;

use super::Invariant;
use crate::history::History;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "sheet_opened_once",
    statement: "a verifier opens its vote on an intent under one seal list, and never forgets that",
    reason: "otherwise a coordinator could see votes and choose others",
    check,
};

fn check(history: &History) -> Result<(), String> {
    for ((verifier, intent), ballots) in &history.ballots {
        let sheets: BTreeSet<Digest> = ballots.iter().filter_map(|it| it.sheet).collect();
        if sheets.len() > 1 {
            return Err(format!("{verifier} opened its vote on {intent:?} under several sheets: {sheets:?}"));
        }
        let mut since_opening = ballots.iter().skip_while(|it| it.sheet.is_none());
        if since_opening.any(|it| it.sheet.is_none()) {
            return Err(format!("{verifier} opened its vote on {intent:?} and later forgot the sheet"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::IntentDigest;

    use super::*;
    use crate::history::BallotSeen;

    fn verdict(sheets: &[Option<&str>]) -> Result<(), String> {
        let ballots = sheets.iter().map(|sheet| BallotSeen {
            sheet: sheet.map(|sheet| Digest::of(sheet.as_bytes())),
            ..BallotSeen::of(Digest::ZERO)
        });
        let key = ("va".parse().unwrap(), IntentDigest(Digest::of(b"i")));
        let mut history = History::default();
        history.ballots.insert(key, ballots.collect());
        check(&history)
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
