//! Short summaries of missions, for callers that need no full report: the brain, and the drill.

use futures::future::try_join_all;
use redlatch_types::records::{BranchKind, MissionAct, MissionBasis, MissionChange, MissionEventRecord};
use redlatch_types::{MissionNumber, Name, SubjectId};

use super::facts::{LiveMissionState, act, fetch_ended, fetch_live, fetch_state};
use super::hints;
use crate::client::Client;
use crate::failure::{Failure, refused};

/// Who works in a mission, and how far it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissionOutline {
    /// The mission.
    pub number: MissionNumber,
    /// The agent that does the work. If that agent is a worker, the agent on whose behalf it works follows.
    pub agents: Vec<SubjectId>,
    /// Every repository, host and exporter that it may use.
    pub places: Vec<Name>,
    /// Its position, in one line.
    pub position: String,
    /// State time of its end. `None` for a live mission.
    pub ended_at: Option<u64>,
    /// The notes that an ended mission has left for the next one with a person's approval.
    pub carry_forward: Option<CarryForwardNotes>,
}

/// Notes that one mission leaves for the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarryForwardNotes {
    /// The repository or host that they are about.
    pub place: Name,
    /// The notes.
    pub text: String,
}

/// The live missions, as one node shows them.
pub struct LiveOutlines {
    /// The mission with the slot comes first.
    pub missions: Vec<MissionOutline>,
    /// How many missions have ended.
    pub ended_count: u64,
}

impl Client {
    /// The outlines of the live missions.
    pub async fn live_outlines(&self) -> Result<LiveOutlines, Failure> {
        let mut listed = fetch_live(self, None).await?;
        listed.missions.sort_by_key(|it| !it.has_slot);
        let numbers = listed.missions.iter().map(|it| MissionNumber(it.mission));
        // The calls run at the same time, so each call gets its own client with all of the remaining time.
        let clients = Vec::from_iter(numbers.map(|number| (self.with_deadline(self.left()), number)));
        let states = try_join_all(clients.iter().map(|(client, number)| fetch_state(client, *number)));
        let live = states.await?.into_iter().flatten();
        let outlines = live.map(|LiveMissionState { summary, state }| MissionOutline {
            number: MissionNumber(summary.mission),
            position: hints::position(&summary, &state),
            agents: [state.agent].into_iter().chain(state.work.principal).collect(),
            places: state.scope.places,
            ended_at: None,
            carry_forward: None,
        });
        Ok(LiveOutlines { missions: outlines.collect(), ended_count: listed.ended })
    }

    /// A live mission that this subject has proposed, as one node shows it.
    pub(crate) async fn live_mission_proposed_by(&self, subject: &SubjectId) -> Result<Option<MissionNumber>, Failure> {
        for listed in fetch_live(self, None).await?.missions {
            let number = MissionNumber(listed.mission);
            if fetch_state(self, number).await?.is_some_and(|live| live.state.proposer == *subject) {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    /// The outline of the mission that was the `end_number`th to end. It is made only from events with valid receipts.
    ///
    /// # Errors
    /// [`Failure`] if no node proves its events.
    pub async fn ended_outline(&self, end_number: u64) -> Result<MissionOutline, Failure> {
        let events = fetch_ended(self, end_number).await?;
        let changes = [events.first(), events.last()].map(|found| found.map(|event| (event.mission, &event.change)));
        let [Some((number, MissionChange::Drafted(scope))), Some((_, MissionChange::Closed(packet)))] = changes else {
            return Err(refused(redlatch_types::Refusal::UnknownMission));
        };
        Ok(MissionOutline {
            number,
            agents: vec![scope.first_agent.clone()],
            places: scope.places.clone(),
            position: format!("{} has ended: {}", number.id(), packet.disposition),
            ended_at: Some(packet.ended_at),
            carry_forward: approved_carry_forward(&events),
        })
    }
}

/// The mission's last carry-forward. `None` unless a person has approved it.
///
/// A carry-forward is a branch that a person judges. It counts as approved if, after the branch was opened, the first
/// event that decides or changes the mission's position is a person's yes.
pub fn approved_carry_forward(events: &[MissionEventRecord]) -> Option<CarryForwardNotes> {
    let opened = events.iter().rposition(|event| match &event.change {
        MissionChange::BranchOpened { branch, .. } => branch.kind == BranchKind::CarryForward,
        _ => false,
    })?;
    let keeps_position = |event: &&MissionEventRecord| match &event.change {
        MissionChange::BranchOpened { branch, .. } => !branch.is_blocking,
        MissionChange::Proven { .. }
        | MissionChange::Declined(_)
        | MissionChange::Advanced { .. }
        | MissionChange::BranchEntered { .. }
        | MissionChange::BranchParked { .. }
        | MissionChange::BranchUnblocked { .. }
        | MissionChange::ProofVoided(_)
        | MissionChange::Distrusted(_)
        | MissionChange::Closing { .. }
        | MissionChange::Repeated { .. } => false,
        _ => true,
    };
    let position_events = Vec::from_iter(events[opened + 1..].iter().filter(|it| !keeps_position(it)));
    let is_distrust = |event: &&MissionEventRecord| matches!(event.change, MissionChange::Distrusted(_));
    // If a stop has voided an answer, a `Distrusted` event directly follows that answer in the list. Skip each such
    // pair.
    let next = position_events.chunks(2).find(|pair| !pair.iter().any(is_distrust))?.first()?;
    let is_approved = matches!((&next.change, &next.basis), (MissionChange::Proven { .. }, MissionBasis::Answer(_)));
    if !is_approved {
        return None;
    }
    match act(&events[opened])? {
        MissionAct::Branch(branch) => {
            Some(CarryForwardNotes { place: branch.contract.place, text: branch.contract.task?.to_string() })
        }
        _ => None,
    }
}
