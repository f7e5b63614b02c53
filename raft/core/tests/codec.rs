//! Every kind of leaf and command has one encoding, and the stored bytes never change. A leaf is an
//! encoded event of the journal.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

use std::collections::{BTreeMap, BTreeSet};

use super::world::*;
use redlatch_journal::IndexKey;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::limits::*;
use redlatch_types::records::*;
use redlatch_types::*;

/// Builds a history at a feature level.
type History = fn(u64) -> World;

/// The histories, each with its name and the lowest feature level at which it runs.
pub(super) const HISTORIES: [(&str, u64, History); 8] = [
    ("full", FIRST_LEVEL, full_history),
    ("governed", APPROVAL_LEVEL, governed_history),
    ("mission", MISSION_LEVEL, mission_history),
    ("admission", ADMISSION_LEVEL, admission_history),
    ("check", CHECK_LEVEL, check_history),
    ("drift", FORGE_LEVEL, drift_history),
    ("evidence", EVIDENCE_LEVEL, evidence_history),
    ("queue", QUEUE_LEVEL, super::queue::queue_history),
];

/// The first leaf of each kind, by its name.
fn leaves() -> BTreeMap<&'static str, Vec<u8>> {
    let mut found = BTreeMap::new();
    for world in HISTORIES.map(|(_, _, history)| history(LATEST_LEVEL)) {
        for (event, leaf) in world.events.iter().zip(&world.leaves) {
            found.entry(event.word()).or_insert_with(|| leaf.clone());
        }
    }
    found
}

/// The two histories have no commands about missions. `missions.rs` has some.
#[test]
fn the_history_holds_every_kind_of_leaf_and_command() {
    assert_eq!(leaves().len(), 54, "kinds of events");
    let worlds = [full_history(LATEST_LEVEL), governed_history(LATEST_LEVEL)];
    let entries = worlds.iter().flat_map(|world| world.entries.iter().flatten());
    let commands: BTreeSet<u8> = entries.map(|c| command_kind(c)).collect();
    assert_eq!(commands, (1..=29).collect(), "kinds of commands");
}

/// The number of a command's kind. It is the second byte of `[kind, [fields]]`, or the third byte
/// for numbers above 23.
fn command_kind(command: &[u8]) -> u8 {
    assert_eq!(command[0], 0x82);
    if command[1] == 0x18 { command[2] } else { command[1] }
}

#[test]
fn frozen_bytes_of_every_leaf() {
    let mut listed = String::new();
    let mut names = Vec::new();
    for stored in include_str!("frozen/leaves.hex").lines() {
        let event = Event::from_canonical(&hex::decode(stored).unwrap()).expect("a stored leaf must stay readable");
        let leaf = event.to_canonical();
        listed += &format!("{} {} {}\n", event.word(), leaf.len(), Digest::of(&leaf));
        names.push(event.word());
    }
    assert_eq!(listed, include_str!("frozen/leaves.txt"), "a stored leaf must keep its bytes");
    assert_eq!(names, Vec::from_iter(leaves().into_keys()), "add a sample of each new kind of leaf");
}

/// A replay decides every old leaf again, so the rules of a released feature level never change. The rules of release
/// 1.1.0 have written the frozen file.
#[test]
fn every_released_level_writes_its_frozen_histories() {
    let mut listed = String::new();
    for (name, lowest_level, history) in HISTORIES {
        for level in lowest_level..=TEAM_LEVEL {
            let world = history(level);
            assert_replays(&world);
            let kept = world.state.size_and_root();
            listed += &format!("{name} {level} {} {}\n", kept.size, kept.root);
        }
    }
    assert!(listed == include_str!("frozen/histories.txt"), "only a release may add lines. They are now:\n{listed}");
}

/// A restarting node decides the commands in its Raft log again, also the refused ones. Each saved log tries, below level
/// 11, what a later level has changed. Release 1.1.0 has written the expected size, root, state digest and refusals.
#[test]
fn saved_logs_of_old_levels_give_their_leaves_state_and_refusals() {
    let logs = Vec::<Vec<Vec<Bytes>>>::from_canonical(include_bytes!("frozen/logs.bin")).unwrap();
    let lines = Vec::from_iter(include_str!("frozen/logs.txt").lines());
    assert_eq!(logs.len(), lines.len());
    for (entries, line) in logs.into_iter().zip(lines) {
        let mut world = World::before_genesis();
        world.sends_pulses = false;
        let outcomes = entries.into_iter().flat_map(|it| world.apply_bytes(it.into_iter().map(|it| it.0).collect()));
        let refusals = String::from_iter(outcomes.filter_map(|it| it.reply.err()).flat_map(|it| [" ", it.code()]));
        let (name, expected) = line.split_once(' ').unwrap();
        let kept = world.state.size_and_root();
        assert_eq!(format!("{} {} {}{refusals}", kept.size, kept.root, world.state.digest()), expected, "{name}");
    }
}

/// A changed byte is refused or gives another value. So no value has two encodings.
#[test]
fn a_changed_byte_never_encodes_the_same_leaf() {
    for (name, leaf) in leaves() {
        let event = Event::from_canonical(&leaf).unwrap();
        // Changes every byte of a short leaf. Of a long leaf it changes the first hundred bytes and
        // samples of the rest.
        let step = 1 + leaf.len() / 512;
        for i in (0..leaf.len()).filter(|i| *i < 100 || i % step == 0) {
            for flip in [0x01, 0x20, 0x80] {
                let mut changed = leaf.clone();
                changed[i] ^= flip;
                if let Ok(other) = Event::from_canonical(&changed) {
                    assert_eq!(other.to_canonical(), changed, "{name} at {i}");
                    assert_ne!(other, event, "{name} at {i}");
                }
            }
        }
        let mut longer = leaf.clone();
        longer.push(0);
        assert!(Event::from_canonical(&longer).is_err(), "{name} with a tail");
        assert!(Event::from_canonical(&leaf[..leaf.len() - 1]).is_err());
    }
}

#[test]
fn no_record_type_can_be_read_as_another() {
    let names: BTreeSet<_> = TYPES.iter().collect();
    assert_eq!(names.len(), TYPES.len());
    let scope = World::new().scope();
    let body = digest("body");
    for a in TYPES {
        for b in TYPES {
            let equal = sign::preimage(a, &scope, &body) == sign::preimage(b, &scope, &body);
            assert_eq!(equal, a == b);
        }
    }
}

/// Empty bytes, zeros and default values are no commands.
#[test]
fn refuses_empty_bytes_and_default_values() {
    for bytes in [&[][..], &[0x00], &[0x80], &[0xa0], &[0x82, 0x00, 0x80], &[0x82, 0x18, 0xc8, 0x80]] {
        assert!(RawCommand::from_canonical(bytes).is_err());
        assert!(Event::from_canonical(bytes).is_err());
    }
    assert!(Mode::from_canonical(&[0]).is_err());
    assert!(VerdictKind::from_canonical(&[0]).is_err());
    assert!(VoteVerdict::from_canonical(&[0]).is_err());
    assert!(AuthorityVariant::from_canonical(&[0]).is_err());
    assert!(OutcomeKind::from_canonical(&[0]).is_err());
}

/// Index keys are stored on disk. Each kind has its own tag, followed by all identifiers.
#[test]
fn an_index_key_is_encoded_as_its_tag_and_its_identifiers() {
    let id_digest = digest("named");
    let event = EventId(digest("event"));
    let transaction = TransactionId(id_digest);
    let intent = IntentDigest(id_digest);
    let origin = [&event.0.0[..], b"agent"].concat();
    let number = 258u64.to_be_bytes().to_vec();
    let id_bytes = id_digest.0.to_vec();
    let keys = [
        (IndexKey::Genesis, Vec::new()),
        (IndexKey::Tick(TickNumber(258)), number.clone()),
        (IndexKey::Frozen(intent), id_bytes.clone()),
        (IndexKey::Authorized(intent), id_bytes.clone()),
        (IndexKey::Capability(CapabilityId(id_digest)), id_bytes.clone()),
        (IndexKey::Prepared(transaction), id_bytes.clone()),
        (IndexKey::Committed(transaction), id_bytes.clone()),
        (IndexKey::Ended(intent), id_bytes.clone()),
        (IndexKey::Marker(MarkerNumber(258)), number.clone()),
        (IndexKey::Effect(transaction), id_bytes.clone()),
        (IndexKey::Latch(LatchNumber(258)), number.clone()),
        (IndexKey::Terminal(LatchNumber(258)), number.clone()),
        (IndexKey::Origin { sender: id("agent"), event_id: event }, origin),
        (IndexKey::StateRoot, Vec::new()),
        (IndexKey::Activated(transaction), id_bytes.clone()),
        (IndexKey::RootAct(258), number.clone()),
        (IndexKey::Rollback(transaction), id_bytes),
        (IndexKey::Mission { mission: MissionNumber(258), event_number: 258 }, number.repeat(2)),
        (IndexKey::MissionEnd(258), number),
    ];
    for ((key, rest), tag) in keys.into_iter().zip(1u8..) {
        assert_eq!(key.to_bytes(), [vec![tag], rest].concat(), "{key:?}");
    }
}
