//! Selects the benchmark's tasks from a clone's history: past commits that serve as questions with known answers.

use crate::error::Error;
use crate::git::{CommitPair, IndexedRepository, ObjectId};
use crate::ingest::replay::{SOURCE_FILES_MAX, SUBJECT_WORDS_MIN, is_question};
use crate::kinds::Language;

/// How many commits one call of git compares.
const BATCH: usize = 250;

/// A commit with one parent, whose subject is the question and whose modified source files are the answer.
pub struct BenchTask {
    /// The commit.
    pub commit: ObjectId,
    /// Its parent. The brain answers from this commit, so that it cannot see the solution.
    pub parent: ObjectId,
    /// Its subject line.
    pub subject: String,
    /// The source files that it modifies.
    pub modified: Vec<String>,
    /// The number of all added, deleted and modified files.
    pub(super) changed_files: usize,
}

/// Whether a file is in a language that the brain parses. Tests are source files too.
pub(super) fn is_source(path: &str) -> bool {
    Language::of(path).is_some()
}

/// The newest `count` tasks up to `tip`, oldest first.
///
/// # Errors
/// [`Error::Invalid`] if the history has no task.
pub fn newest(repository: &IndexedRepository, tip: ObjectId, count: usize) -> Result<Vec<BenchTask>, Error> {
    let arguments = [
        "rev-list",
        "--no-merges",
        "--date-order",
        "--encoding=UTF-8",
        "--format=%x00%H %P%x00%s%x00",
        &tip.to_string(),
    ];
    let log = repository.run(&arguments, &[])?;
    let log = String::from_utf8_lossy(&log);
    let fields: Vec<&str> = log.split('\0').skip(1).collect();
    // Each commit gives three fields: its id with that of its parent, its subject, and filler up to the next commit.
    let commits = fields.as_chunks::<3>().0.iter().filter_map(|record| {
        let (commit, parent) = record[0].split_once(' ')?;
        let subject = record[1];
        is_question(subject)
            .then_some((CommitPair { old: ObjectId::parse(parent)?, new: ObjectId::parse(commit)? }, subject))
    });
    let mut tasks = Vec::new();
    for batch in Vec::from_iter(commits).chunks(BATCH) {
        if tasks.len() >= count {
            break;
        }
        let pairs: Vec<_> = batch.iter().map(|&(pair, _)| pair).collect();
        for (&(CommitPair { old: parent, new: commit }, subject), differences) in
            batch.iter().zip(repository.differences(&pairs)?)
        {
            let sources = differences.iter().filter(|it| is_source(&it.path));
            let modified: Vec<String> = sources
                .clone()
                .filter(|source| source.old.is_some() && source.new.is_some())
                .map(|it| it.path.clone())
                .collect();
            if !modified.is_empty() && sources.count() <= SOURCE_FILES_MAX {
                tasks.push(BenchTask {
                    commit,
                    parent,
                    subject: subject.to_owned(),
                    modified,
                    changed_files: differences.len(),
                });
            }
        }
    }
    if tasks.is_empty() {
        let remedy =
            if repository.is_shallow() { "run `git fetch --unshallow`" } else { "name a clone with more history" };
        let clone = repository.common_dir().display();
        return Err(Error::Invalid(format!(
            "{clone} has no commit that modifies 1 to {SOURCE_FILES_MAX} source files and has {SUBJECT_WORDS_MIN} words in its subject: {remedy}"
        )));
    }
    tasks.truncate(count);
    tasks.reverse();
    Ok(tasks)
}
