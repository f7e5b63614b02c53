//! Histories that together contain every kind of event.

use redlatch_journal::replay::decide_again;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::mandate::covers;

use super::*;

/// A history of landings and stops. The keys are fixed and Ed25519 is deterministic. So its bytes
/// are the same on every machine, and in every release with the same wire format.
pub fn full_history(feature_level: u64) -> World {
    let mut world = World::at_level(feature_level);
    let (landed, _) = world.land(MAIN, NO_COMMIT, 7);
    aborted_and_withdrawn(&mut world);
    // The first RED freezes the scope of all steps before it.
    let committed = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let (side, marker) = world.commit(committed);
    let mut outbox = Outbox::new();
    let verdict = Outbox::verdict(&RedScope::Subject(id("agent")), &[NegativeVerb::Demote.number()], None);
    let demote = outbox.push(world.scope(), None, verdict.to_canonical());
    let latch = world.latch(RawCommand::LatchRed(vec![demote]));
    let claim = world.claim(side, marker);
    world.apply(claim);
    world.stop(latch);
    let ack = world.ack(latch, 1);
    world.ok(ack);
    let verdict = Outbox::verdict(&RedScope::Subject(id("other")), &[NegativeVerb::Revoke.number()], None);
    let revoke = outbox.push(world.scope(), None, verdict.to_canonical());
    let early = outbox.red(&world, &RedScope::Everything);
    world.ok(early.clone());
    let latch = world.latch(RawCommand::LatchRed(vec![revoke]));
    world.ok(early);
    world.stop(latch);
    let mut refused = world.proposal("agent", MAIN, 7, 9);
    refused.expected_contract_version = 2;
    let command = world.freeze_command(AGENT, "agent", &refused);
    world.apply(command);
    world.apply(RawCommand::Checkpoint);
    roll_back(&mut world, &mut outbox, landed);
    world
}

/// A stop orders the rollback of an effect, and its executor reports that it is done.
fn roll_back(world: &mut World, outbox: &mut Outbox, landed: TransactionId) {
    let transaction = &world.state.authority.transactions[&landed].transaction;
    let source = transaction.binding.intent_digest;
    let intent = world.intent(source);
    let plan = intent.rollback.digest(&intent.payload);
    let verbs = [NegativeVerb::Rollback.number()];
    let verdict = Outbox::verdict(&RedScope::Intent(source), &verbs, Some(plan));
    let red = outbox.push(world.scope(), Some(source), verdict.to_canonical());
    let latch = world.latch(RawCommand::LatchRed(vec![red]));
    world.stop(latch);
    let ordered = world.state.authority.rollbacks.values().next();
    let order = ordered.expect("the stop must order a rollback").order.clone();
    let answer = world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE);
    world.ok(answer);
}

fn aborted_and_withdrawn(world: &mut World) {
    let digest = world.freeze_landing("refs/heads/late", NO_COMMIT, 7);
    let late = world.prepare(digest);
    world.tick(START + 3 * MINUTE);
    world.ok(RawCommand::Abort { transaction_id: late, reason: AbortReason::Expired });
    let digest = world.freeze_landing("refs/heads/regret", NO_COMMIT, 7);
    let payload = Withdrawal { intent_digest: digest, reason: Text::new("no longer wanted").unwrap() }.to_canonical();
    let record = world.envelope_record("agent", &payload);
    world.ok(RawCommand::Withdraw {
        envelope: Envelope::sign(world.scope(), &key(AGENT), &record),
        payload: Bytes(payload),
    });
}

/// A history of an organism that rises to this feature level, and then changes its own governance.
pub fn governed_history(feature_level: u64) -> World {
    let mut world = World::at_level(feature_level - 1);
    world.raise_level(feature_level);
    let boot = world.boot(VERIFIERS[0].1, 1, "first");
    world.ok(boot);
    let change = world.amendment(|c| c.set_policy_clauses(vec![landing_clause()]));
    world.make_change(change);
    resolved_effect(&mut world);
    world.make_change(enrol(new_subject("new", 60)));
    let second_key = EnrolledKey { subject_id: id("bob"), ..human_key("bob", 70) };
    world.make_change(ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(second_key))));
    let change = world.promotion(|_| {});
    world.make_change(change);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    world.make_change(reset(&[1]));
    rosters(&mut world);
    declined(&mut world);
    let act = root_act(&world, |a| a.old_outbox_root = world.state.authority.outbox.root);
    let act = sealed_root_act(&world, &act, ROOT);
    world.ok(act);
    world
}

/// Both persons decline a change, so it ends.
fn declined(world: &mut World) {
    let change = world.amendment(|c| c.human_approvals_required = 2);
    let digest = world.freeze_change(change);
    let mut alice = world.take_alice();
    let mut bob = bob();
    for person in [&mut bob, &mut alice] {
        let challenge = world.challenge(digest, person);
        let decline = world.decline(challenge, person, "not now");
        world.ok(RawCommand::RecordDecline(Box::new(decline)));
    }
    world.alice = Some(alice.authenticator);
}

/// A landing that a policy decides. A person reports its outcome.
fn resolved_effect(world: &mut World) {
    let passed = gate_passed(world);
    let landing = freeze_with_evidence(world, &[&passed]);
    let command = policy_authorization(world, landing, vec![passed]);
    let Acceptance::Authorized(capability) = world.ok(command) else {
        panic!("the intent must be decided");
    };
    let id = PositiveTransaction::id_of(&capability);
    world.ok(RawCommand::Prepare { intent_digest: landing, capability_id: capability });
    let Acceptance::Committed(marker) = world.ok(RawCommand::Commit(id)) else {
        panic!("the transaction must be committed");
    };
    let claim = world.claim(id, marker);
    world.ok(claim);
    world.make_change(ActionPayload::ResolveEffect(ResolvePayload {
        transaction_id: id,
        outcome: OutcomeKind::Done,
        observed_head: Bytes(vec![1; 20]),
    }));
}

/// A node joins, another one rejoins, and a verifier is replaced.
fn rosters(world: &mut World) {
    let join = RosterPayload::Join(fourth_node());
    for step in [join, RosterPayload::Promote(NodeId(4))] {
        world.make_change(ActionPayload::RosterChange(Box::new(step)));
    }
    let mut verifiers = world.governance().roster.verifiers;
    verifiers[3].vote_key = key(27).public_key();
    world.make_change(ActionPayload::VerifierSetChange(verifiers));
    let record = Rejoin {
        node_id: NodeId(3),
        roster_epoch: world.governance().roster.roster_epoch,
        incarnation: 7,
        record_key: key(node_key(3)).public_key(),
    };
    let rejoin = Envelope::sign(world.scope(), &key(node_key(3)), &record);
    world.ok(RawCommand::Rejoin(rejoin));
}

/// A history with an open mission, and a cancelled one whose record is confirmed.
pub fn mission_history(feature_level: u64) -> World {
    let mut world = World::with_runner_at(feature_level);
    world.start_mission(brief());
    let draft = world.propose_mission(brief());
    world.act(draft, MissionAct::Cancel);
    world.confirm_records(1);
    world
}

/// A history in which persons add a repository, which voids a waiting landing.
pub fn admission_history(feature_level: u64) -> World {
    let mut world = World::at_level(feature_level);
    world.freeze_landing(MAIN, NO_COMMIT, 7);
    let gate = ClientIdentity {
        actor_kind: ActorKind::Gate,
        scopes: vec![id("web")],
        admission: Some(admission("gate", "web-gate", &[key(201).public_key()], START + limits::DAY_MS)),
        ..new_subject("web-gate", 201)
    };
    let repository = AddedRepository { name: id("web"), url: Text::lossy("https://git.example/web.git") };
    let added = RepositoryPayload { repository, gate, subjects: vec![id("agent")], constitution: None };
    world.make_change(ActionPayload::SubjectChange(Box::new(SubjectPayload::AddRepository(Box::new(added)))));
    world
}

/// Checks that the code of `journal verify` accepts every leaf, and reaches the world's state.
#[track_caller]
pub fn assert_replays(world: &World) {
    let again = decide_again(&world.leaves).expect("every leaf must follow");
    let mut authority = world.state.authority.clone();
    authority.stepped.clear();
    assert_eq!(again.authority, authority);
    assert_eq!(again.tree_head(), world.state.tree_head());
}

/// Checks that no event permits a step of an intent whose scope was already frozen.
pub fn assert_nothing_positive_in_a_stopped_scope(before: &redlatch_journal::authority::Authority, events: &[Event]) {
    for event in events {
        let intent = match event {
            Event::Authorized { authorization: body } => body.decision.binding.intent_digest,
            Event::Prepared { transaction, .. } => transaction.binding.intent_digest,
            Event::Committed { marker } => marker.intent_digest,
            _ => continue,
        };
        let stopped = before.stops.values().flat_map(|ground| &ground.scopes);
        let intent = &before.intents[&intent].intent;
        // A reset passes the freeze, because it names the grounds.
        if matches!(intent.payload, ActionPayload::ResetFrozen(_)) {
            continue;
        }
        for scope in stopped {
            assert!(!covers(scope, intent), "{} under {scope:?}", event.word());
        }
    }
}

/// Contains the leaves of named checks.
pub fn check_history(feature_level: u64) -> World {
    let mut world = World::with_check_at(feature_level);
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    world.checked(proposal, |_| {});
    world
}

/// Contains the leaves of a gate's report and of an adoption.
pub fn drift_history(feature_level: u64) -> World {
    let mut world = World::at_level(feature_level);
    world.land(MAIN, NO_COMMIT, 7);
    let moved = world.moved(MAIN, 7, 8);
    let report = GateReport { moved: vec![moved.clone()], ..GateReport::first(id("repo")) };
    world.ok(world.gate_report(&report, GATE));
    world.make_change(ActionPayload::AdoptHead(moved));
    world
}

impl World {
    /// The move of a ref from `old` to `new`.
    pub fn moved(&self, reference: &str, old: u8, new: u8) -> LandPayload {
        self.proposal("agent", reference, old, new).payload.land().expect("a landing").clone()
    }

    /// A gate's report, signed with the key `n`.
    pub fn gate_report(&self, report: &GateReport, n: u8) -> RawCommand {
        RawCommand::ReportGate(Envelope::sign(self.scope(), &key(n), report))
    }
}
