//! Stands in for the sentinel in a world without the real parties. It signs REDs, and sends each RED to every node
//! until it is latched. The stand-in also sends the test pulses.

use std::sync::atomic::Ordering;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::world::{now_unix_ms, sleep, spawn};
use redlatch_journal::Authority;
use redlatch_link::nodes::{Nodes, Retry};
use redlatch_types::Canonical;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::PROOF_TEST_EVERY_MS;
use redlatch_types::records::RedScope;

use super::people::RETRY_PAUSE;
use super::{Plan, Workload};
use crate::oracle::{Promised, RedSent};
use crate::organism::{AGENTS, Outbox, agent_name};
use crate::seed::Rng;
use crate::trace::Who;

const DELIVERY_DEADLINE: Duration = Duration::from_secs(3);

/// Submits a new proof of the stop path whenever the last one is as old as the sentinel lets it become.
pub(super) async fn keep_stop_path_proven(load: Workload) {
    let due_proof = |state: &Authority| {
        let age = state.stop_path_age_ms(state.clock.state_time)?;
        (age >= PROOF_TEST_EVERY_MS).then(|| load.context.organism.prove_stop_path(state))
    };
    while load.is_running() {
        if let Some(proof) = load.read_state(due_proof) {
            load.propose_until_answered(proof).await;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Signs the planned REDs, one after another.
pub(super) async fn run(load: Workload, plan: Plan) {
    let mut rng = load.rng("sentinel");
    let mut outbox = load.context.organism.outbox();
    for _ in 0..plan.reds {
        sleep(Duration::from_millis(rng.between(500, plan.red_pause_ms))).await;
        while load.is_running() && !load.shared.quorum_has_key.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(100)).await;
        }
        if !load.is_running() {
            return;
        }
        let scope = red_scope(&load, &mut rng);
        sign_and_deliver_red(&load, &mut outbox, scope, None, &mut rng).await;
    }
}

/// Signs the ordered REDs, one after another, once the quorum has its key.
pub(super) async fn raise_ordered_reds(load: Workload) {
    let mut rng = load.rng("sentinel");
    let mut outbox = load.context.organism.outbox();
    while load.is_running() {
        let has_key = load.shared.quorum_has_key.load(Ordering::Relaxed);
        let ordered = has_key.then(|| load.lock().ordered.pop_front()).flatten();
        match ordered {
            Some(scope) => sign_and_deliver_red(&load, &mut outbox, scope, None, &mut rng).await,
            None => sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Draws what a RED stops: mostly one intent.
fn red_scope(load: &Workload, rng: &mut Rng) -> RedScope {
    let frozen = load.frozen();
    let agent = rng.between(1, AGENTS + 1);
    let subject = agent_name(agent).parse().map_or(RedScope::Everything, RedScope::Subject);
    match (rng.below(30), rng.one_of(&frozen)) {
        (0, _) => RedScope::Everything,
        (1..8, _) | (_, None) => subject,
        (_, Some((_, intent))) => RedScope::Intent(intent),
    }
}

/// Signs one RED, and keeps sending the outbox's REDs until the RED is latched. `only_node` restricts the delivery
/// to one node.
pub async fn sign_and_deliver_red(
    load: &Workload,
    outbox: &mut Outbox,
    scope: RedScope,
    only_node: Option<u64>,
    rng: &mut Rng,
) {
    reds(load, outbox, vec![scope], only_node, rng).await;
}

/// Signs several REDs at once and delivers them as [`sign_and_deliver_red`] does.
///
/// It continues after the workload has stopped, because a sentinel never gives up.
pub async fn reds(load: &Workload, outbox: &mut Outbox, scopes: Vec<RedScope>, only_node: Option<u64>, rng: &mut Rng) {
    for scope in scopes {
        let record = outbox.sign(&scope, now_unix_ms(), rng);
        load.context.note(Who::Sentinel, format_args!("signs a RED on {scope:?}"));
        load.context.observed().promises.reds.push(RedSent { record, scope });
        load.lock().reds_waiting += 1;
    }
    let roster = load.newest_roster();
    let nodes = roster.nodes.iter().map(|node| node.node_id.0);
    let targets = nodes.filter(|node| only_node.is_none_or(|only| only == *node));
    let node_clients: Vec<Nodes> = targets.map(|node| load.nodes(Role::Sentinel, "sentinel", Some(node))).collect();
    while let Some(command) = outbox.latch_command() {
        let count = outbox.waiting();
        if deliver(load, &node_clients, command.to_canonical()).await {
            let at_us = load.context.now_us();
            for record in outbox.acknowledge(count) {
                let mut observed = load.context.observed();
                observed.promises.acknowledge(at_us, Promised::Latched(record), None);
                drop(observed);
                load.count("latched");
                load.lock().reds_waiting -= 1;
            }
            load.context.note(Who::Sentinel, "learns of the latch");
        } else {
            sleep(Duration::from_millis(150)).await;
        }
    }
}

/// Sends the command to every node at once. Returns true as soon as one node reports the latch.
async fn deliver(load: &Workload, node_clients: &[Nodes], command: Vec<u8>) -> bool {
    let (sender, mut answers) = tokio::sync::mpsc::unbounded_channel();
    for node_client in node_clients {
        let (node_client, command) = (node_client.clone(), command.clone());
        let (sender, load) = (sender.clone(), load.clone());
        // Each delivery continues by itself, because a slow node must get the RED as well.
        spawn(async move {
            let answer = node_client.submit(&command, &Retry::SameAnswer, DELIVERY_DEADLINE, Duration::ZERO).await;
            let latched = match answer {
                Ok(submitted) => matches!(submitted.accepted(), Ok(Acceptance::Latched(_))),
                Err(error) => {
                    load.report_misbehaviour(&error);
                    false
                }
            };
            sender.send(latched).ignore("the receiver has stopped waiting");
        });
    }
    drop(sender);
    while let Some(latched) = answers.recv().await {
        if latched {
            return true;
        }
    }
    false
}
