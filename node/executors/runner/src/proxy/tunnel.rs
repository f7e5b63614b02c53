//! Connects a sandboxed program to a host that it may reach, through a CONNECT tunnel or with one plain HTTP request.
//!
//! `ProxyDialer` resolves the host's name and checks the addresses. The resulting `CheckedRoute` connects only to those
//! addresses, unless the runner itself is behind a company's proxy.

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

use super::address::{is_public, is_reserved_for_tests};
use super::denial::{ProxyBody, ProxyDenial};
use super::meter::UsageMeter;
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
pub(crate) struct ProxyDialer {
    /// The private or local networks that programs may nevertheless reach.
    private_networks: Vec<IpNet>,
    /// The proxy of the company, from `HTTPS_PROXY` and the like.
    pub(super) company_proxy: Matcher,
}

/// A host with the addresses that have passed the check.
pub(super) struct CheckedRoute {
    pub(super) endpoint: Endpoint,
    addresses: Vec<SocketAddr>,
    /// The company's proxy, if one applies to this host. That proxy gets the host's name, and resolves the name again.
    company_proxy: Option<Intercept>,
}

/// A response, and the work that must run while the program reads its body or uses its tunnel.
pub(super) struct StartedResponse {
    pub(super) response: Response<ProxyBody>,
    pub(super) work: BoxFuture<'static, ()>,
}

#[derive(PartialEq, Eq)]
enum ConnectionUse {
    Tunnel,
    PlainHttp,
}

/// The first bytes that a program sends into a tunnel.
struct FirstBytes {
    bytes: Vec<u8>,
    /// The name that they ask for, if they are a TLS ClientHello.
    server_name: Option<String>,
}

impl ProxyDialer {
    /// Creates a dialer. `private` is the value of `sandbox.private_addresses`.
    pub(crate) fn new(private: &[String]) -> Result<ProxyDialer, Failure> {
        let network = |text: &String| {
            text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).map_err(|_| {
                Failure::new(ExitCode::Usage, format!("`sandbox.private_addresses` has {text:?}"))
                    .hint("write an address such as 10.1.2.3, or a network such as 10.1.0.0/16")
            })
        };
        Ok(ProxyDialer {
            private_networks: private.iter().map(network).collect::<Result<_, _>>()?,
            company_proxy: Matcher::from_env(),
        })
    }

    fn permits(&self, endpoint: &Endpoint, address: IpAddr, setup: Option<&SetupRules>) -> bool {
        let address = address.to_canonical();
        // `is_own` connects a socket, so ask it only where its answer counts.
        let is_own = (is_public(address) || is_reserved_for_tests(address)) && is_own(address);
        let is_permitted =
            self.private_networks.iter().any(|it| it.contains(&address)) || (is_public(address) && !is_own);
        setup.map_or(is_permitted, |rules| rules.permits(endpoint, address, is_permitted, is_own))
    }

    /// Resolves the host once, and keeps the permitted addresses.
    ///
    /// Behind a company's proxy a failed lookup is no error, because public names often do not resolve there.
    pub(super) async fn route(
        &self,
        endpoint: Endpoint,
        is_tunnel: bool,
        setup: Option<&SetupRules>,
    ) -> Result<CheckedRoute, ProxyDenial> {
        let url = format!("{}://{endpoint}", if is_tunnel { "https" } else { "http" });
        let company_proxy = url.parse().ok().and_then(|it| self.company_proxy.intercept(&it));
        let found = match tokio::net::lookup_host(endpoint.to_string()).await {
            Ok(found) => Vec::from_iter(found),
            Err(_) if company_proxy.is_some() => Vec::new(),
            Err(error) => return Err(ProxyDenial::Unreached { endpoint, reason: error.to_string() }),
        };
        let (addresses, refused): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|address| self.permits(&endpoint, address.ip(), setup));
        match refused.first() {
            // Behind a company's proxy, one refused address refuses the host: that proxy resolves the name again, and
            // could choose the refused address.
            Some(address) if addresses.is_empty() || company_proxy.is_some() => {
                Err(ProxyDenial::Private { endpoint, address: address.ip() })
            }
            _ => Ok(CheckedRoute { endpoint, addresses, company_proxy }),
        }
    }
}

/// Whether the address belongs to this machine.
///
/// If it does, the kernel chooses it as the source address of a socket that connects to it. Connecting a UDP socket
/// sends no packet.
fn is_own(address: IpAddr) -> bool {
    let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" });
    let source = socket.and_then(|socket| socket.connect((address, 9)).and_then(|()| socket.local_addr()));
    source.is_ok_and(|it| it.ip() == address)
}

impl CheckedRoute {
    fn unreached(&self, error: &AnyError) -> ProxyDenial {
        ProxyDenial::Unreached { endpoint: self.endpoint.clone(), reason: exit::chain(&**error) }
    }

    async fn connect(&self, used_for: ConnectionUse) -> Result<TcpStream, AnyError> {
        if let Some(company_proxy) = &self.company_proxy {
            let mut connector = HttpConnector::new();
            connector.set_connect_timeout(Some(CONNECT_DEADLINE));
            if used_for == ConnectionUse::PlainHttp {
                return Ok(connector.oneshot(company_proxy.uri().clone()).await?.into_inner());
            }
            let mut tunnel = Tunnel::new(company_proxy.uri().clone(), connector);
            if let Some(login) = company_proxy.basic_auth() {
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
        meter: Arc<UsageMeter>,
    ) -> Result<BoxFuture<'static, ()>, ProxyDenial> {
        let host = self.connect(ConnectionUse::Tunnel).await.map_err(|it| self.unreached(&it))?;
        Ok(Box::pin(async move { self.copy(request, host, &meter).await.ignore("both sides notice a broken tunnel") }))
    }

    async fn copy(&self, request: Request<Incoming>, mut host: TcpStream, meter: &UsageMeter) -> io::Result<()> {
        let program = hyper::upgrade::on(request).await.map_err(io::Error::other)?;
        host.set_nodelay(true)?;
        let (mut from_program, mut to_program) = tokio::io::split(TokioIo::new(program));
        let (mut from_host, mut to_host) = host.split();
        let is_waiting = AtomicBool::new(true);
        let sent = async {
            let first = read_first_bytes(&mut from_program).await?;
            // Refuse a TLS handshake for another server name. Many sites share the addresses of a content delivery
            // network, which chooses the site by that name.
            if let Some(other) = first.server_name.filter(|name| name.trim_end_matches('.') != self.endpoint.host()) {
                let other = format!("{other}:{}", self.endpoint.port());
                meter.record_refusal(&other).await;
                meter.note(&ProxyDenial::Unlisted(other));
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            to_host.write_all(&first.bytes).await?;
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
                    meter.note_lost_connection();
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

    /// Sends one request without TLS.
    pub(super) async fn forward(self, request: Request<Incoming>) -> Result<StartedResponse, ProxyDenial> {
        let exchange = async {
            let request = self.restrict_to_host(request)?;
            let stream = TokioIo::new(self.connect(ConnectionUse::PlainHttp).await?);
            let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
            let (response, work) = match select(Box::pin(sender.send_request(request)), connection).await {
                Either::Left((response, connection)) => (response?, connection.map(drop).boxed()),
                Either::Right((_, response)) => (response.await?, std::future::ready(()).boxed()),
            };
            Ok(StartedResponse { response: response.map(|body| body.map_err(io::Error::other).boxed_unsync()), work })
        };
        exchange.await.map_err(|it| self.unreached(&it))
    }

    /// Rewrites the URL and the headers of a request, so that they refer to no host but the checked one.
    fn restrict_to_host(&self, mut request: Request<Incoming>) -> Result<Request<Incoming>, AnyError> {
        let host = self.endpoint.to_string();
        let host = host.trim_end_matches(":80");
        let origin = if self.company_proxy.is_some() { format!("http://{host}") } else { String::new() };
        let path = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
        *request.uri_mut() = format!("{origin}{path}").parse()?;
        let headers = request.headers_mut();
        headers.insert(HOST, host.parse()?);
        headers.remove(UPGRADE);
        headers.remove(PROXY_AUTHORIZATION);
        if let Some(login) = self.company_proxy.as_ref().and_then(Intercept::basic_auth) {
            headers.insert(PROXY_AUTHORIZATION, login.clone());
        }
        Ok(request)
    }
}

async fn read_first_bytes(program: &mut (impl AsyncRead + Unpin)) -> io::Result<FirstBytes> {
    let mut first = Vec::new();
    let mut acceptor = Acceptor::default();
    let mut part = [0; 1_024];
    loop {
        let count = program.read(&mut part).await?;
        first.extend(&part[..count]);
        if first.first() != Some(&TLS_HANDSHAKE) {
            return Ok(FirstBytes { bytes: first, server_name: None });
        } else if count == 0 || first.len() > HELLO_BYTES_MAX || acceptor.read_tls(&mut &part[..count])? < count {
            return Err(io::ErrorKind::InvalidData.into());
        } else if let Some(accepted) = acceptor.accept().map_err(|(error, _)| io::Error::other(error))? {
            let server_name = accepted.client_hello().server_name().map(str::to_ascii_lowercase);
            return Ok(FirstBytes { bytes: first, server_name });
        }
    }
}
