//! The demo's organism: creates it, starts, queries, kills and restarts its processes, and stops them at the end.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::Running;
use redlatch_client::{Client, Failure};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::ClusterResponse;
use redlatch_terminal::Common;
use redlatch_types::PublicKey;
use redlatch_types::event::Event;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use super::journal;
use super::repository::text;
use super::timeline::{expect, print_detail, print_leaf, short, typed};
use super::tool::Tool;

/// Largest file that a verifier with the stricter rule accepts, in bytes.
pub(super) const STRICT_BYTES: u64 = 100;
/// Timeout for starting the processes, creating the quorum's key, and restarting a node.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for stopping a process.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for one answer of a node.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The organism, its processes, and a client to query them.
pub(super) struct DemoCluster {
    folder: PathBuf,
    organism: PathBuf,
    pub(super) tool: Tool,
    /// The `redlatch dev` process, once started.
    dev: Option<Child>,
    /// Nodes that were restarted after a kill.
    restarted: Vec<Child>,
    /// Process id of every process, by name.
    pids: BTreeMap<String, u32>,
    client: Option<Client>,
    group_key: Option<PublicKey>,
}

impl DemoCluster {
    /// Prepares the folders. Starts nothing.
    ///
    /// # Errors
    /// [`Failure`] if the path of this executable is unknown.
    pub(super) fn new(folder: &Path) -> Result<DemoCluster, Failure> {
        text(folder)?;
        Ok(DemoCluster {
            folder: folder.to_owned(),
            organism: folder.join("organism"),
            tool: Tool::new(folder)?,
            dev: None,
            restarted: Vec::new(),
            pids: BTreeMap::new(),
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
    /// [`Failure`] before [`DemoCluster::open`].
    pub(super) fn client(&self) -> Result<&Client, Failure> {
        let not_running = || Failure::new(ExitCode::Error, "the organism is not running");
        let client = self.client.as_ref().ok_or_else(not_running)?;
        // Each step gets the full deadline.
        client.restart_deadline();
        Ok(client)
    }

    /// Creates the organism, gives the last `strict` verifiers a stricter rule, and starts all processes.
    ///
    /// # Errors
    /// [`Failure`] if a process does not become ready.
    pub(super) async fn open(&mut self, strict: u8) -> Result<(), Failure> {
        let init = ["init", "--dev", self.dir()];
        typed(&self.tool.typed(&init))?;
        self.tool.run_to_success(&init).await?;
        for verifier in (1..=4_u8).rev().take(strict.into()) {
            self.limit_file_size(&format!("v{verifier}"))?;
        }
        self.open_with(&[], 0).await
    }

    /// Runs `redlatch dev` with these options. They start `services` processes besides the usual nine.
    ///
    /// # Errors
    /// [`Failure`] if a process does not become ready.
    pub(super) async fn open_with(&mut self, options: &[&str], services: usize) -> Result<(), Failure> {
        let dev = [&["dev", self.dir()][..], options].concat();
        typed(&format!("{} &", self.tool.typed(&dev)))?;
        self.start(options).await?;
        let expected = 9 + services;
        let started = self.pids.len();
        expect(started == expected, format!("{expected} processes"), started)?;
        let common = Common::of_folder(&self.organism);
        self.client = Some(common.client("operator")?);
        for (name, pid) in &self.pids {
            print_detail(name, &format!("process {pid}, ready"))?;
        }
        self.group_key = Some(self.quorum_key().await?);
        Ok(())
    }

    /// Writes the stricter rule into the configuration file of one verifier.
    fn limit_file_size(&self, verifier: &str) -> Result<(), Failure> {
        let path = format!("verifiers/{verifier}/verifier.toml");
        let file = self.organism.join(&path);
        let mut rules: Value = config::load(&Sources::none().file(&file))?;
        rules["evaluate"]["git"]["file_bytes_max"] = STRICT_BYTES.into();
        file::replace_file(&file, config::print(&rules)?.as_bytes(), Access::Private)?;
        print_detail(verifier, &format!("{path}: file_bytes_max = {STRICT_BYTES}"))
    }

    async fn start(&mut self, options: &[&str]) -> Result<(), Failure> {
        let failed =
            |error: std::io::Error| Failure::new(ExitCode::Error, format!("cannot start redlatch dev: {error}"));
        // `redlatch dev` creates an organism only in an empty folder.
        let log_path =
            if self.organism.exists() { self.organism.join("logs/dev.log") } else { self.folder.join("dev.log") };
        let log = std::fs::File::create(&log_path).map_err(failed)?;
        let mut dev = self
            .tool
            .sibling_command("redlatch")
            .args(["-o", "json", "dev", self.dir()])
            .args(options)
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .map_err(failed)?;
        let out = dev.stdout.take();
        self.dev = Some(dev);
        let mut line = String::new();
        if let Some(out) = out {
            let mut out = BufReader::new(out);
            // The check below reports a missing line.
            let _ = world::timeout(READY_TIMEOUT, out.read_line(&mut line)).await;
        }
        let answer: Running = serde_json::from_str(&line).map_err(|_| {
            let log = file::read_file(&log_path).unwrap_or_default();
            let log_text = String::from_utf8_lossy(&log).into_owned();
            Failure::new(ExitCode::Error, format!("the processes did not become ready:\n{log_text}"))
        })?;
        for process in answer.nodes.into_iter().chain(answer.parties) {
            self.pids.insert(process.name, process.pid);
        }
        Ok(())
    }

    fn log(&self, name: &str) -> std::io::Result<std::fs::File> {
        let path = self.organism.join("logs").join(format!("{name}.log"));
        OpenOptions::new().create(true).append(true).open(path)
    }

    /// Waits until the journal has the key that the four verifiers create together.
    async fn quorum_key(&self) -> Result<PublicKey, Failure> {
        let mut journal = journal::Journal::new(self.client()?.another_connection()?, 0);
        let until = Monotonic::now().plus(READY_TIMEOUT);
        while Monotonic::now() < until {
            if let Some((at, Event::QuorumKeyActivated(epoch, key, ..))) = journal.next(POLL_INTERVAL).await? {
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
    /// [`Failure`] before [`DemoCluster::open`].
    pub(super) fn group_key(&self) -> Result<PublicKey, Failure> {
        let none = || Failure::new(ExitCode::Error, "the verifiers have no group key yet");
        self.group_key.ok_or_else(none)
    }

    /// The current number of leaves in the journal.
    pub(super) async fn size(&self) -> Result<u64, Failure> {
        Ok(self.client()?.signed_status().await?.record().tree_size)
    }

    /// Names of the nodes.
    ///
    /// # Errors
    /// [`Failure`] before [`DemoCluster::open`].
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

    /// Waits for a leader. Returns its name and term.
    ///
    /// # Errors
    /// [`Failure`] if no node becomes leader in time.
    pub(super) async fn leader(&self) -> Result<(String, u64), Failure> {
        let until = Monotonic::now().plus(READY_TIMEOUT);
        while Monotonic::now() < until {
            for name in self.nodes()? {
                let status = self.fetch_status(&name).await?;
                if let Some(status) = status.filter(|it| it.role == "leader") {
                    return Ok((name, status.term));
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
    pub(super) fn kill_leader(&self, name: &str, term: u64) -> Result<(), Failure> {
        let pid = self.pids.get(name).copied();
        let pid = pid.ok_or_else(|| Failure::new(ExitCode::Error, format!("no process is named {name}")))?;
        signal(pid, Signal::KILL)?;
        typed(&format!("kill -9 {name}"))?;
        print_detail(name, &format!("was the leader in term {term}; killed"))
    }

    /// Expects a leader in a later term.
    ///
    /// # Errors
    /// [`Failure`] if there is none.
    pub(super) async fn expect_leader_after(&self, term: u64) -> Result<(), Failure> {
        let (successor, later) = self.leader().await?;
        print_detail(&successor, &format!("is the new leader, in term {later}"))?;
        expect(later > term, format!("a term later than {term}"), later)
    }

    /// Restarts a killed node with its existing data.
    pub(super) fn restart_node(&mut self, node: &str) -> Result<(), Failure> {
        let file = format!("organism/nodes/{node}/node.toml");
        typed(&format!("redlatch-node --config {file} &"))?;
        let failed = |error: std::io::Error| Failure::new(ExitCode::Error, format!("cannot restart {node}: {error}"));
        let log = self.log(node).map_err(failed)?;
        let mut command: Command = self.tool.sibling_command("redlatch-node");
        let child = command
            .args(["--config", &file])
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn()
            .map_err(failed)?;
        self.pids.insert(node.to_owned(), child.id().unwrap_or(0));
        self.restarted.push(child);
        Ok(())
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
    /// [`Failure`] if a process had to be killed.
    pub(super) async fn close(&mut self) -> Result<(), Failure> {
        let started = self.restarted.drain(..).chain(self.dev.take());
        for mut child in started {
            let Some(pid) = child.id() else { continue };
            signal(pid, Signal::TERM)?;
            if world::timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
                // Fails only if the process has just ended.
                let _ = child.kill().await;
                let text = format!("process {pid} did not stop when asked, and was killed");
                return Err(Failure::new(ExitCode::Error, text));
            }
        }
        Ok(())
    }
}

impl Drop for DemoCluster {
    /// Stops the processes if [`DemoCluster::close`] was not called.
    fn drop(&mut self) {
        if let Some(pid) = self.dev.as_ref().and_then(Child::id) {
            // Fails only if the process has just ended.
            let _ = signal(pid, Signal::TERM);
        }
    }
}

/// Sends a signal to a process that this demo started.
///
/// # Errors
/// [`Failure`] if the process does not exist.
pub(super) fn signal(pid: u32, signal: Signal) -> Result<(), Failure> {
    let target = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let sent = target.map(|target| kill_process(target, signal));
    match sent {
        Some(Ok(())) => Ok(()),
        _ => {
            let text = format!("process {pid} has already ended");
            Err(Failure::new(ExitCode::Error, text))
        }
    }
}
