//! Builds the answer of `redlatch autonomy` from a ledger: who acts alone, what is missing, and the next command.
//!
//! The answer has one row for each subject, action and set of resources, so one grant can have several rows.

use redlatch_journal::authority::{Grant, IntentStage};
use redlatch_journal::evidence::{self, CaseLedger, percent};
use redlatch_journal::registry::{AutonomyThreshold, autonomy_threshold};
use redlatch_model::view;
use redlatch_types::reach::Reach;
use redlatch_types::records::{ActionPayload, CaseRole, EvidenceRequirements, Mode, RequiredMetrics, Tier};
use redlatch_types::time::rfc3339;

use crate::answer::{AutonomyReport, AutonomyRow, EvidenceRuleView, MetricSpec};
use crate::evidence::lack_of_runners;
use crate::govern::propose::parse;
use crate::in_force::InForce;

const PROMOTE: &str = "redlatch propose grant promote";

/// The answer without an evidence rule.
pub(super) fn unmeasured(rules: &InForce) -> AutonomyReport {
    let hint = "not measured: the constitution has no evidence rule, so any file justifies a promotion. Cases count from \
                the day of the rule: redlatch propose evidence";
    AutonomyReport {
        mode: rules.epoch.active_mode.to_string(),
        leaves: 0.into(),
        rule: None,
        standings: Vec::new(),
        hints: vec![hint.to_owned()],
    }
}

/// The numbers of all agents and reviewers after the leaves of a ledger. `None` without an evidence rule.
pub fn report(ledger: &CaseLedger) -> Option<AutonomyReport> {
    let state = &ledger.state.authority;
    let rules = InForce::read(&view::in_force(state)?).ok()?;
    let mut rows = ledger.cases.track_records(state);
    // Drop the rows without a grant in the realm of an effector, because nothing can land there.
    rows.retain(|row| row.grant.is_some() || rules.effector_address(&row.resources.repository).is_none());
    // A hint if a change of the mode is decided, and only waits for its delay to pass.
    let delayed_mode = state.unfinished_intents().find_map(|(_, live)| {
        let ActionPayload::ModeActivate(activation) = &live.intent.payload else {
            return None;
        };
        let by_persons = true;
        let waits = matches!(live.stage, IntentStage::InTransaction(_))
            && live.intent.autonomy_epoch == rules.epoch.autonomy_epoch
            && state.clock.state_time < activation.activates_at
            && state.evidence_for(&live.intent.payload, by_persons).is_ok();
        waits.then(|| {
            format!(
                "{} begins at {}, unless another change, a stop or an error comes first",
                activation.mode,
                rfc3339(activation.activates_at)
            )
        })
    });
    let stop_hint = (!rules.stops.is_empty()).then(|| {
        "nothing rises during a stop. redlatch red show has the cause, and this ends it: redlatch propose reset --cause TEXT".to_owned()
    });
    let context = RowContext {
        ledger,
        rules: &rules,
        rule: state.evidence_rule()?,
        rows: &rows,
        now: state.clock.state_time,
        may_propose: stop_hint.is_none() && delayed_mode.is_none(),
        needs_drill: state.needs_drill(),
    };
    let mut hints =
        Vec::from_iter([stop_hint, delayed_mode, lack_of_runners(&rules, context.rule)].into_iter().flatten());
    hints.extend(demotion_hints(ledger));
    if context.needs_drill && rules.stops.is_empty() && rules.epoch.active_mode == Mode::HumanGated {
        hints.push(evidence::MissingEvidence::Rollback.to_string());
    }
    hints.extend(ledger.cases.false_reports.last().map(|(position, runner)| {
        format!("the measurement of {runner} in leaf {position} does not follow from the journal")
    }));
    Some(AutonomyReport {
        mode: rules.epoch.active_mode.to_string(),
        leaves: ledger.size().into(),
        rule: Some(rule_answer(context.rule)),
        standings: rows.iter().map(|it| context.row_answer(it)).collect(),
        hints,
    })
}

/// A hint for each agent whose demotion is due, and for each agent that a setback has already demoted, with the cause.
fn demotion_hints(ledger: &CaseLedger) -> Vec<String> {
    let state = &ledger.state.authority;
    let setbacks = ledger.cases.due_setbacks(state);
    let due = ledger.cases.demotions(state).into_keys().map(|agent| {
        let cause = setbacks.get(&agent).map_or_else(|| "has too many errors".to_owned(), |setback| format!("loses a tier, because {setback}"));
        format!("{agent} {cause}. If no stop follows within a minute, check the runners and the sentinel's signal, and run redlatch propose grant demote")
    });
    let demoted = ledger.cases.past_setbacks().into_iter();
    due.chain(demoted.map(|(agent, setback)| format!("{agent} has lost a tier, because {setback}"))).collect()
}

/// What is needed to describe one row.
struct RowContext<'a> {
    ledger: &'a CaseLedger,
    rules: &'a InForce,
    rule: &'a EvidenceRequirements,
    rows: &'a [evidence::TrackRecord],
    now: u64,
    /// Whether to suggest a next command. False during a stop. Also false while a change of the mode waits for its
    /// delay, because any other change would cancel it.
    may_propose: bool,
    /// Whether the evidence rule refuses a higher mode until a drill has proven a rollback.
    needs_drill: bool,
}

impl RowContext<'_> {
    fn row_answer(&self, row: &evidence::TrackRecord) -> AutonomyRow {
        let grant = row.grant.as_ref().map(|it| &it.grant);
        let counts = &row.counts;
        let mut missing = Vec::from_iter(row.missing.iter().map(ToString::to_string));
        if grant.is_some_and(|grant| !grant.delegate_subject_ids.is_empty()) {
            missing.push("a grant without delegates".to_owned());
        }
        let proven = missing.is_empty();
        let (acts_alone, summary) = match (row.role, self.may_act_alone(row)) {
            (CaseRole::Reviewer, _) if proven => (false, "is calibrated".to_owned()),
            (CaseRole::Reviewer, _) if self.rule.hides_verdicts => (false, "is not calibrated".to_owned()),
            (CaseRole::Reviewer, _) => (false, "gets no cases, because verdicts are not hidden".to_owned()),
            (_, Err(why)) => (false, format!("does not act alone: {why}")),
            (_, Ok(canary_note)) if proven => (true, format!("acts alone{canary_note}")),
            (_, Ok(canary_note)) => (true, format!("acts alone{canary_note}, but is not proven")),
        };
        let (next_tier, lacks) = grant
            .and_then(|grant| self.ledger.cases.next_tier(&self.ledger.state.authority, grant))
            .map(|next| (next.tier, next.missing))
            .unzip();
        AutonomyRow {
            subject: row.subject.to_string(),
            role: row.role.to_string(),
            grant: grant.map(|it| it.id().to_string()),
            tier: grant.map(|it| it.max_tier.to_string()),
            mode: grant.map(|it| it.mode.to_string()),
            action: row.action.to_string(),
            resources: parse::scope_text(&row.resources),
            cases: counts.cases.into(),
            approvals: counts.approvals.into(),
            errors: counts.errors.into(),
            high_risk: counts.high_risk.into(),
            pending: counts.pending.into(),
            recent: counts.recent.into(),
            recent_errors: counts.recent_errors.into(),
            upper_bound_ppm: row.upper_bound_ppm.into(),
            upper_bound: percent(row.upper_bound_ppm),
            proven,
            acts_alone,
            summary,
            missing,
            next_tier: next_tier.map(|it| it.to_string()),
            next_tier_lacks: lacks.iter().flatten().map(ToString::to_string).collect(),
            next: self.next_command(row).filter(|_| self.may_propose),
        }
    }

    /// Whether the row's agent may act alone. `Ok` has a note about the grant's canary, which is empty if no canary is
    /// running. `Err` has the reason why the agent may not act alone.
    fn may_act_alone(&self, row: &evidence::TrackRecord) -> Result<String, String> {
        let stored = row.grant.as_ref().ok_or("it has no grant")?;
        let AutonomyThreshold { tier: needed_tier, mode: needed_mode } =
            autonomy_threshold(row.action).ok_or("persons always decide this action")?;
        let grant = &stored.grant;
        let active = self.rules.epoch.active_mode;
        let reach = Reach {
            classes: vec![row.action],
            realms: vec![row.resources.repository.clone()],
            parties: vec![row.subject.clone()],
            ..Reach::default()
        };
        let is_stopped = self.rules.stops.iter().any(|it| reach.meets(&it.scopes));
        let canary = stored.canary.filter(|it| !it.has_ended(self.now));
        if is_stopped {
            Err("a stop covers it".to_owned())
        } else if self.rules.missing_allowance().is_some() {
            Err("the root has not allowed that on one server".to_owned())
        } else if grant.mode < needed_mode {
            Err(format!("it needs a grant for {needed_mode}"))
        } else if grant.max_tier < needed_tier {
            Err(format!("it needs tier {needed_tier}"))
        } else if grant.mode != active {
            Err(format!("its grant is for {}", grant.mode))
        } else if let Some(pause) = self.rules.canary_pause(grant, self.now) {
            Err(pause)
        } else if !self.rules.allows_more(grant, self.now) {
            Err("its grant has expired or is used up".to_owned())
        } else {
            Ok(canary.map_or_else(String::new, |canary| format!(" in its canary ({} left)", canary.actions_left)))
        }
    }

    /// The command that brings the row's subject closer to acting alone or, for a reviewer, to meeting the rule. `None`
    /// if no command helps now.
    fn next_command(&self, row: &evidence::TrackRecord) -> Option<String> {
        if row.role == CaseRole::Reviewer {
            return (!self.rule.hides_verdicts && !row.missing.is_empty())
                .then(|| "redlatch propose evidence --hide-verdicts".to_owned());
        }
        let AutonomyThreshold { tier, mode } = autonomy_threshold(row.action)?;
        let mode = mode.max(self.rules.epoch.active_mode);
        let is_usable = |it: &Grant| it.grant.mode >= mode;
        // A grant for a high enough mode can be advanced. Otherwise the agent needs a new grant, with these options.
        let (risks, resources) = match &row.grant {
            Some(stored) if is_usable(stored) => return self.next_command_for_grant(stored, tier),
            Some(stored) => (
                String::from_iter(stored.grant.risk_domains.iter().map(|risk| format!(" --risk {risk}"))),
                parse::scope_text(&row.resources),
            ),
            None => (" --risk low".to_owned(), format!("{}:refs/heads/", row.resources.repository)),
        };
        let has_other_usable_grant = self.rows.iter().any(|other| {
            (&other.subject, other.action, &other.resources) == (&row.subject, row.action, &row.resources)
                && other.grant.as_ref().is_some_and(is_usable)
        });
        // The reader pastes the command into a shell, so use a placeholder if the resources have special characters.
        let is_plain =
            resources.chars().all(|character| character.is_ascii_alphanumeric() || ":/._-".contains(character));
        let resources = if is_plain { &resources } else { "RESOURCES" };
        (!has_other_usable_grant).then(|| {
            format!(
                "{PROMOTE} --subject {} --action {}{risks} --resource {resources} --mode {mode}",
                row.subject, row.action
            )
        })
    }

    /// The next command for an existing grant. `tier` is the tier at which the agent acts alone. `None` if no step is
    /// possible now.
    ///
    /// The steps are, in this order: restore a tier that a reset has lowered, promote the grant towards `tier`, renew
    /// an ended grant, and raise the organism's mode to the grant's mode. Most steps need all rows of the grant to
    /// meet the evidence rule.
    fn next_command_for_grant(&self, stored: &Grant, tier: Tier) -> Option<String> {
        let grant = &stored.grant;
        let mut grant_rows = self.rows.iter().filter(|it| it.grant.as_ref() == Some(stored));
        let is_proven = grant_rows.all(|it| it.missing.is_empty()) && grant.delegate_subject_ids.is_empty();
        // The subject's name identifies the grant, unless the subject has several grants.
        let name = match self.rules.grants.iter().filter(|(it, _)| it.subject_id == grant.subject_id).count() {
            1 => grant.subject_id.to_string(),
            _ => grant.id().to_string(),
        };
        let restorable = grant.restorable_tier.filter(|it| *it > grant.max_tier);
        let has_ended = self.now >= grant.expires_at
            || stored.committed >= grant.budget
            || stored.canary.is_some_and(|it| it.has_failed());
        // A tier below A3 can be restored without proven numbers.
        if restorable.is_some_and(|it| is_proven || it < Tier::A3) {
            Some(format!("redlatch propose grant restore {name}"))
        } else if restorable.is_some() && grant.max_tier < Tier::A2 {
            Some(format!("redlatch propose grant restore {name} --tier A2"))
        } else if !is_proven && grant.max_tier > Tier::A0 {
            None
        } else if grant.max_tier < tier {
            let lacks = self.ledger.cases.next_tier(&self.ledger.state.authority, grant)?.missing;
            lacks.is_empty().then(|| format!("{PROMOTE} --replaces {name}"))
        } else if has_ended {
            Some(format!("redlatch propose grant renew {name}"))
        } else {
            let has_reviewer = self.rows.iter().any(|row| row.role == CaseRole::Reviewer && row.missing.is_empty());
            let may_rise =
                grant.mode > self.rules.epoch.active_mode && (grant.mode < Mode::FullAutonomy || has_reviewer);
            // Before the mode can rise, the root may have to allow it, and a drill may be needed. Suggest the root's
            // act first, because that act would void an earlier drill.
            let drill = self.needs_drill.then_some("redlatch red drill");
            let prerequisite = self.rules.missing_allowance().or(drill).map(str::to_owned);
            may_rise.then(|| prerequisite.unwrap_or_else(|| format!("redlatch propose mode {}", grant.mode)))
        }
    }
}

fn rule_answer(rule: &EvidenceRequirements) -> EvidenceRuleView {
    EvidenceRuleView {
        runners: rule.runners.iter().map(ToString::to_string).collect(),
        reviewers: rule.reviewers.iter().map(ToString::to_string).collect(),
        hides_verdicts: rule.hides_verdicts,
        agent: spec_answer(&rule.agent_spec),
        reviewer: spec_answer(&rule.reviewer_spec),
        canary_actions: rule.canary_actions.into(),
        canary_seconds: rule.canary_seconds.into(),
        mode_delay_seconds: rule.mode_delay_seconds.into(),
        mode_release: rule.mode_release.as_ref().map(ToString::to_string),
        releases: rule.releases.iter().map(|it| it.name.to_string()).collect(),
    }
}

fn spec_answer(spec: &RequiredMetrics) -> MetricSpec {
    let cases = spec.cases_min;
    let approvals = spec.approvals_min;
    let high_risk = spec.high_risk_min;
    let parts = [
        Some(format!("{cases} case{}", if cases == 1 { "" } else { "s" })),
        (approvals < cases).then(|| format!("{approvals} approved")),
        (high_risk > 0).then(|| format!("{high_risk} of high risk")),
        (spec.reversal_seconds > 0).then(|| format!("each older than {}", parse::duration_text(spec.reversal_seconds))),
        Some(format!("upper bound below {}", percent(spec.error_ppm_max))),
    ];
    MetricSpec {
        cases: cases.into(),
        approvals: approvals.into(),
        high_risk: high_risk.into(),
        error_bound_ppm: spec.error_ppm_max.into(),
        reversal_seconds: spec.reversal_seconds.into(),
        valid_seconds: spec.valid_seconds.into(),
        summary: Vec::from_iter(parts.into_iter().flatten()).join(", "),
    }
}
