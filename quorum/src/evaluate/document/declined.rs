//! Converts two records to JSON for the document that external evaluators read: the contents of a landing, by which
//! the journal recognizes refused work, and the earlier decline that a landing matches.

use redlatch_types::records::{ContentsV1, DeclinerV1, EarlierDeclineV1, Listing};
use serde_json::{Value, json};

use super::{hex, list, optional, text};

pub(super) fn contents(it: &ContentsV1) -> Value {
    // The fingerprints of the lines, and the flags of the owner rules, would tell an evaluator nothing.
    let ContentsV1 { tree, listing_optional, rebased_from_optional } = it;
    let ancestors = optional(|it: &Listing| list(hex)(&it.ancestors))(listing_optional);
    json!({ "tree": hex(tree), "ancestors": ancestors, "rebased_from": optional(hex)(rebased_from_optional) })
}

pub(super) fn earlier(it: &EarlierDeclineV1) -> Value {
    fields!(EarlierDeclineV1 { "relation" = relation: text, "decliner" = decliner_optional: optional(decliner) })(it)
}

fn decliner(it: &DeclinerV1) -> Value {
    fields!(DeclinerV1 { "person" = person: text, "intent_digest" = intent_digest: text })(it)
}
