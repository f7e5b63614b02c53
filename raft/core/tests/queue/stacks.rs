//! A request knows its own commits and its parent.

use redlatch_journal::queue::{REWRITTEN_COMMITS_MAX, RewrittenLanding};

use super::super::rollback::stop_and_undo;
use super::*;

/// `main` has moved, so the parent will land under another id. Returns the listed parent and its waiting child.
fn stack() -> (World, Digest, Digest) {
    let mut world = World::with_queue();
    let other = world.ask("fallback", 64);
    world.carry_to(other, "landed");
    let (parent, child) = (world.ask("agent", 2), world.ask("worker", 2 + 4));
    assert_eq!(world.carry_to(parent, "build"), "list");
    assert_eq!(world.carry_to(child, "behind"), "list list");
    (world, parent, child)
}

#[test]
fn a_child_waits_for_its_parent_and_lands_only_its_own_commits() {
    let (mut world, parent, child) = stack();
    world.carry_to(parent, "outcome");
    assert_eq!(world.step_of(child), Some(QueueStep::Behind(parent)));
    world.carry_to(parent, "landed");
    world.carry_to(child, "authorize");
    assert_eq!(world.intent(world.intent_of(child)).request.unwrap().base, object(BASE + 2));
    world.carry_to(child, "landed");
    assert_eq!(world.main_head(), BASE + 64 + 2 + 4);
    assert!(world.state.authority.request_facts.is_empty());
    assert_eq!(redlatch_journal::State::from_bytes(&world.state.to_bytes()).unwrap(), world.state);
    assert_replays(&world);
}

#[test]
fn work_on_top_of_a_rewritten_landing_starts_from_what_has_landed() {
    let (mut world, parent, child) = stack();
    world.carry_to(parent, "landed");
    world.carry_to(child, "landed");
    let later = world.ask("agent", 2 + 4 + 8);
    world.carry_to(later, "build");
    let landed =
        ParentRequest { request_id: child, commit: object(BASE + 2 + 4), landed_as: Some(object(BASE + 64 + 2 + 4)) };
    assert_eq!(world.state.authority.parent_of(&later), Some(&landed));
    world.carry_to(later, "landed");
    assert_eq!(world.main_head(), BASE + 64 + 2 + 4 + 8);
}

#[test]
fn a_request_is_listed_again_if_a_part_of_it_lands_first() {
    let mut world = World::with_queue();
    let [other, whole] = [("fallback", 64), (UNGRANTED, 2 + 4)].map(|it| world.ask(it.0, it.1));
    world.carry_to(other, "landed");
    world.carry_to(whole, "build");
    let part = world.ask("agent", 2);
    world.carry_to(part, "landed");
    assert!(world.carry_to(whole, "landed").starts_with("list list build"));
    assert_eq!(world.main_head(), BASE + 64 + 2 + 4);
}

#[test]
pub(crate) fn a_child_ends_unless_its_parent_lands() {
    for (subject, cause) in [("alice", RequestEnd::Removed), ("agent", RequestEnd::Withdrawn)] {
        let (mut world, parent, child) = stack();
        let grandchild = world.ask("agent", 2 + 4 + 8);
        world.carry_to(grandchild, "behind");
        world.end_request(subject, parent, cause).unwrap();
        assert_eq!([child, grandchild].map(|it| world.phase(it)), ["refused"; 2]);
        assert!(world.end_of(child).remarks[0].1.as_str().contains(&parent.to_string()));
        assert_replays(&world);
    }
}

#[test]
fn a_child_ends_when_a_stop_undoes_its_parent() {
    for phase in ["outcome", "landed"] {
        let (mut world, parent, child) = stack();
        world.carry_to(parent, "claim");
        let source = world.intent_of(parent);
        world.carry_to(parent, phase);
        stop_and_undo(&mut world, &mut Outbox::new(), &RedScope::Intent(source), source);
        world.carry_to(parent, "landed");
        assert_eq!(world.phase(child), "refused", "{phase}");
        assert!(world.state.authority.rewritten.is_empty());
        assert_replays(&world);
    }
}

#[test]
fn a_child_goes_on_if_the_branch_has_the_change_of_its_parent() {
    let (mut world, parent, child) = stack();
    world.build(parent, |it| it.result = BuildResult::Empty).unwrap();
    world.carry_to(parent, "empty");
    assert_eq!(world.carry_to(child, "build"), "list");
}

#[test]
fn an_exact_request_lands_if_it_is_a_fast_forward() {
    let mut world = World::with_queue();
    let [parent, child, sibling] =
        [2, 2 + 4, 8].map(|change| world.ask_with("agent", change, |it| it.method = LandingMethod::Exact).unwrap());
    world.carry_to(child, "behind");
    world.carry_to(parent, "landed");
    let as_it_is = BuildResult::Commit {
        commit: object(BASE + 6),
        contents: contents_of(BASE + 6, 6, 2),
        change_digest: Digest::ZERO,
    };
    assert_eq!(world.build(child, |_| {}), Err(Refusal::CandidateMismatch));
    world.build(child, |it| it.result = as_it_is).unwrap();
    world.carry_to(child, "landed");
    assert_eq!(world.main_head(), BASE + 2 + 4);
    world.carry_to(sibling, "build");
    world.build(sibling, conflict).unwrap();
    world.carry_to(sibling, "refused");
    assert_eq!(world.end_of(sibling).refusal, Some(Refusal::StaleHead));
    assert_replays(&world);
}

#[test]
fn the_memory_of_rewritten_commits_is_bounded() {
    let (mut world, parent, _) = stack();
    let commits = vec![object(200); REWRITTEN_COMMITS_MAX];
    let oldest = RewrittenLanding { request_id: Digest::ZERO, branch: main_ref(), commits, landed_as: object(201) };
    world.state.authority.rewritten.push(oldest);
    world.carry_to(parent, "landed");
    assert_eq!(Vec::from_iter(world.state.authority.rewritten.iter().map(|it| it.request_id)), [parent]);
}

#[test]
fn the_end_of_a_request_ends_its_job_unless_another_request_needs_it() {
    let mut world = World::with_queue();
    let open_jobs = |world: &World| {
        let state = &world.state.authority;
        state.checks.values().filter(|it| state.open_check(it).is_some()).count()
    };
    let [first, twin] = ["agent", "worker"].map(|it| world.ask(it, 2));
    world.carry_to(first, "checks");
    world.end_request("agent", first, RequestEnd::Withdrawn).unwrap();
    assert_eq!(open_jobs(&world), 1);
    world.end_request("worker", twin, RequestEnd::Withdrawn).unwrap();
    assert_eq!(open_jobs(&world), 0);
}

#[test]
fn only_a_person_moves_a_request_to_the_front() {
    let mut world = World::with_queue();
    let [first, second] = [("agent", 2), ("worker", 4)].map(|it| world.ask(it.0, it.1));
    world.carry_to(first, "freeze");
    world.carry_to(second, "behind");
    assert_eq!(world.send("worker", &QueueAct::Front { request_id: second }), Err(Refusal::Unauthorized));
    world.send("alice", &QueueAct::Front { request_id: second }).unwrap();
    world.carry_to(second, "landed");
    assert_eq!(world.main_head(), BASE + 4);
    assert_replays(&world);
}
