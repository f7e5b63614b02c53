//! Who changes the rule, and what holds without one.

use super::*;

#[test]
fn without_a_rule_any_file_promotes_and_persons_read_not_measured() {
    let mut world = World::with_measurers();
    world.make_change(mode_at(Mode::HumanGated, 0));
    let swap = world.release_swap(&release_manifest(), ReleaseChannel::Stable);
    for proposal in [
        world.change(to_a2(&world)),
        world.change(mode_at(Mode::PolicyAutonomous, 0)),
        world.effect_proposal(ActionPayload::ReleasePromote(swap)),
    ] {
        let intent = world.freeze_as("governor", &proposal).unwrap();
        assert_says(&world, intent, "evidence: not measured");
    }
    for tier in [Tier::A2, Tier::A3] {
        world.make_change(world.promotion_to(tier));
    }
    assert_eq!(world.held_grant("agent").canary, None);
    assert_eq!(world.attest("governor", &EvidenceAct::Request(world.cohort("agent"))), Err(Refusal::WrongState));
}

#[test]
pub(crate) fn only_persons_change_the_rule_and_the_keys_that_it_lists() {
    let (mut world, _) = earned();
    let changes: [Change<Constitution>; 2] =
        [|it| it.evidence = None, |it| it.evidence.as_mut().unwrap().canary_actions += 1];
    for change in changes {
        assert_eq!(world.refused_change(world.amendment(change)), Refusal::KernelFloor);
    }
    let removal = ActionPayload::EvidenceChange(None);
    let [runner, reviewer] = ["runner2", "reviewer"].map(|name| {
        let rotated = ClientIdentity { public_key: key(200).public_key(), ..identity(&mut world, name).clone() };
        ActionPayload::SubjectChange(Box::new(SubjectPayload::Rotate(rotated)))
    });
    for change in [removal.clone(), runner, reviewer] {
        let with_grant = ActionProposal { applicable_grant_id: Some(world.grant("agent")), ..world.change(change) };
        assert_eq!(world.freeze_as("agent", &with_grant), Err(Refusal::WrongVariant));
    }

    let intent = world.freeze_change(removal.clone());
    assert_says(&world, intent, "REMOVE the evidence rule");
    world.make_change(removal);
    assert_eq!(world.held_grant("agent").canary, None);
    world.make_change(rule_change(|_| {}));
    assert_eq!(numbers(&world, "agent"), [0; 3]);
}

#[test]
fn refuses_an_invalid_rule() {
    let mut world = World::with_rule(|_| {});
    let invalid: [Change<EvidenceRequirements>; 12] = [
        |it| it.runners[1] = id("runner"),
        |it| it.agent_spec.approvals_min = 0,
        |it| it.agent_spec.cases_min = CASES_MAX + 1,
        |it| it.reviewer_spec.high_risk_min = 4,
        |it| it.agent_spec.error_ppm_max = 0,
        |it| it.agent_spec.error_ppm_max = MILLION,
        |it| it.agent_spec.valid_seconds = EVIDENCE_SECONDS_MAX + 1,
        |it| it.mode_delay_seconds = SMALL_SPEC.valid_seconds,
        |it| it.canary_actions = 0,
        |it| it.mode_release = Some(id("unknown")),
        |it| it.releases.push(release_manifest().terms),
        |it| it.releases[0].reviewers.clear(),
    ];
    for (n, change) in invalid.into_iter().enumerate() {
        assert_eq!(world.refused_change(rule_change(change)), Refusal::KernelFloor, "{n}");
    }
    let strangers: [Change<EvidenceRequirements>; 3] = [
        |it| it.runners[0] = id("agent"),
        |it| it.reviewers[0] = id("unknown"),
        |it| it.releases[0].reviewers[0] = id("runner"),
    ];
    for change in strangers {
        assert_eq!(world.refused_change(rule_change(change)), Refusal::Unauthorized);
    }
    assert_eq!(world.refused_change(rule_change(|_| {})), Refusal::WrongState);
}

#[test]
fn a_production_genesis_can_have_a_valid_rule() {
    for (canary_actions, is_accepted) in [(1, true), (0, false)] {
        let mut genesis = development_genesis();
        genesis.constitution.evidence =
            Some(Box::new(EvidenceRequirements { canary_actions, ..EvidenceRequirements::new(Vec::new()) }));
        let mut world = World::before_genesis();
        assert_eq!(world.apply(seal_genesis(&production(genesis))).reply.is_ok(), is_accepted);
        if is_accepted {
            assert_eq!(standing(&world, "agent").missing, [Shortfall::Cases(60)]);
        }
    }
}

#[test]
fn a_new_rule_keeps_the_grants_and_voids_a_promotion_without_evidence() {
    let mut world = World::with_runner();
    let promotion = world.commit_change(world.promotion_to(Tier::A4));
    world.make_change(rule_change(|it| *it = EvidenceRequirements::new(Vec::new())));
    assert_eq!(world.refused(RawCommand::Activate(promotion)), Refusal::EpochFenced);
    world.land(MAIN, NO_COMMIT, 1);
    assert_eq!(standing(&world, "agent").missing, [Shortfall::Cases(60)]);
    assert_eq!(demotions(&world), []);
}
