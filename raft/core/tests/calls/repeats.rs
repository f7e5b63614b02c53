//! The journal refuses a repeated call.

use redlatch_journal::Authority;
use redlatch_journal::repeats::{CallStage, DoneCall, EarlierCall};
use redlatch_journal::summary::summary;
use redlatch_types::limits::*;
use redlatch_types::records::*;
use redlatch_types::*;

use super::super::world::*;

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// Once within three days, identified by the argument `a`.
fn once() -> RepeatRule {
    RepeatRule::Once { within_seconds: 3 * DAY_SECONDS, identified_by: vec!["a".to_owned()] }
}

/// A call with these values of its arguments `a` and `b`.
fn call(rule: &RepeatRule, values: [&str; 2]) -> GuardedCall {
    let mut call = super::call("calls/a").call;
    for (argument, value) in call.arguments.iter_mut().zip(values) {
        argument.value = Text::lossy(value);
    }
    call.with_repeat_rule(rule)
}

fn refund() -> GuardedCall {
    call(&once(), ["7", "1"])
}

/// The call on the current head of its resource. It names the subject's grant if that is one for calls.
fn proposal(world: &World, subject: &str, call: GuardedCall) -> ActionProposal {
    let resource = super::call("calls/a").swap.resource;
    let stored = world.state.authority.resources.get(&ResourceRef::External(resource.clone()).id());
    let head = stored.and_then(|it| it.head.clone()).unwrap_or_default();
    let grant = world.governance().grants.into_iter().find(|(_, it)| {
        it.grant.subject_id.as_str() == subject && it.grant.action_classes == [ActionClass::ExternalEffect]
    });
    ActionProposal {
        expected_store_version: stored.map_or(0, |it| it.store_version),
        ..super::proposal(world, CallPayload::new(resource, head, call), grant.map(|(id, _)| id))
    }
}

fn ask(world: &mut World, subject: &str, call: GuardedCall) -> Result<IntentDigest, Refusal> {
    world.freeze_as(subject, &proposal(world, subject, call))
}

/// Alice approves a call of the agent, and the effector runs it.
fn run(world: &mut World, call: GuardedCall) -> IntentDigest {
    let intent = ask(world, "agent", call).expect("the call must be frozen");
    world.finish_approved(intent)
}

/// Lets the verifiers decide the agent's calls.
fn grant_calls(world: &mut World) {
    let id = world.grant("agent");
    let grant = &mut world.governance_mut().grants.get_mut(&id).expect("a grant").grant;
    (grant.action_classes, grant.risk_domains) = (vec![ActionClass::ExternalEffect], vec![RiskClass::Medium]);
    grant.resource_environment_scope = vec![super::scope("calls/")];
}

/// Who decides the agent's call, and the warning in the text to sign. The world stays as it is.
fn judged(world: &World, call: GuardedCall) -> (AuthorityVariant, String) {
    let mut world = World::at(world.state.authority.clone(), 10_000);
    let digest = ask(&mut world, "agent", call).expect("the call must be frozen");
    let intent = world.intent(digest);
    let text = summary(&intent, &digest);
    assert!(!text.contains('!'), "marks are no arguments: {text}");
    let warning = text.lines().find_map(|it| it.strip_prefix("REPEAT warning for the action: deploy: "));
    (intent.required_authority_variant, warning.unwrap_or_default().to_owned())
}

#[test]
pub(crate) fn refuses_the_same_call_of_another_agent_at_every_stage() {
    let mut world = World::new();
    let first = ask(&mut world, "agent", refund()).unwrap();
    let assert_refused = |world: &mut World, stage| {
        // Neither the other argument nor an edited definition makes a new call.
        let same = GuardedCall { definition_digest: digest("edited"), ..call(&once(), ["7", "2"]) };
        let payload = proposal(world, "other", same.clone()).payload;
        let earlier = world.state.authority.earlier_call(payload.call().unwrap());
        assert_eq!(earlier, Some(EarlierCall { stage, intent: first }));
        assert_eq!(ask(world, "other", same), Err(Refusal::RepeatedCall));
    };
    assert_refused(&mut world, CallStage::Open);
    let (id, marker) = world.commit_approved(first);
    assert_refused(&mut world, CallStage::Open);
    world.ok(world.claim(id, marker));
    assert_refused(&mut world, CallStage::Open);
    world.ok(world.outcome(id, marker, OutcomeKind::OutcomeUnknown, 0));
    world.pass_seconds(4 * DAY_SECONDS);
    assert_refused(&mut world, CallStage::Unknown);
    let done = ResolvePayload { transaction_id: id, outcome: OutcomeKind::Done, observed_head: Bytes(vec![1; 32]) };
    world.make_change(ActionPayload::ResolveEffect(done));
    let resolved_at = world.now();
    world.pass_seconds(2 * DAY_SECONDS);
    assert_refused(&mut world, CallStage::Done(resolved_at));
    assert_replays(&world);
}

#[test]
fn of_two_racing_calls_in_one_entry_only_the_first_is_frozen() {
    let mut world = World::new();
    let commands = [(AGENT, "agent"), (OTHER_AGENT, "other")]
        .map(|(key, subject)| world.freeze_command(key, subject, &proposal(&world, subject, refund())));
    let replies = world.apply_together(commands.into()).into_iter().map(|it| it.reply.err());
    assert_eq!(Vec::from_iter(replies), [None, Some(Refusal::RepeatedCall)]);
}

#[test]
fn without_names_all_arguments_and_inputs_identify_a_call() {
    let rule = RepeatRule::Once { within_seconds: 60, identified_by: Vec::new() };
    let with_input = |values, content| GuardedCall {
        inputs: vec![CallInput { name: Text::lossy("file"), digest: digest(content), bytes: 1 }],
        ..call(&rule, values)
    };
    let mut world = World::new();
    let first = with_input(["7", "1"], "x");
    run(&mut world, first.clone());
    assert_eq!(ask(&mut world, "agent", first.clone()), Err(Refusal::RepeatedCall));
    for other in [with_input(["7", "2"], "x"), with_input(["7", "1"], "y"), GuardedCall { action: id("undo"), ..first }]
    {
        assert!(ask(&mut world, "agent", other).is_ok());
    }
}

#[test]
fn a_call_that_can_have_no_effect_blocks_nothing() {
    let ends: [fn(&mut World, IntentDigest); 4] = [
        |world, intent| {
            let (id, marker) = world.commit_approved(intent);
            world.ok(world.claim(id, marker));
            world.ok(world.outcome(id, marker, OutcomeKind::Failed, 0));
        },
        |world, intent| {
            world.commit_approved(intent);
            world.pass_seconds(world.intent(intent).effect_deadline_ms / 1_000 + 1);
        },
        |world, _| _ = run(world, call(&once(), ["8", "1"])),
        |world, _| _ = world.make_change(enrol(new_subject("helper", 60))),
    ];
    for (number, end) in ends.into_iter().enumerate() {
        let mut world = World::new();
        let first = ask(&mut world, "agent", refund()).unwrap();
        end(&mut world, first);
        assert!(ask(&mut world, "other", refund()).is_ok(), "{number}");
    }
}

#[test]
pub(crate) fn a_done_call_counts_for_its_time_through_a_stop_and_a_snapshot() {
    let mut world = World::new();
    run(&mut world, refund());
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    world.make_change(reset(&[1]));
    world.pass_seconds(3 * DAY_SECONDS - 1);
    assert_replays(&world);
    let mut world = World::at(Authority::from_canonical(&world.state.authority.to_canonical()).unwrap(), 10_000);
    assert_eq!(ask(&mut world, "other", refund()), Err(Refusal::RepeatedCall));
    world.pass_seconds(1);
    assert!(world.state.authority.calls.is_empty());
    assert!(ask(&mut world, "other", refund()).is_ok());
}

#[test]
pub(crate) fn persons_decide_a_second_run_and_sign_that_it_is_one() {
    let mut world = World::new();
    let first = run(&mut world, refund());
    grant_calls(&mut world);
    assert_eq!(judged(&world, call(&once(), ["8", "1"])), (AuthorityVariant::AgentQuorum, String::new()));
    for rule in [once(), RepeatRule::Unstated, RepeatRule::Repeatable] {
        let (variant, warning) = judged(&world, GuardedCall { is_again: true, ..refund().with_repeat_rule(&rule) });
        assert_eq!(variant, AuthorityVariant::Human);
        assert!(warning.starts_with("the proposer asks for a second run; the same call was done"), "{warning}");
        assert!(warning.ends_with(&first.to_string()), "{warning}");
    }
    let second = run(&mut world, GuardedCall { is_again: true, ..refund().with_repeat_rule(&once()) });
    assert_eq!(Vec::from_iter(world.state.authority.calls.done.values().map(|it| it.intent)), [second]);
}

#[test]
fn without_a_rule_a_repeat_goes_on_and_only_persons_who_decide_it_read_of_it() {
    let mut world = World::new();
    let plain = call(&RepeatRule::Unstated, ["7", "1"]);
    assert_eq!(judged(&world, plain.clone()).1, "");
    run(&mut world, plain.clone());
    assert!(world.state.authority.calls.is_empty());
    assert!(judged(&world, plain.clone()).1.starts_with("the same call was done"));
    assert_eq!(judged(&world, plain.with_repeat_rule(&RepeatRule::Repeatable)).1, "");
    // A new rule knows the calls of the last day.
    assert_eq!(ask(&mut world, "agent", refund()), Err(Refusal::RepeatedCall));
    grant_calls(&mut world);
    assert_eq!(judged(&world, plain), (AuthorityVariant::AgentQuorum, String::new()));
}

#[test]
pub(crate) fn a_full_memory_refuses_new_calls_and_forgets_none() {
    let mut world = World::new();
    let done = DoneCall { intent: IntentDigest(Digest::ZERO), done_at: 0, expires_at: world.now() + 1_000 };
    let identities = (1..CALLS_REMEMBERED_MAX).map(|it| Digest::of(&it.to_be_bytes()));
    world.state.authority.calls.done.extend(identities.map(|it| (it, done)));
    let last = ask(&mut world, "agent", refund()).unwrap();
    let next = call(&once(), ["8", "1"]);
    assert_eq!(ask(&mut world, "agent", next.clone()), Err(Refusal::LimitExceeded));
    world.finish_approved(last);
    assert_eq!(world.state.authority.calls.done.len(), CALLS_REMEMBERED_MAX);
    world.pass_seconds(1);
    assert!(ask(&mut world, "agent", next).is_ok());
}

#[test]
pub(crate) fn persons_decide_calls_that_lost_leaves_may_have_had() {
    for lost in [0, 5] {
        let mut world = World::new();
        run(&mut world, refund());
        recover(&mut world, |it| it.last_seen.size += lost).expect("the act must follow");
        grant_calls(&mut world);
        // The outage is longer than the time of this rule.
        let next = call(&RepeatRule::Once { within_seconds: 60, identified_by: Vec::new() }, ["8", "1"]);
        world.tick(world.now() + 600_000);
        assert_eq!(ask(&mut world, "agent", refund()), Err(Refusal::RepeatedCall));
        let (variant, warning) = judged(&world, next.clone());
        assert_eq!((variant == AuthorityVariant::Human, warning.contains("recovery")), (lost > 0, lost > 0));
        world.tick(world.now() + 60_000);
        assert_eq!(judged(&world, next), (AuthorityVariant::AgentQuorum, String::new()));
    }
}

#[test]
fn persons_decide_calls_after_a_recovery_that_may_have_lost_the_raise_of_the_level() {
    let mut world = World::at_level(TEAM_LEVEL - 1);
    recover(&mut world, |it| it.last_seen.size += 5).expect("the act must follow");
    let grounds = Vec::from_iter(world.state.authority.stops.keys().map(|it| it.0));
    world.make_change(reset(&grounds));
    world.raise_level(TEAM_LEVEL);
    let (variant, warning) = judged(&world, refund());
    assert_eq!(variant, AuthorityVariant::Human);
    assert!(warning.contains("recovery"), "{warning}");
}

#[test]
fn refuses_an_invalid_rule_and_an_unknown_mark() {
    let mut world = World::new();
    let once = |within_seconds, names: &[&str]| {
        let identified_by = names.iter().map(ToString::to_string).collect();
        refund().with_repeat_rule(&RepeatRule::Once { within_seconds, identified_by })
    };
    let mut marked = refund();
    marked.arguments.insert(0, CallArgument { name: Text::lossy("!approved"), value: Text::lossy("true") });
    for call in [once(60, &["c"]), once(60, &["b", "a"]), once(60, &[""]), once(0, &[]), once(31_622_401, &[]), marked]
    {
        assert_eq!(ask(&mut world, "agent", call.clone()), Err(Refusal::UnlandableCandidate), "{call:?}");
    }
}

#[test]
fn below_their_level_marks_are_invalid_names_and_the_state_remembers_nothing() {
    let mut world = World::at_level(TEAM_LEVEL - 1);
    let plain = call(&RepeatRule::Unstated, ["7", "1"]);
    for marked in [refund(), GuardedCall { is_again: true, ..plain.with_repeat_rule(&RepeatRule::Unstated) }] {
        let command = world.freeze_command(AGENT, "agent", &proposal(&world, "agent", marked));
        assert_eq!(world.refused(command), Refusal::UnlandableCandidate);
    }
    run(&mut world, plain.clone());
    assert_eq!(judged(&world, plain).1, "");
    recover(&mut world, |it| it.last_seen.size += 5).expect("the act must follow");
    assert!(world.state.authority.calls.is_empty());
}
