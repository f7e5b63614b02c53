//! JSON answers about the current rules (`governance`, `key status`), about changes of members and builds (`admit`,
//! `key reset`, `upgrade check`), and about acts of the offline root (`root draft`, `root sign`, `root bring`).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Decimal, EnrolledParty, NewKey};

/// `governance`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernanceReport {
    /// The autonomy mode in force: who may decide which actions.
    pub mode: String,
    /// The autonomy epoch.
    pub autonomy_epoch: Decimal,
    /// Version of the constitution.
    pub constitution_epoch: Decimal,
    /// Version of the roster.
    pub roster_epoch: Decimal,
    /// How many persons must approve.
    pub persons_required: Decimal,
    /// The nodes of the roster.
    pub nodes: Vec<GovernedNode>,
    /// The enrolled subjects.
    pub subjects: Vec<GovernedSubject>,
    /// The grants.
    pub grants: Vec<GovernedGrant>,
    /// The keys of persons.
    pub human_keys: Vec<GovernedKey>,
    /// The reasons why scopes are stopped.
    pub grounds: Vec<GovernedStop>,
    /// The persons who can decide changes to the organism.
    pub deciders: Vec<GovernedDecider>,
    /// The repositories that persons have added.
    pub repositories: Vec<GovernedRepository>,
    /// The rules about owners, in their order.
    #[serde(default)]
    pub owners: Vec<GovernedOwners>,
}

/// A rule about owners. Without a path and a resource, it covers every action in its realm.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedOwners {
    /// The repository, or the realm of an effector.
    pub realm: String,
    /// The pattern of the owned files, as in CODEOWNERS.
    pub path: Option<String>,
    /// The prefix of the owned resources.
    pub resource: Option<String>,
    /// How many owners must approve.
    pub approvals: Decimal,
    /// The owners. If the list is empty, the matching files have no owner.
    pub persons: Vec<String>,
}

/// A repository that persons have added.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedRepository {
    /// Name of the repository.
    pub repository: String,
    /// Where the repository is.
    pub url: String,
}

/// `admit`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct AdmittedParty {
    /// Role and name, for example `agent/sam`.
    pub party: String,
    /// When the admission ends.
    pub until: String,
    /// The public file for `install`.
    pub file: String,
    /// Fingerprint of that file.
    pub fingerprint: String,
}

/// `upgrade check`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct UpgradeReport {
    /// The feature level in force.
    pub feature_level: Decimal,
    /// The highest feature level that this tool supports.
    pub supported_level: Decimal,
    /// What each party runs.
    pub parties: Vec<PartyBuild>,
    /// The roster's list of builds for nodes. Empty if the roster has no such list.
    pub node_builds: Vec<String>,
    /// The same for verifiers.
    pub verifier_builds: Vec<String>,
    /// The same for git gates, effectors, runners and brains.
    #[serde(default)]
    pub service_builds: Vec<String>,
    /// What prevents the upgrade.
    pub obstacles: Vec<String>,
    /// Those of the obstacles that no installation removes, because they need persons: a stop, and too few approvers.
    #[serde(default)]
    pub raise_obstacles: Vec<String>,
    /// What to do next.
    pub next: String,
    /// Features that persons have not switched on, or that the level in force lacks.
    #[serde(default)]
    pub suggestions: Vec<String>,
    /// The release with which parties and packages were compared.
    pub release: Option<ReleasedBuilds>,
}

/// A verified release of redlatch itself.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ReleasedBuilds {
    /// Name of the journal that has released it.
    pub origin: String,
    /// Version of the release.
    pub version: String,
    /// Digest of its manifest.
    pub manifest: String,
    /// Who has built it, for people.
    pub built_by: String,
    /// The release gates that have not run.
    pub gates_not_run: Vec<String>,
    /// The SHA-256 of each program, one for each architecture: `node`, `verifier`, `sentinel`, `actuator`, `tool`,
    /// `runner` and `brain`.
    pub builds: BTreeMap<String, Vec<String>>,
    /// The SHA-256 of each package, by the name of its file.
    pub packages: BTreeMap<String, String>,
    /// The packages in the compared folder that differ from the release. `None` if no folder was compared.
    pub differing_packages: Option<Vec<String>>,
}

impl ReleasedBuilds {
    /// The programs that share the roster's list for services. Git gates and effectors run the tool.
    pub const SERVICES: [&'static str; 3] = ["tool", "runner", "brain"];

    /// The SHA-256 of each released build of one program. `role` is a key of `builds`.
    pub fn of_role(&self, role: &str) -> &[String] {
        self.builds.get(role).map_or(&[], Vec::as_slice)
    }
}

/// What a node, verifier, sentinel or actuator runs.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct PartyBuild {
    /// Role and name, such as `node/n1`.
    pub party: String,
    /// SHA-256 of its program. Empty if the party does not report it.
    pub build_id: String,
    /// The highest feature level that its build supports, or 0 for a level below 9. `None` if the party does not
    /// answer.
    pub supported_level: Option<Decimal>,
    /// Why it does not answer, or how it differs from its pins.
    pub note: String,
}

/// `key status`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct KeyStatus {
    /// Epoch of the verifiers' group key. 0 if there is no key.
    pub quorum_key_epoch: Decimal,
    /// Whether all four verifiers have confirmed that they hold a share of the key.
    pub confirmed: bool,
    /// Version of the roster.
    pub roster_epoch: Decimal,
    /// The verifiers of the roster.
    pub verifiers: Vec<SeatedVerifier>,
}

/// A verifier of the roster.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SeatedVerifier {
    /// Name of the verifier.
    pub verifier: String,
    /// Its seat in the roster.
    pub seat: Decimal,
    /// Its failure domain.
    pub domain: String,
    /// The public key of its votes.
    pub vote_key: String,
    /// Whether the other three verifiers could decide without this verifier.
    pub may_be_down: bool,
}

/// A node of the roster.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedNode {
    /// Name of the node.
    pub node: String,
    /// Raft number of the node.
    pub number: Decimal,
    /// `voter` or `learner`.
    pub seat: String,
}

/// An enrolled subject.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedSubject {
    /// Name of the subject.
    pub subject: String,
    /// The kind of subject.
    pub kind: String,
    /// The repositories and other realms in which it may act.
    pub scopes: Vec<String>,
    /// The person that it acts for.
    pub person: Option<String>,
    /// Whether it is revoked.
    pub revoked: bool,
    /// When its admission ends. `None` if the subject has a certificate of the certificate authority instead.
    pub admitted_until: Option<String>,
}

/// A grant, and how many of its actions are used.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedGrant {
    /// Id of the grant.
    pub grant: String,
    /// Name of the subject.
    pub subject: String,
    /// Tier of the grant.
    pub tier: String,
    /// Mode of the grant.
    pub mode: String,
    /// The classes of actions that it covers.
    pub actions: Vec<String>,
    /// How many actions it allows.
    pub budget: Decimal,
    /// How many of them are used.
    pub committed: Decimal,
    /// When it expires.
    pub expires_at: String,
    /// The resources that it covers.
    pub resources: Vec<String>,
    /// How many actions it allows a day.
    pub daily_budget: Option<Decimal>,
    /// If a reset has lowered the grant: the earlier tier, which persons can restore.
    pub restorable_tier: Option<String>,
}

/// A person's key.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedKey {
    /// Id of the key.
    pub key: String,
    /// Name of the person.
    pub person: String,
    /// The device, as its owner named it.
    pub device: String,
    /// The class of its authenticator.
    pub class: String,
    /// `device-bound`, `synced` or `file`.
    pub location: String,
    /// Whether it is revoked.
    pub revoked: bool,
}

/// A person who can approve changes, or who is the only person who can propose them.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedDecider {
    /// Name of the person.
    pub person: String,
    /// Whether the person can approve.
    pub can_approve: bool,
    /// Whether the others could still decide without this person.
    pub may_be_absent: bool,
    /// How many keys the person can approve with.
    pub keys: Decimal,
    /// Whether the loss of one device would lock the person out.
    pub needs_second_key: bool,
}

/// A numbered stop, which lasts until persons reset it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct GovernedStop {
    /// Its number.
    pub ground: Decimal,
    /// What has caused it.
    pub cause: String,
}

/// `root draft`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct DraftedAct {
    /// Number of the act of the root.
    pub act: Decimal,
    /// Path of the written file.
    pub file: String,
    /// The new enrolments of the replaced parties.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<EnrolledParty>,
    /// Only in a recovery: further parties that the act must replace. These are the verifiers that do not answer,
    /// unless they return. If no node survives, they are all surviving parties.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub must_replace: Vec<String>,
}

/// `root sign`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SignedAct {
    /// Number of the act of the root.
    pub act: Decimal,
    /// Public key of the root.
    pub by: String,
    /// Path of the written file.
    pub file: String,
    /// The file's fingerprint, which the new hosts compare. Only for an act that replaces parties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
}

/// `key reset`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ResetKeys {
    /// The new keys: a verifier's vote key and witness key, or the sentinel's signing key.
    pub keys: Vec<NewKey>,
    /// The data folder. Its old content is in a folder beside it, whose name ends in `.old`.
    pub data: String,
}

/// `root bring`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct AppliedAct {
    /// Number of the act of the root.
    pub act: Decimal,
    /// Digest of the safety kernel, the rules that only the root can change.
    pub kernel: String,
}
