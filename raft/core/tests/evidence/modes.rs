//! A higher mode needs evidence and waits. A lower one does neither.

use super::drills::prove_rollback;
use super::*;

fn to_policy(world: &World) -> ActionPayload {
    mode_at(Mode::PolicyAutonomous, world.now() + MINUTE)
}

fn to_full(world: &World) -> ActionPayload {
    mode_at(Mode::FullAutonomy, world.now() + MINUTE)
}

/// The agent is measured for FULL_AUTONOMY. The reviewer has its cases, and no measurement.
fn before_full_autonomy() -> World {
    let mut world = World::with_rule(|_| {});
    prove_rollback(&mut world);
    world.make_change(world.amendment(|it| it.allowed_autonomy_modes.push(Mode::FullAutonomy)));
    assert_eq!(missing(&mut world, to_full), MissingEvidence::Grant(Mode::FullAutonomy));
    for commit in 1..=3 {
        world.land_judged(&world.case_proposal(commit), ReviewVerdict::Approve);
    }
    regrant(&mut world, |it| it.mode = Mode::FullAutonomy);
    world.measure("agent");
    world
}

#[test]
pub(crate) fn m1_i18_a_higher_mode_needs_its_measurement_its_delay_and_its_activation() {
    let mut world = World::with_rule(|_| {});
    prove_rollback(&mut world);
    world.make_change(mode_at(Mode::HumanGated, 0));
    world.land_cases(1..=3);
    assert_eq!(propose(&mut world, to_policy), Err(Refusal::NotMeasured));
    world.measure("agent");
    for early in [0, world.now() + MINUTE - 1] {
        assert_eq!(world.refused_change(mode_at(Mode::PolicyAutonomous, early)), Refusal::NotDue);
    }
    let activation = RawCommand::Activate(world.commit_change(to_policy(&world)));
    world.pass_seconds(59);
    assert_eq!(world.refused(activation.clone()), Refusal::NotDue);
    world.pass_seconds(1);
    assert_eq!(world.governance().epoch.active_mode, Mode::HumanGated);
    world.ok(activation);
    assert_eq!(world.governance().epoch.active_mode, Mode::PolicyAutonomous);
}

#[test]
fn the_mode_in_force_lacks_evidence_like_a_higher_mode() {
    let mut world = World::with_rule(|_| {});
    prove_rollback(&mut world);
    assert_eq!(world.governance().epoch.active_mode, Mode::PolicyAutonomous);
    let lack = |world: &World, mode| world.state.authority.missing_for_mode(mode);
    world.land_cases(1..=3);
    assert!(matches!(lack(&world, Mode::PolicyAutonomous), Some(MissingEvidence::Measurement(_))));
    world.measure("agent");
    assert_eq!(lack(&world, Mode::PolicyAutonomous), None);
    assert_eq!(lack(&world, Mode::FullAutonomy), Some(MissingEvidence::Grant(Mode::FullAutonomy)));
}

#[test]
fn refuses_a_higher_mode_whose_intent_ends_during_the_delay() {
    let (mut world, _) = measured();
    prove_rollback(&mut world);
    world.make_change(mode_at(Mode::HumanGated, 0));
    let proposal = ActionProposal { expires_at: world.now() + MINUTE, ..world.change(to_policy(&world)) };
    assert_eq!(world.freeze_as("governor", &proposal), Err(Refusal::Expired));
}

#[test]
fn an_error_during_the_delay_prevents_the_mode() {
    let (mut world, cases) = measured();
    prove_rollback(&mut world);
    world.make_change(mode_at(Mode::HumanGated, 0));
    let rise = world.commit_change(to_policy(&world));
    world.mark_wrong(cases[0]);
    world.pass_seconds(60);
    assert_eq!(world.refused(RawCommand::Activate(rise)), Refusal::NotMeasured);
}

#[test]
fn a_mode_needs_the_cases_of_every_agent_that_would_act_alone() {
    let mut world = World::with_runner();
    world.enrol_as("runner2", ActorKind::Runner);
    world.enrol_as("reviewer", ActorKind::Agent);
    world.make_change(rule_change(|_| {}));
    prove_rollback(&mut world);
    world.make_change(mode_at(Mode::HumanGated, 0));
    world.land_cases(1..=3);
    world.measure("agent");
    assert_eq!(world.state.authority.cohorts_for(&to_policy(&world), true).len(), 2);
    assert_eq!(missing(&mut world, to_policy), MissingEvidence::Measurement(id("other")));
    world.make_change(world.demotion("other", Tier::A2));
    propose(&mut world, to_policy).unwrap();
}

#[test]
fn a_rule_can_require_a_tested_release_for_a_higher_mode() {
    let mut world = World::with_rule(|it| it.mode_release = Some(id("app")));
    prove_rollback(&mut world);
    world.make_change(mode_at(Mode::HumanGated, 0));
    world.land_cases(1..=3);
    world.measure("agent");
    assert_eq!(missing(&mut world, to_policy), MissingEvidence::Terms(id("app")));
    world.open_release(&release_manifest());
    assert_eq!(missing(&mut world, to_policy), MissingEvidence::TestNotRun(id("install")));
    world.pass_release();
    let intent = propose(&mut world, to_policy).unwrap();
    assert_says(&world, intent, &release_manifest().digest().to_string());
}

#[test]
pub(crate) fn full_autonomy_and_its_releases_need_a_calibrated_reviewer() {
    let mut world = before_full_autonomy();
    assert_eq!(missing(&mut world, to_full), MissingEvidence::Measurement(id("reviewer")));
    world.measure("reviewer");
    let rise = world.commit_change(to_full(&world));
    world.pass_seconds(60);
    world.ok(RawCommand::Activate(rise));

    world.pass_seconds(SMALL_SPEC.valid_seconds);
    world.open_release(&release_manifest());
    world.pass_release();
    let grant_id = world.grant("agent");
    let grant = &mut world.governance_mut().grants.get_mut(&grant_id).unwrap().grant;
    (grant.max_tier, grant.action_classes[0], grant.risk_domains[0]) =
        (Tier::A4, ActionClass::ReleasePromote, RiskClass::High);
    grant.resource_environment_scope[0].ref_prefix = Text::lossy(RELEASES);
    let swap = world.release_swap(&release_manifest(), ReleaseChannel::Canary);
    let alone = ActionProposal {
        applicable_grant_id: Some(grant_id),
        ..world.effect_proposal(ActionPayload::ReleasePromote(swap))
    };
    assert_eq!(world.freeze_as("agent", &alone), Err(Refusal::NotMeasured));
    assert_eq!(world.freeze_release(ReleaseChannel::Canary), Err(Refusal::WrongVariant));
    world.attest("agent", &EvidenceAct::Request(world.cohort("reviewer"))).unwrap();
    world.measure("reviewer");
    let intent = world.freeze_as("agent", &alone).unwrap();
    world.commit(intent);
}

#[test]
fn in_full_autonomy_persons_decide_a_release_that_no_grant_reaches() {
    let mut world = before_full_autonomy();
    world.measure("reviewer");
    let rise = world.commit_change(to_full(&world));
    world.pass_seconds(60);
    world.ok(RawCommand::Activate(rise));
    world.open_release(&release_manifest());
    world.pass_release();
    let intent = world.promote_release(ReleaseChannel::Canary);
    assert_eq!(world.intent(intent).required_authority_variant, AuthorityVariant::Human);
}

#[test]
pub(crate) fn a_lowering_overtakes_a_committed_rise() {
    let mut world = before_full_autonomy();
    world.measure("reviewer");
    let mode = world.commit_change(to_full(&world));
    world.make_change(mode_at(Mode::HumanGated, 0));
    let tier = world.commit_change(to_a2(&world));
    world.make_change(world.demotion("other", Tier::A0));
    world.pass_seconds(60);
    for rise in [mode, tier] {
        assert_eq!(world.refused(RawCommand::Activate(rise)), Refusal::EpochFenced);
    }
    assert_replays(&world);
}
