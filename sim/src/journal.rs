//! Collects what the leaves of the journal say about decisions, effects and stops, in the detail that the invariants
//! need. `RunObservations` passes each new leaf to `Journal::take`.
//!
//! [`redlatch_promises::steps`] describes the steps of an intent. Signers are identified by the keys that the leaves enrol.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_gate::rules::binding::RequestedMove;
use redlatch_promises::acts::ActTracker;
use redlatch_promises::branches::BranchTracker;
pub use redlatch_promises::steps::IntentStep;
use redlatch_types::event::{AuthorizationRecord, DecisionBasis, Event, Origination, RedArrival};
use redlatch_types::records::{
    ActionProposal, AuthorityVariant, CallPayload, CheckRule, ClientIdentity, ClockReading, CommandHeader,
    EffectOutcome, GateReceipt, Ingress, Intent, MissionEventRecord, OutcomeKind, QuorumDecision, RatificationLabel,
    RedScope, Roster, SentinelVerdict, VerdictKind, VerifierVote, VoteVerdict,
};
use redlatch_types::{
    AutonomyEpoch, Canonical, Digest, Envelope, FailureDomain, IntentDigest, LatchNumber, MarkerNumber, NodeId,
    PublicKey, SubjectId, TickNumber, TransactionId, VerifierId,
};

use crate::evidence::Evidence;
use crate::persons::Persons;
use crate::replacement::Replacements;
use crate::requests::Requests;
use crate::revocations::Revocations;

/// What a key was enrolled for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRole {
    /// A verifier, with its failure domain.
    Verifier(VerifierId, FailureDomain),
    /// The sentinel.
    Sentinel,
    /// The actuator.
    Actuator,
    /// A client.
    Client(SubjectId),
}

/// A request to freeze an intent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FreezeRequest {
    /// The caller, as the leaf names it and as the signed command names it. If both agree, the set has one element.
    pub named: BTreeSet<SubjectId>,
    /// The key that signed the request.
    pub key: PublicKey,
    /// The channel over which the request came.
    pub ingress: Option<Ingress>,
}

/// A vote in a leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoteCast {
    /// The key that signed the vote.
    pub key: PublicKey,
    /// The intent.
    pub intent: IntentDigest,
    /// Whether it approves.
    pub approves: bool,
    /// Digest of the signed vote.
    pub digest: Digest,
}

/// What a decision rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecisionSeen {
    /// The intent.
    pub intent: IntentDigest,
    /// Who decided, according to the evidence in the leaf.
    pub by: AuthorityVariant,
    /// Who had to decide, according to the frozen intent. `None` if its freeze was not seen.
    pub asked: Option<AuthorityVariant>,
    /// Who decided, according to the two labels in the leaf. A wrong label would mislead auditors.
    pub label: (AuthorityVariant, RatificationLabel),
    /// Signer, intent and issue time of the GREEN. The time is state time in milliseconds. `None` if the
    /// verdict is not a GREEN.
    pub green: Option<(PublicKey, IntentDigest, u64)>,
    /// The votes in the leaf. Empty if people or a policy decided.
    pub votes: Vec<VoteCast>,
    /// The digests of the sealed votes that may count.
    pub seal_list: BTreeSet<Digest>,
    /// The votes that the quorum's signed record counts.
    pub counted: BTreeSet<Digest>,
}

/// An intent that moves a ref.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Landing {
    /// The ref with its old and its new value.
    pub wanted: RequestedMove,
    /// Whether the intent is committed.
    pub is_committed: bool,
}

/// The outcome of an effect or of its rollback, as the executor reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedOutcome {
    /// The intent.
    pub intent: IntentDigest,
    /// The outcome.
    pub outcome: OutcomeKind,
    /// Whether the report is about the rollback.
    pub is_rollback: bool,
}

/// A tick, and when each of its clock readings was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tick {
    /// The tick's number.
    pub number: TickNumber,
    /// By node: the tick after which the node read its clock.
    pub read_after: BTreeMap<NodeId, TickNumber>,
}

/// A number that the journal has issued. Permissions and stops name these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Issued {
    /// The number of a tick.
    Tick(TickNumber),
    /// The number of a marker.
    Marker(MarkerNumber),
    /// The number of a latch.
    Latch(LatchNumber),
}

/// A step of a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// A RED was latched.
    Latched {
        /// Whether the RED followed its predecessor in the sentinel's chain.
        in_order: bool,
        /// Whether its mandate stops everything.
        everything: bool,
    },
    /// An attempt at the stop of this latch was stored.
    Attempted(LatchNumber),
    /// The stop was prepared with a signature by this key.
    Prepared(TransactionId, PublicKey),
    /// The stop's marker: its latch, the epoch that it ends, and whether the marker forbids a positive decision
    /// for the stop.
    Committed(LatchNumber, AutonomyEpoch, bool),
    /// This autonomy epoch took effect.
    Published(AutonomyEpoch),
    /// The stop of this latch is complete.
    Ended(LatchNumber),
    /// The sentinel acknowledged the end of this latch's stop.
    Closed(LatchNumber),
}

/// A summary of the leaves so far. In each map with a `u64` key, that key is the position of the leaf.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    /// Steps of intents towards their effects.
    pub intent_steps: BTreeMap<u64, IntentStep>,
    /// Decisions.
    pub decisions: BTreeMap<u64, DecisionSeen>,
    /// Whether the genesis has the class "one server". This never changes, because no scenario adds servers to it.
    pub is_on_one_server: bool,
    /// Steps of stops.
    pub stops: BTreeMap<u64, Stop>,
    /// Requests to freeze an intent.
    pub freeze_requests: BTreeMap<u64, FreezeRequest>,
    /// State time from this position on, in milliseconds.
    pub clock: BTreeMap<u64, u64>,
    /// Ticks.
    pub ticks: BTreeMap<u64, Tick>,
    /// Landings, by intent.
    pub landings: BTreeMap<IntentDigest, Landing>,
    /// Guarded calls, by intent.
    pub calls: BTreeMap<IntentDigest, CallPayload>,
    /// Outcomes that executors reported.
    pub reported: BTreeMap<u64, ReportedOutcome>,
    /// Transactions that undo an effect.
    pub rollbacks: BTreeSet<TransactionId>,
    /// By intent: the autonomy epoch at its freeze.
    pub epochs: BTreeMap<IntentDigest, AutonomyEpoch>,
    /// By intent: who must decide it.
    pub variants: BTreeMap<IntentDigest, AuthorityVariant>,
    /// By key: what it was enrolled for.
    pub key_roles: BTreeMap<PublicKey, KeyRole>,
    /// By transaction: its intent.
    pub transactions: BTreeMap<TransactionId, IntentDigest>,
    /// The events that permit or advance something, and that a stop must therefore prevent.
    pub acts: ActTracker,
    /// The tips of the protected branches, and the commits that were rolled back.
    pub heads: BranchTracker,
    /// Persons and their answers.
    pub persons: Persons,
    /// Landing requests.
    pub requests: Requests,
    pub(crate) evidence: Evidence,
    pub(crate) replacements: Replacements,
    /// Revocations, and the proposals of stopped subjects.
    pub(crate) revocations: Revocations,
    /// Events of missions.
    pub missions: BTreeMap<u64, MissionEventRecord>,
    /// Numbers that the journal has issued.
    pub issued: BTreeMap<u64, Issued>,
    /// By key of a revoked client: the position of the revocation.
    pub revoked: BTreeMap<PublicKey, u64>,
    /// Subjects at their admission.
    pub admitted: BTreeMap<u64, ClientIdentity>,
    /// Each new roster. The flag says whether it came with a decision: the activation of an approved change, an
    /// act of the root, or the return of a node.
    pub rosters: BTreeMap<u64, (Roster, bool)>,
    /// Each check that a frozen landing needs, with position and intent.
    pub required_checks: Vec<(u64, Intent, CheckRule)>,
    /// Receipts of named checks, each with the digest by which an intent cites it as evidence.
    pub check_results: BTreeMap<u64, (Digest, GateReceipt)>,
    /// Positions of frozen landings that expect versions of the blocks that differ from the constitution's.
    pub stale_landings: Vec<u64>,
    /// The boundary version and the contract version of the last constitution's blocks. `None` without blocks.
    block_versions: Option<(u64, u64)>,
    /// The named checks of the last constitution. Every simulated commit touches every block, so a
    /// landing needs all checks that cover its branch.
    checks: Vec<CheckRule>,
    /// Position of the last activation.
    activated_at: Option<u64>,
}

impl Journal {
    /// Records a leaf. Call it once for each position, when the first node writes that leaf.
    pub fn take(&mut self, position: u64, event: &Event) {
        self.acts.take(position, event);
        self.heads.take(position, event);
        self.persons.take(position, event);
        self.requests.take(position, event, &self.transactions);
        self.evidence.take(position, event);
        self.replacements.take(position, event);
        self.revocations.take(position, event);
        self.take_members(position, event);
        self.take_checks(position, event);
        let intent_step = IntentStep::of(event, &self.transactions);
        self.intent_steps.extend(intent_step.map(|intent_step| (position, intent_step)));
        self.stops.extend(stop_step(event).map(|stop_step| (position, stop_step)));
        self.issued.extend(issued(event).map(|issued| (position, issued)));
        match event {
            Event::Bootstrapped { genesis, .. } => {
                self.clock.insert(position, genesis.created_at);
                self.is_on_one_server = genesis.kernel.is_one_server();
                self.enrol(&genesis.roster);
                for subject in &genesis.subjects {
                    self.enrol_client(position, subject);
                }
            }
            Event::Ticked { tick: number, state_time: time, readings } => {
                self.clock.insert(position, *time);
                let read_after = readings.iter().filter_map(clock_reading).collect();
                self.ticks.insert(position, Tick { number: *number, read_after });
            }
            Event::RosterChanged { roster } => self.enrol(roster),
            Event::RootActed { act, .. } => self.enrol(&act.roster),
            Event::SubjectChanged { subject } => self.enrol_client(position, subject),
            Event::Frozen { digest, intent, origination: origin, .. } => {
                self.epochs.insert(*digest, intent.autonomy_epoch);
                self.variants.insert(*digest, intent.required_authority_variant);
                self.landings.extend(landing(intent).map(|it| (*digest, it)));
                self.calls.extend(intent.payload.call().map(|it| (*digest, it.clone())));
                self.freeze_requests.extend(origin.as_ref().map(|it| (position, freeze_request(it))));
            }
            Event::Prepared { transaction_id: id, transaction } => {
                self.transactions.insert(*id, transaction.binding.intent_digest);
            }
            Event::Committed { marker } => {
                if let Some(landing) = self.landings.get_mut(&marker.intent_digest) {
                    landing.is_committed = true;
                }
            }
            Event::RollbackOrdered { order } => {
                self.transactions.insert(order.transaction_id, order.intent_digest);
                self.rollbacks.insert(order.transaction_id);
            }
            Event::EffectReported { transaction_id: id, envelope: outcome, .. } => {
                let reported = self.reported(id, outcome);
                self.reported.extend(reported.map(|reported| (position, reported)));
            }
            Event::Mission { record: event } => _ = self.missions.insert(position, (**event).clone()),
            Event::Authorized { authorization: authorized } => {
                let intent = authorized.decision.binding.intent_digest;
                let asked = self.variants.get(&intent).copied();
                self.decisions.insert(position, decision(authorized, asked));
            }
            _ => {}
        }
    }

    /// State time at a position, in milliseconds.
    pub fn time_at(&self, position: u64) -> u64 {
        let before = self.clock.range(..=position).next_back();
        before.map_or(0, |(_, time)| *time)
    }

    fn reported(&self, transaction: &TransactionId, outcome: &Envelope) -> Option<ReportedOutcome> {
        let record = EffectOutcome::from_canonical(&outcome.body.0).ok()?;
        Some(ReportedOutcome {
            intent: self.transactions.get(transaction).copied()?,
            outcome: record.outcome,
            is_rollback: self.rollbacks.contains(transaction),
        })
    }

    fn enrol(&mut self, roster: &Roster) {
        for verifier in &roster.verifiers {
            let role = KeyRole::Verifier(verifier.verifier_id.clone(), verifier.failure_domain.clone());
            self.key_roles.insert(verifier.vote_key, role);
        }
        self.key_roles.insert(roster.sentinel.key, KeyRole::Sentinel);
        self.key_roles.insert(roster.actuator.key, KeyRole::Actuator);
    }

    /// Records activations, admitted subjects and new rosters.
    fn take_members(&mut self, position: u64, event: &Event) {
        let mut add_roster = |roster: &Roster, is_decided| {
            self.rosters.insert(position, (roster.clone(), is_decided));
        };
        match event {
            Event::Activated { .. } => self.activated_at = Some(position),
            Event::SubjectChanged { subject } if subject.admission.is_some() => {
                self.admitted.insert(position, (**subject).clone());
            }
            // A decided change of the roster comes directly after the leaf of its activation.
            Event::RosterChanged { roster } => add_roster(roster, self.activated_at == position.checked_sub(1)),
            Event::NodeRejoined { roster, .. } => add_roster(roster, true),
            Event::RootActed { act, .. } => add_roster(&act.roster, true),
            _ => {}
        }
    }

    /// Records the constitution's checks, their results, and the checks that each frozen landing needs.
    fn take_checks(&mut self, position: u64, event: &Event) {
        match event {
            Event::ConstitutionAmended { constitution } => {
                self.checks = constitution.all_checks().cloned().collect();
                self.block_versions =
                    constitution.blocks.first().map(|block| constitution.block_versions(&block.branch.repository));
            }
            Event::CheckReported { receipt, envelope, .. } => {
                self.check_results.insert(position, (envelope.evidence_digest(), (**receipt).clone()));
            }
            Event::Frozen { intent, .. } => {
                let expected = (intent.expected_boundary_version, intent.expected_contract_version);
                if intent.payload.land().is_some() && self.block_versions.is_some_and(|it| it != expected) {
                    self.stale_landings.push(position);
                }
                let is_required =
                    |check: &&CheckRule| intent.payload.land().is_some_and(|it| check.covers(&it.resource));
                let required = self.checks.iter().filter(is_required);
                self.required_checks.extend(required.map(|check| (position, (**intent).clone(), check.clone())));
            }
            _ => {}
        }
    }

    fn enrol_client(&mut self, position: u64, subject: &ClientIdentity) {
        if subject.revoked_at.is_some() {
            self.revoked.entry(subject.public_key).or_insert(position);
        }
        let client = KeyRole::Client(subject.subject_id.clone());
        self.key_roles.insert(subject.public_key, client);
    }
}

/// The node that made a clock reading, and the tick after which it made the reading.
fn clock_reading(signed: &Envelope) -> Option<(NodeId, TickNumber)> {
    let clock_reading = ClockReading::from_canonical(&signed.body.0).ok()?;
    Some((clock_reading.node_id, clock_reading.previous_tick))
}

/// The move of a ref, if the intent lands a change.
fn landing(intent: &Intent) -> Option<Landing> {
    let land = intent.payload.land()?;
    let wanted =
        RequestedMove { reference: land.resource.reference.clone(), old: land.old.clone(), new: land.new.clone() };
    Some(Landing { wanted, is_committed: false })
}

fn issued(event: &Event) -> Option<Issued> {
    Some(match event {
        Event::Ticked { tick: number, .. } => Issued::Tick(*number),
        Event::Committed { marker } => Issued::Marker(marker.marker),
        Event::SafetyCommitted { marker } => Issued::Marker(marker.marker),
        Event::RedLatched { receipt, .. } => Issued::Latch(receipt.latch_epoch),
        _ => return None,
    })
}

fn stop_step(event: &Event) -> Option<Stop> {
    Some(match event {
        Event::RedLatched { receipt, arrival, .. } => Stop::Latched {
            in_order: *arrival == RedArrival::Next,
            everything: receipt.mandate.scopes.contains(&RedScope::Everything),
        },
        Event::SafetyIntentStored { attempt } => Stop::Attempted(attempt.latch_epoch),
        Event::SafetyPrepared { transaction_id: id, envelope: capability, .. } => Stop::Prepared(*id, capability.key),
        Event::SafetyCommitted { marker } => {
            Stop::Committed(marker.latch_epoch, marker.old_autonomy_epoch, marker.positive_authority_decision_forbidden)
        }
        Event::EpochPublished { record: epoch } => Stop::Published(epoch.autonomy_epoch),
        // A recovery ends every earlier epoch.
        Event::RootActed { .. } => {
            let last = event.recovery()?.last_number;
            Stop::Published(AutonomyEpoch(last).next())
        }
        Event::SafetyTerminal { latch, .. } => Stop::Ended(*latch),
        Event::OutboxAcknowledged { latch, .. } => Stop::Closed(*latch),
        _ => return None,
    })
}

fn freeze_request(origin: &Origination) -> FreezeRequest {
    let proposal = ActionProposal::from_canonical(&origin.payload.0);
    let envelope = origin.envelope.open::<CommandHeader>().ok();
    let signer_name = envelope.map(|it| it.record().actor_id.clone());
    FreezeRequest {
        named: [origin.subject_id.clone()].into_iter().chain(signer_name).collect(),
        key: origin.envelope.key,
        ingress: proposal.ok().map(|it| it.ingress),
    }
}

/// Summarizes a decision. `asked` is the party that had to decide, according to the frozen intent.
fn decision(authorized: &AuthorizationRecord, asked: Option<AuthorityVariant>) -> DecisionSeen {
    let quorum = authorized.quorum();
    let quorum_record = quorum.and_then(|quorum| quorum.decision.open::<QuorumDecision>().ok());
    let counted = quorum_record.iter().flat_map(|it| &it.record().signed_votes_dissents);
    let seals = quorum.iter().flat_map(|it| &it.sheet.seals);
    DecisionSeen {
        intent: authorized.decision.binding.intent_digest,
        by: match &authorized.basis {
            DecisionBasis::Quorum(_) => AuthorityVariant::AgentQuorum,
            DecisionBasis::Human { .. } => AuthorityVariant::Human,
            DecisionBasis::Policy { .. } => AuthorityVariant::Policy,
        },
        asked,
        label: (authorized.decision.authority_kind, authorized.decision.label),
        green: green(&authorized.green),
        votes: authorized.votes().iter().filter_map(vote).collect(),
        seal_list: seals.map(|it| it.seal).collect(),
        counted: counted.map(|it| it.vote_digest).collect(),
    }
}

fn green(envelope: &Envelope) -> Option<(PublicKey, IntentDigest, u64)> {
    let signed = envelope.open::<SentinelVerdict>().ok()?;
    let record = signed.record();
    (record.verdict == VerdictKind::Green).then_some((*signed.key(), record.intent_digest, record.issued_at))
}

fn vote(envelope: &Envelope) -> Option<VoteCast> {
    let signed = envelope.open::<VerifierVote>().ok()?;
    Some(VoteCast {
        key: *signed.key(),
        intent: signed.record().intent_digest,
        approves: signed.record().verdict == VoteVerdict::Approve,
        digest: envelope.digest(),
    })
}

#[cfg(test)]
pub(crate) mod testing {
    //! Builds journals for the tests of invariants.

    use redlatch_types::MissionNumber;
    use redlatch_types::records::{
        ContractSummary, MissionBasis, MissionChange, MissionDisposition, MissionEnd, MissionScope,
    };

    use super::*;
    use crate::observations::RunObservations;

    /// A step whose permissions are the hashes of these words.
    pub(crate) fn intent_step(step: &'static str, intent: &str, consumes: Option<&str>, produces: &str) -> IntentStep {
        let token = |word: &str| Digest::of(word.as_bytes());
        IntentStep {
            step,
            intent: Some(IntentDigest(token(intent))),
            consumes: consumes.map(token),
            produces: token(produces),
            until_ms: 1_000,
        }
    }

    /// A history of these steps, one leaf each.
    pub(crate) fn observed(intent_steps: impl IntoIterator<Item = IntentStep>) -> RunObservations {
        let mut observed = RunObservations::default();
        observed.journal.intent_steps = (0..).zip(intent_steps).collect();
        observed
    }

    /// The proposal of a mission with these steps.
    pub(crate) fn drafted(steps: &[ContractSummary]) -> MissionChange {
        MissionChange::Drafted(Box::new(MissionScope {
            scope_digest: Digest::ZERO,
            steps: steps.to_vec(),
            first_agent: "agent".parse().expect("the name is valid"),
            contacts: Vec::new(),
            budget: 0,
            places: Vec::new(),
            supersedes: None,
        }))
    }

    /// The success of a mission with these proofs.
    pub(crate) fn complete(proofs: Vec<Option<Digest>>) -> MissionChange {
        MissionChange::Closed(Box::new(MissionEnd {
            disposition: MissionDisposition::Complete,
            scope_digest: Digest::ZERO,
            proofs,
            ended_branches: Digest::ZERO,
            open_branches: Vec::new(),
            ended_intents: Vec::new(),
            spent: 0,
            used: Vec::new(),
            carry_forward: Vec::new(),
            end_number: 1,
            ended_at: 0,
            usage: Default::default(),
            waived: None,
        }))
    }

    /// A history of these changes of missions, one leaf each. Each mission numbers its events from 1 on.
    pub(crate) fn missions(changes: impl IntoIterator<Item = (u64, MissionChange)>) -> RunObservations {
        let mut observed = RunObservations::default();
        let mut heads: BTreeMap<u64, u64> = BTreeMap::new();
        for (position, (mission, change)) in (0..).zip(changes) {
            let head = heads.entry(mission).or_default();
            *head += 1;
            let event = MissionEventRecord {
                mission: MissionNumber(mission),
                event_number: *head,
                change,
                basis: MissionBasis::Journal,
            };
            observed.journal.missions.insert(position, event);
        }
        observed
    }
}
