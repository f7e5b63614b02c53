//! The reasons for which a running actuator must exit. A task that meets such a reason raises the alarm,
//! and `ActuatorProcess::run` then returns.

/// Why an actuator must exit. The next start continues from its disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FatalCause {
    /// A write could not be made durable.
    #[error("the store failed: {0}")]
    Storage(String),
    /// An act of the offline root has changed the pins and the organism epoch. The new values are stored,
    /// and the next start uses them.
    #[error("the offline root has acted; the next start uses its new roster and pins")]
    RootActed,
}

/// The alarm that ends the process.
pub(crate) type Alarm = redlatch_service::alarm::Alarm<FatalCause>;
