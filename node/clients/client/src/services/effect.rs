//! An enrolled effector claims a committed effect, carries it out, and reports the outcome.
//!
//! ```text
//!   claim: proven marker ─▶ the actuator answers ─▶ EffectClaim, applied ─▶ fresh statuses, the actuator's beat
//!                                                                             └─▶ token: carry out the effect now
//!   report: done, failed or outcome_unknown ─▶ the resource is free again
//!   report --rollback: outcome of the rollback that a stop ordered ─▶ free if undone, else frozen until a reset
//! ```
//!
//! An effector is an enrolled program that changes something outside the journal, for example a release channel.
//!
//! A successful claim returns a fencing token, which the effector passes to the resource that it changes. The resource
//! must refuse every token that is not higher than the last one. A claim's `effect_key` is normally derived from the
//! marker, so a repeated claim is the same claim, and succeeds again.
//! Ordinary programs check no token. For them, `claim_effect_once` uses a random effect key, and the journal refuses
//! every later claim.
//!
//! The nodes are not trusted. The voters and the size of their majority come from the roster, which is proven from the
//! genesis on. A recovery of the journal voids all earlier markers, also those that the journal still has. Effectors
//! cannot claim landings: only a gate can.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_gate::rollbacks::{self, NoMajority};
use redlatch_gate::rules::status::{ExpectedStatus, StatusDecision, WaitPhase, judge};
use redlatch_gate::rules::token::{FencingToken, check_history};
use redlatch_gate::{GateError, GateTimeLimits};
use redlatch_journal::IndexKey;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{
    CommitMarker, EffectClaim, EffectOutcome, Intent, OutcomeKind, PositiveTransaction, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, IntentDigest, MarkerNumber, NodeId, Refusal, TransactionId};

use crate::answer::{EffectClaimView, EffectReportView};
use crate::client::{Client, SubjectSigner, random};
use crate::failure::{Failure, refused, unexpected_answer};

/// Timeout for a node to confirm that nothing stops the effect.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// The hint after an outage.
const CLAIM_AGAIN: &str = "do not carry out the effect yet; run redlatch effect claim again";

/// How a claimed effect, or its rollback, has ended.
#[derive(Clone, Debug)]
pub struct OutcomeReport {
    /// Digest of the intent.
    pub intent: IntentDigest,
    /// The outcome.
    pub outcome: OutcomeKind,
    /// Current head of the resource, hexadecimal. Default: the intended head for `done`, the old one for `failed`.
    pub head: Option<String>,
    /// Explanation for people.
    pub detail: String,
    /// Whether this is about the rollback that a stop ordered. `done` then means that the old head is restored.
    pub rollback: bool,
    /// The key that [`Client::claim_effect_once`] has returned. It is required after such a claim, because only the
    /// caller that made the claim knows how the effect has ended.
    pub effect_key: Option<Digest>,
}

/// A committed effect with a proven marker.
struct CommittedEffect {
    intent: Intent,
    marker: CommitMarker,
    /// The history in which the marker is proven.
    history: u64,
}

impl Client {
    /// Claims a committed effect for a system that refuses a fencing token which it has seen, so a repeat succeeds again.
    /// Carry the effect out only after success, and then at once.
    ///
    /// # Errors
    /// [`Failure`] if the effect is not committed, if a stop covers it, or if that is not known.
    pub async fn claim_fenced_effect(&self, intent: IntentDigest) -> Result<EffectClaimView, Failure> {
        self.claim_with(intent, None).await
    }

    /// Like [`Client::claim_fenced_effect`], but at most one call succeeds, among all processes. If the journal accepts the
    /// claim, but the nodes or the actuator then do not permit the effect, the call reports the effect as failed.
    ///
    /// # Errors
    /// As [`Client::claim_fenced_effect`], and `already_spent` after any other claim.
    pub async fn claim_effect_once(&self, intent: IntentDigest) -> Result<EffectClaimView, Failure> {
        self.claim_with(intent, Some(random())).await
    }

    async fn claim_with(&self, intent: IntentDigest, key: Option<Digest>) -> Result<EffectClaimView, Failure> {
        let client = &self.for_call().await?;
        let (signer, _) = client.signer().await?;
        // Fail early if the configuration lacks the address of a voter or of the actuator. Without the actuator, a RED
        // that has reached no node yet would go unnoticed.
        client.voters()?;
        client.hold_line()?;
        let committed = CommittedEffect::fetch(client, intent).await?;
        claim(client, &signer, intent, &committed, key).await
    }

    /// Reports how a claimed effect or its rollback ended.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses it, or if no node answers.
    pub async fn report_effect(&self, request: &OutcomeReport) -> Result<EffectReportView, Failure> {
        let client = &self.for_call().await?;
        let (signer, _) = client.signer().await?;
        let target = if request.rollback {
            ReportTarget::of_rollback(client, &signer, request.intent).await?
        } else {
            let committed = CommittedEffect::fetch(client, request.intent).await?;
            ReportTarget::of_effect(&committed, &committed.claim(request.effect_key))
        };
        let record = target.record(request.outcome, request.head.as_deref(), &request.detail)?;
        let reported = report(client, &signer, &record).await;
        reported.map_err(|failure| match failure.refusal {
            Some(Refusal::WrongState) if !request.rollback => {
                failure.hint("report only a claimed effect, with the --effect-key that the claim has printed")
            }
            _ => failure,
        })
    }
}

impl CommittedEffect {
    /// Fetches the intent and the marker, with their proofs.
    async fn fetch(client: &Client, digest: IntentDigest) -> Result<CommittedEffect, Failure> {
        let at = |key: IndexKey| At::IndexKey(key.to_bytes());
        let (frozen, _) = client.proven_event(at(IndexKey::Frozen(digest))).await?;
        let capability = match fetch_event(client, IndexKey::Authorized(digest)).await? {
            Event::Authorized { authorization: body } => body.capability_id,
            _ => return Err(not_committed()),
        };
        let id = PositiveTransaction::id_of(&capability);
        // Check that the marker exists before waiting for its proof.
        fetch_event(client, IndexKey::Committed(id)).await?;
        let (committed, origin) = client.proven_event(at(IndexKey::Committed(id))).await?;
        match (frozen, committed) {
            (Event::Frozen { digest: found, intent, .. }, Event::Committed { marker })
                if found == digest && intent.digest() == digest && marker.intent_digest == digest =>
            {
                Ok(CommittedEffect { intent: *intent, marker: *marker, history: origin.history })
            }
            _ => Err(not_committed()),
        }
    }

    /// The old and the new head, if an effector may carry out this effect.
    fn old_and_new_head(&self) -> Result<(&Bytes, &Bytes), Failure> {
        let payload = &self.intent.payload;
        let refuse = |text: String| Failure::new(ExitCode::Refused, text);
        match (payload.land(), payload.old_and_new_head()) {
            (None, Some(heads)) => Ok(heads),
            (Some(_), _) => Err(refuse("an effector cannot claim a landing".to_owned())
                .hint("its git gate claims it when the branch is pushed: run redlatch land")),
            (None, None) => {
                let text = format!("{} has no external effect", payload.class());
                Err(refuse(text).hint("there is nothing to do: the change is already in force"))
            }
        }
    }

    /// Builds the claim. Without a key, it is always the same for the same effect.
    fn claim(&self, key: Option<Digest>) -> EffectClaim {
        let marker = &self.marker;
        EffectClaim {
            transaction_id: marker.transaction_id,
            marker: marker.marker,
            resource_id: self.intent.payload.resource().id(),
            effect_key: key.unwrap_or_else(|| {
                Digest::of_parts(&[
                    b"redlatch/v1/effect-key\0",
                    &marker.transaction_id.0.0,
                    &marker.marker.0.to_be_bytes(),
                ])
            }),
        }
    }
}

/// Fetches the event of a leaf, without a proof. If there is no such leaf, the effect is not committed.
async fn fetch_event(client: &Client, key: IndexKey) -> Result<Event, Failure> {
    let at = At::IndexKey(key.to_bytes());
    match client.ask(async |left| client.nodes.leaf(at, left).await).await {
        Ok((_, bytes)) => {
            Event::from_canonical(&bytes).map_err(|error| Failure::new(ExitCode::Error, error.to_string()))
        }
        Err(CallError::Absent(_)) => Err(not_committed()),
        Err(other) => Err(other.into()),
    }
}

fn not_committed() -> Failure {
    Failure::new(ExitCode::Refused, "not committed: there is no effect to carry out")
}

/// Submits the claim, and then confirms with the nodes and the actuator that no stop covers the effect. `key` is the
/// random effect key of a claim that cannot be repeated.
async fn claim(
    client: &Client,
    signer: &SubjectSigner,
    intent: IntentDigest,
    committed: &CommittedEffect,
    key: Option<Digest>,
) -> Result<EffectClaimView, Failure> {
    let (old, new) = committed.old_and_new_head()?;
    let claim = committed.claim(key);
    let first_number = client.rosters().first_number();
    check_history(claim.marker, first_number).map_err(GateError::from)?;
    let freshness = GateTimeLimits::default().hold_line_freshness;
    // A claim reserves its resource until its outcome is reported, so do not claim while the actuator is unreachable. A
    // HOLD is ignored here, and refused by the last check below. That refusal tells the caller to report the outcome,
    // which an earlier claim may still need.
    if let Err(failure) = client.permits(&committed.intent, freshness).await
        && failure.code != ExitCode::Refused
    {
        return Err(match failure.code {
            ExitCode::Unavailable => failure.hint(CLAIM_AGAIN),
            _ => failure,
        });
    }
    let scope = *client.signed_status().await?.scope();
    let command = RawCommand::ClaimEffect(signer.sign(scope, &claim));
    let token = FencingToken { history: committed.history, marker: claim.marker };
    match submit(client, &command).await {
        Ok(Acceptance::EffectClaimed(marker)) if marker == claim.marker => {}
        Ok(other) => return Err(unexpected_answer(&other)),
        Err(failure) => return Err(not_claimed(failure, intent, key)),
    }
    let permitted = async {
        check_nodes(client, &client.voters()?, intent, token).await?;
        // Ask the actuator last, because its answer must be the freshest.
        let permitted = client.permits(&committed.intent, freshness).await;
        permitted.map_err(not_permitted)
    };
    match permitted.await {
        Err(failure) if key.is_some() => {
            return Err(give_up(client, signer, committed, &claim, failure).await);
        }
        other => other?,
    }
    Ok(EffectClaimView {
        intent: intent.to_string(),
        history: token.history.into(),
        marker: token.marker.0.into(),
        effect_key: claim.effect_key.to_string(),
        resource: committed.intent.payload.resource().to_string(),
        old: hex::encode(&old.0),
        new: hex::encode(&new.0),
    })
}

/// Adds a hint to the failure of submitting the claim. Another process may have claimed the effect, so this process
/// must not report an outcome by itself.
fn not_claimed(failure: Failure, intent: IntentDigest, key: Option<Digest>) -> Failure {
    let show = format!("redlatch intent show {intent}");
    match (failure.refusal, key) {
        (Some(Refusal::AlreadySpent), _) => {
            failure.hint(format!("do not carry out the effect: {show} says how far it is"))
        }
        (None, Some(key)) => failure.hint(format!(
            "{CLAIM_AGAIN}. If that is refused, and redlatch -o json intent show {intent} has the effect key \
             {key}, run redlatch effect report {intent} failed --effect-key {key}"
        )),
        _ => failure,
    }
}

/// Reports the effect as failed, and returns `failure` with a hint. This frees the resource after a claim with a random
/// key, which no later call can repeat. The effect has not begun.
async fn give_up(
    client: &Client,
    signer: &SubjectSigner,
    committed: &CommittedEffect,
    claim: &EffectClaim,
    failure: Failure,
) -> Failure {
    client.restart_deadline();
    let reported = async {
        let target = ReportTarget::of_effect(committed, claim);
        report(client, signer, &target.record(OutcomeKind::Failed, None, "not permitted after its claim")?).await
    };
    let intent = committed.marker.intent_digest;
    let key = claim.effect_key;
    failure.hint(match reported.await {
        Ok(_) => "do not carry out the effect: it is reported as failed, so propose it again".to_owned(),
        Err(_) => format!("do not carry out the effect; run redlatch effect report {intent} failed --effect-key {key}"),
    })
}

/// Adds an explanation and a hint to a failure that occurs after the claim was accepted. The claim may be a repeat, so
/// the effect may already have been carried out.
fn not_permitted(mut failure: Failure) -> Failure {
    if failure.code == ExitCode::Refused {
        failure.text = format!("claimed, but refused now: {}", failure.text);
        failure.hint(
            "do not carry it out. Report the real outcome: `failed` if it was not carried out, `done` if it was \
                 carried out earlier, `outcome_unknown` if you do not know",
        )
    } else {
        failure.text = format!("claimed, but not confirmed by the nodes: {}", failure.text);
        failure.hint(CLAIM_AGAIN)
    }
}

/// Asks every voter whether anything stops the effect now. A single stop denies it; a majority must permit it.
async fn check_nodes(
    client: &Client,
    voters: &[(NodeId, &str)],
    intent: IntentDigest,
    token: FencingToken,
) -> Result<(), Failure> {
    let nonce = random();
    let questions = voters.iter().map(|(id, name)| async move {
        let status = client.nodes.status(name, nonce, Some(intent), NODE_TIMEOUT);
        (*id, status.await)
    });
    let mut statuses = BTreeMap::new();
    for (id, status) in futures::future::join_all(questions).await {
        if let Ok(status) = status
            && status.record().node_id == id
        {
            statuses.insert(id, status.record().clone());
        }
    }
    let roster = client.rosters().roster();
    let question = ExpectedStatus { token, roster: roster.roster_epoch, majority: roster.majority() };
    match judge(&question, &statuses, WaitPhase::Over) {
        StatusDecision::Permit => Ok(()),
        StatusDecision::Deny(why) => Err(not_permitted(Failure::new(ExitCode::Refused, why.to_string()))),
        StatusDecision::Wait | StatusDecision::NoMajority => {
            let answered = statuses.len();
            let total = voters.len();
            let text = format!("only {answered} of {total} nodes confirm that nothing stops the effect");
            Err(not_permitted(Failure::new(ExitCode::Unavailable, text)))
        }
    }
}

/// The effect or rollback whose outcome is reported.
struct ReportTarget {
    transaction_id: TransactionId,
    marker: MarkerNumber,
    /// Digest of the claim, or of the rollback order.
    claim_digest: Digest,
    /// Head of the resource if the outcome is `done`.
    done: Bytes,
    /// Head of the resource if the outcome is `failed`.
    failed: Bytes,
}

impl ReportTarget {
    fn of_effect(committed: &CommittedEffect, claim: &EffectClaim) -> ReportTarget {
        let heads = committed.intent.payload.old_and_new_head();
        let (failed, done) = heads.map_or_else(Default::default, |(old, new)| (old.clone(), new.clone()));
        ReportTarget {
            transaction_id: claim.transaction_id,
            marker: claim.marker,
            claim_digest: Digest::of(&claim.to_canonical()),
            done,
            failed,
        }
    }

    /// Finds the rollback order for an intent. A majority must list it as open, and its receipt must be valid.
    async fn of_rollback(
        client: &Client,
        signer: &SubjectSigner,
        intent: IntentDigest,
    ) -> Result<ReportTarget, Failure> {
        let voters = client.voters()?;
        let majority = client.rosters().roster().majority();
        let executor = &signer.subject.subject_id;
        let names = voters.iter().map(|(_, name)| *name);
        let open = rollbacks::fetch_orders(&client.nodes, names, majority, executor, NODE_TIMEOUT).await;
        let open = open.map_err(|NoMajority(answered)| {
            let text = format!("only {answered} of {} nodes answered which rollbacks are open", voters.len());
            Failure::new(ExitCode::Unavailable, text)
        })?;
        let mut orders = open.into_iter().map(|it| it.order);
        let order = orders.find(|it| it.intent_digest == intent);
        let order = order.ok_or_else(|| {
            Failure::new(ExitCode::Refused, "no rollback is open for this intent")
                .hint("redlatch red show lists all rollbacks")
        })?;
        let key = IndexKey::Committed(order.transaction_id);
        let (event, _) = client.proven_event(At::IndexKey(key.to_bytes())).await?;
        if !matches!(event, Event::RollbackOrdered { order: found } if *found == order) {
            let text = "the nodes show a rollback order that is not in the journal";
            return Err(Failure::new(ExitCode::Error, text));
        }
        Ok(ReportTarget {
            transaction_id: order.transaction_id,
            marker: order.marker,
            claim_digest: order.digest(),
            done: order.old,
            failed: order.new,
        })
    }

    fn record(&self, outcome: OutcomeKind, head: Option<&str>, detail: &str) -> Result<EffectOutcome, Failure> {
        Ok(EffectOutcome {
            transaction_id: self.transaction_id,
            marker: self.marker,
            claim_digest: self.claim_digest,
            outcome,
            observed_head: self.observed(outcome, head)?,
            detail: Text::lossy(detail),
            result: None,
        })
    }

    /// The head in `--head`, or else the head that fits the outcome.
    fn observed(&self, outcome: OutcomeKind, head: Option<&str>) -> Result<Bytes, Failure> {
        if let Some(text) = head {
            let refuse = |error| Failure::usage(format!("--head: {error}"));
            return hex::decode(text).map(Bytes).map_err(refuse);
        }
        Ok(match outcome {
            OutcomeKind::Done => self.done.clone(),
            OutcomeKind::Failed => self.failed.clone(),
            OutcomeKind::OutcomeUnknown => Bytes::default(),
        })
    }
}

async fn report(client: &Client, signer: &SubjectSigner, record: &EffectOutcome) -> Result<EffectReportView, Failure> {
    let scope = *client.signed_status().await?.scope();
    let envelope: Envelope = signer.sign(scope, record);
    submit(client, &RawCommand::ReportOutcome(envelope)).await?;
    Ok(EffectReportView { transaction: record.transaction_id.to_string(), outcome: record.outcome.to_string() })
}

async fn submit(client: &Client, command: &RawCommand) -> Result<Acceptance, Failure> {
    client.submit(command).await?.accepted().map_err(refused)
}
