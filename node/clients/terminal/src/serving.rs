//! Shared code of the commands that serve HTTP to other computers, such as `redlatch serve` and the console.
//!
//! It has the options for TLS, the file with the access token, and the loop that accepts and limits connections.

pub mod refusals;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use clap::Args;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::client::random;
use redlatch_client::{ExitCode, Failure};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};
use tokio_rustls::TlsAcceptor;

use refusals::RefusalLog;

/// How long a caller may take for the handshake, and for each part of its request.
pub const READ_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTIONS_MAX: usize = 256;
/// One browser opens up to this many connections. When a connection must be closed to make room, all addresses with at
/// most this many connections count as equally busy.
const BROWSER_CONNECTIONS: usize = 6;
const HEADER_BYTES_MAX: usize = 16 << 10;
const TOKEN_CHARS_MIN: usize = 32;
/// Pause after a failure to accept, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The options for TLS.
#[derive(Args)]
pub struct TlsFiles {
    /// PEM file with the server's certificate chain.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_certificate: Option<PathBuf>,
    /// PEM file with the certificate's key.
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
}

impl TlsFiles {
    /// When the certificate is valid. `None` without a usable one, which [`TlsFiles::acceptor`] reports.
    pub fn validity(&self) -> Option<redlatch_base::validity::Validity> {
        let chain = file::read_file(self.tls_certificate.as_ref()?).ok()?;
        redlatch_base::certificate::validity_of(&CertificateDer::from_pem_slice(&chain).ok()?)
    }

    /// Loads the certificate and its key. Returns `None` if the user has not passed the TLS options.
    ///
    /// # Errors
    /// [`Failure`] if a file cannot be read, or if the two do not belong together.
    pub fn acceptor(&self) -> Result<Option<TlsAcceptor>, Failure> {
        let (Some(chain), Some(key)) = (&self.tls_certificate, &self.tls_key) else {
            return Ok(None);
        };
        let invalid = |path: &Path, why: &dyn std::fmt::Display| usage(format!("cannot use {}: {why}", path.display()));
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&file::read_file(chain)?).collect();
        let certificates = certificates.map_err(|it| invalid(chain, &it))?;
        let secret = PrivateKeyDer::from_pem_slice(&file::read_private(key)?).map_err(|it| invalid(key, &it))?;
        let config = rustls::ServerConfig::builder_with_provider(redlatch_base::transport::tls_provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(certificates, secret));
        Ok(Some(TlsAcceptor::from(Arc::new(config.map_err(|it| invalid(chain, &it))?))))
    }
}

/// The token in a private file. Creates the file if it is missing.
///
/// # Errors
/// [`Failure`] if others can read the file, or if the token is too short.
pub fn token(path: &Path) -> Result<String, Failure> {
    if !path.exists() {
        file::create_file(path, format!("{}\n", random()).as_bytes(), Access::Private)?;
    }
    let saved = file::read_private(path)?;
    let token = String::from_utf8_lossy(&saved).trim_start_matches('\u{feff}').trim().to_owned();
    if token.len() < TOKEN_CHARS_MIN || !token.chars().all(|it| it.is_ascii_graphic()) {
        let text = format!("{} must have one token of at least {TOKEN_CHARS_MIN} ASCII characters", path.display());
        return Err(usage(text).hint("delete the file, and this command creates a token"));
    }
    Ok(token)
}

fn usage(text: String) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

/// Accepts connections for ever, and passes each request to `answer`. Logs connections with invalid TLS or HTTP.
///
/// The number of open connections is limited. Each connection serves one request, and is closed after `lifetime` at
/// the latest, so that a slow caller cannot occupy it for long.
pub async fn accept<F: Future<Output = Response> + Send>(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    lifetime: Duration,
    answer: impl Fn(Request, SocketAddr) -> F + Clone + Send + Sync + 'static,
) -> ! {
    let never_evict = usize::MAX;
    accept_fairly(listener, tls, lifetime, never_evict, answer).await
}

/// Like [`accept`], but callers that hold connections open cannot keep other callers out.
///
/// If `open_max` connections are open, a new connection evicts the oldest connection of the address that has the most.
/// `open_max` must be below 256 for this to work, because no further connection is accepted while 256 are open.
pub async fn accept_fairly<F: Future<Output = Response> + Send>(
    listener: TcpListener,
    tls: Option<TlsAcceptor>,
    lifetime: Duration,
    open_max: usize,
    answer: impl Fn(Request, SocketAddr) -> F + Clone + Send + Sync + 'static,
) -> ! {
    let mut connections = OpenConnections::default();
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let log = Arc::new(RefusalLog::default());
    loop {
        let permit = Arc::clone(&permits).acquire_owned().await;
        let Ok((stream, peer)) = listener.accept().await else {
            world::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let evicted = connections.admit(peer.ip(), open_max);
        let tls = tls.clone();
        let answer = answer.clone();
        let log = Arc::clone(&log);
        let answer = move |request| answer(request, peer);
        let connection = world::timeout(lifetime, async move {
            let refusal = match tls {
                None => serve(stream, answer).await,
                Some(tls) => match world::timeout(READ_TIMEOUT, tls.accept(stream)).await {
                    Ok(Ok(stream)) => serve(stream, answer).await,
                    Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                        Some(format!("TLS has failed: {error}"))
                    }
                    // A caller that disconnects or stays silent has asked for nothing, so there is no refusal to log.
                    _ => None,
                },
            };
            if let Some(cause) = refusal {
                log.record("a connection", Some(peer.ip()), &cause);
            }
        });
        world::spawn(async move {
            tokio::select! {
                _ = connection => {}
                _ = evicted => {}
            }
            drop(permit);
        });
    }
}

/// The address of each open connection, the oldest first. Dropping a sender closes its connection.
#[derive(Default)]
struct OpenConnections(Vec<(IpAddr, oneshot::Sender<()>)>);

impl OpenConnections {
    /// Registers a new connection, and evicts another one if `open_max` are open. The new connection stays registered
    /// until the returned receiver is dropped. That receiver resolves when the connection must close.
    fn admit(&mut self, peer: IpAddr, open_max: usize) -> oneshot::Receiver<()> {
        let address = match peer.to_canonical() {
            // One computer can use all addresses of its /64 network, so they count as one address.
            IpAddr::V6(it) => IpAddr::V6(Ipv6Addr::from_bits(it.to_bits() & (u128::MAX << 64))),
            other => other,
        };
        self.0.retain(|(_, sender)| !sender.is_closed());
        if self.0.len() >= open_max
            && let Some(index) = self.oldest_of_busiest()
        {
            self.0.remove(index);
        }
        let (sender, evicted) = oneshot::channel();
        self.0.push((address, sender));
        evicted
    }

    fn oldest_of_busiest(&self) -> Option<usize> {
        let mut counts = BTreeMap::<IpAddr, usize>::new();
        for (address, _) in &self.0 {
            *counts.entry(*address).or_default() += 1;
        }
        (0..self.0.len()).min_by_key(|index| Reverse(counts[&self.0[*index].0].max(BROWSER_CONNECTIONS)))
    }
}

/// Answers the one request of a connection. Returns the cause for the log if the caller has sent invalid HTTP.
async fn serve<F: Future<Output = Response>>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    answer: impl Fn(Request) -> F,
) -> Option<String> {
    let service = service_fn(move |request: Request<_>| {
        let response = answer(request.map(Body::new));
        async move { Ok::<_, !>(response.await) }
    });
    let mut server = http1::Builder::new();
    server.keep_alive(false).max_buf_size(HEADER_BYTES_MAX);
    server.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT);
    // Report only parse errors. A broken connection concerns only its caller.
    let error = server.serve_connection(TokioIo::new(stream), service).await.err();
    error.filter(hyper::Error::is_parse).map(|it| it.to_string())
}

/// Returns one warning if a page has no login, and one if it has no TLS. Returns none for a loopback address. Each
/// warning begins with "listens on", so the caller must put words such as "this page" before it.
pub fn missing_protections(listen: SocketAddr, has_token: bool, has_tls: bool) -> Vec<String> {
    let protections = [
        (has_token, "WITHOUT A LOGIN: everyone who reaches it reads what agents and persons do. Pass --token-file"),
        (
            has_tls,
            "WITHOUT TLS: the network can read and change all that is sent. Pass --tls-certificate and --tls-key",
        ),
    ];
    let is_loopback = listen.ip().to_canonical().is_loopback();
    let missing = protections.into_iter().filter(|(is_present, _)| !is_present && !is_loopback);
    missing.map(|(_, text)| format!("listens on {listen} {text}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects all peers to a server that allows 10 connections. Returns the indices of the evicted connections.
    fn evicted(peers: &[String]) -> Vec<usize> {
        let mut connections = OpenConnections::default();
        let mut open = Vec::from_iter(peers.iter().map(|it| connections.admit(it.parse().unwrap(), 10)));
        (0..peers.len()).filter(|it| open[*it].try_recv() == Err(oneshot::error::TryRecvError::Closed)).collect()
    }

    #[test]
    fn one_address_cannot_take_all_connections() {
        for busy in [["192.0.2.1", "::ffff:192.0.2.1"], ["2001:db8::1", "2001:db8::2"]] {
            let peers = ["192.0.2.2", "2001:db8:1::1"].into_iter().chain(busy.repeat(5));
            assert_eq!(evicted(&Vec::from_iter(peers.map(str::to_owned))), [2, 3]);
        }
    }

    #[test]
    fn a_browser_connects_although_many_addresses_hold_all_connections() {
        let mut peers = Vec::from_iter((1..=10).map(|it| format!("192.0.2.{it}")));
        peers.extend(vec!["192.0.2.99".to_owned(); BROWSER_CONNECTIONS]);
        assert_eq!(evicted(&peers), [0, 1, 2, 3, 4, 5]);
    }

    #[test]
    fn an_ended_connection_frees_its_place() {
        let mut connections = OpenConnections::default();
        let mut admit = || connections.admit(IpAddr::from([192, 0, 2, 1]), 2);
        let mut first = admit();
        drop(admit());
        let _third = admit();
        assert_eq!(first.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    }

    #[test]
    fn warns_of_each_missing_protection_beyond_loopback() {
        let warned = |listen: &str, token, tls| missing_protections(listen.parse().unwrap(), token, tls);
        assert!(warned("127.0.0.1:1", false, false).is_empty());
        assert!(warned("0.0.0.0:1", true, true).is_empty());
        assert_eq!(warned("[::]:1", false, false).len(), 2);
        assert!(warned("192.0.2.1:1", false, true)[0].contains("--token-file"));
        assert!(warned("192.0.2.1:1", true, false)[0].contains("--tls-key"));
    }
}
