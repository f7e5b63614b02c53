//! Applies the events of missions. Checks nothing and cannot fail, like [`crate::evolve()`].
//!
//! [`crate::mission`] explains the slot, the path and its positions.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::{Acceptance, Origination};
use redlatch_types::limits::{CLOSING_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{
    MissionBasis, MissionChange, MissionDisposition, MissionEnd, MissionEventRecord, MissionScope, OpenBranch,
    ProofMethod, StepPhase,
};
use redlatch_types::{Digest, IntentDigest, MissionNumber, Name, SubjectId};

use super::{
    AgentClaim, Mission, MissionDelivery, MissionPosition, MissionWork, Missions, PendingClose, StoredReadiness,
    delivery, distrust, mission_of, step_key, work,
};
use crate::authority::Authority;
use crate::planted::Bug;
use crate::updates::{end_intent, raise_counter, store_first_outcome};

/// Records that people can read the records of `count` ended missions.
pub(crate) fn records_confirmed(state: &mut Authority, count: u64, origin: &Origination) {
    store_first_outcome(state, origin, Acceptance::MissionsRecorded { count });
    state.missions.get_or_insert_default().recorded = count;
}

/// Applies an event of a mission.
pub(crate) fn changed(state: &mut Authority, event: &MissionEventRecord) {
    let number = event.mission;
    match &event.basis {
        MissionBasis::Command(origin) => {
            store_first_outcome(
                state,
                origin,
                Acceptance::Mission { mission: number, event_number: event.event_number },
            );
        }
        MissionBasis::Answer(answer) => raise_counter(state, &answer.assertion),
        MissionBasis::Journal | MissionBasis::Evidence(_) => {}
    }
    delivery::update(state, event);
    work::update(state, event);
    if event.change.is_positive() {
        // The mission may make no further step in this Raft entry.
        state.stepped.insert(step_key(number));
    }
    if let MissionChange::Closed(end) = &event.change {
        return closed(state, number, end);
    }
    if let MissionChange::Closing { ended_intents: intents, .. } = &event.change {
        intents.iter().for_each(|it| end_intent(state, it));
    }
    let keeps_question = state.feature_level() >= CLOSING_LEVEL
        && (event.change.keeps_question() || Bug::AnswerOutlivesQuestion.planted());
    let level = state.feature_level();
    let missions = state.missions.get_or_insert_default();
    schedule(missions, event, level);
    if let Some(mission) = missions.live.get_mut(&number) {
        // If the event does not change what persons are asked, an answer that names an earlier event stays valid.
        mission.asked_at = keeps_question.then(|| mission.question_event_number());
        mission.event_number = event.event_number;
        change(mission, &event.change);
        if let MissionBasis::Evidence(reading) = &event.basis {
            mission.used.insert(reading.contract.place.clone());
        }
    }
    distrust::update(state, event);
    super::preparation::update(state, event);
    work::start_clocks(state, number);
}

/// Adds a new mission, or moves a mission into the queue, out of it, or into the slot.
fn schedule(missions: &mut Missions, event: &MissionEventRecord, level: u64) {
    let number = event.mission;
    match &event.change {
        MissionChange::Drafted(scope) => {
            missions.last = number;
            if let MissionBasis::Command(origin) = &event.basis {
                let mission = drafted(scope, &origin.subject_id, level);
                missions.live.insert(number, mission);
            }
        }
        MissionChange::Readied { .. } | MissionChange::Declined(_) => {
            missions.queue.retain(|it| *it != number);
        }
        // `true` means that no further person must confirm.
        MissionChange::Confirmed { is_last: true, .. } => missions.queue.push(number),
        MissionChange::Opened => {
            missions.queue.retain(|it| *it != number);
            missions.slot = Some(number);
        }
        MissionChange::Confirmed { is_last: false, .. }
        | MissionChange::Claimed { .. }
        | MissionChange::Proven { .. }
        | MissionChange::Landed(..)
        | MissionChange::Advanced { .. }
        | MissionChange::BranchOpened { .. }
        | MissionChange::BranchJoined { .. }
        | MissionChange::BranchEntered { .. }
        | MissionChange::BranchParked { .. }
        | MissionChange::BranchUnblocked { .. }
        | MissionChange::ProofVoided(..)
        | MissionChange::Spent { .. }
        | MissionChange::Assigned(..)
        | MissionChange::Failed { .. }
        | MissionChange::Repeated { .. }
        | MissionChange::Run { .. }
        | MissionChange::Distrusted(..)
        | MissionChange::Noted
        | MissionChange::Closing { .. }
        | MissionChange::Closed(..) => {}
    }
}

fn drafted(scope: &MissionScope, proposer: &SubjectId, level: u64) -> Mission {
    Mission {
        event_number: 0,
        scope: scope.clone(),
        agent: scope.first_agent.clone(),
        readiness: None,
        confirmed_by: BTreeSet::new(),
        proofs: vec![None; scope.steps.len()],
        path: Vec::new(),
        branches: BTreeMap::new(),
        last_branch: 0,
        ended_branches: Digest::ZERO,
        budget: scope.budget,
        spent: 0,
        used: BTreeSet::new(),
        proposer: proposer.clone(),
        delivery: MissionDelivery::default(),
        work: MissionWork::default(),
        provers: BTreeSet::new(),
        closing: None,
        asked_at: None,
        // This is set only here, and never later. It is part of the question that persons confirm, so raising the
        // feature level must not change it while they sign.
        no_reset: scope.no_reset_statement().filter(|_| level >= TEAM_LEVEL),
    }
}

/// Applies the part of a change that affects only the mission's own fields.
fn change(mission: &mut Mission, change: &MissionChange) {
    match change {
        MissionChange::Readied { digest, expires_at } => {
            let record = StoredReadiness { digest: *digest, expires_at: *expires_at };
            readied(mission, record);
        }
        MissionChange::Confirmed { person, .. } => {
            mission.confirmed_by.insert(person.clone());
        }
        MissionChange::Opened => mission.path = vec![MissionPosition::new(None, 1)],
        MissionChange::Claimed { value, used } => claimed(mission, value, used),
        MissionChange::Proven { evidence } if mission.lacks_readiness() => readiness_proven(mission, evidence),
        MissionChange::Proven { evidence } => {
            if let Some(position) = mission.path.last_mut() {
                position.proof = Some(*evidence);
            }
        }
        MissionChange::Failed { evidence } => {
            if let Some(position) = mission.path.last_mut() {
                position.failure = Some(*evidence);
            }
        }
        MissionChange::Repeated { step, candidate } => repeated(mission, *step, candidate),
        MissionChange::Landed(intent) => {
            let mut positions = mission.path.iter_mut();
            if let Some(position) = positions.find(|it| it.landing == Some(*intent)) {
                position.proof = Some(intent.0);
            }
        }
        MissionChange::Advanced { restarts } => advanced(mission, *restarts),
        MissionChange::ProofVoided(intent) => proof_voided(mission, intent),
        MissionChange::Spent { amount } => mission.spent = mission.spent.saturating_add(*amount),
        MissionChange::Assigned(agent) => mission.agent = agent.clone(),
        MissionChange::Declined(_) => declined(mission),
        MissionChange::Closing { disposition, .. } => closing(mission, *disposition),
        MissionChange::BranchOpened { branch, tips } => {
            mission.last_branch = branch.number;
            mission.branches.insert(branch.number, (**branch).clone());
            if branch.is_blocking {
                enter(mission, branch.number, tips);
            }
        }
        MissionChange::BranchEntered { branch: number, tips } => {
            if let Some(branch) = mission.branches.get_mut(number) {
                branch.is_blocking = true;
            }
            enter(mission, *number, tips);
        }
        MissionChange::BranchUnblocked { branch: number } => {
            if let Some(branch) = mission.branches.get_mut(number) {
                branch.is_blocking = false;
            }
        }
        MissionChange::BranchParked { branch: number } => {
            end_branch(mission, *number, None);
        }
        MissionChange::Drafted(_)
        | MissionChange::BranchJoined { .. }
        | MissionChange::Closed(_)
        | MissionChange::Distrusted(_)
        | MissionChange::Run { .. }
        | MissionChange::Noted => {}
    }
}

/// Stores the claim at the current position, in place of an earlier claim and its failure.
fn claimed(mission: &mut Mission, value: &Digest, used: &[Name]) {
    mission.used.extend(used.iter().cloned());
    let by = mission.agent.clone();
    if let Some(position) = mission.path.last_mut() {
        position.claim = Some(AgentClaim { by, value: *value });
        position.failure = None;
    }
}

/// Stores a readiness record, and goes to the first readiness step. What an earlier record relied on may be gone, so
/// earlier confirmations and earlier proofs of readiness steps are dropped.
pub(super) fn readied(mission: &mut Mission, record: StoredReadiness) {
    mission.readiness = Some(record);
    mission.confirmed_by.clear();
    let steps = mission.proofs.iter_mut().zip(&mission.scope.steps);
    for (proof, step) in steps {
        if step.phase == StepPhase::Readiness && !Bug::OldReadinessCounts.planted() {
            *proof = None;
        }
    }
    mission.path = readiness_position(mission);
}

/// Stores the proof of a readiness step, and goes on to the next readiness step at once. This only records something,
/// so it needs no separate `Advanced` event that a RED could stop.
fn readiness_proven(mission: &mut Mission, evidence: &Digest) {
    let step = mission.current_step();
    if let Some(proof) = step.and_then(|step| mission.proofs.get_mut(step)) {
        *proof = Some(*evidence);
    }
    mission.path = readiness_position(mission);
}

/// A path with one position, at the next readiness step. The path is empty if all readiness steps are proven.
fn readiness_position(mission: &Mission) -> Vec<MissionPosition> {
    let next = mission.lacks_readiness().then(|| MissionPosition::new(None, 1));
    next.into_iter().collect()
}

/// Applies a person's no by starting a new attempt at the current position. A mission that waits for its confirmation
/// or for the slot has no position. It then needs a new readiness record, and persons must confirm it again.
fn declined(mission: &mut Mission) {
    if let Some(position) = mission.path.last_mut() {
        *position = MissionPosition::new(position.branch, position.attempt + 1);
    } else {
        mission.readiness = None;
        mission.confirmed_by.clear();
    }
}

/// Interrupts the work at the current position and continues in the branch.
fn enter(mission: &mut Mission, branch: u64, tips: &Digest) {
    if let Some(interrupted) = mission.path.last_mut() {
        interrupted.tips = Some(*tips);
    }
    mission.path.push(MissionPosition::new(Some(branch), 1));
}

/// Leaves the current position. After a step the next one begins. After a branch the work returns
/// to the position that the branch interrupted, and starts a new attempt there if `restarts` is true.
fn advanced(mission: &mut Mission, restarts: bool) {
    let Some(finished) = mission.path.pop() else {
        return;
    };
    let Some(branch) = finished.branch else {
        // The position was a step. Storing its proof makes the next step current.
        let step = mission.current_step();
        if let Some(proof) = step.and_then(|step| mission.proofs.get_mut(step)) {
            *proof = finished.proof;
        }
        mission.path.push(MissionPosition::new(None, 1));
        return;
    };
    // A branch that a person unblocked has no proof and stays open.
    if finished.proof.is_some() {
        let ended = end_branch(mission, branch, finished.proof);
        let amount = ended.map_or(0, |it| it.amount);
        mission.budget = mission.budget.saturating_add(amount);
    }
    if let Some(position) = mission.path.last_mut() {
        position.tips = None;
        if restarts || Bug::ClaimForgotten.planted() {
            *position = MissionPosition::new(position.branch, position.attempt + 1);
        }
    }
}

/// Removes a branch and adds it to the digest of ended branches.
fn end_branch(mission: &mut Mission, number: u64, proof: Option<Digest>) -> Option<OpenBranch> {
    let ended = mission.branches.remove(&number)?;
    mission.ended_branches = Digest::of_parts(&[
        b"redlatch/v1/mission-branches\0",
        mission.ended_branches.as_bytes(),
        &number.to_be_bytes(),
        proof.unwrap_or(Digest::ZERO).as_bytes(),
    ]);
    Some(ended)
}

/// Forgets what a landing proved, and starts the current step again. Later tests, readbacks and
/// judgements were about a state with this landing, so they prove nothing any more either.
fn proof_voided(mission: &mut Mission, intent: &IntentDigest) {
    let undone = mission.proofs.iter().position(|it| *it == Some(intent.0));
    let steps = mission.proofs.iter_mut().zip(&mission.scope.steps);
    // If no step has this landing as its proof, all steps are skipped.
    for (proof, step) in steps.skip(undone.unwrap_or(usize::MAX)) {
        if step.method != ProofMethod::Landing || *proof == Some(intent.0) {
            *proof = None;
        }
    }
    for position in &mut mission.path {
        if position.branch.is_none() || position.landing == Some(*intent) {
            position.restart();
        }
    }
}

/// Goes back to a step by dropping its proof. The landed commit is stored as the agent's claim, so a runner can begin
/// at once.
fn repeated(mission: &mut Mission, step: u64, candidate: &Digest) {
    if let Some(proof) = usize::try_from(step).ok().and_then(|it| mission.proofs.get_mut(it)) {
        *proof = None;
    }
    let claim = AgentClaim { by: mission.agent.clone(), value: *candidate };
    mission.path = vec![MissionPosition { claim: Some(claim), ..MissionPosition::new(None, 1) }];
}

/// Leaves the work and all its branches, and goes to the first reset step without proof.
fn closing(mission: &mut Mission, disposition: MissionDisposition) {
    let open_branches = std::mem::take(&mut mission.branches).into_keys().collect();
    mission.closing = Some(PendingClose { disposition, open_branches });
    mission.path = vec![MissionPosition::new(None, 1)];
}

fn closed(state: &mut Authority, number: MissionNumber, end: &MissionEnd) {
    for intent in &end.ended_intents {
        end_intent(state, intent);
    }
    let missions = state.missions.get_or_insert_default();
    missions.live.remove(&number);
    missions.queue.retain(|it| *it != number);
    if missions.slot == Some(number) {
        missions.slot = None;
    }
}

/// Updates the mission of a newly frozen intent. Adds the intent's realm to the mission's `used` list. If
/// the intent is the landing that the current step or branch needs, the position remembers the intent.
pub(crate) fn intent_frozen(state: &mut Authority, digest: &IntentDigest) {
    let Some(live) = state.intents.get(digest) else {
        return;
    };
    let Some((number, mission)) = mission_of(state, &live.intent) else {
        return;
    };
    let landing = mission.current_contract().and_then(|it| it.landing);
    let resource = live.intent.payload.resource();
    let is_landing = landing == Some(resource.id());
    let missions = state.missions.as_mut();
    let Some(mission) = missions.and_then(|it| it.live.get_mut(&number)) else {
        return;
    };
    mission.used.extend(Name::new(resource.realm()).ok());
    if is_landing && let Some(position) = mission.path.last_mut() {
        position.landing = Some(*digest);
    }
}
