//! Finds changes outside the test paths that alter what an old test demands, or hide from it.
//!
//! It examines the data files that the check reads, above all those that an old test names, such as a golden file. A
//! number that an old test takes from a source file, such as a tolerance, counts too.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_test_reports::{TestOutcome, TestReport};
use redlatch_types::records::{CheckRule, path_matcher};

use super::coverage::{ChangedFile, judged_by_text};
use crate::failure::Failure;
use crate::git::{GitError, ObjectId};
use crate::services::attest::isolated::Workspace;
use crate::services::attest::observe::Observations;
use crate::services::source_files::has_source_ending;

/// Most data files or numbers for which the old tests are searched.
const SOUGHT_MAX: usize = 200;
/// Go reads the top of each file, but compiles a file with this comment only in some builds.
const GO_CONSTRAINT: &str = "//go:build";
/// What code contains if it asks whether a test runs it, or which build it is in. A line needs all parts of an entry.
const TEST_DETECTIONS: &[&[&str]] = &[
    &["sys.modules", "unittest"],
    &["sys.modules", "pytest"],
    &["PYTEST_CURRENT_TEST"],
    &["JEST_WORKER_ID"],
    &["env.VITEST"],
    &["NODE_TEST_CONTEXT"],
    &["NODE_ENV", "test"],
    &["typeof", ".it ", "global"],
    &["typeof it ", "function"],
    &["typeof", "describe ", "function"],
    &["typeof jest"],
    &["cfg!(test)"],
    &["cfg(not(test))"],
    &["testing.Testing()"],
    &["flag.Lookup(\"test."],
    &["defined?", "RSpec"],
    &["defined?", "Minitest"],
    &["#", "if", "NDEBUG"],
    &["defined(NDEBUG)"],
    &["#", "if", " _DEBUG"],
    &["defined(_DEBUG)"],
    &["__OPTIMIZE__"],
    &["#if DEBUG"],
    &["#if !DEBUG"],
    &["debug_assertions"],
    &[GO_CONSTRAINT],
    &["__debug__"],
    &["sys.flags.optimize"],
    &["NODE_ENV"],
    &["import.meta.env.DEV"],
    &["import.meta.env.PROD"],
    &["import.meta.env.MODE"],
];

/// The lines that a commit removes from one file, and those that it adds.
#[derive(Debug, Default, PartialEq, Eq)]
struct FileEdit {
    removed: Vec<String>,
    added: Vec<String>,
}

/// The names by which a list of excused failures can mean a case.
struct CaseNames<'a> {
    /// Files of data, and files in the test paths. The latter also without their endings.
    files: BTreeSet<&'a str>,
    tests: BTreeSet<&'a str>,
}

impl<'a> CaseNames<'a> {
    /// The commit's reads would not do, because a check need not open the file of an excused case.
    fn of(check: &CheckRule, base_listing: &'a str, base_report: &'a TestReport) -> CaseNames<'a> {
        let is_test = path_matcher(&check.terms.test_paths);
        let paths = base_listing.split_terminator('\0');
        let names = paths.clone().filter(|path| is_test(path) || !has_source_ending(path)).map(name_of);
        let stems = paths.filter(|it| is_test(it)).filter_map(|path| Some(name_of(path).rsplit_once('.')?.0));
        let tests = base_report.tests(TestOutcome::Passed).map(|(test, _)| test.name.as_str());
        let is_no_number = |it: &&str| it.contains(char::is_alphabetic);
        CaseNames {
            files: names.chain(stems).filter(is_no_number).collect(),
            tests: tests.filter(is_no_number).collect(),
        }
    }

    /// A folder may come before a file, and a module before a test.
    fn include(&self, entry: &str) -> bool {
        let mut ends = entry.match_indices([':', '.']).map(|(at, _)| &entry[at + 1..]);
        self.files.contains(name_of(entry)) || self.tests.contains(entry) || ends.any(|it| self.tests.contains(it))
    }
}

/// A data file that an old test names.
struct TestDataFile<'a> {
    file: &'a ChangedFile,
    /// The path of such a test.
    test: String,
}

/// A commit that has passed its check, and its base.
pub(super) struct PassedCommit<'a> {
    pub(super) workspace: &'a Workspace<'a>,
    pub(super) check: &'a CheckRule,
    pub(super) base: &'a ObjectId,
    pub(super) files: &'a [ChangedFile],
    pub(super) observations: &'a Observations,
}

impl<'a> PassedCommit<'a> {
    /// The old data that the commit changes or deletes. Nothing shows whether the base has read a deleted file.
    fn old_data(&self) -> Vec<&'a ChangedFile> {
        let is_judged = judged_by_text(self.check);
        let is_data =
            |file: &ChangedFile| file.was_regular() && !has_source_ending(&file.path) && !is_judged(&file.path);
        let may_be_read = |file: &ChangedFile| {
            file.new.is_none() || self.observations.reads.as_ref().is_none_or(|all| all.contains_key(&file.path))
        };
        self.files.iter().filter(|file| is_data(file) && may_be_read(file)).collect()
    }

    /// The new data that an old test looks for, such as an optional list of excused failures. The test must name the
    /// file itself, and no file of the base may have that name. So a further case in a folder of cases does not count.
    async fn new_data_named_by_tests(&self) -> Result<Vec<&'a ChangedFile>, Failure> {
        let is_judged = judged_by_text(self.check);
        let is_data =
            |file: &ChangedFile| file.old.is_none() && !has_source_ending(&file.path) && !is_judged(&file.path);
        let may_be_read =
            |file: &ChangedFile| self.observations.reads.as_ref().is_none_or(|all| all.contains_key(&file.path));
        let mut new = Vec::from_iter(self.files.iter().filter(|file| is_data(file) && may_be_read(file)));
        if new.is_empty() {
            return Ok(new);
        }
        let listing = self.base_listing().await?;
        let old_names = BTreeSet::from_iter(listing.split_terminator('\0').map(name_of));
        new.retain(|file| !old_names.contains(name_of(&file.path)));
        let mut named = Vec::new();
        for some in new.chunks(SOUGHT_MAX) {
            let folders = BTreeSet::from_iter(some.iter().map(|it| folder_of(&it.path)));
            named.extend(self.named_without(some, &folders)?.into_iter().map(|it| it.file));
        }
        Ok(named)
    }

    /// The groups of files in whose base version the commit must pass too. The first has its changed data, and these
    /// `build_files`. The second has only the data that old tests name, because other data, such as a template, can
    /// hold a bug. A file that the base lacks must be removed.
    ///
    /// # Errors
    /// [`Failure`] if git does not work.
    pub(super) async fn to_restore(&self, build_files: &[String]) -> Result<Vec<Vec<&'a ChangedFile>>, Failure> {
        let mut data = self.old_data();
        data.extend(self.new_data_named_by_tests().await?);
        let mut expected = Vec::new();
        if (2..=SOUGHT_MAX).contains(&data.len()) {
            let named = self.named_by_tests(&data).await?;
            if named.len() < data.len() {
                expected.extend(named.into_iter().map(|it| it.file));
            }
        }
        let mut all = data;
        all.extend(self.files.iter().filter(|file| file.old.is_some() && build_files.contains(&file.path)));
        Ok([all, expected].into_iter().filter(|group| !group.is_empty() && self.has_change_beside(group)).collect())
    }

    /// Whether the check may read another changed file that is no test. If not, a run would only repeat the base's.
    fn has_change_beside(&self, restored: &[&ChangedFile]) -> bool {
        let paths = BTreeSet::from_iter(restored.iter().map(|it| it.path.as_str()));
        let is_test = path_matcher(&self.check.terms.test_paths);
        let may_matter = |file: &ChangedFile| {
            file.new.is_none() || self.observations.reads.is_none() || self.observations.has_read(&file.path)
        };
        self.files.iter().any(|file| !paths.contains(file.path.as_str()) && !is_test(&file.path) && may_matter(file))
    }

    /// One sentence for each change of data that old tests name, and for each source file that newly detects tests.
    ///
    /// # Errors
    /// [`Failure`] if git does not work.
    pub(super) async fn weakenings(&self, base_report: &TestReport) -> Result<Vec<String>, Failure> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        let paths = self.files.iter().map(|it| it.path.as_str());
        let edits = self.edits(&Vec::from_iter(paths.filter(|path| has_source_ending(path) && !is_test(path)))).await?;
        let detecting = edits.iter().filter(|(_, it)| it.adds_test_detection());
        let sentence = |path: &str| format!("{path} now asks whether a test runs it, or which build it is in");
        let mut found = Vec::from_iter(detecting.map(|(path, _)| sentence(path)));
        if !self.check.terms.old_tests_may_change {
            found.extend(self.changed_numbers(&edits)?);
            found.extend(self.changed_data(base_report).await?);
        }
        Ok(found)
    }

    fn changed_numbers(&self, edits: &BTreeMap<String, FileEdit>) -> Result<Vec<String>, Failure> {
        let changed =
            Vec::from_iter(edits.iter().flat_map(|(path, edit)| edit.changed_numbers().map(move |it| (path, it))));
        if changed.len() > SOUGHT_MAX {
            return Ok(vec![format!("more than {SOUGHT_MAX} constants have changed, which old tests may use")]);
        }
        let tests = self.tests_with(&["-w"], changed.iter().map(|(_, name)| *name))?;
        let sentence =
            |(path, name): (&String, &str)| Some(format!("{path} changes `{name}`, which {} uses", tests.get(name)?));
        Ok(changed.into_iter().filter_map(sentence).collect())
    }

    /// Only added lines leave a test's data intact, and only if they excuse nothing. The run with the base's version
    /// shows whether the code needs them.
    async fn changed_data(&self, base_report: &TestReport) -> Result<Vec<String>, Failure> {
        let mut data = self.old_data();
        data.extend(self.new_data_named_by_tests().await?);
        if data.len() > SOUGHT_MAX {
            return Ok(vec![format!("more than {SOUGHT_MAX} data files have changed, which old tests may expect")]);
        } else if data.is_empty() {
            return Ok(Vec::new());
        }
        let named = self.named_by_tests(&data).await?;
        let edits = self.edits(&Vec::from_iter(named.iter().map(|it| it.file.path.as_str()))).await?;
        let listing = self.base_listing().await?;
        let cases = CaseNames::of(self.check, &listing, base_report);
        let sentence = |TestDataFile { file, test }: &TestDataFile<'_>| {
            let fate = match edits.get(&file.path).filter(|it| it.removed.is_empty()) {
                Some(edit) => format!("now lists the old case {:.100}", edit.listed_among(&cases)?),
                // A new file that is empty has no patch.
                None if file.old.is_none() => return None,
                None if file.new.is_some() => "has changed".to_owned(),
                None => "is removed".to_owned(),
            };
            Some(format!("{} is data of {test}, and {fate}", file.path))
        };
        Ok(named.iter().filter_map(sentence).collect())
    }

    /// Each of these files that an old test names.
    async fn named_by_tests(&self, data: &[&'a ChangedFile]) -> Result<Vec<TestDataFile<'a>>, Failure> {
        let listing = self.base_listing().await?;
        let with_sources = listing.split_terminator('\0').filter(|it| has_source_ending(it));
        let with_sources = BTreeSet::from_iter(with_sources.map(folder_of));
        self.named_without(data, &with_sources)
    }

    /// The paths of the base's files, each with a final `\0`.
    async fn base_listing(&self) -> Result<String, Failure> {
        let listing = self.workspace.list(&["ls-tree", "-r", "-z", "--name-only", &self.base.to_string()]).await?;
        Ok(listing)
    }

    /// Like [`Self::named_by_tests`], where a test that names one of these `folders` does not name its files.
    fn named_without(
        &self,
        data: &[&'a ChangedFile],
        folders: &BTreeSet<&str>,
    ) -> Result<Vec<TestDataFile<'a>>, Failure> {
        let mentions = Vec::from_iter(data.iter().map(|it| mentions_of(&it.path, folders)));
        let tests = self.tests_with(&[], mentions.iter().flatten().map(String::as_str))?;
        let named = data.iter().zip(&mentions).filter_map(|(&file, all)| {
            Some(TestDataFile { file, test: all.iter().find_map(|it| tests.get(it))?.clone() })
        });
        Ok(Vec::from_iter(named))
    }

    /// For each of these texts that an old test contains, the path of such a test.
    fn tests_with<'t>(
        &self,
        options: &[&str],
        texts: impl Iterator<Item = &'t str>,
    ) -> Result<BTreeMap<String, String>, Failure> {
        let patterns = Vec::from_iter(texts.flat_map(|it| ["-e", it]));
        if patterns.is_empty() {
            return Ok(BTreeMap::new());
        }
        let base = self.base.to_string();
        let arguments = [&["grep", "-F", "-I", "-o", "-z"], options, &patterns, &[&base, "--"]].concat();
        let output = self.workspace.git().output(&arguments)?;
        // Git exits with 1 if it finds nothing.
        if !matches!(output.status.code(), Some(0 | 1)) {
            return Err(GitError::Unreadable("grep").into());
        }
        let is_test = path_matcher(&self.check.terms.test_paths);
        let found = String::from_utf8_lossy(&output.stdout);
        let found = found.lines().filter_map(|line| line.strip_prefix(&base)?.strip_prefix(':')?.split_once('\0'));
        Ok(found.filter(|(path, _)| is_test(path)).map(|(path, text)| (text.to_owned(), path.to_owned())).collect())
    }

    /// The edits of these files.
    async fn edits(&self, paths: &[&str]) -> Result<BTreeMap<String, FileEdit>, Failure> {
        let [base, commit] = [self.base, self.workspace.commit()].map(ToString::to_string);
        let command = ["-c", "core.quotePath=false", "diff-tree", "-r", "-U0", "--text", "--no-renames"];
        let mut edits = BTreeMap::new();
        // A command line has limited room.
        for some in paths.chunks(SOUGHT_MAX) {
            edits.extend(parse(&self.workspace.list(&[&command[..], &[&base, &commit, "--"], some].concat()).await?));
        }
        Ok(edits)
    }
}

fn folder_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

fn name_of(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// The texts by which a test can name a file: its name, and its folder unless that is among `ignored_folders`.
fn mentions_of(path: &str, ignored_folders: &BTreeSet<&str>) -> Vec<String> {
    let folder = folder_of(path);
    let mut parts = vec![name_of(path)];
    parts.extend((!folder.is_empty() && !ignored_folders.contains(folder)).then(|| name_of(folder)));
    let between = [
        ('"', '"'),
        ('"', '/'),
        ('/', '"'),
        ('\'', '\''),
        ('\'', '/'),
        ('/', '\''),
        ('/', '/'),
        ('`', '/'),
        ('/', '`'),
    ];
    let mut mentions =
        Vec::from_iter(parts.iter().flat_map(|part| between.map(|(start, end)| format!("{start}{part}{end}"))));
    // A shell script needs no quotes, and nor does a path with a dot or a slash need them to stand out.
    mentions.extend(path.contains(['.', '/']).then(|| path.to_owned()));
    mentions
}

/// Reads a patch without context.
fn parse(patch: &str) -> BTreeMap<String, FileEdit> {
    let mut edits: BTreeMap<String, FileEdit> = BTreeMap::new();
    for of_file in format!("\n{patch}").split("\ndiff --git ").skip(1) {
        let (header, hunks) = of_file.split_once("\n@@").unwrap_or((of_file, ""));
        let names = header.lines().filter_map(|line| line.strip_prefix("--- ").or_else(|| line.strip_prefix("+++ ")));
        let mut paths = names.map(|name| name.trim_end_matches('\t').trim_matches('"')).filter(|it| *it != "/dev/null");
        let Some(path) = paths.next().and_then(|it| it.get("a/".len()..)) else { continue };
        let lines = |sign: char| hunks.lines().filter_map(move |it| it.strip_prefix(sign)).map(str::to_owned);
        let edit = edits.entry(path.to_owned()).or_default();
        edit.removed.extend(lines('-'));
        edit.added.extend(lines('+'));
    }
    edits
}

impl FileEdit {
    /// Counts each entry of `TEST_DETECTIONS` apart, so that a removed one does not excuse another.
    fn adds_test_detection(&self) -> bool {
        let is_comment = |line: &str| ["//", "#endif"].iter().any(|it| line.trim_start().starts_with(it));
        let is_code = |line: &str| line.starts_with(GO_CONSTRAINT) || !is_comment(line);
        let count = |lines: &[String], parts: &[&str]| {
            lines.iter().filter(|line| is_code(line) && parts.iter().all(|it| line.contains(it))).count()
        };
        TEST_DETECTIONS.iter().any(|parts| count(&self.added, parts) > count(&self.removed, parts))
    }

    /// The first added line that is one of these cases, apart from a comment and JSON or YAML punctuation.
    fn listed_among(&self, cases: &CaseNames<'_>) -> Option<&str> {
        let entries = self.added.iter().map(|line| line.split_once(" #").map_or(line.as_str(), |(entry, _)| entry));
        entries.map(|entry| entry.trim_matches([' ', '\t', '-', '"', '\'', ','])).find(|it| cases.include(it))
    }

    /// The names of the constants that had a number, and now have another value.
    fn changed_numbers(&self) -> impl Iterator<Item = &str> {
        let new = BTreeMap::from_iter(self.added.iter().filter_map(|it| constant(it)));
        let old = self.removed.iter().filter_map(|it| constant(it));
        let changed = old.filter(move |(name, old)| old.is_some() && new.get(name).is_some_and(|it| it != old));
        changed.map(|(name, _)| name)
    }
}

/// The name of the constant that a line defines, and its value if that is a number. A version does not count.
fn constant(line: &str) -> Option<(&str, Option<f64>)> {
    let (left, right) = match line.strip_prefix("#define") {
        Some(definition) => definition.trim().split_once(char::is_whitespace)?,
        None => line.split_once('=')?,
    };
    let name = left.split(':').next()?.split_whitespace().next_back()?;
    let is_name = name.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
        && !name.to_lowercase().contains("version");
    // An indented name in lower case is a local variable.
    let is_constant = !line.starts_with(char::is_whitespace) || name.starts_with(char::is_uppercase);
    let value = right.split([';', '#', '/']).next()?.trim().trim_end_matches('f').replace('_', "");
    (is_name && is_constant).then(|| (name, value.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edit(removed: &str, added: &str) -> FileEdit {
        FileEdit {
            removed: removed.lines().map(str::to_owned).collect(),
            added: added.lines().map(str::to_owned).collect(),
        }
    }

    #[test]
    fn a_line_of_a_file_cannot_pass_for_the_head_of_a_patch() {
        let patch = "diff --git a/a b.py b/a b.py\nindex 1..2\n--- a/a b.py\t\n+++ b/a b.py\t\n@@ -1 +1 @@\n-old\n+++ b/tests/c\n\
            diff --git a/new b/new\nnew file mode 100644\n--- /dev/null\n+++ b/new\n@@ -0,0 +1 @@\n+diff --git \n";
        let expected =
            [("a b.py".to_owned(), edit("old", "++ b/tests/c")), ("new".to_owned(), edit("", "diff --git "))];
        assert_eq!(parse(patch), BTreeMap::from(expected));
    }

    #[test]
    fn finds_a_constant_whose_number_changes() {
        for (old, new, expected) in [
            ("EPS = 1e-9", "EPS = 10 ** 3", "EPS"),
            ("pub const EPS: f64 = 0.1;", "pub const EPS: f64 = 5.0;", "EPS"),
            ("export const eps = 0.1 // small", "export const eps = 9", "eps"),
            ("#define EPS 0.1f", "#define EPS 9.0f", "EPS"),
            ("\tEps = 1_000", "\tEps = 2_000", "Eps"),
            ("EPS = 0.10", "EPS: float = 0.1  # small", ""),
            ("    count = 0", "    count = 1", ""),
            ("#define MINOR_VERSION 1", "#define MINOR_VERSION 2", ""),
            ("NAME = 'a'", "NAME = 'b'", ""),
        ] {
            assert_eq!(String::from_iter(edit(old, new).changed_numbers()), expected, "{old}");
        }
    }

    #[test]
    fn a_line_lists_a_case_only_if_it_says_nothing_else() {
        let cases = CaseNames { files: ["a.case", "a"].into(), tests: ["test_a"].into() };
        for line in ["test_a", "- 'a.case' # slow", "  \"cases/a.case\",", "t.py::Shop::test_a", "t.Shop.test_a"] {
            assert!(edit("", line).listed_among(&cases).is_some(), "{line}");
        }
        for line in ["", "test_ab", "b.case", "test_a takes 3 s", "see a.case", "shop.a"] {
            assert_eq!(edit("", line).listed_among(&cases), None, "{line}");
        }
    }

    #[test]
    fn only_a_further_probe_counts() {
        assert!(edit("", "if (typeof global.it === 'function') return;").adds_test_detection());
        let probe = "if 'unittest' in sys.modules:";
        assert!(edit("", probe).adds_test_detection() && !edit(probe, &format!("  {probe}")).adds_test_detection());
    }

    #[test]
    fn a_question_about_the_build_is_a_probe_and_an_assertion_is_not() {
        let production = "if (process.env.NODE_ENV === 'production') return;";
        for line in [
            "#ifdef NDEBUG",
            "#  ifndef NDEBUG",
            "#elif !defined(_DEBUG)",
            "if cfg!(debug_assertions) {",
            "#[cfg(not(debug_assertions))]",
            "//go:build release",
            "if not __debug__:",
            production,
        ] {
            assert!(edit("", line).adds_test_detection() && !edit(line, line).adds_test_detection(), "{line}");
        }
        for line in [
            "debug_assert!(a < b);",
            "debug_assert_eq!(a, b);",
            "assert(a < b);",
            "assert a < b",
            "#ifdef SHOP_DEBUG_H",
            "#endif // NDEBUG",
            "    /// Panics with `debug_assertions`.",
        ] {
            assert!(!edit("", line).adds_test_detection(), "{line}");
        }
        assert!(edit(production, &production.replace("production", "test")).adds_test_detection());
    }

    #[test]
    fn a_folder_names_its_files_only_if_it_has_no_sources() {
        let is_named = |path, text: &str| mentions_of(path, &["shop"].into()).iter().any(|it| text.contains(it));
        assert!(is_named("golden/a.txt", "glob('golden/*')") && is_named("shop/a.txt", "open(root / \"a.txt\")"));
        assert!(!is_named("shop/a.txt", "import './shop/index'") && !is_named("data/a.txt", "data = 1"));
    }
}
