//! At the start, reads the journal for a verifier that has no seat in the latest roster that it knows. A later roster
//! may give it a seat.
//!
//! A change of the verifier set, or an act of the root, can seat a verifier that the genesis does not name. Receipts
//! prove each roster change up to the current roster, and a majority of the nodes confirms the end of the journal. So
//! no single node can invent a seat or hide one.

use redlatch_base::key_value::Store;
use redlatch_base::transport::Dialer;
use redlatch_base::world;
use redlatch_link::follow::{Follower, FollowerTrust, catch_up_and_check};
use redlatch_types::records::Roster;

use crate::process::VerifierParts;
use crate::start::StartFailure;
use crate::store::{self, StoredFollowerState};

/// The proven state, and the leaf at which reading must continue.
pub(crate) struct JournalProgress {
    pub(crate) trust: FollowerTrust,
    pub(crate) next_leaf: u64,
}

/// Reads the journal until a roster seats this verifier, or up to the end that a majority of the nodes confirms.
/// Retries until a majority answers, and then stores the proven state.
///
/// # Errors
/// [`StartFailure`] if no node address can be used, or the store fails.
pub(crate) async fn catch_up<S: Store>(
    parts: &mut VerifierParts<S>,
    trust: FollowerTrust,
    next_leaf: u64,
) -> Result<JournalProgress, StartFailure> {
    let dialer = Dialer::new(parts.credentials.clone());
    let mut follower = Follower::new(&dialer, &parts.nodes, trust, next_leaf)?;
    tracing::info!("no seat in the known roster: reading the journal for a newer one");
    let own_name = parts.credentials.identity().name.clone();
    let own_key = parts.vote_key.public_key();
    let names_this_verifier = |roster: &Roster| {
        let mut verifiers = roster.verifiers.iter();
        verifiers.any(|verifier| verifier.vote_key == own_key && verifier.verifier_id.as_str() == own_name)
    };
    // The caller looks for the seat again, so the result is not needed.
    let _ = catch_up_and_check(&mut follower, names_this_verifier, &mut parts.rng).await;
    let trust = follower.trust().clone();
    // Only rosters were read so far. The next reader needs grants and subjects too, so it starts at the first leaf.
    let next_leaf = 0;
    let followed = StoredFollowerState { next: next_leaf, trust: trust.stored().clone() };
    let store = parts.store.clone();
    world::blocking(move || store::save_follower_state(&store, &followed)).await?;
    Ok(JournalProgress { trust, next_leaf })
}
