//! What is a case of an agent, and what is an error.

use super::super::rollback::stop_and_undo;
use super::*;

#[test]
pub(crate) fn a_commit_counts_once_and_keeps_its_error() {
    let mut world = World::with_rule(|_| {});
    let landings = world.land_cases([1, 1, 1]);
    world.measure("agent");
    assert_eq!(missing(&mut world, to_a2), more_cases(2));
    for landing in &landings[1..] {
        world.mark_wrong(*landing);
    }
    world.land_cases([1]);
    assert_eq!(numbers(&world, "agent"), [1, 1, 1]);
}

#[test]
pub(crate) fn a_landing_counts_after_its_reversal_window_and_an_error_at_once() {
    let mut world = World::with_rule(|it| it.agent_spec.reversal_seconds = 60);
    let landings = world.land_cases(1..=2);
    world.mark_wrong(landings[0]);
    world.pass_seconds(59);
    assert_eq!(numbers(&world, "agent"), [1, 1, 1]);
    assert_eq!(standing(&world, "agent").counts.pending, 1);
    world.pass_seconds(1);
    assert_eq!(numbers(&world, "agent"), [2, 2, 1]);
}

#[test]
fn an_approval_without_an_effect_is_no_case_until_persons_resolve_it() {
    let mut world = World::with_rule(|_| {});
    let landing = world.freeze_case(1);
    let (transaction_id, marker) = world.commit_approved(landing);
    world.ok(world.claim(transaction_id, marker));
    assert_eq!(numbers(&world, "agent"), [0; 3]);
    world.make_change(ActionPayload::ResolveEffect(ResolvePayload {
        transaction_id,
        outcome: OutcomeKind::Done,
        observed_head: Bytes(vec![1; 20]),
    }));
    assert_eq!(numbers(&world, "agent"), [1, 1, 0]);
}

#[test]
fn only_an_approval_of_the_same_intent_takes_back_a_decline() {
    let (mut world, _) = measured();
    let [withdrawn, approved] = [4, 5].map(|it| world.freeze_case(it));
    world.alice_declines(withdrawn);
    world.alice_declines(approved);
    assert_eq!(missing(&mut world, to_a2), no_measurement());
    withdraw(&mut world, withdrawn);
    world.land_cases([4]);
    assert_eq!(numbers(&world, "agent"), [5, 3, 2]);
    world.finish_approved(approved);
    assert_eq!(numbers(&world, "agent"), [5, 4, 1]);
}

#[test]
fn a_rollback_by_a_stop_is_an_error() {
    let (mut world, cases) = measured();
    stop_and_undo(&mut world, &mut Outbox::new(), &RedScope::Intent(cases[0]), cases[0]);
    assert_eq!(numbers(&world, "agent"), [3, 3, 1]);
    assert_eq!(missing(&mut world, to_a2), no_measurement());
}

#[test]
pub(crate) fn a_person_marks_a_decided_action_with_a_reason_even_under_a_red() {
    let mut world = World::with_rule(|_| {});
    let (landed, open) = (world.land_cases([1])[0], world.freeze_case(2));
    let mark = |intent, agent, reason| EvidenceAct::MarkWrong { intent, agent: id(agent), reason: Text::lossy(reason) };
    for (signer, act, refusal) in [
        ("other", mark(landed, "agent", "bad"), Refusal::Unauthorized),
        ("runner", mark(landed, "agent", "bad"), Refusal::Unauthorized),
        ("alice", mark(landed, "other", "bad"), Refusal::CandidateMismatch),
        ("alice", mark(landed, "agent", " "), Refusal::Incomplete),
        ("alice", mark(open, "agent", "bad"), Refusal::WrongState),
    ] {
        assert_eq!(world.attest(signer, &act), Err(refusal));
    }
    // Only the leaves still say whose action it was.
    world.pass_seconds(2 * DAY_SECONDS);
    world.attest("alice", &mark(landed, "other", "bad")).unwrap();
    assert_eq!(["agent", "other"].map(|it| numbers(&world, it)), [[1, 1, 0], [0; 3]]);
    world.latch(Outbox::new().red(&world, &RedScope::Everything));
    world.mark_wrong(landed);
    assert_eq!(numbers(&world, "agent"), [1, 1, 1]);
}

#[test]
pub(crate) fn cases_begin_after_the_ratification_of_their_spec() {
    let mut world = World::with_measurers();
    world.land_cases([1]);
    world.make_change(rule_change(|_| {}));
    world.land_cases(2..=3);
    world.make_change(rule_change(|it| it.reviewer_spec.cases_min = 4));
    assert_eq!(world.measure("agent").counts[0].cases, 2);

    let fitted = RequiredMetrics { cases_min: 2, approvals_min: 2, error_ppm_max: 800_000, ..SMALL_SPEC };
    world.make_change(rule_change(|it| it.agent_spec = fitted));
    assert_eq!(missing(&mut world, to_a2), no_measurement());
    world.land_cases(2..=3);
    let first_leaf = usize::try_from(world.measure("agent").first_leaf).unwrap();
    assert_eq!(Some(first_leaf), world.events.iter().rposition(|it| it.word() == "constitution_amended"));
    assert_eq!(missing(&mut world, to_a2), more_cases(2));
}

#[test]
fn a_new_spec_does_not_protect_earlier_landings_from_a_mark() {
    let (mut world, cases) = earned();
    world.make_change(rule_change(|it| it.agent_spec.cases_min = 4));
    world.mark_wrong(cases[0]);
    assert_eq!(numbers(&world, "agent"), [0; 3]);
    assert_eq!(demotions(&world), [(id("agent"), 1)]);
    stop_subject(&mut world, "agent", &[NegativeVerb::Demote]);
    world.mark_wrong(cases[1]);
    assert_eq!(standing(&world, "agent").counts, CaseCounts::default());
}

#[test]
pub(crate) fn a_demotion_ends_the_cases_of_its_agent_only() {
    let demote: [Change<World>; 3] = [
        |it| _ = it.make_change(it.demotion("agent", Tier::A2)),
        |it| stop_subject(it, "agent", &[NegativeVerb::Demote]),
        |it| stop_subject(it, "agent", &[NegativeVerb::Revoke]),
    ];
    for demote in demote {
        let (mut world, _) = earned();
        let landing = world.freeze_as("other", &world.case_proposal(4)).unwrap();
        world.finish_approved(landing);
        let other = world.measure("other").cohort.digest();
        demote(&mut world);
        assert_eq!(["agent", "other"].map(|it| numbers(&world, it)), [[0; 3], [1, 1, 0]]);
        assert!(world.state.authority.evidence.measurement_requests.keys().eq([&other]));
    }
}

#[test]
fn a_demotion_below_an_earned_tier_erases_no_error() {
    let (mut world, cases) = measured();
    world.mark_wrong(cases[0]);
    world.make_change(world.demotion("agent", Tier::A0));
    regrant(&mut world, |_| {});
    assert_eq!(numbers(&world, "agent"), [3, 3, 1]);
}
