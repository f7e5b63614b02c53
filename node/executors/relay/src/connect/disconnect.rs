//! `redlatch gate disconnect`: restores what `gate connect` has changed on a forge. It runs the steps of the undo log
//! that `connect` has stored beside the gate's configuration.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_executor::config::LoadedGate;
use redlatch_gate::GateError;
use redlatch_terminal::output::note;

use super::undo::{self, UndoLog, UndoStep};
use super::{IF_DELETED, administrator, confirm, remove_fences, remove_file, usage};
use crate::forge;

/// Options of `redlatch gate disconnect`.
#[derive(Args, Clone)]
pub struct Disconnect {
    /// File with the access token of an administrator of the repository. It is used now, and not kept.
    #[arg(long, value_name = "FILE")]
    admin_token_file: PathBuf,
    /// Do not ask.
    #[arg(long)]
    yes: bool,
}

impl Disconnect {
    /// Restores the repository's settings from before `connect`, even if the nodes are down. If a call is interrupted,
    /// a second call finishes the work.
    pub async fn run(&self, gate: &Path) -> Result<LoadedGate, redlatch_client::Failure> {
        let mut log = UndoLog::beside(gate)?;
        if log.config.url.is_empty() {
            return Err(usage(format!("{} is missing, or not connected to a forge", gate.display()))
                .hint("name the git gate's file with --config, or a development organism with --dir")
                .into());
        }
        let admin = administrator(&log.config, &self.admin_token_file)?;
        let repository = admin.find("").await.map_err(Failure::from)?.ok_or_else(|| {
            usage(format!("the forge does not show {}", log.config.project))
                .hint(format!("check the token; {IF_DELETED}"))
        })?;
        if !log.is_for(&repository) {
            return Err(usage(format!("{} is another repository now", log.config.project))
                .hint(format!("run redlatch gate connect with the new URL first; {IF_DELETED}"))
                .into());
        }
        super::check_administrator(&repository)?;
        let loaded = match LoadedGate::load(gate).await {
            Ok(loaded) => loaded,
            // `load` fails for a revoked gate, which must still be able to disconnect.
            Err(_) => LoadedGate::open(gate).await?,
        };
        note(&format!("in {}, refs will move without a decision, and no stop will undo a landing", log.config.project));
        log.steps.iter().rev().map(UndoStep::line).for_each(|it| note(&it));
        if log.repository_id.is_null() {
            note("an earlier release has connected it: restore replaced rules and remove the relay's access by hand");
        }
        confirm(self.yes, "disconnect")?;

        end_connection(gate, &loaded, &log).await?;
        if let Err(error) = loaded.gate.report_unknown(forge::DISCONNECTED).await {
            note(&format!("the journal does not record this: {error}"));
        }
        let restored = undo::restore(&log.steps, &admin, || remove_fences(&loaded, &admin)).await;
        restored
            .map_err(|error| Failure::from(error).hint("the relay has stopped; run this command again to finish"))?;
        log.steps.clear();
        log.save()?;
        Ok(loaded)
    }
}

/// Deletes `forge.toml`, which stops the relay's work for this gate. Otherwise the relay would mistake the removal of
/// the rules for an attack. Refuses while a claim of the relay is open.
async fn end_connection(gate: &Path, loaded: &LoadedGate, log: &UndoLog) -> Result<(), Failure> {
    let state = loaded.state(loaded.gate.time_limits().deadline).await.map_err(GateError::from)?;
    if forge::is_connected(gate)
        && state.stored_claims().map_err(GateError::from)?.iter().any(|it| it.lost_at.is_none())
    {
        return Err(Failure::new(ExitCode::Refused, "a push of the relay is not settled, so nothing was changed")
            .hint("run the relay until redlatch gate claims lists no open claim"));
    }
    log.save()?;
    remove_file(&gate.with_file_name(forge::FILE))
}
