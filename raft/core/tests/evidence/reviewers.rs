//! Sealed verdicts, and the numbers of a reviewer.

use redlatch_types::records::ReviewVerdict::{Approve, Reject};

use super::*;

#[test]
fn a_reviewer_needs_200_cases_60_approvals_and_30_cases_of_high_risk() {
    let mut world = World::with_rule(|it| it.reviewer_spec = RequiredMetrics::REVIEWER);
    let unjudged = world.land_cases([201])[0];
    for commit in 1..=170 {
        world.land_judged(&world.case_proposal(commit), if commit <= 30 { Approve } else { Reject });
    }
    world.make_change(super::super::blocks::ratify(|it| it.risk = Some(RiskClass::High)));
    let land_in_block = |world: &mut World, commit| {
        let mut it = world.proposal("agent", MAIN, commit - 1, commit);
        (it.expected_boundary_version, it.expected_contract_version) =
            world.governance().constitution.versions_for(&it.payload);
        (it.applicable_grant_id, it.waived_checks) = (None, vec![id("audit")]);
        let intent = world.land_judged(&it, Approve);
        assert_eq!(world.intent(intent).risk, RiskClass::Low);
        world.pass_seconds(DAY_SECONDS);
        intent
    };
    for commit in 171..200 {
        land_in_block(&mut world, commit);
    }
    assert_eq!(
        standing(&world, "reviewer").missing,
        [Shortfall::Cases(1), Shortfall::Approvals(1), Shortfall::HighRisk(1)]
    );
    let last = land_in_block(&mut world, 200);
    let calibrated = standing(&world, "reviewer");
    assert_eq!((calibrated.missing, calibrated.upper_bound_ppm), (Vec::new(), 48_703));
    world.mark_wrong(last);
    assert_eq!(standing(&world, "reviewer").missing, [Shortfall::Approvals(33)]);

    // A new error is among the agent's latest actions, although its landing is older than all of them.
    world.mark_wrong(unjudged);
    let agent = standing(&world, "agent").counts;
    assert_eq!([agent.cases, agent.recent, agent.recent_errors], [201, RECENT_ACTIONS, 2]);
}

#[test]
fn a_reviewer_errs_only_by_approving_and_zero_approvals_never_pass() {
    let mut world = World::with_rule(|_| {});
    let decline = |world: &mut World, commit, verdict| {
        let intent = world.freeze_case(commit);
        world.seal_verdict(intent, verdict).unwrap();
        world.alice_declines(intent);
        withdraw(world, intent);
        world.reveal_verdict(intent, verdict).unwrap();
    };
    for commit in 1..=3 {
        decline(&mut world, commit, Reject);
    }
    assert_eq!(numbers(&world, "reviewer"), [3, 0, 0]);
    assert_eq!(standing(&world, "reviewer").missing, [Shortfall::Approvals(3)]);
    world.measure("reviewer");
    decline(&mut world, 4, Approve);
    assert_eq!(numbers(&world, "reviewer"), [4, 1, 1]);
    assert!(world.state.authority.evidence.measurement_requests.is_empty());
}

#[test]
fn verdicts_are_not_hidden_by_default_and_then_give_no_cases() {
    let mut world = World::with_rule(|it| it.hides_verdicts = EvidenceRequirements::new(Vec::new()).hides_verdicts);
    let intent = world.freeze_case(1);
    assert_eq!(jobs(&world, "reviewer"), []);
    assert_eq!(world.seal_verdict(intent, Approve), Err(Refusal::WrongState));
}

#[test]
pub(crate) fn a_listed_reviewer_seals_once_before_any_person_answers() {
    let (mut world, decided) = earned();
    let [open, answered] = [4, 5].map(|it| world.freeze_as("other", &world.case_proposal(it)).unwrap());
    let alone = world.freeze_landing(MAIN, NO_COMMIT, 6);
    let own = world.freeze_as("reviewer", &world.case_proposal(7)).unwrap();
    world.alice_declines(answered);
    for intent in [answered, decided[0], alone, world.freeze_revocation("other")] {
        assert_eq!(world.seal_verdict(intent, Approve), Err(Refusal::WrongState));
    }
    assert_eq!(world.seal_verdict(own, Approve), Err(Refusal::SelfAuthorization));
    assert_eq!(
        world.attest("agent", &EvidenceAct::Seal { intent: open, seal: digest("seal") }),
        Err(Refusal::Unauthorized)
    );
    assert_eq!(jobs(&world, "reviewer"), [EvidenceJob::Seal(open)]);
    world.seal_verdict(open, Approve).unwrap();
    assert_eq!(world.seal_verdict(open, Reject), Err(Refusal::AlreadySpent));
}

#[test]
pub(crate) fn the_sealed_verdict_opens_after_the_decision_even_under_a_red() {
    let mut world = World::with_rule(|_| {});
    let [intent, next] = [1, 2].map(|it| world.freeze_case(it));
    world.seal_verdict(intent, Approve).unwrap();
    assert_eq!(world.reveal_verdict(intent, Approve), Err(Refusal::WrongState));
    world.finish_approved(intent);
    stop_subject(&mut world, "reviewer", &[]);
    assert_eq!(world.seal_verdict(next, Approve), Err(Refusal::Frozen));
    assert_eq!(jobs(&world, "reviewer"), [EvidenceJob::Reveal(intent)]);
    assert_eq!(world.reveal_verdict(intent, Reject), Err(Refusal::CandidateMismatch));
    world.reveal_verdict(intent, Approve).unwrap();
    assert_eq!(numbers(&world, "reviewer"), [1, 1, 0]);
}

#[test]
pub(crate) fn a_verdict_that_persons_could_read_is_no_case() {
    let mut world = World::with_rule(|_| {});
    let first = world.freeze_case(1);
    world.seal_verdict(first, Approve).unwrap();
    withdraw(&mut world, first);
    world.reveal_verdict(first, Approve).unwrap();
    world.land_judged(&world.case_proposal(1), Approve);
    assert_eq!(numbers(&world, "reviewer"), [0; 3]);
}

#[test]
fn the_open_review_of_a_run_is_no_case() {
    let mut world = World::with_crew();
    world.make_change(rule_change(|it| it.runners.clear()));
    world.make_change(revoke(&world, "reviewer"));
    world.make_change(world.demotion("agent", Tier::A1));
    world.start_mission(brief_with_step(work_contract(|_| {})));
    world.run_until(RunPhase::MergeWait);
    for (commit, cases) in [(world.run_commit(), 0), (200, 1)] {
        world.land_judged(&world.case_proposal(commit), Approve);
        assert_eq!(numbers(&world, "reviewer"), [cases, cases, 0]);
    }
}

#[test]
pub(crate) fn a_verdict_that_stays_sealed_counts_only_against_its_reviewer() {
    let mut world = World::with_rule(|_| {});
    let intent = world.freeze_case(1);
    world.seal_verdict(intent, Approve).unwrap();
    world.finish_approved(intent);
    world.pass_seconds(SEAL_TTL_MS / 1_000 + DAY_SECONDS);
    assert_eq!(world.reveal_verdict(intent, Approve), Err(Refusal::WrongState));
    assert_eq!(world.measure("reviewer").counts[0].cases, 0);
    world.mark_wrong(intent);
    assert_eq!(numbers(&world, "reviewer"), [1, 1, 1]);
    assert!(world.state.authority.evidence.measurement_requests.is_empty());
}
