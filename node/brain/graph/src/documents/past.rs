//! Tells the checker of citations what the repository was like when each document last changed.
//!
//! The checker uses this to see whether a cited file or symbol has changed since then, and whether a missing one ever
//! existed. Answers from git are cached, because many citations need the same ones.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use redlatch_brain_model::Symbol;
use rustc_hash::FxHashSet;

use crate::error::Error;
use crate::git::{Blob, ObjectId};
use crate::ingest::{Paths, history};
use crate::kinds::Language;
use crate::view::{View, text_of};
use crate::words;

/// How many commits the first call of git compares. Each later call compares four times as many.
const FIRST_BATCH: usize = 16;

/// One version of a file.
pub(super) struct Version {
    pub(super) text: String,
    pub(super) symbols: Vec<Symbol>,
}

/// The paths that differ between an earlier commit and the snapshot, each with its earlier blob. The blob is `None` for
/// a file that was added later.
type Differences = BTreeMap<String, Option<ObjectId>>;

pub(super) struct Past<'a> {
    view: View<'a>,
    /// For each document, the commit of the main line that last changed it, or else the oldest commit that is read.
    last: BTreeMap<&'a str, ObjectId>,
    /// Every path in the snapshot's history, with the oldest commit there that added or changed it.
    first: BTreeMap<String, ObjectId>,
    /// The new path of each moved file.
    moves: BTreeMap<String, String>,
    differences: BTreeMap<ObjectId, Rc<Differences>>,
    /// The names of the symbols that the documents cite.
    names: FxHashSet<&'a str>,
    /// For each earlier blob that has been searched, the cited names that occur in its text.
    mentioned: BTreeMap<ObjectId, FxHashSet<&'a str>>,
}

impl<'a> Past<'a> {
    pub(super) fn read(
        view: View<'a>,
        documents: impl Iterator<Item = &'a str>,
        names: FxHashSet<&'a str>,
    ) -> Result<Past<'a>, Error> {
        let commits = history::stored(view.snapshot)?;
        let moves = history::moves(&commits);
        let first = commits.into_iter().flat_map(|it| it.paths.into_iter().map(move |path| (path, it.id))).collect();
        let last = last_changes(view, documents.collect())?;
        Ok(Past { view, last, first, moves, differences: BTreeMap::new(), names, mentioned: BTreeMap::new() })
    }

    /// Whether the snapshot has all files of its commit. If not, a path that it lacks may exist.
    pub(super) fn is_whole(&self) -> bool {
        self.view.snapshot.patterns() == Paths::all().patterns()
    }

    /// The paths that have changed since the document's last change.
    pub(super) fn since(&mut self, document: &str) -> Result<Rc<Differences>, Error> {
        let commit = self.last.get(document).copied();
        self.differences(commit.unwrap_or(self.view.snapshot.commit()))
    }

    fn differences(&mut self, commit: ObjectId) -> Result<Rc<Differences>, Error> {
        if let Some(cached) = self.differences.get(&commit) {
            return Ok(Rc::clone(cached));
        }
        let all = self.view.repository.differences(&[(commit, self.view.snapshot.commit())])?;
        // Git also lists paths that the snapshot may not contain. Drop them, because no answer may reveal them.
        let is_whole = self.is_whole();
        let is_permitted =
            |path: &str| is_whole || self.first.contains_key(path) || self.view.snapshot.find(path).is_some();
        let permitted = Rc::new(
            all.into_iter().flatten().filter(|it| is_permitted(&it.path)).map(|it| (it.path, it.old)).collect(),
        );
        self.differences.insert(commit, Rc::clone(&permitted));
        Ok(permitted)
    }

    /// Whether `path`, which the snapshot lacks, was a file or folder at an earlier commit.
    pub(super) fn had(&mut self, document: &str, path: &str) -> Result<bool, Error> {
        Ok(has_path(&self.first, path) || has_path(&self.moves, path) || has_path(&*self.since(document)?, path))
    }

    /// Where the file with this earlier path is now.
    pub(super) fn moved_to(&self, path: &str) -> Option<&String> {
        self.moves.get(path).filter(|it| self.view.snapshot.find(it).is_some())
    }

    /// Finds a source file that defined `name` at the document's last or first change, and has changed or been deleted
    /// since.
    pub(super) fn definer(&mut self, document: &str, name: &str) -> Result<Option<String>, Error> {
        for commit in [self.last.get(document).copied(), self.first.get(document).copied()].into_iter().flatten() {
            for (path, blob) in self.differences(commit)?.iter().filter(|(path, _)| Language::of(path).is_some()) {
                let Some(blob) = *blob else { continue };
                if self.mentions(blob, name)?
                    && self.version(path, blob)?.is_some_and(|old| old.symbols.iter().any(|it| it.name == name))
                {
                    return Ok(Some(path.clone()));
                }
            }
        }
        Ok(None)
    }

    fn mentions(&mut self, blob: ObjectId, name: &str) -> Result<bool, Error> {
        if !self.mentioned.contains_key(&blob) {
            let text = match self.view.repository.read(blob)? {
                Blob::Bytes(bytes) => text_of(&bytes),
                Blob::TooLarge | Blob::Missing => String::new(),
            };
            let names = words::identifiers(&text).filter_map(|it| self.names.get(it).copied());
            self.mentioned.insert(blob, names.collect());
        }
        Ok(self.mentioned[&blob].contains(name))
    }

    /// Reads and parses an earlier version of a file. Returns `None` if the clone lacks the blob, or if it is too
    /// large.
    pub(super) fn version(&self, path: &str, blob: ObjectId) -> Result<Option<Version>, Error> {
        match self.view.repository.read(blob)? {
            Blob::Bytes(bytes) => self.parse(path, &bytes).map(Some),
            Blob::TooLarge | Blob::Missing => Ok(None),
        }
    }

    fn parse(&self, path: &str, bytes: &[u8]) -> Result<Version, Error> {
        let parsed =
            self.view.extractor.extract(path, bytes).map_err(Error::io("parse an earlier version of a file"))?;
        Ok(Version { text: parsed.text.unwrap_or_else(|| text_of(bytes)), symbols: parsed.symbols })
    }
}

/// Whether `path` is one of `files`, or a folder that contains one of them.
fn has_path<T>(files: &BTreeMap<String, T>, path: &str) -> bool {
    let folder = format!("{path}/");
    files.contains_key(path)
        || files.range(folder.clone()..).next().is_some_and(|(first, _)| first.starts_with(&folder))
}

/// Finds the commit that last changed each of the documents in `pending`. A document that none of the examined commits
/// changed gets the oldest of them.
///
/// Only first parents are followed, so a change on a branch is dated to the commit that merged the branch.
fn last_changes<'a>(view: View<'_>, mut pending: BTreeSet<&'a str>) -> Result<BTreeMap<&'a str, ObjectId>, Error> {
    let max_count = format!("--max-count={}", history::COMMITS);
    let head = view.snapshot.commit();
    let list = view.repository.run(&["rev-list", "--first-parent", &max_count, &head.to_string()], &[])?;
    let main_line: Vec<ObjectId> = list.split(|it| *it == b'\n').filter_map(ObjectId::parse).collect();
    // Each pair is a parent and its child.
    let pairs: Vec<_> = main_line.windows(2).map(|it| (it[1], it[0])).collect();
    let mut last = BTreeMap::new();
    let mut rest = pairs.as_slice();
    let mut size = FIRST_BATCH;
    while !pending.is_empty() && !rest.is_empty() {
        let (batch, later) = rest.split_at(size.min(rest.len()));
        for ((_, commit), differences) in batch.iter().zip(view.repository.differences(batch)?) {
            last.extend(differences.iter().filter_map(|it| Some((pending.take(it.path.as_str())?, *commit))));
        }
        rest = later;
        size *= 4;
    }
    last.extend(pending.into_iter().map(|it| (it, main_line.last().copied().unwrap_or(head))));
    Ok(last)
}
