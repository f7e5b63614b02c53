//! Measures on nine real processes how soon after an order a stop takes effect.
//!
//!     deploy/programs/build.sh && cargo bench -p redlatch-tests --bench stop --profile dev
//!
//! - *denied at gates*: the actuator's answer to a gate holds the scope.
//! - *latched and signed*: a majority of the nodes has signed the latch.
//!
//! It measures an idle cluster, a cluster saturated with appends, and one with every node killed.
//! Each line shows the median and the maximum.

#![allow(clippy::unwrap_used, reason = "a benchmark that fails says where")]

use std::time::{Duration, Instant};

use redlatch_base::keys::load_key;
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_tests::binary;
use redlatch_tests::caller::{Caller, random};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::home;
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Process, command};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::records::{RaiseOrder, RedScope, Text};
use redlatch_types::{Canonical, Envelope, LatchNumber, MissionId, SigningKey};

const ROUNDS: u64 = 20;

struct Officer {
    caller: Caller,
    agent: Caller,
    gate: Caller,
    key: SigningKey,
    organism: Organism,
    ordered: u64,
}

fn main() {
    let organism = Organism::start_with_failpoints("stop");
    let place = organism.organism_folder();
    let mut officer = Officer {
        caller: Caller::of(&organism, "clients/operator"),
        agent: Caller::of(&organism, "clients/agent"),
        gate: Caller::of(&organism, "clients/gate"),
        key: load_key(&place.join("clients/operator/signing.key")).unwrap(),
        organism,
        ordered: 0,
    };
    officer.measure("idle", true);
    let mut load = command(&binary("redlatch"));
    load.arg("--dir").arg(&place);
    let append = ["bench", "append", "--clients", "64", "--seconds", "600"];
    let mut load = Process::start(load.args(append), &place.join("logs/load.log"));
    officer.measure("saturated", true);
    load.kill();
    Cluster::names().into_iter().for_each(|node| officer.organism.kill(node));
    officer.measure("every node killed", false);
}

impl Officer {
    fn measure(&mut self, when: &str, latches: bool) {
        let (mut denied, mut latched) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            let (scope, begun) = self.order();
            while !self.gate.permit_beat().unwrap().held.contains(&scope) {}
            denied.push(begun.elapsed());
            if latches {
                self.latched();
                latched.push(begun.elapsed());
            }
        }
        print_times(when, "denied at gates", denied);
        print_times(when, "latched and signed", latched);
    }

    /// Orders another stop, for a new mission.
    fn order(&mut self) -> (RedScope, Instant) {
        self.ordered += 1;
        let mission: MissionId = format!("m{}", self.ordered).parse().unwrap();
        let order = RaiseOrder {
            order_id: random(),
            scope: RedScope::Mission(mission),
            verbs: Vec::new(),
            rollback_candidate_plan_digest: None,
            reason: Text::lossy("a benchmark"),
        };
        let scope = home::genesis(&self.organism.organism_folder()).scope();
        let mut sentinel = self.caller.sentinel();
        let begun = Instant::now();
        let request = v1::RaiseRequest { order: Envelope::sign(scope, &self.key, &order).to_canonical() };
        self.caller.run(sentinel.raise(request)).unwrap();
        (order.scope, begun)
    }

    fn latched(&self) {
        let at = At::IndexKey(IndexKey::Latch(LatchNumber(self.ordered)).to_bytes());
        let nodes = self.agent.nodes();
        let receipt = nodes.receipt_for(at, RequiredSigners::Nodes, STEP_TIMEOUT);
        self.agent.run(receipt).unwrap();
    }
}

fn print_times(when: &str, what: &str, mut all: Vec<Duration>) {
    all.sort();
    if let (Some(middle), Some(worst)) = (all.get(all.len() / 2), all.last()) {
        let ms = |it: &Duration| it.as_secs_f64() * 1_000.0;
        println!("{:>9.1} ms  {:>9.1} ms worst  {when}: {what}", ms(middle), ms(worst));
    }
}
