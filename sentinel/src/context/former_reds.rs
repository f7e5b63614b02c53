//! Raises the REDs of a replaced sentinel again, if another process remembers them and the journal
//! lacks them. To raise such a *former RED* again is to *inherit* it. A former RED is *settled* once the journal
//! has latched it or this sentinel has inherited it. A RED is identified by its *root*, the hash of the outbox
//! after it. A *beat* is a sentinel's signed sign of life, and names its last RED.
//!
//! ```text
//!   1. journal:   latches ─────▶ settled
//!   2. actuator:  signed REDs ─▶ not settled? ─▶ the same RED again; for a gap, RED on everything
//!   3. verifiers: signed beat ─▶ its last RED is not settled? ─▶ RED on everything
//! ```
//!
//! The steps run in this order: a party's answer is accepted only after the earlier steps are done. A GREEN
//! needs these answers. So persons cannot reset the stop that came with the replacement before the REDs are raised.

use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_service::alarm::Stopping;
use redlatch_types::records::{RedRecord, SentinelBeat};
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch};
use redlatch_watch::outbox::{Head, Memory};

use super::SentinelContext;
use crate::{driver, store};

/// A placeholder root for all former REDs of which only the number is known. Together they cause at most one RED
/// on everything in each history of the journal. Otherwise a verifier that has the old sentinel's key could forge a
/// new beat after each reset, and stop everything again.
const UNKNOWN_REDS: Digest = Digest([0xff; 32]);
/// A position for `settle_former_red` that every recovery keeps. So the RED stays settled for ever.
const FOR_ALL_HISTORIES: u64 = 0;
/// A position for `settle_former_red` that no recovery keeps. So the RED is settled until the next recovery.
const FOR_THIS_HISTORY: u64 = u64::MAX;

impl<S: Store> SentinelContext<S> {
    /// Inherits the former REDs that the actuator remembers. Returns `false` if the journal must be read first.
    pub(crate) async fn inherit_reds(self: &Arc<Self>, reds: &[Vec<u8>]) -> Result<bool, Stopping> {
        let mut predecessors = Vec::new();
        for bytes in reds {
            let envelope = self.of_former_sentinel(bytes).await?;
            let Some(red) = envelope.and_then(|it| it.open::<RedRecord>().ok()) else {
                continue;
            };
            let entry = red.record();
            let head = Head { number: entry.outbox_epoch, root: entry.signed_outbox_root_digest };
            if !self.inherit(head, Some(entry), &[Memory::Journal]).await? {
                return Ok(false);
            }
            if head.number.0 > 1 {
                predecessors
                    .push(Head { number: OutboxEpoch(head.number.0 - 1), root: entry.previous_outbox_root_digest });
            }
        }
        // A predecessor that is still not settled is a gap: neither the journal nor the actuator has that RED.
        // Its scope is unknown, so it is inherited as a RED on everything.
        for head in predecessors {
            if !self.inherit(head, None, &[Memory::Journal]).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// If the beat that a verifier remembers is from a former sentinel, inherits the RED that the beat names. Returns
    /// `false` if journal and actuator must answer first.
    pub(super) async fn inherit_beat(self: &Arc<Self>, beat: &[u8]) -> Result<bool, Stopping> {
        let envelope = self.of_former_sentinel(beat).await?;
        let beat = envelope.and_then(|it| it.open::<SentinelBeat>().ok());
        let head = beat.map(|it| Head { number: it.record().outbox_epoch, root: it.record().outbox_root_digest });
        match head.filter(|it| it.number != OutboxEpoch(0)) {
            Some(head) => self.inherit(head, None, &[Memory::Journal, Memory::Actuator]).await,
            None => Ok(true),
        }
    }

    /// Records that the former RED with this root needs no repeat, while the journal has the leaf at `position`.
    pub(super) async fn settle_former_red(&self, root: Digest, position: u64) -> Result<(), Stopping> {
        let store = self.store.clone();
        driver::durable(self, world::blocking(move || store::settle_former_red(&store, &root, position)).await)
    }

    /// Decodes an envelope. Returns `None` unless it names a replaced sentinel of this organism as its signer. The
    /// caller must still check the signature.
    async fn of_former_sentinel(&self, bytes: &[u8]) -> Result<Option<Envelope>, Stopping> {
        let envelope = Envelope::from_canonical(bytes).ok();
        let Some(envelope) = envelope.filter(|it| it.key != self.key.public_key()) else {
            return Ok(None);
        };
        let is_former = self.state.lock().await?.trust.in_force().former_sentinels.contains(&envelope.key);
        Ok((is_former && envelope.scope.organism_id == self.organism).then_some(envelope))
    }

    /// Raises a former RED again unless it is settled. `entry` is `None` if the RED's content is unknown. Returns
    /// `false` if a party in `awaited` must answer first.
    async fn inherit(
        self: &Arc<Self>,
        red: Head,
        entry: Option<&RedRecord>,
        awaited: &[Memory],
    ) -> Result<bool, Stopping> {
        let _current = self.current_order.lock().await;
        // Read the missing answers before asking the store. In the other order, an earlier step could settle the
        // RED and finish between the two reads, and the RED would be raised needlessly.
        let missing = self.state.lock().await?.outbox.missing_answers();
        if !self.must_inherit(red.root).await? || (entry.is_none() && !self.must_inherit(UNKNOWN_REDS).await?) {
            return Ok(true);
        }
        if awaited.iter().any(|it| missing.contains(it)) {
            return Ok(false);
        }
        tracing::warn!(number = %red.number, "the journal lacks a RED of a replaced sentinel; raising it again");
        self.update(|state, now, out| state.outbox.inherit(red.number, entry, now, out)).await?;
        self.settle_former_red(red.root, FOR_ALL_HISTORIES).await?;
        if entry.is_none() {
            self.settle_former_red(UNKNOWN_REDS, FOR_THIS_HISTORY).await?;
        }
        Ok(true)
    }

    /// Whether this sentinel inherits former REDs at all, and the RED with this root is not settled yet.
    async fn must_inherit(&self, root: Digest) -> Result<bool, Stopping> {
        let store = self.store.clone();
        let is_unsettled = world::blocking(move || store::must_inherit(&store, &root)).await;
        is_unsettled.map_err(|error| driver::fatal(&self.alarm, &error))
    }
}
