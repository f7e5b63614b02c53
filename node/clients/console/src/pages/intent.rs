//! The page of one intent. Its first screen says what is asked, what speaks against it, and what an approval does.
//!
//! The page has two parts. `IntentContent` stays the same. `IntentPageProgress` changes, and the page polls for it.
//!
//! The console verifies the intent's proof itself, and shows every term of the text that a person signs. Loading the
//! page opens no challenge, and writes nothing to the journal.

mod call;
mod case;
mod checks;
mod evidence;
mod progress;
mod promotion;
mod review;
mod rules;

use axum::extract::{Path, State};
use axum::response::Response;
use http::Uri;
use maud::{Html, html};
use redlatch_client::Failure;
use redlatch_client::approve::amendment::short_summary;
use redlatch_journal::summary::summary;
use redlatch_terminal::screen;
use redlatch_types::IntentDigest;
use redlatch_types::records::{ActionPayload, Intent, RollbackPlan};

use super::actions::branch;
use super::bar;
use crate::ConsoleContext;
use crate::brain::{AnswerRequester, impact};
use crate::change::compare::CommitRange;
use crate::change::view::RenderedChange;
use crate::history::index::headline;
use crate::html::{fact, free_text, plain, quoted_title, raised_risk, row, sentence, short_id, spaced};
use crate::page::{json_problem, or_failure, page, update};
use crate::request::{ConsoleState, UrlQuery, parse, run_blocking};
use progress::IntentPageProgress;

/// What an intent asks for. It stays the same while the page is open.
#[derive(Default)]
struct IntentContent {
    /// The heading, such as the first line of a commit message. If it is `None`, the page uses `headline`.
    title: Option<Html>,
    /// What is proposed. It completes the line "NAME proposes …" below the heading.
    about: Html,
    /// What speaks against it, each in one line.
    concerns: Vec<Html>,
    checks: Option<Html>,
    impact: Option<Html>,
    body: Html,
}

pub(super) async fn show(State(context): ConsoleState, Path(digest): Path<String>) -> Response {
    context.wait_for_first_view().await;
    or_failure(&context, run_blocking(async { page_of(&context, parse(&digest, "intent")?).await }))
}

/// Returns the parts of the page that change. The query says whether the page shows concerns, so that a poll need not
/// compute the content again.
pub(super) async fn poll(State(context): ConsoleState, Path(digest): Path<String>, uri: Uri) -> Response {
    let parts = async {
        let has_concerns = UrlQuery::of(&uri).require("concerns")?;
        let client = context.current_client().await?;
        let progress = IntentPageProgress::fetch(&context, &client, parse(&digest, "intent")?).await?;
        // Choose the next address before rendering, because the history can grow in between. If the polling for this
        // intent ends here, this last update then shows everything that has ended it.
        let next = progress.poll_url(has_concerns);
        let parts = html! {
            (progress.state_badge()) (progress.objections(has_concerns)) (progress.verifiers())
            (progress.case()) (progress.steps()) (progress.bar_text())
        };
        Ok(update(&context, &next, parts))
    };
    run_blocking(parts).unwrap_or_else(|it| json_problem(&it))
}

async fn page_of(context: &ConsoleContext, digest: IntentDigest) -> Result<Response, Failure> {
    let client = context.unless_down(context.current_client()).await?;
    let progress = context.unless_down(IntentPageProgress::fetch(context, &client, digest)).await?;
    let intent = &progress.intent;
    let in_force = client.in_force().await?;
    // The served console hides the content of an action in a realm outside the person's scopes.
    let is_hidden = intent.action.is_external() && context.check_may_read(intent.payload.resource().realm()).is_err();
    let mut content = match (CommitRange::of_intent(intent), intent.promoted_manifest(), &intent.payload) {
        _ if is_hidden => {
            IntentContent { about: html! { "an action outside your scopes" }, ..IntentContent::default() }
        }
        (_, Some(manifest), _) => promotion::content(&client, intent, manifest).await,
        // A landing or an adoption.
        (Some(range), ..) => {
            let mut change = RenderedChange::of(context, &range, &checks::compared_tests(intent, &in_force)).await;
            let since = review::since(context, intent, change.comparison.as_ref()).await;
            let takes_comments = progress.can_answer() && intent.request.is_some() && change.comparison.is_some();
            change.body = html! { (since) @if takes_comments { p.about { "To comment on a line, click its number." } } div #change { (change.body) } };
            let checked = checks::content(&client, intent, &in_force, change.comparison.as_ref()).await;
            // A change that cannot be read has no impact to show.
            let readable = change.comparison.as_ref();
            IntentContent {
                impact: readable.map(|_| impact::section(context, &range, AnswerRequester::Load)),
                ..landing(intent, &range, change, checked)
            }
        }
        (.., ActionPayload::Call(payload)) => {
            let mut content = call::content(&client, payload, &intent.proposer_subject_id).await;
            content.concerns.extend(checks::repeat_concerns(intent));
            content
        }
        _ => rules::content(context, intent, &in_force),
    };
    if let Some(measured) = &intent.measured {
        evidence::add_to(&mut content, measured);
    }
    let text = summary(intent, &digest);
    let short_text = short_summary(intent, &in_force.constitution);
    let has_concerns = !content.concerns.is_empty();
    let next = progress.poll_url(has_concerns);
    let controls = if progress.can_answer() { controls(intent) } else { Html::default() };
    let body = html! {
        h1 { (content.title.unwrap_or_else(|| sentence(&headline(&intent.payload)))) }
        p.byline {
            (progress.state_badge()) " " strong { (plain(&intent.proposer_subject_id)) } " proposes " (content.about) (raised_risk(intent.risk.word()))
            @if let Some(mission) = intent.mission_id.as_ref().and_then(|it| it.number()) {
                " · " a href={ "/missions/" (mission.id()) } { "mission " (mission.id()) }
            }
        }
        div.review {
            div.concerns { (progress.objections(has_concerns)) @if has_concerns { ul { @for it in &content.concerns { li { (it) } } } } }
            dl {
                @if let Some(it) = &intent.measured { (row("Evidence", evidence::summary_line(it))) }
                @if let Some(checks) = content.checks { (row("Checks", checks)) }
                (row("Verifiers", progress.verifiers()))
                @if let Some(impact) = content.impact { (row("Impact", impact)) }
                @if let Some(it) = &intent.change { (row("Approval", review::approval(it))) }
                (row("Way back", html! { (rollback_text(intent)) }))
            }
            (progress.case())
        }
        (bar::bar(&text, progress.bar_text(), controls))
        (content.body)
        div.columns { (signed_terms(intent, &text, short_text.as_deref())) (progress.steps()) }
    };
    let title = format!("{} on {}", spaced(intent.action), intent.payload.resource());
    Ok(page(context, &title, &next, body))
}

/// The reason field and the buttons of the decision bar. Only a landing request can be sent back.
fn controls(intent: &Intent) -> Html {
    html! {
        @if let Some(code) = rules::codes(&intent.payload).first() { (bar::heard_code(code)) }
        @match &intent.request {
            Some(it) => { (bar::reason("decline-reason", "What must change?")) (bar::send_back(it.request_id)) }
            None => (bar::reason("decline-reason", "Why decline?")),
        }
        (bar::no("decline", "Decline")) (bar::yes("approve", "Approve"))
        @if intent.request.is_some() {
            p.about #answers {
                strong { "Send back" } " also delivers your line comments, and needs no passkey. "
                strong { "Decline" } " signs your reason with your passkey. Both end the request."
            }
        }
    }
}

/// The content of a landing or an adoption. `checked` has the checks and their concerns.
fn landing(intent: &Intent, range: &CommitRange, change: RenderedChange, mut checked: IntentContent) -> IntentContent {
    let is_adoption = intent.payload.land().is_none();
    if is_adoption {
        checked.concerns.push(html! { "These commits have reached the branch without a decision." });
    }
    let commit = short_id(hex::encode(&range.new.0));
    IntentContent {
        title: Some(match change.tip.as_ref().filter(|it| !it.title().is_empty()) {
            Some(tip) => quoted_title(tip.title()),
            None => html! { "Commit " (commit) },
        }),
        about: html! {
            @if is_adoption { "to adopt " } @else { "to land " } (commit) " on " (branch(range.branch.reference.as_str()))
            " in " strong { (plain(&range.branch.repository)) }
            @if let Some(base) = &intent.base { ", new from " (branch(base.reference.as_str())) }
            @if let Some(request) = &intent.pull_request { " · pull request " (request.number) }
            @if let Some(asker) = intent.asker() { " · asked by " (asker.to_string()) }
            @if let Some(tip) = &change.tip { " · author " (quoted_title(tip.author.split(" <").next().unwrap_or_default())) " · " (change.size) }
        },
        concerns: [checked.concerns, change.concerns].concat(),
        checks: checked.checks,
        impact: None,
        body: change.body,
    }
}

/// Shows every line of the signed text, exactly. An amendment may have a `short_text`, which leaves out the unchanged
/// rules. Then the short text comes first, and the whole text is in a collapsed section below it.
fn signed_terms(intent: &Intent, text: &str, short_text: Option<&str>) -> Html {
    let lines = |text: &str| {
        let screen::GroupedFacts { deciding: deciding_facts, other: other_facts, free_texts: texts } =
            screen::group_facts(text);
        html! {
            dl { @for (name, value) in deciding_facts.iter().chain(&other_facts) { (fact(name, value)) } }
            @if !texts.is_empty() { (free_text(intent.proposer_subject_id.as_str(), &texts)) }
        }
    };
    html! {
        section #terms {
            h2 { "What an approval signs" }
            (lines(short_text.unwrap_or(text)))
            @if short_text.is_some() { details { summary { "The whole text, with the unchanged rules" } (lines(text)) } }
        }
    }
}

/// How the effect can be undone. Each intent has its own plan.
fn rollback_text(intent: &Intent) -> &'static str {
    match &intent.rollback {
        _ if !intent.action.is_external() => "No stop undoes it. Persons have to approve another change.",
        _ if intent.payload.call().is_some() => {
            "None. A stop only prevents the start, or interrupts the program if the definition says so."
        }
        _ if intent.promoted_manifest().is_some() => {
            "By hand, as the rollback plan below says. A stop with rollback blocks the channel."
        }
        RollbackPlan::MoveRefBack => {
            "A stop with rollback moves the branch back. If it has moved since, the branch stays stopped until persons decide."
        }
        RollbackPlan::Revert => {
            "A stop with rollback adds a commit with the old files. If they have changed since, the branch stays stopped until persons decide."
        }
        RollbackPlan::FreezeRef => "Only by hand. A stop with rollback closes the resource.",
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::event::Event;

    use super::*;

    #[test]
    fn shows_every_signed_term_of_every_kind_of_intent() {
        let histories = [redlatch_kit::governed_history, redlatch_kit::admission_history];
        let events = histories.map(|it| it(redlatch_types::limits::LATEST_LEVEL).events).concat();
        let mut terms = 0;
        for event in events {
            let Event::Frozen { digest, intent, .. } = event else {
                continue;
            };
            let text = summary(&intent, &digest);
            let shown = signed_terms(&intent, &text, None).into_string();
            for (name, value) in text.replace("; cause: ", "\ncause: ").lines().filter_map(|it| it.split_once(": ")) {
                assert!(shown.contains(&fact(name, value).into_string()), "no {name} in {shown}");
                terms += 1;
            }
        }
        assert!(terms > 200, "{terms}");
    }
}
