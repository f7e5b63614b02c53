//! Derives the events of missions that need no command. `consequences` finds those that follow from another event, and
//! `due` finds those that follow from the state. Both run when a node applies commands, and again in a replay.
//!
//! ```text
//!   outcome of a landing ─▶ proof          proof, and no RED ─▶ next step, or back from a branch
//!   order of a rollback  ─▶ proof is void, blocking branch
//!                                          slot is free, and no RED ─▶ oldest ready mission opens
//! ```

use redlatch_types::event::Event;
use redlatch_types::records::{
    BranchKind, ContractSummary, MissionBasis, MissionChange, MissionEventRecord, OpenBranch, ProofMethod,
    RollbackOrder, StepPhase, StepTerms,
};
use redlatch_types::{MissionNumber, Name, TransactionId};

use super::decide::{check_may_step, end_after_cleanup};
use super::distrust::StoppedSigner;
use super::{Mission, distrust, is_in_flight, mission_of, tips_digest, work};
use crate::authority::{Authority, EffectStage, TransactionStage};
use crate::planted::Bug;

/// The events that follow from `event`, which `state` already contains.
pub(crate) fn consequences(state: &Authority, event: &Event) -> Vec<Event> {
    if state.missions.is_none() {
        return Vec::new();
    }
    match event {
        Event::EffectReported { transaction_id: id, .. } | Event::EffectResolved { transaction_id: id, .. } => {
            landed(state, id).into_iter().collect()
        }
        Event::RollbackOrdered { order } => undone(state, order).unwrap_or_default(),
        Event::Bootstrapped { .. }
        | Event::Ticked { .. }
        | Event::QuorumKeyActivated { .. }
        | Event::Frozen { .. }
        | Event::Authorized { .. }
        | Event::Prepared { .. }
        | Event::Committed { .. }
        | Event::Aborted { .. }
        | Event::Withdrawn { .. }
        | Event::EffectClaimed { .. }
        | Event::EffectWithheld { .. }
        | Event::RedLatched { .. }
        | Event::RedChained { .. }
        | Event::GrantRevoked { .. }
        | Event::GrantDemoted { .. }
        | Event::SafetyIntentStored { .. }
        | Event::SafetyPrepared { .. }
        | Event::LatchCommitting { .. }
        | Event::SafetyCommitted { .. }
        | Event::EpochPublished { .. }
        | Event::SafetyTerminal { .. }
        | Event::OutboxAcknowledged { .. }
        | Event::Refused { .. }
        | Event::StateRoot { .. }
        | Event::ChallengeIssued { .. }
        | Event::Activated { .. }
        | Event::ConstitutionAmended { .. }
        | Event::GrantGiven { .. }
        | Event::SubjectChanged { .. }
        | Event::HumanKeyChanged { .. }
        | Event::RosterChanged { .. }
        | Event::QuorumKeyVoided { .. }
        | Event::StopsReset { .. }
        | Event::RootActed { .. }
        | Event::FeatureLevelRaised { .. }
        | Event::NodeRejoined { .. }
        | Event::StopPathProven { .. }
        | Event::BootCounted { .. }
        | Event::ApprovalRecorded { .. }
        | Event::DeclineRecorded { .. }
        | Event::Declined { .. }
        | Event::Mission { .. }
        | Event::Voided { .. }
        | Event::RepositoryAdded { .. }
        | Event::CheckRequested { .. }
        | Event::CheckReported { .. }
        | Event::GateReported { .. }
        | Event::Queue { .. }
        | Event::Evidence { .. }
        | Event::HeadAdopted { .. }
        | Event::MissionsRecorded { .. } => Vec::new(),
    }
}

/// Returns the next event of a mission that follows from the state, or `None` if no event is due. While a RED stops a
/// mission, only events that record, void or end something can be due.
///
/// The statements of stopped parties are voided first. Then the mission in the slot goes on. If the slot is free, the
/// next mission in the queue opens.
pub(crate) fn due(state: &Authority) -> Option<Event> {
    let missions = state.missions.as_ref()?;
    if let Some(StoppedSigner { number, mission, party }) = distrust::due(state) {
        return Some(event_after(number, mission.event_number, MissionChange::Distrusted(party.clone())));
    }
    let may_step = |number: MissionNumber, mission: &Mission| check_may_step(state, number, &mission.agent).is_ok();
    if let Some(number) = missions.slot
        && !Bug::SlotTakenTwice.planted()
    {
        let mission = missions.live.get(&number)?;
        let outcome = work::next_outcome(state, number).or_else(|| repetition(mission));
        if let Some(change) = outcome.or_else(|| end_after_cleanup(state, number)) {
            return Some(event_after(number, mission.event_number, change));
        }
        let Some(change) = next_step(state, mission) else {
            return work::next_start(state, number).map(|change| event_after(number, mission.event_number, change));
        };
        return may_step(number, mission).then(|| event_after(number, mission.event_number, change));
    }
    let (number, mission) = next_in_queue(state)?;
    let is_prepared = mission.awaited_workers().is_empty() || Bug::OpensUnprepared.planted();
    is_prepared.then(|| event_after(number, mission.event_number, MissionChange::Opened))
}

/// The mission that gets the slot next: the oldest in the queue that is still ready, has an enrolled agent, and may
/// make a step now.
pub(super) fn next_in_queue(state: &Authority) -> Option<(MissionNumber, &Mission)> {
    let missions = state.missions.as_ref()?;
    let now = state.clock.state_time;
    let queued = missions.queue.iter();
    let mut queued = queued.filter_map(|number| Some((*number, missions.live.get(number)?)));
    let governance = state.governance.as_ref()?;
    queued.find(|(number, mission)| {
        let readiness = mission.readiness.as_ref();
        let is_ready = readiness.is_some_and(|it| now < it.expires_at);
        // A revoked agent would keep the slot without any work.
        let has_agent = governance.enrolled(&mission.agent).is_some();
        is_ready && has_agent && check_may_step(state, *number, &mission.agent).is_ok()
    })
}

/// Builds the mission's event that follows the event number `last`, with the journal itself as its cause.
fn event_after(mission: MissionNumber, last: u64, change: MissionChange) -> Event {
    Event::Mission {
        record: Box::new(MissionEventRecord { mission, event_number: last + 1, change, basis: MissionBasis::Journal }),
    }
}

/// Returns the change that goes back to a step whose command has passed, but not on the landed commit. This change only
/// takes a proof away, so no RED stops it.
fn repetition(mission: &Mission) -> Option<MissionChange> {
    let stale = mission.stale_step()?;
    // Go back only to a step before the current one, so that steps are repeated one after the other. The path must hold
    // only the step, so an active branch ends first.
    let is_before_current = mission.current_step().is_none_or(|it| stale.step < it as u64);
    (is_before_current && mission.path.len() == 1)
        .then_some(MissionChange::Repeated { step: stale.step, candidate: stale.landed })
}

/// Returns the change that leaves the current position, once the position is proven or its branch is unblocked.
fn next_step(state: &Authority, mission: &Mission) -> Option<MissionChange> {
    let position = mission.path.last()?;
    if !mission.may_leave(position) && !Bug::StepUnproven.planted() {
        return None;
    }
    // After a branch, the interrupted position starts a new attempt if it is unproven and one of the mission's refs has
    // moved. But a landing in flight keeps the old attempt, because its outcome belongs to that attempt.
    let interrupted = mission.path.iter().rev().nth(1);
    let restarts = interrupted.is_some_and(|position| {
        let has_landing_in_flight = position.landing.is_some_and(|intent| is_in_flight(state, &intent));
        position.proof.is_none() && !has_landing_in_flight && position.tips != Some(tips_digest(state, mission))
    });
    Some(MissionChange::Advanced { restarts: restarts && !Bug::MovedHeadUnseen.planted() })
}

/// Returns the `Landed` event if the transaction has taken effect, and is the landing that a position waits for.
fn landed(state: &Authority, id: &TransactionId) -> Option<Event> {
    let transaction = state.transactions.get(id)?;
    let TransactionStage::Committed { marker, effect: EffectStage::Done(_) } = &transaction.stage else {
        return None;
    };
    let digest = marker.intent_digest;
    let (number, mission) = mission_of(state, &state.intents.get(&digest)?.intent)?;
    let mut positions = mission.path.iter();
    let is_awaited = positions.any(|position| position.landing == Some(digest) && position.proof.is_none());
    is_awaited.then(|| event_after(number, mission.event_number, MissionChange::Landed(digest)))
}

/// Returns the events for a landing that a stop undoes. They void the landing's proof, and open a blocking branch,
/// which a person must answer. `None` unless the landing belongs to the mission in the slot.
fn undone(state: &Authority, order: &RollbackOrder) -> Option<Vec<Event>> {
    let live = state.intents.get(&order.intent_digest)?;
    let (number, mission) = mission_of(state, &live.intent)?;
    if state.mission_in_slot() != Some(number) {
        return None;
    }
    let voided = MissionChange::ProofVoided(order.intent_digest);
    let mut events = vec![event_after(number, mission.event_number, voided)];
    let cause = Name::new(&format!("undone-{}", order.latch_epoch)).ok()?;
    let mut branches = mission.branches.values();
    // No second branch opens while an `Undone` branch still blocks the work, or is open for the same stop.
    let has_undone_branch =
        branches.any(|branch| branch.kind == BranchKind::Undone && (branch.is_blocking || branch.cause == cause));
    if !has_undone_branch {
        let branch = OpenBranch {
            number: mission.last_branch + 1,
            kind: BranchKind::Undone,
            is_blocking: true,
            cause,
            contract: ContractSummary {
                digest: order.digest(),
                phase: StepPhase::Work,
                method: ProofMethod::Judgement,
                landing: None,
                terms: StepTerms::default(),
            },
            amount: 0,
        };
        let opened = MissionChange::BranchOpened { branch: Box::new(branch), tips: tips_digest(state, mission) };
        events.push(event_after(number, mission.event_number + 1, opened));
    }
    Some(events)
}
