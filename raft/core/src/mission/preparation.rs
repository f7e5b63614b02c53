//! Keeps a mission in the queue until each of its steps' `required_workers` has run the setup and reported that it is
//! ready.
//!
//! The workers get this duty once the mission is confirmed, the slot is free, and the mission is next in the queue. So
//! no setup runs before persons have confirmed it, and the proof is fresh. No later mission overtakes the mission
//! meanwhile, because later missions may build on it.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::limits::READY_TRIES_MAX;
use redlatch_types::records::{DutyKind, MissionChange, MissionEventRecord, RunChange};
use redlatch_types::{Canonical, Digest, MissionNumber, SubjectId};

use super::derived::next_in_queue;
use super::{Duty, NextAct, WorkerReadiness};
use crate::authority::Authority;
use crate::stops::scope::PositiveAct;

/// The mission that would open now, if it has required workers.
fn current(state: &Authority) -> Option<(MissionNumber, &WorkerReadiness)> {
    if state.mission_in_slot().is_some() {
        return None;
    }
    let (number, mission) = next_in_queue(state)?;
    Some((number, mission.work.preparation.as_ref()?))
}

/// The worker's duty to prove that it is ready. `None` if the mission does not wait for this worker, if the worker has
/// used all its tries, or if a stop covers it.
pub(super) fn duty(state: &Authority, worker: &SubjectId) -> Option<Duty> {
    let (mission, preparation) = current(state)?;
    let has_tries = *preparation.awaited.get(worker)? < READY_TRIES_MAX;
    // A setup runs the repository's code, so any stop that would cover a run also covers the setup.
    let mut work_terms = state.mission(mission)?.confirmed_work();
    let is_unstopped = work_terms.all(|terms| {
        state.stop_of(PositiveAct::Run { mission, repository: &terms.branch.repository, party: worker }).is_none()
    });
    (has_tries && is_unstopped).then_some(Duty { mission, kind: DutyKind::Prepare, id: preparation.id })
}

/// What the mission waits for, if only its required workers keep it from opening. Otherwise `None`.
pub(super) fn next_act(state: &Authority, number: MissionNumber) -> Option<NextAct> {
    let (_, preparation) = current(state).filter(|(it, _)| *it == number)?;
    let most_failed_tries = *preparation.awaited.values().max()?;
    Some(if most_failed_tries == 0 { NextAct::Prepare } else { NextAct::Unready })
}

/// Updates the preparation. Runs after the event is applied.
/// Returns an `Option` only to leave early with `?`. `None` is not a failure.
pub(super) fn update(state: &mut Authority, event: &MissionEventRecord) -> Option<()> {
    let missions = state.missions.as_mut()?;
    let mission = missions.live.get_mut(&event.mission)?;
    let preparation = &mut mission.work.preparation;
    if !missions.queue.contains(&event.mission) {
        *preparation = None;
    } else if let MissionChange::Confirmed { .. } = event.change {
        let workers = mission.scope.steps.iter().flat_map(|it| &it.terms.required_workers);
        // Each worker begins with 0 failed tries.
        let awaited = BTreeMap::from_iter(workers.map(|it| (it.clone(), 0)));
        let id = Digest::of(&event.to_canonical());
        *preparation = (!awaited.is_empty()).then_some(WorkerReadiness { id, awaited, signers: BTreeSet::new() });
    } else if let (MissionChange::Run { change, .. }, Some(preparation)) = (&event.change, preparation) {
        if let RunChange::Unready(worker) = change {
            *preparation.awaited.get_mut(worker)? += 1;
        } else if let RunChange::Ready(worker) = change {
            preparation.awaited.remove(worker);
            preparation.signers.insert(worker.clone());
        } else if let RunChange::ReadinessWaived(founder) = change {
            preparation.awaited.clear();
            preparation.signers.insert(founder.clone());
        }
    }
    Some(())
}
