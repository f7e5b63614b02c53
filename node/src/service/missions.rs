//! Lists the missions that have not ended, for agents, runners and people.
//!
//! The answer has no proof. The state holds only the digests of a mission's texts: callers read the texts from the
//! leaves of the mission's events, and compare them with the digests in this answer.

use redlatch_journal::Authority;
use redlatch_journal::mission::{Mission, Missions};
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::{Canonical, MissionNumber};
use tonic::Status;

use super::{NodeContext, read};

/// Summarizes all live missions. If the request names a mission, returns only that mission, with its full state.
pub(super) async fn missions<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::MissionsRequest,
) -> Result<v1::MissionsResponse, Status> {
    read::read_point(context).await?;
    let requested = request.mission.map(MissionNumber);
    Ok(context.raft.read(|state| list_missions(&state.authority, requested)))
}

fn list_missions(authority: &Authority, requested: Option<MissionNumber>) -> v1::MissionsResponse {
    let Some(missions) = &authority.missions else {
        return v1::MissionsResponse::default();
    };
    let live = missions.live.iter();
    let asked = live.filter(|(number, _)| requested.is_none_or(|it| it == **number));
    v1::MissionsResponse {
        missions: asked
            .map(|(number, mission)| v1::LiveMission {
                state: match requested {
                    Some(_) => mission.to_canonical(),
                    None => Vec::new(),
                },
                ..summary(authority, missions, *number, mission)
            })
            .collect(),
        last: missions.last.0,
        ended: missions.ended(),
        recorded: missions.recorded,
    }
}

/// Everything about a mission except its state.
fn summary(authority: &Authority, missions: &Missions, number: MissionNumber, mission: &Mission) -> v1::LiveMission {
    let next = authority.mission_next_act(number);
    let stopped_by = authority.mission_stopped_by(number);
    let queue_position = missions.queue.iter().position(|it| *it == number);
    let proven = mission.proofs.iter().flatten();
    v1::LiveMission {
        mission: number.0,
        head: mission.event_number,
        agent: mission.agent.to_string(),
        next: next.map_or("", |it| it.word()).to_owned(),
        stopped_by: stopped_by.map_or("", |it| it.code()).to_owned(),
        has_slot: missions.slot == Some(number),
        queue: queue_position.map_or(0, |before| count(before + 1)),
        steps: count(mission.proofs.len()),
        proven: count(proven.count()),
        state: Vec::new(),
    }
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}
