//! The actuator's store: HOLD, attempts, the stops in force, the position in the journal, and the trusted roster.
//!
//! HOLD is one row. If its bytes differ from what was written, HOLD is everything.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_base::key_value::{Pair, Store, StoreError, Table, clear};
use redlatch_link::follow::StoredTrust;
use redlatch_types::event::StopInForce;
use redlatch_types::{Canonical, LatchNumber, StopNumber};

use crate::attempts::StopInProgress;
use crate::hold::{Hold, NO_RED, RedChainPosition};
use crate::planted::Bug;

const HOLD: Table = Table("hold");
const ATTEMPTS: Table = Table("attempts");
const STOPS: Table = Table("grounds");
const JOURNAL: Table = Table("journal");

const STATE: &[u8] = b"state";
const REDS: &[u8] = b"reds";
const PULSE: &[u8] = b"pulse";
const READ_STATE: &[u8] = b"known";
const TRUST: &[u8] = b"trust";

/// Why the store cannot answer.
#[derive(Debug, thiserror::Error)]
pub enum StoredDataError {
    /// The store failed. The process must end.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row cannot be read.
    #[error("the {0} in the store cannot be read")]
    Unreadable(&'static str),
}

/// How far the actuator has read the journal. It has processed every leaf before `next`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct ActuatorReadState {
    /// Where reading continues after a restart: at the first unprocessed leaf, or at the first latch whose stop
    /// is not complete, whichever is earlier.
    #[n(0)]
    pub next: u64,
    /// The last RED that the journal latched in order.
    #[n(1)]
    pub last_latched_red: RedChainPosition,
    /// All latches up to this one were processed.
    #[n(2)]
    pub last_proven_latch: LatchNumber,
    /// Leaves before this one belong to a sentinel that the root has replaced. Its REDs are in
    /// another chain.
    #[n(3)]
    pub chain_start_leaf: u64,
    /// The number of the journal's history that this record describes. `None` if there has been no recovery.
    #[n(4)]
    pub history: Option<u64>,
}

/// The contents of the store.
#[derive(Debug, Default)]
pub(crate) struct ActuatorStoreContents {
    pub(crate) hold: Option<Vec<u8>>,
    pub(crate) reds: Option<Vec<u8>>,
    pub(crate) attempts: Vec<Vec<u8>>,
    pub(crate) stops_in_force: BTreeMap<StopNumber, StopInForce>,
    pub(crate) read_state: Option<ActuatorReadState>,
    pub(crate) trust: Option<StoredTrust>,
}

/// Reads the whole store. Rows that cannot be read are left out. Reading the journal restores their
/// content, and until then HOLD is not narrowed. Only an unreadable trust is an error, because proving
/// the trust again would need the nodes of earlier rosters.
pub(crate) fn load<S: Store>(store: &S) -> Result<ActuatorStoreContents, StoredDataError> {
    let attempts = read_table(store, ATTEMPTS)?.into_iter().map(|(_, value)| value);
    let mut stops_in_force = BTreeMap::new();
    let mut all_readable = true;
    for (key, value) in read_table(store, STOPS)? {
        let number = key.try_into().map(u64::from_be_bytes).map(StopNumber);
        let number = number.ok();
        match (number, StopInForce::from_canonical(&value).ok()) {
            (Some(number), Some(stop)) => {
                stops_in_force.insert(number, stop);
            }
            _ => all_readable = false,
        }
    }
    let read_state = store.get(JOURNAL, READ_STATE)?;
    let read_state = read_state.and_then(|bytes| ActuatorReadState::from_canonical(&bytes).ok());
    let trust = store.get(JOURNAL, TRUST)?;
    let trust = trust.map(|bytes| StoredTrust::from_canonical(&bytes));
    let trust = trust.transpose().map_err(|_| StoredDataError::Unreadable("roster in force"))?;
    let is_complete = all_readable && read_state.is_some();
    Ok(ActuatorStoreContents {
        hold: store.get(HOLD, STATE)?,
        reds: store.get(HOLD, REDS)?,
        attempts: attempts.collect(),
        // If anything is missing, the journal is read from its beginning.
        stops_in_force: if is_complete { stops_in_force } else { BTreeMap::new() },
        read_state: read_state.filter(|_| all_readable),
        trust,
    })
}

/// Whether the store has neither a position in the journal nor a trust. Returns `false` if the store cannot
/// be read.
pub fn knows_no_journal<S: Store>(store: &S) -> bool {
    let mut keys = [READ_STATE, TRUST].into_iter();
    keys.all(|key| matches!(store.get(JOURNAL, key), Ok(None)))
}

/// Reads all rows of a table.
fn read_table<S: Store>(store: &S, table: Table) -> Result<Vec<Pair>, StoreError> {
    store.range(table, &[], None, usize::MAX)
}

/// Stores a new trust and deletes HOLD and the position in the journal. The actuator that used this
/// store before may have missed events.
pub(crate) fn reset_for_new_actuator<S: Store>(store: &S, trust: &StoredTrust) -> Result<(), StoredDataError> {
    store.write(|view| {
        view.put(JOURNAL, TRUST, &trust.to_canonical())?;
        view.delete(JOURNAL, READ_STATE)?;
        Ok(view.delete(HOLD, STATE)?)
    })
}

/// Prepares the store for the given `history` of the journal, and returns the store's contents.
///
/// Contents that describe an earlier history may depend on leaves that a recovery has lost. In that case HOLD
/// becomes everything, attempts and stops are deleted, and the actuator reads the journal from its first
/// leaf again. Otherwise `stored` is returned unchanged.
pub(crate) fn enter_history<S: Store>(
    store: &S,
    stored: ActuatorStoreContents,
    history: u64,
    trust: &StoredTrust,
) -> Result<ActuatorStoreContents, StoredDataError> {
    if stored.read_state.is_some_and(|it| it.history.unwrap_or(0) >= history) {
        return Ok(stored);
    }
    let read_state = ActuatorReadState {
        next: 0,
        last_latched_red: NO_RED,
        last_proven_latch: LatchNumber(0),
        chain_start_leaf: 0,
        history: Some(history),
    };
    let hold = stored.hold.as_deref().and_then(Hold::in_new_history);
    store.write(|view| {
        match hold {
            _ if Bug::HoldKept.planted() => {}
            Some(hold) => view.put(HOLD, STATE, &hold)?,
            None => view.delete(HOLD, STATE)?,
        }
        clear(view, ATTEMPTS)?;
        clear(view, STOPS)?;
        view.put(JOURNAL, TRUST, &trust.to_canonical())?;
        view.put(JOURNAL, READ_STATE, &read_state.to_canonical())
    })?;
    load(store)
}

fn key(latch: LatchNumber) -> [u8; 8] {
    latch.0.to_be_bytes()
}

/// Replaces the stored HOLD, and its signed REDs if they have changed.
pub(crate) fn save_hold<S: Store>(store: &S, state: &[u8], reds: Option<&[u8]>) -> Result<(), StoredDataError> {
    store.write(|view| {
        if let Some(reds) = reds {
            view.put(HOLD, REDS, reds)?;
        }
        Ok(view.put(HOLD, STATE, state)?)
    })
}

/// Stores a test pulse in the table of HOLD. This proves that a RED would have been stored.
pub(crate) fn save_pulse<S: Store>(store: &S, pulse: &[u8]) -> Result<(), StoredDataError> {
    Ok(store.put(HOLD, PULSE, pulse)?)
}

/// Stores the attempt for a latch.
pub(crate) fn save_attempt<S: Store>(store: &S, attempt: &StopInProgress) -> Result<(), StoredDataError> {
    let key = key(attempt.latch.latch_epoch);
    Ok(store.put(ATTEMPTS, &key, &attempt.to_canonical())?)
}

/// Deletes the attempt for a latch whose stop is complete.
pub(crate) fn delete_attempt<S: Store>(store: &S, latch: LatchNumber) -> Result<(), StoredDataError> {
    store.write(|view| Ok(view.delete(ATTEMPTS, &key(latch))?))
}

/// Stores the position in the journal and the changed stops. A stop that is `None` was reset
/// and is deleted. Also stores the trust, if it has changed.
pub(crate) fn save_read_state<S: Store>(
    store: &S,
    read_state: &ActuatorReadState,
    changed_stops: &[(StopNumber, Option<StopInForce>)],
    trust: Option<&StoredTrust>,
) -> Result<(), StoredDataError> {
    store.write(|view| {
        for (number, stop) in changed_stops {
            let key = number.0.to_be_bytes();
            match stop {
                Some(stop) => view.put(STOPS, &key, &stop.to_canonical())?,
                None => view.delete(STOPS, &key)?,
            }
        }
        if let Some(trust) = trust {
            view.put(JOURNAL, TRUST, &trust.to_canonical())?;
        }
        Ok(view.put(JOURNAL, READ_STATE, &read_state.to_canonical())?)
    })
}

#[cfg(test)]
mod tests {
    use redlatch_kit::development_genesis;
    use redlatch_service::store::SimDisk;
    use redlatch_types::event::StopCause;
    use redlatch_types::in_force::GovernanceInForce;

    use super::*;

    #[test]
    fn a_replacement_keeps_only_attempts_and_trust() {
        let disk = SimDisk::new();
        let store = disk.open().unwrap();
        let read_state = ActuatorReadState {
            next: 100,
            last_latched_red: crate::hold::NO_RED,
            last_proven_latch: LatchNumber(3),
            chain_start_leaf: 7,
            history: None,
        };
        save_hold(&store, b"narrow", None).unwrap();
        assert!(knows_no_journal(&store));
        save_read_state(&store, &read_state, &[], None).unwrap();
        assert!(!knows_no_journal(&store));
        store.put(ATTEMPTS, &key(LatchNumber(3)), b"attempt").unwrap();
        assert_eq!(load(&store).unwrap().read_state, Some(read_state));

        let trust = StoredTrust {
            in_force: GovernanceInForce::of_genesis(&development_genesis()),
            is_policy_ahead: false,
            history_start: None,
        };
        reset_for_new_actuator(&store, &trust).unwrap();
        let found = load(&store).unwrap();
        assert_eq!((found.hold, found.read_state), (None, None));
        assert_eq!((found.trust, found.attempts.len()), (Some(trust), 1));
    }

    /// Leaves that the journal has lost may have released a scope.
    #[test]
    fn a_new_history_leaves_nothing_of_the_earlier_one() {
        let disk = SimDisk::new();
        let store = disk.open().expect("opens");
        let read_state = ActuatorReadState {
            next: 100,
            last_latched_red: NO_RED,
            last_proven_latch: LatchNumber(3),
            chain_start_leaf: 0,
            history: None,
        };
        let stop = StopInForce { number: StopNumber(4), scopes: Vec::new(), cause: StopCause::Latch(LatchNumber(3)) };
        save_read_state(&store, &read_state, &[(stop.number, Some(stop))], None).expect("written");
        save_hold(&store, b"narrow", None).expect("written");
        store.put(ATTEMPTS, &key(LatchNumber(3)), b"attempt").expect("written");
        let trust = StoredTrust {
            in_force: GovernanceInForce::of_genesis(&development_genesis()),
            is_policy_ahead: false,
            history_start: None,
        };
        let enter = |history| {
            let found = load(&store).expect("read");
            enter_history(&store, found, history, &trust).expect("written")
        };
        assert_eq!(enter(0).read_state, Some(read_state), "it is in this history already");
        let found = enter(1);
        assert_eq!(found.hold, None);
        assert!(found.attempts.is_empty() && found.stops_in_force.is_empty());
        let entered = found.read_state.expect("a position");
        assert_eq!((entered.next, entered.history), (0, Some(1)));
        // A RED that arrives afterwards stays.
        save_hold(&store, b"a later RED", None).expect("written");
        assert!(enter(1).hold.is_some());
    }

    #[test]
    fn a_hold_that_survives_a_new_history_is_noticed() {
        let planted = Bug::HoldKept.plant();
        let outcome = std::panic::catch_unwind(a_new_history_leaves_nothing_of_the_earlier_one);
        drop(planted);
        assert!(outcome.is_err());
    }
}
