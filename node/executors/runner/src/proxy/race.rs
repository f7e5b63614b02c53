//! Connects to a host that has several addresses, with overlapping attempts as in RFC 8305 ("Happy Eyeballs").
//!
//! The first connection wins, so an unreachable address costs little time.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::world;

/// How long an attempt runs before the next one begins beside it.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Orders the addresses so that IPv6 and IPv4 alternate. The resolver's first address stays first.
fn interleaved(addresses: &[SocketAddr]) -> VecDeque<SocketAddr> {
    let is_preferred =
        |address: &SocketAddr| addresses.first().is_some_and(|first| first.is_ipv4() == address.is_ipv4());
    let (preferred, others): (Vec<_>, Vec<_>) = addresses.iter().copied().partition(is_preferred);
    (0..addresses.len()).flat_map(|at| [preferred.get(at), others.get(at)]).flatten().copied().collect()
}

/// Returns the first connection that succeeds, and drops the other attempts. If all attempts fail, returns the last
/// error.
pub(super) async fn first_connection<T, F: Future<Output = io::Result<T>>>(
    addresses: &[SocketAddr],
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let mut waiting = interleaved(addresses);
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::from(io::ErrorKind::AddrNotAvailable);
    loop {
        attempts.extend(waiting.pop_front().map(&connect));
        match world::timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            // No attempt has ended within the delay, so start the next one.
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Opens no socket. An attempt with port 1 hangs, one with port 2 fails, and one with port 3 succeeds. Returns the
    /// result, and the addresses in the order of their attempts.
    async fn race(addresses: &str) -> (Result<String, io::ErrorKind>, String) {
        let addresses = Vec::from_iter(addresses.split_whitespace().map(|it| it.parse().unwrap()));
        let tried = RefCell::new(Vec::new());
        let connect = |address: SocketAddr| {
            tried.borrow_mut().push(address.to_string());
            async move {
                match address.port() {
                    1 => std::future::pending().await,
                    2 => Err(io::ErrorKind::ConnectionRefused.into()),
                    _ => Ok(address.to_string()),
                }
            }
        };
        let result = first_connection(&addresses, connect).await.map_err(|it| it.kind());
        (result, tried.take().join(" "))
    }

    #[tokio::test]
    async fn a_dead_ipv6_route_delays_ipv4_by_one_attempt() {
        let (result, tried) = race("[::1]:1 [::2]:1 [::3]:1 127.0.0.1:3").await;
        assert_eq!((result.as_deref(), &*tried), (Ok("127.0.0.1:3"), "[::1]:1 127.0.0.1:3"));
    }

    #[tokio::test]
    async fn fails_only_after_every_address_has_failed() {
        let (result, tried) = race("127.0.0.1:2 127.0.0.2:2 127.0.0.3:2 [::1]:2").await;
        assert_eq!(result, Err(io::ErrorKind::ConnectionRefused));
        assert_eq!(tried, "127.0.0.1:2 [::1]:2 127.0.0.2:2 127.0.0.3:2");
        assert!(race("[::1]:1 127.0.0.1:2 [::2]:3").await.0.is_ok());
        assert!(race("").await.0.is_err());
    }
}
