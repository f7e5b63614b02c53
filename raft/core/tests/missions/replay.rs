//! A mission survives the death of any leader: the next one continues from a snapshot and the later
//! entries, and no repeated command has a second effect.

use redlatch_journal::{EntryId, State};

use super::*;

/// A whole mission with readiness, a landing, nested branches, answers, a RED and its reset.
/// Afterwards the next mission has the slot, and the record of the first one is confirmed.
fn recorded_mission() -> World {
    let mut world = World::with_runner();
    let first = world.propose_mission(brief_with_readiness());
    prove_readiness(&mut world, first);
    alice_says(&mut world, first, MissionDecision::Confirm);
    let second = world.start_mission(brief());
    world.land_for(first, NO_COMMIT, 1);
    let claimed = candidate(&world);
    world.claim_value(first, claimed);
    open(&mut world, first, &blocker("flaky-test"));
    open(&mut world, first, &blocker("full-disk"));
    solve(&mut world, first);
    alice_says(&mut world, first, MissionDecision::Unblock { branch: 1 });
    prove_tests(&mut world, first);
    let red = Outbox::new().red(&world, &RedScope::Mission(first.id()));
    let latch = world.latch(red);
    alice_says(&mut world, first, MissionDecision::Approve);
    world.stop(latch);
    world.make_change(reset(&[1]));
    prove_reset(&mut world, first);
    world.act(first, MissionAct::Park { branch: 1 });
    world.act(first, complete());
    assert_eq!(slot(&world), Some(second));
    world.confirm_records(1);
    world
}

/// Applies the entry with this position in the log.
fn apply(state: &mut State, position: usize, entry: &[Vec<u8>]) {
    let entry_id = EntryId { term: 1, leader: 1, index: position as u64 + 1 };
    state.apply(entry_id, entry);
}

#[test]
fn a_mission_continues_from_a_snapshot_after_any_entry() {
    let world = recorded_mission();
    assert_replays(&world);
    let mut state = State::new();
    for (position, entry) in world.entries.iter().enumerate() {
        apply(&mut state, position, entry);
        let snapshot = State::from_bytes(&state.to_bytes());
        let mut next = snapshot.expect("the snapshot must decode");
        assert_eq!(next.authority.missions, state.authority.missions);
        for (position, entry) in world.entries.iter().enumerate().skip(position + 1) {
            apply(&mut next, position, entry);
        }
        assert_eq!(next.digest(), world.state.digest());
        assert_eq!(next.tree_head(), world.state.tree_head());
    }
}

/// Digest of the state without the number of audit lines, which refusals raise.
fn digest_without_audits(world: &World) -> Digest {
    let mut authority = world.state.authority.clone();
    authority.audits.clear();
    authority.stepped.clear();
    authority.digest()
}

#[test]
fn a_repeat_of_any_command_of_a_mission_changes_nothing() {
    let mut world = recorded_mission();
    let before = digest_without_audits(&world);
    let setup = World::with_runner().entries.len();
    for entry in world.entries.split_off(setup) {
        world.apply_bytes(entry);
        assert_eq!(digest_without_audits(&world), before);
    }
}

#[test]
fn a_panel_and_its_runs_survive_a_snapshot_and_a_repeat_after_each_entry() {
    let mut world = panels::with_panel(work_contract(|_| {}));
    panels::all_answer(&mut world);
    panels::choose(&mut world, "reviewer", ReviewVerdict::Approve).unwrap();
    world.act_as("agent", delegation::delegation(|_| {})).unwrap();
    world.run_until(RunPhase::Landed);
    runs::take_over(&mut world).unwrap();
    world.run_until(RunPhase::Landed);
    assert_replays(&world);
    let mut state = State::new();
    for (position, entry) in world.entries.iter().enumerate() {
        apply(&mut state, 2 * position, entry);
        state = State::from_bytes(&state.to_bytes()).expect("the snapshot must decode");
        apply(&mut state, 2 * position + 1, entry);
    }
    assert_eq!(state.authority.missions, world.state.authority.missions);
}
