//! A stop covers every place and every party of an act.

use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, Transaction, TransactionStage};
use redlatch_journal::mission::NextAct;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::calls;
use super::missions::{alice_says, complete, panels, prove_all, prove_readiness, prove_tests};
use super::world::*;

/// The commands of each story that some scope stops, with these scopes. `*` is the scope of everything, and `all` means
/// every scope. No scope stops a command that is not listed. The stories share their parties: `agent` proposes, `gate`
/// executes, and `alice` approves and judges.
const TABLE: &str = "
# a landing that verifiers decide
check_requested: * land repo agent
check_reported: * land repo runner
frozen: * land repo agent runner
authorized: * land repo agent gate runner intent
prepared: * land repo agent gate runner intent
committed: * land repo agent gate runner intent
effect_claimed: * land repo agent gate runner intent
# a landing that a policy decides
frozen: agent
authorized: * land repo agent gate runner intent
prepared: * land repo agent gate runner intent
# a call that a person decides
frozen: agent
approval_recorded: alice
authorized: * external_effect repo agent gate alice intent
prepared: * external_effect repo agent gate alice intent
committed: * external_effect repo agent gate alice intent
effect_claimed: * external_effect repo agent gate alice intent
# a mission
drafted: agent
readied: agent
confirmed: alice
spent: * repo m1 agent
frozen: agent
authorized: * land repo m1 agent gate runner intent
prepared: * land repo m1 agent gate runner intent
committed: * land repo m1 agent gate runner intent
effect_claimed: * land repo m1 agent gate runner intent
proven: * repo m1 agent runner
proven: alice
proven: * repo m1 agent runner
closed: * repo m1 agent
# a panel and a run
drafted: agent
readied: agent
confirmed: alice
panel_sealed: * land repo m1 agent worker
panel_sealed: * land repo m1 agent worker fallback
panel_sealed: * land repo m1 agent worker fallback other
panel_revealed: * land repo m1 agent worker fallback other
panel_chosen: * land repo m1 agent worker fallback other reviewer
run_started: * land repo m1 agent worker
run_delivered: * land repo m1 agent worker
check_requested: * land repo agent
check_reported: * land repo runner
run_approved: * land repo m1 agent worker reviewer
frozen: * land repo m1 agent runner worker reviewer
authorized: * land repo m1 agent gate runner worker reviewer intent
prepared: * land repo m1 agent gate runner worker reviewer intent
committed: * land repo m1 agent gate runner worker reviewer intent
effect_claimed: * land repo m1 agent gate runner worker reviewer intent
# a release from repo to prod
drafted: agent
readied: agent
confirmed: alice
gate: * release_promote repo prod m1 agent runner
review: * release_promote repo prod m1 agent reviewer
frozen: agent runner reviewer
approval_recorded: alice
authorized: * release_promote repo prod m1 agent gate alice runner reviewer intent
prepared: * release_promote repo prod m1 agent gate alice runner reviewer intent
committed: * release_promote repo prod m1 agent gate alice runner reviewer intent
effect_claimed: * release_promote repo prod m1 agent gate alice runner reviewer intent
# evidence
frozen: agent
seal: * land repo agent reviewer intent
request: * governor
measurement: * runner runner2
# changes of the organism
feature_level_raised: all
frozen: governor
approval_recorded: alice
authorized: all
prepared: all
committed: all
activated: all
";

/// Every kind of scope, with names that have a role in some story and names that have none.
const SCOPES: &str = "everything action:land action:release_promote action:external_effect repository:repo \
    repository:prod repository:elsewhere mission:m1 mission:m9 subject:agent subject:gate subject:alice subject:bob \
    subject:governor subject:runner subject:runner2 subject:worker subject:fallback subject:other subject:reviewer";

/// Latches a RED on this scope, and completes its stop.
fn stop(world: &mut World, outbox: &mut Outbox, scope: &str) {
    let latch = world.latch(outbox.red(world, &id(scope)));
    world.stop(latch);
}

/// Tells a story, and then sends each of its commands again after a RED on each scope. Returns its rows of [`TABLE`].
fn rows(name: &str, mut world: World, story: impl FnOnce(&mut World)) -> Vec<String> {
    let (mut before, first) = (World::at(world.state.authority.clone(), 0), world.entries.len());
    story(&mut world);
    let mut rows = vec![format!("# {name}")];
    for entry in &world.entries[first..] {
        let state = before.state.authority.clone();
        let outcome = before.apply_bytes(entry.clone()).remove(0);
        let stopping = stopping_scopes(&state, entry);
        if !stopping.is_empty() {
            rows.push(format!("{}: {stopping}", label(&outcome.events[0])));
        }
    }
    rows.dedup();
    rows
}

fn stopping_scopes(state: &Authority, entry: &[Vec<u8>]) -> String {
    let named = SCOPES.split_whitespace().map(id::<RedScope>);
    // A RED on an intent also names its proposer.
    let is_done =
        |it: &&Transaction| matches!(it.stage, TransactionStage::Committed { effect: EffectStage::Done(_), .. });
    let done =
        Vec::from_iter(state.transactions.values().filter(is_done).map(|it| &it.transaction.binding.intent_digest));
    let intents = state.intents.keys().filter(|it| !done.contains(it)).map(|it| RedScope::Intent(*it));
    let scopes = Vec::from_iter(named.chain(intents));
    let stops = |scope: &&RedScope| {
        let mut world = World::at(state.clone(), 1 << 32);
        let latch = world.latch(Outbox::new().red(&world, scope));
        let mut frozen = World::at(world.state.authority.clone(), 1 << 33);
        frozen.stop(latch);
        let is_refused = |mut it: World| it.apply_bytes(entry.to_vec())[0].reply.is_err();
        let is_stopped = is_refused(world);
        assert!(!is_stopped || is_refused(frozen), "the freeze of {scope} must stop what its latch stops");
        is_stopped
    };
    let word = |scope: &RedScope| match scope {
        RedScope::Everything => "*".to_owned(),
        RedScope::Intent(_) => "intent".to_owned(),
        other => other.to_string().split_once(':').expect("a kind").1.to_owned(),
    };
    let stopping = Vec::from_iter(scopes.iter().filter(stops).map(word));
    match stopping.len() == scopes.len() {
        true => "all".to_owned(),
        false => stopping.join(" "),
    }
}

fn label(event: &Event) -> &'static str {
    match event {
        Event::Mission { record: it } => it.change.word(),
        Event::Evidence { act, .. } => match **act {
            EvidenceAct::Gate { .. } => "gate",
            EvidenceAct::Review { .. } => "review",
            EvidenceAct::Request(_) => "request",
            EvidenceAct::Measure(_) => "measurement",
            _ => "seal",
        },
        other => other.word(),
    }
}

#[test]
pub(super) fn every_scope_stops_exactly_the_commands_that_it_reaches() {
    let crew = World::with_crew;
    let runner = World::with_runner;
    let mut with_policy = runner();
    with_policy.make_change(with_policy.amendment(|it| it.set_policy_clauses(vec![landing_clause()])));
    let mut with_effector = World::with_measurers();
    for subject in with_effector.governance_mut().subjects.values_mut() {
        subject.scopes.push(id("prod"));
    }
    let table = [
        rows("a landing that verifiers decide", crew(), |it| {
            let proposal = it.checked(it.proposal("agent", MAIN, NO_COMMIT, 1), |_| {});
            let intent = it.freeze_as("agent", &proposal).unwrap();
            it.finish_landing(intent);
        }),
        rows("a landing that a policy decides", with_policy, |it| {
            let receipt = gate_passed(it);
            let intent = freeze_with_evidence(it, &[&receipt]);
            let command = policy_authorization(it, intent, vec![receipt]);
            let event::Acceptance::Authorized(capability) = it.ok(command) else { panic!("must be decided") };
            it.ok(RawCommand::Prepare { intent_digest: intent, capability_id: capability });
        }),
        rows("a call that a person decides", runner(), |it| {
            let intent = it.freeze_as("agent", &calls::proposal(it, calls::call("calls/db"), None));
            it.finish_approved(intent.unwrap());
        }),
        rows("a mission", runner(), |it| {
            let mission = it.start_mission(brief());
            it.act(mission, MissionAct::Spend { amount: 1, purpose: Text::lossy("a model") });
            prove_all(it, mission);
            it.act(mission, complete());
        }),
        rows("a panel and a run", crew(), |it| {
            it.start_mission(brief_with_step(panels::with_panel_terms(work_contract(|_| {}))));
            panels::all_answer(it);
            panels::choose(it, "reviewer", ReviewVerdict::Approve).unwrap();
            it.run_until(RunPhase::Landed);
        }),
        rows("a release from repo to prod", with_effector, |it| {
            let mut manifest = release_manifest();
            manifest.terms.realm = id("prod");
            it.open_release(&manifest);
            it.pass_release();
            it.promote_release(ReleaseChannel::Canary);
        }),
        rows("evidence", World::with_rule(|_| {}), |it| {
            let intent = it.freeze_case(1);
            it.seal_verdict(intent, ReviewVerdict::Approve).unwrap();
            it.alice_declines(intent);
            it.measure("agent");
        }),
        rows("changes of the organism", World::with_crew_at(LATEST_LEVEL - 1), |it| {
            it.raise_level(LATEST_LEVEL);
            it.make_change(enrol(new_subject("new", 60)));
        }),
    ];
    let table = table.concat().join("\n");
    assert!(table == TABLE.trim(), "the table is now:\n{table}");
}

/// The approval or the decline of a person whose authenticator has signed nothing else.
fn answer(world: &mut World, intent: IntentDigest, mut person: Person, approves: bool) -> Result<(), Refusal> {
    let challenge = world.challenge(intent, &person);
    let command = match approves {
        true => record(&world.approve(challenge, &mut person)),
        false => RawCommand::RecordDecline(Box::new(world.decline(challenge, &mut person, "no"))),
    };
    world.apply(command).reply.map(drop)
}

#[test]
pub(super) fn a_stopped_person_declines_and_approves_nothing() {
    let mut world = World::with_measurers();
    let early = world.freeze_case(1);
    answer(&mut world, early, bob(), true).unwrap();
    world.latch(Outbox::new().red(&world, &id("subject:bob")));
    let decision = world.human_authorization(early, Vec::new());
    assert_eq!(world.refused(decision), Refusal::InsufficientQuorum);

    let mut world = World::with_measurers();
    stop(&mut world, &mut Outbox::new(), "subject:bob");
    let intent = world.freeze_case(2);
    assert_eq!(answer(&mut world, intent, bob(), true), Err(Refusal::Frozen));
    assert_eq!(answer(&mut world, intent, bob(), false), Ok(()));
    // Alice could approve, so the intent goes on. After her decline no person is left.
    world.alice_declines(intent);
    assert!(!world.state.authority.intents.contains_key(&intent));
}

#[test]
fn a_stop_of_a_person_covers_their_clients_but_not_their_agents() {
    for (kind, expected) in [(ActorKind::Human, Err(Refusal::Frozen)), (ActorKind::Agent, Ok(()))] {
        let mut world = World::with_check();
        let agent = world.governance_mut().subjects.get_mut(&id("agent")).unwrap();
        (agent.actor_kind, agent.person) = (kind, Some(id("bob")));
        stop(&mut world, &mut Outbox::new(), "subject:bob");
        let request = world.request_check(&world.proposal("agent", MAIN, NO_COMMIT, 1));
        assert_eq!(world.apply(request).reply.map(drop), expected);
    }
}

#[test]
fn a_stopped_person_resets_their_own_stop_only_if_too_few_others_remain() {
    let bob_approves = |stopped: &[&str], grounds: &[u64], alice_declines: bool| {
        let (mut world, mut outbox) = (World::with_runner(), Outbox::new());
        stopped.iter().for_each(|it| stop(&mut world, &mut outbox, it));
        let intent = world.freeze_change(reset(grounds));
        if alice_declines {
            world.alice_declines(intent);
            return Ok(world.state.authority.intents.contains_key(&intent));
        }
        answer(&mut world, intent, bob(), true)?;
        let decision = world.human_authorization(intent, Vec::new());
        world.apply(decision).reply.map(|_| true)
    };
    assert_eq!(bob_approves(&["everything"], &[1], false), Ok(true));
    assert_eq!(bob_approves(&["subject:bob"], &[1], false), Err(Refusal::Frozen));
    assert_eq!(bob_approves(&["subject:bob"], &[1], true), Ok(false), "a decline does not hand the reset to Bob");
    let both = ["subject:alice", "subject:bob"];
    assert_eq!(bob_approves(&both, &[1, 2], false), Ok(true));
    assert_eq!(bob_approves(&both, &[1], false), Err(Refusal::Frozen));
    assert_eq!(bob_approves(&both, &[2], false), Err(Refusal::Frozen), "Bob must not return alone");
}

#[test]
pub(super) fn a_result_from_before_the_stop_of_its_runner_never_counts() {
    let mut world = World::with_check();
    let proposal = world.checked(world.proposal("other", MAIN, NO_COMMIT, 1), |_| {});
    stop(&mut world, &mut Outbox::new(), "subject:runner");
    assert_eq!(world.freeze_as("other", &proposal), Err(Refusal::CheckMissing));
    world.make_change(reset(&[1]));
    assert_eq!(world.freeze_as("other", &proposal), Err(Refusal::CheckMissing));
}

#[test]
fn a_policy_counts_only_receipts_from_after_the_reset_of_their_runner() {
    let mut world = World::with_runner();
    world.make_change(world.amendment(|it| it.set_policy_clauses(vec![landing_clause()])));
    stop(&mut world, &mut Outbox::new(), "subject:runner");
    world.make_change(reset(&[1]));
    for (time, expected) in [(world.now(), Err(Refusal::Expired)), (world.now() + 1, Ok(()))] {
        let receipt = gate_receipt(&world, 1, |it| it.generated_at_clock = time, RUNNER);
        let intent = freeze_with_evidence(&mut world, &[&receipt]);
        let command = policy_authorization(&mut world, intent, vec![receipt]);
        assert_eq!(world.apply(command).reply.map(drop), expected);
    }
}

#[test]
fn a_stop_of_its_proposer_stops_a_mission() {
    let (mut world, mission) = (World::with_runner(), MissionNumber(1));
    let draft = world.act_command(OTHER_AGENT, "other", mission, MissionAct::New(Box::new(brief())));
    world.ok(draft);
    stop(&mut world, &mut Outbox::new(), "subject:other");
    assert_eq!(world.state.authority.mission_stopped_by(mission), Some(Refusal::Frozen));
}

#[test]
fn a_stop_voids_a_judgement_that_the_mission_has_not_used() {
    for (stopped, step) in [("subject:bob", 3), ("subject:alice", 2)] {
        let (mut world, mut outbox) = (World::with_runner(), Outbox::new());
        let mission = world.start_mission(brief());
        world.land_for(mission, NO_COMMIT, 1);
        prove_tests(&mut world, mission);
        stop(&mut world, &mut outbox, "mission:m1");
        alice_says(&mut world, mission, MissionDecision::Approve);
        stop(&mut world, &mut outbox, stopped);
        // Without Bob, Alice counts for the reset of her own stop.
        stop(&mut world, &mut outbox, "subject:bob");
        world.make_change(reset(&[1, 2, 3]));
        assert_eq!(world.mission(mission).current_step(), Some(step));
        assert!(redlatch_journal::replay::decide_again(&world.leaves).is_ok());
    }
}

#[test]
fn a_stop_voids_the_confirmation_and_the_readiness_proofs_of_a_waiting_mission() {
    for (stopped, next) in [("subject:bob", NextAct::Wait), ("subject:runner", NextAct::Claim)] {
        let mut world = World::with_runner();
        world.start_mission(brief());
        let waiting = world.propose_mission(brief_with_readiness());
        prove_readiness(&mut world, waiting);
        alice_says(&mut world, waiting, MissionDecision::Confirm);
        let plain = world.start_mission(brief());
        let mut outbox = Outbox::new();
        stop(&mut world, &mut outbox, stopped);
        assert_eq!(world.state.authority.mission_next_act(waiting), Some(next));
        assert_eq!(world.state.authority.mission_next_act(plain), Some(NextAct::Wait));
        stop(&mut world, &mut outbox, "subject:alice");
        assert_eq!(world.state.authority.mission_next_act(plain), Some(NextAct::Confirm));
    }
}

#[test]
fn a_stop_voids_a_sealed_answer_in_an_open_panel() {
    let mut world = World::with_crew();
    world.start_mission(brief_with_step(panels::with_panel_terms(work_contract(|_| {}))));
    panels::seal(&mut world, "other", "other").unwrap();
    stop(&mut world, &mut Outbox::new(), "subject:other");
    let panel = world.mission(WORK).current_progress().unwrap().panel.as_ref();
    assert!(panel.expect("a new panel must be open").seals.is_empty());
}
