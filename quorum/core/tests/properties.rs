//! Tests properties over random hostile schedules with crashes.
//!
//! The coordinator knows every earlier message. It sends packets, seal lists and packages in any order,
//! and verifiers lose their memory between any two effects. The following must always hold:
//!
//! - No two released shares use the same nonce commitment.
//! - A verifier releases a share only for an intent that it has approved.
//! - A verifier casts one vote and opens one seal list for each intent.
//! - A verifier releases a share only after the seal list is on its disk.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use redlatch_ballot::messages::*;
use redlatch_ballot::verifier::Evaluation;
use redlatch_ballot::*;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::world::*;

#[derive(Debug, Clone)]
enum Act {
    /// Ask a verifier for its vote, with a term. The flag is the verdict of its evaluators.
    Ask(usize, u64, bool),
    /// Ask a verifier to open its vote for one of the coordinator's seal lists.
    Open(usize, usize),
    /// Ask a verifier to sign. Selects the subset, each member's commitments, the seal list and the
    /// GREEN.
    Sign(usize, usize, [usize; 3], usize, usize),
    /// Restart a verifier.
    Crash(usize),
}

/// A request, and the number of effects after which the verifier crashes, if it crashes.
type Timed = (Act, Option<usize>);

fn act() -> impl Strategy<Value = Timed> {
    let member = 0..4usize;
    let act = prop_oneof![
        4 => (member.clone(), 1..4u64, prop::bool::weighted(0.9)).prop_map(|(m, t, v)| Act::Ask(m, t, v)),
        4 => (member.clone(), 0..2usize).prop_map(|(m, s)| Act::Open(m, s)),
        6 => (member.clone(), 0..4usize, [0..8usize, 0..8, 0..8], 0..2usize, 0..2usize)
            .prop_map(|(m, s, i, seal_list, g)| Act::Sign(m, s, i, seal_list, g)),
        1 => member.prop_map(Act::Crash),
    ];
    (act, prop::option::weighted(0.2, 0..3usize))
}

/// Everything that the hostile coordinator knows.
struct Known {
    frozen: FrozenIntent,
    seals: BTreeMap<usize, SealedAnswer>,
    nonce_batches: BTreeMap<usize, Vec<Envelope>>,
    votes: BTreeMap<usize, Envelope>,
    opened: BTreeMap<usize, BTreeSet<Digest>>,
    greens: Vec<Envelope>,
    released: Vec<(usize, SigningRequest, Envelope)>,
}

impl Known {
    /// One of two seal lists: with all known seals, or with the first three.
    fn seal_list(&self, which: usize) -> Option<SealList> {
        let take = if which == 0 { 4 } else { 3 };
        let answers: Vec<_> = self.seals.values().take(take).cloned().collect();
        (answers.len() >= 3).then(|| sheet_of(&self.frozen, &answers))
    }

    fn package(
        &self,
        subset: usize,
        nonce_batches: [usize; 3],
        seal_list: usize,
        green: usize,
    ) -> Option<SigningRequest> {
        let subset = SignerSubset::ALL[subset];
        let seal_list = self.seal_list(seal_list)?;
        let mut commitments = Vec::new();
        for (m, pick) in subset.members().into_iter().zip(nonce_batches) {
            let known = self.nonce_batches.get(&(usize::from(m) - 1))?;
            // Only the newest commitments can sign. Older ones are tried too.
            let at = known.len().checked_sub(1 + pick % 2 * usize::from(pick > 5))?;
            commitments.push(known[at].clone());
        }
        let votes = seal_list.seals.iter().filter_map(|l| self.votes.get(&member(&l.verifier_id)).cloned()).collect();
        Some(SigningRequest {
            intent_digest: self.frozen.digest(),
            subset,
            seal_list,
            votes,
            green: self.greens[green].clone(),
            commitments,
        })
    }
}

fn effects_of(
    quorum: &mut TestQuorum,
    known: &Known,
    act: &Act,
) -> Option<(usize, Result<Vec<VerifierEffect>, BallotRefusal>)> {
    let frozen = &known.frozen;
    let at = match act {
        Act::Ask(m, ..) | Act::Open(m, _) | Act::Sign(m, ..) | Act::Crash(m) => *m,
    };
    let voter = &mut quorum.voters[at];
    let stored = voter.disk.ballot(&frozen.digest());
    let stored = stored.as_ref();
    let verifier = voter.verifier.as_mut()?;
    let result = match act {
        Act::Crash(_) => return Some((at, Ok(Vec::new()))),
        Act::Ask(_, term, yes) => {
            let verdict = if *yes { VoteVerdict::Approve } else { VoteVerdict::Reject };
            let evaluation = Evaluation { verdict, findings_digest: Digest::of(&[u8::from(*yes)]) };
            match verifier.handle_vote_request(frozen, commitment_request(*term), stored, &mut voter.rng) {
                Ok(VoteProgress::Effects(effects)) => Ok(effects),
                Ok(VoteProgress::Evaluate) => {
                    verifier.cast(frozen, evaluation, commitment_request(*term), stored, &mut voter.rng)
                }
                Err(refused) => Err(refused),
            }
        }
        Act::Open(_, which) => verifier.open(&known.seal_list(*which)?, stored),
        Act::Sign(_, subset, nonce_batches, seal_list, green) => {
            verifier.sign(&known.package(*subset, *nonce_batches, *seal_list, *green)?, stored)
        }
    };
    Some((at, result))
}

fn learn(known: &mut Known, at: usize, act: &Act, answer: BallotAnswer) {
    match answer {
        BallotAnswer::Sealed(answer) => {
            if let Some(before) = known.seals.get(&at) {
                assert_eq!(before.sealed, answer.sealed, "a verifier must cast one vote per intent");
            }
            if let Some(commitments) = &answer.commitments {
                let nonce_batches = known.nonce_batches.entry(at).or_default();
                if nonce_batches.last() != Some(commitments) {
                    nonce_batches.push(commitments.clone());
                }
            }
            known.seals.insert(at, *answer);
        }
        BallotAnswer::Opened(vote) => {
            let Act::Open(_, which) = act else { panic!("only a sheet opens a vote") };
            let seal_list = known.seal_list(*which).unwrap().digest();
            let sheets = known.opened.entry(at).or_default();
            sheets.insert(seal_list);
            assert_eq!(sheets.len(), 1, "a verifier must open one sheet per intent");
            known.votes.insert(at, vote);
        }
        BallotAnswer::Share(share) => {
            let Act::Sign(_, subset, nonce_batches, seal_list, green) = act else {
                panic!("only a package gets a share")
            };
            let package = known.package(*subset, *nonce_batches, *seal_list, *green).unwrap();
            known.released.push((at, package, share));
        }
    }
}

/// Runs a schedule. The result contains the released shares.
fn run(acts: &[Timed]) -> (TestQuorum, Known) {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let greens = vec![quorum.green(frozen.digest()), quorum.green(frozen.digest())];
    let mut known = Known {
        frozen,
        seals: BTreeMap::new(),
        nonce_batches: BTreeMap::new(),
        votes: BTreeMap::new(),
        opened: BTreeMap::new(),
        greens,
        released: Vec::new(),
    };
    for (act, crash_after) in acts {
        let Some((at, result)) = effects_of(&mut quorum, &known, act) else {
            continue;
        };
        let mut effects = result.unwrap_or_default();
        effects.truncate(crash_after.unwrap_or(usize::MAX));
        for answer in quorum.voters[at].carry_out(effects) {
            learn(&mut known, at, act, answer);
            sheet_is_durable(&quorum, &known, at);
        }
        if crash_after.is_some() || matches!(act, Act::Crash(_)) {
            quorum.crash(at);
        }
    }
    (quorum, known)
}

/// Checks that the disk has the seal list of the last share, if this verifier released it. The check
/// runs right after each answer, because a later write could hide that the seal list came too late.
fn sheet_is_durable(quorum: &TestQuorum, known: &Known, at: usize) {
    let Some((_, package, _)) = known.released.last().filter(|it| it.0 == at) else {
        return;
    };
    let stored = quorum.voters[at].disk.ballot(&package.intent_digest);
    let seal_list = stored.and_then(|it| it.opened_seal_list);
    assert_eq!(seal_list.as_ref(), Some(&package.seal_list), "a share must not leave before its sheet is durable");
}

/// Checks that no two different shares of one verifier used the same nonce.
fn no_shared_commitment(known: &Known) {
    let mut used: BTreeMap<Vec<u8>, Envelope> = BTreeMap::new();
    for (at, package, share) in &known.released {
        let of_mine = package
            .commitments
            .iter()
            .map(|c| SigningCommitments::from_canonical(&c.body.0).unwrap())
            .find(|c| c.verifier_id == name(*at))
            .unwrap();
        let pair = of_mine.for_subset(package.subset).unwrap();
        for half in [&pair.hiding, &pair.binding] {
            if let Some(before) = used.insert(half.0.clone(), share.clone()) {
                assert_eq!(before, *share, "one nonce signed two packages");
            }
        }
    }
}

/// Checks that a verifier released shares only for intents that it had approved.
fn released_implies_approved(quorum: &TestQuorum, known: &Known) {
    for (at, package, _) in &known.released {
        let stored = quorum.voters[*at].disk.ballot(&package.intent_digest);
        let vote = VerifierVote::from_canonical(&stored.unwrap().vote.body.0).unwrap();
        assert_eq!(vote.verdict, VoteVerdict::Approve);
        assert_eq!(vote.intent_digest, package.intent_digest);
        let line = package.seal_list.seal_of(&name(*at));
        assert_eq!(line, Some(&Digest::of(&vote.to_canonical())));
    }
}

/// Steps that make shares possible. Random schedules alone rarely get that far.
fn prelude() -> Vec<Timed> {
    let ask = (0..4).map(|m| (Act::Ask(m, 1, true), None));
    let open = (0..4).map(|m| (Act::Open(m, 0), None));
    ask.chain(open).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn no_schedule_reuses_a_nonce(
        tail in prop::collection::vec(act(), 1..40),
    ) {
        let schedule = [prelude(), tail].concat();
        let (quorum, known) = run(&schedule);
        no_shared_commitment(&known);
        released_implies_approved(&quorum, &known);
    }

    #[test]
    fn no_schedule_releases_a_share_without_an_approval(
        schedule in prop::collection::vec(act(), 1..60),
    ) {
        let (quorum, known) = run(&schedule);
        no_shared_commitment(&known);
        released_implies_approved(&quorum, &known);
    }
}

#[test]
fn the_prelude_leads_to_shares() {
    let sign = (0..4).flat_map(|s| (0..4).map(move |m| Act::Sign(m, s, [0; 3], 0, 0)));
    let tail: Vec<Timed> = sign.map(|a| (a, None)).collect();
    let (quorum, known) = run(&[prelude(), tail].concat());
    assert_eq!(known.released.len(), 12, "each verifier must sign in its three groups");
    no_shared_commitment(&known);
    released_implies_approved(&quorum, &known);
}
