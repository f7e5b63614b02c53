//! Tests that the intents of one subject raise the autonomy epoch only once.

use std::collections::BTreeSet;

use redlatch_types::event::Event;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::rules::{Epochs, TripCondition, TripScope, Tripwire};
use redlatch_watch::verdict::{FreezeFacts, IntentJudge, JudgeEffect, JudgeSettings, VerdictIds};
use redlatch_watch::{JudgeRules, RedDemand};

use crate::world::*;

fn tripwire(scope: TripScope, verb: NegativeVerb) -> Tripwire {
    Tripwire { name: id("no-landing"), when: vec![TripCondition::Action(ActionClass::Land)], scope, verbs: vec![verb] }
}

struct Bench {
    world: World,
    sentinel: Sentinel,
    judge: IntentJudge,
    serial: u8,
}

impl Bench {
    fn new(tripwires: Vec<Tripwire>) -> Bench {
        let world = World::new();
        let identity = JudgeSettings { pin: Digest::ZERO, verdict_ttl_ms: MINUTE };
        let rules = JudgeRules { limits: Vec::new(), tripwires, proof_age_ms_max: 60 * MINUTE };
        Bench {
            sentinel: Sentinel::confirmed(world.scope()),
            judge: IntentJudge::open(identity, rules, []).unwrap(),
            world,
            serial: 0,
        }
    }
    /// Freezes a landing of `agent` in this mission and judges it. Returns the REDs that were
    /// raised.
    fn trip(&mut self, agent: (&str, u8), mission: &str) -> Vec<RedDemand> {
        self.serial += 1;
        let reference = format!("refs/heads/{}", self.serial);
        let proposal = self.world.proposal(agent.0, &reference, 0, 7);
        let command = self.world.freeze_command(agent.1, agent.0, &proposal);
        self.world.ok(command);
        let mut frozen = self.world.events.iter().rfind(|it| matches!(it, Event::Frozen { .. })).unwrap().clone();
        // The judge reads only the leaf, so the journal needs no such mission.
        if let Event::Frozen { digest, intent, .. } = &mut frozen {
            intent.mission_id = Some(id(mission));
            *digest = intent.digest();
        }
        let freeze = prove(self.world.scope(), &frozen);
        let governance = self.world.governance();
        let facts = FreezeFacts {
            freeze: &freeze,
            proven_at: self.world.now(),
            state_time: self.world.now(),
            epochs: Epochs {
                constitution: governance.constitution.constitution_epoch,
                autonomy: governance.epoch.autonomy_epoch,
            },
            may_lack_reset: false,
            evidence_held: &BTreeSet::new(),
            other_findings: &[],
            signal_triggers: &[],
        };
        let fresh = VerdictIds { verdict_id: self.world.unused_digest(), nonce: self.world.unused_digest() };
        let mut out = Vec::new();
        let outbox_status = self.sentinel.outbox.outbox_status();
        self.judge.handle_intent(&facts, outbox_status, fresh, &mut out);
        let mut demands = Vec::new();
        for effect in out {
            if let JudgeEffect::Raise(demand) = effect {
                let id = self.world.unused_digest();
                self.sentinel.red(demand.clone().into_request(id, START));
                demands.push(demand);
            }
        }
        demands
    }
}

const AGENT_KEY: (&str, u8) = ("agent", AGENT);
const OTHER_AGENT_KEY: (&str, u8) = ("other", journal::OTHER_AGENT);

#[test]
fn a_subject_is_stopped_once_however_often_it_trips() {
    for scope in [TripScope::Intent, TripScope::Proposer] {
        let mut bench = Bench::new(vec![tripwire(scope, NegativeVerb::Revoke)]);
        assert_eq!(bench.trip(AGENT_KEY, "m1").len(), 1);
        for n in 0..5 {
            assert_eq!(bench.trip(AGENT_KEY, &format!("m{n}")), [], "{scope:?}");
        }
        // Another subject gets a RED of its own.
        assert_eq!(bench.trip(OTHER_AGENT_KEY, "m1").len(), 1);
        assert_eq!(bench.sentinel.scopes_in_force().len(), 2);
    }
}

#[test]
fn stops_the_subject_when_its_second_mission_trips() {
    let mut bench = Bench::new(vec![tripwire(TripScope::Mission, NegativeVerb::Revoke)]);
    bench.trip(AGENT_KEY, "m1");
    for n in 2..9 {
        bench.trip(AGENT_KEY, &format!("m{n}"));
    }
    let mission = RedScope::Mission(id("m1"));
    assert_eq!(bench.sentinel.scopes_in_force(), [mission, subject("agent")]);
}

#[test]
fn merges_rules_that_trip_together_on_one_subject() {
    let mut bench = Bench::new(vec![
        tripwire(TripScope::Mission, NegativeVerb::Revoke),
        tripwire(TripScope::Proposer, NegativeVerb::AbortPrepare),
    ]);
    let demands = bench.trip(AGENT_KEY, "m1");
    assert_eq!(demands.len(), 1);
    assert_eq!(demands[0].scope, subject("agent"));
    let both = [NegativeVerb::Revoke, NegativeVerb::AbortPrepare];
    assert_eq!(demands[0].verbs, both);
}

#[test]
fn merged_reds_do_not_widen_a_rollback() {
    // Merged REDs do not widen a rollback: neither two new ones, nor a new one and one in force.
    let mut bench = Bench::new(vec![
        tripwire(TripScope::Proposer, NegativeVerb::Revoke),
        tripwire(TripScope::Intent, NegativeVerb::Rollback),
    ]);
    let demands = bench.trip(AGENT_KEY, "m1");
    let verbs = |demands: &[RedDemand]| {
        let demands = demands.iter();
        demands.map(|it| (it.scope.clone(), it.verbs.clone())).collect::<Vec<_>>()
    };
    let revoked = (subject("agent"), vec![NegativeVerb::Revoke]);
    assert_eq!(verbs(&demands), [revoked]);

    let mut bench = Bench::new(vec![tripwire(TripScope::Mission, NegativeVerb::Rollback)]);
    let mission = RedScope::Mission(id("m1"));
    let first = verbs(&bench.trip(AGENT_KEY, "m1"));
    assert_eq!(first, [(mission, vec![NegativeVerb::Rollback])]);
    assert_eq!(verbs(&bench.trip(AGENT_KEY, "m2")), [(subject("agent"), vec![])]);
}

#[test]
fn a_wider_stop_is_raised_although_the_subject_is_frozen() {
    let mut bench = Bench::new(vec![
        tripwire(TripScope::Intent, NegativeVerb::Revoke),
        tripwire(TripScope::ActionClass, NegativeVerb::Revoke),
    ]);
    assert_eq!(bench.trip(AGENT_KEY, "m1").len(), 2);
    assert_eq!(bench.trip(AGENT_KEY, "m2"), []);
}
