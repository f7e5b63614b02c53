//! Keeps the latest snapshots of a clone in a folder, for programs that answer one question and end.
//!
//! Each snapshot of a commit is a file named `GENERATION-COMMIT`, where the *generation* counts the ingests. No file is
//! synced to disk, because a damaged snapshot fails the check of its digests, and is then built again.
//!
//! The latest snapshot of a work tree has a separate file. So uncommitted edits neither push the snapshot of a commit
//! out of the cache, nor raise the generation.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::git::{ObjectId, Repository};
use crate::ingest::{Plan, ingest};
use crate::snapshot::Snapshot;

/// Enough for a few branches.
const SNAPSHOTS_KEPT: usize = 4;
/// The file to which a snapshot is written before it is renamed.
const PARTIAL: &str = "partial";
/// The file with the snapshot of a work tree.
const UNCOMMITTED: &str = "uncommitted";

/// The snapshot of a commit.
pub struct Cached {
    /// The snapshot.
    pub snapshot: Snapshot,
    /// The number of ingests up to this one.
    pub generation: u64,
    /// The error that kept the snapshot from being saved, such as a full disk. The snapshot is then only in memory.
    pub unsaved: Option<io::Error>,
}

/// A folder of snapshots. Several processes may use it at once.
pub struct Cache {
    folder: PathBuf,
}

impl Cache {
    /// The snapshots below `folder`. The folder need not exist.
    pub fn new(folder: &Path) -> Cache {
        Cache { folder: folder.join("snapshots") }
    }

    /// The stored snapshot for `plan`, or else a new one. `plan.previous` is not used.
    pub fn get(&self, repository: &Repository, plan: &Plan<'_>) -> Result<Cached, Error> {
        // There is an overlay if the plan is for the temporary commit of a work tree.
        if let Some(overlay) = repository.overlay(plan.commit) {
            let base = overlay.base.map(|commit| self.get(repository, &Plan { commit, ..*plan })).transpose()?;
            let stored = open_current(&self.folder.join(UNCOMMITTED), repository, plan);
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
        let previous = self.list().first().and_then(|(_, _, path)| Snapshot::open(path).ok());
        let built = match ingest(repository, &Plan { previous: previous.as_ref(), ..*plan }) {
            Err(Error::Corrupt) => ingest(repository, &Plan { previous: None, ..*plan }),
            other => other,
        };
        let (snapshot, _) = built?;
        self.publish(snapshot, &lock)
    }

    /// Like [`Cache::get`], but trusts no stored snapshot. Call it after a query has met [`Error::Corrupt`].
    pub fn rebuild(&self, repository: &Repository, plan: &Plan<'_>) -> Result<Cached, Error> {
        if let Some(overlay) = repository.overlay(plan.commit) {
            let base = overlay.base.map(|commit| self.rebuild(repository, &Plan { commit, ..*plan })).transpose()?;
            return self.work_tree_snapshot(base, None, repository, plan);
        }
        let lock = self.lock();
        let (snapshot, _) = ingest(repository, &Plan { previous: None, ..*plan })?;
        self.publish(snapshot, &lock)
    }

    /// The snapshot of a work tree. Returns `stored` if it is given. Otherwise builds the snapshot from `base`, which
    /// is the snapshot of `HEAD`, and tries to save it.
    fn work_tree_snapshot(
        &self,
        base: Option<Cached>,
        stored: Option<Snapshot>,
        repository: &Repository,
        plan: &Plan<'_>,
    ) -> Result<Cached, Error> {
        let generation = base.as_ref().map_or(0, |it| it.generation);
        if let Some(snapshot) = stored {
            return Ok(Cached { snapshot, generation, unsaved: None });
        }
        let (snapshot, _) = ingest(repository, &Plan { previous: base.as_ref().map(|it| &it.snapshot), ..*plan })?;
        let bytes = snapshot.bytes()?;
        let unsaved = self.lock().and_then(|_lock| self.save(&bytes, UNCOMMITTED)).err();
        Ok(Cached { snapshot, generation, unsaved })
    }

    /// Generation, commit and file of each snapshot, newest first.
    fn list(&self) -> Vec<(u64, ObjectId, PathBuf)> {
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let (generation, commit) = name.to_str()?.split_once('-')?;
            Some((generation.parse().ok()?, ObjectId::parse(commit)?, entry.path()))
        };
        let mut all: Vec<_> = fs::read_dir(&self.folder).into_iter().flatten().flatten().filter_map(parse).collect();
        all.sort_unstable_by(|a, b| b.cmp(a));
        all
    }

    fn find(&self, repository: &Repository, plan: &Plan<'_>) -> Option<Cached> {
        let (generation, _, path) = self.list().into_iter().find(|(_, commit, _)| *commit == plan.commit)?;
        Some(Cached { snapshot: open_current(&path, repository, plan)?, generation, unsaved: None })
    }

    fn lock(&self) -> io::Result<fs::File> {
        fs::create_dir_all(&self.folder)?;
        let lock = fs::File::create(self.folder.join("lock"))?;
        lock.lock()?;
        Ok(lock)
    }

    /// Saves a commit's snapshot as the next generation, and removes the oldest snapshots. If the lock could not be
    /// taken or saving fails, the snapshot is still returned, with the error in `unsaved`.
    fn publish(&self, snapshot: Snapshot, lock: &io::Result<fs::File>) -> Result<Cached, Error> {
        let older = self.list();
        let generation = older.first().map_or(1, |(latest, ..)| latest.saturating_add(1));
        let unsaved = match lock {
            Ok(_) => self.save(&snapshot.bytes()?, &format!("{generation}-{}", snapshot.commit())).err(),
            Err(error) => Some(io::Error::new(error.kind(), error.to_string())),
        };
        if unsaved.is_none() {
            for (_, _, path) in older.iter().skip(SNAPSHOTS_KEPT - 1) {
                #[expect(
                    clippy::let_underscore_must_use,
                    reason = "what is left does no harm, and may be gone already"
                )]
                let _ = fs::remove_file(path);
            }
        }
        Ok(Cached { snapshot, generation, unsaved })
    }

    fn save(&self, bytes: &[u8], name: &str) -> io::Result<()> {
        let partial = self.folder.join(PARTIAL);
        fs::File::create(&partial)
            .and_then(|mut file| file.write_all(bytes))
            .and_then(|()| fs::rename(&partial, self.folder.join(name)))
            .inspect_err(|_| drop(fs::remove_file(&partial)))
    }
}

/// Opens the snapshot in a file, if it is the one that `plan` would build. A snapshot with a shallow history is
/// outdated once the clone has its full history.
fn open_current(path: &Path, repository: &Repository, plan: &Plan<'_>) -> Option<Snapshot> {
    let snapshot = Snapshot::open(path).ok()?;
    let is_current = snapshot.commit() == plan.commit
        && snapshot.patterns() == plan.paths.patterns()
        && snapshot.has_providers_of(plan.extractor)
        && (repository.is_shallow() || !snapshot.is_shallow() || repository.is_treeless());
    is_current.then_some(snapshot)
}
