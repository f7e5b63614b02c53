//! A stop or revocation covers all that acts for its subject, and a waiting revocation is never lost.

use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::limits::{DAY_MS, STOP_LEVEL};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn stop(world: &mut World, scope: &str) {
    let latch = world.latch(Outbox::new().red(world, &id(scope)));
    world.stop(latch);
}

fn change_of_subject(change: SubjectPayload) -> ActionPayload {
    ActionPayload::SubjectChange(Box::new(change))
}

fn dismissal(subject: &str) -> ActionPayload {
    change_of_subject(SubjectPayload::Revoke(id(subject)))
}

fn revocation_of_bobs_key() -> ActionPayload {
    let keys = World::new().governance().human_keys;
    let (key, _) = keys.iter().find(|(_, it)| it.key.subject_id == id("bob")).expect("a key");
    ActionPayload::KeyChange(Box::new(KeyPayload::Revoke(*key)))
}

/// Enrols a laptop of bob with his scopes, and an agent of his.
fn enrol_bobs_clients(world: &mut World) {
    let scopes = world.governance().subjects[&id("bob")].scopes.clone();
    for (name, number, actor_kind) in [("bob-laptop", 60, ActorKind::Human), ("bobs-agent", 61, ActorKind::Agent)] {
        let person = Some(id("bob"));
        let scopes = scopes.clone();
        world.make_change(enrol(ClientIdentity { actor_kind, person, scopes, ..new_subject(name, number) }));
    }
}

fn revoked(world: &World) -> Vec<String> {
    let subjects = world.governance().subjects.into_values();
    subjects.filter(|it| it.revoked_at.is_some()).map(|it| it.subject_id.to_string()).collect()
}

/// The one revocation's intent that persons can approve now.
fn open_revocation(world: &World) -> Option<IntentDigest> {
    let state = &world.state.authority;
    assert!(state.revocations.len() <= 1, "{:?}", state.revocations);
    state.revocations.iter().find(|it| state.has_open_intent(it)).map(|it| it.intent)
}

fn activate(world: &mut World, intent: IntentDigest) {
    let capability = world.decide(intent);
    let event::Acceptance::Prepared(transaction) =
        world.ok(RawCommand::Prepare { intent_digest: intent, capability_id: capability })
    else {
        panic!("PREPARE names its transaction");
    };
    world.ok(RawCommand::Commit(transaction));
    world.ok(RawCommand::Activate(transaction));
}

fn all_decline(world: &mut World, intent: IntentDigest) {
    for person in [world.take_alice(), bob()] {
        decline(world, intent, person);
    }
}

fn decline(world: &mut World, intent: IntentDigest, mut person: Person) {
    let challenge = world.challenge(intent, &person);
    world.ok(RawCommand::RecordDecline(Box::new(world.decline(challenge, &mut person, "no"))));
}

fn withdraw(world: &mut World, subject: &str, intent_digest: IntentDigest) -> Result<(), Refusal> {
    let payload = Withdrawal { intent_digest, reason: Text::lossy("a mistake") }.to_canonical();
    let key = private_key(&world.governance().subjects[&id(subject)].public_key);
    let envelope = Envelope::sign(world.scope(), &key, &world.envelope_record(subject, &payload));
    world.apply(RawCommand::Withdraw { envelope, payload: Bytes(payload) }).reply.map(drop)
}

#[test]
pub(super) fn the_revocation_of_a_person_covers_their_clients_but_not_their_agents() {
    let mut world = World::new();
    enrol_bobs_clients(&mut world);
    world.make_change(dismissal("bob"));
    assert_eq!(revoked(&world), ["bob", "bob-laptop"]);
    let phone =
        ClientIdentity { actor_kind: ActorKind::Human, person: Some(id("bob")), ..new_subject("bob-phone", 62) };
    assert_eq!(world.refused_change(enrol(phone)), Refusal::KernelFloor);
    assert_replays(&world);
}

#[test]
fn the_raise_revokes_the_clients_that_an_earlier_revocation_has_left() {
    let mut world = World::at_level(STOP_LEVEL - 1);
    enrol_bobs_clients(&mut world);
    world.make_change(dismissal("bob"));
    assert_eq!(revoked(&world), ["bob"]);
    world.raise_level(STOP_LEVEL);
    assert_eq!(revoked(&world), ["bob", "bob-laptop"]);
    assert_replays(&world);
}

#[test]
fn the_clients_of_a_person_lose_and_gain_scopes_with_that_person() {
    let mut world = World::new();
    enrol_bobs_clients(&mut world);
    let scopes_of = |world: &World, name: &str| world.governance().subjects[&id(name)].scopes.clone();
    let before = scopes_of(&world, "bob");
    for scopes in [vec![id("organism")], before.clone()] {
        world.make_change(change_of_subject(SubjectPayload::Rescope { subject_id: id("bob"), scopes: scopes.clone() }));
        assert_eq!(scopes_of(&world, "bob-laptop"), scopes);
        assert_eq!(scopes_of(&world, "bobs-agent"), before);
    }
}

#[test]
pub(super) fn a_stopped_subject_proposes_nothing_but_a_person_proposes_the_reset() {
    let mut world = World::new();
    enrol_bobs_clients(&mut world);
    stop(&mut world, "subject:bob");
    let mut propose = |payload| {
        let command = world.freeze_command(60, "bob-laptop", &world.change(payload));
        world.apply(command).reply.map(drop)
    };
    assert_eq!(propose(dismissal("agent")), Err(Refusal::Frozen));
    assert_eq!(propose(reset(&[1])), Ok(()));
}

#[test]
fn a_person_outside_the_scope_neither_ends_nor_moves_a_landing() {
    let mut world = World::with_queue();
    world.make_change(change_of_subject(SubjectPayload::Rescope {
        subject_id: id("bob"),
        scopes: vec![id("organism")],
    }));
    let request = world.ask("agent", 2);
    for cause in [RequestEnd::Removed, RequestEnd::SentBack, RequestEnd::Withdrawn] {
        assert_eq!(world.end_request("bob", request, cause), Err(Refusal::OutsideScope));
    }
    assert_eq!(world.end_request("alice", request, RequestEnd::Removed), Ok(()));
}

#[test]
fn a_landing_names_the_receipts_that_a_stop_has_voided() {
    let mut world = World::with_runner();
    let signer = world.governance().subjects[&id("runner")].public_key;
    let void_receipts = |world: &mut World| {
        let receipt = gate_passed(world);
        let intent = freeze_with_evidence(world, &[&receipt]);
        world.intent(intent).void_receipts
    };
    assert_eq!(void_receipts(&mut world), []);
    stop(&mut world, "subject:runner");
    assert_eq!(void_receipts(&mut world), [VoidReceipts { signer, reset_at: None }]);
    world.make_change(reset(&[1]));
    let [void] = &void_receipts(&mut world)[..] else { panic!("one runner was stopped") };
    assert!(void.covers(&signer, world.now()) && !void.covers(&signer, world.now() + 1));
}

#[test]
pub(super) fn a_revocation_returns_after_a_change_a_stop_and_its_expiry() {
    let mut world = World::new();
    let mut seen = vec![world.freeze_change(revocation_of_bobs_key())];
    let troubles: [fn(&mut World); 3] = [
        |world| _ = world.make_change(enrol(new_subject("helper", 60))),
        |world| {
            stop(world, "everything");
            assert_eq!(open_revocation(world), None);
            world.make_change(reset(&[1]));
        },
        |world| world.tick(world.now() + 2 * DAY_MS),
    ];
    for trouble in troubles {
        trouble(&mut world);
        let intent = open_revocation(&world).expect("the revocation has returned");
        assert!(!seen.contains(&intent));
        assert_eq!(world.intent(intent).payload, revocation_of_bobs_key());
        assert_eq!(world.intent(intent).required_authority_variant, AuthorityVariant::Human);
        seen.push(intent);
    }
    activate(&mut world, seen[3]);
    assert_eq!(world.state.authority.revocations, []);
    assert_replays(&world);
}

#[test]
fn a_revocation_that_waits_during_the_raise_returns_too() {
    let mut world = World::at_level(STOP_LEVEL - 1);
    world.freeze_revocation("agent");
    assert_eq!(world.state.authority.revocations, []);
    world.raise_level(STOP_LEVEL);
    world.make_change(enrol(new_subject("helper", 60)));
    assert!(open_revocation(&world).is_some());
}

#[test]
fn the_revocation_of_a_grant_follows_the_grant_through_a_reset() {
    let mut world = World::new();
    stop(&mut world, "everything");
    world.freeze_change(ActionPayload::GrantChange(Box::new(GrantPayload::Revoke(world.grant("agent")))));
    world.make_change(reset(&[1]));
    let intent = open_revocation(&world).expect("the revocation has returned");
    activate(&mut world, intent);
    assert!(world.governance().grants.values().all(|it| it.grant.subject_id != id("agent")));
}

#[test]
fn a_lower_tier_fewer_scopes_and_a_new_key_return_until_they_are_in_force() {
    let losses: [fn(&World) -> ActionPayload; 3] = [
        |world| {
            ActionPayload::GrantChange(Box::new(GrantPayload::Demote {
                grant_id: world.grant("agent"),
                tier: Tier::A1,
            }))
        },
        |_| change_of_subject(SubjectPayload::Rescope { subject_id: id("bob"), scopes: vec![id("organism")] }),
        |world| {
            let public_key = new_subject("agent", 61).public_key;
            let agent = world.governance().subjects[&id("agent")].clone();
            change_of_subject(SubjectPayload::Rotate(ClientIdentity { public_key, ..agent }))
        },
    ];
    for loss in losses {
        let mut world = World::new();
        let voided = world.freeze_change(loss(&world));
        world.make_change(enrol(new_subject("helper", 60)));
        let returned = open_revocation(&world).expect("the change has returned");
        assert_ne!(returned, voided);
        activate(&mut world, returned);
        assert_eq!(world.state.authority.revocations, []);
        assert_replays(&world);
    }
}

#[test]
fn a_returning_change_gives_back_no_lost_scope_and_no_superseded_key() {
    let mut world = World::new();
    let rescope = |scopes: &[&str]| {
        change_of_subject(SubjectPayload::Rescope {
            subject_id: id("agent"),
            scopes: scopes.iter().map(|it| id(it)).collect(),
        })
    };
    world.make_change(rescope(&["a", "b", "c"]));
    world.freeze_change(rescope(&["a", "b"]));
    world.make_change(rescope(&["a", "c"]));
    let returned = open_revocation(&world).expect("the change has returned");
    assert_eq!(world.intent(returned).payload, rescope(&["a"]));
    activate(&mut world, returned);

    let agent = world.governance().subjects[&id("agent")].clone();
    let rotation = |key| {
        let public_key = new_subject("agent", key).public_key;
        change_of_subject(SubjectPayload::Rotate(ClientIdentity { public_key, ..agent.clone() }))
    };
    world.freeze_change(rotation(61));
    world.make_change(rotation(62));
    assert_eq!(world.state.authority.revocations, []);
    assert_replays(&world);
}

#[test]
fn a_further_scope_does_not_return() {
    let mut world = World::new();
    let scopes = [world.governance().subjects[&id("agent")].scopes.clone(), vec![id("web")]].concat();
    world.freeze_change(change_of_subject(SubjectPayload::Rescope { subject_id: id("agent"), scopes }));
    assert_eq!(world.state.authority.revocations, []);
}

#[test]
fn a_check_has_more_test_paths_only_from_this_level_on() {
    let with_many_paths = |world: &World| {
        let test_paths = Vec::from_iter((0..=limits::CHECK_LISTED_MAX).map(|it| Text::lossy(&it.to_string())));
        world.amendment(|it| it.checks[0].terms.test_paths = test_paths)
    };
    let mut world = World::with_check_at(STOP_LEVEL - 1);
    assert_eq!(world.refused_change(with_many_paths(&world)), Refusal::KernelFloor);
    world.raise_level(STOP_LEVEL);
    world.make_change(with_many_paths(&world));
}

#[test]
fn a_declined_or_withdrawn_revocation_stays_away() {
    let mut world = World::new();
    let intent = world.freeze_revocation("agent");
    all_decline(&mut world, intent);
    assert_eq!(world.state.authority.revocations, []);

    let intent = world.freeze_revocation("agent");
    let proposer = world.intent(intent).proposer_subject_id;
    stop(&mut world, "everything");
    world.tick(world.now() + 2 * DAY_MS);
    assert_eq!(withdraw(&mut world, "bob", intent), Err(Refusal::UnknownIntent));
    assert_eq!(withdraw(&mut world, proposer.as_str(), intent), Ok(()));
    assert_eq!(world.state.authority.revocations, []);
    assert_replays(&world);
}

#[test]
fn the_revocation_of_a_revoked_proposer_waits_until_a_person_ends_it() {
    let mut world = World::new();
    let command = world.freeze_command(bob().client_key, "bob", &world.change(dismissal("agent")));
    let intent = world.freeze(command);
    let transaction = world.commit_change(dismissal("bob"));
    let events = world.apply(RawCommand::Activate(transaction)).events;
    assert!(!events.iter().any(|it| matches!(it, Event::Frozen { .. })));
    let state = &world.state.authority;
    assert_eq!(state.next_intent_of(&state.revocations[0]).map(drop), Err(Refusal::Unauthorized));
    assert_eq!(withdraw(&mut world, "alice", intent), Ok(()));
    assert_eq!(world.state.authority.revocations, []);
}

#[test]
fn old_defaults_are_due_from_the_raise_until_persons_accept_or_refuse_the_safe_ones() {
    let protecting = |world: &World, prefixes: &[&str]| {
        let ref_prefixes = Vec::from_iter(prefixes.iter().map(|it| Text::lossy(it)));
        world.amendment(|it| {
            it.protections = vec![RefProtection { repository: id("repo"), ref_prefixes, allows_submodules: false }]
        })
    };
    for accepts in [true, false] {
        let mut world = World::at_level(STOP_LEVEL - 1);
        world.make_change(protecting(&world, &[MAIN]));
        world.raise_level(STOP_LEVEL);
        world.make_change(protecting(&world, &["refs/heads/"]));
        assert!(world.state.authority.persons_review_is_due);
        let safe = protecting(&world, &[MAIN, TAGS]);
        if accepts {
            world.make_change(safe);
        } else {
            let intent = world.freeze_change(safe);
            all_decline(&mut world, intent);
        }
        assert!(!world.state.authority.persons_review_is_due);
    }
}

#[test]
fn the_lost_passkey_cannot_decline_its_own_revocation_away() {
    let mut world = World::new();
    let intent = world.freeze_change(revocation_of_bobs_key());
    stop(&mut world, "subject:alice");
    decline(&mut world, intent, bob());
    assert_eq!(world.state.authority.revocations.len(), 1);
}

#[test]
fn one_decline_ends_a_replacement_and_the_revocation_of_the_lost_passkey_returns() {
    let mut world = World::new();
    let ActionPayload::KeyChange(revocation) = revocation_of_bobs_key() else { panic!("a change of a key") };
    let KeyPayload::Revoke(lost) = *revocation else { panic!("a revocation") };
    let intent = world.freeze_change(ActionPayload::KeyChange(Box::new(KeyPayload::Rotate {
        old_id: lost,
        key: human_key("bob", 70),
    })));
    decline(&mut world, intent, bob());
    assert!(!world.state.authority.intents.contains_key(&intent));
    let returned = open_revocation(&world).expect("the revocation has returned");
    assert_eq!(world.intent(returned).payload, revocation_of_bobs_key());
    assert_replays(&world);
}
