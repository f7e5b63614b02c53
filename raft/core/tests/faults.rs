//! Late, repeated and stale commands, and approvals of another text than the one on the screen.

use proptest::prelude::*;
use redlatch_journal::{EntryId, State};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, DecisionBasis, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

#[test]
fn a_capability_stays_spent_however_late_it_comes_again() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (id, marker) = world.commit(digest);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let done = world.outcome(id, marker, OutcomeKind::Done, 7);
    world.ok(done);
    let Some(capability) = world.events.iter().find_map(|event| match event {
        Event::Authorized { authorization: body } => Some(body.capability_id),
        _ => None,
    }) else {
        panic!("the intent must be decided");
    };
    for later in [0, 40 * MINUTE, 24 * 60 * MINUTE, 60 * 60 * MINUTE] {
        world.tick(world.now() + later);
        let again = world.apply(RawCommand::Prepare { intent_digest: digest, capability_id: capability });
        assert_eq!(again.events, [], "{later} later");
        let commit = world.apply(RawCommand::Commit(id));
        assert_eq!(commit.events, [], "{later} later");
    }
    let spent = world.events.iter();
    let spent = spent.filter(|event| matches!(event, Event::Prepared { .. }));
    assert_eq!(spent.count(), 1);
}

/// A leader that was paused proposes a command that is no longer valid.
#[test]
fn judges_a_late_command_at_its_position_in_the_journal() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let number = world.state.authority.clock.tick.next();
    let time = world.now() + 3 * MINUTE;
    let tick = RawCommand::Tick { tick: number, readings: world.readings(&[(1, time), (2, time)]) };
    // The old leader saw the transaction expire. The new leader committed it in time.
    world.tick(world.now() + 1_000);
    world.ok(RawCommand::Commit(id));
    let abort = RawCommand::Abort { transaction_id: id, reason: AbortReason::Expired };
    assert_eq!(world.refused(abort), Refusal::WrongState);
    assert_eq!(world.refused(tick), Refusal::WrongState);
    let red = Outbox::new().red(&world, &RedScope::Subject(subject_id("other")));
    let latch = world.latch(red);
    let attempt = world.attempt(latch);
    world.stop(latch);
    let store = RawCommand::StoreSafetyIntent(Box::new(attempt));
    assert_eq!(world.refused(store), Refusal::StaleLatchClaim);
}

fn subject_id(text: &str) -> SubjectId {
    id(text)
}

#[test]
fn refuses_an_approval_of_another_text() {
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let command = record(&approval);
    let honest = world.state.clone();
    // The screen showed another text.
    let stored = world.state.authority.challenges.get_mut(&challenge);
    let screen_text = &mut stored.expect("the challenge must be open").canonical_summary.0;
    screen_text.push(b' ');
    assert_eq!(world.refused(command.clone()), Refusal::BadAssertion);
    // Any change gives another intent, and this approval does not count for it.
    world.state = honest;
    let change = revoke(&world, "agent");
    let other = world.freeze_change(change);
    assert_ne!(other, digest);
    assert_eq!(world.ok(command), Acceptance::ApprovalRecorded(digest));
    let reused = world.human_authorization(other, Vec::new());
    assert_eq!(world.refused(reused), Refusal::InsufficientQuorum);
    let command = world.human_authorization(digest, Vec::new());
    world.ok(command);
}

#[test]
fn an_approval_is_void_after_a_change_of_epoch_policy_or_mode() {
    type Change = fn(&mut redlatch_journal::authority::Governance);
    let changes: [(Change, Refusal); 5] = [
        (|g| g.organism_epoch += 1, Refusal::EpochFenced),
        (|g| g.epoch.autonomy_epoch = g.epoch.autonomy_epoch.next(), Refusal::EpochFenced),
        (|g| g.epoch.active_mode = Mode::HumanGated, Refusal::EpochFenced),
        (|g| g.constitution.human_approvals_required = 2, Refusal::EpochFenced),
        (
            |g| {
                let key = g.human_keys.values_mut().find(|k| k.key.subject_id == id("alice"));
                key.expect("must be enrolled").key.revoked_at = Some(START);
            },
            Refusal::InsufficientQuorum,
        ),
    ];
    let (mut world, digest) = world_awaiting_approval();
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let command = world.decision_by(digest, vec![approval]);
    let honest = world.state.clone();
    for (at, (change, expected)) in changes.into_iter().enumerate() {
        world.state = honest.clone();
        change(world.governance_mut());
        // The intent is a revocation, which would return in the new epoch.
        world.state.authority.revocations.clear();
        assert_eq!(world.refused(command.clone()), expected, "change {at}");
    }
    world.state = honest;
    world.ok(command);
}

#[test]
fn the_approver_is_the_owner_of_the_signing_key() {
    let (mut world, digest) = world_awaiting_approval();
    let (mut alice, mut bob) = (alice(), bob());
    let challenge = world.challenge(digest, &alice);
    // Bob's authenticator answers Alice's challenge, in his own name and in hers.
    let as_himself = world.approve(challenge, &mut bob);
    let (hers, his) = (human_key("alice", OWNER), human_key("bob", DEPUTY));
    let as_her = HumanApproval { key_id: hers.id(), ..as_himself.clone() };
    let with_her_key = HumanApproval { public_key: hers.public_key, ..as_her.clone() };
    for approval in [as_himself, as_her, with_her_key] {
        assert_eq!(world.refused(record(&approval)), Refusal::BadAssertion);
    }
    let honest = world.approve(challenge, &mut alice);
    let renamed = HumanApproval { key_id: his.id(), ..honest.clone() };
    assert_eq!(world.refused(record(&renamed)), Refusal::BadAssertion);
    let command = world.decision_by(digest, vec![honest]);
    world.ok(command);
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("the intent must be decided");
    };
    let DecisionBasis::Human { decision, .. } = &body.basis else {
        panic!("{:?}", body.basis);
    };
    assert_eq!(decision.approvers, [id("alice")]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// One of three clocks shows any time from 1970 to 2106. State time neither goes back nor runs
    /// ahead of the honest clocks, and expired records stay expired.
    #[test]
    fn no_clock_makes_an_expired_record_valid_again(
        script in proptest::collection::vec((0u8..3, any::<u64>()), 1..12),
    ) {
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
        let id = world.prepare(digest);
        let mut honest = world.now() + limits::PREPARE_TTL_MS;
        world.tick(honest);
        for (faulty_clock, wrong_time) in script {
            honest += 7;
            let clocks = [1u8, 2, 3].map(|node| match node == faulty_clock + 1 {
                true => (node, wrong_time),
                false => (node, honest),
            });
            let before = world.now();
            let number = world.state.authority.clock.tick.next();
            let readings = world.readings(&clocks);
            world.ok(RawCommand::Tick { tick: number, readings });
            prop_assert!(world.now() >= before);
            prop_assert!(world.now() <= honest);
            prop_assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::Expired);
        }
    }
}

#[test]
fn a_change_of_leader_does_not_extend_a_lifetime() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let id = world.prepare(digest);
    let end = world.now() + limits::PREPARE_TTL_MS;
    for term in 2..5 {
        // A new leader, a restart, and more ticks.
        let at = EntryId { term, leader: term, index: 100 + term };
        world.state.apply(at, &[RawCommand::Checkpoint.to_canonical()]);
        world.state = State::from_bytes(&world.state.to_bytes()).expect("a snapshot must decode");
        world.tick(world.now() + limits::PREPARE_TTL_MS / 4);
    }
    let before = world.state.clone();
    world.tick(end - 1);
    world.ok(RawCommand::Commit(id));
    world.state = before;
    world.tick(end);
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::Expired);
}

/// Checks that a command is accepted until the last millisecond before `end` and refused from then
/// on.
fn check_expires_at(world: &mut World, command: &RawCommand, end: u64, refusal: Refusal) {
    let before = world.state.clone();
    world.tick(end - 1);
    let last = world.apply(command.clone());
    assert!(last.reply.is_ok(), "{:?} in the last valid millisecond", last.reply);
    world.state = before.clone();
    world.tick(end);
    assert_eq!(world.refused(command.clone()), refusal);
    world.state = before;
}

/// Only the time in the journal's entries counts. So a record expires at the same millisecond on
/// every replica.
#[test]
fn every_record_expires_at_its_exact_millisecond() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorize_with_longest_verdict = |world: &mut World, digest| {
        let mut green = world.green_record(digest);
        green.expires_at = green.issued_at + limits::VERDICT_TTL_MS_MAX;
        let votes = (0..3).map(|v| world.vote(digest, v, VoteVerdict::Approve));
        let votes = votes.collect();
        RawCommand::Authorize(Box::new(world.authorization_with_votes(digest, green, votes)))
    };
    // The decision needs a live verdict.
    let authorization = authorize_with_longest_verdict(&mut world, digest);
    let end = world.now() + limits::VERDICT_TTL_MS_MAX;
    check_expires_at(&mut world, &authorization, end, Refusal::Expired);
    // PREPARE and COMMIT need a live verdict.
    let capability = world.authorize(digest);
    let end = world.now() + 5 * MINUTE;
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    check_expires_at(&mut world, &prepare, end, Refusal::Expired);
    let id = match world.ok(prepare) {
        Acceptance::Prepared(id) => id,
        other => panic!("{other:?}"),
    };
    let end = world.now() + limits::PREPARE_TTL_MS;
    check_expires_at(&mut world, &RawCommand::Commit(id), end, Refusal::Expired);
    let Acceptance::Committed(marker) = world.ok(RawCommand::Commit(id)) else {
        panic!("the transaction must be committed");
    };
    // The claim must come before the effect's deadline.
    let claim = world.claim(id, marker);
    let end = world.now() + 10 * MINUTE;
    check_expires_at(&mut world, &claim, end, Refusal::EffectLapsed);
    // An attempt at a stop must be prepared before it expires.
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let attempt = world.store_attempt(latch);
    let end = world.now() + limits::SAFETY_ATTEMPT_TTL_MS;
    let command = world.capability_command(&attempt, ACTUATOR);
    check_expires_at(&mut world, &command, end, Refusal::Expired);
}

#[test]
fn a_challenge_expires_at_its_exact_millisecond() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let mut proposal = world.change(change);
    proposal.expires_at = world.now() + 3 * limits::HOUR_MS;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let digest = world.freeze(command);
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let end = world.now() + limits::CHALLENGE_TTL_MS;
    let before = world.state.clone();
    world.tick(end - 1);
    let last = world.decision_by(digest, vec![approval.clone()]);
    world.ok(last);
    world.state = before;
    world.tick(end);
    assert_eq!(world.refused(record(&approval)), Refusal::UnknownChallenge);
}
