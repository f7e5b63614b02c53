//! Replay: the same entries give the same state, the leaves (the stored events) rebuild it and can
//! be decided again, and no bytes cause a panic.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use std::collections::BTreeSet;

use super::world::*;
use proptest::prelude::*;
use redlatch_journal::replay::{BadLeaf, CheckedLeaf, LeafFault, decide_again};
use redlatch_journal::{EntryId, State};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::{Canonical, Refusal};

/// A history with landings, refusals, a RED and its stop.
fn history() -> World {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 7);
    let digest = world.freeze_landing(MAIN, 7, 8);
    let late = world.prepare(digest);
    let mut outbox = Outbox::new();
    let red = outbox.red(&world, &RedScope::Intent(digest));
    let latch = world.latch(red);
    world.refused(RawCommand::Commit(late));
    world.stop(latch);
    let ack = world.ack(latch, 1);
    world.ok(ack);
    world.tick(START + 5 * MINUTE);
    world.apply(RawCommand::Checkpoint);
    world
}

fn entry_id(index: u64) -> EntryId {
    EntryId { term: 1, leader: 1, index }
}

#[test]
fn the_same_entries_give_the_same_state_and_leaves() {
    let world = history();
    let mut again = State::new();
    let mut leaves = Vec::new();
    for (entry, index) in world.entries.iter().zip(1..) {
        leaves.extend(again.apply(entry_id(index), entry).leaves);
    }
    assert_eq!(again, world.state);
    assert_eq!(leaves, world.leaves);
    assert_eq!(again.digest(), world.state.digest());
}

#[test]
fn evolving_over_the_leaves_gives_the_same_authority_and_tree() {
    let world = history();
    let mut replayed = State::new();
    let mut roots = 0;
    for leaf in &world.leaves {
        let before = replayed.digest();
        if let Event::StateRoot { root } = replayed.replay(leaf).unwrap() {
            assert_eq!(root.authority_digest, before);
            roots += 1;
        }
    }
    assert_eq!(roots, 1);
    assert_eq!(replayed.authority, world.state.authority);
    assert_eq!(replayed.tree_head(), world.state.tree_head());
}

/// The numbers of all kinds of events. They come from the decoder, so a new kind cannot be missing.
fn event_kinds() -> BTreeSet<u16> {
    let exists = |kind: &u16| {
        let without_fields = minicbor::to_vec((kind, [0u8; 0])).unwrap();
        let decoded = minicbor::decode::<Event>(&without_fields);
        !decoded.is_err_and(|error| error.is_unknown_variant())
    };
    (0..1_000).filter(exists).collect()
}

/// The number of a leaf's kind, from `[kind, [fields]]`.
fn kind_of(leaf: &[u8]) -> u16 {
    let mut decoder = minicbor::Decoder::new(leaf);
    decoder.array().unwrap();
    decoder.u16().unwrap()
}

#[test]
fn every_kind_of_event_occurs_in_a_replayed_journal() {
    let mut replayed = BTreeSet::new();
    for world in super::codec::HISTORIES.map(|(_, _, history)| history(LATEST_LEVEL)).into_iter().chain([history()]) {
        assert_replays(&world);
        replayed.extend(world.leaves.iter().map(|leaf| kind_of(leaf)));
    }
    assert_eq!(replayed, event_kinds(), "add each new kind of event to a history in world/histories.rs");
}

#[test]
fn names_the_first_leaf_that_does_not_follow() {
    let world = history();
    let position = |word: &str| {
        let found = world.events.iter().position(|it| it.word() == word);
        found.expect("the history must have such an event")
    };
    // The state root at the end covers every leaf before it.
    for omitted in 0..world.leaves.len() - 1 {
        let mut leaves = world.leaves.clone();
        leaves.remove(omitted);
        let found = decide_again(&leaves).expect_err("a leaf is missing");
        assert!(found.position >= omitted, "{omitted}: {found:?}");
    }
    let committed = position("committed");
    let Event::Committed { mut marker } = world.events[committed].clone() else { panic!("another event") };
    marker.marker = marker.marker.next();
    let mut leaves = world.leaves.clone();
    leaves[committed] = Event::Committed { marker }.to_canonical();
    let found = decide_again(&leaves).err();
    assert_eq!(found, Some(BadLeaf { position: committed, fault: LeafFault::OtherEvent("committed") }));
    // No command leads to a grant without a decision.
    let grant = world.governance().grants.into_values().next();
    let given = Event::GrantGiven { replaces: None, grant: Box::new(grant.expect("a grant").grant) };
    let mut leaves = world.leaves.clone();
    leaves.push(given.to_canonical());
    let found = decide_again(&leaves).err();
    assert_eq!(found, Some(BadLeaf { position: world.leaves.len(), fault: LeafFault::NotDue }));
    let cut = position("safety_committed");
    let found = decide_again(&world.leaves[..cut]).err();
    let incomplete = LeafFault::Incomplete("safety_committed");
    assert_eq!(found, Some(BadLeaf { position: cut, fault: incomplete }));
}

#[test]
fn refuses_a_leaf_whose_evidence_is_not_signed() {
    let world = history();
    let leaf = |event: &Event| CheckedLeaf::of(&event.to_canonical()).err();
    let signed = world.events.iter().filter_map(|event| match event {
        Event::Ticked { tick: number, state_time: time, readings } => Some((*number, *time, readings.clone())),
        _ => None,
    });
    for (number, time, mut readings) in signed {
        readings[0].signature = readings[1].signature;
        let forged = leaf(&Event::Ticked { tick: number, state_time: time, readings });
        assert_eq!(forged, Some(LeafFault::BadEvidence(Refusal::BadSignature)));
    }
}

#[test]
fn a_snapshot_is_the_state_that_its_state_root_names() {
    let world = history();
    let bytes = world.state.to_bytes();
    let restored = State::from_bytes(&bytes).unwrap();
    assert_eq!(restored, world.state);
    let Some(Event::StateRoot { root }) = world.events.last() else { panic!("a checkpoint must end with a StateRoot") };
    assert_eq!(root.authority_digest, restored.digest());
    assert_eq!(root.size + 1, restored.log.frontier.size());
}

#[test]
fn a_state_root_follows_every_boundary() {
    let mut world = World::new();
    let every = redlatch_types::limits::STATE_ROOT_EVERY_LEAVES;
    let mut time = world.now();
    while world.state.log.frontier.size() < every + 2 {
        time += 1;
        world.tick(time);
    }
    let roots: Vec<u64> = world
        .events
        .iter()
        .filter_map(|e| match e {
            Event::StateRoot { root } => Some(root.size),
            _ => None,
        })
        .collect();
    assert_eq!(roots, [every]);
}

/// `stepped` has the intents that made a step in the current entry. The state root leaves it out,
/// because each entry starts with an empty one.
#[test]
fn a_state_root_after_a_step_in_its_entry_equals_the_replayed_state() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let freeze_command = world.freeze_command(AGENT, "agent", &proposal);
    world.apply_together(vec![freeze_command, RawCommand::Checkpoint]);
    let Some(Event::StateRoot { root }) = world.events.last() else {
        panic!("a checkpoint must end with a StateRoot");
    };
    let mut state = State::new();
    let (_, before) = world.leaves.split_last().expect("the world must have leaves");
    for leaf in before {
        state.replay(leaf).expect("every leaf must decode");
    }
    assert_eq!(root.authority_digest, state.digest());
}

#[test]
fn asks_for_a_signed_head_only_after_events_that_need_one() {
    let mut world = World::new();
    let number = world.state.authority.clock.tick.next();
    let readings = world.readings(&[(1, START + 9_000), (2, START + 9_000)]);
    let tick = RawCommand::Tick { tick: number, readings }.to_canonical();
    let applied = world.state.apply(entry_id(100), &[tick]);
    assert_eq!(applied.tree_head, Some(world.state.tree_head()));
    let undecodable = world.state.apply(entry_id(101), &[vec![0xff]]);
    assert_eq!(undecodable.tree_head, None);
    assert!(undecodable.leaves.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// No bytes cause a panic in `apply`, changed commands included.
    #[test]
    fn apply_never_panics(
        which: prop::sample::Index,
        at_byte: prop::sample::Index,
        flip in 1..=255u8,
        cut in 0usize..8,
    ) {
        let world = history();
        let entry = which.get(&world.entries);
        let mut bytes = entry[0].clone();
        let i = at_byte.index(bytes.len());
        bytes[i] ^= flip;
        bytes.truncate(bytes.len() - cut.min(bytes.len()));
        let mut state = world.state.clone();
        let applied = state.apply(entry_id(1_000), &[bytes]);
        prop_assert_eq!(applied.outcomes.len(), 1);
    }

    /// A damaged leaf is refused or applied. It never causes a panic.
    #[test]
    fn replay_of_a_damaged_leaf_never_panics(
        which: prop::sample::Index,
        at_byte: prop::sample::Index,
        flip in 1..=255u8,
    ) {
        let world = history();
        let mut leaf = which.get(&world.leaves).clone();
        let i = at_byte.index(leaf.len());
        leaf[i] ^= flip;
        let mut state = world.state.clone();
        #[expect(clippy::let_underscore_must_use, reason = "only a panic fails this test")]
let _ = state.replay(&leaf);
        let mut empty = State::new();
        #[expect(clippy::let_underscore_must_use, reason = "only a panic fails this test")]
let _ = empty.replay(&leaf);
    }

    /// A changed command never has the effect of the original.
    #[test]
    fn a_mutated_signed_command_is_refused(at_byte: prop::sample::Index, flip in 1..=255u8) {
        let mut world = World::new();
        let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
        let mut bytes = world.freeze_command(AGENT, "agent", &proposal).to_canonical();
        let i = at_byte.index(bytes.len());
        bytes[i] ^= flip;
        let outcome = world.apply_bytes(vec![bytes]).remove(0);
        prop_assert!(outcome.reply.is_err());
        let changed = world.events.iter().any(|e| matches!(e, Event::Frozen { .. }));
        prop_assert!(!changed);
    }
}
