//! Limits what unauthenticated peers can use up: handshakes in progress, and connections per source address.
//!
//! A new handshake is never rejected. If its source is at its limit, it evicts the oldest handshake of that source.
//! If the whole table is full, it evicts the oldest handshake of the source that has the most. So a source that
//! floods the listener displaces only its own handshakes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use super::Limits;
use crate::descriptors;

/// The handshakes in progress, and the open connections.
pub(super) struct ConnectionLimiter {
    table: Mutex<UsageTable>,
    handshakes_max: usize,
    handshakes_per_source_max: usize,
    connections_per_source_max: usize,
}

#[derive(Default)]
struct UsageTable {
    /// Number of the next handshake. Lower numbers are older.
    next: u64,
    /// The handshakes by number. Dropping a sender evicts its handshake.
    handshakes: BTreeMap<u64, oneshot::Sender<()>>,
    sources: BTreeMap<IpAddr, SourceUsage>,
}

#[derive(Default)]
struct SourceUsage {
    handshakes: BTreeSet<u64>,
    connections: usize,
}

/// One handshake in the table. Dropping it frees its entry.
pub(super) struct Handshake {
    limiter: Arc<ConnectionLimiter>,
    source: IpAddr,
    number: u64,
}

/// One counted connection. Dropping it frees its entry.
pub(super) struct ConnectionSlot {
    limiter: Arc<ConnectionLimiter>,
    source: IpAddr,
}

impl ConnectionLimiter {
    pub(super) fn new(limits: &Limits) -> Arc<ConnectionLimiter> {
        Arc::new(ConnectionLimiter {
            table: Mutex::default(),
            handshakes_max: limits.handshakes_max.max(1),
            handshakes_per_source_max: limits.handshakes_per_source_max.max(1),
            connections_per_source_max: limits.connections_per_source_max.max(1),
        })
    }

    /// Begins a handshake. The receiver resolves if another handshake replaces this one.
    pub(super) fn begin(self: &Arc<Self>, peer: IpAddr) -> (Handshake, oneshot::Receiver<()>) {
        let source = source(peer);
        let (evict, evicted) = oneshot::channel();
        let mut table = self.lock();
        let source_handshakes = table.sources.get(&source).map(|usage| &usage.handshakes);
        let oldest_of_source = source_handshakes
            .filter(|numbers| numbers.len() >= self.handshakes_per_source_max)
            .and_then(|numbers| numbers.first().copied());
        // Handshakes may take at most a quarter of the file descriptors.
        let is_full = table.handshakes.len() >= self.handshakes_max.min(descriptors::max() / 4);
        let oldest_of_busiest_source = if is_full { table.oldest_of_busiest_source() } else { None };
        if let Some(victim) = oldest_of_source.or(oldest_of_busiest_source) {
            // Dropping the sender resolves the victim's receiver. The victim's own `drop` removes the rest.
            table.handshakes.remove(&victim);
            for usage in table.sources.values_mut() {
                usage.handshakes.remove(&victim);
            }
        }
        let number = table.next;
        table.next += 1;
        table.handshakes.insert(number, evict);
        table.sources.entry(source).or_default().handshakes.insert(number);
        drop(table);
        (Handshake { limiter: Arc::clone(self), source, number }, evicted)
    }

    fn lock(&self) -> MutexGuard<'_, UsageTable> {
        // Ignore poisoning, because no panic can leave the table inconsistent.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the source of an address. The owner of one IPv6 address has a whole /64 network, so the network is the
/// source.
fn source(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (!0 << 64)).into(),
        address => address,
    }
}

impl UsageTable {
    /// Returns the oldest handshake of the source with most handshakes. If several sources have equally many, returns
    /// the oldest handshake among them.
    fn oldest_of_busiest_source(&self) -> Option<u64> {
        let per_source = self.sources.values().map(|usage| &usage.handshakes);
        let count_and_oldest = per_source.filter_map(|numbers| Some((numbers.len(), Reverse(*numbers.first()?))));
        count_and_oldest.max().map(|(_, Reverse(number))| number)
    }

    fn forget_if_idle(&mut self, source: IpAddr) {
        if self.sources.get(&source).is_some_and(|usage| usage.handshakes.is_empty() && usage.connections == 0) {
            self.sources.remove(&source);
        }
    }
}

impl Handshake {
    /// Turns the handshake into a connection. Returns `None` if its source has too many connections.
    pub(super) fn establish(self) -> Option<ConnectionSlot> {
        let mut table = self.limiter.lock();
        let usage = table.sources.entry(self.source).or_default();
        if usage.connections >= self.limiter.connections_per_source_max {
            return None;
        }
        usage.connections += 1;
        drop(table);
        Some(ConnectionSlot { limiter: Arc::clone(&self.limiter), source: self.source })
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        let mut table = self.limiter.lock();
        table.handshakes.remove(&self.number);
        if let Some(usage) = table.sources.get_mut(&self.source) {
            usage.handshakes.remove(&self.number);
        }
        table.forget_if_idle(self.source);
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut table = self.limiter.lock();
        if let Some(usage) = table.sources.get_mut(&self.source) {
            usage.connections = usage.connections.saturating_sub(1);
        }
        table.forget_if_idle(self.source);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(handshakes: usize, per_source: usize, connections: usize) -> Arc<ConnectionLimiter> {
        ConnectionLimiter::new(&Limits {
            handshakes_max: handshakes,
            handshakes_per_source_max: per_source,
            connections_per_source_max: connections,
            ..Limits::default()
        })
    }

    fn address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    fn is_evicted(evicted: &mut oneshot::Receiver<()>) -> bool {
        evicted.try_recv() == Err(oneshot::error::TryRecvError::Closed)
    }

    #[test]
    fn a_source_at_its_limit_evicts_only_its_own_handshakes() {
        let limiter = table(100, 2, 10);
        let (_quiet, mut quiet) = limiter.begin(address(1));
        let mut silent: Vec<_> = (0..5).map(|_| limiter.begin(address(2))).collect();
        let fate: Vec<bool> = silent.iter_mut().map(|(_, evicted)| is_evicted(evicted)).collect();
        assert_eq!(fate, [true, true, true, false, false]);
        assert!(!is_evicted(&mut quiet));
    }

    #[test]
    fn a_new_handshake_evicts_the_oldest_one_if_the_table_is_full() {
        let limiter = table(2, 2, 10);
        let (_first, mut first) = limiter.begin(address(1));
        let (_second, mut second) = limiter.begin(address(2));
        let (_third, mut third) = limiter.begin(address(3));
        assert_eq!([&mut first, &mut second, &mut third].map(is_evicted), [true, false, false]);
    }

    #[test]
    fn a_full_table_evicts_handshakes_of_the_busiest_source() {
        let limiter = table(4, 4, 10);
        let (_quiet, mut quiet) = limiter.begin(address(1));
        let crowd: Vec<_> = (0..1_000).map(|_| limiter.begin(address(2))).collect();
        assert!(!is_evicted(&mut quiet));
        let (_new, mut new) = limiter.begin(address(3));
        let fate = crowd.into_iter().map(|(_, mut evicted)| is_evicted(&mut evicted));
        assert_eq!(fate.filter(|gone| !gone).count(), 2);
        assert!(!is_evicted(&mut quiet) && !is_evicted(&mut new));
    }

    #[test]
    fn an_ipv6_network_counts_as_one_source() {
        let of = |text: &str| source(text.parse().expect("an address"));
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:0:0:2"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_eq!(of("::ffff:10.0.0.1"), address(1));
    }

    #[test]
    fn frees_the_share_of_a_source_when_its_connection_ends() {
        let limiter = table(2, 2, 1);
        let slot = limiter.begin(address(1)).0.establish().expect("room");
        assert!(limiter.begin(address(1)).0.establish().is_none(), "share used up");
        drop(slot);
        assert!(limiter.begin(address(1)).0.establish().is_some());
        let table = limiter.lock();
        assert!(table.handshakes.is_empty() && table.sources.is_empty());
    }
}
