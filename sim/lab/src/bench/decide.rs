//! `redlatch bench decide`: measures decisions of the verifiers, from the freeze of an intent to its COMMIT.
//!
//! ```text
//!   client ─ FreezeIntent ─▶ journal ─▶ ballot: four verifiers fetch and judge the commit ─▶ authorized ▸ COMMIT
//!      └───────────────────────────────── measured ──────────────────────────────────────────────────────┘
//! ```
//!
//! Every intent proposes the same real commit for a new branch, so each verifier judges the commit again. The landings
//! are never executed. The git gate never claims them, so the journal frees each branch a minute after COMMIT.
//!
//! Afterwards the benchmark times the cryptography, syncs and journal entries of a decision separately. The reported
//! ratio says how much longer a decision takes than their sum.

pub(super) mod candidate;
mod cryptography;
mod parts;
pub(super) mod waiter;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_client::answer::DecisionTimes;
use redlatch_client::client::{Stamp, SubjectSigner};
use redlatch_client::request::RequestIdentity;
use redlatch_client::{Failure, intent};
use redlatch_link::nodes::{Nodes, Retry, SubmitOutcome};
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::IntentDigest;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{ActionPayload, ActionProposal, Text, Withdrawal};

use super::load::{self, Load, LoadOperation};
use super::ms;
use candidate::{BenchCandidate, new_branch};
use parts::DecisionParts;
use waiter::{AwaitedOutcome, EventWaiter};

/// How long commands and intents are valid. No run takes longer.
const TTL_MS: u64 = 60 * 60 * 1_000;
/// How long after COMMIT a gate may claim the landing. Afterwards the branch is free.
const EFFECT_DEADLINE_MS: u64 = 60 * 1_000;
/// How long a client waits for a decision. The coordinator gives up after 30 s.
const DECISION_TIMEOUT: Duration = Duration::from_secs(40);
/// How often a waiting client asks whether the ballot has ended without a decision.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(super) struct DecideBenchArguments {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &DecideBenchArguments, common: &CommonOptions) -> ExitResult {
    let load = &arguments.load;
    if load.clients > 1 {
        note("several decisions wait for each other: for the ratio, use --clients 1");
    }
    let times = measure(load, common).await?;
    output::print(common.output, &times, text)?;
    // The exit code is 1 if no decision was measured.
    Ok(u8::from(times.decisions.0 == 0))
}

/// Measures decisions under this load, and then their parts.
///
/// # Errors
/// [`Failure`] if the organism cannot land a commit, or if no intent was decided.
pub(super) async fn measure(load: &Load, common: &CommonOptions) -> Result<DecisionTimes, Failure> {
    let client = common.current_client("agent").await?;
    let folder = candidate::development_folder(common, &client)?;
    let clients = clients(common, load.clients).await?;
    let context = clients.first().map(|it| Arc::clone(&it.context));
    let measured = load::run(load, clients, "decide").await?;
    let decided = context.and_then(|it| it.decided.get().copied());
    let decided = decided.ok_or_else(|| {
        let kinds: Vec<&str> = measured.errors.keys().map(String::as_str).collect();
        let text = format!("no intent was decided: {}", kinds.join(", "));
        Failure::new(ExitCode::Unavailable, text)
            .hint("check with redlatch status that the sentinel and the verifiers run")
    })?;
    let parts = DecisionParts::measure(common, &client, &folder, decided).await?;
    let p50_ms = measured.ms(0.5);
    let parts_ms = ms(parts.sum());
    Ok(DecisionTimes {
        clients: load.clients,
        rate: load.rate,
        seconds: load.seconds,
        warmup_seconds: load.warmup,
        decisions: measured.latencies.len().into(),
        decisions_per_second: measured.per_second(),
        p50_ms,
        p90_ms: measured.ms(0.9),
        p99_ms: measured.ms(0.99),
        max_ms: measured.ms(1.0),
        errors: measured.errors,
        cryptography_ms: ms(parts.cryptography),
        verifier_sync_ms: ms(parts.verifier_sync),
        journal_entry_ms: ms(parts.journal_entry),
        round_trip_ms: ms(parts.round_trip),
        parts_ms,
        ratio: p50_ms / parts_ms,
    })
}

fn text(answer: &DecisionTimes) -> String {
    let ms = |ms: f64| format!("{ms:.2} ms");
    output::lines(&[
        ("clients", answer.clients.to_string()),
        ("decisions", format!("{} in {} s", answer.decisions, answer.seconds)),
        ("per second", format!("{:.1}", answer.decisions_per_second)),
        ("p50", ms(answer.p50_ms)),
        ("p90", load::percentile(answer.p90_ms, answer.decisions, 10)),
        ("p99", load::percentile(answer.p99_ms, answer.decisions, 100)),
        ("max", ms(answer.max_ms)),
        ("errors", load::error_text(&answer.errors)),
        ("cryptography", ms(answer.cryptography_ms)),
        ("verifier's fsync", ms(answer.verifier_sync_ms)),
        ("journal entry", ms(answer.journal_entry_ms)),
        ("round trip", ms(answer.round_trip_ms)),
        ("parts", format!("{}: cryptography, 2 fsyncs, 4 journal entries", ms(answer.parts_ms))),
        ("p50 over parts", format!("{:.2}", answer.ratio)),
    ])
}

/// What all clients share.
struct DecideContext {
    signer: SubjectSigner,
    /// The template of all proposals. For each intent, a client changes only the branch.
    proposal: ActionProposal,
    candidate: BenchCandidate,
    stamp: Stamp,
    deadline: Duration,
    decisions: EventWaiter<IntentDigest>,
    /// The first intent that was decided. It is the sample on which the parts of a decision are measured.
    decided: OnceLock<IntentDigest>,
}

/// Creates clients that get intents decided. They share a commit that the verifiers approve.
///
/// # Errors
/// [`Failure`] if this is not a development organism, or if it cannot land the commit.
pub(super) async fn clients(common: &CommonOptions, count: u16) -> Result<Vec<DecideClient>, Failure> {
    let client = common.current_client("agent").await?;
    let (signer, in_force) = client.signer().await?;
    note("landing a first commit, which all intents propose again");
    let candidate = BenchCandidate::create(common, &client, &signer).await?;
    client.restart_deadline();
    let stamp = client.stamp(TTL_MS).await?;
    let payload = ActionPayload::Land(candidate.landing(&new_branch()));
    let mut proposal = intent::proposal(&signer, &in_force, payload, None, stamp.state_time)?;
    proposal.evidence = vec![candidate.evidence()?];
    proposal.expires_at = stamp.expires_at;
    proposal.effect_deadline_ms = EFFECT_DEADLINE_MS;
    let tree_size = client.signed_status().await?.record().tree_size;
    let leader = Vec::from_iter(super::leader(&client).await);
    let connections = super::connections(&client, &leader, count).await?;
    let context = Arc::new(DecideContext {
        signer,
        proposal,
        candidate,
        stamp,
        deadline: client.deadline(),
        decisions: EventWaiter::start(&client.nodes, tree_size, decision),
        decided: OnceLock::new(),
    });
    let new_client = |nodes| DecideClient { nodes, context: Arc::clone(&context) };
    Ok(connections.into_iter().map(new_client).collect())
}

/// If this event commits or aborts an intent, returns the intent and that outcome.
fn decision(event: &Event) -> Option<(IntentDigest, AwaitedOutcome)> {
    match event {
        Event::Committed { marker } => Some((marker.intent_digest, Ok(()))),
        Event::Aborted { intent_digest: intent, .. } => Some((*intent, Err("aborted"))),
        _ => None,
    }
}

/// Freezes an intent and waits for its COMMIT, again and again.
pub(super) struct DecideClient {
    nodes: Nodes,
    context: Arc<DecideContext>,
}

impl LoadOperation for DecideClient {
    async fn perform(&mut self) -> Result<(), String> {
        let intent = self.freeze().await?;
        let outcome = self.wait_for_commit(intent).await;
        match &outcome {
            Ok(()) => {
                self.context
                    .decided
                    .set(intent)
                    .ignore("only the first decided intent is kept; `set` fails for all later intents, which is fine");
            }
            Err(_) => self.withdraw(intent).await,
        }
        outcome
    }
}

impl DecideClient {
    /// Proposes the commit for a new branch.
    async fn freeze(&self) -> Result<IntentDigest, String> {
        let context = &self.context;
        let landing = context.candidate.landing(&new_branch());
        let proposal = ActionProposal { payload: ActionPayload::Land(landing), ..context.proposal.clone() };
        let request = RequestIdentity::unrepeatable();
        let command = context.signer.freeze(&context.stamp, &request, &proposal);
        match self.submit(&command, &request).await? {
            Acceptance::Frozen(intent) => Ok(intent),
            _ => Err("misbehaved".to_owned()),
        }
    }

    async fn submit(&self, command: &[u8], request: &RequestIdentity) -> Result<Acceptance, String> {
        let context = &self.context;
        let subject = context.signer.subject.subject_id.clone();
        let retry = Retry::ByKey { subject, event: request.event };
        let submitted = self.nodes.submit(command, &retry, context.deadline, Duration::ZERO).await;
        match submitted.map(SubmitOutcome::accepted) {
            Ok(accepted) => accepted.map_err(|refusal| refusal.code().to_owned()),
            Err(error) => Err(super::kind(&error)),
        }
    }

    async fn wait_for_commit(&self, intent: IntentDigest) -> Result<(), String> {
        let until = Monotonic::now().plus(DECISION_TIMEOUT);
        while Monotonic::now() < until {
            let decisions = &self.context.decisions;
            if let Some(outcome) = decisions.wait(&intent, PROGRESS_INTERVAL).await {
                return outcome.map_err(str::to_owned);
            }
            // A ballot that ends without a decision leaves nothing in the journal, so ask the nodes about the ballot.
            if let Ok(progress) = self.nodes.progress(intent, PROGRESS_INTERVAL).await
                && progress.over
            {
                return Err(progress.refusal);
            }
        }
        Err("timeout".to_owned())
    }

    /// Withdraws an intent, so that its ballot does not continue and slow down the ballots of later intents.
    async fn withdraw(&self, intent_digest: IntentDigest) {
        let request = RequestIdentity::unrepeatable();
        let withdrawal = Withdrawal { intent_digest, reason: Text::lossy("bench") };
        let context = &self.context;
        let command = context.signer.withdraw(&context.stamp, &request, &withdrawal);
        self.submit(&command, &request).await.ignore("the intent may have ended, and otherwise it expires");
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::AbortReason;
    use redlatch_types::{Digest, TransactionId};

    use super::*;

    #[test]
    fn an_aborted_intent_counts_as_an_error() {
        let intent = IntentDigest(Digest::of(b"intent"));
        let transaction = TransactionId(Digest::of(b"transaction"));
        let aborted =
            Event::Aborted { transaction_id: transaction, intent_digest: intent, reason: AbortReason::Expired };
        assert_eq!(decision(&aborted), Some((intent, Err("aborted"))));
    }
}
