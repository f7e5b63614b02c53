//! Freezes the intent of a landing, and waits for its COMMIT. Withdraws the intent if the command gives up.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::SubmitOutcome;
use redlatch_proto::v1;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::records::{ActionPayload, ActionProposal, AuthorityVariant, LandingContents};
use redlatch_types::{IntentDigest, MissionNumber, Refusal};

use super::{DirectStart, resume_hint};
use crate::client::Client;
use crate::client::request::RequestIdentity;
use crate::failure::{Failure, FailureCause, refused, unexpected_answer};
use crate::git::ObjectId;
use crate::intent;
use crate::intent::cause::{CommitProspect, RefusalCause};
use crate::intent::request_end::freeze_failure;
use crate::intent::watch::{self, CommitLeaf, CommitWait, IntentWatch};
use crate::progress::Progress;
use crate::push;
use crate::work::land::checks::PassedChecks;
use crate::work::land::evidence::EvidenceFile;
use crate::work::land::plan::{LandingCaller, LandingPlan};
use crate::work::land::{COMMAND_TTL_MS, RETRY_PAUSE, REVIEW_TIME, WAIT, rebase};

/// How often the receipts are sent again while waiting for a decision.
const RECEIPTS_RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// The longest time that a ballot takes. With less time left, the landing is not proposed again.
const BALLOT_TIME: Duration = Duration::from_secs(30);
/// Pause before proposing again, after the second and each later ballot that an outage has ended. It is needed because
/// the sentinel limits the rate of intents.
const PROPOSAL_PAUSE: Duration = Duration::from_secs(10);

/// Gets one landing decided.
pub(super) struct LandingProposer<'a> {
    pub(super) caller: &'a LandingCaller,
    pub(super) plan: &'a LandingPlan<'a>,
    pub(super) start: DirectStart,
    pub(super) passed_checks: PassedChecks,
}

pub(super) struct CommittedIntent<'a> {
    pub(super) watch: IntentWatch<'a>,
    pub(super) commit_leaf: CommitLeaf,
}

impl<'a> LandingProposer<'a> {
    /// Waits until an intent of the landing is committed. Proposes the landing again if an outage ends its ballot.
    ///
    /// # Errors
    /// [`Failure`] with the cause. The intent can then no longer commit, unless the failure is indeterminate.
    pub(super) async fn commit(&self) -> Result<CommittedIntent<'a>, Failure> {
        match self.propose_until_commit().await {
            Err(failure) if self.is_scope_stale(&failure).await => {
                Err(RefusalCause::over(Refusal::StaleScope, "persons have changed a block of the repository")
                    .failure()
                    .hint("run redlatch land again"))
            }
            Err(failure) if failure.refusal == Some(Refusal::WrongVariant) => {
                Err(failure.hint("who decides has changed meanwhile: run redlatch land again"))
            }
            result => result,
        }
    }

    /// Whether the landing was refused because persons have changed a block of the repository. The refusal code does
    /// not show that, because every change of the rules ends waiting intents in the same way. So this compares the
    /// versions of the blocks.
    async fn is_scope_stale(&self, failure: &Failure) -> bool {
        if !matches!(failure.refusal, Some(Refusal::EpochFenced | Refusal::StaleScope | Refusal::StaleHead)) {
            return false;
        }
        let repository = &self.plan.land.resource.repository;
        let at_start = self.caller.rules.constitution.block_versions(repository);
        self.caller.client.restart_deadline();
        self.caller.client.in_force().await.is_ok_and(|rules| rules.constitution.block_versions(repository) > at_start)
    }

    async fn propose_until_commit(&self) -> Result<CommittedIntent<'a>, Failure> {
        let mut intent = match &self.start {
            DirectStart::Resume(intent) => *intent,
            DirectStart::Found(open) => open.intent,
            DirectStart::Freeze { command, store_version } => self.freeze(command, *store_version).await?,
        };
        let started = Monotonic::now();
        let mut pause = Duration::ZERO;
        let is_found = matches!(self.start, DirectStart::Found(..));
        loop {
            let mut watch = self.follow(intent, started).await?;
            let mut until = started.plus(self.commit_timeout(&watch));
            let mut waited = self.await_commit(&mut watch, until).await;
            if matches!(waited, Ok(CommitWait::TimedOut(_))) && started.plus(self.commit_timeout(&watch)) > until {
                // The timeout has grown during the wait: a verifier needs minutes for its evaluators.
                until = started.plus(self.commit_timeout(&watch));
                waited = self.await_commit(&mut watch, until).await;
            }
            let (failure, prospect) = match waited {
                Ok(CommitWait::Committed(commit_leaf)) => return Ok(CommittedIntent { watch, commit_leaf }),
                Ok(CommitWait::Ended(failure)) => return Err(self.with_restart_hint(watch.objections.explain(failure))),
                // Never withdraw an intent that this command has only found. The command that froze it may still wait.
                Ok(CommitWait::TimedOut(_)) if is_found && watch.has_expired() => {
                    return Err(refused(Refusal::Expired));
                }
                Ok(CommitWait::TimedOut(_)) if is_found => return Err(still_frozen(intent, &self.no_commit(&watch))),
                Err(failure) if is_found => return Err(still_frozen(intent, &failure)),
                Ok(CommitWait::Rejected(cause) | CommitWait::TimedOut(Some(cause))) => {
                    (cause.failure(), cause.prospect)
                }
                Ok(CommitWait::TimedOut(None)) => (self.no_commit(&watch), CommitProspect::Waiting),
                Err(failure) => (failure, CommitProspect::Over),
            };
            watch::withdraw(&self.caller.client, &self.caller.signer, &watch, &failure.text).await?;
            self.caller.client.report(Progress::Withdrawn(intent));
            let has_time = until.since(Monotonic::now()) > pause + BALLOT_TIME;
            let is_repeatable = prospect == CommitProspect::Interrupted && has_time;
            let store_version = match self.start {
                DirectStart::Freeze { store_version, .. } if is_repeatable => store_version,
                _ => return Err(self.with_restart_hint(watch.objections.explain(failure))),
            };
            self.caller.client.report(Progress::ProposingAgain(failure.text));
            world::sleep(pause).await;
            pause = PROPOSAL_PAUSE;
            let digest = self.plan.request_digest;
            let (request, _) = self.caller.client.request(&self.caller.signer, None, digest).await?;
            intent = self.freeze(&request, store_version).await?;
        }
    }

    /// How long to wait for COMMIT. Without `--wait`, persons have as long as the intent lives.
    fn commit_timeout(&self, watch: &IntentWatch<'_>) -> Duration {
        let default = if watch.is_for_persons() {
            // Wait longer than the intent lives, so that the journal reports the expiry before this timeout, unless the
            // nodes are down.
            watch.lifetime() + WAIT
        } else {
            WAIT + watch.ballot_time()
        };
        self.plan.wait.unwrap_or(default)
    }

    /// Starts to follow the intent. Retries while the nodes are down.
    async fn follow(&self, intent: IntentDigest, started: Monotonic) -> Result<IntentWatch<'a>, Failure> {
        loop {
            // Restart the deadline. Slow answers to earlier calls must not make a command fail that has already frozen
            // an intent.
            self.caller.client.restart_deadline();
            let failure = match IntentWatch::new(&self.caller.client, intent).await {
                Ok(watch) => return Ok(watch),
                Err(failure) => failure,
            };
            let has_time = started.elapsed() < self.plan.wait.unwrap_or(WAIT);
            if failure.code != ExitCode::Unavailable || !has_time {
                return Err(still_frozen(intent, &failure));
            }
            world::sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits for the commit marker. Meanwhile, sends the receipts again and again.
    async fn await_commit(&self, watch: &mut IntentWatch<'_>, until: Monotonic) -> Result<CommitWait, Failure> {
        if let Some(reason) = watch.earlier_decline() {
            self.caller.client.reporter().notice(format!("persons decide: {reason}"));
        }
        if watch.is_for_persons() && self.plan.wait.is_none() {
            self.caller.client.report(Progress::WaitingForPersons(watch.expires_at()));
        }
        let receipts = receipts(&self.plan.evidence, watch.intent());
        if let Some(receipts) = &receipts {
            send_receipts(&self.caller.client, receipts.clone()).await?;
        }
        tokio::select! {
            biased;
            wait = watch.await_commit(until) => wait,
            never = resend_receipts(&self.caller.client, receipts.as_ref()) => never,
        }
    }

    /// The failure if the time is up, and nothing is known to be in the way.
    fn no_commit(&self, watch: &IntentWatch<'_>) -> Failure {
        if watch.has_expired() && matches!(self.start, DirectStart::Resume(_)) {
            return refused(Refusal::Expired).hint("run redlatch land again");
        }
        let (text, hint) = if watch.is_for_persons() {
            (
                "no COMMIT in time: too few persons have approved".to_owned(),
                "run this command again when persons can decide; they have as long as --wait, or else one hour",
            )
        } else {
            (
                format!("no COMMIT within {} s", self.commit_timeout(watch).as_secs()),
                "check with redlatch status that a majority of the nodes and the verifiers run, then run this \
                 command again",
            )
        };
        Failure::new(ExitCode::Unavailable, format!("unavailable: {text}")).hint(hint)
    }

    /// If the command has resumed an intent, adds the hint to leave out `--intent` and `--event-id`. That intent has
    /// ended, so repeating the same command would fail again.
    fn with_restart_hint(&self, failure: Failure) -> Failure {
        if !matches!(self.start, DirectStart::Resume(_)) {
            return failure;
        }
        let restart = "leave out --intent and --event-id, because this intent has ended";
        let hint = match &failure.hint {
            Some(hint) => format!("{}; {restart}", hint.trim_end_matches('.')),
            None => restart.to_owned(),
        };
        failure.hint(hint)
    }

    /// Marks the proposal for persons, unless a grant covers it or persons decide it anyway.
    fn ask_persons(&self, proposal: &mut ActionProposal, now: u64) {
        let rules = &self.caller.rules;
        let subject = &self.caller.signer.subject.subject_id;
        let grant = rules.grant(subject, &proposal.payload, now);
        if grant.is_some_and(|it| rules.allows_more(it, now)) {
            self.caller.client.reporter().detail("a grant reaches this landing, so --ask changes nothing");
        } else if self.caller.predict_authority(proposal) != Some(AuthorityVariant::Human) {
            proposal.applicable_grant_id = None;
            proposal.asks_persons = Some(true);
        }
    }

    /// Lists what the landing adds to its base, for the intent. A new branch without a base is compared with the
    /// default branch, as the gate does.
    fn contents(&self) -> Result<LandingContents, Failure> {
        let LandingPlan { git, remote, format, land, commit, .. } = self.plan;
        let mut base = ObjectId::of_bytes(&land.base_commit(self.passed_checks.base.as_ref()).0).map(|(id, _)| id);
        if base.is_none() {
            base = push::remote_tip(git, remote, "HEAD", *format)?;
        }
        if let Some(base) = &base
            && land.old.0.is_empty()
        {
            rebase::fetch(git, remote, &base.to_string(), base, *format)
                .ignore("if the clone lacks the base, the list only becomes longer");
        }
        let contents = match &self.plan.rebased_from {
            Some(original) => git.rebased_contents(commit, original, base.as_ref(), None)?,
            None => git.contents(commit, base.as_ref())?,
        };
        let owner_rules = self.caller.rules.constitution.path_rules(&land.resource.repository);
        let contents =
            git.list_owned(contents, &owner_rules, land.base_commit(self.passed_checks.base.as_ref()), &land.new)?;
        // A partial clone may lack the files, so the changed lines can be missing. The journal then cannot compare them
        // with refused work. If the repository has any refused work, persons decide such a landing.
        Ok(contents.with_lines(git.changed_lines(&land.old, &land.new).ok().flatten().as_ref()))
    }

    /// Builds the proposal, and submits it to the journal. Returns the digest of the frozen intent.
    async fn freeze(&self, request: &RequestIdentity, store_version: u64) -> Result<IntentDigest, Failure> {
        let LandingCaller { client, signer, rules } = self.caller;
        let plan = self.plan;
        let payload = ActionPayload::Land(plan.land.clone());
        let executor = plan.arguments.executor.clone();
        let now = client.signed_status().await?.record().state_time;
        let mut proposal = intent::proposal(signer, rules, payload, executor, now)?;
        proposal.expected_store_version = store_version;
        proposal.mission_id = plan.arguments.mission.map(MissionNumber::id);
        proposal.evidence = plan.evidence_digests();
        proposal.base = self.passed_checks.base.clone();
        proposal.waived_checks = plan.waived.clone();
        proposal.pull_request = plan.pull_request.clone();
        proposal.contents = Some(Box::new(self.contents()?));
        let grant = rules.grant(&signer.subject.subject_id, &proposal.payload, now);
        let pause = grant.and_then(|it| rules.canary_pause(it, now));
        if let Some(pause) = &pause {
            client.reporter().notice(format!("persons decide: {pause}"));
        }
        if plan.arguments.ask || pause.is_some() {
            self.ask_persons(&mut proposal, now);
        }
        let owning = rules.constitution.rules_owning(&proposal.payload, proposal.contents.as_deref());
        for rule in &owning {
            client.reporter().notice(crate::escape::line(&format!("persons decide: the owners of {rule}")));
        }
        let is_for_persons = self.passed_checks.is_for_persons || !owning.is_empty();
        let variant =
            if is_for_persons { Some(AuthorityVariant::Human) } else { self.caller.predict_authority(&proposal) };
        let lacks_receipts = plan.evidence.iter().all(|it| it.receipt.is_none());
        let has_grant = proposal.applicable_grant_id.is_some();
        if variant == Some(AuthorityVariant::Policy) && has_grant && lacks_receipts {
            return Err(RefusalCause::new(Refusal::InsufficientQuorum, FailureCause::ReceiptsMissing).failure());
        }
        let lifetime_ms = lifetime_ms(variant, plan.wait, proposal.effect_deadline_ms);
        let submitted = client
            .submit_stamped(signer, request, COMMAND_TTL_MS, |stamp| {
                // State time lags while the journal is idle. Start at the later of both clocks, so that the lag does
                // not shorten the lifetime.
                let start = stamp.state_time.max(world::now_unix_ms());
                let latest = stamp.state_time.saturating_add(INTENT_TTL_MS_MAX);
                proposal.expires_at = start.saturating_add(lifetime_ms).min(latest);
                signer.freeze(stamp, request, &proposal)
            })
            .await?;
        let has_authority = has_grant || is_for_persons || proposal.asks_persons.is_some();
        let explain = |refusal| freeze_failure(refusal, plan.arguments.mission.is_some(), has_authority);
        accepted_intent(submitted, explain)
    }
}

/// How long the intent lives: the wait, plus the time for the effect. If persons decide, it lives only as long as the
/// wait, because they read its expiry as their deadline.
fn lifetime_ms(variant: Option<AuthorityVariant>, wait: Option<Duration>, effect_ms: u64) -> u64 {
    let lifetime = match variant {
        Some(AuthorityVariant::Human) => wait.unwrap_or(REVIEW_TIME).max(Duration::from_secs(1)),
        _ => wait.unwrap_or(WAIT) + Duration::from_millis(effect_ms),
    };
    u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX)
}

/// The intent that a FreezeIntent command has frozen.
pub(super) fn accepted_intent(
    submitted: SubmitOutcome,
    explain: impl FnOnce(Refusal) -> Failure,
) -> Result<IntentDigest, Failure> {
    match submitted.accepted().map_err(explain)? {
        Acceptance::Frozen(digest) => Ok(digest),
        other => Err(unexpected_answer(&other)),
    }
}

/// The message with the runners' gate receipts, which the leader needs if a policy decides. `None` if there are no
/// receipts. Verifiers do not need this message: they fetch their evidence from the git gate.
fn receipts(evidence: &[EvidenceFile], intent: IntentDigest) -> Option<Support> {
    let receipts = evidence.iter().filter_map(|it| it.receipt.clone());
    let receipts: Vec<Vec<u8>> = receipts.collect();
    (!receipts.is_empty()).then(|| Support::Receipts(v1::GateReceipts { intent_digest: intent.0.0.to_vec(), receipts }))
}

/// Sends the receipts to the leader, in case a policy decides. A missing answer is no error, because they are sent
/// again later.
///
/// # Errors
/// [`Failure`] if the leader refuses the receipts.
async fn send_receipts(client: &Client, receipts: Support) -> Result<(), Failure> {
    let answer = client.ask(async |left| client.nodes.support(receipts, left.min(RECEIPTS_RESEND_INTERVAL)).await);
    let Ok(answer) = answer.await else {
        return Ok(());
    };
    // Two refusals are no failure: `WrongVariant` means that no policy decides, and `UnknownIntent` is also the answer
    // for an intent that is already decided. An empty code means success.
    let expected = [Refusal::WrongVariant.code(), Refusal::UnknownIntent.code(), ""];
    if expected.contains(&answer.refusal.as_str()) { Ok(()) } else { Err(watch::failure_of_code(&answer.refusal)) }
}

/// Sends the receipts again until COMMIT. A leader keeps them only in memory, so a new leader does not have them.
async fn resend_receipts(client: &Client, receipts: Option<&Support>) -> ! {
    let Some(receipts) = receipts else { std::future::pending().await };
    loop {
        world::sleep(RECEIPTS_RESEND_INTERVAL).await;
        client
            .nodes
            .support(receipts.clone(), RECEIPTS_RESEND_INTERVAL)
            .await
            .ignore("the leader refuses them once a decision exists; the journal then shows the outcome");
    }
}

/// The failure of a command that cannot follow its frozen intent.
fn still_frozen(intent: IntentDigest, failure: &Failure) -> Failure {
    let text = format!("indeterminate: intent {intent} is frozen and may still commit: {}", failure.text);
    Failure::new(ExitCode::Indeterminate, text).hint(resume_hint(intent))
}

#[cfg(test)]
mod tests {

    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn an_intent_for_persons_lives_as_long_as_the_command_waits() {
        let (human, minute) = (Some(AuthorityVariant::Human), Duration::from_secs(60));
        assert_eq!(lifetime_ms(human, Some(minute), 5), 60_000);
        assert_eq!(lifetime_ms(human, None, 5), 3_600_000);
    }

    #[test]
    fn a_refused_freeze_names_the_option_or_command_that_helps() {
        for (refusal, for_mission, has_grant, part) in [
            (Refusal::UnknownMission, false, true, "--mission"),
            (Refusal::Unauthorized, false, false, "--ask"),
            (Refusal::Unauthorized, true, true, "mission's agent"),
            (Refusal::Unauthorized, false, true, "--executor"),
            (Refusal::LimitExceeded, false, true, "intent withdraw"),
            (Refusal::StaleHead, false, true, "rebase"),
        ] {
            let text = freeze_failure(refusal, for_mission, has_grant).to_string();
            assert!(text.contains(refusal.code()) && text.contains(part), "{text}");
        }
    }

    #[test]
    fn a_refused_freeze_has_the_cause_on_which_a_caller_acts() {
        let cause = |refusal, has_authority| freeze_failure(refusal, false, has_authority).cause;
        assert_eq!(cause(Refusal::StaleHead, true), Some(FailureCause::BranchMoved));
        assert_eq!(cause(Refusal::Unauthorized, false), Some(FailureCause::NoGrant));
        assert_eq!(cause(Refusal::Unauthorized, true), None);
    }

    #[test]
    fn names_the_frozen_intent_in_every_failure_to_follow_it() {
        let intent = IntentDigest(Digest::ZERO);
        for code in [ExitCode::Unavailable, ExitCode::Refused, ExitCode::Error] {
            let failure = still_frozen(intent, &Failure::new(code, "no answer"));
            assert_eq!(failure.code, ExitCode::Indeterminate);
            assert!(failure.text.contains(&intent.to_string()), "{failure}");
        }
    }

    #[test]
    fn sends_only_the_receipts_among_the_evidence() {
        let evidence = |receipt: Option<&[u8]>| EvidenceFile {
            bytes: Vec::new(),
            digest: Digest::ZERO,
            receipt: receipt.map(<[u8]>::to_vec),
        };
        let intent = IntentDigest(Digest::ZERO);
        let sent = receipts(&[evidence(Some(b"receipt")), evidence(None)], intent);
        let expected = v1::GateReceipts { intent_digest: vec![0; 32], receipts: vec![b"receipt".to_vec()] };
        assert_eq!(sent, Some(Support::Receipts(expected)));
        assert_eq!(receipts(&[evidence(None)], intent), None);
    }
}
