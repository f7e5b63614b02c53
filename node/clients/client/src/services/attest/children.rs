//! Ends all processes of a check when a signal cancels the check, so that the caller can remove its checkout.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::select_all;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::platform::{self, Process};
use redlatch_base::world;
use rustix::process::{self, Pid, Signal};
use tokio::signal::unix::{self, SignalKind};

use super::failed;
use crate::failure::Failure;

/// Pause between two searches for processes that still run.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The processes that this process starts for one check.
pub(super) struct Children {
    /// Children that already ran before the check, such as the reader of `--log >(gzip)`. They keep running.
    inherited: Vec<Pid>,
    is_cancelled: AtomicBool,
    is_finished: AtomicBool,
}

impl Children {
    /// Installs handlers for SIGINT, SIGTERM, SIGQUIT and SIGHUP. Such a signal then kills the children instead of this
    /// process. That ends the caller's wait for git or for the command, so the caller can clean up.
    ///
    /// # Errors
    /// [`Failure`] if the system refuses a signal handler.
    pub(super) fn watch() -> Result<Arc<Children>, Failure> {
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate(), SignalKind::quit()];
        if !platform::ignores_hangup() {
            kinds.push(SignalKind::hangup());
        }
        let signals: Result<Vec<_>, _> = kinds.into_iter().map(unix::signal).collect();
        let mut signals = signals.map_err(|error| failed("handle signals", &error))?;
        let children = Arc::new(Children {
            inherited: descendants(&[]).iter().map(|it| it.id).collect(),
            is_cancelled: AtomicBool::new(false),
            is_finished: AtomicBool::new(false),
        });
        let watched = Arc::clone(&children);
        world::spawn(async move {
            let next: Vec<_> = signals.iter_mut().map(|it| Box::pin(it.recv())).collect();
            select_all(next).await;
            watched.cancel().await;
        });
        Ok(children)
    }

    /// Handles a signal: keeps killing the children until the caller has called `finish`.
    async fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::SeqCst);
        if self.is_finished.load(Ordering::SeqCst) {
            // The check is over, but a signal handler cannot be removed. Nothing is left to clean up, so end this
            // process at once, as the signal would without a handler.
            process::kill_process(process::getpid(), Signal::KILL).ignore("fails only if the process has ended");
        }
        while !self.is_finished.load(Ordering::SeqCst) {
            self.kill();
            world::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends SIGKILL to all descendants.
    fn kill(&self) {
        for child in descendants(&self.inherited).iter().filter(|it| !it.is_zombie) {
            process::kill_process(child.id, Signal::KILL).ignore("fails only if the process has ended");
        }
    }

    /// Says that the caller has cleaned up. A later signal ends this process at once.
    ///
    /// # Errors
    /// [`Failure`] if the check was cancelled.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        self.is_finished.store(true, Ordering::SeqCst);
        if self.is_cancelled.load(Ordering::SeqCst) {
            let text = "a signal has cancelled the check: its command is ended, and nothing is signed";
            return Err(Failure::new(ExitCode::Error, text));
        }
        Ok(())
    }
}

/// The descendants of this process, without `spared` and their descendants.
fn descendants(spared: &[Pid]) -> Vec<Process> {
    let this_process = process::getpid();
    let all = platform::processes().into_iter();
    let mut others: Vec<Process> = all.filter(|it| !spared.contains(&it.id)).collect();
    let mut found = Vec::new();
    let mut parents = vec![this_process];
    while let Some(parent) = parents.pop() {
        for child in others.extract_if(.., |it| it.parent == parent) {
            parents.push(child.id);
            found.push(child);
        }
    }
    found
}
