//! Rebuilds the state after a restart: loads the stored snapshot and applies the log again, up to
//! the last applied entry. The resulting leaves must equal the stored ones.

use openraft::{EntryPayload, RaftLogReader};
use redlatch_journal::{EntryResults, State};
use redlatch_store::{Engine, StorageFault};

use super::{PendingSnapshot, applied_roster, corrupt, tree_head_of};
use crate::apply::base::JournalStart;
use crate::apply::record::AppliedRecord;
use crate::apply::snapshot;
use crate::archive::Archive;
use crate::heads::cosign::{Cosigner, TreeHeadKind, UnsignedTreeHead};
use crate::log::admission::{AdmittedBatch, admit_batch};
use crate::log::config::{Entry, LogId, Snapshot, SnapshotMeta, StoredMembership};
use crate::log::log_store::LogStore;
use crate::members::membership::Seats;

/// Entries that one read of the log returns.
const ENTRIES_PER_READ: u64 = 64;

/// The state during the rebuild.
pub(super) struct RebuiltState {
    pub(super) state: State,
    /// The last Raft entry that `state` includes, from the snapshot or from the log.
    pub(super) last: Option<LogId>,
    pub(super) membership: StoredMembership,
    /// The latest tree head. The node signs it again after the rebuild.
    pub(super) tree_head: Option<UnsignedTreeHead>,
    /// The latest state that can become a snapshot, once a majority has signed its tree head.
    pub(super) pending_snapshot: Option<PendingSnapshot>,
}

impl RebuiltState {
    /// Returns the state of the stored snapshot or, if there is no snapshot, the first state of this history.
    pub(super) fn start<E: Engine>(
        engine: &E,
        cosigner: &Cosigner<E>,
        journal_start: &mut JournalStart,
    ) -> Result<Self, StorageFault> {
        let Some(Snapshot { meta, snapshot: bytes }) = snapshot::load(engine)? else {
            return Ok(Self {
                tree_head: journal_start.tree_head(),
                state: std::mem::take(&mut journal_start.state),
                last: None,
                membership: StoredMembership::default(),
                pending_snapshot: None,
            });
        };
        let verified = snapshot::verify(&meta, &bytes, &journal_start.trust)
            .map_err(|error| corrupt(engine, "snapshot", &error.to_string()))?;
        cosigner.start_from(verified.tree_head.clone());
        let tree_head = UnsignedTreeHead {
            size: verified.tree_head.size,
            root: verified.tree_head.root,
            state_time_ms: verified.state.authority.clock.state_time,
            has_signing_time: verified.state.authority.records_approvals(),
            kind: TreeHeadKind::Neutral,
        };
        Ok(Self {
            state: verified.state,
            last: meta.last_log_id,
            membership: meta.last_membership,
            tree_head: Some(tree_head),
            pending_snapshot: None,
        })
    }

    /// Applies the log again, up to the last applied entry. Writes nothing, because the results are
    /// already stored.
    pub(super) async fn catch_up<E: Engine>(
        &mut self,
        engine: &E,
        log_store: &LogStore<E>,
    ) -> Result<(), StorageFault> {
        let Some(applied) = AppliedRecord::stored(engine)? else {
            return Ok(());
        };
        let archive = Archive::new(engine.clone());
        let mut reader = log_store.clone();
        let end = applied.log_id.index.saturating_add(1);
        let mut next_index = self.last.map_or(0, |last| last.index + 1);
        while next_index < end {
            let range = next_index..end.min(next_index.saturating_add(ENTRIES_PER_READ));
            let entries =
                reader.try_get_log_entries(range).await.map_err(|error| corrupt(engine, "log", &error.to_string()))?;
            if entries.is_empty() {
                return Err(corrupt(engine, "log", "an applied entry is missing"));
            }
            for entry in entries {
                if entry.log_id.index != next_index {
                    return Err(corrupt(engine, "log", "an applied entry is missing"));
                }
                self.replay_entry(&entry, &archive, engine)?;
                #[cfg(madsim)]
                engine.show_state(next_index, &self.state);
                next_index += 1;
            }
        }
        if self.last != Some(applied.log_id) {
            return Err(corrupt(engine, "last applied", "the log has another entry at this index"));
        }
        self.membership = applied.membership;
        Ok(())
    }

    /// Applies one entry to the state, and checks that its leaves equal the stored ones.
    fn replay_entry<E: Engine>(&mut self, entry: &Entry, archive: &Archive<E>, engine: &E) -> Result<(), StorageFault> {
        let log_id = entry.log_id;
        self.last = Some(log_id);
        match &entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership.clone());
            }
            EntryPayload::Normal(batch) => {
                let Some(admitted) = admit_batch(batch, &log_id) else {
                    // The entry is void, so it did not change the state the first time either.
                    return Ok(());
                };
                let AdmittedBatch { entry, commands } = admitted;
                let applied = self.state.apply_admitted(entry, &commands);
                for (position, leaf) in (applied.first_leaf..).zip(&applied.leaves) {
                    if archive.leaf(position)?.as_ref() != Some(leaf) {
                        return Err(corrupt(engine, "journal", "a stored leaf differs from the applied event"));
                    }
                }
                self.tree_head = tree_head_of(&applied, &self.state).or(self.tree_head);
                self.pending_snapshot = self.pending_snapshot_of(log_id, &applied).or(self.pending_snapshot.take());
            }
        }
        Ok(())
    }

    /// Returns the state after this entry, if it can become a snapshot. For that, the entry must end with a StateRoot
    /// leaf, and openraft's membership must equal the roster.
    fn pending_snapshot_of(&self, log_id: LogId, applied: &EntryResults) -> Option<PendingSnapshot> {
        let leaf = applied.leaves.last().filter(|_| applied.state_root.is_some())?.clone();
        let roster = applied_roster(&self.state)?;
        if !Seats::of(&roster).equals(self.membership.membership()) {
            return None;
        }
        let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership: self.membership.clone() };
        let size = self.state.log.frontier.size();
        Some(PendingSnapshot { size, meta, state: self.state.to_bytes_with(&applied.authority), leaf })
    }
}
