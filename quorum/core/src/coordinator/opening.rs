//! Collects the revealed votes of the current seal list, and decides when they are enough.
//!
//! Three approvals from three failure domains decide. The coordinator waits a little for the other votes, so that a
//! dissent is recorded. The decision names the seals that stayed unopened. A vote that arrives later is still included
//! in the next signing package.
//!
//! `seal_list.rs` explains what happens if two verifiers have sent the same seal.

use std::collections::BTreeMap;

use redlatch_types::records::{CountedVote, SealLine, SealList, VerifierVote};
use redlatch_types::{Digest, Envelope, Refusal, Signed, VerifierId};

use super::{Abstention, AnswerFault, Coordinator, CoordinatorStep};
use crate::tally;

/// The current seal list, and the answers of its voters.
pub(super) struct VoteOpening {
    seal_list: SealList,
    /// A line with a seal that two verifiers have sent. The other voters are asked only after the
    /// voter of this line has opened the seal.
    disputed: Option<SealLine>,
    votes: BTreeMap<VerifierId, Signed<VerifierVote>>,
    /// Verifiers that do not open the seal list, or whose opened vote does not count. The value is
    /// their reason, if they gave one.
    not_counted: BTreeMap<VerifierId, Option<Refusal>>,
    /// When the coordinator asked for the votes.
    asked_at: u64,
    /// Until when the coordinator waits for enough votes.
    deadline: u64,
    /// Until when the coordinator waits for the remaining votes. Set once the opened votes are enough for a decision.
    rest_deadline: Option<u64>,
    /// Whether the opened votes are enough for a decision, and the wait for the remaining votes has ended.
    is_counted: bool,
}

impl VoteOpening {
    pub(super) fn begin(seal_list: SealList, disputed: Option<SealLine>, now: u64, timeout_ms: u64) -> VoteOpening {
        VoteOpening {
            seal_list,
            disputed,
            votes: BTreeMap::new(),
            not_counted: BTreeMap::new(),
            asked_at: now,
            deadline: now.saturating_add(timeout_ms),
            rest_deadline: None,
            is_counted: false,
        }
    }

    /// The `Open` requests to send: to each voter whose vote is missing, or during a dispute only to the voter of the
    /// disputed line.
    pub(super) fn requests(&self) -> Vec<CoordinatorStep> {
        let lines = self.seal_list.seals.iter();
        lines
            .filter(|line| self.disputed.as_ref().is_none_or(|disputed| disputed == *line))
            .filter(|line| !self.votes.contains_key(&line.verifier_id))
            .map(|line| CoordinatorStep::Open { to: line.verifier_id.clone(), seal_list: self.seal_list.clone() })
            .collect()
    }

    /// If the voter of the disputed line has refused or is too late, stops waiting for votes and returns that line.
    /// `None` if there is no dispute, or if the voter may still answer.
    pub(super) fn take_unopened_dispute(&mut self, now: u64) -> Option<SealLine> {
        let voter = &self.disputed.as_ref()?.verifier_id;
        if self.may_open(voter) && now < self.deadline {
            return None;
        }
        self.end();
        self.disputed.take()
    }

    pub(super) fn seal_list(&self) -> &SealList {
        &self.seal_list
    }

    pub(super) fn votes(&self) -> impl Iterator<Item = &Signed<VerifierVote>> {
        self.votes.values()
    }

    /// Whether the votes are enough, and the wait for the remaining votes has ended. This stays true, because a later
    /// vote cannot take an approval away.
    pub(super) fn is_counted(&self) -> bool {
        self.is_counted
    }

    /// Whether a voter has opened the seal list, or may still open it.
    pub(super) fn may_open(&self, voter: &VerifierId) -> bool {
        !self.not_counted.contains_key(voter)
    }

    /// Stops waiting for votes, by moving the deadline into the past.
    pub(super) fn end(&mut self) {
        self.deadline = self.asked_at;
    }

    /// Whether every voter has opened the seal list or will not.
    fn is_complete(&self) -> bool {
        let mut lines = self.seal_list.seals.iter().map(|line| &line.verifier_id);
        lines.all(|voter| self.votes.contains_key(voter) || self.not_counted.contains_key(voter))
    }

    pub(super) fn next_timeout(&self) -> u64 {
        if self.is_complete() {
            // `asked_at` is in the past, so the timeout is due at once.
            return self.asked_at;
        }
        self.rest_deadline.unwrap_or(self.deadline)
    }
}

impl Coordinator {
    /// Takes a verifier's opened vote. `asked_digest` is the digest of the seal list that it was asked to
    /// open.
    ///
    /// # Errors
    /// [`AnswerFault`]. The vote is then ignored. After [`AnswerFault::NotCounted`] its seal stays
    /// unopened.
    pub fn handle_opened(
        &mut self,
        from: &VerifierId,
        asked_digest: Digest,
        vote: &Envelope,
        now: u64,
    ) -> Result<Vec<CoordinatorStep>, AnswerFault> {
        let signed: Signed<VerifierVote> = vote.open().map_err(|_| AnswerFault::NotAuthorised)?;
        self.check_signer(from, &signed)?;
        let Some(opening) = &mut self.opening else {
            return Err(AnswerFault::NotTheSeal);
        };
        let current = opening.seal_list.digest();
        if current != asked_digest {
            // The verifier opened an earlier seal list, so it will never open the current one.
            return Ok(self.record_unopened(from, current, None, now));
        }
        let sealed = opening.seal_list.seal_of(from);
        if signed.record().verifier_id != *from || sealed != Some(&signed.digest()) {
            return Err(AnswerFault::NotTheSeal);
        }
        let intent = self.frozen.intent();
        let digest = self.frozen.digest();
        if let Err(fault) = tally::count_one(&self.rules, intent, digest, &opening.seal_list, &signed) {
            let stale = fault == tally::TallyFault::StaleRoster;
            let why = stale.then_some(Refusal::StaleRoster);
            opening.not_counted.insert(from.clone(), why);
            return Err(AnswerFault::NotCounted(fault));
        }
        opening.votes.insert(from.clone(), signed);
        self.claimed_lists.entry(from.clone()).or_insert_with(|| opening.seal_list.clone());
        if self.is_over {
            return Ok(Vec::new());
        }
        let settled = opening.disputed.take_if(|it| it.verifier_id == *from);
        if settled.is_some() {
            // This voter has shown that the disputed seal is its own. Ask the other voters, with a new deadline.
            opening.asked_at = now;
            opening.deadline = now.saturating_add(self.deadlines.share_ms);
            return Ok(opening.requests());
        }
        Ok(self.proceed(now))
    }

    /// Records that a verifier does not open the seal list with the digest `asked_digest`. If three verifiers
    /// can no longer open it, the coordinator looks for another seal list.
    pub(super) fn record_unopened(
        &mut self,
        from: &VerifierId,
        asked_digest: Digest,
        why: Option<Refusal>,
        now: u64,
    ) -> Vec<CoordinatorStep> {
        let current = self.opening.as_mut().filter(|opening| opening.seal_list.digest() == asked_digest);
        let Some(opening) = current.filter(|it| !it.votes.contains_key(from)) else {
            return Vec::new();
        };
        opening.not_counted.insert(from.clone(), why);
        self.check_current_list(now)
    }

    /// Returns the counted votes once they are enough for a decision, and the wait for the remaining votes has ended.
    /// Returns `None` while the coordinator waits, and an error if the wait has ended and the votes do not decide.
    pub(super) fn count(&mut self, now: u64) -> Option<Result<Vec<CountedVote>, Abstention>> {
        let opening = self.opening.as_ref()?;
        let votes: Vec<Signed<VerifierVote>> = opening.votes.values().cloned().collect();
        let intent = self.frozen.intent();
        let digest = self.frozen.digest();
        let counted = tally::count(&self.rules, intent, digest, &opening.seal_list, &votes)
            .and_then(|c| tally::check_minimums(self.rules.minimums(), &c).map(|()| c));
        let rest_deadline = self.last_answer_deadline(opening.asked_at, now);
        let opening = self.opening.as_mut()?;
        let is_complete = opening.is_complete();
        match counted {
            Ok(counted) => {
                let rest_deadline = *opening.rest_deadline.get_or_insert(rest_deadline);
                opening.is_counted |= is_complete || now >= rest_deadline;
                opening.is_counted.then_some(Ok(counted))
            }
            Err(_) if !is_complete && now < opening.deadline => None,
            Err(fault) => {
                let is_stale = |why: &Option<Refusal>| *why == Some(Refusal::StaleRoster);
                let why =
                    if opening.not_counted.values().any(is_stale) { Abstention::StaleRoster } else { fault.into() };
                Some(Err(why))
            }
        }
    }
}
