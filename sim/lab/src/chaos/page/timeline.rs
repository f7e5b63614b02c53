//! Draws the timeline of a chaos report as SVG. Time runs from left to right. Three lanes show the faults, the leaders
//! and the REDs. Below them, each landing is a dot whose height shows how long the landing took.

use maud::{Html, html};
use redlatch_client::answer::{ChaosReport, Decimal};

use super::{clock, span};

// All sizes and positions are in pixels.
const LEFT: f64 = 70.0;
const RIGHT: f64 = 950.0;
const LANE_HEIGHT: f64 = 18.0;
const FAULTS_TOP: f64 = 4.0;
const LEADERS_TOP: f64 = 30.0;
const REDS_TOP: f64 = 56.0;
/// The vertical position of a landing that took 0.1 s.
const BOTTOM: f64 = 230.0;
/// A landing that took ten times as long is drawn this much higher.
const DECADE: f64 = 46.0;
/// A narrower bar has no room for its label.
const LABEL_WIDTH: f64 = 13.0;

pub(super) fn draw(report: &ChaosReport) -> Html {
    let duration = report.duration_ms.0.max(1);
    let x = |ms: Decimal| round(LEFT + (RIGHT - LEFT) * ms.0 as f64 / duration as f64);
    // The time axis has at most 12 steps: of 15 seconds, or of whole minutes.
    let step_ms = if duration <= 180_000 { 15_000 } else { 60_000 * duration.div_ceil(720_000) };
    // The bar of each leader ends where the next leader appears. The last bar ends with the run.
    let leaders_end = report.leaders.iter().skip(1).map(|it| it.at_ms).chain([report.duration_ms]);
    html! {
        svg viewBox="0 0 960 256" role="img" aria-label="Faults, leaders, REDs and landings over time" {
            @for (name, top) in [("fault", FAULTS_TOP), ("leader", LEADERS_TOP), ("RED", REDS_TOP)] {
                text.axis x=(LEFT - 8.0) y=(top + 13.0) { (name) }
            }
            @for (name, ms) in [("0.1 s", 100), ("1 s", 1_000), ("10 s", 10_000), ("100 s", 100_000)] {
                line.grid x1=(LEFT) x2=(RIGHT) y1=(height(ms)) y2=(height(ms)) {}
                text.axis x=(LEFT - 8.0) y=(height(ms) + 4.0) { (name) }
            }
            @for ms in (0..=duration / step_ms).map(|it| it * step_ms) {
                text.time x=(x(Decimal(ms))) y=(BOTTOM + 20.0) { (clock(ms)) }
            }
            @for (number, fault) in (1..).zip(&report.faults) {
                @let from = x(fault.begun_at_ms);
                @let to = x(fault.ended_at_ms);
                rect.shade x=(from) y=(FAULTS_TOP) width=(round(to - from)) height=(BOTTOM - FAULTS_TOP) {}
                (bar("fault", from, to, FAULTS_TOP, &number.to_string(), &format!("{}: {}", fault.kind, fault.description)))
            }
            @for (leader, end) in report.leaders.iter().zip(leaders_end) {
                @let title = format!("{} leads in term {}", leader.node, leader.term);
                (bar("leader", x(leader.at_ms), x(end), LEADERS_TOP, &leader.node, &title))
            }
            @for red in &report.reds {
                @let latched = Decimal(red.at_ms.0 + red.latch_ms.unwrap_or_default().0);
                @let title = format!("RED on {}: HOLD {}, latch {}", red.scope, span(red.hold_ms), span(red.latch_ms));
                (bar("red", x(red.at_ms), x(latched), REDS_TOP, "", &title))
            }
            @for landing in &report.landings {
                @let class = if landing.failure.is_none() { "landed" } else { "failed" };
                circle class=(class) cx=(x(landing.at_ms)) cy=(height(landing.took_ms.0)) r="2.5" {
                    title { (landing.branch) ", " (span(Some(landing.took_ms))) ": " (landing.failure.as_deref().unwrap_or("landed")) }
                }
            }
        }
        p { "A dot is a landing and its duration. A ring is an attempt that was refused or failed. Point at anything for details." }
    }
}

fn bar(class: &str, from: f64, to: f64, top: f64, label: &str, title: &str) -> Html {
    let width = round(to - from).max(2.0);
    html! {
        g {
            title { (title) }
            rect class=(class) x=(from) y=(top) width=(width) height=(LANE_HEIGHT) {}
            @if width >= LABEL_WIDTH || class == "fault" {
                text.label x=(from + width / 2.0) y=(top + 13.0) { (label) }
            }
        }
    }
}

/// The vertical position of a duration on the logarithmic axis.
fn height(ms: u64) -> f64 {
    round(BOTTOM - DECADE * (ms.clamp(100, 100_000) as f64 / 100.0).log10())
}

fn round(pixels: f64) -> f64 {
    (pixels * 10.0).round() / 10.0
}
