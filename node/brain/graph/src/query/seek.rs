//! `seek` and `north`: the best files for a question, the best place in each, and how far to trust them.

use redlatch_brain_model::{
    Answer, Context, Hit, HitKind, Limit, LimitKind, North, Request, Seek, Symbol, SymbolKind, Verdict,
};

use crate::error::Error;
use crate::rank::{BEST_FILES, Evidence, ONE, Weights};
use crate::snapshot::FileId;
use crate::view::{Place, View, bounded, check_question, not_listed, some_of};
use crate::words;

/// How many anchors `north` passes on to `context`.
const NEXT_ANCHORS: usize = 3;
/// How many files an answer lists although it abstains.
const WEAK_HITS_MAX: usize = 3;
/// Only the beginning of a larger file is searched for the best place.
const SEARCHED_LINES_MAX: usize = 20_000;

impl View<'_> {
    /// Finds files, symbols and sections.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an empty or long question, and if the snapshot or git cannot be read.
    pub fn seek(&self, request: &Seek) -> Result<Answer, Error> {
        check_question(&request.words)?;
        let limit = bounded("limit", request.limit, 10, 100)?;
        let mut evidence = Evidence::gather(self.snapshot, &request.words)?;
        let mut ranked = evidence.rank(self.snapshot, &Weights::MIXED)?;
        let named = self.named_file(&request.words, &mut ranked)?;
        let (verdict, reason) = match named {
            Some(file) => (Verdict::Act, format!("the question names {}", self.path(file))),
            None => self.judge(&evidence, &ranked),
        };
        let mut answer = self.answer(verdict, reason);
        answer.hit_rate = Some(self.snapshot.head.calibration.hit_rate(verdict));
        for name in evidence.names.iter().filter(|it| it.is_certain && it.definitions.len() > 1) {
            let places: Vec<Place> = name.definitions.iter().copied().map(Place::whole).collect();
            answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text: self.ambiguity(&name.text, &places) });
        }
        let (hits, count) = if verdict == Verdict::Abstain {
            (&mut answer.weak_hits, limit.min(WEAK_HITS_MAX))
        } else {
            let left_out = ranked.len().saturating_sub(limit);
            answer.limits.extend(not_listed(left_out, "weaker hit", "seek with a higher limit"));
            (&mut answer.hits, limit)
        };
        for (file, score) in ranked.into_iter().take(count) {
            hits.push(Hit { score, ..self.best_place(&evidence, file, named == Some(file))? });
        }
        Ok(answer)
    }

    /// The first orientation for a task: the best places, and the query that reads them.
    pub fn north(&self, request: &North) -> Result<Answer, Error> {
        let mut answer = self.seek(&Seek { words: request.task.clone(), limit: Some(BEST_FILES) })?;
        let anchors: Vec<String> = answer.hits.iter().take(NEXT_ANCHORS).map(|it| it.anchor.to_string()).collect();
        answer.next = (!anchors.is_empty()).then_some(Request::Context(Context { anchors, budget: None }));
        Ok(answer)
    }

    /// If the question is the path of one file, puts that file first.
    fn named_file(&self, question: &str, ranked: &mut Vec<(FileId, u32)>) -> Result<Option<FileId>, Error> {
        if question.trim().contains([' ', ':']) {
            return Ok(None);
        }
        let [Place { file, lines: None, .. }] = self.places(question)?[..] else {
            return Ok(None);
        };
        let score = ranked.first().map_or(1, |&(_, score)| score);
        ranked.retain(|&(other, _)| other != file);
        ranked.insert(0, (file, score));
        Ok(Some(file))
    }

    fn judge(&self, evidence: &Evidence, ranked: &[(FileId, u32)]) -> (Verdict, String) {
        let verdict = self.snapshot.head.calibration.thresholds().verdict(evidence.odds(ranked));
        let unknown = some_of(evidence.names.iter().filter(|it| evidence.is_unknown(it)).map(|it| it.text.as_str()));
        let unique = ranked.first().and_then(|&(file, _)| Some((self.path(file), evidence.unique_name(file)?)));
        let reason = match (verdict, unknown.is_empty(), unique) {
            (Verdict::Abstain, true, _) => {
                "no file has enough of these words: ask with fewer words, or with a name".to_owned()
            }
            (Verdict::Abstain, false, _) => format!("no file has {unknown}: ask with other words"),
            (_, false, _) => format!("these files fit the words, but no file has {unknown}"),
            (Verdict::Act, true, Some((path, name))) => format!("only {path} defines {}", name.text),
            (Verdict::Act, true, None) => "these files fit the words closely".to_owned(),
            (Verdict::Verify, true, _) => "these files fit the words: read them first".to_owned(),
        };
        (verdict, reason)
    }

    /// The symbol or section of a file that fits the question best, or else the whole file.
    fn best_place(&self, evidence: &Evidence, file: FileId, is_named: bool) -> Result<Hit, Error> {
        let text = self.text(file)?;
        let symbols = self.snapshot.extraction(file)?.symbols;
        let defined = evidence.names.iter().filter(|it| it.is_certain && it.definitions.contains(&file));
        let by_name = defined.min_by_key(|it| it.definitions.len()).and_then(|name| {
            let exact = symbols.iter().find(|it| it.name == name.text);
            exact.or_else(|| symbols.iter().find(|it| words::fold(&it.name) == words::fold(&name.text)))
        });
        let mut reasons = Vec::from_iter(by_name.map(|it| format!("defines {}", it.name)));
        let has = |word: &&str| {
            words::terms(word).last().is_some_and(|term| {
                evidence.terms.iter().any(|it| it.text == *term && it.files.binary_search(&file).is_ok())
            })
        };
        let others = evidence
            .names
            .iter()
            .map(|it| it.text.as_str())
            .filter(|it| by_name.is_none_or(|symbol| symbol.name != *it));
        let found = some_of(others.filter(has));
        if !found.is_empty() {
            reasons.push(format!("has {found}"));
        }
        let history = evidence.signals[file].history;
        if history * 2 > ONE || reasons.is_empty() {
            let reason = if history > 0 { "changed by commits with such words" } else { "has parts of the words" };
            reasons.push(reason.to_owned());
        }
        let reason = reasons.join("; ");
        let best_symbol = if is_named { None } else { by_name.or_else(|| by_words(evidence, &symbols, &text)) };
        Ok(match best_symbol {
            Some(symbol) => {
                let kind = if symbol.kind == SymbolKind::Section { HitKind::Section } else { HitKind::Symbol };
                Hit { data: Some(symbol.signature.clone()), ..self.hit(kind, &Place::of(file, symbol), &text, reason) }
            }
            None => self.hit(HitKind::File, &Place::whole(file), &text, reason),
        })
    }
}

/// The symbol with the rarest terms in its name and its lines. A long symbol needs more of them.
fn by_words<'a>(evidence: &Evidence, symbols: &'a [Symbol], text: &str) -> Option<&'a Symbol> {
    if symbols.is_empty() {
        return None;
    }
    let lower = text.to_ascii_lowercase();
    let line_ends: Vec<usize> = lower.match_indices('\n').map(|(offset, _)| offset).take(SEARCHED_LINES_MAX).collect();
    let searched =
        if line_ends.len() == SEARCHED_LINES_MAX { &lower[..line_ends[SEARCHED_LINES_MAX - 1]] } else { &lower };
    // A stem is the beginning of its word, except that `retry` becomes `retri`.
    let stems: Vec<(&str, u64)> =
        evidence.terms.iter().map(|it| (it.text.strip_suffix('i').unwrap_or(&it.text), it.rarity)).collect();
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
    // In reverse, because `max_by_key` returns the last of equal symbols.
    let scored = symbols.iter().rev().map(|symbol| (score(symbol), symbol));
    let (best_score, best) = scored.max_by_key(|&(score, _)| score)?;
    (best_score > 0).then_some(best)
}
