//! Converts the records of the landing queue to JSON, for the document that external evaluators read: a landing
//! request, the approval of its change, and the rules for the accounts of a forge.

use redlatch_types::records::{ChangeApproval, ForgeRequester, PullRequestRules, RequestedLanding};
use serde_json::{Value, json};

use super::{hex, number_or_flag, optional, text, time};

pub(super) fn request(record: &RequestedLanding) -> Value {
    object_converter!(RequestedLanding {
        "request_id" = request_id: text,
        "method" = method: text,
        "base" = base: hex,
        "head" = head: hex,
        "requested_at" = requested_at: time,
        "pull_request" = pull_request: optional(text),
        "asker" = asker: optional(asker),
    })(record)
}

pub(super) fn change(record: &ChangeApproval) -> Value {
    let (digest, review) = match record {
        ChangeApproval::Review { change_digest: digest, .. } => (digest, None),
        ChangeApproval::Approved { change_digest: digest, review } => (digest, Some(text(&review.intent_digest))),
    };
    json!({ "digest": text(digest), "approved_in": review })
}

/// Converts the account on a forge that has asked for a landing.
fn asker(record: &ForgeRequester) -> Value {
    object_converter!(ForgeRequester {
        "account_id" = account_id: text,
        "account" = account: text,
        "message" = message: optional(text),
        "subject_id" = subject_id: text,
        "is_mapped" = is_mapped: number_or_flag,
        "asked_at" = asked_at: time,
        "order_id" = order_id: text,
    })(record)
}

pub(super) fn forge_rules(record: &PullRequestRules) -> Value {
    let PullRequestRules { repository, accounts, others, approvals } = record;
    let accounts = Value::from_iter(accounts.iter().map(|(id, subject)| (id.to_string(), text(subject))));
    let others = optional(text)(others);
    json!({ "repository": text(repository), "accounts": accounts, "others": others, "approvals": approvals })
}
