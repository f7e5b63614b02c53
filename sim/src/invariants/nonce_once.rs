//! `nonce_once`: a nonce belongs to one batch for one intent in one boot, and a verifier releases no more
//! shares than it has nonces. Two signatures with one nonce would reveal its key share.
//!
//! Verifiers sign a decision together (FROST, RFC 9591). Each verifier releases a share of the signature, and each
//! share uses up a nonce. The nonces never leave the verifier, so the check compares their public commitments.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::Digest;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "nonce_once",
    statement: "a nonce is issued once, and a verifier releases no more shares than it has nonces",
    reason: "two signatures with one nonce reveal the key share",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    // By commitment: the batches in which it appears.
    let mut batches: BTreeMap<Digest, BTreeSet<_>> = BTreeMap::new();
    for ((verifier, intent), ballots) in &observed.ballots {
        let mut nonces = BTreeSet::new();
        let mut packages: BTreeSet<Digest> = BTreeSet::new();
        for ballot in ballots {
            packages.extend(&ballot.packages);
            for nonce in &ballot.nonces {
                nonces.insert(nonce.commitment);
                let batch = (verifier, *intent, nonce.boot, nonce.batch);
                batches.entry(nonce.commitment).or_default().insert(batch);
            }
        }
        // The verifier has released one share for each signing package.
        if packages.len() > nonces.len() {
            let (shares, nonces) = (packages.len(), nonces.len());
            return Err(format!("{verifier} released {shares} shares on {intent:?} with only {nonces} nonces"));
        }
    }
    match batches.iter().find(|(_, batches)| batches.len() > 1) {
        Some((nonce, batches)) => Err(format!("nonce {nonce} was issued more than once: {batches:?}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::IntentDigest;

    use super::*;
    use crate::observations::{BallotSeen, NonceSeen};

    fn ballot(nonces: &[(u64, u64, &str)], packages: &[&str]) -> BallotSeen {
        let nonce = |(boot, batch, name): &(u64, u64, &str)| NonceSeen {
            boot: *boot,
            batch: *batch,
            commitment: Digest::of(name.as_bytes()),
        };
        BallotSeen {
            nonces: nonces.iter().map(nonce).collect(),
            packages: packages.iter().map(|it| Digest::of(it.as_bytes())).collect(),
            ..BallotSeen::of(Digest::ZERO)
        }
    }

    fn verdict(ballots: &[(&str, BallotSeen)]) -> Result<(), String> {
        let mut observed = RunObservations::default();
        for (intent, ballot) in ballots {
            let intent = IntentDigest(Digest::of(intent.as_bytes()));
            let key = ("va".parse().unwrap(), intent);
            observed.ballots.entry(key).or_default().push(ballot.clone());
        }
        check(&observed)
    }

    #[test]
    fn accepts_a_stored_issue_again_and_new_nonces_after_a_boot() {
        let first = ballot(&[(1, 1, "a")], &[]);
        let signed = ballot(&[(1, 1, "a")], &["p"]);
        let second = ballot(&[(1, 1, "a"), (2, 2, "b")], &["p", "q"]);
        let story = [("i", first), ("i", signed), ("i", second)];
        assert_eq!(verdict(&story), Ok(()));
    }

    #[test]
    fn rejects_a_nonce_of_two_boots_or_two_intents() {
        let first = || ("i", ballot(&[(1, 1, "a")], &[]));
        assert!(verdict(&[first(), ("i", ballot(&[(2, 2, "a")], &[]))]).is_err());
        assert!(verdict(&[first(), ("j", ballot(&[(1, 1, "a")], &[]))]).is_err());
    }

    #[test]
    fn rejects_more_shares_than_nonces() {
        assert!(verdict(&[("i", ballot(&[(1, 1, "a")], &["p", "q"]))]).is_err());
    }
}
