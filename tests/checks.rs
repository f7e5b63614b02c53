//! Named checks with real runners: from `redlatch dev --repo` to a landing, races, outages, stops and missions.

mod audit;
mod blocks;
mod compare;
mod coverage;
mod door;
mod forge_ci;
mod heads;
mod interrupted;
mod names;
mod owners;
mod projects;
mod queue;
mod releases;
mod reports;
mod runs;
mod sandbox;
mod troubles;
pub(crate) mod unlisted;

use std::io::Write;
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_fakes::git::run as git;
use redlatch_tests::caller::Caller;
use redlatch_tests::cluster::{STEP_TIMEOUT, free_port};
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, Process, command, page};
use redlatch_tests::{StateFolder, binary, eventually};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// The script of the check. It runs each file `*.test`.
const SCRIPT: &str = "for it in *.test; do echo $it; sh $it || { echo \"FAILED $it\"; exit 1; }; done\n";

/// A clone in which a user types commands.
#[derive(Clone)]
struct Checkout {
    folder: PathBuf,
    organism: PathBuf,
    subject: String,
}

impl Checkout {
    /// A new repository with the script and one test.
    fn new(folder: PathBuf, organism: PathBuf) -> Checkout {
        std::fs::create_dir_all(&folder).expect("writable");
        git(&folder, &["init", "-q", "--template=", "-b", "main", "."]);
        let clone = Checkout { folder, organism, subject: "agent".to_owned() };
        clone.commit("check.sh", SCRIPT);
        clone.commit("first.test", "true\n");
        clone
    }

    /// A clone of the organism's gated repository.
    fn of(organism: &Organism, subject: &str) -> Checkout {
        let (folder, bare) = (organism.path(subject), organism.bare().display().to_string());
        git(Path::new("/"), &["clone", "-q", "--template=", "-b", "main", &bare, &folder]);
        Checkout { folder: folder.into(), organism: organism.organism_folder(), subject: subject.to_owned() }
    }

    fn git(&self, line: &str) -> String {
        git(&self.folder, &line.split(' ').collect::<Vec<_>>())
    }

    fn commit(&self, file: &str, content: &str) -> String {
        std::fs::write(self.folder.join(file), content).expect("writable");
        self.git(&format!("add {file}"));
        self.git(&format!("commit -q -m {file}"));
        self.git("rev-parse HEAD")
    }

    fn command(&self, subject: &str, line: &str) -> Command {
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(&self.folder).env("REDLATCH_DIR", &self.organism);
        tool.args(["--as", subject]).args(line.split(' '));
        tool
    }

    /// `land` prints every step.
    fn run(&self, line: &str) -> Answer {
        let verbose = line.split(' ').any(|it| it == "land").then_some("--verbose");
        Answer::of(self.command(&self.subject, line).args(verbose))
    }

    #[track_caller]
    fn json(&self, subject: &str, line: &str) -> Value {
        let answer = Answer::of(&mut self.command(subject, &format!("-o json {line}")));
        answer.assert_exit(0, &[]);
        answer.json()
    }

    /// Starts `redlatch land`, and waits until it has printed `progress`.
    fn landing(&self, options: &str, progress: &str) -> Landing {
        let log = self.folder.with_extension("log");
        std::fs::write(&log, "").expect("writable");
        let line = format!("land --verbose --wait 600 {options}");
        let mut landing = Landing(Process::start(&mut self.command(&self.subject, line.trim()), &log));
        landing.wait_for(progress);
        landing
    }

    /// Approves the one intent that waits. Returns what the person has read.
    fn approve(&self) -> String {
        let listed = self.json("operator", "intent list");
        let mut intents = listed["intents"].as_array().expect("a list").iter();
        let intent = intents.find(|it| it["stage"] == "frozen" && it["decided_by"] == "HUMAN").expect("an intent");
        let line = format!("approve {} --yes", intent["intent"].as_str().expect("a digest"));
        let answer = Answer::of(&mut self.command("approver", &line));
        answer.assert_exit(0, &[]);
        answer.out + &answer.err
    }

    fn landed(&self, revision: &str) -> String {
        git(&self.organism.join("repositories/demo.git"), &["rev-parse", revision])
    }
}

/// A running `redlatch land`.
struct Landing(Process);

impl Landing {
    #[track_caller]
    fn wait_for(&mut self, progress: &str) {
        eventually(progress, STEP_TIMEOUT, || {
            let has_ended = self.0.ended().is_some();
            let output = self.0.output();
            assert!(!has_ended || output.contains(progress), "no {progress:?} in {output}");
            output.contains(progress).then_some(())
        });
    }

    #[track_caller]
    fn assert_exit(mut self, code: i32, words: &[&str]) {
        let status = eventually("the landing ends", STEP_TIMEOUT, || self.0.ended());
        Answer { code: status.code(), out: String::new(), err: self.0.output() }.assert_exit(code, words);
    }
}

/// A running `redlatch-runner`.
pub(crate) struct Runner {
    process: Process,
    port: u16,
}

impl Runner {
    /// Starts a runner that can read the folder `signals`. `data` tells two processes of one name apart.
    pub(crate) fn start(organism: &Organism, name: &str, data: &str) -> Runner {
        Runner::start_with(organism, name, data, "")
    }

    /// The same, with another section in its configuration.
    fn start_with(organism: &Organism, name: &str, data: &str, section: &str) -> Runner {
        Runner::start_command(command(&binary("redlatch-runner")), organism, name, data, section)
    }

    fn start_command(mut runner: Command, organism: &Organism, name: &str, data: &str, section: &str) -> Runner {
        let client = organism.organism_folder().join(format!("clients/{name}/client.toml"));
        let text = std::fs::read_to_string(&client).expect("a client");
        let mut config: toml::Table = text.parse().expect("TOML");
        let kept = "genesis policy signing_key nodes sentinel brain tls";
        config.retain(|key, _| kept.split(' ').any(|it| it == key));
        let (file, port) = (client.with_file_name("service.toml"), free_port());
        std::fs::write(&file, config.to_string() + section).expect("writable");
        std::fs::create_dir_all(organism.path("signals")).expect("writable");
        runner.arg("--config").arg(file);
        for setting in [
            format!("data={}", organism.path(data)),
            format!("repositories.demo={}", organism.bare().display()),
            format!("sandbox.toolchains={}", organism.path("signals")),
            format!("listen.diagnostics=127.0.0.1:{port}"),
        ] {
            runner.args(["--set", &setting]);
        }
        let log = organism.organism_folder().join(format!("logs/{data}.log"));
        let mut process = Process::start(&mut runner, &log);
        process.wait_ready("the runner", ([127, 0, 0, 1], port).into());
        Runner { process, port }
    }

    fn page(&self, path: &str) -> Option<(u16, String)> {
        page(([127, 0, 0, 1], self.port).into(), path)
    }

    pub(crate) fn wait_for_metric(&self, line: &str) {
        eventually(line, STEP_TIMEOUT, || self.page("/metrics")?.1.contains(line).then_some(()));
    }
}

/// An organism in which `main` has its first commits, and persons have then decided the check `test`. That check reads
/// no report, so a runner runs a base only after a failure. Files that it never reads may land.
fn checked_organism(what: &str, runners: &[&str]) -> (Organism, Checkout) {
    let organism = Organism::start(what);
    let first = Checkout::new(organism.path("work/main").into(), organism.organism_folder());
    assert_eq!(organism.status()["unchecked_repositories"], json!(["demo"]));
    let status = first.run("status");
    assert!(status.out.contains("any command"), "{status:#?}");
    organism.land(&first.git("rev-parse HEAD"), 60).assert_exit(0, &[]);
    for name in runners {
        first.json("operator", &format!("admit {name} --new runner"));
    }
    organism.propose_and_approve(&[
        "check",
        "test",
        "--command",
        "sh check.sh",
        "--no-report",
        "--exempt=**",
        "--no-try",
    ]);
    assert_eq!(organism.status()["unchecked_repositories"], json!([]));
    let clone = Checkout::of(&organism, "agent");
    (organism, clone)
}

fn leader(organism: &Organism) -> &'static str {
    eventually("a node leads", STEP_TIMEOUT, || {
        let status = organism.status();
        let leader = status["nodes"].as_array()?.iter().find(|it| it["role"] == "leader")?;
        ["n1", "n2", "n3"].into_iter().find(|it| leader["name"] == *it)
    })
}

/// Commits a test that runs until the file `signals/NAME` exists.
fn commit_held_test(organism: &Organism, clone: &Checkout, name: &str) -> String {
    let signal = organism.path(&format!("signals/{name}"));
    clone.commit("held.test", &format!("until [ -e {signal} ]; do sleep 0.1; done\n"))
}

#[test]
fn two_commands_lead_from_a_clone_to_its_first_landing() {
    let folder = StateFolder::new("own-repository");
    let clone = Checkout::new(folder.path().join("project"), folder.path().join("organism"));
    let mut dev = command(&binary("redlatch"));
    dev.current_dir(&clone.folder).args(["dev", "../organism", "--ready-within", "600"]);
    dev.args(["--repo", ".", "--check", "sh check.sh", "--exempt", "**"]);
    let mut dev = Landing(Process::start(&mut dev, &folder.path().join("dev.log")));
    dev.wait_for("`redlatch land`");
    sandbox::nothing_starts_without_a_sandbox(&clone);

    clone.json("gate", "gate check --repo ../organism/repositories/demo.git");

    let commit = clone.commit("second.test", "true\n");
    let landed = Answer::of(&mut clone.command("agent", "land"));
    let landed_line = format!("\nlanded {} on main in ", &commit[..12]);
    landed.assert_exit(0, &["landing commit "]);
    for part in ["check \"test\" passed in ", "\napproved by the verifiers; ", &landed_line] {
        assert!(landed.out.contains(part), "{landed:#?}");
    }
    assert!(landed.err.lines().chain(landed.out.lines()).count() <= 6, "{landed:#?}");
    assert_eq!(clone.landed("main"), commit);

    names::commands_find_the_organism_of_the_clone(&clone);
    names::a_prefix_names_an_intent_and_a_log(&clone);
    a_failure_names_its_test_and_counts_the_tries(&clone);
    a_receipt_for_another_command_does_not_count(&clone);
    persons_decide_a_redefinition_and_a_waiver(&clone);
    blocks::a_block_adds_its_checks_and_shows_their_receipts(&clone);

    clone.git("checkout -q -b topic");
    let commit = clone.commit("topic.test", "true\n");
    clone.run("land --ref topic").assert_exit(0, &["check test: passed"]);
    assert_eq!(clone.landed("topic"), commit);

    names::a_new_agent_finds_the_gated_copy_and_learns_that_it_has_no_grant(&clone);
    names::an_attached_agent_lands_under_its_own_name(&clone);
    names::a_subject_names_its_only_grant(&clone);
    names::attach_and_a_red_name_the_recorded_organism(&clone);

    dev.0.signal(Signal::TERM);
    dev.assert_exit(0, &["stopped"]);
    names::a_command_reports_that_the_organism_is_gone(&clone);
}

#[test]
fn a_killed_dev_leaves_no_service_and_starts_again() {
    let folder = StateFolder::new("killed-dev");
    let start = |log: &str| {
        let mut dev = command(&binary("redlatch"));
        dev.current_dir(folder.path()).args(["dev", "organism", "--ready-within", "600"]).process_group(0);
        let mut dev = Landing(Process::start(&mut dev, &folder.path().join(log)));
        dev.wait_for("ready; ");
        dev
    };
    let mut dev = start("first.log");
    let pid_files = std::fs::read_dir(folder.path().join("organism/run")).expect("a folder").flatten();
    let pid_files = pid_files.filter(|it| it.path().extension().is_some_and(|it| it == "pid"));
    let pids = Vec::from_iter(pid_files.map(|it| std::fs::read_to_string(it.path()).expect("a process id")));
    assert!(pids.len() >= 9, "{pids:?}");
    // Paused, `dev` cannot stop its services when the terminal closes.
    dev.0.signal(Signal::STOP);
    kill_process_group(Pid::from_raw(dev.0.id().cast_signed()).expect("a process id"), Signal::HUP).expect("a group");
    dev.0.kill();
    // A process that has ended keeps its folder until it is collected, but no longer names its program.
    let runs = |pid: &String| std::fs::read(format!("/proc/{}/cmdline", pid.trim())).is_ok_and(|it| !it.is_empty());
    eventually("all services have ended", STEP_TIMEOUT, || (!pids.iter().any(runs)).then_some(()));

    let dev = start("second.log");
    dev.0.signal(Signal::TERM);
    dev.assert_exit(0, &["stopped"]);
}

fn a_failure_names_its_test_and_counts_the_tries(clone: &Checkout) {
    let landed = clone.landed("main");
    clone.commit("broken.test", "printf 'it \\033[31mbroke\\033[2J\\n'; false\n");
    let failed = clone.run("land");
    failed.assert_exit(REFUSED, &["refused: check test has failed", "  | FAILED broken.test", "redlatch check log"]);
    assert!(!failed.err.contains("check_missing"), "{failed:#?}");
    assert!(!failed.err.contains('\x1b') && failed.err.contains("it broke"), "{failed:#?}");
    clone.run("land").assert_exit(REFUSED, &["try 2 of this commit"]);
    assert_eq!(clone.landed("main"), landed);

    let tries = clone.json("approver", "check show")["tries"].clone();
    assert_eq!((&tries[1]["number"], &tries[1]["state"]), (&json!("2"), &json!("failed")));
    let log = clone.json("approver", "check log");
    assert!(log["log"].as_str().expect("text").contains("FAILED broken.test"), "{log}");

    let digest = log["log_digest"].as_str().expect("a digest");
    let (bare, other) = (clone.organism.join("repositories/demo.git"), clone.landed("main:first.test"));
    std::fs::write(bare.join(format!("refs/redlatch/log/{digest}")), other).expect("writable");
    clone.run("check log").assert_exit(1, &["is cut or changed"]);
    clone.git("reset -q --hard HEAD~");
}

fn a_receipt_for_another_command_does_not_count(clone: &Checkout) {
    clone.commit("other.test", "false\n");
    // A check that does not pass has an answer and a failure, in one object.
    let line = "-o json gate attest --repo . --commit HEAD --command false --out ../failed";
    let failed = Answer::of(&mut clone.command("runner", line));
    assert_eq!([&failed.json()["verdict"], &failed.failure()["code"]], ["failed", "error"]);

    clone.json("runner", "gate attest --repo . --commit HEAD --command ls --gate-id test --out ../receipt");
    clone.run("land --evidence ../receipt").assert_exit(REFUSED, &["FAILED other.test"]);
    clone.git("reset -q --hard HEAD~");
}

fn persons_decide_a_redefinition_and_a_waiver(clone: &Checkout) {
    clone.commit("check.sh", &format!("echo begin\n{SCRIPT}"));
    let landing = clone.landing("", "waiting for 1 approval");
    let read = clone.approve();
    assert!(read.contains("0 of 1 tries failed") && read.contains("defin"), "{read}");
    landing.assert_exit(0, &["check test: persons decide: check.sh defines this check and has changed\n"]);

    clone.commit("waived", "");
    clone.run("land --waive lint").assert_exit(2, &["no check named lint"]);
    let landing = clone.landing("--waive test", "waiting for 1 approval");
    let read = clone.approve();
    assert!(read.to_lowercase().contains("waive"), "{read}");
    landing.assert_exit(0, &[]);
}

#[test]
fn eight_agents_land_on_one_branch_at_once_and_a_conflict_names_its_files() {
    let (organism, first) = checked_organism("races", &["second"]);
    let runners = ["runner", "second"].map(|it| Runner::start(&organism, it, it));
    let drills = organism.file("drills", "100 drills");
    let evidence = format!("--dataset {drills} --rollback-plan {drills}");
    let agents = (1..=8).map(|number| {
        let name = format!("agent{number}");
        first.json("operator", &format!("admit {name} --new agent {evidence}"));
        for _ in ["A2", "A3"] {
            let promote = format!("grant promote --replaces {} {evidence}", organism.grant_of(&name).0);
            organism.propose_and_approve(&promote.split(' ').collect::<Vec<_>>());
        }
        let clone = Checkout::of(&organism, &name);
        let commit = clone.commit(&format!("{name}.test"), "true\n");
        std::fs::write(clone.folder.join("first.test"), "not committed").expect("writable");
        (clone, commit)
    });
    let agents: Vec<_> = agents.collect();
    let landings = agents.iter().map(|(clone, _)| clone.landing("--rebase", ""));
    for landing in landings.collect::<Vec<_>>() {
        landing.assert_exit(0, &[]);
    }
    for (clone, commit) in &agents {
        first.landed(&format!("main:{}.test", clone.subject));
        assert_eq!(clone.git("rev-parse HEAD"), *commit);
        assert_eq!(clone.git("diff --name-only"), "first.test");
    }
    for runner in &runners {
        let metrics = runner.page("/metrics").expect("it runs").1;
        assert!(!metrics.contains("redlatch_runner_jobs_total{end=\"passed\"} 0"), "{metrics}");
    }

    first.commit("agent3.test", "true # another content\n");
    first.run("land").assert_exit(REFUSED, &["--rebase"]);
    first.run("land --rebase").assert_exit(REFUSED, &["conflicts with refs/heads/main in agent3.test"]);
}

#[test]
fn a_new_branch_lands_although_the_branch_that_it_has_left_moves() {
    let (organism, clone) = checked_organism("new-branch", &["second"]);
    let _runners = ["runner", "second"].map(|it| Runner::start(&organism, it, it));
    let commit = commit_held_test(&organism, &clone, "a");
    let landing = clone.landing("--ref next", "running on");

    clone.git("reset -q --hard HEAD~1");
    clone.commit("meanwhile.txt", "moves main");
    clone.run("land").assert_exit(0, &[]);
    organism.file("signals/a", "");

    landing.assert_exit(0, &[]);
    assert_eq!(clone.landed("next"), commit);
}

#[test]
fn the_log_of_a_check_stays_readable_after_the_gate_has_archived_it() {
    let (organism, clone) = checked_organism("old-logs", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    let checked = clone.commit("old.test", "echo an old log\n");
    clone.run("land").assert_exit(0, &[]);
    let (bare, blob) = (organism.bare(), clone.landed("main:old.test"));
    for number in 0..100 {
        for kind in ["log", "evidence"] {
            let name = format!("refs/redlatch/{kind}/{number:064}");
            std::fs::write(bare.join(name), &blob).expect("writable");
        }
    }

    let _watch = organism.watch();
    eventually("no log has a ref of its own", STEP_TIMEOUT, || {
        let refs = git(&bare, &["for-each-ref", "refs/redlatch/log/"]);
        refs.is_empty().then_some(())
    });
    eventually("the other refs are packed", STEP_TIMEOUT, || {
        let last = format!("refs/redlatch/evidence/{:064}", 99);
        (!bare.join(last).exists()).then_some(())
    });
    let offered = git(&bare, &["receive-pack", "--advertise-refs", "."]);
    assert!(offered.contains("refs/heads/main") && !offered.contains("refs/redlatch/logs/"), "{offered}");
    clone.commit("new.test", "echo a new log\n");
    clone.run("land").assert_exit(0, &[]);
    let log = |commit: &str| clone.json("agent", &format!("check log --commit {commit}"))["log"].clone();
    assert_eq!(log(&checked), "first.test\nold.test\nan old log\n");
    assert_eq!(log("HEAD"), "first.test\nnew.test\na new log\nold.test\nan old log\n");
}

#[test]
fn a_check_survives_its_runner_and_the_leader_and_ends_with_a_red_or_a_change() {
    let (mut organism, clone) = checked_organism("outages", &["second"]);
    let commit = commit_held_test(&organism, &clone, "a");
    clone.run("land --wait 1").assert_exit(UNAVAILABLE, &["no runner takes the check test", "`ready`", "--waive test"]);
    eventually("a verifier fetches the commit before its check", STEP_TIMEOUT, || {
        let refs = organism.organism_folder().join("verifiers/v1/data/quarantine/sha1.git/refs/redlatch/candidate");
        refs.join(&commit).exists().then_some(())
    });

    let mut landing = clone.landing("", "waiting for a runner: none asks for the check test");
    let mut first = Runner::start(&organism, "runner", "runner");
    landing.wait_for("running on runner");
    let second = Runner::start(&organism, "second", "second");
    first.process.kill();
    landing.wait_for("running on second");
    let leader = leader(&organism);
    organism.kill(leader);
    organism.file("signals/a", "");
    landing.assert_exit(0, &["passed on second"]);
    assert_eq!(clone.landed("main"), commit);
    organism.start_again(leader);

    commit_held_test(&organism, &clone, "b");
    let mut landing = clone.landing("", "running on second");
    let setup = format!("until [ -e {} ]; do sleep 0.1; done", organism.path("signals/setup"));
    organism.propose_and_approve(&["check", "test", "--command", "sh ./check.sh", "--setup", &setup, "--no-try"]);
    second.wait_for_metric("redlatch_runner_jobs_total{end=\"cancelled\"} 1");
    let setup_line = format!("running the setup on second: {setup}");
    landing.wait_for(&setup_line);
    organism.file("signals/setup", "");
    eventually("the command follows the setup", STEP_TIMEOUT, || {
        landing.0.output().rsplit_once(&setup_line)?.1.contains("running on second: sh ./check.sh").then_some(())
    });
    organism.file("signals/b", "");
    landing.assert_exit(0, &["sh ./check.sh"]);

    let commit = clone.landed("main");
    commit_held_test(&organism, &clone, "c");
    let landing = clone.landing("", "running on second");
    clone.json("operator", "red raise --scope repository:demo --reason drill");
    landing.assert_exit(REFUSED, &["red"]);
    second.wait_for_metric("redlatch_runner_jobs_total{end=\"cancelled\"} 2");
    organism.file("signals/c", "");
    clone.run("land").assert_exit(REFUSED, &[]);
    assert_eq!(clone.landed("main"), commit);

    let namesake = Runner::start(&organism, "second", "namesake");
    eventually("a runner notices its namesake", STEP_TIMEOUT, || {
        namesake.process.output().contains("under this runner's name").then_some(())
    });
}

#[test]
fn a_runner_verifies_a_mission_on_what_it_has_landed_last() {
    let (organism, clone) = checked_organism("delivery", &[]);
    let runner = Runner::start(&organism, "runner", "runner");
    let next = |mission: &str, is_reached: &dyn Fn(&Value) -> bool| {
        eventually("the mission goes on", STEP_TIMEOUT, || {
            Some(clone.json("agent", &format!("mission next {mission}"))).filter(is_reached)
        })
    };
    let follow = |step: &str| {
        let shown = next("m1", &|it| it["next"] == step);
        let line = shown["command"].as_str().and_then(|it| it.strip_prefix("redlatch "));
        clone.json("agent", line.expect("a command"));
    };
    let brief =
        "goal = 'a feature'\n[[steps]]\nland = 'main'\n[[steps]]\ncommand = 'ls feature'\n[[steps]]\nland = 'main'\n";
    clone.json("agent", &format!("mission new {}", organism.file("brief.toml", brief)));
    clone.json("approver", "mission confirm m1 --yes");
    clone.commit("feature", "");
    follow("land");
    follow("claim");
    next("m1", &|it| it["next"] == "land");
    clone.git("rm -q feature");
    clone.commit("other", "");
    follow("land");
    let failed = next("m1", &|it| it["failed"].is_string());
    assert!(
        failed["waiting_since"].is_string() && failed["failed"].to_string().contains("redlatch check log"),
        "{failed:#}"
    );
    clone.run("mission close m1").assert_exit(REFUSED, &["not_proven"]);
    follow("claim");
    clone.commit("feature", "");
    follow("land");
    follow("claim");
    next("m1", &|it| it["next"] == "judge");
    clone.json("agent", "mission give-up m1 --reason tired");
    assert_eq!(clone.json("agent", "mission show m1")["state"], "failed");

    let unconfirmed = format!("{brief}[[steps]]\nphase = 'readiness'\ncommand = 'ls'\n");
    clone.json("agent", &format!("mission new {}", organism.file("brief.toml", &unconfirmed)));
    clone.json("agent", "mission claim m2 --commit HEAD");
    runner.wait_for_metric("redlatch_runner_jobs_total{end=\"unreported\"} 1");
    assert!(runner.process.output().contains("no person has confirmed the command"));
    assert_eq!(clone.json("agent", "mission next m2")["next"], "verify");
}

#[test]
fn a_runner_finds_the_repository_of_a_mission_in_the_journal() {
    let organism = Organism::start("added-mission");
    let clone = Checkout::new(organism.path("web").into(), organism.organism_folder());
    let bare = organism.bare().with_file_name("web.git").display().to_string();
    clone.git(&format!("clone -q --bare -c receive.advertisePushOptions=true . {bare}"));
    clone.json("operator", &format!("admit web-gate --new gate --repository web={bare} --for agent --for runner"));
    let _runner = Runner::start(&organism, "runner", "runner");
    let brief = "goal = 'a test'\n[[steps]]\nplace = 'web'\ncommand = 'ls first.test'\n";
    clone.json("agent", &format!("mission new {}", organism.file("brief.toml", brief)));
    clone.json("approver", "mission confirm m1 --yes");
    clone.json("agent", "mission claim m1 --commit HEAD");
    let next = eventually("the runner reports", STEP_TIMEOUT, || {
        Some(clone.json("agent", "mission next m1")).filter(|it| it["next"] != "verify")
    });
    assert_eq!(next["next"], "judge", "{next:#}");
}

/// Longer than a ballot of verifiers without a model.
const THINKING_TIME: Duration = Duration::from_secs(25);

/// A provider that approves everything. It reports the first question, and answers it after a message.
fn slow_provider() -> (String, mpsc::Receiver<()>, mpsc::Sender<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/v1/chat/completions", listener.local_addr().expect("an address"));
    let ((asked, questions), (release, released)) = (mpsc::channel(), mpsc::channel());
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        asked.send(()).expect("a receiver");
        released.recv().expect("a sender");
        let review = json!({"findings": [], "summary": "harmless", "verdict": "approve"}).to_string();
        let body = json!({"choices": [{"message": {"content": review}, "finish_reason": "stop"}]}).to_string();
        write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).expect("sent");
        // Closing a connection with unread bytes would reset it.
        std::io::copy(&mut stream, &mut std::io::sink()).ignore("the client may close the connection first");
    });
    (url, questions, release)
}

#[test]
fn a_ballot_waits_for_a_slow_model_and_does_not_delay_persons() {
    let (mut organism, clone) = checked_organism("model", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    clone.commit("earlier", "");
    let earlier = clone.json("agent", "land")["intent"].as_str().expect("an id").parse().expect("a digest");
    let (url, questions, release) = slow_provider();
    let url = format!("evaluate.model.url={url}");
    let slow = ["evaluate.evaluators=git,evidence,model", "evaluate.model.model=slow", &url];
    // The second verifier rejects at once, so the slow one has the deciding vote.
    for (name, settings) in [("v1", &slow[..]), ("v2", &["evaluate.git.forbidden_paths=judged"])] {
        organism.stop(name);
        organism.spawn_with(name, settings);
        organism.wait_ready(name);
    }
    let agent = Caller::of(&organism, "clients/agent");
    eventually("the leader's probe finds the longer deadline", STEP_TIMEOUT, || {
        let progress = agent.run(agent.only_node(leader(&organism)).progress(earlier, STEP_TIMEOUT));
        progress.ok().filter(|it| it.ballot_ms > 0)
    });
    let commit = clone.commit("judged", "");
    let mut landing = clone.landing("", "check test: passed");
    questions.recv_timeout(STEP_TIMEOUT).expect("the verifier asks");

    let other = Checkout {
        folder: organism.path("work/main").into(),
        organism: organism.organism_folder(),
        subject: "agent".to_owned(),
    };
    other.commit("urgent", "");
    let urgent = other
        .landing(&format!("--ref urgent --waive test --repo {}", organism.bare().display()), "waiting for 1 approval");
    other.approve();
    urgent.assert_exit(0, &[]);

    assert!(questions.recv_timeout(THINKING_TIME).is_err() && landing.0.ended().is_none(), "{}", landing.0.output());
    release.send(()).expect("a receiver");
    landing.assert_exit(0, &[]);
    assert_eq!(clone.landed("main"), commit);
}
