//! Checks the scripts that install and test: what they list, and that they fail when they cannot check.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use crate::source;

const TOOL: &str = "node/clients/cli";

/// Runs bash with `script`. The only programs that it finds are `programs`.
fn bash(script: &str, programs: &[&str], ci: Option<&str>) -> Output {
    let folder = tempfile::tempdir().expect("a folder");
    for program in ["bash", "dirname"].iter().chain(programs) {
        let found = ["/usr/bin", "/bin"].map(|it| Path::new(it).join(program)).into_iter().find(|it| it.exists());
        symlink(found.expect("a standard program"), folder.path().join(program)).expect("linked");
    }
    let mut command = Command::new(folder.path().join("bash"));
    command.current_dir(redlatch_tests::repository()).args(["-euc", script]);
    command.env_clear().env("PATH", folder.path()).envs(ci.map(|it| ("CI", it))).output().expect("bash starts")
}

#[test]
fn a_check_without_its_prerequisite_says_so_and_fails_in_ci() {
    let without_target = "rustc() { echo /absent; }; cargo() { :; }; export -f rustc cargo; deploy/macos.sh";
    for script in ["deploy/check-packages.sh", without_target] {
        for (ci, code) in [(None, 0), (Some("true"), 1)] {
            let output = bash(script, &[], ci);
            assert_eq!(output.status.code(), Some(code), "{output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains("NOT checked"), "{output:?}");
        }
    }
}

#[test]
fn a_build_in_the_background_passes_on_its_output_and_its_failure() {
    let script = ". deploy/env.sh; redlatch_start_idle bash -c 'echo broken; exit 7'; redlatch_finish_idle; echo green";
    let output = bash(script, &["cat", "mktemp", "nice", "rm"], None);
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(7), &b"broken\n"[..]), "{output:?}");
}

/// Runs `deploy/test.sh` without its builds, in a suite that has the listed tests and `other::test`. Returns the arguments
/// that select the tests.
fn selection(tier: &str) -> String {
    let script = r#"
        cargo() { case "$*" in
            *--list*) { grep :: tests/first-tier.txt; echo other::test; } | sed 's/$/: test/' ;;
            "nextest run"*) echo "$*" | sed 's/.* -- /selects /' ;;
        esac; }
        deploy/programs/build.sh() { :; }
        nice() { :; }
        . deploy/test.sh"#;
    let output = bash(&format!("{script} {tier}"), &["cat", "comm", "grep", "mktemp", "rm", "sed", "sort"], None);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).lines().filter_map(|it| it.strip_prefix("selects ")).collect()
}

#[test]
fn a_test_that_the_list_lacks_runs_only_in_the_long_tier() {
    assert_eq!(selection("first"), "--skip other::test");
    assert_eq!(selection("long"), "other::test");
}

#[test]
fn the_first_tier_has_a_test_for_each_promise() {
    let root = redlatch_tests::repository();
    let (page, list) = (source::read(&root, "docs/invariants.md"), source::read(&root, "tests/first-tier.txt"));
    let section = page.split("\n## ").find(|it| it.starts_with("Promises")).unwrap();
    let promises: Vec<&str> = section.lines().filter_map(|it| Some(it.split_once(". ")?.1)).collect();
    assert!(!promises.is_empty());
    for promise in promises {
        let below = list.lines().skip_while(|it| it.strip_prefix("# ") != Some(promise)).nth(1);
        assert!(below.is_some_and(|it| it.contains("::")), "tests/first-tier.txt has no test below: {promise}");
    }
}

#[test]
fn cargo_install_gets_the_program_of_each_service_unit() {
    let root = redlatch_tests::repository();
    let manifest: toml::Table = source::read(&root, &format!("{TOOL}/Cargo.toml")).parse().unwrap();
    let programs = manifest["bin"].as_array().unwrap();
    for unit in fs::read_dir(root.join("deploy/systemd")).unwrap() {
        let unit = fs::read_to_string(unit.unwrap().path()).unwrap();
        for name in unit.lines().filter_map(|it| it.strip_prefix("ExecStart=/usr/bin/")?.split(' ').next()) {
            let program = programs.iter().find(|it| it["name"].as_str() == Some(name));
            let main = program.unwrap_or_else(|| panic!("{TOOL} does not build {name}"))["path"].as_str().unwrap();
            let package = fs::read_to_string(root.join(TOOL).join(main.replace("src/main.rs", "Cargo.toml"))).unwrap();
            assert!(package.starts_with(&format!("[package]\nname = \"{name}\"\n")), "{main} is not {name}");
        }
    }
}
