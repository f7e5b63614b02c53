//! The gate's durable state: the last accepted move of each ref, and the open claims. The gate
//! claims a move in the journal before git moves the ref. The claim is open until its outcome is
//! reported. An effector stores its open calls here too.

use std::time::Duration;

use minicbor::{Decode, Encode};
use redlatch_base::key_value::{Store, StoreError, Table};
use redlatch_base::world::{self, Monotonic};
use redlatch_types::records::{EffectClaim, Text};
use redlatch_types::{Bytes, Canonical, IntentDigest, MarkerNumber, ResourceId, SignatureScope, TransactionId};

use crate::effector::StoredCall;
use crate::planted::Bug;
use crate::rules::binding::EffectPermit;
use crate::rules::token::AcceptedMove;

const ACCEPTED_MOVES: Table = Table("honoured");
const CLAIMS: Table = Table("claims");
/// The calls of an effector whose outcome is not reported yet, by intent.
const CALLS: Table = Table("calls");
/// Claims that the journal has lost in a recovery. They are kept so that people can review them.
const LOST_CLAIMS: Table = Table("lost_claims");
/// Maximum number of claims in one read. A claim reserves its ref, so each ref has at most one.
const CLAIMS_MAX: usize = 65_536;

/// Pause between two attempts to open the state while another process holds it.
const LOCK_RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Identifies the process of one push, so that no later process on this host can be mistaken for
/// it. The id need not name the host, because only one host serves a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct PusherId {
    /// Boot id of the running kernel.
    #[n(0)]
    pub boot: Text,
    /// PID namespace.
    #[n(1)]
    pub namespace: Text,
    /// Process id.
    #[n(2)]
    pub pid: u64,
    /// Start time of the process, in clock ticks since boot.
    #[n(3)]
    pub started: u64,
}

/// Whether the journal has a claim, and whether the gate has let its push through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum ClaimStage {
    /// Submitted. It is unknown whether the journal has it.
    #[n(1)]
    Sent,
    /// The journal has it, and git may have moved the ref.
    #[n(2)]
    LetThrough,
    /// The journal has it, and the gate has not let its latest push through.
    #[n(3)]
    Waiting,
}

/// A claim whose outcome is not reported yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct OpenClaim {
    /// The intent that authorizes the move.
    #[n(0)]
    pub(crate) intent: IntentDigest,
    /// The submitted claim.
    #[n(1)]
    pub(crate) claim: EffectClaim,
    /// Organism epoch of the claim's signature.
    #[n(2)]
    pub(crate) organism_epoch: u64,
    /// The ref that the push moves.
    #[n(3)]
    pub(crate) reference: Text,
    /// Object id before the move.
    #[n(4)]
    pub(crate) old: Bytes,
    /// Object id after the move.
    #[n(5)]
    pub(crate) new: Bytes,
    /// How far the claim has come.
    #[n(6)]
    pub(crate) stage: ClaimStage,
    /// The process that may still move the ref.
    #[n(7)]
    pub(crate) pusher: PusherId,
}

impl OpenClaim {
    /// The claim of a permitted move, before it is sent.
    pub(crate) fn of(permit: &EffectPermit, scope: &SignatureScope, pusher: PusherId) -> OpenClaim {
        OpenClaim {
            intent: permit.intent,
            claim: permit.claim.clone(),
            organism_epoch: scope.organism_epoch,
            reference: permit.wanted.reference.clone(),
            old: permit.accepted_move.old.clone(),
            new: permit.accepted_move.new.clone(),
            stage: ClaimStage::Sent,
            pusher,
        }
    }

    /// The id of the claim's transaction. It identifies the claim too, because a transaction has exactly one claim.
    pub(crate) fn id(&self) -> TransactionId {
        self.claim.transaction_id
    }
}

/// A claim as people see it: still open, or lost by the journal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredClaim {
    /// The intent that authorized the move.
    #[n(0)]
    pub intent: IntentDigest,
    /// Number of its commit marker.
    #[n(1)]
    pub marker: MarkerNumber,
    /// The ref.
    #[n(2)]
    pub reference: Text,
    /// Object id before the move.
    #[n(3)]
    pub old: Bytes,
    /// Object id after the move.
    #[n(4)]
    pub new: Bytes,
    /// The ref's commit when the gate noticed that the journal has lost the claim. `None` if the
    /// claim is still open.
    #[n(5)]
    pub lost_at: Option<Bytes>,
}

impl StoredClaim {
    fn of(claim: &OpenClaim, lost_at: Option<Bytes>) -> StoredClaim {
        StoredClaim {
            intent: claim.intent,
            marker: claim.claim.marker,
            reference: claim.reference.clone(),
            old: claim.old.clone(),
            new: claim.new.clone(),
            lost_at,
        }
    }
}

/// The gate's state. Only one process can open it at a time.
pub struct GateState<S>(S);

impl<S: Store> GateState<S> {
    /// Opens the state with `open`. Retries for up to `wait` while another process holds it.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if the other process still holds it then; [`StoreError`] for other
    /// failures.
    pub async fn lock(open: impl Fn() -> Result<S, StoreError>, wait: Duration) -> Result<GateState<S>, StoreError> {
        let begun = Monotonic::now();
        loop {
            match open() {
                Err(StoreError::Locked { .. }) if begun.elapsed() < wait => {
                    world::sleep(LOCK_RETRY_PAUSE).await;
                }
                opened => return opened.map(GateState),
            }
        }
    }

    /// Returns the last accepted move of a resource.
    ///
    /// # Errors
    /// [`StoreError::Failed`], also if the stored value cannot be decoded.
    pub(crate) fn accepted_move(&self, resource: &ResourceId) -> Result<Option<AcceptedMove>, StoreError> {
        let found = self.0.get(ACCEPTED_MOVES, &resource.0.0)?;
        found.map(|bytes| decode(&bytes)).transpose()
    }

    /// Stores an accepted move durably.
    pub(crate) fn accept_move(&self, resource: &ResourceId, accepted_move: &AcceptedMove) -> Result<(), StoreError> {
        self.0.put(ACCEPTED_MOVES, &resource.0.0, &accepted_move.to_canonical())
    }

    /// Stores an accepted move and its claim durably, in one write.
    pub(crate) fn accept_claimed_move(
        &self,
        claim: &OpenClaim,
        accepted_move: &AcceptedMove,
    ) -> Result<(), StoreError> {
        let resource = claim.claim.resource_id;
        self.0.write(|view| {
            view.put(ACCEPTED_MOVES, &resource.0.0, &accepted_move.to_canonical())?;
            view.put(CLAIMS, &claim.id().0.0, &claim.to_canonical())
        })
    }

    /// Returns every open call.
    pub(crate) fn calls(&self) -> Result<Vec<StoredCall>, StoreError> {
        let found = self.0.range(CALLS, &[], None, CLAIMS_MAX)?;
        found.iter().map(|(_, bytes)| decode(bytes)).collect()
    }

    /// Stores a call durably.
    pub(crate) fn put_call(&self, call: &StoredCall) -> Result<(), StoreError> {
        self.0.put(CALLS, &call.job.intent.0.0, &call.to_canonical())
    }

    /// Deletes a call whose outcome is in the journal, or whose claim the journal has refused.
    pub(crate) fn forget_call(&self, call: &StoredCall) -> Result<(), StoreError> {
        self.0.write(|view| view.delete(CALLS, &call.job.intent.0.0))
    }

    /// Returns every open claim.
    pub(crate) fn claims(&self) -> Result<Vec<OpenClaim>, StoreError> {
        let found = self.0.range(CLAIMS, &[], None, CLAIMS_MAX)?;
        found.iter().map(|(_, bytes)| decode(bytes)).collect()
    }

    /// Returns the open claims, and then those that the journal has lost.
    pub fn stored_claims(&self) -> Result<Vec<StoredClaim>, StoreError> {
        let open = self.claims()?;
        let open = open.iter().map(|it| Ok(StoredClaim::of(it, None)));
        let lost = self.0.range(LOST_CLAIMS, &[], None, CLAIMS_MAX)?;
        open.chain(lost.iter().map(|(_, bytes)| decode(bytes))).collect()
    }

    /// Stores a claim durably.
    pub(crate) fn put(&self, claim: &OpenClaim) -> Result<(), StoreError> {
        self.0.put(CLAIMS, &claim.id().0.0, &claim.to_canonical())
    }

    /// Deletes a claim whose outcome is in the journal, or that the journal never had.
    pub(crate) fn forget(&self, claim: &OpenClaim) -> Result<(), StoreError> {
        self.0.write(|view| view.delete(CLAIMS, &claim.id().0.0))
    }

    /// Closes a claim for which the journal accepts no outcome. `first_number` is the first marker
    /// number of the current history, and `tip` is the ref's current commit.
    ///
    /// A claim of the current history is deleted, because the journal has another outcome already.
    /// A claim of an earlier history may be lost, and then only people can judge whether `tip` is
    /// right. So the gate moves such a claim to the lost claims.
    pub(crate) fn close(&self, claim: &OpenClaim, tip: Bytes, first_number: u64) -> Result<(), StoreError> {
        let is_current = claim.claim.marker.0 >= first_number;
        if is_current || Bug::LostClaimsForgotten.planted() {
            return self.forget(claim);
        }
        let id = claim.id();
        let lost = StoredClaim::of(claim, Some(tip));
        self.0.write(|view| {
            view.put(LOST_CLAIMS, &id.0.0, &lost.to_canonical())?;
            view.delete(CLAIMS, &id.0.0)
        })
    }
}

fn decode<T: Canonical>(bytes: &[u8]) -> Result<T, StoreError> {
    T::from_canonical(bytes).map_err(|error| StoreError::Failed(format!("gate state: {error}")))
}

#[cfg(test)]
pub(crate) mod tests {
    use redlatch_service::store::SimDisk;
    use redlatch_types::Digest;

    use super::*;

    /// An applied claim to move the main branch, under this marker.
    pub(crate) fn open_claim(marker: u64) -> OpenClaim {
        OpenClaim {
            intent: IntentDigest(Digest::ZERO),
            claim: EffectClaim {
                transaction_id: TransactionId(Digest::of(&marker.to_be_bytes())),
                marker: MarkerNumber(marker),
                resource_id: ResourceId(Digest::ZERO),
                effect_key: Digest::ZERO,
            },
            organism_epoch: 1,
            reference: Text::lossy("refs/heads/main"),
            old: Bytes(vec![1; 20]),
            new: Bytes(vec![2; 20]),
            stage: ClaimStage::LetThrough,
            pusher: PusherId { boot: Text::lossy("boot"), namespace: Text::lossy("namespace"), pid: 1, started: 1 },
        }
    }

    /// Closes a claim of marker 7, and returns what the gate still has about it.
    fn closed(first_number: u64) -> Vec<StoredClaim> {
        let store = SimDisk::new().open().expect("an empty disk opens");
        let state = GateState(store);
        let claim = open_claim(7);
        state.put(&claim).expect("stored");
        let open = state.stored_claims().expect("readable");
        assert_eq!(open, [StoredClaim::of(&claim, None)]);
        let tip = Bytes(vec![2; 20]);
        state.close(&claim, tip, first_number).expect("closed");
        assert!(state.claims().expect("readable").is_empty());
        state.stored_claims().expect("readable")
    }

    #[test]
    fn keeps_a_claim_that_the_journal_has_lost_for_people() {
        assert!(closed(0).is_empty(), "the journal has another outcome");
        let lost = StoredClaim::of(&open_claim(7), Some(Bytes(vec![2; 20])));
        assert_eq!(closed(1_001), [lost]);
        let _planted = Bug::LostClaimsForgotten.plant();
        assert!(closed(1_001).is_empty());
    }
}
