//! Calls to the nodes that read the subjects and rules in force, the work of a git gate, and the landing queue.

use std::time::Duration;

use redlatch_proto::v1;
use redlatch_types::records::ClientIdentity;
use redlatch_types::{Canonical, Digest, NotCanonical};

use super::call::call;
use super::waiting::{idle_wait, with_wait};
use super::{ATTEMPT_TIMEOUT, CallError, Nodes, misbehaved};

impl Nodes {
    /// Returns every subject of the journal, also revoked ones, as one node reports them. The node first catches up
    /// with the leader. The answer is unproven: the node may lie.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::Misbehaved`] for bytes that are not a subject.
    pub async fn subjects(&self, node: &str, deadline: Duration) -> Result<Vec<ClientIdentity>, CallError> {
        let peer = self.peer(node)?;
        let encoded = self.governance_of(node, deadline).await?.subjects;
        let subjects = encoded.iter().map(|it| ClientIdentity::from_canonical(it)).collect::<Result<_, NotCanonical>>();
        subjects.map_err(|fault| misbehaved(peer, &fault))
    }

    /// Asks one node for the rules and parties in force.
    pub async fn governance_of(&self, node: &str, deadline: Duration) -> Result<v1::GovernanceResponse, CallError> {
        let mut client = self.peer(node)?.client.clone();
        call(deadline, v1::GovernanceRequest {}, async |request| client.governance(request).await).await.into_answer()
    }

    /// Asks any node what the gate of a repository has to do, unproven.
    pub async fn gate_work(
        &self,
        request: v1::GateWorkRequest,
        time_left: Duration,
    ) -> Result<v1::GateWorkResponse, CallError> {
        let ask = async |client: &mut super::Client, request| client.gate_work(request).await;
        Ok(self.ask(request, time_left, ask).await?.answer)
    }

    /// Returns the open landing requests, as the leader has them, unproven.
    pub async fn queue(&self, request: v1::QueueRequest, time_left: Duration) -> Result<v1::QueueResponse, CallError> {
        // The version of a queue is the digest of its entries, so the digest of no bytes means an empty queue. Only
        // then does a git gate allow the leader a longer wait, because the gate has no step that it must retry.
        let is_idle = request.is_carrying && request.known_version == Digest::of(&[]).0;
        let wait = idle_wait(is_idle, time_left);
        let ask = async |client: &mut super::Client, request| client.queue(with_wait(request)).await;
        Ok(self.ask_with_timeout((request, wait), time_left, ATTEMPT_TIMEOUT, wait, ask).await?.answer)
    }
}
