//! Outages and stops while the queue lands. tests/landing.rs and tests/stops.rs have the same cases for direct landings.

use redlatch_tests::cluster::Cluster;

use super::*;

#[test]
fn a_request_lands_without_one_verifier_and_waits_for_a_second_one_or_the_sentinel() {
    let (mut organism, clone) = checked_organism("queue-absent", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    let _service = organism.watch();
    let intent_of = |request: &str| text(&until(&clone, request, "decision")["intent"]);

    organism.stop("sentinel");
    let request = detach(&clone, "--rebase", "a", "");
    eventually("the decision lacks the sentinel", STEP_TIMEOUT, || {
        let shown = clone.run(&format!("-o json intent show {}", intent_of(&request)));
        shown.out.contains("sentinel_required").then_some(())
    });
    assert_eq!(landed(&organism, &clone), "");
    organism.start_again("sentinel");
    until(&clone, &request, "landed");

    organism.stop("v3");
    organism.stop("v4");
    let request = detach(&clone, "--rebase", "b", "");
    // The verifiers are also witnesses, so the request already waits at its check.
    eventually("the runner gets no proof of its job", STEP_TIMEOUT, || {
        let log = std::fs::read_to_string(organism.organism_folder().join("logs/runner.log")).ok()?;
        log.contains("witnesses_missing").then_some(())
    });
    until(&clone, &request, "checks");
    assert_eq!(landed(&organism, &clone), "a");
    organism.start_again("v3");
    until(&clone, &request, "landed");
    assert_eq!(landed(&organism, &clone), "a b");
}

#[test]
fn a_red_without_nodes_stops_a_committed_request_and_one_in_its_check() {
    let (mut organism, clone) = checked_organism("queue-officer", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    let service = organism.watch();
    // Persons decide a change of the script, so the test chooses when this landing commits.
    let committed = detach(&clone, "", "check.sh", &format!("echo begin\n{SCRIPT}"));
    until(&clone, &committed, "persons");
    let checking = detach(&clone, "--rebase", "held.test", &held(&organism, "never"));
    until(&clone, &checking, "checks");
    // Without its service, the gate does not move the ref.
    service.stop();
    let intent = approve(&clone, &committed);
    let commit = text(&until(&clone, &committed, "gate")["commit"]);

    for node in Cluster::names() {
        organism.kill(node);
    }
    organism.tool(&["red", "raise", "--scope", "repository:demo", "--reason", "drill"]).assert_exit(0, &[]);
    organism.start_all();
    organism.wait_until_stops_end("with all nodes");
    until(&clone, &committed, "stopped");
    until(&clone, &checking, "stopped");

    eventually("the gate refuses the committed landing", STEP_TIMEOUT, || {
        let line = format!("push -o redlatch-intent={intent} origin {commit}:refs/heads/main");
        let pushed = Answer::of(redlatch_fakes::git::command(&clone.folder).args(line.split(' ')));
        assert_ne!(pushed.code, Some(0), "{pushed:#?}");
        pushed.err.contains("refused").then_some(())
    });
    assert_eq!(landed(&organism, &clone), "");
}

#[test]
fn status_names_a_reserved_branch_and_lost_access_until_a_landing_passes() {
    let (organism, clone) = checked_organism("queue-status", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    let service = organism.watch();
    let request = detach(&clone, "", "check.sh", &format!("echo begin\n{SCRIPT}"));
    until(&clone, &request, "persons");
    until_status(&organism, "green", &[]);
    eventually("the status has every kind of certificate", STEP_TIMEOUT, || {
        let listed = organism.status()["certificates"].to_string();
        ["verifier/v4", "runner/runner", "gate/gate", "/approver"].iter().all(|it| listed.contains(it)).then_some(())
    });
    service.stop();
    approve(&clone, &request);

    // No service has work now, so only their probes can notice this.
    let moved = organism.path("moved.git");
    std::fs::rename(organism.bare(), &moved).expect("renamed");
    let causes = ["reserved by a git gate", "for the check test cannot fetch", "too few verifiers can fetch"];
    until_status(&organism, "unavailable", &causes);

    std::fs::rename(&moved, organism.bare()).expect("renamed");
    let _service = organism.watch();
    until(&clone, &request, "landed");
    until_status(&organism, "green", &[]);
}

/// A git that waits in a checkout until the file `git.free` exists beside it.
const HELD_GIT: &str = r#"#!/bin/sh
case "$*" in *checkout.workers*) touch "$0.held"; until [ -e "$0.free" ]; do sleep 0.1; done ;; esac
PATH="${PATH#*:}" exec git "$@"
"#;

#[test]
fn a_runner_that_stops_during_a_checkout_leaves_its_job_to_the_next_one() {
    let (organism, clone) = checked_organism("queue-runner-stop", &[]);
    let tools = organism.path("tools");
    let git = Path::new(&tools).join("git");
    std::fs::create_dir(&tools).expect("a folder");
    std::fs::write(&git, HELD_GIT).expect("writable");
    Answer::of(Command::new("chmod").arg("+x").arg(&git)).assert_exit(0, &[]);
    let mut program = command(&binary("redlatch-runner"));
    program.env("PATH", format!("{tools}:{}", std::env::var("PATH").expect("set")));
    let mut first = Runner::start_command(program, &organism, "runner", "first", "").process;
    let _service = organism.watch();
    let request = detach(&clone, "--rebase", "a", "");
    eventually("the runner checks out", STEP_TIMEOUT, || git.with_extension("held").exists().then_some(()));

    first.signal(Signal::TERM);
    eventually("the runner stops", STEP_TIMEOUT, || first.output().contains("stopping").then_some(()));
    std::fs::write(git.with_extension("free"), "").expect("writable");
    assert_eq!(first.wait("the runner ends").code(), Some(0));
    assert!(!first.output().contains("panicked"), "{}", first.output());
    let _next = Runner::start(&organism, "runner", "next");
    until(&clone, &request, "landed");
}
