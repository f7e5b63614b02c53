//! Replays earlier commits as questions, so that an ingest can calibrate the verdicts of `seek`.
//!
//! Each replayed commit is a *task*: its subject line is the question, and the source files that it modified are the
//! right answer. All tasks run on one later snapshot, which already contains their solutions.
//!
//! So the replay hides each solution. A task sees only older commits, and only those words of its files that were there
//! before the commit. It sees no file that it or a later task added, and no changelog that quotes its subject. Other
//! later edits stay visible.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::history;
use crate::calibration::{Calibration, SHORT_HISTORY};
use crate::error::Error;
use crate::git::{Blob, ObjectId, Repository};
use crate::kinds::Role;
use crate::rank::{BEST_FILES, Evidence, Question, Weights};
use crate::snapshot::{Change, Field, FileId, Postings, Snapshot};
use crate::view::QUESTION_BYTES_MAX;
use crate::words;

/// A commit that changes more source files is not a task.
pub(crate) const SOURCE_FILES_MAX: usize = 10;
pub(crate) const SUBJECT_WORDS_MIN: usize = 3;
const TASKS_MAX: usize = 200;

struct Task<'a> {
    question: Question,
    /// The changes before the commit.
    older: &'a [Change],
    /// The files that the commit has changed, each with its earlier blob, or `None` if the commit added the path.
    files: Vec<(FileId, Option<ObjectId>)>,
}

/// Whether a subject says enough to be a task. In writing without spaces, such as Chinese, two letters count as a word.
pub(crate) fn is_question(subject: &str) -> bool {
    let length = |part: &str| (part.matches(words::is_unspaced).count() / 2).max(1);
    subject.len() <= QUESTION_BYTES_MAX && subject.split_whitespace().map(length).sum::<usize>() >= SUBJECT_WORDS_MIN
}

fn is_source(snapshot: &Snapshot, file: FileId) -> bool {
    matches!(snapshot.files()[file].role, Role::Code | Role::Test)
}

/// The latest tasks, newest first. They come from the snapshot's changes, so they have only permitted paths.
fn tasks<'a>(repository: &Repository, snapshot: &'a Snapshot) -> Result<Vec<Task<'a>>, Error> {
    let changes = snapshot.changes()?;
    let commits = history::list(repository, snapshot.commit(), history::COMMITS)?;
    // Leave out the oldest changes, so that every task has at least `SHORT_HISTORY` changes before it.
    let chosen = (0..changes.len().saturating_sub(SHORT_HISTORY)).filter_map(|age| {
        let commit = commits.get(changes[age].position)?;
        let sources = changes[age].files.iter().filter(|it| is_source(snapshot, **it)).count();
        let is_task = (1..=SOURCE_FILES_MAX).contains(&sources) && is_question(&commit.subject);
        let parent = *commit.parents.first()?;
        let subject = (age, &commit.subject);
        let pair = (parent, commit.id);
        is_task.then_some((subject, pair))
    });
    let (subjects, pairs): (Vec<_>, Vec<_>) = chosen.take(TASKS_MAX).unzip();
    let moves = history::moves(&history::stored(snapshot)?);
    let find = |path: &String| snapshot.find(path).or_else(|| snapshot.find(moves.get(path)?));
    let mut tasks = Vec::new();
    for ((age, subject), differences) in subjects.into_iter().zip(repository.differences(&pairs)?) {
        let kept = differences.iter().filter(|it| it.new.is_some());
        let files = kept.filter_map(|it| Some((find(&it.path)?, it.old))).collect();
        tasks.push(Task { question: Question::new(snapshot, subject)?, older: &changes[age + 1..], files });
    }
    Ok(tasks)
}

/// Replays the tasks on `snapshot`, which is that of the base commit, and fits the calibration to the results.
pub(super) fn calibrate(repository: &Repository, snapshot: &Snapshot) -> Result<Calibration, Error> {
    let tasks = tasks(repository, snapshot)?;
    let index = snapshot.lookup(tasks.iter().flat_map(|it| it.question.keys()))?;
    let mut trials = Vec::new();
    let mut added = BTreeSet::new();
    for task in &tasks {
        let mut postings: Postings = task.question.keys().map(|key| (key.clone(), index[&key].clone())).collect();
        let quoting = quoting_documents(snapshot, &postings);
        let mut expected = Vec::new();
        for &(file, old) in &task.files {
            let Some(old) = old else {
                // The commit added this path. Hide the file, unless older commits changed it: then it has only moved.
                if task.older.iter().all(|change| !change.files.contains(&file)) {
                    added.insert(file);
                }
                continue;
            };
            if is_source(snapshot, file) {
                expected.push(file);
            }
            match repository.read(old)? {
                Blob::Bytes(bytes) => rewind(&mut postings, file, &String::from_utf8_lossy(&bytes)),
                Blob::TooLarge => rewind(&mut postings, file, ""),
                Blob::Missing => return Ok(Calibration::MissingFiles),
            }
        }
        if expected.is_empty() {
            continue;
        }
        for files in postings.values_mut() {
            files.retain(|(file, count)| *count > 0 && !added.contains(file) && !quoting.contains(file));
        }
        let mut evidence = Evidence::new(snapshot.files(), task.older, &postings, &task.question);
        let ranked = evidence.rank(snapshot, &Weights::MIXED)?;
        let is_hit = ranked.iter().take(BEST_FILES as usize).any(|(file, _)| expected.contains(file));
        trials.push((evidence.odds(&ranked), is_hit));
    }
    Ok(Calibration::of(&trials))
}

/// The files other than source files that contain every term of a subject, as a changelog that quotes the subject does.
fn quoting_documents(snapshot: &Snapshot, postings: &Postings) -> BTreeSet<FileId> {
    let text_terms = postings.iter().filter(|((field, _), _)| *field == Field::Text);
    let documents_by_term = text_terms.map(|(_, counts)| {
        let files = counts.iter().map(|(file, _)| *file);
        files.filter(|file| !is_source(snapshot, *file)).collect()
    });
    documents_by_term.reduce(|all: BTreeSet<FileId>, next| &all & &next).unwrap_or_default()
}

/// Lowers the counts of `file` in `postings` to those of its `old` text. It only searches that text for the stem of
/// each term, which is much quicker than parsing it.
fn rewind(postings: &mut Postings, file: FileId, old: &str) {
    let old = words::fold(old);
    for ((_, term), files) in postings.iter_mut().filter(|((field, _), _)| *field != Field::Path) {
        if let Ok(at) = files.binary_search_by_key(&file, |&(id, _)| id) {
            // A stem is the beginning of its word, except that `retry` becomes `retri`.
            let found = old.matches(term.strip_suffix('i').unwrap_or(term));
            let (_, count) = &mut files[at];
            // Count the matches, but stop at today's count.
            *count = (1..=*count).zip(found).last().map_or(0, |(number, _)| number);
        }
    }
}
