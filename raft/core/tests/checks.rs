//! Named checks.

use redlatch_journal::replay::decide_again;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::*;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn landing(world: &World, commit: u8) -> ActionProposal {
    world.proposal("agent", MAIN, NO_COMMIT, commit)
}

/// Who decides a proposal, or why it is not frozen.
fn frozen(world: &mut World, proposal: &ActionProposal) -> Result<AuthorityVariant, Refusal> {
    let command = world.freeze_command(AGENT, "agent", proposal);
    match world.apply(command).reply? {
        event::Acceptance::Frozen(digest) => Ok(world.intent(digest).required_authority_variant),
        other => panic!("{other:?}"),
    }
}

fn fail(receipt: &mut GateReceipt) {
    receipt.verdict_and_findings.verdict = GateVerdict::Failed;
}

fn requested(world: &mut World, commit: u8) -> Result<(), Refusal> {
    let request = world.request_check(&landing(world, commit));
    world.apply(request).reply.map(drop)
}

#[test]
pub(crate) fn a_landing_needs_the_passed_receipt_of_its_check_among_its_evidence() {
    let mut world = World::with_check();
    let mut proposal = landing(&world, 1);
    proposal.evidence = vec![gate_receipt(&world, 1, |_| {}, RUNNER).evidence_digest()];
    assert_eq!(frozen(&mut world, &proposal), Err(Refusal::CheckMissing));
    let failed = world.checked(proposal.clone(), fail);
    assert_eq!(frozen(&mut world, &failed), Err(Refusal::CheckMissing));

    let passed = world.checked(proposal.clone(), |_| {});
    assert_eq!(frozen(&mut world, &proposal), Err(Refusal::CheckMissing));
    let other_commit = ActionProposal { evidence: passed.evidence.clone(), ..landing(&world, 2) };
    assert_eq!(frozen(&mut world, &other_commit), Err(Refusal::CheckMissing));
    let other_base = ActionProposal { evidence: passed.evidence.clone(), ..world.proposal("agent", MAIN, 9, 1) };
    assert_eq!(frozen(&mut world, &other_base), Err(Refusal::CheckMissing));
    assert_eq!(frozen(&mut world, &passed), Ok(AuthorityVariant::AgentQuorum));

    let elsewhere = world.proposal("agent", "refs/heads/other", NO_COMMIT, 3);
    assert_eq!(frozen(&mut world, &elsewhere), Ok(AuthorityVariant::AgentQuorum));
    assert_eq!(decide_again(&world.leaves).expect("replayed").authority.checks, world.state.authority.checks);
}

#[test]
fn persons_and_policies_need_the_receipt_too() {
    let mut world = World::with_check();
    world.make_change(world.amendment(|it| it.set_policy_clauses(vec![landing_clause()])));
    let by_policy = landing(&world, 1);
    assert_eq!(frozen(&mut world, &by_policy), Err(Refusal::CheckMissing));
    world.governance_mut().grants.clear();
    let by_persons = ActionProposal { applicable_grant_id: None, asks_persons: Some(true), ..by_policy };
    assert_eq!(frozen(&mut world, &by_persons), Err(Refusal::CheckMissing));
}

#[test]
pub(crate) fn persons_decide_if_a_check_is_redefined_or_waived() {
    let mut world = World::with_check();
    let redefine = |it: &mut GateReceipt| it.check.iter_mut().for_each(|it| it.is_redefined = true);
    let redefined = world.checked(landing(&world, 1), redefine);
    let digest = world.freeze_as("agent", &redefined).expect("frozen");
    let intent = world.intent(digest);
    assert_eq!(intent.required_authority_variant, AuthorityVariant::Human);
    assert_eq!(intent.redefined_checks, [id::<Name>("unit")]);

    let mut waived = ActionProposal { waived_checks: vec![id("unit")], ..landing(&world, 2) };
    let command = world.freeze_command(AGENT, "agent", &waived);
    let digest = world.freeze(command);
    let intent = world.intent(digest);
    assert_eq!(intent.required_authority_variant, AuthorityVariant::Human);
    assert!(redlatch_journal::summary::summary(&intent, &digest).contains("WAIVED check: unit"));
    waived.waived_checks = vec![id("unknown")];
    assert_eq!(frozen(&mut world, &waived), Err(Refusal::StaleScope));
}

#[test]
pub(crate) fn a_new_branch_begins_at_a_known_head_that_has_passed_the_same_checks() {
    let mut world = World::with_check();
    world.land("refs/heads/scratch", NO_COMMIT, 5);
    let first = world.checked(landing(&world, 1), |_| {});
    let command = world.freeze_command(AGENT, "agent", &first);
    let digest = world.freeze(command);
    let (transaction, marker) = world.commit(digest);
    world.ok(world.claim(transaction, marker));
    world.ok(world.outcome(transaction, marker, OutcomeKind::Done, 1));

    let from = |world: &World, reference: &str, head: u8| ActionProposal {
        base: Some(BaseBranch { reference: Text::lossy(reference), head: Bytes(vec![head; 20]) }),
        ..world.proposal("agent", "refs/heads/main-2", NO_COMMIT, 6)
    };
    for (reference, head) in [("refs/heads/scratch", 5), (MAIN, 5)] {
        let proposal = from(&world, reference, head);
        assert_eq!(frozen(&mut world, &proposal), Err(Refusal::StaleHead));
    }
    let proposal = world.checked(from(&world, MAIN, 1), |_| {});
    assert_eq!(frozen(&mut world, &proposal), Ok(AuthorityVariant::AgentQuorum));
}

#[test]
fn only_the_first_result_of_a_named_runner_for_this_try_is_recorded() {
    let mut world = World::with_check();
    let proposal = landing(&world, 1);
    requested(&mut world, 1).expect("accepted");
    let report = |world: &World, n, change: fn(&mut GateReceipt)| {
        RawCommand::ReportCheck(world.check_receipt(&proposal, n, change))
    };
    assert_eq!(world.refused(report(&world, OTHER_AGENT, |_| {})), Refusal::Unauthorized);
    let echo = report(&world, RUNNER, |it| it.command = Text::lossy("echo ok"));
    assert_eq!(world.refused(echo), Refusal::StaleScope);

    let (failure, late) = (report(&world, RUNNER, fail), report(&world, RUNNER, |_| {}));
    world.ok(failure.clone());
    assert_eq!(world.apply(failure).events, []);
    assert_eq!(world.refused(late.clone()), Refusal::AlreadySpent);
    requested(&mut world, 1).expect("another try");
    assert_eq!(world.refused(late), Refusal::AlreadySpent);
}

#[test]
fn requests_have_a_quota_and_expire() {
    let mut world = World::with_check();
    let mut commits = 1..;
    for commit in commits.by_ref().take(CHECKS_KEPT_PER_SUBJECT_MAX) {
        world.checked(landing(&world, commit), fail);
    }
    for commit in commits.by_ref().take(CHECKS_OPEN_PER_SUBJECT_MAX) {
        requested(&mut world, commit).expect("accepted");
    }
    assert_eq!(requested(&mut world, 200), Err(Refusal::LimitExceeded));
    assert_eq!(world.state.authority.checks.len(), CHECKS_KEPT_PER_SUBJECT_MAX);
    world.tick(world.now() + CHECK_TTL_MS);
    assert!(world.state.authority.checks.is_empty());
}

#[test]
fn a_changed_check_voids_its_results() {
    let mut world = World::with_check();
    let passed = world.checked(landing(&world, 1), |_| {});
    requested(&mut world, 2).expect("accepted");
    let late = world.check_receipt(&landing(&world, 2), RUNNER, |_| {});
    world.make_change(world.amendment(|it| it.checks[0].time_limit_seconds += 1));
    assert_eq!(frozen(&mut world, &passed), Err(Refusal::CheckMissing));
    assert_eq!(world.refused(RawCommand::ReportCheck(late)), Refusal::StaleScope);
}

#[test]
fn a_red_stops_requests_and_the_reports_of_its_runner() {
    let (mut world, mut outbox) = (World::with_check(), Outbox::new());
    let mut proposal = landing(&world, 1);
    requested(&mut world, 1).expect("accepted");
    world.latch(outbox.red(&world, &RedScope::Subject(id("runner"))));
    let receipt = world.check_receipt(&proposal, RUNNER, |_| {});
    proposal.evidence = vec![receipt.evidence_digest()];
    assert_eq!(world.refused(RawCommand::ReportCheck(receipt)), Refusal::RedLatched);
    assert_eq!(frozen(&mut world, &proposal), Err(Refusal::CheckMissing));

    requested(&mut world, 2).expect("accepted");
    world.latch(outbox.red(&world, &RedScope::Repository(id("repo"))));
    assert_eq!(requested(&mut world, 3), Err(Refusal::RedLatched));
}

#[test]
fn a_red_on_a_runner_stops_a_prepared_landing() {
    let mut world = World::with_check();
    let proposal = world.checked(landing(&world, 1), |_| {});
    let command = world.freeze_command(AGENT, "agent", &proposal);
    let digest = world.freeze(command);
    let transaction = world.prepare(digest);
    world.latch(Outbox::new().red(&world, &RedScope::Subject(id("runner"))));
    let commit = world.apply(RawCommand::Commit(transaction));
    assert_eq!(commit.reply, Err(Refusal::RedLatched));
}

#[test]
fn no_grant_replaces_the_key_of_a_listed_runner() {
    let mut world = World::with_check();
    let runner = ClientIdentity { actor_kind: ActorKind::Runner, ..new_subject("runner", 99) };
    let rotation = ActionPayload::SubjectChange(Box::new(SubjectPayload::Rotate(runner)));
    let proposal = ActionProposal { applicable_grant_id: Some(world.grant("agent")), ..world.change(rotation) };
    assert_eq!(frozen(&mut world, &proposal), Err(Refusal::WrongVariant));
}

#[test]
fn only_persons_change_the_checks_and_each_must_be_valid() {
    let mut world = World::with_check();
    let twice = world.amendment(|it| it.checks.push(unit_check()));
    assert_eq!(world.refused_change(twice), Refusal::KernelFloor);
    let removal = ActionProposal {
        applicable_grant_id: Some(world.grant("agent")),
        ..world.change(world.amendment(|it| it.checks.clear()))
    };
    assert_eq!(frozen(&mut world, &removal), Err(Refusal::WrongVariant));
}
