//! The goals whose effect is outside the journal: releases, which people decide, and routine changes, which a policy
//! decides. Each function looks at the present state, and returns the next step towards its goal.

use redlatch_journal::Authority;
use redlatch_journal::authority::Governance;
use redlatch_types::records::{
    ActionPayload, ExternalResource, GitRef, LandPayload, Mode, ResourceRef, SwapPayload, Text,
};
use redlatch_types::{Bytes, Digest};

use super::{NextStep, terms};
use crate::organism::{Organism, REPOSITORY};
use crate::policies::ROUTINE;

/// The next step towards publishing a build in the channel with this number. In FULL_AUTONOMY a release needs a grant
/// that no subject has, so the mode changes first.
pub(super) fn release(state: &Authority, governance: &Governance, number: u64) -> NextStep {
    let resource = ExternalResource {
        realm: REPOSITORY.parse().expect("a constant name is valid"),
        path: Text::lossy(&format!("channels/{number}")),
    };
    let old = current_value(state, &ResourceRef::External(resource.clone()));
    let new = object_id("build", number);
    if old == new {
        return NextStep::Done;
    }
    if governance.epoch.active_mode == Mode::FullAutonomy {
        return terms::mode(governance, Mode::PolicyAutonomous);
    }
    let swap = SwapPayload { resource, old, new };
    NextStep::Change(ActionPayload::ReleasePromote(swap))
}

/// The next step towards landing a commit on the routine branch with this number. Before that, the active mode must
/// let policies decide, and the constitution must have the clause for routine changes.
pub(super) fn routine(organism: &Organism, state: &Authority, governance: &Governance, number: u64) -> NextStep {
    let resource = GitRef {
        repository: REPOSITORY.parse().expect("a constant name is valid"),
        reference: Text::lossy(&format!("{ROUTINE}{number}")),
    };
    let old = current_value(state, &ResourceRef::GitRef(resource.clone()));
    let new = object_id("commit", number);
    if old == new {
        return NextStep::Done;
    }
    if governance.epoch.active_mode != Mode::PolicyAutonomous {
        return terms::mode(governance, Mode::PolicyAutonomous);
    }
    let clause = organism.routine_clause();
    if !governance.constitution.policy_clauses().any(|it| *it == clause) {
        return NextStep::Change(terms::amend_constitution(governance, |constitution| {
            constitution.policy.push(redlatch_types::records::PolicyEntry::Clause(clause));
        }));
    }
    NextStep::Change(ActionPayload::Land(LandPayload { resource, old, new }))
}

/// The present value of a resource. Empty if the resource does not exist.
fn current_value(state: &Authority, resource: &ResourceRef) -> Bytes {
    let record = state.resources.get(&resource.id());
    let head = record.and_then(|it| it.head.clone());
    head.unwrap_or_else(|| Bytes(Vec::new()))
}

/// Makes up the id of a build or commit. The same kind and number always give the same id.
fn object_id(kind: &str, number: u64) -> Bytes {
    let digest = Digest::of_parts(&[kind.as_bytes(), &number.to_be_bytes()]);
    Bytes(digest.0[..20].to_vec())
}
