//! `mission watch`: polls the nodes for a mission's new events, for the output of the programs that work for it, and
//! for what it waits for. It relies on the nodes' answers, and checks no receipt.
//!
//! A worker or reviewer sends the end of its program's output to the leader when it asks for work. In
//! `v1::LiveLog`, `end` has the latest bytes, and `offset` says how many bytes came before them.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::MissionNumber;
use redlatch_types::records::MissionChange;

use super::facts::{LiveMissionState, fetch_events_after, fetch_live, fetch_state};
use super::{hints, show, waiting};
use crate::answer::{MissionUpdate, MissionWait, RunLog};
use crate::client::Client;
use crate::failure::Failure;
use crate::logs;

/// Pause between two polls of the nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// While the mission's state stays the same, the sentence about what it waits for is fetched at most this often.
const WAIT_INTERVAL: Duration = Duration::from_secs(1);
/// How long the leader may take to send the logs. Views go on without them.
const LOG_TIMEOUT: Duration = Duration::from_secs(2);

/// The updates of one mission, from its first event on.
pub struct MissionWatch {
    client: Client,
    mission: MissionNumber,
    last_fetched_event: u64,
    /// How far each log is read, by the name of its service and the id of its run.
    logs: BTreeMap<(String, Vec<u8>), LogCursor>,
    pending: VecDeque<MissionUpdate>,
    wait: Option<FetchedWait>,
    is_over: bool,
}

/// The last sentence about what the mission waits for.
struct FetchedWait {
    sentence: MissionWait,
    at: Monotonic,
    /// The mission's summary at that time.
    summary: v1::LiveMission,
}

/// How far one log is read, in bytes.
#[derive(Default)]
struct LogCursor {
    /// How much of the log has been returned to the caller, or skipped.
    shown: u64,
    /// The length of the whole log at the last poll.
    received: u64,
}

impl Client {
    /// Begins to follow a mission: the given one, or else the one that works now.
    ///
    /// # Errors
    /// [`Failure`] if there is no such mission, or if no node answers.
    pub async fn watch_mission(&self, mission: Option<MissionNumber>) -> Result<MissionWatch, Failure> {
        let client = self.for_call().await?;
        let mission = show::given_or_current(&client, mission).await?;
        let last = fetch_live(&client, Some(mission)).await?.last;
        if !(1..=last).contains(&mission.0) {
            return Err(hints::not_live(mission, MissionNumber(last)));
        }
        Ok(MissionWatch {
            client,
            mission,
            last_fetched_event: 0,
            logs: BTreeMap::new(),
            pending: VecDeque::new(),
            wait: None,
            is_over: false,
        })
    }

    /// The last lines that worker and reviewers have printed in the open mission's last run. Empty if no leader answers.
    pub async fn run_logs(&self, lines_max: usize) -> Vec<RunLog> {
        let tail = |(by, log): (String, v1::LiveLog)| {
            let text = String::from_utf8_lossy(&log.end);
            let skipped = text.lines().count().saturating_sub(lines_max);
            let mut steps = logs::readable_lines(&(logs::gap_line(log.offset) + &text));
            steps.drain(..steps.len().saturating_sub(lines_max));
            let text = text.split_inclusive('\n').skip(skipped).collect();
            RunLog { by, execution_id: hex::encode(&log.id), text, steps }
        };
        match self.for_call().await {
            Ok(client) => live_logs(&client).await.into_iter().map(tail).collect(),
            Err(_) => Vec::new(),
        }
    }
}

/// The workers and reviewers that ask for work. `None` if no leader answers.
pub(super) async fn crew(client: &Client) -> Option<Vec<v1::CrewMember>> {
    Some(client.nodes.crew(LOG_TIMEOUT).await.ok()?.members)
}

async fn live_logs(client: &Client) -> Vec<(String, v1::LiveLog)> {
    let members = crew(client).await.unwrap_or_default();
    let logs = members.into_iter().filter_map(|member| Some((member.name, member.announcement?.log?)));
    logs.filter(|(_, it)| !it.end.is_empty()).collect()
}

impl MissionWatch {
    /// Waits for the next update, also through an outage. The last update has the mission's outcome, or a command that
    /// a person must run. After it, this returns `None`.
    ///
    /// # Errors
    /// [`Failure`] for an error that a retry cannot fix.
    pub async fn next(&mut self) -> Result<Option<MissionUpdate>, Failure> {
        while self.pending.is_empty() && !self.is_over {
            if self.last_fetched_event > 0 {
                world::sleep(POLL_INTERVAL).await;
            }
            match self.poll().await {
                Err(failure) if matches!(failure.code, ExitCode::Unavailable | ExitCode::Indeterminate) => {
                    world::sleep(POLL_INTERVAL).await
                }
                other => other?,
            }
        }
        Ok(self.pending.pop_front())
    }

    async fn poll(&mut self) -> Result<(), Failure> {
        let client = &self.client.for_call().await?;
        client.restart_deadline();
        let live = fetch_state(client, self.mission).await?;
        if live.as_ref().is_none_or(|live| live.summary.head > self.last_fetched_event) {
            let rules = client.in_force().await?;
            for event in fetch_events_after(client, self.mission, self.last_fetched_event).await? {
                self.last_fetched_event = event.event_number;
                self.push(|update| update.event = Some(show::event(&event, &rules)));
                if let MissionChange::Closed(packet) = &event.change {
                    self.push(|update| update.outcome = Some(packet.disposition.to_string()));
                    return Ok(());
                }
            }
        }
        // Use the state only if it matches the last fetched event. An older state could name a question that a person
        // has already answered.
        let Some(LiveMissionState { summary, state }) =
            live.filter(|live| live.summary.head == self.last_fetched_event)
        else {
            return Ok(());
        };
        if let Some(run) = &state.work.run {
            for (by, log) in live_logs(client).await.into_iter().filter(|(_, it)| it.id == run.id.0) {
                let cursor = self.logs.entry((by.clone(), log.id.clone())).or_default();
                let text = cursor.advance(&log);
                let execution_id = run.id.to_string();
                if !text.is_empty() {
                    self.push(|update| {
                        update.log = Some(RunLog { by, execution_id, steps: logs::readable_lines(&text), text })
                    });
                }
            }
        }
        // Keep the last sentence if it is recent, and the summary has not changed.
        if self.wait.as_ref().is_some_and(|last| last.summary == summary && last.at.elapsed() < WAIT_INTERVAL) {
            return Ok(());
        }
        let wait = waiting::fetch(client, &summary, &state, &client.in_force().await?).await;
        let previous = self.wait.replace(FetchedWait { sentence: wait.clone(), at: Monotonic::now(), summary });
        if previous.is_none_or(|last| last.sentence != wait) {
            self.push(|it| it.waiting = Some(wait.clone()));
        }
        if wait.command.is_some() {
            self.push(|it| it.command = wait.command);
        }
        Ok(())
    }

    fn push(&mut self, fill: impl FnOnce(&mut MissionUpdate)) {
        let mut update = MissionUpdate { mission: self.mission.id().to_string(), ..MissionUpdate::default() };
        fill(&mut update);
        self.is_over = update.outcome.is_some() || update.command.is_some();
        self.pending.push_back(update);
    }
}

impl LogCursor {
    /// Returns the new text of a log, after a notice if bytes were missed. A line without its line break is held back
    /// until the log stops growing. An incomplete JSON event is held back until it is complete.
    fn advance(&mut self, log: &v1::LiveLog) -> String {
        let total = log.offset.saturating_add(log.end.len() as u64);
        // A shorter log is a new log, because a reviewer can start again for the same run. Read it from its beginning.
        if total < self.received {
            *self = LogCursor::default();
        }
        let start = self.shown.max(log.offset);
        let fresh = usize::try_from(start - log.offset).ok().and_then(|it| log.end.get(it..)).unwrap_or_default();
        let length = if total == self.received && !logs::is_unfinished(fresh) {
            fresh.len()
        } else {
            fresh.iter().rposition(|it| *it == b'\n').map_or(0, |it| it + 1)
        };
        let gap = logs::gap_line(start - self.shown);
        self.shown = start.saturating_add(length as u64);
        self.received = total;
        gap + &String::from_utf8_lossy(&fresh[..length])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_each_line_of_a_log_once_and_names_a_gap() {
        let mut cursor = LogCursor::default();
        for (offset, end, expected) in [
            (0, "a\nb", "a\n"),
            (1, "\nbc\nd", "bc\n"),
            (1, "\nbc\nd", "d"),
            (1, "\nbc\nd", ""),
            (9, "e\n", "[3 bytes are not shown]\ne\n"),
            (0, "again\n", "again\n"),
            (6, "{\"a", ""),
            (6, "{\"a", ""),
        ] {
            let log = v1::LiveLog { id: Vec::new(), offset, end: end.into() };
            assert_eq!(cursor.advance(&log), expected);
        }
    }
}
