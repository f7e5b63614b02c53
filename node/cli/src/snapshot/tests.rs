//! Tests of saved journals without nodes: the journal is decided here, and its parties sign the heads.

use std::fs::{self, File};

use clap::Parser;
use redlatch_journal::tiles::{self, Tile};
use redlatch_node::tile_folder::TileFolder;
use redlatch_types::Canonical;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::Event;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::roster_chain::RosterChain;
use tempfile::TempDir;

use super::folder::{self, Lock};
use super::writer::LeafWriter;
use super::{SnapshotCommand, list, verify};
use crate::test_world::{MAIN, NO_COMMIT, VERIFIERS, World, key, recovery_act};
use crate::{Arguments, root};

/// Leaves of the shortest journal here: one full bundle and a part of the next.
const LEAVES: usize = 300;

/// Adds clock readings until the journal has at least this many leaves.
fn grow(world: &mut World, leaves: usize) {
    while world.leaves.len() < leaves {
        world.tick(world.now() + 1);
    }
}

fn world() -> World {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 7);
    grow(&mut world, LEAVES);
    world
}

/// The head of this journal, signed by all nodes and by some of the verifiers.
fn head(world: &World, witnesses: usize) -> Note {
    let Some(Event::Bootstrapped(genesis, _)) = world.events.first() else {
        panic!("a journal must begin with its genesis")
    };
    let rosters = RosterChain::of_genesis(genesis).expect("a valid roster");
    let (origin, kept) = (*rosters.origin(), world.state.kept());
    let checkpoint = Checkpoint {
        origin,
        size: kept.size,
        root: kept.root,
    };
    let text = checkpoint.to_string();
    let line = SignatureLine::by_log(origin.log_name(), &key(101), &text);
    let mut head = Note::new(text.clone(), line).expect("a note");
    let nodes = (1..=3).map(|n| (format!("n{n}"), 110 + n));
    let witnesses = VERIFIERS.iter().take(witnesses);
    let witnesses = witnesses.map(|(name, n, _)| ((*name).to_owned(), n + 10));
    for (name, n) in nodes.chain(witnesses) {
        let name = origin.cosigner_name(&name).expect("a name");
        let line = SignatureLine::by_cosigner(name, &key(n), &text, 1_800_000_000);
        head.add(line.expect("a cosignature")).expect("added");
    }
    head
}

/// Saves the new leaves of a journal, as `snapshot save` does.
pub(crate) fn save(folder: &TileFolder, world: &World) {
    let saved = folder.checkpoint().expect("readable");
    let before = saved.map_or(0, |it| folder::checkpoint(&it).expect("a head").size);
    let mut writer = LeafWriter::open(folder, before).expect("complete");
    writer.resume(world.state.kept().size).expect("written");
    let known = usize::try_from(writer.size()).expect("small");
    for leaf in &world.leaves[known..] {
        writer.add(leaf.clone()).expect("written");
    }
    assert_eq!(writer.root(), world.state.kept().root);
    writer.finish().expect("written");
    let head = head(world, VERIFIERS.len());
    folder.store_checkpoint(&head).expect("written");
    let removed = folder.remove_outdated(before, writer.size());
    removed.expect("removed");
}

/// A new folder with this journal.
pub(crate) fn saved(world: &World) -> (TempDir, TileFolder) {
    let place = tempfile::tempdir().expect("a folder");
    let folder = TileFolder::new(place.path());
    save(&folder, world);
    (place, folder)
}

/// Replaces one leaf of a saved journal.
fn replace_leaf(folder: &TileFolder, position: usize, leaf: Vec<u8>) {
    let size = folder::size(folder).expect("a saved journal");
    let wanted = u64::try_from(position).expect("small");
    let mut bundles = tiles::bundles(0, size);
    let bundle: Tile = bundles
        .find(|it| (it.first()..it.first() + it.width).contains(&wanted))
        .expect("the journal must have the leaf");
    let mut leaves = folder.leaves(bundle).expect("readable");
    leaves[position % 256] = leaf;
    folder.store_leaves(bundle, &leaves).expect("written");
}

/// Why a saved journal is not good.
fn fault(folder: &TileFolder) -> String {
    let failure = verify::verify(folder).map(drop).expect_err("a bad journal");
    failure.text
}

#[test]
fn a_saved_journal_proves_itself_after_each_save() {
    let mut world = world();
    let (_place, folder) = saved(&world);
    for leaves in [LEAVES, LEAVES + 1, 512, 900] {
        grow(&mut world, leaves);
        save(&folder, &world);
        let (head, state) = verify::verify(&folder).expect("good");
        assert_eq!(head.checkpoint.size, world.state.kept().size);
        assert_eq!((head.nodes.len(), head.witnesses.len()), (3, 4));
        let mut authority = world.state.authority.clone();
        authority.stepped.clear();
        assert_eq!(state.digest(), authority.digest());
    }
}

#[test]
fn keeps_the_act_that_began_the_history_for_nodes_that_join_later() {
    let mut world = World::new();
    let (place, folder) = saved(&world);
    let path = place.path().join("act");
    assert!(!path.exists(), "the first history began with the genesis");
    let act = recovery_act(&world, |_| {});
    let begun = world
        .state
        .begin_history(&act)
        .expect("the act must follow");
    let link = Receipt {
        leaf: begun.leaves[0].clone(),
        proof: TlogProof {
            index: begun.first_leaf,
            hashes: Vec::new(),
            head: head(&world, VERIFIERS.len()),
        },
    };
    folder.store_rosters(&[link]).expect("written");
    let stored = root::read_act(&path).expect("a signed act");
    assert_eq!(stored.envelope(), act.envelope());
}

#[test]
fn names_the_first_bad_leaf() {
    let world = world();
    let (_place, folder) = saved(&world);
    // Another thread checks this leaf, perhaps earlier.
    replace_leaf(&folder, LEAVES - 1, vec![0xff]);
    let found = fault(&folder);
    assert!(found.starts_with("leaf 299 is bad"), "{found}");

    let committed = world.events.iter().position(|it| it.word() == "committed");
    let committed = committed.expect("the journal must have a landing");
    let Event::Committed(mut marker) = world.events[committed].clone() else {
        panic!("another event")
    };
    marker.marker = marker.marker.next();
    replace_leaf(&folder, committed, Event::Committed(marker).to_canonical());
    let found = fault(&folder);
    let expected = format!("leaf {committed} (committed) is bad");
    assert!(found.starts_with(&expected), "{found}");
    // The leaves before it are still good.
    let before = u64::try_from(committed).expect("small");
    let replay = folder::replay(&folder, Some(before));
    let state = replay
        .expect("good leaves")
        .finish()
        .expect("whole entries");
    assert_eq!(state.kept().size, before);
}

#[test]
fn notices_changed_hashes_and_heads() {
    let mut world = world();
    let (_place, folder) = saved(&world);
    folder.store_checkpoint(&head(&world, 2)).expect("written");
    assert!(fault(&folder).contains("witnesses"), "two are not enough");

    folder.store_checkpoint(&head(&world, 4)).expect("written");
    let tile = tiles::hash_tiles(0, 256).next().expect("a tile");
    let mut hashes = folder.hashes(tile).expect("readable");
    hashes.swap(0, 1);
    folder.store_hashes(tile, &hashes).expect("written");
    let found = fault(&folder);
    assert!(found.contains("tile/0/000"), "{found}");

    // A head over one more leaf: the end of the folder is missing.
    grow(&mut world, LEAVES + 1);
    folder.store_checkpoint(&head(&world, 4)).expect("written");
    let found = fault(&folder);
    assert!(found.contains("tile/entries/001"), "{found}");
}

#[test]
fn continues_an_interrupted_save() {
    let mut world = world();
    let (_place, folder) = saved(&world);
    grow(&mut world, 700);
    let size = world.state.kept().size;
    // This run writes one more full bundle, and ends before the checkpoint.
    let mut writer = LeafWriter::open(&folder, 300).expect("complete");
    for leaf in &world.leaves[300..600] {
        writer.add(leaf.clone()).expect("written");
    }
    let (head, _) = verify::verify(&folder).expect("the earlier backup is complete");
    assert_eq!(head.checkpoint.size, 300);
    let mut writer = LeafWriter::open(&folder, 300).expect("complete");
    assert!(writer.resume(size).expect("written"));
    assert_eq!(writer.size(), 512);
    save(&folder, &world);
    let (head, _) = verify::verify(&folder).expect("good");
    assert_eq!(head.checkpoint.size, size);
}

#[test]
fn a_writer_has_the_folder_alone() {
    let place = tempfile::tempdir().expect("a folder");
    let other = File::open(place.path()).expect("readable");
    let writer = folder::lock(place.path(), Lock::Write).expect("locked");
    assert!(other.try_lock_shared().is_err());
    drop(writer);
    let _reader = folder::lock(place.path(), Lock::Read).expect("locked");
    assert!(other.try_lock_shared().is_ok());
    let missing = folder::lock(&place.path().join("no"), Lock::Read);
    let failure = missing.map(drop).expect_err("there is no folder");
    assert!(failure.text.contains("does not exist"), "{failure}");
}

#[tokio::test]
async fn refuses_to_save_into_the_archive_folder_of_a_node() {
    let place = tempfile::tempdir().expect("a folder");
    let claimed = TileFolder::new(place.path()).claim("n1");
    claimed.expect("a new folder");
    let path = place.path().to_str().expect("text");
    let common = Arguments::parse_from(["redlatch", "--dir", path, "status"]).common;
    let command = SnapshotCommand::Save {
        folder: place.path().to_owned(),
        node: None,
    };
    let saved = super::run(&command, &common).await;
    let failure = saved.expect_err("only n1 may write there");
    assert!(failure.text.contains("belongs to n1"), "{failure}");
    let hint = failure.hint.expect("what to do");
    assert!(hint.contains("name another folder"), "{hint}");
}

#[test]
fn lists_which_journals_are_complete() {
    let world = world();
    let (place, folder) = saved(&world);
    let listed = list::describe(place.path()).expect("a saved journal");
    assert_eq!(listed.problem, None);
    assert_eq!(listed.leaves, Some(world.state.kept().size.into()));
    let first = place.path().join("tile/entries/000");
    fs::remove_file(first).expect("it was there");
    let listed = list::describe(place.path()).expect("a saved journal");
    let problem = listed.problem.expect("a file is missing");
    assert_eq!(problem, "tile/entries/000 is missing");
    fs::remove_file(folder.path().join("checkpoint")).expect("it was there");
    let listed = list::describe(place.path()).expect("the rest of a journal");
    assert!(listed.problem.is_some());
    assert!(list::describe(&place.path().join("tile")).is_none());
}
