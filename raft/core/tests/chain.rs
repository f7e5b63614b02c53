//! The order of REDs in the sentinel's chain, and the effects of a stop.
//!
//! The sentinel numbers its REDs and chains them by hash. A RED that arrives before its predecessor
//! is early. Two different REDs with the same number are a fork.

use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, RedArrival};
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn chain_place(event: &Event) -> Option<RedArrival> {
    match event {
        Event::RedLatched { arrival: chain_place, .. } => Some(*chain_place),
        _ => None,
    }
}

#[test]
fn a_repeated_fork_returns_its_own_latch() {
    let mut world = World::new();
    let honest = Outbox::new().red(&world, &RedScope::Subject(id("agent")));
    let fork = Outbox::new().red(&world, &RedScope::Subject(id("other")));
    let first = world.latch(honest.clone());
    let second = world.latch(fork.clone());
    assert_ne!(first, second);
    for (red, latch) in [(honest, first), (fork, second)] {
        let again = world.apply(red);
        assert_eq!(again.reply, Ok(Acceptance::Latched(vec![latch])));
        assert!(again.events.is_empty());
    }
}

#[test]
fn detects_two_early_reds_with_one_number_as_a_fork() {
    let mut world = World::new();
    let early = |world: &World, subject: &str| {
        let mut later = Outbox::new();
        later.number = 6;
        later.red(world, &RedScope::Subject(id(subject)))
    };
    let one = early(&world, "agent");
    let other = early(&world, "other");
    let first = world.apply(one.clone());
    assert_eq!(first.events.iter().find_map(chain_place), Some(RedArrival::Early));
    let second = world.apply(other);
    assert_eq!(second.events.iter().find_map(chain_place), Some(RedArrival::Broken));
    assert!(world.apply(one).events.is_empty());
}

/// An early RED is compared with the chain once its predecessors are latched.
#[test]
fn detects_a_fork_at_the_number_of_an_early_red() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let first = outbox.red(&world, &RedScope::Subject(id("agent")));
    let (number, root) = (outbox.number, outbox.root);
    let early = outbox.red(&world, &RedScope::Subject(id("other")));
    (outbox.number, outbox.root) = (number, root);
    let fork = outbox.red(&world, &RedScope::Subject(id("gate")));
    for (red, expected) in [
        (early.clone(), Some(RedArrival::Early)),
        (first, Some(RedArrival::Next)),
        (fork, Some(RedArrival::Broken)),
        (early, None),
    ] {
        let latched = world.apply(red);
        assert_eq!(latched.events.iter().find_map(chain_place), expected);
    }
    assert_eq!(world.state.authority.latches.len(), 3);
}

/// The highest number has no successor. It must not count as its own successor.
#[test]
fn recognises_a_repeat_of_the_highest_outbox_number() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    outbox.number = u64::MAX - 1;
    let last = outbox.red(&world, &RedScope::Everything);
    world.state.authority.outbox.number = OutboxEpoch(u64::MAX);
    world.state.authority.outbox.root = Some(outbox.root);
    assert!(world.apply(last).events.is_empty());
}

/// The watermark is the number of the last RED that was latched in order. A lower number without a
/// live latch was latched and archived earlier. Numbers start at 1, so number 0 is invalid.
#[test]
fn treats_an_archived_number_below_the_watermark_as_a_repeat() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    for subject in ["agent", "other"] {
        outbox.red(&world, &RedScope::Subject(id(subject)));
    }
    let entries = outbox.entries.clone();
    let latches = world.ok(RawCommand::LatchRed(entries.clone()));
    let Acceptance::Latched(latches) = latches else {
        panic!("the RED must be latched");
    };
    let first = RawCommand::LatchRed(vec![entries[0].clone()]);
    let repeated = world.apply(first.clone());
    assert_eq!(repeated.reply, Ok(Acceptance::Latched(vec![latches[0]])));
    let fork = Outbox::new().red(&world, &RedScope::Subject(id("gate")));
    let forked = world.apply(fork);
    assert_eq!(forked.events.iter().find_map(chain_place), Some(RedArrival::Broken));
    world.stop(latches[0]);
    let ack = world.ack(latches[0], 1);
    world.ok(ack);
    world.state.authority.latches.clear();
    let archived = world.apply(first);
    assert_eq!((archived.events, archived.reply), (vec![], Ok(Acceptance::Latched(vec![]))));
    // The last RED in order is still compared, although its latch is archived.
    let mut fork = Outbox::new();
    fork.number = 1;
    let fork = fork.red(&world, &RedScope::Subject(id("gate")));
    let before = world.state.clone();
    let forked = world.apply(fork);
    assert_eq!(forked.events.iter().find_map(chain_place), Some(RedArrival::Broken));
    world.state = before;
    let verdict = Outbox::verdict(&RedScope::Subject(id("agent")), &[], None);
    let verdict = Bytes(verdict.to_canonical());
    let number = OutboxEpoch(0);
    let root = RedRecord::root_after(&Digest::ZERO, number, &Digest::of(&verdict.0), None);
    let number_zero = RedRecord {
        outbox_epoch: number,
        previous_outbox_root_digest: Digest::ZERO,
        red_verdict: verdict,
        source_intent_digest: None,
        signed_outbox_root_digest: root,
        protected_latest_outbox_epoch: number,
    };
    let number_zero = Envelope::sign(world.scope(), &key(SENTINEL), &number_zero);
    let stopped = world.apply(RawCommand::LatchRed(vec![number_zero]));
    let chain_places: Vec<_> = stopped.events.iter().filter_map(chain_place).collect();
    assert_eq!(chain_places.len(), 1, "number 0 must be latched");
}

#[test]
fn m1_i30_a_stop_aborts_what_is_prepared_in_its_scope_and_nothing_else() {
    let mut world = World::new();
    let committed = world.freeze_landing("refs/heads/committed", NO_COMMIT, 7);
    let (landed, _) = world.commit(committed);
    let mut outside = world.proposal("other", "refs/heads/outside", NO_COMMIT, 8);
    outside.executor_subject_id = Some(id("gate"));
    let command = world.freeze_command(OTHER_AGENT, "other", &outside);
    let outside = world.freeze(command);
    let elsewhere = world.prepare(outside);
    let inside = world.freeze_landing("refs/heads/inside", NO_COMMIT, 9);
    let prepared = world.prepare(inside);
    let verdict = Outbox::verdict(&RedScope::Subject(id("agent")), &[NegativeVerb::AbortPrepare.number()], None);
    let envelope = Outbox::new().push(world.scope(), None, verdict.to_canonical());
    let latch = world.latch(RawCommand::LatchRed(vec![envelope]));
    world.stop(latch);
    let aborted: Vec<_> = world
        .events
        .iter()
        .filter_map(|event| match event {
            Event::Aborted { transaction_id: id, .. } => Some(*id),
            _ => None,
        })
        .collect();
    assert_eq!(aborted, [prepared]);
    let transactions = &world.state.authority.transactions;
    assert!(transactions.contains_key(&landed) && transactions.contains_key(&elsewhere));
    assert!(!transactions.contains_key(&prepared));
    let intents = &world.state.authority.intents;
    assert!(intents.contains_key(&committed) && intents.contains_key(&outside));
    assert!(!intents.contains_key(&inside));
}

/// A stop aborts and rolls back only if the mandate has these verbs.
#[test]
fn m1_i31_a_stop_does_no_more_than_its_verbs() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let prepared = world.prepare(digest);
    let side = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let (id_of_side, marker) = world.commit(side);
    let claim = world.claim(id_of_side, marker);
    world.ok(claim);
    let before = world.governance().grants;
    let red = Outbox::new().red(&world, &RedScope::Subject(id("agent")));
    let latch = world.latch(red);
    world.stop(latch);
    assert!(world.state.authority.transactions.contains_key(&prepared));
    assert_eq!(world.governance().grants, before);
    let marker = world.events.iter().find_map(|event| match event {
        Event::SafetyCommitted { marker } => Some(marker.compensates.clone()),
        _ => None,
    });
    assert_eq!(marker, Some(Vec::new()));
}

/// A stop revokes or lowers the grants of the named subject, or of all subjects.
#[test]
fn m1_i17_a_stop_revokes_and_lowers_the_grants_that_it_names() {
    let grants_after_stop = |scope: RedScope, verb: NegativeVerb| {
        let mut world = World::new();
        let verdict = Outbox::verdict(&scope, &[verb.number()], None).to_canonical();
        let envelope = Outbox::new().push(world.scope(), None, verdict);
        let latch = world.latch(RawCommand::LatchRed(vec![envelope]));
        world.stop(latch);
        let grants = world.governance().grants;
        let mut remaining: Vec<_> =
            grants.values().map(|g| (g.grant.subject_id.to_string(), g.grant.max_tier)).collect();
        remaining.sort();
        remaining
    };
    use NegativeVerb::{Demote, Revoke};
    let grant = |name: &str, tier| (name.to_owned(), tier);
    let agent = RedScope::Subject(id("agent"));
    let class = RedScope::ActionClass(ActionClass::Land);
    assert_eq!(grants_after_stop(agent.clone(), Revoke), [grant("other", Tier::A3)]);
    assert_eq!(grants_after_stop(RedScope::Everything, Revoke), []);
    let unchanged_grants = [grant("agent", Tier::A3), grant("other", Tier::A3)];
    assert_eq!(grants_after_stop(class.clone(), Revoke), unchanged_grants);
    assert_eq!(grants_after_stop(class, Demote), unchanged_grants);
    let one = [grant("agent", Tier::A2), grant("other", Tier::A3)];
    assert_eq!(grants_after_stop(agent, Demote), one);
    let lower = [grant("agent", Tier::A2), grant("other", Tier::A2)];
    assert_eq!(grants_after_stop(RedScope::Everything, Demote), lower);
}

#[test]
fn refuses_an_attempt_for_a_latch_that_does_not_exist() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    let attempt = world.attempt(latch);
    for (number, refusal) in [(0, Refusal::WrongState), (2, Refusal::WrongState)] {
        let mut other = attempt.clone();
        other.latch_epoch = LatchNumber(number);
        let store = RawCommand::StoreSafetyIntent(Box::new(other));
        assert_eq!(world.refused(store), refusal, "{number}");
    }
    world.stop(latch);
    let ack = world.ack(latch, 1);
    world.ok(ack);
    let store = RawCommand::StoreSafetyIntent(Box::new(attempt));
    assert_eq!(world.refused(store), Refusal::StaleLatchClaim, "archived");
    for number in [0, 2] {
        let unknown = world.ack(LatchNumber(number), 1);
        assert_eq!(world.refused(unknown), Refusal::WrongState, "{number}");
    }
}

#[test]
fn a_red_about_one_intent_stops_its_proposer_and_not_another() {
    let mut world = World::new();
    let mut proposal = world.proposal("other", "refs/heads/other", NO_COMMIT, 8);
    proposal.executor_subject_id = Some(id("gate"));
    let command = world.freeze_command(OTHER_AGENT, "other", &proposal);
    let others = world.freeze(command);
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let red = Outbox::new().red(&world, &RedScope::Intent(digest));
    world.latch(red);
    world.commit(others);
    // If the entry and its verdict name different intents, the RED stops everything.
    let verdict = Outbox::verdict(&RedScope::Intent(others), &[], None).to_canonical();
    let mut outbox = Outbox::new();
    outbox.number = 1;
    outbox.root = world.state.authority.outbox.root.expect("a RED must be latched");
    let mixed = outbox.push(world.scope(), Some(digest), verdict);
    let latch = world.latch(RawCommand::LatchRed(vec![mixed]));
    let receipt = &world.state.authority.latches[&latch].receipt;
    assert_eq!(receipt.mandate, redlatch_types::mandate::Mandate::everything());
}
