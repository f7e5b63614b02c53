//! What the journal remembers of guarded calls, so that it can refuse their repeats. `crate::repeats` has the rules.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::{Digest, IntentDigest};

/// The memory of calls. It is empty below feature level 11.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct CallMemory {
    /// The last call that has ended with the outcome `done`, by the digest that a call shares with its repeats.
    #[n(0)]
    pub done: BTreeMap<Digest, DoneCall>,
    /// Set after a recovery that has lost leaves: calls from before this state time may be missing from `done`. It is
    /// the time of the first tick after that recovery, and `u64::MAX` until that tick.
    #[n(1)]
    pub lost_until: Option<u64>,
}

/// A call that was done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct DoneCall {
    /// Its intent.
    #[n(0)]
    pub intent: IntentDigest,
    /// State time of its outcome.
    #[n(1)]
    pub done_at: u64,
    /// State time at which the journal forgets it.
    #[n(2)]
    pub expires_at: u64,
}

impl CallMemory {
    /// Whether the memory is empty. An empty memory is left out when the state is encoded.
    pub fn is_empty(&self) -> bool {
        self.done.is_empty() && self.lost_until.is_none()
    }
}
