//! Tests the evaluator `impact`: with the real `redlatch-brain`, and with scripts that fail in its place.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_verifier::evaluate::impact::ImpactConfig;
use redlatch_verifier::evaluate::{Evaluator, EvaluatorError, EvaluatorReport};

use crate::fixture::{Fixture, with_fixture};
use crate::testing::land_case;

const PAY: &str = "from money import round_cents\n\ndef charge(sum):\n    return round_cents(sum)\n";

fn money(digits: u8, symbol: char) -> String {
    format!("def round_cents(sum):\n    return round(sum, {digits})\n\ndef currency_sign():\n    return '{symbol}'\n")
}

fn config(program: PathBuf) -> ImpactConfig {
    ImpactConfig { program, guarded_paths: vec!["pay*".into()], deadline_ms: 299_000, ..ImpactConfig::default() }
}

async fn judge(fixture: &Fixture, config: &ImpactConfig, old: &[u8], new: &[u8]) -> EvaluatorReport {
    let evaluator = fixture.on_host(|host| config.evaluator(host)).unwrap();
    let report = evaluator.evaluate(&land_case(old, new, vec![])).await;
    report.unwrap_or_else(|why| EvaluatorReport::rejecting(why.to_string()))
}

#[track_caller]
fn assert_rejects(report: &EvaluatorReport, says: &str) {
    assert!(report.objections.concat().contains(says), "{report:?}");
}

#[track_caller]
fn assert_approves(report: &EvaluatorReport) {
    assert!(report.objections.is_empty() && !report.observations.is_empty(), "{report:?}");
}

#[test]
fn rejects_a_change_that_reaches_a_guarded_file() {
    // The test's user may have no access to the build folder.
    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let built = Path::new(env!("CARGO_BIN_EXE_redlatch-verifier")).with_file_name("redlatch-brain");
    let copied = Command::new("install").arg(built).arg(folder.path()).status();
    assert!(copied.unwrap().success(), "build redlatch-brain first");
    let config = config(folder.path().join("redlatch-brain"));
    with_fixture(async |fixture| {
        let judge = async |old: &[u8], new: &[u8]| judge(&fixture, &config, old, new).await;
        let git = |words: &[&str]| redlatch_fakes::git::run(&fixture.folder.path().join("source"), words);
        let first = fixture.candidate(&[("money.py", &money(2, '$')), ("pay.py", PAY)]);
        let harmless = fixture.candidate(&[("money.py", &money(2, 'E'))]);
        assert_approves(&judge(&first, &harmless).await);
        let risky = fixture.candidate(&[("money.py", &money(0, 'E'))]);
        let finding = "reaches pay.py, which pay* guards, and does not change it: it uses round_cents of money.py";
        assert_rejects(&judge(&harmless, &risky).await, finding);
        let both = fixture.candidate(&[("pay.py", &PAY.replace("sum", "amount"))]);
        assert_approves(&judge(&harmless, &both).await);
        let duck = fixture.candidate(&[("payroll.py", "def show(it):\n    return it.currency_sign()\n")]);
        let by_name = fixture.candidate(&[("money.py", &money(0, '$'))]);
        assert_rejects(&judge(&duck, &by_name).await, "reaches payroll.py");
        let unread = fixture.candidate(&[("money.py", "\0\0\0")]);
        assert_rejects(&judge(&both, &unread).await, "could not read money.py");
        let unparsed = fixture.candidate(&[("money.swift", "func roundCents() {}\n")]);
        assert_rejects(&judge(&unread, &unparsed).await, "money.swift (Swift)");
        assert_rejects(&judge(&[9; 20], &both).await, "has failed");

        // A new branch is compared with the default branch, or else with nothing.
        git(&["reset", "-q", "--hard", &hex::encode(&harmless)]);
        assert_rejects(&judge(&[], &risky).await, finding);
        git(&["symbolic-ref", "HEAD", "refs/heads/unborn"]);
        assert_approves(&judge(&[], &risky).await);
    });
}

#[test]
fn does_not_approve_if_the_program_fails_and_lets_it_write_only_its_cache() {
    with_fixture(async |fixture| {
        let old = fixture.candidate(&[("pay.py", PAY)]);
        let new = fixture.candidate(&[("money.py", &money(2, '$'))]);
        let config = config(fixture.folder.path().join("brain"));
        let cause = r#"echo '{"error":{"cause":"no disk"}}'; exit 1"#;
        for (script, says) in [
            ("echo '{}'", "cannot read the answer"),
            ("exec cat /dev/zero", "wrote more than"),
            (cause, "has failed: no disk"),
            (r#"echo "exit 7" >"${3#--cache=}/kept" && exit 6"#, "status: 6"),
            (r#". "${3#--cache=}/kept""#, "status: 7"),
            (r#"touch "${1#--repo=}/new" || exit 8"#, "status: 8"),
            (r#"cat "${3#--cache=}/../../vote.key" || exit 9"#, "status: 9"),
        ] {
            fs::write(&config.program, format!("#!/bin/sh\n{script}\n")).unwrap();
            fs::set_permissions(&config.program, fs::Permissions::from_mode(0o755)).unwrap();
            assert_rejects(&judge(&fixture, &config, &old, &new).await, says);
        }
        let hurried = ImpactConfig { deadline_ms: 1, ..config.clone() };
        fs::write(&config.program, "#!/bin/sh\nexec tail -f /dev/null\n").unwrap();
        assert_rejects(&judge(&fixture, &hurried, &old, &new).await, "no impact within 1 ms");
        let evaluator = fixture.on_host(|host| config.evaluator(host)).unwrap();
        let case = land_case(&old, &new, vec![]);
        fs::write(&config.program, "#!/bin/sh\nexit 2\n").unwrap();
        assert_rejects(&evaluator.evaluate(&case).await.unwrap(), "has failed");
        fs::write(&config.program, format!("#!/bin/sh\n{cause}\n")).unwrap();
        assert!(matches!(evaluator.evaluate(&case).await, Err(EvaluatorError::Trouble(_))));
        fs::remove_file(&config.program).unwrap();
        assert!(matches!(evaluator.evaluate(&case).await, Err(EvaluatorError::Trouble(_))));
    });
}
