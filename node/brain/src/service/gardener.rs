//! Counts what has gone stale after each ingest, and keeps the counts for the callers.
//!
//! The count begins after the snapshot is published, so no ingest and no other question waits for it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

use redlatch_brain_memory::{Brain, Caller, Error};
use redlatch_brain_model::garden::{Garden, Survey};
use redlatch_brain_model::{Answer, Block, Request, Verdict};
use redlatch_link::world;

use super::backend::{Disk, Question};
use super::runtime::Runtime;
use super::watch::Asker;

/// How often the gardener looks for new snapshots.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What the counts depend on.
#[derive(Clone, Default)]
struct Inputs {
    /// The digest of the snapshot.
    snapshot: String,
    /// The revision of the records.
    revision: u64,
    blocks: Vec<Block>,
}

/// The counts that still hold for the `new` inputs.
fn still_valid((old, garden): &(Inputs, Garden), new: &Inputs) -> Garden {
    if old.snapshot != new.snapshot {
        return Garden::default();
    }
    Garden {
        stale_notes: garden.stale_notes.filter(|_| old.revision == new.revision),
        broken_citations: garden.broken_citations,
        block_drift: garden.block_drift.filter(|_| old.blocks == new.blocks),
    }
}

#[derive(Default)]
struct Slot {
    latest: Mutex<(Inputs, Garden)>,
    /// One count of a repository runs at a time.
    counting: Mutex<()>,
}

/// The latest counts, by repository. They outlive an eviction, and end with the process.
#[derive(Default)]
pub(super) struct Gardener(Mutex<BTreeMap<String, Arc<Slot>>>);

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Gardener {
    /// Counts what is outdated. While another call counts, it answers at once, and the outdated counts are unknown.
    pub(super) fn answer(&self, brain: &Brain<'_>, revision: u64) -> Result<Answer, Error> {
        let slot = Arc::clone(locked(&self.0).entry(brain.name.to_owned()).or_default());
        let inputs = Inputs { snapshot: brain.view.snapshot.digest(), revision, blocks: brain.organism.blocks.clone() };
        let known = still_valid(&locked(&slot.latest), &inputs);
        if known.counts().iter().all(|it| it.1.is_some()) {
            return brain.garden(known, world::now_unix_ms());
        }
        let turn = slot.counting.try_lock();
        if matches!(turn, Err(TryLockError::WouldBlock)) {
            let answer = brain.view.answer(Verdict::Abstain, "the brain is still counting: ask again");
            return Ok(Answer { garden: Some(known), ..answer });
        }
        let answer = brain.garden(known, world::now_unix_ms())?;
        let garden = answer.garden.unwrap_or_default();
        *locked(&slot.latest) = (inputs, garden);
        tracing::info!(repository = brain.name, commit = answer.commit, counts = %garden, "the gardener has counted");
        Ok(answer)
    }
}

/// Counts each published snapshot once, until the future is dropped. A caller's question retries a failed count.
pub(super) async fn run(runtime: &Arc<Runtime<Disk>>, asker: &Asker) {
    let mut counted = BTreeMap::<String, u64>::new();
    loop {
        for name in runtime.backend().fetched() {
            let published = runtime.published(&name).ok();
            let Some(published) = published.filter(|it| counted.get(&name) != Some(&it.generation)) else { continue };
            let Some(current) = asker.current().await else { break };
            let question = Question {
                repository: name.clone(),
                request: Request::Garden(Survey {}),
                caller: Caller::default(),
                organism: current.facts.for_brain(&name),
                min_revision: 0,
            };
            let (runtime, generation) = (Arc::clone(runtime), published.generation);
            // In a task of its own, a panic does not end the service.
            match world::spawn(world::blocking(move || runtime.backend().answer(&published, &question))).await {
                // A caller's count is running, possibly of an earlier snapshot.
                Ok(Ok((answer, _))) if answer.verdict == Verdict::Abstain => continue,
                Ok(Ok(_)) => {}
                Ok(Err(failure)) => tracing::warn!(repository = name, error = failure.text, "the gardener has failed"),
                Err(error) => tracing::warn!(repository = name, %error, "the gardener has failed"),
            }
            counted.insert(name, generation);
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_is_unknown_after_its_input_has_changed() {
        let garden = Garden { stale_notes: Some(0), broken_citations: Some(0), block_drift: Some(0) };
        let known = |new: Inputs| still_valid(&(Inputs::default(), garden), &new).counts().map(|it| it.1.is_some());
        let blocks = vec![Block { name: "app".to_owned(), paths: Vec::new() }];
        assert_eq!(known(Inputs::default()), [true; 3]);
        assert_eq!(known(Inputs { snapshot: "new".to_owned(), ..Inputs::default() }), [false; 3]);
        assert_eq!(known(Inputs { revision: 1, ..Inputs::default() }), [false, true, true]);
        assert_eq!(known(Inputs { blocks, ..Inputs::default() }), [true, true, false]);
    }
}
