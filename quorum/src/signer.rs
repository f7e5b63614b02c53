//! Votes on intents and signs decisions, when the coordinator calls. The signer stores its vote, and the seal list for
//! which it opens the vote, before it answers.
//!
//! The rules are in [`redlatch_ballot::verifier`]. This file adds the store, the receipts and the evaluators.
//!
//! ```text
//!   ballot ─▶ verify receipt ─▶ lock this intent ─▶ vote stored? ── yes ─▶ same answer again
//!                                                        └─ no ─▶ evaluate, while other calls run ─▶ vote
//! ```
//!
//! A rolled back disk has forgotten votes and nonces, so the verifier could vote twice. Therefore it answers no ballot
//! until two peers have confirmed that this is its latest boot, and the journal has registered the boot.
//! After a failed write it answers nothing more.
//!
//! The state is locked only while it changes, and not while the disk syncs. So ballots do not wait for each other.
//! Within one ballot, each step waits until the writes of the previous step are durable.

pub(crate) mod advice;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::join;
use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_ballot::messages::{GroupKeyPackage, SealedVoteRequest, SigningRequest};
use redlatch_ballot::records::BallotRecord;
use redlatch_ballot::verifier::{BallotAnswer, CommitmentRequest, Evaluation};
use redlatch_ballot::{BallotRefusal, BallotRules, FrozenIntent, KeyShare, Verifier, VerifierEffect, VoteProgress};
use redlatch_base::build_id::build_id;
use redlatch_base::key_value::Store;
use redlatch_base::routine::{RoutinePlan, Routines};
use redlatch_base::{failpoint, world};
use redlatch_link::candidate_pack::SignedPack;
use redlatch_link::follow::FollowerTrust;
use redlatch_service::alarm::MustExit;
use redlatch_service::diagnostics::{Probe, Probes};
use redlatch_service::logs::INTENT_ID;
use redlatch_service::stored_state::StoredState;
use redlatch_types::builds::{BootPolicy, BuildListing};
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::records::{Constitution, EvaluatorFindings, SealList, Text};
use redlatch_types::{Canonical, Digest, IntentDigest, Name, Refusal, VerifierId};
use tokio::sync::Mutex;

use self::advice::AdviceMemory;
use crate::alarm::{Alarm, FatalCause, StopOnPanic};
use crate::ballot_history;
use crate::current_trust::CurrentTrust;
use crate::driver::{self, BallotWriter};
use crate::evaluate::{AnnouncedLanding, CombinedJudgement, EvaluatorSet};
use crate::freeze;
use crate::metrics::{BallotProgress, VerifierMetrics};
use crate::store::{self, NewFindings, StorageError};
use crate::vault::Vault;

/// Why a coordinator gets no vote.
#[derive(Debug)]
pub(crate) enum VoteError {
    /// The request is refused, and nothing has changed. If the reason is that the verifier has already opened its vote
    /// for another seal list, `opened_seal_list` contains that list.
    Refused { refusal: Refusal, opened_seal_list: Option<SealList> },
    /// Temporarily unavailable, with the reason.
    Unavailable(&'static str),
}

impl From<BallotRefusal> for VoteError {
    fn from(refused: BallotRefusal) -> VoteError {
        let refusal = refused.refusal();
        match refused {
            BallotRefusal::AlreadyOpened(seal_list) => {
                VoteError::Refused { refusal, opened_seal_list: Some(*seal_list) }
            }
            BallotRefusal::CannotSign(_) => VoteError::Unavailable("the token of this verifier does not sign"),
            _ => VoteError::Refused { refusal, opened_seal_list: None },
        }
    }
}

impl From<Refusal> for VoteError {
    fn from(refusal: Refusal) -> VoteError {
        VoteError::Refused { refusal, opened_seal_list: None }
    }
}

impl From<MustExit> for VoteError {
    fn from(_: MustExit) -> VoteError {
        STOPPING
    }
}

const STOPPING: VoteError = VoteError::Unavailable("this verifier is stopping");

/// The state that one call at a time may use.
struct SignerState {
    verifier: Verifier,
    rng: ChaCha20Rng,
    /// The public key package of the share in force.
    public_key_package: Option<GroupKeyPackage>,
    /// The constitution in force.
    constitution: Option<Arc<Constitution>>,
    /// The only repositories that the evaluators can judge. `None` if they can judge all.
    judged_repositories: Option<Vec<String>>,
    /// Path or URL of each repository that persons have added.
    added_repositories: BTreeMap<Name, Text>,
}

/// Votes and signs for this verifier.
pub(crate) struct Signer<S> {
    store: S,
    writer: BallotWriter<S>,
    state: StoredState<SignerState, FatalCause>,
    policy: CurrentTrust,
    evaluator_set: EvaluatorSet,
    verifier_id: VerifierId,
    alarm: Alarm,
    metrics: VerifierMetrics,
    /// Two peers know of no later boot.
    is_boot_confirmed: AtomicBool,
    /// The journal has registered this boot, or does not register boots.
    is_boot_registered: AtomicBool,
    /// The sentinel's outbox lacks a RED that this verifier remembers.
    outbox_differs: AtomicBool,
    /// The proven boot policy refuses this build.
    is_build_refused: AtomicBool,
    /// The locks of each intent with a running ballot call.
    in_progress: std::sync::Mutex<BTreeMap<IntentDigest, Arc<IntentLocks>>>,
    /// Intents that are being evaluated.
    active_evaluations: Arc<ballot_history::ActiveEvaluations>,
    advice: AdviceMemory,
}

/// The locks of one intent.
#[derive(Default)]
struct IntentLocks {
    /// Held during the evaluation, so that each intent is evaluated once.
    evaluation: Mutex<()>,
    /// Held during a step until its writes are durable. So no answer depends on a write that a crash could undo.
    step: Mutex<()>,
}

/// The parts of a signer.
pub(crate) struct SignerParts<S> {
    pub(crate) store: S,
    pub(crate) vault: Arc<Vault>,
    pub(crate) verifier: Verifier,
    /// Generates nonces.
    pub(crate) rng: ChaCha20Rng,
    pub(crate) policy: CurrentTrust,
    pub(crate) evaluator_set: EvaluatorSet,
    pub(crate) verifier_id: VerifierId,
    pub(crate) alarm: Alarm,
    pub(crate) metrics: VerifierMetrics,
}

impl<S: Store> Signer<S> {
    pub(crate) fn new(parts: SignerParts<S>) -> Signer<S> {
        parts.metrics.set_boot(parts.verifier.boot_number());
        let state = SignerState {
            verifier: parts.verifier,
            rng: parts.rng,
            public_key_package: None,
            constitution: None,
            judged_repositories: None,
            added_repositories: BTreeMap::new(),
        };
        Signer {
            writer: BallotWriter::new(parts.store.clone(), parts.vault),
            store: parts.store,
            state: StoredState::new(state, parts.alarm.clone()),
            policy: parts.policy,
            evaluator_set: parts.evaluator_set,
            verifier_id: parts.verifier_id,
            alarm: parts.alarm,
            metrics: parts.metrics,
            is_boot_confirmed: AtomicBool::new(false),
            is_boot_registered: AtomicBool::new(false),
            outbox_differs: AtomicBool::new(false),
            is_build_refused: AtomicBool::new(false),
            in_progress: std::sync::Mutex::new(BTreeMap::new()),
            active_evaluations: Arc::default(),
            advice: AdviceMemory::new(),
        }
    }

    /// Records that two peers know of no later boot.
    pub(crate) fn set_boot_confirmed(&self) {
        self.is_boot_confirmed.store(true, Ordering::Release);
    }

    /// Records that the journal has registered this boot, or does not register boots.
    pub(crate) fn set_boot_registered(&self) {
        self.is_boot_registered.store(true, Ordering::Release);
    }

    /// Sets whether GREENs of the sentinel are trusted. Returns the previous value.
    pub(crate) fn set_sentinel_trusted(&self, is_trusted: bool) -> bool {
        !self.outbox_differs.swap(!is_trusted, Ordering::AcqRel)
    }

    /// Switches to the roster and rules that the journal has put into force. `share` is this verifier's share of the
    /// quorum key, if the store has one.
    pub(crate) async fn adopt(&self, trust: &FollowerTrust, rules: BallotRules, share: Option<KeyShare>) {
        self.compare_build(trust.in_force());
        self.policy.replace(trust.policy());
        if let Ok(mut state) = self.state.lock().await {
            self.fetch_new_sources(&state, &trust.in_force().repositories);
            state.public_key_package = share.as_ref().map(|it| it.public().clone());
            self.metrics.set_key_epoch(rules.quorum_key().map(|key| key.epoch));
            state.constitution = Some(Arc::new(trust.in_force().constitution.clone()));
            state.judged_repositories = self.evaluator_set.repositories(&trust.in_force().repositories);
            state.added_repositories.clone_from(&trust.in_force().repositories);
            state.verifier.adopt(rules, share);
            let epoch = trust.in_force().autonomy_epoch;
            state.verifier.observe_epoch(epoch);
        }
    }

    /// The public key package of the share in force.
    pub(crate) async fn public_key_package(&self) -> Option<GroupKeyPackage> {
        let state = self.state.lock().await.ok()?;
        state.public_key_package.clone()
    }

    /// Looks up this executable in the roster's list of approved builds, and records whether the boot policy refuses
    /// it. Runs before the verifier serves, and after each change of the rules.
    fn compare_build(&self, GovernanceInForce { roster, kernel, .. }: &GovernanceInForce) {
        let build = build_id().parse().unwrap_or(Digest::ZERO);
        let seat = roster.verifiers.iter().find(|it| it.verifier_id == self.verifier_id);
        let listing = seat.map_or(BuildListing::Unlisted, |verifier| roster.builds.of_verifier(verifier, &build));
        let is_refused = BootPolicy::of(kernel).refuses(listing);
        self.is_build_refused.store(is_refused, Ordering::Release);
        if is_refused || listing == BuildListing::Unlisted {
            tracing::warn!(%build, is_refused, "this build is not listed: install a listed one, or run `redlatch propose builds`");
        }
    }

    /// Fails if the boot policy refuses this build. Such a verifier neither votes nor advises. It still acts as a
    /// witness, because the receipt that proves a new list of builds needs witnesses.
    fn check_build(&self) -> Result<(), VoteError> {
        if self.is_build_refused.load(Ordering::Acquire) {
            Err(VoteError::Unavailable("the boot policy refuses the build of this verifier"))
        } else {
            Ok(())
        }
    }

    /// The only repositories that this verifier can judge. `None` if it can judge all.
    pub(crate) async fn judged_repositories(&self) -> Option<Vec<String>> {
        self.state.lock().await.ok()?.judged_repositories.clone()
    }

    /// Tests again and again whether the evaluators can fetch from their repositories, and records the results in
    /// `results`. Never returns.
    pub(crate) async fn probe_sources(self: Arc<Self>, results: Probes) {
        let routine = results.routine("");
        let stage = self.policy.now().origin().stage;
        let mut pause = Probes::RETRY_PAUSE;
        loop {
            world::sleep(pause).await;
            let probes = self
                .state
                .lock()
                .await
                .map(|state| self.evaluator_set.probes(&state.added_repositories, stage))
                .unwrap_or_default();
            let count = probes.len();
            for (repository, probe) in probes {
                results.note(&repository, Probe::Git, probe.await);
            }
            routine.succeeded();
            pause = results.pause(count);
        }
    }

    /// Keeps reporting whether a trouble of this verifier prevents its votes. Never returns.
    pub(crate) async fn report_troubles(self: Arc<Self>, routines: Routines) {
        let plan = RoutinePlan::new("judging", "judge requests");
        let routine = routines.add(RoutinePlan { quotes_servers: true, ..plan }, "");
        match routine.repeat(Probes::RETRY_PAUSE, || std::future::ready(self.evaluator_set.health())).await {}
    }

    /// Probes the repositories that are new to this process, so that their git histories are fetched at once. Failures
    /// are ignored here, because a new repository may not exist yet. Only [`Signer::probe_sources`] reports faults.
    fn fetch_new_sources(&self, state: &SignerState, added: &BTreeMap<Name, Text>) {
        let is_starting = state.constitution.is_none();
        let is_new = |name: &str| {
            added
                .keys()
                .any(|repository| repository.as_str() == name && !state.added_repositories.contains_key(repository))
        };
        for (name, probe) in self.evaluator_set.probes(added, self.policy.now().origin().stage) {
            if is_starting || is_new(&name) {
                world::spawn(probe);
            }
        }
    }

    /// Begins to fetch a landing that may soon be frozen. Ignores a pack that no gate of its repository has signed.
    pub(crate) async fn prefetch(&self, landing: AnnouncedLanding, pack: Option<SignedPack>) {
        let pack = match pack {
            Some(pack) => {
                let store = self.store.clone();
                let repository = landing.repository.clone();
                let organism = self.policy.now().origin().organism;
                let check = move || ballot_history::is_pack_of(&store, &pack, organism, &repository).then_some(pack);
                world::blocking(check).await
            }
            None => None,
        };
        if let Ok(state) = self.state.lock().await {
            let repository_url = state.added_repositories.get(&landing.repository).cloned();
            self.evaluator_set.prefetch(AnnouncedLanding { repository_url, ..landing }, pack);
        }
    }

    /// Whether this verifier can vote now.
    pub(crate) async fn can_sign(&self) -> bool {
        let state = self.state.lock().await;
        state.is_ok_and(|it| it.verifier.can_sign()) && self.check_may_sign().is_ok()
    }

    /// Votes on the intent in the request, and returns the sealed vote.
    pub(crate) async fn ballot(&self, request: &[u8], receipt: &str) -> Result<BallotAnswer, VoteError> {
        self.check_may_sign()?;
        let request = SealedVoteRequest::from_canonical(request).map_err(|_| Refusal::NotCanonical)?;
        let policy = self.policy.now();
        let frozen = freeze::verify(&policy, receipt, &request.intent.0).map_err(|error| {
            tracing::warn!(%error, "refused a ballot: its freeze is not proven");
            error.refusal()
        })?;
        let commitment_request = CommitmentRequest { term: request.term, fresh: request.fresh };
        let digest = frozen.digest();
        let locks = self.intent_locks(digest);
        let answer = {
            let _guard = locks.evaluation.lock().await;
            failpoint::reach("verifier.vote");
            self.vote(Arc::new(frozen), commitment_request).await
        };
        failpoint::reach("verifier.sealed");
        self.release_intent(&digest, locks);
        answer
    }

    /// Returns the sealed vote on an intent. Runs the evaluators only if the verifier has not voted on it before.
    async fn vote(
        &self,
        frozen: Arc<FrozenIntent>,
        commitment_request: CommitmentRequest,
    ) -> Result<BallotAnswer, VoteError> {
        let digest = frozen.digest();
        // A fresh value for the evaluators, not a signing nonce.
        let mut nonce = Digest::ZERO;
        let answer_or_evaluate = |state: &mut SignerState, stored: Option<&BallotRecord>| {
            let SignerState { verifier, rng, .. } = state;
            match verifier.handle_vote_request(&frozen, commitment_request, stored, rng)? {
                VoteProgress::Evaluate => {
                    rng.fill_bytes(&mut nonce.0);
                    Ok(None)
                }
                VoteProgress::Effects(effects) => Ok(Some(effects)),
            }
        };
        if let Some(answer) = self.step(digest, None, answer_or_evaluate).await? {
            return Ok(answer);
        }
        let Some(CombinedJudgement { findings, rejects_on_merits }) = self.judge(&frozen, nonce).await? else {
            self.active_evaluations.end(&frozen);
            return Err(VoteError::Unavailable("an evaluator has run out of time, or this verifier has a trouble"));
        };
        let evaluation = Evaluation { verdict: findings.verdict(), findings_digest: findings.digest() };
        // The log must not contain the verdict before the seal list is fixed, because the vote is secret until then.
        tracing::info!({ INTENT_ID } = %digest, "voting");
        let cast = |state: &mut SignerState, stored: Option<&BallotRecord>| {
            let SignerState { verifier, rng, .. } = state;
            let effects = verifier.cast(&frozen, evaluation, commitment_request, stored, rng)?;
            Ok(Some(effects))
        };
        let new_findings = NewFindings { frozen: Arc::clone(&frozen), findings, rejects_on_merits };
        let answer = self.step(digest, Some(new_findings), cast).await;
        self.active_evaluations.end(&frozen);
        answer?.ok_or(STOPPING)
    }

    /// Reveals this verifier's vote in answer to a seal list.
    pub(crate) async fn open(&self, seal_list: &[u8]) -> Result<BallotAnswer, VoteError> {
        self.check_may_sign()?;
        let seal_list = SealList::from_canonical(seal_list).map_err(|_| Refusal::NotCanonical)?;
        failpoint::reach("verifier.open");
        let open =
            |state: &mut SignerState, stored: Option<&BallotRecord>| state.verifier.open(&seal_list, stored).map(Some);
        let answer = self.step(seal_list.intent_digest, None, open).await?;
        answer.ok_or(STOPPING)
    }

    /// Returns the signature share for a package.
    pub(crate) async fn sign(&self, package: &[u8]) -> Result<BallotAnswer, VoteError> {
        self.check_may_sign()?;
        if self.outbox_differs.load(Ordering::Acquire) {
            return Err(VoteError::Unavailable("the sentinel's outbox lacks a RED that this verifier remembers"));
        }
        let package = SigningRequest::from_canonical(package).map_err(|_| Refusal::NotCanonical)?;
        failpoint::reach("verifier.sign");
        let sign = |state: &mut SignerState, stored: Option<&BallotRecord>| {
            let released_before = state.verifier.shares_released();
            let effects = state.verifier.sign(&package, stored)?;
            let released = state.verifier.shares_released() - released_before;
            self.metrics.record_shares(released);
            Ok(Some(effects))
        };
        let answer = self.step(package.intent_digest, None, sign).await?;
        answer.ok_or(STOPPING)
    }

    /// Returns the findings of a vote, if that vote was opened.
    pub(crate) async fn findings(&self, digest: Digest) -> Result<Option<EvaluatorFindings>, VoteError> {
        let store = self.store.clone();
        world::blocking(move || store::opened_findings(&store, &digest))
            .await
            .map_err(|error| self.stop_on_storage_error(&error))
    }

    /// Runs one step of a ballot: passes the state and the ballot's stored record to `call`, and executes the
    /// effects that `call` returns. Stores `new_findings` in the same write as the vote that refers to them. Returns
    /// `None` if the step has produced no answer.
    async fn step(
        &self,
        digest: IntentDigest,
        new_findings: Option<NewFindings>,
        call: impl FnOnce(&mut SignerState, Option<&BallotRecord>) -> Result<Option<Vec<VerifierEffect>>, BallotRefusal>,
    ) -> Result<Option<BallotAnswer>, VoteError> {
        let locks = self.intent_locks(digest);
        let answer = {
            let _guard = locks.step.lock().await;
            self.locked_step(digest, new_findings, call).await
        };
        self.release_intent(&digest, locks);
        answer
    }

    /// Like [`Signer::step`], while no other step of this intent runs.
    async fn locked_step(
        &self,
        digest: IntentDigest,
        new_findings: Option<NewFindings>,
        call: impl FnOnce(&mut SignerState, Option<&BallotRecord>) -> Result<Option<Vec<VerifierEffect>>, BallotRefusal>,
    ) -> Result<Option<BallotAnswer>, VoteError> {
        let stored = self.ballot_record(digest).await?;
        let (effects, sessions) = {
            let mut guard = self.state.lock().await?;
            let state = &mut *guard;
            let effects = call(state, stored.as_ref())?;
            (effects, state.verifier.sessions_open())
        };
        let Some(effects) = effects else {
            return Ok(None);
        };
        // A panic while the state is locked stops the process. The lock is released here, so the write needs its own
        // guard.
        let _stop_on_panic = StopOnPanic(&self.alarm);
        let progress = BallotProgress::of(stored.as_ref(), &effects);
        let opened = progress.as_ref().and_then(|it| it.opened.as_ref());
        let opened_findings_digest = opened.map(|vote| vote.findings_digest);
        // The metrics need the findings of an opened vote. They are read while the disk syncs.
        let written = driver::run_effects(&self.writer, effects, new_findings);
        let (answer, findings) = join(written, self.own_findings(opened_findings_digest)).await;
        let answer = answer.map_err(|error| self.stop_on_storage_error(&error))?;
        let findings = findings.map_err(|error| self.stop_on_storage_error(&error))?;
        // The write of another ballot may have failed meanwhile.
        self.alarm.check()?;
        self.metrics.record_step(progress.as_ref(), sessions);
        if let Some(findings) = findings {
            self.metrics.record_findings(&findings);
        }
        Ok(answer)
    }

    /// The record of a ballot, from memory or from the store. The caller must hold the lock of the intent's steps.
    async fn ballot_record(&self, digest: IntentDigest) -> Result<Option<BallotRecord>, VoteError> {
        let remembered = {
            let state = self.state.lock().await?;
            state.verifier.record(&digest).cloned()
        };
        if remembered.is_some() {
            return Ok(remembered);
        }
        let store = self.store.clone();
        world::blocking(move || store::ballot(&store, &digest))
            .await
            .map_err(|error| self.stop_on_storage_error(&error))
    }

    /// Reads the findings of this verifier's own vote, if there is one.
    async fn own_findings(&self, digest: Option<Digest>) -> Result<Option<EvaluatorFindings>, StorageError> {
        let Some(digest) = digest else {
            return Ok(None);
        };
        let store = self.store.clone();
        world::blocking(move || store::own_findings(&store, &digest)).await
    }

    /// The longest time that an evaluator gets, in milliseconds.
    pub(crate) fn evaluation_ms(&self) -> u64 {
        u64::try_from(self.evaluator_set.deadline().as_millis()).unwrap_or(u64::MAX)
    }

    /// Runs the evaluators on what this verifier knows about the intent. Returns `None` after a timeout.
    ///
    /// If a ballot lacks votes, the queue retries the same commit with a new intent. If this verifier has already
    /// rejected that commit on its merits, it repeats the stored findings, so that a retry gives the commit no second
    /// chance.
    async fn judge(&self, frozen: &Arc<FrozenIntent>, nonce: Digest) -> Result<Option<CombinedJudgement>, VoteError> {
        let store = self.store.clone();
        let frozen = Arc::clone(frozen);
        let active_evaluations = Arc::clone(&self.active_evaluations);
        let constitution = self.state.lock().await?.constitution.clone();
        let reads_history = self.evaluator_set.reads_history();
        let reading = world::blocking(move || {
            let rejection = store::repeated_rejection(&store, &frozen)?;
            let input = if reads_history {
                ballot_history::vote_input(&store, &active_evaluations, frozen, nonce)?
            } else {
                ballot_history::vote_input_without_history(&store, frozen, nonce)?
            };
            ballot_history::with_rules(&store, input, constitution.as_deref()).map(|input| (input, rejection))
        });
        let (input, rejection) = reading.await.map_err(|error| self.stop_on_storage_error(&error))?;
        Ok(match rejection {
            Some(findings) => Some(CombinedJudgement { findings, rejects_on_merits: true }),
            None => self.evaluator_set.evaluate(&Arc::new(input), &self.verifier_id, &self.metrics).await,
        })
    }

    /// Stops the process, because the store has failed.
    fn stop_on_storage_error(&self, error: &StorageError) -> VoteError {
        self.alarm.stop(FatalCause::Storage(error.to_string())).into()
    }

    /// Refuses to sign before peers and journal have confirmed that this is the latest boot.
    fn check_may_sign(&self) -> Result<(), VoteError> {
        self.check_build()?;
        self.check_boot_confirmed()?;
        if self.is_boot_registered.load(Ordering::Acquire) {
            Ok(())
        } else {
            Err(VoteError::Unavailable("the journal has not counted this boot yet"))
        }
    }

    /// Refuses to answer before two peers have confirmed that this is the latest boot.
    pub(crate) fn check_boot_confirmed(&self) -> Result<(), VoteError> {
        if self.is_boot_confirmed.load(Ordering::Acquire) {
            Ok(())
        } else {
            Err(VoteError::Unavailable("fewer than two peers have confirmed this boot"))
        }
    }

    /// The locks of an intent.
    fn intent_locks(&self, digest: IntentDigest) -> Arc<IntentLocks> {
        let mut in_progress = self.in_progress();
        let locks = Arc::clone(in_progress.entry(digest).or_default());
        self.metrics.set_intents_in_progress(in_progress.len());
        locks
    }

    /// Releases the locks of an intent, and removes them if no other call uses them.
    fn release_intent(&self, digest: &IntentDigest, locks: Arc<IntentLocks>) {
        let mut in_progress = self.in_progress();
        drop(locks);
        if in_progress.get(digest).is_some_and(|it| Arc::strong_count(it) == 1) {
            in_progress.remove(digest);
        }
        self.metrics.set_intents_in_progress(in_progress.len());
    }

    fn in_progress(&self) -> std::sync::MutexGuard<'_, BTreeMap<IntentDigest, Arc<IntentLocks>>> {
        self.in_progress.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}
