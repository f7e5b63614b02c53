//! Reads to the end of the journal at startup, to find out whether the roster in force has the key of this process.
//!
//! ```text
//!   key in the genesis or in the stored roster ─────────────────────────▶ start
//!   another key ─▶ read all changes of the roster ─┬─ the last one has it ▶ start
//!                                                  └─ it does not ───────▶ refuse
//! ```
//!
//! So a process that joined the roster after the founding can start with the original genesis file.

use std::time::Duration;

use rand_core::RngCore;
use redlatch_base::world;
use redlatch_types::Digest;
use redlatch_types::records::Roster;

use super::{EventInterest, Follower, SyncState};

/// Timeout for a majority to say how far the journal is.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before the next attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Reads until the follower has caught up with a majority of the nodes. Then returns whether the roster in force
/// names this process, which `is_named` decides. Earlier rosters do not count. Without a majority this function keeps
/// trying.
pub async fn catch_up_and_check(
    follower: &mut Follower,
    is_named: impl Fn(&Roster) -> bool,
    rng: &mut impl RngCore,
) -> bool {
    loop {
        match follower.read_batch(|_| EventInterest::No).await {
            Ok(batch) if !batch.at_end => continue,
            Ok(_) => {
                let mut nonce = Digest::ZERO;
                rng.fill_bytes(&mut nonce.0);
                match follower.read_point(nonce, MAJORITY_TIMEOUT).await {
                    Ok(point) if follower.compare(&point, None) == SyncState::CaughtUp => {
                        return is_named(&follower.trust().in_force().roster);
                    }
                    Ok(_) => {}
                    Err(error) => tracing::debug!(%error, "no majority of nodes answers; retrying"),
                }
            }
            Err(error) => tracing::debug!(%error, "cannot read the journal yet; retrying"),
        }
        world::sleep(RETRY_PAUSE).await;
    }
}
