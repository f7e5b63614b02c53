//! The trust policy in force, which says whose signatures a receipt or a tree head needs. Every part of the
//! verifier that checks receipts or heads shares this one value.

use std::sync::{Arc, PoisonError, RwLock};

use redlatch_types::policy::Policy;

/// The trust policy in force. Clones share one value.
#[derive(Clone)]
pub(crate) struct CurrentTrust(Arc<RwLock<Policy>>);

impl CurrentTrust {
    pub(crate) fn new(policy: Policy) -> CurrentTrust {
        CurrentTrust(Arc::new(RwLock::new(policy)))
    }

    /// Replaces the policy after a roster change.
    pub(crate) fn replace(&self, policy: &Policy) {
        // The policy is replaced as a whole, so a poisoned lock still holds a valid one.
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = policy.clone();
    }

    /// Returns a copy of the current policy.
    pub(crate) fn now(&self) -> Policy {
        let policy = self.0.read().unwrap_or_else(PoisonError::into_inner);
        policy.clone()
    }
}
