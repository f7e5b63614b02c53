//! Checks the verifiers' confirmations that some decisions of persons need. `by_humans` calls this file.
//!
//! In the landing queue, persons can approve a change in a review intent. Those approvals decide a later intent only if
//! verifiers confirm that this intent lands the same change.
//! Where paths have owners, verifiers also confirm that a landing names all its owners.

use std::collections::BTreeSet;

use redlatch_types::records::Intent;
use redlatch_types::{Refusal, SubjectId};

use crate::admit::HumanAuthorization;
use crate::authority::Governance;
use crate::guard::{check_scope, ensure, require};
use crate::planted::Bug;

/// Refuses to decide a review intent itself. A landing that uses its approvals, or whose repository has owned paths,
/// needs confirmations from as many verifiers and failure domains as a decision of the quorum. Any other intent must
/// come without confirmations.
pub(super) fn check(governance: &Governance, intent: &Intent, submitted: &HumanAuthorization) -> Result<(), Refusal> {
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
