//! Talks to a parser's child process through pipes, with a deadline on every read and write.

use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use minicbor::Encode;
use redlatch_brain_model::{Extraction, ExtractionOutcome};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::Errno;

/// The time allowed for one file. It is a last resort: the limits on sizes and steps almost always end a parse sooner.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The largest frame. It has room for any file that is parsed, and for any extraction within the limits of `bounds`.
const FRAME_BYTES_MAX: u32 = 64 << 20;
const STDERR_BYTES_MAX: usize = 4096;

/// Writes a message as CBOR, after its length in four bytes.
pub(crate) fn send(output: &mut impl Write, message: &impl Encode<()>) -> io::Result<()> {
    let mut frame = vec![0; 4];
    minicbor::encode(message, &mut frame).map_err(|error| io::Error::other(error.to_string()))?;
    let length = u32::try_from(frame.len() - 4).map_err(io::Error::other)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    output.write_all(&frame)
}

/// Reads the CBOR of one message.
pub(crate) fn receive(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if length > FRAME_BYTES_MAX {
        return Err(io::Error::new(ErrorKind::InvalidData, "the message is too large"));
    }
    let mut frame = vec![0; length as usize];
    input.read_exact(&mut frame)?;
    Ok(frame)
}

pub(crate) fn decode<'a, T: minicbor::Decode<'a, ()>>(frame: &'a [u8]) -> io::Result<T> {
    minicbor::decode(frame).map_err(|error| io::Error::new(ErrorKind::InvalidData, error.to_string()))
}

/// The result of [`ParserProcess::convert`].
pub(crate) struct ConversionOutput {
    pub(crate) stdout: Vec<u8>,
    pub(crate) status: ExitStatus,
}

/// A running child process. Reading and writing fail with [`ErrorKind::TimedOut`] after the deadline. Dropping kills
/// the process.
pub(crate) struct ParserProcess {
    child: Child,
    input: Option<ChildStdin>,
    output: ChildStdout,
    /// `None` after the process has closed it.
    stderr: Option<ChildStderr>,
    stderr_start: Vec<u8>,
    deadline: Instant,
}

impl ParserProcess {
    /// Starts a command with an empty environment.
    pub(crate) fn start(mut command: Command, timeout: Duration) -> io::Result<ParserProcess> {
        let mut child =
            command.env_clear().stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let output = child.stdout.take().ok_or(ErrorKind::BrokenPipe)?;
        let input = child.stdin.take();
        let stderr = child.stderr.take();
        let process = ParserProcess {
            child,
            input,
            output,
            stderr,
            stderr_start: Vec::new(),
            deadline: Instant::now() + timeout,
        };
        // A blocking write would wait until the child has read everything.
        process.input.iter().try_for_each(|it| fcntl_setfl(it, OFlags::NONBLOCK))?;
        Ok(process)
    }

    /// Sets the deadline to `timeout` from this moment.
    pub(crate) fn reset_deadline(&mut self, timeout: Duration) {
        self.deadline = Instant::now() + timeout;
    }

    pub(crate) fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    pub(crate) fn stderr_text(&self) -> String {
        String::from_utf8_lossy(&self.stderr_start).into_owned()
    }

    /// Gives the process its whole input, and returns its whole output and its exit status. Fails with `FileTooLarge`
    /// if the output exceeds `bytes_max`. The process must read all its input before it writes, or both sides may
    /// block.
    pub(crate) fn convert(&mut self, input: &[u8], bytes_max: usize) -> io::Result<ConversionOutput> {
        match self.write_all(input) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(error),
            // Close the input. A broken pipe is not an error here: the exit status says why the process stopped
            // reading.
            _ => self.input = None,
        }
        let mut output = Vec::new();
        if Read::by_ref(self).take(bytes_max as u64 + 1).read_to_end(&mut output)? > bytes_max {
            return Err(ErrorKind::FileTooLarge.into());
        }
        // Read standard error to its end. Then poll for the exit status, which appears shortly after the pipes close.
        loop {
            let is_stderr_open = self.stderr.is_some();
            if !is_stderr_open && let Some(status) = self.child.try_wait()? {
                return Ok(ConversionOutput { stdout: output, status });
            }
            self.poll(PollFlags::empty(), if is_stderr_open { Duration::MAX } else { Duration::from_millis(1) })?;
        }
    }

    /// Kills the process, and returns an extraction with the outcome `Failed` for the file that caused `error`.
    pub(crate) fn failure(self, error: &io::Error) -> Extraction {
        let reason = match error.kind() {
            ErrorKind::TimedOut => "the parser timed out",
            ErrorKind::InvalidData => "the parser gave an invalid reply",
            _ => "the parser crashed",
        };
        Extraction::empty(ExtractionOutcome::Failed, reason)
    }

    /// Waits at most `pause` for a pipe, and returns whether that pipe is ready. `wanted` selects the pipe: `IN` is the
    /// process's output, `OUT` is its input, and empty flags select neither.
    ///
    /// It also reads standard error, because the process would block once that pipe is full.
    fn poll(&mut self, wanted: PollFlags, pause: Duration) -> io::Result<bool> {
        let time_left = self.deadline.checked_duration_since(Instant::now()).ok_or(ErrorKind::TimedOut)?;
        let timeout = Timespec::try_from(time_left.min(pause)).map_err(io::Error::other)?;
        let pipe = match wanted {
            PollFlags::IN => Some(self.output.as_fd()),
            PollFlags::OUT => self.input.as_ref().map(AsFd::as_fd),
            _ => None,
        };
        let pipe = pipe.map(|descriptor| PollFd::from_borrowed_fd(descriptor, wanted));
        let has_pipe = pipe.is_some();
        let stderr = self.stderr.as_ref().map(|it| PollFd::new(it, PollFlags::IN));
        let mut watched: Vec<_> = pipe.into_iter().chain(stderr).collect();
        match poll(&mut watched, Some(&timeout)) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        // `watched` has the wanted pipe first, if there is one, and then standard error.
        let is_ready = |at: usize| watched.get(at).is_some_and(|it| !it.revents().is_empty());
        let is_pipe_ready = has_pipe && is_ready(0);
        let is_stderr_ready = is_ready(usize::from(has_pipe));
        if let Some(stderr) = self.stderr.as_mut()
            && is_stderr_ready
        {
            let mut part = [0; STDERR_BYTES_MAX];
            match stderr.read(&mut part)? {
                0 => self.stderr = None,
                length => {
                    self.stderr_start.extend(part[..length].iter().take(STDERR_BYTES_MAX - self.stderr_start.len()))
                }
            }
        }
        Ok(is_pipe_ready)
    }
}

impl Read for ParserProcess {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.poll(PollFlags::IN, Duration::MAX)? {}
        self.output.read(buffer)
    }
}

impl Write for ParserProcess {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.input.as_mut().ok_or(ErrorKind::BrokenPipe)?.write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.poll(PollFlags::OUT, Duration::MAX)?,
                written => return written,
            };
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for ParserProcess {
    fn drop(&mut self) {
        #[expect(clippy::let_underscore_must_use, reason = "fails only if the process has already ended")]
        let _ = self.child.kill();
        #[expect(clippy::let_underscore_must_use, reason = "fails only if the process has ended")]
        let _ = self.child.wait();
    }
}
