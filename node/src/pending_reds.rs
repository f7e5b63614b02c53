//! The signed REDs that this node knows, and that the applied journal has not latched yet.
//!
//! A pending RED already has an effect: the node signs no status that says that the RED's scope is free of stops, and
//! it cosigns no tree head that has a new commit.
//!
//! The node stores a RED here as soon as it has checked the sentinel's signature, before it proposes the RED. Pending
//! REDs are in memory only, because the sentinel sends them again until it sees the latch.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redlatch_journal::Authority;
use redlatch_journal::admit::RedEntry;
use redlatch_raft::depose::UnlatchedReds;
use redlatch_types::command::RawCommand;
use redlatch_types::mandate::{Mandate, mandate};
use redlatch_types::records::{RedRecord, RedScope};
use redlatch_types::{Canonical, Digest, Envelope};
use tokio::sync::Notify;

/// Most pending REDs. If there are more, the node treats everything as stopped until all are
/// latched.
const PENDING_MAX: usize = 1_024;

/// REDs that the applied journal has not latched yet.
#[derive(Debug, Default)]
pub struct PendingReds {
    set: Mutex<RedSet>,
    /// Wakes the task that tells the cosigner about new REDs.
    cosigning: Notify,
    /// Wakes the task that latches new REDs.
    latching: Notify,
}

#[derive(Debug, Default)]
struct RedSet {
    /// By digest of the signed record.
    reds: BTreeMap<Digest, PendingRed>,
    /// Whether some REDs are missing here because there were more than [`PENDING_MAX`].
    overflowed: bool,
}

#[derive(Debug)]
struct PendingRed {
    envelope: Envelope,
    /// The decoded RED. `None` if the sentinel has signed bytes that this build cannot read.
    entry: Option<RedRecord>,
}

impl PendingReds {
    /// Adds the REDs of one command. Skips those that this organism's sentinel has not signed, or that are latched.
    pub fn add(&self, reds: &[RedEntry], authority: &Authority) {
        let Some(governance) = &authority.governance else {
            return;
        };
        let mut set = self.lock();
        for red in reds {
            let envelope = red.signed.envelope();
            let is_by_sentinel =
                envelope.key == governance.roster.sentinel.key && envelope.scope.organism_id == governance.organism_id;
            if !is_by_sentinel || is_latched(authority, envelope, red.entry.as_ref()) {
                continue;
            }
            if set.reds.len() >= PENDING_MAX {
                set.overflowed = true;
                continue;
            }
            let pending = PendingRed { envelope: envelope.clone(), entry: red.entry.clone() };
            set.reds.insert(envelope.digest(), pending);
        }
        drop(set);
        self.cosigning.notify_one();
        self.latching.notify_one();
    }

    /// Waits until the cosigner may need to know of new REDs.
    pub(crate) async fn changed_for_cosigning(&self) {
        self.cosigning.notified().await;
    }

    /// Waits until there may be new REDs to latch.
    pub(crate) async fn changed_for_latching(&self) {
        self.latching.notified().await;
    }

    /// Removes the REDs that the applied journal has latched. Also removes REDs of a sentinel that
    /// has been replaced, because one of them would make the journal refuse the whole command.
    /// Returns how many are left.
    pub fn prune(&self, authority: &Authority) -> usize {
        let governance = authority.governance.as_ref();
        let sentinel = governance.map(|it| it.roster.sentinel.key);
        let mut set = self.lock();
        set.reds.retain(|_, pending| {
            Some(pending.envelope.key) == sentinel && !is_latched(authority, &pending.envelope, pending.entry.as_ref())
        });
        if set.reds.is_empty() {
            set.overflowed = false;
        }
        set.reds.len()
    }

    /// Number of pending REDs.
    pub fn len(&self) -> usize {
        self.lock().reds.len()
    }

    /// Whether no RED is pending.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The scopes that the pending REDs would stop, in ascending order.
    pub fn scopes(&self, authority: &Authority) -> Vec<RedScope> {
        let set = self.lock();
        if set.overflowed {
            return vec![RedScope::Everything];
        }
        let mut scopes: Vec<RedScope> =
            set.reds.values().flat_map(|pending| would_stop(authority, pending.entry.as_ref()).scopes).collect();
        scopes.sort();
        scopes.dedup();
        scopes
    }

    /// A command that latches the first pending REDs. `None` if there are none.
    pub fn command(&self) -> Option<Vec<u8>> {
        self.next_batch().map(|pending| pending.command)
    }

    /// The REDs that this state has not latched, as many as fit into one command.
    pub(crate) fn unlatched(&self, authority: &Authority) -> Option<UnlatchedReds> {
        self.prune(authority);
        self.next_batch()
    }

    /// The REDs for one command, in the order of the sentinel's chain.
    fn next_batch(&self) -> Option<UnlatchedReds> {
        let set = self.lock();
        let mut pending: Vec<&PendingRed> = set.reds.values().collect();
        pending.sort_by_key(|pending| pending.entry.as_ref().map(|entry| entry.outbox_epoch));
        let batch: Vec<Envelope> = pending
            .into_iter()
            .take(redlatch_types::limits::RED_SEGMENT_LEN_MAX)
            .map(|pending| pending.envelope.clone())
            .collect();
        (!batch.is_empty()).then(|| UnlatchedReds {
            reds: batch.iter().map(Envelope::digest).collect(),
            command: RawCommand::LatchRed(batch).to_canonical(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, RedSet> {
        // The values are plain, so they stay usable after a panic elsewhere.
        self.set.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the journal will stop when it latches the RED. An unreadable RED (`None`) stops everything.
fn would_stop(authority: &Authority, entry: Option<&RedRecord>) -> Mandate {
    let Some(entry) = entry else {
        return Mandate::everything();
    };
    let source = entry.source_intent_digest.and_then(|digest| authority.intents.get(&digest));
    let level = authority.governance.as_ref().map_or(0, |it| it.feature_level);
    mandate(&entry.red_verdict, source.map(|live| &live.intent)).at_level(level)
}

/// Whether the applied journal has latched the RED. REDs form a numbered chain, the sentinel's
/// outbox. The journal can latch a RED in three ways: in the chain's order (up to `outbox.number`), before one of its
/// predecessors has arrived (`early`), or although it does not fit into the chain (`broken`).
fn is_latched(authority: &Authority, envelope: &Envelope, entry: Option<&RedRecord>) -> bool {
    let outbox = &authority.outbox;
    if outbox.broken.contains(&envelope.digest()) {
        return true;
    }
    let Some(entry) = entry else {
        return false;
    };
    let root = entry.signed_outbox_root_digest;
    entry.outbox_epoch <= outbox.number
        || outbox.early.get(&entry.outbox_epoch) == Some(&root)
        || authority.latches.values().any(|latch| latch.receipt.sentinel_outbox_root_digest == root)
}
