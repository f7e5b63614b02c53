//! The command line: scripts that are recorded, replayed and shortened, and many seeds at once.

use std::path::{Path, PathBuf};

use redlatch_base::Ignore;

use crate::support::{printed, simulate};

/// A temporary file of this test process.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str) -> Scratch {
        let name = format!("{name}-{}", std::process::id());
        Scratch(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name))
    }

    fn path(&self) -> &str {
        self.0.to_str().expect("the target directory's name is text")
    }

    fn text(&self) -> String {
        std::fs::read_to_string(&self.0).expect("the simulator must have written the file")
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        std::fs::remove_file(&self.0).ignore("the test may have failed before it wrote the file");
    }
}

#[test]
fn a_replayed_script_gives_the_same_trace() {
    for story in ["random", "organism_faults"] {
        let [script, drawn, replayed] =
            ["script", "drawn", "replayed"].map(|it| Scratch::new(&format!("{story}-{it}")));
        let output = simulate(&[
            "--seed",
            "5",
            "--scenario",
            story,
            "--steps",
            "8",
            "--record",
            script.path(),
            "--trace",
            drawn.path(),
        ]);
        assert!(output.status.success(), "{}", printed(&output));
        assert!(script.text().contains(&format!("\nstory {story}\nseed 5\n")));
        let output = simulate(&["--replay", script.path(), "--trace", replayed.path()]);
        assert!(output.status.success(), "{}", printed(&output));
        assert!(drawn.text() == replayed.text(), "the replay of {story} must give the same trace");
    }
}

#[test]
fn halts_after_the_requested_operation() {
    let output = simulate(&["--seed", "5", "--scenario", "organism_faults", "--until", "3"]);
    let text = printed(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.contains("halted after operation 3"), "{text}");
    for who in ["n1", "n2", "n3", "va", "vb", "vc", "vd", "sentinel", "actuator"] {
        let is_shown = text.lines().any(|line| line.contains(&format!(" {who} ")));
        assert!(is_shown, "the state of {who} must be printed:\n{text}");
    }
}

#[test]
fn the_shortest_script_fails_in_the_same_way() {
    let short = Scratch::new("short");
    let plant = ["--plant", "start-from-snapshot"];
    let story = ["--seed", "1", "--scenario", "random", "--steps", "10"];
    let minimize = ["--minimize", "--record", short.path()];
    let output = simulate(&[&story[..], &minimize, &plant].concat());
    let text = printed(&output);
    assert!(output.status.success(), "{text}");
    let script = short.text();
    let operations = script.lines().skip(4).filter(|line| !line.is_empty());
    // A node has to exit and start again, which takes a fault and some time.
    assert!((1..=4).contains(&operations.count()), "{script}");
    let output = simulate(&[&["--replay", short.path()][..], &plant].concat());
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("cause: invariant applied_monotone"), "{text}");
}

#[test]
fn rejects_invalid_command_lines() {
    for arguments in [
        &["--seed", "1", "--seeds", "1..2"][..],
        &["--seeds", "2..2"],
        &["--seed", "1", "--scenario", "calm", "--until", "3"],
        &["--replay", "no such file"],
        &["--scenario", "calm"],
    ] {
        let output = simulate(arguments);
        assert_eq!(output.status.code(), Some(2), "{}", printed(&output));
    }
}

#[test]
fn a_run_of_many_seeds_prints_a_summary() {
    let calm = ["--seeds", "1..3", "--jobs", "2", "--scenario", "split_votes"];
    let output = simulate(&calm);
    let text = printed(&output);
    assert!(output.status.success(), "{text}");
    assert!(text.contains("2 of 2 seeds: 2 passed, 0 failed, "), "{text}");
    let output = simulate(&[&calm[..], &["--plant", "vote-given-twice"]].concat());
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    let again = "repeat: redlatch-sim --seed 1 --scenario split_votes --plant vote-given-twice";
    assert!(text.contains(again), "{text}");
    assert!(text.contains("seed 1 FAILED: invariant election_safety"), "{text}");
}
