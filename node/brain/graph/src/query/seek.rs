//! The queries `seek` and `north`, which find the files that best fit the words of a question.
//!
//! The module `rank` orders the files. This module picks the best symbol or section in each file, and adds the verdict:
//! `act`, `verify` or `abstain`.

use redlatch_brain_model::{
    BrainAnswer, Confidence, Context, Hit, HitKind, Limit, LimitKind, North, Request, Seek, Symbol, SymbolKind,
};

use crate::error::Error;
use crate::rank::{BEST_FILES, ONE, RankingWeights, SearchEvidence};
use crate::snapshot::FileId;
use crate::view::{CodeLocation, View, bounded, check_question, not_listed, some_of};
use crate::words;

/// For how many of its best hits `north` suggests a `context` query.
const NEXT_ANCHORS: usize = 3;
/// The most files that an answer lists as guesses when it abstains.
const WEAK_HITS_MAX: usize = 3;
/// Only this many lines at the start of a file are searched for the best symbol.
const SEARCHED_LINES_MAX: usize = 20_000;

struct ExplainedVerdict {
    verdict: Confidence,
    reason: String,
}

impl View<'_> {
    /// Finds files, symbols and sections.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an empty or long question, and if the snapshot or git cannot be read.
    pub fn seek(&self, request: &Seek) -> Result<BrainAnswer, Error> {
        check_question(&request.words)?;
        let limit = bounded("limit", request.limit, 10, 100)?;
        let mut evidence = SearchEvidence::gather(self.snapshot, &request.words)?;
        let mut ranked = evidence.rank(self.snapshot, &RankingWeights::MIXED)?;
        let named = self.named_file(&request.words, &mut ranked)?;
        let ExplainedVerdict { verdict, reason } = match named {
            Some(file) => {
                ExplainedVerdict { verdict: Confidence::Act, reason: format!("the question names {}", self.path(file)) }
            }
            None => self.judge(&evidence, &ranked),
        };
        let mut answer = self.answer(verdict, reason);
        answer.hit_rate = Some(self.snapshot.header.calibration.hit_rate(verdict));
        for name in evidence.names.iter().filter(|name| name.is_certain && name.definitions.len() > 1) {
            let locations: Vec<CodeLocation> = name.definitions.iter().copied().map(CodeLocation::whole).collect();
            answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text: self.ambiguity(&name.text, &locations) });
        }
        let (hits, count) = if verdict == Confidence::Abstain {
            (&mut answer.weak_hits, limit.min(WEAK_HITS_MAX))
        } else {
            let left_out = ranked.len().saturating_sub(limit);
            answer.limits.extend(not_listed(left_out, "weaker hit", "seek with a higher limit"));
            (&mut answer.hits, limit)
        };
        for (file, score) in ranked.into_iter().take(count) {
            hits.push(Hit { score, ..self.best_hit(&evidence, file, named == Some(file))? });
        }
        Ok(answer)
    }

    /// Says where to start a task: returns the best hits of `seek`, and suggests the `context` query that reads them.
    pub fn north(&self, request: &North) -> Result<BrainAnswer, Error> {
        let mut answer = self.seek(&Seek { words: request.task.clone(), limit: Some(BEST_FILES) })?;
        let anchors: Vec<String> = answer.hits.iter().take(NEXT_ANCHORS).map(|it| it.anchor.to_string()).collect();
        answer.next = (!anchors.is_empty()).then_some(Request::Context(Context { anchors, budget: None }));
        Ok(answer)
    }

    /// If the question is the path of exactly one file, moves that file to the front of `ranked`, and returns it.
    fn named_file(&self, question: &str, ranked: &mut Vec<(FileId, u32)>) -> Result<Option<FileId>, Error> {
        if question.trim().contains([' ', ':']) {
            return Ok(None);
        }
        let [CodeLocation { file, lines: None, .. }] = self.locations(question)?[..] else {
            return Ok(None);
        };
        let score = ranked.first().map_or(1, |&(_, score)| score);
        ranked.retain(|&(other, _)| other != file);
        ranked.insert(0, (file, score));
        Ok(Some(file))
    }

    fn judge(&self, evidence: &SearchEvidence, ranked: &[(FileId, u32)]) -> ExplainedVerdict {
        let verdict = self.snapshot.header.calibration.thresholds().verdict(evidence.odds(ranked));
        let unknown = some_of(evidence.names.iter().filter(|it| evidence.is_unknown(it)).map(|it| it.text.as_str()));
        let unique = ranked.first().and_then(|&(file, _)| Some((self.path(file), evidence.unique_name(file)?)));
        let are_all_words_known = unknown.is_empty();
        let reason = match (verdict, are_all_words_known, unique) {
            (Confidence::Abstain, true, _) => {
                "no file has enough of these words: ask with fewer words, or with a name".to_owned()
            }
            (Confidence::Abstain, false, _) => format!("no file has {unknown}: ask with other words"),
            (_, false, _) => format!("these files fit the words, but no file has {unknown}"),
            (Confidence::Act, true, Some((path, name))) => format!("only {path} defines {}", name.text),
            (Confidence::Act, true, None) => "these files fit the words closely".to_owned(),
            (Confidence::Verify, true, _) => "these files fit the words: read them first".to_owned(),
        };
        ExplainedVerdict { verdict, reason }
    }

    /// The hit for one file: the symbol or section that fits the question best. It is the whole file if no symbol fits,
    /// or if the question is the file's path (`is_named`).
    fn best_hit(&self, evidence: &SearchEvidence, file: FileId, is_named: bool) -> Result<Hit, Error> {
        let text = self.text(file)?;
        let symbols = self.snapshot.extraction(file)?.symbols;
        let defined = evidence.names.iter().filter(|name| name.is_certain && name.definitions.contains(&file));
        let by_name = defined.min_by_key(|it| it.definitions.len()).and_then(|name| {
            let exact = symbols.iter().find(|it| it.name == name.text);
            exact.or_else(|| symbols.iter().find(|symbol| words::fold(&symbol.name) == words::fold(&name.text)))
        });
        let mut reasons = Vec::from_iter(by_name.map(|it| format!("defines {}", it.name)));
        let file_has_word = |word: &&str| {
            words::terms(word).last().is_some_and(|term| {
                evidence.terms.iter().any(|asked| asked.text == *term && asked.files.binary_search(&file).is_ok())
            })
        };
        let other_words = evidence
            .names
            .iter()
            .map(|it| it.text.as_str())
            .filter(|word| by_name.is_none_or(|symbol| symbol.name != *word));
        let found = some_of(other_words.filter(file_has_word));
        if !found.is_empty() {
            reasons.push(format!("has {found}"));
        }
        let history = evidence.signals[file].history;
        if history * 2 > ONE || reasons.is_empty() {
            let reason = if history > 0 { "changed by commits with such words" } else { "has parts of the words" };
            reasons.push(reason.to_owned());
        }
        let reason = reasons.join("; ");
        let best_symbol =
            if is_named { None } else { by_name.or_else(|| best_symbol_by_words(evidence, &symbols, &text)) };
        Ok(match best_symbol {
            Some(symbol) => {
                let kind = if symbol.kind == SymbolKind::Section { HitKind::Section } else { HitKind::Symbol };
                Hit {
                    data: Some(symbol.signature.clone()),
                    ..self.hit(kind, &CodeLocation::of(file, symbol), &text, reason)
                }
            }
            None => self.hit(HitKind::File, &CodeLocation::whole(file), &text, reason),
        })
    }
}

/// The symbol whose name and lines contain the most terms of the question, where rare terms weigh more. A long symbol
/// needs more matches than a short one. Returns `None` if no symbol has any term.
fn best_symbol_by_words<'a>(evidence: &SearchEvidence, symbols: &'a [Symbol], text: &str) -> Option<&'a Symbol> {
    if symbols.is_empty() {
        return None;
    }
    let lower = text.to_ascii_lowercase();
    let line_ends: Vec<usize> = lower.match_indices('\n').map(|(offset, _)| offset).take(SEARCHED_LINES_MAX).collect();
    let searched =
        if line_ends.len() == SEARCHED_LINES_MAX { &lower[..line_ends[SEARCHED_LINES_MAX - 1]] } else { &lower };
    // A stem is the beginning of its word, except that `retry` becomes `retri`.
    let stems: Vec<(&str, u64)> =
        evidence.terms.iter().map(|term| (term.text.strip_suffix('i').unwrap_or(&term.text), term.rarity)).collect();
    let line_at = |offset: usize| line_ends.partition_point(|end| *end < offset) + 1;
    let lines_with = |stem: &str| Vec::from_iter(searched.match_indices(stem).map(|(offset, _)| line_at(offset)));
    let lines: Vec<Vec<usize>> = stems.iter().map(|(stem, _)| lines_with(stem)).collect();
    let score = |symbol: &Symbol| {
        let name = symbol.name.to_ascii_lowercase();
        let first = symbol.lines.first as usize;
        let last = symbol.lines.last as usize;
        let weight = |((stem, rarity), lines): (&(&str, u64), &Vec<usize>)| {
            let is_inside = lines.get(lines.partition_point(|it| *it < first)).is_some_and(|it| *it <= last);
            rarity * (u64::from(is_inside) + u64::from(name.contains(stem)))
        };
        stems.iter().zip(&lines).map(weight).sum::<u64>() * ONE / (200 + last.saturating_sub(first) as u64)
    };
    // Search in reverse so that the first symbol wins a tie: `max_by_key` returns the last maximum.
    let scored = symbols.iter().rev().map(|symbol| (score(symbol), symbol));
    let (best_score, best) = scored.max_by_key(|&(score, _)| score)?;
    (best_score > 0).then_some(best)
}
