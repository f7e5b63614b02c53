//! The landing queue. The modules follow its rules in docs/internals/queue.md.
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

use redlatch_journal::queue::QueueStep;
use redlatch_journal::replay::{BadLeaf, LeafFault, decide_again};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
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
    world.send("gate", &QueueAct::Retry { request_id: first, intent: world.intent_of(first) }).unwrap();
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
    assert_eq!(decide_again(&leaves).err(), Some(BadLeaf { position: leaves.len() - 1, fault: LeafFault::NotDue }));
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
