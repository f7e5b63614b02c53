//! Compares the old tests with the new ones, and runs a check again with exactly the base's tests.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use redlatch_old_tests::{Criteria, FILE_BYTES_MAX};
use redlatch_test_reports::{TestOutcome, TestReport};
use redlatch_types::limits::COVERAGE_LEVEL;
use redlatch_types::records::{CheckRule, Text, path_matcher};

use crate::failure::{Culprit, Failure};
use crate::git::{Git, GitError, ObjectId};
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::source_files::has_source_ending;

/// Most bytes of a list of files.
const LIST_BYTES_MAX: u64 = 64 << 20;
/// How long git may take for such a list, or for a file.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// How many failed tests a receipt names.
const NAMED_MAX: usize = 3;
/// How unittest, pytest, Go, TAP, Node.js, Jest, Vitest and mocha begin the line that names a failed test.
const FAILURE_STARTS: [&str; 11] =
    ["FAIL: ", "ERROR: ", "FAILED ", "--- FAIL", "not ok ", "✖ ", "✘ ", "● ", "× ", "FAIL ", "1) "];
/// How cargo, Gradle and Maven end that line.
const FAILURE_ENDS: [&str; 3] = [" FAILED", "<<< FAILURE!", "<<< ERROR!"];

/// What the texts of a commit and its base say. Verifiers compute the same.
#[derive(Default)]
pub(super) struct TextComparison {
    /// Why the commit redefines the check.
    pub(super) redefinition: Option<String>,
    /// How the commit changes packages, CI definitions or the settings of agents.
    pub(super) guarded: Option<String>,
    /// The changed defining paths that are no redefinition if the commit also passes with the base's version of them.
    pub(super) build_files: Vec<String>,
    /// The weakened tests, removals first.
    pub(super) weakenings: Vec<String>,
    /// A child of the commit with the base's tests, if those need a run.
    pub(super) restored: Option<ObjectId>,
}

/// The check, whose test paths also have each `changed` source file that is named like a passed test, such as the
/// `xmltest.cpp` of CTest's `xmltest`. The name must contain "test", because many tests are named after their subject.
pub(super) fn with_reported_tests(check: &CheckRule, report: &TestReport, changed: &[String]) -> CheckRule {
    let passed = report.tests(TestOutcome::Passed).map(|(test, _)| test.name.as_str());
    let names = BTreeSet::from_iter(passed.filter(|it| it.to_lowercase().contains("test")));
    let is_reported =
        |path: &str| Path::new(path).file_stem().and_then(OsStr::to_str).is_some_and(|it| names.contains(it));
    let reported = changed.iter().filter(|path| has_source_ending(path) && is_reported(path));
    let mut check = check.clone();
    check.terms.test_paths.extend(reported.map(|it| Text::lossy(it)));
    check
}

/// Compares the workspace's commit with its base, from which it differs in the `changed` paths.
///
/// # Errors
/// [`Failure`] if this machine fails.
pub(super) async fn compare(
    workspace: &Workspace<'_>,
    check: &CheckRule,
    base: Option<&ObjectId>,
    changed: &[String],
    feature_level: u64,
) -> Result<TextComparison, Failure> {
    let defining = check.first_defining(changed.iter().map(String::as_str));
    let by_paths = TextComparison {
        redefinition: defining.map(|path| format!("{path:.200} defines this check and has changed")),
        ..TextComparison::default()
    };
    let has_tests = check.changed_tests(changed).is_some();
    let is_test = path_matcher(&check.terms.test_paths);
    let is_defining = path_matcher(&check.defining_paths);
    let criteria = Criteria {
        is_test: &is_test,
        is_defining: &is_defining,
        reads_sources: check.reads_sources(),
        has_level12_rules: feature_level >= COVERAGE_LEVEL,
    };
    let has_definition = criteria.compares_definition(changed);
    let has_guarded = criteria.compares_guarded(changed);
    let Some(base) = base.filter(|_| has_tests || has_definition || has_guarded) else {
        return Ok(by_paths);
    };
    match compare_files(workspace.git(), check, criteria, base, workspace.commit(), has_tests).await {
        Ok(compared) if has_definition => Ok(compared),
        Ok(compared) => Ok(TextComparison { redefinition: by_paths.redefinition, ..compared }),
        Err(failure) if failure.culprit() == Culprit::Machine => Err(failure),
        Err(failure) => Ok(TextComparison {
            weakenings: vec![format!("the tests cannot be compared: {}", failure.text)],
            guarded: has_guarded.then(|| "the guarded files cannot be compared".to_owned()),
            ..by_paths
        }),
    }
}

async fn compare_files(
    git: &Git,
    check: &CheckRule,
    criteria: Criteria<'_>,
    base: &ObjectId,
    commit: &ObjectId,
    has_tests: bool,
) -> Result<TextComparison, Failure> {
    let mut listings = Vec::new();
    for id in [base, commit].map(ToString::to_string) {
        let (listing, is_cut) = git.run_limited(&["ls-tree", "-r", "-z", &id], LIST_BYTES_MAX, READ_TIMEOUT).await?;
        if is_cut {
            return Err(Failure::usage("the commit has too many files"));
        }
        listings.push(listing);
    }
    let mut files = criteria.files(&listings[0], &listings[1]).ok_or(GitError::Unreadable("ls-tree"))?;
    while let Some(id) = files.next_blob() {
        let arguments = ["cat-file", "blob", id];
        let (content, is_cut) = git.run_limited(&arguments, FILE_BYTES_MAX + 1, READ_TIMEOUT).await?;
        if !is_cut {
            files.supply(id, &content);
        }
    }
    let mut compared = TextComparison {
        redefinition: files.redefinition(criteria.is_defining),
        guarded: files.guarded(),
        build_files: files.build_files(),
        ..TextComparison::default()
    };
    if has_tests && !check.terms.old_tests_may_change {
        compared.weakenings = files.weakenings();
    }
    if has_tests && files.needs_second_run() {
        let mut changes = files.restoring_input();
        for source in files.restored_sources() {
            changes.extend(git.index_line(source.mode, source.path, source.text.as_bytes())?);
        }
        compared.restored = Some(git.changed_copy(commit, &changes)?);
    }
    Ok(compared)
}

/// What has failed in a run: by its report, or else by its log, or else by its findings.
pub(super) fn failure(run: &CheckRun) -> String {
    let sentences = || Vec::from_iter(run.receipt.plain_findings()).join("; ");
    failed_tests_of(run).unwrap_or_else(sentences)
}

/// The first failed tests of a run: by its report, or else by its log.
pub(super) fn failed_tests_of(run: &CheckRun) -> Option<String> {
    run.observations.failed_tests().or_else(|| failed_tests(&run.log))
}

/// The first lines of a log that name failed tests.
fn failed_tests(log: &[u8]) -> Option<String> {
    let log = crate::logs::without_colours(&String::from_utf8_lossy(log));
    let names_a_test = |line: &&str| {
        let is_total = ["FAILED (", "✖ failing", "BUILD ", "● Console"].iter().any(|it| line.starts_with(it));
        let is_failure =
            FAILURE_STARTS.iter().any(|it| line.starts_with(it)) || FAILURE_ENDS.iter().any(|it| line.ends_with(it));
        is_failure && !is_total
    };
    let mut lines = Vec::from_iter(log.lines().map(str::trim).filter(names_a_test).take(NAMED_MAX));
    lines.dedup();
    (!lines.is_empty()).then(|| lines.join("; "))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::git::ObjectFormat;

    #[tokio::test]
    async fn restores_exactly_the_test_files_of_the_base() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("git");
        let commit = |files: &[(&str, &str)]| {
            git.run(&["rm", "-rq", "--ignore-unmatch", "."]).expect("git");
            for (path, text) in files {
                let path = folder.path().join(path);
                fs::create_dir_all(path.parent().expect("a folder")).expect("made");
                fs::write(path, text).expect("written");
            }
            git.run(&["add", "-A"]).expect("git");
            git.run(&["-c", "user.name=a", "-c", "user.email=a@b", "commit", "-qm", "a"]).expect("git");
            git.resolve("HEAD", ObjectFormat::Sha1).expect("a commit")
        };
        let base = commit(&[("src", "old"), ("tests/a", "old"), ("tests/b", "old")]);
        let expected = commit(&[("src", "new"), ("tests/a", "old"), ("tests/b", "old")]);
        let new = commit(&[("src", "new"), ("tests/a", "new"), ("tests/b/c", "new")]);
        let tree = |id: &ObjectId| git.line(&["rev-parse", &format!("{id}^{{tree}}")]).expect("a tree");
        let mut check = redlatch_kit::journal::unit_check();
        let criteria = Criteria {
            is_test: &|it| it.starts_with("tests/"),
            is_defining: &|_| false,
            reads_sources: false,
            has_level12_rules: true,
        };
        for (may_change, change) in [(false, &["tests/b is removed", "tests/a has changed"][..]), (true, &[])] {
            check.terms.old_tests_may_change = may_change;
            let compared = compare_files(&git, &check, criteria, &base, &new, true).await.expect("compared");
            assert_eq!(compared.restored.as_ref().map(tree), Some(tree(&expected)));
            assert_eq!(compared.weakenings, change);
        }
        let criteria = Criteria { is_test: &|it| it == "tests/b/c", ..criteria };
        let compared = compare_files(&git, &check, criteria, &base, &new, true).await.expect("compared");
        assert_eq!((compared.restored, compared.weakenings.len()), (None, 0));
    }

    #[test]
    fn names_the_failed_tests_of_a_log() {
        let log = "ok a\n  \x1b[31mFAIL: test_b\x1b[0m\ntest c ... FAILED\nFAILED (failures=1)\n";
        assert_eq!(failed_tests(log.as_bytes()).as_deref(), Some("FAIL: test_b; test c ... FAILED"));
        assert_eq!(failed_tests(b"Segmentation fault"), None);
    }
}
