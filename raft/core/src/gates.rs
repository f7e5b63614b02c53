//! The journal's rules about git gates: their reports, the landings that they can perform, and the adoption of a ref
//! that has moved without permission.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{FORGE_LEVEL, MOVED_REFS_MAX};
use redlatch_types::records::{ActionProposal, ActorKind, FENCES, GateReport, GitRef, LandPayload, RollbackPlan};
use redlatch_types::{Bytes, Digest, Name, Refusal, Signed};

use crate::authority::{Authority, EffectStage, Governance, TransactionStage};
use crate::guard::{Decision, check_scope, ensure, governance, require};
use crate::planted::Bug;

impl Authority {
    /// Whether the gate of a repository has reported that it is a relay.
    pub fn is_relayed(&self, repository: &Name) -> bool {
        self.gates.get(repository).is_some_and(|it| it.is_relay)
    }

    /// Whether the gate may be moving a ref: a claim has no outcome, or a rollback is neither done nor reset.
    pub fn is_moving(&self, reference: &GitRef) -> bool {
        let id = reference.id();
        let reserving = self.resources.get(&id).and_then(|resource| self.transactions.get(&resource.reserved_by?));
        let is_claimed = reserving.is_some_and(|transaction| {
            matches!(
                transaction.stage,
                TransactionStage::Committed { effect: EffectStage::Claimed { .. } | EffectStage::Unknown, .. }
            )
        });
        is_claimed
            || self
                .rollbacks
                .values()
                .any(|rollback| !rollback.is_done() && rollback.order.resource.git_ref() == Some(reference))
    }
}

/// Records a gate's report, which must name the digest of the previous one. This permits nothing, so no RED stops it.
pub(crate) fn report(state: &Authority, signed: &Signed<GateReport>) -> Decision {
    let governance = governance(state)?;
    let report = signed.record();
    check_scope(governance, signed.scope())?;
    let gate = governance.subject_by_key(signed.key()).filter(|it| it.actor_kind == ActorKind::Gate);
    let refs_are_in_repository = report.moved.iter().all(|moved| moved.resource.repository == report.repository);
    ensure(
        refs_are_in_repository && gate.is_some_and(|gate| gate.scopes.contains(&report.repository)),
        Refusal::Unauthorized,
    )?;
    let is_small = report.moved.len() <= MOVED_REFS_MAX
        && report.moved.iter().all(|moved| is_tip_id(&moved.old) && is_tip_id(&moved.new));
    ensure(is_small, Refusal::LimitExceeded)?;
    let last = state.gates.get(&report.repository);
    let accepted = Acceptance::GateReported { report_digest: report.digest() };
    if last == Some(report) {
        return Ok((Vec::new(), accepted));
    }
    ensure(report.previous_digest == last.map_or(Digest::ZERO, GateReport::digest), Refusal::StaleHead)?;
    Ok((vec![Event::GateReported { report: Box::new(report.clone()), envelope: signed.envelope().clone() }], accepted))
}

/// Whether the id is SHA-1, SHA-256, or empty for a ref that does not exist.
fn is_tip_id(id: &Bytes) -> bool {
    matches!(id.0.len(), 0 | 20 | 32)
}

/// Refuses a landing that moves an existing tag, or that targets one of a relay's helper branches (`FENCES`). Also
/// refuses a rollback plan or a pull request that the repository's gate cannot handle. FREEZE calls this.
pub(crate) fn check_landing(
    state: &Authority,
    governance: &Governance,
    proposal: &ActionProposal,
) -> Result<(), Refusal> {
    let Some(land) = proposal.payload.land() else {
        return ensure(
            proposal.pull_request.is_none() && proposal.rollback != RollbackPlan::Revert,
            Refusal::NotSupported,
        );
    };
    if governance.feature_level < FORGE_LEVEL {
        return Ok(());
    }
    let branch = &land.resource;
    let is_tag = land.resource.is_tag();
    ensure(!branch.reference.as_str().starts_with(FENCES), Refusal::UnlandableCandidate)?;
    require(!is_tag || land.old.0.is_empty(), Refusal::UnlandableCandidate, Bug::TagsMove)?;
    let is_relayed = state.is_relayed(&branch.repository);
    let is_rollback_possible = match proposal.rollback {
        RollbackPlan::MoveRefBack => !is_tag && !is_relayed,
        RollbackPlan::Revert => !is_tag && is_relayed,
        RollbackPlan::FreezeRef => true,
    };
    let pull_request_fits = proposal
        .pull_request
        .as_ref()
        .is_none_or(|pull_request| is_relayed && pull_request.head.0.len() == land.new.0.len());
    ensure(is_rollback_possible && pull_request_fits, Refusal::NotSupported)
}

/// Checks that an adoption begins at the tip that the journal has recorded, and that the gate is not moving the ref.
pub(crate) fn check_adoption(state: &Authority, moved: &LandPayload) -> Result<(), Refusal> {
    ensure(moved.old != moved.new && is_tip_id(&moved.new), Refusal::UnlandableCandidate)?;
    require(state.tip_of(&moved.resource) == Some(&moved.old), Refusal::StaleHead, Bug::AnyHeadAdopted)?;
    ensure(!state.is_moving(&moved.resource), Refusal::ResourceReserved)
}

/// Stores a report.
pub(crate) fn reported(state: &mut Authority, report: &GateReport) {
    state.gates.insert(report.repository.clone(), report.clone());
}

/// Gives a ref its adopted tip.
pub(crate) fn adopted(state: &mut Authority, moved: &LandPayload) {
    crate::heads::moved(state, &moved.resource.id(), &moved.new);
    // The adopted tip may lack any earlier landing, so no request may take one as its parent.
    if state.feature_level() >= redlatch_types::limits::STOP_LEVEL {
        state.rewritten.retain(|it| it.branch != moved.resource);
    }
}
