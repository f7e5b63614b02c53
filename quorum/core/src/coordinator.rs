//! The coordinator of a ballot: it relays messages between the four verifiers until three of them
//! have signed a decision, or until none is possible.
//!
//! Each verifier first sends the seal of its vote. The coordinator fixes one seal list, and the verifiers reveal their
//! votes. If enough of them approve and the sentinel's verdict is GREEN, three verifiers sign together.
//!
//! ```text
//!  Ask ×4, Sentinel ─▶ seals ─▶ one list (adopted, if one was opened) ─▶ Open ─▶ votes
//!      ─▶ enough approvals ─▶ GREEN ─▶ Sign ×3 ─▶ shares ─▶ Authorize
//!                                        ▲           └─ no share or a bad one: ask another three, same votes
//! ```
//!
//! The coordinator needs no trust, because verifiers and journal check everything that it sends. So
//! it stores nothing. A new coordinator asks all four verifiers again and continues with the seal list
//! that they have opened. Three answers are enough at every step, so one verifier may be lost at
//! any time. After three answers, the coordinator waits for the fourth as long as the three took, but at
//! least [`Deadlines::last_answer_wait_ms`].
//!
//! With its seal, each verifier sends commitments to the nonces with which it will later sign. A request with a higher
//! term asks for a new batch of nonces.
//!
//! This code does no I/O. Its methods return steps, and the caller on the leading node sends the messages and supplies
//! the time.

mod opening;
mod seal_list;
mod signing;
mod step;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{SealList, SealedVote, SentinelVerdict, VerdictKind, VerifierVote};
use redlatch_types::{Digest, Envelope, IntentDigest, Refusal, Signed, VerifierId};

use crate::decision::{self, BallotIntent};
use crate::group;
use crate::messages::{GroupKeyPackage, SealedAnswer, SigningCommitments};
use crate::rules::{BallotRules, FrozenIntent};
use opening::VoteOpening;
use seal_list::VerifiedAnswer;
use signing::SigningProgress;

pub use signing::RENEWALS_MAX;
pub use step::{Abstention, AnswerFault, BallotRequestId, Blame, CoordinatorStep, Deadlines};

/// The coordinator of one ballot.
pub struct Coordinator {
    rules: BallotRules,
    frozen: FrozenIntent,
    keys: frost_ed25519::keys::PublicKeyPackage,
    deadlines: Deadlines,
    /// The term of the last request for commitments. It rises with each such request.
    term: u64,
    /// The newest sealed vote of each verifier.
    answers: BTreeMap<VerifierId, SealedAnswer>,
    /// Verifiers that sent no seal, because they refused or could not be reached.
    refused: BTreeMap<VerifierId, Refusal>,
    /// The seal list that each verifier claims to have opened. Only a verifier's first claim is kept.
    claimed_lists: BTreeMap<VerifierId, SealList>,
    /// Digests of the seal lists that were given up, because a voter did not open a disputed seal.
    abandoned_lists: BTreeSet<Digest>,
    /// The time until which the coordinator waits for the fourth seal. Set once the verifiers that have sent
    /// a seal would be enough for a decision.
    fourth_seal_deadline: Option<u64>,
    /// The current seal list and its votes.
    opening: Option<VoteOpening>,
    /// Seals that are not on the seal list.
    late: BTreeMap<VerifierId, SealedVote>,
    green: Option<Signed<SentinelVerdict>>,
    signing: SigningProgress,
    /// The newest commitments of each verifier, by its number in the roster.
    commitments_by_member: BTreeMap<u16, Signed<SigningCommitments>>,
    is_over: bool,
}

impl Coordinator {
    /// Starts a ballot: asks all four verifiers and the sentinel. Any verifier can supply `keys`,
    /// because their digest is compared with the one in `rules`. `term` must be above that of all earlier
    /// coordinators of this intent, with room for [`RENEWALS_MAX`] more. For example, use 16 times the leader's Raft
    /// term.
    ///
    /// # Errors
    /// [`AnswerFault::OtherKey`] if `keys` do not belong to the key in force.
    pub fn begin(
        rules: BallotRules,
        frozen: FrozenIntent,
        keys: &GroupKeyPackage,
        term: u64,
        deadlines: Deadlines,
    ) -> Result<(Coordinator, Vec<CoordinatorStep>), AnswerFault> {
        let pinned = rules.quorum_key().map(|k| k.public_key_package_digest);
        if pinned != Some(keys.digest()) {
            return Err(AnswerFault::OtherKey);
        }
        let keys = group::public_key_package(keys).map_err(|_| AnswerFault::OtherKey)?;
        let mut steps: Vec<CoordinatorStep> =
            rules.roster().verifiers.iter().map(|v| CoordinatorStep::Ask { to: v.verifier_id.clone(), term }).collect();
        steps.push(CoordinatorStep::Sentinel);
        let coordinator = Coordinator {
            rules,
            frozen,
            keys,
            deadlines,
            term,
            answers: BTreeMap::new(),
            refused: BTreeMap::new(),
            claimed_lists: BTreeMap::new(),
            abandoned_lists: BTreeSet::new(),
            fourth_seal_deadline: None,
            opening: None,
            late: BTreeMap::new(),
            green: None,
            signing: SigningProgress::default(),
            commitments_by_member: BTreeMap::new(),
            is_over: false,
        };
        Ok((coordinator, steps))
    }

    /// The ballot's intent.
    pub fn intent_digest(&self) -> IntentDigest {
        self.frozen.digest()
    }

    /// Whether the ballot has ended, with a decision or without one.
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// The seal list. `None` until one is fixed or adopted.
    pub fn seal_list(&self) -> Option<&SealList> {
        self.opening.as_ref().map(VoteOpening::seal_list)
    }

    /// The opened votes of the seal list, dissents included.
    pub fn votes(&self) -> impl Iterator<Item = &Signed<VerifierVote>> {
        self.opening.iter().flat_map(VoteOpening::votes)
    }

    /// Seals that came after the seal list was fixed. They do not count for the decision, and are only for display.
    pub fn late(&self) -> impl Iterator<Item = &SealedVote> {
        self.late.values()
    }

    /// When [`Coordinator::handle_timeout`] is due next. `None` once the ballot has ended.
    pub fn next_timeout(&self) -> Option<u64> {
        if self.is_over {
            return None;
        }
        let next = match &self.opening {
            None => Some(self.fourth_seal_deadline.unwrap_or(self.deadlines.seal_by)),
            Some(opening) if !opening.is_counted() => Some(opening.next_timeout()),
            Some(_) => self.signing.next_timeout(self.deadlines.share_ms),
        };
        let all = [next, Some(self.deadlines.decide_by)];
        all.into_iter().flatten().min()
    }

    /// Takes a verifier's answer to the vote request: its sealed vote, with fresh commitments if it has
    /// any.
    ///
    /// # Errors
    /// [`AnswerFault`]. The answer is then ignored. The exception is [`AnswerFault::CopiedSeal`]:
    /// the coordinator keeps that answer, because it may be the original.
    pub fn handle_sealed(
        &mut self,
        from: &VerifierId,
        answer: SealedAnswer,
        now: u64,
    ) -> Result<Vec<CoordinatorStep>, AnswerFault> {
        let VerifiedAnswer { member, commitments } = self.check_sealed(from, &answer)?;
        let has_commitments = commitments.is_some();
        let sealed = answer.sealed.clone();
        let listed_seal = self.seal_list().and_then(|it| it.seal_of(from));
        // The answer is disputed if another verifier has sent the same seal, unless it is listed for this sender.
        let is_disputed = listed_seal != Some(&sealed.seal) && self.other_sender(from, &sealed.seal).is_some();
        if self.is_over && is_disputed {
            return Err(AnswerFault::CopiedSeal);
        }
        if self.is_over {
            self.late.insert(from.clone(), sealed);
            return Ok(Vec::new());
        }
        self.refused.remove(from);
        if let Some(opened) = &answer.opened_seal_list {
            self.claimed_lists.entry(from.clone()).or_insert_with(|| opened.clone());
        }
        let batch_number = |signed: &Signed<SigningCommitments>| signed.record().batch_number;
        // `None` sorts below every batch number. So a verifier's first commitments are always newer, and an answer
        // without commitments is never newer.
        let is_newer =
            commitments.as_ref().map(batch_number) > self.commitments_by_member.get(&member).map(batch_number);
        // Ignore an older answer that arrives after a newer one.
        if is_newer || !self.answers.contains_key(from) {
            self.commitments_by_member.extend(commitments.map(|it| (member, it)));
            self.answers.insert(from.clone(), answer);
        }
        if is_disputed {
            return Err(AnswerFault::CopiedSeal);
        }
        let Some(opening) = &self.opening else {
            return Ok(self.try_fix_seal_list(now));
        };
        if opening.seal_list().seal_of(from).is_none() {
            self.late.insert(from.clone(), sealed);
        }
        if is_newer {
            self.signing.record_new_commitments(member);
        } else if !has_commitments {
            self.signing.record_no_commitments(member);
        }
        Ok(self.proceed(now))
    }

    /// Takes a verifier's refusal of `request`. Also call this if the verifier could
    /// not be reached.
    pub fn handle_refusal(
        &mut self,
        from: &VerifierId,
        request: BallotRequestId,
        refusal: Refusal,
        now: u64,
    ) -> Vec<CoordinatorStep> {
        let Some(member) = self.member(from).filter(|_| !self.is_over) else {
            return Vec::new();
        };
        match request {
            BallotRequestId::Vote(term) if term == self.term => {
                if self.opening.is_none() {
                    self.refused.insert(from.clone(), refusal);
                    return self.try_fix_seal_list(now);
                }
                self.signing.record_no_commitments(member);
                self.proceed(now)
            }
            BallotRequestId::Sign(package) => {
                self.signing.record_refusal(member, package, refusal, now);
                self.proceed(now)
            }
            BallotRequestId::Open(asked) => self.record_unopened(from, asked, Some(refusal), now),
            // The refusal belongs to a request of an earlier term.
            BallotRequestId::Vote(_) => Vec::new(),
        }
    }

    /// Takes the sentinel's verdict. A WITHHELD ends the ballot.
    ///
    /// # Errors
    /// [`AnswerFault::NotAVerdict`]. The verdict is then ignored.
    pub fn handle_verdict(&mut self, verdict: &Envelope, now: u64) -> Result<Vec<CoordinatorStep>, AnswerFault> {
        let signed: Signed<SentinelVerdict> = verdict.open().map_err(|_| AnswerFault::NotAVerdict)?;
        let by_the_sentinel = *signed.key() == self.rules.roster().sentinel.key
            && *signed.scope() == self.rules.scope()
            && signed.record().intent_digest == self.frozen.digest();
        if !by_the_sentinel {
            return Err(AnswerFault::NotAVerdict);
        }
        if self.is_over || self.green.is_some() {
            return Ok(Vec::new());
        }
        if signed.record().verdict != VerdictKind::Green {
            return Ok(self.abstain(Abstention::SentinelRequired));
        }
        // The coordinator does not know the current state time, so it passes the time of the freeze. The verifiers and
        // the journal check whether the GREEN has expired since then.
        let frozen_at = self.frozen.state_time();
        decision::check_green(&self.rules, self.ballot_intent(), frozen_at, &signed)
            .map_err(|_| AnswerFault::NotAVerdict)?;
        self.green = Some(signed);
        Ok(self.proceed(now))
    }

    /// Checks the deadlines. `now` is in milliseconds on the caller's clock.
    pub fn handle_timeout(&mut self, now: u64) -> Vec<CoordinatorStep> {
        if self.is_over {
            return Vec::new();
        }
        if now >= self.deadlines.decide_by {
            let why = self.why_undecided();
            return self.abstain(why);
        }
        if self.opening.is_none() {
            return self.try_fix_seal_list(now);
        }
        self.signing.give_up_silent(now, self.deadlines.share_ms);
        self.proceed(now)
    }

    /// Takes the ballot as far as the answers allow. If the listed voter has not opened a disputed seal, changes to a
    /// list that names the seal's other sender. Otherwise counts the opened votes, and asks for signatures if they
    /// are enough. Ends the ballot if they are not enough and the wait for more votes is over.
    fn proceed(&mut self, now: u64) -> Vec<CoordinatorStep> {
        if let Some(seal_list) = self.list_with_other_sender(now) {
            return self.begin_opening(seal_list, now);
        }
        match self.count(now) {
            None => Vec::new(),
            Some(Err(why)) => self.abstain(why),
            Some(Ok(counted)) => self.try_sign(&counted, now),
        }
    }

    /// The deadline for the last verifier's answer. The other verifiers took from `since` until `now`. The last
    /// verifier gets the same time once more, but at least [`Deadlines::last_answer_wait_ms`].
    fn last_answer_deadline(&self, since: u64, now: u64) -> u64 {
        let took = now.saturating_sub(since);
        now.saturating_add(took.max(self.deadlines.last_answer_wait_ms))
    }

    fn ballot_intent(&self) -> BallotIntent<'_> {
        BallotIntent { intent: self.frozen.intent(), digest: self.frozen.digest(), frozen_at: self.frozen.state_time() }
    }

    /// The number of a verifier in the roster, which is also its FROST identifier.
    fn member(&self, verifier: &VerifierId) -> Option<u16> {
        self.rules.roster().verifier(verifier).map(|v| v.identifier)
    }

    /// Ends the ballot without a decision.
    fn abstain(&mut self, why: Abstention) -> Vec<CoordinatorStep> {
        self.is_over = true;
        vec![CoordinatorStep::Abstain(why)]
    }

    fn why_undecided(&self) -> Abstention {
        let has_enough_votes = self.opening.as_ref().is_some_and(VoteOpening::is_counted);
        if self.refused.values().any(|r| *r == Refusal::StaleRoster) {
            Abstention::StaleRoster
        } else if has_enough_votes && self.green.is_none() {
            Abstention::SentinelRequired
        } else {
            Abstention::InsufficientQuorum
        }
    }

    /// Checks that `from` has signed this record for this organism. Returns its number in the
    /// roster.
    fn check_signer<T>(&self, from: &VerifierId, signed: &Signed<T>) -> Result<u16, AnswerFault> {
        self.rules
            .roster()
            .verifier(from)
            .filter(|v| v.vote_key == *signed.key() && self.rules.scope() == *signed.scope())
            .map(|v| v.identifier)
            .ok_or(AnswerFault::NotAuthorised)
    }
}
