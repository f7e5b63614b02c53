//! The parent's side: a pool of child processes. The parent trusts no reply.

use std::io;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use redlatch_brain_model::{Extraction, Extractor};

use crate::child::{Job, Task};
use crate::process::{Process, TIMEOUT, decode, receive, send};
use crate::provider::{Provider, without_parser};
use crate::sandbox::Protection;
use crate::{bounds, pdf};

/// A command to start, and the channel that receives its process.
type Order = (Command, mpsc::Sender<io::Result<Process>>);

/// Reads files in sandboxed child processes. It starts a child only when a thread finds no idle one, and keeps it.
pub struct Parsers {
    command: Box<dyn Fn() -> Command + Send + Sync>,
    timeout: Duration,
    idle: Mutex<Vec<Process>>,
    starter: Mutex<Option<mpsc::Sender<Order>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Parsers {
    /// `command` returns a command whose process calls [`serve`](crate::serve). The process gets no environment.
    pub fn new(command: impl Fn() -> Command + Send + Sync + 'static) -> Parsers {
        Parsers { command: Box::new(command), timeout: TIMEOUT, idle: Mutex::default(), starter: Mutex::default() }
    }

    /// Sets the time for one file, which is a minute by default.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Parsers {
        Parsers { timeout, ..self }
    }

    /// The protections that this system cannot give to a child. Files are read without them.
    ///
    /// # Errors
    /// If no child starts.
    pub fn missing_protections(&self) -> io::Result<Vec<Protection>> {
        self.start(Task::Parse).map(|(_process, missing)| missing)
    }

    /// Linux kills a child when the thread that started it ends. So one thread starts all, and lives as long as the pool.
    fn spawn(&self) -> io::Result<Process> {
        let starter = match &mut *lock(&self.starter) {
            Some(starter) => starter.clone(),
            vacant => {
                let (starter, orders) = mpsc::channel::<Order>();
                let run = move || {
                    orders.iter().for_each(|(command, reply)| drop(reply.send(Process::start(command, TIMEOUT))))
                };
                std::thread::Builder::new().name("parsers".to_owned()).spawn(run)?;
                vacant.insert(starter).clone()
            }
        };
        let (reply, started) = mpsc::channel();
        starter.send(((self.command)(), reply)).map_err(|error| io::Error::other(error.to_string()))?;
        started.recv().map_err(io::Error::other)?
    }

    /// Starts a child, and waits until it is in its sandbox. Returns the child, and the protections that it lacks.
    fn start(&self, task: Task) -> io::Result<(Process, Vec<Protection>)> {
        let failed = |error: io::Error, complaints: &str| {
            let cause = bounds::one_line(&format!("{error} {complaints}"));
            io::Error::new(
                error.kind(),
                format!("cannot start the parser {:?}: {cause}", (self.command)().get_program()),
            )
        };
        let mut process = self.spawn().map_err(|error| failed(error, ""))?;
        // If the child has already ended, the read fails too, and collects the child's message.
        let sent = send(&mut process, &task);
        let missing = receive(&mut process).and_then(|frame| sent.and_then(|()| decode(&frame)));
        let missing = missing.map_err(|error| failed(error, &process.complaints()))?;
        process.allow(self.timeout);
        Ok((process, missing))
    }

    fn parse(&self, job: &Job<'_>) -> io::Result<Extraction> {
        // A child that was killed while idle must not fail the next file.
        let idle = std::iter::from_fn(|| lock(&self.idle).pop()).find_map(|mut it| it.is_running().then_some(it));
        let mut process = match idle {
            Some(process) => process,
            None => self.start(Task::Parse)?.0,
        };
        process.allow(self.timeout);
        match send(&mut process, job).and_then(|()| decode(&receive(&mut process)?)) {
            Ok(read) => {
                lock(&self.idle).push(process);
                Ok(read)
            }
            Err(error) => Ok(process.failure(&error)),
        }
    }
}

impl Extractor for Parsers {
    fn provider(&self, path: &str) -> &'static str {
        Provider::of(path).name()
    }

    fn extract(&self, path: &str, bytes: &[u8]) -> io::Result<Extraction> {
        if let Some(read) = without_parser(bytes) {
            return Ok(read);
        }
        let read = match Provider::of(path) {
            Provider::Pdf(program) => pdf::read(program, bytes, |_| Ok(self.start(Task::Pdf)?.0))?,
            _ => self.parse(&Job { path, bytes })?,
        };
        Ok(bounds::apply(read, bytes))
    }
}

#[cfg(test)]
mod tests;
