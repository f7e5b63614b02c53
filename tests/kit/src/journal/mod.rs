//! A small organism for tests of the journal: its parties with their keys, its state, and every
//! command that the parties can send.
//!
//! All signatures are real. The quorum's group key is a single Ed25519 key here, because a group
//! signature is an ordinary Ed25519 signature for the journal (RFC 9591).
//!
//! Every world is at [`LATEST_LEVEL`]. Name a lower level only to test the raise, or to compare an old rule with
//! today's. A world proves its stop path by itself, unless a test clears [`World::sends_pulses`].

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::cast_possible_truncation,
    reason = "a world for tests: each file uses another part of it"
)]

use std::sync::OnceLock;

use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_journal::development::{DevParties, DevSubject, genesis_at};
use redlatch_journal::{Authority, CommandOutcome, EntryId, State};
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{LATEST_LEVEL, PROOF_TEST_AGE_MS_MAX};
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;

mod checks;
mod evidence;
mod histories;
mod missions;
mod organism;
mod persons;
mod recovery;
mod releases;
mod runs;
mod stops;
#[allow(unused_imports, reason = "not every user of this world has persons decide or changes the organism")]
pub use {
    checks::*, evidence::*, histories::*, missions::*, organism::*, persons::*, recovery::*, releases::*, runs::*,
    stops::*,
};

pub const START: u64 = 1_800_000_000_000;
pub const MINUTE: u64 = limits::MINUTE_MS;

/// The private key with this number. The constants below give the numbers of the parties.
pub fn key(n: u8) -> SigningKey {
    // Deriving the public key takes as long as signing.
    static KEYS: [OnceLock<SigningKey>; 256] = [const { OnceLock::new() }; 256];
    KEYS[usize::from(n)].get_or_init(|| SigningKey::from_seed([n; 32])).clone()
}
/// The numbered key that has this public key.
pub fn private_key(public_key: &PublicKey) -> SigningKey {
    (0..=u8::MAX).map(key).find(|it| it.public_key() == *public_key).expect("the key must have a number")
}
pub fn id<T: std::str::FromStr>(text: &str) -> T {
    text.parse().ok().expect("the identifier must be valid")
}
pub fn digest(text: &str) -> Digest {
    Digest::of(text.as_bytes())
}
/// The key that only the owner has, offline. It can replace the other parties.
pub const ROOT: u8 = 1;
pub const SENTINEL: u8 = 2;
pub const ACTUATOR: u8 = 3;
/// The key of the verifiers together.
pub const GROUP: u8 = 4;
pub const AGENT: u8 = 10;
pub const OTHER_AGENT: u8 = 11;
/// Executes the landings.
pub const GATE: u8 = 12;
/// Persons. Each has a client key, and a credential whose secret number is 100 higher.
pub const OWNER: u8 = 80;
pub const DEPUTY: u8 = 81;
/// Proposes changes of the organism and approves none.
pub const GOVERNOR: u8 = 82;
/// Name, number of the vote key, and failure domain of each verifier.
pub const VERIFIERS: [(&str, u8, &str); 4] =
    [("va", 20, "east"), ("vb", 21, "north"), ("vc", 22, "south"), ("vd", 23, "west")];
pub const MAIN: &str = "refs/heads/main";
/// The old commit of a landing on a reference that does not exist yet. Other commits are numbers
/// from 1 on.
pub const NO_COMMIT: u8 = 0;

/// Number of the key with which a node signs records.
pub const fn node_key(node: u8) -> u8 {
    120 + node
}

/// The roster's entry for the node with this number.
pub fn roster_node(n: u8, seat: NodeSeat) -> RosterNode {
    RosterNode {
        node_id: NodeId(u64::from(n)),
        name: id(&format!("n{n}")),
        seat,
        log_key: key(100 + n).public_key(),
        cosigner_key: key(110 + n).public_key(),
        record_key: key(node_key(n)).public_key(),
        admission: None,
        joining: None,
    }
}

pub fn learner(n: u8) -> RosterNode {
    roster_node(n, NodeSeat::Learner)
}

pub fn parties() -> DevParties {
    let pinned =
        |name: &str, n: u8| PinnedParty::new(id(name), key(n).public_key(), digest("builds"), digest("policy"));
    let verifiers = VERIFIERS
        .iter()
        .zip(1u16..)
        .map(|((name, n, domain), identifier)| RosterVerifier {
            verifier_id: id(name),
            identifier,
            failure_domain: id(domain),
            vote_key: key(*n).public_key(),
            witness_key: key(n + 10).public_key(),
            builds_digest: digest("builds"),
            policy_digest: digest("policy"),
            admission: None,
        })
        .collect();
    let subject =
        |name: &str, kind, n| DevSubject { subject_id: id(name), actor_kind: kind, public_key: key(n).public_key() };
    DevParties {
        organism_name: id("test"),
        created_at: START,
        nonce: digest("nonce"),
        root: key(ROOT).public_key(),
        nodes: (1..=3).map(|n| roster_node(n, NodeSeat::Voter)).collect(),
        verifiers,
        sentinel: pinned("sentinel", SENTINEL),
        actuator: pinned("actuator", ACTUATOR),
        subjects: vec![
            subject("agent", ActorKind::Agent, AGENT),
            subject("other", ActorKind::Agent, OTHER_AGENT),
            subject("gate", ActorKind::Gate, GATE),
            subject("alice", ActorKind::Human, OWNER),
            subject("bob", ActorKind::Human, DEPUTY),
            subject("governor", ActorKind::Operator, GOVERNOR),
        ],
        repository: id("repo"),
        human_keys: vec![human_key("alice", OWNER), human_key("bob", DEPUTY)],
    }
}

pub fn authenticator(person: u8) -> SoftAuthenticator {
    let id = vec![person; 16];
    SoftAuthenticator::es256(&[person + 100; 32], id, 0).expect("the seed must be a valid scalar")
}
pub fn human_key(name: &str, person: u8) -> EnrolledKey {
    // Deriving a P-256 key is slow, and the explorations ask for it in each state.
    static AUTHENTICATORS: [OnceLock<SoftAuthenticator>; 256] = [const { OnceLock::new() }; 256];
    let enrolled = AUTHENTICATORS[usize::from(person)].get_or_init(|| authenticator(person)).enrolled(id(name), START);
    EnrolledKey {
        platform: Text::lossy("test"),
        app_host_identity: Text::lossy("test"),
        enrollment_evidence: digest("enrolled"),
        ..enrolled.expect("the key must be valid")
    }
}

pub fn development_genesis() -> Genesis {
    genesis_at(parties(), LATEST_LEVEL)
}

pub fn seal_genesis(genesis: &Genesis) -> RawCommand {
    RawCommand::Bootstrap(Envelope::sign(genesis.scope(), &key(ROOT), genesis))
}

pub struct World {
    pub state: State,
    /// The applied Raft entries. Each is a list of encoded commands.
    pub entries: Vec<Vec<Vec<u8>>>,
    /// The encoded events, as the journal stores them.
    pub leaves: Vec<Vec<u8>>,
    pub events: Vec<Event>,
    serial: u64,
    /// Whether a test pulse follows each entry after which the last proof of the stop path is too old.
    pub sends_pulses: bool,
    /// Alice's authenticator with its counter.
    pub alice: Option<SoftAuthenticator>,
}

impl World {
    /// The world after [`development_genesis`], one tick, a test pulse and the activation of the quorum's key.
    pub fn new() -> World {
        World::at_level(LATEST_LEVEL)
    }

    /// The same world at another feature level.
    pub fn at_level(feature_level: u64) -> World {
        World::founded_by(&genesis_at(parties(), feature_level))
    }

    /// The same world after another genesis.
    pub fn founded_by(genesis: &Genesis) -> World {
        World::before_genesis().found(genesis)
    }

    /// The same world for tests that send all pulses themselves. Its stop path was never proven.
    pub fn without_pulses() -> World {
        World { sends_pulses: false, ..World::before_genesis() }.found(&development_genesis())
    }

    fn found(mut self, genesis: &Genesis) -> World {
        self.ok(seal_genesis(genesis));
        self.activate_first_key();
        self
    }

    /// The first tick after the genesis, and the activation of the quorum's key.
    pub fn activate_first_key(&mut self) {
        self.tick(START + 1_000);
        self.ok(RawCommand::ActivateQuorumKey(self.key_confirmations(|_, _| {})));
    }

    /// A world in this state, without a history. `serial` numbers new event ids and nonces.
    pub fn at(authority: Authority, serial: u64) -> World {
        let mut world = World::before_genesis();
        world.state.authority = authority;
        world.serial = serial;
        world
    }

    pub fn before_genesis() -> World {
        World {
            state: State::new(),
            entries: Vec::new(),
            leaves: Vec::new(),
            events: Vec::new(),
            serial: 0,
            sends_pulses: true,
            alice: None,
        }
    }

    pub fn scope(&self) -> SignatureScope {
        self.state.authority.scope().expect("the genesis must be applied")
    }
    pub fn now(&self) -> u64 {
        self.state.authority.clock.state_time
    }
    /// A digest that this world has not used yet.
    pub fn unused_digest(&mut self) -> Digest {
        self.serial += 1;
        Digest::of(&self.serial.to_be_bytes())
    }

    /// Applies the commands in one entry.
    pub fn apply_together(&mut self, commands: Vec<RawCommand>) -> Vec<CommandOutcome> {
        let bytes: Vec<_> = commands.iter().map(Canonical::to_canonical).collect();
        self.apply_bytes(bytes)
    }
    pub fn apply_bytes(&mut self, bytes: Vec<Vec<u8>>) -> Vec<CommandOutcome> {
        self.entries.push(bytes.clone());
        let entry_id = EntryId { term: 1, leader: 1, index: self.entries.len() as u64 };
        let applied = self.state.apply(entry_id, &bytes);
        assert_eq!(applied.outcomes.len(), bytes.len());
        self.events.extend(applied.events().cloned());
        self.leaves.extend(applied.leaves);
        if applied.outcomes.iter().any(|it| it.reply.is_ok()) {
            self.keep_stop_path_proven();
        }
        applied.outcomes
    }
    /// Sends a test pulse if time has passed, or if an act of the root has voided the last proof.
    fn keep_stop_path_proven(&mut self) {
        let state = &self.state.authority;
        let is_too_old = state.stop_path_age_ms(self.now()).is_some_and(|it| it > PROOF_TEST_AGE_MS_MAX);
        if self.sends_pulses && is_too_old && state.clock.tick > TickNumber(0) {
            self.ok(self.pulse(self.now()));
        }
    }
    pub fn apply(&mut self, command: RawCommand) -> CommandOutcome {
        self.apply_together(vec![command]).remove(0)
    }
    /// Applies a command that must be accepted.
    pub fn ok(&mut self, command: RawCommand) -> Acceptance {
        self.apply(command).reply.expect("must be accepted")
    }
    /// Applies a command that must be refused. Apart from audit lines, the refusal must not change
    /// the authority.
    pub fn refused(&mut self, command: RawCommand) -> Refusal {
        let before = self.state.authority.clone();
        let refusal = self.apply(command).reply.expect_err("must be refused");
        let mut after = self.state.authority.clone();
        after.audits = before.audits.clone();
        after.stepped = before.stepped.clone();
        assert_eq!(before, after, "a refusal must change nothing");
        refusal
    }

    /// Signed clock readings, for pairs of node and time.
    pub fn readings(&self, clocks: &[(u8, u64)]) -> Vec<Envelope> {
        let record = |(node, clock_ms): &(u8, u64)| ClockReading {
            node_id: NodeId(u64::from(*node)),
            roster_epoch: self.governance().roster.roster_epoch,
            previous_tick: self.state.authority.clock.tick,
            clock_ms: *clock_ms,
        };
        clocks.iter().map(|c| Envelope::sign(self.scope(), &key(node_key(c.0)), &record(c))).collect()
    }
    pub fn tick(&mut self, time: u64) {
        let readings = self.readings(&[(1, time), (2, time)]);
        let number = self.state.authority.clock.tick.next();
        self.ok(RawCommand::Tick { tick: number, readings });
    }

    /// A test pulse of the sentinel that names this state time.
    pub fn pulse(&self, state_time: u64) -> RawCommand {
        let pulse = Envelope::sign(self.scope(), &self.sentinel(), &TestPulse { state_time });
        let pulse_digest = pulse.digest();
        let actuator = private_key(&self.governance().roster.actuator.key);
        let heard = Envelope::sign(self.scope(), &actuator, &PulseConfirmation { pulse_digest });
        RawCommand::ProveStopPath { pulse, confirmation: heard }
    }

    /// A boot claim in the name of the first verifier, signed with this key.
    pub fn boot(&self, n: u8, generation: u64, boot: &str) -> RawCommand {
        let claim =
            BootClaim { verifier_id: id(VERIFIERS[0].0), generation, boot: digest(boot), key_epoch: KeyEpoch(0) };
        RawCommand::CountBoot(Envelope::sign(self.scope(), &key(n), &claim))
    }

    pub fn key_confirmations(&self, mut tamper: impl FnMut(usize, &mut KeyConfirmation)) -> Vec<Envelope> {
        let mut confirmations = Vec::new();
        for (i, (name, n, _)) in VERIFIERS.iter().enumerate() {
            let mut record = KeyConfirmation {
                verifier_id: id(name),
                quorum_key_epoch: KeyEpoch(1),
                roster_epoch: RosterEpoch(1),
                transcript_digest: digest("transcript"),
                group_key: key(GROUP).public_key(),
                public_key_package_digest: digest("package"),
            };
            tamper(i, &mut record);
            confirmations.push(Envelope::sign(self.scope(), &key(*n), &record));
        }
        confirmations
    }

    pub fn grant(&self, subject: &str) -> GrantId {
        let governance = self.state.authority.governance.as_ref().unwrap();
        let mut grants = governance.grants.iter();
        let found = grants.find(|(_, grant)| grant.grant.subject_id.as_str() == subject);
        *found.expect("the subject must have a grant").0
    }

    /// A subject's proposal to move `reference` from commit `old` to commit `new`.
    pub fn proposal(&self, subject: &str, reference: &str, old: u8, new: u8) -> ActionProposal {
        let object = |n: u8| Bytes(if n == NO_COMMIT { Vec::new() } else { vec![n; 20] });
        let resource = GitRef { repository: id("repo"), reference: Text::new(reference).unwrap() };
        let stored = self.state.authority.resources.get(&resource.id());
        let version = stored.map_or(0, |stored| stored.store_version);
        let payload = ActionPayload::Land(LandPayload { resource, old: object(old), new: object(new) });
        ActionProposal {
            applicable_grant_id: Some(self.grant(subject)),
            executor_subject_id: Some(id("gate")),
            expected_store_version: version,
            evidence: vec![digest("gate receipt")],
            ..ActionProposal::new(id("repo"), payload, RollbackPlan::MoveRefBack, self.now() + 60 * MINUTE, 10 * MINUTE)
        }
    }

    /// Takes steps as a node would that has not latched any RED yet. So a stopped subject gets an intent, which the
    /// later checks must refuse.
    pub fn unaware_of_stops<T>(&mut self, steps: impl FnOnce(&mut World) -> T) -> T {
        let grounds = std::mem::take(&mut self.state.authority.stops);
        let latches = std::mem::take(&mut self.state.authority.latches);
        let result = steps(self);
        self.state.authority.stops = grounds;
        self.state.authority.latches = latches;
        result
    }

    pub fn envelope_record(&mut self, subject: &str, payload: &[u8]) -> CommandHeader {
        let event_id = EventId(self.unused_digest());
        CommandHeader::new(
            event_id,
            id(subject),
            self.actor_kind_of(subject),
            payload,
            self.now(),
            self.now() + 10 * MINUTE,
        )
    }
    fn actor_kind_of(&self, subject: &str) -> ActorKind {
        let governance = self.state.authority.governance.as_ref().unwrap();
        let identity = governance.subjects.get(&id(subject));
        identity.map_or(ActorKind::Agent, |s| s.actor_kind)
    }
    /// The command that freezes `proposal`, signed with key `n`.
    pub fn freeze_command(&mut self, n: u8, subject: &str, proposal: &ActionProposal) -> RawCommand {
        let payload = proposal.to_canonical();
        let record = self.envelope_record(subject, &payload);
        RawCommand::FreezeIntent { envelope: Envelope::sign(self.scope(), &key(n), &record), payload: Bytes(payload) }
    }
    /// Applies a command that must freeze an intent.
    #[track_caller]
    pub fn freeze(&mut self, command: RawCommand) -> IntentDigest {
        match self.ok(command) {
            Acceptance::Frozen(digest) => digest,
            other => panic!("{other:?}"),
        }
    }
    /// Freezes the agent's proposal to move `reference` from commit `old` to commit `new`.
    pub fn freeze_landing(&mut self, reference: &str, old: u8, new: u8) -> IntentDigest {
        let proposal = self.proposal("agent", reference, old, new);
        let command = self.freeze_command(AGENT, "agent", &proposal);
        self.freeze(command)
    }
    pub fn intent(&self, digest: IntentDigest) -> Intent {
        self.state.authority.intents[&digest].intent.clone()
    }

    pub fn green_record(&mut self, digest: IntentDigest) -> SentinelVerdict {
        let intent = self.intent(digest);
        let governance = self.state.authority.governance.clone().unwrap();
        SentinelVerdict {
            verdict_id: self.unused_digest(),
            sentinel_identity_key_binary_policy_digest: governance.roster.sentinel.pin_digest(),
            metric_evidence_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
            verdict: VerdictKind::Green,
            intent_digest: digest,
            intent_core_ref: digest,
            intent_canonicalization_version: 1,
            constitution_epoch: governance.constitution.constitution_epoch,
            autonomy_epoch: governance.epoch.autonomy_epoch,
            risk_scope_digest: intent.risk_scope_digest,
            candidate_digest: intent.candidate_digest,
            nonce: self.unused_digest(),
            issued_at: self.now(),
            expires_at: self.now() + 5 * MINUTE,
            reason: None,
        }
    }
    pub fn vote(&self, digest: IntentDigest, verifier: usize, verdict: VoteVerdict) -> VerifierVote {
        VerifierVote {
            intent_digest: digest,
            verifier_id: id(VERIFIERS[verifier].0),
            verdict,
            findings_digest: Digest::of(&[verifier as u8]),
            salt: Digest::of(&[verifier as u8, 1]),
            roster_epoch: self.governance().roster.roster_epoch,
            quorum_key_epoch: KeyEpoch(1),
        }
    }
    /// A valid authorization by the quorum with these votes.
    pub fn authorization(&mut self, digest: IntentDigest, verdicts: &[(usize, VoteVerdict)]) -> Authorization {
        let green = self.green_record(digest);
        let votes: Vec<VerifierVote> = verdicts.iter().map(|(v, verdict)| self.vote(digest, *v, *verdict)).collect();
        self.authorization_with_votes(digest, green, votes)
    }
    pub fn authorization_with_votes(
        &mut self,
        digest: IntentDigest,
        green: SentinelVerdict,
        votes: Vec<VerifierVote>,
    ) -> Authorization {
        let scope = self.scope();
        let sealed: Vec<Envelope> =
            votes.iter().map(|v| Envelope::sign(scope, &key(vote_key(&v.verifier_id)), v)).collect();
        let green = Envelope::sign(scope, &self.sentinel(), &green);
        let mut seals: Vec<SealLine> = votes
            .iter()
            .zip(&sealed)
            .map(|(v, e)| SealLine { verifier_id: v.verifier_id.clone(), seal: e.digest() })
            .collect();
        seals.sort();
        let sheet = SealList { intent_digest: digest, seals };
        let decision = self.decision(digest, &green, &votes, &sealed, &sheet);
        Authorization {
            intent_digest: digest,
            green,
            votes: sealed,
            decision: Envelope::sign(scope, &key(GROUP), &decision),
            sheet,
        }
    }
    pub fn decision(
        &self,
        digest: IntentDigest,
        green: &Envelope,
        votes: &[VerifierVote],
        sealed: &[Envelope],
        sheet: &SealList,
    ) -> QuorumDecision {
        let intent = self.intent(digest);
        let governance = self.state.authority.governance.as_ref().unwrap();
        let mut counted: Vec<CountedVote> = votes
            .iter()
            .zip(sealed)
            .map(|(v, e)| CountedVote {
                verifier_id: v.verifier_id.clone(),
                verdict: v.verdict,
                findings_digest: v.findings_digest,
                failure_domain: governance
                    .roster
                    .verifier(&v.verifier_id)
                    .map_or(id("nowhere"), |r| r.failure_domain.clone()),
                vote_digest: e.digest(),
            })
            .collect();
        counted.sort();
        let verdict = SentinelVerdict::from_canonical(&green.body.0).unwrap();
        let approve = |it: &&CountedVote| it.verdict == VoteVerdict::Approve;
        let approvers = counted.iter().filter(approve);
        let signers = approvers.map(|it| it.verifier_id.clone()).take(3).collect();
        QuorumDecision {
            binding: CommonBindingSet::of(&intent, digest),
            executor_subject_id: intent.executor_subject_id.clone().unwrap(),
            four_verifier_principals: VERIFIERS.iter().map(|v| id(v.0)).collect(),
            unopened_seals: sheet.unopened(&counted),
            signed_votes_dissents: counted,
            sentinel_verdict_digest: green.digest(),
            evidence_rollout_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
            quorum_threshold: 3,
            minimum_failure_domains: if governance.kernel.is_one_server() { 1 } else { 3 },
            quorum_policy_digest: governance.quorum_policy_digest(),
            independence_spec_digest: governance.constitution.independence_spec.digest(),
            applicable_grant_id: intent.applicable_grant_id.unwrap(),
            applicable_grant_digest: intent.applicable_grant_digest.unwrap(),
            seal_sheet_digest: sheet.digest(),
            roster_epoch: self.governance().roster.roster_epoch,
            quorum_key_epoch: KeyEpoch(1),
            expires_at: verdict.expires_at,
            signers,
        }
    }

    /// Decides a frozen intent by three approving verifiers.
    pub fn authorize(&mut self, digest: IntentDigest) -> CapabilityId {
        let authorization = self.authorization(digest, &approvals());
        match self.ok(RawCommand::Authorize(Box::new(authorization))) {
            Acceptance::Authorized(capability) => capability,
            other => panic!("{other:?}"),
        }
    }
    /// Decides a frozen intent and prepares its transaction.
    pub fn prepare(&mut self, digest: IntentDigest) -> TransactionId {
        let capability = self.authorize(digest);
        match self.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability }) {
            Acceptance::Prepared(id) => id,
            other => panic!("{other:?}"),
        }
    }
    /// Decides, prepares and commits a frozen intent.
    pub fn commit(&mut self, digest: IntentDigest) -> (TransactionId, MarkerNumber) {
        let id = self.prepare(digest);
        match self.ok(RawCommand::Commit(id)) {
            Acceptance::Committed(marker) => (id, marker),
            other => panic!("{other:?}"),
        }
    }
    pub fn claim_record(&self, id: TransactionId, marker: MarkerNumber) -> EffectClaim {
        let transaction = &self.state.authority.transactions[&id];
        let intent = self.intent(transaction.transaction.binding.intent_digest);
        EffectClaim {
            transaction_id: id,
            marker,
            resource_id: intent.payload.resource().id(),
            effect_key: digest("effect"),
        }
    }
    pub fn claim(&self, id: TransactionId, marker: MarkerNumber) -> RawCommand {
        let record = self.claim_record(id, marker);
        RawCommand::ClaimEffect(Envelope::sign(self.scope(), &key(GATE), &record))
    }
    pub fn outcome(&self, id: TransactionId, marker: MarkerNumber, outcome: OutcomeKind, head: u8) -> RawCommand {
        let claim = match self.claim(id, marker) {
            RawCommand::ClaimEffect(envelope) => envelope.digest(),
            _ => unreachable!(),
        };
        let record = EffectOutcome {
            transaction_id: id,
            marker,
            claim_digest: claim,
            outcome,
            observed_head: Bytes(vec![head; 20]),
            detail: Text::default(),
            result: None,
        };
        RawCommand::ReportOutcome(Envelope::sign(self.scope(), &key(GATE), &record))
    }
    /// The answer of `signer` to a rollback order.
    pub fn rollback_report(&self, order: &RollbackOrder, outcome: OutcomeKind, head: &Bytes, signer: u8) -> RawCommand {
        let record = EffectOutcome {
            transaction_id: order.transaction_id,
            marker: order.marker,
            claim_digest: order.digest(),
            outcome,
            observed_head: head.clone(),
            detail: Text::default(),
            result: None,
        };
        RawCommand::ReportOutcome(Envelope::sign(self.scope(), &key(signer), &record))
    }
    /// A complete landing whose effect is done.
    pub fn land(&mut self, reference: &str, old: u8, new: u8) -> (TransactionId, MarkerNumber) {
        let digest = self.freeze_landing(reference, old, new);
        let (id, marker) = self.commit(digest);
        let claim = self.claim(id, marker);
        self.ok(claim);
        let outcome = self.outcome(id, marker, OutcomeKind::Done, new);
        self.ok(outcome);
        (id, marker)
    }
}

/// Three of the four verifiers approve.
pub fn approvals() -> Vec<(usize, VoteVerdict)> {
    (0..3).map(|v| (v, VoteVerdict::Approve)).collect()
}
pub fn vote_key(verifier: &VerifierId) -> u8 {
    VERIFIERS.iter().find(|(name, ..)| *name == verifier.as_str()).map_or(99, |(_, vote_key, _)| *vote_key)
}
