//! What a simulated cluster has stored and acknowledged. Tests check that it keeps both.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::timeout;
use redlatch_raft::proposal_queues::CommittedCommand;
use redlatch_store::{Engine, Family, unframed};
use redlatch_types::Canonical;
use redlatch_types::event::Event;

use super::world::{Cluster, Node};

/// A key above all keys of the log.
const LOG_END: [u8; 9] = [u8::MAX; 9];

/// Term and index of an entry.
pub(crate) type EntryMark = (u64, u64);

/// The entries that a power loss of this node would leave in its log.
pub(crate) fn synced_log(cluster: &Cluster, id: u64) -> BTreeMap<EntryMark, Vec<u8>> {
    let copy = cluster.disk(id).copy().open().expect("a copy opens");
    let rows = copy.scan(Family::Log, &[], &LOG_END, usize::MAX);
    let entry = |(key, value): (Vec<u8>, Vec<u8>)| {
        let index = u64::from_be_bytes(key.try_into().expect("an index"));
        let entry = unframed("entry", &value).expect("intact").to_vec();
        let term = entry.first_chunk::<8>().expect("it begins with its term");
        ((u64::from_be_bytes(*term), index), entry)
    };
    rows.expect("readable").into_iter().map(entry).collect()
}

/// The index of the last synced entry.
pub(crate) fn last_synced(cluster: &Cluster, id: u64) -> Option<u64> {
    let log = synced_log(cluster, id);
    log.keys().map(|(_, index)| *index).max()
}

/// Entries and acknowledgements since the start of the cluster.
#[derive(Default)]
pub(crate) struct Promises {
    entries: BTreeMap<EntryMark, Vec<u8>>,
    acknowledged: Vec<CommittedCommand>,
}

impl Promises {
    /// Commits a command, without asking the node `except`.
    pub(crate) async fn commit_without(&mut self, except: u64, cluster: &Cluster) -> EntryMark {
        let committed = cluster.checkpoint_without(except).await;
        let entry = (committed.entry.term, committed.entry.index);
        self.acknowledged.push(committed);
        entry
    }

    /// Commits a command.
    pub(crate) async fn commit(&mut self, cluster: &Cluster) -> EntryMark {
        self.commit_without(0, cluster).await
    }

    /// Reads the logs of nodes 1 to 3. Two entries with the same term and index must be equal, also
    /// if one of them has been cut off since.
    pub(crate) fn compare_logs(&mut self, cluster: &Cluster) {
        for id in 1..=3 {
            for (mark, entry) in synced_log(cluster, id) {
                let known = self.entries.entry(mark).or_insert_with(|| entry.clone());
                assert_eq!(*known, entry, "node {id} has another entry at {mark:?}");
            }
        }
    }

    /// Checks that nodes 1 to 3 agree, have every acknowledged command, and need not end. A node
    /// ends with `rolled_back` if a peer remembers more of it than its disk holds.
    pub(crate) async fn check(&mut self, cluster: &Cluster) {
        self.commit(cluster).await;
        cluster.wait_until_equal().await;
        self.compare_logs(cluster);
        for id in 1..=3 {
            let node = cluster.node(id).await;
            let alarm = timeout(Duration::from_secs(1), node.fatal()).await;
            assert!(alarm.is_err(), "node {id} must not end: {alarm:?}");
            for committed in &self.acknowledged {
                let entry = (committed.entry.term, committed.entry.index);
                let found = state_root_from(&node, committed.positions.end);
                assert_eq!(found, Some(entry), "node {id} lacks an acknowledged entry");
            }
        }
    }
}

/// The entry of the first StateRoot leaf from this position on. A checkpoint ends with such a leaf.
fn state_root_from(node: &Node, position: u64) -> Option<EntryMark> {
    let leaves = node.leaves(position, u64::MAX).expect("readable");
    leaves.iter().find_map(|leaf| match Event::from_canonical(leaf) {
        Ok(Event::StateRoot { root }) => Some((root.term, root.index)),
        _ => None,
    })
}
