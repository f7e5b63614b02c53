//! The approval of a change decides an intent only if verifiers confirm that the intent lands that change.
//! Where paths have owners, verifiers also confirm that a landing names all its owners.

use std::collections::BTreeSet;

use redlatch_types::records::SovereignActionIntentV1;
use redlatch_types::{Refusal, SubjectId};

use crate::admit::HumanAuthorization;
use crate::authority::Governance;
use crate::guard::{check_scope, ensure, require};
use crate::planted::Bug;

/// Refuses a review, and such a landing with fewer confirmations than a decision of the quorum has votes.
pub(super) fn check(
    governance: &Governance,
    intent: &SovereignActionIntentV1,
    submitted: &HumanAuthorization,
) -> Result<(), Refusal> {
    require(!intent.is_review(), Refusal::WrongState, Bug::ReviewIsDecided)?;
    if intent.approved_review().is_none() && !governance.constitution.has_owned_paths(&intent.payload) {
        return ensure(submitted.confirmations.is_empty(), Refusal::NotCanonical);
    }
    let mut verifiers = BTreeSet::new();
    let mut domains = BTreeSet::new();
    for confirmation in &submitted.confirmations {
        check_scope(governance, confirmation.scope())?;
        let verifier = governance.roster.verifier_by_vote_key(confirmation.key()).ok_or(Refusal::Unauthorized)?;
        ensure(confirmation.record().intent_digest == submitted.intent_digest, Refusal::CandidateMismatch)?;
        ensure(!intent.involves(&SubjectId(verifier.verifier_id.0.clone())), Refusal::SelfAuthorization)?;
        ensure(verifiers.insert(&verifier.verifier_id), Refusal::NotCanonical)?;
        domains.insert(&verifier.failure_domain);
    }
    let spec = &governance.constitution.independence_spec;
    let are_enough =
        verifiers.len() as u64 >= spec.quorum_threshold && domains.len() as u64 >= spec.minimum_failure_domains;
    require(are_enough, Refusal::InsufficientQuorum, Bug::ChangeUnconfirmed)
}
