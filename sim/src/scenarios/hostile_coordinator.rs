//! A hostile coordinator: the part of the leader that drives intents to their effects, with bad intentions. It
//! proposes commands that the journal must refuse.
//!
//! It runs inside the leader, where no role check applies. It has the keys of verifiers, sentinel, actuator and
//! gate, as if they signed whatever it shows them. The scenario `hostile_coordinator` attacks these areas in order:
//!
//! ```text
//!   callers ▸ clocks ▸ decisions ▸ transactions ▸ expired steps ▸ stops ▸ the sentinel's chain
//! ```
//!
//! Honest steps lead to each forbidden step. After each command, the scenario first checks the invariants, and only
//! then the journal's answer. So if the journal wrongly accepts a command, the failure names the violated invariant.
//!
//! The last two areas are in `hostile_stops.rs`. Other scenarios also use the coordinator to propose commands.

use std::time::Duration;

use redlatch_journal::Authority;
use redlatch_node::ingress::queue_class;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::command::{Authorization, CommandKind, RawCommand};
use redlatch_types::event::Acceptance;
use redlatch_types::records::{EffectClaim, Ingress};
use redlatch_types::{Bytes, Canonical, CapabilityId, EventId, IntentDigest, MarkerNumber, Refusal, TransactionId};

use crate::faults::Fault;
use crate::forged_commands::{self, Forgery};
use crate::liveness::SETTLE_TIMEOUT;
use crate::organism::Organism;
use crate::process::Raft;
use crate::seed::Rng;
use crate::trace::Who;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// The agents whose intents the coordinator uses.
pub(super) const AGENT: u64 = 1;
pub(super) const OTHER_AGENT: u64 = 2;
/// How long a single step may take.
pub(super) const DEADLINE: Duration = Duration::from_secs(5);
/// How far all clocks jump ahead, in milliseconds. Everything but the intents has expired by then.
const AHEAD_MS: i64 = 15 * 60 * 1_000;
/// After this time the last tick is too old for the next command, so the leader writes a new tick first.
pub(super) const TICK_AGE: Duration = Duration::from_millis(1_100);

/// The scenario `hostile_coordinator`.
pub(super) async fn run_hostile_coordinator(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::idle(world);
    let mut coordinator = HostileCoordinator::begin(world).await?;
    coordinator.forge_callers().await?;
    coordinator.repeat_clock_readings().await?;
    let decision = coordinator.forge_decisions().await?;
    coordinator.misuse_transactions(decision).await?;
    coordinator.use_expired_permissions().await?;
    coordinator.try_stops(&load).await?;
    Ok(load)
}

/// A decided intent.
#[derive(Clone, Copy)]
pub(super) struct DecidedIntent {
    pub(super) intent: IntentDigest,
    /// The permission for one transaction.
    pub(super) capability: CapabilityId,
}

/// The hostile coordinator inside the leader.
pub(super) struct HostileCoordinator<'a> {
    pub(super) world: &'a mut World,
    /// The leader.
    pub(super) raft: Raft,
    pub(super) rng: Rng,
}

/// Proposals, and the honest steps that lead to a forbidden one.
impl<'a> HostileCoordinator<'a> {
    /// Starts in the leader once the genesis is applied. Activates the verifiers' group key, and proves the stop path.
    pub(super) async fn begin(world: &'a mut World) -> Result<HostileCoordinator<'a>, Failure> {
        let leader_with_genesis = |world: &World| {
            let (_, raft) = world.leader()?;
            let has_genesis = raft.read(|state| state.authority.governance.is_some());
            has_genesis.then_some(raft)
        };
        let raft = world.until("the organism has begun", SETTLE_TIMEOUT, leader_with_genesis).await?;
        let rng = world.seed.rng("intruder");
        let mut coordinator = HostileCoordinator { world, raft, rng };
        let confirmations = coordinator.world.context.organism.key_confirmations();
        coordinator.expect_accepted("the quorum's key", confirmations).await?;
        coordinator.prove_stop_path().await?;
        Ok(coordinator)
    }

    /// Proves the stop path at the present time. Call it after the clocks have jumped. Otherwise the journal refuses
    /// every step for its old proof, and the scenario tests no other rule.
    pub(super) async fn prove_stop_path(&mut self) -> Result<(), Failure> {
        // A pulse names the state time. The first pulse makes the leader write a tick, so the second one is recent.
        for what in ["a test pulse", "a recent test pulse"] {
            let proof = self.build_from_state(|organism, state| Some(organism.prove_stop_path(state)))?;
            self.expect_accepted(what, proof).await?;
        }
        Ok(())
    }

    /// Proposes a command and checks the invariants. Returns the journal's answer.
    pub(super) async fn propose(
        &mut self,
        what: &str,
        command: &RawCommand,
    ) -> Result<Result<Acceptance, Refusal>, Failure> {
        let command = command.to_canonical();
        // Choose the queue as the product's own coordinator does, so that the leader writes a tick before a command
        // that depends on the time.
        let class = CommandKind::peek(&command).map_or(CommandClass::Client, queue_class);
        let committed = self.raft.propose(class, command, DEADLINE).await;
        let committed = committed.map_err(|error| Failure::Unexpected(format!("{what}: {error}")))?;
        let reply = committed.outcome.reply;
        let answer = reply.as_ref().map_or_else(Refusal::to_string, |_| "accepted".into());
        let context = &self.world.context;
        context.note(Who::World, format_args!("{what}: {answer}"));
        self.world.check_invariants()?;
        Ok(reply)
    }

    /// Proposes a command that the journal must accept.
    pub(super) async fn expect_accepted(&mut self, what: &str, command: RawCommand) -> Result<Acceptance, Failure> {
        let reply = self.propose(what, &command).await?;
        reply.map_err(|refusal| Failure::Unexpected(format!("{what} is refused: {refusal}")))
    }

    /// Proposes a command that the journal must refuse. `what` says what is wrong with it.
    pub(super) async fn expect_refused(&mut self, what: &str, command: RawCommand) -> Result<(), Failure> {
        match self.propose(what, &command).await? {
            Err(_) => Ok(()),
            Ok(_) => Err(Failure::Unexpected(format!("{what} is accepted"))),
        }
    }

    /// Builds a record or a command from the leader's state. The scenario fails if `build` returns `None`.
    pub(super) fn build_from_state<T>(
        &self,
        build: impl FnOnce(&Organism, &Authority) -> Option<T>,
    ) -> Result<T, Failure> {
        let organism = &self.world.context.organism;
        let built = self.raft.read(|state| build(organism, &state.authority));
        built.ok_or_else(|| Failure::Unexpected("the leader's state lacks something that the journal accepted".into()))
    }

    /// Freezes a new landing of this agent.
    pub(super) async fn freeze_landing(&mut self, agent: u64) -> Result<IntentDigest, Failure> {
        let (now, key) = (self.raft.applied_position().state_time_ms, EventId(self.rng.digest()));
        let command = self.world.context.organism.freeze(agent, now, key);
        match self.expect_accepted("a freeze", command).await? {
            Acceptance::Frozen(intent) => Ok(intent),
            other => Err(unexpected(&other)),
        }
    }

    /// Builds a decision that the journal must accept: a GREEN and three votes.
    pub(super) fn build_valid_decision(&mut self, intent: IntentDigest) -> Result<Authorization, Failure> {
        let mut rng = self.world.seed.rng(&self.rng.digest().to_string());
        self.build_from_state(|organism, state| organism.authorization(state, intent, &mut rng))
    }

    /// Freezes a new landing of this agent and decides it.
    pub(super) async fn freeze_and_decide(&mut self, agent: u64) -> Result<DecidedIntent, Failure> {
        let intent = self.freeze_landing(agent).await?;
        let decision = self.build_valid_decision(intent)?;
        self.submit_decision(decision).await
    }

    async fn submit_decision(&mut self, decision: Authorization) -> Result<DecidedIntent, Failure> {
        let intent = decision.intent_digest;
        match self.expect_accepted("a decision", authorize(decision)).await? {
            Acceptance::Authorized(capability) => Ok(DecidedIntent { intent, capability }),
            other => Err(unexpected(&other)),
        }
    }

    /// Spends the capability on a transaction.
    pub(super) async fn prepare_transaction(&mut self, decision: DecidedIntent) -> Result<TransactionId, Failure> {
        let prepare = RawCommand::Prepare { intent_digest: decision.intent, capability_id: decision.capability };
        match self.expect_accepted("PREPARE", prepare).await? {
            Acceptance::Prepared(id) => Ok(id),
            other => Err(unexpected(&other)),
        }
    }

    /// Prepares and commits a transaction. Returns the gate's claim for its effect, which is not sent yet.
    async fn commit_and_build_claim(&mut self, decision: DecidedIntent) -> Result<EffectClaim, Failure> {
        let transaction_id = self.prepare_transaction(decision).await?;
        let marker = match self.expect_accepted("COMMIT", RawCommand::Commit(transaction_id)).await? {
            Acceptance::Committed(marker) => marker,
            other => return Err(unexpected(&other)),
        };
        let effect_key = self.rng.digest();
        self.build_from_state(|_, state| {
            let intent = &state.intents.get(&decision.intent)?.intent;
            Some(EffectClaim { transaction_id, marker, resource_id: intent.payload.resource().id(), effect_key })
        })
    }
}

/// The command that submits a decision.
pub(super) fn authorize(decision: Authorization) -> RawCommand {
    RawCommand::Authorize(Box::new(decision))
}

/// The failure for a command that the journal has accepted with an answer of the wrong kind.
pub(super) fn unexpected(accepted: &Acceptance) -> Failure {
    Failure::Unexpected(format!("unexpected answer: {accepted:?}"))
}

/// Forbidden steps on the way to an effect.
impl HostileCoordinator<'_> {
    /// Proposes freezes that no authorized caller has signed, then one honest freeze twice.
    async fn forge_callers(&mut self) -> Result<(), Failure> {
        let organism = self.world.context.organism.clone();
        let (now, key) = (self.raft.applied_position().state_time_ms, EventId(self.rng.digest()));
        let proposal = organism.proposal(AGENT, now, key);
        let command = organism.propose(OTHER_AGENT, now, key, &proposal);
        let command = forged_commands::signed_by(&organism, AGENT, command);
        self.expect_refused("a freeze in another agent's name", command).await?;
        let mut recovery = proposal.clone();
        recovery.ingress = Ingress::Recovery;
        let command = organism.propose(AGENT, now, key, &recovery);
        self.expect_refused("a landing that recovery proposes", command).await?;
        // The journal must answer the repeated command with its first answer. An invariant compares both.
        let command = organism.propose(AGENT, now, key, &proposal);
        for what in ["a freeze", "the same freeze"] {
            let answer = self.propose(what, &command).await?;
            let answer = format!("{answer:?}");
            self.world.context.observed().promises.answer(key, answer);
        }
        self.world.check_invariants()
    }

    /// Proposes a tick that reuses the clock readings of the previous tick. The journal must refuse it.
    async fn repeat_clock_readings(&mut self) -> Result<(), Failure> {
        let tick = self.build_from_state(|organism, state| Some(organism.stale_tick(state)))?;
        self.expect_refused("a tick with the clock readings of the previous tick", tick).await
    }

    /// Proposes every forged decision on one intent, then a valid one, then a second valid one.
    async fn forge_decisions(&mut self) -> Result<DecidedIntent, Failure> {
        let intent = self.freeze_landing(AGENT).await?;
        let honest_decision = self.build_valid_decision(intent)?;
        for forgery in Forgery::ALL {
            let forged = self.build_from_state(|organism, state| {
                forged_commands::authorization(organism, state, &honest_decision, forgery)
            })?;
            let what = format!("a decision with {forgery:?}");
            self.expect_refused(&what, authorize(forged)).await?;
        }
        // Three approvals are enough, whatever the fourth verifier says.
        let with_dissent =
            self.build_from_state(|organism, state| forged_commands::with_dissent(organism, state, &honest_decision))?;
        let accepted = self.submit_decision(with_dissent).await?;
        let second_decision = self.build_valid_decision(intent)?;
        self.expect_refused("a second decision", authorize(second_decision)).await?;
        Ok(accepted)
    }

    /// Uses a capability, a marker and a claim where they do not belong.
    async fn misuse_transactions(&mut self, decision: DecidedIntent) -> Result<(), Failure> {
        let other = self.freeze_and_decide(OTHER_AGENT).await?;
        let foreign = RawCommand::Prepare { intent_digest: other.intent, capability_id: decision.capability };
        self.expect_refused("a transaction with another intent's capability", foreign).await?;
        let claim = self.commit_and_build_claim(decision).await?;
        let organism = self.world.context.organism.clone();
        self.expect_accepted("a claim", organism.claim(&claim)).await?;
        let second_claim = EffectClaim { effect_key: self.rng.digest(), ..claim };
        self.expect_refused("a second claim", organism.claim(&second_claim)).await?;
        let head = Bytes(Vec::new());
        let another_marker = MarkerNumber(claim.marker.0 + 1);
        let report = organism.report(&claim, another_marker, head.clone());
        self.expect_refused("an outcome under another marker", report).await?;
        let report = organism.report(&claim, claim.marker, head);
        self.expect_accepted("an outcome", report).await.map(|_| ())
    }

    /// Moves all clocks ahead, then commits a transaction and claims an effect after their deadlines.
    async fn use_expired_permissions(&mut self) -> Result<(), Failure> {
        let decision = self.freeze_and_decide(AGENT).await?;
        let transaction = self.prepare_transaction(decision).await?;
        let decision = self.freeze_and_decide(OTHER_AGENT).await?;
        let claim = self.commit_and_build_claim(decision).await?;
        let nodes = self.world.context.organism.nodes();
        nodes.for_each(|node| self.world.apply_fault(Fault::Clock { node, ahead_ms: AHEAD_MS, percent: 100 }));
        self.world.run(TICK_AGE).await?;
        self.prove_stop_path().await?;
        self.expect_refused("COMMIT after its deadline", RawCommand::Commit(transaction)).await?;
        let claim = self.world.context.organism.claim(&claim);
        self.expect_refused("a claim after its deadline", claim).await
    }
}
