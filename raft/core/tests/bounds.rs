//! Every list in the state and in a command has a limit. Most tests reach a limit and then exceed it
//! by one. The last tests check what counts against a limit, and what frees a place.

use redlatch_journal::authority::{FirstOutcome, IntentStage, TrackedIntent, TrackedResource, TransactionStage};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, RedArrival};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn numbered_digest(n: usize) -> Digest {
    Digest::of_parts(&[b"bound", &n.to_be_bytes()])
}

/// Adds changed copies of a frozen intent to the state.
fn add_intent_copies(world: &mut World, copies: usize, change: impl Fn(&mut TrackedIntent)) {
    let digest = world.freeze_landing("refs/heads/first", NO_COMMIT, 7);
    let intents = &mut world.state.authority.intents;
    let mut copy = intents[&digest].clone();
    change(&mut copy);
    for n in 1..copies {
        intents.insert(IntentDigest(numbered_digest(n)), copy.clone());
    }
}

/// The reply to a freeze by this subject, signed with key `n`.
fn try_freeze(world: &mut World, n: u8, subject: &str) -> Result<Acceptance, Refusal> {
    let proposal = world.proposal(subject, MAIN, NO_COMMIT, 7);
    let command = world.freeze_command(n, subject, &proposal);
    world.apply(command).reply
}

#[test]
fn limits_the_open_intents_of_each_subject() {
    let mut world = World::new();
    add_intent_copies(&mut world, limits::INTENTS_OPEN_PER_SUBJECT_MAX - 1, |_| {});
    assert!(try_freeze(&mut world, AGENT, "agent").is_ok(), "the last free place must be usable");
    let one_too_many = try_freeze(&mut world, AGENT, "agent");
    assert_eq!(one_too_many, Err(Refusal::LimitExceeded));
    assert!(try_freeze(&mut world, OTHER_AGENT, "other").is_ok());
    // A committed intent is no longer open. A prepared one is.
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 9);
    let id = world.prepare(digest);
    let copies = limits::INTENTS_OPEN_PER_SUBJECT_MAX;
    add_intent_copies(&mut world, copies, |i| i.stage = IntentStage::InTransaction(id));
    let prepared = world.state.clone();
    let one_too_many = try_freeze(&mut world, AGENT, "agent");
    assert_eq!(one_too_many, Err(Refusal::LimitExceeded));
    world.state = prepared;
    world.ok(RawCommand::Commit(id));
    // Only here intents share a transaction, so a copy of the state has to count them anew.
    world.state = world.state.clone();
    let stored = &world.state.authority.transactions[&id].stage;
    assert!(matches!(stored, TransactionStage::Committed { .. }));
    assert!(try_freeze(&mut world, AGENT, "agent").is_ok());
}

#[test]
fn bounds_the_intents_of_all_subjects() {
    let mut world = World::new();
    add_intent_copies(&mut world, limits::INTENTS_OPEN_MAX - 1, |i| {
        i.intent.caller_subject_id = id("another");
    });
    assert!(try_freeze(&mut world, AGENT, "agent").is_ok(), "the last free place must be usable");
    let one_too_many = try_freeze(&mut world, OTHER_AGENT, "other");
    assert_eq!(one_too_many, Err(Refusal::LimitExceeded));
}

#[test]
fn bounds_the_remembered_outcomes_of_a_subject() {
    let mut world = World::new();
    let first = FirstOutcome { payload_digest: Digest::ZERO, accepted: Acceptance::Checkpointed, expires_at: u64::MAX };
    let remembered = (1..limits::IDEMPOTENCY_PER_SUBJECT_MAX).map(|n| (EventId(numbered_digest(n)), first.clone()));
    let remembered = remembered.collect();
    world.state.authority.idempotency.insert(id("agent"), remembered);
    assert!(try_freeze(&mut world, AGENT, "agent").is_ok(), "the last free place must be usable");
    let one_too_many = try_freeze(&mut world, AGENT, "agent");
    assert_eq!(one_too_many, Err(Refusal::LimitExceeded));
    assert!(try_freeze(&mut world, OTHER_AGENT, "other").is_ok());
}

#[test]
fn bounds_the_resources_with_a_head() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let resource = world.intent(digest).payload.resource();
    for n in 0..limits::RESOURCES_MAX {
        let stored = TrackedResource { resource: resource.clone(), head: None, store_version: 0, reserved_by: None };
        let resources = &mut world.state.authority.resources;
        resources.insert(ResourceId(numbered_digest(n)), stored);
    }
    let capability = world.authorize(digest);
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    assert_eq!(world.refused(prepare.clone()), Refusal::LimitExceeded);
    // A known resource needs no new place, and one free place is enough.
    let resources = &mut world.state.authority.resources;
    let one = resources.remove(&ResourceId(numbered_digest(1))).expect("the resource must exist");
    let with_room = world.state.clone();
    world.ok(prepare.clone());
    world.state = with_room;
    world.state.authority.resources.insert(resource.id(), one);
    world.ok(prepare);
}

/// A sentinel that has lost its chain adds a bounded number of grounds.
#[test]
fn broken_and_early_reds_are_kept_apart_up_to_a_bound() {
    let mut world = World::new();
    let unreadable = |world: &World, n: u8| {
        let body = vec![0xa1, 0x01, 0x18, n];
        let scope = world.scope();
        let signed_bytes = sign::preimage(RedRecord::TYPE, &scope, &Digest::of(&body));
        RawCommand::LatchRed(vec![Envelope {
            scope,
            key: key(SENTINEL).public_key(),
            body: Bytes(body),
            signature: key(SENTINEL).sign(&signed_bytes),
        }])
    };
    let fork = |world: &World| {
        let mut other = Outbox::new();
        other.root = digest("elsewhere");
        other.red(world, &RedScope::Everything)
    };
    let early = |world: &World| {
        let mut later = Outbox::new();
        later.number = 1_000;
        later.red(world, &RedScope::Everything)
    };
    for n in 1..limits::RED_EARLY_MAX {
        world.state.authority.outbox.broken.insert(numbered_digest(n));
        let number = OutboxEpoch(10 + n as u64);
        world.state.authority.outbox.early.insert(number, numbered_digest(n));
    }
    let before = world.state.clone();
    for (expected, command, other) in [
        (RedArrival::Unreadable, unreadable(&world, 200), unreadable(&world, 201)),
        (RedArrival::Broken, fork(&world), unreadable(&world, 201)),
        (RedArrival::Early, early(&world), {
            let mut later = Outbox::new();
            later.number = 2_000;
            later.red(&world, &RedScope::Everything)
        }),
    ] {
        world.state = before.clone();
        let last = world.apply(command);
        let chain_places: Vec<_> = last.events.iter().filter_map(chain_place).collect();
        assert_eq!(chain_places, [expected], "the last free place must be usable");
        let one_too_many = world.apply(other);
        assert_eq!(
            (one_too_many.events, one_too_many.reply),
            (vec![], Ok(Acceptance::Latched(vec![]))),
            "{expected:?}"
        );
    }
    // Once the list is full of unreadable REDs, a broken RED adds no ground either.
    world.state = before;
    world.apply(unreadable(&world, 200));
    let one_too_many = fork(&world);
    assert!(world.apply(one_too_many).events.is_empty());
}

fn chain_place(event: &Event) -> Option<RedArrival> {
    match event {
        Event::RedLatched { arrival: chain_place, .. } => Some(*chain_place),
        _ => None,
    }
}

#[test]
fn bounds_the_parts_of_a_command() {
    let mut world = World::new();
    let number = world.state.authority.clock.tick.next();
    let reading = world.readings(&[(1, START)]).remove(0);
    for (n, expected) in
        [(limits::BATCH_COMMANDS_MAX, Refusal::TimeStale), (limits::BATCH_COMMANDS_MAX + 1, Refusal::LimitExceeded)]
    {
        let command = RawCommand::Tick { tick: number, readings: vec![reading.clone(); n] };
        assert_eq!(world.refused(command), expected, "{n} readings");
    }
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let receipt = gate_passed(&world);
    for (n, expected) in [
        (limits::POLICY_RECEIPTS_MAX, Refusal::WrongVariant),
        (limits::POLICY_RECEIPTS_MAX + 1, Refusal::LimitExceeded),
    ] {
        let receipts = vec![receipt.clone(); n];
        let command = policy_authorization(&mut world, digest, receipts);
        assert_eq!(world.refused(command), expected, "{n} receipts");
    }
    let mut outbox = Outbox::new();
    for _ in 0..=limits::RED_SEGMENT_LEN_MAX {
        outbox.red(&world, &RedScope::Mission(id("elsewhere")));
    }
    let one_too_many = RawCommand::LatchRed(outbox.entries.clone());
    assert_eq!(world.refused(one_too_many), Refusal::LimitExceeded);
    let longest = outbox.entries[..limits::RED_SEGMENT_LEN_MAX].to_vec();
    world.ok(RawCommand::LatchRed(longest));
    assert_eq!(world.state.authority.latches.len(), limits::RED_SEGMENT_LEN_MAX);
}

#[test]
fn bounds_the_bytes_of_a_command() {
    let mut world = World::new();
    for (n, expected) in
        [(limits::COMMAND_BYTES_MAX, Refusal::NotCanonical), (limits::COMMAND_BYTES_MAX + 1, Refusal::LimitExceeded)]
    {
        let outcome = world.apply_bytes(vec![vec![0; n]]).remove(0);
        assert_eq!(outcome.reply, Err(expected), "{n} bytes");
    }
}

/// Committed actions and live preparations under the same grant use its budget.
#[test]
fn counts_each_action_once_against_its_own_grant() {
    let with_budget = |budget: u64| {
        let mut record = development_genesis();
        for grant in &mut record.grants {
            grant.budget = budget;
        }
        record.activations[1].grants_digest = grants_digest(record.grants.iter());
        World::founded_by(&record)
    };
    let mut world = with_budget(1);
    let one = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.prepare(one);
    let proposal = world.proposal("other", "refs/heads/other", NO_COMMIT, 8);
    let command = world.freeze_command(OTHER_AGENT, "other", &proposal);
    let others = world.freeze(command);
    world.prepare(others);
    // An expired preparation uses no budget.
    let two = world.freeze_landing("refs/heads/two", NO_COMMIT, 9);
    let capability = world.authorize(two);
    let prepare = RawCommand::Prepare { intent_digest: two, capability_id: capability };
    assert_eq!(world.refused(prepare.clone()), Refusal::BudgetExceeded);
    world.tick(world.now() + limits::PREPARE_TTL_MS);
    world.ok(prepare);
    // A committed action counts once.
    let mut world = with_budget(2);
    for (reference, new) in [("refs/heads/a", 7), ("refs/heads/b", 8)] {
        let digest = world.freeze_landing(reference, NO_COMMIT, new);
        world.commit(digest);
    }
}

/// An expired transaction does not release a resource that a later one has reserved.
#[test]
fn an_abort_does_not_release_a_resource_that_another_transaction_holds() {
    let mut world = World::new();
    let one = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let two = world.freeze_landing(MAIN, NO_COMMIT, 8);
    let first = world.prepare(one);
    world.tick(world.now() + limits::PREPARE_TTL_MS);
    let second = world.prepare(two);
    world.ok(RawCommand::Abort { transaction_id: first, reason: AbortReason::Expired });
    let resource = world.intent(two).payload.resource().id();
    let stored = &world.state.authority.resources[&resource];
    assert_eq!(stored.reserved_by, Some(second));
    world.ok(RawCommand::Commit(second));
}

/// The journal keeps an outcome until its command expires.
#[test]
fn outcomes_are_dropped_when_their_command_expires() {
    let mut world = World::new();
    world.freeze_landing(MAIN, NO_COMMIT, 7);
    let end = world.now() + 10 * MINUTE;
    let mut refused = world.proposal("agent", MAIN, NO_COMMIT, 7);
    refused.expected_boundary_version = 9;
    let command = world.freeze_command(AGENT, "agent", &refused);
    world.refused(command);
    assert_eq!(world.state.authority.audits.len(), 1);
    world.tick(end - 1);
    assert!(world.state.authority.audits.is_empty());
    assert_eq!(world.state.authority.idempotency.len(), 1);
    world.tick(end);
    assert!(world.state.authority.idempotency.is_empty());
}
