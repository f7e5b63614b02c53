//! Who measures, and how long a measurement counts.

use super::*;

/// The agent's cases meet the spec. No runner has sent the answer yet.
fn requested() -> (World, CohortMeasurement) {
    let mut world = World::with_rule(|_| {});
    world.land_cases(1..=3);
    let answer = world.request_measurement(&world.cohort("agent"));
    (world, answer)
}

#[test]
pub(crate) fn a_chosen_range_fails_at_the_second_runner_and_in_an_audit() {
    let lies: [Change<CohortMeasurement>; 4] = [
        |it| it.first_leaf += 1,
        |it| it.end.size += 1_000,
        |it| it.end.root = digest("another journal"),
        |it| it.counts[0].cases += 1,
    ];
    let (mut world, _) = requested();
    let mut expected = Vec::new();
    for lie in lies {
        let answer = world.request_measurement(&world.cohort("agent"));
        let mut chosen = answer.clone();
        lie(&mut chosen);
        expected.push((world.leaves.len() as u64, id("runner")));
        for (runner, report) in MEASURERS.into_iter().zip([chosen, answer]) {
            world.report_measurement(runner, &report).unwrap();
            assert_eq!(missing(&mut world, to_a2), no_measurement());
        }
    }
    assert_eq!(world.ledger().cases.false_reports, expected);
    world.measure("agent");
    propose(&mut world, to_a2).unwrap();
}

#[test]
pub(crate) fn a_measurement_answers_the_last_request() {
    let (mut world, earlier) = requested();
    let end = world.state.size_and_root();
    let answer = world.request_measurement(&earlier.cohort);
    assert_eq!(answer.end, end);
    assert_eq!(world.report_measurement("runner", &earlier), Err(Refusal::StaleScope));
    let changes: [(Change<CohortMeasurement>, _); 4] = [
        (|it| it.expires_at += 1, Refusal::StaleScope),
        (|it| it.spec_digest = RequiredMetrics::AGENT.digest(), Refusal::StaleScope),
        (|it| it.counts.clear(), Refusal::StaleScope),
        (|it| it.cohort.subject_id = id("other"), Refusal::Expired),
    ];
    for (change, refusal) in changes {
        let mut changed = answer.clone();
        change(&mut changed);
        assert_eq!(world.report_measurement("runner", &changed), Err(refusal));
    }
}

#[test]
pub(crate) fn two_listed_runners_of_two_other_persons_measure() {
    let (mut world, answer) = requested();
    world.enrol_as("fallback", ActorKind::Runner);
    for stranger in ["agent", "alice", "fallback"] {
        assert_eq!(world.report_measurement(stranger, &answer), Err(Refusal::Unauthorized));
    }
    let first = world.evidence_command("runner", &EvidenceAct::Measure(Box::new(answer.clone())));
    assert_eq!(world.ok(first.clone()), world.ok(first));
    assert_eq!(world.report_measurement("runner", &answer), Err(Refusal::SelfAuthorization));
    identity(&mut world, "agent").person = Some(id("alice"));
    identity(&mut world, "runner").person = Some(id("bob"));
    for person in ["alice", "bob"] {
        identity(&mut world, "runner2").person = Some(id(person));
        assert_eq!(jobs(&world, "runner2"), []);
        assert_eq!(world.report_measurement("runner2", &answer), Err(Refusal::SelfAuthorization));
    }
    identity(&mut world, "runner2").person = None;
    assert_eq!(
        jobs(&world, "runner2"),
        [EvidenceJob::Measure { cohort: answer.cohort.digest(), request: answer.request_id }]
    );
    world.report_measurement("runner2", &answer).unwrap();
    assert_eq!(world.report_measurement("runner2", &answer), Err(Refusal::AlreadySpent));
}

#[test]
fn a_governor_requests_the_whole_cohort_of_a_grant() {
    let mut world = World::with_rule(|_| {});
    let mut cohort = world.cohort("agent");
    assert_eq!(world.attest("agent", &EvidenceAct::Request(cohort.clone())), Err(Refusal::Unauthorized));
    cohort.resources[0].ref_prefix = Text::lossy("refs/heads/good");
    assert_eq!(world.attest("governor", &EvidenceAct::Request(cohort.clone())), Err(Refusal::StaleScope));
    regrant(&mut world, |it| it.resource_environment_scope.resize(COHORT_PARTS_MAX + 1, cohort.resources.remove(0)));
    assert_eq!(world.attest("governor", &EvidenceAct::Request(world.cohort("agent"))), Err(Refusal::LimitExceeded));
}

#[test]
pub(crate) fn a_measurement_ends_on_time_even_if_a_new_request_is_open() {
    let (mut world, _) = measured();
    world.pass_seconds(SMALL_SPEC.valid_seconds - 1);
    let late = world.request_measurement(&world.cohort("agent"));
    propose(&mut world, to_a2).unwrap();
    world.pass_seconds(1);
    assert_eq!(missing(&mut world, to_a2), no_measurement());
    world.pass_seconds(SMALL_SPEC.valid_seconds);
    assert_eq!(world.report_measurement("runner", &late), Err(Refusal::Expired));
}

#[test]
pub(crate) fn an_error_after_the_measurement_stops_each_later_step() {
    for steps_before in 0..3 {
        let (mut world, cases) = measured();
        let under_way = world.request_measurement(&world.cohort("agent"));
        let intent = propose(&mut world, to_a2).unwrap();
        let capability = world.decide(intent);
        let id = PositiveTransaction::id_of(&capability);
        let steps = [
            RawCommand::Prepare { intent_digest: intent, capability_id: capability },
            RawCommand::Commit(id),
            RawCommand::Activate(id),
        ];
        for step in &steps[..steps_before] {
            world.ok(step.clone());
        }
        world.mark_wrong(cases[0]);
        assert_eq!(world.refused(steps[steps_before].clone()), Refusal::NotMeasured);
        assert_eq!(world.report_measurement("runner", &under_way), Err(Refusal::Expired));
        // The promotion no longer reserves the grants.
        world.make_change(grants::renewal(&world));
    }
}

#[test]
pub(crate) fn a_stop_a_new_key_or_a_revocation_of_a_runner_voids_its_measurements() {
    let (mut world, _) = measured();
    stop_subject(&mut world, "runner", &[]);
    let answer = world.request_measurement(&world.cohort("agent"));
    assert_eq!(world.report_measurement("runner", &answer), Err(Refusal::Frozen));
    reset_all(&mut world);
    assert_eq!(missing(&mut world, to_a2), no_measurement());
    world.measure("agent");
    propose(&mut world, to_a2).unwrap();

    let rotated = ClientIdentity { public_key: key(200).public_key(), ..identity(&mut world, "runner2").clone() };
    for change in [SubjectPayload::Rotate(rotated), SubjectPayload::Revoke(id("runner"))] {
        let (mut world, _) = measured();
        world.make_change(ActionPayload::SubjectChange(Box::new(change)));
        assert_eq!(missing(&mut world, to_a2), no_measurement());
    }
}

#[test]
fn after_a_recovery_the_runners_measure_the_kept_cases_again() {
    let (mut world, _) = earned();
    let backup = Backup::of(&world);
    world.land(MAIN, NO_COMMIT, 4);
    backup.recover(&mut world, |_| {});
    reset_all(&mut world);
    assert_eq!(missing(&mut world, |it| restoration(it, Tier::A3)), no_measurement());
    assert_eq!(world.measure("agent").counts[0].recent, 3);
    world.make_change(restoration(&world, Tier::A3));
    assert_replays(&world);
}
