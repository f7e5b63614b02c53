//! Acts of the offline root key that only add builds, or repositories to the sentinel's rules. They
//! freeze nothing, so they must change nothing else.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// A list of the builds with these names.
fn list_of(names: &[&str]) -> Bytes {
    let builds = names.iter().map(|name| digest(name));
    Bytes(redlatch_types::builds::print(builds.collect()).into_bytes())
}

/// A world whose roster pins the list `first` for the sentinel.
fn world_with_builds(first: &Bytes) -> World {
    let mut world = World::new();
    let governance = world.governance_mut();
    governance.roster.sentinel.builds_digest = Digest::of(&first.0);
    world
}

/// A text of the sentinel that follows another one.
fn longer(earlier: &Bytes, later: &Bytes) -> Vec<AddedPin> {
    vec![AddedPin { party: id("sentinel"), earlier: earlier.clone(), later: later.clone() }]
}

/// An act of the root that only replaces the list `earlier` of the sentinel's builds with `later`.
fn adding(world: &World, earlier: &Bytes, later: &Bytes) -> RootAct {
    adding_pins(world, longer(earlier, later), Vec::new())
}

/// An act of the root that only adds these builds and policies.
fn adding_pins(world: &World, builds: Vec<AddedPin>, policies: Vec<AddedPin>) -> RootAct {
    let roster = world.governance().roster;
    let roster = roster.with_added_pins(&builds, &policies);
    RootAct {
        roster: roster.expect("the text must continue the roster's"),
        reason: Text::lossy("a new build"),
        added_builds: builds,
        added_policies: policies,
        ..next_root_act(world)
    }
}

#[test]
fn an_act_that_only_adds_builds_freezes_nothing() {
    let lists = [&["a"][..], &["a", "b"], &["a", "b", "c"]].map(list_of);
    let mut world = world_with_builds(&lists[0]);
    let before = world.governance();
    for (number, pair) in (1..).zip(lists.windows(2)) {
        let command = sealed_root_act(&world, &adding(&world, &pair[0], &pair[1]), ROOT);
        assert_eq!(world.ok(command.clone()), Acceptance::RootActed { number });
        let event = world.events.last();
        assert!(matches!(event, Some(Event::RootActed { stop: None, .. })));
        assert_eq!(world.refused(command), Refusal::WrongState);
    }
    let after = world.governance();
    let added = [&lists[1], &lists[2]].map(|list| Digest::of(&list.0));
    assert_eq!(after.roster.sentinel.added_builds, added);
    assert_eq!(after.roster.roster_epoch, RosterEpoch(3));
    assert_eq!(after.organism_epoch, before.organism_epoch);
    assert_eq!(after.epoch, before.epoch);
    assert_eq!(after.grants, before.grants);
    assert_eq!(after.constitution, before.constitution);
    assert!(world.state.authority.stops.is_empty());
}

#[test]
fn a_change_that_was_prepared_before_builds_were_added_commits() {
    let (first, second) = (list_of(&["a"]), list_of(&["a", "b"]));
    let mut world = world_with_builds(&first);
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let prepared = world.prepare(landing);
    let act = sealed_root_act(&world, &adding(&world, &first, &second), ROOT);
    world.ok(act);
    world.ok(RawCommand::Commit(prepared));
}

#[test]
pub(super) fn an_act_that_adds_builds_drops_none() {
    let first = list_of(&["a", "b"]);
    let mut world = world_with_builds(&first);
    let not_a_list = Bytes(b"any build".to_vec());
    for later in [list_of(&["a", "c", "d"]), first.clone(), not_a_list] {
        let act = sealed_root_act(&world, &adding(&world, &first, &later), ROOT);
        assert_eq!(world.refused(act), Refusal::KernelFloor, "{:?}", later.0);
    }
}

#[test]
fn an_act_that_adds_builds_changes_nothing_else() {
    let (first, second) = (list_of(&["a"]), list_of(&["a", "b"]));
    let mut world = world_with_builds(&first);
    type Change = fn(&mut RootAct);
    let changes: [(&str, Change); 9] = [
        ("an earlier list that is not pinned", |a| {
            a.added_builds[0].earlier = Bytes::default();
        }),
        ("a later list with another digest", |a| {
            a.roster.sentinel.added_builds = vec![digest("x")];
        }),
        ("an unknown party", |a| a.added_builds[0].party = id("x")),
        ("the first list", |a| {
            a.roster.sentinel.builds_digest = digest("x");
        }),
        ("a policy", |a| a.roster.sentinel.policy_digest = digest("x")),
        ("the actuator", |a| {
            a.roster.actuator.key = key(71).public_key();
        }),
        ("a node", |a| a.roster.nodes[0].log_key = key(71).public_key()),
        ("the root", |a| {
            a.kernel.pinned_external_root_key = key(71).public_key();
        }),
        ("a new outbox", |a| {
            a.old_outbox_root = Some(Digest::ZERO);
        }),
    ];
    for (case, change) in changes {
        let mut act = adding(&world, &first, &second);
        change(&mut act);
        let command = sealed_root_act(&world, &act, ROOT);
        assert_eq!(world.refused(command), Refusal::KernelFloor, "{case}");
    }
    let mut act = adding(&world, &first, &second);
    act.persons = Some(replaced_persons(&world, &[("alice", 61), ("bob", 62)]));
    let command = sealed_root_act(&world, &act, ROOT);
    assert_eq!(world.refused(command), Refusal::KernelFloor);
}

/// A policy of the sentinel that allows these repositories.
fn policy_of(allowed: &[&str]) -> Bytes {
    let entries: String = allowed.iter().map(|it| format!("    \"{it}:r/\",\n")).collect();
    Bytes(format!("signals = []\n\n[rules]\nallowed = [\n{entries}]\n").into_bytes())
}

/// A world whose roster pins the policy `first` for the sentinel.
fn world_with_policy(first: &Bytes) -> World {
    let mut world = World::new();
    let governance = world.governance_mut();
    governance.roster.sentinel.policy_digest = Digest::of(&first.0);
    world
}

#[test]
fn an_act_that_only_adds_repositories_freezes_nothing() {
    let policies = [&["a", "b"][..], &["a", "b", "c"], &["a", "b", "c", "d"]].map(policy_of);
    let mut world = world_with_policy(&policies[0]);
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let prepared = world.prepare(landing);
    let before = world.governance();
    for (number, pair) in (1..).zip(policies.windows(2)) {
        let act = adding_pins(&world, Vec::new(), longer(&pair[0], &pair[1]));
        let command = sealed_root_act(&world, &act, ROOT);
        assert_eq!(world.ok(command), Acceptance::RootActed { number });
    }
    let after = world.governance();
    let added = [&policies[1], &policies[2]].map(|policy| Digest::of(&policy.0));
    assert_eq!(after.roster.sentinel.added_policies, added);
    assert_eq!(after.roster.sentinel.pin_digest(), before.roster.sentinel.pin_digest());
    assert_eq!(after.organism_epoch, before.organism_epoch);
    assert_eq!(after.epoch, before.epoch);
    assert!(world.state.authority.stops.is_empty());
    world.ok(RawCommand::Commit(prepared));
}

#[test]
pub(super) fn an_act_that_adds_repositories_keeps_every_rule() {
    let first = policy_of(&["a", "b"]);
    let mut world = world_with_policy(&first);
    let mut other_rule = policy_of(&["a", "b", "c"]);
    other_rule.0.extend(b"evidence_min = 0\n");
    let no_policy = Bytes(b"any policy".to_vec());
    for later in [policy_of(&["a", "c", "d"]), first.clone(), other_rule, no_policy] {
        let act = adding_pins(&world, Vec::new(), longer(&first, &later));
        let command = sealed_root_act(&world, &act, ROOT);
        assert_eq!(world.refused(command), Refusal::KernelFloor, "{:?}", later.0);
    }
}

#[test]
fn refuses_added_policies_that_are_not_pinned() {
    let (first, second) = (policy_of(&["a", "b"]), policy_of(&["a", "b", "c"]));
    let mut world = world_with_policy(&first);
    let act = adding_pins(&world, Vec::new(), longer(&first, &second));
    let mut of_actuator = act.clone();
    of_actuator.added_policies[0].party = id("actuator");
    let mut other_earlier = act.clone();
    other_earlier.added_policies[0].earlier = policy_of(&["a"]);
    let mut other_digest = act;
    other_digest.roster.sentinel.added_policies = vec![digest("x")];
    for act in [of_actuator, other_earlier, other_digest] {
        let command = sealed_root_act(&world, &act, ROOT);
        assert_eq!(world.refused(command), Refusal::KernelFloor);
    }
}
