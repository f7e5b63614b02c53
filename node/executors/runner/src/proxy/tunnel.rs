//! Connects a sandboxed program to a host that it may reach, through a CONNECT tunnel or with one plain HTTP request.
//!
//! The `Dialer` resolves the host's name and checks the addresses. The resulting `Route` connects only to those
//! addresses, unless the runner itself is behind a company's proxy, which is called the *parent* here.

use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Either, select};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::{HOST, PROXY_AUTHORIZATION, UPGRADE};
use hyper::{Request, Response, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use redlatch_base::Ignore;
use redlatch_base::exit::{self, ExitCode, Failure};
use redlatch_base::world;
use redlatch_types::endpoint::Endpoint;
use rustls::server::Acceptor;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tower::ServiceExt;

use super::address::{is_public, is_stand_in};
use super::denial::{Body, Denial};
use super::meter::Meter;
use super::race::first_connection;
use super::setup::SetupRules;

/// Time limit for the connection to one address.
const CONNECT_DEADLINE: Duration = Duration::from_secs(10);
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 22;
/// Most bytes of a TLS client's first message.
const HELLO_BYTES_MAX: usize = 64 << 10;

type AnyError = Box<dyn Error + Send + Sync>;

/// The operator's rules for the connections of all programs.
pub(crate) struct Dialer {
    /// The private or local networks that programs may nevertheless reach.
    private: Vec<IpNet>,
    /// The proxy of the company, from `HTTPS_PROXY` and the like.
    pub(super) parent: Matcher,
}

/// A host with the addresses that have passed the check.
pub(super) struct Route {
    pub(super) endpoint: Endpoint,
    addresses: Vec<SocketAddr>,
    /// The company's proxy, if one applies to this host. That proxy gets the host's name, and resolves the name again.
    parent: Option<Intercept>,
}

impl Dialer {
    /// Creates a dialer. `private` is the value of `sandbox.private_addresses`.
    pub(crate) fn new(private: &[String]) -> Result<Dialer, Failure> {
        let network = |it: &String| {
            it.parse().or_else(|_| it.parse::<IpAddr>().map(IpNet::from)).map_err(|_| {
                Failure::new(ExitCode::Usage, format!("`sandbox.private_addresses` has {it:?}"))
                    .hint("write an address such as 10.1.2.3, or a network such as 10.1.0.0/16")
            })
        };
        Ok(Dialer { private: private.iter().map(network).collect::<Result<_, _>>()?, parent: Matcher::from_env() })
    }

    fn permits(&self, endpoint: &Endpoint, address: IpAddr, setup: Option<&SetupRules>) -> bool {
        let address = address.to_canonical();
        // `is_own` connects a socket, so ask it only where its answer counts.
        let is_own = (is_public(address) || is_stand_in(address)) && is_own(address);
        let is_permitted = self.private.iter().any(|it| it.contains(&address)) || (is_public(address) && !is_own);
        setup.map_or(is_permitted, |it| it.permits(endpoint, address, is_permitted, is_own))
    }

    /// Resolves the host once, and keeps the permitted addresses.
    ///
    /// Behind a company's proxy a failed lookup is no error, because public names often do not resolve there.
    pub(super) async fn route(
        &self,
        endpoint: Endpoint,
        is_tunnel: bool,
        setup: Option<&SetupRules>,
    ) -> Result<Route, Denial> {
        let url = format!("{}://{endpoint}", if is_tunnel { "https" } else { "http" });
        let parent = url.parse().ok().and_then(|it| self.parent.intercept(&it));
        let found = match tokio::net::lookup_host(endpoint.to_string()).await {
            Ok(found) => Vec::from_iter(found),
            Err(_) if parent.is_some() => Vec::new(),
            Err(error) => return Err(Denial::Unreached(endpoint, error.to_string())),
        };
        let (addresses, refused): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|it| self.permits(&endpoint, it.ip(), setup));
        match refused.first() {
            // Behind a company's proxy, one refused address refuses the host: that proxy resolves the name again, and
            // could choose the refused address.
            Some(address) if addresses.is_empty() || parent.is_some() => Err(Denial::Private(endpoint, address.ip())),
            _ => Ok(Route { endpoint, addresses, parent }),
        }
    }
}

/// Whether the address belongs to this machine.
///
/// If it does, the kernel chooses it as the source address of a socket that connects to it. Connecting a UDP socket
/// sends no packet.
fn is_own(address: IpAddr) -> bool {
    let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" });
    let source = socket.and_then(|it| it.connect((address, 9)).and_then(|()| it.local_addr()));
    source.is_ok_and(|it| it.ip() == address)
}

impl Route {
    fn unreached(&self, error: &AnyError) -> Denial {
        Denial::Unreached(self.endpoint.clone(), exit::chain(&**error))
    }

    async fn connect(&self, is_tunnel: bool) -> Result<TcpStream, AnyError> {
        if let Some(parent) = &self.parent {
            let mut connector = HttpConnector::new();
            connector.set_connect_timeout(Some(CONNECT_DEADLINE));
            if !is_tunnel {
                return Ok(connector.oneshot(parent.uri().clone()).await?.into_inner());
            }
            let mut tunnel = Tunnel::new(parent.uri().clone(), connector);
            if let Some(login) = parent.basic_auth() {
                tunnel = tunnel.with_auth(login.clone());
            }
            let target: Uri = self.endpoint.to_string().parse()?;
            return Ok(tunnel.oneshot(target).await?.into_inner());
        }
        let connect = |address: SocketAddr| async move {
            let attempt = world::timeout(CONNECT_DEADLINE, TcpStream::connect(address)).await;
            attempt.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
        };
        Ok(first_connection(&self.addresses, connect).await?)
    }

    /// Connects to the host. Returns a future that copies the tunnel's bytes in both directions.
    pub(super) async fn tunnel(
        self,
        request: Request<Incoming>,
        meter: Arc<Meter>,
    ) -> Result<BoxFuture<'static, ()>, Denial> {
        let host = self.connect(true).await.map_err(|it| self.unreached(&it))?;
        Ok(Box::pin(async move { self.copy(request, host, &meter).await.ignore("both sides notice a broken tunnel") }))
    }

    async fn copy(&self, request: Request<Incoming>, mut host: TcpStream, meter: &Meter) -> io::Result<()> {
        let program = hyper::upgrade::on(request).await.map_err(io::Error::other)?;
        host.set_nodelay(true)?;
        let (mut from_program, mut to_program) = tokio::io::split(TokioIo::new(program));
        let (mut from_host, mut to_host) = host.split();
        let is_waiting = AtomicBool::new(true);
        let sent = async {
            let (first, name) = read_hello(&mut from_program).await?;
            // Refuse a TLS handshake for another server name. Many sites share the addresses of a content delivery
            // network, which chooses the site by that name.
            if let Some(other) = name.filter(|it| it.trim_end_matches('.') != self.endpoint.host()) {
                let other = format!("{other}:{}", self.endpoint.port());
                meter.refuse(&other).await;
                meter.note(&Denial::Unlisted(other));
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            to_host.write_all(&first).await?;
            tokio::io::copy(&mut from_program, &mut to_host).await?;
            // Many hosts reset a connection that the program has ended.
            is_waiting.store(false, Ordering::Relaxed);
            to_host.shutdown().await
        };
        let received = async {
            let mut from_host = BufReader::new(&mut from_host);
            loop {
                let part = from_host.fill_buf().await;
                if part.is_err() && is_waiting.load(Ordering::Relaxed) {
                    meter.cut_off();
                }
                match to_program.write(part?).await? {
                    0 => break,
                    count => from_host.consume(count),
                }
            }
            to_program.shutdown().await
        };
        futures::future::try_join(sent, received).await.map(drop)
    }

    /// Sends one request without TLS. Returns the response, and a future that must run while its body is read.
    pub(super) async fn forward(
        self,
        request: Request<Incoming>,
    ) -> Result<(Response<Body>, BoxFuture<'static, ()>), Denial> {
        let exchange = async {
            let request = self.addressed(request)?;
            let stream = TokioIo::new(self.connect(false).await?);
            let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
            let (response, work) = match select(Box::pin(sender.send_request(request)), connection).await {
                Either::Left((response, connection)) => (response?, connection.map(drop).boxed()),
                Either::Right((_, response)) => (response.await?, std::future::ready(()).boxed()),
            };
            Ok((response.map(|it| it.map_err(io::Error::other).boxed_unsync()), work))
        };
        exchange.await.map_err(|it| self.unreached(&it))
    }

    /// Rewrites the URL and the headers of a request, so that they refer to no host but the checked one.
    fn addressed(&self, mut request: Request<Incoming>) -> Result<Request<Incoming>, AnyError> {
        let host = self.endpoint.to_string();
        let host = host.trim_end_matches(":80");
        let origin = if self.parent.is_some() { format!("http://{host}") } else { String::new() };
        let path = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
        *request.uri_mut() = format!("{origin}{path}").parse()?;
        let headers = request.headers_mut();
        headers.insert(HOST, host.parse()?);
        headers.remove(UPGRADE);
        headers.remove(PROXY_AUTHORIZATION);
        if let Some(login) = self.parent.as_ref().and_then(Intercept::basic_auth) {
            headers.insert(PROXY_AUTHORIZATION, login.clone());
        }
        Ok(request)
    }
}

/// Reads the first bytes that the program sends. Returns these bytes and, if they are a TLS ClientHello, the server
/// name that it asks for.
async fn read_hello(program: &mut (impl AsyncRead + Unpin)) -> io::Result<(Vec<u8>, Option<String>)> {
    let mut first = Vec::new();
    let mut acceptor = Acceptor::default();
    let mut part = [0; 1_024];
    loop {
        let count = program.read(&mut part).await?;
        first.extend(&part[..count]);
        if first.first() != Some(&TLS_HANDSHAKE) {
            return Ok((first, None));
        } else if count == 0 || first.len() > HELLO_BYTES_MAX || acceptor.read_tls(&mut &part[..count])? < count {
            return Err(io::ErrorKind::InvalidData.into());
        } else if let Some(accepted) = acceptor.accept().map_err(|(error, _)| io::Error::other(error))? {
            return Ok((first, accepted.client_hello().server_name().map(str::to_ascii_lowercase)));
        }
    }
}
