//! Tests the answers of programs, and their failures.

use redlatch_verifier::evaluate::{Evaluator, EvaluatorError};

use crate::fixture::{APPROVE, with_fixture};

#[test]
fn a_program_reads_the_intent_and_decides() {
    with_fixture(async |fixture| {
        let decide = r#"
            read -r case
            [[ $case == *'"action":"land"'* && $case == *'"version":1'* ]] || exit 1
            echo '{"verdict":"reject","reasons":["too late","on a Friday"]}'
        "#;
        let report = fixture.run(decide).await;
        assert_eq!(report.objections, ["too late", "on a Friday"]);
        let report = fixture.run(APPROVE).await;
        assert_eq!(report.observations, ["looked"]);
        assert!(report.objections.is_empty());
        let evaluator = fixture.evaluator(&fixture.config).unwrap();
        assert_eq!(evaluator.name().as_str(), "command/test");
    });
}

#[test]
fn rejects_an_invalid_answer_and_shows_the_end_of_its_standard_error() {
    with_fixture(async |fixture| {
        let cases = [
            ("exit 0", "wrote no answer"),
            ("echo yes", "not one JSON object"),
            (&format!("{APPROVE}; {APPROVE}"), "trailing characters"),
            ("yes", "more than 131072 bytes to standard output"),
            (&format!("{APPROVE}; yes >&2"), "more than 1048576 bytes to standard error"),
        ];
        for (script, why) in cases {
            let report = fixture.run(script).await;
            assert_eq!(report.objections.len(), 1, "{script}");
            assert!(report.objections[0].contains(why), "{script}: {report:?}");
        }
        let last = "for n in 1 2 3 4 5 6; do echo \"line $n\" >&2; done";
        let report = fixture.run(last).await;
        assert_eq!(report.observations[0], "standard error: line 3");
        assert_eq!(report.observations[3], "standard error: line 6");
    });
}

#[test]
fn a_program_that_fails_gives_no_verdict_unless_it_has_rejected() {
    with_fixture(async |fixture| {
        for (script, why) in [
            ("echo 'No space left on device' >&2; exit 3", "exit status: 3; standard error: No space left on device"),
            (&format!("{APPROVE}; exit 1"), "exit status: 1"),
            (&format!("{APPROVE}; kill -9 $$"), "ended by signal 9"),
        ] {
            let trouble = fixture.trouble_with(script).await;
            assert!(trouble.contains(why), "{script}: {trouble}");
        }
        let report = fixture.run(r#"echo '{"verdict":"reject","reasons":["GPL"]}'; exit 1"#).await;
        assert_eq!(report.objections, ["GPL"]);
    });
}

#[test]
fn a_missing_program_is_no_verdict() {
    with_fixture(async |fixture| {
        let mut config = fixture.config.clone();
        config.program = fixture.folder.path().join("check");
        std::fs::copy("/bin/true", &config.program).unwrap();
        let evaluator = fixture.evaluator(&config).unwrap();
        std::fs::remove_file(&config.program).unwrap();
        let failed = evaluator.evaluate(&crate::case()).await;
        assert!(
            matches!(&failed, Err(EvaluatorError::Trouble(it)) if it.contains("cannot run the program")),
            "{failed:?}"
        );
    });
}
