//! `redlatch recover` and `redlatch restore`, which continue an organism after a majority of its nodes is lost.
//!
//! `recover collect` completes a backup with what the surviving parties know. `recover draft` writes the act for the
//! root to sign. `restore` then rebuilds a node's store from the backup and the signed act.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use redlatch_admin::recover::{self, CollectRecovery, DraftRecovery};
use redlatch_admin::restore;
use redlatch_base::config::{self, ENV_FILE, Sources};
use redlatch_client::answer::{RecoveryInventory, RestoredStores};
use redlatch_client::{ExitCode, Failure, environment};
use redlatch_terminal::{CommonOptions, ExitResult, RESERVED, output};

use super::root::draft_text;
use super::{ask, print};

/// Where `install` writes the configuration of a node.
const NODE_FILE: &str = "/etc/redlatch/node.toml";

#[derive(Subcommand)]
pub(crate) enum RecoverCommand {
    /// Ask every survivor what a backup lacks, and store it in the backup. Repeat it when you learn more.
    Collect(CollectRecovery),
    /// Draft the act of the root that begins a new history after a backup.
    Draft(Box<DraftRecovery>),
}

#[derive(Args)]
pub(crate) struct RestoreArguments {
    /// Folder with the backup.
    backup: PathBuf,
    /// The signed act of the root that begins the new history. Pass the node's configuration with --config, unless
    /// it is /etc/redlatch/node.toml. A development organism (--dir) needs no act.
    act: Option<PathBuf>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(command: &RecoverCommand, common: &CommonOptions) -> ExitResult {
    let reporter = &output::reporter();
    match command {
        RecoverCommand::Collect(request) => {
            let collected = recover::collect(|| common.client("operator"), request, reporter).await?;
            print(common, &collected, collected_text)
        }
        RecoverCommand::Draft(request) => {
            output::reserve_if_stdout(&request.out);
            let drafted = recover::draft_act(|| common.client("operator"), request, reporter)?;
            print(common, &drafted, draft_text)
        }
    }
}

pub(crate) async fn restore(arguments: &RestoreArguments, common: &CommonOptions) -> ExitResult {
    let backup = &arguments.backup;
    let reporter = &output::reporter();
    let confirm = || Ok(arguments.yes || ask("type `restore` to begin a new history", "restore")?);
    let restored = match (&arguments.act, &common.dir) {
        (Some(act), _) => {
            // Use the installed configuration only if neither `--config` nor the environment names a file.
            let installed =
                Some(Path::new(NODE_FILE)).filter(|file| file.exists() && environment::variable(ENV_FILE).is_none());
            let sources = Sources::of_process(common.config.as_deref().or(installed), RESERVED)?;
            restore::node(&config::load(&sources)?, backup, act, reporter, confirm)?
        }
        (None, Some(folder)) => restore::development_organism(folder, backup, reporter, confirm).await?,
        (None, None) => {
            let text = "no act of the root: it says which leaves stay, and what was revoked";
            return Err(Failure::new(ExitCode::Usage, text).hint(
                "make one: redlatch recover collect BACKUP, then redlatch recover draft and redlatch root sign. \
                 A development organism needs only --dir DIR",
            ));
        }
    };
    print(common, &restored, restored_text)
}

fn collected_text(answer: &RecoveryInventory) -> String {
    let names = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let last_red =
        answer.last_red.map_or_else(|| "unknown".to_owned(), |red| format!("{red}; {} not closed", answer.open_reds));
    output::lines(&[
        ("backup", format!("{} leaves", answer.backup)),
        ("kept", format!("{} leaves, with those of survivors", answer.kept)),
        ("lost", format!("{} leaves that nobody can show", answer.lost)),
        ("last RED", last_red),
        ("answered", names(&answer.answered)),
        ("no answer", names(&answer.silent)),
    ])
}

fn restored_text(answer: &RestoredStores) -> String {
    let old = if answer.old_stores.is_empty() {
        "none".to_owned()
    } else {
        format!("moved to {}", answer.old_stores.join(", "))
    };
    output::lines(&[
        ("history", answer.history.to_string()),
        ("leaves", answer.leaves.to_string()),
        ("digest", answer.digest.clone()),
        ("old store", old),
    ])
}
