//! Collects the verifiers' signed confirmations for an intent that persons decide.
//!
//! A confirmation says that the intent lands the change that persons have approved, and that the intent lists all
//! owners of the changed paths. `approvals` puts the confirmations into the command that decides the intent.

use std::collections::BTreeSet;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::records::{ChangeConfirmation, EvaluatorFindings};
use redlatch_types::{Canonical, Envelope, IntentDigest, Refusal};

use super::PartyClients;
use super::parties::VerifierResponse;
use crate::context::NodeContext;

/// Returns the confirmations that the intent needs, or `None` if too few verifiers confirm.
///
/// The list is empty if no confirmation is needed, because the intent uses no review and is not a landing in a
/// repository with owned paths.
pub(super) async fn collect<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    digest: IntentDigest,
    freeze_receipt: &str,
) -> Option<Vec<Envelope>> {
    let needed = context.raft.read(|state| {
        let (live, rules) = state.authority.intents.get(&digest).zip(state.authority.governance.as_ref())?;
        if live.intent.approved_review().is_none() && !rules.constitution.has_owned_paths(&live.intent.payload) {
            return None;
        }
        let spec = rules.constitution.independence_spec.clone();
        Some((live.intent.to_canonical(), rules.roster.verifiers.clone(), spec, rules.scope()))
    });
    let Some((intent, verifiers, spec, scope)) = needed else {
        return Some(Vec::new());
    };
    let request = &v1::AdviseRequest { intent, freeze_receipt: freeze_receipt.to_owned(), wants_confirmation: true };
    let mut answers = FuturesUnordered::new();
    for verifier in &verifiers {
        answers.push(async move { (verifier, parties.advise(&verifier.verifier_id, request.clone()).await) });
    }
    let mut confirmations = Vec::new();
    let mut domains = BTreeSet::new();
    // The verifiers that have not objected, including the silent ones.
    let mut willing = verifiers.len() as u64;
    while let Some((verifier, response)) = answers.next().await {
        let VerifierResponse::Answer(bytes) = response else { continue };
        let signed =
            Envelope::from_canonical(&bytes).ok().and_then(|envelope| envelope.open::<ChangeConfirmation>().ok());
        if let Some(signed) = signed
            && (signed.record().intent_digest, *signed.key(), *signed.scope()) == (digest, verifier.vote_key, scope)
        {
            confirmations.push(signed.envelope().clone());
            domains.insert(&verifier.failure_domain);
        } else if let Ok(findings) = EvaluatorFindings::from_canonical(&bytes) {
            // A verifier that objects sends its findings in place of a confirmation.
            context.progress.advised(&digest, verifier, &findings);
            willing -= 1;
        }
        if confirmations.len() as u64 >= spec.quorum_threshold && domains.len() as u64 >= spec.minimum_failure_domains {
            return Some(confirmations);
        }
    }
    context
        .progress
        .note(&digest, "too few verifiers have confirmed that the commit is the approved change, with its owners");
    // Give up only if the objections rule out a quorum. Otherwise the coordinator tries again later.
    if willing < spec.quorum_threshold {
        context.progress.abstained(&digest, Refusal::CandidateMismatch);
    }
    None
}
