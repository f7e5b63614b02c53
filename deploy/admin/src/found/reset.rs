//! `redlatch key reset`: gives a verifier or the sentinel new signing keys and an empty store, after it has lost data.
//!
//! The command deletes nothing: it renames the old keys and the old store to `NAME.old`. The store is renamed last, and
//! that marks the reset as complete. So after a crash before that step, a repeat generates the keys again.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::file::{self, FileError, tpm_encrypted};
use redlatch_base::{keys, world};
use redlatch_client::Failure;
use redlatch_client::answer::{NewKey, ResetKeys};
use redlatch_service::store::DataFolder;

use crate::doctor::configuration::{self, Configuration};

/// The suffix of a key file or store that was moved aside.
const OLD: &str = ".old";

/// Options of `redlatch key reset`.
#[derive(Args)]
pub struct ResetParty {
    /// Role of the party.
    #[arg(value_parser = ["verifier", "sentinel"])]
    pub role: String,
    /// Folder with the party's configuration, or the folder above it.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
}

/// Moves the party's store and signing keys aside, and generates new keys. Until the party starts again, a repeat only
/// shows these keys.
///
/// # Errors
/// [`Failure`] without a change if the party runs, or if a key is sealed or in a token.
pub fn reset(request: &ResetParty) -> Result<ResetKeys, Failure> {
    let party = find(request)?;
    let data = party.file("data").ok_or_else(|| Failure::usage(format!("{} lacks `data`", party.path.display())))?;
    let mut files = party.secrets();
    files.retain(|(name, _)| ["vote", "witness", "sentinel"].contains(&name.as_str()));
    files.sort();
    let is_repeat = !data.exists() && file::beside(&data, OLD).exists();
    if !is_repeat {
        files.iter().try_for_each(|(_, path)| check_plain(path))?;
        // This fails if the party is running.
        let _lock = DataFolder::open(&data)?;
        for (_, path) in &files {
            move_aside(path)?;
            keys::create_key(path, &mut world::rng())?;
        }
        move_aside(&data)?;
    }
    let mut answer = ResetKeys { keys: Vec::new(), data: data.display().to_string() };
    for (_, path) in files {
        let public_key = keys::load_key(&path)?.public_key().to_string();
        answer.keys.push(NewKey { public_key, file: path.display().to_string() });
    }
    Ok(answer)
}

/// Finds the only configuration of this role, in `folder` or directly below it.
fn find(ResetParty { role, folder }: &ResetParty) -> Result<Configuration, Failure> {
    let wanted = format!("{role}.toml");
    let mut found = configuration::find_below(folder).into_iter().filter(|(name, _)| *name == wanted);
    match (found.next(), found.next()) {
        (Some((_, only)), None) if ["verifier", "sentinel"].contains(&role.as_str()) => only,
        _ => Err(Failure::usage(format!("{} does not have exactly one {role} to reset", folder.display()))
            .hint("run the command on the host of the verifier or sentinel, or name its --folder")),
    }
}

/// Refuses a key that is sealed or in a hardware token. The new key would be a plain file, so the reset would silently
/// remove that protection.
fn check_plain(path: &Path) -> Result<(), Failure> {
    if tpm_encrypted::path_of(path).exists() {
        return Err(Failure::usage(format!("{} is sealed", path.display()))
            .hint("run redlatch key unseal first, and redlatch key seal afterwards"));
    }
    if matches!(keys::load_key(path), Err(keys::KeyError::InToken(_))) {
        return Err(Failure::usage(format!("{} is in a token", path.display()))
            .hint("move the party's signing keys and its data aside, and run redlatch key new with --token"));
    }
    Ok(())
}

/// Renames `path`, if it exists, by appending `.old` until the name is unused.
fn move_aside(path: &Path) -> Result<(), FileError> {
    if !path.exists() {
        return Ok(());
    }
    let mut target = file::beside(path, OLD);
    while target.exists() {
        target = file::beside(&target, OLD);
    }
    std::fs::rename(path, &target).map_err(FileError::io("move", path))?;
    file::sync_folder(&target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resets_a_stopped_verifier_once_and_leaves_the_node_beside_it() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name);
        let _node = DataFolder::open(&path("data")).expect("locked");
        let verifier = DataFolder::open(&path("verifier/data")).expect("locked");
        std::fs::write(path("node.toml"), "data = './data'").expect("written");
        std::fs::write(path("verifier/verifier.toml"), "data = './data'\nkeys.vote = './vote.key'").expect("written");
        let old = keys::create_key(&path("verifier/vote.key"), &mut world::rng()).expect("a key").public_key();
        let request = ResetParty { role: "verifier".to_owned(), folder: folder.path().to_owned() };
        assert!(reset(&request).is_err(), "it runs");
        drop(verifier);
        let answer = reset(&request).expect("new keys");
        assert_ne!(answer.keys[0].public_key, old.to_string());
        assert_eq!(reset(&request), Ok(answer));
        assert_eq!(keys::load_key(&path("verifier/vote.key.old")).expect("kept").public_key(), old);
        assert!(path("data").exists() && path("verifier/data.old").exists());
    }
}
