//! The commands for the hosts (servers) of an organism, and for demos and measurements. They exist only in a build with
//! the cargo feature `host`. The build for laptops leaves them out.

use clap::Subcommand;
use redlatch_lab::{bench, chaos, demo};
use redlatch_terminal::{CommonOptions, ExitResult};

use crate::admin;

#[derive(Subcommand)]
pub(crate) enum HostCommand {
    /// Run a whole organism on one server: found, back up, restore or remove it.
    Server {
        #[command(subcommand)]
        command: admin::server::ServerCommand,
    },
    /// Prepare a recovery after the loss of a majority of the nodes.
    Recover {
        #[command(subcommand)]
        command: admin::recover::RecoverCommand,
    },
    /// Rebuild the store of this host's node from a backup, in a new history of the journal.
    Restore(admin::recover::RestoreArguments),
    /// Protect a repository with a git gate; run a check on a commit and sign the result.
    Gate {
        #[command(subcommand)]
        command: redlatch_hooks::GateCommand,
    },
    /// Show the product at work on a temporary development organism, and check every step.
    Demo(demo::DemoArguments),
    /// Race stops against landings while hosts and links break, and write a report (exit code 1 unless every promise
    /// held).
    Chaos(Box<chaos::ChaosArguments>),
    /// Measure performance.
    Bench(bench::BenchArguments),
    /// Add, promote, remove and rejoin nodes; check their configurations.
    Node {
        #[command(subcommand)]
        command: admin::node::NodeCommand,
    },
}

pub(crate) async fn run(command: HostCommand, common: &CommonOptions) -> ExitResult {
    match command {
        HostCommand::Server { command } => admin::server::run(&command).await,
        HostCommand::Recover { command } => admin::recover::run(&command, common).await,
        HostCommand::Restore(arguments) => admin::recover::restore(&arguments, common).await,
        HostCommand::Gate { command } => redlatch_hooks::run(&command, common, redlatch_compare::local_sandbox).await,
        HostCommand::Demo(arguments) => demo::run(&arguments, common).await,
        HostCommand::Chaos(arguments) => chaos::run(&arguments, common).await,
        HostCommand::Bench(arguments) => bench::run(&arguments, common).await,
        HostCommand::Node { command } => admin::node::run(&command, common).await,
    }
}
