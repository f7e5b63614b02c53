//! The changes that a caller can pass to `Client::propose`, as a user describes them.
//!
//! The parent module turns a `ProposedChange` into an action for the journal, using the rules in force.

use std::path::PathBuf;

use redlatch_types::records::{ActionClass, Mode, ResolvePayload, ResourceScope, RiskClass, Tier};
use redlatch_types::{Bytes, HumanKeyId, Name, SubjectId};

use super::block::BlockDefinition;
use super::builds::BuildListChange;
use super::check::Check;
use super::check_edit::CheckEdit;
use super::evidence::EvidenceEdit;
use super::grants::{GrantRenewal, GrantRestoration, Justification};
use super::parse;
use super::refs::{Adoption, Protection};
use super::served_paths::ServedPaths;
use super::subject::SubjectDefinition;
use super::verifiers::VerifierReplacement;
use crate::client::request::RequestContent;

/// A change to the organism, or an external effect.
///
/// If a change names a file, the proposal depends on the file's content, and not on its path.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ProposedChange {
    /// Activate a mode.
    Mode {
        /// The mode.
        mode: Mode,
        /// Files that prove that the mode was tested. A higher mode needs files, unless there is an evidence rule.
        evidence: Vec<PathBuf>,
        /// File that describes how to return to the previous mode.
        rollback_plan: Option<PathBuf>,
    },
    /// Give a first grant, or raise an existing grant by one tier.
    PromoteGrant(Box<GrantPromotion>),
    /// Give a grant a new budget and a new expiry time.
    RenewGrant(GrantRenewal),
    /// Give grants back the tier that they lost in a reset.
    RestoreGrants(GrantRestoration),
    /// Lower a grant's tier.
    DemoteGrant {
        /// Its id, the first digits, or a subject that has only this grant.
        grant: String,
        /// The new tier.
        tier: Tier,
    },
    /// Revoke a grant, named as in [`ProposedChange::DemoteGrant`].
    RevokeGrant(String),
    /// Enrol a new subject.
    EnrolSubject(SubjectDefinition),
    /// Replace the key and the scopes of a subject.
    RotateSubject(SubjectDefinition),
    /// Replace the scopes of a subject. It keeps its key.
    ScopeSubject {
        /// The subject.
        subject: SubjectId,
        /// Its new scopes.
        scopes: Vec<Name>,
    },
    /// Revoke a subject permanently.
    RevokeSubject(SubjectId),
    /// Enrol the person's key whose public record is in this file.
    EnrolKey(PathBuf),
    /// Replace a person's key.
    RotateKey {
        /// The old key.
        key: HumanKeyId,
        /// The public record of the new key.
        file: PathBuf,
    },
    /// Revoke a person's key permanently.
    RevokeKey(HumanKeyId),
    /// Replace the constitution with this file, an edited answer of [`Client::constitution`](crate::Client::constitution).
    Constitution(PathBuf),
    /// Add a check to the constitution, or replace the check of the same name. If the check has no command and no `ci`,
    /// remove the check of that name.
    Check(Check),
    /// Add a check, or change only the named settings of the check in force.
    EditCheck(CheckEdit),
    /// Set or change the evidence rule.
    Evidence(Box<EvidenceEdit>),
    /// Remove the evidence rule.
    RemoveEvidence,
    /// Add a block, or replace the block of this name.
    RatifyBlock(BlockDefinition),
    /// Archive a block.
    ArchiveBlock {
        /// Not needed if the organism has only one.
        repository: Option<Name>,
        /// Name of the block.
        name: Name,
    },
    /// Decide which refs of a repository are protected.
    Protect {
        /// The prefixes to add, and the setting for submodules.
        protection: Protection,
        /// The listed prefixes that lose their protection, unless `protection` names them too.
        free: Vec<String>,
    },
    /// Change the rules for the pull requests of a repository.
    Forge(super::ForgeRules),
    /// Replace the paths of a repository that the brain serves.
    Serve(ServedPaths),
    /// Replace the unsafe defaults of earlier releases in the constitution.
    SafeDefaults,
    /// Accept the present tip of a ref that has moved without its gate.
    Adopt(Adoption),
    /// Reopen what a stop or an act of the root has closed.
    Reset {
        /// What went wrong, and how it was repaired.
        cause: String,
        /// Numbers of the stops to end. An empty list means all stops in force.
        stops: Vec<u64>,
    },
    /// Record how a claimed effect or a rollback ended, if its executor does not know.
    Resolve(ResolvePayload),
    /// Promote a release to a channel.
    Release(HeadSwap),
    /// An effect of the class `block_ratify` in another system. It changes no block: see
    /// [`ProposedChange::RatifyBlock`].
    BlockRatify(HeadSwap),
    /// An effect of the class `block_archive` in another system. It changes no block: see
    /// [`ProposedChange::ArchiveBlock`].
    BlockArchive(HeadSwap),
    /// Any other effect that an enrolled effector carries out.
    Effect(HeadSwap),
    /// Let the four verifiers create a new key.
    NewQuorumKey,
    /// Replace a verifier. The four verifiers then create a new key.
    ReplaceVerifier(VerifierReplacement),
    /// Change the lists of builds.
    Builds(BuildListChange),
    /// Change who must approve in a repository, or in the realm of an effector.
    Owners(super::OwnersProposal),
}

/// A first grant (tier A1 at most), or the next tier of an existing one.
#[derive(Clone, Debug)]
pub struct GrantPromotion {
    /// Subject that gets the grant. Not needed with `replaces`.
    pub subject: Option<SubjectId>,
    /// An existing grant to raise by one tier, named by its id or by a subject that has only this grant. The raised
    /// grant gets a new lifetime, and keeps its other terms.
    pub replaces: Option<String>,
    /// Role of the subject, for information only.
    pub role: Name,
    /// Classes of actions that the grant allows.
    pub actions: Vec<ActionClass>,
    /// Classes of risks that the grant allows.
    pub risks: Vec<RiskClass>,
    /// Resources that the grant covers.
    pub resources: Vec<ResourceScope>,
    /// Mode in which the grant applies. Default: the current mode.
    pub mode: Option<Mode>,
    /// Tier of a first grant.
    pub tier: Tier,
    /// How many actions may be committed under the grant.
    pub budget: u64,
    /// How many of these actions may be committed on one day.
    pub daily_budget: Option<u64>,
    /// How long the grant is valid, in seconds of state time.
    pub life: u64,
    /// The files that justify the promotion.
    pub justification: Justification,
}

/// Changes the head of an external resource from `old` to `new`.
#[derive(Clone, Debug)]
pub struct HeadSwap {
    /// Environment or system that contains the resource.
    pub realm: Name,
    /// Name of the resource in its realm.
    pub path: String,
    /// Current head of the resource. Empty if the resource must not exist yet.
    pub old: Bytes,
    /// New head of the resource.
    pub new: Bytes,
    /// Effector that carries out the change. Not needed if the realm has only one.
    pub executor: Option<SubjectId>,
}

impl ProposedChange {
    /// Whether the change sets rules for daily work. A held organism needs no such change to raise its level.
    pub(super) fn sets_rules_of_work(&self) -> bool {
        matches!(
            self,
            ProposedChange::Check(_)
                | ProposedChange::EditCheck(_)
                | ProposedChange::Protect { .. }
                | ProposedChange::Owners(_)
                | ProposedChange::Forge(_)
                | ProposedChange::Serve(_)
                | ProposedChange::SafeDefaults
                | ProposedChange::RatifyBlock(_)
                | ProposedChange::ArchiveBlock { .. }
                | ProposedChange::Evidence(_)
                | ProposedChange::RemoveEvidence
        )
    }

    /// If the change needs the feature level `ADMISSION_LEVEL`, returns the name of the feature for an error message.
    pub(super) fn later_feature(&self) -> Option<&'static str> {
        match self {
            ProposedChange::RenewGrant(_) => Some("a renewal"),
            ProposedChange::Builds(_) => Some("a list of builds"),
            ProposedChange::Adopt(_) => Some("an adoption"),
            ProposedChange::RestoreGrants(_) => Some("a restoration"),
            ProposedChange::ScopeSubject { .. } => Some("a change of scopes without a new key"),
            ProposedChange::PromoteGrant(it) => it.daily_budget.map(|_| "a daily budget"),
            _ => None,
        }
    }

    /// Describes the change as a command and its values. The digest of this description identifies a repeated request.
    pub fn content(&self) -> RequestContent {
        let of = RequestContent::of;
        match self {
            ProposedChange::Mode { mode, evidence, rollback_plan } => {
                of("propose mode").text("mode", mode).files("evidence", evidence).files("rollback_plan", rollback_plan)
            }
            ProposedChange::PromoteGrant(it) => it.content(),
            ProposedChange::DemoteGrant { grant, tier } => {
                of("propose grant demote").text("grant", grant).text("tier", tier)
            }
            ProposedChange::Evidence(it) => it.content(),
            ProposedChange::RemoveEvidence => of("propose evidence").text("remove", true),
            ProposedChange::Check(it) => it.content(),
            ProposedChange::EditCheck(it) => it.content(),
            ProposedChange::RatifyBlock(it) => it.content(),
            ProposedChange::ArchiveBlock { repository, name } => {
                of("block archive").texts("repository", repository.as_slice()).text("name", name)
            }
            ProposedChange::Forge(it) => it.content(),
            ProposedChange::Owners(it) => it.content(),
            ProposedChange::Protect { protection, free } => protection.content(free),
            ProposedChange::Serve(it) => it.content(),
            ProposedChange::SafeDefaults => RequestContent::of("propose safe-defaults"),
            ProposedChange::Adopt(adoption) => {
                of("propose adopt").text("ref", &adoption.reference).texts("repository", adoption.repository.as_slice())
            }
            ProposedChange::RenewGrant(it) => it.content(),
            ProposedChange::RestoreGrants(it) => it.content(),
            ProposedChange::ScopeSubject { subject, scopes } => {
                of("propose subject scopes").text("subject", subject).texts("scopes", scopes)
            }
            ProposedChange::RevokeGrant(grant) => of("propose grant revoke").text("grant", grant),
            ProposedChange::EnrolSubject(it) => it.content("propose subject enrol"),
            ProposedChange::RotateSubject(it) => it.content("propose subject rotate"),
            ProposedChange::RevokeSubject(subject) => of("propose subject revoke").text("subject", subject),
            ProposedChange::EnrolKey(file) => of("propose key enrol").files("file", [file]),
            ProposedChange::RotateKey { key, file } => of("propose key rotate").text("key", key).files("file", [file]),
            ProposedChange::RevokeKey(key) => of("propose key revoke").text("key", key),
            ProposedChange::Constitution(file) => of("propose constitution").files("file", [file]),
            ProposedChange::Reset { cause, stops } => of("propose reset").text("cause", cause).texts("grounds", stops),
            ProposedChange::Resolve(resolution) => of("propose resolve")
                .text("transaction", resolution.transaction_id)
                .text("outcome", resolution.outcome)
                .unless("head", hex::encode(&resolution.observed_head.0), ""),
            ProposedChange::Release(it) => it.content("propose release"),
            // The stored digests name these two commands by their action classes.
            ProposedChange::BlockRatify(it) => it.content("propose block-ratify"),
            ProposedChange::BlockArchive(it) => it.content("propose block-archive"),
            ProposedChange::Effect(it) => it.content("propose effect"),
            ProposedChange::Builds(it) => it.content(),
            ProposedChange::NewQuorumKey => of("key dkg"),
            ProposedChange::ReplaceVerifier(replace) => of("key replace")
                .text("verifier", &replace.verifier)
                .text("vote_key", replace.vote_key)
                .text("witness_key", replace.witness_key)
                .texts("name", &replace.name)
                .texts("domain", &replace.domain),
        }
    }
}

impl GrantPromotion {
    fn content(&self) -> RequestContent {
        self.justification
            .add_to(RequestContent::of("propose grant promote"))
            .texts("subject", &self.subject)
            .texts("replaces", &self.replaces)
            .unless("role", &self.role, "developer")
            .texts("actions", &self.actions)
            .texts("risks", &self.risks)
            .texts("resources", self.resources.iter().map(parse::scope_text))
            .texts("mode", self.mode)
            .unless("tier", self.tier, "A1")
            .unless("budget", self.budget, "15000")
            .texts("daily_budget", self.daily_budget)
            .unless("life", self.life, "2592000")
    }
}

impl HeadSwap {
    fn content(&self, command: &'static str) -> RequestContent {
        RequestContent::of(command)
            .text("realm", &self.realm)
            .text("path", &self.path)
            .unless("old", hex::encode(&self.old.0), "")
            .text("new", hex::encode(&self.new.0))
            .texts("executor", &self.executor)
    }
}
