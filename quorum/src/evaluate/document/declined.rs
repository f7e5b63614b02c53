//! Converts two records to JSON for the document that external evaluators read: the contents of a landing, by which
//! the journal recognizes refused work, and the earlier decline that a landing matches.

use redlatch_types::records::{ContentsV1, DeclinerV1, EarlierDeclineV1};
use serde_json::Value;

use super::{hex, list, name, optional, text};

pub(super) fn contents(it: &ContentsV1) -> Value {
    // The list of ancestors can also carry the fingerprints of changed lines, and a list of rules about owners. Keep
    // only the object ids, because the encoded entries would tell an evaluator nothing.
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
