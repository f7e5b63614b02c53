//! Prepares the persons' scopes for the feature level `TEAM_LEVEL`. `upgrade check` and `raise-level` use this module,
//! which does no I/O.
//!
//! From that level on, a person can approve only in the realms that are among the person's scopes. This module finds
//! the realms in which too few persons could then approve, and suggests the commands that add the missing scopes.

use std::collections::BTreeSet;

use redlatch_types::Name;
use redlatch_types::limits::{ADMISSION_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{ActionClass, ClientIdentity, EnrolledKey, ORGANISM_REALM};

use crate::in_force::InForce;

/// The reasons why the journal would refuse to raise the level to `TEAM_LEVEL`: one text for each realm in which too
/// few persons could approve. Empty if that level is already in force.
pub(super) fn obstacles(rules: &InForce) -> Vec<String> {
    if rules.feature_level >= TEAM_LEVEL {
        return Vec::new();
    }
    let mut realms = BTreeSet::from_iter(rules.realms_without_approvers());
    // The new level also restricts which passkeys may decide changes to the organism.
    let are_enough = |level| {
        let able = key_holders(rules).filter(|person| has_governing_key(rules, person, level));
        able.count() as u64 >= rules.constitution.human_approvals_required.max(1)
    };
    if are_enough(rules.feature_level) && !are_enough(TEAM_LEVEL) {
        realms.extend(Name::new(ORGANISM_REALM).ok());
    }
    realms.iter().map(|realm| format!("at level {TEAM_LEVEL}, too few persons could approve in {realm}")).collect()
}

/// Suggests a command for each person who lacks a scope.
///
/// Below `TEAM_LEVEL`, this covers every realm in which the person would lose the right to approve. Once that level is
/// in force, a narrow scope may be intended, so only the realms with too few approvers are suggested.
pub(super) fn suggestions(rules: &InForce) -> Vec<String> {
    let mut realms = BTreeSet::from_iter(rules.realms_without_approvers());
    if rules.feature_level < TEAM_LEVEL {
        realms.extend(rules.realms_with_executor().into_iter().cloned().chain(Name::new(ORGANISM_REALM).ok()));
    }
    let mut texts = Vec::new();
    for person in key_holders(rules) {
        let name = &person.subject_id;
        let missing = Vec::from_iter(realms.iter().map(Name::as_str).filter(|it| !person.has_scope(it)));
        if !missing.is_empty() {
            let new_scopes = Vec::from_iter(person.scopes.iter().map(Name::as_str).chain(missing.iter().copied()));
            let command = if rules.feature_level < ADMISSION_LEVEL {
                format!("rotate {name} --key NEW-KEY --scope {}", new_scopes.join(" --scope "))
            } else {
                format!("scopes {name} {}", new_scopes.join(" "))
            };
            let missing = missing.join(", ");
            texts.push(format!(
                "let {name} approve in {missing} at level {TEAM_LEVEL}: redlatch propose subject {command}"
            ));
        }
    }
    texts
}

/// The enrolled persons who have a usable key.
fn key_holders(rules: &InForce) -> impl Iterator<Item = &ClientIdentity> {
    let holders =
        BTreeSet::from_iter(rules.human_keys.iter().filter(|it| rules.is_usable(it)).map(|it| &it.subject_id));
    let enrolled = rules.subjects.iter().filter(|it| it.revoked_at.is_none());
    enrolled.filter(move |subject| *subject.person() == subject.subject_id && holders.contains(&subject.subject_id))
}

/// Whether the person has a key that may approve a reset at this feature level.
fn has_governing_key(rules: &InForce, person: &ClientIdentity, level: u64) -> bool {
    let may_reset =
        |key: &EnrolledKey| rules.constitution.lets_decide(key, ActionClass::ResetFrozen, &rules.kernel, level);
    rules.human_keys.iter().any(|key| key.subject_id == person.subject_id && rules.is_usable(key) && may_reset(key))
}

#[cfg(test)]
pub(super) mod tests {
    use redlatch_kit::id;
    use redlatch_types::records::Text;

    use super::*;

    /// An organism of this level in which only these subjects have the realm `ops`.
    pub(in crate::govern::governance) fn with_ops(feature_level: u64, names: &[&str]) -> InForce {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        for subject in rules.subjects.iter_mut().filter(|it| names.contains(&it.subject_id.as_str())) {
            subject.scopes.push(id("ops"));
        }
        InForce { feature_level, ..rules }
    }

    #[test]
    fn proposes_each_scope_that_a_person_loses_and_later_only_the_necessary_ones() {
        for (level, names, expected) in [
            (10, &[][..], (0, 0)),
            (10, &["gate"][..], (1, 2)),
            (10, &["gate", "deputy"][..], (0, 1)),
            (11, &["gate"][..], (0, 2)),
            (11, &["gate", "deputy"][..], (0, 0)),
        ] {
            let rules = with_ops(level, names);
            assert_eq!((obstacles(&rules).len(), suggestions(&rules).len()), expected, "{level} {names:?}");
        }
        let command = |level| suggestions(&with_ops(level, &["gate", "deputy"])).concat();
        assert!(command(10).ends_with("redlatch propose subject scopes approver demo organism ops"));
        assert!(command(8).ends_with("rotate approver --key NEW-KEY --scope demo --scope organism --scope ops"));
    }

    #[test]
    fn passkeys_of_a_served_origin_alone_are_in_the_way() {
        let mut rules = with_ops(10, &[]);
        rules.constitution.webauthn_rp_id = Text::lossy("ops.example");
        assert_eq!(obstacles(&rules), ["at level 11, too few persons could approve in organism"]);
        assert!(rules.served_passkeys_suggestion().is_some());
    }
}
