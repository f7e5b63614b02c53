//! Keeps the beginning and the end of a command's output, within the size that a git gate accepts for a log.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use redlatch_client::attest::Observed;
use redlatch_client::secret::Masker;
use redlatch_gate::push::LOG_BYTES_MAX;
use redlatch_types::limits::RUN_LIVE_LOG_BYTES_MAX;

/// Bytes that are kept from the beginning.
const HEAD_BYTES: usize = 256 * 1024;
/// Bytes that are kept from the end. The rest of the limit is for the runner's own lines.
const TAIL_BYTES: usize = 735 * 1024;
const _: () = assert!(((HEAD_BYTES + TAIL_BYTES) as u64) < LOG_BYTES_MAX);

/// The latest output, which other threads read while the command runs. Holds the number of dropped bytes, and the bytes
/// after them.
#[derive(Default)]
pub(crate) struct LiveLog(Mutex<(u64, Vec<u8>)>);

impl LiveLog {
    /// Returns how many bytes were dropped from the beginning, and the output that follows them.
    pub(crate) fn end(&self) -> (u64, Vec<u8>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn add(&self, bytes: &[u8]) {
        let (offset, end) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        end.extend(bytes);
        let excess = end.len().saturating_sub(RUN_LIVE_LOG_BYTES_MAX);
        end.drain(..excess);
        *offset += excess as u64;
    }
}

/// The output so far.
#[derive(Default)]
pub(super) struct Log {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    written: u64,
    masker: Masker,
    live: Arc<LiveLog>,
    /// See [`super::Program::whole_log`].
    pub(super) whole: Option<Arc<Mutex<Vec<u8>>>>,
}

impl Log {
    pub(super) fn new(masker: Masker, live: Arc<LiveLog>) -> Log {
        Log { masker, live, ..Log::default() }
    }

    pub(super) fn add(&mut self, bytes: &[u8], is_last: bool) {
        let bytes = self.masker.push(bytes, is_last);
        self.live.add(&bytes);
        if let Some(whole) = &self.whole {
            let mut whole = whole.lock().unwrap_or_else(PoisonError::into_inner);
            // One byte beyond the limit shows that the output is too long.
            let room = Observed::BYTES_MAX + 1 - whole.len();
            whole.extend(&bytes[..bytes.len().min(room)]);
        }
        let (head, tail) = bytes.split_at(bytes.len().min(HEAD_BYTES - self.head.len()));
        self.head.extend(head);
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
        self.add(&[], true);
        let left_out = self.written - (self.head.len() + self.tail.len()) as u64;
        let mut log = self.head;
        if left_out > 0 {
            log.extend(format!("\nredlatch: {left_out} bytes are left out here\n").bytes());
        }
        log.extend(self.tail);
        log.extend(stop.into_iter().flat_map(|it| format!("\nredlatch: {it}\n").into_bytes()));
        log
    }
}
