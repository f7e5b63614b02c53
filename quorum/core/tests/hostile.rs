//! Tests a verifier against hostile coordinators and peers.

use redlatch_ballot::coordinator::AnswerFault;
use redlatch_ballot::messages::*;
use redlatch_ballot::rules::{FreezeMismatch, InvalidBallotRules};
use redlatch_ballot::tally::TallyFault;
use redlatch_ballot::verifier::{NONCE_BATCHES_MAX, SESSIONS_OPEN_MAX};
use redlatch_ballot::*;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::world::journal::{AGENT, SENTINEL, VERIFIERS, key};
use crate::world::*;
use redlatch_kit::tampers::{StolenKeys, no_subsets, resign, tampers};

fn first_three() -> SignerSubset {
    SignerSubset::without(4).unwrap()
}

#[test]
fn a_sealed_answer_does_not_reveal_the_verdict() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    for (at, evaluation) in [(0, approve(0)), (1, reject(1))] {
        let answer = quorum.voters[at].packet(&frozen, commitment_request(1), evaluation).unwrap();
        let said = answer.to_canonical();
        let stored = quorum.voters[at].disk.ballot(&frozen.digest()).unwrap();
        let vote = VerifierVote::from_canonical(&stored.vote.body.0).unwrap();
        for hidden in [vote.salt.0, vote.findings_digest.0] {
            assert!(!said.windows(32).any(|w| w == hidden));
        }
    }
}

#[test]
fn equal_votes_have_different_seals() {
    let mut quorum = TestQuorum::new();
    let one = quorum.freeze(1);
    let answers = quorum.seals(&one, approve);
    let mut seals: Vec<_> = answers.iter().map(|a| a.sealed.seal).collect();
    seals.sort();
    seals.dedup();
    assert_eq!(seals.len(), 4);
}

#[test]
fn a_copied_seal_is_refused_by_coordinator_and_verifier() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut answers = quorum.seals(&frozen, approve);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    coordinator.handle_sealed(&name(0), answers[0].clone(), 0).unwrap();
    // Unchanged: the seal names another verifier and its key.
    let as_it_is = coordinator.handle_sealed(&name(3), answers[0].clone(), 0);
    assert_eq!(as_it_is, Err(AnswerFault::NotAuthorised));
    // Under the copier's own name: it can sign the digest itself.
    let stolen = resign::<VerifierVote>(
        &quorum.voters[0].disk.ballot(&frozen.digest()).unwrap().vote,
        &key(VERIFIERS[3].1),
        |_| {},
    );
    let copy = SealedAnswer { sealed: SealedVote::of(&stolen, name(3)), commitments: None, opened_seal_list: None };
    assert_eq!(copy.sealed.seal, answers[0].sealed.seal);
    let copied = coordinator.handle_sealed(&name(3), copy.clone(), 0);
    assert_eq!(copied, Err(AnswerFault::CopiedSeal));
    answers[3] = copy;
    let seal_list = sheet_of(&frozen, &answers);
    assert_eq!(quorum.voters[1].open(&seal_list), Err(BallotRefusal::BadSealList));
}

#[test]
fn a_verifier_opens_one_sheet_and_only_with_its_own_seal_in_it() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let answers = quorum.seals(&frozen, approve);
    let good = sheet_of(&frozen, &answers);
    let mut cases = vec![
        ("without the own seal", sheet_of(&frozen, &answers[1..])),
        ("two lines", sheet_of(&frozen, &answers[..2])),
    ];
    let mut change = |what, f: &dyn Fn(&mut SealList)| {
        let mut seal_list = good.clone();
        f(&mut seal_list);
        cases.push((what, seal_list));
    };
    change("the own seal changed", &|s| s.seals[0].seal = Digest::ZERO);
    change("order", &|s| s.seals.swap(1, 2));
    change("twice", &|s| s.seals[2] = s.seals[1].clone());
    change("a stranger", &|s| {
        s.seals[3].verifier_id = "zz".parse().unwrap();
    });
    for (what, seal_list) in cases {
        assert_eq!(quorum.voters[0].open(&seal_list), Err(BallotRefusal::BadSealList), "{what}");
    }
    let mut other_intent = good.clone();
    other_intent.intent_digest = IntentDigest(Digest::ZERO);
    assert_eq!(quorum.voters[0].open(&other_intent), Err(BallotRefusal::UnknownIntent));
    let vote = quorum.voters[0].open(&good).unwrap();
    assert_eq!(quorum.voters[0].open(&good).unwrap(), vote, "a repeated request must get the same vote");
    quorum.crash(0);
    let smaller = sheet_of(&frozen, &answers[..3]);
    let refused = quorum.voters[0].open(&smaller);
    assert_eq!(refused, Err(BallotRefusal::AlreadyOpened(Box::new(good.clone()))));
    assert_eq!(quorum.voters[0].open(&good).unwrap(), vote, "a restart must not change the vote");
}

#[test]
fn refuses_a_vote_under_another_name() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let answers = quorum.seals(&frozen, approve);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    for (i, answer) in answers.iter().enumerate() {
        coordinator.handle_sealed(&name(i), answer.clone(), 0).unwrap();
    }
    let seal_list = coordinator.seal_list().unwrap().clone();
    let own_vote = quorum.voters[0].open(&seal_list).unwrap();
    assert_eq!(coordinator.handle_opened(&name(1), seal_list.digest(), &own_vote, 0), Err(AnswerFault::NotAuthorised));
    let changed = resign::<VerifierVote>(&own_vote, &key(VERIFIERS[0].1), |v| {
        v.verdict = VoteVerdict::Reject;
    });
    assert_eq!(coordinator.handle_opened(&name(0), seal_list.digest(), &changed, 0), Err(AnswerFault::NotTheSeal));
}

#[test]
fn a_repeated_request_never_changes_the_vote() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let first = quorum.voters[0].packet(&frozen, commitment_request(1), approve(0)).unwrap();
    let again = quorum.voters[0].packet(&frozen, commitment_request(1), reject(0)).unwrap();
    assert_eq!(again, first, "a repeated request must get the same bytes");
    quorum.crash(0);
    let later = quorum.voters[0].packet(&frozen, commitment_request(1), reject(0)).unwrap();
    assert_eq!(later.sealed, first.sealed);
    assert_ne!(later.commitments, first.commitments);
    let higher = quorum.voters[0].packet(&frozen, commitment_request(2), reject(0)).unwrap();
    assert_eq!(higher.sealed, first.sealed);
    assert_ne!(higher.commitments, later.commitments);
    let lower = quorum.voters[0].packet(&frozen, commitment_request(1), reject(0)).unwrap();
    assert_eq!(lower, higher, "an old coordinator must get no fresh commitments");
}

#[test]
fn commitments_are_issued_at_most_eight_times_per_intent() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut observations = Vec::new();
    for term in 1..20 {
        let answer = quorum.voters[0].packet(&frozen, commitment_request(term), approve(0)).unwrap();
        if term % 3 == 0 {
            quorum.crash(0);
        }
        observations.extend(answer.commitments.map(|c| c.digest()));
    }
    observations.dedup();
    assert_eq!(observations.len(), NONCE_BATCHES_MAX);
    let nonce_batches = quorum.voters[0].disk.ballot(&frozen.digest()).unwrap().nonce_batches;
    assert_eq!(nonce_batches.len(), NONCE_BATCHES_MAX);
}

#[test]
fn limits_the_ballots_in_memory_without_refusing_any() {
    let mut quorum = TestQuorum::new();
    let mut frozen = Vec::new();
    for n in 0..=SESSIONS_OPEN_MAX {
        let digest = quorum.world.freeze_landing(&format!("refs/heads/b{n}"), 0, 1);
        frozen.push(quorum.frozen(digest));
    }
    // A verifier is not told when a ballot ends, so old ballots stay in memory.
    let first = quorum.package(&frozen[0], first_three(), approve);
    let second = quorum.package(&frozen[1], first_three(), approve);
    quorum.voters[0].sign(&first).unwrap();
    for one in &frozen[2..] {
        quorum.voters[0].packet(one, commitment_request(1), approve(0)).unwrap();
    }
    let verifier = quorum.voters[0].verifier.as_ref().unwrap();
    assert_eq!(verifier.sessions_open(), SESSIONS_OPEN_MAX);
    // The ballot with the oldest request left memory. Only its nonces are lost.
    assert_eq!(quorum.voters[0].sign(&second), Err(BallotRefusal::AlreadySpent));
    let votes = &quorum.voters[0].open(&second.seal_list).unwrap();
    assert_eq!(*votes, second.votes[0]);
    let fresh = quorum.voters[0].packet(&frozen[1], commitment_request(2), reject(0)).unwrap();
    assert_eq!(fresh.sealed.seal, second.seal_list.seals[0].seal);
}

/// A signature share is not stored, because its nonce does not survive a restart.
#[test]
fn a_nonce_is_lost_after_a_crash_before_or_after_its_share() {
    for is_sent in [false, true] {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let package = quorum.package(&frozen, first_three(), approve);
        let voter = &mut quorum.voters[1];
        let stored = voter.disk.ballot(&frozen.digest());
        let verifier = voter.verifier.as_mut().unwrap();
        let mut effects = verifier.sign(&package, stored.as_ref()).unwrap();
        assert!(matches!(&effects[..], [VerifierEffect::Send(BallotAnswer::Share(_))]), "a share must need no write");
        if !is_sent {
            effects.clear();
        }
        assert_eq!(voter.carry_out(effects).len(), usize::from(is_sent));
        quorum.crash(1);
        let mut other = package.clone();
        other.green = quorum.green(package.intent_digest);
        assert_ne!(other.digest(), package.digest());
        for asked in [&other, &package] {
            let refused = quorum.voters[1].sign(asked);
            assert_eq!(refused, Err(BallotRefusal::AlreadySpent), "sent: {is_sent}");
        }
    }
}

/// Without this rule a coordinator could show a vote to a dishonest verifier that has not voted yet,
/// wait for a crash, and then count both votes on another seal list.
#[test]
fn a_verifier_whose_vote_is_open_opens_no_other_sheet_after_a_crash() {
    for kept in 0..=2 {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let answers = quorum.seals(&frozen, approve);
        let (seal_list, other) = (sheet_of(&frozen, &answers), sheet_of(&frozen, &answers[..3]));
        let voter = &mut quorum.voters[0];
        let stored = voter.disk.ballot(&frozen.digest());
        let verifier = voter.verifier.as_mut().unwrap();
        let mut effects = verifier.open(&seal_list, stored.as_ref()).unwrap();
        effects.truncate(kept);
        let is_open = !voter.carry_out(effects).is_empty();
        assert_eq!(is_open, kept == 2, "the vote must leave last");
        quorum.crash(0);
        let asked = quorum.voters[0].open(&other);
        if is_open {
            assert_eq!(asked, Err(BallotRefusal::AlreadyOpened(Box::new(seal_list))));
        }
    }
}

#[test]
fn a_crash_before_the_vote_is_durable_leaves_no_vote_and_no_nonce() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    for kept in 0..=1 {
        let voter = &mut quorum.voters[0];
        let stored = voter.disk.ballot(&frozen.digest());
        let verifier = voter.verifier.as_mut().unwrap();
        let mut effects = match verifier
            .handle_vote_request(&frozen, commitment_request(1), stored.as_ref(), &mut voter.rng)
            .unwrap()
        {
            VoteProgress::Evaluate => {
                verifier.cast(&frozen, approve(0), commitment_request(1), None, &mut voter.rng).unwrap()
            }
            VoteProgress::Effects(effects) => effects,
        };
        assert!(matches!(effects[0], VerifierEffect::Persist(_)));
        assert!(matches!(effects[1], VerifierEffect::Send(_)));
        effects.truncate(kept);
        assert!(voter.carry_out(effects).is_empty());
        quorum.crash(0);
        let known = quorum.voters[0].disk.ballot(&frozen.digest());
        assert_eq!(known.is_some(), kept == 1);
    }
}

#[test]
fn one_nonce_answers_one_package_while_running() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let package = quorum.package(&frozen, first_three(), approve);
    let share = quorum.voters[0].sign(&package).unwrap();
    assert_eq!(quorum.voters[0].sign(&package), Ok(share), "a repeated package must get the same share");
    let mut other = package.clone();
    other.green = quorum.green(frozen.digest());
    assert_eq!(quorum.voters[0].sign(&other), Err(BallotRefusal::AlreadySpent));
    // Another subset has its own nonce, which is still unused. But the members of that subset did
    // not commit.
    let mut moved = package;
    moved.subset = SignerSubset::without(3).unwrap();
    assert_eq!(quorum.voters[0].sign(&moved), Err(BallotRefusal::BadSignature));
}

#[test]
fn an_altered_package_gets_no_share_and_uses_up_the_nonce() {
    let mut quorum = TestQuorum::new();
    let other = quorum.world.freeze_landing("refs/heads/other", 0, 9);
    let stolen_keys = StolenKeys {
        verifiers: VERIFIERS.map(|it| key(it.1)),
        sentinel: key(SENTINEL),
        stranger: key(AGENT),
        other_green: quorum.green(other),
    };
    for (n, (what, tamper, expected)) in (1u8..).zip(tampers()) {
        let digest = quorum.world.freeze_landing(&format!("refs/heads/t{n}"), 0, n);
        let frozen = quorum.frozen(digest);
        let package = quorum.package(&frozen, first_three(), approve);
        let mut changed = package.clone();
        tamper(&stolen_keys, &mut changed);
        assert_ne!(changed, package, "{what}");
        assert_eq!(quorum.voters[0].sign(&changed), Err(expected), "{what}");
        // The nonce is burned, so the honest package gets no share either.
        let after = quorum.voters[0].sign(&package);
        assert_eq!(after, Err(BallotRefusal::AlreadySpent), "{what}");
        let stored = quorum.voters[0].disk.ballot(&digest).unwrap();
        assert!(stored.released.is_empty(), "{what}");
    }
}

#[test]
fn refuses_to_sign_for_a_group_that_is_not_three_of_four() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let package = quorum.package(&frozen, first_three(), approve);
    for subset in no_subsets() {
        let mut other = package.clone();
        other.subset = subset;
        assert_eq!(quorum.voters[0].sign(&other), Err(BallotRefusal::AlreadySpent));
    }
    quorum.voters[0].sign(&package).expect("the refused packages must use no nonce");
}

#[test]
fn refuses_to_sign_for_an_intent_without_its_vote() {
    let mut quorum = TestQuorum::new();
    let seven = quorum.freeze(7);
    let package = quorum.package(&seven, first_three(), approve);
    let eight = quorum.world.freeze_landing("refs/heads/eight", 0, 8);
    let mut moved = package.clone();
    moved.intent_digest = eight;
    assert_eq!(quorum.voters[0].sign(&moved), Err(BallotRefusal::UnknownIntent));
    // The verifier voted on both intents, but the package contains the votes on the other one.
    let eight = quorum.frozen(eight);
    quorum.package(&eight, first_three(), approve);
    assert_eq!(quorum.voters[0].sign(&moved), Err(BallotRefusal::AlreadySpent));
    quorum.voters[0].sign(&package).expect("the honest package must still get a share");
}

#[test]
fn a_verifier_that_rejected_never_signs() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let dissent = |i: usize| if i == 0 { reject(i) } else { approve(i) };
    let package = quorum.package(&frozen, first_three(), dissent);
    assert_eq!(quorum.voters[0].sign(&package), Err(BallotRefusal::NotApproved));
    let refused = quorum.voters[1].sign(&package);
    let apart = BallotRefusal::Tally(TallyFault::InsufficientIndependence);
    assert_eq!(refused, Err(apart), "a group with a verifier that rejected must be refused");
}

#[test]
fn two_approvals_get_no_share() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let dissent = |i: usize| if i >= 2 { reject(i) } else { approve(i) };
    let package = quorum.package(&frozen, first_three(), dissent);
    for voter in &mut quorum.voters[..2] {
        let refused = voter.sign(&package);
        let few = BallotRefusal::Tally(TallyFault::InsufficientQuorum);
        assert_eq!(refused, Err(few));
    }
}

#[test]
fn an_expired_green_and_an_expired_intent_get_no_share() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let package = quorum.package(&frozen, first_three(), approve);
    let green = package.green.open::<SentinelVerdict>().unwrap();
    let verifier = quorum.voters[0].verifier.as_mut().unwrap();
    verifier.observe(green.record().expires_at);
    assert_eq!(quorum.voters[0].sign(&package), Err(BallotRefusal::SentinelRequired));
    let verifier = quorum.voters[1].verifier.as_mut().unwrap();
    verifier.observe(frozen.intent().expires_at);
    assert_eq!(quorum.voters[1].sign(&package), Err(BallotRefusal::Expired));
    let late = quorum.voters[1].packet(&frozen, commitment_request(9), approve(1));
    assert_eq!(late, Err(BallotRefusal::Expired));
}

#[test]
fn an_intent_of_an_earlier_autonomy_epoch_gets_no_share() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let package = quorum.package(&frozen, first_three(), approve);
    let verifier = quorum.voters[0].verifier.as_mut().unwrap();
    verifier.observe_epoch(frozen.intent().autonomy_epoch.next());
    assert_eq!(quorum.voters[0].sign(&package), Err(BallotRefusal::EpochFenced));
    let again = quorum.voters[0].packet(&frozen, commitment_request(2), approve(0));
    assert_eq!(again, Err(BallotRefusal::EpochFenced));
}

#[test]
fn refuses_intent_bytes_that_differ_from_the_frozen_ones() {
    let mut quorum = TestQuorum::new();
    let one = quorum.freeze(1);
    let leaf = quorum.world.leaves.last().unwrap().clone();
    let proof = FreezeProof::of_verified_leaf(&leaf).unwrap();
    let mut bytes = one.bytes().0.clone();
    *bytes.last_mut().unwrap() ^= 1;
    let changed = FrozenIntent::check(&proof, &bytes);
    assert_eq!(changed, Err(FreezeMismatch::OtherBytes));
    assert!(FreezeProof::of_verified_leaf(&quorum.world.leaves[0]).is_err());
    assert!(FreezeProof::of_verified_leaf(&leaf[1..]).is_err());
}

#[test]
fn refuses_an_invalid_roster() {
    let (_, genesis) = journal_with(["east", "north", "south", "west"]);
    let mut same = genesis.clone();
    same.roster.verifiers[2].vote_key = same.roster.verifiers[0].vote_key;
    assert_eq!(BallotRules::of_genesis(&same).err(), Some(InvalidBallotRules::RepeatedKey));
    let mut sentinel = genesis.clone();
    sentinel.roster.verifiers[2].vote_key = sentinel.roster.sentinel.key;
    assert_eq!(BallotRules::of_genesis(&sentinel).err(), Some(InvalidBallotRules::RepeatedKey));
    let mut names = genesis.clone();
    names.roster.verifiers[1].verifier_id = names.roster.verifiers[0].verifier_id.clone();
    assert_eq!(BallotRules::of_genesis(&names).err(), Some(InvalidBallotRules::RepeatedName));
    let mut three = genesis.clone();
    three.roster.verifiers.pop();
    assert_eq!(BallotRules::of_genesis(&three).err(), Some(InvalidBallotRules::Seats));
    let mut small = genesis;
    let mut identity = [0; 32];
    identity[0] = 1;
    small.roster.verifiers[0].vote_key = PublicKey(identity);
    assert_eq!(BallotRules::of_genesis(&small).err(), Some(InvalidBallotRules::BadKey));
}

#[test]
fn a_verifier_with_a_role_in_the_intent_does_not_vote() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut voter = quorum.voters.remove(0);
    voter.seat.verifier_id = frozen.intent().proposer_subject_id.0.clone().into_verifier();
    voter.verifier = None;
    voter.disk = Disk::default();
    voter.boot(&quorum.rules.clone());
    let refused = voter.packet(&frozen, commitment_request(1), approve(0));
    assert_eq!(refused, Err(BallotRefusal::SelfAuthorization));
}

trait IntoVerifier {
    fn into_verifier(self) -> VerifierId;
}
impl IntoVerifier for Name {
    fn into_verifier(self) -> VerifierId {
        VerifierId(self)
    }
}

#[test]
fn does_not_count_the_vote_of_a_verifier_with_a_role_in_the_intent() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let package = quorum.package(&frozen, first_three(), approve);
    let votes: Vec<Signed<VerifierVote>> = package.votes.iter().map(|v| v.open().unwrap()).collect();
    let count = |intent: &Intent| {
        let seal_list = &package.seal_list;
        redlatch_ballot::tally::count(&quorum.rules, intent, frozen.digest(), seal_list, &votes)
    };
    assert_eq!(count(frozen.intent()).unwrap().len(), 4);
    for role in 0..4 {
        let mut intent = frozen.intent().clone();
        let voter = SubjectId(name(role).0);
        match role {
            0 => intent.proposer_subject_id = voter,
            1 => intent.executor_subject_id = Some(voter),
            2 => intent.promotion_target_subject_id = Some(voter),
            _ => intent.caller_subject_id = voter,
        }
        assert_eq!(count(&intent), Err(TallyFault::SelfAuthorization));
    }
}

#[test]
fn detects_a_verifier_that_seals_two_votes() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    let first = quorum.voters[0].packet(&frozen, commitment_request(1), approve(0)).unwrap();
    coordinator.handle_sealed(&name(0), first, 0).unwrap();
    quorum.voters[0].disk.0.remove(&Row::ballot_key(&frozen.digest()));
    quorum.crash(0);
    let second = quorum.voters[0].packet(&frozen, commitment_request(1), reject(0)).unwrap();
    assert_eq!(coordinator.handle_sealed(&name(0), second, 0), Err(AnswerFault::Equivocation));
}

#[test]
fn refuses_an_answer_to_another_ballot() {
    let mut quorum = TestQuorum::new();
    let (one, digest) = (quorum.freeze(1), quorum.world.freeze_landing("refs/heads/two", 0, 2));
    let two = quorum.frozen(digest);
    let before = quorum.voters[0].packet(&one, commitment_request(1), approve(0)).unwrap();
    let (mut coordinator, _) = quorum.coordinator(&two, 1);
    let replayed = coordinator.handle_sealed(&name(0), before, 0);
    assert_eq!(replayed, Err(AnswerFault::NotAuthorised));
}

#[test]
fn refuses_to_vote_before_the_quorum_has_a_key() {
    let (mut world, genesis) = journal_with(["east", "north", "south", "west"]);
    let rules = BallotRules::of_genesis(&genesis).unwrap();
    let mut voters = voters(&rules);
    // The journal freezes an intent, but the quorum has no active key.
    let digest = world.freeze_landing(journal::MAIN, 0, 1);
    let leaf = world.leaves.last().unwrap();
    let proof = FreezeProof::of_verified_leaf(leaf).unwrap();
    let bytes = world.intent(digest).to_canonical();
    let frozen = FrozenIntent::check(&proof, &bytes).unwrap();
    let refused = voters[0].packet(&frozen, commitment_request(1), approve(0));
    assert_eq!(refused, Err(BallotRefusal::StaleRoster));
    assert!(!voters[0].verifier.as_ref().unwrap().can_sign());
}

#[test]
fn copies_of_one_verifier_draw_different_nonces_for_different_requests() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut commitments = Vec::new();
    for fresh in [1u8, 2, 1] {
        let mut copy = TestVerifier {
            seat: quorum.voters[0].seat.clone(),
            disk: quorum.voters[0].disk.clone(),
            verifier: None,
            rng: rng(7),
        };
        copy.boot(&quorum.rules);
        let commitment_request = redlatch_ballot::verifier::CommitmentRequest { term: 1, fresh: Digest::of(&[fresh]) };
        let answer = copy.packet(&frozen, commitment_request, approve(0)).unwrap();
        let signed = answer.commitments.unwrap();
        let record = SigningCommitments::from_canonical(&signed.body.0).unwrap();
        commitments.push(record.commitments);
    }
    assert_ne!(commitments[0], commitments[1]);
    assert_eq!(commitments[0], commitments[2], "without a new value, the copies must draw the same nonces");
}
