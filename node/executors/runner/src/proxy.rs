//! The HTTP proxy that is a sandboxed program's only way to the network. Each start of a program gets its own proxy.
//!
//! The proxy serves two kinds of requests. It connects the program to the hosts on its list. And it forwards calls to
//! a language model: it adds the provider's API key, and counts the tokens.
//!
//! ```text
//!   program ─▶ socket ─┬─ CONNECT, http://… ─▶ listed? ─▶ address ─▶ journal ─▶ tunnel
//!                      └─ a model's route ───▶ request ─▶ maximum ─▶ journal ─▶ key ─▶ provider ─▶ tokens
//! ```
//!
//! - `address`, `request`, `setup`, `tokens` and `variables` hold the rules, and do no I/O.
//! - `meter` counts hosts, tokens and cost, and gets the journal's permission for them.
//! - `allowance` keeps a service's count of tokens on its disk.
//! - `tunnel` connects to listed hosts, and `race` chooses among the addresses of a host.
//! - `upstream` calls the provider.
//!
//! The proxy must not intercept TLS, and must not give the key to the program.

mod address;
mod allowance;
mod denial;
mod meter;
mod race;
mod request;
mod setup;
#[cfg(test)]
mod tests;
mod tokens;
mod tunnel;
mod upstream;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_types::endpoint::Endpoint;
use redlatch_types::records::HostTraffic;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub(crate) use allowance::TokenAllowance;
use denial::{ProxyBody, ProxyDenial};
pub(crate) use meter::{ExhaustedLimit, JournalReporter, UsageMeter};
pub(crate) use setup::SetupRules;
pub(crate) use tokens::{TokenReader, Tokens, delivers_all_output, is_free_status, price_of};
pub(crate) use tunnel::ProxyDialer;
use tunnel::StartedResponse;
pub(crate) use upstream::Upstream;
pub(crate) use variables::is_java_notice;

/// Where the proxy listens in the network of a sandbox.
pub(crate) const ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 7999);
/// Most connections of one program. Further ones wait.
const CONNECTIONS_MAX: usize = 128;
/// Pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A queue for work that continues after the response has begun, such as copying the bytes of a tunnel. The work runs
/// in the task of its connection, and ends with that task.
type BackgroundQueue = mpsc::UnboundedSender<BoxFuture<'static, ()>>;

/// What one program may reach.
pub(crate) struct Proxy {
    pub(crate) hosts: BTreeSet<Endpoint>,
    /// The further rules, if the program is a setup.
    pub(crate) setup: Option<SetupRules>,
    pub(crate) dialer: Arc<ProxyDialer>,
    pub(crate) upstream: Option<Arc<Upstream>>,
    /// Whether persons have allowed tools that run at the provider, such as a web search.
    pub(crate) has_fetch_tools: bool,
    pub(crate) meter: Arc<UsageMeter>,
}

impl Proxy {
    /// Creates a proxy that has no provider, and does not report to the journal. Each host is `name` or `name:port`.
    pub(crate) fn new<'a>(hosts: impl IntoIterator<Item = &'a str>, dialer: &Arc<ProxyDialer>) -> Proxy {
        Proxy {
            hosts: hosts.into_iter().filter_map(|it| it.parse().ok()).collect(),
            setup: None,
            dialer: Arc::clone(dialer),
            upstream: None,
            has_fetch_tools: false,
            meter: UsageMeter::new(None),
        }
    }

    /// The hosts that the program has asked for so far.
    pub(crate) fn traffic(&self) -> HostTraffic {
        self.meter.traffic()
    }

    /// Adds the environment variables that make a program use this proxy.
    ///
    /// The program bypasses the proxy for servers that it has started itself, also if it addresses them by the host
    /// name `machine`.
    pub(crate) fn add_variables(&self, variables: &mut BTreeMap<String, String>, machine: Option<&str>) {
        // A setup that learns its hosts must also send the requests for a mirror on loopback to the proxy.
        let mirrors = self.setup.iter().filter(|it| it.is_learning).flat_map(|it| &it.mirrors);
        let listed = self.hosts.iter().chain(mirrors).filter(|it| !self.is_provider(it)).map(Endpoint::host);
        variables::add(variables, &Vec::from_iter(listed), machine);
        if self.setup.is_some() {
            // Without it, Node's `fetch` ignores the proxy. Corepack and many install scripts download with it.
            variables.insert("NODE_USE_ENV_PROXY".to_owned(), "1".to_owned());
        }
        let url = format!("http://{ADDRESS}");
        variables.extend(self.upstream.iter().flat_map(|upstream| upstream.variables(&url, self.has_fetch_tools)));
    }

    /// Whether the host of an HTTP or HTTPS URL is listed.
    pub(crate) fn lists_host_of(&self, url: &str) -> bool {
        setup::endpoint_of(url).is_some_and(|it| self.hosts.contains(&it))
    }

    fn is_listed(&self, endpoint: &Endpoint) -> bool {
        self.hosts.contains(endpoint) || self.setup.as_ref().is_some_and(|it| it.is_learning)
    }

    fn is_provider(&self, endpoint: &Endpoint) -> bool {
        self.upstream.iter().any(|it| it.is_provider(endpoint))
    }

    /// Serves until the future is dropped, which closes all connections.
    pub(crate) async fn serve(self: &Arc<Self>, listener: TcpListener) -> ! {
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            let Ok((stream, _)) = listener.accept().await else {
                world::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            stream.set_nodelay(true).ignore("the connection is only slower without it");
            let proxy = Arc::clone(self);
            let (background, work) = mpsc::unbounded();
            let service = service_fn(move |request| Arc::clone(&proxy).answer(request, background.clone()));
            let served = http1::Builder::new().serve_connection(TokioIo::new(stream), service).with_upgrades();
            let work: BoxFuture<'static, ()> = Box::pin(work.for_each_concurrent(None, std::convert::identity));
            connections.spawn(futures::future::join(served, work));
        }
    }

    /// Answers one request. A request for another host is passed on, and one for the proxy itself is a model call.
    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        background: BackgroundQueue,
    ) -> Result<Response<ProxyBody>, !> {
        let is_for_proxy = request.uri().authority().is_none_or(|it| it.as_str() == ADDRESS.to_string());
        if !is_for_proxy {
            return Ok(self.connect(request, &background).await.unwrap_or_else(|it| self.refuse(&it)));
        } else if request.method() != Method::CONNECT {
            return self.call_model(request).await;
        }
        // Some clients ask for a tunnel to every URL, even to the proxy itself. Serve model calls inside that tunnel.
        background
            .unbounded_send(Box::pin(async move {
                if let Ok(tunnel) = hyper::upgrade::on(request).await {
                    let service = service_fn(move |request| Arc::clone(&self).call_model(request));
                    http1::Builder::new()
                        .serve_connection(tunnel, service)
                        .await
                        .ignore("the client notices a broken connection");
                }
            }))
            .ignore("fails only after the proxy has ended");
        Ok(Response::default())
    }

    async fn call_model(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<ProxyBody>, !> {
        // Only a POST is a model call. Programs probe their base URL with other methods, so this refusal is not logged.
        let Some(upstream) = self.upstream.as_ref().filter(|_| request.method() == Method::POST) else {
            return Ok(ProxyDenial::Route(request.uri().path().to_owned()).response());
        };
        Ok(upstream.call(request, self.has_fetch_tools, &self.meter).await.unwrap_or_else(|it| self.refuse(&it)))
    }

    /// Opens a tunnel to a listed host, or forwards a plain HTTP request to it. Records the host as contacted or
    /// refused.
    async fn connect(
        &self,
        request: Request<Incoming>,
        background: &BackgroundQueue,
    ) -> Result<Response<ProxyBody>, ProxyDenial> {
        let uri = request.uri();
        let is_tunnel = request.method() == Method::CONNECT;
        let target = format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(80));
        let route = match target.parse::<Endpoint>() {
            _ if !is_tunnel && uri.scheme_str() != Some("http") => return Err(ProxyDenial::Scheme),
            Ok(endpoint) if self.is_provider(&endpoint) => Err(ProxyDenial::Provider(endpoint)),
            Ok(endpoint) if self.is_listed(&endpoint) => {
                self.dialer.route(endpoint, is_tunnel, self.setup.as_ref()).await
            }
            Ok(_) | Err(_) => Err(ProxyDenial::Unlisted(target.clone())),
        };
        if let Err(ProxyDenial::Provider(_) | ProxyDenial::Unlisted(_) | ProxyDenial::Private { .. }) = route {
            self.meter.record_refusal(&target).await;
        }
        let route = route?;
        self.meter.record_contact(route.endpoint.entries()).await?;
        let StartedResponse { response, work } = if is_tunnel {
            let work = route.tunnel(request, Arc::clone(&self.meter)).await?;
            StartedResponse { response: Response::default(), work }
        } else {
            route.forward(request).await?
        };
        background.unbounded_send(work).ignore("fails only after the proxy has ended");
        Ok(response)
    }

    /// Notes the denial for the program's log, and returns the error response.
    fn refuse(&self, denial: &ProxyDenial) -> Response<ProxyBody> {
        self.meter.note(denial);
        if matches!(denial, ProxyDenial::Unreached { .. }) {
            self.meter.note_lost_connection();
        }
        denial.response()
    }
}
