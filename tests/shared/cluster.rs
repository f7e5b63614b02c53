//! A development organism of which only the three nodes run, as separate processes.

use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

use serde_json::Value;

use crate::home::Home;
use crate::launcher::Launcher;
use crate::process::{Answer, command};
use crate::{binary, eventually};

pub use crate::launcher::free_port;
pub use crate::process::STEP_TIMEOUT;

/// An organism with three nodes. Its [`Launcher`] starts and stops them.
pub struct Cluster(Launcher);

impl Deref for Cluster {
    type Target = Launcher;

    fn deref(&self) -> &Launcher {
        &self.0
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Launcher {
        &mut self.0
    }
}

impl Home for Cluster {
    fn organism_folder(&self) -> PathBuf {
        self.0.organism_folder()
    }
}

impl Cluster {
    /// Creates an organism of three nodes, but does not start them. `what` becomes part of the name
    /// of the temporary folder.
    pub fn create(what: &str) -> Cluster {
        let has_failpoints = false;
        Cluster(Launcher::create(what, &Cluster::names(), has_failpoints))
    }

    /// Creates an organism, starts all nodes and waits until they are ready.
    pub fn start(what: &str) -> Cluster {
        let mut cluster = Cluster::create(what);
        cluster.start_all();
        cluster
    }

    /// The names of all nodes.
    pub fn names() -> [&'static str; 3] {
        ["n1", "n2", "n3"]
    }

    /// The folder with a node's configuration, keys and data.
    pub fn node_folder(&self, node: &str) -> PathBuf {
        self.organism_folder().join("nodes").join(node)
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
