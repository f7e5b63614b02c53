//! Raises the REDs of a replaced sentinel again, if another process remembers them and the journal
//! lacks them.
//!
//! ```text
//!   1. journal:   latches ─────▶ settled
//!   2. actuator:  signed REDs ─▶ not settled? ─▶ the same RED again; for a gap, RED on everything
//!   3. verifiers: signed beat ─▶ its last RED is not settled? ─▶ RED on everything
//! ```
//!
//! A party's answer counts only after the steps above it. A GREEN needs these answers, so persons
//! cannot reset the root's act before the REDs are raised.

use std::sync::Arc;

use redlatch_base::world;
use redlatch_service::alarm::Stopping;
use redlatch_service::store::Store;
use redlatch_types::records::{SentinelBeatV1, SentinelRedOutboxV1};
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch};
use redlatch_watch::outbox::{Head, Memory};

use super::SentinelContext;
use crate::{driver, store};

/// Stands for all REDs of which only the number is known. They share one RED on everything in each history.
/// Otherwise a verifier with the old sentinel's key could stop everything after each reset.
const UNKNOWN_REDS: Digest = Digest([0xff; 32]);
/// The position of a leaf that every recovery keeps.
const FOR_ALL_HISTORIES: u64 = 0;
/// The position of a leaf that no recovery keeps.
const FOR_THIS_HISTORY: u64 = u64::MAX;

impl<S: Store> SentinelContext<S> {
    /// Takes the REDs that the actuator remembers. Returns `false` if the journal must be read first.
    pub(crate) async fn inherit_reds(self: &Arc<Self>, reds: &[Vec<u8>]) -> Result<bool, Stopping> {
        let mut predecessors = Vec::new();
        for bytes in reds {
            let envelope = self.of_former_sentinel(bytes).await?;
            let Some(red) = envelope.and_then(|it| it.open::<SentinelRedOutboxV1>().ok()) else {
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
        for head in predecessors {
            if !self.inherit(head, None, &[Memory::Journal]).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Takes the beat that a verifier remembers. Returns `false` if journal and actuator must answer first.
    pub(super) async fn inherit_beat(self: &Arc<Self>, beat: &[u8]) -> Result<bool, Stopping> {
        let envelope = self.of_former_sentinel(beat).await?;
        let beat = envelope.and_then(|it| it.open::<SentinelBeatV1>().ok());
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

    /// Decodes an envelope that names a replaced sentinel of this organism as its signer.
    async fn of_former_sentinel(&self, bytes: &[u8]) -> Result<Option<Envelope>, Stopping> {
        let envelope = Envelope::from_canonical(bytes).ok();
        let Some(envelope) = envelope.filter(|it| it.key != self.key.public_key()) else {
            return Ok(None);
        };
        let is_former = self.state.lock().await?.trust.in_force().former_sentinels.contains(&envelope.key);
        Ok((is_former && envelope.scope.organism_id == self.organism).then_some(envelope))
    }

    /// Raises a RED again unless it is settled. Returns `false` if one of `awaited` must answer first.
    async fn inherit(
        self: &Arc<Self>,
        red: Head,
        entry: Option<&SentinelRedOutboxV1>,
        awaited: &[Memory],
    ) -> Result<bool, Stopping> {
        let _current = self.current_order.lock().await;
        // Read this before the store. Otherwise an earlier step could settle the RED in between.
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

    async fn must_inherit(&self, root: Digest) -> Result<bool, Stopping> {
        let store = self.store.clone();
        let is_open = world::blocking(move || store::must_inherit(&store, &root)).await;
        is_open.map_err(|error| driver::fatal(&self.alarm, &error))
    }
}
