//! The journal records each approval when it arrives, and decides with the recorded ones.

use std::collections::BTreeMap;

use redlatch_journal::authority::RecordedAnswer;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, DecisionBasis, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// The person's approval of the intent, not sent yet.
fn approval(world: &mut World, intent: IntentDigest, person: &mut Person) -> HumanApproval {
    let challenge = world.challenge(intent, person);
    world.approve(challenge, person)
}

fn decide_with_recorded(world: &mut World, intent: IntentDigest) -> RawCommand {
    world.human_authorization(intent, Vec::new())
}

/// Alice approves two intents. They are decided in the other order, with one counter for both.
#[test]
fn decides_two_approvals_of_one_person_in_any_order() {
    let mut world = World::new();
    let mut alice = alice();
    let first = world.freeze_revocation("other");
    let second = world.freeze_revocation("agent");
    for intent in [first, second] {
        let approval = approval(&mut world, intent, &mut alice);
        let recorded = world.ok(record(&approval));
        assert_eq!(recorded, Acceptance::ApprovalRecorded(intent));
    }
    let key = human_key("alice", OWNER).id();
    for (intent, approvals_left) in [(second, 1), (first, 0)] {
        let command = decide_with_recorded(&mut world, intent);
        world.ok(command);
        assert_eq!(world.state.authority.answers.len(), approvals_left);
        assert_eq!(world.governance().human_keys[&key].counter, 2);
    }
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("{:?}", world.events.last());
    };
    let DecisionBasis::Human { decision, approvals } = &body.basis else {
        panic!("{:?}", body.basis);
    };
    assert_eq!(decision.approvers, [id("alice")]);
    assert_eq!(decision.human_approval_digests, [approvals[0].digest()]);
    assert_eq!(decision.challenge_ids, [approvals[0].challenge_id]);
}

#[test]
pub(super) fn refuses_a_counter_that_has_not_grown() {
    let mut world = World::new();
    let mut alice = alice();
    let first = world.freeze_revocation("other");
    let second = world.freeze_revocation("agent");
    let earlier = approval(&mut world, first, &mut alice);
    let later = approval(&mut world, second, &mut alice);
    world.ok(record(&later));
    assert_eq!(world.refused(record(&earlier)), Refusal::CounterNotGreater);
    // The key stays usable, and the open challenge can be answered again.
    let again = approval(&mut world, first, &mut alice);
    assert_eq!(again.challenge_id, earlier.challenge_id);
    world.ok(record(&again));
    let command = decide_with_recorded(&mut world, first);
    world.ok(command);
}

#[test]
fn a_repeated_approval_changes_nothing_and_a_challenge_counts_once() {
    let mut world = World::new();
    let mut alice = alice();
    let intent = world.freeze_revocation("other");
    let challenge = world.challenge(intent, &alice);
    let [first, second] = [(); 2].map(|()| world.approve(challenge, &mut alice));
    world.ok(record(&first));
    let repeat = world.apply(record(&first));
    assert_eq!(repeat.reply, Ok(Acceptance::ApprovalRecorded(intent)));
    assert_eq!(repeat.events, []);
    assert_eq!(world.refused(record(&second)), Refusal::AlreadySpent);
    // A new approval of the same person replaces the first one.
    let next = approval(&mut world, intent, &mut alice);
    world.ok(record(&next));
    let recorded: Vec<_> = world.state.authority.approvals_of(intent).collect();
    assert_eq!(recorded.len(), 1);
    assert_eq!(recorded[0].1, &next);
    assert_eq!(world.refused(record(&first)), Refusal::UnknownChallenge);
}

#[test]
fn counts_persons_and_not_approvals() {
    let mut world = World::new();
    let change = world.amendment(|c| c.human_approvals_required = 2);
    world.make_change(change);
    let intent = world.freeze_revocation("other");
    let (mut alice, mut bob) = (alice(), bob());
    // Alice has approved the amendment, so her authenticator's counter has grown.
    alice.authenticator.assert("localhost", "https://localhost", &Digest::ZERO);
    for _ in 0..2 {
        let approval = approval(&mut world, intent, &mut alice);
        world.ok(record(&approval));
        let command = decide_with_recorded(&mut world, intent);
        assert_eq!(world.refused(command), Refusal::InsufficientQuorum);
    }
    let approval = approval(&mut world, intent, &mut bob);
    world.ok(record(&approval));
    let with_approvals = world.human_authorization(intent, vec![approval]);
    assert_eq!(world.refused(with_approvals), Refusal::NotCanonical);
    let command = decide_with_recorded(&mut world, intent);
    world.ok(command);
}

#[test]
fn an_approval_outlives_its_challenge_and_ends_with_its_intent() {
    let mut world = World::new();
    let mut alice = alice();
    let change = revoke(&world, "other");
    let mut proposal = world.change(change);
    let end = world.now() + 3 * limits::HOUR_MS;
    proposal.expires_at = end;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let intent = world.freeze(command);
    let approval = approval(&mut world, intent, &mut alice);
    world.ok(record(&approval));
    assert!(world.state.authority.challenges.is_empty());
    world.tick(end - 1);
    assert_eq!(world.state.authority.approvals_of(intent).count(), 1);
    world.tick(end);
    assert!(world.state.authority.answers.is_empty());
}

#[test]
fn an_approval_ends_with_a_withdrawal() {
    let mut world = World::new();
    let intent = world.freeze_revocation("other");
    let approval = approval(&mut world, intent, &mut alice());
    world.ok(record(&approval));
    let payload = Withdrawal { intent_digest: intent, reason: Text::default() };
    let payload = payload.to_canonical();
    let envelope = world.envelope_record("governor", &payload);
    let envelope = Envelope::sign(world.scope(), &key(GOVERNOR), &envelope);
    world.ok(RawCommand::Withdraw { envelope, payload: Bytes(payload) });
    assert!(world.state.authority.answers.is_empty());
}

/// Each request writes a leaf, so a client that asks in a loop is refused for a while.
#[test]
fn a_client_cannot_ask_for_its_open_challenge_without_end() {
    let mut world = World::new();
    let intent = world.freeze_revocation("agent");
    world.challenge(intent, &alice());
    for n in 1..=limits::CHALLENGES_PER_INTENT_MAX {
        let command = world.challenge_command(intent, &alice());
        let reply = world.apply(command).reply;
        let is_refused = reply == Err(Refusal::LimitExceeded);
        assert_eq!(is_refused, n == limits::CHALLENGES_PER_INTENT_MAX, "{reply:?}");
    }
}

/// A person can ask again without using up their challenges.
#[test]
fn a_person_has_one_open_challenge_for_an_intent() {
    let mut world = World::new();
    let intent = world.freeze_revocation("other");
    let first = world.challenge(intent, &alice());
    for _ in 1..limits::CHALLENGES_PER_INTENT_MAX {
        let command = world.challenge_command(intent, &alice());
        let outcome = world.apply(command);
        assert_eq!(outcome.reply, Ok(Acceptance::ChallengeIssued(first)));
        // The leaf leads from the client's event id to the challenge.
        assert!(matches!(&outcome.events[..], [Event::ChallengeIssued { challenge_id: id, .. }] if *id == first));
    }
    assert_ne!(world.challenge(intent, &bob()), first);
    assert_eq!(world.state.authority.challenges.len(), 2);
}

/// Below the feature level the state has the bytes that earlier builds write.
#[test]
fn the_state_has_no_new_field_while_no_approval_is_recorded() {
    let mut world = World::new();
    let fields = |world: &World| world.state.authority.to_canonical()[0];
    let before = fields(&world);
    // A map of 16 fields begins with 0xb0.
    assert_eq!(before, 0xb0);
    let intent = world.freeze_change(enrol(new_subject("helper", 60)));
    let approval = approval(&mut world, intent, &mut alice());
    world.ok(record(&approval));
    assert_eq!(fields(&world), before + 1);
}

/// Unreleased builds of this feature level stored approvals by their challenge. Such a state must
/// not be read as another one.
#[test]
fn refuses_a_state_with_approvals_by_challenge() {
    type Answers = BTreeMap<IntentDigest, BTreeMap<SubjectId, RecordedAnswer>>;
    let mut world = World::new();
    let intent = world.freeze_revocation("other");
    let approval = approval(&mut world, intent, &mut alice());
    let person: SubjectId = id("alice");
    // A map with one challenge, and under it a map of intent, person and approval.
    let stored = [
        vec![0xa1],
        approval.challenge_id.to_canonical(),
        vec![0xa3, 0x00],
        intent.to_canonical(),
        vec![0x01],
        person.to_canonical(),
        vec![0x02],
        approval.to_canonical(),
    ];
    assert!(Answers::from_canonical(&stored.concat()).is_err());
}
