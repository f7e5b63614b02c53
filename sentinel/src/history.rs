//! Takes the sentinel into a new history of the journal.
//!
//! ```text
//!   the journal goes on in a later history ─▶ store the trust, end ─▶ start: position, officers, outbox
//! ```
//!
//! The nodes may have lost leaves that this sentinel has read. A running sentinel therefore only
//! stores the new trust. The next start reads again from the last common leaf, and the outbox signs
//! the REDs in force again before anything else happens. Position and outbox each store the history
//! that they have entered. So a crash between two writes leaves neither behind.

use redlatch_base::world;
use redlatch_link::follow::Trust;
use redlatch_service::alarm::Stopping;
use redlatch_service::store::Store;
use redlatch_types::LatchNumber;
use redlatch_watch::outbox::Head;

use crate::context::{NOTHING_KNOWN, SentinelContext};
use crate::driver;
use crate::store::{self, KnownV1, Stored, StoredDataError};

/// Position of an officer whose last change is lost. Every leaf about a subject is later than this
/// one, so it replaces the lost change. Until then the lost change counts: in doubt a stop is
/// obeyed.
const LOST_CHANGE: u64 = 1;

/// The sentinel's knowledge of the journal when it starts. It is stored with the next leaf. Only the
/// officers and former REDs that rest on lost leaves are changed here.
pub(crate) async fn known_at_start<S: Store>(
    store: &S,
    stored: &mut Stored,
    trust: &Trust,
) -> Result<KnownV1, StoredDataError> {
    let known = stored.known.unwrap_or(NOTHING_KNOWN);
    let Some(start) = trust.history_start() else {
        return Ok(known);
    };
    let history = Some(start.recovery.history);
    if known.history >= history {
        return Ok(known);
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
        known.next.min(history_start)
    } else {
        // The journal may have an earlier change of these officers.
        0
    };
    let store = store.clone();
    world::blocking(move || {
        store::reopen_former_reds(&store, history_start)?;
        store::keep_officers(&store, &lost_changes)
    })
    .await?;
    Ok(KnownV1 {
        next,
        // The REDs of earlier latches are signed again, so these latches do not matter any more.
        latches: LatchNumber(start.recovery.last_number),
        watermark: Head::ZERO,
        chain_from: history_start,
        history,
    })
}

impl<S: Store> SentinelContext<S> {
    /// Stores the trust if the journal has begun a later history. Returns whether it has. The
    /// process must then end before it signs anything.
    pub(crate) async fn leave_history(&self, trust: &Trust) -> Result<bool, Stopping> {
        let known = {
            let state = self.state.lock().await?;
            if trust.history() <= state.trust.history() {
                return Ok(false);
            }
            state.known
        };
        let store = self.store.clone();
        let trust = trust.kept().clone();
        let write = move || store::keep_known(&store, &known, Some(&trust));
        driver::durable(self, world::blocking(write).await)?;
        Ok(true)
    }
}
