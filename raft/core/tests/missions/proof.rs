//! What proves a step: readbacks, gate receipts and landings.

use redlatch_types::{Envelope, SignatureScope};

use super::*;

/// A mission whose agent claims that the notes have this content.
fn world_with_claim() -> (World, MissionNumber) {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    world.claim_value(mission, digest("content"));
    (world, mission)
}

#[test]
pub(crate) fn ksp_g2_a_readback_proves_only_its_contract_scope_and_moment() {
    let (mut world, mission) = world_with_claim();
    let contract = short_brief().steps.remove(0);
    type Change = fn(&mut Readback);
    let cases: [(Change, Refusal); 7] = [
        (|it| it.mission = it.mission.next(), Refusal::StaleHead),
        (|it| it.event_number -= 1, Refusal::StaleHead),
        (|it| it.scope_digest = digest("another scope"), Refusal::StaleScope),
        (|it| it.contract_digest = digest("another contract"), Refusal::StaleScope),
        (|it| it.resolved_place = id("elsewhere"), Refusal::Unauthorized),
        (|it| it.content_digest = digest("other content"), Refusal::CandidateMismatch),
        (|it| it.result = Text::lossy("not solved"), Refusal::NotProven),
    ];
    for (change, expected) in cases {
        let reading = world.changed_readback(mission, &contract, RUNNER, change);
        assert_eq!(world.refused(reading), expected);
    }
    let reading = world.readback(mission, &contract, digest("content"));
    world.ok(reading);
    assert_eq!(world.mission(mission).current_step(), Some(1));
}

#[test]
pub(crate) fn ksp_g2_a_proof_for_another_contract_is_refused() {
    let (mut world, mission) = world_with_claim();
    let other = contract(StepPhase::Work, ProofMethod::Readback, "other", "solved");
    let reading = world.readback(mission, &other, digest("content"));
    assert_eq!(world.refused(reading), Refusal::StaleScope);
}

/// The executor never verifies.
#[test]
pub(crate) fn ksp_g2_the_claimant_never_verifies() {
    let (mut world, mission) = world_with_claim();
    let contract = short_brief().steps.remove(0);
    let own = world.changed_readback(mission, &contract, AGENT, |_| {});
    assert_eq!(world.refused(own), Refusal::SelfAuthorization);
    assert_eq!(world.mission(mission).current_step(), Some(0));
}

#[test]
pub(crate) fn ksp_g2_only_listed_runners_verify() {
    let (mut world, mission) = world_with_claim();
    let contract = short_brief().steps.remove(0);
    for n in [OTHER_AGENT, GATE, OWNER] {
        let reading = world.changed_readback(mission, &contract, n, |_| {});
        assert_eq!(world.refused(reading), Refusal::Unauthorized);
    }
}

#[test]
fn ksp_p2_a_readback_without_a_claim_proves_nothing() {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    let reading = world.readback(mission, &short_brief().steps[0], digest("content"));
    assert_eq!(world.refused(reading), Refusal::NotProven);
}

#[test]
fn prd_n16_refuses_a_revoked_runner_and_a_readback_for_another_organism() {
    let (mut world, mission) = world_with_claim();
    let contract = short_brief().steps.remove(0);
    let mut record = None;
    let reading = world.changed_readback(mission, &contract, RUNNER, |it| {
        record = Some(it.clone());
    });
    let record = record.expect("the readback must be built");
    let elsewhere = SignatureScope { organism_epoch: 2, ..world.scope() };
    let signed = Envelope::sign(elsewhere, &key(RUNNER), &record);
    let foreign = world.reading(mission, &contract, RunnerEvidence::Readback(signed));
    assert_eq!(world.refused(foreign), Refusal::WrongOrganism);
    let runner = world.governance_mut().subjects.get_mut(&id("runner"));
    let runner = runner.expect("the runner must be enrolled");
    runner.revoked_at = Some(START);
    assert_eq!(world.refused(reading), Refusal::Unauthorized);
}

#[test]
pub(crate) fn ksp_g2_a_gate_receipt_proves_only_its_contract_and_commit() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    world.land_for(mission, NO_COMMIT, 1);
    let claimed = candidate(&world);
    world.claim_value(mission, claimed);
    type Change = fn(&mut GateReceipt);
    let cases: [(u8, Change, Refusal); 5] = [
        (2, |_| {}, Refusal::CandidateMismatch),
        (1, |it| it.verdict_and_findings.verdict = GateVerdict::Failed, Refusal::NotProven),
        (1, |it| it.command = Text::lossy("true"), Refusal::StaleScope),
        // Such a receipt can be for the same commit in another repository.
        (1, |it| it.evidence_refs.clear(), Refusal::StaleScope),
        (1, |it| it.evidence_refs = vec![digest("another contract")], Refusal::StaleScope),
    ];
    for (commit, change, expected) in cases {
        let receipt = world.changed_receipt(mission, commit, change);
        let reading = world.reading(mission, &brief().steps[1], receipt);
        assert_eq!(world.refused(reading), expected);
    }
}

/// The work starts again after a ref has moved, so the command must run again too.
#[test]
fn ksp_g5_a_gate_receipt_from_an_earlier_attempt_proves_nothing() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    world.land_for(mission, NO_COMMIT, 1);
    let earlier = world.command_passed(mission, "make test");
    open(&mut world, mission, &blocker("flaky-test"));
    world.land(MAIN, 1, 2);
    solve(&mut world, mission);
    let claimed = candidate(&world);
    world.claim_value(mission, claimed);
    let reading = world.reading(mission, &brief().steps[1], earlier);
    assert_eq!(world.refused(reading), Refusal::StaleScope);
    prove_tests(&mut world, mission);
}

/// What was spent once is refused.
#[test]
pub(crate) fn prd_n14_one_receipt_proves_one_step() {
    let mut world = World::with_runner();
    let mut twice = brief();
    twice.steps[0] = twice.steps[1].clone();
    let mission = world.start_mission(twice);
    prove_tests(&mut world, mission);
    assert_eq!(world.mission(mission).current_step(), Some(1));
    let claimed = candidate(&world);
    world.claim_value(mission, claimed);
    let same = world.command_passed(mission, "make test");
    let reading = world.reading(mission, &brief().steps[1], same);
    assert_eq!(world.refused(reading), Refusal::AlreadySpent);
    let repeated = world.changed_receipt(mission, 1, |it| it.receipt_id = digest("again"));
    let reading = world.reading(mission, &brief().steps[1], repeated);
    world.ok(reading);
    assert_eq!(world.mission(mission).current_step(), Some(2));
}

#[test]
fn a_landing_is_for_the_current_step_and_its_ref() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let elsewhere = landing_for(&mut world, mission, "refs/heads/side", NO_COMMIT, 1);
    assert_eq!(world.refused(elsewhere), Refusal::StaleScope);
    world.land_for(mission, NO_COMMIT, 1);
    let late = landing_for(&mut world, mission, MAIN, 1, 2);
    assert_eq!(world.refused(late), Refusal::StaleScope);
    let unknown = landing_for(&mut world, mission.next(), MAIN, 1, 2);
    assert_eq!(world.refused(unknown), Refusal::UnknownMission);
}

#[test]
fn a_step_can_land_again_until_a_landing_is_on_its_way() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let first = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let replaced = world.freeze(first);
    let second = landing_for(&mut world, mission, MAIN, NO_COMMIT, 2);
    let current = world.freeze(second);
    let authorization = world.authorization(replaced, &approvals());
    let outdated = RawCommand::Authorize(Box::new(authorization));
    assert_eq!(world.refused(outdated), Refusal::StaleScope);
    let (id, marker) = world.commit(current);
    let third = landing_for(&mut world, mission, MAIN, NO_COMMIT, 3);
    assert_eq!(world.refused(third), Refusal::ResourceReserved);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let outcome = world.outcome(id, marker, OutcomeKind::Done, 2);
    world.ok(outcome);
    assert_eq!(world.mission(mission).current_step(), Some(1));
}

/// The gate claims the effect too late.
#[test]
fn a_step_lands_again_after_its_landing_has_expired() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let landing = world.freeze(landing);
    let (id, marker) = world.commit(landing);
    world.tick(world.now() + 11 * MINUTE);
    let late = world.claim(id, marker);
    assert_eq!(world.refused(late), Refusal::EffectLapsed);
    assert_eq!(world.mission(mission).current_step(), Some(0));
    world.land_for(mission, NO_COMMIT, 2);
    assert_eq!(world.mission(mission).current_step(), Some(1));
}

/// The RED comes between the commit and the claim of the gate.
#[test]
fn a_step_lands_again_after_a_red_has_stopped_its_landing() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let landing = world.freeze(landing);
    let (id, marker) = world.commit(landing);
    let red = Outbox::new().red(&world, &RedScope::Mission(mission.id()));
    let latch = world.latch(red);
    let claim = world.claim(id, marker);
    assert_eq!(world.apply(claim).reply, Err(Refusal::RedLatched));
    world.stop(latch);
    world.make_change(reset(&[1]));
    assert_eq!(world.mission(mission).current_step(), Some(0));
    world.land_for(mission, NO_COMMIT, 2);
    assert_eq!(world.mission(mission).current_step(), Some(1));
}
