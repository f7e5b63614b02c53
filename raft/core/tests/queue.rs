//! The landing queue. The modules follow its rules in docs/ARCHITECTURE.md.
//!
//! A test is `pub(crate)` if `planted.rs` runs it again with a planted bug.

pub(super) mod delegation;
pub(super) mod ends;
mod forges;
pub(super) mod lasting;
pub(super) mod order;
mod owners;
pub(super) mod parties;
pub(super) mod refusals;
pub(super) mod reviews;
pub(super) mod stacks;
pub(super) mod tries;

use redlatch_journal::queue::Step;
use redlatch_journal::replay::{LeafFault, decide_again};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Accepted, Event};
use redlatch_types::limits::*;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;
use parties::*;

/// Contains every change of a request, and the landing of an approved change on a later head.
pub(super) fn queue_history(feature_level: u64) -> World {
    let mut world = World::with_queue_at(feature_level);
    let [reviewed, first, _] = [(UNGRANTED, 2), ("agent", 4), ("agent", 4)].map(|(agent, it)| world.ask(agent, it));
    world.carry_to(reviewed, "persons");
    world.carry_to(first, "authorize");
    world.send("gate", &QueueActV1::Retry(first, world.intent_of(first))).unwrap();
    world.carry_to(first, "landed");
    world.carry_to(reviewed, "landed");
    world
}

#[test]
fn a_replay_refuses_an_end_that_is_not_due_and_a_snapshot_keeps_the_queue() {
    let mut world = World::with_queue();
    let request = world.ask(UNGRANTED, 2);
    world.carry_to(request, "authorize");
    assert_eq!(redlatch_journal::State::from_bytes(&world.state.to_bytes()).unwrap(), world.state);
    let mut leaves = world.leaves.clone();
    world.carry_to(request, "landed");
    leaves.extend(world.leaves.last().cloned());
    assert_eq!(decide_again(&leaves).err(), Some((leaves.len() - 1, LeafFault::NotDue)));
}

#[test]
fn below_its_level_the_queue_leaves_no_leaf() {
    let mut world = World::with_runner_at(QUEUE_LEVEL - 1);
    assert_eq!(world.governance().constitution.change_approvals, []);
    assert_eq!(World::at_level(QUEUE_LEVEL).governance().constitution.change_approvals, [id::<Name>("repo")]);
    let amendment = world.change(world.amendment(|it| it.change_approvals = vec![id("repo")]));
    let intent = world.freeze_revocation("other");
    for command in [
        world.queue_command("agent", &QueueActV1::Request(Box::new(world.landing_request(2)))),
        world.freeze_command(GOVERNOR, "governor", &amendment),
        world.confirmed(intent, intent, &CONFIRMERS),
    ] {
        let outcome = world.apply(command);
        assert_eq!((outcome.reply, outcome.events), (Err(Refusal::FeatureLevel), Vec::new()));
    }
}

#[test]
fn below_level_11_its_acts_leave_no_leaf_and_lines_are_refused() {
    let mut world = World::with_queue_at(TEAM_LEVEL - 1);
    let request = world.ask("agent", 2);
    let contents = contents_of(BASE + 2, 2, 0);
    for (subject, act) in [
        ("gate", QueueActV1::List(request, None, contents.clone())),
        ("alice", QueueActV1::Front(request)),
        ("gate", QueueActV1::TooLarge(request, IntentDigest(request), Text::default())),
    ] {
        let command = world.queue_command(subject, &act);
        let outcome = world.apply(command);
        assert_eq!((outcome.reply, outcome.events), (Err(Refusal::FeatureLevel), Vec::new()));
    }
    let with_lines = |it: &mut BuildV1| it.result = BuildResult::Commit(object(BASE + 2), contents, Digest::ZERO);
    assert_eq!(world.build(request, with_lines), Err(Refusal::UnlandableCandidate));
    assert_eq!(world.end_request("alice", request, RequestEnd::Withdrawn), Err(Refusal::Unauthorized));
    world.end_request("alice", request, RequestEnd::Removed).unwrap();
    let again = world.ask("agent", 2);
    assert!(!world.carry_to(again, "landed").contains("persons"));
}

#[test]
fn a_request_stays_open_while_the_level_rises() {
    let phases = ["build", "checks", "persons", "authorize", "claim", "outcome"];
    for (level, phase) in [TEAM_LEVEL - 1, TEAM_LEVEL].into_iter().flat_map(|level| phases.map(|it| (level, it))) {
        let mut world = World::with_queue_at(level);
        let request = world.ask(UNGRANTED, 2);
        let before = world.carry_to(request, phase);
        world.raise_level(limits::LATEST_LEVEL);
        let after = world.carry_to(request, "landed");
        assert_eq!(format!("{before} {after}").matches("persons").count(), 1, "{phase}");
        assert_eq!(world.main_head(), BASE + 2);
        assert_replays(&world);
    }
}
