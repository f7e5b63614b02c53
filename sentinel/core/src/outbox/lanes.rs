//! Decides when the outbox sends its next delivery to each receiver: the actuator or a node. Each receiver
//! has a *lane*, which is its own retry timer with growing pauses. All times are in milliseconds.

use std::collections::BTreeMap;

use redlatch_types::{NodeId, OutboxEpoch};

/// First pause before a delivery is repeated, in milliseconds.
pub const RETRY_FIRST_MS: u64 = 50;
/// Longest pause. The pause doubles up to this value, and returns to `RETRY_FIRST_MS` after progress.
pub const RETRY_MAX_MS: u64 = 5_000;

/// A receiver of deliveries. The actuator sorts first, so it gets its delivery before the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Receiver {
    /// The actuator. The sentinel calls it directly.
    Actuator,
    /// A node.
    Node(NodeId),
}

/// The deliveries to one receiver.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lane {
    /// The receiver has acknowledged all entries up to this one.
    pub(super) acknowledged: OutboxEpoch,
    /// Milliseconds until the next repetition.
    pause: u64,
    /// When the next delivery is due. `None` if nothing is left to deliver.
    due: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Lanes(BTreeMap<Receiver, Lane>);

impl Lanes {
    pub(super) fn new(nodes: &[NodeId], acknowledged: OutboxEpoch) -> Lanes {
        let mut lanes = Lanes(BTreeMap::new());
        lanes.0.insert(Receiver::Actuator, Lane::new(acknowledged));
        lanes.set_nodes(nodes, acknowledged);
        lanes
    }

    /// Keeps the lanes of `nodes`, adds missing ones and drops the others.
    pub(super) fn set_nodes(&mut self, nodes: &[NodeId], acknowledged: OutboxEpoch) {
        self.0.retain(|to, _| match to {
            Receiver::Actuator => true,
            Receiver::Node(id) => nodes.contains(id),
        });
        for id in nodes {
            let lane = self.0.entry(Receiver::Node(*id));
            lane.or_insert_with(|| Lane::new(acknowledged));
        }
    }

    pub(super) fn receivers(&self) -> Vec<Receiver> {
        self.0.keys().copied().collect()
    }

    pub(super) fn lane_mut(&mut self, to: Receiver) -> Option<&mut Lane> {
        self.0.get_mut(&to)
    }

    /// Makes all deliveries due at `now`, and restarts their pauses.
    pub(super) fn make_due(&mut self, now: u64) {
        self.0.values_mut().for_each(|lane| lane.make_due(now));
    }

    pub(super) fn next_due(&self) -> Option<u64> {
        self.0.values().filter_map(|lane| lane.due).min()
    }
}

impl Lane {
    fn new(acknowledged: OutboxEpoch) -> Lane {
        Lane { acknowledged, pause: RETRY_FIRST_MS, due: None }
    }

    pub(super) fn make_due(&mut self, now: u64) {
        self.pause = RETRY_FIRST_MS;
        self.due = Some(now);
    }

    /// Whether a delivery is due at `now`. If so, plans the next one.
    pub(super) fn take_turn(&mut self, now: u64) -> bool {
        let is_due = self.due.is_some_and(|due| due <= now);
        if is_due {
            self.due = Some(now.saturating_add(self.pause));
            self.pause = self.pause.saturating_mul(2).min(RETRY_MAX_MS);
        }
        is_due
    }

    /// Plans no further delivery, because the receiver has everything.
    pub(super) fn stop_deliveries(&mut self) {
        self.due = None;
        self.pause = RETRY_FIRST_MS;
    }
}
