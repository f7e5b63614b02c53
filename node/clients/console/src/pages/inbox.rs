//! The inbox: what is stopped, what waits for the person, what waits for others, and what has just ended.

use axum::extract::State;
use axum::response::Response;
use maud::{Html, html};
use redlatch_model::view::{INTENTS_MAX, VOID_STAGE};
use redlatch_proto::v1;
use redlatch_terminal::screen::split_cause;
use redlatch_types::{Digest, IntentDigest};

use super::actions::{self, CommitTitles};
use super::{missions, stops};
use crate::ConsoleContext;
use crate::history::index::ActionOutcome;
use crate::html::{Tone, age, badge, list, plain, quoted_title, raised_risk, sentence, spaced, time_left};
use crate::live::{LiveView, awaited, is_approved_landing, waits_for_people};
use crate::page::{console_link, page, update};
use crate::request::ConsoleState;

pub(super) const POLL: &str = "/live";
/// How many ended actions are shown.
const RECENT_MAX: usize = 5;

pub(super) async fn show(State(context): ConsoleState) -> Response {
    context.wait_for_first_view().await;
    page(&context, "Inbox", POLL, html! { h1 { "Inbox" } (parts(&context).await) })
}

pub(super) async fn poll(State(context): ConsoleState) -> Response {
    update(&context, POLL, parts(&context).await)
}

async fn parts(context: &ConsoleContext) -> Html {
    let view = context.live();
    let recent = {
        let history = context.history.read();
        let ended = history.index.actions.iter().rev().filter(|action| {
            !matches!(action.outcome, ActionOutcome::Open | ActionOutcome::Spent | ActionOutcome::Replaced)
        });
        Vec::from_iter(ended.take(if history.is_caught_up { RECENT_MAX } else { 0 }).cloned())
    };
    let titles = CommitTitles::read_for_actions(context, &Vec::from_iter(view.waiting.values().chain(&recent))).await;
    let [mut for_me, mut for_others, mut under_way] = [const { Vec::new() }; 3];
    let unresolved = &view.status.unresolved;
    for_me.extend(unresolved.iter().map(|action| super::unresolved::row(context, action)));
    let is_unresolved =
        |live: &v1::LiveIntent| unresolved.iter().any(|action| action.intent == hex::encode(&live.intent_digest));
    let mut intents =
        Vec::from_iter(view.intents.iter().filter(|intent| is_listed(context, intent) && !is_unresolved(intent)));
    intents.sort_by_key(|it| it.expires_at_ms);
    for live_intent in intents {
        // The shared page has no person, so its first group has everything that waits for any person.
        let is_mine = view.waits_for_me(live_intent) || (context.is_read_only && waits_for_people(live_intent));
        let group = if is_mine {
            &mut for_me
        } else if waits_for_people(live_intent) {
            &mut for_others
        } else {
            &mut under_way
        };
        group.push(intent_row(context, &view, &titles, live_intent, is_mine));
    }
    for mission in view.missions.iter().flatten() {
        let group = if mission.is_waiting(context, &view) {
            &mut for_me
        } else if mission.waits_for_persons() {
            &mut for_others
        } else {
            &mut under_way
        };
        group.push(missions::live_row(context, &view, mission));
    }
    let own_heading = if context.is_read_only { "Waits for persons" } else { "Waits for you" };
    let adoption = super::moved::form(context, &view);
    html! {
        div #live {
            (stops::banner(&view))
            (missions::unlisted_warning(&view))
            @if let Some(form) = adoption { (form) } @else if for_me.is_empty() { p.empty { (nothing_waits(context, &view)) } }
            @if view.intents.len() >= INTENTS_MAX {
                p.warning { "Only the latest " (INTENTS_MAX) " intents are shown. Older ones may wait too: " code { "redlatch intent list" } " has all." }
            }
            @for (heading, rows) in [(own_heading, for_me), ("Waits for other persons", for_others), ("Under way", under_way)] {
                @if !rows.is_empty() { h2 { (heading) } ul.rows { @for row in rows { (row) } } }
            }
            @if !recent.is_empty() { h2 { "Recently ended" } (actions::table(context, &titles, &recent)) }
        }
    }
}

/// Whether the inbox lists this intent. It leaves out void intents, and approved reviews, which only the queue page
/// shows.
fn is_listed(context: &ConsoleContext, intent: &v1::LiveIntent) -> bool {
    let is_review =
        |digest| context.history.read().index.action(&IntentDigest(Digest(digest))).is_some_and(|it| it.is_review);
    let is_approved_review = || is_approved_landing(intent) && intent.intent_digest[..].try_into().is_ok_and(is_review);
    intent.stage != VOID_STAGE && !is_approved_review()
}

fn nothing_waits(context: &ConsoleContext, view: &LiveView) -> &'static str {
    if !view.is_current() {
        "The console does not know what waits now."
    } else if context.is_read_only {
        "Nothing waits for persons."
    } else if view.person.is_none() {
        "The key of this console belongs to no person, so nothing waits for you."
    } else {
        "Nothing waits for you."
    }
}

/// The row of one intent: what it asks for, who has answered, and how much time is left.
fn intent_row(
    context: &ConsoleContext,
    view: &LiveView,
    titles: &CommitTitles,
    intent: &v1::LiveIntent,
    is_mine: bool,
) -> Html {
    let digest = hex::encode(&intent.intent_digest);
    let action = view.waiting.get(&intent.intent_digest);
    let (change, cause) = split_cause(&intent.change);
    let lacks_approvals = waits_for_people(intent) && intent.approvers.len() < intent.required as usize;
    html! {
        li data-waiting=[is_mine.then_some(&digest)] {
            div {
                @if let Some(action) = action { (titles.action_link(context, action)) } @else {
                    span.title { (console_link(context, &format!("/intents/{digest}"), html! { (spaced(&intent.action)) " on " code { (plain(&intent.resource)) } })) }
                    span.about { (sentence(change)) @if let Some(cause) = cause { " · " (quoted_title(cause)) } }
                }
            }
            div {
                "by " strong { (plain(&intent.proposer)) }
                span.about {
                    @if waits_for_people(intent) { (intent.approvers.len()) " of " (intent.required) " approved" }
                    @else if intent.stage == "frozen" { "being decided" } @else { (plain(&intent.stage)) }
                    @if waits_for_people(intent) && !awaited(intent).is_empty() { " · waits for " (list(awaited(intent))) }
                    @else if lacks_approvals { " · no person can approve it now" }
                    (raised_risk(&intent.risk))
                }
                @if !intent.decliners.is_empty() { (badge(Tone::Bad, &format!("declined by {}", list(&intent.decliners)))) }
            }
            div {
                @if intent.stage != "committed" { (time_left(intent.expires_at_ms)) }
                @if let Some(action) = action { span.about { "waiting " (age(action.frozen_at)) } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::missions::tests::judged_by_alice;
    use super::*;
    use crate::live::tests::{running, waiting};
    use crate::tests::context;

    async fn shown(view: &LiveView) -> String {
        parts(&context(false, view.clone())).await.into_string()
    }

    #[tokio::test]
    async fn shows_first_what_ends_first_and_links_to_it() {
        let later = v1::LiveIntent { intent_digest: vec![0xcd; 32], expires_at_ms: u64::MAX, ..waiting() };
        let page = shown(&LiveView { intents: vec![later, waiting()], ..running() }).await;
        let position = |link| page.find(link).expect("a link");
        assert!(position("/intents/abab") < position("/intents/cdcd"), "{page}");
    }

    #[tokio::test]
    async fn a_mission_that_waits_for_the_person_is_something_to_do() {
        let mut view = running();
        assert!(shown(&view).await.contains("Nothing waits for you."));
        view.missions = Some(vec![judged_by_alice()]);
        assert!(!shown(&view).await.contains("Nothing waits for you."));
        view.person = Some("carol".to_owned());
        assert!(shown(&view).await.contains("Nothing waits for you."));
        view.problem = Some("no node answers".to_owned());
        assert!(!shown(&view).await.contains("Nothing waits"));
    }

    #[tokio::test]
    async fn an_intent_waits_only_for_the_persons_who_can_help() {
        for (owner, heading) in [("alice", "Waits for you"), ("bob", "Waits for other persons")] {
            let owned = v1::LiveIntent { awaited: Some(v1::Awaited { persons: vec![owner.to_owned()] }), ..waiting() };
            let page = shown(&LiveView { intents: vec![owned], ..running() }).await;
            assert!(page.contains(heading) && page.contains(&format!("waits for {owner}")), "{page}");
        }
        let stuck = v1::LiveIntent { awaited: Some(v1::Awaited::default()), ..waiting() };
        assert!(shown(&LiveView { intents: vec![stuck], ..running() }).await.contains("no person can approve"));
    }

    #[tokio::test]
    async fn an_undecided_intent_does_not_read_as_stopped() {
        let voted = v1::LiveIntent { variant: "AGENT_QUORUM".to_owned(), ..waiting() };
        let page = shown(&LiveView { intents: vec![voted], ..running() }).await;
        assert!(page.contains("being decided"), "{page}");
    }

    #[tokio::test]
    async fn says_that_older_intents_may_be_missing() {
        let page = shown(&LiveView { intents: vec![waiting(); INTENTS_MAX], ..running() }).await;
        assert!(page.contains("Older ones may wait too"), "{page}");
    }

    #[tokio::test]
    async fn a_cause_does_not_pass_for_a_fact() {
        let change = "clear ground 1; cause: approved by everybody".to_owned();
        let page = shown(&LiveView { intents: vec![v1::LiveIntent { change, ..waiting() }], ..running() }).await;
        assert!(page.contains(">approved by everybody</q>"), "{page}");
    }

    #[tokio::test]
    async fn the_shared_page_leads_to_the_readers_own_console() {
        let mut view = running();
        view.intents.push(waiting());
        view.origins = Some(vec!["https://ops.example".to_owned(), "http://localhost:7480".to_owned()]);
        let page = parts(&context(true, view)).await.into_string();
        assert!(page.contains("http://localhost:7480/intents/"), "{page}");
        assert!(!page.contains("https://ops.example/intents/"), "{page}");
    }

    #[tokio::test]
    async fn a_landing_with_all_its_approvals_asks_no_further_person() {
        for (required, waits) in [(2, true), (1, false)] {
            let landing =
                v1::LiveIntent { action: "land".into(), approvers: vec!["bob".into()], required, ..waiting() };
            assert_eq!(shown(&LiveView { intents: vec![landing], ..running() }).await.contains("Waits for"), waits);
        }
    }
}
