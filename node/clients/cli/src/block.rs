//! `redlatch block`: lists blocks, which are named parts of a repository with checks of their own. It also proposes
//! to *ratify* a block (make it part of the rules) or to *archive* one (end it).

use clap::{Args, Subcommand};
use redlatch_client::answer::{ListedBlocks, ListedBlock};
use redlatch_client::propose::{BlockDefinition, CHECK_SECONDS, ProposedChange, Check};
use redlatch_terminal::proposal::Proposal;
use redlatch_terminal::{Common, Done, output};
use redlatch_types::Name;
use redlatch_types::records::RiskClass;

/// Named parts of a repository.
#[derive(Subcommand)]
pub(crate) enum BlockCommand {
    /// List the blocks, and how many of their gate receipts are fresh.
    List,
    /// Propose a block, or replace the block of this name. Persons decide.
    Ratify(Box<Ratify>),
    /// Propose to end a block and its checks. Persons decide.
    Archive(Named),
}

/// A proposal about one block.
#[derive(Args)]
pub(crate) struct Named {
    /// Name of the block, such as payments.
    name: Name,
    /// The repository. Not needed if the organism has only one.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    #[command(flatten)]
    proposal: Proposal,
}

/// The paths and the checks of a block.
#[derive(Args)]
pub(crate) struct Ratify {
    #[command(flatten)]
    block: Named,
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

pub(crate) async fn run(command: BlockCommand, common: &Common) -> Done {
    let (proposal, change) = match command {
        BlockCommand::List => {
            return common.print(&common.client("operator")?.blocks().await?, table);
        }
        BlockCommand::Archive(it) => (it.proposal, ProposedChange::ArchiveBlock { repository: it.repository, name: it.name }),
        BlockCommand::Ratify(it) => {
            let branch = match it.branch {
                Some(named) => named,
                None => {
                    let client = common.client("operator")?.for_call().await?;
                    let repository = it.block.repository.as_ref().map(Name::as_str);
                    client
                        .default_branch(&client.in_force().await?, repository)
                        .map_err(|it| it.hint("name it with --branch"))?
                }
            };
            let checks = it.checks.iter().map(|(name, command)| Check {
                name: name.to_string(),
                command: command.clone(),
                time_limit: it.time_limit,
                runners: it.runners.clone(),
                paths: it.defined_by.clone(),
                hosts: it.hosts.clone(),
                test_paths: it.tests.test_paths.clone(),
                no_test_paths: it.tests.no_test_paths,
                old_tests_may_change: it.tests.old_tests_may_change,
                ..Check::default()
            });
            let block = BlockDefinition {
                checks: checks.collect(),
                repository: it.block.repository,
                name: it.block.name,
                branch,
                paths: it.paths,
                risk: it.risk,
            };
            (Proposal { is_for_future: it.future, ..it.block.proposal }, ProposedChange::RatifyBlock(block))
        }
    };
    proposal.submit(&change, common).await
}

fn table(answer: &ListedBlocks) -> String {
    if answer.blocks.is_empty() {
        return "there are no blocks; redlatch block ratify proposes one\n".to_owned();
    }
    let row = |it: &ListedBlock| {
        let stale = it.checks.iter().filter(|check| check.receipt.is_none());
        vec![
            it.repository.clone(),
            it.name.clone(),
            it.branch.trim_start_matches("refs/heads/").to_owned(),
            it.paths.join(" "),
            it.risk.clone().unwrap_or_else(|| "-".to_owned()),
            it.boundary_version.to_string(),
            it.contract_version.to_string(),
            it.summary.clone(),
            Vec::from_iter(stale.map(|check| check.name.as_str())).join(" "),
        ]
    };
    output::table(
        &["REPOSITORY", "BLOCK", "BRANCH", "PATHS", "RISK", "BOUNDARY", "CONTRACT", "RECEIPTS", "NOT FRESH"],
        &Vec::from_iter(answer.blocks.iter().map(row)),
    )
}
