//! The query `impact`: the files that a change reaches through references, and related files that may need a change.
//!
//! The changed files and symbols are the query's targets.
//!
//! ```text
//!   change ─┬─▶ confirmed_uses: by imports or qualifiers ─▶ score: with history and paths ─▶ hits, tests first
//!           ├─▶ name_matches: only the name is equal ─▶ documents, a warning, and unconfirmed files for verifiers
//!           └─▶ unparsed: files without a parse ─▶ the verdict
//! ```

mod changes;
mod confirmed_uses;
mod name_matches;
mod score;
mod source;
#[cfg(test)]
mod tests;
mod unparsed;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_model::{BrainAnswer, Confidence, Hit, HitKind, Impact, Limit, LimitKind};

use super::rank::{self, RankingWeights};
use crate::error::Error;
use crate::kinds::{FileRole, Language};
use crate::snapshot::FileId;
use crate::view::{CodeLocation, View, bounded, check_question, counted, not_listed, some_of};
use confirmed_uses::{ConfirmedUseWalk, ConfirmedUsers};
pub(super) use name_matches::{ImpactTarget, ReachedFile};
use score::ImpactSignals;
use unparsed::UnparsedFiles;

/// The most files that one answer lists, and that one change may have.
const FILES_MAX: u32 = 1_000;
/// The first source files of an answer, up to this number, are chosen by score alone. A file that is merely similar to
/// a target is listed only if it is among them.
const BEST_FILES: usize = 10;
/// With fewer commits, the ranking cannot choose among files that are merely similar to a target. Of those, only a test
/// that is named like a target is then listed.
const COMMITS_MIN: usize = 30;

/// What has changed.
struct CodeChange<'a> {
    targets: Vec<ImpactTarget>,
    walk: ConfirmedUseWalk<'a>,
    unparsed: UnparsedFiles,
}

impl<'a> CodeChange<'a> {
    fn of(view: View<'a>, locations: &[CodeLocation]) -> Result<CodeChange<'a>, Error> {
        let mut change =
            CodeChange { targets: Vec::new(), walk: ConfirmedUseWalk::new(view), unparsed: UnparsedFiles::default() };
        for location in locations {
            let target = ImpactTarget::of(view.snapshot, location)?;
            change.walk.start(location.file, target.is_whole, |it| name_matches::is_inside(location, it))?;
            change.unparsed.record(
                view.path(location.file),
                &view.text(location.file)?,
                &view.snapshot.extraction(location.file)?,
            );
            change.targets.push(target);
        }
        Ok(change)
    }
}

/// The files that a change may concern.
struct RelatedFiles {
    /// The files that confirmed uses lead to, and the documents that cite a target.
    reached: BTreeMap<FileId, ReachedFile>,
    /// The result of a looser search, which accepts equal names and goes on through hubs. It has only the files that
    /// `reached` lacks, or has with more hops.
    unconfirmed: BTreeMap<FileId, ReachedFile>,
    /// The reached files that have too many users to follow.
    hubs: BTreeSet<FileId>,
    /// The signals of every file in the snapshot, by `FileId`.
    signals: Vec<ImpactSignals>,
    /// The files to list, with their scores, best first.
    ranked: Vec<(FileId, u32)>,
}

impl RelatedFiles {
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
    pub fn impact(&self, request: &Impact) -> Result<BrainAnswer, Error> {
        check_question(&request.target)?;
        let limit = bounded("limit", request.limit, 20, FILES_MAX)?;
        let spec = request.target.trim();
        let mut answer = self.answer(Confidence::Abstain, self.unknown(spec));
        answer.limits.extend(unparsed::unparsed_callers(self.snapshot));
        let commits = commits_of(spec).filter(|_| self.snapshot.find(spec).is_none());
        let CodeChange { targets, walk, unparsed } = match commits {
            Some(RevisionRange { old, new }) => changes::between(self, old, new, &mut answer)?,
            None => CodeChange::of(*self, &self.named_locations(spec, &mut answer)?)?,
        };
        // Each target has added a hit. Without one, the answer already says why there is nothing to follow.
        if answer.hits.is_empty() {
            return Ok(answer);
        }
        // A request with the highest limit also gets the unconfirmed files, which verifiers need.
        let wants_all = request.limit == Some(FILES_MAX);
        let name_hops = if wants_all { name_matches::HOPS_MAX } else { 1 };
        let related = self.find_related(&targets, walk, name_hops)?;
        self.list_related(&related, limit, &mut answer)?;
        if wants_all {
            let hits = related.unconfirmed.values().take(limit).map(|it| self.reached_hit(it));
            answer.unconfirmed = hits.collect::<Result<_, _>>()?;
            let left_out = related.unconfirmed.len().saturating_sub(limit);
            answer.limits.extend(not_listed(left_out, "unconfirmed file", "ask about a smaller change"));
        }
        answer.limits.extend(self.unfollowed_warnings(&related).map(|text| Limit { kind: LimitKind::NamesOnly, text }));
        let has_unfollowed_uses = !related.hubs.is_empty() || related.name_matches().next().is_some();
        answer.verdict = Confidence::Verify;
        answer.reason = format!(
            "references lead to {}, and {} may need a change{}",
            counted(related.reached.len(), "file"),
            counted(related.ranked.len() - related.reached.len(), "related file"),
            if has_unfollowed_uses { "; some uses were not followed" } else { "" }
        );
        let is_named_target = commits.is_none();
        unparsed.add_to(&mut answer, is_named_target);
        Ok(answer)
    }

    /// Adds at most `limit` related files to `answer`, which already has the targets. The tests to run go before the
    /// targets, and the other files after them.
    fn list_related(&self, related: &RelatedFiles, limit: usize, answer: &mut BrainAnswer) -> Result<(), Error> {
        let is_test = |file: FileId| {
            self.snapshot.files()[file].role == FileRole::Test
                && (related.reached.contains_key(&file) || related.signals[file].is_named_alike)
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
            self.snapshot.files()[file].role == FileRole::Code
                && related.reached.get(&file).is_some_and(|it| it.hops == 1)
        };
        let direct = some_of(rest.iter().filter(|(file, _)| is_direct(*file)).map(|(file, _)| self.path(*file)));
        if !direct.is_empty() {
            hint = format!("{hint}; unlisted direct users: {direct}");
        }
        answer.limits.extend(not_listed(rest.len(), "more file", &hint));
        Ok(())
    }

    /// The warnings about uses that the search did not follow.
    fn unfollowed_warnings(&self, related: &RelatedFiles) -> impl Iterator<Item = String> {
        let names = some_of(related.name_matches().map(|it| self.path(it)));
        let hubs = some_of(related.hubs.iter().map(|it| self.path(*it)));
        let texts = [
            (!names.is_empty()).then(|| format!("not followed, because only a name matches in {names}")),
            (!hubs.is_empty()).then(|| format!("not followed beyond {hubs}, which many files use: run all tests")),
            Some("references match by name and import, so what is not listed may still be reached".to_owned()),
        ];
        texts.into_iter().flatten()
    }

    /// The files that a change of `file` may concern, best first. `impact` uses [`RankingWeights::MIXED`].
    pub fn related(&self, file: FileId, weights: &RankingWeights) -> Result<Vec<(FileId, u32)>, Error> {
        if *weights == RankingWeights::MIXED {
            let change = CodeChange::of(*self, &[CodeLocation::whole(file)])?;
            return Ok(self.find_related(&change.targets, change.walk, 1)?.ranked);
        }
        let signals = score::gather(self.snapshot, &[file].into(), &BTreeMap::new())?;
        let weight = if *weights == RankingWeights::CO_CHANGE { 100 } else { 0 };
        let scores =
            signals.iter().map(|file_signals| u32::try_from(weight * file_signals.co_change).unwrap_or(u32::MAX));
        Ok(rank::best_first(scores.enumerate().filter(|&(other, _)| other != file).collect()))
    }

    /// The number of source files that the impact of `file` reaches, without any limit.
    pub(crate) fn reached_sources(&self, file: FileId) -> Result<usize, Error> {
        let change = CodeChange::of(*self, &[CodeLocation::whole(file)])?;
        let reached = change.walk.run()?.reached;
        Ok(reached.keys().filter(|it| **it != file).count())
    }

    /// Resolves `spec` to locations, and adds each to `answer` as a target. Returns none if there are too many.
    fn named_locations(&self, spec: &str, answer: &mut BrainAnswer) -> Result<Vec<CodeLocation>, Error> {
        let mut locations = self.locations(spec)?;
        if locations.iter().any(|it| it.file != locations[0].file) {
            answer.limits.push(Limit { kind: LimitKind::AmbiguousName, text: self.ambiguity(spec, &locations) });
        }
        if locations.len() > FILES_MAX as usize {
            answer.reason = format!("{}: name one as PATH:SYMBOL", self.ambiguity(spec, &locations));
            locations.clear();
        }
        for location in &locations {
            answer.hits.push(self.hit(HitKind::Target, location, &self.text(location.file)?, "asked about".to_owned()));
        }
        Ok(locations)
    }

    /// Finds and ranks the files that the targets may affect. `walk` follows the confirmed uses. Uses in which only the
    /// name is equal are followed for at most `name_hops` hops.
    fn find_related(
        &self,
        targets: &[ImpactTarget],
        walk: ConfirmedUseWalk<'_>,
        name_hops: u32,
    ) -> Result<RelatedFiles, Error> {
        let files = BTreeSet::from_iter(targets.iter().filter_map(|it| it.file));
        let ConfirmedUsers { mut reached, hubs } = walk.run()?;
        let mut unconfirmed = BTreeMap::new();
        reached.retain(|file, _| !files.contains(file));
        let role = |file: FileId| self.snapshot.files()[file].role;
        for (file, found) in name_matches::dependants(self.snapshot, targets, name_hops)? {
            // A document has no imports that could confirm a use, so a citation is enough. No hop continues from it.
            if found.hops == 1 && role(file) == FileRole::Document {
                reached.insert(file, found);
            } else if reached.get(&file).is_none_or(|it| it.hops > found.hops) {
                unconfirmed.insert(file, found);
            }
        }
        let mut signals = score::gather(self.snapshot, &files, &reached)?;
        if targets.iter().all(|it| !it.is_whole) {
            let direct = reached.iter().filter(|(file, found)| found.hops == 1 && role(**file) != FileRole::Document);
            for (file, _) in direct {
                signals[*file].uses_symbol = true;
            }
        }
        let others = signals.iter().enumerate().filter(|(file, _)| !files.contains(file));
        let by_score = rank::best_first(others.map(|(file, signals)| (file, signals.score(role(file)))).collect());
        let is_source = |file: FileId| Language::of(self.path(file)).is_some();
        let has_history = self.snapshot.changes()?.len() >= COMMITS_MIN;
        let mut kept_sources = 0;
        let similar_max = if files.iter().any(|it| is_source(*it)) { BEST_FILES } else { 0 };
        // Keep a file if it is reached, if it has changed together with a target, or if it is similar and ranks high.
        let mut ranked = Vec::new();
        for (file, score) in by_score {
            let file_signals = &signals[file];
            let is_similar = (has_history && file_signals.similarity_reason().is_some())
                || (file_signals.is_named_alike && role(file) == FileRole::Test);
            let is_kept = reached.contains_key(&file)
                || file_signals.partner.is_some()
                || (is_similar && kept_sources < similar_max && is_source(file));
            if is_kept {
                kept_sources += usize::from(is_source(file));
                ranked.push((file, score));
            }
        }
        Ok(RelatedFiles { reached, unconfirmed, hubs, signals, ranked })
    }

    fn related_hit(&self, file: FileId, related: &RelatedFiles) -> Result<Hit, Error> {
        let signals = &related.signals[file];
        let history = signals.partner.map(|partner| {
            format!("changed with {} in {}", self.path(partner.target), counted(partner.commits, "commit"))
        });
        let Some(reached) = related.reached.get(&file) else {
            let reason = history.unwrap_or_else(|| signals.similarity_reason().unwrap_or_default().to_owned());
            return Ok(self.hit(HitKind::CoChange, &CodeLocation::whole(file), &self.text(file)?, reason));
        };
        let mut hit = self.reached_hit(reached)?;
        hit.reason.extend(history.map(|it| format!("; {it}")));
        Ok(hit)
    }

    pub(super) fn reached_hit(&self, reached: &ReachedFile) -> Result<Hit, Error> {
        let (kind, verb) = match self.snapshot.files()[reached.location.file].role {
            FileRole::Test => (HitKind::Test, "uses"),
            FileRole::Document => (HitKind::Document, "cites"),
            FileRole::Code | FileRole::Other | FileRole::Generated => (HitKind::Dependant, "uses"),
        };
        let reason = match (&reached.name, reached.through) {
            (Some(name), Some(file)) => format!("{verb} {name} of {}", self.path(file)),
            (Some(name), None) => format!("{verb} {name}, which the change removes"),
            (None, file) => format!("{verb} {}", file.map_or("", |it| self.path(it))),
        };
        Ok(Hit {
            hops: Some(reached.hops),
            ..self.hit(kind, &reached.location, &self.text(reached.location.file)?, reason)
        })
    }

    /// The files that use a location directly.
    pub(super) fn direct_users(&self, location: &CodeLocation) -> Result<Vec<ReachedFile>, Error> {
        Ok(name_matches::dependants(self.snapshot, &[ImpactTarget::of(self.snapshot, location)?], 1)?
            .into_values()
            .collect())
    }
}

/// The two revisions of `OLD..NEW`.
#[derive(Clone, Copy)]
pub struct RevisionRange<'a> {
    /// The text before the dots.
    pub old: &'a str,
    /// The text after the first two dots.
    pub new: &'a str,
}

/// Splits `OLD..NEW`. Returns `None` for any other text, including a path such as `../a`.
pub fn commits_of(target: &str) -> Option<RevisionRange<'_>> {
    let (old, new) = target.trim().split_once("..")?;
    (!old.ends_with('/') && !new.starts_with('/')).then_some(RevisionRange { old, new })
}
