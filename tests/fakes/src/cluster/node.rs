//! The service of one fake node.

use std::pin::Pin;
use std::sync::MutexGuard;
use std::time::Duration;

use futures::Stream;
use redlatch_base::Role;
use redlatch_base::transport::caller;
use redlatch_journal::IndexKey;
use redlatch_kit::{key, node_key};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::authority_server::Authority;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::records::{EffectState, NodeStatement, ScopeState};
use redlatch_types::*;
use tonic::{Request, Response, Status};

use super::{Cluster, NodeBehaviour, Shared, View};

/// How often a stream that follows the journal looks for a new leaf.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

type Answer<T> = Result<Response<T>, Status>;
type Leaves = Pin<Box<dyn Stream<Item = Result<v1::JournalLeaf, Status>> + Send>>;

#[derive(Clone)]
pub(super) struct Node {
    pub(super) id: u64,
    pub(super) cluster: Cluster,
}

fn digest(bytes: &[u8]) -> Digest {
    Digest(bytes.try_into().expect("a digest has 32 bytes"))
}

fn view(shared: &Shared) -> Result<View, Status> {
    let missing = || Status::unimplemented("this test has supplied no view");
    shared.view.ok_or_else(missing)
}

impl Node {
    fn behaviour(&self, shared: &Shared) -> NodeBehaviour {
        let behaviour = shared.behaviours.get(&self.id).copied();
        behaviour.unwrap_or(NodeBehaviour::Truth)
    }

    /// Locks the cluster. Refuses the request if the nodes are switched off.
    fn lock(&self) -> Result<MutexGuard<'_, Shared>, Status> {
        let shared = Some(self.cluster.lock()).filter(|it| !it.is_down);
        shared.ok_or_else(|| NoAnswer::Unavailable.status("down"))
    }

    /// Never returns on a silent node.
    async fn wait_if_silent(&self) {
        let behaviour = self.behaviour(&self.cluster.lock());
        if behaviour == NodeBehaviour::Nothing {
            std::future::pending::<()>().await;
        }
    }

    fn position(&self, shared: &Shared, leaf: Option<v1::LeafAt>) -> Result<u64, Status> {
        let position = leaf.and_then(|leaf| match leaf.at? {
            v1::leaf_at::At::Position(position) => Some(position),
            v1::leaf_at::At::IndexKey(wanted) => {
                let has_key = |it| IndexKey::of(it).iter().any(|key| key.to_bytes() == wanted);
                Some(shared.world.events.iter().rposition(has_key)? as u64)
            }
        });
        let is_behind = self.behaviour(shared) == NodeBehaviour::Behind;
        let position = position.filter(|it| *it < shared.size() && !is_behind);
        position.ok_or_else(|| NoAnswer::Absent.status("no such leaf"))
    }

    /// The leaf that this node shows at a position.
    fn shown(&self, shared: &Shared, position: u64) -> v1::JournalLeaf {
        let mut hidden = shared.hidden_kinds.iter().filter(|(by, _)| *by == self.id);
        let is_hidden = hidden.any(|(_, kind)| shared.positions(kind).first() == Some(&position));
        let leaf = shared.false_leaves.get(&(self.id, position)).cloned();
        let leaf = leaf.unwrap_or_else(|| shared.leaf(if is_hidden { 0 } else { position }));
        v1::JournalLeaf { position, leaf }
    }

    /// The leaves that this node shows from a position on.
    fn shown_from(&self, shared: &Shared, from: u64) -> Vec<Result<v1::JournalLeaf, Status>> {
        let end = match self.behaviour(shared) {
            NodeBehaviour::Behind => 0,
            _ => shared.size().min(shared.hidden_from.unwrap_or(u64::MAX)),
        };
        (from..end).map(|at| Ok(self.shown(shared, at))).collect()
    }

    fn signed_status(&self, shared: &Shared, request: &v1::StatusRequest) -> Envelope {
        let (authority, governance) = (&shared.world.state.authority, shared.world.governance());
        let intent = request.intent_digest.as_deref().map(digest);
        let latches = shared.world.events.iter().filter_map(|event| match event {
            Event::RedLatched { receipt, .. } => Some(receipt.latch_epoch),
            _ => None,
        });
        let mut status = NodeStatement {
            node_id: NodeId(self.id),
            nonce: digest(&request.nonce),
            intent_digest: intent.map(IntentDigest),
            scope: ScopeState::Free,
            effect: EffectState::NotAsked,
            marker: MarkerNumber(0),
            active_mode: governance.epoch.active_mode,
            autonomy_epoch: governance.epoch.autonomy_epoch,
            constitution_epoch: governance.constitution.constitution_epoch,
            roster_epoch: governance.roster.roster_epoch,
            quorum_key_epoch: governance.epoch.quorum_key_epoch,
            latch_epoch: latches.max().unwrap_or_default(),
            history: governance.history,
            tree_size: if shared.is_shorter { 1 } else { shared.size() },
            tick: authority.clock.tick,
            state_time: authority.clock.state_time,
        };
        if let Some(view) = shared.view {
            status = (view.status)(authority, status);
        }
        let mut scope = shared.world.scope();
        match self.behaviour(shared) {
            NodeBehaviour::Scope(state) if intent.is_some() => status.scope = state,
            NodeBehaviour::NotOutstanding => status.effect = EffectState::NotOutstanding,
            NodeBehaviour::EarlierHistory => (status.history, scope.organism_epoch) = (0, 1),
            _ => {}
        }
        let record_key = key(node_key(u8::try_from(self.id).expect("a small number")));
        Envelope::sign(scope, &record_key, &status)
    }

    /// Applies a command. Returns the reply, and the position and number of its leaves.
    fn apply(&self, shared: &mut Shared, role: Role, command: Vec<u8>) -> (Reply, u64, u64) {
        if let Some(reply) = &shared.fixed_reply {
            return (reply.clone(), 0, 0);
        }
        (shared.before_command)(shared, self.id, role, &command);
        let first = shared.size();
        let reply = shared.world.apply_bytes(vec![command]).remove(0).reply;
        let leaves = shared.size() - first;
        match (&reply, shared.world.events.last()) {
            (Ok(Acceptance::Frozen(intent)), _) if shared.decides && leaves > 0 => {
                shared.world.commit(*intent);
            }
            (Ok(Acceptance::EffectClaimed(_)), Some(Event::EffectClaimed { transaction_id: id, .. })) => {
                shared.claims.push(*id);
            }
            _ => {}
        }
        (reply.into(), first, leaves)
    }
}

#[tonic::async_trait]
impl Authority for Node {
    type JournalStream = Leaves;

    async fn submit(&self, request: Request<v1::SubmitRequest>) -> Answer<v1::SubmitResponse> {
        let role = caller(&request)?.role;
        self.wait_if_silent().await;
        let command = request.into_inner().command;
        let (reply, first_leaf, leaves) = self.apply(&mut *self.lock()?, role, command);
        Ok(Response::new(v1::SubmitResponse {
            reply: reply.to_canonical(),
            term: Some(1),
            index: Some(1),
            first_leaf,
            leaves,
            receipt: None,
        }))
    }

    async fn outcome(&self, _: Request<v1::OutcomeRequest>) -> Answer<v1::OutcomeResponse> {
        self.wait_if_silent().await;
        Ok(Response::new(Default::default()))
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> Answer<v1::StatusResponse> {
        // Clients need a status for their timestamps, so even a silent node answers if the request
        // names no intent.
        if request.get_ref().intent_digest.is_some() {
            self.wait_if_silent().await;
        }
        let mut shared = self.lock()?;
        if caller(&request)?.role == Role::Actuator {
            shared.count_request("status", self.id);
        }
        let status = self.signed_status(&shared, request.get_ref()).to_canonical();
        Ok(Response::new(v1::StatusResponse { status }))
    }

    async fn receipt(&self, request: Request<v1::ReceiptRequest>) -> Answer<v1::ReceiptResponse> {
        let mut shared = self.lock()?;
        let position = self.position(&shared, request.into_inner().leaf)?;
        if shared.withheld.contains(&(self.id, position)) {
            return Err(NoAnswer::NotYet.status("not cosigned yet"));
        }
        let lies = self.behaviour(&shared) == NodeBehaviour::WrongReceipts;
        let receipt = shared.receipt(if lies { 0 } else { position }).to_string();
        Ok(Response::new(v1::ReceiptResponse { receipt }))
    }

    async fn leaf(&self, request: Request<v1::LeafRequest>) -> Answer<v1::JournalLeaf> {
        let mut shared = self.lock()?;
        shared.count_request("leaf", self.id);
        let position = self.position(&shared, request.into_inner().leaf)?;
        Ok(Response::new(self.shown(&shared, position)))
    }

    async fn journal(&self, request: Request<v1::JournalRequest>) -> Answer<Leaves> {
        let v1::JournalRequest { from, follow } = request.into_inner();
        let mut shared = self.lock()?;
        if self.behaviour(&shared) == NodeBehaviour::NoStream {
            return Err(NoAnswer::Denied.status("no one may follow the journal"));
        }
        if self.behaviour(&shared) == NodeBehaviour::EndlessLeaves {
            let end = shared.size();
            let leaves = futures::stream::unfold((shared.leaf(0), from), move |(leaf, position)| async move {
                if position > end {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                Some((Ok(v1::JournalLeaf { position, leaf: leaf.clone() }), (leaf, position + 1)))
            });
            return Ok(Response::new(Box::pin(leaves)));
        }
        if from >= shared.size() && !follow {
            shared.count_request("read out", self.id);
        }
        if !follow {
            let leaves = futures::stream::iter(self.shown_from(&shared, from));
            return Ok(Response::new(Box::pin(leaves)));
        }
        let leaves = futures::stream::unfold((self.clone(), from), |(node, at)| async move {
            loop {
                let leaves = node.shown_from(&node.cluster.lock(), at);
                if let Some(leaf) = leaves.into_iter().next() {
                    return Some((leaf, (node, at + 1)));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        Ok(Response::new(Box::pin(leaves)))
    }

    async fn resource(&self, request: Request<v1::ResourceRequest>) -> Answer<v1::ResourceResponse> {
        let id = ResourceId(digest(&request.get_ref().resource_id));
        let shared = self.lock()?;
        let resource = shared.world.state.authority.resources.get(&id);
        let resource = resource.map(|resource| v1::ResourceResponse {
            head: resource.head.clone().map(|it| it.0),
            store_version: resource.store_version,
            reserved_by: resource.reserved_by.map(|it| it.0.0.to_vec()),
            ..v1::ResourceResponse::default()
        });
        Ok(Response::new(resource.unwrap_or_default()))
    }

    async fn progress(&self, _: Request<v1::ProgressRequest>) -> Answer<v1::ProgressResponse> {
        Ok(Response::new(self.lock()?.progress.clone()))
    }

    async fn governance(&self, _: Request<v1::GovernanceRequest>) -> Answer<v1::GovernanceResponse> {
        let shared = self.lock()?;
        let in_force = (view(&shared)?.in_force)(&shared.world.state.authority);
        let mut in_force = in_force.expect("the genesis is applied");
        match shared.subjects_of.get(&self.id) {
            None => {}
            Some(None) => return Err(NoAnswer::Unavailable.status("no leader")),
            Some(Some(shown)) => {
                in_force.subjects = shown.iter().map(Canonical::to_canonical).collect();
            }
        }
        Ok(Response::new(in_force))
    }

    async fn rosters(&self, request: Request<v1::RostersRequest>) -> Answer<v1::RostersResponse> {
        self.wait_if_silent().await;
        let known_links = usize::try_from(request.get_ref().after - 1).expect("a small number");
        let shared = self.lock()?;
        let links = shared.links_of.get(&self.id).unwrap_or(&shared.links);
        let links = links.iter().skip(known_links).map(ToString::to_string);
        let links = links.collect();
        Ok(Response::new(v1::RostersResponse { links }))
    }

    async fn rollbacks(&self, request: Request<v1::RollbacksRequest>) -> Answer<v1::RollbacksResponse> {
        self.wait_if_silent().await;
        let shared = self.lock()?;
        let executor = request.get_ref().executor.parse().expect("a name");
        let open = (view(&shared)?.rollbacks)(&shared.world.state.authority, &executor);
        let reported = shared.reported_rollbacks.get(&self.id).cloned();
        let rollbacks = reported.unwrap_or(open);
        Ok(Response::new(v1::RollbacksResponse { rollbacks }))
    }

    async fn support(&self, _: Request<v1::SupportRequest>) -> Answer<v1::SupportResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn intents(&self, _: Request<v1::IntentsRequest>) -> Answer<v1::IntentsResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn missions(&self, _: Request<v1::MissionsRequest>) -> Answer<v1::MissionsResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn checks(&self, _: Request<v1::ChecksRequest>) -> Answer<v1::ChecksResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn work(&self, _: Request<v1::WorkRequest>) -> Answer<v1::WorkResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn crew(&self, _: Request<v1::CrewRequest>) -> Answer<v1::CrewResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn evidence(&self, _: Request<v1::EvidenceRequest>) -> Answer<v1::EvidenceResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn presence(&self, _: Request<v1::PresenceRequest>) -> Answer<v1::PresenceResponse> {
        Err(Status::unimplemented("no test needs this answer"))
    }

    async fn gate_work(&self, asked: Request<v1::GateWorkRequest>) -> Answer<v1::GateWorkResponse> {
        let shared = self.cluster.lock();
        let Some(work) = shared.gate_work else {
            return Ok(Response::new(Default::default()));
        };
        let (authority, asked) = (&shared.world.state.authority, asked.get_ref());
        let repository = asked.repository.parse().expect("a name");
        Ok(Response::new(work(authority, &repository, asked)))
    }

    async fn queue(&self, _: Request<v1::QueueRequest>) -> Answer<v1::QueueResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn feature(&self, _: Request<v1::FeatureRequest>) -> Answer<v1::FeatureResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn cluster(&self, _: Request<v1::ClusterRequest>) -> Answer<v1::ClusterResponse> {
        Ok(Response::new(Default::default()))
    }
}
