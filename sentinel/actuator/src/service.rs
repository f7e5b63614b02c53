//! The actuator's two gRPC services: the RED line for the pinned sentinel, and the hold line for gates.
//!
//! They have separate listeners, so that gates can never use up the sentinel's connections. The
//! hold line leaves half of the process's file descriptors to the RED line. On the RED line, only the pinned sentinel
//! keeps its connection. If too many connections are not authenticated yet, the oldest of them is dropped. That can be
//! the sentinel's own handshake. A call of the sentinel runs to its end even if the sentinel disconnects.

use std::future::Future;
use std::sync::Arc;

use redlatch_base::key_value::Store;
use redlatch_base::transport::Limits;
use redlatch_base::{PeerIdentity, Role, server_type, transport, world};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::hold_line_server::{HoldLine, HoldLineServer};
use redlatch_proto::v1::red_line_server::{RedLine, RedLineServer};
use redlatch_types::{Canonical, Digest};
use tonic::{Request, Response, Status};

use crate::context::{ActuatorContext, BeatAnswer, MessageRefused};
use crate::metrics::ActuatorMetrics;

/// Roles that may connect to the RED line.
pub(crate) const RED_CALLERS: [Role; 1] = [Role::Sentinel];
/// Roles that may connect to the hold line.
pub(crate) const HOLD_CALLERS: [Role; 2] = [Role::Gate, Role::Operator];

/// Most connections whose peer has not proven yet that it is the sentinel. When there are more, the
/// oldest is dropped, so a higher limit gives the sentinel more time for its handshake. One source
/// address may use the whole limit, because the sentinel may share its address with others.
const UNAUTHENTICATED_MAX: usize = 1024;
/// Most calls of one gate at a time. The limit matters because a RED waits for the same lock, behind
/// all calls that arrived before it.
const CALLS_PER_GATE_MAX: usize = 256;

/// The limits of the RED line. Its only legitimate caller, the sentinel, needs few connections.
pub(crate) fn red_limits() -> Limits {
    Limits {
        connections_per_source_max: 16,
        handshakes_max: UNAUTHENTICATED_MAX,
        handshakes_per_source_max: UNAUTHENTICATED_MAX,
        ..Limits::default()
    }
}

/// The limits of the hold line. Half of the file descriptors stay free for the RED line, however
/// many gates connect.
pub(crate) fn hold_limits() -> Limits {
    Limits { low_priority: true, calls_per_caller_max: CALLS_PER_GATE_MAX, ..Limits::default() }
}

/// The service of the RED line.
pub(crate) struct RedService<S> {
    context: Arc<ActuatorContext<S>>,
    sentinel: PeerIdentity,
}

impl<S: Store> RedService<S> {
    /// The tonic service, which accepts only this sentinel.
    pub(crate) fn server(
        context: Arc<ActuatorContext<S>>,
        sentinel: PeerIdentity,
    ) -> server_type!(RedLineServer<RedService<S>>) {
        RedLineServer::new(RedService { context, sentinel })
    }

    /// Refuses every caller except the pinned sentinel.
    fn check_caller<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let caller = transport::caller(request)?;
        if caller == self.sentinel {
            return Ok(());
        }
        let text = format!("{} is not the sentinel of the roster", caller.short());
        Err(NoAnswer::Denied.status(text))
    }
}

/// The service of the hold line.
pub(crate) struct HoldService<S>(Arc<ActuatorContext<S>>);

impl<S: Store> HoldService<S> {
    /// The tonic service.
    pub(crate) fn server(context: Arc<ActuatorContext<S>>) -> server_type!(HoldLineServer<HoldService<S>>) {
        HoldLineServer::new(HoldService(context))
    }
}

/// Runs a call to its end, even if the caller disconnects. A message that the sentinel did not sign
/// is logged as a warning: another party may have the sentinel's certificate, or the sentinel may use a wrong key.
async fn run_to_completion<T: Send + 'static>(
    metrics: &ActuatorMetrics,
    call: impl Future<Output = Result<T, MessageRefused>> + Send + 'static,
) -> Result<T, Status> {
    match world::spawn(call).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(MessageRefused::MustExit)) => Err(stopping()),
        Ok(Err(MessageRefused::NotAuthentic(reason))) => {
            tracing::warn!(%reason, "refused a message on the RED line");
            metrics.count_refusal(reason);
            Err(NoAnswer::Invalid.status(reason.to_string()))
        }
        Ok(Err(error)) => Err(NoAnswer::Invalid.status(error.to_string())),
        Err(_) => Err(NoAnswer::Unavailable.status("the call failed")),
    }
}

fn stopping() -> Status {
    NoAnswer::Unavailable.status("the actuator is stopping")
}

#[tonic::async_trait]
impl<S: Store> RedLine for RedService<S> {
    async fn red(&self, request: Request<v1::RedRequest>) -> Result<Response<v1::RedResponse>, Status> {
        self.check_caller(&request)?;
        let context = Arc::clone(&self.context);
        let segment = request.into_inner().segment;
        let last_red =
            run_to_completion(&self.context.metrics, async move { context.handle_reds(&segment).await }).await?;
        let acknowledged_outbox_epoch = last_red.number.0;
        tracing::warn!(acknowledged_outbox_epoch, "RED held and stored");
        Ok(Response::new(v1::RedResponse { acknowledged_outbox_epoch, outbox_root: last_red.hash.0.to_vec() }))
    }

    async fn beat(&self, request: Request<v1::BeatRequest>) -> Result<Response<v1::BeatResponse>, Status> {
        self.check_caller(&request)?;
        let context = Arc::clone(&self.context);
        let beat = request.into_inner().beat;
        let BeatAnswer { last_red, former_reds } =
            run_to_completion(&self.context.metrics, async move { context.handle_beat(&beat).await }).await?;
        Ok(Response::new(v1::BeatResponse {
            acknowledged_outbox_epoch: last_red.number.0,
            outbox_root: last_red.hash.0.to_vec(),
            former_reds,
        }))
    }

    async fn prove(&self, request: Request<v1::ProveRequest>) -> Result<Response<v1::ProveResponse>, Status> {
        self.check_caller(&request)?;
        let context = Arc::clone(&self.context);
        let pulse = request.into_inner().pulse;
        run_to_completion(&self.context.metrics, async move { context.handle_pulse(&pulse).await }).await?;
        Ok(Response::new(v1::ProveResponse {}))
    }
}

#[tonic::async_trait]
impl<S: Store> HoldLine for HoldService<S> {
    async fn permit(&self, request: Request<v1::PermitRequest>) -> Result<Response<v1::PermitResponse>, Status> {
        let caller = transport::caller(&request)?;
        if !HOLD_CALLERS.contains(&caller.role) {
            let text = format!("role {} may not ask for the permit beat", caller.role);
            return Err(NoAnswer::Denied.status(text));
        }
        let nonce: Result<[u8; 32], _> = request.into_inner().nonce.try_into();
        let nonce = nonce.map_err(|_| NoAnswer::Invalid.status("the nonce must have 32 bytes"))?;
        let beat = self.0.permit_beat(Digest(nonce)).await;
        let beat = beat.map_err(|_| stopping())?.map_err(|it| NoAnswer::Unavailable.status(it.0))?;
        Ok(Response::new(v1::PermitResponse { permit_beat: beat.to_canonical() }))
    }
}
