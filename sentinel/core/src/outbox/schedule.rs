//! Decides when the outbox sends its next delivery to each receiver: the actuator or a node. Each receiver has its own
//! schedule with growing pauses. All times are in milliseconds.

use std::collections::BTreeMap;

use redlatch_types::{NodeId, OutboxEpoch};

/// First pause before a delivery is repeated, in milliseconds.
pub const RETRY_FIRST_MS: u64 = 50;
/// Longest pause. The pause doubles up to this value, and returns to `RETRY_FIRST_MS` after progress.
pub const RETRY_MAX_MS: u64 = 5_000;

/// A receiver of deliveries. The actuator sorts first, so it gets its delivery before the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RedReceiver {
    /// The actuator. The sentinel calls it directly.
    Actuator,
    /// A node.
    Node(NodeId),
}

/// The deliveries to one receiver.
#[derive(Debug, Clone, Copy)]
pub(super) struct DeliverySchedule {
    /// The receiver has acknowledged all entries up to this one.
    pub(super) acknowledged: OutboxEpoch,
    /// Milliseconds until the next repetition.
    pause: u64,
    /// When the next delivery is due. `None` if nothing is left to deliver.
    due: Option<u64>,
}

#[derive(Debug)]
pub(super) struct DeliverySchedules(BTreeMap<RedReceiver, DeliverySchedule>);

impl DeliverySchedules {
    pub(super) fn new(nodes: &[NodeId], acknowledged: OutboxEpoch) -> DeliverySchedules {
        let mut schedules = DeliverySchedules(BTreeMap::new());
        schedules.0.insert(RedReceiver::Actuator, DeliverySchedule::new(acknowledged));
        schedules.set_nodes(nodes, acknowledged);
        schedules
    }

    /// Keeps the schedules of `nodes`, adds missing ones and drops the others.
    pub(super) fn set_nodes(&mut self, nodes: &[NodeId], acknowledged: OutboxEpoch) {
        self.0.retain(|to, _| match to {
            RedReceiver::Actuator => true,
            RedReceiver::Node(id) => nodes.contains(id),
        });
        for id in nodes {
            let schedule = self.0.entry(RedReceiver::Node(*id));
            schedule.or_insert_with(|| DeliverySchedule::new(acknowledged));
        }
    }

    pub(super) fn receivers(&self) -> Vec<RedReceiver> {
        self.0.keys().copied().collect()
    }

    pub(super) fn schedule_mut(&mut self, to: RedReceiver) -> Option<&mut DeliverySchedule> {
        self.0.get_mut(&to)
    }

    /// Makes all deliveries due at `now`, and restarts their pauses.
    pub(super) fn make_due(&mut self, now: u64) {
        self.0.values_mut().for_each(|schedule| schedule.make_due(now));
    }

    pub(super) fn next_due(&self) -> Option<u64> {
        self.0.values().filter_map(|schedule| schedule.due).min()
    }
}

impl DeliverySchedule {
    fn new(acknowledged: OutboxEpoch) -> DeliverySchedule {
        DeliverySchedule { acknowledged, pause: RETRY_FIRST_MS, due: None }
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
