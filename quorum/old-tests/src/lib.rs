//! `redlatch-old-tests` finds out whether a change removes, changes or skips an old test.
//!
//! ```text
//!   two listings of git ─▶ TestFiles ─▶ next_blob, supply ─▶ weakenings: sentences for persons
//! ```
//!
//! The old tests are those of the base. The caller passes git's file listings of base and candidate, and then supplies
//! the content of each blob that `TestFiles` asks for.
//!
//! Runners sign the result, and verifiers compute it again. The crate does no I/O and runs no test. A test that it does
//! not understand counts as weakened. docs/guides/tests.md lists the rules, and what they cannot see.

#![forbid(unsafe_code)]

mod additions;
mod build_scripts;
mod builds;
mod calls;
mod chains;
mod ci;
mod criteria;
mod dependencies;
mod descriptions;
mod growth;
mod guarded;
mod indented;
mod inline;
mod insertions;
mod line_stubs;
mod locks;
mod manifests;
mod matching;
mod paths;
mod quotes;
mod rebindings;
mod requirements;
mod source;
mod sources;
mod stubs;
mod syntax;
mod tables;
#[cfg(test)]
mod tests;
mod versions;

use std::collections::BTreeMap;

pub use criteria::Criteria;
pub use dependencies::lists_dependencies;
pub use guarded::is_guarded;
use source::{SourceComparison, TestWeakening};
pub use sources::RestoredSource;
use syntax::TestLanguage;

/// Most bytes of a test file that is compared.
pub const FILE_BYTES_MAX: u64 = 1 << 20;
/// Most bytes of all files that are compared.
const BYTES_MAX: usize = 16 << 20;
/// Most changed files whose content is requested, and most old test files that may change or move.
const FILES_MAX: usize = 2_000;
/// Most added files with which one removed file is compared, to find out whether it has only moved.
const MOVES_TRIED_MAX: usize = 4;

/// An entry of `git ls-tree`.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ListedFile<'a> {
    mode: &'a str,
    id: &'a str,
    path: &'a [u8],
}

/// Files by path.
type FileListing<'a> = BTreeMap<String, ListedFile<'a>>;

/// Parses entries of the form `MODE TYPE ID\tPATH\0`.
fn parse_listing(listing: &[u8]) -> Option<FileListing<'_>> {
    let entries = listing.split(|it| *it == 0).filter(|it| !it.is_empty());
    let files = entries.map(|entry| {
        let (metadata, path) = entry.split_at(entry.iter().position(|it| *it == b'\t')?);
        let mut fields = str::from_utf8(metadata).ok()?.split(' ');
        let path = &path[1..];
        let mode = fields.next()?;
        let id = fields.nth(1)?;
        let name = str::from_utf8(path).map_or_else(|_| path.escape_ascii().to_string(), str::to_owned);
        Some((name, ListedFile { mode, id, path }))
    });
    files.collect()
}

/// Tells whether a path is among some patterns.
pub type PathMatcher<'a> = &'a (dyn Fn(&str) -> bool + Sync);

/// The paths that determine what a check does.
#[derive(Clone, Copy)]
struct DefiningPaths<'a> {
    is_defining: PathMatcher<'a>,
    /// If not, each change of such a path redefines the check.
    compares_texts: bool,
}

/// The test files of a base and of a candidate.
pub struct TestFiles<'a> {
    old: FileListing<'a>,
    new: FileListing<'a>,
    is_test: PathMatcher<'a>,
    is_lenient: bool,
    has_level12_rules: bool,
    /// [`Criteria::files`] sets it.
    definition: Option<DefiningPaths<'a>>,
    changed_tests: Vec<String>,
    /// The Rust source files outside the test paths that differ. They can contain inline tests.
    sources: Vec<String>,
    /// Ids of the blobs that are still to be read.
    unread_blobs: Vec<&'a str>,
    /// The blobs that are text, with `\n` as the end of each line.
    texts: BTreeMap<&'a str, String>,
    supplied_bytes: usize,
}

impl<'a> TestFiles<'a> {
    /// Reads what `git ls-tree -r -z` prints for the base and for the candidate. `None` if a listing is malformed.
    pub fn new(old: &'a [u8], new: &'a [u8], is_test: &'a (dyn Fn(&str) -> bool + Sync)) -> Option<TestFiles<'a>> {
        let mut files = TestFiles {
            old: parse_listing(old)?,
            new: parse_listing(new)?,
            is_test,
            is_lenient: false,
            has_level12_rules: false,
            definition: None,
            changed_tests: Vec::new(),
            sources: Vec::new(),
            unread_blobs: Vec::new(),
            texts: BTreeMap::new(),
            supplied_bytes: 0,
        };
        files.changed_tests = files.changed_paths().filter(|it| is_test(it)).cloned().collect();
        let is_in_both = |path: &str| files.old.contains_key(path) && files.new.contains_key(path);
        files.unread_blobs = files
            .blobs_of(files.changed_tests.iter().filter(|path| paths::language(path).is_some() || is_in_both(path)));
        Some(files)
    }

    /// Accepts more harmless changes, such as further assertions. Verifiers below feature level 11 would reject them.
    #[must_use]
    pub fn lenient(self) -> TestFiles<'a> {
        TestFiles { is_lenient: true, ..self }
    }

    /// Adds the rules of feature level 12, on which verifiers of lower levels would disagree.
    #[must_use]
    pub fn with_level12_rules(mut self) -> TestFiles<'a> {
        let is_new_ruby = |path: &&String| line_stubs::is_ruby(path) && !self.old.contains_key(*path);
        let blobs = self.blobs_of(self.changed_tests.iter().filter(is_new_ruby));
        self.unread_blobs.extend(blobs);
        TestFiles { has_level12_rules: true, ..self.lenient() }
    }

    fn changed_paths(&self) -> impl Iterator<Item = &String> {
        let all = self.old.keys().chain(self.new.keys().filter(|it| !self.old.contains_key(*it)));
        all.filter(|path| self.old.get(*path) != self.new.get(*path))
    }

    /// Returns the blob ids of both versions of these files. Only regular files (mode `100…`) count, because links and
    /// submodules have no text.
    fn blobs_of<'p>(&self, paths: impl Iterator<Item = &'p String>) -> Vec<&'a str> {
        let files = paths.take(FILES_MAX).flat_map(|path| self.old.get(path).into_iter().chain(self.new.get(path)));
        files.filter(|it| it.mode.starts_with("100")).map(|it| it.id).collect()
    }

    /// Whether the base has a test file.
    pub fn has_old_tests(&self) -> bool {
        self.old_tests_in("").next().is_some()
    }

    /// Whether the check must also run with the base's tests. Call this after the last blob is supplied.
    pub fn needs_second_run(&self) -> bool {
        (self.has_old_tests() && !self.changed_tests.is_empty()) || self.has_changed_inline_tests()
    }

    /// Input for `git update-index -z --index-info` that gives the candidate exactly the base's test files.
    pub fn restoring_input(&self) -> Vec<u8> {
        let line =
            |mode: &str, file: &ListedFile| [format!("{mode} {}\t", file.id).as_bytes(), file.path, b"\0"].concat();
        // The mode 0 removes a file from the index.
        let removed = self.changed_tests.iter().filter_map(|it| self.new.get(it)).map(|it| line("0", it));
        let restored = self.changed_tests.iter().filter_map(|it| self.old.get(it)).map(|file| line(file.mode, file));
        removed.chain(restored).flatten().collect()
    }

    /// Returns the id of the next blob that [`TestFiles::weakenings`] needs. The caller supplies the blob unless it
    /// exceeds [`FILE_BYTES_MAX`]. `None` if no blob is left, or if the supplied blobs have reached the total limit.
    pub fn next_blob(&mut self) -> Option<&'a str> {
        self.unread_blobs.pop().filter(|_| self.supplied_bytes < BYTES_MAX)
    }

    /// Stores the content of a blob, unless it is binary.
    pub fn supply(&mut self, id: &'a str, content: &[u8]) {
        self.supplied_bytes += content.len();
        if let Some(text) = str::from_utf8(content).ok().filter(|it| !it.contains('\0')) {
            self.texts.insert(id, text.replace("\r\n", "\n"));
        }
    }

    /// The first of the [`TestFiles::weakenings`].
    pub fn weakened(&self) -> Option<String> {
        self.weakenings().into_iter().next()
    }

    /// Returns a sentence for each old test that the candidate removes, changes or can skip. With
    /// [`TestFiles::lenient`], removals come first. Without it, the list is not complete, and its first sentence is
    /// exactly the one that feature level 10 reports.
    pub fn weakenings(&self) -> Vec<String> {
        let (old, mut added): (Vec<&String>, Vec<&String>) =
            self.changed_tests.iter().partition(|it| self.old.contains_key(*it));
        if old.len() > FILES_MAX {
            return vec![format!("more than {FILES_MAX} old test files have changed")];
        }
        let mut found =
            Vec::from_iter(added.iter().filter_map(|path| Some(self.weakening_by_settings(path)?.in_file(path))));
        for path in old {
            if self.new.contains_key(path) {
                found.extend(self.compare(path, path).into_iter().map(|it| it.in_file(path)));
            } else {
                found.extend(self.match_moved_file(path, &mut added));
            }
        }
        found.extend(
            added.iter().filter_map(|path| Some(TestWeakening::change(self.switches_off(path)?).in_file(path))),
        );
        found.extend(added.iter().flat_map(|path| self.stubs_of_new_file(path).into_iter().map(|it| it.in_file(path))));
        found.extend(self.weakened_sources());
        if self.is_lenient {
            found.sort_by_key(|it| !it.is_removal);
        }
        found.into_iter().map(|it| it.text).collect()
    }

    /// The comparison of the base's file at `from` with the candidate's file at `to`.
    fn comparison(&self, language: TestLanguage, from: &str, to: &str) -> SourceComparison {
        SourceComparison {
            language,
            is_moved: from != to,
            is_lenient: self.is_lenient,
            has_level12_rules: self.has_level12_rules,
        }
    }

    fn old_tests_in<'s>(&'s self, folder: &'s str) -> impl Iterator<Item = &'s String> {
        let from = self.old.range(folder.to_owned()..).map(|(path, _)| path);
        from.take_while(move |it| it.starts_with(folder)).filter(|it| (self.is_test)(it))
    }

    /// Returns the supplied text of a file. The error is the end of a sentence about the file.
    fn text(&self, tree: &FileListing<'_>, path: &str) -> Result<&str, String> {
        let file = tree.get(path).filter(|it| it.mode.starts_with("100"));
        let text = file.and_then(|it| self.texts.get(it.id)).map(String::as_str);
        text.ok_or_else(|| "is binary or too large to compare".to_owned())
    }

    /// Lists the ways in which the candidate's file at `to` is weaker than the base's file at `from`.
    fn compare(&self, from: &str, to: &str) -> Vec<TestWeakening> {
        let (Some(old), Some(new)) = (self.old.get(from), self.new.get(to)) else {
            return Vec::new();
        };
        if old.mode != new.mode {
            return vec![TestWeakening::change("has another mode")];
        }
        if old.id == new.id {
            return Vec::new();
        }
        let (old, new) = match (self.text(&self.old, from), self.text(&self.new, to)) {
            (Ok(old), Ok(new)) => (old, new),
            (Err(why), _) | (_, Err(why)) => return vec![TestWeakening::change(why)],
        };
        let mut found = match paths::language(from) {
            // A Java class has the name of its file, so a renamed file may rename its class too.
            Some(TestLanguage::Java) => {
                let old_class = paths::file_stem(from);
                let new_class = paths::file_stem(to);
                let renamed = old.replace(old_class, new_class);
                self.comparison(TestLanguage::Java, from, to).weakened(&renamed, new)
            }
            Some(language) => self.comparison(language, from, to).weakened(old, new),
            None if self.keeps_lines(from, old, new) => Vec::new(),
            None => vec![TestWeakening::change("has changed")],
        };
        found.extend(self.added_stubs(from, old, new));
        found
    }

    /// Whether a file that is not compared by statements (test data, or a test in another language) has kept its
    /// content. Empty lines, trailing white space and the layout of JSON may change. If lenient, tests may be added.
    fn keeps_lines(&self, path: &str, old: &str, new: &str) -> bool {
        let lines = |text| Vec::from_iter(str::lines(text).map(str::trim_end).filter(|it| !it.is_empty()));
        let is_json = paths::extension_of(path) == "json";
        let json =
            |text| Some(syntax::flatten(&syntax::parse(text, TestLanguage::JavaScript).filter(|_| is_json)?, None));
        lines(old) == lines(new)
            || json(old).is_some_and(|it| Some(it) == json(new))
            || self.is_lenient && indented::is_known(path) && indented::only_adds_tests(path, &lines(old), &lines(new))
            || self.has_level12_rules && additions::only_adds(path, &lines(old), &lines(new))
    }

    /// Handles an old test file `from` that the candidate lacks. If the file has moved to a path in `added` without any
    /// weakening, takes that path out of `added`, and returns nothing. Otherwise returns what is wrong with the
    /// most likely move, or reports the file as removed.
    fn match_moved_file(&self, from: &str, added: &mut Vec<&String>) -> Vec<TestWeakening> {
        let id = |tree: &FileListing<'a>, path: &str| tree.get(path).map(|it| it.id);
        // `false` sorts first. So prefer the same content, then the same name, then a path that test tools still find.
        let distance = |to: &str| {
            let has_other_content = id(&self.old, from) != id(&self.new, to);
            let has_other_name = paths::file_name(from) != paths::file_name(to);
            let loses_test_naming = !paths::keeps_test_naming(from, to);
            (has_other_content, has_other_name, loses_test_naming)
        };
        let mut nearest = Vec::from_iter(added.iter().enumerate().map(|(at, to)| (distance(to), at)));
        nearest.sort_unstable();
        let mut found = None;
        for ((_, has_other_name, _), at) in nearest.into_iter().take(MOVES_TRIED_MAX) {
            let to = added[at];
            let changes = self.compare(from, to);
            if changes.is_empty() && self.stays_discoverable(from, to) {
                added.remove(at);
                return Vec::new();
            } else if changes.is_empty() {
                found.get_or_insert(vec![TestWeakening::removal(format!(
                    "{from} has moved to {to}, where it may no longer run"
                ))]);
            } else if !has_other_name {
                let moved = format!("{from}, moved to {to},");
                found.get_or_insert(changes.into_iter().map(|it| it.in_file(&moved)).collect());
            }
        }
        found.unwrap_or_else(|| vec![TestWeakening::removal(format!("{from} is removed"))])
    }

    /// Whether the usual test tools still find a file that has moved.
    fn stays_discoverable(&self, from: &str, to: &str) -> bool {
        let old_folder = paths::folder_of(from);
        let folder = paths::folder_of(to);
        let name = paths::file_name(to);
        let old_root = paths::test_root(from);
        let root = paths::test_root(to);
        let language = paths::language(from);
        // The file has the same path below its test root, and no file is left below the old root.
        let is_root_renamed = old_folder.strip_prefix(old_root) == folder.strip_prefix(root)
            && self.new.range(old_root.to_owned()..).next().is_none_or(|(path, _)| !path.starts_with(old_root));
        // The new folder has an old test with the same kind of name, so the tools already search that folder.
        let has_peer = || {
            self.old_tests_in(folder)
                .any(|test| paths::folder_of(test) == folder && paths::keeps_test_naming(from, test))
        };
        let is_package = || {
            let mut folders = to.match_indices('/').filter(|(at, _)| *at >= root.len());
            folders.all(|(at, _)| self.new.contains_key(&format!("{}/__init__.py", &to[..at])))
        };
        // pytest searches all folders, but unittest searches only packages, and mocha and cargo only one folder.
        let is_searched = || match language {
            Some(TestLanguage::Python) => {
                is_package() || self.text(&self.old, from).is_ok_and(|it| !it.contains("TestCase"))
            }
            Some(TestLanguage::JavaScript) => {
                let is_of_mocha = matches!(root.rsplit('/').nth(1), Some("test" | "spec"));
                let is_named_test = name.contains(".test.") || name.contains(".spec.");
                (is_named_test && !is_of_mocha) || root.ends_with("__tests__/") || has_peer()
            }
            Some(TestLanguage::Rust) => folder == root || has_peer(),
            Some(TestLanguage::Go | TestLanguage::Java) => true,
            None => old_folder.rsplit('/').nth(1) == folder.rsplit('/').nth(1),
        };
        let is_same_root = old_root == root || language == Some(TestLanguage::Go);
        if !paths::keeps_test_naming(from, to) {
            return false;
        }
        old_folder == folder || (is_root_renamed && self.is_root_found(from, to)) || (is_same_root && is_searched())
    }

    /// Whether the test tools find a renamed test root at its new path. Some tools look only for a folder with a
    /// fixed name beside their manifest, such as `tests/` beside `Cargo.toml`.
    fn is_root_found(&self, from: &str, to: &str) -> bool {
        let old_root = paths::test_root(from);
        let root = paths::test_root(to);
        let language = paths::language(from);
        let is_beside = |name: &str, manifests: &str| {
            let project = root.strip_suffix(name).filter(|parent| parent.is_empty() || parent.ends_with('/'));
            project.is_some_and(|project| {
                manifests.split(' ').any(|file| self.new.contains_key(&format!("{project}{file}")))
            })
        };
        match language {
            Some(TestLanguage::Rust) => is_beside("tests/", "Cargo.toml"),
            Some(TestLanguage::Java) => is_beside("src/test/", "pom.xml build.gradle build.gradle.kts"),
            Some(TestLanguage::JavaScript) => {
                old_root.rsplit('/').nth(1).is_some_and(|name| is_beside(&format!("{name}/"), "package.json"))
            }
            Some(TestLanguage::Python | TestLanguage::Go) | None => true,
        }
    }

    /// Returns a weakening if an added file, such as `pytest.ini` or `conftest.py`, can change how the old tests of its
    /// folder run.
    fn weakening_by_settings(&self, path: &str) -> Option<TestWeakening> {
        let folder = paths::folder_of(path);
        let name = paths::file_name(path);
        if paths::is_settings(path) {
            if paths::is_data(folder) {
                return None;
            }
            let folder = if name == "go.mod" { folder } else { paths::test_root(path) };
            let is_affected = |test: &String| !test.contains("testdata/") && self.new.contains_key(test);
            return self
                .old_tests_in(folder)
                .any(is_affected)
                .then(|| TestWeakening::change("is new, and can switch off old tests"));
        }
        let language = paths::language(path).filter(|_| matches!(name, "conftest.py" | "__init__.py"))?;
        // If its folder has no old tests, the file is harmless.
        self.old_tests_in(folder).next()?;
        match self.text(&self.new, path) {
            Ok(text) => self.comparison(language, path, path).weakened("", text).into_iter().next(),
            Err(why) => Some(TestWeakening::change(why)),
        }
    }

    /// Says how an added file can switch off old tests that run in the same process. `None` if it cannot.
    fn switches_off(&self, path: &str) -> Option<String> {
        let language = paths::language(path)?;
        let folder = paths::folder_of(path);
        let is_affected = |test: &String| match language {
            TestLanguage::Go => paths::folder_of(test) == folder,
            // Cargo starts a process for each file.
            TestLanguage::Rust => false,
            _ => paths::language(test) == Some(language),
        };
        let comparison = self.comparison(language, path, path);
        let found = match self.text(&self.new, path) {
            Ok(text) => comparison.switches_off(text)?,
            Err(why) => why,
        };
        self.old_tests_in("").any(is_affected).then_some(found)
    }
}
