//! Reads and writes what the sentinel must remember after a restart: the outbox, its judgements of intents, the stop
//! orders and alarms that it has acted on, the officers, the trusted roster, and how far it has read the journal.
//!
//! Every change of the outbox is one synced transaction, which first checks the outbox's generation. Each process
//! raises that number when it opens the outbox. So if a second process opens the same store, the next write of the
//! first process fails.
//!
//! A sentinel that replaces another repeats the former sentinel's REDs if the journal lacks them. The store records
//! which of them need no repeat any more.

use minicbor::{Decode, Encode};
use redlatch_base::key_value::{Reader, Store, StoreError, Table, clear};
use redlatch_link::follow::StoredTrust;
use redlatch_types::{Canonical, Digest, IntentDigest, LatchNumber, OutboxEpoch, PublicKey};
use redlatch_watch::alarms::StoredAlarms;
use redlatch_watch::causes::StoredCauses;
use redlatch_watch::officers::EnrolledOfficer;
use redlatch_watch::outbox::{OtherEntries, OutboxPosition, OutboxRecords, OutboxState, OutboxWrite};
use redlatch_watch::verdict::JudgedIntent;

const OUTBOX: Table = Table("outbox");
const ENTRIES: Table = Table("outbox-entries");
const JUDGEMENTS: Table = Table("judgements");
/// Has a row for each former RED that needs no repeat, keyed by its hash. Also has the row [`REPEATS_FORMER_REDS`].
const FORMER_REDS: Table = Table("former-reds");
const ORDERS: Table = Table("orders");
const JOURNAL: Table = Table("journal");
const OFFICERS: Table = Table("officers");
const ALARMS: Table = Table("alarms");

const STATE: &[u8] = b"state";
const CAUSES: &[u8] = b"causes";
const READ_STATE: &[u8] = b"known";
const TRUST: &[u8] = b"trust";
/// This row exists if the sentinel repeats former REDs.
const REPEATS_FORMER_REDS: &[u8] = b"inherits";
const OWNER: &[u8] = b"owner";

/// Why the store cannot answer.
#[derive(Debug, thiserror::Error)]
pub enum StoredDataError {
    /// The store failed. The process must end.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another process has opened the outbox.
    #[error("another process writes this outbox")]
    AnotherWriter,
    /// A row cannot be read.
    #[error("the {0} in the store cannot be read")]
    Unreadable(&'static str),
}

/// How far the sentinel has read the journal. It has read every leaf before `next`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct SentinelReadState {
    /// The first leaf that was not read yet.
    #[n(0)]
    pub next: u64,
    /// All latches up to this one are proven.
    #[n(1)]
    pub last_proven_latch: LatchNumber,
    /// The last RED of this sentinel that the journal latched in order.
    #[n(2)]
    pub last_latched_red: OutboxPosition,
    /// The position of the first leaf that can be about this sentinel's chain of REDs. Earlier leaves date from the
    /// time of a sentinel that the root has replaced, whose REDs form another chain.
    #[n(3)]
    pub chain_start_leaf: u64,
    /// The history of the journal to which these positions refer. `None` means the first history, before any recovery.
    #[n(4)]
    pub history: Option<u64>,
}

/// The contents of the store.
#[derive(Debug, Default)]
pub(crate) struct SentinelStoreContents {
    pub(crate) outbox: OutboxRecords,
    pub(crate) judgements: Vec<Vec<u8>>,
    pub(crate) read_state: Option<SentinelReadState>,
    pub(crate) trust: Option<StoredTrust>,
    /// The sentinel that owns the store.
    pub(crate) owner: Option<PublicKey>,
    /// Subjects that changed after the genesis.
    pub(crate) officers: Vec<EnrolledOfficer>,
    pub(crate) alarms: StoredAlarms,
    pub(crate) causes: StoredCauses,
    /// Whether the store is empty, apart from its owner and the trust.
    pub(crate) is_new: bool,
}

impl SentinelStoreContents {
    /// The outbox's generation on disk, if it can be read.
    pub(crate) fn generation(&self) -> Option<u64> {
        generation_of(self.outbox.state.as_deref())
    }
}

fn generation_of(state: Option<&[u8]>) -> Option<u64> {
    let state = OutboxState::from_canonical(state?).ok()?;
    Some(state.generation)
}

/// Reads the whole store.
pub(crate) fn load<S: Store>(store: &S) -> Result<SentinelStoreContents, StoredDataError> {
    store.read(|view| {
        let state = view.get(OUTBOX, STATE)?;
        let entries = values(view, ENTRIES)?;
        let judgements = values(view, JUDGEMENTS)?;
        let read_state: Option<SentinelReadState> = row(view, JOURNAL, READ_STATE, "position in the journal")?;
        let is_new = state.is_none() && entries.is_empty() && judgements.is_empty() && read_state.is_none();
        let trust: Option<StoredTrust> = row(view, JOURNAL, TRUST, "roster in force")?;
        let owner: Option<PublicKey> = row(view, JOURNAL, OWNER, "owner")?;
        let officers = values(view, OFFICERS)?;
        let officers = officers.iter().map(|bytes| EnrolledOfficer::from_canonical(bytes));
        let officers = officers.collect::<Result<_, _>>();
        let officers = officers.map_err(|_| StoredDataError::Unreadable("officers"))?;
        let alarms: Option<StoredAlarms> = row(view, ALARMS, STATE, "alarms")?;
        let causes: Option<StoredCauses> = row(view, ALARMS, CAUSES, "causes of REDs")?;
        Ok(SentinelStoreContents {
            outbox: OutboxRecords { state, entries },
            judgements,
            read_state,
            trust,
            owner,
            officers,
            alarms: alarms.unwrap_or_default(),
            causes: causes.unwrap_or_default(),
            is_new,
        })
    })
}

/// Whether this sentinel remembers no journal, no judgement and no RED. Returns `false` if the store cannot be read,
/// because the store might then hold any of these.
pub fn knows_no_journal<S: Store>(store: &S) -> bool {
    load(store).is_ok_and(|contents| {
        let has_judged = !contents.judgements.is_empty() || !contents.outbox.entries.is_empty();
        contents.read_state.is_none() && contents.trust.is_none() && !has_judged
    })
}

/// Reads one row. `None` if it is missing.
fn row<T: Canonical>(
    view: &dyn Reader,
    table: Table,
    key: &[u8],
    what: &'static str,
) -> Result<Option<T>, StoredDataError> {
    let found = view.get(table, key)?;
    let read = found.map(|bytes| T::from_canonical(&bytes)).transpose();
    read.map_err(|_| StoredDataError::Unreadable(what))
}

/// Reads all values of a table, by ascending key.
fn values(view: &dyn Reader, table: Table) -> Result<Vec<Vec<u8>>, StoreError> {
    Ok(view.range(table, &[], None, usize::MAX)?.into_iter().map(|(_, value)| value).collect())
}

fn key(number: OutboxEpoch) -> [u8; 8] {
    number.0.to_be_bytes()
}

/// Carries out one write of the outbox. Fails if another process has opened the outbox after this process did.
pub(crate) fn persist<S: Store>(store: &S, write: &OutboxWrite) -> Result<(), StoredDataError> {
    store.write(|view| {
        let stored_generation = generation_of(view.get(OUTBOX, STATE)?.as_deref());
        if stored_generation != write.expected_generation {
            return Err(StoredDataError::AnotherWriter);
        }
        if write.other_entries == OtherEntries::Delete {
            clear(view, ENTRIES)?;
        }
        view.put(OUTBOX, STATE, &write.state.to_canonical())?;
        for (number, entry) in &write.put {
            view.put(ENTRIES, &key(*number), &entry.to_canonical())?;
        }
        for number in &write.delete {
            view.delete(ENTRIES, &key(*number))?;
        }
        Ok(())
    })
}

/// A change of the stored judgements.
#[derive(Debug)]
pub(crate) enum JudgementChange {
    /// Store the judgement under its intent.
    Save(Box<JudgedIntent>),
    /// Delete the judgement of the intent.
    Forget(IntentDigest),
}

/// Carries out changes of the judgements in order, in one transaction.
pub(crate) fn change_judgements<S: Store>(store: &S, changes: &[JudgementChange]) -> Result<(), StoredDataError> {
    store.write(|view| {
        for change in changes {
            match change {
                JudgementChange::Save(judgement) => {
                    let key = judgement.intent_digest.0.0;
                    view.put(JUDGEMENTS, &key, &judgement.to_canonical())?;
                }
                JudgementChange::Forget(intent) => view.delete(JUDGEMENTS, &intent.0.0)?,
            }
        }
        Ok(())
    })
}

/// The RED that an order has caused. `None` if the order is new.
pub(crate) fn red_for_order<S: Store>(store: &S, order: &Digest) -> Result<Option<OutboxEpoch>, StoredDataError> {
    let Some(bytes) = store.get(ORDERS, &order.0)? else {
        return Ok(None);
    };
    let number = bytes.try_into().map(u64::from_be_bytes);
    let number = number.map_err(|_| StoredDataError::Unreadable("number of an order's RED"))?;
    Ok(Some(OutboxEpoch(number)))
}

/// Stores which RED an order has caused.
pub(crate) fn save_order<S: Store>(store: &S, order: &Digest, number: OutboxEpoch) -> Result<(), StoredDataError> {
    Ok(store.put(ORDERS, &order.0, &key(number))?)
}

/// Records that this sentinel repeats former REDs. The caller does this only for a new store, for which the sentinel
/// reads the whole journal and records each latched former RED. A store of an earlier build has no such records, so its
/// sentinel must repeat nothing.
pub(crate) fn enable_repeating_former_reds<S: Store>(store: &S) -> Result<(), StoredDataError> {
    Ok(store.put(FORMER_REDS, REPEATS_FORMER_REDS, &[])?)
}

/// Records that this former RED needs no repeat, as long as the journal has the leaf at `position`.
pub(crate) fn skip_former_red<S: Store>(store: &S, hash: &Digest, position: u64) -> Result<(), StoredDataError> {
    Ok(store.put(FORMER_REDS, &hash.0, &position.to_be_bytes())?)
}

/// After a recovery has dropped the leaves from `first_lost` on, the former REDs that depend on them need a repeat.
pub(crate) fn reopen_former_reds<S: Store>(store: &S, first_lost: u64) -> Result<(), StoredDataError> {
    for (hash, position) in store.range(FORMER_REDS, &[], None, usize::MAX)? {
        // The row `REPEATS_FORMER_REDS` has an empty value, so it is never deleted.
        let is_leaf_lost = <[u8; 8]>::try_from(position).is_ok_and(|bytes| u64::from_be_bytes(bytes) >= first_lost);
        if is_leaf_lost {
            store.write(|view| view.delete(FORMER_REDS, &hash))?;
        }
    }
    Ok(())
}

/// Whether this sentinel must still raise the former RED with this hash.
pub(crate) fn must_repeat_former_red<S: Store>(store: &S, hash: &Digest) -> Result<bool, StoredDataError> {
    Ok(store.get(FORMER_REDS, REPEATS_FORMER_REDS)?.is_some() && store.get(FORMER_REDS, &hash.0)?.is_none())
}

/// Stores the answered alarms.
pub(crate) fn save_alarms<S: Store>(store: &S, alarms: &StoredAlarms) -> Result<(), StoredDataError> {
    Ok(store.put(ALARMS, STATE, &alarms.to_canonical())?)
}

/// Stores which RED each signal and alarm has raised.
pub(crate) fn save_causes<S: Store>(store: &S, causes: &StoredCauses) -> Result<(), StoredDataError> {
    Ok(store.put(ALARMS, CAUSES, &causes.to_canonical())?)
}

/// Stores changed subjects.
pub(crate) fn save_officers<S: Store>(store: &S, officers: &[EnrolledOfficer]) -> Result<(), StoredDataError> {
    store.write(|view| {
        for officer in officers {
            let key = officer.subject.subject_id.as_str().as_bytes();
            view.put(OFFICERS, key, &officer.to_canonical())?;
        }
        Ok(())
    })
}

/// Stores the position in the journal. Also stores the trust, if it has changed.
pub(crate) fn save_read_state<S: Store>(
    store: &S,
    read_state: &SentinelReadState,
    trust: Option<&StoredTrust>,
) -> Result<(), StoredDataError> {
    store.write(|view| {
        if let Some(trust) = trust {
            view.put(JOURNAL, TRUST, &trust.to_canonical())?;
        }
        Ok(view.put(JOURNAL, READ_STATE, &read_state.to_canonical())?)
    })
}

/// Marks the store as owned by this sentinel. Also stores `trust`, which is given if the sentinel has fetched it from
/// the nodes.
pub(crate) fn save_owner<S: Store>(
    store: &S,
    owner: &PublicKey,
    trust: Option<&StoredTrust>,
) -> Result<(), StoredDataError> {
    store.write(|view| {
        if let Some(trust) = trust {
            view.put(JOURNAL, TRUST, &trust.to_canonical())?;
        }
        Ok(view.put(JOURNAL, OWNER, &owner.to_canonical())?)
    })
}

#[cfg(test)]
mod tests {
    use redlatch_service::store::SimDisk;
    use redlatch_types::records::{RedScope, Text};
    use redlatch_types::{OrganismId, SignatureScope, SigningKey};
    use redlatch_watch::Outbox;
    use redlatch_watch::outbox::{OtherParties, OutboxEffect, OutboxWriter, RedRequest};
    use redlatch_watch::verdict::JudgementStage;

    use super::*;

    #[test]
    fn a_recovery_reopens_the_former_reds_whose_latches_are_lost() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let kept = Digest::of(b"kept");
        let lost = Digest::of(b"lost");
        enable_repeating_former_reds(&store).unwrap();
        skip_former_red(&store, &kept, 9).unwrap();
        skip_former_red(&store, &lost, 10).unwrap();
        reopen_former_reds(&store, 10).unwrap();
        assert!(!must_repeat_former_red(&store, &kept).unwrap());
        assert!(must_repeat_former_red(&store, &lost).unwrap());
    }

    fn owner() -> OutboxWriter {
        OutboxWriter {
            scope: SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 },
            key: SigningKey::from_seed([2; 32]),
            nodes: Vec::new(),
            others: OtherParties::default(),
        }
    }

    fn red() -> RedRequest {
        RedRequest {
            verdict_id: Digest::ZERO,
            scope: RedScope::Everything,
            verbs: Vec::new(),
            rollback_plan: None,
            source: None,
            proposer: None,
            reason: Text::lossy("a test"),
            issued_at: 0,
        }
    }

    fn writes(out: Vec<OutboxEffect>) -> Vec<OutboxWrite> {
        let persist = |effect| match effect {
            OutboxEffect::Persist(write) => Some(*write),
            _ => None,
        };
        out.into_iter().filter_map(persist).collect()
    }

    #[test]
    fn a_second_writer_stops_the_first_at_its_next_write() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let mut out = Vec::new();
        let mut first = Outbox::first(owner(), &mut out);
        for write in writes(std::mem::take(&mut out)) {
            persist(&store, &write).unwrap();
        }
        let found = load(&store).unwrap();
        assert!(!found.is_new);
        let second = Outbox::open(owner(), &found.outbox, 0, &mut out).unwrap();
        assert!(second.generation() > first.generation());
        for write in writes(std::mem::take(&mut out)) {
            persist(&store, &write).unwrap();
        }
        first.handle_reds(vec![red()], 0, &mut out);
        let refused = persist(&store, &writes(out)[0]);
        assert!(matches!(refused, Err(StoredDataError::AnotherWriter)));
        assert_eq!(load(&store).unwrap().generation(), Some(second.generation()));
    }

    #[test]
    fn changes_of_judgements_share_one_sync() {
        let disk = SimDisk::new();
        let store = disk.open().expect("opens");
        let judgement = |number: u8| JudgedIntent {
            intent_digest: IntentDigest(Digest([number; 32])),
            proposer: "agent".parse().expect("a name"),
            frozen_at: 1,
            forget_at: 2,
            stage: JudgementStage::Used,
            withheld: Vec::new(),
            tripped: None,
        };
        let keep = |number| JudgementChange::Save(Box::new(judgement(number)));
        let before = disk.syncs();
        let forget = JudgementChange::Forget(judgement(1).intent_digest);
        change_judgements(&store, &[keep(1), keep(2), forget]).expect("written");
        assert_eq!(disk.syncs(), before + 1);
        drop(store);
        disk.crash();
        let found = load(&disk.open().expect("opens")).expect("read");
        assert_eq!(found.judgements, [judgement(2).to_canonical()]);
    }

    #[test]
    fn orders_and_journal_position_survive_power_loss() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        assert!(load(&store).unwrap().is_new);
        let read_state = SentinelReadState {
            next: 7,
            last_proven_latch: LatchNumber(1),
            last_latched_red: OutboxPosition::ZERO,
            chain_start_leaf: 0,
            history: None,
        };
        assert!(knows_no_journal(&store));
        save_read_state(&store, &read_state, None).unwrap();
        assert!(!knows_no_journal(&store));
        save_order(&store, &Digest::of(b"order"), OutboxEpoch(3)).unwrap();
        drop(store);
        disk.crash();
        let store = disk.open().unwrap();
        let found = load(&store).unwrap();
        assert_eq!(found.read_state, Some(read_state));
        assert!(!found.is_new, "a lost outbox is not a new one");
        let number = red_for_order(&store, &Digest::of(b"order")).unwrap();
        assert_eq!(number, Some(OutboxEpoch(3)));
        assert_eq!(red_for_order(&store, &Digest::ZERO).unwrap(), None);
    }
}
