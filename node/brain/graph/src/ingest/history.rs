//! Reads the subjects and the changed files of the latest commits.
//!
//! A file keeps its history when it moves. A move is a deleted and an added path in one commit, with the same blob or
//! else the same name. Git's own search for similar files would read blobs, and depends on its configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;

use minicbor::{Decode, Encode};
use rustc_hash::FxHashMap;

use super::Plan;
use crate::error::Error;
use crate::git::{Difference, ObjectId, Repository};
use crate::kinds::file_name;
use crate::pages::Page;
use crate::snapshot::{COMMITS_PAGE, Change, File, FileId, Snapshot};
use crate::words;

/// How many commits a snapshot reads.
pub(crate) const COMMITS: usize = 2_000;
/// A commit with more files says nothing about which files belong together.
const CHANGED_FILES_MAX: usize = 30;
const SUBJECT_TERMS_MAX: usize = 40;

/// A commit with one parent.
#[derive(Encode, Decode)]
pub(crate) struct Commit {
    #[n(0)]
    pub(crate) id: ObjectId,
    #[n(1)]
    terms: String,
    #[n(2)]
    pub(crate) paths: Vec<String>,
    /// Pairs of the old and the new path.
    #[n(3)]
    moves: Vec<(String, String)>,
}

/// The commits that a snapshot has read, newest first.
pub(crate) fn stored(snapshot: &Snapshot) -> Result<Vec<Commit>, Error> {
    Ok(minicbor::decode(&snapshot.pages.read(COMMITS_PAGE)?)?)
}

/// The latest path of each file that has moved, by its earlier paths.
pub(crate) fn moves(commits: &[Commit]) -> BTreeMap<String, String> {
    let mut moves = BTreeMap::new();
    for (old, new) in commits.iter().flat_map(|it| &it.moves) {
        let latest = moves.get(new).unwrap_or(new).clone();
        moves.entry(old.clone()).or_insert(latest);
    }
    moves
}

pub(super) struct History {
    pub(super) commits: Page<'static>,
    pub(super) changes: Page<'static>,
    pub(super) is_shallow: bool,
}

pub(super) fn read(
    repository: &Repository,
    plan: &Plan<'_>,
    files: &[File],
) -> Result<History, Error> {
    let (count, start) = (format!("--max-count={COMMITS}"), plan.commit.to_string());
    let log = repository.run(
        &[
            "rev-list",
            &count,
            "--encoding=UTF-8",
            "--format=%x00%H %P%x00%s%x00",
            &start,
        ],
        &[],
    )?;
    let log = String::from_utf8_lossy(&log);
    let fields: Vec<&str> = log.split('\0').skip(1).collect();
    let with_one_parent = fields.chunks_exact(3).filter_map(|it| {
        let (id, parent) = it[0].split_once(' ')?;
        Some((ObjectId::parse(parent)?, ObjectId::parse(id)?, it[1]))
    });
    let listed: Vec<(ObjectId, ObjectId, &str)> = with_one_parent.collect();

    let mut known = FxHashMap::default();
    if let Some(previous) = plan
        .previous
        .filter(|it| it.patterns() == plan.paths.patterns())
    {
        known.extend(stored(previous)?.into_iter().map(|it| (it.id, it)));
    }
    let unknown: Vec<_> = listed
        .iter()
        .filter(|it| !known.contains_key(&it.1))
        .collect();
    // In parts, so that many large commits are never in memory at once.
    for part in unknown.chunks(COMMITS / 4) {
        let pairs: Vec<_> = part.iter().map(|it| (it.0, it.1)).collect();
        for ((_, id, subject), mut differences) in part.iter().zip(repository.differences(&pairs)?)
        {
            differences.retain(|it| plan.paths.permits(&it.path));
            known.insert(*id, commit(*id, subject, &differences));
        }
    }
    let commits: Vec<Commit> = listed.iter().filter_map(|it| known.remove(&it.1)).collect();
    Ok(History {
        changes: Page::of(&changes(&commits, files)),
        commits: Page::of(&commits),
        is_shallow: repository.is_shallow() && fields.len() / 3 < COMMITS,
    })
}

fn commit(id: ObjectId, subject: &str, differences: &[Difference]) -> Commit {
    let kept = differences.iter().filter(|it| it.new.is_some());
    let mut paths: Vec<String> = kept
        .take(CHANGED_FILES_MAX + 1)
        .map(|it| it.path.clone())
        .collect();
    if paths.len() > CHANGED_FILES_MAX {
        paths.clear();
    }
    let terms = words::terms(if paths.is_empty() { "" } else { subject });
    let terms: BTreeSet<String> = terms.into_iter().take(SUBJECT_TERMS_MAX).collect();
    let mut moves = pairs(differences, |it| it.old.or(it.new));
    moves.extend(pairs(differences, |it| file_name(&it.path)));
    // The sort is stable, so a move with the same blob stays.
    moves.sort_by(|a, b| a.0.cmp(&b.0));
    moves.dedup_by(|a, b| a.0 == b.0);
    Commit {
        id,
        terms: Vec::from_iter(terms).join(" "),
        paths,
        moves,
    }
}

/// The pairs of a deleted and an added path that share a key with each other alone.
fn pairs<'a, K: Hash + Eq>(
    differences: &'a [Difference],
    key: impl Fn(&'a Difference) -> K,
) -> Vec<(String, String)> {
    let mut groups = FxHashMap::<K, Vec<&Difference>>::default();
    for difference in differences
        .iter()
        .filter(|it| it.old.is_none() || it.new.is_none())
    {
        groups.entry(key(difference)).or_default().push(difference);
    }
    let pair = |group: Vec<&Difference>| {
        let (old, new) = (
            group.iter().find(|it| it.new.is_none())?,
            group.iter().find(|it| it.old.is_none())?,
        );
        (group.len() == 2).then(|| (old.path.clone(), new.path.clone()))
    };
    groups.into_values().filter_map(pair).collect()
}

/// Names the files of each commit as they are today.
fn changes(commits: &[Commit], files: &[File]) -> Vec<Change> {
    let mut ids: FxHashMap<&str, FileId> = files
        .iter()
        .enumerate()
        .map(|(id, it)| (it.path.as_str(), id))
        .collect();
    let mut changes = Vec::new();
    for commit in commits {
        let files: BTreeSet<FileId> = commit
            .paths
            .iter()
            .filter_map(|it| ids.get(it.as_str()).copied())
            .collect();
        if !files.is_empty() {
            changes.push(Change {
                terms: commit.terms.clone(),
                files: Vec::from_iter(files),
            });
        }
        for (old, new) in &commit.moves {
            if let Some(id) = ids.get(new.as_str()).copied() {
                ids.insert(old, id);
            }
        }
    }
    changes
}
