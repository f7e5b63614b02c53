//! Tests of saved journals without nodes: the journal is decided here, and its parties sign the heads.

use std::fs::{self, File};
use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_journal::tiles::{self, Tile};
use redlatch_kit::heads::{head, rosters};
use redlatch_kit::{MAIN, NO_COMMIT, VERIFIERS, World, recovery_act};
use redlatch_tiles::TileFolder;
use redlatch_types::event::Event;
use redlatch_types::merkle::leaf_hash;
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::records::RootAct;
use redlatch_types::{Canonical, Digest, Envelope, OrganismId};
use tempfile::TempDir;

use super::folder::{self, Lock};
use super::save::{self, SaveSource};
use super::verify::{CheckedJournal, check_all};
use super::writer::LeafWriter;
use super::{Save, list};
use crate::failure::Failure;
use crate::progress::Reporter;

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

/// Saves the new leaves of a journal, as `snapshot save` does.
fn save(folder: &TileFolder, world: &World) {
    try_save(folder, world, SaveSource::Checkpoint).expect("saved");
}

fn try_save(folder: &TileFolder, world: &World, source: SaveSource<'_>) -> Result<(), Failure> {
    let saved = save::check_saved(folder, world.scope().organism_id)?;
    let before = saved.map_or(0, |it| it.size);
    let mut writer = LeafWriter::open(folder, before).expect("complete");
    writer.resume(world.state.size_and_root().size).expect("written");
    let known = usize::try_from(writer.size()).expect("small");
    for leaf in &world.leaves[known..] {
        writer.add(leaf.clone()).expect("written");
    }
    assert_eq!(writer.root(), world.state.size_and_root().root);
    writer.finish().expect("written");
    let head = head(world, VERIFIERS.len());
    save::finish(folder, before, &head, &rosters(world), source, &Reporter::default())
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
    let failure = check_all(folder, &Reporter::default()).map(drop).expect_err("a bad journal");
    failure.text
}

#[test]
fn a_saved_journal_proves_itself_after_each_save() {
    let mut world = world();
    let (_place, folder) = saved(&world);
    for leaves in [LEAVES, LEAVES + 1, 512, 900] {
        grow(&mut world, leaves);
        save(&folder, &world);
        let CheckedJournal { tree_head, state, .. } = check_all(&folder, &Reporter::default()).expect("good");
        assert_eq!(tree_head.checkpoint.size, world.state.size_and_root().size);
        assert_eq!((tree_head.nodes.len(), tree_head.witnesses.len()), (3, 4));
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
    let begun = world.state.begin_history(&act).expect("the act must follow");
    let link = Receipt {
        leaf: begun.leaves[0].clone(),
        proof: TlogProof { index: begun.first_leaf, hashes: Vec::new(), tree_head: head(&world, VERIFIERS.len()) },
    };
    folder.store_rosters(&[link]).expect("written");
    let stored = Envelope::from_canonical(&fs::read(&path).expect("a file"))
        .expect("a record")
        .open::<RootAct>()
        .expect("a signed act");
    assert_eq!(stored.envelope(), act.envelope());
    // A save that ends here has not replaced the checkpoint yet.
    check_all(&folder, &Reporter::default()).expect("the earlier backup must stay complete");

    let links = folder.rosters().expect("readable");
    convert_line_ends(&place.path().join("rosters"), b"");
    assert_eq!(folder.rosters().expect("readable"), links);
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
    let Event::Committed { mut marker } = world.events[committed].clone() else { panic!("another event") };
    marker.marker = marker.marker.next();
    replace_leaf(&folder, committed, Event::Committed { marker }.to_canonical());
    let found = fault(&folder);
    let expected = format!("leaf {committed} (committed) is bad");
    assert!(found.starts_with(&expected), "{found}");
    // The leaves before it are still good.
    let before = u64::try_from(committed).expect("small");
    let replay = folder::replay(&folder, Some(before), &Reporter::default());
    let state = replay.expect("good leaves").finish().expect("whole entries");
    assert_eq!(state.size_and_root().size, before);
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
    let size = world.state.size_and_root().size;
    // This run writes one more full bundle, and ends before the checkpoint.
    let mut writer = LeafWriter::open(&folder, 300).expect("complete");
    for leaf in &world.leaves[300..600] {
        writer.add(leaf.clone()).expect("written");
    }
    let CheckedJournal { tree_head, .. } =
        check_all(&folder, &Reporter::default()).expect("the earlier backup is complete");
    assert_eq!(tree_head.checkpoint.size, 300);
    let mut writer = LeafWriter::open(&folder, 300).expect("complete");
    assert!(writer.resume(size).expect("written"));
    assert_eq!(writer.size(), 512);
    save(&folder, &world);
    let CheckedJournal { tree_head, .. } = check_all(&folder, &Reporter::default()).expect("good");
    assert_eq!(tree_head.checkpoint.size, size);
}

#[test]
fn a_save_refuses_a_folder_with_a_damaged_file() {
    let world = world();
    let (place, folder) = saved(&world);
    let tiles = tiles::bundles(0, 300).chain(tiles::hash_tiles(0, 300));
    for name in tiles.map(|it| it.to_string()).chain(["genesis".into()]) {
        let path = place.path().join(&name);
        let whole = fs::read(&path).expect("readable");
        let refused = |damage: &str| {
            let saved = try_save(&folder, &world, SaveSource::Export);
            let hint = saved.expect_err(&format!("{name} is {damage}")).hint;
            assert!(hint.is_some_and(|it| it.contains("save to a new folder")));
        };
        let mut changed = whole.clone();
        changed[whole.len() - 2] ^= 1;
        fs::write(&path, changed).expect("written");
        refused("changed");
        fs::write(&path, &whole[..whole.len() / 2]).expect("written");
        refused("cut");
        fs::remove_file(&path).expect("removed");
        refused("deleted");
        fs::write(&path, whole).expect("written");
    }
    save(&folder, &world);
    fs::remove_file(place.path().join("checkpoint")).expect("removed");
    let other = save::check_saved(&folder, OrganismId(Digest::ZERO));
    assert!(other.is_err_and(|it| it.text.contains("another organism")));
}

#[test]
fn a_save_replaces_a_damaged_bundle_of_an_interrupted_one() {
    let mut world = world();
    let (_place, folder) = saved(&world);
    grow(&mut world, 600);
    let mut leaves = world.leaves[256..512].to_vec();
    leaves[0] = vec![0xff];
    let bundle = tiles::bundles(256, 512).next().expect("a bundle");
    folder.store_leaves(bundle, &leaves).expect("written");
    save(&folder, &world);
    check_all(&folder, &Reporter::default()).expect("good");
}

#[test]
fn a_longer_backup_covers_only_heads_of_its_own_journal() {
    let mut world = world();
    let earlier = folder::checkpoint(&head(&world, 4)).expect("a head");
    grow(&mut world, LEAVES + 9);
    let (_place, folder) = saved(&world);
    let saved = save::check_saved(&folder, earlier.origin.organism).expect("whole");
    assert_eq!(save::is_covered(&folder, saved, &earlier), Ok(true));
    let (mut fork, mut later_history) = (earlier, earlier);
    fork.root = Digest::ZERO;
    later_history.origin.history += 1;
    for head in [fork, later_history] {
        let refused = save::is_covered(&folder, saved, &head).expect_err("other leaves");
        assert!(refused.text.contains("has other leaves"), "{refused}");
    }
}

#[test]
fn a_journal_that_does_not_replay_leaves_the_earlier_backup_whole() {
    let mut world = world();
    let (_place, folder) = saved(&world);
    // The nodes sign a leaf that no command leads to.
    let committed = world.events.iter().find(|it| it.word() == "committed");
    let leaf = committed.expect("a landing").to_canonical();
    let tree = &mut world.state.log.frontier;
    tree.append(leaf_hash(&leaf), &mut Vec::new());
    world.leaves.push(leaf);
    for source in [SaveSource::Checkpoint, SaveSource::ReadOnlyBackup, SaveSource::Node("n1")] {
        let refused = try_save(&folder, &world, source).expect_err("a bad leaf");
        assert!(refused.text.starts_with("leaf 300 "), "{refused}");
        let hint = refused.hint.expect("a hint");
        assert!(hint.contains("what the nodes have signed"), "{hint}");
        let CheckedJournal { tree_head, .. } = check_all(&folder, &Reporter::default()).expect("the earlier backup");
        assert_eq!(tree_head.checkpoint.size, 300);
    }
    try_save(&folder, &world, SaveSource::Export).expect("an auditor must get the journal");
    assert!(fault(&folder).starts_with("leaf 300 "));
}

/// Gives a file the line ends of Windows, and `mark` as its first bytes.
fn convert_line_ends(path: &Path, mark: &[u8]) {
    let bytes = fs::read(path).expect("readable");
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').collect();
    fs::write(path, [mark, &lines.join(&b"\r\n"[..])].concat()).expect("written");
}

#[test]
fn a_copy_with_converted_text_and_stray_files_verifies() {
    let (place, folder) = saved(&World::new());
    convert_line_ends(&place.path().join("checkpoint"), "\u{feff}".as_bytes());
    for stray in [".DS_Store", "._checkpoint", "tile/entries/Thumbs.db"] {
        fs::write(place.path().join(stray), "stray").expect("written");
    }
    check_all(&folder, &Reporter::default()).expect("good");
}

#[test]
fn says_which_path_is_needed_instead() {
    let place = tempfile::tempdir().expect("a folder");
    let path = |name: &str| place.path().join(name);
    let world = World::new();
    for name in ["all/var/monday", "all/var/tuesday", "part"] {
        save(&TileFolder::new(&path(name)), &world);
    }
    fs::remove_file(path("part/checkpoint")).expect("removed");
    for archive in ["backup.tar.gz", "backup.zip"] {
        fs::write(path(archive), "packed").expect("written");
    }
    for (link, target) in [("latest", "all/var/monday"), ("away", "unmounted")] {
        std::os::unix::fs::symlink(target, path(link)).expect("linked");
    }
    folder::lock_saved(&path("latest"), Lock::Read, &Reporter::default()).expect("a link leads to the backup");
    for (name, needed) in [
        ("all", "all/var/tuesday. To compare them"),
        ("all/var/monday/tile", "name the whole backup"),
        ("all/var/monday/checkpoint", "name the whole backup"),
        ("part", "`checkpoint` is missing"),
        ("backup.tar.gz", "tar -xf"),
        ("backup.zip", "unzip"),
        ("away", "a link to unmounted"),
    ] {
        let refused = folder::lock_saved(&path(name), Lock::Read, &Reporter::default()).expect_err(name);
        assert_eq!(refused.code, ExitCode::Usage, "{refused}");
        assert!(refused.to_string().contains(needed), "{refused}");
    }
}

#[test]
fn a_writer_has_the_folder_alone() {
    let place = tempfile::tempdir().expect("a folder");
    let other = File::open(place.path()).expect("readable");
    let writer = folder::lock(place.path(), Lock::Write, &Reporter::default()).expect("locked");
    assert!(other.try_lock_shared().is_err());
    drop(writer);
    let _reader = folder::lock(place.path(), Lock::Read, &Reporter::default()).expect("locked");
    assert!(other.try_lock_shared().is_ok());
    let missing = folder::lock(&place.path().join("no"), Lock::Read, &Reporter::default());
    let failure = missing.map(drop).expect_err("there is no folder");
    assert!(failure.text.contains("does not exist"), "{failure}");
}

#[test]
fn refuses_to_save_into_the_archive_folder_of_a_node() {
    let place = tempfile::tempdir().expect("a folder");
    let claimed = TileFolder::new(place.path()).claim("n1");
    claimed.expect("a new folder");
    let saved = Save::new(place.path(), SaveSource::Checkpoint);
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
    assert_eq!(listed.leaves, Some(world.state.size_and_root().size.into()));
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
