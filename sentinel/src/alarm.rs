//! The reasons for which a running sentinel must exit. A task that meets such a reason raises the alarm,
//! and `SentinelProcess::run` then returns.

/// Why a sentinel must exit. The next start continues from its disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FatalCause {
    /// A write could not be made durable.
    #[error("the store failed: {0}")]
    Storage(String),
    /// Another process has opened the outbox. Two writers would fork its chain of REDs.
    #[error("another process writes this outbox")]
    AnotherWriter,
    /// An act of the offline root has changed the pins and the organism epoch. The new values are stored,
    /// and the next start uses them.
    #[error("the offline root has acted; the next start uses its new roster and pins")]
    RootActed,
}

/// The alarm that ends the process.
pub(crate) type Alarm = redlatch_service::alarm::Alarm<FatalCause>;
