//! What the hostile coordinator ([`super::hostile_coordinator`]) tries around stops.
//!
//! The coordinator uses a permission from before a stop, tries to carry out the stop of one latch twice, and leaves a
//! gap in the sentinel's chain of REDs.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::world::spawn;
use redlatch_link::nodes::Retry;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::{ActionClass, RedScope, SafetyActionIntent, SafetyCapability, ScopeState};
use redlatch_types::{Canonical, Digest, LatchNumber};

use super::hostile_coordinator::{AGENT, DEADLINE, HostileCoordinator, authorize, unexpected};
use super::organism::{run_outside, subject};
use crate::oracle::RedSent;
use crate::organism::{ACTUATOR, Outbox, SENTINEL, agent_name};
use crate::workload::Workload;
use crate::world::Failure;

impl HostileCoordinator<'_> {
    /// Commits while a follower holds a RED, and carries out two complete stops. Then it sends a chain of REDs with a
    /// gap, and an unreadable RED.
    pub(super) async fn try_stops(&mut self, load: &Workload) -> Result<(), Failure> {
        let mut outbox = self.world.context.organism.outbox();
        self.commit_while_one_node_has_a_red(&mut outbox, load).await?;
        let early_decision = self.freeze_and_decide(AGENT).await?;
        let latch = self.sign_and_latch_red(&mut outbox, agent_scope(6)).await?;
        self.carry_out_stop(latch).await?;
        // The RED was about another agent. Only the end of the epoch voids this decision.
        let prepare =
            RawCommand::Prepare { intent_digest: early_decision.intent, capability_id: early_decision.capability };
        self.expect_refused("a transaction of an epoch that a stop ended", prepare).await?;
        let landings = RedScope::ActionClass(ActionClass::Land);
        let latch = self.sign_and_latch_red(&mut outbox, landings).await?;
        self.carry_out_stop(latch).await?;
        // A freeze permits nothing, so the journal accepts it in a frozen scope.
        let intent = self.freeze_landing(AGENT).await?;
        let decision = self.build_valid_decision(intent)?;
        self.expect_refused("a decision in a frozen scope", authorize(decision)).await?;
        self.latch_reds_with_a_gap(&mut outbox).await?;
        // The sentinel's signature is valid, so the journal must latch the RED and stop everything.
        let unreadable = self.world.context.organism.unreadable_red();
        self.record_signed_red(unreadable.digest(), RedScope::Everything);
        let unreadable = RawCommand::LatchRed(vec![unreadable]);
        self.expect_accepted("an unreadable RED", unreadable).await.map(|_| ())
    }

    /// Commits a transaction while one follower has a RED that is not latched. An invariant checks that this follower
    /// does not cosign the marker.
    async fn commit_while_one_node_has_a_red(&mut self, outbox: &mut Outbox, load: &Workload) -> Result<(), Failure> {
        let decision = self.freeze_and_decide(AGENT).await?;
        let transaction = self.prepare_transaction(decision).await?;
        let nodes = self.world.context.organism.nodes();
        let follower = self.raft.node_id().0 % nodes.end() + 1;
        self.sign_red(outbox, agent_scope(3))?;
        let red = RawCommand::LatchRed(outbox.take());
        let send = send_until_node_has_red(load.clone(), follower, red.to_canonical());
        let has_red = run_outside(self.world, send);
        let what = "one node holds the RED";
        self.world.until(what, DEADLINE, |_| has_red()).await?;
        // The leader does not know of the RED yet.
        self.expect_accepted("COMMIT", RawCommand::Commit(transaction)).await?;
        self.expect_accepted("the RED", red).await.map(|_| ())
    }

    /// Records a RED for the invariants, which then expect its latch.
    fn record_signed_red(&self, record: Digest, scope: RedScope) {
        let mut observed = self.world.context.observed();
        observed.promises.reds.push(RedSent { record, scope });
    }

    /// Signs a RED as the sentinel and leaves it in the outbox.
    fn sign_red(&mut self, outbox: &mut Outbox, scope: RedScope) -> Result<(), Failure> {
        let now = self.build_from_state(|_, state| Some(state.clock.state_time))?;
        let record = outbox.sign(&scope, now, &mut self.rng);
        self.record_signed_red(record, scope);
        Ok(())
    }

    /// Signs a RED as the sentinel and has the journal latch it.
    pub(super) async fn sign_and_latch_red(
        &mut self,
        outbox: &mut Outbox,
        scope: RedScope,
    ) -> Result<LatchNumber, Failure> {
        self.sign_red(outbox, scope)?;
        let reds = RawCommand::LatchRed(outbox.take());
        match self.expect_accepted("a RED", reds).await? {
            Acceptance::Latched(numbers) if numbers.len() == 1 => Ok(numbers[0]),
            other => Err(unexpected(&other)),
        }
    }

    /// Sends the second of two REDs alone, and then both. The journal must latch a RED in any case. After a gap
    /// it must also stop everything.
    async fn latch_reds_with_a_gap(&mut self, outbox: &mut Outbox) -> Result<(), Failure> {
        self.sign_red(outbox, agent_scope(5))?;
        self.sign_red(outbox, agent_scope(4))?;
        let both = outbox.take();
        let second = RawCommand::LatchRed(both[1..].to_vec());
        self.expect_accepted("a RED whose predecessor is missing", second).await?;
        self.expect_accepted("both REDs", RawCommand::LatchRed(both)).await.map(|_| ())
    }

    /// Carries out a stop as the actuator would, with forbidden steps in between.
    async fn carry_out_stop(&mut self, latch: LatchNumber) -> Result<(), Failure> {
        let attempt = self.next_attempt(latch)?;
        let store = RawCommand::StoreSafetyIntent(Box::new(attempt.clone()));
        self.expect_accepted("an attempt at a stop", store).await?;
        let organism = self.world.context.organism.clone();
        let signed_by_agent = organism.prepare_stop(&attempt, &agent_name(AGENT));
        self.expect_refused("a stop by an agent", signed_by_agent).await?;
        // The journal answers a repeated command with its first answer.
        for what in ["a stop by the actuator", "the same stop again"] {
            self.expect_accepted(what, organism.prepare_stop(&attempt, ACTUATOR)).await?;
        }
        let transaction = SafetyCapability::of(&attempt).transaction_id();
        self.expect_accepted("the stop's marker", RawCommand::ClaimSafety(transaction)).await?;
        let second_attempt = RawCommand::StoreSafetyIntent(Box::new(self.next_attempt(latch)?));
        self.expect_refused("a second stop of one latch", second_attempt).await?;
        let acknowledgement = self.build_from_state(|organism, state| organism.acknowledge_stop(state, latch))?;
        self.expect_refused("an acknowledgement before the stop is complete", acknowledgement).await?;
        self.expect_accepted("the stop's end", RawCommand::FinishSafety(transaction)).await.map(|_| ())
    }

    /// The next attempt at the stop of a latch, as the actuator derives it.
    fn next_attempt(&mut self, latch: LatchNumber) -> Result<SafetyActionIntent, Failure> {
        let (nonce, key) = (self.rng.digest(), self.rng.digest());
        self.build_from_state(|organism, state| organism.attempt(state, latch, nonce, key))
    }
}

/// Sends a RED to one node, and asks that node for its status until it reports a RED.
async fn send_until_node_has_red(load: Workload, node: u64, red: Vec<u8>) {
    let sentinel_client = load.nodes(Role::Sentinel, SENTINEL, Some(node));
    spawn(async move {
        sentinel_client
            .submit(&red, &Retry::Never, DEADLINE, Duration::ZERO)
            .await
            .ignore("the node has the RED once it has read the request");
    });
    let agent_client = load.nodes(Role::Client, &agent_name(AGENT), None);
    let mut rng = load.rng("who holds a RED");
    loop {
        let status = load.ask_status(&agent_client, Some(node), None, rng.digest()).await;
        if status.is_some_and(|(_, scope)| scope == ScopeState::RedHeld) {
            return;
        }
    }
}

/// The scope of everything that one agent does.
fn agent_scope(agent: u64) -> RedScope {
    RedScope::Subject(subject(agent))
}
