//! An organism always keeps enough persons to govern it, also after its constitution has expired.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_journal::authority::HumanKey;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::APPROVAL_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn revocation(subject: &str) -> ActionPayload {
    ActionPayload::SubjectChange(Box::new(SubjectPayload::Revoke(id(subject))))
}

#[test]
pub(super) fn refuses_a_change_that_leaves_too_few_approvers() {
    let mut world = World::new();
    type Change = fn(&mut Constitution);
    let amendments: [(&str, Change); 3] = [
        ("more approvals than persons", |c| c.human_approvals_required = 3),
        ("another WebAuthn relying party", |c| {
            c.webauthn_rp_id = Text::lossy("elsewhere.test");
        }),
        ("no page for approvals", |c| c.webauthn_origins.clear()),
    ];
    for (case, change) in amendments {
        let amendment = world.amendment(change);
        assert_eq!(world.refused_change(amendment), Refusal::KernelFloor, "{case}");
    }
    // The new kernel allows hardware keys only, and no person has one.
    let act = root_act(&world, |act| {
        act.kernel.human_attestation_classes = vec![AttestationClass::Hardware];
    });
    assert_eq!(world.refused(sealed_root_act(&world, &act, ROOT)), Refusal::KernelFloor);
    // Both persons must approve. So neither person and neither key may be removed.
    let two_approvals = world.amendment(|c| c.human_approvals_required = 2);
    world.make_change(two_approvals);
    for person in ["alice", "bob"] {
        assert_eq!(world.refused_change(revocation(person)), Refusal::KernelFloor, "{person}");
    }
    let key = KeyPayload::Revoke(human_key("bob", DEPUTY).id());
    let key = ActionPayload::KeyChange(Box::new(key));
    assert_eq!(world.refused_change(key), Refusal::KernelFloor);
    world.freeze_change(revocation("agent"));
}

/// A proposer cannot approve. If one person is left for both roles, nothing can be decided.
#[test]
fn keeps_a_proposer_who_is_not_the_only_approver() {
    let mut world = World::new();
    world.make_change(revocation("bob"));
    assert_eq!(world.refused_change(revocation("alice")), Refusal::KernelFloor);
    // The governor is the only proposer who is not also the only approver.
    let change = |world: &mut World, payload| {
        let proposal = world.change(payload);
        let command = world.freeze_command(OWNER, "alice", &proposal);
        world.apply(command).reply
    };
    let reply = change(&mut world, revocation("governor"));
    assert_eq!(reply, Err(Refusal::KernelFloor));
    // A gate executes changes and never proposes them, whatever its realms are.
    let before = world.state.clone();
    let governance = world.governance_mut();
    let gate = governance.subjects.get_mut(&id("gate")).expect("must be enrolled");
    gate.scopes.push(id(ORGANISM_REALM));
    let reply = change(&mut world, revocation("governor"));
    assert_eq!(reply, Err(Refusal::KernelFloor));
    world.state = before;
    let mut narrower = world.governance().subjects[&id("governor")].clone();
    narrower.public_key = key(98).public_key();
    narrower.scopes = vec![id("repo")];
    let rotate = SubjectPayload::Rotate(narrower.clone());
    let rotate = ActionPayload::SubjectChange(Box::new(rotate));
    assert_eq!(change(&mut world, rotate), Err(Refusal::KernelFloor));
    narrower.scopes.push(id(ORGANISM_REALM));
    let rotate = SubjectPayload::Rotate(narrower);
    let rotate = ActionPayload::SubjectChange(Box::new(rotate));
    assert!(change(&mut world, rotate).is_ok());
}

/// Gives Bob the key `n`, and takes the scope `organism` from him.
fn narrow_bob(world: &World, n: u8) -> ActionPayload {
    let mut narrow = world.governance().subjects[&id("bob")].clone();
    narrow.public_key = key(n).public_key();
    narrow.scopes = vec![id("repo")];
    ActionPayload::SubjectChange(Box::new(SubjectPayload::Rotate(narrow)))
}

#[test]
fn a_rotation_may_narrow_a_subject_that_is_not_needed_to_govern() {
    let two_approvals = |world: &World| world.amendment(|c| c.human_approvals_required = 2);
    let mut world = World::new();
    world.make_change(narrow_bob(&world, 97));
    assert_eq!(world.refused_change(two_approvals(&world)), Refusal::KernelFloor, "Bob no longer governs");

    let mut world = World::new();
    world.make_change(two_approvals(&world));
    assert_eq!(world.refused_change(narrow_bob(&world, 97)), Refusal::KernelFloor, "Bob is needed");
}

/// This holds even if the constitution requires no approvals.
#[test]
fn refuses_to_revoke_the_last_approver() {
    let mut world = World::new();
    let governance = world.governance_mut();
    governance.constitution.human_approvals_required = 0;
    governance.epoch.constitution_digest = governance.constitution.digest();
    world.make_change(revocation("bob"));
    assert_eq!(world.refused_change(revocation("alice")), Refusal::KernelFloor);
}

#[test]
fn ignores_keys_that_cannot_approve_every_recovery_action() {
    for missing in [ActionClass::ConstitutionAmend, ActionClass::KeyChange, ActionClass::ResetFrozen] {
        let mut world = World::new();
        let mut partial_key = human_key("bob", 70);
        partial_key.scopes.retain(|action| *action != missing);
        for change in [KeyPayload::Enrol(partial_key), KeyPayload::Revoke(human_key("bob", DEPUTY).id())] {
            world.make_change(ActionPayload::KeyChange(Box::new(change)));
        }
        assert_eq!(world.refused_change(revocation("alice")), Refusal::KernelFloor, "{missing}");
    }
}

/// Enrols a client of Alice that is a subject of its own, with an approval key of its own.
fn enrol_client_with_key(world: &mut World) -> Person {
    world.make_change(enrol(ClientIdentity {
        actor_kind: ActorKind::Human,
        person: Some(id("alice")),
        ..new_subject("laptop", 61)
    }));
    let key = KeyPayload::Enrol(human_key("laptop", 71));
    world.make_change(ActionPayload::KeyChange(Box::new(key)));
    Person { name: "laptop", client_key: 61, authenticator: authenticator(71) }
}

#[test]
fn counts_no_client_of_a_person_as_an_approver() {
    let mut world = World::at_level(APPROVAL_LEVEL - 1);
    let laptop = enrol_client_with_key(&mut world);
    world.make_change(revocation("bob"));
    // Builds of this level count the client as a second person.
    world.freeze_change(revocation("alice"));
    world.raise_level(APPROVAL_LEVEL);
    assert_eq!(world.refused_change(revocation("alice")), Refusal::KernelFloor);
    let intent = world.freeze_revocation("other");
    let challenge = world.challenge_command(intent, &laptop);
    assert_eq!(world.refused(challenge), Refusal::ApproverExcluded);
    let key = KeyPayload::Enrol(human_key("laptop", 72));
    let key = ActionPayload::KeyChange(Box::new(key));
    assert_eq!(world.refused_change(key), Refusal::KernelFloor);
}

/// Adds persons with approval keys, without the decisions that this would need.
fn add_persons(world: &mut World, numbers: std::ops::RangeInclusive<u8>) {
    let governance = world.governance_mut();
    for n in numbers {
        let name = format!("person{n}");
        let scopes = vec![id(ORGANISM_REALM)];
        let subject = ClientIdentity { actor_kind: ActorKind::Human, scopes, ..new_subject(&name, n) };
        let stored = HumanKey { key: human_key(&name, n), counter: 0 };
        governance.subjects.insert(subject.subject_id.clone(), subject);
        governance.human_keys.insert(stored.key.id(), stored);
    }
}

/// Otherwise no person could ever decide anything again, not even an amendment.
#[test]
fn requires_no_more_approvals_than_the_journal_records() {
    let most = limits::APPROVALS_PER_INTENT_MAX as u64;
    let requiring = |world: &World, count| world.amendment(|c| c.human_approvals_required = count);
    let mut world = World::new();
    add_persons(&mut world, 130..=149);
    let change = requiring(&world, most + 1);
    assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    let change = requiring(&world, most);
    world.freeze_change(change);
    // Earlier builds accept it.
    let mut world = World::at_level(APPROVAL_LEVEL - 1);
    add_persons(&mut world, 130..=149);
    let change = requiring(&world, most + 1);
    world.freeze_change(change);
}

#[test]
pub(super) fn refuses_an_amendment_that_expires_before_it_takes_effect() {
    let mut world = World::new();
    let now = world.now();
    for end in [0, now - 1, now] {
        let already_expired = world.amendment(|c| c.expires_at = Some(end));
        assert_eq!(world.refused_change(already_expired), Refusal::KernelFloor, "{end}");
    }
    let later = world.amendment(|c| {
        c.effective_at += MINUTE;
        c.expires_at = Some(c.effective_at);
    });
    assert_eq!(world.refused_change(later), Refusal::KernelFloor);
    let long_ago = world.amendment(|c| {
        c.effective_at = now - 2;
        c.expires_at = Some(now - 1);
    });
    assert_eq!(world.refused_change(long_ago), Refusal::KernelFloor);
    let still_valid = world.amendment(|c| c.expires_at = Some(now + MINUTE));
    world.freeze_change(still_valid);
}

/// An expired constitution stops everything else.
#[test]
fn m1_l13_persons_can_replace_an_expired_constitution() {
    let mut world = World::new();
    let end = world.now() + 10 * MINUTE;
    let ends = world.amendment(|c| c.expires_at = Some(end));
    world.make_change(ends);
    world.tick(end);
    let digest = world.freeze_revocation("other");
    let mut bob = bob();
    let challenge = world.challenge(digest, &bob);
    let approval = world.approve(challenge, &mut bob);
    let decided = world.decision_by(digest, vec![approval]);
    assert_eq!(world.refused(decided), Refusal::Expired);
    let next = world.amendment(|c| c.expires_at = None);
    world.make_change(next);
    assert_eq!(world.governance().constitution.expires_at, None);
    let change = revoke(&world, "other");
    world.make_change(change);
}

#[test]
fn m1_l13_persons_can_reset_under_an_expired_constitution() {
    let mut world = World::new();
    let end = world.now() + 10 * MINUTE;
    let ends = world.amendment(|c| c.expires_at = Some(end));
    world.make_change(ends);
    let red = Outbox::new().red(&world, &RedScope::Subject(id("other")));
    let latch = world.latch(red);
    world.stop(latch);
    world.tick(end);
    world.make_change(reset(&[1]));
    assert!(world.state.authority.stops.is_empty());
}

/// A quorum may amend the constitution only before it expires.
#[test]
fn m1_l13_a_quorum_cannot_replace_an_expired_constitution() {
    let mut world = World::new();
    let end = world.now() + 10 * MINUTE;
    let ends = world.amendment(|c| c.expires_at = Some(end));
    world.make_change(ends);
    let next = world.amendment(|c| c.expires_at = None);
    let digest = world.freeze_change(next);
    // An intent for the quorum, in a mode in which a quorum may amend.
    let grant = world.grant("agent");
    let authority = &mut world.state.authority;
    let governance = authority.governance.as_mut().expect("the genesis must be applied");
    governance.epoch.active_mode = Mode::FullAutonomy;
    let intent = &mut authority.intents.get_mut(&digest).expect("the intent must be live").intent;
    intent.active_mode = Mode::FullAutonomy;
    intent.required_authority_variant = AuthorityVariant::AgentQuorum;
    intent.executor_subject_id = Some(id("gate"));
    intent.applicable_grant_id = Some(grant);
    intent.applicable_grant_digest = Some(grant.0);
    for (time, expected) in [(end - 1, Ok(())), (end, Err(Refusal::Expired))] {
        let mut world = World::at(world.state.authority.clone(), time);
        world.tick(time);
        let authorization = world.authorization(digest, &approvals());
        let outcome = world.apply(RawCommand::Authorize(Box::new(authorization)));
        assert_eq!(outcome.reply.map(|_| ()), expected, "{time}");
    }
}
