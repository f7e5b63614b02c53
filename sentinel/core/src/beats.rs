//! Beats: the sentinel's signed heartbeats to the actuator. Each beat names the last RED of the outbox.
//!
//! A beat does not prove that a node lives or that all is well. If beats stop, the actuator holds
//! everything. It also denies everything if a beat names a RED that it has not received.
//! The receiver decides how old a beat may be.

use redlatch_types::records::SentinelBeat;

use crate::outbox::Outbox;

/// Numbers the beats of one process. The numbers start at one in every process. Receivers compare
/// the outbox's generation first, which grows with every start.
#[derive(Debug, Default)]
pub struct BeatCounter {
    sequence: u64,
}

impl BeatCounter {
    /// Returns the next beat, for the caller to sign. A beat must name a RED that is already stored, so call
    /// this only after the outbox's effects have been carried out.
    pub fn next(&mut self, outbox: &Outbox) -> SentinelBeat {
        self.sequence = self.sequence.saturating_add(1);
        let last_red = outbox.last_red();
        SentinelBeat {
            sequence: self.sequence,
            writer_generation: outbox.generation(),
            outbox_epoch: last_red.number,
            outbox_root_digest: last_red.hash,
        }
    }
}
