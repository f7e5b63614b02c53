//! Restores the store of a node from a backup, so that the node begins a new history of the journal.
//!
//! ```text
//!   data/restoring/db    1. the new store grows here          (redlatch_raft::seed)
//!   data/db              2. the old store moves to data/before-history-N/db
//!                        3. the new store takes its place
//! ```
//!
//! The old store stays as it is until the new one is complete, and it is never deleted. All of this
//! happens inside the data folder, which can be a volume of its own. The folder's lock keeps the node from
//! starting meanwhile. After a crash the restore is repeated from its beginning.
//!
//! This module does not choose what is restored. The root's signed act of recovery says which leaves to keep, and
//! the journal's rules check each of these leaves again.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::{self, FileError};
use redlatch_base::setup::{self, SetupFailure};
use redlatch_base::transport::Credentials;
use redlatch_journal::tiles::{self, TileWriter};
use redlatch_model::config::NodeConfig;
use redlatch_model::settings::NodeSigningKeys;
use redlatch_raft::node::StartError;
use redlatch_raft::salvage::StoppedStore;
use redlatch_raft::seed::{SeedError, SeededStore, seed};
use redlatch_store::{DB_FOLDER, RocksEngine, RocksOptions, StorageFault, StoreLock};
use redlatch_tiles::TileFolder;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::merkle::leaf_hash;
use redlatch_types::records::{Genesis, RootAct, Roster, RosterNode};
use redlatch_types::{Envelope, Name, Signed};

use crate::data_folder;
use crate::files::{NodeIdentity, node_identity};
use crate::start::StartFailure;

/// Folder of the new store until it is complete, in the data folder.
const RESTORING: &str = "restoring";

/// A restored store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreOutcome {
    /// The new store.
    pub new_store: SeededStore,
    /// Where the old store is now. `None` if there was none.
    pub old_store: Option<PathBuf>,
    /// Whether the act names this node. Otherwise the node has to join the others.
    pub is_named: bool,
}

/// Why a store was not restored. The old store is then unchanged, unless the last step has failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreFailure {
    /// The configuration, a file that it names, or the data folder cannot be used.
    #[error(transparent)]
    Start(#[from] StartFailure),
    /// The backup and the act do not begin a new history.
    #[error(transparent)]
    Seed(#[from] SeedError),
    /// A file or folder cannot be moved.
    #[error(transparent)]
    File(#[from] FileError),
    /// The backup, or the act, belongs to another organism than the configured genesis.
    #[error("{what} belongs to another organism than this node")]
    OtherOrganism {
        /// The backup or the act.
        what: &'static str,
    },
    /// The leaves of the backup do not have the Merkle root that the act names.
    #[error("{} has other leaves than the act keeps", path.display())]
    OtherLeaves {
        /// The backup.
        path: PathBuf,
    },
    /// The existing store has already begun its log with this act. A second log would repeat the numbers of the first.
    #[error("the node of this host has taken part in this history: {} has its log", path.display())]
    HasBegun {
        /// The data folder.
        path: PathBuf,
    },
    /// The act gives this node's name or number to another node, or names other keys.
    #[error("the roster of the act does not name {node} with the keys of this host")]
    NotNamed {
        /// The node.
        node: Name,
    },
}

impl ProcessError for RestoreFailure {
    fn code(&self) -> ExitCode {
        match self {
            RestoreFailure::Start(error) => error.code(),
            RestoreFailure::Seed(error) => error.code(),
            RestoreFailure::File(error) => error.code(),
            RestoreFailure::OtherOrganism { .. }
            | RestoreFailure::OtherLeaves { .. }
            | RestoreFailure::HasBegun { .. }
            | RestoreFailure::NotNamed { .. } => ExitCode::Refused,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            RestoreFailure::Start(error) => error.hint(),
            RestoreFailure::Seed(error) => error.hint(),
            RestoreFailure::File(error) => error.hint(),
            RestoreFailure::OtherOrganism { .. } => {
                Some("use the backup and the act of the organism whose genesis the node's configuration names".into())
            }
            RestoreFailure::OtherLeaves { .. } => {
                Some("copy the folder for which the act was drafted again, with its folder `recovery`".into())
            }
            RestoreFailure::HasBegun { .. } => Some(
                "start the node. If a majority is lost again, run `redlatch recover collect`, and draft another act"
                    .into(),
            ),
            RestoreFailure::NotNamed { .. } => Some(
                "use the keys for which the act was drafted, or draft another act with the record of this node".into(),
            ),
        }
    }
}

/// Checks the inputs of [`restore`]: the act must fit this node, and the backup must have exactly the leaves that the
/// act keeps. Changes nothing, and does not run the journal's rules on the leaves.
pub fn check_inputs(config: &NodeConfig, backup: &Path, act: &Signed<RootAct>) -> Result<(), RestoreFailure> {
    let folder = TileFolder::new(backup);
    let genesis = check_parties(config, &folder, act)?.genesis;
    data_folder::check(&config.data, genesis.record().organism_id())?;
    let recovery = act.record().recovery.as_ref();
    let kept = recovery.ok_or(SeedError::NotARecovery)?.kept;
    let count = usize::try_from(kept.size).unwrap_or(usize::MAX);
    let mut tree = TileWriter::default();
    for leaf in leaves_of(&folder, act.record())?.take(count) {
        tree.append(leaf_hash(&leaf?));
    }
    if tree.frontier().root() == kept.root {
        Ok(())
    } else {
        Err(RestoreFailure::OtherLeaves { path: backup.to_owned() })
    }
}

/// What the checks of a recovery's act have found.
struct CheckedRecovery {
    genesis: Signed<Genesis>,
    /// Whether the act names this node.
    is_named: bool,
}

/// Checks that node, backup and act belong together.
fn check_parties(
    config: &NodeConfig,
    folder: &TileFolder,
    act: &Signed<RootAct>,
) -> Result<CheckedRecovery, RestoreFailure> {
    let CheckedRecovery { genesis, is_named } = check_act(config, act)?;
    check_not_begun(&config.data, act.envelope())?;
    if folder.genesis().map_err(SeedError::from)? != *genesis.envelope() {
        return Err(RestoreFailure::OtherOrganism { what: "the backup" });
    }
    Ok(CheckedRecovery { genesis, is_named })
}

/// Rebuilds a node's store from a backup and the signed act of the root. The old store is moved
/// aside. `progress` gets the number of leaves so far.
pub fn restore(
    config: &NodeConfig,
    backup: &Path,
    act: &Signed<RootAct>,
    progress: &mut dyn FnMut(u64),
) -> Result<RestoreOutcome, RestoreFailure> {
    let folder = TileFolder::new(backup);
    let CheckedRecovery { genesis, is_named } = check_parties(config, &folder, act)?;
    let links = folder.rosters().map_err(SeedError::from)?;
    let leaves = leaves_of(&folder, act.record())?;

    let data = &config.data;
    let owner = owner_of(data);
    data_folder::claim(data, genesis.record().organism_id())?;
    let _lock = StoreLock::new(data).map_err(unusable)?;
    let staging = empty_staging(data)?;
    // Create no ballast file here. The node reserves that disk space itself when it starts.
    let options = RocksOptions { ballast_bytes: 0 };
    let engine = RocksEngine::open(&staging, options).map_err(unusable)?;
    let new_store = seed(&engine, leaves, &links, act.envelope(), progress)?;
    drop(engine);
    let old_store = replace_store(data, &staging, new_store.history, owner)?;
    Ok(RestoreOutcome { new_store, old_store, is_named })
}

/// Returns the empty folder for the new store, after removing what an interrupted restore has left in it.
///
/// The folder itself is not removed. If the old store was already moved aside, only this folder keeps the node from
/// starting: see [`check_finished`].
fn empty_staging(data: &Path) -> Result<PathBuf, FileError> {
    let staging = data.join(RESTORING);
    file::create_private_folder(&staging)?;
    file::sync_folder(&staging)?;
    let entries = fs::read_dir(&staging).map_err(FileError::io("read", &staging))?;
    for entry in entries {
        let path = entry.map_err(FileError::io("read", &staging))?.path();
        if path.is_dir() {
            remove_folder(&path)?;
        } else {
            fs::remove_file(&path).map_err(FileError::io("remove", &path))?;
        }
    }
    Ok(staging)
}

/// Refuses to begin the log of a history for a second time.
fn check_not_begun(data: &Path, act: &Envelope) -> Result<(), RestoreFailure> {
    let store = RocksEngine::open_read_only(data).map(StoppedStore::new);
    match store.and_then(|store| store.begun_by()) {
        Ok(Some(begun_by)) if begun_by == act.digest() => Err(RestoreFailure::HasBegun { path: data.to_owned() }),
        // Errors are ignored: if the store is missing or damaged, a restore is the way to repair the node.
        _ => Ok(()),
    }
}

/// Refuses to start a node between the two moves of a restore. The node would find no store, and
/// assume that the journal has not begun.
pub fn check_finished(data: &Path) -> Result<(), StartFailure> {
    if data.join(RESTORING).exists() && !data.join(DB_FOLDER).exists() {
        return Err(StartError::HalfRestored.into());
    }
    Ok(())
}

fn unusable(fault: StorageFault) -> StartFailure {
    StartError::Storage(fault).into()
}

/// Checks that the act is for this organism, and not for other keys of this node.
fn check_act(config: &NodeConfig, act: &Signed<RootAct>) -> Result<CheckedRecovery, RestoreFailure> {
    let HostIdentity { genesis, node } = read_identity(config)?;
    let keys = config.read_keys().map_err(StartFailure::from)?;
    if act.scope().organism_id != genesis.record().organism_id() {
        let what = "the act of the root";
        return Err(RestoreFailure::OtherOrganism { what });
    }
    let Some(is_named) = is_in_roster(&act.record().roster, &node, &keys) else {
        return Err(RestoreFailure::NotNamed { node: node.name });
    };
    Ok(CheckedRecovery { genesis, is_named })
}

struct HostIdentity {
    genesis: Signed<Genesis>,
    node: NodeIdentity,
}

fn read_identity(config: &NodeConfig) -> Result<HostIdentity, StartFailure> {
    config.check()?;
    if config.rejoin {
        let text = "a restored node does not rejoin: set it to false";
        return Err(SetupFailure::setting("rejoin", text).into());
    }
    let credentials = Credentials::load(&config.tls)?;
    let genesis = setup::read_genesis(&config.genesis)?;
    setup::check_organism(genesis.record().organism_id(), &credentials)?;
    let roster = &genesis.record().roster;
    let node = node_identity(roster, &credentials.identity(), config.number, config.read_keys()?.record.public_key())?;
    Ok(HostIdentity { genesis, node })
}

/// Returns `Some(true)` if the roster lists this node, and `Some(false)` if it does not, as for a node that joins
/// later. Returns `None` for a conflict: the roster gives this node's name or number to another node, or lists other
/// keys for it.
///
/// A predecessor, which has a lower number and other keys, may have the same name without a conflict.
fn is_in_roster(roster: &Roster, node: &NodeIdentity, keys: &NodeSigningKeys) -> Option<bool> {
    let NodeIdentity { node_id: id, name } = node;
    let nodes = roster.nodes.iter().filter(|listed| listed.node_id >= *id || keys.are_of(listed));
    let named = nodes.filter(|listed| listed.node_id == *id || listed.name == *name);
    let named: Vec<&RosterNode> = named.collect();
    let mut nodes = named.iter();
    let is_this_node = nodes.all(|listed| listed.node_id == *id && listed.name == *name && keys.are_of(listed));
    is_this_node.then_some(!named.is_empty())
}

/// Iterates over a backup's leaves: first those up to its checkpoint, then the later ones saved from surviving nodes.
/// Refuses a folder with too few leaves before the long work begins.
fn leaves_of(
    folder: &TileFolder,
    act: &RootAct,
) -> Result<impl Iterator<Item = Result<Vec<u8>, SeedError>>, SeedError> {
    let recovery = act.recovery.as_ref();
    let kept = recovery.ok_or(SeedError::NotARecovery)?.kept.size;
    let checkpoint = folder.checkpoint()?;
    let checkpoint = checkpoint.and_then(|note| Checkpoint::parse(note.text()).ok());
    let size = checkpoint.map_or(0, |checkpoint| checkpoint.size);
    let survivors = folder.survivors(size)?;
    let found = size + survivors.len() as u64;
    if found < kept {
        return Err(SeedError::LeavesMissing { found, kept });
    }
    let saved = tiles::bundles(0, size).flat_map(move |bundle| match folder.leaves(bundle) {
        Ok(leaves) => leaves.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(SeedError::from(error))],
    });
    Ok(saved.chain(survivors.into_iter().map(Ok)))
}

/// Moves the old store aside and the new one into its place. Returns where the old store is.
fn replace_store(
    data: &Path,
    staging: &Path,
    history: u64,
    owner: Option<FileOwner>,
) -> Result<Option<PathBuf>, FileError> {
    let store = data.join(DB_FOLDER);
    let aside = store.exists().then(|| unused_folder(data, history));
    if let Some(aside) = &aside {
        file::create_private_folder(aside)?;
    }
    if let Some(owner) = owner {
        let given = give_to(owner, data);
        given.map_err(FileError::io("change the owner of", data))?;
    }
    if let Some(aside) = &aside {
        move_folder(&store, &aside.join(DB_FOLDER))?;
    }
    move_folder(&staging.join(DB_FOLDER), &store)?;
    remove_folder(staging)?;
    Ok(aside)
}

/// A folder for the store that history `history` replaces. A host can be restored more than once.
fn unused_folder(data: &Path, history: u64) -> PathBuf {
    let first = data.join(format!("before-history-{history}"));
    let numbered = (2_u32..).map(|n| file::beside(&first, &format!(".{n}")));
    let mut names = std::iter::once(first.clone()).chain(numbered);
    names.find(|path| !path.exists()).unwrap_or(first)
}

/// Renames a folder durably.
fn move_folder(from: &Path, to: &Path) -> Result<(), FileError> {
    fs::rename(from, to).map_err(FileError::io("move", from))?;
    file::sync_folder(to)?;
    file::sync_folder(from)
}

fn remove_folder(path: &Path) -> Result<(), FileError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(FileError::io("remove", path)(error)),
        _ => Ok(()),
    }
}

#[derive(Clone, Copy)]
struct FileOwner {
    user: u32,
    group: u32,
}

/// Owner and group of the data folder, or of the folder in which it will be created.
fn owner_of(data: &Path) -> Option<FileOwner> {
    let found = data.ancestors().find_map(|path| fs::metadata(path).ok())?;
    Some(FileOwner { user: found.uid(), group: found.gid() })
}

/// Gives everything in a folder that the Unix user root owns to `owner`. Root often runs the restore,
/// because only root can read the keys, and the node runs as another user.
fn give_to(owner: FileOwner, path: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    let FileOwner { user, group } = owner;
    if user != 0 && found.uid() == 0 {
        lchown(path, Some(user), Some(group))?;
    }
    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            give_to(owner, &entry?.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use redlatch_types::{NodeId, SigningKey};

    use super::*;
    use redlatch_kit::development_genesis;

    fn folder(name: &str) -> PathBuf {
        let name = format!("redlatch-restore-{name}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        remove_folder(&path).expect("removed");
        path
    }

    fn create(path: &Path) {
        file::create_private_folder(path).expect("created");
    }

    #[test]
    fn every_restore_keeps_the_store_that_it_replaces() {
        let data = folder("twice");
        let staging = data.join(RESTORING);
        let replace = || {
            create(&staging.join(DB_FOLDER));
            replace_store(&data, &staging, 1, None).expect("replaced")
        };
        assert_eq!(replace(), None);
        assert_eq!(replace(), Some(data.join("before-history-1")));
        assert_eq!(replace(), Some(data.join("before-history-1.2")));
        for kept in ["db", "before-history-1/db", "before-history-1.2/db"] {
            assert!(data.join(kept).is_dir(), "{kept}");
        }
        assert!(!staging.exists());
        remove_folder(&data).expect("removed");
    }

    #[test]
    fn a_node_that_joins_later_is_restored_too() {
        let key = |seed| Arc::new(SigningKey::from_seed([seed; 32]));
        let keys = |seed| NodeSigningKeys { log: key(seed), cosigner: key(seed + 10), record: key(seed + 20) };
        let name = |name: &str| Name::new(name).expect("a name");
        let mut roster = development_genesis().roster;
        let n2 = &mut roster.nodes[1];
        let (id, own) = (n2.node_id, keys(1));
        n2.log_key = own.log.public_key();
        n2.cosigner_key = own.cosigner.public_key();
        n2.record_key = own.record.public_key();
        let names = |node: (NodeId, &str), keys| {
            is_in_roster(&roster, &NodeIdentity { node_id: node.0, name: name(node.1) }, &keys)
        };
        assert_eq!(names((id, "n2"), own), Some(true));
        assert_eq!(names((NodeId(9), "n9"), keys(2)), Some(false));
        assert_eq!(names((id, "n2"), keys(2)), None, "other keys");
        assert_eq!(names((NodeId(9), "n2"), keys(1)), None, "another number");
        assert_eq!(names((id, "n9"), keys(1)), None, "another name");
        assert_eq!(names((NodeId(9), "n2"), keys(2)), Some(false), "a later replacement");
    }

    #[test]
    fn no_node_starts_between_the_two_moves_of_a_restore() {
        let data = folder("interrupted");
        let is_refused = || check_finished(&data).is_err();
        assert!(!is_refused(), "a new folder");
        create(&data.join(RESTORING).join(DB_FOLDER));
        assert!(is_refused(), "the store has moved away");
        let staging = empty_staging(&data).expect("emptied");
        assert!(!staging.join(DB_FOLDER).exists(), "the restore is repeated");
        assert!(is_refused(), "the repeated restore has only begun");
        create(&data.join(DB_FOLDER));
        assert!(!is_refused(), "the old store is still there");
        remove_folder(&data).expect("removed");
    }
}
