//! Persons decide a landing that weakens the tests of a named check.

use redlatch_journal::summary::summary;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::{LATEST_LEVEL, NOTE_LEVEL, TEAM_LEVEL};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn signing(failure: Option<&str>, change: Option<&str>) -> impl FnOnce(&mut GateReceipt) + use<> {
    let tests = OldTests {
        paths_digest: Digest::of(b"paths"),
        log_digest: Some(Digest::of(b"log")),
        failure: failure.map(TestFinding::lossy),
        change: change.map(TestFinding::lossy),
    };
    |it| it.check.as_mut().expect("a named check").old_tests = Some(Box::new(tests))
}

#[test]
pub(crate) fn persons_decide_a_landing_that_weakens_old_tests() {
    let (mut world, mut check) = (World::with_runner(), unit_check());
    check.terms.test_paths = vec![Text::lossy("tests")];
    world.make_change(world.amendment(|it| it.checks = vec![check]));
    for (commit, failure, change) in
        [(1, None, None), (2, Some("FAIL: adds"), None), (3, None, Some("tests/a is removed"))]
    {
        let proposal = world.checked(world.proposal("agent", MAIN, NO_COMMIT, commit), signing(failure, change));
        let command = world.freeze_command(AGENT, "agent", &proposal);
        let digest = world.freeze(command);
        let (intent, reason) = (world.intent(digest), failure.or(change));
        assert_eq!(intent.required_authority_variant == AuthorityVariant::Human, reason.is_some());
        let text = summary(&intent, &digest);
        assert_eq!(text.contains("WEAKENS the tests of check: unit: "), reason.is_some());
        assert!(text.contains(reason.unwrap_or_default()), "{text}");
    }
}

#[test]
fn refuses_a_statement_about_tests_without_test_paths() {
    let mut world = World::with_check();
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let request = world.request_check(&proposal);
    world.ok(request);
    let receipt = world.check_receipt(&proposal, RUNNER, signing(None, None));
    assert_eq!(world.refused(RawCommand::ReportCheck(receipt)), Refusal::StaleScope);
}

/// A world at this level in which the check of a landing is requested.
fn awaiting_check(level: u64) -> (World, ActionProposal) {
    let mut world = World::with_check_at(level);
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let request = world.request_check(&proposal);
    world.ok(request);
    (world, proposal)
}

#[test]
fn a_sentence_among_the_findings_is_a_note_only_at_level_11() {
    let as_sentence: fn(&mut GateReceipt) = |it| it.verdict_and_findings.findings.push(Text::lossy("weakened: a"));
    let as_note: fn(&mut GateReceipt) = |it| {
        let notes = CheckNotes { weakenings: vec![TestFinding::lossy("a")], ..CheckNotes::default() };
        it.check.as_mut().expect("a named check").notes = Some(notes);
    };
    for (level, sign, is_weakened) in [
        (TEAM_LEVEL, as_sentence, true),
        (TEAM_LEVEL, as_note, true),
        (LATEST_LEVEL, as_sentence, false),
        (LATEST_LEVEL, as_note, true),
    ] {
        let mut world = World::with_check_at(level);
        let proposal = world.checked(world.proposal("agent", MAIN, NO_COMMIT, 1), sign);
        let digest = world.freeze_as("agent", &proposal).unwrap();
        let intent = world.intent(digest);
        assert_eq!(intent.required_authority_variant == AuthorityVariant::Human, is_weakened, "{level}");
        assert_eq!(summary(&intent, &digest).contains("WEAKENS the tests of check: unit: a"), is_weakened, "{level}");
    }
}

/// Otherwise a runner of release 1.1.0 could report a weakened test, and the journal would overlook it.
#[test]
fn refuses_a_receipt_of_level_11_after_the_raise_and_accepts_the_next_run() {
    let (mut world, proposal) = awaiting_check(NOTE_LEVEL - 1);
    let early = world.check_receipt(&proposal, RUNNER, |_| {});
    world.raise_level(NOTE_LEVEL);
    assert_eq!(world.refused(RawCommand::ReportCheck(early)), Refusal::FeatureLevel);
    world.ok(RawCommand::ReportCheck(world.check_receipt(&proposal, RUNNER, |_| {})));
    assert_replays(&world);
}

#[test]
fn refuses_typed_notes_at_level_11_without_a_leaf() {
    let (later, proposal) = awaiting_check(NOTE_LEVEL);
    let typed = later.check_receipt(&proposal, RUNNER, |_| {}).open::<GateReceipt>().unwrap();
    let (mut world, _) = awaiting_check(NOTE_LEVEL - 1);
    let leaves = world.leaves.len();
    let receipt = Envelope::sign(world.scope(), &key(RUNNER), typed.record());
    assert_eq!(world.apply(RawCommand::ReportCheck(receipt)).reply, Err(Refusal::FeatureLevel));
    assert_eq!(world.leaves.len(), leaves, "release 1.1.0 cannot read the command, and writes no leaf");
}
