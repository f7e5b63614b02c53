//! Checks whether persons could still govern the organism after a change. If no person
//! could propose and approve an amendment or a reset, a mistake could never be corrected.
//!
//! The check runs for the genesis and for every change that could exclude the last persons: an
//! amendment, a revocation or rotation of a subject, a revocation of a key, an act of the root, and
//! a new feature level.

use std::collections::BTreeSet;

use redlatch_types::SubjectId;
use redlatch_types::limits::{APPROVAL_LEVEL, APPROVALS_PER_INTENT_MAX, STOP_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{
    ActionClass, ActorKind, ClientIdentity, Constitution, EnrolledKey, ORGANISM_REALM, SafetyKernel,
};

use crate::authority::Governance;
use crate::persons::can_hold_keys;

/// Actions that persons must be able to decide in every mode. Without them an organism can never
/// change again.
const ESSENTIAL_ACTIONS: [ActionClass; 3] =
    [ActionClass::ConstitutionAmend, ActionClass::KeyChange, ActionClass::ResetFrozen];

/// The organism as it would be after a change.
pub(super) struct OrganismAfter<'a> {
    /// The organism before the change.
    pub(super) governance: &'a Governance,
    /// The kernel after the change.
    pub(super) kernel: &'a SafetyKernel,
    /// The constitution after the change.
    pub(super) constitution: &'a Constitution,
    /// The subject that the change revokes or excludes from governing.
    pub(super) removed_subject: Option<&'a SubjectId>,
    /// The key that the change revokes.
    pub(super) removed_key: Option<&'a EnrolledKey>,
    /// The feature level after the change.
    pub(super) feature_level: u64,
}

impl<'a> OrganismAfter<'a> {
    /// The organism without a change.
    pub(super) fn unchanged(governance: &'a Governance) -> OrganismAfter<'a> {
        OrganismAfter {
            governance,
            kernel: &governance.kernel,
            constitution: &governance.constitution,
            removed_subject: None,
            removed_key: None,
            feature_level: governance.feature_level,
        }
    }

    /// Whether some subject could still propose the `ESSENTIAL_ACTIONS`, and enough other persons could
    /// approve them. The person to whom the proposer belongs does not count as an approver.
    pub(super) fn can_be_governed(&self) -> bool {
        let governance = self.governance;
        let keys = governance.human_keys.values().map(|enrolled| &enrolled.key);
        let persons: BTreeSet<&SubjectId> =
            keys.filter(|key| self.can_approve(key)).map(|key| &key.subject_id).collect();
        // A passkey works for one relying party only (WebAuthn L3 §5.8.3). If the constitution renamed its
        // first relying party, `webauthn_rp_id`, all passkeys of that party would stop working.
        let keeps_relying_party = self.constitution.webauthn_rp_id == governance.constitution.webauthn_rp_id;
        let required = self.constitution.human_approvals_required.max(1);
        // From this level on, only recorded approvals count, and the journal records a limited number for each intent.
        let can_be_recorded = self.feature_level < APPROVAL_LEVEL || required <= APPROVALS_PER_INTENT_MAX as u64;
        let has_enough_approvers = |proposer: &ClientIdentity| {
            let approvers = persons.iter().filter(|it| **it != proposer.person());
            approvers.count() as u64 >= required
        };
        keeps_relying_party
            && can_be_recorded
            && governance.subjects.values().any(|subject| self.can_propose(subject) && has_enough_approvers(subject))
    }

    /// Whether this passkey could approve all `ESSENTIAL_ACTIONS` after the change.
    fn can_approve(&self, key: &EnrolledKey) -> bool {
        key.revoked_at.is_none()
            && self.kernel.human_attestation_classes.contains(&key.attestation_class)
            && ESSENTIAL_ACTIONS
                .iter()
                .all(|action| self.constitution.lets_decide(key, *action, self.kernel, self.feature_level))
            && self.constitution.relying_party_of(key).is_some()
            && self
                .governance
                .enrolled(&key.subject_id)
                .filter(|subject| self.feature_level < TEAM_LEVEL || subject.has_scope(ORGANISM_REALM))
                .is_some_and(|subject| can_hold_keys(subject, self.feature_level))
            && self.removed_subject != Some(&key.subject_id)
            && self.removed_key != Some(key)
    }

    fn can_propose(&self, subject: &ClientIdentity) -> bool {
        let loses_principal = self.removed_subject.is_some_and(|it| subject.acts_for(it))
            || self.governance.has_revoked_principal(subject);
        // During its own stop, only a person or an operator can propose the reset.
        let can_reset = matches!(subject.actor_kind, ActorKind::Human | ActorKind::Operator);
        subject.revoked_at.is_none()
            && (self.feature_level < STOP_LEVEL || (can_reset && !loses_principal))
            && !matches!(subject.actor_kind, ActorKind::Gate | ActorKind::Brain)
            && subject.scopes.iter().any(|it| it.as_str() == ORGANISM_REALM)
            && self.removed_subject != Some(&subject.subject_id)
    }
}
