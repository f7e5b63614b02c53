//! What a grant needs to rise, and what it allows afterwards.

use super::*;

pub(super) fn renewal(world: &World) -> ActionPayload {
    ActionPayload::GrantChange(Box::new(GrantPayload::Renew(RenewalPayload {
        grant_id: world.grant("agent"),
        subject_id: id("agent"),
        budget: 100,
        daily_budget: None,
        expires_at: world.now() + DAY_MS,
        dataset_digest: digest("any file"),
        rollback_digest: digest("rollback"),
    })))
}

fn actions_left(world: &World) -> u64 {
    world.held_grant("agent").left(world.now())
}

#[test]
pub(crate) fn m1_i11_a_promotion_needs_a_measurement_that_meets_the_spec_and_a_way_back() {
    let mut world = World::with_rule(|_| {});
    assert_eq!(world.refused_change(to_a2(&world)), Refusal::NotMeasured);
    world.measure("agent");
    assert_eq!(missing(&mut world, to_a2), more_cases(3));
    world.land_cases(1..=3);
    let measurement = world.measure("agent");
    let no_way_back = world.promotion(|it| (it.grant.max_tier, it.rollback_digest) = (Tier::A2, Digest::ZERO));
    for change in [no_way_back, world.promotion_to(Tier::A3)] {
        assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    }
    let intent = propose(&mut world, to_a2).unwrap();
    assert_eq!(world.intent(intent).measured.unwrap().measurements, [measurement]);
}

#[test]
pub(crate) fn m1_l7_the_cases_of_another_agent_prove_nothing() {
    let mut world = World::with_rule(|_| {});
    for commit in 1..=3 {
        let landing = world.freeze_as("other", &world.case_proposal(commit)).unwrap();
        world.finish_approved(landing);
    }
    assert_eq!(world.measure("other").counts[0].cases, 3);
    assert_eq!(missing(&mut world, to_a2), no_measurement());
    world.measure("agent");
    assert_eq!(missing(&mut world, to_a2), more_cases(3));
}

#[test]
fn m1_l7_each_action_risk_and_resource_needs_cases_of_its_own() {
    let changes: [(Change<AutonomyGrant>, &str); 4] = [
        (|it| it.action_classes.push(ActionClass::ExternalEffect), "external_effect on repo:refs/heads/"),
        (|it| it.risk_domains[0] = RiskClass::High, "land on repo:refs/heads/"),
        (|it| it.resource_environment_scope[0].ref_prefix = Text::lossy(MAIN), "land on repo:refs/heads/main"),
        (
            |it| {
                it.resource_environment_scope
                    .push(ResourceScope { repository: id("web"), ref_prefix: Text::lossy("refs/") })
            },
            "land on web:refs/",
        ),
    ];
    for (change, part) in changes {
        let (mut world, _) = measured();
        regrant(&mut world, change);
        assert_eq!(missing(&mut world, to_a2), no_measurement());
        world.measure("agent");
        assert_eq!(
            missing(&mut world, to_a2).to_string(),
            format!("agent needs 3 more cases without an error for {part}")
        );
    }
}

#[test]
pub(crate) fn a_grant_with_delegates_does_not_rise() {
    let (mut world, _) = measured();
    regrant(&mut world, |it| it.delegate_subject_ids.push(id("other")));
    assert_eq!(missing(&mut world, to_a2), MissingEvidence::Delegates(id("agent")));
}

#[test]
pub(crate) fn m1_i11_a3_is_renewed_and_restored_only_with_a_current_measurement() {
    let (mut world, _) = earned();
    world.pass_seconds(SMALL_SPEC.valid_seconds);
    assert_eq!(missing(&mut world, renewal), no_measurement());
    stop_subject(&mut world, "agent", &[]);
    reset_all(&mut world);
    assert_eq!(missing(&mut world, |it| restoration(it, Tier::A3)), no_measurement());
    let lower = world.freeze_change(restoration(&world, Tier::A2));
    assert_says(&world, lower, "evidence: not measured");
}

#[test]
fn a_mistaken_red_costs_no_measurement_and_the_canary_begins_again() {
    let (mut world, _) = earned();
    world.land(MAIN, NO_COMMIT, 4);
    let latch = world.latch(Outbox::new().red(&world, &RedScope::Everything));
    world.stop(latch);
    reset_all(&mut world);
    world.make_change(restoration(&world, Tier::A3));
    assert_eq!(actions_left(&world), 2);
}

#[test]
pub(crate) fn persons_decide_after_the_canary_until_its_actions_have_stood() {
    let (mut world, _) = earned();
    world.pass_seconds(60);
    world.land(MAIN, NO_COMMIT, 4);
    world.make_change(renewal(&world));
    let last = world.freeze_landing(MAIN, 4, 5);
    let extra = world.freeze_landing("refs/heads/extra", NO_COMMIT, 6);
    let (last, extra) =
        (world.prepare(last), RawCommand::Prepare { intent_digest: extra, capability_id: world.authorize(extra) });
    assert_eq!(world.refused(extra.clone()), Refusal::BudgetExceeded);
    world.ok(RawCommand::Commit(last));
    world.ok(world.claim(last, world.state.authority.issued.marker));
    world.pass_seconds(59);
    assert_eq!(world.refused(extra.clone()), Refusal::BudgetExceeded);
    let by_persons = world.land_cases([7])[0];
    world.pass_seconds(1);
    world.ok(extra);
    // One error among five actions is within the spec.
    world.mark_wrong(by_persons);
    assert_eq!((actions_left(&world), demotions(&world)), (99, Vec::new()));
}

#[test]
fn an_error_closes_the_canary_until_persons_renew_it_with_more_cases() {
    let (mut world, _) = earned();
    let wrong = world.freeze_landing(MAIN, NO_COMMIT, 4);
    world.finish_landing(wrong);
    let next = world.freeze_landing(MAIN, 4, 5);
    let next = world.prepare(next);
    world.mark_wrong(wrong);
    assert_eq!(world.refused(RawCommand::Commit(next)), Refusal::BudgetExceeded);
    world.pass_seconds(600);
    assert_eq!(actions_left(&world), 0);
    world.measure("agent");
    assert!(matches!(missing(&mut world, renewal), MissingEvidence::Cases { shortfall: Shortfall::RecentErrors, .. }));
    world.land_cases([6]);
    world.measure("agent");
    world.make_change(renewal(&world));
    assert_eq!(actions_left(&world), 2);
}

#[test]
pub(crate) fn in_an_autonomous_mode_a_worker_below_a2_needs_a_founder_for_its_next_attempt() {
    for (tier, is_gated, retries) in [(Tier::A1, false, false), (Tier::A2, false, true), (Tier::A1, true, true)] {
        let mut world = World::with_crew();
        world.make_change(rule_change(|it| it.runners.clear()));
        world.make_change(world.demotion("worker", tier));
        if is_gated {
            world.make_change(mode_at(Mode::HumanGated, 0));
        }
        world.start_mission(brief_with_step(work_contract(|_| {})));
        world.run_until(RunPhase::Review);
        world.review_as("reviewer", ReviewVerdict::Change).unwrap();
        assert_eq!(world.last_run().phase == RunPhase::Dispatching, retries);
        if !retries {
            let answer = world.alice_answers(WORK, MissionDecision::Approve);
            world.ok(answer);
        }
        assert_eq!(world.last_run().attempt, 2);
    }
}
