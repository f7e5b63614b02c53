//! The state of one verifier, and its answers to the three requests of a coordinator.
//!
//! ```text
//!   packet  (vote on this intent)      ─▶ Evaluate ─▶ cast ─▶ [Persist vote + commitments, Send seal]
//!   sheet   (these seals count: open)  ─▶ open ─▶ [Persist sheet, Send vote]
//!   package (three of you: sign)       ─▶ sign ─▶ [Send share]
//! ```
//!
//! The seal is the digest of the signed vote. The vote stays hidden until all seals are fixed in a
//! sheet. The commitments are the public halves of the nonces for the later signature (FROST, RFC 9591). To *issue*
//! commitments means to generate new nonces for them. A coordinator asks for that with a higher *term*. The methods do
//! no I/O, but return effects (in brackets above), which the caller carries out in order.
//!
//! A verifier votes once per intent, opens one sheet per intent, and signs one package per nonce.
//! The vote is durable before its seal is sent, and the sheet before the vote is opened. Nonces are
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
use crate::share::KeyShare;
use crate::tally::{self, Subset};
use crate::terms::{FrozenIntent, OwnSeat, Terms};

pub use answer::{Answer, CommitmentRequest, Evaluation, Next, Refused};
pub use start::{StartFault, Stored};

/// How often a verifier issues fresh commitments for one intent. This limits the work that a
/// hostile coordinator can cause.
pub const ISSUES_MAX: usize = 8;
/// Most ballots in memory at a time.
pub const SESSIONS_OPEN_MAX: usize = 64;

/// A ballot in memory: its stored record, the decoded intent, and the nonces of this boot.
struct Session {
    record: BallotRecord,
    intent: Intent,
    vote: VerifierVote,
    /// The unused nonces, one for each group of three signers.
    nonces: BTreeMap<Subset, Nonce>,
    /// The signature shares that were sent since the ballot came into memory.
    released: Vec<SentShare>,
    /// The value of `Verifier::requests` at the last request about this ballot.
    last_request: u64,
}

/// One verifier. It must not be used again after an effect has failed. Carry out all effects of a
/// call before the next call about the same intent. Calls about other intents may run meanwhile.
pub struct Verifier {
    terms: Terms,
    seat: OwnSeat,
    share: Option<KeyShare>,
    generation: u64,
    state_time: u64,
    autonomy_epoch: AutonomyEpoch,
    sessions: BTreeMap<IntentDigest, Session>,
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
    pub fn check_advisable(&mut self, frozen: &FrozenIntent) -> Result<(), Refused> {
        let intent = frozen.intent();
        if intent.required_authority_variant != AuthorityVariant::Human {
            return Err(Refused::WrongVariant);
        }
        if tally::is_excluded(intent, &self.seat.verifier_id) {
            return Err(Refused::SelfAuthorization);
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
    pub fn confirm_change(&mut self, frozen: &FrozenIntent) -> Result<Envelope, Refused> {
        self.check_advisable(frozen)?;
        Ok(Envelope::try_seal(
            self.terms.scope(),
            &self.seat.key,
            &ChangeConfirmation { intent_digest: frozen.digest() },
        )?)
    }

    /// Switches to new terms, and to the key share that belongs to them. All current nonces are dropped, because they
    /// belong to the earlier roster or key.
    pub fn adopt(&mut self, terms: Terms, share: Option<KeyShare>) {
        self.terms = terms;
        self.share = share;
        for session in self.sessions.values_mut() {
            session.nonces.clear();
        }
    }

    /// The terms in force.
    pub fn terms(&self) -> &Terms {
        &self.terms
    }

    /// This boot's number.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Number of ballots in memory, at most [`SESSIONS_OPEN_MAX`].
    pub fn sessions_open(&self) -> usize {
        self.sessions.len()
    }

    /// The record of a ballot in memory. It equals the store's row, because all effects of earlier
    /// calls were carried out.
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

    /// Takes a coordinator's packet, the request for a sealed vote. `stored` is the store's row
    /// under [`Row::ballot_key`]. It must include every earlier [`VerifierEffect::Persist`]. It is
    /// ignored while the ballot is in memory.
    ///
    /// # Errors
    /// [`Refused`]. Nothing has changed then.
    pub fn handle_packet(
        &mut self,
        frozen: &FrozenIntent,
        asked: CommitmentRequest,
        stored: Option<&BallotRecord>,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<Next, Refused> {
        self.observe(frozen.state_time());
        self.observe_epoch(frozen.intent().autonomy_epoch);
        self.check_votable(frozen)?;
        if !self.recall(&frozen.digest(), stored)? {
            return Ok(Next::Evaluate);
        }
        self.answer_again(&frozen.digest(), asked, rng).map(Next::Effects)
    }

    /// Casts the vote on this intent, and stores it with its commitments in one write. If the verifier
    /// has already voted, it answers with that vote's seal, and ignores `evaluation`.
    ///
    /// # Errors
    /// [`Refused`]. Nothing has changed then.
    pub fn cast(
        &mut self,
        frozen: &FrozenIntent,
        evaluation: Evaluation,
        asked: CommitmentRequest,
        stored: Option<&BallotRecord>,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<Vec<VerifierEffect>, Refused> {
        self.check_votable(frozen)?;
        if self.recall(&frozen.digest(), stored)? {
            return self.answer_again(&frozen.digest(), asked, rng);
        }
        let vote = self.vote_record(frozen, evaluation, rng)?;
        let envelope = Envelope::try_seal(self.terms.scope(), &self.seat.key, &vote)?;
        let record = BallotRecord {
            intent_digest: frozen.digest(),
            intent: frozen.bytes().clone(),
            frozen_at: frozen.state_time(),
            vote: envelope,
            issues: Vec::new(),
            opened_sheet: None,
            released: Vec::new(),
        };
        let mut session = Session {
            record,
            intent: frozen.intent().clone(),
            vote,
            nonces: BTreeMap::new(),
            released: Vec::new(),
            last_request: self.requests,
        };
        self.issue(&mut session, asked, rng)?;
        let effects = self.persist_and_seal(&session);
        self.sessions.insert(frozen.digest(), session);
        Ok(effects)
    }

    /// Opens a sheet: reveals the vote behind the seal. The verifier then opens no other sheet for
    /// this intent.
    ///
    /// # Errors
    /// [`Refused`]. Nothing has changed then. [`Refused::AlreadyOpened`] contains the sheet that
    /// was opened before.
    pub fn open(&mut self, sheet: &SealList, stored: Option<&BallotRecord>) -> Result<Vec<VerifierEffect>, Refused> {
        let digest = sheet.intent_digest;
        if !self.recall(&digest, stored)? {
            return Err(Refused::UnknownIntent);
        }
        let session = self.sessions.get_mut(&digest).ok_or(Refused::UnknownIntent)?;
        let vote = session.record.vote.clone();
        if let Some(opened) = &session.record.opened_sheet {
            return if opened == sheet {
                Ok(vec![VerifierEffect::Send(Answer::Opened(vote))])
            } else {
                Err(Refused::AlreadyOpened(Box::new(opened.clone())))
            };
        }
        tally::check_sheet(&self.terms, digest, sheet).map_err(|_| Refused::BadSheet)?;
        if sheet.seal_of(&self.seat.verifier_id) != Some(&vote.digest()) {
            return Err(Refused::BadSheet);
        }
        session.record.opened_sheet = Some(sheet.clone());
        Ok(vec![persist(&session.record), VerifierEffect::Send(Answer::Opened(vote))])
    }

    /// The share of the quorum key in force, if the verifier has it.
    fn current_share(&self) -> Option<&KeyShare> {
        let key = self.terms.quorum_key()?;
        self.share.as_ref().filter(|s| s.epoch() == key.epoch && s.public().group_key == key.group_key)
    }

    /// Checks that this verifier may vote on the intent now.
    fn check_votable(&self, frozen: &FrozenIntent) -> Result<(), Refused> {
        let intent = frozen.intent();
        if intent.required_authority_variant != AuthorityVariant::AgentQuorum {
            return Err(Refused::WrongVariant);
        }
        if tally::is_excluded(intent, &self.seat.verifier_id) {
            return Err(Refused::SelfAuthorization);
        }
        self.check_in_force(intent)?;
        if !self.terms.govern(intent) || !self.is_seated() {
            return Err(Refused::StaleRoster);
        }
        self.current_share().ok_or(Refused::StaleRoster)?;
        Ok(())
    }

    /// Whether the roster in force still has this seat with this key.
    fn is_seated(&self) -> bool {
        let found = self.terms.roster().verifier(&self.seat.verifier_id);
        found.is_some_and(|it| it.vote_key == self.seat.key.public_key() && it.identifier == self.seat.identifier)
    }

    /// Checks that the intent has not expired, and belongs to the current autonomy epoch. The verifier knows
    /// time and epoch only from the proofs that it has received, so both may lag behind the journal.
    fn check_in_force(&self, intent: &Intent) -> Result<(), Refused> {
        if intent.expires_at <= self.state_time {
            return Err(Refused::Expired);
        }
        if intent.autonomy_epoch < self.autonomy_epoch {
            return Err(Refused::EpochFenced);
        }
        Ok(())
    }

    /// Returns whether this verifier has voted on the intent. If so, the ballot is in memory afterwards: it is loaded
    /// from `stored` if necessary. If not, there is room in memory for a new ballot.
    fn recall(&mut self, digest: &IntentDigest, stored: Option<&BallotRecord>) -> Result<bool, Refused> {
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
        let intent = Intent::from_canonical(&record.intent.0).map_err(|_| Refused::UnknownIntent)?;
        let vote = VerifierVote::from_canonical(&record.vote.body.0).map_err(|_| Refused::UnknownIntent)?;
        let mut record = record.clone();
        if Bug::SheetForgotten.planted() {
            record.opened_sheet = None;
        }
        let session = Session {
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
    ) -> Result<VerifierVote, Refused> {
        let key = self.terms.quorum_key().ok_or(Refused::StaleRoster)?;
        let mut salt = Digest::ZERO;
        rng.fill_bytes(&mut salt.0);
        Ok(VerifierVote {
            intent_digest: frozen.digest(),
            verifier_id: self.seat.verifier_id.clone(),
            verdict: evaluation.verdict,
            findings_digest: evaluation.findings_digest,
            salt,
            roster_epoch: self.terms.roster().roster_epoch,
            quorum_key_epoch: key.epoch,
        })
    }

    /// Answers a repeated packet. The vote stays the same. The verifier issues fresh commitments if it has restarted
    /// since the last issue, or if the packet has a higher term, but at most `ISSUES_MAX` times for one intent.
    fn answer_again(
        &mut self,
        digest: &IntentDigest,
        asked: CommitmentRequest,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<Vec<VerifierEffect>, Refused> {
        let Some(mut session) = self.sessions.remove(digest) else {
            return Err(Refused::UnknownIntent);
        };
        if !self.vote_is_current(&session.vote) {
            self.sessions.insert(*digest, session);
            return Err(Refused::StaleRoster);
        }
        // The nonces of an earlier boot are lost. A higher term asks for new ones.
        let wants_fresh =
            session.record.issues.last().is_none_or(|i| i.boot_generation != self.generation || i.term < asked.term);
        let may_issue = session.record.issues.len() < ISSUES_MAX;
        let effects = if wants_fresh && may_issue {
            self.issue(&mut session, asked, rng).map(|()| self.persist_and_seal(&session))
        } else {
            Ok(vec![self.sealed_answer(&session)])
        };
        self.sessions.insert(*digest, session);
        effects
    }

    /// Whether the vote was cast under the roster and the quorum key that are in force.
    fn vote_is_current(&self, vote: &VerifierVote) -> bool {
        vote.roster_epoch == self.terms.roster().roster_epoch
            && Some(vote.quorum_key_epoch) == self.terms.quorum_key().map(|k| k.epoch)
    }

    /// Generates fresh nonces, one for each group of three signers with this verifier, and records their commitments.
    /// Earlier nonces are dropped.
    fn issue(
        &self,
        session: &mut Session,
        asked: CommitmentRequest,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<(), Refused> {
        let share = self.current_share().ok_or(Refused::StaleRoster)?;
        let number = session.record.issues.len() as u64 + 1;
        let vote = session.record.vote.digest();
        // The context is mixed into the nonces, so that they differ even if the random generator repeats itself.
        let context = if Bug::NonceDerived.planted() {
            vote
        } else {
            Digest::of_parts(&[&vote.0, &self.generation.to_be_bytes(), &number.to_be_bytes(), &asked.fresh.0])
        };
        let mut nonces = BTreeMap::new();
        for subset in Subset::of_member(self.seat.identifier) {
            let nonce = Nonce::draw(share, subset, &context, rng).map_err(|_| Refused::BadPackage)?;
            nonces.insert(subset, nonce);
        }
        let commitments = SigningCommitments {
            intent_digest: session.record.intent_digest,
            verifier_id: self.seat.verifier_id.clone(),
            vote_digest: session.record.vote.digest(),
            quorum_key_epoch: share.epoch(),
            boot_generation: self.generation,
            issue: number,
            commitments: nonces.values().map(|n| n.commitment().clone()).collect(),
        };
        session.record.issues.push(NonceBatch {
            boot_generation: self.generation,
            term: asked.term,
            commitments: Envelope::try_seal(self.terms.scope(), &self.seat.key, &commitments)?,
        });
        session.nonces = nonces;
        Ok(())
    }

    fn persist_and_seal(&self, session: &Session) -> Vec<VerifierEffect> {
        vec![persist(&session.record), self.sealed_answer(session)]
    }

    /// Builds the answer to a packet: the seal, the commitments if their nonces still exist, and the sheet if one was
    /// opened.
    fn sealed_answer(&self, session: &Session) -> VerifierEffect {
        let commitments = session
            .record
            .issues
            .last()
            .filter(|i| i.boot_generation == self.generation && !session.nonces.is_empty())
            .map(|i| i.commitments.clone());
        VerifierEffect::Send(Answer::Sealed(Box::new(SealedAnswer {
            sealed: SealedVote::of(&session.record.vote, self.seat.verifier_id.clone()),
            commitments,
            opened_sheet: session.record.opened_sheet.clone(),
        })))
    }
}

impl Session {
    fn ballot_intent(&self) -> BallotIntent<'_> {
        BallotIntent { intent: &self.intent, digest: self.record.intent_digest, frozen_at: self.record.frozen_at }
    }
}

fn persist(record: &BallotRecord) -> VerifierEffect {
    VerifierEffect::Persist(vec![Row::Ballot(Box::new(record.clone()))])
}
