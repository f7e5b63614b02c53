//! Tests of the history on leaves that the real journal code has written.

use redlatch_kit::*;
use redlatch_types::IntentDigest;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::{
    ChangeApproval, EndedRequest, OutcomeKind, QueueChange, QueueEvent, RedScope, RequestEnd, ReviewedCommits, Text,
    Withdrawal,
};

use super::index::{ActionFilter, ActionOutcome};
use super::*;

fn catch_up(mut history: CachedHistory, events: &[Event]) -> CachedHistory {
    for (position, event) in (0..).zip(events).skip(history.size.saturating_sub(1).try_into().unwrap()) {
        assert!(history.add_leaf(position, &event.to_canonical()));
    }
    history
}

fn index(world: &World) -> HistoryIndex {
    catch_up(CachedHistory::default(), &world.events).index
}

fn outcomes(world: &World) -> Vec<ActionOutcome> {
    index(world).actions.iter().map(|it| it.outcome).collect()
}

#[test]
fn follows_actions_through_a_stop_its_rollback_and_its_reset() {
    let mut world = World::new();
    world.land(MAIN, 0, 1);
    world.freeze_landing("refs/heads/other", 0, 2);
    assert_eq!(outcomes(&world), [ActionOutcome::Done, ActionOutcome::Open]);

    let landed = index(&world).actions[0].intent;
    let red = Outbox::new().red_with_rollback(&world, &RedScope::Intent(landed), landed);
    let latch = world.latch(red);
    world.stop(latch);
    assert_eq!(outcomes(&world), [ActionOutcome::BeingUndone, ActionOutcome::Stopped]);
    let order = world.state.authority.rollbacks.values().next().unwrap().order.clone();
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    world.ok(world.ack(latch, 1));
    world.make_change(reset(&[1]));

    assert_eq!(outcomes(&world), [ActionOutcome::Undone, ActionOutcome::Stopped, ActionOutcome::Done]);
    let HistoryIndex { actions, stops, .. } = index(&world);
    assert_eq!(Vec::from_iter(actions.iter().map(|it| it.stop_number)), [Some(1), Some(1), None]);
    assert_eq!(stops[0].reset, Some((actions[2].intent, world.now())));
    assert_eq!(world.events[usize::try_from(actions[0].receipt).unwrap()].word(), "committed");
}

#[test]
fn time_ends_an_intent_unless_its_effect_is_claimed() {
    let mut world = World::new();
    let claimed = world.freeze_landing(MAIN, 0, 1);
    let (id, marker) = world.commit(claimed);
    world.ok(world.claim(id, marker));
    let waiting = world.freeze_landing("refs/heads/other", 0, 2);
    world.tick(world.intent(waiting).expires_at);
    assert_eq!(outcomes(&world), [ActionOutcome::Open, ActionOutcome::Expired]);
}

#[test]
fn each_part_of_a_search_narrows_it() {
    let mut world = World::new();
    world.land(MAIN, 0, 1);
    let (action, at) = (&index(&world).actions[0], world.now());
    let text = |it: &str| Some(it.to_owned());
    let exact = || ActionFilter {
        realm: text("repo"),
        proposer: text("agent"),
        outcome: text("done"),
        from: Some(at),
        until: Some(at),
    };
    assert!(exact().matches(action) && ActionFilter::default().matches(action));
    for other in [
        ActionFilter { realm: text("rep"), ..exact() },
        ActionFilter { proposer: text("other"), ..exact() },
        ActionFilter { outcome: text("undone"), ..exact() },
        ActionFilter { from: Some(at + 1), until: None, ..exact() },
        ActionFilter { from: None, until: Some(at - 1), ..exact() },
    ] {
        assert!(!other.matches(action), "{other:?}");
    }
}

#[test]
fn a_restart_at_any_leaf_gives_the_same_history() {
    for World { events, .. } in [full_history, governed_history, mission_history].map(|it| it(LATEST_LEVEL)) {
        let mut restarted = CachedHistory::default();
        for end in 1..=events.len() {
            restarted = minicbor::decode(&catch_up(restarted, &events[..end]).to_canonical()).unwrap();
        }
        assert_eq!(restarted, catch_up(CachedHistory::default(), &events));
    }
}

#[test]
fn forgets_a_damaged_file_and_the_rows_of_another_journal() {
    let folder = tempfile::tempdir().unwrap();
    let (path, mut history) =
        (folder.path().join(CACHE_FILE), catch_up(CachedHistory::default(), &full_history(LATEST_LEVEL).events));
    history.save(&path);
    assert_eq!(CachedHistory::load(&path), history);

    let mut recovered = CachedHistory::load(&path);
    recovered.switch_to("organism/1".to_owned());
    let mut forked = CachedHistory::load(&path);
    assert!(!forked.add_leaf(history.size - 1, b"another leaf"));
    assert!(recovered.index.actions.is_empty() && forked.index.actions.is_empty());

    let mut bytes = std::fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&path, bytes).unwrap();
    assert!(history.add_leaf(history.size, b"a leaf of a later build") && history.has_gaps);
    history.save(&path);
    assert_eq!(CachedHistory::load(&path).size, 0);
}

#[test]
fn tells_a_change_of_the_rules_from_an_act_of_the_root() {
    let mut world = World::new();
    let committed = world.freeze_landing(MAIN, 0, 1);
    let (id, marker) = world.commit(committed);
    world.make_change(revoke(&world, "other"));
    world.apply(world.claim(id, marker));
    world.freeze_landing("refs/heads/other", 0, 2);
    world.ok(sealed_root_act(&world, &next_root_act(&world), ROOT));
    world.tick(world.now() + 5);
    assert_eq!(outcomes(&world), [ActionOutcome::Voided, ActionOutcome::Done, ActionOutcome::Stopped]);
    assert_eq!(index(&world).stops[0].at, Some(world.now()));
}

#[test]
fn a_withdrawal_with_a_refusal_code_is_a_refusal() {
    for (reason, expected) in [
        ("refused: stale_head: it has moved", ActionOutcome::Refused),
        ("not expired, only wrong", ActionOutcome::Withdrawn),
    ] {
        let mut world = World::new();
        let intent_digest = world.freeze_landing(MAIN, 0, 1);
        let Some(Event::Frozen { origination: Some(mut origin), .. }) = world.events.last().cloned() else {
            panic!("no freeze")
        };
        origin.payload.0 = Withdrawal { intent_digest, reason: Text::lossy(reason) }.to_canonical();
        world.events.push(Event::Withdrawn { intent_digest, origination: origin });
        assert_eq!(outcomes(&world), [expected]);
    }
}

/// The leaf that ends an intent of a request. Without a cause, the request goes on.
fn queue_leaf(intent: IntentDigest, cause: Option<RequestEnd>) -> Event {
    let remarks = vec![(id("alice"), Text::lossy("a.rs:1: why?"))];
    let end = |cause| EndedRequest { cause, refusal: None, remarks, receipt: None, intent: None };
    let change = cause.map(end).map_or(QueueChange::Dropped(intent), |it| QueueChange::Ended(Box::new(it)));
    Event::Queue {
        record: Box::new(QueueEvent { request_id: Digest::ZERO, change, ended_intents: vec![intent] }),
        origination: None,
    }
}

#[test]
fn an_intent_ends_with_its_request_or_is_replaced() {
    let mut world = World::new();
    let intent = world.freeze_landing(MAIN, 0, 1);
    for (cause, outcome, reason) in [
        (None, ActionOutcome::Replaced, ""),
        (Some(RequestEnd::SentBack), ActionOutcome::Declined, "alice: a.rs:1: why?"),
        (Some(RequestEnd::Removed), ActionOutcome::Withdrawn, "taken out"),
        (Some(RequestEnd::Stopped), ActionOutcome::Stopped, "a stop"),
    ] {
        let mut index = index(&world);
        index.apply(99, &queue_leaf(intent, cause));
        let action = &index.actions[0];
        assert!((action.outcome, action.receipt) == (outcome, 99) && action.reason.contains(reason), "{action:?}");
    }
}

#[test]
fn a_spent_review_is_neither_stopped_nor_a_second_landing() {
    let mut world = World::new();
    let [review, landing] = [1, 2].map(|it| world.freeze_landing(MAIN, 0, it));
    let reviewed = ReviewedCommits { intent_digest: review, land: world.moved(MAIN, 0, 1) };
    let Some(Event::Frozen { intent, .. }) = world.events.last_mut() else { panic!("no freeze") };
    intent.change = Some(Box::new(ChangeApproval::Approved { change_digest: Digest::ZERO, review: reviewed }));
    world.finish_landing(landing);
    world.events.push(queue_leaf(review, Some(RequestEnd::Stopped)));
    assert_eq!(outcomes(&world), [ActionOutcome::Spent, ActionOutcome::Done]);
    let spent = &index(&world).actions[0];
    assert!(spent.spent_by == Some(landing) && !spent.may_have_landed());
}

#[test]
fn a_review_that_is_kept_stays_open_in_the_next_epoch() {
    let mut world = World::new();
    world.freeze_landing(MAIN, 0, 1);
    let mut index = index(&world);
    index.actions[0].request_and_expiry = Some((Digest::ZERO, u64::MAX));
    let epoch = world.governance().epoch.clone();
    let change = QueueChange::ReviewKept(epoch.autonomy_epoch);
    let kept = QueueEvent { request_id: Digest::ZERO, change, ended_intents: Vec::new() };
    for (event, outcome) in [
        (Event::EpochPublished { record: Box::new(epoch) }, ActionOutcome::Voided),
        (Event::Queue { record: Box::new(kept), origination: None }, ActionOutcome::Open),
    ] {
        index.apply(99, &event);
        assert_eq!(index.actions[0].outcome, outcome);
    }
}
