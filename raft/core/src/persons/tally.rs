//! Counts approvals: enough persons with the action's realm in their scopes, and enough of each group of owners.

use std::collections::BTreeSet;

use redlatch_types::SubjectId;
use redlatch_types::limits::{APPROVALS_PER_INTENT_MAX, TEAM_LEVEL};
use redlatch_types::records::{Owners, SovereignActionIntentV1};

use super::{able_persons, approvals_required, is_in_scope};
use crate::authority::Governance;

/// The groups that still lack approvals for an intent, each with the number that it lacks.
pub(crate) struct Tally(Vec<Owners>);

impl Tally {
    /// What an intent lacks after these approvals. One approval counts for every group of its person.
    pub(crate) fn of(governance: &Governance, intent: &SovereignActionIntentV1, approvers: &[&SubjectId]) -> Tally {
        let holders = governance.human_keys.values().map(|it| &it.key.subject_id);
        let persons = holders.filter(|it| is_in_scope(governance, intent, it)).cloned().collect();
        let mut groups = intent.needed_owners();
        groups.push(Owners { approvals: approvals_required(governance, intent), persons });
        // An unmapped account may belong to one of the approvers. A stopped person counts as able, so that no person
        // can stop the other one and then approve alone.
        if governance.feature_level >= TEAM_LEVEL && intent.asker().is_some_and(|it| !it.is_mapped) {
            let able = able_persons(governance, intent);
            for group in &mut groups {
                let has_one_more = members_among(group, able.iter().copied()) > group.approvals;
                group.approvals += u64::from(has_one_more && group.approvals < APPROVALS_PER_INTENT_MAX as u64);
            }
        }
        for group in &mut groups {
            group.approvals = group.approvals.saturating_sub(members_among(group, approvers.iter().copied()));
        }
        groups.retain(|it| it.approvals > 0);
        Tally(groups)
    }

    /// Whether the approvals suffice.
    pub(crate) fn is_complete(&self) -> bool {
        self.0.is_empty()
    }

    /// Those candidates who are asked. A group is not asked if smaller groups within it must supply all that it lacks.
    pub(crate) fn awaited(mut self, candidates: &BTreeSet<&SubjectId>) -> BTreeSet<SubjectId> {
        for group in &mut self.0 {
            group.persons = candidates.iter().copied().filter(|it| group.persons.contains(it)).cloned().collect();
        }
        let mut awaited = BTreeSet::new();
        for Owners { approvals, persons } in &self.0 {
            let smaller = self.0.iter().filter(|it| it.persons.len() < persons.len());
            let within = smaller.filter(|it| it.persons.iter().all(|person| persons.contains(person)));
            if Tally(within.cloned().collect()).missing() < *approvals {
                awaited.extend(persons.iter().cloned());
            }
        }
        awaited
    }

    /// How many more persons must approve at least.
    pub(crate) fn missing(&self) -> u64 {
        let mut counted: BTreeSet<&SubjectId> = BTreeSet::new();
        let mut of_separate_groups = 0u64;
        for group in &self.0 {
            if group.persons.iter().all(|it| !counted.contains(it)) {
                counted.extend(&group.persons);
                of_separate_groups = of_separate_groups.saturating_add(group.approvals);
            }
        }
        self.0.iter().map(|it| it.approvals).fold(of_separate_groups, u64::max)
    }
}

/// How many of these persons are in the group.
pub(crate) fn members_among<'a>(group: &Owners, persons: impl Iterator<Item = &'a SubjectId>) -> u64 {
    persons.filter(|it| group.persons.contains(it)).count() as u64
}
