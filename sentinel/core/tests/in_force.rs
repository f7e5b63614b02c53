//! Tests that a follower of the journal computes the same terms in force as the journal itself.

use redlatch_types::event::{Event, StopCause, StopInForce};
use redlatch_types::in_force::{GovernanceInForce, GovernanceUpdate, NotApplied};
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_watch::Officers;

use crate::world::journal::{self, ROOT};
use crate::world::*;

fn genesis(world: &World) -> Genesis {
    let Event::Bootstrapped { genesis, .. } = &world.events[0] else {
        panic!("the first event is the genesis");
    };
    (**genesis).clone()
}

/// The scope of the genesis. An act of the root does not change it.
fn genesis_scope(world: &World) -> SignatureScope {
    genesis(world).scope()
}

/// Proves an event at this position, in a tree whose other leaves are all the same.
fn prove_at(world: &World, event: &Event, position: u64) -> ProvenEvent {
    let leaf = event.to_canonical();
    let other = merkle::leaf_hash(b"x");
    let (mut hashes, mut root) = (Vec::new(), merkle::leaf_hash(&leaf));
    let mut known = other;
    let mut index = position;
    for _ in 0..16 {
        hashes.push(known);
        root = match index % 2 {
            0 => merkle::node_hash(&root, &known),
            _ => merkle::node_hash(&known, &root),
        };
        known = merkle::node_hash(&known, &known);
        index /= 2;
    }
    let mut receipt = receipt(genesis_scope(world), event, &[]);
    receipt.proof.index = position;
    receipt.proof.hashes = hashes;
    receipt.proof.tree_head = head(genesis_scope(world), 1 << 16, root, &[1, 2]);
    ProvenEvent::of(&receipt, &policy(genesis_scope(world))).unwrap()
}

fn follow_all(world: &World) -> GovernanceInForce {
    let mut known = GovernanceInForce::of_genesis(&genesis(world));
    for (position, event) in (0u64..).zip(&world.events) {
        if GovernanceInForce::is_changed_by(event) {
            known.take(&prove_at(world, event, position)).unwrap();
        }
    }
    known
}

fn assert_same(world: &World) {
    let (known, governance) = (follow_all(world), world.governance());
    assert_eq!(known.roster, governance.roster);
    assert_eq!(known.kernel, governance.kernel);
    assert_eq!(known.constitution, governance.constitution);
    assert_eq!(known.autonomy_epoch, governance.epoch.autonomy_epoch);
    assert_eq!(known.scope, world.scope());
    assert_eq!(known.root_acts, governance.root_acts);
    assert_eq!(known.last_key_epoch, governance.last_key_epoch);
    let key = governance.quorum_key.map(|it| (it.epoch, it.group_key));
    assert_eq!(known.quorum_key.map(|it| (it.epoch, it.group_key)), key);
}

fn roster(change: RosterPayload) -> ActionPayload {
    ActionPayload::RosterChange(Box::new(change))
}

/// The same four verifiers with new keys.
fn rekeyed(world: &World) -> Vec<RosterVerifier> {
    let verifiers = world.governance().roster.verifiers.into_iter().zip(0u8..);
    verifiers
        .map(|(it, n)| RosterVerifier {
            vote_key: key(170 + n).public_key(),
            witness_key: key(190 + n).public_key(),
            ..it
        })
        .collect()
}

#[test]
fn followed_terms_match_the_journals_terms() {
    let mut world = World::new();
    assert_same(&world);
    world.make_change(roster(RosterPayload::Join(journal::learner(4))));
    assert_same(&world);
    world.make_change(roster(RosterPayload::Promote(NodeId(4))));
    world.make_change(roster(RosterPayload::Remove(NodeId(1))));
    assert_same(&world);
    let amended = world.amendment(|it| it.objectives_non_goals.push(Text::lossy("more")));
    world.make_change(amended);
    assert_same(&world);
    let verifiers = rekeyed(&world);
    world.make_change(ActionPayload::VerifierSetChange(verifiers));
    assert_same(&world);
    assert_eq!(follow_all(&world).quorum_key, None, "the new verifiers have no key yet");
    let latch = journal::Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(latch);
    world.stop(latch);
    assert_same(&world);
}

fn root_act_event(world: &World, signer: u8, change: impl FnOnce(&mut RootAct)) -> Event {
    let mut act = journal::next_root_act(world);
    change(&mut act);
    let ground = StopInForce {
        number: StopNumber(1),
        scopes: vec![RedScope::Everything],
        cause: StopCause::RootAct { number: act.number },
    };
    let envelope = Envelope::sign(world.scope(), &key(signer), &act);
    Event::RootActed { act: Box::new(act), stop: Some(ground), envelope }
}

#[test]
fn an_act_of_the_root_is_followed_like_the_journal_does() {
    let mut world = World::new();
    let Event::RootActed { envelope, .. } = root_act_event(&world, ROOT, |it| {
        it.kernel.pinned_external_root_key = key(200).public_key();
    }) else {
        unreachable!()
    };
    world.ok(command::RawCommand::RootAct(envelope));
    assert_same(&world);
    assert_eq!(follow_all(&world).scope.organism_epoch, 2);
}

#[test]
fn an_act_that_only_adds_builds_keeps_both_epochs() {
    let world = World::new();
    let mut known = follow_all(&world);
    let before = known.clone();
    let event = root_act_event(&world, ROOT, |it| {
        it.added_builds = vec![AddedPin {
            party: it.roster.sentinel.name.clone(),
            earlier: Bytes::default(),
            later: Bytes::default(),
        }];
        it.roster.sentinel.added_builds = vec![digest("later builds")];
    });
    let taken = known.take(&prove_at(&world, &event, 900));
    assert_eq!(taken, Ok(GovernanceUpdate::Roster));
    assert_eq!(known.scope, before.scope);
    assert_eq!(known.autonomy_epoch, before.autonomy_epoch);
    assert_eq!(known.quorum_key, before.quorum_key);
    assert_eq!(known.root_acts, 1);
    assert_eq!(known.root_in_force().kernel_digest, before.kernel.digest());
}

#[test]
fn a_recovery_raises_every_epoch_above_the_lost_ones() {
    const LAST: u64 = journal::LAST_NUMBER;
    let world = World::new();
    let mut known = follow_all(&world);
    let act = journal::recovery_act(&world, |_| {});
    let (record, envelope) = (act.record().clone(), act.envelope().clone());
    let event = Event::RootActed { act: Box::new(record), stop: None, envelope };
    let taken = known.take(&prove_at(&world, &event, 900));
    assert_eq!(taken, Ok(GovernanceUpdate::Root));
    assert_eq!(known.scope.organism_epoch, LAST + 1);
    assert_eq!(known.autonomy_epoch, AutonomyEpoch(LAST + 1));
    assert_eq!(known.root_acts, LAST + 1);
    assert_eq!(known.quorum_key, None);
    assert_eq!(known.last_key_epoch, KeyEpoch(LAST));
}

/// The terms in force after these events, in this order.
fn follow_events(world: &World, positions: impl IntoIterator<Item = usize>) -> GovernanceInForce {
    let mut known = GovernanceInForce::of_genesis(&genesis(world));
    for position in positions {
        let event = &world.events[position];
        if GovernanceInForce::is_changed_by(event) {
            known.take(&prove_at(world, event, position as u64)).unwrap();
        }
    }
    known
}

fn last_position(world: &World, word: &str) -> usize {
    let mut events = world.events.iter();
    events.rposition(|it| it.word() == word).unwrap()
}

/// A journal in which the root acts between two published epochs. Returns the positions of the
/// three events.
fn world_with_root_act() -> (World, usize, usize, usize) {
    let mut world = World::new();
    world.make_change(roster(RosterPayload::Join(journal::learner(4))));
    let before = last_position(&world, "epoch_published");
    let Event::RootActed { envelope, .. } = root_act_event(&world, ROOT, |_| {}) else { unreachable!() };
    world.ok(command::RawCommand::RootAct(envelope));
    let act = last_position(&world, "root_acted");
    let red = journal::Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    let after = last_position(&world, "epoch_published");
    assert!(before < act && act < after);
    (world, before, act, after)
}

#[test]
fn an_epoch_that_was_left_out_counts_whenever_it_is_shown() {
    let (world, before, act, after) = world_with_root_act();
    let whole = follow_events(&world, 0..=act);
    let mut known = follow_events(&world, (0..=act).filter(|it| *it != before));
    assert!(known.autonomy_epoch < whole.autonomy_epoch);
    assert!(known.epoch_next <= before as u64, "the follower reads again from there");
    let hidden = prove_at(&world, &world.events[before], before as u64);
    assert!(!known.has_applied(hidden.event(), hidden.index()));
    assert_eq!(known.take(&hidden), Ok(GovernanceUpdate::Rules));
    assert_eq!(known, whole);
    assert_eq!(known.take(&hidden), Ok(GovernanceUpdate::Nothing));
    assert_eq!(known, whole);
    // The epoch that the stop has published includes the act. It counts even before the act is
    // read.
    let others = (0..act).chain([after, act]);
    assert_eq!(follow_events(&world, others).autonomy_epoch, world.governance().epoch.autonomy_epoch);
    assert_same(&world);
}

#[test]
fn a_new_verifier_set_voids_the_group_key() {
    let same = |world: &World| world.governance().roster.verifiers;
    for verifiers in [rekeyed, same] {
        let mut world = World::new();
        assert!(follow_all(&world).quorum_key.is_some());
        let verifiers = verifiers(&world);
        world.make_change(ActionPayload::VerifierSetChange(verifiers));
        assert_same(&world);
        let voided = last_position(&world, "quorum_key_voided");
        let known = follow_events(&world, (0..world.events.len()).filter(|it| *it != voided));
        assert_eq!(known.quorum_key, None);
    }
}

#[test]
fn ignores_changes_that_are_out_of_order() {
    let mut world = World::new();
    let known = follow_all(&world);
    let taken = |event: &Event| {
        let mut after = known.clone();
        let taken = after.take(&prove_at(&world, event, 900));
        assert!(taken.is_ok() || after == known);
        taken
    };
    let next = Roster { roster_epoch: known.roster.roster_epoch.next(), ..known.roster.clone() };
    let changed = |roster: &Roster| Event::RosterChanged { roster: Box::new(roster.clone()) };
    assert_eq!(taken(&changed(&next)), Ok(GovernanceUpdate::Roster));
    let mut skipped = next.clone();
    skipped.roster_epoch = next.roster_epoch.next();
    assert_eq!(taken(&changed(&skipped)), Err(NotApplied::OutOfOrder));
    assert_eq!(taken(&changed(&known.roster)), Err(NotApplied::OutOfOrder));
    for other in [
        |it: &mut Roster| it.sentinel.key = key(201).public_key(),
        |it: &mut Roster| it.actuator.key = key(201).public_key(),
    ] {
        let mut pinned = next.clone();
        other(&mut pinned);
        assert_eq!(taken(&changed(&pinned)), Err(NotApplied::OtherPins));
    }
    let stranger = Event::ConstitutionAmended {
        constitution: Box::new(Constitution {
            previous_constitution_digest: digest("another"),
            ..known.constitution.clone()
        }),
    };
    assert_eq!(taken(&stranger), Err(NotApplied::OutOfOrder));
    assert_eq!(taken(&root_act_event(&world, ROOT, |_| {})), Ok(GovernanceUpdate::Root));
    assert_eq!(taken(&root_act_event(&world, AGENT, |_| {})), Err(NotApplied::NotByTheRoot));
    let again = root_act_event(&world, ROOT, |it| it.number += 1);
    assert_eq!(taken(&again), Err(NotApplied::OutOfOrder));
    let other = root_act_event(&world, ROOT, |it| it.previous_kernel_digest = digest("another"));
    assert_eq!(taken(&other), Err(NotApplied::OutOfOrder));
    // The event shows another act than the one that was signed.
    let (mut shown, Event::RootActed { envelope: signed, .. }) =
        (root_act_event(&world, ROOT, |_| {}), root_act_event(&world, ROOT, |it| it.reason = Text::lossy("another")))
    else {
        unreachable!()
    };
    if let Event::RootActed { envelope, .. } = &mut shown {
        *envelope = signed;
    }
    assert_eq!(taken(&shown), Err(NotApplied::NotByTheRoot));
    // A repeated leaf and an older one change nothing.
    world.make_change(roster(RosterPayload::Join(journal::learner(4))));
    let mut after = follow_all(&world);
    let last = world.events.iter().rposition(|it| matches!(it, Event::RosterChanged { .. }));
    let (position, event) = (last.unwrap(), world.events[last.unwrap()].clone());
    let before = after.clone();
    let again = prove_at(&world, &event, position as u64);
    assert_eq!(after.take(&again), Ok(GovernanceUpdate::Nothing));
    assert_eq!(after, before);
}

#[test]
fn an_older_enrolment_does_not_undo_a_revocation() {
    let mut world = World::new();
    let officer = ClientIdentity { actor_kind: ActorKind::Operator, ..journal::new_subject("deputy", 60) };
    let change = |world: &mut World, change: SubjectPayload| {
        world.make_change(ActionPayload::SubjectChange(Box::new(change)));
        let changed = |it: &Event| matches!(it, Event::SubjectChanged { .. });
        let place = world.events.iter().rposition(changed).unwrap();
        prove_at(world, &world.events[place], place as u64)
    };
    let enrolled = change(&mut world, SubjectPayload::Enrol(officer));
    let revoked = change(&mut world, SubjectPayload::Revoke("deputy".parse().unwrap()));
    let founding = genesis(&world).subjects;
    let may = |officers: &Officers| officers.officer_with_key(&key(60).public_key()).is_some();
    // In order, in reverse order, and with a restart in between.
    let mut officers = Officers::resume(&founding, Vec::new());
    assert!(!may(&officers));
    officers.handle_event(&enrolled).unwrap();
    assert!(may(&officers));
    let kept = officers.handle_event(&revoked).unwrap();
    assert!(!may(&officers) && officers.handle_event(&revoked).is_none());
    let mut officers = Officers::resume(&founding, vec![kept]);
    assert!(officers.handle_event(&enrolled).is_none());
    assert!(!may(&officers));
    let agent = Officers::resume(&founding, Vec::new());
    assert!(agent.officer_with_key(&key(journal::AGENT).public_key()).is_none());
}
