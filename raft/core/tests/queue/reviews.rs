//! Rules 7 and 8: persons approve a change once, or send it back.

use redlatch_journal::summary::summary;

use super::*;

/// Alice has approved a request's review, and another change has landed since the review.
fn approved() -> (World, Digest, IntentDigest) {
    let mut world = World::with_queue();
    let (request, other) = (world.ask(UNGRANTED, 2), world.ask("agent", 4));
    world.carry_to(request, "persons");
    world.carry_to(other, "landed");
    world.carry_to(request, "build");
    let review = world.intent_of(request);
    (world, request, review)
}

fn text_for_persons(world: &World, request: Digest) -> String {
    let intent = world.intent_of(request);
    summary(&world.intent(intent), &intent)
}

#[test]
fn an_approval_holds_hours_later_on_another_head_until_its_request_ends() {
    let (mut world, request, review) = approved();
    assert!(text_for_persons(&world, request).contains("approval holds: on any head"));
    world.pass_seconds(12 * 3_600);
    assert_eq!(world.carry_to(request, "commit"), "build request_check checks freeze authorize prepare");
    assert_eq!(world.state.authority.approvals_of(review).count(), 1);
    world.carry_to(request, "claim");
    assert_eq!(world.state.authority.approvals_of(review).count(), 1);
    world.carry_to(request, "landed");
    assert_eq!(world.state.authority.approvals_of(review).count(), 0);
    assert_eq!(world.main_head(), BASE + 2 + 4);
}

#[test]
fn an_approval_covers_no_failed_check_and_no_other_request() {
    let (mut world, request, _) = approved();
    world.carry_to(request, "checks");
    world.run_check(request, failure).unwrap();
    world.carry_to(request, "check_failed");
    let again = world.ask(UNGRANTED, 2);
    world.carry_to(again, "persons");
}

#[test]
fn a_review_needs_as_many_persons_as_any_decision() {
    let mut world = World::with_queue();
    world.make_change(world.amendment(|it| it.human_approvals_required = 2));
    let request = world.ask(UNGRANTED, 2);
    world.carry_to(request, "persons");
    world.carry(request).unwrap();
    let (review, mut bob) = (world.intent_of(request), bob());
    assert_eq!(world.step_of(request), Some(QueueStep::Persons { intent: review, persons: vec![id("bob")] }));
    let challenge = world.challenge(review, &bob);
    let approval = world.approve(challenge, &mut bob);
    world.ok(record(&approval));
    assert!(!world.carry_to(request, "landed").contains("persons"));
}

#[test]
fn without_the_setting_persons_approve_one_commit() {
    let mut world = World::with_queue();
    world.make_change(world.amendment(|it| it.change_approvals.clear()));
    let (request, other) = (world.ask(UNGRANTED, 2), world.ask("agent", 4));
    world.carry_to(request, "persons");
    world.carry_to(other, "landed");
    assert_eq!(world.carry_to(request, "prepare"), "drop build request_check checks freeze persons authorize");
}

#[test]
pub(crate) fn a_review_is_never_decided() {
    let mut world = World::with_queue();
    let request = world.ask(UNGRANTED, 2);
    world.carry_to(request, "persons");
    world.carry(request).unwrap();
    let decision = world.human_authorization(world.intent_of(request), Vec::new());
    assert_eq!(world.refused(decision), Refusal::WrongState);
}

#[test]
pub(crate) fn three_verifiers_must_confirm_the_final_intent() {
    let (mut world, request, review) = approved();
    world.carry_to(request, "authorize");
    let (intent, [a, b, c]) = (world.intent_of(request), CONFIRMERS);
    for (named, keys, refusal) in [
        (intent, vec![], Refusal::InsufficientQuorum),
        (intent, vec![a, b], Refusal::InsufficientQuorum),
        (intent, vec![a, b, b], Refusal::NotCanonical),
        (intent, vec![a, b, GATE], Refusal::Unauthorized),
        (review, vec![a, b, c], Refusal::CandidateMismatch),
    ] {
        let decision = world.confirmed(intent, named, &keys);
        assert_eq!(world.refused(decision), refusal, "{keys:?}");
    }
    world.governance_mut().roster.verifiers[2].failure_domain = id(VERIFIERS[0].2);
    assert_eq!(world.carry(request), Err(Refusal::InsufficientQuorum), "two failure domains are too few");
}

#[test]
pub(crate) fn another_change_needs_a_new_review_that_names_the_earlier_one() {
    let (mut world, request, review) = approved();
    world.build(request, other_change).unwrap();
    assert_eq!(world.carry_to(request, "persons"), "drop request_check checks freeze");
    assert!(!world.state.authority.intents.contains_key(&review));
    assert!(text_for_persons(&world, request).contains("shown before as"));
    world.carry_to(request, "landed");
    assert_replays(&world);
}

#[test]
fn a_new_warning_needs_a_new_review() {
    let (mut world, request, _) = approved();
    world.carry_to(request, "checks");
    world.run_check(request, |it| it.check.as_mut().unwrap().is_redefined = true).unwrap();
    assert_eq!(world.carry_to(request, "authorize"), "freeze freeze persons freeze");
}

#[test]
pub(crate) fn the_stop_of_another_agent_voids_an_approval() {
    let (mut world, request, _) = approved();
    let latch = world.latch(Outbox::new().red(&world, &id("subject:worker")));
    world.stop(latch);
    assert_eq!(world.carry_to(request, "persons"), "drop build request_check checks freeze");
}

#[test]
fn one_decline_sends_an_approved_request_back_until_commit() {
    for phase in ["build", "authorize", "commit"] {
        let (mut world, request, review) = approved();
        world.carry_to(request, phase);
        world.alice_declines(review);
        assert_eq!(world.phase(request), "sent_back");
        assert_eq!(world.end_of(request).remarks, [(id("alice"), Text::lossy("not this"))]);
        assert_eq!(world.state.authority.open_intents_of(&id(UNGRANTED)), 0);
        assert_replays(&world);
    }
}

#[test]
fn a_later_decline_of_the_same_head_voids_an_approval() {
    for phase in ["build", "authorize", "prepare", "commit"] {
        let (mut world, request, _) = approved();
        world.carry_to(request, phase);
        let late = world.after_decision(world.intent_of(request));
        let twin =
            world.ask_with(UNGRANTED, 2, |it| it.land.resource.reference = Text::lossy("refs/heads/twin")).unwrap();
        world.carry_to(twin, "persons");
        world.alice_declines(world.intent_of(twin));
        assert!(late.is_none_or(|it| world.refused(it.1) == Refusal::WrongVariant));
        world.carry_to(request, "persons");
        assert!(text_for_persons(&world, request).contains("DECLINED before"));
        world.carry_to(request, "landed");
        assert_replays(&world);
    }
}

#[test]
fn work_that_a_person_has_sent_back_keeps_all_comments_and_needs_persons_on_any_head() {
    let mut world = World::with_queue();
    let (request, other) = (world.ask("agent", 2), world.ask("worker", 4));
    let comments = |count| QueueAct::End {
        request_id: request,
        cause: RequestEnd::SentBack,
        refusal: None,
        remarks: vec![Text::lossy("a.txt:1: why?"); count],
    };
    assert_eq!(world.send("bob", &comments(1)), Err(Refusal::TooEarly));
    world.carry_to(request, "authorize");
    for count in [0, REQUEST_REMARKS_MAX + 1] {
        assert_eq!(world.send("bob", &comments(count)), Err(Refusal::LimitExceeded));
    }
    world.send("bob", &comments(REQUEST_REMARKS_MAX)).unwrap();
    assert_eq!(world.end_of(request).remarks.len(), REQUEST_REMARKS_MAX);
    let again = world.ask("fallback", 2);
    assert_eq!([other, again].map(|it| world.carry_to(it, "landed").contains("persons")), [false, true]);
    assert_replays(&world);
}

#[test]
fn an_approved_change_is_one_case_and_work_that_is_sent_back_is_one_error() {
    let mut world = World::with_measurers();
    world.make_change(rule_change(|_| {}));
    let [landed, sent_back, declined] = [2, 4, 8].map(|change| {
        let request = world.ask("agent", change);
        world.carry_to(request, "persons");
        world.seal_verdict(world.intent_of(request), ReviewVerdict::Approve).unwrap();
        (request, world.intent_of(request))
    });
    world.carry_to(landed.0, "landed");
    world.measure("agent");
    world.end_request("alice", sent_back.0, RequestEnd::SentBack).unwrap();
    assert!(world.state.authority.evidence.measurement_requests.is_empty(), "the error must void the measurement");
    world.alice_declines(declined.1);
    for (_, review) in [landed, sent_back, declined] {
        world.reveal_verdict(review, ReviewVerdict::Approve).unwrap();
    }
    for (subject, approvals) in [("agent", 1), ("reviewer", 3)] {
        let counts = world.measure(subject).counts.remove(0);
        assert_eq!([counts.cases, counts.approvals, counts.errors], [3, approvals, 2], "{subject}");
    }
}
