//! Finds a changed script that a check runs in order to start its tests. By changing such a script, a commit could make
//! the check pass without testing anything. `judge` calls this module after a check has passed.
//!
//! The sandbox shows which files a run reads, and in which order. If the check has no report that names its tests,
//! `first_changed` applies, and any change of such a script redefines the check. A script that the run reads before the
//! first test is taken to start the tests. A script that the run reads later may be the code under test instead. To
//! tell, the runner empties the script and runs the check again: if it is the code under test, the check fails.
//!
//! If the reports name the tests, `first_needed` applies. The script may then change, but the commit must also pass
//! with the base's version of the script.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{CheckRule, path_matcher};

use super::coverage::{BlobVersion, ChangedFile};
use super::reports::SharedTests;
use crate::failure::Failure;
use crate::git::ObjectId;
use crate::services::attest::CacheUse;
use crate::services::attest::isolated::{CheckRun, FileFilter, Workspace};

const SHELL_ENDINGS: [&str; 4] = ["sh", "bash", "zsh", "mk"];
/// A file with such an ending is a script only if the command or another script names it.
const OTHER_ENDINGS: [&str; 9] = ["py", "js", "mjs", "cjs", "ts", "rb", "pl", "php", "cmake"];
/// For how many scripts of one landing the check runs again. If a landing changes more scripts, persons decide.
const RUNS_MAX: usize = 3;
/// In how many files the name of a script is searched.
const CALLERS_MAX: usize = 200;

/// The modes of files in a commit, by path.
type Modes = BTreeMap<String, String>;
/// When a run has first read each file. `None` if the sandbox cannot tell.
type Reads<'a> = Option<&'a BTreeMap<String, f64>>;

/// What is needed to examine the scripts of one commit that has passed a check.
pub(super) struct ScriptSearch<'a> {
    pub(super) workspace: &'a Workspace<'a>,
    pub(super) check: &'a CheckRule,
    pub(super) cache: CacheUse,
    pub(super) shared_tests: &'a SharedTests,
}

/// The modes of the changed files in one of the two commits.
fn modes_of(changed: &[ChangedFile], version: fn(&ChangedFile) -> Option<&BlobVersion>) -> Modes {
    changed.iter().filter_map(|file| Some((file.path.clone(), version(file)?.mode.clone()))).collect()
}

fn has_ending(path: &str, endings: &[&str]) -> bool {
    path.rsplit_once('.').is_some_and(|(_, it)| endings.contains(&it))
}

/// Whether a shell or the system runs this file by itself.
fn is_program(modes: &Modes, path: &str) -> bool {
    modes.get(path).is_some_and(|mode| is_program_entry(mode, path))
}

fn is_program_entry(mode: &str, path: &str) -> bool {
    mode == "100755" || has_ending(path, &SHELL_ENDINGS)
}

/// The only files whose reads this module looks up: changed files, tests, defining files and programs.
pub(super) fn watched_files(check: &CheckRule, changed: &[String]) -> FileFilter {
    let is_listed = path_matcher(&[&check.defining_paths[..], &check.terms.test_paths].concat());
    let changed = BTreeSet::from_iter(changed.iter().cloned());
    Box::new(move |mode, path| changed.contains(path) || is_program_entry(mode, path) || is_listed(path))
}

/// Whether the run has read this file. If the sandbox cannot tell, every file counts as read.
fn has_read(reads: Reads<'_>, path: &str) -> bool {
    reads.is_none_or(|it| it.contains_key(path))
}

impl ScriptSearch<'_> {
    /// The first changed script whose change the commit needs, because the check fails with the base's version of that
    /// script. `None` if the check also passes with the base's scripts. If more than `RUNS_MAX` scripts have changed,
    /// returns the first of them without a run.
    ///
    /// Comparing the reports is not enough. A script could drop a step that reports nothing, or write the report
    /// itself.
    ///
    /// # Errors
    /// [`Failure`] if git or the sandbox does not work.
    pub(super) async fn first_needed<'p>(
        &self,
        base: &ObjectId,
        changed: &'p [ChangedFile],
        reads: Reads<'_>,
    ) -> Result<Option<&'p String>, Failure> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        let base_modes = modes_of(changed, |it| it.old.as_ref());
        let first_test = self.first_test(reads).unwrap_or(f64::INFINITY);
        let is_early = |path: &str| match reads {
            Some(reads) => reads.get(path).is_some_and(|read_at| *read_at <= first_test),
            None => true,
        };
        let scripts = Vec::from_iter(
            changed
                .iter()
                .map(|it| &it.path)
                .filter(|path| !is_test(path) && is_program(&base_modes, path) && is_early(path)),
        );
        if scripts.len() > RUNS_MAX {
            return Ok(Some(scripts[0]));
        }
        // Restore each script alone, and then all together. Restoring them only together is not enough: one script can
        // be the code under test, and its old version would hide the bug that the commit adds to it.
        let together = (scripts.len() > 1).then_some(&scripts[..]);
        let base = base.to_string();
        for restored in scripts.chunks(1).chain(together) {
            let mut arguments = vec!["--literal-pathspecs", "ls-tree", "-z", &base, "--"];
            arguments.extend(restored.iter().map(|it| it.as_str()));
            let entries = self.workspace.list(&arguments).await?;
            let mut run = self.run_changed(entries.as_bytes()).await?;
            self.shared_tests.require_in(&mut run);
            if !run.has_passed() {
                return Ok(Some(restored[0]));
            }
        }
        Ok(None)
    }

    /// The first of the `changed` paths that is a script by which the check starts its tests. `None` if there is no
    /// such path. `reads` says which files the commit's own run has read.
    ///
    /// # Errors
    /// [`Failure`] if git or the sandbox does not work.
    pub(super) async fn first_changed<'p>(
        &self,
        base: &ObjectId,
        changed: &'p [ChangedFile],
        reads: Reads<'_>,
    ) -> Result<Option<&'p String>, Failure> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        let base_modes = modes_of(changed, |it| it.old.as_ref());
        let commit_modes = modes_of(changed, |it| it.new.as_ref());
        let changed = Vec::from_iter(changed.iter().map(|it| &it.path).filter(|it| !is_test(it)));
        // A script that is deleted, or has another mode, may no longer run. The base's run shows whether it ran before.
        let is_gone = |path: &str| {
            is_program(&base_modes, path) && base_modes.get(path) != commit_modes.get(path) && !has_read(reads, path)
        };
        if changed.iter().any(|it| is_gone(it)) {
            let base_reads = self.workspace.run_other(base, self.cache).await?.observations.reads;
            if let Some(script) = changed.iter().find(|path| is_gone(path) && has_read(base_reads.as_ref(), path)) {
                return Ok(Some(script));
            }
        }
        let changed_and_read = Vec::from_iter(
            changed.into_iter().filter(|path| commit_modes.contains_key(*path) && has_read(reads, path)),
        );
        let first_test = self.first_test(reads);
        let is_early = |path: &str| match (reads, first_test) {
            (Some(reads), Some(first_test)) => reads.get(path).is_some_and(|read_at| *read_at < first_test),
            _ => false,
        };
        if let Some(script) = changed_and_read.iter().find(|path| is_program(&commit_modes, path) && is_early(path)) {
            return Ok(Some(script));
        }
        let named = if changed_and_read.iter().any(|it| has_ending(it, &OTHER_ENDINGS)) {
            self.named(&self.modes(self.workspace.commit()).await?, reads)
        } else {
            BTreeSet::new()
        };
        let is_named = |path: &str| {
            let name = path.rsplit('/').next().unwrap_or(path);
            let module = path.rsplit_once('.').map_or(path, |(stem, _)| stem).replace('/', ".");
            has_ending(path, &OTHER_ENDINGS) && (named.contains(name) || named.contains(&module))
        };
        // Each remaining script may be the code under test. It is not, if the check passes without it.
        for (runs, script) in
            changed_and_read.into_iter().filter(|path| is_program(&commit_modes, path) || is_named(path)).enumerate()
        {
            if runs == RUNS_MAX || self.passes_without(script, &commit_modes[script]).await? {
                return Ok(Some(script));
            }
        }
        Ok(None)
    }

    /// The time at which the run has first read a test file. `None` if it has read no test file, or if the sandbox
    /// cannot tell.
    fn first_test(&self, reads: Reads<'_>) -> Option<f64> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        reads?.iter().filter(|(it, _)| is_test(it)).map(|(_, at)| *at).reduce(f64::min)
    }

    /// Runs the check on a copy of the commit in which some files are replaced. `changes` has the entries for git's
    /// index.
    async fn run_changed(&self, changes: &[u8]) -> Result<CheckRun, Failure> {
        let copy = self.workspace.git().changed_copy(self.workspace.commit(), changes)?;
        self.workspace.run_other(&copy, self.cache).await
    }

    async fn modes(&self, commit: &ObjectId) -> Result<Modes, Failure> {
        let listing = self.workspace.list(&["ls-tree", "-r", "-z", &commit.to_string()]).await?;
        // Each entry is `MODE TYPE ID\tPATH`, and a mode has six digits.
        let entries =
            listing.split_terminator('\0').filter_map(|entry| Some((entry.split_once('\t')?.1, entry.get(..6)?)));
        Ok(entries.map(|(path, mode)| (path.to_owned(), mode.to_owned())).collect())
    }

    /// All words that could name a file, taken from the command and from the scripts and defining files that the run
    /// has read. The set has each component of a path, and also the path written as a module, like `tools.run`.
    fn named(&self, modes: &Modes, reads: Reads<'_>) -> BTreeSet<String> {
        let is_defining = path_matcher(&self.check.defining_paths);
        let callers =
            modes.keys().filter(|path| has_read(reads, path) && (is_program(modes, path) || is_defining(path)));
        let mut text = self.check.command.to_string();
        for caller in callers.take(CALLERS_MAX) {
            let content =
                self.workspace.git().run(&["cat-file", "blob", &format!("{}:{caller}", self.workspace.commit())]);
            text.extend([" ", &String::from_utf8_lossy(&content.unwrap_or_default())]);
        }
        let paths = text.split(|letter: char| !letter.is_alphanumeric() && !"/._-".contains(letter));
        let module = |path: &str| path.trim_start_matches("./").replace('/', ".");
        paths.flat_map(|path| path.split('/').map(str::to_owned).chain([module(path)])).collect()
    }

    /// Whether the check exits with 0 when this script is replaced by an empty one. If so, no test covers the script.
    async fn passes_without(&self, script: &str, mode: &str) -> Result<bool, Failure> {
        let content = if mode == "100755" { "#!/bin/sh\n" } else { "" };
        let emptied = self.workspace.git().index_line(mode, script.as_bytes(), content.as_bytes())?;
        let run = self.run_changed(&emptied).await?;
        Ok(run.receipt.verdict_and_findings.exit_code == Some(0) && run.observations.failed_tests().is_none())
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{CheckTerms, Text};

    use super::*;

    #[test]
    fn watches_changed_files_tests_defining_files_and_programs() {
        let check = CheckRule {
            repository: "demo".parse().expect("a name"),
            name: "test".parse().expect("a name"),
            ref_prefixes: Vec::new(),
            command: Text::lossy("make test"),
            time_limit_seconds: 60,
            runners: Vec::new(),
            defining_paths: vec![Text::lossy("Makefile")],
            options: redlatch_types::records::CheckOptions {
                allows_overlay: true,
                ..redlatch_types::records::CheckOptions::NONE
            },
            terms: CheckTerms { test_paths: vec![Text::lossy("tests")], ..CheckTerms::default() },
        };
        let is_watched = watched_files(&check, &["changed.py".to_owned()]);
        assert!(["changed.py", "tests/a.py", "Makefile", "run.sh"].iter().all(|it| is_watched("100644", it)));
        assert!(is_watched("100755", "tool") && !is_watched("100644", "other.py"));
    }
}
