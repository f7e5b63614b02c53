//! The demo's organism: creates it, starts, queries, kills and restarts its processes, and stops them at the end.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, FromArgMatches};
use redlatch_admin::dev::{DevArguments, DevProcess, Processes};
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::{Client, Failure};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::ClusterResponse;
use redlatch_terminal::CommonOptions;
use redlatch_types::PublicKey;
use redlatch_types::event::Event;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::journal::{DemoJournal, EventAt};
use super::repository::text;
use super::timeline::{expect, print_command, print_detail, print_leaf, short};
use super::tool::{DemoTool, RunningCommand};

/// Largest file that a verifier with the stricter rule accepts, in bytes.
pub(super) const STRICT_BYTES: u64 = 100;
/// The deadline that the demo configures for each verifier's evaluators. Normally a ballot continues without the fourth
/// vote if that vote is one second late. With this deadline the ballot waits a minute longer, so the demo shows four
/// votes even on a busy machine.
const EVALUATION_MS: u64 = 80_000;
/// Timeout for starting the processes, creating the quorum's key, and restarting a node.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// Pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for one answer of a node.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The organism, its processes, and a client to query them.
pub(super) struct DemoCluster {
    folder: PathBuf,
    organism: PathBuf,
    pub(super) tool: DemoTool,
    processes: Processes,
    client: Option<Client>,
    group_key: Option<PublicKey>,
}

pub(super) struct LeaderInTerm {
    pub(super) name: String,
    pub(super) term: u64,
}

impl DemoCluster {
    /// Prepares the folders. Starts nothing.
    ///
    /// # Errors
    /// [`Failure`] if the path of this executable is unknown.
    pub(super) fn new(folder: &Path) -> Result<DemoCluster, Failure> {
        // Fail unless the path is valid Unicode. `dir` relies on that.
        text(folder)?;
        let organism = folder.join("organism");
        Ok(DemoCluster {
            folder: folder.to_owned(),
            tool: DemoTool::new(folder)?,
            processes: Processes::new(&organism),
            organism,
            client: None,
            group_key: None,
        })
    }

    /// The demo's folder.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The organism's folder.
    pub(super) fn organism(&self) -> &Path {
        &self.organism
    }

    /// The organism's folder as an argument.
    pub(super) fn dir(&self) -> &str {
        // `new` has checked that the path is Unicode.
        self.organism.to_str().unwrap_or_default()
    }

    /// The client, which acts as the operator.
    ///
    /// # Errors
    /// [`Failure`] before [`DemoCluster::start`].
    pub(super) fn client(&self) -> Result<&Client, Failure> {
        let not_running = || Failure::new(ExitCode::Error, "the organism is not running");
        let client = self.client.as_ref().ok_or_else(not_running)?;
        // Each step gets the full deadline.
        client.restart_deadline();
        Ok(client)
    }

    /// Creates the organism for a work tree, as `redlatch dev` does with these options.
    pub(super) fn create(&self, work: &Path, options: &[&str]) -> Result<(), Failure> {
        let words = [&["dev", self.dir(), "--repo", text(work)?][..], options].concat();
        print_command(&format!("{} &", self.tool.command_line(&words)))?;
        let matches = DevArguments::augment_args(clap::Command::new("dev")).try_get_matches_from(words);
        let arguments = matches.and_then(|matches| DevArguments::from_arg_matches(&matches));
        arguments.map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?.create()
    }

    /// Gives all verifiers more time, and gives the last `strict` verifiers the file-size limit `STRICT_BYTES`.
    pub(super) fn configure_verifiers(&self, strict: u8) -> Result<(), Failure> {
        for number in (1..=4_u8).rev() {
            let path = format!("verifiers/v{number}/verifier.toml");
            let file = self.organism.join(&path);
            let mut rules: Value = config::load(&Sources::none().file(&file))?;
            rules["evaluate"]["deadline_ms"] = EVALUATION_MS.into();
            if number > 4 - strict {
                rules["evaluate"]["git"]["file_bytes_max"] = STRICT_BYTES.into();
                print_detail(&format!("v{number}"), &format!("{path}: file_bytes_max = {STRICT_BYTES}"))?;
            }
            file::replace_file(&file, config::print(&rules)?.as_bytes(), Access::Private)?;
        }
        Ok(())
    }

    /// Starts all processes, and waits for the quorum's key. Expects the usual nine processes (three nodes, four
    /// verifiers, sentinel and actuator), and `services` further ones, such as runners, workers and reviewers.
    ///
    /// # Errors
    /// [`Failure`] if a process does not become ready.
    pub(super) async fn start(&mut self, services: usize) -> Result<(), Failure> {
        self.processes.start()?;
        self.processes.until_ready(READY_TIMEOUT).await?;
        let expected = 9 + services;
        let started = self.processes.all().len();
        expect(started == expected, format!("{expected} processes"), started)?;
        self.processes.all().iter().try_for_each(print_process)?;
        self.client = Some(CommonOptions::of_folder(&self.organism).client("operator")?);
        self.group_key = Some(self.quorum_key().await?);
        Ok(())
    }

    /// Starts the git gate's service, which serves the landing queue.
    pub(super) async fn start_queue(&mut self) -> Result<(), Failure> {
        self.processes.start_gates(&CommonOptions::of_folder(&self.organism), READY_TIMEOUT).await?;
        let gate = self.processes.get("gate");
        print_process(gate.ok_or_else(|| Failure::new(ExitCode::Error, "expected the git gate's service; saw none"))?)
    }

    /// Prints a command of the tool, and starts it on this organism.
    pub(super) fn type_command(&self, command: &[&str]) -> Result<RunningCommand, Failure> {
        let arguments = [&["--dir", self.dir()][..], command].concat();
        print_command(&self.tool.command_line(&arguments))?;
        self.tool.start(&arguments)
    }

    /// Prints and runs a command that must succeed, and parses its JSON answer.
    pub(super) async fn ask<T: DeserializeOwned>(&self, command: &[&str]) -> Result<T, Failure> {
        print_command(&self.tool.command_line(&[&["--dir", self.dir()][..], command].concat()))?;
        let expected_code = 0;
        self.run_for_json(command, expected_code).await
    }

    /// Runs a command with `-o json` and parses its answer.
    ///
    /// # Errors
    /// [`Failure`] if the exit code is not `code`, or if the answer cannot be parsed as `T`.
    pub(super) async fn run_for_json<T: DeserializeOwned>(&self, command: &[&str], code: i32) -> Result<T, Failure> {
        let arguments = [&["--dir", self.dir(), "-o", "json"][..], command].concat();
        let finished = self.tool.run(&arguments).await?.expect_exit_code(code)?;
        serde_json::from_str(&finished.out).map_err(|error| {
            let text = format!("expected a JSON answer from {command:?}; saw {error}");
            Failure::new(ExitCode::Error, text)
        })
    }

    /// Waits until the journal has the key that the four verifiers create together.
    async fn quorum_key(&self) -> Result<PublicKey, Failure> {
        let mut journal = DemoJournal::new(self.client()?.another_connection()?, 0);
        let until = Monotonic::now().plus(READY_TIMEOUT);
        while Monotonic::now() < until {
            if let Some(EventAt { at, event }) = journal.next(POLL_INTERVAL).await?
                && let Event::QuorumKeyActivated { epoch, group_key: key, .. } = event
            {
                let line = format!("key epoch {epoch}, group key {}", short(key));
                print_leaf(at, "QUORUM KEY", &line)?;
                return Ok(key);
            }
        }
        Err(Failure::new(ExitCode::Error, "expected a quorum key in the journal; saw none"))
    }

    /// The group key of the four verifiers, as the journal has it.
    ///
    /// # Errors
    /// [`Failure`] before [`DemoCluster::start`].
    pub(super) fn group_key(&self) -> Result<PublicKey, Failure> {
        let no_key = || Failure::new(ExitCode::Error, "the verifiers have no group key yet");
        self.group_key.ok_or_else(no_key)
    }

    /// The current number of leaves in the journal.
    pub(super) async fn size(&self) -> Result<u64, Failure> {
        Ok(self.client()?.signed_status().await?.record().tree_size)
    }

    /// Names of the nodes.
    ///
    /// # Errors
    /// [`Failure`] before [`DemoCluster::start`].
    pub(super) fn nodes(&self) -> Result<Vec<String>, Failure> {
        let members = self.client()?.nodes.members();
        Ok(members.map(|it| it.name.clone()).collect())
    }

    /// A connection to one node.
    ///
    /// # Errors
    /// [`Failure`] if no node has this name.
    pub(super) fn node(&self, name: &str) -> Result<Nodes, Failure> {
        self.client()?.node(name)
    }

    /// The status of a node, or `None` if it does not answer.
    async fn fetch_status(&self, name: &str) -> Result<Option<ClusterResponse>, Failure> {
        Ok(self.client()?.nodes.cluster(name, NODE_TIMEOUT).await.ok())
    }

    /// Waits for a leader.
    ///
    /// # Errors
    /// [`Failure`] if no node becomes leader in time.
    pub(super) async fn leader(&self) -> Result<LeaderInTerm, Failure> {
        let until = Monotonic::now().plus(READY_TIMEOUT);
        while Monotonic::now() < until {
            for name in self.nodes()? {
                let status = self.fetch_status(&name).await?;
                if let Some(status) = status.filter(|it| it.role == "leader") {
                    return Ok(LeaderInTerm { name, term: status.term });
                }
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Err(Failure::new(ExitCode::Error, "expected a leader; saw none"))
    }

    /// Kills the leader of this term without warning.
    ///
    /// # Errors
    /// [`Failure`] if no process has this name.
    pub(super) async fn kill_leader(&mut self, name: &str, term: u64) -> Result<(), Failure> {
        self.kill(name).await?;
        print_detail(name, &format!("was the leader in term {term}; killed"))
    }

    /// Expects a leader in a later term.
    ///
    /// # Errors
    /// [`Failure`] if no node leads in time, or if the leader's term is not later than `term`.
    pub(super) async fn expect_leader_after(&self, term: u64) -> Result<(), Failure> {
        let LeaderInTerm { name: successor, term: later } = self.leader().await?;
        print_detail(&successor, &format!("is the new leader, in term {later}"))?;
        expect(later > term, format!("a term later than {term}"), later)
    }

    /// Kills a process without warning.
    pub(super) async fn kill(&mut self, name: &str) -> Result<(), Failure> {
        self.processes.kill(name).await?;
        print_command(&format!("kill -9 {name}"))
    }

    /// Starts a killed process again, and waits until it is ready.
    pub(super) async fn restart(&mut self, name: &str) -> Result<(), Failure> {
        self.processes.restart(name, READY_TIMEOUT).await?;
        print_detail(name, "started again with its data, ready")
    }

    /// Waits until every node has at least `size` leaves.
    ///
    /// # Errors
    /// [`Failure`] that names the node that is too slow.
    pub(super) async fn wait_for_leaves(&self, size: u64) -> Result<(), Failure> {
        let until = Monotonic::now().plus(READY_TIMEOUT);
        for name in self.nodes()? {
            loop {
                let leaves = self.fetch_status(&name).await?.map_or(0, |it| it.tree_size);
                if leaves >= size {
                    break;
                }
                let late = Monotonic::now() >= until;
                expect(!late, format!("{size} leaves on {name}"), leaves)?;
                world::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Stops all processes.
    ///
    /// # Errors
    /// [`Failure`] if a node had to be killed.
    pub(super) async fn close(&mut self) -> Result<(), Failure> {
        self.processes.stop().await;
        for name in self.nodes().unwrap_or_default() {
            let was_killed = self.processes.get(&name).is_some_and(|it| it.child.has_ignored_stop());
            expect(!was_killed, format!("{name} to stop when asked"), "that it had to be killed")?;
        }
        Ok(())
    }
}

fn print_process(process: &DevProcess) -> Result<(), Failure> {
    print_detail(&process.name, &format!("process {}, ready", process.child.pid()))
}
