//! `redlatch block`: lists blocks, which are named parts of a repository with checks of their own. It also proposes to
//! add a block to the rules (`ratify`), or to end one (`archive`).

use clap::{Args, Subcommand};
use redlatch_client::answer::{ListedBlock, ListedBlocks};
use redlatch_client::propose::{BlockDefinition, CHECK_SECONDS, Check, ProposedChange};
use redlatch_terminal::proposal::ProposalArguments;
use redlatch_terminal::{CommonOptions, ExitResult, output};
use redlatch_types::Name;
use redlatch_types::records::RiskClass;

/// Named parts of a repository.
#[derive(Subcommand)]
pub(crate) enum BlockCommand {
    /// List the blocks, and how many of their gate receipts are fresh.
    List,
    /// Propose a block, or replace the block of this name. Persons decide.
    Ratify(Box<RatifyArguments>),
    /// Propose to end a block and its checks. Persons decide.
    Archive(BlockProposal),
}

/// A proposal about one block.
#[derive(Args)]
pub(crate) struct BlockProposal {
    /// Name of the block, such as payments.
    name: Name,
    /// The repository. Not needed if the organism has only one.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    #[command(flatten)]
    proposal: ProposalArguments,
}

/// The paths and the checks of a block.
#[derive(Args)]
pub(crate) struct RatifyArguments {
    #[command(flatten)]
    block: BlockProposal,
    /// A file or folder of the block; may be repeated.
    #[arg(long = "path", value_name = "PATTERN", required = true)]
    paths: Vec<String>,
    /// A check for landings that touch the block, such as "audit=make audit"; may be repeated.
    #[arg(long = "check", value_name = "NAME=COMMAND", required = true, value_parser = named_command)]
    checks: Vec<(Name, String)>,
    /// The branch whose gate receipts are listed. The checks apply to all branches. Default: the default branch.
    #[arg(long, value_name = "NAME")]
    branch: Option<String>,
    /// How long each command may run.
    #[arg(long, value_name = "SECONDS", default_value_t = CHECK_SECONDS)]
    time_limit: u64,
    /// A runner whose gate receipts count; may be repeated. Default: all runners of the repository.
    #[arg(long = "runner", value_name = "NAME")]
    runners: Vec<String>,
    /// A file or folder that defines the checks; may be repeated. Adds to the default of `propose check`.
    #[arg(long, value_name = "PATTERN")]
    defined_by: Vec<String>,
    /// A host that the checks may reach; may be repeated. The default port is 443.
    #[arg(long = "host", value_name = "HOST[:PORT]")]
    hosts: Vec<String>,
    #[command(flatten)]
    tests: crate::propose::TestOptions,
    /// With `high`, a landing that touches the block is a case of high risk. Nothing else changes. Default: as before.
    #[arg(long)]
    risk: Option<RiskClass>,
    /// Accept a path that matches nothing yet.
    #[arg(long)]
    future: bool,
}

fn named_command(text: &str) -> Result<(Name, String), String> {
    let (name, command) = text.split_once('=').ok_or("write NAME=COMMAND")?;
    Ok((Name::new(name).map_err(|it| it.to_string())?, command.to_owned()))
}

pub(crate) async fn run(command: BlockCommand, common: &CommonOptions) -> ExitResult {
    let (proposal, change) = match command {
        BlockCommand::List => {
            return common.print(&common.client("operator")?.blocks().await?, table);
        }
        BlockCommand::Archive(BlockProposal { name, repository, proposal }) => {
            (proposal, ProposedChange::ArchiveBlock { repository, name })
        }
        BlockCommand::Ratify(arguments) => {
            let branch = match arguments.branch {
                Some(named) => named,
                None => {
                    let client = common.client("operator")?.for_call().await?;
                    let repository = arguments.block.repository.as_ref().map(Name::as_str);
                    client
                        .default_branch(&client.in_force().await?, repository)
                        .map_err(|failure| failure.hint("name it with --branch"))?
                }
            };
            let checks = arguments.checks.iter().map(|(name, command)| Check {
                name: name.to_string(),
                command: command.clone(),
                time_limit: arguments.time_limit,
                runners: arguments.runners.clone(),
                paths: arguments.defined_by.clone(),
                hosts: arguments.hosts.clone(),
                test_paths: arguments.tests.test_paths.clone(),
                no_test_paths: arguments.tests.no_test_paths,
                old_tests_may_change: arguments.tests.old_tests_may_change,
                ..Check::default()
            });
            let block = BlockDefinition {
                checks: checks.collect(),
                repository: arguments.block.repository,
                name: arguments.block.name,
                branch,
                paths: arguments.paths,
                risk: arguments.risk,
            };
            (
                ProposalArguments { is_for_future: arguments.future, ..arguments.block.proposal },
                ProposedChange::RatifyBlock(block),
            )
        }
    };
    proposal.submit(&change, common).await
}

fn table(answer: &ListedBlocks) -> String {
    if answer.blocks.is_empty() {
        return "there are no blocks; redlatch block ratify proposes one\n".to_owned();
    }
    let row = |block: &ListedBlock| {
        let stale = block.checks.iter().filter(|check| check.receipt.is_none());
        vec![
            block.repository.clone(),
            block.name.clone(),
            block.branch.trim_start_matches("refs/heads/").to_owned(),
            block.paths.join(" "),
            block.risk.clone().unwrap_or_else(|| "-".to_owned()),
            block.boundary_version.to_string(),
            block.contract_version.to_string(),
            block.summary.clone(),
            Vec::from_iter(stale.map(|check| check.name.as_str())).join(" "),
        ]
    };
    output::table(
        &["REPOSITORY", "BLOCK", "BRANCH", "PATHS", "RISK", "BOUNDARY", "CONTRACT", "RECEIPTS", "NOT FRESH"],
        &Vec::from_iter(answer.blocks.iter().map(row)),
    )
}
