//! Tests resets: when one gets a GREEN, how it ends a RED in force, and what happens if the cause
//! is still present.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::outbox::REDS_IN_FORCE_KEPT_MAX;
use redlatch_watch::rules::{Epochs, IntentLimit, Quota, RuleFinding, RuleOutcome, TripCondition, TripScope, Tripwire};
use redlatch_watch::verdict::{
    FreezeFacts, IntentJudge, JudgeEffect, JudgeSettings, JudgedIntent, JudgementStage, NoVerdictReason,
    TRIPPED_INTENTS_KEPT_MAX, TrippedIntent, VerdictIds,
};
use redlatch_watch::{JudgeRules, RedDemand};

use crate::world::*;

fn rules(when: Vec<TripCondition>) -> JudgeRules {
    let resource =
        |realm: &str, prefix: &str| ResourceScope { repository: id(realm), ref_prefix: Text::new(prefix).unwrap() };
    JudgeRules {
        limits: vec![IntentLimit::Allowed(vec![resource("repo", "refs/heads/"), resource("organism", "grounds")])],
        tripwires: vec![Tripwire { name: id("runaway"), when, scope: TripScope::Proposer, verbs: Vec::new() }],
        proof_age_ms_max: 60 * MINUTE,
    }
}

fn rules_allowing_changes() -> JudgeRules {
    let grants = ResourceScope { repository: id("organism"), ref_prefix: Text::lossy("grants") };
    JudgeRules { limits: vec![IntentLimit::Allowed(vec![grants])], ..rules_that_never_trip() }
}

fn rules_that_never_trip() -> JudgeRules {
    rules(Vec::new())
}

/// The journal, a sentinel and a judge. Both see every event in order.
struct Bench {
    world: World,
    sentinel: Sentinel,
    judge: IntentJudge,
    rules: JudgeRules,
    stored: BTreeMap<IntentDigest, Vec<u8>>,
    events_shown: usize,
    raised: Vec<RedDemand>,
    /// The epochs that the sentinel knows. `None` for those in force.
    known_epochs: Option<Epochs>,
}

impl Bench {
    fn new(rules: JudgeRules) -> Bench {
        let world = World::new();
        let judge = IntentJudge::open(identity(), rules.clone(), []).unwrap();
        let mut bench = Bench {
            sentinel: Sentinel::confirmed(world.scope()),
            events_shown: 0,
            judge,
            rules,
            world,
            stored: BTreeMap::new(),
            raised: Vec::new(),
            known_epochs: None,
        };
        bench.show_new_events();
        bench
    }
    fn epochs(&self) -> Epochs {
        let governance = self.world.governance();
        Epochs { constitution: governance.constitution.constitution_epoch, autonomy: governance.epoch.autonomy_epoch }
    }
    fn show_new_events(&mut self) {
        let news = self.world.events[self.events_shown..].to_vec();
        self.events_shown = self.world.events.len();
        for event in &news {
            self.sentinel.event(event);
            if matches!(event, Event::StopsReset { .. }) {
                let mut out = Vec::new();
                let (epochs, outbox_status) = (self.epochs(), self.sentinel.outbox.outbox_status());
                self.judge.handle_reset(epochs, outbox_status, &mut out);
                self.run(out);
            }
        }
    }
    fn run(&mut self, out: Vec<JudgeEffect>) {
        for effect in out {
            match effect {
                JudgeEffect::Persist(judgement) => {
                    let intent = judgement.intent_digest;
                    self.stored.insert(intent, judgement.to_canonical());
                }
                JudgeEffect::Raise(demand) => {
                    self.raised.push(demand.clone());
                    let fresh = self.world.unused_digest();
                    self.sentinel.red(demand.into_request(fresh, START));
                }
                _ => {}
            }
        }
    }
    fn restart(&mut self) {
        self.sentinel.restart();
        let stored = self.stored.values().map(Vec::as_slice);
        self.judge = IntentJudge::open(identity(), self.rules.clone(), stored).unwrap();
    }
    /// Latches the last RED of the sentinel. Its stop is not complete then.
    fn latch(&mut self) -> LatchNumber {
        let last = self.sentinel.outbox.entries().last().unwrap();
        let red = last.1.envelope.clone();
        let latch = self.world.latch(RawCommand::LatchRed(vec![red]));
        self.show_new_events();
        latch
    }
    /// Completes the stop of a latch, up to the acknowledgement.
    fn complete(&mut self, latch: LatchNumber) {
        self.world.stop(latch);
        self.show_new_events();
        let number = self.sentinel.outbox.entries().last().unwrap().0;
        let ack = self.world.ack(latch, number.0);
        self.world.ok(ack);
        self.show_new_events();
    }
    /// Raises a RED and completes its stop. Returns its stop number, which is the same as that of the
    /// latch.
    fn stop(&mut self, scope: RedScope) -> u64 {
        let n = self.sentinel.outbox.last_red().number.0;
        self.sentinel.red(request(n, scope));
        let latch = self.latch();
        self.complete(latch);
        latch.0
    }
    fn ask(&mut self, digest: IntentDigest) -> (Result<VerdictKind, NoVerdictReason>, Vec<RuleFinding>) {
        let event = self
            .world
            .events
            .iter()
            .find(|event| matches!(event, Event::Frozen { digest: frozen, .. } if *frozen == digest));
        let freeze = prove(self.world.scope(), event.unwrap());
        let fresh = VerdictIds { verdict_id: self.world.unused_digest(), nonce: self.world.unused_digest() };
        let facts = FreezeFacts {
            freeze: &freeze,
            proven_at: self.world.now(),
            state_time: self.world.now(),
            epochs: self.known_epochs.unwrap_or_else(|| self.epochs()),
            may_lack_reset: false,
            evidence_held: &BTreeSet::new(),
            other_findings: &[],
            signal_triggers: &[],
        };
        let mut out = Vec::new();
        let outbox_status = self.sentinel.outbox.outbox_status();
        let findings = self.judge.handle_intent(&facts, outbox_status, fresh, &mut out);
        let verdict = match out.last() {
            Some(JudgeEffect::Sign(signed)) => Ok(signed.verdict),
            Some(JudgeEffect::NoVerdict(silence)) => Err(silence.clone()),
            other => panic!("{other:?}"),
        };
        self.run(out);
        (verdict, findings)
    }
    fn verdict_on(&mut self, digest: IntentDigest) -> Result<VerdictKind, NoVerdictReason> {
        self.ask(digest).0
    }
    /// The verdict on a reset that is proposed now.
    fn reset(&mut self, grounds: &[u64]) -> Result<VerdictKind, NoVerdictReason> {
        let intent = self.world.freeze_change(reset(grounds, "repaired"));
        self.verdict_on(intent)
    }
    fn make_reset(&mut self, grounds: &[u64]) {
        self.world.make_change(reset(grounds, "repaired"));
        self.show_new_events();
    }
}

fn identity() -> JudgeSettings {
    JudgeSettings { pin: Digest::ZERO, verdict_ttl_ms: 5 * MINUTE }
}

fn reset(grounds: &[u64], cause: &str) -> ActionPayload {
    ActionPayload::ResetFrozen(ResetPayload {
        grounds: grounds.iter().map(|n| StopNumber(*n)).collect(),
        cause: Text::new(cause).unwrap(),
    })
}

#[test]
fn a_reset_waits_until_the_stops_on_its_grounds_are_complete() {
    let mut bench = Bench::new(rules_that_never_trip());
    bench.sentinel.red(request(1, subject("agent")));
    let latch = bench.latch();
    let early = bench.reset(&[1]);
    assert!(matches!(early, Err(NoVerdictReason::CannotJudge(_))), "{early:?}");
    bench.world.stop(latch);
    bench.show_new_events();
    // The stop is complete, but the journal does not have the acknowledgement yet.
    let early = bench.reset(&[1]);
    assert!(matches!(early, Err(NoVerdictReason::CannotJudge(_))), "{early:?}");
    let ack = bench.world.ack(latch, 1);
    bench.world.ok(ack);
    bench.show_new_events();
    let intent = bench.world.freeze_change(reset(&[1], "  "));
    assert_eq!(bench.verdict_on(intent), Ok(VerdictKind::Withheld));
    assert_eq!(bench.reset(&[1]), Ok(VerdictKind::Green));
    bench.restart();
    bench.sentinel.remembered(redlatch_watch::outbox::RememberingParty::Actuator, bench.sentinel.outbox.last_red());
    bench.sentinel.remembered(redlatch_watch::outbox::RememberingParty::Journal, bench.sentinel.outbox.last_red());
    assert_eq!(bench.reset(&[1]), Ok(VerdictKind::Green));
}

#[test]
fn only_reds_that_a_reset_does_not_name_withhold_it() {
    let mut bench = Bench::new(rules_that_never_trip());
    let everything = bench.stop(RedScope::Everything);
    let landing = bench.world.freeze_landing(MAIN, 0, 7);
    assert_eq!(bench.verdict_on(landing), Ok(VerdictKind::Withheld));
    assert_eq!(bench.reset(&[everything]), Ok(VerdictKind::Green));
    // The journal checks stops that the sentinel does not know.
    assert_eq!(bench.reset(&[everything, 99]), Ok(VerdictKind::Green));
    let proposer = bench.stop(subject("governor"));
    assert_eq!(bench.reset(&[everything]), Ok(VerdictKind::Withheld));
    assert_eq!(bench.reset(&[proposer]), Ok(VerdictKind::Withheld));
    assert_eq!(bench.reset(&[everything, proposer]), Ok(VerdictKind::Green));
    // A RED without a latch has no stop number, so no reset can name it.
    bench.sentinel.red(request(7, subject("governor")));
    assert_eq!(bench.reset(&[everything, proposer]), Ok(VerdictKind::Withheld));
}

#[test]
fn gives_no_verdict_if_the_covering_red_may_have_been_reset() {
    let mut bench = Bench::new(rules_allowing_changes());
    bench.stop(subject("governor"));
    let known = bench.epochs();
    bench.world.make_change(reset(&[1], "repaired"));
    let change = GrantPayload::Revoke(bench.world.grant("other"));
    let change = ActionPayload::GrantChange(Box::new(change));
    let intent = bench.world.freeze_change(change);
    bench.known_epochs = Some(known);
    let early = bench.verdict_on(intent);
    assert!(matches!(early, Err(NoVerdictReason::CannotJudge(_))), "{early:?}");
    bench.known_epochs = None;
    bench.show_new_events();
    assert_eq!(bench.verdict_on(intent), Ok(VerdictKind::Green));
}

#[test]
fn a_reset_must_satisfy_the_configured_limits() {
    let mut bench =
        Bench::new(JudgeRules { limits: vec![IntentLimit::Allowed(Vec::new())], ..rules_that_never_trip() });
    let ground = bench.stop(RedScope::Everything);
    let intent = bench.world.freeze_change(reset(&[ground], "repaired"));
    let (verdict, findings) = bench.ask(intent);
    assert_eq!(verdict, Ok(VerdictKind::Withheld));
    let reset_finding = findings.iter().find(|it| it.rule.as_str() == "reset");
    assert_eq!(reset_finding.unwrap().outcome, RuleOutcome::Satisfied);
}

#[test]
fn only_the_proven_reset_of_its_ground_ends_a_standing_red() {
    let mut bench = Bench::new(rules_that_never_trip());
    let (agent, other) = (subject("agent"), subject("other"));
    bench.stop(agent.clone());
    bench.stop(other.clone());
    let reset_of = |ground: u64| Event::StopsReset { stops: vec![StopNumber(ground)] };
    // A minority of the nodes proves nothing. Neither do the nodes of another organism.
    let minority = receipt(bench.world.scope(), &reset_of(1), &[1]);
    let policy = policy(bench.world.scope());
    assert!(ProvenEvent::of(&minority, &policy).is_err());
    let mut elsewhere = bench.world.scope();
    elsewhere.organism_id = OrganismId(digest("other"));
    let foreign = receipt(elsewhere, &reset_of(1), &[1, 2]);
    assert!(ProvenEvent::of(&foreign, &policy).is_err());
    bench.sentinel.event(&reset_of(3));
    assert_eq!(bench.sentinel.scopes_in_force(), [agent.clone(), other.clone()]);
    bench.make_reset(&[1]);
    assert_eq!(bench.sentinel.scopes_in_force(), std::slice::from_ref(&other));
    bench.restart();
    assert_eq!(bench.sentinel.scopes_in_force(), std::slice::from_ref(&other));
    // A new RED on the same subject has another stop number, so the old receipt does not end it.
    bench.stop(agent.clone());
    bench.sentinel.event(&reset_of(1));
    assert_eq!(bench.sentinel.scopes_in_force(), [other, agent]);
}

#[test]
fn an_exceeded_rate_withholds_the_reset_and_trips_after_it() {
    let window_ms = 10 * MINUTE;
    let more_than = Quota { intents_max: 2, window_ms };
    let mut bench = Bench::new(rules(vec![TripCondition::MoreThan(more_than)]));
    let exceed_rate = |bench: &mut Bench, round: u8| {
        for n in 0..3 {
            let reference = format!("refs/heads/{round}-{n}");
            let intent = bench.world.unaware_of_stops(|it| it.freeze_landing(&reference, 0, 7));
            #[expect(clippy::let_underscore_must_use, reason = "only the effect on the judge is tested")]
            let _ = bench.verdict_on(intent);
        }
    };
    exceed_rate(&mut bench, 1);
    assert_eq!(bench.raised.len(), 1);
    let latch = bench.latch();
    bench.complete(latch);
    bench.restart();
    for memory in
        [redlatch_watch::outbox::RememberingParty::Actuator, redlatch_watch::outbox::RememberingParty::Journal]
    {
        let head = bench.sentinel.outbox.last_red();
        bench.sentinel.remembered(memory, head);
    }
    assert_eq!(bench.reset(&[1]), Ok(VerdictKind::Withheld), "still exceeded");
    bench.world.tick(START + 2 * window_ms);
    assert_eq!(bench.reset(&[1]), Ok(VerdictKind::Green), "back in bounds");
    // Between the GREEN and the reset the subject exceeds the rate again. No RED follows, because
    // one is still in force.
    exceed_rate(&mut bench, 2);
    assert_eq!(bench.raised.len(), 1);
    bench.make_reset(&[1]);
    assert_eq!(bench.raised.len(), 2, "the rule trips again by itself");
    assert_eq!(bench.sentinel.scopes_in_force(), [subject("agent")]);
}

#[test]
fn a_tripped_combination_ends_with_its_intent() {
    let main = TripCondition::Action(ActionClass::Land);
    let mut bench = Bench::new(rules(vec![main]));
    let intent = bench.world.freeze_landing(MAIN, 0, 7);
    assert_eq!(bench.verdict_on(intent), Err(NoVerdictReason::Red));
    let latch = bench.latch();
    bench.complete(latch);
    // The stop has raised the epoch, which fences the intent.
    assert_eq!(bench.reset(&[1]), Ok(VerdictKind::Green));
    let again = bench.world.unaware_of_stops(|it| it.freeze_landing(MAIN, 0, 8));
    assert_eq!(bench.verdict_on(again), Ok(VerdictKind::Withheld), "a RED stands");
    let (verdict, findings) = {
        let intent = bench.world.freeze_change(reset(&[1], "repaired"));
        bench.ask(intent)
    };
    assert_eq!(verdict, Ok(VerdictKind::Withheld));
    let text = &findings.last().unwrap().text;
    assert!(text.as_str().contains("tripwire runaway"), "{text}");
    // The rule does not withhold the reset of another subject's RED.
    let other = bench.stop(subject("other"));
    let named = bench.world.freeze_change(reset(&[other], "repaired"));
    let (_, findings) = bench.ask(named);
    assert_eq!(findings.last().unwrap().outcome, RuleOutcome::Satisfied);
}

#[test]
fn gives_no_verdict_on_a_reset_if_a_trip_was_not_kept() {
    let main = TripCondition::Action(ActionClass::Land);
    let mut bench = Bench::new(rules(vec![main]));
    let first = bench.world.freeze_landing(MAIN, 0, 7);
    let (proposer, intent) = {
        let intent = bench.world.intent(first);
        (intent.proposer_subject_id.clone(), Box::new(intent))
    };
    for n in 0..TRIPPED_INTENTS_KEPT_MAX as u64 {
        let judgement = JudgedIntent {
            intent_digest: IntentDigest(Digest::of(&n.to_be_bytes())),
            proposer: proposer.clone(),
            frozen_at: START,
            forget_at: START + 30 * MINUTE,
            stage: JudgementStage::Judged,
            withheld: Vec::new(),
            tripped: Some(TrippedIntent::Kept(intent.clone())),
        };
        bench.stored.insert(judgement.intent_digest, judgement.to_canonical());
    }
    bench.restart();
    #[expect(clippy::let_underscore_must_use, reason = "only the effect on the judge is tested")]
    let _ = bench.verdict_on(first);
    let kept = JudgedIntent::from_canonical(&bench.stored[&first]).unwrap();
    assert_eq!(kept.tripped, Some(TrippedIntent::NotKept));
    // The judge knows the intent now. There is still no room for its bytes.
    #[expect(clippy::let_underscore_must_use, reason = "only the effect on the judge is tested")]
    let _ = bench.verdict_on(first);
    let again = JudgedIntent::from_canonical(&bench.stored[&first]).unwrap();
    assert_eq!(again.tripped, Some(TrippedIntent::NotKept));
    let latch = bench.latch();
    bench.complete(latch);
    bench.restart();
    let verdict = bench.reset(&[1]);
    assert!(matches!(verdict, Err(NoVerdictReason::CannotJudge(_))), "{verdict:?}");
}

#[test]
fn no_reset_ends_a_red_that_replaced_others_for_lack_of_room() {
    let mut bench = Bench::new(rules_that_never_trip());
    for n in 0..=REDS_IN_FORCE_KEPT_MAX {
        bench.stop(subject(&format!("s{n}")));
    }
    assert_eq!(bench.sentinel.scopes_in_force().len(), REDS_IN_FORCE_KEPT_MAX);
    let all = (1..=REDS_IN_FORCE_KEPT_MAX as u64 + 1).map(StopNumber);
    bench.sentinel.event(&Event::StopsReset { stops: all.collect() });
    assert_eq!(bench.sentinel.scopes_in_force(), [RedScope::Everything]);
}

#[derive(Debug, Clone)]
enum JudgeEvent {
    Red(u8),
    Reset(u8),
    Restart,
    Replay,
}

fn step() -> impl Strategy<Value = JudgeEvent> {
    prop_oneof![
        4 => (0..4u8).prop_map(JudgeEvent::Red),
        3 => (0..4u8).prop_map(JudgeEvent::Reset),
        1 => Just(JudgeEvent::Restart),
        1 => Just(JudgeEvent::Replay),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    /// The REDs in force are exactly the latched ones without a reset, after any repeats and
    /// restarts.
    #[test]
    fn standing_reds_match_the_journals_grounds(steps in prop::collection::vec(step(), 1..14)) {
        let mut bench = Bench::new(rules_that_never_trip());
        for step in steps {
            match step {
                JudgeEvent::Red(who) => {
                    bench.stop(subject(&format!("s{who}")));
                }
                JudgeEvent::Reset(who) => {
                    let scope = subject(&format!("s{who}"));
                    let grounds = bench.world.state.authority.stops.clone();
                    let named: Vec<u64> = grounds
                        .iter()
                        .filter(|(_, ground)| ground.scopes.contains(&scope))
                        .map(|(number, _)| number.0)
                        .collect();
                    if !named.is_empty() {
                        bench.make_reset(&named);
                    }
                }
                JudgeEvent::Restart => bench.restart(),
                JudgeEvent::Replay => bench.events_shown = 0,
            }
            bench.show_new_events();
            let grounds = &bench.world.state.authority.stops;
            let mut live: Vec<RedScope> = grounds.values().flat_map(|g| g.scopes.clone()).collect();
            let mut standing = bench.sentinel.scopes_in_force();
            live.sort();
            standing.sort();
            prop_assert_eq!(standing, live);
        }
    }
}
