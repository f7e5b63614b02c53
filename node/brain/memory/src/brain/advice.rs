//! Answers `seek`, `impact`, `context` and `north`. The snapshot gives the hits, and this module adds the notes and
//! locks that concern the question or its hits. Some queries also get the blocks, the caller's mission and the
//! handover document (`soul`).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_graph::words;
use redlatch_brain_model::record::{RecordKind, Soul};
use redlatch_brain_model::report::Documents;
use redlatch_brain_model::{BrainAnswer, Confidence, Context, HitKind, Impact, Limit, LimitKind, North, Seek};

use super::recall::{LoadedRecords, truncated};
use super::{RequestHandler, block_matcher, is_within};
use crate::entry::RecordEntry;
use crate::error::Error;

/// The most notes, and the most locks, in one answer.
const RECORDS_MAX: usize = 10;
/// The budget in bytes for a `context` request that sets no budget.
const CONTEXT_BYTES: u32 = 16_000;
/// `seek` shows the notes about this many of its first hits. Any other note is shown only if its words match the
/// question.
const FIRST_HITS: usize = 3;
/// Words that are ignored when a question is matched against notes.
const STOP_WORDS: &str =
    "the and for with that this from are not of to in is it on be an as at by or do how what where when which why we";

/// Says which records a query should show.
#[derive(Default)]
struct RecordFilter<'a> {
    /// The words of the question.
    words: &'a str,
    /// The files whose notes matter, the most important first.
    files: Vec<String>,
    /// The files whose locks matter.
    locked: Vec<String>,
    /// The most bytes for the texts of all notes together. `None` means no limit.
    budget: Option<usize>,
    /// `north` also shows the handover document, and the notes that the latest mission has left.
    is_north: bool,
}

/// The paths of an answer's hits, with the targets first.
fn paths(answer: &BrainAnswer) -> Vec<String> {
    // An impact lists its tests first, but the notes and locks of its targets matter most.
    let mut hits = Vec::from_iter(&answer.hits);
    hits.sort_by_key(|it| it.kind != HitKind::Target);
    hits.into_iter().map(|it| it.anchor.path.clone()).collect()
}

impl RequestHandler<'_> {
    pub(super) fn seek(&self, request: &Seek) -> Result<BrainAnswer, Error> {
        let answer = self.brain.view.seek(request)?;
        let files = paths(&answer).into_iter().take(FIRST_HITS).collect();
        self.add_records(answer, &RecordFilter { words: &request.words, files, ..RecordFilter::default() })
    }

    pub(super) fn impact(&self, request: &Impact) -> Result<BrainAnswer, Error> {
        self.add_blocks_and_records(self.brain.view.impact(request)?, None)
    }

    /// Adds the blocks, notes and locks for the answer's hits, and for `new_file`, a file that does not exist yet.
    pub(super) fn add_blocks_and_records(
        &self,
        mut answer: BrainAnswer,
        new_file: Option<&String>,
    ) -> Result<BrainAnswer, Error> {
        let files: Vec<String> = new_file.cloned().into_iter().chain(paths(&answer)).collect();
        answer.blocks = self.blocks_of(&files);
        self.add_records(answer, &RecordFilter { locked: files.clone(), files, ..RecordFilter::default() })
    }

    pub(super) fn context(&self, request: &Context) -> Result<BrainAnswer, Error> {
        let answer = self.brain.view.context(request)?;
        let used: usize = answer.hits.iter().filter_map(|it| it.data.as_ref()).map(String::len).sum();
        let budget = (request.budget.unwrap_or(CONTEXT_BYTES) as usize).saturating_sub(used);
        let files =
            answer.hits.iter().filter(|it| it.kind == HitKind::Target).map(|it| it.anchor.path.clone()).collect();
        self.add_records(answer, &RecordFilter { files, budget: Some(budget), ..RecordFilter::default() })
    }

    pub(super) fn north(&self, request: &North) -> Result<BrainAnswer, Error> {
        let mut answer = self.brain.view.north(request)?;
        let files = paths(&answer);
        answer.blocks = self.blocks_of(&files);
        answer.mission = self.mission.map(|mission| format!("{}: {}", mission.id, mission.position));
        self.add_records(
            answer,
            &RecordFilter { words: &request.task, locked: files.clone(), files, budget: None, is_north: true },
        )
    }

    fn blocks_of(&self, files: &[String]) -> Vec<String> {
        let blocks = self.brain.organism.blocks.iter();
        blocks
            .filter(|block| files.iter().map(String::as_str).any(block_matcher(block)))
            .map(|it| it.name.clone())
            .collect()
    }

    /// Adds the locks and notes that `filter` selects, and for `north` the handover document. If the answer abstains
    /// but a note matches the words of the question, the verdict becomes `verify`.
    fn add_records(&self, mut answer: BrainAnswer, filter: &RecordFilter<'_>) -> Result<BrainAnswer, Error> {
        // The hits need only the snapshot. So if the store is broken, return them with a warning instead of failing.
        let loaded = match self.load_records() {
            Ok(loaded) => loaded,
            Err(error) => {
                let text = format!("notes and locks are missing: {error}");
                answer.limits.push(Limit { kind: LimitKind::DegradedPersistence, text });
                return Ok(answer);
            }
        };
        let is_wanted =
            |lock: &&RecordEntry| lock.body.paths.iter().any(|path| filter.locked.iter().any(|it| is_within(it, path)));
        let locks: Vec<&RecordEntry> = current(&loaded, RecordKind::Lock).filter(is_wanted).collect();
        let notes = self.ranked_notes(&loaded, filter);
        let found = locks.len() + notes.len();
        let mut budget = filter.budget.unwrap_or(usize::MAX);
        let mut fitting = Vec::new();
        for &RankedNote { note, .. } in &notes {
            let bytes = note.body.text.len();
            if fitting.len() < RECORDS_MAX && bytes <= budget {
                budget -= bytes;
                fitting.push(note);
            }
        }
        let shown = locks.into_iter().take(RECORDS_MAX).chain(fitting);
        answer.records = shown.map(|entry| loaded.show(entry)).collect::<Result<_, _>>()?;
        answer.limits.extend(truncated(found - answer.records.len(), "list them with recall"));
        if answer.verdict == Confidence::Abstain && notes.iter().any(|it| it.rank.terms > 0) {
            answer.verdict = Confidence::Verify;
            answer.reason = "no file matches, but a note does".to_owned();
            answer.weak_hits.clear();
            // Drop the hit rate: it was measured for `abstain`, and no rate is measured for notes.
            answer.hit_rate = None;
        }
        if filter.is_north
            && let Some(soul) = current(&loaded, RecordKind::Soul).next()
        {
            self.add_soul(&loaded, soul, &mut answer)?;
        }
        Ok(answer)
    }

    /// The notes that matter, best first. Among equal notes the newest is first.
    fn ranked_notes<'m>(&self, loaded: &'m LoadedRecords<'_>, filter: &RecordFilter<'_>) -> Vec<RankedNote<'m>> {
        let notes: Vec<&RecordEntry> = current(loaded, RecordKind::Note).collect();
        if notes.is_empty() {
            return Vec::new();
        }
        let stop_words = words::terms(STOP_WORDS);
        let asked: BTreeSet<String> =
            words::terms(filter.words).into_iter().filter(|it| !stop_words.contains(it)).collect();
        // A note matches if it has half of the question's terms. Three terms are always enough.
        let needed = asked.len().div_ceil(2).clamp(1, 3);
        // An ended mission has left each unsigned note. The newest such note has the latest mission as its author.
        let latest_mission = notes.iter().find(|it| it.signed.is_none()).map(|it| &it.body.author);
        let view = &self.brain.view;
        // Map each file to its position. Collect in reverse, so that a repeated file keeps its first position.
        let files: BTreeMap<&str, usize> =
            filter.files.iter().enumerate().rev().map(|(at, it)| (it.as_str(), at)).collect();
        // The blob ids let a note find its file after a rename.
        let blob_of = |path: &&str| {
            view.snapshot.find(path).map(|file| (view.snapshot.files()[file].blob.to_string(), view.path(file)))
        };
        let blobs: BTreeMap<String, &str> = files.keys().filter_map(blob_of).collect();
        let rank = |note: &RecordEntry| {
            let terms = asked.iter().filter(|it| note.terms().contains(*it)).count();
            // The anchors of another repository's note do not apply here.
            let pins = note.body.pins.iter().filter(|_| !loaded.is_from_other_repository(note) && !files.is_empty());
            let positions = pins.flat_map(|it| it.files(view, &blobs)).filter_map(|it| files.get(it).copied());
            NoteRank {
                terms: if terms >= needed { terms } else { 0 },
                file: positions.min().map(Reverse),
                is_from_latest_mission: filter.is_north
                    && note.signed.is_none()
                    && Some(&note.body.author) == latest_mission,
            }
        };
        let mut ranked: Vec<_> = notes.iter().map(|&note| RankedNote { rank: rank(note), note }).collect();
        ranked.retain(|it| it.rank != NoteRank::default());
        ranked.sort_by_key(|it| Reverse(it.rank));
        ranked
    }

    /// Adds the handover document to `answer`, with counts of its fresh and broken citations. If the document has
    /// changed or is gone since the record `soul` was stored, only that record is added.
    fn add_soul(&self, loaded: &LoadedRecords<'_>, soul: &RecordEntry, answer: &mut BrainAnswer) -> Result<(), Error> {
        let view = self.brain.view;
        let record = loaded.show(soul)?;
        let Some(path) = record.anchors.first().map(|it| it.path.clone()).filter(|_| record.changed.is_empty()) else {
            answer.records.push(record);
            return Ok(());
        };
        let anchor = view.anchor(&path)?;
        let citations = match view.documents(&Documents { path: Some(path), limit: None }) {
            Err(error) if error.is_usage() => None,
            other => other?.truth,
        };
        let citations = citations.unwrap_or_default();
        answer.soul = Some(Soul {
            anchor,
            fresh: citations.fresh,
            changed: citations.changed,
            missing: citations.missing,
            ambiguous: citations.ambiguous,
        });
        Ok(())
    }
}

struct RankedNote<'a> {
    rank: NoteRank,
    note: &'a RecordEntry,
}

/// How much a note matters to a query. Ranks compare field by field, in this order. A note with the default rank is
/// not shown.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct NoteRank {
    /// The number of matching terms.
    terms: usize,
    is_from_latest_mission: bool,
    /// The position in `RecordFilter::files` of the first file that the note is about. An earlier file ranks higher.
    file: Option<Reverse<usize>>,
}

/// The records of a kind that apply to the caller and are still valid, newest first.
fn current<'m>(loaded: &'m LoadedRecords<'_>, kind: RecordKind) -> impl Iterator<Item = &'m RecordEntry> {
    loaded.applicable().rev().map(|it| &**it).filter(move |entry| entry.body.kind == kind && loaded.is_current(entry))
}
