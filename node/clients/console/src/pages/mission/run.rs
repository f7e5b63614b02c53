//! The parts of a mission's page about the work in progress: what the mission waits for, a worker's last attempt at a
//! step, and the output and usage of its programs.

use maud::{Html, html};
use redlatch_client::answer::{MissionRun, MissionUsage, MissionWait, RunLog};
use redlatch_types::MissionNumber;

use crate::ConsoleContext;
use crate::html::{fact, listing, plain, quoted, short_id};
use crate::pages::actions::state_badge;

/// How many lines of each live log are shown. The timeline has the stored logs.
const LOG_LINES_MAX: usize = 30;

pub(super) fn waiting(wait: Option<&MissionWait>) -> Html {
    html! {
        div #awaited {
            @if let Some(wait) = wait {
                p { strong { (plain(&wait.text)) "." } }
                @for reason in &wait.reasons { p { (quoted(reason)) } }
            }
        }
    }
}

pub(super) fn usage(usage: Option<&MissionUsage>) -> Html {
    let rows = usage.map(MissionUsage::rows).unwrap_or_default();
    html! { section #usage hidden[rows.is_empty()] { h2 { "Usage" } dl { @for (name, it) in &rows { (fact(name, it)) } } } }
}

/// The section on the last run. Without a run, the section is hidden but present, so that an update can replace it.
pub(super) fn summary(run: Option<&MissionRun>) -> Html {
    html! {
        section #run hidden[run.is_none()] {
            @if let Some(run) = run {
                h2 { "Run" }
                p.byline {
                    (state_badge(&run.phase)) " Attempt " (run.attempt)
                    @if let Some(worker) = &run.worker { " by " strong { (plain(worker)) } }
                    " · execution " (short_id(&run.execution_id))
                    @if let Some(commit) = &run.commit { " · commit " (short_id(commit)) }
                }
            }
        }
    }
}

/// The end of each program's output, while the mission waits for a run.
pub(super) async fn live_logs(context: &ConsoleContext, number: MissionNumber) -> Html {
    let is_running = context
        .live()
        .missions
        .iter()
        .flatten()
        .any(|mission| mission.summary.mission == number.0 && mission.summary.next == "run");
    match is_running.then(|| context.common.client("approver")) {
        Some(Ok(client)) => {
            let mut shown = client.run_logs(LOG_LINES_MAX).await;
            shown.retain(|it| may_read(context, it));
            logs(&shown)
        }
        _ => logs(&[]),
    }
}

/// Whether the person may read a live log. The log does not say which repository it is about, so the person needs every
/// scope of the subject that writes it.
fn may_read(context: &ConsoleContext, log: &RunLog) -> bool {
    let view = context.live();
    let writers = view.rules.iter().flat_map(|it| &it.subjects).filter(|it| it.subject_id.as_str() == log.by);
    writers.flat_map(|it| &it.scopes).all(|scope| context.check_may_read(scope.as_str()).is_ok())
}

fn logs(logs: &[RunLog]) -> Html {
    html! { div #run-log { @for log in logs { (listing(&log.by, &log.steps.join("\n"))) } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_without_a_run_has_the_elements_that_updates_fill_with_text() {
        assert!(summary(None).into_string().contains(r#"id="run""#));
        assert_eq!(logs(&[]).into_string(), r#"<div id="run-log"></div>"#);
        let log = RunLog { by: "zed".to_owned(), steps: vec!["<script>".to_owned()], ..RunLog::default() };
        let wait = MissionWait { reasons: log.steps.clone(), ..MissionWait::default() };
        assert!(waiting(Some(&wait)).into_string().contains("&lt;script&gt;</q>"));
        let used = MissionUsage { refused: log.steps.clone(), ..MissionUsage::default() };
        assert!(usage(Some(&used)).into_string().contains("refused hosts</dt><dd>&lt;script&gt;"));
        assert!(logs(&[log]).into_string().contains("&lt;script&gt;"));
    }
}
