//! Reports, scripts and tries of a check, and a change that is too large, under `redlatch dev`.

use super::projects::{dev, stop};
use super::*;

/// Runs each case that `cases` lists, and prints TAP. It hides every failure, as a careless script does.
const RUN: &str =
    "echo 1..$(wc -w <cases); for it in $(cat cases); do sh $it.test || printf 'not '; echo \"ok 1 - $it\"; done\n";

fn project(folder: &StateFolder, run: &str) -> Checkout {
    let clone = Checkout::new(folder.path().join("project"), folder.path().join("organism"));
    clone.commit("check.sh", "sh run.sh\n");
    clone.commit("run.sh", run);
    clone.commit("cases", "first second\n");
    clone.commit("code.sh", "echo 3\n");
    clone.commit("second.test", "[ \"$(sh code.sh)\" = 3 ]\n");
    clone
}

/// Lets persons see the last commit, and takes it back. Returns what `land` and `intent show` have printed.
pub(super) fn shown_to_persons(clone: &Checkout) -> String {
    let landing = clone.landing("", "waiting for 1 approval");
    let output = landing.0.output();
    let intent = &output.split_once("redlatch approve ").expect("an intent").1[..64];
    let shown = clone.run(&format!("intent show {intent}")).out;
    landing.0.signal(Signal::TERM);
    let request = clone.json("operator", "queue")["entries"][0]["request"].as_str().map(str::to_owned);
    request.inspect(|it| drop(clone.run(&format!("queue remove {it}"))));
    clone.git("reset -q --hard HEAD~");
    output + &shown
}

#[test]
fn a_reported_failure_fails_and_persons_decide_a_test_that_no_longer_runs() {
    let folder = StateFolder::new("reports");
    let clone = project(&folder, RUN);
    let options = ["--repo", ".", "--check", "sh check.sh"];
    let first = dev(&clone, &options, &["2 tests passed; a commit that removes or skips one"]);
    let answers = "can land    yes\nwaiting     nothing\nstops       none\n";
    eventually("a short status", STEP_TIMEOUT, || {
        Some(clone.run("status").out).filter(|it| it.starts_with(answers) && !it.contains("NODE"))
    });
    let status = clone.run("status --verbose").out;
    assert!(status.contains("check test in demo: each test in its report must keep passing"), "{status}");
    assert!(!status.contains("WARNING: check"), "{status}");

    clone.commit("code.sh", "echo 4\n");
    clone.run("land").assert_exit(REFUSED, &["exit code 0", "the report has a failure: second"]);
    clone.commit("cases", "first\n");
    assert!(shown_to_persons(&clone).contains("persons decide: no longer runs: second"));
    clone.git("reset -q --hard HEAD~");

    // A test that fails and then passes does not fail the check. Persons decide, as they do for an unreadable report.
    for (first_line, reason) in [
        ("echo 1..1; echo not ok 1 - second", "2 tests passed"),
        ("echo done >$REDLATCH_REPORTS/notes", "no report in a known format"),
        ("echo 1..1", "its TAP ends before all tests have reported"),
    ] {
        clone.commit("run.sh", &format!("{first_line}\n{RUN}"));
        let shown = shown_to_persons(&clone);
        assert!(shown.contains(reason), "{shown}");
    }

    // With the names of the tests, a script may change.
    clone.commit("run.sh", &format!("# Runs the cases.\n{RUN}"));
    clone.run("land").assert_exit(0, &["2 tests passed"]);
    std::fs::write(folder.path().join("project/code.sh"), "echo 4\n").unwrap();
    clone.git("add code.sh");
    clone.commit("run.sh", &RUN.replace("printf 'not '", "true"));
    assert!(shown_to_persons(&clone).contains("this check starts run.sh, and has not passed with the base's version"));
    stop(first);
    let since = std::time::Instant::now();
    let ended = "this development organism is not running: start it with redlatch dev";
    clone.run("--deadline 600 land").assert_exit(UNAVAILABLE, &["is not running", "start it with redlatch dev"]);
    let status = clone.run("--deadline 600 status");
    assert!(status.code == Some(1) && status.out.starts_with(&format!("can land    no, {ended}")), "{status:#?}");
    assert!(since.elapsed().as_secs() < 60, "no command may wait for its deadline");

    // A new runner process finds the report of that landing in the repository.
    let again = dev(&clone, &options, &[]);
    clone.commit("run.sh", "echo fine\n");
    assert!(shown_to_persons(&clone).contains("the report is missing, but the base has one"));
    stop(again);
}

#[test]
fn without_a_report_a_script_defines_the_check_but_the_code_under_test_does_not() {
    let folder = StateFolder::new("scripts");
    let clone = project(&folder, "sh second.test && echo passed\n");
    let running = dev(&clone, &["--repo", ".", "--check", "sh check.sh", "--no-report"], &["no test report is read"]);
    clone.commit("code.sh", "echo $((1 + 2))\n");
    clone.run("land").assert_exit(0, &[]);
    clone.commit("run.sh", "sh second.test || true; echo passed\n");
    assert!(shown_to_persons(&clone).contains("this check starts run.sh, which has changed"));

    // The verifiers refuse more than 1 MiB, and have no other objection.
    clone.commit("large.txt", &"x\n".repeat(600_000));
    let landing = clone.landing("", "waiting for 1 approval");
    assert!(clone.approve().contains("EXCEEDS the verifiers' limit on: size: file large.txt has 1200000 bytes"));
    landing.assert_exit(0, &["persons decide: size: file large"]);

    Answer::of(&mut clone.command("operator", "propose check test --tries 2")).assert_exit(0, &[]);
    assert!(clone.approve().contains("tries: 2 for each tree"));
    clone.commit("code.sh", "echo 4\n");
    clone.run("land").assert_exit(REFUSED, &["try 2 of this commit"]);
    stop(running);
}
