//! Actions: what an action does, which resource it changes, and how to undo its effect.
//!
//! ```text
//!   outside the journal              inside the journal
//!   (an executor claims the effect,  (the action takes effect by `Activate`)
//!   makes it and reports)
//!   land · release_promote ·         constitution_amend · mode_activate · grant_change ·
//!   block_ratify · block_archive ·   resolve_effect · subject_change · key_change ·
//!   external_effect                  roster_change · verifier_set_change · reset_frozen
//! ```
//!
//! Every action changes exactly one resource. It takes effect only if the resource has the expected
//! version and, outside the journal, the expected head, such as a ref's commit. A resource has a realm, for example a
//! repository, and a path in it. Permissions name the realm and a prefix of the path.

use std::fmt;

use minicbor::{Decode, Encode};

use super::admission::TlsAdmission;
use super::base::{ActionClass, Mode, Text, Tier};
use super::block::BlockPayload;
use super::bundled::{AdmitPayload, RenewalPayload, RepositoryPayload, RestorationPayload};
use super::call::CallPayload;
use super::effect::OutcomeKind;
use super::evidence::EvidenceRequirements;
use super::genesis::ClientIdentity;
use super::governance::{AutonomyGrant, Constitution, ResourceScope};
use super::human::EnrolledKey;
use super::roster::{AllowedBuilds, RosterNode, RosterVerifier};
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{GrantId, HumanKeyId, Name, NodeId, ResourceId, StopNumber, SubjectId, TransactionId};

/// The realm of the organism's own parts, which the journal stores. No repository may have this
/// name.
pub const ORGANISM_REALM: &str = "organism";

/// The content of an action. Each variant belongs to one action class.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum ActionPayload {
    /// Move a ref of a repository to a candidate commit.
    #[n(1)]
    Land(#[n(0)] LandPayload),
    /// Promote a release to a channel of an environment.
    #[n(2)]
    ReleasePromote(#[n(0)] SwapPayload),
    /// Replace the constitution.
    #[n(3)]
    ConstitutionAmend(#[n(0)] Box<AmendPayload>),
    /// Activate a mode.
    #[n(4)]
    ModeActivate(#[n(0)] ModePayload),
    /// Give, raise, lower or revoke a grant.
    #[n(5)]
    GrantChange(#[n(0)] Box<GrantPayload>),
    /// Change the nodes, one at a time.
    #[n(6)]
    RosterChange(#[n(0)] Box<RosterPayload>),
    /// End stops.
    #[n(7)]
    ResetFrozen(#[n(0)] ResetPayload),
    /// Accept a block: a part of a system's architecture.
    #[n(8)]
    BlockRatify(#[n(0)] SwapPayload),
    /// Retire a block.
    #[n(9)]
    BlockArchive(#[n(0)] SwapPayload),
    /// Enrol, rotate or revoke a subject.
    #[n(10)]
    SubjectChange(#[n(0)] Box<SubjectPayload>),
    /// Enrol, rotate or revoke a person's key.
    #[n(11)]
    KeyChange(#[n(0)] Box<KeyPayload>),
    /// Replace the voting verifiers. The quorum then needs a new key.
    #[n(12)]
    VerifierSetChange(#[n(0)] Vec<RosterVerifier>),
    /// Any other effect outside the journal.
    #[n(13)]
    ExternalEffect(#[n(0)] SwapPayload),
    /// Record how a claimed effect ended, if its executor could not determine it.
    #[n(14)]
    ResolveEffect(#[n(0)] ResolvePayload),
    /// Accept that a ref has moved without its gate, from `old` to `new`. `new` is empty if the ref is gone.
    #[n(15)]
    AdoptHead(#[n(0)] LandPayload),
    /// Let an effector run one of its actions.
    #[n(16)]
    Call(#[n(0)] Box<CallPayload>),
    /// Ratify or archive a block of the constitution.
    #[n(17)]
    BlockChange(#[n(0)] Box<BlockPayload>),
    /// Set or remove the evidence rule of the constitution.
    #[n(18)]
    EvidenceChange(#[n(0)] Option<Box<EvidenceRequirements>>),
}

/// Payload of `land`: moves one ref from `old` to `new`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct LandPayload {
    /// The ref.
    #[n(0)]
    pub resource: GitRef,
    /// Full object id that the ref must have. Empty if the ref must not exist.
    #[n(1)]
    pub old: Bytes,
    /// Full object id of the candidate commit.
    #[n(2)]
    pub new: Bytes,
}

/// Payload of every other effect outside the journal: moves one resource from `old` to `new`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct SwapPayload {
    /// The resource.
    #[n(0)]
    pub resource: ExternalResource,
    /// The resource's head before the effect, in the executor's notation. Empty if the resource
    /// must not exist.
    #[n(1)]
    pub old: Bytes,
    /// The resource's head after the effect. For a release, it is the digest of exactly the tested
    /// artifact.
    #[n(2)]
    pub new: Bytes,
}

/// Payload of `constitution_amend`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AmendPayload {
    /// The new constitution. It names its predecessor and has the next epoch.
    #[n(0)]
    pub constitution: Constitution,
}

/// Payload of `mode_activate`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ModePayload {
    /// The mode.
    #[n(0)]
    pub mode: Mode,
    /// State time from which the mode can be activated.
    #[n(1)]
    pub activates_at: u64,
    /// Digest of the gate receipts: test results that the mode needs.
    #[n(2)]
    pub gate_receipts_digest: Digest,
    /// Digest of the plan for leaving the mode again.
    #[n(3)]
    pub rollback_plan_digest: Digest,
}

/// Payload of `grant_change`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum GrantPayload {
    /// Give a grant, or raise one by one tier. Requires a dataset and a rollback.
    #[n(1)]
    Promote(#[n(0)] PromotionPayload),
    /// Lower a grant.
    #[n(2)]
    Demote {
        /// The grant.
        #[n(0)]
        grant_id: GrantId,
        /// Its new tier.
        #[n(1)]
        tier: Tier,
    },
    /// Revoke a grant.
    #[n(3)]
    Revoke(#[n(0)] GrantId),
    /// Give a grant a new budget and a new expiry.
    #[n(4)]
    Renew(#[n(0)] RenewalPayload),
    /// Restore the tiers of grants that a reset has lowered.
    #[n(5)]
    Restore(#[n(0)] RestorationPayload),
}

/// A promotion: a new grant, or a higher tier for an existing one. It applies only to the subject, actions, risks,
/// resources and budget that the grant names.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PromotionPayload {
    /// The new grant.
    #[n(0)]
    pub grant: AutonomyGrant,
    /// The grant that it replaces. That grant must be one tier lower, and for the same subject,
    /// actions, risks and resources. `None` for a first grant, which is at most A1.
    #[n(1)]
    pub replaces: Option<GrantId>,
    /// Digest of the data that justifies the promotion. The data must be for the same action,
    /// risk and resource.
    #[n(2)]
    pub dataset_digest: Digest,
    /// Digest of the plan for withdrawing the promotion.
    #[n(3)]
    pub rollback_digest: Digest,
}

/// Payload of `roster_change`: one node at a time.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum RosterPayload {
    /// A node joins as a learner, so it does not count for majorities yet.
    #[n(1)]
    Join(#[n(0)] RosterNode),
    /// A learner becomes a voter.
    #[n(2)]
    Promote(#[n(0)] NodeId),
    /// A node leaves.
    #[n(3)]
    Remove(#[n(0)] NodeId),
    /// A node gets a new admission.
    #[n(4)]
    Readmit {
        /// The node.
        #[n(0)]
        node_id: NodeId,
        /// The new admission.
        #[n(1)]
        admission: Box<TlsAdmission>,
    },
    /// Replace the lists of builds that nodes and verifiers may run.
    #[n(5)]
    Builds(#[n(0)] AllowedBuilds),
}

/// Payload of `reset_frozen`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ResetPayload {
    /// The stops to end, ascending: all that cover the scope.
    #[n(0)]
    pub grounds: Vec<StopNumber>,
    /// What went wrong and how it was repaired, for people and for the sentinel.
    #[n(1)]
    pub cause: Text,
}

/// Payload of `resolve_effect`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ResolvePayload {
    /// The transaction whose effect was claimed and has no outcome.
    #[n(0)]
    pub transaction_id: TransactionId,
    /// How the effect ended. `outcome_unknown` is not allowed.
    #[n(1)]
    pub outcome: OutcomeKind,
    /// The resource's head, as persons have found it.
    #[n(2)]
    pub observed_head: Bytes,
}

/// Payload of `subject_change`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum SubjectPayload {
    /// Enrol a subject.
    #[n(1)]
    Enrol(#[n(0)] ClientIdentity),
    /// Replace an enrolled subject's key and other fields.
    #[n(2)]
    Rotate(#[n(0)] ClientIdentity),
    /// Revoke a subject permanently.
    #[n(3)]
    Revoke(#[n(0)] SubjectId),
    /// Enrol a subject together with its approval keys and its first grant.
    #[n(4)]
    Admit(#[n(0)] Box<AdmitPayload>),
    /// Add a repository with its gate.
    #[n(5)]
    AddRepository(#[n(0)] Box<RepositoryPayload>),
    /// Give a subject other scopes. Nothing else changes.
    #[n(6)]
    Rescope {
        /// The subject.
        #[n(0)]
        subject_id: SubjectId,
        /// Its new scopes.
        #[n(1)]
        scopes: Vec<Name>,
    },
    /// Give a subject a new admission. Nothing else changes.
    #[n(7)]
    Readmit {
        /// The subject.
        #[n(0)]
        subject_id: SubjectId,
        /// The new admission.
        #[n(1)]
        admission: Box<TlsAdmission>,
    },
}

/// Payload of `key_change`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum KeyPayload {
    /// Enrol a person's key.
    #[n(1)]
    Enrol(#[n(0)] EnrolledKey),
    /// Replace a key of the same person.
    #[n(2)]
    Rotate {
        /// Id of the old key.
        #[n(0)]
        old_id: HumanKeyId,
        /// The new key.
        #[n(1)]
        key: EnrolledKey,
    },
    /// Revoke a key permanently.
    #[n(3)]
    Revoke(#[n(0)] HumanKeyId),
}

/// One ref of one repository.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct GitRef {
    /// The repository's name in gates and grants.
    #[n(0)]
    pub repository: Name,
    /// Full name of the ref, `refs/heads/…`.
    #[n(1)]
    pub reference: Text,
}

/// A resource outside the journal that is not a git ref.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ExternalResource {
    /// The environment or system, by the name under which its executor is enrolled.
    #[n(0)]
    pub realm: Name,
    /// The resource's name there, for example `channels/stable` or `blocks/42`.
    #[n(1)]
    pub path: Text,
}

/// What an action changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum ResourceRef {
    /// A git ref.
    #[n(1)]
    GitRef(#[n(0)] GitRef),
    /// Another resource outside the journal.
    #[n(2)]
    External(#[n(0)] ExternalResource),
    /// A part of the organism itself.
    #[n(3)]
    Organism(#[n(0)] Text),
}

impl GitRef {
    /// The resource's identifier: the digest of this record.
    pub fn id(&self) -> ResourceId {
        ResourceId(Digest::of(&self.to_canonical()))
    }
}

impl ResourceRef {
    /// The resource's identifier.
    pub fn id(&self) -> ResourceId {
        match self {
            ResourceRef::GitRef(git) => git.id(),
            ResourceRef::External(_) | ResourceRef::Organism(_) => {
                ResourceId(Digest::of_parts(&[b"redlatch/v1/resource\0", &self.to_canonical()]))
            }
        }
    }

    /// The repository, environment or system that the resource belongs to.
    pub fn realm(&self) -> &str {
        match self {
            ResourceRef::GitRef(git) => git.repository.as_str(),
            ResourceRef::External(external) => external.realm.as_str(),
            ResourceRef::Organism(_) => ORGANISM_REALM,
        }
    }

    /// The path within the realm.
    pub fn path(&self) -> &str {
        match self {
            ResourceRef::GitRef(git) => git.reference.as_str(),
            ResourceRef::External(external) => external.path.as_str(),
            ResourceRef::Organism(part) => part.as_str(),
        }
    }

    /// The git ref, if the resource is one.
    pub fn git_ref(&self) -> Option<&GitRef> {
        match self {
            ResourceRef::GitRef(git) => Some(git),
            ResourceRef::External(_) | ResourceRef::Organism(_) => None,
        }
    }

    /// Whether `scope` covers the resource. An empty prefix covers nothing.
    pub fn covered_by(&self, scope: &ResourceScope) -> bool {
        let prefix = scope.ref_prefix.as_str();
        !prefix.is_empty() && scope.repository.as_str() == self.realm() && self.path().starts_with(prefix)
    }
}

impl fmt::Display for ResourceRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.realm(), self.path())
    }
}

impl ActionPayload {
    /// The class of the action.
    pub fn class(&self) -> ActionClass {
        match self {
            ActionPayload::Land(_) => ActionClass::Land,
            ActionPayload::ReleasePromote(_) => ActionClass::ReleasePromote,
            ActionPayload::ConstitutionAmend(_) | ActionPayload::BlockChange(_) | ActionPayload::EvidenceChange(_) => {
                ActionClass::ConstitutionAmend
            }
            ActionPayload::ModeActivate(_) => ActionClass::ModeActivate,
            ActionPayload::GrantChange(_) => ActionClass::GrantChange,
            ActionPayload::RosterChange(_) => ActionClass::RosterChange,
            ActionPayload::ResetFrozen(_) => ActionClass::ResetFrozen,
            ActionPayload::BlockRatify(_) => ActionClass::BlockRatify,
            ActionPayload::BlockArchive(_) => ActionClass::BlockArchive,
            ActionPayload::SubjectChange(_) => ActionClass::SubjectChange,
            ActionPayload::KeyChange(_) => ActionClass::KeyChange,
            ActionPayload::VerifierSetChange(_) => ActionClass::VerifierSetChange,
            ActionPayload::ExternalEffect(_) | ActionPayload::Call(_) => ActionClass::ExternalEffect,
            ActionPayload::AdoptHead(_) | ActionPayload::ResolveEffect(_) => ActionClass::ResolveEffect,
        }
    }

    /// The one resource that the action changes.
    pub fn resource(&self) -> ResourceRef {
        let organism = |part: &str| ResourceRef::Organism(Text::lossy(part));
        match self {
            ActionPayload::Land(land) => ResourceRef::GitRef(land.resource.clone()),
            ActionPayload::ReleasePromote(swap)
            | ActionPayload::BlockRatify(swap)
            | ActionPayload::BlockArchive(swap)
            | ActionPayload::ExternalEffect(swap) => ResourceRef::External(swap.resource.clone()),
            ActionPayload::Call(it) => ResourceRef::External(it.swap.resource.clone()),
            ActionPayload::ConstitutionAmend(_) | ActionPayload::BlockChange(_) | ActionPayload::EvidenceChange(_) => {
                organism("constitution")
            }
            ActionPayload::ModeActivate(_) => organism("mode"),
            ActionPayload::GrantChange(_) => organism("grants"),
            ActionPayload::SubjectChange(_) => organism("subjects"),
            ActionPayload::KeyChange(_) => organism("keys"),
            ActionPayload::RosterChange(_) => organism("roster/nodes"),
            ActionPayload::VerifierSetChange(_) => organism("roster/verifiers"),
            ActionPayload::ResetFrozen(_) => organism("grounds"),
            ActionPayload::AdoptHead(_) | ActionPayload::ResolveEffect(_) => organism("effects"),
        }
    }

    /// The payload of `land`, if the action is one.
    pub fn land(&self) -> Option<&LandPayload> {
        let ActionPayload::Land(land) = self else {
            return None;
        };
        Some(land)
    }

    /// The resource's head before the effect, and its head after the effect. `None` for an action inside the journal.
    pub fn old_and_new_head(&self) -> Option<(&Bytes, &Bytes)> {
        match self {
            ActionPayload::Land(land) => Some((&land.old, &land.new)),
            ActionPayload::ReleasePromote(swap)
            | ActionPayload::BlockRatify(swap)
            | ActionPayload::BlockArchive(swap)
            | ActionPayload::ExternalEffect(swap) => Some((&swap.old, &swap.new)),
            ActionPayload::Call(it) => Some((&it.swap.old, &it.swap.new)),
            ActionPayload::ConstitutionAmend(..)
            | ActionPayload::ModeActivate(..)
            | ActionPayload::GrantChange(..)
            | ActionPayload::RosterChange(..)
            | ActionPayload::ResetFrozen(..)
            | ActionPayload::SubjectChange(..)
            | ActionPayload::KeyChange(..)
            | ActionPayload::VerifierSetChange(..)
            | ActionPayload::AdoptHead(..)
            | ActionPayload::BlockChange(..)
            | ActionPayload::EvidenceChange(..)
            | ActionPayload::ResolveEffect(..) => None,
        }
    }

    /// Digest of exactly what is landed, promoted or put into force.
    pub fn candidate_digest(&self) -> Digest {
        match self.land() {
            Some(land) => land.candidate_digest(),
            None => Digest::of(&self.to_canonical()),
        }
    }

    /// State time from which an action inside the journal can take effect. 0 if it can do so at
    /// once.
    pub fn activates_at(&self) -> u64 {
        match self {
            ActionPayload::ConstitutionAmend(amend) => amend.constitution.effective_at,
            ActionPayload::ModeActivate(mode) => mode.activates_at,
            ActionPayload::Land(..)
            | ActionPayload::ReleasePromote(..)
            | ActionPayload::GrantChange(..)
            | ActionPayload::RosterChange(..)
            | ActionPayload::ResetFrozen(..)
            | ActionPayload::BlockRatify(..)
            | ActionPayload::BlockArchive(..)
            | ActionPayload::SubjectChange(..)
            | ActionPayload::KeyChange(..)
            | ActionPayload::VerifierSetChange(..)
            | ActionPayload::ExternalEffect(..)
            | ActionPayload::Call(..)
            | ActionPayload::AdoptHead(..)
            | ActionPayload::BlockChange(..)
            | ActionPayload::EvidenceChange(..)
            | ActionPayload::ResolveEffect(..) => 0,
        }
    }
}

impl LandPayload {
    /// Digest of the repository's name and the candidate commit.
    pub fn candidate_digest(&self) -> Digest {
        candidate_digest(&self.resource.repository, &self.new)
    }
}

/// Digest of a repository's name and the full object id of a commit. It does not depend on a branch.
pub fn candidate_digest(repository: &Name, commit: &Bytes) -> Digest {
    Digest::of(&(repository, commit).to_canonical_pair())
}

/// Encodes a pair of borrowed values canonically, without a copy of them.
trait CanonicalPair {
    fn to_canonical_pair(&self) -> Vec<u8>;
}

impl<A: Encode<()>, B: Encode<()>> CanonicalPair for (&A, &B) {
    fn to_canonical_pair(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("encoding into memory cannot fail")
    }
}

/// How to undo an effect if a stop asks for it. Part of the intent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum RollbackPlan {
    /// Move the ref back to its old value. If the ref has moved since, stop it.
    #[n(1)]
    MoveRefBack,
    /// Stop the ref. People decide what to do.
    #[n(2)]
    FreezeRef,
    /// Add a commit that restores exactly the old files. If the ref has a later change that is not undone, stop the
    /// ref instead. This plan is for forges, where a ref is never moved back.
    #[n(3)]
    Revert,
}

impl RollbackPlan {
    /// The plan's word in text form.
    pub fn word(&self) -> &'static str {
        match self {
            RollbackPlan::MoveRefBack => "move_ref_back",
            RollbackPlan::FreezeRef => "freeze_ref",
            RollbackPlan::Revert => "revert",
        }
    }

    /// Digest of this plan for this action. A RED that asks for a rollback must name it.
    pub fn digest(&self, payload: &ActionPayload) -> Digest {
        Digest::of(&(self, payload).to_canonical_pair())
    }
}
