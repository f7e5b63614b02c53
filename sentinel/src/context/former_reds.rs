//! Raises the REDs of a replaced sentinel again, if another process remembers them and the journal lacks them. Such a
//! RED is identified by its hash in the outbox's chain.
//!
//! ```text
//!   1. journal:   latches ─────▶ need no repeat
//!   2. actuator:  signed REDs ─▶ neither latched nor repeated? ─▶ the same RED again; for a gap, RED on everything
//!   3. verifiers: signed beat ─▶ its last RED neither latched nor repeated? ─▶ RED on everything
//! ```
//!
//! The steps run in this order: a party's answer is accepted only after the earlier steps are done. A GREEN
//! needs these answers. So persons cannot reset the stop that came with the replacement before the REDs are raised.

use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_service::alarm::MustExit;
use redlatch_types::records::{RedRecord, SentinelBeat};
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch};
use redlatch_watch::outbox::{OutboxPosition, RememberingParty};

use super::SentinelContext;
use crate::{driver, store};

/// A placeholder hash for all former REDs of which only the number is known. Together they cause at most one RED
/// on everything in each history of the journal. Otherwise a verifier that has the old sentinel's key could forge a
/// new beat after each reset, and stop everything again.
const UNKNOWN_REDS: Digest = Digest([0xff; 32]);
/// A leaf index for `skip_former_red` that every recovery keeps. So the RED is never repeated again.
const FOR_ALL_HISTORIES: u64 = 0;
/// A leaf index for `skip_former_red` that no recovery keeps. So a recovery allows another repeat.
const FOR_THIS_HISTORY: u64 = u64::MAX;

impl<S: Store> SentinelContext<S> {
    /// Repeats the former REDs that the actuator remembers. Returns `false` if the journal must be read first.
    pub(crate) async fn repeat_former_reds(self: &Arc<Self>, reds: &[Vec<u8>]) -> Result<bool, MustExit> {
        let mut predecessors = Vec::new();
        for bytes in reds {
            let envelope = self.of_former_sentinel(bytes).await?;
            let Some(red) = envelope.and_then(|it| it.open::<RedRecord>().ok()) else {
                continue;
            };
            let entry = red.record();
            let position = OutboxPosition { number: entry.outbox_epoch, hash: entry.signed_outbox_root_digest };
            if !self.repeat_if_needed(position, Some(entry), &[RememberingParty::Journal]).await? {
                return Ok(false);
            }
            if position.number.0 > 1 {
                predecessors.push(OutboxPosition {
                    number: OutboxEpoch(position.number.0 - 1),
                    hash: entry.previous_outbox_root_digest,
                });
            }
        }
        // A predecessor that still needs a repeat is a gap: neither the journal nor the actuator has that RED.
        // Its scope is unknown, so it is repeated as a RED on everything.
        for position in predecessors {
            if !self.repeat_if_needed(position, None, &[RememberingParty::Journal]).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// If the beat that a verifier remembers is from a former sentinel, repeats the RED that the beat names. Returns
    /// `false` if journal and actuator must answer first.
    pub(super) async fn repeat_red_of_beat(self: &Arc<Self>, beat: &[u8]) -> Result<bool, MustExit> {
        let envelope = self.of_former_sentinel(beat).await?;
        let beat = envelope.and_then(|it| it.open::<SentinelBeat>().ok());
        let position = beat
            .map(|beat| OutboxPosition { number: beat.record().outbox_epoch, hash: beat.record().outbox_root_digest });
        match position.filter(|it| it.number != OutboxEpoch(0)) {
            Some(position) => {
                self.repeat_if_needed(position, None, &[RememberingParty::Journal, RememberingParty::Actuator]).await
            }
            None => Ok(true),
        }
    }

    /// Records that the former RED with this hash needs no repeat, while the journal has the leaf with this index.
    pub(super) async fn skip_former_red(&self, hash: Digest, leaf: u64) -> Result<(), MustExit> {
        let store = self.store.clone();
        let written = world::blocking(move || store::skip_former_red(&store, &hash, leaf)).await;
        driver::exit_on_store_error(self, written)
    }

    /// Decodes an envelope. Returns `None` unless it names a replaced sentinel of this organism as its signer. The
    /// caller must still check the signature.
    async fn of_former_sentinel(&self, bytes: &[u8]) -> Result<Option<Envelope>, MustExit> {
        let envelope = Envelope::from_canonical(bytes).ok();
        let Some(envelope) = envelope.filter(|it| it.key != self.key.public_key()) else {
            return Ok(None);
        };
        let is_former = self.state.lock().await?.trust.in_force().former_sentinels.contains(&envelope.key);
        Ok((is_former && envelope.scope.organism_id == self.organism).then_some(envelope))
    }

    /// Raises a former RED again if that is needed. `entry` is `None` if the RED's content is unknown. Returns
    /// `false` if a party in `awaited` must answer first.
    async fn repeat_if_needed(
        self: &Arc<Self>,
        red: OutboxPosition,
        entry: Option<&RedRecord>,
        awaited: &[RememberingParty],
    ) -> Result<bool, MustExit> {
        let _order_guard = self.order_lock.lock().await;
        // Read the missing answers before asking the store. In the other order, an earlier step could repeat the
        // RED and finish between the two reads, and the RED would be raised needlessly.
        let missing = self.state.lock().await?.outbox.missing_answers();
        if !self.must_repeat_former_red(red.hash).await?
            || (entry.is_none() && !self.must_repeat_former_red(UNKNOWN_REDS).await?)
        {
            return Ok(true);
        }
        if awaited.iter().any(|it| missing.contains(it)) {
            return Ok(false);
        }
        tracing::warn!(number = %red.number, "the journal lacks a RED of a replaced sentinel; raising it again");
        self.update(|state, now, out| state.outbox.repeat_former_red(red.number, entry, now, out)).await?;
        self.skip_former_red(red.hash, FOR_ALL_HISTORIES).await?;
        if entry.is_none() {
            self.skip_former_red(UNKNOWN_REDS, FOR_THIS_HISTORY).await?;
        }
        Ok(true)
    }

    /// Whether this sentinel repeats former REDs at all, and this one is neither latched nor repeated yet.
    async fn must_repeat_former_red(&self, hash: Digest) -> Result<bool, MustExit> {
        let store = self.store.clone();
        let must_repeat = world::blocking(move || store::must_repeat_former_red(&store, &hash)).await;
        must_repeat.map_err(|error| driver::fatal(&self.alarm, &error))
    }
}
