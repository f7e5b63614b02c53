//! Signs heads apart from apply, if the node's keys are in a token. So no entry, and no RED, waits for the token.
//! Only a node that finds two histories on its own disk signs the evidence during apply.
//!
//! A token may be slower than the journal, so a node skips heads. A majority must still sign the same ones. Each node
//! therefore takes the waiting head with the lowest root, and drops the earlier ones. Heads of stops and snapshots go
//! first. A hold also applies to the heads that were waiting when it began.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::world;
use redlatch_types::sign::CannotSign;

use super::{CosignHold, Cosigner, HeadKind, Inner, LAST_SIGNED_KEY, UnsignedHead, encode_last};
use crate::engine::{Durability, Engine, Family, StorageFault, WriteBatch};

/// Most heads that wait. A later head proves the leaves of a dropped one.
const DEFERRED_MAX: usize = 256;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The heads that wait for the token, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// Each head with the value that `last_positive` had then.
    heads: VecDeque<(UnsignedHead, u64)>,
    /// Size of the last head with a positive marker. 0 if a stop has followed it.
    last_positive: u64,
}

impl Deferred {
    /// Forgets all but the heads of stops, because the node has lost its vote. Its removal is such a head.
    pub(super) fn lose_vote(&mut self) {
        self.heads.retain(|(head, _)| head.kind == HeadKind::Stop);
    }
}

impl Inner {
    pub(super) fn defer(&mut self, head: UnsignedHead) {
        match head.kind {
            HeadKind::Positive => self.deferred.last_positive = head.size,
            HeadKind::Stop => self.deferred.last_positive = 0,
            HeadKind::Neutral => {}
        }
        if self.deferred.heads.len() == DEFERRED_MAX {
            let oldest = self.deferred.heads.iter().position(|(it, _)| !self.is_urgent(it));
            self.deferred.heads.remove(oldest.unwrap_or(0));
        }
        self.deferred.heads.push_back((head, self.deferred.last_positive));
    }

    fn is_urgent(&self, head: &UnsignedHead) -> bool {
        head.kind == HeadKind::Stop || self.collector.is_needed(head.size)
    }

    /// The waiting heads that this node may publish now.
    fn signable(&self) -> impl Iterator<Item = UnsignedHead> {
        let published = self.recent.back().map_or(0, |it| it.size);
        self.deferred.heads.iter().filter_map(move |(head, last_positive)| {
            let is_withheld = self.hold != CosignHold::None && *last_positive > published;
            (self.fork.is_none() && head.size <= self.written && !is_withheld).then_some(*head)
        })
    }

    fn next_deferred(&self) -> Option<UnsignedHead> {
        self.signable().find(|it| self.is_urgent(it)).or_else(|| self.signable().min_by_key(|it| it.root))
    }

    /// Removes a head and all earlier ones. Returns `false` if the node may no longer publish the head.
    fn take_deferred(&mut self, head: UnsignedHead) -> bool {
        let is_signable = self.signable().any(|it| it == head);
        if is_signable {
            self.deferred.heads.retain(|(it, _)| it.size > head.size);
        }
        is_signable
    }
}

impl<E: Engine> Cosigner<E> {
    /// Why one of this node's keys gives no signature now.
    pub fn key_fault(&self) -> Option<CannotSign> {
        [&self.keys.log, &self.keys.cosigner, &self.keys.record].into_iter().find_map(|it| it.fault())
    }

    pub(crate) fn defers(&self) -> bool {
        self.keys.log.is_external() || self.keys.cosigner.is_external()
    }

    /// Signs, stores and publishes the next waiting head. If it cannot, it pauses.
    pub(crate) async fn sign_deferred(self: &Arc<Self>) -> Result<(), StorageFault> {
        let next = self.lock().next_deferred();
        let Some(unsigned) = next else {
            let _ = world::timeout(RETRY_PAUSE, self.deferred_changed.notified()).await;
            return Ok(());
        };
        let cosigner = Arc::clone(self);
        let Some(head) = world::blocking(move || cosigner.create_head(&unsigned)).await else {
            world::sleep(RETRY_PAUSE).await;
            return Ok(());
        };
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
