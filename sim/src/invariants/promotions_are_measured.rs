//! `promotions_are_measured`: under an evidence rule, a grant rises above tier A1 only if its agent has enough cases.
//!
//! Only a commit that has landed by a decision of persons counts, and two runners must report the same count.
//!
//! The check counts the cases itself, and calls none of the journal's code. Two facts of the simulated world keep that
//! simple. An agent has one grant for all its landings. It also has too few cases to make up for an error, so the count
//! starts again after a person marks an action as wrong, as it does after a demotion.

use std::collections::BTreeSet;

use redlatch_types::records::*;

use super::Invariant;
use crate::journal::Journal;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "promotions_are_measured",
    statement: "a grant rises only after two runners have measured enough different commits that persons decided, since the last error or demotion",
    reason: "an agent must earn its autonomy with its own record",
    check: |observed| observed.journal.check_steps_under_rule(check),
};

fn check(journal: &Journal, rule: &EvidenceRequirements, position: u64, intent: &Intent) -> Result<(), String> {
    let ActionPayload::GrantChange(change) = &intent.payload else {
        return Ok(());
    };
    let agent = match &**change {
        GrantPayload::Promote(promotion) if promotion.grant.max_tier > Tier::A1 => &promotion.grant.subject_id,
        _ => return Ok(()),
    };
    let demotion = journal.evidence.demotions.range(..position).rfind(|(_, it)| *it == agent);
    let mut count_from = demotion.map_or(0, |(at, _)| *at);
    let (mut reports, mut agreed) = (Vec::new(), None);
    for (at, (signer, act)) in journal.evidence.acts.range(count_from..position) {
        match act {
            EvidenceAct::MarkWrong { agent: blamed, .. } if blamed == agent => (count_from, agreed) = (*at, None),
            EvidenceAct::Measure(report) if report.cohort.subject_id == *agent && rule.runners.contains(signer) => {
                reports.push((signer, report));
                let other_runner_agrees = reports.iter().any(|(by, other)| *by != signer && *other == report);
                if other_runner_agrees {
                    agreed = Some(report);
                }
            }
            _ => {}
        }
    }
    let measurement = agreed
        .filter(|measurement| journal.time_at(position) < measurement.expires_at)
        .ok_or("without a measurement on which two runners agree")?;
    let commits = journal
        .done_between(count_from, measurement.end.size.max(count_from))
        .filter(|done| done.caller_subject_id == *agent && done.required_authority_variant == AuthorityVariant::Human)
        .filter_map(|it| Some(&it.payload.land()?.new.0));
    match BTreeSet::from_iter(commits).len() as u64 {
        cases if cases < rule.agent_spec.cases_min => {
            Err(format!("after two runners have measured only {cases} cases"))
        }
        _ => Ok(()),
    }
}
