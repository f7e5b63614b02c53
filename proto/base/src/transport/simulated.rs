//! The transport in a simulation: madsim's gRPC, with the caller's identity in the metadata of each request.
//!
//! The rule about which organism and roles may call is the same as in the real transport, but it is checked per request
//! instead of per connection. Certificates, keys and limits have no effect here. Tests over real sockets cover them.
//!
//! The owner of the simulation can [`watch`] arriving calls, and drop some of them. It can also [`delay`]
//! messages by their size.

use std::any::Any;
use std::cell::RefCell;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::{FutureExt, StreamExt};
use redlatch_types::OrganismId;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{BoxFuture, BoxMessage, BoxMessageStream, Service};
use tonic::metadata::MetadataMap;
use tonic::service::Interceptor;
use tonic::transport::server::Router;
use tonic::transport::{Channel, Endpoint, NamedService, Server};
use tonic::{Request, Response, Status};

use super::config::{KEEPALIVE, KEEPALIVE_DEADLINE};
use super::{Directory, Limits, Tls, TransportError};
use crate::certificate::{AllowedPeers, ProcessCertificate};
use crate::exit;
use crate::file;
use crate::identity::{PeerIdentity, Role};
use crate::validity::Validity;

const CALLER: &str = "redlatch-caller";
const CALLEE: &str = "redlatch-callee-identity";

/// A call, or a later message of its request stream, that has reached a process. It may still be rejected.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// The caller.
    pub caller: &'a PeerIdentity,
    /// The called process.
    pub callee: &'a PeerIdentity,
    /// The method's name, without its service.
    pub method: &'a str,
    /// When the call was sent, by the simulation's true clock. `None` for a later message of its stream.
    pub sent: Option<Instant>,
}

/// What happens to a call or a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// It is served.
    Arrives,
    /// It is lost: it is neither served nor rejected, and the caller notices only by its keepalive.
    Lost,
}

type Watcher = Box<dyn Fn(Arrival<'_>) -> DeliveryOutcome>;
type Delay = Box<dyn Fn([&PeerIdentity; 2], &dyn Any) -> Duration>;

thread_local! {
    static WATCHER: RefCell<Option<Watcher>> = const { RefCell::new(None) };
    static DELAY: RefCell<Option<Delay>> = const { RefCell::new(None) };
}

/// Calls `watcher` for every call that arrives in this thread's simulation. Replaces the previous watcher.
pub fn watch(watcher: impl Fn(Arrival<'_>) -> DeliveryOutcome + 'static) {
    WATCHER.set(Some(Box::new(watcher)));
}

/// Delays every request message in this thread's simulation. `delay` gets the caller, the callee and the message, and
/// returns the extra time. Replaces the previous function.
pub fn delay(delay: impl Fn([&PeerIdentity; 2], &dyn Any) -> Duration + 'static) {
    DELAY.set(Some(Box::new(delay)));
}

/// When a request was sent. The simulated network carries request extensions to the receiver.
#[derive(Clone, Copy)]
struct SentAt(Instant);

/// The two ends of a call, and its method.
struct CallRoute {
    caller: PeerIdentity,
    callee: PeerIdentity,
    path: PathAndQuery,
}

impl CallRoute {
    /// Waits as long as a message takes on this route.
    fn travel(&self, message: Option<&Result<BoxMessage, Status>>) -> impl Future<Output = ()> + use<> {
        let delay = DELAY.with_borrow(|delay| match (delay, message) {
            (Some(delay), Some(Ok(message))) => delay([&self.caller, &self.callee], &**message),
            _ => Duration::ZERO,
        });
        async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
        }
    }

    /// Asks the watcher, if there is one.
    fn delivery(&self, sent: Option<Instant>) -> DeliveryOutcome {
        WATCHER.with_borrow(|watcher| {
            let Some(watcher) = watcher else {
                return DeliveryOutcome::Arrives;
            };
            watcher(Arrival {
                caller: &self.caller,
                callee: &self.callee,
                method: self.path.path().rsplit('/').next().unwrap_or_default(),
                sent,
            })
        })
    }
}

/// Wraps a request stream so that the watcher and the delay apply to each message. After a lost message, no further
/// message arrives, as on a half-open connection. `has_first` says that the first message arrived together with the
/// call. That message is exempt, because the call itself was already watched and delayed.
fn watched(route: CallRoute, messages: BoxMessageStream, has_first: bool) -> BoxMessageStream {
    let state = (route, messages, has_first);
    Box::pin(futures::stream::unfold(state, |(route, mut messages, is_first)| async move {
        let message = messages.next().await?;
        if !is_first && route.delivery(None) == DeliveryOutcome::Lost {
            std::future::pending::<()>().await;
        }
        route.travel((!is_first).then_some(&message)).await;
        Some((message, (route, messages, false)))
    }))
}

/// The result of a lost call: an error, after the time in which a real keepalive would fail.
async fn lost_call<T>() -> Result<T, Status> {
    tokio::time::sleep(KEEPALIVE + KEEPALIVE_DEADLINE).await;
    Err(Status::unavailable("keepalive timed out"))
}

/// This process's identity.
#[derive(Clone, Debug)]
pub struct Credentials {
    identity: Arc<PeerIdentity>,
    directory: Arc<Directory>,
}

impl Credentials {
    /// The identity that the configured certificate names.
    ///
    /// # Errors
    /// [`TransportError`] if there is no such certificate.
    pub fn load(config: &Tls) -> Result<Credentials, TransportError> {
        let path = &config.certificate;
        let what = "certificate";
        let pem = file::read_file(path).map_err(|source| TransportError::File { what, source })?;
        let der =
            CertificateDer::from_pem_slice(&pem).map_err(|_| TransportError::NotPem { what, path: path.clone() })?;
        let certificate = ProcessCertificate::parse(&der)
            .map_err(|source| TransportError::OwnCertificate { path: path.clone(), source })?;
        Ok(Credentials { identity: Arc::new(certificate.identity), directory: Arc::new(Directory::load(config)?) })
    }

    /// An identity without a certificate.
    pub fn simulated(identity: PeerIdentity) -> Credentials {
        Credentials { identity: Arc::new(identity), directory: Arc::default() }
    }

    /// Does nothing: there are no files to read again.
    ///
    /// # Errors
    /// None.
    pub fn reload(&self) -> Result<(), TransportError> {
        Ok(())
    }

    /// Never expires, because there is no certificate.
    pub fn validity(&self) -> Validity {
        Validity { starts_at_ms: 0, expires_at_ms: u64::MAX, refused_reload: String::new() }
    }

    /// The identity of this process.
    pub fn identity(&self) -> PeerIdentity {
        (*self.identity).clone()
    }

    /// The admissions that this process knows.
    pub fn directory(&self) -> &Directory {
        &self.directory
    }

    /// The organism this process belongs to.
    pub fn organism(&self) -> OrganismId {
        self.identity.organism
    }
}

/// An address to serve on.
pub struct Listener {
    address: SocketAddr,
    rule: ListenerRule,
}

impl Listener {
    /// Prepares `address` for peers of this process's organism in one of `roles`. [`serve`] binds it.
    ///
    /// # Errors
    /// None.
    pub async fn bind(
        address: SocketAddr,
        credentials: &Credentials,
        roles: &[Role],
        _: Limits,
    ) -> Result<Listener, TransportError> {
        let organism = credentials.organism();
        let allowed_peers = AllowedPeers::Roles { organism, roles: roles.iter().copied().collect() };
        Ok(Listener { address, rule: ListenerRule { own: credentials.identity(), allowed_peers } })
    }

    /// Does nothing: certificates do not expire here.
    #[must_use]
    pub fn on_red_line(self) -> Listener {
        self
    }

    /// The address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// The rule that every request must meet.
struct ListenerRule {
    own: PeerIdentity,
    allowed_peers: AllowedPeers,
}

impl ListenerRule {
    fn check(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let refuse = |reason: &dyn std::fmt::Display| Status::unauthenticated(reason.to_string());
        self.allowed_peers.check(&identity_in(metadata, CALLER)?).map_err(|reason| refuse(&reason))?;
        let expected = AllowedPeers::Exactly(identity_in(metadata, CALLEE)?);
        expected.check(&self.own).map_err(|reason| refuse(&reason))
    }
}

fn identity_in(metadata: &MetadataMap, key: &str) -> Result<PeerIdentity, Status> {
    let text = metadata.get(key).and_then(|value| value.to_str().ok()).unwrap_or_default();
    text.parse().map_err(|_| Status::unauthenticated("the request names no identity"))
}

/// The services of a listener.
#[derive(Default)]
pub struct Routes {
    router: Option<Router>,
    rule: Arc<OnceLock<ListenerRule>>,
}

impl Routes {
    /// No services.
    pub fn new() -> Routes {
        Routes::default()
    }

    /// Adds a generated service.
    #[must_use]
    pub fn service<S>(self, service: S) -> Routes
    where
        S: Service<
                (PathAndQuery, Request<BoxMessageStream>),
                Response = Response<BoxMessageStream>,
                Error = Status,
                Future = BoxFuture<Response<BoxMessageStream>, Status>,
            > + NamedService
            + Send
            + 'static,
    {
        let checked = RuleCheckedService { service, rule: Arc::clone(&self.rule) };
        let router = match self.router {
            Some(router) => router.add_service(checked),
            None => Server::builder().add_service(checked),
        };
        Routes { router: Some(router), rule: self.rule }
    }
}

/// A service that checks its listener's rule before each call.
struct RuleCheckedService<S> {
    service: S,
    rule: Arc<OnceLock<ListenerRule>>,
}

impl<S: NamedService> NamedService for RuleCheckedService<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<(PathAndQuery, Request<BoxMessageStream>)> for RuleCheckedService<S>
where
    S: Service<
            (PathAndQuery, Request<BoxMessageStream>),
            Response = Response<BoxMessageStream>,
            Error = Status,
            Future = BoxFuture<Response<BoxMessageStream>, Status>,
        >,
{
    type Response = Response<BoxMessageStream>;
    type Error = Status;
    type Future = BoxFuture<Response<BoxMessageStream>, Status>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, (path, request): (PathAndQuery, Request<BoxMessageStream>)) -> Self::Future {
        let Some(rule) = self.rule.get() else {
            return Box::pin(async { Err(Status::unavailable("not serving yet")) });
        };
        let caller = match identity_in(request.metadata(), CALLER) {
            Ok(caller) => caller,
            Err(status) => return Box::pin(async move { Err(status) }),
        };
        let route = CallRoute { caller, callee: rule.own.clone(), path: path.clone() };
        let sent = request.extensions().get::<SentAt>().map(|SentAt(sent)| *sent);
        if sent.is_some() && route.delivery(sent) == DeliveryOutcome::Lost {
            return Box::pin(lost_call());
        }
        match rule.check(request.metadata()) {
            Ok(()) => {
                // The service expects its first message at once, so the whole call waits for that message.
                let mut request = request.map(StreamExt::peekable);
                let first = Pin::new(request.get_mut()).peek().now_or_never().flatten();
                let travel = route.travel(first);
                let has_first = first.is_some();
                let request = request.map(|messages| watched(route, messages.boxed(), has_first));
                let call = self.service.call((path, request));
                Box::pin(travel.then(|()| call))
            }
            Err(status) => Box::pin(async move { Err(status) }),
        }
    }
}

/// Serves until `stop` resolves.
///
/// # Errors
/// [`TransportError::Stopped`] if the server stops by itself, for example because the address is in use.
pub async fn serve(
    listener: Listener,
    routes: Routes,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), TransportError> {
    let Listener { address, rule } = listener;
    crate::Ignore::ignore(routes.rule.set(rule), "only the first rule counts");
    match routes.router {
        Some(router) => router
            .serve_with_shutdown(address, stop)
            .await
            .map_err(|error| TransportError::Stopped(exit::chain(&error))),
        None => {
            stop.await;
            Ok(())
        }
    }
}

/// Creates links that name this process's identity.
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

    /// Same as [`Dialer::channel`], because certificates do not expire here.
    pub fn red_line(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.channel(address, peer)
    }

    /// Same as [`Dialer::channel`], because there are no keys or admissions to check here.
    pub fn roster_channel(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.channel(address, peer)
    }

    /// Same as [`Dialer::channel`], because there are no keys here.
    pub fn unverified_channel(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        self.channel(address, peer)
    }

    /// Creates a link to `peer` at `address` (`host:port`). Does not connect yet.
    pub fn channel(&self, address: &str, peer: &PeerIdentity) -> Result<Link, TransportError> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| TransportError::NotAnAddress(address.to_owned()))?;
        let interceptor = CallerHeader { caller: self.identity().to_string(), callee: peer.to_string() };
        let channel = endpoint.connect_timeout(std::time::Duration::from_secs(3)).connect_lazy();
        Ok(Link { channel, interceptor, peer: peer.clone() })
    }
}

/// A connection to one peer.
#[derive(Clone, Debug)]
pub struct Link {
    channel: Channel,
    interceptor: CallerHeader,
    peer: PeerIdentity,
}

impl Link {
    /// The channel for a generated client.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// The interceptor for a generated client. It names the caller.
    pub fn interceptor(&self) -> CallerHeader {
        self.interceptor.clone()
    }

    /// The expected identity of the peer.
    pub fn peer(&self) -> &PeerIdentity {
        &self.peer
    }
}

/// Writes the identities of caller and called process into each request.
#[derive(Clone, Debug)]
pub struct CallerHeader {
    caller: String,
    callee: String,
}

impl Interceptor for CallerHeader {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (key, text) in [(CALLER, &self.caller), (CALLEE, &self.callee)] {
            let value = text.parse().map_err(|_| Status::internal("an identity is plain ASCII"))?;
            request.metadata_mut().insert(key, value);
        }
        request.extensions_mut().insert(SentAt(Instant::now()));
        Ok(request)
    }
}

/// Does nothing: calls are not counted here, because the simulated network has no tower layers.
#[derive(Clone, Default)]
pub struct CallPermit;

/// Returns an empty permit. In the real transport, a permit keeps a call counted against its caller's limit.
pub fn call_permit<T>(_: &Request<T>) -> CallPermit {
    CallPermit
}

/// Always `None`, because a simulated call shows no certificate.
pub fn caller_expiry_ms<T>(_: &Request<T>) -> Option<u64> {
    None
}

/// Returns the caller's identity.
///
/// # Errors
/// `UNAUTHENTICATED` if the request names no caller.
pub fn caller<T>(request: &Request<T>) -> Result<PeerIdentity, Status> {
    identity_in(request.metadata(), CALLER)
}
