//! Tests each check of a positive step alone: roles, grants, order, and changes since the freeze. A
//! positive step is any step towards an effect, from the decision to the claim.

use redlatch_journal::authority::{Authority, Governance};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// The reply to a freeze by this subject.
fn try_freeze(world: &mut World, n: u8, subject: &str, proposal: &ActionProposal) -> Result<(), Refusal> {
    let command = world.freeze_command(n, subject, proposal);
    world.apply(command).reply.map(|_| ())
}

#[test]
fn m1_i13_only_a_person_decides_without_a_grant() {
    let mut world = World::new();
    let mut landing = world.proposal("agent", MAIN, NO_COMMIT, 7);
    landing.applicable_grant_id = None;
    let outcome = try_freeze(&mut world, AGENT, "agent", &landing);
    assert_eq!(outcome, Err(Refusal::Unauthorized));
    // A delegation without a grant.
    let mut change = world.change(reset(&[1]));
    change.delegation_grant_digest = Some(digest("grant"));
    let outcome = try_freeze(&mut world, GOVERNOR, "governor", &change);
    assert_eq!(outcome, Err(Refusal::Unauthorized));
    // A frozen intent without its grant.
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    let live = world.state.authority.intents.get_mut(&digest);
    live.expect("the intent must be live").intent.applicable_grant_id = None;
    let command = RawCommand::Authorize(Box::new(authorization));
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
fn m1_i26_a_delegate_is_named_in_the_grant_and_names_it() {
    let mut record = development_genesis();
    for grant in &mut record.grants {
        if grant.subject_id == id("agent") {
            grant.delegate_subject_ids = vec![id("other")];
        }
    }
    record.activations[1].grants_digest = grants_digest(record.grants.iter());
    let mut world = World::before_genesis();
    world.ok(seal_genesis(&record));
    world.tick(START + 1_000);
    let grant = world.grant("agent");
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    proposal.delegation_grant_digest = Some(grant.0);
    assert_eq!(try_freeze(&mut world, OTHER_AGENT, "other", &proposal), Ok(()));
    let outcome = try_freeze(&mut world, OWNER, "alice", &proposal);
    assert_eq!(outcome, Err(Refusal::Unauthorized), "nobody's delegate");
    proposal.delegation_grant_digest = Some(world.grant("other").0);
    let outcome = try_freeze(&mut world, OTHER_AGENT, "other", &proposal);
    assert_eq!(outcome, Err(Refusal::Unauthorized), "another grant's digest");
    proposal.delegation_grant_digest = None;
    let outcome = try_freeze(&mut world, OTHER_AGENT, "other", &proposal);
    assert_eq!(outcome, Err(Refusal::Unauthorized), "without a delegation");
}

#[test]
fn a_grant_of_a_later_epoch_covers_nothing_yet() {
    let changes: [fn(&mut AutonomyGrant); 2] =
        [|g| g.autonomy_epoch = AutonomyEpoch(3), |g| g.constitution_epoch = ConstitutionEpoch(2)];
    for change in changes {
        let mut world = World::new();
        let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
        let grant = world.grant("agent");
        let stored = world.governance_mut().grants.get_mut(&grant);
        change(&mut stored.expect("the grant must exist").grant);
        let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
        assert_eq!(outcome, Err(Refusal::Unauthorized));
    }
}

#[test]
fn m1_i12_refuses_executors_that_are_not_gates_of_the_realm() {
    let mut world = World::new();
    let mut change = world.change(reset(&[1]));
    change.executor_subject_id = Some(id("gate"));
    let outcome = try_freeze(&mut world, GOVERNOR, "governor", &change);
    assert_eq!(outcome, Err(Refusal::Unauthorized));
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let changes: [fn(&mut ClientIdentity); 3] =
        [|s| s.actor_kind = ActorKind::Agent, |s| s.scopes = vec![id("elsewhere")], |s| s.revoked_at = Some(START)];
    let before = world.state.clone();
    for change in changes {
        world.state = before.clone();
        let gate = world.governance_mut().subjects.get_mut(&id("gate"));
        change(gate.expect("must be enrolled"));
        let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
        assert_eq!(outcome, Err(Refusal::Unauthorized));
    }
}

/// A release. It starts processes and opens network ports.
fn release(world: &World) -> ActionProposal {
    let swap = SwapPayload {
        resource: ExternalResource { realm: id("repo"), path: Text::lossy("channels/stable") },
        old: Bytes(Vec::new()),
        new: Bytes(vec![1]),
    };
    ActionProposal { executor_subject_id: Some(id("gate")), ..world.change(ActionPayload::ReleasePromote(swap)) }
}

#[test]
fn an_executor_that_is_no_longer_a_gate_of_the_realm_starts_nothing() {
    let changes: [fn(&mut Governance); 4] = [
        |g| g.subjects.get_mut(&id("gate")).expect("must be enrolled").actor_kind = ActorKind::Agent,
        |g| g.subjects.get_mut(&id("gate")).expect("must be enrolled").scopes = vec![id("elsewhere")],
        |g| g.subjects.get_mut(&id("gate")).expect("must be enrolled").scopes.clear(),
        |g| g.subjects.get_mut(&id("bob")).expect("must be enrolled").scopes = vec![id("elsewhere")],
    ];
    let mut world = World::new();
    let proposal = release(&world);
    let command = world.freeze_command(DEPUTY, "bob", &proposal);
    let digest = world.freeze(command);
    let capability = world.decide(digest);
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    let before = world.state.clone();
    for (index, change) in changes.into_iter().enumerate() {
        world.state = before.clone();
        change(world.governance_mut());
        assert_eq!(world.refused(prepare.clone()), Refusal::Unauthorized, "{index}");
    }
    world.state = before;
    world.ok(prepare);
}

#[test]
fn m1_i3_refuses_intents_without_effects_or_with_unsupported_ones() {
    let changes: [fn(&mut Vec<Effect>); 3] = [
        |effects| effects.clear(),
        |effects| effects.push(Effect::GraphMutation),
        |effects| effects.push(Effect::MissionStateWrite),
    ];
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let capability = world.authorize(digest);
    let before = world.state.clone();
    for change in changes {
        world.state = before.clone();
        let live = world.state.authority.intents.get_mut(&digest);
        change(&mut live.expect("the intent must be live").intent.effects);
        // The capability belongs to the changed intent, so that only the effects are wrong.
        let intent = world.intent(digest);
        let live = world.state.authority.intents.get_mut(&digest).expect("the intent must be live");
        let redlatch_journal::authority::IntentStage::Authorized(permit) = &mut live.stage else {
            panic!("the intent must be decided");
        };
        permit.capability.binding = CommonBindingSet::of(&intent, digest);
        let id = permit.capability.id();
        let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: id };
        assert_eq!(world.refused(prepare), Refusal::UnknownAction);
    }
    world.state = before;
    world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability });
}

#[test]
fn m1_i8_refuses_decisions_in_a_mode_that_the_constitution_does_not_allow() {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let constitution = &mut world.governance_mut().constitution;
    constitution.allowed_autonomy_modes = vec![Mode::HumanGated];
    let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
    assert_eq!(outcome, Err(Refusal::WrongVariant));
}

/// Changes each digest and epoch of the governance in an intent.
#[test]
fn m1_l6_each_frozen_term_of_an_intent_is_compared_at_the_next_step() {
    let changes: [fn(&mut Authority, &IntentDigest); 12] = [
        |s, d| intent(s, d).active_mode = Mode::FullAutonomy,
        |s, d| intent(s, d).autonomy_activation_receipt_id = digest("x"),
        |s, d| intent(s, d).constitution_epoch = ConstitutionEpoch(9),
        |s, d| intent(s, d).constitution_digest = digest("x"),
        |s, d| intent(s, d).safety_kernel_digest = digest("x"),
        |s, d| intent(s, d).quorum_policy_digest = digest("x"),
        |s, d| intent(s, d).independence_spec_digest = digest("x"),
        |s, d| intent(s, d).action_policy_registry_digest = digest("x"),
        |s, d| intent(s, d).expected_store_epoch = 9,
        |s, d| intent(s, d).autonomy_epoch = AutonomyEpoch(9),
        |s, _| epoch(s).effective_at += 1_000_000,
        |s, _| epoch(s).constitution_digest = digest("x"),
    ];
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = world.authorization(digest, &approvals());
    let command = RawCommand::Authorize(Box::new(authorization));
    let before = world.state.clone();
    for (index, change) in changes.into_iter().enumerate() {
        world.state = before.clone();
        change(&mut world.state.authority, &digest);
        assert_eq!(world.refused(command.clone()), Refusal::EpochFenced, "{index}");
    }
    world.state = before;
    world.ok(command);
}

fn intent<'a>(state: &'a mut Authority, digest: &IntentDigest) -> &'a mut Intent {
    &mut state.intents.get_mut(digest).expect("the intent must be live").intent
}

fn epoch(state: &mut Authority) -> &mut EpochRecord {
    &mut state.governance.as_mut().expect("the genesis must be applied").epoch
}

#[test]
fn m1_i25_the_mode_in_force_must_allow_the_variant_too() {
    let mut world = World::new();
    let change = ActionPayload::GrantChange(Box::new(GrantPayload::Revoke(world.grant("other"))));
    let governed = world.freeze_change(change);
    let landing = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let mut authorization = world.authorization(landing, &approvals());
    let green = world.green_record(governed);
    authorization.intent_digest = governed;
    authorization.green = Envelope::sign(world.scope(), &key(SENTINEL), &green);
    let grant = world.grant("agent");
    let live = intent(&mut world.state.authority, &governed);
    live.required_authority_variant = AuthorityVariant::AgentQuorum;
    live.applicable_grant_id = Some(grant);
    let command = RawCommand::Authorize(Box::new(authorization));
    assert_eq!(world.refused(command), Refusal::WrongVariant);
}

/// Each step needs an entry of its own, so that a RED can come between two steps.
#[test]
fn each_step_of_an_intent_is_an_entry_of_its_own() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let authorization = RawCommand::Authorize(Box::new(world.authorization(digest, &approvals())));
    let before = world.state.clone();
    let Acceptance::Authorized(capability) = world.ok(authorization.clone()) else {
        panic!("the intent must be decided");
    };
    world.state = before;
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    let outcomes = world.apply_together(vec![authorization, prepare.clone()]);
    assert_eq!(outcomes[1].reply, Err(Refusal::TooEarly));
    let Acceptance::Prepared(id) = world.ok(prepare) else {
        panic!("the transaction must be prepared");
    };
    let governed =
        world.freeze_change(ActionPayload::GrantChange(Box::new(GrantPayload::Revoke(world.grant("other")))));
    let capability = world.decide(governed);
    let Acceptance::Prepared(change) =
        world.ok(RawCommand::Prepare { intent_digest: governed, capability_id: capability })
    else {
        panic!("the transaction must be prepared");
    };
    let together = vec![RawCommand::Commit(change), RawCommand::Activate(change)];
    let outcomes = world.apply_together(together);
    assert!(outcomes[0].reply.is_ok());
    assert_eq!(outcomes[1].reply, Err(Refusal::TooEarly));
    // Steps of different intents may share an entry.
    let together = vec![RawCommand::Commit(id), RawCommand::Activate(change)];
    let outcomes = world.apply_together(together);
    assert!(outcomes.iter().all(|o| o.reply.is_ok()), "{outcomes:?}");
    let stepped = &world.state.authority.stepped;
    assert!(stepped.contains(&digest) && stepped.contains(&governed));
}

#[test]
fn an_activation_checks_its_conditions_again() {
    type Change = fn(&mut Authority);
    let changes: [(Change, Refusal); 3] = [
        (
            |s| {
                let governance = s.governance.as_mut().expect("the genesis must be applied");
                let governor = governance.subjects.get_mut(&id("governor"));
                governor.expect("must be enrolled").scopes.clear();
            },
            Refusal::Unauthorized,
        ),
        (
            |s| {
                for resource in s.resources.values_mut() {
                    resource.store_version += 1;
                }
            },
            Refusal::StaleHead,
        ),
        (|s| s.governance.as_mut().expect("the genesis must be applied").grants.clear(), Refusal::WrongState),
    ];
    let mut world = World::new();
    let change = ActionPayload::GrantChange(Box::new(GrantPayload::Revoke(world.grant("other"))));
    let id = world.commit_change(change);
    let before = world.state.clone();
    for (index, (change, refusal)) in changes.into_iter().enumerate() {
        world.state = before.clone();
        change(&mut world.state.authority);
        assert_eq!(world.refused(RawCommand::Activate(id)), refusal, "{index}");
    }
    world.state = before;
    world.ok(RawCommand::Activate(id));
}

#[test]
fn refuses_to_freeze_times_beyond_the_limits() {
    let mut world = World::new();
    let mode = |activates_at| {
        ActionPayload::ModeActivate(ModePayload {
            mode: Mode::HumanGated,
            activates_at,
            gate_receipts_digest: digest("gates"),
            rollback_plan_digest: digest("rollback"),
        })
    };
    let last = world.now() + limits::INTENT_TTL_MS_MAX;
    assert_eq!(world.refused_change(mode(last + 1)), Refusal::TimeStale);
    world.freeze_change(mode(last));
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    proposal.expires_at = last + 1;
    let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
    assert_eq!(outcome, Err(Refusal::TimeStale));
    proposal.expires_at = last;
    proposal.effect_deadline_ms = limits::EFFECT_DEADLINE_MS_MAX + 1;
    let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
    assert_eq!(outcome, Err(Refusal::TimeStale));
    proposal.effect_deadline_ms = limits::EFFECT_DEADLINE_MS_MAX;
    assert_eq!(try_freeze(&mut world, AGENT, "agent", &proposal), Ok(()));
    proposal.effect_deadline_ms = 1;
    proposal.expires_at = world.now() + 1;
    assert_eq!(try_freeze(&mut world, AGENT, "agent", &proposal), Ok(()));
}

#[test]
fn bounds_the_evidence_of_a_proposal() {
    let mut world = World::new();
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 7);
    let many = |n: u8| (0..n).map(|n| Digest([n; 32])).collect::<Vec<_>>();
    proposal.evidence = many(65);
    let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
    assert_eq!(outcome, Err(Refusal::NotCanonical));
    proposal.evidence = many(64);
    assert_eq!(try_freeze(&mut world, AGENT, "agent", &proposal), Ok(()));
    proposal.evidence.swap(0, 1);
    let outcome = try_freeze(&mut world, AGENT, "agent", &proposal);
    assert_eq!(outcome, Err(Refusal::NotCanonical));
}

/// A reset keeps the grounds of other scopes.
#[test]
fn a_reset_of_one_subject_leaves_the_grounds_and_grants_of_another() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    for subject in ["agent", "other"] {
        let red = outbox.red(&world, &RedScope::Subject(id(subject)));
        let latch = world.latch(red);
        world.stop(latch);
    }
    world.make_change(reset(&[1]));
    let grounds: Vec<_> = world.state.authority.stops.keys().copied().collect();
    assert_eq!(grounds, [StopNumber(2)]);
    let tier = |world: &World, subject| {
        let governance = world.governance();
        governance.grants[&world.grant(subject)].grant.max_tier
    };
    assert_eq!(tier(&world, "agent"), Tier::A0);
    assert_eq!(tier(&world, "other"), Tier::A3);
    // The lowest tier is not lowered again.
    let red = outbox.red(&world, &RedScope::Everything);
    let latch = world.latch(red);
    world.stop(latch);
    world.make_change(reset(&[2, 3]));
    let lowered = world.events.iter().filter_map(|event| match event {
        Event::GrantDemoted { grant, .. } => Some(grant.subject_id.to_string()),
        _ => None,
    });
    assert_eq!(lowered.collect::<Vec<_>>(), ["agent", "other"]);
}

#[test]
fn a_reset_of_an_action_class_lowers_the_grants_that_have_it() {
    let mut world = World::new();
    let mut outbox = Outbox::new();
    for class in [ActionClass::ReleasePromote, ActionClass::Land] {
        let red = outbox.red(&world, &RedScope::ActionClass(class));
        let latch = world.latch(red);
        world.stop(latch);
    }
    world.make_change(reset(&[1]));
    let tiers = |world: &World| -> Vec<Tier> {
        let governance = world.governance();
        governance.grants.values().map(|g| g.grant.max_tier).collect()
    };
    assert_eq!(tiers(&world), [Tier::A3, Tier::A3], "no grant covers releases");
    world.make_change(reset(&[2]));
    assert_eq!(tiers(&world), [Tier::A0, Tier::A0]);
}

#[test]
fn refuses_every_kind_of_command_before_genesis() {
    let mut seen = std::collections::BTreeSet::new();
    for world in [full_history(LATEST_LEVEL), governed_history(LATEST_LEVEL)] {
        for command in world.entries.iter().flatten() {
            let command = RawCommand::from_canonical(command).expect("an applied command must decode");
            let kind = std::mem::discriminant(&command);
            if matches!(command, RawCommand::Bootstrap(_)) || !seen.insert(format!("{kind:?}")) {
                continue;
            }
            let mut empty = World::before_genesis();
            assert_eq!(empty.refused(command), Refusal::NoGenesis);
        }
    }
    assert_eq!(seen.len(), 28);
}

#[test]
fn refuses_commands_of_a_revoked_subject() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 7);
    let payload = Withdrawal { intent_digest: digest, reason: Text::default() };
    let payload = payload.to_canonical();
    let record = world.envelope_record("agent", &payload);
    let envelope = Envelope::sign(world.scope(), &key(AGENT), &record);
    let command = RawCommand::Withdraw { envelope, payload: Bytes(payload) };
    let agent = world.governance_mut().subjects.get_mut(&id("agent"));
    agent.expect("must be enrolled").revoked_at = Some(START);
    let outcome = world.apply(command);
    assert_eq!(outcome.reply, Err(Refusal::Unauthorized));
    assert_eq!(outcome.events, [], "a revoked subject must get no audit line");
}
