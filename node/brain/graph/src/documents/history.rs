//! Tells the checker of citations what the repository was like when each document last changed.
//!
//! The checker uses this to see whether a cited file or symbol has changed since then, and whether a missing one ever
//! existed. Answers from git are cached, because many citations need the same ones.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use redlatch_brain_model::Symbol;
use rustc_hash::FxHashSet;

use crate::error::Error;
use crate::git::{Blob, CommitPair, ObjectId};
use crate::ingest::{PermittedPaths, history};
use crate::kinds::Language;
use crate::view::{View, text_of};
use crate::words;

/// How many commits the first call of git compares. Each later call compares four times as many.
const FIRST_BATCH: usize = 16;

pub(super) struct ParsedVersion {
    pub(super) text: String,
    pub(super) symbols: Vec<Symbol>,
}

/// The paths that differ between an earlier commit and the snapshot, each with its earlier blob. The blob is `None` for
/// a file that was added later.
type EarlierBlobs = BTreeMap<String, Option<ObjectId>>;

pub(super) struct DocumentHistory<'a> {
    view: View<'a>,
    /// For each document, the commit of the main line that last changed it, or else the oldest commit that is read.
    last_change: BTreeMap<&'a str, ObjectId>,
    /// Every path in the snapshot's history, with the oldest commit there that added or changed it.
    first_change: BTreeMap<String, ObjectId>,
    /// The new path of each moved file.
    moves: BTreeMap<String, String>,
    differences: BTreeMap<ObjectId, Rc<EarlierBlobs>>,
    cited_names: FxHashSet<&'a str>,
    /// For each earlier blob that has been searched, the cited names that occur in its text.
    mentioned: BTreeMap<ObjectId, FxHashSet<&'a str>>,
}

impl<'a> DocumentHistory<'a> {
    pub(super) fn read(
        view: View<'a>,
        documents: impl Iterator<Item = &'a str>,
        cited_names: FxHashSet<&'a str>,
    ) -> Result<DocumentHistory<'a>, Error> {
        let commits = history::stored(view.snapshot)?;
        let moves = history::moves(&commits);
        let first_change = commits
            .into_iter()
            .flat_map(|commit| commit.paths.into_iter().map(move |path| (path, commit.id)))
            .collect();
        let last_change = last_changes(view, documents.collect())?;
        Ok(DocumentHistory {
            view,
            last_change,
            first_change,
            moves,
            differences: BTreeMap::new(),
            cited_names,
            mentioned: BTreeMap::new(),
        })
    }

    /// Whether the snapshot has all files of its commit. If not, a path that it lacks may exist.
    pub(super) fn has_all_paths(&self) -> bool {
        self.view.snapshot.patterns() == PermittedPaths::all().patterns()
    }

    /// The paths that have changed since the document's last change.
    pub(super) fn changes_since(&mut self, document: &str) -> Result<Rc<EarlierBlobs>, Error> {
        let commit = self.last_change.get(document).copied();
        self.differences(commit.unwrap_or(self.view.snapshot.commit()))
    }

    fn differences(&mut self, commit: ObjectId) -> Result<Rc<EarlierBlobs>, Error> {
        if let Some(cached) = self.differences.get(&commit) {
            return Ok(Rc::clone(cached));
        }
        let all = self.view.repository.differences(&[CommitPair { old: commit, new: self.view.snapshot.commit() }])?;
        // Git also lists paths that the snapshot may not contain. Drop them, because no answer may reveal them.
        let has_all_paths = self.has_all_paths();
        let is_permitted = |path: &str| {
            has_all_paths || self.first_change.contains_key(path) || self.view.snapshot.find(path).is_some()
        };
        let permitted = Rc::new(
            all.into_iter()
                .flatten()
                .filter(|it| is_permitted(&it.path))
                .map(|difference| (difference.path, difference.old))
                .collect(),
        );
        self.differences.insert(commit, Rc::clone(&permitted));
        Ok(permitted)
    }

    /// Whether `path`, which the snapshot lacks, was a file or folder at an earlier commit.
    pub(super) fn once_existed(&mut self, document: &str, path: &str) -> Result<bool, Error> {
        Ok(has_path(&self.first_change, path)
            || has_path(&self.moves, path)
            || has_path(&*self.changes_since(document)?, path))
    }

    /// Where the file with this earlier path is now.
    pub(super) fn moved_to(&self, path: &str) -> Option<&String> {
        self.moves.get(path).filter(|new_path| self.view.snapshot.find(new_path).is_some())
    }

    /// Finds a source file that defined `name` at the document's last or first change, and has changed or been deleted
    /// since.
    pub(super) fn former_definer(&mut self, document: &str, name: &str) -> Result<Option<String>, Error> {
        for commit in
            [self.last_change.get(document).copied(), self.first_change.get(document).copied()].into_iter().flatten()
        {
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
            let cited_names = words::identifiers(&text).filter_map(|it| self.cited_names.get(it).copied());
            self.mentioned.insert(blob, cited_names.collect());
        }
        Ok(self.mentioned[&blob].contains(name))
    }

    /// Reads and parses an earlier version of a file. Returns `None` if the clone lacks the blob, or if it is too
    /// large.
    pub(super) fn version(&self, path: &str, blob: ObjectId) -> Result<Option<ParsedVersion>, Error> {
        match self.view.repository.read(blob)? {
            Blob::Bytes(bytes) => self.parse(path, &bytes).map(Some),
            Blob::TooLarge | Blob::Missing => Ok(None),
        }
    }

    fn parse(&self, path: &str, bytes: &[u8]) -> Result<ParsedVersion, Error> {
        let parsed =
            self.view.extractor.extract(path, bytes).map_err(Error::io("parse an earlier version of a file"))?;
        Ok(ParsedVersion { text: parsed.text.unwrap_or_else(|| text_of(bytes)), symbols: parsed.symbols })
    }
}

/// Whether `path` is one of `files`, or a folder that contains one of them.
fn has_path<T>(files: &BTreeMap<String, T>, path: &str) -> bool {
    let folder = format!("{path}/");
    files.contains_key(path) || files.range(folder.clone()..).next().is_some_and(|(file, _)| file.starts_with(&folder))
}

/// Finds the commit that last changed each of the documents in `pending`. A document that none of the examined commits
/// changed gets the oldest of them.
///
/// Only first parents are followed, so a change on a branch is dated to the commit that merged the branch.
fn last_changes<'a>(view: View<'_>, mut pending: BTreeSet<&'a str>) -> Result<BTreeMap<&'a str, ObjectId>, Error> {
    let max_count = format!("--max-count={}", history::COMMITS_MAX);
    let tip = view.snapshot.commit();
    let list = view.repository.run(&["rev-list", "--first-parent", &max_count, &tip.to_string()], &[])?;
    let main_line: Vec<ObjectId> = list.split(|it| *it == b'\n').filter_map(ObjectId::parse).collect();
    let pairs: Vec<_> =
        main_line.windows(2).map(|adjacent| CommitPair { old: adjacent[1], new: adjacent[0] }).collect();
    let mut last_change = BTreeMap::new();
    let mut rest = pairs.as_slice();
    let mut size = FIRST_BATCH;
    while !pending.is_empty() && !rest.is_empty() {
        let (batch, later) = rest.split_at(size.min(rest.len()));
        for (pair, differences) in batch.iter().zip(view.repository.differences(batch)?) {
            for difference in &differences {
                if let Some(document) = pending.take(difference.path.as_str()) {
                    last_change.insert(document, pair.new);
                }
            }
        }
        rest = later;
        size *= 4;
    }
    last_change.extend(pending.into_iter().map(|document| (document, main_line.last().copied().unwrap_or(tip))));
    Ok(last_change)
}
