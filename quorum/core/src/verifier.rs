//! The state of one verifier, and its answers to the three requests of a coordinator.
//!
//! ```text
//!   vote on this intent       ─▶ Evaluate ─▶ cast ─▶ [Persist vote + commitments, Send seal]
//!   these seals count: open   ─▶ open ─▶ [Persist seal list, Send vote]
//!   three of you: sign        ─▶ sign ─▶ [Send share]
//! ```
//!
//! The vote stays hidden until all seals are fixed in a list. The commitments are the public halves of the nonces for
//! the later signature (FROST, RFC 9591). A coordinator asks for new nonces with a higher term. The methods do no I/O,
//! but return effects (in brackets above), which the caller executes in order.
//!
//! A verifier votes once per intent, opens one seal list per intent, and signs one package per nonce.
//! The vote is durable before its seal is sent, and the seal list before the vote is opened. Nonces are
//! in memory only. A restart loses them, so the verifier cannot use a nonce again, and need not
//! store its signature shares. The caller evaluates the intent and verifies receipts.

mod answer;
mod sign;
mod start;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use rand_core::{CryptoRng, RngCore};
use redlatch_types::records::{AuthorityVariant, ChangeConfirmation, Intent, SealList, SealedVote, VerifierVote};
use redlatch_types::{AutonomyEpoch, Canonical, Digest, Envelope, IntentDigest};

use crate::decision::BallotIntent;
use crate::messages::{SealedAnswer, SigningCommitments};
use crate::nonce::Nonce;
use crate::planted::Bug;
use crate::records::{BallotRecord, NonceBatch, Row, SentShare, VerifierEffect};
use crate::rules::{BallotRules, FrozenIntent, OwnSeat};
use crate::share::KeyShare;
use crate::tally::{self, SignerSubset};

pub use answer::{BallotAnswer, BallotRefusal, CommitmentRequest, Evaluation, VoteProgress};
pub use start::{StartFault, StartupState};

/// How often a verifier generates fresh nonces for one intent. This limits the work that a
/// hostile coordinator can cause.
pub const NONCE_BATCHES_MAX: usize = 8;
/// Most ballots in memory at a time.
pub const SESSIONS_OPEN_MAX: usize = 64;

/// A ballot in memory: its stored record, the decoded intent, and the nonces of this boot.
struct ActiveBallot {
    record: BallotRecord,
    intent: Intent,
    vote: VerifierVote,
    /// The unused nonces, one for each group of three signers.
    nonces: BTreeMap<SignerSubset, Nonce>,
    /// The signature shares that were sent since the ballot came into memory.
    released: Vec<SentShare>,
    /// The value of `Verifier::requests` at the last request about this ballot.
    last_request: u64,
}

/// One verifier. It must not be used again after an effect has failed. Execute all effects of a
/// call before the next call about the same intent. Calls about other intents may run meanwhile.
pub struct Verifier {
    rules: BallotRules,
    seat: OwnSeat,
    share: Option<KeyShare>,
    boot_number: u64,
    state_time: u64,
    autonomy_epoch: AutonomyEpoch,
    sessions: BTreeMap<IntentDigest, ActiveBallot>,
    /// Counts requests, to find the least recently used ballot. That ballot is evicted from memory first.
    requests: u64,
    /// Counts the signature shares of this boot.
    shares_released: u64,
}

impl Verifier {
    /// Advances the verifier's clock to a state time from a verified proof, in milliseconds. An
    /// earlier time changes nothing.
    pub fn observe(&mut self, state_time: u64) {
        self.state_time = self.state_time.max(state_time);
    }

    /// Takes an autonomy epoch from a verified proof. The verifier then refuses intents of earlier
    /// epochs. An earlier epoch changes nothing.
    pub fn observe_epoch(&mut self, epoch: AutonomyEpoch) {
        self.autonomy_epoch = self.autonomy_epoch.max(epoch);
    }

    /// Checks that this verifier may advise persons on the intent: persons decide it, it is still in
    /// force, and this verifier has no part in it. On any other intent, advice could reveal a vote.
    pub fn check_advisable(&mut self, frozen: &FrozenIntent) -> Result<(), BallotRefusal> {
        let intent = frozen.intent();
        if intent.required_authority_variant != AuthorityVariant::Human {
            return Err(BallotRefusal::WrongVariant);
        }
        if tally::is_excluded(intent, &self.seat.verifier_id) {
            return Err(BallotRefusal::SelfAuthorization);
        }
        self.observe(frozen.state_time());
        self.observe_epoch(intent.autonomy_epoch);
        self.check_in_force(intent)
    }

    /// Signs a confirmation that the intent lands the change that persons have approved. This method does not compare
    /// the changes: the caller must have done so.
    ///
    /// # Errors
    /// The same as [`Verifier::check_advisable`].
    pub fn confirm_change(&mut self, frozen: &FrozenIntent) -> Result<Envelope, BallotRefusal> {
        self.check_advisable(frozen)?;
        Ok(Envelope::try_sign(
            self.rules.scope(),
            &self.seat.key,
            &ChangeConfirmation { intent_digest: frozen.digest() },
        )?)
    }

    /// Switches to new rules, and to the key share that belongs to them. All current nonces are dropped, because they
    /// belong to the earlier roster or key.
    pub fn adopt(&mut self, rules: BallotRules, share: Option<KeyShare>) {
        self.rules = rules;
        self.share = share;
        for session in self.sessions.values_mut() {
            session.nonces.clear();
        }
    }

    /// The rules in force.
    pub fn rules(&self) -> &BallotRules {
        &self.rules
    }

    /// This boot's number.
    pub fn boot_number(&self) -> u64 {
        self.boot_number
    }

    /// Number of ballots in memory, at most [`SESSIONS_OPEN_MAX`].
    pub fn sessions_open(&self) -> usize {
        self.sessions.len()
    }

    /// The record of a ballot in memory. It equals the store's row, because all effects of earlier
    /// calls were executed.
    pub fn record(&self, intent: &IntentDigest) -> Option<&BallotRecord> {
        self.sessions.get(intent).map(|it| &it.record)
    }

    /// Number of signature shares that this boot has made.
    pub fn shares_released(&self) -> u64 {
        self.shares_released
    }

    /// Whether the verifier has a share of the key in force, and its vote key works.
    pub fn can_sign(&self) -> bool {
        self.current_share().is_some() && self.seat.key.fault().is_none()
    }

    /// Takes a coordinator's request for a sealed vote. `stored` is the store's row
    /// under [`Row::ballot_key`]. It must include every earlier [`VerifierEffect::Persist`]. It is
    /// ignored while the ballot is in memory.
    ///
    /// # Errors
    /// [`BallotRefusal`]. Nothing has changed then.
    pub fn handle_vote_request(
        &mut self,
        frozen: &FrozenIntent,
        request: CommitmentRequest,
        stored: Option<&BallotRecord>,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<VoteProgress, BallotRefusal> {
        self.observe(frozen.state_time());
        self.observe_epoch(frozen.intent().autonomy_epoch);
        self.check_votable(frozen)?;
        if !self.load_ballot(&frozen.digest(), stored)? {
            return Ok(VoteProgress::Evaluate);
        }
        self.answer_again(&frozen.digest(), request, rng).map(VoteProgress::Effects)
    }

    /// Casts the vote on this intent, and stores it with its commitments in one write. If the verifier
    /// has already voted, it answers with that vote's seal, and ignores `evaluation`.
    ///
    /// # Errors
    /// [`BallotRefusal`]. Nothing has changed then.
    pub fn cast(
        &mut self,
        frozen: &FrozenIntent,
        evaluation: Evaluation,
        request: CommitmentRequest,
        stored: Option<&BallotRecord>,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<Vec<VerifierEffect>, BallotRefusal> {
        self.check_votable(frozen)?;
        if self.load_ballot(&frozen.digest(), stored)? {
            return self.answer_again(&frozen.digest(), request, rng);
        }
        let vote = self.vote_record(frozen, evaluation, rng)?;
        let envelope = Envelope::try_sign(self.rules.scope(), &self.seat.key, &vote)?;
        let record = BallotRecord {
            intent_digest: frozen.digest(),
            intent: frozen.bytes().clone(),
            frozen_at: frozen.state_time(),
            vote: envelope,
            nonce_batches: Vec::new(),
            opened_seal_list: None,
            released: Vec::new(),
        };
        let mut session = ActiveBallot {
            record,
            intent: frozen.intent().clone(),
            vote,
            nonces: BTreeMap::new(),
            released: Vec::new(),
            last_request: self.requests,
        };
        self.generate_nonces(&mut session, request, rng)?;
        let effects = self.persist_and_seal(&session);
        self.sessions.insert(frozen.digest(), session);
        Ok(effects)
    }

    /// Opens a seal list: reveals the vote behind the seal. The verifier then opens no other seal list for
    /// this intent.
    ///
    /// # Errors
    /// [`BallotRefusal`]. Nothing has changed then. [`BallotRefusal::AlreadyOpened`] contains the seal list that
    /// was opened before.
    pub fn open(
        &mut self,
        seal_list: &SealList,
        stored: Option<&BallotRecord>,
    ) -> Result<Vec<VerifierEffect>, BallotRefusal> {
        let digest = seal_list.intent_digest;
        if !self.load_ballot(&digest, stored)? {
            return Err(BallotRefusal::UnknownIntent);
        }
        let session = self.sessions.get_mut(&digest).ok_or(BallotRefusal::UnknownIntent)?;
        let vote = session.record.vote.clone();
        if let Some(opened) = &session.record.opened_seal_list {
            return if opened == seal_list {
                Ok(vec![VerifierEffect::Send(BallotAnswer::Opened(vote))])
            } else {
                Err(BallotRefusal::AlreadyOpened(Box::new(opened.clone())))
            };
        }
        tally::check_seal_list(&self.rules, digest, seal_list).map_err(|_| BallotRefusal::BadSealList)?;
        if seal_list.seal_of(&self.seat.verifier_id) != Some(&vote.digest()) {
            return Err(BallotRefusal::BadSealList);
        }
        session.record.opened_seal_list = Some(seal_list.clone());
        Ok(vec![persist(&session.record), VerifierEffect::Send(BallotAnswer::Opened(vote))])
    }

    /// The share of the quorum key in force, if the verifier has it.
    fn current_share(&self) -> Option<&KeyShare> {
        let key = self.rules.quorum_key()?;
        self.share.as_ref().filter(|s| s.epoch() == key.epoch && s.public().group_key == key.group_key)
    }

    /// Checks that this verifier may vote on the intent now.
    fn check_votable(&self, frozen: &FrozenIntent) -> Result<(), BallotRefusal> {
        let intent = frozen.intent();
        if intent.required_authority_variant != AuthorityVariant::AgentQuorum {
            return Err(BallotRefusal::WrongVariant);
        }
        if tally::is_excluded(intent, &self.seat.verifier_id) {
            return Err(BallotRefusal::SelfAuthorization);
        }
        self.check_in_force(intent)?;
        if !self.rules.apply_to(intent) || !self.is_seated() {
            return Err(BallotRefusal::StaleRoster);
        }
        self.current_share().ok_or(BallotRefusal::StaleRoster)?;
        Ok(())
    }

    /// Whether the roster in force still has this seat with this key.
    fn is_seated(&self) -> bool {
        let found = self.rules.roster().verifier(&self.seat.verifier_id);
        found.is_some_and(|verifier| {
            verifier.vote_key == self.seat.key.public_key() && verifier.identifier == self.seat.identifier
        })
    }

    /// Checks that the intent has not expired, and belongs to the current autonomy epoch. The verifier knows
    /// time and epoch only from the proofs that it has received, so both may lag behind the journal.
    fn check_in_force(&self, intent: &Intent) -> Result<(), BallotRefusal> {
        if intent.expires_at <= self.state_time {
            return Err(BallotRefusal::Expired);
        }
        if intent.autonomy_epoch < self.autonomy_epoch {
            return Err(BallotRefusal::EpochFenced);
        }
        Ok(())
    }

    /// Returns whether this verifier has voted on the intent. If so, the ballot is in memory afterwards: it is loaded
    /// from `stored` if necessary. If not, there is room in memory for a new ballot.
    fn load_ballot(&mut self, digest: &IntentDigest, stored: Option<&BallotRecord>) -> Result<bool, BallotRefusal> {
        self.requests += 1;
        if let Some(session) = self.sessions.get_mut(digest) {
            session.last_request = self.requests;
            return Ok(true);
        }
        self.make_room();
        let stored = stored.filter(|r| r.intent_digest == *digest && !Bug::VoteForgotten.planted());
        let Some(record) = stored else {
            return Ok(false);
        };
        let intent = Intent::from_canonical(&record.intent.0).map_err(|_| BallotRefusal::UnknownIntent)?;
        let vote = VerifierVote::from_canonical(&record.vote.body.0).map_err(|_| BallotRefusal::UnknownIntent)?;
        let mut record = record.clone();
        if Bug::SheetForgotten.planted() {
            record.opened_seal_list = None;
        }
        let session = ActiveBallot {
            record,
            intent,
            vote,
            nonces: BTreeMap::new(),
            released: Vec::new(),
            last_request: self.requests,
        };
        self.sessions.insert(*digest, session);
        Ok(true)
    }

    /// If memory is full, drops the least recently used ballot. Its record stays in the store.
    /// Its nonces are lost, so a coordinator must ask for fresh ones.
    fn make_room(&mut self) {
        while self.sessions.len() >= SESSIONS_OPEN_MAX {
            let oldest = self.sessions.iter().min_by_key(|(_, it)| it.last_request);
            let Some(oldest) = oldest.map(|(digest, _)| *digest) else {
                return;
            };
            self.sessions.remove(&oldest);
        }
    }

    fn vote_record(
        &self,
        frozen: &FrozenIntent,
        evaluation: Evaluation,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<VerifierVote, BallotRefusal> {
        let key = self.rules.quorum_key().ok_or(BallotRefusal::StaleRoster)?;
        let mut salt = Digest::ZERO;
        rng.fill_bytes(&mut salt.0);
        Ok(VerifierVote {
            intent_digest: frozen.digest(),
            verifier_id: self.seat.verifier_id.clone(),
            verdict: evaluation.verdict,
            findings_digest: evaluation.findings_digest,
            salt,
            roster_epoch: self.rules.roster().roster_epoch,
            quorum_key_epoch: key.epoch,
        })
    }

    /// Answers a repeated vote request. The vote stays the same. The verifier generates fresh nonces if it has
    /// restarted since the last batch, or if the request has a higher term, but at most `NONCE_BATCHES_MAX` times for
    /// one intent.
    fn answer_again(
        &mut self,
        digest: &IntentDigest,
        request: CommitmentRequest,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<Vec<VerifierEffect>, BallotRefusal> {
        let Some(mut session) = self.sessions.remove(digest) else {
            return Err(BallotRefusal::UnknownIntent);
        };
        if !self.vote_is_current(&session.vote) {
            self.sessions.insert(*digest, session);
            return Err(BallotRefusal::StaleRoster);
        }
        // The nonces of an earlier boot are lost. A higher term asks for new ones.
        let wants_fresh = session
            .record
            .nonce_batches
            .last()
            .is_none_or(|batch| batch.boot_number != self.boot_number || batch.term < request.term);
        let may_issue = session.record.nonce_batches.len() < NONCE_BATCHES_MAX;
        let effects = if wants_fresh && may_issue {
            self.generate_nonces(&mut session, request, rng).map(|()| self.persist_and_seal(&session))
        } else {
            Ok(vec![self.sealed_answer(&session)])
        };
        self.sessions.insert(*digest, session);
        effects
    }

    /// Whether the vote was cast under the roster and the quorum key that are in force.
    fn vote_is_current(&self, vote: &VerifierVote) -> bool {
        vote.roster_epoch == self.rules.roster().roster_epoch
            && Some(vote.quorum_key_epoch) == self.rules.quorum_key().map(|k| k.epoch)
    }

    /// Generates fresh nonces, one for each group of three signers with this verifier, and records their commitments.
    /// Earlier nonces are dropped.
    fn generate_nonces(
        &self,
        session: &mut ActiveBallot,
        request: CommitmentRequest,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<(), BallotRefusal> {
        let share = self.current_share().ok_or(BallotRefusal::StaleRoster)?;
        let number = session.record.nonce_batches.len() as u64 + 1;
        let vote = session.record.vote.digest();
        // The context is mixed into the nonces, so that they differ even if the random generator repeats itself.
        let context = if Bug::NonceDerived.planted() {
            vote
        } else {
            Digest::of_parts(&[&vote.0, &self.boot_number.to_be_bytes(), &number.to_be_bytes(), &request.fresh.0])
        };
        let mut nonces = BTreeMap::new();
        for subset in SignerSubset::of_member(self.seat.identifier) {
            let nonce = Nonce::generate(share, subset, &context, rng).map_err(|_| BallotRefusal::BadPackage)?;
            nonces.insert(subset, nonce);
        }
        let commitments = SigningCommitments {
            intent_digest: session.record.intent_digest,
            verifier_id: self.seat.verifier_id.clone(),
            vote_digest: session.record.vote.digest(),
            quorum_key_epoch: share.epoch(),
            boot_number: self.boot_number,
            batch_number: number,
            commitments: nonces.values().map(|n| n.commitment().clone()).collect(),
        };
        session.record.nonce_batches.push(NonceBatch {
            boot_number: self.boot_number,
            term: request.term,
            commitments: Envelope::try_sign(self.rules.scope(), &self.seat.key, &commitments)?,
        });
        session.nonces = nonces;
        Ok(())
    }

    fn persist_and_seal(&self, session: &ActiveBallot) -> Vec<VerifierEffect> {
        vec![persist(&session.record), self.sealed_answer(session)]
    }

    /// Builds the answer to a vote request: the seal, the commitments if their nonces still exist, and the seal list if
    /// one was opened.
    fn sealed_answer(&self, session: &ActiveBallot) -> VerifierEffect {
        let commitments = session
            .record
            .nonce_batches
            .last()
            .filter(|batch| batch.boot_number == self.boot_number && !session.nonces.is_empty())
            .map(|batch| batch.commitments.clone());
        VerifierEffect::Send(BallotAnswer::Sealed(Box::new(SealedAnswer {
            sealed: SealedVote::of(&session.record.vote, self.seat.verifier_id.clone()),
            commitments,
            opened_seal_list: session.record.opened_seal_list.clone(),
        })))
    }
}

impl ActiveBallot {
    fn ballot_intent(&self) -> BallotIntent<'_> {
        BallotIntent { intent: &self.intent, digest: self.record.intent_digest, frozen_at: self.record.frozen_at }
    }
}

fn persist(record: &BallotRecord) -> VerifierEffect {
    VerifierEffect::Persist(vec![Row::Ballot(Box::new(record.clone()))])
}
