//! Tries a check, to show whether it works before it is used for landings.
//!
//! The check must pass on the tip of the default branch, and must fail on a copy in which every source file is broken
//! on purpose. The program `redlatch-runner` runs the trial in its sandbox.
//!
//! If the check lists no hosts for its setup, the trial first learns them from the setup of that tip.

use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_test_reports::{TestOutcome, TestReport};
use redlatch_types::endpoint::as_typed;
use redlatch_types::records::{CheckRule, GateVerdict, RefProtection, TestProtection, Text, path_matcher};
use redlatch_types::{Bytes, Digest};
use serde::{Deserialize, Serialize};

use crate::checks::cause::likely_cause;
use crate::checks::log_end;
use crate::escape;
use crate::failure::Failure;
use crate::git::Git;
use crate::services::attest::isolated::{CheckRun, SetupCacheScope, Workspace};
use crate::services::attest::observe::{Observations, REPORTED_FAILURE, REPORTS_VARIABLE};
use crate::services::attest::setup::{SETUP_CACHED, SETUP_FAILED};
use crate::services::attest::{Attest, CacheUse, Sandbox};
use crate::services::source_files::has_source_ending;
use crate::trial_result::{USED_OVERLAY, WARNING};

pub use crate::trial_result::{FILE, Trial};
pub use redlatch_journal::summary::TrialVerdict;

/// The argument with which `redlatch-runner` runs a trial. The next argument is a file with the [`TrialRequest`].
pub const COMMAND: &str = "try";

/// The content of a broken file. It is not valid in any programming language.
const BROKEN: &[u8] = b") ] } redlatch has broken this file on purpose\n";

/// How many of the source files that the check has not read a trial names.
const UNREAD_NAMED_MAX: usize = 5;
/// What follows from a check that tests nothing.
const PERSONS_DECIDE: &str = "Persons decide each change of code until you repair it.";

/// What `redlatch-runner` needs for a trial.
#[derive(Serialize, Deserialize)]
pub struct TrialRequest<S> {
    /// The canonical bytes of the check.
    pub check: Vec<u8>,
    /// The canonical bytes of the repository's protection, which says what tags a checkout gets.
    pub protection: Vec<u8>,
    /// Path or URL of the repository.
    pub repo: String,
    /// The section `[sandbox]` of a runner.
    pub sandbox: S,
    /// A folder for the trial alone.
    pub folder: PathBuf,
}

/// Runs a check on the default branch of a repository, and on a copy with broken sources. The sandbox must not be
/// shared with a runner's jobs, because the trial fills the sandbox's cache from that branch.
///
/// # Errors
/// [`Failure`] if the repository does not answer, if the sandbox does not work, or if the setup needs too many hosts.
pub async fn run(
    check: &CheckRule,
    protection: RefProtection,
    repo: &str,
    sandbox: &dyn Sandbox,
) -> Result<Trial, Failure> {
    let (branch, id) = crate::clone::default_branch(&Git::in_folder(Path::new(".")), repo)?
        .ok_or_else(|| Failure::usage(format!("{repo} has no default branch")))?;
    let branch = branch.trim_start_matches("refs/heads/");
    let id = hex::encode(id);
    let attest = Attest::of(check.name.clone(), &check.repository, repo, &id, &check.command, check.time_limit_seconds);
    let mut workspace = Workspace::for_check(check, sandbox, &attest)?;
    workspace.is_watched = Box::new(|_, path| has_source_ending(path));
    workspace.protection = Some(protection);
    workspace.test_protection = check.options.protection;
    workspace.setup_cache =
        Some(SetupCacheScope { owner: Digest::ZERO, tip: Bytes(workspace.commit().bytes().to_vec()) });
    let tip = format!("{branch} ({id:.12})");
    let last_line = if workspace.has_overlay { format!("\n{USED_OVERLAY}") } else { String::new() };
    let commit = workspace.commit().clone();
    let failed_setup = workspace.learn_hosts(&commit).await?;
    let mut tried = check.clone();
    // A setup that has failed may need further hosts, so the next trial must learn again.
    if failed_setup.is_none() {
        tried.terms.setup_hosts.clone_from(&workspace.terms.setup_hosts);
    }
    let setup_hosts = as_typed(&tried.terms.setup_hosts);
    let hosts_line = if tried == *check {
        String::new()
    } else {
        format!("\nthe setup has contacted {}, and may reach no other host", setup_hosts.join(", "))
    };
    let TrialFindings { verdict, text, cannot_fail } = match failed_setup {
        Some(log) => TrialFindings::tip_fails(failure_text(&tip, GateVerdict::Failed, &[SETUP_FAILED], &log)),
        None => judge(&workspace, check, &tip).await?,
    };
    let text = format!("the check \"{}\" {text}{hosts_line}{last_line}", check.name);
    Ok(Trial { check: Trial::digest_of(&tried), setup_hosts, cannot_fail, verdict, text })
}

/// The fields of a [`Trial`] that its runs decide.
struct TrialFindings {
    verdict: TrialVerdict,
    text: String,
    cannot_fail: bool,
}

impl TrialFindings {
    fn tip_fails(text: String) -> TrialFindings {
        TrialFindings { verdict: TrialVerdict::HeadFails, text, cannot_fail: false }
    }
}

/// Runs the check on the workspace's commit, which people know as `tip`, and on its broken copy. The text continues a
/// sentence about the check.
async fn judge(workspace: &Workspace<'_>, check: &CheckRule, tip: &str) -> Result<TrialFindings, Failure> {
    let run = workspace.run_other(workspace.commit(), CacheUse::None).await?;
    if !run.has_passed() {
        let found = &run.receipt.verdict_and_findings;
        let findings = Vec::from_iter(found.findings.iter().map(Text::as_str).filter(|it| *it != SETUP_CACHED));
        return Ok(TrialFindings::tip_fails(failure_text(tip, found.verdict, &findings, &run.log)));
    }
    let listing = workspace.list(&["ls-tree", "-r", "-z", &workspace.commit().to_string()]).await?;
    let sources = sources(check, &listing);
    let broken = match run_broken(workspace, &sources).await {
        // The caller must still get the hosts that the setup has used.
        Err(outage) if outage.code == ExitCode::Unavailable => {
            return Ok(TrialFindings::tip_fails(format!(
                "passes on {tip}, but its trial has not ended: {}",
                outage.text
            )));
        }
        broken => broken?,
    };
    let report = run.observations.report.clone().unwrap_or_default();
    let has_no_tests = workspace.test_protection == TestProtection::Report && report.count(TestOutcome::Passed) == 0;
    let (verdict, text) = match broken {
        None => {
            (TrialVerdict::NoSources, format!("passes on {tip}, which has no source file that the trial could break"))
        }
        Some(broken) if broken.has_passed() => (
            TrialVerdict::BrokenPasses,
            format!(
                "does not test the commit: it passes on {tip}, and also if every source file is broken on purpose. It may \
                 hide its exit code, test an installed copy of the project, or find no tests. {PERSONS_DECIDE} Name a \
                 command that tests the checkout: redlatch propose check {} --command COMMAND",
                check.name
            ),
        ),
        Some(_) if has_no_tests => (
            TrialVerdict::NoTests,
            format!(
                "does not report a test on {tip}, so redlatch sees only its exit code. {PERSONS_DECIDE} Run the \
                 tests so that they print the format TAP (`1..COUNT`, then `ok 1 - NAME` for each test), or write \
                 JUnit XML into the folder ${REPORTS_VARIABLE}. To accept the exit code alone: redlatch propose check \
                 {} --no-report",
                check.name
            ),
        ),
        Some(_) => (TrialVerdict::Sound, format!("passes on {tip}, and fails if the source files are broken")),
    };
    let log = if has_no_tests && verdict.is_warning() { log_end(&run.log) } else { String::new() };
    let lines = [text + &log, protection_text(check, &report)].into_iter();
    let lines = lines.chain(unread_text(check, &sources, &run.observations)).chain(path_warnings(check, &listing));
    let cannot_fail =
        verdict == TrialVerdict::BrokenPasses && reads_a_source_that_needs_tests(check, &sources, &run.observations);
    Ok(TrialFindings { verdict, text: Vec::from_iter(lines).join("\n"), cannot_fail })
}

/// What the run on broken sources has shown about a check.
pub(super) enum Sensitivity {
    CanFail,
    /// The check gets the term `cannot_fail`.
    CannotFail,
    /// The check reads no source that needs a test.
    Unknown,
}

/// The second half of a trial, for a commit that has passed in the observed run.
///
/// # Errors
/// [`Failure`] if the sandbox does not work, or if the setup has had an outage.
pub(super) async fn sensitivity(
    workspace: &Workspace<'_>,
    check: &CheckRule,
    observations: &Observations,
) -> Result<Sensitivity, Failure> {
    let listing = workspace.list(&["ls-tree", "-r", "-z", &workspace.commit().to_string()]).await?;
    let sources = sources(check, &listing);
    if !reads_a_source_that_needs_tests(check, &sources, observations) {
        return Ok(Sensitivity::Unknown);
    }
    let has_passed = run_broken(workspace, &sources).await?.is_some_and(|it| it.has_passed());
    Ok(if has_passed { Sensitivity::CannotFail } else { Sensitivity::CanFail })
}

/// The term `cannot_fail` would change nothing for a source that is unread or exempt.
fn reads_a_source_that_needs_tests(
    check: &CheckRule,
    sources: &[SourceEntry<'_>],
    observations: &Observations,
) -> bool {
    let is_exempt = path_matcher(&check.terms.exempt_paths);
    sources.iter().any(|source| observations.has_read(source.path) && !is_exempt(source.path))
}

/// Names the source files that neither the setup nor the command has read. `None` if there are none, or if the check
/// does not observe its reads.
fn unread_text(check: &CheckRule, sources: &[SourceEntry<'_>], observations: &Observations) -> Option<String> {
    if observations.reads.is_none() {
        return (check.options.protection != TestProtection::Paths).then(|| {
            format!(
                "{WARNING}the sandbox cannot see which files the check reads, so persons decide each change of code"
            )
        });
    }
    let is_exempt = path_matcher(&check.terms.exempt_paths);
    let paths = sources.iter().map(|it| it.path);
    let unread = Vec::from_iter(
        paths.filter(|&path| has_source_ending(path) && !observations.has_read(path) && !is_exempt(path)),
    );
    let named = Vec::from_iter(unread.iter().take(UNREAD_NAMED_MAX).map(|it| escape::line(it))).join(", ");
    let more = match unread.len() {
        0 => return None,
        1..=UNREAD_NAMED_MAX => String::new(),
        count => format!(" and {} more source files", count - UNREAD_NAMED_MAX),
    };
    Some(format!(
        "the check has never read {named}{more}; persons decide each change of such a file, unless you name it: \
         redlatch propose check {} --exempt PATTERN",
        check.name
    ))
}

/// How many tests have run, and what protects them.
fn protection_text(check: &CheckRule, report: &TestReport) -> String {
    let protection = check.options.protection;
    match protection {
        TestProtection::Report if report.names_its_tests() => {
            format!("{}; a commit that removes or skips one of these tests needs a person's approval", report.summary())
        }
        TestProtection::Report if report.count(TestOutcome::Passed) > 0 => format!(
            "{}; a commit needs a person's approval if it passes with fewer tests, or changes a script that starts them\n\
             redlatch can only count some or all of them; to let it notice which one is missing, make the test command print \
             their names, usually with -v",
            report.summary()
        ),
        TestProtection::Report => "while no test reports, persons decide each change of code".to_owned(),
        _ => protection.meaning().to_owned(),
    }
}

/// Warnings about test paths that protect nothing, and about a test that no landing can extend without persons.
fn path_warnings(check: &CheckRule, listing: &str) -> Vec<String> {
    let paths = Vec::from_iter(listing.split_terminator('\0').filter_map(|it| Some(it.split_once('\t')?.1)));
    let is_test = path_matcher(&check.terms.test_paths);
    let can_have_tests = |path: &&str| is_test(path) || (check.reads_sources() && path.ends_with(".rs"));
    let mut warnings = Vec::new();
    if !check.terms.test_paths.is_empty() && !paths.iter().any(can_have_tests) {
        warnings.push(format!(
            "{WARNING}the test paths match no file, so a weakened assertion can land; redlatch propose check --test-path names \
             others"
        ));
    }
    // Ignore the patterns that begin with `**/`, unless the command names their file. They are the defaults for files
    // with settings, such as conftest.py, and are meant to match inside the folders of tests too.
    let mut named = check.defining_paths.clone();
    named.retain(|pattern| match pattern.as_str().strip_prefix("**/") {
        Some(name) => check.command.as_str().contains(name),
        None => true,
    });
    let is_named = path_matcher(&named);
    warnings.extend(paths.iter().find(|path| is_test(path) && is_named(path)).map(|path| {
        format!(
            "{WARNING}{} is a test, but also defines the check, so persons decide even a new test in it",
            escape::line(path)
        )
    }));
    warnings
}

/// The text for a check that fails on the branch's tip, with the likely cause and the end of the log.
fn failure_text(tip: &str, verdict: GateVerdict, findings: &[&str], log: &[u8]) -> String {
    let cause = likely_cause(log).unwrap_or(match verdict {
        GateVerdict::NothingChecked => "the command prints nothing: make it print what it checks",
        _ if findings.iter().any(|it| it.starts_with(REPORTED_FAILURE)) => {
            "the command hides a failed test; if its output only looks like a report, use --no-report"
        }
        _ if findings.contains(&SETUP_FAILED) => "the setup does not fit this project: choose another one with --setup",
        _ => "a test fails on that commit, or needs what only your machine has, such as a service, a submodule, or your own \
              node_modules or .venv",
    });
    format!(
        "fails on {tip}, so the environment or that commit is at fault: {}. Likely cause: {cause}.{}",
        findings.join("; "),
        log_end(log)
    )
}

struct SourceEntry<'a> {
    mode: &'a str,
    path: &'a str,
}

/// The source files in the output of `git ls-tree -r -z`. Tests and defining paths are left out.
fn sources<'a>(check: &CheckRule, listing: &'a str) -> Vec<SourceEntry<'a>> {
    let is_kept = path_matcher(&[&check.defining_paths[..], &check.terms.test_paths].concat());
    // Each entry is `MODE TYPE ID\tPATH`, and a mode has six digits.
    let entries = listing.split_terminator('\0').filter_map(|entry| Some((entry.get(..6)?, entry.split_once('\t')?.1)));
    let is_source = |mode, path| mode == "100755" || (mode == "100644" && has_source_ending(path));
    // A script that the command names is part of the check, so it is not broken either.
    let is_named = |path| check.command.as_str().split_whitespace().any(|it| it == path);
    let sources = entries.filter(|(mode, path)| is_source(*mode, path) && !is_kept(path) && !is_named(*path));
    sources.map(|(mode, path)| SourceEntry { mode, path }).collect()
}

/// Runs the check on a child of the workspace's commit in which these source files are broken. `None` if there is no source file.
async fn run_broken(workspace: &Workspace<'_>, sources: &[SourceEntry<'_>]) -> Result<Option<CheckRun>, Failure> {
    if sources.is_empty() {
        return Ok(None);
    }
    let blob = workspace.git().run_with_input(&["hash-object", "-w", "--stdin"], BROKEN)?;
    let blob = String::from_utf8_lossy(blob.trim_ascii());
    let entries =
        String::from_iter(sources.iter().map(|SourceEntry { mode, path }| format!("{mode} {blob}\t{path}\0")));
    let broken = workspace.git().changed_copy(workspace.commit(), entries.as_bytes())?;
    Ok(Some(workspace.run_copy(&broken, CacheUse::None).await?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::propose::Check;

    #[test]
    fn names_the_sources_that_neither_the_setup_nor_the_command_has_read() {
        let check = Check {
            repository: "demo".to_owned(),
            name: "test".to_owned(),
            command: "make".to_owned(),
            time_limit: 600,
            runners: vec!["runner".to_owned()],
            ..Check::default()
        };
        let mut check = check.record().unwrap();
        check.terms.exempt_paths = vec![Text::lossy("examples")];
        let reads = Some([("read.c".to_owned(), 1.0)].into());
        let observations =
            Observations { reads, setup_reads: ["built.c".to_owned()].into(), ..Observations::default() };
        let text = |paths: &str| {
            unread_text(
                &check,
                &Vec::from_iter(paths.split(' ').map(|path| SourceEntry { mode: "100644", path })),
                &observations,
            )
        };
        assert_eq!(text("read.c built.c examples/a.c"), None);
        assert!(text("read.c extras.c").unwrap().contains("never read extras.c;"));
        assert!(text("a.c b.c c.c d.c e.c f.c g.c").unwrap().contains("e.c and 2 more"));
    }
}
