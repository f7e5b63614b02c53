//! Tests of the store of a new history: it is equal on all nodes, and no node opens an incomplete
//! one.

use redlatch_journal::tiles::TILE_WIDTH;
use redlatch_store::{FailedWrite, SimDisk};
use redlatch_types::checkpoint::DeploymentStage;

use super::*;
use crate::apply::base::JournalStart;
use crate::planted::Bug;
use crate::start_error::StartError;
use redlatch_kit::{MAIN, NO_COMMIT, World, development_genesis, growth_act, one_server_genesis, recovery_act};

/// Restores a disk from the leaves of `world`. Each leaf is written alone.
fn restore(
    disk: &SimDisk,
    leaves: &[Vec<u8>],
    act: &Envelope,
    progress: &mut dyn FnMut(u64),
) -> Result<SeededStore, SeedError> {
    let engine = disk.open().expect("the disk must open");
    let leaves = leaves.iter().cloned().map(Ok);
    seed_in_batches(&engine, leaves, &[], act, progress, 1)
}

/// What a node finds when it opens the disk.
fn open(disk: &SimDisk) -> Result<JournalStart, StartError> {
    JournalStart::open(&disk.open()?, &development_genesis())
}

#[test]
fn all_nodes_begin_with_equal_stores() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 1);
    let act = recovery_act(&world, |_| {});
    let (one, other) = (SimDisk::new(), SimDisk::new());
    let first = restore(&one, &world.leaves, act.envelope(), &mut |_| {});
    let first = first.expect("the leaves must be kept");
    let engine = other.open().expect("the disk must open");
    let leaves = world.leaves.iter().cloned().map(Ok);
    let second = seed(&engine, leaves, &[], act.envelope(), &mut |_| {});
    assert_eq!(second.expect("the leaves must be kept"), first);
    assert_eq!(one.image(), other.image());

    world.state.begin_history(&act).expect("the act must follow");
    assert_eq!(first.history, 1);
    assert_eq!(first.digest, world.state.digest());
    let journal_start = open(&one).expect("the store must be complete");
    assert_eq!(journal_start.state, world.state);
    assert_eq!(journal_start.trust.policy().origin().history, 1);
    assert!(journal_start.tree_head().is_some());
}

#[test]
fn a_second_recovery_keeps_the_first_one() {
    let mut world = World::new();
    let act = recovery_act(&world, |_| {});
    let applied = world.state.begin_history(&act).expect("it must follow");
    world.leaves.extend(applied.leaves);
    let act = recovery_act(&world, |recovery| {
        recovery.history = 2;
        recovery.last_number = 10_000;
    });
    let disk = SimDisk::new();
    let seeded = restore(&disk, &world.leaves, act.envelope(), &mut |_| {});
    assert_eq!(seeded.map(|it| it.history).ok(), Some(2));
    let journal_start = open(&disk).expect("the store must be complete");
    assert_eq!(journal_start.trust.policy().origin().history, 2);
}

#[test]
fn a_restored_node_signs_which_leaves_come_from_one_server() {
    let genesis = one_server_genesis();
    let stage_after = |world: &World, act: &Envelope| {
        let disk = SimDisk::new();
        restore(&disk, &world.leaves, act, &mut |_| {}).expect("the leaves must be kept");
        let journal_start = JournalStart::open(&disk.open().expect("the disk must open"), &genesis);
        journal_start.expect("the store must be complete").trust.policy().origin().stage
    };
    let mut world = World::founded_by(&genesis);
    assert_eq!(stage_after(&world, recovery_act(&world, |_| {}).envelope()), DeploymentStage::OneServer);

    let grown = DeploymentStage::Grown(world.state.size_and_root().size);
    let growth = growth_act(&world, |_| {});
    assert_eq!(stage_after(&world, growth.envelope()), grown);

    world.leaves.extend(world.state.begin_history(&growth).expect("the act must follow").leaves);
    let later = recovery_act(&world, |recovery| {
        recovery.history = 2;
        recovery.last_number = 10_000;
    });
    assert_eq!(stage_after(&world, later.envelope()), grown);
}

#[test]
fn a_restored_node_starts_after_its_first_leaves_have_left_the_store() {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let disk = SimDisk::new();
    let seeded = restore(&disk, &world.leaves, act.envelope(), &mut |_| {});
    assert!(seeded.expect("the leaves must be kept").leaves < TILE_WIDTH);
    let engine = disk.open().expect("the disk must open");
    let moved = archive::move_out(0, TILE_WIDTH);
    block_on(engine.write(moved, Durability::Synced)).expect("written");
    drop(engine);
    let journal_start = open(&disk).expect("the node must start without its archive folder");
    assert_eq!(journal_start.trust.policy().origin().history, 1);
}

/// Each write of a restore fails once, and then the power fails. The store is then new, incomplete
/// or complete, and an incomplete one is recognised.
#[test]
fn no_node_opens_a_store_whose_restore_was_interrupted() {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let image_after = |disk: &SimDisk| {
        drop(disk.open().expect("the disk must open"));
        disk.image()
    };
    let (new, complete) = (SimDisk::new(), SimDisk::new());
    let seeded = restore(&complete, &world.leaves, act.envelope(), &mut |_| {});
    seeded.expect("the leaves must be kept");
    let whole = [&new, &complete].map(image_after);
    let crashes = [(FailedWrite::Absent, usize::MAX), (FailedWrite::Present, usize::MAX), (FailedWrite::Present, 0)];
    for failing in 0..=world.leaves.len() as u64 {
        for (left, survivors) in crashes {
            let disk = SimDisk::new();
            let mut fail_after = |done| {
                if done == failing {
                    disk.fail_writes(1, left);
                }
            };
            fail_after(0);
            let stopped = restore(&disk, &world.leaves, act.envelope(), &mut fail_after);
            stopped.expect_err("a write has failed");
            disk.power_loss(survivors);
            let is_whole = whole.contains(&image_after(&disk));
            match open(&disk) {
                Err(StartError::HalfRestored) => assert!(!is_whole, "write {failing}"),
                opened => assert!(is_whole && opened.is_ok(), "write {failing}"),
            }
        }
    }
}

#[test]
fn only_the_mark_of_a_restore_keeps_a_node_from_an_incomplete_store() {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let disk = SimDisk::new();
    let few = restore(&disk, &world.leaves[..2], act.envelope(), &mut |_| {});
    assert!(matches!(few, Err(SeedError::LeavesMissing { found: 2, .. })));
    assert!(matches!(open(&disk), Err(StartError::HalfRestored)));
    let _planted = Bug::HalfRestoredOpens.plant();
    assert!(open(&disk).is_ok());
}

#[test]
fn refuses_other_leaves_other_acts_and_used_stores() {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let other = recovery_act(&world, |it| it.kept.root = Digest::ZERO);
    let disk = SimDisk::new();
    let restore = |leaves: &[Vec<u8>], act: &Envelope| {
        let disk = SimDisk::new();
        restore(&disk, leaves, act, &mut |_| {}).err()
    };
    let refused = restore(&world.leaves, other.envelope());
    assert!(matches!(refused, Some(SeedError::Refused(Refusal::StaleHead))));
    let mut repeated = world.leaves.clone();
    repeated[1] = repeated[0].clone();
    let refused = restore(&repeated, act.envelope());
    assert!(matches!(refused, Some(SeedError::BadLeaf { position: 1, .. })));
    let genesis = development_genesis();
    let no_act = Envelope::sign(genesis.scope(), &redlatch_kit::key(1), &genesis);
    let refused = restore(&world.leaves, &no_act);
    assert!(matches!(refused, Some(SeedError::NotARecovery)));

    let engine = disk.open().expect("the disk must open");
    let mut batch = WriteBatch::new();
    batch.put(Family::Log, [1_u8; 8], [2_u8; 8]);
    block_on(engine.write(batch, Durability::Synced)).expect("written");
    let leaves = world.leaves.iter().cloned().map(Ok);
    let refused = seed(&engine, leaves, &[], act.envelope(), &mut |_| {});
    assert!(matches!(refused, Err(SeedError::NotEmpty)));
}
