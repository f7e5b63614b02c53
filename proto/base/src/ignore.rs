//! The only way to drop an error. Lints refuse the others, so each exception states its reason.

/// A result whose error the caller does not need.
pub trait Ignore {
    /// Drops the result. `reason` says why an error does no harm here, or who notices it instead.
    fn ignore(self, reason: &'static str);
}

impl<T, E> Ignore for Result<T, E> {
    #[track_caller]
    fn ignore(self, reason: &'static str) {
        if self.is_err() {
            log(reason);
        }
    }
}

#[track_caller]
fn log(reason: &'static str) {
    tracing::debug!(at = %std::panic::Location::caller(), reason, "ignored an error");
}
