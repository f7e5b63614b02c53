//! Keeps the signed REDs that have led to HOLD. If the sentinel is lost, its successor fetches these REDs,
//! and raises again those that the journal lacks.
//!
//! The REDs are kept until HOLD is empty, which is long enough: after the sentinel is replaced, HOLD becomes
//! empty only through a reset, and the new sentinel allows that reset only after it has fetched the REDs.

use redlatch_types::{Canonical, Envelope, PublicKey};

/// Most REDs that are stored: as many as a sentinel can have open. The oldest one is dropped first.
const REDS_MAX: usize = 128;

/// The REDs since HOLD was last empty, in the order of their arrival.
#[derive(Debug, Default)]
pub(crate) struct SignedReds {
    reds: Vec<Envelope>,
    is_changed: bool,
}

impl SignedReds {
    /// Reads the stored row. An unreadable row counts as empty, because HOLD does not depend on it.
    pub(crate) fn load(stored: Option<&[u8]>) -> SignedReds {
        let reds = stored.and_then(|bytes| Vec::<Envelope>::from_canonical(bytes).ok());
        SignedReds { reds: reds.unwrap_or_default(), is_changed: false }
    }

    /// Adds an authentic RED.
    pub(crate) fn add(&mut self, red: &Envelope) {
        if self.reds.contains(red) {
            return;
        }
        if self.reds.len() >= REDS_MAX {
            self.reds.remove(0);
        }
        self.reds.push(red.clone());
        self.is_changed = true;
    }

    pub(crate) fn clear(&mut self) {
        self.is_changed |= !self.reds.is_empty();
        self.reds.clear();
    }

    /// The row to store, if it has changed since the last call.
    pub(crate) fn take_unstored(&mut self) -> Option<Vec<u8>> {
        std::mem::take(&mut self.is_changed).then(|| self.reds.to_canonical())
    }

    /// The bytes of the REDs that former sentinels have signed. `current` is the key of the present sentinel.
    pub(crate) fn of_former_sentinels(&self, current: PublicKey) -> Vec<Vec<u8>> {
        self.reds.iter().filter(|it| it.key != current).map(Canonical::to_canonical).collect()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn has_room_for_all_open_reds_of_a_sentinel() {
        assert_eq!(super::REDS_MAX, redlatch_watch::outbox::INCOMPLETE_STOPS_MAX);
    }
}
