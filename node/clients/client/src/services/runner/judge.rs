//! Finds the reasons why persons must decide about a commit although it has passed its check, and adds them to the
//! receipt. The runner calls this after it has run a named check.
//!
//! ```text
//!   texts of both commits ──▶ redefinition, weakened tests ─┐
//!   run with the base's tests or data ──▶ failure ──────────┼─▶ receipt
//!   files that the run has read ──▶ untested, expected data ┤
//!   reports, or else the scripts that have run ─────────────┘
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::world;
use redlatch_gate::push::LOG_BYTES_MAX;
use redlatch_test_reports::{TestLoss, TestReport};
use redlatch_types::limits::COVERAGE_LEVEL;
use redlatch_types::records::{
    BoundedText, CheckNotes, GateReceipt, OldTests, TestFinding, TestProtection, UntestedFiles,
};
use redlatch_types::{Bytes, Digest};

use super::coverage::{self, ChangedFile};
use super::expected::PassedCommit;
use super::old_tests::TextComparison;
use super::reports::{ReportComparison, SharedTests};
use super::scripts::ScriptSearch;
use super::{ProvenJob, old_tests};
use crate::answer::{PredictionReason, ReasonCause};
use crate::escape;
use crate::failure::Failure;
use crate::git::ObjectId;
use crate::services::attest::CacheUse;
use crate::services::attest::isolated::{CheckRun, Workspace};

/// How many weakened tests a receipt names. If there are more, a log has the full list.
const NAMED_MAX: usize = 20;

/// One sentence for persons. It is short, because the journal limits the size of the whole receipt.
type Sentence = BoundedText<240>;

/// All that speaks against a landing without persons.
#[derive(Default)]
pub(super) struct LandingObjections {
    /// A sentence that says how the commit changes a file that determines what the check does.
    redefinition: Option<String>,
    /// One sentence for each test that the reports show as missing or skipped, or why they cannot be compared.
    lost_tests: Vec<String>,
    /// One sentence for each old test that is removed, skipped or loosened. Removed tests come first.
    weakenings: Vec<String>,
    /// One sentence for each test that has passed only when its tool has run it again.
    retries: Vec<String>,
    /// A sentence that says how the commit changes packages, CI definitions or the settings of agents.
    guarded: Option<String>,
    /// The changed files that the check has not tested.
    untested: Option<UntestedFiles>,
    /// Digest of the changed paths that can contain tests. `None` if the commit changes no such path.
    paths_digest: Option<Digest>,
    /// The run of the commit with the base's version of the tests.
    old_tests_run: Option<CheckRun>,
    /// The tests that each changed copy of the commit must pass. Empty if persons decide about lost tests anyway.
    shared_tests: SharedTests,
}

impl ProvenJob {
    /// Judges the workspace's commit, which differs from its base in the `changed` paths.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work.
    pub(super) async fn judge(
        &self,
        workspace: &Workspace<'_>,
        run: &CheckRun,
        changed: &[String],
        cache: CacheUse,
    ) -> Result<LandingObjections, Failure> {
        let check = &self.job.check;
        let base = ObjectId::of_bytes(&self.job.request.base_commit().0).map(|(it, _)| it);
        let has_coverage_rules = self.feature_level >= COVERAGE_LEVEL;
        let report = run.observations.report.as_ref().ok().filter(|_| has_coverage_rules && check.reads_sources());
        let widened = report.map(|report| old_tests::with_reported_tests(check, report, changed));
        let widened = widened.as_ref().unwrap_or(check);
        let mut compared = old_tests::compare(workspace, widened, base.as_ref(), changed, self.feature_level).await?;
        let mut objections =
            LandingObjections { redefinition: compared.redefinition.take(), ..LandingObjections::default() };
        if !run.has_passed() {
            return Ok(objections);
        }
        objections.weakenings = std::mem::take(&mut compared.weakenings);
        objections.guarded = compared.guarded.take();
        objections.paths_digest = check.changed_tests(changed);
        if let Some(restored) = &compared.restored {
            objections.old_tests_run = Some(workspace.run_copy(restored, cache).await?);
        }
        let reports =
            [run].into_iter().chain(&objections.old_tests_run).filter_map(|run| run.observations.report.as_ref().ok());
        let retried = BTreeSet::from_iter(reports.flat_map(TestReport::retried).filter(|it| !self.is_flaky(it)));
        objections.retries = retried.iter().map(|test| format!("has passed only after a failure: {test}")).collect();
        if !check.reads_sources() {
            return Ok(objections);
        }
        let observed = async {
            let files = coverage::changed_files(workspace, base.as_ref()).await?;
            if let Some(base) = &base {
                let passed = PassedCommit { workspace, check, base, files: &files, observations: &run.observations };
                self.judge_runs(&passed, cache, &mut objections).await?;
                if has_coverage_rules {
                    objections.weakenings.extend(passed.weakenings(&objections.shared_tests.base).await?);
                    objections.add_run_with_old_data(&passed, &compared, cache).await?;
                }
            }
            if has_coverage_rules {
                objections.untested =
                    Some(coverage::untested(workspace, check, base.as_ref(), &files, cache, &run.observations).await?);
            }
            Ok::<_, Failure>(())
        };
        // The journal gives a mission's check this much more time.
        let limit = Duration::from_secs(2 * check.time_limit_seconds);
        match world::timeout(limit, Box::pin(observed)).await {
            Ok(result) => result?,
            Err(_) => {
                objections.lost_tests.insert(0, "no time was left to compare the run with that of the base".to_owned())
            }
        }
        // A receipt can name the run with the old tests only if a file in the check's own test paths has changed.
        if objections.paths_digest.is_none() {
            objections.weakenings.extend(objections.failure_of_old_tests());
            objections.old_tests_run = None;
        }
        Ok(objections)
    }

    /// Judges what the sandbox has observed. Adds a weakening for each test that passes on the base, but no longer on
    /// the commit, and requires the shared tests in the run with the old tests. Then, unless the check is already
    /// known to be redefined, looks for a changed script that the check has started.
    async fn judge_runs(
        &self,
        passed: &PassedCommit<'_>,
        cache: CacheUse,
        objections: &mut LandingObjections,
    ) -> Result<(), Failure> {
        let PassedCommit { workspace, check, base, files, observations } = *passed;
        if check.options.protection == TestProtection::Report {
            // If old tests may change, the commit only has to pass the base's version of them. So use the report of
            // that run.
            let compared = match &objections.old_tests_run {
                Some(old_tests_run) if check.terms.old_tests_may_change => &old_tests_run.observations,
                _ => observations,
            };
            let comparison = match &compared.report {
                Ok(report) => self.recent.reports.compare(workspace, check, base, cache, report).await?,
                Err(why) => Err(format!("the report cannot be read: {why}")),
            };
            match comparison {
                Ok(ReportComparison { base, lost_tests }) if lost_tests.is_empty() => {
                    objections.shared_tests =
                        SharedTests { base, commit: observations.report.clone().unwrap_or_default() };
                }
                Ok(ReportComparison { lost_tests, .. }) => {
                    objections.lost_tests = unnamed_lost_tests(lost_tests, &objections.weakenings)
                }
                Err(why_not_compared) => objections.lost_tests = vec![why_not_compared],
            }
            if let Some(old_tests_run) = &mut objections.old_tests_run {
                objections.shared_tests.require_in(old_tests_run);
            }
        }
        if objections.redefinition.is_some() {
            return Ok(());
        }
        let scripts = ScriptSearch { workspace, check, cache, shared_tests: &objections.shared_tests };
        // `first_changed` objects to any changed script. The milder `first_needed` objects only if the check does not
        // pass with the base's version of the script. It applies only if the reports of both commits name their tests.
        // If the commit's report were enough, a commit could get the milder rule by adding the first report.
        let base_report = self.recent.reports.get(check, &Bytes(base.bytes().to_vec()));
        let base_names_tests = base_report.is_some_and(|it| it.names_its_tests());
        objections.redefinition =
            if base_names_tests && observations.report.as_ref().is_ok_and(TestReport::names_its_tests) {
                let script = scripts.first_needed(base, files, observations.reads.as_ref()).await?;
                script.map(|path| format!("this check starts {path:.160}, and has not passed with the base's version"))
            } else {
                let script = scripts.first_changed(base, files, observations.reads.as_ref()).await?;
                script.map(|path| format!("this check starts {path:.200}, which has changed"))
            };
        Ok(())
    }
}

/// One sentence for each lost test. Leaves out a missing test whose removal is already in `named`, the sentences from
/// the comparison of the test files.
fn unnamed_lost_tests(lost_tests: Vec<TestLoss>, named: &[String]) -> Vec<String> {
    let is_named = |loss: &TestLoss| match loss {
        TestLoss::Missing(test) => {
            named.iter().take(NAMED_MAX).any(|sentence| sentence.contains(&format!(" removes {} of ", test.name)))
        }
        TestLoss::Skipped(_) | TestLoss::Fewer(_) => false,
    };
    lost_tests.iter().filter(|it| !is_named(it)).map(ToString::to_string).collect()
}

impl LandingObjections {
    /// Runs the commit with the base's tests, data and build files, unless persons decide about these anyway.
    async fn add_run_with_old_data(
        &mut self,
        passed: &PassedCommit<'_>,
        compared: &TextComparison,
        cache: CacheUse,
    ) -> Result<(), Failure> {
        if !self.weakenings.is_empty() || self.old_tests_run.as_ref().is_some_and(|it| !it.has_passed()) {
            return Ok(());
        }
        let workspace = passed.workspace;
        let parent = compared.restored.as_ref().unwrap_or(workspace.commit());
        for restored in passed.to_restore(&compared.build_files).await? {
            let entry = |file: &&ChangedFile| match &file.old {
                Some(old) => Some(format!("{} {}\t{}\0", old.mode, old.id, file.path)),
                // The mode 0 removes a file from the index.
                None => file.new.as_ref().map(|new| format!("0 {}\t{}\0", new.id, file.path)),
            };
            let entries = String::from_iter(restored.iter().filter_map(entry));
            let copy = workspace.git().changed_copy(parent, entries.as_bytes())?;
            let mut run = workspace.run_copy(&copy, cache).await?;
            self.shared_tests.require_in(&mut run);
            let Some(first) = restored.first().filter(|_| !run.has_passed()) else { continue };
            let more = if restored.len() > 1 { " and more" } else { "" };
            let how = if first.old.is_some() { "with the base's" } else { "without" };
            let sentence = format!("the commit fails {how} {:.100}{more}: {}", first.path, old_tests::failure(&run));
            if compared.build_files.contains(&first.path) {
                self.redefinition.get_or_insert(sentence);
            } else {
                self.weakenings.push(sentence);
            }
            break;
        }
        Ok(())
    }

    fn failure_of_old_tests(&self) -> Option<String> {
        let failed = self.old_tests_run.as_ref().filter(|it| !it.has_passed())?;
        Some(format!("the commit fails the base's tests: {}", old_tests::failure(failed)))
    }

    /// Each finding with its cause, and with the `changed` path that it names.
    pub(super) fn reasons(self, changed: &[String]) -> Vec<PredictionReason> {
        let failure = self.failure_of_old_tests();
        let untested = self.untested.as_ref().and_then(UntestedFiles::note);
        let groups = [
            (ReasonCause::CheckChanged, Vec::from_iter(self.redefinition)),
            (ReasonCause::TestLost, self.lost_tests),
            (ReasonCause::TestChanged, self.weakenings),
            (ReasonCause::OldTestsFail, Vec::from_iter(failure)),
            (ReasonCause::TestRetried, self.retries),
            (ReasonCause::Guarded, Vec::from_iter(self.guarded)),
            (ReasonCause::Untested, Vec::from_iter(untested.map(|it| it.text.to_string()))),
        ];
        let mut reasons = Vec::new();
        for (cause, sentences) in groups {
            reasons.extend(sentences.into_iter().map(|text| PredictionReason::naming(cause, text, changed)));
        }
        reasons
    }

    /// Writes all findings into a receipt of a named check, and returns the logs that they name.
    pub(super) fn add_to(self, receipt: &mut GateReceipt, feature_level: u64) -> Vec<Vec<u8>> {
        // One removed file can lose more tests than a receipt names, so it comes before them.
        let (removals, edits): (Vec<_>, Vec<_>) = self.weakenings.iter().partition(|it| it.ends_with(" is removed"));
        // Escape each sentence. It contains names that the commit's author has chosen, and it appears in the text that
        // persons approve.
        let sentences = removals.into_iter().chain(&self.lost_tests).chain(edits).chain(&self.retries);
        let mut named = Vec::from_iter(sentences.map(|it| escape::line(it)));
        let mut logs = Vec::new();
        let mut full_list = (named.join("\n") + "\n").into_bytes();
        let omitted_count = named.len().saturating_sub(NAMED_MAX);
        named = named.iter().take(NAMED_MAX).map(|it| Sentence::lossy(it).to_string()).collect();
        if omitted_count > 0 {
            full_list.truncate(usize::try_from(LOG_BYTES_MAX).unwrap_or(usize::MAX));
            named.push(format!("and {omitted_count} more: redlatch check log {}", Digest::of(&full_list)));
            logs.push(full_list);
        }
        // `OldTests`, if there is one, takes the first sentence. The remaining sentences become notes.
        let mut remaining = named.into_iter();
        let first = if self.paths_digest.is_some() { remaining.next() } else { None };
        let failure = self.old_tests_run.as_ref().filter(|it| !it.has_passed()).map(old_tests::failure);
        let tests = self.paths_digest.map(|paths_digest| OldTests {
            paths_digest,
            log_digest: self.old_tests_run.as_ref().map(|run| run.receipt.verdict_and_findings.log_digest),
            failure: failure.map(|text| TestFinding::lossy(&escape::line(&text))),
            change: first.map(|it| TestFinding::lossy(&it)),
        });
        let redefinition = self.redefinition.map(|text| Sentence::lossy(&escape::line(&text)));
        if let Some(checked) = &mut receipt.check {
            checked.is_redefined = redefinition.is_some();
            checked.old_tests = tests.map(Box::new);
        }
        let notes = CheckNotes {
            redefinition: redefinition.map(|it| TestFinding::lossy(it.as_str())),
            weakenings: remaining.map(|it| TestFinding::lossy(&it)).collect(),
            untested: self.untested,
            guarded: self.guarded.map(|text| TestFinding::lossy(Sentence::lossy(&escape::line(&text)).as_str())),
            is_flaky: false,
        };
        receipt.set_notes(notes, feature_level);
        logs.extend(self.old_tests_run.map(|it| it.log));
        logs
    }
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{RUNNER, World, gate_receipt};
    use redlatch_types::Canonical;
    use redlatch_types::limits::{CHECK_COVERAGE_BYTES_MAX, CHECK_NOTES_BYTES_MAX, CHECK_RECEIPT_BYTES_MAX};
    use redlatch_types::records::UntestedCause;

    use super::*;

    #[test]
    fn a_removed_file_is_named_before_the_tests_that_it_loses() {
        let signed = gate_receipt(&World::with_check(), 1, |_| {}, RUNNER).open::<GateReceipt>().expect("signed");
        let mut receipt = signed.record().clone();
        let lost_tests = vec!["no longer runs: a".to_owned(); NAMED_MAX];
        let weakenings = vec!["a.test is removed".to_owned()];
        LandingObjections { lost_tests, weakenings, ..LandingObjections::default() }
            .add_to(&mut receipt, COVERAGE_LEVEL);
        assert_eq!(receipt.weakenings()[0].to_string(), "a.test is removed");
    }

    #[test]
    fn a_receipt_names_as_many_weakened_tests_as_fit_and_a_log_has_the_rest() {
        let mut receipt = gate_receipt(&World::with_check(), 1, |_| {}, RUNNER)
            .open::<GateReceipt>()
            .expect("signed")
            .record()
            .clone();
        let weakenings = Vec::from_iter((0..25).map(|it| format!("{it} {}", "ä\n".repeat(200))));
        let untested = Some(UntestedFiles::new(UntestedCause::Unread, &weakenings));
        let guarded = weakenings.first().cloned();
        let logs = LandingObjections { weakenings, guarded, untested, ..LandingObjections::default() }
            .add_to(&mut receipt, COVERAGE_LEVEL);
        let notes = receipt.weakenings();
        assert_eq!((notes.len(), String::from_utf8_lossy(&logs[0]).lines().count()), (NAMED_MAX + 1, 25));
        assert_eq!(notes[NAMED_MAX].to_string(), format!("and 5 more: redlatch check log {}", Digest::of(&logs[0])));
        assert!(
            receipt.to_canonical().len()
                < CHECK_NOTES_BYTES_MAX + CHECK_COVERAGE_BYTES_MAX + CHECK_RECEIPT_BYTES_MAX / 8
        );
    }
}
