//! The conditions that every kernel and every constitution must meet, whoever proposes them. The checks of a genesis,
//! of an amendment and of an act of the root use this file.
//!
//! The kernel sets minimum requirements for the constitution, such as three votes for a decision. This file sets the
//! minimum requirements for the kernel.

use std::collections::BTreeSet;

use redlatch_types::limits::{
    APPROVAL_LEVEL, CHECK_LISTED_MAX, CHECKS_MAX, CHECKS_PER_REPOSITORY_MAX, COVERAGE_LEVEL, FAILURE_DOMAINS_MIN,
    POLICY_CLAUSES_MAX, SCOPES_MAX, TEAM_LEVEL,
};
use redlatch_types::records::{
    AttestationClass, BadBlock, BlockPayload, CANONICALIZATION_VERSION, CheckRule, Constitution, Mode, OrganismKind,
    PolicyClause, PullRequestRules, RefProtection, Roster, SafetyKernel, Tier,
};
use redlatch_types::{Canonical, Digest, Refusal};

use super::relying_parties;
use crate::authority::Governance;
use crate::planted::Bug;
use crate::registry::registry_digest;

/// The reserved name of the organism's owner. An intent without a grant, which persons decide, names this subject as
/// the source of its authority.
pub(crate) const OWNER: &str = "owner";
/// The issuer of intents: the journal.
pub(crate) const ISSUER: &str = "journal";

/// Whether the kernel, which only the root can change, meets the minimum requirements for every kernel.
pub(super) fn is_valid_kernel(kernel: &SafetyKernel, kind: OrganismKind) -> bool {
    // A person's passkey in a file is allowed in development organisms only.
    let passkeys_are_protected =
        kind == OrganismKind::Development || !kernel.human_attestation_classes.contains(&AttestationClass::Software);
    kernel.minimum_verifier_seats >= 4
        && kernel.minimum_quorum_threshold >= 3
        && (kernel.minimum_failure_domains >= FAILURE_DOMAINS_MIN || kernel.is_one_server())
        && kernel.proposer_executor_nonvoting
        && kernel.sentinel_required_and_nonvoting
        && kernel.sentinel_red_absolute_veto
        && kernel.sentinel_outbox_antirollback_required
        && kernel.required_sentinel_unavailable_fail_closed
        && kernel.canonicalization_version == CANONICALIZATION_VERSION
        && passkeys_are_protected
}

/// Whether the kernel pins the builds of the roster's verifiers, its sentinel and its actuator.
pub(super) fn pins_match(kernel: &SafetyKernel, roster: &Roster) -> bool {
    let builds: Vec<Digest> = roster.verifiers.iter().map(|v| v.builds_digest).collect();
    kernel.verifier_binary_digest == Digest::of(&builds.to_canonical())
        && kernel.sentinel_identity_binary_policy_digest == roster.sentinel.pin_digest()
        && kernel.safety_actuator_identity_binary_policy_digest == roster.actuator.pin_digest()
}

/// Whether `constitution` meets the kernel's requirements and names exactly the roster's verifiers.
pub(super) fn is_valid_constitution(constitution: &Constitution, kernel: &SafetyKernel, roster: &Roster) -> bool {
    let spec = &constitution.independence_spec;
    let seats = roster.verifier_seats();
    let domains: BTreeSet<_> = seats.iter().map(|s| &s.failure_domain).collect();
    constitution.safety_kernel_digest == kernel.digest()
        && constitution.budgets_risk_actions_digest == registry_digest()
        && seats.len() as u64 >= kernel.minimum_verifier_seats
        && spec.four_voting_verifier_principals == seats
        && spec.quorum_threshold >= kernel.minimum_quorum_threshold
        && spec.quorum_threshold <= seats.len() as u64
        && spec.minimum_failure_domains >= kernel.minimum_failure_domains
        && spec.minimum_failure_domains <= domains.len() as u64
        && (domains.len() == 1 || !kernel.is_one_server())
        && spec.proposer_executor_nonvoting
        && spec.nonvoting_sentinel_id == roster.sentinel.name
        && constitution.human_approvals_required >= 1
        && constitution.policy_clauses().count() <= POLICY_CLAUSES_MAX
        && constitution.policy_clauses().all(is_valid_clause)
        && constitution.check_owner_rules().is_ok()
        && constitution.mission_refs.len() <= SCOPES_MAX
        && constitution.reserved_resources.len() <= SCOPES_MAX
        && are_valid_checks(&Vec::from_iter(constitution.all_checks()))
        && are_valid_protections(&constitution.protections)
        && constitution.change_approvals.len() <= CHECKS_MAX
        && constitution.change_approvals.is_sorted_by(|a, b| a < b)
        && constitution.forges.len() <= CHECKS_MAX
        && constitution.forges.is_sorted_by(|a, b| a.repository < b.repository)
        && constitution.forges.iter().all(PullRequestRules::is_valid)
        && constitution.check_served_paths().is_ok()
        && constitution.evidence.as_ref().map_or(!kernel.evidence_rule_required, |it| it.validate().is_ok())
        && roster.builds.is_valid()
}

/// Whether the clause decides day-to-day work only, and requires evidence for it.
fn is_valid_clause(clause: &PolicyClause) -> bool {
    let bounded = |len: usize| (1..=SCOPES_MAX).contains(&len);
    clause.action_classes.iter().all(|c| c.is_operational())
        && bounded(clause.action_classes.len())
        && bounded(clause.risk_domains.len())
        && bounded(clause.resource_environment_scope.len())
        && bounded(clause.required_gates.len())
        && bounded(clause.runners.len())
}

/// Whether the checks are valid, few enough, and each has a name of its own in its repository.
fn are_valid_checks(checks: &[&CheckRule]) -> bool {
    checks.len() <= CHECKS_MAX
        && checks.iter().all(|check| {
            let siblings = || checks.iter().filter(|it| it.repository == check.repository);
            check.validate().is_ok()
                && siblings().count() <= CHECKS_PER_REPOSITORY_MAX
                && siblings().filter(|it| it.name == check.name).count() == 1
        })
}

/// Whether the protections are valid, few enough, and each is for another repository.
fn are_valid_protections(protections: &[RefProtection]) -> bool {
    protections.len() <= CHECKS_MAX
        && protections.iter().all(RefProtection::is_valid)
        && protections.is_sorted_by(|a, b| a.repository < b.repository)
}

/// Whether `next` may follow the constitution in force. It names that constitution, is the next
/// epoch and is valid. It still allows HUMAN_GATED and the active mode.
pub(super) fn is_valid_amendment(governance: &Governance, next: &Constitution) -> bool {
    let current = &governance.constitution;
    next.constitution_epoch == current.constitution_epoch.next()
        && (next.previous_constitution_digest == current.digest() || Bug::AmendmentOfAnother.planted())
        // The proposer leaves this field empty. The activation fills in the decision that has approved the amendment.
        && next.old_runtime_approval_digest == Digest::ZERO
        // Blocks and the evidence rule have actions of their own, so an amendment must not change them.
        && (next.blocks == current.blocks || Bug::AmendmentChangesBlocks.planted())
        && (next.evidence == current.evidence
            || Bug::AmendmentChangesEvidence.planted())
        && next.allowed_autonomy_modes.contains(&Mode::HumanGated)
        && next
            .allowed_autonomy_modes
            .contains(&governance.epoch.active_mode)
        && (is_valid_constitution(next, &governance.kernel, &governance.roster)
            || Bug::FloorsLowered.planted())
        && are_valid_relying_parties(governance, next)
        && level_allows_check_options(governance, next)
        && (governance.feature_level >= TEAM_LEVEL || next.owner_rules().is_empty())
}

/// Whether the feature level allows what the checks of `next` use. Options and long host names need `TEAM_LEVEL`,
/// because earlier builds consider both invalid.
fn level_allows_check_options(governance: &Governance, next: &Constitution) -> bool {
    (governance.feature_level >= TEAM_LEVEL || !next.all_checks().any(CheckRule::needs_team_level))
        && level_allows_check_paths(next, governance.feature_level)
}

/// Whether the builds of this level accept the checks' terms about untested files, and their number of test paths.
pub(super) fn level_allows_check_paths(constitution: &Constitution, feature_level: u64) -> bool {
    let is_of_level_11 = |check: &CheckRule| {
        check.terms.test_paths.len() <= CHECK_LISTED_MAX
            && check.terms.exempt_paths.is_empty()
            && !check.terms.cannot_fail
    };
    feature_level >= COVERAGE_LEVEL || constitution.all_checks().all(is_of_level_11)
}

/// The constitution after a change of a block, if that constitution is valid.
pub(super) fn with_block(governance: &Governance, change: &BlockPayload) -> Result<Constitution, Refusal> {
    let next = governance.constitution.after_block_change(change).map_err(|fault| match fault {
        BadBlock::Paths | BadBlock::Checks => Refusal::KernelFloor,
        BadBlock::Versions => Refusal::StaleScope,
        BadBlock::Unchanged | BadBlock::Unknown => Refusal::WrongState,
        BadBlock::Size => Refusal::LimitExceeded,
    })?;
    let is_valid = is_valid_constitution(&next, &governance.kernel, &governance.roster)
        && level_allows_check_options(governance, &next);
    is_valid.then_some(next).ok_or(Refusal::KernelFloor)
}

/// Whether the relying parties of `next` are sound. The origins of the first relying party are checked only if they
/// change, so that origins which earlier builds have accepted may stay.
fn are_valid_relying_parties(governance: &Governance, next: &Constitution) -> bool {
    let keeps_origins = next.webauthn_origins == governance.constitution.webauthn_origins;
    let is_first_valid =
        governance.feature_level < APPROVAL_LEVEL || keeps_origins || relying_parties::first_is_sound(next);
    is_first_valid && relying_parties::are_sound(next)
}

/// The next higher tier. A5 stays A5.
pub(super) fn one_higher(tier: Tier) -> Tier {
    let above = Tier::ALL.iter().copied().find(|t| *t > tier);
    above.unwrap_or(tier)
}

/// The next lower tier. A0 stays A0.
pub(crate) fn one_lower(tier: Tier) -> Tier {
    let below = Tier::ALL.iter().rev().copied().find(|t| *t < tier);
    below.unwrap_or(tier)
}
