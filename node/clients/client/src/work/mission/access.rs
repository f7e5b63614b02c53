//! What the programs of a step may reach and spend: its part of a brief, and its words for the person who confirms.

use std::collections::BTreeSet;

use redlatch_proto::v1;
use redlatch_types::endpoint::{self, as_typed};
use redlatch_types::limits::USAGE_LEVEL;
use redlatch_types::records::{AccessV1, BriefV1, ContractV1, StepTermsV1};
use redlatch_types::{Refusal, SubjectId};

use super::brief::StepFile;
use super::hints::{because, join};
use super::terms::Defaults;
use crate::failure::Failure;
use crate::progress::Reporter;

impl StepFile {
    /// Completes terms that have their parties. A renewal keeps what the `proposed` step says about the services.
    pub(super) fn add_access(
        &self,
        terms: &mut StepTermsV1,
        defaults: Defaults<'_>,
        proposed: Option<&ContractV1>,
    ) -> Result<(), Failure> {
        terms.access = AccessV1 {
            hosts: endpoint::parse_all(&self.hosts).map_err(|it| Failure::usage(format!("hosts: {it}")))?,
            has_fetch_tools: self.fetch_tools,
            ..proposed.map(|it| it.terms.access.clone()).unwrap_or_default()
        };
        match defaults {
            Defaults::Announced(rules, crew) if rules.feature_level >= USAGE_LEVEL => {
                terms.access.confined = announcing(terms, crew, |it| it.is_confined);
                terms.access.priced = announcing(terms, crew, |it| it.is_priced);
            }
            Defaults::Announced(..) if !terms.access.is_empty() => {
                let cause = format!("hosts and fetch_tools need feature level {USAGE_LEVEL}");
                return Err(because(Refusal::FeatureLevel, &cause).hint("redlatch upgrade check shows the next step"));
            }
            Defaults::Announced(..) | Defaults::Proposed(_) => {}
        }
        // Equal shares for the attempts would leave nothing for measured calls.
        if !terms.access.priced.is_empty()
            && let Some(work) = &mut terms.work_optional
        {
            work.cost = self.cost.unwrap_or(0);
        }
        Ok(())
    }
}

fn services(terms: &StepTermsV1) -> BTreeSet<&SubjectId> {
    let of_work = terms.work_optional.iter().flat_map(|it| it.workers.iter().chain(&it.reviewers));
    of_work.chain(terms.panel_optional.iter().flat_map(|it| it.members.iter().chain([&it.chair]))).collect()
}

/// The services of a step for whose announcement `holds` is true.
fn announcing(terms: &StepTermsV1, crew: &[v1::CrewMember], holds: fn(&v1::Announcement) -> bool) -> Vec<SubjectId> {
    let members = crew.iter().filter(|it| it.announcement.as_ref().is_some_and(holds));
    services(terms).into_iter().filter(|id| members.clone().any(|it| it.name == id.as_str())).cloned().collect()
}

/// The services of a step that are not `listed`.
fn others(terms: &StepTermsV1, listed: &[SubjectId]) -> String {
    join(services(terms).into_iter().filter(|it| !listed.contains(it)))
}

/// The services whose calls to a provider no budget limits. Empty if the step has no provider.
fn unpriced(terms: &StepTermsV1) -> String {
    let has_provider = terms.work_optional.iter().any(|it| !it.hosts.is_empty())
        || terms.panel_optional.iter().any(|it| !it.hosts.is_empty());
    if has_provider { others(terms, &terms.access.priced) } else { String::new() }
}

/// What a person must know before they confirm the step.
pub(super) fn rows(terms: &StepTermsV1) -> impl Iterator<Item = (&'static str, String)> {
    let access = &terms.access;
    let fetches = if access.has_fetch_tools { "the providers may fetch from any host" } else { "" };
    let rows = [
        ("other hosts", join(&as_typed(&access.hosts))),
        ("fetch tools", fetches.to_owned()),
        ("may reach any host", others(terms, &access.confined)),
        ("within the budget", join(&access.priced)),
        ("outside the budget", unpriced(terms)),
    ];
    rows.into_iter().filter(|(_, it)| !it.is_empty())
}

/// Refuses a brief whose first call would stall, and warns if the budget does not limit a provider's calls.
pub(super) fn check_budget(brief: &BriefV1, reporter: &Reporter) -> Result<(), Failure> {
    if let Some(service) = brief.steps.iter().find_map(|it| it.terms.access.priced.first())
        && brief.budget == 0
    {
        return Err(Failure::usage(format!("the calls of {service} count against the budget, and the brief has none"))
            .hint("set `budget` at the top of the brief, in the unit of the operator's prices"));
    }
    if let Some(services) = brief.steps.iter().map(|it| unpriced(&it.terms)).find(|it| !it.is_empty()) {
        reporter.notice(format!(
            "warning: the budget does not limit the calls of {services}. Only `tokens_max` does, which the presets \
             set; see docs/operate/proxy.md#budgets"
        ));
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
        let (mut rules, mut crew) = organism();
        rules.feature_level = USAGE_LEVEL;
        let zed = crew[0].announcement.as_mut().unwrap();
        (zed.is_confined, zed.is_priced) = (true, true);
        let file = "goal = 'g'\nbudget = 50\n[[steps]]\nwork = 'w'\nhosts = ['Registry.example:443']";
        let brief = brief_with(file, Defaults::Announced(&rules, &crew)).unwrap();
        let terms = &brief.steps[0].terms;
        let shown = Vec::from_iter(rows(terms).map(|(name, value)| format!("{name}: {value}"))).join("; ");
        assert_eq!(
            shown,
            "other hosts: registry.example; may reach any host: ada, rev; within the budget: zed; \
             outside the budget: ada, rev"
        );
        assert_eq!(terms.work_optional.as_ref().unwrap().cost, 0);
        assert_eq!(brief_with(file, Defaults::Proposed(&brief.steps)).unwrap(), brief);
        assert!(check_budget(&BriefV1 { budget: 0, ..brief }, &Reporter::default()).is_err());

        rules.feature_level -= 1;
        let refused = brief_with(file, Defaults::Announced(&rules, &crew)).unwrap_err();
        assert_eq!(refused.refusal, Some(Refusal::FeatureLevel));
    }
}
