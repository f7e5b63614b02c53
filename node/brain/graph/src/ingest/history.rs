//! Reads the subjects and the changed files of the latest commits.
//!
//! A file keeps its history when it moves. A move is a deleted and an added path in one commit, with the same blob or
//! else the same name. Git's own search for similar files would read blobs, and depends on its configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;

use minicbor::{Decode, Encode};
use rustc_hash::FxHashMap;

use super::Plan;
use crate::calibration::{Base, Calibration};
use crate::error::Error;
use crate::git::{Difference, ObjectId, Repository};
use crate::kinds::file_name;
use crate::pages::Page;
use crate::snapshot::{COMMITS_PAGE, Change, File, FileId, Snapshot};
use crate::words;

/// How many commits a snapshot reads.
pub(crate) const COMMITS: usize = 2_000;
/// An ingest looks for the previous snapshot's commit among this many, before it lists all.
const RECENT_COMMITS: usize = 16;
/// A commit with more files says nothing about which files belong together.
const CHANGED_FILES_MAX: usize = 30;
const SUBJECT_TERMS_MAX: usize = 40;

/// A commit. Only one with exactly one parent has paths.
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
    #[n(4)]
    has_one_parent: bool,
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
    pub(super) base: Option<Base>,
}

/// A commit as `git rev-list` prints it.
pub(crate) struct Listed {
    pub(crate) id: ObjectId,
    pub(crate) parents: Vec<ObjectId>,
    pub(crate) subject: String,
}

pub(crate) fn list(repository: &Repository, start: ObjectId, count: usize) -> Result<Vec<Listed>, Error> {
    // Uncommitted changes are no history.
    let start = repository.overlay(start).and_then(|it| it.base).unwrap_or(start);
    let count = format!("--max-count={count}");
    let start = start.to_string();
    let format = "--format=%x00%H %P%x00%s%x00";
    let log = repository.run(&["rev-list", &count, "--encoding=UTF-8", format, &start], &[])?;
    let log = String::from_utf8_lossy(&log);
    let fields: Vec<&str> = log.split('\0').skip(1).collect();
    let listed = fields.chunks_exact(3).filter_map(|it| {
        let mut ids = it[0].split(' ').filter_map(ObjectId::parse);
        Some(Listed { id: ids.next()?, parents: ids.collect(), subject: it[1].to_owned() })
    });
    Ok(listed.collect())
}

/// The commits after `previous`, if they form one short line. Git would list the history of `previous` behind them.
fn line_since(repository: &Repository, start: ObjectId, previous: &Snapshot) -> Result<Option<Vec<Listed>>, Error> {
    if repository.is_shallow() || previous.is_shallow() {
        return Ok(None);
    }
    let mut line = list(repository, start, RECENT_COMMITS)?;
    let Some(length) = line.iter().position(|it| it.id == previous.commit()) else {
        return Ok(None);
    };
    line.truncate(length);
    Ok(line.iter().all(|it| it.parents.len() == 1).then_some(line))
}

pub(super) fn read(repository: &Repository, plan: &Plan<'_>, files: &[File]) -> Result<History, Error> {
    let previous = plan.previous.filter(|it| it.patterns() == plan.paths.patterns());
    let (mut older, line) = match previous {
        Some(previous) => (stored(previous)?, line_since(repository, plan.commit, previous)?),
        None => (Vec::new(), None),
    };
    let (listed, mut known) = match line {
        Some(line) => (line, FxHashMap::default()),
        None => (list(repository, plan.commit, COMMITS)?, older.drain(..).map(|it| (it.id, it)).collect()),
    };
    // The oldest commit of a shallow clone has no parent, and gets one when the clone is deepened.
    let is_unknown = |it: &&Listed| known.get(&it.id).is_none_or(|known| !known.has_one_parent);
    let unknown: Vec<&Listed> = listed.iter().filter(|it| it.parents.len() == 1).filter(is_unknown).collect();
    let mut lacks_trees = false;
    // In parts, so that many large commits are never in memory at once.
    for part in unknown.chunks(COMMITS / 4) {
        let pairs: Vec<_> = part.iter().map(|it| (it.parents[0], it.id)).collect();
        let all = match repository.differences(&pairs) {
            Err(Error::Git { .. }) if repository.is_treeless() => {
                lacks_trees = true;
                break;
            }
            all => all?,
        };
        for (listed, mut differences) in part.iter().zip(all) {
            differences.retain(|it| plan.paths.permits(&it.path));
            known.insert(listed.id, commit(listed, &differences));
        }
    }
    let newer = listed.iter().map(|listed| match known.remove(&listed.id) {
        Some(known) if listed.parents.len() == 1 => known,
        _ => Commit { has_one_parent: false, ..commit(listed, &[]) },
    });
    let commits: Vec<Commit> = newer.chain(older).take(COMMITS).collect();
    let is_shallow = lacks_trees || (repository.is_shallow() && listed.iter().any(|it| it.parents.is_empty()));
    let changes = changes(&commits, files);
    let window = &changes[..Calibration::window(changes.len())];
    let base_position = window.iter().map(|change| change.position).min_by_key(|at| commits[*at].id);
    let base = base_position.map(|at| Base { commit: commits[at].id, depth: is_shallow.then_some(commits.len() - at) });
    Ok(History { changes: Page::of(&changes), commits: Page::of(&commits), is_shallow, base })
}

fn commit(listed: &Listed, differences: &[Difference]) -> Commit {
    let kept = differences.iter().filter(|it| it.new.is_some());
    let mut paths: Vec<String> = kept.take(CHANGED_FILES_MAX + 1).map(|it| it.path.clone()).collect();
    if paths.len() > CHANGED_FILES_MAX {
        paths.clear();
    }
    let terms = words::terms(if paths.is_empty() { "" } else { &listed.subject });
    let terms: BTreeSet<String> = terms.into_iter().take(SUBJECT_TERMS_MAX).collect();
    let mut moves = pairs(differences, |it| it.old.or(it.new));
    moves.extend(pairs(differences, |it| file_name(&it.path)));
    // The sort is stable, so a move with the same blob stays.
    moves.sort_by(|(old, _), (other_old, _)| old.cmp(other_old));
    moves.dedup_by(|(old, _), (other_old, _)| old == other_old);
    Commit {
        id: listed.id,
        has_one_parent: listed.parents.len() == 1,
        terms: Vec::from_iter(terms).join(" "),
        paths,
        moves,
    }
}

/// The pairs of a deleted and an added path that share a key with each other alone.
fn pairs<'a, K: Hash + Eq>(differences: &'a [Difference], key: impl Fn(&'a Difference) -> K) -> Vec<(String, String)> {
    let mut groups = FxHashMap::<K, Vec<&Difference>>::default();
    for difference in differences.iter().filter(|it| it.old.is_none() || it.new.is_none()) {
        groups.entry(key(difference)).or_default().push(difference);
    }
    let pair = |group: Vec<&Difference>| {
        let old = group.iter().find(|it| it.new.is_none())?;
        let new = group.iter().find(|it| it.old.is_none())?;
        (group.len() == 2).then(|| (old.path.clone(), new.path.clone()))
    };
    groups.into_values().filter_map(pair).collect()
}

/// Names the files of each commit as they are today.
fn changes(commits: &[Commit], files: &[File]) -> Vec<Change> {
    let mut ids: FxHashMap<&str, FileId> = files.iter().enumerate().map(|(id, it)| (it.path.as_str(), id)).collect();
    let mut changes = Vec::new();
    for (position, commit) in commits.iter().enumerate() {
        let files: BTreeSet<FileId> = commit.paths.iter().filter_map(|it| ids.get(it.as_str()).copied()).collect();
        if !files.is_empty() {
            changes.push(Change { terms: commit.terms.clone(), files: Vec::from_iter(files), position });
        }
        for (old, new) in &commit.moves {
            if let Some(id) = ids.get(new.as_str()).copied() {
                ids.insert(old, id);
            }
        }
    }
    changes
}
