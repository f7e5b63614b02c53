//! Half-open connections: only the caller still considers them open, as after a power loss or behind a
//! firewall that forgets. Calls get no answer and no error until the caller notices.
//!
//! Other partitions refuse a call at once. So only this fault reveals callers that wait without a deadline.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::trace::Who;

/// Pairs of caller and callee whose connection is half open. Clones share them.
#[derive(Clone, Default)]
pub struct HalfOpen(Arc<Mutex<BTreeSet<(Who, Who)>>>);

impl HalfOpen {
    /// From now on, calls from `caller` to `callee` are lost.
    pub fn begin(&self, caller: Who, callee: Who) {
        self.lock().insert((caller, callee));
    }

    /// Repairs the connections between nodes.
    pub fn end_between_nodes(&self) {
        self.lock().retain(|pair| !is_between_nodes(pair));
    }

    /// Repairs every connection that is not between two nodes.
    pub fn end_of_parties(&self) {
        self.lock().retain(is_between_nodes);
    }

    /// Whether calls between processes with these names are lost.
    pub fn loses(&self, caller: &str, callee: &str) -> bool {
        let lost = self.lock();
        let mut lost = lost.iter();
        lost.any(|(from, to)| from.to_string() == caller && to.to_string() == callee)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<(Who, Who)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_between_nodes(pair: &(Who, Who)) -> bool {
    matches!(pair, (Who::Node(_), Who::Node(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repairs_node_and_party_connections_separately() {
        let lost = HalfOpen::default();
        lost.begin(Who::Node(1), Who::Node(2));
        lost.begin(Who::Node(1), Who::Party("va"));
        assert!(lost.loses("n1", "n2") && lost.loses("n1", "va"));
        assert!(!lost.loses("n2", "n1"), "one end alone");
        lost.end_between_nodes();
        assert!(!lost.loses("n1", "n2") && lost.loses("n1", "va"));
        lost.end_of_parties();
        assert!(!lost.loses("n1", "va"));
    }
}
