//! Required workers prove that they are ready before their mission opens.
//!
//! The duty begins once the mission is confirmed and next for the free slot. So no setup runs unconfirmed, and the proof
//! is fresh. The mission keeps its turn meanwhile, because later missions may build on it.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::limits::READY_TRIES_MAX;
use redlatch_types::records::{DutyKind, MissionChange, MissionEventV1, RunChange};
use redlatch_types::{Canonical, Digest, MissionNumber, SubjectId};

use super::derived::next_in_queue;
use super::{Duty, NextAct, Preparation};
use crate::authority::Authority;
use crate::scope::Act;

/// The mission that would open now, if it has required workers.
fn current(state: &Authority) -> Option<(MissionNumber, &Preparation)> {
    if state.mission_in_slot().is_some() {
        return None;
    }
    let (number, mission) = next_in_queue(state)?;
    Some((number, mission.work.preparation.as_ref()?))
}

pub(super) fn duty(state: &Authority, worker: &SubjectId) -> Option<Duty> {
    let (mission, preparation) = current(state)?;
    let has_tries = *preparation.awaited.get(worker)? < READY_TRIES_MAX;
    // A setup runs the repository's code, so each stop of a run covers it.
    let mut works = state.mission(mission)?.confirmed_work();
    let is_free = works.all(|it| state.stop_of(Act::Run(mission, &it.branch.repository, worker)).is_none());
    (has_tries && is_free).then_some(Duty { mission, kind: DutyKind::Prepare, id: preparation.id })
}

/// `None` unless only its workers keep the mission from opening.
pub(super) fn next_act(state: &Authority, number: MissionNumber) -> Option<NextAct> {
    let (_, preparation) = current(state).filter(|(it, _)| *it == number)?;
    let failures = *preparation.awaited.values().max()?;
    Some(if failures == 0 { NextAct::Prepare } else { NextAct::Unready })
}

/// Updates the preparation. Runs after the event is applied.
/// The result only serves `?`: `None` is no failure.
pub(super) fn follow(state: &mut Authority, event: &MissionEventV1) -> Option<()> {
    let missions = state.missions.as_mut()?;
    let mission = missions.live.get_mut(&event.mission)?;
    let preparation = &mut mission.work.preparation;
    if !missions.queue.contains(&event.mission) {
        *preparation = None;
    } else if let MissionChange::Confirmed(..) = event.change {
        let workers = mission.scope.steps.iter().flat_map(|it| &it.terms.required_workers);
        let awaited = BTreeMap::from_iter(workers.map(|it| (it.clone(), 0)));
        let id = Digest::of(&event.to_canonical());
        *preparation = (!awaited.is_empty()).then_some(Preparation { id, awaited, signers: BTreeSet::new() });
    } else if let (MissionChange::Run(_, change), Some(preparation)) = (&event.change, preparation) {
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
