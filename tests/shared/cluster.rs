//! A development organism whose nodes run as separate processes, so that a test can kill each of
//! them.
//!
//! ```text
//!   redlatch init --dev ─▶ folder ─▶ redlatch-node n1, n2, n3 ─▶ /readyz ─▶ the test ─▶ all killed in drop
//! ```
//!
//! Every port stays [reserved](free_port) until the test ends. So a restarted node finds its own port free, even while
//! other tests run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use redlatch_types::records::GenesisV1;
use rustix::process::Signal;
use serde_json::Value;
use tokio::net::TcpSocket;

use crate::home::{self, Home};
use crate::process::{Answer, Process, command, page};
use crate::{StateFolder, binary, eventually};

/// Timeout for a start, an election or a restart on a busy machine.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(90);

const LOOPBACK: &str = "127.0.0.1:";

thread_local! {
    /// The sockets that reserve the ports of this test.
    static RESERVED: RefCell<Vec<TcpSocket>> = RefCell::default();
}

/// An organism, with the nodes that currently run.
pub struct Cluster {
    nodes: BTreeMap<String, Process>,
    /// Must be dropped last.
    folder: StateFolder,
}

impl Home for Cluster {
    fn organism_folder(&self) -> PathBuf {
        self.folder.path().join("organism")
    }
}

impl Cluster {
    /// Creates an organism of three nodes, but does not start them. `what` becomes part of the name
    /// of the temporary folder.
    pub fn create(what: &str) -> Cluster {
        let cluster = Cluster { nodes: BTreeMap::new(), folder: StateFolder::new(what) };
        let organism = cluster.organism_folder();
        let mut init = command(&binary("redlatch"));
        let initialized = Answer::of(init.args(["init", "--dev"]).arg(&organism));
        initialized.assert_exit(0, &["DEVELOPMENT"]);
        move_ports(&organism);
        cluster
    }

    /// Creates an organism, starts all nodes and waits until they are ready.
    pub fn start(what: &str) -> Cluster {
        let mut cluster = Cluster::create(what);
        cluster.start_all();
        cluster
    }

    /// The organism's folder.
    pub fn organism_folder(&self) -> PathBuf {
        self.folder.path().join("organism")
    }

    /// The test's folder, which contains the organism's folder.
    pub fn folder(&self) -> &StateFolder {
        &self.folder
    }

    /// The names of all nodes.
    pub fn names() -> [&'static str; 3] {
        ["n1", "n2", "n3"]
    }

    /// The organism's genesis.
    pub fn genesis(&self) -> GenesisV1 {
        home::genesis(&self.organism_folder())
    }

    /// The folder with a node's configuration, keys and data.
    pub fn node_folder(&self, node: &str) -> PathBuf {
        self.organism_folder().join("nodes").join(node)
    }

    /// Returns the address of one of a node's listeners: `peers`, `clients` or `diagnostics`.
    pub fn address(&self, node: &str, listener: &str) -> SocketAddr {
        home::address(&home::node_config(&self.organism_folder(), node), listener)
    }

    /// Returns the command that starts a node.
    pub fn node_command(&self, node: &str) -> Command {
        let mut command = command(&binary("redlatch-node"));
        command.arg("--config").arg(self.node_folder(node).join("node.toml"));
        command
    }

    /// Starts a node with this command, and does not wait for it.
    pub fn spawn(&mut self, node: &str, command: &mut Command) {
        let output = self.organism_folder().join("logs").join(format!("{node}.log"));
        let process = Process::start(command, &output);
        self.nodes.insert(node.to_owned(), process);
    }

    /// Starts every node that does not run, and waits until all are ready.
    pub fn start_all(&mut self) {
        for node in Cluster::names() {
            if !self.nodes.contains_key(node) {
                self.spawn(node, &mut self.node_command(node));
            }
        }
        for node in Cluster::names() {
            self.wait_ready(node);
        }
    }

    /// Starts one node and waits until it is ready.
    pub fn start_node(&mut self, node: &str) {
        self.spawn(node, &mut self.node_command(node));
        self.wait_ready(node);
    }

    /// Waits until a node reports that it is ready.
    pub fn wait_ready(&mut self, node: &str) {
        let address = self.address(node, "diagnostics");
        let process = self.process(node);
        eventually(&format!("{node} is ready"), STEP_TIMEOUT, || {
            if let Some(status) = process.ended() {
                panic!("{node} ended ({status}): {}", process.output());
            }
            page(address, "/readyz").filter(|(code, _)| *code == 200)
        });
    }

    /// Returns the process of a running node.
    pub fn process(&mut self, node: &str) -> &mut Process {
        self.nodes.get_mut(node).expect("the node must be running")
    }

    /// Kills a node.
    pub fn kill(&mut self, node: &str) {
        self.nodes.remove(node).expect("the node must be running").kill();
    }

    /// Kills all running nodes at once.
    pub fn kill_all(&mut self) {
        for process in self.nodes.values() {
            process.signal(Signal::KILL);
        }
        self.nodes.clear();
    }

    /// Asks a node to stop. Returns its exit code.
    pub fn stop(&mut self, node: &str) -> Option<i32> {
        let mut process = self.nodes.remove(node).expect("the node must be running");
        process.signal(Signal::TERM);
        process.wait(&format!("{node} stops")).code()
    }

    /// Suspends every thread of a node. The node keeps its connections and ports.
    pub fn pause(&mut self, node: &str) {
        let process = self.process(node);
        process.signal(Signal::STOP);
        eventually(&format!("{node} is suspended"), STEP_TIMEOUT, || process.is_stopped().then_some(()));
    }

    /// Resumes a suspended node.
    pub fn resume(&mut self, node: &str) {
        self.process(node).signal(Signal::CONT);
    }

    /// Runs the command-line tool against this organism, with JSON output.
    pub fn tool(&self, arguments: &[&str]) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(self.organism_folder());
        Answer::of(tool.args(["-o", "json"]).args(arguments))
    }

    /// Like [`Cluster::tool`], for a command that must succeed. Returns its JSON.
    #[track_caller]
    pub fn ask(&self, arguments: &[&str]) -> Value {
        let answer = self.tool(arguments);
        assert_eq!(answer.code, Some(0), "{arguments:?}: {answer:#?}");
        answer.json()
    }

    /// Checks that all nodes answer, that one leads, and that nothing is stopped. Returns the report
    /// of `status`. Its state is `unavailable`, because sentinel and actuator do not run.
    #[track_caller]
    pub fn assert_nodes_work(&self) -> Value {
        let report = self.tool(&["status"]).json();
        let nodes = report["nodes"].as_array().expect("a list");
        let all_answer = nodes.iter().all(|it| it["unreachable"].is_null());
        let has_leader = nodes.iter().any(|it| it["role"] == "leader");
        assert!(all_answer && has_leader, "{report}");
        assert_ne!(report["state"], "stopped", "{report}");
        report
    }

    /// Freezes the landing of a new commit with the tool. Returns the intent and its position in
    /// the journal.
    #[track_caller]
    pub fn freeze(&self, reference: &str) -> (String, u64) {
        let arguments = ["intent", "freeze", "--repo", "demo", "--ref", reference];
        let mut tool = arguments.to_vec();
        tool.extend(["--new", "5a1e0c4fd2b38e5b6b1b2f6c3a4d5e6f70818283"]);
        let answer = self.ask(&tool);
        let position = answer["position"].as_str().expect("a fresh freeze");
        let position = position.parse().expect("an integer as text");
        (answer["intent"].as_str().expect("a digest").to_owned(), position)
    }

    /// Waits until a node leads and a majority agrees. Returns its name.
    pub fn leader(&self) -> String {
        eventually("a leader", STEP_TIMEOUT, || {
            let report = self.tool(&["status"]).json();
            let nodes = report["nodes"].as_array().cloned().unwrap_or_default();
            let leader = nodes.iter().find(|node| node["role"] == "leader")?;
            let name = leader["name"].as_str()?;
            let agree = nodes.iter().filter(|node| node["leader"] == name).count();
            (agree > nodes.len() / 2).then(|| name.to_owned())
        })
    }
}

/// Replaces every port in the configurations of an organism by a [free one](free_port). Equal ports
/// stay equal.
pub(crate) fn move_ports(organism: &Path) {
    let mut new_ports: BTreeMap<String, u16> = BTreeMap::new();
    let files = files_below(organism).into_iter();
    for path in files.filter(|it| it.extension().is_some_and(|it| it == "toml")) {
        let text = std::fs::read_to_string(&path).expect("`redlatch init` creates it");
        // Each part after the first begins with a port.
        let mut parts = text.split(LOOPBACK);
        let mut new_text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let digits = part.find(|it: char| !it.is_ascii_digit());
            let (port, rest) = part.split_at(digits.unwrap_or(part.len()));
            let port = new_ports.entry(port.to_owned()).or_insert_with(free_port);
            new_text += &format!("{LOOPBACK}{port}{rest}");
        }
        std::fs::write(&path, new_text).expect("the folder of this test is writable");
    }
}

/// All files in a folder and in the folders below it.
pub(crate) fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("readable");
    let paths = entries.map(|entry| entry.expect("readable").path());
    let files = paths.flat_map(|path| match path.is_dir() {
        true => files_below(&path),
        false => vec![path],
    });
    files.collect()
}

/// Reserves a port until the test ends. The reserving socket never listens. So a process of the test
/// can listen on the port, and the system gives the port to no other socket.
///
/// # Panics
/// If no port is free.
pub fn free_port() -> u16 {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("a new socket");
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    socket.bind(any_port).expect("a free port");
    let port = socket.local_addr().expect("it is bound").port();
    RESERVED.with_borrow_mut(|reserved| reserved.push(socket));
    port
}
