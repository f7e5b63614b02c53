//! Creates the effects of the outbox after each input: first the write, then the deliveries to the actuator
//! and the nodes. A *segment* is a run of consecutive REDs. A *token* is the device that may hold the
//! sentinel's key, and it can fail to sign.
//!
//! The outbox has at most [`KEPT_MAX`](super::KEPT_MAX) entries, which bounds every list here. REDs
//! can be long, so a single delivery may contain only some of them.

use redlatch_types::limits::RED_SEGMENT_LEN_MAX;
use redlatch_types::records::OutboxAck;
use redlatch_types::{Canonical, Envelope, LatchNumber, OutboxEpoch};

use super::{Effect, Outbox, Progress, Receiver, SEGMENT_BYTES_MAX, Write, record_of};

/// One message to a receiver. It may contain only a part of what the receiver must still get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The receiver.
    pub to: Receiver,
    /// The next REDs after the last acknowledged one, in ascending order.
    pub segment: Vec<Envelope>,
    /// Latches whose stop is not complete. While there is one, the sentinel keeps reading the
    /// journal. Only for nodes.
    pub running_stops: Vec<LatchNumber>,
    /// Signed [`OutboxAck`] records, one for each completed stop. Each becomes a command of its
    /// own. Only for nodes.
    pub acknowledgements: Vec<Envelope>,
}

impl Outbox {
    /// Stores all changes, then delivers to every receiver that is due. Every `Persist` and `Deliver` of the
    /// outbox comes from here, so the write always comes before the deliveries.
    pub(super) fn write_and_deliver(&mut self, now: u64, out: &mut Vec<Effect>) {
        self.sign_stored(now);
        if let Some(unwritten) = self.unwritten.take() {
            let changed = unwritten.put.iter();
            let changed = changed.filter_map(|n| Some((*n, self.entries.get(n)?.clone())));
            out.push(Effect::Persist(Box::new(Write {
                expected_generation: unwritten.expected_generation,
                keep: unwritten.keep,
                state: self.state.clone(),
                put: changed.collect(),
                delete: unwritten.delete,
            })));
        }
        for to in self.lanes.receivers() {
            let is_due = self.lanes.lane_mut(to).is_some_and(|lane| lane.take_turn(now));
            if !is_due {
                continue;
            }
            match self.pending_delivery(to) {
                Some(delivery) => out.push(Effect::Deliver(delivery)),
                // Keep retrying: there may be something to deliver once the token signs again.
                None if self.waits_for_token() => {}
                None => {
                    if let Some(lane) = self.lanes.lane_mut(to) {
                        lane.stop_deliveries();
                    }
                }
            }
        }
    }

    /// Signs the entries that were stored unsigned while the token failed. Stops at the first new failure.
    fn sign_stored(&mut self, now: u64) {
        while let Some((&number, entry)) = self.entries.iter_mut().find(|(_, it)| it.envelope.lacks_signature()) {
            let Some(record) = record_of(&entry.envelope) else {
                return;
            };
            let Ok(signed) = Envelope::try_seal(entry.envelope.scope, &self.writer.key, &record) else {
                return;
            };
            entry.envelope = signed;
            self.plan_write(Some(number));
            self.lanes.make_due(now);
        }
    }

    /// Whether a RED or an acknowledgement may be missing in a delivery only because the token failed.
    fn waits_for_token(&self) -> bool {
        let mut entries = self.entries.values();
        self.writer.key.is_external()
            && entries.any(|it| it.envelope.lacks_signature() || matches!(it.progress, Progress::Terminal(_)))
    }

    /// The next delivery to a receiver. `None` if the receiver has everything.
    fn pending_delivery(&mut self, to: Receiver) -> Option<Delivery> {
        let delivery = match to {
            Receiver::Actuator => {
                let acknowledged = self.lanes.lane_mut(to)?.acknowledged;
                Delivery {
                    to,
                    segment: self.segment_after(acknowledged),
                    running_stops: Vec::new(),
                    acknowledgements: Vec::new(),
                }
            }
            Receiver::Node(_) => Delivery {
                to,
                segment: self.segment_after(self.latched_through()),
                running_stops: self.running_stops(),
                acknowledgements: self.acknowledgements(),
            },
        };
        let has_content =
            !delivery.segment.is_empty() || !delivery.running_stops.is_empty() || !delivery.acknowledgements.is_empty();
        has_content.then_some(delivery)
    }

    /// The number up to which all entries are proven to be latched. Nodes do not need these entries
    /// any more.
    fn latched_through(&self) -> OutboxEpoch {
        let unlatched = self.entries.iter().find(|(_, e)| e.progress == Progress::Chained);
        match unlatched {
            Some((number, _)) => OutboxEpoch(number.0.saturating_sub(1)),
            None => self.state.head.number,
        }
    }

    /// The entries after `number`, as many as fit into one message. The first entry is included whatever its
    /// size. The segment ends before an unsigned entry, because it must have no gaps.
    fn segment_after(&self, number: OutboxEpoch) -> Vec<Envelope> {
        let mut bytes = 0;
        let mut segment = Vec::new();
        for entry in self.entries.range(number.next()..).map(|(_, e)| e).take_while(|e| !e.envelope.lacks_signature()) {
            bytes += entry.envelope.to_canonical().len();
            let fits = bytes <= SEGMENT_BYTES_MAX && segment.len() < RED_SEGMENT_LEN_MAX;
            if !fits && !segment.is_empty() {
                break;
            }
            segment.push(entry.envelope.clone());
        }
        segment
    }

    /// The latches whose stop is not complete.
    fn running_stops(&self) -> Vec<LatchNumber> {
        let latches = self.entries.values().filter_map(|e| match e.progress {
            Progress::Latched(latch) => Some(latch),
            Progress::Chained | Progress::Terminal(..) | Progress::Closed => None,
        });
        latches.collect()
    }

    /// A signed acknowledgement for each completed stop.
    fn acknowledgements(&self) -> Vec<Envelope> {
        let terminal = self.entries.iter().filter_map(|(n, e)| match e.progress {
            Progress::Terminal(latch) => Some((*n, latch)),
            Progress::Chained | Progress::Latched(..) | Progress::Closed => None,
        });
        terminal
            .filter_map(|(outbox_epoch, latch)| {
                let record = OutboxAck { latch, outbox_epoch, sentinel_key: self.writer.key.public_key() };
                Envelope::try_seal(self.writer.scope, &self.writer.key, &record).ok()
            })
            .collect()
    }
}
