//! Builds the JSON question that the evaluator `http` sends to its judge, an external service. The question has the
//! intent twice: as readable members, and as the exact bytes from which the intent's digest is computed.

use base64::prelude::{BASE64_STANDARD, Engine};
use redlatch_types::records::ResourceRef;
use redlatch_types::{Digest, SignatureScope};
use serde::Serialize;

use crate::evaluate::{EvaluatorInput, document};

/// The question. Digests and heads are in hex. Times are in milliseconds of state time.
#[derive(Serialize)]
struct JudgeQuestion<'a> {
    /// Rises when a member is removed or changes its meaning, not when one is added.
    version: u32,
    organism: String,
    organism_epoch: u64,
    /// The answer must repeat it.
    intent_digest: String,
    /// The answer must repeat it, so that no earlier answer can be replayed.
    nonce: String,
    action: &'static str,
    resource: QuestionResource<'a>,
    /// `old` and `new` are the resource's heads before and after the action. They are `null` for changes of the
    /// organism itself.
    old: Option<String>,
    new: Option<String>,
    /// Absent unless the action is a guarded call.
    #[serde(skip_serializing_if = "Option::is_none")]
    call: Option<serde_json::Value>,
    proposer: &'a str,
    caller: &'a str,
    authority: &'a str,
    executor: Option<&'a str>,
    promotion_target: Option<&'a str>,
    mode: &'static str,
    variant: &'static str,
    tier: &'static str,
    risk: &'static str,
    ingress: &'static str,
    effects: Vec<&'static str>,
    evidence: Vec<String>,
    frozen_at: u64,
    expires_at: u64,
    /// Canonical CBOR of the whole intent, in base64. Its SHA-256 is `intent_digest`.
    intent: String,
}

#[derive(Serialize)]
struct QuestionResource<'a> {
    realm: &'a str,
    path: &'a str,
}

/// The question about an input, as JSON.
pub(super) fn of(input: &EvaluatorInput, scope: SignatureScope) -> Vec<u8> {
    let intent = input.intent();
    let changed = intent.payload.resource();
    let heads = intent.payload.old_and_new_head();
    let question = JudgeQuestion {
        version: 1,
        organism: scope.organism_id.to_string(),
        organism_epoch: scope.organism_epoch,
        intent_digest: input.frozen.digest().to_string(),
        nonce: input.nonce.to_string(),
        action: intent.action.word(),
        resource: resource(&changed),
        old: heads.map(|(old, _)| hex::encode(&old.0)),
        new: heads.map(|(_, new)| hex::encode(&new.0)),
        call: intent.payload.call().map(|it| document::call(&it.call)),
        proposer: intent.proposer_subject_id.as_str(),
        caller: intent.caller_subject_id.as_str(),
        authority: intent.decision_subject_id.as_str(),
        executor: intent.executor_subject_id.as_ref().map(|it| it.as_str()),
        promotion_target: intent.promotion_target_subject_id.as_ref().map(|it| it.as_str()),
        mode: intent.active_mode.word(),
        variant: intent.required_authority_variant.word(),
        tier: intent.tier.word(),
        risk: intent.risk.word(),
        ingress: intent.ingress.word(),
        effects: intent.effects.iter().map(|it| it.word()).collect(),
        evidence: intent.evidence.iter().map(Digest::to_string).collect(),
        frozen_at: input.frozen.state_time(),
        expires_at: intent.expires_at,
        intent: BASE64_STANDARD.encode(&input.frozen.bytes().0),
    };
    serde_json::to_vec(&question).expect("text and numbers are JSON")
}

fn resource(changed: &ResourceRef) -> QuestionResource<'_> {
    QuestionResource { realm: changed.realm(), path: changed.path() }
}
