//! An emergency, and stops that hold up ordinary work.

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
