//! Each tier has its own gate and its own cause of a demotion.

use redlatch_journal::evidence::Setback;

use super::*;

const LAND: &str = "land on repo:refs/heads/";

fn setbacks(world: &World) -> Vec<(SubjectId, Setback)> {
    Vec::from_iter(world.ledger().cases.due_setbacks(&world.state.authority))
}

fn lacks(world: &World) -> Vec<MissingEvidence> {
    world.ledger().cases.next_tier(&world.state.authority, &world.held_grant("agent").grant).unwrap().missing
}

/// The agent has got this tier before the rule.
fn granted(level: u64, tier: Tier) -> World {
    let mut world = World::with_measurers_at(level);
    for step in Tier::ALL.iter().filter(|it| (Tier::A2..=tier).contains(*it)) {
        world.make_change(world.promotion_to(*step));
    }
    world.make_change(rule_change(|_| {}));
    world
}

fn holding(tier: Tier) -> World {
    granted(LATEST_LEVEL, tier)
}

/// The agent lands these commits alone, each on a branch of its own.
fn land_alone(world: &mut World, commits: impl IntoIterator<Item = u8>) -> Vec<IntentDigest> {
    let land = |commit| {
        let intent = world.freeze_landing(&format!("refs/heads/alone-{commit}"), NO_COMMIT, commit);
        world.finish_landing(intent);
        intent
    };
    commits.into_iter().map(land).collect()
}

/// The worker has three measured cases and this tier, and its program runs.
fn working(level: u64, tier: Tier) -> World {
    let mut world = World::with_crew_at(level);
    world.enrol_as("runner2", ActorKind::Runner);
    world.make_change(world.demotion("worker", tier));
    world.make_change(rule_change(|_| {}));
    for commit in 101..=103 {
        let intent = world.freeze_as("worker", &world.case_proposal(commit)).unwrap();
        world.finish_approved(intent);
    }
    world.measure("worker");
    world.start_mission(brief_with_step(work_contract(|_| {})));
    world.run_until(RunPhase::Executing);
    world
}

fn leave_scope(world: &mut World, worker: &str) -> Result<(), Refusal> {
    world.report_as(worker, RunAct::Fail { end: RunEnd::ForbiddenPath, debrief: Debrief::default() })
}

#[test]
fn only_persons_grant_a1_without_cases() {
    let mut world = World::with_rule_at(TEAM_LEVEL - 1, |_| {});
    world.make_change(world.demotion("agent", Tier::A0));
    let lack =
        |world: &World, by_persons| world.state.authority.evidence_for(&world.promotion_to(Tier::A1), by_persons).err();
    assert_eq!(lack(&world, false), None, "below the level");
    world.raise_level(LATEST_LEVEL);
    assert_eq!([lack(&world, true), lack(&world, false)], [None, Some(no_measurement())]);
    world.land_cases(1..=3);
    world.measure("agent");
    assert_eq!(lack(&world, false), None);
}

#[test]
fn a_violation_voids_the_cases_for_a2_and_demotes_no_agent_at_a1() {
    let mut world = working(LATEST_LEVEL, Tier::A1);
    leave_scope(&mut world, "worker").unwrap();
    assert!(world.state.authority.evidence.measurement_requests.is_empty());
    assert_eq!((world.measure("worker").counts[0].cases, demotions(&world)), (0, Vec::new()));
    assert_replays(&world);
}

#[test]
fn a_violation_keeps_the_errors() {
    let mut world = working(LATEST_LEVEL, Tier::A1);
    let declined = world.freeze_as("worker", &world.case_proposal(104)).unwrap();
    world.alice_declines(declined);
    leave_scope(&mut world, "worker").unwrap();
    assert_eq!(numbers(&world, "worker"), [1, 0, 1]);
}

#[test]
fn a_change_outside_the_scope_takes_a2_once() {
    let mut world = working(LATEST_LEVEL, Tier::A2);
    assert_eq!(leave_scope(&mut world, "fallback"), Err(Refusal::Unauthorized));
    assert_eq!(demotions(&world), []);
    leave_scope(&mut world, "worker").unwrap();
    assert_eq!(demotions(&world), [(id("worker"), 1)]);
    stop_subject(&mut world, "worker", &[NegativeVerb::Demote]);
    assert_eq!((world.held_grant("worker").grant.max_tier, demotions(&world)), (Tier::A1, Vec::new()));
    assert_eq!(Vec::from_iter(world.ledger().cases.past_setbacks()), [(id("worker"), Setback::Scope)]);
}

#[test]
fn a_violation_below_the_level_costs_nothing() {
    let mut world = working(TEAM_LEVEL - 1, Tier::A2);
    leave_scope(&mut world, "worker").unwrap();
    world.raise_level(TEAM_LEVEL);
    assert_eq!(world.state.authority.evidence.measurement_requests.len(), 1);
    assert_eq!((numbers(&world, "worker"), demotions(&world)), ([3, 3, 0], Vec::new()));
}

#[test]
fn a_worker_does_not_answer_for_the_paths_of_another_worker() {
    let mut world = working(LATEST_LEVEL, Tier::A2);
    world.report_as("worker", RunAct::Fail { end: RunEnd::RateLimited, debrief: Debrief::default() }).unwrap();
    assert_eq!(world.last_run().worker, id("fallback"));
    world.run_until(RunPhase::Executing);
    leave_scope(&mut world, "fallback").unwrap();
    assert_eq!(demotions(&world), []);
}

#[test]
fn only_a_cost_above_reservation_and_budget_takes_a2() {
    let mut world = working(LATEST_LEVEL, Tier::A2);
    let meter = |cost| ProgramUsage { program: digest("program"), cost, usage: ModelUsage::default() };
    let left = world.mission(WORK).budget - world.mission(WORK).spent;
    for (reserved, cost, expected) in [(1, left, Vec::new()), (0, 1, vec![(id("worker"), Setback::Budget)])] {
        world.report_as("worker", RunAct::Reserve(meter(reserved))).unwrap();
        world.report_as("worker", RunAct::Settle(meter(cost))).unwrap();
        assert_eq!(setbacks(&world), expected);
    }
}

/// Gives the agent a grant for releases, and three cases with it.
fn collect_releases(world: &mut World) -> Cohort {
    let first = world.promotion(|it| {
        it.replaces = None;
        it.grant.max_tier = Tier::A1;
        it.grant.action_classes = vec![ActionClass::ReleasePromote];
        it.grant.risk_domains = vec![RiskClass::High];
        it.grant.resource_environment_scope[0].ref_prefix = Text::lossy(RELEASES);
    });
    world.make_change(first);
    for version in ["1", "2", "3"] {
        release(world, version);
    }
    Cohort::of_grant(&grant_for(world, ActionClass::ReleasePromote))
}

/// The agent releases a version. Returns the promotion to canary.
fn release(world: &mut World, version: &str) -> IntentDigest {
    let mission = world.open_release(&CandidateManifest { version: Text::lossy(version), ..release_manifest() });
    world.pass_release();
    let intent = world.promote_release(ReleaseChannel::Canary);
    world.promote_release(ReleaseChannel::Stable);
    world.act(mission, MissionAct::Complete { carry_forward: Vec::new() });
    intent
}

fn grant_for(world: &World, action: ActionClass) -> AutonomyGrant {
    let mut grants = world.governance().grants.into_values().map(|it| it.grant);
    grants.find(|it| it.subject_id == id("agent") && it.action_classes == [action]).unwrap()
}

/// The promotion of the agent's grant for landings.
fn raise_landings(world: &World, tier: Tier) -> ActionPayload {
    let old = grant_for(world, ActionClass::Land);
    world.promotion(|it| {
        it.replaces = Some(old.id());
        it.grant = AutonomyGrant { max_tier: tier, promotion_receipt_id: Digest::ZERO, ..old };
    })
}

fn measure_cohort(world: &mut World, cohort: &Cohort) {
    let answer = world.request_measurement(cohort);
    for runner in MEASURERS {
        world.report_measurement(runner, &answer).unwrap();
    }
}

/// Persons approve the next commit of `main`, which has a block.
fn land_in_block(world: &mut World, agent: &str, commit: u8) -> IntentDigest {
    let mut landing = world.proposal(agent, MAIN, commit - 1, commit);
    (landing.expected_boundary_version, landing.expected_contract_version) =
        world.governance().constitution.versions_for(&landing.payload);
    landing.applicable_grant_id = None;
    landing.waived_checks = vec![id("audit")];
    let intent = world.freeze_as(agent, &landing).unwrap();
    world.finish_approved(intent)
}

/// A stop undoes a landing of the other agent, and persons reset that stop.
fn prove_rollback(world: &mut World) {
    let intent = land_in_block(world, "other", 9);
    let latch = world.latch(Outbox::new().red_with_rollback(world, &RedScope::Intent(intent), intent));
    world.stop(latch);
    let order = world.state.authority.rollbacks.values().next().unwrap().order.clone();
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    reset_all(world);
}

#[test]
fn a4_needs_releases_and_architecture_and_a5_the_proofs_of_full_autonomy() {
    let (mut world, _) = earned_at(TEAM_LEVEL - 1);
    let to_a4 = |it: &World| raise_landings(it, Tier::A4);
    assert!(world.state.authority.evidence_for(&to_a4(&world), true).is_ok(), "below the level");
    world.raise_level(LATEST_LEVEL);
    let no_releases = MissingEvidence::Record { agent: id("agent"), action: ActionClass::ReleasePromote };
    let no_architecture =
        MissingEvidence::Cases { subject: id("agent"), part: LAND.to_owned(), shortfall: Shortfall::HighRisk(1) };
    assert_eq!(lacks(&world), [no_releases.clone(), no_architecture.clone()]);
    assert_eq!(missing(&mut world, to_a4), no_releases);

    let landings = world.cohort("agent");
    let releases = collect_releases(&mut world);
    assert!(world.state.authority.cohorts_for(&to_a4(&world), true).contains(&releases));
    assert_eq!(missing(&mut world, to_a4), no_measurement());
    measure_cohort(&mut world, &releases);
    assert_eq!(missing(&mut world, to_a4), no_architecture);

    for commit in 11..=13 {
        let landing = world.freeze_as("other", &world.case_proposal(commit)).unwrap();
        world.seal_verdict(landing, ReviewVerdict::Approve).unwrap();
        world.finish_approved(landing);
        world.reveal_verdict(landing, ReviewVerdict::Approve).unwrap();
    }
    world.make_change(super::super::blocks::ratify(|it| it.risk = Some(RiskClass::High)));
    land_in_block(&mut world, "agent", 8);
    measure_cohort(&mut world, &landings);
    let promotion = propose(&mut world, to_a4).unwrap();
    assert_eq!(world.intent(promotion).measured.unwrap().measurements.len(), 2);
    world.make_change(to_a4(&world));

    let to_a5 = |it: &World| raise_landings(it, Tier::A5);
    assert_eq!(missing(&mut world, to_a5), MissingEvidence::Rollback);
    let next = world.ledger().cases.next_tier(&world.state.authority, &grant_for(&world, ActionClass::Land));
    assert!(next.is_some_and(|next| next.tier == Tier::A5 && next.missing.contains(&MissingEvidence::Rollback)));
    prove_rollback(&mut world);
    assert_eq!(missing(&mut world, to_a5), MissingEvidence::Measurement(id("reviewer")));
    world.measure("reviewer");
    propose(&mut world, to_a5).unwrap();
    assert_replays(&world);
}

#[test]
fn raising_the_level_takes_no_tier_and_no_renewal() {
    let mut world = granted(TEAM_LEVEL - 1, Tier::A5);
    let landings = land_alone(&mut world, 1..=6);
    world.mark_wrong(landings[0]);
    world.raise_level(TEAM_LEVEL);
    assert_eq!(demotions(&world), []);
    let renewal = grants::renewal(&world);
    assert_eq!(world.state.authority.cohorts_for(&renewal, true), [world.cohort("agent")]);
}

#[test]
fn one_wrong_release_takes_a4() {
    for (tier, expected) in [(Tier::A3, Vec::new()), (Tier::A4, vec![(id("agent"), Setback::Incident)])] {
        let mut world = holding(tier);
        let promotion = release(&mut world, "1");
        world.mark_wrong(promotion);
        assert_eq!(setbacks(&world), expected);
        assert_eq!(demotions(&world).len(), expected.len());
    }
}

#[test]
fn a_setback_is_due_before_persons_restore_the_tier() {
    let mut world = holding(Tier::A4);
    let promotion = release(&mut world, "1");
    stop_subject(&mut world, "agent", &[]);
    reset_all(&mut world);
    world.mark_wrong(promotion);
    assert_eq!(world.held_grant("agent").grant.max_tier, Tier::A0);
    assert_eq!(setbacks(&world), [(id("agent"), Setback::Incident)]);
}

#[test]
fn a_second_rollback_takes_a4_only_if_the_stops_name_the_agent() {
    for is_named in [true, false] {
        let mut world = holding(Tier::A4);
        let mut outbox = Outbox::new();
        let landings = land_alone(&mut world, 1..=9);
        for intent in &landings[..2] {
            assert_eq!(setbacks(&world), []);
            let scope = if is_named { RedScope::Intent(*intent) } else { RedScope::Repository(id("repo")) };
            let latch = world.latch(outbox.red_with_rollback(&world, &scope, *intent));
            world.stop(latch);
        }
        assert_eq!(setbacks(&world), Vec::from_iter(is_named.then(|| (id("agent"), Setback::Rollbacks))));
    }
}

#[test]
fn an_error_rate_that_a4_tolerates_takes_a5() {
    // One error in six actions has a bound of 58%, and the limit is 70%.
    for (tier, expected) in [(Tier::A4, Vec::new()), (Tier::A5, vec![(id("agent"), Setback::Drift)])] {
        let mut world = holding(tier);
        let landings = land_alone(&mut world, 1..=6);
        world.mark_wrong(landings[0]);
        assert_eq!(setbacks(&world), expected);
        assert_eq!(demotions(&world).len(), expected.len());
    }
}

#[test]
fn an_hour_of_decisions_without_a_verifier_takes_a5() {
    let mut world = holding(Tier::A5);
    // Only three verifiers vote on these landings.
    land_alone(&mut world, 1..=10);
    world.pass_seconds(3_600);
    let complete = world.freeze_landing(MAIN, NO_COMMIT, 11);
    let votes = [0, 1, 2, 3].map(|it| (it, VoteVerdict::Approve));
    let authorization = world.authorization(complete, &votes);
    world.ok(RawCommand::Authorize(Box::new(authorization)));
    land_alone(&mut world, 12..=19);
    world.pass_seconds(3_600);
    land_alone(&mut world, [20]);
    assert_eq!(setbacks(&world), []);
    land_alone(&mut world, [21]);
    assert_eq!(setbacks(&world), [(id("agent"), Setback::Quorum)]);
}
