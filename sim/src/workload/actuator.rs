//! Stands in for the actuator in a world without the real parties: it carries out the stop of every latch. It also
//! signs the sentinel's acknowledgement that the stop is complete.
//!
//! ```text
//!   latched ─▶ store an attempt ─▶ prepare ─▶ claim ─▶ finish ─▶ acknowledge
//! ```
//!
//! It derives each command from the leader's applied state, and proposes it directly inside the leader, without the
//! network. If a command had no effect, the state is unchanged, so the same step is tried again.

use std::time::Duration;

use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_journal::authority::{Latch, LatchState, StopAttempt};
use redlatch_types::command::RawCommand;
use redlatch_types::limits::SAFETY_ATTEMPT_TTL_MS;

use super::Workload;
use crate::organism::{ACTUATOR, Organism};
use crate::seed::Rng;
use crate::world::World;

impl Workload {
    /// Starts to carry out the stops of this world.
    pub fn start_actuator(&self, world: &World) {
        world.spawn(run(self.clone()));
    }
}

/// Runs until the world ends, because an actuator never gives up.
async fn run(load: Workload) {
    let mut rng = load.rng("actuator");
    loop {
        sleep(Duration::from_millis(rng.between(1, 400))).await;
        let organism = &load.context.organism;
        if let Some(command) = load.read_state(|state| next_command(organism, state, &mut rng)) {
            load.propose_until_answered(command).await;
        }
    }
}

/// The next step of the oldest stop that is not acknowledged.
fn next_command(organism: &Organism, state: &Authority, rng: &mut Rng) -> Option<RawCommand> {
    let (number, latch) = state.latches.first_key_value()?;
    match (&latch.state, current_attempt(state, latch)) {
        (LatchState::Terminal(_), _) => organism.acknowledge_stop(state, *number),
        (LatchState::Committing(id), _) => Some(RawCommand::FinishSafety(*id)),
        (LatchState::Pending, None) => {
            let (nonce, key) = (rng.digest(), rng.digest());
            let attempt = organism.attempt(state, *number, nonce, key)?;
            Some(RawCommand::StoreSafetyIntent(Box::new(attempt)))
        }
        (LatchState::Pending, Some(attempt)) => match attempt.prepared {
            None => Some(organism.prepare_stop(&attempt.intent, ACTUATOR)),
            Some(id) => Some(RawCommand::ClaimSafety(id)),
        },
    }
}

/// Returns the stored attempt at this latch's stop. `None` if there is no attempt, if the attempt has expired, or if
/// its autonomy epoch has ended.
fn current_attempt<'a>(state: &Authority, latch: &'a Latch) -> Option<&'a StopAttempt> {
    let attempt = latch.attempt.as_ref()?;
    let epoch = state.governance.as_ref()?.epoch.autonomy_epoch;
    let is_in_time = state.clock.state_time < attempt.stored_at + SAFETY_ATTEMPT_TTL_MS;
    (is_in_time && attempt.intent.expected_autonomy_epoch == epoch).then_some(attempt)
}
