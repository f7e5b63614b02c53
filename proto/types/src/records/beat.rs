//! Two kinds of heartbeats. The sentinel sends its heartbeats to the actuator. The actuator sends its own to a gate
//! that asks whether a push may go through.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::words;
use super::intent::Intent;
use super::red::RedScope;
use crate::bytes::Digest;
use crate::ids::OutboxEpoch;
use crate::mandate::covers;

/// The sentinel's beat to the actuator. It names the last RED in the sentinel's
/// outbox. If the actuator knows fewer REDs, a RED has not arrived yet. If the actuator knows more,
/// the sentinel's disk was rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SentinelBeat {
    /// Number of the beat. Starts at 1 and rises within a writer generation.
    #[n(0)]
    pub sequence: u64,
    /// Rises each time that a process opens the outbox. So the number reveals a second process that writes to the
    /// outbox.
    #[n(1)]
    pub writer_generation: u64,
    /// Number of the last outbox entry. 0 if the outbox is empty.
    #[n(2)]
    pub outbox_epoch: OutboxEpoch,
    /// Outbox root after that entry. [`Digest::ZERO`] if the outbox is empty.
    #[n(3)]
    pub outbox_root_digest: Digest,
}

words! {
    /// What the actuator knows about the sentinel.
    SentinelHealth {
        /// Beats are fresh, and every signed RED has arrived.
        1 Beating "beating",
        /// There is no fresh beat.
        2 Silent "silent",
        /// The sentinel has signed a RED that has not arrived.
        3 RedOutstanding "red_outstanding",
        /// The sentinel's outbox is older than what the actuator has seen, or differs from it.
        4 Behind "behind",
    }
}

/// The actuator's answer to a gate's nonce. The beat has no time. The gate measures its age with a
/// monotonic clock, from the moment when it sent the nonce.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PermitBeat {
    /// The gate's nonce.
    #[n(0)]
    pub nonce: Digest,
    /// All scopes that the actuator blocks, ascending.
    #[n(1)]
    pub held: Vec<RedScope>,
    /// State of the sentinel. A gate permits nothing unless it is `beating`.
    #[n(2)]
    pub sentinel: SentinelHealth,
    /// Number of the last RED that the actuator has stored. 0 if there is none.
    #[n(3)]
    pub seen_outbox_epoch: OutboxEpoch,
}

impl PermitBeat {
    /// Whether an executor may act on `intent`: the sentinel beats, and the actuator holds no scope
    /// that covers the intent.
    pub fn permits(&self, intent: &Intent) -> bool {
        self.sentinel == SentinelHealth::Beating && !self.held.iter().any(|scope| covers(scope, intent))
    }
}
