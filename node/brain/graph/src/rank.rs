//! Ranks a snapshot's files for the words of a question. `seek`, the calibration and the benchmark use this ranking.
//!
//! A file's score is the weighted sum of its [`RankingSignals`], each a fixed-point number from 0 to [`ONE`].

mod odds;
mod sentences;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::error::Error;
use crate::kinds::{self, FileRole};
use crate::snapshot::{CommittedFile, FileId, IndexField, PastChange, Postings, Snapshot};
use crate::view::View;
use crate::words;

/// The unit of fixed-point numbers.
pub(crate) const ONE: u64 = 1_000;
/// The verdict looks at this many files, and `north` lists them.
pub(crate) const BEST_FILES: u32 = 5;
/// Only this many terms of a long question are used.
const TERMS_MAX: usize = 64;
/// A commit has half its weight once this many later commits follow it.
const HALF_LIFE: u64 = 200;
/// For how many of the best files the linked files get the signal `neighbour`.
const FILES_WITH_NEIGHBOURS: usize = 3;
/// Words that are left out of a question, because they do not help to find a file.
const STOP_WORDS: &str = "a about an and are as at be by can do does for from has have how if in into is it its of on or our should so \
    that the their there this to was we what when where which who why will with";

/// How much each signal counts. The benchmark's baselines are rankings with one signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RankingWeights {
    pub(crate) seek: RankingSignals,
    role_factors: RoleFactors,
}

/// The factors, in thousandths, for the score of a file that is not code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RoleFactors {
    test: u64,
    document: u64,
    other: u64,
    generated: u64,
}

impl RoleFactors {
    const NEUTRAL: RoleFactors = RoleFactors { test: ONE, document: ONE, other: ONE, generated: ONE };
}

/// The evidence that a file answers a question. `RankingWeights` also uses this struct, for the weight of each signal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RankingSignals {
    /// BM25, the usual score of a text search, over text and path.
    pub(crate) words: u64,
    /// The share of the question that is in the file.
    pub(crate) coverage: u64,
    /// The terms of the question that are in the file's path. Rare terms count more.
    pub(crate) path: u64,
    /// The share of the file's name that is in the question.
    pub(crate) file_name: u64,
    /// BM25 over the names that the file defines.
    pub(crate) names: u64,
    /// The file defines a name of the question.
    pub(crate) defines: u64,
    /// Commits with a similar subject line have changed the file.
    pub(crate) history: u64,
    /// The file has changed often and lately.
    pub(crate) activity: u64,
    /// One of the best files uses the file, or is used by it.
    pub(crate) neighbour: u64,
}

impl RankingWeights {
    /// The brain's own ranking, fitted on the benchmark's training repositories.
    pub const MIXED: RankingWeights = RankingWeights {
        seek: RankingSignals {
            words: 46,
            coverage: 7,
            path: 23,
            file_name: 2,
            names: 5,
            defines: 20,
            history: 32,
            activity: 12,
            neighbour: 2,
        },
        role_factors: RoleFactors { test: 800, document: 700, other: 600, generated: 300 },
    };
    /// Words alone.
    pub const BM25: RankingWeights = RankingWeights {
        seek: RankingSignals { words: 100, ..RankingSignals::NONE },
        role_factors: RoleFactors::NEUTRAL,
    };
    /// Only the commits that have changed two files together. This is the baseline for `impact`.
    pub const CO_CHANGE: RankingWeights =
        RankingWeights { seek: RankingSignals::NONE, role_factors: RoleFactors::NEUTRAL };
}

impl RankingSignals {
    const NONE: RankingSignals = RankingSignals {
        words: 0,
        coverage: 0,
        path: 0,
        file_name: 0,
        names: 0,
        defines: 0,
        history: 0,
        activity: 0,
        neighbour: 0,
    };

    fn values(&self) -> [u64; 9] {
        [
            self.words,
            self.coverage,
            self.path,
            self.file_name,
            self.names,
            self.defines,
            self.history,
            self.activity,
            self.neighbour,
        ]
    }
}

fn weighted_sum(values: &[u64], weights: &[u64]) -> u64 {
    values.iter().zip(weights).map(|(value, weight)| value * weight).sum()
}

fn clamp_to_u32(score: u64) -> u32 {
    u32::try_from(score).unwrap_or(u32::MAX)
}

/// The binary logarithm of a fixed-point number that is at least one.
pub(crate) fn log2(number: u64) -> u64 {
    let mut rest = (u128::from(number.max(ONE)) << 32) / u128::from(ONE);
    let whole = rest.ilog2() - 32;
    rest >>= whole;
    let mut result = u64::from(whole);
    // `rest` is between 1 and 2, with 32 bits of fraction. Each squaring gives one more bit of its logarithm.
    for _ in 0..10 {
        rest = (rest * rest) >> 32;
        let bit = rest >> 33 != 0;
        rest >>= u8::from(bit);
        result = result * 2 + u64::from(bit);
    }
    result * ONE / 1024
}

/// BM25's inverse document frequency of a term that `having` of `all` files or commits contain.
pub(crate) fn rarity(having: usize, all: usize) -> u64 {
    log2(ONE * (2 * all as u64 + 2) / (2 * having as u64 + 1))
}

/// BM25's weight of a count, with k1 = 1.2 and b = 0.75. `length` is the file's length relative to the average, which
/// is `ONE`.
fn saturated(count: u32, length: u64) -> u64 {
    let count = u64::from(count) * ONE;
    count * 2_200 / (count + 300 + 900 * length / ONE)
}

/// The weight of a commit that `age` later commits follow. The newest commit has the weight `ONE`.
pub(crate) fn recency(age: usize) -> u64 {
    ONE * HALF_LIFE / (HALF_LIFE + age as u64)
}

/// Scales one signal, so that its largest value is [`ONE`].
fn normalize(all: &mut [RankingSignals], signal: fn(&mut RankingSignals) -> &mut u64) {
    let most = all.iter_mut().map(|it| *signal(it)).max().unwrap_or(0).max(1);
    for value in all.iter_mut().map(signal) {
        *value = *value * ONE / most;
    }
}

/// How often and how lately each file has changed.
pub(crate) fn activity(snapshot: &Snapshot) -> Result<Vec<u64>, Error> {
    Ok(activity_in(snapshot.files(), snapshot.changes()?))
}

fn activity_in(files: &[CommittedFile], changes: &[PastChange]) -> Vec<u64> {
    let mut all = vec![0; files.len()];
    for (age, change) in changes.iter().enumerate() {
        for file in &change.files {
            all[*file] += recency(4 * age);
        }
    }
    let most = log2(ONE + 4 * all.iter().max().unwrap_or(&0)).max(1);
    for activity in all.iter_mut().filter(|it| **it > 0) {
        *activity = log2(ONE + 4 * *activity) * ONE / most;
    }
    all
}

/// A term of a question.
pub(crate) struct QuestionTerm {
    pub(crate) text: String,
    pub(crate) rarity: u64,
    /// The files that have it in their text or path, ascending.
    pub(crate) files: Vec<FileId>,
    pub(crate) is_in_path: bool,
    /// The files that have it in their path, or in a name that they define.
    pub(crate) named: Vec<FileId>,
    /// How many of the latest [`HALF_LIFE`] commits have it in their subject.
    pub(crate) recent_commits: usize,
}

/// A word of a question that may be the name of a symbol.
pub(crate) struct QuestionName {
    pub(crate) text: String,
    /// Whether the word is surely meant as a name: it is a compound such as `open_file`, or the question's only word.
    pub(crate) is_certain: bool,
    /// The files that define this name.
    pub(crate) definitions: Vec<FileId>,
}

/// What a snapshot knows about a question.
pub(crate) struct SearchEvidence {
    pub(crate) terms: Vec<QuestionTerm>,
    pub(crate) names: Vec<QuestionName>,
    /// The signals of every file, by `FileId`.
    pub(crate) signals: Vec<RankingSignals>,
    /// The largest share of the question that is in the subject of one earlier commit.
    pub(crate) best_subject_share: u64,
    /// The number of earlier commits.
    pub(crate) commits: usize,
}

/// The distinct words of a question, without stop words and issue numbers such as `#12`. If that would leave no word,
/// all words are kept.
fn content_words(question: &str) -> Vec<&str> {
    let is_issue = |word: &str| word.bytes().all(|it| it.is_ascii_digit()) && question.contains(&format!("#{word}"));
    let is_stop_word = |word: &str| STOP_WORDS.split(' ').any(|it| it.eq_ignore_ascii_case(word));
    let mut seen = BTreeSet::new();
    let all: Vec<&str> = words::identifiers(question).filter(|it| seen.insert(*it)).collect();
    let kept: Vec<&str> =
        all.iter().copied().filter(|word| !is_issue(word) && !is_stop_word(word)).take(TERMS_MAX).collect();
    if kept.is_empty() { all } else { kept }
}

/// The words of a question, and their distinct terms.
pub(crate) struct SearchQuestion {
    words: Vec<String>,
    terms: Vec<String>,
}

impl SearchQuestion {
    pub(crate) fn new(snapshot: &Snapshot, text: &str) -> Result<SearchQuestion, Error> {
        let words = sentences::words(snapshot, &content_words(text))?;
        let mut seen = BTreeSet::new();
        let terms = words.iter().flat_map(|it| words::terms(it)).filter(|it| seen.insert(it.clone()));
        Ok(SearchQuestion {
            terms: terms.take(TERMS_MAX).collect(),
            words: words.into_iter().map(str::to_owned).collect(),
        })
    }

    /// The keys to look up in the word index for this question.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (IndexField, String)> {
        let fields =
            |term: &String| [IndexField::Text, IndexField::Path, IndexField::Names].map(|it| (it, term.clone()));
        self.terms.iter().flat_map(fields).chain(self.words.iter().map(|word| (IndexField::Defines, words::fold(word))))
    }
}

impl SearchEvidence {
    pub(crate) fn gather(snapshot: &Snapshot, question: &str) -> Result<SearchEvidence, Error> {
        let question = SearchQuestion::new(snapshot, question)?;
        Ok(SearchEvidence::new(snapshot.files(), snapshot.changes()?, &snapshot.lookup(question.keys())?, &question))
    }

    /// Computes the signals of all files. `postings` must have an entry for each of [`SearchQuestion::keys`].
    pub(crate) fn new(
        files: &[CommittedFile],
        changes: &[PastChange],
        postings: &Postings,
        question: &SearchQuestion,
    ) -> SearchEvidence {
        let signals = activity_in(files, changes)
            .into_iter()
            .map(|activity| RankingSignals { activity, ..RankingSignals::NONE })
            .collect();
        let mut evidence = SearchEvidence {
            terms: Vec::new(),
            names: Vec::new(),
            signals,
            best_subject_share: 0,
            commits: changes.len(),
        };
        evidence.add_terms(files, postings, &question.terms);
        evidence.add_names(postings, &question.words);
        evidence.add_history(changes);
        evidence
    }

    /// Sets the signals that come from the word index: `words`, `coverage`, `path`, `names` and `file_name`.
    fn add_terms(&mut self, files: &[CommittedFile], postings: &Postings, terms: &[String]) {
        let average = files.iter().map(|it| u64::from(it.length)).sum::<u64>() / files.len().max(1) as u64;
        let mut counts = vec![0_u32; files.len()];
        for text in terms {
            let [in_text, in_paths, in_names] =
                [IndexField::Text, IndexField::Path, IndexField::Names].map(|it| &postings[&(it, text.clone())]);
            let mut having = Vec::new();
            for (file, count) in in_text.iter().chain(in_paths) {
                if counts[*file] == 0 {
                    having.push(*file);
                }
                counts[*file] += count;
            }
            having.sort_unstable();
            let weight = rarity(having.len(), files.len());
            for file in &having {
                let length = u64::from(files[*file].length) * ONE / average.max(1);
                self.signals[*file].words += weight * saturated(std::mem::take(&mut counts[*file]), length);
                self.signals[*file].coverage += weight;
            }
            let path_rarity = rarity(in_paths.len(), files.len());
            for (file, _) in in_paths {
                self.signals[*file].path += path_rarity;
            }
            let name_rarity = rarity(in_names.len(), files.len());
            for (file, count) in in_names {
                self.signals[*file].names += name_rarity * saturated(*count, ONE);
            }
            self.terms.push(QuestionTerm {
                text: text.clone(),
                rarity: weight,
                files: having,
                is_in_path: !in_paths.is_empty(),
                named: in_paths.iter().chain(in_names).map(|&(file, _)| file).collect(),
                recent_commits: 0,
            });
        }
        let total = self.terms.iter().map(|it| it.rarity).sum::<u64>().max(1);
        for signals in &mut self.signals {
            signals.coverage = signals.coverage * ONE / total;
        }
        normalize(&mut self.signals, |it| &mut it.words);
        normalize(&mut self.signals, |it| &mut it.path);
        normalize(&mut self.signals, |it| &mut it.names);
        // Only files whose path scores at least half as high as the best path get the signal `file_name`.
        for (file, signals) in files.iter().zip(&mut self.signals).filter(|(_, signals)| signals.path * 2 >= ONE) {
            let parts = words::terms(kinds::stem(&file.path));
            let asked = parts.iter().filter(|part| self.terms.iter().any(|it| it.text == **part)).count();
            signals.file_name = ONE * (asked * asked) as u64 / (parts.len() * parts.len()).max(1) as u64;
        }
    }

    /// Sets the signal `defines`. A name counts less if many files define it, or if it may be an ordinary word.
    fn add_names(&mut self, postings: &Postings, words: &[String]) {
        for word in words {
            let is_certain = words::is_compound(word) || words.len() == 1;
            let definitions =
                Vec::from_iter(postings[&(IndexField::Defines, words::fold(word))].iter().map(|&(file, _)| file));
            let weight = if is_certain { 2 * ONE } else { ONE / 2 };
            let share = weight / (definitions.len() as u64 + 1);
            for file in &definitions {
                self.signals[*file].defines = (self.signals[*file].defines + share).min(ONE);
            }
            self.names.push(QuestionName { text: word.clone(), is_certain, definitions });
        }
    }

    /// Sets the signal `history`, and `best_subject_share`. A commit raises the files that it changed. It counts more
    /// if its subject has more of the question's terms, if it is recent, and if it changed few files.
    fn add_history(&mut self, changes: &[PastChange]) {
        // For each term, the ages of the commits whose subject has it.
        let mut having = vec![Vec::new(); self.terms.len()];
        for (age, change) in changes.iter().enumerate() {
            let asked = change.terms.split(' ').filter_map(|term| self.terms.iter().position(|it| it.text == term));
            for term in asked {
                having[term].push(age);
            }
        }
        // For each commit, the summed rarity of the terms that its subject shares with the question.
        let mut shared = vec![0; changes.len()];
        let mut total = 1;
        for (term, ages) in self.terms.iter_mut().zip(&having) {
            term.recent_commits = ages.partition_point(|age| (*age as u64) < HALF_LIFE);
            let weight = rarity(ages.len(), changes.len());
            for age in ages {
                shared[*age] += weight;
            }
            total += weight;
        }
        for (age, change) in changes.iter().enumerate().filter(|&(age, _)| shared[age] > 0) {
            let share = shared[age] * ONE / total;
            self.best_subject_share = self.best_subject_share.max(share);
            let weight = share * share * share * recency(age) / (ONE * (change.files.len() as u64 + 2));
            for file in &change.files {
                self.signals[*file].history += weight;
            }
        }
        for signals in &mut self.signals {
            signals.history = signals.history.isqrt();
        }
        normalize(&mut self.signals, |it| &mut it.history);
    }

    /// The files that fit the question, best first, with their scores. It ranks twice: the best files of the first
    /// ranking give the signal `neighbour` to their linked files.
    pub(crate) fn rank(&mut self, snapshot: &Snapshot, weights: &RankingWeights) -> Result<Vec<(FileId, u32)>, Error> {
        for (best_file, _) in self.order(snapshot, weights).into_iter().take(FILES_WITH_NEIGHBOURS) {
            for link in snapshot.dependencies(best_file)?.into_iter().chain(snapshot.dependants(best_file)?) {
                self.signals[link.file].neighbour += u64::from(link.weight).isqrt();
            }
        }
        normalize(&mut self.signals, |it| &mut it.neighbour);
        Ok(self.order(snapshot, weights))
    }

    fn order(&self, snapshot: &Snapshot, weights: &RankingWeights) -> Vec<(FileId, u32)> {
        let asks_for = |stems: &[&str]| self.terms.iter().any(|it| stems.contains(&it.text.as_str()));
        let RoleFactors { test, document, other, generated } = weights.role_factors;
        // If the question asks for tests or documents, those keep their full score.
        let test = if asks_for(&["test"]) { ONE } else { test };
        let document = if asks_for(&["doc", "document", "readm", "guid", "manual"]) { ONE } else { document };
        let mut ranked = Vec::new();
        for (file, signals) in
            self.signals.iter().enumerate().filter(|(_, signals)| signals.words + signals.history > 0)
        {
            let factor = match snapshot.files()[file].role {
                FileRole::Code => ONE,
                FileRole::Test => test,
                FileRole::Document => document,
                FileRole::Other => other,
                FileRole::Generated => generated,
            };
            ranked.push((file, clamp_to_u32(weighted_sum(&signals.values(), &weights.seek.values()) * factor / ONE)));
        }
        best_first(ranked)
    }
}

/// Drops the files with the score 0, and sorts the others by falling score, and then by path.
pub(crate) fn best_first(mut ranked: Vec<(FileId, u32)>) -> Vec<(FileId, u32)> {
    ranked.retain(|&(_, score)| score > 0);
    ranked.sort_unstable_by_key(|&(file, score)| (Reverse(score), file));
    ranked
}

impl View<'_> {
    /// All files that fit the words, best first, with their scores. `seek` uses [`RankingWeights::MIXED`].
    pub fn ranking(&self, words: &str, weights: &RankingWeights) -> Result<Vec<(FileId, u32)>, Error> {
        SearchEvidence::gather(self.snapshot, words)?.rank(self.snapshot, weights)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_integer_logarithm_is_within_two_thousandths() {
        for (number, exact) in [(1_000, 0), (1_500, 585), (2_000, 1_000), (10_000, 3_322), (1_000_000_000, 19_932)] {
            assert!(log2(number).abs_diff(exact) <= 2, "{number}");
        }
    }
}
