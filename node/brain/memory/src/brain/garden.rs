//! Answers two requests, neither of which changes a record.
//!
//! `garden` counts what has gone stale in a repository: notes whose code has changed, citations in documents whose
//! target is gone, and drift between the code and the ratified blocks. `fresh_notes` lists the notes whose code is
//! unchanged. A worker asks for them before a run.

use redlatch_brain_model::garden::{FreshNotes, Garden};
use redlatch_brain_model::record::{Record, RecordKind, RecordState};
use redlatch_brain_model::report::{Blocks, Documents};
use redlatch_brain_model::{Block, BrainAnswer, Confidence, ExtractionOutcome, Request, Seek};

use super::recall::truncated;
use super::{Brain, RequestHandler, block_matcher};
use crate::error::Error;
use crate::organism::BrainCaller;

/// The file extensions of the documents that can contain citations.
const MARKDOWN: [&str; 3] = [".md", ".markdown", ".mdx"];
/// The most drifts of one kind that an answer can list.
const DRIFTS_MAX: u32 = 1_000;
/// The most fresh notes in one answer.
const NOTES_MAX: usize = 20;
/// The most bytes of all patterns in one request.
const PATTERN_BYTES_MAX: usize = 64 << 10;

impl Brain<'_> {
    /// Answers with the three counts of what has gone stale. The counts that `known` already has are reused, and the
    /// others are computed. They do not depend on the caller. If computing a count fails, that count stays unknown, and
    /// the answer's reason says why.
    ///
    /// # Errors
    /// If the snapshot is damaged.
    pub fn garden(&self, known: Garden, now_ms: u64) -> Result<BrainAnswer, Error> {
        let caller = BrainCaller::default();
        let handler = RequestHandler { brain: *self, caller: &caller, mission: None, now_ms };
        let mut reason = "`recall notes`, `documents` and `blocks` list what is counted".to_owned();
        let mut count = |known: Option<u32>, what: &str, work: &dyn Fn() -> Result<Option<u32>, Error>| {
            let counted = if known.is_some() { Ok(known) } else { work() };
            match counted {
                Ok(_) | Err(Error::Graph(redlatch_brain_graph::Error::Corrupt)) => counted,
                Err(error) => {
                    reason += &format!("; cannot count the {what}: {error}");
                    Ok(None)
                }
            }
        };
        let garden = Garden {
            stale_notes: count(known.stale_notes, "notes", &|| {
                Ok(handler.notes_in(RecordState::Stale)?.len().try_into().ok())
            })?,
            broken_citations: count(known.broken_citations, "citations", &|| handler.count_citations())?,
            block_drift: count(known.block_drift, "drift", &|| handler.count_drift())?,
        };
        Ok(BrainAnswer { garden: Some(garden), ..self.view.answer(Confidence::Verify, reason) })
    }
}

impl RequestHandler<'_> {
    /// Counts the citations whose target is gone. Fails instead of returning 0 if a document could not be read or the
    /// clone lacks history, because 0 would then be false reassurance.
    fn count_citations(&self) -> Result<Option<u32>, Error> {
        let view = self.brain.view;
        let count = view.documents(&Documents::default())?.truth.map(|it| it.missing);
        let mut failed = view.snapshot.files().iter().filter(|file| file.outcome == ExtractionOutcome::Failed);
        let unread_document = failed.find(|file| MARKDOWN.iter().any(|end| file.path.to_lowercase().ends_with(*end)));
        match (count, unread_document) {
            (Some(0), Some(file)) => Err(Error::Invalid(format!("the brain cannot read {}", file.path))),
            (Some(0), None) if view.snapshot.is_shallow() => Err(Error::Invalid("the clone lacks history".to_owned())),
            _ => Ok(count),
        }
    }

    /// Counts the differences between the code and the ratified blocks. An organism without blocks has no drift. A
    /// clone that knows no blocks cannot tell, so the count fails there.
    fn count_drift(&self) -> Result<Option<u32>, Error> {
        let organism = self.brain.organism;
        match (organism.blocks.is_empty(), organism.is_founded) {
            (true, true) => Ok(Some(0)),
            (true, false) => Err(Error::Invalid("this clone knows no ratified blocks".to_owned())),
            (false, _) => {
                let request = Request::Blocks(Blocks { limit: Some(DRIFTS_MAX) });
                let report = self.brain.answer(&request, self.caller, self.now_ms)?.xray;
                Ok(report.and_then(|it| it.drift.len().try_into().ok()))
            }
        }
    }

    /// The current notes that apply to the caller and are in this state, newest first.
    fn notes_in(&self, state: RecordState) -> Result<Vec<Record>, Error> {
        let loaded = self.load_records()?;
        let mut notes = Vec::new();
        for entry in
            loaded.applicable().rev().filter(|entry| entry.body.kind == RecordKind::Note && loaded.is_current(entry))
        {
            notes.push(loaded.show(entry)?);
        }
        notes.retain(|it| it.state == state);
        Ok(notes)
    }

    /// Lists the fresh notes on the requested paths. Notes on the files that best match the task's words come first.
    pub(super) fn fresh_notes(&self, request: &FreshNotes) -> Result<BrainAnswer, Error> {
        if request.paths.iter().map(|it| it.len() + 1).sum::<usize>() > PATTERN_BYTES_MAX {
            return Err(Error::Invalid(format!("the paths have more than {PATTERN_BYTES_MAX} bytes: name folders")));
        }
        // The paths are patterns, which match files in the same way as the paths of a block.
        let covers = block_matcher(&Block { name: String::new(), paths: request.paths.clone() });
        let mut records = self.notes_in(RecordState::Fresh)?;
        records.retain(|note| note.anchors.iter().any(|anchor| request.paths.is_empty() || covers(&anchor.path)));
        let hits = match self.brain.view.seek(&Seek { words: request.task.clone(), limit: None }) {
            // `seek` refuses an empty or very long task. The notes then stay in their order, newest first.
            Err(error) if error.is_usage() => Vec::new(),
            other => other?.hits,
        };
        records.sort_by_key(|note| {
            let best_rank = hits.iter().position(|hit| note.anchors.iter().any(|it| it.path == hit.anchor.path));
            best_rank.unwrap_or(usize::MAX)
        });
        let mut answer = self.brain.view.answer(Confidence::Verify, "records are claims of their authors");
        answer.limits.extend(truncated(records.len().saturating_sub(NOTES_MAX), "name fewer paths"));
        records.truncate(NOTES_MAX);
        Ok(BrainAnswer { records, ..answer })
    }
}
