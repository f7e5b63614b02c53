//! `redlatch key seal` and `key unseal`: encrypt the keys of a node, verifier, sentinel or actuator with the host's
//! TPM, and decrypt them again.
//!
//! The TPM decrypts a key only while its measurements of the boot stay the same. A drop-in for the party's unit passes
//! each key to the service as a systemd credential.
//!
//! ```text
//!   encrypt and test each key ─▶ KEY.sealed ─▶ the unit's drop-in ─▶ reload systemd ─▶ delete KEY
//! ```
//!
//! The service can start after each of these steps, and repeating an interrupted command completes the work.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use clap::{Args, ValueEnum};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError, tpm_encrypted};
use redlatch_base::keys::{KeyError, load_key};
use redlatch_client::Failure;

use super::enrolment::PartyRole;
use super::system::run;
use crate::instance::with_unit_of;

const UNITS: &str = "/etc/systemd/system";

/// Where a party has its keys and its unit.
#[derive(Args)]
pub struct PartyPaths {
    /// Folder of the party, as given to `redlatch enrol`.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
    /// Folder with the drop-ins of systemd's units.
    #[arg(long, value_name = "DIR", default_value = UNITS)]
    pub units: PathBuf,
}

/// Options of `redlatch key seal`.
#[derive(Args)]
pub struct SealKeys {
    /// Registers of the TPM whose measurements must stay the same, from 0 to 15, such as 4+7.
    #[arg(long, required = true, value_delimiter = '+', value_parser = clap::value_parser!(u8).range(..16))]
    pub pcrs: Vec<u8>,
    /// Keep the plain files too, to try a reboot.
    #[arg(long)]
    pub keep: bool,
    /// The party.
    #[command(flatten)]
    pub place: PartyPaths,
}

/// The secrets of a party, as its unit loads them.
struct UnitCredentials {
    /// Name of each credential, and its plain file.
    files: Vec<(String, PathBuf)>,
    drop_in: PathBuf,
}

impl PartyPaths {
    fn credentials(&self) -> Result<UnitCredentials, Failure> {
        let keys = self.folder.canonicalize().map_err(FileError::io("read", &self.folder))?.join("keys");
        let party = String::from_utf8_lossy(&file::read_file(&keys.join("party"))?).into_owned();
        let role = party.split_once('/').and_then(|(role, _)| PartyRole::from_str(role, false).ok());
        let role = role.filter(|it| it.is_roster_member()).ok_or_else(|| {
            Failure::new(ExitCode::Usage, format!("the keys of {party} cannot be sealed"))
                .hint("name the --folder of a node, verifier, sentinel or actuator")
        })?;
        let signing = role.key_names().iter().map(|name| (format!("{name}.key"), keys.join(format!("{name}.key"))));
        let share = (role == PartyRole::Verifier).then(|| ("share".to_owned(), keys.join("share.passphrase")));
        // systemd reads drop-ins in the order of their names. `sealed.conf` must come after `beside-a-node.conf`, which
        // resets the unit's credentials.
        let drop_in = self.units.join(with_unit_of(&self.folder, &format!("redlatch-{role}.service.d/sealed.conf")));
        Ok(UnitCredentials { files: signing.chain(share).collect(), drop_in })
    }

    /// Makes systemd read its units again, if systemd runs and `units` is its real folder.
    fn reload(&self) -> Result<(), Failure> {
        if self.units == Path::new(UNITS) && Path::new("/run/systemd/system").exists() {
            run(Command::new("systemctl").arg("daemon-reload"), b"")
        } else {
            Ok(())
        }
    }
}

/// Seals the keys to the TPM's current measurements, even if they are already sealed. Returns the sealed files.
///
/// # Errors
/// [`Failure`] without a change, if the TPM cannot encrypt and decrypt every key.
pub fn seal(request: &SealKeys) -> Result<Vec<PathBuf>, Failure> {
    let UnitCredentials { files, drop_in } = request.place.credentials()?;
    if files.iter().any(|(_, plain)| matches!(load_key(plain), Err(KeyError::InToken(_)))) {
        return Err(Failure::new(ExitCode::Usage, "a key in a token cannot be sealed")
            .hint("seal its PIN with systemd-creds, and pass it with LoadCredentialEncrypted=token.pin"));
    }
    let contents = files.iter().map(|(name, plain)| tpm_encrypted::encrypt(plain, name, &request.pcrs));
    let contents: Vec<Vec<u8>> = contents.collect::<Result<_, _>>()?;
    let mut text = "# From `redlatch key seal`. Each line replaces a credential of the unit.\n[Service]\n".to_owned();
    for ((name, plain), content) in files.iter().zip(contents) {
        let path = tpm_encrypted::path_of(plain);
        file::replace_file(&path, &content, Access::Private)?;
        text.push_str(&format!("LoadCredentialEncrypted={name}:{}\n", path.display()).replace('%', "%%"));
    }
    run(Command::new("install").arg("-d").args(drop_in.parent()), b"")?;
    drop_in.parent().map_or(Ok(()), file::sync_folder)?;
    file::replace_file(&drop_in, text.as_bytes(), Access::Public)?;
    request.place.reload()?;
    if !request.keep {
        files.iter().try_for_each(|(_, plain)| remove(plain))?;
    }
    Ok(files.iter().map(|(_, plain)| tpm_encrypted::path_of(plain)).collect())
}

/// Stores the keys as plain files again, and returns their paths. Needs no TPM for a plain file that exists.
///
/// # Errors
/// [`Failure`] if a key cannot be decrypted, or if its sealed and plain files differ. All sealed files then stay.
pub fn unseal(paths: &PartyPaths) -> Result<Vec<PathBuf>, Failure> {
    let UnitCredentials { files, drop_in } = paths.credentials()?;
    files
        .iter()
        .filter(|(_, plain)| tpm_encrypted::can_decrypt(plain))
        .try_for_each(|(_, plain)| tpm_encrypted::compare(plain))?;
    for (_, plain) in &files {
        // `read_private` decrypts the sealed file if that has replaced the plain one.
        file::replace_file(plain, &file::read_private(plain)?, Access::Private)?;
    }
    remove(&drop_in)?;
    paths.reload()?;
    files.iter().try_for_each(|(_, plain)| remove(&tpm_encrypted::path_of(plain)))?;
    Ok(files.into_iter().map(|(_, plain)| plain).collect())
}

/// Deletes a file durably, if it exists.
fn remove(path: &Path) -> Result<(), FileError> {
    match fs::remove_file(path) {
        Ok(()) => file::sync_folder(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(FileError::io("delete", path)(error)),
    }
}
