//! The part of `gate watch` that checks every minute whether git still asks the gate, and reports the result.
//!
//! After each probe it also compares the refs with the journal, deletes unneeded refs, and archives logs.
//!
//! ```text
//!   probe, every minute ─▶ log (each change) · readiness `git` · metric · signal `gate/REPOSITORY` to the sentinel
//! ```
//!
//! A repository can lose its gate, for example if its hooks are deleted. Then git moves branches without a decision,
//! and no stop holds them back.
//!
//! The checks run beside the rollbacks of `gate watch`, so a git process that hangs does not delay a rollback.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::Failure;
use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_base::world;
use redlatch_executor::config::LoadedGate;
use redlatch_executor::sentinel::{SentinelSignal, drift_text};
use redlatch_executor::service::ExecutorHandle;
use redlatch_gate::GateError;
use redlatch_gate::comparison::{Refs, UnusedRefs};
use redlatch_service::diagnostics::{Condition, Diagnostics, Gauge, GaugeName, Probe, Probes};
use redlatch_terminal::output::note;
use redlatch_types::records::{LandPayload, Text};

use super::logs;
use super::probe::{ProbeFault, probe};
use super::repository::BareRepository;

/// 1 if git asks the git gate about a push and the gate can answer. 0 otherwise, and before the first check.
const IS_ASKED: GaugeName = GaugeName::new("redlatch_gate_is_asked");
/// Protected refs that have moved without the git gate.
const MOVED: GaugeName = GaugeName::new("redlatch_gate_moved_refs_count");
/// Pause between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// The latest results, and the metrics and routines that report them.
pub(super) struct GateMonitor {
    /// Name of the repository.
    name: String,
    probes: Probes,
    comparing: Routine,
    pruning: Routine,
    signalling: Routine,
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
}

impl GateMonitor {
    pub(super) fn new(diagnostics: &Diagnostics, name: String) -> GateMonitor {
        let routines = diagnostics.readiness.routines();
        let help = "Whether git asks the git gate, and the gate can answer.";
        let unknown = "git has not been probed yet";
        GateMonitor {
            probes: Probes::new(routines),
            comparing: routines.add(RoutinePlan::new("survey", "compare the branches with the journal"), &name),
            pruning: routines.add(RoutinePlan::new("pruning", "delete unused refs and archive logs"), &name),
            signalling: routines.add(RoutinePlan::new("signal", ""), &name),
            name,
            ready: diagnostics.readiness.condition("git", unknown),
            is_asked: diagnostics.metrics.gauge(IS_ASKED, help, &[]),
            moved: diagnostics.metrics.gauge(MOVED, "Protected refs that have moved without the git gate.", &[]),
            drift: Vec::new(),
            signalled: Vec::new(),
            unused: UnusedRefs::default(),
            fault: None,
        }
    }

    /// Probes every minute, and after each SIGHUP.
    pub(super) async fn run(&mut self, config: &Path, repository: &Path, mut shell: ExecutorHandle) -> ! {
        loop {
            let fault = probe_repository(repository).await.err();
            self.show_fault(fault.as_ref());
            // Read the configuration again each time.
            match LoadedGate::load(config).await {
                Ok(loaded) => {
                    // For a repository on a forge, the relay compares the refs.
                    let is_bypassed = fault.as_ref().is_some_and(|it| it.is_bypassed);
                    let is_relayed = redlatch_relay::is_connected(config);
                    let refs = if is_relayed {
                        Ok(Refs::new())
                    } else {
                        self.compare_refs(&loaded, repository, is_bypassed).await
                    };
                    self.comparing.note(refs.as_ref().map(drop));
                    self.report_to_sentinel(loaded.sentinel.as_ref(), fault.as_ref()).await;
                    // Prune last, so that its failure hides no alarm.
                    let pruned = self.prune(&loaded, repository, refs.ok()).await;
                    self.pruning.note(pruned);
                }
                Err(failure) => self.comparing.note(Err(failure.text)),
            }
            let pauses = [&self.comparing, &self.pruning, &self.signalling].map(|it| it.pause(PROBE_INTERVAL));
            let pause = pauses.into_iter().fold(PROBE_INTERVAL, Duration::min);
            tokio::select! {
                biased;
                () = self.wait_for_repair(repository, fault.is_some()) => {}
                _ = shell.wait_for_hangup(pause) => {}
            }
        }
    }

    /// Records the result for `redlatch status`, and repeats a failed probe until it passes. Returns only then, so
    /// that the caller reports the repair at once.
    async fn wait_for_repair(&self, repository: &Path, had_failed: bool) {
        let mut has_failed = had_failed;
        while has_failed {
            self.probes.note(&self.name, Probe::Git, Err("has hooks that do not work".to_owned()));
            let repository_count = 1;
            world::sleep(self.probes.pause(repository_count)).await;
            has_failed = probe_repository(repository).await.is_err();
        }
        self.probes.note(&self.name, Probe::Git, Ok(()));
        if !had_failed {
            std::future::pending().await
        }
    }

    /// Compares the refs with the journal, and reports the result. Returns the refs.
    async fn compare_refs(
        &mut self,
        loaded: &LoadedGate,
        repository: &Path,
        is_bypassed: bool,
    ) -> Result<Refs, GateError> {
        let gate = &loaded.gate;
        let repository = BareRepository::open(repository)?;
        let comparison = gate.compare_refs(|| repository.refs()).await?;
        self.moved.set(comparison.moved.len());
        let weakness = if is_bypassed { "git does not ask its git gate" } else { "" };
        gate.report_comparison(&comparison, |report| report.weakness = Text::lossy(weakness)).await?;
        if let Some(text) = drift_text(&comparison.moved).filter(|_| comparison.moved != self.drift) {
            note(&format!("redlatch: ALARM: {text}"));
        }
        self.drift = comparison.moved;
        Ok(comparison.refs)
    }

    /// Deletes those `refs` that nothing needs, archives logs and packs refs. Git runs on a thread of its
    /// own, so that rollbacks go on meanwhile.
    async fn prune(&mut self, loaded: &LoadedGate, folder: &Path, refs: Option<Refs>) -> Result<(), GateError> {
        let unused = match &refs {
            Some(refs) => self.unused.due(&loaded.gate, refs, loaded.unused_refs).await?,
            None => Vec::new(),
        };
        let folder = folder.to_owned();
        world::blocking(move || {
            let repository = BareRepository::open(&folder)?;
            let refs = refs.unwrap_or_default();
            // An empty new id deletes the ref.
            let delete = |name: &String| repository.update(name, &refs[name], &[], "redlatch: unused");
            let deleted = unused.iter().try_for_each(delete);
            deleted.and(logs::archive(&repository, &repository.refs()?)).and(repository.pack_refs())
        })
        .await
    }

    /// Shows the probe's result in the metric and the readiness, and logs it if it has changed.
    fn show_fault(&mut self, fault: Option<&ProbeFault>) {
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

    async fn report_to_sentinel(&mut self, sentinel: Option<&SentinelSignal>, fault: Option<&ProbeFault>) {
        let reported = match sentinel {
            Some(sentinel) => sentinel.report(signal_value(fault), &self.drift, &mut self.signalled).await,
            None => Ok(()),
        };
        self.signalling.note(reported.map_err(|why| format!("has a signal that the sentinel did not accept: {why}")));
    }
}

async fn probe_repository(repository: &Path) -> Result<(), ProbeFault> {
    match BareRepository::open(repository) {
        Ok(repository) => probe(&repository).await,
        Err(error) => Err(ProbeFault::blocked(repository, error.into())),
    }
}

/// The value of the signal. 0: the gate answers. 1: every push is refused. 2: pushes pass without the gate.
fn signal_value(fault: Option<&ProbeFault>) -> i64 {
    match fault {
        None => 0,
        Some(fault) if fault.is_bypassed => 2,
        Some(_) => 1,
    }
}
