//! Serves the diagnostics endpoint: HTTP/1 for people and scrapers, gRPC health and reflection for tools.
//!
//! The endpoint has its own thread and its own runtime. So it answers even if all working threads are stuck.

use std::net::SocketAddr;
use std::pin::Pin;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use futures::Stream;
use redlatch_base::descriptors;
use redlatch_base::transport::{TransportError, not_bound};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tonic::server::NamedService;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tower::ServiceExt;

use super::{Diagnostics, Endpoint, Readiness, Registry};

const ALIVE: &str = "alive\n";

/// Binds the address and serves it from a separate thread.
pub(super) fn start(address: SocketAddr, diagnostics: Diagnostics) -> Result<Endpoint, TransportError> {
    let refuse = |source| TransportError::Bind { address, source };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(refuse)?;
    let tcp = std::net::TcpListener::bind(address).map_err(|source| not_bound(address, source))?;
    tcp.set_nonblocking(true).map_err(refuse)?;
    let bound = tcp.local_addr().map_err(refuse)?;
    let router = router(diagnostics)?;
    let (stop, stopped) = oneshot::channel::<()>();
    let serve = move || {
        runtime.block_on(async move {
            let tcp = match TcpListener::from_std(tcp) {
                Ok(tcp) => tcp,
                Err(error) => return tracing::error!(%error, "cannot serve diagnostics"),
            };
            tokio::select! {
                biased;
                _ = stopped => {}
                ended = axum::serve(LowPriorityListener(tcp), router) => tracing::error!(?ended, "the diagnostics endpoint stopped"),
            }
        });
    };
    std::thread::Builder::new().name("diagnostics".into()).spawn(serve).map_err(refuse)?;
    Ok(Endpoint { address: bound, _stop: stop })
}

/// A listener that closes a new connection if its file descriptor is in the upper half of the process's limit. That
/// half is reserved for more important listeners, so that a flood of scrapers cannot block them.
struct LowPriorityListener(TcpListener);

impl axum::serve::Listener for LowPriorityListener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            // After an error, axum's `accept` pauses and tries again by itself.
            let (stream, peer) = axum::serve::Listener::accept(&mut self.0).await;
            if descriptors::is_in_lower_half(&stream) {
                return (stream, peer);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn router(diagnostics: Diagnostics) -> Result<Router, TransportError> {
    let Diagnostics { metrics, readiness, descriptors } = diagnostics;
    let mut reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET);
    for set in descriptors {
        reflection = reflection.register_encoded_file_descriptor_set(set);
    }
    let reflection = reflection
        .build_v1()
        .map_err(|error| TransportError::Stopped(format!("a descriptor set cannot be read: {error}")))?;
    let http = Router::new()
        .route("/livez", get(|| async { ALIVE }))
        .route("/healthz", get(|| async { ALIVE }))
        .merge(Router::new().route("/readyz", get(readyz)).with_state(readiness.clone()))
        .merge(Router::new().route("/metrics", get(scrape)).with_state((metrics, readiness.clone())));
    let with_health = add_grpc_service(http, HealthServer::new(HealthService(readiness)));
    Ok(add_grpc_service(with_health, reflection))
}

fn add_grpc_service<S>(router: Router, service: S) -> Router
where
    S: tower::Service<http::Request<tonic::body::Body>, Error = !> + NamedService + Clone + Send + Sync + 'static,
    S::Response: axum::response::IntoResponse,
    S::Future: Send + 'static,
{
    let path = format!("/{}/{{*method}}", S::NAME);
    let service = service.map_request(|request: http::Request<axum::body::Body>| request.map(tonic::body::Body::new));
    router.route_service(&path, service)
}

async fn readyz(State(readiness): State<Readiness>) -> (StatusCode, String) {
    let states = readiness.states();
    let ready = states.iter().all(|state| state.unmet.is_none());
    let lines: String = states
        .iter()
        .map(|state| match (&state.unmet, &state.note) {
            (Some(reason), _) => format!("unmet {}: {reason}\n", state.name),
            (None, Some(note)) => format!("met   {}: {note}\n", state.name),
            (None, None) => format!("met   {}\n", state.name),
        })
        .collect();
    let (code, summary) =
        if ready { (StatusCode::OK, "ready") } else { (StatusCode::SERVICE_UNAVAILABLE, "not ready") };
    (code, format!("{summary}\n{lines}"))
}

async fn scrape(
    State((metrics, readiness)): State<(Registry, Readiness)>,
) -> ([(&'static str, &'static str); 1], String) {
    ([("content-type", "text/plain; version=0.0.4; charset=utf-8")], metrics.render() + &readiness.routines().metrics())
}

/// gRPC health of the whole process: SERVING while it is ready. There is no health of single services.
struct HealthService(Readiness);

fn response(serving: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: serving.into() }
}

fn serving(ready: bool) -> HealthCheckResponse {
    response(if ready { ServingStatus::Serving } else { ServingStatus::NotServing })
}

#[tonic::async_trait]
impl Health for HealthService {
    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        if !request.get_ref().service.is_empty() {
            return Err(Status::not_found("only the process as a whole is reported: leave the service empty"));
        }
        Ok(Response::new(serving(self.0.is_ready())))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        if !request.get_ref().service.is_empty() {
            let unknown = futures::stream::iter([Ok(response(ServingStatus::ServiceUnknown))]);
            // The protocol requires that the call stays open after this answer.
            let open = futures::StreamExt::chain(unknown, futures::stream::pending());
            return Ok(Response::new(Box::pin(open)));
        }
        let states = futures::stream::unfold((self.0.clone(), None), |(readiness, was_ready)| async move {
            if let Some(was_ready) = was_ready {
                readiness.changed_from(was_ready).await;
            }
            // The first message has the current state. Each later message follows a change, so its state is the
            // opposite of the previous one.
            let ready = was_ready.map_or_else(|| readiness.is_ready(), |was_ready: bool| !was_ready);
            Some((Ok(serving(ready)), (readiness, Some(ready))))
        });
        Ok(Response::new(Box::pin(states)))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;

    use tonic::transport::Channel;
    use tonic_health::pb::health_client::HealthClient;

    use super::super::{CounterName, start as start_checked};
    use super::*;

    fn fetch(address: SocketAddr, path: &str) -> (u16, String) {
        let mut tcp = TcpStream::connect(address).expect("the connection must succeed");
        write!(tcp, "GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").expect("the send must succeed");
        let mut answer = String::new();
        tcp.read_to_string(&mut answer).expect("the call must succeed");
        let code = answer.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status line");
        let (_, body) = answer.split_once("\r\n\r\n").expect("a body");
        (code, body.to_owned())
    }

    fn anywhere() -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], 0))
    }

    #[test]
    fn serves_liveness_readiness_and_metrics() {
        let diagnostics = Diagnostics::default();
        let journal = diagnostics.readiness.condition("journal", "replaying");
        const STARTS: CounterName = CounterName::new("redlatch_node_process_starts_total");
        diagnostics.metrics.counter(STARTS, "Starts.", &[]).increment();
        let endpoint = start_checked(anywhere(), diagnostics).expect("the start must succeed");
        let address = endpoint.address();
        assert_eq!(fetch(address, "/livez"), (200, "alive\n".into()));
        assert_eq!(fetch(address, "/healthz"), (200, "alive\n".into()));
        assert_eq!(fetch(address, "/readyz"), (503, "not ready\nunmet journal: replaying\n".into()));
        journal.met();
        assert_eq!(fetch(address, "/readyz"), (200, "ready\nmet   journal\n".into()));
        journal.noted("the disk is nearly full");
        assert_eq!(fetch(address, "/readyz"), (200, "ready\nmet   journal: the disk is nearly full\n".into()));
        let (code, body) = fetch(address, "/metrics");
        assert!(code == 200 && body.contains("redlatch_node_process_starts_total 1\n"), "{body}");
        assert_eq!(fetch(address, "/elsewhere").0, 404);
    }

    #[test]
    fn m1_i6_alive_while_the_registry_is_held_forever() {
        let diagnostics = Diagnostics::default();
        let metrics = diagnostics.metrics.clone();
        let endpoint = start_checked(anywhere(), diagnostics).expect("the start must succeed");
        let _held = metrics.block();
        assert_eq!(fetch(endpoint.address(), "/livez").0, 200);
        assert_eq!(fetch(endpoint.address(), "/readyz").0, 200);
    }

    #[test]
    fn rejects_a_public_address_and_a_port_in_use() {
        let everywhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let refused = start_checked(everywhere, Diagnostics::default());
        assert!(matches!(refused, Err(TransportError::NotLoopback { .. })));
        let first = start_checked(anywhere(), Diagnostics::default()).expect("the start must succeed");
        let second = start_checked(first.address(), Diagnostics::default());
        assert!(matches!(second, Err(TransportError::AddressInUse { .. })));
    }

    #[tokio::test]
    async fn grpc_health_follows_readiness() {
        let diagnostics = Diagnostics::default();
        let journal = diagnostics.readiness.condition("journal", "replaying");
        let endpoint = start_checked(anywhere(), diagnostics).expect("the start must succeed");
        let uri = format!("http://{}", endpoint.address());
        let channel = Channel::from_shared(uri).expect("uri").connect().await.expect("the connection must succeed");
        let mut client = HealthClient::new(channel);
        let whole = || HealthCheckRequest { service: String::new() };
        let mut watch = client.watch(whole()).await.expect("the call must succeed").into_inner();
        let mut next = async || watch.message().await.expect("told").expect("open").status();
        assert_eq!(next().await, ServingStatus::NotServing);
        journal.met();
        assert_eq!(next().await, ServingStatus::Serving);
        assert_eq!(
            client.check(whole()).await.expect("the call must succeed").get_ref().status(),
            ServingStatus::Serving
        );
        let single = client.check(HealthCheckRequest { service: "other".into() }).await;
        assert_eq!(single.expect_err("unknown").code(), tonic::Code::NotFound);
    }
}
