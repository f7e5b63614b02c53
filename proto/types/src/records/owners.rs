//! Owners: who must approve the actions in a realm, on a resource or on a path, and how many of them.
//!
//! ```text
//!   persons ──OwnerRule──▶ constitution ──▶ journal ──notes of the intent──▶ the text that persons sign
//! ```

use std::collections::BTreeSet;
use std::fmt;

use minicbor::{Decode, Encode};

use super::action::{ORGANISM_REALM, ResourceRef};
use super::base::{ActionClass, ActorKind, Text};
use super::clause::PolicyEntry;
use super::genesis::ClientIdentity;
use super::governance::Constitution;
use super::human::EnrolledKey;
use super::notes::{LandingNote, NoteKind};
use super::owned_paths::CodeownersPattern;
use crate::codec::Canonical;
use crate::ids::{Name, SubjectId};
use crate::limits::{OWNER_GROUPS_MAX, OWNER_RULES_BYTES_MAX, OWNERS_TEXT_BYTES_MAX};

/// What persons own in a realm.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum OwnedTarget {
    /// Every action in the repository or the effector's realm.
    #[n(1)]
    Realm,
    /// The resources with this prefix, such as `calls/refunds` or `refs/tags/`.
    #[n(2)]
    Resources(#[n(0)] Text),
    /// The files that match this pattern of a CODEOWNERS file. The last matching rule owns a file.
    #[n(3)]
    Paths(#[n(0)] Text),
}

/// A group of persons, and how many of them must approve.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Owners {
    /// The number of approvals. It is 0 only if `persons` is empty.
    #[n(0)]
    pub approvals: u64,
    /// The persons, ascending. A rule for paths may list none. Its files then have no owners, even if earlier rules
    /// match them.
    #[n(1)]
    pub persons: Vec<SubjectId>,
}

/// One rule about owners.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OwnerRule {
    /// The repository, or the realm of an effector.
    #[n(0)]
    pub realm: Name,
    /// What the rule covers there.
    #[n(1)]
    pub owned: OwnedTarget,
    /// Who must approve.
    #[n(2)]
    pub owners: Owners,
}

/// Why rules about owners are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadOwners {
    /// The realm is the organism.
    #[error("the organism has no owners: name a repository, or the realm of an effector")]
    Organism,
    /// A pattern cannot be read.
    #[error("{0:?} is not a pattern for owners: remove a leading `!`, `[ ]`, `\\`, and empty, `.` or `..` parts")]
    Pattern(String),
    /// A prefix is empty.
    #[error("an empty prefix covers no resource: write one such as calls/refunds")]
    Prefix,
    /// The number of approvals is impossible.
    #[error("a rule needs at least one approval, and at most one of each owner")]
    Approvals,
    /// The persons are too many, or do not ascend.
    #[error("a rule lists each owner once, in ascending order, and in at most {OWNERS_TEXT_BYTES_MAX} bytes")]
    Persons,
    /// The rules would be too large to fit into an amendment or an intent.
    #[error("all rules together can have {OWNER_RULES_BYTES_MAX} bytes and {OWNER_GROUPS_MAX} groups of owners")]
    Size,
}

impl Owners {
    /// Builds a group in which `approvals` of the `persons` must approve. Sorts the persons and removes repeats. A
    /// group without persons needs 0 approvals.
    pub fn new(approvals: u64, persons: impl IntoIterator<Item = SubjectId>) -> Owners {
        let persons = Vec::from_iter(BTreeSet::from_iter(persons));
        Owners { approvals: if persons.is_empty() { 0 } else { approvals }, persons }
    }

    /// Whether a note has room for all names.
    pub fn fits_a_note(&self) -> bool {
        self.to_string().len() <= OWNERS_TEXT_BYTES_MAX
    }
}

impl OwnerRule {
    /// Checks the form of the rule.
    ///
    /// # Errors
    /// [`BadOwners`] with the first fault.
    pub fn validate(&self) -> Result<(), BadOwners> {
        let Owners { approvals, persons } = &self.owners;
        let frees_paths = matches!(self.owned, OwnedTarget::Paths(_)) && persons.is_empty() && *approvals == 0;
        if self.realm.as_str() == ORGANISM_REALM {
            return Err(BadOwners::Organism);
        }
        if !frees_paths && !(1..=persons.len() as u64).contains(approvals) {
            return Err(BadOwners::Approvals);
        }
        if !persons.is_sorted_by(|a, b| a < b) || !self.owners.fits_a_note() {
            return Err(BadOwners::Persons);
        }
        match &self.owned {
            OwnedTarget::Resources(prefix) if prefix.as_str().is_empty() => Err(BadOwners::Prefix),
            OwnedTarget::Paths(pattern) if CodeownersPattern::new(pattern.as_str()).is_none() => {
                Err(BadOwners::Pattern(pattern.to_string()))
            }
            OwnedTarget::Realm | OwnedTarget::Resources(_) | OwnedTarget::Paths(_) => Ok(()),
        }
    }

    /// Whether the rule covers every action on a resource. A rule for paths never does, because it depends on the
    /// changed files.
    pub fn covers(&self, resource: &ResourceRef) -> bool {
        match &self.owned {
            _ if self.realm.as_str() != resource.realm() => false,
            OwnedTarget::Realm => true,
            OwnedTarget::Resources(prefix) => resource.path().starts_with(prefix.as_str()),
            OwnedTarget::Paths(_) => false,
        }
    }

    /// The note of an intent that needs these owners.
    pub fn note(&self) -> LandingNote {
        LandingNote::new(NoteKind::Owners, &format!("{} for {}", self.owners, self.owned), None)
    }
}

impl Constitution {
    /// The rules about owners of all realms, in their order.
    pub fn owner_rules(&self) -> Vec<OwnerRule> {
        let rule = |entry: &PolicyEntry| match entry {
            PolicyEntry::Owners(rule) => Some(rule.clone()),
            PolicyEntry::Clause(_) => None,
        };
        self.policy.iter().filter_map(rule).collect()
    }

    /// Replaces the rules about owners of all realms.
    pub fn set_owner_rules(&mut self, rules: &[OwnerRule]) {
        self.policy.retain(|it| it.clause().is_some());
        self.policy.extend(rules.iter().cloned().map(PolicyEntry::Owners));
    }

    /// Checks the form and the size of the rules about owners.
    ///
    /// # Errors
    /// [`BadOwners`] with the first fault.
    pub fn check_owner_rules(&self) -> Result<(), BadOwners> {
        let rules = self.owner_rules();
        let bytes: usize = rules.iter().map(|rule| PolicyEntry::Owners(rule.clone()).to_canonical().len()).sum();
        let groups = BTreeSet::from_iter(rules.iter().map(|rule| (&rule.realm, &rule.owners)));
        if bytes > OWNER_RULES_BYTES_MAX || groups.len() > OWNER_GROUPS_MAX {
            return Err(BadOwners::Size);
        }
        rules.iter().try_for_each(OwnerRule::validate)
    }

    /// Returns the realms in which some class of actions has too few approvers, ascending. A realm counts only if
    /// enough persons have a usable key for that class, but too few of them have the realm in their scopes. The realms
    /// that are examined are the organism and the realms of all gates.
    pub fn realms_without_approvers(&self, subjects: &[&ClientIdentity], usable_keys: &[&EnrolledKey]) -> Vec<Name> {
        let required = self.human_approvals_required.max(1);
        let enrolled = || subjects.iter().filter(|it| it.revoked_at.is_none());
        let lacks_approvers = |realm: &Name, class: &ActionClass| {
            let holders = usable_keys.iter().filter(|key| key.scopes.contains(class));
            let holders = BTreeSet::from_iter(holders.map(|key| &key.subject_id));
            let persons_with_key = || {
                enrolled()
                    .filter(|subject| *subject.person() == subject.subject_id && holders.contains(&subject.subject_id))
            };
            let in_scope = persons_with_key().filter(|it| it.scopes.contains(realm)).count() as u64;
            // External actions happen in the realms of gates, and all other actions in the organism's realm.
            let happens_there = class.is_external() != (realm.as_str() == ORGANISM_REALM);
            happens_there && in_scope < required && persons_with_key().count() as u64 >= required
        };
        let gate_realms = enrolled().filter(|it| it.actor_kind == ActorKind::Gate).flat_map(|it| it.scopes.clone());
        let realms = BTreeSet::from_iter(gate_realms.chain(Name::new(ORGANISM_REALM)));
        realms.into_iter().filter(|realm| ActionClass::ALL.iter().any(|it| lacks_approvers(realm, it))).collect()
    }
}

impl ClientIdentity {
    /// Whether the subject may act in this realm.
    pub fn has_scope(&self, realm: &str) -> bool {
        self.scopes.iter().any(|it| it.as_str() == realm)
    }
}

/// Persons sign this text, so it must never change.
impl fmt::Display for Owners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.persons.is_empty() {
            return f.write_str("no owners");
        }
        write!(f, "{} of {}", self.approvals, Vec::from_iter(self.persons.iter().map(|it| it.as_str())).join(", "))
    }
}

/// Persons sign this text, so it must never change.
impl fmt::Display for OwnedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OwnedTarget::Realm => f.write_str("all actions"),
            OwnedTarget::Resources(prefix) => write!(f, "the resources {prefix}"),
            OwnedTarget::Paths(pattern) if pattern.as_str().contains(' ') => write!(f, "\"{pattern}\""),
            OwnedTarget::Paths(pattern) => write!(f, "{pattern}"),
        }
    }
}

impl fmt::Display for OwnerRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}: {}", self.owned, self.realm, self.owners)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(owned: OwnedTarget, approvals: u64, persons: &[&str]) -> OwnerRule {
        let owners = Owners::new(approvals, persons.iter().map(|it| it.parse().unwrap()));
        OwnerRule { realm: "repo".parse().unwrap(), owned, owners }
    }

    #[test]
    fn refuses_a_rule_that_binds_no_person_or_cannot_be_met() {
        assert_eq!(rule(OwnedTarget::Paths(Text::lossy("/a")), 0, &[]).validate(), Ok(()));
        for (approvals, persons) in [(0, &["anna"][..]), (2, &["anna"][..]), (0, &[][..])] {
            assert_eq!(rule(OwnedTarget::Realm, approvals, persons).validate(), Err(BadOwners::Approvals));
        }
        let names = ["a", "b", "c", "d", "e", "f"].map(|it| it.repeat(50));
        assert_eq!(
            rule(OwnedTarget::Realm, 1, &names.each_ref().map(String::as_str)).validate(),
            Err(BadOwners::Persons)
        );
        assert_eq!(rule(OwnedTarget::Resources(Text::default()), 1, &["anna"]).validate(), Err(BadOwners::Prefix));
    }
}
