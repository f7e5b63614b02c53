//! Gives a worker what the setup of its check installs.
//!
//! The setup runs in a sandbox of its own, on the base commit. So it has no key, prompt or change of the worker, and the
//! worker's program does not get the setup's hosts. A worker can work without it, so its failure ends no run.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::file::FileError;
use redlatch_base::world::Monotonic;
use redlatch_client::duty::{Assignment, Packet};
use redlatch_client::{Failure, escape};
use redlatch_types::records::{CheckTermsV1, WorkTermsV1};

use super::{EXECUTION_VARIABLE, Provider, failure};
use crate::sandbox::{Program, take_back};

/// The result of the check's setup for one run. The default is that of a run without one.
#[derive(Default)]
pub(in crate::agent) struct Installed {
    archive: Option<PathBuf>,
    /// The lines for the run's log.
    pub(super) log: String,
    duration: Duration,
}

impl Installed {
    /// The time of the setup counts against the program's limit.
    pub(super) fn add_to(&self, program: &mut Program) {
        program.time_limit = program.time_limit.saturating_sub(self.duration);
        if let Some(archive) = &self.archive {
            program.begin_with(archive);
            // After any setup, the script keeps the files that it finds out of the patch.
            program.variables.insert("REDLATCH_SETUP".to_owned(), "true".to_owned());
        }
    }
}

impl Provider {
    /// Runs the setup of the branch's first check that has one, unless the step has its own. `tree` must have only the base.
    pub(in crate::agent) async fn install(
        &self,
        assignment: &Assignment,
        terms: &WorkTermsV1,
        packet: &Packet,
        tree: &Path,
    ) -> Installed {
        if !packet.seat.setup.is_empty() {
            return Installed::default();
        }
        let begun = Monotonic::now();
        let ran = match assignment.terms_with_setup(&terms.branch).await {
            Ok(check) => self.run_setup(assignment, &check, tree, terms.time_limit_seconds).await,
            Err(failure) => Err(failure),
        };
        let (archive, log) = match ran {
            Ok(None) => return Installed::default(),
            Ok(archive) => (archive, "redlatch: the setup of the check has passed\n".to_owned()),
            Err(failure) => {
                (None, format!("redlatch: the worker goes on without the setup of the check: {}\n", failure.text))
            }
        };
        self.show(assignment.id, &log);
        Installed { archive, log, duration: begun.elapsed() }
    }

    /// The archive of what the setup has installed. `None` if the check has no setup.
    async fn run_setup(
        &self,
        assignment: &Assignment,
        check: &CheckTermsV1,
        tree: &Path,
        run_seconds: u64,
    ) -> Result<Option<PathBuf>, Failure> {
        let Some(command) = check.setup_optional.as_ref().map(|it| it.as_str()) else {
            return Ok(None);
        };
        self.show(assignment.id, &format!("redlatch: the setup of the check runs: {}\n", escape::line(command)));
        // A setup that hangs leaves the other half to the program.
        let time_limit = Duration::from_secs(run_seconds) / 2;
        let (mut program, archive) = self.sandbox.lone_setup(tree, time_limit, command, &check.setup_hosts)?;
        program.variables.insert(EXECUTION_VARIABLE.to_owned(), assignment.id.to_string());
        let proxy = program.proxy.clone();
        let end = self.sandbox.run_program(program).await;
        take_back(tree).map_err(FileError::io("own", tree))?;
        let end = end?;
        let cause = match &end.status {
            Ok(status) if status.success() => return Ok(Some(archive)),
            Ok(status) => format!("it has ended with {status}"),
            Err(limit) => limit.clone(),
        };
        let last = String::from_utf8_lossy(&end.log[end.log.len().saturating_sub(super::REASON_BYTES)..]);
        let advice = match proxy {
            Some(proxy) => proxy.meter.notes().into_iter().find(|it| !last.contains(it.as_str())).unwrap_or_default(),
            None if self.sandbox.has_setup_network() => String::new(),
            None => {
                "It has no network here: list its registry with --setup-host, or set `sandbox.setup_network`".into()
            }
        };
        Err(failure(format!("{cause}\n{}\n{advice}", last.trim_end()).trim_end()))
    }
}
