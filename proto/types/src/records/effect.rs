//! Effects outside the journal. An executor claims an effect before making it, and reports the
//! outcome afterwards.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Text, words};
use super::call::CallExit;
use crate::bytes::{Bytes, Digest};
use crate::ids::{MarkerNumber, ResourceId, TransactionId};

/// The executor states that it is about to make the effect of a committed transaction. Signed by
/// the executor.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EffectClaim {
    /// The transaction.
    #[n(0)]
    pub transaction_id: TransactionId,
    /// Number of the commit marker.
    #[n(1)]
    pub marker: MarkerNumber,
    /// The resource.
    #[n(2)]
    pub resource_id: ResourceId,
    /// Idempotency key of the effect. The executor chooses it once.
    #[n(3)]
    pub effect_key: Digest,
}

words! {
    /// How an effect ended.
    OutcomeKind {
        /// The effect was made.
        1 Done "done",
        /// The effect was not made, and will not be.
        2 Failed "failed",
        /// The executor cannot determine the outcome. A person decides.
        3 OutcomeUnknown "outcome_unknown",
    }
}

/// The executor reports how the effect ended. Signed by the executor. A repeat has no further
/// effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EffectOutcome {
    /// The transaction.
    #[n(0)]
    pub transaction_id: TransactionId,
    /// Number of the commit marker.
    #[n(1)]
    pub marker: MarkerNumber,
    /// Digest of the claim.
    #[n(2)]
    pub claim_digest: Digest,
    /// How the effect ended.
    #[n(3)]
    pub outcome: OutcomeKind,
    /// Head of the resource, as the executor sees it now.
    #[n(4)]
    pub observed_head: Bytes,
    /// Details for people.
    #[n(5)]
    pub detail: Text,
    /// For a call: the result of its program, if the effector has seen the program end.
    #[n(6)]
    pub result: Option<CallExit>,
}
