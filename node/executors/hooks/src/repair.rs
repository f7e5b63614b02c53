//! `redlatch gate repair`: ends an emergency in which persons have pushed past the git gate.
//!
//! It restores the protection, and shows the commits that came without a decision. Its report to the journal puts
//! the adoption of those commits into the persons' inboxes. With an operator's key, it also proposes the adoption.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_client::escape::{self, shell_word};
use redlatch_client::propose::propose_once;
use redlatch_client::{Failure, authenticator};
use redlatch_executor::config::LoadedGate;
use redlatch_relay::RepairedRepository;
use redlatch_terminal::CommonOptions;
use redlatch_terminal::output::note;
use redlatch_types::records::ActionPayload;

use super::install;
use super::repository::BareRepository;

/// Options of `redlatch gate repair`.
#[derive(Args)]
#[group(required = true, multiple = false)]
pub struct Repair {
    /// On a forge: file with the access token of an administrator of the repository. It is used now, and not kept.
    #[arg(long, value_name = "FILE")]
    admin_token_file: Option<PathBuf>,
    /// With hooks: path of the bare repository.
    #[arg(long, value_name = "PATH")]
    repo: Option<PathBuf>,
}

impl Repair {
    async fn restore_protection(&self, config: &Path) -> Result<RepairedRepository, Failure> {
        let Some(folder) = &self.repo else {
            return redlatch_relay::reconnect(config, &self.admin_token_file.clone().unwrap_or_default()).await;
        };
        let gate = LoadedGate::open(config).await?.gate;
        install::install(folder, config).await?;
        let repository = BareRepository::open(folder)?;
        let comparison = gate.compare_refs(|| repository.refs()).await?;
        gate.report_comparison(&comparison, |_| {}).await?;
        Ok(RepairedRepository { gated: repository.gated()?, moved: comparison.moved })
    }

    pub(crate) async fn run(&self, config: &Path, common: &CommonOptions) -> Result<(), Failure> {
        let RepairedRepository { gated, moved } = self.restore_protection(config).await?;
        note("the git gate is the only way in again");
        for moved in moved {
            let reference = moved.resource.reference.to_string();
            note(&format!("{} has moved without a decision:", escape::value(&reference)));
            gated.describe(&moved)?.iter().for_each(|it| note(&format!("  {it}")));
            // With `--config` this process has only the gate's key.
            let next = if common.config.is_some() {
                format!(
                    "their inbox asks for that, or run redlatch propose adopt {} in a clone",
                    shell_word(&reference)
                )
            } else {
                let operator = common.current_client("operator").await?;
                let intent = propose_once(&operator, ActionPayload::AdoptHead(moved)).await?;
                authenticator::command_for_person(operator.genesis.kind, format!("redlatch approve {intent}"))
            };
            note(&format!("nothing lands there until persons adopt its head: {next}"));
        }
        Ok(())
    }
}
