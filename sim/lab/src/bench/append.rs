//! `redlatch bench append`: measures appends per second, with signed commands over mutual TLS.
//!
//! ```text
//!   client ─ FreezeIntent ─▶ frozen ─ Withdraw ─▶ withdrawn ─ FreezeIntent ─▶ …      each answer is one append
//! ```
//!
//! Each client withdraws every intent that it freezes, so the journal's state does not grow.
//!
//! The intents propose a landing, if possible one that a policy clause decides. Such an intent waits for a gate receipt
//! that never comes, so the benchmark puts load only on the journal. If the organism has no such clause, the verifiers
//! also judge every intent during the measurement.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::client::{Stamp, SubjectSigner, random};
use redlatch_client::in_force::InForce;
use redlatch_client::request::RequestIdentity;
use redlatch_client::{Client, Failure, intent, refused, unexpected_answer};
use redlatch_journal::registry::classify;
use redlatch_link::nodes::{Nodes, Retry, SubmitOutcome};
use redlatch_terminal::output::note;
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::event::Acceptance;
use redlatch_types::records::{
    ActionPayload, ActionProposal, AuthorityVariant, GitRef, Ingress, LandPayload, ResourceScope, Text, Withdrawal,
};
use redlatch_types::{Bytes, IntentDigest, SignatureScope, SubjectId};

use super::load::{self, Load, LoadOperation};

/// How long a command is valid. This is short, so that the journal remembers few outcomes.
const COMMAND_TTL_MS: u64 = 4_000;
/// How long an intent is valid. If a client cannot withdraw its intent, the intent expires after this time.
const INTENT_TTL_MS: u64 = 60_000;
/// How often the current state time is fetched, once for all clients.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Args)]
pub(super) struct AppendBenchArguments {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &AppendBenchArguments, common: &CommonOptions) -> ExitResult {
    let load = &arguments.load;
    let clients = clients(common, load.clients).await?;
    let measured = load::run(load, clients, "append").await?;
    load::report("append", load, &measured, common)
}

/// Creates clients that append to the journal.
///
/// # Errors
/// [`Failure`] if no node answers, or if the journal refuses the first intent.
pub(super) async fn clients(common: &CommonOptions, count: u16) -> Result<Vec<AppendClient>, Failure> {
    let client = common.current_client("agent").await?;
    let proposer = BenchProposer::new(&client).await?;
    if !proposer.is_decided_by_clause {
        note("the verifiers judge each intent meanwhile, because no policy clause decides it");
    }
    // A first intent advances the state time. If the journal refuses it, the benchmark fails before it measures.
    proposer.propose_and_withdraw(&client).await?;
    let leader = Vec::from_iter(super::leader(&client).await);
    let connections = super::connections(&client, &leader, count).await?;
    let stamp = client.stamp(COMMAND_TTL_MS).await?;
    let context = Arc::new(AppendContext {
        proposer,
        scope: stamp.scope,
        state_time: AtomicU64::new(stamp.state_time),
        deadline: client.deadline(),
    });
    world::spawn(refresh_state_time(client.nodes.clone(), Arc::downgrade(&context)));
    let new_client = |nodes| AppendClient { nodes, context: Arc::clone(&context), frozen: None };
    Ok(connections.into_iter().map(new_client).collect())
}

/// The average size of the two commands that a client sends in turn.
pub(super) async fn command_bytes(common: &CommonOptions) -> Result<usize, Failure> {
    let client = common.current_client("agent").await?;
    let proposer = BenchProposer::new(&client).await?;
    let stamp = client.stamp(COMMAND_TTL_MS).await?;
    let request = RequestIdentity::unrepeatable();
    let freeze = proposer.freeze(&stamp, &request);
    let withdraw = proposer.withdraw(&stamp, &request, IntentDigest(random()));
    Ok((freeze.len() + withdraw.len()) / 2)
}

/// Freezes an intent and withdraws it. Returns its digest.
///
/// # Errors
/// [`Failure`] if no node answers, or if the journal refuses a command.
pub(super) async fn withdrawn_intent(client: &Client) -> Result<IntentDigest, Failure> {
    let proposer = BenchProposer::new(client).await?;
    proposer.propose_and_withdraw(client).await
}

/// Signs the commands of the benchmark: it proposes the same landing again and again, and withdraws it.
struct BenchProposer {
    signer: SubjectSigner,
    proposal: ActionProposal,
    /// Whether a policy clause decides the proposal, not the verifiers.
    is_decided_by_clause: bool,
}

impl BenchProposer {
    async fn new(client: &Client) -> Result<BenchProposer, Failure> {
        let (signer, in_force) = client.signer().await?;
        let now = client.signed_status().await?.record().state_time;
        let by_clause = landing_by_clause(&in_force, &signer.subject.subject_id, now);
        let is_decided_by_clause = by_clause.is_some();
        let payload = match by_clause {
            Some(payload) => payload,
            None => landing_by_grant(&in_force)?,
        };
        let proposal = intent::proposal(&signer, &in_force, payload, None, now)?;
        Ok(BenchProposer { signer, proposal, is_decided_by_clause })
    }

    async fn propose_and_withdraw(&self, client: &Client) -> Result<IntentDigest, Failure> {
        let request = RequestIdentity::unrepeatable();
        let freeze =
            client.submit_stamped(&self.signer, &request, COMMAND_TTL_MS, |stamp| self.freeze(stamp, &request));
        let digest = match freeze.await?.accepted().map_err(refused)? {
            Acceptance::Frozen(digest) => digest,
            other => return Err(unexpected_answer(&other)),
        };
        let request = RequestIdentity::unrepeatable();
        let withdraw = client
            .submit_stamped(&self.signer, &request, COMMAND_TTL_MS, |stamp| self.withdraw(stamp, &request, digest));
        withdraw.await?.accepted().map_err(refused)?;
        Ok(digest)
    }

    /// Returns the signed command that freezes the proposal.
    fn freeze(&self, stamp: &Stamp, request: &RequestIdentity) -> Vec<u8> {
        let mut proposal = self.proposal.clone();
        proposal.expires_at = stamp.state_time + INTENT_TTL_MS;
        self.signer.freeze(stamp, request, &proposal)
    }

    /// Returns the signed command that withdraws an intent.
    fn withdraw(&self, stamp: &Stamp, request: &RequestIdentity, intent_digest: IntentDigest) -> Vec<u8> {
        let withdrawal = Withdrawal { intent_digest, reason: Text::lossy("bench") };
        self.signer.withdraw(stamp, request, &withdrawal)
    }
}

/// Finds a landing that a policy clause decides, and that a grant of the subject covers.
fn landing_by_clause(in_force: &InForce, subject: &SubjectId, now: u64) -> Option<ActionPayload> {
    let mode = in_force.epoch.active_mode;
    let clauses = &in_force.constitution.policy;
    let scopes = in_force.constitution.policy_clauses().flat_map(|it| &it.resource_environment_scope);
    scopes.map(landing).find(|payload| {
        let action = classify(Ingress::Cli, payload, mode, clauses);
        action.is_ok_and(|action| action.variant == AuthorityVariant::Policy)
            && in_force.grant(subject, payload, now).is_some()
    })
}

/// A landing in a repository that a grant names.
fn landing_by_grant(in_force: &InForce) -> Result<ActionPayload, Failure> {
    let grants = in_force.grants.iter();
    let mut scopes = grants.flat_map(|(grant, _)| &grant.resource_environment_scope);
    scopes.next().map(landing).ok_or_else(|| {
        let text = "the organism has no grants, which the benchmark needs";
        Failure::new(ExitCode::Refused, text)
    })
}

/// The landing of a commit that does not exist, so that no one can execute it.
fn landing(scope: &ResourceScope) -> ActionPayload {
    ActionPayload::Land(LandPayload {
        resource: GitRef {
            repository: scope.repository.clone(),
            reference: Text::lossy(&format!("{}bench", scope.ref_prefix)),
        },
        old: Bytes::default(),
        new: Bytes(random().0.to_vec()),
    })
}

/// What all clients share.
struct AppendContext {
    proposer: BenchProposer,
    scope: SignatureScope,
    /// State time in the latest signed status.
    state_time: AtomicU64,
    deadline: Duration,
}

impl AppendContext {
    fn stamp(&self) -> Stamp {
        let state_time = self.state_time.load(Ordering::Relaxed);
        Stamp { scope: self.scope, state_time, expires_at: state_time + COMMAND_TTL_MS }
    }
}

/// Keeps the state time in `context` up to date, until the last client has been dropped.
async fn refresh_state_time(nodes: Nodes, context: Weak<AppendContext>) {
    loop {
        world::sleep(STATUS_INTERVAL).await;
        let Some(context) = context.upgrade() else {
            return;
        };
        // Ignore errors: the next attempt follows long before commands with the old state time would expire.
        if let Ok(status) = nodes.fetch_any_status(random(), context.deadline).await {
            let state_time = status.record().state_time;
            context.state_time.fetch_max(state_time, Ordering::Relaxed);
        }
    }
}

/// Freezes an intent, withdraws it, freezes the next one, …
pub(super) struct AppendClient {
    nodes: Nodes,
    context: Arc<AppendContext>,
    /// The intent to withdraw next.
    frozen: Option<IntentDigest>,
}

impl AppendClient {
    /// The intent that the last operation has frozen. `None` if that operation was a withdrawal, or has failed.
    pub(super) fn frozen(&self) -> Option<IntentDigest> {
        self.frozen
    }
}

impl LoadOperation for AppendClient {
    async fn perform(&mut self) -> Result<(), String> {
        let request = RequestIdentity::unrepeatable();
        let stamp = self.context.stamp();
        let proposer = &self.context.proposer;
        // If a withdrawal fails, the intent expires by itself.
        let command = match self.frozen.take() {
            Some(digest) => proposer.withdraw(&stamp, &request, digest),
            None => proposer.freeze(&stamp, &request),
        };
        // With another retry rule, each client would also ask the followers if the leader is slow. The followers
        // cannot answer, and the extra work would slow the leader further.
        let retry = Retry::Never;
        let deadline = self.context.deadline;
        let receipt_wait = Duration::ZERO;
        let submitted = self.nodes.submit(&command, &retry, deadline, receipt_wait).await;
        match submitted.map(SubmitOutcome::accepted) {
            Ok(Ok(Acceptance::Frozen(digest))) => self.frozen = Some(digest),
            Ok(Ok(_)) => {}
            Ok(Err(refusal)) => return Err(refusal.code().to_owned()),
            Err(error) => return Err(super::kind(&error)),
        }
        Ok(())
    }

    async fn finish(&mut self) {
        if self.frozen.is_some() {
            // One more operation withdraws the last intent. Ignore errors: the intent expires by itself.
            self.perform().await.ignore("the intent expires by itself");
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{ActionClass, PolicyClause, RiskClass};

    use super::*;

    #[test]
    fn proposes_a_landing_that_a_clause_decides_and_a_grant_covers() {
        let mut rules =
            redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let grant = rules.grants[0].0.clone();
        let by_clause = |rules: &InForce| landing_by_clause(rules, &grant.subject_id, 0);
        assert!(by_clause(&rules).is_none(), "there is no clause");
        rules.constitution.set_policy_clauses(vec![PolicyClause {
            clause_id: "bench".parse().expect("a name"),
            action_classes: vec![ActionClass::Land],
            risk_domains: vec![RiskClass::Low],
            resource_environment_scope: grant.resource_environment_scope.clone(),
            required_gates: Vec::new(),
            runners: Vec::new(),
        }]);
        let payload = by_clause(&rules).expect("a landing");
        assert!(payload.resource().to_string().ends_with("bench"));
        rules.grants.clear();
        assert!(by_clause(&rules).is_none(), "no grant covers it");
    }
}
