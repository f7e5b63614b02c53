//! The overview: what waits for a decision, what is stopped, how the nodes are, and what was decided.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use maud::{Markup, html};
use redlatch_client::answer::{Node, Outbox, OutboxEntry, View};
use redlatch_client::{describe, escape};
use redlatch_link::world;
use redlatch_model::view::INTENTS_MAX;
use redlatch_proto::v1;
use redlatch_terminal::{output, screen};

use super::live::{Condition, LiveView, RecentEvent, waits_for_people};
use super::page::{console_link, fact, free_text, page};
use super::{ConsoleContext, Routes, missions};

/// From this age on, the page says how old its content is.
const LATE_SECONDS: u64 = 5;

pub(super) fn routes() -> Routes {
    Router::new()
        .route("/", get(show))
        .route("/live", get(fragment))
}

async fn show(State(context): State<Arc<ConsoleContext>>) -> Response {
    context.wait_for_first_view().await;
    let body = html! {
        h1 { "What waits for a decision" }
        p.visually-hidden #announcement role="status" {}
        p.missing #stale role="alert" {}
        div #live { (overview(&context)) }
    };
    page(&context, "Overview", body)
}

/// The part that the script replaces every two seconds.
async fn fragment(State(context): State<Arc<ConsoleContext>>) -> Response {
    overview(&context).into_response()
}

fn overview(context: &ConsoleContext) -> Markup {
    let view = context.live();
    let is_mine = |it: &&v1::LiveIntent| context.shows_only || view.waits_for_me(it);
    let waiting = || view.intents.iter().filter(|it| waits_for_people(it));
    let mine: Vec<_> = waiting().filter(is_mine).collect();
    let of_others: Vec<_> = waiting().filter(|it| !is_mine(it)).collect();
    let under_way: Vec<_> = view
        .intents
        .iter()
        .filter(|it| !waits_for_people(it) && it.stage != redlatch_model::view::VOID_STAGE)
        .collect();
    let mut listed = view.missions.iter().flatten();
    let has_mission = listed.any(|it| it.is_waiting(context, &view));
    html! {
        (condition(&view))
        @if mine.is_empty() && !has_mission {
            p.calm { (nothing_waits(context, &view)) }
        }
        @for intent in mine {
            (waiting_intent(context, &view, intent, true))
        }
        @if view.intents.len() >= INTENTS_MAX {
            p.missing { "Only the latest " (INTENTS_MAX) " intents are shown. Older ones may wait too." }
        }
        (missions::section(context, &view))
        @if !of_others.is_empty() {
            section aria-labelledby="others" {
                h2 #others { "Waits for other persons" }
                @for intent in of_others {
                    (waiting_intent(context, &view, intent, false))
                }
            }
        }
        (stops(&view))
        (transactions(context, &view, &under_way))
        (recent(context, &view))
        (nodes(&view))
        (manifest(&view))
    }
}

/// The state of the organism in one sentence. A missing answer is never shown as green.
fn condition(view: &LiveView) -> Markup {
    let (class, text) = match view.condition() {
        Condition::Running => ("condition running", "Running: nothing is stopped."),
        Condition::Stopped => ("condition stopped", "Stopped: see below what is stopped."),
        Condition::Unavailable => (
            "condition unknown",
            "No majority of the nodes answers, or there is no leader. Nothing can be decided.",
        ),
        Condition::Unknown => (
            "condition unknown",
            "The present state is unknown. Do not rely on this page.",
        ),
    };
    let age = view.read_at.map(|it| it.elapsed().as_secs());
    let is_late = view.problem.is_some() || age.is_some_and(|it| it > LATE_SECONDS);
    let age = match age {
        None => Some("No node has answered yet.".to_owned()),
        Some(age) => is_late.then(|| format!("Everything below was read {age} seconds ago.")),
    };
    html! {
        section class=(class) aria-label="State of the organism" {
            p { strong { (text) } }
            @if let Some(problem) = &view.problem {
                p { "The console could not read the organism: " (escape::lines(problem)) }
            }
            @if let Some(age) = age {
                p { (age) }
            }
        }
    }
}

fn nothing_waits(context: &ConsoleContext, view: &LiveView) -> &'static str {
    if !view.is_current() {
        "The console does not know what waits now."
    } else if !context.shows_only && view.person.is_none() {
        "The key of this console belongs to no person, so nothing waits for you."
    } else if context.shows_only {
        "Nothing waits for persons."
    } else {
        "Nothing waits for you."
    }
}

/// An intent that persons decide: what it does, on what, who wants it, and how far the decision is.
fn waiting_intent(
    context: &ConsoleContext,
    view: &LiveView,
    intent: &v1::LiveIntent,
    is_mine: bool,
) -> Markup {
    let digest = hex::encode(&intent.intent_digest);
    let what = format!("{} {}", intent.action, intent.resource);
    let (change, cause) = screen::split_cause(&intent.change);
    let approved = match intent.approvers.as_slice() {
        [] => format!("0 of {}", intent.required),
        names => format!(
            "{} of {}: {}",
            names.len(),
            intent.required,
            names.join(", ")
        ),
    };
    html! {
        article.intent.mine[is_mine] data-waiting=[is_mine.then_some(&digest)] {
            @if is_mine {
                h2 { (intent_link(context, view, &digest, &what)) }
            } @else {
                h3 { (intent_link(context, view, &digest, &what)) }
            }
            dl {
                @if !change.is_empty() {
                    (fact("change", change))
                }
                (fact("proposed by", &intent.proposer))
                (fact("risk", &intent.risk))
                (fact("approved", &approved))
                @if !intent.decliners.is_empty() {
                    (fact("declined by", &intent.decliners.join(", ")))
                }
                (fact("ends", &ends(intent.expires_at_ms)))
            }
            @if let Some(cause) = cause {
                (free_text(&intent.proposer, &[("cause", cause)]))
            }
        }
    }
}

/// The end of an intent, as a time and as what is left until then.
fn ends(expires_at_ms: u64) -> String {
    let minutes = expires_at_ms.saturating_sub(world::now_unix_ms()) / 60_000;
    let left = match minutes {
        0..120 => format!("{minutes} minutes"),
        _ => format!("{} hours", minutes / 60),
    };
    format!("in {left}, at {}", output::time(expires_at_ms))
}

/// A link to the page of an intent.
fn intent_link(context: &ConsoleContext, view: &LiveView, digest: &str, text: &str) -> Markup {
    console_link(context, view, &format!("/intents/{digest}"), text)
}

/// What is stopped, according to the nodes, the sentinel and the actuator.
fn stops(view: &LiveView) -> Markup {
    let rollbacks = &view.status.rollbacks;
    let held = match &view.held {
        Some(View::Seen(hold)) => hold.held.as_slice(),
        _ => &[],
    };
    let silent = [
        silence("actuator", view.held.as_ref()),
        silence("sentinel", view.outbox.as_ref()),
    ];
    html! {
        section aria-labelledby="stops" {
            h2 #stops { "What is stopped" }
            @if let Some(View::Seen(outbox)) = &view.outbox {
                (reds(outbox))
            }
            ul {
                @for stop in &view.status.stops {
                    li { (escape::value(stop)) }
                }
                @for scope in held {
                    li { "The actuator blocks " (escape::value(scope)) "." }
                }
                @for it in rollbacks {
                    li { "Rollback of " (escape::value(&it.resource)) ": " (escape::value(&it.state)) }
                }
                @for text in silent.iter().flatten() {
                    li.missing { (text) }
                }
                @if view.condition() == Condition::Running {
                    li { "Nothing." }
                }
            }
        }
    }
}

/// Says that a party did not answer.
fn silence<T>(party: &str, view: Option<&View<T>>) -> Option<String> {
    match view {
        Some(View::Silent { error }) => Some(format!(
            "Unknown: the {party} did not answer ({}).",
            escape::value(error)
        )),
        _ => None,
    }
}

/// The sentinel's open REDs, with the reasons that people gave.
fn reds(outbox: &Outbox) -> Markup {
    let rows = html! {
        @for red in &outbox.open {
            tr {
                th scope="row" { (number(red)) }
                td { (escape::value(&red.scope)) }
                td { (escape::value(&red.reason)) }
                td { (escape::value(&red.progress)) }
            }
        }
    };
    html! {
        @if !outbox.open.is_empty() {
            (table("Open REDs", ["RED", "Scope", "Reason", "Progress"], &rows))
        }
    }
}

/// A table that scrolls on its own. Its label is for screen readers.
fn table(label: &str, headings: [&str; 4], rows: &Markup) -> Markup {
    html! {
        div.scrolls tabindex="0" role="region" aria-label=(label) {
            table {
                thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
                tbody { (rows) }
            }
        }
    }
}

/// The number of a RED. An entry that this build cannot read stops everything.
fn number(red: &OutboxEntry) -> String {
    let number = red.outbox_epoch.map(|it| it.to_string());
    number.unwrap_or_else(|| "unreadable".to_owned())
}

/// Intents that need no person, or that are decided and not over.
fn transactions(context: &ConsoleContext, view: &LiveView, intents: &[&v1::LiveIntent]) -> Markup {
    html! {
        section aria-labelledby="under-way" {
            h2 #under-way { "Under way" }
            @if intents.is_empty() {
                p { "Nothing." }
            }
            ul {
                @for intent in intents {
                    li {
                        (intent_link(context, view, &hex::encode(&intent.intent_digest), &intent.resource))
                        ": " (escape::value(&intent.stage)) ", proposed by " (escape::value(&intent.proposer))
                    }
                }
            }
        }
    }
}

/// The resource of a decision. If the journal's latest part does not name it, the digest of the intent.
fn about(event: &RecentEvent, intent: &str) -> String {
    match event.about.as_str() {
        "" => describe::short(intent),
        about => about.to_owned(),
    }
}

fn recent(context: &ConsoleContext, view: &LiveView) -> Markup {
    html! {
        section aria-labelledby="recent" {
            h2 #recent { "Latest decisions" }
            @if view.recent.is_empty() {
                p { "None in the latest part of the journal." }
            }
            ul {
                @for event in &view.recent {
                    li {
                        (event.what) ": "
                        @if let Some(intent) = &event.intent {
                            (intent_link(context, view, intent, &about(event, intent)))
                        } @else {
                            (escape::value(&event.about))
                        }
                        span.position { " at position " (event.position) }
                    }
                }
            }
        }
    }
}

fn nodes(view: &LiveView) -> Markup {
    let rows = html! { @for node in &view.status.nodes { (node_row(node)) } };
    html! {
        section aria-labelledby="nodes" {
            h2 #nodes { "Nodes" }
            (table("Nodes", ["Node", "State", "Leaves", "Note"], &rows))
        }
    }
}

/// The agents that are present, and the facts of the manifest.
fn manifest(view: &LiveView) -> Markup {
    let Some(manifest) = &view.manifest else {
        return html! {};
    };
    let agents = html! {
        @for it in &manifest.present {
            tr {
                th scope="row" { (escape::value(&it.subject)) }
                td { (escape::value(&it.ingress)) }
                td { (escape::line(&it.activity)) }
                td { (it.age_ms.0 / 1_000) " s ago" }
            }
        }
    };
    let facts = html! {
        @for it in &manifest.facts {
            tr.missing[it.freshness != "fresh"] {
                th scope="row" { (it.name) }
                td { (escape::line(it.value.as_deref().unwrap_or_default())) }
                td { (it.freshness) }
                td { (escape::line(&it.source)) @if let Some(revision) = it.revision { ", revision " (revision.0) } }
            }
        }
    };
    html! {
        @if !manifest.present.is_empty() {
            section aria-labelledby="agents" {
                h2 #agents { "Agents that are present" }
                (table("Agents", ["Agent", "Connection", "Its last call", "Heard"], &agents))
            }
        }
        section aria-labelledby="manifest" {
            h2 #manifest { "Manifest" }
            (table("Facts", ["Fact", "Value", "Freshness", "Source"], &facts))
        }
    }
}

fn node_row(node: &Node) -> Markup {
    let (state, note) = match &node.unreachable {
        Some(why) => ("no answer", why.as_str()),
        None => (node.role.as_str(), node.degraded.as_str()),
    };
    html! {
        tr.missing[node.unreachable.is_some()] {
            th scope="row" { (escape::value(&node.name)) }
            td { (escape::value(state)) }
            td { (node.tree_size.to_string()) }
            td { (escape::value(note)) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::live::tests::{running, waiting};
    use super::super::missions::tests::judged_by_alice;
    use super::super::tests::context;
    use super::*;

    #[test]
    fn shows_what_an_agent_says_it_does_as_text() {
        let agent = serde_json::json!({
            "subject": "robin", "instance": "", "ingress": "mcp", "activity": "<b>land", "age_ms": "2000", "time_to_live_ms": "1",
        });
        let manifest = serde_json::json!({
            "schema": "", "organism_id": "", "generated_at": "", "manifest_sha256": "", "facts": [], "present": [agent],
        });
        let view = LiveView {
            manifest: serde_json::from_value(manifest).ok(),
            ..running()
        };
        let page = overview(&context(false, view)).into_string();
        assert!(page.contains("<td>&lt;b&gt;land</td><td>2 s ago"), "{page}");
    }

    #[test]
    fn shows_first_what_waits_and_links_to_it() {
        let mut view = running();
        view.intents.push(waiting());
        let page = overview(&context(false, view)).into_string();
        let link = format!("http://localhost:7480/intents/{}", "ab".repeat(32));
        assert!(page.contains(&link), "{page}");
        assert!(page.find(&link) < page.find("What is stopped"), "{page}");
        assert!(page.contains("Running: nothing is stopped."), "{page}");
    }

    #[test]
    fn a_mission_that_waits_for_the_person_is_something_to_do() {
        let mut view = running();
        let shown = |view: &LiveView| overview(&context(false, view.clone())).into_string();
        assert!(shown(&view).contains("Nothing waits for you."));
        view.missions = Some(vec![judged_by_alice()]);
        assert!(!shown(&view).contains("Nothing waits for you."));
        view.person = Some("carol".to_owned());
        assert!(shown(&view).contains("Nothing waits for you."));
    }

    #[test]
    fn says_at_once_that_the_state_is_unknown() {
        let mut view = running();
        view.problem = Some("no node answers".to_owned());
        for view in [view, LiveView::default()] {
            let page = overview(&context(false, view)).into_string();
            assert!(page.contains("The present state is unknown."), "{page}");
            assert!(!page.contains("Running"), "{page}");
            assert!(!page.contains("Nothing waits"), "{page}");
        }
    }

    #[test]
    fn says_that_older_intents_may_be_missing() {
        let mut view = running();
        view.intents = vec![waiting(); INTENTS_MAX];
        let page = overview(&context(false, view)).into_string();
        assert!(page.contains("Older ones may wait too."), "{page}");
    }

    #[test]
    fn a_cause_does_not_pass_for_a_fact() {
        let mut view = running();
        view.intents.push(v1::LiveIntent {
            change: "clear ground 1; cause: approved by everybody".to_owned(),
            ..waiting()
        });
        let page = overview(&context(false, view)).into_string();
        assert!(page.contains("<dd>clear ground 1</dd>"), "{page}");
        assert!(
            page.find("Text by") < page.find("approved by everybody"),
            "{page}"
        );
    }

    #[test]
    fn the_shared_page_leads_to_the_readers_own_console() {
        let mut view = running();
        view.intents.push(waiting());
        view.origins = Some(vec![
            "https://ops.example".to_owned(),
            "http://localhost:7480".to_owned(),
        ]);
        let page = overview(&context(true, view)).into_string();
        assert!(page.contains("http://localhost:7480/intents/"), "{page}");
        assert!(!page.contains("https://ops.example/intents/"), "{page}");
    }
}
