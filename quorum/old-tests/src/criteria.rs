//! Chooses the rules and the blobs for the comparison of one landing. Runners and verifiers both use this choice, so
//! they read the same texts and reach the same result.

use crate::dependencies::lists_dependencies;
use crate::guarded::{is_guarded, needs_text};
use crate::{DefiningPaths, PathMatcher, TestFiles};

/// What a check and the feature level say about the comparison of a landing.
#[derive(Clone, Copy)]
pub struct Criteria<'a> {
    /// Matches the check's test paths.
    pub is_test: PathMatcher<'a>,
    /// Matches the check's defining paths.
    pub is_defining: PathMatcher<'a>,
    /// Whether the check compares files outside its test paths. If not, each changed defining path redefines it.
    pub reads_sources: bool,
    /// Whether [`TestFiles::with_level12_rules`] applies.
    pub has_level12_rules: bool,
}

impl<'a> Criteria<'a> {
    /// Whether [`TestFiles::redefinition`] judges a landing that changes these paths. If not, the paths alone decide.
    pub fn compares_definition(&self, changed: &[String]) -> bool {
        changed.iter().any(|it| self.can_redefine(it))
    }

    /// Whether [`TestFiles::guarded`] has anything to judge in a landing that changes these paths.
    pub fn compares_guarded(&self, changed: &[String]) -> bool {
        self.has_level12_rules && changed.iter().any(|it| is_guarded(it))
    }

    /// Like [`TestFiles::new`], but the result has the rules of these criteria, and asks for all blobs that they need.
    pub fn files(self, old: &'a [u8], new: &'a [u8]) -> Option<TestFiles<'a>> {
        let mut files = TestFiles::new(old, new, self.is_test)?;
        files = if self.has_level12_rules { files.with_level12_rules() } else { files.lenient() };
        if self.reads_sources {
            files = files.with_sources();
        }
        let is_requested = |path: &str| self.reads_sources && lists_dependencies(path);
        let is_needed = |path: &str| self.can_redefine(path) || (self.has_level12_rules && needs_text(path));
        let blobs = files.blobs_of(files.changed_paths().filter(|path| is_needed(path) && !is_requested(path)));
        // The last blobs are read first. Huge build files must not use up the limit before the tests are read.
        files.unread_blobs.splice(..0, blobs);
        files.definition = Some(DefiningPaths { is_defining: self.is_defining, compares_texts: self.reads_sources });
        Some(files)
    }

    fn can_redefine(&self, path: &str) -> bool {
        self.reads_sources && (lists_dependencies(path) || (self.has_level12_rules && (self.is_defining)(path)))
    }
}
