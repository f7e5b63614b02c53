//! Quarantine: the stand-in that runs in place of a node whose data is damaged, altered or rolled back.
//!
//! The node records such a fault in its quarantine file, and restarts.
//!
//! ```text
//!   fault ─▶ quarantine file ─▶ new process ─▶ copy of the store ─▶ every call: unavailable, with the reason
//!                                                                      │ an operator ends it
//!              learner ◀─ Rejoin ◀─ new process ◀─ the store counts as lost
//! ```
//!
//! A [`Quarantine`] has no store, no signing key and no listener for peers. So it cannot vote, acknowledge or sign.
//! Entering and leaving the quarantine each start a new process, so that no task or thread of the previous state
//! survives.

#[cfg(not(madsim))]
mod folder;
#[cfg(not(madsim))]
pub(crate) mod host;

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::stream::BoxStream;
use redlatch_base::Role;
use redlatch_base::transport::{self, Credentials, Limits, Listener, Routes};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::authority_server::{Authority, AuthorityServer};
use redlatch_proto::v1::quarantine_server::{self, QuarantineServer};
use redlatch_raft::alarm::FatalCause;
use redlatch_raft::node::StartError;
use redlatch_service::diagnostics::{Diagnostics, GaugeName};
use redlatch_service::running::RunningService;
use redlatch_store::StorageFault;
use tokio::sync::Notify;
use tonic::{Request, Response, Status};

use crate::ingress::CLIENT_LISTENER_ROLES;
use crate::start::StartFailure;

/// Always 1. Labels: `cause`.
const QUARANTINED: GaugeName = GaugeName::new("redlatch_node_is_quarantined");

/// What is wrong with a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataFaultKind {
    /// The store is in an older state than a peer remembers of this node.
    RolledBack,
    /// The write-ahead log is readable only up to a damaged record.
    DamagedLog,
    /// A checksum is wrong, or records contradict each other.
    Damaged,
}

impl DataFaultKind {
    /// The name in the quarantine file and in the metric.
    pub const fn word(self) -> &'static str {
        match self {
            DataFaultKind::RolledBack => "rolled_back",
            DataFaultKind::DamagedLog => "damaged_log",
            DataFaultKind::Damaged => "damaged",
        }
    }

    /// Whether the node rejoins with the data that its store still has, rather than with an empty store.
    ///
    /// The data is kept where possible, because after a recovery an empty store would lack the new history.
    pub fn keeps_store(self) -> bool {
        self != DataFaultKind::Damaged
    }
}

/// Why a node is in quarantine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataFault {
    /// The kind of fault.
    pub cause: DataFaultKind,
    /// The details, for people.
    pub reason: String,
}

impl DataFault {
    /// Returns the fault if the failure shows that the data is damaged or rolled back. `None` for other failures,
    /// such as a full disk or a failed write, after which a restart is safe.
    pub fn of(failure: &StartFailure) -> Option<DataFault> {
        let (cause, reason) = match failure {
            StartFailure::Raft(error @ StartError::RolledBack { .. }) => (DataFaultKind::RolledBack, error.to_string()),
            StartFailure::Fatal(cause @ FatalCause::RolledBack(_)) => (DataFaultKind::RolledBack, cause.to_string()),
            StartFailure::Raft(StartError::Storage(fault)) | StartFailure::Fatal(FatalCause::Storage(fault))
                if matches!(fault.first(), StorageFault::Corrupt { .. }) =>
            {
                (
                    if fault.is_damaged_log() { DataFaultKind::DamagedLog } else { DataFaultKind::Damaged },
                    fault.first().to_string(),
                )
            }
            _ => return None,
        };
        Some(DataFault { cause, reason })
    }
}

/// A node in quarantine.
#[derive(Debug)]
pub struct Quarantine {
    running: RunningService,
    ended: Arc<Notify>,
}

impl Quarantine {
    /// Shows the fault in log and diagnostics, and to every caller of the client listener at `address`.
    ///
    /// # Errors
    /// [`StartFailure::Transport`] if the address cannot be used.
    pub async fn start(
        data_fault: &DataFault,
        address: SocketAddr,
        credentials: &Credentials,
        diagnostics: &Diagnostics,
    ) -> Result<Quarantine, StartFailure> {
        let listener = Listener::bind(address, credentials, &CLIENT_LISTENER_ROLES, Limits::default()).await?;
        let name = credentials.identity().name.clone();
        let text = format!("{name} is quarantined: {}", data_fault.reason);
        tracing::error!("{text}. Check the disk, then run: redlatch node rejoin {name}");
        let help = "1 while the node is in quarantine";
        diagnostics.metrics.gauge(QUARANTINED, help, &[("cause", data_fault.cause.word())]).set(1);
        diagnostics.readiness.condition("quarantine", &text);
        let ended = Arc::new(Notify::new());
        let routes = Routes::new()
            .service(AuthorityServer::new(ClosedAuthority(text)))
            .service(QuarantineServer::new(QuarantineService(Arc::clone(&ended))));
        let mut running = RunningService::default();
        running.serve(listener.on_red_line(), routes);
        Ok(Quarantine { running, ended })
    }

    /// Runs until `stop` resolves, or until an operator ends the quarantine. Returns `true` in the second case.
    ///
    /// # Errors
    /// [`StartFailure::Transport`] if the server ends by itself.
    pub async fn run(self, stop: impl Future<Output = ()> + Send) -> Result<bool, StartFailure> {
        let Quarantine { running, ended } = self;
        let mut may_rejoin = false;
        let end = async {
            tokio::select! {
                biased;
                () = stop => {}
                () = ended.notified() => may_rejoin = true,
            }
        };
        running.run(std::future::pending::<FatalCause>(), end).await?;
        Ok(may_rejoin)
    }
}

struct QuarantineService(Arc<Notify>);

#[tonic::async_trait]
impl quarantine_server::Quarantine for QuarantineService {
    async fn end(
        &self,
        request: Request<v1::EndQuarantineRequest>,
    ) -> Result<Response<v1::EndQuarantineResponse>, Status> {
        let caller = transport::caller(&request)?;
        if caller.role != Role::Operator {
            tracing::warn!(%caller, "refused to end the quarantine");
            return Err(NoAnswer::Denied.status("only an operator ends a quarantine"));
        }
        tracing::warn!(%caller, "an operator ends the quarantine");
        self.0.notify_one();
        Ok(Response::new(v1::EndQuarantineResponse {}))
    }
}

/// Replaces the node's API, and refuses every call with this text. The service cannot simply be left out, because
/// callers would then not learn of the quarantine.
struct ClosedAuthority(String);

macro_rules! unavailable {
    ($($call:ident($request:ident) -> $response:ty;)*) => {
        #[tonic::async_trait]
        impl Authority for ClosedAuthority {
            type JournalStream = BoxStream<'static, Result<v1::JournalLeaf, Status>>;

            $(async fn $call(&self, _: Request<v1::$request>) -> Result<Response<$response>, Status> {
                Err(NoAnswer::quarantined(&self.0))
            })*
        }
    };
}

unavailable! {
    submit(SubmitRequest) -> v1::SubmitResponse;
    outcome(OutcomeRequest) -> v1::OutcomeResponse;
    status(StatusRequest) -> v1::StatusResponse;
    receipt(ReceiptRequest) -> v1::ReceiptResponse;
    leaf(LeafRequest) -> v1::JournalLeaf;
    journal(JournalRequest) -> Self::JournalStream;
    resource(ResourceRequest) -> v1::ResourceResponse;
    progress(ProgressRequest) -> v1::ProgressResponse;
    intents(IntentsRequest) -> v1::IntentsResponse;
    missions(MissionsRequest) -> v1::MissionsResponse;
    checks(ChecksRequest) -> v1::ChecksResponse;
    evidence(EvidenceRequest) -> v1::EvidenceResponse;
    work(WorkRequest) -> v1::WorkResponse;
    crew(CrewRequest) -> v1::CrewResponse;
    presence(PresenceRequest) -> v1::PresenceResponse;
    gate_work(GateWorkRequest) -> v1::GateWorkResponse;
    queue(QueueRequest) -> v1::QueueResponse;
    support(SupportRequest) -> v1::SupportResponse;
    governance(GovernanceRequest) -> v1::GovernanceResponse;
    rosters(RostersRequest) -> v1::RostersResponse;
    rollbacks(RollbacksRequest) -> v1::RollbacksResponse;
    feature(FeatureRequest) -> v1::FeatureResponse;
    cluster(ClusterRequest) -> v1::ClusterResponse;
}

#[cfg(test)]
mod tests {
    use redlatch_raft::peers::{PeerRow, StoredVote};
    use redlatch_types::NodeId;

    use super::*;

    #[test]
    fn only_bad_data_leads_to_quarantine_at_the_start_and_later() {
        let cause = |failure: StartFailure| DataFault::of(&failure).map(|it| it.cause);
        let damaged = StorageFault::Corrupt { what: "journal".into(), detail: "another leaf".into() };
        for (fault, expected) in [
            (StorageFault::Stopped { first: Box::new(damaged.clone()) }, Some(DataFaultKind::Damaged)),
            (damaged, Some(DataFaultKind::Damaged)),
            (StorageFault::damaged_log("checksum"), Some(DataFaultKind::DamagedLog)),
            (StorageFault::Full { detail: String::new() }, None),
            (StorageFault::Io { during: "syncing", detail: String::new() }, None),
            (StorageFault::NewerFormat { needed: 9, readable: 2 }, None),
        ] {
            assert_eq!(cause(StartError::Storage(fault.clone()).into()), expected, "{fault}");
            assert_eq!(cause(StartFailure::Fatal(FatalCause::Storage(fault))), expected);
        }
        let vote = StoredVote { term: 2, node: None, committed: false };
        let row = PeerRow { node: 1, incarnation: 2, vote, log: None };
        assert_eq!(cause(StartError::RolledBack { peer: NodeId(2), row }.into()), Some(DataFaultKind::RolledBack));
        assert_eq!(cause(StartFailure::Fatal(FatalCause::RolledBack(row))), Some(DataFaultKind::RolledBack));
        assert_eq!(cause(StartFailure::Fatal(FatalCause::HistoryReplaced(1))), None);
    }
}
