//! The query `impact`: the files that a change reaches through references, and related files that may need a change.
//!
//! The *targets* are the changed files and symbols. A file that uses a target is *reached* in one *hop*, its own users
//! in two hops, and so on. A use is *confirmed* if imports or qualifiers show that it refers to that very symbol.
//! It is *unconfirmed* if only the name is equal. A *hub* is a reached file with so many users that the search does not
//! go beyond it.
//!
//! ```text
//!   change ─┬─▶ hops: confirmed uses ─▶ score: with history and paths ─▶ hits, the tests first
//!           ├─▶ reach: equal names ─▶ documents, a limit, and the unconfirmed files for verifiers
//!           └─▶ gaps: unparsed files ─▶ the verdict
//! ```

mod changes;
mod gaps;
mod hops;
mod reach;
mod score;
mod source;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::{Answer, Hit, HitKind, Impact, Limit, LimitKind, Verdict};

use super::rank::{self, Weights};
use crate::error::Error;
use crate::kinds::{Language, Role};
use crate::snapshot::FileId;
use crate::view::{Place, View, bounded, check_question, counted, not_listed, some_of};
use gaps::Gaps;
use hops::Walk;
pub(super) use reach::{Reached, Target};
use score::Signals;

/// The most files that one answer lists, and that one change may have.
const FILES_MAX: u32 = 1_000;
/// The first source files of an answer, up to this number, are chosen by score alone. A file that is merely similar to
/// a target is listed only if it is among them.
const BEST_FILES: usize = 10;
/// With fewer commits, the ranking cannot choose among files that are merely similar to a target. Of those, only a test
/// that is named like a target is then listed.
const COMMITS_MIN: usize = 30;

/// What has changed.
struct Change<'a> {
    targets: Vec<Target>,
    walk: Walk<'a>,
    gaps: Gaps,
}

impl<'a> Change<'a> {
    fn of(view: View<'a>, places: &[Place]) -> Result<Change<'a>, Error> {
        let mut change = Change { targets: Vec::new(), walk: Walk::new(view), gaps: Gaps::default() };
        for place in places {
            let target = Target::of(view.snapshot, place)?;
            change.walk.start(place.file, target.is_whole, |it| reach::is_inside(place, it))?;
            change.gaps.note(view.path(place.file), &view.text(place.file)?, &view.snapshot.extraction(place.file)?);
            change.targets.push(target);
        }
        Ok(change)
    }
}

/// The files that a change may concern.
struct Related {
    /// The files that confirmed uses lead to, and the documents that cite a target.
    reached: BTreeMap<FileId, Reached>,
    /// The result of a looser search, which accepts equal names and goes on through hubs. It has only the files that
    /// `reached` lacks, or has with more hops.
    unconfirmed: BTreeMap<FileId, Reached>,
    hubs: BTreeSet<FileId>,
    /// The signals of every file in the snapshot, by `FileId`.
    signals: Vec<Signals>,
    /// The files to list, with their scores, best first.
    ranked: Vec<(FileId, u32)>,
}

impl Related {
    /// The files that are not reached, but use a name of a target.
    fn name_matches(&self) -> impl Iterator<Item = FileId> {
        let direct = self.unconfirmed.iter().filter(|(_, found)| found.hops == 1);
        direct.map(|(file, _)| *file).filter(|file| !self.reached.contains_key(file))
    }
}

impl View<'_> {
    /// Lists what a change of a file or symbol reaches, or the change between two commits.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a request over a limit, and if the snapshot or git cannot be read.
    pub fn impact(&self, request: &Impact) -> Result<Answer, Error> {
        check_question(&request.target)?;
        let limit = bounded("limit", request.limit, 20, FILES_MAX)?;
        let spec = request.target.trim();
        let mut answer = self.answer(Verdict::Abstain, self.unknown(spec));
        answer.limits.extend(gaps::unparsed_callers(self.snapshot));
        let commits = commits_of(spec).filter(|_| self.snapshot.find(spec).is_none());
        let Change { targets, walk, gaps } = match commits {
            Some((old, new)) => changes::between(self, old, new, &mut answer)?,
            None => Change::of(*self, &self.named_places(spec, &mut answer)?)?,
        };
        // Each target has added a hit. Without one, the answer already says why there is nothing to follow.
        if answer.hits.is_empty() {
            return Ok(answer);
        }
        // A request with the highest limit also gets the unconfirmed files, which verifiers need.
        let wants_all = request.limit == Some(FILES_MAX);
        let name_hops = if wants_all { reach::HOPS } else { 1 };
        let related = self.relate(&targets, walk, name_hops)?;
        self.list(&related, limit, &mut answer)?;
        if wants_all {
            let hits = related.unconfirmed.values().take(limit).map(|it| self.reached_hit(it));
            answer.unconfirmed = hits.collect::<Result<_, _>>()?;
            let left_out = related.unconfirmed.len().saturating_sub(limit);
            answer.limits.extend(not_listed(left_out, "unconfirmed file", "ask about a smaller change"));
        }
        answer.limits.extend(self.not_followed(&related).map(|text| Limit { kind: LimitKind::NamesOnly, text }));
        let has_unfollowed_uses = !related.hubs.is_empty() || related.name_matches().next().is_some();
        answer.verdict = Verdict::Verify;
        answer.reason = format!(
            "references lead to {}, and {} may need a change{}",
            counted(related.reached.len(), "file"),
            counted(related.ranked.len() - related.reached.len(), "related file"),
            if has_unfollowed_uses { "; some uses were not followed" } else { "" }
        );
        let is_named_target = commits.is_none();
        gaps.qualify(&mut answer, is_named_target);
        Ok(answer)
    }

    /// Adds at most `limit` related files to `answer`, which already has the targets. The tests to run go before the
    /// targets, and the other files after them.
    fn list(&self, related: &Related, limit: usize, answer: &mut Answer) -> Result<(), Error> {
        let is_test = |file: FileId| {
            self.snapshot.files()[file].role == Role::Test
                && (related.reached.contains_key(&file) || related.signals[file].is_twin)
        };
        // Keep the best files. Sort the others by hops before cutting the list, so that files with a long common
        // history cannot push the nearest users out.
        let mut chosen = related.ranked.clone();
        let mut sources = chosen.iter().enumerate().filter(|(_, (file, _))| Language::of(self.path(*file)).is_some());
        let best = sources.nth(BEST_FILES - 1).map_or(0, |(position, _)| position + 1);
        chosen[best..].sort_by_key(|(file, _)| related.reached.get(file).map_or(u32::MAX, |reached| reached.hops));
        let rest = chosen.split_off(limit.min(chosen.len()));
        let mut tests = Vec::new();
        for (file, score) in &rank::best_first(chosen) {
            let hits = if is_test(*file) { &mut tests } else { &mut answer.hits };
            hits.push(Hit { score: *score, ..self.related_hit(*file, related)? });
        }
        tests.sort_by_key(|it| it.kind != HitKind::Test);
        answer.hits.splice(..0, tests);
        let mut hint = match rest.iter().filter(|(file, _)| is_test(*file)).count() {
            0 => "raise the limit".to_owned(),
            tests => format!("raise the limit to see {}", counted(tests, "more test")),
        };
        let is_direct = |file: FileId| {
            self.snapshot.files()[file].role == Role::Code && related.reached.get(&file).is_some_and(|it| it.hops == 1)
        };
        let direct = some_of(rest.iter().filter(|(file, _)| is_direct(*file)).map(|(file, _)| self.path(*file)));
        if !direct.is_empty() {
            hint = format!("{hint}; unlisted direct users: {direct}");
        }
        answer.limits.extend(not_listed(rest.len(), "more file", &hint));
        Ok(())
    }

    /// The warnings about uses that the search did not follow.
    fn not_followed(&self, related: &Related) -> impl Iterator<Item = String> {
        let names = some_of(related.name_matches().map(|it| self.path(it)));
        let hubs = some_of(related.hubs.iter().map(|it| self.path(*it)));
        let texts = [
            (!names.is_empty()).then(|| format!("not followed, because only a name matches in {names}")),
            (!hubs.is_empty()).then(|| format!("not followed beyond {hubs}, which many files use: run all tests")),
            Some("references match by name and import, so what is not listed may still be reached".to_owned()),
        ];
        texts.into_iter().flatten()
    }

    /// The files that a change of `file` may concern, best first. With [`Weights::MIXED`] these are the scores of `impact`.
    pub fn related(&self, file: FileId, weights: &Weights) -> Result<Vec<(FileId, u32)>, Error> {
        if *weights == Weights::MIXED {
            let change = Change::of(*self, &[Place::whole(file)])?;
            return Ok(self.relate(&change.targets, change.walk, 1)?.ranked);
        }
        let signals = score::gather(self.snapshot, &[file].into(), &BTreeMap::new())?;
        let weight = if *weights == Weights::CO_CHANGE { 100 } else { 0 };
        let scores = signals.iter().map(|it| u32::try_from(weight * it.co_change).unwrap_or(u32::MAX));
        Ok(rank::best_first(scores.enumerate().filter(|&(other, _)| other != file).collect()))
    }

    /// The number of source files that the impact of `file` reaches, without any limit.
    pub(crate) fn reached_sources(&self, file: FileId) -> Result<usize, Error> {
        let change = Change::of(*self, &[Place::whole(file)])?;
        let (reached, _) = change.walk.finish()?;
        Ok(reached.keys().filter(|it| **it != file).count())
    }

    /// Resolves `spec` to places, and adds each to `answer` as a target. Returns no place if there are too many.
    fn named_places(&self, spec: &str, answer: &mut Answer) -> Result<Vec<Place>, Error> {
        let mut places = self.places(spec)?;
        if places.iter().any(|it| it.file != places[0].file) {
            answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text: self.ambiguity(spec, &places) });
        }
        if places.len() > FILES_MAX as usize {
            answer.reason = format!("{}: name one as PATH:SYMBOL", self.ambiguity(spec, &places));
            places.clear();
        }
        for place in &places {
            answer.hits.push(self.hit(HitKind::Target, place, &self.text(place.file)?, "asked about".to_owned()));
        }
        Ok(places)
    }

    /// Finds and ranks the files that the targets may affect. `walk` follows the confirmed uses. Uses in which only the
    /// name is equal are followed for at most `name_hops` hops.
    fn relate(&self, targets: &[Target], walk: Walk<'_>, name_hops: u32) -> Result<Related, Error> {
        let files = BTreeSet::from_iter(targets.iter().filter_map(|it| it.file));
        let (mut reached, hubs) = walk.finish()?;
        let mut unconfirmed = BTreeMap::new();
        reached.retain(|file, _| !files.contains(file));
        let role = |file: FileId| self.snapshot.files()[file].role;
        for (file, found) in reach::dependants(self.snapshot, targets, name_hops)? {
            // A document has no imports that could confirm a use, so a citation is enough. No hop continues from it.
            if found.hops == 1 && role(file) == Role::Document {
                reached.insert(file, found);
            } else if reached.get(&file).is_none_or(|it| it.hops > found.hops) {
                unconfirmed.insert(file, found);
            }
        }
        let mut signals = score::gather(self.snapshot, &files, &reached)?;
        if targets.iter().all(|it| !it.is_whole) {
            let direct = reached.iter().filter(|(file, it)| it.hops == 1 && role(**file) != Role::Document);
            for (file, _) in direct {
                signals[*file].uses_symbol = true;
            }
        }
        let others = signals.iter().enumerate().filter(|(file, _)| !files.contains(file));
        let mut ranked = rank::best_first(others.map(|(file, it)| (file, it.score(role(file)))).collect());
        let is_source = |file: FileId| Language::of(self.path(file)).is_some();
        let has_history = self.snapshot.changes()?.len() >= COMMITS_MIN;
        let mut kept_sources = 0;
        let similar_max = if files.iter().any(|it| is_source(*it)) { BEST_FILES } else { 0 };
        // Keep a file if it is reached, if it has changed together with a target, or if it is similar and ranks high.
        ranked.retain(|&(file, _)| {
            let file_signals = &signals[file];
            let is_similar = (has_history && file_signals.likeness().is_some())
                || (file_signals.is_twin && role(file) == Role::Test);
            let is_kept = reached.contains_key(&file)
                || file_signals.partner.is_some()
                || (is_similar && kept_sources < similar_max && is_source(file));
            kept_sources += usize::from(is_kept && is_source(file));
            is_kept
        });
        Ok(Related { reached, unconfirmed, hubs, signals, ranked })
    }

    fn related_hit(&self, file: FileId, related: &Related) -> Result<Hit, Error> {
        let signals = &related.signals[file];
        let history = signals
            .partner
            .map(|(target, count)| format!("changed with {} in {}", self.path(target), counted(count, "commit")));
        let Some(reached) = related.reached.get(&file) else {
            let reason = history.unwrap_or_else(|| signals.likeness().unwrap_or_default().to_owned());
            return Ok(self.hit(HitKind::CoChange, &Place::whole(file), &self.text(file)?, reason));
        };
        let mut hit = self.reached_hit(reached)?;
        hit.reason.extend(history.map(|it| format!("; {it}")));
        Ok(hit)
    }

    pub(super) fn reached_hit(&self, reached: &Reached) -> Result<Hit, Error> {
        let (kind, verb) = match self.snapshot.files()[reached.place.file].role {
            Role::Test => (HitKind::Test, "uses"),
            Role::Document => (HitKind::Document, "cites"),
            Role::Code | Role::Other | Role::Generated => (HitKind::Dependant, "uses"),
        };
        let reason = match (&reached.name, reached.through) {
            (Some(name), Some(file)) => format!("{verb} {name} of {}", self.path(file)),
            (Some(name), None) => format!("{verb} {name}, which the change removes"),
            (None, file) => format!("{verb} {}", file.map_or("", |it| self.path(it))),
        };
        Ok(Hit { hops: Some(reached.hops), ..self.hit(kind, &reached.place, &self.text(reached.place.file)?, reason) })
    }

    /// The files that use a place directly.
    pub(super) fn direct_users(&self, place: &Place) -> Result<Vec<Reached>, Error> {
        Ok(reach::dependants(self.snapshot, &[Target::of(self.snapshot, place)?], 1)?.into_values().collect())
    }
}

/// Splits `OLD..NEW` into its two revisions. Returns `None` for any other text, including a path such as `../a`.
pub fn commits_of(target: &str) -> Option<(&str, &str)> {
    target.trim().split_once("..").filter(|(old, new)| !old.ends_with('/') && !new.starts_with('/'))
}
