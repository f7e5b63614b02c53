//! Tests that everything the earlier releases offered still works: their commands and flags, their
//! configuration files, and the data that they left.
//!
//! `tests/released` holds what the first release wrote: an organism after `redlatch demo`, with the
//! receipts of an auditor, its sample configurations, and a list of its commands.
//! `tests/released/7760cd70` has the same of the second release: an organism after `redlatch demo
//! --mission` and `mission export`, with its backup, and the backup and configurations of a
//! production organism. `tests/released/18f018a7` has the same of the third release: an organism
//! with all services, and the members of its JSON answers. So has `tests/released/7d751239` of the
//! fourth release, but it lists only the commands, flags and keys that the others lack. Never change
//! these files: they show what users have.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::hosts::{Link, Machine, Network};
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::{StateFolder, binary, eventually, repository};
use redlatch_types::limits::LATEST_LEVEL;
use rustix::process::Signal;
use serde_json::{Value, json};

/// The folder of each release in `tests/released`.
const RELEASES: [&str; 4] = [".", "7760cd70", "18f018a7", "7d751239"];
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const PARTIES: [&str; 6] = ["v1", "v2", "v3", "v4", "actuator", "sentinel"];
/// The clock of the third release's organism: 2026-12-29, an hour after it was saved. Its grants and
/// admissions end a year later.
const THIRD_RELEASE_TIME: i64 = 1_798_552_800;
/// The clock of the fourth release's organism: 2027-01-01, an hour after it was saved. Its waiting
/// request ends a week later.
const FOURTH_RELEASE_TIME: i64 = 1_798_795_020;

fn released(name: &str) -> PathBuf {
    repository().join("tests/released").join(name)
}

fn released_text(name: &str) -> String {
    std::fs::read_to_string(released(name)).expect("the file is part of the repository")
}

/// Unpacks an archive into a new folder.
fn unpack(archive: &str) -> StateFolder {
    let folder = StateFolder::new("released");
    let mut tar = command(Path::new("tar"));
    tar.arg("-xf").arg(released(archive));
    Answer::of(tar.arg("-C").arg(folder.path())).assert_exit(0, &[]);
    folder
}

/// Whether `now` contains everything of `earlier`. It may have additional members, and `null` in
/// `earlier` accepts any value.
fn contains(now: &Value, earlier: &Value) -> bool {
    match (now, earlier) {
        (_, Value::Null) => true,
        (Value::Object(now), Value::Object(earlier)) => {
            earlier.iter().all(|(name, value)| now.get(name).is_some_and(|now| contains(now, value)))
        }
        (Value::Array(now), Value::Array(earlier)) => {
            let mut pairs = now.iter().zip(earlier);
            now.len() == earlier.len() && pairs.all(|(now, earlier)| contains(now, earlier))
        }
        _ => now == earlier,
    }
}

#[track_caller]
fn assert_contains(now: &str, earlier: &str) {
    let parse = |text: &str| serde_json::from_str(text).expect("JSON");
    let (now, earlier): (Value, Value) = (parse(now), parse(earlier));
    assert!(contains(&now, &earlier), "{now:#} lacks a part of {earlier:#}");
}

#[track_caller]
fn assert_journal_begins_with(journal: &str, file: &str) {
    let earlier = released_text(file);
    assert!(journal.lines().count() >= earlier.lines().count());
    for (now, earlier) in journal.lines().zip(earlier.lines()) {
        assert_contains(now, earlier);
    }
}

#[test]
fn accepts_every_command_and_flag() {
    let lists = RELEASES.map(|release| released_text(&format!("{release}/commands.txt")));
    let lines = lists.iter().flat_map(|list| list.lines());
    for line in lines.filter(|line| !line.starts_with('#')) {
        let mut words = line.split_whitespace().map(|word| word.replace('~', " "));
        let tool = words.next().expect("a program");
        // `--help` is last, so the arguments before it are checked and nothing is done.
        let answer = Answer::of(command(&binary(&tool)).args(words).arg("--help"));
        assert_eq!(answer.code, Some(0), "{line}: {answer:#?}");
    }
}

#[track_caller]
fn assert_accepts_configuration(process: &str, config: &Path) {
    let mut print = command(&binary(&format!("redlatch-{process}")));
    print.args((process == "brain").then_some("serve"));
    let answer = Answer::of(print.arg("--config").arg(config).args(["config", "print"]));
    assert_eq!(answer.code, Some(0), "{}: {answer:#?}", config.display());
}

#[test]
fn accepts_every_configuration_key() {
    let processes = ["actuator", "node", "verifier", "sentinel", "runner", "brain"];
    for (release, processes) in RELEASES.iter().zip([&processes[..4], &processes[..4], &processes, &processes[1..]]) {
        for process in processes {
            assert_accepts_configuration(process, &released(&format!("{release}/{process}.toml")));
        }
    }
    // The tool has no `config print`. It reads the genesis only after it has accepted every key.
    for (party, words) in [("client", "status"), ("gate", "gate check --repo .")] {
        for release in ["7760cd70", "18f018a7"] {
            let config = released(&format!("{release}/{party}.toml"));
            let mut tool = command(&binary("redlatch"));
            let answer = Answer::of(tool.arg("--config").arg(config).args(words.split(' ')));
            answer.assert_exit(2, &["/nonexistent/genesis.cbor"]);
        }
    }
}

#[test]
fn continues_an_organism_that_the_first_release_left() {
    let organism = Organism::start_earlier(unpack("organism.tar.gz"));
    let status = organism.tool(&["-o", "json", "status"]);
    assert_eq!(status.code, Some(2), "{status:#?}");
    assert_contains(&status.out, &released_text("status.json"));

    let journal = organism.tool(&["-o", "json", "journal", "tail", "--from", "0"]);
    assert_journal_begins_with(&journal.out, "journal.jsonl");

    let policy = organism.path("auditor/trust-policy.txt");
    let verify = |receipt: &str| {
        let receipt = organism.path(&format!("auditor/{receipt}.tlog-proof"));
        organism.tool(&["receipt", "verify", &receipt, "--policy", &policy])
    };
    for receipt in ["commit", "latch", "stop"] {
        assert_eq!(verify(receipt).code, Some(0), "{receipt}");
    }
    assert_ne!(verify("altered").code, Some(0));

    // The stop of the demo still stands. A person can reset it, and then a landing passes.
    organism.propose_and_approve(&["reset", "--cause", "the demo is over"]);
    eventually("the organism is green again", STEP_TIMEOUT, || (organism.status()["state"] == "green").then_some(()));
    organism.promote_step_by_step("agent");
    let later = organism.author("later");
    let landed = later.land(&later.commit("first"), LAND_TIMEOUT_S);
    assert_eq!(landed.code, Some(0), "{landed:#?}");
}

/// Runs the tool as this party. It must succeed. Returns its JSON.
#[track_caller]
fn ask(organism: &Organism, who: &str, arguments: &[&str]) -> Value {
    let answer = organism.tool_as(who, &[], arguments);
    assert_eq!(answer.code, Some(0), "{arguments:?}: {answer:#?}");
    answer.json()
}

/// Checks a backup from its files alone. Returns the answer of `snapshot verify`.
#[track_caller]
fn verify_backup(backup: &Path) -> Value {
    let mut tool = command(&binary("redlatch"));
    let answer = Answer::of(tool.args(["-o", "json", "snapshot", "verify"]).arg(backup));
    answer.assert_exit(0, &[]);
    answer.json()
}

/// The release left mission m1 complete and exported, m2 with the slot, and a backup of all that.
#[test]
fn continues_the_missions_and_restores_the_backup_of_the_second_release() {
    let folder = unpack("7760cd70/missions.tar.gz");
    assert_eq!(verify_backup(&folder.path().join("backup"))["leaves"], "84");
    let mut organism = Organism::start_earlier(folder);
    eventually("the organism is green", STEP_TIMEOUT, || (organism.status()["state"] == "green").then_some(()));
    let status = organism.status().to_string();
    assert_contains(&status, &released_text("7760cd70/status.json"));
    assert_shows_first_mission(&organism);

    finish_second_mission(&organism);
    let export = ["mission", "export", "--out", &organism.path("records")];
    assert_eq!(ask(&organism, "operator", &export)["missions"], json!(["m2"]));

    organism.kill_all();
    for node in NODES {
        organism.wipe(node);
    }
    let restored = organism.tool(&["restore", &organism.path("backup"), "--yes"]);
    restored.assert_exit(0, &[]);
    for name in NODES.into_iter().chain(PARTIES) {
        organism.spawn_with(name, &[]);
    }
    eventually("the new history is witnessed", STEP_TIMEOUT, || {
        organism.restart_ended();
        let shown = organism.tool_as("agent", &[], &["mission", "show", "m1"]);
        (shown.code == Some(0)).then_some(())
    });
    assert_shows_first_mission(&organism);
}

#[track_caller]
fn assert_shows_first_mission(organism: &Organism) {
    let shown = ask(organism, "agent", &["mission", "show", "m1"]);
    let earlier = std::fs::read_to_string(organism.path("m1.json")).expect("it is in the archive");
    assert_contains(&shown.to_string(), &earlier);
}

/// Mission m2 needs a command that passes, and the acceptance by a person.
fn finish_second_mission(organism: &Organism) {
    let act_when = |next: &str, who: &str, arguments: &[&str]| {
        eventually(&format!("m2 waits for {next}"), STEP_TIMEOUT, || {
            let shown = organism.tool_as("agent", &[], &["mission", "next", "m2"]);
            (shown.code == Some(0) && shown.json()["next"] == next).then_some(())
        });
        ask(organism, who, &[&["mission"], arguments].concat());
    };
    let commit = organism.head().expect("m1 has landed commits");
    let (work, log) = (organism.path("work"), organism.path("m2.log"));
    act_when("claim", "agent", &["claim", "m2", "--commit", &commit]);
    let verify = ["verify", "m2", "--repo", &work, "--commit", &commit, "--log", &log];
    act_when("verify", "runner", &verify);
    act_when("judge", "deputy", &["answer", "m2", "--yes"]);
    act_when("complete", "agent", &["close", "m2"]);
    let shown = ask(organism, "agent", &["mission", "show", "m2"]);
    assert_eq!(shown["state"], "complete");
}

/// The journal has a replaced node, three REDs with resets, two acts of the root, a revoked agent
/// and passkeys. `founding::upgrade` starts its processes.
#[test]
fn reads_the_production_organism_of_the_second_release() {
    let folder = unpack("7760cd70/production.tar.gz");
    let verified = verify_backup(&folder.path().join("backup"));
    assert_eq!(verified["leaves"], "1444");
    let hosts = folder.path().join("hosts");
    let processes = [("n4", "node"), ("v1", "verifier"), ("sentinel", "sentinel"), ("actuator", "actuator")];
    for (host, process) in processes {
        assert_accepts_configuration(process, &hosts.join(format!("{host}/etc/{process}.toml")));
    }
}

/// A running `redlatch dev`. It is asked to stop, because only then it stops its processes.
struct Dev(Process);

impl Drop for Dev {
    fn drop(&mut self) {
        self.0.signal(Signal::TERM);
        self.0.wait("redlatch dev stops");
    }
}

/// The path of each member in a JSON value, such as `.nodes[].name`.
fn members(value: &Value, path: &str, found: &mut BTreeSet<String>) {
    found.insert(path.to_owned());
    for (name, member) in value.as_object().into_iter().flatten() {
        members(member, &format!("{path}.{name}"), found);
    }
    for item in value.as_array().into_iter().flatten() {
        members(item, &format!("{path}[]"), found);
    }
}

/// The development organism of a release, with its clone `app` and its `backup`.
struct SavedOrganism {
    release: &'static str,
    laptop: Machine,
    /// In a network of its own, the organism keeps its ports. Must be dropped last.
    _network: Network,
}

impl SavedOrganism {
    /// Unpacks the organism on a machine whose clock shows `time`.
    fn unpack(release: &'static str, time: i64) -> SavedOrganism {
        let mut network = Network::of(&[]);
        network.set_clocks(time);
        let laptop = network.machine("laptop", Link::People);
        let archive = released(&format!("{release}/organism.tar.xz"));
        laptop.done(&format!("tar --strip-components 1 --no-same-owner -xf {}", archive.display()));
        // Hooks, configurations and the link to the actions name the folder in which the release made them.
        laptop.done(&format!(
            "old=/tmp/redlatch-{release} && grep -rlI --exclude-dir data $old . | xargs sed -i \"s|$old|$HOME|\" \
             && link=organism/clients/effector/actions && ln -sfn ~/$(basename $(readlink $link)) $link"
        ));
        SavedOrganism { release, laptop, _network: network }
    }

    /// Runs the tool in the clone.
    fn run(&self, line: &str) -> Answer {
        self.laptop.run(&format!("cd app && redlatch --dir ../organism -o json {line}"))
    }

    /// Runs the tool in the clone. It must succeed. Returns its JSON.
    #[track_caller]
    fn ask(&self, line: &str) -> Value {
        let answer = self.run(line);
        assert_eq!(answer.code, Some(0), "{line}: {answer:#?}");
        answer.json()
    }

    /// Repeats a command until a member of its answer has the value.
    fn wait_for(&self, line: &str, member: &str, value: &str) {
        eventually(&format!("{line} shows {value}"), STEP_TIMEOUT, || (self.ask(line)[member] == value).then_some(()));
    }

    fn spawn(&self, log: &str) -> Dev {
        Dev(self.laptop.start("redlatch -o json dev organism --ready-within 600", log))
    }

    /// Starts the organism, and checks that all services run and that the journal is unchanged.
    fn start(&self) -> Dev {
        let dev = self.spawn("dev.log");
        eventually("the organism is ready and green", STEP_TIMEOUT, || {
            (dev.0.output().contains(r#""ready":true"#) && self.run("status").code == Some(0)).then_some(())
        });
        assert_eq!(self.laptop.done("kill -0 $(cat organism/run/*.pid) && ls organism/run/*.pid | wc -l"), "15");
        self.assert_history();
        dev
    }

    /// Stops the organism, deletes the nodes' stores, and starts it from the release's backup.
    fn restore(&self, dev: Dev) -> Dev {
        drop(dev);
        self.laptop.done("rm -r organism/nodes/*/data");
        self.ask("restore ../backup --yes");
        let dev = self.spawn("restored.log");
        eventually("the new history is witnessed", STEP_TIMEOUT, || {
            (self.run("mission show m1").code == Some(0)).then_some(())
        });
        self.assert_history();
        dev
    }

    fn assert_history(&self) {
        assert_journal_begins_with(&self.run("journal tail --from 0").out, &format!("{}/journal.jsonl", self.release));
        assert_eq!(self.ask("mission show m1")["state"], "complete");
    }

    /// Commits a change with the subject "news" on the head of the branch.
    fn commit_news(&self) {
        self.laptop.done(
            "cd app && git fetch -q ../organism/repositories/demo.git main && git reset -q --hard FETCH_HEAD \
             && echo good news >> value && git -c user.name=agent -c user.email=agent@example.com commit -qam news",
        );
    }

    /// Checks that the clone's commit has passed the check `test`, and that the branch ends with these subjects.
    fn assert_has_landed(&self, subjects: &[&str]) {
        let check = self.ask("check show");
        assert_eq!([&check["tries"][0]["check"], &check["tries"][0]["state"]], ["test", "passed"]);
        let log = self.laptop.done("git -C organism/repositories/demo.git log --reverse --format=%s main");
        assert!(Vec::from_iter(log.lines()).ends_with(subjects), "{log}");
    }

    /// Runs the commands of `answers.txt` in their order. Each must succeed, and print the members that the release printed.
    fn assert_answers_have_their_members(&self) {
        let answers = released_text(&format!("{}/answers.txt", self.release));
        for line in answers.lines().filter(|it| !it.starts_with('#')) {
            let (line, earlier) = line.split_once(" => ").expect("a command and its members");
            let (answer, mut found) = (self.ask(line), BTreeSet::new());
            members(&answer, "", &mut found);
            let missing = Vec::from_iter(earlier.split(' ').filter(|it| !found.contains(*it)));
            assert!(missing.is_empty(), "{line} lacks {missing:?}: {answer:#}");
        }
    }

    /// A backup verifies only if every leaf, old or new, is decided again with the same result.
    fn assert_new_backup_verifies(&self) {
        self.ask("snapshot save ../upgraded");
        self.ask("snapshot verify ../upgraded");
    }
}

/// The organism has a runner, a worker, a reviewer, an effector and a brain. Its journal has the complete mission m1, the
/// proposed mission m2, a call, a failed check, and a RED with its reset and restoration.
#[test]
fn continues_upgrades_and_restores_the_organism_of_the_third_release() {
    let saved = SavedOrganism::unpack("18f018a7", THIRD_RELEASE_TIME);
    let assert_first_mission =
        || assert_contains(&saved.ask("mission show m1").to_string(), &saved.laptop.done("cat m1.json"));
    assert_eq!(saved.ask("snapshot verify ../backup")["leaves"], "170");
    saved.laptop.done("redlatch receipt verify landing.tlog-proof --policy trust-policy.txt");

    let dev = saved.start();
    assert_first_mission();
    assert!(saved.ask("brain recall").to_string().contains("The upstream throttles bursts"));
    assert_eq!(saved.ask("status")["feature_level"], "9");
    saved.commit_news();
    saved.assert_answers_have_their_members();
    saved.assert_has_landed(&["news"]);

    assert_eq!(saved.ask("raise-level")["feature_level"], LATEST_LEVEL.to_string());
    saved.ask("mission confirm m2 --yes");
    saved.wait_for("mission next m2", "next", "judge");
    saved.ask("mission answer m2 --yes");
    saved.wait_for("mission show m2", "state", "complete");
    saved.assert_new_backup_verifies();

    let _dev = saved.restore(dev);
    assert_first_mission();
}

/// The organism has the same services, and its check has a setup. Its journal has the complete mission m1, a failed check,
/// a RED on everything with its reset and restoration, and a landing request that waits for persons.
#[test]
fn continues_upgrades_and_restores_the_organism_of_the_fourth_release() {
    let saved = SavedOrganism::unpack("7d751239", FOURTH_RELEASE_TIME);
    assert_eq!(saved.ask("snapshot verify ../backup")["leaves"], "159");
    saved.laptop.done("redlatch receipt verify marker-1.tlog-proof --policy trust-policy.txt");

    let dev = saved.start();
    assert_eq!(saved.ask("status")["feature_level"], "10");
    assert_eq!(saved.ask("queue show c0a96695680e")["state"], "persons");
    saved.commit_news();
    // The last two commands are `land --rebase`, which overtakes the request, and one approval of the request.
    saved.assert_answers_have_their_members();
    saved.wait_for("queue show c0a96695680e", "state", "landed");
    saved.assert_has_landed(&["news", "Rename a test"]);

    // Another request stays open while the level rises, and its review from level 10 still counts.
    saved.commit_news();
    saved.laptop.done(
        "cd app && sed -i 's/def test_/def test_also_/' test_value.py \
         && git -c user.name=agent -c user.email=agent@example.com commit -qam again",
    );
    let show = format!("queue show {}", saved.ask("land --rebase --detach")["request"].as_str().expect("an id"));
    saved.wait_for(&show, "state", "persons");
    let approve = format!("approve {} --yes", saved.ask(&show)["intent"].as_str().expect("a digest"));
    assert_eq!(saved.ask("raise-level")["feature_level"], LATEST_LEVEL.to_string());
    saved.ask(&approve);
    saved.wait_for(&show, "state", "landed");
    saved.assert_has_landed(&["Rename a test", "news", "again"]);
    saved.assert_new_backup_verifies();
    saved.restore(dev);
}

#[test]
fn the_own_release_brief_has_every_gate_and_the_script_has_their_commands() {
    let script = std::fs::read_to_string(repository().join("deploy/release/gate.sh")).expect("readable");
    let brief = repository().join("deploy/release/brief.toml");
    let gates = redlatch_client::release::gates_of(&brief).expect("a valid brief");
    let mut names = Vec::from_iter(gates.iter().filter_map(|it| it.name.as_str().split('-').next()));
    names.dedup();
    assert_eq!(names.join(" "), "g0 g1 g2 g3 g4 g5 g6 g7 g8 g9 rehearsal");
    for command in gates.iter().filter_map(|it| it.command_optional.as_ref()) {
        let function = command.as_str().split(' ').nth(1).expect("an argument");
        assert!(script.contains(&format!("gate_{function}()")), "{command}");
    }
}
