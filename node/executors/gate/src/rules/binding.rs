//! Checks that a committed intent authorizes exactly one ref update: the one that a push asks for.
//!
//! The intent and its commit marker are compared with the push, field by field. An effector checks a call likewise.

use redlatch_types::checkpoint::Origin;
use redlatch_types::records::{
    ActionPayload, AuthorityVariant, CallArgument, CallInput, CallPayload, CommitMarker, EffectClaim, GuardedCall,
    Intent, LandingContents, SwapPayload, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, Name, OrganismId, SubjectId};

use super::token::{AcceptedMove, FencingToken};
use crate::refusal::GateRefusal;

/// The identity of a gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GateIdentity {
    /// The organism whose journal the gate follows.
    pub organism: OrganismId,
    /// The guarded repository, by its name in grants.
    pub repository: Name,
    /// The subject that the gate is enrolled as.
    pub subject: SubjectId,
}

/// One update of one ref.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestedMove {
    /// Full name of the ref.
    pub reference: Text,
    /// Current object id. Empty if the ref does not exist yet.
    pub old: Bytes,
    /// New object id.
    pub new: Bytes,
}

/// The proven authority for one move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectPermit {
    /// The authorized move.
    pub wanted: RequestedMove,
    /// The intent that authorizes it.
    pub intent: IntentDigest,
    /// The claim that the gate submits to the journal before the ref moves.
    pub claim: EffectClaim,
    /// The record that the gate stores when it accepts the move.
    pub accepted_move: AcceptedMove,
    /// The objects that the intent lists, if the gate must compare them with the repository before the move.
    pub listed: Option<ListedContents>,
}

/// A call with the proven authority to run it.
pub(crate) struct PermittedCall {
    pub(crate) permit: EffectPermit,
    pub(crate) payload: CallPayload,
}

/// What the proposer of a landing has told the journal about its commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedContents {
    /// The listed objects.
    pub contents: LandingContents,
    /// The list leaves out this commit and its ancestors. Empty bytes stand for the tip of the default branch.
    pub base: Bytes,
}

impl ListedContents {
    /// Returns the list on which the journal has relied when it let a landing pass without persons. Returns `None` if
    /// persons have decided, if the intent has no list, or if the intent is not a landing.
    pub fn of(intent: &Intent) -> Option<ListedContents> {
        let is_without_persons = intent.required_authority_variant != AuthorityVariant::Human;
        Some(ListedContents {
            contents: intent.contents.as_deref().filter(|_| is_without_persons)?.clone(),
            base: intent.payload.land()?.base_commit(intent.base.as_ref()).clone(),
        })
    }
}

/// Compares the intent and its proven marker with the move `wanted` by the push. `asked` is the
/// intent that the push names.
///
/// # Errors
/// [`GateRefusal::IntentMismatch`] if any field differs.
pub fn permit_move(
    identity: &GateIdentity,
    wanted: &RequestedMove,
    asked: IntentDigest,
    intent: &Intent,
    origin: &Origin,
    marker: &CommitMarker,
) -> Result<EffectPermit, GateRefusal> {
    let land = intent.payload.land().ok_or(GateRefusal::IntentMismatch)?;
    let all_fields_match = origin.organism == identity.organism
        && intent.digest() == asked
        && marker.intent_digest == asked
        && intent.action == intent.payload.class()
        && land.resource.repository == identity.repository
        && land.resource.reference == wanted.reference
        && land.old == wanted.old
        && land.new == wanted.new
        && intent.candidate_digest == Some(land.candidate_digest())
        && intent.executor_subject_id.as_ref() == Some(&identity.subject);
    if !all_fields_match {
        return Err(GateRefusal::IntentMismatch);
    }
    let claim = EffectClaim {
        transaction_id: marker.transaction_id,
        marker: marker.marker,
        resource_id: land.resource.id(),
        effect_key: effect_key(origin, marker),
    };
    let accepted_move = AcceptedMove {
        token: FencingToken { history: origin.history, marker: marker.marker },
        intent: asked,
        old: Bytes(land.old.0.clone()),
        new: Bytes(land.new.0.clone()),
    };
    Ok(EffectPermit { wanted: wanted.clone(), intent: asked, claim, accepted_move, listed: ListedContents::of(intent) })
}

/// Returns the call that an effector runs for an intent, or `None` if the intent is neither a call nor a valid
/// promotion.
///
/// The promotion of a release becomes a call of the action that has the release's name. The inputs of that call are the
/// manifest's files, and the last input is the file with the rollback plan.
pub fn call_of(intent: &Intent) -> Option<CallPayload> {
    let ActionPayload::ReleasePromote(swap) = &intent.payload else {
        return intent.payload.call().cloned();
    };
    let manifest =
        intent.promoted_manifest().filter(|manifest| manifest.head() == swap.new && manifest.validate().is_ok())?;
    let arguments = [
        ("channel", manifest.terms.channel_of(&swap.resource)?.to_string()),
        ("commit", hex::encode(&manifest.commit.0)),
        ("manifest", manifest.digest().to_string()),
        ("version", manifest.version.to_string()),
    ];
    let arguments = arguments.map(|(name, value)| CallArgument { name: Text::lossy(name), value: Text::lossy(&value) });
    let inputs =
        manifest.files().map(|file| CallInput { name: file.name.clone(), digest: file.digest, bytes: file.bytes });
    let call =
        GuardedCall::new(manifest.terms.name.clone(), manifest.definition_digest, arguments.into(), inputs.collect());
    Some(CallPayload { swap: swap.clone(), call })
}

/// Like [`permit_move`], for a call that this gate executes. The claim gets the key `effect_key`.
///
/// # Errors
/// [`GateRefusal::IntentMismatch`] if the intent is not a call for this gate, or if the marker belongs to another
/// intent.
pub(crate) fn permit_call(
    identity: &GateIdentity,
    asked: IntentDigest,
    intent: &Intent,
    origin: &Origin,
    marker: &CommitMarker,
    effect_key: Digest,
) -> Result<PermittedCall, GateRefusal> {
    let payload = call_of(intent).ok_or(GateRefusal::IntentMismatch)?;
    let SwapPayload { resource, old, new } = payload.swap.clone();
    let all_fields_match = origin.organism == identity.organism
        && intent.digest() == asked
        && marker.intent_digest == asked
        && resource.realm == identity.repository
        && intent.executor_subject_id.as_ref() == Some(&identity.subject);
    let token = FencingToken { history: origin.history, marker: marker.marker };
    let permit = EffectPermit {
        listed: None,
        wanted: RequestedMove { reference: resource.path, old: old.clone(), new: new.clone() },
        intent: asked,
        claim: EffectClaim {
            transaction_id: marker.transaction_id,
            marker: marker.marker,
            resource_id: intent.payload.resource().id(),
            effect_key,
        },
        accepted_move: AcceptedMove { token, intent: asked, old, new },
    };
    if all_fields_match { Ok(PermittedCall { permit, payload }) } else { Err(GateRefusal::IntentMismatch) }
}

/// Returns the idempotency key of an effect. It depends on the marker alone, so every attempt has
/// the same key.
fn effect_key(origin: &Origin, marker: &CommitMarker) -> Digest {
    Digest::of_parts(&[
        b"redlatch/v1/git-effect\0",
        &origin.organism.0.0,
        &origin.history.to_be_bytes(),
        &marker.marker.to_canonical(),
        &marker.transaction_id.0.0,
    ])
}

#[cfg(test)]
pub(crate) mod tests {
    use redlatch_types::checkpoint::DeploymentStage;
    use redlatch_types::records::*;
    use redlatch_types::*;

    use super::*;

    struct Case {
        identity: GateIdentity,
        wanted: RequestedMove,
        asked: IntentDigest,
        intent: Intent,
        origin: Origin,
        marker: CommitMarker,
    }

    fn id(n: u8) -> Bytes {
        Bytes(vec![n; 20])
    }

    fn land() -> LandPayload {
        LandPayload {
            resource: GitRef { repository: "repo".parse().unwrap(), reference: Text::lossy("refs/heads/main") },
            old: Bytes(vec![1; 20]),
            new: Bytes(vec![2; 20]),
        }
    }

    pub(crate) fn intent() -> Intent {
        let subject: SubjectId = "agent".parse().unwrap();
        Intent {
            intent_canonicalization_version: 1,
            issuer_subject_id: "journal".parse().unwrap(),
            decision_subject_id: subject.clone(),
            caller_subject_id: subject.clone(),
            proposer_subject_id: subject,
            executor_subject_id: Some("gate".parse().unwrap()),
            delegation_grant_digest: None,
            promotion_target_subject_id: None,
            audience: "repo".parse().unwrap(),
            action: ActionClass::Land,
            payload: ActionPayload::Land(land()),
            action_payload_digest: Digest::ZERO,
            required_authority_variant: AuthorityVariant::AgentQuorum,
            action_policy_registry_digest: Digest::ZERO,
            classifier_decision_digest: Digest::ZERO,
            active_mode: Mode::PolicyAutonomous,
            autonomy_activation_receipt_id: Digest::ZERO,
            applicable_grant_id: None,
            applicable_grant_digest: None,
            tier: Tier::A3,
            risk: RiskClass::Low,
            risk_scope_digest: Digest::ZERO,
            candidate_digest: Some(land().candidate_digest()),
            constitution_digest: Digest::ZERO,
            constitution_epoch: ConstitutionEpoch(1),
            autonomy_epoch: AutonomyEpoch(2),
            safety_kernel_digest: Digest::ZERO,
            quorum_policy_digest: Digest::ZERO,
            independence_spec_digest: Digest::ZERO,
            expected_store_epoch: 1,
            expected_store_version: 0,
            expected_boundary_version: 1,
            expected_contract_version: 1,
            organism_repo_brain_digest: Digest::ZERO,
            mission_head_block_candidate_promotion_digest: Digest::ZERO,
            mode_grant_tier_risk_scope_budget_digest: Digest::ZERO,
            metric_evidence_rollout_rollback_digest: Digest::ZERO,
            evidence: vec![],
            rollback: RollbackPlan::MoveRefBack,
            mission_id: None,
            idempotency_key: EventId(Digest::ZERO),
            nonce: Digest::ZERO,
            expires_at: 1,
            effect_deadline_ms: 1,
            ingress: Ingress::Cli,
            effects: vec![],
            base: None,
            redefined_checks: Vec::new(),
            legacy_notes: Default::default(),
            typed_notes: Default::default(),
            feature_level: None,
            void_receipts: Vec::new(),
            measured: None,
            contents: None,
            request: None,
            change: None,
            declined: None,
            blocks: Vec::new(),
            waived_checks: Vec::new(),
            pull_request: None,
        }
    }

    fn marker(intent: IntentDigest) -> CommitMarker {
        CommitMarker {
            marker: MarkerNumber(5),
            transaction_id: TransactionId(Digest::of(b"transaction")),
            intent_digest: intent,
            transaction_digest: Digest::ZERO,
            committed_at: 1,
            authorization_snapshot: AuthorizationSnapshot {
                active_mode: Mode::PolicyAutonomous,
                activation_receipt_id: Digest::ZERO,
                constitution_epoch: ConstitutionEpoch(1),
                autonomy_epoch: AutonomyEpoch(2),
                grants_digest: Digest::ZERO,
                latch_epoch: LatchNumber(0),
                tick: TickNumber(1),
                state_time: 1,
            },
            effect_deadline: 2,
            blocks: Vec::new(),
        }
    }

    fn case() -> Case {
        let organism = OrganismId(Digest::of(b"organism"));
        Case {
            identity: GateIdentity { organism, repository: "repo".parse().unwrap(), subject: "gate".parse().unwrap() },
            wanted: RequestedMove { reference: Text::lossy("refs/heads/main"), old: id(1), new: id(2) },
            asked: intent().digest(),
            intent: intent(),
            origin: Origin { stage: DeploymentStage::Development, organism, history: 3 },
            marker: marker(intent().digest()),
        }
    }

    fn bound(case: &Case) -> Result<EffectPermit, GateRefusal> {
        permit_move(&case.identity, &case.wanted, case.asked, &case.intent, &case.origin, &case.marker)
    }

    #[test]
    fn permits_exactly_the_frozen_update() {
        let permit = bound(&case()).expect("permitted");
        assert_eq!(permit.claim.resource_id, land().resource.id());
        assert_eq!(permit.accepted_move.token.history, 3);
        assert_eq!(permit.accepted_move.token.marker, MarkerNumber(5));
        assert_eq!(bound(&case()), Ok(permit), "a repeat claims under the same key");
    }

    #[test]
    fn rejects_an_intent_if_any_bound_field_differs() {
        type Change = fn(&mut Case);
        let changes: [Change; 13] = [
            |c| c.identity.organism = OrganismId(Digest::ZERO),
            |c| c.identity.repository = "other".parse().unwrap(),
            |c| c.identity.subject = "gate2".parse().unwrap(),
            |c| c.wanted.reference = Text::lossy("refs/heads/other"),
            |c| c.wanted.reference = Text::lossy("refs/heads/main2"),
            |c| c.wanted.old = Bytes(vec![]),
            |c| c.wanted.old = id(9),
            |c| c.wanted.new = id(9),
            |c| c.asked = IntentDigest(Digest::ZERO),
            |c| c.marker.intent_digest = IntentDigest(Digest::ZERO),
            |c| c.intent.expires_at += 1,
            |c| {
                c.intent.candidate_digest = None;
                c.asked = c.intent.digest();
                c.marker.intent_digest = c.asked;
            },
            |c| {
                c.intent.executor_subject_id = None;
                c.asked = c.intent.digest();
                c.marker.intent_digest = c.asked;
            },
        ];
        for (at, change) in changes.into_iter().enumerate() {
            let mut changed = case();
            change(&mut changed);
            assert_eq!(bound(&changed), Err(GateRefusal::IntentMismatch), "change {at}");
        }
    }

    #[test]
    fn effect_keys_differ_by_marker_and_history() {
        let first = bound(&case()).expect("permitted");
        let mut other = case();
        other.origin.history = 4;
        assert_ne!(bound(&other).expect("permitted").claim.effect_key, first.claim.effect_key);
        let mut other = case();
        other.marker.marker = MarkerNumber(6);
        assert_ne!(bound(&other).expect("permitted").claim.effect_key, first.claim.effect_key);
    }
}
