//! Chooses the seal sheet, the list of votes that a ballot counts.
//!
//! Votes are blind. A verifier first sends a seal: the digest of its signed vote. The coordinator
//! lists the seals in one sheet. Then each verifier opens the sheet: it reveals its vote. So no
//! verifier can adapt its vote to the votes of others.
//!
//! A verifier opens only one sheet per intent. If verifiers have opened the sheet of an earlier
//! coordinator, the new coordinator adopts that sheet. It keeps a sheet while three of the sheet's voters can still
//! open it. So one false claim to have opened another sheet changes nothing.
//!
//! A verifier can learn other seals from the sheet of an earlier coordinator, and send one of them as its
//! own. Such a seal is *disputed*, and each of its two senders is the other's *rival*. A sheet may list the seal only
//! once, and the order of arrival does not tell which sender has copied it. Only the true author can open the seal,
//! because a vote names its voter. So the coordinator first asks only the voter in that *line* (entry) of the sheet. If
//! that voter does not open the seal, a new sheet lists the rival instead. The other verifiers can still open the new
//! sheet, because they were not asked to open the first one.

use std::collections::BTreeSet;

use redlatch_types::records::{SealLine, SealList, VerifierVote};
use redlatch_types::sign::{Record, preimage, verify};
use redlatch_types::{Digest, Signed, VerifierId};

use super::opening::Opening;
use super::{AnswerFault, Coordinator, Step};
use crate::messages::{SealedAnswer, SigningCommitments};
use crate::missing::MissingApprovals;
use crate::tally::{self, MEMBERS, SHEET_LINES_MIN};

impl Coordinator {
    /// Checks that the sender signed the seal, and that it equals the sender's earlier seal. Returns
    /// the sender's number and its verified commitments, if the answer has any. The coordinator needs them for signing.
    pub(super) fn check_sealed(
        &self,
        from: &VerifierId,
        answer: &SealedAnswer,
    ) -> Result<(u16, Option<Signed<SigningCommitments>>), AnswerFault> {
        let sealed = &answer.sealed;
        let verifier = self
            .terms
            .roster()
            .verifier(from)
            .filter(|v| v.verifier_id == sealed.verifier_id && v.vote_key == sealed.key)
            .filter(|v| !tally::is_excluded(self.frozen.intent(), &v.verifier_id))
            .filter(|_| sealed.scope == self.terms.scope())
            .ok_or(AnswerFault::NotAuthorised)?;
        // A signature covers only the digest of a record, so the vote's signature can be checked without the vote.
        let signed_bytes = preimage(VerifierVote::TYPE, &sealed.scope, &sealed.seal);
        verify(&sealed.key, &signed_bytes, &sealed.signature).map_err(|_| AnswerFault::NotAuthorised)?;
        let earlier = self.answers.get(from);
        if earlier.is_some_and(|it| it.sealed.seal != sealed.seal) {
            return Err(AnswerFault::Equivocation);
        }
        let Some(commitments) = &answer.commitments else {
            return Ok((verifier.identifier, None));
        };
        let signed: Signed<SigningCommitments> = commitments.open().map_err(|_| AnswerFault::NotAuthorised)?;
        self.check_signer(from, &signed)?;
        let record = signed.record();
        let is_about_this_vote = record.intent_digest == self.frozen.digest() && record.vote_digest == sealed.seal;
        if record.verifier_id != *from || !is_about_this_vote {
            return Err(AnswerFault::NotAuthorised);
        }
        Ok((verifier.identifier, Some(signed)))
    }

    /// Returns a verifier other than `voter` that has sent this seal, if there is one.
    pub(super) fn rival(&self, voter: &VerifierId, seal: &Digest) -> Option<&VerifierId> {
        let mut others = self.answers.iter().filter(|(sender, _)| *sender != voter);
        let found = others.find(|(_, answer)| answer.sealed.seal == *seal);
        found.map(|(sender, _)| sender)
    }

    /// One line for each seal that has arrived, in ascending order of voter. A disputed seal is listed
    /// only for the first of its senders in that order.
    fn lines(&self) -> Vec<SealLine> {
        let mut seen = BTreeSet::new();
        let answers = self.answers.iter();
        answers
            .filter(|(_, answer)| seen.insert(answer.sealed.seal))
            .map(|(verifier_id, answer)| SealLine { verifier_id: verifier_id.clone(), seal: answer.sealed.seal })
            .collect()
    }

    /// Abandons the current sheet if the listed voter has failed to open a disputed seal. Then returns a copy of the
    /// sheet with the rival in that line, provided that three voters could open the copy. The copy contains no new
    /// seal, so all its votes are still blind. Returns `None` in every other case.
    pub(super) fn sheet_for_rival(&mut self, now: u64) -> Option<SealList> {
        if self.over {
            return None;
        }
        let opening = self.opening.as_mut()?;
        let disputed = opening.take_unopened_dispute(now)?;
        let mut sheet = opening.sheet().clone();
        self.abandoned_sheets.insert(sheet.digest());
        let rival = self.rival(&disputed.verifier_id, &disputed.seal)?;
        let lines = &mut sheet.seals;
        lines.retain(|line| *line != disputed && line.verifier_id != *rival);
        lines.push(SealLine { verifier_id: rival.clone(), seal: disputed.seal });
        lines.sort();
        self.can_be_opened(&sheet).then_some(sheet)
    }

    /// Chooses the sheet and asks its voters to open it, once all four verifiers have responded or the wait for seals
    /// has ended. Also stops waiting if so many verifiers have refused that three seals cannot arrive. Prefers a sheet
    /// that verifiers have already opened. Ends the ballot if no sheet is possible.
    pub(super) fn try_fix_sheet(&mut self, now: u64) -> Vec<Step> {
        if self.fourth_seal_deadline.is_none() && self.could_decide() {
            // The driver's clock starts at 0 with the ballot.
            let deadline = self.last_answer_deadline(0, now).min(self.deadlines.seal_by);
            self.fourth_seal_deadline = Some(deadline);
        }
        let responded: BTreeSet<_> = self.answers.keys().chain(self.refused.keys()).collect();
        let is_wait_over = responded.len() == usize::from(MEMBERS)
            || now >= self.fourth_seal_deadline.unwrap_or(self.deadlines.seal_by);
        let too_many_refused = self.refused.len() > usize::from(MEMBERS) - SHEET_LINES_MIN;
        if !is_wait_over && !too_many_refused {
            return Vec::new();
        }
        match self.adoptable_sheet().or_else(|| self.new_sheet()) {
            Some(sheet) => self.begin_opening(sheet, now),
            None => {
                let why = self.why_undecided();
                self.abstain(why)
            }
        }
    }

    /// Whether the verifiers that have sent a seal could decide if all of them approve.
    fn could_decide(&self) -> bool {
        let roster = self.terms.roster();
        let lines = self.lines();
        let voters = lines.iter().filter_map(|it| roster.verifier(&it.verifier_id));
        let voters = voters.map(|v| (&v.verifier_id, &v.failure_domain));
        MissingApprovals::of(self.terms.floors(), voters).is_none()
    }

    /// Handles a verifier's refusal to open the current sheet, because it has opened `sheet`
    /// before.
    pub fn handle_other_sheet(&mut self, from: &VerifierId, sheet: SealList, now: u64) -> Vec<Step> {
        if self.over || self.member(from).is_none() {
            return Vec::new();
        }
        let Some(current) = self.sheet().map(SealList::digest) else {
            return Vec::new();
        };
        if sheet.digest() == current {
            return Vec::new();
        }
        // Keep only the first claim of each verifier.
        self.claimed_sheets.entry(from.clone()).or_insert(sheet);
        self.record_unopened(from, current, None, now)
    }

    /// Continues with the current sheet while three verifiers can open it. Otherwise changes to a
    /// sheet that verifiers have opened before.
    pub(super) fn check_current_sheet(&mut self, now: u64) -> Vec<Step> {
        if self.over || self.sheet().is_some_and(|it| self.can_be_opened(it)) {
            return self.proceed(now);
        }
        match self.adoptable_sheet() {
            Some(sheet) => self.begin_opening(sheet, now),
            // Stop waiting. `proceed` then ends the ballot, and derives the reason from the votes.
            None => {
                if let Some(opening) = &mut self.opening {
                    opening.end();
                }
                self.proceed(now)
            }
        }
    }

    /// Makes `sheet` the current one, and asks its voters to open it. If a seal is disputed, asks
    /// only the voter of that seal. The seals of verifiers that the sheet does not list are recorded as late.
    pub(super) fn begin_opening(&mut self, sheet: SealList, now: u64) -> Vec<Step> {
        for (verifier, answer) in &self.answers {
            if sheet.seal_of(verifier).is_none() {
                self.late.insert(verifier.clone(), answer.sealed.clone());
            } else {
                self.late.remove(verifier);
            }
        }
        let is_disputed = |line: &&SealLine| self.rival(&line.verifier_id, &line.seal).is_some();
        let disputed = sheet.seals.iter().find(is_disputed).cloned();
        let opening = Opening::begin(sheet, disputed, now, self.deadlines.share_ms);
        self.opening.insert(opening).requests()
    }

    /// A sheet with all seals that have arrived. `None` if fewer than three voters could open it.
    fn new_sheet(&self) -> Option<SealList> {
        let sheet = SealList { intent_digest: self.frozen.digest(), seals: self.lines() };
        self.can_be_opened(&sheet).then_some(sheet)
    }

    /// A sheet that verifiers claim to have opened, and that three voters can open. If there are
    /// several, the one with most claims.
    fn adoptable_sheet(&self) -> Option<SealList> {
        let claim_count = |sheet: &&SealList| self.claimed_sheets.values().filter(|c| c == sheet).count();
        let possible = self.claimed_sheets.values().filter(|it| self.can_be_opened(it));
        possible.max_by_key(claim_count).cloned()
    }

    /// Whether a sheet is valid and not abandoned, and at least three of its voters have opened it or could still do
    /// so.
    fn can_be_opened(&self, sheet: &SealList) -> bool {
        let current = self.opening.as_ref().filter(|it| it.sheet() == sheet);
        let may_open = |line: &&SealLine| {
            // The voter must not have sealed another vote, opened another sheet, or refused this
            // one.
            let voter = &line.verifier_id;
            let sealed = self.answers.get(voter).map(|a| a.sealed.seal);
            let opened = self.claimed_sheets.get(voter);
            sealed.is_none_or(|seal| seal == line.seal)
                && opened.is_none_or(|it| it == sheet)
                && current.is_none_or(|it| it.may_open(voter))
        };
        tally::check_sheet(&self.terms, self.frozen.digest(), sheet).is_ok()
            && !self.abandoned_sheets.contains(&sheet.digest())
            && sheet.seals.iter().filter(may_open).count() >= SHEET_LINES_MIN
    }
}
