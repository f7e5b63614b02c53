//! Tests rollbacks in a real repository, on nine processes with the gate's service: landings before
//! a RED are undone, or frozen with a reason. The gate is also killed between the move and the
//! report.

use std::os::unix::fs::PermissionsExt;

use redlatch_tests::author::Author;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{binary, eventually};
use serde_json::Value;

/// Exit code of `status` while something is stopped.
const STOPPED: i32 = 2;

/// A commit that has landed.
struct Landed {
    commit: String,
    intent: String,
}

fn land(author: &Author, name: &str) -> Landed {
    let commit = author.commit(name);
    let landed = author.land(&commit, LAND_TIMEOUT_S);
    assert_eq!(landed.code, Some(0), "{landed:#?}");
    assert_eq!(author.head().as_ref(), Some(&commit));
    let intent = landed.json()["intent"].as_str().map(str::to_owned);
    Landed { commit, intent: intent.expect("a digest") }
}

/// Stops an intent and orders its rollback. Waits until the stop is complete.
fn stop(organism: &Organism, landed: &Landed) {
    let _order = organism.order_rollback(&landed.intent);
    eventually("the stop is complete", STEP_TIMEOUT, || rollback(organism, landed).map(drop));
}

/// Returns the rollback of a landing from `red show`, once its stop is complete.
fn rollback(organism: &Organism, landed: &Landed) -> Option<Value> {
    let shown = organism.tool(&["-o", "json", "red", "show"]).json();
    let latches = shown["latches"].as_array()?.clone();
    latches.iter().find_map(|latch| {
        let rollbacks = latch["rollbacks"].as_array()?;
        let own = rollbacks.iter().find(|it| it["intent"] == landed.intent)?;
        (!latch["terminal_at"].is_null()).then(|| own.clone())
    })
}

/// Returns the state of the same rollback from `status`.
fn state(organism: &Organism, landed: &Landed) -> Value {
    let status = organism.tool(&["-o", "json", "status"]);
    assert_eq!(status.code, Some(STOPPED), "{status:#?}");
    let status = status.json();
    let rollbacks = status["rollbacks"].as_array().expect("a list");
    let own = rollbacks.iter().find(|it| it["intent"] == landed.intent);
    own.expect("its rollback")["state"].clone()
}

/// Runs the gate once, with a git that kills its caller after it has moved a ref.
fn kill_gate_between_move_and_report(organism: &Organism) {
    let tools = organism.organism_folder().join("tools");
    std::fs::create_dir(&tools).expect("the folder of this test is writable");
    let path = std::env::var("PATH").expect("a path");
    let script = format!(
        "#!/bin/sh\nPATH='{path}'\nfor word; do\n\
         if [ \"$word\" = update-ref ]; then git \"$@\"; kill -9 $PPID; exit 1; fi\ndone\nexec git \"$@\"\n"
    );
    std::fs::write(tools.join("git"), script).expect("writable");
    let mode = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(tools.join("git"), mode).expect("its own file");
    let mut gate = command(&binary("redlatch"));
    gate.env("PATH", format!("{}:{path}", tools.display()));
    gate.arg("--dir").arg(organism.organism_folder());
    gate.args(["gate", "reconcile", "--repo"]).arg(organism.bare());
    let killed = Answer::of(&mut gate);
    assert_eq!(killed.code, None, "{killed:#?}");
}

#[test]
fn m1_i34_what_came_before_a_red_is_undone_or_frozen_and_said_to_be() {
    let organism = Organism::start("undo");
    let [main, side, late] = ["back", "side", "late"].map(|branch| organism.author(branch));
    let kept = land(&main, "kept");
    let leak = land(&main, "leak");
    let below = land(&side, "below");
    let above = land(&side, "above");
    let unreported = land(&late, "unsaid");

    // Kill the gate after it has moved the ref. No other process reports the outcome.
    stop(&organism, &unreported);
    kill_gate_between_move_and_report(&organism);
    assert_eq!(late.head(), None, "the rollback must delete the branch, which the landing created");
    assert_eq!(state(&organism, &unreported), "ordered");

    let watch = organism.watch();
    eventually("the gate reports the finished rollback", STEP_TIMEOUT, || {
        (rollback(&organism, &unreported)?["state"] == "done").then_some(())
    });

    stop(&organism, &leak);
    eventually("the branch is back at the earlier commit", STEP_TIMEOUT, || {
        (main.head().as_ref() == Some(&kept.commit)).then_some(())
    });
    eventually("the journal has the outcome", STEP_TIMEOUT, || {
        (rollback(&organism, &leak)?["state"] == "done").then_some(())
    });
    assert_eq!(state(&organism, &leak), "done");

    // A later landing builds on this one. So the branch stays where it is, is frozen, and the
    // reason is shown.
    stop(&organism, &below);
    let frozen = eventually("the rollback is reported as failed", STEP_TIMEOUT, || {
        rollback(&organism, &below).filter(|it| it["state"] == "failed")
    });
    let why = frozen["detail"].as_str().expect("a text");
    let moved_on = format!("moved on from {} to {}", below.commit, above.commit);
    assert!(why.contains(&moved_on) && why.contains("frozen"), "{why}");
    assert_eq!(side.head().as_ref(), Some(&above.commit));
    assert_eq!(state(&organism, &below), "failed");

    assert_gate_metrics(&watch.metrics());
    watch.stop();
}

/// Checks that the page's metrics exist, and that one effect is counted as not undone.
fn assert_gate_metrics(shown: &str) {
    let page = redlatch_tests::repository().join("docs/reference/metrics.md");
    let page = std::fs::read_to_string(page).expect("readable");
    let section = page.split("\n## ").find(|it| it.starts_with("Gate"));
    let rows = section.expect("the heading").lines();
    let names = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    let names: Vec<&str> = names.collect();
    assert_eq!(names.len(), 5, "{names:?}");
    for name in names {
        assert!(shown.contains(&format!("# TYPE {name} ")), "{name} in {shown}");
    }
    let open = "redlatch_gate_rollbacks_open_count 1\n";
    assert!(shown.contains(open), "{shown}");
}
