//! Signs tree heads in a background task, if the node's keys are in a hardware token. Applying an entry then only
//! queues (*defers*) its head, so no entry, and no RED, waits for the token. There is one exception: a node that finds
//! two histories on its own disk signs the evidence while it applies the entry.
//!
//! A token may be slower than the journal, so a node must skip some heads. But a majority must sign the same heads.
//! So all nodes choose by one rule: sign the waiting head with the lowest root hash, and drop the earlier heads.
//! But *urgent* heads go first: those of stops, and those that a snapshot or a change of the roster needs.
//!
//! A hold (see `CosignHold`) also withholds the heads that were already waiting when the hold began.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_store::{Durability, Engine, Family, StorageFault, WriteBatch};
use redlatch_types::sign::CannotSign;

use super::{CosignHold, Cosigner, HeadKind, Inner, LAST_SIGNED_KEY, UnsignedHead, encode_last};

/// The most heads that may wait. Dropping a head loses no proof, because a later head covers its leaves too.
const DEFERRED_MAX: usize = 256;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The heads that wait for the token, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// Each head, with the value of `last_positive` at the time when the head was queued.
    heads: VecDeque<(UnsignedHead, u64)>,
    /// Size of the last head with a positive marker. 0 if a stop has followed it.
    last_positive: u64,
}

impl Deferred {
    /// Drops the waiting heads when the node has lost its vote, except those of the kind `Stop`. The head of the node's
    /// own removal has that kind, so the node still signs it.
    pub(super) fn lose_vote(&mut self) {
        self.heads.retain(|(head, _)| head.kind == HeadKind::Stop);
    }
}

impl Inner {
    /// Queues a head. A full queue drops its oldest head that is not urgent, or its oldest head if all are urgent.
    pub(super) fn defer(&mut self, head: UnsignedHead) {
        match head.kind {
            HeadKind::Positive => self.deferred.last_positive = head.size,
            HeadKind::Stop => self.deferred.last_positive = 0,
            HeadKind::Neutral => {}
        }
        if self.deferred.heads.len() == DEFERRED_MAX {
            let oldest_not_urgent = self.deferred.heads.iter().position(|(it, _)| !self.is_urgent(it));
            self.deferred.heads.remove(oldest_not_urgent.unwrap_or(0));
        }
        self.deferred.heads.push_back((head, self.deferred.last_positive));
    }

    fn is_urgent(&self, head: &UnsignedHead) -> bool {
        head.kind == HeadKind::Stop || self.collector.is_needed(head.size)
    }

    /// The waiting heads that this node may publish now.
    fn signable(&self) -> impl Iterator<Item = UnsignedHead> {
        let published_size = self.recent.back().map_or(0, |it| it.size);
        self.deferred.heads.iter().filter_map(move |(head, last_positive)| {
            // During a hold, a head must not cover a positive marker that no published head covers yet.
            let is_withheld = self.hold != CosignHold::None && *last_positive > published_size;
            (self.fork.is_none() && head.size <= self.written && !is_withheld).then_some(*head)
        })
    }

    fn next_deferred(&self) -> Option<UnsignedHead> {
        self.signable().find(|it| self.is_urgent(it)).or_else(|| self.signable().min_by_key(|it| it.root))
    }

    /// Removes a head and all earlier ones from the queue. If the node may no longer publish the head, this removes
    /// nothing and returns `false`.
    fn take_deferred(&mut self, head: UnsignedHead) -> bool {
        let is_signable = self.signable().any(|it| it == head);
        if is_signable {
            self.deferred.heads.retain(|(it, _)| it.size > head.size);
        }
        is_signable
    }
}

impl<E: Engine> Cosigner<E> {
    /// Returns why one of this node's keys cannot sign now. `None` if no key reports a fault.
    pub fn key_fault(&self) -> Option<CannotSign> {
        [&self.keys.log, &self.keys.cosigner, &self.keys.record].into_iter().find_map(|it| it.fault())
    }

    /// Whether heads are signed in the background, because a key for heads is in a token.
    pub(crate) fn defers(&self) -> bool {
        self.keys.log.is_external() || self.keys.cosigner.is_external()
    }

    /// Signs, stores and publishes the next waiting head. If no head can be signed now, or the token fails, this only
    /// pauses.
    pub(crate) async fn sign_deferred(self: &Arc<Self>) -> Result<(), StorageFault> {
        let next = self.lock().next_deferred();
        let Some(unsigned) = next else {
            world::timeout(RETRY_PAUSE, self.deferred_changed.notified())
                .await
                .ignore("the timeout only ends the wait");
            return Ok(());
        };
        let cosigner = Arc::clone(self);
        let Some(head) = world::blocking(move || cosigner.create_head(&unsigned)).await else {
            world::sleep(RETRY_PAUSE).await;
            return Ok(());
        };
        // Check again, because a hold may have begun, for example, while the token was signing.
        if !self.lock().take_deferred(unsigned) {
            return Ok(());
        }
        let mut batch = WriteBatch::new();
        batch.put(Family::Meta, LAST_SIGNED_KEY, encode_last(head.size, &head.root));
        self.archive.engine().write(batch, Durability::Buffered).await?;
        self.announce(head.size, Some(head));
        Ok(())
    }
}
