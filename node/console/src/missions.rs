//! The missions on the overview: which one has the slot, which ones wait, and who must act.
//!
//! ```text
//!   nodes: list ─┬─ same event as before ─▶ as before
//!                └─ else: goal, persons who can act ─▶ ListedMission ─▶ overview
//! ```
//!
//! Nothing here is proven. The page of a mission shows what a person signs.

use maud::{Markup, html};
use redlatch_proto::v1;
use redlatch_types::MissionNumber;

use super::ConsoleContext;
use super::live::LiveView;
use super::live::missions::ListedMission;
use super::page::{console_link, fact, free_text};

impl ListedMission {
    /// Whether the console's person can act now. On the shared page: whether any person can.
    pub(super) fn is_waiting(&self, context: &ConsoleContext, view: &LiveView) -> bool {
        match &view.person {
            _ if context.shows_only => self.waits_for_persons(),
            Some(person) => self.persons.contains(person),
            None => false,
        }
    }

    /// Who must act.
    fn who(&self) -> String {
        match self.summary.next.as_str() {
            "confirm" | "judge" if self.persons.is_empty() => "a person".to_owned(),
            "confirm" | "judge" => self.persons.join(", "),
            "verify" => "a runner".to_owned(),
            "wait" | "advance" => "the journal".to_owned(),
            _ => self.summary.agent.clone(),
        }
    }
}

/// What a mission waits for, in words for people.
pub(super) fn awaited(next: &str) -> &str {
    match next {
        "ready" => "a new readiness record",
        "confirm" => "the confirmation of its scope",
        "wait" => "the slot",
        "land" => "a landing",
        "claim" => "a claim of the agent",
        "verify" => "the verification of the claim",
        "judge" => "the judgement of a person",
        "advance" => "the next step",
        "resolve" => "the end of its open branches",
        "complete" => "its completion",
        other => other,
    }
}

/// Where a mission is: in the slot, in the queue, or before both.
pub(super) fn place(mission: &v1::LiveMission) -> String {
    // A draft has nothing else to prove.
    let proves_readiness = matches!(mission.next.as_str(), "claim" | "verify" | "judge");
    match mission.queue {
        _ if mission.has_slot => "in the slot".to_owned(),
        0 if proves_readiness => "proves its readiness".to_owned(),
        0 => "not confirmed".to_owned(),
        queue => format!("number {queue} in the queue"),
    }
}

/// The part of the overview about missions. Empty if there are none.
pub(super) fn section(context: &ConsoleContext, view: &LiveView) -> Markup {
    // If the whole view is old, the top of the page says so.
    let is_unknown = view.missions.is_none() && view.is_current();
    let missions = view.missions.as_deref().unwrap_or_default();
    html! {
        @if is_unknown || !missions.is_empty() {
            section aria-labelledby="missions" {
                h2 #missions { "Missions" }
                @if is_unknown {
                    p.missing { "Unknown: no node has listed them." }
                }
                @for mission in missions {
                    (listed(context, view, mission))
                }
            }
        }
    }
}

fn listed(context: &ConsoleContext, view: &LiveView, mission: &ListedMission) -> Markup {
    let summary = &mission.summary;
    let id = MissionNumber(summary.mission).id();
    let is_waiting = mission.is_waiting(context, view);
    // Another event means another question.
    let question = is_waiting.then(|| format!("{id}.{}", summary.head));
    let title = format!("Mission {id}, {}", place(summary));
    html! {
        article.intent.mine[is_waiting] data-waiting=[question] {
            h3 { (console_link(context, view, &format!("/missions/{id}"), &title)) }
            dl {
                (fact("proven", &format!("{} of {} steps", summary.proven, summary.steps)))
                (fact("waits for", awaited(&summary.next)))
                (fact("who must act", &mission.who()))
                @if !summary.stopped_by.is_empty() {
                    (fact("stopped by", &summary.stopped_by))
                }
            }
            @if !mission.goal.is_empty() {
                (free_text(&summary.agent, &[("goal", &mission.goal)]))
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::live::missions::place_in_order;
    use super::super::live::tests::running;
    use super::super::tests::context;
    use super::*;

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
        }
    }

    #[test]
    fn lists_the_slot_first_then_the_queue_then_drafts() {
        let mission = |mission, has_slot, queue| v1::LiveMission {
            mission,
            has_slot,
            queue,
            ..v1::LiveMission::default()
        };
        let mut missions = [
            mission(1, false, 0),
            mission(2, false, 2),
            mission(3, true, 0),
            mission(4, false, 1),
        ];
        missions.sort_by_key(place_in_order);
        assert_eq!(missions.map(|it| it.mission), [3, 4, 2, 1]);
    }

    #[test]
    fn tells_a_draft_that_proves_its_readiness_from_one_that_waits_for_persons() {
        let place = |next: &str| {
            place(&v1::LiveMission {
                next: next.to_owned(),
                ..v1::LiveMission::default()
            })
        };
        assert_eq!(place("verify"), "proves its readiness");
        assert_eq!(place("confirm"), "not confirmed");
    }

    #[test]
    fn says_who_must_act_and_keeps_the_goal_apart() {
        let mut view = running();
        view.missions = Some(vec![judged_by_alice()]);
        let page = section(&context(false, view.clone()), &view).into_string();
        for part in [
            "Mission m7, in the slot",
            "http://localhost:7480/missions/m7",
            "<dd>alice, bob</dd>",
            "data-waiting=\"m7.12\"",
            "&lt;b&gt;risk: low&lt;/b&gt;",
        ] {
            assert!(page.contains(part), "no {part:?} in {page}");
        }
        view.person = Some("carol".to_owned());
        let page = section(&context(false, view.clone()), &view).into_string();
        assert!(!page.contains("data-waiting"), "{page}");
    }

    #[test]
    fn an_unknown_list_does_not_look_like_an_empty_one() {
        let mut view = running();
        let shown = |view: &LiveView| section(&context(false, view.clone()), view).into_string();
        assert_eq!(shown(&view), "");
        view.missions = None;
        assert!(shown(&view).contains("Unknown"));
    }
}
