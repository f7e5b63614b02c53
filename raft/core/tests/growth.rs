//! Finished actions cost nothing but disk. No command, tick or RED walks over them or copies them,
//! and the state forgets them.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_journal::authority::{EffectStage, IntentStage, TransactionStage};
use redlatch_journal::{Authority, EntryId, State};
use redlatch_types::command::RawCommand;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn unfinished(state: &Authority) -> BTreeSet<IntentDigest> {
    let intents = state.unfinished_intents();
    intents.map(|(digest, _)| *digest).collect()
}

/// The unfinished intents, found by a walk over all intents.
fn unfinished_by_walk(state: &Authority) -> BTreeSet<IntentDigest> {
    let is_finished = |stage: &IntentStage| match stage {
        IntentStage::Frozen | IntentStage::Authorized(_) => false,
        IntentStage::InTransaction(id) => matches!(
            state.transactions[id].stage,
            TransactionStage::Committed {
                effect: EffectStage::Done(_)
                    | EffectStage::Failed(_)
                    | EffectStage::Withheld(_)
                    | EffectStage::RolledBack(_),
                ..
            }
        ),
    };
    let unfinished = state.intents.iter().filter(|(_, it)| !is_finished(&it.stage));
    unfinished.map(|(digest, _)| *digest).collect()
}

/// The number of open intents of each proposer, found by a walk over all intents.
fn open_by_walk(state: &Authority) -> BTreeMap<SubjectId, usize> {
    let mut open = BTreeMap::new();
    for intent in state.intents.values() {
        let is_open = match &intent.stage {
            IntentStage::Frozen | IntentStage::Authorized(_) => true,
            IntentStage::InTransaction(id) => state.transactions[id].stage == TransactionStage::Prepared,
        };
        let subject = intent.intent.caller_subject_id.clone();
        *open.entry(subject).or_default() += usize::from(is_open);
    }
    open
}

/// A node that has restored a snapshot builds the index again. It must reach the same state.
#[test]
fn finds_the_unfinished_intents_after_every_event_and_in_every_snapshot() {
    for world in [full_history(LATEST_LEVEL), governed_history(LATEST_LEVEL)] {
        let mut state = State::new();
        for leaf in &world.leaves {
            let snapshot = state.to_bytes();
            let mut restored = State::from_bytes(&snapshot).expect("a snapshot must decode");
            for state in [&mut state, &mut restored] {
                state.replay(leaf).expect("every leaf must decode");
                let authority = &state.authority;
                assert_eq!(unfinished(authority), unfinished_by_walk(authority));
                for (subject, open) in open_by_walk(authority) {
                    assert_eq!(authority.open_intents_of(&subject), open, "{subject}");
                }
            }
            assert_eq!(restored.digest(), state.digest());
        }
    }
}

#[test]
fn no_walk_and_no_copy_contains_finished_actions() {
    let mut world = World::new();
    let copied_bytes = |world: &World| {
        let copy = world.state.authority.without_actions();
        copy.to_canonical().len()
    };
    let before = copied_bytes(&world);
    for commit in 1..=5 {
        world.land(MAIN, commit - 1, commit);
    }
    assert_eq!(world.state.authority.intents.len(), 5);
    assert_eq!(unfinished(&world.state.authority), BTreeSet::new());
    assert_eq!(copied_bytes(&world), before);
}

#[test]
fn a_finished_action_leaves_the_state_at_the_end_of_its_window() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 7);
    let end = world.now() + limits::COMPENSATION_WINDOW_MS;
    world.tick(end - 1);
    assert_eq!(world.state.authority.intents.len(), 1);
    world.tick(end);
    let authority = &world.state.authority;
    assert!(authority.intents.is_empty() && authority.transactions.is_empty());
}

#[test]
fn a_withdrawn_action_leaves_nothing_in_the_state() {
    let mut world = World::new();
    let before = world.state.authority.clone();
    for commit in 1..=5 {
        let withdrawal =
            Withdrawal { intent_digest: world.freeze_landing(MAIN, NO_COMMIT, commit), reason: Text::default() };
        let payload = withdrawal.to_canonical();
        let record = world.envelope_record("agent", &payload);
        let envelope = Envelope::sign(world.scope(), &key(AGENT), &record);
        world.ok(RawCommand::Withdraw { envelope, payload: Bytes(payload) });
    }
    // The journal remembers the outcome of a command until the command expires.
    world.tick(world.now() + 10 * MINUTE);
    let mut after = world.state.authority.clone();
    (after.clock, after.stop_path_proven_at) = (before.clock, before.stop_path_proven_at);
    assert_eq!(after, before);
}

#[test]
fn a_snapshot_reuses_the_bytes_behind_its_state_root() {
    let mut world = full_history(LATEST_LEVEL);
    let at = EntryId { term: 1, leader: 1, index: 1_000_000 };
    let checkpoint = RawCommand::Checkpoint.to_canonical();
    let applied = world.state.apply(at, &[checkpoint]);
    assert!(applied.state_root.is_some());
    let bytes = world.state.to_bytes_with(&applied.authority);
    assert_eq!(bytes, world.state.to_bytes());
}
