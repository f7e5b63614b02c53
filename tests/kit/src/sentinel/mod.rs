//! Shared test helpers: the journal's test world, receipts for its events, and an outbox with a
//! disk.

#![allow(
    dead_code,
    unused_imports,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::cast_possible_truncation,
    reason = "a world for tests: each file uses another part of it"
)]

pub mod recovery;

pub use crate::journal;

use std::cell::RefCell;
use std::collections::BTreeMap;

use redlatch_types::checkpoint::{Checkpoint, DeploymentStage, Origin};
use redlatch_types::event::Event;
use redlatch_types::in_force::HistoryStart;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::merkle::leaf_hash;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::policy::{NodeKeys, Policy};
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::outbox::{
    OtherEntries, OtherParties, Outbox, OutboxDamage, OutboxEffect, OutboxPosition, OutboxRecords, OutboxState,
    OutboxWrite, OutboxWriter, RedDelivery, RedRequest, RememberingParty, StoredEntry,
};

pub use journal::{ACTUATOR, AGENT, GATE, MAIN, MINUTE, SENTINEL, START, World, approvals, digest, id, key};

pub fn origin(scope: SignatureScope) -> Origin {
    Origin { stage: DeploymentStage::Development, organism: scope.organism_id, history: 0 }
}

pub fn policy(scope: SignatureScope) -> Policy {
    let keys = |n: u8| NodeKeys {
        label: format!("n{n}"),
        log: key(100 + n).public_key(),
        cosigner: key(110 + n).public_key(),
    };
    let nodes: Vec<_> = (1..=3).map(keys).collect();
    Policy::of_roster(&origin(scope), &nodes, &[]).unwrap()
}

/// A receipt in a tree with only this leaf, cosigned by `nodes`.
pub fn receipt(scope: SignatureScope, event: &Event, nodes: &[u8]) -> Receipt {
    let leaf = event.to_canonical();
    let head = head(scope, 1, leaf_hash(&leaf), nodes);
    Receipt { leaf, proof: TlogProof { index: 0, hashes: Vec::new(), tree_head: head } }
}

/// A head, cosigned by `nodes`.
pub fn head(scope: SignatureScope, size: u64, root: Digest, nodes: &[u8]) -> Note {
    let origin = origin(scope);
    let text = Checkpoint { origin, size, root }.to_string();
    // The first node is also the log.
    let log = key(100 + nodes.first().copied().unwrap_or(1));
    let line = SignatureLine::by_log(origin.log_name(), &log, &text);
    let mut head = Note::new(text.clone(), line).unwrap();
    for n in nodes {
        let name = origin.cosigner_name(&format!("n{n}")).unwrap();
        let line = SignatureLine::by_cosigner(name, &key(110 + n), &text, 1_800_000_000);
        head.add(line.unwrap()).unwrap();
    }
    head
}

thread_local! {
    /// Caches proven events, because tests show the same event many times.
    static PROVEN: RefCell<BTreeMap<Digest, ProvenEvent>> = const { RefCell::new(BTreeMap::new()) };
}

pub fn prove(scope: SignatureScope, event: &Event) -> ProvenEvent {
    let key = Digest::of_parts(&[&scope.to_canonical(), &event.to_canonical()]);
    let prove = || ProvenEvent::of(&receipt(scope, event, &[1, 2]), &policy(scope)).unwrap();
    PROVEN.with_borrow_mut(|proven| proven.entry(key).or_insert_with(prove).clone())
}

pub fn writer(scope: SignatureScope) -> OutboxWriter {
    OutboxWriter { scope, key: key(SENTINEL), nodes: (1..=3).map(NodeId).collect(), others: OtherParties::default() }
}

pub fn request(n: u64, scope: RedScope) -> RedRequest {
    RedRequest {
        verdict_id: Digest::of(&n.to_be_bytes()),
        scope,
        verbs: Vec::new(),
        rollback_plan: None,
        source: None,
        proposer: None,
        reason: Text::lossy(&format!("because of {n}")),
        issued_at: START,
    }
}

pub fn with_verbs(mut red: RedRequest, verbs: &[NegativeVerb]) -> RedRequest {
    red.verbs = verbs.to_vec();
    red
}

pub fn subject(name: &str) -> RedScope {
    RedScope::Subject(id(name))
}

/// The sentinel's disk: exactly what was persisted, in order. Each write must expect the right
/// generation.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    pub state: Option<OutboxState>,
    pub entries: BTreeMap<OutboxEpoch, StoredEntry>,
}

impl Disk {
    pub fn write(&mut self, write: &OutboxWrite) {
        let stored = self.state.as_ref().map(|s| s.generation);
        assert_eq!(stored, write.expected_generation, "another writer");
        if write.other_entries == OtherEntries::Delete {
            self.entries.clear();
        }
        self.state = Some(write.state.clone());
        self.entries.extend(write.put.clone());
        for number in &write.delete {
            self.entries.remove(number);
        }
    }
    pub fn found(&self) -> OutboxRecords {
        OutboxRecords {
            state: self.state.as_ref().map(Canonical::to_canonical),
            entries: self.entries.values().map(Canonical::to_canonical).collect(),
        }
    }
}

/// A sentinel's outbox with its disk.
pub struct Sentinel {
    pub scope: SignatureScope,
    pub others: OtherParties,
    pub outbox: Outbox,
    pub disk: Disk,
    pub now: u64,
    pub alarms: Vec<OutboxDamage>,
}

impl Sentinel {
    pub fn new(scope: SignatureScope) -> Sentinel {
        Sentinel::known_to(OtherParties::default(), scope)
    }

    /// A sentinel whose outbox other parties remember too, besides journal and actuator.
    pub fn known_to(others: OtherParties, scope: SignatureScope) -> Sentinel {
        let mut out = Vec::new();
        let writer = OutboxWriter { others: others.clone(), ..writer(scope) };
        let outbox = Outbox::first(writer, &mut out);
        let mut sentinel = Sentinel { scope, others, outbox, disk: Disk::default(), now: 0, alarms: Vec::new() };
        sentinel.run(out);
        sentinel
    }

    /// A sentinel that may state a GREEN: journal and actuator have answered that they remember
    /// nothing.
    pub fn confirmed(scope: SignatureScope) -> Sentinel {
        let mut sentinel = Sentinel::new(scope);
        for memory in [RememberingParty::Journal, RememberingParty::Actuator] {
            sentinel.remembered(memory, OutboxPosition::ZERO);
        }
        sentinel
    }

    /// Carries out effects. Returns the deliveries, which the test may lose or repeat.
    pub fn run(&mut self, out: Vec<OutboxEffect>) -> Vec<RedDelivery> {
        let mut deliveries = Vec::new();
        for effect in out {
            match effect {
                OutboxEffect::Persist(write) => {
                    assert!(deliveries.is_empty(), "a write must come before all deliveries");
                    self.disk.write(&write);
                }
                OutboxEffect::Deliver(delivery) => deliveries.push(delivery),
                OutboxEffect::Alarm(damage) => self.alarms.push(damage),
            }
        }
        self.outbox.check();
        deliveries
    }

    /// Raises a RED. Returns its number and its deliveries.
    pub fn red(&mut self, red: RedRequest) -> (OutboxEpoch, Vec<RedDelivery>) {
        let mut out = Vec::new();
        let numbers = self.outbox.handle_reds(vec![red], self.now, &mut out);
        (numbers[0], self.run(out))
    }
    /// Tells the outbox which RED a party remembers.
    pub fn remembered(&mut self, memory: RememberingParty, head: OutboxPosition) -> Vec<RedDelivery> {
        let mut out = Vec::new();
        self.outbox.handle_remembered(memory, head, self.now, &mut out);
        self.run(out)
    }
    /// Shows a proven event of the journal.
    pub fn event(&mut self, event: &Event) -> Vec<RedDelivery> {
        let mut out = Vec::new();
        let proven = prove(self.scope, event);
        self.outbox.handle_event(&proven, self.now, &mut out);
        self.run(out)
    }
    pub fn timeout(&mut self, now: u64) -> Vec<RedDelivery> {
        self.now = now;
        let mut out = Vec::new();
        self.outbox.handle_timeout(now, &mut out);
        self.run(out)
    }
    /// The scopes of all REDs in force.
    pub fn scopes_in_force(&self) -> Vec<RedScope> {
        let reds = self.outbox.outbox_status().reds_in_force.iter();
        reds.map(|it| it.scope.clone()).collect()
    }
    pub fn restart(&mut self) -> Vec<RedDelivery> {
        let mut out = Vec::new();
        let writer = OutboxWriter { others: self.others.clone(), ..writer(self.scope) };
        self.outbox = Outbox::open(writer, &self.disk.found(), self.now, &mut out).unwrap();
        self.run(out)
    }
    /// Restarts the sentinel after the journal has begun a new history.
    pub fn enter_history(&mut self, scope: SignatureScope, start: &HistoryStart) -> Vec<RedDelivery> {
        self.scope = scope;
        self.restart();
        let mut out = Vec::new();
        self.outbox.enter_history(start, self.now, &mut out);
        self.run(out)
    }
    /// Raises a RED and crashes after the first `kept` effects. Returns the RED's number if it was
    /// stored.
    pub fn red_then_crash(&mut self, red: RedRequest, kept: usize) -> Option<OutboxEpoch> {
        let mut out = Vec::new();
        let numbers = self.outbox.handle_reds(vec![red], self.now, &mut out);
        out.truncate(kept);
        let persisted = kept > 0;
        for effect in out {
            if let OutboxEffect::Persist(write) = effect {
                self.disk.write(&write);
            }
        }
        self.restart();
        persisted.then(|| numbers[0])
    }
}
