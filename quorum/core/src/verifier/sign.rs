//! Makes a verifier's share of the quorum's signature.
//!
//! A signing package contains the votes, the GREEN and the commitments of three signers, but not
//! the message to sign. The verifier checks the package, uses its own stored vote, and builds the
//! message itself. So it never signs bytes that it has received.
//!
//! A package that names an unused nonce uses it up, even if the verifier then refuses. The signature share is
//! not stored. A restart loses the nonce, so no other package can be signed with that nonce afterwards.

use redlatch_types::records::{SentinelVerdict, VerifierVote, VoteVerdict};
use redlatch_types::{Canonical, Digest, Envelope, Signed};

use super::{ActiveBallot, BallotAnswer, BallotRefusal, Verifier};
use crate::decision;
use crate::group::{self, OwnCommitment};
use crate::messages::{EncodedNonceCommitment, SignatureShare, SigningCommitments, SigningRequest};
use crate::nonce::Nonce;
use crate::records::{BallotRecord, SentShare, VerifierEffect};
use crate::tally::{self, THRESHOLD, TallyFault};

impl Verifier {
    /// Answers a signing package. A repeated package gets the same share while the ballot is in
    /// memory. Every other package for a used or lost nonce is refused with
    /// [`BallotRefusal::AlreadySpent`].
    ///
    /// # Errors
    /// [`BallotRefusal`]. No share was made. If the package named an existing nonce, that nonce is used
    /// up.
    pub fn sign(
        &mut self,
        package: &SigningRequest,
        stored: Option<&BallotRecord>,
    ) -> Result<Vec<VerifierEffect>, BallotRefusal> {
        let digest = package.intent_digest;
        if !self.load_ballot(&digest, stored)? {
            return Err(BallotRefusal::UnknownIntent);
        }
        let Some(mut session) = self.sessions.remove(&digest) else {
            return Err(BallotRefusal::UnknownIntent);
        };
        let released_before = session.released.len();
        let answer = self.sign_once(&mut session, package);
        self.shares_released += (session.released.len() - released_before) as u64;
        self.sessions.insert(digest, session);
        answer
    }

    fn sign_once(
        &self,
        session: &mut ActiveBallot,
        package: &SigningRequest,
    ) -> Result<Vec<VerifierEffect>, BallotRefusal> {
        let package_digest = package.digest();
        let mut released = session.released.iter();
        if let Some(earlier) = released.find(|r| r.package_digest == package_digest) {
            return Ok(vec![VerifierEffect::Send(BallotAnswer::Share(earlier.share.clone()))]);
        }
        if !self.vote_is_current(&session.vote) {
            return Err(BallotRefusal::StaleRoster);
        }
        // Remove the nonce from the session before the other checks. If one of them fails, the nonce is dropped unused.
        let nonce = take_nonce(session, package)?;
        let commitments = self.check_commitments(package)?;
        let message = self.check_and_rebuild(session, package)?;
        let share = self.current_share().ok_or(BallotRefusal::StaleRoster)?;
        let lines: Vec<(u16, &EncodedNonceCommitment)> = commitments.iter().map(|(i, c)| (*i, c)).collect();
        let own = OwnCommitment { encoded: nonce.commitment(), points: nonce.points() };
        let signing = group::signing_package(&lines, Some(own), &message).map_err(|_| BallotRefusal::BadPackage)?;
        let share = nonce.sign(share, &signing).map_err(|_| BallotRefusal::BadPackage)?;
        let record = SignatureShare {
            intent_digest: package.intent_digest,
            verifier_id: self.seat.verifier_id.clone(),
            package_digest,
            share,
        };
        let envelope = Envelope::try_sign(self.rules.scope(), &self.seat.key, &record)?;
        session.released.push(SentShare { package_digest, share: envelope.clone() });
        Ok(vec![VerifierEffect::Send(BallotAnswer::Share(envelope))])
    }

    /// Checks the three commitments. Each must be signed by its member, for this intent, key and
    /// subset. Returns each member's identifier with its commitment for the package's subset.
    fn check_commitments(&self, package: &SigningRequest) -> Result<Vec<(u16, EncodedNonceCommitment)>, BallotRefusal> {
        let members = package.subset.members();
        let is_complete = members.len() == usize::from(THRESHOLD)
            && package.commitments.len() == members.len()
            && members.contains(&self.seat.identifier);
        if !is_complete {
            return Err(BallotRefusal::BadPackage);
        }
        let mut lines = Vec::new();
        for (member, envelope) in members.into_iter().zip(&package.commitments) {
            lines.push((member, self.check_commitment(package, member, envelope)?));
        }
        Ok(lines)
    }

    fn check_commitment(
        &self,
        package: &SigningRequest,
        member: u16,
        envelope: &Envelope,
    ) -> Result<EncodedNonceCommitment, BallotRefusal> {
        let signed = envelope.open::<SigningCommitments>().map_err(|_| BallotRefusal::BadSignature)?;
        let verifier = self.rules.by_identifier(member).ok_or(BallotRefusal::BadPackage)?;
        let record = signed.record();
        if *signed.key() != verifier.vote_key
            || *signed.scope() != self.rules.scope()
            || record.verifier_id != verifier.verifier_id
        {
            return Err(BallotRefusal::BadSignature);
        }
        let key_epoch = self.rules.quorum_key().map(|k| k.epoch);
        if Some(record.quorum_key_epoch) != key_epoch {
            return Err(BallotRefusal::StaleRoster);
        }
        let is_listed = package.seal_list.seal_of(&record.verifier_id) == Some(&record.vote_digest);
        if record.intent_digest != package.intent_digest || !is_listed {
            return Err(BallotRefusal::BadPackage);
        }
        record.for_subset(package.subset).cloned().ok_or(BallotRefusal::BadPackage)
    }

    /// Checks everything that a signature needs, and builds the message to sign.
    fn check_and_rebuild(&self, session: &ActiveBallot, package: &SigningRequest) -> Result<Vec<u8>, BallotRefusal> {
        if session.vote.verdict != VoteVerdict::Approve {
            return Err(BallotRefusal::NotApproved);
        }
        self.check_in_force(&session.intent)?;
        if session.record.opened_seal_list.as_ref() != Some(&package.seal_list) {
            return Err(BallotRefusal::BadSealList);
        }
        let ballot_intent = session.ballot_intent();
        let votes = open_votes(&package.votes)?;
        let counted =
            tally::count(&self.rules, ballot_intent.intent, ballot_intent.digest, &package.seal_list, &votes)?;
        // The verifier need not compare its own vote in the package with its stored vote. It has opened this seal list,
        // so the list has the digest of the stored vote, and `count` has checked each vote against the list.
        tally::check_minimums(self.rules.minimums(), &counted)?;
        if !tally::may_sign(&self.rules, &counted, package.subset) {
            return Err(TallyFault::InsufficientIndependence.into());
        }
        let green = package.green.open::<SentinelVerdict>().map_err(|_| BallotRefusal::SentinelRequired)?;
        decision::check_green(&self.rules, ballot_intent, self.state_time, &green)
            .map_err(|_| BallotRefusal::SentinelRequired)?;
        let seal_list = &package.seal_list;
        let subset = package.subset;
        let decision = decision::build_decision(&self.rules, ballot_intent, &green, seal_list, counted, subset)
            .ok_or(BallotRefusal::StaleRoster)?;
        Ok(decision::message(&self.rules, &decision))
    }
}

/// Checks the signatures of votes. The votes must be in ascending order of voter.
pub(crate) fn open_votes(votes: &[Envelope]) -> Result<Vec<Signed<VerifierVote>>, BallotRefusal> {
    let mut opened: Vec<Signed<VerifierVote>> = Vec::new();
    for envelope in votes {
        let vote = envelope.open().map_err(|_| BallotRefusal::BadSignature)?;
        opened.push(vote);
    }
    let is_ascending = opened.windows(2).all(|pair| pair[0].record().verifier_id < pair[1].record().verifier_id);
    if is_ascending { Ok(opened) } else { Err(BallotRefusal::BadPackage) }
}

/// Removes and returns the nonce for the package's subset. Fails if the nonce was used or lost, or if the package does
/// not contain this verifier's latest commitments.
fn take_nonce(session: &mut ActiveBallot, package: &SigningRequest) -> Result<Nonce, BallotRefusal> {
    let batch = session.record.nonce_batches.last().ok_or(BallotRefusal::AlreadySpent)?;
    let package_commitments: Vec<Digest> = package.commitments.iter().map(|e| Digest::of(&e.to_canonical())).collect();
    if !package_commitments.contains(&Digest::of(&batch.commitments.to_canonical())) {
        return Err(BallotRefusal::AlreadySpent);
    }
    session.nonces.remove(&package.subset).ok_or(BallotRefusal::AlreadySpent)
}
