//! Payloads that bundle several changes into one decision of persons, such as a new subject together with its keys and
//! its first grant.
//!
//! No payload here has an action class of its own. A new class would change the digest of the journal's table that
//! classifies all actions.

use minicbor::{Decode, Encode};

use super::action::{
    ActionPayload, AmendPayload, GrantPayload, KeyPayload, PromotionPayload, RosterPayload, SubjectPayload,
};
use super::admission::AddedRepository;
use super::base::Tier;
use super::genesis::ClientIdentity;
use super::governance::Constitution;
use super::human::EnrolledKey;
use crate::bytes::Digest;
use crate::ids::{GrantId, SubjectId};

/// Admits a new subject.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AdmitPayload {
    /// The subject.
    #[n(0)]
    pub subject: ClientIdentity,
    /// Its approval keys, if it is a person.
    #[n(1)]
    pub human_keys: Vec<EnrolledKey>,
    /// Its first grant, which is at most A1.
    #[n(2)]
    pub grant: Option<PromotionPayload>,
}

/// Adds a repository.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RepositoryPayload {
    /// The repository.
    #[n(0)]
    pub repository: AddedRepository,
    /// The new gate that protects it.
    #[n(1)]
    pub gate: ClientIdentity,
    /// Enrolled subjects that may act on it from now on, ascending.
    #[n(2)]
    pub subjects: Vec<SubjectId>,
    /// The next constitution, from feature level 10 on. It only adds the first rules of this repository: its protected
    /// refs, its checks and its approval of changes.
    #[n(3)]
    pub constitution: Option<Box<Constitution>>,
}

/// Renews a grant. Its tier, actions, risks and resources stay.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RenewalPayload {
    /// The grant.
    #[n(0)]
    pub grant_id: GrantId,
    /// The subject that has it.
    #[n(1)]
    pub subject_id: SubjectId,
    /// How many actions it may commit after the renewal.
    #[n(2)]
    pub budget: u64,
    /// How many of those actions it may commit on one day.
    #[n(3)]
    pub daily_budget: Option<u64>,
    /// The grant's new expiry.
    #[n(4)]
    pub expires_at: u64,
    /// Digest of the data that justifies the renewal.
    #[n(5)]
    pub dataset_digest: Digest,
    /// Digest of the plan for taking it back.
    #[n(6)]
    pub rollback_digest: Digest,
}

/// Restores grants after a reset.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RestorationPayload {
    /// The grants, ascending by id.
    #[n(0)]
    pub grants: Vec<RestoredGrant>,
    /// Digest of the data that justifies the restoration.
    #[n(1)]
    pub dataset_digest: Digest,
    /// Digest of the plan for taking it back.
    #[n(2)]
    pub rollback_digest: Digest,
}

/// One grant of a restoration.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RestoredGrant {
    /// The grant.
    #[n(0)]
    pub grant_id: GrantId,
    /// The subject that has it.
    #[n(1)]
    pub subject_id: SubjectId,
    /// Its tier afterwards: at most the one before the reset.
    #[n(2)]
    pub tier: Tier,
}

impl SubjectPayload {
    /// Returns the subject's record as this change would put it into force. Returns `None` for a revocation, and if the
    /// subject of a `Rescope` or `Readmit` is unknown.
    ///
    /// `enrolled` looks up a subject's present record. Those two changes copy all other fields from that record, so
    /// that the proposer cannot alter them.
    pub fn record<'a>(
        &self,
        enrolled: impl FnOnce(&SubjectId) -> Option<&'a ClientIdentity>,
    ) -> Option<ClientIdentity> {
        Some(match self {
            SubjectPayload::Enrol(it) | SubjectPayload::Rotate(it) => it.clone(),
            SubjectPayload::Admit(it) => it.subject.clone(),
            SubjectPayload::AddRepository(it) => it.gate.clone(),
            SubjectPayload::Rescope { subject_id, scopes } => {
                ClientIdentity { scopes: scopes.clone(), ..enrolled(subject_id)?.clone() }
            }
            SubjectPayload::Readmit { subject_id, admission } => {
                ClientIdentity { admission: Some(admission.clone()), ..enrolled(subject_id)?.clone() }
            }
            SubjectPayload::Revoke(_) => return None,
        })
    }
}

impl ActionPayload {
    /// The admission of a subject, if the action is one.
    fn admit(&self) -> Option<&AdmitPayload> {
        if let ActionPayload::SubjectChange(change) = self
            && let SubjectPayload::Admit(admit) = &**change
        {
            return Some(admit);
        }
        None
    }

    /// The next constitution, if the action adds a repository together with its rules.
    pub fn bundled_constitution(&self) -> Option<&Constitution> {
        if let ActionPayload::SubjectChange(change) = self
            && let SubjectPayload::AddRepository(added) = &**change
        {
            return added.constitution.as_deref();
        }
        None
    }

    /// Returns the actions of other classes that this action bundles. A RED, rule or exclusion that covers one of these
    /// parts covers the whole action.
    pub fn parts(&self) -> Vec<ActionPayload> {
        if let Some(next) = self.bundled_constitution() {
            return vec![ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution: next.clone() }))];
        }
        let Some(admit) = self.admit() else {
            return Vec::new();
        };
        let keys = admit.human_keys.iter().cloned().map(KeyPayload::Enrol);
        let grants = admit.grant.iter().cloned().map(GrantPayload::Promote);
        let keys = keys.map(|key| ActionPayload::KeyChange(Box::new(key)));
        keys.chain(grants.map(|grant| ActionPayload::GrantChange(Box::new(grant)))).collect()
    }

    /// Returns the subjects that gain from an admission, a renewal or a restoration. They may neither propose nor
    /// approve the action. If an admitted subject gets a grant, the person that it belongs to gains too.
    ///
    /// The target of an ordinary promotion is not listed, because the intent names it in a field of its own.
    pub fn beneficiaries(&self) -> Vec<&SubjectId> {
        if let Some(admit) = self.admit() {
            let has_grant = admit.grant.is_some();
            let person = has_grant.then(|| admit.subject.person());
            return person.into_iter().chain([&admit.subject.subject_id]).collect();
        }
        let ActionPayload::GrantChange(change) = self else {
            return Vec::new();
        };
        match &**change {
            GrantPayload::Renew(it) => vec![&it.subject_id],
            GrantPayload::Restore(restoration) => restoration.grants.iter().map(|grant| &grant.subject_id).collect(),
            GrantPayload::Promote(_) | GrantPayload::Demote { .. } | GrantPayload::Revoke(_) => Vec::new(),
        }
    }

    /// Whether persons must decide the action in every mode. That holds, among others, for this module's payloads and
    /// for every action that contains an admission. Builds below [`crate::limits::ADMISSION_LEVEL`] cannot read such an
    /// action.
    pub fn needs_persons(&self) -> bool {
        match self {
            ActionPayload::GrantChange(change) => {
                matches!(**change, GrantPayload::Renew(_) | GrantPayload::Restore(_))
            }
            ActionPayload::SubjectChange(change) => match &**change {
                SubjectPayload::Enrol(it) | SubjectPayload::Rotate(it) => it.admission.is_some(),
                SubjectPayload::Admit(_)
                | SubjectPayload::AddRepository(_)
                | SubjectPayload::Rescope { .. }
                | SubjectPayload::Readmit { .. } => true,
                SubjectPayload::Revoke(_) => false,
            },
            ActionPayload::RosterChange(change) => match &**change {
                RosterPayload::Join(it) => it.admission.is_some() || it.joining.is_some(),
                RosterPayload::Readmit { .. } | RosterPayload::Builds(_) => true,
                RosterPayload::Promote(_) | RosterPayload::Remove(_) => false,
            },
            ActionPayload::VerifierSetChange(seats) => seats.iter().any(|it| it.admission.is_some()),
            ActionPayload::AdoptHead(_) | ActionPayload::BlockChange(_) | ActionPayload::EvidenceChange(_) => true,
            ActionPayload::Land(_)
            | ActionPayload::ReleasePromote(_)
            | ActionPayload::ConstitutionAmend(_)
            | ActionPayload::ModeActivate(_)
            | ActionPayload::ResetFrozen(_)
            | ActionPayload::BlockRatify(_)
            | ActionPayload::BlockArchive(_)
            | ActionPayload::KeyChange(_)
            | ActionPayload::ExternalEffect(_)
            | ActionPayload::Call(_)
            | ActionPayload::ResolveEffect(_) => false,
        }
    }
}
