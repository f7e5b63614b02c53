//! Chooses the seal list, which says which votes a ballot counts. The verifiers reveal their votes only after the list
//! is fixed. So no verifier can adapt its vote to the votes of others.
//!
//! A verifier opens only one list per intent. If verifiers have opened the list of an earlier coordinator, the new
//! coordinator adopts that list. It keeps a list while three of its voters can still open it. So one false claim to
//! have opened another list changes nothing.
//!
//! A verifier can learn other seals from the list of an earlier coordinator, and send one of them as its own. A list
//! may contain such a disputed seal only once, and the order of arrival does not tell which sender has copied it. Only
//! the true author can open the seal, because a vote names its voter. So the coordinator first asks only the listed
//! sender. If that sender does not open the seal, a new list names the other sender instead. The other verifiers can
//! still open the new list, because they were not asked to open the first one.

use std::collections::BTreeSet;

use redlatch_types::records::{SealLine, SealList, VerifierVote};
use redlatch_types::sign::{Record, preimage, verify};
use redlatch_types::{Digest, Signed, VerifierId};

use super::opening::VoteOpening;
use super::{AnswerFault, Coordinator, CoordinatorStep};
use crate::messages::{SealedAnswer, SigningCommitments};
use crate::missing::MissingApprovals;
use crate::tally::{self, LISTED_SEALS_MIN, MEMBERS};

/// What signing needs from a sealed answer whose signatures are valid.
pub(super) struct VerifiedAnswer {
    pub(super) member: u16,
    pub(super) commitments: Option<Signed<SigningCommitments>>,
}

impl Coordinator {
    /// Checks that the sender signed the seal and the commitments, and that the seal equals its earlier seal.
    pub(super) fn check_sealed(&self, from: &VerifierId, answer: &SealedAnswer) -> Result<VerifiedAnswer, AnswerFault> {
        let sealed = &answer.sealed;
        let verifier = self
            .rules
            .roster()
            .verifier(from)
            .filter(|v| v.verifier_id == sealed.verifier_id && v.vote_key == sealed.key)
            .filter(|v| !tally::is_excluded(self.frozen.intent(), &v.verifier_id))
            .filter(|_| sealed.scope == self.rules.scope())
            .ok_or(AnswerFault::NotAuthorised)?;
        // A signature covers only the digest of a record, so the vote's signature can be checked without the vote.
        let signed_bytes = preimage(VerifierVote::TYPE, &sealed.scope, &sealed.seal);
        verify(&sealed.key, &signed_bytes, &sealed.signature).map_err(|_| AnswerFault::NotAuthorised)?;
        let earlier = self.answers.get(from);
        if earlier.is_some_and(|it| it.sealed.seal != sealed.seal) {
            return Err(AnswerFault::Equivocation);
        }
        let Some(commitments) = &answer.commitments else {
            return Ok(VerifiedAnswer { member: verifier.identifier, commitments: None });
        };
        let signed: Signed<SigningCommitments> = commitments.open().map_err(|_| AnswerFault::NotAuthorised)?;
        self.check_signer(from, &signed)?;
        let record = signed.record();
        let is_about_this_vote = record.intent_digest == self.frozen.digest() && record.vote_digest == sealed.seal;
        if record.verifier_id != *from || !is_about_this_vote {
            return Err(AnswerFault::NotAuthorised);
        }
        Ok(VerifiedAnswer { member: verifier.identifier, commitments: Some(signed) })
    }

    /// Returns a verifier other than `voter` that has sent this seal, if there is one.
    pub(super) fn other_sender(&self, voter: &VerifierId, seal: &Digest) -> Option<&VerifierId> {
        let mut others = self.answers.iter().filter(|(sender, _)| *sender != voter);
        let found = others.find(|(_, answer)| answer.sealed.seal == *seal);
        found.map(|(sender, _)| sender)
    }

    /// One line for each seal that has arrived, in ascending order of voter. A disputed seal is listed
    /// only for the first of its senders in that order.
    fn lines(&self) -> Vec<SealLine> {
        let mut listed = BTreeSet::new();
        let mut lines = Vec::new();
        for (verifier_id, answer) in &self.answers {
            if listed.insert(answer.sealed.seal) {
                lines.push(SealLine { verifier_id: verifier_id.clone(), seal: answer.sealed.seal });
            }
        }
        lines
    }

    /// Abandons the current seal list if the listed voter has failed to open a disputed seal. Then returns a copy of
    /// the seal list with the seal's other sender in that line, provided that three voters could open the copy. The
    /// copy contains no new seal, so all its votes are still blind. Returns `None` in every other case.
    pub(super) fn list_with_other_sender(&mut self, now: u64) -> Option<SealList> {
        if self.is_over {
            return None;
        }
        let opening = self.opening.as_mut()?;
        let disputed = opening.take_unopened_dispute(now)?;
        let mut seal_list = opening.seal_list().clone();
        self.abandoned_lists.insert(seal_list.digest());
        let other_sender = self.other_sender(&disputed.verifier_id, &disputed.seal)?;
        let lines = &mut seal_list.seals;
        lines.retain(|line| *line != disputed && line.verifier_id != *other_sender);
        lines.push(SealLine { verifier_id: other_sender.clone(), seal: disputed.seal });
        lines.sort();
        self.can_be_opened(&seal_list).then_some(seal_list)
    }

    /// Chooses the seal list and asks its voters to open it, once all four verifiers have responded or the wait for
    /// seals has ended. Also stops waiting if so many verifiers have refused that three seals cannot arrive. Prefers a
    /// seal list that verifiers have already opened. Ends the ballot if no seal list is possible.
    pub(super) fn try_fix_seal_list(&mut self, now: u64) -> Vec<CoordinatorStep> {
        if self.fourth_seal_deadline.is_none() && self.could_decide() {
            // The caller's clock starts at 0 with the ballot.
            let deadline = self.last_answer_deadline(0, now).min(self.deadlines.seal_by);
            self.fourth_seal_deadline = Some(deadline);
        }
        let responded: BTreeSet<_> = self.answers.keys().chain(self.refused.keys()).collect();
        let is_wait_over = responded.len() == usize::from(MEMBERS)
            || now >= self.fourth_seal_deadline.unwrap_or(self.deadlines.seal_by);
        let too_many_refused = self.refused.len() > usize::from(MEMBERS) - LISTED_SEALS_MIN;
        if !is_wait_over && !too_many_refused {
            return Vec::new();
        }
        match self.adoptable_list().or_else(|| self.new_list()) {
            Some(seal_list) => self.begin_opening(seal_list, now),
            None => {
                let why = self.why_undecided();
                self.abstain(why)
            }
        }
    }

    /// Whether the verifiers that have sent a seal could decide if all of them approve.
    fn could_decide(&self) -> bool {
        let roster = self.rules.roster();
        let lines = self.lines();
        let voters = lines.iter().filter_map(|it| roster.verifier(&it.verifier_id));
        let voters = voters.map(|v| (&v.verifier_id, &v.failure_domain));
        MissingApprovals::of(self.rules.minimums(), voters).is_none()
    }

    /// Handles a verifier's refusal to open the current seal list, because it has opened `seal_list`
    /// before.
    pub fn handle_other_seal_list(&mut self, from: &VerifierId, seal_list: SealList, now: u64) -> Vec<CoordinatorStep> {
        if self.is_over || self.member(from).is_none() {
            return Vec::new();
        }
        let Some(current) = self.seal_list().map(SealList::digest) else {
            return Vec::new();
        };
        if seal_list.digest() == current {
            return Vec::new();
        }
        // Keep only the first claim of each verifier.
        self.claimed_lists.entry(from.clone()).or_insert(seal_list);
        self.record_unopened(from, current, None, now)
    }

    /// Continues with the current seal list while three verifiers can open it. Otherwise changes to a
    /// seal list that verifiers have opened before.
    pub(super) fn check_current_list(&mut self, now: u64) -> Vec<CoordinatorStep> {
        if self.is_over || self.seal_list().is_some_and(|it| self.can_be_opened(it)) {
            return self.proceed(now);
        }
        match self.adoptable_list() {
            Some(seal_list) => self.begin_opening(seal_list, now),
            // Stop waiting. `proceed` then ends the ballot, and derives the reason from the votes.
            None => {
                if let Some(opening) = &mut self.opening {
                    opening.end();
                }
                self.proceed(now)
            }
        }
    }

    /// Makes `seal_list` the current one, and asks its voters to open it. If a seal is disputed, asks
    /// only the voter of that seal. The seals of verifiers that are not listed are recorded as late.
    pub(super) fn begin_opening(&mut self, seal_list: SealList, now: u64) -> Vec<CoordinatorStep> {
        for (verifier, answer) in &self.answers {
            if seal_list.seal_of(verifier).is_none() {
                self.late.insert(verifier.clone(), answer.sealed.clone());
            } else {
                self.late.remove(verifier);
            }
        }
        let is_disputed = |line: &&SealLine| self.other_sender(&line.verifier_id, &line.seal).is_some();
        let disputed = seal_list.seals.iter().find(is_disputed).cloned();
        let opening = VoteOpening::begin(seal_list, disputed, now, self.deadlines.share_ms);
        self.opening.insert(opening).requests()
    }

    /// A seal list with all seals that have arrived. `None` if fewer than three voters could open it.
    fn new_list(&self) -> Option<SealList> {
        let seal_list = SealList { intent_digest: self.frozen.digest(), seals: self.lines() };
        self.can_be_opened(&seal_list).then_some(seal_list)
    }

    /// A seal list that verifiers claim to have opened, and that three voters can open. If there are
    /// several, the one with most claims.
    fn adoptable_list(&self) -> Option<SealList> {
        let claim_count = |seal_list: &&SealList| self.claimed_lists.values().filter(|c| c == seal_list).count();
        let possible = self.claimed_lists.values().filter(|it| self.can_be_opened(it));
        possible.max_by_key(claim_count).cloned()
    }

    /// Whether a seal list is valid and not abandoned, and at least three of its voters have opened it or could still
    /// do so.
    fn can_be_opened(&self, seal_list: &SealList) -> bool {
        let current = self.opening.as_ref().filter(|it| it.seal_list() == seal_list);
        let may_open = |line: &&SealLine| {
            // The voter must not have sealed another vote, opened another seal list, or refused this
            // one.
            let voter = &line.verifier_id;
            let sealed = self.answers.get(voter).map(|a| a.sealed.seal);
            let opened = self.claimed_lists.get(voter);
            sealed.is_none_or(|seal| seal == line.seal)
                && opened.is_none_or(|it| it == seal_list)
                && current.is_none_or(|it| it.may_open(voter))
        };
        tally::check_seal_list(&self.rules, self.frozen.digest(), seal_list).is_ok()
            && !self.abandoned_lists.contains(&seal_list.digest())
            && seal_list.seals.iter().filter(may_open).count() >= LISTED_SEALS_MIN
    }
}
