//! A test service on the messages of the health protocol. It answers SERVING if the caller is the one that the request
//! names. A request can also ask it to wait.

use std::net::SocketAddr;
use std::sync::Arc;

use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::transport::{Credentials, Limits, Link, Listener, Routes, TransportError, caller, serve};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// Asks the service to wait for [`Gate::release`].
pub(crate) const WAIT_FOR_RELEASE: &str = "hold";

#[derive(Clone, Default)]
pub(crate) struct Gate {
    pub(crate) entered: Arc<Notify>,
    pub(crate) release: Arc<Notify>,
}

struct Echo(Gate);

#[tonic::async_trait]
impl Health for Echo {
    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        let who = caller(&request)?;
        if request.get_ref().service == WAIT_FOR_RELEASE {
            self.0.entered.notify_one();
            self.0.release.notified().await;
            return Ok(Response::new(HealthCheckResponse { status: ServingStatus::Serving.into() }));
        }
        let same = who.short() == request.get_ref().service;
        let status = if same { ServingStatus::Serving } else { ServingStatus::NotServing };
        Ok(Response::new(HealthCheckResponse { status: status.into() }))
    }

    type WatchStream = futures::stream::Pending<Result<HealthCheckResponse, Status>>;

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        caller(&request)?;
        Ok(Response::new(futures::stream::pending()))
    }
}

/// A running server of the test service.
pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    pub(crate) gate: Gate,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<Result<(), TransportError>>,
}

pub(crate) fn any_free_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

impl TestServer {
    pub(crate) async fn start(credentials: &Credentials, roles: &[Role], limits: Limits) -> TestServer {
        TestServer::start_at(any_free_port(), credentials, roles, limits).await
    }

    pub(crate) async fn start_at(
        address: SocketAddr,
        credentials: &Credentials,
        roles: &[Role],
        limits: Limits,
    ) -> TestServer {
        let listener = Listener::bind(address, credentials, roles, limits).await;
        TestServer::serve(listener.expect("the socket must be bound"))
    }

    pub(crate) fn serve(listener: Listener) -> TestServer {
        let address = listener.address();
        let gate = Gate::default();
        let routes = Routes::new().service(HealthServer::new(Echo(gate.clone())));
        let (stop, stopped) = oneshot::channel();
        let serving = tokio::spawn(serve(listener, routes, async {
            stopped.await.ignore("a dropped sender ends the wait too");
        }));
        TestServer { address, gate, stop, serving }
    }

    pub(crate) fn begin_stop(self) -> JoinHandle<Result<(), TransportError>> {
        self.stop.send(()).ignore("the receiver has stopped waiting");
        self.serving
    }
}

pub(crate) type Client = redlatch_base::client_type!(HealthClient);

pub(crate) fn client(link: &Link) -> Client {
    HealthClient::with_interceptor(link.channel(), link.interceptor())
}

/// Whether the service sees `who` as the caller of this link.
pub(crate) async fn is_identified_as(link: &Link, who: &str) -> Result<bool, Status> {
    let answer = client(link).check(HealthCheckRequest { service: who.into() }).await?;
    Ok(answer.get_ref().status() == ServingStatus::Serving)
}

/// Returns the text of an error with all its sources.
pub(crate) fn text_with_sources(status: &Status) -> String {
    redlatch_base::exit::chain(status)
}
