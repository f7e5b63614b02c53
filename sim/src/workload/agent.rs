//! Simulated agents. They freeze and withdraw intents, and ask the nodes for statuses and receipts.
//!
//! They record every answer. The invariants later check that the journal contains each accepted command, and that a
//! refused command has had no effect.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::{sleep, spawn};
use redlatch_link::nodes::{CallError, Nodes, Retry, SubmitOutcome};
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{Acceptance, Reply};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::VerifiedReceipt;
use redlatch_types::records::{RollbackPlan, ScopeState};
use redlatch_types::{Canonical, Digest, EventId, GrantId, IntentDigest};

use super::roster::ClusterClient;
use super::{Plan, SUBMIT_DEADLINE, Workload, short};
use crate::observations::{ReceiptSeen, StatusSeen};
use crate::oracle::Promised;
use crate::organism::{agent_name, node_name};
use crate::seed::Rng;
use crate::trace::Who;

const READ_DEADLINE: Duration = Duration::from_secs(3);
/// Pause before a receipt is verified again. A new roster can sign receipts before its own receipt is complete.
const VERIFY_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Runs one agent. It mostly freezes intents, often asks for a status, and sometimes withdraws or asks for a receipt.
pub(super) async fn run(load: Workload, agent: u64, plan: Plan) {
    let name = agent_name(agent);
    let mut cluster = ClusterClient::new(&load, Role::Client, &name);
    let mut rng = load.rng(&name);
    while load.is_running() {
        sleep(Duration::from_millis(rng.between(1, plan.pause_ms))).await;
        let nodes = cluster.nodes().clone();
        match rng.below(100) {
            0..60 => {
                load.freeze(&nodes, agent, &mut rng).await;
            }
            60..66 => load.withdraw(&nodes, agent, &mut rng).await,
            66..90 => {
                let node = rng.one_of(&cluster.known_nodes());
                let intents = load.frozen();
                let intent = rng.one_of(&intents).map(|(_, intent)| intent).filter(|_| rng.percent(80));
                load.ask_status(&nodes, node, intent, rng.digest()).await;
            }
            _ => load.ask_receipt(&nodes, &mut rng).await,
        }
    }
}

/// The calls of one agent.
impl Workload {
    /// Asks for a status and records the answer. With `node`, it asks that node about `intent`. Otherwise it asks any
    /// node, and ignores `intent`. Returns the state time and whether the scope is stopped, or `None` without an
    /// answer.
    pub async fn ask_status(
        &self,
        nodes: &Nodes,
        node: Option<u64>,
        intent: Option<IntentDigest>,
        nonce: Digest,
    ) -> Option<(u64, ScopeState)> {
        let asked_us = self.context.now_us();
        let answer = match node {
            Some(node) => nodes.status(&node_name(node), nonce, intent, READ_DEADLINE).await,
            None => nodes.fetch_any_status(nonce, READ_DEADLINE).await,
        };
        match answer {
            Ok(status) => {
                let status = status.record();
                let (node, scope) = (status.node_id.0, status.scope);
                self.context.note(Who::Node(node), format_args!("answers {scope} about {}", short(intent)));
                let intent = status.intent_digest;
                let mut observed = self.context.observed();
                let seen = StatusSeen {
                    node,
                    asked_us,
                    intent,
                    scope,
                    size: status.tree_size,
                    reds: observed.promises.reds.len(),
                };
                observed.statuses.push(seen);
                drop(observed);
                self.count(if scope == ScopeState::Free { "status free" } else { "status stopped" });
                Some((status.state_time, scope))
            }
            Err(error) => {
                self.report_misbehaviour(&error);
                self.count("status none");
                None
            }
        }
    }

    /// Tries once to freeze a landing, and records the answer. Returns the intent if the journal has accepted it.
    pub async fn freeze(&self, nodes: &Nodes, agent: u64, rng: &mut Rng) -> Option<IntentDigest> {
        let (now, _) = self.ask_status(nodes, None, None, rng.digest()).await?;
        let key = EventId(rng.digest());
        let organism = &self.context.organism;
        let mut proposal = organism.proposal(agent, now, key);
        self.expect_block_versions(&mut proposal);
        if let Some(grant) = self.grant(agent) {
            proposal.applicable_grant_id = grant;
        }
        if self.context.refs.are_on_a_forge() {
            proposal.rollback = RollbackPlan::Revert;
        }
        let command = organism.propose(agent, now, key, &proposal);
        // Sometimes the client also waits for a receipt.
        let receipt_wait = if rng.percent(15) { Duration::from_secs(2) } else { Duration::ZERO };
        let retry = choose_retry(agent, key, rng);
        let answer = nodes.submit(&command.to_canonical(), &retry, SUBMIT_DEADLINE, receipt_wait).await;
        let promised = |accepted| match accepted {
            Acceptance::Frozen(intent) => Some(Promised::Frozen(key, intent)),
            _ => None,
        };
        let frozen = self.record_answer(agent, key, answer, promised);
        match frozen? {
            Promised::Frozen(_, intent) => {
                self.lock().frozen.push((agent, intent));
                Some(intent)
            }
            _ => None,
        }
    }

    /// Freezes one intent, drops the answer and repeats the command, as a client does after a lost answer.
    /// Records the second answer. Returns `None` if the freeze was refused or a call got no answer.
    pub async fn freeze_twice(&self, nodes: &Nodes, agent: u64, rng: &mut Rng) -> Option<()> {
        let (now, _) = self.ask_status(nodes, None, None, rng.digest()).await?;
        let key = EventId(rng.digest());
        let organism = &self.context.organism;
        let proposal = organism.proposal(agent, now, key);
        let command = organism.propose(agent, now, key, &proposal).to_canonical();
        let submit = || nodes.submit(&command, &Retry::Never, SUBMIT_DEADLINE, Duration::ZERO);
        let Reply::Accepted(Acceptance::Frozen(intent)) = submit().await.ok()?.reply else {
            return None;
        };
        // An error of the second call says nothing about the first one, so it is not recorded.
        let answer = submit().await.ok()?;
        self.record_answer(agent, key, Ok(answer), |_| Some(Promised::Frozen(key, intent)));
        self.count("repeated");
        Some(())
    }

    /// The agent's grant in the active mode. `None` if no node leads, and `Some(None)` if the agent has no
    /// grant.
    pub(super) fn grant(&self, agent: u64) -> Option<Option<GrantId>> {
        let name = agent_name(agent);
        self.read_state(|state| {
            let governance = state.governance.as_ref()?;
            let mode = governance.epoch.active_mode;
            let mut grants = governance.grants.iter();
            let agents_grant =
                grants.find(|(_, held)| held.grant.subject_id.as_str() == name && held.grant.mode == mode);
            Some(agents_grant.map(|(id, _)| *id))
        })
    }

    async fn withdraw(&self, nodes: &Nodes, agent: u64, rng: &mut Rng) {
        let intents: Vec<IntentDigest> =
            self.frozen().into_iter().filter(|(proposer, _)| *proposer == agent).map(|(_, intent)| intent).collect();
        let Some(intent) = rng.one_of(&intents) else {
            return;
        };
        let Some((now, _)) = self.ask_status(nodes, None, None, rng.digest()).await else {
            return;
        };
        let key = EventId(rng.digest());
        let command = self.context.organism.withdraw(agent, now, key, intent);
        let retry = choose_retry(agent, key, rng);
        let bytes = command.to_canonical();
        let answer = nodes.submit(&bytes, &retry, SUBMIT_DEADLINE, Duration::ZERO).await;
        let promised = |accepted| match accepted {
            Acceptance::Withdrawn(intent) => Some(Promised::Withdrawn(key, intent)),
            _ => None,
        };
        self.record_answer(agent, key, answer, promised);
    }

    async fn ask_receipt(&self, nodes: &Nodes, rng: &mut Rng) {
        let positions: Vec<u64> = {
            let observed = self.context.observed();
            observed.promises.acknowledged.iter().filter_map(|it| it.position).collect()
        };
        let Some(position) = rng.one_of(&positions) else {
            return;
        };
        match nodes.receipt_for(At::Position(position), RequiredSigners::Nodes, READ_DEADLINE).await {
            Ok(text) => self.verify_and_record(&text),
            Err(error) => self.report_misbehaviour(&error),
        }
    }

    /// Verifies a receipt as an auditor would, and records the result.
    fn verify_and_record(&self, text: &str) {
        let (load, text) = (self.clone(), text.to_owned());
        spawn(async move {
            let mut verified = load.verify(&text);
            // The nodes of a new roster may have signed it before the change of the roster has all of its
            // signatures.
            while verified.is_err() && load.are_roster_receipts_behind() {
                sleep(VERIFY_RETRY_PAUSE).await;
                verified = load.verify(&text);
            }
            load.record_receipt(verified);
        });
    }

    fn record_receipt(&self, verified: Result<(Digest, VerifiedReceipt), String>) {
        let seen = match verified {
            Ok((leaf, proof)) => {
                ReceiptSeen { position: proof.index, leaf, size: proof.size, root: proof.root, verified: Ok(()) }
            }
            Err(why) => {
                ReceiptSeen { position: 0, leaf: Digest::ZERO, size: 0, root: Digest::ZERO, verified: Err(why) }
            }
        };
        self.count("receipts");
        self.context.observed().receipts.push(seen);
    }

    /// Records the answer to an agent's command: accepted, without effect, or unknown. If the command was accepted,
    /// `promised` converts the answer into a promise, which is also returned.
    fn record_answer(
        &self,
        agent: u64,
        key: EventId,
        answer: Result<SubmitOutcome, CallError>,
        promised: impl FnOnce(Acceptance) -> Option<Promised>,
    ) -> Option<Promised> {
        let at_us = self.context.now_us();
        let who = Who::Client(agent);
        let mut observed = self.context.observed();
        match answer {
            Ok(SubmitOutcome { reply: Reply::Accepted(accepted), leaves, receipt, .. }) => {
                let position = (!leaves.is_empty()).then_some(leaves.start);
                self.count(counter_name(&accepted));
                self.context.note(who, format_args!("{} at {position:?}", counter_name(&accepted)));
                let promise = promised(accepted);
                if let Some(promise) = &promise {
                    observed.promises.acknowledge(at_us, promise.clone(), position);
                }
                drop(observed);
                if let Some(receipt) = receipt {
                    self.verify_and_record(&receipt);
                }
                promise
            }
            Ok(SubmitOutcome { reply: Reply::Refused(refusal), .. }) => {
                self.context.note(who, format_args!("refused: {refusal}"));
                self.count("refused");
                observed.promises.nothing_happened(key);
                None
            }
            Err(error) => {
                drop(observed);
                self.report_misbehaviour(&error);
                let mut observed = self.context.observed();
                if nothing_happened(&error) {
                    self.context.note(who, "nothing happened");
                    self.count("nothing happened");
                    observed.promises.nothing_happened(key);
                } else {
                    self.context.note(who, "outcome unknown");
                    self.count("outcome unknown");
                    observed.promises.mark_unknown(key);
                }
                None
            }
        }
    }
}

/// Whether an error says that the command had no effect and will have none. After any other error the outcome
/// is unknown.
fn nothing_happened(error: &CallError) -> bool {
    matches!(error, CallError::Unavailable(_) | CallError::Limit(_) | CallError::Denied(_) | CallError::Invalid(_))
}

/// Chooses at random how the client retries a command after a lost answer, among all ways that the product offers.
fn choose_retry(agent: u64, key: EventId, rng: &mut Rng) -> Retry {
    let subject = agent_name(agent).parse().ok();
    match (rng.below(4), subject) {
        (0, _) => Retry::Never,
        (1, _) => Retry::SameAnswer,
        (_, Some(subject)) => Retry::ByKey { subject, event: key },
        (_, None) => Retry::Never,
    }
}

fn counter_name(accepted: &Acceptance) -> &'static str {
    match accepted {
        Acceptance::Frozen(_) => "frozen",
        Acceptance::Withdrawn(_) => "withdrawn",
        Acceptance::Committed(_) => "committed",
        Acceptance::EffectClaimed(_) => "claimed",
        Acceptance::Latched(_) => "latched",
        _ => "accepted",
    }
}
