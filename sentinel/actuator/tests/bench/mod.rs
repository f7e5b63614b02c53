//! Shared test helpers: an actuator with its disk, which can crash between any two effects.

#![allow(
    dead_code,
    unused_imports,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "a bench for tests: each file uses another part of it"
)]

pub use redlatch_kit::sentinel as world;

use std::collections::BTreeMap;

use redlatch_actuator::attempts::{
    AttemptEffect, AttemptSigner, ResumedAttempts, SafetyCommand, StopAttempts, StuckStop,
};
use redlatch_actuator::hold::{Hold, HoldEffect, RedChainPosition};
use redlatch_actuator::verify_red::RedVerifier;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;
use world::{ACTUATOR, SENTINEL, key, prove};

/// A verifier for an organism whose root has never acted.
pub fn verifier(scope: SignatureScope) -> RedVerifier {
    RedVerifier { scope, sentinel: key(SENTINEL).public_key(), former: Vec::new() }
}

/// A submitted command, with the fields that identify its answer.
#[derive(Debug, Clone)]
pub struct Submitted {
    pub latch: LatchNumber,
    pub attempt: Digest,
    pub command: SafetyCommand,
}

/// The pure parts of an actuator, with their disk. It records all output for the test.
pub struct Actuator {
    pub verifier: RedVerifier,
    /// The number of its key.
    pub key: u8,
    pub pin: Digest,
    /// The autonomy epoch that it knows when it starts.
    pub epoch: AutonomyEpoch,
    pub hold: Hold,
    pub attempts: StopAttempts,
    pub hold_disk: Option<Vec<u8>>,
    pub attempt_disk: BTreeMap<LatchNumber, Vec<u8>>,
    pub now: u64,
    pub submitted: Vec<Submitted>,
    /// Answers to the sentinel: the last stored RED.
    pub answers: Vec<RedChainPosition>,
    /// The latches whose events it needs. `None` stands for all live latches.
    pub asks: Vec<Option<LatchNumber>>,
    pub alarms: Vec<StuckStop>,
    /// How many effects are still carried out before the crash. `None` for no crash.
    pub effects_before_crash: Option<usize>,
    draws: u64,
}

fn signer(scope: SignatureScope, own: u8, pin: Digest) -> AttemptSigner {
    AttemptSigner { scope, key: key(own), pin }
}

impl Actuator {
    pub fn new(world: &world::World) -> Actuator {
        Actuator::with_key(world, ACTUATOR, Vec::new())
    }

    /// A new actuator with an empty disk, for the terms in force. `former` are the keys of earlier
    /// sentinels.
    pub fn with_key(world: &world::World, own: u8, former: Vec<PublicKey>) -> Actuator {
        let governance = world.governance();
        let verifier = RedVerifier { scope: world.scope(), sentinel: governance.roster.sentinel.key, former };
        let (pin, epoch) = (governance.roster.actuator.pin_digest(), governance.epoch.autonomy_epoch);
        let mut out = Vec::new();
        let signer = signer(verifier.scope, own, pin);
        let attempts = StopAttempts::open(signer, epoch, [], 0, &mut out).attempts;
        let mut actuator = Actuator {
            key: own,
            pin,
            epoch,
            hold: Hold::load(None, verifier.sentinel),
            verifier,
            attempts,
            hold_disk: None,
            attempt_disk: BTreeMap::new(),
            now: 0,
            submitted: Vec::new(),
            answers: Vec::new(),
            asks: Vec::new(),
            alarms: Vec::new(),
            effects_before_crash: None,
            draws: 0,
        };
        actuator.run_attempts(out);
        actuator
    }

    /// Whether the next effect is still carried out before the crash.
    fn lives(&mut self) -> bool {
        match &mut self.effects_before_crash {
            None => true,
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
        }
    }

    pub fn run_attempts(&mut self, out: Vec<AttemptEffect>) {
        for effect in out {
            if !self.lives() {
                return;
            }
            match effect {
                AttemptEffect::Persist(record) => {
                    let latch = record.latch.latch_epoch;
                    self.attempt_disk.insert(latch, record.to_canonical());
                }
                AttemptEffect::Forget(latch) => {
                    self.attempt_disk.remove(&latch);
                }
                AttemptEffect::Submit { latch, attempt, command } => {
                    self.submitted.push(Submitted { latch, attempt, command })
                }
                AttemptEffect::FetchEvents(latch) => self.asks.push(Some(latch)),
                AttemptEffect::FetchLiveLatches => self.asks.push(None),
                AttemptEffect::Alarm(alarm) => self.alarms.push(alarm),
            }
        }
    }

    pub fn run_hold(&mut self, out: Vec<HoldEffect>) {
        for effect in out {
            if !self.lives() {
                return;
            }
            match effect {
                HoldEffect::Persist(bytes) => self.hold_disk = Some(bytes),
                HoldEffect::Stored(seen) => self.answers.push(seen),
            }
        }
    }

    pub fn restart(&mut self) {
        self.effects_before_crash = None;
        self.submitted.clear();
        self.answers.clear();
        self.asks.clear();
        self.hold = Hold::load(self.hold_disk.as_deref(), self.verifier.sentinel);
        let mut out = Vec::new();
        let stored = self.attempt_disk.values().map(Vec::as_slice);
        let signer = signer(self.verifier.scope, self.key, self.pin);
        let ResumedAttempts { attempts, unreadable } =
            StopAttempts::open(signer, self.epoch, stored, self.now, &mut out);
        assert_eq!(unreadable, []);
        self.attempts = attempts;
        self.run_attempts(out);
    }

    pub fn red(&mut self, envelope: &Envelope, source: Option<&Intent>) {
        let red = self.verifier.red(envelope).unwrap();
        let mut out = Vec::new();
        self.hold.handle_red(&red, source, &mut out);
        self.run_hold(out);
    }

    /// Shows a proven event to HOLD and to the attempts. `source` is the frozen intent that the RED
    /// names.
    pub fn event(&mut self, event: &Event, source: Option<&Intent>) {
        let proven = prove(self.verifier.scope, event);
        let mut out = Vec::new();
        self.hold.handle_latch(&proven, &mut out);
        self.hold.handle_reset(&proven, &mut out);
        self.hold.handle_root_act(&proven, &mut out);
        self.run_hold(out);
        let mut out = Vec::new();
        let mut draw = draws(&mut self.draws);
        if matches!(event, Event::RedLatched { .. }) {
            let result = self.attempts.handle_latch(&proven, &self.verifier, source, self.now, &mut draw, &mut out);
            result.unwrap();
        } else {
            self.attempts.handle_event(&proven, self.now, &mut draw, &mut out);
        }
        drop(draw);
        self.run_attempts(out);
    }

    pub fn reply(&mut self, to: &Submitted, reply: &Result<Acceptance, Refusal>) {
        let mut out = Vec::new();
        let mut draw = draws(&mut self.draws);
        let (latch, attempt) = (to.latch, to.attempt);
        self.attempts.handle_reply(latch, attempt, reply, self.now, &mut draw, &mut out);
        drop(draw);
        self.run_attempts(out);
    }

    pub fn timeout(&mut self) {
        if let Some(due) = self.attempts.next_wakeup() {
            self.now = self.now.max(due);
            let mut out = Vec::new();
            self.attempts.handle_timeout(self.now, &mut out);
            self.run_attempts(out);
        }
    }

    pub fn holds(&self, scope: &RedScope) -> bool {
        self.hold.held().any(|h| h.scope == *scope || h.scope == RedScope::Everything)
    }
}

fn draws(serial: &mut u64) -> impl FnMut() -> Digest {
    move || {
        *serial += 1;
        Digest::of_parts(&[b"draw", &serial.to_be_bytes()])
    }
}

/// The latch that an event belongs to.
pub fn latch_of(event: &Event) -> Option<LatchNumber> {
    match event {
        Event::RedLatched { receipt, .. } => Some(receipt.latch_epoch),
        Event::SafetyIntentStored { attempt } => Some(attempt.latch_epoch),
        Event::SafetyPrepared { capability, .. } => Some(capability.latch_epoch),
        Event::LatchCommitting { latch, .. } | Event::SafetyTerminal { latch, .. } => Some(*latch),
        Event::SafetyCommitted { marker } => Some(marker.latch_epoch),
        Event::OutboxAcknowledged { latch, .. } => Some(*latch),
        _ => None,
    }
}
