//! Changes of the state that `evolve` and several features share. They check nothing and cannot fail.

use redlatch_types::event::{Acceptance, Origination};
use redlatch_types::records::HumanApproval;
use redlatch_types::{IntentDigest, TransactionId};

use crate::authority::{Authority, FirstOutcome, IntentStage, intent_index};

/// Remembers the reply to a client's command under its event id, so that a repeat of the command gets the same reply.
pub(crate) fn store_first_outcome(state: &mut Authority, origin: &Origination, accepted: Acceptance) {
    state.idempotency.entry(origin.subject_id.clone()).or_default().insert(
        origin.event_id,
        FirstOutcome { payload_digest: origin.payload_digest, accepted, expires_at: origin.expires_at },
    );
}

/// Keeps the highest signature counter of a person's key.
pub(crate) fn raise_counter(state: &mut Authority, assertion: &HumanApproval) {
    if let Some(governance) = &mut state.governance
        && let Some(stored) = governance.human_keys.get_mut(&assertion.key_id)
    {
        stored.counter = stored.counter.max(assertion.counter);
    }
}

/// Ends an intent and its transaction.
pub(crate) fn end_intent(state: &mut Authority, digest: &IntentDigest) {
    let stage = state.intents.get(digest).map(|i| i.stage.clone());
    if let Some(IntentStage::InTransaction(id)) = stage {
        release_resource(state, &id);
        state.transactions.remove(&id);
    }
    state.intents.remove(digest);
    intent_index::update(state, digest);
    release_challenges(state, digest);
}

/// Frees the resource of the transaction's intent, if this transaction holds its reservation.
pub(crate) fn release_resource(state: &mut Authority, id: &TransactionId) {
    let Some(transaction) = state.transactions.get(id) else {
        return;
    };
    let digest = transaction.transaction.binding.intent_digest;
    let Some(intent) = state.intents.get(&digest) else {
        return;
    };
    let resource = intent.intent.payload.resource().id();
    if let Some(resource) = state.resources.get_mut(&resource)
        && resource.reserved_by == Some(*id)
    {
        resource.reserved_by = None;
    }
}

/// Removes the open challenges of an intent and frees their nonces. Also removes persons' answers.
pub(crate) fn release_challenges(state: &mut Authority, intent: &IntentDigest) {
    state.answers.remove(intent);
    state.challenges.retain(|_, challenge| challenge.binding.intent_digest != *intent);
}
