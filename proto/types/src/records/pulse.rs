//! The test of the stop path. A pulse takes the same way as a RED, but stops nothing. If pulses stop arriving,
//! the journal permits no action.
//!
//! ```text
//!   sentinel ── TestPulse ─▶ actuator: stored ── with its PulseConfirmation ─▶ journal
//! ```

use minicbor::{Decode, Encode};

use crate::bytes::Digest;

/// The sentinel's test pulse. It proves the stop path up to the state time that it names, even if
/// it arrives later. A delayed or repeated pulse therefore proves nothing newer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TestPulse {
    /// The last state time that the sentinel knew. It also identifies the pulse, because the next
    /// pulse names a later time.
    #[n(0)]
    pub state_time: u64,
}

/// The actuator states that it has stored a pulse in the same way as a RED.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PulseConfirmation {
    /// Digest of the pulse.
    #[n(0)]
    pub pulse_digest: Digest,
}
