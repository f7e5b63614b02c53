//! `brains_lose_nothing`: a repository's brain that is loaded from disk has every acknowledged write, and the service
//! loses no snapshot when it evicts a brain from memory. Only the subject that started a job can cancel it, so no
//! subject can cancel the service's own jobs.

use std::collections::{BTreeMap, BTreeSet};

use super::Invariant;
use crate::observations::{BrainEvent, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "brains_lose_nothing",
    statement: "a brain loads every acknowledged write and none of another brain, and after an eviction the generation that it last answered from; only its caller cancels a job",
    reason: "agents rely on a write that the brain has acknowledged",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let (mut acknowledged, mut answered) = (Vec::new(), BTreeMap::new());
    let mut cancel_requests = BTreeSet::new();
    for event in &observed.brain {
        match event {
            // `answered` has the last generation that each brain answered from. A restart may lose that generation.
            BrainEvent::Started => answered.clear(),
            BrainEvent::Acknowledged { brain, record } => acknowledged.push((brain, record)),
            BrainEvent::Answered { brain, generation } => drop(answered.insert(brain, generation)),
            BrainEvent::CancelAsked { job, subject } => {
                cancel_requests.insert((job, Some(subject)));
            }
            BrainEvent::Cancelled { job, caller } if cancel_requests.contains(&(job, caller.as_ref())) => {}
            BrainEvent::Cancelled { job, .. } => return Err(format!("job {job} is cancelled, but not by its caller")),
            BrainEvent::Loaded { brain, generation, records } => {
                if let Some(lost) = answered.get(brain).filter(|it| **it > generation) {
                    return Err(format!(
                        "{brain} was evicted with generation {lost}, and its checkpoint has {generation}"
                    ));
                }
                // The brain must have each acknowledged record of its own, and no record of another brain.
                let mut all = acknowledged.iter();
                if let Some((owner, record)) =
                    all.find(|&&(owner, record)| (owner == brain) != records.contains(record))
                {
                    return Err(format!("record {record} of {owner} is lost or misplaced when {brain} is loaded"));
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_crash_may_lose_a_snapshot_and_nothing_may_lose_a_write() {
        let holds = |has_crashed: bool, brain: &str, generation, records: &[u64]| {
            let mut observed = RunObservations::default();
            observed.brain.push(BrainEvent::Acknowledged { brain: "a".into(), record: 1 });
            observed.brain.push(BrainEvent::Answered { brain: "a".into(), generation: 2 });
            observed.brain.extend(has_crashed.then_some(BrainEvent::Started));
            observed.brain.push(BrainEvent::Loaded {
                brain: brain.into(),
                generation,
                records: records.iter().copied().collect(),
            });
            check(&observed).is_ok()
        };
        assert!(holds(false, "a", 2, &[1]) && holds(true, "a", 1, &[1]));
        assert!(!holds(false, "a", 1, &[1]));
        assert!(!holds(true, "a", 2, &[]));
        assert!(!holds(false, "b", 2, &[1]));
    }

    #[test]
    fn only_its_caller_may_cancel_a_job() {
        let holds = |job, caller: Option<&str>| {
            let mut observed = RunObservations::default();
            observed.brain.push(BrainEvent::CancelAsked { job: 1, subject: "ann".into() });
            observed.brain.push(BrainEvent::Cancelled { job, caller: caller.map(str::to_owned) });
            check(&observed).is_ok()
        };
        assert!(holds(1, Some("ann")));
        assert!(!holds(2, Some("ann")) && !holds(1, Some("bob")) && !holds(1, None));
    }
}
