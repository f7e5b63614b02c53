//! Keeps the beginning and the end of a command's output, within the size that a git gate accepts for a log.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use redlatch_client::attest::RawObservations;
use redlatch_client::secret::Masker;
use redlatch_gate::push::LOG_BYTES_MAX;
use redlatch_types::limits::RUN_LIVE_LOG_BYTES_MAX;

/// Bytes that are kept from the beginning.
const BEGINNING_BYTES: usize = 256 * 1024;
/// Bytes that are kept from the end. The rest of the limit is for the runner's own lines.
const TAIL_BYTES: usize = 735 * 1024;
const _: () = assert!(((BEGINNING_BYTES + TAIL_BYTES) as u64) < LOG_BYTES_MAX);

/// The latest output, which other threads read while the command runs.
#[derive(Default)]
pub(crate) struct LiveLog(Mutex<LogTail>);

#[derive(Clone, Default)]
pub(crate) struct LogTail {
    /// How many bytes of the output came before `bytes`.
    pub(crate) dropped_bytes: u64,
    pub(crate) bytes: Vec<u8>,
}

impl LiveLog {
    pub(crate) fn tail(&self) -> LogTail {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn add(&self, bytes: &[u8]) {
        let mut tail = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        tail.bytes.extend(bytes);
        let excess = tail.bytes.len().saturating_sub(RUN_LIVE_LOG_BYTES_MAX);
        tail.bytes.drain(..excess);
        tail.dropped_bytes += excess as u64;
    }
}

/// The output so far.
#[derive(Default)]
pub(super) struct BoundedLog {
    beginning: Vec<u8>,
    tail: VecDeque<u8>,
    written: u64,
    masker: Masker,
    live: Arc<LiveLog>,
    /// See [`super::SandboxProgram::whole_log`].
    pub(super) whole: Option<Arc<Mutex<Vec<u8>>>>,
}

impl BoundedLog {
    pub(super) fn new(masker: Masker, live: Arc<LiveLog>) -> BoundedLog {
        BoundedLog { masker, live, ..BoundedLog::default() }
    }

    pub(super) fn add(&mut self, bytes: &[u8]) {
        let is_last = false;
        self.add_part(bytes, is_last);
    }

    fn add_part(&mut self, bytes: &[u8], is_last: bool) {
        let bytes = self.masker.push(bytes, is_last);
        self.live.add(&bytes);
        if let Some(whole) = &self.whole {
            let mut whole = whole.lock().unwrap_or_else(PoisonError::into_inner);
            // One byte beyond the limit shows that the output is too long.
            let room = RawObservations::BYTES_MAX + 1 - whole.len();
            whole.extend(&bytes[..bytes.len().min(room)]);
        }
        let (beginning, tail) = bytes.split_at(bytes.len().min(BEGINNING_BYTES - self.beginning.len()));
        self.beginning.extend(beginning);
        self.tail.extend(tail);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
        self.written += bytes.len() as u64;
    }

    /// How many bytes the command has written.
    pub(super) fn written(&self) -> u64 {
        self.written
    }

    /// Returns the finished log. One added line marks omitted output, and another gives the reason `stop` if the
    /// command was stopped.
    pub(super) fn finish(mut self, stop: Option<&String>) -> Vec<u8> {
        let is_last = true;
        self.add_part(&[], is_last);
        let left_out = self.written - (self.beginning.len() + self.tail.len()) as u64;
        let mut log = self.beginning;
        if left_out > 0 {
            log.extend(format!("\nredlatch: {left_out} bytes are left out here\n").bytes());
        }
        log.extend(self.tail);
        log.extend(stop.into_iter().flat_map(|reason| format!("\nredlatch: {reason}\n").into_bytes()));
        log
    }
}
