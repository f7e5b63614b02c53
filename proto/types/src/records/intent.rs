//! The intent: a request for one action. The journal builds it from a client's proposal or landing request, and freezes
//! it before anyone decides on it.

use minicbor::{Decode, Encode};

use super::action::{ActionPayload, RollbackPlan};
use super::base::{ActionClass, AuthorityVariant, Effect, Ingress, Mode, RiskClass, Tier};
use super::block::BlockReceipt;
use super::check::BaseBranch;
use super::declined::{EarlierDecline, LandingContents};
use super::evidence::FrozenEvidence;
use super::notes::IntentNotes;
use super::queue::{ChangeApproval, RequestedLanding, ReviewedCommits};
use super::refs::PullRequestLink;
use crate::bytes::{Digest, PublicKey};
use crate::codec::Canonical;
use crate::ids::{AutonomyEpoch, ConstitutionEpoch, EventId, GrantId, IntentDigest, MissionId, Name, SubjectId};
use crate::stored::LegacyNotes;

/// An action with its proposer, the authority that must decide, and the state that it expects. If
/// that state has changed, the journal refuses the action. A changed request needs a new intent.
///
/// An intent does not contain its own digest, or any verdict, vote, decision, capability or
/// transaction. So no digest depends on itself.
///
/// A landing expects one version of the boundaries (paths) and one of the contracts (checks) of its repository's
/// blocks. Both are 1 for other actions, and if the repository never had a block.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Intent {
    /// Version of the rule for canonical bytes.
    #[n(0)]
    pub intent_canonicalization_version: u64,
    /// Always the journal, which builds the intent from a client's proposal.
    #[n(1)]
    pub issuer_subject_id: SubjectId,
    /// The subject whose authority is used: the one that has the grant.
    #[n(2)]
    pub decision_subject_id: SubjectId,
    /// The subject that signed the proposal or the landing request. The journal finds it by the signing key.
    #[n(3)]
    pub caller_subject_id: SubjectId,
    /// The subject that proposed the action. Equals the caller.
    #[n(4)]
    pub proposer_subject_id: SubjectId,
    /// The subject that carries out the action. `None` for a change inside the journal.
    #[n(5)]
    pub executor_subject_id: Option<SubjectId>,
    /// Digest of the grant, if the caller uses the grant of another subject.
    #[n(6)]
    pub delegation_grant_digest: Option<Digest>,
    /// The subject that gets a new grant, if the action is a promotion.
    #[n(7)]
    pub promotion_target_subject_id: Option<SubjectId>,
    /// A label that tells people who the action is meant for.
    #[n(8)]
    pub audience: Name,
    /// Class of the action.
    #[n(9)]
    pub action: ActionClass,
    /// The action.
    #[n(10)]
    pub payload: ActionPayload,
    /// Digest of the action.
    #[n(11)]
    pub action_payload_digest: Digest,
    /// Who must decide: persons, a policy or the verifiers.
    #[n(12)]
    pub required_authority_variant: AuthorityVariant,
    /// Digest of the registry of actions, which gave this action its risk, tier and effects.
    #[n(13)]
    pub action_policy_registry_digest: Digest,
    /// Digest of the registry's result: risk, tier, effects and required authority.
    #[n(14)]
    pub classifier_decision_digest: Digest,
    /// Autonomy mode in force at the freeze.
    #[n(15)]
    pub active_mode: Mode,
    /// Receipt that activated the mode.
    #[n(16)]
    pub autonomy_activation_receipt_id: Digest,
    /// Grant that the intent uses. `None` if a human decides without a grant.
    #[n(17)]
    pub applicable_grant_id: Option<GrantId>,
    /// Digest of the grant.
    #[n(18)]
    pub applicable_grant_digest: Option<Digest>,
    /// Tier that the action needs.
    #[n(19)]
    pub tier: Tier,
    /// Risk class, as the registry assigned it.
    #[n(20)]
    pub risk: RiskClass,
    /// Digest of risk class and resource.
    #[n(21)]
    pub risk_scope_digest: Digest,
    /// Digest of exactly what will be landed, promoted or put into force.
    #[n(22)]
    pub candidate_digest: Option<Digest>,
    /// Digest of the constitution in force.
    #[n(23)]
    pub constitution_digest: Digest,
    /// Version of the constitution.
    #[n(24)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Autonomy epoch in force. A later epoch, for example after a stop, voids this intent.
    #[n(25)]
    pub autonomy_epoch: AutonomyEpoch,
    /// Digest of the safety kernel in force: the minimum requirements that only the offline root
    /// changes.
    #[n(26)]
    pub safety_kernel_digest: Digest,
    /// Digest of the quorum policy in force: the constitution's requirements on quorum decisions.
    #[n(27)]
    pub quorum_policy_digest: Digest,
    /// Digest of the rule in force on who may vote, and from how many failure domains.
    #[n(28)]
    pub independence_spec_digest: Digest,
    /// Organism epoch at the freeze. Only an act of the offline root raises it, which voids this
    /// intent.
    #[n(29)]
    pub expected_store_epoch: u64,
    /// Version of the resource that the proposer has seen. Every change of the resource raises it.
    #[n(30)]
    pub expected_store_version: u64,
    /// Version of the blocks' boundaries that the proposer has seen.
    #[n(31)]
    pub expected_boundary_version: u64,
    /// Version of the blocks' contracts that the proposer has seen.
    #[n(32)]
    pub expected_contract_version: u64,
    /// One digest over the organism and the resource's realm. Despite its name, it covers nothing of the brain.
    #[n(33)]
    pub organism_repo_brain_digest: Digest,
    /// One digest over mission, candidate and promotion.
    #[n(34)]
    pub mission_head_block_candidate_promotion_digest: Digest,
    /// One digest over mode, grant, tier, risk, scope and budget, so that a decision can name all
    /// of them.
    #[n(35)]
    pub mode_grant_tier_risk_scope_budget_digest: Digest,
    /// One digest over evidence and rollback plan, so that verdict and decision can name both.
    #[n(36)]
    pub metric_evidence_rollout_rollback_digest: Digest,
    /// Digests of the evidence that the proposer names (gate receipts), ascending.
    #[n(37)]
    pub evidence: Vec<Digest>,
    /// How to undo the effect if a stop asks for it.
    #[n(38)]
    pub rollback: RollbackPlan,
    /// The mission that the intent belongs to.
    #[n(39)]
    pub mission_id: Option<MissionId>,
    /// Idempotency key of the proposal.
    #[n(40)]
    pub idempotency_key: EventId,
    /// Distinguishes intents with equal content. Derived from caller and idempotency key.
    #[n(41)]
    pub nonce: Digest,
    /// State time after which the intent is void.
    #[n(42)]
    pub expires_at: u64,
    /// Milliseconds after COMMIT within which the effect must begin: by a claim or an activation.
    #[n(43)]
    pub effect_deadline_ms: u64,
    /// How the proposal arrived.
    #[n(44)]
    pub ingress: Ingress,
    /// All effects of the action, as the registry classified them.
    #[n(45)]
    pub effects: Vec<Effect>,
    /// If a landing creates a branch: the protected branch from which it starts.
    #[n(46)]
    pub base: Option<BaseBranch>,
    /// The named checks that the proposer has waived, ascending. Not encoded if empty.
    #[n(47)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub waived_checks: Vec<Name>,
    /// The named checks whose defining paths the landing changes. Not encoded if empty.
    #[n(48)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub redefined_checks: Vec<Name>,
    /// The pull request that a landing is for.
    #[n(49)]
    pub pull_request: Option<PullRequestLink>,
    /// A receipt for each block whose checks the landing needs. Not encoded if empty.
    #[n(50)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub blocks: Vec<BlockReceipt>,
    /// The evidence for a grant, a higher mode or a release. `None` for other actions, and below feature level 9.
    #[n(51)]
    pub measured: Option<Box<FrozenEvidence>>,
    /// The commits and trees that the landing adds to the branch. Present only if persons decide the landing, or have
    /// declined an earlier landing in this repository.
    #[n(52)]
    pub contents: Option<Box<LandingContents>>,
    /// Present if persons decide this landing because of work that was refused earlier.
    #[n(53)]
    pub declined: Option<Box<EarlierDecline>>,
    /// The notes, below feature level 12.
    #[n(54)]
    #[cbor(skip_if = "LegacyNotes::is_empty")]
    pub legacy_notes: LegacyNotes,
    /// The signed request with which the proposer has delegated this landing to its gate.
    #[n(55)]
    pub request: Option<Box<RequestedLanding>>,
    /// Present if persons approve the request's change rather than one commit.
    #[n(56)]
    pub change: Option<Box<ChangeApproval>>,
    /// The notes, from feature level 12 on: why persons decide, and which owners must approve.
    #[n(57)]
    #[cbor(skip_if = "IntentNotes::is_empty")]
    pub typed_notes: IntentNotes,
    /// The feature level at which the intent was frozen, from level 12 on. It tells verifiers what the nodes can read.
    #[n(58)]
    pub feature_level: Option<u64>,
    /// The receipts that verifiers must ignore, because a stop has named their runner. From level 12 on.
    #[n(59)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub void_receipts: Vec<VoidReceipts>,
}

/// The receipts of one runner that a stop has voided.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct VoidReceipts {
    /// The runner's key.
    #[n(0)]
    pub signer: PublicKey,
    /// When the stop was reset. Later receipts count again. `None` while the stop lasts.
    #[n(1)]
    pub reset_at: Option<u64>,
}

impl VoidReceipts {
    /// Whether a receipt that this key has signed at this time is void.
    pub fn covers(&self, signer: &PublicKey, signed_at: u64) -> bool {
        self.signer == *signer && self.reset_at.is_none_or(|it| signed_at <= it)
    }
}

impl Intent {
    /// The intent's digest. All later records name it.
    pub fn digest(&self) -> IntentDigest {
        IntentDigest(Digest::of(&self.to_canonical()))
    }

    /// Whether this intent only collects the persons' approvals of a change. It is never decided itself. Its approvals
    /// decide a later intent that lands the same change.
    pub fn is_review(&self) -> bool {
        matches!(self.change.as_deref(), Some(ChangeApproval::Review { .. }))
    }

    /// The review whose approvals decide this intent.
    pub fn approved_review(&self) -> Option<&ReviewedCommits> {
        match self.change.as_deref()? {
            ChangeApproval::Approved { review, .. } => Some(review),
            ChangeApproval::Review { .. } => None,
        }
    }

    /// Whether `subject` has a role in this intent that excludes voting on it.
    pub fn involves(&self, subject: &SubjectId) -> bool {
        self.roles().any(|it| it == subject)
    }

    /// The subjects that propose or execute the action, or gain from it.
    pub fn roles(&self) -> impl Iterator<Item = &SubjectId> {
        [
            Some(&self.decision_subject_id),
            Some(&self.caller_subject_id),
            Some(&self.proposer_subject_id),
            self.executor_subject_id.as_ref(),
            self.promotion_target_subject_id.as_ref(),
        ]
        .into_iter()
        .flatten()
        .chain(self.payload.beneficiaries())
    }

    /// The class of the action, and those of its [parts](ActionPayload::parts).
    pub fn classes(&self) -> impl Iterator<Item = ActionClass> + use<> {
        let parts = self.payload.parts().into_iter();
        std::iter::once(self.action).chain(parts.map(|it| it.class()))
    }
}
