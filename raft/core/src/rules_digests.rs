//! Caches the digests of the rules in force. Every frozen intent names these digests, and the rules seldom change.
//!
//! Each thread remembers the last rules together with their digests. The cache compares the rules themselves, and not a
//! version number, so changed rules never get an old digest.

use std::cell::RefCell;

use redlatch_types::Digest;
use redlatch_types::records::{Constitution, SafetyKernel};

use crate::authority::Governance;

/// The digests that an intent names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RulesDigests {
    /// Digest of the constitution.
    pub(crate) constitution: Digest,
    /// Digest of the kernel.
    pub(crate) kernel: Digest,
    /// Digest of the constitution's terms for quorum decisions.
    pub(crate) quorum_policy: Digest,
    /// Digest of the constitution's independence spec.
    pub(crate) independence_spec: Digest,
}

/// Rules with their digests.
struct CachedRules {
    constitution: Constitution,
    kernel: SafetyKernel,
    digests: RulesDigests,
}

thread_local! {
    static LAST: RefCell<Option<CachedRules>> = const { RefCell::new(None) };
}

impl RulesDigests {
    /// The digests of the rules in force.
    pub(crate) fn of(governance: &Governance) -> RulesDigests {
        let Governance { constitution, kernel, .. } = governance;
        LAST.with_borrow_mut(|last| {
            if let Some(cached) = last
                && cached.constitution == *constitution
                && cached.kernel == *kernel
            {
                return cached.digests;
            }
            let digests = RulesDigests::computed(constitution, kernel);
            *last = Some(CachedRules { constitution: constitution.clone(), kernel: kernel.clone(), digests });
            digests
        })
    }

    fn computed(constitution: &Constitution, kernel: &SafetyKernel) -> RulesDigests {
        RulesDigests {
            constitution: constitution.digest(),
            kernel: kernel.digest(),
            quorum_policy: constitution.quorum_policy_digest(),
            independence_spec: constitution.independence_spec.digest(),
        }
    }
}
