//! The pool of sandboxed child processes in which the brain parses files. This is the parent's side, and the module
//! `child` is the other side. The parent does not trust a child, so it applies the limits of `bounds` to every reply.

use std::io;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use redlatch_brain_model::{Extraction, Extractor};

use crate::child::{ChildMode, ParseRequest};
use crate::file_format::{FileFormat, without_parser};
use crate::process::{ParserProcess, TIMEOUT, decode, receive, send};
use crate::sandbox::Protection;
use crate::{bounds, pdf};

/// Asks the starter thread to start a child.
struct SpawnRequest {
    command: Command,
    reply: mpsc::Sender<io::Result<ParserProcess>>,
}

/// A child that has entered its sandbox.
struct SandboxedChild {
    process: ParserProcess,
    missing_protections: Vec<Protection>,
}

/// Reads files in sandboxed child processes. A new child starts only when a calling thread finds no idle child.
/// Afterwards the child is kept for later files.
pub struct ParserPool {
    command: Box<dyn Fn() -> Command + Send + Sync>,
    timeout: Duration,
    idle: Mutex<Vec<ParserProcess>>,
    /// The channel to the thread that starts all children. `None` until the first child is needed.
    starter: Mutex<Option<mpsc::Sender<SpawnRequest>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ParserPool {
    /// `command` returns a command whose process calls [`serve`](crate::serve). The process gets no environment.
    pub fn new(command: impl Fn() -> Command + Send + Sync + 'static) -> ParserPool {
        ParserPool { command: Box::new(command), timeout: TIMEOUT, idle: Mutex::default(), starter: Mutex::default() }
    }

    /// Sets the time for one file, which is a minute by default.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> ParserPool {
        ParserPool { timeout, ..self }
    }

    /// The protections that this system cannot give to a child. Files are read without them.
    ///
    /// # Errors
    /// If no child starts.
    pub fn missing_protections(&self) -> io::Result<Vec<Protection>> {
        self.start(ChildMode::Parse).map(|child| child.missing_protections)
    }

    /// Starts a child process on the starter thread, and creates that thread on first use.
    ///
    /// Linux kills a child when the thread that started it ends. So a single thread starts all children, and lives as
    /// long as the pool.
    fn spawn(&self) -> io::Result<ParserProcess> {
        let starter = match &mut *lock(&self.starter) {
            Some(starter) => starter.clone(),
            vacant => {
                let (starter, requests) = mpsc::channel::<SpawnRequest>();
                let run = move || {
                    for SpawnRequest { command, reply } in &requests {
                        drop(reply.send(ParserProcess::start(command, TIMEOUT)));
                    }
                };
                std::thread::Builder::new().name("parsers".to_owned()).spawn(run)?;
                vacant.insert(starter).clone()
            }
        };
        let (reply, started) = mpsc::channel();
        starter
            .send(SpawnRequest { command: (self.command)(), reply })
            .map_err(|error| io::Error::other(error.to_string()))?;
        started.recv().map_err(io::Error::other)?
    }

    /// Starts a child, and waits until it is in its sandbox.
    fn start(&self, mode: ChildMode) -> io::Result<SandboxedChild> {
        let failed = |error: io::Error, stderr: &str| {
            let cause = bounds::one_line(&format!("{error} {stderr}"));
            io::Error::new(
                error.kind(),
                format!("cannot start the parser {:?}: {cause}", (self.command)().get_program()),
            )
        };
        let mut process = self.spawn().map_err(|error| failed(error, ""))?;
        // Read even if the send fails. If the child has already ended, the read fails too, but it also collects what
        // the child wrote to standard error.
        let sent = send(&mut process, &mode);
        let missing = receive(&mut process).and_then(|frame| sent.and_then(|()| decode(&frame)));
        let missing = missing.map_err(|error| failed(error, &process.stderr_text()))?;
        process.reset_deadline(self.timeout);
        Ok(SandboxedChild { process, missing_protections: missing })
    }

    fn parse(&self, request: &ParseRequest<'_>) -> io::Result<Extraction> {
        // Take an idle child that is still running. A child that was killed while idle must not fail this file.
        let idle = std::iter::from_fn(|| lock(&self.idle).pop())
            .find_map(|mut process| process.is_running().then_some(process));
        let mut process = match idle {
            Some(process) => process,
            None => self.start(ChildMode::Parse)?.process,
        };
        process.reset_deadline(self.timeout);
        match send(&mut process, request).and_then(|()| decode(&receive(&mut process)?)) {
            Ok(extraction) => {
                lock(&self.idle).push(process);
                Ok(extraction)
            }
            Err(error) => Ok(process.failure(&error)),
        }
    }
}

impl Extractor for ParserPool {
    fn provider(&self, path: &str) -> &'static str {
        FileFormat::of(path).parser_version()
    }

    fn extract(&self, path: &str, bytes: &[u8]) -> io::Result<Extraction> {
        if let Some(extraction) = without_parser(bytes) {
            return Ok(extraction);
        }
        let extraction = match FileFormat::of(path) {
            FileFormat::Pdf(program) => pdf::read(program, bytes, |_| Ok(self.start(ChildMode::Pdf)?.process))?,
            _ => self.parse(&ParseRequest { path, bytes })?,
        };
        Ok(bounds::apply(extraction, bytes))
    }
}

#[cfg(test)]
mod tests;
