//! Opens connections to other processes. A [`Link`] connects on first use, and again after a lost connection. Its
//! purpose decides how strictly the peer's certificate is checked.
//!
//! ```text
//!   TCP ─▶ TLS: is this the dialled peer? ─▶ its first bytes: does it accept us? ─▶ requests
//! ```
//!
//! A link belongs to one identity at one address. If another peer answers there, or if the peer rejects this process's
//! certificate, no byte of a request is sent. The error says which of the two has happened ([`super::NotTrusted`]).
//! Links reconnect by themselves, but only the caller decides whether to retry a call.
//!
//! After the root has replaced a party, a link also tries the address in the roster.

use std::io;
use std::net::Ipv4Addr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::service::Interceptor;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Request, Status};

use super::config::{KEEPALIVE, KEEPALIVE_DEADLINE};
use super::expiring::{self, Expiring};
use super::last_message::LinkChannel;
use super::{Credentials, Directory, TransportError, address, failure, verify};
use crate::certificate::ProcessCertificate;
use crate::identity::PeerIdentity;
use crate::world;

const CONNECT_DEADLINE: Duration = Duration::from_secs(3);

/// Creates links that prove this process's identity.
#[derive(Clone, Debug)]
pub struct Dialer {
    credentials: Credentials,
}

impl Dialer {
    /// Creates a dialer that uses `credentials`.
    pub fn new(credentials: Credentials) -> Dialer {
        Dialer { credentials }
    }

    /// The credentials of this dialer.
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// The admissions that this process knows.
    pub fn directory(&self) -> &Directory {
        self.credentials.directory()
    }

    /// The identity of this dialer.
    pub fn identity(&self) -> PeerIdentity {
        self.credentials.identity()
    }

    /// Creates a link to `peer` at `address` (`host:port`). Does not connect yet.
    pub fn channel(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.link(address, peer, LinkPurpose::Ordinary)
    }

    /// Like [`Dialer::channel`], for the delivery of REDs. The pinned key of `peer` suffices if its certificate has
    /// expired, and no expiry ends the connection.
    pub fn red_line(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.link(address, peer, LinkPurpose::Red)
    }

    /// Like [`Dialer::channel`], but only for answers that contain their own proof, such as the changes of the roster.
    /// A pinned or admitted key of `peer` suffices, because this process may have missed the renewal of the peer's
    /// admission.
    pub fn roster_channel(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.link(address, peer, LinkPurpose::Rosters)
    }

    /// Like [`Dialer::roster_channel`], but accepts any key, because this process may have missed the replacement of
    /// `peer`. An impostor can answer. So send no secret, and ignore every answer without a proof of its own.
    pub fn unverified_channel(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.link(address, peer, LinkPurpose::Unverified)
    }

    fn link(&self, address: &str, peer: &PeerIdentity, purpose: LinkPurpose) -> Result<Link, TransportError> {
        let uri = address::target(address)?;
        let config = verify::client_config(&self.credentials, peer, purpose)
            .map_err(|error| TransportError::Stopped(error.to_string()))?;
        let tls = TlsConnector::from(Arc::new(config));
        let target = Arc::new(DialTarget {
            address: address.to_owned(),
            peer: peer.clone(),
            credentials: self.credentials.clone(),
            purpose,
        });
        let channel = Endpoint::from(uri)
            .connect_timeout(CONNECT_DEADLINE)
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE_DEADLINE)
            .keep_alive_while_idle(true)
            .connect_with_connector_lazy(tower::service_fn(move |_: Uri| connect(Arc::clone(&target), tls.clone())));
        Ok(Link { channel, peer: peer.clone() })
    }
}

/// The peer that a link dials.
struct DialTarget {
    address: String,
    peer: PeerIdentity,
    credentials: Credentials,
    purpose: LinkPurpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkPurpose {
    Ordinary,
    /// Fetches the changes of the roster.
    Rosters,
    /// Fetches the changes of the roster from a peer whose key is unknown.
    Unverified,
    /// Delivers REDs. No expiry closes it.
    Red,
}

type OutgoingConnection = TokioIo<Expiring<TlsStream<TcpStream>>>;

/// Connects to the peer at its configured address. After the root has replaced a party, the roster may give the peer
/// another address. Then both are tried at the same time: the configured address may lead to a lost host, but it may
/// also be this host's only route to the peer. If both fail, returns the error for the roster's address.
async fn connect(target: Arc<DialTarget>, connector: TlsConnector) -> Result<OutgoingConnection, tower::BoxError> {
    let configured = pin!(connect_at(&target, &target.address, &connector));
    let own_role = target.credentials.identity().role;
    let address = target.credentials.directory().address_after_replacement(own_role, &target.peer);
    let Some(address) = address.filter(|it| *it != target.address) else {
        return configured.await;
    };
    let from_roster = pin!(connect_at(&target, &address, &connector));
    match select(from_roster, configured).await {
        Either::Left((Ok(connection), _)) | Either::Right((Ok(connection), _)) => Ok(connection),
        Either::Left((Err(error), configured)) => configured.await.or(Err(error)),
        Either::Right((Err(_), from_roster)) => from_roster.await,
    }
}

/// Connects, and returns once both ends have accepted each other.
async fn connect_at(
    target: &DialTarget,
    address: &str,
    connector: &TlsConnector,
) -> Result<OutgoingConnection, tower::BoxError> {
    let tcp = TcpStream::connect(address).await?;
    tcp.set_nodelay(true)?;
    let classify_error = |error: io::Error| -> tower::BoxError {
        match failure::not_trusted(&format!("{} at {address}", target.peer.short()), &error) {
            Some(reason) => reason.into(),
            None => error.into(),
        }
    };
    // No host name is sent or compared, because the certificate check in `verify.rs` knows the expected identity.
    let placeholder_name = ServerName::from(std::net::IpAddr::from(Ipv4Addr::UNSPECIFIED));
    let own_validity = target.credentials.validity();
    let mut tls = connector.connect(placeholder_name, tcp).await.map_err(classify_error)?;
    // A TLS 1.3 client finishes its handshake before the server has checked the client's certificate. An HTTP/2 server
    // sends first (RFC 9113 §3.4). So its first bytes prove that it has accepted the certificate, and waiting for them
    // cannot deadlock.
    if tls.fill_buf().await.map_err(classify_error)?.is_empty() {
        let text = "the peer closed the connection before sending anything";
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text).into());
    }
    let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certificate = ProcessCertificate::parse(certificate.ok_or("no server certificate")?)?;
    let end_ms =
        expiring::end_ms(world::now_unix_ms(), own_validity.expires_at_ms, certificate.validity().expires_at_ms);
    let end_ms = (target.purpose != LinkPurpose::Red).then_some(end_ms);
    let closed = expiring::until_closed(target.credentials.clone(), certificate, end_ms);
    // An unverified link accepts any key, so neither an expiry nor a replaced key closes it.
    Ok(TokioIo::new(Expiring::new(tls, (target.purpose != LinkPurpose::Unverified).then_some(closed))))
}

/// A connection to one peer. Clones share it.
#[derive(Clone, Debug)]
pub struct Link {
    channel: Channel,
    peer: PeerIdentity,
}

impl Link {
    /// The channel for a generated client.
    pub fn channel(&self) -> LinkChannel {
        LinkChannel::new(self.channel.clone())
    }

    /// The interceptor for a generated client. It only has work in the simulation, where it adds the caller's identity
    /// to each request.
    pub fn interceptor(&self) -> CallerHeader {
        CallerHeader(())
    }

    /// The expected identity of the peer.
    pub fn peer(&self) -> &PeerIdentity {
        &self.peer
    }
}

/// Does nothing here, because the connection proves the caller's identity.
#[derive(Clone, Copy, Debug)]
pub struct CallerHeader(());

impl Interceptor for CallerHeader {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        Ok(request)
    }
}
