//! Decides whether a verifier may start from its store.
//!
//! A store can be incomplete, rolled back or copied. Then it has forgotten votes and used nonces,
//! so the verifier could vote twice or sign twice with one nonce. With such a store, it must never vote again.
//!
//! To detect this, a verifier numbers its boots, and other parties remember the numbers.

use std::collections::BTreeMap;

use redlatch_types::{AutonomyEpoch, KeyEpoch};

use super::Verifier;
use crate::records::{BootRecord, Row, VerifierEffect};
use crate::rules::{BallotRules, OwnSeat};
use crate::share::KeyShare;

/// What the caller has found in the store, and has learned from other parties, before the start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StartupState {
    /// The boot counter.
    pub boot: Option<BootRecord>,
    /// The highest epoch of a readable key share. 0 if there is none.
    pub share_epoch: KeyEpoch,
    /// The highest boot of this verifier that any party outside this disk remembers: a peer, the
    /// journal or a counter.
    pub remembered_boot_number: Option<u64>,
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
    /// Starts one boot. `share` is the share of the key in force, if it is active. Execute the
    /// effects before anything else, because they store the new boot number.
    ///
    /// # Errors
    /// [`StartFault`]. Stop the process. Do not delete anything to repair it.
    pub fn start(
        rules: BallotRules,
        seat: OwnSeat,
        share: Option<KeyShare>,
        stored: &StartupState,
    ) -> Result<(Verifier, Vec<VerifierEffect>), StartFault> {
        let boot_number = next_boot_number(&rules, &seat, stored)?;
        let boot = BootRecord {
            organism_id: rules.scope().organism_id,
            verifier_id: seat.verifier_id.clone(),
            boot_number,
            key_epoch: stored.share_epoch,
        };
        let verifier = Verifier {
            rules,
            seat,
            share,
            boot_number,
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
            organism_id: self.rules.scope().organism_id,
            verifier_id: self.seat.verifier_id.clone(),
            boot_number: self.boot_number,
            key_epoch: share_epoch,
        }
    }
}

/// Returns the number of the new boot, or the reason why this store must not be used.
fn next_boot_number(rules: &BallotRules, seat: &OwnSeat, stored: &StartupState) -> Result<u64, StartFault> {
    if stored.was_rolled_back {
        return Err(StartFault::WasRolledBack);
    }
    let boot_number = stored.boot.as_ref().map_or(0, |b| b.boot_number);
    if let Some(remembered) = stored.remembered_boot_number
        && remembered > boot_number
    {
        return Err(StartFault::RolledBack { stored: boot_number, remembered });
    }
    // A recovery of the journal raises the organism epoch above every number that was lost. Boot numbers
    // continue from that epoch at least, because the journal may have lost its record of the last boot.
    let highest_lost = rules.scope().organism_epoch.saturating_sub(1);
    let next = boot_number.max(highest_lost).saturating_add(1);
    let Some(boot) = &stored.boot else {
        // Only a new store lacks the boot record, and a new store has no key share.
        return if stored.share_epoch == KeyEpoch(0) { Ok(next) } else { Err(StartFault::KeyWithoutState) };
    };
    if boot.organism_id != rules.scope().organism_id || boot.verifier_id != seat.verifier_id {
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
