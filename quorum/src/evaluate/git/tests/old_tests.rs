//! The evaluator `evidence` compares the old and the new test files again.

use redlatch_kit::journal::unit_check;
use redlatch_types::records::{CheckNotes, IntentNote, LandingNote, NoteKind, OldTests, TestFinding};

use super::*;

#[tokio::test]
async fn rejects_what_a_runner_hides_about_the_old_tests() {
    let world = World::new();
    let path = "test_a.py";
    let old = world.commit(&[(path, b"def test_a(): f()\n")], &[]);
    let grown = b"def test_a(): f()\ndef test_b(): g()\n";
    let changed = b"def test_a(): pass\n";
    let judge = async |text: &[u8], may_change: bool, lie: fn(&mut Option<Box<OldTests>>)| {
        let new = world.commit(&[(path, text)], &[&old]);
        let mut check = unit_check();
        world.offer(&new);
        check.terms.test_paths = vec![Text::lossy("test_*")];
        check.terms.old_tests_may_change = may_change;
        let [from, to] = [&old, &new].map(|it| hex::decode(it).expect("hex"));
        let mut signed = Some(Box::new(OldTests {
            paths_digest: check.changed_tests(&[path.to_owned()]).expect("a test path"),
            log_digest: Some(Digest::ZERO),
            failure: None,
            change: None,
        }));
        lie(&mut signed);
        let checked = CheckReport {
            definition_digest: check.digest(),
            notes: None,
            base_commit: Bytes(from.clone()),
            is_redefined: false,
            request_id: EventId(Digest::ZERO),
            blocks: Vec::new(),
            traffic: None,
            old_tests: signed.clone(),
        };
        let file = receipt(&new, &key(7), |it| it.check = Some(checked));
        attach(&world, &file);
        let mut case = changed_case(&from, &to, vec![Digest::of(&file)], |intent, _| {
            let weakened = signed.filter(|it| it.are_weakened());
            let notes =
                Vec::from_iter(weakened.map(|it| IntentNote::OldTests { check: check.name.clone(), statement: *it }));
            intent.set_notes(notes, redlatch_types::limits::LATEST_LEVEL);
        });
        case.checks = vec![(check, BTreeSet::from([key(7).public_key()]))];
        let config = EvidenceConfig { constitution_runners: Some(true), ..EvidenceConfig::default() };
        let evaluator = config.evaluator(&world.quarantine(), scope().organism_id).expect("valid");
        evaluator.evaluate(&case).await.expect("looked").objections.join("; ")
    };
    assert_eq!(judge(grown, false, |_| {}).await, "");
    assert_eq!(judge(changed, true, |_| {}).await, "");
    let declared = judge(changed, false, |it| it.as_mut().expect("signed").change = Some(TestFinding::lossy("a")));
    assert_eq!(declared.await, "");
    assert!(judge(changed, false, |_| {}).await.ends_with("test_a.py changes test_a of line 1"));
    assert!(judge(grown, false, |it| *it = None).await.contains("other changed test paths"));
    let unrun = judge(changed, true, |it| it.as_mut().expect("signed").log_digest = None);
    assert!(unrun.await.ends_with("the base's tests have not run"));
}

#[tokio::test]
async fn rejects_a_guarded_file_that_the_intent_does_not_declare() {
    let world = World::new();
    let path = "requirements.txt";
    let old = world.commit(&[(path, b"six==1\n")], &[]);
    let judge = async |text: &[u8], has_typed_notes: bool, is_declared: bool| {
        let new = world.commit(&[(path, text)], &[&old]);
        let check = unit_check();
        world.offer(&new);
        let [from, to] = [&old, &new].map(|it| hex::decode(it).expect("hex"));
        let checked = CheckReport {
            definition_digest: check.digest(),
            notes: has_typed_notes.then(CheckNotes::default),
            base_commit: Bytes(from.clone()),
            is_redefined: false,
            request_id: EventId(Digest::ZERO),
            blocks: Vec::new(),
            traffic: None,
            old_tests: None,
        };
        let file = receipt(&new, &key(7), |it| it.check = Some(checked));
        attach(&world, &file);
        let mut case = changed_case(&from, &to, vec![Digest::of(&file)], |intent, _| {
            let note =
                IntentNote::Remark { name: check.name.clone(), note: LandingNote::new(NoteKind::Guarded, "a", None) };
            intent.set_notes(Vec::from_iter(is_declared.then_some(note)), redlatch_types::limits::LATEST_LEVEL);
        });
        case.checks = vec![(check, BTreeSet::from([key(7).public_key()]))];
        let config = EvidenceConfig { constitution_runners: Some(true), ..EvidenceConfig::default() };
        let evaluator = config.evaluator(&world.quarantine(), scope().organism_id).expect("valid");
        evaluator.evaluate(&case).await.expect("looked").objections.join("; ")
    };
    assert_eq!(judge(b"six==2\n", true, false).await, "");
    assert_eq!(judge(b"seven\n", true, true).await, "");
    assert_eq!(judge(b"seven\n", false, false).await, "", "a lower feature level guards nothing");
    let hidden = judge(b"seven\n", true, false).await;
    assert!(hidden.starts_with("requirements.txt adds the package seven, but the intent does not say so"), "{hidden}");
}
