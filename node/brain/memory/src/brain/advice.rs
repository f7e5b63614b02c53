//! Answers `seek`, `impact`, `context` and `north`. The snapshot gives the hits, and this module adds the *advice*: the
//! stored records that concern the question or its hits and, for some queries, the blocks and the caller's mission.
//!
//! These records are notes, locks on paths, and the *soul*, which is the handover document that `north` shows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_graph::words;
use redlatch_brain_model::record::{RecordKind, Soul};
use redlatch_brain_model::report::Documents;
use redlatch_brain_model::{BrainAnswer, Context, HitKind, Impact, Limit, LimitKind, North, Seek, Confidence};

use super::recall::{Memory, truncated};
use super::{Call, is_within, members};
use crate::entry::Entry;
use crate::error::Error;

/// The most notes, and the most locks, in one answer.
const RECORDS_MAX: usize = 10;
/// The budget in bytes for a `context` request that sets no budget.
const CONTEXT_BYTES: u32 = 16_000;
/// `seek` shows the notes about this many of its first hits. Any other note is shown only if its words match the
/// question.
const FIRST_HITS: usize = 3;
/// Words that are ignored when a question is matched against notes.
const FILLERS: &str =
    "the and for with that this from are not of to in is it on be an as at by or do how what where when which why we";

/// Says which records a query should show.
#[derive(Default)]
struct Interest<'a> {
    /// The words of the question.
    words: &'a str,
    /// The files whose notes matter, the most important first.
    files: Vec<String>,
    /// The files whose locks matter.
    locked: Vec<String>,
    /// The most bytes for the texts of all notes together. `None` means no limit.
    budget: Option<usize>,
    /// Whether the query is `north`, which also shows the soul and the notes that the latest mission carried forward.
    is_orientation: bool,
}

/// The paths of an answer's hits, with the targets first.
fn paths(answer: &BrainAnswer) -> Vec<String> {
    // An impact lists its tests first, but the notes and locks of its targets matter most.
    let mut hits = Vec::from_iter(&answer.hits);
    hits.sort_by_key(|it| it.kind != HitKind::Target);
    hits.into_iter().map(|it| it.anchor.path.clone()).collect()
}

impl Call<'_> {
    pub(super) fn seek(&self, request: &Seek) -> Result<BrainAnswer, Error> {
        let answer = self.brain.view.seek(request)?;
        let files = paths(&answer).into_iter().take(FIRST_HITS).collect();
        self.advise(answer, &Interest { words: &request.words, files, ..Interest::default() })
    }

    pub(super) fn impact(&self, request: &Impact) -> Result<BrainAnswer, Error> {
        self.advise_on_change(self.brain.view.impact(request)?, None)
    }

    /// Adds the blocks, notes and locks for the answer's hits, and for `new_file`, a file that does not exist yet.
    pub(super) fn advise_on_change(&self, mut answer: BrainAnswer, new_file: Option<&String>) -> Result<BrainAnswer, Error> {
        let files: Vec<String> = new_file.cloned().into_iter().chain(paths(&answer)).collect();
        answer.blocks = self.blocks_of(&files);
        self.advise(answer, &Interest { locked: files.clone(), files, ..Interest::default() })
    }

    pub(super) fn context(&self, request: &Context) -> Result<BrainAnswer, Error> {
        let answer = self.brain.view.context(request)?;
        let used: usize = answer.hits.iter().filter_map(|it| it.data.as_ref()).map(String::len).sum();
        let budget = (request.budget.unwrap_or(CONTEXT_BYTES) as usize).saturating_sub(used);
        let files =
            answer.hits.iter().filter(|it| it.kind == HitKind::Target).map(|it| it.anchor.path.clone()).collect();
        self.advise(answer, &Interest { files, budget: Some(budget), ..Interest::default() })
    }

    pub(super) fn north(&self, request: &North) -> Result<BrainAnswer, Error> {
        let mut answer = self.brain.view.north(request)?;
        let files = paths(&answer);
        answer.blocks = self.blocks_of(&files);
        answer.mission = self.mission.map(|it| format!("{}: {}", it.id, it.position));
        self.advise(
            answer,
            &Interest { words: &request.task, locked: files.clone(), files, budget: None, is_orientation: true },
        )
    }

    fn blocks_of(&self, files: &[String]) -> Vec<String> {
        let blocks = self.brain.organism.blocks.iter();
        blocks.filter(|it| files.iter().map(String::as_str).any(members(it))).map(|it| it.name.clone()).collect()
    }

    /// Adds the locks and notes that `interest` selects, and for `north` the soul. If the answer abstains but a note
    /// matches the words of the question, the verdict becomes `verify`.
    fn advise(&self, mut answer: BrainAnswer, interest: &Interest<'_>) -> Result<BrainAnswer, Error> {
        // The hits need only the snapshot. So if the store is broken, return them with a warning instead of failing.
        let memory = match self.memory() {
            Ok(memory) => memory,
            Err(error) => {
                let text = format!("notes and locks are missing: {error}");
                answer.limits.push(Limit { kind: LimitKind::DegradedPersistence, text });
                return Ok(answer);
            }
        };
        let is_wanted =
            |lock: &&Entry| lock.body.paths.iter().any(|path| interest.locked.iter().any(|it| is_within(it, path)));
        let locks: Vec<&Entry> = current(&memory, RecordKind::Lock).filter(is_wanted).collect();
        let notes = self.ranked_notes(&memory, interest);
        let found = locks.len() + notes.len();
        let mut budget = interest.budget.unwrap_or(usize::MAX);
        let mut fitting = Vec::new();
        for &(_, note) in &notes {
            let bytes = note.body.text.len();
            if fitting.len() < RECORDS_MAX && bytes <= budget {
                budget -= bytes;
                fitting.push(note);
            }
        }
        let shown = locks.into_iter().take(RECORDS_MAX).chain(fitting);
        answer.records = shown.map(|entry| memory.show(entry)).collect::<Result<_, _>>()?;
        answer.limits.extend(truncated(found - answer.records.len(), "list them with recall"));
        if answer.verdict == Confidence::Abstain && notes.iter().any(|(rank, _)| rank.terms > 0) {
            answer.verdict = Confidence::Verify;
            answer.reason = "no file matches, but a note does".to_owned();
            answer.weak_hits.clear();
            // Drop the hit rate: it was measured for `abstain`, and no rate is measured for notes.
            answer.hit_rate = None;
        }
        if interest.is_orientation
            && let Some(soul) = current(&memory, RecordKind::Soul).next()
        {
            self.add_soul(&memory, soul, &mut answer)?;
        }
        Ok(answer)
    }

    /// The notes that matter, best first. Among equal notes the newest is first.
    fn ranked_notes<'m>(&self, memory: &'m Memory<'_>, interest: &Interest<'_>) -> Vec<(Rank, &'m Entry)> {
        let notes: Vec<&Entry> = current(memory, RecordKind::Note).collect();
        if notes.is_empty() {
            return Vec::new();
        }
        let fillers = words::terms(FILLERS);
        let asked: BTreeSet<String> =
            words::terms(interest.words).into_iter().filter(|it| !fillers.contains(it)).collect();
        // A note matches if it has half of the question's terms. Three terms are always enough.
        let needed = asked.len().div_ceil(2).clamp(1, 3);
        // A note without a signature was carried forward by an ended mission. The newest such note has the latest
        // mission as its author.
        let latest_carrying_author = notes.iter().find(|it| it.sealed.is_none()).map(|it| &it.body.author);
        let view = &self.brain.view;
        // Map each file to its position. Collect in reverse, so that a repeated file keeps its first position.
        let files: BTreeMap<&str, usize> =
            interest.files.iter().enumerate().rev().map(|(at, it)| (it.as_str(), at)).collect();
        // The blob ids let a note find its file after a rename.
        let blob_of = |path: &&str| {
            view.snapshot.find(path).map(|it| (view.snapshot.files()[it].blob.to_string(), view.path(it)))
        };
        let blobs: BTreeMap<String, &str> = files.keys().filter_map(blob_of).collect();
        let rank = |note: &Entry| {
            let terms = asked.iter().filter(|it| note.terms().contains(*it)).count();
            // A *pin* is a place in the code that the note is about. Pins of another repository's note do not apply
            // here.
            let pins = note.body.pins.iter().filter(|_| !memory.is_foreign(note) && !files.is_empty());
            let positions = pins.flat_map(|it| it.files(view, &blobs)).filter_map(|it| files.get(it).copied());
            Rank {
                terms: if terms >= needed { terms } else { 0 },
                file: positions.min().map(Reverse),
                is_carried: interest.is_orientation
                    && note.sealed.is_none()
                    && Some(&note.body.author) == latest_carrying_author,
            }
        };
        let mut ranked: Vec<_> = notes.iter().map(|note| (rank(note), *note)).collect();
        ranked.retain(|&(rank, _)| rank != Rank::default());
        ranked.sort_by_key(|&(rank, _)| Reverse(rank));
        ranked
    }

    /// Adds the soul document to `answer`, with counts of its fresh and broken citations. If the document has changed
    /// or is gone since the record `soul` was stored, only that record is added.
    fn add_soul(&self, memory: &Memory<'_>, soul: &Entry, answer: &mut BrainAnswer) -> Result<(), Error> {
        let view = self.brain.view;
        let record = memory.show(soul)?;
        let Some(path) = record.anchors.first().map(|it| it.path.clone()).filter(|_| record.changed.is_empty()) else {
            answer.records.push(record);
            return Ok(());
        };
        let anchor = view.anchor(&path)?;
        let truth = match view.documents(&Documents { path: Some(path), limit: None }) {
            Err(error) if error.is_usage() => None,
            other => other?.truth,
        };
        let truth = truth.unwrap_or_default();
        answer.soul = Some(Soul {
            anchor,
            fresh: truth.fresh,
            changed: truth.changed,
            missing: truth.missing,
            ambiguous: truth.ambiguous,
        });
        Ok(())
    }
}

/// How much a note matters to a query. Ranks compare field by field, in this order. A note with the default rank is
/// not shown.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The number of matching terms.
    terms: usize,
    /// Whether the latest mission has carried it forward.
    is_carried: bool,
    /// The position in `Interest::files` of the first file that the note is about. An earlier file ranks higher.
    file: Option<Reverse<usize>>,
}

/// The records of a kind that apply to the caller and are still valid, newest first.
fn current<'m>(memory: &'m Memory<'_>, kind: RecordKind) -> impl Iterator<Item = &'m Entry> {
    memory.reached().rev().map(|it| &**it).filter(move |it| it.body.kind == kind && memory.is_current(it))
}
