//! What the long-running executors have in common: `gate watch`, the relay and the effector.
//!
//! An `ExecutorProcess` serves health checks and metrics, notifies the supervisor, and passes on SIGHUP. The relay and
//! the effector also share their main loop, `PollLoop`, which asks the nodes for work and handles it.
//!
//! ```text
//!   twice a second ─▶ one poll ─▶ readiness        every minute, or SIGHUP ─▶ the gate's files and the roster again
//! ```

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_base::world::{self, Monotonic};
use redlatch_gate::GateError;
use redlatch_service::build_alarm::BuildAlarm;
use redlatch_service::diagnostics::{self, Condition, Diagnostics, Endpoint};
use redlatch_service::supervisor::{self, Notification};
use redlatch_terminal::output::note;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::config::LoadedGate;

/// Pause after a poll that has succeeded.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Pause after a poll that has failed.
pub const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// How often the roster and the gate's files are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);
/// A disconnected relay reloads nothing, so this routine may be silent.
const RELOADING: RoutinePlan = RoutinePlan { silence_max: Some(Duration::MAX), ..RoutinePlan::new("reloading", "") };

/// The signals and the diagnostics of one process.
pub struct ExecutorProcess {
    /// The readiness and the metrics of the process.
    pub diagnostics: Diagnostics,
    hangup: Signal,
    reloads: watch::Sender<()>,
}

impl ExecutorProcess {
    /// Begins to receive SIGHUP.
    ///
    /// # Errors
    /// [`Failure`] if the process cannot receive signals.
    pub fn new() -> Result<ExecutorProcess, Failure> {
        let hangup = signal(SignalKind::hangup());
        let hangup =
            hangup.map_err(|error| Failure::new(ExitCode::Error, format!("cannot receive signals: {error}")))?;
        let diagnostics = Diagnostics::default();
        diagnostics.readiness.routines().log_with(|line| note(&format!("redlatch: {line}")));
        Ok(ExecutorProcess { diagnostics, hangup, reloads: watch::Sender::new(()) })
    }

    /// Creates a loop for a loaded gate. `/readyz` shows the result of its last poll.
    pub fn poll_loop(&self, plan: RoutinePlan, config: &Path, loaded: &LoadedGate) -> PollLoop {
        self.handle().poll_loop(plan, config, loaded)
    }

    /// Returns a handle with which the caller can still add loops after `serve` has consumed `self`.
    pub fn handle(&self) -> ExecutorHandle {
        ExecutorHandle { diagnostics: self.diagnostics.clone(), reloads: self.reloads.subscribe() }
    }

    /// Serves the diagnostics, tells the supervisor that the process is ready, and passes on each SIGHUP until `work` ends.
    ///
    /// # Errors
    /// [`Failure`] of `work`, or if an address cannot be used.
    pub async fn serve(
        mut self,
        addresses: impl IntoIterator<Item = String>,
        work: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Failure> {
        let mut endpoints = Vec::new();
        for address in addresses {
            endpoints.push(endpoint(Some(&address), &self.diagnostics).await?);
        }
        world::spawn(supervisor::feed_watchdog());
        world::spawn(redlatch_client::git::report_slow_calls(self.diagnostics.readiness.routines().clone()));
        supervisor::notify(Notification::Ready).ignore("fails only if there is no supervisor");
        let reloading = async {
            while self.hangup.recv().await.is_some() {
                self.reloads.send_replace(());
            }
        };
        tokio::select! {
            biased;
            ended = work => ended,
            () = reloading => Ok(()),
        }
    }
}

/// Adds loops to an [`ExecutorProcess`]. They end with the process.
#[derive(Clone)]
pub struct ExecutorHandle {
    /// The process's readiness and metrics.
    pub diagnostics: Diagnostics,
    reloads: watch::Receiver<()>,
}

impl ExecutorHandle {
    /// Resolves when the process ends.
    pub fn ended(&self) -> impl Future<Output = ()> + use<> {
        closed(self.reloads.clone())
    }

    /// Waits at most `limit` for a SIGHUP that this handle has not seen yet. Returns whether one came.
    pub async fn wait_for_hangup(&mut self, limit: Duration) -> bool {
        matches!(world::timeout(limit, self.reloads.changed()).await, Ok(Ok(())))
    }

    /// Like [`ExecutorProcess::poll_loop`].
    pub fn poll_loop(&self, plan: RoutinePlan, config: &Path, loaded: &LoadedGate) -> PollLoop {
        diagnostics::disk::watch(&self.diagnostics, &loaded.state);
        let realm = loaded.gate.identity().repository.to_string();
        let readiness = &self.diagnostics.readiness;
        let routine = readiness.routines().add(plan, &realm);
        PollLoop {
            ready: readiness.condition_of(routine, &format!("{realm}: not looked at yet")),
            reloading: readiness.routines().add(RELOADING, &realm),
            config: config.to_owned(),
            reloads: self.reloads.clone(),
            reloaded_at: None,
            has_seen_hangup: false,
            build_alarm: BuildAlarm::new(&self.diagnostics),
        }
    }
}

/// Resolves when the channel closes, which happens when the `ExecutorProcess` is dropped.
async fn closed(mut reloads: watch::Receiver<()>) {
    while reloads.changed().await.is_ok() {}
}

/// Serves health checks and metrics, if an address is configured.
pub async fn endpoint(address: Option<&str>, diagnostics: &Diagnostics) -> Result<Option<Endpoint>, Failure> {
    let Some(address) = address else {
        return Ok(None);
    };
    let address = address.parse().map_err(|_| {
        let text = format!("executor configuration: `diagnostics` must be IP:PORT, not {address:?}");
        Failure::new(ExitCode::Usage, text)
    })?;
    let diagnostics = diagnostics.clone();
    // The endpoint creates its own runtime, which must not be dropped inside this one.
    Ok(Some(world::blocking(move || diagnostics::start(address, diagnostics)).await?))
}

/// One loop of a service. It shows its health in the readiness, and logs each change.
pub struct PollLoop {
    config: PathBuf,
    /// Changes at each SIGHUP, and closes with the process.
    reloads: watch::Receiver<()>,
    reloaded_at: Option<Monotonic>,
    /// Whether the last call of [`PollLoop::reload`] has found a SIGHUP.
    pub has_seen_hangup: bool,
    ready: Condition,
    reloading: Routine,
    build_alarm: BuildAlarm,
}

impl PollLoop {
    /// Repeats `poll` until the process ends. The second argument of `poll` says whether a reload of the gate was due
    /// just before this poll.
    pub async fn repeat(
        mut self,
        mut loaded: LoadedGate,
        mut poll: impl AsyncFnMut(&mut LoadedGate, bool) -> Result<(), GateError>,
    ) {
        let ended = self.ended();
        let polls = async {
            loop {
                let is_reloaded = self.reload(&mut loaded).await;
                let fault = poll(&mut loaded, is_reloaded).await.err();
                let pause = if fault.is_some() { RETRY_PAUSE } else { POLL_INTERVAL };
                self.record_result(fault.map(|it| it.to_string()));
                world::sleep(pause).await;
            }
        };
        tokio::select! {
            biased;
            () = ended => {}
            () = polls => {}
        }
    }

    /// Resolves when the process ends.
    pub fn ended(&self) -> impl Future<Output = ()> + use<> {
        closed(self.reloads.clone())
    }

    /// Reads the gate's files and the roster again, if a minute has passed or a SIGHUP has arrived. Returns whether a
    /// reload was due. If the reload fails, `loaded` stays as it is.
    pub async fn reload(&mut self, loaded: &mut LoadedGate) -> bool {
        self.has_seen_hangup = self.reloads.has_changed().unwrap_or(false);
        let is_due = self.has_seen_hangup || self.reloaded_at.is_none_or(|it| it.elapsed() >= RELOAD_INTERVAL);
        if is_due {
            self.reloaded_at = Some(Monotonic::now());
            self.reloads.mark_unchanged();
            let reloaded = LoadedGate::open(&self.config).await.map(|opened| *loaded = opened);
            self.reloading
                .note(reloaded.map_err(|failure| format!("is keeping the previous configuration: {}", failure.text)));
            if let Some(warning) = self.build_alarm.update(loaded.gate.roster()) {
                note(&format!("redlatch: {warning}"));
            }
        }
        is_due
    }

    /// Records the result of a poll.
    pub fn record_result(&self, fault: Option<String>) {
        match fault {
            Some(text) => self.ready.unmet(text),
            None => self.ready.met(),
        }
    }
}
