//! Tests the sentinel's part of a recovery: the new journal latches every RED in force, and its
//! leaves alone lead to the terms in force.

use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::outbox::{RedDelivery, RedReceiver};

use crate::world::recovery::*;
use crate::world::*;

/// The REDs that a delivery brings to the nodes.
fn to_nodes(deliveries: &[RedDelivery]) -> RawCommand {
    let is_to_node = |it: &&RedDelivery| matches!(it.to, RedReceiver::Node(_));
    let delivery = deliveries.iter().find(is_to_node).unwrap();
    RawCommand::LatchRed(delivery.segment.clone())
}

#[test]
fn the_new_journal_latches_a_red_whose_latch_is_lost() {
    let mut world = World::new();
    let genesis = genesis_in_force(&world);
    let mut sentinel = Sentinel::confirmed(world.scope());
    let backup = Backup::of(&world);
    let (_, deliveries) = sentinel.red(request(1, subject("agent")));
    world.latch(to_nodes(&deliveries));
    recover(&mut world, &backup, sentinel.outbox.last_red());
    // The journal knows its number from the act, so the RED itself would stop nothing.
    world.ok(to_nodes(&deliveries));
    assert!(world.state.authority.latches.is_empty());
    let begun = last_history(genesis.clone(), &genesis, &world.leaves);
    let start = begun.unwrap().unwrap().start;
    let deliveries = sentinel.enter_history(world.scope(), &start);
    let latch = world.latch(to_nodes(&deliveries));
    assert_eq!(latch, LatchNumber(LAST_NUMBER + 1));
    let latches = &world.state.authority.latches;
    assert_eq!(latches[&latch].receipt.mandate.scopes, [subject("agent")], "it must stop no more than before");
    // The stored outbox is complete, and does not enter the history again.
    let deliveries = sentinel.enter_history(world.scope(), &start);
    assert_eq!(sentinel.scopes_in_force(), [subject("agent")]);
    assert_eq!(sentinel.outbox.last_red().number, OutboxEpoch(2));
    assert!(deliveries.is_empty());
    assert_eq!(sentinel.alarms, []);
}

#[test]
fn the_kept_leaves_lead_to_the_terms_in_force() {
    let mut world = World::new();
    let genesis = genesis_in_force(&world);
    let amended = world.amendment(|it| it.objectives_non_goals.push(Text::lossy("more")));
    world.make_change(amended);
    let red = journal::Outbox::new().red(&world, &subject("agent"));
    let latch = world.latch(red);
    let backup = Backup::of(&world);
    let last_red = world.state.authority.outbox.clone();
    let last_red = redlatch_watch::outbox::OutboxPosition { number: last_red.number, hash: last_red.root.unwrap() };
    world.stop(latch);
    recover(&mut world, &backup, last_red);
    let begun = last_history(genesis.clone(), &genesis, &world.leaves);
    let begun = begun.unwrap().unwrap();
    let (known, governance) = (&begun.in_force, world.governance());
    assert_eq!(known.roster, governance.roster);
    assert_eq!(known.kernel, governance.kernel);
    assert_eq!(known.constitution, governance.constitution);
    assert_eq!(known.autonomy_epoch, governance.epoch.autonomy_epoch);
    assert_eq!(known.scope, world.scope());
    assert_eq!(known.root_acts, governance.root_acts);
    assert_eq!(known.last_key_epoch, governance.last_key_epoch);
    assert_eq!(known.quorum_key, None);
    // The numbers of latches jump only where the history begins.
    assert_eq!(begun.start.latches_through(LatchNumber(0)), LatchNumber(0));
    assert_eq!(begun.start.latches_through(latch).0, LAST_NUMBER);
}

#[test]
fn refuses_a_history_that_does_not_continue_what_is_known() {
    let mut world = World::new();
    let genesis = genesis_in_force(&world);
    let backup = Backup::of(&world);
    recover(&mut world, &backup, redlatch_watch::outbox::OutboxPosition::ZERO);
    let begins = |known: &in_force::GovernanceInForce, leaves: &[Vec<u8>]| {
        last_history(genesis.clone(), known, leaves).is_ok_and(|it| it.is_some())
    };
    assert!(begins(&genesis, &world.leaves));
    let mut without_one = world.leaves.clone();
    without_one.remove(1);
    assert!(!begins(&genesis, &without_one), "a leaf is hidden");
    let mut altered = world.leaves.clone();
    altered[1] = b"another".to_vec();
    assert!(!begins(&genesis, &altered), "a leaf is changed");
    // An act that is lost, and that the root did not repeat, has replaced the root's key.
    let mut known = genesis.clone();
    known.kernel.pinned_external_root_key = key(77).public_key();
    assert!(!begins(&known, &world.leaves));
    let mut known = genesis.clone();
    known.autonomy_epoch = AutonomyEpoch(LAST_NUMBER + 1);
    assert!(!begins(&known, &world.leaves), "a number would repeat");
}
