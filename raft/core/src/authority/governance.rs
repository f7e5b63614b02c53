//! The part of the state that says who takes part, and under which rules: kernel, constitution, roster, subjects, keys
//! and grants. The genesis creates it.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::in_force::RootInForce;
use redlatch_types::limits::{ADMISSION_LEVEL, DAY_MS, STOP_LEVEL};
use redlatch_types::records::{
    ActorKind, AutonomyGrant, ClientIdentity, Constitution, EnrolledKey, EpochRecord, Intent, OrganismKind, Roster,
    SafetyKernel, Text, grants_digest,
};
use redlatch_types::{Digest, GrantId, HumanKeyId, KeyEpoch, Name, OrganismId, PublicKey, SignatureScope, SubjectId};

use crate::evidence::Canary;
use crate::planted::Bug;

/// The parties and the rules in force.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Governance {
    /// Id of the organism.
    #[n(0)]
    pub organism_id: OrganismId,
    /// The organism epoch. A restore, a recovery and an act of the root raise it.
    #[n(1)]
    pub organism_epoch: u64,
    /// The number of the journal's current history. A restore and a recovery raise it.
    #[n(2)]
    pub history: u64,
    /// Production or development.
    #[n(3)]
    pub kind: OrganismKind,
    /// The kernel in force: the minimum requirements and pinned parties that only the offline root key can change.
    #[n(4)]
    pub kernel: SafetyKernel,
    /// The constitution in force: the rules that persons or the quorum can amend.
    #[n(5)]
    pub constitution: Constitution,
    /// The roster in force: nodes, verifiers, sentinel and actuator with their keys.
    #[n(6)]
    pub roster: Roster,
    /// The record of the current autonomy epoch. It alone says which mode is active.
    #[n(7)]
    pub epoch: EpochRecord,
    /// Grants and how often each was used.
    #[n(8)]
    pub grants: BTreeMap<GrantId, Grant>,
    /// Enrolled subjects.
    #[n(9)]
    pub subjects: BTreeMap<SubjectId, ClientIdentity>,
    /// The quorum's key. `None` until one is active, and after a change of the verifiers.
    #[n(10)]
    pub quorum_key: Option<QuorumKey>,
    /// Keys of persons. Revoked keys stay, so that they cannot be enrolled again.
    #[n(11)]
    pub human_keys: BTreeMap<HumanKeyId, HumanKey>,
    /// The feature level. Every node's build supports it, and it limits which actions can be
    /// proposed.
    #[n(12)]
    pub feature_level: u64,
    /// Number of acts of the offline root.
    #[n(13)]
    pub root_acts: u64,
    /// The highest epoch of any key of the quorum so far.
    #[n(14)]
    pub last_key_epoch: KeyEpoch,
    /// Path or URL of each repository that persons have added. Not encoded if empty.
    #[n(15)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<Name, Text>,
    /// Whether the root has replaced a verifier since the last key ceremony. Not encoded if false.
    #[n(16)]
    #[cbor(skip_if = "is_false")]
    pub awaits_key: bool,
}

fn is_false(value: &bool) -> bool {
    !value
}

/// A person's key and its last signature counter.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct HumanKey {
    /// The key as it is enrolled.
    #[n(0)]
    pub key: EnrolledKey,
    /// The last counter.
    #[n(1)]
    pub counter: u32,
}

/// A grant and the number of actions committed under it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Grant {
    /// The grant.
    #[n(0)]
    pub grant: AutonomyGrant,
    /// Number of actions committed under the grant.
    #[n(1)]
    pub committed: u64,
    /// The day of the last action, counted from 1970, and the number of actions on it. Only for a
    /// grant with a daily budget.
    #[n(2)]
    pub today: Option<(u64, u64)>,
    /// The grant's trial period, if its tier has been raised under an evidence rule.
    #[n(3)]
    pub canary: Option<Canary>,
}

impl Grant {
    /// Number of actions that count against the daily budget at state time `now`.
    pub fn committed_today(&self, now: u64) -> u64 {
        let today = self.today.filter(|(day, _)| *day == now / DAY_MS);
        today.map_or(0, |(_, count)| count)
    }

    /// How many more actions may be committed at state time `now`.
    pub fn left(&self, now: u64) -> u64 {
        let allowance = self.canary.map_or(u64::MAX, |it| it.left(now));
        self.budget_left(now).min(allowance)
    }

    /// How many more actions the budgets allow at state time `now`, without the limit of the canary.
    pub(crate) fn budget_left(&self, now: u64) -> u64 {
        self.grant.left(self.committed, self.committed_today(now))
    }
}

/// The quorum's active key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct QuorumKey {
    /// The key's epoch.
    #[n(0)]
    pub epoch: KeyEpoch,
    /// The group's Ed25519 key.
    #[n(1)]
    pub group_key: PublicKey,
    /// Digest of the FROST public key package.
    #[n(2)]
    pub public_key_package_digest: Digest,
}

impl Governance {
    /// The current values that the next act of the root must match or continue.
    pub fn root_in_force(&self) -> RootInForce {
        RootInForce {
            scope: self.scope(),
            key: self.kernel.pinned_external_root_key,
            kernel_digest: self.kernel.digest(),
            acts: self.root_acts,
            roster_epoch: self.roster.roster_epoch,
        }
    }

    /// The organism and epoch for which a record must be signed now.
    pub fn scope(&self) -> SignatureScope {
        SignatureScope { organism_id: self.organism_id, organism_epoch: self.organism_epoch }
    }

    /// The subject's record, if the subject is enrolled and not revoked.
    pub fn enrolled(&self, subject: &SubjectId) -> Option<&ClientIdentity> {
        self.subjects.get(subject).filter(|s| s.revoked_at.is_none())
    }

    /// The subject and the clients that act for it, as far as they are not revoked. Below [`STOP_LEVEL`], a revocation
    /// and a change of scopes cover only the subject itself.
    pub(crate) fn acting_for<'a>(&'a self, subject: &'a SubjectId) -> impl Iterator<Item = &'a ClientIdentity> {
        let has_clients = self.feature_level >= STOP_LEVEL && !Bug::RevokedPersonKeepsClients.planted();
        let enrolled = self.subjects.values().filter(|it| it.revoked_at.is_none());
        enrolled.filter(move |client| client.subject_id == *subject || (has_clients && client.acts_for(subject)))
    }

    /// The runners that are not revoked.
    pub(crate) fn runners(&self) -> impl Iterator<Item = &ClientIdentity> {
        self.subjects.values().filter(|client| client.actor_kind == ActorKind::Runner && client.revoked_at.is_none())
    }

    /// Whether the client acts for a revoked person.
    pub(crate) fn has_revoked_principal(&self, client: &ClientIdentity) -> bool {
        self.subjects.get(client.principal()).is_some_and(|it| it.revoked_at.is_some())
    }

    /// Digest over all grants.
    pub fn grants_digest(&self) -> Digest {
        grants_digest(self.grants.values().map(|g| &g.grant))
    }

    /// The subject that is enrolled with `key` and not revoked.
    pub fn subject_by_key(&self, key: &PublicKey) -> Option<&ClientIdentity> {
        self.subjects.values().find(|s| s.public_key == *key && s.revoked_at.is_none())
    }

    /// The subject that may report an outcome with `key`. From [`ADMISSION_LEVEL`] on, even a revoked gate
    /// may report, because only that gate knows how its effects and rollbacks ended.
    pub fn reporter_by_key(&self, key: &PublicKey) -> Option<&ClientIdentity> {
        let mut subjects = self.subjects.values();
        let holder = subjects.find(|it| it.public_key == *key)?;
        let may_report = holder.revoked_at.is_none() || self.feature_level >= ADMISSION_LEVEL;
        may_report.then_some(holder)
    }

    /// Whether the boundary and contract versions that an intent expects are the current versions of the blocks.
    pub(crate) fn has_versions_of(&self, intent: &Intent) -> bool {
        let expected = (intent.expected_boundary_version, intent.expected_contract_version);
        expected == self.constitution.versions_for(&intent.payload) || Bug::StaleBlockLands.planted()
    }

    /// Digest of the constitution's terms for quorum decisions.
    pub fn quorum_policy_digest(&self) -> Digest {
        self.constitution.quorum_policy_digest()
    }
}
