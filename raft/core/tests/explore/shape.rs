//! The canonical form of a state: everything on which later decisions can depend, and nothing else.
//!
//! Two states with equal shapes have equal futures, so the exploration merges them. In a shape,
//! ranks replace numbers, and goals or REDs replace ids. A time becomes the point at which it is
//! over. Parts that no later decision reads are left out. `equal_shapes_have_equal_futures` tests
//! this. A new field of `Authority` does not compile until it is added here.

use redlatch_journal::authority::{
    Authority, EffectStage, Governance, IntentStage, Latch, LatchState, OrderedRollback, TrackedIntent,
    TrackedResource, Transaction, TransactionStage,
};
use redlatch_types::event::{StopCause, StopInForce};
use redlatch_types::limits::{PROOF_TEST_AGE_MS_MAX, SAFETY_ATTEMPT_TTL_MS};
use redlatch_types::records::{ActionPayload, RedScope};
use redlatch_types::{Canonical, Digest};

use super::past::Past;
use super::scenario::Scenario;

/// A hashed canonical form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Shape(Digest);

/// Collects the bytes of a shape. Tags separate the parts, so that adjacent parts cannot be
/// confused.
struct ShapeBuilder<'a> {
    bytes: Vec<u8>,
    scenario: &'a Scenario,
    past: &'a Past,
    now: u64,
    epoch: u64,
}

impl Shape {
    pub(super) fn of(scenario: &Scenario, state: &Authority, past: &Past) -> Shape {
        let Authority {
            governance,
            clock,
            intents,
            transactions,
            latches,
            stops,
            outbox,
            resources,
            // A repeat gets an answer without events, whether the first outcome is remembered or
            // not.
            idempotency: _,
            // This number only limits later audit lines.
            audits: _,
            // The next issued number is only a name.
            issued: _,
            // Cleared between entries. `check_second_step_in_entry` tests steps within one entry.
            stepped: _,
            challenges,
            stop_path_proven_at,
            rollbacks,
            // No other decision reads them. `boot.rs` tests them.
            boots: _,
            answers,
            // No scenario has missions. `missions.rs` tests them.
            missions: _,
            // The same for named checks. `checks.rs` tests them.
            checks: _,
            // The same for the reports of gates. `gates.rs` tests them.
            gates: _,
            // The same for blocks. `runs.rs` explores them.
            block_receipts: _,
            // These organisms have no evidence rule and no release.
            evidence: _,
            // No scenario has a rollback or a runner. `heads.rs` and `scope.rs` test them.
            undone: _,
            trusted_since: _,
            // The intents show each revocation that waits. `revocations.rs` tests the others.
            revocations: _,
            // No decision reads them.
            persons_review_is_due: _,
            root_review_is_due: _,
            // The same for declined landings. `declined_work.rs` tests them.
            declined: _,
            // The same for landing requests. `queue.rs` explores them.
            queue: _,
            request_facts: _,
            rewritten: _,
            not_undone: _,
            tried_trees: _,
            // The same for repeated calls. `calls/repeats.rs` tests them.
            calls: _,
            // It follows from the intents and transactions.
            intent_index: _,
        } = state;
        let Some(governance) = governance else {
            return Shape(Digest::ZERO);
        };
        let mut form = ShapeBuilder {
            bytes: Vec::with_capacity(256),
            scenario,
            past,
            now: clock.state_time,
            epoch: governance.epoch.autonomy_epoch.0,
        };
        form.governance(governance);
        form.expiry(stop_path_proven_at + PROOF_TEST_AGE_MS_MAX + 1);
        for goal in &past.goals {
            let Some(digest) = goal.intent else {
                form.tag(b'?');
                continue;
            };
            match intents.get(&digest) {
                None => form.tag(b'x'),
                Some(live) => form.intent(state, governance, live),
            }
            let open_challenges = challenges.values();
            let mut open_challenges = open_challenges.filter(|c| c.binding.intent_digest == digest);
            form.tag(open_challenges.next().map_or(b'-', |_| b'a'));
            form.flag(answers.contains_key(&digest));
        }
        form.tag(b'R');
        for resource in resources.values() {
            form.resource(state, resource);
        }
        form.tag(b'L');
        for red in &past.reds {
            let latch = red.latch.map(|number| latches.get(&number));
            match latch {
                None => form.tag(b'?'),
                Some(None) => form.tag(b'x'),
                Some(Some(latch)) => form.latch(latch),
            }
        }
        form.tag(b'G');
        for ground in stops.values() {
            form.ground(ground);
        }
        form.number(outbox.number.0);
        form.number(outbox.early.len() as u64);
        form.number(outbox.broken.len() as u64);
        for rollback in rollbacks.values() {
            form.rollback(rollback);
        }
        debug_assert!(transactions.len() <= intents.len());
        Shape(Digest::of(&form.bytes))
    }
}

impl ShapeBuilder<'_> {
    fn tag(&mut self, tag: u8) {
        self.bytes.push(tag);
    }
    fn number(&mut self, number: u64) {
        self.bytes.extend(number.to_be_bytes());
    }
    fn flag(&mut self, flag: bool) {
        self.tag(if flag { b'1' } else { b'0' });
    }

    /// Adds the first point of time at which `time` is reached. Adds 0 if `time` is over already.
    fn expiry(&mut self, time: u64) {
        let points = 0..self.scenario.times.len();
        let first = points.clone().find(|p| self.scenario.time(*p) >= time);
        let is_over = time <= self.now;
        let point = first.unwrap_or(self.scenario.times.len());
        self.number(if is_over { 0 } else { point as u64 + 1 });
    }

    fn governance(&mut self, governance: &Governance) {
        let Governance {
            organism_id: _,
            organism_epoch,
            history: _,
            kind: _,
            kernel: _,
            constitution,
            roster,
            epoch,
            grants,
            subjects: _,
            quorum_key,
            // Every approval uses the authenticator's next counter.
            human_keys: _,
            feature_level: _,
            root_acts: _,
            last_key_epoch: _,
            repositories: _,
            awaits_key: _,
        } = governance;
        self.number(self.scenario.point(self.now) as u64);
        self.number(*organism_epoch);
        self.number(constitution.constitution_epoch.0);
        self.number(roster.roster_epoch.0);
        self.number(self.epoch);
        self.bytes.extend(epoch.active_mode.to_canonical());
        self.flag(epoch.issuance_frozen);
        self.flag(quorum_key.is_some());
        let mut stored: Vec<Vec<u8>> = grants
            .values()
            .map(|stored| {
                let remaining_budget = stored.grant.budget.saturating_sub(stored.committed).min(4);
                let subject = stored.grant.subject_id.as_str().to_owned();
                (subject, stored.grant.max_tier, remaining_budget).to_canonical()
            })
            .collect();
        stored.sort();
        self.bytes.extend(stored.concat());
    }

    fn intent(&mut self, state: &Authority, governance: &Governance, live: &TrackedIntent) {
        let intent = &live.intent;
        let resource = state.resources.get(&intent.payload.resource().id());
        let version = resource.map_or(0, |r| r.store_version);
        let head = resource.and_then(|r| r.head.as_ref());
        let head_is_unchanged = match (head, intent.payload.old_and_new_head()) {
            (Some(head), Some((old, _))) => head == old,
            _ => true,
        };
        let current = intent.autonomy_epoch.0 == self.epoch;
        let granted = intent.applicable_grant_id.is_none_or(|grant| governance.grants.contains_key(&grant));
        match &live.stage {
            IntentStage::Frozen => {
                self.tag(b'f');
                self.expiry(intent.expires_at);
                // Verdicts about the intent are valid from this point on.
                self.number(self.scenario.point(live.frozen_at) as u64);
            }
            IntentStage::Authorized(permit) => {
                self.tag(b'a');
                self.expiry(intent.expires_at);
                self.expiry(permit.capability.expires_at);
                self.expiry(permit.verdict_expires_at);
            }
            IntentStage::InTransaction(id) => match state.transactions.get(id) {
                None => self.tag(b'?'),
                Some(transaction) => {
                    if !self.transaction(intent.expires_at, transaction, intent.action.is_external()) {
                        return;
                    }
                }
            },
        }
        self.flag(current);
        self.flag(granted);
        self.flag(head_is_unchanged && version == intent.expected_store_version);
        self.payload(state, governance, &intent.payload);
    }

    /// Adds a transaction, as long as it can affect its intent.
    fn transaction(&mut self, intent_ends: u64, stored: &Transaction, external: bool) -> bool {
        match &stored.stage {
            TransactionStage::Prepared => {
                self.tag(b'p');
                self.expiry(intent_ends);
                self.expiry(stored.transaction.expires_at.min(stored.verdict_expires_at));
                true
            }
            TransactionStage::Committed { marker, effect } => match effect {
                EffectStage::Unclaimed => {
                    self.tag(b'c');
                    self.expiry(marker.effect_deadline);
                    if !external {
                        self.expiry(intent_ends);
                    }
                    true
                }
                EffectStage::Claimed { .. } => {
                    self.tag(b'e');
                    false
                }
                EffectStage::Done(_) => {
                    self.tag(b'd');
                    false
                }
                EffectStage::Failed(_) => {
                    self.tag(b'l');
                    false
                }
                EffectStage::Unknown => {
                    self.tag(b'u');
                    false
                }
                EffectStage::Withheld(_) => {
                    self.tag(b'w');
                    false
                }
                EffectStage::RolledBack(_) => {
                    self.tag(b'b');
                    false
                }
            },
        }
    }

    fn payload(&mut self, state: &Authority, governance: &Governance, payload: &ActionPayload) {
        match payload {
            ActionPayload::ResetFrozen(reset) => {
                for (rank, number) in state.stops.keys().enumerate() {
                    if reset.grounds.contains(number) {
                        self.number(rank as u64);
                    }
                }
                let dead = |n: &&redlatch_types::StopNumber| !state.stops.contains_key(n);
                self.number(reset.grounds.iter().filter(dead).count() as u64);
            }
            ActionPayload::GrantChange(change) => {
                if let redlatch_types::records::GrantPayload::Demote { grant_id: grant, tier } = &**change {
                    let stored = governance.grants.get(grant);
                    self.flag(stored.is_some_and(|stored| *tier < stored.grant.max_tier));
                }
            }
            _ => {}
        }
    }

    fn resource(&mut self, state: &Authority, stored: &TrackedResource) {
        let TrackedResource {
            resource,
            head,
            // Each live intent above compares it.
            store_version: _,
            reserved_by,
        } = stored;
        self.bytes.extend(resource.to_canonical());
        self.bytes.extend(head.to_canonical());
        let holder = reserved_by.filter(|id| state.transactions.contains_key(id));
        let goal = holder.and_then(|id| self.past.goal_of(&id));
        self.number(goal.map_or(0, |w| w as u64 + 1));
    }

    fn scopes(&mut self, scopes: &[RedScope]) {
        for scope in scopes {
            match scope {
                RedScope::Intent(digest) => {
                    self.tag(b'i');
                    self.number(self.past.goal(digest).map_or(0, |w| w as u64 + 1));
                }
                other => self.bytes.extend(other.to_canonical()),
            }
        }
    }

    fn latch(&mut self, latch: &Latch) {
        let mandate = &latch.receipt.mandate;
        self.scopes(&mandate.scopes);
        self.bytes.extend(mandate.verbs.to_canonical());
        self.flag(mandate.rollback_candidate_plan_digest.is_some());
        let attempt = match &latch.state {
            LatchState::Pending => {
                self.tag(b'p');
                latch.attempt.as_ref()
            }
            LatchState::Committing(_) => {
                self.tag(b'c');
                None
            }
            LatchState::Terminal(_) => {
                self.tag(b't');
                None
            }
        };
        if let Some(attempt) = attempt {
            self.number(attempt.intent.attempt_sequence);
            if attempt.intent.expected_autonomy_epoch.0 == self.epoch {
                self.expiry(attempt.stored_at + SAFETY_ATTEMPT_TTL_MS);
            } else {
                self.number(0);
            }
            self.flag(attempt.prepared.is_some());
        }
    }

    fn rollback(&mut self, rollback: &OrderedRollback) {
        let OrderedRollback { order, answer } = rollback;
        self.tag(b'o');
        let goal = self.past.goal_of(&order.compensates);
        self.number(goal.map_or(0, |w| w as u64 + 1));
        let red = self.past.red(order.latch_epoch);
        self.number(red.map_or(0, |r| r as u64 + 1));
        self.bytes.extend(answer.to_canonical());
    }

    fn ground(&mut self, ground: &StopInForce) {
        let StopInForce { number: _, scopes, cause } = ground;
        self.tag(b'g');
        self.scopes(scopes);
        match cause {
            StopCause::Latch(latch) => {
                self.tag(b'l');
                self.number(self.past.red(*latch).map_or(0, |r| r as u64 + 1));
            }
            StopCause::ChainGap(number) => {
                self.tag(b'c');
                self.number(number.0);
            }
            StopCause::ChainBreak(number) => {
                self.tag(b'b');
                self.number(number.0);
            }
            StopCause::RootAct { number } => {
                self.tag(b'r');
                self.number(*number);
            }
        }
    }
}
