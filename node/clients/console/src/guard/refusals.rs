//! Counts refused requests, so that a caller can neither fill the log nor make the console render pages without end.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use redlatch_link::world::Monotonic;

/// The counts begin again after this time.
pub(super) const WINDOW: Duration = Duration::from_secs(60);
/// How many refusals of one address are logged and explained in a window.
pub(super) const REFUSALS_MAX: u32 = 20;
/// How many addresses are told apart. All further ones count as one.
const ADDRESSES_MAX: usize = 64;

/// The refusals in the current window.
#[derive(Default)]
pub(super) struct Refusals {
    begun: Option<Monotonic>,
    counts: BTreeMap<Option<IpAddr>, u32>,
}

impl Refusals {
    /// Counts a refusal. Returns its number among those of this address.
    pub(super) fn count(&mut self, peer: Option<IpAddr>, now: Monotonic) -> u32 {
        if self.begun.is_none_or(|it| now.since(it) >= WINDOW) {
            self.begun = Some(now);
            self.counts.clear();
        }
        let has_place = self.counts.len() < ADDRESSES_MAX || self.counts.contains_key(&peer);
        let count = self.counts.entry(peer.filter(|_| has_place)).or_default();
        *count = count.saturating_add(1);
        *count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_address_for_one_window_in_bounded_memory() {
        let (mut refusals, now) = (Refusals::default(), Monotonic::now());
        let peer = |last: u8| Some(IpAddr::from([192, 0, 2, last]));
        let counts: Vec<u32> = (0..=u8::MAX).map(|it| refusals.count(peer(it), now)).collect();
        assert_eq!((counts[ADDRESSES_MAX - 1], counts[255]), (1, 192));
        assert_eq!(refusals.count(peer(0), now), 2);
        assert_eq!(refusals.count(peer(0), now.plus(WINDOW)), 1);
    }
}
