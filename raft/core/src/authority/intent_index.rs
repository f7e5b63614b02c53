//! Finds the unfinished intents without a walk over the finished ones.
//!
//! A finished intent stays in the state for [`COMPENSATION_WINDOW_MS`], because a stop may still undo its effect. So
//! there can be many thousands of finished intents, and few unfinished ones.
//!
//! The index is derived from the intents and their transactions. It is therefore neither encoded, compared nor copied.
//! A decoded or copied state has no index, and `evolve` builds one before the next event.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use redlatch_types::limits::COMPENSATION_WINDOW_MS;
use redlatch_types::{IntentDigest, SubjectId};

use super::{Authority, EffectStage, IntentStage, TrackedIntent, TransactionStage};

/// The index over the intents of an [`Authority`].
#[derive(Debug, Default)]
pub(crate) struct IntentIndex {
    /// Number of intents that the index covers. If the state has another number, the index is
    /// outdated.
    intent_count: usize,
    /// Intents that may need another step, because their effect has no known outcome yet.
    unfinished: BTreeSet<IntentDigest>,
    /// The unfinished intents that are not committed, and so can be withdrawn or aborted, with their proposers.
    open: BTreeMap<IntentDigest, SubjectId>,
    /// Number of open intents of each proposer.
    open_by_proposer: BTreeMap<SubjectId, usize>,
    /// Finished intents by the state time of their end. An intent whose effect was undone later has
    /// two entries, and the later one counts.
    finished: BTreeSet<(u64, IntentDigest)>,
}

/// A copy has no index. Its owner may replace the intents before it applies an event, which would make a copied index
/// wrong.
impl Clone for IntentIndex {
    fn clone(&self) -> IntentIndex {
        IntentIndex::default()
    }
}

/// All indexes are equal, because an index contains nothing that the rest of the state does not.
impl PartialEq for IntentIndex {
    fn eq(&self, _: &IntentIndex) -> bool {
        true
    }
}

impl Eq for IntentIndex {}

impl Hash for IntentIndex {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl IntentIndex {
    /// The unfinished intents. `None` if the index is outdated.
    pub(crate) fn unfinished(
        &self,
        intents: &BTreeMap<IntentDigest, TrackedIntent>,
    ) -> Option<&BTreeSet<IntentDigest>> {
        (self.intent_count == intents.len()).then_some(&self.unfinished)
    }

    /// Number of open intents that the subject has proposed. `None` if the index is outdated.
    pub(crate) fn open_count_of(&self, intents_in_state: usize, subject: &SubjectId) -> Option<usize> {
        let count = self.open_by_proposer.get(subject);
        (self.intent_count == intents_in_state).then(|| count.copied().unwrap_or_default())
    }

    /// Records an intent as open, with its proposer. With `None`, records that the intent is not open.
    fn set_open(&mut self, digest: &IntentDigest, proposer: Option<SubjectId>) {
        if let Some(before) = self.open.remove(digest)
            && let Entry::Occupied(mut count) = self.open_by_proposer.entry(before)
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        if let Some(proposer) = proposer {
            self.open.insert(*digest, proposer.clone());
            *self.open_by_proposer.entry(proposer).or_default() += 1;
        }
    }

    /// Removes and returns the finished intents that no stop can undo any more.
    pub(crate) fn take_closed(&mut self, now: u64) -> BTreeSet<IntentDigest> {
        let mut closed = BTreeSet::new();
        while let Some((finished_at, digest)) = self.finished.first().copied() {
            if now < finished_at.saturating_add(COMPENSATION_WINDOW_MS) {
                break;
            }
            self.finished.pop_first();
            closed.insert(digest);
        }
        closed
    }
}

/// Builds the index if it is outdated.
pub(crate) fn refresh(state: &mut Authority) {
    if state.intent_index.unfinished(&state.intents).is_some() {
        return;
    }
    state.intent_index = IntentIndex::default();
    let digests: Vec<IntentDigest> = state.intents.keys().copied().collect();
    for digest in &digests {
        update(state, digest);
    }
}

/// Updates the index after a change of this intent or of its transaction.
pub(crate) fn update(state: &mut Authority, digest: &IntentDigest) {
    let intent = state.intents.get(digest);
    let is_in_state = intent.is_some();
    let finished_at = intent.and_then(|intent| finished_at(state, intent));
    let open = intent.filter(|intent| is_open(state, &intent.stage));
    let proposer = open.map(|intent| intent.intent.caller_subject_id.clone());
    let index = &mut state.intent_index;
    index.set_open(digest, proposer);
    index.intent_count = state.intents.len();
    match finished_at {
        Some(at) => {
            index.unfinished.remove(digest);
            index.finished.insert((at, *digest));
        }
        None if is_in_state => {
            index.unfinished.insert(*digest);
        }
        None => {
            index.unfinished.remove(digest);
        }
    }
}

/// Whether the intent is not committed yet, and so can still end without an effect.
pub(crate) fn is_open(state: &Authority, stage: &IntentStage) -> bool {
    match stage {
        IntentStage::Frozen | IntentStage::Authorized(_) => true,
        IntentStage::InTransaction(id) => {
            state.transactions.get(id).is_some_and(|transaction| transaction.stage == TransactionStage::Prepared)
        }
    }
}

/// The state time at which the intent was finished. `None` if it may need another step.
fn finished_at(state: &Authority, intent: &TrackedIntent) -> Option<u64> {
    let IntentStage::InTransaction(id) = &intent.stage else {
        return None;
    };
    match &state.transactions.get(id)?.stage {
        TransactionStage::Committed {
            effect:
                EffectStage::Done(at) | EffectStage::Failed(at) | EffectStage::Withheld(at) | EffectStage::RolledBack(at),
            ..
        } => Some(*at),
        TransactionStage::Committed { .. } | TransactionStage::Prepared => None,
    }
}
