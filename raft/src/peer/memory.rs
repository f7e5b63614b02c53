//! The peer table of a running node: what the nodes remember of each other's disks. If a disk loses
//! data, the tables of the peers show it. [`crate::peer::peers`] has the rules.
//!
//! A *promise* is a vote or an acknowledged entry, which a node must never forget. The table has one row for each node,
//! with the number of its boots and its highest promises.
//!
//! The node merges the table of every answer into its own, and sends its own with every answer. The
//! table is written together with the next append of the log, so it costs no fsync.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redlatch_store::{Durability, Engine, Family, StorageFault, WriteBatch, framed, unframed};

use crate::log::config::{LogId, Vote};
use crate::log::log_store::LogStore;
use crate::peer::floor::PromiseFloor;
use crate::peer::peers::{DiskState, PeerRow, PeerTable};
use crate::peer::wire::{log_position, stored_vote, vote_of};

const PEER_TABLE_KEY: &[u8] = b"peer/table";
const INCARNATION_KEY: &[u8] = b"peer/incarnation";

/// What this node remembers of its peers, and the state of its own disk.
#[derive(Debug)]
pub struct PeerMemory<E> {
    own_id: u64,
    disk: Mutex<DiskState>,
    log_store: LogStore<E>,
    table: Mutex<PeerTable>,
}

/// A peer remembers more of this node than the node ever had, so the node's disk went back in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerRemembersMore {
    /// The peer's row about this node.
    pub row: PeerRow,
}

impl<E: Engine> PeerMemory<E> {
    /// Reads the table and counts this boot. The incarnation is synced before the node sends
    /// anything.
    ///
    /// # Errors
    /// Any fault of the store. `Corrupt` if the table or the incarnation is damaged.
    pub async fn open(own_id: u64, log_store: LogStore<E>) -> Result<Self, StorageFault> {
        let engine = log_store.engine().clone();
        let table = match read(&engine, PEER_TABLE_KEY, "peer table")? {
            None => PeerTable::default(),
            Some(bytes) => {
                PeerTable::from_bytes(&bytes).map_err(|error| corrupt(&engine, "peer table", &error.to_string()))?
            }
        };
        let incarnation = match read(&engine, INCARNATION_KEY, "incarnation")? {
            None => 1,
            Some(bytes) => match bytes.first_chunk::<8>() {
                Some(last) if bytes.len() == 8 => u64::from_be_bytes(*last).saturating_add(1),
                _ => return Err(corrupt(&engine, "incarnation", "not 8 bytes")),
            },
        };
        let mut batch = WriteBatch::new();
        batch.put(Family::Meta, INCARNATION_KEY, framed(&incarnation.to_be_bytes()));
        engine.write(batch, Durability::Synced).await?;

        let durable = log_store.durable();
        let disk = DiskState {
            incarnation,
            vote: durable.vote.as_ref().map(stored_vote).unwrap_or_default(),
            last_log: durable.last.as_ref().map(log_position),
        };
        Ok(Self { own_id, disk: Mutex::new(disk), log_store, table: Mutex::new(table) })
    }

    /// This boot's number.
    pub fn incarnation(&self) -> u64 {
        self.disk().incarnation
    }

    /// Returns the state of the disk at the start of this process. If the node has rejoined since, vote and incarnation
    /// are the values of `raise`.
    pub fn disk(&self) -> DiskState {
        *self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Raises vote and incarnation above everything that peers remember of this node, in one fsync
    /// together with `batch`. So this disk cannot break a promise of the lost one.
    pub(crate) async fn raise(&self, floor: &PromiseFloor, mut batch: WriteBatch) -> Result<(), StorageFault> {
        let incarnation = floor.incarnation.max(self.incarnation());
        batch.put(Family::Meta, INCARNATION_KEY, framed(&incarnation.to_be_bytes()));
        self.log_store.raise_vote(vote_of(&floor.vote), batch).await?;
        let mut disk = self.disk.lock().unwrap_or_else(PoisonError::into_inner);
        disk.incarnation = incarnation;
        disk.vote = floor.vote;
        Ok(())
    }

    /// The table, for an answer to a peer.
    pub fn table(&self) -> PeerTable {
        self.lock().clone()
    }

    /// Merges a peer's table. Rows about nodes outside `known_nodes` are ignored.
    ///
    /// # Errors
    /// [`PeerRemembersMore`] if the peer remembers more of this node than the node ever had. The process
    /// must stop voting and end.
    pub fn merge_rows(&self, rows: &PeerTable, known_nodes: &BTreeSet<u64>) -> Result<(), PeerRemembersMore> {
        let mut table = self.lock();
        let mut changed = false;
        for row in rows.rows() {
            if row.node == self.own_id {
                self.check_own(row, &table)?;
            } else if known_nodes.contains(&row.node) {
                changed |= table.merge_row(row);
            }
        }
        if changed {
            self.write_with_next_append(&table);
        }
        Ok(())
    }

    /// Records what this node promises: its stored vote, and the last entry that it acknowledged
    /// under this vote. Both are already durable. Call this before the promise is sent.
    pub fn promise(&self, vote: &Vote, acknowledged: Option<&LogId>) {
        let row = PeerRow {
            node: self.own_id,
            incarnation: self.incarnation(),
            vote: stored_vote(vote),
            log: acknowledged.map(log_position),
        };
        let mut table = self.lock();
        if table.merge_row(&row) {
            self.write_with_next_append(&table);
        }
    }

    /// Checks that a peer's row about this node has nothing that this node has forgotten.
    ///
    /// This node records each promise in its own row of `table` before it sends the promise. So whatever an honest peer
    /// remembers is either in that row, or was on the disk at boot.
    fn check_own(&self, row: &PeerRow, table: &PeerTable) -> Result<(), PeerRemembersMore> {
        let disk = self.disk();
        let is_boot_forgotten = row.incarnation > disk.incarnation;
        let promised = table.row(self.own_id).map(|row| DiskState {
            incarnation: row.incarnation,
            vote: row.vote,
            last_log: row.log,
        });
        let is_promise_forgotten = row.is_above(&disk) && promised.is_none_or(|promised| row.is_above(&promised));
        if is_boot_forgotten || is_promise_forgotten { Err(PeerRemembersMore { row: *row }) } else { Ok(()) }
    }

    fn write_with_next_append(&self, table: &PeerTable) {
        self.log_store.add_to_next_append(PEER_TABLE_KEY.to_vec(), framed(&table.to_bytes()));
    }

    fn lock(&self) -> MutexGuard<'_, PeerTable> {
        // The rows are plain values, so the table stays usable after a panic elsewhere.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn read<E: Engine>(engine: &E, key: &[u8], what: &str) -> Result<Option<Vec<u8>>, StorageFault> {
    let Some(stored) = engine.get(Family::Meta, key)? else {
        return Ok(None);
    };
    match unframed(what, &stored) {
        Ok(bytes) => Ok(Some(bytes.to_vec())),
        Err(fault) => Err(engine.record_fault(fault)),
    }
}

fn corrupt<E: Engine>(engine: &E, what: &str, detail: &str) -> StorageFault {
    engine.record_fault(StorageFault::Corrupt { what: what.into(), detail: detail.into() })
}
