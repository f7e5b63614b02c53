//! Ends a connection when the certificate of one of its ends expires, or when the journal replaces the peer's key.
//!
//! Connections of the RED line do not expire, because there the pinned key of the peer suffices.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Credentials;
use crate::certificate::ProcessCertificate;
use crate::world;

/// The longest sleep before the clock is read again. People and time servers may change the clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the time at which a connection that begins at `now_ms` must end. `own_ms` and `peer_ms` are the expiries of
/// this process's certificate and of the peer's certificate.
///
/// The peer's certificate was valid when the handshake began, so its expiry always counts. If this process's
/// certificate has already expired, the peer must have accepted its pinned key instead, so that expiry is ignored.
pub(super) fn end_ms(now_ms: u64, own_ms: u64, peer_ms: u64) -> u64 {
    if own_ms > now_ms { own_ms.min(peer_ms) } else { peer_ms }
}

/// Waits until the connection to `peer` must end: at `end_ms`, or when the journal replaces the peer's key. Without
/// `end_ms`, only a replacement ends the wait.
pub(super) async fn until_closed(credentials: Credentials, peer: ProcessCertificate, end_ms: Option<u64>) {
    tokio::select! {
        biased;
        () = credentials.directory().until_replaced(&peer) => {
            tracing::warn!(peer = %peer.identity, "closing a connection: the journal has replaced the peer's key");
        }
        () = sleep_until_unix_ms(end_ms.unwrap_or(u64::MAX)) => {
            tracing::warn!("closing a connection: the certificate of one end has expired");
        }
    }
}

/// Sleeps until `end_ms` by the clock of this process, in milliseconds since 1970.
async fn sleep_until_unix_ms(end_ms: u64) {
    while let Some(left) = next_sleep(end_ms, world::now_unix_ms()) {
        world::sleep(left).await;
    }
}

/// Returns how long to sleep before the clock is read again. `None` once `end_ms` is reached.
fn next_sleep(end_ms: u64, now_ms: u64) -> Option<Duration> {
    let left = end_ms.checked_sub(now_ms).filter(|left| *left > 0)?;
    Some(Duration::from_millis(left).min(CLOCK_CHECK_INTERVAL))
}

/// A stream that fails after its expiry.
pub(super) struct Expiring<S> {
    stream: S,
    end: ExpiryState,
}

enum ExpiryState {
    Never,
    Pending(BoxFuture<'static, ()>),
    Passed,
}

impl<S> Expiring<S> {
    /// Creates a stream that ends when `end` resolves. Without `end` it never ends.
    pub(super) fn new(stream: S, end: Option<impl Future<Output = ()> + Send + 'static>) -> Expiring<S> {
        let end = end.map_or(ExpiryState::Never, |it| ExpiryState::Pending(Box::pin(it)));
        Expiring { stream, end }
    }

    /// The stream itself.
    pub(super) fn get_mut(&mut self) -> &mut S {
        &mut self.stream
    }

    /// Checks that the stream has not expired. Also arranges that the expiry wakes the calling task.
    ///
    /// # Errors
    /// Once the stream has expired.
    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if let ExpiryState::Pending(end) = &mut self.end
            && end.as_mut().poll(cx).is_ready()
        {
            self.end = ExpiryState::Passed;
        }
        match self.end {
            ExpiryState::Passed => Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the certificate of this connection has expired or was replaced",
            )),
            ExpiryState::Never | ExpiryState::Pending(_) => Ok(()),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Expiring<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Expiring<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn the_earlier_expiry_ends_a_connection() {
        assert_eq!(end_ms(10, 30, 20), 20);
        assert_eq!(end_ms(10, 20, 30), 20);
        assert_eq!(end_ms(10, 10, 30), 30, "the own one had expired before");
        assert_eq!(end_ms(10, 30, 9), 9, "it expired during the handshake");
    }

    #[test]
    fn the_clock_is_read_again_every_minute() {
        assert_eq!(next_sleep(1_000, 999), Some(Duration::from_millis(1)));
        assert_eq!(next_sleep(1_000, 1_000), None);
        assert_eq!(next_sleep(1_000, 2_000), None);
        assert_eq!(next_sleep(u64::MAX, 0), Some(CLOCK_CHECK_INTERVAL));
    }

    #[tokio::test]
    async fn a_connection_ends_while_it_waits() {
        let (near, mut far) = duplex(16);
        let (expire, expired) = oneshot::channel::<()>();
        let end = async { drop(expired.await) };
        let mut near = Expiring::new(near, Some(end));
        far.write_all(b"a").await.expect("open");
        assert_eq!(near.read_u8().await.expect("open"), b'a');
        let reading = tokio::spawn(async move { (near.read_u8().await, near) });
        tokio::task::yield_now().await;
        assert!(!reading.is_finished());
        expire.send(()).expect("awaited");
        let (read, mut near) = reading.await.expect("the task must not panic");
        let error = read.expect_err("it has ended");
        assert_eq!(error.kind(), io::ErrorKind::ConnectionAborted);
        assert!(near.write_u8(b'b').await.is_err());
    }
}
