//! A new history after the loss of the journal: the root's act begins it from the kept leaves.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_journal::authority::Governance;
use redlatch_journal::replay::decide_again;
use redlatch_journal::summary::root_act as root_act_text;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Event, StopCause};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn governance_after(change: impl FnOnce(&mut JournalRecovery)) -> Result<Governance, Refusal> {
    let mut world = World::new();
    recover(&mut world, change)?;
    Ok(world.governance())
}

#[test]
fn a_recovery_freezes_everything_and_goes_on_after_all_numbers() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 1);
    let landing = world.freeze_landing(MAIN, 1, 2);
    let prepared = world.prepare(landing);
    world.sends_pulses = false;
    let applied = recover(&mut world, |_| {}).expect("the act must follow");
    assert!(matches!(applied.state_root, Some(Event::StateRoot { .. })));
    assert_eq!(applied.tree_head, Some(world.state.tree_head()));
    let after = world.governance();
    assert_eq!((after.history, after.organism_epoch), (1, LAST_NUMBER + 1));
    assert_eq!(after.root_acts, LAST_NUMBER + 1);
    assert_eq!(after.roster.roster_epoch, RosterEpoch(LAST_NUMBER + 1));
    assert_eq!(after.epoch.autonomy_epoch, AutonomyEpoch(LAST_NUMBER + 1));
    assert_eq!(after.quorum_key, None);
    let authority = &world.state.authority;
    assert_eq!(authority.issued.marker, MarkerNumber(LAST_NUMBER));
    let grounds: Vec<_> = authority.stops.values().map(|it| &it.cause).collect();
    assert_eq!(grounds, [&StopCause::RootAct { number: LAST_NUMBER + 1 }]);
    // Permissions of the earlier history are void.
    world.ok(world.pulse(world.now()));
    assert_eq!(world.refused(RawCommand::Commit(prepared)), Refusal::Frozen);
}

#[test]
fn the_leaves_alone_lead_into_the_new_history() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 1);
    recover(&mut world, |_| {}).expect("the act must follow");
    let again = decide_again(&world.leaves).expect("every leaf must follow");
    assert_eq!(again.authority, world.state.authority);
    assert_eq!(again.tree_head(), world.state.tree_head());
}

#[test]
fn the_sentinel_goes_on_with_its_chain_after_a_recovery() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    let subject = |name: &str| RedScope::Subject(id(name));
    let first = outbox.red(&world, &subject("agent"));
    let under_way = world.latch(first);
    recover(&mut world, |_| {}).expect("the act must follow");
    let second = outbox.red(&world, &subject("other"));
    let latch = world.latch(second);
    assert_eq!(latch, LatchNumber(LAST_NUMBER + 1));
    let latches = &world.state.authority.latches;
    assert_eq!(latches[&latch].receipt.mandate.scopes, [subject("other")]);
    // The stop of the first RED still ends, and needs no acknowledgement.
    world.stop(under_way);
    assert!(!world.state.authority.latches.contains_key(&under_way));
}

#[test]
fn only_lost_leaves_make_the_head_of_a_resource_uncertain() {
    for lost in [0, 5] {
        let mut world = World::new();
        world.land(MAIN, NO_COMMIT, 1);
        let change = |it: &mut JournalRecovery| it.last_seen.size += lost;
        recover(&mut world, change).expect("the act must follow");
        let mut resources = world.state.authority.resources.values();
        assert_eq!(resources.any(|it| it.head.is_some()), lost == 0);
    }
}

#[test]
fn numbers_of_missions_go_on_after_a_recovery() {
    let mut world = World::with_runner();
    recover(&mut world, |_| {}).expect("the act must follow");
    let missions = world.state.authority.missions.expect("numbers of missions");
    assert_eq!(missions.last, MissionNumber(LAST_NUMBER));
    assert_eq!(missions.ended(), 0);
}

#[test]
pub(super) fn a_running_journal_refuses_a_recovery() {
    let mut world = World::new();
    let recovery = recovery_act(&world, |_| {});
    let act = root_act(&world, |act| {
        act.recovery = recovery.record().recovery.clone();
    });
    let command = sealed_root_act(&world, &act, ROOT);
    assert_eq!(world.refused(command), Refusal::WrongState);
    let leaves = world.leaves.len();
    world.refused(RawCommand::RootAct(recovery.envelope().clone()));
    assert_eq!(world.leaves.len(), leaves);
}

#[test]
pub(super) fn a_recovery_keeps_exactly_the_leaves_of_the_backup() {
    let other_root = |it: &mut JournalRecovery| it.kept.root = digest("other leaves");
    assert_eq!(governance_after(other_root).err(), Some(Refusal::StaleHead));
}

#[test]
pub(super) fn a_recovery_begins_a_later_history() {
    let same = governance_after(|it| it.history = 0);
    assert_eq!(same.err(), Some(Refusal::WrongState));
    let later = governance_after(|it| it.history = 7).expect("a history may be left out");
    assert_eq!(later.history, 7);
}

#[test]
fn a_recovery_raises_the_epoch_of_the_roster() {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let begin = |roster_epoch: RosterEpoch| {
        let mut record = act.record().clone();
        record.roster.roster_epoch = roster_epoch;
        let act = Envelope::sign(*act.scope(), &key(ROOT), &record);
        let act = act.open().expect("signed");
        world.state.clone().begin_history(&act).err()
    };
    let lost = world.governance().roster.roster_epoch.next();
    assert_eq!(begin(lost), Some(Refusal::WrongState));
    assert_eq!(begin(RosterEpoch(LAST_NUMBER + 1)), None);
}

#[test]
pub(super) fn a_recovery_never_repeats_a_number() {
    let lost = |leaves: u64| governance_after(move |it| it.last_seen.size += leaves);
    assert!(lost(LAST_NUMBER / 4).is_ok());
    assert_eq!(lost(LAST_NUMBER / 2).err(), Some(Refusal::WrongState));
}

#[test]
pub(super) fn a_key_that_was_revoked_in_lost_leaves_stays_revoked() {
    let subjects = World::new().governance().subjects;
    let subject = |name: &str| subjects[&id::<SubjectId>(name)].clone();
    let revoked = ClientIdentity { revoked_at: Some(START), ..subject("agent") };
    let rotated = ClientIdentity { public_key: key(61).public_key(), ..subject("other") };
    // Nothing is left to revoke here: the kept leaves do not have this subject.
    let lost = new_subject("new", 60);
    let bobs_key = human_key("bob", DEPUTY).id();
    let after = governance_after(|it| {
        it.subjects = vec![revoked, rotated, lost];
        it.revoked_keys = vec![bobs_key];
    });
    let after = after.expect("the act must follow");
    let holder = |n: u8| after.subject_by_key(&key(n).public_key());
    assert_eq!(holder(AGENT), None);
    assert_eq!(holder(OTHER_AGENT), None);
    assert!(holder(61).is_some_and(|it| it.subject_id == id("other")));
    let stored = &after.human_keys[&bobs_key].key;
    assert!(stored.revoked_at.is_some());
}

#[test]
fn the_margin_of_a_recovery_stops_growing_from_level_12_on() {
    const FIRST: u64 = 10 * limits::RECOVERY_MARGIN_MAX;
    for (level, margin) in [(11, FIRST + 1), (12, limits::RECOVERY_MARGIN_MAX)] {
        let mut world = World::at_level(level);
        recover(&mut world, |it| it.last_number = FIRST).expect("the first recovery");
        assert_eq!(world.state.highest_number(), FIRST + 1);
        let again = |last_number| {
            let act = recovery_act(&world, |it| {
                it.history = 2;
                it.last_number = last_number;
            });
            world.state.clone().begin_history(&act).err()
        };
        assert_eq!(again(FIRST + margin), Some(Refusal::WrongState), "level {level}");
        assert_eq!(again(FIRST + margin + 1), None, "level {level}");
    }
}

#[test]
fn the_root_sees_every_term_of_a_recovery() {
    let world = World::new();
    let text = |change: fn(&mut JournalRecovery)| root_act_text(recovery_act(&world, change).record());
    let changes: [fn(&mut JournalRecovery); 12] = [
        |it| it.history = 2,
        |it| it.kept.size += 1,
        |it| it.kept.root = digest("other"),
        |it| it.last_seen.size += 1,
        |it| it.last_seen.root = digest("other"),
        |it| it.last_number += 1,
        |it| it.outbox_epoch = it.outbox_epoch.next(),
        |it| it.outbox_root = digest("other"),
        |it| it.root_acts += 1,
        |it| it.earlier_acts.push(gate_passed(&World::new())),
        |it| it.subjects.push(new_subject("new", 60)),
        |it| it.revoked_keys.push(human_key("bob", DEPUTY).id()),
    ];
    let before = text(|_| {});
    for (n, change) in changes.into_iter().enumerate() {
        assert_ne!(before, text(change), "change {n}");
    }
}

#[test]
fn only_the_root_in_force_begins_a_history() {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let begin = |scope: SignatureScope, signer: u8| {
        let envelope = Envelope::sign(scope, &key(signer), act.record());
        let act = envelope.open().expect("signed");
        world.state.clone().begin_history(&act).err()
    };
    assert_eq!(begin(*act.scope(), ROOT), None);
    assert_eq!(begin(*act.scope(), SENTINEL), Some(Refusal::Unauthorized));
    assert_eq!(begin(world.scope(), ROOT), Some(Refusal::WrongState));
}
