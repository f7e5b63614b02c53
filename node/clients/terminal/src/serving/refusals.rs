//! Logs the requests that an HTTP server has refused, on standard error.
//!
//! A caller must not be able to fill the log. So only the first few refusals of each address in a minute are logged.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::extract::Request;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::escape;

use crate::output::{note, time};

/// The counts begin again after this time.
pub const WINDOW: Duration = Duration::from_secs(60);
/// How many refusals of one address are logged and explained in a window.
pub const REFUSALS_MAX: u32 = 20;
/// How many addresses get a count of their own in a window. All further addresses share one count.
const ADDRESSES_MAX: usize = 64;
/// How many characters of a refused request are logged.
const LOGGED_CHARS_MAX: usize = 100;

/// The log of one server.
#[derive(Default)]
pub struct RefusalLog(Mutex<RefusalCounts>);

impl RefusalLog {
    /// Logs a refusal, unless its address has had too many. Returns how many refusals this address has had in the
    /// current window, including this one. A `peer` of `None` means this computer.
    pub fn record(&self, request: &str, peer: Option<IpAddr>, cause: &str) -> u32 {
        let count = self.0.lock().unwrap_or_else(PoisonError::into_inner).count(peer, Monotonic::now());
        if count <= REFUSALS_MAX {
            let peer = peer.map_or("this computer".to_owned(), |it| it.to_string());
            let last = if count == REFUSALS_MAX { "; its further refusals in this minute are not logged" } else { "" };
            note(&format!("{} refused {request} from {peer}: {cause}{last}", time(world::now_unix_ms())));
        }
        count
    }

    /// Whether this address has had more than [`REFUSALS_MAX`] refusals in the current window.
    pub fn is_over_limit(&self, peer: Option<IpAddr>) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).so_far(peer, Monotonic::now()) > REFUSALS_MAX
    }
}

/// Names a request for the log. Query, headers and body stay out, because they may have a secret.
pub fn method_and_path(request: &Request) -> String {
    let whole = format!("{} {}", request.method(), request.uri().path());
    escape::value(&String::from_iter(whole.chars().take(LOGGED_CHARS_MAX)))
}

/// The refusals in the current window.
#[derive(Default)]
struct RefusalCounts {
    window_start: Option<Monotonic>,
    counts: BTreeMap<Option<IpAddr>, u32>,
}

impl RefusalCounts {
    /// Counts a refusal. Returns the new count of this address.
    fn count(&mut self, peer: Option<IpAddr>, now: Monotonic) -> u32 {
        if self.window_start.is_none_or(|it| now.since(it) >= WINDOW) {
            self.window_start = Some(now);
            self.counts.clear();
        }
        let key = self.key(peer);
        let count = self.counts.entry(key).or_default();
        *count = count.saturating_add(1);
        *count
    }

    fn so_far(&self, peer: Option<IpAddr>, now: Monotonic) -> u32 {
        let is_current = self.window_start.is_some_and(|it| now.since(it) < WINDOW);
        self.counts.get(&self.key(peer)).copied().filter(|_| is_current).unwrap_or(0)
    }

    /// Returns the key under which `peer` is counted. Once the map is full, all new addresses share the key `None`.
    fn key(&self, peer: Option<IpAddr>) -> Option<IpAddr> {
        peer.filter(|_| self.counts.len() < ADDRESSES_MAX || self.counts.contains_key(&peer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_address_for_one_window_in_bounded_memory() {
        let (mut refusals, now) = (RefusalCounts::default(), Monotonic::now());
        let peer = |last: u8| Some(IpAddr::from([192, 0, 2, last]));
        let counts: Vec<u32> = (0..=u8::MAX).map(|it| refusals.count(peer(it), now)).collect();
        assert_eq!((counts[ADDRESSES_MAX - 1], counts[255]), (1, 192));
        assert_eq!(refusals.count(peer(0), now), 2);
        assert_eq!([0, 1, 255].map(|it| refusals.so_far(peer(it), now)), [2, 1, 192]);
        assert_eq!(refusals.so_far(peer(0), now.plus(WINDOW)), 0);
        assert_eq!(refusals.count(peer(0), now.plus(WINDOW)), 1);
    }
}
