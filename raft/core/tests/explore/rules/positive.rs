//! Rules for positive steps, which lead to an effect, and for the reservation of resources.

use std::collections::BTreeMap;

use redlatch_types::IntentDigest;
use redlatch_types::event::{AuthorizationRecord, DecisionBasis};
use redlatch_types::records::{
    AbortReason, AuthorityVariant, SentinelVerdict, TransactionVariant, VerdictKind, VerifierVote, VoteVerdict,
};

use super::*;

impl AcceptedStep<'_> {
    pub(super) fn positive(&self, event: &Event, broken: &mut Broken) {
        match event {
            Event::Authorized { authorization: body } => self.check_decision(body, broken),
            Event::Prepared { transaction_id: id, transaction } => {
                let digest = transaction.binding.intent_digest;
                self.check_not_stopped(&digest, Rule::I34, broken);
                let stage = self.before.intents.get(&digest).map(|i| &i.stage);
                let Some(IntentStage::Authorized(permit)) = stage else {
                    return broken.unless(false, Rule::I2);
                };
                let now = self.before.clock.state_time;
                let is_valid = now < permit.capability.expires_at && now < permit.verdict_expires_at;
                broken.unless(is_valid, Rule::I14);
                broken.unless(permit.capability.id() == transaction.capability_id, Rule::I2);
                self.check_head(&digest, broken);
                let first = self.past.goals.iter().all(|w| w.transaction != Some(*id));
                broken.unless(first, Rule::Spent);
                let positive = transaction.transaction_variant == TransactionVariant::PositiveAuthority
                    && transaction.capability_kind == permit.decision.authority_kind;
                broken.unless(positive, Rule::I29);
            }
            Event::Committed { marker } => {
                self.check_not_stopped(&marker.intent_digest, Rule::I34, broken);
                self.check_head(&marker.intent_digest, broken);
                let now = self.before.clock.state_time;
                let Some((intent, transaction)) = transaction_with_intent(self.before, &marker.transaction_id) else {
                    return broken.unless(false, Rule::I2);
                };
                broken.unless(transaction.stage == TransactionStage::Prepared, Rule::I2);
                let is_valid = now < transaction.transaction.expires_at && now < transaction.verdict_expires_at;
                broken.unless(is_valid && now < intent.intent.expires_at, Rule::I14);
            }
            Event::EffectClaimed { transaction_id: id, .. } | Event::Activated { transaction_id: id, .. } => {
                self.check_effect(event, id, broken);
            }
            Event::EffectWithheld { transaction_id: id, .. } => {
                let stopped = transaction_with_intent(self.before, id).is_some_and(|(intent, _)| {
                    let stopped = Stopped::is(self.before, &intent.intent);
                    let old = intent.intent.autonomy_epoch.0 != epoch(self.before);
                    stopped.latched || stopped.frozen || old
                });
                broken.unless(stopped, Rule::Ended);
            }
            Event::Aborted { transaction_id: id, reason, .. } => {
                broken.unless(self.abort_reason_holds(id, reason), Rule::Ended);
            }
            Event::Withdrawn { intent_digest: digest, .. } => {
                let stage = self.before.intents.get(digest).map(|i| &i.stage);
                let can_be_withdrawn = match stage {
                    Some(IntentStage::InTransaction(id)) => transaction_with_intent(self.before, id)
                        .is_some_and(|(_, t)| t.stage == TransactionStage::Prepared),
                    Some(_) => true,
                    None => false,
                };
                let mut waiting = self.before.revocations.iter().filter(|it| it.intent == *digest);
                let ends_only_a_revocation = waiting.any(|it| !self.before.has_open_intent(it))
                    && self.after.intents.get(digest).map(|it| &it.stage) == stage;
                broken.unless(can_be_withdrawn || ends_only_a_revocation, Rule::Ended);
            }
            Event::StopsReset { stops: grounds } => self.check_reset(grounds, broken),
            _ => {}
        }
    }

    /// No positive step happens in a stopped scope, under an old epoch, or while a stop might not arrive.
    fn check_not_stopped(&self, digest: &IntentDigest, latched: Rule, broken: &mut Broken) {
        let Some(intent) = self.before.intents.get(digest) else {
            return broken.unless(false, Rule::I2);
        };
        let stopped = Stopped::is(self.before, &intent.intent);
        broken.unless(!stopped.latched, latched);
        broken.unless(!stopped.frozen, Rule::I14);
        let current = intent.intent.autonomy_epoch.0 == epoch(self.before);
        broken.unless(current, Rule::I14);
        broken.unless(is_stop_path_proven(self.before), Rule::Proven);
    }

    /// The resource has not changed since the freeze.
    fn check_head(&self, digest: &IntentDigest, broken: &mut Broken) {
        let intent = self.before.intents.get(digest);
        broken.unless(intent.is_some_and(|i| resource_is_unchanged(self.before, i)), Rule::I27);
    }

    /// Three different verifiers approved the quorum's decision.
    fn check_votes(&self, votes: &[redlatch_types::Envelope], broken: &mut Broken) {
        let approving = votes.iter().filter_map(|vote| {
            let record = VerifierVote::from_canonical(&vote.body.0).ok()?;
            (record.verdict == VoteVerdict::Approve).then_some(vote.key)
        });
        let keys: std::collections::BTreeSet<_> = approving.collect();
        broken.unless(keys.len() >= 3, Rule::L1);
    }

    fn check_decision(&self, body: &AuthorizationRecord, broken: &mut Broken) {
        let digest = body.decision.binding.intent_digest;
        self.check_not_stopped(&digest, Rule::I15, broken);
        let Some(live) = self.before.intents.get(&digest) else {
            return;
        };
        broken.unless(live.stage == IntentStage::Frozen, Rule::I33);
        let past = self.past.goal(&digest).map(|w| &self.past.goals[w]);
        broken.unless(past.is_some_and(|w| w.capability.is_none()), Rule::I33);
        let now = self.before.clock.state_time;
        broken.unless(now < live.intent.expires_at, Rule::I14);

        let kind = match &body.basis {
            DecisionBasis::Quorum(basis) => {
                self.check_votes(&basis.votes, broken);
                AuthorityVariant::AgentQuorum
            }
            DecisionBasis::Human { approvals, .. } => {
                broken.unless(!approvals.is_empty(), Rule::Approved);
                AuthorityVariant::Human
            }
            DecisionBasis::Policy { .. } => AuthorityVariant::Policy,
        };
        let frozen = live.intent.required_authority_variant;
        let variants = [kind, body.decision.authority_kind, body.capability.capability_kind];
        broken.unless(variants.iter().all(|k| *k == frozen), Rule::I25);

        let sentinel = self.before.governance.as_ref().map(|g| g.roster.sentinel.key);
        let green = SentinelVerdict::from_canonical(&body.green.body.0);
        let valid = green.is_ok_and(|green| {
            green.verdict == VerdictKind::Green
                && green.intent_digest == digest
                && green.autonomy_epoch.0 == epoch(self.before)
                && green.issued_at >= live.frozen_at
                && now < green.expires_at
        });
        broken.unless(valid && sentinel == Some(body.green.key), Rule::I22);
    }

    /// Checks a claim or an activation. Both start the effect of a committed transaction.
    fn check_effect(&self, event: &Event, id: &TransactionId, broken: &mut Broken) {
        let Some((intent, transaction)) = transaction_with_intent(self.before, id) else {
            return broken.unless(false, Rule::I2);
        };
        self.check_not_stopped(&intent.intent.digest(), Rule::I34, broken);
        let TransactionStage::Committed { marker, effect } = &transaction.stage else {
            return broken.unless(false, Rule::I2);
        };
        broken.unless(*effect == EffectStage::Unclaimed, Rule::Executor);
        let now = self.before.clock.state_time;
        broken.unless(now < marker.effect_deadline, Rule::Executor);
        let external = matches!(event, Event::EffectClaimed { .. });
        broken.unless(intent.intent.action.is_external() == external, Rule::I2);
        if let Event::EffectClaimed { envelope, .. } = event {
            let governance = self.before.governance.as_ref();
            let signer = governance.and_then(|g| g.subject_by_key(&envelope.key));
            let executor = intent.intent.executor_subject_id.as_ref();
            let is_executor = signer.is_some_and(|s| Some(&s.subject_id) == executor);
            broken.unless(is_executor, Rule::Executor);
        }
    }

    /// Whether the reason of an abort is true in the state.
    fn abort_reason_holds(&self, id: &TransactionId, reason: &AbortReason) -> bool {
        let Some((intent, transaction)) = transaction_with_intent(self.before, id) else {
            return false;
        };
        let stopped = Stopped::is(self.before, &intent.intent);
        let now = self.before.clock.state_time;
        transaction.stage == TransactionStage::Prepared
            && match reason {
                AbortReason::RedLatched => stopped.latched,
                AbortReason::Frozen => stopped.frozen,
                AbortReason::EpochFenced => intent.intent.autonomy_epoch.0 != epoch(self.before),
                AbortReason::Expired => {
                    let ends = transaction.transaction.expires_at.min(transaction.verdict_expires_at);
                    now >= ends.min(intent.intent.expires_at)
                }
                AbortReason::StaleHead => !resource_is_unchanged(self.before, intent),
                AbortReason::Withdrawn | AbortReason::GrantEnded => false,
            }
    }

    /// After a reset the grants in its scope are at tier A0, and no ground of this scope remains.
    fn check_reset(&self, grounds: &[redlatch_types::StopNumber], broken: &mut Broken) {
        let reset = ResetPayload { grounds: grounds.to_vec(), cause: redlatch_types::records::Text::default() };
        broken.unless(names_all_grounds(self.before, &reset), Rule::Whole);
        let scopes: Vec<&RedScope> =
            grounds.iter().filter_map(|n| self.before.stops.get(n)).flat_map(|g| &g.scopes).collect();
        let governance = self.after.governance.as_ref();
        let lowered = governance.is_some_and(|g| {
            g.grants.values().all(|stored| {
                let in_scope = scopes.iter().any(|scope| match scope {
                    RedScope::Everything => true,
                    RedScope::Subject(subject) => *subject == stored.grant.subject_id,
                    RedScope::ActionClass(class) => stored.grant.action_classes.contains(class),
                    RedScope::Repository(name) => stored.grant.reaches_into(name),
                    RedScope::Intent(_) | RedScope::Mission(_) => false,
                });
                !in_scope || stored.grant.max_tier == redlatch_types::records::Tier::A0
            })
        });
        broken.unless(lowered, Rule::Whole);
    }

    /// At most one transaction holds a resource: a live preparation, or an effect that may be
    /// visible outside.
    pub(super) fn reservations(&self, broken: &mut Broken) {
        let state = self.after;
        let now = state.clock.state_time;
        let mut holders: BTreeMap<_, u32> = BTreeMap::new();
        for id in state.transactions.keys() {
            let Some((intent, transaction)) = transaction_with_intent(state, id) else {
                continue;
            };
            let holds = match &transaction.stage {
                TransactionStage::Prepared => {
                    let stopped = Stopped::is(state, &intent.intent);
                    let ends = transaction.transaction.expires_at;
                    let is_valid = now < ends.min(transaction.verdict_expires_at)
                        && now < intent.intent.expires_at
                        && intent.intent.autonomy_epoch.0 == epoch(state);
                    is_valid && !stopped.latched && !stopped.frozen && resource_is_unchanged(state, intent)
                }
                TransactionStage::Committed { marker, effect } => match effect {
                    EffectStage::Unclaimed => {
                        let current = intent.intent.autonomy_epoch.0 == epoch(state);
                        current && now < marker.effect_deadline
                    }
                    EffectStage::Claimed { .. } | EffectStage::Unknown => true,
                    _ => false,
                },
            };
            if holds {
                *holders.entry(intent.intent.payload.resource().id()).or_default() += 1;
            }
        }
        broken.unless(holders.values().all(|n| *n <= 1), Rule::Reserved);
    }
}

/// Whether the resource has the version and the head that the intent expects.
fn resource_is_unchanged(state: &Authority, intent: &TrackedIntent) -> bool {
    let resource = state.resources.get(&intent.intent.payload.resource().id());
    let version = resource.map_or(0, |r| r.store_version);
    version == intent.intent.expected_store_version
}
