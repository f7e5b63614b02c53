//! Reads the missions that have not ended, for the list pages and the notifications. `live.rs` calls `read` in each
//! poll, about once a second.
//!
//! A node lists only a summary of each mission. The details cost further calls, so they are reused from the previous
//! poll where possible.

use redlatch_client::answer::MissionWait;
use redlatch_client::in_force::InForce;
use redlatch_client::mission::facts::{LiveMissionState, fetch_goal, fetch_state};
use redlatch_client::mission::runs::stall;
use redlatch_client::mission::show::persons;
use redlatch_client::mission::waiting;
use redlatch_client::{Client, Failure};
use redlatch_proto::v1;
use redlatch_types::MissionNumber;
use redlatch_types::records::StallCause;

/// After this many missions, a poll fetches no more missing details. The next poll continues.
const FETCHES_MAX: usize = 16;

/// A live mission in a list.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListedMission {
    pub(crate) summary: v1::LiveMission,
    /// Empty until it was fetched.
    pub(crate) goal: String,
    /// The persons who can confirm or judge now. Empty if the mission waits for something else.
    pub(crate) persons: Vec<String>,
    /// Why the mission is stalled and needs a founder. `None` if it is not stalled.
    pub(crate) stall: Option<StallCause>,
    /// What the mission waits for. `None` until it was fetched.
    pub(crate) waiting: Option<MissionWait>,
    /// The number of the event that raised the current question. `None` if that is the mission's last event.
    pub(crate) asked_at: Option<u64>,
}

impl ListedMission {
    /// The number of the event that raised the current question. The number changes whenever the question does.
    pub(crate) fn question_event_number(&self) -> u64 {
        self.asked_at.unwrap_or(self.summary.head)
    }

    pub(crate) fn waits_for_persons(&self) -> bool {
        matches!(self.summary.next.as_str(), "confirm" | "judge" | "unready")
    }

    pub(crate) fn asks(&self, person: Option<&String>) -> bool {
        person.is_some_and(|it| self.persons.contains(it))
    }

    /// Whether persons can answer now, and everything that they need to know is fetched.
    pub(crate) fn has_question(&self) -> bool {
        self.waits_for_persons() && !self.is_incomplete()
    }

    fn is_incomplete(&self) -> bool {
        self.goal.is_empty() || (self.waits_for_persons() && self.persons.is_empty())
    }

    /// Fetches what is missing. If no node answers in time, the details stay missing until the next poll.
    async fn fetch_details(&mut self, client: &Client, rules: &InForce) {
        let number = MissionNumber(self.summary.mission);
        if self.goal.is_empty() {
            self.goal = fetch_goal(client, number).await.unwrap_or_default();
        }
        if let Ok(Some(LiveMissionState { summary, state })) = fetch_state(client, number).await {
            self.persons = persons(&summary.next, &state, rules);
            self.stall = stall(&state);
            self.asked_at = state.asked_at;
            self.waiting = Some(waiting::fetch(client, &summary, &state, rules).await);
        }
    }
}

/// The live missions: the one with the slot, then the queue, then the drafts. `known` are the missions of the previous
/// poll.
///
/// # Errors
/// [`Failure`] if no node lists them.
pub(super) async fn read(
    client: &Client,
    rules: &InForce,
    known: &[ListedMission],
) -> Result<Vec<ListedMission>, Failure> {
    let listed = client.nodes.missions(None, client.deadline()).await?;
    let mut missions = Vec::new();
    let mut fetches = 0;
    for summary in listed.missions {
        let earlier = known.iter().find(|mission| mission.summary.mission == summary.mission);
        let unchanged = earlier.filter(|mission| is_same_question(&mission.summary, &summary));
        let mut mission = ListedMission {
            goal: earlier.map_or_else(String::new, |it| it.goal.clone()),
            persons: unchanged.map_or_else(Vec::new, |it| it.persons.clone()),
            asked_at: unchanged.and_then(|it| it.asked_at),
            stall: unchanged.and_then(|it| it.stall),
            waiting: unchanged.filter(|it| it.summary == summary).and_then(|it| it.waiting.clone()),
            summary,
        };
        // Always fetch a mission that is at work. What it waits for can change without an event of the mission, for
        // example when a service fails or a landing is decided.
        let is_at_work = (mission.summary.has_slot && !mission.waits_for_persons())
            || matches!(&*mission.summary.next, "prepare" | "unready");
        let lacks_details = mission.is_incomplete() || mission.waiting.is_none();
        if is_at_work || (lacks_details && fetches < FETCHES_MAX) {
            fetches += 1;
            mission.fetch_details(client, rules).await;
        }
        missions.push(mission);
    }
    missions.sort_by_key(|it| sort_key(&it.summary));
    Ok(missions)
}

fn is_same_question(earlier: &v1::LiveMission, now: &v1::LiveMission) -> bool {
    (earlier.head, &earlier.next) == (now.head, &now.next)
}

/// Puts first the mission with the slot, then the queued missions in their order, then the drafts.
pub(crate) fn sort_key(mission: &v1::LiveMission) -> (bool, bool, u32, u64) {
    let is_draft = mission.queue == 0;
    (!mission.has_slot, is_draft, mission.queue, mission.mission)
}
