//! Stores the chain of rosters on this host, in one file of a state folder.
//!
//! ```text
//!   genesis ─▶ stored changes, each verified again ─▶ RosterChain ─▶ changes shown by nodes ─▶ stored, if longer
//! ```
//!
//! Each link of the chain is the receipt of one roster change, which the previous roster has signed. Clients and
//! executors read the file when they start.
//! The file is not trusted: every receipt is verified again from the genesis on. The stored chain never gets shorter,
//! so an attacker cannot make this host return to nodes that were removed.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use minicbor::{Decode, Encode};
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{self, Access, FileError};
use redlatch_types::receipt::Receipt;
use redlatch_types::records::Genesis;
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Bytes, Canonical, OrganismId};

/// Name of the file in the state folder.
pub const FILE: &str = "rosters";
/// Name of the lock file. A writer locks it while replacing the file of rosters.
const LOCK: &str = "rosters.lock";

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct StoredRosters {
    /// The organism to which the rosters belong.
    #[n(0)]
    organism: OrganismId,
    /// The history in which the chain begins. It is always 0, the history of the genesis.
    #[n(1)]
    history: u64,
    /// The receipts of the roster changes as text, in order.
    #[n(2)]
    links: Vec<Bytes>,
}

/// Reads the stored rosters. Without a file, there is only the roster of the genesis.
///
/// # Errors
/// [`Failure`] if the file is damaged, belongs to another journal, or contains an invalid link.
pub fn read(folder: &Path, genesis: &Genesis) -> Result<RosterChain, Failure> {
    let path = folder.join(FILE);
    let unusable = |what: &str| {
        let text = format!("{} must not be used: {what}", path.display());
        Failure::new(ExitCode::Error, text)
            .hint("move it away only if the disk damaged it: the nodes then show the roster changes again")
    };
    let mut roster_chain = RosterChain::of_genesis(genesis)
        .map_err(|error| unusable(&format!("invalid roster in the genesis: {error}")))?;
    let Some(bytes) = file::read_if_exists(&path)? else {
        return Ok(roster_chain);
    };
    let stored = StoredRosters::from_canonical(&bytes).map_err(|error| unusable(&error.to_string()))?;
    if (stored.organism, stored.history) != (genesis.organism_id(), 0) {
        return Err(unusable("it belongs to another journal"));
    }
    let links: Result<Vec<_>, _> = stored.links.iter().map(|text| Receipt::parse(&text.0)).collect();
    let links = links.map_err(|error| unusable(&error.to_string()))?;
    for link in &links {
        let step = roster_chain.add_link_among(link, &links);
        step.map_err(|error| unusable(&error.to_string()))?;
    }
    Ok(roster_chain)
}

/// Stores the rosters durably, unless the folder already has a longer chain.
///
/// # Errors
/// [`Failure`] if the file cannot be written, or if it has a conflicting history.
pub fn store(folder: &Path, genesis: &Genesis, roster_chain: &RosterChain) -> Result<(), Failure> {
    file::create_private_folder(folder)?;
    let _lock = lock(&folder.join(LOCK))?;
    let mut stored = read(folder, genesis)?;
    let mut has_grown = false;
    for link in roster_chain.links() {
        // This fails if a different link is stored at the same position. That means a fork, and the stored link must
        // never be overwritten.
        let step = stored
            .add_link_among(link, roster_chain.links())
            .map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?;
        has_grown |= step == redlatch_types::roster_chain::LinkOutcome::Added;
    }
    if !has_grown {
        return Ok(());
    }
    let links = stored.links().iter();
    let record = StoredRosters {
        organism: genesis.organism_id(),
        history: 0,
        links: links.map(|it| Bytes(it.to_string().into_bytes())).collect(),
    };
    write(&folder.join(FILE), &record.to_canonical())
}

/// Replaces a file in a state folder.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    file::replace_file(path, bytes, Access::Private)?;
    Ok(give_to_owner(path)?)
}

/// Locks a file. Waits for other writers, which need only a moment.
pub fn lock(path: &Path) -> Result<File, Failure> {
    let mut open = OpenOptions::new();
    let open = open.create(true).truncate(false).write(true);
    let file = open.open(path).map_err(FileError::io("lock", path))?;
    give_to_owner(path)?;
    file.lock().map_err(FileError::io("lock", path))?;
    Ok(file)
}

/// If root owns the file, makes the owner of the folder its owner. Git runs a gate's hooks as the folder's owner, and
/// the hooks need the file.
fn give_to_owner(path: &Path) -> Result<(), FileError> {
    let give = || -> io::Result<()> {
        let folder = path.parent().map(fs::metadata).transpose()?;
        let Some(folder) = folder.filter(|it| it.uid() != 0) else {
            return Ok(());
        };
        if fs::metadata(path)?.uid() == 0 {
            chown(path, Some(folder.uid()), Some(folder.gid()))?;
        }
        Ok(())
    };
    give().map_err(FileError::io("change the owner of", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gives_files_to_the_owner_of_the_folder() {
        let folder = tempfile::tempdir().expect("a folder");
        if rustix::process::geteuid().is_root() {
            chown(folder.path(), Some(65_534), Some(65_534)).expect("changed");
        }
        let owner = fs::metadata(folder.path()).expect("read").uid();
        let (lock_file, stored) = (folder.path().join(LOCK), folder.path().join(FILE));
        lock(&lock_file).expect("locked");
        write(&stored, b"kept").expect("written");
        for path in [lock_file, stored] {
            assert_eq!(fs::metadata(path).expect("read").uid(), owner);
        }
    }
}
