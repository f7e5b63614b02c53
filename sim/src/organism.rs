//! The identities of a run: a development genesis with keys from the seed, and the records that each party
//! signs.
//!
//! All signatures are real. The quorum's group key is a single Ed25519 key here, because the journal sees a
//! group signature as an ordinary Ed25519 signature (RFC 9591). This file only builds commands. Scenarios
//! and the workload send them, often in place of a party whose process does not run.

mod outbox;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use redlatch_journal::authority::Governance;
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_journal::development::{DevParties, DevSubject, genesis_at};
use redlatch_journal::{Authority, founding};
use redlatch_model::settings::NodeSigningKeys;
use redlatch_types::checkpoint::{DeploymentStage, Origin};
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::policy::{NodeKeys, Policy};
use redlatch_types::records::*;
use redlatch_types::*;

use crate::builds::listed_contents;
use crate::policies::RUNNER;
use crate::seed::{Rng, Seed};
pub use outbox::Outbox;

/// The numbers that nodes can have in a simulated world.
pub const NODE_NUMBERS: RangeInclusive<u64> = 1..=16;
/// Number of agents that propose changes.
pub const AGENTS: u64 = 6;

/// The verifiers with their failure domains.
pub const VERIFIERS: [(&str, &str); 4] = [("va", "east"), ("vb", "north"), ("vc", "south"), ("vd", "west")];
/// The repository in which agents land changes.
pub const REPOSITORY: &str = "repo";
/// Name of the gate, which carries out effects outside the journal.
pub const GATE: &str = "gate";
/// Name of the sentinel.
pub const SENTINEL: &str = "sentinel";
/// Name of the actuator.
pub const ACTUATOR: &str = "actuator";
/// Name of the safety officer, an operator who can order stops.
pub const OFFICER: &str = "officer";
/// Name of the person who makes the decisions that need a person.
pub const PERSON: &str = "person";
/// The persons of an organism in which several persons decide.
pub const PERSONS: [&str; 3] = [PERSON, "colleague", "manager"];

/// The genesis of a run, and the seed of all keys.
#[derive(Clone, Debug)]
pub struct Organism {
    pub(crate) seed: Seed,
    /// The genesis record.
    pub genesis: Genesis,
    /// The genesis record, signed by the offline root.
    pub sealed: Envelope,
    /// The organism epoch in force.
    epoch: Arc<AtomicU64>,
}

/// Name of a node.
pub fn node_name(node: u64) -> String {
    format!("n{node}")
}

/// Name of an agent.
pub fn agent_name(agent: u64) -> String {
    format!("agent-{agent}")
}

/// The number of the agent with this name.
pub fn agent_number(name: &str) -> Option<u64> {
    (1..=AGENTS).find(|agent| agent_name(*agent) == name)
}

pub(crate) fn parse_name<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("constant names are valid")
}

fn digest_of(text: &str) -> Digest {
    Digest::of(text.as_bytes())
}

impl Organism {
    /// Creates the organism of a seed with `nodes` nodes and these persons. `created_at` is in milliseconds
    /// since 1970.
    pub fn new(seed: Seed, nodes: u64, persons: &[&str], feature_level: u64, created_at: u64) -> Organism {
        let pinned = |name: &str| {
            PinnedParty::new(parse_name(name), seed.key(name).public_key(), digest_of("builds"), digest_of("policy"))
        };
        let mut subjects: Vec<DevSubject> =
            (1..=AGENTS).map(|agent| subject(seed, &agent_name(agent), ActorKind::Agent)).collect();
        subjects.push(subject(seed, GATE, ActorKind::Gate));
        subjects.push(subject(seed, OFFICER, ActorKind::Operator));
        let humans = persons.iter();
        subjects.extend(humans.map(|name| subject(seed, name, ActorKind::Human)));
        subjects.push(subject(seed, RUNNER, ActorKind::Runner));
        let parties = DevParties {
            organism_name: parse_name("simulated"),
            created_at,
            nonce: seed.bytes("organism"),
            root: seed.key("root").public_key(),
            nodes: (1..=nodes).map(|node| roster_node(seed, node)).collect(),
            verifiers: VERIFIERS.iter().zip(1..).map(|((name, domain), at)| verifier(seed, name, domain, at)).collect(),
            sentinel: pinned(SENTINEL),
            actuator: pinned(ACTUATOR),
            subjects,
            repository: parse_name(REPOSITORY),
            human_keys: persons.iter().map(|name| person_key(seed, name, created_at)).collect(),
        };
        Organism::founded_by(seed, genesis_at(parties, feature_level))
    }

    /// The same parties in the class "one server", where the root lets agents land alone.
    pub fn on_one_server(self) -> Organism {
        Organism::founded_by(self.seed, founding::on_one_server(self.genesis, &[RootAllowance::AgentsAlone]))
    }

    fn founded_by(seed: Seed, genesis: Genesis) -> Organism {
        let sealed = Envelope::sign(genesis.scope(), &seed.key("root"), &genesis);
        let epoch = Arc::new(AtomicU64::new(genesis.scope().organism_epoch));
        Organism { seed, genesis, sealed, epoch }
    }

    /// The scope of every signature: the organism, and the organism epoch in force. It is not the scope of a stop.
    pub fn scope(&self) -> SignatureScope {
        SignatureScope { organism_epoch: self.epoch.load(Ordering::Relaxed), ..self.genesis.scope() }
    }

    /// Makes all later signatures use this organism epoch.
    pub fn begin_epoch(&self, epoch: u64) {
        self.epoch.store(epoch, Ordering::Relaxed);
    }

    /// The organism's id.
    pub fn id(&self) -> OrganismId {
        self.genesis.organism_id()
    }

    /// Numbers of the nodes in the genesis.
    pub fn nodes(&self) -> RangeInclusive<u64> {
        1..=self.genesis.roster.nodes.len() as u64
    }

    /// The three keys of a node.
    pub fn node_keys(&self, node: u64) -> NodeSigningKeys {
        let key = |kind: &str| self.seed.key(&format!("{} {kind}", node_name(node))).into();
        NodeSigningKeys { log: key("log"), cosigner: key("cosigner"), record: key("record") }
    }

    /// The signing key of the party or subject with this name.
    pub fn party_key(&self, name: &str) -> SigningKey {
        self.seed.key(name)
    }

    /// The safety officer's order to stop `scope`. `undo` names the rollback plan if the stop also undoes an
    /// effect.
    pub fn order(&self, scope: RedScope, undo: Option<Digest>, rng: &mut Rng) -> Envelope {
        let order = RaiseOrder {
            order_id: rng.digest(),
            scope,
            verbs: undo.iter().map(|_| NegativeVerb::Rollback).collect(),
            rollback_candidate_plan_digest: undo,
            reason: Text::lossy("simulated"),
        };
        Envelope::sign(self.scope(), &self.seed.key(OFFICER), &order)
    }

    fn origin(&self) -> Origin {
        Origin { stage: DeploymentStage::Development, organism: self.id(), history: 0 }
    }

    /// A trust policy for scenarios without verifiers: it needs a majority of the nodes.
    pub fn nodes_policy(&self) -> Policy {
        let nodes: Vec<NodeKeys> = self.genesis.roster.nodes.iter().map(node_keys).collect();
        let policy = Policy::of_roster(&self.origin(), &nodes, &[]);
        policy.expect("the roster gives a policy")
    }

    /// The organism's trust policy: it needs a majority of the nodes, and three witnesses.
    pub fn policy(&self) -> Policy {
        let policy = Policy::of(&self.origin(), &self.genesis.roster);
        policy.expect("the roster gives a policy")
    }

    /// The command by which all four verifiers confirm the quorum's first key.
    pub fn key_confirmations(&self) -> RawCommand {
        self.activate_key_command(RosterEpoch(1), KeyEpoch(1))
    }

    /// The command by which all four verifiers confirm the quorum's next key. `None` before the genesis is applied.
    pub fn next_key(&self, authority: &Authority) -> Option<RawCommand> {
        let governance = authority.governance.as_ref()?;
        let next = governance.last_key_epoch.next();
        Some(self.activate_key_command(governance.roster.roster_epoch, next))
    }

    fn activate_key_command(&self, roster_epoch: RosterEpoch, quorum_key_epoch: KeyEpoch) -> RawCommand {
        let confirm = |(name, _): &(&str, &str)| {
            let record = KeyConfirmation {
                verifier_id: parse_name(name),
                quorum_key_epoch,
                roster_epoch,
                transcript_digest: digest_of("transcript"),
                group_key: self.seed.key("group").public_key(),
                public_key_package_digest: digest_of("package"),
            };
            Envelope::sign(self.scope(), &self.seed.key(name), &record)
        };
        RawCommand::ActivateQuorumKey(VERIFIERS.iter().map(confirm).collect())
    }

    /// An invalid command for the next tick: its clock readings were made for the previous tick.
    pub fn stale_tick(&self, authority: &Authority) -> RawCommand {
        let clock = &authority.clock;
        let read = |node| {
            let record = ClockReading {
                node_id: NodeId(node),
                roster_epoch: self.genesis.roster.roster_epoch,
                previous_tick: TickNumber(clock.tick.0.saturating_sub(1)),
                clock_ms: clock.state_time,
            };
            let key = self.seed.key(&format!("{} record", node_name(node)));
            Envelope::sign(self.scope(), &key, &record)
        };
        RawCommand::Tick { tick: clock.tick.next(), readings: self.nodes().map(read).collect() }
    }

    /// The sentinel's test pulse, which the actuator has confirmed. It proves that a RED would reach the actuator.
    pub fn prove_stop_path(&self, authority: &Authority) -> RawCommand {
        let scope = self.scope();
        let state_time = authority.clock.state_time;
        let pulse = Envelope::sign(scope, &self.seed.key(SENTINEL), &TestPulse { state_time });
        let pulse_digest = pulse.digest();
        let heard = PulseConfirmation { pulse_digest };
        let heard = Envelope::sign(scope, &self.seed.key(ACTUATOR), &heard);
        RawCommand::ProveStopPath { pulse, confirmation: heard }
    }

    /// Signs a command of an agent. `key` is its idempotency key.
    fn originate(&self, agent: u64, now: u64, key: EventId, payload: &[u8]) -> Envelope {
        self.originate_as(&agent_name(agent), ActorKind::Agent, now, key, payload)
    }

    /// Signs a command of any subject. `key` is its idempotency key.
    pub(crate) fn originate_as(
        &self,
        name: &str,
        actor_kind: ActorKind,
        now: u64,
        key: EventId,
        payload: &[u8],
    ) -> Envelope {
        let record = CommandHeader::new(key, parse_name(name), actor_kind, payload, now, now + 10 * MINUTE_MS);
        Envelope::sign(self.scope(), &self.seed.key(name), &record)
    }

    /// A request to freeze the landing of a new branch. `now` is state time.
    pub fn freeze(&self, agent: u64, now: u64, key: EventId) -> RawCommand {
        self.propose(agent, now, key, &self.proposal(agent, now, key))
    }

    /// A request to freeze a proposal. It adds the contents of a landing.
    pub fn propose(&self, agent: u64, now: u64, key: EventId, proposal: &ActionProposal) -> RawCommand {
        let payload =
            ActionProposal { contents: listed_contents(&proposal.payload), ..proposal.clone() }.to_canonical();
        RawCommand::FreezeIntent { envelope: self.originate(agent, now, key, &payload), payload: Bytes(payload) }
    }

    /// A proposal to land a new branch.
    pub fn proposal(&self, agent: u64, now: u64, key: EventId) -> ActionProposal {
        let payload = ActionPayload::Land(LandPayload {
            resource: GitRef {
                repository: parse_name(REPOSITORY),
                reference: Text::lossy(&format!("refs/heads/{}", &key.to_string()[..16])),
            },
            old: Bytes(Vec::new()),
            new: Bytes(key.0.0[..20].to_vec()),
        });
        ActionProposal {
            applicable_grant_id: Some(self.grant(agent)),
            executor_subject_id: Some(parse_name(GATE)),
            evidence: vec![digest_of("gate receipt")],
            ..ActionProposal::new(
                parse_name(REPOSITORY),
                payload,
                RollbackPlan::MoveRefBack,
                now + 60 * MINUTE_MS,
                10 * MINUTE_MS,
            )
        }
    }

    /// Withdraws an intent.
    pub fn withdraw(&self, agent: u64, now: u64, key: EventId, intent: IntentDigest) -> RawCommand {
        let payload = Withdrawal { intent_digest: intent, reason: Text::lossy("simulated") };
        let payload = payload.to_canonical();
        RawCommand::Withdraw { envelope: self.originate(agent, now, key, &payload), payload: Bytes(payload) }
    }

    /// The gate's claim, which comes before the effect.
    pub fn claim(&self, claim: &EffectClaim) -> RawCommand {
        self.claim_as(GATE, claim)
    }

    /// Like `claim`, but signed by `executor`.
    pub(crate) fn claim_as(&self, executor: &str, claim: &EffectClaim) -> RawCommand {
        RawCommand::ClaimEffect(Envelope::sign(self.scope(), &self.seed.key(executor), claim))
    }

    /// The gate's report that the claimed effect is done, with the head that it observed.
    pub fn report(&self, claim: &EffectClaim, marker: MarkerNumber, head: Bytes) -> RawCommand {
        self.report_as(GATE, claim, marker, head)
    }

    /// Like `report`, but signed by `executor`.
    pub(crate) fn report_as(
        &self,
        executor: &str,
        claim: &EffectClaim,
        marker: MarkerNumber,
        head: Bytes,
    ) -> RawCommand {
        let (scope, gate) = (self.scope(), self.seed.key(executor));
        let outcome = EffectOutcome {
            transaction_id: claim.transaction_id,
            marker,
            claim_digest: Envelope::sign(scope, &gate, claim).digest(),
            outcome: OutcomeKind::Done,
            observed_head: head,
            detail: Text::lossy("simulated"),
            result: None,
        };
        RawCommand::ReportOutcome(Envelope::sign(scope, &gate, &outcome))
    }

    /// The next attempt at a stop, as the actuator derives it. `None` if the latch does not exist.
    pub fn attempt(
        &self,
        authority: &Authority,
        latch: LatchNumber,
        nonce: Digest,
        key: Digest,
    ) -> Option<SafetyActionIntent> {
        let governance = authority.governance.as_ref()?;
        let latch = authority.latches.get(&latch)?;
        let previous = latch.attempt.as_ref().map(|it| &it.intent);
        let rebase = AttemptParameters {
            attempt_sequence: previous.map_or(1, |it| it.attempt_sequence + 1),
            previous_attempt: previous.map(SafetyActionIntent::digest),
            expected_autonomy_epoch: governance.epoch.autonomy_epoch,
            attempt_idempotency_key: key,
            nonce,
        };
        let pin = governance.roster.actuator.pin_digest();
        Some(SafetyActionIntent::derive(&latch.receipt, pin, rebase))
    }

    /// The command by which the actuator prepares a stop, signed with the key of `by`.
    pub fn prepare_stop(&self, attempt: &SafetyActionIntent, by: &str) -> RawCommand {
        let capability = SafetyCapability::of(attempt);
        let (scope, key) = (self.scope(), self.seed.key(by));
        RawCommand::PrepareSafety(Envelope::sign(scope, &key, &capability))
    }

    /// The sentinel's acknowledgement that a stop is complete. `None` if the latch does not exist.
    pub fn acknowledge_stop(&self, authority: &Authority, latch: LatchNumber) -> Option<RawCommand> {
        let key = self.seed.key(SENTINEL);
        let ack = OutboxAck {
            latch,
            outbox_epoch: authority.latches.get(&latch)?.receipt.sentinel_outbox_epoch,
            sentinel_key: key.public_key(),
        };
        let ack = Envelope::sign(authority.scope()?, &key, &ack);
        Some(RawCommand::AcknowledgeOutbox(ack))
    }

    /// A RED of the sentinel with a body that no build can read.
    pub fn unreadable_red(&self) -> Envelope {
        let (scope, key) = (self.scope(), self.seed.key(SENTINEL));
        let body = Bytes(vec![0xa1, 0x01, 0x02]);
        let content = sign::preimage(RedRecord::TYPE, &scope, &Digest::of(&body.0));
        Envelope { scope, key: key.public_key(), signature: key.sign(&content), body }
    }

    fn grant(&self, agent: u64) -> GrantId {
        let name = agent_name(agent);
        let mut grants = self.genesis.grants.iter();
        let grant = grants.find(|grant| grant.subject_id.as_str() == name);
        grant.map(AutonomyGrant::id).expect("the genesis grants every agent")
    }

    /// An honest authorization by GREEN and three votes. `None` if the intent is unknown or the quorum has no
    /// key.
    pub fn authorization(&self, authority: &Authority, intent: IntentDigest, rng: &mut Rng) -> Option<Authorization> {
        let green = self.green(authority, intent, rng)?;
        let approve = |(name, _): &(&str, &str)| self.vote(authority, name, intent, VoteVerdict::Approve);
        let votes: Option<Vec<Envelope>> = VERIFIERS[..3].iter().map(approve).collect();
        self.decision_on_votes(authority, intent, green, votes?)
    }

    /// The sentinel's GREEN for a frozen intent. `None` if the intent is unknown.
    pub fn green(&self, authority: &Authority, intent: IntentDigest, rng: &mut Rng) -> Option<Envelope> {
        let governance = authority.governance.as_ref()?;
        let frozen = &authority.intents.get(&intent)?.intent;
        let now = authority.clock.state_time;
        let green = green(governance, frozen, intent, now, rng);
        let key = self.seed.key(SENTINEL);
        Some(Envelope::sign(governance.scope(), &key, &green))
    }

    /// The quorum's decision on these votes, valid or not. The seal list contains all of them.
    pub fn decision_on_votes(
        &self,
        authority: &Authority,
        intent: IntentDigest,
        green: Envelope,
        votes: Vec<Envelope>,
    ) -> Option<Authorization> {
        let seal_line = |vote: &Envelope| {
            let verifier_id = vote.open::<VerifierVote>().ok()?.record().verifier_id.clone();
            let seal = vote.digest();
            Some(SealLine { verifier_id, seal })
        };
        let seals: Option<Vec<SealLine>> = votes.iter().map(seal_line).collect();
        let mut sheet = SealList { intent_digest: intent, seals: seals? };
        sheet.seals.sort();
        self.decision_with_sheet(authority, intent, green, votes, sheet)
    }

    /// The quorum's decision on these votes with the given seal list, which need not match the votes.
    pub fn decision_with_sheet(
        &self,
        authority: &Authority,
        intent: IntentDigest,
        green: Envelope,
        votes: Vec<Envelope>,
        sheet: SealList,
    ) -> Option<Authorization> {
        let governance = authority.governance.as_ref()?;
        let frozen = &authority.intents.get(&intent)?.intent;
        let decision = decision(governance, frozen, intent, &green, &votes, &sheet)?;
        Some(Authorization { intent_digest: intent, green, votes, decision: self.sign_as_quorum(&decision), sheet })
    }

    /// Signs a decision with the quorum's key.
    pub fn sign_as_quorum(&self, decision: &QuorumDecision) -> Envelope {
        Envelope::sign(self.scope(), &self.seed.key("group"), decision)
    }

    /// A verifier's vote. `None` if the quorum has no key.
    pub fn vote(
        &self,
        authority: &Authority,
        name: &str,
        intent: IntentDigest,
        verdict: VoteVerdict,
    ) -> Option<Envelope> {
        let governance = authority.governance.as_ref()?;
        let vote = VerifierVote {
            intent_digest: intent,
            verifier_id: parse_name(name),
            verdict,
            findings_digest: digest_of(name),
            salt: self.seed.bytes(name),
            roster_epoch: governance.roster.roster_epoch,
            quorum_key_epoch: governance.quorum_key.as_ref()?.epoch,
        };
        Some(Envelope::sign(authority.scope()?, &self.seed.key(name), &vote))
    }
}

fn subject(seed: Seed, name: &str, actor_kind: ActorKind) -> DevSubject {
    DevSubject { subject_id: parse_name(name), actor_kind, public_key: seed.key(name).public_key() }
}

/// A person's authenticator with this signature counter.
pub(crate) fn authenticator(seed: Seed, person: &str, counter: u32) -> SoftAuthenticator {
    // The secret of `PERSON` has a label without the name. A different label would change the runs of all seeds.
    let secret = match person {
        PERSON => seed.bytes("authenticator").0,
        _ => seed.bytes(&format!("authenticator of {person}")).0,
    };
    SoftAuthenticator::ed_dsa(secret, secret[..16].to_vec(), counter)
}

fn person_key(seed: Seed, person: &str, created_at: u64) -> EnrolledKey {
    let enrolled = authenticator(seed, person, 0).enrolled(parse_name(person), created_at);
    enrolled.expect("an Ed25519 key is valid")
}

pub(crate) fn roster_node(seed: Seed, node: u64) -> RosterNode {
    let name = node_name(node);
    let key = |kind: &str| seed.key(&format!("{name} {kind}")).public_key();
    RosterNode {
        node_id: NodeId(node),
        name: parse_name(&name),
        seat: NodeSeat::Voter,
        log_key: key("log"),
        cosigner_key: key("cosigner"),
        record_key: key("record"),
        admission: None,
        joining: None,
    }
}

fn node_keys(node: &RosterNode) -> NodeKeys {
    NodeKeys { label: node.name.to_string(), log: node.log_key, cosigner: node.cosigner_key }
}

fn verifier(seed: Seed, name: &str, domain: &str, identifier: u16) -> RosterVerifier {
    RosterVerifier {
        verifier_id: parse_name(name),
        identifier,
        failure_domain: parse_name(domain),
        vote_key: seed.key(name).public_key(),
        witness_key: seed.key(&format!("{name} witness")).public_key(),
        builds_digest: digest_of("builds"),
        policy_digest: digest_of("policy"),
        admission: None,
    }
}

fn green(governance: &Governance, intent: &Intent, digest: IntentDigest, now: u64, rng: &mut Rng) -> SentinelVerdict {
    SentinelVerdict {
        verdict_id: rng.digest(),
        sentinel_identity_key_binary_policy_digest: governance.roster.sentinel.pin_digest(),
        metric_evidence_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        verdict: VerdictKind::Green,
        intent_digest: digest,
        intent_core_ref: digest,
        intent_canonicalization_version: intent.intent_canonicalization_version,
        constitution_epoch: governance.constitution.constitution_epoch,
        autonomy_epoch: governance.epoch.autonomy_epoch,
        risk_scope_digest: intent.risk_scope_digest,
        candidate_digest: intent.candidate_digest,
        nonce: rng.digest(),
        issued_at: now,
        expires_at: now + 5 * MINUTE_MS,
        reason: None,
    }
}

/// The unsigned record of the quorum's decision on these votes. The first three approving verifiers are its signers.
fn decision(
    governance: &Governance,
    intent: &Intent,
    digest: IntentDigest,
    green: &Envelope,
    votes: &[Envelope],
    sheet: &SealList,
) -> Option<QuorumDecision> {
    let count_vote = |vote: &Envelope| {
        let opened_vote = vote.open::<VerifierVote>().ok()?;
        let content = opened_vote.record();
        let verifier = governance.roster.verifier(&content.verifier_id)?;
        Some(CountedVote {
            verifier_id: content.verifier_id.clone(),
            verdict: content.verdict,
            findings_digest: content.findings_digest,
            failure_domain: verifier.failure_domain.clone(),
            vote_digest: vote.digest(),
        })
    };
    let counted: Option<Vec<CountedVote>> = votes.iter().map(count_vote).collect();
    let mut counted = counted?;
    counted.sort();
    let approvals = counted.iter().filter(|it| it.verdict == VoteVerdict::Approve);
    let signers = approvals.map(|it| it.verifier_id.clone()).take(3);
    let signers = signers.collect();
    let verdict = SentinelVerdict::from_canonical(&green.body.0).ok()?;
    Some(QuorumDecision {
        binding: CommonBindingSet::of(intent, digest),
        executor_subject_id: intent.executor_subject_id.clone()?,
        four_verifier_principals: VERIFIERS.iter().map(|(name, _)| parse_name(name)).collect(),
        unopened_seals: sheet.unopened(&counted),
        signed_votes_dissents: counted,
        sentinel_verdict_digest: green.digest(),
        evidence_rollout_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        quorum_threshold: 3,
        minimum_failure_domains: 3,
        quorum_policy_digest: governance.quorum_policy_digest(),
        independence_spec_digest: governance.constitution.independence_spec.digest(),
        applicable_grant_id: intent.applicable_grant_id?,
        applicable_grant_digest: intent.applicable_grant_digest?,
        seal_sheet_digest: sheet.digest(),
        roster_epoch: governance.roster.roster_epoch,
        quorum_key_epoch: governance.quorum_key.as_ref()?.epoch,
        expires_at: verdict.expires_at,
        signers,
    })
}
