//! The entry point of the program `redlatch-node`.
//!
//! `redlatch_service::shell` loads the configuration, sets up logs and diagnostics, handles signals, and calls the
//! `Service` methods below. They open RocksDB and start the node, either as a working replica or in quarantine.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use crate::quarantine::host::{QuarantinedProcess, enter_or_exit};
use crate::{NodeFiles, NodeParts, NodeProcess, StartFailure, data_folder, restore};
use redlatch_base::exit::Failure;
use redlatch_base::flaw::{Addresses, Flaw};
use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::{build_id, world};
use redlatch_link::founding;
use redlatch_model::config::NodeConfig;
use redlatch_raft::node::{StartError, data_loss_record};
use redlatch_raft::proposal_queues::ProposerLimits;
use redlatch_raft::shared::WallClock;
use redlatch_service::diagnostics::{Condition, Diagnostics};
use redlatch_service::shell::{HostResources, Service, ShellSettings};
use redlatch_service::store::is_new;
use redlatch_service::supervisor;
use redlatch_store::{RocksEngine, RocksOptions};
use redlatch_types::OrganismId;
use redlatch_types::limits::LATEST_LEVEL;

/// Runs the program `redlatch-node` with the arguments of this process.
pub fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<NodeService>()
}

/// The node as a service of the operating system.
pub struct NodeService;

/// What runs after the start.
pub enum StartedNode {
    /// A working node.
    Replica {
        /// The running node.
        process: NodeProcess<RocksEngine>,
        /// For a later quarantine.
        config: Box<NodeConfig>,
    },
    /// A node in quarantine.
    Quarantined(QuarantinedProcess),
}

impl Service for NodeService {
    const NAME: &'static str = "redlatch-node";
    const ABOUT: &'static str = "One replica of the redlatch journal";
    const EXAMPLE_SETTING: &'static str = "listen.clients=127.0.0.1:7401";
    /// Time limit for closing the store at the end. RocksDB's threads abort a process that exits
    /// before the store is closed. The limit is for a disk that hangs.
    const FATAL_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

    type Config = NodeConfig;
    type Files = NodeFiles;
    type Process = StartedNode;

    fn settings(config: &NodeConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.listen.diagnostics }
    }

    fn host_resources(config: &NodeConfig) -> HostResources<'_> {
        HostResources { data: Some(&config.data), addresses: vec![config.listen.peers, config.listen.clients] }
    }

    fn read(config: &NodeConfig) -> Result<NodeFiles, Failure> {
        let files = NodeFiles::read(config)?;
        data_folder::check(&config.data, files.organism)?;
        restore::check_finished(&config.data)?;
        // Only an act of the root can give a node other keys than the genesis names, and a new store has no such act.
        if files.has_other_keys && is_new(&config.data) {
            return Err(StartFailure::from(StartError::WrongKeys).into());
        }
        Ok(files)
    }

    fn flaws(config: &NodeConfig, _: &NodeFiles) -> Vec<Flaw> {
        Addresses::default()
            .table("peers", &config.peers)
            .table("verifiers", &config.verifiers)
            .single("sentinel", &config.sentinel)
            .flaws(&config.genesis)
    }

    fn credentials(files: &NodeFiles) -> &Credentials {
        &files.credentials
    }

    async fn start(
        config: NodeConfig,
        files: NodeFiles,
        diagnostics: Diagnostics,
        starting: &Condition,
    ) -> Result<Self::Process, Failure> {
        // Feed the watchdog from the beginning. If this process has restarted itself, as it does to enter quarantine,
        // the supervisor's watchdog is already running.
        world::spawn(supervisor::feed_watchdog());
        if let Some(process) = QuarantinedProcess::start(&config, &files.credentials, &diagnostics).await? {
            return Ok(StartedNode::Quarantined(process));
        }
        match start_replica(config.clone(), files, diagnostics, starting).await {
            Ok(process) => Ok(StartedNode::Replica { process, config: Box::new(config) }),
            Err(failure) => Err(enter_or_exit(&config, failure)),
        }
    }

    async fn run(process: Self::Process, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        match process {
            StartedNode::Replica { process, config } => {
                process.run(stop).await.map_err(|it| enter_or_exit(&config, it))
            }
            StartedNode::Quarantined(process) => process.run(stop).await,
        }
    }
}

/// Opens the store, and starts a working node on it.
async fn start_replica(
    config: NodeConfig,
    files: NodeFiles,
    diagnostics: Diagnostics,
    starting: &Condition,
) -> Result<NodeProcess<RocksEngine>, StartFailure> {
    let data = config.data.clone();
    let organism = files.organism;
    let may_rejoin = config.rejoin;
    let engine = world::blocking(move || open(&data, organism, may_rejoin)).await?;
    starting.unmet("waiting for a majority of the nodes");
    // Only the first entry of a production journal needs the founding bundle, so the node also starts without it.
    // If the journal has not begun, `/readyz` then reports the missing bundle.
    let bundle_digest = founding::bundle_digest(&config.genesis, &files.genesis)
        .inspect_err(|error| tracing::warn!(%error, "the bundle cannot be used"))
        .unwrap_or_default();
    let parties = config.parties();
    let credentials = files.credentials.clone();
    let archive = config.archive_settings();
    let disk = config.disk_limits();
    let name = credentials.identity().short();
    let mut process = NodeProcess::start(NodeParts {
        engine,
        genesis: files.genesis,
        keys: files.keys,
        bundle_digest,
        number: config.number,
        rejoin: config.rejoin,
        credentials: files.credentials,
        peers_address: config.listen.peers,
        clients_address: config.listen.clients,
        peers: config.peers,
        clock: WallClock::system(),
        timing: config.timing.into(),
        feature_level: LATEST_LEVEL,
        limits: ProposerLimits::default(),
        archive,
        disk,
        metrics: diagnostics.metrics,
        readiness: diagnostics.readiness,
    })
    .await?;
    process.report_quarantine_setting(config.quarantine);
    process.coordinate(&Dialer::new(credentials), &parties)?;
    tracing::info!(
        node = %name,
        %organism,
        peers = %process.peers_address(),
        clients = %process.clients_address(),
        build_id = build_id::build_id(),
        "running"
    );
    Ok(process)
}

/// Opens the store of a data directory, if the directory belongs to this organism. If the store's log is damaged and
/// the node may rejoin, the damaged end is cut off, and the node comes back as a learner.
fn open(data: &Path, organism: OrganismId, may_rejoin: bool) -> Result<RocksEngine, StartFailure> {
    data_folder::claim(data, organism)?;
    let options = RocksOptions::default();
    let opened = if may_rejoin {
        RocksEngine::open_cutting(data, options, &data_loss_record())
    } else {
        RocksEngine::open(data, options)
    };
    opened.map_err(|fault| StartFailure::Raft(StartError::Storage(fault)))
}

#[cfg(test)]
mod tests {
    use redlatch_service::diagnostics;

    use super::*;

    #[test]
    fn m1_i6_livez_answers_while_the_nodes_own_threads_are_stuck() {
        let diagnostics = Diagnostics::default();
        let _unmet = diagnostics.readiness.condition("genesis", "not applied yet");
        let any_port = "127.0.0.1:0".parse().expect("an address");
        let endpoint = diagnostics::start(any_port, diagnostics).expect("listening");
        let (release, stuck) = std::sync::mpsc::channel::<()>();
        let node = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build();
            // Block the runtime's only thread, like an apply that never ends.
            runtime.expect("a runtime").block_on(async { stuck.recv() })
        });
        assert_eq!(code(endpoint.address(), "/livez"), "200");
        assert_eq!(code(endpoint.address(), "/readyz"), "503");
        drop(release);
        assert!(node.join().expect("released").is_err());
    }

    fn code(address: std::net::SocketAddr, path: &str) -> String {
        use std::io::{Read, Write};
        let mut stream = std::net::TcpStream::connect(address).expect("connected");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").expect("asked");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("answered");
        answer.split(' ').nth(1).unwrap_or_default().to_owned()
    }
}
