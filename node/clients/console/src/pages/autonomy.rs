//! The autonomy page. It shows how the track record of each agent and reviewer compares with the evidence rule, what it
//! has earned, and what it still lacks. `cases.rs` does the counting.

use axum::extract::State;
use axum::response::Response;
use maud::{Html, html};
use redlatch_client::answer::{AutonomyReport, AutonomyRow, EvidenceRuleView, MetricSpec};
use redlatch_client::propose::parse::duration_text;
use redlatch_journal::evidence::percent;
use redlatch_types::records::CaseRole;

use super::stops;
use crate::ConsoleContext;
use crate::cases::CaseCount;
use crate::html::{Tone, badge, list, plain, problem, row, sentence, spaced};
use crate::page::{page, update};
use crate::request::{ConsoleState, UrlQuery};

pub(super) const POLL: &str = "/live/autonomy";

pub(super) async fn show(State(context): ConsoleState) -> Response {
    context.wait_for_first_view().await;
    let count = context.cases.current().await;
    let body = html! { h1 { "Autonomy" } (banner(&context)) (parts(count.as_deref())) };
    page(&context, "Autonomy", POLL, body)
}

pub(super) async fn poll(State(context): ConsoleState) -> Response {
    let count = context.cases.current().await;
    update(&context, POLL, html! { (banner(&context)) (parts(count.as_deref())) })
}

/// Shows the stops that are in force. A demotion resets an agent's numbers to zero, so only the stop that comes with
/// the demotion tells the reader what has happened.
fn banner(context: &ConsoleContext) -> Html {
    html! { div #stops { (stops::banner(&context.live())) } }
}

/// The parts of the page that change. The number of counted leaves is a separate element, because it changes all the
/// time, and replacing an element clears the text that the reader has selected in it.
fn parts(count: Option<&CaseCount>) -> Html {
    html! {
        div #live {
            @match count {
                None => p.warning { "The console is counting the cases. The first count reads the whole journal." },
                Some(Err(failure)) => (problem(failure)),
                Some(Ok(it)) => (track_records(it)),
            }
        }
        p.quiet #counted {
            @if let Some(Ok(AutonomyReport { rule: Some(_), leaves, .. })) = count {
                "Counted by this console from " (leaves) " leaves of the journal. " code { "redlatch autonomy" } " does the same."
            }
        }
    }
}

fn track_records(report: &AutonomyReport) -> Html {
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
fn card(record: &AutonomyRow, rule: &EvidenceRuleView) -> Html {
    let is_agent = record.role == CaseRole::Agent.word();
    // Not meeting the rule is worse if the subject already acts alone.
    let (tone, verdict) = match (record.proven, record.acts_alone) {
        (true, _) => (Tone::Good, "meets the rule"),
        (false, true) => (Tone::Bad, "not proven"),
        (false, false) => (Tone::Doubt, "not proven"),
    };
    html! {
        article.card data-subject=(record.subject) {
            h2 { (plain(&record.subject)) " " (badge(tone, verdict)) @if record.acts_alone { " " (badge(Tone::Plain, "acts alone")) } }
            p.byline {
                (plain(&record.role)) " · " (spaced(&record.action)) " on " code { (plain(&record.resources)) }
                @if let Some((tier, mode)) = record.tier.as_ref().zip(record.mode.as_ref()) { " · " strong { (plain(tier)) } " in " (plain(mode)) }
                @if is_agent { " · " a href=(UrlQuery::default().with("agent", &record.subject).at("/history")) { "its actions" } }
            }
            (numbers(record, if is_agent { &rule.agent } else { &rule.reviewer }))
            dl {
                (row("now", sentence(&record.summary)))
                @if !record.missing.is_empty() { (row("missing", html! { (list(&record.missing)) })) }
                @if let Some(next) = &record.next { (row("next step", html! { code { (plain(next)) } })) }
            }
        }
    }
}

/// The counts of one agent or reviewer, each with what the rule's `spec` requires.
fn numbers(record: &AutonomyRow, spec: &MetricSpec) -> Html {
    let number = |name: &str, value: String, note: String| html! { div { dt { (name) } dd { strong { (plain(value)) } span.about { (note) } } } };
    let needs = |least| format!("needs {least}");
    html! {
        dl.numbers {
            (number("Cases", record.cases.to_string(), needs(spec.cases)))
            (number("Approvals", record.approvals.to_string(), needs(spec.approvals)))
            (number("Errors", record.errors.to_string(), String::new()))
            (number("Upper bound", record.upper_bound.clone(), format!("needs under {}", percent(spec.error_bound_ppm.0))))
            @if spec.high_risk.0 > 0 { (number("High risk", record.high_risk.to_string(), needs(spec.high_risk))) }
            @if record.pending.0 > 0 { (number("Pending", record.pending.to_string(), "not counted yet".to_owned())) }
            @if record.recent.0 > 0 { (number("Latest errors", format!("{} of {}", record.recent_errors, record.recent), "also when alone".to_owned())) }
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
        let page = track_records(&report).into_string();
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
