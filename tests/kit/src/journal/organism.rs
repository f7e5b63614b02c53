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
pub fn landing_clause() -> PolicyClauseV1 {
    PolicyClauseV1 {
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
pub fn gate_receipt(world: &World, commit: u8, change: impl FnOnce(&mut GateReceiptV1), n: u8) -> Envelope {
    let ActionPayload::Land(land) = world.proposal("agent", MAIN, NO_COMMIT, commit).payload else {
        unreachable!();
    };
    let mut record = GateReceiptV1 {
        gate_id: id("unit"),
        spec_version: Text::lossy("1"),
        harness_fixture_digest: digest("harness"),
        environment_digest: digest("environment"),
        command: Text::lossy("make test"),
        verdict_and_findings: GateFindingsV1 {
            verdict: GateVerdict::Passed,
            exit_code_optional: Some(0),
            started_at_clock: 10,
            ended_at_clock: 20,
            log_digest: digest("log"),
            log_bytes: 3,
            findings: Vec::new(),
            metric_optional: None,
        },
        provider_key_version: 1,
        receipt_id: digest("id"),
        release_candidate_digest: land.candidate_digest(),
        artifact_digests: Vec::new(),
        generated_at_clock: 20,
        evidence_refs: Vec::new(),
        check_optional: None,
    };
    change(&mut record);
    let notes = record.check_optional.as_mut().and_then(|it| it.notes_optional.take());
    record.set_notes(notes.unwrap_or_default(), world.state.authority.feature_level());
    Envelope::seal(world.scope(), &key(n), &record)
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
        green: Envelope::seal(world.scope(), &world.sentinel(), &green),
        receipts,
    }))
}

/// The sentinel that replaces the first one in [`root_act`].
pub const NEXT_SENTINEL: u8 = 70;

/// The next act of the root. It changes nothing.
pub fn next_root_act(world: &World) -> RootActV1 {
    let governance = world.governance();
    RootActV1 {
        number: governance.root_acts + 1,
        previous_kernel_digest: governance.kernel.digest(),
        kernel: governance.kernel,
        roster: RosterV1 { roster_epoch: governance.roster.roster_epoch.next(), ..governance.roster },
        old_outbox_root_optional: None,
        reason: Text::lossy("a test"),
        persons_optional: None,
        added_builds: Vec::new(),
        added_policies: Vec::new(),
        recovery_optional: None,
    }
}

/// The act that replaces the nodes and verifiers that `change` alters, with its statement.
pub fn replacing_act(world: &World, change: impl FnOnce(&mut RosterV1)) -> RootActV1 {
    let mut act = next_root_act(world);
    change(&mut act.roster);
    act.name_replacement(&world.governance().roster, world.state.kept(), None, None);
    act
}

/// The act that replaces the sentinel, after `change` has altered it.
pub fn root_act(world: &World, change: impl FnOnce(&mut RootActV1)) -> RootActV1 {
    let mut act = RootActV1 {
        number: 1,
        old_outbox_root_optional: Some(Digest::ZERO),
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
pub fn replaced_persons(world: &World, persons: &[(&str, u8)]) -> ReplacedPersonsV1 {
    let subjects = world.governance().subjects;
    let subject = |(name, n): &(&str, u8)| ClientIdentityV1 {
        public_key: key(*n).public_key(),
        ..subjects[&id::<SubjectId>(name)].clone()
    };
    ReplacedPersonsV1 {
        subjects: persons.iter().map(subject).collect(),
        human_keys: persons.iter().map(|(name, n)| human_key(name, *n)).collect(),
    }
}

pub fn sealed_root_act(world: &World, act: &RootActV1, n: u8) -> RawCommand {
    RawCommand::RootAct(Envelope::seal(world.scope(), &key(n), act))
}

/// A node's statement that its build supports this feature level.
pub fn feature_support(world: &World, node: u8, level: u64) -> Envelope {
    let record = FeatureSupportV1 {
        node_id: NodeId(u64::from(node)),
        roster_epoch: world.governance().roster.roster_epoch,
        feature_level: level,
    };
    Envelope::seal(world.scope(), &key(node_key(node)), &record)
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
        grounds: grounds.iter().map(|n| GroundNumber(*n)).collect(),
        cause: Text::lossy("repaired"),
    })
}

pub fn new_subject(name: &str, n: u8) -> ClientIdentityV1 {
    ClientIdentityV1 {
        subject_id: id(name),
        actor_kind: ActorKind::Agent,
        public_key: key(n).public_key(),
        app_host_identity: Text::default(),
        enrollment_evidence: digest("evidence"),
        scopes: vec![id("repo")],
        issuer: id("governor"),
        created_at: START,
        revoked_at_optional: None,
        person_optional: None,
        admission_optional: None,
    }
}

pub fn enrol(subject: ClientIdentityV1) -> ActionPayload {
    ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(subject)))
}

/// A production genesis: mode HUMAN_GATED, no grants, hardware keys only.
pub fn production_genesis() -> GenesisV1 {
    production(development_genesis())
}

/// Turns a development genesis into one of production.
pub fn production(mut record: GenesisV1) -> GenesisV1 {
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
pub fn admission(role: &str, name: &str, keys: &[PublicKey], expires_at: u64) -> Box<AdmissionV1> {
    let keys: Vec<String> = keys.iter().map(|it| format!(r#""key":"{it}""#)).collect();
    let enrolment = format!(r#"{{"role":"{role}","name":"{name}",{},"tls_key":"AAAA"}}"#, keys.join(","));
    Box::new(AdmissionV1 {
        tls_key: Bytes(vec![0; 3]),
        expires_at,
        enrolment: Bytes(enrolment.into_bytes()),
        address: Text::default(),
        peer_address: Text::default(),
    })
}
