//! What plain git shows of commits.

use std::collections::BTreeMap;

/// The blob at each path.
pub(in crate::chaos) type BlobsByPath = BTreeMap<String, String>;

/// What a commit does to one path. `None` means that there is no file.
#[derive(Clone, PartialEq)]
pub(in crate::chaos) struct PathEdit {
    pub(in crate::chaos) path: String,
    pub(in crate::chaos) old: Option<String>,
    pub(in crate::chaos) new: Option<String>,
}

#[derive(Clone)]
pub(in crate::chaos) struct CommitWithEdits {
    pub(in crate::chaos) id: String,
    pub(in crate::chaos) edits: Vec<PathEdit>,
}

impl CommitWithEdits {
    /// The file that it adds, if it does nothing else.
    pub(in crate::chaos) fn added_file(&self) -> Option<&str> {
        match &self.edits[..] {
            [PathEdit { path, old: None, .. }] => Some(path),
            _ => None,
        }
    }
}
