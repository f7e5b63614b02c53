//! The listening end of the transport: accepts connections, limits handshakes, and passes authenticated connections to
//! tonic.
//!
//! ```text
//!   accept ──▶ handshake task (limited in time and number) ──▶ IncomingConnection ──▶ tonic ──▶ service
//!     │                 └─ refused: alert, end of stream, then read and discard what the peer still sends
//!     └─ an error never ends the loop; lack of descriptors slows it down
//! ```
//!
//! A listener of the RED line receives the sentinel's stops. If it admits other roles too, a second server on
//! separate threads handles all connections except the sentinel's. So their calls do not delay a RED.
//!
//! No byte of HTTP/2 is read from a peer that has not proved its identity. The accept loop runs inside the future that
//! [`serve`] returns, so it cannot stop unnoticed.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::Status;
use tonic::server::NamedService;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use super::address::not_bound;
use super::calls::CallLimiter;
use super::connection_limiter::{ConnectionLimiter, ConnectionSlot};
use super::expiring::{self, Expiring};
use super::{Credentials, Limits, TransportError, own_threads, verify};
use crate::Ignore;
use crate::certificate::{AllowedPeers, ProcessCertificate};
use crate::descriptors;
use crate::exit;
use crate::identity::{PeerIdentity, Role};
use crate::world;

/// Most authenticated connections that wait for tonic.
const READY_CONNECTIONS_MAX: usize = 16;
/// How long, and for how many bytes, the listener still reads from a rejected peer.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const CLOSE_BYTES_MAX: usize = 64 << 10;
/// First pause after a failed accept. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A bound address that is not served yet.
pub struct Listener {
    tcp: TcpListener,
    address: SocketAddr,
    credentials: Credentials,
    allowed_peers: AllowedPeers,
    /// The role for which a pinned key suffices if the certificate has expired.
    pin_suffices_for: Option<Role>,
    limits: Limits,
}

impl Listener {
    /// Binds `address`. Admits peers of this process's organism in one of `roles`.
    pub async fn bind(
        address: SocketAddr,
        credentials: &Credentials,
        roles: &[Role],
        limits: Limits,
    ) -> Result<Listener, TransportError> {
        let organism = credentials.organism();
        let allowed_peers = AllowedPeers::Roles { organism, roles: roles.iter().copied().collect() };
        let tcp = bind_tcp(address).await?;
        let address = tcp.local_addr().map_err(|source| TransportError::Bind { address, source })?;
        Ok(Listener { tcp, address, credentials: credentials.clone(), allowed_peers, pin_suffices_for: None, limits })
    }

    /// Makes this a listener of the RED line. The sentinel's pinned key suffices if its certificate has expired, and no
    /// expiry ends its connections. All other connections get threads of their own.
    #[must_use]
    pub fn on_red_line(self) -> Listener {
        Listener { pin_suffices_for: Some(Role::Sentinel), ..self }
    }

    /// The bound address, with the real port if port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Binds a TCP address.
pub(crate) async fn bind_tcp(address: SocketAddr) -> Result<TcpListener, TransportError> {
    let bound = TcpListener::bind(address).await;
    bound.map_err(|source| not_bound(address, source))
}

/// The services of a listener.
#[derive(Clone, Default)]
pub struct Routes(tonic::service::Routes);

impl Routes {
    /// No services.
    pub fn new() -> Routes {
        Routes::default()
    }

    /// Adds a generated service.
    #[must_use]
    pub fn service<S>(self, service: S) -> Routes
    where
        S: tower::Service<http::Request<tonic::body::Body>, Error = !> + NamedService + Clone + Send + Sync + 'static,
        S::Response: axum::response::IntoResponse,
        S::Future: Send + 'static,
    {
        Routes(self.0.add_service(service))
    }
}

/// Serves until `stop` resolves. Then open calls may continue for at most [`Limits::drain`].
///
/// # Errors
/// [`TransportError::Stopped`] if the server stops by itself. No peer can cause that.
pub async fn serve(
    listener: Listener,
    routes: Routes,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), TransportError> {
    let Listener { tcp, address: _, credentials, allowed_peers, pin_suffices_for, limits } = listener;
    let admits_others = matches!(&allowed_peers, AllowedPeers::Roles { roles, .. } if roles.len() > 1);
    let config = verify::server_config(&credentials, allowed_peers, pin_suffices_for)
        .map_err(|error| TransportError::Stopped(error.to_string()))?;
    let (drain, draining) = oneshot::channel::<()>();
    let draining = draining.map(drop).boxed().shared();
    let services =
        SharedServices { routes, limiter: CallLimiter::new(limits.calls_per_caller_max), draining: draining.clone() };
    let (queue, connections) = ready_connections();
    // On the RED line, all other roles get a second server with its own queue. Otherwise there is only one queue.
    let (others_queue, others) = match pin_suffices_for {
        Some(_) if admits_others => {
            let (queue, connections) = ready_connections();
            let connections = connections.map(IncomingConnection::move_to_current_runtime);
            let others = services.clone().answer(http2(&limits), connections);
            (queue, Some(others))
        }
        _ => (queue.clone(), None),
    };
    let server = services.answer(http2(&limits), connections);
    let mut server = pin!(run_servers(server, others));
    {
        let handshaker = Handshaker {
            acceptor: TlsAcceptor::from(Arc::new(config)),
            credentials,
            pin_suffices_for,
            limiter: ConnectionLimiter::new(&limits),
            deadline: limits.handshake_deadline,
            queue,
            others_queue,
            draining,
        };
        let accept = || accept(&tcp, limits.low_priority);
        let accepting = accept_forever(accept, |stream, peer| handshaker.open(stream, peer));
        tokio::select! {
            biased;
            () = stop => {}
            ended = &mut server => return Err(match ended {
                Ok(()) => TransportError::Stopped("it ended early".to_owned()),
                Err(error) => error,
            }),
            never = accepting => never,
        }
    }
    drop(tcp);
    // This resolves `draining`, so the servers begin to shut down.
    drop(drain);
    match world::timeout(limits.drain, server).await {
        Ok(ended) => ended,
        // Calls that are still open after the drain end with the process.
        Err(world::DeadlinePassed) => Ok(()),
    }
}

/// Resolves when the listener stops.
type DrainSignal = Shared<BoxFuture<'static, ()>>;

/// What all connections of a listener share.
#[derive(Clone)]
struct SharedServices {
    routes: Routes,
    limiter: CallLimiter,
    draining: DrainSignal,
}

impl SharedServices {
    /// Answers calls until the listener stops and open calls have ended.
    fn answer(
        self,
        server: Server,
        connections: impl Stream<Item = IncomingConnection> + Send + 'static,
    ) -> impl Future<Output = Result<(), tonic::transport::Error>> + Send + 'static {
        let connections = connections.map(Ok::<IncomingConnection, !>);
        server.layer(self.limiter).add_routes(self.routes.0).serve_with_incoming_shutdown(connections, self.draining)
    }
}

/// Creates a queue of authenticated connections. Handshake tasks send into it, and a server reads the stream.
fn ready_connections() -> (mpsc::Sender<IncomingConnection>, impl Stream<Item = IncomingConnection> + Send + 'static) {
    let (queue, mut ready) = mpsc::channel(READY_CONNECTIONS_MAX);
    let connections = futures::stream::poll_fn(move |context| ready.poll_recv(context));
    (queue, connections)
}

/// Runs two servers until both have ended, or until one fails. The second one gets threads of its own.
async fn run_servers<S, O>(server: S, others: Option<O>) -> Result<(), TransportError>
where
    S: Future<Output = Result<(), tonic::transport::Error>>,
    O: Future<Output = Result<(), tonic::transport::Error>> + Send + 'static,
{
    let server = async { server.await.map_err(|error| stopped(&error)) };
    let others = async {
        let Some(others) = others else { return Ok(()) };
        let ended = own_threads::run(others).await;
        let ended = ended.map_err(|error| stopped(&error))?;
        ended.map_err(|error| stopped(&error))
    };
    futures::future::try_join(server, others).await.map(drop)
}

fn http2(limits: &Limits) -> Server {
    Server::builder()
        .max_concurrent_streams(limits.streams_max)
        .http2_max_header_list_size(limits.header_list_bytes_max)
        .http2_max_pending_accept_reset_streams(Some(limits.reset_streams_max))
        .http2_keepalive_interval(Some(limits.keepalive))
        .http2_keepalive_timeout(Some(limits.keepalive))
}

fn stopped(error: &dyn std::error::Error) -> TransportError {
    TransportError::Stopped(exit::chain(error))
}

/// Accepts a connection. With `low_priority`, closes a connection that has taken a reserved descriptor.
async fn accept(tcp: &TcpListener, low_priority: bool) -> io::Result<(TcpStream, SocketAddr)> {
    let (stream, peer) = tcp.accept().await?;
    if low_priority && !descriptors::is_in_lower_half(&stream) {
        let text = "no descriptor left for this listener: the other half is reserved";
        return Err(io::Error::other(text));
    }
    Ok((stream, peer))
}

/// Accepts connections forever. Skips errors of single connections, and slows down if resources are short.
async fn accept_forever<S, A>(mut accept: impl FnMut() -> A, mut opened: impl FnMut(S, SocketAddr)) -> !
where
    A: Future<Output = io::Result<(S, SocketAddr)>>,
{
    let mut failures = 0;
    loop {
        match accept().await {
            Ok((stream, peer)) => {
                failures = 0;
                opened(stream, peer);
            }
            Err(error) => {
                let pause = pause_after(&error, failures);
                failures += 1;
                tracing::warn!(%error, pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX), "cannot accept a connection");
                world::sleep(pause).await;
            }
        }
    }
}

/// Returns the pause after an accept error. `failures` is the number of errors in a row before it.
fn pause_after(error: &io::Error, failures: u32) -> Duration {
    match error.kind() {
        // The peer left before it was accepted. No resource is short.
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::Interrupted => {
            Duration::ZERO
        }
        // EMFILE, ENFILE, ENOBUFS, ENOMEM and other errors would occur again at once.
        _ => PAUSE_MIN.saturating_mul(1 << failures.min(7)).min(PAUSE_MAX),
    }
}

/// Turns accepted sockets into authenticated connections.
struct Handshaker {
    acceptor: TlsAcceptor,
    credentials: Credentials,
    pin_suffices_for: Option<Role>,
    limiter: Arc<ConnectionLimiter>,
    deadline: Duration,
    queue: mpsc::Sender<IncomingConnection>,
    /// On the RED line, the queue for all connections except the sentinel's.
    others_queue: mpsc::Sender<IncomingConnection>,
    draining: DrainSignal,
}

impl Handshaker {
    /// Runs the handshake in its own task, and then queues the connection for a server. The task ends early if a newer
    /// handshake evicts it.
    fn open(&self, tcp: TcpStream, peer: SocketAddr) {
        let (handshake, evicted) = self.limiter.begin(peer.ip());
        let acceptor = self.acceptor.clone();
        let deadline = self.deadline;
        let queue = self.queue.clone();
        let others_queue = self.others_queue.clone();
        let credentials = self.credentials.clone();
        let own_validity = credentials.validity();
        let pin_suffices_for = self.pin_suffices_for;
        let drain_while_silent = Some(self.draining.clone());
        world::spawn(async move {
            let mut evicted = evicted;
            let accepted = tokio::select! {
                biased;
                _ = &mut evicted => return,
                accepted = world::timeout(deadline, accept_tls(&acceptor, tcp)) => accepted,
            };
            let AcceptedTls { tls, certificate } = match accepted {
                Ok(Ok(accepted)) => accepted,
                Ok(Err(FailedHandshake { error, tcp })) => {
                    tracing::info!(%peer, %error, "connection refused");
                    tokio::select! {
                        biased;
                        _ = evicted => {}
                        () = close_gracefully(tcp) => {}
                    }
                    return;
                }
                Err(_) => return tracing::info!(%peer, "connection refused: no handshake in time"),
            };
            let identity = certificate.identity.clone();
            let (closes_at_ms, queue) = match pin_suffices_for {
                // The sentinel's connection on the RED line never expires.
                Some(role) if role == identity.role => (None, queue),
                _ => {
                    let peer_expiry_ms = certificate.validity().expires_at_ms;
                    let now_ms = world::now_unix_ms();
                    (Some(expiring::end_ms(now_ms, own_validity.expires_at_ms, peer_expiry_ms)), others_queue)
                }
            };
            match handshake.establish() {
                // Ignore a failed send, which only means that the server is stopping.
                Some(slot) => drop(
                    queue
                        .send(IncomingConnection {
                            identity,
                            expires_at_ms: certificate.validity().expires_at_ms,
                            tls: Expiring::new(
                                tls,
                                Some(expiring::until_closed(credentials, certificate, closes_at_ms)),
                            ),
                            drain_while_silent,
                            _slot: slot,
                        })
                        .await,
                ),
                None => {
                    tracing::warn!(%peer, identity = %identity, "connection refused: too many from this source")
                }
            }
        });
    }
}

struct AcceptedTls {
    tls: TlsStream<TcpStream>,
    certificate: ProcessCertificate,
}

struct FailedHandshake {
    error: io::Error,
    /// The caller closes it gracefully.
    tcp: TcpStream,
}

async fn accept_tls(acceptor: &TlsAcceptor, tcp: TcpStream) -> Result<AcceptedTls, FailedHandshake> {
    if let Err(error) = tcp.set_nodelay(true) {
        return Err(FailedHandshake { error, tcp });
    }
    let tls = acceptor.accept(tcp).into_fallible().await;
    let tls = tls.map_err(|(error, tcp)| FailedHandshake { error: verify::extract_refusal(error), tcp })?;
    match peer_certificate(&tls) {
        Ok(certificate) => Ok(AcceptedTls { tls, certificate }),
        Err(error) => Err(FailedHandshake { error, tcp: tls.into_inner().0 }),
    }
}

fn peer_certificate(tls: &TlsStream<TcpStream>) -> io::Result<ProcessCertificate> {
    let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    // The handshake has already checked this certificate, in `verify.rs`. Here it is only parsed again.
    let certificate = certificate.ok_or_else(|| io::Error::other("no client certificate"))?;
    ProcessCertificate::parse(certificate).map_err(io::Error::other)
}

/// Closes a connection so that the peer can still read the TLS alert.
///
/// Closing a socket with unread bytes sends a reset (RFC 9293 §3.10.4), and a reset discards what the peer has not read
/// yet. A TLS 1.3 client may already have sent data after its handshake. So this function reads that data until the
/// peer closes, or sends too much.
async fn close_gracefully(mut tcp: TcpStream) {
    if tcp.shutdown().await.is_err() {
        return;
    }
    let drained = async {
        let mut read = 0;
        let mut discarded = [0; 4096];
        while read < CLOSE_BYTES_MAX {
            match tcp.read(&mut discarded).await {
                Ok(more) if more > 0 => read += more,
                // The peer has closed, or is gone.
                _ => return,
            }
        }
    };
    world::timeout(CLOSE_TIMEOUT, drained).await.ignore("a peer that does not close in time is cut off");
}

/// An authenticated connection.
struct IncomingConnection {
    tls: Expiring<TlsStream<TcpStream>>,
    identity: PeerIdentity,
    /// The expiry of the peer's certificate.
    expires_at_ms: u64,
    /// Ends the connection, until the peer has sent its first byte. A client that gives up its call during the handshake
    /// leaves such a connection, and a stopping server would wait for it.
    drain_while_silent: Option<DrainSignal>,
    _slot: ConnectionSlot,
}

impl IncomingConnection {
    /// Registers the socket with the runtime that calls this. Otherwise each packet would first wake the runtime that
    /// has accepted the connection.
    fn move_to_current_runtime(mut self) -> IncomingConnection {
        let (tcp, _) = self.tls.get_mut().get_mut();
        let copy = tcp.as_fd().try_clone_to_owned();
        match copy.and_then(|copy| TcpStream::from_std(copy.into())) {
            Ok(registered) => *tcp = registered,
            Err(error) => tracing::debug!(%error, "a connection stays with other threads"),
        }
        self
    }
}

/// The identity at the other end, and the expiry of its certificate. tonic attaches both to each request.
#[derive(Clone)]
pub(super) struct ProvenCaller {
    pub(super) identity: PeerIdentity,
    pub(super) expires_at_ms: u64,
}

impl Connected for IncomingConnection {
    type ConnectInfo = ProvenCaller;

    fn connect_info(&self) -> ProvenCaller {
        ProvenCaller { identity: self.identity.clone(), expires_at_ms: self.expires_at_ms }
    }
}

impl AsyncRead for IncomingConnection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.tls).poll_read(cx, buf);
        if read.is_ready() {
            self.drain_while_silent = None;
        } else if self.drain_while_silent.as_mut().is_some_and(|it| it.poll_unpin(cx).is_ready()) {
            self.drain_while_silent = None;
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        read
    }
}

impl AsyncWrite for IncomingConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tls).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tls).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tls).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.tls.is_write_vectored()
    }
}

/// When the certificate of the caller's connection expires, in milliseconds since 1970.
pub fn caller_expiry_ms<T>(request: &tonic::Request<T>) -> Option<u64> {
    request.extensions().get::<ProvenCaller>().map(|it| it.expires_at_ms)
}

/// Returns the caller's identity, as proved by the certificate of its connection.
///
/// # Errors
/// `UNAUTHENTICATED` if the connection proves no identity.
pub fn caller<T>(request: &tonic::Request<T>) -> Result<PeerIdentity, Status> {
    match request.extensions().get::<ProvenCaller>() {
        Some(ProvenCaller { identity, .. }) => Ok(identity.clone()),
        None => Err(Status::unauthenticated("the connection proves no identity")),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::VecDeque;

    use super::*;

    #[tokio::test]
    async fn no_accept_error_ends_the_loop() {
        let peer = SocketAddr::from(([10, 0, 0, 1], 1));
        let script: RefCell<VecDeque<io::Result<(u8, SocketAddr)>>> = RefCell::new(
            [
                Err(io::Error::from_raw_os_error(libc::EMFILE)),
                Err(io::Error::from_raw_os_error(libc::ENFILE)),
                Err(io::Error::from(io::ErrorKind::ConnectionAborted)),
                Ok((1, peer)),
                Err(io::Error::other("whatever")),
                Ok((2, peer)),
            ]
            .into(),
        );
        let (report, mut reported) = mpsc::unbounded_channel();
        let accept = || async {
            let next = script.borrow_mut().pop_front();
            match next {
                Some(outcome) => outcome,
                None => std::future::pending().await,
            }
        };
        let accepting = accept_forever(accept, |stream, _| report.send(stream).expect("heard"));
        tokio::select! {
            biased;
            never = accepting => never,
            both = async { [reported.recv().await, reported.recv().await] } => assert_eq!(both, [Some(1), Some(2)]),
        }
    }

    #[test]
    fn lack_of_descriptors_backs_off_and_a_gone_peer_does_not() {
        let full = io::Error::from_raw_os_error(libc::EMFILE);
        assert_eq!(pause_after(&full, 0), PAUSE_MIN);
        assert!(pause_after(&full, 3) > pause_after(&full, 2));
        assert_eq!(pause_after(&full, u32::MAX), PAUSE_MAX);
        assert_eq!(pause_after(&io::Error::from(io::ErrorKind::ConnectionAborted), 9), Duration::ZERO);
    }

    #[test]
    fn ignores_an_identity_in_request_metadata() {
        let mut request = tonic::Request::new(());
        let forged = format!("spiffe://{}/node/n1", "00".repeat(32));
        request.metadata_mut().insert("redlatch-caller", forged.parse().expect("a header"));
        let status = caller(&request).expect_err("the connection has no identity");
        assert_eq!(status.code(), tonic::Code::Unauthenticated);
    }
}
