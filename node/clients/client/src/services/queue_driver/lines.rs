//! Caches the changed lines of the last change that the git gate's service has compared.
//!
//! If the branch has not moved, the service needs the same lines twice: to list a landing request, and to build it.

use std::sync::{Mutex, PoisonError};

use redlatch_types::Bytes;
use redlatch_types::records::ChangedLines;

use crate::git::{Git, GitError};

/// The last two commits that were compared, and their changed lines.
#[derive(Default)]
pub(super) struct ChangedLinesCache(Mutex<Option<([Bytes; 2], ChangedLines)>>);

impl ChangedLinesCache {
    /// Like [`Git::changed_lines`]. The result `None` is not cached, because it may be due to a missing file that
    /// arrives later.
    pub(super) fn between(&self, git: &Git, old: &Bytes, new: &Bytes) -> Result<Option<ChangedLines>, GitError> {
        let commits = [old.clone(), new.clone()];
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_ref().is_none_or(|(compared, _)| *compared != commits) {
            *last = git.changed_lines(old, new)?.map(|lines| (commits, lines));
        }
        Ok(last.as_ref().map(|(_, lines)| lines.clone()))
    }
}
