//! Converts the constitution's served paths and protected refs to JSON, for the document that external evaluators read.

use redlatch_types::records::{OwnedTarget, OwnerRule, RefProtection, ServedFiles};
use serde_json::{Value, json};

use super::{list, number_or_flag, text};

pub(super) fn served(record: &ServedFiles) -> Value {
    object_converter!(ServedFiles { "repository" = repository: text, "paths" = paths: list(text) })(record)
}

pub(super) fn protection(record: &RefProtection) -> Value {
    object_converter!(RefProtection {
        "repository" = repository: text,
        "ref_prefixes" = ref_prefixes: list(text),
        "allows_submodules" = allows_submodules: number_or_flag,
    })(record)
}

pub(super) fn owner_rule(record: &OwnerRule) -> Value {
    let OwnerRule { realm, owned, owners } = record;
    let owned = match owned {
        OwnedTarget::Realm => json!("realm"),
        OwnedTarget::Resources(prefix) => json!({ "resources": text(prefix) }),
        OwnedTarget::Paths(pattern) => json!({ "paths": text(pattern) }),
    };
    let persons = list(text)(&owners.persons);
    json!({ "realm": text(realm), "owned": owned, "approvals": text(&owners.approvals), "persons": persons })
}
