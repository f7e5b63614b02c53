//! The client of the cluster: finds the leader, retries only where that is safe, and says what a failure means for the
//! command.
//!
//! ```text
//!   submit ──▶ node ──▶ reply: accepted or refused                          Ok(SubmitOutcome)
//!     ▲         ├─ not_leader, unavailable, limit: nothing happened ──▶ next node, until the deadline
//!     │         ├─ a certificate is not accepted: nothing happened ──▶ next node, each node once
//!     │         ├─ silence: the same bytes to the next node as well, the first reply counts
//!     └─────────└─ indeterminate, or cut off: ask by key, then the same bytes again ───────┘
//! ```
//!
//! A node that hangs delays a call only for a moment, because the next node is asked as well ([`attempts`]). The next
//! call begins with the node that answered last.
//!
//! It is safe to send the same bytes again, because the journal answers a repeated command with its first outcome. The
//! caller says in [`Retry`] whether to do so. At the deadline, the error says whether nothing happened
//! ([`CallError::Unavailable`]) or the outcome is unknown ([`CallError::Indeterminate`]).
//!
//! This module checks signed statuses against the node's key and the request's nonce. It returns receipts and leaves
//! unchecked. An unproven answer is only the claim of one node.

mod attempts;
mod call;
mod checks;
mod intents;
mod missions;
mod presence;
mod quarantine;
mod rejections;
pub mod rosters;
mod subjects;
mod submit;
mod waiting;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::transport::{Dialer, Link, ListenerKind, NotTrusted, TransportError};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_types::event::{Acceptance, Reply};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::records::{NodeStatement, RollbackOrder, Roster};
use redlatch_types::{
    Canonical, Digest, Envelope, EventId, IntentDigest, OrganismId, PublicKey, Refusal, ResourceId, Signed, SubjectId,
};
use tonic::{Request, Response, Status};

use attempts::CallAttempts;
use call::{AttemptOutcome, EndedAttempt, call};
pub(crate) use waiting::EndWatch;
pub use waiting::{allowed_rollback_wait, allowed_wait};

/// A generated client of one node.
type Client = redlatch_base::client_type!(v1::authority_client::AuthorityClient);

/// Timeout of one attempt on one node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// If a node is asked to wait for a receipt, the attempt's timeout is longer than that wait by this much.
const RECEIPT_GRACE: Duration = Duration::from_secs(2);

/// The reason if the deadline passes before any node answers.
const NO_ANSWER_IN_TIME: &str = "no answer in time";

/// One node as its clients know it.
#[derive(Clone, Debug)]
pub struct ClusterMember {
    /// The name in its certificate.
    pub name: String,
    /// `host:port` of its client listener.
    pub address: String,
    /// The key with which it signs statuses.
    pub record_key: PublicKey,
}

/// An effect that must be undone, as one node shows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OpenRollback {
    /// The order.
    pub order: RollbackOrder,
    /// The executor's last answer; empty before the first.
    pub answer: String,
}

/// Whether a command may be sent again if its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Yes, but first ask for the outcome that the journal remembers under this key.
    ByKey {
        /// The sender of the command.
        subject: SubjectId,
        /// Its event id.
        event: EventId,
    },
    /// Yes: the journal answers a repeat with the first outcome.
    SameAnswer,
    /// No: the caller must read the state first.
    Never,
}

/// The Raft entry of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandEntry {
    /// Its term.
    pub term: u64,
    /// Its index.
    pub index: u64,
}

/// The outcome of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubmitOutcome {
    /// The journal's reply.
    pub reply: Reply,
    /// Its Raft entry, if this reply came with one.
    pub entry: Option<CommandEntry>,
    /// Positions of its leaves.
    pub leaves: Range<u64>,
    /// The receipt of its last leaf, if one was requested and came in time.
    pub receipt: Option<String>,
}

impl SubmitOutcome {
    /// Returns what the command led to, or why nothing happened.
    pub fn accepted(self) -> Result<Acceptance, Refusal> {
        self.reply.into()
    }
}

/// Why the journal has not answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// Nothing happened: no node could answer before the deadline.
    #[error("no node could answer: {0}")]
    Unavailable(String),
    /// Nothing happened: the cluster is at a limit.
    #[error("the cluster is at its limit: {0}")]
    Limit(String),
    /// The outcome is unknown.
    #[error("outcome unknown: {0}")]
    Indeterminate(String),
    /// Nothing happened: the caller is not authorised.
    #[error("not authorised: {0}")]
    Denied(String),
    /// Nothing happened: this process and the reachable nodes reject each other's certificates.
    #[error(transparent)]
    NotTrusted(#[from] NotTrusted),
    /// Nothing happened: the request is malformed.
    #[error("malformed request: {0}")]
    Invalid(String),
    /// The requested data did not become available before the deadline.
    #[error("not yet: {0}")]
    NotYet(String),
    /// The journal does not have the requested data.
    #[error("not in the journal: {0}")]
    Absent(String),
    /// A node gave an invalid answer.
    #[error("node {node} gave an invalid answer: {what}")]
    Misbehaved {
        /// The node.
        node: String,
        /// What is wrong with the answer.
        what: String,
    },
}

impl ProcessError for CallError {
    fn code(&self) -> ExitCode {
        match self {
            CallError::Unavailable(_) | CallError::Limit(_) | CallError::NotYet(_) => ExitCode::Unavailable,
            CallError::Indeterminate(_) => ExitCode::Indeterminate,
            CallError::Denied(_) | CallError::NotTrusted(_) => ExitCode::Refused,
            CallError::Invalid(_) | CallError::Absent(_) | CallError::Misbehaved { .. } => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            CallError::Unavailable(_) => "check that a majority of the nodes runs: redlatch status",
            CallError::Limit(_) => "nothing happened; try again with fewer calls at once",
            CallError::Indeterminate(_) => {
                "repeat with the same event id: the journal then answers with the first outcome"
            }
            CallError::Denied(_) => "use a certificate of this organism whose role may do this",
            CallError::NotTrusted(reason) => return reason.hint(),
            CallError::NotYet(_) => "nodes and verifiers must cosign first; ask again, or see redlatch status",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

/// A node and its gRPC client.
struct MemberClient {
    member: ClusterMember,
    client: Client,
    quarantine: quarantine::QuarantineClient,
}

struct PeerAnswer<'a, T> {
    peer: &'a MemberClient,
    answer: T,
}

/// A client of all nodes. Clones share the connections and the preferred node.
#[derive(Clone)]
pub struct Nodes(Arc<NodesState>);

struct NodesState {
    organism: OrganismId,
    peers: Arc<[MemberClient]>,
    /// Index of the node that answered last. It is asked first.
    preferred: AtomicUsize,
}

impl Nodes {
    /// Creates a link to every member. Does not connect yet.
    ///
    /// # Errors
    /// [`TransportError::NotAnAddress`] for an address or name that cannot be dialled.
    pub fn new(dialer: &Dialer, members: &[ClusterMember]) -> Result<Nodes, TransportError> {
        let organism = dialer.identity().organism;
        let peer = |member: &ClusterMember| -> Result<MemberClient, TransportError> {
            let refuse = |_| TransportError::NotAnAddress(member.name.clone());
            let identity = PeerIdentity::new(organism, Role::Node, member.name.as_str());
            let link = dialer.channel(&member.address, &identity.map_err(refuse)?)?;
            Ok(MemberClient { member: member.clone(), client: client(&link), quarantine: quarantine::client(&link) })
        };
        let peers: Arc<[MemberClient]> = members.iter().map(peer).collect::<Result<_, _>>()?;
        if peers.is_empty() {
            return Err(TransportError::NotAnAddress("no node".to_owned()));
        }
        Ok(Nodes(Arc::new(NodesState { organism, peers, preferred: AtomicUsize::new(0) })))
    }

    /// Creates a link to every node of a proven roster that has a configured or an admitted address. If no node has an
    /// address, all nodes of that roster have left. The client then uses the nodes of the latest known roster.
    pub fn of_roster(
        dialer: &Dialer,
        roster: &Roster,
        configured: &BTreeMap<String, String>,
    ) -> Result<Nodes, TransportError> {
        let directory = dialer.directory();
        directory.learn_roster(roster);
        let addresses = directory.addresses(ListenerKind::Node, configured);
        let mut found = members(roster, &addresses);
        if found.is_empty()
            && let Some(latest) = directory.roster()
        {
            found = members(&latest, &addresses);
        }
        Nodes::new(dialer, &found)
    }

    /// The members, in the order they were given.
    pub fn members(&self) -> impl Iterator<Item = &ClusterMember> {
        self.0.peers.iter().map(|peer| &peer.member)
    }

    /// Returns the outcome of the command with this idempotency key. `None` if the journal has no outcome for it.
    pub async fn outcome(
        &self,
        subject: &SubjectId,
        event: &EventId,
        deadline: Duration,
    ) -> Result<Option<Reply>, CallError> {
        let request = v1::OutcomeRequest { subject: subject.to_string(), event_id: event.0.0.to_vec() };
        let ask = async |client: &mut Client, request| client.outcome(request).await;
        let PeerAnswer { peer, answer } = self.ask(request, deadline, ask).await?;
        answer.reply.map(|reply| Reply::from_canonical(&reply)).transpose().map_err(|fault| misbehaved(peer, &fault))
    }

    /// Returns a fresh signed status of one node. Checks its key and its nonce.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::Invalid`] if no member has this name.
    pub async fn status(
        &self,
        node: &str,
        nonce: Digest,
        intent: Option<IntentDigest>,
        deadline: Duration,
    ) -> Result<Signed<NodeStatement>, CallError> {
        let peer = self.peer(node)?;
        let request =
            v1::StatusRequest { nonce: nonce.0.to_vec(), intent_digest: intent.map(|digest| digest.0.0.to_vec()) };
        let mut client = peer.client.clone();
        let outcome = call(deadline, request, async |request| client.status(request).await).await;
        let answer = outcome.into_answer()?;
        self.checked_status(peer, &answer.status, nonce, intent)
    }

    /// Returns a fresh signed status of any node. Clients date their records by its state time, which is the journal's
    /// clock, and not by their own clock.
    pub async fn fetch_any_status(
        &self,
        nonce: Digest,
        deadline: Duration,
    ) -> Result<Signed<NodeStatement>, CallError> {
        self.fetch_status_since(0, nonce, deadline).await
    }

    /// Like [`Nodes::fetch_any_status`], but accepts only a status of `history` or of a later history. A node in an
    /// earlier history has missed a recovery, so the next node is asked.
    pub async fn fetch_status_since(
        &self,
        history: u64,
        nonce: Digest,
        deadline: Duration,
    ) -> Result<Signed<NodeStatement>, CallError> {
        self.fetch_status_about(None, history, nonce, deadline).await
    }

    /// Like [`Nodes::fetch_status_since`]. With an `intent`, the status also describes that intent's scope and effect.
    pub async fn fetch_status_about(
        &self,
        intent: Option<IntentDigest>,
        history: u64,
        nonce: Digest,
        deadline: Duration,
    ) -> Result<Signed<NodeStatement>, CallError> {
        let request =
            v1::StatusRequest { nonce: nonce.0.to_vec(), intent_digest: intent.map(|digest| digest.0.0.to_vec()) };
        let ask = async |client: &mut Client, request_with_history: Request<(v1::StatusRequest, u64)>| {
            let (metadata, extensions, (request, history)) = request_with_history.into_parts();
            let request = Request::from_parts(metadata, extensions, request);
            refuse_earlier(history, client.status(request).await?)
        };
        let PeerAnswer { peer, answer } = self.ask((request, history), deadline, ask).await?;
        self.checked_status(peer, &answer.status, nonce, intent)
    }

    /// Decodes a status. Checks that `peer` has signed it, for this organism, this nonce and this intent.
    fn checked_status(
        &self,
        peer: &MemberClient,
        bytes: &[u8],
        nonce: Digest,
        intent: Option<IntentDigest>,
    ) -> Result<Signed<NodeStatement>, CallError> {
        let envelope = Envelope::from_canonical(bytes).map_err(|fault| misbehaved(peer, &fault))?;
        let status = envelope.open::<NodeStatement>().map_err(|fault| misbehaved(peer, &fault))?;
        let answers_request = *status.key() == peer.member.record_key
            && status.scope().organism_id == self.0.organism
            && status.record().nonce == nonce
            && status.record().intent_digest == intent;
        if answers_request {
            Ok(status)
        } else {
            Err(misbehaved(peer, &"the status is of another node, organism or request"))
        }
    }

    /// Returns the receipt of a leaf as text. Waits until a tree head that includes the leaf has the cosignatures that
    /// this kind of leaf needs: see [`redlatch_types::proven::required_signers`].
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::NotYet`] if that takes longer than `deadline`.
    pub async fn receipt(&self, leaf: v1::leaf_at::At, deadline: Duration) -> Result<String, CallError> {
        self.receipt_for(leaf, RequiredSigners::Quorum, deadline).await
    }

    /// Like [`Nodes::receipt`]. With [`RequiredSigners::Nodes`] a majority of nodes is enough for every leaf.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::NotYet`] if that takes longer than `deadline`.
    pub async fn receipt_for(
        &self,
        leaf: v1::leaf_at::At,
        required_signers: RequiredSigners,
        deadline: Duration,
    ) -> Result<String, CallError> {
        let request = v1::ReceiptRequest {
            leaf: Some(v1::LeafAt { at: Some(leaf) }),
            wait_ms: millis(deadline),
            nodes_suffice: required_signers == RequiredSigners::Nodes,
        };
        let ask = async |client: &mut Client, request| client.receipt(request).await;
        let timeout = deadline.saturating_add(RECEIPT_GRACE);
        Ok(self.ask_with_timeout(request, timeout, timeout, Duration::ZERO, ask).await?.answer.receipt)
    }

    /// Returns the position and the bytes of one leaf, unproven.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::Absent`] if the journal did not have the leaf when the call began.
    pub async fn leaf(&self, leaf: v1::leaf_at::At, deadline: Duration) -> Result<(u64, Vec<u8>), CallError> {
        let request = v1::LeafRequest { leaf: Some(v1::LeafAt { at: Some(leaf) }) };
        let ask = async |client: &mut Client, request| client.leaf(request).await;
        let answer = self.ask(request, deadline, ask).await?.answer;
        Ok((answer.position, answer.leaf))
    }

    /// Returns the head of a resource, unproven.
    pub async fn resource(&self, resource: ResourceId, deadline: Duration) -> Result<v1::ResourceResponse, CallError> {
        let request = v1::ResourceRequest { resource_id: resource.0.0.to_vec(), call: Vec::new() };
        let ask = async |client: &mut Client, request| client.resource(request).await;
        Ok(self.ask(request, deadline, ask).await?.answer)
    }

    /// Returns the state of the decision on an intent, with the answers so far, unproven. Before the decision, only the
    /// leader knows the answers.
    pub async fn progress(&self, intent: IntentDigest, deadline: Duration) -> Result<v1::ProgressResponse, CallError> {
        let request = v1::ProgressRequest { intent_digest: intent.0.0.to_vec() };
        let ask = async |client: &mut Client, request| client.progress(request).await;
        Ok(self.ask(request, deadline, ask).await?.answer)
    }

    /// Sends the leader a person's answer, or receipts that a decision needs. A repeat is safe.
    ///
    /// # Errors
    /// [`CallError`]. If the leader does not count the support, it says so in the response. That is not an error.
    pub async fn support(
        &self,
        support: v1::support_request::Support,
        deadline: Duration,
    ) -> Result<v1::SupportResponse, CallError> {
        let request = v1::SupportRequest { support: Some(support) };
        let ask = async |client: &mut Client, request| client.support(request).await;
        Ok(self.ask(request, deadline, ask).await?.answer)
    }

    /// Returns the rules and parties in force, unproven.
    pub async fn governance(&self, deadline: Duration) -> Result<v1::GovernanceResponse, CallError> {
        let ask = async |client: &mut Client, request| client.governance(request).await;
        let request = v1::GovernanceRequest {};
        Ok(self.ask(request, deadline, ask).await?.answer)
    }

    /// Returns `executor`'s effects that must be undone, unproven. The node first catches up with the leader.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::Misbehaved`] for bytes that are not an order.
    pub async fn rollbacks(
        &self,
        node: &str,
        executor: &SubjectId,
        deadline: Duration,
    ) -> Result<Vec<OpenRollback>, CallError> {
        self.wait_for_rollbacks(node, executor, Duration::ZERO, deadline).await
    }

    /// Like [`Nodes::rollbacks`]. If no order is open, the node may first wait up to `wait` for its next entry.
    pub async fn wait_for_rollbacks(
        &self,
        node: &str,
        executor: &SubjectId,
        wait: Duration,
        deadline: Duration,
    ) -> Result<Vec<OpenRollback>, CallError> {
        let peer = self.peer(node)?;
        let mut client = peer.client.clone();
        let request = v1::RollbacksRequest { executor: executor.to_string() };
        let outcome = call(deadline.saturating_add(wait), (request, wait), async |waiting_request| {
            client.rollbacks(waiting::with_wait(waiting_request)).await
        })
        .await;
        let open = outcome.into_answer()?.rollbacks.into_iter().map(|rollback| {
            let order = RollbackOrder::from_canonical(&rollback.order)?;
            let answer = rollback.answer;
            Ok(OpenRollback { order, answer })
        });
        let open: Result<_, redlatch_types::NotCanonical> = open.collect();
        open.map_err(|fault| misbehaved(peer, &fault))
    }

    /// Returns one node's signed statement about the feature level of its build.
    pub async fn feature(&self, node: &str, deadline: Duration) -> Result<Envelope, CallError> {
        let peer = self.peer(node)?;
        let mut client = peer.client.clone();
        let request = v1::FeatureRequest {};
        let outcome = call(deadline, request, async |request| client.feature(request).await).await;
        let answer = outcome.into_answer()?;
        Envelope::from_canonical(&answer.support).map_err(|fault| misbehaved(peer, &fault))
    }

    /// Returns what one node reports about itself.
    pub async fn cluster(&self, node: &str, deadline: Duration) -> Result<v1::ClusterResponse, CallError> {
        self.cluster_with(node, v1::ClusterRequest::default(), deadline).await
    }

    /// Like [`Nodes::cluster`], with the options in `request`.
    pub async fn cluster_with(
        &self,
        node: &str,
        request: v1::ClusterRequest,
        deadline: Duration,
    ) -> Result<v1::ClusterResponse, CallError> {
        self.cluster_or_quarantined(node, request, deadline).await.0
    }

    /// Streams leaves from a position on, from any node. With `follow` the stream does not end by itself.
    pub async fn journal(
        &self,
        from: u64,
        follow: bool,
        deadline: Duration,
    ) -> Result<tonic::Streaming<v1::JournalLeaf>, CallError> {
        let request = v1::JournalRequest { from, follow };
        let ask = async |client: &mut Client, request: tonic::Request<v1::JournalRequest>| {
            // A deadline in the request would also end the stream.
            client.journal(request.into_inner()).await
        };
        Ok(self.ask(request, deadline, ask).await?.answer)
    }

    /// Streams the leaves from a position up to the node's last one.
    pub async fn existing_leaves(
        &self,
        from: u64,
        deadline: Duration,
    ) -> Result<tonic::Streaming<v1::JournalLeaf>, CallError> {
        let follow = false;
        self.journal(from, follow, deadline).await
    }

    /// Asks nodes until one answers. Only for requests that change nothing.
    async fn ask<Q: Clone, T>(
        &self,
        message: Q,
        deadline: Duration,
        ask: impl AsyncFn(&mut Client, Request<Q>) -> Result<Response<T>, Status>,
    ) -> Result<PeerAnswer<'_, T>, CallError> {
        self.ask_with_timeout(message, deadline, ATTEMPT_TIMEOUT, Duration::ZERO, ask).await
    }

    /// Like [`Nodes::ask`], with its own timeout for each attempt. The first node may delay its answer by `first_wait`.
    async fn ask_with_timeout<Q: Clone, T>(
        &self,
        message: Q,
        deadline: Duration,
        attempt_timeout: Duration,
        first_wait: Duration,
        ask: impl AsyncFn(&mut Client, Request<Q>) -> Result<Response<T>, Status>,
    ) -> Result<PeerAnswer<'_, T>, CallError> {
        let start = |node_index| self.attempt(node_index, message.clone(), attempt_timeout, &ask);
        let mut attempts = self.attempts(deadline).with_first_wait(first_wait);
        let mut failure = CallError::Unavailable(NO_ANSWER_IN_TIME.to_owned());
        let mut lacks_call = vec![false; self.0.peers.len()];
        while let Some(EndedAttempt { node_index, outcome }) = attempts.next(start).await {
            let leader = outcome.leader().and_then(|name| self.index(name));
            lacks_call[node_index] = matches!(outcome, AttemptOutcome::UnknownCall(_));
            match outcome.into_answer() {
                Ok(answer) => {
                    self.prefer(node_index);
                    return Ok(PeerAnswer { peer: &self.0.peers[node_index], answer });
                }
                // Every node runs an earlier build that lacks this call, so a retry cannot help.
                Err(unknown) if lacks_call.iter().all(|lacks| *lacks) => return Err(unknown),
                Err(unreached @ (CallError::Unavailable(_) | CallError::NotTrusted(_))) => {
                    // An earlier answer "the data is missing" tells the caller more, so keep that error.
                    if !is_missing(&failure) {
                        failure = unreached;
                    }
                }
                // This node may be behind. A slower node that is still being asked may have the data.
                Err(missing) if is_missing(&missing) && attempts.has_pending() => {
                    self.prefer(node_index);
                    failure = missing;
                    attempts.shorten_deadline();
                }
                Err(other) => return Err(other),
            }
            if let Some(reason) = attempts.not_trusted() {
                return Err(reason.into());
            }
            attempts.failed(node_index, leader);
        }
        Err(timeout_error(&attempts, failure))
    }

    fn attempts<T, F: Future<Output = EndedAttempt<T>>>(&self, deadline: Duration) -> CallAttempts<F> {
        CallAttempts::new(self.0.peers.len(), self.preferred(), deadline)
    }

    /// Asks the node with this index.
    async fn attempt<Q, T>(
        &self,
        node_index: usize,
        message: Q,
        timeout: Duration,
        ask: &impl AsyncFn(&mut Client, Request<Q>) -> Result<Response<T>, Status>,
    ) -> EndedAttempt<T> {
        let mut client = self.0.peers[node_index].client.clone();
        let outcome = call(timeout, message, async |request| ask(&mut client, request).await).await;
        EndedAttempt { node_index, outcome }
    }

    /// Asks another node first from now on, because the current one may be behind.
    pub fn prefer_next_node(&self) {
        self.0.preferred.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns a client with the same connections and its own preferred node. Its calls do not change which node others
    /// ask first.
    #[must_use]
    pub fn with_own_preference(&self) -> Nodes {
        Nodes(Arc::new(NodesState {
            organism: self.0.organism,
            peers: Arc::clone(&self.0.peers),
            preferred: AtomicUsize::new(self.preferred()),
        }))
    }

    /// Asks this node first from now on, if it is a member.
    pub fn prefer_node(&self, name: &str) {
        if let Some(node_index) = self.index(name) {
            self.prefer(node_index);
        }
    }

    fn prefer(&self, node_index: usize) {
        self.0.preferred.store(node_index, Ordering::Relaxed);
    }

    fn preferred(&self) -> usize {
        self.0.preferred.load(Ordering::Relaxed) % self.0.peers.len()
    }

    fn index(&self, name: &str) -> Option<usize> {
        self.members().position(|member| member.name == name)
    }

    fn peer(&self, name: &str) -> Result<&MemberClient, CallError> {
        let node_index = self.index(name).ok_or_else(|| CallError::Invalid(format!("no node is called {name}")))?;
        Ok(&self.0.peers[node_index])
    }
}

/// The members of a roster with their configured addresses. Nodes without an address are left out.
pub fn members(roster: &Roster, addresses: &BTreeMap<String, String>) -> Vec<ClusterMember> {
    let member = |node: &redlatch_types::records::RosterNode| {
        let address = addresses.get(node.name.as_str())?.clone();
        Some(ClusterMember { name: node.name.to_string(), address, record_key: node.record_key })
    };
    roster.nodes.iter().filter_map(member).collect()
}

fn client(link: &Link) -> Client {
    v1::authority_client::AuthorityClient::with_interceptor(link.channel(), link.interceptor())
}

/// Treats a node whose status is from before `history` as unavailable, so that the next node is asked. Checks nothing
/// else, not even the signature.
fn refuse_earlier(history: u64, answer: Response<v1::StatusResponse>) -> Result<Response<v1::StatusResponse>, Status> {
    let envelope = Envelope::from_canonical(&answer.get_ref().status).ok();
    let status = envelope.and_then(|envelope| NodeStatement::from_canonical(&envelope.body.0).ok());
    match status.filter(|it| it.history < history) {
        None => Ok(answer),
        Some(earlier) => Err(NoAnswer::Unavailable.status(format!(
            "the node is in history {}, which history {history} has replaced: restore its host",
            earlier.history
        ))),
    }
}

fn misbehaved(peer: &MemberClient, fault: &dyn std::fmt::Display) -> CallError {
    CallError::Misbehaved { node: peer.member.name.clone(), what: fault.to_string() }
}

/// Whether a node says that it does not have the requested data.
fn is_missing(error: &CallError) -> bool {
    matches!(error, CallError::Absent(_) | CallError::NotYet(_))
}

/// The error of a call whose deadline has passed: the rejected certificate if that was the cause, or else `failure`.
fn timeout_error<T, F: Future<Output = EndedAttempt<T>>>(attempts: &CallAttempts<F>, failure: CallError) -> CallError {
    attempts.not_trusted().map_or(failure, CallError::from)
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_of_calls_are_the_published_ones() {
        let text = String::new;
        for (error, code) in [
            (CallError::Unavailable(text()), ExitCode::Unavailable),
            (CallError::Limit(text()), ExitCode::Unavailable),
            (CallError::NotYet(text()), ExitCode::Unavailable),
            (CallError::Indeterminate(text()), ExitCode::Indeterminate),
            (CallError::Denied(text()), ExitCode::Refused),
            (CallError::Invalid(text()), ExitCode::Error),
            (CallError::Absent(text()), ExitCode::Error),
        ] {
            assert_eq!(error.code(), code, "{error}");
        }
    }
}
