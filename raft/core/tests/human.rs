//! Decisions by persons. The journal issues a challenge to a person. The person's authenticator
//! signs it (a WebAuthn assertion), and the signed answer is the approval.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_journal::admit::SignedApproval;
use redlatch_journal::authority::{Authority, IntentStage};
use redlatch_journal::check_approval;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, DecisionBasis, Event};
use redlatch_types::limits::APPROVAL_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

#[test]
fn a_person_decides_and_the_record_says_human_ratified() {
    let (mut world, digest) = world_awaiting_approval();
    assert_eq!(world.intent(digest).required_authority_variant, AuthorityVariant::Human);
    world.decide(digest);
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("{:?}", world.events.last());
    };
    assert_eq!(body.decision.authority_kind, AuthorityVariant::Human);
    assert_eq!(body.decision.label, RatificationLabel::HumanRatified);
    assert_eq!(body.capability.capability_kind, AuthorityVariant::Human);
    let DecisionBasis::Human { decision, approvals } = &body.basis else {
        panic!("{:?}", body.basis);
    };
    assert_eq!(decision.approvers, [id("alice")]);
    assert_eq!(decision.human_approval_digests, [approvals[0].digest()]);
    assert_eq!(body.decision.decision_digest, decision.digest());
    // The decision has used up the nonce and raised the counter.
    assert!(world.state.authority.challenges.is_empty());
    let key = human_key("alice", OWNER).id();
    assert_eq!(world.governance().human_keys[&key].counter, 1);
}

#[test]
pub(super) fn refuses_an_assertion_for_another_challenge_origin_or_relying_party() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let other_intent = world.freeze_revocation("agent");
    let other = world.challenge(other_intent, &alice);
    let good = world.approve(challenge, &mut alice);
    let wrong_approvals = [
        world.approve_at(challenge, &mut alice, "example.org", "https://localhost"),
        world.approve_at(challenge, &mut alice, "localhost", "https://example.org"),
        HumanApproval { challenge_id: other, ..good.clone() },
        HumanApproval { counter: 9, ..good.clone() },
        HumanApproval { user_presence_flags: 1, ..good.clone() },
        HumanApproval { public_key: human_key("bob", DEPUTY).public_key, ..good.clone() },
        HumanApproval { key_id: human_key("bob", DEPUTY).id(), ..good.clone() },
        HumanApproval { signature: Bytes(Vec::new()), ..good.clone() },
    ];
    for wrong in wrong_approvals {
        assert_eq!(world.refused(record(&wrong)), Refusal::BadAssertion, "{wrong:?}");
    }
    let unknown = HumanApproval { challenge_id: ChallengeId(digest.0), ..good.clone() };
    assert_eq!(world.refused(record(&unknown)), Refusal::UnknownChallenge);
    let command = world.decision_by(digest, vec![good]);
    assert!(matches!(world.ok(command), Acceptance::Authorized(_)));
}

#[test]
pub(super) fn below_level_7_an_approval_counts_once_for_one_intent() {
    let mut world = World::at_level(APPROVAL_LEVEL - 1);
    let change = revoke(&world, "other");
    let first = world.freeze_change(change.clone());
    let second = world.freeze_change(change);
    let mut alice = alice();
    let challenge = world.challenge(first, &alice);
    let approval = world.approve(challenge, &mut alice);
    let reused_approval = world.human_authorization(second, vec![approval.clone()]);
    assert_eq!(world.refused(reused_approval), Refusal::CandidateMismatch);
    let command = world.human_authorization(first, vec![approval.clone()]);
    world.ok(command.clone());
    // A repeated command gets the same answer. The same approval with another verdict is refused.
    assert!(matches!(world.ok(command), Acceptance::Authorized(_)));
    let again = world.human_authorization(first, vec![approval.clone()]);
    assert_eq!(world.refused(again), Refusal::AlreadySpent);
    let again = world.human_authorization(second, vec![approval]);
    assert_eq!(world.refused(again), Refusal::UnknownChallenge);
}

#[test]
pub(super) fn detects_a_cloned_authenticator_by_its_counter() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let digest = world.freeze_change(change.clone());
    world.decide(digest);
    let digest = world.freeze_change(change);
    // The clone's counter starts again.
    let mut clone = alice();
    let challenge = world.challenge(digest, &clone);
    let approval = world.approve(challenge, &mut clone);
    assert_eq!(world.refused(record(&approval)), Refusal::CounterNotGreater);
}

#[test]
pub(super) fn m1_i12_nobody_decides_what_they_or_their_clients_proposed() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let proposal = world.change(change);
    let command = world.freeze_command(OWNER, "alice", &proposal);
    let digest = world.freeze(command);
    let challenge_command = world.challenge_command(digest, &alice());
    assert_eq!(world.refused(challenge_command), Refusal::ApproverExcluded);
    let mut bob = bob();
    let challenge = world.challenge(digest, &bob);
    let approval = world.approve(challenge, &mut bob);
    let command = world.decision_by(digest, vec![approval]);
    world.ok(command);
}

#[test]
fn refuses_a_challenge_to_a_subject_without_an_approval_key() {
    let (mut world, digest) = world_awaiting_approval();
    let agent = world.governance_mut().subjects.get_mut(&id("agent"));
    agent.expect("the agent must be enrolled").scopes.push(id(ORGANISM_REALM));
    for name in ["agent", "governor", "nobody"] {
        let person = alice();
        let request =
            ChallengeRequest { intent_digest: digest, approver_subject_id: id(name), nonce: world.unused_digest() };
        let payload = request.to_canonical();
        let record = world.envelope_record(person.name, &payload);
        let envelope = Envelope::sign(world.scope(), &key(person.client_key), &record);
        let command = RawCommand::OpenChallenge { envelope, payload: Bytes(payload) };
        assert_eq!(world.refused(command), Refusal::ApproverExcluded, "{name}");
    }
}

/// An intent has a limited number of open challenges for each person. Otherwise an agent could
/// request all of Bob's challenges and keep him from deciding.
#[test]
pub(super) fn only_a_persons_own_clients_request_their_challenges() {
    let (mut world, digest) = world_awaiting_approval();
    for (name, client_key) in [("agent", AGENT), ("governor", GOVERNOR), ("alice", OWNER)] {
        let request =
            ChallengeRequest { intent_digest: digest, approver_subject_id: id("bob"), nonce: world.unused_digest() };
        let payload = request.to_canonical();
        let record = world.envelope_record(name, &payload);
        let envelope = Envelope::sign(world.scope(), &key(client_key), &record);
        let challenge_command = RawCommand::OpenChallenge { envelope, payload: Bytes(payload) };
        assert_eq!(world.refused(challenge_command), Refusal::Unauthorized, "{name}");
    }
    assert!(world.state.authority.challenges.is_empty());
    // Alice's challenges count against her own limit, and not against Bob's.
    for _ in 0..limits::CHALLENGES_PER_INTENT_MAX {
        world.challenge(digest, &alice());
    }
    let more = world.challenge_command(digest, &alice());
    assert_eq!(world.refused(more), Refusal::LimitExceeded);
    world.challenge(digest, &bob());
}

#[test]
pub(super) fn below_level_7_two_approvals_of_one_person_count_once() {
    let mut world = World::at_level(APPROVAL_LEVEL - 1);
    let change = world.amendment(|c| c.human_approvals_required = 2);
    world.make_change(change);
    let digest = world.freeze_revocation("other");
    let (mut alice, mut bob) = (alice(), bob());
    // Alice approved the amendment, so her authenticator's counter has grown.
    alice.authenticator.assert("localhost", "https://localhost", &Digest::ZERO);
    let first = world.challenge(digest, &alice);
    let second = world.challenge(digest, &alice);
    let third = world.challenge(digest, &bob);
    let one = world.approve(first, &mut alice);
    let same = world.approve(second, &mut alice);
    let other = world.approve(third, &mut bob);
    for too_few in [vec![one.clone()], vec![one.clone(), same], Vec::new()] {
        let command = world.human_authorization(digest, too_few);
        assert_eq!(world.refused(command), Refusal::InsufficientQuorum);
    }
    let command = world.human_authorization(digest, vec![one, other]);
    world.ok(command);
}

#[test]
fn an_expired_challenge_is_void_and_its_nonce_is_released() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let mut proposal = world.change(change);
    proposal.expires_at = world.now() + 3 * limits::HOUR_MS;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let digest = world.freeze(command);
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let later = world.now() + limits::CHALLENGE_TTL_MS;
    world.tick(later);
    assert!(world.state.authority.challenges.is_empty());
    assert_eq!(world.refused(record(&approval)), Refusal::UnknownChallenge);
}

/// This holds even if the constitution requires no approvals.
#[test]
fn m1_i8_no_approvals_at_all_decide_nothing() {
    let mut world = World::new();
    let governance = world.governance_mut();
    governance.constitution.human_approvals_required = 0;
    governance.epoch.constitution_digest = governance.constitution.digest();
    let digest = world.freeze_revocation("other");
    let command = world.human_authorization(digest, Vec::new());
    assert_eq!(world.refused(command), Refusal::InsufficientQuorum);
    world.decide(digest);
}

/// `check_approval` and the decision must agree.
#[test]
fn check_approval_gives_the_refusal_that_the_decision_would_get() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let approval = SignedApproval::check(approval).expect("the signature must be valid");
    let waiting = world.state.authority.clone();
    let check = |state: &Authority| check_approval(state, &approval).map(|it| (it.intent, it.person));
    assert_eq!(check(&waiting), Ok((digest, id("alice"))));
    type Change = fn(&mut Authority, IntentDigest, ChallengeId);
    let changes: [(Change, Refusal); 4] = [
        (|s, _, _| s.governance = None, Refusal::NoGenesis),
        (
            |s, _, challenge| {
                s.challenges.remove(&challenge);
            },
            Refusal::UnknownChallenge,
        ),
        (
            |s, digest, _| {
                s.intents.remove(&digest);
            },
            Refusal::UnknownIntent,
        ),
        (
            |s, digest, _| {
                let live = s.intents.get_mut(&digest).expect("the intent must be live");
                live.stage = IntentStage::InTransaction(TransactionId(Digest::ZERO));
            },
            Refusal::AlreadySpent,
        ),
    ];
    for (change, expected) in changes {
        let mut state = waiting.clone();
        change(&mut state, digest, challenge);
        assert_eq!(check(&state), Err(expected));
    }
}

#[test]
pub(super) fn m1_i25_a_variant_other_than_the_frozen_one_decides_nothing() {
    let mut world = World::new();
    let governed = world.freeze_revocation("other");
    let landing = world.freeze_landing("refs/heads/main", NO_COMMIT, 1);
    // The votes are valid, but a person must decide.
    let mut authorization = world.authorization(landing, &approvals());
    let green = world.green_record(governed);
    authorization.intent_digest = governed;
    authorization.green = Envelope::sign(world.scope(), &key(SENTINEL), &green);
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(authorization))), Refusal::WrongVariant);
    let command = world.human_authorization(landing, Vec::new());
    assert_eq!(world.refused(command), Refusal::WrongVariant);
    let challenge_command = world.challenge_command(landing, &alice());
    assert_eq!(world.refused(challenge_command), Refusal::WrongVariant);
}

#[test]
fn the_summary_names_what_is_decided() {
    let (mut world, digest) = world_awaiting_approval();
    let challenge = world.challenge(digest, &alice());
    let summary_text = world.state.authority.challenges[&challenge].canonical_summary.0.clone();
    let summary_text = String::from_utf8(summary_text).expect("the summary must be UTF-8");
    for part in ["action: grant_change", "revoke grant", "proposed by: governor", &digest.to_string()] {
        assert!(summary_text.contains(part), "{part} in\n{summary_text}");
    }
}

#[test]
fn refuses_a_challenge_if_no_live_key_may_approve_the_action() {
    let mut world = World::new();
    let key = |payload| ActionPayload::KeyChange(Box::new(payload));
    let narrow = EnrolledKey { subject_id: id("bob"), scopes: vec![ActionClass::Land], ..human_key("bob", 70) };
    world.make_change(key(KeyPayload::Enrol(narrow)));
    world.make_change(key(KeyPayload::Revoke(human_key("bob", DEPUTY).id())));
    let digest = world.freeze_revocation("other");
    let challenge_command = world.challenge_command(digest, &bob());
    assert_eq!(world.refused(challenge_command), Refusal::ApproverExcluded);
}

#[test]
fn refuses_a_challenge_if_the_kernel_no_longer_allows_the_key() {
    let mut world = World::new();
    // Enrol a hardware key first. Otherwise the act would leave no approver and be refused.
    let hardware = EnrolledKey { attestation_class: AttestationClass::Hardware, ..human_key("bob", 70) };
    let enrol = KeyPayload::Enrol(hardware);
    world.make_change(ActionPayload::KeyChange(Box::new(enrol)));
    let act = root_act(&world, |act| {
        act.kernel.human_attestation_classes = vec![AttestationClass::Hardware];
    });
    let act = sealed_root_act(&world, &act, ROOT);
    world.ok(act);
    let digest = world.freeze_change(reset(&[1]));
    let challenge_command = world.challenge_command(digest, &alice());
    assert_eq!(world.refused(challenge_command), Refusal::ApproverExcluded);
}
