//! Work that a person has declined never lands without persons.

use redlatch_journal::replay::decide_again;
use redlatch_journal::summary::summary;
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

const OTHER_BRANCH: &str = "refs/heads/other";

fn contents(tree: u8, ancestors: &[u8]) -> Box<LandingContents> {
    let id = |n: &u8| Bytes(vec![*n; 20]);
    Box::new(LandingContents::new(id(&tree), Some(ancestors.iter().map(id).collect())))
}

/// A landing that needs no check, and that the agent's grant reaches.
fn landing(world: &World, commit: u8, contents: Option<Box<LandingContents>>) -> ActionProposal {
    ActionProposal { contents, ..world.proposal("agent", OTHER_BRANCH, NO_COMMIT, commit) }
}

/// One of the two persons declines, so the intent stays open.
fn decline(world: &mut World, intent: IntentDigest, person: &mut Person) {
    let challenge = world.challenge(intent, person);
    let decline = world.decline(challenge, person, "no");
    world.ok(RawCommand::RecordDecline(Box::new(decline)));
}

/// A person declines a landing on `main` that waives its check.
fn decline_on_main(
    world: &mut World,
    person: &mut Person,
    commit: u8,
    contents: Option<Box<LandingContents>>,
) -> IntentDigest {
    let proposal = ActionProposal {
        waived_checks: vec![id("unit")],
        contents,
        ..world.proposal("agent", MAIN, NO_COMMIT, commit)
    };
    let intent = world.freeze_as("agent", &proposal).unwrap();
    decline(world, intent, person);
    intent
}

/// Freezes a proposal. Returns why persons decide it, or `None` if it lands alone.
fn relation(world: &mut World, proposal: &ActionProposal) -> Option<DeclineRelation> {
    let digest = world.freeze_as("agent", proposal).unwrap();
    let intent = world.intent(digest);
    let is_for_persons = intent.required_authority_variant == AuthorityVariant::Human;
    assert_eq!(is_for_persons, intent.declined.is_some());
    intent.declined.map(|it| it.relation)
}

#[test]
pub(super) fn persons_decide_a_declined_commit_or_tree_on_every_branch() {
    let mut world = World::with_check();
    let declined = decline_on_main(&mut world, &mut bob(), 1, Some(contents(101, &[])));
    // The intent ends before the second person answers.
    world.tick(world.intent(declined).expires_at);
    assert!(!world.state.authority.intents.contains_key(&declined));
    let cut = LandingContents { listing: None, ..*contents(102, &[]) };
    for (commit, contents, expected) in [
        (1, Some(contents(102, &[])), Some(DeclineRelation::Commit)),
        (2, Some(contents(101, &[])), Some(DeclineRelation::Tree)),
        (2, Some(contents(102, &[1, 103])), Some(DeclineRelation::Ancestor)),
        (2, Some(contents(102, &[3, 101])), Some(DeclineRelation::Ancestor)),
        (2, Some(Box::new(cut)), Some(DeclineRelation::Unlisted)),
        (2, None, Some(DeclineRelation::Unlisted)),
        (2, Some(contents(102, &[3, 103])), None),
    ] {
        let proposal = landing(&world, commit, contents);
        assert_eq!(relation(&mut world, &proposal), expected, "{proposal:?}");
    }
    let replayed = decide_again(&world.leaves).expect("replayed");
    assert_eq!(replayed.authority.declined, world.state.authority.declined);
}

#[test]
fn persons_read_who_has_declined_and_can_still_land_the_commit() {
    let mut world = World::with_check();
    let declined = decline_on_main(&mut world, &mut bob(), 1, Some(contents(101, &[])));
    let again = world.freeze_as("agent", &landing(&world, 2, Some(contents(101, &[])))).unwrap();
    let line = format!("DECLINED before: bob has declined a commit with the same files (intent {declined})\n");
    assert!(summary(&world.intent(again), &again).contains(&line));
    world.finish_approved(again);
}

#[test]
pub(super) fn a_decline_stops_the_same_work_in_an_open_intent() {
    let (mut world, mut bob) = (World::with_check(), bob());
    decline_on_main(&mut world, &mut bob, 1, Some(contents(101, &[])));
    let same = world.freeze_as("agent", &landing(&world, 2, Some(contents(102, &[])))).unwrap();
    let unrelated = world.freeze_as("agent", &landing(&world, 4, Some(contents(104, &[])))).unwrap();
    let prepared = world.prepare(same);
    decline_on_main(&mut world, &mut bob, 3, Some(contents(102, &[])));
    assert_eq!(world.refused(RawCommand::Commit(prepared)), Refusal::WrongVariant);
    world.authorize(unrelated);
}

#[test]
pub(super) fn persons_decide_all_later_attempts_at_a_declined_step() {
    let mut world = World::with_crew();
    world.start_mission(brief_with_step(work_contract(|_| {})));
    let attempt = |world: &mut World, is_redefined: bool| {
        world.run_until(RunPhase::Gate);
        let commit = world.run_commit();
        world.checked(world.run_proposal(commit), |it| {
            it.check.iter_mut().for_each(|it| it.is_redefined = is_redefined);
        });
        world.run_until(RunPhase::MergeWait);
        let proposal = ActionProposal { contents: Some(contents(commit + 100, &[])), ..world.run_proposal(commit) };
        world.freeze_as("worker", &proposal).unwrap()
    };
    let first = attempt(&mut world, true);
    decline(&mut world, first, &mut bob());
    for _ in 0..2 {
        let gives_up = RunAct::Fail { end: RunEnd::Refused, debrief: Debrief::default() };
        world.report_as("worker", gives_up).unwrap();
        let next = attempt(&mut world, false);
        let next = world.intent(next);
        assert_eq!(next.required_authority_variant, AuthorityVariant::Human);
        assert_eq!(next.declined.unwrap().relation, DeclineRelation::Step);
    }
    let outside = landing(&world, 90, Some(contents(91, &[])));
    assert_eq!(relation(&mut world, &outside), None);
}

#[test]
fn refuses_contents_that_are_too_long_or_no_object_ids() {
    let mut world = World::with_check();
    let long = contents(101, &[3; 2 * LandingContents::ANCESTORS_MAX + 1]);
    let short = LandingContents::new(Bytes(vec![1]), None);
    for (contents, refusal) in [(long, Refusal::LimitExceeded), (Box::new(short), Refusal::UnlandableCandidate)] {
        let proposal = landing(&world, 1, Some(contents));
        assert_eq!(world.freeze_as("agent", &proposal), Err(refusal));
    }
}

#[test]
fn a_decline_also_binds_the_commit_from_which_its_candidate_was_made() {
    let mut world = World::with_check();
    let of_relay = GateReport { is_relay: true, ..GateReport::first(id("repo")) };
    world.ok(world.gate_report(&of_relay, GATE));
    let rebased = LandingContents { rebased_from: Some(Bytes(vec![7; 20])), ..*contents(101, &[]) };
    let proposal = ActionProposal {
        waived_checks: vec![id("unit")],
        contents: Some(Box::new(rebased)),
        rollback: RollbackPlan::Revert,
        pull_request: Some(PullRequestLink { number: 1, head: Bytes(vec![8; 20]) }),
        ..world.proposal("agent", MAIN, NO_COMMIT, 1)
    };
    let intent = world.freeze_as("agent", &proposal).unwrap();
    decline(&mut world, intent, &mut bob());
    for (commit, ancestor, expected) in
        [(2, 7, Some(DeclineRelation::Ancestor)), (3, 8, Some(DeclineRelation::Ancestor)), (4, 9, None)]
    {
        let later = ActionProposal {
            rollback: RollbackPlan::Revert,
            ..landing(&world, commit, Some(contents(102, &[ancestor])))
        };
        assert_eq!(relation(&mut world, &later), expected);
    }
}
