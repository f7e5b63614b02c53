//! The step of an ingest that reads the subject lines and changed files of the latest commits. Queries use them to find
//! files that change together, and files that commits with similar words have changed.
//!
//! A file keeps its history if a commit deletes its path, and adds one with the same blob or else the same name. Git's
//! own detection of renames is not used, because it reads blobs and depends on git's configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;

use minicbor::{Decode, Encode};
use rustc_hash::FxHashMap;

use super::IngestPlan;
use crate::calibration::{Calibration, CalibrationBase};
use crate::error::Error;
use crate::git::{CommitPair, IndexedRepository, ObjectId, PathDifference};
use crate::kinds::file_name;
use crate::pages::SnapshotPage;
use crate::snapshot::{COMMITS_PAGE, CommittedFile, FileId, PastChange, Snapshot};
use crate::words;

/// How many commits a snapshot reads.
pub(crate) const COMMITS_MAX: usize = 2_000;
/// An ingest looks for the previous snapshot's commit among this many, before it lists all.
const RECENT_COMMITS: usize = 16;
/// A commit with more files says nothing about which files belong together.
const CHANGED_FILES_MAX: usize = 30;
const SUBJECT_TERMS_MAX: usize = 40;

/// A commit as a snapshot stores it. `paths` lists the added and modified files. It is empty unless the commit has
/// exactly one parent and at most `CHANGED_FILES_MAX` such files.
#[derive(Encode, Decode)]
pub(crate) struct StoredCommit {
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
pub(crate) fn stored(snapshot: &Snapshot) -> Result<Vec<StoredCommit>, Error> {
    Ok(minicbor::decode(&snapshot.pages.read(COMMITS_PAGE)?)?)
}

/// Maps each earlier path of a moved file to its latest path. `commits` must be ordered newest first.
pub(crate) fn moves(commits: &[StoredCommit]) -> BTreeMap<String, String> {
    let mut moves = BTreeMap::new();
    for (old, new) in commits.iter().flat_map(|it| &it.moves) {
        let latest = moves.get(new).unwrap_or(new).clone();
        moves.entry(old.clone()).or_insert(latest);
    }
    moves
}

/// What `read` adds to a snapshot: the two pages of history, and the base commit for the calibration.
pub(super) struct HistoryPages {
    pub(super) commits: SnapshotPage<'static>,
    pub(super) changes: SnapshotPage<'static>,
    pub(super) is_shallow: bool,
    pub(super) base: Option<CalibrationBase>,
}

/// A commit as `git rev-list` prints it.
pub(crate) struct LoggedCommit {
    pub(crate) id: ObjectId,
    pub(crate) parents: Vec<ObjectId>,
    pub(crate) subject: String,
}

/// Lists at most `count` commits from `start` backwards.
pub(crate) fn list(repository: &IndexedRepository, start: ObjectId, count: usize) -> Result<Vec<LoggedCommit>, Error> {
    // The temporary commit of a work tree is not part of the history, so start at its parent.
    let start = repository.work_tree_commit(start).and_then(|it| it.base).unwrap_or(start);
    let count = format!("--max-count={count}");
    let start = start.to_string();
    let format = "--format=%x00%H %P%x00%s%x00";
    let log = repository.run(&["rev-list", &count, "--encoding=UTF-8", format, &start], &[])?;
    let log = String::from_utf8_lossy(&log);
    let fields: Vec<&str> = log.split('\0').skip(1).collect();
    let listed = fields.as_chunks::<3>().0.iter().filter_map(|record| {
        let mut ids = record[0].split(' ').filter_map(ObjectId::parse);
        Some(LoggedCommit { id: ids.next()?, parents: ids.collect(), subject: record[1].to_owned() })
    });
    Ok(listed.collect())
}

/// The commits from `start` back to the commit of `previous`, if they are few and none is a merge. In that case git
/// would list exactly the history of `previous` after them, so the caller can reuse it. Returns `None` otherwise, and
/// for a shallow history.
fn linear_commits_since(
    repository: &IndexedRepository,
    start: ObjectId,
    previous: &Snapshot,
) -> Result<Option<Vec<LoggedCommit>>, Error> {
    if repository.is_shallow() || previous.is_shallow() {
        return Ok(None);
    }
    let mut new_commits = list(repository, start, RECENT_COMMITS)?;
    let Some(length) = new_commits.iter().position(|it| it.id == previous.commit()) else {
        return Ok(None);
    };
    new_commits.truncate(length);
    Ok(new_commits.iter().all(|it| it.parents.len() == 1).then_some(new_commits))
}

/// Reads the history for a new snapshot. Git compares only the commits that the previous snapshot has not stored.
pub(super) fn read(
    repository: &IndexedRepository,
    plan: &IngestPlan<'_>,
    files: &[CommittedFile],
) -> Result<HistoryPages, Error> {
    let previous = plan.previous.filter(|snapshot| snapshot.patterns() == plan.paths.patterns());
    let (mut older, new_commits) = match previous {
        Some(previous) => (stored(previous)?, linear_commits_since(repository, plan.commit, previous)?),
        None => (Vec::new(), None),
    };
    // After a few new commits, the stored ones in `older` simply follow. Otherwise list the whole history again, and
    // use the stored commits as a cache.
    let (listed, mut cached) = match new_commits {
        Some(new_commits) => (new_commits, FxHashMap::default()),
        None => {
            (list(repository, plan.commit, COMMITS_MAX)?, older.drain(..).map(|stored| (stored.id, stored)).collect())
        }
    };
    // A commit that was stored without a parent is read again: the oldest commit of a shallow clone gets its parent
    // when the clone is deepened.
    let needs_comparison = |listed: &&LoggedCommit| cached.get(&listed.id).is_none_or(|cached| !cached.has_one_parent);
    let to_compare: Vec<&LoggedCommit> =
        listed.iter().filter(|it| it.parents.len() == 1).filter(needs_comparison).collect();
    let mut lacks_trees = false;
    // Compare the commits in batches, so that many large commits are never in memory at once.
    for part in to_compare.chunks(COMMITS_MAX / 4) {
        let pairs: Vec<_> = part.iter().map(|listed| CommitPair { old: listed.parents[0], new: listed.id }).collect();
        let all = match repository.differences(&pairs) {
            Err(Error::Git { .. }) if repository.is_treeless() => {
                lacks_trees = true;
                break;
            }
            all => all?,
        };
        for (listed, mut differences) in part.iter().zip(all) {
            differences.retain(|it| plan.paths.permits(&it.path));
            cached.insert(listed.id, to_stored(listed, &differences));
        }
    }
    let mut commits = Vec::new();
    for logged in &listed {
        commits.push(match cached.remove(&logged.id) {
            Some(cached) if logged.parents.len() == 1 => cached,
            _ => StoredCommit { has_one_parent: false, ..to_stored(logged, &[]) },
        });
    }
    commits.extend(older);
    commits.truncate(COMMITS_MAX);
    let is_shallow = lacks_trees || (repository.is_shallow() && listed.iter().any(|it| it.parents.is_empty()));
    let changes = to_changes(&commits, files);
    // The base of the calibration is the recent commit with the lowest id. That choice rarely changes as commits
    // arrive.
    let window = &changes[..Calibration::window(changes.len())];
    let base_position = window.iter().map(|change| change.position).min_by_key(|at| commits[*at].id);
    let base = base_position
        .map(|at| CalibrationBase { commit: commits[at].id, depth: is_shallow.then_some(commits.len() - at) });
    Ok(HistoryPages { changes: SnapshotPage::of(&changes), commits: SnapshotPage::of(&commits), is_shallow, base })
}

fn to_stored(listed: &LoggedCommit, differences: &[PathDifference]) -> StoredCommit {
    let kept = differences.iter().filter(|it| it.new.is_some());
    let mut paths: Vec<String> = kept.take(CHANGED_FILES_MAX + 1).map(|it| it.path.clone()).collect();
    if paths.len() > CHANGED_FILES_MAX {
        paths.clear();
    }
    let terms = words::terms(if paths.is_empty() { "" } else { &listed.subject });
    let terms: BTreeSet<String> = terms.into_iter().take(SUBJECT_TERMS_MAX).collect();
    let mut moves = moves_by(differences, |difference| difference.old.or(difference.new));
    moves.extend(moves_by(differences, |it| file_name(&it.path)));
    // If both searches found a move for one path, keep the one with the same blob. It is first, and the sort is stable.
    moves.sort_by(|(old, _), (other_old, _)| old.cmp(other_old));
    moves.dedup_by(|(old, _), (other_old, _)| old == other_old);
    StoredCommit {
        id: listed.id,
        has_one_parent: listed.parents.len() == 1,
        terms: Vec::from_iter(terms).join(" "),
        paths,
        moves,
    }
}

/// Pairs a deleted path with an added path if both have the same `key`, and no other deleted or added path has it.
fn moves_by<'a, K: Hash + Eq>(
    differences: &'a [PathDifference],
    key: impl Fn(&'a PathDifference) -> K,
) -> Vec<(String, String)> {
    let mut groups = FxHashMap::<K, Vec<&PathDifference>>::default();
    for difference in differences.iter().filter(|difference| difference.old.is_none() || difference.new.is_none()) {
        groups.entry(key(difference)).or_default().push(difference);
    }
    let pair = |group: Vec<&PathDifference>| {
        let old = group.iter().find(|it| it.new.is_none())?;
        let new = group.iter().find(|it| it.old.is_none())?;
        (group.len() == 2).then(|| (old.path.clone(), new.path.clone()))
    };
    groups.into_values().filter_map(pair).collect()
}

/// Converts each commit's paths into the ids of the snapshot's files, and follows moves. A commit is left out if none
/// of its files still exists.
fn to_changes(commits: &[StoredCommit], files: &[CommittedFile]) -> Vec<PastChange> {
    let mut ids: FxHashMap<&str, FileId> = files.iter().enumerate().map(|(id, it)| (it.path.as_str(), id)).collect();
    let mut changes = Vec::new();
    for (position, commit) in commits.iter().enumerate() {
        let files: BTreeSet<FileId> = commit.paths.iter().filter_map(|it| ids.get(it.as_str()).copied()).collect();
        if !files.is_empty() {
            changes.push(PastChange { terms: commit.terms.clone(), files: Vec::from_iter(files), position });
        }
        for (old, new) in &commit.moves {
            if let Some(id) = ids.get(new.as_str()).copied() {
                ids.insert(old, id);
            }
        }
    }
    changes
}
