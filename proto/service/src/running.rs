//! The servers and tasks of a started service, and how they stop together.

use std::fmt::Display;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{join_all, select_all};
use redlatch_base::Ignore;
use redlatch_base::transport::{self, Listener, Routes, TransportError};
use redlatch_base::world::{self, JoinHandle};
use tokio::sync::watch;

/// Longest wait for tasks that were aborted. The wait needs a limit, because a task that is blocked on the disk does
/// not react to the abort.
const ABORT_WAIT: Duration = Duration::from_secs(1);

/// The servers and tasks of a service.
#[derive(Debug, Default)]
pub struct RunningService {
    stop: watch::Sender<bool>,
    servers: Vec<JoinHandle<Result<(), TransportError>>>,
    tasks: Vec<JoinHandle<()>>,
    has_panicked: watch::Sender<bool>,
}

/// Why a service ended without being asked to.
#[derive(Debug)]
pub enum ServiceFailure<C> {
    /// The process must stop.
    Fatal(C),
    /// A server ended by itself, or a task has panicked.
    Server(TransportError),
}

impl RunningService {
    /// Starts to answer on a listener.
    pub fn serve(&mut self, listener: Listener, routes: Routes) {
        let server = transport::serve(listener, routes, self.stopped());
        self.servers.push(world::spawn(server));
    }

    /// Resolves when the service begins to stop. A stream that a caller keeps open must end then,
    /// because the servers wait for open calls.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stopped = self.stop.subscribe();
        async move {
            stopped
                .wait_for(|stopped| *stopped)
                .await
                .ignore("an error means that the sender was dropped, which stops the service as well");
        }
    }

    /// Starts a task that runs until the service stops. If it panics, the service ends, so that no loop dies unseen.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let has_panicked = self.has_panicked.clone();
        self.tasks.push(world::spawn(AssertUnwindSafe(task.boxed()).catch_unwind().map(move |ended| {
            if let Err(panic) = ended {
                has_panicked.send_replace(true);
                std::panic::resume_unwind(panic);
            }
        })));
    }

    /// Runs until `stop` resolves, then lets open calls finish. Ends at once if `fatal` resolves.
    ///
    /// # Errors
    /// [`ServiceFailure`], if `stop` was not the reason.
    pub async fn run<C>(
        mut self,
        fatal: impl Future<Output = C>,
        stop: impl Future<Output = ()>,
    ) -> Result<(), ServiceFailure<C>> {
        let mut has_panicked = self.has_panicked.subscribe();
        let panicked = has_panicked.wait_for(|it| *it).map(drop);
        let ended = tokio::select! {
            biased;
            cause = fatal => Err(ServiceFailure::Fatal(cause)),
            () = panicked => Err(ServiceFailure::Server(TransportError::Stopped("a background task has panicked".to_owned()))),
            (ended, _, _) = select_all(self.servers.iter_mut()) => Err(ServiceFailure::Server(server_error(ended))),
            () = stop => Ok(()),
        };
        for task in &self.tasks {
            task.abort();
        }
        self.stop.send_replace(true);
        if ended.is_ok() {
            // An error of a server while it stops does no harm.
            join_all(self.servers).await;
            join_all(self.tasks).await;
        } else {
            for server in &self.servers {
                server.abort();
            }
            // Wait until they have released the addresses and the store, so that the next process can use both.
            let all = async { (join_all(self.servers).await, join_all(self.tasks).await) };
            world::timeout(ABORT_WAIT, all).await.ignore("the caller goes on after the timeout");
        }
        ended
    }
}

fn server_error<J: Display>(ended: Result<Result<(), TransportError>, J>) -> TransportError {
    match ended {
        Ok(Err(error)) => error,
        Ok(Ok(())) => TransportError::Stopped("it ended early".to_owned()),
        Err(join) => TransportError::Stopped(join.to_string()),
    }
}
