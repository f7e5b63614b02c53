//! Starts, interrupts and kills the program of a call, and collects its output.
//!
//! The program runs without a shell. It gets a process group of its own, so that a signal also reaches its children.

use std::io;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::{self, JoinHandle};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};

use crate::output::MaskedOutput;

/// How long a program may take to end after SIGINT.
const INTERRUPT_TIME: Duration = Duration::from_secs(30);
/// How long to keep reading the output after the program has ended. A process outside the program's group can hold the
/// pipe open for ever.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// A running program. Its whole group is killed when this is dropped.
pub(crate) struct CallProcess {
    pub(crate) child: Child,
    group: Option<Pid>,
    output: Arc<Mutex<MaskedOutput>>,
    reader: JoinHandle<()>,
}

pub(crate) struct ProcessEnd {
    /// `None` if a signal has killed the program.
    pub(crate) exit_code: Option<i32>,
    /// Why the program was interrupted. `None` if it has ended by itself.
    pub(crate) interruption: Option<&'static str>,
}

/// What a program's standard input and output are for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamUse {
    /// The program has no input. Its standard output is collected together with its standard error.
    Collected,
    /// The caller talks to the program through pipes to its standard input and output. Only standard error is
    /// collected.
    Protocol,
}

impl CallProcess {
    pub(crate) fn start(
        mut command: Command,
        streams: StreamUse,
        output: MaskedOutput,
        spawn: impl FnOnce(&mut Command) -> io::Result<Child>,
    ) -> io::Result<CallProcess> {
        let (reader, writer) = io::pipe()?;
        let mut reader = Receiver::from_owned_fd(OwnedFd::from(reader))?;
        match streams {
            StreamUse::Collected => command.stdin(Stdio::null()).stdout(writer.try_clone()?),
            StreamUse::Protocol => command.stdin(Stdio::piped()).stdout(Stdio::piped()),
        };
        let child = spawn(command.stderr(writer).process_group(0))?;
        let output = Arc::new(Mutex::new(output));
        let shared = Arc::clone(&output);
        let reader = world::spawn(async move {
            let mut buffer = vec![0; 64 << 10];
            while let Ok(length @ 1..) = reader.read(&mut buffer).await {
                locked(&shared).push(&buffer[..length]);
            }
        });
        let group = child.id().and_then(|it| Pid::from_raw(it.try_into().ok()?));
        Ok(CallProcess { child, group, output, reader })
    }

    /// Waits for the program to end. If `interruption` resolves first, sends SIGINT, and kills the program if it has
    /// not ended after `INTERRUPT_TIME`.
    pub(crate) async fn wait(&mut self, interruption: impl Future<Output = &'static str>) -> ProcessEnd {
        let (status, reason) = tokio::select! {
            biased;
            status = self.child.wait() => (status.ok(), None),
            reason = interruption => {
                self.signal(Signal::INT);
                let status = world::timeout(INTERRUPT_TIME, self.child.wait()).await;
                (status.ok().and_then(Result::ok), Some(reason))
            }
        };
        self.kill_and_drain().await;
        ProcessEnd { exit_code: status.and_then(|it| it.code()), interruption: reason }
    }

    /// Kills what is left of the group, and reads the rest of the output.
    pub(crate) async fn kill_and_drain(&mut self) {
        self.signal(Signal::KILL);
        self.group = None;
        world::timeout(DRAIN_TIME, futures::future::join(self.child.wait(), &mut self.reader))
            .await
            .ignore("the output so far is kept");
    }

    pub(crate) fn output(&self) -> MutexGuard<'_, MaskedOutput> {
        locked(&self.output)
    }

    fn signal(&self, signal: Signal) {
        // Fails only if the group has ended.
        let _ = self.group.map(|it| kill_process_group(it, signal));
    }
}

impl Drop for CallProcess {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        self.reader.abort();
    }
}

fn locked(output: &Mutex<MaskedOutput>) -> MutexGuard<'_, MaskedOutput> {
    output.lock().unwrap_or_else(PoisonError::into_inner)
}
