//! The counter file: a copy of the last RED's number and hash, on other storage. It detects a rollback of the
//! sentinel's disk even if all other parties went back in time as well.
//!
//! ```text
//!   start ─▶ read ──▶ compare with the outbox ──▶ write after every RED ──▶ GREEN is possible
//!             └─ fails or hangs: stop everything, and read again
//! ```
//!
//! A RED never waits for the counter, because the other storage may be offline when a RED is
//! needed.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use minicbor::{Decode, Encode};
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_service::alarm::MustExit;
use redlatch_service::diagnostics::Condition;
use redlatch_types::{Canonical, PublicKey};
use redlatch_watch::outbox::{OutboxPosition, RememberingParty};

use crate::context::SentinelContext;

/// Time limit for reading the counter at the start. When it passes, everything is stopped.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often the outbox is checked for a new RED.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The path of the counter file.
#[derive(Clone, Debug)]
pub struct CounterFile(PathBuf);

/// The contents of the file. An empty file is a counter without any RED.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct StoredCounter {
    /// The key of the sentinel that writes the file.
    #[n(0)]
    sentinel: PublicKey,
    /// The last position written.
    #[n(1)]
    last_red: OutboxPosition,
}

/// Why the counter cannot be read or written.
#[derive(Debug, thiserror::Error)]
enum CounterError {
    /// The file is missing or unreadable. A missing file does not count as an empty counter, because the file is
    /// also missing if its disk is not mounted.
    #[error("the counter cannot be used: {0}")]
    File(#[from] FileError),
    /// The file holds something else.
    #[error("the counter file does not hold the head of an outbox")]
    Unreadable,
    /// Another sentinel wrote the file.
    #[error("another sentinel wrote the counter file: give this sentinel an empty file of its own")]
    OtherSentinel,
}

impl CounterFile {
    /// The counter in this file. The operator must create the file, empty.
    pub fn new(path: PathBuf) -> CounterFile {
        CounterFile(path)
    }

    fn read(&self, sentinel: PublicKey) -> Result<OutboxPosition, CounterError> {
        let bytes = file::read_file(&self.0)?;
        if bytes.is_empty() {
            return Ok(OutboxPosition::ZERO);
        }
        let stored = StoredCounter::from_canonical(&bytes).map_err(|_| CounterError::Unreadable)?;
        if stored.sentinel == sentinel { Ok(stored.last_red) } else { Err(CounterError::OtherSentinel) }
    }

    /// Why the counter cannot be read now. `None` if it can.
    pub fn fault(&self, sentinel: PublicKey) -> Option<String> {
        let failure = self.read(sentinel).err();
        failure.map(|error| error.to_string())
    }

    fn write(&self, sentinel: PublicKey, last_red: OutboxPosition) -> Result<OutboxPosition, CounterError> {
        let stored = StoredCounter { sentinel, last_red }.to_canonical();
        file::replace_file(&self.0, &stored, Access::Private)?;
        Ok(last_red)
    }
}

/// Keeps the counter current until the sentinel exits.
pub(crate) async fn keep_current<S: Store>(
    context: Arc<SentinelContext<S>>,
    counter: CounterFile,
    condition: Condition,
) {
    // `synchronize` returns only when the sentinel is exiting.
    let Err(_) = synchronize(&context, &counter, &condition).await;
}

/// Compares the outbox with the counter, and then writes the position of every new RED to the counter.
async fn synchronize<S: Store>(
    context: &Arc<SentinelContext<S>>,
    counter: &CounterFile,
    condition: &Condition,
) -> Result<!, MustExit> {
    let mut last_red = read(context, counter, condition).await?;
    loop {
        context.compare_remembered(RememberingParty::CounterFile, last_red).await?;
        condition.met();
        last_red = write_next(context, counter, condition).await?;
    }
}

/// Reads the position that was written before this start, and retries until that succeeds. Stops
/// everything if the storage fails or takes too long.
async fn read<S: Store>(
    context: &Arc<SentinelContext<S>>,
    counter: &CounterFile,
    condition: &Condition,
) -> Result<OutboxPosition, MustExit> {
    loop {
        let file = counter.clone();
        let sentinel = context.key.public_key();
        let mut reading = pin!(world::blocking(move || file.read(sentinel)));
        let result = match world::timeout(READ_TIMEOUT, &mut reading).await {
            Ok(result) => result,
            Err(late) => {
                stop_for_unreadable_counter(context, condition, &late).await?;
                reading.await
            }
        };
        match result {
            Ok(last_red) => return Ok(last_red),
            Err(error) => stop_for_unreadable_counter(context, condition, &error).await?,
        }
        world::sleep(RETRY_PAUSE).await;
    }
}

async fn stop_for_unreadable_counter<S: Store>(
    context: &Arc<SentinelContext<S>>,
    condition: &Condition,
    why: &(dyn std::error::Error + Sync),
) -> Result<(), MustExit> {
    tracing::error!(%why, "cannot read the counter of the outbox: everything is stopped");
    condition.unmet(why.to_string());
    context.handle_counter_unreadable().await
}

/// Waits for a new RED and writes its position.
async fn write_next<S: Store>(
    context: &Arc<SentinelContext<S>>,
    counter: &CounterFile,
    condition: &Condition,
) -> Result<OutboxPosition, MustExit> {
    loop {
        let Some(last_red) = context.position_for_counter().await? else {
            world::sleep(POLL_INTERVAL).await;
            continue;
        };
        let file = counter.clone();
        let sentinel = context.key.public_key();
        match world::blocking(move || file.write(sentinel, last_red)).await {
            Ok(last_red) => return Ok(last_red),
            Err(error) => {
                tracing::error!(%error, "cannot write the counter of the outbox: no GREEN until it is written");
                condition.unmet(error.to_string());
                world::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use redlatch_types::{Digest, OutboxEpoch, SigningKey};

    use super::*;

    #[test]
    fn counter_returns_only_this_sentinels_head() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("counter");
        let counter = CounterFile::new(path.clone());
        let [own, other] = [1, 2].map(|n| SigningKey::from_seed([n; 32]).public_key());
        assert!(matches!(counter.read(own), Err(CounterError::File(_))));
        std::fs::write(&path, "").unwrap();
        assert_eq!(counter.read(own).unwrap(), OutboxPosition::ZERO);
        let last_red = OutboxPosition { number: OutboxEpoch(3), hash: Digest::of(b"3") };
        counter.write(own, last_red).unwrap();
        assert_eq!(counter.read(own).unwrap(), last_red);
        assert!(matches!(counter.read(other), Err(CounterError::OtherSentinel)));
        std::fs::write(&path, "3").unwrap();
        assert!(matches!(counter.read(own), Err(CounterError::Unreadable)));
    }
}
