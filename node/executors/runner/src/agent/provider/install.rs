//! Installs the project's dependencies for a worker: runs a check's setup before the worker's program, and passes the
//! installed files to the program as an archive.
//!
//! The setup runs in a sandbox of its own, on the base commit. So it sees none of the worker's keys, prompt or changes,
//! and the worker's program cannot reach the setup's hosts. A worker can work without the dependencies, so a failed
//! setup does not end the run.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::file::FileError;
use redlatch_base::world::Monotonic;
use redlatch_client::attest::HostAccess;
use redlatch_client::duty::{Assignment, Packet};
use redlatch_client::{Failure, escape};
use redlatch_types::records::{CheckTerms, WorkTerms};

use super::{EXECUTION_VARIABLE, Provider, failure};
use crate::sandbox::{SandboxProgram, SetupProgram, reclaim_checkout};

/// The result of the check's setup for one run. The default value means that no setup has run.
#[derive(Default)]
pub(in crate::agent) struct SetupOutcome {
    archive: Option<PathBuf>,
    /// The lines for the run's log.
    pub(super) log: String,
    duration: Duration,
}

impl SetupOutcome {
    /// Gives the program the installed files, and subtracts the setup's duration from the program's time limit.
    pub(super) fn add_to(&self, program: &mut SandboxProgram) {
        program.time_limit = program.time_limit.saturating_sub(self.duration);
        if let Some(archive) = &self.archive {
            program.use_setup_archive(archive);
            // The script keeps the installed files out of the patch only if it runs a setup command. So give it the
            // shell's `true`, which does nothing.
            program.variables.insert("REDLATCH_SETUP".to_owned(), "true".to_owned());
        }
    }
}

impl Provider {
    /// Runs the setup of the branch's first check that has a setup. Does nothing if the mission's step has its own
    /// setup. `tree` must contain the unchanged base commit.
    pub(in crate::agent) async fn install(
        &self,
        assignment: &Assignment,
        terms: &WorkTerms,
        packet: &Packet,
        tree: &Path,
    ) -> SetupOutcome {
        if !packet.seat.setup.is_empty() {
            return SetupOutcome::default();
        }
        let begun = Monotonic::now();
        let result = match assignment.terms_with_setup(&terms.branch).await {
            Ok(check) => self.run_setup(assignment, &check, tree, terms.time_limit_seconds).await,
            Err(failure) => Err(failure),
        };
        let (archive, log) = match result {
            Ok(None) => return SetupOutcome::default(),
            Ok(archive) => (archive, "redlatch: the setup of the check has passed\n".to_owned()),
            Err(failure) => {
                (None, format!("redlatch: the worker goes on without the setup of the check: {}\n", failure.text))
            }
        };
        self.add_to_live_log(assignment.id, &log);
        SetupOutcome { archive, log, duration: begun.elapsed() }
    }

    /// The archive of what the setup has installed. `None` if the check has no setup.
    async fn run_setup(
        &self,
        assignment: &Assignment,
        check: &CheckTerms,
        tree: &Path,
        run_seconds: u64,
    ) -> Result<Option<PathBuf>, Failure> {
        let Some(command) = check.setup.as_ref().map(|it| it.as_str()) else {
            return Ok(None);
        };
        self.add_to_live_log(
            assignment.id,
            &format!("redlatch: the setup of the check runs: {}\n", escape::line(command)),
        );
        // The setup gets half of the run's time, so that the program still has time if the setup hangs.
        let time_limit = Duration::from_secs(run_seconds) / 2;
        let hosts = HostAccess::of_setup(check);
        let SetupProgram { mut program, archive } = self.sandbox.uncached_setup(tree, time_limit, command, &hosts)?;
        program.variables.insert(EXECUTION_VARIABLE.to_owned(), assignment.id.to_string());
        let proxy = program.proxy.clone();
        let end = self.sandbox.run_program(program).await;
        reclaim_checkout(tree).map_err(FileError::io("own", tree))?;
        let end = end?;
        let cause = match &end.status {
            Ok(status) if status.success() => return Ok(Some(archive)),
            Ok(status) => format!("it has ended with {status}"),
            Err(limit) => limit.clone(),
        };
        let last = String::from_utf8_lossy(&end.log[end.log.len().saturating_sub(super::REASON_BYTES)..]);
        let mut advice = String::new();
        if let Some(proxy) = proxy {
            hosts.record(&proxy.traffic());
            advice.extend(proxy.meter.notes().into_iter().find(|it| !last.contains(it.as_str())));
            advice += &hosts.failure_log_lines();
        }
        Err(failure(format!("{cause}\n{}\n{advice}", last.trim_end()).trim_end()))
    }
}
