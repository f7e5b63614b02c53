//! Builds the genesis of a new organism, from its parties and their terms.
//!
//! ```text
//!   FoundingTerms ─▶ kernel ─▶ constitution ─▶ activation receipts of the modes ─▶ Genesis
//! ```
//!
//! Development and production organisms differ only in their terms and in their activations. This module does not check
//! the terms: the journal does that when it gets the genesis as its first command.

use std::collections::BTreeSet;

use redlatch_types::builds::BootPolicy;
use redlatch_types::limits::{QUEUE_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{
    ActorKind, AttestationClass, AutonomyActivationReceipt, AutonomyGrant, CANONICALIZATION_VERSION, CheckRule,
    ClientIdentity, Constitution, EnrolledKey, EvidenceRequirements, Genesis, IndependenceRule, KernelName, Mode,
    ONE_SERVER_DOMAIN, OrganismKind, PasskeySite, PolicyClause, PolicyEntry, RefProtection, RootAllowance, Roster,
    SafetyKernel, Text, grants_digest,
};
use redlatch_types::{AutonomyEpoch, Canonical, ConstitutionEpoch, Digest, Name, PublicKey};

use crate::registry::registry_digest;

/// The parties of a new organism, and the terms on which it starts.
#[derive(Debug, Clone)]
pub struct FoundingTerms {
    /// Name for people.
    pub organism_name: Name,
    /// Production or development.
    pub kind: OrganismKind,
    /// Creation time, milliseconds since the Unix epoch.
    pub created_at: u64,
    /// Distinguishes organisms with otherwise equal terms.
    pub nonce: Digest,
    /// The offline root.
    pub root: PublicKey,
    /// Nodes, verifiers, sentinel and actuator.
    pub roster: Roster,
    /// Enrolled subjects.
    pub subjects: Vec<ClientIdentity>,
    /// Keys of persons among the subjects.
    pub human_keys: Vec<EnrolledKey>,
    /// Classes of keys that may decide.
    pub human_attestation_classes: Vec<AttestationClass>,
    /// How many persons must approve a human decision.
    pub human_approvals_required: u64,
    /// The first relying party. It never changes.
    pub webauthn_rp_id: Text,
    /// Origins of the first relying party.
    pub webauthn_origins: Vec<Text>,
    /// More relying parties.
    pub relying_parties: Vec<PasskeySite>,
    /// Objectives and non-goals, for people.
    pub objectives: Vec<Text>,
    /// Grants. A production organism has none.
    pub grants: Vec<AutonomyGrant>,
    /// Clauses by which a policy decides.
    pub policy_clauses: Vec<PolicyClause>,
    /// The feature level at which the organism starts.
    pub feature_level: u64,
    /// The checks that landings must pass.
    pub checks: Vec<CheckRule>,
    /// The protected refs of each listed repository. In a repository without an entry, all refs are protected.
    pub protections: Vec<RefProtection>,
    /// The evidence rule, which the kernel then requires.
    pub evidence_rule: Option<EvidenceRequirements>,
    /// What a party does if its build is not listed.
    pub boot_policy: BootPolicy,
}

/// Builds the genesis.
pub fn genesis(terms: FoundingTerms) -> Genesis {
    let mut kernel = kernel(&terms);
    if terms.feature_level >= TEAM_LEVEL && needs_served_passkeys(&terms.human_keys, terms.human_approvals_required) {
        kernel.set_allowance(RootAllowance::ServedPasskeys, true);
    }
    let constitution = constitution(&terms, &kernel);
    let activations = activations(&terms, &kernel, &constitution);
    let mut subjects = terms.subjects;
    subjects.sort_by(|a, b| a.subject_id.cmp(&b.subject_id));
    let mut human_keys = terms.human_keys;
    human_keys.sort_by_key(EnrolledKey::id);
    Genesis {
        organism_name: terms.organism_name,
        kind: terms.kind,
        created_at: terms.created_at,
        nonce: terms.nonce,
        kernel,
        constitution,
        roster: terms.roster,
        subjects,
        grants: terms.grants,
        activations,
        human_keys,
        feature_level: terms.feature_level,
    }
}

/// The same genesis in the class "one server", with exactly these allowances. The organism's id changes.
pub fn on_one_server(mut genesis: Genesis, allowances: &[RootAllowance]) -> Genesis {
    for verifier in &mut genesis.roster.verifiers {
        verifier.failure_domain = ONE_SERVER_DOMAIN.parse().expect("the constant must be a valid name");
    }
    genesis.kernel.set_one_server(allowances);
    let constitution = &mut genesis.constitution;
    constitution.safety_kernel_digest = genesis.kernel.digest();
    constitution.independence_spec.minimum_failure_domains = genesis.kernel.minimum_failure_domains;
    constitution.independence_spec.four_voting_verifier_principals = genesis.roster.verifier_seats();
    let mut previous = Digest::ZERO;
    for receipt in &mut genesis.activations {
        receipt.safety_kernel_digest = constitution.safety_kernel_digest;
        receipt.quorum_policy_digest = constitution.quorum_policy_digest();
        receipt.target_constitution_digest = constitution.digest();
        receipt.previous_constitution_digest = previous;
        previous = receipt.target_constitution_digest;
    }
    genesis
}

/// Whether too few persons have a passkey for `localhost` to reach `approvals`, while some passkey is for a console on
/// a server. The genesis then allows such passkeys to decide changes of the organism.
pub fn needs_served_passkeys(keys: &[EnrolledKey], approvals: u64) -> bool {
    let is_local = |key: &EnrolledKey| key.relying_party.as_ref().is_none_or(|it| it.as_str() == "localhost");
    let persons_with_local_key = BTreeSet::from_iter(keys.iter().filter(|it| is_local(it)).map(|it| &it.subject_id));
    (persons_with_local_key.len() as u64) < approvals && !keys.iter().all(is_local)
}

fn kernel(terms: &FoundingTerms) -> SafetyKernel {
    let roster = &terms.roster;
    let builds: Vec<Digest> = roster.verifiers.iter().map(|it| it.builds_digest).collect();
    SafetyKernel {
        kernel_id: KernelName::default(),
        verifier_binary_digest: Digest::of(&builds.to_canonical()),
        canonicalization_version: CANONICALIZATION_VERSION,
        pinned_external_root_key: terms.root,
        verified_boot_policy_digest: terms.boot_policy.digest(),
        // These bytes are part of every signed kernel, so they never change. See docs/invariants.md.
        immutable_invariants_digest: Digest::of(b"M1-I1..36, M1-L1..16"),
        minimum_verifier_seats: 4,
        minimum_quorum_threshold: 3,
        minimum_failure_domains: 3,
        proposer_executor_nonvoting: true,
        sentinel_required_and_nonvoting: true,
        sentinel_red_absolute_veto: true,
        sentinel_outbox_antirollback_required: true,
        sentinel_identity_binary_policy_digest: roster.sentinel.pin_digest(),
        safety_actuator_identity_binary_policy_digest: roster.actuator.pin_digest(),
        required_sentinel_unavailable_fail_closed: true,
        human_attestation_classes: terms.human_attestation_classes.clone(),
        evidence_rule_required: terms.evidence_rule.is_some(),
    }
}

/// Returns the repositories in which persons approve a change, rather than one exact commit. From `QUEUE_LEVEL` on,
/// these are all scopes of the subjects with the role `gate`.
fn gated_repositories(terms: &FoundingTerms) -> Vec<Name> {
    let gates = terms
        .subjects
        .iter()
        .filter(|subject| subject.actor_kind == ActorKind::Gate && terms.feature_level >= QUEUE_LEVEL);
    Vec::from_iter(BTreeSet::from_iter(gates.flat_map(|it| it.scopes.clone())))
}

fn constitution(terms: &FoundingTerms, kernel: &SafetyKernel) -> Constitution {
    Constitution {
        constitution_epoch: ConstitutionEpoch(1),
        previous_constitution_digest: Digest::ZERO,
        effective_at: terms.created_at,
        expires_at: None,
        allowed_autonomy_modes: vec![Mode::HumanGated, Mode::PolicyAutonomous],
        objectives_non_goals: terms.objectives.clone(),
        budgets_risk_actions_digest: registry_digest(),
        independence_spec: IndependenceRule {
            four_voting_verifier_principals: terms.roster.verifier_seats(),
            quorum_threshold: 3,
            minimum_failure_domains: 3,
            blind_isolation_policy_digest: Digest::of(b"sealed votes, one sheet per intent"),
            nonvoting_sentinel_id: terms.roster.sentinel.name.clone(),
            proposer_executor_nonvoting: true,
        },
        amendment_rules: vec![Text::lossy("amendments are human decisions")],
        old_runtime_approval_digest: Digest::ZERO,
        safety_kernel_digest: kernel.digest(),
        quorum_signature_required: true,
        policy: terms.policy_clauses.iter().cloned().map(PolicyEntry::Clause).collect(),
        human_approvals_required: terms.human_approvals_required,
        webauthn_rp_id: terms.webauthn_rp_id.clone(),
        webauthn_origins: terms.webauthn_origins.clone(),
        relying_parties: terms.relying_parties.clone(),
        mission_refs: Vec::new(),
        checks: terms.checks.clone(),
        protections: terms.protections.clone(),
        reserved_resources: Vec::new(),
        evidence: terms.evidence_rule.clone().map(Box::new),
        blocks: Vec::new(),
        served_paths: Vec::new(),
        change_approvals: gated_repositories(terms),
        forges: Vec::new(),
    }
}

/// Returns the activations of a genesis. The first is HUMAN_GATED at epoch 1. A development organism continues with
/// POLICY_AUTONOMOUS at epoch 2.
fn activations(
    terms: &FoundingTerms,
    kernel: &SafetyKernel,
    constitution: &Constitution,
) -> Vec<AutonomyActivationReceipt> {
    let receipt = |previous: Digest, epoch: u64, mode: Mode, grants_digest: Digest| AutonomyActivationReceipt {
        previous_mode_epoch_digest: previous,
        previous_constitution_epoch: ConstitutionEpoch(epoch - 1),
        previous_autonomy_epoch: AutonomyEpoch(epoch - 1),
        target_constitution_digest: constitution.digest(),
        activated_autonomy_epoch: AutonomyEpoch(epoch),
        activated_mode: mode,
        gate_receipts_digest: Digest::ZERO,
        rollback_plan_digest: Digest::ZERO,
        activates_at: terms.created_at,
        authority_decision_digest: Digest::ZERO,
        grants_digest,
        safety_kernel_digest: kernel.digest(),
        previous_constitution_digest: if epoch == 1 { Digest::ZERO } else { constitution.digest() },
        quorum_policy_digest: constitution.quorum_policy_digest(),
        issued_at: terms.created_at,
    };
    let without_grants = grants_digest(std::iter::empty());
    let first = receipt(Digest::ZERO, 1, Mode::HumanGated, without_grants);
    if terms.kind == OrganismKind::Production {
        return vec![first];
    }
    let first_mode_and_epoch = Digest::of(&(Mode::HumanGated, AutonomyEpoch(1)).to_canonical());
    let grants = grants_digest(terms.grants.iter());
    vec![first, receipt(first_mode_and_epoch, 2, Mode::PolicyAutonomous, grants)]
}
