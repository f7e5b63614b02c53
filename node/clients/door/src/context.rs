//! What all tool calls of one MCP or REST server share, above all the agent's client.
//!
//! While the server runs, it regularly announces itself and its latest activity to the nodes, so that the organism's
//! manifest lists the agent as connected.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use redlatch_base::Ignore;
use redlatch_base::file::FileError;
use redlatch_base::world;
use redlatch_client::autonomy::CaseLedger;
use redlatch_client::client::random;
use redlatch_client::{Client, ExitCode, Failure, Reporter};
use redlatch_terminal::CommonOptions;
use redlatch_types::Digest;
use redlatch_types::records::{ActorKind, Ingress};
use tokio::sync::{Mutex, Semaphore, watch};

use crate::argument_types::usage;
use crate::brain_requests::BrainRequests;

/// How long the nodes may delay the start or the end of a server.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// Longest pause between two announcements. A node forgets a connection after three such intervals without an
/// announcement.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(10);
/// Shortest pause between two announcements.
const ANNOUNCE_PAUSE: Duration = Duration::from_secs(1);
/// Most landings that one server works on at the same time.
pub(crate) const LANDINGS_MAX: usize = 16;

/// Options of both servers.
#[derive(Args)]
pub(crate) struct ToolServerOptions {
    /// The agent's clone of the repository.
    #[arg(long, value_name = "PATH", default_value = ".")]
    source: PathBuf,
    /// How long a call waits for others before it answers `waiting`, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(..=20))]
    wait: u64,
}

/// One server's connection to the organism. The current folder is the agent's clone.
pub(crate) struct ToolContext {
    pub(crate) client: Client,
    /// How long a call waits for others, such as runners or persons, before it answers `waiting`.
    pub(crate) wait: Duration,
    /// One permit for each landing that the server may work on at the same time.
    pub(crate) landings: Arc<Semaphore>,
    /// The one permit for a dry run, which runs the agent's code on this machine.
    pub(crate) dry_runs: Arc<Semaphore>,
    /// The agent's latest activity, such as `land main`. The organism's manifest shows it.
    pub(crate) activity: watch::Sender<String>,
    /// The cases of track records that were counted so far, so that only the first count reads the whole journal.
    pub(crate) ledger: Mutex<CaseLedger>,
    /// The global options, with absolute paths. The brain gets them too.
    pub(crate) options: CommonOptions,
    pub(crate) brain_requests: BrainRequests,
    /// The protocol by which the agent reaches this server.
    ingress: Ingress,
    /// A random id that identifies this server in its announcements.
    instance: Digest,
    /// Whether the nodes have said that the key is an agent's.
    is_agent: AtomicBool,
}

impl ToolContext {
    /// Refuses a key that is not an agent's. Succeeds even while the nodes are down, so that the agent can ask what is
    /// wrong.
    pub(crate) async fn open(
        options: &ToolServerOptions,
        common: &CommonOptions,
        ingress: Ingress,
    ) -> Result<Arc<ToolContext>, Failure> {
        let common = absolute(common)?;
        let client = common
            .client("agent")
            .map_err(|failure| if common.names_organism() { failure } else { no_configuration() })?;
        let client = client.with_reporter(Reporter::default());
        client.key()?;
        if options.source.as_os_str() != "." {
            std::env::set_current_dir(&options.source).map_err(FileError::io("enter", &options.source))?;
        }
        let context = ToolContext {
            client: client.with_ingress(ingress),
            wait: Duration::from_secs(options.wait),
            landings: Arc::new(Semaphore::new(LANDINGS_MAX)),
            dry_runs: Arc::new(Semaphore::new(1)),
            activity: watch::Sender::new("connected".to_owned()),
            ingress,
            ledger: Mutex::default(),
            options: common,
            brain_requests: BrainRequests::default(),
            instance: random(),
            is_agent: AtomicBool::new(false),
        };
        match context.check_agent(START_TIMEOUT).await {
            Err(failure) if failure.code != ExitCode::Unavailable => Err(failure),
            _ => Ok(Arc::new(context)),
        }
    }

    /// Refuses the key of a person, an operator, a runner or a gate. After the first success, asks no node.
    pub(crate) async fn check_agent(&self, timeout: Duration) -> Result<(), Failure> {
        if !self.is_agent.load(Ordering::Relaxed) {
            check_agent(&self.client.with_deadline(timeout)).await?;
            self.is_agent.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Runs a server. Meanwhile, the nodes list this connection as present.
    pub(crate) async fn present_during<T>(&self, server: impl Future<Output = T>) -> T {
        let ended = tokio::select! {
            ended = server => ended,
            never = self.announce() => never,
        };
        // `None` tells the nodes that this connection has ended.
        world::timeout(START_TIMEOUT, self.client.announce(self.instance, self.ingress, None))
            .await
            .ignore("the nodes forget a silent connection by themselves");
        ended
    }

    async fn announce(&self) -> ! {
        let mut changes = self.activity.subscribe();
        loop {
            let activity = changes.borrow_and_update().clone();
            self.client.announce(self.instance, self.ingress, Some(&activity)).await;
            world::sleep(ANNOUNCE_PAUSE).await;
            world::timeout(ANNOUNCE_INTERVAL - ANNOUNCE_PAUSE, changes.changed())
                .await
                .ignore("the timeout only ends the wait");
        }
    }
}

/// The failure for a server that was given no configuration. Other commands find the organism of the current clone, so
/// the message explains why a server does not.
fn no_configuration() -> Failure {
    usage("no configuration: this server takes none from the current folder, because others may control that folder")
        .hint("run redlatch attach claude (or codex, cursor, gemini), or pass --dir DIR or --config PATH")
}

/// Refuses a client whose key is not an agent's.
pub(crate) async fn check_agent(client: &Client) -> Result<(), Failure> {
    let subject = client.for_call().await?.signer().await?.0.subject;
    if subject.actor_kind == ActorKind::Agent {
        return Ok(());
    }
    let text = format!(
        "{} is enrolled as {}, and these tools accept only an agent's key",
        subject.subject_id, subject.actor_kind
    );
    Err(usage(text).hint("pass the agent's configuration with --config, or --as agent"))
}

/// The same options with absolute paths, so that they work in any folder. Without `--config` and `--dir`, takes the
/// configuration file from the environment variable.
pub(crate) fn absolute(common: &CommonOptions) -> Result<CommonOptions, Failure> {
    let from_environment = redlatch_client::environment::variable(redlatch_base::config::ENV_FILE);
    let from_environment = from_environment.filter(|_| common.dir.is_none()).map(PathBuf::from);
    let absolute = |path: Option<PathBuf>| {
        let found = path.map(|path| std::path::absolute(&path).map_err(FileError::io("find", &path)));
        found.transpose()
    };
    Ok(CommonOptions {
        config: absolute(common.config.clone().or(from_environment))?,
        dir: absolute(common.dir.clone())?.map(|folder| folder.canonicalize().unwrap_or(folder)),
        ..common.clone()
    })
}
