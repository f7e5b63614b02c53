//! The proof test of the stop path. [`crate::stops::fence`] refuses positive commands while the proof is too old.
//!
//! The stop path is the way of a RED from the sentinel through the actuator and its disk into the
//! journal. The sentinel sends a test pulse along this path. The pulse changes only the time at
//! which the stop path was last proven.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{PulseConfirmation, TestPulse};
use redlatch_types::{Refusal, Signed};

use crate::authority::Authority;
use crate::decide::check_signer;
use crate::guard::{Decision, governance};

/// Records a proof of the stop path. The sentinel signs `pulse`, and the actuator signs in `heard` that it has received
/// that pulse.
pub(crate) fn prove(state: &Authority, pulse: &Signed<TestPulse>, heard: &Signed<PulseConfirmation>) -> Decision {
    let governance = governance(state)?;
    check_signer(governance, pulse, &governance.roster.sentinel.key)?;
    check_signer(governance, heard, &governance.roster.actuator.key)?;
    if heard.record().pulse_digest != pulse.digest() {
        return Err(Refusal::CandidateMismatch);
    }
    let as_of = pulse.record().state_time;
    let now = state.clock.state_time;
    let accepted = Acceptance::StopPathProven { proven_until: as_of };
    // Accept a repeat of the last pulse. The time 0 is not a repeat: in the state it means that the stop path was never
    // proven, so no pulse may have it.
    if as_of == state.stop_path_proven_at && as_of > 0 {
        return Ok((Vec::new(), accepted));
    }
    // An earlier pulse than the last one proves nothing new. A later state time than the journal's
    // cannot be genuine.
    if as_of < state.stop_path_proven_at.max(1) || as_of > now {
        return Err(Refusal::TimeStale);
    }
    let pulse = pulse.envelope().clone();
    let heard = heard.envelope().clone();
    let event = Event::StopPathProven { pulse_time: as_of, recorded_at: now, pulse, confirmation: heard };
    Ok((vec![event], accepted))
}
