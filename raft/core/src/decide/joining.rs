//! The steps by which a new node joins the roster. Persons approve all steps in one decision. The leader then submits
//! each step as an `AdvanceRoster` command, when the nodes are ready for it.
//!
//! ```text
//!   Join, activated ─▶ learner ─AdvanceRoster─▶ voter ─AdvanceRoster─▶ the replaced node has left
//! ```
//!
//! Each step changes one node, so the majorities before and after the step overlap. A step voids no intent.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{NodeSeat, Roster, RosterPayload};
use redlatch_types::{NodeId, Refusal};

use super::roster;
use crate::authority::{Authority, Governance};
use crate::guard::{Decision, governance, require};
use crate::planted::Bug;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;

/// Puts the roster `next` into force, if it results from the next step of a join that persons have approved.
pub(super) fn advance(state: &Authority, next: &Roster) -> Decision {
    let governance = governance(state)?;
    let accepted = Acceptance::RosterAdvanced(next.roster_epoch);
    if *next == governance.roster {
        return Ok((Vec::new(), accepted));
    }
    fence(state, PositiveAct::Organism)?;
    let mut nodes = governance.roster.nodes.iter();
    let is_decided = nodes.any(|node| roster_after_step(governance, node.node_id).as_ref() == Some(next));
    require(is_decided, Refusal::WrongState, Bug::UndecidedRosterStep)?;
    Ok((vec![Event::RosterChanged { roster: Box::new(next.clone()) }], accepted))
}

/// The roster after the next step of this node's joining. `None` if no step is left or possible.
pub fn roster_after_step(governance: &Governance, id: NodeId) -> Option<Roster> {
    let node = governance.roster.node(id)?;
    let joining = node.joining?;
    if node.seat == NodeSeat::Learner {
        return roster::after(governance, &RosterPayload::Promote(id));
    }
    roster::after(governance, &RosterPayload::Remove(joining.replaces?))
}
