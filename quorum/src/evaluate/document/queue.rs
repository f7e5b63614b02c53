//! The forms of a landing request, and of the approval of its change.

use redlatch_types::records::{ChangeApprovalV1, RequestedV1};
use serde_json::{Value, json};

use super::{hex, name, optional, text, time};

pub(super) fn request(it: &RequestedV1) -> Value {
    fields!(RequestedV1 {
        request_id: text,
        method: text,
        base: hex,
        head: hex,
        requested_at: time,
        pull_request_optional: optional(text),
    })(it)
}

pub(super) fn change(it: &ChangeApprovalV1) -> Value {
    let (digest, review) = match it {
        ChangeApprovalV1::Review(digest, _) => (digest, None),
        ChangeApprovalV1::Approved(digest, review) => (digest, Some(text(&review.intent_digest))),
    };
    json!({ "digest": text(digest), "approved_in": review })
}
