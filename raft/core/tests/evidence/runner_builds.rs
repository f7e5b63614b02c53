//! Releases that runners build, with metrics and threats.

use super::*;

pub(super) fn with_builders(terms: &mut ReleaseTerms) {
    let [command, artifact, sbom, rollback_plan] = ["make", "dist/*", "sbom", "plan"].map(Text::lossy);
    terms.build = Some(Box::new(BuildRecipe { command, artifacts: vec![artifact], sbom, rollback_plan, builders: 2 }));
    terms.runners = MEASURERS.map(id).to_vec();
}

fn with_metric(terms: &mut ReleaseTerms) {
    terms.gates[0].metric = Some(TestMetric { name: id("coverage"), min: Some(Text::lossy("80")), max: None });
}

fn with_threat(terms: &mut ReleaseTerms) {
    terms.threats = vec![Text::lossy("a key is in the package")];
}

fn manifest(change: Change<ReleaseTerms>) -> CandidateManifest {
    let mut manifest = release_manifest();
    change(&mut manifest.terms);
    manifest
}

fn order(manifest: &CandidateManifest) -> EvidenceAct {
    EvidenceAct::OrderBuild(Box::new(manifest.order()))
}

fn build(manifest: &CandidateManifest) -> EvidenceAct {
    EvidenceAct::Build(Box::new(manifest.clone()))
}

/// The agent has ordered a build, and these runners have answered.
fn built_by(runners: &[&str]) -> (World, CandidateManifest) {
    let (mut world, manifest) = (World::with_measurers(), manifest(with_builders));
    assert_eq!(world.attest("agent", &order(&manifest)), Err(Refusal::NotMeasured), "no rule has the command");
    world.make_change(rule_change(|it| with_builders(&mut it.releases[0])));
    world.attest("agent", &order(&manifest)).unwrap();
    for runner in runners {
        world.attest(runner, &build(&manifest)).unwrap();
    }
    (world, manifest)
}

fn draft(world: &mut World, manifest: &CandidateManifest) -> RawCommand {
    world.act_command(AGENT, "agent", WORK, MissionAct::New(Box::new(manifest.brief(id("agent"), None))))
}

#[track_caller]
fn assert_no_mission(world: &mut World, manifest: &CandidateManifest) {
    let command = draft(world, manifest);
    assert_eq!(world.refused(command), Refusal::NotProven);
}

fn review(world: &World, verdict: ReviewVerdict, model: &str, answers: &[&str]) -> EvidenceAct {
    let answers = answers.iter().map(|it| Text::lossy(it)).collect();
    let stated = ReleaseReview { provider: Text::lossy("own"), model: Text::lossy(model), answers };
    let review = ReviewAnswer { release: Some(Box::new(stated)), ..review_answer(verdict) };
    EvidenceAct::Review { mission: WORK, manifest_digest: world.open_candidate().manifest.digest(), review }
}

fn pass(world: &mut World) {
    world.pass_release_gates();
    assert_eq!(world.attest("reviewer", &world.release_review(ReviewVerdict::Approve)), Err(Refusal::Incomplete));
    world.attest("reviewer", &review(world, ReviewVerdict::Approve, "small", &[])).unwrap();
}

fn measured_gate(world: &World, value: Option<&str>) -> EvidenceAct {
    world.release_gate("install", |it| it.verdict_and_findings.metric = value.map(Text::lossy))
}

#[test]
fn m1_i10_a_mission_has_only_the_bytes_that_both_runners_have_built() {
    let (mut world, manifest) = built_by(&["runner"]);
    let mut other = manifest.clone();
    other.artifacts[0].digest = digest("other bytes");
    assert_no_mission(&mut world, &manifest);
    assert_eq!(jobs(&world, "runner"), []);
    assert_eq!(jobs(&world, "runner2"), [EvidenceJob::Build { order: manifest.order().digest(), builders: 1 }]);
    assert_eq!(world.attest("runner", &build(&manifest)), Err(Refusal::AlreadySpent));
    assert_eq!(world.attest("other", &build(&manifest)), Err(Refusal::Unauthorized));
    assert_eq!(world.attest("runner2", &build(&other)), Err(Refusal::CandidateMismatch));
    world.attest("runner2", &build(&manifest)).unwrap();
    assert_no_mission(&mut world, &other);
    world.open_release(&manifest);
    assert!(world.state.authority.evidence.builds.is_empty());
    pass(&mut world);
    let intent = world.promote_release(ReleaseChannel::Canary);
    assert_says(&world, intent, "runners that must get the same bytes");
    assert_replays(&world);
}

#[test]
fn builds_only_the_ratified_command_on_runners_of_different_persons() {
    let (mut world, manifest) = built_by(&["runner"]);
    let mut next = CandidateManifest { created_at: 1, ..manifest.clone() };
    assert_eq!(world.attest("runner", &order(&next)), Err(Refusal::Unauthorized));
    for person in ["runner", "agent"] {
        identity(&mut world, "runner2").person = Some(identity(&mut world, person).person().clone());
        assert_eq!(world.attest("runner2", &build(&manifest)), Err(Refusal::SelfAuthorization));
        assert_eq!(world.attest("agent", &order(&next)), Err(Refusal::SelfAuthorization));
    }
    next.terms.build.as_mut().unwrap().command = Text::lossy("make other");
    assert_eq!(world.attest("agent", &order(&next)), Err(Refusal::NotMeasured));
}

#[test]
fn a_failure_a_later_order_and_another_rule_each_end_a_build() {
    let (mut world, manifest) = built_by(&["runner"]);
    let failure = EvidenceAct::FailBuild {
        order_digest: manifest.order().digest(),
        reason: Text::lossy("differs"),
        log_digest: digest("log"),
    };
    world.attest("runner2", &failure).unwrap();
    assert_eq!(world.attest("runner2", &build(&manifest)), Err(Refusal::AlreadySpent));
    let next = CandidateManifest { created_at: 1, ..manifest.clone() };
    world.attest("agent", &order(&next)).unwrap();
    assert_eq!(world.attest("runner2", &build(&manifest)), Err(Refusal::Expired));
    world.make_change(rule_change(|_| {}));
    assert_eq!(world.attest("runner", &build(&next)), Err(Refusal::Expired));
    assert_replays(&world);
}

#[test]
fn a_build_serves_only_its_own_agent_and_expires() {
    let (mut world, manifest) = built_by(&MEASURERS);
    let for_other = MissionAct::New(Box::new(manifest.brief(id("other"), None)));
    let command = world.act_command(AGENT, "agent", WORK, for_other);
    assert_eq!(world.refused(command), Refusal::NotProven);
    world.pass_seconds(RELEASE_BUILD_TTL_MS / 1_000 + DAY_SECONDS);
    assert!(world.state.authority.evidence.builds.is_empty());
}

#[test]
fn a_stopped_runner_cannot_fail_a_build() {
    let (mut world, manifest) = built_by(&[]);
    latch_subject(&mut world, "runner", &[]);
    let failure = EvidenceAct::FailBuild {
        order_digest: manifest.order().digest(),
        reason: Text::lossy("broken"),
        log_digest: digest("log"),
    };
    assert_eq!(world.attest("runner", &failure), Err(Refusal::Frozen));
}

#[test]
fn no_runner_builds_under_a_stop() {
    for scope in ["repository:repo", "subject:agent", "subject:runner"] {
        let (mut world, manifest) = built_by(&[]);
        let latch = world.latch(Outbox::new().red(&world, &id(scope)));
        assert_eq!(jobs(&world, "runner"), []);
        assert_eq!(world.attest("runner", &build(&manifest)), Err(Refusal::RedLatched), "{scope}");
        world.stop(latch);
        reset_all(&mut world);
        world.attest("runner", &build(&manifest)).unwrap();
    }
}

#[test]
fn a_stop_of_a_builder_voids_its_build_before_and_after_the_mission_opens() {
    let (mut world, manifest) = built_by(&MEASURERS);
    stop_subject(&mut world, "runner2", &[]);
    assert_no_mission(&mut world, &manifest);

    let (mut world, manifest) = built_by(&MEASURERS);
    world.open_release(&manifest);
    pass(&mut world);
    stop_subject(&mut world, "runner2", &[]);
    reset_all(&mut world);
    assert_eq!(world.open_candidate().check_passed(), Err(MissingEvidence::Build));
    assert_eq!(world.freeze_release(ReleaseChannel::Canary), Err(Refusal::NotProven));
}

#[test]
fn a_gate_passes_only_with_a_value_that_meets_its_threshold() {
    let mut world = World::with_measurers();
    world.open_release(&manifest(with_metric));
    for value in [None, Some("79.99"), Some("-81"), Some("inf"), Some("8.000000000000000000000")] {
        assert_eq!(world.attest("runner", &measured_gate(&world, value)), Err(Refusal::NotProven), "{value:?}");
    }
    world.attest("runner", &measured_gate(&world, Some("80.0"))).unwrap();
}

#[test]
fn an_approval_answers_each_threat_and_names_its_model_but_a_rejection_need_not() {
    for (verdict, answers) in [(ReviewVerdict::Approve, &["none found"][..]), (ReviewVerdict::Reject, &[][..])] {
        let mut world = World::with_measurers();
        world.open_release(&manifest(with_threat));
        let approve = ReviewVerdict::Approve;
        for act in [
            world.release_review(approve),
            review(&world, approve, "small", &[]),
            review(&world, approve, "small", &[" "]),
            review(&world, approve, "", &["none found"]),
        ] {
            assert_eq!(world.attest("reviewer", &act), Err(Refusal::Incomplete));
        }
        world.attest("reviewer", &review(&world, verdict, "small", answers)).unwrap();
    }
}
