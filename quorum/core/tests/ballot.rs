//! Tests complete ballots, from the packets to the journal's decision.

use redlatch_ballot::coordinator::{Abstention, AnswerFault, BallotRequestId};
use redlatch_ballot::messages::*;
use redlatch_ballot::tally::TallyFault;
use redlatch_ballot::verifier::CommitmentRequest;
use redlatch_ballot::*;
use redlatch_types::event::Event;
use redlatch_types::in_force::{ActiveKey, GovernanceInForce};
use redlatch_types::records::*;
use redlatch_types::sign::{Record, preimage, verify};
use redlatch_types::*;

use crate::world;
use crate::world::journal::{SENTINEL, VERIFIERS, key};
use crate::world::*;

#[test]
fn the_journal_accepts_a_decision_of_four_verifiers() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let verdicts = quorum.ballot(&frozen, &approve, &[]);
    let authorization = verdicts.authorization.expect("a decision");
    assert_eq!(authorization.votes.len(), 4);
    let decision = &authorization.decision;
    let group = quorum.rules.quorum_key().unwrap().group_key;
    assert_eq!(decision.key, group);
    let message = preimage(QuorumDecision::TYPE, &decision.scope, &decision.digest());
    assert_eq!(verify(&group, &message, &decision.signature), Ok(()));
    quorum.accept(authorization);
    assert!(verdicts.blamed.is_empty());
}

#[test]
fn the_strict_check_accepts_only_the_unchanged_group_signature() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let decision = quorum.ballot(&frozen, &approve, &[]).authorization.unwrap().decision;
    assert!(decision.open::<QuorumDecision>().is_ok());
    for at in 0..64 {
        let mut bad = decision.clone();
        bad.signature.0[at] ^= 1;
        assert!(bad.open::<QuorumDecision>().is_err(), "byte {at}");
    }
}

#[test]
fn three_approvals_decide_and_the_dissent_is_recorded() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let dissent = |i: usize| if i == 2 { reject(i) } else { approve(i) };
    let authorization = quorum.ballot(&frozen, &dissent, &[]).authorization.unwrap();
    let signed = authorization.decision.open::<QuorumDecision>().unwrap();
    let verdicts: Vec<_> = signed.record().signed_votes_dissents.iter().map(|v| v.verdict).collect();
    let (yes, no) = (VoteVerdict::Approve, VoteVerdict::Reject);
    assert_eq!(verdicts, [yes, yes, no, yes]);
    quorum.accept(authorization);
}

#[test]
fn advises_only_on_open_intents_that_persons_decide() {
    let mut quorum = TestQuorum::new();
    let landing = quorum.freeze(1);
    let change = world::journal::revoke(&quorum.world, "other");
    let change = quorum.world.freeze_change(change);
    let change = quorum.frozen(change);
    let verifier = quorum.voters[0].verifier.as_mut().unwrap();
    let wrong = Err(BallotRefusal::WrongVariant);
    assert_eq!(verifier.check_advisable(&landing), wrong);
    assert_eq!(verifier.check_advisable(&change), Ok(()));
    verifier.observe(change.intent().expires_at);
    assert_eq!(verifier.check_advisable(&change), Err(BallotRefusal::Expired));
    assert_eq!(verifier.sessions_open(), 0, "advice is no vote");
}

#[test]
fn two_dissents_prevent_a_decision() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let dissent = |i: usize| if i < 2 { reject(i) } else { approve(i) };
    let verdicts = quorum.ballot(&frozen, &dissent, &[]);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
    assert!(verdicts.authorization.is_none());
}

#[test]
fn decides_with_one_verifier_offline_but_not_with_two() {
    for down in 0..4 {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let authorization = quorum.ballot(&frozen, &approve, &[down]).authorization.unwrap();
        assert_eq!(authorization.votes.len(), 3);
        quorum.accept(authorization);
    }
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let verdicts = quorum.ballot(&frozen, &approve, &[0, 3]);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
}

#[test]
fn with_three_failure_domains_each_domain_must_approve() {
    for (down, decides) in [(0, true), (1, true), (2, false), (3, false)] {
        let mut quorum = TestQuorum::with_domains(["east", "east", "south", "west"]);
        let frozen = quorum.freeze(1);
        let verdicts = quorum.ballot(&frozen, &approve, &[down]);
        if decides {
            quorum.accept(verdicts.authorization.unwrap());
        } else {
            let why = Some(Abstention::InsufficientIndependence);
            assert_eq!(verdicts.abstained, why, "{down} is down");
        }
    }
}

#[test]
fn asks_for_no_signature_without_a_green() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut asked_to_sign = 0;
    let mut script = Script {
        sentinel: false,
        before: Box::new(|_, step| asked_to_sign += u32::from(matches!(step, CoordinatorStep::Sign { .. }))),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.abstained, Some(Abstention::SentinelRequired));
    drop(script);
    assert_eq!(asked_to_sign, 0);

    let (mut coordinator, _) = quorum.coordinator(&frozen, 2);
    let mut record = quorum.world.green_record(frozen.digest());
    record.verdict = VerdictKind::Withheld;
    let withheld = Envelope::sign(quorum.world.scope(), &key(SENTINEL), &record);
    let steps = coordinator.handle_verdict(&withheld, 0).unwrap();
    assert_eq!(steps, [CoordinatorStep::Abstain(Abstention::SentinelRequired)]);
    let by_another = Envelope::sign(quorum.world.scope(), &key(VERIFIERS[0].1), &record);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 3);
    assert_eq!(coordinator.handle_verdict(&by_another, 0), Err(AnswerFault::NotAVerdict));
}

/// Alters a share and signs it again with its sender's key.
fn falsified(scope: SignatureScope, at: usize, share: &Envelope) -> Envelope {
    let mut record = share.open::<SignatureShare>().unwrap().record().clone();
    record.share.0[at] ^= 1;
    Envelope::sign(scope, &key(VERIFIERS[at].1), &record)
}

#[test]
fn names_a_bad_share_and_asks_three_other_signers() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let scope = quorum.world.scope();
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut script = Script {
        share: Box::new(|at, share| if at == 2 { falsified(scope, at, &share) } else { share }),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.blamed, [name(2)]);
    let authorization = verdicts.authorization.expect("the other three sign");
    assert_eq!(authorization.votes.len(), 4, "its vote still counts");
    quorum.accept(authorization);
}

#[test]
fn only_the_first_share_for_a_package_counts() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let scope = quorum.world.scope();
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let packages = up_to_packages(&mut quorum, &frozen, &mut coordinator, steps);
    assert_eq!(packages.len(), 3);
    let mut last = Vec::new();
    for (to, package) in packages {
        let at = member(&to);
        let share = quorum.voters[at].sign(&package).unwrap();
        let mut other = share.open::<SignatureShare>().unwrap().record().clone();
        other.package_digest = Digest::ZERO;
        let other = Envelope::sign(scope, &key(VERIFIERS[at].1), &other);
        let dropped = coordinator.handle_share(&to, &other, 0);
        assert_eq!(dropped, Err(AnswerFault::OtherPackage));
        if at == 1 {
            // The first answer counts, so a good share after a bad one changes nothing.
            let bad = falsified(scope, at, &share);
            assert_eq!(coordinator.handle_share(&to, &bad, 0), Ok(vec![]));
        }
        last = coordinator.handle_share(&to, &share, 0).unwrap();
    }
    let Some(CoordinatorStep::Blame(blame)) = last.first() else {
        panic!("{last:?}");
    };
    assert_eq!(blame.verifier_id, name(1));
    let evidence = blame.share.open::<SignatureShare>().unwrap();
    assert_eq!(evidence.record().package_digest, blame.package.digest());
}

/// Executes steps until the coordinator sends signing packages, and returns the packages.
fn up_to_packages(
    quorum: &mut TestQuorum,
    frozen: &FrozenIntent,
    coordinator: &mut Coordinator,
    mut steps: Vec<CoordinatorStep>,
) -> Vec<(VerifierId, SigningRequest)> {
    let mut packages = Vec::new();
    while let Some(step) = steps.pop() {
        steps.extend(match step {
            CoordinatorStep::Ask { to, term } => {
                let at = member(&to);
                let answer = quorum.voters[at].packet(frozen, commitment_request(term), approve(at)).unwrap();
                coordinator.handle_sealed(&to, answer, 0).unwrap()
            }
            CoordinatorStep::Open { to, seal_list } => {
                let vote = quorum.voters[member(&to)].open(&seal_list).unwrap();
                let opened = coordinator.handle_opened(&to, seal_list.digest(), &vote, 0);
                opened.unwrap()
            }
            CoordinatorStep::Sentinel => {
                let green = quorum.green(frozen.digest());
                coordinator.handle_verdict(&green, 0).unwrap()
            }
            CoordinatorStep::Sign { to, package } => {
                packages.push((to, *package));
                Vec::new()
            }
            other => panic!("{other:?}"),
        });
    }
    packages.sort_by(|a, b| a.0.cmp(&b.0));
    packages
}

#[test]
fn abstains_after_two_bad_shares() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let scope = quorum.world.scope();
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut script = Script {
        share: Box::new(|at, share| if at >= 2 { falsified(scope, at, &share) } else { share }),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.blamed, [name(2), name(3)]);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
}

#[test]
fn asks_for_fresh_commitments_after_all_signers_restarted() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut crashed = false;
    let mut script = Script {
        before: Box::new(|quorum, step| {
            if matches!(step, CoordinatorStep::Sign { .. }) && !crashed {
                crashed = true;
                (0..4).for_each(|i| quorum.crash(i));
            }
        }),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    quorum.accept(verdicts.authorization.expect("after fresh commitments"));
    let nonce_batches = quorum.voters[1].disk.ballot(&frozen.digest()).unwrap().nonce_batches;
    assert_eq!(nonce_batches.len(), 2);
    assert!(nonce_batches[0].boot_number < nonce_batches[1].boot_number);
}

/// Runs a ballot in which the members `closed` open no seal list, and the members `mute` answer no
/// package.
fn with_silent(closed: &[usize], mute: &[usize]) -> (TestQuorum, Verdicts) {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut script = Script { closed: closed.to_vec(), mute: mute.to_vec(), ..Script::default() };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    (quorum, verdicts)
}

#[test]
fn replaces_a_silent_signer_and_names_the_actual_signers() {
    for silent in 0..4 {
        let (mut quorum, verdicts) = with_silent(&[], &[silent]);
        let authorization = verdicts.authorization.expect("the other three sign");
        assert_eq!(authorization.votes.len(), 4);
        let decision = authorization.decision.open::<QuorumDecision>();
        let mut others: Vec<_> = (0..4).filter(|it| *it != silent).map(name).collect();
        others.sort();
        assert_eq!(decision.unwrap().record().signers, others);
        quorum.accept(authorization);
    }
}

#[test]
fn two_silent_signers_end_the_ballot() {
    let (_, verdicts) = with_silent(&[], &[1, 2]);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
}

#[test]
fn the_decision_names_a_vote_that_was_never_opened() {
    for closed in 0..4 {
        let (mut quorum, verdicts) = with_silent(&[closed], &[]);
        let authorization = verdicts.authorization.expect("the other three decide");
        assert_eq!(authorization.sheet.seals.len(), 4);
        assert_eq!(authorization.votes.len(), 3);
        let decision = &authorization.decision;
        let decision = decision.open::<QuorumDecision>().unwrap();
        let named = &decision.record().unopened_seals;
        assert_eq!(named[..], authorization.sheet.seals[closed..=closed]);
        // The vote can still be opened later. It matches the seal in the record.
        let late = quorum.voters[closed].open(&authorization.sheet).unwrap();
        assert_eq!(late.digest(), named[0].seal);
        quorum.accept(authorization);
    }
    let (_, verdicts) = with_silent(&[1, 2], &[]);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
}

#[test]
fn records_a_late_dissent_only_within_the_waiting_time() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let dissent = |i: usize| if i == 3 { reject(i) } else { approve(i) };
    let answers = quorum.seals(&frozen, dissent);
    for within in [true, false] {
        let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
        for (at, answer) in answers.iter().enumerate() {
            coordinator.handle_sealed(&name(at), answer.clone(), 0).unwrap();
        }
        let green = quorum.green(frozen.digest());
        assert_eq!(coordinator.handle_verdict(&green, 0), Ok(vec![]));
        let seal_list = coordinator.seal_list().unwrap().clone();
        let mut open = |coordinator: &mut Coordinator, at: usize, now| {
            let vote = quorum.voters[at].open(&seal_list).unwrap();
            let opened = coordinator.handle_opened(&name(at), seal_list.digest(), &vote, now);
            opened.unwrap()
        };
        for at in 0..3 {
            assert_eq!(open(&mut coordinator, at, 10), [], "the coordinator must wait for the fourth vote");
        }
        let until = coordinator.next_timeout().unwrap();
        assert_eq!(until, 10 + DEADLINES.last_answer_wait_ms);
        let steps = if within { open(&mut coordinator, 3, until - 1) } else { coordinator.handle_timeout(until) };
        let Some(CoordinatorStep::Sign { package, .. }) = steps.first() else {
            panic!("{steps:?}");
        };
        assert_eq!(package.votes.len(), if within { 4 } else { 3 });
        assert_eq!(open(&mut coordinator, 3, until + 1), [], "a late vote must not start another package");
        assert_eq!(coordinator.votes().count(), 4, "the late dissent must be listed");
    }
}

#[test]
fn waits_for_the_fourth_seal_as_long_again_as_the_others_took() {
    for (took, until) in [(10, 10 + DEADLINES.last_answer_wait_ms), (400, 800), (900, DEADLINES.seal_by)] {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let answers = quorum.seals(&frozen, approve);
        let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
        for (at, answer) in answers.iter().take(3).enumerate() {
            coordinator.handle_sealed(&name(at), answer.clone(), took).unwrap();
        }
        assert_eq!(coordinator.next_timeout(), Some(until));
        assert_eq!(coordinator.handle_timeout(until).len(), 3, "three verifiers must be asked to open the sheet");
    }
    // Three members that cannot decide alone wait for the fourth until the deadline.
    let mut quorum = TestQuorum::with_domains(["east", "east", "south", "west"]);
    let frozen = quorum.freeze(1);
    let answers = quorum.seals(&frozen, approve);
    let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
    for (at, answer) in answers.iter().take(3).enumerate() {
        coordinator.handle_sealed(&name(at), answer.clone(), 10).unwrap();
    }
    assert_eq!(coordinator.next_timeout(), Some(DEADLINES.seal_by));
}

#[test]
fn one_lying_verifier_cannot_stop_a_ballot() {
    type Lie = fn(&mut TestQuorum, &mut Coordinator, &SealList);
    let lies: [Lie; 3] = [
        |_, coordinator, seal_list| {
            let mut other = seal_list.clone();
            other.seals.remove(1);
            assert_eq!(coordinator.handle_other_seal_list(&name(0), other, 0), []);
        },
        |_, coordinator, seal_list| {
            let request = BallotRequestId::Open(seal_list.digest());
            let refused = coordinator.handle_refusal(&name(0), request, Refusal::Expired, 0);
            assert_eq!(refused, []);
        },
        |quorum, coordinator, seal_list| {
            let vote = quorum.voters[0].disk.ballot(&seal_list.intent_digest).unwrap().vote;
            let opened = coordinator.handle_opened(&name(0), seal_list.digest(), &vote, 0);
            let stale = AnswerFault::NotCounted(TallyFault::StaleRoster);
            assert_eq!(opened, Err(stale));
        },
    ];
    for (n, lie) in lies.into_iter().enumerate() {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let mut answers = quorum.seals(&frozen, approve);
        if n == 2 {
            // Member 0 sealed a vote under a roster that is not in force.
            let mut record = quorum.voters[0].disk.ballot(&frozen.digest()).unwrap();
            let mut vote = record.vote.open::<VerifierVote>().unwrap().record().clone();
            vote.roster_epoch = RosterEpoch(9);
            record.vote = Envelope::sign(quorum.world.scope(), &key(VERIFIERS[0].1), &vote);
            answers[0].sealed = SealedVote::of(&record.vote, name(0));
            answers[0].commitments = None;
            quorum.voters[0].disk.write(&[Row::Ballot(Box::new(record))]);
        }
        let (mut coordinator, _) = quorum.coordinator(&frozen, 1);
        for (at, answer) in answers.iter().enumerate() {
            coordinator.handle_sealed(&name(at), answer.clone(), 0).unwrap();
        }
        let green = quorum.green(frozen.digest());
        coordinator.handle_verdict(&green, 0).unwrap();
        let seal_list = coordinator.seal_list().unwrap().clone();
        lie(&mut quorum, &mut coordinator, &seal_list);
        let mut steps = Vec::new();
        for (at, voter) in quorum.voters.iter_mut().enumerate().skip(1) {
            let vote = voter.open(&seal_list).unwrap();
            let opened = coordinator.handle_opened(&name(at), seal_list.digest(), &vote, 0);
            steps = opened.unwrap();
        }
        assert_eq!(steps.len(), 3, "three verifiers must be asked to sign at once");
    }
}

#[test]
fn skips_a_restarted_signer_while_three_others_can_sign() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut crashed = false;
    let mut script = Script {
        before: Box::new(|quorum, step| {
            if matches!(step, CoordinatorStep::Sign { .. }) && !crashed {
                crashed = true;
                quorum.crash(2);
            }
        }),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    quorum.accept(verdicts.authorization.expect("the other three sign"));
    let nonce_batches = quorum.voters[2].disk.ballot(&frozen.digest()).unwrap().nonce_batches;
    assert_eq!(nonce_batches.len(), 1, "no verifier must be asked for new commitments");
}

#[test]
fn a_new_coordinator_adopts_an_opened_sheet() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    // The first coordinator received three seals, had one vote opened, and crashed.
    let answers: Vec<_> =
        (0..3).map(|i| quorum.voters[i].packet(&frozen, commitment_request(1), approve(i)).unwrap()).collect();
    let seal_list = sheet_of(&frozen, &answers);
    quorum.voters[1].open(&seal_list).unwrap();
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 2);
    let mut script = Script::default();
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    let authorization = verdicts.authorization.unwrap();
    assert_eq!(authorization.sheet, seal_list);
    let late: Vec<_> = coordinator.late().map(|l| l.verifier_id.clone()).collect();
    assert_eq!(late, [name(3)], "the late fourth seal must be listed");
    quorum.accept(authorization);
}

#[test]
fn two_contradictory_opened_sheets_end_the_ballot() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let answers = quorum.seals(&frozen, approve);
    let one = sheet_of(&frozen, &answers[..3]);
    let other = sheet_of(&frozen, &answers[1..]);
    quorum.voters[1].open(&one).unwrap();
    quorum.voters[2].open(&other).unwrap();
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 2);
    let mut script = Script::default();
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.abstained, Some(Abstention::InsufficientQuorum));
}

#[test]
fn changes_to_another_sheet_if_three_verifiers_cannot_open_the_current_one() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut raced = false;
    let mut script = Script {
        before: Box::new(|quorum, step| {
            if let CoordinatorStep::Open { .. } = step
                && !raced
            {
                raced = true;
                let answers = quorum.seals(&frozen, approve);
                let theirs = sheet_of(&frozen, &answers[..3]);
                quorum.voters[0].open(&theirs).unwrap();
                quorum.voters[1].open(&theirs).unwrap();
            }
        }),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    let authorization = verdicts.authorization.expect("adopted");
    assert_eq!(authorization.sheet.seals.len(), 3);
    quorum.accept(authorization);
}

#[test]
fn a_changed_roster_ends_the_ballot_as_stale() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut roster = quorum.rules.roster().clone();
    roster.roster_epoch = RosterEpoch(2);
    let later = quorum.rules.clone().with_roster(roster).unwrap();
    let (mut coordinator, steps) = quorum.coordinator(&frozen, 1);
    let mut script = Script {
        before: Box::new(|quorum, step| {
            if matches!(step, CoordinatorStep::Sign { .. }) {
                for voter in &mut quorum.voters {
                    let key = quorum.rules.quorum_key().unwrap().clone();
                    let share = voter.stored_share().unwrap().activate(&key).unwrap();
                    let verifier = voter.verifier.as_mut().unwrap();
                    verifier.adopt(later.clone(), Some(share));
                }
            }
        }),
        ..Script::default()
    };
    let verdicts = quorum.drive(&frozen, &mut coordinator, steps, &mut script);
    assert_eq!(verdicts.abstained, Some(Abstention::StaleRoster));
}

/// The rules in force in the test's journal.
fn in_force(quorum: &TestQuorum) -> GovernanceInForce {
    let Event::Bootstrapped { genesis, .. } = &quorum.world.events[0] else {
        panic!("the first event is the genesis");
    };
    let key = quorum.rules.quorum_key().unwrap();
    GovernanceInForce {
        quorum_key: Some(ActiveKey {
            epoch: key.epoch,
            group_key: key.group_key,
            public_key_package_digest: key.public_key_package_digest,
        }),
        ..GovernanceInForce::of_genesis(genesis)
    }
}

#[test]
fn votes_only_under_the_terms_in_force_and_in_its_own_seat() {
    type Change = fn(&mut GovernanceInForce);
    let changes: [(&str, Change, bool); 5] = [
        ("nothing", |_| {}, true),
        ("another constitution", |it| it.constitution.objectives_non_goals.push(Text::lossy("more")), false),
        (
            "another independence rule",
            |it| {
                let spec = &mut it.constitution.independence_spec;
                spec.blind_isolation_policy_digest = Digest::of(b"another");
            },
            false,
        ),
        ("another key in the seat", |it| it.roster.verifiers[0].vote_key = key(201).public_key(), false),
        ("another verifier in the seat", |it| it.roster.verifiers[0].verifier_id = "vz".parse().unwrap(), false),
    ];
    for (what, change, votes) in changes {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let mut known = in_force(&quorum);
        change(&mut known);
        let rules = BallotRules::in_force(&known).unwrap();
        let voter = &mut quorum.voters[0];
        let share = voter.stored_share().unwrap();
        let share = share.activate(rules.quorum_key().unwrap()).unwrap();
        voter.verifier.as_mut().unwrap().adopt(rules, Some(share));
        let commitment_request = CommitmentRequest { term: 1, fresh: Digest::of(b"fresh") };
        let said = voter.packet(&frozen, commitment_request, approve(0));
        let expected = (!votes).then_some(BallotRefusal::StaleRoster);
        assert_eq!(said.err(), expected, "{what}");
    }
}

#[test]
fn the_public_key_package_must_be_the_one_in_force() {
    let mut quorum = TestQuorum::new();
    let frozen = quorum.freeze(1);
    let mut public = quorum.public.clone();
    public.verifying_shares.swap(0, 1);
    let result = Coordinator::begin(quorum.rules.clone(), frozen, &public, 1, DEADLINES);
    assert_eq!(result.err(), Some(AnswerFault::OtherKey));
}

#[test]
fn a_failed_token_casts_no_vote_and_its_nonce_stays_spent() {
    let (mut quorum, token) = (TestQuorum::new(), redlatch_kit::token::Token::default());
    quorum.voters[0].seat.key = token.holding(key(VERIFIERS[0].1));
    quorum.crash(0);
    let frozen = quorum.freeze(1);
    token.set_removed(true);
    assert!(!quorum.voters[0].verifier.as_ref().unwrap().can_sign());
    assert!(matches!(
        quorum.voters[0].packet(&frozen, commitment_request(1), approve(0)),
        Err(BallotRefusal::CannotSign(_))
    ));
    token.set_removed(false);
    let package = quorum.package(&frozen, SignerSubset::without(4).unwrap(), approve);
    token.set_removed(true);
    assert!(matches!(quorum.voters[0].sign(&package), Err(BallotRefusal::CannotSign(_))));
    token.set_removed(false);
    assert_eq!(quorum.voters[0].sign(&package), Err(BallotRefusal::AlreadySpent));
}
