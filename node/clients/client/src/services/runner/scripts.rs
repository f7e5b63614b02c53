//! Finds a changed script that a check starts on its way to the tests. Such a script defines a check without a report.
//!
//! The sandbox shows which files a run reads, and in which order. A script is on the way if the run reads it before any
//! test. Otherwise it may be the code under test, and then the check fails without it. So the runner tries that.
//!
//! With a report, such a script may change, but the commit must also pass with the base's version.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{CheckV1, path_matcher};

use crate::failure::Failure;
use crate::git::ObjectId;
use crate::services::attest::Cache;
use crate::services::attest::isolated::{FileFilter, Ran, Workspace};

const SHELL_ENDINGS: [&str; 4] = ["sh", "bash", "zsh", "mk"];
/// A file with such an ending is a script only if the command or another script names it.
const OTHER_ENDINGS: [&str; 9] = ["py", "js", "mjs", "cjs", "ts", "rb", "pl", "php", "cmake"];
/// For how many scripts of one landing the check runs again. Persons decide about further ones.
const RUNS_MAX: usize = 3;
/// In how many files the name of a script is searched.
const CALLERS_MAX: usize = 200;

/// The modes of files in a commit, by path.
type Modes = BTreeMap<String, String>;
/// When a run has first read each file. `None` if the sandbox cannot tell.
type Reads<'a> = Option<&'a BTreeMap<String, f64>>;

/// One landing of a check that has passed.
pub(super) struct Scripts<'a> {
    pub(super) workspace: &'a Workspace<'a>,
    pub(super) check: &'a CheckV1,
    pub(super) cache: Cache,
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
pub(super) fn watched_files(check: &CheckV1, changed: &[String]) -> FileFilter {
    let is_listed = path_matcher(&[&check.defining_patterns()[..], &check.terms.test_paths].concat());
    let changed = BTreeSet::from_iter(changed.iter().cloned());
    Box::new(move |mode, path| changed.contains(path) || is_program_entry(mode, path) || is_listed(path))
}

/// If the sandbox cannot tell, every file counts as read.
fn has_read(reads: Reads<'_>, path: &str) -> bool {
    reads.is_none_or(|it| it.contains_key(path))
}

impl Scripts<'_> {
    /// The first changed script, unless the commit also passes with the scripts of the base. A report cannot show a step
    /// that reports nothing, nor a script that writes the report.
    ///
    /// # Errors
    /// [`Failure`] if git or the sandbox does not work.
    pub(super) async fn first_needed<'p>(
        &self,
        base: &ObjectId,
        changed: &'p [String],
        reads: Reads<'_>,
    ) -> Result<Option<&'p String>, Failure> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        let (old, _) = self.changed_modes(base).await?;
        let first_test = self.first_test(reads).unwrap_or(f64::INFINITY);
        let is_early = |path: &str| match reads {
            Some(reads) => reads.get(path).is_some_and(|read_at| *read_at <= first_test),
            None => true,
        };
        let scripts = Vec::from_iter(changed.iter().filter(|it| !is_test(it) && is_program(&old, it) && is_early(it)));
        if scripts.len() > RUNS_MAX {
            return Ok(Some(scripts[0]));
        }
        // One of them can be the code under test, whose old version would hide the bug. So each also comes alone.
        let together = (scripts.len() > 1).then_some(&scripts[..]);
        let base = base.to_string();
        for restored in scripts.chunks(1).chain(together) {
            let mut arguments = vec!["--literal-pathspecs", "ls-tree", "-z", &base, "--"];
            arguments.extend(restored.iter().map(|it| it.as_str()));
            let entries = self.workspace.list(&arguments).await?;
            if !self.run_changed(entries.as_bytes()).await?.has_passed() {
                return Ok(Some(restored[0]));
            }
        }
        Ok(None)
    }

    /// The first of the `changed` paths that is such a script. `reads` are those of the commit's own run.
    ///
    /// # Errors
    /// [`Failure`] if git or the sandbox does not work.
    pub(super) async fn first_changed<'p>(
        &self,
        base: &ObjectId,
        changed: &'p [String],
        reads: Reads<'_>,
    ) -> Result<Option<&'p String>, Failure> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        let changed = Vec::from_iter(changed.iter().filter(|it| !is_test(it)));
        let (old, new) = self.changed_modes(base).await?;
        // A script that is deleted, or has another mode, may no longer run. The base's run shows whether it ran before.
        let is_gone = |path: &str| is_program(&old, path) && old.get(path) != new.get(path) && !has_read(reads, path);
        if changed.iter().any(|it| is_gone(it)) {
            let of_base = self.workspace.run_other(base, self.cache).await?.seen.reads;
            if let Some(script) = changed.iter().find(|it| is_gone(it) && has_read(of_base.as_ref(), it)) {
                return Ok(Some(script));
            }
        }
        let read = Vec::from_iter(changed.into_iter().filter(|it| new.contains_key(*it) && has_read(reads, it)));
        let first_test = self.first_test(reads);
        let is_early = |path: &str| match (reads, first_test) {
            (Some(reads), Some(first_test)) => reads.get(path).is_some_and(|read_at| *read_at < first_test),
            _ => false,
        };
        if let Some(script) = read.iter().find(|it| is_program(&new, it) && is_early(it)) {
            return Ok(Some(script));
        }
        let named = if read.iter().any(|it| has_ending(it, &OTHER_ENDINGS)) {
            self.named(&self.modes(self.workspace.commit()).await?, reads)
        } else {
            BTreeSet::new()
        };
        let is_named = |path: &str| {
            let name = path.rsplit('/').next().unwrap_or(path);
            let module = path.rsplit_once('.').map_or(path, |(stem, _)| stem).replace('/', ".");
            has_ending(path, &OTHER_ENDINGS) && (named.contains(name) || named.contains(&module))
        };
        for (runs, script) in read.into_iter().filter(|it| is_program(&new, it) || is_named(it)).enumerate() {
            if runs == RUNS_MAX || self.passes_without(script, &new[script]).await? {
                return Ok(Some(script));
            }
        }
        Ok(None)
    }

    /// When the run has first read a test file.
    fn first_test(&self, reads: Reads<'_>) -> Option<f64> {
        let is_test = path_matcher(&self.check.terms.test_paths);
        reads?.iter().filter(|(it, _)| is_test(it)).map(|(_, at)| *at).reduce(f64::min)
    }

    async fn run_changed(&self, changes: &[u8]) -> Result<Ran, Failure> {
        let copy = self.workspace.git().changed_copy(self.workspace.commit(), changes)?;
        self.workspace.run_other(&copy, self.cache).await
    }

    /// The modes in the base and in the commit, of the paths that differ. Git reads only the folders that differ.
    async fn changed_modes(&self, base: &ObjectId) -> Result<(Modes, Modes), Failure> {
        let commit = self.workspace.commit().to_string();
        let listing =
            self.workspace.list(&["diff-tree", "-r", "-z", "--no-renames", &base.to_string(), &commit]).await?;
        // Each change is `:MODE MODE ID ID STATUS`, and then its path. A missing file has the mode zero.
        let fields = Vec::from_iter(listing.split_terminator('\0'));
        let modes_at = |start: usize| {
            let modes = fields.chunks(2).filter_map(|it| Some((*it.get(1)?, it.first()?.get(start..start + 6)?)));
            Modes::from_iter(modes.filter(|(_, it)| *it != "000000").map(|(path, it)| (path.to_owned(), it.to_owned())))
        };
        Ok((modes_at(":".len()), modes_at(":100644 ".len())))
    }

    async fn modes(&self, commit: &ObjectId) -> Result<Modes, Failure> {
        let listing = self.workspace.list(&["ls-tree", "-r", "-z", &commit.to_string()]).await?;
        // Each entry is `MODE TYPE ID\tPATH`, and a mode has six digits.
        let entries = listing.split_terminator('\0').filter_map(|it| Some((it.split_once('\t')?.1, it.get(..6)?)));
        Ok(entries.map(|(path, mode)| (path.to_owned(), mode.to_owned())).collect())
    }

    /// The file names in the command, and in the scripts and defining files that the run has read. Each path is also
    /// there as a module, like `tools.run`.
    fn named(&self, modes: &Modes, reads: Reads<'_>) -> BTreeSet<String> {
        let is_defining = path_matcher(&self.check.defining_patterns());
        let callers = modes.keys().filter(|it| has_read(reads, it) && (is_program(modes, it) || is_defining(it)));
        let mut text = self.check.command.to_string();
        for caller in callers.take(CALLERS_MAX) {
            let content =
                self.workspace.git().run(&["cat-file", "blob", &format!("{}:{caller}", self.workspace.commit())]);
            text.extend([" ", &String::from_utf8_lossy(&content.unwrap_or_default())]);
        }
        let paths = text.split(|it: char| !it.is_alphanumeric() && !"/._-".contains(it));
        let module = |path: &str| path.trim_start_matches("./").replace('/', ".");
        paths.flat_map(|it| it.split('/').map(str::to_owned).chain([module(it)])).collect()
    }

    /// Whether the check exits with 0 although this script does nothing. Then no test is about the script.
    async fn passes_without(&self, script: &str, mode: &str) -> Result<bool, Failure> {
        let content = if mode == "100755" { "#!/bin/sh\n" } else { "" };
        let emptied = self.workspace.git().index_line(mode, script.as_bytes(), content.as_bytes())?;
        let ran = self.run_changed(&emptied).await?;
        Ok(ran.receipt.verdict_and_findings.exit_code_optional == Some(0) && ran.seen.failed_tests().is_none())
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{CheckTermsV1, Text};

    use super::*;

    #[test]
    fn watches_changed_files_tests_defining_files_and_programs() {
        let check = CheckV1 {
            repository: "demo".parse().expect("a name"),
            name: "test".parse().expect("a name"),
            ref_prefixes: Vec::new(),
            command: Text::lossy("make test"),
            time_limit_seconds: 60,
            runners: Vec::new(),
            defining_paths: vec![Text::lossy("Makefile"), Text::lossy("/checkout=overlay")],
            terms: CheckTermsV1 { test_paths: vec![Text::lossy("tests")], ..CheckTermsV1::default() },
        };
        let is_watched = watched_files(&check, &["changed.py".to_owned()]);
        assert!(["changed.py", "tests/a.py", "Makefile", "run.sh"].iter().all(|it| is_watched("100644", it)));
        assert!(is_watched("100755", "tool") && !is_watched("100644", "other.py"));
    }
}
