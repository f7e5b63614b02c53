//! Replays earlier commits as questions, so that an ingest can calibrate the verdicts of `seek`.
//!
//! A commit's subject line is the question, and the source files that it modified are the right answer. All replays run
//! on one later snapshot, which already contains their solutions.
//!
//! So each solution is hidden. A replay sees only older commits, and only those words of its files that were there
//! before the commit. It sees no file that it or a later replayed commit added, and no changelog that quotes its
//! subject. Other later edits stay visible.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::history;
use crate::calibration::{Calibration, ReplayOutcome, SHORT_HISTORY};
use crate::error::Error;
use crate::git::{Blob, CommitPair, IndexedRepository, ObjectId};
use crate::kinds::FileRole;
use crate::rank::{BEST_FILES, RankingWeights, SearchEvidence, SearchQuestion};
use crate::snapshot::{FileId, IndexField, PastChange, Postings, Snapshot};
use crate::view::QUESTION_BYTES_MAX;
use crate::words;

/// A commit that changes more source files is not replayed.
pub(crate) const SOURCE_FILES_MAX: usize = 10;
pub(crate) const SUBJECT_WORDS_MIN: usize = 3;
const REPLAYS_MAX: usize = 200;

struct ReplayedCommit<'a> {
    question: SearchQuestion,
    /// The changes before the commit.
    older: &'a [PastChange],
    files: Vec<ChangedFile>,
}

struct ChangedFile {
    file: FileId,
    /// `None` if the commit added the path.
    old_blob: Option<ObjectId>,
}

/// Whether a subject says enough to be asked. In writing without spaces, such as Chinese, two letters count as a word.
pub(crate) fn is_question(subject: &str) -> bool {
    let length = |part: &str| (part.matches(words::is_unspaced).count() / 2).max(1);
    subject.len() <= QUESTION_BYTES_MAX && subject.split_whitespace().map(length).sum::<usize>() >= SUBJECT_WORDS_MIN
}

fn is_source(snapshot: &Snapshot, file: FileId) -> bool {
    matches!(snapshot.files()[file].role, FileRole::Code | FileRole::Test)
}

/// The commits to replay, newest first. They come from the snapshot's changes, so they have only permitted paths.
fn latest_replays<'a>(
    repository: &IndexedRepository,
    snapshot: &'a Snapshot,
) -> Result<Vec<ReplayedCommit<'a>>, Error> {
    let changes = snapshot.changes()?;
    let commits = history::list(repository, snapshot.commit(), history::COMMITS_MAX)?;
    // Leave out the oldest changes, so that every replay has at least `SHORT_HISTORY` changes before it.
    let chosen = (0..changes.len().saturating_sub(SHORT_HISTORY)).filter_map(|age| {
        let commit = commits.get(changes[age].position)?;
        let sources = changes[age].files.iter().filter(|it| is_source(snapshot, **it)).count();
        let is_suitable = (1..=SOURCE_FILES_MAX).contains(&sources) && is_question(&commit.subject);
        let parent = *commit.parents.first()?;
        let subject = (age, &commit.subject);
        let pair = CommitPair { old: parent, new: commit.id };
        is_suitable.then_some((subject, pair))
    });
    let (subjects, pairs): (Vec<_>, Vec<_>) = chosen.take(REPLAYS_MAX).unzip();
    let moves = history::moves(&history::stored(snapshot)?);
    let find = |path: &String| snapshot.find(path).or_else(|| snapshot.find(moves.get(path)?));
    let mut replays = Vec::new();
    for ((age, subject), differences) in subjects.into_iter().zip(repository.differences(&pairs)?) {
        let kept = differences.iter().filter(|it| it.new.is_some());
        let files = kept
            .filter_map(|difference| Some(ChangedFile { file: find(&difference.path)?, old_blob: difference.old }))
            .collect();
        replays.push(ReplayedCommit {
            question: SearchQuestion::new(snapshot, subject)?,
            older: &changes[age + 1..],
            files,
        });
    }
    Ok(replays)
}

/// Replays commits on `snapshot`, which is that of the base commit, and fits the calibration to the results.
pub(super) fn calibrate(repository: &IndexedRepository, snapshot: &Snapshot) -> Result<Calibration, Error> {
    let replays = latest_replays(repository, snapshot)?;
    let index = snapshot.lookup(replays.iter().flat_map(|it| it.question.keys()))?;
    let mut outcomes = Vec::new();
    let mut added = BTreeSet::new();
    for replay in &replays {
        let mut postings: Postings = replay.question.keys().map(|key| (key.clone(), index[&key].clone())).collect();
        let quoting = quoting_documents(snapshot, &postings);
        let mut expected = Vec::new();
        for &ChangedFile { file, old_blob } in &replay.files {
            let Some(old_blob) = old_blob else {
                // The commit added this path. Hide the file, unless older commits changed it: then it has only moved.
                if replay.older.iter().all(|change| !change.files.contains(&file)) {
                    added.insert(file);
                }
                continue;
            };
            if is_source(snapshot, file) {
                expected.push(file);
            }
            match repository.read(old_blob)? {
                Blob::Bytes(bytes) => rewind_counts(&mut postings, file, &String::from_utf8_lossy(&bytes)),
                Blob::TooLarge => rewind_counts(&mut postings, file, ""),
                Blob::Missing => return Ok(Calibration::MissingFiles),
            }
        }
        if expected.is_empty() {
            continue;
        }
        for files in postings.values_mut() {
            files.retain(|(file, count)| *count > 0 && !added.contains(file) && !quoting.contains(file));
        }
        let mut evidence = SearchEvidence::new(snapshot.files(), replay.older, &postings, &replay.question);
        let ranked = evidence.rank(snapshot, &RankingWeights::MIXED)?;
        let is_hit = ranked.iter().take(BEST_FILES as usize).any(|(file, _)| expected.contains(file));
        outcomes.push(ReplayOutcome { odds: evidence.odds(&ranked), is_hit });
    }
    Ok(Calibration::of(&outcomes))
}

/// The files other than source files that contain every term of a subject, as a changelog that quotes the subject does.
fn quoting_documents(snapshot: &Snapshot, postings: &Postings) -> BTreeSet<FileId> {
    let text_terms = postings.iter().filter(|((field, _), _)| *field == IndexField::Text);
    let documents_by_term = text_terms.map(|(_, counts)| {
        let files = counts.iter().map(|(file, _)| *file);
        files.filter(|file| !is_source(snapshot, *file)).collect()
    });
    documents_by_term.reduce(|all: BTreeSet<FileId>, next| &all & &next).unwrap_or_default()
}

/// Lowers the counts of `file` in `postings` to those of its `old` text. It only searches that text for the stem of
/// each term, which is much quicker than parsing it.
fn rewind_counts(postings: &mut Postings, file: FileId, old: &str) {
    let old = words::fold(old);
    for ((_, term), files) in postings.iter_mut().filter(|((field, _), _)| *field != IndexField::Path) {
        if let Ok(at) = files.binary_search_by_key(&file, |&(id, _)| id) {
            // A stem is the beginning of its word, except that `retry` becomes `retri`.
            let found = old.matches(term.strip_suffix('i').unwrap_or(term));
            let (_, count) = &mut files[at];
            // Count the matches, but stop at today's count.
            *count = (1..=*count).zip(found).last().map_or(0, |(number, _)| number);
        }
    }
}
