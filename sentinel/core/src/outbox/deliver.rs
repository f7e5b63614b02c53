//! Creates the effects of the outbox after each input: first the write, then the deliveries to the actuator
//! and the nodes. A hardware token may hold the sentinel's key, so signing can fail.
//!
//! The outbox has at most [`KEPT_MAX`](super::KEPT_MAX) entries, which bounds every list here. REDs
//! can be long, so a single delivery may contain only some of them.

use redlatch_types::limits::RED_SEGMENT_LEN_MAX;
use redlatch_types::records::OutboxAck;
use redlatch_types::{Canonical, Envelope, LatchNumber, OutboxEpoch};

use super::{EntryProgress, Outbox, OutboxEffect, OutboxWrite, RedReceiver, SEGMENT_BYTES_MAX, record_of};

/// One message to a receiver. It may contain only a part of what the receiver must still get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedDelivery {
    /// The receiver.
    pub to: RedReceiver,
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
    pub(super) fn write_and_deliver(&mut self, now: u64, out: &mut Vec<OutboxEffect>) {
        self.sign_stored(now);
        if let Some(pending_write) = self.pending_write.take() {
            let changed = pending_write.put.iter();
            let changed = changed.filter_map(|number| Some((*number, self.entries.get(number)?.clone())));
            out.push(OutboxEffect::Persist(Box::new(OutboxWrite {
                expected_generation: pending_write.expected_generation,
                other_entries: pending_write.other_entries,
                state: self.state.clone(),
                put: changed.collect(),
                delete: pending_write.delete,
            })));
        }
        for to in self.schedules.receivers() {
            let is_due = self.schedules.schedule_mut(to).is_some_and(|schedule| schedule.take_turn(now));
            if !is_due {
                continue;
            }
            match self.pending_delivery(to) {
                Some(delivery) => out.push(OutboxEffect::Deliver(delivery)),
                // Keep retrying: there may be something to deliver once the token signs again.
                None if self.waits_for_token() => {}
                None => {
                    if let Some(schedule) = self.schedules.schedule_mut(to) {
                        schedule.stop_deliveries();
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
            let Ok(signed) = Envelope::try_sign(entry.envelope.scope, &self.writer.key, &record) else {
                return;
            };
            entry.envelope = signed;
            self.plan_write(Some(number));
            self.schedules.make_due(now);
        }
    }

    /// Whether a RED or an acknowledgement may be missing in a delivery only because the token failed.
    fn waits_for_token(&self) -> bool {
        let mut entries = self.entries.values();
        self.writer.key.is_external()
            && entries
                .any(|entry| entry.envelope.lacks_signature() || matches!(entry.progress, EntryProgress::Terminal(_)))
    }

    /// The next delivery to a receiver. `None` if the receiver has everything.
    fn pending_delivery(&mut self, to: RedReceiver) -> Option<RedDelivery> {
        let delivery = match to {
            RedReceiver::Actuator => {
                let acknowledged = self.schedules.schedule_mut(to)?.acknowledged;
                RedDelivery {
                    to,
                    segment: self.segment_after(acknowledged),
                    running_stops: Vec::new(),
                    acknowledgements: Vec::new(),
                }
            }
            RedReceiver::Node(_) => RedDelivery {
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
        let unlatched = self.entries.iter().find(|(_, entry)| entry.progress == EntryProgress::Chained);
        match unlatched {
            Some((number, _)) => OutboxEpoch(number.0.saturating_sub(1)),
            None => self.state.last_red.number,
        }
    }

    /// The entries after `number`, as many as fit into one message. The first entry is included whatever its
    /// size. The segment ends before an unsigned entry, because it must have no gaps.
    fn segment_after(&self, number: OutboxEpoch) -> Vec<Envelope> {
        let mut bytes = 0;
        let mut segment = Vec::new();
        let later_entries = self.entries.range(number.next()..).map(|(_, entry)| entry);
        for entry in later_entries.take_while(|it| !it.envelope.lacks_signature()) {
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
        let latches = self.entries.values().filter_map(|entry| match entry.progress {
            EntryProgress::Latched(latch) => Some(latch),
            EntryProgress::Chained | EntryProgress::Terminal(..) | EntryProgress::Closed => None,
        });
        latches.collect()
    }

    /// A signed acknowledgement for each completed stop.
    fn acknowledgements(&self) -> Vec<Envelope> {
        let terminal = self.entries.iter().filter_map(|(number, entry)| match entry.progress {
            EntryProgress::Terminal(latch) => Some((*number, latch)),
            EntryProgress::Chained | EntryProgress::Latched(..) | EntryProgress::Closed => None,
        });
        terminal
            .filter_map(|(outbox_epoch, latch)| {
                let record = OutboxAck { latch, outbox_epoch, sentinel_key: self.writer.key.public_key() };
                Envelope::try_sign(self.writer.scope, &self.writer.key, &record).ok()
            })
            .collect()
    }
}
