//! Converts two records to JSON for the document that external evaluators read: the contents of a landing, by which
//! the journal recognizes refused work, and the earlier decline that a landing matches.

use redlatch_types::records::{ContentsListing, EarlierDecline, LandingContents, LandingDecline};
use serde_json::{Value, json};

use super::{hex, list, optional, text};

pub(super) fn contents(record: &LandingContents) -> Value {
    // The fingerprints of the lines, and the flags of the owner rules, would tell an evaluator nothing.
    let LandingContents { tree, listing, rebased_from } = record;
    let ancestors = optional(|listed: &ContentsListing| list(hex)(&listed.ancestors))(listing);
    json!({ "tree": hex(tree), "ancestors": ancestors, "rebased_from": optional(hex)(rebased_from) })
}

pub(super) fn earlier(record: &EarlierDecline) -> Value {
    object_converter!(EarlierDecline { "relation" = relation: text, "decliner" = decliner: optional(decliner) })(record)
}

fn decliner(record: &LandingDecline) -> Value {
    object_converter!(LandingDecline { "person" = person: text, "intent_digest" = intent_digest: text })(record)
}
