//! A release promotes exactly the candidate that has passed its gates and its review.

use redlatch_journal::evidence::ReleaseTestState;
use redlatch_types::records::ReleaseChannel::{Canary, Stable};
use redlatch_types::records::ReviewVerdict::{Approve, Reject};

use super::super::rollback::stop_and_undo;
use super::*;

/// An open release under a rule, after `change` has altered its terms.
fn opened(change: impl FnOnce(&mut ReleaseTerms)) -> World {
    let mut manifest = release_manifest();
    change(&mut manifest.terms);
    let mut world = World::with_rule(|it| it.releases[0] = manifest.terms.clone());
    world.open_release(&manifest);
    world
}

fn passed() -> World {
    let mut world = opened(|_| {});
    world.pass_release();
    world
}

/// The candidate, with one other byte in its artifact.
fn changed_manifest() -> CandidateManifest {
    let mut manifest = release_manifest();
    manifest.artifacts[0].digest = digest("app.taR");
    manifest
}

fn draft(world: &mut World, brief: MissionBrief) -> Result<(), Refusal> {
    world.act_as("agent", MissionAct::New(Box::new(brief)))
}

fn gates(world: &World) -> [ReleaseTestState; 2] {
    RELEASE_GATES.map(|it| world.open_candidate().test_state(&id(it)))
}

#[test]
fn a_release_passes_gates_review_canary_and_stable_with_and_without_a_rule() {
    for mut world in [World::with_rule(|_| {}), World::with_measurers()] {
        for manifest in [release_manifest(), changed_manifest()] {
            let mission = world.open_release(&manifest);
            for gate in RELEASE_GATES {
                assert_eq!(jobs(&world, "runner"), [EvidenceJob::Test { mission, name: id(gate) }]);
                assert_eq!(["runner2", "reviewer"].map(|it| jobs(&world, it)), [[], []]);
                assert_eq!(world.freeze_release(Canary), Err(Refusal::NotProven));
                world.attest("runner", &world.release_gate(gate, |_| {})).unwrap();
            }
            assert_eq!(jobs(&world, "reviewer"), [EvidenceJob::Review(mission)]);
            world.attest("reviewer", &world.release_review(Approve)).unwrap();
            for channel in [Canary, Stable] {
                assert_eq!(
                    world.act_as("agent", MissionAct::Complete { carry_forward: Vec::new() }),
                    Err(Refusal::NotProven)
                );
                let intent = world.promote_release(channel);
                assert_says(&world, intent, &format!("app.tar, 7 bytes, SHA-256 {}", manifest.artifacts[0].digest));
            }
            world.act(mission, MissionAct::Complete { carry_forward: Vec::new() });
        }
        assert_replays(&world);
    }
}

#[test]
pub(crate) fn m1_i10_an_artifact_with_one_changed_byte_neither_passes_nor_is_promoted() {
    let mut world = opened(|_| {});
    for tested in [changed_manifest().file_digests(), Vec::new()] {
        let receipt = world.release_gate("install", |it| it.artifact_digests = tested);
        assert_eq!(world.attest("runner", &receipt), Err(Refusal::CandidateMismatch));
    }
    world.pass_release();
    for channel in [Canary, Stable] {
        let other = ActionPayload::ReleasePromote(world.release_swap(&changed_manifest(), channel));
        assert_eq!(world.freeze_as("agent", &world.effect_proposal(other)), Err(Refusal::CandidateMismatch));
        world.promote_release(channel);
    }
}

#[test]
pub(crate) fn m1_i10_the_results_of_the_previous_candidate_do_not_count() {
    let mut world = passed();
    let (receipt, review) = (world.release_gate("install", |_| {}), world.release_review(Approve));
    world.act(WORK, MissionAct::GiveUp(Text::lossy("a newer commit")));
    assert_eq!(world.attest("runner", &receipt), Err(Refusal::UnknownMission));
    let mission = world.open_release(&CandidateManifest { commit: Bytes(vec![2; 20]), ..release_manifest() });
    let previous = release_manifest().digest();
    for (signer, act) in [
        ("runner", receipt),
        ("runner", world.release_gate("install", |it| it.release_candidate_digest = previous)),
        ("reviewer", review),
        ("reviewer", EvidenceAct::Review { mission, manifest_digest: previous, review: review_answer(Approve) }),
    ] {
        assert_eq!(world.attest(signer, &act), Err(Refusal::CandidateMismatch));
    }
    assert_eq!(world.freeze_release(Canary), Err(Refusal::NotProven));
}

#[test]
pub(crate) fn m1_i10_only_the_mission_of_a_release_changes_its_channels() {
    let mut world = World::with_rule(|_| {});
    world.make_change(mode_at(Mode::HumanGated, 0));
    let swap = world.release_swap(&release_manifest(), Canary);
    let mut elsewhere = swap.clone();
    elsewhere.resource.path = Text::lossy("channels/stable");
    let promotion = world.effect_proposal(ActionPayload::ReleasePromote(swap.clone()));
    let others = [
        ActionPayload::ExternalEffect(swap.clone()),
        ActionPayload::BlockRatify(swap),
        ActionPayload::ReleasePromote(elsewhere.clone()),
    ];
    for payload in others.iter().chain([&promotion.payload]) {
        assert_eq!(world.freeze_as("agent", &world.effect_proposal(payload.clone())), Err(Refusal::NotMeasured));
    }
    world.freeze_as("agent", &world.effect_proposal(ActionPayload::ExternalEffect(elsewhere))).unwrap();

    world.open_release(&release_manifest());
    world.pass_release();
    for payload in others {
        assert_eq!(world.freeze_as("agent", &world.effect_proposal(payload)), Err(Refusal::NotMeasured));
    }
    assert_eq!(world.freeze_as("other", &promotion), Err(Refusal::UnknownMission));
    assert_eq!(world.freeze_as("other", &world.effect_proposal(promotion.payload)), Err(Refusal::Unauthorized));
}

#[test]
pub(crate) fn a_release_has_the_terms_of_the_rule_in_force() {
    let mut world = World::with_rule(|_| {});
    let changes: [Change<ReleaseTerms>; 4] = [
        |it| it.gates[0].command = None,
        |it| it.gates[0].command = Some(Text::lossy("echo ok")),
        |it| it.reviewers[0] = id("other"),
        |it| it.name = id("unlisted"),
    ];
    for change in changes {
        let mut manifest = release_manifest();
        change(&mut manifest.terms);
        assert_eq!(draft(&mut world, manifest.brief(id("agent"), None)), Err(Refusal::NotMeasured));
    }
    world.open_release(&release_manifest());
    world.pass_release();
    world.make_change(rule_change(|it| it.releases[0].runners[0] = id("runner2")));
    assert_eq!(world.freeze_release(Canary), Err(Refusal::NotMeasured));
}

#[test]
fn refuses_an_invalid_manifest_or_brief() {
    let mut world = World::with_measurers();
    let manifests: [(Change<CandidateManifest>, _); 11] = [
        (|it| it.artifacts.clear(), BadRelease::Files),
        (|it| it.rollback_plan.bytes = 0, BadRelease::Files),
        (|it| it.sbom.bytes = u64::MAX, BadRelease::Files),
        (|it| it.sbom.name = Text::lossy("APP.tar"), BadRelease::Files),
        (|it| it.sbom.name = Text::lossy("a/../../b"), BadRelease::UnsafeName),
        (|it| it.version = Text::lossy("--force"), BadRelease::UnsafeName),
        (|it| it.commit.0.truncate(7), BadRelease::Commit),
        (|it| it.terms.gates[1].command = None, BadRelease::Rehearsal),
        (|it| it.terms.gates[0].name = id("g10"), BadRelease::Gates),
        (|it| it.terms.time_limit_seconds = 0, BadRelease::TimeLimit),
        (|it| it.terms.runners.clear(), BadRelease::Parties),
    ];
    for (change, fault) in manifests {
        let mut manifest = release_manifest();
        change(&mut manifest);
        assert_eq!(manifest.validate(), Err(fault));
        assert_eq!(draft(&mut world, manifest.brief(id("agent"), None)), Err(Refusal::Incomplete));
    }
    let briefs: [(Change<MissionBrief>, _); 3] = [
        (|it| it.steps[0].target = it.steps[1].target.clone(), Refusal::Incomplete),
        (|it| it.steps[1].terms.release = Some(Box::new(changed_manifest())), Refusal::Incomplete),
        (|it| it.agent = id("reviewer"), Refusal::SelfAuthorization),
    ];
    for (change, refusal) in briefs {
        let mut brief = release_manifest().brief(id("agent"), None);
        change(&mut brief);
        assert_eq!(draft(&mut world, brief), Err(refusal));
    }
}

#[test]
pub(crate) fn only_listed_and_independent_parties_report_the_listed_commands() {
    let mut world = opened(|it| it.reviewers.push(id("agent")));
    let (receipt, review) = (world.release_gate("install", |_| {}), world.release_review(Approve));
    for (signer, act, refusal) in [
        ("runner2", &receipt, Refusal::Unauthorized),
        ("other", &review, Refusal::Unauthorized),
        ("agent", &review, Refusal::SelfAuthorization),
        ("runner", &world.release_gate("g10", |_| {}), Refusal::StaleScope),
        ("runner", &world.release_gate("install", |it| it.command = Text::lossy("echo ok")), Refusal::StaleScope),
    ] {
        assert_eq!(world.attest(signer, act), Err(refusal));
    }
    identity(&mut world, "reviewer").scopes = vec![id("web")];
    assert_eq!(world.attest("reviewer", &review), Err(Refusal::Unauthorized));
    for subject in ["agent", "runner"] {
        identity(&mut world, subject).person = Some(id("bob"));
    }
    assert_eq!(world.attest("runner", &receipt), Err(Refusal::SelfAuthorization));
}

#[test]
pub(crate) fn a_failed_gate_is_final_even_after_a_stop_of_its_runner() {
    let failures: [Change<GateReceipt>; 2] = [
        |it| (it.verdict_and_findings.verdict, it.artifact_digests) = (GateVerdict::Failed, Vec::new()),
        |it| it.verdict_and_findings.log_bytes = 0,
    ];
    for failure in failures {
        let mut world = opened(|_| {});
        world.attest("runner", &world.release_gate("install", failure)).unwrap();
        stop_subject(&mut world, "runner", &[]);
        reset_all(&mut world);
        assert_eq!(gates(&world), [ReleaseTestState::Failed, ReleaseTestState::NotRun]);
        assert_eq!(jobs(&world, "runner"), []);
        assert_eq!(world.attest("runner", &world.release_gate("install", |_| {})), Err(Refusal::AlreadySpent));
        world.attest("runner", &world.release_gate("rehearsal", |_| {})).unwrap();
        world.attest("reviewer", &world.release_review(Approve)).unwrap();
        assert_eq!(world.freeze_release(Canary), Err(Refusal::NotProven));
    }
}

#[test]
pub(crate) fn a_reviewer_that_never_answers_approves_nothing_and_a_founder_is_called() {
    let mut world = opened(|_| {});
    world.pass_release_gates();
    assert_eq!(world.freeze_release(Canary), Err(Refusal::NotProven));
    world.pass_seconds(601);
    assert!(world.mission(WORK).branches.values().any(|it| it.kind == BranchKind::Stalled));
    let answer = world.alice_answers(WORK, MissionDecision::Approve);
    world.ok(answer);
    assert_eq!(world.freeze_release(Canary), Err(Refusal::NotProven));
    world.attest("reviewer", &world.release_review(Approve)).unwrap();
    world.promote_release(Canary);
}

#[test]
fn one_objection_stops_a_promotion_that_persons_have_approved() {
    let mut world = opened(|it| it.reviewers.push(id("other")));
    world.pass_release();
    let intent = world.freeze_release(Canary).unwrap();
    let capability = world.decide(intent);
    world.attest("other", &world.release_review(Reject)).unwrap();
    assert_eq!(world.attest("other", &world.release_review(Approve)), Err(Refusal::AlreadySpent));
    assert_eq!(
        world.refused(RawCommand::Prepare { intent_digest: intent, capability_id: capability }),
        Refusal::NotProven
    );
}

#[test]
pub(crate) fn stable_waits_for_the_effect_in_canary() {
    let mut world = passed();
    let canary = world.freeze_release(Canary).unwrap();
    let (id, marker) = world.commit_approved(canary);
    world.ok(world.claim(id, marker));
    assert_eq!(world.freeze_release(Stable), Err(Refusal::NotProven));
    assert_eq!(world.freeze_release(Canary), Err(Refusal::ResourceReserved));
}

#[test]
fn no_promotion_skips_a_step_between_the_channels() {
    let mut world = World::with_rule(|_| {});
    let mut brief = MissionBrief { budget: 10, ..release_manifest().brief(id("agent"), None) };
    let shortcut =
        MissionBranch { contract: Contract { phase: StepPhase::Work, ..brief.steps[1].clone() }, ..blocker("hurry") };
    brief.steps.insert(1, contract(StepPhase::Work, ProofMethod::Judgement, "the canary", "yes"));
    world.start_mission(brief);
    world.pass_release();
    world.promote_release(Canary);
    assert_eq!(world.freeze_release(Stable), Err(Refusal::StaleScope));
    assert_eq!(world.act_as("agent", MissionAct::Branch(Box::new(shortcut))), Err(Refusal::Unauthorized));
}

#[test]
pub(crate) fn m1_i19_the_final_gate_needs_every_gate_and_both_ratified_promotions() {
    let cannot_run = ReleaseTest { name: id("audit"), about: Text::lossy("no auditor"), command: None, metric: None };
    for extra in [None, Some(cannot_run)] {
        let mut world = opened(|it| it.gates.extend(extra.clone()));
        world.pass_release();
        assert_eq!(world.attest("runner", &world.release_gate("audit", |_| {})), Err(Refusal::StaleScope));
        for channel in [Canary, Stable] {
            assert!(!world.open_candidate().claims_final_gate());
            let intent = world.promote_release(channel);
            if extra.is_some() {
                assert_says(&world, intent, "gate that is NOT RUN: audit");
            }
        }
        assert_eq!(world.open_candidate().claims_final_gate(), extra.is_none());
    }
}

#[test]
fn m1_i19_a_rollback_takes_back_the_promotion_and_the_final_gate() {
    let mut world = passed();
    let [_, stable] = [Canary, Stable].map(|it| world.promote_release(it));
    stop_and_undo(&mut world, &mut Outbox::new(), &RedScope::Intent(stable), stable);
    assert!(!world.open_candidate().claims_final_gate());
    assert_eq!(world.mission(WORK).current_step(), Some(1));
    assert_replays(&world);
}

#[test]
fn a_red_about_a_signer_withholds_the_promotion_and_its_work_is_repeated() {
    for signer in ["runner", "reviewer"] {
        let mut world = passed();
        let intent = world.freeze_release(Canary).unwrap();
        let (id, marker) = world.commit_approved(intent);
        let latch = latch_subject(&mut world, signer, &[]);
        assert_eq!(world.apply(world.claim(id, marker)).reply, Err(Refusal::RedLatched));
        world.stop(latch);
        assert_eq!(jobs(&world, signer), []);
        reset_all(&mut world);
        assert_eq!(world.freeze_release(Canary), Err(Refusal::NotProven));
        match signer {
            "runner" => world.pass_release_gates(),
            _ => world.attest(signer, &world.release_review(Approve)).unwrap(),
        }
        world.promote_release(Canary);
    }
}

#[test]
fn no_gate_starts_under_a_red_that_covers_the_release() {
    for (scope, starts) in [
        (RedScope::Mission(WORK.id()), 0),
        (RedScope::Repository(id("repo")), 0),
        (RedScope::ActionClass(ActionClass::ReleasePromote), 0),
        (RedScope::Repository(id("web")), 1),
    ] {
        let mut world = opened(|_| {});
        world.latch(Outbox::new().red(&world, &scope));
        assert_eq!(jobs(&world, "runner").len(), starts, "{scope:?}");
    }
}

#[test]
fn after_a_recovery_an_open_release_is_tested_again() {
    let mut world = passed();
    world.promote_release(Canary);
    recover(&mut world, |_| {}).unwrap();
    reset_all(&mut world);
    assert_eq!(gates(&world), [ReleaseTestState::NotRun; 2]);
    world.pass_release();
    world.promote_release(Stable);
    assert!(world.open_candidate().claims_final_gate());
    assert_replays(&world);
}
