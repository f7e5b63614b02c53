//! `admissions_are_decided`: a party joins or leaves only as persons have decided, and with the key whose fingerprint
//! they saw.
//!
//! One decision about a joining node also permits two later changes of the roster: the node gets its vote, and the node
//! that it replaces leaves.

use redlatch_types::records::{NodeSeat, Roster};

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "admissions_are_decided",
    statement: "the nodes change only by a decision or by a step that it names, and an admitted key is in its enrolment",
    reason: "otherwise a leader chooses the nodes, or a proposer admits a key that no person has compared",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    for (position, subject) in &journal.admitted {
        let enrolment = subject.admission.iter().map(|admission| String::from_utf8_lossy(&admission.enrolment.0));
        if !enrolment.collect::<String>().contains(&subject.public_key.to_string()) {
            return Err(format!("the key that is admitted at {position} is not in its enrolment"));
        }
    }
    // Compare each roster with the next one.
    let later = journal.rosters.iter().skip(1);
    for ((before, _), (position, (after, is_decided))) in journal.rosters.values().zip(later) {
        let is_direct_successor = after.roster_epoch == before.roster_epoch.next();
        if is_direct_successor && !is_decided && !only_completes_joins(before, after) {
            return Err(format!("no decision names the change of the nodes at {position}"));
        }
    }
    Ok(())
}

/// Whether the change from `before` to `after` only completes joins. No node may be added. A seat may change only when
/// a joining node becomes a voter. A node may leave only if the node that replaces it is already a voter.
fn only_completes_joins(before: &Roster, after: &Roster) -> bool {
    let has_successor =
        |node| before.voters().any(|voter| voter.joining.is_some_and(|joining| joining.replaces == Some(node)));
    after.nodes.iter().all(|it| before.node(it.node_id).is_some())
        && before.nodes.iter().all(|old| match after.node(old.node_id) {
            Some(new) => new.seat == old.seat || new.seat == NodeSeat::Voter && old.joining.is_some(),
            None => has_successor(old.node_id),
        })
}
