//! Tests the key ceremony: complete, interrupted, and with forged messages.

use redlatch_ballot::messages::*;
use redlatch_ballot::records::*;
use redlatch_ballot::*;
use redlatch_types::command::RawCommand;
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::world;
use crate::world::journal::{AGENT, VERIFIERS, key};
use crate::world::*;

struct TestCeremony {
    rules: BallotRules,
    voters: Vec<TestVerifier>,
    runs: Vec<Ceremony>,
    first: Vec<Envelope>,
}

impl TestCeremony {
    fn new() -> TestCeremony {
        let (_, genesis) = journal_with(["east", "north", "south", "west"]);
        let rules = BallotRules::of_genesis(&genesis).unwrap();
        let mut voters = voters(&rules);
        let (mut runs, mut first) = (Vec::new(), Vec::new());
        for voter in &mut voters {
            let (run, said) = begin(&rules, voter, ceremony_id(1)).unwrap();
            runs.push(run);
            first.push(said);
        }
        TestCeremony { rules, voters, runs, first }
    }

    /// Sends all messages of round 1 to all members. Returns the messages of round 2, with sender
    /// and recipient.
    fn round1(&mut self) -> Vec<(usize, u16, Vec<u8>)> {
        let mut told = Vec::new();
        for (from, run) in self.runs.iter_mut().enumerate() {
            for said in &self.first {
                for effect in run.handle_round1(said).unwrap() {
                    if let CeremonyEffect::SendTo { to, message } = effect {
                        told.push((from, to, message.to_vec()));
                    }
                }
            }
        }
        told
    }
}

fn begin(rules: &BallotRules, voter: &mut TestVerifier, id: CeremonyId) -> Result<(Ceremony, Envelope), CeremonyFault> {
    let known = voter.disk.0.get(&Row::ceremony_key(&id));
    let known = known.map(|b| CeremonyRecord::from_canonical(b).unwrap());
    let boot = voter.verifier.as_ref().unwrap().boot_record(KeyEpoch(0));
    let (run, effects) =
        Ceremony::begin(rules.clone(), voter.seat.clone(), id, known.as_ref(), boot, 1_000, &mut voter.rng)?;
    let mut said = None;
    for effect in effects {
        match effect {
            CeremonyEffect::Persist(rows) => {
                assert!(said.is_none(), "the record must be stored before the message is sent");
                voter.disk.write(&rows);
            }
            CeremonyEffect::Broadcast(envelope) => said = Some(envelope),
            _ => panic!("round 1 only"),
        }
    }
    Ok((run, said.unwrap()))
}

fn fault(result: Result<Vec<CeremonyEffect>, CeremonyFault>) -> CeremonyFault {
    result.err().expect("a fault")
}

#[test]
fn every_subset_of_three_signs_under_the_one_group_key() {
    for left_out in 1..=4u16 {
        let mut quorum = TestQuorum::new();
        let frozen = quorum.freeze(1);
        let subset = SignerSubset::without(left_out).unwrap();
        let package = quorum.package(&frozen, subset, approve);
        for m in subset.members() {
            quorum.voters[usize::from(m) - 1].sign(&package).unwrap();
        }
        // The same with a coordinator, while that member is offline.
        let other = quorum.world.freeze_landing("refs/heads/other", 0, 2);
        let other = quorum.frozen(other);
        let down = usize::from(left_out) - 1;
        let authorization = quorum.ballot(&other, &approve, &[down]).authorization;
        quorum.accept(authorization.unwrap());
    }
}

#[test]
fn a_share_cannot_sign_before_the_journal_activates_its_key() {
    let (mut world, genesis) = journal_with(["east", "north", "south", "west"]);
    let rules = BallotRules::of_genesis(&genesis).unwrap();
    let mut voters = voters(&rules);
    let confirmations = ceremony(&rules, &mut voters, 1);
    let sealed = voters[0].stored_share().unwrap();
    let confirmed = confirmations[0].open::<KeyConfirmation>().unwrap().record().clone();
    let key = QuorumKey::of(&confirmed);
    let mut later = key.clone();
    later.epoch = KeyEpoch(2);
    assert_eq!(sealed.activate(&later).err(), Some(ShareError::StaleEpoch));
    let mut group = key.clone();
    group.group_key = world::journal::key(AGENT).public_key();
    assert_eq!(sealed.activate(&group).err(), Some(ShareError::OtherGroup));
    let mut package = key.clone();
    package.public_key_package_digest = Digest::ZERO;
    assert_eq!(sealed.activate(&package).err(), Some(ShareError::OtherGroup));
    // Three confirmations do not activate a key. All four do, even after a restart.
    let three = confirmations[..3].to_vec();
    assert_eq!(world.refused(RawCommand::ActivateQuorumKey(three)), Refusal::InsufficientQuorum);
    let again: Vec<_> = voters.iter().map(|d| d.stored_share().unwrap().confirm(&rules, &d.seat).unwrap()).collect();
    assert!(again.iter().all(|c| confirmations.contains(c)));
    world.ok(RawCommand::ActivateQuorumKey(again));
    assert!(sealed.activate(&key).is_ok());
}

#[test]
fn four_confirmations_name_one_transcript_and_one_public_package() {
    let (_, genesis) = journal_with(["east", "north", "south", "west"]);
    let rules = BallotRules::of_genesis(&genesis).unwrap();
    let mut voters = voters(&rules);
    let confirmations = ceremony(&rules, &mut voters, 1);
    let mut records: Vec<_> = confirmations
        .iter()
        .map(|c| {
            let r = c.open::<KeyConfirmation>().unwrap().record().clone();
            (r.transcript_digest, r.group_key, r.public_key_package_digest)
        })
        .collect();
    records.dedup();
    assert_eq!(records.len(), 1);
    let other = ceremony(&rules, &mut voters, 2);
    let other = other[0].open::<KeyConfirmation>().unwrap();
    assert_ne!(other.record().transcript_digest, records[0].0);
    // The share of the first ceremony is kept.
    assert_eq!(voters[0].disk.shares().len(), 2);
}

#[test]
fn different_round_1_messages_end_the_ceremony() {
    let mut test_ceremony = TestCeremony::new();
    // Member 4 sends another message to member 3 than to members 1 and 2.
    let mut liar = TestVerifier {
        seat: test_ceremony.voters[3].seat.clone(),
        disk: Disk::default(),
        verifier: None,
        rng: rng(99),
    };
    liar.boot(&test_ceremony.rules);
    let (_, other) = begin(&test_ceremony.rules, &mut liar, ceremony_id(1)).unwrap();
    let mut told = Vec::new();
    for (at, run) in test_ceremony.runs.iter_mut().enumerate().take(3) {
        for (from, said) in test_ceremony.first.iter().enumerate() {
            let said = if at == 2 && from == 3 { &other } else { said };
            for effect in run.handle_round1(said).unwrap() {
                if let CeremonyEffect::SendTo { to, message } = effect {
                    told.push((at, to, message.to_vec()));
                }
            }
        }
    }
    let from_three = told.iter().find(|(at, to, _)| *at == 2 && *to == 1);
    let message = &from_three.unwrap().2;
    assert_eq!(fault(test_ceremony.runs[0].handle_round2(message)), CeremonyFault::OtherRound1(3));
    assert!(test_ceremony.runs[0].has_failed());
    // One member receives both messages, so the ceremony fails at once.
    assert_eq!(fault(test_ceremony.runs[1].handle_round1(&other)), CeremonyFault::Equivocation(4));
    assert!(test_ceremony.runs[1].has_failed());
    assert_eq!(fault(test_ceremony.runs[1].handle_round1(&test_ceremony.first[0])), CeremonyFault::Over);
}

#[test]
fn the_recipient_names_the_sender_of_a_bad_share() {
    let mut test_ceremony = TestCeremony::new();
    let told = test_ceremony.round1();
    let mut last = Ok(Vec::new());
    for (from, to, message) in told {
        if to != 2 {
            continue;
        }
        let mut envelope = Envelope::from_canonical(&message).unwrap();
        if from == 0 {
            let mut said = CeremonyRound2::from_canonical(&envelope.body.0).unwrap();
            said.share.0[0] ^= 1;
            envelope = Envelope::sign(envelope.scope, &key(VERIFIERS[0].1), &said);
        }
        last = test_ceremony.runs[1].handle_round2(&envelope.to_canonical());
    }
    let named = fault(last);
    assert!(matches!(named, CeremonyFault::BadPackage(1) | CeremonyFault::BadResult), "{named:?}");
    assert!(test_ceremony.runs[1].has_failed());
    assert!(test_ceremony.voters[1].disk.shares().is_empty(), "the bad share must not be stored");
}

#[test]
fn never_resumes_an_interrupted_ceremony() {
    let mut test_ceremony = TestCeremony::new();
    assert_eq!(test_ceremony.runs[0].handle_timeout(999), Ok(()));
    assert_eq!(test_ceremony.runs[0].handle_timeout(1_000), Err(CeremonyFault::TimedOut));
    assert_eq!(fault(test_ceremony.runs[0].handle_round1(&test_ceremony.first[1])), CeremonyFault::Over);
    let rules = test_ceremony.rules.clone();
    let again = begin(&rules, &mut test_ceremony.voters[0], ceremony_id(1));
    assert_eq!(again.err(), Some(CeremonyFault::BegunBefore));
    test_ceremony.voters[1].boot(&rules);
    let resumed = begin(&rules, &mut test_ceremony.voters[1], ceremony_id(1));
    assert_eq!(resumed.err(), Some(CeremonyFault::BegunBefore));
    assert!(begin(&rules, &mut test_ceremony.voters[1], ceremony_id(2)).is_ok());
}

#[test]
fn a_finished_ceremony_does_not_time_out() {
    let mut test_ceremony = TestCeremony::new();
    let told = test_ceremony.round1();
    let mine: Vec<_> = told.iter().filter(|(_, to, _)| *to == 1).collect();
    for (_, _, message) in &mine {
        test_ceremony.runs[0].handle_round2(message).unwrap();
    }
    assert!(test_ceremony.runs[0].is_finished());
    assert_eq!(test_ceremony.runs[0].handle_timeout(u64::MAX), Ok(()));
    assert!(test_ceremony.runs[0].handle_round2(&mine[0].2).unwrap().is_empty());
    assert!(test_ceremony.runs[0].is_finished());
}

#[test]
fn stores_share_and_boot_record_together_before_the_confirmation() {
    let mut test_ceremony = TestCeremony::new();
    let mut last = Vec::new();
    for (_, to, message) in test_ceremony.round1() {
        if to == 1 {
            last = test_ceremony.runs[0].handle_round2(&message).unwrap();
        }
    }
    let [CeremonyEffect::Persist(rows), CeremonyEffect::Confirm(confirmation)] = &last[..] else {
        panic!("expected a write and then the confirmation");
    };
    let [Row::Share(share), Row::Boot(boot)] = &rows[..] else {
        panic!("expected one write with share and boot record");
    };
    assert_eq!(share.quorum_key_epoch, KeyEpoch(1));
    assert_eq!(boot.key_epoch, KeyEpoch(1));
    assert!(confirmation.open::<KeyConfirmation>().is_ok());
}

#[test]
fn confirms_no_share_that_could_not_sign() {
    let (_, genesis) = journal_with(["east", "north", "south", "west"]);
    let rules = BallotRules::of_genesis(&genesis).unwrap();
    let mut voters = voters(&rules);
    ceremony(&rules, &mut voters, 1);
    let (share, seat) = (voters[0].stored_share().unwrap(), &voters[0].seat);
    assert!(share.confirm(&rules, seat).is_ok());
    let bytes = share.to_bytes();
    // The public shares follow the header, the group key and the transcript. A checksum is at the
    // end.
    let place = |member: usize| {
        let at = (8 + 23 + 32 + 32 + 8 + 8 + 2) + 64 + 32 * (member - 1);
        at..at + 32
    };
    let cases = [
        (1, 2, ShareError::Contradiction),
        (2, 3, ShareError::NeedsMember(1)),
        (3, 4, ShareError::NeedsMember(1)),
        (4, 2, ShareError::NeedsMember(1)),
    ];
    for (member, other, error) in cases {
        let mut altered = bytes.to_vec();
        altered.copy_within(place(other), place(member).start);
        let sum_at = altered.len() - 32;
        let sum = Digest::of(&altered[..sum_at]);
        altered[sum_at..].copy_from_slice(&sum.0);
        let organism = rules.scope().organism_id;
        let altered = InactiveShare::from_bytes(&altered, organism, 1).unwrap();
        assert_eq!(altered.confirm(&rules, seat).err(), Some(error), "{member}");
    }
}

#[test]
fn never_uses_a_key_epoch_twice() {
    let (_, genesis) = journal_with(["east", "north", "south", "west"]);
    // The quorum had a key that is void now.
    let known = GovernanceInForce { last_key_epoch: KeyEpoch(1), ..GovernanceInForce::of_genesis(&genesis) };
    let rules = BallotRules::in_force(&known).unwrap();
    let mut voters = voters(&rules);
    for (epoch, stale) in [(1, true), (2, false), (3, true)] {
        let id = CeremonyId { quorum_key_epoch: KeyEpoch(epoch), ..ceremony_id(4) };
        let fault = begin(&rules, &mut voters[0], id).err();
        assert_eq!(fault, stale.then_some(CeremonyFault::StaleRoster), "{epoch}");
    }
}

#[test]
fn refuses_a_round_1_message_that_its_member_did_not_sign() {
    let mut test_ceremony = TestCeremony::new();
    let run = &mut test_ceremony.runs[0];
    let said = CeremonyRound1::from_canonical(&test_ceremony.first[1].body.0).unwrap();
    let scope = test_ceremony.rules.scope();
    let by_a_client = Envelope::sign(scope, &key(AGENT), &said);
    assert_eq!(fault(run.handle_round1(&by_a_client)), CeremonyFault::NotAuthorised);
    let by_another_verifier = Envelope::sign(scope, &key(VERIFIERS[2].1), &said);
    assert_eq!(fault(run.handle_round1(&by_another_verifier)), CeremonyFault::NotAuthorised);
    let mut renamed = said.clone();
    renamed.verifier_id = name(2);
    let renamed = Envelope::sign(scope, &key(VERIFIERS[1].1), &renamed);
    assert_eq!(fault(run.handle_round1(&renamed)), CeremonyFault::NotAuthorised);
    let mut elsewhere = scope;
    elsewhere.organism_epoch += 1;
    let elsewhere = Envelope::sign(elsewhere, &key(VERIFIERS[1].1), &said);
    assert_eq!(fault(run.handle_round1(&elsewhere)), CeremonyFault::NotAuthorised);
    // The refused messages do not block the valid one.
    assert!(run.handle_round1(&test_ceremony.first[1]).is_ok());
}

#[test]
fn a_message_of_another_ceremony_does_not_block_the_valid_one() {
    let mut test_ceremony = TestCeremony::new();
    let rules = test_ceremony.rules.clone();
    let (_, other_ceremony) = begin(&rules, &mut test_ceremony.voters[1], ceremony_id(9)).unwrap();
    let run = &mut test_ceremony.runs[0];
    assert_eq!(fault(run.handle_round1(&other_ceremony)), CeremonyFault::OtherCeremony);
    assert!(run.handle_round1(&test_ceremony.first[1]).is_ok());
}

#[test]
fn refuses_a_copied_proof_of_possession() {
    let mut test_ceremony = TestCeremony::new();
    let victim = CeremonyRound1::from_canonical(&test_ceremony.first[1].body.0).unwrap();
    let copied = CeremonyRound1 { verifier_id: name(2), identifier: 3, ..victim };
    let copied = Envelope::sign(test_ceremony.rules.scope(), &key(VERIFIERS[2].1), &copied);
    let run = &mut test_ceremony.runs[0];
    run.handle_round1(&test_ceremony.first[1]).unwrap();
    run.handle_round1(&copied).unwrap();
    assert_eq!(fault(run.handle_round1(&test_ceremony.first[3])), CeremonyFault::BadPackage(3));
    assert!(run.has_failed());
}

#[test]
fn no_message_can_change_threshold_or_members() {
    // A polynomial of degree 1 instead of 2 would lower the threshold to two of four.
    let mut test_ceremony = TestCeremony::new();
    let mut low = CeremonyRound1::from_canonical(&test_ceremony.first[2].body.0).unwrap();
    low.commitment.pop();
    let low = Envelope::sign(test_ceremony.rules.scope(), &key(VERIFIERS[2].1), &low);
    let run = &mut test_ceremony.runs[0];
    run.handle_round1(&test_ceremony.first[1]).unwrap();
    run.handle_round1(&low).unwrap();
    assert_eq!(fault(run.handle_round1(&test_ceremony.first[3])), CeremonyFault::BadPackage(3));
    // Another roster, and a key epoch that is not the next one.
    for id in [
        CeremonyId { roster_epoch: RosterEpoch(2), ..ceremony_id(3) },
        CeremonyId { quorum_key_epoch: KeyEpoch(3), ..ceremony_id(3) },
    ] {
        let begun = begin(&test_ceremony.rules, &mut test_ceremony.voters[0], id);
        assert_eq!(begun.err(), Some(CeremonyFault::StaleRoster));
    }
}

#[test]
fn refuses_round_2_messages_that_are_early_or_for_another_member() {
    let mut test_ceremony = TestCeremony::new();
    let fresh = TestCeremony::new();
    let told = test_ceremony.round1();
    let (_, _, message) = told.iter().find(|(_, to, _)| *to == 2).unwrap();
    let mut waiting = fresh.runs.into_iter().nth(1).unwrap();
    assert_eq!(fault(waiting.handle_round2(message)), CeremonyFault::TooEarly);
    // Sent to the wrong recipient.
    assert_eq!(fault(test_ceremony.runs[2].handle_round2(message)), CeremonyFault::OtherRecipient);
    assert_eq!(fault(test_ceremony.runs[1].handle_round2(&message[1..])), CeremonyFault::NotCanonical);
}

#[test]
fn refuses_a_round_2_message_that_its_member_did_not_sign() {
    let mut test_ceremony = TestCeremony::new();
    let told = test_ceremony.round1();
    let (_, _, message) = told.iter().find(|(from, to, _)| *from == 1 && *to == 1).unwrap();
    let envelope = Envelope::from_canonical(message).unwrap();
    let said = CeremonyRound2::from_canonical(&envelope.body.0).unwrap();
    let forged = Envelope::sign(envelope.scope, &key(VERIFIERS[2].1), &said);
    assert_eq!(fault(test_ceremony.runs[0].handle_round2(&forged.to_canonical())), CeremonyFault::NotAuthorised);
    assert!(test_ceremony.runs[0].handle_round2(message).is_ok());
}

#[test]
fn refuses_a_secret_share_that_differs_from_its_public_share() {
    let (_, genesis) = journal_with(["east", "north", "south", "west"]);
    let rules = BallotRules::of_genesis(&genesis).unwrap();
    let mut voters = voters(&rules);
    let confirmations = ceremony(&rules, &mut voters, 1);
    let confirmed = confirmations[0].open::<KeyConfirmation>().unwrap();
    let key = QuorumKey::of(confirmed.record());
    let mut bytes = voters[0].disk.shares().remove(0);
    // An attacker replaces the secret and corrects the checksum.
    let sum_at = bytes.len() - 32;
    bytes[sum_at - 32] ^= 1;
    let sum = Digest::of(&bytes[..sum_at]);
    bytes[sum_at..].copy_from_slice(&sum.0);
    let share = InactiveShare::from_bytes(&bytes, rules.scope().organism_id, 1).unwrap();
    assert_eq!(share.activate(&key).err(), Some(ShareError::Contradiction));
}

#[test]
fn refuses_altered_share_bytes_and_shares_of_others() {
    let (_, genesis) = journal_with(["east", "north", "south", "west"]);
    let rules = BallotRules::of_genesis(&genesis).unwrap();
    let mut voters = voters(&rules);
    ceremony(&rules, &mut voters, 1);
    let bytes = voters[0].disk.shares().remove(0);
    let organism = rules.scope().organism_id;
    let read = |bytes: &[u8]| InactiveShare::from_bytes(bytes, organism, 1).err();
    assert_eq!(read(&bytes), None);
    assert_eq!(InactiveShare::from_bytes(&bytes, OrganismId(Digest::ZERO), 1).err(), Some(ShareError::OtherOrganism));
    assert_eq!(InactiveShare::from_bytes(&bytes, organism, 2).err(), Some(ShareError::OtherMember));
    // A share of another cipher suite, with the same length.
    let mut suite = bytes.clone();
    suite[8..31].copy_from_slice(b"FROST-RISTRETTO-SHA512-");
    assert_eq!(read(&suite), Some(ShareError::OtherSuite));
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 1;
        assert!(read(&bad).is_some(), "byte {at}");
    }
    assert_eq!(read(&bytes[1..]), Some(ShareError::NotAShare));
    assert_eq!(read(&[]), Some(ShareError::NotAShare));
    let longer = [&bytes[..], &[0]].concat();
    assert_eq!(read(&longer), Some(ShareError::NotAShare));
}
