//! Rules 5 and 6: checks run ahead, and agents are served in turn.

use super::*;

fn three_requests() -> (World, [Digest; 3]) {
    let mut world = World::with_queue();
    let requests = [("agent", 2), ("worker", 4), ("fallback", 8)].map(|(agent, change)| world.ask(agent, change));
    (world, requests)
}

fn order(world: &World) -> Vec<Digest> {
    world.state.authority.queue_plan(|_| true).iter().map(|it| it.0.id).collect()
}

#[test]
pub(crate) fn entries_are_checked_side_by_side_and_land_in_order_without_another_check() {
    let (mut world, requests) = three_requests();
    for request in requests {
        world.carry_to(request, "checks");
    }
    for request in &requests[1..] {
        assert_eq!(world.carry_to(*request, "behind"), "checks");
    }
    world.carry_to(requests[0], "freeze");
    for request in requests {
        assert_eq!(world.carry_to(request, "landed"), "freeze authorize prepare commit claim outcome");
    }
    assert_eq!(world.main_head(), BASE + 2 + 4 + 8);
    assert_replays(&world);
}

#[test]
pub(crate) fn an_entry_is_not_blamed_for_the_failure_of_an_earlier_one() {
    let (mut world, [first, second, _]) = three_requests();
    world.carry_to(first, "checks");
    world.carry_to(second, "checks");
    world.run_check(second, failure).unwrap();
    assert_eq!(world.step_of(second), Some(QueueStep::Behind(first)));
    world.run_check(first, failure).unwrap();
    world.carry_to(first, "check_failed");
    assert!(world.end_of(first).receipt.is_some());
    world.carry_to(second, "landed");
    assert_eq!(world.main_head(), BASE + 4);
}

#[test]
fn a_failure_rebuilds_only_later_entries_and_counts_when_its_base_has_landed() {
    let (mut world, requests @ [first, second, third]) = three_requests();
    for request in requests {
        world.carry_to(request, "checks");
    }
    world.run_check(second, failure).unwrap();
    assert_eq!(requests.map(|it| world.phase(it)), ["checks", "behind", "build"]);
    world.carry_to(third, "behind");
    world.carry_to(first, "landed");
    assert_eq!(world.carry_to(second, "check_failed"), "end");
    assert_eq!(world.phase(third), "freeze");
    world.carry_to(third, "landed");
    assert_eq!(world.main_head(), BASE + 2 + 8);
}

#[test]
fn a_conflict_an_empty_change_and_an_exact_commit_end_when_the_entry_before_has_landed() {
    let (mut world, [first, conflicting, empty]) = three_requests();
    let exact = world.ask_with("reviewer", 16, |it| it.method = LandingMethod::Exact).unwrap();
    world.carry_to(first, "outcome");
    for request in [conflicting, empty, exact] {
        assert_eq!(world.phase(request), "list");
        world.carry(request).unwrap();
    }
    world.build(conflicting, conflict).unwrap();
    world.build(empty, |it| it.result = BuildResult::Empty).unwrap();
    assert_eq!([conflicting, empty, exact].map(|it| world.phase(it)), ["behind"; 3]);
    world.carry_to(first, "landed");
    // The exact commit is no fast-forward of the new head.
    world.build(exact, conflict).unwrap();
    for (request, end) in [(conflicting, "conflict"), (empty, "empty"), (exact, "refused")] {
        assert_eq!(world.carry_to(request, end), "end");
    }
    assert_eq!(world.end_of(conflicting).remarks, [(id("gate"), Text::lossy("both change a.txt"))]);
    assert_eq!(world.end_of(exact).refusal, Some(Refusal::StaleHead));
}

#[test]
fn a_new_request_runs_a_failed_check_again() {
    let mut world = World::with_queue();
    let first = world.ask("agent", 2);
    world.carry_to(first, "checks");
    world.run_check(first, failure).unwrap();
    world.carry_to(first, "check_failed");
    let again = world.ask("agent", 2);
    assert_eq!(world.carry_to(again, "freeze"), "list build request_check checks");
}

#[test]
fn two_requests_with_the_same_commit_do_not_replace_each_others_check() {
    let mut world = World::with_queue();
    let [first, second] = [LandingMethod::Rebase, LandingMethod::Merge]
        .map(|method| world.ask_with(UNGRANTED, 2, |it| it.method = method).unwrap());
    for phase in ["checks", "freeze"] {
        world.carry_to(first, phase);
        world.carry_to(second, "behind");
    }
    assert_eq!([first, second].map(|it| world.carry_to(it, "persons")), ["freeze", "request_check checks freeze"]);
}

#[test]
fn agents_that_flood_meet_their_quota_and_take_turns() {
    let mut world = World::with_queue();
    let [first, second] = [("agent", 1), ("worker", 10)].map(|(agent, lowest)| {
        Vec::from_iter((lowest..).take(REQUESTS_OPEN_PER_SUBJECT_MAX).map(|it| world.ask(agent, it)))
    });
    assert_eq!(world.ask_with("agent", 20, |_| {}), Err(Refusal::LimitExceeded));
    assert_eq!(world.ask("agent", 1), first[0], "a repeat needs no quota");
    let mut turns = Vec::from_iter(first.into_iter().zip(second).flat_map(<[Digest; 2]>::from));
    turns.insert(2, world.ask("fallback", 20));
    // No request lists the commit of another one, so none has a parent.
    for request in &turns {
        let contents = LandingContents::new(object(u8::MAX), Some(Vec::new()));
        world.send("gate", &QueueAct::List { request_id: *request, parent_commit: None, contents }).unwrap();
    }
    assert_eq!(order(&world), turns);
    assert_eq!(turns.into_iter().filter(|it| world.carry(*it).is_ok()).count(), QUEUE_AHEAD_MAX);
}

#[test]
fn a_request_that_waits_for_persons_blocks_no_other_and_joins_at_the_end() {
    let mut world = World::with_queue();
    let [reviewed, first, second] = [(UNGRANTED, 2), ("agent", 4), ("worker", 8)].map(|it| world.ask(it.0, it.1));
    world.carry_to(reviewed, "checks");
    world.carry_to(first, "landed");
    assert_eq!(world.carry_to(reviewed, "persons"), "checks freeze", "the review keeps its earlier base");
    world.carry_to(second, "freeze");
    world.carry_to(reviewed, "behind");
    assert_eq!(order(&world), [second, reviewed]);
    assert_eq!(world.phase(second), "freeze");
}

#[test]
fn the_exact_commit_of_a_run_goes_first_and_is_not_checked_again() {
    let mut world = World::with_queue();
    world.start_mission(brief_with_step(work_contract(|_| {})));
    world.run_until(RunPhase::MergeWait);
    let earlier = world.ask("agent", 64);
    let for_run = |it: &mut LandingRequest| (it.method, it.mission_id) = (LandingMethod::Exact, Some(WORK.id()));
    let request = world.ask_with("worker", world.run_commit() - BASE, for_run).unwrap();
    assert_eq!(order(&world), [request, earlier]);
    assert_eq!(world.carry_to(request, "landed"), "list build freeze authorize prepare commit claim outcome");
    assert_eq!(world.last_run().phase, RunPhase::Landed);
    assert_replays(&world);
}
