//! A simulated outbox of the sentinel, for code that signs REDs in place of the real sentinel process. The REDs are
//! numbered and form a hash chain. Each one stays in the outbox until the caller has seen its latch.

use redlatch_types::command::RawCommand;
use redlatch_types::records::{RedRecord, RedScope, RedVerdict, Text};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, OutboxEpoch, SignatureScope, SigningKey};

use super::{Organism, SENTINEL};
use crate::seed::Rng;

impl Organism {
    /// An empty outbox of the sentinel.
    pub fn outbox(&self) -> Outbox {
        Outbox {
            key: self.seed.key(SENTINEL),
            scope: self.scope(),
            number: OutboxEpoch(0),
            root: Digest::ZERO,
            entries: Vec::new(),
            rollback_plan: None,
        }
    }
}

/// The sentinel's chain of signed REDs.
pub struct Outbox {
    key: SigningKey,
    scope: SignatureScope,
    /// The number of the last signed RED.
    number: OutboxEpoch,
    /// The hash of the chain up to the last signed RED.
    root: Digest,
    /// REDs that are signed and not yet acknowledged, in order.
    entries: Vec<Envelope>,
    /// If this is set, the next RED names this rollback plan, to undo the effect of its intent.
    pub(crate) rollback_plan: Option<Digest>,
}

impl Outbox {
    /// Signs the next RED and returns the digest of its record.
    pub fn sign(&mut self, scope: &RedScope, now: u64, rng: &mut Rng) -> Digest {
        let scope_kind = scope.verdict_kind();
        let scope_value = scope.verdict_value();
        let verdict = RedVerdict {
            verdict_id: rng.digest(),
            scope_kind,
            scope_value,
            negative_verbs: Vec::new(),
            rollback_candidate_plan_digest: self.rollback_plan.take(),
            reason: Text::lossy("simulated"),
            issued_at: now,
        };
        let source = match scope {
            RedScope::Intent(intent) => Some(*intent),
            _ => None,
        };
        let verdict = Bytes(verdict.to_canonical());
        let number = self.number.next();
        let root = RedRecord::root_after(&self.root, number, &Digest::of(&verdict.0), source.as_ref());
        let record = RedRecord {
            outbox_epoch: number,
            previous_outbox_root_digest: self.root,
            red_verdict: verdict,
            source_intent_digest: source,
            signed_outbox_root_digest: root,
            protected_latest_outbox_epoch: number,
        };
        (self.number, self.root) = (number, root);
        let sealed = Envelope::sign(self.scope, &self.key, &record);
        let record = sealed.digest();
        self.entries.push(sealed);
        record
    }

    /// All unacknowledged REDs as one command. `None` if there are none.
    pub fn latch_command(&self) -> Option<RawCommand> {
        (!self.entries.is_empty()).then(|| RawCommand::LatchRed(self.entries.clone()))
    }

    /// Removes and returns the unacknowledged REDs, for a caller that delivers them in another way.
    pub fn take(&mut self) -> Vec<Envelope> {
        std::mem::take(&mut self.entries)
    }

    /// Number of unacknowledged REDs.
    pub fn waiting(&self) -> usize {
        self.entries.len()
    }

    /// Removes the oldest `count` REDs, which are latched now. Returns their digests.
    pub fn acknowledge(&mut self, count: usize) -> Vec<Digest> {
        let count = count.min(self.entries.len());
        self.entries.drain(..count).map(|entry| entry.digest()).collect()
    }
}
