//! Compares the tests inside Rust's source files, which lie outside the test paths.
//!
//! It also puts the base's tests into the candidate's files, so that the check can run with the old tests too. That
//! works only for the test items at the top level of a file, such as its `mod tests`.

use crate::inline::InlineTests;
use crate::source::TestWeakening;
use crate::syntax::TestLanguage;
use crate::{FileListing, MOVES_TRIED_MAX, TestFiles, lists_dependencies, paths};

/// A source file of the candidate that gets the base's tests.
pub struct RestoredSource<'a> {
    /// Its mode in git.
    pub mode: &'a str,
    /// Its path.
    pub path: &'a [u8],
    /// Its content.
    pub text: String,
}

/// A changed source file that has tests in the base.
struct TestedSource<'a> {
    /// Its path in the base.
    from: &'a str,
    old_tests: InlineTests<'a>,
    /// Its path in the candidate, which differs only if the file has moved.
    to: &'a str,
}

/// A source file with tests that only the candidate has.
struct AddedSource<'a> {
    path: &'a str,
    top_level_tests: Vec<&'a str>,
}

impl<'a> TestFiles<'a> {
    /// Also asks for the blobs of changed Rust source files, to compare their tests. Asks for changed manifests and
    /// lock files too, which [`TestFiles::redefinition`] needs.
    #[must_use]
    pub fn with_sources(mut self) -> TestFiles<'a> {
        let is_source = |path: &&String| path.ends_with(".rs") && !(self.is_test)(path);
        self.sources = self.changed_paths().filter(is_source).cloned().collect();
        let manifests = self.changed_paths().filter(|it| lists_dependencies(it));
        let blobs = self.blobs_of(self.sources.iter().chain(manifests));
        self.unread_blobs.extend(blobs);
        self
    }

    /// Returns the tests inside a file. `None` if the file cannot be read or parsed. A missing file has no tests.
    fn inline_tests(&self, tree: &FileListing<'_>, path: &str) -> Option<InlineTests<'_>> {
        InlineTests::of(if tree.contains_key(path) { self.text(tree, path).ok()? } else { "" })
    }

    fn compare_inline(&self, old: &InlineTests<'_>, from: &str, to: &str) -> Vec<TestWeakening> {
        match self.inline_tests(&self.new, to) {
            Some(new) => self.comparison(TestLanguage::Rust, from, to).weakened(&old.text(), &new.text()),
            None => vec![TestWeakening::change("has changed, and its tests cannot be compared")],
        }
    }

    fn sources_with_tests(&self) -> Vec<TestedSource<'_>> {
        let tests_in = |tree, path| self.inline_tests(tree, path).filter(|it| !it.is_empty());
        let added = self.sources.iter().filter(|it| !self.old.contains_key(*it));
        let mut added =
            Vec::from_iter(added.filter_map(|path| {
                Some(AddedSource { path, top_level_tests: tests_in(&self.new, path)?.top_level() })
            }));
        let mut found = Vec::new();
        for from in &self.sources {
            let Some(old) = tests_in(&self.old, from) else { continue };
            let moved = if self.new.contains_key(from) { None } else { self.take_moved_source(&old, from, &mut added) };
            found.push(TestedSource { from, old_tests: old, to: moved.unwrap_or(from) });
        }
        found
    }

    /// Finds the added file to which the tests of the removed file `from` have moved, and takes it out of `added`.
    /// `None` if no file keeps the tests or has the same name.
    fn take_moved_source<'p>(
        &self,
        old: &InlineTests<'_>,
        from: &str,
        added: &mut Vec<AddedSource<'p>>,
    ) -> Option<&'p str> {
        let top_level = old.top_level();
        let has_same_name = |to: &str| module_name(to) == module_name(from);
        // Files with the same tests come first, and then files with the same name.
        added.sort_by_cached_key(|file| (file.top_level_tests != top_level, !has_same_name(file.path)));
        let mut nearest = added.iter().take(MOVES_TRIED_MAX);
        let kept = nearest.position(|file| self.compare_inline(old, from, file.path).is_empty());
        let at = kept.or_else(|| added.iter().position(|file| has_same_name(file.path)))?;
        Some(added.remove(at).path)
    }

    pub(crate) fn weakened_sources(&self) -> Vec<TestWeakening> {
        let unreadable = self.sources.iter().filter(|path| self.inline_tests(&self.old, path).is_none());
        let mut found = Vec::from_iter(
            unreadable.map(|path| TestWeakening::change("has changed, and its tests cannot be compared").in_file(path)),
        );
        for TestedSource { from, old_tests, to } in self.sources_with_tests() {
            found.extend(self.compare_inline(&old_tests, from, to).into_iter().map(|it| it.in_file(from)));
        }
        found
    }

    /// Whether a source file of the candidate has other tests than in the base.
    pub(crate) fn has_changed_inline_tests(&self) -> bool {
        self.sources_with_tests().iter().any(|TestedSource { old_tests: old, to, .. }| {
            let new = self.inline_tests(&self.new, to).filter(|_| self.new.contains_key(*to));
            !old.top_level().is_empty() && new.is_some_and(|it| it.top_level() != old.top_level())
        })
    }

    /// The source files that must change so that the candidate has exactly the base's tests.
    pub fn restored_sources(&self) -> Vec<RestoredSource<'a>> {
        let tested_sources = self.sources_with_tests();
        let restored = |path: &String| {
            let file = self.new.get(path)?;
            let new = self.inline_tests(&self.new, path)?;
            let tested = tested_sources.iter().find(|source| source.to == path.as_str());
            let old = tested.map(|source| source.old_tests.top_level()).unwrap_or_default();
            (new.top_level() != old).then(|| RestoredSource {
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
    let name = paths::file_name(path.strip_suffix("/mod.rs").unwrap_or(path));
    name.trim_end_matches(".rs")
}
