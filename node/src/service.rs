//! The service `redlatch.v1.Authority`: the node's API for everyone except its peers.
//!
//! ```text
//!   submit   caller's role may send it ─▶ admit: valid form and signatures ─▶ propose to Raft ─▶ reply
//!   reads    read point: the state is not stale ─▶ applied state ─▶ answer; a status is signed
//! ```
//!
//! Every caller with a certificate of the organism or an admission may read, until it is revoked. This file checks each
//! caller, and passes the call to the submodule that answers it.

mod access;
mod checks;
mod cluster;
mod earlier;
mod governance;
mod intents;
mod journal;
mod missions;
mod progress;
mod queue;
mod read;
mod stalls;
mod submit;
mod support;

use std::sync::{Arc, PoisonError};

use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt};
use redlatch_base::transport;
use redlatch_base::world::Monotonic;
use redlatch_base::{PeerIdentity, Role, server_type};
use redlatch_link::nodes::{allowed_rollback_wait, allowed_wait};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::authority_server::{Authority, AuthorityServer};
use redlatch_store::Engine;
use redlatch_types::Digest;
use tonic::{Request, Response, Status};

pub(crate) use crate::context::NodeContext;
use access::RequiredAccess;
pub(crate) use cluster::StateDigestCache;
pub(crate) use queue::StepErrors;
pub(crate) use stalls::StepTimers;

/// Resolves when the node begins to stop.
type ShutdownSignal = Shared<BoxFuture<'static, ()>>;

/// The service.
pub(crate) struct AuthorityService<E: Engine> {
    context: Arc<NodeContext<E>>,
    stopped: ShutdownSignal,
}

impl<E: Engine> AuthorityService<E> {
    /// The tonic service.
    pub(crate) fn server(
        context: Arc<NodeContext<E>>,
        stopped: impl Future<Output = ()> + Send + 'static,
    ) -> server_type!(AuthorityServer<AuthorityService<E>>) {
        AuthorityServer::new(AuthorityService { context, stopped: stopped.boxed().shared() })
    }

    /// Returns the caller, if it may make a call that needs `access`. Also notes the expiry of a subject's certificate,
    /// and the call as a sign of life.
    fn caller<T>(&self, request: &Request<T>, access: RequiredAccess) -> Result<PeerIdentity, Status> {
        let caller = transport::caller(request)?;
        // The fixed roles (node, verifier, sentinel, actuator) are not subjects, so they are never revoked.
        if !caller.role.is_in_roster() {
            self.context.raft.read(|state| access::check(&state.authority, &caller, access))?;
            self.context.reports.note_certificate(&caller, transport::caller_expiry_ms(request));
        }
        // Tools such as `doctor` use the key of a runner or gate too, also while that service is down.
        // So only `serving_caller` records their calls as a sign of life.
        if !matches!(caller.role, Role::Runner | Role::Gate) {
            self.context.last_calls.note(&caller);
        }
        Ok(caller)
    }

    /// Like `caller`, for a call that shows that a service runs, such as a call for work. This call counts as a sign of
    /// life for runners and gates too.
    fn serving_caller<T>(&self, request: &Request<T>, access: RequiredAccess) -> Result<PeerIdentity, Status> {
        let caller = self.caller(request, access)?;
        self.context.last_calls.note(&caller);
        Ok(caller)
    }
}

#[tonic::async_trait]
impl<E: Engine> Authority for AuthorityService<E> {
    type JournalStream = journal::LeafResponses;

    async fn submit(&self, request: Request<v1::SubmitRequest>) -> Result<Response<v1::SubmitResponse>, Status> {
        let caller = self.serving_caller(&request, RequiredAccess::AnyGate)?;
        let begun = Monotonic::now();
        let answer = submit::submit(&self.context, caller.role, request.into_inner()).await;
        self.context.metrics.submitted(&answer, begun.elapsed());
        answer.map(Response::new)
    }

    async fn outcome(&self, request: Request<v1::OutcomeRequest>) -> Result<Response<v1::OutcomeResponse>, Status> {
        self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = read::outcome(&self.context, request.into_inner()).await?;
        Ok(Response::new(answer))
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> Result<Response<v1::StatusResponse>, Status> {
        self.caller(&request, RequiredAccess::Finishing)?;
        let answer = read::status(&self.context, &request.into_inner()).await?;
        Ok(Response::new(answer))
    }

    async fn receipt(&self, request: Request<v1::ReceiptRequest>) -> Result<Response<v1::ReceiptResponse>, Status> {
        self.caller(&request, access::to_leaf(request.get_ref().leaf.as_ref()))?;
        let answer = read::receipt(&self.context, request.into_inner()).await?;
        Ok(Response::new(answer))
    }

    async fn leaf(&self, request: Request<v1::LeafRequest>) -> Result<Response<v1::JournalLeaf>, Status> {
        self.caller(&request, access::to_leaf(request.get_ref().leaf.as_ref()))?;
        let answer = read::leaf(&self.context, request.into_inner()).await?;
        Ok(Response::new(answer))
    }

    async fn journal(&self, request: Request<v1::JournalRequest>) -> Result<Response<Self::JournalStream>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        let stream = journal::leaves(&self.context, caller, request.get_ref());
        // End a stream with `follow` when the node shuts down, because it would delay the shutdown. Any other stream
        // must run to the end of the journal.
        Ok(Response::new(if request.get_ref().follow {
            stream.take_until(self.stopped.clone()).boxed()
        } else {
            stream
        }))
    }

    async fn resource(&self, request: Request<v1::ResourceRequest>) -> Result<Response<v1::ResourceResponse>, Status> {
        self.caller(&request, RequiredAccess::Finishing)?;
        let answer = read::resource(&self.context, request.get_ref()).await?;
        Ok(Response::new(answer))
    }

    async fn progress(&self, request: Request<v1::ProgressRequest>) -> Result<Response<v1::ProgressResponse>, Status> {
        self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = progress::progress(&self.context, request.get_ref()).await?;
        Ok(Response::new(answer))
    }

    async fn intents(&self, request: Request<v1::IntentsRequest>) -> Result<Response<v1::IntentsResponse>, Status> {
        self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = intents::intents(&self.context, &request.get_ref().after)?;
        Ok(Response::new(answer))
    }

    async fn missions(&self, request: Request<v1::MissionsRequest>) -> Result<Response<v1::MissionsResponse>, Status> {
        self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = missions::missions(&self.context, request.get_ref()).await?;
        Ok(Response::new(answer))
    }

    async fn checks(&self, request: Request<v1::ChecksRequest>) -> Result<Response<v1::ChecksResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        checks::checks(&self.context, &caller, request.get_ref()).map(Response::new)
    }

    async fn evidence(&self, request: Request<v1::EvidenceRequest>) -> Result<Response<v1::EvidenceResponse>, Status> {
        self.caller(&request, RequiredAccess::Enrolled)?;
        governance::evidence(&self.context, request.get_ref()).await.map(Response::new)
    }

    async fn work(&self, request: Request<v1::WorkRequest>) -> Result<Response<v1::WorkResponse>, Status> {
        let caller = self.serving_caller(&request, RequiredAccess::Enrolled)?;
        let wait = allowed_wait(&request);
        checks::work(&self.context, &caller, request.into_inner(), wait).await.map(Response::new)
    }

    async fn crew(&self, request: Request<v1::CrewRequest>) -> Result<Response<v1::CrewResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        checks::crew(&self.context, &caller).map(Response::new)
    }

    async fn presence(&self, request: Request<v1::PresenceRequest>) -> Result<Response<v1::PresenceResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        let v1::PresenceRequest { own, after, report } = request.into_inner();
        if let Some(report) = report {
            self.context.reports.note(&caller, report, Monotonic::now());
            return Ok(Response::new(v1::PresenceResponse::default()));
        }
        let mut presence = self.context.presence.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Monotonic::now();
        if let Some(own) = own {
            let noted = presence.note(&caller.name, own, now);
            noted.map_err(|limits| NoAnswer::Invalid.status(limits))?;
        }
        Ok(Response::new(v1::PresenceResponse {
            last_calls: self.context.last_calls.list(),
            ..presence.list(now, &after)
        }))
    }

    async fn support(&self, request: Request<v1::SupportRequest>) -> Result<Response<v1::SupportResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = support::support(&self.context, caller.role, request.into_inner()).await?;
        Ok(Response::new(answer))
    }

    async fn governance(
        &self,
        request: Request<v1::GovernanceRequest>,
    ) -> Result<Response<v1::GovernanceResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::AnyGate)?;
        let answer = governance::governance(&self.context, &caller).await?;
        Ok(Response::new(answer))
    }

    async fn rosters(&self, request: Request<v1::RostersRequest>) -> Result<Response<v1::RostersResponse>, Status> {
        // The firewall asks with the key of sentinel or actuator, also while that process is down.
        // So skip `caller`, which would record the call as a sign of life.
        if !matches!(transport::caller(&request)?.role, Role::Sentinel | Role::Actuator) {
            self.caller(&request, RequiredAccess::AnyGate)?;
        }
        let answer = read::rosters(&self.context, request.get_ref())?;
        Ok(Response::new(answer))
    }

    async fn rollbacks(
        &self,
        request: Request<v1::RollbacksRequest>,
    ) -> Result<Response<v1::RollbacksResponse>, Status> {
        let caller = self.serving_caller(&request, RequiredAccess::AnyGate)?;
        let wait = allowed_rollback_wait(&request);
        if caller.name != request.get_ref().executor {
            // A revoked gate may ask only for its own rollbacks.
            self.caller(&request, RequiredAccess::Enrolled)?;
        } else if !wait.is_zero() {
            let applied_positions = self.context.raft.watch_applied_position();
            let has_order = || self.context.raft.read(|state| access::has_rollback(&state.authority, &caller.name));
            read::wait_for_order(applied_positions, has_order, wait, self.stopped.clone()).await;
            // Check again, because the caller may have been revoked during the wait.
            self.caller(&request, RequiredAccess::AnyGate)?;
        }
        let answer = read::rollbacks(&self.context, request.get_ref()).await?;
        Ok(Response::new(answer))
    }

    async fn gate_work(&self, request: Request<v1::GateWorkRequest>) -> Result<Response<v1::GateWorkResponse>, Status> {
        self.serving_caller(&request, RequiredAccess::Finishing)?;
        Ok(Response::new(read::gate_work(&self.context, request.get_ref()).await?))
    }

    async fn queue(&self, request: Request<v1::QueueRequest>) -> Result<Response<v1::QueueResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        queue::queue(&self.context, &caller, request.get_ref(), allowed_wait(&request)).await.map(Response::new)
    }

    async fn feature(&self, request: Request<v1::FeatureRequest>) -> Result<Response<v1::FeatureResponse>, Status> {
        let caller = self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = governance::feature(&self.context, caller.role)?;
        Ok(Response::new(answer))
    }

    async fn cluster(&self, request: Request<v1::ClusterRequest>) -> Result<Response<v1::ClusterResponse>, Status> {
        self.caller(&request, RequiredAccess::Enrolled)?;
        let answer = cluster::cluster(&self.context, request.into_inner()).await;
        Ok(Response::new(answer))
    }
}

/// Reads a digest of 32 bytes. `what` names the field in the error.
fn digest(what: &str, bytes: &[u8]) -> Result<Digest, Status> {
    bytes.try_into().map(Digest).map_err(|_| NoAnswer::Invalid.status(format!("{what} is not 32 bytes")))
}
