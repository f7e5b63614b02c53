//! Converts the constitution's served paths and protected refs to JSON, for the document that external evaluators read.

use redlatch_types::records::{Owned, OwnerRule, RefProtection, ServedFiles};
use serde_json::{Value, json};

use super::{list, number_or_flag, text};

pub(super) fn served(it: &ServedFiles) -> Value {
    fields!(ServedFiles { "repository" = repository: text, "paths" = paths: list(text) })(it)
}

pub(super) fn protection(it: &RefProtection) -> Value {
    fields!(RefProtection {
        "repository" = repository: text,
        "ref_prefixes" = ref_prefixes: list(text),
        "allows_submodules" = allows_submodules: number_or_flag,
    })(it)
}

pub(super) fn owner_rule(it: &OwnerRule) -> Value {
    let OwnerRule { realm, owned, owners } = it;
    let owned = match owned {
        Owned::Realm => json!("realm"),
        Owned::Resources(prefix) => json!({ "resources": text(prefix) }),
        Owned::Paths(pattern) => json!({ "paths": text(pattern) }),
    };
    let persons = list(text)(&owners.persons);
    json!({ "realm": text(realm), "owned": owned, "approvals": text(&owners.approvals), "persons": persons })
}
