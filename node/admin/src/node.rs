//! `redlatch node`: changes the nodes of an organism, one node at a time, and checks node configurations.
//!
//! ```text
//!   new node's host:  describe ─▶ file ─▶ join ─▶ approve ─▶ it receives the journal ─▶ promote ─▶ approve
//!   wiped node's host: --set rejoin=true ─▶ rejoin (waits) ─▶ promote ─▶ approve
//! ```
//!
//! This command only proposes that a node joins, is promoted or leaves. Persons decide. A node that lost its disk
//! rejoins by itself, as a learner without a vote.

mod development;
pub mod record;

use std::path::PathBuf;

use clap::Subcommand;
use redlatch_client::answer::RejoinedNode;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::propose_action;
use redlatch_client::request::Content;
use redlatch_client::{Client, Failure, client};
use redlatch_link::config::{self, Sources};
use redlatch_link::exit::ExitCode;
use redlatch_link::world::{self, Monotonic};
use redlatch_model::config::NodeConfig;
use redlatch_node::NodeFiles;
use redlatch_proto::v1::ClusterResponse;
use redlatch_terminal::proposal::{self, Proposal};
use redlatch_terminal::{Common, Done, RESERVED, output};
use redlatch_types::records::{ActionPayload, RosterNode, RosterPayload, Seat};

/// Pause between two checks of the roster while waiting for a node to rejoin.
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(300);

/// How many entries a node may lack and still be promoted. A Raft leader uses the same limit.
const LAG_ENTRIES_MAX: u64 = 64;

/// Commands of `redlatch node`.
#[derive(Subcommand)]
pub enum NodeCommand {
    /// Check or print a node's configuration.
    Config {
        /// What to do with the file.
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Print the public record of a node, made from its configuration, as input for `node join`.
    Describe {
        /// The node's configuration file.
        file: PathBuf,
    },
    /// Create the keys, certificate and configuration of a new node (development organisms only).
    New(development::New),
    /// Propose that a node joins. It first becomes a learner, which has no vote.
    Join {
        /// Output of `node describe` from the node's host.
        file: PathBuf,
        /// Lifetime and event id of the proposal.
        #[command(flatten)]
        proposal: Proposal,
    },
    /// Propose that a learner becomes a voter.
    Promote {
        /// Name of the node.
        node: String,
        /// Do not check first whether the node has the current journal.
        #[arg(long)]
        unseen: bool,
        /// Lifetime and event id of the proposal.
        #[command(flatten)]
        proposal: Proposal,
    },
    /// Propose that a node leaves the organism.
    Remove {
        /// Name of the node.
        node: String,
        /// Lifetime and event id of the proposal.
        #[command(flatten)]
        proposal: Proposal,
    },
    /// Wait until a node that lost its disk has rejoined.
    Rejoin {
        /// Name of the node. Start it with `--set rejoin=true`.
        node: String,
        /// How long to wait, in seconds.
        #[arg(long, value_name = "SECONDS", default_value_t = 60)]
        wait: u64,
    },
}

/// Commands of `redlatch node config`.
#[derive(Subcommand)]
pub enum ConfigCommand {
    /// Check the configuration file and every file that it names.
    Check {
        /// The node's configuration file.
        file: PathBuf,
    },
    /// Print the effective configuration.
    Print {
        /// The node's configuration file.
        file: PathBuf,
    },
}

/// Runs `redlatch node`.
pub async fn run(command: &NodeCommand, common: &Common) -> Done {
    match command {
        NodeCommand::Config { command } => run_config_command(command),
        NodeCommand::Describe { file } => describe(file),
        NodeCommand::New(new) => development::run(new, common),
        NodeCommand::Join { file, proposal } => {
            let node = record::read(file)?;
            let client = common.current_client("operator").await?;
            let join = async |in_force: &InForce| {
                check_can_join(in_force, &node)?;
                Ok(RosterPayload::Join(node))
            };
            let content = Content::of("node join").files("file", [file]);
            propose_change(&client, content, join, proposal, common).await
        }
        NodeCommand::Promote {
            node,
            unseen,
            proposal,
        } => {
            let client = common.current_client("operator").await?;
            let promote = async |in_force: &InForce| {
                let node = find_node(in_force, node)?;
                check_can_promote(node)?;
                if !unseen {
                    check_caught_up(&client, node).await?;
                }
                Ok(RosterPayload::Promote(node.node_id))
            };
            let content = Content::of("node promote").text("node", node);
            propose_change(&client, content, promote, proposal, common).await
        }
        NodeCommand::Remove { node, proposal } => {
            let client = common.current_client("operator").await?;
            let remove = async |in_force: &InForce| {
                Ok(RosterPayload::Remove(find_node(in_force, node)?.node_id))
            };
            let content = Content::of("node remove").text("node", node);
            propose_change(&client, content, remove, proposal, common).await
        }
        NodeCommand::Rejoin { node, wait } => rejoin(node, *wait, common).await,
    }
}

async fn propose_change(
    client: &Client,
    content: Content,
    change: impl AsyncFnOnce(&InForce) -> Result<RosterPayload, Failure>,
    proposal: &Proposal,
    common: &Common,
) -> Done {
    let change = async |in_force: &InForce| {
        let payload = ActionPayload::RosterChange(Box::new(change(in_force).await?));
        Ok((payload, None))
    };
    let proposed = propose_action(client, content, change, proposal.terms());
    common.print_answered(&proposed.await?, proposal::text)
}

/// Finds a node in the current roster.
fn find_node<'a>(in_force: &'a InForce, name: &str) -> Result<&'a RosterNode, Failure> {
    let nodes = &in_force.roster.nodes;
    let found = nodes.iter().find(|node| node.name.as_str() == name);
    found.ok_or_else(|| {
        let existing: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
        let text = format!("no node of the roster is named {name}");
        Failure::new(ExitCode::Usage, text).hint(format!("the roster has {}", existing.join(", ")))
    })
}

/// Checks that name and number are free. The journal would refuse the node without a clear reason.
fn check_can_join(in_force: &InForce, node: &RosterNode) -> Result<(), Failure> {
    let mut nodes = in_force.roster.nodes.iter();
    match nodes.find(|existing| existing.node_id == node.node_id || existing.name == node.name) {
        None => Ok(()),
        Some(existing) => {
            let text = format!(
                "the roster already has a node {} with number {}",
                existing.name, existing.node_id
            );
            Err(Failure::new(ExitCode::Usage, text)
                .hint("choose a name and a number that no node has"))
        }
    }
}

fn check_can_promote(node: &RosterNode) -> Result<(), Failure> {
    if node.seat == Seat::Learner {
        return Ok(());
    }
    Err(Failure::new(
        ExitCode::Usage,
        format!("{} is already a voter", node.name),
    ))
}

/// Asks the node whether it has the current journal. After its promotion it counts for the majority, so until it has
/// caught up, the other nodes could not afford a failure.
async fn check_caught_up(client: &Client, node: &RosterNode) -> Result<(), Failure> {
    let node_client = client.node_of_roster(node)?;
    let refuse = |text: String| {
        Err(Failure::new(ExitCode::Unavailable, text)
            .hint("wait and try again, or skip this check with --unseen"))
    };
    let status: ClusterResponse = match client
        .ask(async |left| node_client.cluster(node.name.as_str(), left).await)
        .await
    {
        Ok(status) => status,
        Err(error) => return refuse(format!("{} does not answer: {error}", node.name)),
    };
    let highest = highest_applied(client).await;
    if status.applied.saturating_add(LAG_ENTRIES_MAX) < highest {
        return refuse(format!(
            "{} has not caught up: it has applied {} of {highest} entries",
            node.name, status.applied
        ));
    }
    Ok(())
}

/// The highest applied entry of all nodes that answer.
async fn highest_applied(client: &Client) -> u64 {
    let members: Vec<_> = client.nodes.members().cloned().collect();
    let questions = members
        .iter()
        .map(|member| client.nodes.cluster(&member.name, client.left()));
    let answers = futures::future::join_all(questions).await;
    let applied = answers.into_iter().flatten().map(|status| status.applied);
    applied.max().unwrap_or_default()
}

/// Waits until the journal records the node's return.
async fn rejoin(name: &str, wait: u64, common: &Common) -> Done {
    let client = common.current_client("operator").await?;
    let until = Monotonic::now().plus(client::time_limit(wait));
    loop {
        // Here `--wait` is the time limit, not `--deadline`.
        client.restart_deadline();
        let in_force = client.in_force().await?;
        let node = find_node(&in_force, name)?;
        if node.seat == Seat::Learner {
            return print_rejoined(&in_force, node, common);
        }
        if until.since(Monotonic::now()).is_zero() {
            let text = format!("{name} has not rejoined yet: the roster still lists it as a voter");
            return Err(Failure::new(ExitCode::Unavailable, text).hint(
                "start it once with `--set rejoin=true` (a service: docs/runbook/lost-node.md), then run this command again",
            ));
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

fn print_rejoined(in_force: &InForce, node: &RosterNode, common: &Common) -> Done {
    let answer = RejoinedNode {
        node: node.name.to_string(),
        number: node.node_id.0.into(),
        seat: node.seat.to_string(),
        roster_epoch: in_force.roster.roster_epoch.0.into(),
    };
    output::print(common.output, &answer, |answer| {
        output::lines(&[
            ("node", format!("{} ({})", answer.node, answer.number)),
            ("seat", answer.seat.clone()),
            ("roster", answer.roster_epoch.to_string()),
        ])
    })?;
    output::note(&format!("next: redlatch node promote {}", answer.node));
    Ok(0)
}

/// Reads a node's configuration and every file that it names.
fn files(file: &std::path::Path) -> Result<(NodeConfig, NodeFiles), Failure> {
    let sources = Sources::of_process(Some(file), RESERVED)?;
    let loaded: NodeConfig = config::load(&sources)?;
    let files = NodeFiles::read(&loaded)?;
    Ok((loaded, files))
}

fn describe(file: &std::path::Path) -> Done {
    let (_, files) = files(file)?;
    output::write_text(&record::text(&record::of(&files)))?;
    Ok(0)
}

fn run_config_command(command: &ConfigCommand) -> Done {
    match command {
        ConfigCommand::Print { file } => {
            let sources = Sources::of_process(Some(file), RESERVED)?;
            let loaded: NodeConfig = config::load(&sources)?;
            output::write_text(&config::print(&loaded)?)?
        }
        ConfigCommand::Check { file } => {
            let (_, files) = files(file)?;
            let identity = files.credentials.identity().short();
            output::write_text(&format!("ok: {identity} of organism {}\n", files.organism))?
        }
    };
    Ok(0)
}
