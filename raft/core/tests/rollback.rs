//! Rollbacks: a stop orders them, and the executor answers. Until then the resource accepts no new
//! effect.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_journal::authority::{EffectStage, TransactionStage};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// Latches a RED that asks for the rollback plan of `source`, and completes the stop. Returns the
/// orders.
pub(super) fn stop_and_undo(
    world: &mut World,
    outbox: &mut Outbox,
    scope: &RedScope,
    source: IntentDigest,
) -> Vec<RollbackOrder> {
    let red = outbox.red_with_rollback(world, scope, source);
    let latch = world.latch(red);
    let before = world.events.len();
    world.stop(latch);
    let events = world.events[before..].iter();
    let orders = events.filter_map(|event| match event {
        Event::RollbackOrdered { order } => Some((**order).clone()),
        _ => None,
    });
    orders.collect()
}

/// The executor's answer to a rollback order.
fn answer(world: &World, order: &RollbackOrder, outcome: OutcomeKind, head: &Bytes) -> RawCommand {
    world.rollback_report(order, outcome, head, GATE)
}

fn intent_of(world: &World, id: TransactionId) -> IntentDigest {
    world.state.authority.transactions[&id].transaction.binding.intent_digest
}

/// The other agent proposes to land unrelated work on this ref. Returns who has decided it.
fn other_agent_proposes(world: &mut World, reference: &str, old: u8, new: u8) -> Result<AuthorityVariant, Refusal> {
    let lines = ChangedLines { files: vec![FileLines { path: 1, added: vec![1], removed: Vec::new() }] };
    let contents = LandingContents::new(Bytes(vec![100; 20]), Some(Vec::new())).with_lines(Some(&lines));
    let proposal =
        ActionProposal { contents: Some(Box::new(contents)), ..world.proposal("other", reference, old, new) };
    let digest = world.freeze_as("other", &proposal)?;
    let variant = world.intent(digest).required_authority_variant;
    let decision = if variant == AuthorityVariant::Human {
        let mut alice = world.take_alice();
        let challenge = world.challenge(digest, &alice);
        let approval = world.approve(challenge, &mut alice);
        world.alice = Some(alice.authenticator);
        world.decision_by(digest, vec![approval])
    } else {
        RawCommand::Authorize(Box::new(world.authorization(digest, &approvals())))
    };
    world.apply(decision).reply.map(|_| variant)
}

fn effect_of(world: &World, id: TransactionId) -> EffectStage {
    match &world.state.authority.transactions[&id].stage {
        TransactionStage::Committed { effect, .. } => effect.clone(),
        TransactionStage::Prepared => panic!("the transaction must be committed"),
    }
}

/// A person reports how a rollback ended.
fn resolve(order: &RollbackOrder, outcome: OutcomeKind, head: &Bytes) -> ActionPayload {
    ActionPayload::ResolveEffect(ResolvePayload {
        transaction_id: order.transaction_id,
        outcome,
        observed_head: head.clone(),
    })
}

/// A landing of the agent on the main branch, and a stop that orders its rollback.
fn world_with_open_rollback() -> (World, RollbackOrder) {
    let mut world = World::new();
    let (id, _) = world.land(MAIN, NO_COMMIT, 7);
    let source = intent_of(&world, id);
    let scope = RedScope::Intent(source);
    let mut orders = stop_and_undo(&mut world, &mut Outbox::new(), &scope, source);
    assert_eq!(orders.len(), 1);
    (world, orders.remove(0))
}

#[test]
fn m1_i34_a_stop_orders_rollbacks_with_the_latest_effect_first() {
    let mut world = World::new();
    let (first, _) = world.land(MAIN, NO_COMMIT, 7);
    let (second, marker) = world.land(MAIN, 7, 8);
    let waiting = world.freeze_landing("refs/heads/waiting", NO_COMMIT, 9);
    world.commit(waiting);
    let source = intent_of(&world, first);
    let scope = RedScope::Subject(id("agent"));
    let orders = stop_and_undo(&mut world, &mut Outbox::new(), &scope, source);
    let undone_transactions: Vec<TransactionId> = orders.iter().map(|it| it.compensates).collect();
    assert_eq!(undone_transactions, [second, first], "an unclaimed effect needs no rollback");
    let latest = &orders[0];
    let intent = world.intent(intent_of(&world, second));
    assert_eq!(latest.compensated_marker, marker);
    assert_eq!(latest.plan, intent.rollback);
    assert_eq!(latest.resource, intent.payload.resource());
    assert_eq!(latest.executor_subject_id, id("gate"));
    let heads = (latest.old.0[0], latest.new.0[0]);
    assert_eq!(heads, (7, 8));
    // The entry of the marker orders the rollbacks, so the stop ends after them.
    let stopped = world.events.iter().rposition(|event| match event {
        Event::SafetyCommitted { marker } => {
            let mut compensated = marker.compensates.clone();
            compensated.sort_by_key(|id| undone_transactions.iter().position(|it| it == id));
            compensated == undone_transactions && marker.marker == latest.marker
        }
        _ => false,
    });
    let terminal = |event: &Event| matches!(event, Event::SafetyTerminal { .. });
    let ordered = |event: &Event| matches!(event, Event::RollbackOrdered { .. });
    let terminal = world.events.iter().rposition(terminal);
    let ordered = world.events.iter().rposition(ordered);
    assert!(stopped < ordered && ordered < terminal);
    assert!(stopped.is_some());
}

#[test]
fn m1_i31_a_red_about_one_intent_rolls_back_only_its_effect() {
    let mut world = World::new();
    let (first, _) = world.land(MAIN, NO_COMMIT, 7);
    let (second, _) = world.land("refs/heads/side", NO_COMMIT, 8);
    let source = intent_of(&world, first);
    let scope = RedScope::Intent(source);
    let orders = stop_and_undo(&mut world, &mut Outbox::new(), &scope, source);
    assert_eq!(orders.len(), 1);
    assert_eq!(orders[0].compensates, first);
    // The RED still freezes the proposer.
    let frozen = world.state.authority.stops.values().next().expect("the stop must freeze something");
    assert!(frozen.scopes.contains(&RedScope::Subject(id("agent"))));
    assert_eq!(effect_of(&world, second), EffectStage::Done(world.now()));
}

#[test]
pub(super) fn m1_i34_refuses_changes_of_a_resource_with_an_open_rollback() {
    let (mut world, order) = world_with_open_rollback();
    assert_eq!(
        other_agent_proposes(&mut world, MAIN, 7, 9),
        Err(Refusal::Frozen),
        "other subjects must be stopped too"
    );
    assert_eq!(other_agent_proposes(&mut world, "refs/heads/side", NO_COMMIT, 9), Ok(AuthorityVariant::AgentQuorum));
    let done = answer(&world, &order, OutcomeKind::Done, &order.old);
    world.ok(done);
    let effect = effect_of(&world, order.compensates);
    assert_eq!(effect, EffectStage::RolledBack(world.now()));
    // The next landing starts from the restored head.
    assert_eq!(other_agent_proposes(&mut world, MAIN, 7, 9), Err(Refusal::StaleHead));
    assert_eq!(other_agent_proposes(&mut world, MAIN, NO_COMMIT, 9), Ok(AuthorityVariant::AgentQuorum));
}

#[test]
pub(super) fn m1_i34_a_rollback_is_done_only_at_the_old_head() {
    let (mut world, order) = world_with_open_rollback();
    for head in [&order.new, &Bytes(vec![9; 20])] {
        let report = answer(&world, &order, OutcomeKind::Done, head);
        assert_eq!(world.refused(report), Refusal::CandidateMismatch);
    }
    let report = answer(&world, &order, OutcomeKind::Failed, &order.old);
    assert_eq!(world.refused(report), Refusal::CandidateMismatch);
    for stranger in [AGENT, OTHER_AGENT, ACTUATOR, SENTINEL] {
        let report = world.rollback_report(&order, OutcomeKind::Done, &order.old, stranger);
        assert_eq!(world.refused(report), Refusal::Unauthorized);
    }
    type Change = fn(&mut RollbackOrder);
    let changes: [(Change, Refusal); 3] = [
        (|it| it.marker.0 += 1, Refusal::CandidateMismatch),
        (|it| it.new = Bytes(vec![9; 20]), Refusal::CandidateMismatch),
        (|it| it.transaction_id = TransactionId(Digest::ZERO), Refusal::UnknownTransaction),
    ];
    for (change, refusal) in changes {
        let mut other = order.clone();
        change(&mut other);
        let report = answer(&world, &other, OutcomeKind::Done, &order.old);
        assert_eq!(world.refused(report), refusal);
    }
}

#[test]
fn a_done_rollback_accepts_no_other_answer() {
    let (mut world, order) = world_with_open_rollback();
    let newer_head = Bytes(vec![9; 20]);
    let failed = answer(&world, &order, OutcomeKind::Failed, &newer_head);
    let done = answer(&world, &order, OutcomeKind::Done, &order.old);
    let unknown = answer(&world, &order, OutcomeKind::OutcomeUnknown, &Bytes::default());
    for (command, new_events) in [(&unknown, 1), (&failed, 1), (&done, 1), (&done, 0)] {
        let before = world.events.len();
        world.ok(command.clone());
        assert_eq!(world.events.len() - before, new_events);
        let repeated = world.apply(command.clone());
        assert!(repeated.reply.is_ok() && repeated.events.is_empty());
    }
    assert_eq!(world.refused(failed), Refusal::WrongState);
    assert_eq!(world.refused(unknown), Refusal::WrongState);
}

#[test]
fn refuses_a_rollback_report_while_the_effect_may_still_be_made() {
    let mut world = World::new();
    let source = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let (id, marker) = world.commit(source);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let scope = RedScope::Intent(source);
    let orders = stop_and_undo(&mut world, &mut Outbox::new(), &scope, source);
    let order = &orders[0];
    let done = answer(&world, order, OutcomeKind::Done, &order.old);
    assert_eq!(world.refused(done.clone()), Refusal::WrongState);
    // A person cannot report it either, because the executor may still make the effect.
    world.make_change(reset(&[1]));
    let report = resolve(order, OutcomeKind::Done, &order.old);
    assert_eq!(world.refused_change(report), Refusal::WrongState);
    // The effect was never made. The executor reports that, and nothing is left to undo.
    let failed = world.outcome(id, marker, OutcomeKind::Failed, 0);
    world.ok(failed);
    world.ok(done);
    assert!(matches!(effect_of(&world, id), EffectStage::Failed(_)));
}

#[test]
fn a_failed_rollback_blocks_its_resource_until_a_reset() {
    let (mut world, order) = world_with_open_rollback();
    let newer_head = Bytes(vec![9; 20]);
    let failed = answer(&world, &order, OutcomeKind::Failed, &newer_head);
    world.ok(failed.clone());
    assert_eq!(other_agent_proposes(&mut world, MAIN, 7, 9), Err(Refusal::Frozen));
    world.make_change(reset(&[1]));
    assert!(world.state.authority.rollbacks.is_empty());
    assert_eq!(other_agent_proposes(&mut world, MAIN, 7, 9), Ok(AuthorityVariant::Human));
    assert_eq!(world.refused(failed), Refusal::UnknownTransaction);
}

#[test]
fn a_reset_keeps_an_unanswered_rollback_open() {
    for (outcome, reopened, variant) in
        [(OutcomeKind::Failed, 7, AuthorityVariant::Human), (OutcomeKind::Done, 0, AuthorityVariant::AgentQuorum)]
    {
        let (mut world, order) = world_with_open_rollback();
        world.make_change(reset(&[1]));
        assert_eq!(other_agent_proposes(&mut world, MAIN, 7, 9), Err(Refusal::Frozen));
        let head = match outcome {
            OutcomeKind::Done => order.old.clone(),
            _ => Bytes(vec![9; 20]),
        };
        let report = answer(&world, &order, outcome, &head);
        world.ok(report);
        assert!(world.state.authority.rollbacks.is_empty());
        assert_eq!(other_agent_proposes(&mut world, MAIN, reopened, 9), Ok(variant));
    }
}

#[test]
fn a_person_can_report_for_an_executor_that_is_offline() {
    let (mut world, order) = world_with_open_rollback();
    let resolve = |outcome, head| resolve(&order, outcome, head);
    world.make_change(reset(&[1]));
    for (outcome, head) in
        [(OutcomeKind::Done, &order.new), (OutcomeKind::Failed, &order.old), (OutcomeKind::OutcomeUnknown, &order.new)]
    {
        let refused = world.refused_change(resolve(outcome, head));
        assert_eq!(refused, Refusal::WrongState);
    }
    world.make_change(resolve(OutcomeKind::Failed, &order.new));
    assert!(world.state.authority.rollbacks.is_empty());
    assert_eq!(other_agent_proposes(&mut world, MAIN, 7, 9), Ok(AuthorityVariant::Human));
}
