//! Counts what has gone stale in a repository: stale notes, broken citations in documents, and drift of blocks. It
//! counts after each ingest, and caches the counts for `garden` requests.
//!
//! Counting begins only once the new snapshot answers questions. So no ingest and no other question waits for it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

use redlatch_base::routine::RoutinePlan;
use redlatch_base::world::{self, Monotonic};
use redlatch_brain_memory::{Brain, BrainCaller, Error};
use redlatch_brain_model::garden::{Garden, Survey};
use redlatch_brain_model::{Block, BrainAnswer, Confidence, Request};
use redlatch_service::diagnostics::Readiness;

use super::backend::{AnswerWithRevision, BrainQuestion, DiskBackend};
use super::runtime::Runtime;
use super::watch::FactsHandle;

/// How often [`run`] checks for new snapshots.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a cached answer is valid. After this time a question takes the usual way again, which retries a count
/// that has failed, and loads and fetches an evicted repository.
const CACHE_TIME: Duration = Duration::from_secs(10 * 60);

/// Counting in large repositories takes long.
const PLAN: RoutinePlan = RoutinePlan {
    silence_max: Some(Duration::from_hours(2)),
    ..RoutinePlan::new("gardening", "count what has gone stale")
};

/// What the counts depend on.
#[derive(Clone, Default, PartialEq)]
pub(super) struct GardenInputs {
    /// The generation of the snapshot.
    pub(super) generation: u64,
    /// The served paths.
    pub(super) patterns: Vec<String>,
    /// The revision of the records.
    pub(super) revision: u64,
    pub(super) blocks: Vec<Block>,
}

/// A cached answer, with its inputs and its time.
struct CachedCounts {
    inputs: GardenInputs,
    answer: BrainAnswer,
    at: Monotonic,
}

impl CachedCounts {
    /// The counts that still hold for the `new` inputs.
    fn still_valid(&self, new: &GardenInputs) -> Garden {
        let old = &self.inputs;
        let is_same_snapshot = old.generation == new.generation && old.patterns == new.patterns;
        let garden = self.answer.garden.filter(|_| is_same_snapshot).unwrap_or_default();
        Garden {
            stale_notes: garden.stale_notes.filter(|_| old.revision == new.revision),
            broken_citations: garden.broken_citations,
            block_drift: garden.block_drift.filter(|_| old.blocks == new.blocks),
        }
    }

    fn cached_answer(&self, inputs: &GardenInputs, now: Monotonic) -> Option<BrainAnswer> {
        (self.inputs == *inputs && now.since(self.at) < CACHE_TIME).then(|| self.answer.clone())
    }
}

#[derive(Default)]
struct CountsSlot {
    latest: Mutex<Option<CachedCounts>>,
    /// Held while counting, so that only one call counts for this repository at a time.
    counting: Mutex<()>,
}

/// The latest counts, by repository. They stay after an eviction, and are lost at a restart.
#[derive(Default)]
pub(super) struct GardenCache(Mutex<BTreeMap<String, Arc<CountsSlot>>>);

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl GardenCache {
    /// The cached answer, if it is recent and was computed from these inputs. This needs no snapshot.
    pub(super) fn cached_answer(&self, name: &str, inputs: &GardenInputs) -> Option<BrainAnswer> {
        let slot = Arc::clone(locked(&self.0).get(name)?);
        let latest = locked(&slot.latest);
        latest.as_ref()?.cached_answer(inputs, Monotonic::now())
    }

    /// Answers with all counts, and computes only those whose inputs have changed or that are unknown. If another call
    /// is counting for this repository, does not wait, but answers with the verdict `Abstain`.
    pub(super) fn answer(&self, brain: &Brain<'_>, revision: u64) -> Result<BrainAnswer, Error> {
        let slot = Arc::clone(locked(&self.0).entry(brain.name.to_owned()).or_default());
        let counting_lock = slot.counting.try_lock();
        if matches!(counting_lock, Err(TryLockError::WouldBlock)) {
            // Return no counts at all: a webhook would announce incomplete counts as news.
            let answer = brain.view.answer(Confidence::Abstain, "the brain is still counting: ask again");
            return Ok(BrainAnswer { garden: Some(Garden::default()), ..answer });
        }
        let patterns = brain.paths.patterns().to_vec();
        let blocks = brain.organism.blocks.clone();
        let inputs = GardenInputs { generation: brain.view.generation, patterns, revision, blocks };
        let cached_counts = locked(&slot.latest).as_ref().map(|it| it.still_valid(&inputs)).unwrap_or_default();
        let answer = brain.garden(cached_counts, world::now_unix_ms())?;
        *locked(&slot.latest) = Some(CachedCounts { inputs, answer: answer.clone(), at: Monotonic::now() });
        if let Some(counts) = answer.garden.filter(|it| *it != cached_counts) {
            tracing::info!(repository = brain.name, commit = answer.commit, %counts, "the gardener has counted");
        }
        Ok(answer)
    }
}

/// Counts once for each published snapshot, until the future is dropped. If a snapshot is evicted before this loop
/// reaches it, the next `garden` request does the counting. A failed count is tried again.
pub(super) async fn run(runtime: &Arc<Runtime<DiskBackend>>, facts_handle: &FactsHandle, readiness: &Readiness) {
    let routine = readiness.routines().add(PLAN, "");
    let condition = readiness.condition_of(routine.clone(), "");
    // The first count may take long, and no question waits for it.
    condition.met();
    // For each repository, the generation of the last snapshot that was counted.
    let mut counted = BTreeMap::<String, u64>::new();
    loop {
        let mut errors = Vec::new();
        for name in runtime.backend().fetched() {
            let published = runtime.published(&name).ok();
            let Some(published) = published.filter(|published| counted.get(&name) != Some(&published.generation))
            else {
                continue;
            };
            let Some(current) = facts_handle.current().await else { break };
            let question = BrainQuestion {
                repository: name.clone(),
                request: Request::Garden(Survey {}),
                caller: BrainCaller::default(),
                organism: current.facts.for_brain(&name),
                min_revision: 0,
            };
            let runtime = Arc::clone(runtime);
            let generation = published.generation;
            // Count in a separate task, so that a panic does not end the service.
            match world::spawn(world::blocking(move || runtime.backend().answer(&published, &question))).await {
                // A caller's request is counting, possibly for an earlier snapshot. Try again in the next pass.
                Ok(Ok(AnswerWithRevision { answer, .. })) if answer.verdict == Confidence::Abstain => {}
                Ok(Ok(_)) => {
                    counted.insert(name, generation);
                }
                Ok(Err(failure)) => errors.push(format!("{name}: {}", failure.text)),
                Err(error) => errors.push(format!("{name}: {error}")),
            }
        }
        if errors.is_empty() {
            condition.met();
        } else {
            condition.failing(errors.join(", "));
        }
        world::sleep(routine.pause(POLL_INTERVAL)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_input_outdates_its_counts_and_the_kept_answer() {
        let garden = Some(Garden { stale_notes: Some(0), broken_citations: Some(0), block_drift: Some(0) });
        let at = Monotonic::now();
        let counted = CachedCounts {
            inputs: GardenInputs::default(),
            answer: BrainAnswer { garden, ..BrainAnswer::default() },
            at,
        };
        let blocks = vec![Block { name: "app".to_owned(), paths: Vec::new() }];
        for (new, known) in [
            (GardenInputs::default(), [true; 3]),
            (GardenInputs { generation: 1, ..GardenInputs::default() }, [false; 3]),
            (GardenInputs { patterns: vec!["src".to_owned()], ..GardenInputs::default() }, [false; 3]),
            (GardenInputs { revision: 1, ..GardenInputs::default() }, [false, true, true]),
            (GardenInputs { blocks, ..GardenInputs::default() }, [true, true, false]),
        ] {
            assert_eq!(counted.still_valid(&new).counts().map(|it| it.1.is_some()), known);
            assert_eq!(counted.cached_answer(&new, at).is_some(), known == [true; 3]);
        }
        assert_eq!(counted.cached_answer(&GardenInputs::default(), at.plus(CACHE_TIME)), None);
    }
}
