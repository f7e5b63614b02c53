//! Writes the store of a node that begins a new history of the journal: the leaves of a backup, and
//! the act of the root that follows them.
//!
//! ```text
//!   leaf ─▶ signatures ─▶ decided again ─▶ leaf, tree nodes, index ─┐ all equal?
//!   act of the root ─▶ State::begin_history ─▶ first leaves ────────┴▶ base record: the store is complete
//! ```
//!
//! Each leaf of the backup is checked: its signatures must be valid, and the journal's rules must give the same leaf
//! again.
//!
//! The result depends only on the leaves, the links and the act. So all nodes begin with equal
//! stores, and no node has to trust another one. If the process ends early, no node opens the store
//! ([`crate::apply::base`]), and the restore begins again with a new one.
//!
//! This module reads no files. It does not choose what the new history keeps: the root has signed
//! that choice in the act.

use futures::executor::block_on;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_journal::replay::{CheckedLeaf, LeafFault, Replay};
use redlatch_journal::{EntryResults, IndexKey, State};
use redlatch_store::{Durability, Engine, FORMAT_KEY, Family, FormatRecord, StorageFault, WriteBatch};
use redlatch_tiles::{CHANGED_HINT, TileFolderError};
use redlatch_types::chain::TrustedRoster;
use redlatch_types::event::Event;
use redlatch_types::note::KeyError;
use redlatch_types::policy::PolicyError;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::{Genesis, JournalRecovery, RootAct};
use redlatch_types::{Digest, Envelope, Refusal, RosterEpoch, Signed};

use crate::apply::base;
use crate::archive;
use crate::heads::chain;

/// A batch is written once its leaves have this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// Why a store does not begin a new history.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] TileFolderError),
    /// The act is not signed, or begins no new history.
    #[error("the act of the root begins no new history of the journal")]
    NotARecovery,
    /// The store already has data.
    #[error("the store is not empty")]
    NotEmpty,
    /// A leaf of the backup is not valid.
    #[error("leaf {position} of the backup is bad: {why}")]
    BadLeaf {
        /// Its position.
        position: u64,
        /// What is wrong with it.
        why: LeafFault,
    },
    /// The backup has fewer leaves than the act keeps.
    #[error("the backup has {found} of the {kept} leaves that the act keeps")]
    LeavesMissing {
        /// Leaves in the backup.
        found: u64,
        /// Leaves that the act keeps.
        kept: u64,
    },
    /// The root did not sign this act for these leaves, or its terms are not sound.
    #[error("the act of the root does not follow the leaves of the backup: {0}")]
    Refused(Refusal),
    /// The roster of the act cannot be used.
    #[error("the roster of the act: {0}")]
    Roster(#[from] PolicyError),
    /// A key in the roster of the act cannot verify signatures.
    #[error("the roster of the act: {0}")]
    RosterKeys(#[from] KeyError),
    /// The new store has failed.
    #[error("the new store: {0}")]
    Storage(#[from] StorageFault),
}

impl ProcessError for SeedError {
    fn code(&self) -> ExitCode {
        match self {
            SeedError::Backup(error) => error.code(),
            SeedError::NotARecovery => ExitCode::Usage,
            SeedError::Refused(_) => ExitCode::Refused,
            _ => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            SeedError::Backup(error) => return error.hint(),
            SeedError::NotARecovery => "`redlatch recover draft` writes the act, and the root signs it",
            SeedError::BadLeaf { .. } => CHANGED_HINT,
            SeedError::LeavesMissing { .. } => {
                "use the folder for which the act was drafted, with its leaves of survivors"
            }
            SeedError::Refused(_) => "use the folder for which the act was drafted",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

/// A complete store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeededStore {
    /// Leaves of the backup that the new history keeps.
    pub leaves: u64,
    /// Number of the new history.
    pub history: u64,
    /// Digest of the state after the act. It is equal on all nodes.
    pub digest: Digest,
}

/// Writes the leaves that `act` keeps, and the act after them, into a new store. Further `leaves` are ignored. `links`
/// are the receipts of all changes of the roster, in order. `progress` is called with the number of leaves so far.
///
/// Blocks until the disk has answered. A simulated disk must therefore have no delay.
///
/// # Errors
/// [`SeedError`]. The store is then incomplete, and no node opens it.
pub fn seed<E: Engine>(
    engine: &E,
    leaves: impl Iterator<Item = Result<Vec<u8>, SeedError>>,
    links: &[Receipt],
    act: &Envelope,
    progress: &mut dyn FnMut(u64),
) -> Result<SeededStore, SeedError> {
    seed_in_batches(engine, leaves, links, act, progress, BATCH_BYTES)
}

fn seed_in_batches<E: Engine>(
    engine: &E,
    leaves: impl Iterator<Item = Result<Vec<u8>, SeedError>>,
    links: &[Receipt],
    act: &Envelope,
    progress: &mut dyn FnMut(u64),
    batch_bytes: usize,
) -> Result<SeededStore, SeedError> {
    let act = act.open::<RootAct>();
    let act = act.map_err(|_| SeedError::NotARecovery)?;
    let recovery = act.record().recovery.as_ref();
    let recovery = recovery.ok_or(SeedError::NotARecovery)?;
    if !is_new(engine)? {
        return Err(SeedError::NotEmpty);
    }
    let mut batch = WriteBatch::new();
    batch.put(Family::Meta, FORMAT_KEY, FormatRecord::CURRENT_ONLY.to_bytes());
    base::put_seeding(&mut batch, act.envelope());
    block_on(engine.write(batch, Durability::Synced))?;

    let mut kept = BackupLeaves::default();
    let mut batch = WriteBatch::new();
    let mut bytes = 0;
    let count = usize::try_from(recovery.kept.size).unwrap_or(usize::MAX);
    for leaf in leaves.take(count) {
        let leaf = leaf?;
        bytes += leaf.len();
        kept.add(leaf, &mut batch)?;
        if bytes >= batch_bytes {
            let full = std::mem::take(&mut batch);
            block_on(engine.write(full, Durability::Buffered))?;
            bytes = 0;
        }
        progress(kept.size());
    }
    if !batch.is_empty() {
        block_on(engine.write(batch, Durability::Buffered))?;
    }
    let digest = complete_store(engine, kept.finish(recovery)?, links, &act)?;
    Ok(SeededStore { leaves: recovery.kept.size, history: recovery.history, digest })
}

/// Whether nothing but the format was ever written.
fn is_new<E: Engine>(engine: &E) -> Result<bool, StorageFault> {
    for family in Family::ALL {
        let last = engine.last(family)?;
        let first = engine.scan(family, &[], &[u8::MAX], 1)?;
        let mut rows = first.iter().chain(&last);
        if !rows.all(|(key, _)| family == Family::Meta && key == FORMAT_KEY) {
            return Ok(false);
        }
    }
    Ok(true)
}

struct ReplayedBackup {
    genesis: Box<Genesis>,
    /// The state after the last kept leaf.
    state: State,
}

/// The leaves of the backup so far.
#[derive(Default)]
struct BackupLeaves {
    replay: Replay,
    genesis: Option<Box<Genesis>>,
}

impl BackupLeaves {
    fn size(&self) -> u64 {
        self.replay.state().log.frontier.size()
    }

    /// Checks the next leaf, and adds it to `batch` with its tree nodes and index rows.
    fn add(&mut self, leaf: Vec<u8>, batch: &mut WriteBatch) -> Result<(), SeedError> {
        let position = self.size();
        let bad = |why| SeedError::BadLeaf { position, why };
        let checked = CheckedLeaf::of(&leaf).map_err(bad)?;
        if let Event::Bootstrapped { genesis, .. } = checked.event() {
            self.genesis = Some(genesis.clone());
        }
        let keys = IndexKey::of(checked.event()).into_iter();
        let index: Vec<_> = keys.map(|key| (key.to_bytes(), position)).collect();
        let nodes = self.replay.take(checked).map_err(bad)?;
        archive::put(batch, position, [leaf], &nodes, index);
        Ok(())
    }

    fn finish(self, recovery: &JournalRecovery) -> Result<ReplayedBackup, SeedError> {
        let found = self.size();
        let kept = recovery.kept.size;
        let missing = SeedError::LeavesMissing { found, kept };
        let genesis = match self.genesis {
            Some(genesis) if found >= kept => genesis,
            _ => return Err(missing),
        };
        let state = self.replay.finish();
        let state = state.map_err(|why| SeedError::BadLeaf { position: found, why })?;
        Ok(ReplayedBackup { genesis, state })
    }
}

/// Writes the first leaves of the new history, the chain of rosters, and the base record in one batch. Returns the
/// digest of the state after the act.
fn complete_store<E: Engine>(
    engine: &E,
    backup: ReplayedBackup,
    links: &[Receipt],
    act: &Signed<RootAct>,
) -> Result<Digest, SeedError> {
    let ReplayedBackup { genesis, mut state } = backup;
    let governance = state.authority.governance.as_ref();
    let last_roster = governance.map_or(RosterEpoch(1), |it| it.roster.roster_epoch);
    let applied = state.begin_history(act).map_err(SeedError::Refused)?;
    let governance = state.authority.governance.as_ref();
    let governance = governance.ok_or(SeedError::Refused(Refusal::WrongState))?;
    let trust = base::trust_in(&genesis, governance)?;

    let mut batch = WriteBatch::new();
    let genesis_trust = TrustedRoster::of_genesis(&genesis)?;
    // Take links only up to the last kept roster. The backup may also have links whose leaves are lost.
    let links = chain::links_after(genesis_trust, last_roster, links.to_vec());
    for (epoch, link) in &links {
        chain::put_link(&mut batch, *epoch, link);
    }
    let origin = *trust.policy().origin();
    for change in chain::changes_in(&applied, &act.record().roster, origin)? {
        chain::put_pending(&mut batch, &change);
    }
    let EntryResults { first_leaf, leaves, nodes, index, authority, .. } = applied;
    let index = index.into_iter();
    let index = index.map(|(key, position)| (key.to_bytes(), position));
    archive::put(&mut batch, first_leaf, leaves, &nodes, index);
    base::put_base(&mut batch, state.to_bytes_with(&authority), act.envelope());
    block_on(engine.write(batch, Durability::Synced))?;
    Ok(Digest::of(&authority))
}

#[cfg(test)]
mod tests;
