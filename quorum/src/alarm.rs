//! The reasons for which a running verifier must stop its process.

/// Why a verifier must stop. The process ends, and the next start continues from the store.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FatalCause {
    /// The journal has changed the four verifiers or the organism epoch, or has voided the quorum key. The change is
    /// stored already. It needs a restart, because the key ceremony runs under the roster with which the process
    /// started.
    #[error("the verifiers, their key or the organism epoch have changed: start this process again to apply it")]
    NeedsRestart,
    /// A write or read of the store failed.
    #[error("the store failed: {0}")]
    Storage(String),
    /// A peer or the journal remembers a later boot of this verifier, or another boot with the same number. So this
    /// store has forgotten votes and used nonces, and must never vote again.
    #[error(
        "{who} remembers boot {remembered} of this verifier, and this is boot {boot_number}: the store was rolled back or copied"
    )]
    RolledBack {
        /// The peer, or the journal.
        who: String,
        /// The number of the boot that `who` remembers.
        remembered: u64,
        /// The number of this boot.
        boot_number: u64,
    },
    /// The stored key share does not belong to the quorum key in force.
    #[error("the key share cannot be used: {0}")]
    Share(String),
}

/// Stops the process when it is raised. If it is raised several times, the first cause is kept.
pub(crate) type Alarm = redlatch_service::alarm::Alarm<FatalCause>;

/// Stops the process if a panic ends a step before its writes are durable. The state in memory is then ahead of the
/// disk, so another answer from it could depend on a write that never happened.
pub(crate) struct StopOnPanic<'a>(pub(crate) &'a Alarm);

impl Drop for StopOnPanic<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let cause = "a panic interrupted a write";
            self.0.raise(FatalCause::Storage(cause.into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;

    #[test]
    fn only_a_panic_during_a_write_stops_the_process() {
        let alarm = Alarm::new("verifier");
        drop(StopOnPanic(&alarm));
        assert!(!alarm.is_raised());
        let write = || {
            let _stop_on_panic = StopOnPanic(&alarm);
            panic!("during the write");
        };
        assert!(catch_unwind(AssertUnwindSafe(write)).is_err());
        assert!(alarm.is_raised());
    }
}
