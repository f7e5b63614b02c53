//! Stores states compactly: equal parts of different states are stored once.
//!
//! Waiting states differ in a few parts and share the others, above all the governance. Each part
//! is in a pool, so a waiting state is a few pointers. The COLLAPSE mode of the SPIN model checker
//! works in the same way.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};

use redlatch_journal::authority::{
    Authority, Governance, IssuedNumbers, Latch, StateClock, TrackedIntent, Transaction,
};
use redlatch_types::{IntentDigest, LatchNumber, TransactionId};

use super::past::Past;

/// Stores equal values once.
struct Pool<T>(Mutex<HashSet<Arc<T>>>);

impl<T> Default for Pool<T> {
    fn default() -> Self {
        Pool(Mutex::new(HashSet::new()))
    }
}

impl<T: Hash + Eq> Pool<T> {
    fn intern(&self, value: T) -> Arc<T> {
        let mut values = self.0.lock().expect("no other thread may have panicked");
        if let Some(known) = values.get(&value) {
            return Arc::clone(known);
        }
        let value = Arc::new(value);
        values.insert(Arc::clone(&value));
        value
    }
}

/// The pools of one exploration.
#[derive(Default)]
pub(super) struct Pools {
    governance: Pool<Option<Governance>>,
    intents: Pool<(IntentDigest, TrackedIntent)>,
    transactions: Pool<(TransactionId, Transaction)>,
    latches: Pool<(LatchNumber, Latch)>,
    rest: Pool<Authority>,
    pasts: Pool<Past>,
}

/// An [`Authority`] and its past, in pooled parts.
#[derive(Clone)]
pub(super) struct Packed {
    governance: Arc<Option<Governance>>,
    intents: Box<[Arc<(IntentDigest, TrackedIntent)>]>,
    transactions: Box<[Arc<(TransactionId, Transaction)>]>,
    latches: Box<[Arc<(LatchNumber, Latch)>]>,
    rest: Arc<Authority>,
    clock: StateClock,
    issued: IssuedNumbers,
    past: Arc<Past>,
}

impl Pools {
    pub(super) fn pack(&self, mut state: Authority, past: Past) -> Packed {
        let intents = std::mem::take(&mut state.intents);
        let transactions = std::mem::take(&mut state.transactions);
        let latches = std::mem::take(&mut state.latches);
        Packed {
            governance: self.governance.intern(state.governance.take()),
            intents: intents.into_iter().map(|i| self.intents.intern(i)).collect(),
            transactions: transactions.into_iter().map(|t| self.transactions.intern(t)).collect(),
            latches: latches.into_iter().map(|l| self.latches.intern(l)).collect(),
            clock: std::mem::take(&mut state.clock),
            issued: std::mem::take(&mut state.issued),
            rest: self.rest.intern(state),
            past: self.pasts.intern(past),
        }
    }
}

impl Packed {
    pub(super) fn authority(&self) -> Authority {
        Authority {
            governance: (*self.governance).clone(),
            clock: self.clock,
            intents: self.intents.iter().map(|i| (**i).clone()).collect(),
            transactions: self.transactions.iter().map(|t| (**t).clone()).collect(),
            latches: self.latches.iter().map(|l| (**l).clone()).collect(),
            issued: self.issued,
            ..(*self.rest).clone()
        }
    }

    /// Equal for equal states with equal pasts. Apart from hash collisions, it differs for all
    /// others.
    pub(super) fn identity(&self) -> u64 {
        fn address<T>(values: &Arc<T>) -> usize {
            Arc::as_ptr(values) as usize
        }
        let intents: Vec<usize> = self.intents.iter().map(address).collect();
        let transactions: Vec<usize> = self.transactions.iter().map(address).collect();
        let latches: Vec<usize> = self.latches.iter().map(address).collect();
        let mut hasher = DefaultHasher::new();
        (intents, transactions, latches).hash(&mut hasher);
        (address(&self.governance), address(&self.rest), address(&self.past)).hash(&mut hasher);
        (self.clock, self.issued).hash(&mut hasher);
        hasher.finish()
    }

    pub(super) fn past(&self) -> &Arc<Past> {
        &self.past
    }
}
