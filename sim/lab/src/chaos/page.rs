//! Renders the report of a chaos run as one HTML page, which loads no other file and runs no script. The terminal's
//! output reuses some of its texts.
//!
//! The page begins with the verdict, and then shows the promises, the timeline, the gaps and the faults.

mod timeline;

use maud::{DOCTYPE, Html, html};
use redlatch_client::answer::{ChaosFault, ChaosGap, ChaosReport, Decimal};
use redlatch_types::records::ActionClass;

use super::summary::{BROKEN, HELD};

const STYLE: &str = include_str!("page/page.css");

pub(super) fn page(report: &ChaosReport) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "redlatch chaos: " (verdict(report)) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                header class=(report.verdict) {
                    h1 { (verdict(report)) }
                    p { (totals(report)) }
                }
                (promises(report))
                h2 { "Timeline" }
                (timeline::draw(report))
                (gaps(report))
                (faults(report))
                footer {
                    "Organism " (report.organism) " with " (report.nodes) " nodes, " (report.date) ". "
                    @match report.seed {
                        Some(seed) => { "Seed " (seed) ". " }
                        None => { "The user has injected the faults. " }
                    }
                    "Build " (report.build) "."
                }
            }
        }
    }
}

/// The verdict as a sentence.
pub(super) fn verdict(report: &ChaosReport) -> &'static str {
    match report.verdict.as_str() {
        HELD => "No promise was broken.",
        BROKEN => "A promise was broken.",
        _ => "The run is incomplete: it was interrupted, or nothing has landed.",
    }
}

/// What the run has done, and what it has not tested.
pub(super) fn totals(report: &ChaosReport) -> String {
    let landed = report.landings.iter().filter(|it| it.failure.is_none()).count();
    let counts = [
        (report.faults.len() as u64, "fault"),
        (report.reds.len() as u64, "RED"),
        (report.landings.len() as u64, "attempt"),
        (landed as u64, "landing"),
        (report.calls.0, "call"),
        (report.promotions.0, "promotion"),
        (report.approvals.0, "approval"),
        (report.missions.0, "mission"),
        (report.backups.0, "backup"),
    ];
    // For each class of action, the number of REDs that have raced such an action.
    let raced = [
        (ActionClass::Land, "landing"),
        (ActionClass::ExternalEffect, "call"),
        (ActionClass::ReleasePromote, "promotion"),
    ]
    .map(|(class, noun)| {
        let against = report.reds.iter().filter_map(|it| it.against.as_deref());
        (against.filter(|it| *it == class.word()).count() as u64, noun)
    });
    let counted = |(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let mut text = format!(
        "In {} min: {}. REDs have raced {}.",
        clock(report.duration_ms.0),
        counts.map(counted).join(", "),
        raced.map(counted).join(", ")
    );
    if let Some(longest) = report.faults.iter().filter_map(|it| it.next_landing_ms).max() {
        text += &format!(" The next landing came at most {} after a fault.", span(Some(longest)));
    }
    let untested = report.gaps.iter().filter(|it| it.hits.0 == 0).count();
    if untested > 0 {
        text += &format!(" Not tested: {untested} of {} gaps.", report.gaps.len());
    }
    text
}

fn promises(report: &ChaosReport) -> Html {
    html! {
        h2 { "Promises" }
        table {
            tr { th { "result" } th { "promise" } th.number { "cases" } }
            @for promise in &report.promises {
                tr {
                    td class={ "state " (promise.state) } { (promise.state.replace('_', " ")) }
                    td {
                        (promise.statement)
                        @if !promise.findings.is_empty() {
                            ul { @for finding in &promise.findings { li { (finding) } } }
                        }
                    }
                    td.number { (promise.checked) }
                }
            }
        }
    }
}

fn gaps(report: &ChaosReport) -> Html {
    html! {
        h2 { "RED against landing, call and promotion" }
        p {
            "Each RED is aimed at one gap of an action. The RED wins if it is latched before that step, and no ref moves "
            "and no program starts. An action that wins one gap is usually stopped in the next."
        }
        table {
            tr { th { "gap" } th.number { "RED won" } th.number { "action won" } th.number { "latches in the gap" } }
            @for gap in &report.gaps {
                @let cells = gap_cells(gap);
                tr class=[(gap.hits.0 == 0).then_some("not_tested")] {
                    td { (cells[0]) }
                    @for cell in &cells[1..] { td.number { (cell) } }
                }
            }
        }
    }
}

/// A row of the table of gaps.
pub(super) fn gap_cells(gap: &ChaosGap) -> Vec<String> {
    let name = match gap.before.as_str() {
        "move" => "between CLAIM and the move".to_owned(),
        step => format!("before {}", step.to_uppercase()),
    };
    let hits = match gap.hits.0 {
        0 => "not tested".to_owned(),
        hits => hits.to_string(),
    };
    vec![name, gap.red_won.to_string(), gap.landing_won.to_string(), hits]
}

fn faults(report: &ChaosReport) -> Html {
    html! {
        @if !report.faults.is_empty() {
            h2 { "Faults" }
            p { "HOLD and latch count from the order of a RED during the fault. The next landing counts from the fault's end." }
            table {
                tr {
                    th.number { "" } th.number { "at" } th { "fault" } th { "landings must" }
                    @for heading in ["lasted", "HOLD", "latch", "next landing", "elections"] { th.number { (heading) } }
                }
                @for (number, fault) in (1..).zip(&report.faults) { (fault_row(number, fault)) }
            }
        }
        @if !report.not_injected.is_empty() {
            h2 { "Not injected on this machine" }
            ul { @for line in &report.not_injected { li { (line) } } }
        }
    }
}

fn fault_row(number: u32, fault: &ChaosFault) -> Html {
    let lasted = Some(Decimal(fault.ended_at_ms.0 - fault.begun_at_ms.0));
    let expected = match fault.expected.as_str() {
        "goes_on" => "go on",
        "returns" => "return",
        _ => "stop for good",
    };
    html! {
        tr {
            td.number { (number) }
            td.number { (clock(fault.begun_at_ms.0)) }
            td { b { (fault.kind) } " " (fault.description) }
            td { (expected) }
            @for time in [lasted, fault.hold_ms, fault.latch_ms, fault.next_landing_ms] { td.number { (span(time)) } }
            td.number { (fault.elections) }
        }
    }
}

/// Formats a time since the start of the run as minutes and seconds.
pub(super) fn clock(ms: u64) -> String {
    format!("{}:{:02}", ms / 60_000, ms / 1_000 % 60)
}

/// Formats a duration as milliseconds, or as seconds from one second on.
pub(super) fn span(ms: Option<Decimal>) -> String {
    match ms {
        None => "none".to_owned(),
        Some(Decimal(ms @ ..1_000)) => format!("{ms} ms"),
        Some(Decimal(ms)) => format!("{}.{} s", ms / 1_000, ms / 100 % 10),
    }
}
