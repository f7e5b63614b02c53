//! The repository behind the simulated gate: refs that move by compare-and-swap and outlive every process,
//! and the pushes that may still move them.
//!
//! ```text
//!   push begins ─▶ the gate allows it ─▶ its ref moves from old to new, or not ─▶ push ends
//!                                      └─ or the git server is killed: then the ref never moves
//! ```
//!
//! Every move is recorded for the invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_gate::rules::binding::RequestedMove;
use redlatch_gate::rules::settle::PushLiveness;
use redlatch_gate::state::PusherId;
use redlatch_gate::{GateError, GateRefusal, PendingWork, RefStore};
use redlatch_types::IntentDigest;
use redlatch_types::records::{RollbackOrder, Text};

use crate::forge::ForgeState;
use crate::observations::RefMove;
use crate::organism::GATE;
use crate::process::RunContext;
use crate::trace::Who;

/// The refs and the pushes. Clones share them.
#[derive(Clone, Default)]
pub struct Refs(Arc<Mutex<RefsState>>);

#[derive(Default)]
struct RefsState {
    /// The value of each ref.
    heads: BTreeMap<Text, Vec<u8>>,
    /// How often the git server has started.
    boot: u64,
    /// The number of the latest push.
    pushes: u64,
    /// Pushes that have not ended.
    running_pushes: BTreeSet<u64>,
    /// What the gate had left to do after its last full check, with the time of that check in microseconds.
    pending_work: Option<(u64, PendingWork)>,
    /// `None` unless the repository is on a forge.
    forge: Option<ForgeState>,
}

impl Refs {
    /// Whether the gate's last full check was after `since_us`, and found no open claim and no open rollback.
    pub fn are_settled_since(&self, since_us: u64) -> bool {
        let pending_work = self.lock().pending_work;
        pending_work.is_some_and(|(at_us, pending_work)| at_us > since_us && pending_work == PendingWork::default())
    }

    /// Reads or changes the state of the forge. The first call puts the repository on a forge.
    pub(crate) fn with_forge<T>(&self, change: impl FnOnce(&mut ForgeState) -> T) -> T {
        change(self.lock().forge.get_or_insert_default())
    }

    pub(crate) fn are_on_a_forge(&self) -> bool {
        self.lock().forge.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, RefsState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The repository as the git server's processes see it. It records every move.
pub(crate) struct Remote(RunContext);

impl Remote {
    /// The repository of this world.
    pub(crate) fn new(context: &RunContext) -> Remote {
        Remote(context.clone())
    }

    /// Records a start of the git server. No earlier push can move a ref any more.
    pub(crate) fn boot(&self) {
        let mut inner = self.0.refs.lock();
        inner.boot += 1;
        inner.running_pushes.clear();
        drop(inner);
        self.0.observed().gate.is_present = true;
    }

    /// The value of each ref.
    pub(crate) fn all(&self) -> BTreeMap<String, Vec<u8>> {
        self.0.refs.lock().heads.iter().map(|(name, head)| (name.to_string(), head.clone())).collect()
    }

    /// Begins a push.
    pub(crate) fn begin(&self) -> PusherId {
        let mut inner = self.0.refs.lock();
        inner.pushes += 1;
        let pid = inner.pushes;
        inner.running_pushes.insert(pid);
        PusherId { boot: Text::lossy(&inner.boot.to_string()), namespace: Text::lossy("simulated"), pid, started: 0 }
    }

    /// Ends a push.
    pub(crate) fn end(&self, push: &PusherId) {
        self.0.refs.lock().running_pushes.remove(&push.pid);
    }

    /// Moves a ref on the authority of this intent, if the ref has the expected old value. Returns whether it
    /// moved.
    pub(crate) fn push(&self, wanted: &RequestedMove, intent: IntentDigest) -> bool {
        self.move_ref(wanted, intent, false)
    }

    /// Records what the gate has left to do after a full check.
    pub(crate) fn record_pending_work(&self, pending_work: PendingWork) {
        self.0.refs.lock().pending_work = Some((self.0.now_us(), pending_work));
    }

    /// Moves a ref by compare-and-swap, and records the move. Returns `false` if the ref lacks the expected old value.
    pub(crate) fn move_ref(&self, wanted: &RequestedMove, intent: IntentDigest, is_rollback: bool) -> bool {
        let mut inner = self.0.refs.lock();
        let head = inner.heads.entry(wanted.reference.clone()).or_default();
        if *head != wanted.old.0 {
            return false;
        }
        head.clone_from(&wanted.new.0);
        drop(inner);
        let moved = RefMove { at_us: self.0.now_us(), intent, is_rollback };
        let direction = if is_rollback { "back" } else { "forward" };
        let what = format_args!("{} moves {direction}", wanted.reference);
        self.0.note(Who::Party(GATE), what);
        self.0.observed().gate.moved.push(moved);
        true
    }
}

impl RefStore for Remote {
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError> {
        let inner = self.0.refs.lock();
        Ok(inner.heads.get(reference).cloned().unwrap_or_default())
    }

    fn swap(&self, order: &RollbackOrder) -> Result<(), GateError> {
        let git = order.resource.git_ref().ok_or(GateRefusal::IntentMismatch)?;
        let back = RequestedMove { reference: git.reference.clone(), old: order.new.clone(), new: order.old.clone() };
        self.move_ref(&back, order.intent_digest, true);
        Ok(())
    }

    fn pusher(&self, id: &PusherId, _: &Text) -> PushLiveness {
        let inner = self.0.refs.lock();
        let is_of_this_boot = id.boot.as_str() == inner.boot.to_string();
        if is_of_this_boot && inner.running_pushes.contains(&id.pid) {
            PushLiveness::MayStillMove
        } else {
            PushLiveness::Gone
        }
    }
}
