//! `redlatch server backup`: saves the journal, and an archive of the keys and settings that a new server needs. The
//! archive is encrypted with a key that a restore derives from the root key.
//!
//! Both go into a folder on this server. The administrator's shell command (`--backup-command`) then copies that folder
//! to another machine.

use std::path::Path;
use std::process::{Command, Stdio};

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::{keys, world};
use redlatch_client::{Client, ClientConfig, ExitCode, Failure, Reporter, status};
use redlatch_types::PublicKey;
use zeroize::Zeroizing;

use super::host::{self, BACKUP_FOLDER, LAST_COPY_FOLDER, PARTIES_FOLDER, RELAY_TOKEN, SETTINGS, server_file};
use super::settings::ServerSettings;
use super::{parties, root_key, units};
use crate::found::system::HostSystem;
use crate::invite::CONSOLE_FOLDER;

/// The archive's name in the backup's folder.
pub(super) const ARCHIVE: &str = "server.sealed";

/// Saves and verifies the journal, and runs the server's backup command.
///
/// # Errors
/// [`Failure`] if a step fails. `redlatch status` then still shows the age of the last successful copy.
pub async fn back_up(reporter: &Reporter) -> Result<(), Failure> {
    let _lock = host::begin_command()?;
    let settings = ServerSettings::read_existing()?;
    // Wait for the nodes. If the server was off at the time of the backup, the timer fires while they are starting.
    host::retry(async || host::operator().await?.in_force().await).await?;
    save(&settings, reporter).await
}

pub(super) async fn save(settings: &ServerSettings, reporter: &Reporter) -> Result<(), Failure> {
    let folder = Path::new(BACKUP_FOLDER);
    host::call("systemctl", &["start", units::BACKUP_SERVICE])?;
    let kernel = host::operator().await?.in_force().await?.kernel;
    if kernel.is_one_server() {
        let owner = HostSystem::local().owner(folder, folder);
        let owner =
            owner.ok_or_else(|| Failure::new(ExitCode::Error, format!("no service has written {BACKUP_FOLDER}")))?;
        owner.store(&folder.join(ARCHIVE), &encrypted_archive(&kernel.pinned_external_root_key)?)?;
    }
    let Some(command) = settings.backup_command.as_ref().filter(|it| !it.is_empty()) else {
        // An organism that has moved to separate servers refuses `server found`, so it needs other advice.
        let repair = if kernel.is_one_server() {
            "run redlatch server found --backup-command".to_owned()
        } else {
            format!("set backup-command in {}", server_file(SETTINGS).display())
        };
        reporter.notice(format!("warning: the backup is only in {BACKUP_FOLDER}: {repair}"));
        return Ok(());
    };
    if let Err(failure) = copy(command, folder, Path::new(LAST_COPY_FOLDER)) {
        host::operator().await?.report_failed_backup(&failure).await;
        return Err(failure);
    }
    status::report_backup(&Client::open(ClientConfig { backup: LAST_COPY_FOLDER.into(), ..host::operator_config()? })?)
        .await;
    reporter.notice("the backup command has copied the backup");
    Ok(())
}

/// Refuses to seal the keys in this folder while the archive has them, because a new server could not open them.
///
/// # Errors
/// [`Failure`] with the way out.
pub fn check_not_archived(folder: &Path) -> Result<(), Failure> {
    let archive = Path::new(BACKUP_FOLDER).join(ARCHIVE);
    if archive.exists() && folder.canonicalize().map_err(FileError::io("read", folder))?.starts_with(PARTIES_FOLDER) {
        let text = "the backup of this server has these keys, and a new server could not open them if they were sealed";
        return Err(Failure::new(ExitCode::Usage, text)
            .hint(format!("move to separate servers first, and then delete {}", archive.display())));
    }
    Ok(())
}

/// Runs the backup command on `folder`. If the command succeeds, puts the backup's signed tree head into the folder
/// `copied`, as the record of the last successful copy.
pub(super) fn copy(command: &str, folder: &Path, copied: &Path) -> Result<(), Failure> {
    let mut shell = Command::new("bash");
    shell.args(["-o", "pipefail", "-ec", command, "bash"]).arg(folder).current_dir("/").stdin(Stdio::null());
    host::run_visibly("the backup command", &mut shell)?;
    std::fs::create_dir_all(copied).map_err(FileError::io("create", copied))?;
    for name in ["genesis", "rosters", "checkpoint"] {
        // Copy only regular files. The copy is public, so root must not follow a symbolic link that the folder's owner
        // has put there.
        if folder.join(name).symlink_metadata().is_ok_and(|it| it.is_file()) {
            file::replace_file(&copied.join(name), &file::read_file(&folder.join(name))?, Access::Public)?;
        }
    }
    Ok(())
}

fn encrypted_archive(root: &PublicKey) -> Result<Vec<u8>, Failure> {
    let key = file::read_private(&root_key::backup_key_file(root))
        .map_err(|error| Failure::from(error).hint("run redlatch server found, which asks for the present root key"))?;
    let encrypted = keys::backup::encrypt(&key, &archive(Path::new("/"))?, &mut world::rng());
    // A restore could not read a larger file.
    let readable = encrypted.filter(|bytes| bytes.len() as u64 <= file::FILE_BYTES_MAX);
    readable.ok_or_else(|| {
        Failure::new(ExitCode::Error, format!("the backup key is damaged, or {PARTIES_FOLDER} is too large"))
    })
}

/// A tar archive of the settings and keys. It leaves out the forge's tokens, and the parties that a restore replaces.
/// `top` is the top of the file system.
pub(super) fn archive(top: &Path) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let mut tar = Command::new("tar");
    tar.arg("--create").arg("--directory").arg(top).args(["--exclude", "git.token*", "--exclude", RELAY_TOKEN]);
    for party in parties::instances().iter().filter(|it| it.is_replaced_by_restore()) {
        tar.arg("--exclude").args(party.folder.file_name());
    }
    tar.args([PARTIES_FOLDER, &format!("{CONSOLE_FOLDER}/persons")].map(|it| it.trim_start_matches('/')));
    let output = tar.output().map_err(FileError::io("run", Path::new("tar")))?;
    let bytes = Zeroizing::new(output.stdout);
    if !output.status.success() {
        return Err(Failure::new(ExitCode::Error, String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(bytes)
}

/// Renames the backup folder, if it exists. This keeps the backup of a removed organism, and frees the folder for a new
/// organism, whose journal would not continue that backup.
pub(super) fn set_aside() -> Result<(), Failure> {
    if !Path::new(BACKUP_FOLDER).exists() {
        return Ok(());
    }
    host::call("mv", &["-T", BACKUP_FOLDER, &format!("{BACKUP_FOLDER}-{}", world::now_unix_ms())])
}
