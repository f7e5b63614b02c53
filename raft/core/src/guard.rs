//! The result of a decision, and the small checks from which all decisions are built.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::{Refusal, SignatureScope};

use crate::authority::{Authority, Governance};
use crate::planted::Bug;

/// The events and the reply of an accepted command, or the refusal. A repeat of an earlier command has no events.
pub(crate) type Decision = Result<(Vec<Event>, Acceptance), Refusal>;

/// Refuses a command unless `holds` is true. A test can plant `bug` to switch off this check.
pub(crate) fn require(holds: bool, refusal: Refusal, bug: Bug) -> Result<(), Refusal> {
    if holds || bug.planted() { Ok(()) } else { Err(refusal) }
}

/// Refuses a command unless `holds` is true.
pub(crate) fn ensure(holds: bool, refusal: Refusal) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(refusal) }
}

/// Returns the parties and rules in force. Refuses if the journal has no genesis yet.
pub(crate) fn governance(state: &Authority) -> Result<&Governance, Refusal> {
    state.governance.as_ref().ok_or(Refusal::NoGenesis)
}

/// Refuses a record that was signed for another organism or another organism epoch.
pub(crate) fn check_scope(governance: &Governance, signed_for: &SignatureScope) -> Result<(), Refusal> {
    let is_current =
        signed_for.organism_id == governance.organism_id && signed_for.organism_epoch == governance.organism_epoch;
    ensure(is_current, Refusal::WrongOrganism)
}
