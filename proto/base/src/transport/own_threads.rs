//! Runs a server in a second tokio runtime, on threads of its own. A listener of the RED line uses this for all callers
//! except the sentinel.
//!
//! The threads of one runtime share a queue of tasks that has no priorities. If hundreds of clients sent commands to
//! the same runtime, a RED would wait behind all of them at each of its steps.

use std::future::Future;
use std::io;

use tokio::sync::oneshot;

use crate::world;

/// Runs `server` until it ends. If this future is dropped earlier, the server and its tasks end as well.
///
/// # Errors
/// If the system has no resources for more threads.
pub(super) async fn run<F>(server: F) -> io::Result<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    // Dropping this future drops the sender. That resolves `dropped`, and so ends the second runtime.
    let (_drop_guard, dropped) = oneshot::channel::<()>();
    // Run the second runtime as blocking work, because the main runtime waits for such work when it shuts down. So the
    // server's tasks release the store, and the store closes, before the process exits.
    let served = world::blocking(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread().thread_name("redlatch-calls").enable_all().build()?;
        Ok::<_, io::Error>(runtime.block_on(async {
            tokio::select! {
                biased;
                _ = dropped => None,
                ended = server => Some(ended),
            }
        }))
    });
    match served.await? {
        Some(ended) => Ok(ended),
        // Never reached: `None` means that this future was dropped, and then nothing polls it.
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_server_runs_while_the_threads_of_its_owner_are_blocked() {
        let (report, reported) = std::sync::mpsc::channel();
        let mut running = pin!(run(async move {
            let task = tokio::spawn(async move { report.send(7) });
            task.await.is_ok_and(|sent| sent.is_ok())
        }));
        assert!((&mut running).now_or_never().is_none());
        // This blocks the only thread of the test's runtime.
        assert_eq!(reported.recv(), Ok(7));
        assert!(running.await.expect("there are threads"));
    }

    #[tokio::test]
    async fn a_server_ends_with_the_future_that_awaits_it() {
        let (held, dropped) = oneshot::channel::<()>();
        let mut running = Box::pin(run(async move {
            let _held = held;
            pending::<()>().await;
        }));
        assert!((&mut running).now_or_never().is_none());
        drop(running);
        assert!(dropped.await.is_err());
    }
}
