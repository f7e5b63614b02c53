//! `approvals_bind_changes`: the approvals of a review decide only the change that persons have seen.
//!
//! The landing queue never decides the intent that persons review. A later intent lands the final commit with their
//! approvals, if three verifiers confirm that the change is the same.

use redlatch_types::records::ChangeApproval;

use super::Invariant;
use crate::journal::{Journal, KeyRole};
use crate::observations::RunObservations;
use crate::requests::{Request, RequestIntent};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "approvals_bind_changes",
    statement: "an approved change has the request and digest of its review, and three confirmations; only harmless \
                changes of the organism lie between the two; no review is decided",
    reason: "persons do not see the final commit",
    check,
};

fn check(RunObservations { journal, .. }: &RunObservations) -> Result<(), String> {
    journal
        .requests
        .check(|request| request.intents.values().find_map(|intent| find_contradiction(journal, request, intent)))
}

/// Describes how an intent of the request breaks the invariant. `None` if it does not.
fn find_contradiction(journal: &Journal, request: &Request, intent: &RequestIntent) -> Option<&'static str> {
    let ChangeApproval::Approved { change_digest: change, review } = intent.record.change.as_deref()? else {
        // The intent is a review. `confirmers` is set only by a decision, and a review must never be decided.
        return intent.confirmers.is_some().then_some("has a decided review");
    };
    let Some(RequestIntent { record: review, .. }) = request.intents.get(&review.intent_digest) else {
        return Some("uses the review of another request");
    };
    if !matches!(review.change.as_deref(), Some(ChangeApproval::Review { change_digest: it, .. }) if it == change) {
        return Some("uses the review of another change");
    }
    if !journal.requests.approval_lasts(review.autonomy_epoch, intent.record.autonomy_epoch) {
        return Some("uses a review that a later epoch has voided");
    }
    // An undecided intent has no confirmations to check yet.
    let roles = intent.confirmers.as_ref()?.iter().filter_map(|it| journal.key_roles.get(it));
    (roles.filter(|role| matches!(role, KeyRole::Verifier(..))).count() < 3).then_some("has too few confirmations")
}
