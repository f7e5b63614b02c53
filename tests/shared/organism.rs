//! A complete development organism of nine processes, with a real git repository behind its gate.
//!
//! ```text
//!   redlatch init --dev ─▶ 3 nodes, 4 verifiers, actuator, sentinel ─▶ /readyz ─▶ quorum key
//!   git init --bare ◀── gate install ◀── land ◀── authors
//! ```
//!
//! An *organism* is one deployment of redlatch. Its folder has the configuration, the keys and the
//! data of all processes. The tests name a process as in `PROCESSES`.

use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use crate::author::{Author, git};
use crate::home::{self, Home};
use crate::launcher::Launcher;
use crate::process::{Answer, Process, STEP_TIMEOUT, command, metrics};
use crate::{binary, eventually};

pub use crate::launcher::Loss;

/// Timeout of a landing, in seconds. Longer than any decision takes.
pub const LAND_TIMEOUT_S: u32 = 60;

const PROCESSES: [&str; 9] = ["n1", "n2", "n3", "v1", "v2", "v3", "v4", "actuator", "sentinel"];

/// An organism with all nine processes. Its [`Launcher`] starts and stops them.
pub struct Organism {
    launcher: Launcher,
    /// The author of the branch `main`.
    main: Author,
}

/// The running process `redlatch gate watch`. Dropping this value kills it.
pub struct Watch {
    process: Process,
    address: SocketAddr,
}

impl Watch {
    /// Returns the service's metrics page.
    pub fn metrics(&self) -> String {
        metrics(self.address)
    }

    /// Stops the service and waits until it has exited.
    pub fn stop(mut self) {
        self.process.stop("the gate's service");
    }
}

impl Deref for Organism {
    type Target = Launcher;

    fn deref(&self) -> &Launcher {
        &self.launcher
    }
}

impl DerefMut for Organism {
    fn deref_mut(&mut self) -> &mut Launcher {
        &mut self.launcher
    }
}

impl Home for Organism {
    fn organism_folder(&self) -> PathBuf {
        self.launcher.organism_folder()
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
    /// can wait at a failpoint: see [`Launcher::failpoints`].
    pub fn start_with_failpoints(what: &str) -> Organism {
        let has_failpoints = true;
        Organism::create(what, has_failpoints)
    }

    fn create(what: &str, has_failpoints: bool) -> Organism {
        let organism = Organism::launch(Launcher::create(what, &PROCESSES, has_failpoints));
        eventually("a quorum key", STEP_TIMEOUT, || (organism.status()["quorum_key_epoch"] == "1").then_some(()));
        organism
    }

    fn launch(mut launcher: Launcher) -> Organism {
        launcher.start_all();
        Organism { main: Author::of(launcher.folder().path(), "main"), launcher }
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
        let author = Author::of(self.folder().path(), branch);
        author.begin();
        author
    }

    /// The path of the gated repository.
    pub fn bare(&self) -> PathBuf {
        self.organism_folder().join("repositories/demo.git")
    }

    /// Starts the gate's service, and waits until the nodes have answered it.
    pub fn watch(&self) -> Watch {
        let mut watch = self.watch_unready();
        watch.process.wait_ready("the gate's service", watch.address);
        watch
    }

    /// Starts the gate's service, and does not wait for it.
    pub fn watch_unready(&self) -> Watch {
        let config = self.organism_folder().join("clients/gate/gate.toml");
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(self.organism_folder());
        tool.args(["gate", "watch", "--repo"]).arg(self.bare());
        let log = self.organism_folder().join("logs/gate.log");
        Watch { process: Process::start(&mut tool, &log), address: home::setting(&config, "diagnostics") }
    }

    /// Lets the gate report the outcomes of its claims. Returns how many stay open.
    #[track_caller]
    pub fn reconcile(&self) -> u64 {
        let bare = self.bare().display().to_string();
        let answer = self.tool(&["-o", "json", "gate", "reconcile", "--repo", &bare]);
        assert_eq!(answer.code, Some(0), "{answer:#?}");
        answer.json()["open"].as_u64().expect("a number")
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
        for name in ended {
            self.spawn_with(name, &[]);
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
        self.supervise_until_ready(&PROCESSES);
        self.wait_until_green();
    }

    /// Waits until `redlatch status` ends with 0, and returns its answer. One late beat makes it end with 1.
    #[track_caller]
    pub fn wait_until_green(&self) -> Answer {
        eventually("the organism is green", STEP_TIMEOUT, || {
            Some(self.tool(&["status"])).filter(|it| it.code == Some(0))
        })
    }

    /// Runs the command-line tool against this organism.
    pub fn tool(&self, arguments: &[&str]) -> Answer {
        self.main.tool(arguments)
    }

    /// Runs the tool with the credentials of another party and additional environment variables.
    pub fn tool_as(&self, who: &str, settings: &[(&str, &str)], arguments: &[&str]) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.envs(settings.iter().copied());
        tool.arg("--dir").arg(self.organism_folder()).args(["--as", who]);
        Answer::of(tool.args(["-o", "json"]).args(arguments))
    }

    /// Orders the rollback of an intent, and returns when the sentinel has the RED. The process waits for the outcome.
    #[track_caller]
    pub fn order_rollback(&self, intent: &str) -> Process {
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(self.organism_folder()).args(["--deadline", "600", "red", "raise", "--scope", intent]);
        tool.args(["--verb", "rollback", "--reason", "it leaks"]);
        let order = Process::start(&mut tool, Path::new(&self.path(&format!("rollback-{intent}.log"))));
        eventually("the sentinel has the RED", STEP_TIMEOUT, || order.output().contains(", stored").then_some(()));
        order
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
        self.path(&format!("{name}.key"))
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

    /// Like [`Author::land`], on the main branch.
    pub fn land(&self, commit: &str, wait_s: u32) -> Answer {
        self.main.land(commit, wait_s)
    }

    /// Returns the commit of the main branch, or `None` if the branch does not exist.
    pub fn head(&self) -> Option<String> {
        self.main.head()
    }
}
