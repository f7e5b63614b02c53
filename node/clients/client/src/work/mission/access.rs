//! The access terms of a mission's step: which hosts its programs may reach, and whether the budget limits their calls.
//! This module reads those terms from the brief, and describes them for the person who confirms the mission.
//!
//! A running service announces whether its program reaches only confirmed hosts (`is_confined`), and whether its calls
//! to the provider count against the budget (`is_priced`).

use std::collections::BTreeSet;

use redlatch_proto::v1;
use redlatch_types::SubjectId;
use redlatch_types::endpoint::{self, as_typed};
use redlatch_types::records::{Contract, MissionBrief, StepAccess, StepTerms};

use super::brief::StepFile;
use super::hints::join;
use super::terms::TermDefaults;
use crate::failure::Failure;

impl StepFile {
    /// Sets the access in `terms`, which must already list the step's services. When a mission is renewed, `proposed`
    /// is the step as it was first proposed, and its lists of confined and priced services are kept.
    pub(super) fn add_access(
        &self,
        terms: &mut StepTerms,
        defaults: TermDefaults<'_>,
        proposed: Option<&Contract>,
    ) -> Result<(), Failure> {
        terms.access = StepAccess {
            hosts: endpoint::parse_all(&self.hosts).map_err(|error| Failure::usage(format!("hosts: {error}")))?,
            has_fetch_tools: self.fetch_tools,
            ..proposed.map(|it| it.terms.access.clone()).unwrap_or_default()
        };
        if let TermDefaults::Announced { crew, .. } = defaults {
            terms.access.confined = services_announcing(terms, crew, |it| it.is_confined);
            terms.access.priced = services_announcing(terms, crew, |it| it.is_priced);
        }
        // With priced services, an attempt reserves only the `cost` that the brief sets. The usual default, an equal
        // share of the budget for each attempt, would leave nothing for the calls of those services.
        if !terms.access.priced.is_empty()
            && let Some(work) = &mut terms.work
        {
            work.cost = self.cost.unwrap_or(0);
        }
        Ok(())
    }
}

/// The step's workers, reviewers, panel members and chair.
fn services(terms: &StepTerms) -> BTreeSet<&SubjectId> {
    let of_work = terms.work.iter().flat_map(|work| work.workers.iter().chain(&work.reviewers));
    of_work.chain(terms.panel.iter().flat_map(|panel| panel.members.iter().chain([&panel.chair]))).collect()
}

/// The services of a step that are running, with an announcement that satisfies `predicate`.
fn services_announcing(
    terms: &StepTerms,
    crew: &[v1::CrewMember],
    predicate: fn(&v1::Announcement) -> bool,
) -> Vec<SubjectId> {
    let members = crew.iter().filter(|member| member.announcement.as_ref().is_some_and(predicate));
    services(terms).into_iter().filter(|id| members.clone().any(|it| it.name == id.as_str())).cloned().collect()
}

/// The names of the step's services that are not in `listed`, joined into one text.
fn services_except(terms: &StepTerms, listed: &[SubjectId]) -> String {
    join(services(terms).into_iter().filter(|it| !listed.contains(it)))
}

/// The names of the step's services that are not priced, so that the budget does not limit their calls to a provider.
/// Empty if the step has no provider.
fn services_outside_budget(terms: &StepTerms) -> String {
    let has_provider =
        terms.work.iter().any(|it| !it.hosts.is_empty()) || terms.panel.iter().any(|it| !it.hosts.is_empty());
    if has_provider { services_except(terms, &terms.access.priced) } else { String::new() }
}

/// The step's access as rows of label and text, for the person who confirms the step. Empty rows are left out.
pub(super) fn rows(terms: &StepTerms) -> impl Iterator<Item = (&'static str, String)> {
    let access = &terms.access;
    let fetches = if access.has_fetch_tools { "the providers may fetch from any host" } else { "" };
    let rows = [
        ("other hosts", join(&as_typed(&access.hosts))),
        ("fetch tools", fetches.to_owned()),
        ("may reach any host", services_except(terms, &access.confined)),
        ("within the budget", join(&access.priced)),
        ("outside the budget", services_outside_budget(terms)),
    ];
    rows.into_iter().filter(|(_, it)| !it.is_empty())
}

/// Refuses a brief that has a priced service but no budget, because the service's first call would stall. Also refuses
/// a budget that would limit no call to a provider.
pub(super) fn check_budget(brief: &MissionBrief) -> Result<(), Failure> {
    if let Some(service) = brief.steps.iter().find_map(|it| it.terms.access.priced.first())
        && brief.budget == 0
    {
        return Err(Failure::usage(format!("the calls of {service} count against the budget, and the brief has none"))
            .hint("set `budget` at the top of the brief, in the unit of the operator's prices"));
    }
    let has_prices = brief.steps.iter().any(|it| !it.terms.access.priced.is_empty());
    if let Some(services) = brief.steps.iter().map(|it| services_outside_budget(&it.terms)).find(|it| !it.is_empty())
        && brief.budget > 0
        && !has_prices
    {
        return Err(Failure::usage(format!(
            "the budget would limit no call of {services}, because they have no prices"
        ))
        .hint("let their operator set `prices`, or remove `budget`: then only their `tokens_max` limits them"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::brief::tests::brief_with;
    use super::super::terms::tests::organism;
    use super::*;

    #[test]
    fn a_person_reads_which_services_the_hosts_and_the_budget_do_not_bind() {
        let (rules, mut crew) = organism();
        let zed = crew[0].announcement.as_mut().unwrap();
        (zed.is_confined, zed.is_priced) = (true, true);
        let file = "goal = 'g'\nbudget = 50\n[[steps]]\nwork = 'w'\nhosts = ['Registry.example:443']";
        let brief = brief_with(file, TermDefaults::Announced { rules: &rules, crew: &crew }).unwrap();
        let terms = &brief.steps[0].terms;
        let shown = Vec::from_iter(rows(terms).map(|(name, value)| format!("{name}: {value}"))).join("; ");
        assert_eq!(
            shown,
            "other hosts: registry.example; may reach any host: ada, rev; within the budget: zed; \
             outside the budget: ada, rev"
        );
        assert_eq!(terms.work.as_ref().unwrap().cost, 0);
        assert_eq!(brief_with(file, TermDefaults::Proposed(&brief.steps)).unwrap(), brief);
        assert_eq!(check_budget(&brief), Ok(()));
        let mut brief = MissionBrief { budget: 0, ..brief };
        assert!(check_budget(&brief).is_err());
        brief.steps[0].terms.access.priced.clear();
        assert_eq!(check_budget(&brief), Ok(()));
        assert!(check_budget(&MissionBrief { budget: 50, ..brief }).is_err_and(|it| it.text.contains("no prices")));
    }
}
