//! A higher mode needs a proven rollback, and a drill costs no agent anything.

use redlatch_journal::evidence::DRILL_BRANCH;

use super::*;

/// Persons decide everything. The agent is measured, and a rollback is all that a higher mode lacks.
fn gated() -> World {
    let mut world = World::with_rule(|_| {});
    world.make_change(mode_at(Mode::HumanGated, 0));
    for commit in 1..=3 {
        world.land_judged(&world.case_proposal(commit), ReviewVerdict::Approve);
    }
    world.measure("agent");
    world
}

fn to_policy(world: &World) -> ActionPayload {
    mode_at(Mode::PolicyAutonomous, world.now() + MINUTE)
}

fn freeze_on(world: &mut World, subject: &str, branch: &str, commit: u8) -> IntentDigest {
    let proposal = ActionProposal { applicable_grant_id: None, ..world.proposal("other", branch, NO_COMMIT, commit) };
    world.freeze_as(subject, &proposal).unwrap()
}

fn land_on(world: &mut World, subject: &str, branch: &str, commit: u8) -> IntentDigest {
    let intent = freeze_on(world, subject, branch, commit);
    world.finish_approved(intent)
}

/// A stop orders the rollback of a landing, and the gate answers.
fn roll_back(world: &mut World, outbox: &mut Outbox, intent: IntentDigest, outcome: OutcomeKind) {
    let latch = world.latch(outbox.red_with_rollback(world, &RedScope::Intent(intent), intent));
    world.stop(latch);
    let order = world.state.authority.rollbacks.values().next().unwrap().order.clone();
    let head = if outcome == OutcomeKind::Done { &order.old } else { &order.new };
    world.ok(world.rollback_report(&order, outcome, head, GATE));
}

/// An operator's drill, with its reset. Every higher mode needs one.
pub(super) fn prove_rollback(world: &mut World) {
    let proposal = ActionProposal {
        applicable_grant_id: None,
        asks_persons: Some(true),
        ..world.proposal("other", DRILL_BRANCH, NO_COMMIT, 99)
    };
    let drill = world.freeze_as("governor", &proposal).unwrap();
    world.finish_approved(drill);
    roll_back(world, &mut Outbox::new(), drill, OutcomeKind::Done);
    reset_all(world);
}

fn has_refused_work(world: &World) -> bool {
    !world.state.authority.declined.repositories.is_empty()
}

#[test]
fn m1_n29_a_higher_mode_needs_a_rollback_that_is_done_and_reset() {
    let mut world = gated();
    let mut outbox = Outbox::new();
    assert_eq!(missing(&mut world, to_policy), MissingEvidence::Rollback);
    assert!(MissingEvidence::Rollback.to_string().contains("redlatch red drill"));
    world.make_change(world.amendment(|it| it.allowed_autonomy_modes.push(Mode::FullAutonomy)));
    assert_eq!(missing(&mut world, |it| mode_at(Mode::FullAutonomy, it.now() + MINUTE)), MissingEvidence::Rollback);

    let failed = land_on(&mut world, "governor", "refs/heads/other", 8);
    roll_back(&mut world, &mut outbox, failed, OutcomeKind::Failed);
    reset_all(&mut world);
    assert_eq!(missing(&mut world, to_policy), MissingEvidence::Rollback);

    let drill = land_on(&mut world, "governor", DRILL_BRANCH, 9);
    roll_back(&mut world, &mut outbox, drill, OutcomeKind::Done);
    assert_eq!(world.state.authority.evidence_for(&to_policy(&world), true), Err(MissingEvidence::Rollback));
    reset_all(&mut world);
    propose(&mut world, to_policy).unwrap();
    assert_replays(&world);

    recover(&mut world, |_| {}).unwrap();
    assert_eq!(world.state.authority.evidence_for(&to_policy(&world), true), Err(MissingEvidence::Rollback));
}

#[test]
fn a_drill_changes_no_record_measurement_or_grant_and_refuses_no_work() {
    let mut world = gated();
    world.measure("reviewer");
    let facts = |world: &World| {
        let standings = world.ledger().cases.track_records(&world.state.authority);
        (standings, world.state.authority.evidence.measurement_requests.clone())
    };
    let before = facts(&world);
    let drill = freeze_on(&mut world, "governor", DRILL_BRANCH, 9);
    assert_eq!(world.seal_verdict(drill, ReviewVerdict::Approve), Err(Refusal::WrongState));
    world.finish_approved(drill);
    roll_back(&mut world, &mut Outbox::new(), drill, OutcomeKind::Done);
    reset_all(&mut world);
    assert_eq!(facts(&world), before);
    assert!(!has_refused_work(&world) && world.state.authority.rollbacks.is_empty());
}

#[test]
fn an_agent_goes_on_landing_during_the_stop_of_a_drill() {
    let mut world = gated();
    let drill = land_on(&mut world, "governor", DRILL_BRANCH, 9);
    roll_back(&mut world, &mut Outbox::new(), drill, OutcomeKind::Done);
    land_on(&mut world, "agent", MAIN, 10);
}

#[test]
fn the_rollback_of_an_agents_landing_on_the_scratch_branch_is_an_error() {
    let mut world = gated();
    let intent = land_on(&mut world, "agent", DRILL_BRANCH, 9);
    roll_back(&mut world, &mut Outbox::new(), intent, OutcomeKind::Done);
    assert_eq!(numbers(&world, "agent"), [4, 4, 1]);
    assert!(has_refused_work(&world) && world.state.authority.evidence.measurement_requests.is_empty());
}

#[test]
fn an_operators_landing_on_another_branch_is_no_drill() {
    for branch in [MAIN, "refs/heads/redlatch-drill-2"] {
        let mut world = gated();
        let intent = land_on(&mut world, "governor", branch, 9);
        roll_back(&mut world, &mut Outbox::new(), intent, OutcomeKind::Done);
        assert!(has_refused_work(&world), "{branch}");
    }
}
