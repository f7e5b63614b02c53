//! Tests stops on nine real processes. Each process is killed, and hangs, at each of its steps, and
//! every stop still completes exactly once. An officer needs only the sentinel for a stop, and
//! restarts do not end it.

use std::collections::BTreeMap;

use redlatch_tests::caller::Caller;
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::organism::{Loss, Organism};
use redlatch_tests::process::{Process, command};
use redlatch_tests::{binary, eventually};
use redlatch_types::event::Event;
use redlatch_types::records::{RedScope, SentinelHealth};
use redlatch_types::{Canonical, LatchNumber, Refusal};

/// All steps from the order to the closed outbox entry, each with the kind of process that fails
/// there.
const STEPS: [(&str, &str); 22] = [
    ("sentinel", "sentinel.ordered"),
    ("sentinel", "sentinel.persist"),
    ("sentinel", "sentinel.persisted"),
    ("sentinel", "sentinel.chained"),
    ("sentinel", "sentinel.to-actuator"),
    ("sentinel", "sentinel.to-node"),
    ("actuator", "actuator.red"),
    ("actuator", "actuator.hold"),
    ("actuator", "actuator.held"),
    ("node", "node.red"),
    ("node", "node.held"),
    ("node", "node.latched"),
    ("sentinel", "sentinel.latched"),
    ("actuator", "actuator.latched"),
    ("actuator", "actuator.attempt"),
    ("actuator", "actuator.attempted"),
    ("actuator", "actuator.store"),
    ("actuator", "actuator.prepare"),
    ("actuator", "actuator.claim"),
    ("actuator", "actuator.finish"),
    ("sentinel", "sentinel.terminal"),
    ("sentinel", "sentinel.close"),
];

/// Timeout of a call on the stop path, in milliseconds.
const CALL_TIMEOUT_MS: f64 = 5_000.0;

#[test]
fn a_stop_completes_once_if_a_process_is_killed_at_any_step() {
    assert_each_stop_ends_once("killed", Loss::Killed);
}

#[test]
fn a_stop_completes_once_if_a_process_hangs_at_any_step() {
    assert_each_stop_ends_once("paused", Loss::Hung);
}

fn assert_each_stop_ends_once(what: &str, loss: Loss) {
    let mut organism = Organism::start_with_failpoints(what);
    let gate = Caller::of(&organism, "clients/gate");
    for (kind, step) in STEPS {
        // Any of the nodes may reach the step.
        let nodes = Cluster::names();
        let candidates = if kind == "node" { &nodes[..] } else { &[kind] };
        candidates.iter().for_each(|it| organism.failpoints(it).arm(step));
        let scope = format!("mission:{step}");
        let raise = ["red", "raise", "--scope", &scope, "--reason", step];
        let mut order = command(&binary("redlatch"));
        let log = organism.organism_folder().join("logs/order.log");
        let order = order.arg("--dir").arg(organism.organism_folder()).args(raise);
        let mut order = Process::start(order, &log);
        let process = eventually(&format!("a process reaches {step}"), STEP_TIMEOUT, || {
            let mut candidates = candidates.iter();
            candidates.find(|it| organism.failpoints(it).is_reached(step)).copied()
        });
        organism.take_down(process, loss);
        candidates.iter().for_each(|it| organism.failpoints(it).disarm(step));
        if loss == Loss::Hung {
            wait_until_given_up(&organism, &gate, process);
        }
        organism.bring_back(process, loss);
        order.kill();
        // Order the RED again, as an officer without an answer would.
        organism.tool(&raise).assert_exit(0, &[]);
        organism.wait_until_stops_end(step);
    }
    assert_each_latch_ended_once(&organism);
}

/// Waits until the other processes have stopped waiting for a process that hangs.
fn wait_until_given_up(organism: &Organism, gate: &Caller, process: &str) {
    let until = |given_up: &dyn Fn() -> bool| {
        let what = format!("the others stop waiting for {process}");
        eventually(&what, STEP_TIMEOUT, || given_up().then_some(()));
    };
    match process {
        "sentinel" => until(&|| {
            let beat = gate.permit_beat();
            beat.is_some_and(|it| it.sentinel == SentinelHealth::Silent)
        }),
        "actuator" => until(&|| {
            let silence = "redlatch_sentinel_beat_age_milliseconds";
            organism.metric("sentinel", silence) > CALL_TIMEOUT_MS
        }),
        node => {
            let before = unanswered(organism, node);
            until(&|| unanswered(organism, node) > before);
        }
    }
}

/// Returns how many deliveries of the sentinel to a node have failed.
fn unanswered(organism: &Organism, node: &str) -> f64 {
    let target = format!("redlatch_sentinel_deliveries_total{{target=\"{node}\"");
    let metrics = organism.metrics("sentinel");
    let counts = metrics.lines().filter(|it| it.starts_with(&target));
    let failed = counts.filter(|it| !it.contains("answered"));
    let number = |it: &str| it.rsplit(' ').next()?.parse::<f64>().ok();
    failed.filter_map(number).sum()
}

fn assert_each_latch_ended_once(organism: &Organism) {
    let leaves = Caller::of(organism, "clients/agent").leaves("n1");
    let mut ends: BTreeMap<LatchNumber, [u32; 3]> = BTreeMap::new();
    for leaf in leaves {
        let (latch, step) = match Event::from_canonical(&leaf).expect("an event") {
            Event::RedLatched { receipt, .. } => (receipt.latch_epoch, 0),
            Event::SafetyTerminal { latch, .. } => (latch, 1),
            Event::OutboxAcknowledged { latch, .. } => (latch, 2),
            _ => continue,
        };
        ends.entry(latch).or_default()[step] += 1;
    }
    assert!(ends.len() >= STEPS.len(), "{ends:?}");
    assert!(ends.values().all(|it| *it == [1, 1, 1]), "{ends:?}");
}

#[test]
fn an_officer_can_stop_without_nodes_and_restarts_keep_the_stop() {
    let mut organism = Organism::start("officer");
    let gate = Caller::of(&organism, "clients/gate");
    let held = || Some(gate.permit_beat()?.held);
    let everything = Some(vec![RedScope::Everything]);
    assert_eq!(held(), Some(Vec::new()));
    let nodes = Cluster::names();
    nodes.iter().for_each(|it| organism.kill(it));
    let raised = organism.tool(&["red", "raise", "--scope", "everything", "--reason", "smoke"]);
    assert_eq!(raised.code, Some(0), "{raised:#?}");
    let durable = "1, stored: this order to stop stays";
    assert!(raised.out.contains(durable), "{raised:#?}");
    eventually("gates are denied", STEP_TIMEOUT, || (held() == everything).then_some(()));

    organism.start_all();
    organism.wait_until_stops_end("with all nodes");
    let late = organism.commit("late");
    let error = organism.land(&late, 60).failure();
    assert!(error["code"].as_str().is_some_and(|it| it.parse::<Refusal>().is_ok()), "{error}");
    assert_eq!(error["retry_is_safe"], false);
    assert!(error["hint"].is_string() && error["event_id"].is_string(), "{error}");
    assert_eq!(organism.head(), None);

    let [sentinel, actuator, nodes] = [&["sentinel"][..], &["actuator"], &nodes];
    for order in [
        [sentinel, actuator, nodes],
        [sentinel, nodes, actuator],
        [actuator, sentinel, nodes],
        [actuator, nodes, sentinel],
        [nodes, sentinel, actuator],
        [nodes, actuator, sentinel],
    ] {
        for group in order {
            group.iter().for_each(|it| organism.kill(it));
            organism.start_all();
            assert_eq!(held(), everything, "after {group:?} of {order:?}");
            assert_eq!(organism.status()["state"], "stopped", "{group:?}");
        }
    }
}

#[test]
fn a_name_that_is_unknown_or_cannot_be_looked_up_stops_everything() {
    let mut organism = Organism::start("unknown-scope");
    let note = |organism: &Organism, scope: &str| {
        let raise = ["-o", "json", "--deadline", "600", "red", "raise", "--reason", "smoke", "--scope"];
        let raised = organism.tool(&[&raise[..], &[scope]].concat());
        assert_eq!(raised.code, Some(0), "{raised:#?}");
        raised.json()["note"].clone()
    };
    let everything = "everything is stopped, because mission:m1";
    assert_eq!(note(&organism, "mission:m1"), format!("{everything} names nothing that is at work in this organism"));
    assert!(note(&organism, "subject:agent").is_null(), "there is no warning for an enrolled subject");
    Cluster::names().iter().for_each(|it| organism.kill(it));
    assert_eq!(note(&organism, "mission:m1"), format!("{everything} could not be looked up at once"));
}
