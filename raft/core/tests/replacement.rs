//! The root replaces lost parties: its statement, the wait for a new key, and readers whose witnesses are lost.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug.

use redlatch_journal::replay::decide_again;
use redlatch_journal::summary::root_act as root_act_text;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::in_force::{GovernanceInForce, NotApplied, VouchedLeaves};
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// The vote keys of the two new verifiers.
const NEW_KEYS: [u8; 2] = [160, 162];

/// Replaces the first node and two verifiers. All keep their names.
fn replace_server(roster: &mut Roster) {
    let name = roster.nodes.remove(0).name;
    roster.nodes.push(RosterNode { name, ..roster_node(4, NodeSeat::Voter) });
    for (seat, n) in roster.verifiers.iter_mut().zip(NEW_KEYS) {
        seat.vote_key = key(n).public_key();
        seat.witness_key = key(n + 1).public_key();
    }
}

fn restated(mut act: RootAct, change: impl FnOnce(&mut Replacement)) -> RootAct {
    let mut statement = act.replacement().expect("a statement");
    change(&mut statement);
    act.roster.set_replacement(&statement);
    act
}

#[test]
pub(super) fn only_a_reset_is_decided_before_all_four_verifiers_have_made_a_new_key() {
    let mut world = World::new();
    let act = sealed_root_act(&world, &replacing_act(&world, replace_server), ROOT);
    world.ok(act.clone());
    assert_eq!(world.refused(act), Refusal::WrongOrganism);
    assert_eq!(world.governance().quorum_key, None);
    assert_eq!(world.refused(world.boot(VERIFIERS[0].1, 9, "returned")), Refusal::Unauthorized);
    world.ok(world.boot(NEW_KEYS[0], 1, "new"));

    let by_old_keys = world.key_confirmations(|_, it| {
        it.quorum_key_epoch = KeyEpoch(2);
        it.roster_epoch = RosterEpoch(2);
    });
    let mut by_new_keys = by_old_keys.clone();
    for (envelope, n) in by_new_keys.iter_mut().zip(NEW_KEYS) {
        let signed = envelope.open::<KeyConfirmation>().expect("signed");
        *envelope = Envelope::sign(world.scope(), &key(n), signed.record());
    }
    assert_eq!(world.refused(RawCommand::ActivateQuorumKey(by_new_keys.clone())), Refusal::Frozen);
    world.make_change(reset(&[1]));

    let change = world.freeze_revocation("other");
    let early = world.human_authorization(change, Vec::new());
    assert_eq!(world.refused(early), Refusal::StaleRoster);
    assert_eq!(world.refused(RawCommand::ActivateQuorumKey(by_old_keys)), Refusal::Unauthorized);
    world.ok(RawCommand::ActivateQuorumKey(by_new_keys));
    world.decide(change);
    decide_again(&world.leaves).expect("an auditor must get the same leaves");
}

#[test]
pub(super) fn refuses_a_missing_or_false_statement() {
    let mut world = World::new();
    let mut unstated = next_root_act(&world);
    replace_server(&mut unstated.roster);
    let stated = replacing_act(&world, replace_server);
    let other_key = key(170).public_key();
    let other_host = |it: &mut Roster| {
        replace_server(it);
        it.verifiers[0].admission = Some(admission("verifier", VERIFIERS[0].0, &[other_key], DAY_MS));
    };
    let old_number =
        |it: &mut Roster| it.nodes[0] = RosterNode { node_id: NodeId(1), ..roster_node(4, NodeSeat::Voter) };
    let two_domains = |it: &mut Roster| {
        replace_server(it);
        it.verifiers[..3].iter_mut().for_each(|seat| seat.failure_domain = id("shared"));
    };
    for (case, act) in [
        ("no statement", unstated),
        ("a hidden party", restated(stated.clone(), |it| it.parties.truncate(2))),
        ("another old key", restated(stated, |it| it.parties[1].old_keys[0] = other_key)),
        ("the old vote key", replacing_act(&world, |it| it.verifiers[0].witness_key = other_key)),
        ("the fingerprint of another host", replacing_act(&world, other_host)),
        ("the old node's number", replacing_act(&world, old_number)),
        (
            "most nodes",
            replacing_act(&world, |it| it.nodes = [3, 4, 5].map(|n| roster_node(n, NodeSeat::Voter)).into()),
        ),
        ("two domains", replacing_act(&world, two_domains)),
    ] {
        assert_eq!(world.refused(sealed_root_act(&world, &act, ROOT)), Refusal::KernelFloor, "{case}");
    }
}

#[test]
fn a_recovery_replaces_verifiers_at_its_own_kept_head() {
    let mut world = World::new();
    let signed = recovery_act(&world, |_| {});
    let sealed = |act: &RootAct| Envelope::sign(*signed.scope(), &key(ROOT), act).open().expect("signed");
    let mut act = signed.record().clone();
    replace_server(&mut act.roster);
    act.record_replacement(&world.governance().roster, world.state.size_and_root(), None, None);
    let other_head: Signed<RootAct> = sealed(&restated(act.clone(), |it| it.kept.size -= 1));
    assert_eq!(world.state.begin_history(&other_head).err(), Some(Refusal::KernelFloor));
    world.state.begin_history(&sealed(&act)).expect("the act must follow");
    assert!(world.governance().awaits_key);
}

#[test]
fn the_root_reads_the_new_sentinel_and_later_acts_keep_its_pin() {
    let mut world = World::new();
    let before = world.governance().roster;
    let new_key = key(NEXT_SENTINEL).public_key();
    let admitted = *admission("sentinel", before.sentinel.name.as_str(), &[new_key], DAY_MS);
    let kept = world.state.size_and_root();
    let act = root_act(&world, |it| it.record_replacement(&before, kept, Some(admitted.clone()), None));
    let text = root_act_text(&act);
    for shown in [before.sentinel.key.to_string(), new_key.to_string(), kept.root.to_string(), admitted.fingerprint()] {
        assert!(text.contains(&shown), "{shown} in {text}");
    }
    world.ok(sealed_root_act(&world, &act, ROOT));
    assert!(!world.governance().awaits_key);

    let mut cleared = next_root_act(&world);
    cleared.roster.actuator.replacement = ReplacementStatement::default();
    let later = replacing_act(&world, replace_server);
    for act in [cleared, restated(later.clone(), |it| it.sentinel = None)] {
        assert_eq!(world.refused(sealed_root_act(&world, &act, ROOT)), Refusal::KernelFloor);
    }
    world.ok(sealed_root_act(&world, &later, ROOT));
    let mut roster = world.governance().roster;
    roster.actuator.pin_policy(digest("policy"));
    assert_eq!(roster.actuator.latest_policy(), digest("policy"));
    assert_eq!(roster.sentinel_admission(), Some(admitted));
}

#[test]
fn the_kept_head_proves_earlier_changes_without_witnesses() {
    let world = World::new();
    let act = replacing_act(&world, replace_server);
    let read = |signer: u8, leaves: &[Vec<u8>]| {
        let event = Event::RootActed {
            act: Box::new(act.clone()),
            stop: None,
            envelope: Envelope::sign(world.scope(), &key(signer), &act),
        };
        let known = GovernanceInForce::of_genesis(&development_genesis());
        let mut vouched = VouchedLeaves::new(&event, &known).expect("a replacement");
        let result = leaves.iter().find_map(|it| vouched.take(it).transpose());
        result.map(|it| it.map(|in_force| in_force.last_key_epoch))
    };
    assert_eq!(read(ROOT, &world.leaves), Some(Ok(KeyEpoch(1))));
    assert_eq!(read(ROOT, &world.leaves[1..]), None);
    assert_eq!(read(AGENT, &world.leaves), Some(Err(NotApplied::NotByTheRoot)));
    let mut forged = world.leaves.clone();
    forged[1] = Event::QuorumKeyVoided { epoch: KeyEpoch(7) }.to_canonical();
    assert_eq!(read(ROOT, &forged), Some(Err(NotApplied::NotByTheRoot)));
}
