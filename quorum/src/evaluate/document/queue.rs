//! Converts the records of the landing queue to JSON, for the document that external evaluators read: a landing
//! request, the approval of its change, and the rules for the accounts of a forge.

use redlatch_types::records::{AskerV1, ChangeApprovalV1, ForgeRulesV1, RequestedV1};
use serde_json::{Value, json};

use super::{hex, optional, text, time};

pub(super) fn request(it: &RequestedV1) -> Value {
    fields!(RequestedV1 {
        "request_id" = request_id: text,
        "method" = method: text,
        "base" = base: hex,
        "head" = head: hex,
        "requested_at" = requested_at: time,
        "pull_request" = pull_request_optional: optional(text),
        "asker" = asker_optional: optional(asker),
    })(it)
}

pub(super) fn change(it: &ChangeApprovalV1) -> Value {
    let (digest, review) = match it {
        ChangeApprovalV1::Review(digest, _) => (digest, None),
        ChangeApprovalV1::Approved(digest, review) => (digest, Some(text(&review.intent_digest))),
    };
    json!({ "digest": text(digest), "approved_in": review })
}

/// Converts the account on a forge that has asked for a landing.
fn asker(it: &AskerV1) -> Value {
    let flag = |it: &bool| json!(it);
    fields!(AskerV1 {
        "account_id" = account_id: text,
        "account" = account: text,
        "message" = message_optional: optional(text),
        "subject_id" = subject_id: text,
        "is_mapped" = is_mapped: flag,
        "asked_at" = asked_at: time,
        "order_id" = order_id: text,
    })(it)
}

pub(super) fn forge_rules(it: &ForgeRulesV1) -> Value {
    let ForgeRulesV1 { repository, accounts, others_optional, approvals } = it;
    let accounts = Value::from_iter(accounts.iter().map(|(id, subject)| (id.to_string(), text(subject))));
    let others = optional(text)(others_optional);
    json!({ "repository": text(repository), "accounts": accounts, "others": others, "approvals": approvals })
}
