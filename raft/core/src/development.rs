//! The genesis of a development organism.
//!
//! A development organism starts in POLICY_AUTONOMOUS at epoch 2 with one grant per agent. So its first landing
//! needs no approval by persons. Mode, grant, tier and epoch are checked as in production.
//! Its checkpoints have the origin `redlatch-dev`, which gates and auditors of production refuse.
//! `redlatch init --dev`, the simulator and the tests use this module.

pub mod authenticator;

use std::collections::BTreeSet;

use redlatch_types::builds::BootPolicy;
use redlatch_types::limits::{APPROVAL_LEVEL, APPROVALS_PER_INTENT_MAX, LATEST_LEVEL};
use redlatch_types::records::{
    ActionClass, ActorKind, AttestationClass, AutonomyGrant, CheckRule, ClientIdentity, EnrolledKey, Genesis, Mode,
    ORGANISM_REALM, OrganismKind, PasskeySite, PinnedParty, PolicyClause, RefProtection, ResourceScope, RiskClass,
    Roster, RosterNode, RosterVerifier, Text, Tier,
};
use redlatch_types::{AutonomyEpoch, ConstitutionEpoch, Digest, Name, PublicKey, RosterEpoch, SubjectId};

use crate::founding::{self, FoundingTerms};

/// The parties of a development organism.
#[derive(Debug, Clone)]
pub struct DevParties {
    /// Name for people.
    pub organism_name: Name,
    /// Creation time, milliseconds since the Unix epoch.
    pub created_at: u64,
    /// Distinguishes organisms with otherwise equal parties.
    pub nonce: Digest,
    /// The offline root.
    pub root: PublicKey,
    /// Nodes, ascending by number.
    pub nodes: Vec<RosterNode>,
    /// The four verifiers, ascending by FROST identifier.
    pub verifiers: Vec<RosterVerifier>,
    /// The sentinel.
    pub sentinel: PinnedParty,
    /// The actuator.
    pub actuator: PinnedParty,
    /// Enrolled subjects.
    pub subjects: Vec<DevSubject>,
    /// Repository that the grants cover, with all refs below `refs/heads/`.
    pub repository: Name,
    /// Passkeys of the persons among the subjects. If the list is empty, no person can decide.
    pub human_keys: Vec<EnrolledKey>,
}

/// An enrolled subject of a development organism.
#[derive(Debug, Clone)]
pub struct DevSubject {
    /// Name.
    pub subject_id: SubjectId,
    /// Kind.
    pub actor_kind: ActorKind,
    /// Key.
    pub public_key: PublicKey,
}

/// WebAuthn relying party of development organisms.
pub const WEBAUTHN_RP_ID: &str = "localhost";
/// The origin at which persons approve with an authenticator in a file.
pub const WEBAUTHN_ORIGIN: &str = "https://localhost";
/// The origin at which persons approve with a browser on the same machine.
pub const BROWSER_ORIGIN: &str = "http://localhost:7480";
/// Budget of an agent's grant: the number of actions that it may commit.
pub const GRANT_BUDGET: u64 = 1_000_000;
/// Lifetime of that grant.
pub const GRANT_TTL_MS: u64 = 365 * 24 * redlatch_types::limits::HOUR_MS;

/// Builds the genesis. Every agent gets one grant: A3, `land`, the repository's branches.
pub fn genesis(parties: DevParties) -> Genesis {
    genesis_at(parties, LATEST_LEVEL)
}

/// Like [`genesis`], for an organism whose landings must pass these checks, and in which these refs are protected.
pub fn genesis_with(parties: DevParties, checks: Vec<CheckRule>, protections: Vec<RefProtection>) -> Genesis {
    founding::genesis(FoundingTerms { checks, protections, ..terms(parties, LATEST_LEVEL) })
}

/// Builds the genesis of an organism that starts at this feature level.
pub fn genesis_at(parties: DevParties, feature_level: u64) -> Genesis {
    founding::genesis(terms(parties, feature_level))
}

/// The refs that agents of an organism for benchmarks may change by policy.
pub const BENCH_REFS: &str = "refs/bench/";

/// Builds the genesis of an organism for benchmarks. In addition to [`genesis`], a policy decides every landing below
/// [`BENCH_REFS`]. Such an intent starts no ballot. It waits for a runner's receipt for the command named `bench`, so a
/// benchmark can measure the journal without the verifiers.
pub fn genesis_for_benchmarks(parties: DevParties) -> Genesis {
    let bench_refs = ResourceScope { repository: parties.repository.clone(), ref_prefix: text(BENCH_REFS) };
    let mut terms = terms(parties, LATEST_LEVEL);
    for grant in &mut terms.grants {
        grant.resource_environment_scope.push(bench_refs.clone());
    }
    let runners = terms.subjects.iter();
    let runners = runners.filter(|it| it.actor_kind == ActorKind::Runner);
    terms.policy_clauses.push(PolicyClause {
        clause_id: name("bench"),
        action_classes: vec![ActionClass::Land],
        risk_domains: vec![RiskClass::Low],
        resource_environment_scope: vec![bench_refs],
        required_gates: vec![name("bench")],
        runners: runners.map(|it| it.public_key).collect(),
    });
    founding::genesis(terms)
}

fn terms(parties: DevParties, feature_level: u64) -> FoundingTerms {
    let agents = parties.subjects.iter();
    let agents = agents.filter(|s| s.actor_kind == ActorKind::Agent);
    let grants = agents.map(|s| grant(&parties, s)).collect();
    let subjects = parties.subjects.iter().map(|s| identity(&parties, s));
    let subjects = subjects.collect();
    FoundingTerms {
        organism_name: parties.organism_name,
        kind: OrganismKind::Development,
        created_at: parties.created_at,
        nonce: parties.nonce,
        root: parties.root,
        roster: Roster {
            roster_epoch: RosterEpoch(1),
            nodes: parties.nodes,
            verifiers: parties.verifiers,
            sentinel: parties.sentinel,
            actuator: parties.actuator,
            builds: Default::default(),
        },
        subjects,
        human_attestation_classes: AttestationClass::ALL.to_vec(),
        human_approvals_required: match feature_level {
            APPROVAL_LEVEL.. => approvals_required(&parties.human_keys),
            _ => 1,
        },
        human_keys: parties.human_keys,
        webauthn_rp_id: text(WEBAUTHN_RP_ID),
        webauthn_origins: vec![text(WEBAUTHN_ORIGIN)],
        relying_parties: relying_parties(feature_level),
        objectives: vec![text("development organism: not for anything real")],
        grants,
        policy_clauses: Vec::new(),
        checks: Vec::new(),
        feature_level,
        protections: Vec::new(),
        evidence_rule: None,
        boot_policy: BootPolicy::Alarm,
    }
}

/// The default number of persons who must approve a decision: two fewer than the persons who have a key, but at
/// least one. The reason for two is that one person proposes and cannot approve, and another person may be away.
pub fn approvals_required(human_keys: &[EnrolledKey]) -> u64 {
    let persons: BTreeSet<&SubjectId> = human_keys.iter().map(|key| &key.subject_id).collect();
    let required = persons.len().saturating_sub(2);
    required.clamp(1, APPROVALS_PER_INTENT_MAX) as u64
}

fn name(text: &str) -> Name {
    Name::new(text).expect("the constant must be a valid name")
}

fn text(text: &str) -> Text {
    Text::lossy(text)
}

/// Returns the constitution's list of further relying parties, with one entry for browsers. The list is empty below
/// [`APPROVAL_LEVEL`], whose builds know only the relying party in `webauthn_rp_id`.
fn relying_parties(feature_level: u64) -> Vec<PasskeySite> {
    let browser = PasskeySite { rp_id: text(WEBAUTHN_RP_ID), origins: vec![text(BROWSER_ORIGIN)] };
    match feature_level {
        APPROVAL_LEVEL.. => vec![browser],
        _ => Vec::new(),
    }
}

fn identity(parties: &DevParties, subject: &DevSubject) -> ClientIdentity {
    ClientIdentity {
        subject_id: subject.subject_id.clone(),
        actor_kind: subject.actor_kind,
        public_key: subject.public_key,
        app_host_identity: text("development"),
        enrollment_evidence: Digest::of(b"enrolled by the genesis"),
        scopes: scopes(parties, subject.actor_kind),
        issuer: SubjectId(name("root")),
        created_at: parties.created_at,
        revoked_at: None,
        person: None,
        admission: None,
    }
}

/// All subjects act on the repository. People and operators also act on the organism.
fn scopes(parties: &DevParties, kind: ActorKind) -> Vec<Name> {
    let mut scopes = vec![parties.repository.clone()];
    if matches!(kind, ActorKind::Human | ActorKind::Operator) {
        scopes.push(name(ORGANISM_REALM));
    }
    scopes
}

fn grant(parties: &DevParties, subject: &DevSubject) -> AutonomyGrant {
    AutonomyGrant {
        subject_id: subject.subject_id.clone(),
        role_id: name("developer"),
        mode: Mode::PolicyAutonomous,
        max_tier: Tier::A3,
        action_classes: vec![ActionClass::Land],
        risk_domains: vec![RiskClass::Low],
        resource_environment_scope: vec![ResourceScope {
            repository: parties.repository.clone(),
            ref_prefix: text("refs/heads/"),
        }],
        budget: GRANT_BUDGET,
        promotion_receipt_id: Digest::ZERO,
        issued_at: parties.created_at,
        expires_at: parties.created_at + GRANT_TTL_MS,
        constitution_epoch: ConstitutionEpoch(1),
        autonomy_epoch: AutonomyEpoch(2),
        delegate_subject_ids: Vec::new(),
        daily_budget: None,
        restorable_tier: None,
    }
}

#[cfg(test)]
mod tests {
    use super::authenticator::SoftAuthenticator;
    use super::*;

    /// Two keys for each of `persons` persons.
    fn keys(persons: u8) -> Vec<EnrolledKey> {
        let key = |n: u8| {
            let person = SubjectId(name(&format!("person{}", n / 2)));
            let authenticator = SoftAuthenticator::ed_dsa([n; 32], vec![n], 0);
            authenticator.enrolled(person, 0).expect("a valid key")
        };
        (0..2 * persons).map(key).collect()
    }

    #[test]
    fn requires_the_approvals_of_all_persons_but_two() {
        for (persons, required) in [(0, 1), (1, 1), (2, 1), (3, 1), (4, 2), (7, 5), (30, 16)] {
            assert_eq!(approvals_required(&keys(persons)), required, "{persons} persons");
        }
    }
}
