//! An approval is a person's signed answer to a challenge. These tests check its key, the order and
//! number of approvals in a command, and whether the person may still approve.

use redlatch_journal::development::{WEBAUTHN_ORIGIN, WEBAUTHN_RP_ID};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// An approval of `challenge`, signed with the authenticator of `signer`, that names the key
/// `key_id`.
fn approval_signed_by(world: &World, challenge: ChallengeId, signer: u8, key_id: HumanKeyId) -> HumanApproval {
    let record = &world.state.authority.challenges[&challenge];
    let value = redlatch_journal::webauthn::challenge(
        &world.scope(),
        &record.nonce,
        &record.binding.intent_digest,
        &Digest::of(&record.canonical_summary.0),
        &record.approver_subject_id,
    );
    let mut authenticator = authenticator(signer);
    let asserted = authenticator.assert(WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN, &value);
    HumanApproval {
        challenge_id: challenge,
        key_id,
        user_presence_flags: asserted.authenticator_data[32],
        counter: authenticator.counter(),
        authenticator_data: Bytes(asserted.authenticator_data),
        client_data_json: Bytes(asserted.client_data_json),
        signature: Bytes(asserted.signature),
        public_key: Bytes(authenticator.public_key().expect("the key must be valid").to_cose()),
    }
}

/// The challenge was issued to Alice, and every signed byte is correct. Only the signing key or the
/// named key is wrong.
#[test]
fn refuses_an_approval_signed_with_another_key() {
    let (mut world, digest) = world_awaiting_approval();
    let challenge = world.challenge(digest, &alice());
    let (alices_key, bobs_key) = (human_key("alice", OWNER), human_key("bob", DEPUTY));
    let stranger = 70;
    for (case, signer, key_id) in [
        ("Bob signs with his key", DEPUTY, bobs_key.id()),
        ("Bob signs and names Alice's key", DEPUTY, alices_key.id()),
        ("Alice signs and names Bob's key", OWNER, bobs_key.id()),
        ("a stranger signs and names Alice's key", stranger, alices_key.id()),
        ("Alice signs and names an unknown key", OWNER, human_key("alice", stranger).id()),
    ] {
        let approval = approval_signed_by(&world, challenge, signer, key_id);
        assert_eq!(world.refused(record(&approval)), Refusal::BadAssertion, "{case}");
    }
    let approval = approval_signed_by(&world, challenge, OWNER, alices_key.id());
    let command = world.decision_by(digest, vec![approval]);
    world.ok(command);
}

#[test]
fn m1_i12_refuses_an_approver_who_was_excluded_after_the_challenge() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let command = record(&approval);
    let before = world.state.clone();
    let governance = world.governance_mut();
    let identity = governance.subjects.get_mut(&id("alice")).expect("must be enrolled");
    identity.revoked_at = Some(START);
    assert_eq!(world.refused(command.clone()), Refusal::ApproverExcluded);
    // The governor is now a client of Alice.
    world.state = before.clone();
    let governance = world.governance_mut();
    let identity = governance.subjects.get_mut(&id("governor")).expect("must be enrolled");
    identity.person = Some(id("alice"));
    assert_eq!(world.refused(command.clone()), Refusal::ApproverExcluded);
    world.state = before;
    world.ok(command);
}

#[test]
fn bounds_the_open_challenges_of_an_intent() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenges = (0..limits::CHALLENGES_PER_INTENT_MAX).map(|_| world.challenge(digest, &alice));
    let first = challenges.collect::<Vec<_>>()[0];
    let one_too_many = world.challenge_command(digest, &alice);
    assert_eq!(world.refused(one_too_many), Refusal::LimitExceeded);
    let change = revoke(&world, "agent");
    let other = world.freeze_change(change);
    world.challenge(other, &alice);
    // The decision releases the challenges of the first intent only.
    let approval = world.approve(first, &mut alice);
    let command = world.decision_by(digest, vec![approval]);
    world.ok(command);
    assert_eq!(world.state.authority.challenges.len(), 1);
    assert!(matches!(
        world.state.authority.challenges.values().next(),
        Some(challenge) if challenge.binding.intent_digest == other
    ));
}

#[test]
fn refuses_too_many_approvals_before_checking_them() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let many = vec![approval.clone(); limits::CHALLENGES_PER_INTENT_MAX + 1];
    let command = world.human_authorization(digest, many);
    assert_eq!(world.refused(command), Refusal::LimitExceeded);
    let most = vec![approval.clone(); limits::CHALLENGES_PER_INTENT_MAX];
    let command = world.human_authorization(digest, most);
    assert_eq!(world.refused(command), Refusal::NotCanonical);
    let mut longest = approval.clone();
    longest.signature.0 = vec![b' '; limits::ASSERTION_PART_LEN_MAX];
    let command = world.human_authorization(digest, vec![longest]);
    assert_eq!(world.refused(command), Refusal::BadAssertion);
    for part in 0..3 {
        let mut long = approval.clone();
        let parts = [&mut long.authenticator_data, &mut long.client_data_json, &mut long.signature];
        let [data, client, signature] = parts;
        [data, client, signature][part].0 = vec![b' '; limits::ASSERTION_PART_LEN_MAX + 1];
        let command = world.human_authorization(digest, vec![long]);
        assert_eq!(world.refused(command), Refusal::LimitExceeded, "part {part}");
    }
}

/// An approval repeats the flags and counter of its assertion.
#[test]
fn refuses_flags_or_a_counter_that_differ_from_the_signed_ones() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    type Change = fn(&mut HumanApproval);
    let changes: [Change; 3] = [|a| a.user_presence_flags |= 0x08, |a| a.user_presence_flags = 0, |a| a.counter += 1];
    for change in changes {
        let mut other = approval.clone();
        change(&mut other);
        assert_eq!(world.refused(record(&other)), Refusal::BadAssertion);
    }
    let Acceptance::Authorized(_) = ({
        let command = world.decision_by(digest, vec![approval]);
        world.ok(command)
    }) else {
        panic!("the intent must be decided");
    };
}

#[test]
fn refuses_a_challenge_for_an_unknown_or_decided_intent() {
    let (mut world, digest) = world_awaiting_approval();
    let unknown = world.challenge_command(IntentDigest(Digest::ZERO), &alice());
    assert_eq!(world.refused(unknown), Refusal::UnknownIntent);
    world.decide(digest);
    let late = world.challenge_command(digest, &bob());
    assert_eq!(world.refused(late), Refusal::AlreadySpent);
}

/// Approvals are sorted by challenge in the command and by person in the record.
#[test]
fn a_decision_lists_its_approvers_by_name() {
    let mut world = World::new();
    let (mut alice, mut bob) = (alice(), bob());
    for subject in ["other", "agent", "other", "agent", "other", "agent"] {
        let change = revoke(&world, subject);
        let digest = world.freeze_change(change);
        let [one, two] = [&alice, &bob].map(|person| world.challenge(digest, person));
        let approvals = [world.approve(one, &mut alice), world.approve(two, &mut bob)];
        let digests: Vec<_> = approvals.iter().map(HumanApproval::digest).collect();
        let command = world.decision_by(digest, approvals.to_vec());
        world.ok(command);
        let Some(redlatch_types::event::Event::Authorized { authorization: body }) = world.events.last() else {
            panic!("the intent must be decided");
        };
        let redlatch_types::event::DecisionBasis::Human { decision, approvals: recorded } = &body.basis else {
            panic!("{:?}", body.basis);
        };
        assert_eq!(decision.approvers, [id("alice"), id("bob")]);
        assert_eq!(decision.human_approval_digests, digests);
        assert_eq!(recorded[..], approvals);
    }
}

#[test]
fn a_repeated_challenge_request_returns_the_first_challenge() {
    let (mut world, digest) = world_awaiting_approval();
    let command = world.challenge_command(digest, &alice());
    let first = world.ok(command.clone());
    let again = world.apply(command);
    assert_eq!((again.reply, again.events), (Ok(first), vec![]));
    assert_eq!(world.state.authority.challenges.len(), 1);
    // A withdrawal removes the challenges of its intent.
    let payload = Withdrawal { intent_digest: digest, reason: Text::default() };
    let payload = payload.to_canonical();
    let record = world.envelope_record("governor", &payload);
    let envelope = Envelope::sign(world.scope(), &key(GOVERNOR), &record);
    world.ok(RawCommand::Withdraw { envelope, payload: Bytes(payload) });
    assert!(world.state.authority.challenges.is_empty());
}

/// A client of another person has the same restrictions as that person.
#[test]
fn m1_i12_m1_l7_refuses_approvers_with_another_role_in_the_intent() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let proposal = world.change(change);
    let command = world.freeze_command(OWNER, "alice", &proposal);
    let digest = world.freeze(command);
    let governance = world.governance_mut();
    let identity = governance.subjects.get_mut(&id("alice")).expect("must be enrolled");
    identity.person = Some(id("carol"));
    let command = world.challenge_command(digest, &alice());
    assert_eq!(world.refused(command), Refusal::ApproverExcluded);
    // The governor acts for Alice, who is promoted.
    let governance = world.governance_mut();
    let identity = governance.subjects.get_mut(&id("governor")).expect("must be enrolled");
    identity.person = Some(id("alice"));
    let payload = world.promotion(|p| {
        p.replaces = None;
        p.grant.subject_id = id("alice");
        p.grant.max_tier = Tier::A1;
    });
    assert_eq!(world.refused_change(payload), Refusal::SelfAuthorization);
}
