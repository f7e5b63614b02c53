//! An approval lasts until its change has landed.

use super::*;

/// A request in this phase after its approval.
fn approved_in(phase: &str) -> (World, Digest) {
    let mut world = World::with_queue();
    let request = world.ask(UNGRANTED, 2);
    world.carry_to(request, "persons");
    world.carry(request).unwrap();
    world.carry_to(request, phase);
    (world, request)
}

fn asks_again(world: &mut World, request: Digest) -> bool {
    let phases = world.carry_to(request, "landed");
    assert_eq!(world.main_head(), BASE + 2);
    assert_eq!(world.state.authority.open_intents_of(&id(UNGRANTED)), 0);
    assert_replays(world);
    phases.contains("persons")
}

fn enrolment(actor_kind: ActorKind) -> ActionPayload {
    enrol(ClientIdentity { actor_kind, ..new_subject("new", NEW_KEY) })
}

fn renewal(world: &World) -> ActionPayload {
    ActionPayload::GrantChange(Box::new(GrantPayload::Renew(RenewalPayload {
        grant_id: world.grant("agent"),
        subject_id: id("agent"),
        budget: 100,
        daily_budget: None,
        expires_at: world.now() + DAY_MS,
        dataset_digest: digest("dataset"),
        rollback_digest: digest("rollback"),
    })))
}

#[test]
pub(crate) fn an_approval_survives_only_harmless_changes() {
    for phase in ["freeze", "authorize", "commit", "claim"] {
        for (change, is_followed, is_voided) in [
            ("agent", false, false),
            ("runner", false, true),
            ("agent", true, true),
            ("promotion", false, false),
            ("renewal", false, false),
        ] {
            let (mut world, request) = approved_in(phase);
            let late = world.entry(request).intent.and_then(|it| world.after_decision(it));
            let payload = match change {
                "agent" => enrolment(ActorKind::Agent),
                "runner" => enrolment(ActorKind::Runner),
                "promotion" => world.promotion(|_| {}),
                _ => renewal(&world),
            };
            world.make_change(payload);
            if is_followed {
                world.make_change(revoke(&world, "worker"));
            }
            assert!(late.is_none_or(|it| world.apply(it.1).reply.is_err()), "no permission survives an epoch");
            assert_eq!(asks_again(&mut world, request), is_voided, "{change} in {phase}");
        }
    }
}

#[test]
fn an_act_of_the_root_voids_a_review() {
    for phase in ["freeze", "authorize", "commit"] {
        let (mut world, request) = approved_in(phase);
        let review = world.entry(request).review.clone().unwrap().intent_digest;
        let late = world.entry(request).intent.and_then(|it| world.after_decision(it));
        world.ok(sealed_root_act(&world, &next_root_act(&world), ROOT));
        assert_eq!(world.phase(request), "stopped", "{phase}");
        assert!(!world.state.authority.intents.contains_key(&review), "{phase}");
        assert_eq!(world.state.authority.approvals_of(review).count(), 0, "{phase}");
        let ground = world.state.authority.issued.stop.0;
        world.make_change(reset(&[ground]));
        assert!(late.is_none_or(|it| world.apply(it.1).reply.is_err()), "a reset restores no permission");
        let again = world.ask(UNGRANTED, 2);
        world.carry_to(again, "persons");
        assert_replays(&world);
    }
}

/// No case begins a new epoch. A new epoch would void the review before its use.
#[test]
fn a_review_decides_nothing_if_its_approver_is_stopped_or_the_key_is_revoked() {
    for (is_stopped, is_revoked) in [(false, false), (true, false), (false, true)] {
        let (mut world, request) = approved_in("authorize");
        let (intent, now) = (world.intent_of(request), world.now());
        if is_stopped {
            world.latch(Outbox::new().red(&world, &id("subject:alice")));
        }
        if is_revoked {
            let enrolled = world.governance_mut().human_keys.get_mut(&human_key("alice", OWNER).id()).unwrap();
            enrolled.key.revoked_at = Some(now);
        }
        assert_eq!(world.state.authority.approvals_of(intent).count(), 1);
        let decision = world.confirmed(intent, intent, &CONFIRMERS);
        let expected = (is_stopped || is_revoked).then_some(Refusal::InsufficientQuorum);
        assert_eq!(world.apply(decision).reply.err(), expected, "stopped: {is_stopped}, revoked: {is_revoked}");
    }
}

#[test]
fn an_approved_change_goes_before_requests_that_still_need_persons() {
    for method in [LandingMethod::Rebase, LandingMethod::Exact] {
        for phase in ["build", "checks", "freeze", "persons"] {
            let mut world = World::with_queue();
            let earlier = world.ask_with(UNGRANTED, 4, |it| it.method = method).unwrap();
            let approved = world.ask(UNGRANTED, 2);
            world.carry_to(earlier, phase);
            world.carry_to(approved, "persons");
            world.carry(approved).unwrap();
            world.carry_to(approved, "authorize");
            assert_eq!(world.phase(earlier), phase, "{method}");
            world.carry_to(approved, "landed");
            assert_eq!(world.main_head(), BASE + 2, "{method} in {phase}");
        }
    }
}

#[test]
fn a_stop_elsewhere_voids_a_kept_approval() {
    let (mut world, request) = approved_in("freeze");
    world.make_change(enrol(new_subject("new", NEW_KEY)));
    let latch = world.latch(Outbox::new().red(&world, &id("subject:worker")));
    world.stop(latch);
    assert!(asks_again(&mut world, request));
}

#[test]
fn a_red_on_the_review_of_a_committed_landing_prevents_its_claim() {
    let (mut world, request) = approved_in("claim");
    let (_, claim) = world.after_decision(world.intent_of(request)).unwrap();
    let review = world.entry(request).review.clone().unwrap().intent_digest;
    world.latch(Outbox::new().red(&world, &RedScope::Intent(review)));
    assert_eq!(world.phase(request), "stopped");
    assert!(world.apply(claim).reply.is_err());
    assert_replays(&world);
}

#[test]
fn an_approval_survives_a_dead_gate_and_the_old_intent_is_never_claimed() {
    let (mut world, request) = approved_in("claim");
    let (_, claim) = world.after_decision(world.intent_of(request)).unwrap();
    world.pass_seconds(QUEUE_EFFECT_DEADLINE_MS / 1_000 - 1);
    assert_eq!(world.phase(request), "claim");
    world.pass_seconds(1);
    assert_eq!(world.phase(request), "drop");
    assert!(world.apply(claim).reply.is_err());
    assert!(!asks_again(&mut world, request));
}

#[test]
fn an_approval_survives_a_push_that_has_certainly_failed() {
    for (outcome, goes_on) in [(OutcomeKind::Failed, true), (OutcomeKind::OutcomeUnknown, false)] {
        let (mut world, request) = approved_in("outcome");
        let Some(Event::EffectClaimed { transaction_id: transaction, marker, .. }) = world.events.last().cloned()
        else {
            panic!("no claim")
        };
        world.ok(world.outcome(transaction, marker, outcome, BASE));
        if goes_on {
            assert!(!asks_again(&mut world, request));
        } else {
            assert_eq!(world.phase(request), "not_moved");
            assert_eq!(world.state.authority.open_intents_of(&id(UNGRANTED)), 0);
        }
    }
}

#[test]
pub(crate) fn no_answer_and_no_withdrawal_ends_a_committed_request() {
    let (mut world, request) = approved_in("commit");
    let review = world.entry(request).review.clone().unwrap().intent_digest;
    let mut bob = bob();
    let challenge = world.challenge(review, &bob);
    world.carry_to(request, "claim");
    let decline = world.decline(challenge, &mut bob, "too late");
    assert_eq!(world.refused(RawCommand::RecordDecline(Box::new(decline))), Refusal::AlreadySpent);
    let payload = Withdrawal { intent_digest: review, reason: Text::default() }.to_canonical();
    let record = world.envelope_record(UNGRANTED, &payload);
    let withdrawal = RawCommand::Withdraw {
        envelope: Envelope::sign(world.scope(), &key(OTHER_AGENT), &record),
        payload: Bytes(payload),
    };
    assert_eq!(world.refused(withdrawal), Refusal::WrongState);
    assert!(!asks_again(&mut world, request));
}

/// The run with the base's tests has failed in this test, with this log.
fn weakened(receipt: &mut GateReceipt, test: &str, log: &str) {
    receipt.check.as_mut().unwrap().old_tests = Some(Box::new(OldTests {
        paths_digest: digest("paths"),
        log_digest: Some(digest(log)),
        failure: Some(TestFinding::lossy(test)),
        change: None,
    }));
}

#[test]
fn another_log_is_no_new_warning_but_another_failed_test_is_also_across_a_raise() {
    let same: fn(&mut GateReceipt) = |it| weakened(it, "test_price", "0.2 s");
    let runs = [(same, false), (|it| weakened(it, "test_tax", "0.2 s"), true)];
    for (level, (second_run, is_new)) in
        [NOTE_LEVEL - 1, NOTE_LEVEL].into_iter().flat_map(|it| runs.map(|run| (it, run)))
    {
        let mut world = World::with_queue_at(level);
        world.make_change(world.amendment(|it| it.checks[0].terms.test_paths = vec![Text::lossy("tests/**")]));
        let (request, other) = (world.ask(UNGRANTED, 2), world.ask("agent", 4));
        world.carry_to(request, "checks");
        world.run_check(request, |it| weakened(it, "test_price", "0.1 s")).unwrap();
        world.carry_to(request, "persons");
        world.carry_to(other, "landed");
        world.carry_to(request, "checks");
        if level < NOTE_LEVEL {
            world.raise_level(NOTE_LEVEL);
        }
        world.run_check(request, second_run).unwrap();
        assert_eq!(world.carry_to(request, "landed").contains("persons"), is_new);
        assert_replays(&world);
    }
}

#[test]
fn a_result_of_level_11_keeps_its_warning_in_an_intent_after_the_raise() {
    let mut world = World::with_queue_at(NOTE_LEVEL - 1);
    world.make_change(world.amendment(|it| it.checks[0].terms.test_paths = vec![Text::lossy("tests/**")]));
    let request = world.ask("agent", 2);
    world.carry_to(request, "checks");
    world.run_check(request, |it| weakened(it, "test_price", "0.1 s")).unwrap();
    world.raise_level(NOTE_LEVEL);
    assert_eq!(world.carry_to(request, "persons"), "freeze");
    let review = world.intent_of(request);
    assert!(redlatch_journal::summary::summary(&world.intent(review), &review).contains("test_price"));
    world.carry_to(request, "landed");
    assert_replays(&world);
}
