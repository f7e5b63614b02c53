//! The forms of a landing's contents, and of an earlier decline.

use redlatch_types::records::{ContentsV1, DeclinerV1, EarlierDeclineV1};
use serde_json::Value;

use super::{hex, list, name, optional, text};

pub(super) fn contents(it: &ContentsV1) -> Value {
    // The fingerprints of lines would tell an evaluator nothing.
    let ids = &ContentsV1 { ancestors_optional: it.ancestor_ids().map(<[_]>::to_vec), ..it.clone() };
    fields!(ContentsV1 { tree: hex, ancestors_optional: optional(list(hex)), rebased_from_optional: optional(hex) })(
        ids,
    )
}

pub(super) fn earlier(it: &EarlierDeclineV1) -> Value {
    fields!(EarlierDeclineV1 { relation: text, decliner_optional: optional(decliner) })(it)
}

fn decliner(it: &DeclinerV1) -> Value {
    fields!(DeclinerV1 { person: text, intent_digest: text })(it)
}
