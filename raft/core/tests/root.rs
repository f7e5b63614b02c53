//! The nodes and keys of the organism: acts of the offline root key, the feature level that all
//! nodes support, the rejoin of a node that lost its disk, and changes of the roster.
//!
//! An act of the root is signed with a key that only the owner has, offline. It can replace any
//! party. A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it
//! fails then.

use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, StopCause};
use redlatch_types::limits::{CHECK_LEVEL, LATEST_LEVEL, TEAM_LEVEL};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

#[test]
fn a_root_act_replaces_the_sentinel_and_freezes_everything() {
    let mut world = World::new();
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let prepared = world.prepare(landing);
    let before = world.governance();
    let command = sealed_root_act(&world, &root_act(&world, |_| {}), ROOT);
    world.ok(command.clone());
    let after = world.governance();
    assert_eq!(after.organism_epoch, before.organism_epoch + 1);
    assert_eq!(after.roster.sentinel.key, key(70).public_key());
    assert_eq!(after.kernel.digest(), after.constitution.safety_kernel_digest);
    assert_eq!(after.grants, before.grants);
    assert_eq!(after.epoch.safety_state, SafetyState::Stopped);
    let ground = world.state.authority.stops.values().next().expect("the act must freeze something");
    assert_eq!(ground.cause, StopCause::RootAct { number: 1 });
    assert_eq!(world.state.authority.issued.stop, ground.number);
    assert_eq!(world.refused(RawCommand::Commit(prepared)), Refusal::Frozen);
    // The old sentinel's key no longer counts, and the act cannot be repeated.
    let scope = world.scope();
    let red = Outbox::new().push(scope, None, Outbox::verdict(&RedScope::Everything, &[], None).to_canonical());
    assert_eq!(world.refused(RawCommand::LatchRed(vec![red])), Refusal::Unauthorized);
    assert_eq!(world.refused(command), Refusal::WrongOrganism);
}

/// A latch normally ends when the sentinel acknowledges it. An act that replaces the
/// sentinel also closes its outbox, so no party can acknowledge the old latches.
#[test]
fn a_replaced_sentinels_latch_ends_without_its_acknowledgement() {
    let mut world = World::new();
    let (mut old, mut new) = (Outbox::new(), Outbox::of(NEXT_SENTINEL));
    let subject = |name: &str| RedScope::Subject(id(name));
    let red = old.red(&world, &subject("agent"));
    let terminal = world.latch(red);
    let red = old.red(&world, &subject("other"));
    let pending = world.latch(red);
    world.stop(terminal);
    let old_outbox_hash = old.root;
    let act = root_act(&world, |act| {
        act.old_outbox_root = Some(old_outbox_hash);
    });
    world.ok(sealed_root_act(&world, &act, ROOT));
    let latches = |world: &World| -> Vec<LatchNumber> {
        let latches = world.state.authority.latches.keys();
        latches.copied().collect()
    };
    assert_eq!(latches(&world), [pending]);
    // The new sentinel starts its numbers at 1 again. This is no fork of the old chain.
    let first = new.red(&world, &subject("agent"));
    let first_latch = world.latch(first.clone());
    let second = new.red(&world, &subject("gate"));
    let second_latch = world.latch(second);
    assert_eq!(world.ok(first), Acceptance::Latched(vec![first_latch]));
    assert_eq!(latches(&world), [pending, first_latch, second_latch]);
    // Both stops end. Only the new sentinel acknowledges its latch.
    for latch in [pending, first_latch] {
        world.stop(latch);
    }
    assert_eq!(latches(&world), [first_latch, second_latch]);
}

#[test]
fn m1_i21_refuses_a_root_act_below_the_floors_or_with_wrong_pins() {
    let mut world = World::new();
    type Change = fn(&mut RootAct);
    let changes: [(&str, Change, Refusal); 14] = [
        ("an identifier twice", |a| a.roster.verifiers[0].identifier = 2, Refusal::KernelFloor),
        ("identifier 0", |a| a.roster.verifiers[0].identifier = 0, Refusal::KernelFloor),
        ("node 0", |a| a.roster.nodes[0].node_id = NodeId(0), Refusal::KernelFloor),
        ("a node twice", |a| a.roster.nodes[1].node_id = NodeId(1), Refusal::KernelFloor),
        (
            "eight voters",
            |a| a.roster.nodes.extend((4..=8).map(|n| roster_node(n, NodeSeat::Voter))),
            Refusal::KernelFloor,
        ),
        ("a skipped number", |a| a.number = 2, Refusal::WrongState),
        ("another previous kernel", |a| a.previous_kernel_digest = digest("x"), Refusal::WrongState),
        ("a lower quorum threshold", |a| a.kernel.minimum_quorum_threshold = 2, Refusal::KernelFloor),
        ("fewer failure domains", |a| a.kernel.minimum_failure_domains = 2, Refusal::KernelFloor),
        ("no veto for the sentinel", |a| a.kernel.sentinel_red_absolute_veto = false, Refusal::KernelFloor),
        (
            "a sentinel that the kernel does not pin",
            |a| a.roster.sentinel.key = key(71).public_key(),
            Refusal::KernelFloor,
        ),
        ("no end of the old sentinel's outbox", |a| a.old_outbox_root = None, Refusal::KernelFloor),
        (
            "three verifiers",
            |a| {
                a.roster.verifiers.pop();
            },
            Refusal::KernelFloor,
        ),
        ("the old roster epoch", |a| a.roster.roster_epoch = RosterEpoch(1), Refusal::KernelFloor),
    ];
    for (case, change, expected) in changes {
        let command = sealed_root_act(&world, &root_act(&world, change), ROOT);
        assert_eq!(world.refused(command), expected, "{case}");
    }
    let command = sealed_root_act(&world, &root_act(&world, |_| {}), AGENT);
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
fn a_feature_is_proposed_only_once_every_node_supports_it() {
    let mut world = World::with_runner_at(CHECK_LEVEL - 1);
    let change = world.amendment(|it| it.checks = vec![unit_check()]);
    assert_eq!(world.refused_change(change.clone()), Refusal::FeatureLevel);
    let support_of_all =
        |world: &World, level| (1..=3).map(|node| feature_support(world, node, level)).collect::<Vec<_>>();
    let first_two_nodes = support_of_all(&world, LATEST_LEVEL)[..2].to_vec();
    assert_eq!(world.refused(RawCommand::RaiseFeatureLevel(first_two_nodes)), Refusal::FeatureLevel);
    let mut twice = support_of_all(&world, LATEST_LEVEL);
    twice[2] = twice[1].clone();
    assert_eq!(world.refused(RawCommand::RaiseFeatureLevel(twice)), Refusal::FeatureLevel);
    let beyond = support_of_all(&world, LATEST_LEVEL + 1);
    assert_eq!(world.refused(RawCommand::RaiseFeatureLevel(beyond)), Refusal::FeatureLevel);
    let raise = RawCommand::RaiseFeatureLevel(support_of_all(&world, LATEST_LEVEL));
    world.ok(raise.clone());
    world.ok(raise);
    assert_eq!(world.governance().feature_level, LATEST_LEVEL);
    world.freeze_change(change);
}

/// A statement counts only for its own node, one level, and the roster in force. Release 1.1.0 gives one refusal for
/// every level above 11, and its nodes may still decide the command.
#[test]
fn refuses_feature_support_of_other_nodes_levels_or_rosters() {
    for level in [TEAM_LEVEL, LATEST_LEVEL] {
        let mut world = World::at_level(level - 1);
        let scope = world.scope();
        let earlier_epoch = SignatureScope { organism_epoch: scope.organism_epoch - 1, ..scope };
        let third_node = FeatureSupport { node_id: NodeId(3), roster_epoch: RosterEpoch(1), feature_level: level };
        let other_level = FeatureSupport { feature_level: level - 1, ..third_node.clone() };
        let other_roster = FeatureSupport { roster_epoch: RosterEpoch(2), ..third_node.clone() };
        let unknown_node = FeatureSupport { node_id: NodeId(4), ..third_node.clone() };
        // Each statement replaces that of the third node.
        let statements = [
            (scope, 2, &third_node, Refusal::Unauthorized),
            (earlier_epoch, 3, &third_node, Refusal::WrongOrganism),
            (scope, 3, &other_level, Refusal::StaleRoster),
            (scope, 3, &other_roster, Refusal::StaleRoster),
            (scope, 3, &unknown_node, Refusal::Unauthorized),
        ];
        let raise = |world: &World, third: Envelope| {
            let first_two = (1..=2).map(|node| feature_support(world, node, level));
            RawCommand::RaiseFeatureLevel(first_two.chain([third]).collect())
        };
        for (scope, signer, statement, cause) in statements {
            let third = Envelope::sign(scope, &key(node_key(signer)), statement);
            let command = raise(&world, third);
            let expected = if level > TEAM_LEVEL { Refusal::FeatureLevel } else { cause };
            assert_eq!(world.refused(command), expected, "{statement:?} signed by node {signer}");
        }
        let command = raise(&world, Envelope::sign(scope, &key(node_key(3)), &third_node));
        world.ok(command);
    }
}

#[test]
fn a_red_and_its_freeze_stop_a_new_feature_level() {
    let mut world = World::at_level(LATEST_LEVEL - 1);
    let supports = (1..=3).map(|node| feature_support(&world, node, LATEST_LEVEL)).collect();
    let raise = RawCommand::RaiseFeatureLevel(supports);
    let red = Outbox::new().red(&world, &RedScope::Subject(id("other")));
    let latch = world.latch(red);
    assert_eq!(world.refused(raise.clone()), Refusal::RedLatched);
    world.stop(latch);
    assert_eq!(world.refused(raise), Refusal::Frozen);
}

/// The rejoin of `node`, which lost its disk, signed with the key of node `signer`.
fn rejoin(world: &World, node: u8, signer: u8) -> RawCommand {
    let record = Rejoin {
        node_id: NodeId(u64::from(node)),
        roster_epoch: world.governance().roster.roster_epoch,
        incarnation: 7,
        record_key: key(node_key(node)).public_key(),
    };
    RawCommand::Rejoin(Envelope::sign(world.scope(), &key(node_key(signer)), &record))
}

#[test]
fn a_node_that_lost_its_disk_rejoins_as_a_learner() {
    let mut world = World::new();
    let forged = rejoin(&world, 3, 1);
    assert_eq!(world.refused(forged), Refusal::Unauthorized);
    let command = rejoin(&world, 3, 3);
    world.ok(command);
    let roster = world.governance().roster;
    assert_eq!(roster.node(NodeId(3)).expect("the node must stay in the roster").seat, NodeSeat::Learner);
    assert_eq!(roster.roster_epoch, RosterEpoch(2));
    // Two voters are left. Another rejoin would leave only one.
    let command = rejoin(&world, 2, 2);
    assert_eq!(world.refused(command), Refusal::KernelFloor);
}

#[test]
fn refuses_a_rejoin_for_another_scope_roster_or_key() {
    let mut world = World::new();
    let scope = world.scope();
    let elsewhere = SignatureScope { organism_id: OrganismId(digest("elsewhere")), ..scope };
    let record = Rejoin {
        node_id: NodeId(3),
        roster_epoch: RosterEpoch(1),
        incarnation: 7,
        record_key: key(node_key(3)).public_key(),
    };
    let other_key = Rejoin { record_key: key(node_key(2)).public_key(), ..record.clone() };
    let other_roster = Rejoin { roster_epoch: RosterEpoch(2), ..record.clone() };
    for (scope, record, expected) in [
        (elsewhere, &record, Refusal::WrongOrganism),
        (scope, &other_key, Refusal::Unauthorized),
        (scope, &other_roster, Refusal::StaleRoster),
    ] {
        let command = RawCommand::Rejoin(Envelope::sign(scope, &key(node_key(3)), record));
        assert_eq!(world.refused(command), expected, "{record:?}");
    }
    world.ok(RawCommand::Rejoin(Envelope::sign(scope, &key(node_key(3)), &record)));
}

/// An act must normally leave enough persons who can approve changes. If there is no such person
/// before the act, the act is accepted, because it must still be able to stop everything.
#[test]
fn the_root_can_act_if_no_approver_is_left() {
    let mut world = World::new();
    let governance = world.governance_mut();
    governance.human_keys.clear();
    let act = sealed_root_act(&world, &root_act(&world, |_| {}), ROOT);
    world.ok(act);
}

/// Such an act revokes all approval keys, so it would be useless without enough new ones.
#[test]
fn an_act_that_replaces_persons_must_leave_enough_who_can_decide() {
    let mut world = World::new();
    let persons = replaced_persons(&world, &[("alice", 61), ("bob", 62)]);
    let governance = world.governance_mut();
    governance.human_keys.clear();
    let without_keys = ReplacedPersons { human_keys: Vec::new(), ..persons.clone() };
    let act = act_for(&world, without_keys);
    assert_eq!(world.refused(act), Refusal::KernelFloor);
    let act = act_for(&world, persons);
    world.ok(act);
}

/// A person after an act of [`replaced_persons`].
fn with_new_keys(name: &'static str, n: u8) -> Person {
    Person { name, client_key: n, authenticator: authenticator(n) }
}

/// An act of the root that replaces these persons.
fn act_for(world: &World, persons: ReplacedPersons) -> RawCommand {
    let act = root_act(world, |act| act.persons = Some(persons));
    sealed_root_act(world, &act, ROOT)
}

#[test]
fn the_root_replaces_persons_who_lost_their_keys() {
    let mut world = World::new();
    let earlier = world.freeze_change(enrol(new_subject("helper", 70)));
    let challenge = world.challenge(earlier, &alice());
    let approval = world.approve(challenge, &mut alice());
    world.ok(record(&approval));

    let persons = replaced_persons(&world, &[("alice", 61), ("bob", 62)]);
    let act = act_for(&world, persons);
    world.ok(act);
    let keys = world.governance().human_keys;
    let live = keys.values().map(|stored| &stored.key);
    let live = live.filter(|key| key.revoked_at.is_none());
    let live: Vec<HumanKeyId> = live.map(EnrolledKey::id).collect();
    assert_eq!(live.len(), 2);
    assert!(live.contains(&human_key("alice", 61).id()));

    // The old client key opens no challenge, and the old authenticator answers none.
    let intent = world.freeze_change(reset(&[1]));
    let lost = world.challenge_command(intent, &alice());
    assert_eq!(world.refused(lost), Refusal::Unauthorized);
    let mut new_alice = with_new_keys("alice", 61);
    let challenge = world.challenge(intent, &new_alice);
    let approval = world.approve(challenge, &mut alice());
    assert_eq!(world.refused(record(&approval)), Refusal::ApproverExcluded);

    let approval = world.approve(challenge, &mut new_alice);
    world.ok(record(&approval));
    let decision = world.human_authorization(intent, Vec::new());
    let Acceptance::Authorized(capability) = world.ok(decision) else {
        panic!("the reset must be decided");
    };
    let Acceptance::Prepared(transaction) =
        world.ok(RawCommand::Prepare { intent_digest: intent, capability_id: capability })
    else {
        panic!("the reset must be prepared");
    };
    world.ok(RawCommand::Commit(transaction));
    world.ok(RawCommand::Activate(transaction));
    assert!(world.state.authority.stops.is_empty());
    // The approval from before the act decides nothing.
    let decision = world.human_authorization(earlier, Vec::new());
    assert_eq!(world.refused(decision), Refusal::EpochFenced);
}

#[test]
pub(super) fn an_act_of_the_root_gives_persons_only_sound_keys() {
    type Change = fn(&mut ReplacedPersons);
    let changes: &[(&str, Change)] = &[
        ("a key of an agent", |it| {
            it.human_keys.push(human_key("agent", 63));
        }),
        ("a key of an operator", |it| {
            it.human_keys.push(human_key("governor", 63));
        }),
        ("a key twice", |it| {
            it.human_keys.push(it.human_keys[0].clone());
        }),
        ("one authenticator for two persons", |it| {
            it.human_keys[1] = human_key("bob", 61);
        }),
        ("a key that is lost", |it| {
            it.human_keys[0] = human_key("alice", OWNER);
        }),
        ("a key for an unknown relying party", |it| {
            it.human_keys[0].relying_party = Some(Text::lossy("elsewhere.test"));
        }),
        ("a subject twice", |it| {
            it.subjects.push(it.subjects[0].clone());
        }),
        ("a client key of another subject", |it| {
            it.subjects[0].public_key = key(AGENT).public_key();
        }),
        ("an agent", |it| it.subjects.push(new_subject("new", 64))),
        ("another kind for a subject", |it| {
            it.subjects[0].actor_kind = ActorKind::Operator;
        }),
        ("no keys", |it| it.human_keys.clear()),
    ];
    let mut world = World::new();
    let persons = replaced_persons(&world, &[("alice", 61), ("bob", 62)]);
    for (case, change) in changes {
        let mut changed = persons.clone();
        change(&mut changed);
        let act = act_for(&world, changed);
        assert_eq!(world.refused(act), Refusal::KernelFloor, "{case}");
    }
    // A new person needs a subject.
    let mut with_carol = persons;
    with_carol.human_keys.push(human_key("carol", 65));
    let act = act_for(&world, with_carol.clone());
    assert_eq!(world.refused(act), Refusal::KernelFloor);
    with_carol.subjects.push(ClientIdentity { actor_kind: ActorKind::Human, ..new_subject("carol", 65) });
    let act = act_for(&world, with_carol);
    world.ok(act);
}

#[test]
fn a_roster_lists_nodes_by_number() {
    let mut world = World::new();
    let ninth_node = RosterNode {
        node_id: NodeId(9),
        name: id("n9"),
        log_key: key(105).public_key(),
        cosigner_key: key(115).public_key(),
        record_key: key(node_key(5)).public_key(),
        ..fourth_node()
    };
    for node in [ninth_node, fourth_node()] {
        let join = RosterPayload::Join(node);
        world.make_change(ActionPayload::RosterChange(Box::new(join)));
    }
    let nodes = world.governance().roster.nodes;
    let numbers: Vec<u64> = nodes.iter().map(|n| n.node_id.0).collect();
    assert_eq!(numbers, [1, 2, 3, 4, 9]);
}

#[test]
fn a_node_joins_as_a_learner_and_can_then_become_a_voter() {
    let mut world = World::new();
    let node = fourth_node();
    let change = |payload| ActionPayload::RosterChange(Box::new(payload));
    type Change = fn(&mut RosterNode);
    let invalid: [Change; 5] = [
        |n| n.seat = NodeSeat::Voter,
        |n| n.node_id = NodeId(1),
        |n| n.name = id("n1"),
        |n| n.log_key = n.record_key,
        |n| n.record_key = key(SENTINEL).public_key(),
    ];
    for alter in invalid {
        let mut wrong = node.clone();
        alter(&mut wrong);
        let payload = change(RosterPayload::Join(wrong));
        assert_eq!(world.refused_change(payload), Refusal::KernelFloor);
    }
    let remove_voter = change(RosterPayload::Remove(NodeId(1)));
    assert_eq!(world.refused_change(remove_voter), Refusal::KernelFloor, "at least three voters must remain");
    world.make_change(change(RosterPayload::Join(node)));
    world.make_change(change(RosterPayload::Promote(NodeId(4))));
    let roster = world.governance().roster;
    assert_eq!((roster.voters().count(), roster.roster_epoch), (4, RosterEpoch(3)));
}
