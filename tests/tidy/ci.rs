//! Tests how CI chooses its files and suites, on a small repository. A fault there would report a pass for untested code.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

/// A committed repository with CI's scripts and three suites. Only `listed.sh` has an input: the folder `src`.
struct Checkout(TempDir);

impl Checkout {
    fn new() -> Self {
        let checkout = Checkout(tempfile::tempdir().expect("a folder"));
        fs::create_dir(checkout.0.path().join("clone")).expect("writable");
        checkout.run(
            r#"mkdir -p .ci deploy/testing src tests/interop
            for it in .ci/run deploy/env.sh deploy/testing/suites.sh rust-toolchain.toml; do cp "$SOURCE/$it" "$it"; done
            for it in listed always unlisted; do
                printf '#!/bin/sh\n. ../outcome\n' | install /dev/stdin "tests/interop/$it.sh"
            done
            printf 'tests/interop/listed.sh\n    src\ntests/interop/always.sh\n' >tests/suites.txt
            touch ../outcome src/a src/b other
            git init -q && git add . && git commit -qm first"#,
        );
        checkout
    }

    /// Runs `script` in the checkout, and returns its output.
    fn run(&self, script: &str) -> String {
        let mut bash = Command::new("bash");
        bash.args(["-euc", &format!("git() {{ command git -c user.name=a -c user.email=a@b \"$@\"; }}\n{script}")]);
        bash.current_dir(self.0.path().join("clone")).env_clear();
        bash.env("PATH", "/usr/bin:/bin").env("HOME", self.0.path()).env("SOURCE", redlatch_tests::repository());
        let output = bash.output().expect("bash starts");
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// Runs the changed suites after `change`, and returns whether `listed.sh` was among them.
    fn runs_listed_after(&self, change: &str) -> bool {
        let output = self.run(&format!("{change}\ndeploy/testing/suites.sh --changed"));
        assert!(output.contains("always.sh passed") && output.contains("unlisted.sh passed"), "{output}");
        let ran = output.contains("/listed.sh passed");
        assert_ne!(ran, output.contains("/listed.sh is not run"), "{output}");
        ran
    }
}

#[test]
fn a_suite_runs_without_a_record_and_after_each_change_of_an_input() {
    let checkout = Checkout::new();
    for change in
        [":", "echo new >src/a", "touch src/c", "mv src/c src/d", "rm src/b", "echo >>tests/interop/listed.sh"]
    {
        assert!(checkout.runs_listed_after(change), "{change}");
        assert!(!checkout.runs_listed_after("echo more >>other"), "{change}");
    }
    assert!(checkout.run("deploy/testing/suites.sh").contains("suites: 3 passed, 0 failed"));
}

#[test]
fn a_suite_that_failed_or_could_not_check_runs_again() {
    let checkout = Checkout::new();
    for (outcome, code) in [("exit 1", 1), ("echo NOT checked", 0)] {
        checkout.run(&format!("deploy/testing/suites.sh; echo '{outcome}' >../outcome"));
        assert_eq!(checkout.run("deploy/testing/suites.sh >/dev/null && echo 0 || echo $?").trim(), code.to_string());
        assert!(checkout.runs_listed_after(": >../outcome"), "{outcome}");
    }
}

#[test]
fn an_input_that_has_moved_fails_the_run() {
    let output = Checkout::new().run("git mv src moved; if deploy/testing/suites.sh --changed 2>&1; then exit 1; fi");
    assert!(output.contains("an input of tests/interop/listed.sh does not exist"), "{output}");
}

#[test]
fn the_fixed_tree_gets_exactly_the_checkouts_files_and_keeps_the_times_of_equal_ones() {
    let checkout = Checkout::new();
    let times = checkout.run(".ci/run stat --format %y src/a; .ci/run sh -c 'echo changed >other; touch left'");
    let second =
        "git clone -q . ../second; cd ../second; git commit -qm second --allow-empty; rm src/b; echo new >src/c";
    assert_eq!(checkout.run(&format!("{second}; .ci/run stat --format %y src/a")), times);
    let view = "sh -c 'git rev-parse HEAD; find * -type f | sort | xargs sha256sum'";
    assert_eq!(checkout.run(&format!("cd ../second; .ci/run {view}")), checkout.run(&format!("cd ../second; {view}")));
    assert_eq!(checkout.run(".ci/run sh -c 'exit 7' || echo $?"), "7\n");
}

#[test]
fn a_run_from_a_git_hook_leaves_the_callers_repository_alone() {
    let checkout = Checkout::new();
    let view = "git symbolic-ref HEAD; git status --short; cat .git/config";
    assert_eq!(checkout.run(view), checkout.run(&format!("GIT_DIR=$PWD/.git .ci/run test -f src/a; {view}")));
}
