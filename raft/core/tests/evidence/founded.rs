//! An evidence rule that the kernel requires.

use super::*;

fn requirement(world: &World, is_required: bool) -> RawCommand {
    let mut act = next_root_act(world);
    act.kernel.evidence_rule_required = is_required;
    sealed_root_act(world, &act, ROOT)
}

fn require_rule(world: &mut World, is_required: bool) {
    world.ok(requirement(world, is_required));
    reset_all(world);
}

fn with_required_rule() -> World {
    with_required_rule_at(LATEST_LEVEL)
}

fn with_required_rule_at(level: u64) -> World {
    let mut world = World::with_measurers_at(level);
    assert_eq!(world.refused(requirement(&world, true)), Refusal::KernelFloor, "there is no rule yet");
    world.make_change(rule_change(|_| {}));
    require_rule(&mut world, true);
    world.make_change(world.amendment(|it| it.allowed_autonomy_modes.push(Mode::FullAutonomy)));
    world
}

fn to_full(world: &World) -> ActionPayload {
    mode_at(Mode::FullAutonomy, world.now() + MINUTE)
}

/// A stop orders the rollback of a new landing, and the gate answers.
fn drill(world: &mut World, outbox: &mut Outbox, commit: u8, outcome: OutcomeKind) {
    let intent = world.land_cases([commit])[0];
    let latch = world.latch(outbox.red_with_rollback(world, &RedScope::Intent(intent), intent));
    world.stop(latch);
    let order = world.state.authority.rollbacks.values().next().unwrap().order.clone();
    let head = if outcome == OutcomeKind::Done { &order.old } else { &order.new };
    world.ok(world.rollback_report(&order, outcome, head, GATE));
}

#[test]
fn persons_remove_a_required_rule_only_after_the_root_has_lifted_it() {
    let mut world = with_required_rule();
    for removal in [ActionPayload::EvidenceChange(None), world.amendment(|it| it.evidence = None)] {
        assert_eq!(world.refused_change(removal), Refusal::KernelFloor);
    }
    world.make_change(rule_change(|it| it.canary_actions = 9));
    require_rule(&mut world, false);
    world.make_change(ActionPayload::EvidenceChange(None));
    assert_replays(&world);
}

#[test]
fn the_report_on_the_highest_tier_lists_a_missing_rollback_once() {
    let world = with_required_rule();
    let mut grant = world.held_grant("agent").grant.clone();
    grant.max_tier = Tier::A4;
    let lacks = world.ledger().cases.next_tier(&world.state.authority, &grant).unwrap().missing;
    assert_eq!(lacks.iter().filter(|it| **it == MissingEvidence::Rollback).count(), 1, "{lacks:?}");
}

#[test]
fn a_kernel_requires_only_a_present_rule() {
    for has_rule in [true, false] {
        let mut genesis = development_genesis();
        genesis.kernel.evidence_rule_required = true;
        genesis.constitution.evidence = has_rule.then(|| Box::new(EvidenceRequirements::new(Vec::new())));
        assert_eq!(World::before_genesis().apply(seal_genesis(&production(genesis))).reply.is_ok(), has_rule);
    }
}

#[test]
fn a_recovery_requires_the_rule_only_from_its_level_on() {
    for (level, is_accepted) in [(FOUNDED_RULE_LEVEL, true), (FOUNDED_RULE_LEVEL - 1, false)] {
        let mut world = World::with_measurers_at(level);
        world.make_change(rule_change(|_| {}));
        let plain = recovery_act(&world, |_| {});
        let mut act = plain.record().clone();
        act.kernel.evidence_rule_required = true;
        let act = Envelope::sign(*plain.scope(), &key(ROOT), &act).open().unwrap();
        assert_eq!(world.state.begin_history(&act).is_ok(), is_accepted, "{level}");
    }
}

#[test]
fn m1_i11_full_autonomy_needs_a_completed_rollback_and_a_tested_release() {
    assert_needs_rollback_and_release(with_required_rule(), &MissingEvidence::Rollback);
}

#[test]
fn at_level_10_only_the_required_rule_asks_for_a_rollback() {
    assert_needs_rollback_and_release(with_required_rule_at(FOUNDED_RULE_LEVEL), &MissingEvidence::Drill);
}

fn assert_needs_rollback_and_release(mut world: World, no_rollback: &MissingEvidence) {
    let mut outbox = Outbox::new();
    drill(&mut world, &mut outbox, 8, OutcomeKind::Failed);
    reset_all(&mut world);
    assert_eq!(missing(&mut world, to_full), *no_rollback);
    drill(&mut world, &mut outbox, 9, OutcomeKind::Done);
    assert_eq!(world.state.authority.evidence_for(&to_full(&world), true), Err(no_rollback.clone()));
    reset_all(&mut world);
    assert_eq!(missing(&mut world, to_full), MissingEvidence::TestedRelease);

    for commit in 1..=7 {
        world.land_judged(&world.case_proposal(commit), ReviewVerdict::Approve);
    }
    regrant(&mut world, |it| (it.mode, it.restorable_tier) = (Mode::FullAutonomy, None));
    world.open_release(&release_manifest());
    assert_eq!(missing(&mut world, to_full), MissingEvidence::TestNotRun(id("install")));
    world.pass_release();
    for subject in ["agent", "reviewer"] {
        world.measure(subject);
    }
    let intent = propose(&mut world, to_full).unwrap();
    assert_says(&world, intent, &release_manifest().digest().to_string());
    assert_replays(&world);

    recover(&mut world, |_| {}).unwrap();
    assert_eq!(world.state.authority.evidence_for(&to_full(&world), true), Err(no_rollback.clone()));
}

#[test]
fn full_autonomy_rests_on_no_abandoned_release_and_on_no_stopped_signer() {
    let (mut world, mut outbox) = (with_required_rule(), Outbox::new());
    drill(&mut world, &mut outbox, 9, OutcomeKind::Done);
    reset_all(&mut world);
    let abandoned = world.open_release(&release_manifest());
    world.pass_release();
    world.act(abandoned, MissionAct::GiveUp(Text::lossy("declined")));
    assert_eq!(missing(&mut world, to_full), MissingEvidence::TestedRelease);

    world.open_release(&release_manifest());
    world.pass_release();
    for channel in ReleaseChannel::ALL {
        world.promote_release(*channel);
    }
    assert_eq!(missing(&mut world, to_full), MissingEvidence::Grant(Mode::FullAutonomy));
    let latch = world.latch(outbox.red(&world, &RedScope::Subject(id("runner"))));
    world.stop(latch);
    reset_all(&mut world);
    assert_eq!(missing(&mut world, to_full), MissingEvidence::TestedRelease);
}
