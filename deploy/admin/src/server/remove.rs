//! `redlatch server remove`: removes redlatch's protection from the repositories on their forge, and deletes the
//! organism from this server. Only the last backup stays.

use std::path::Path;

use clap::Args;
use redlatch_client::{Failure, Reporter};

use super::host::{
    self, BACKUP_FOLDER, LAST_COPY_FOLDER, OPERATOR_CONFIG, PARTIES_FOLDER, RESTORE_FOLDER, SERVER_FOLDER,
};
use super::parties;
use super::settings::ServerSettings;
use super::units::{self, PROFILE, UNITS};
use super::{Dialogue, forge};
use crate::advised::check_confirmed;
use crate::services::FORGE_FILE;

/// Options of `redlatch server remove`.
#[derive(Args)]
pub struct RemoveServer {
    /// Leave the forge as it is, because another server continues this organism.
    #[arg(long)]
    keep_protection: bool,
}

/// Undoes `found` or `restore`, also an unfinished one.
///
/// # Errors
/// [`Failure`] of the first step that fails. A repeat continues there.
pub async fn remove(request: &RemoveServer, dialogue: &impl Dialogue, reporter: &Reporter) -> Result<(), Failure> {
    let _lock = host::begin_command()?;
    if !Path::new(SERVER_FOLDER).exists() && !Path::new(RESTORE_FOLDER).exists() {
        reporter.notice("this server has no organism");
        return Ok(());
    }
    host::check_still_one_server().await?;
    check_confirmed(dialogue.confirm("remove", "to delete this server's journal and keys")?, "removed")?;
    let mut folders = host::entries(PARTIES_FOLDER);
    folders.retain(|folder| folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with("gate-")));
    for gate in folders.iter().filter(|_| !request.keep_protection) {
        // After an interrupted `gate connect`, only `forge-undo.json` exists.
        if [FORGE_FILE, "forge-undo.json"].iter().any(|it| gate.join(it).exists()) {
            reporter.notice(format!("giving back the repository of {}", gate.display()));
            forge::disconnect(gate, &forge::ask_token(dialogue, forge::ADMINISTRATOR)?)?;
        }
    }
    remove_units()?;
    // Delete the operator's configuration first. If this command is interrupted, its repeat would otherwise try to use
    // a configuration whose keys are already deleted.
    host::delete(OPERATOR_CONFIG)?;
    folders.extend(parties::instances().into_iter().chain(parties::clients()).map(|it| it.folder));
    folders.iter().try_for_each(host::delete)?;
    // Delete the home folder of every account, except the home that contains the backup.
    units::accounts()
        .iter()
        .filter(|(_, home)| !BACKUP_FOLDER.starts_with(home))
        .try_for_each(|(_, home)| host::delete(home))?;
    host::set_local_name(None)?;
    [PROFILE, LAST_COPY_FOLDER, RESTORE_FOLDER, SERVER_FOLDER].iter().try_for_each(host::delete)?;
    reporter.notice(format!(
        "removed; the locked accounts and {BACKUP_FOLDER} stay. Delete this server's token on the forge"
    ));
    Ok(())
}

fn remove_units() -> Result<(), Failure> {
    // Only the units' names are needed, so the settings and paths can be empty.
    let mut names = Vec::from(units::texts(&ServerSettings::default(), Path::new("")).map(|(it, _)| it.to_owned()));
    names.extend(parties::instances().iter().flat_map(|it| it.instance().units(Path::new(""))).map(|(it, _)| it));
    names.retain(|it| Path::new(UNITS).join(it).exists());
    if !names.is_empty() {
        units::systemctl(&["disable", "--now"], &names)?;
    }
    for name in names {
        host::delete(format!("{UNITS}/{name}.d"))?;
        host::delete(format!("{UNITS}/{name}"))?;
    }
    host::call("systemctl", &["daemon-reload"])
}
