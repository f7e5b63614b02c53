//! Records the number of each verifier's last boot, because a verifier's disk may be restored to an earlier state.
//!
//! A restored disk counts its boots from the earlier state again. So its next boot gets a number
//! that the journal already knows, and the journal refuses the boot.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::BootClaim;
use redlatch_types::{Refusal, Signed};

use crate::authority::Authority;
use crate::guard::{Decision, check_scope, governance, require};
use crate::planted::Bug;

/// Records a boot if its number (`generation`) is above the last number of the same vote key. A verifier that replaces
/// another verifier has its own key, and so its own numbers. The journal accepts one boot for each verifier and
/// tick, so that no verifier can fill the journal.
pub(super) fn count(state: &Authority, claim: &Signed<BootClaim>) -> Decision {
    let governance = governance(state)?;
    check_scope(governance, claim.scope())?;
    let record = claim.record();
    governance
        .roster
        .verifier_by_vote_key(claim.key())
        .filter(|verifier| verifier.verifier_id == record.verifier_id)
        .ok_or(Refusal::Unauthorized)?;
    let accepted = Acceptance::BootCounted { boot: record.generation };
    if let Some(last) = state.boots.get(claim.key()) {
        let is_repeat = (last.generation, last.boot) == (record.generation, record.boot);
        if is_repeat {
            return Ok((Vec::new(), accepted));
        }
        let newer = record.generation > last.generation;
        require(newer, Refusal::RolledBack, Bug::OlderBootCounted)?;
        if last.tick == state.clock.tick {
            return Err(Refusal::TooEarly);
        }
    }
    let event = Event::BootCounted { claim: Box::new(record.clone()), envelope: claim.envelope().clone() };
    Ok((vec![event], accepted))
}
