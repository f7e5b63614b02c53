//! Computes the [`Odds`] that decide the verdict of `seek`: whether the question is about this repository (`support`,
//! too little gives `abstain`), and whether one of the best files is right (`confidence`, enough gives `act`).
//!
//! Both numbers are log odds in thousandths. The constants in their formulas come from logistic regressions on the
//! benchmark's training repositories.

use super::{BEST_FILES, ONE, QuestionName, QuestionTerm, SearchEvidence, log2, rarity};
use crate::calibration::{Odds, SHORT_HISTORY};
use crate::snapshot::FileId;
use crate::words;

/// A question with at most this many words is treated as the lookup of a name, and not as the description of a task.
const LOOKUP_WORDS_MAX: usize = 2;
/// Terms that most training repositories have in 0.4 % of their commit subjects. They do not tell repositories apart.
const COMMON_TERMS: &str = "access action ad add after all allow api app argument array avoid base build bump cach \
    call case chang changelog check ci class cleanup client close code comment compat config configur context \
    convert core correct creat custom default depend deprec disabl doc document don duplic empti enabl encod ensur \
    error event exampl except extens fail file fix format function generat get github group handl handler http ignor \
    implement import improv initi instead intern issu json key level line link list log make match md merg messag \
    method minor miss mode modul more move name need new no non not note null object onli optim option out packag \
    paramet pars pass path provid re read readm refactor refer releas remov renam replac request requir return \
    revert run server set setup simplifi skip some sourc start static string support tag templat test time type typo \
    unus up updat use valu variabl version warn work";

/// Odds that pass every threshold if `is_true`, and otherwise fail every threshold.
fn certain_odds(is_true: bool) -> i64 {
    if is_true { i64::MAX } else { i64::MIN }
}

/// The square root of a count that is at least one, as a fixed-point number.
fn square_root(count: usize) -> u64 {
    (count.max(1) as u64 * ONE * ONE).isqrt()
}

impl SearchEvidence {
    /// Whether no file has this word.
    pub(crate) fn is_unknown(&self, name: &QuestionName) -> bool {
        let whole = words::terms(&name.text).pop();
        self.terms.iter().any(|term| Some(&term.text) == whole.as_ref() && term.files.is_empty())
    }

    /// A name of the question that only this file defines.
    pub(crate) fn unique_name(&self, file: FileId) -> Option<&QuestionName> {
        self.names.iter().find(|name| name.is_certain && name.definitions == [file])
    }

    /// Computes the support and the confidence for the files in `ranked`, which are ordered best first.
    pub(crate) fn odds(&self, ranked: &[(FileId, u32)]) -> Odds {
        // Abstain if the question has only names that no file contains, such as a removed function. Old commits and the
        // parts of such a name still match some files, but those matches would mislead.
        let is_removed = self.names.iter().all(|name| name.is_certain && self.is_unknown(name));
        let Some(&(first, score)) = ranked.first().filter(|_| !is_removed) else {
            return Odds { support: i64::MIN, confidence: i64::MIN, is_unique: false };
        };
        let best: Vec<FileId> = ranked.iter().take(BEST_FILES as usize).map(|&(file, _)| file).collect();
        let coverage = best.iter().map(|it| self.signals[*it].coverage).max().unwrap_or(0);
        let is_unique = self.unique_name(first).is_some() && !self.names.iter().any(|it| self.is_unknown(it));
        let score = u64::from(score) / 100;
        let support = self.support(&best, score, coverage);
        let confidence = if self.names.len() <= LOOKUP_WORDS_MAX {
            certain_odds(is_unique)
        } else {
            ((377 * score + 245 * self.signals[first].defines).cast_signed() + 61 * support.min(4_000)) / 100 - 3_760
        };
        // Never abstain if one of the best files has all the terms. The same holds if only the first file defines an
        // asked name, and every word of the question is known.
        let support = if coverage == ONE || is_unique {
            i64::MAX
        } else if self.commits < SHORT_HISTORY {
            certain_odds(self.fits_young_repository(first, coverage))
        } else {
            support
        };
        Odds { support, confidence, is_unique }
    }

    /// Roughly how many terms the question shares with the most similar commit subject, as a fixed-point number.
    fn shared_terms(&self) -> u64 {
        (self.best_subject_share * self.terms.len() as u64).min(12 * ONE)
    }

    /// The fitted formula for the support. `score` is that of the first file, and `coverage` is the largest share of
    /// the question that one of the `best` files contains.
    ///
    /// Support rises with these two, with a similar commit subject, with uncommon terms that recent subjects have
    /// (`topical`), and with terms in one file's path or symbols (`named`). It falls with terms that no file has, and
    /// with the length of the question.
    fn support(&self, best: &[FileId], score: u64, coverage: u64) -> i64 {
        let count = self.terms.len();
        let specific: Vec<&QuestionTerm> =
            self.terms.iter().filter(|term| COMMON_TERMS.split(' ').all(|it| it != term.text)).collect();
        let pooled = |value: fn(&QuestionTerm) -> u64| {
            specific.iter().copied().map(value).sum::<u64>() * ONE / square_root(specific.len())
        };
        let topical = pooled(|term| log2(ONE + ONE * term.recent_commits as u64));
        let unknown = pooled(|term| ONE * u64::from(term.files.is_empty()));
        let named_by = |file| self.terms.iter().filter(|it| it.named.contains(file)).map(|it| it.rarity).sum::<u64>();
        let named = best.iter().map(named_by).max().unwrap_or(0) * ONE / log2(ONE * self.signals.len() as u64).max(ONE);
        let covered = coverage * log2(ONE * count as u64) / ONE;
        let gain = 85 * self.shared_terms()
            + 244 * score
            + 84 * covered
            + 69 * topical
            + 202 * named * ONE / square_root(count);
        // The penalty for length stops at 16 terms: few subjects are longer, so the fit has no data beyond that.
        let loss = 150 * unknown + 123 * square_root(count.min(16));
        (gain.cast_signed() - loss.cast_signed()) / 100 - 2_890
    }

    /// Whether a question gets an answer in a repository with a short history.
    ///
    /// Such a repository lacks many ordinary words. So it is enough that half of the terms are known, if the question
    /// also names the `first` file or one of its symbols. Otherwise a simpler formula for the support decides.
    fn fits_young_repository(&self, first: FileId, coverage: u64) -> bool {
        let unknown = self.terms.iter().filter(|term| term.files.is_empty() && term.recent_commits == 0).count() as u64;
        let is_named = self.signals[first].defines + self.signals[first].file_name > 0;
        let is_defined = self.names.iter().any(|name| name.is_certain && !name.definitions.is_empty());
        let in_paths: u64 = self.terms.iter().filter(|it| it.is_in_path).map(|it| it.rarity).sum();
        let in_paths = (in_paths * ONE / rarity(1, self.signals.len()).max(1)).min(3 * ONE);
        let support = 27 * coverage + 14 * self.shared_terms() + 24 * ONE * u64::from(is_defined) + 8 * in_paths;
        let knows_half = 2 * unknown <= self.terms.len() as u64;
        (is_named && knows_half) || support >= (18 + 10 * unknown.min(3)) * ONE
    }
}
