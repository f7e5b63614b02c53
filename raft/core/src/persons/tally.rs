//! Counts the approvals of an intent, to tell whether they suffice and who must still be asked.
//!
//! Every intent needs approvals from the group of persons with the action's realm in their scopes. It can also name
//! groups of owners.

use std::collections::BTreeSet;

use redlatch_types::SubjectId;
use redlatch_types::limits::{APPROVALS_PER_INTENT_MAX, TEAM_LEVEL};
use redlatch_types::records::{Intent, Owners};

use super::{able_persons, approvals_required, is_in_scope};
use crate::authority::Governance;

/// The groups that still lack approvals for an intent, where `approvals` is the number that the group still lacks.
pub(crate) struct GroupTally(Vec<Owners>);

impl GroupTally {
    /// Computes what an intent still lacks once `approvers` have approved. One approval counts for every group that its
    /// person belongs to.
    pub(crate) fn of(governance: &Governance, intent: &Intent, approvers: &[&SubjectId]) -> GroupTally {
        let holders = governance.human_keys.values().map(|it| &it.key.subject_id);
        let persons = holders.filter(|person| is_in_scope(governance, intent, person)).cloned().collect();
        let mut groups = intent.needed_owners();
        groups.push(Owners { approvals: approvals_required(governance, intent), persons });
        // A request from an unmapped forge account may really come from one of the approvers. So each group needs one
        // more approval, if it has that many able members. A stopped person counts as able. Otherwise one person could
        // stop the other one, and then approve alone.
        if governance.feature_level >= TEAM_LEVEL && intent.asker().is_some_and(|it| !it.is_mapped) {
            let able = able_persons(governance, intent);
            for group in &mut groups {
                let has_spare_member = members_among(group, able.iter().copied()) > group.approvals;
                group.approvals += u64::from(has_spare_member && group.approvals < APPROVALS_PER_INTENT_MAX as u64);
            }
        }
        for group in &mut groups {
            group.approvals = group.approvals.saturating_sub(members_among(group, approvers.iter().copied()));
        }
        groups.retain(|it| it.approvals > 0);
        GroupTally(groups)
    }

    /// Whether the approvals suffice.
    pub(crate) fn is_complete(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns those of the candidates who should be asked to approve.
    ///
    /// A group is skipped if smaller groups within it still need at least as many approvals as the group itself. Their
    /// approvals are needed anyway, and will complete the larger group too.
    pub(crate) fn awaited(mut self, candidates: &BTreeSet<&SubjectId>) -> BTreeSet<SubjectId> {
        for group in &mut self.0 {
            group.persons = candidates.iter().copied().filter(|it| group.persons.contains(it)).cloned().collect();
        }
        let mut awaited = BTreeSet::new();
        for Owners { approvals, persons } in &self.0 {
            let smaller = self.0.iter().filter(|it| it.persons.len() < persons.len());
            let subgroups = smaller.filter(|group| group.persons.iter().all(|person| persons.contains(person)));
            if GroupTally(subgroups.cloned().collect()).missing() < *approvals {
                awaited.extend(persons.iter().cloned());
            }
        }
        awaited
    }

    /// A lower bound on how many more persons must approve. Groups without common members need separate approvals, so
    /// their numbers add up. The bound is that sum, or the number of the group that lacks most if that is higher.
    pub(crate) fn missing(&self) -> u64 {
        let mut counted: BTreeSet<&SubjectId> = BTreeSet::new();
        let mut sum_of_disjoint_groups = 0u64;
        for group in &self.0 {
            if group.persons.iter().all(|it| !counted.contains(it)) {
                counted.extend(&group.persons);
                sum_of_disjoint_groups = sum_of_disjoint_groups.saturating_add(group.approvals);
            }
        }
        self.0.iter().map(|it| it.approvals).fold(sum_of_disjoint_groups, u64::max)
    }
}

/// How many of these persons are in the group.
pub(crate) fn members_among<'a>(group: &Owners, persons: impl Iterator<Item = &'a SubjectId>) -> u64 {
    persons.filter(|it| group.persons.contains(it)).count() as u64
}
