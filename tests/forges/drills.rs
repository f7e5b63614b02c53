//! `redlatch red drill` on real processes, with hooks and behind a relay.

use super::*;

const SCRATCH: &str = "refs/heads/redlatch-drill";

/// Runs the drill in a clone, and approves its landings. Returns the intent of the reset.
fn drill(organism: &Organism, clone: &str, landings: usize) -> String {
    let log = PathBuf::from(organism.file("drill.log", ""));
    let mut tool = command(&binary("redlatch"));
    tool.arg("--dir").arg(organism.organism_folder()).args(["red", "drill", "--source", clone]);
    let mut process = Process::start(&mut tool, &log);
    for _ in 0..landings {
        organism.approve("approver", &organism.waiting_intent()).assert_exit(0, &[SCRATCH]);
    }
    let status = eventually("the drill ends", STEP_TIMEOUT, || process.ended());
    assert_eq!(status.code(), Some(0), "{}", process.output());
    let reset = organism.waiting_intent();
    assert!(process.output().contains(&format!("redlatch approve {reset}")), "{}", process.output());
    reset
}

#[test]
fn a_drill_with_hooks_opens_the_way_to_a_higher_mode_and_costs_the_agent_nothing() {
    let organism = Organism::start("drill");
    let first = organism.commit("first");
    organism.land(&first, 600).assert_exit(0, &[]);
    organism.propose_and_approve(&["mode", "HUMAN_GATED"]);
    organism.propose_and_approve(&["evidence"]);
    let rise = || organism.tool(&["propose", "mode", "POLICY_AUTONOMOUS"]);
    rise().assert_exit(REFUSED, &["not_proven", "redlatch red drill"]);
    let shown = organism.tool(&["autonomy"]).out;
    assert!(shown.contains("redlatch red drill") && shown.contains("  missing"), "{shown}");
    let autonomy = || organism.tool(&["-o", "json", "autonomy"]).json();
    let before = autonomy();

    let bare = organism.bare();
    let clone = organism.path("clone");
    git(&bare, &["clone", "-q", "--template=", "-b", "main", ".", &clone]);
    organism.tool_as("agent", &[], &["red", "drill", "--source", &clone]).assert_exit(REFUSED, &["only an operator"]);
    let _watch = organism.watch();
    let reset = drill(&organism, &clone, 1);
    organism.tool(&["red", "drill", "--source", &clone]).assert_exit(REFUSED, &["during a stop"]);
    let stops = organism.tool(&["-o", "json", "red", "show"]).json();
    let latch = &stops["latches"][0];
    assert_eq!(latch["scopes"][1], "subject:operator", "{latch}");
    assert_eq!(latch["rollbacks"][0]["state"], "done", "{latch}");
    let branches = git(&bare, &["for-each-ref", "--format=%(refname) %(objectname)", "refs/heads/"]);
    assert_eq!(branches, format!("refs/heads/main {first}"));

    organism.approve("approver", &reset).assert_exit(0, &[]);
    let after = autonomy();
    assert_eq!(after["standings"], before["standings"]);
    assert!(!after.to_string().contains("red drill"), "{after}");
    // The agent has no cases, so only its measurement is missing now.
    rise().assert_exit(REFUSED, &["not_measured"]);
}

#[test]
fn a_drill_behind_a_relay_reverts_its_commit_and_needs_one_landing_the_second_time() {
    let team = Team::new(false);
    let organism = &team.organism;
    team.connect(" --yes").assert_exit(0, &[]);
    let _relay = team.relay("relay.log", "gate relay");
    team.land("").assert_exit(0, &[]);
    let main = organism.head();
    for landings in [2, 1] {
        let reset = drill(organism, &team.clone.display().to_string(), landings);
        organism.approve("approver", &reset).assert_exit(0, &[]);
        let changed = |range: String| git(&organism.bare(), &["diff", "--name-only", &range]);
        assert_eq!(changed(format!("{SCRATCH}~..{SCRATCH}")), "redlatch-drill.txt");
        assert_eq!(changed(format!("{SCRATCH}~2..{SCRATCH}")), "");
        assert_eq!(organism.head(), main);
        organism.wait_until_green();
    }
    // The agent still lands without a person.
    team.commit("later");
    team.land("").assert_exit(0, &[]);
}
