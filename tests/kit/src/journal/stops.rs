//! REDs, and the steps of their stops.

use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::mandate::NegativeVerb;

use super::*;

/// The sentinel's outbox: its REDs, numbered and chained by hash.
pub struct Outbox {
    /// Number of the sentinel's key.
    pub sentinel: u8,
    pub number: u64,
    pub root: Digest,
    pub entries: Vec<Envelope>,
}
impl Outbox {
    pub fn new() -> Outbox {
        Outbox::of(SENTINEL)
    }
    pub fn of(sentinel: u8) -> Outbox {
        Outbox { sentinel, number: 0, root: Digest::ZERO, entries: Vec::new() }
    }
    pub fn verdict(scope: &RedScope, verbs: &[u64], plan: Option<Digest>) -> RedVerdict {
        let scope_kind = scope.verdict_kind();
        let scope_value = scope.verdict_value();
        RedVerdict {
            verdict_id: digest("red"),
            scope_kind,
            scope_value,
            negative_verbs: verbs.to_vec(),
            rollback_candidate_plan_digest: plan,
            reason: Text::new("because").unwrap(),
            issued_at: START,
        }
    }
    pub fn push(&mut self, scope: SignatureScope, source: Option<IntentDigest>, verdict: Vec<u8>) -> Envelope {
        let verdict = Bytes(verdict);
        let number = OutboxEpoch(self.number + 1);
        let previous = self.root;
        let root = RedRecord::root_after(&previous, number, &Digest::of(&verdict.0), source.as_ref());
        let record = RedRecord {
            outbox_epoch: number,
            previous_outbox_root_digest: previous,
            red_verdict: verdict,
            source_intent_digest: source,
            signed_outbox_root_digest: root,
            protected_latest_outbox_epoch: number,
        };
        self.number += 1;
        self.root = root;
        let envelope = Envelope::sign(scope, &key(self.sentinel), &record);
        self.entries.push(envelope.clone());
        envelope
    }
    /// A RED that orders the rollback of `source` by its bound plan, and of other effects in the
    /// scope.
    pub fn red_with_rollback(&mut self, world: &World, scope: &RedScope, source: IntentDigest) -> RawCommand {
        let intent = world.intent(source);
        let plan = intent.rollback.digest(&intent.payload);
        let verbs = [NegativeVerb::Rollback.number()];
        let verdict = Outbox::verdict(scope, &verbs, Some(plan)).to_canonical();
        RawCommand::LatchRed(vec![self.push(world.scope(), Some(source), verdict)])
    }
    /// A RED that stops this scope.
    pub fn red(&mut self, world: &World, scope: &RedScope) -> RawCommand {
        let source = match scope {
            RedScope::Intent(d) => Some(*d),
            _ => None,
        };
        let verdict = Outbox::verdict(scope, &[], None).to_canonical();
        RawCommand::LatchRed(vec![self.push(world.scope(), source, verdict)])
    }
}

impl World {
    /// Applies a RED. Returns the number of its latch.
    pub fn latch(&mut self, command: RawCommand) -> LatchNumber {
        match self.ok(command) {
            Acceptance::Latched(numbers) => *numbers.last().expect("must return a latch"),
            other => panic!("{other:?}"),
        }
    }
    /// The actuator's next attempt to carry out the stop of a latch.
    pub fn attempt(&mut self, latch: LatchNumber) -> SafetyActionIntent {
        let governance = self.state.authority.governance.clone().unwrap();
        let stored = self.state.authority.latches[&latch].clone();
        let previous = stored.attempt.as_ref().map(|a| &a.intent);
        SafetyActionIntent::derive(
            &stored.receipt,
            governance.roster.actuator.pin_digest(),
            AttemptParameters {
                attempt_sequence: previous.map_or(1, |p| p.attempt_sequence + 1),
                previous_attempt: previous.map(|p| p.digest()),
                expected_autonomy_epoch: governance.epoch.autonomy_epoch,
                attempt_idempotency_key: self.unused_digest(),
                nonce: self.unused_digest(),
            },
        )
    }
    pub fn store_attempt(&mut self, latch: LatchNumber) -> SafetyActionIntent {
        let attempt = self.attempt(latch);
        self.ok(RawCommand::StoreSafetyIntent(Box::new(attempt.clone())));
        attempt
    }
    pub fn capability_command(&self, attempt: &SafetyActionIntent, n: u8) -> RawCommand {
        let capability = SafetyCapability::of(attempt);
        RawCommand::PrepareSafety(Envelope::sign(self.scope(), &key(n), &capability))
    }
    pub fn prepare_safety(&mut self, latch: LatchNumber) -> TransactionId {
        let attempt = self.store_attempt(latch);
        let command = self.capability_command(&attempt, ACTUATOR);
        match self.ok(command) {
            Acceptance::SafetyPrepared(id) => id,
            other => panic!("{other:?}"),
        }
    }
    /// Carries out the stop of a latch to its end.
    pub fn stop(&mut self, latch: LatchNumber) -> TransactionId {
        let id = self.prepare_safety(latch);
        self.ok(RawCommand::ClaimSafety(id));
        self.ok(RawCommand::FinishSafety(id));
        id
    }
    /// The sentinel's acknowledgement of a latch, for the outbox entry with this number.
    pub fn ack(&self, latch: LatchNumber, number: u64) -> RawCommand {
        let record = OutboxAck { latch, outbox_epoch: OutboxEpoch(number), sentinel_key: key(SENTINEL).public_key() };
        RawCommand::AcknowledgeOutbox(Envelope::sign(self.scope(), &key(SENTINEL), &record))
    }
}
