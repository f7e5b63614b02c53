//! Converts the records of the landing queue to JSON, for the document that external evaluators read: a landing
//! request, the approval of its change, and the rules for the accounts of a forge.

use redlatch_types::records::{ChangeApproval, ForgeRequester, PullRequestRules, RequestedLanding};
use serde_json::{Value, json};

use super::{hex, optional, text, time};

pub(super) fn request(it: &RequestedLanding) -> Value {
    fields!(RequestedLanding {
        "request_id" = request_id: text,
        "method" = method: text,
        "base" = base: hex,
        "head" = head: hex,
        "requested_at" = requested_at: time,
        "pull_request" = pull_request: optional(text),
        "asker" = asker: optional(asker),
    })(it)
}

pub(super) fn change(it: &ChangeApproval) -> Value {
    let (digest, review) = match it {
        ChangeApproval::Review(digest, _) => (digest, None),
        ChangeApproval::Approved(digest, review) => (digest, Some(text(&review.intent_digest))),
    };
    json!({ "digest": text(digest), "approved_in": review })
}

/// Converts the account on a forge that has asked for a landing.
fn asker(it: &ForgeRequester) -> Value {
    let flag = |it: &bool| json!(it);
    fields!(ForgeRequester {
        "account_id" = account_id: text,
        "account" = account: text,
        "message" = message: optional(text),
        "subject_id" = subject_id: text,
        "is_mapped" = is_mapped: flag,
        "asked_at" = asked_at: time,
        "order_id" = order_id: text,
    })(it)
}

pub(super) fn forge_rules(it: &PullRequestRules) -> Value {
    let PullRequestRules { repository, accounts, others, approvals } = it;
    let accounts = Value::from_iter(accounts.iter().map(|(id, subject)| (id.to_string(), text(subject))));
    let others = optional(text)(others);
    json!({ "repository": text(repository), "accounts": accounts, "others": others, "approvals": approvals })
}
