//! A constitution stores each owner rule as a policy clause without an action class, which decides nothing.

use minicbor::{Decode, Encode};

use super::HasStoredForm;
use crate::ids::{Name, SubjectId};
use crate::records::{self, OwnedTarget, OwnerRule, Owners, PolicyClause, ResourceScope, Text};

/// A policy clause, or an owner rule in the form of a clause. The name of an owner rule is `owners/KIND/APPROVALS`, with
/// the kind `realm`, `resources` or `paths`. Its one resource scope has the realm and the prefix or pattern,
/// `required_gates` has the persons, and its other lists are empty.
#[derive(Encode, Decode)]
#[cbor(transparent)]
pub(super) struct PolicyEntry(#[n(0)] PolicyClause);

impl HasStoredForm for records::PolicyEntry {
    type Form = PolicyEntry;

    fn from_stored(PolicyEntry(clause): PolicyEntry) -> Self {
        match rule_in(&clause).filter(|it| clause_of(it) == clause) {
            Some(rule) => Self::Owners(rule),
            None => Self::Clause(clause),
        }
    }

    fn to_stored(&self) -> PolicyEntry {
        PolicyEntry(match self {
            Self::Clause(clause) => clause.clone(),
            Self::Owners(rule) => clause_of(rule),
        })
    }
}

fn rule_in(clause: &PolicyClause) -> Option<OwnerRule> {
    let (kind, approvals) = clause.clause_id.as_str().strip_prefix("owners/")?.split_once('/')?;
    let ResourceScope { repository, ref_prefix } = clause.resource_environment_scope.first()?.clone();
    let owned = match kind {
        "realm" => OwnedTarget::Realm,
        "resources" => OwnedTarget::Resources(ref_prefix),
        "paths" => OwnedTarget::Paths(ref_prefix),
        _ => return None,
    };
    let persons = clause.required_gates.iter().cloned().map(SubjectId).collect();
    Some(OwnerRule { realm: repository, owned, owners: Owners { approvals: approvals.parse().ok()?, persons } })
}

fn clause_of(rule: &OwnerRule) -> PolicyClause {
    let (kind, text) = match &rule.owned {
        OwnedTarget::Realm => ("realm", Text::default()),
        OwnedTarget::Resources(prefix) => ("resources", prefix.clone()),
        OwnedTarget::Paths(pattern) => ("paths", pattern.clone()),
    };
    PolicyClause {
        clause_id: Name::new(&format!("owners/{kind}/{}", rule.owners.approvals)).expect("a valid name"),
        action_classes: Vec::new(),
        risk_domains: Vec::new(),
        resource_environment_scope: vec![ResourceScope { repository: rule.realm.clone(), ref_prefix: text }],
        required_gates: rule.owners.persons.iter().map(|it| it.0.clone()).collect(),
        runners: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::decoded;
    use super::*;
    use crate::records::ActionClass;

    fn clause(name: &str, prefix: &str) -> PolicyClause {
        let scope = ResourceScope { repository: "repo".parse().unwrap(), ref_prefix: Text::lossy(prefix) };
        PolicyClause {
            clause_id: name.parse().unwrap(),
            action_classes: Vec::new(),
            risk_domains: Vec::new(),
            resource_environment_scope: vec![scope],
            required_gates: vec!["anna".parse().unwrap(), "ben".parse().unwrap()],
            runners: Vec::new(),
        }
    }

    #[test]
    fn lifts_each_kind_of_owner_rule() {
        for (name, prefix, owned) in [
            ("owners/realm/2", "", OwnedTarget::Realm),
            ("owners/resources/2", "calls/", OwnedTarget::Resources(Text::lossy("calls/"))),
            ("owners/paths/2", "/pay/", OwnedTarget::Paths(Text::lossy("/pay/"))),
        ] {
            let owners = Owners::new(2, ["anna", "ben"].map(|it| it.parse().unwrap()));
            let rule = OwnerRule { realm: "repo".parse().unwrap(), owned, owners };
            let entry: records::PolicyEntry = decoded(&PolicyEntry(clause(name, prefix)));
            assert_eq!(entry, records::PolicyEntry::Owners(rule));
        }
    }

    #[test]
    fn a_clause_that_only_resembles_an_owner_rule_stays_a_clause() {
        let decides = PolicyClause { action_classes: vec![ActionClass::Land], ..clause("owners/realm/1", "") };
        for clause in [decides, clause("owners/realm/01", ""), clause("owners/realm/1", "a"), clause("owners/x/1", "")]
        {
            let entry: records::PolicyEntry = decoded(&PolicyEntry(clause.clone()));
            assert_eq!(entry, records::PolicyEntry::Clause(clause));
        }
    }
}
