//! A complete development organism of nine processes, with a real git repository behind its gate.
//!
//! ```text
//!   redlatch init --dev ─▶ 3 nodes, 4 verifiers, actuator, sentinel ─▶ /readyz ─▶ quorum key
//!   git init --bare ◀── gate install ◀── land ◀── authors
//! ```
//!
//! An *organism* is one deployment of redlatch. Its folder has the configuration, the keys and the
//! data of all processes. The tests name a process as in `PROCESSES`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use redlatch_link::exit::ExitCode;
use redlatch_types::records::GenesisV1;
use rustix::process::Signal;

use crate::author::{Author, git};
use crate::cluster::{STEP_TIMEOUT, files_below, move_ports};
use crate::home::{self, Home};
use crate::process::{Answer, Process, command, page};
use crate::steps::Failpoints;
use crate::{StateFolder, binary, eventually};

/// Timeout of a landing, in seconds. Longer than any decision takes.
pub const LAND_TIMEOUT_S: u32 = 60;

/// Name, kind and folder of every process. The binary is `redlatch-KIND`.
const PROCESSES: [(&str, &str, &str); 9] = [
    ("n1", "node", "nodes/n1"),
    ("n2", "node", "nodes/n2"),
    ("n3", "node", "nodes/n3"),
    ("v1", "verifier", "verifiers/v1"),
    ("v2", "verifier", "verifiers/v2"),
    ("v3", "verifier", "verifiers/v3"),
    ("v4", "verifier", "verifiers/v4"),
    ("actuator", "actuator", "actuator"),
    ("sentinel", "sentinel", "sentinel"),
];

/// The node that `redlatch node new` creates. Only some tests start it.
const JOINING: (&str, &str, &str) = ("n4", "node", "nodes/n4");

/// Placeholders in an organism that an earlier release left: the folder of the test, and the tool.
const EARLIER_FOLDER: &str = "@FOLDER@";
const EARLIER_TOOL: &str = "@REDLATCH@";

/// How a test takes a process down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Killed by SIGKILL.
    Killed,
    /// Suspended by SIGSTOP, as if it hung.
    Hung,
}

/// An organism, with the processes that currently run.
pub struct Organism {
    running: BTreeMap<&'static str, Process>,
    /// Environment variables with which a process is started.
    variables: BTreeMap<&'static str, BTreeMap<String, String>>,
    /// The author of the branch `main`.
    main: Author,
    /// Whether the processes can wait at failpoints, and the verifiers approve everything.
    has_failpoints: bool,
    /// Must be dropped last.
    folder: StateFolder,
}

/// The running process `redlatch gate watch`. Dropping this value kills it.
pub struct Watch {
    process: Process,
    address: SocketAddr,
}

impl Watch {
    /// Returns the service's metrics page.
    pub fn metrics(&self) -> String {
        let (code, body) = page(self.address, "/metrics").expect("the process must be running");
        assert_eq!(code, 200, "{body}");
        body
    }

    /// Stops the service and waits until it has exited.
    pub fn stop(mut self) {
        self.process.signal(Signal::TERM);
        let status = self.process.wait("the gate's service stops");
        assert_eq!(status.code(), Some(0), "{}", self.process.output());
    }
}

impl Home for Organism {
    fn organism_folder(&self) -> PathBuf {
        self.folder.path().join("organism")
    }
}

impl Organism {
    /// Creates an organism with a gated repository, starts all processes and waits for the quorum
    /// key.
    pub fn start(what: &str) -> Organism {
        let has_failpoints = false;
        let organism = Organism::create(what, has_failpoints);
        organism.create_repository();
        organism
    }

    /// Starts an organism without a repository. Its verifiers approve at once, and every process
    /// can wait at a failpoint: see [`Organism::failpoints`].
    pub fn start_with_failpoints(what: &str) -> Organism {
        let has_failpoints = true;
        Organism::create(what, has_failpoints)
    }

    fn create(what: &str, has_failpoints: bool) -> Organism {
        let folder = StateFolder::new(what);
        let mut organism = Organism {
            running: BTreeMap::new(),
            variables: BTreeMap::new(),
            main: Author::of(folder.path(), "main"),
            has_failpoints,
            folder,
        };
        let mut init = command(&binary("redlatch"));
        init.args(["init", "--dev"]).arg(organism.organism_folder());
        Answer::of(&mut init).assert_exit(0, &["DEVELOPMENT"]);
        move_ports(&organism.organism_folder());
        organism.start_all();
        eventually("a quorum key", STEP_TIMEOUT, || {
            let status = organism.tool(&["-o", "json", "status"]);
            (status.json()["quorum_key_epoch"] == "1").then_some(())
        });
        organism
    }

    /// Starts the organism that an earlier release left in `folder`. [`Organism::path`] finds the
    /// other files there.
    pub fn start_earlier(folder: StateFolder) -> Organism {
        let mut organism = Organism {
            running: BTreeMap::new(),
            variables: BTreeMap::new(),
            main: Author::of(folder.path(), "main"),
            has_failpoints: false,
            folder,
        };
        organism.adopt_paths_and_ports();
        std::fs::create_dir_all(organism.organism_folder().join("logs")).expect("writable");
        organism.start_all();
        organism
    }

    /// Replaces the placeholders for paths in all text files, and all ports.
    fn adopt_paths_and_ports(&self) {
        let folder = self.folder.path().display().to_string();
        let tool = binary("redlatch").display().to_string();
        for path in files_below(&self.organism_folder()) {
            let Ok(text) = std::fs::read_to_string(&path) else {
                continue;
            };
            let new = text.replace(EARLIER_FOLDER, &folder).replace(EARLIER_TOOL, &tool);
            if new != text {
                std::fs::write(&path, new).expect("the folder of this test is writable");
            }
        }
        move_ports(&self.organism_folder());
    }

    /// The path of a file next to the organism's folder.
    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// The organism's folder.
    pub fn organism_folder(&self) -> PathBuf {
        self.folder.path().join("organism")
    }

    /// Creates the gated repository, and the work tree of the branch `main`.
    fn create_repository(&self) {
        let bare = self.bare();
        std::fs::create_dir_all(&bare).expect("the folder of this test is writable");
        git(&bare, &["init", "-q", "--bare", "--template=", "."]);
        self.main.begin();
        let path = bare.display().to_string();
        let installed = self.tool(&["gate", "install", "--repo", &path]);
        assert_eq!(installed.code, Some(0), "{installed:#?}");
    }

    /// Creates an author with a branch and a work tree.
    pub fn author(&self, branch: &str) -> Author {
        let author = Author::of(self.folder.path(), branch);
        author.begin();
        author
    }

    /// Starts every process that does not run, and waits until all are ready.
    pub fn start_all(&mut self) {
        for (name, ..) in PROCESSES {
            if !self.running.contains_key(name) {
                self.spawn(name);
            }
        }
        for (name, ..) in PROCESSES {
            self.wait_ready(name);
        }
    }

    /// The path of the gated repository.
    pub fn bare(&self) -> PathBuf {
        self.organism_folder().join("repositories/demo.git")
    }

    /// Starts the gate's service, and waits until the nodes have answered it.
    pub fn watch(&self) -> Watch {
        let config = self.organism_folder().join("clients/gate/gate.toml");
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(self.organism_folder());
        tool.args(["gate", "watch", "--repo"]).arg(self.bare());
        let log = self.organism_folder().join("logs/gate.log");
        let watch = Watch { process: Process::start(&mut tool, &log), address: home::setting(&config, "diagnostics") };
        eventually("the gate's service is ready", STEP_TIMEOUT, || {
            page(watch.address, "/readyz").filter(|(code, _)| *code == 200)
        });
        watch
    }

    /// Kills all running processes at once.
    pub fn kill_all(&mut self) {
        for process in self.running.values() {
            process.signal(Signal::KILL);
        }
        self.running.clear();
    }

    /// Lets the gate report the outcomes of its claims. Returns how many stay open.
    #[track_caller]
    pub fn reconcile(&self) -> u64 {
        let bare = self.bare().display().to_string();
        let answer = self.tool(&["-o", "json", "gate", "reconcile", "--repo", &bare]);
        assert_eq!(answer.code, Some(0), "{answer:#?}");
        answer.json()["open"].as_u64().expect("a number")
    }

    /// Returns kind and folder of a process.
    fn kind_and_folder(name: &str) -> (&'static str, &'static str) {
        let mut processes = PROCESSES.iter().chain([&JOINING]);
        let process = processes.find(|(it, ..)| *it == name);
        let (_, kind, folder) = process.expect("the organism must have this process");
        (*kind, *folder)
    }

    fn config_of(&self, name: &str) -> PathBuf {
        let (kind, folder) = Organism::kind_and_folder(name);
        self.organism_folder().join(folder).join(format!("{kind}.toml"))
    }

    fn spawn(&mut self, name: &'static str) {
        self.spawn_with(name, &[]);
    }

    /// Starts a process with additional settings, and does not wait for it.
    pub fn spawn_with(&mut self, name: &'static str, settings: &[&str]) {
        let (kind, _) = Organism::kind_and_folder(name);
        let mut process = if self.has_failpoints {
            let failpoints = self.failpoints(name);
            let folder = failpoints.path();
            std::fs::create_dir_all(folder).expect("the folder of this test is writable");
            let mut process = command(&binary("redlatch-failpoints"));
            let kind = if kind == "verifier" { "voter" } else { kind };
            process.arg(folder).arg(kind);
            process
        } else {
            command(&binary(&format!("redlatch-{kind}")))
        };
        process.envs(self.variables.get(name).into_iter().flatten());
        process.arg("--config").arg(self.config_of(name));
        for setting in settings {
            process.args(["--set", setting]);
        }
        let log = self.organism_folder().join("logs").join(format!("{name}.log"));
        self.running.insert(name, Process::start(&mut process, &log));
    }

    /// Sets an environment variable for the next starts of a process. `None` removes it.
    pub fn set_variable(&mut self, process: &'static str, variable: &str, value: Option<&str>) {
        let variables = self.variables.entry(process).or_default();
        match value {
            Some(value) => variables.insert(variable.to_owned(), value.to_owned()),
            None => variables.remove(variable),
        };
    }

    /// Returns the failpoints of a process, if [`Organism::start_with_failpoints`] started it.
    pub fn failpoints(&self, name: &str) -> Failpoints {
        Failpoints::of(self.folder.path().join("steps").join(name))
    }

    /// Suspends every thread of a process, as if it hung. Its connections stay open.
    pub fn suspend(&self, name: &str) {
        let process = &self.running[name];
        process.signal(Signal::STOP);
        eventually("every thread is suspended", STEP_TIMEOUT, || process.is_stopped().then_some(()));
    }

    /// Returns a running process.
    pub fn process(&self, name: &str) -> &Process {
        &self.running[name]
    }

    /// Resumes a suspended process.
    pub fn resume(&self, name: &str) {
        self.running[name].signal(Signal::CONT);
    }

    /// Makes a process fail in this way. [`Organism::bring_back`] ends the failure.
    pub fn take_down(&mut self, name: &str, loss: Loss) {
        match loss {
            Loss::Killed => self.kill(name),
            Loss::Hung => self.suspend(name),
        }
    }

    /// Restarts or resumes a process after [`Organism::take_down`] with the same `loss`.
    pub fn bring_back(&mut self, name: &'static str, loss: Loss) {
        match loss {
            Loss::Killed => self.start_again(name),
            Loss::Hung => self.resume(name),
        }
    }

    /// Returns the unmet conditions on `/readyz`. Empty if the process is ready.
    pub fn unready_reason(&self, name: &str) -> String {
        let address = home::address(&self.config_of(name), "diagnostics");
        match page(address, "/readyz") {
            Some((200, _)) => String::new(),
            Some((_, waits)) => waits,
            None => "the process does not answer".to_owned(),
        }
    }

    /// Kills a process.
    pub fn kill(&mut self, name: &str) {
        self.running.remove(name).expect("the process must be running").kill();
    }

    /// Waits until a process has exited by itself. Returns its exit code and its output.
    pub fn wait_for_exit(&mut self, name: &str) -> (Option<i32>, String) {
        let mut process = self.running.remove(name).expect("the process must be running");
        let status = process.wait(&format!("{name} ends"));
        (status.code(), process.output())
    }

    /// The folder in which a process stores its state.
    pub fn disk(&self, name: &str) -> PathBuf {
        let (_, folder) = Organism::kind_and_folder(name);
        self.organism_folder().join(folder).join("data")
    }

    /// Deletes the stored state of a process that does not run.
    pub fn wipe(&self, name: &str) {
        std::fs::remove_dir_all(self.disk(name)).expect("the folder must exist and be unused");
    }

    /// Waits until a process is ready.
    pub fn wait_ready(&mut self, name: &str) {
        let address = home::address(&self.config_of(name), "diagnostics");
        let process = self.running.get_mut(name).expect("the process must be running");
        eventually(&format!("{name} is ready"), STEP_TIMEOUT, || {
            if let Some(status) = process.ended() {
                panic!("{name} ended ({status}): {}", process.output());
            }
            page(address, "/readyz").filter(|(code, _)| *code == 200)
        });
    }

    /// Returns the metrics page of a running process.
    pub fn metrics(&self, name: &str) -> String {
        let page = page(home::address(&self.config_of(name), "diagnostics"), "/metrics");
        let (code, body) = page.expect("the process must be running");
        assert_eq!(code, 200, "{body}");
        body
    }

    /// Returns the path of a process's configuration.
    pub fn config(&self, name: &str) -> String {
        self.config_of(name).display().to_string()
    }

    /// Returns the value of one metric. `series` is its name with its labels.
    #[track_caller]
    pub fn metric(&self, name: &str, series: &str) -> f64 {
        let metrics = self.metrics(name);
        let mut lines = metrics.lines();
        let value = lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        let value = value.unwrap_or_else(|| panic!("no {series} of {name} in {metrics}"));
        value.parse().expect("a number")
    }

    /// Starts a stopped process again, with the state that it left.
    pub fn start_again(&mut self, name: &'static str) {
        self.spawn(name);
        self.wait_ready(name);
    }

    /// Waits until a running process has exited by itself, with the exit code of an error.
    #[track_caller]
    pub fn wait_for_failure(&mut self, name: &str) {
        let mut process = self.running.remove(name).expect("the process must be running");
        let status = process.wait(&format!("{name} ends"));
        let is_failure = is_failure_code(status.code());
        assert!(is_failure, "{name} ({status}): {}", process.output());
    }

    /// Starts every process again that has ended by itself, as its supervisor would.
    pub fn restart_ended(&mut self) {
        let running = self.running.iter_mut();
        let ended = running.filter_map(|(name, process)| process.ended().map(|_| *name));
        for name in ended.collect::<Vec<_>>() {
            self.spawn(name);
        }
    }

    /// Waits until these processes are ready, with a supervisor for all.
    pub fn supervise_until_ready(&mut self, names: &[&str]) {
        eventually(&format!("{names:?} are ready"), STEP_TIMEOUT, || {
            self.restart_ended();
            let mut names = names.iter();
            names.all(|name| self.unready_reason(name).is_empty()).then_some(())
        });
    }

    /// Lets persons reset what an act of the root has frozen. The act changes the terms of the
    /// processes in `ended`, so they end once.
    #[track_caller]
    pub fn reopen(&mut self, ended: &[&'static str], cause: &str) {
        self.restart_under_new_terms(ended);
        self.reset_all_stops(cause);
    }

    /// Waits until the processes in `ended` have ended, and starts them again. Returns when the stop
    /// path works, and everything is still frozen.
    #[track_caller]
    fn restart_under_new_terms(&mut self, ended: &[&'static str]) {
        for name in ended {
            self.wait_for_failure(name);
        }
        for name in ended.iter().copied() {
            self.spawn(name);
        }
        // While anything is frozen, the verifiers can make no key.
        self.supervise_until_ready(&["actuator", "sentinel"]);
        assert_eq!(self.status()["state"], "stopped", "everything is frozen");
    }

    /// Lets persons reset everything that is frozen, and waits until the organism works again.
    #[track_caller]
    fn reset_all_stops(&mut self, cause: &str) {
        eventually("witnesses have signed the roster", STEP_TIMEOUT, || {
            self.restart_ended();
            let notes = self.tool(&["status"]).err;
            (!notes.contains("unproven roster change")).then_some(())
        });
        self.propose_and_approve(&["reset", "--cause", cause]);
        self.supervise_until_ready(&PROCESSES.map(|(name, ..)| name));
        self.wait_until_green();
    }

    /// Waits until `redlatch status` ends with 0, and returns its answer. One late beat makes it end with 1.
    #[track_caller]
    pub fn wait_until_green(&self) -> Answer {
        eventually("the organism is green", STEP_TIMEOUT, || {
            Some(self.tool(&["status"])).filter(|it| it.code == Some(0))
        })
    }

    /// Stops a process, unless it has ended already.
    pub fn end(&mut self, name: &str) {
        if let Some(mut process) = self.running.remove(name)
            && process.ended().is_none()
        {
            process.signal(Signal::TERM);
            process.wait(&format!("{name} stops"));
        }
    }

    /// Stops a process and waits for its end.
    pub fn stop(&mut self, name: &str) {
        let mut process = self.running.remove(name).expect("the process must be running");
        process.signal(Signal::TERM);
        let status = process.wait(&format!("{name} stops"));
        assert_eq!(status.code(), Some(0), "{name}: {}", process.output());
    }

    /// Runs the command-line tool against this organism.
    pub fn tool(&self, arguments: &[&str]) -> Answer {
        self.main.tool(arguments)
    }

    /// Writes a file next to the organism. Returns its path.
    pub fn file(&self, name: &str, content: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, content).expect("the folder of this test is writable");
        path.display().to_string()
    }

    /// Runs the tool with the credentials of another party and additional environment variables.
    pub fn tool_as(&self, who: &str, settings: &[(&str, &str)], arguments: &[&str]) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.envs(settings.iter().copied());
        tool.arg("--dir").arg(self.organism_folder()).args(["--as", who]);
        Answer::of(tool.args(["-o", "json"]).args(arguments))
    }

    /// Creates a signing key next to the organism. Returns the public key.
    #[track_caller]
    pub fn new_key(&self, name: &str) -> String {
        let created = self.tool(&["-o", "json", "key", "new", "--out", &self.key_file(name)]);
        assert_eq!(created.code, Some(0), "{created:#?}");
        created.json()["public_key"].as_str().expect("a key").to_owned()
    }

    /// Returns the path of a key that [`Organism::new_key`] created.
    pub fn key_file(&self, name: &str) -> String {
        let path = self.folder.path().join(format!("{name}.key"));
        path.display().to_string()
    }

    /// Returns the setting with which the verifier `name` uses the key that
    /// [`Organism::new_key`] created as `NAME-KIND`.
    pub fn key_setting(&self, name: &str, kind: &str) -> String {
        let file = self.key_file(&format!("{name}-{kind}"));
        format!("keys.{kind}={file}")
    }

    /// Returns how often a cause has raised the autonomy epoch, according to this node's metrics.
    pub fn epoch_bumps(&self, node: &str, cause: &str) -> f64 {
        let series = format!("redlatch_autonomy_epoch_bumps_total{{cause=\"{cause}\"}}");
        self.metric(node, &series)
    }

    /// The organism's genesis.
    pub fn genesis(&self) -> GenesisV1 {
        home::genesis(&self.organism_folder())
    }

    /// Returns the public key of a subject in the genesis.
    pub fn public_key(&self, subject: &str) -> String {
        let genesis = self.genesis();
        let mut subjects = genesis.subjects.iter();
        let found = subjects.find(|it| it.subject_id.as_str() == subject);
        found.expect("a subject").public_key.to_string()
    }

    /// Proposes a change as the operator. Returns the intent.
    #[track_caller]
    pub fn propose(&self, arguments: &[&str]) -> String {
        self.run_proposal(&[&["propose"], arguments].concat())
    }

    /// Runs a command that proposes a change. Checks that persons must decide it. Returns the intent.
    #[track_caller]
    fn run_proposal(&self, command: &[&str]) -> String {
        let proposed = self.tool_as("operator", &[], command);
        assert_eq!(proposed.code, Some(0), "{proposed:#?}");
        assert_eq!(proposed.json()["decided_by"], "HUMAN", "{proposed:#?}");
        let intent = proposed.json()["intent"].as_str().map(str::to_owned);
        intent.expect("a digest")
    }

    /// Approves an intent as this person.
    pub fn approve(&self, who: &str, intent: &str) -> Answer {
        self.tool_as(who, &[], &["approve", intent, "--yes"])
    }

    /// Proposes and approves a change, and checks that it is in force.
    #[track_caller]
    pub fn propose_and_approve(&self, arguments: &[&str]) {
        self.approve_command(&[&["propose"], arguments].concat());
    }

    /// Like [`Organism::propose_and_approve`], for a command other than `propose` that also proposes
    /// a change, such as `node join`.
    #[track_caller]
    pub fn approve_command(&self, command: &[&str]) {
        let intent = self.run_proposal(command);
        let approved = self.approve("approver", &intent);
        assert_eq!(approved.code, Some(0), "{approved:#?}");
        assert_eq!(approved.json()["stage"], "in_force");
    }

    /// Waits until an intent is undecided, and returns its digest.
    #[track_caller]
    pub fn waiting_intent(&self) -> String {
        eventually("an intent waits", STEP_TIMEOUT, || {
            let listed = self.tool(&["-o", "json", "intent", "list"]).json();
            let waiting = listed["intents"].as_array()?.iter().find(|it| it["stage"] == "frozen")?;
            waiting["intent"].as_str().map(str::to_owned)
        })
    }

    /// Returns the id and the tier of a subject's first grant.
    #[track_caller]
    pub fn grant_of(&self, subject: &str) -> (String, String) {
        let governance = self.tool(&["-o", "json", "governance"]).json();
        let mut grants = governance["grants"].as_array().expect("a list").iter();
        let grant = grants.find(|it| it["subject"] == subject);
        let grant = grant.expect("the subject must have a grant");
        let field = |name: &str| grant[name].as_str().expect("a text").to_owned();
        (field("grant"), field("tier"))
    }

    /// Raises a subject's grant from A0 to A3. Each promotion raises it by only one tier.
    #[track_caller]
    pub fn promote_step_by_step(&self, subject: &str) {
        let data = self.file("dataset", "100 drills\n");
        for tier in ["A1", "A2", "A3"] {
            let (grant, _) = self.grant_of(subject);
            let promote = ["grant", "promote", "--replaces", &grant, "--dataset", &data];
            self.propose_and_approve(&[&promote[..], &["--rollback-plan", &data]].concat());
            assert_eq!(self.grant_of(subject).1, tier);
        }
    }

    /// Returns the last leaf (event of the journal) of this kind, for example `frozen`.
    pub fn last_leaf(&self, event: &str) -> Option<serde_json::Value> {
        let journal = self.tool(&["-o", "json", "journal", "tail", "--from", "0"]);
        let parse = |line: &str| serde_json::from_str::<serde_json::Value>(line).ok();
        let mut leaves = journal.out.lines().rev().filter_map(parse);
        leaves.find(|leaf| leaf["event"] == event)
    }

    /// Waits until there is a RED, and every RED is latched, carried out and acknowledged.
    pub fn wait_until_stops_end(&self, when: &str) {
        eventually(&format!("{when}: every stop is complete"), STEP_TIMEOUT, || {
            let stops = self.tool(&["-o", "json", "red", "show"]).json();
            let open = stops["outbox"]["open"].as_array()?;
            let latches = stops["latches"].as_array()?;
            let mut acknowledged = latches.iter().map(|it| it["acknowledged_at"].is_string());
            let complete = open.is_empty() && acknowledged.all(|it| it);
            (complete && !latches.is_empty()).then_some(())
        });
    }

    /// Returns the answer of `redlatch status`.
    #[track_caller]
    pub fn status(&self) -> serde_json::Value {
        self.tool(&["-o", "json", "status"]).json()
    }

    /// Changes a process's configuration and restarts the process.
    pub fn reconfigure(&mut self, name: &'static str, change: impl FnOnce(&str) -> String) {
        let file = self.config_of(name);
        let text = std::fs::read_to_string(&file).expect("`redlatch init` creates it");
        self.stop(name);
        std::fs::write(&file, change(&text)).expect("writable");
        self.start_again(name);
    }

    /// Runs the tool as the operator, but with the certificate from another folder of the organism.
    pub fn tool_with_certificate_of(&self, folder: &str, arguments: &[&str]) -> Answer {
        let mut tool = command(&binary("redlatch"));
        let folder = self.organism_folder().join(folder);
        for (key, file) in [("CERTIFICATE", "tls.pem"), ("KEY", "tls.key")] {
            tool.env(format!("REDLATCH_TLS__{key}"), folder.join(file));
        }
        Answer::of(tool.arg("--dir").arg(self.organism_folder()).args(arguments))
    }

    /// Commits one new file on the main branch. Returns the commit's id.
    pub fn commit(&self, name: &str) -> String {
        self.main.commit(name)
    }

    /// Like [`Author::commit_with_message`], on the main branch.
    pub fn commit_with_message(&self, name: &str, message: &str) -> String {
        self.main.commit_with_message(name, message)
    }

    /// Like [`Author::push`], on the main branch.
    pub fn push(&self, commit: &str, intent: &str) -> Answer {
        self.main.push(commit, intent)
    }

    /// Returns the address of a process's listener.
    pub fn address(&self, name: &str, listener: &str) -> SocketAddr {
        home::address(&self.config_of(name), listener)
    }

    /// Like [`Author::land`], on the main branch.
    pub fn land(&self, commit: &str, wait_s: u32) -> Answer {
        self.main.land(commit, wait_s)
    }

    /// Returns the commit of the main branch, or `None` if the branch does not exist.
    pub fn head(&self) -> Option<String> {
        self.main.head()
    }
}

/// Whether the product defines this exit code for an error. A panic has another code, and a signal
/// has none.
fn is_failure_code(code: Option<i32>) -> bool {
    let errors = ExitCode::Error as i32..=ExitCode::Indeterminate as i32;
    code.is_some_and(|code| errors.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_and_a_signal_are_no_failure_codes() {
        let codes = [Some(1), Some(3), Some(5), Some(0), Some(6), Some(101), None];
        let expected = [true, true, true, false, false, false, false];
        assert_eq!(codes.map(is_failure_code), expected);
    }
}
