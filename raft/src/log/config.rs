//! openraft's type configuration with its aliases, and the timing and size settings with their
//! reasons.

use std::sync::Arc;

use openraft::type_config::alias;
use openraft::vote::leader_id_std;
use redlatch_model::settings::Timing;
use serde::{Deserialize, Serialize};

use crate::log::batch::Batch;

openraft::declare_raft_types!(
    /// The type configuration with which redlatch runs openraft.
    pub TypeConfig:
        D = Batch,
        R = EntryOutcome,
        NodeId = u64,
        Node = openraft::EmptyNode,
        LeaderId = LeaderId,
        AsyncRuntime = crate::log::runtime::Runtime,
);

/// A handle to the running consensus core, which drives the state machine `M`.
pub type Raft<M = ()> = openraft::Raft<TypeConfig, M>;
/// A term with a candidate. Each term has at most one leader.
pub type LeaderId = leader_id_std::LeaderId<u64, u64>;
/// One entry of the Raft log.
pub type Entry = alias::EntryOf<TypeConfig>;
/// Position of an entry: term and index.
pub type LogId = alias::LogIdOf<TypeConfig>;
/// A vote as it is stored and compared.
pub type Vote = openraft::Vote<LeaderId>;
/// The voters and learners as openraft stores them.
pub type Membership = openraft::Membership<u64, openraft::EmptyNode>;
/// A membership with the log id of its entry.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// openraft's description of a snapshot.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// A snapshot: its description and its bytes.
pub type Snapshot = alias::SnapshotOf<TypeConfig, Vec<u8>>;
/// The error by which storage tells openraft that it has failed. openraft always stops then.
pub type StorageError = std::io::Error;

/// The candidate in the vote of a rejoined node. Such a vote names no candidate on disk and on the
/// wire, but openraft needs a number. No roster can have a node 0.
pub(crate) const NO_CANDIDATE: u64 = 0;

/// The result of one Raft entry on this node. It stays inside the process: openraft passes it from
/// the state machine to the proposer that wrote the entry.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub enum EntryOutcome {
    /// A blank or membership entry.
    #[default]
    Empty,
    /// The batch is malformed, or its term differs from the term of its entry. Every node skips it.
    Void,
    /// The batch was applied. There is one outcome per command, in the same order.
    #[serde(skip)]
    Applied(Arc<crate::log::applied::AppliedEntry>),
}

/// Most entries in one AppendEntries. `log_store` also limits the bytes.
const ENTRIES_PER_APPEND_MAX: u64 = 64;

/// Entries that stay in the log below a snapshot. A node that was away briefly can then catch up
/// from the log and needs no snapshot.
const ENTRIES_KEPT_BEHIND_SNAPSHOT: u64 = 1_024;

/// openraft's own configuration.
///
/// # Errors
/// openraft's error if the timing contradicts itself: the heartbeat must be below the election
/// wait, and the minimum below the maximum.
pub fn openraft_config(timing: Timing) -> Result<Arc<openraft::Config>, Box<openraft::ConfigError>> {
    let config = openraft::Config {
        cluster_name: String::from("redlatch"),
        heartbeat_interval: timing.heartbeat_ms,
        election_timeout_min: timing.election_ms_min,
        election_timeout_max: timing.election_ms_max,
        max_payload_entries: ENTRIES_PER_APPEND_MAX,
        // `machine` takes snapshots, and openraft never does. A snapshot must be exactly at a
        // StateRoot leaf whose tree head a majority has cosigned. openraft's snapshots carry no proof.
        snapshot_policy: openraft::SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: ENTRIES_KEPT_BEHIND_SNAPSHOT,
        // In the pre-vote, `network` checks that this node may lead.
        enable_pre_vote: Some(true),
        // A restarted leader does not campaign at once, because it would skip the pre-vote and so that check.
        enable_leader_restore: Some(false),
        // The pauses after failed appends are short, because a RED may have to wait for them.
        backoff: Some(String::from("25ms ...200ms")),
        ..openraft::Config::default()
    };
    config.validate().map(Arc::new).map_err(Box::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_heartbeat_above_the_election_wait() {
        assert!(openraft_config(Timing::default()).is_ok());
        let slow_heartbeat = Timing { heartbeat_ms: 700, ..Timing::default() };
        assert!(openraft_config(slow_heartbeat).is_err());
    }
}
