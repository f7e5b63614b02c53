//! A gate for a forge, which runs no hooks. The relay pushes each committed landing itself.
//!
//! ```text
//!   read the fence ▸ let_through ▸ one atomic push of ref and fence ▸ report
//!                                    ├─ no reply ─▶ move the fence ▸ try again
//!                                    └─ stop, refusal ─▶ close the fence ▸ read the ref ▸ report
//! ```
//!
//! A push can arrive at the forge long after its process has died. So each ref has a *fence*: a helper branch that
//! every push moves too, by compare-and-swap. Once the fence has moved, no earlier push can land.
//!
//! A relay that gives up a landing closes the fence for that landing's marker. No relay pushes the landing
//! afterwards. Only then does a ref that is still at its old commit prove that the landing has failed.

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_types::records::{Intent, RollbackOrder, RollbackPlan, Text};
use redlatch_types::{Bytes, Refusal};

use crate::ask::OwnLanding;
use crate::gate::Gate;
use crate::landing::{PendingWork, let_through, reconcile, report_outcome, settle};
use crate::planted::Bug;
use crate::refusal::{GateError, GateRefusal};
use crate::repository::RefStore;
use crate::rules::binding::{EffectPermit, RequestedMove};
use crate::rules::settle::{PushLiveness, outcome_of};
use crate::state::{ClaimStage, GateState, OpenClaim, PusherId};

/// How often the relay asks for a stop while it waits for a push.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The value of `PusherId::boot` for a relay's pushes. For a push through the hooks, that field has the kernel's boot
/// id.
const RELAY_BOOT_ID: &str = "relay";

/// The current state of a fence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fence {
    /// Its commit. Empty if the fence does not exist yet.
    pub head: Bytes,
    /// The marker of the last landing for which the fence has moved. This number never decreases.
    pub marker: u64,
    /// Whether that landing was given up.
    pub is_closed: bool,
}

impl Fence {
    /// Whether the landing with this marker can never be pushed again: the fence has passed it, or is closed for it.
    fn excludes(&self, marker: u64) -> bool {
        self.marker > marker || (self.marker == marker && self.is_closed)
    }
}

/// Why a push has not landed, or may not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PushFailure {
    /// The forge has answered that ref or fence had moved.
    #[error("another push came first")]
    Stale,
    /// The forge has refused the push, for this reason.
    #[error("{0}")]
    Rejected(String),
    /// There is no answer. The push may still land.
    #[error("{0}")]
    Lost(String),
}

/// A repository on a forge. Each call has a deadline. An error never means that a ref is absent.
pub trait Forge {
    /// The object id of a ref. Empty if the ref does not exist.
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError>;

    /// The fence of a ref.
    fn fence(&self, reference: &Text) -> Result<Fence, GateError>;

    /// Moves the fence of a ref, if it is still at `from`.
    ///
    /// # Errors
    /// [`GateError`] unless the forge has confirmed the move.
    fn move_fence(&self, reference: &Text, from: &Fence, marker: u64, is_closed: bool) -> Result<(), GateError>;

    /// Whether two commits have the same tree.
    fn has_same_files(&self, one: &[u8], other: &[u8]) -> Result<bool, GateError>;

    /// Undoes a landing by adding a commit with the files of `order.old`, if the ref has the files of `order.new`.
    fn revert(&self, order: &RollbackOrder) -> Result<(), GateError>;

    /// Why the candidate must not land, such as a closed pull request. `None` if it may.
    fn objection(&self, intent: &Intent) -> impl Future<Output = Result<Option<String>, GateError>>;

    /// Moves the ref and its fence together, or neither.
    fn push(&self, wanted: &RequestedMove, from: &Fence, marker: u64) -> impl Future<Output = Result<(), PushFailure>>;
}

/// Makes a forge look like a `RefStore`, so that the relay can use the same code as the hooks. That code tracks the
/// process of each push. Here all pushes of one landing count as one process, and its `pid` is the landing's marker.
struct FencedForge<'a, F>(&'a F);

impl PusherId {
    /// Whether these are the pushes of a relay, and not a process that has run the hooks.
    pub fn is_of_relay(&self) -> bool {
        self.boot.as_str() == RELAY_BOOT_ID
    }
}

fn pusher_of(permit: &EffectPermit) -> PusherId {
    PusherId { boot: Text::lossy(RELAY_BOOT_ID), namespace: Text::default(), pid: permit.claim.marker.0, started: 0 }
}

impl<F: Forge> FencedForge<'_, F> {
    /// Moves the fence, so that every earlier push of this ref fails. With `is_closed`, also gives up the landing with
    /// this marker. Does nothing if the fence already excludes that landing.
    fn advance(&self, reference: &Text, marker: u64, is_closed: bool) -> Result<(), GateError> {
        let fence = self.0.fence(reference)?;
        if fence.excludes(marker) || Bug::FenceStays.planted() {
            Ok(())
        } else {
            self.0.move_fence(reference, &fence, marker, is_closed)
        }
    }
}

impl<F: Forge> RefStore for FencedForge<'_, F> {
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError> {
        self.0.tip(reference)
    }

    fn swap(&self, order: &RollbackOrder) -> Result<(), GateError> {
        self.0.revert(order)
    }

    fn pusher(&self, id: &PusherId, reference: &Text) -> PushLiveness {
        match self.0.fence(reference) {
            Ok(fence) if fence.excludes(id.pid) => PushLiveness::Gone,
            Ok(_) | Err(_) => PushLiveness::MayStillMove,
        }
    }

    fn end_pushes(&self, id: &PusherId, reference: &Text) -> Result<(), GateError> {
        let is_closed = true;
        self.advance(reference, id.pid, is_closed)
    }

    fn plan(&self) -> RollbackPlan {
        RollbackPlan::Revert
    }

    fn has_same_files(&self, one: &[u8], other: &[u8]) -> Result<bool, GateError> {
        self.0.has_same_files(one, other)
    }
}

/// One pass of a relay: fences off unanswered pushes, reports outcomes, undoes what a stop orders, and lands what is
/// committed.
///
/// # Errors
/// The first [`GateError`], after all steps were tried. The next pass goes on from there.
pub async fn relay(
    gate: &mut Gate,
    forge: &impl Forge,
    state: &GateState<impl Store>,
) -> Result<PendingWork, GateError> {
    let fenced = &FencedForge(forge);
    let mut first_error = None;
    let claims = state.claims()?;
    if !claims.iter().all(|it| it.pusher.is_of_relay()) {
        return Err(GateError::Unavailable(
            "the hooks have left an open claim: move forge.toml away, and run redlatch gate reconcile".into(),
        ));
    }
    for open in claims {
        first_error = first_error.or(fence_off(gate, fenced, state, open).await.err());
    }
    let pending = reconcile(gate, fenced, state).await;
    for landing in gate.open_work().await?.landings {
        first_error = first_error.or(land(gate, fenced, state, &landing).await.err());
    }
    first_error.map_or(pending, Err)
}

/// Moves the fence so that an unanswered push of this claim cannot land later. The claim then waits for a retry. If no
/// retry may pass, also closes the fence.
async fn fence_off(
    gate: &Gate,
    fenced: &FencedForge<'_, impl Forge>,
    state: &GateState<impl Store>,
    open: OpenClaim,
) -> Result<(), GateError> {
    if open.stage == ClaimStage::LetThrough && fenced.tip(&open.reference)? != open.new.0 {
        let is_closed = false;
        fenced.advance(&open.reference, open.pusher.pid, is_closed)?;
        state.put(&OpenClaim { stage: ClaimStage::Waiting, ..open.clone() })?;
    }
    match gate.retry_refusal(&open).await? {
        Some(_) => fenced.end_pushes(&open.pusher, &open.reference),
        None => Ok(()),
    }
}

/// Claims and pushes one committed landing, or gives it up. Skips a landing that has another executor.
async fn land(
    gate: &mut Gate,
    fenced: &FencedForge<'_, impl Forge>,
    state: &GateState<impl Store>,
    landing: &v1::OpenLanding,
) -> Result<(), GateError> {
    let Some(OwnLanding { intent, permit }) = gate.own_landing(landing).await? else {
        return Ok(());
    };
    let wanted = &permit.wanted;
    let open = OpenClaim::of(&permit, &gate.fetch_scope().await?, pusher_of(&permit));
    let is_stored = state.claims()?.iter().any(|it| it.id() == open.id());
    if landing.is_claimed && !is_stored {
        // Another relay has claimed the landing, or this relay has lost its disk. Only store the claim. The next pass
        // begins with the stored claims, and so takes it over.
        return Ok(state.put(&open)?);
    }

    // Read the fence before `let_through` asks the nodes for stops. If another relay sees a later stop and closes the
    // fence, this push then fails its compare-and-swap.
    let fence = fenced.0.fence(&wanted.reference)?;
    let marker = permit.claim.marker.0;
    let objection = if fenced.tip(&wanted.reference)? != wanted.old.0 {
        if !is_stored {
            return Err(Refusal::StaleHead.into());
        }
        Some("the ref has moved".to_owned())
    } else if fence.excludes(marker) {
        Some("a relay has given up this landing".to_owned())
    } else {
        fenced.0.objection(&intent).await?
    };
    if let Some(reason) = objection {
        return give_up(gate, fenced, state, &open, &reason).await;
    }

    let_through(gate, fenced, state, &permit, open.pusher.clone()).await?;
    let open = OpenClaim { stage: ClaimStage::LetThrough, ..open };

    // A stop ends the push at once.
    let push = fenced.0.push(wanted, &fence, marker);
    let stop = wait_for_stop(gate, &permit, &open);
    let pushed = match select(pin!(push), pin!(stop)).await {
        Either::Left((pushed, _)) => pushed,
        Either::Right((stop, _)) => Err(PushFailure::Rejected(stop.to_string())),
    };
    match pushed {
        Ok(()) => settle(gate, fenced, state).await.map(drop),
        Err(PushFailure::Rejected(reason)) => give_up(gate, fenced, state, &open, &reason).await,
        Err(PushFailure::Stale) => Ok(state.put(&OpenClaim { stage: ClaimStage::Waiting, ..open })?),
        Err(PushFailure::Lost(reason)) => {
            fence_off(gate, fenced, state, open).await?;
            Err(GateError::Unavailable(format!("push_unanswered: {reason}")))
        }
    }
}

/// Waits until a stop covers a landing, or its permission has ended.
async fn wait_for_stop(gate: &Gate, permit: &EffectPermit, open: &OpenClaim) -> GateRefusal {
    loop {
        world::sleep(STOP_POLL_INTERVAL).await;
        if let Err(GateError::Refused(held)) = gate.check_holds(permit).await {
            return held;
        }
        if let Ok(Some(refused)) = gate.retry_refusal(open).await {
            return refused;
        }
    }
}

/// Gives up a landing. Closes the fence, then reads the ref, and reports the outcome that the ref shows.
async fn give_up(
    gate: &Gate,
    fenced: &FencedForge<'_, impl Forge>,
    state: &GateState<impl Store>,
    open: &OpenClaim,
    reason: &str,
) -> Result<(), GateError> {
    state.put(open)?;
    fenced.end_pushes(&open.pusher, &open.reference)?;
    let tip = fenced.tip(&open.reference)?;
    match outcome_of(&open.old.0, &open.new.0, &tip, PushLiveness::Gone) {
        Some(outcome) => report_outcome(gate, state, open, outcome, tip, reason).await,
        None => Ok(()),
    }
}

impl Gate {
    /// Whether the journal has a landing or a rollback for the relay.
    pub async fn has_work(&self) -> Result<bool, GateError> {
        Ok(!self.rollbacks().await?.is_empty() || !self.open_work().await?.landings.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fence_excludes_earlier_landings_and_its_own_once_it_is_closed() {
        let excluded = |is_closed| {
            let fence = Fence { marker: 5, is_closed, ..Fence::default() };
            [4, 5, 6].map(|it| fence.excludes(it))
        };
        assert_eq!(excluded(false), [true, false, false]);
        assert_eq!(excluded(true), [true, true, false]);
        assert!(!Fence::default().excludes(1));
    }
}
