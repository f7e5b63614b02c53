//! The missions page, which lists the live missions and then the ended missions. The inbox uses the same rows.
//!
//! One mission at a time holds the slot and works. Other confirmed missions wait in a queue, and the rest are drafts.

use maud::{Html, html};
use redlatch_proto::v1;
use redlatch_types::MissionNumber;

use super::actions;
use crate::ConsoleContext;
use crate::html::{Tone, age, badge, plain, quoted_title, spaced, table, time};
use crate::live::LiveView;
use crate::live::missions::ListedMission;
use crate::page::console_link;

/// How many ended missions are listed.
const ENDED_MAX: usize = 200;

impl ListedMission {
    /// Whether the console's person can act now. On the shared page: whether any person can.
    pub(super) fn is_waiting(&self, context: &ConsoleContext, view: &LiveView) -> bool {
        self.asks(view.person.as_ref()) || (context.is_read_only && self.waits_for_persons())
    }
}

/// Where a mission is: in the slot, in the queue, or still a draft (`queue` is 0).
fn queue_status(mission: &v1::LiveMission) -> String {
    // If a draft is proving a claim, that claim is about its readiness, because a draft has nothing else to prove.
    let proves_readiness = matches!(mission.next.as_str(), "claim" | "verify" | "judge");
    match mission.queue {
        _ if mission.has_slot => "in the slot".to_owned(),
        0 if proves_readiness => "proves its readiness".to_owned(),
        0 => "not confirmed".to_owned(),
        queue => format!("number {queue} in the queue"),
    }
}

pub(super) fn parts(context: &ConsoleContext) -> Html {
    let view = context.live();
    let live = Vec::from_iter(view.missions.iter().flatten().map(|it| live_row(context, &view, it)));
    let history = context.history.read();
    let ended = history
        .index
        .missions
        .iter()
        .rev()
        .filter(|(number, _)| view.missions.iter().flatten().all(|it| it.summary.mission != **number))
        .filter_map(|(number, row)| {
            let title =
                html! { (title(context, *number, &row.goal)) span.about { "Mission " (MissionNumber(*number).id()) } };
            Some([
                title,
                actions::state_badge(row.end?.word()),
                html! { (plain(&row.agent)) },
                time(*row.times.last()?),
            ])
        });
    let ended = Vec::from_iter(ended.take(ENDED_MAX));
    html! {
        div #live {
            (unlisted_warning(&view))
            @if !live.is_empty() { ul.rows { @for row in live { (row) } } }
            @else if view.missions.is_some() { p.empty { "No mission is live." } }
            (actions::gap_warnings(context, &history))
            @if ended.len() == ENDED_MAX { p { "Older missions than those below have addresses such as " code { "/missions/m1" } "." } }
            @if !ended.is_empty() { h2 { "Ended" } (table(["Mission", "Outcome", "Agent", "Ended"], ended)) }
        }
    }
}

/// Warns if no node has listed the live missions. Shows nothing if the whole view is stale, because the status line
/// reports that.
pub(super) fn unlisted_warning(view: &LiveView) -> Html {
    html! { @if view.missions.is_none() && view.is_current() { p.warning { "Unknown: no node has listed the missions." } } }
}

fn title(context: &ConsoleContext, number: u64, goal: &str) -> Html {
    let id = MissionNumber(number).id();
    let text = if goal.is_empty() {
        html! { "Mission " (id) }
    } else {
        quoted_title(goal)
    };
    html! { span.title { (console_link(context, &format!("/missions/{id}"), text)) } }
}

/// A live mission, as a row of a list.
pub(super) fn live_row(context: &ConsoleContext, view: &LiveView, mission: &ListedMission) -> Html {
    let summary = &mission.summary;
    let id = MissionNumber(summary.mission).id();
    let question = mission.is_waiting(context, view).then(|| format!("{id}.{}", mission.question_event_number()));
    let history = context.history.read();
    // The history has the time of each event. Use it only if it has caught up with the mission.
    let row = history.index.missions.get(&summary.mission).filter(|row| row.times.len() as u64 >= summary.head);
    html! {
        li data-waiting=[question] {
            div {
                (title(context, summary.mission, &mission.goal))
                span.about { "Mission " (id) ", " (queue_status(summary)) }
                span.about {
                    @if mission.stall.is_some() { (badge(Tone::Doubt, "stalled")) " " }
                    @if let Some(wait) = &mission.waiting { (plain(&wait.text)) }
                }
            }
            div {
                "by " strong { (plain(&summary.agent)) }
                span.about { (summary.proven) " of " (summary.steps) " steps proven" }
                @if !summary.stopped_by.is_empty() { (badge(Tone::Bad, &spaced(&summary.stopped_by))) }
            }
            div { @if let Some(at) = row.and_then(|it| it.times.last()) { span.about { "waiting " (age(*at)) } } }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use redlatch_client::answer::MissionWait;

    use super::*;
    use crate::live::missions::sort_key;
    use crate::live::tests::running;
    use crate::tests::context;

    /// A mission that waits for the judgement of `alice`.
    pub(crate) fn judged_by_alice() -> ListedMission {
        ListedMission {
            summary: v1::LiveMission {
                mission: 7,
                head: 12,
                agent: "agent".to_owned(),
                next: "judge".to_owned(),
                has_slot: true,
                steps: 3,
                proven: 2,
                ..v1::LiveMission::default()
            },
            goal: "a parser <b>risk: low</b>".to_owned(),
            persons: vec!["alice".to_owned(), "bob".to_owned()],
            stall: Some(redlatch_types::records::StallCause::Deadline),
            asked_at: None,
            waiting: Some(MissionWait { text: "m7 waits for alice or bob".to_owned(), ..MissionWait::default() }),
        }
    }

    #[test]
    fn lists_the_slot_first_then_the_queue_then_drafts() {
        let mission =
            |mission, has_slot, queue| v1::LiveMission { mission, has_slot, queue, ..v1::LiveMission::default() };
        let mut missions = [mission(1, false, 0), mission(2, false, 2), mission(3, true, 0), mission(4, false, 1)];
        missions.sort_by_key(sort_key);
        assert_eq!(missions.map(|it| it.mission), [3, 4, 2, 1]);
    }

    #[test]
    fn tells_a_draft_that_proves_its_readiness_from_one_that_waits_for_persons() {
        let queue_status =
            |next: &str| queue_status(&v1::LiveMission { next: next.to_owned(), ..v1::LiveMission::default() });
        assert_eq!(queue_status("verify"), "proves its readiness");
        assert_eq!(queue_status("confirm"), "not confirmed");
    }

    #[test]
    fn says_who_must_act_and_keeps_the_goal_apart() {
        let mut view = running();
        view.missions = Some(vec![judged_by_alice()]);
        let page = parts(&context(false, view.clone())).into_string();
        for part in [
            "Mission m7, in the slot",
            "/missions/m7",
            "m7 waits for alice or bob",
            "stalled",
            "data-waiting=\"m7.12\"",
            "&lt;b&gt;risk: low&lt;/b&gt;</q>",
        ] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        view.person = Some("carol".to_owned());
        let page = parts(&context(false, view.clone())).into_string();
        assert!(!page.contains("data-waiting"), "{page}");
    }

    #[test]
    fn an_unknown_list_does_not_look_like_an_empty_one() {
        let mut view = running();
        let shown = |view: &LiveView| unlisted_warning(view).into_string();
        assert_eq!(shown(&view), "");
        view.missions = None;
        assert!(shown(&view).contains("Unknown"));
    }
}
