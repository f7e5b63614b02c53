//! Records of ended missions, which people read outside the journal. An operator exports
//! them, and then confirms here that they exist.
//!
//! Missions are exported in the order in which they ended. So the state needs only one number, the count of exported
//! missions, and the next export can continue from there at any later time.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{ActorKind, ClientIdentity, MissionCommand};
use redlatch_types::{MissionNumber, Refusal};

use crate::admit::ClientCommand;
use crate::authority::Authority;
use crate::client::origination;
use crate::guard::{Decision, ensure, require};
use crate::planted::Bug;

/// Confirms that people can read the records of the first `count` missions that ended.
pub(super) fn confirm(
    state: &Authority,
    command: &ClientCommand<MissionCommand>,
    subject: &ClientIdentity,
    count: u64,
) -> Decision {
    let is_operator = subject.actor_kind == ActorKind::Operator;
    require(is_operator, Refusal::Unauthorized, Bug::AnybodyRecords)?;
    let request = &command.payload;
    let missions = state.missions.as_ref().ok_or(Refusal::UnknownMission)?;
    // The command is about no single mission. So its mission number is 0, and it names the count confirmed so far.
    let is_current = (request.mission, request.event_number) == (MissionNumber(0), missions.recorded);
    ensure(is_current, Refusal::StaleHead)?;
    ensure(count > missions.recorded, Refusal::WrongState)?;
    let have_ended = count <= missions.ended();
    require(have_ended, Refusal::WrongState, Bug::RecordedEarly)?;
    let event = Event::MissionsRecorded { count, origination: origination(command, &subject.subject_id) };
    Ok((vec![event], Acceptance::MissionsRecorded { count }))
}
