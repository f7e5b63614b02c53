//! The trait through which the gate reads refs and rolls them back, because this crate does not call git.
//!
//! The hooks implement it for a local repository, and `relay.rs` implements it for a forge.

use redlatch_types::records::{RollbackOrder, RollbackPlan, Text};

use crate::refusal::GateError;
use crate::rules::settle::PushLiveness;
use crate::state::PusherId;

/// A repository whose refs git moves by compare-and-swap. The gate reads them, and moves them back
/// after a stop.
pub trait RefStore {
    /// Returns the object id that a ref points to. Returns empty bytes if the ref does not exist.
    ///
    /// # Errors
    /// [`GateError`] if the ref cannot be read, or is a symbolic ref.
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError>;

    /// Moves a ref back as the order says, by compare-and-swap. Success does not tell where the ref
    /// is now: another process may have moved it first.
    ///
    /// # Errors
    /// [`GateError`] if the ref is still at the landed commit, but cannot be moved.
    fn swap(&self, order: &RollbackOrder) -> Result<(), GateError>;

    /// Whether a push that was let through may still move this ref. The caller has the gate's state
    /// open, so the gate lets no other push through meanwhile.
    fn pusher(&self, id: &PusherId, reference: &Text) -> PushLiveness;

    /// Removes the locks that this push has left, if it was killed while it moved the ref to `new`. Such locks would
    /// block every later landing and rollback. The caller has the gate's state open.
    fn remove_stale_locks(&self, _id: &PusherId, _reference: &Text, _new: &[u8]) {}

    /// Makes sure that no push with this id moves the ref any more. The default does nothing, which is right for hooks:
    /// a hook's refusal already ends the push.
    ///
    /// # Errors
    /// [`GateError`] if such a push may still arrive.
    fn end_pushes(&self, _id: &PusherId, _reference: &Text) -> Result<(), GateError> {
        Ok(())
    }

    /// How [`RefStore::swap`] undoes a landing: by moving the ref back, or by adding a commit that reverts it.
    fn plan(&self) -> RollbackPlan {
        RollbackPlan::MoveRefBack
    }

    /// Whether two commits have the same tree. Only rollbacks with the plan `revert` need this.
    fn has_same_files(&self, one: &[u8], other: &[u8]) -> Result<bool, GateError> {
        Ok(one == other)
    }
}
