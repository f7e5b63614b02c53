//! The autonomy page. It shows each agent's and reviewer's *standing*: how its cases (the actions that persons have
//! decided) compare with the evidence rule, what it has earned, and what it still lacks. `cases.rs` does the counting.

use axum::extract::State;
use axum::response::Response;
use maud::{Html, html};
use redlatch_client::answer::{AutonomyReport, EvidenceRuleView, MetricSpec, AutonomyRow};
use redlatch_client::propose::parse::duration_text;
use redlatch_journal::evidence::percent;
use redlatch_types::records::CaseRole;

use super::stops;
use crate::ConsoleContext;
use crate::cases::Count;
use crate::html::{Tone, badge, list, plain, problem, row, sentence, spaced};
use crate::page::{page, update};
use crate::request::{Context, Query};

pub(super) const LIVE: &str = "/live/autonomy";

pub(super) async fn show(State(context): Context) -> Response {
    context.wait_for_first_view().await;
    let count = context.cases.current().await;
    let body = html! { h1 { "Autonomy" } (banner(&context)) (parts(count.as_deref())) };
    page(&context, "Autonomy", LIVE, body)
}

pub(super) async fn live(State(context): Context) -> Response {
    let count = context.cases.current().await;
    update(&context, LIVE, html! { (banner(&context)) (parts(count.as_deref())) })
}

/// Shows the stops that are in force. A demotion resets an agent's numbers to zero, so only the stop that comes with
/// the demotion tells the reader what has happened.
fn banner(context: &ConsoleContext) -> Html {
    html! { div #stops { (stops::banner(&context.live())) } }
}

/// The parts of the page that change. The number of counted leaves is a separate element, because it changes all the
/// time, and replacing an element clears the text that the reader has selected in it.
fn parts(count: Option<&Count>) -> Html {
    html! {
        div #live {
            @match count {
                None => p.warning { "The console is counting the cases. The first count reads the whole journal." },
                Some(Err(failure)) => (problem(failure)),
                Some(Ok(it)) => (standings(it)),
            }
        }
        p.quiet #counted {
            @if let Some(Ok(AutonomyReport { rule: Some(_), leaves, .. })) = count {
                "Counted by this console from " (leaves) " leaves of the journal. " code { "redlatch autonomy" } " does the same."
            }
        }
    }
}

fn standings(report: &AutonomyReport) -> Html {
    let Some(rule) = &report.rule else {
        return html! {
            p.empty {
                strong { "Not measured." } " The constitution has no evidence rule, so grants and modes rise without cases. "
                code { "redlatch propose evidence" } " proposes one."
            }
        };
    };
    html! {
        @for hint in &report.hints { p.warning { (sentence(hint)) } }
        @if report.standings.is_empty() { p.empty { "No agent or reviewer is enrolled." } }
        @for it in &report.standings { (card(it, rule)) }
        h2 { "The evidence rule" }
        dl #rule {
            (row("an agent needs", sentence(&rule.agent.summary)))
            @if !rule.reviewers.is_empty() {
                (row("a reviewer needs", sentence(&rule.reviewer.summary)))
                (row("verdicts", html! { @if rule.hides_verdicts { "hidden until persons have decided" } @else { "not hidden, so reviewers get no cases" } }))
            }
            (row("an error", html! { "a decline, a rollback by a stop, or an action that a person marks as wrong on its page" }))
            (row("upper bound", html! { "with 95% confidence, the true rate of errors is lower" }))
            (row("measured by", html! { @if rule.runners.is_empty() { "no runner" } @else { (list(&rule.runners)) } }))
            (row("canary", html! { "a grant that has risen allows " (rule.canary_actions) " of its actions, and the rest " (duration_text(rule.canary_seconds.0)) " later if none was an error" }))
            (row("a demotion", html! { "stops the agent and lowers its tier; its cases begin again at zero" }))
            (row("a higher mode", html! { "waits " (duration_text(rule.mode_delay_seconds.0)) @if let Some(it) = &rule.mode_release { ", and needs the release " (plain(it)) } }))
            @if !rule.releases.is_empty() { (row("releases", html! { (list(&rule.releases)) })) }
        }
    }
}

/// The card of one agent or reviewer.
fn card(it: &AutonomyRow, rule: &EvidenceRuleView) -> Html {
    let is_agent = it.role == CaseRole::Agent.word();
    // Not meeting the rule is worse if the subject already acts alone.
    let (tone, verdict) = match (it.proven, it.acts_alone) {
        (true, _) => (Tone::Good, "meets the rule"),
        (false, true) => (Tone::Bad, "not proven"),
        (false, false) => (Tone::Doubt, "not proven"),
    };
    html! {
        article.card data-subject=(it.subject) {
            h2 { (plain(&it.subject)) " " (badge(tone, verdict)) @if it.acts_alone { " " (badge(Tone::Plain, "acts alone")) } }
            p.byline {
                (plain(&it.role)) " · " (spaced(&it.action)) " on " code { (plain(&it.resources)) }
                @if let Some((tier, mode)) = it.tier.as_ref().zip(it.mode.as_ref()) { " · " strong { (plain(tier)) } " in " (plain(mode)) }
                @if is_agent { " · " a href=(Query::default().with("agent", &it.subject).at("/history")) { "its actions" } }
            }
            (numbers(it, if is_agent { &rule.agent } else { &rule.reviewer }))
            dl {
                (row("now", sentence(&it.summary)))
                @if !it.missing.is_empty() { (row("missing", html! { (list(&it.missing)) })) }
                @if let Some(next) = &it.next { (row("next step", html! { code { (plain(next)) } })) }
            }
        }
    }
}

/// The counts of one agent or reviewer, each with what the rule's `spec` requires.
fn numbers(it: &AutonomyRow, spec: &MetricSpec) -> Html {
    let number = |name: &str, value: String, note: String| html! { div { dt { (name) } dd { strong { (plain(value)) } span.about { (note) } } } };
    let needs = |least| format!("needs {least}");
    html! {
        dl.numbers {
            (number("Cases", it.cases.to_string(), needs(spec.cases)))
            (number("Approvals", it.approvals.to_string(), needs(spec.approvals)))
            (number("Errors", it.errors.to_string(), String::new()))
            (number("Upper bound", it.upper_bound.clone(), format!("needs under {}", percent(spec.error_bound_ppm.0))))
            @if spec.high_risk.0 > 0 { (number("High risk", it.high_risk.to_string(), needs(spec.high_risk))) }
            @if it.pending.0 > 0 { (number("Pending", it.pending.to_string(), "not counted yet".to_owned())) }
            @if it.recent.0 > 0 { (number("Latest errors", format!("{} of {}", it.recent_errors, it.recent), "also when alone".to_owned())) }
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_client::{ExitCode, Failure, autonomy};
    use redlatch_journal::evidence::CaseLedger;
    use redlatch_types::records::EvidenceRequirements;

    use super::*;

    #[test]
    fn a_grant_without_cases_is_not_proven_and_a_missing_count_shows_no_number() {
        let mut ledger = CaseLedger { state: redlatch_kit::World::new().state.clone(), ..CaseLedger::default() };
        let governance = ledger.state.authority.governance.as_mut().unwrap();
        governance.constitution.evidence = Some(Box::new(EvidenceRequirements::new(Vec::new())));
        let report = autonomy::report(&ledger).unwrap();
        let page = standings(&report).into_string();
        for part in ["not proven", "A3", "100%", "60 more cases", "no runner"] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        for (count, part) in [
            (None, "is counting"),
            (Some(Err(Failure::new(ExitCode::Unavailable, "no node"))), "No node"),
            (Some(Ok(AutonomyReport { rule: None, ..report })), "Not measured"),
        ] {
            let page = parts(count.as_ref()).into_string();
            assert!(page.contains(part) && !page.contains("Cases"), "{page}");
        }
    }
}
