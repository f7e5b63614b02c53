//! Answers `redlatch brain documents`: checks that the links, paths and symbols that Markdown documents cite still
//! exist, and have not changed since the document last changed.
//!
//! ```text
//!   citation ─▶ today's snapshot ─┬─ one file ──▶ as at the document's last change? ─▶ fresh, changed
//!                                 ├─ several ───▶ ambiguous
//!                                 └─ nothing ───▶ a link, or once in the repository? ─▶ missing, unchecked
//! ```

mod check;
mod history;
#[cfg(test)]
mod tests;

use redlatch_brain_model::report::{CitationFault, CitationProblem, CitationReport, Documents};
use redlatch_brain_model::{BrainAnswer, CitationKind, Confidence, Limit, LimitKind};

use self::check::{CitationChecker, CitationValidity, CitedSymbol};
use self::history::DocumentHistory;
use crate::error::Error;
use crate::kinds::{self, FileRole};
use crate::snapshot::FileId;
use crate::view::{View, bounded, check_question, counted};

/// Documents and folders with these names are skipped by default, because they cite the past on purpose.
const CHANGELOG_NAMES: [&str; 7] =
    ["changelog", "changelogs", "changes", "history", "news", "releases", "release-notes"];

impl View<'_> {
    /// Checks what Markdown documents cite. Changelogs are checked only if the request names them.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is no Markdown document at the path. Other errors if the snapshot or git cannot be
    /// read.
    pub fn documents(&self, request: &Documents) -> Result<BrainAnswer, Error> {
        let limit = bounded("limit", request.limit, 100, 10_000)?;
        let chosen = self.chosen_documents(request.path.as_deref())?;
        let mut truth =
            CitationReport { documents: u32::try_from(chosen.len()).unwrap_or(u32::MAX), ..CitationReport::default() };
        let mut citing = Vec::new();
        for document in chosen {
            let citations = self.snapshot.extraction(document)?.citations;
            if !citations.is_empty() {
                citing.push((document, citations));
            }
        }
        let symbols = citing.iter().flat_map(|(_, citations)| citations).filter(|it| it.kind == CitationKind::Symbol);
        let names = symbols.map(|it| CitedSymbol::parse(&it.text).name).collect();
        let history = DocumentHistory::read(*self, citing.iter().map(|(document, _)| self.path(*document)), names)?;
        let mut checker = CitationChecker::new(*self, history);
        for (document, citations) in &citing {
            for citation in citations {
                match checker.judge(*document, citation)? {
                    CitationValidity::Fresh => truth.fresh += 1,
                    CitationValidity::Unchecked => truth.unchecked += 1,
                    CitationValidity::Invalid { state, reason } => {
                        match state {
                            CitationFault::Missing => truth.missing += 1,
                            CitationFault::Changed => truth.changed += 1,
                            CitationFault::Ambiguous => truth.ambiguous += 1,
                        }
                        let document = self.path(*document).to_owned();
                        let cited = citation.text.clone();
                        truth.findings.push(CitationProblem { state, document, line: citation.line, cited, reason });
                    }
                }
            }
        }
        let mut answer = self.answer(
            Confidence::Verify,
            "only the paths, symbols and links in Markdown are checked, and no other statement",
        );
        truth.findings.sort_by_key(|it| it.state);
        if truth.findings.len() > limit {
            let text = format!(
                "{} not listed: raise the limit, or name a document",
                counted(truth.findings.len() - limit, "finding")
            );
            answer.limits.push(Limit { kind: LimitKind::Truncated, text });
            truth.findings.truncate(limit);
        }
        Ok(BrainAnswer { truth: Some(truth), ..answer })
    }

    /// The Markdown documents at or below `path`, or in the whole repository. A changelog is left out, unless its name
    /// is part of `path`.
    fn chosen_documents(&self, path: Option<&str>) -> Result<Vec<FileId>, Error> {
        if let Some(path) = path {
            check_question(path)?;
        }
        let requested = kinds::join("", path.unwrap_or_default());
        let is_chosen = |id: &FileId| {
            let file = &self.snapshot.files()[*id];
            let relative_path = requested.as_ref().and_then(|requested| {
                file.path
                    .strip_prefix(requested.as_str())
                    .filter(|rest| requested.is_empty() || rest.is_empty() || rest.starts_with('/'))
            });
            let is_changelog = |rest: &str| {
                rest.split('/').any(|part| CHANGELOG_NAMES.contains(&kinds::stem(part).to_lowercase().as_str()))
            };
            file.role == FileRole::Document
                && file.outcome.is_read()
                && check::is_markdown(&file.path)
                && relative_path.is_some_and(|it| !is_changelog(it))
        };
        let chosen: Vec<FileId> = (0..self.snapshot.files().len()).filter(is_chosen).collect();
        // If the path is a file of another format, that is no error. The file just cites nothing that the brain can
        // check.
        let is_file = requested.is_some_and(|it| self.snapshot.find(&it).is_some());
        match path {
            Some(path) if chosen.is_empty() && !is_file => {
                Err(Error::Invalid(format!("the repository has no Markdown document at {path}: check the path")))
            }
            _ => Ok(chosen),
        }
    }
}
