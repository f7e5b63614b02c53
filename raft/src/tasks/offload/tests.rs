//! Tests of moving leaves, with real files and a simulated store.

use futures::executor::block_on;
use redlatch_store::{Family, SimDisk, SimEngine, WriteBatch};
use redlatch_types::checkpoint::{DeploymentStage, Origin};
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::receipt::TlogProof;
use redlatch_types::tree::Frontier;
use redlatch_types::{Bytes, Canonical, OrganismId, PublicKey, Signature, SignatureScope, SigningKey, merkle};
use tempfile::TempDir;

use super::*;
use redlatch_kit::{World, recovery_act};

const SIZE: u64 = 600;
/// The leaves of two bundles.
const MOVED: u64 = 512;

fn leaf(position: u64) -> Vec<u8> {
    format!("leaf {position}").into_bytes()
}

/// A journal of [`SIZE`] leaves, and a folder for it that does not exist yet.
struct Rig {
    parent: TempDir,
    disk: SimDisk,
    copier: LeafCopier<SimEngine>,
}

impl Rig {
    fn new() -> Rig {
        let parent = tempfile::tempdir().expect("a folder");
        let disk = SimDisk::new();
        let engine = disk.open().expect("opens");
        let (mut frontier, mut nodes) = (Frontier::new(), Vec::new());
        for position in 0..SIZE {
            frontier.append(merkle::leaf_hash(&leaf(position)), &mut nodes);
        }
        let mut batch = WriteBatch::new();
        archive::put(&mut batch, 0, (0..SIZE).map(leaf), &nodes, []);
        block_on(engine.write(batch, Durability::Synced)).expect("written");
        let copier = copier(engine, parent.path());
        Rig { parent, disk, copier }
    }

    /// Writes all files of the journal.
    fn copy(&self) {
        let mut tiles = tiles::bundles(0, SIZE).chain(tiles::hash_tiles(0, SIZE));
        let stored = tiles.try_for_each(|tile| self.copier.store(tile));
        stored.expect("written");
        let root = self.copier.archive.root_at(SIZE);
        let root = root.expect("readable").expect("complete");
        let published = self.copier.publish(0, &head(SIZE, root), &[]);
        published.expect("written");
    }

    /// Moves the leaves of the first two bundles.
    fn move_out(&self) {
        for bundle in 0..MOVED / TILE_WIDTH {
            self.copier.ensure_bundle(bundle).expect("the folder has it");
        }
        let deletion = archive::move_out(0, MOVED);
        let written = self.engine().write(deletion, Durability::Synced);
        block_on(written).expect("written");
    }

    fn engine(&self) -> &SimEngine {
        self.copier.archive.engine()
    }

    fn file(&self, tile: &str) -> PathBuf {
        self.parent.path().join("archive").join(tile)
    }
}

fn copier(engine: SimEngine, parent: &std::path::Path) -> LeafCopier<SimEngine> {
    let folder = TileFolder::new(&parent.join("archive"));
    let scope = SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 };
    LeafCopier {
        archive: Archive::with_folder(engine, Some(folder.clone())),
        folder,
        genesis: Envelope { scope, key: PublicKey([1; 32]), body: Bytes(vec![1]), signature: Signature([2; 64]) },
        history: 0,
    }
}

fn head(size: u64, root: Digest) -> MajorityTreeHead {
    let origin = Origin { stage: DeploymentStage::Development, organism: OrganismId(Digest::ZERO), history: 0 };
    let text = Checkpoint { origin, size, root }.to_string();
    let key = SigningKey::from_seed([7; 32]);
    let line = SignatureLine::by_log(origin.log_name(), &key, &text);
    MajorityTreeHead { size, root, time_ms: 0, note: Note::new(text, line).expect("a checkpoint") }
}

type Proofs = (Option<Digest>, Option<Vec<Digest>>, Option<Vec<Digest>>);

/// Root, inclusion proof and consistency proof for some sizes.
fn proofs(archive: &Archive<SimEngine>) -> Vec<Proofs> {
    let sizes = [1, 2, 77, 256, 257, 511, 512, 599];
    let proofs = sizes.map(|size| {
        (
            archive.root_at(size).expect("readable"),
            archive.inclusion(SIZE, size).expect("readable"),
            archive.consistency(size, SIZE).expect("readable"),
        )
    });
    proofs.to_vec()
}

#[test]
fn moved_leaves_stay_readable_and_provable() {
    let rig = Rig::new();
    let archive = &rig.copier.archive;
    let before = proofs(archive);
    rig.copy();
    rig.move_out();
    assert_eq!(archive.moved(), Ok(MOVED));
    let rows = |family| {
        let rows = rig.engine().scan(family, &[], &[u8::MAX; 10], usize::MAX);
        rows.expect("readable").len()
    };
    assert_eq!(rows(Family::Leaves), 88, "the other leaves stay");
    assert!(rows(Family::Nodes) < 2 * 88 + 4, "their nodes, and roots");
    assert_eq!(proofs(archive), before);
    for (from, to) in [(0, SIZE), (3, 5), (200, 300), (510, 514), (599, 600)] {
        let leaves = archive.leaves(from, to, usize::MAX).expect("readable");
        assert_eq!(leaves, (from..to).map(leaf).collect::<Vec<_>>());
        assert_eq!(archive.leaf(from), Ok(Some(leaf(from))));
    }
    let few = archive.leaves(0, SIZE, 20).expect("readable");
    assert_eq!(few.len(), 4, "about 20 bytes");
    assert_eq!(archive.leaf(SIZE), Ok(None));
}

#[test]
fn the_folder_has_the_act_that_began_the_history() {
    let rig = Rig::new();
    rig.copy();
    let path = rig.file("act");
    assert!(!path.exists(), "the first history began with the genesis");
    let mut world = World::new();
    let act = recovery_act(&world, |_| {});
    let begun = world.state.begin_history(&act);
    let begun = begun.expect("the act must follow");
    let head = head(SIZE, Digest::ZERO);
    let link = |leaf: Vec<u8>| Receipt {
        leaf,
        proof: TlogProof { index: begun.first_leaf, hashes: Vec::new(), tree_head: head.note.clone() },
    };
    let links = [link(begun.leaves[0].clone()), link(leaf(1))];
    let published = rig.copier.publish(SIZE, &head, &links);
    published.expect("written");
    let stored = std::fs::read(&path).expect("nodes that join later need it");
    assert_eq!(stored, act.envelope().to_canonical());
}

#[test]
fn a_power_loss_leaves_each_leaf_in_the_store_or_in_the_folder() {
    let rig = Rig::new();
    rig.copy();
    rig.copier.ensure_bundle(0).expect("the folder has it");
    // The deletion is written, and lost before it is synced.
    let deletion = archive::move_out(0, TILE_WIDTH);
    block_on(rig.engine().write(deletion, Durability::Buffered)).expect("written");
    rig.disk.power_loss(0);
    let Rig { parent, disk, copier: old } = rig;
    drop(old);
    let copier = copier(disk.open().expect("opens"), parent.path());
    assert_eq!(copier.archive.moved(), Ok(0));
    assert_eq!(copier.archive.leaf(0), Ok(Some(leaf(0))));
    // The next pass finds complete files and continues.
    assert_eq!(copier.claim("n1", SIZE).ok(), Some(Some(SIZE)));
}

#[test]
fn a_file_that_cannot_be_read_is_an_error_and_not_a_missing_leaf() {
    let rig = Rig::new();
    rig.copy();
    rig.move_out();
    let archive = &rig.copier.archive;
    let file = rig.file("tile/entries/000");
    let good = std::fs::read(&file).expect("readable");
    let mut bad = good.clone();
    bad[9] ^= 1;
    redlatch_base::file::replace_file(&file, &bad, redlatch_base::file::Access::Public).expect("written");
    let is_unreadable =
        |read: Result<_, StorageFault>| matches!(read.map(drop), Err(StorageFault::Archive { first: 0, .. }));
    assert!(is_unreadable(archive.leaf(3)));
    assert!(rig.copier.check_some(0).is_err(), "the check notices it");
    assert_eq!(archive.leaf(300), Ok(Some(leaf(300))), "another file");
    std::fs::remove_file(&file).expect("removed");
    assert!(is_unreadable(archive.leaf(3)));
    assert_eq!(archive.leaf(599), Ok(Some(leaf(599))), "the store works");
    // A copy from another node repairs it.
    redlatch_base::file::replace_file(&file, &good, redlatch_base::file::Access::Public).expect("written");
    assert_eq!(archive.leaf(3), Ok(Some(leaf(3))));
    assert_eq!(rig.copier.check_some(7).ok(), Some(2), "begins again");
}

#[test]
fn a_damaged_file_never_replaces_the_leaves_in_the_store() {
    let first_leaf = |fault: Option<Bug>| {
        let rig = Rig::new();
        rig.copy();
        std::fs::remove_file(rig.file("tile/entries/000")).expect("removed");
        let _planted = fault.map(Bug::plant);
        rig.move_out();
        rig.copier.archive.leaf(0)
    };
    assert_eq!(first_leaf(None), Ok(Some(leaf(0))));
    assert!(first_leaf(Some(Bug::MovedUnread)).is_err(), "a lost leaf");
}

#[test]
fn a_restored_node_refuses_a_folder_with_lost_leaves_at_once() {
    let mut rig = Rig::new();
    rig.copy();
    rig.copier.history = 1;
    let lost = rig.copier.claim("n1", SIZE - 1);
    assert!(matches!(lost, Err(OffloadError::OtherJournal { .. })));
    let kept = rig.copier.claim("n1", SIZE);
    assert_eq!(kept.ok(), Some(Some(SIZE)), "it goes on with kept leaves");
}

#[test]
fn refuses_a_folder_of_another_node_or_journal_and_an_unmounted_one() {
    let rig = Rig::new();
    let copier = &rig.copier;
    assert_eq!(copier.claim("n1", SIZE).ok(), Some(Some(0)), "a new folder");
    rig.copy();
    let other_node = copier.claim("n2", SIZE);
    let taken = |error: &OffloadError| matches!(error, OffloadError::Folder(TileFolderError::Taken { .. }));
    assert!(other_node.is_err_and(|error| taken(&error)));
    assert_eq!(copier.claim("n1", SIZE - 1).ok(), Some(None), "it is ahead");

    let published = copier.publish(0, &head(SIZE, Digest::ZERO), &[]);
    published.expect("written");
    let other_journal = copier.claim("n1", SIZE);
    assert!(matches!(other_journal, Err(OffloadError::OtherJournal { .. })));

    rig.copy();
    rig.move_out();
    std::fs::rename(rig.file(""), rig.parent.path().join("unmounted")).expect("renamed");
    let gone = copier.claim("n1", SIZE);
    assert!(matches!(gone, Err(OffloadError::Gone { moved: MOVED, .. })));
    assert!(!rig.file("").exists(), "nothing is written there");
}
