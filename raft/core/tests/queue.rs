//! Feature level 10: the landing queue. The modules follow its rules in docs/ARCHITECTURE.md.
//!
//! A test is `pub(crate)` if `planted.rs` runs it again with a planted bug.

pub(super) mod delegation;
pub(super) mod ends;
mod forges;
pub(super) mod order;
pub(super) mod parties;
pub(super) mod reviews;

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
pub(super) fn queue_history() -> World {
    let mut world = World::with_queue();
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
    let mut world = World::with_runner(QUEUE_LEVEL - 1);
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
