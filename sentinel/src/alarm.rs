//! Why a sentinel must stop while it runs.

/// Why a sentinel must stop. The next start continues from its disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FatalCause {
    /// A write could not be made durable.
    #[error("the store failed: {0}")]
    Storage(String),
    /// Another process has opened the outbox. Two writers would fork its chain of REDs.
    #[error("another process writes this outbox")]
    AnotherWriter,
    /// The offline root has changed pins and organism epoch. The next start uses the stored new
    /// ones.
    #[error("the offline root has acted; the next start uses its new roster and pins")]
    RootActed,
}

/// The alarm that stops the process.
pub(crate) type Alarm = redlatch_service::alarm::Alarm<FatalCause>;
