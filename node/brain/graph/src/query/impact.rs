//! `impact`: the files that a change reaches through references, and those that usually change with it.

mod changes;
mod reach;

use std::collections::BTreeMap;

use redlatch_brain_model::{Answer, Hit, HitKind, Impact, Limit, LimitKind, Verdict};

use super::rank::{self, ONE, Relation, Weights};
use crate::error::Error;
use crate::kinds::{self, Language, Role};
use crate::snapshot::FileId;
use crate::view::{Place, View, bounded, check_question, counted, some_of};
pub(super) use reach::{Reached, Target};

/// The most files that one answer lists, and that one change may have.
const FILES_MAX: u32 = 1_000;

/// A file that a change may concern.
#[derive(Default)]
struct Related {
    relation: Relation,
    reached: Option<Reached>,
    /// The target with which it has changed most often, and how often.
    partner: Option<(FileId, usize)>,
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
        let targets = match commits_of(spec).filter(|_| self.snapshot.find(spec).is_none()) {
            Some((old, new)) => changes::targets(self, old, new, &mut answer)?,
            None => self.named_targets(spec, &mut answer)?,
        };
        if answer.hits.is_empty() {
            return Ok(answer);
        }
        let related = self.relate(&targets)?;
        let ranked =
            rank::best_first(related.iter().map(|(file, it)| (*file, it.relation.score(&Weights::MIXED))).collect());
        for (file, score) in ranked.iter().take(limit) {
            answer.hits.push(Hit { score: *score, ..self.related_hit(*file, &related[file])? });
        }
        if ranked.len() > limit {
            let text = format!("{} not listed: raise the limit", counted(ranked.len() - limit, "more file"));
            answer.limits.push(Limit { kind: LimitKind::Truncated, text });
        }
        let text = "references match by name and import, so what is not listed may still be reached".to_owned();
        answer.limits.push(Limit { kind: LimitKind::NamesOnly, text });
        let unread = self.unread_sources(&targets);
        let reached = related.values().filter(|it| it.reached.is_some()).count();
        (answer.verdict, answer.reason) = if unread.is_empty() {
            (
                Verdict::Verify,
                format!(
                    "references lead to {}, and history to {} more",
                    counted(reached, "file"),
                    related.len() - reached
                ),
            )
        } else {
            (
                Verdict::Abstain,
                format!("the brain could not read {unread}, so it does not know what the change reaches"),
            )
        };
        Ok(answer)
    }

    fn unread_sources(&self, targets: &[Target]) -> String {
        let files = targets.iter().filter_map(|it| self.snapshot.files().get(it.file?));
        let unread = files.filter(|it| !it.outcome.is_read() && Language::of(&it.path).is_some());
        some_of(unread.map(|it| it.path.as_str()))
    }

    /// The files that a change of `file` may concern, best first. With [`Weights::MIXED`] this is the order of `impact`.
    pub fn related(&self, file: FileId, weights: &Weights) -> Result<Vec<(FileId, u32)>, Error> {
        let related = self.relate(&[Target::of(self.snapshot, &Place::whole(file))?])?;
        Ok(rank::best_first(related.iter().map(|(file, it)| (*file, it.relation.score(weights))).collect()))
    }

    fn named_targets(&self, spec: &str, answer: &mut Answer) -> Result<Vec<Target>, Error> {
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
        places.iter().map(|it| Target::of(self.snapshot, it)).collect()
    }

    fn relate(&self, targets: &[Target]) -> Result<BTreeMap<FileId, Related>, Error> {
        let mut all = BTreeMap::<FileId, Related>::new();
        for (file, reached) in reach::dependants(self.snapshot, targets, reach::HOPS)? {
            let reach = ONE / u64::from(reached.hops * reached.hops);
            let usage =
                if reached.hops == 1 { ONE * u64::from(reached.weight) / u64::from(reached.weight + 48) } else { 0 };
            all.insert(
                file,
                Related {
                    relation: Relation { reach, usage, ..Relation::default() },
                    reached: Some(reached),
                    partner: None,
                },
            );
        }
        let files: Vec<FileId> = targets.iter().filter_map(|it| it.file).collect();
        files.iter().try_for_each(|target| self.add_co_changes(*target, &mut all))?;
        for target in &files {
            all.remove(target);
        }
        let activity = rank::activity(self.snapshot)?;
        let folders: std::collections::BTreeSet<&str> = files.iter().map(|it| kinds::folder(self.path(*it))).collect();
        let stems: std::collections::BTreeSet<&str> =
            files.iter().map(|it| kinds::tested_stem(self.path(*it))).collect();
        for (file, related) in &mut all {
            let path = self.path(*file);
            related.relation.activity = activity[*file];
            related.relation.same_folder = ONE * u64::from(folders.contains(kinds::folder(path)));
            related.relation.twin = ONE * u64::from(stems.contains(kinds::tested_stem(path)));
        }
        for target in &files {
            for link in self.snapshot.dependencies(*target)? {
                let weight = u64::from(link.weight);
                all.entry(link.file).and_modify(|it| it.relation.dependency = ONE * weight / (weight + 24));
            }
        }
        Ok(all)
    }

    fn add_co_changes(&self, target: FileId, all: &mut BTreeMap<FileId, Related>) -> Result<(), Error> {
        let (mut shared, mut total) = (BTreeMap::<FileId, (u64, usize)>::new(), ONE / 2);
        for (age, change) in self.snapshot.changes()?.iter().enumerate().filter(|it| it.1.files.contains(&target)) {
            // A small commit says more about its files.
            let weight = rank::recency(age) * 10 / (change.files.len() as u64 + 8);
            total += weight;
            for file in &change.files {
                let (sum, count) = shared.entry(*file).or_default();
                (*sum, *count) = (*sum + weight, *count + 1);
            }
        }
        for (file, (weight, count)) in shared {
            let (related, share) = (all.entry(file).or_default(), (weight * ONE * ONE / total).isqrt().max(1));
            if share > related.relation.co_change {
                (related.relation.co_change, related.partner) = (share, Some((target, count)));
            }
        }
        Ok(())
    }

    fn related_hit(&self, file: FileId, related: &Related) -> Result<Hit, Error> {
        let history = related
            .partner
            .map(|(target, count)| format!("changed with {} in {}", self.path(target), counted(count, "commit")));
        let Some(reached) = &related.reached else {
            return Ok(self.hit(
                HitKind::CoChange,
                &Place::whole(file),
                &self.text(file)?,
                history.unwrap_or_default(),
            ));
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

/// The two sides of `OLD..NEW`. A path such as `../a` has none.
pub fn commits_of(target: &str) -> Option<(&str, &str)> {
    target.trim().split_once("..").filter(|(old, new)| !old.ends_with('/') && !new.starts_with('/'))
}
