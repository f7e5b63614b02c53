//! Tests rules and verdicts: the answer to each frozen intent, and what the judge remembers.

use std::collections::BTreeSet;

use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::outbox::{OutboxHealth, OutboxStatus, RedInForce};
use redlatch_watch::rules::{
    AllowedOrAdded, Epochs, IntentLimit, Quota, RuleOutcome, TripCondition, TripScope, Tripwire,
};
use redlatch_watch::verdict::{
    FreezeFacts, IntentJudge, JudgeEffect, JudgeSettings, JudgementStage, NoVerdictReason, VerdictIds,
};
use redlatch_watch::{JudgeRules, RedDemand};

use crate::world::{self, *};

const SOUND_OUTBOX: OutboxStatus<'static> = OutboxStatus { health: OutboxHealth::Healthy, reds_in_force: &[] };

fn refs(prefix: &str) -> ResourceScope {
    ResourceScope { repository: id("repo"), ref_prefix: Text::new(prefix).unwrap() }
}

fn rules() -> JudgeRules {
    JudgeRules {
        limits: vec![
            IntentLimit::Allowed(vec![refs("refs/heads/")]),
            IntentLimit::Forbidden(vec![refs("refs/heads/release/")]),
            IntentLimit::Evidence(1),
            IntentLimit::Risk(RiskClass::Medium),
        ],
        tripwires: Vec::new(),
        proof_age_ms_max: MINUTE,
    }
}

fn quota(intents_max: usize) -> Quota {
    Quota { intents_max, window_ms: 10 * MINUTE }
}

/// The journal, a judge, and the judge's store.
struct Bench {
    world: World,
    judge: IntentJudge,
    stored: std::collections::BTreeMap<IntentDigest, Vec<u8>>,
    /// The evidence that the sentinel holds.
    evidence: BTreeSet<Digest>,
}

impl Bench {
    fn new(rules: JudgeRules) -> Bench {
        let world = World::new();
        let governance = world.state.authority.governance.as_ref().unwrap();
        let identity = JudgeSettings { pin: governance.roster.sentinel.pin_digest(), verdict_ttl_ms: 5 * MINUTE };
        Bench {
            judge: IntentJudge::open(identity, rules, []).unwrap(),
            world,
            stored: Default::default(),
            evidence: BTreeSet::from([digest("gate receipt")]),
        }
    }
    fn freeze(&mut self, reference: &str) -> ProvenEvent {
        self.world.freeze_landing(reference, 0, 7);
        self.proven("frozen")
    }
    fn proven(&self, word: &str) -> ProvenEvent {
        let found = self.world.events.iter().rev().find(|e| e.word() == word);
        prove(self.world.scope(), found.unwrap())
    }
    fn epochs(&self) -> Epochs {
        let governance = self.world.state.authority.governance.as_ref().unwrap();
        Epochs { constitution: governance.constitution.constitution_epoch, autonomy: governance.epoch.autonomy_epoch }
    }
    fn ask_with(&mut self, freeze: &ProvenEvent, outbox_status: OutboxStatus<'_>) -> Vec<JudgeEffect> {
        let fresh = VerdictIds { verdict_id: self.world.unused_digest(), nonce: self.world.unused_digest() };
        let facts = FreezeFacts {
            freeze,
            // The clocks of the nodes may be ahead of state time.
            proven_at: self.world.now() + 1_500,
            state_time: self.world.now(),
            epochs: self.epochs(),
            may_lack_reset: false,
            evidence_held: &self.evidence,
            other_findings: &[],
            signal_triggers: &[],
        };
        let mut out = Vec::new();
        self.judge.handle_intent(&facts, outbox_status, fresh, &mut out);
        for effect in &out {
            match effect {
                JudgeEffect::Persist(j) => {
                    self.stored.insert(j.intent_digest, j.to_canonical());
                }
                JudgeEffect::Forget(intent) => {
                    self.stored.remove(intent);
                }
                _ => {}
            }
        }
        out
    }
    fn ask(&mut self, freeze: &ProvenEvent) -> Vec<JudgeEffect> {
        self.ask_with(freeze, SOUND_OUTBOX)
    }
    /// The final verdict, or why there is none.
    fn answer(&mut self, freeze: &ProvenEvent) -> Result<VerdictKind, NoVerdictReason> {
        answer(&self.ask(freeze))
    }
    fn restart(&mut self, rules: JudgeRules) {
        let governance = self.world.state.authority.governance.as_ref().unwrap();
        let identity = JudgeSettings { pin: governance.roster.sentinel.pin_digest(), verdict_ttl_ms: 5 * MINUTE };
        let stored = self.stored.values().map(Vec::as_slice);
        self.judge = IntentJudge::open(identity, rules, stored).unwrap();
    }
}

fn standing_red(scope: RedScope) -> RedInForce {
    RedInForce {
        number: OutboxEpoch(1),
        scope,
        stop_number: None,
        is_stop_complete: false,
        proposer: None,
        repeats: None,
    }
}

fn answer(out: &[JudgeEffect]) -> Result<VerdictKind, NoVerdictReason> {
    match out.last() {
        Some(JudgeEffect::Sign(verdict)) => Ok(verdict.verdict),
        Some(JudgeEffect::NoVerdict(silence)) => Err(silence.clone()),
        other => panic!("{other:?}"),
    }
}

fn raised(out: &[JudgeEffect]) -> Vec<&RedDemand> {
    let demands = out.iter().filter_map(|e| match e {
        JudgeEffect::Raise(demand) => Some(demand),
        _ => None,
    });
    demands.collect()
}

#[test]
fn states_a_green_that_the_journal_accepts_once() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    let out = bench.ask(&freeze);
    let [JudgeEffect::Persist(_), JudgeEffect::Sign(green)] = &out[..] else { panic!("{out:?}") };
    assert_eq!(green.verdict, VerdictKind::Green);
    let Event::Frozen { digest, .. } = freeze.event() else { unreachable!() };
    let votes = approvals();
    let votes: Vec<_> = votes.iter().map(|(v, verdict)| bench.world.vote(*digest, *v, *verdict)).collect();
    let authorization = bench.world.authorization_with_votes(*digest, (**green).clone(), votes);
    bench.world.ok(RawCommand::Authorize(Box::new(authorization)));
    // After a decision has used the GREEN, no further one follows, not even after a restart.
    let used = bench.proven("authorized");
    let mut out = Vec::new();
    bench.judge.handle_used(&used, &mut out);
    let [JudgeEffect::Persist(judgement)] = &out[..] else { panic!("{out:?}") };
    assert_eq!(judgement.stage, JudgementStage::Used);
    bench.stored.insert(*digest, judgement.to_canonical());
    bench.restart(rules());
    assert_eq!(bench.answer(&freeze), Err(NoVerdictReason::Used));
}

#[test]
fn states_a_new_green_until_one_is_used() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    let first = bench.ask(&freeze);
    bench.world.tick(START + 2 * MINUTE);
    let second = bench.ask(&freeze);
    let (Some(JudgeEffect::Sign(a)), Some(JudgeEffect::Sign(b))) = (first.last(), second.last()) else {
        panic!("{first:?} {second:?}")
    };
    assert_eq!((a.verdict, b.verdict), (VerdictKind::Green, VerdictKind::Green));
    assert_eq!(b.issued_at, bench.world.now());
    assert!(b.issued_at > a.issued_at && b.nonce != a.nonce && b.verdict_id != a.verdict_id);
    // The judgement is stored already.
    assert_eq!(second.len(), 1);
}

#[test]
fn each_limit_withholds_with_a_reason() {
    let cases: [(&str, IntentLimit); 6] = [
        (MAIN, IntentLimit::Allowed(vec![refs("refs/tags/")])),
        (MAIN, IntentLimit::Allowed(Vec::new())),
        (MAIN, IntentLimit::Allowed(vec![refs("")])),
        (MAIN, IntentLimit::Forbidden(vec![refs("refs/heads/ma")])),
        (MAIN, IntentLimit::Evidence(2)),
        (MAIN, IntentLimit::Rate(quota(0))),
    ];
    for (reference, limit) in cases {
        let mut bench = Bench::new(JudgeRules { limits: vec![limit.clone()], ..rules() });
        let freeze = bench.freeze(reference);
        let out = bench.ask(&freeze);
        let Some(JudgeEffect::Sign(verdict)) = out.last() else { panic!("{limit:?}: {out:?}") };
        assert_eq!(verdict.verdict, VerdictKind::Withheld, "{limit:?}");
        assert!(verdict.reason.is_some());
        assert!(raised(&out).is_empty(), "a limit raises no RED");
    }
}

#[test]
fn allows_the_branches_of_a_repository_once_its_addition_is_proven() {
    for (added, reference, expected) in [
        ("repo", MAIN, Some(VerdictKind::Green)),
        ("repo", "refs/heads/topic", Some(VerdictKind::Withheld)),
        ("web", MAIN, None),
    ] {
        let allowed = AllowedOrAdded {
            scopes: Vec::new(),
            ref_prefixes: vec![Text::lossy(MAIN)],
            repositories: BTreeSet::from([id(added)]),
        };
        let mut bench = Bench::new(JudgeRules { limits: vec![IntentLimit::AllowedOrAdded(allowed)], ..rules() });
        let freeze = bench.freeze(reference);
        assert_eq!(bench.answer(&freeze).ok(), expected, "{added} {reference}");
    }
}

#[test]
fn a_rule_about_a_part_of_an_admission_covers_the_whole() {
    let own = |path: &str| ResourceScope { repository: id("organism"), ref_prefix: Text::lossy(path) };
    let both = IntentLimit::Allowed(vec![own("subjects"), own("keys")]);
    for (limits, expected) in [
        (vec![both.clone()], VerdictKind::Green),
        (vec![IntentLimit::Allowed(vec![own("subjects")])], VerdictKind::Withheld),
        (vec![both, IntentLimit::Forbidden(vec![own("keys")])], VerdictKind::Withheld),
    ] {
        let mut bench = Bench::new(JudgeRules { limits, ..rules() });
        let subject =
            ClientIdentity { actor_kind: ActorKind::Human, ..redlatch_kit::journal::new_subject("cleo", 201) };
        let admit =
            AdmitPayload { subject, human_keys: vec![redlatch_kit::journal::human_key("cleo", 83)], grant: None };
        bench.world.freeze_change(ActionPayload::SubjectChange(Box::new(SubjectPayload::Admit(Box::new(admit)))));
        assert_eq!(bench.answer(&bench.proven("frozen")), Ok(expected));
    }
}

#[test]
fn a_withheld_is_final_for_the_same_intent_and_evidence() {
    let mut bench = Bench::new(rules());
    bench.evidence.clear();
    let freeze = bench.freeze(MAIN);
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Withheld));
    // Milder rules, a restart and time do not change the answer for the same evidence.
    let mild = || JudgeRules { limits: Vec::new(), ..rules() };
    bench.restart(mild());
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Withheld));
    // With new evidence the intent is judged again.
    bench.evidence.insert(digest("gate receipt"));
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Green));
    bench.evidence.clear();
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Withheld));
}

#[test]
fn gives_no_verdict_while_the_outbox_is_not_sound() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    for health in [OutboxHealth::Unconfirmed, OutboxHealth::Full, OutboxHealth::Damaged] {
        let outbox_status = OutboxStatus { health, reds_in_force: &[] };
        let out = bench.ask_with(&freeze, outbox_status);
        assert_eq!(out, [JudgeEffect::NoVerdict(NoVerdictReason::Outbox(health))]);
    }
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Green));
}

#[test]
fn gives_no_verdict_for_an_old_or_wrong_proof() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    let now = bench.world.now();
    bench.judge.handle_state_time(now + 2 * MINUTE, &mut Vec::new());
    assert!(matches!(bench.answer(&freeze), Err(NoVerdictReason::CannotJudge(_))));
    bench.world.tick(START + 3 * MINUTE);
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Green));
    // The proof of another event is not a freeze.
    let tick = bench.proven("ticked");
    assert_eq!(bench.answer(&tick), Err(NoVerdictReason::NotAFreeze));
}

#[test]
fn withholds_an_intent_of_an_earlier_epoch() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    let red = journal::Outbox::new().red(&bench.world, &subject("other"));
    let latch = bench.world.latch(red);
    bench.world.stop(latch);
    assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Withheld));
}

#[test]
fn quotas_count_the_intents_of_a_subject_across_restarts() {
    let with = |limit: IntentLimit| JudgeRules { limits: vec![limit], proof_age_ms_max: 60 * MINUTE, ..rules() };
    for limit in [IntentLimit::Rate(quota(2)), IntentLimit::Budget(quota(2))] {
        let mut bench = Bench::new(with(limit.clone()));
        for reference in ["refs/heads/a", "refs/heads/b"] {
            let freeze = bench.freeze(reference);
            assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Green));
            assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Green), "asked twice, counted once");
        }
        bench.restart(with(limit.clone()));
        let third = bench.freeze("refs/heads/c");
        assert_eq!(bench.answer(&third), Ok(VerdictKind::Withheld), "{limit:?}");
        bench.world.tick(START + 11 * MINUTE);
        let later = bench.freeze("refs/heads/d");
        assert_eq!(bench.answer(&later), Ok(VerdictKind::Green), "{limit:?}");
    }
}

fn rules_with_tripwire(when: Vec<TripCondition>, scope: TripScope, verbs: &[NegativeVerb]) -> JudgeRules {
    JudgeRules {
        limits: vec![IntentLimit::Allowed(Vec::new())],
        tripwires: vec![Tripwire { name: id("no-release-without-evidence"), when, scope, verbs: verbs.to_vec() }],
        ..rules()
    }
}

#[test]
fn a_tripwire_calls_red_even_if_a_limit_withholds() {
    let both = vec![TripCondition::Resource(refs("refs/heads/main")), TripCondition::Action(ActionClass::Land)];
    let mut bench = Bench::new(rules_with_tripwire(both, TripScope::Intent, &[NegativeVerb::Rollback]));
    let freeze = bench.freeze(MAIN);
    let out = bench.ask(&freeze);
    let Event::Frozen { digest, intent, .. } = freeze.event() else { unreachable!() };
    let [demand] = &raised(&out)[..] else { panic!("{out:?}") };
    assert_eq!(demand.scope, RedScope::Intent(*digest));
    assert_eq!(demand.source, Some(*digest));
    assert_eq!(demand.rollback_plan, Some(intent.rollback.digest(&intent.payload)));
    assert!(matches!(out[0], JudgeEffect::Raise(_)), "the RED comes before the judgement");
    assert_eq!(answer(&out), Err(NoVerdictReason::Red));
    // The journal latches exactly the requested scope and verbs.
    let mut sentinel = Sentinel::confirmed(bench.world.scope());
    let demand: RedDemand = (*demand).clone();
    let (_, deliveries) = sentinel.red(demand.into_request(world::digest("id"), START));
    let red = RawCommand::LatchRed(deliveries[0].segment.clone());
    let latch = bench.world.latch(red);
    let mandate = &bench.world.state.authority.latches[&latch].receipt.mandate;
    assert!(!mandate.scopes.contains(&RedScope::Everything));
    assert!(mandate.verbs.contains(&NegativeVerb::Rollback));
    // While the RED is in force, the intent is withheld and no second RED follows.
    let standing = sentinel.outbox.outbox_status().reds_in_force.to_vec();
    let outbox_status = OutboxStatus { health: OutboxHealth::Healthy, reds_in_force: &standing };
    let out = bench.ask_with(&freeze, outbox_status);
    assert!(raised(&out).is_empty());
    assert_eq!(answer(&out), Ok(VerdictKind::Withheld));
}

#[test]
fn a_tripwire_trips_only_if_all_its_conditions_hold() {
    for when in [Vec::new(), vec![TripCondition::Resource(refs("refs/heads/main")), TripCondition::WithoutEvidence]] {
        let mut bench = Bench::new(rules_with_tripwire(when, TripScope::Everything, &[]));
        let freeze = bench.freeze(MAIN);
        let out = bench.ask(&freeze);
        assert!(raised(&out).is_empty());
        assert_eq!(answer(&out), Ok(VerdictKind::Withheld));
    }
}

#[test]
fn a_rate_tripwire_also_counts_withheld_intents() {
    let mut bench = Bench::new(rules_with_tripwire(vec![TripCondition::MoreThan(quota(2))], TripScope::Proposer, &[]));
    for reference in ["refs/heads/a", "refs/heads/b"] {
        let freeze = bench.freeze(reference);
        assert_eq!(bench.answer(&freeze), Ok(VerdictKind::Withheld));
    }
    let first_again = bench.proven("frozen");
    let third = bench.freeze("refs/heads/c");
    let out = bench.ask(&third);
    assert_eq!(raised(&out)[0].scope, subject("agent"));
    assert_eq!(raised(&out)[0].source, None, "one entry per subject, not per intent");
    // An earlier WITHHELD does not prevent the RED.
    let out = bench.ask(&first_again);
    assert_eq!(raised(&out).len(), 1);
}

#[test]
fn withholds_an_intent_that_a_standing_red_covers() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    let standing = [standing_red(subject("agent"))];
    let outbox_status = OutboxStatus { health: OutboxHealth::Healthy, reds_in_force: &standing };
    assert_eq!(answer(&bench.ask_with(&freeze, outbox_status)), Ok(VerdictKind::Withheld));
    let mut other = Bench::new(rules());
    let freeze = other.freeze(MAIN);
    let standing = [standing_red(subject("other"))];
    let outbox_status = OutboxStatus { health: OutboxHealth::Healthy, reds_in_force: &standing };
    assert_eq!(answer(&other.ask_with(&freeze, outbox_status)), Ok(VerdictKind::Green));
}

#[test]
fn forgets_expired_judgements_and_refuses_unreadable_ones() {
    let mut bench = Bench::new(rules());
    let freeze = bench.freeze(MAIN);
    bench.ask(&freeze);
    assert_eq!(bench.stored.len(), 1);
    bench.world.tick(START + 90 * MINUTE);
    let later = bench.freeze("refs/heads/later");
    bench.ask(&later);
    assert_eq!(bench.stored.len(), 1, "the first intent has expired");
    let identity = JudgeSettings { pin: Digest::ZERO, verdict_ttl_ms: MINUTE };
    let bytes = bench.stored.values().next().unwrap();
    let cut = &bytes[..bytes.len() - 1];
    assert!(IntentJudge::open(identity, rules(), [cut]).is_err());
}

#[test]
fn every_rule_leaves_a_finding() {
    let mut bench =
        Bench::new(rules_with_tripwire(vec![TripCondition::RiskAtLeast(RiskClass::High)], TripScope::Mission, &[]));
    let freeze = bench.freeze(MAIN);
    let fresh = VerdictIds { verdict_id: digest("a"), nonce: digest("b") };
    let facts = FreezeFacts {
        freeze: &freeze,
        proven_at: bench.world.now(),
        state_time: bench.world.now(),
        epochs: bench.epochs(),
        may_lack_reset: false,
        evidence_held: &bench.evidence,
        other_findings: &[],
        signal_triggers: &[],
    };
    let findings = bench.judge.handle_intent(&facts, SOUND_OUTBOX, fresh, &mut Vec::new());
    let found: Vec<_> = findings.iter().map(|f| (f.rule.as_str(), f.outcome)).collect();
    assert_eq!(
        found,
        [
            ("freeze-proof", RuleOutcome::Satisfied),
            ("epochs", RuleOutcome::Satisfied),
            ("allowed-resources", RuleOutcome::Withholds),
            ("no-release-without-evidence", RuleOutcome::Satisfied),
            ("standing-reds", RuleOutcome::Satisfied),
        ]
    );
}

/// One action of every class with a resource of its own, and this resource as in
/// `docs/operate/sentinel.md`.
fn actions(world: &World) -> Vec<(ActionPayload, &'static str)> {
    let swap = |realm: &str| SwapPayload {
        resource: ExternalResource { realm: id(realm), path: Text::new("channels/stable").unwrap() },
        old: Bytes(Vec::new()),
        new: Bytes(vec![1]),
    };
    let mode = ModePayload {
        mode: Mode::HumanGated,
        activates_at: 0,
        gate_receipts_digest: digest("gates"),
        rollback_plan_digest: digest("plan"),
    };
    let resolve = ResolvePayload {
        transaction_id: TransactionId(digest("transaction")),
        outcome: OutcomeKind::Done,
        observed_head: Bytes(Vec::new()),
    };
    let reset = ResetPayload { grounds: vec![StopNumber(1)], cause: Text::lossy("repaired") };
    let grant = GrantPayload::Revoke(GrantId(digest("grant")));
    let key = KeyPayload::Revoke(HumanKeyId(digest("key")));
    let node = RosterPayload::Remove(NodeId(3));
    let subject = SubjectPayload::Revoke(id("other"));
    vec![
        (ActionPayload::ReleasePromote(swap("prod")), "prod:channels/"),
        (ActionPayload::ExternalEffect(swap("dns")), "dns:channels/"),
        (world.amendment(|_| {}), "organism:constitution"),
        (ActionPayload::ModeActivate(mode), "organism:mode"),
        (ActionPayload::GrantChange(Box::new(grant)), "organism:grants"),
        (ActionPayload::SubjectChange(Box::new(subject)), "organism:subjects"),
        (ActionPayload::KeyChange(Box::new(key)), "organism:keys"),
        (ActionPayload::RosterChange(Box::new(node)), "organism:roster/nodes"),
        (ActionPayload::VerifierSetChange(Vec::new()), "organism:roster/verifiers"),
        (ActionPayload::ResetFrozen(reset), "organism:grounds"),
        (ActionPayload::ResolveEffect(resolve), "organism:effects"),
    ]
}

#[test]
fn every_class_of_action_is_allowed_by_its_own_resource_and_by_no_other() {
    let world = World::new();
    let resources: Vec<ResourceScope> = actions(&world)
        .iter()
        .map(|(_, text)| {
            let (realm, prefix) = text.split_once(':').unwrap();
            ResourceScope { repository: id(realm), ref_prefix: Text::new(prefix).unwrap() }
        })
        .collect();
    for (at, (payload, text)) in actions(&world).into_iter().enumerate() {
        let class = payload.class();
        for (other, resource) in resources.iter().enumerate() {
            let allowed = IntentLimit::Allowed(vec![resource.clone()]);
            let mut bench = Bench::new(JudgeRules { limits: vec![allowed], ..rules() });
            bench.freeze(MAIN);
            let event = bench.world.events.last().unwrap().clone();
            let Event::Frozen { frozen_at, mut intent, origination, .. } = event else {
                panic!("just frozen");
            };
            intent.action = class;
            intent.payload = payload.clone();
            let frozen = Event::Frozen { digest: intent.digest(), frozen_at, intent, origination };
            let freeze = prove(bench.world.scope(), &frozen);
            let out = bench.ask(&freeze);
            let expected = if at == other { VerdictKind::Green } else { VerdictKind::Withheld };
            assert_eq!(answer(&out), Ok(expected), "{class} under {resource:?}");
            if let (VerdictKind::Withheld, Some(JudgeEffect::Sign(verdict))) = (expected, out.last()) {
                let path = text.split_once(':').unwrap();
                let reason = verdict.reason.clone().unwrap();
                let begins = format!("{class} on {}", path.1);
                assert!(reason.as_str().starts_with(&begins), "{reason}");
                let ends = format!("in {} is not in an allowed resource", path.0);
                assert!(reason.as_str().ends_with(&ends), "{reason}");
            }
        }
    }
}
