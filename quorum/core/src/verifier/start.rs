//! Decides whether a verifier may start from its store.
//!
//! A store can be incomplete, rolled back or copied. Then it has forgotten votes and used nonces,
//! so the verifier could vote twice or sign twice with one nonce. With such a store, it must never vote again.
//!
//! To detect this, a verifier numbers its starts, which are called *boots*, and other parties remember the numbers. In
//! the code, the number of a boot is its *generation*.

use std::collections::BTreeMap;

use redlatch_types::{AutonomyEpoch, KeyEpoch};

use super::Verifier;
use crate::records::{BootRecord, Row, VerifierEffect};
use crate::share::KeyShare;
use crate::terms::{OwnSeat, Terms};

/// What the caller has found in the store, and has learned from other parties, before the start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stored {
    /// The boot counter.
    pub boot: Option<BootRecord>,
    /// The highest epoch of a readable key share. 0 if there is none.
    pub share_epoch: KeyEpoch,
    /// The highest boot of this verifier that any party outside this disk remembers: a peer, the
    /// journal or a counter.
    pub remembered_generation: Option<u64>,
    /// Whether an earlier boot has learned from outside that the store was rolled back or copied.
    pub was_rolled_back: bool,
}

/// Why a verifier must not start on this store. The process must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StartFault {
    /// There is a key share, but no record of what it signed.
    #[error("the store has a key share but no boot record: votes and used nonces are lost")]
    KeyWithoutState,
    /// The store is older than what other parties remember.
    #[error("the store was rolled back: it has boot {stored}, and others remember boot {remembered}")]
    RolledBack {
        /// The boot number in the store. 0 if there is none.
        stored: u64,
        /// The boot number that others remember.
        remembered: u64,
    },
    /// An earlier boot has learned that this store was rolled back or copied. Another start does
    /// not restore the lost records.
    #[error("an earlier start has proven that the store was rolled back or copied")]
    WasRolledBack,
    /// The boot record is older than the newest key share.
    #[error("the boot record is older than the newest key share")]
    StateOlderThanKey,
    /// The boot record names a newer key share than the store has.
    #[error("the newest key share is missing")]
    ShareMissing,
    /// The store belongs to another organism or verifier.
    #[error("the store belongs to another organism or verifier")]
    OtherOwner,
}

impl Verifier {
    /// Starts one boot. `share` is the share of the key in force, if it is active. Carry out the
    /// effects before anything else, because they store the new boot number.
    ///
    /// # Errors
    /// [`StartFault`]. Stop the process. Do not delete anything to repair it.
    pub fn start(
        terms: Terms,
        seat: OwnSeat,
        share: Option<KeyShare>,
        stored: &Stored,
    ) -> Result<(Verifier, Vec<VerifierEffect>), StartFault> {
        let generation = next_generation(&terms, &seat, stored)?;
        let boot = BootRecord {
            organism_id: terms.scope().organism_id,
            verifier_id: seat.verifier_id.clone(),
            generation,
            key_epoch: stored.share_epoch,
        };
        let verifier = Verifier {
            terms,
            seat,
            share,
            generation,
            state_time: 0,
            autonomy_epoch: AutonomyEpoch(0),
            sessions: BTreeMap::new(),
            requests: 0,
            shares_released: 0,
        };
        Ok((verifier, vec![VerifierEffect::Persist(vec![Row::Boot(boot)])]))
    }

    /// The boot record to write together with a new share (see [`crate::ceremony`]).
    pub fn boot_record(&self, share_epoch: KeyEpoch) -> BootRecord {
        BootRecord {
            organism_id: self.terms.scope().organism_id,
            verifier_id: self.seat.verifier_id.clone(),
            generation: self.generation,
            key_epoch: share_epoch,
        }
    }
}

/// Returns the number of the new boot, or the reason why this store must not be used.
fn next_generation(terms: &Terms, seat: &OwnSeat, stored: &Stored) -> Result<u64, StartFault> {
    if stored.was_rolled_back {
        return Err(StartFault::WasRolledBack);
    }
    let generation = stored.boot.as_ref().map_or(0, |b| b.generation);
    if let Some(remembered) = stored.remembered_generation
        && remembered > generation
    {
        return Err(StartFault::RolledBack { stored: generation, remembered });
    }
    // A recovery of the journal raises the organism epoch above every number that was lost. Boot numbers
    // continue from that epoch at least, because the journal may have lost its record of the last boot.
    let highest_lost = terms.scope().organism_epoch.saturating_sub(1);
    let next = generation.max(highest_lost).saturating_add(1);
    let Some(boot) = &stored.boot else {
        // Only a new store lacks the boot record, and a new store has no key share.
        return if stored.share_epoch == KeyEpoch(0) { Ok(next) } else { Err(StartFault::KeyWithoutState) };
    };
    if boot.organism_id != terms.scope().organism_id || boot.verifier_id != seat.verifier_id {
        return Err(StartFault::OtherOwner);
    }
    if boot.key_epoch < stored.share_epoch {
        return Err(StartFault::StateOlderThanKey);
    }
    if boot.key_epoch > stored.share_epoch {
        return Err(StartFault::ShareMissing);
    }
    Ok(next)
}
