//! Rule 3: what ends a request, and what a request outlives.

use super::super::rollback::stop_and_undo;
use super::*;

/// The phases of a request that persons decide, before its claim.
const UNCLAIMED: [&str; 10] =
    ["list", "build", "request_check", "checks", "freeze", "persons", "authorize", "prepare", "commit", "claim"];

/// A request that persons decide, in this phase.
fn request_in(phase: &str) -> (World, Digest) {
    let mut world = World::with_queue();
    let request = world.ask(UNGRANTED, 2);
    world.carry_to(request, phase);
    (world, request)
}

/// The next command for the request's intent, if that is decided.
fn next_command(world: &World, request: Digest) -> Option<RawCommand> {
    Some(world.after_decision(world.entry(request).intent?)?.1)
}

#[test]
pub(crate) fn a_red_ends_the_requests_in_its_scope_at_each_step_and_no_reset_restores_them() {
    for (scope, of_bystander) in
        [("subject:other", "landed"), ("repository:repo", "stopped"), ("everything", "stopped")]
    {
        for phase in UNCLAIMED {
            let (mut world, request) = request_in(phase);
            let (bystander, late) = (world.ask("agent", 4), next_command(&world, request));
            let latch = world.latch(Outbox::new().red(&world, &id(scope)));
            assert_eq!(world.phase(request), "stopped", "{scope} at {phase}");
            assert_eq!(world.state.authority.open_intents_of(&id(UNGRANTED)), 0);
            assert_eq!(world.ask_with(UNGRANTED, 2, |_| {}), Err(Refusal::RedLatched));
            world.stop(latch);
            assert_eq!(world.ask_with(UNGRANTED, 2, |_| {}), Err(Refusal::Frozen));
            world.carry_to(bystander, of_bystander);
            world.make_change(reset(&[1]));
            assert!(world.state.authority.queue.is_empty());
            assert!(late.is_none_or(|it| world.apply(it).reply.is_err()), "{scope} at {phase}");
            let again = world.ask(UNGRANTED, 2);
            assert!(world.carry_to(again, "landed").contains("persons"));
            assert_replays(&world);
        }
    }
}

#[test]
fn a_red_on_its_gate_class_or_mission_ends_a_request() {
    for (scope, phase) in
        [("subject:gate", "stopped"), ("action:land", "stopped"), ("mission:m1", "stopped"), ("mission:m9", "list")]
    {
        let mut world = World::with_queue();
        world.start_mission(brief());
        let request = world.ask_with("agent", 2, |it| it.mission_id = Some(WORK.id())).unwrap();
        world.latch(Outbox::new().red(&world, &id(scope)));
        assert_eq!(world.phase(request), phase, "{scope}");
    }
}

#[test]
fn a_claimed_landing_ends_only_with_its_outcome() {
    for (outcome, head, end) in [
        (OutcomeKind::Done, BASE + 2, "landed"),
        (OutcomeKind::Failed, BASE, "stopped"),
        (OutcomeKind::OutcomeUnknown, BASE, "not_moved"),
    ] {
        let (mut world, request) = request_in("outcome");
        let Some(Event::EffectClaimed { transaction_id: transaction, marker, .. }) = world.events.last().cloned()
        else {
            panic!("no claim")
        };
        assert_eq!(world.end_request("gate", request, RequestEnd::Refused), Err(Refusal::WrongState));
        world.tick(world.now() + DAY_MS);
        world.latch(Outbox::new().red(&world, &RedScope::Everything));
        assert_eq!(world.phase(request), "outcome");
        world.ok(world.outcome(transaction, marker, outcome, head));
        assert_eq!(world.phase(request), end);
    }
}

#[test]
fn after_a_rollback_the_queue_is_built_and_approved_again_without_the_undone_commit() {
    let mut world = World::with_queue();
    let undone = world.ask("worker", 2);
    world.carry_to(undone, "landed");
    let [first, second, approved] = [("agent", 4), ("fallback", 8), (UNGRANTED, 16)].map(|it| world.ask(it.0, it.1));
    world.carry_to(first, "commit");
    world.carry_to(second, "behind");
    world.carry_to(approved, "behind");
    let source = world.end_of(undone).intent.unwrap();
    let order = stop_and_undo(&mut world, &mut Outbox::new(), &RedScope::Intent(source), source).remove(0);
    assert_eq!([first, second, approved].map(|it| world.carry_to(it, "reserved")), ["drop", "", "drop"]);
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    for request in [first, second, approved] {
        assert_eq!(world.carry_to(request, "freeze"), "build request_check checks");
        assert_eq!(world.carry_to(request, "landed").contains("persons"), request == approved);
    }
    assert_eq!(world.main_head(), BASE + 4 + 8 + 16);
    assert_replays(&world);
}

#[test]
fn a_revocation_or_a_new_key_ends_a_request() {
    for change in [
        SubjectPayload::Revoke(id(UNGRANTED)),
        SubjectPayload::Rotate(new_subject(UNGRANTED, NEW_KEY)),
        SubjectPayload::Revoke(id("gate")),
    ] {
        for phase in ["build", "commit", "claim"] {
            let (mut world, request) = request_in(phase);
            let late = next_command(&world, request);
            world.make_change(ActionPayload::SubjectChange(Box::new(change.clone())));
            assert_eq!(world.phase(request), "revoked");
            assert!(late.is_none_or(|it| world.apply(it).reply.is_err()));
            assert_replays(&world);
        }
    }
}

#[test]
fn after_a_harmful_change_of_the_organism_a_request_goes_on_without_its_approval() {
    for phase in UNCLAIMED {
        let (mut world, request) = request_in(phase);
        let late = next_command(&world, request);
        world.make_change(enrol(ClientIdentity { actor_kind: ActorKind::Runner, ..new_subject("new", NEW_KEY) }));
        world.carry_to(request, "persons");
        assert!(late.is_none_or(|it| world.apply(it).reply.is_err()), "{phase}");
        world.carry_to(request, "landed");
        assert_replays(&world);
    }
}

#[test]
fn a_changed_check_runs_again() {
    let (mut world, request) = request_in("freeze");
    world.make_change(world.amendment(|it| it.checks[0].time_limit_seconds += 1));
    assert_eq!(world.carry_to(request, "freeze"), "build request_check checks");
}

#[test]
fn a_recovery_ends_the_requests_of_the_backup() {
    for phase in ["build", "authorize", "claim"] {
        let (mut world, request) = request_in(phase);
        let backup = Backup::of(&world);
        world.carry_to(request, "landed");
        backup.recover(&mut world, |_| {});
        assert_eq!(world.phase(request), "stopped");
        assert_replays(&world);
    }
}

#[test]
fn a_request_expires_on_time_and_a_committed_one_loses_its_claim() {
    for (phase, lifetime, end) in [
        ("build", DAY_MS, "expired"),
        ("persons", DAY_MS, "expired"),
        ("commit", DAY_MS, "expired"),
        ("claim", QUEUE_EFFECT_DEADLINE_MS, "drop"),
    ] {
        let (mut world, request) = request_in(phase);
        world.tick(world.now() + lifetime - 1);
        assert_eq!(world.phase(request), phase);
        world.tick(world.now() + 1);
        assert_eq!(world.phase(request), end);
        assert_replays(&world);
    }
}

#[test]
fn the_agent_a_person_and_the_gate_each_end_a_request_for_their_own_causes() {
    use RequestEnd::{Refused, Removed, SentBack, Withdrawn};
    let (prepared, request) = request_in("commit");
    let allowed =
        [(UNGRANTED, Withdrawn), ("alice", Withdrawn), ("alice", Removed), ("alice", SentBack), ("gate", Refused)];
    for subject in [UNGRANTED, "agent", "alice", "gate"] {
        for cause in RequestEnd::ALL {
            let mut world = World::at(prepared.state.authority.clone(), 1 << 32);
            let is_allowed = allowed.contains(&(subject, *cause));
            assert_eq!(world.end_request(subject, request, *cause).is_ok(), is_allowed, "{subject} {cause}");
            assert_eq!(world.apply(next_command(&prepared, request).unwrap()).reply.is_err(), is_allowed);
        }
    }
}

#[test]
fn the_withdrawal_of_an_intent_ends_its_request_and_its_review() {
    let (mut world, request) = request_in("authorize");
    let payload = Withdrawal { intent_digest: world.intent_of(request), reason: Text::default() }.to_canonical();
    let record = world.envelope_record(UNGRANTED, &payload);
    world.ok(RawCommand::Withdraw {
        envelope: Envelope::sign(world.scope(), &key(OTHER_AGENT), &record),
        payload: Bytes(payload),
    });
    assert_eq!(world.phase(request), "withdrawn");
    assert_eq!(world.state.authority.open_intents_of(&id(UNGRANTED)), 0);
    assert_replays(&world);
}

#[test]
fn after_commit_only_the_gate_ends_a_request_and_then_cannot_claim_it() {
    let (mut world, request) = request_in("claim");
    let (next, claim) = (world.ask("agent", 4), next_command(&world, request).unwrap());
    assert_eq!(world.end_request(UNGRANTED, request, RequestEnd::Withdrawn), Err(Refusal::WrongState));
    assert_eq!(world.end_request("alice", request, RequestEnd::Removed), Err(Refusal::WrongState));
    world.end_request("gate", request, RequestEnd::Refused).unwrap();
    assert_eq!(world.refused(claim), Refusal::UnknownTransaction);
    world.carry_to(next, "landed");
    assert_eq!(world.main_head(), BASE + 4);
    assert_replays(&world);
}

/// The gate reports that the push of its last claim has died.
fn fail_push(world: &mut World) {
    let claim = world.events.iter().rfind(|it| matches!(it, Event::EffectClaimed { .. })).cloned();
    let Some(Event::EffectClaimed { transaction_id: transaction, marker, .. }) = claim else { panic!("no claim") };
    world.ok(world.outcome(transaction, marker, OutcomeKind::Failed, BASE));
}

#[test]
fn a_push_that_dies_is_decided_again_a_few_times() {
    let (mut world, request) = request_in("outcome");
    for _ in 0..REQUEST_PUSH_RETRIES_MAX {
        fail_push(&mut world);
        let phases = world.carry_to(request, "outcome");
        assert!(phases.contains("authorize") && !phases.contains("persons"), "{phases}");
    }
    fail_push(&mut world);
    assert_eq!(world.phase(request), "not_moved");
    assert_replays(&world);
}

#[test]
fn a_push_that_dies_is_not_repeated_in_a_later_epoch() {
    let (mut world, request) = request_in("outcome");
    world.make_change(revoke(&world, "agent"));
    fail_push(&mut world);
    assert_eq!(world.phase(request), "not_moved");
}

#[test]
fn an_agent_withdraws_a_request_after_its_push_has_died() {
    let (mut world, request) = request_in("outcome");
    fail_push(&mut world);
    world.end_request(UNGRANTED, request, RequestEnd::Withdrawn).unwrap();
    assert_eq!(world.phase(request), "withdrawn");
    assert_replays(&world);
}

#[test]
fn the_close_of_its_mission_ends_a_request() {
    let mut world = World::with_queue();
    world.start_mission(brief());
    let request = world.ask_with("agent", 2, |it| it.mission_id = Some(WORK.id())).unwrap();
    world.act(WORK, MissionAct::GiveUp(Text::lossy("it cannot work")));
    assert_eq!(world.phase(request), "refused");
}
