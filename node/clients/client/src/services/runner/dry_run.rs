//! Takes the steps of a runner's job without an organism: runs a check on a commit, and judges the commit against its
//! base. It signs and pushes nothing.

use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_test_reports::{TestOutcome, TestReport};
use redlatch_types::endpoint::as_typed;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::{
    CheckAssignment, CheckRequest, CheckRule, GitRef, LandPayload, RefProtection, Text, path_matcher,
};
use redlatch_types::{Bytes, Digest, EventId};

use super::{JobFindings, ProvenJob, RecentResults, coverage};
use crate::answer::{PredictionReason, ReasonCause};
use crate::checks::cause::{BASE_FAILS, has_finding, likely_cause, setup_outage};
use crate::checks::log_end;
use crate::failure::Failure;
use crate::git::{Git, ObjectId};
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::observe::Observations;
use crate::services::attest::setup::SETUP_FAILED;
use crate::services::attest::{CacheUse, Sandbox};
use crate::services::trial::{Sensitivity, sensitivity};

/// The finding of a passed run without a passed test.
const NO_TESTS: &str = "no test has reported a result, so redlatch sees only the exit code";

/// One check of one commit.
pub struct DryRun<'a> {
    /// The check.
    pub check: &'a CheckRule,
    /// The path of a repository that has both commits.
    pub repo: &'a str,
    /// The commit that may fill the cache of the setup.
    pub base: &'a ObjectId,
    /// A descendant of the base.
    pub commit: &'a ObjectId,
    /// The folder that keeps the tests of passed runs and the hosts of setups, so that a base need not run again. It
    /// must belong to one configuration of the sandbox.
    pub reports: &'a Path,
    /// Whether the check has had no trial. It then gets the terms that a trial would give it.
    pub is_untried: bool,
}

/// What a dry run has found.
#[derive(Debug)]
pub struct DryRunEnd {
    /// What the run has shown.
    pub findings: Vec<String>,
    /// Why the commit would not land alone.
    pub reasons: Vec<PredictionReason>,
    /// The output of the check. Empty unless the check has failed.
    pub log: String,
}

impl DryRun<'_> {
    /// Runs the check.
    ///
    /// # Errors
    /// [`Failure`] if there is no verdict: the machine has failed, or the setup fails on the base.
    pub async fn run(&self, sandbox: &dyn Sandbox) -> Result<DryRunEnd, Failure> {
        let job = self.job();
        let LandPayload { old: base, new: commit, .. } = &job.job.request.land;
        let attest = job.attest(&self.commit.to_string());
        let mut workspace = job.workspace(sandbox, &attest, Some(base.clone()))?;
        workspace.test_protection = self.check.options.protection;
        if self.is_untried
            && let Some(log) = Box::pin(workspace.recall_or_learn_hosts(self.base, self.reports)).await?
        {
            return Err(without_verdict("the setup fails on the base", &log));
        }
        let kept = fs::read_to_string(self.report_file(base)?).ok().and_then(|it| TestReport::from_list(&it));
        if let Some(report) = kept {
            job.recent.reports.insert(self.check, base, report);
        }
        let JobFindings { run, objections, paths, .. } = job.examine(&mut workspace).await?;
        if let Some(outage) = setup_outage(&run.receipt) {
            return Err(without_verdict(outage, &run.log));
        }
        job.keep_report(&run);
        for id in [base, commit] {
            if let Some(report) = job.recent.reports.get(self.check, id) {
                file::replace_file(&self.report_file(id)?, report.to_list().as_bytes(), Access::Private)?;
            }
        }
        let mut findings = Vec::from_iter(run.receipt.plain_findings().map(str::to_owned));
        if !workspace.terms.setup_hosts.is_empty() {
            findings.push(format!("the setup may reach only {}", as_typed(&workspace.terms.setup_hosts).join(", ")));
        }
        if !run.has_passed() {
            let reasons = vec![PredictionReason::naming(ReasonCause::CheckFailed, failure_text(&run), &[])];
            return Ok(DryRunEnd { findings, reasons, log: String::from_utf8_lossy(&run.log).into_owned() });
        }
        if run.observations.report.as_ref().is_ok_and(|it| it.count(TestOutcome::Passed) == 0) {
            findings.push(NO_TESTS.to_owned());
        }
        let mut reasons = objections.reasons(&paths);
        if self.is_untried && reasons.is_empty() {
            let untested = Box::pin(self.untested_after_a_trial(&workspace, &run.observations)).await?;
            reasons.extend(untested.map(|text| PredictionReason::naming(ReasonCause::Untested, text, &paths)));
        }
        Ok(DryRunEnd { findings, reasons, log: String::new() })
    }

    /// Names the changed files that need a test, if the check cannot fail.
    async fn untested_after_a_trial(
        &self,
        workspace: &Workspace<'_>,
        observations: &Observations,
    ) -> Result<Option<String>, Failure> {
        let passed_trial = self.trial_file(workspace).await?;
        if passed_trial.exists() {
            return Ok(None);
        }
        let mut cannot_fail_check = self.check.clone();
        cannot_fail_check.terms.cannot_fail = true;
        let files = coverage::changed_files(workspace, Some(self.base)).await?;
        let untested =
            coverage::untested(workspace, &cannot_fail_check, Some(self.base), &files, CacheUse::None, observations)
                .await?;
        let Some(note) = untested.note() else { return Ok(None) };
        match sensitivity(workspace, self.check, observations).await? {
            Sensitivity::CannotFail => return Ok(Some(note.text.to_string())),
            Sensitivity::CanFail => file::replace_file(&passed_trial, b"", Access::Private)?,
            Sensitivity::Unknown => {}
        }
        Ok(None)
    }

    /// The file that marks a passed trial of this check, in this clone, with the commit's defining files.
    async fn trial_file(&self, workspace: &Workspace<'_>) -> Result<PathBuf, Failure> {
        let listing = workspace.list(&["ls-tree", "-r", "-z", &self.commit.to_string()]).await?;
        let is_defining = path_matcher(&self.check.defining_paths);
        let entries = listing.split_terminator('\0');
        let defining = String::from_iter(
            entries.filter(|entry| entry.split_once('\t').is_some_and(|(_, path)| is_defining(path))),
        );
        let key = Digest::of_parts(&[&self.check.digest().0, self.repo.as_bytes(), defining.as_bytes()]);
        Ok(self.reports.join(key.to_string()))
    }

    /// The job that a new organism would give its runner.
    fn job(&self) -> ProvenJob {
        let repository = self.check.repository.clone();
        let land = LandPayload {
            resource: GitRef { repository: repository.clone(), reference: Text::lossy("refs/heads/main") },
            old: Bytes(self.base.bytes().to_vec()),
            new: Bytes(self.commit.bytes().to_vec()),
        };
        let definition_digest = self.check.digest();
        let request = CheckRequest { land, base: None, definition_digest, pull_request: None };
        ProvenJob {
            job: CheckAssignment { request, check: self.check.clone(), url: None, blocks: Vec::new(), requested: None },
            request_id: EventId(Digest::ZERO),
            address: self.repo.to_owned(),
            protection: RefProtection { repository, ref_prefixes: Vec::new(), allows_submodules: false },
            runner_keys: Vec::new(),
            feature_level: LATEST_LEVEL,
            cached_commit: None,
            recent: RecentResults::default(),
            ci: None,
        }
    }

    /// The file for the tests of a commit. It is named by the tree, so it also serves a squash of that commit.
    fn report_file(&self, commit: &Bytes) -> Result<PathBuf, Failure> {
        let name = format!("{}^{{tree}}", hex::encode(&commit.0));
        let tree = Git::in_folder(Path::new(self.repo)).line(&["rev-parse", &name])?;
        Ok(self.reports.join(Digest::of_parts(&[&self.check.digest().0, tree.as_bytes()]).to_string()))
    }
}

/// The failure for a setup that fails without the change.
fn without_verdict(text: &str, log: &[u8]) -> Failure {
    Failure::new(ExitCode::Unavailable, format!("{text}{}", log_end(log)))
        .hint(likely_cause(log).unwrap_or("try again, or name another setup with --setup"))
}

/// Says which tests have failed, and whether the change is the cause.
fn failure_text(run: &CheckRun) -> String {
    if has_finding(&run.receipt, SETUP_FAILED) {
        return "the setup fails, so no test has run".to_owned();
    }
    let failed = super::old_tests::failed_tests_of(run).map(|it| format!(": {it}")).unwrap_or_default();
    match (has_finding(&run.receipt, BASE_FAILS), likely_cause(&run.log)) {
        (false, _) => format!("the check fails{failed}"),
        (true, None) => format!("the check fails with and without the change{failed}"),
        (true, Some(cause)) => format!("the check fails with and without the change; likely {cause}"),
    }
}

impl PredictionReason {
    /// A reason with the longest of the `changed` paths that its text names.
    pub(super) fn naming(cause: ReasonCause, text: String, changed: &[String]) -> PredictionReason {
        let is_named = |path: &&String| {
            let mut matches = text.match_indices(path.as_str());
            matches.any(|(at, _)| {
                let [before, after] = [text[..at].chars().next_back(), text[at + path.len()..].chars().next()];
                before.is_none_or(|it| it == ' ') && after.is_none_or(|it| " ,:;".contains(it))
            })
        };
        let path = changed.iter().filter(is_named).max_by_key(|it| it.len()).cloned();
        PredictionReason { cause, text, path }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_has_the_changed_path_that_it_names_as_a_whole_word() {
        let changed = ["a", "shop.py", "test shop.py", "tests/shop.py"].map(str::to_owned);
        let path = |text: &str| PredictionReason::naming(ReasonCause::TestChanged, text.to_owned(), &changed).path;
        assert_eq!(path("tests/shop.py removes test_a of line 8").as_deref(), Some("tests/shop.py"));
        assert_eq!(path("test shop.py is removed").as_deref(), Some("test shop.py"));
        assert_eq!(path("no longer runs: test_a in workshop.py"), None);
    }
}
