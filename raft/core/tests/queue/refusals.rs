//! Declined, removed and undone work never lands without persons.

use redlatch_journal::declined::LINES_MAX;

use super::super::rollback::stop_and_undo;
use super::*;

/// Carries a request to its first intent, and withdraws it. Returns why persons decide it.
fn relation(world: &mut World, change: u8) -> Option<DeclineRelation> {
    let request = world.ask("fallback", change);
    world.carry_to(request, "freeze");
    world.carry(request).unwrap();
    let intent = world.intent(world.intent_of(request));
    assert_eq!(intent.required_authority_variant == AuthorityVariant::Human, intent.declined.is_some());
    world.end_request("fallback", request, RequestEnd::Withdrawn).unwrap();
    intent.declined.map(|it| it.relation)
}

fn remove(world: &mut World, change: u8) {
    let request = world.ask("agent", change);
    while world.phase(request) == "list" {
        world.carry(request).unwrap();
    }
    world.end_request("alice", request, RequestEnd::Removed).unwrap();
}

#[test]
pub(crate) fn persons_decide_removed_work_under_any_id() {
    let mut world = World::with_queue();
    remove(&mut world, 2);
    for change in [2, 2 + 4, 3, 3 + 4] {
        assert_eq!(relation(&mut world, change), Some(DeclineRelation::Removed), "{change}");
    }
    assert_eq!(relation(&mut world, 4), None);
    let again = world.ask("worker", 3);
    assert_eq!(world.carry_to(again, "landed").matches("persons").count(), 1);
    assert_replays(&world);
}

#[test]
fn persons_decide_a_copy_of_work_that_was_removed_before_its_lines_were_read() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    world.end_request("alice", request, RequestEnd::Removed).unwrap();
    assert_eq!(relation(&mut world, 3), Some(DeclineRelation::Unread));
    let other = world.ask("worker", 4);
    assert_eq!(world.carry_to(other, "landed").matches("persons").count(), 1);
    assert_eq!(relation(&mut world, 8), None);
    assert_replays(&world);
}

#[test]
fn approved_lines_no_longer_hold_up_other_files_but_still_their_own() {
    let mut world = World::with_queue();
    remove(&mut world, 2);
    // Each of these changes has only the refused line, in a file with this path.
    let mut is_for_persons = |change: u8, path: u32| {
        let request = world.ask("worker", change);
        world.carry_to(request, "build");
        let with_refused_line = |build: &mut CandidateBuild| {
            if let BuildResult::Commit { contents, .. } = &mut build.result {
                let lines = ChangedLines { files: vec![FileLines { path, added: vec![2], removed: Vec::new() }] };
                let ancestors = contents.ancestors().map(<[_]>::to_vec);
                *contents = LandingContents::new(contents.tree.clone(), ancestors).with_lines(Some(&lines));
            }
        };
        world.build(request, with_refused_line).unwrap();
        world.carry_to(request, "landed").contains("persons")
    };
    assert!(is_for_persons(4, 77));
    assert!(!is_for_persons(8, 78));
    assert!(is_for_persons(16, 2));
}

#[test]
fn the_removal_of_a_child_is_no_refusal_of_its_parent() {
    let mut world = World::with_queue();
    let parent = world.ask("worker", 2);
    remove(&mut world, 2 + 4);
    assert!(!world.carry_to(parent, "landed").contains("persons"));
    assert_eq!(relation(&mut world, 5), Some(DeclineRelation::Removed));
}

#[test]
fn a_person_can_end_a_request_and_let_the_agent_ask_again() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    world.carry_to(request, "checks");
    assert_eq!(world.end_request("worker", request, RequestEnd::Withdrawn), Err(Refusal::Unauthorized));
    world.end_request("alice", request, RequestEnd::Withdrawn).unwrap();
    assert_eq!(relation(&mut world, 2), None);
}

#[test]
fn persons_decide_a_copy_of_declined_work() {
    let mut world = World::with_queue();
    let request = world.ask(UNGRANTED, 2);
    world.carry_to(request, "persons");
    world.alice_declines(world.intent_of(request));
    assert_eq!(
        [2, 3, 4].map(|it| relation(&mut world, it)),
        [Some(DeclineRelation::Commit), Some(DeclineRelation::Lines), None]
    );
}

#[test]
pub(crate) fn persons_decide_undone_work_that_another_agent_brings() {
    let mut world = World::with_queue();
    let undone = world.ask("worker", 2);
    world.carry_to(undone, "landed");
    let source = world.end_of(undone).intent.unwrap();
    let order = stop_and_undo(&mut world, &mut Outbox::new(), &RedScope::Intent(source), source).remove(0);
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    for change in [2 + 4, 3] {
        assert_eq!(relation(&mut world, change), Some(DeclineRelation::Undone), "{change}");
    }
    assert_eq!(relation(&mut world, 4), None);
    assert_replays(&world);
}

#[test]
pub(crate) fn persons_decide_the_next_landing_after_a_failed_rollback() {
    let mut world = World::with_queue();
    let landed = [2, 4, 8].map(|change| {
        let request = world.ask("worker", change);
        world.carry_to(request, "landed");
        world.end_of(request).intent.unwrap()
    });
    let mut outbox = Outbox::new();
    for buried in &landed[..2] {
        let order = stop_and_undo(&mut world, &mut outbox, &RedScope::Intent(*buried), *buried).remove(0);
        world.ok(world.rollback_report(&order, OutcomeKind::Failed, &object(world.main_head()), GATE));
    }
    world.make_change(reset(&Vec::from_iter(world.state.authority.stops.keys().map(|it| it.0))));
    // Asking closes nothing.
    assert_eq!([16, 16].map(|it| relation(&mut world, it)), [Some(DeclineRelation::NotUndone); 2]);

    let revert = world.ask("agent", 32);
    world.carry_to(revert, "build");
    let take_back_second = |build: &mut CandidateBuild| {
        if let BuildResult::Commit { contents, .. } = &mut build.result {
            let lines = ChangedLines { files: vec![FileLines { path: 4, added: Vec::new(), removed: vec![4] }] };
            *contents = contents.clone().with_lines(Some(&lines));
        }
    };
    world.build(revert, take_back_second).unwrap();
    assert!(world.carry_to(revert, "landed").contains("persons"));
    assert_eq!(world.state.authority.not_undone, [(main_ref(), landed[0])]);
    let keeping = world.ask("agent", 64);
    assert!(world.carry_to(keeping, "landed").contains("persons"));
    assert_eq!(world.state.authority.not_undone, []);
    assert_replays(&world);
}

#[test]
fn a_removal_stops_a_copy_that_is_decided_but_not_committed() {
    let mut world = World::with_queue();
    let copy = world.ask("worker", 3);
    world.carry_to(copy, "commit");
    let (_, commit) = world.after_decision(world.intent_of(copy)).unwrap();
    remove(&mut world, 2);
    assert_eq!(world.refused(commit), Refusal::WrongVariant);
    world.carry_to(copy, "persons");
}

#[test]
fn persons_decide_a_landing_without_lines_once_its_repository_has_refused_work() {
    let mut world = World::with_queue();
    let unlisted = world.ask("agent", 2);
    world.end_request("alice", unlisted, RequestEnd::Removed).unwrap();
    let request = world.ask("worker", 4);
    world.carry_to(request, "build");
    let without_lines = |build: &mut CandidateBuild| {
        if let BuildResult::Commit { contents, .. } = &mut build.result {
            contents.listing = Some(ContentsListing::default());
        }
    };
    world.build(request, without_lines).unwrap();
    world.carry_to(request, "persons");
    let earlier = world.intent(world.intent_of(request)).declined.unwrap();
    assert_eq!(earlier.relation, DeclineRelation::Unlisted);
}

#[test]
fn a_full_memory_sends_landings_to_persons_until_they_accept_the_loss() {
    let mut world = World::with_queue();
    remove(&mut world, 2);
    for number in 1..=LINES_MAX / CHANGED_LINES_MAX {
        assert_eq!(relation(&mut world, 4), None);
        let head = 100 + u8::try_from(number).unwrap();
        let request = world.ask("agent", head - BASE);
        let added = (1_000..).take(CHANGED_LINES_MAX).collect();
        let lines = ChangedLines { files: vec![FileLines { path: 0, added, removed: Vec::new() }] };
        let contents = LandingContents { listing: Some(ContentsListing::default()), ..contents_of(head, 0, 0) };
        world
            .send(
                "gate",
                &QueueAct::List {
                    request_id: request,
                    parent_commit: None,
                    contents: contents.with_lines(Some(&lines)),
                },
            )
            .unwrap();
        world.end_request("alice", request, RequestEnd::Removed).unwrap();
    }
    assert_eq!(relation(&mut world, 4), Some(DeclineRelation::Forgotten));
    let accepting = world.ask("worker", 64);
    assert!(world.carry_to(accepting, "landed").contains("persons"));
    assert_eq!([4, 2].map(|it| relation(&mut world, it)), [None, Some(DeclineRelation::Ancestor)]);
    assert_replays(&world);
}
