//! Changes of the organism: clauses with gate receipts, acts of the root, subjects and resets.

use redlatch_types::command::{PolicyAuthorization, RawCommand};

use super::*;

/// The key of the runner that the clause below names.
pub const RUNNER: u8 = 90;

/// A fourth node, which joins as a learner.
pub fn fourth_node() -> RosterNode {
    learner(4)
}

/// A clause that lets the policy decide landings, based on the runner's receipt.
pub fn landing_clause() -> PolicyClause {
    PolicyClause {
        clause_id: id("unit-tested"),
        action_classes: vec![ActionClass::Land],
        risk_domains: vec![RiskClass::Low],
        resource_environment_scope: vec![ResourceScope {
            repository: id("repo"),
            ref_prefix: Text::lossy("refs/heads/"),
        }],
        required_gates: vec![id("unit")],
        runners: vec![key(RUNNER).public_key()],
    }
}

/// The runner's receipt for the commit.
pub fn gate_passed(world: &World) -> Envelope {
    gate_receipt(world, 1, |_| {}, RUNNER)
}

/// A receipt that gate `unit` passed for `commit`, after `change` has altered it, signed with key
/// `n`.
pub fn gate_receipt(world: &World, commit: u8, change: impl FnOnce(&mut GateReceipt), n: u8) -> Envelope {
    let ActionPayload::Land(land) = world.proposal("agent", MAIN, NO_COMMIT, commit).payload else {
        unreachable!();
    };
    let mut record = GateReceipt {
        gate_id: id("unit"),
        spec_version: Text::lossy("1"),
        harness_fixture_digest: digest("harness"),
        environment_digest: digest("environment"),
        command: Text::lossy("make test"),
        verdict_and_findings: GateFindings {
            verdict: GateVerdict::Passed,
            exit_code: Some(0),
            started_at_clock: 10,
            ended_at_clock: 20,
            log_digest: digest("log"),
            log_bytes: 3,
            findings: Vec::new(),
            metric: None,
        },
        provider_key_version: 1,
        receipt_id: digest("id"),
        release_candidate_digest: land.candidate_digest(),
        artifact_digests: Vec::new(),
        generated_at_clock: 20,
        evidence_refs: Vec::new(),
        check: None,
    };
    change(&mut record);
    let notes = record.check.as_mut().and_then(|it| it.notes.take());
    record.set_notes(notes.unwrap_or_default(), world.state.authority.feature_level());
    Envelope::sign(world.scope(), &key(n), &record)
}

/// Freezes a landing with these gate receipts as its evidence.
pub fn freeze_with_evidence(world: &mut World, evidence: &[&Envelope]) -> IntentDigest {
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    proposal.evidence = evidence.iter().map(|e| e.evidence_digest()).collect();
    proposal.evidence.sort();
    proposal.evidence.dedup();
    let command = world.freeze_command(AGENT, "agent", &proposal);
    world.freeze(command)
}

pub fn policy_authorization(world: &mut World, digest: IntentDigest, receipts: Vec<Envelope>) -> RawCommand {
    let green = world.green_record(digest);
    RawCommand::AuthorizePolicy(Box::new(PolicyAuthorization {
        intent_digest: digest,
        green: Envelope::sign(world.scope(), &world.sentinel(), &green),
        receipts,
    }))
}

/// The sentinel that replaces the first one in [`root_act`].
pub const NEXT_SENTINEL: u8 = 70;

/// The next act of the root. It changes nothing.
pub fn next_root_act(world: &World) -> RootAct {
    let governance = world.governance();
    RootAct {
        number: governance.root_acts + 1,
        previous_kernel_digest: governance.kernel.digest(),
        kernel: governance.kernel,
        roster: Roster { roster_epoch: governance.roster.roster_epoch.next(), ..governance.roster },
        old_outbox_root: None,
        reason: Text::lossy("a test"),
        persons: None,
        added_builds: Vec::new(),
        added_policies: Vec::new(),
        recovery: None,
    }
}

/// The act that replaces the nodes and verifiers that `change` alters, with its statement.
pub fn replacing_act(world: &World, change: impl FnOnce(&mut Roster)) -> RootAct {
    let mut act = next_root_act(world);
    change(&mut act.roster);
    act.record_replacement(&world.governance().roster, world.state.size_and_root(), None, None);
    act
}

/// The act that replaces the sentinel, after `change` has altered it.
pub fn root_act(world: &World, change: impl FnOnce(&mut RootAct)) -> RootAct {
    let mut act = RootAct {
        number: 1,
        old_outbox_root: Some(Digest::ZERO),
        reason: Text::lossy("the sentinel is lost"),
        ..next_root_act(world)
    };
    act.roster.sentinel.key = key(NEXT_SENTINEL).public_key();
    act.kernel.sentinel_identity_binary_policy_digest = act.roster.sentinel.pin_digest();
    change(&mut act);
    act
}

/// New keys for persons, as an act of the root gives them. Each person has the client key and the
/// authenticator with their number.
pub fn replaced_persons(world: &World, persons: &[(&str, u8)]) -> ReplacedPersons {
    let subjects = world.governance().subjects;
    let subject = |(name, n): &(&str, u8)| ClientIdentity {
        public_key: key(*n).public_key(),
        ..subjects[&id::<SubjectId>(name)].clone()
    };
    ReplacedPersons {
        subjects: persons.iter().map(subject).collect(),
        human_keys: persons.iter().map(|(name, n)| human_key(name, *n)).collect(),
    }
}

pub fn sealed_root_act(world: &World, act: &RootAct, n: u8) -> RawCommand {
    RawCommand::RootAct(Envelope::sign(world.scope(), &key(n), act))
}

/// A node's statement that its build supports this feature level.
pub fn feature_support(world: &World, node: u8, level: u64) -> Envelope {
    let record = FeatureSupport {
        node_id: NodeId(u64::from(node)),
        roster_epoch: world.governance().roster.roster_epoch,
        feature_level: level,
    };
    Envelope::sign(world.scope(), &key(node_key(node)), &record)
}

impl World {
    /// All nodes support this feature level, and the organism takes it.
    pub fn raise_level(&mut self, level: u64) {
        let supports = (1..=3).map(|n| feature_support(self, n, level));
        let raise = RawCommand::RaiseFeatureLevel(supports.collect());
        self.ok(raise);
    }
}

/// A change that ends these freezes, by the numbers of their grounds.
pub fn reset(grounds: &[u64]) -> ActionPayload {
    ActionPayload::ResetFrozen(ResetPayload {
        grounds: grounds.iter().map(|n| StopNumber(*n)).collect(),
        cause: Text::lossy("repaired"),
    })
}

pub fn new_subject(name: &str, n: u8) -> ClientIdentity {
    ClientIdentity {
        subject_id: id(name),
        actor_kind: ActorKind::Agent,
        public_key: key(n).public_key(),
        app_host_identity: Text::default(),
        enrollment_evidence: digest("evidence"),
        scopes: vec![id("repo")],
        issuer: id("governor"),
        created_at: START,
        revoked_at: None,
        person: None,
        admission: None,
    }
}

pub fn enrol(subject: ClientIdentity) -> ActionPayload {
    ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(subject)))
}

/// A production genesis: mode HUMAN_GATED, no grants, hardware keys only.
pub fn production_genesis() -> Genesis {
    production(development_genesis())
}

/// Turns a development genesis into one of production.
pub fn production(mut record: Genesis) -> Genesis {
    record.kind = OrganismKind::Production;
    record.grants.clear();
    record.activations.truncate(1);
    record.kernel.human_attestation_classes = vec![AttestationClass::Hardware];
    for key in &mut record.human_keys {
        key.attestation_class = AttestationClass::Hardware;
    }
    record.constitution.safety_kernel_digest = record.kernel.digest();
    for receipt in &mut record.activations {
        receipt.safety_kernel_digest = record.kernel.digest();
        receipt.target_constitution_digest = record.constitution.digest();
    }
    record
}

/// The admission of a party with these signing keys.
pub fn admission(role: &str, name: &str, keys: &[PublicKey], expires_at: u64) -> Box<TlsAdmission> {
    let keys: Vec<String> = keys.iter().map(|it| format!(r#""key":"{it}""#)).collect();
    let enrolment = format!(r#"{{"role":"{role}","name":"{name}",{},"tls_key":"AAAA"}}"#, keys.join(","));
    Box::new(TlsAdmission {
        tls_key: Bytes(vec![0; 3]),
        expires_at,
        enrolment: Bytes(enrolment.into_bytes()),
        address: Text::default(),
        peer_address: Text::default(),
    })
}
