//! Expiry and repeats: each record ends at its exact time, and a repeat has no second effect.

use redlatch_journal::authority::{Authority, IntentStage};
use redlatch_journal::{EntryId, IndexKey, State};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// Applies a command twice. The second reply must equal the first one and have no events.
fn check_repeat(world: &mut World, command: RawCommand) {
    let first = world.ok(command.clone());
    let again = world.apply(command);
    assert_eq!((again.reply, again.events), (Ok(first), vec![]));
}

#[test]
fn a_repeated_step_gets_its_first_answer_and_writes_no_event() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    check_repeat(&mut world, RawCommand::Authorize(Box::new(authorization)));
    let Some(IntentStage::Authorized(permit)) = world.state.authority.intents.get(&digest).map(|i| i.stage.clone())
    else {
        panic!("the intent must be decided");
    };
    let capability = permit.capability.id();
    check_repeat(&mut world, RawCommand::Prepare { intent_digest: digest, capability_id: capability });
    let id = PositiveTransaction::id_of(&capability);
    check_repeat(&mut world, RawCommand::Commit(id));
    let claim = world.claim(id, MarkerNumber(1));
    check_repeat(&mut world, claim);
    for outcome in [OutcomeKind::OutcomeUnknown, OutcomeKind::Done] {
        let report = world.outcome(id, MarkerNumber(1), outcome, 7);
        check_repeat(&mut world, report);
    }
    // An external effect cannot also be activated.
    let activate = RawCommand::Activate(id);
    assert_eq!(world.refused(activate), Refusal::WrongState);
    let level = world.governance().feature_level;
    let supports = (1..=3).map(|n| feature_support(&world, n, level)).collect();
    let raise = world.apply(RawCommand::RaiseFeatureLevel(supports));
    assert!(raise.reply.is_ok(), "the level in force must be accepted");
    assert_eq!(raise.events, []);
    let lower = (1..=3).map(|n| feature_support(&world, n, 1)).collect();
    let lower = RawCommand::RaiseFeatureLevel(lower);
    assert_eq!(world.refused(lower), Refusal::FeatureLevel);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    check_repeat(&mut world, red);
    let attempt = world.attempt(LatchNumber(1));
    check_repeat(&mut world, RawCommand::StoreSafetyIntent(Box::new(attempt.clone())));
    // An expired attempt's idempotency key cannot be used again.
    world.tick(world.now() + limits::SAFETY_ATTEMPT_TTL_MS);
    let mut next = world.attempt(LatchNumber(1));
    next.attempt_idempotency_key = attempt.attempt_idempotency_key;
    let store = RawCommand::StoreSafetyIntent(Box::new(next));
    assert_eq!(world.refused(store), Refusal::MandateMismatch);
}

#[test]
fn a_repeated_rejoin_has_no_effect() {
    let mut world = World::new();
    let record = Rejoin {
        node_id: NodeId(3),
        roster_epoch: RosterEpoch(1),
        incarnation: 7,
        record_key: key(node_key(3)).public_key(),
    };
    let command = RawCommand::Rejoin(Envelope::sign(world.scope(), &key(node_key(3)), &record));
    check_repeat(&mut world, command);
    // Two voters are left, so neither may leave. The learner may.
    let remove = RosterPayload::Remove(NodeId(3));
    world.make_change(ActionPayload::RosterChange(Box::new(remove)));
    assert_eq!(world.governance().roster.nodes.len(), 2);
}

/// `decide` refuses by time everything that `evolve` drops at the next tick.
#[test]
fn m1_i14_refuses_expired_records_that_are_still_in_the_state() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.authorize(digest);
    let now = world.now();
    let live = world.state.authority.intents.get_mut(&digest).expect("the intent must be live");
    let IntentStage::Authorized(permit) = &mut live.stage else {
        panic!("the intent must be decided");
    };
    permit.capability.expires_at = now;
    let capability = permit.capability.id();
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    assert_eq!(world.refused(prepare), Refusal::Expired);
    let digest = world.freeze_landing("refs/heads/side", NO_COMMIT, 8);
    let id = world.prepare(digest);
    let stored = world.state.authority.transactions.get_mut(&id);
    stored.expect("the transaction must be prepared").verdict_expires_at = now;
    assert_eq!(world.refused(RawCommand::Commit(id)), Refusal::Expired);
    let digest = world.freeze_revocation("other");
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let stored = world.state.authority.challenges.get_mut(&challenge);
    stored.expect("the challenge must be open").expires_at = now;
    assert_eq!(world.refused(record(&approval)), Refusal::Expired);
}

#[test]
fn envelopes_proposals_and_activations_end_to_the_millisecond() {
    let mut world = World::new();
    let now = world.now();
    let payload = world.proposal("agent", MAIN, NO_COMMIT, 7).to_canonical();
    for (expires_at, expected) in [
        (now, Err(Refusal::Expired)),
        (now + limits::COMMAND_EXPIRY_AHEAD_MS_MAX + 1, Err(Refusal::TimeStale)),
        (now + limits::COMMAND_EXPIRY_AHEAD_MS_MAX, Ok(())),
        (now + 1, Ok(())),
    ] {
        let mut record = world.envelope_record("agent", &payload);
        record.expires_at = expires_at;
        let envelope = Envelope::sign(world.scope(), &key(AGENT), &record);
        let outcome = world.apply(RawCommand::FreezeIntent { envelope, payload: Bytes(payload.clone()) });
        assert_eq!(outcome.reply.map(|_| ()), expected, "{}", expires_at - now);
    }
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    proposal.expires_at = now;
    let command = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(command), Refusal::Expired);
    // If the intent expires before the effect's deadline, the activation is refused.
    let change = revoke(&world, "other");
    let mut proposal = world.change(change);
    proposal.expires_at = now + 5 * MINUTE;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let digest = world.freeze(command);
    let capability = world.decide(digest);
    let id = PositiveTransaction::id_of(&capability);
    world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability });
    world.ok(RawCommand::Commit(id));
    let before = world.state.clone();
    world.tick(now + 5 * MINUTE);
    assert_eq!(world.refused(RawCommand::Activate(id)), Refusal::Expired);
    world.state = before;
    world.tick(now + 5 * MINUTE - 1);
    world.ok(RawCommand::Activate(id));
    // A grant issued at this very moment is valid, and the quorum may require all seats.
    let promotion = world.promotion(|p| p.grant.issued_at = START + 5 * MINUTE + 999);
    world.freeze_change(promotion);
    let all = world.amendment(|c| c.independence_spec.quorum_threshold = 4);
    world.freeze_change(all);
}

#[test]
fn m1_i14_nothing_issued_for_an_intent_outlives_it() {
    let mut world = World::new();
    let end = world.now() + 5 * MINUTE;
    let mut proposal = world.change(revoke(&world, "other"));
    proposal.expires_at = end;
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    let digest = world.freeze(command);
    let challenge = world.challenge(digest, &bob());
    let stored = &world.state.authority.challenges[&challenge];
    assert_eq!(stored.expires_at, end);
    world.decide(digest);
    let stage = &world.state.authority.intents[&digest].stage;
    let IntentStage::Authorized(permit) = stage else {
        panic!("the intent must be decided");
    };
    let expiry_times = (permit.decision.expires_at, permit.capability.expires_at);
    assert_eq!(expiry_times, (end, end));
    // A preparation ends with the verdict or the intent, whichever ends first.
    for (intent_left, verdict_left) in [(3, 1), (1, 3)] {
        let mut world = World::new();
        let now = world.now();
        let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
        proposal.expires_at = now + intent_left;
        let command = world.freeze_command(AGENT, "agent", &proposal);
        let digest = world.freeze(command);
        let mut green = world.green_record(digest);
        green.expires_at = now + verdict_left;
        let votes = approvals();
        let votes = votes.iter().map(|(v, verdict)| world.vote(digest, *v, *verdict));
        let votes = votes.collect();
        let authorization = world.authorization_with_votes(digest, green, votes);
        let Acceptance::Authorized(capability) = world.ok(RawCommand::Authorize(Box::new(authorization))) else {
            panic!("the intent must be decided");
        };
        world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability });
        let id = PositiveTransaction::id_of(&capability);
        let prepared = &world.state.authority.transactions[&id].transaction;
        assert_eq!(prepared.expires_at, now + 1);
    }
}

/// The tick at which a record expires removes the record, and no earlier tick does.
#[test]
fn expired_records_leave_the_state() {
    let check_removed_at = |world: &mut World, digest: IntentDigest, end: u64| {
        let before = world.state.clone();
        world.tick(end - 1);
        assert!(world.state.authority.intents.contains_key(&digest));
        world.state = before.clone();
        world.tick(end);
        assert!(!world.state.authority.intents.contains_key(&digest));
        assert!(world.state.authority.transactions.is_empty());
        let stored = world.state.authority.resources.values();
        assert!(stored.clone().all(|r| r.reserved_by.is_none()));
        world.state = before;
    };
    let mut world = World::new();
    let start = world.now();
    let window = limits::COMPENSATION_WINDOW_MS;
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    check_removed_at(&mut world, digest, start + 60 * MINUTE);
    let capability = world.authorize(digest);
    check_removed_at(&mut world, digest, start + limits::CAPABILITY_TTL_MS);
    world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability });
    check_removed_at(&mut world, digest, start + 60 * MINUTE);
    let id = PositiveTransaction::id_of(&capability);
    world.ok(RawCommand::Commit(id));
    check_removed_at(&mut world, digest, start + 10 * MINUTE + window);
    let claim = world.claim(id, MarkerNumber(1));
    world.ok(claim);
    for outcome in [OutcomeKind::Failed, OutcomeKind::Done] {
        let before = world.state.clone();
        let report = world.outcome(id, MarkerNumber(1), outcome, 7);
        world.ok(report);
        check_removed_at(&mut world, digest, start + window);
        world.state = before;
    }
    // A claimed effect without a report stays until its outcome is reported.
    world.tick(start + 30 * window);
    assert!(world.state.authority.transactions.contains_key(&id));
}

#[test]
fn an_activation_raises_the_version_and_releases_the_resource() {
    let mut world = World::new();
    let change = revoke(&world, "other");
    let stale = world.change(revoke(&world, "agent"));
    world.make_change(change);
    let stored: Vec<_> = world.state.authority.resources.values().collect();
    assert_eq!(stored.len(), 1);
    assert_eq!((stored[0].store_version, stored[0].reserved_by), (1, None));
    let command = world.freeze_command(GOVERNOR, "governor", &stale);
    assert_eq!(world.refused(command), Refusal::StaleHead);
}

#[test]
fn each_stop_condition_suffices_alone() {
    type Change = fn(&mut Authority, &IntentDigest);
    let changes: [(Change, Refusal); 2] = [
        (
            |s, _| s.governance.as_mut().expect("the genesis must be applied").epoch.issuance_frozen = true,
            Refusal::Frozen,
        ),
        (
            |s, d| {
                let live = s.intents.get_mut(d).expect("the intent must be live");
                live.intent.candidate_digest = None;
                let intent = live.intent.clone();
                let IntentStage::Authorized(permit) = &mut live.stage else {
                    panic!("the intent must be decided");
                };
                permit.capability.binding = CommonBindingSet::of(&intent, *d);
            },
            Refusal::CandidateMismatch,
        ),
    ];
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    world.authorize(digest);
    let before = world.state.clone();
    for (change, refusal) in changes {
        world.state = before.clone();
        change(&mut world.state.authority, &digest);
        let stage = &world.state.authority.intents[&digest].stage;
        let IntentStage::Authorized(permit) = stage else {
            panic!("the intent must be decided");
        };
        let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: permit.capability.id() };
        assert_eq!(world.refused(prepare), refusal);
    }
    // A live intent cannot be frozen again, even if its first outcome is forgotten.
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    world.ok(command.clone());
    world.state.authority.idempotency.clear();
    assert_eq!(world.refused(command), Refusal::WrongState);
    // Two grounds with the same scope must be reset together.
    let mut world = World::new();
    let mut outbox = Outbox::new();
    for _ in 0..2 {
        let red = outbox.red(&world, &RedScope::Subject(id("agent")));
        let latch = world.latch(red);
        world.stop(latch);
    }
    let digest = world.freeze_change(reset(&[1]));
    let mut alice = alice();
    let challenge = world.challenge(digest, &alice);
    let approval = world.approve(challenge, &mut alice);
    let command = world.decision_by(digest, vec![approval]);
    assert_eq!(world.refused(command), Refusal::Frozen);
}

/// The intent was frozen for a decision by policy, but no clause matches any more.
#[test]
fn m1_i8_refuses_a_policy_decision_without_a_complete_clause() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let live = world.state.authority.intents.get_mut(&digest);
    live.expect("the intent must be live").intent.required_authority_variant = AuthorityVariant::Policy;
    let command = policy_authorization(&mut world, digest, Vec::new());
    assert_eq!(world.refused(command), Refusal::WrongVariant);
    let clear_one_list: [fn(&mut PolicyClause); 2] = [|c| c.required_gates.clear(), |c| c.runners.clear()];
    for empty in clear_one_list {
        let mut world = World::new();
        let governance = world.governance_mut();
        let mut clause = landing_clause();
        empty(&mut clause);
        governance.constitution.set_policy_clauses(vec![clause]);
        governance.epoch.constitution_digest = governance.constitution.digest();
        let passed = gate_passed(&world);
        let digest = freeze_with_evidence(&mut world, &[&passed]);
        let command = policy_authorization(&mut world, digest, vec![passed]);
        assert_eq!(world.refused(command), Refusal::InsufficientQuorum);
    }
}

#[test]
fn a_key_is_confirmed_by_each_verifier_once_and_five_voters_are_a_roster() {
    let mut record = development_genesis();
    record.roster.nodes.extend([4, 5].map(|n| roster_node(n, NodeSeat::Voter)));
    let mut world = World::before_genesis();
    world.ok(seal_genesis(&record));
    let mut five = world.key_confirmations(|_, _| {});
    five.push(five[0].clone());
    let command = RawCommand::ActivateQuorumKey(five);
    assert_eq!(world.refused(command), Refusal::InsufficientQuorum);
}

#[test]
fn a_refusal_for_another_organism_epoch_writes_no_audit_line() {
    let mut world = World::new();
    let payload = world.proposal("agent", MAIN, NO_COMMIT, 7).to_canonical();
    let record = world.envelope_record("agent", &payload);
    let mut scope = world.scope();
    scope.organism_epoch += 1;
    let envelope = Envelope::sign(scope, &key(AGENT), &record);
    let outcome = world.apply(RawCommand::FreezeIntent { envelope, payload: Bytes(payload) });
    assert_eq!(outcome.reply, Err(Refusal::WrongOrganism));
    assert_eq!(outcome.events, []);
}

/// The mandate says what a stop does, as a sorted set of verbs. The RED names them by number, from
/// 1 (freeze) to 6 (rollback). A rollback plan adds the rollback verb.
#[test]
fn m1_i31_a_mandate_lists_each_verb_once_in_order() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let intent = world.intent(digest);
    let plan = Some(intent.rollback.digest(&intent.payload));
    for verbs in [&[5, 3, 3, 1][..], &[6, 5, 3]] {
        let verdict = Outbox::verdict(&RedScope::Subject(id("agent")), verbs, plan).to_canonical();
        let mandate = redlatch_types::mandate::mandate(&Bytes(verdict), Some(&intent));
        use NegativeVerb::{Demote, FenceEpoch, Freeze, Revoke, Rollback};
        assert_eq!(mandate.verbs, [Freeze, FenceEpoch, Revoke, Demote, Rollback]);
    }
}

#[test]
fn an_entry_updates_the_log_id_the_index_and_the_state_root() {
    let mut state = State::new();
    let entry_id = |index| EntryId { term: 3, leader: 2, index };
    let genesis = seal_genesis(&development_genesis());
    let applied = state.apply(entry_id(1), &[genesis.to_canonical()]);
    assert_eq!(state.log.last, entry_id(1));
    assert_eq!(applied.index, [(IndexKey::Genesis, 0)]);
    assert_eq!(applied.state_root, None);
    let applied = state.apply(entry_id(2), &[RawCommand::Checkpoint.to_canonical()]);
    assert_eq!(state.log.last, entry_id(2));
    assert!(applied.state_root.is_some());
    assert_eq!(applied.index, [(IndexKey::StateRoot, 1)]);
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let text = redlatch_journal::summary::summary(&world.intent(digest), &digest);
    assert!(text.contains("executed by: gate\n"), "{text}");
}
