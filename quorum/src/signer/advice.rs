//! Advises persons on the intents that they decide. The advice is what the evaluators find when they run as in a
//! ballot.
//!
//! ```text
//!   advise ─▶ verify receipt ─▶ do persons decide? ─▶ in memory? ── yes ─▶ same answer again
//!                                                         └─ no ─▶ wait for one of 4 slots ─▶ evaluate
//! ```
//!
//! Advice is not a vote. It needs no key, and is neither signed nor stored. An intent that the quorum decides gets no
//! advice, because the advice would reveal this verifier's vote.
//!
//! In two cases the answer is a signed confirmation instead of advice. If persons have approved a change, the
//! verifier confirms that the intent lands that change. Before persons decide a landing in a repository with owned
//! paths, the leader asks the verifier to confirm that the intent names all owners.

use std::collections::VecDeque;
use std::sync::{Arc, PoisonError};

use rand_core::RngCore;
use redlatch_ballot::FrozenIntent;
use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_service::logs::INTENT_ID;
use redlatch_types::records::{EvaluatorFindings, VoteVerdict};
use redlatch_types::{Digest, Envelope, IntentDigest, Refusal};
use tokio::sync::{Mutex, Semaphore};

use super::{Signer, VoteError};
use crate::evaluate::EvaluatorInput;
use crate::{ballot_history, freeze};

/// Maximum number of intents whose advice is kept in memory. The oldest advice is dropped first.
const ADVICE_MAX: usize = 64;
/// Maximum number of intents that are evaluated for advice at the same time. So advice takes only this many of the
/// evaluators' slots, and the other slots stay free for ballots.
const CONCURRENT_ADVICE_MAX: usize = 4;

/// The findings on one intent, once they exist. The lock is held during the evaluation, so each intent is evaluated
/// once.
type SharedFindings = Arc<Mutex<Option<EvaluatorFindings>>>;

/// What a verifier says about an intent that persons decide.
pub(crate) enum Advice {
    Findings(EvaluatorFindings),
    Confirmation(Envelope),
}

/// The advice that this process has given.
pub(super) struct AdviceMemory {
    answers: std::sync::Mutex<VecDeque<(IntentDigest, SharedFindings)>>,
    slots: Semaphore,
}

impl AdviceMemory {
    pub(super) fn new() -> AdviceMemory {
        AdviceMemory { answers: std::sync::Mutex::default(), slots: Semaphore::new(CONCURRENT_ADVICE_MAX) }
    }

    /// The answer on an intent. It is empty if the intent is new.
    fn answer(&self, intent: IntentDigest) -> SharedFindings {
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, known)) = answers.iter().find(|(digest, _)| *digest == intent) {
            return Arc::clone(known);
        }
        if answers.len() >= ADVICE_MAX {
            answers.pop_front();
        }
        let answer = SharedFindings::default();
        answers.push_back((intent, Arc::clone(&answer)));
        answer
    }
}

impl<S: Store> Signer<S> {
    /// Returns the findings on an intent that persons decide. Refuses every other intent.
    pub(crate) async fn advise(
        &self,
        intent: &[u8],
        receipt: &str,
        wants_confirmation: bool,
    ) -> Result<Advice, VoteError> {
        self.check_build()?;
        let policy = self.policy.now();
        let frozen = freeze::verify(&policy, receipt, intent).map_err(|error| {
            tracing::warn!(%error, "refused advice: the freeze of the intent is not proven");
            error.refusal()
        })?;
        {
            let mut state = self.state.lock().await?;
            state.verifier.check_advisable(&frozen)?;
        }
        let frozen = Arc::new(frozen);
        if wants_confirmation || frozen.intent().approved_review().is_some() {
            return self.confirm(frozen).await;
        }
        if !self.evaluator_set.can_advise(frozen.intent().action) {
            return Err(Refusal::NotSupported.into());
        }
        let answer = self.advice.answer(frozen.digest());
        let mut answer = answer.lock().await;
        if let Some(findings) = &*answer {
            return Ok(Advice::Findings(findings.clone()));
        }
        // The semaphore is never closed.
        let _slot = self.advice.slots.acquire().await;
        tracing::info!({ INTENT_ID } = %frozen.digest(), "advising persons");
        let findings = self
            .evaluator_set
            .advise(&Arc::new(self.advice_input(frozen).await?), &self.verifier_id, &self.metrics)
            .await;
        *answer = Some(findings.clone());
        Ok(Advice::Findings(findings))
    }

    /// Checks the intent's commit and owners, and returns a signed confirmation. If the check objects, returns its
    /// findings instead.
    async fn confirm(&self, frozen: Arc<FrozenIntent>) -> Result<Advice, VoteError> {
        // Confirm only under the intent's own constitution. An earlier one may lack some of the rules about owners.
        let constitution = self.state.lock().await?.constitution.clone();
        if constitution.is_none_or(|in_force| in_force.digest() != frozen.intent().constitution_digest) {
            return Err(VoteError::Unavailable("this verifier has another constitution than the intent"));
        }
        let input = self.advice_input(frozen).await?;
        let findings = self.evaluator_set.confirm(&input, &self.verifier_id).await.map_err(|fault| {
            tracing::warn!({ INTENT_ID } = %input.frozen.digest(), fault, "cannot confirm an approved change yet");
            VoteError::Unavailable("cannot build the approved change")
        })?;
        if findings.verdict() != VoteVerdict::Approve {
            return Ok(Advice::Findings(findings));
        }
        Ok(Advice::Confirmation(self.state.lock().await?.verifier.confirm_change(&input.frozen)?))
    }

    async fn advice_input(&self, frozen: Arc<FrozenIntent>) -> Result<EvaluatorInput, VoteError> {
        // A fresh value for the evaluators.
        let mut nonce = Digest::ZERO;
        self.state.lock().await?.rng.fill_bytes(&mut nonce.0);
        let store = self.store.clone();
        let constitution = self.state.lock().await?.constitution.clone();
        let input = world::blocking(move || {
            let input = ballot_history::advice_input(&store, frozen, nonce)?;
            ballot_history::with_rules(&store, input, constitution.as_deref())
        });
        input.await.map_err(|error| self.stop_on_storage_error(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembers_each_answer_until_there_are_too_many() {
        let memory = AdviceMemory::new();
        let intent = |n: usize| IntentDigest(Digest::of(&n.to_be_bytes()));
        let first = memory.answer(intent(0));
        for n in 1..ADVICE_MAX {
            memory.answer(intent(n));
        }
        assert!(Arc::ptr_eq(&first, &memory.answer(intent(0))));
        memory.answer(intent(ADVICE_MAX));
        assert!(!Arc::ptr_eq(&first, &memory.answer(intent(0))));
        let answers = memory.answers.lock().expect("not poisoned");
        assert_eq!(answers.len(), ADVICE_MAX);
    }
}
