//! Persons decline intents, and an intent ends once too few persons remain who could approve it.

use redlatch_journal::authority::RecordedAnswer;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn record_decline(decline: &HumanDecline) -> RawCommand {
    RawCommand::RecordDecline(Box::new(decline.clone()))
}

/// The command with which a person declines the intent.
fn decline(world: &mut World, intent: IntentDigest, person: &mut Person) -> RawCommand {
    let challenge = world.challenge(intent, person);
    record_decline(&world.decline(challenge, person, "too late"))
}

fn approve(world: &mut World, intent: IntentDigest, person: &mut Person) {
    let challenge = world.challenge(intent, person);
    let approval = world.approve(challenge, person);
    world.ok(record(&approval));
}

fn declined(intent: IntentDigest, person: &str) -> Event {
    Event::Declined { intent_digest: intent, person: id(person), reason: Text::lossy("too late") }
}

#[test]
pub(super) fn the_last_answer_of_a_person_counts() {
    let mut world = World::new();
    let mut alice = alice();
    let intent = world.freeze_revocation("other");
    approve(&mut world, intent, &mut alice);
    let command = decline(&mut world, intent, &mut alice);
    assert_eq!(world.ok(command), Acceptance::DeclineRecorded(intent));
    assert_eq!(world.state.authority.approvals_of(intent).count(), 0);
    let declines: Vec<_> = world.state.authority.declines_of(intent).collect();
    assert_eq!(declines, [(&id("alice"), &Text::lossy("too late"))]);
    let command = world.human_authorization(intent, Vec::new());
    assert_eq!(world.refused(command), Refusal::InsufficientQuorum);

    approve(&mut world, intent, &mut alice);
    assert_eq!(world.state.authority.declines_of(intent).count(), 0);
    let command = world.human_authorization(intent, Vec::new());
    world.ok(command);
}

#[test]
pub(super) fn an_intent_ends_once_too_few_persons_remain() {
    let mut world = World::new();
    let (mut alice, mut bob) = (alice(), bob());
    let intent = world.freeze_revocation("other");
    let command = decline(&mut world, intent, &mut bob);
    let first = world.apply(command.clone());
    assert!(matches!(&first.events[..], [Event::DeclineRecorded { .. }]));
    let repeat = world.apply(command);
    assert_eq!(repeat.reply, Ok(Acceptance::DeclineRecorded(intent)));
    assert_eq!(repeat.events, []);

    let command = decline(&mut world, intent, &mut alice);
    let last = world.apply(command.clone());
    assert_eq!(last.reply, Ok(Acceptance::DeclineRecorded(intent)));
    assert_eq!(last.events.last(), Some(&declined(intent, "alice")));
    let authority = &world.state.authority;
    assert!(!authority.intents.contains_key(&intent));
    assert!(authority.answers.is_empty() && authority.challenges.is_empty());
    assert_eq!(world.refused(command), Refusal::UnknownChallenge);
    // The same change can be proposed again.
    world.alice = Some(alice.authenticator);
    let change = revoke(&world, "other");
    world.make_change(change);
}

#[test]
fn one_decline_ends_an_intent_that_needs_every_person() {
    let mut world = World::new();
    let change = world.amendment(|c| c.human_approvals_required = 2);
    world.make_change(change);
    let intent = world.freeze_revocation("other");
    let command = decline(&mut world, intent, &mut bob());
    let outcome = world.apply(command);
    assert_eq!(outcome.events.last(), Some(&declined(intent, "bob")));
}

/// Alice has proposed the change, so only Bob could approve it.
#[test]
fn persons_who_may_not_decide_do_not_keep_an_intent_open() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let proposal = world.change(change);
    let command = world.freeze_command(OWNER, "alice", &proposal);
    let intent = world.freeze(command);
    let command = decline(&mut world, intent, &mut bob());
    let outcome = world.apply(command);
    assert_eq!(outcome.events.last(), Some(&declined(intent, "bob")));
}

#[test]
pub(super) fn an_approval_is_no_decline_and_a_decline_no_approval() {
    let mut world = World::new();
    let mut alice = alice();
    let intent = world.freeze_revocation("other");
    let challenge = world.challenge(intent, &alice);
    let approval = world.approve(challenge, &mut alice);
    let forged = HumanDecline { assertion: approval, reason: Text::default() };
    assert_eq!(world.refused(record_decline(&forged)), Refusal::BadAssertion);
    let honest = world.decline(challenge, &mut alice, "too late");
    assert_eq!(world.refused(record(&honest.assertion)), Refusal::BadAssertion);
    let other_reason = HumanDecline { reason: Text::lossy("too early"), ..honest.clone() };
    let refusal = world.refused(record_decline(&other_reason));
    assert_eq!(refusal, Refusal::BadAssertion);
    world.ok(record_decline(&honest));
}

#[test]
fn refuses_a_decline_with_another_persons_key_or_an_unknown_one() {
    let mut world = World::new();
    let intent = world.freeze_revocation("other");
    let challenge = world.challenge(intent, &alice());
    let unknown = Person { name: "alice", client_key: 99, authenticator: authenticator(99) };
    for mut person in [bob(), unknown] {
        let decline = world.decline(challenge, &mut person, "too late");
        assert_eq!(world.refused(record_decline(&decline)), Refusal::BadAssertion);
    }
}

/// The organism has many persons, and as many of them have declined as the journal records.
#[test]
fn declines_keep_out_no_approval() {
    let mut world = World::new();
    let mut alice = alice();
    let intent = world.freeze_revocation("other");
    let challenge = world.challenge(intent, &alice);
    let answer =
        RecordedAnswer { assertion: world.approve(challenge, &mut alice), decline_reason: Some(Text::default()) };
    let others = (0..limits::APPROVALS_PER_INTENT_MAX).map(|n| id(&format!("person{n}")));
    let answers = others.map(|person| (person, answer.clone())).collect();
    world.state.authority.answers.insert(intent, answers);
    let command = decline(&mut world, intent, &mut bob());
    assert_eq!(world.refused(command), Refusal::LimitExceeded);
    approve(&mut world, intent, &mut alice);
    // A person can always take back an approval.
    let command = decline(&mut world, intent, &mut alice);
    world.ok(command);
    approve(&mut world, intent, &mut alice);
    let command = world.human_authorization(intent, Vec::new());
    world.ok(command);
}
