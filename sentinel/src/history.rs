//! Adjusts the sentinel to a new history of the journal, which begins with each recovery.
//!
//! ```text
//!   a later history is proven ─▶ store the trust, exit ─▶ next start: adjust read position, officers, outbox
//! ```
//!
//! The nodes may have lost leaves that this sentinel has read. A running sentinel therefore only
//! stores the new trust, and exits. The next start reads again from the last leaf that both histories share,
//! and the outbox signs the REDs in force again before anything else happens. The read position and the outbox
//! each record which history they have entered. So after a crash between their two writes, the next start adjusts
//! whichever of them is still in the old history.

use redlatch_base::key_value::Store;
use redlatch_base::world;
use redlatch_link::follow::FollowerTrust;
use redlatch_service::alarm::MustExit;
use redlatch_types::LatchNumber;
use redlatch_watch::outbox::OutboxPosition;

use crate::context::{NOTHING_READ, SentinelContext};
use crate::driver;
use crate::store::{self, SentinelReadState, SentinelStoreContents, StoredDataError};

/// The leaf position that an officer's record gets if a recovery has lost the officer's last change. Every real
/// leaf about a subject has a higher position, so any such leaf replaces the record. Until then the lost change
/// stays valid, because in doubt the sentinel obeys an order to stop.
const LOST_CHANGE: u64 = 1;

/// Returns how far the sentinel has read the journal when it starts, adjusted to a new history if one has begun.
/// The result is stored later, when the next leaf is read. This function writes only what depends on lost
/// leaves: the records of officers, and which REDs of former sentinels the journal has latched.
pub(crate) async fn read_state_at_start<S: Store>(
    store: &S,
    stored: &mut SentinelStoreContents,
    trust: &FollowerTrust,
) -> Result<SentinelReadState, StoredDataError> {
    let read_state = stored.read_state.unwrap_or(NOTHING_READ);
    let Some(start) = trust.history_start() else {
        return Ok(read_state);
    };
    let history = Some(start.recovery.history);
    if read_state.history >= history {
        return Ok(read_state);
    }
    let history_start = start.position();
    let mut lost_changes = Vec::new();
    for officer in &mut stored.officers {
        if officer.position >= history_start || officer.position == LOST_CHANGE {
            officer.position = LOST_CHANGE;
            lost_changes.push(officer.clone());
        }
    }
    let next = if lost_changes.is_empty() {
        read_state.next.min(history_start)
    } else {
        // Read the whole journal again, because it may have an earlier change of these officers.
        0
    };
    let store = store.clone();
    world::blocking(move || {
        store::reopen_former_reds(&store, history_start)?;
        store::save_officers(&store, &lost_changes)
    })
    .await?;
    Ok(SentinelReadState {
        next,
        // The REDs of earlier latches are signed again, so these latches do not matter any more.
        last_proven_latch: LatchNumber(start.recovery.last_number),
        last_latched_red: OutboxPosition::ZERO,
        chain_start_leaf: history_start,
        history,
    })
}

impl<S: Store> SentinelContext<S> {
    /// Stores the trust if the journal has begun a later history. Returns whether it has. The
    /// process must then end before it signs anything.
    pub(crate) async fn leave_history(&self, trust: &FollowerTrust) -> Result<bool, MustExit> {
        let read_state = {
            let state = self.state.lock().await?;
            if trust.history() <= state.trust.history() {
                return Ok(false);
            }
            state.read_state
        };
        let store = self.store.clone();
        let trust = trust.stored().clone();
        let write = move || store::save_read_state(&store, &read_state, Some(&trust));
        driver::exit_on_store_error(self, world::blocking(write).await)?;
        Ok(true)
    }
}
