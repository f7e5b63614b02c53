//! Records and reads where the journal of a store begins: with the genesis, or with the act of the root that began a
//! new history from a backup. [`crate::recovery::seed`] writes the store of such a history.
//!
//! | family | key | value | written |
//! |---|---|---|---|
//! | `Meta` | `seeding` | digest of the act | first |
//! | `Meta` | `base` | state after the act, digest of the act, framed | last, replaces `seeding` |
//!
//! The Raft log of a new history starts empty, and its first entry applies to the state in `base`. A store with the key
//! `seeding` is incomplete. A node refuses to open such a store, because the node would otherwise mistake it for a
//! journal that has not begun.

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use redlatch_journal::State;
use redlatch_journal::authority::Governance;
use redlatch_store::{Engine, Family, StorageFault, WriteBatch, framed, unframed};
use redlatch_types::chain::TrustedRoster;
use redlatch_types::event::Event;
use redlatch_types::policy::PolicyError;
use redlatch_types::records::Genesis;
use redlatch_types::{Canonical, Digest, Envelope};

use crate::archive::Archive;
use crate::heads::cosign::{TreeHeadKind, UnsignedTreeHead};
use crate::peer::history::HistoryGuard;
use crate::planted::Bug;
use crate::start_error::StartError;

const SEEDING_KEY: &[u8] = b"seeding";
const BASE_KEY: &[u8] = b"base";
/// The name of the base record in errors of the store.
const WHAT: &str = "base record";

#[derive(Debug, Encode, Decode)]
#[cbor(map)]
struct BaseRecord {
    /// Canonical bytes of the state.
    #[n(0)]
    state: ByteVec,
    /// Digest of the act that began the history.
    #[n(1)]
    act: Digest,
}

/// Where the journal of a store begins.
#[derive(Debug)]
pub(crate) struct JournalStart {
    /// Trust in the first roster of this history.
    pub(crate) trust: TrustedRoster,
    /// The state before the first entry of the log.
    pub(crate) state: State,
    /// Digest of the act that began this history. `None` in the first history, which began with the genesis.
    act: Option<Digest>,
}

impl JournalStart {
    /// The start of the first history.
    pub(crate) fn of_genesis(trust: TrustedRoster) -> JournalStart {
        JournalStart { trust, state: State::new(), act: None }
    }

    /// Reads where the journal of this store begins.
    ///
    /// # Errors
    /// [`StartError::HalfRestored`] if the store is incomplete. Any fault of the store. `Corrupt`
    /// if the base record does not belong to the stored leaves or to this organism.
    pub(crate) fn open<E: Engine>(engine: &E, genesis: &Genesis) -> Result<JournalStart, StartError> {
        let is_incomplete = engine.get(Family::Meta, SEEDING_KEY)?.is_some();
        if is_incomplete && !Bug::HalfRestoredOpens.planted() {
            return Err(StartError::HalfRestored);
        }
        let Some(BaseState { state, act }) = stored(engine)? else {
            return Ok(JournalStart::of_genesis(TrustedRoster::of_genesis(genesis)?));
        };
        let governance = state.authority.governance.as_ref();
        let governance = governance.filter(|governance| governance.organism_id == genesis.organism_id());
        let governance = governance.ok_or_else(|| corrupt(engine, "it belongs to another organism"))?;
        Ok(JournalStart { trust: trust_in(genesis, governance)?, act: Some(act), state })
    }

    /// The guard that identifies this history in calls between nodes.
    pub(crate) fn history(&self) -> HistoryGuard {
        HistoryGuard::new(self.trust.policy().origin().history, self.act)
    }

    /// The tree head right after the act that began this history, for the node to sign. `None` in the first history.
    pub(crate) fn tree_head(&self) -> Option<UnsignedTreeHead> {
        let tree_head = self.act.map(|_| self.state.tree_head())?;
        Some(UnsignedTreeHead {
            size: tree_head.size,
            root: tree_head.root,
            state_time_ms: tree_head.state_time_ms,
            has_signing_time: self.state.authority.records_approvals(),
            // The tree head of an act of the root is never withheld, just like the head of a stop.
            kind: TreeHeadKind::Stop,
        })
    }
}

/// The state with which the log of a restored store begins.
pub(crate) struct BaseState {
    state: State,
    /// Digest of the act that began this history.
    pub(crate) act: Digest,
}

/// Reads the base record. `None` if the journal began with the genesis.
///
/// # Errors
/// Any fault of the store. `Corrupt` if the record is damaged, or if its state is not the one after
/// the stored leaves.
pub(crate) fn stored<E: Engine>(engine: &E) -> Result<Option<BaseState>, StorageFault> {
    let Some(stored) = engine.get(Family::Meta, BASE_KEY)? else {
        return Ok(None);
    };
    let bytes = unframed(WHAT, &stored).map_err(|fault| engine.record_fault(fault))?;
    let record = BaseRecord::from_canonical(bytes);
    let record = record.map_err(|error| corrupt(engine, &error.to_string()))?;
    let state = State::from_bytes(&record.state);
    let state = state.map_err(|error| corrupt(engine, &error.to_string()))?;
    let size = state.log.frontier.size();
    let archive = Archive::new(engine.clone());
    let last_leaf = size.saturating_sub(1);
    if last_leaf < archive.moved()? {
        // The leaf has moved to the archive folder. Skip the comparison below, because a node must be able to start
        // without that folder.
        return Ok(Some(BaseState { state, act: record.act }));
    }
    // The last leaf of the act is a `StateRoot`, which must have the digest of the stored state.
    let root = archive.leaf(last_leaf)?;
    let root = root.and_then(|leaf| Event::from_canonical(&leaf).ok());
    match root {
        Some(Event::StateRoot { root })
            if root.size.saturating_add(1) == size && root.authority_digest == state.digest() =>
        {
            Ok(Some(BaseState { state, act: record.act }))
        }
        _ => Err(corrupt(engine, "its state is not the one after the leaves")),
    }
}

/// Trust in the roster of a state. The genesis says whether the organism is for production.
///
/// # Errors
/// [`PolicyError`] if the roster cannot be turned into a policy.
pub(crate) fn trust_in(genesis: &Genesis, governance: &Governance) -> Result<TrustedRoster, PolicyError> {
    let origin = genesis.origin().under(&governance.kernel, governance.history);
    TrustedRoster::of_roster(origin, governance.roster.clone(), governance.root_in_force())
}

/// Marks a store as incomplete.
pub(crate) fn put_seeding(batch: &mut WriteBatch, act: &Envelope) {
    batch.put(Family::Meta, SEEDING_KEY, act.digest().0);
}

/// Completes a store. `state` has the canonical bytes of the state after the act.
pub(crate) fn put_base(batch: &mut WriteBatch, state: Vec<u8>, act: &Envelope) {
    let record = BaseRecord { state: state.into(), act: act.digest() };
    batch.put(Family::Meta, BASE_KEY, framed(&record.to_canonical()));
    batch.delete(Family::Meta, SEEDING_KEY);
}

fn corrupt<E: Engine>(engine: &E, detail: &str) -> StorageFault {
    engine.record_fault(StorageFault::Corrupt { what: WHAT.into(), detail: detail.into() })
}
