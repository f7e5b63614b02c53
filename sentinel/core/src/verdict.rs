//! The judge: answers a frozen intent with GREEN, WITHHELD, a RED or no verdict. The sentinel and the verifiers judge
//! exactly the bytes that the journal is proven to have stored.
//!
//! ```text
//!   handle_intent ─▶ remembered? ─▶ rules ─▶ Persist(judgement) ─▶ Sign(verdict)
//!                                       ├──▶ Raise(RED) ─▶ Persist(judgement)
//!                                       └──▶ NoVerdict(why): nothing is signed, and the caller may ask again
//! ```
//!
//! - A WITHHELD is final for this intent and the evidence held. With more evidence the intent may
//!   be judged again.
//! - The judge may give another GREEN for the same intent as long as no decision has used one.
//! - A GREEN needs a healthy outbox. If a RED in force covers the intent, the intent is withheld.
//! - A reset is judged differently ([`reset`]): the REDs that it ends do not withhold it.
//! - A verdict is stored before it is signed. A RED is raised before its judgement is stored. So a
//!   crash between the two can only raise the RED again.
//!
//! The judge signs nothing and reads no clock. Ids and nonces are arguments, and times come from proofs, by the
//! journal's clock (state time).

mod merge_reds;
mod reset;

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::event::Event;
use redlatch_types::limits::{INTENTS_OPEN_MAX, VERDICT_TTL_MS_MAX};
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::{Intent, SentinelVerdict, Text, VerdictKind};
use redlatch_types::sign::CannotSign;
use redlatch_types::{Canonical, Digest, IntentDigest, Name, NotCanonical, SubjectId};

use crate::causes::RedTrigger;
use crate::outbox::{OutboxHealth, OutboxStatus};
use crate::rules::{
    Conclusion, EarlierIntents, Epochs, IntentLimit, JudgeRules, RedDemand, RuleFinding, RuleInput, add_finding,
};

/// Most intents that are remembered. When the memory is full, new intents get no verdict.
pub const JUDGED_MAX: usize = INTENTS_OPEN_MAX;
/// Most times that one intent can be withheld, each time with a different set of evidence. After that, a new
/// set of evidence gets no verdict.
pub const TRIES_PER_INTENT_MAX: usize = 8;
/// Most intents that tripped a rule and whose bytes are kept. A reset needs them to check the rule
/// again.
pub const TRIPPED_INTENTS_KEPT_MAX: usize = 1_024;

/// The sentinel's pin and its settings for verdicts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JudgeSettings {
    /// Pin of the sentinel: identity, key, builds, policy.
    pub pin: Digest,
    /// Lifetime of a verdict in milliseconds of state time. The kernel's maximum limits it.
    pub verdict_ttl_ms: u64,
}

/// A proven freeze, and the facts that belong to it.
#[derive(Debug, Clone, Copy)]
pub struct FreezeFacts<'a> {
    /// [`Event::Frozen`], proven.
    pub freeze: &'a ProvenEvent,
    /// When the nodes signed the proof, by their clocks. Says only how old the proof is.
    pub proven_at: u64,
    /// The highest proven state time. The verdict is issued at this time.
    pub state_time: u64,
    /// The epochs that the sentinel knows to be in force.
    pub epochs: Epochs,
    /// Whether a leaf from before these epochs still waits for its proof. That leaf may be a reset: the proof of
    /// a reset needs witnesses, so the sentinel can learn of the new epoch before it learns of the reset.
    pub may_lack_reset: bool,
    /// The evidence that the sentinel holds. It has computed the digests itself.
    pub evidence_held: &'a BTreeSet<Digest>,
    /// Findings from elsewhere: from policies that the caller evaluates, and from stale signals.
    pub other_findings: &'a [RuleFinding],
    /// Signals that are out of bounds or stale now. A reset must not end their REDs.
    pub signal_triggers: &'a [RedTrigger],
}

/// Fresh random values for one verdict. The caller generates them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerdictIds {
    /// Unique id.
    pub verdict_id: Digest,
    /// A nonce for one use.
    pub nonce: Digest,
}

/// The work for the caller, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JudgeEffect {
    /// Store this durably before the next effect.
    Persist(Box<JudgedIntent>),
    /// Delete the stored judgement of this intent.
    Forget(IntentDigest),
    /// Sign this verdict and answer with it.
    Sign(Box<SentinelVerdict>),
    /// Pass this RED to the outbox before the next effect.
    Raise(RedDemand),
    /// Answer that there is no verdict.
    NoVerdict(NoVerdictReason),
}

/// Why there is no verdict. The journal then refuses a decision with `sentinel_required`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoVerdictReason {
    /// The event is not a freeze, or its intent has another digest.
    #[error("the proven event is not the freeze of the intent it carries")]
    NotAFreeze,
    /// A rule lacks information.
    #[error("cannot judge: {0}")]
    CannotJudge(Text),
    /// The outbox allows no GREEN.
    #[error("the outbox is not sound: {0}")]
    Outbox(OutboxHealth),
    /// A decision has used a GREEN for this intent.
    #[error("a decision already used a GREEN for this intent")]
    Used,
    /// A RED was raised instead.
    #[error("a RED was raised instead of a verdict")]
    Red,
    /// The judge cannot remember more intents.
    #[error("the sentinel remembers {JUDGED_MAX} intents already, which is its maximum")]
    MemoryFull,
    /// The intent was withheld too often.
    #[error("withheld under {TRIES_PER_INTENT_MAX} different sets of evidence already")]
    TooManyTries,
    /// The verdict would expire before it is signed.
    #[error("the verdict would have expired already: the intent or its proof is too old")]
    NoTime,
    /// The sentinel's token has failed.
    #[error(transparent)]
    CannotSign(CannotSign),
}

/// The state of an intent at this judge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum JudgementStage {
    /// Judged, without a GREEN so far.
    #[n(1)]
    Judged,
    /// At least one GREEN was given.
    #[n(2)]
    Green,
    /// A decision has used a GREEN, so no further one follows.
    #[n(3)]
    Used,
}

/// A final WITHHELD.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct WithheldVerdict {
    /// Digest of the evidence that the sentinel held when it withheld the intent.
    #[n(0)]
    pub evidence_digest: Digest,
    /// The reason.
    #[n(1)]
    pub reason: Text,
}

/// What the judge remembers of one intent. It is stored under the intent's digest.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct JudgedIntent {
    /// The intent.
    #[n(0)]
    pub intent_digest: IntentDigest,
    /// The proposer.
    #[n(1)]
    pub proposer: SubjectId,
    /// State time of the freeze.
    #[n(2)]
    pub frozen_at: u64,
    /// State time at which this record may be deleted.
    #[n(3)]
    pub forget_at: u64,
    /// The intent's state.
    #[n(4)]
    pub stage: JudgementStage,
    /// The WITHHELD verdicts.
    #[n(5)]
    pub withheld: Vec<WithheldVerdict>,
    /// Set if the intent has tripped a rule.
    #[n(6)]
    pub tripped: Option<TrippedIntent>,
}

/// An intent that has tripped a rule.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum TrippedIntent {
    /// The intent's bytes, with which the rule can be checked again.
    #[n(1)]
    Kept(#[n(0)] Box<Intent>),
    /// There was no room for the bytes. The rule cannot be checked again, so the judge must assume that it still trips
    /// until the judgement is deleted.
    #[n(2)]
    NotKept,
}

/// The stored judgements cannot be read. The judge might forget a WITHHELD, so it gives no verdict.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a stored judgement cannot be read: {0}")]
pub struct CorruptMemory(#[from] NotCanonical);

struct VerdictWithReason {
    verdict: VerdictKind,
    /// The reason of a WITHHELD.
    reason: Option<Text>,
}

/// The judge and its memory.
#[derive(Debug)]
pub struct IntentJudge {
    settings: JudgeSettings,
    rules: JudgeRules,
    /// The highest proven state time.
    now: u64,
    judgements: BTreeMap<IntentDigest, JudgedIntent>,
    by_proposer: BTreeMap<SubjectId, BTreeSet<IntentDigest>>,
    /// Judgements with the state time at which they are deleted.
    by_forget_at: BTreeSet<(u64, IntentDigest)>,
    /// Intents that tripped a rule and whose bytes are kept.
    tripped_intents: BTreeSet<IntentDigest>,
    /// Intents that tripped a rule and whose bytes are not kept.
    tripped_intents_not_kept: BTreeSet<IntentDigest>,
}

impl IntentJudge {
    /// A judge with its stored judgements.
    ///
    /// # Errors
    /// [`CorruptMemory`] if a record cannot be read. The sentinel must not start then.
    pub fn open<'a>(
        settings: JudgeSettings,
        rules: JudgeRules,
        stored: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<IntentJudge, CorruptMemory> {
        let mut judge = IntentJudge {
            settings,
            rules,
            now: 0,
            judgements: BTreeMap::new(),
            by_proposer: BTreeMap::new(),
            by_forget_at: BTreeSet::new(),
            tripped_intents: BTreeSet::new(),
            tripped_intents_not_kept: BTreeSet::new(),
        };
        for bytes in stored {
            judge.remember(JudgedIntent::from_canonical(bytes)?);
        }
        Ok(judge)
    }

    /// Sets the repositories that persons are proven to have added.
    pub fn set_repositories<'a>(&mut self, repositories: impl Iterator<Item = &'a Name>) {
        self.rules.set_repositories(&repositories.cloned().collect());
    }

    /// Advances the judge's time to a proven state time, and deletes the judgements that have expired. The
    /// judge's time never goes back.
    pub fn handle_state_time(&mut self, state_time: u64, out: &mut Vec<JudgeEffect>) {
        self.now = self.now.max(state_time);
        while let Some((forget_at, intent)) = self.by_forget_at.first().copied() {
            if forget_at > self.now {
                break;
            }
            self.by_forget_at.pop_first();
            self.tripped_intents.remove(&intent);
            self.tripped_intents_not_kept.remove(&intent);
            if let Some(judgement) = self.judgements.remove(&intent) {
                self.drop_from_proposer(&judgement.proposer, &intent);
            }
            out.push(JudgeEffect::Forget(intent));
        }
    }

    /// Records that a decision has used a GREEN. `event` is a proven `Event::Authorized`.
    pub fn handle_used(&mut self, event: &ProvenEvent, out: &mut Vec<JudgeEffect>) {
        let Event::Authorized { authorization: authorized } = event.event() else {
            return;
        };
        let intent = authorized.decision.binding.intent_digest;
        if let Some(earlier) = self.judgements.get_mut(&intent)
            && earlier.stage != JudgementStage::Used
        {
            earlier.stage = JudgementStage::Used;
            out.push(JudgeEffect::Persist(Box::new(earlier.clone())));
        }
    }

    /// Judges a frozen intent, and appends the answer to `out` as its last effect. Returns the findings, for
    /// people. They are empty if no rule was checked.
    pub fn handle_intent(
        &mut self,
        facts: &FreezeFacts<'_>,
        outbox_status: OutboxStatus<'_>,
        ids: VerdictIds,
        out: &mut Vec<JudgeEffect>,
    ) -> Vec<RuleFinding> {
        let Event::Frozen { digest, frozen_at, intent, .. } = facts.freeze.event() else {
            out.push(JudgeEffect::NoVerdict(NoVerdictReason::NotAFreeze));
            return Vec::new();
        };
        if intent.digest() != *digest {
            out.push(JudgeEffect::NoVerdict(NoVerdictReason::NotAFreeze));
            return Vec::new();
        }
        self.handle_state_time(facts.state_time, out);
        let evidence = evidence_digest(intent, facts.evidence_held);
        let earlier_intents = self.earlier_intents_of(&intent.proposer_subject_id, digest);
        let assessment = self.rules.assess(&RuleInput {
            intent,
            frozen_at: *frozen_at,
            window_end: *frozen_at,
            proven_at: facts.proven_at,
            now: self.now,
            epochs: facts.epochs,
            evidence_held: facts.evidence_held,
            earlier_intents: &earlier_intents,
        });
        let mut judgement = self.judgement(digest, *frozen_at, intent);
        if matches!(assessment.conclusion, Conclusion::Red(_)) {
            judgement.tripped = Some(self.tripped_intent(digest, intent));
        }
        let reds_finding = self.reds_in_force_finding(intent, outbox_status, facts);
        let other_findings = facts.other_findings.iter().chain([&reds_finding]);
        let conclusion = other_findings.fold(assessment.conclusion, add_finding);
        match self.conclude(judgement, conclusion, outbox_status, evidence, out) {
            Ok(VerdictWithReason { verdict, reason }) => out.push(self.verdict(facts, ids, verdict, reason)),
            Err(why) => out.push(JudgeEffect::NoVerdict(why)),
        }
        let mut findings = assessment.findings;
        findings.extend(facts.other_findings.iter().cloned());
        findings.push(reds_finding);
        findings
    }

    /// Returns the answer that the judge's memory dictates, whatever the rules say. `Some(Ok(reason))` repeats an
    /// earlier WITHHELD for the same evidence. `Some(Err(_))` says why the intent can get no verdict. `None` means
    /// that the rules decide.
    fn earlier_answer(&self, digest: &IntentDigest, evidence: &Digest) -> Option<Result<Text, NoVerdictReason>> {
        let Some(earlier) = self.judgements.get(digest) else {
            let is_full = self.judgements.len() >= JUDGED_MAX;
            return is_full.then_some(Err(NoVerdictReason::MemoryFull));
        };
        if earlier.stage == JudgementStage::Used {
            return Some(Err(NoVerdictReason::Used));
        }
        let withheld = earlier.withheld.iter().find(|it| it.evidence_digest == *evidence);
        match withheld {
            Some(withheld) => Some(Ok(withheld.reason.clone())),
            None if earlier.withheld.len() >= TRIES_PER_INTENT_MAX => Some(Err(NoVerdictReason::TooManyTries)),
            None => None,
        }
    }

    /// Turns the conclusion into a verdict, with the reason if it is a WITHHELD. Appends the effects that must
    /// come before the answer: raising REDs, and storing the judgement. REDs are handled first, so that neither
    /// an earlier WITHHELD nor a full memory prevents them.
    fn conclude(
        &mut self,
        mut judgement: JudgedIntent,
        mut conclusion: Conclusion,
        outbox_status: OutboxStatus<'_>,
        evidence: Digest,
        out: &mut Vec<JudgeEffect>,
    ) -> Result<VerdictWithReason, NoVerdictReason> {
        if let Conclusion::Red(demands) = conclusion {
            let demands = merge_reds::new_reds(demands, outbox_status);
            if !demands.is_empty() {
                out.extend(demands.into_iter().map(JudgeEffect::Raise));
                self.persist(judgement, out);
                return Err(NoVerdictReason::Red);
            }
            // REDs in force already cover every demand, so none is raised. Store the judgement anyway, so that
            // a reset checks this intent too.
            self.persist(judgement.clone(), out);
            conclusion = Conclusion::Withheld(Text::lossy(COVERED_BY_RED));
        }
        if let Some(answer) = self.earlier_answer(&judgement.intent_digest, &evidence) {
            return answer.map(|reason| VerdictWithReason { verdict: VerdictKind::Withheld, reason: Some(reason) });
        }
        match conclusion {
            Conclusion::CannotJudge(why) => Err(NoVerdictReason::CannotJudge(why)),
            Conclusion::Green if outbox_status.health != OutboxHealth::Healthy => {
                Err(NoVerdictReason::Outbox(outbox_status.health))
            }
            Conclusion::Green => {
                judgement.stage = JudgementStage::Green;
                self.persist(judgement, out);
                Ok(VerdictWithReason { verdict: VerdictKind::Green, reason: None })
            }
            Conclusion::Withheld(reason) => {
                judgement.withheld.push(WithheldVerdict { evidence_digest: evidence, reason: reason.clone() });
                self.persist(judgement, out);
                Ok(VerdictWithReason { verdict: VerdictKind::Withheld, reason: Some(reason) })
            }
            // Not reached: a RED has returned above, or has become a WITHHELD.
            Conclusion::Red(_) => Err(NoVerdictReason::Red),
        }
    }

    /// Builds the verdict. Its fields come from the frozen intent, and its times from proven state
    /// time.
    fn verdict(
        &self,
        facts: &FreezeFacts<'_>,
        ids: VerdictIds,
        verdict: VerdictKind,
        reason: Option<Text>,
    ) -> JudgeEffect {
        let Event::Frozen { digest, intent, .. } = facts.freeze.event() else {
            return JudgeEffect::NoVerdict(NoVerdictReason::NotAFreeze);
        };
        let ttl = self.settings.verdict_ttl_ms.min(VERDICT_TTL_MS_MAX);
        let expires_at = self.now.saturating_add(ttl).min(intent.expires_at);
        if expires_at <= self.now {
            return JudgeEffect::NoVerdict(NoVerdictReason::NoTime);
        }
        JudgeEffect::Sign(Box::new(SentinelVerdict {
            verdict_id: ids.verdict_id,
            sentinel_identity_key_binary_policy_digest: self.settings.pin,
            metric_evidence_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
            verdict,
            intent_digest: *digest,
            intent_core_ref: *digest,
            intent_canonicalization_version: intent.intent_canonicalization_version,
            constitution_epoch: facts.epochs.constitution,
            autonomy_epoch: facts.epochs.autonomy,
            risk_scope_digest: intent.risk_scope_digest,
            candidate_digest: intent.candidate_digest,
            nonce: ids.nonce,
            issued_at: self.now,
            expires_at,
            reason,
        }))
    }

    /// The stored judgement of an intent, or a new one.
    fn judgement(&self, digest: &IntentDigest, frozen_at: u64, intent: &Intent) -> JudgedIntent {
        if let Some(earlier) = self.judgements.get(digest) {
            return earlier.clone();
        }
        // An intent that expires soon still counts for quotas until their windows end.
        let counted_until = frozen_at.saturating_add(self.longest_window());
        JudgedIntent {
            intent_digest: *digest,
            proposer: intent.proposer_subject_id.clone(),
            frozen_at,
            forget_at: intent.expires_at.max(counted_until),
            stage: JudgementStage::Judged,
            withheld: Vec::new(),
            tripped: None,
        }
    }

    /// The record that an intent has tripped a rule. It keeps the intent's bytes, if there is room.
    fn tripped_intent(&self, digest: &IntentDigest, intent: &Intent) -> TrippedIntent {
        let is_kept = self.tripped_intents.contains(digest);
        if is_kept || self.tripped_intents.len() < TRIPPED_INTENTS_KEPT_MAX {
            TrippedIntent::Kept(Box::new(intent.clone()))
        } else {
            TrippedIntent::NotKept
        }
    }

    /// The longest period over which a rule counts intents.
    fn longest_window(&self) -> u64 {
        let limits = self.rules.limits.iter().filter_map(|limit| match limit {
            IntentLimit::Rate(quota) | IntentLimit::Budget(quota) => Some(quota.window_ms),
            IntentLimit::AllowedOrAdded(_)
            | IntentLimit::Allowed(..)
            | IntentLimit::Forbidden(..)
            | IntentLimit::Evidence(..)
            | IntentLimit::NamedEvidence(..)
            | IntentLimit::Risk(..) => None,
        });
        let tripwires = self.rules.tripwires.iter().flat_map(|it| it.windows());
        limits.chain(tripwires).max().unwrap_or(0)
    }

    /// Remembers and stores a judgement, unless it is unchanged or the memory is full.
    fn persist(&mut self, judgement: JudgedIntent, out: &mut Vec<JudgeEffect>) {
        let earlier = self.judgements.get(&judgement.intent_digest);
        if earlier.is_none() && self.judgements.len() >= JUDGED_MAX {
            return;
        }
        if earlier != Some(&judgement) {
            out.push(JudgeEffect::Persist(Box::new(judgement.clone())));
            self.remember(judgement);
        }
    }

    fn remember(&mut self, judgement: JudgedIntent) {
        let digest = judgement.intent_digest;
        self.by_forget_at.insert((judgement.forget_at, digest));
        match &judgement.tripped {
            Some(TrippedIntent::Kept(_)) => {
                self.tripped_intents.insert(digest);
                self.tripped_intents_not_kept.remove(&digest);
            }
            Some(TrippedIntent::NotKept) => {
                self.tripped_intents_not_kept.insert(digest);
            }
            None => {}
        }
        self.by_proposer.entry(judgement.proposer.clone()).or_default().insert(digest);
        self.judgements.insert(digest, judgement);
    }

    fn drop_from_proposer(&mut self, proposer: &SubjectId, intent: &IntentDigest) {
        if let Some(intents) = self.by_proposer.get_mut(proposer) {
            intents.remove(intent);
            if intents.is_empty() {
                self.by_proposer.remove(proposer);
            }
        }
    }

    /// The earlier intents of a proposer, without this one.
    fn earlier_intents_of(&self, proposer: &SubjectId, except: &IntentDigest) -> EarlierIntents {
        let mut earlier_intents = EarlierIntents::default();
        for digest in self.by_proposer.get(proposer).into_iter().flatten() {
            if digest == except {
                continue;
            }
            let Some(earlier) = self.judgements.get(digest) else {
                continue;
            };
            earlier_intents.judged.push(earlier.frozen_at);
            if earlier.stage != JudgementStage::Judged {
                earlier_intents.green.push(earlier.frozen_at);
            }
        }
        earlier_intents
    }
}

/// Why an intent is withheld if a RED in force covers it.
const COVERED_BY_RED: &str = "a RED covers the intent, and was not reset yet";

/// Digest of the evidence that the intent names and the sentinel holds.
fn evidence_digest(intent: &Intent, held: &BTreeSet<Digest>) -> Digest {
    let named: BTreeSet<_> = intent.evidence.iter().copied().collect();
    let named_and_held: Vec<Digest> = named.intersection(held).copied().collect();
    Digest::of(&named_and_held.to_canonical())
}
