//! The content of one Raft entry: an ordered batch of commands, with the term and the node that
//! built it. Nodes skip a batch from another term, so that a deposed leader's batch cannot take
//! effect late.
//!
//! Layout, big-endian: version u8 = 1, term u64, leader u64, count u16, then for each command its
//! length u32 and its bytes. Each value has exactly one encoding. This module does not know what
//! the commands mean.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use redlatch_journal::Command;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Most commands in one entry.
pub const COMMANDS_MAX: usize = redlatch_types::limits::BATCH_COMMANDS_MAX;
/// Most bytes of commands in one entry.
pub const BYTES_MAX: usize = redlatch_types::limits::BATCH_BYTES_MAX;

const VERSION: u8 = 1;
const HEADER_LEN: usize = 1 + 8 + 8 + 2;

/// A batch in the form that openraft passes on: its encoded bytes. They are never decoded and encoded
/// again on the way.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Batch {
    /// SharedNode, because openraft, the log and the admission each hold the batch for a while.
    #[serde(serialize_with = "serialize_bytes", deserialize_with = "deserialize_bytes")]
    bytes: Arc<Vec<u8>>,
    /// Set once the batch has been handed to the log. If openraft refuses a batch before that, the
    /// write certainly did not happen. Afterwards the result is indeterminate.
    #[serde(skip)]
    logged: Arc<AtomicBool>,
    /// For each command, the result of `redlatch_journal::admit`, if this process has computed that
    /// already. The list is empty except on the leader that built the batch.
    #[serde(skip)]
    admitted: Arc<Mutex<Vec<Option<Command>>>>,
}

impl std::fmt::Display for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a batch of {} bytes", self.bytes.len())
    }
}

impl PartialEq for Batch {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

fn serialize_bytes<S: Serializer>(bytes: &Arc<Vec<u8>>, serializer: S) -> Result<S::Ok, S::Error> {
    Vec::<u8>::serialize(bytes, serializer)
}

fn deserialize_bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<Vec<u8>>, D::Error> {
    Vec::<u8>::deserialize(deserializer).map(Arc::new)
}

/// The decoded content of a batch. Its commands are owned, or borrowed from the batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchContent<C = Vec<u8>> {
    /// Term in which the proposer believed that it led.
    pub term: u64,
    /// The node that built the batch.
    pub leader: u64,
    /// Canonical bytes of the commands, in order.
    pub commands: Vec<C>,
}

/// Why bytes are not a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed batch: {0}")]
pub struct NotABatch(&'static str);

/// Why commands do not fit in one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("more than {COMMANDS_MAX} commands or {BYTES_MAX} bytes in one batch")]
pub struct BatchTooLarge;

impl Batch {
    /// Encodes `content`.
    ///
    /// # Errors
    /// [`BatchTooLarge`] for more than [`COMMANDS_MAX`] commands or [`BYTES_MAX`] bytes of them.
    pub fn new(content: &BatchContent) -> Result<Self, BatchTooLarge> {
        let payload: usize = content.commands.iter().map(Vec::len).sum();
        if content.commands.len() > COMMANDS_MAX || payload > BYTES_MAX {
            return Err(BatchTooLarge);
        }
        let count = u16::try_from(content.commands.len()).map_err(|_| BatchTooLarge)?;
        let mut bytes = Vec::with_capacity(HEADER_LEN + payload + 4 * content.commands.len());
        bytes.push(VERSION);
        bytes.extend_from_slice(&content.term.to_be_bytes());
        bytes.extend_from_slice(&content.leader.to_be_bytes());
        bytes.extend_from_slice(&count.to_be_bytes());
        for command in &content.commands {
            let length = u32::try_from(command.len()).map_err(|_| BatchTooLarge)?;
            bytes.extend_from_slice(&length.to_be_bytes());
            bytes.extend_from_slice(command);
        }
        Ok(Self::from_log(bytes))
    }

    /// A batch from the log or from a peer. [`Batch::decode`] checks the bytes when the batch is
    /// applied.
    #[must_use]
    pub fn from_log(bytes: Vec<u8>) -> Self {
        Self { bytes: Arc::new(bytes), logged: Arc::default(), admitted: Arc::default() }
    }

    /// Attaches the admitted form of each command, in order. `None` stands for a command that is not admitted yet.
    #[must_use]
    pub fn with_admitted(self, commands: Vec<Option<Command>>) -> Self {
        Self { admitted: Arc::new(Mutex::new(commands)), ..self }
    }

    /// Removes and returns the commands of [`Batch::with_admitted`].
    #[must_use]
    pub fn take_admitted(&self) -> Vec<Option<Command>> {
        let mut admitted = self.admitted.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut admitted)
    }

    /// Number of commands that this process has not admitted yet. `None` if another node built the
    /// batch, or after [`Batch::take_admitted`].
    pub(crate) fn unadmitted(&self) -> Option<usize> {
        let admitted = self.admitted.lock().unwrap_or_else(PoisonError::into_inner);
        let unadmitted = admitted.iter().filter(|it| it.is_none()).count();
        (!admitted.is_empty()).then_some(unadmitted)
    }

    /// Length of the encoded batch.
    pub(crate) fn byte_len(&self) -> usize {
        self.bytes.len()
    }

    /// The bytes for the log. After this call the batch counts as written.
    #[must_use]
    pub fn bytes_for_log(&self) -> &[u8] {
        self.logged.store(true, Ordering::Release);
        &self.bytes
    }

    /// The flag that [`Batch::bytes_for_log`] sets. All clones of this batch share it.
    #[must_use]
    pub fn logged_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.logged)
    }

    /// Decodes the batch without copying its commands.
    ///
    /// # Errors
    /// [`NotABatch`] if the bytes are not the canonical encoding of a batch within the limits.
    pub fn decode(&self) -> Result<BatchContent<&[u8]>, NotABatch> {
        let mut rest = self.bytes.as_slice();
        if take::<1>(&mut rest)? != [VERSION] {
            return Err(NotABatch("unknown version"));
        }
        let term = u64::from_be_bytes(take(&mut rest)?);
        let leader = u64::from_be_bytes(take(&mut rest)?);
        let count = usize::from(u16::from_be_bytes(take(&mut rest)?));
        if count > COMMANDS_MAX {
            return Err(NotABatch("too many commands"));
        }
        let mut commands = Vec::with_capacity(count);
        let mut payload = 0_usize;
        for _ in 0..count {
            let length = u32::from_be_bytes(take(&mut rest)?);
            let length = usize::try_from(length).map_err(|_| NotABatch("too long"))?;
            if length > rest.len() {
                return Err(NotABatch("ends early"));
            }
            let (command, tail) = rest.split_at(length);
            payload += length;
            commands.push(command);
            rest = tail;
        }
        if !rest.is_empty() || payload > BYTES_MAX {
            return Err(NotABatch("too long"));
        }
        Ok(BatchContent { term, leader, commands })
    }
}

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], NotABatch> {
    let (first, tail) = rest.split_first_chunk::<N>().ok_or(NotABatch("ends early"))?;
    *rest = tail;
    Ok(*first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn content(commands: Vec<Vec<u8>>) -> BatchContent {
        BatchContent { term: 3, leader: 2, commands }
    }

    fn owned(content: BatchContent<&[u8]>) -> BatchContent {
        BatchContent {
            term: content.term,
            leader: content.leader,
            commands: content.commands.into_iter().map(<[u8]>::to_vec).collect(),
        }
    }

    proptest! {
        #[test]
        fn round_trip(commands in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 0..9)) {
            let content = content(commands);
            let batch = Batch::new(&content).expect("small");
            prop_assert_eq!(batch.decode().map(owned), Ok(content));
        }

        #[test]
        fn no_bytes_panic_and_each_value_has_one_encoding(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let batch = Batch::from_log(bytes.clone());
            if let Ok(content) = batch.decode() {
                let again = Batch::new(&owned(content)).expect("decoded within limits");
                prop_assert_eq!(again.bytes_for_log(), bytes.as_slice());
            }
        }
    }

    #[test]
    fn refuses_more_commands_or_bytes_than_the_limits() {
        assert!(Batch::new(&content(vec![vec![]; COMMANDS_MAX])).is_ok());
        assert_eq!(Batch::new(&content(vec![vec![]; COMMANDS_MAX + 1])), Err(BatchTooLarge));
        assert_eq!(Batch::new(&content(vec![vec![0; BYTES_MAX + 1]])), Err(BatchTooLarge));
    }

    #[test]
    fn encoding_for_the_log_marks_all_clones_as_logged() {
        let batch = Batch::new(&content(vec![vec![1]])).expect("small");
        let logged = batch.logged_flag();
        let moved = batch.clone();
        assert!(!logged.load(Ordering::Acquire));
        #[expect(clippy::let_underscore_must_use, reason = "only its effect on the batch is tested")]
        let _ = moved.bytes_for_log();
        assert!(logged.load(Ordering::Acquire));
    }
}
