//! Keeps the latest snapshots of a clone in a folder, for programs that answer one question and end.
//!
//! Each snapshot of a commit is a file named `GENERATION-COMMIT`, and each ingest raises the generation. No file is
//! synced to disk, because a damaged snapshot fails the check of its digests, and is then built again.
//!
//! The latest snapshot of a work tree has a separate file. So uncommitted edits neither push the snapshot of a commit
//! out of the cache, nor raise the generation.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::git::{IndexedRepository, ObjectId};
use crate::ingest::{IngestPlan, ingest};
use crate::snapshot::Snapshot;

/// Enough for a few branches.
const SNAPSHOTS_KEPT: usize = 4;
/// The file to which a snapshot is written before it is renamed.
const PARTIAL_FILE: &str = "partial";
const WORK_TREE_FILE: &str = "uncommitted";

/// The snapshot of a commit.
pub struct CachedSnapshot {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// The number of ingests up to this one.
    pub generation: u64,
    /// The error that kept the snapshot from being saved, such as a full disk. The snapshot is then only in memory.
    pub save_error: Option<io::Error>,
}

/// The file with the snapshot of a commit. Files are ordered by generation first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SnapshotFile {
    generation: u64,
    commit: ObjectId,
    path: PathBuf,
}

/// A folder of snapshots. Several processes may use it at once.
pub struct SnapshotCache {
    folder: PathBuf,
}

impl SnapshotCache {
    /// The snapshots below `folder`. The folder need not exist.
    pub fn new(folder: &Path) -> SnapshotCache {
        SnapshotCache { folder: folder.join("snapshots") }
    }

    /// The stored snapshot for `plan`, or else a new one. `plan.previous` is not used.
    pub fn get(&self, repository: &IndexedRepository, plan: &IngestPlan<'_>) -> Result<CachedSnapshot, Error> {
        if let Some(work_tree) = repository.work_tree_commit(plan.commit) {
            let base =
                work_tree.base.map(|commit| self.get(repository, &IngestPlan { commit, ..*plan })).transpose()?;
            let stored = open_current(&self.folder.join(WORK_TREE_FILE), repository, plan);
            return match self.work_tree_snapshot(base, stored, repository, plan) {
                Err(Error::Corrupt) => self.rebuild(repository, plan),
                other => other,
            };
        }
        if let Some(cached) = self.find(repository, plan) {
            return Ok(cached);
        }
        let lock = self.lock();
        // Another process may have ingested this commit while this one waited.
        if let Some(cached) = self.find(repository, plan) {
            return Ok(cached);
        }
        let previous = self.list().first().and_then(|it| Snapshot::open(&it.path).ok());
        let built = match ingest(repository, &IngestPlan { previous: previous.as_ref(), ..*plan }) {
            Err(Error::Corrupt) => ingest(repository, &IngestPlan { previous: None, ..*plan }),
            other => other,
        };
        self.publish(built?.snapshot, &lock)
    }

    /// Like [`SnapshotCache::get`], but trusts no stored snapshot. Call it after a query has met [`Error::Corrupt`].
    pub fn rebuild(&self, repository: &IndexedRepository, plan: &IngestPlan<'_>) -> Result<CachedSnapshot, Error> {
        if let Some(work_tree) = repository.work_tree_commit(plan.commit) {
            let base =
                work_tree.base.map(|commit| self.rebuild(repository, &IngestPlan { commit, ..*plan })).transpose()?;
            return self.work_tree_snapshot(base, None, repository, plan);
        }
        let lock = self.lock();
        let snapshot = ingest(repository, &IngestPlan { previous: None, ..*plan })?.snapshot;
        self.publish(snapshot, &lock)
    }

    /// The snapshot of a work tree. Returns `stored` if it is given. Otherwise builds the snapshot from `base`, which
    /// is the snapshot of `HEAD`, and tries to save it.
    fn work_tree_snapshot(
        &self,
        base: Option<CachedSnapshot>,
        stored: Option<Snapshot>,
        repository: &IndexedRepository,
        plan: &IngestPlan<'_>,
    ) -> Result<CachedSnapshot, Error> {
        let generation = base.as_ref().map_or(0, |it| it.generation);
        if let Some(snapshot) = stored {
            return Ok(CachedSnapshot { snapshot, generation, save_error: None });
        }
        let snapshot =
            ingest(repository, &IngestPlan { previous: base.as_ref().map(|it| &it.snapshot), ..*plan })?.snapshot;
        let bytes = snapshot.bytes()?;
        let save_error = self.lock().and_then(|_lock| self.save(&bytes, WORK_TREE_FILE)).err();
        Ok(CachedSnapshot { snapshot, generation, save_error })
    }

    /// Newest first.
    fn list(&self) -> Vec<SnapshotFile> {
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let (generation, commit) = name.to_str()?.split_once('-')?;
            Some(SnapshotFile {
                generation: generation.parse().ok()?,
                commit: ObjectId::parse(commit)?,
                path: entry.path(),
            })
        };
        let mut all: Vec<_> = fs::read_dir(&self.folder).into_iter().flatten().flatten().filter_map(parse).collect();
        all.sort_unstable_by(|a, b| b.cmp(a));
        all
    }

    fn find(&self, repository: &IndexedRepository, plan: &IngestPlan<'_>) -> Option<CachedSnapshot> {
        let SnapshotFile { generation, path, .. } = self.list().into_iter().find(|it| it.commit == plan.commit)?;
        Some(CachedSnapshot { snapshot: open_current(&path, repository, plan)?, generation, save_error: None })
    }

    fn lock(&self) -> io::Result<fs::File> {
        fs::create_dir_all(&self.folder)?;
        let lock = fs::File::create(self.folder.join("lock"))?;
        lock.lock()?;
        Ok(lock)
    }

    /// Saves a commit's snapshot as the next generation, and removes the oldest snapshots. If the lock could not be
    /// taken or saving fails, the snapshot is still returned, with the error in `save_error`.
    fn publish(&self, snapshot: Snapshot, lock: &io::Result<fs::File>) -> Result<CachedSnapshot, Error> {
        let older = self.list();
        let generation = older.first().map_or(1, |it| it.generation.saturating_add(1));
        let save_error = match lock {
            Ok(_) => self.save(&snapshot.bytes()?, &format!("{generation}-{}", snapshot.commit())).err(),
            Err(error) => Some(io::Error::new(error.kind(), error.to_string())),
        };
        if save_error.is_none() {
            for SnapshotFile { path, .. } in older.iter().skip(SNAPSHOTS_KEPT - 1) {
                #[expect(
                    clippy::let_underscore_must_use,
                    reason = "what is left does no harm, and may be gone already"
                )]
                let _ = fs::remove_file(path);
            }
        }
        Ok(CachedSnapshot { snapshot, generation, save_error })
    }

    fn save(&self, bytes: &[u8], name: &str) -> io::Result<()> {
        let partial = self.folder.join(PARTIAL_FILE);
        fs::File::create(&partial)
            .and_then(|mut file| file.write_all(bytes))
            .and_then(|()| fs::rename(&partial, self.folder.join(name)))
            .inspect_err(|_| drop(fs::remove_file(&partial)))
    }
}

/// Opens the snapshot in a file, if it is the one that `plan` would build. A snapshot with a shallow history is
/// outdated once the clone has its full history.
fn open_current(path: &Path, repository: &IndexedRepository, plan: &IngestPlan<'_>) -> Option<Snapshot> {
    let snapshot = Snapshot::open(path).ok()?;
    let is_current = snapshot.commit() == plan.commit
        && snapshot.patterns() == plan.paths.patterns()
        && snapshot.matches_parsers_of(plan.extractor)
        && (repository.is_shallow() || !snapshot.is_shallow() || repository.is_treeless());
    is_current.then_some(snapshot)
}
