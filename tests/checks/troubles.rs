//! An emergency, and stops and flaky tests that hold up ordinary work.

use super::*;

/// The situation of docs/runbook/emergency-fix.md.
#[test]
fn an_open_branch_is_the_first_line_until_one_command_ends_the_emergency() {
    let (organism, clone) = checked_organism("emergency", &[]);
    let bare = organism.bare();
    git(&bare, &["config", "core.hooksPath", "/dev/null"]);
    git(&bare, &["config", "--unset", "receive.procReceiveRefs"]);
    let fix = clone.commit("hotfix", "");
    clone.git("push -q origin HEAD:main");
    let _watch = organism.watch_unready();

    let status = eventually("status shows the open branch", STEP_TIMEOUT, || {
        Some(clone.run("status")).filter(|it| it.out.starts_with("OPEN"))
    });
    status.assert_exit(1, &[]);
    let stop = Answer::of(&mut clone.command("operator", "red raise --scope subject:agent --reason x"));
    assert!(stop.out.starts_with("OPEN"), "{stop:#?}");
    // The proposal waits until the stop is complete.
    organism.propose_and_approve(&["reset", "--cause", "over"]);

    let repaired = organism.tool(&["gate", "repair", "--repo", &bare.display().to_string()]);
    repaired.assert_exit(0, &[&fix[..7], "redlatch approve"]);
    organism.approve("approver", &organism.waiting_intent()).assert_exit(0, &[]);
    eventually("the drift ends", STEP_TIMEOUT, || (organism.status()["drifts"] == json!([])).then_some(()));
    clone.commit("another", "");
    let mut push = Command::new("git");
    push.args(["push", "origin", "HEAD:main"]).current_dir(&clone.folder);
    assert_ne!(Answer::of(&mut push).code, Some(0));
    assert_eq!(clone.landed("main"), fix);
}

#[test]
fn land_names_the_stop_that_covers_the_runner() {
    let (organism, clone) = checked_organism("stopped-runner", &[]);
    let raise = ["red", "raise", "--scope", "subject:runner", "--reason", "x"];
    organism.tool_as("operator", &[], &raise).assert_exit(0, &[]);
    clone.commit("a", "");
    clone.run("land --wait 1").assert_exit(4, &["a stop covers runner", "red show"]);
}

/// The test `weather` fails if the file `signals/storm` exists at its start. It then runs while `signals/hold` exists.
#[test]
fn a_flaky_test_gets_one_more_try_and_a_running_check_shows_its_time_and_log() {
    let organism = Organism::start("flaky");
    let [storm, hold] = ["signals/storm", "signals/hold"].map(|it| organism.path(it));
    let script = format!(
        "{SCRIPT}result=ok; [ ! -e {storm} ] || result='not ok'; echo the weather is known\n\
         while [ -e {hold} ]; do sleep 0.1; done\n\
         echo 1..1; echo \"$result 1 - weather\"; [ \"$result\" = ok ]\n"
    );
    let first = Checkout::new(organism.path("work/main").into(), organism.organism_folder());
    organism.land(&first.commit("check.sh", &script), 60).assert_exit(0, &[]);
    organism.propose_and_approve(&["check", "test", "--command", "sh check.sh", "--time-limit", "1200"]);
    let mut runner = Runner::start(&organism, "runner", "runner");
    let clone = Checkout::of(&organism, "agent");
    clone.commit("README.md", "calm");
    clone.run("land").assert_exit(0, &["1 test passed"]);

    // The landed base has passed, and fails now. Both tries fail.
    organism.file("signals/storm", "");
    clone.commit("README.md", "stormy");
    let words =
        ["so it runs again: weather", "try 2 of this commit", "known as flaky: weather", "persons decide a later"];
    clone.run("land").assert_exit(REFUSED, &words);
    clone.git("reset -q --hard HEAD~");

    runner.process.kill();
    let _runner = Runner::start(&organism, "runner", "runner");
    let _service = organism.watch();
    eventually("a green status names the flaky test", STEP_TIMEOUT, || {
        let status = organism.status();
        (status["state"] == "green" && status["hints"].to_string().contains("weather (check test in demo)"))
            .then_some(())
    });

    organism.file("signals/hold", "");
    let commit = clone.commit("README.md", "changeable");
    let landing = clone.landing("", "running on runner");
    eventually("the log so far", STEP_TIMEOUT, || {
        clone.run("check log").out.contains("weather is known").then_some(())
    });
    for (line, words) in
        [("check show", "running for "), ("queue", "test has run for "), ("status", "test has run for ")]
    {
        eventually(line, STEP_TIMEOUT, || clone.run(line).out.contains(words).then_some(()));
    }
    for signal in [storm, hold] {
        std::fs::remove_file(signal).expect("removed");
    }
    landing.assert_exit(0, &["so it runs again: weather", "try 2 of this commit"]);
    assert_eq!(clone.landed("main"), commit);
    let findings = clone.json("agent", "check show")["tries"][0]["findings"].to_string();
    assert!(findings.contains("known as flaky") && !findings.contains("its base passes"), "{findings}");
}
