//! Selects the benchmark's *tasks* from a clone's history. A task is a past commit that serves as a question with a
//! known answer. Its *subject* is the first line of the commit message.

use crate::error::Error;
use crate::git::{ObjectId, Repository};
use crate::ingest::replay::{SOURCE_FILES_MAX, SUBJECT_WORDS_MIN, is_question};
use crate::kinds::Language;

/// How many commits one call of git compares.
const BATCH: usize = 250;

/// A commit with one parent, whose subject is the question and whose modified source files are the answer.
pub struct Task {
    /// The commit.
    pub commit: ObjectId,
    /// Its parent. The brain answers from this commit, so that it cannot see the solution.
    pub parent: ObjectId,
    /// Its subject.
    pub subject: String,
    /// The source files that it modifies.
    pub modified: Vec<String>,
    /// The number of all added, deleted and modified files.
    pub(super) touched: usize,
}

/// Whether a file is in a language that the brain parses. Tests are source files too.
pub(super) fn is_source(path: &str) -> bool {
    Language::of(path).is_some()
}

/// The newest `count` tasks up to `head`, oldest first.
///
/// # Errors
/// [`Error::Invalid`] if the history has no task.
pub fn newest(repository: &Repository, head: ObjectId, count: usize) -> Result<Vec<Task>, Error> {
    let arguments = [
        "rev-list",
        "--no-merges",
        "--date-order",
        "--encoding=UTF-8",
        "--format=%x00%H %P%x00%s%x00",
        &head.to_string(),
    ];
    let log = repository.run(&arguments, &[])?;
    let log = String::from_utf8_lossy(&log);
    let fields: Vec<&str> = log.split('\0').skip(1).collect();
    // Each commit gives three fields: its id with that of its parent, its subject, and filler up to the next commit.
    let commits = fields.as_chunks::<3>().0.iter().filter_map(|it| {
        let (commit, parent) = it[0].split_once(' ')?;
        let subject = it[1];
        is_question(subject).then_some((ObjectId::parse(parent)?, ObjectId::parse(commit)?, subject))
    });
    let mut tasks = Vec::new();
    for batch in Vec::from_iter(commits).chunks(BATCH) {
        if tasks.len() >= count {
            break;
        }
        let pairs: Vec<_> = batch.iter().map(|&(parent, commit, _)| (parent, commit)).collect();
        for (&(parent, commit, subject), differences) in batch.iter().zip(repository.differences(&pairs)?) {
            let sources = differences.iter().filter(|it| is_source(&it.path));
            let modified: Vec<String> =
                sources.clone().filter(|it| it.old.is_some() && it.new.is_some()).map(|it| it.path.clone()).collect();
            if !modified.is_empty() && sources.count() <= SOURCE_FILES_MAX {
                tasks.push(Task { commit, parent, subject: subject.to_owned(), modified, touched: differences.len() });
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
