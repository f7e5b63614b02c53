//! Checks what a node reports from the journal's real state: statuses, held REDs and void
//! transactions.

#![allow(clippy::unwrap_used, clippy::cast_possible_truncation, reason = "tests")]

use std::collections::BTreeSet;

use redlatch_journal::admit::RedEntry;
use redlatch_journal::{Command, admit};
use redlatch_kit::{self as world, MAIN, Outbox, START, World};
use redlatch_model::deadlines::is_tick_due;
use redlatch_model::view::{self, StatusQuery};
use redlatch_model::{builds, gates};
use redlatch_node::drivers::void_transactions;
use redlatch_node::pending_reds::PendingReds;
use redlatch_types::builds::BootPolicy;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::{APPROVAL_LEVEL, DAY_MS, MOVED_REFS_MAX, PROOF_TEST_AGE_MS_MAX};
use redlatch_types::records::{
    AbortReason, EffectState, GateReport, NodeStatement, OutcomeKind, RedScope, RollbackOrder, RunPhase, ScopeState,
    Text, Withdrawal,
};
use redlatch_types::{Canonical, Digest, IntentDigest, MarkerNumber, NodeId};

const OTHER: &str = "refs/heads/other";

fn status(world: &World, intent: Option<IntentDigest>, pending_reds: &PendingReds) -> NodeStatement {
    let question = StatusQuery { nonce: Digest::of(b"nonce"), intent };
    let authority = &world.state.authority;
    let pending_reds = pending_reds.scopes(authority);
    let size = world.state.log.frontier.size();
    view::status(authority, size, NodeId(1), question, &pending_reds).expect("after genesis")
}

fn nothing_held() -> PendingReds {
    PendingReds::default()
}

fn segment(command: &RawCommand) -> Vec<RedEntry> {
    match admit(&command.to_canonical()) {
        Ok(Command::LatchRed(segment)) => segment,
        other => panic!("not a segment: {other:?}"),
    }
}

#[test]
fn a_build_that_the_boot_policy_refuses_confirms_no_claim() {
    let mut world = World::new();
    let claimed = NodeStatement { effect: EffectState::Claimed, ..status(&world, None, &nothing_held()) };
    let listed = Digest::of(b"listed");
    for (policy, build, effect) in [
        (BootPolicy::Alarm, "unknown".to_owned(), EffectState::Claimed),
        (BootPolicy::Refuse, listed.to_string(), EffectState::Claimed),
        (BootPolicy::Refuse, "unknown".to_owned(), EffectState::NotAsked),
    ] {
        let governance = world.state.authority.governance.as_mut().unwrap();
        governance.kernel.verified_boot_policy_digest = policy.digest();
        governance.roster.builds.nodes = vec![listed];
        let signable = builds::signable(&world.state.authority, &build, claimed.clone());
        assert_eq!(signable, NodeStatement { effect, ..claimed.clone() });
        let reported = builds::unlisted(&world.state.authority, NodeId(1), &build, &[].into());
        assert!(effect == EffectState::Claimed || !reported.is_empty(), "a refusal is reported at every level");
    }
}

#[test]
fn a_status_has_the_nonce_and_the_current_epochs() {
    let world = World::new();
    let status = status(&world, None, &nothing_held());
    assert_eq!(status.nonce, Digest::of(b"nonce"));
    assert_eq!(status.effect, EffectState::NotAsked);
    assert_eq!(status.scope, ScopeState::Free);
    assert_eq!(status.tree_size, world.state.log.frontier.size());
    assert_eq!(status.state_time, world.now());
    assert_eq!(status.autonomy_epoch.0, 2);
    assert_eq!(status.quorum_key_epoch.0, 1);
}

#[test]
fn before_genesis_there_is_no_status() {
    let world = World::before_genesis();
    let question = StatusQuery { nonce: Digest::ZERO, intent: None };
    let said = view::status(&world.state.authority, 0, NodeId(1), question, &[]);
    assert_eq!(said, None);
}

#[test]
fn an_effect_is_outstanding_from_its_marker_to_its_deadline() {
    let mut world = World::new();
    let intent = world.freeze_landing(MAIN, 1, 2);
    let before = status(&world, Some(intent), &nothing_held());
    assert_eq!(before.effect, EffectState::NotOutstanding);
    assert_eq!(before.marker, MarkerNumber(0));
    let (_, marker) = world.commit(intent);
    let after = status(&world, Some(intent), &nothing_held());
    assert_eq!((after.effect, after.marker), (EffectState::Outstanding, marker));
    let deadline = world.intent(intent).effect_deadline_ms;
    world.tick(START + 10_000 + deadline + world::MINUTE);
    let late = status(&world, Some(intent), &nothing_held());
    assert_ne!(late.effect, EffectState::Outstanding);
}

#[test]
fn reports_a_latch_in_its_scope_and_for_unknown_intents() {
    let mut world = World::new();
    let (one, two) = (world.freeze_landing(MAIN, 1, 2), world.freeze_landing(OTHER, 1, 3));
    let red = Outbox::new().red(&world, &RedScope::ActionClass(world.intent(one).action));
    let latch = world.latch(red);
    let latches = |world: &World| -> Vec<Option<u64>> {
        let stops = view::describe_stops(&world.state.authority);
        stops.iter().map(|it| view::latch_of_stop(it)).collect()
    };
    assert_eq!(latches(&world).first(), Some(&Some(1)));
    for intent in [Some(one), Some(two), None, Some(IntentDigest(Digest::ZERO))] {
        let said = status(&world, intent, &nothing_held()).scope;
        assert_eq!(said, ScopeState::Latched, "{intent:?}");
    }
    world.stop(latch);
    let said = status(&world, Some(one), &nothing_held()).scope;
    assert_eq!(said, ScopeState::Frozen, "the freeze remains after the latch has ended");
    assert!(latches(&world).contains(&Some(1)));
}

#[test]
fn a_scope_is_known_while_it_has_something_to_stop() {
    let mut world = World::new();
    let has_target =
        |world: &World, scope: &str| view::has_target(&world.state.authority, &scope.parse().expect("a scope"));
    for scope in ["everything", "action:land", "subject:agent"] {
        assert!(has_target(&world, scope), "{scope}");
    }
    let nowhere = format!("intent:{}", Digest::ZERO);
    for scope in ["mission:m1", "subject:agnet", &nowhere] {
        assert!(!has_target(&world, scope), "{scope}");
    }
    let intent = world.freeze_landing(MAIN, 1, 2);
    assert!(has_target(&world, &format!("intent:{intent}")));
    assert!(!has_target(&world, "mission:m1"), "the intent names no mission");
}

#[test]
fn never_reports_free_while_it_holds_a_red() {
    let mut world = World::new();
    let intent = world.freeze_landing(MAIN, 1, 2);
    let red = Outbox::new().red(&world, &RedScope::Intent(intent));
    let pending_reds = nothing_held();
    pending_reds.add(&segment(&red), &world.state.authority);
    assert_eq!(pending_reds.len(), 1);
    assert_eq!(status(&world, Some(intent), &pending_reds).scope, ScopeState::RedHeld);
    assert_eq!(status(&world, None, &pending_reds).scope, ScopeState::RedHeld);
    let again = pending_reds.command().expect("something to latch");
    assert_eq!(segment(&red), segment(&RawCommand::from_canonical(&again).unwrap()));
    world.latch(red);
    assert_eq!(pending_reds.prune(&world.state.authority), 0);
    assert_eq!(pending_reds.command(), None);
    assert_eq!(status(&world, Some(intent), &pending_reds).scope, ScopeState::Latched);
}

#[test]
fn holds_neither_latched_nor_forged_reds() {
    let mut world = World::new();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    let RawCommand::LatchRed(envelopes) = &red else {
        panic!("a segment");
    };
    let forged = redlatch_types::Envelope::sign(
        envelopes[0].scope,
        &world::key(world::AGENT),
        &envelopes[0].open::<redlatch_types::records::RedRecord>().unwrap().record().clone(),
    );
    let pending_reds = nothing_held();
    pending_reds.add(&segment(&RawCommand::LatchRed(vec![forged])), &world.state.authority);
    assert!(pending_reds.is_empty());
    let segment = segment(&red);
    world.latch(red);
    pending_reds.add(&segment, &world.state.authority);
    assert!(pending_reds.is_empty());
}

#[test]
fn the_journal_accepts_the_aborts_that_the_driver_finds() {
    let mut world = World::new();
    let intent = world.freeze_landing(MAIN, 1, 2);
    let id = world.prepare(intent);
    assert_eq!(void_transactions(&world.state.authority), []);
    let red = Outbox::new().red(&world, &RedScope::Intent(intent));
    world.latch(red);
    let found = void_transactions(&world.state.authority);
    assert_eq!(found, [(id, AbortReason::RedLatched)]);
    world.ok(RawCommand::Abort { transaction_id: id, reason: AbortReason::RedLatched });
    assert_eq!(void_transactions(&world.state.authority), []);
}

#[test]
fn waits_for_time_only_while_an_intent_is_live() {
    let mut world = World::new();
    assert!(!view::needs_ticks(&world.state.authority));
    let intent = world.freeze_landing(MAIN, 1, 2);
    assert!(view::needs_ticks(&world.state.authority));
    let withdrawal = Withdrawal { intent_digest: intent, reason: Default::default() };
    let payload = withdrawal.to_canonical();
    let record = world.envelope_record("agent", &payload);
    let envelope = redlatch_types::Envelope::sign(world.scope(), &world::key(world::AGENT), &record);
    world.ok(RawCommand::Withdraw { envelope, payload: redlatch_types::Bytes(payload) });
    assert!(!view::needs_ticks(&world.state.authority));
}

/// Ticks at each deadline of the next two days, and returns them. A tick just before a deadline must change nothing.
fn pass_deadlines(world: &mut World) -> Vec<u64> {
    world.sends_pulses = false;
    let (end, mut deadlines) = (world.now() + 2 * DAY_MS, Vec::new());
    loop {
        let mut expected = world.state.authority.clone();
        let (mut early, mut due) = (world.now(), end);
        while early + 1 < due {
            let middle = early.midpoint(due);
            if is_tick_due(&expected, middle) { due = middle } else { early = middle }
        }
        world.tick(early);
        let found = &world.state.authority;
        expected.clock = found.clock;
        expected.idempotency.clone_from(&found.idempotency);
        expected.stepped.clear();
        assert_eq!(found.digest(), expected.digest(), "a deadline before {due} is missing");
        if due == end {
            return deadlines;
        }
        world.tick(due);
        deadlines.push(due);
        assert!(deadlines.len() < 30, "{deadlines:?}");
    }
}

#[test]
fn a_tick_is_due_at_each_deadline_of_an_action() {
    let mut world = World::new();
    world.land(MAIN, 1, 2);
    let unclaimed = world.freeze_landing(MAIN, 2, 3);
    world.commit(unclaimed);
    world.freeze_landing(OTHER, 1, 2);
    let lapses_at = world.now() + world.intent(unclaimed).effect_deadline_ms;
    let unproven_at = world.state.authority.stop_path_proven_at + PROOF_TEST_AGE_MS_MAX + 1;
    let deadlines = pass_deadlines(&mut world);
    assert!(deadlines.contains(&lapses_at) && deadlines.contains(&unproven_at), "{deadlines:?}");
    pass_deadlines(&mut world::world_awaiting_approval().0);
}

#[test]
fn a_tick_is_due_at_each_deadline_of_a_run() {
    for phase in [RunPhase::Dispatching, RunPhase::Gate, RunPhase::Review] {
        let mut world = World::with_work(world::work_contract(|_| {}));
        world.run_until(phase);
        pass_deadlines(&mut world);
        assert_ne!(world.last_run().phase, phase);
    }
}

#[test]
fn a_tick_is_always_due_between_decision_and_commit() {
    let mut world = World::new();
    let intent = world.freeze_landing(MAIN, 1, 2);
    assert!(!is_tick_due(&world.state.authority, world.now()));
    world.authorize(intent);
    assert!(is_tick_due(&world.state.authority, world.now()));
}

/// The list of live intents shows the latest freeze first, and who has approved so far.
#[test]
fn lists_live_intents_with_their_recorded_approvals() {
    let mut world = World::new();
    let landing = world.freeze_landing(MAIN, 1, 2);
    world.tick(world.now() + 1_000);
    let revocation = world::revoke(&world, "other");
    let change = world.freeze_change(revocation);
    let mut alice = world::alice();
    let challenge = world.challenge(change, &alice);
    let approval = world.approve(challenge, &mut alice);
    world.ok(world::record(&approval));
    let listed =
        view::intents_page(&world.state.authority, &[], |_| panic!("the journal records the approvals")).intents;
    let digests: Vec<&[u8]> = listed.iter().map(|it| &it.intent_digest[..]).collect();
    assert_eq!(digests, [&change.0.0[..], &landing.0.0[..]]);
    let (change, landing) = (&listed[0], &listed[1]);
    assert_eq!((&*change.stage, &*change.variant), ("frozen", "HUMAN"));
    assert_eq!(change.approvers, ["alice"]);
    assert_eq!(change.required, 1);
    assert!(change.change.starts_with("revoke grant "), "{change:?}");
    assert_eq!((&*landing.action, &*landing.proposer), ("land", "agent"));
    assert_eq!((landing.approvers.len(), landing.required), (0, 0));
}

#[test]
fn a_second_page_has_the_intents_that_a_busy_agent_has_displaced() {
    let mut world = World::new();
    let oldest = world.freeze_landing(MAIN, 1, 2);
    world.tick(world.now() + 1_000);
    for _ in 0..view::INTENTS_MAX {
        world.freeze_landing(OTHER, 1, 2);
    }
    let page = |after| view::intents_page(&world.state.authority, after, |_| BTreeSet::new());
    let first = page(&[]);
    let second = page(&first.next);
    assert_eq!((first.intents.len(), second.intents.len()), (view::INTENTS_MAX, 1));
    assert!(second.intents[0].intent_digest == oldest.0.0 && second.next.is_empty());
}

#[test]
fn many_moved_refs_hide_no_other_drift() {
    let mut world = World::new();
    world.land(MAIN, 0, 7);
    let next = world.freeze_landing(MAIN, 7, 8);
    let moved = world.intent(next).payload.land().unwrap().clone();
    for name in ["a", "b", "c"] {
        let report = GateReport {
            moved: vec![moved.clone(); MOVED_REFS_MAX],
            weakness: Text::lossy("weak"),
            ..GateReport::first(world::id(name))
        };
        world.state.authority.gates.insert(world::id(name), report);
    }
    let drifts = gates::drifts(&world.state.authority);
    for text in ["weak", "and 12 more", "more refs may have moved"] {
        assert_eq!(drifts.iter().filter(|it| it.text.starts_with(text)).count(), 3, "{text}");
    }
}

/// Below the feature level at which the journal records approvals, the leader knows them.
#[test]
fn lists_approvals_that_only_the_node_keeps() {
    let mut world = World::at_level(APPROVAL_LEVEL - 1);
    let intent = world.freeze_revocation("other");
    let kept = |digest: &IntentDigest| {
        assert_eq!(*digest, intent);
        BTreeSet::from([world::id("alice")])
    };
    let listed = view::intents_page(&world.state.authority, &[], kept).intents;
    assert_eq!(listed[0].approvers, ["alice"]);
}

/// The node shows an executor a limited number of rollbacks. The latest effect comes first, because
/// earlier ones can be undone only after it.
#[test]
fn lists_unanswered_rollbacks_before_failed_ones() {
    let mut world = World::new();
    for (reference, old, new) in [(MAIN, 0, 7), (MAIN, 7, 8), (OTHER, 0, 9)] {
        world.land(reference, old, new);
    }
    let source = world.freeze_landing(MAIN, 8, 9);
    let subject = RedScope::Subject(world.intent(source).proposer_subject_id);
    let red = Outbox::new().red_with_rollback(&world, &subject, source);
    let latch = world.latch(red);
    world.stop(latch);
    let open = |world: &World| -> Vec<RollbackOrder> {
        let open = view::rollbacks_of(&world.state.authority, &world::id("gate"));
        let orders = open.iter().map(|it| RollbackOrder::from_canonical(&it.order));
        orders.collect::<Result<_, _>>().unwrap()
    };
    let heads = |world: &World| -> Vec<u8> { open(world).iter().map(|it| it.new.0[0]).collect() };
    assert_eq!(heads(&world), [9, 8, 7]);
    let latest = open(&world).remove(0);
    world.ok(world.rollback_report(&latest, OutcomeKind::Failed, &latest.new, world::GATE));
    assert_eq!(heads(&world), [8, 7, 9]);
    let people = view::describe_rollbacks(&world.state.authority);
    let states: Vec<_> = people.iter().map(|it| it.state.as_str()).collect();
    assert_eq!(states, ["failed", "ordered", "ordered"]);
}

/// The journal refuses a whole segment if it contains a RED of a sentinel that the root has
/// replaced.
#[test]
fn drops_held_reds_of_a_replaced_sentinel() {
    let mut world = World::new();
    let pending_reds = nothing_held();
    let red = Outbox::new().red(&world, &RedScope::Everything);
    pending_reds.add(&segment(&red), &world.state.authority);
    let act = world::root_act(&world, |_| {});
    world.ok(world::sealed_root_act(&world, &act, world::ROOT));
    assert_eq!(pending_reds.prune(&world.state.authority), 0);
    let next = Outbox::of(world::NEXT_SENTINEL).red(&world, &RedScope::Everything);
    pending_reds.add(&segment(&next), &world.state.authority);
    let command = RawCommand::from_canonical(&pending_reds.command().unwrap()).unwrap();
    world.ok(command);
}
