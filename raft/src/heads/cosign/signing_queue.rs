//! Signs tree heads in a background task, if the node's keys are in a hardware token. Applying an entry then only
//! queues its tree head, so no entry, and no RED, waits for the token. There is one exception: a node that finds two
//! histories on its own disk signs the evidence while it applies the entry.
//!
//! A token may be slower than the journal, so a node must skip some tree heads. But a majority must sign the same ones.
//! So all nodes choose by one rule: sign the waiting tree head with the lowest root hash, and drop the earlier ones.
//! Those of stops, and those that a snapshot or a change of the roster needs, go first.
//!
//! A [`WithholdReason`] also applies to the tree heads that were already waiting when it arose.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_store::{Durability, Engine, StorageFault, WriteBatch};
use redlatch_types::sign::CannotSign;

use super::{Cosigner, CosignerState, TreeHeadKind, UnsignedTreeHead, WithholdReason, put_last_signed};

/// The most tree heads that may wait. Dropping a head loses no proof, because a later head covers its leaves too.
const WAITING_MAX: usize = 256;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The tree heads that wait for the token, in ascending order.
#[derive(Debug, Default)]
pub(super) struct SigningQueue {
    waiting: VecDeque<QueuedTreeHead>,
    /// Tree size after the last entry with a positive marker. `None` if a stop has followed it.
    last_positive_size: Option<u64>,
}

#[derive(Debug)]
struct QueuedTreeHead {
    tree_head: UnsignedTreeHead,
    /// The queue's `last_positive_size` when this was added.
    last_positive_size: Option<u64>,
}

impl SigningQueue {
    /// Drops the waiting tree heads when the node has lost its vote, except those of the kind `Stop`. The head of the
    /// node's own removal has that kind, so the node still signs it.
    pub(super) fn lose_vote(&mut self) {
        self.waiting.retain(|queued| queued.tree_head.kind == TreeHeadKind::Stop);
    }
}

impl CosignerState {
    /// Queues a tree head. A full queue drops its oldest head that is not urgent, or its oldest head if all are urgent.
    pub(super) fn queue_for_signing(&mut self, tree_head: UnsignedTreeHead) {
        match tree_head.kind {
            TreeHeadKind::Positive => self.signing_queue.last_positive_size = Some(tree_head.size),
            TreeHeadKind::Stop => self.signing_queue.last_positive_size = None,
            TreeHeadKind::Neutral => {}
        }
        if self.signing_queue.waiting.len() == WAITING_MAX {
            let oldest_not_urgent =
                self.signing_queue.waiting.iter().position(|queued| !self.is_urgent(&queued.tree_head));
            self.signing_queue.waiting.remove(oldest_not_urgent.unwrap_or(0));
        }
        self.signing_queue
            .waiting
            .push_back(QueuedTreeHead { tree_head, last_positive_size: self.signing_queue.last_positive_size });
    }

    fn is_urgent(&self, tree_head: &UnsignedTreeHead) -> bool {
        tree_head.kind == TreeHeadKind::Stop || self.collector.is_needed(tree_head.size)
    }

    /// The waiting tree heads that this node may publish now.
    fn signable(&self) -> impl Iterator<Item = UnsignedTreeHead> {
        let published_size = self.recent.back().map_or(0, |it| it.size);
        self.signing_queue.waiting.iter().filter_map(move |QueuedTreeHead { tree_head, last_positive_size }| {
            // While the node withholds, it must not sign for a positive marker that it has not published yet.
            let has_new_marker = last_positive_size.is_some_and(|size| size > published_size);
            let is_withheld = self.withhold_reason != WithholdReason::None && has_new_marker;
            (self.fork.is_none() && tree_head.size <= self.written_size && !is_withheld).then_some(*tree_head)
        })
    }

    fn next_to_sign(&self) -> Option<UnsignedTreeHead> {
        self.signable()
            .find(|tree_head| self.is_urgent(tree_head))
            .or_else(|| self.signable().min_by_key(|tree_head| tree_head.root))
    }

    /// Removes a tree head and all earlier ones from the queue. If the node may no longer publish the head, this
    /// removes nothing and returns `false`.
    fn take_from_queue(&mut self, tree_head: UnsignedTreeHead) -> bool {
        let is_signable = self.signable().any(|it| it == tree_head);
        if is_signable {
            self.signing_queue.waiting.retain(|queued| queued.tree_head.size > tree_head.size);
        }
        is_signable
    }
}

impl<E: Engine> Cosigner<E> {
    /// Returns why one of this node's keys cannot sign now. `None` if no key reports a fault.
    pub fn key_fault(&self) -> Option<CannotSign> {
        [&self.keys.log, &self.keys.cosigner, &self.keys.record].into_iter().find_map(|it| it.fault())
    }

    /// Whether tree heads are signed in the background, because a key for heads is in a token.
    pub(crate) fn signs_in_background(&self) -> bool {
        self.keys.log.is_external() || self.keys.cosigner.is_external()
    }

    /// Signs, stores and publishes the next waiting tree head. If no head can be signed now, or the token fails, this
    /// only pauses.
    pub(crate) async fn sign_next_queued(self: &Arc<Self>) -> Result<(), StorageFault> {
        let next = self.lock().next_to_sign();
        let Some(unsigned) = next else {
            world::timeout(RETRY_PAUSE, self.signing_queue_changed.notified())
                .await
                .ignore("the timeout only ends the wait");
            return Ok(());
        };
        let cosigner = Arc::clone(self);
        let Some(tree_head) = world::blocking(move || cosigner.create_tree_head(&unsigned)).await else {
            world::sleep(RETRY_PAUSE).await;
            return Ok(());
        };
        // Check again, because a RED may have arrived, for example, while the token was signing.
        if !self.lock().take_from_queue(unsigned) {
            return Ok(());
        }
        let mut batch = WriteBatch::new();
        put_last_signed(&mut batch, &tree_head);
        self.archive.engine().write(batch, Durability::Buffered).await?;
        self.announce(tree_head.size, Some(tree_head));
        Ok(())
    }
}
