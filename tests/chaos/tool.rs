//! `redlatch chaos` and `redlatch status --watch`, as a user runs them.

use std::path::Path;
use std::process::Command;

use redlatch_fakes::git;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::{StateFolder, binary, eventually};
use rustix::process::Signal;
use serde_json::Value;

/// Every process of a run inherits this variable.
const MARK: &str = "CHAOS_OF_TEST";

fn chaos(out: &Path, options: &[&str]) -> Command {
    let mut chaos = command(&binary("redlatch"));
    chaos.arg("chaos").args(options).arg("--out").arg(out).env(MARK, out);
    chaos
}

/// The number of running processes that belong to the run with this report.
fn processes_of(out: &Path) -> usize {
    let mark = format!("{MARK}={}\0", out.display());
    let processes = std::fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let environments = processes.filter_map(|it| std::fs::read(it.path().join("environ")).ok());
    environments.filter(|it| String::from_utf8_lossy(it).contains(&mark)).count()
}

fn report(out: &Path) -> Value {
    let text = std::fs::read(out.join("report.json")).expect("the run writes a report");
    serde_json::from_slice(&text).expect("the report is JSON")
}

fn promises_in_state<'a>(report: &'a Value, state: &str) -> Vec<&'a str> {
    let promises = report["promises"].as_array().expect("a list").iter();
    let promises = promises.filter(|it| it["state"] == state);
    promises.filter_map(|it| it["name"].as_str()).collect()
}

/// Starts a long run, and waits until it has finished one round.
fn start_run(folder: &StateFolder, out: &Path) -> Process {
    let mut chaos = chaos(out, &["--minutes", "30", "--faults", "kill", "--seed", "1"]);
    let mut run = Process::start(&mut chaos, &folder.path().join("output"));
    eventually("the first round ends", 2 * STEP_TIMEOUT, || {
        assert_eq!(run.ended(), None, "{}", run.output());
        run.output().contains("next landing").then_some(())
    });
    assert!(processes_of(out) > 10);
    run
}

#[test]
fn a_run_of_two_minutes_breaks_no_promise() {
    let folder = StateFolder::new("chaos-run");
    let out = folder.path().join("report");
    let answer = Answer::of(&mut chaos(&out, &["--minutes", "2", "--seed", "1"]));
    answer.assert_exit(0, &[]);
    assert!(answer.out.starts_with("No promise was broken."));
    let report = report(&out);
    assert_eq!(report["not_injected"], Value::Array(Vec::new()));
    let held = promises_in_state(&report, "held");
    for promise in ["nothing_lost", "nothing_after_latch", "moves_have_markers", "service_returns", "requests_end"] {
        assert!(held.contains(&promise), "{promise}: {}", answer.out);
    }
    let reds = report["reds"].as_array().expect("a list");
    for (class, started) in [("external_effect", "calls"), ("release_promote", "promotions")] {
        let is_raced = reds.iter().any(|it| it["against"] == class);
        assert!(is_raced && report[started] != "0", "{answer:#?}");
    }
    assert!(out.join("report.html").is_file() && out.join("logs/n1.log").is_file());
    assert_eq!(processes_of(&out), 0);
}

#[test]
fn a_short_week_of_a_team_breaks_no_promise() {
    let folder = StateFolder::new("chaos-week");
    let mut week = command(&binary("redlatch"));
    // With this seed, step 7 rolls a landing back, and after the last refusal the agent without a grant asks twice.
    week.args(["-o", "json", "chaos", "--week", "40", "--seed", "84"])
        .env("TMPDIR", folder.path())
        .env(MARK, folder.path());
    let answer = Answer::of(&mut week);
    answer.assert_exit(0, &[]);
    for count in ["landings", "approvals", "refusals"] {
        assert_ne!(answer.json()[count], "0", "{answer:#?}");
    }
    assert_eq!(processes_of(folder.path()), 0);
}

#[test]
fn a_sample_of_the_sweep_breaks_no_promise() {
    let folder = StateFolder::new("chaos-sweep");
    let mut sweep = command(&binary("redlatch"));
    sweep.args(["-o", "json", "chaos", "--sweep", "--seed", "1"]).env("TMPDIR", folder.path()).env(MARK, folder.path());
    let cases = [
        "approval full gate disk",
        "alarm locked gate repositories/demo.git/packed-refs",
        "landing emptied verifiers quarantine/sha1.git/refs/redlatch/candidate/*",
        "landing killed gate git merge-tree 1",
        "landing killed runner git read-tree 1",
        "rollback killed-late gate git update-ref 1",
        "backup no-space tool fsync 1",
    ];
    let answer = Answer::of(sweep.args(cases.iter().flat_map(|it| ["--case", it])));
    answer.assert_exit(0, &[]);
    assert!(cases.iter().all(|it| answer.err.contains(it)), "{answer:#?}");
    assert_eq!(processes_of(folder.path()), 0);
}

#[test]
fn a_node_starts_with_the_wrong_clock_of_a_run() {
    let library = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
    let mut node = command(&binary("redlatch-node"));
    let answer = Answer::of(node.arg("--version").env("LD_PRELOAD", library).env("FAKETIME", "+90"));
    assert_eq!((answer.code, answer.err.as_str()), (Some(0), ""));
}

#[test]
fn a_killed_run_leaves_nothing_behind() {
    let folder = StateFolder::new("chaos-killed");
    let out = folder.path().join("report");
    start_run(&folder, &out).kill();
    eventually("every process ends", STEP_TIMEOUT, || (processes_of(&out) == 0).then_some(()));
    assert!(!out.exists() && !Path::new("/run/organism").exists() && !Path::new("/run/netns/n1").exists());
}

#[test]
fn an_interrupted_run_reports_what_it_has_seen() {
    let folder = StateFolder::new("chaos-interrupted");
    let out = folder.path().join("report");
    let mut run = start_run(&folder, &out);
    run.signal(Signal::INT);
    assert_eq!(run.wait("the run ends").code(), Some(1));
    assert_eq!(report(&out)["verdict"], "incomplete", "{}", run.output());
    assert_eq!(processes_of(&out), 0);
}

#[test]
fn refuses_bad_options_before_it_starts_anything() {
    let folder = StateFolder::new("chaos-options");
    let out = folder.path().join("report");
    let refused = |out: &Path, options: &[&str], words: &str| {
        let answer = Answer::of(&mut chaos(out, options));
        assert_ne!(answer.code, Some(0));
        assert!(answer.err.contains(words), "{}", answer.err);
    };
    refused(&out, &["--nodes", "4"], "3 or 5 nodes");
    refused(&out, &["--minutes", "nan"], "from 0 to 240");
    refused(&out, &["--faults", "flood"], "full-disk");
    refused(&out, &["--observe"], "--branch");
    refused(&out.join("below"), &[], "name a new folder");
    refused(Path::new("/proc"), &[], "not empty");
    let own = std::fs::read_link("/proc/self/ns/net").expect("/proc is mounted");
    refused(&out, &["--started-from", &own.to_string_lossy()], "leave out");
    assert!(!out.exists());
}

#[test]
fn observes_an_organism_and_raises_a_red_only_when_asked_to() {
    let organism = Organism::start("chaos-observe");
    let repo = organism.bare().display().to_string();
    let observe = |out: &str, more: &[&str]| {
        let out = organism.path(out);
        let options = ["chaos", "--observe", "--minutes", "0", "--repo", &repo, "--out", &out];
        let answer = organism.tool(&[&options[..], &["--branch", "one", "--branch", "two"], more].concat());
        answer.assert_exit(0, &[]);
        assert!(answer.out.starts_with("No promise was broken."));
        report(Path::new(&out))
    };
    let first = observe("first", &[]);
    assert_eq!(first["landings"].as_array().map(Vec::len), Some(2));
    assert_eq!(organism.last_leaf("red_latched"), None);
    let operator = organism.organism_folder().join("clients/operator/client.toml");
    let second = observe("second", &["--red-by", &operator.to_string_lossy()]);
    assert_eq!(second["reds"][0]["scope"], "subject:agent");
    assert!(promises_in_state(&second, "held").contains(&"nothing_after_latch"));
    assert!(organism.last_leaf("red_latched").is_some());
}

#[test]
fn the_checker_notices_that_the_gate_was_removed() {
    let organism = Organism::start("chaos-no-gate");
    let (repo, out) = (organism.bare(), organism.path("report"));
    let mut run = command(&binary("redlatch"));
    run.arg("--dir").arg(organism.organism_folder());
    run.args(["chaos", "--observe", "--minutes", "30", "--branch", "one", "--out", &out]);
    let mut run = Process::start(run.arg("--repo").arg(&repo), Path::new(&organism.path("output")));
    let attempts = |run: &Process| run.output().matches("refs/heads/one  ").count();
    eventually("a commit lands", STEP_TIMEOUT, || run.output().contains("landed").then_some(()));
    std::fs::remove_dir_all(repo.join("hooks")).expect("the gate has hooks");
    git::run(&repo, &["config", "--unset-all", "receive.procReceiveRefs"]);
    // The first attempt from here on may have begun with the gate.
    let before = attempts(&run);
    eventually("two more attempts end", STEP_TIMEOUT, || (attempts(&run) > before + 1).then_some(()));
    run.signal(Signal::INT);
    assert_eq!(run.wait("the run ends").code(), Some(1));
    let report = report(Path::new(&out));
    assert_eq!(report["verdict"], "broken", "{}", run.output());
    assert!(promises_in_state(&report, "broken").contains(&"moves_have_markers"));
}

#[test]
fn status_watch_shows_a_stop_that_comes_later() {
    let organism = Organism::start("status-watch");
    let mut watch = command(&binary("redlatch"));
    watch.arg("--dir").arg(organism.organism_folder()).args(["-o", "json", "status", "--watch"]);
    let mut watch = Process::start(&mut watch, Path::new(&organism.path("output")));
    let await_state = |state: &str| {
        eventually(state, STEP_TIMEOUT, || {
            let output = watch.output();
            let mut answers = output.lines().filter_map(|it| serde_json::from_str::<Value>(it).ok());
            answers.any(|it| it["state"] == state).then_some(())
        });
    };
    await_state("green");
    let raise = ["red", "raise", "--scope", "subject:agent", "--reason", "a test"];
    organism.tool(&raise).assert_exit(0, &[]);
    await_state("stopped");
    watch.signal(Signal::INT);
    assert_eq!(watch.wait("the watch ends").code(), Some(0));
}
