//! Collects the quorum's signature for a decision: a FROST signature (RFC 9591) by any three of the
//! four verifiers.
//!
//! Together with its seal, each verifier has committed to one nonce for each subset of three to which it belongs. The
//! coordinator sends a signing package to one subset, and each of its members answers with a signature share. A nonce
//! must not sign twice, so each subset gets only one attempt with the same commitments.
//!
//! If an attempt is slow, the coordinator also asks another subset. It leaves out members that gave a bad share or no
//! share, and members whose nonces are used up. If no subset is left and nonces were used up, it asks for fresh
//! commitments under a higher term. It never asks for a second vote.

use std::collections::{BTreeMap, BTreeSet};

use frost_ed25519::SigningPackage;
use redlatch_types::command::Authorization;
use redlatch_types::records::{CountedVote, QuorumDecision, VoteVerdict};
use redlatch_types::{Bytes, Digest, Envelope, Refusal, Signed, VerifierId};

use super::{Abstention, AnswerFault, Blame, Coordinator, CoordinatorStep};
use crate::decision;
use crate::group::{self, AggregateFault};
use crate::messages::{EncodedNonceCommitment, SignatureShare, SigningRequest};
use crate::tally::{self, SignerSubset};

/// How often the coordinator may ask for fresh commitments in one ballot. This is less than `NONCE_BATCHES_MAX`, the
/// verifiers' own limit.
pub const RENEWALS_MAX: u32 = 4;

/// A signing package that was sent to a subset, and the shares that have arrived.
struct SigningAttempt {
    package: SigningRequest,
    package_digest: Digest,
    decision: QuorumDecision,
    /// The package in the form of the FROST library.
    signing: SigningPackage,
    shares: BTreeMap<u16, Signed<SignatureShare>>,
    began_at: u64,
}

impl SigningAttempt {
    /// Members whose share has not arrived.
    fn missing(&self) -> impl Iterator<Item = u16> {
        let members = self.package.subset.members().into_iter();
        members.filter(|m| !self.shares.contains_key(m))
    }
}

/// The members that can still sign, and the running attempts.
#[derive(Default)]
pub(super) struct SigningProgress {
    /// The running attempts, oldest first. Each asks a different subset.
    attempts: Vec<SigningAttempt>,
    /// When to ask another subset as well. `None` if no subset is left to ask.
    next_attempt_at: Option<u64>,
    /// Subsets that were asked since the last request for fresh commitments.
    tried: BTreeSet<SignerSubset>,
    /// Members whose nonces are used up.
    spent: BTreeSet<u16>,
    /// Members that were asked for fresh commitments. They must answer by `renew_by`.
    renewing: BTreeSet<u16>,
    renew_by: u64,
    /// Number of requests for fresh commitments.
    renewals: u32,
    /// Members that refused, gave a bad share, or did not answer. They are not asked again in this ballot.
    excluded: BTreeSet<u16>,
    /// Reasons of the members that refused to sign.
    reasons: BTreeSet<Refusal>,
}

impl SigningProgress {
    /// The earliest time at which an attempt or a renewal times out, or another attempt should begin. `None` if nothing
    /// is running.
    pub(super) fn next_timeout(&self, share_ms: u64) -> Option<u64> {
        let attempt_deadline = self.attempts.first().map(|a| a.began_at.saturating_add(share_ms));
        let renewal_deadline = (!self.renewing.is_empty()).then_some(self.renew_by);
        let next_attempt_at = self.next_attempt_at.filter(|_| !self.attempts.is_empty());
        [attempt_deadline, renewal_deadline, next_attempt_at].into_iter().flatten().min()
    }

    /// Records that a member sent fresh commitments.
    pub(super) fn record_new_commitments(&mut self, member: u16) {
        self.renewing.remove(&member);
        self.spent.remove(&member);
    }

    /// Records that a member has no fresh commitments left, or does not answer. If a renewal waits for that member,
    /// the member is excluded.
    pub(super) fn record_no_commitments(&mut self, member: u16) {
        if self.renewing.remove(&member) {
            self.exclude([member]);
        }
    }

    /// Drops the running attempt whose package a member has refused. A member whose nonce was used up can sign again
    /// after a renewal. Any other refusal excludes the member. Refusals of earlier packages are ignored.
    pub(super) fn record_refusal(&mut self, member: u16, package: Digest, refusal: Refusal, now: u64) {
        let is_refused = |a: &SigningAttempt| a.package_digest == package && a.package.subset.contains(member);
        let Some(at) = self.attempts.iter().position(is_refused) else {
            return;
        };
        self.attempts.remove(at);
        self.next_attempt_at = Some(now);
        if refusal == Refusal::AlreadySpent {
            self.spent.insert(member);
        } else {
            self.reasons.insert(refusal);
            self.exclude([member]);
        }
    }

    /// Leaves out members that have not answered in time.
    pub(super) fn give_up_silent(&mut self, now: u64, share_ms: u64) {
        let is_late = |a: &&SigningAttempt| now >= a.began_at.saturating_add(share_ms);
        let mut silent: Vec<u16> = self.attempts.iter().filter(is_late).flat_map(SigningAttempt::missing).collect();
        if now >= self.renew_by {
            silent.extend(std::mem::take(&mut self.renewing));
        }
        self.exclude(silent);
    }

    /// Excludes members for the rest of this ballot, and drops the attempts that need them.
    fn exclude(&mut self, members: impl IntoIterator<Item = u16>) {
        self.excluded.extend(members);
        let excluded = &self.excluded;
        let can_finish = |a: &SigningAttempt| a.package.subset.members().iter().all(|m| !excluded.contains(m));
        self.attempts.retain(can_finish);
    }

    /// Whether all three members of a subset can still sign.
    fn can_sign(&self, subset: SignerSubset) -> bool {
        let is_unavailable = |m: &u16| [&self.excluded, &self.spent, &self.renewing].iter().any(|set| set.contains(m));
        !subset.members().iter().any(is_unavailable)
    }

    /// How many members of `subset` have not answered a running attempt. The coordinator prefers the
    /// subset with the lowest number.
    fn slow_member_count(&self, subset: SignerSubset) -> usize {
        let slow: BTreeSet<u16> = self.attempts.iter().flat_map(SigningAttempt::missing).collect();
        subset.members().iter().filter(|m| slow.contains(m)).count()
    }
}

impl Coordinator {
    /// Takes a verifier's signature share.
    ///
    /// # Errors
    /// [`AnswerFault`]. The share is then ignored.
    pub fn handle_share(
        &mut self,
        from: &VerifierId,
        share: &Envelope,
        now: u64,
    ) -> Result<Vec<CoordinatorStep>, AnswerFault> {
        let signed: Signed<SignatureShare> = share.open().map_err(|_| AnswerFault::NotAuthorised)?;
        let member = self.check_signer(from, &signed)?;
        let is_answered = |a: &SigningAttempt| {
            signed.record().package_digest == a.package_digest && a.package.subset.contains(member)
        };
        let found = self.signing.attempts.iter().position(is_answered);
        let at = found.ok_or(AnswerFault::OtherPackage)?;
        let attempt = &mut self.signing.attempts[at];
        // Keep only a member's first share. Otherwise the member could hide a bad share by sending a second one.
        attempt.shares.entry(member).or_insert(signed);
        if attempt.missing().next().is_some() {
            return Ok(Vec::new());
        }
        let attempt = self.signing.attempts.remove(at);
        Ok(self.finish_attempt(&attempt, now))
    }

    /// Asks another subset to sign, if the GREEN has arrived and every running attempt has had time
    /// to answer. If no subset is left and nothing is running, asks for fresh commitments or ends the ballot.
    pub(super) fn try_sign(&mut self, counted: &[CountedVote], now: u64) -> Vec<CoordinatorStep> {
        let is_waiting = !self.signing.attempts.is_empty();
        let is_too_early = is_waiting && self.signing.next_attempt_at.is_none_or(|at| now < at);
        if self.is_over || self.green.is_none() || is_too_early {
            return Vec::new();
        }
        while let Some(subset) = self.next_subset(counted) {
            self.signing.tried.insert(subset);
            if let Some(attempt) = self.attempt_with(subset, counted, now) {
                let steps = self.sign_steps(&attempt.package);
                self.signing.attempts.push(attempt);
                self.signing.next_attempt_at = Some(now.saturating_add(self.deadlines.last_answer_wait_ms));
                return steps;
            }
        }
        self.signing.next_attempt_at = None;
        if is_waiting || !self.signing.renewing.is_empty() {
            return Vec::new();
        }
        if !self.signing.spent.is_empty() && self.signing.renewals < RENEWALS_MAX {
            return self.renew(counted, now);
        }
        let why = self.why_unsigned(counted);
        self.abstain(why)
    }

    /// Asks all members that may still sign for fresh commitments, under a higher term.
    fn renew(&mut self, counted: &[CountedVote], now: u64) -> Vec<CoordinatorStep> {
        self.term += 1;
        let signing = &mut self.signing;
        let signers = tally::signing_subsets(&self.rules, counted).into_iter().flat_map(SignerSubset::members);
        signing.renewing = signers.filter(|m| !signing.excluded.contains(m)).collect();
        signing.renew_by = now.saturating_add(self.deadlines.share_ms);
        signing.renewals += 1;
        // The new commitments have new nonces for every subset.
        signing.tried.clear();
        let members = signing.renewing.iter();
        members
            .filter_map(|m| self.rules.by_identifier(*m))
            .map(|v| CoordinatorStep::Ask { to: v.verifier_id.clone(), term: self.term })
            .collect()
    }

    /// The subset to ask next: an untried one whose members can all sign, with the fewest slow members.
    fn next_subset(&self, counted: &[CountedVote]) -> Option<SignerSubset> {
        let committed = |m: &u16| self.commitments_by_member.contains_key(m);
        tally::signing_subsets(&self.rules, counted)
            .into_iter()
            .filter(|s| !self.signing.tried.contains(s) && self.signing.can_sign(*s))
            .filter(|s| s.members().iter().all(committed))
            .min_by_key(|s| self.signing.slow_member_count(*s))
    }

    /// Builds the attempt for a subset, with its signing package. `None` if an input is missing or invalid, such as a
    /// member's commitment for this subset.
    fn attempt_with(&self, subset: SignerSubset, counted: &[CountedVote], now: u64) -> Option<SigningAttempt> {
        let green = self.green.as_ref()?;
        let seal_list = self.seal_list()?.clone();
        let mut envelopes = Vec::new();
        let mut lines: Vec<(u16, EncodedNonceCommitment)> = Vec::new();
        for member in subset.members() {
            let member_commitments = self.commitments_by_member.get(&member)?;
            lines.push((member, member_commitments.record().for_subset(subset)?.clone()));
            envelopes.push(member_commitments.envelope().clone());
        }
        let counted = counted.to_vec();
        let decision = decision::build_decision(&self.rules, self.ballot_intent(), green, &seal_list, counted, subset)?;
        let message = decision::message(&self.rules, &decision);
        let lines: Vec<_> = lines.iter().map(|(m, c)| (*m, c)).collect();
        let signing = group::signing_package(&lines, None, &message).ok()?;
        let package = SigningRequest {
            intent_digest: self.frozen.digest(),
            subset,
            seal_list,
            votes: self.votes().map(|v| v.envelope().clone()).collect(),
            green: green.envelope().clone(),
            commitments: envelopes,
        };
        Some(SigningAttempt {
            package_digest: package.digest(),
            package,
            decision,
            signing,
            shares: BTreeMap::new(),
            began_at: now,
        })
    }

    fn sign_steps(&self, package: &SigningRequest) -> Vec<CoordinatorStep> {
        package
            .subset
            .members()
            .into_iter()
            .filter_map(|m| self.rules.by_identifier(m))
            .map(|v| CoordinatorStep::Sign { to: v.verifier_id.clone(), package: Box::new(package.clone()) })
            .collect()
    }

    /// Combines the three shares. A valid signature ends the ballot with `CoordinatorStep::Authorize`. Otherwise blames
    /// and excludes the members with bad shares, and continues with another subset.
    fn finish_attempt(&mut self, attempt: &SigningAttempt, now: u64) -> Vec<CoordinatorStep> {
        let shares: BTreeMap<u16, Bytes> = attempt.shares.iter().map(|(m, s)| (*m, s.record().share.clone())).collect();
        let mut steps = Vec::new();
        match group::aggregate(&attempt.signing, &shares, &self.keys) {
            Ok(signature) => {
                let envelope = decision::envelope(&self.rules, &attempt.decision, signature);
                // The FROST library accepts this signature. Receivers verify more strictly, so
                // check that too.
                if let Some(envelope) = envelope
                    && envelope.open::<QuorumDecision>().is_ok()
                {
                    self.is_over = true;
                    return vec![CoordinatorStep::Authorize(Box::new(self.authorization(&attempt.package, envelope)))];
                }
            }
            Err(AggregateFault::Culprits(culprits)) => {
                steps.extend(culprits.iter().filter_map(|m| self.blame(attempt, *m)));
                self.signing.exclude(culprits);
            }
            Err(AggregateFault::NoCulprit) => {}
        }
        self.signing.next_attempt_at = Some(now);
        steps.extend(self.proceed(now));
        steps
    }

    fn authorization(&self, package: &SigningRequest, decision: Envelope) -> Authorization {
        Authorization {
            intent_digest: package.intent_digest,
            green: package.green.clone(),
            votes: package.votes.clone(),
            sheet: package.seal_list.clone(),
            decision,
        }
    }

    /// The evidence that a member gave a bad share.
    fn blame(&self, attempt: &SigningAttempt, member: u16) -> Option<CoordinatorStep> {
        let verifier = self.rules.by_identifier(member)?;
        let share = attempt.shares.get(&member)?;
        Some(CoordinatorStep::Blame(Box::new(Blame {
            verifier_id: verifier.verifier_id.clone(),
            package: attempt.package.clone(),
            share: share.envelope().clone(),
        })))
    }

    /// Why no three verifiers have signed, although enough of them approved.
    fn why_unsigned(&self, counted: &[CountedVote]) -> Abstention {
        let reasons = &self.signing.reasons;
        if reasons.contains(&Refusal::StaleRoster) {
            Abstention::StaleRoster
        } else if reasons.contains(&Refusal::SentinelRequired) {
            Abstention::SentinelRequired
        } else if self.has_too_few_domains(counted) {
            Abstention::InsufficientIndependence
        } else {
            Abstention::InsufficientQuorum
        }
    }

    /// Whether three approving verifiers are not excluded, but cannot sign because they are in too few failure domains.
    fn has_too_few_domains(&self, counted: &[CountedVote]) -> bool {
        let approved = |m: &u16| {
            self.rules.by_identifier(*m).is_some_and(|v| {
                let mut votes = counted.iter().filter(|c| c.verifier_id == v.verifier_id);
                votes.any(|c| c.verdict == VoteVerdict::Approve)
            })
        };
        SignerSubset::ALL.into_iter().any(|s| {
            let is_available_approver = |m: &u16| !self.signing.excluded.contains(m) && approved(m);
            s.members().iter().all(is_available_approver) && !tally::may_sign(&self.rules, counted, s)
        })
    }
}
