//! Builds the proposal of `redlatch propose evidence`, which sets, changes or removes the evidence rule.
//!
//! The rule says which track record an agent or a reviewer needs. Runners measure that record by counting the subject's
//! cases (actions that persons have decided) and errors.

use std::collections::BTreeSet;
use std::path::PathBuf;

use redlatch_journal::evidence::{Shortfall, percent, shortfall, upper_bound_ppm};
use redlatch_types::limits::RUN_PARTIES_MAX;
use redlatch_types::records::{
    ActionPayload, ActorKind, BadEvidenceRule, CaseCounts, CaseRole, EvidenceRequirements, ReleaseTerms,
    RequiredMetrics, Tier,
};
use redlatch_types::{Name, Refusal, SubjectId};

use crate::client::Client;
use crate::client::request::RequestContent;
use crate::evidence::lack_of_runners;
use crate::failure::Failure;
use crate::in_force::InForce;

/// Changes to the rule in force, or to the default rule if none is in force. A field that is `None` changes nothing.
#[derive(Clone, Debug, Default)]
pub struct EvidenceEdit {
    /// The runners that measure. If this is empty, the rule keeps its runners. If those are too few for a measurement,
    /// the rule gets all enrolled runners, up to its limit.
    pub runners: Vec<SubjectId>,
    /// The reviewers that are measured.
    pub reviewers: Option<Vec<SubjectId>>,
    /// Whether these reviewers seal a verdict on each landing that persons decide. Otherwise they get no cases.
    pub hide_verdicts: Option<bool>,
    /// Changes to the thresholds of agents or of reviewers.
    pub thresholds: ThresholdsEdit,
    /// How many trial actions a grant allows at first, after it has been raised to A3 or above.
    pub canary: Option<u64>,
    /// How many seconds must pass without an error in these trial actions before the grant's whole budget applies.
    pub canary_wait: Option<u64>,
    /// The shortest time from the proposal of a higher mode to its activation, in seconds.
    pub mode_delay: Option<u64>,
    /// Briefs of releases to add, or to replace by name.
    pub releases: Vec<PathBuf>,
    /// Releases to remove.
    pub dropped_releases: Vec<Name>,
    /// The release that must have passed its tests and its review before the mode can rise. `Some(None)` removes this
    /// condition.
    pub mode_release: Option<Option<Name>>,
}

/// Changes to the thresholds that agents or reviewers must reach.
#[derive(Clone, Debug, Default)]
pub struct ThresholdsEdit {
    /// The role whose thresholds change. Default: agents.
    pub role: Option<CaseRole>,
    /// The minimum number of cases.
    pub cases: Option<u64>,
    /// The minimum number of approvals among the cases. For agents, it defaults to `cases` if that is set.
    pub approvals: Option<u64>,
    /// The minimum number of cases that touch a block of high risk.
    pub high_risk: Option<u64>,
    /// The statistical upper bound of the error rate must be below this limit, in parts per million.
    pub error_bound_ppm: Option<u64>,
    /// How long an effect must stay in place before it counts as a case, in seconds.
    pub reversal_window: Option<u64>,
    /// How long a measurement is valid, in seconds.
    pub valid_for: Option<u64>,
}

impl EvidenceEdit {
    pub(super) fn content(&self) -> RequestContent {
        let thresholds = &self.thresholds;
        let reviewers =
            self.reviewers.as_ref().map(|reviewers| Vec::from_iter(reviewers.iter().map(SubjectId::as_str)).join(" "));
        RequestContent::of("propose evidence")
            .texts("runners", &self.runners)
            .texts("reviewers", reviewers)
            .texts("hide_verdicts", self.hide_verdicts)
            .texts("role", thresholds.role)
            .texts("cases", thresholds.cases)
            .texts("approvals", thresholds.approvals)
            .texts("high_risk", thresholds.high_risk)
            .texts("error_bound", thresholds.error_bound_ppm)
            .texts("reversal_window", thresholds.reversal_window)
            .texts("valid_for", thresholds.valid_for)
            .texts("canary", self.canary)
            .texts("canary_wait", self.canary_wait)
            .texts("mode_delay", self.mode_delay)
            .files("releases", &self.releases)
            .texts("dropped_releases", &self.dropped_releases)
            .texts("mode_release", self.mode_release.as_ref().map(|release| release.as_ref().map_or("", Name::as_str)))
    }

    pub(super) async fn payload(&self, client: &Client, in_force: &InForce) -> Result<ActionPayload, Failure> {
        let mut releases = Vec::new();
        for brief in &self.releases {
            releases.push(client.release_terms(brief).await?);
        }
        let rule = self.rule(in_force, releases)?;
        for text in warnings(in_force, &rule) {
            client.reporter().notice(format!("warning: {text}"));
        }
        if in_force.evidence_rule().is_none() {
            client.reporter().notice(
                "note: errors demote an agent only while a listed runner runs, and if the sentinel has the signal \
                 autonomy/errors. An upgraded organism lacks it: see docs/operate/sentinel.md#demotion",
            );
        }
        Ok(ActionPayload::EvidenceChange(Some(Box::new(rule))))
    }

    /// Applies these changes, and returns the validated rule. `releases` has the terms from the briefs in
    /// `self.releases`.
    fn rule(&self, in_force: &InForce, releases: Vec<ReleaseTerms>) -> Result<EvidenceRequirements, Failure> {
        let mut rule = in_force.evidence_rule().cloned().unwrap_or_else(|| EvidenceRequirements::new(Vec::new()));
        let [runners, agents] = [ActorKind::Runner, ActorKind::Agent].map(|it| enrolled_subjects(in_force, it));
        // Drop the runners and reviewers that are not enrolled any more. A reviewer is enrolled as an agent.
        rule.runners.retain(|it| runners.contains(it));
        rule.reviewers.retain(|it| agents.contains(it));
        if !self.runners.is_empty() {
            rule.runners.clone_from(&self.runners);
        } else if lack_of_runners(in_force, &rule).is_some() {
            rule.runners = runners.into_iter().take(RUN_PARTIES_MAX).collect();
        }
        rule.reviewers = self.reviewers.clone().unwrap_or(rule.reviewers);
        rule.hides_verdicts = self.hide_verdicts.unwrap_or(rule.hides_verdicts && !rule.reviewers.is_empty());
        self.thresholds.apply(&mut rule);
        rule.canary_actions = self.canary.unwrap_or(rule.canary_actions);
        rule.canary_seconds = self.canary_wait.unwrap_or(rule.canary_seconds);
        rule.mode_delay_seconds = self.mode_delay.unwrap_or(rule.mode_delay_seconds);
        rule.mode_release = self.mode_release.clone().unwrap_or(rule.mode_release);
        if let Some(name) = self.dropped_releases.iter().find(|name| rule.releases.iter().all(|it| it.name != **name)) {
            return Err(Failure::usage(format!("the evidence rule has no release {name}"))
                .hint("redlatch autonomy shows the rule"));
        }
        rule.releases
            .retain(|old| !self.dropped_releases.contains(&old.name) && releases.iter().all(|it| it.name != old.name));
        rule.releases.extend(releases);
        rule.releases.sort_by(|a, b| a.name.cmp(&b.name));
        check_rule(&rule, in_force).map(|()| rule)
    }
}

impl ThresholdsEdit {
    fn apply(&self, rule: &mut EvidenceRequirements) {
        let (spec, approvals) = match self.role {
            Some(CaseRole::Reviewer) => (&mut rule.reviewer_spec, self.approvals),
            _ => (&mut rule.agent_spec, self.approvals.or(self.cases)),
        };
        *spec = RequiredMetrics {
            cases_min: self.cases.unwrap_or(spec.cases_min),
            approvals_min: approvals.unwrap_or(spec.approvals_min),
            high_risk_min: self.high_risk.unwrap_or(spec.high_risk_min),
            error_ppm_max: self.error_bound_ppm.unwrap_or(spec.error_ppm_max),
            reversal_seconds: self.reversal_window.unwrap_or(spec.reversal_seconds),
            valid_seconds: self.valid_for.unwrap_or(spec.valid_seconds),
        };
    }
}

/// Builds the action that removes the evidence rule.
pub(super) fn removal(in_force: &InForce) -> Result<ActionPayload, Failure> {
    if in_force.kernel.evidence_rule_required {
        let text = format!("refused: {}: the kernel requires the evidence rule", Refusal::KernelFloor.code());
        return Err(Failure::of_refusal(Refusal::KernelFloor, text)
            .hint("only the root can lift that: redlatch root draft --require-evidence-rule false"));
    }
    if in_force.evidence_rule().is_none() {
        return Err(Failure::usage("the constitution has no evidence rule"));
    }
    Ok(ActionPayload::EvidenceChange(None))
}

fn enrolled_subjects(in_force: &InForce, kind: ActorKind) -> BTreeSet<SubjectId> {
    let subjects =
        in_force.subjects.iter().filter(|subject| subject.actor_kind == kind && subject.revoked_at.is_none());
    subjects.map(|it| it.subject_id.clone()).collect()
}

/// Fails with a reason if the journal would refuse the rule, because the journal's own refusal names no reason.
/// Also fails if the rule hides verdicts but lists no reviewer, or if it is in force already.
fn check_rule(rule: &EvidenceRequirements, in_force: &InForce) -> Result<(), Failure> {
    rule.validate().map_err(|fault| {
        Failure::usage(format!("invalid evidence rule: {fault}")).hint(match fault {
            BadEvidenceRule::Counts => "check --cases, --approvals and --high-risk together",
            BadEvidenceRule::Times => {
                "write at most 28d, and keep --mode-delay below the --valid-for of agents and of reviewers"
            }
            _ => "redlatch help propose evidence lists the options",
        })
    })?;
    let of_releases =
        rule.releases.iter().map(|release| (format!("release {}", release.name), &release.runners, &release.reviewers));
    for (part, runners, reviewers) in
        of_releases.chain([("the evidence rule".to_owned(), &rule.runners, &rule.reviewers)])
    {
        for (names, kind) in [(runners, ActorKind::Runner), (reviewers, ActorKind::Agent)] {
            if let Some(name) = names.iter().find(|name| !enrolled_subjects(in_force, kind).contains(name)) {
                return Err(Failure::usage(format!("{part} lists {name}, which is no enrolled {kind}"))
                    .hint("redlatch governance lists the subjects"));
            }
        }
    }
    if rule.hides_verdicts && rule.reviewers.is_empty() {
        return Err(
            Failure::usage("no reviewer is measured, so there are no verdicts to hide").hint("add --reviewer NAME")
        );
    }
    if in_force.evidence_rule() == Some(rule) {
        Err(Failure::usage("this evidence rule is in force already").hint("redlatch autonomy shows it"))
    } else {
        Ok(())
    }
}

/// The consequences of a rule that its proposer may not expect.
fn warnings(in_force: &InForce, rule: &EvidenceRequirements) -> Vec<String> {
    let mut texts = Vec::from_iter(lack_of_runners(in_force, rule));
    let runners = enrolled_subjects(in_force, ActorKind::Runner).len();
    if rule.runners.len() == RUN_PARTIES_MAX && runners > RUN_PARTIES_MAX {
        texts.push(format!(
            "the rule lists only {RUN_PARTIES_MAX} of {runners} runners, which is the limit: choose them with --runner"
        ));
    }
    for &role in CaseRole::ALL {
        let spec_in_force = in_force.evidence_rule().map(|it| it.spec(role));
        let spec = rule.spec(role);
        if spec_in_force == Some(spec) {
            continue;
        }
        if spec_in_force.is_some() {
            texts.push(format!("the cases of every {role} begin again, because their numbers change"));
        }
        // Warn if a subject that has exactly the minimum counts, and no error, would still miss the error bound.
        let fewest = CaseCounts {
            cases: spec.cases_min,
            approvals: spec.approvals_min,
            high_risk: spec.high_risk_min,
            ..CaseCounts::default()
        };
        if let [Shortfall::Cases(more) | Shortfall::Approvals(more)] = shortfall(spec, role, &fewest)[..] {
            let trials = fewest.trials(role);
            let limit = percent(spec.error_ppm_max);
            let bound = percent(upper_bound_ppm(0, trials));
            texts.push(format!("a bound below {limit} needs {} approvals without an error; {trials} reach only {bound}: see --error-bound", trials + more));
        }
        let grants_to_act_alone =
            in_force.grants.iter().filter(|(grant, _)| role == CaseRole::Agent && grant.max_tier >= Tier::A3);
        texts.extend(grants_to_act_alone.map(|(grant, _)| {
            format!(
                "{} keeps {} without cases: an early error demotes it, and it needs cases to be renewed or restored",
                grant.subject_id, grant.max_tier
            )
        }));
    }
    texts
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{genesis_of_init, id, new_subject};
    use redlatch_types::records::ClientIdentity;

    use super::*;

    fn with_runners(names: &[&str], rule: Option<&EvidenceRequirements>) -> InForce {
        let mut rules = InForce::of_genesis(genesis_of_init()).expect("a mode");
        rules.subjects.retain(|it| it.actor_kind != ActorKind::Runner);
        rules
            .subjects
            .extend(names.iter().map(|it| ClientIdentity { actor_kind: ActorKind::Runner, ..new_subject(it, 90) }));
        rules.constitution.evidence = rule.cloned().map(Box::new);
        rules
    }

    fn changed(rules: &InForce, change: impl FnOnce(&mut EvidenceEdit)) -> Result<EvidenceRequirements, String> {
        let mut evidence = EvidenceEdit::default();
        change(&mut evidence);
        evidence.rule(rules, Vec::new()).map_err(|it| it.text)
    }

    #[test]
    fn takes_new_runners_only_while_the_rule_lacks_runners() {
        let rules = with_runners(&["r1"], None);
        let first = changed(&rules, |_| {}).expect("valid");
        assert_eq!(first, EvidenceRequirements::new(vec![id("r1")]));
        assert!(warnings(&rules, &first)[0].contains("two runners"));
        let second = changed(&with_runners(&["r1", "r2"], Some(&first)), |_| {}).expect("valid");
        assert_eq!(second.runners, [id("r1"), id("r2")]);
        let rules = with_runners(&["r1", "r2", "r3"], Some(&second));
        let third = changed(&rules, |it| it.canary = Some(9)).expect("valid");
        assert_eq!(third, EvidenceRequirements { canary_actions: 9, ..second });
        assert_eq!(warnings(&rules, &third), [""; 0]);
    }

    #[test]
    fn says_that_it_has_left_out_runners() {
        let rules = with_runners(&["a", "b", "c", "d", "e", "f", "g", "h", "i"], None);
        let rule = changed(&rules, |_| {}).expect("valid");
        let warnings = warnings(&rules, &rule).join("\n");
        assert!(warnings.contains("only 8 of 9 runners"), "{warnings}");
    }

    #[test]
    fn warns_that_new_numbers_restart_the_cases_and_that_the_bound_needs_more() {
        let rules = with_runners(&["r1", "r2"], Some(&EvidenceRequirements::new(Vec::new())));
        let rule = changed(&rules, |it| it.thresholds.cases = Some(5)).expect("valid");
        assert_eq!((rule.agent_spec.approvals_min, &rule.reviewer_spec), (5, &RequiredMetrics::REVIEWER));
        let warnings = warnings(&rules, &rule).join("\n");
        for part in ["every agent begin again", "needs 59 approvals", "5 reach only 45.072%", "keeps A3 without cases"]
        {
            assert!(warnings.contains(part), "{warnings}");
        }
    }

    #[test]
    fn names_what_is_wrong_with_a_rule() {
        let rules = with_runners(&["r1"], Some(&EvidenceRequirements::new(vec![id("r1")])));
        let fault = |change: fn(&mut EvidenceEdit)| changed(&rules, change).expect_err("invalid");
        assert!(fault(|_| {}).contains("in force already"));
        assert!(fault(|it| it.thresholds.approvals = Some(0)).contains("at least 1 approval"));
        assert!(fault(|it| it.runners = vec![id("agent")]).contains("agent, which is no enrolled runner"));
        assert!(fault(|it| it.hide_verdicts = Some(true)).contains("no reviewer"));
        assert!(fault(|it| it.dropped_releases = vec![id("shop")]).contains("no release shop"));
    }
}
