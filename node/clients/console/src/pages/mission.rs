//! The page of one mission, live or ended: what persons are asked now, its steps, all that it has landed, and its
//! timeline. For a release, the page also shows the built files, with the results of the release tests.

mod run;
mod timeline;

use axum::extract::{Path, State};
use axum::response::Response;
use http::Uri;
use maud::{Html, html};
use redlatch_client::answer::{MissionNextStep, MissionReport, ReleaseReport};
use redlatch_client::mission::facts::{MissionFacts, fetch_state};
use redlatch_client::mission::question::current_branch;
use redlatch_client::mission::runs::{self, AFTER_CLOSE};
use redlatch_client::mission::show::next_step;
use redlatch_client::mission::timeline::Timeline;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::MissionNumber;
use redlatch_types::records::{MissionChange, RELEASES, StallCause};

use super::actions::{branch, gap_warnings, state_badge};
use super::{bar, release};
use crate::ConsoleContext;
use crate::change::view::RenderedChange;
use crate::html::{counted, fact, free_text, list, plain, quoted, quoted_title, row, sentence, short_id, spaced};
use crate::mission_decision::{AnswerButton, ENDS, WAIVE_CLEANUP, mission_number, question_text};
use crate::page::{STATUS_LINE_URL, json_problem, or_failure, page, update};
use crate::request::{ConsoleState, UrlQuery, run_blocking};

pub(super) async fn show(State(context): ConsoleState, Path(id): Path<String>) -> Response {
    context.wait_for_first_view().await;
    or_failure(&context, run_blocking(context.unless_down(page_of(&context, &id))))
}

/// Returns the parts of the page that change. The query's `head` is the last event that the page shows. If the mission
/// has later events, the answer includes the new timeline. Once the question has changed, the answer also closes the
/// decision bar, so that the person cannot sign for the old question.
pub(super) async fn poll(State(context): ConsoleState, Path(id): Path<String>, uri: Uri) -> Response {
    let parts = async {
        let number = mission_number(&id)?;
        let event_number = UrlQuery::of(&uri).require::<u64>("head")?;
        let view = context.live();
        let logs = run::live_logs(&context, number).await;
        // Fetch the report in every poll, because the result of a release test is no event of the mission.
        let release_report = release_report(&context, number, UrlQuery::of(&uri).require("release")?).await;
        let logs = html! { (logs) (release::results(release_report.as_ref())) };
        let is_page_current = view
            .missions
            .iter()
            .flatten()
            .any(|listed| listed.summary.mission == number.0 && listed.summary.head <= event_number);
        if !is_page_current {
            let latest = context.common.client("approver")?.mission_timeline(number).await?;
            if latest.entries.len() as u64 > event_number {
                let state = fetch_state(&context.common.client("approver")?, number).await?.map(|it| it.state);
                // The question is over if the mission has ended or asks a newer question. It also counts as over if the
                // state is older than the timeline, because then a newer question cannot be ruled out.
                let is_over = state.is_none_or(|now| {
                    now.question_event_number() > event_number || now.event_number < latest.entries.len() as u64
                });
                let parts = html! {
                    (run::waiting(latest.report.waiting.as_ref())) (run::usage(latest.report.usage.as_ref()))
                    (byline(&latest.report)) (timeline::steps(&latest)) (timeline::events(&context, number, &latest))
                    (run::summary(latest.report.run.as_ref())) (logs)
                    @if is_over { div #prospect data-over { p { "The mission has moved on. " @if latest.report.next.as_deref() == Some("judge") { strong { "A person must decide. " } } a href={ "/missions/" (id) } { "Load the page again" } } } }
                };
                return Ok(update(&context, &poll_url(&latest.report, latest.entries.len() as u64), parts));
            }
        }
        // There are no new events, so update only the logs and what the mission waits for.
        let listed = view
            .missions
            .iter()
            .flatten()
            .find(|listed| (listed.summary.mission, listed.summary.head) == (number.0, event_number));
        let wait = listed.and_then(|it| it.waiting.as_ref());
        Ok(update(&context, &uri.to_string(), html! { (logs) @if wait.is_some() { (run::waiting(wait)) } }))
    };
    run_blocking(parts).unwrap_or_else(|it| json_problem(&it))
}

/// Whether a step of the mission targets a release channel. Only such a mission can be a release.
fn names_channel(report: &MissionReport) -> bool {
    report.steps.iter().any(|it| it.target.starts_with(RELEASES))
}

/// Fetches the report on the mission's release candidate. `None` if the mission is not a release.
async fn release_report(
    context: &ConsoleContext,
    number: MissionNumber,
    names_channel: bool,
) -> Option<Result<ReleaseReport, Failure>> {
    if !names_channel {
        return None;
    }
    let fetching = async { context.common.client("approver")?.release(Some(number)).await };
    match fetching.await {
        Err(failure) if failure.code == ExitCode::Usage => None,
        answer => Some(answer),
    }
}

/// The address that the page polls next. After the mission's end, only the status line is updated.
fn poll_url(report: &MissionReport, event_number: u64) -> String {
    match report.ended_at {
        Some(_) => STATUS_LINE_URL.to_owned(),
        None => format!("/live/missions/{}?head={event_number}&release={}", report.mission, names_channel(report)),
    }
}

async fn page_of(context: &ConsoleContext, id: &str) -> Result<Response, Failure> {
    let client = context.current_client().await?;
    let number = mission_number(id)?;
    // Fetch the question before the timeline, so that a person's answer never covers an event that the timeline lacks.
    let facts = MissionFacts::fetch(&client, number).await;
    let timeline = client.mission_timeline(number).await?;
    let report = &timeline.report;
    // An ended mission has no question, so a failure to fetch it does not matter.
    let facts = if report.ended_at.is_none() { Some(facts?) } else { None };
    let rules = client.in_force().await?;
    let next = facts.as_ref().map(|it| next_step(it, &rules)).transpose()?;
    let signed_text = facts.as_ref().map(question_text).transpose()?;
    let release_report = release_report(context, number, names_channel(report)).await;
    let LandedWork { section: landed, mut concerns } =
        landed_work(context, number, &timeline, release_report.is_some()).await;
    concerns.extend(release_report.iter().flatten().flat_map(release::concerns));
    concerns.splice(0..0, setbacks(&timeline, next.as_ref()));
    let event_number = facts.as_ref().map_or(0, |it| it.state.event_number);
    let is_incomplete = (timeline.entries.len() as u64) < event_number;
    let terms = html! {
        @if let Some(signed_text) = &signed_text {
            section #terms {
                h2 { "What an answer signs" }
                dl { @for (name, value) in &signed_text.facts { (fact(name, value)) } }
                (free_text(&signed_text.authors, &signed_text.free_texts()))
            }
        }
    };
    let logs = run::live_logs(context, number).await;
    let is_scope_asked = next.as_ref().is_some_and(|it| it.next == "confirm");
    let body = html! {
        h1 { (quoted_title(&report.goal)) }
        (byline(report)) (run::waiting(report.waiting.as_ref()))
        @if is_incomplete { p.warning data-unread { "A node has not sent the latest events. Load the page again." } }
        div.review {
            @if !concerns.is_empty() { div.concerns { h2 { "What speaks against it" } ul { @for it in &concerns { li { (it) } } } } }
            @if let Some(next) = next.as_ref().filter(|it| it.next == "judge") { (question(next)) }
        }
        @if let (Some(facts), Some(next), Some(signed_text)) = (&facts, &next, &signed_text) {
            @let branch = current_branch(facts).and_then(|it| facts.state.branches.get(&it));
            @let stall = runs::stall(&facts.state);
            @let amount = branch.map_or(0, |it| it.amount);
            @let is_blocked = branch.is_some_and(|it| it.is_blocking);
            @let answers = buttons(&next.next, is_blocked, stall, facts.state.closing.is_some());
            (bar::bar(&signed_text.binding_text(facts), bar_text(next, amount, stall, release_report.is_some()), answers))
        }
        (run::summary(report.run.as_ref())) (logs) (run::usage(report.usage.as_ref()))
        (release::results(release_report.as_ref()))
        (timeline::steps(&timeline))
        @if is_scope_asked { (terms) } @else { (landed) }
        (timeline::events(context, number, &timeline))
        @if !is_scope_asked { (terms) }
    };
    Ok(page(context, &format!("Mission {id}"), &poll_url(report, event_number), body))
}

fn byline(report: &MissionReport) -> Html {
    html! {
        p.byline #state {
            (state_badge(&report.state)) " Mission " (report.mission) " of " strong { (plain(&report.agent)) }
            " · " (report.steps.iter().filter(|it| it.proven).count()) " of " (counted(report.steps.len(), "step")) " proven"
            " · spent " (report.spent) " of " (report.budget) " · may use " (list(&report.places))
            @if let Some(at) = &report.ended_at { " · ended " (sentence(at)) }
        }
    }
}

/// The concerns from the mission's own course: refuted claims, a person's no, a stop, and unfinished extra steps.
fn setbacks(timeline: &Timeline, next: Option<&MissionNextStep>) -> Vec<Html> {
    let failures = timeline.entries.iter().filter(|entry| matches!(entry.change, MissionChange::Failed { .. })).count();
    let unproven = timeline.report.branches.iter().filter(|extra_step| matches!(&*extra_step.state, "open" | "parked"));
    let unproven =
        unproven.map(|extra_step| html! { "A branch is " (extra_step.state) ": " (quoted(&extra_step.claim)) });
    let others = [
        (failures > 0).then(
            || html! { "Runners have refuted " a href="#timeline" { (counted(failures, "claim")) } " on the way." },
        ),
        next.and_then(|it| it.declined.as_ref()).map(|reason| html! { "A person has said no: " (quoted(reason)) }),
        timeline
            .report
            .stopped_by
            .as_ref()
            .map(|cause| html! { "It makes no step now (" (spaced(cause)) "). You can still answer." }),
    ];
    others.into_iter().flatten().chain(unproven).collect()
}

/// The claim that a person is asked to judge, with the findings and the agent's note.
fn question(next: &MissionNextStep) -> Html {
    html! {
        dl #question {
            @if let Some(it) = &next.contract { (row("Is this true?", quoted(&it.claim))) (row("Judge by", quoted(&it.target))) }
            @if let Some(task) = next.contract.as_ref().and_then(|it| it.task.as_ref()) { (row("About", quoted(task))) }
            @for it in &next.findings { (row(&format!("{} by {}", spaced(&it.change), plain(&it.by)), quoted(&it.note))) }
            @if let Some(note) = next.claimed.as_ref().filter(|it| !it.is_empty()) { (row("Agent's note", quoted(note))) }
        }
    }
}

struct LandedWork {
    section: Html,
    concerns: Vec<Html>,
}

/// The diff of everything that the mission has landed, and the concerns about that diff.
async fn landed_work(
    context: &ConsoleContext,
    number: MissionNumber,
    timeline: &Timeline,
    is_release: bool,
) -> LandedWork {
    let mut parts = Vec::new();
    let mut concerns = Vec::new();
    for timeline::LandedRange { range, is_voided } in timeline::join_ranges(timeline::landings(timeline)) {
        let change = RenderedChange::of(context, &range, &[]).await;
        let commit = short_id(hex::encode(&range.new.0));
        if is_voided {
            concerns.push(html! { "A stop has ordered the rollback of " (commit) "." });
        }
        concerns.extend(change.concerns);
        parts.push(html! {
            p.byline {
                @if is_voided { (state_badge("proof_voided")) " " }
                (branch(range.branch.reference.as_str())) " in " strong { (plain(&range.branch.repository)) } " up to " (commit) " · " (change.size)
            }
            (change.body)
        });
    }
    let history = context.history.read();
    let landings =
        history.index.actions.iter().filter(|action| action.mission == Some(number) && action.may_have_landed());
    let is_in_timeline = |intent| timeline.entries.iter().any(|entry| entry.change == MissionChange::Landed(intent));
    for action in landings.filter(|it| !is_in_timeline(it.intent)) {
        let link = html! { a href={ "/intents/" (action.intent) } { "A landing" } };
        concerns.push(html! { span data-unread { (link) " proves no step, and is not in the diff below: " (state_badge(action.outcome.word())) } });
    }
    let shown = html! {
        section #delivery hidden[is_release && parts.is_empty()] {
            h2 { "What it has landed" }
            (gap_warnings(context, &history))
            @if parts.is_empty() { p.quiet { "Nothing." } }
            @for part in parts { (part) }
        }
    };
    LandedWork { section: shown, concerns }
}

/// The text in the decision bar: what a yes does, and for a stalled mission also what the other answers do. `amount` is
/// what a yes adds to the budget, or 0 if the question is not about the budget.
fn bar_text(next: &MissionNextStep, amount: u64, stall: Option<StallCause>, is_release: bool) -> Html {
    html! {
        div #prospect {
            @match &*next.next {
                "confirm" if is_release => p { strong { "If confirmed: " } "the release gates and the review run. Each promotion needs a decision of its own." },
                "confirm" => p { strong { "If confirmed: " } "the agent may work on exactly these steps." },
                "judge" if amount > 0 => p { strong { "If yes: " } "the budget grows by " (amount) "." },
                "judge" => p { strong { "If yes: " } (stall.map_or("the claim counts as proven, and the mission goes on", |it| runs::stall_texts(it).after_yes)) "." },
                _ => {}
            }
            @if let Some(stall) = stall { p { strong { "If no: " } (runs::after_no(stall)) ". " strong { "If you end it under More: " } (AFTER_CLOSE) "." } }
        }
    }
}

/// The buttons for the answers that are possible now.
fn buttons(next: &str, is_blocked: bool, stall: Option<StallCause>, is_closing: bool) -> Html {
    let is_stalled = stall.is_some();
    let ends = if is_closing { vec![WAIVE_CLEANUP] } else { ENDS.to_vec() };
    // The button for yes, and the label of the button for no.
    let (yes, no): (Option<AnswerButton>, _) = match next {
        "confirm" => (Some(AnswerButton { answer: "confirm", label: "Confirm the scope" }), Some("No")),
        "judge" if stall == Some(StallCause::GiveUp) => {
            (Some(AnswerButton { answer: "approve", label: "Yes, end it as failed" }), Some("No"))
        }
        "judge" if is_stalled => (Some(AnswerButton { answer: "approve", label: "Yes, go on" }), Some("No")),
        "judge" => (Some(AnswerButton { answer: "approve", label: "Yes, it is true" }), Some("No")),
        "prepare" | "unready" => {
            (Some(AnswerButton { answer: "open", label: "Open without the proof" }), Some("Take the confirmation back"))
        }
        "wait" => (None, Some("Take the confirmation back")),
        _ => (None, None),
    };
    let unblock = (is_blocked && next != "advance")
        .then_some(AnswerButton { answer: "unblock", label: "Go on without the branch" });
    html! {
        @match (is_stalled, no) {
            // The script sends the field `guidance` with every answer, even with a yes.
            (true, _) => (bar::reason("guidance", "Advice, or why not")),
            _ if matches!(next, "prepare" | "unready") => (bar::reason("guidance", "Why?")),
            (false, Some(_)) => (bar::reason("reason", "If not: why?")),
            (false, None) => (bar::reason("reason", "Reason for an answer under More")),
        }
        details #other-answers {
            summary { "More" }
            div {
                @for other in unblock.into_iter().chain(ends) { (bar::no(other.answer, other.label)) }
                @if !is_closing { p.quiet { "A mission can be superseded only if a newer one names it." } }
            }
        }
        @if let Some(text) = no { (bar::no("decline", text)) }
        @if let Some(yes) = yes { (bar::yes(yes.answer, yes.label)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stall_asks_for_advice() {
        for is_stalled in [false, true] {
            let page = buttons("judge", true, is_stalled.then_some(StallCause::Attempts), false).into_string();
            assert_eq!(page.contains(r#"id="guidance""#), is_stalled);
        }
    }

    #[test]
    fn offers_only_answers_that_are_possible_now_and_none_before_the_script_runs() {
        for (next, is_blocked, expected) in [
            ("confirm", false, "ENDS decline confirm"),
            ("wait", false, "ENDS decline"),
            ("unready", false, "ENDS decline open"),
            ("judge", true, "unblock ENDS decline approve"),
            ("claim", true, "unblock ENDS"),
            ("advance", true, "ENDS"),
            ("clean", false, "waive-cleanup"),
        ] {
            let page = buttons(next, is_blocked, None, next == "clean").into_string();
            let answers =
                Vec::from_iter(page.split(r#"disabled data-answer=""#).skip(1).filter_map(|it| it.split('"').next()));
            assert_eq!(answers.join(" "), expected.replace("ENDS", "failed cancelled superseded"));
            assert_eq!(answers.len(), page.matches("<button").count());
        }
    }
}
