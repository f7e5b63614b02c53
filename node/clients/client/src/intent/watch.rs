//! Follows one intent in the journal: frozen, authorized, prepared, committed, and then its effect.
//!
//! A command that waits for an intent, such as `land` or `approve`, uses a `IntentWatch`. It reads the leaves from the
//! intent's freeze on, and reports each step to the user. While no leaf arrives, it asks the nodes for the progress
//! of the decision, so that it can give up early if the intent will not commit.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_journal::IndexKey;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_types::event::{DecisionBasis, Event};
use redlatch_types::limits::VERDICT_TTL_MS_MAX;
use redlatch_types::records::{
    AbortReason, ActionClass, AuthorityVariant, Intent, OutcomeKind, PositiveTransaction, Text, Withdrawal,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, IntentDigest, MarkerNumber, Refusal, SubjectId, TransactionId};

use crate::client::request::RequestIdentity;
use crate::client::{Client, Stamp, SubjectSigner};
use crate::failure::{Failure, FailureCause, refused};
use crate::intent::cause::{CommitProspect, IntentContext, IntentObservation, RefusalCause};
use crate::intent::objections::Objections;
use crate::intent::request_end::{REPLACED, end_failure};
use crate::intent::stopped::fetch_claim_refusal;
use crate::progress::{Progress, Step};
use crate::tail::Tail;

/// How long a withdrawal command is valid, in state time.
const WITHDRAWAL_TTL_MS: u64 = 60 * 1_000;
/// How often the nodes are asked about the decision.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// What a proposer can do after persons have declined their intent.
pub(crate) const AFTER_DECLINE: &str = "settle the reason, then propose a new intent";

/// Result of waiting for COMMIT.
#[derive(Clone, Debug)]
pub(crate) enum CommitWait {
    /// The commit marker was written.
    Committed(CommitLeaf),
    /// The journal shows that the intent was aborted or withdrawn.
    Ended(Failure),
    /// The nodes say that this intent will not commit.
    Rejected(RefusalCause),
    /// The wait has ended, or the intent has expired. Contains the last known obstacle, if there was any.
    TimedOut(Option<RefusalCause>),
}

/// How an intent took effect. Each variant has the position of the leaf that shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IntentCompletion {
    /// The commit marker is written. Its executor carries out the effect.
    Committed(u64),
    /// The change to the organism is in force.
    InForce(u64),
    /// The journal has recorded a person's approval of a review. The landing queue does the rest.
    Approved(u64),
}

impl IntentCompletion {
    /// The word in JSON answers.
    pub(crate) fn word(self) -> &'static str {
        match self {
            IntentCompletion::Committed(_) => "committed",
            IntentCompletion::InForce(_) => "in_force",
            IntentCompletion::Approved(_) => "approved",
        }
    }

    /// Position of the leaf.
    pub(crate) fn position(self) -> u64 {
        let (IntentCompletion::Committed(position)
        | IntentCompletion::InForce(position)
        | IntentCompletion::Approved(position)) = self;
        position
    }
}

/// The commit marker of an intent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitLeaf {
    pub(crate) transaction: TransactionId,
    pub(crate) marker: MarkerNumber,
    pub(crate) position: u64,
    /// How long after COMMIT the executor may claim the effect.
    pub(crate) effect_time: Duration,
}

/// Follows an intent from its freeze on.
pub(crate) struct IntentWatch<'a> {
    client: &'a Client,
    intent: IntentDigest,
    record: Intent,
    transaction: Option<TransactionId>,
    /// State time at the last leaf that was read.
    now: u64,
    /// State time at which the intent or its decision expires.
    expires_at: u64,
    leaves: Tail,
    /// How long the ballot may take, if the leader has said that it needs more than the usual time. Otherwise zero.
    ballot_time: Duration,
    progress_lines: ProgressLines,
    pub(crate) objections: Objections,
}

impl<'a> IntentWatch<'a> {
    /// Starts at the leaf that froze the intent.
    pub(crate) async fn new(client: &'a Client, intent: IntentDigest) -> Result<IntentWatch<'a>, Failure> {
        let (next, leaf) = match client.leaf(&IndexKey::Frozen(intent)).await {
            Ok(found) => found,
            Err(CallError::Absent(_)) => return Err(refused(Refusal::UnknownIntent)),
            Err(other) => return Err(other.into()),
        };
        let Ok(Event::Frozen { frozen_at, intent: record, .. }) = Event::from_canonical(&leaf) else {
            let text = format!("cannot read intent {intent} in the journal");
            return Err(
                Failure::new(ExitCode::Error, text).hint("install the same version of redlatch as on the nodes")
            );
        };
        Ok(IntentWatch {
            client,
            intent,
            transaction: None,
            now: frozen_at,
            expires_at: record.expires_at,
            record: *record,
            leaves: Tail::new(&client.nodes, next),
            progress_lines: ProgressLines::default(),
            objections: Objections::default(),
            ballot_time: Duration::ZERO,
        })
    }

    pub(crate) fn intent(&self) -> IntentDigest {
        self.intent
    }

    pub(crate) fn record(&self) -> &Intent {
        &self.record
    }

    /// How long the ballot may take, if that is more than usual. Otherwise zero.
    pub(crate) fn ballot_time(&self) -> Duration {
        self.ballot_time
    }

    /// Whether persons decide the intent.
    pub(crate) fn is_for_persons(&self) -> bool {
        self.record.required_authority_variant == AuthorityVariant::Human
    }

    /// If persons decide this intent because of an earlier decline, describes that decline.
    pub(crate) fn earlier_decline(&self) -> Option<String> {
        self.record.declined.as_ref().map(ToString::to_string)
    }

    /// The state time at which the intent expires.
    pub(crate) fn expires_at(&self) -> u64 {
        self.expires_at
    }

    /// How long the intent lives at most, from the last leaf that was read.
    pub(crate) fn lifetime(&self) -> Duration {
        Duration::from_millis(self.expires_at.saturating_sub(self.now))
    }

    /// Whether the journal shows that the intent expired before its COMMIT.
    pub(crate) fn has_expired(&self) -> bool {
        self.now >= self.expires_at
    }

    /// Reads leaves until the intent commits, until it is clear that it will not commit, or until the time `until`.
    ///
    /// # Errors
    /// [`Failure`] if the journal cannot be read. The intent may still be open.
    pub(crate) async fn await_commit(&mut self, until: Monotonic) -> Result<CommitWait, Failure> {
        let mut cause = None;
        let mut poll = Monotonic::now().plus(PROGRESS_INTERVAL);
        while Monotonic::now() < until && !self.has_expired() {
            match self.next_event(poll.min(until)).await? {
                Some((position, Event::Committed { marker })) if marker.intent_digest == self.intent => {
                    self.report(position, Step::Committed(marker.marker));
                    let effect_ms = marker.effect_deadline.saturating_sub(marker.committed_at);
                    return Ok(CommitWait::Committed(CommitLeaf {
                        transaction: marker.transaction_id,
                        marker: marker.marker,
                        position,
                        effect_time: Duration::from_millis(effect_ms),
                    }));
                }
                Some((position, other)) => {
                    if let Err(failure) = self.report_step(position, &other) {
                        return Ok(CommitWait::Ended(failure));
                    }
                }
                // No further leaf has arrived, so ask the nodes what the intent is waiting for.
                None => {
                    cause = self.fetch_cause().await;
                    if let Some(cause) = cause.take_if(|cause| cause.prospect != CommitProspect::Waiting) {
                        return Ok(CommitWait::Rejected(cause));
                    }
                    poll = Monotonic::now().plus(PROGRESS_INTERVAL);
                }
            }
        }
        Ok(CommitWait::TimedOut(cause))
    }

    /// Reads leaves until the intent takes effect. For an external effect or a delayed mode, that is the commit marker.
    ///
    /// # Errors
    /// [`Failure`] if the intent was aborted or refused, or if the time is up.
    pub(crate) async fn await_effect(&mut self, until: Monotonic) -> Result<IntentCompletion, Failure> {
        let commit_leaf = match self.await_commit(until).await? {
            CommitWait::Committed(commit_leaf) => commit_leaf,
            CommitWait::Ended(failure) => return Err(failure),
            CommitWait::Rejected(cause) => return Err(cause.failure()),
            CommitWait::TimedOut(_) if self.has_expired() => return Err(refused(Refusal::Expired)),
            CommitWait::TimedOut(cause) => return Err(not_in_time(self.intent, cause)),
        };
        // An external effect is left to its executor. Any other change takes effect in the journal, with the leaf
        // `Activated`.
        if self.record.action.is_external() {
            return Ok(IntentCompletion::Committed(commit_leaf.position));
        }
        let begins_at = self.record.payload.activates_at();
        if self.record.action == ActionClass::ModeActivate && begins_at > self.now {
            self.client.reporter().notice(format!("the mode begins at {}", rfc3339(begins_at)));
            return Ok(IntentCompletion::Committed(commit_leaf.position));
        }
        while let Some((position, event)) = self.next_event(until).await? {
            match event {
                Event::Activated { transaction_id: id, .. } if id == commit_leaf.transaction => {
                    self.report(position, Step::Activated);
                    return Ok(IntentCompletion::InForce(position));
                }
                _ => {}
            }
        }
        Err(not_in_time(self.intent, None))
    }

    /// Reads leaves until a person's approval of this review.
    ///
    /// # Errors
    /// [`Failure`] if the review has ended, or if the time is up.
    pub(crate) async fn await_approval(
        &mut self,
        person: &SubjectId,
        until: Monotonic,
    ) -> Result<IntentCompletion, Failure> {
        while let Some((position, event)) = self.next_event(until).await? {
            if matches!(&event, Event::ApprovalRecorded { intent_digest: intent, person: by, .. } if *intent == self.intent && by == person)
            {
                return Ok(IntentCompletion::Approved(position));
            }
            self.report_step(position, &event)?;
        }
        Err(not_in_time(self.intent, None))
    }

    /// Asks the nodes what keeps the intent from committing, and reports to the user what is new about the decision.
    ///
    /// Returns `None` if no obstacle is known, or if no node answers. A missing answer is no error, because success is
    /// always read from the journal's leaves.
    pub(crate) async fn fetch_cause(&mut self) -> Option<RefusalCause> {
        let client = self.client;
        let intent = &self.record;
        let context = IntentContext::fetch(client, intent, PROGRESS_INTERVAL).await;
        let progress = client.nodes.progress(self.intent, PROGRESS_INTERVAL).await;
        let progress = progress.ok()?;
        self.ballot_time = Duration::from_millis(progress.ballot_ms.min(VERDICT_TTL_MS_MAX));
        self.progress_lines.report_new(client, &progress);
        self.objections.add_findings(&progress);
        let observation = IntentObservation {
            intent,
            context: context.as_ref(),
            progress: &progress,
            floors: context.as_ref().and_then(|it| it.floors(intent)),
            now: self.now,
        };
        let mut cause = observation.cause()?;
        // Without the rules, an outage of verifiers looks like their rejection. So keep waiting: a later answer with
        // the rules tells the two apart.
        if context.is_none() {
            cause.prospect = CommitProspect::Waiting;
        }
        Some(cause)
    }

    /// Checks that the committed effect is claimed or can still be claimed.
    ///
    /// # Errors
    /// [`Failure`] if a stop or a new epoch came between COMMIT and claim.
    pub(crate) async fn check_claimable(&self) -> Result<(), Failure> {
        let epoch = self.record.autonomy_epoch;
        let Some(refusal) = fetch_claim_refusal(self.client, self.intent, epoch).await else {
            return Ok(());
        };
        let mut failure = RefusalCause::of_refusal(refusal).failure();
        failure.text += ", and the commit has not landed";
        if let Some(stops) = self.client.describe_stops().await {
            failure.text += &format!(" ({stops})");
        }
        Err(failure)
    }

    /// Reads leaves until the gate reports the effect. Returns the position of that report and the outcome, or `None`
    /// if there is no report within `wait`.
    pub(crate) async fn outcome(&mut self, wait: Duration) -> Result<Option<(u64, OutcomeKind)>, Failure> {
        let until = Monotonic::now().plus(wait);
        while let Some((position, event)) = self.next_event(until).await? {
            match event {
                Event::EffectClaimed { transaction_id: id, .. } if Some(id) == self.transaction => {
                    self.report(position, Step::EffectClaimed);
                }
                Event::EffectReported { transaction_id: id, outcome, .. } if Some(id) == self.transaction => {
                    self.report(position, Step::EffectReported(outcome));
                    return Ok(Some((position, outcome)));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    fn report(&self, position: u64, step: Step) {
        self.client.report(Progress::Step { position, step });
    }

    /// Reports a leaf of this intent that comes before the commit marker. Fails if the leaf ends the intent.
    fn report_step(&mut self, position: u64, event: &Event) -> Result<(), Failure> {
        match event {
            Event::Ticked { state_time, .. } => self.now = *state_time,
            Event::Frozen { digest, .. } if *digest == self.intent => {
                self.report(position, Step::Frozen(*digest));
            }
            Event::Authorized { authorization: body } if body.decision.binding.intent_digest == self.intent => {
                let id = PositiveTransaction::id_of(&body.capability_id);
                self.transaction = Some(id);
                self.expires_at = self.expires_at.min(body.capability.expires_at);
                let basis = basis(&body.basis);
                self.report(position, Step::Authorized(basis));
            }
            Event::Prepared { transaction_id: id, .. } if Some(*id) == self.transaction => {
                self.report(position, Step::Prepared(*id));
            }
            Event::Aborted { intent_digest: intent, reason, .. } if *intent == self.intent => {
                return Err(aborted(position, reason));
            }
            Event::Withdrawn { intent_digest: intent, .. } if *intent == self.intent => {
                return Err(aborted(position, &AbortReason::Withdrawn));
            }
            Event::Voided { intent_digest: intent, .. } if *intent == self.intent => {
                return Err(aborted(position, &AbortReason::EpochFenced));
            }
            Event::Queue { record: queued, .. } if queued.ended_intents.contains(&self.intent) => {
                let replaced = || Failure::new(ExitCode::Refused, format!("refused: withdrawn: {REPLACED}"));
                return Err(queued.end().map_or_else(replaced, end_failure));
            }
            Event::DeclineRecorded { intent_digest: intent, person, decline } if *intent == self.intent => {
                let decline = declined_by(person, &decline.reason);
                self.objections.declines.push(decline.clone());
                self.report(position, Step::Declined(decline));
            }
            Event::Declined { intent_digest: intent, person, reason } if *intent == self.intent => {
                // The failure's own text names the last decline, so remove that decline from the objections.
                self.objections.declines.pop();
                return Err(declined(position, person, reason));
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the position and the event of the next leaf, or `None` if no leaf arrives before `until`. Skips leaves
    /// that this version cannot read.
    async fn next_event(&mut self, until: Monotonic) -> Result<Option<(u64, Event)>, Failure> {
        while let Some(leaf) = self.leaves.next(until).await? {
            if let Ok(event) = Event::from_canonical(&leaf.leaf) {
                return Ok(Some((leaf.position, event)));
            }
        }
        Ok(None)
    }
}

/// The lines about the decision that were already reported.
#[derive(Default)]
struct ProgressLines {
    lines: BTreeSet<String>,
}

impl ProgressLines {
    fn report_new(&mut self, client: &Client, progress: &v1::ProgressResponse) {
        for line in progress_lines(progress) {
            if self.lines.insert(line.clone()) {
                client.report(Progress::Ballot(line));
            }
        }
    }
}

/// Describes the progress of a decision, line by line.
fn progress_lines(progress: &v1::ProgressResponse) -> Vec<String> {
    let mut lines = Vec::new();
    if !progress.verdict.is_empty() {
        lines.push(format!("sentinel        {} {}", progress.verdict, progress.verdict_reason));
    }
    for vote in progress.votes.iter().filter(|vote| !vote.verdict.is_empty()) {
        lines.push(format!("vote            {} {}", vote.verifier, vote.verdict));
        for finding in vote.findings.iter().filter(|it| it.verdict == vote.verdict) {
            let sentences = finding.sentences.join("; ");
            lines.push(format!("finding         {} {}: {sentences}", vote.verifier, finding.evaluator));
        }
    }
    lines.extend(progress.notes.iter().map(|line| format!("note            {line}")));
    let line = |line: String| Text::lossy(line.trim_end()).to_string();
    lines.into_iter().map(line).collect()
}

/// Who made the decision, in a few words.
fn basis(basis: &DecisionBasis) -> String {
    match basis {
        DecisionBasis::Quorum(quorum) => format!("{} votes opened", quorum.votes.len()),
        DecisionBasis::Human { decision, .. } => {
            let approvers: Vec<&str> = decision.approvers.iter().map(|it| it.as_str()).collect();
            format!("approved by {}", approvers.join(", "))
        }
        DecisionBasis::Policy { decision, .. } => {
            let clauses = decision.matched_clauses.iter();
            let names: Vec<&str> = clauses.map(|it| it.as_str()).collect();
            format!("by policy {}", names.join(", "))
        }
    }
}

/// The failure for a refusal code from a node. Control characters in the code are removed.
pub(crate) fn failure_of_code(code: &str) -> Failure {
    match code.parse::<Refusal>() {
        Ok(refusal) => refused(refusal),
        Err(_) => Failure::new(ExitCode::Refused, format!("refused: {}", Text::lossy(code))),
    }
}

fn not_in_time(intent: IntentDigest, cause: Option<RefusalCause>) -> Failure {
    let reason = cause.map_or_else(String::new, |cause| format!(": {} {}", cause.code, cause.what));
    let reason = Text::lossy(reason.trim_end());
    let text = format!("intent {intent} did not take effect in time{reason}");
    Failure::new(ExitCode::Unavailable, text)
        .hint(format!("it may still do so: check with redlatch status and redlatch intent show {intent}"))
}

/// The refusal that corresponds to an abort reason.
pub(crate) fn refusal_of(reason: &AbortReason) -> Refusal {
    match reason {
        AbortReason::Withdrawn => Refusal::WrongState,
        AbortReason::Expired => Refusal::Expired,
        AbortReason::RedLatched => Refusal::RedLatched,
        AbortReason::Frozen => Refusal::Frozen,
        AbortReason::EpochFenced => Refusal::EpochFenced,
        AbortReason::StaleHead => Refusal::StaleHead,
        AbortReason::GrantEnded => Refusal::BudgetExceeded,
    }
}

fn aborted(position: u64, reason: &AbortReason) -> Failure {
    let mut failure = match reason {
        AbortReason::Withdrawn => Failure::new(ExitCode::Refused, "refused: withdrawn: the intent was withdrawn")
            .hint("redlatch intent show has the reason; propose the action again if it is still wanted"),
        _ => RefusalCause::of_refusal(refusal_of(reason)).failure(),
    };
    failure.text += &format!(" (position {position})");
    failure
}

fn declined(position: u64, person: &SubjectId, reason: &Text) -> Failure {
    let decline = declined_by(person, reason);
    let text = format!("refused: {decline} (position {position})");
    Failure::new(ExitCode::Refused, text).caused_by(FailureCause::Declined).hint(AFTER_DECLINE)
}

/// Who declined an intent, and why.
pub(crate) fn declined_by(person: &SubjectId, reason: &Text) -> String {
    match reason.as_str() {
        "" => format!("declined by {person}"),
        reason => format!("declined by {person}: {reason}"),
    }
}

/// Withdraws an intent that is not committed, with this reason.
///
/// # Errors
/// [`ExitCode::Indeterminate`] if the outcome is unknown, or if the intent was committed first.
pub(crate) async fn withdraw(
    client: &Client,
    signer: &SubjectSigner,
    watch: &IntentWatch<'_>,
    reason: &str,
) -> Result<(), Failure> {
    let intent = watch.intent();
    // Earlier slow answers must not prevent the withdrawal.
    client.restart_deadline();
    let request = RequestIdentity::unrepeatable();
    let withdrawal = Withdrawal { intent_digest: intent, reason: Text::lossy(reason) };
    let withdraw = |stamp: &Stamp| signer.withdraw(stamp, &request, &withdrawal);
    let submitted = client.submit_stamped(signer, &request, WITHDRAWAL_TTL_MS, withdraw);
    let submitted = submitted.await;
    let resume = format!("continue with the same command, or with redlatch land … --intent {intent}");
    match submitted.map(|it| it.accepted()) {
        // `UnknownIntent` is a success too: the journal has already dropped the intent, because it expired or was
        // declined.
        Ok(Ok(_) | Err(Refusal::UnknownIntent)) => Ok(()),
        Ok(Err(refusal)) => {
            let text = format!("indeterminate: intent {intent} could not be withdrawn: {refusal}");
            Err(Failure::new(ExitCode::Indeterminate, text).hint(resume))
        }
        Err(error) => {
            let text = format!("indeterminate: intent {intent} may still be committed: {}", error.text);
            Err(Failure::new(ExitCode::Indeterminate, text).hint(resume))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refusal_begins_with_the_same_word() {
        let failures = [
            failure_of_code("frozen"),
            failure_of_code("a code of a newer node"),
            aborted(7, &AbortReason::Frozen),
            aborted(7, &AbortReason::Withdrawn),
            declined(7, &"bob".parse().expect("a name"), &Text::lossy("too late")),
            refused(Refusal::Frozen),
        ];
        for failure in failures {
            assert!(failure.text.starts_with("refused: "), "{}", failure.text);
        }
    }
}
