//! `redlatch gate watch`: the gate's service on the repository's host. It performs rollbacks without waiting for a
//! push, advances the landing queue, and publishes receipts.
//!
//! ```text
//!   each second with a new entry ─▶ rollbacks ordered? ─▶ roll back, report
//!   every minute ─▶ open claims of killed pushes, roster changes; a probe whether git asks the gate
//!   SIGHUP ─▶ read configuration, keys and certificates again      SIGTERM ─▶ finish the current step, then stop
//! ```
//!
//! The service locks the gate's state only while it has something to do, so pushes can go on.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::Failure;
use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::queue_driver::{GatedRepository, RefMover};
use redlatch_executor::config::LoadedGate;
use redlatch_executor::queue::{RepositoryLocation, run_queue};
use redlatch_executor::service::{ExecutorHandle, ExecutorProcess};
use redlatch_gate::{GateError, PendingWork, is_due, reconcile, settle_unstored};
use redlatch_service::build_alarm::BuildAlarm;
use redlatch_service::diagnostics::{CertificateStatus, Condition, Counter, CounterName, Gauge, GaugeName, Registry};
use redlatch_service::supervisor::{self, Notification};
use redlatch_terminal::output::note;

use super::monitor::GateMonitor;
use super::mover::DirectRefMover;
use super::repository::BareRepository;
use super::senders;

/// Pause between two questions to the nodes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the nodes may hold back their answer to wait for a new journal entry.
const IDLE_WAIT: Duration = Duration::from_secs(4);
/// How often a poll checks everything, even if no rollback is ordered.
const FULL_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// Rounds that looked for open claims and rollbacks. A failed round is retried. Labels: `result`.
const ROUNDS: CounterName = CounterName::new("redlatch_gate_rounds_total");
/// Claims of landings without an outcome.
const CLAIMS: GaugeName = GaugeName::new("redlatch_gate_claims_open_count");
/// Rollbacks in this repository that are not done.
const ROLLBACKS: GaugeName = GaugeName::new("redlatch_gate_rollbacks_open_count");

struct WatchMetrics {
    settled: Counter,
    failed: Counter,
    claims: Gauge,
    rollbacks: Gauge,
}

impl WatchMetrics {
    fn new(registry: &Registry) -> WatchMetrics {
        let rounds = |result| registry.counter(ROUNDS, "Rounds.", &[("result", result)]);
        WatchMetrics {
            settled: rounds("settled"),
            failed: rounds("failed"),
            claims: registry.gauge(CLAIMS, "Claims without an outcome.", &[]),
            rollbacks: registry.gauge(ROLLBACKS, "Ordered rollbacks that are not done.", &[]),
        }
    }
}

/// The gate and the repository that it watches.
struct WatchService<'a> {
    config: &'a Path,
    repository: &'a Path,
    loaded: LoadedGate,
    metrics: WatchMetrics,
    /// The readiness condition that a majority of the nodes answers.
    nodes: Condition,
    certificate: CertificateStatus,
    build_alarm: BuildAlarm,
    settling: Routine,
    following: Routine,
}

/// Runs the service until the process is asked to stop.
///
/// # Errors
/// [`Failure`] if the configuration or the repository is unusable at the start.
pub(crate) async fn run(config: &Path, repository: &Path) -> Result<(), Failure> {
    let stopped = world::stop_signal();
    let shell = ExecutorProcess::new()?;
    let loaded = LoadedGate::open(config).await?;
    let BareRepository { folder, format, .. } = BareRepository::open(repository)?;
    let hook_server = senders::serve(config.to_owned(), loaded.state.clone(), format);
    for watched in [&loaded.state, &folder] {
        redlatch_service::diagnostics::disk::watch(&shell.diagnostics, watched);
    }
    let mover: Arc<dyn RefMover> = Arc::new(DirectRefMover::new(config.to_owned(), folder.clone()));
    let open_repository =
        move || Ok(GatedRepository { mover: Some(Arc::clone(&mover)), ..BareRepository::open(&folder)?.gated()? });
    let name = &loaded.gate.identity().repository;
    let diagnostics = &shell.diagnostics;
    let routines = diagnostics.readiness.routines();
    let queue = run_queue(
        config.to_owned(),
        name.clone(),
        RepositoryLocation::Local,
        routines.clone(),
        open_repository,
        stopped,
    );
    let settling = routines.add(RoutinePlan::new("settling", "settle claims and rollbacks"), name.as_str());
    let following = routines.add(RoutinePlan::new("following", "follow the roster"), name.as_str());
    let nodes = diagnostics.readiness.condition("nodes", "no majority of the nodes has listed the open rollbacks yet");
    let mut monitor = GateMonitor::new(diagnostics, name.to_string());
    let validity = loaded.credentials.validity();
    let certificate = CertificateStatus::new(diagnostics, &validity, world::now_unix_ms());
    let address = loaded.diagnostics.clone();
    let mut watch = WatchService {
        config,
        repository,
        loaded,
        metrics: WatchMetrics::new(&diagnostics.metrics),
        nodes,
        certificate,
        build_alarm: BuildAlarm::new(diagnostics),
        settling,
        following,
    };
    let polls = watch.run(shell.handle());
    let probes = monitor.run(config, repository, shell.handle());
    let work = async {
        tokio::select! {
            biased;
            () = queue => {}
            () = polls => {}
            () = hook_server => {}
            never = probes => never,
        }
        supervisor::notify(Notification::Stopping).ignore("fails only if there is no supervisor");
        Ok(())
    };
    shell.serve(address, Box::pin(work)).await
}

impl WatchService<'_> {
    async fn run(&mut self, mut shell: ExecutorHandle) {
        let mut next_full = Monotonic::now();
        loop {
            let until_full = next_full.since(Monotonic::now());
            match self.poll(until_full, shell.clone()).await {
                Ok(pending) => self.record_success(pending),
                Err(error) => self.record_failure(&error),
            }
            // A failed full poll is repeated, so that no shorter poll hides its error.
            if until_full.is_zero() && !self.settling.is_failing() {
                next_full = Monotonic::now().plus(FULL_POLL_INTERVAL);
            }
            if let Some(warning) = self.build_alarm.update(self.loaded.gate.roster()) {
                note(&format!("redlatch: {warning}"));
            }
            let validity = self.loaded.credentials.validity();
            self.certificate.show(&validity, world::now_unix_ms());
            if shell.wait_for_hangup(world::poll_pause(POLL_INTERVAL)).await {
                self.reload().await;
                next_full = Monotonic::now();
            }
        }
    }

    /// Rolls back what a stop has ordered. If `until_full` is zero, this is a full poll, which also follows the roster
    /// and settles open claims. Returns the pending work, or `None` if a short poll had nothing to roll back.
    async fn poll(
        &mut self,
        until_full: Duration,
        mut shell: ExecutorHandle,
    ) -> Result<Option<PendingWork>, GateError> {
        let is_full = until_full.is_zero();
        if is_full || (self.following.is_failing() && !self.settling.is_failing()) {
            // If following the roster fails, continue with the known roster.
            self.following.note(self.loaded.gate.follow_roster().await.map(drop));
        }
        let gate = &self.loaded.gate;
        // Opening the repository checks that it is safe, but starts git. So a poll without work opens it only if the
        // poll is full, or if the previous poll has failed.
        let checks_repository = is_full || self.settling.is_failing();
        let opened = checks_repository.then(|| BareRepository::open(self.repository)).transpose()?;
        let wait = if checks_repository { Duration::ZERO } else { until_full.min(IDLE_WAIT) };
        let open_rollbacks = tokio::select! {
            biased;
            listed = gate.wait_for_rollbacks(wait) => listed?,
            // SIGHUP ends the wait. The caller sees the signal too, so it reloads, and starts a full poll at once.
            true = shell.wait_for_hangup(wait), if !checks_repository => return Ok(None),
        };
        self.metrics.rollbacks.set(open_rollbacks.len());
        self.nodes.met();
        if !is_full && open_rollbacks.is_empty() {
            return Ok(None);
        }
        let repository = opened.map_or_else(|| BareRepository::open(self.repository), Ok)?;
        if !is_full && !is_due(&repository, &open_rollbacks)? {
            return Ok(None);
        }
        let state = self.loaded.state(gate.time_limits().deadline).await?;
        let mut pending = reconcile(gate, &repository, &state).await?;
        // The journal may have claims that the gate's state has lost, for example after a restore of its disk.
        pending.claims += settle_unstored(gate, &repository, &state).await?;
        if pending.claims == 0 {
            self.loaded.note_settled(&state);
        }
        Ok(Some(pending))
    }

    fn record_success(&mut self, pending: Option<PendingWork>) {
        self.metrics.settled.increment();
        self.settling.succeeded();
        if let Some(pending) = pending {
            self.metrics.claims.set(pending.claims);
            self.metrics.rollbacks.set(pending.rollbacks);
        }
    }

    fn record_failure(&mut self, error: &GateError) {
        self.metrics.failed.increment();
        if matches!(error, GateError::Unavailable(_)) {
            self.nodes.unmet(error.to_string());
        }
        self.settling.note(Err(error));
    }

    async fn reload(&mut self) {
        let opened = LoadedGate::open(self.config).await;
        self.certificate.reloaded(opened.is_ok());
        match opened {
            Ok(loaded) => self.loaded = loaded,
            Err(failure) => {
                let text = &failure.text;
                note(&format!("redlatch: reload failed, keeping the previous configuration: {text}"));
                self.loaded.credentials.refuse_reload(failure.text);
            }
        }
    }
}
