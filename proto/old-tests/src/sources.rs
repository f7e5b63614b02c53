//! Compares and restores the tests inside Rust's source files, which lie outside the test paths.
//!
//! To *restore* is to put the base's tests into the candidate's file, so that the check can also run with the old
//! tests.
//! Only *outer* tests can be restored: the test items at the top level of a file, such as its `mod tests`.

use crate::inline::InlineTests;
use crate::source::Finding;
use crate::syntax::Language;
use crate::{MOVES_TRIED_MAX, TestFiles, Tree, lists_dependencies, paths};

/// A source file of the candidate that gets the base's tests.
pub struct RestoredSource<'a> {
    /// Its mode in git.
    pub mode: &'a str,
    /// Its path.
    pub path: &'a [u8],
    /// Its content.
    pub text: String,
}

impl<'a> TestFiles<'a> {
    /// Also asks for the blobs of changed Rust source files, to compare their tests. Asks for changed manifests and
    /// lock files too, which [`TestFiles::redefinition`] needs.
    #[must_use]
    pub fn with_sources(mut self) -> TestFiles<'a> {
        let is_source = |it: &&String| it.ends_with(".rs") && !(self.is_test)(it);
        self.sources = self.changed_paths().filter(is_source).cloned().collect();
        let manifests = self.changed_paths().filter(|it| lists_dependencies(it));
        let blobs = self.blobs_of(self.sources.iter().chain(manifests));
        self.unread.extend(blobs);
        self
    }

    /// Returns the tests inside a file. `None` if the file cannot be read or parsed. A missing file has no tests.
    fn inline_tests(&self, tree: &Tree<'_>, path: &str) -> Option<InlineTests<'_>> {
        InlineTests::of(if tree.contains_key(path) { self.text(tree, path).ok()? } else { "" })
    }

    fn compare_inline(&self, old: &InlineTests<'_>, from: &str, to: &str) -> Vec<Finding> {
        match self.inline_tests(&self.new, to) {
            Some(new) => self.comparison(Language::Rust, from != to).weakened(&old.text(), &new.text()),
            None => vec![Finding::change("has changed, and its tests cannot be compared")],
        }
    }

    /// For each changed source file that has tests in the base, returns its path in the base, those tests, and its path
    /// in the candidate. The two paths differ only if the file has moved.
    fn sources_with_tests(&self) -> Vec<(&str, InlineTests<'_>, &str)> {
        let tests_in = |tree, path| self.inline_tests(tree, path).filter(|it| !it.is_empty());
        let added = self.sources.iter().filter(|it| !self.old.contains_key(*it));
        let mut added = Vec::from_iter(added.filter_map(|it| Some((it.as_str(), tests_in(&self.new, it)?.outer()))));
        let mut found = Vec::new();
        for from in &self.sources {
            let Some(old) = tests_in(&self.old, from) else { continue };
            let moved = if self.new.contains_key(from) { None } else { self.take_moved_source(&old, from, &mut added) };
            found.push((from.as_str(), old, moved.unwrap_or(from)));
        }
        found
    }

    /// Finds the added file to which the tests of the removed file `from` have moved, and takes it out of `added`.
    /// `added` has the path and the outer tests of each added file. `None` if no file keeps the tests or has the same
    /// name.
    fn take_moved_source<'p>(
        &self,
        old: &InlineTests<'_>,
        from: &str,
        added: &mut Vec<(&'p str, Vec<&str>)>,
    ) -> Option<&'p str> {
        let outer = old.outer();
        let has_same_name = |to: &str| module_name(to) == module_name(from);
        // Files with the same tests come first, and then files with the same name.
        added.sort_by_cached_key(|(to, tests)| (*tests != outer, !has_same_name(to)));
        let mut nearest = added.iter().take(MOVES_TRIED_MAX);
        let kept = nearest.position(|(to, _)| self.compare_inline(old, from, to).is_empty());
        let at = kept.or_else(|| added.iter().position(|(to, _)| has_same_name(to)))?;
        let (to, _) = added.remove(at);
        Some(to)
    }

    pub(crate) fn weakened_sources(&self) -> Vec<Finding> {
        let unreadable = self.sources.iter().filter(|it| self.inline_tests(&self.old, it).is_none());
        let mut found = Vec::from_iter(
            unreadable.map(|it| Finding::change("has changed, and its tests cannot be compared").of(it)),
        );
        for (from, old, to) in self.sources_with_tests() {
            found.extend(self.compare_inline(&old, from, to).into_iter().map(|it| it.of(from)));
        }
        found
    }

    /// Whether a source file of the candidate has other tests than in the base.
    pub(crate) fn has_changed_inline_tests(&self) -> bool {
        self.sources_with_tests().iter().any(|(_, old, to)| {
            let new = self.inline_tests(&self.new, to).filter(|_| self.new.contains_key(*to));
            !old.outer().is_empty() && new.is_some_and(|it| it.outer() != old.outer())
        })
    }

    /// The source files that must change so that the candidate has exactly the base's tests.
    pub fn restored_sources(&self) -> Vec<RestoredSource<'a>> {
        let old_tests = self.sources_with_tests();
        let restored = |path: &String| {
            let file = self.new.get(path)?;
            let new = self.inline_tests(&self.new, path)?;
            let old = old_tests.iter().find(|(.., to)| to == path).map(|(_, it, _)| it.outer()).unwrap_or_default();
            (new.outer() != old).then(|| RestoredSource {
                mode: file.mode,
                path: file.path,
                text: new.replaced_by(&old),
            })
        };
        self.sources.iter().filter_map(restored).collect()
    }
}

/// `foo` for both `src/foo.rs` and `src/foo/mod.rs`.
fn module_name(path: &str) -> &str {
    let (_, name) = paths::split(path.strip_suffix("/mod.rs").unwrap_or(path));
    name.trim_end_matches(".rs")
}
