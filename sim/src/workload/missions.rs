//! Sessions of agents that read the state and send the next command of a mission, again and again.
//!
//! Several sessions of the same agents work at the same time, as happens after an agent has lost its context. So two
//! commands can name the same last event of the mission. The journal must accept only one of them.

use std::time::Duration;

use redlatch_base::world::sleep;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;

use super::Workload;
use crate::mission_acts::NextMissionCommand;
use crate::seed::Rng;
use crate::world::World;

/// Number of sessions.
const SESSIONS: u64 = 2;
/// The longest pause of a session between two acts, in milliseconds.
const ACT_PAUSE_MS: u64 = 800;

impl Workload {
    /// Starts sessions that take this many missions to their end, one after another.
    pub fn start_missions(&self, world: &World, missions: u64) {
        for session in 1..=SESSIONS {
            world.spawn(work(self.clone(), session, missions));
        }
    }

    /// Lands a change for a mission. `None` if a step was refused.
    async fn land_for_mission(&self, proposal: RawCommand, rng: &mut Rng) -> Option<()> {
        match self.propose_until_answered(proposal).await? {
            Acceptance::Frozen(intent) => self.carry_out(intent, rng).await,
            _ => None,
        }
    }
}

async fn work(load: Workload, session: u64, missions: u64) {
    let mut rng = load.rng(&format!("mission session {session}"));
    while load.is_running() {
        sleep(Duration::from_millis(rng.between(1, ACT_PAUSE_MS))).await;
        let organism = &load.context.organism;
        let act = load.read_state(|state| organism.next_mission_command(state, missions, &mut rng));
        match act {
            Some(NextMissionCommand::Send(command)) => {
                load.propose_until_answered(command).await;
            }
            Some(NextMissionCommand::Land(proposal)) => {
                load.land_for_mission(proposal, &mut rng).await;
            }
            None => {}
        }
    }
}
