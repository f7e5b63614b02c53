//! `redlatch node`: the commands with which an operator adds, promotes, removes and rejoins the journal's nodes, and
//! checks a node's configuration.

use std::path::PathBuf;

use clap::Subcommand;
use redlatch_admin::node::{self, record};
use redlatch_base::config;
use redlatch_client::client::time_limit;
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::proposal::{self, ProposalArguments};
use redlatch_terminal::{CommonOptions, ExitResult, output};

use super::print;

#[derive(Subcommand)]
pub(crate) enum NodeCommand {
    /// Check or print a node's configuration.
    Config {
        /// What to do with the file.
        #[command(subcommand)]
        command: NodeConfigCommand,
    },
    /// Print the public record of a node, made from its configuration, as input for `node join`.
    Describe {
        /// The node's configuration file.
        file: PathBuf,
    },
    /// Create the keys, certificate and configuration of a new node (development organisms only).
    New(node::CreateNode),
    /// Propose a node that you have configured by hand, as a learner without a vote. `admit` also writes its
    /// configuration.
    Join {
        /// Output of `node describe` from the node's host.
        file: PathBuf,
        /// Lifetime and event id of the proposal.
        #[command(flatten)]
        proposal: ProposalArguments,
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
        proposal: ProposalArguments,
    },
    /// Propose that a node leaves the organism.
    Remove {
        /// Name of the node.
        node: String,
        /// Lifetime and event id of the proposal.
        #[command(flatten)]
        proposal: ProposalArguments,
    },
    /// Let a node in quarantine rejoin as a learner, and wait until it has.
    Rejoin {
        /// Name of the node. If it has exited, start it with `--set rejoin=true`.
        node: String,
        /// How long to wait, in seconds.
        #[arg(long, value_name = "SECONDS", default_value_t = 60)]
        wait: u64,
    },
}

#[derive(Subcommand)]
pub(crate) enum NodeConfigCommand {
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

pub(crate) async fn run(command: &NodeCommand, common: &CommonOptions) -> ExitResult {
    let client = || common.client("operator");
    let write = |text: String| output::write_text(&text).map(|_| 0);
    let proposed = match command {
        NodeCommand::Join { file, proposal } => node::join(&client()?, file, proposal.options()).await,
        NodeCommand::Promote { node, unseen, proposal } => {
            node::promote(&client()?, node, *unseen, proposal.options()).await
        }
        NodeCommand::Remove { node, proposal } => node::remove(&client()?, node, proposal.options()).await,
        // The remaining commands make no proposal, and print their own answer.
        NodeCommand::Config { command } => return write(config_text(command)?),
        NodeCommand::Describe { file } => {
            return write(record::text(&record::of(&node::files(file)?)));
        }
        NodeCommand::New(request) => return create(request, common),
        NodeCommand::Rejoin { node, wait } => return rejoin(node, *wait, common).await,
    };
    common.print_with_follow_up(&proposed?, proposal::text)
}

fn config_text(command: &NodeConfigCommand) -> Result<String, Failure> {
    Ok(match command {
        NodeConfigCommand::Print { file } => config::print(&node::configuration(file)?)?,
        NodeConfigCommand::Check { file } => {
            let files = node::files(file)?;
            let identity = files.credentials.identity().short();
            format!("ok: {identity} of organism {}\n", files.organism)
        }
    })
}

fn create(request: &node::CreateNode, common: &CommonOptions) -> ExitResult {
    let Some(folder) = &common.dir else {
        return Err(Failure::new(ExitCode::Usage, "no organism folder").hint("pass it with --dir DIR"));
    };
    print(common, &node::create(folder, request)?, |created| {
        output::lines(&[("node", format!("{} ({})", created.node, created.number)), ("config", created.config.clone())])
    })
}

async fn rejoin(name: &str, wait: u64, common: &CommonOptions) -> ExitResult {
    let rejoined = node::await_rejoin(&common.client("operator")?, name, time_limit(wait)).await?;
    print(common, &rejoined, |answer| {
        output::lines(&[
            ("node", format!("{} ({})", answer.node, answer.number)),
            ("seat", answer.seat.clone()),
            ("roster", answer.roster_epoch.to_string()),
        ])
    })
}
