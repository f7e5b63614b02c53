//! Runs one ballot, in which four verifiers vote on an intent. The rules are in `Coordinator`, a state machine of
//! the crate `redlatch-ballot`. This module sends the messages that the state machine asks for, and passes it the
//! answers.
//!
//! Each verifier gets the intent, and returns the seal of its vote. The coordinator then fixes the *sheet*, the list of
//! the seals that count, and the verifiers open their votes for it. Finally three verifiers each return their share of
//! the quorum's signature on the decision.
//!
//! ```text
//!   receipt of the freeze ─▶ three verifiers are ready ─▶ Coordinator ── steps ──▶ calls, each a task
//!                                                             ▲                        │
//!                                                             └─────── answers ────────┘
//! ```
//!
//! This module repeats a call to a party that it cannot reach. After a time limit the party counts
//! as silent. The coordinator stores no votes: after a change of leader, the new leader gets them from
//! the verifiers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use redlatch_ballot::coordinator::{AnswerFault, BallotRequestId, Blame, Deadlines};
use redlatch_ballot::messages::{GroupKeyPackage, SealedAnswer, SealedVoteRequest};
use redlatch_ballot::{BallotRules, Coordinator, CoordinatorStep, FreezeProof, FrozenIntent};
use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_journal::authority::IntentStage;
use redlatch_proto::v1;
use redlatch_service::logs::INTENT_ID;
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::in_force::{ActiveKey, GovernanceInForce};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::{SealList, SentinelVerdict, VerifierVote, VoteVerdict};
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, Refusal, Signed, VerifierId};
use tokio::sync::mpsc;

use super::parties::{VerifierRequest, VerifierResponse, VerifierStatus};
use super::{PartyClients, propose};
use crate::context::NodeContext;
use crate::metrics::BallotEnd;

/// Time limit for a majority to cosign the freeze.
const RECEIPT_DEADLINE: Duration = Duration::from_secs(30);
/// Time limit for three verifiers to be ready, and for each one to be reached for its vote.
const KEYS_DEADLINE: Duration = Duration::from_secs(10);
/// How long to repeat a call to a verifier that has voted, before it counts as silent.
const SILENT_AFTER: Duration = Duration::from_secs(4);
/// Pause between two attempts to reach a party.
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// Time limit for the fourth seal, in milliseconds since the start. It is a little longer than the
/// default limit of the evaluators.
const SEAL_DEADLINE_MS: u64 = 22_000;
/// Time limit for the whole ballot.
const BALLOT_DEADLINE_MS: u64 = 30_000;
/// Time limit for an opened vote, and for a signature share.
const SHARE_DEADLINE_MS: u64 = 5_000;
/// Shortest wait for the fourth verifier when three answers are enough.
const FOURTH_VERIFIER_WAIT_MS: u64 = 1_000;
/// Each request for signing nonces has a number. One ballot can make several such requests, each with the next number,
/// so every Raft term gets a range of this many numbers.
const NONCE_REQUESTS_PER_RAFT_TERM: u64 = 16;
/// Fewest verifiers that can decide.
const VOTERS_MIN: usize = 3;

/// An answer that a task has received.
enum BallotInput {
    /// A verifier's answer, with the request that it answers.
    Voter { from: VerifierId, request: BallotRequestId, response: VerifierResponse },
    /// The sentinel's signed verdict.
    Verdict(Envelope),
}

/// What a ballot starts from.
struct BallotSetup {
    /// Who may vote, and the quorum's key.
    terms: BallotRules,
    frozen: FrozenIntent,
    /// The receipt of the intent's freeze.
    receipt: String,
}

/// A running ballot.
struct Ballot<E: Engine> {
    context: Arc<NodeContext<E>>,
    parties: Arc<PartyClients>,
    digest: IntentDigest,
    /// The receipt of the intent's freeze.
    receipt: Arc<str>,
    /// Canonical bytes of the intent.
    intent: Vec<u8>,
    /// When the coordinator started. Its deadlines count from here.
    started: Monotonic,
    /// When this leader got the receipt of the freeze. The metrics count from here.
    receipt_at: Monotonic,
    input: mpsc::UnboundedSender<BallotInput>,
}

/// Runs one ballot. Either proposes the decision, or records in `DecisionProgress` why there is no decision.
pub(super) async fn run<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>, digest: IntentDigest) {
    let setup = match setup(&context, &digest).await {
        Ok(setup) => setup,
        Err(DecisionObstacle { refusal, note }) => return context.progress.waiting(&digest, refusal, note),
    };
    let receipt_at = Monotonic::now();
    context.progress.started(&digest, setup.terms.roster());
    let keys = match public_key_package(&parties, &setup.terms).await {
        Ok(keys) => keys,
        Err(statuses) => {
            context.progress.verifiers_not_ready(&digest, &statuses);
            let span = receipt_at.elapsed();
            context.metrics.ballot_ended(BallotEnd::Abstained, span);
            return context.progress.abstained(&digest, Refusal::InsufficientQuorum);
        }
    };
    let (input, inputs) = mpsc::unbounded_channel();
    let ballot = Ballot {
        receipt: setup.receipt.as_str().into(),
        intent: setup.frozen.bytes().0.clone(),
        started: Monotonic::now(),
        receipt_at,
        context,
        parties,
        digest,
        input,
    };
    ballot.drive(setup, &keys, inputs).await;
}

/// How many milliseconds longer than usual the slowest verifier may evaluate.
fn extra_ms(parties: &PartyClients) -> u64 {
    u64::try_from(parties.extra_time().as_millis()).unwrap_or(0)
}

/// How long a ballot may take, in milliseconds. 0 if no verifier needs more than the usual time.
pub(crate) fn long_ballot_ms(parties: &PartyClients) -> u64 {
    match extra_ms(parties) {
        0 => 0,
        extra => BALLOT_DEADLINE_MS + extra,
    }
}

/// Why a decision cannot begin now.
pub(super) struct DecisionObstacle {
    pub(super) refusal: Refusal,
    /// For people.
    pub(super) note: &'static str,
}

const FREEZE_UNREADABLE: DecisionObstacle =
    DecisionObstacle { refusal: Refusal::UnknownIntent, note: "this node cannot read the freeze" };

/// Waits for the receipt of an intent's freeze, from this node's journal.
pub(super) async fn freeze_receipt<E: Engine>(
    context: &NodeContext<E>,
    digest: &IntentDigest,
) -> Result<Receipt, DecisionObstacle> {
    let key = IndexKey::Frozen(*digest).to_bytes();
    let position = context.raft.find(&key).ok().flatten().ok_or(FREEZE_UNREADABLE)?;
    let receipt = context.raft.wait_receipt(position, RequiredSigners::Nodes, RECEIPT_DEADLINE);
    let receipt = receipt.await;
    receipt.map_err(|_| {
        let note = "no majority has cosigned the freeze yet";
        DecisionObstacle { refusal: Refusal::WitnessesMissing, note }
    })
}

const NEEDS_NO_BALLOT: DecisionObstacle = DecisionObstacle {
    refusal: Refusal::UnknownIntent,
    note: "the intent was withdrawn or decided before the ballot began",
};

/// Terms, intent and freeze receipt, from this node's journal.
async fn setup<E: Engine>(context: &NodeContext<E>, digest: &IntentDigest) -> Result<BallotSetup, DecisionObstacle> {
    let receipt = freeze_receipt(context, digest).await?;
    let proof = FreezeProof::of_verified_leaf(&receipt.leaf).map_err(|_| FREEZE_UNREADABLE)?;
    // The receipt may have taken a while, so check the intent again before verifiers work on it.
    let bytes = context.raft.read(|state| {
        let live = state.authority.intents.get(digest);
        let undecided = live.filter(|it| it.stage == IntentStage::Frozen);
        undecided.map(|it| it.intent.to_canonical())
    });
    let frozen = FrozenIntent::check(&proof, &bytes.ok_or(NEEDS_NO_BALLOT)?).map_err(|_| FREEZE_UNREADABLE)?;
    let no_key = DecisionObstacle {
        refusal: Refusal::InsufficientQuorum,
        note: "the quorum has no key yet; the verifiers are making it",
    };
    let terms = terms(context).ok_or(no_key)?;
    Ok(BallotSetup { terms, frozen, receipt: receipt.to_string() })
}

/// The voters and rules in force. `None` while the quorum has no key.
fn terms<E: Engine>(context: &NodeContext<E>) -> Option<BallotRules> {
    let in_force = context.raft.read(|state| {
        let governance = state.authority.governance.as_ref()?;
        let key = governance.quorum_key.as_ref()?;
        // The applied state is complete, so no earlier acts are needed.
        let next = state.log.frontier.size();
        Some(GovernanceInForce {
            next,
            epoch_next: next,
            acts_since: Vec::new(),
            former_sentinels: Vec::new(),
            last_key_epoch: governance.last_key_epoch,
            scope: governance.scope(),
            roster: governance.roster.clone(),
            kernel: governance.kernel.clone(),
            constitution: governance.constitution.clone(),
            autonomy_epoch: governance.epoch.autonomy_epoch,
            quorum_key: Some(ActiveKey {
                epoch: key.epoch,
                group_key: key.group_key,
                public_key_package_digest: key.public_key_package_digest,
            }),
            root_acts: governance.root_acts,
            admitted: BTreeMap::new(),
            repositories: BTreeMap::new(),
        })
    })?;
    BallotRules::in_force(&in_force).ok()
}

/// Returns the public keys that belong to the quorum's group key, once three verifiers are ready to sign with it. If
/// too few are ready in time, the error has the status of each verifier.
///
/// If an earlier ballot has left these keys, the verifiers are not asked again. A verifier that has failed since then
/// simply counts as silent in this ballot.
async fn public_key_package(
    parties: &PartyClients,
    terms: &BallotRules,
) -> Result<GroupKeyPackage, BTreeMap<VerifierId, VerifierStatus>> {
    let pinned = terms.quorum_key().map(|it| it.public_key_package_digest);
    if let Some(remembered) = parties.remembered_package(pinned) {
        return Ok(remembered);
    }
    let until = Monotonic::now().plus(KEYS_DEADLINE);
    loop {
        let asked =
            parties.voters().map(|verifier| async move { (verifier.clone(), parties.fetch_status(&verifier).await) });
        let statuses: BTreeMap<VerifierId, VerifierStatus> = join_all(asked).await.into_iter().collect();
        let ready = statuses.values().filter_map(|status| match status {
            VerifierStatus::Ready(package) if Some(package.digest()) == pinned => Some(package),
            _ => None,
        });
        let mut ready = ready.cloned();
        // All these packages are equal, because they have the same digest.
        if let Some(package) = ready.next()
            && ready.count() + 1 >= VOTERS_MIN
        {
            parties.remember_package(Some(package.clone()));
            return Ok(package);
        }
        if until.since(Monotonic::now()).is_zero() {
            return Err(statuses);
        }
        world::sleep(RETRY_PAUSE).await;
    }
}

impl<E: Engine> Ballot<E> {
    /// Milliseconds since the ballot started.
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Executes the coordinator's steps and passes it the answers, until the ballot ends.
    async fn drive(
        &self,
        setup: BallotSetup,
        keys: &GroupKeyPackage,
        mut inputs: mpsc::UnboundedReceiver<BallotInput>,
    ) {
        let term = self.context.raft.metrics().term.saturating_mul(NONCE_REQUESTS_PER_RAFT_TERM);
        let extra_ms = extra_ms(&self.parties);
        let deadlines = Deadlines {
            seal_by: SEAL_DEADLINE_MS + extra_ms,
            decide_by: BALLOT_DEADLINE_MS + extra_ms,
            share_ms: SHARE_DEADLINE_MS,
            // This wait is extended too, because a slow verifier may have the deciding vote.
            last_answer_wait_ms: FOURTH_VERIFIER_WAIT_MS + extra_ms,
        };
        let started = Coordinator::begin(setup.terms, setup.frozen, keys, term, deadlines);
        let (mut coordinator, mut steps) = match started {
            Ok(started) => started,
            Err(fault) => {
                let note = fault.to_string();
                return self.context.progress.waiting(&self.digest, Refusal::StaleRoster, &note);
            }
        };
        loop {
            for step in steps {
                let is_over = self.execute_step(&coordinator, step).await;
                if is_over {
                    return;
                }
            }
            let wake = coordinator.next_timeout().unwrap_or(BALLOT_DEADLINE_MS + extra_ms);
            let wait = Duration::from_millis(wake.saturating_sub(self.now()));
            steps = match world::timeout(wait, inputs.recv()).await {
                Ok(Some(input)) => self.handle_input(&mut coordinator, input),
                // This cannot happen, because the ballot itself holds a sender.
                Ok(None) => return,
                Err(world::DeadlinePassed) => coordinator.handle_timeout(self.now()),
            };
        }
    }

    /// Executes a step of the coordinator. Returns `true` at the end of the ballot.
    async fn execute_step(&self, coordinator: &Coordinator, step: CoordinatorStep) -> bool {
        let request = step.request().map(|(_, request)| request);
        match step {
            CoordinatorStep::Ask { to, term } => {
                let packet =
                    SealedVoteRequest { intent: self.intent.clone().into(), term, fresh: self.fresh_digest(term) };
                let call = VerifierRequest::Ballot(v1::BallotRequest {
                    packet: packet.to_canonical(),
                    freeze_receipt: self.receipt.to_string(),
                });
                self.ask(to, request, call);
            }
            CoordinatorStep::Open { to, seal_list: sheet } if coordinator.seal_list() == Some(&sheet) => {
                let call = VerifierRequest::Open(v1::OpenRequest { sheet: sheet.to_canonical() });
                self.ask(to, request, call);
            }
            // The step is outdated, because the coordinator has switched to another sheet.
            CoordinatorStep::Open { .. } => {}
            CoordinatorStep::Sign { to, package } => {
                let call = VerifierRequest::Sign(v1::SignRequest { package: package.to_canonical() });
                self.ask(to, request, call);
            }
            CoordinatorStep::Sentinel => self.ask_sentinel(),
            CoordinatorStep::Blame(blame) => self.report_bad_share(&blame),
            CoordinatorStep::Authorize(authorization) => {
                let command = RawCommand::Authorize(authorization);
                self.record_end(BallotEnd::Decided);
                self.context.progress.decided(&self.digest);
                propose(&self.context, self.digest, &command).await;
                return true;
            }
            CoordinatorStep::Abstain(why) => {
                let refusal = why.refusal();
                tracing::warn!({ INTENT_ID } = %self.digest, %refusal, "the ballot ended without a decision");
                self.record_end(BallotEnd::Abstained);
                // Forget the key package, so that the next ballot first asks which verifiers are ready.
                self.parties.remember_package(None);
                self.context.progress.abstained(&self.digest, refusal);
                self.fetch_approval_findings(coordinator);
                return true;
            }
        }
        false
    }

    /// Fetches the findings of the approving votes, after a ballot that has ended without a decision.
    ///
    /// After a decision, these findings are fetched only when a person asks, so that the fetch does not slow down
    /// PREPARE and COMMIT. [`Ballot::record_opened_vote`] fetches the findings of a rejecting vote at once, because
    /// people want to see them early.
    fn fetch_approval_findings(&self, coordinator: &Coordinator) {
        let approvals = coordinator.votes().map(Signed::record);
        approvals.filter(|vote| vote.verdict == VoteVerdict::Approve).for_each(|vote| self.fetch_findings(vote));
    }

    /// Fetches the reasons for a vote in a separate task, for people.
    fn fetch_findings(&self, vote: &VerifierVote) {
        let context = Arc::clone(&self.context);
        let parties = Arc::clone(&self.parties);
        let digest = self.digest;
        let from = vote.verifier_id.clone();
        let findings_digest = vote.findings_digest;
        world::spawn(async move {
            let findings = parties.findings(&from, &findings_digest).await;
            // Ignore findings that name another verifier.
            if let Some(findings) = findings.filter(|it| it.verifier_id == from) {
                context.progress.record_findings(&digest, &findings);
            }
        });
    }

    fn record_end(&self, end: BallotEnd) {
        let span = self.receipt_at.elapsed();
        self.context.metrics.ballot_ended(end, span);
    }

    /// A value that no earlier attempt had. Verifiers mix it into their signing nonces, so that two
    /// copies of one virtual machine never use the same nonce.
    fn fresh_digest(&self, term: u64) -> Digest {
        Digest::of_parts(&[
            b"redlatch/v1/ballot-fresh\0",
            self.receipt.as_bytes(),
            &term.to_be_bytes(),
            &world::now_unix_ms().to_be_bytes(),
        ])
    }

    fn report_bad_share(&self, blame: &Blame) {
        let verifier = &blame.verifier_id;
        tracing::error!({ INTENT_ID } = %self.digest, %verifier, "a verifier sent a bad signature share");
        let note = format!("{verifier} sent a bad signature share");
        self.context.progress.note(&self.digest, &note);
    }

    /// Asks a verifier in a separate task. If it cannot be reached, asks again for a while.
    fn ask(&self, to: VerifierId, request: Option<BallotRequestId>, call: VerifierRequest) {
        let Some(request) = request else {
            return;
        };
        let parties = Arc::clone(&self.parties);
        let input = self.input.clone();
        let retry_for = match request {
            BallotRequestId::Vote(_) => KEYS_DEADLINE,
            BallotRequestId::Open(_) | BallotRequestId::Sign(_) => SILENT_AFTER,
        };
        world::spawn(async move {
            let until = Monotonic::now().plus(retry_for);
            let response = loop {
                // The ballot has ended, so the answer is not needed.
                if input.is_closed() {
                    return;
                }
                let response = parties.ask(&to, call.clone()).await;
                if response != VerifierResponse::Silent || until.since(Monotonic::now()).is_zero() {
                    break response;
                }
                world::sleep(RETRY_PAUSE).await;
            };
            input.send(BallotInput::Voter { from: to, request, response }).ignore("the receiver has stopped waiting");
        });
    }

    /// Asks the sentinel until it answers or the ballot ends. Its silence is not a verdict.
    fn ask_sentinel(&self) {
        let parties = Arc::clone(&self.parties);
        let input = self.input.clone();
        let context = Arc::clone(&self.context);
        let digest = self.digest;
        let mut receipt = self.receipt.clone();
        world::spawn(async move {
            while !input.is_closed() {
                if let Some(verdict) = parties.verdict(&receipt).await {
                    input.send(BallotInput::Verdict(verdict)).ignore("the receiver has stopped waiting");
                    return;
                }
                context.progress.sentinel_silent(&digest);
                world::sleep(RETRY_PAUSE).await;
                // After an idle time, the first receipt's tree head can be too old for the sentinel.
                receipt = freeze_receipt(&context, &digest).await.map_or(receipt, |it| it.to_string().into());
            }
        });
    }

    /// Passes an answer to the coordinator.
    fn handle_input(&self, coordinator: &mut Coordinator, input: BallotInput) -> Vec<CoordinatorStep> {
        let now = self.now();
        match input {
            BallotInput::Verdict(envelope) => {
                let steps = coordinator.handle_verdict(&envelope, now);
                // The coordinator accepts only verdicts that the sentinel has signed.
                if let (Ok(_), Ok(verdict)) = (&steps, SentinelVerdict::from_canonical(&envelope.body.0)) {
                    self.context.progress.verdict(&self.digest, &verdict);
                }
                self.steps_or_note("sentinel", steps)
            }
            BallotInput::Voter { from, request, response: VerifierResponse::Silent } => {
                // Silence after a packet counts as a refusal. For a sheet or package, the coordinator has its own time
                // limit.
                if matches!(request, BallotRequestId::Vote(_)) {
                    let refusal = Refusal::InsufficientQuorum;
                    return coordinator.handle_refusal(&from, request, refusal, now);
                }
                Vec::new()
            }
            BallotInput::Voter { from, request, response: VerifierResponse::Refused { refusal, opened_sheet } } => {
                tracing::warn!({ INTENT_ID } = %self.digest, verifier = %from, %refusal, "a verifier refused");
                self.context.progress.voter_refused(&self.digest, &from, refusal);
                // A verifier that has already opened its vote for another sheet sends that sheet with its refusal.
                let opened_sheet = opened_sheet.and_then(|it| SealList::from_canonical(&it).ok());
                match (request, opened_sheet) {
                    (BallotRequestId::Open(_), Some(sheet)) => coordinator.handle_other_seal_list(&from, sheet, now),
                    _ => coordinator.handle_refusal(&from, request, refusal, now),
                }
            }
            BallotInput::Voter { from, request, response: VerifierResponse::Answer(bytes) } => {
                self.handle_answer(coordinator, &from, request, &bytes, now)
            }
        }
    }

    /// Decodes a verifier's seal, opened vote or signature share, and passes it to the coordinator.
    fn handle_answer(
        &self,
        coordinator: &mut Coordinator,
        from: &VerifierId,
        request: BallotRequestId,
        bytes: &[u8],
        now: u64,
    ) -> Vec<CoordinatorStep> {
        let progress = &self.context.progress;
        let envelope = || Envelope::from_canonical(bytes).ok();
        let unreadable = || {
            progress.note(&self.digest, &format!("{from} sent an answer that cannot be read"));
            Vec::new()
        };
        match request {
            BallotRequestId::Vote(_) => {
                let Ok(answer) = SealedAnswer::from_canonical(bytes) else {
                    return unreadable();
                };
                let late = coordinator.seal_list().is_some_and(|it| it.seal_of(from).is_none());
                progress.sealed(&self.digest, from, late);
                self.steps_or_note(from, coordinator.handle_sealed(from, answer, now))
            }
            BallotRequestId::Open(sheet) => {
                let Some(vote) = envelope() else {
                    return unreadable();
                };
                let steps = coordinator.handle_opened(from, sheet, &vote, now);
                let mut votes = coordinator.votes().map(Signed::record);
                if let (Ok(_), Some(vote)) = (&steps, votes.find(|it| it.verifier_id == *from)) {
                    self.record_opened_vote(vote);
                }
                self.steps_or_note(from, steps)
            }
            BallotRequestId::Sign(_) => {
                let Some(share) = envelope() else {
                    return unreadable();
                };
                self.steps_or_note(from, coordinator.handle_share(from, &share, now))
            }
        }
    }

    /// Records an opened vote for people.
    fn record_opened_vote(&self, vote: &VerifierVote) {
        self.context.progress.opened(&self.digest, vote);
        if vote.verdict == VoteVerdict::Reject {
            self.fetch_findings(vote);
        }
    }

    /// Returns the next steps. If the answer was invalid, notes that for people and returns no
    /// steps.
    fn steps_or_note(
        &self,
        from: impl std::fmt::Display,
        steps: Result<Vec<CoordinatorStep>, AnswerFault>,
    ) -> Vec<CoordinatorStep> {
        steps.unwrap_or_else(|fault| {
            tracing::warn!({ INTENT_ID } = %self.digest, %from, %fault, "ignored an invalid answer");
            self.context.progress.note(&self.digest, &format!("{from}: {fault}"));
            Vec::new()
        })
    }
}
