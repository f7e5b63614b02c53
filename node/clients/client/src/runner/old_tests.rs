//! Runs a check again with exactly the base's test files, and compares the old test files with the new ones.

use std::time::Duration;

use redlatch_old_tests::{FILE_BYTES_MAX, TestFiles};
use redlatch_types::Bytes;
use redlatch_types::records::{CheckV1, GateVerdict, OldTestsV1, TestFinding, Text, path_matcher};

use crate::attest::Cache;
use crate::attest::isolated::Workspace;
use crate::escape;
use crate::failure::{Failure, usage};
use crate::git::{Git, GitError, ObjectId};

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

/// What has become of the base's tests, and the log of their run.
type Judged = (Box<OldTestsV1>, Option<Vec<u8>>);

/// Compares and runs the base's tests. `None` unless a changed path is a test path.
///
/// # Errors
/// [`Failure`] if the sandbox does not work.
pub(super) async fn judge(
    workspace: &Workspace<'_>,
    check: &CheckV1,
    (base, changed): (&Bytes, &[String]),
    cache: Cache,
) -> Result<Option<Judged>, Failure> {
    let Some(paths_digest) = check.changed_tests(changed) else {
        return Ok(None);
    };
    let compared = match ObjectId::of_bytes(&base.0) {
        Some((base, _)) => compare(workspace.git(), check, &base, workspace.commit()).await,
        None => Ok((None, None)),
    };
    let (restored, change) =
        compared.unwrap_or_else(|it| (None, Some(format!("the tests cannot be compared: {}", it.text))));
    let mut tests = Box::new(OldTestsV1 {
        paths_digest,
        log_digest_optional: None,
        failure_optional: None,
        change_optional: change.as_deref().map(finding),
    });
    let Some(restored) = restored else {
        return Ok(Some((tests, None)));
    };
    let (receipt, log) = workspace.run_other(&restored, cache).await?;
    let found = receipt.verdict_and_findings;
    tests.log_digest_optional = Some(found.log_digest);
    if found.verdict != GateVerdict::Passed {
        let sentences = || Vec::from_iter(found.findings.iter().map(Text::as_str)).join("; ");
        tests.failure_optional = Some(finding(&failed_tests(&log).unwrap_or_else(sentences)));
    }
    Ok(Some((tests, Some(log))))
}

/// The candidate chooses the names in a sentence, and persons read it in the text that they approve.
fn finding(sentence: &str) -> TestFinding {
    TestFinding::lossy(&escape::line(sentence))
}

/// A child of the candidate with the base's test files, if the base has any. Also the first weakened test.
async fn compare(
    git: &Git,
    check: &CheckV1,
    base: &ObjectId,
    new: &ObjectId,
) -> Result<(Option<ObjectId>, Option<String>), Failure> {
    let mut listings = Vec::new();
    for id in [base, new].map(ToString::to_string) {
        match git.run_limited(&["ls-tree", "-r", "-z", &id], LIST_BYTES_MAX, READ_TIMEOUT).await? {
            (_, true) => return Err(usage("the commit has too many files")),
            (listing, false) => listings.push(listing),
        }
    }
    let is_test = path_matcher(&check.terms.test_paths);
    let mut files = TestFiles::new(&listings[0], &listings[1], &is_test).ok_or(GitError::Unreadable("ls-tree"))?;
    let restored = files.has_old_tests().then(|| restore(git, new, &files.restoring_input())).transpose()?;
    if check.terms.old_tests_may_change {
        return Ok((restored, None));
    }
    while let Some(id) = files.next_blob() {
        let arguments = ["cat-file", "blob", id];
        if let (content, false) = git.run_limited(&arguments, FILE_BYTES_MAX + 1, READ_TIMEOUT).await? {
            files.supply(id, &content);
        }
    }
    Ok((restored, files.weakened()))
}

/// Commits the candidate's files with these changes. The checkout and its index stay as they are.
fn restore(git: &Git, new: &ObjectId, changes: &[u8]) -> Result<ObjectId, GitError> {
    let (folder, parent) = (tempfile::tempdir().map_err(GitError::Start)?, new.to_string());
    let git = git.clone().with("GIT_INDEX_FILE", folder.path().join("index"));
    git.run(&["read-tree", &parent])?;
    git.run_with_input(&["update-index", "-z", "--index-info"], changes)?;
    let tree = git.line(&["write-tree"])?;
    let author = ["-c", "user.name=redlatch", "-c", "user.email=redlatch@invalid"];
    let commit = ["commit-tree", "-p", &parent, "-m", "Restore the base's tests", &tree];
    git.resolve(&git.line(&[&author[..], &commit].concat())?, git.format()?)
}

/// The first lines of a log that name failed tests.
fn failed_tests(log: &[u8]) -> Option<String> {
    let log = crate::logs::without_colours(&String::from_utf8_lossy(log));
    let names_a_test = |line: &&str| {
        let is_total = ["FAILED (", "✖ failing", "BUILD ", "● Console"].iter().any(|it| line.starts_with(it));
        !is_total
            && (FAILURE_STARTS.iter().any(|it| line.starts_with(it))
                || FAILURE_ENDS.iter().any(|it| line.ends_with(it)))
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
        check.terms.test_paths = vec![Text::lossy("tests")];
        for (may_change, change) in [(false, Some("tests/a has changed")), (true, None)] {
            check.terms.old_tests_may_change = may_change;
            let (restored, found) = compare(&git, &check, &base, &new).await.expect("compared");
            assert_eq!((restored.as_ref().map(tree), found.as_deref()), (Some(tree(&expected)), change));
        }
        check.terms.test_paths = vec![Text::lossy("tests/b/c")];
        assert_eq!(compare(&git, &check, &base, &new).await.expect("compared"), (None, None));
    }

    #[test]
    fn names_the_failed_tests_of_a_log() {
        let log = "ok a\n  \x1b[31mFAIL: test_b\x1b[0m\ntest c ... FAILED\nFAILED (failures=1)\n";
        assert_eq!(failed_tests(log.as_bytes()).as_deref(), Some("FAIL: test_b; test c ... FAILED"));
        assert_eq!(failed_tests(b"Segmentation fault"), None);
    }
}
