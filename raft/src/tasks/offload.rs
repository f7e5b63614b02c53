//! Moves the oldest leaves of the journal out of the store, into a folder of static files. Any web
//! server can serve this folder, and every leaf in it can be proven.
//!
//! ```text
//!   store ── leaves, hashes ──▶ synced files ──▶ checkpoint: a cosigned head that covers them
//!     ▲                              │
//!     └── delete the leaves ◀── read back, and compare with the store's tree
//! ```
//!
//! `redlatch_tiles` describes the files. Each pass of the task checks the folder, writes new files, and then deletes
//! old leaves from the store.
//!
//! | crash | what the next pass finds |
//! |---|---|
//! | between two files | the earlier checkpoint, whose files are all there; it writes only missing files |
//! | before the deletion | the leaves in both places; it reads the files back once more |
//! | during the deletion | all of it or nothing, because it is one write |
//!
//! Only leaves below the stored snapshot are moved. So a node starts and takes part in everything,
//! stops included, even if its folder is missing. Then only reads of old leaves fail.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::routine::{RoutinePlan, Routines};
use redlatch_base::{exit, world};
use redlatch_journal::tiles::{self, TILE_WIDTH, Tile, TileContent};
use redlatch_model::settings::ArchiveSettings;
use redlatch_store::{Durability, Engine, StorageFault};
use redlatch_tiles::{TileFolder, TileFolderError};
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::receipt::Receipt;
use redlatch_types::tree::NodeIndex;
use redlatch_types::{Digest, Envelope};

use crate::archive::{self, Archive, BUNDLE_LEVEL, RowRange};
use crate::heads::MajorityTreeHead;
use crate::heads::chain;
use crate::planted::Bug;
use crate::shared::SharedNode;

/// How often the folder is checked while there is nothing to move.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How many of the moved bundles each pass reads back, to notice lost or damaged files.
const BUNDLES_PER_CHECK: u64 = 16;
/// Shortest pause between two passes.
const PASS_PAUSE: Duration = Duration::from_secs(1);
/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(10);
/// How many files are written before a pause. The pauses leave time for the Raft log, which may be on the same disk.
const FILES_PER_STEP: usize = 16;
const STEP_PAUSE: Duration = Duration::from_millis(50);
/// Leaves that are deleted from the store at once.
const LEAVES_PER_MOVE: u64 = 1 << 16;

#[derive(Debug, thiserror::Error)]
enum OffloadError {
    #[error(transparent)]
    Storage(#[from] StorageFault),
    #[error(transparent)]
    Folder(#[from] TileFolderError),
    #[error("{} has no journal, but {moved} leaves were moved there: is its volume mounted?", path.display())]
    Gone { path: PathBuf, moved: u64 },
    #[error("{} has another journal: name a new folder", path.display())]
    OtherJournal { path: PathBuf },
    #[error("this node does not have all leaves yet")]
    Incomplete,
}

/// Moves old leaves until the process ends.
pub(crate) async fn run<E: Engine>(
    shared: Arc<SharedNode<E>>,
    settings: ArchiveSettings,
    genesis: Envelope,
    routines: Routines,
) {
    // The first pass over a long journal can take hours.
    let plan = RoutinePlan {
        silence_max: Some(Duration::from_secs(24 * 3_600)),
        ..RoutinePlan::new("archive", "use its archive folder")
    };
    let routine = routines.add(plan, "");
    let copier = Arc::new(LeafCopier {
        archive: shared.archive.clone(),
        folder: TileFolder::new(&settings.folder),
        genesis,
        history: shared.cosigner.origin().history,
    });
    let mut snapshots = shared.machine.watch_snapshot_size();
    let mut next_bundle_to_check = 0;
    loop {
        let snapshot_size = *snapshots.borrow_and_update();
        let move_below = snapshot_size.saturating_sub(settings.keep_leaves);
        let result = run_pass(&shared, &copier, snapshot_size, move_below, &mut next_bundle_to_check).await;
        let pause = match result {
            Ok(()) => CHECK_INTERVAL,
            Err(_) => RETRY_PAUSE,
        };
        let problem = result.err().map(|error| exit::chain(&error));
        routine.note(problem.as_ref().map_or(Ok(()), Err));
        shared.archive_folder.report(problem);
        world::sleep(PASS_PAUSE).await;
        let waited = world::timeout(pause, snapshots.changed()).await;
        if matches!(waited, Ok(Err(_))) {
            return;
        }
    }
}

/// Checks the folder, brings it up to the stored snapshot, and moves the leaves below `move_below`.
async fn run_pass<E: Engine>(
    shared: &SharedNode<E>,
    copier: &Arc<LeafCopier<E>>,
    snapshot_size: u64,
    move_below: u64,
    next_bundle_to_check: &mut u64,
) -> Result<(), OffloadError> {
    let applied = shared.machine.applied_position().size;
    let owner = shared.name.to_string();
    let covered = run_blocking(copier, move |copier| copier.claim(&owner, applied)).await?;
    let first = *next_bundle_to_check;
    *next_bundle_to_check = run_blocking(copier, move |copier| copier.check_some(first)).await?;
    // `covered` is the number of leaves that the folder's checkpoint covers.
    let Some(mut covered) = covered else {
        // This node does not have all of those leaves yet, so it cannot compare them with its own.
        return Ok(());
    };
    if shared.machine.gap().is_some() || shared.cosigner.has_unproven_roster_change() {
        // The files need every leaf, and the receipt of every change of the roster.
        return Ok(());
    }
    // Write new files only once the snapshot is at least one bundle ahead of the folder.
    if covered + TILE_WIDTH <= snapshot_size
        && let Some(tree_head) = newest_tree_head(shared, snapshot_size..=applied)
    {
        let size = tree_head.size;
        copy(shared, copier, covered, tree_head).await?;
        covered = size;
    }
    let move_below = move_below.min(covered);
    move_out(shared, copier, move_below - move_below % TILE_WIDTH).await
}

/// Returns the tree head for the folder's next checkpoint. Its size must be in `sizes`, and it must match this node's
/// tree. A head that witnesses have signed is preferred to a head that only nodes have signed.
fn newest_tree_head<E: Engine>(
    shared: &SharedNode<E>,
    sizes: std::ops::RangeInclusive<u64>,
) -> Option<MajorityTreeHead> {
    let tree_heads = [shared.cosigner.witnessed(), shared.cosigner.cosigned()];
    tree_heads.into_iter().flatten().find(|tree_head| {
        let own_root = || shared.archive.root_at(tree_head.size).ok().flatten();
        sizes.contains(&tree_head.size) && own_root() == Some(tree_head.root)
    })
}

/// Writes the files that extend the folder from `before` leaves to `tree_head.size` leaves, and then publishes
/// `tree_head`.
async fn copy<E: Engine>(
    shared: &SharedNode<E>,
    copier: &Arc<LeafCopier<E>>,
    before: u64,
    tree_head: MajorityTreeHead,
) -> Result<(), OffloadError> {
    let bundles = tiles::bundles(before, tree_head.size);
    let tiles: Vec<Tile> = bundles.chain(tiles::hash_tiles(before, tree_head.size)).collect();
    for part in tiles.chunks(FILES_PER_STEP) {
        let part = part.to_vec();
        let store = move |copier: &LeafCopier<E>| part.into_iter().try_for_each(|it| copier.store(it));
        run_blocking(copier, store).await?;
        world::sleep(STEP_PAUSE).await;
    }
    let mut links = chain::links(shared.log_store.engine())?;
    links.retain(|link| link.proof.index < tree_head.size);
    run_blocking(copier, move |copier| copier.publish(before, &tree_head, &links)).await
}

/// Deletes the leaves below `move_below` from the store, once the folder has them.
async fn move_out<E: Engine>(
    shared: &SharedNode<E>,
    copier: &Arc<LeafCopier<E>>,
    move_below: u64,
) -> Result<(), OffloadError> {
    let mut moved = shared.archive.moved()?;
    while moved < move_below {
        let end = move_below.min(moved + LEAVES_PER_MOVE);
        for bundle in moved / TILE_WIDTH..end / TILE_WIDTH {
            run_blocking(copier, move |copier| copier.ensure_bundle(bundle)).await?;
        }
        let deletion = archive::move_out(moved, end);
        let engine = shared.log_store.engine();
        engine.write(deletion, Durability::Synced).await?;
        run_blocking(copier, move |copier| copier.reclaim(moved, end)).await?;
        tracing::info!(leaves = end, "the oldest leaves are in the archive folder");
        moved = end;
    }
    Ok(())
}

/// Runs one piece of disk work on a blocking thread. A pass is split into such pieces, so that a stopping node waits
/// for one piece at most.
async fn run_blocking<E: Engine, T: Send + 'static>(
    copier: &Arc<LeafCopier<E>>,
    work: impl FnOnce(&LeafCopier<E>) -> T + Send + 'static,
) -> T {
    let copier = Arc::clone(copier);
    world::blocking(move || work(&copier)).await
}

/// Copies leaves from the store to the folder.
struct LeafCopier<E> {
    archive: Archive<E>,
    folder: TileFolder,
    genesis: Envelope,
    /// The history of this node's journal.
    history: u64,
}

impl<E: Engine> LeafCopier<E> {
    /// Makes sure that the folder belongs to this node and has this journal. Returns how many leaves
    /// its checkpoint covers. `None` if this node does not have that many leaves now.
    fn claim(&self, owner: &str, applied: u64) -> Result<Option<u64>, OffloadError> {
        let path = || self.folder.path().to_owned();
        let checkpoint = self.folder.checkpoint()?;
        let moved = self.archive.moved()?;
        if checkpoint.is_none() && moved > 0 {
            // Write nothing: this may be the empty mount point of a volume that is not mounted.
            return Err(OffloadError::Gone { path: path(), moved });
        }
        self.folder.claim(owner)?;
        let Some(checkpoint) = checkpoint else {
            return Ok(Some(0));
        };
        let other_journal = || OffloadError::OtherJournal { path: path() };
        let tree_head = Checkpoint::parse(checkpoint.text()).map_err(|_| other_journal())?;
        if tree_head.size > applied {
            // The folder is ahead of this node. Usually the node only has to catch up. But a restored node has every
            // leaf that its history keeps. So if the folder is from an earlier history, its further leaves are lost
            // ones.
            let is_earlier_history = tree_head.origin.history < self.history;
            return if is_earlier_history { Err(other_journal()) } else { Ok(None) };
        }
        match self.archive.root_at(tree_head.size)? {
            Some(root) if root != tree_head.root => Err(other_journal()),
            root => Ok(root.map(|_| tree_head.size)),
        }
    }

    /// Reads some moved bundles, from number `next` on. Returns the number with which the next check
    /// begins. So every file is read from time to time.
    fn check_some(&self, next: u64) -> Result<u64, OffloadError> {
        let bundles = self.archive.moved()? / TILE_WIDTH;
        let first = if next < bundles { next } else { 0 };
        let end = bundles.min(first + BUNDLES_PER_CHECK);
        for bundle in first..end {
            self.archive.check_bundle(bundle)?;
        }
        Ok(end)
    }

    /// Writes the file of a tile, unless the folder already has it with the right content.
    fn store(&self, tile: Tile) -> Result<(), OffloadError> {
        if let TileContent::Hashes(row) = tile.content {
            let hashes = self.hashes(row, tile)?;
            if !matches!(self.folder.hashes(tile), Ok(found) if found == hashes) {
                self.folder.store_hashes(tile, &hashes)?;
            }
            return Ok(());
        }
        let end = tile.first() + tile.width;
        let leaves = self.archive.leaves(tile.first(), end, usize::MAX)?;
        if u64::try_from(leaves.len()) != Ok(tile.width) {
            return Err(OffloadError::Incomplete);
        }
        if !matches!(self.folder.leaves(tile), Ok(found) if found == leaves) {
            self.folder.store_leaves(tile, &leaves)?;
        }
        Ok(())
    }

    /// Returns the hashes of a tile. Each `row` of tiles is `BUNDLE_LEVEL` levels of the tree above the previous row,
    /// and row 0 has the hashes of the leaves.
    fn hashes(&self, row: u8, tile: Tile) -> Result<Vec<Digest>, OffloadError> {
        let level = row * BUNDLE_LEVEL;
        let hash = |index| -> Result<Digest, OffloadError> {
            let hash = self.archive.node_hash(NodeIndex { level, index })?;
            hash.ok_or(OffloadError::Incomplete)
        };
        (tile.first()..tile.first() + tile.width).map(hash).collect()
    }

    /// Publishes a tree head whose files are all there.
    fn publish(&self, before: u64, tree_head: &MajorityTreeHead, links: &[Receipt]) -> Result<(), OffloadError> {
        self.folder.store_rosters(links)?;
        self.folder.store_genesis(&self.genesis)?;
        self.folder.store_checkpoint(&tree_head.note)?;
        Ok(self.folder.remove_outdated(before, tree_head.size)?)
    }

    /// Makes sure that the folder has a full bundle. Writes it again if it was lost or damaged.
    fn ensure_bundle(&self, index: u64) -> Result<(), OffloadError> {
        if Bug::MovedUnread.planted() || self.archive.check_bundle(index).is_ok() {
            return Ok(());
        }
        for content in [TileContent::Leaves, TileContent::Hashes(0)] {
            let width = TILE_WIDTH;
            self.store(Tile { content, index, width })?;
        }
        Ok(self.archive.check_bundle(index)?)
    }

    /// Frees the disk space of the leaves `[from, to)`, which were deleted from the store.
    fn reclaim(&self, from: u64, to: u64) -> Result<(), OffloadError> {
        for RowRange { family, first, end } in archive::moved_rows(from, to) {
            self.archive.engine().reclaim(family, &first, &end)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
