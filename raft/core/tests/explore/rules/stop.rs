//! Rules for the stop path: a RED is latched, and the actuator's attempts carry out its stop.

use redlatch_journal::Command;
use redlatch_types::limits::SAFETY_ATTEMPT_TTL_MS;
use redlatch_types::records::{AttemptParameters, SafetyActionIntent, SafetyMarker, TransactionVariant};
use redlatch_types::{Envelope, LatchNumber};

use super::super::past::red_index;
use super::*;

impl AcceptedStep<'_> {
    pub(super) fn stop(&self, event: &Event, broken: &mut Broken) {
        match event {
            Event::RedLatched { receipt, arrival: place, stop: ground, .. } => {
                let past = red_index(receipt).and_then(|n| self.past.reds.get(n));
                broken.unless(past.is_some_and(|r| r.latch.is_none()), Rule::I32);
                // The sentinel's chain in these scenarios has no broken or unreadable entry.
                let chained = matches!(place, RedArrival::Next | RedArrival::Early);
                broken.unless(chained, Rule::I32);
                // An early RED stops everything.
                let stops_everything = receipt.mandate.scopes == [RedScope::Everything];
                broken.unless(*place != RedArrival::Early || stops_everything, Rule::I32);
                let frozen = receipt
                    .mandate
                    .scopes
                    .iter()
                    .all(|scope| ground.scopes.contains(scope) || ground.scopes.contains(&RedScope::Everything));
                broken.unless(frozen, Rule::I34);
                broken.unless(self.after.stops.contains_key(&ground.number), Rule::I34);
            }
            Event::SafetyIntentStored { attempt } => self.check_attempt(attempt, broken),
            Event::SafetyPrepared { capability, envelope, .. } => {
                self.check_actuator(envelope, broken);
                let latch = self.before.latches.get(&capability.latch_epoch);
                let attempt = latch.and_then(|l| l.attempt.as_ref());
                let is_valid =
                    attempt.is_some_and(|a| a.intent.digest() == capability.safety_intent_digest && self.is_valid(a));
                broken.unless(is_valid, Rule::I35);
            }
            Event::LatchCommitting { latch, transaction_id: id } => self.check_claim(*latch, id, broken),
            Event::SafetyCommitted { marker } => self.check_marker(marker, broken),
            Event::SafetyTerminal { latch, transaction_id: id } => {
                let state_before = self.before.latches.get(latch).map(|l| l.state);
                broken.unless(state_before == Some(LatchState::Committing(*id)), Rule::I36);
            }
            _ => {}
        }
    }

    fn is_valid(&self, attempt: &redlatch_journal::authority::StopAttempt) -> bool {
        let now = self.before.clock.state_time;
        attempt.intent.expected_autonomy_epoch.0 == epoch(self.before)
            && now < attempt.stored_at + SAFETY_ATTEMPT_TTL_MS
    }

    fn check_actuator(&self, envelope: &Envelope, broken: &mut Broken) {
        let actuator = self.before.governance.as_ref().map(|g| g.roster.actuator.key);
        broken.unless(actuator == Some(envelope.key), Rule::L2);
    }

    /// The stored attempt equals the proposed one and follows from latch and mandate. It does not
    /// reuse a nonce or an idempotency key of an earlier attempt.
    fn check_attempt(&self, attempt: &SafetyActionIntent, broken: &mut Broken) {
        let equals_proposed = match self.command {
            Command::StoreSafetyIntent(proposed) => **proposed == *attempt,
            _ => false,
        };
        let Some(latch) = self.before.latches.get(&attempt.latch_epoch) else {
            return broken.unless(false, Rule::I31);
        };
        broken.unless(latch.state == LatchState::Pending, Rule::I36);
        let previous = latch.attempt.as_ref();
        broken.unless(!previous.is_some_and(|a| self.is_valid(a)), Rule::I35);
        let pin = self.before.governance.as_ref().map(|g| g.roster.actuator.pin_digest());
        let derived = pin.map(|pin| {
            let rebase = AttemptParameters {
                attempt_sequence: previous.map_or(1, |a| a.intent.attempt_sequence + 1),
                previous_attempt: previous.map(|a| a.intent.digest()),
                expected_autonomy_epoch: redlatch_types::AutonomyEpoch(epoch(self.before)),
                attempt_idempotency_key: attempt.attempt_idempotency_key,
                nonce: attempt.nonce,
            };
            SafetyActionIntent::derive(&latch.receipt, pin, rebase)
        });
        let mut earlier = self.past.reds.iter().flat_map(|r| &r.attempts);
        let fresh =
            earlier.all(|e| e.nonce != attempt.nonce && e.attempt_idempotency_key != attempt.attempt_idempotency_key);
        let is_derived = derived.as_ref() == Some(attempt);
        broken.unless(equals_proposed && is_derived && fresh, Rule::I31);
    }

    /// A latch is claimed once, by a live attempt. The marker and the new epoch follow in the same
    /// entry.
    fn check_claim(&self, latch: LatchNumber, id: &TransactionId, broken: &mut Broken) {
        let red = self.past.red(latch).map(|r| &self.past.reds[r]);
        broken.unless(red.is_some_and(|r| !r.claimed), Rule::I36);
        let latch_before = self.before.latches.get(&latch);
        broken.unless(latch_before.is_some_and(|l| l.state == LatchState::Pending), Rule::I36);
        let attempt = latch_before.and_then(|l| l.attempt.as_ref());
        let is_valid = attempt.is_some_and(|a| a.prepared == Some(*id) && self.is_valid(a));
        broken.unless(is_valid, Rule::I35);
        let ordered = match self.events {
            [
                Event::LatchCommitting { .. },
                Event::SafetyCommitted { marker },
                Event::EpochPublished { .. },
                effects @ ..,
            ] => {
                let negative = |e: &Event| {
                    matches!(
                        e,
                        Event::GrantDemoted { .. }
                            | Event::GrantRevoked { .. }
                            | Event::Aborted { .. }
                            | Event::RollbackOrdered { .. }
                    )
                };
                marker.transaction_id == *id && marker.latch_epoch == latch && effects.iter().all(negative)
            }
            _ => false,
        };
        broken.unless(ordered, Rule::I36);
    }

    fn check_marker(&self, marker: &SafetyMarker, broken: &mut Broken) {
        let alone = marker.transaction_variant == TransactionVariant::SafetyKernel
            && marker.positive_authority_decision_forbidden
            && !self.events.iter().any(|e| matches!(e, Event::Committed { .. } | Event::Prepared { .. }));
        broken.unless(alone, Rule::I29);
        let latch = self.before.latches.get(&marker.latch_epoch);
        let same_mandate = latch.is_some_and(|l| l.receipt.mandate == marker.mandate);
        broken.unless(same_mandate, Rule::I31);
    }

    /// Only its own stop ends a latch. A latch leaves the state once it is terminal and
    /// acknowledged. Its scope stays frozen until a reset.
    pub(super) fn latches(&self, broken: &mut Broken) {
        for (number, latch) in &self.before.latches {
            let holds = match (latch.state, self.after.latches.get(number).map(|l| l.state)) {
                (LatchState::Terminal(_), None) => {
                    let closed = |e: &Event| matches!(e, Event::OutboxAcknowledged { latch: n, .. } if n == number);
                    self.events.iter().any(closed)
                }
                (old, Some(new)) if old == new => true,
                (LatchState::Pending, Some(LatchState::Committing(_))) => true,
                (LatchState::Committing(claimed_by), Some(LatchState::Terminal(ended_by))) => claimed_by == ended_by,
                _ => false,
            };
            broken.unless(holds, Rule::I35);
        }
        let removed_grounds = self.before.stops.keys().filter(|n| !self.after.stops.contains_key(n));
        let mut reset_grounds = self.events.iter().filter_map(|e| match e {
            Event::StopsReset { stops: grounds } => Some(grounds),
            _ => None,
        });
        let reset_grounds = reset_grounds.next().cloned().unwrap_or_default();
        broken.unless(removed_grounds.eq(reset_grounds.iter()), Rule::Whole);
        if let Move::Red(first, last) = self.step {
            let mut latched = self.past.reds.clone();
            for event in self.events {
                if let Event::RedLatched { receipt, .. } = event
                    && let Some(red) = red_index(receipt).and_then(|n| latched.get_mut(n))
                {
                    red.latch = Some(receipt.latch_epoch);
                }
            }
            let all = latched[*first..=*last].iter().all(|r| r.latch.is_some());
            broken.unless(all, Rule::I32);
        }
    }
}
