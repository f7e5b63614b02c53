//! What a sandbox observes of a check besides its exit status: the reports of its tests, and the files that it reads.
//!
//! A runner observes a check whose test protection is not `Paths`.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use redlatch_test_reports::{TestOutcome, TestReport, UnreadableReport};
use redlatch_types::records::{GateFindings, GateVerdict, Text};

use super::{HostAccess, SandboxTask, Setup, SetupEnd, TaskEnd};
use crate::escape;
use crate::failure::Failure;

/// The variable that names a folder for the reports of a check.
pub(crate) const REPORTS_VARIABLE: &str = "REDLATCH_REPORTS";
/// How the finding about a reported failure begins.
pub(crate) const REPORTED_FAILURE: &str = "the report has a failure: ";
/// How many failed tests a finding names.
const NAMED_MAX: usize = 3;
/// Most characters of one name in a finding.
const NAME_CHARS_MAX: usize = 90;

/// The result of an observed check.
#[derive(Debug)]
pub struct ObservedRun {
    /// `None` if the check has no setup.
    pub setup_end: Option<SetupEnd>,
    /// How the check has ended.
    pub end: TaskEnd,
    /// What the sandbox has seen.
    pub observed: RawObservations,
}

/// A sandbox that can observe a check.
pub trait CheckObserver: Send + Sync {
    /// Runs a task after its setup, if it has one. With `wants_report`, the usual test tools write their reports.
    /// If `watched` is given, the sandbox observes only the reads of those files.
    fn run_observed<'a>(
        &'a self,
        task: SandboxTask<'a>,
        hosts: &'a HostAccess,
        setup: Option<&'a Setup>,
        wants_report: bool,
        watched: Option<&'a [Vec<u8>]>,
    ) -> BoxFuture<'a, Result<ObservedRun, Failure>>;
}

/// What a sandbox has seen of one run.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct RawObservations {
    /// The command's output, which is not shortened as the log is. A length of one byte more than
    /// [`RawObservations::BYTES_MAX`] means that the output was too long to keep.
    pub output: Vec<u8>,
    /// The report files that the command has written.
    pub files: Vec<Vec<u8>>,
    /// Whether the command has exited with 0. Only then does a test's later pass make up for its failure.
    pub has_succeeded: bool,
    /// When the command has first read each file of the checkout, in seconds. `None` if the sandbox cannot tell.
    pub reads: Option<BTreeMap<String, f64>>,
    /// The files of the checkout that the setup is known to have read. It may have compiled or copied them.
    pub setup_reads: BTreeSet<String>,
}

impl RawObservations {
    /// Most bytes of the output, and of all files.
    pub const BYTES_MAX: usize = redlatch_test_reports::BYTES_MAX;
}

/// What a sandbox has seen of one run, with the reports parsed.
#[derive(Clone, Debug)]
pub(crate) struct Observations {
    pub(crate) report: Result<TestReport, UnreadableReport>,
    pub(crate) reads: Option<BTreeMap<String, f64>>,
    pub(crate) setup_reads: BTreeSet<String>,
}

impl Default for Observations {
    fn default() -> Observations {
        Observations { report: Ok(TestReport::default()), reads: None, setup_reads: BTreeSet::new() }
    }
}

impl Observations {
    /// Whether the setup or the command is known to have read a file.
    pub(crate) fn has_read(&self, path: &str) -> bool {
        self.setup_reads.contains(path) || self.reads.as_ref().is_some_and(|it| it.contains_key(path))
    }

    pub(super) fn of(observed: RawObservations, wants_report: bool) -> Observations {
        let files = Vec::from_iter(observed.files.iter().map(Vec::as_slice));
        let report = if wants_report { TestReport::read(&observed.output, &files) } else { Ok(TestReport::default()) };
        let report = if observed.has_succeeded { report.map(TestReport::accepting_retries) } else { report };
        Observations { report, reads: observed.reads, setup_reads: observed.setup_reads }
    }

    /// The names of the first failed tests, as text for a finding. `None` if no test has failed, or if the report is
    /// unreadable.
    pub(crate) fn failed_tests(&self) -> Option<String> {
        let report = self.report.as_ref().ok()?;
        let named = Vec::from_iter(report.tests(TestOutcome::Failed).take(NAMED_MAX));
        // A test can occur several times in the report. `count` says how often.
        let unnamed_count =
            named.iter().fold(report.count(TestOutcome::Failed), |rest, (_, count)| rest.saturating_sub(*count));
        let names = named
            .iter()
            .map(|(test, _)| String::from_iter(escape::line(&test.to_string()).chars().take(NAME_CHARS_MAX)));
        let names = Vec::from_iter(names.chain((unnamed_count > 0).then(|| format!("and {unnamed_count} more"))));
        (!names.is_empty()).then(|| names.join("; "))
    }

    /// Adds the report's counts of tests to the findings. A reported failure fails the check, whatever its exit code.
    /// A [retried](TestReport::retried) test is no failure.
    pub(super) fn add_to(&self, run_findings: &mut GateFindings) {
        let report = self.report.as_ref().ok().filter(|it| !it.is_empty());
        run_findings.findings.extend(report.map(|it| Text::lossy(&it.summary())));
        if let Some(names) = self.failed_tests()
            && run_findings.verdict != GateVerdict::Failed
        {
            run_findings.verdict = GateVerdict::Failed;
            run_findings.findings.push(Text::lossy(&format!("{REPORTED_FAILURE}{names}")));
        }
    }
}
