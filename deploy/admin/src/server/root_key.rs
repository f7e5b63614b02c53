//! Handles the root key for the `redlatch server` commands. The server has that key only in memory, while a command
//! runs. It stores only a derived key, which encrypts the archive in each backup.

use std::path::PathBuf;

use rand_core::RngCore;
use redlatch_base::file::{self, Access};
use redlatch_base::keys::{self, backup};
use redlatch_base::world;
use redlatch_client::{ExitCode, Failure, Reporter};
use redlatch_types::{PublicKey, SigningKey};
use rustix::mm::{MlockAllFlags, mlockall};
use zeroize::Zeroizing;

use super::Dialogue;
use super::host::server_file;

/// Keeps this process out of the swap space.
pub(super) fn lock_memory(reporter: &Reporter) {
    if mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT).is_err() {
        reporter.notice("warning: cannot lock the memory, so swap space could get a copy of the root key");
    }
}

pub(super) fn generate() -> SigningKey {
    let mut seed = Zeroizing::new([0; 32]);
    world::rng().fill_bytes(&mut seed[..]);
    SigningKey::from_seed(*seed)
}

/// Shows the root key to the administrator. Succeeds only if the administrator confirms that the key is saved.
pub(super) fn hand_out(root: &SigningKey, dialogue: &impl Dialogue, reporter: &Reporter) -> Result<(), Failure> {
    reporter.notice(
        "This is the root key. It is shown once, and replaces the key of any earlier attempt. Save it as root.key in two \
         places, away from this server and from agents. Without it, no backup can be restored.",
    );
    dialogue.hand_out(&keys::pem(root)?)?;
    if dialogue.confirm("saved", "when the key is safe")? {
        return Ok(());
    }
    Err(Failure::new(ExitCode::Refused, "not confirmed: this key is void").hint("repeat the command for a new key"))
}

pub(super) fn ask(dialogue: &impl Dialogue, reporter: &Reporter) -> Result<SigningKey, Failure> {
    lock_memory(reporter);
    let pem = dialogue.ask_secret("paste the root key", "-----END")?;
    keys::parse_pem(&pem).ok_or_else(|| Failure::usage("this is no root key").hint("paste all lines of root.key"))
}

/// The file with the backup key of this root. Its name includes the root's public key, so that no backup is encrypted
/// for a root key that has been replaced.
pub(super) fn backup_key_file(root: &PublicKey) -> PathBuf {
    server_file(&format!("backup-{root}.key"))
}

pub(super) fn store_backup_key(root: &SigningKey) -> Result<(), Failure> {
    Ok(file::replace_file(&backup_key_file(&root.public_key()), &backup::derive_key(root)[..], Access::Private)?)
}
