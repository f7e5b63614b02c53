//! The rules of an organism: safety kernel, constitution, independence rule, autonomy epoch and grants.
//!
//! Only the offline root changes the kernel. An approved proposal can change the constitution.

use std::fmt;

use minicbor::{Decode, Encode};

use super::action::ActionPayload;
use super::action::GitRef;
use super::base::{ActionClass, Mode, RiskClass, Text, Tier, words};
use super::block::RepositoryBlock;
use super::check::CheckRule;
use super::class::RootAllowance;
use super::clause::PolicyEntry;
use super::evidence::EvidenceRequirements;
use super::forge::PullRequestRules;
use super::human::{AttestationClass, EnrolledKey};
use super::refs::RefProtection;
use super::root::RootAct;
use super::served_paths::ServedFiles;
use crate::bytes::{Digest, PublicKey};
use crate::codec::Canonical;
use crate::ids::{AutonomyEpoch, ConstitutionEpoch, FailureDomain, GrantId, KeyEpoch, Name, SubjectId, VerifierId};
use crate::limits::{DAY_MS, FAILURE_DOMAINS_MIN, TEAM_LEVEL};
use crate::stored::KernelName;

/// The safety kernel: minimum requirements, and pinned keys and builds. Only the offline root key
/// can change them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SafetyKernel {
    /// Name of the kernel, with the organism's class and the root's allowances.
    #[n(0)]
    pub kernel_id: KernelName,
    /// Digest of the lists of verifier builds that may run. There is one list for each seat, in the
    /// roster's order.
    #[n(1)]
    pub verifier_binary_digest: Digest,
    /// Version of the canonicalization rule.
    #[n(2)]
    pub canonicalization_version: u64,
    /// The offline root's key.
    #[n(3)]
    pub pinned_external_root_key: PublicKey,
    /// Digest of the policy for verified boot.
    #[n(4)]
    pub verified_boot_policy_digest: Digest,
    /// Digest of the text of the invariants that no version may break.
    #[n(5)]
    pub immutable_invariants_digest: Digest,
    /// Minimum number of verifier seats: four.
    #[n(6)]
    pub minimum_verifier_seats: u64,
    /// Minimum number of approvals: three.
    #[n(7)]
    pub minimum_quorum_threshold: u64,
    /// Minimum number of failure domains: three, or one if the organism runs on one server.
    #[n(8)]
    pub minimum_failure_domains: u64,
    /// Always true: proposer and executor never vote.
    #[n(9)]
    pub proposer_executor_nonvoting: bool,
    /// Always true: the sentinel is required and never votes.
    #[n(10)]
    pub sentinel_required_and_nonvoting: bool,
    /// Always true: a RED is an absolute veto.
    #[n(11)]
    pub sentinel_red_absolute_veto: bool,
    /// Always true: the outbox is protected against rollback.
    #[n(12)]
    pub sentinel_outbox_antirollback_required: bool,
    /// Digest of the sentinel's identity, build list and policy.
    #[n(13)]
    pub sentinel_identity_binary_policy_digest: Digest,
    /// Digest of the actuator's identity, build list and policy.
    #[n(14)]
    pub safety_actuator_identity_binary_policy_digest: Digest,
    /// Always true: without the sentinel nothing positive happens.
    #[n(15)]
    pub required_sentinel_unavailable_fail_closed: bool,
    /// The ways of storing a person's key that are accepted for decisions. Empty means that no key is accepted.
    #[n(16)]
    pub human_attestation_classes: Vec<AttestationClass>,
    /// Whether the constitution must have an evidence rule. FULL_AUTONOMY then also needs a tested release and a drill.
    /// Not encoded if false.
    #[n(17)]
    #[cbor(skip_if = "super::base::is_false")]
    pub evidence_rule_required: bool,
}

impl SafetyKernel {
    /// The digest that other records name.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// The constitution: the organism's objectives, and which actions which authority may decide.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Constitution {
    /// Version of the constitution.
    #[n(0)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Digest of the previous constitution. [`Digest::ZERO`] for the first one.
    #[n(1)]
    pub previous_constitution_digest: Digest,
    /// State time from which it is in force.
    #[n(2)]
    pub effective_at: u64,
    /// State time at which it ends. Afterwards nothing autonomous happens.
    #[n(3)]
    pub expires_at: Option<u64>,
    /// Modes that may be activated. Empty means none.
    #[n(4)]
    pub allowed_autonomy_modes: Vec<Mode>,
    /// Objectives and non-goals, for people.
    #[n(5)]
    pub objectives_non_goals: Vec<Text>,
    /// Digest of the registry in force: the journal's table that classifies all actions.
    #[n(6)]
    pub budgets_risk_actions_digest: Digest,
    /// The independence rule in force.
    #[n(7)]
    pub independence_spec: IndependenceRule,
    /// How the constitution may be amended, for people.
    #[n(8)]
    pub amendment_rules: Vec<Text>,
    /// Digest of the decision that approved it under the previous constitution. [`Digest::ZERO`]
    /// for the first one.
    #[n(9)]
    pub old_runtime_approval_digest: Digest,
    /// Digest of the kernel that it was written for.
    #[n(10)]
    pub safety_kernel_digest: Digest,
    /// Whether a quorum decision needs the group's signature in addition to the votes. This build always requires it.
    #[n(11)]
    pub quorum_signature_required: bool,
    /// What a policy may decide alone, and which owners must approve what.
    #[n(12)]
    pub policy: Vec<PolicyEntry>,
    /// How many persons must approve a human decision. At least one.
    #[n(13)]
    pub human_approvals_required: u64,
    /// The first relying party: the site for which the persons' passkeys are made (WebAuthn `rpId`). It never changes.
    #[n(14)]
    pub webauthn_rp_id: Text,
    /// Web origins in which a person may be asked with a key of the first relying party. Empty
    /// means none.
    #[n(15)]
    pub webauthn_origins: Vec<Text>,
    /// More relying parties, each with a name of its own. Not encoded if empty, so that the bytes
    /// are those that builds below [`crate::limits::APPROVAL_LEVEL`] read and write.
    #[n(16)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub relying_parties: Vec<PasskeySite>,
    /// Refs on which only missions land. Not encoded if empty, so that the bytes are those that
    /// builds below [`crate::limits::MISSION_LEVEL`] read and write.
    #[n(17)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub mission_refs: Vec<ResourceScope>,
    /// The checks that landings must pass. Not encoded if empty, so that the bytes are those that
    /// builds below [`crate::limits::CHECK_LEVEL`] read and write.
    #[n(18)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub checks: Vec<CheckRule>,
    /// Which refs are protected in each listed repository. In all other repositories, every ref is protected. Not
    /// encoded if empty.
    #[n(19)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub protections: Vec<RefProtection>,
    /// Resources whose effects persons decide, whatever a grant says. Not encoded if empty.
    #[n(20)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub reserved_resources: Vec<ResourceScope>,
    /// The blocks, by repository and name. Only a [`super::BlockPayload`] changes them. Not encoded if empty.
    #[n(21)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub blocks: Vec<RepositoryBlock>,
    /// The evidence rule. Only [`ActionPayload::EvidenceChange`] changes it.
    #[n(22)]
    pub evidence: Option<Box<EvidenceRequirements>>,
    /// What the brain may serve, ascending by repository. Empty means nothing, and is not encoded.
    #[n(23)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub served_paths: Vec<ServedFiles>,
    /// The repositories in which persons approve a change rather than one commit, so that an approval stays valid when
    /// the branch moves. Ascending, and not encoded if empty.
    #[n(24)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub change_approvals: Vec<Name>,
    /// The rules for pull requests, ascending by repository. Not encoded if empty.
    #[n(25)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub forges: Vec<PullRequestRules>,
}

/// A relying party: the site for which credentials are made. No credential works for another one
/// (WebAuthn §5.8.3).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PasskeySite {
    /// Its domain (WebAuthn `rpId`).
    #[n(0)]
    pub rp_id: Text,
    /// The exact web origins in which a person may be asked.
    #[n(1)]
    pub origins: Vec<Text>,
}

/// The relying party of one key, as the constitution lists it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeySite<'a> {
    /// Its domain (WebAuthn `rpId`).
    pub rp_id: &'a Text,
    /// The exact web origins in which a person may be asked. Never empty.
    pub origins: &'a [Text],
}

impl Constitution {
    /// Whether an action changes the checks, the protected refs, the reserved resources, the served paths, the
    /// approvals of changes or the rules for pull requests. Persons decide such an amendment in every mode.
    pub fn safeguards_are_changed_by(&self, payload: &ActionPayload) -> bool {
        let ActionPayload::ConstitutionAmend(amendment) = payload else { return false };
        let next = &amendment.constitution;
        next.checks != self.checks
            || next.protections != self.protections
            || next.reserved_resources != self.reserved_resources
            || next.served_paths != self.served_paths
            || next.change_approvals != self.change_approvals
            || next.forges != self.forges
    }

    /// The checks that a landing on this ref must pass.
    pub fn checks_of<'a>(&'a self, branch: &'a GitRef) -> impl Iterator<Item = &'a CheckRule> {
        self.checks.iter().filter(|it| it.covers(branch))
    }

    /// Digest of the clauses in force.
    pub fn policy_digest(&self) -> Digest {
        Digest::of(&self.policy.to_canonical())
    }

    /// The digest that other records name.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// The relying party for which a person's key was made, and its origins. `None` if the
    /// constitution lists no origin for it, so that the key cannot be used.
    pub fn relying_party_of(&self, key: &EnrolledKey) -> Option<KeySite<'_>> {
        let (rp_id, origins) = match &key.relying_party {
            None => (&self.webauthn_rp_id, &self.webauthn_origins),
            Some(name) => {
                let found = self.relying_parties.iter().find(|party| party.rp_id == *name)?;
                (&found.rp_id, &found.origins)
            }
        };
        (!origins.is_empty()).then_some(KeySite { rp_id, origins })
    }

    /// Whether the key signs on pages that a server shows. That holds unless its relying party is `localhost`, because
    /// a browser uses such a key only for pages from the person's own computer.
    pub fn signs_on_served_pages(&self, key: &EnrolledKey) -> bool {
        key.relying_party.as_ref().unwrap_or(&self.webauthn_rp_id).as_str() != "localhost"
    }

    /// Whether the key's scopes and its relying party let it decide this class of actions. `level` is the
    /// journal's feature level.
    ///
    /// A server could show one text and have another signed. So from feature level 11 on, a key for served pages
    /// decides only landings and calls, unless the root has allowed more.
    pub fn lets_decide(&self, key: &EnrolledKey, class: ActionClass, kernel: &SafetyKernel, level: u64) -> bool {
        let is_limited =
            level >= TEAM_LEVEL && self.signs_on_served_pages(key) && !kernel.allows(RootAllowance::ServedPasskeys);
        key.scopes.contains(&class) && (matches!(class, ActionClass::Land | ActionClass::ExternalEffect) || !is_limited)
    }

    /// Returns a copy of this constitution that has the next epoch and names this one as its predecessor.
    #[must_use]
    pub fn successor(&self) -> Constitution {
        Constitution {
            constitution_epoch: self.constitution_epoch.next(),
            previous_constitution_digest: self.digest(),
            ..self.clone()
        }
    }

    /// The next constitution after an act of the offline root. It names the new kernel, verifiers
    /// and sentinel. A move to separate servers also raises the number of failure domains.
    #[must_use]
    pub fn after_root_act(&self, act: &RootAct) -> Constitution {
        let mut next = self.successor();
        next.safety_kernel_digest = act.kernel.digest();
        next.independence_spec.four_voting_verifier_principals = act.roster.verifier_seats();
        next.independence_spec.nonvoting_sentinel_id = act.roster.sentinel.name.clone();
        if next.independence_spec.minimum_failure_domains < FAILURE_DOMAINS_MIN {
            next.independence_spec.minimum_failure_domains = act.kernel.minimum_failure_domains;
        }
        next
    }

    /// Digest of the requirements on quorum decisions.
    pub fn quorum_policy_digest(&self) -> Digest {
        let spec = &self.independence_spec;
        Digest::of(
            &(spec.quorum_threshold, spec.minimum_failure_domains, self.quorum_signature_required).to_canonical(),
        )
    }
}

/// The independence rule: who votes, how many must approve, and from how many failure domains.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct IndependenceRule {
    /// The four voters with their domains, ascending by name.
    #[n(0)]
    pub four_voting_verifier_principals: Vec<VerifierSeat>,
    /// How many approvals are required.
    #[n(1)]
    pub quorum_threshold: u64,
    /// How many failure domains the approvals must come from.
    #[n(2)]
    pub minimum_failure_domains: u64,
    /// Digest of the policy that keeps the verifiers isolated from each other.
    #[n(3)]
    pub blind_isolation_policy_digest: Digest,
    /// The sentinel. It does not vote.
    #[n(4)]
    pub nonvoting_sentinel_id: Name,
    /// Proposer and executor do not vote.
    #[n(5)]
    pub proposer_executor_nonvoting: bool,
}

impl IndependenceRule {
    /// The digest that other records name.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// The seat of one voting verifier.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct VerifierSeat {
    /// The verifier.
    #[n(0)]
    pub verifier_id: VerifierId,
    /// The verifier's failure domain.
    #[n(1)]
    pub failure_domain: FailureDomain,
}

/// The autonomy epoch: the one record that sets which mode and grants are in force.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EpochRecord {
    /// Number of the epoch. A new epoch voids all earlier capabilities and intents.
    #[n(0)]
    pub autonomy_epoch: AutonomyEpoch,
    /// The mode in force.
    #[n(1)]
    pub active_mode: Mode,
    /// The receipt that activated it.
    #[n(2)]
    pub activation_receipt_id: Digest,
    /// Digest of the grants in force.
    #[n(3)]
    pub grants_digest: Digest,
    /// Whether the journal issues no capabilities at all.
    #[n(4)]
    pub issuance_frozen: bool,
    /// Constitution in force.
    #[n(5)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Epoch of the quorum's key. 0 before the first activation.
    #[n(6)]
    pub quorum_key_epoch: KeyEpoch,
    /// Digest of that constitution. It also binds kernel, independence rule and quorum policy.
    #[n(7)]
    pub constitution_digest: Digest,
    /// State time from which the record is in force.
    #[n(8)]
    pub effective_at: u64,
    /// Whether a stop published this record.
    #[n(9)]
    pub safety_state: SafetyState,
}

words! {
    /// How an autonomy epoch began.
    SafetyState {
        /// By a positive decision or the genesis.
        1 Normal "NORMAL",
        /// By a stop. Its scope stays stopped until a reset.
        2 Stopped "STOPPED",
    }
}

/// A grant: a limited permission for one subject.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AutonomyGrant {
    /// The subject that has the permission.
    #[n(0)]
    pub subject_id: SubjectId,
    /// Role granted, for people.
    #[n(1)]
    pub role_id: Name,
    /// The mode in which it applies.
    #[n(2)]
    pub mode: Mode,
    /// Highest tier that the grant allows.
    #[n(3)]
    pub max_tier: Tier,
    /// Action classes covered. Empty means none.
    #[n(4)]
    pub action_classes: Vec<ActionClass>,
    /// Risk classes covered. Empty means none.
    #[n(5)]
    pub risk_domains: Vec<RiskClass>,
    /// Resources covered. Empty means none.
    #[n(6)]
    pub resource_environment_scope: Vec<ResourceScope>,
    /// How many actions the grant may commit in total.
    #[n(7)]
    pub budget: u64,
    /// Digest of the receipt of the promotion that created it. [`Digest::ZERO`] in a genesis.
    #[n(8)]
    pub promotion_receipt_id: Digest,
    /// When the grant was given.
    #[n(9)]
    pub issued_at: u64,
    /// When the grant ends.
    #[n(10)]
    pub expires_at: u64,
    /// Constitution version under which the grant was given.
    #[n(11)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Autonomy epoch in which the grant came into force.
    #[n(12)]
    pub autonomy_epoch: AutonomyEpoch,
    /// Other subjects that may use the grant. Empty means none.
    #[n(13)]
    pub delegate_subject_ids: Vec<SubjectId>,
    /// How many actions the grant may commit on one day (UTC). `None` means as many as `budget`.
    #[n(14)]
    pub daily_budget: Option<u64>,
    /// The tier from which a reset has lowered the grant. Persons can restore it up to this tier.
    #[n(15)]
    pub restorable_tier: Option<Tier>,
}

impl AutonomyGrant {
    /// The grant's id: the digest of the record.
    pub fn id(&self) -> GrantId {
        GrantId(Digest::of(&self.to_canonical()))
    }

    /// Whether it covers any resource of this repository.
    pub fn reaches_into(&self, repository: &Name) -> bool {
        let mut scopes = self.resource_environment_scope.iter();
        scopes.any(|it| it.repository == *repository)
    }

    /// Whether the grant needs a renewal soon, because its budget or its time is running out. `committed` is the number
    /// of actions that it has committed.
    ///
    /// The threshold for the remaining budget is a tenth of the whole, but at most 1,500 actions. The threshold for the
    /// remaining time is a quarter of the grant's lifetime, but at most a week.
    pub fn is_running_out(&self, committed: u64, now: u64) -> bool {
        let lifetime = self.expires_at.saturating_sub(self.issued_at);
        self.budget.saturating_sub(committed) <= (self.budget / 10).min(1_500)
            || self.expires_at.saturating_sub(now) <= (lifetime / 4).min(7 * DAY_MS)
    }

    /// How many more actions the grant allows today, after `committed` actions in total and `committed_today` on this
    /// day.
    pub fn left(&self, committed: u64, committed_today: u64) -> u64 {
        let daily = self.daily_budget.unwrap_or(u64::MAX);
        let left = self.budget.saturating_sub(committed);
        left.min(daily.saturating_sub(committed_today))
    }
}

/// A set of resources: all resources of one realm whose path begins with a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ResourceScope {
    /// The exact realm: a repository, an environment, or `organism`.
    #[n(0)]
    pub repository: Name,
    /// The prefix of the path. The path of a ref is its full name. An empty prefix matches nothing.
    #[n(1)]
    pub ref_prefix: Text,
}

/// The receipt that activates a mode. Nothing else can activate one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AutonomyActivationReceipt {
    /// Digest of the previous mode and epoch. [`Digest::ZERO`] for the first receipt.
    #[n(0)]
    pub previous_mode_epoch_digest: Digest,
    /// Previous constitution version.
    #[n(1)]
    pub previous_constitution_epoch: ConstitutionEpoch,
    /// Previous autonomy epoch. 0 for the first receipt.
    #[n(2)]
    pub previous_autonomy_epoch: AutonomyEpoch,
    /// Digest of the constitution that will be in force.
    #[n(3)]
    pub target_constitution_digest: Digest,
    /// The new autonomy epoch.
    #[n(4)]
    pub activated_autonomy_epoch: AutonomyEpoch,
    /// The new mode.
    #[n(5)]
    pub activated_mode: Mode,
    /// Digest of the gate receipts.
    #[n(6)]
    pub gate_receipts_digest: Digest,
    /// Digest of the rollback plan.
    #[n(7)]
    pub rollback_plan_digest: Digest,
    /// When the mode takes effect.
    #[n(8)]
    pub activates_at: u64,
    /// Digest of the decision that approved the activation. The first receipts need none, because
    /// the genesis approves them.
    #[n(9)]
    pub authority_decision_digest: Digest,
    /// Digest of the grants that come into force.
    #[n(10)]
    pub grants_digest: Digest,
    /// Digest of the kernel that is in force.
    #[n(11)]
    pub safety_kernel_digest: Digest,
    /// Digest of the previous constitution. [`Digest::ZERO`] for the first receipt.
    #[n(12)]
    pub previous_constitution_digest: Digest,
    /// Digest of the quorum policy in force: [`Constitution::quorum_policy_digest`].
    #[n(13)]
    pub quorum_policy_digest: Digest,
    /// When the receipt was made. Never later than `activates_at`.
    #[n(14)]
    pub issued_at: u64,
}

impl AutonomyActivationReceipt {
    /// The receipt's id: the digest of the record.
    pub fn id(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// Digest of a set of grants. Their order does not matter.
pub fn grants_digest<'a>(grants: impl Iterator<Item = &'a AutonomyGrant>) -> Digest {
    let mut ids: Vec<GrantId> = grants.map(AutonomyGrant::id).collect();
    ids.sort();
    Digest::of(&ids.to_canonical())
}
