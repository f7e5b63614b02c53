//! Tests what is refused before a program runs: settings that would expose a key, and kernels without a protection.

use std::collections::BTreeMap;
use std::fs;

use redlatch_verifier::evaluate::command::{CommandConfig, Protection};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter};

use crate::fixture::{APPROVE, Fixture, with_fixture};

fn refusal(fixture: &Fixture, config: &CommandConfig) -> String {
    let refused = fixture.evaluator(config).err().unwrap();
    refused.to_string()
}

#[test]
fn refuses_settings_that_would_expose_the_verifiers_files() {
    with_fixture(async |mut fixture| {
        let folder = fixture.folder.path().to_owned();
        std::os::unix::fs::symlink(&fixture.hidden, folder.join("link")).unwrap();
        let inside = fixture.hidden.join("script");
        fs::write(&inside, "").unwrap();
        for path in [&folder, &fixture.hidden, &fixture.key, &inside, &folder.join("link")] {
            let read = CommandConfig { read: vec![path.clone()], ..fixture.config.clone() };
            let refused = refusal(&fixture, &read);
            assert!(refused.contains("would see"), "{refused}");
        }
        let program = CommandConfig { program: inside, ..fixture.config.clone() };
        assert!(refusal(&fixture, &program).contains("would see"));
        // The data folder does not exist yet.
        fixture.hidden = folder.join("later/data");
        fixture.config.read = vec![folder];
        assert!(refusal(&fixture, &fixture.config).contains("would see"));
    });
}

#[test]
fn names_each_invalid_setting() {
    with_fixture(async |fixture| {
        type Change = fn(&mut CommandConfig);
        let cases: [(Change, &str); 9] = [
            (|it| it.program = "bash".into(), "program"),
            (|it| it.program = "/bin".into(), "program"),
            (|it| it.read = vec!["notes".into()], "read: notes"),
            (|it| it.read = vec!["/nowhere".into()], "read: /nowhere"),
            (|it| it.deadline_ms = 120_000, "deadline_ms"),
            (|it| it.runs_max = 0, "runs_max"),
            (|it| it.cpu_seconds_max = 0, "cpu_seconds_max"),
            (|it| it.memory_bytes_max = 1_000, "memory_bytes_max"),
            (|it| it.processes_max = 0, "processes_max"),
        ];
        for (change, key) in cases {
            let mut config = fixture.config.clone();
            change(&mut config);
            let refused = refusal(&fixture, &config);
            let named = format!("`evaluate.command`: test: {key}");
            assert!(refused.starts_with(&named), "{refused}");
        }
    });
}

/// Makes the kernel's file protection (Landlock) unavailable for this thread and the processes that it starts.
fn forget_landlock() {
    let absent = SeccompAction::Errno(libc::ENOSYS.unsigned_abs());
    let calls = BTreeMap::from([(libc::SYS_landlock_create_ruleset, vec![])]);
    let machine = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(calls, SeccompAction::Allow, absent, machine).unwrap();
    let program: BpfProgram = filter.try_into().unwrap();
    apply_filter(&program).unwrap();
}

#[test]
fn needs_each_protection_unless_the_settings_waive_it() {
    with_fixture(async |mut fixture| {
        forget_landlock();
        let refused = refusal(&fixture, &fixture.config);
        assert!(refused.contains("add `files` to may_lack"), "{refused}");
        fixture.config.may_lack = vec![Protection::Files];
        let refused = refusal(&fixture, &fixture.config);
        assert!(refused.contains("add `signals` to may_lack"), "{refused}");
        fixture.config.may_lack.push(Protection::Signals);
        // Without the protection, the program can read the key.
        let read = format!("cat {} >&2 && {APPROVE}", fixture.key.display());
        let report = fixture.run(&read).await;
        assert_eq!(report.observations, ["looked"]);
    });
}

#[test]
fn a_program_never_runs_as_root() {
    if !rustix::process::getuid().is_root() {
        assert!(std::env::var_os("CI").is_none_or(|it| it.is_empty()), "this test needs root, and CI is set");
        eprintln!("NOT checked, because this test needs root");
        return;
    }
    let plan = r#"{"program":"/bin/true","arguments":[],"read":[],"scratch":"/tmp","network":false,
        "limits":{"cpu_seconds":1,"memory_bytes":1000000000,"processes":9,"file_bytes":9},"may_lack":[]}"#;
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_redlatch-verifier"))
        .args(["sandbox", "try", plan, "1/1"])
        .output()
        .unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success());
    assert!(said.contains("never runs as root"), "{said}");
}
