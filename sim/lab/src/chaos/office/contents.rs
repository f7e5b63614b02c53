//! What plain git shows of commits.

use std::collections::BTreeMap;

/// The blob at each path.
pub(in crate::chaos) type Files = BTreeMap<String, String>;

/// What a commit does to one path. `None` means that there is no file.
#[derive(Clone, PartialEq)]
pub(in crate::chaos) struct Edit {
    pub(in crate::chaos) path: String,
    pub(in crate::chaos) old: Option<String>,
    pub(in crate::chaos) new: Option<String>,
}

#[derive(Clone)]
pub(in crate::chaos) struct Commit {
    pub(in crate::chaos) id: String,
    pub(in crate::chaos) edits: Vec<Edit>,
}

impl Commit {
    /// The file that it adds, if it does nothing else.
    pub(in crate::chaos) fn added_file(&self) -> Option<&str> {
        match &self.edits[..] {
            [Edit { path, old: None, .. }] => Some(path),
            _ => None,
        }
    }
}
