//! The fault of a narrow link: a node's connection is limited to 5 Mbit/s, with a round trip of 150 ms.
//!
//! The simulated network delivers a message of any size equally fast. This file adds a delay to each request from or
//! to such a node: the round trip, plus the time to transfer the request's log entries or its part of a snapshot.
//! Requests do not compete for the link.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::transport;
use redlatch_proto::v1;

use crate::organism::node_name;

const ROUND_TRIP: Duration = Duration::from_millis(150);
const BYTES_PER_MS: u64 = 5_000 / 8;

/// The names of the nodes behind a narrow link. Clones share them.
#[derive(Clone)]
pub struct NarrowLinks(Arc<Mutex<BTreeSet<String>>>);

impl NarrowLinks {
    /// Begins to delay the requests of this thread's simulation. No link is narrow yet.
    pub fn install() -> NarrowLinks {
        let links = NarrowLinks(Arc::default());
        let narrow = links.clone();
        transport::delay(move |ends, message| match ends.iter().any(|it| narrow.lock().contains(&it.name)) {
            true => ROUND_TRIP + Duration::from_millis(bytes(message) as u64 / BYTES_PER_MS),
            false => Duration::ZERO,
        });
        links
    }

    /// From now on the node is behind a narrow link.
    pub fn begin(&self, node: u64) {
        self.lock().insert(node_name(node));
    }

    /// Repairs all links.
    pub fn end(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The size of the entries in an append, or of the data in a snapshot part. Every other message counts as 0 bytes.
fn bytes(message: &dyn Any) -> usize {
    let entries = |append: &v1::AppendRequest| append.entries.iter().map(Vec::len).sum();
    let data = |it: &v1::SnapshotPart| it.data.len();
    let append = message.downcast_ref().map(entries);
    append.or(message.downcast_ref().map(data)).unwrap_or(0)
}
