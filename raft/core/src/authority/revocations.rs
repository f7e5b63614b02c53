//! What the state keeps about proposed revocations. `crate::revocations` has their rules.

use minicbor::{Decode, Encode};
use redlatch_types::records::ActionPayload;
use redlatch_types::{IntentDigest, SubjectId};

/// A proposed revocation that is not in force yet. It outlives its intents.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct WaitingRevocation {
    /// The action.
    #[n(0)]
    pub payload: ActionPayload,
    /// The subject that has proposed it.
    #[n(1)]
    pub proposer: SubjectId,
    /// Its latest intent, which may have ended.
    #[n(2)]
    pub intent: IntentDigest,
}
