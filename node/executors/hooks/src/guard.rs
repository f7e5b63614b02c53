//! The part of `gate watch` that checks every minute whether git still asks the gate, and reports the result.
//!
//! The check is a *probe*: a test push that can never move a ref. Each round also compares the refs with the journal
//! (a *survey*), deletes unneeded refs, and archives logs.
//!
//! ```text
//!   probe, every minute ─▶ log (each change) · readiness `git` · metric · signal `gate/REPOSITORY` to the sentinel
//! ```
//!
//! A repository can lose its gate, for example if its hooks are deleted. Then git moves branches without a decision,
//! and no stop holds them back.
//!
//! The checks run beside the rollbacks of `gate watch`, so a git process that hangs does not delay a rollback.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::Failure;
use redlatch_base::world;
use redlatch_executor::config::LoadedGate;
use redlatch_executor::sentinel::{Sentinel, drift_text};
use redlatch_executor::service::ShellHandle;
use redlatch_gate::GateError;
use redlatch_gate::survey::UnusedRefs;
use redlatch_service::diagnostics::{Condition, Diagnostics, Faults, Gauge, GaugeName, Probe};
use redlatch_terminal::output::note;
use redlatch_types::records::LandPayload;

use super::logs;
use super::probe::{Fault, probe};
use super::repository::Repository;

/// 1 if git asks the git gate about a push and the gate can answer. 0 otherwise, and before the first check.
const IS_ASKED: GaugeName = GaugeName::new("redlatch_gate_is_asked");
/// Protected refs that have moved without the git gate.
const MOVED: GaugeName = GaugeName::new("redlatch_gate_moved_refs_count");
/// Pause between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// The results of the last round, and the places where they are reported.
pub(super) struct Guard {
    /// Name of the repository.
    name: String,
    faults: Faults,
    ready: Condition,
    is_asked: Gauge,
    moved: Gauge,
    /// The refs that have moved without the gate, as last reported to the journal.
    drift: Vec<LandPayload>,
    /// The moves in `drift` for which the sentinel has already received an alarm.
    signalled: Vec<LandPayload>,
    unused: UnusedRefs,
    /// The last fault, if any.
    fault: Option<Failure>,
    /// Why the sentinel did not accept the last report, if it failed.
    report_error: Option<String>,
}

impl Guard {
    pub(super) fn new(diagnostics: &Diagnostics, name: String, faults: Faults) -> Guard {
        let help = "Whether git asks the git gate, and the gate can answer.";
        let unknown = "git has not been probed yet";
        Guard {
            name,
            faults,
            ready: diagnostics.readiness.condition("git", unknown),
            is_asked: diagnostics.metrics.gauge(IS_ASKED, help, &[]),
            moved: diagnostics.metrics.gauge(MOVED, "Protected refs that have moved without the git gate.", &[]),
            drift: Vec::new(),
            signalled: Vec::new(),
            unused: UnusedRefs::default(),
            fault: None,
            report_error: None,
        }
    }

    /// Probes every minute, and after each SIGHUP.
    pub(super) async fn rounds(&mut self, config: &Path, repository: &Path, mut shell: ShellHandle) -> Infallible {
        loop {
            let fault = probe_repository(repository).await.err();
            self.show_fault(fault.as_ref());
            // Read the configuration again each time. If it is unreadable, the probe has already reported that.
            if let Ok(configured) = LoadedGate::load(config).await {
                // For a repository on a forge, the relay makes the survey.
                if !redlatch_relay::is_connected(config) {
                    // Ignore an error. If the nodes do not answer, the main loop of `gate watch` reports that.
                    let _ = self.survey(&configured, repository).await;
                }
                self.report_to_sentinel(configured.sentinel.as_ref(), fault.as_ref()).await;
            }
            compact_refs(repository).await;
            tokio::select! {
                biased;
                never = self.follow_fault(repository, fault.is_some()) => match never {},
                _ = shell.wait_for_hangup(PROBE_INTERVAL) => {}
            }
        }
    }

    /// Records the result for `redlatch status`, and repeats a failed probe until it passes. Never returns.
    async fn follow_fault(&self, repository: &Path, mut has_failed: bool) -> Infallible {
        while has_failed {
            self.faults.note(&self.name, Probe::Git, Err("has hooks that do not work".to_owned()));
            let repository_count = 1;
            world::sleep(self.faults.pause(repository_count)).await;
            has_failed = probe_repository(repository).await.is_err();
        }
        self.faults.note(&self.name, Probe::Git, Ok(()));
        std::future::pending().await
    }

    /// Compares the refs with the journal, and removes those that nothing needs.
    async fn survey(&mut self, configured: &LoadedGate, repository: &Path) -> Result<(), GateError> {
        let gate = &configured.gate;
        let repository = Repository::open(repository)?;
        let survey = gate.survey(|| repository.refs()).await?;
        self.moved.set(survey.moved.len());
        for name in self.unused.due(gate, &survey.refs, configured.unused_refs).await? {
            // An empty new id deletes the ref.
            repository.update(&name, survey.refs.get(&name).map_or(&[], Vec::as_slice), &[], "redlatch: unused")?;
        }

        gate.report_survey(&survey, |_| {}).await?;
        if let Some(text) = drift_text(&survey.moved).filter(|_| survey.moved != self.drift) {
            note(&format!("redlatch: ALARM: {text}"));
        }
        self.drift = survey.moved;
        Ok(())
    }

    /// Shows the probe's result in the metric and the readiness, and logs it if it has changed.
    fn show_fault(&mut self, fault: Option<&Fault>) {
        self.is_asked.set(usize::from(fault.is_none()));
        let failure = fault.map(|it| &it.failure);
        match failure {
            Some(failure) => self.ready.unmet(failure.text.clone()),
            None => self.ready.met(),
        }
        if failure != self.fault.as_ref() {
            match failure {
                Some(failure) => note(&format!("redlatch: ALARM: {failure}")),
                None => note("redlatch: git asks the git gate again"),
            }
            self.fault = failure.cloned();
        }
    }

    async fn report_to_sentinel(&mut self, sentinel: Option<&Sentinel>, fault: Option<&Fault>) {
        let report_error = match sentinel {
            Some(sentinel) => sentinel.report(signal_value(fault), &self.drift, &mut self.signalled).await.err(),
            None => None,
        };
        if let Some(why) = &report_error
            && report_error != self.report_error
        {
            note(&format!("redlatch: the sentinel did not accept this git gate's signal: {why}"));
        }
        self.report_error = report_error;
    }
}

/// Archives logs and packs refs. Runs on a thread of its own, so that the rounds of rollbacks go on meanwhile.
async fn compact_refs(repository: &Path) {
    let folder = repository.to_owned();
    let compacted = world::blocking(move || match Repository::open(&folder) {
        Ok(repository) => logs::archive(&repository, &repository.refs()?).and(repository.pack_refs()),
        // The probe already reports a repository that cannot be opened.
        Err(_) => Ok(()),
    });
    if let Err(error) = compacted.await {
        note(&format!(
            "redlatch: cannot archive logs and pack refs, so pushes get slower: {error}. The git gate retries in \
             a minute"
        ));
    }
}

async fn probe_repository(repository: &Path) -> Result<(), Fault> {
    match Repository::open(repository) {
        Ok(repository) => probe(&repository).await,
        Err(error) => Err(Fault::closed(repository, error.into())),
    }
}

/// The value of the signal. 0: the gate answers. 1: every push is refused. 2: pushes pass without the gate.
fn signal_value(fault: Option<&Fault>) -> i64 {
    match fault {
        None => 0,
        Some(fault) if fault.is_open => 2,
        Some(_) => 1,
    }
}
