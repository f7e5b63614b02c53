//! The tries of a check, the notes of a landing, and a change that is too large.

use redlatch_journal::summary::summary;

use super::*;

fn with_tries(tries: u8) -> World {
    let mut world = World::with_queue();
    world.make_change(world.amendment(|it| it.checks[0].options.tries = Some(tries)));
    world
}

fn pass(receipt: &mut GateReceipt) {
    receipt.evidence_refs = vec![digest("one tree")];
}

fn fail(receipt: &mut GateReceipt) {
    pass(receipt);
    failure(receipt);
}

fn pass_weakened(receipt: &mut GateReceipt) {
    pass(receipt);
    weaken(receipt, &["a.py is removed", "b.py changes test_b"]);
}

fn weaken(receipt: &mut GateReceipt, sentences: &[&str]) {
    let weakenings = sentences.iter().map(|it| TestFinding::lossy(it)).collect();
    receipt.check.as_mut().unwrap().notes = Some(CheckNotes { weakenings, ..CheckNotes::default() });
}

/// Carries a request to its next try, and reports this result.
fn try_once(world: &mut World, request: Digest, result: fn(&mut GateReceipt)) {
    world.carry_to(request, "checks");
    world.run_check(request, result).unwrap();
}

/// The text of the request's next intent.
fn frozen_text(world: &mut World, request: Digest) -> String {
    world.carry_to(request, "freeze");
    world.carry(request).unwrap();
    let digest = world.intent_of(request);
    summary(&world.intent(digest), &digest)
}

#[test]
fn the_queue_makes_the_tries_and_the_intent_lists_each_failed_one() {
    let mut world = with_tries(3);
    let request = world.ask("agent", 2);
    [fail, fail, pass].into_iter().for_each(|it| try_once(&mut world, request, it));
    let text = frozen_text(&mut world, request);
    assert_eq!(text.matches("earlier try of check: unit: failed").count(), 2, "{text}");
    assert!(!world.carry_to(request, "landed").contains("persons"));
    assert_replays(&world);
}

#[test]
fn persons_decide_a_change_that_the_runner_cannot_check_and_the_queue_goes_on() {
    let mut world = with_tries(1);
    let request = world.ask("agent", 2);
    try_once(&mut world, request, |it| it.verdict_and_findings.verdict = GateVerdict::NotRun);
    let text = frozen_text(&mut world, request);
    assert!(text.contains("WAIVED check: unit") && text.contains("on this change alone"), "{text}");
    assert_eq!(world.phase(request), "persons");
    let next = world.ask("worker", 4);
    assert!(!world.carry_to(next, "landed").contains("persons"));
    assert_replays(&world);
}

#[test]
pub(crate) fn persons_decide_a_pass_after_the_last_try_of_a_tree() {
    let mut world = with_tries(2);
    let first = world.ask("agent", 2);
    [fail, fail].into_iter().for_each(|it| try_once(&mut world, first, it));
    assert_eq!(world.phase(first), "end");
    world.carry(first).unwrap();
    // Another commit with the same tree.
    let second = world.ask("agent", 3);
    try_once(&mut world, second, pass);
    assert!(
        frozen_text(&mut world, second)
            .contains("RETRIED check: unit: it has passed only in try 3, but persons allow 2")
    );
    assert!(world.carry_to(second, "landed").contains("persons"));
    assert_replays(&world);
}

#[test]
fn an_outage_is_no_try() {
    for mut world in [with_tries(2), World::with_queue()] {
        let request = world.ask("agent", 2);
        try_once(&mut world, request, failure);
        assert_eq!((world.phase(request).as_str(), world.state.authority.tried_trees.len()), ("end", 0));
    }
}

fn notes_of(receipt: &mut GateReceipt) -> &mut CheckNotes {
    receipt.check.as_mut().unwrap().notes.get_or_insert_default()
}

fn fail_flaky(receipt: &mut GateReceipt) {
    fail(receipt);
    notes_of(receipt).is_flaky = true;
}

#[test]
fn by_default_one_retry_lands_alone_if_only_flaky_tests_have_failed() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    [fail_flaky, pass].into_iter().for_each(|it| try_once(&mut world, request, it));
    assert!(!world.carry_to(request, "landed").contains("persons"));
    assert_replays(&world);
}

#[test]
fn by_default_persons_decide_any_other_pass_after_a_failure() {
    type Try = fn(&mut GateReceipt);
    let cases: [(&[Try], &str); 2] =
        [(&[fail], "try 2, but its failure was not only"), (&[fail_flaky, fail_flaky], "try 3, but flaky tests get")];
    for (failures, reason) in cases {
        let mut world = World::with_queue();
        let first = world.ask("agent", 2);
        failures.iter().for_each(|it| try_once(&mut world, first, *it));
        assert_eq!(world.phase(first), "end");
        world.carry(first).unwrap();
        let second = world.ask("agent", 3);
        try_once(&mut world, second, pass);
        assert!(frozen_text(&mut world, second).contains(reason), "{reason}");
        assert!(world.carry_to(second, "landed").contains("persons"));
        assert_replays(&world);
    }
}

#[test]
fn persons_decide_untested_and_guarded_files() {
    fn unread(receipt: &mut GateReceipt, paths: &[String]) {
        let cause = redlatch_types::records::UntestedCause::Unread;
        notes_of(receipt).untested = Some(redlatch_types::records::UntestedFiles::new(cause, paths));
    }
    type Try = fn(&mut GateReceipt);
    let cases: [(Try, Option<&str>); 3] = [
        (|it| unread(it, &[]), None),
        (|it| unread(it, &["a.c".to_owned()]), Some("NOT TESTED by check: unit: the check has never read a.c")),
        (|it| notes_of(it).guarded = Some(TestFinding::lossy("a")), Some("guarded files, says check: unit: a")),
    ];
    for (result, warning) in cases {
        let mut world = World::with_queue();
        let request = world.ask("agent", 2);
        try_once(&mut world, request, result);
        let text = frozen_text(&mut world, request);
        assert!(warning.is_none_or(|it| text.contains(it)), "{text}");
        assert_eq!(world.carry_to(request, "landed").contains("persons"), warning.is_some(), "{text}");
        assert_replays(&world);
    }
}

#[test]
fn no_retry_clears_a_warning() {
    fn pass_with_another_warning(receipt: &mut GateReceipt) {
        pass(receipt);
        weaken(receipt, &["b.py changes test_b"]);
    }
    for retry in [pass, pass_with_another_warning] {
        let mut world = with_tries(3);
        let first = world.ask("agent", 2);
        try_once(&mut world, first, pass_weakened);
        world.end_request("agent", first, RequestEnd::Withdrawn).unwrap();
        let second = world.ask("agent", 3);
        try_once(&mut world, second, retry);
        assert!(frozen_text(&mut world, second).contains("has passed only with a warning"));
        assert_eq!(world.phase(second), "persons");
    }
}

#[test]
fn persons_read_every_weakened_test_and_no_low_risk() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    try_once(&mut world, request, pass_weakened);
    let text = frozen_text(&mut world, request);
    let lines =
        "WEAKENS the tests of check: unit: a.py is removed\nWEAKENS the tests of check: unit: b.py changes test_b\n";
    assert!(text.contains(lines) && text.contains("risk: not rated"), "{text}");
    assert_eq!(world.phase(request), "persons");
}

#[test]
fn a_check_can_name_a_long_host() {
    let mut world = World::with_queue();
    let long = redlatch_types::endpoint::parse_all(&["a".repeat(65)]).expect("a host");
    world.make_change(world.amendment(|it| it.checks[0].terms.hosts.clone_from(&long)));
    assert_eq!(world.governance().constitution.checks[0].terms.hosts, long);
}

#[test]
fn persons_decide_a_change_that_is_too_large_and_others_land_meanwhile() {
    let mut world = World::with_queue();
    let (large, other) = (world.ask("agent", 2), world.ask("agent", 4));
    world.carry_to(large, "authorize");
    let act = |intent| QueueAct::TooLarge { request_id: large, intent, limit: Text::lossy("file a has 2 MB") };
    let rejected = world.intent_of(large);
    assert_eq!(world.send("agent", &act(rejected)), Err(Refusal::Unauthorized));
    world.send("gate", &act(rejected)).unwrap();
    assert!(!world.state.authority.intents.contains_key(&rejected));
    assert!(frozen_text(&mut world, large).contains("EXCEEDS the verifiers' limit on: size: file a has 2 MB"));
    assert_eq!(world.send("gate", &act(world.intent_of(large))), Err(Refusal::WrongState));
    world.carry_to(other, "landed");
    assert_eq!(world.carry_to(large, "landed").matches("persons").count(), 1);
    assert_replays(&world);
}

#[test]
fn an_approved_change_goes_before_a_request_that_still_needs_persons() {
    let mut world = World::with_queue();
    let (waiting, approved) = (world.ask(UNGRANTED, 2), world.ask(UNGRANTED, 4));
    world.carry_to(waiting, "persons");
    assert!(!world.carry_to(approved, "landed").contains("behind"));
    assert_eq!((world.phase(waiting).as_str(), world.main_head()), ("persons", BASE + 4));
}

#[test]
fn the_state_lists_the_commit_of_a_removed_request() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    world.end_request("alice", request, RequestEnd::Removed).unwrap();
    let kept = Vec::from_iter(world.state.authority.declined.candidates(&id("repo")));
    assert_eq!(kept, [candidate_digest(&id("repo"), &object(BASE + 2))]);
}
