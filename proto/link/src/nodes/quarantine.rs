//! Recognises a node in quarantine, and lets it rejoin.

use std::time::Duration;

use redlatch_base::transport::Link;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;

use super::{CallError, Nodes, call};

pub(super) type QuarantineClient = redlatch_base::client_type!(v1::quarantine_client::QuarantineClient);

pub(super) fn client(link: &Link) -> QuarantineClient {
    v1::quarantine_client::QuarantineClient::with_interceptor(link.channel(), link.interceptor())
}

impl Nodes {
    /// Like [`Nodes::cluster_with`], but also returns whether the node says that it is in quarantine. In that case, the
    /// result is an error that contains the reason for the quarantine.
    pub async fn cluster_or_quarantined(
        &self,
        node: &str,
        request: v1::ClusterRequest,
        deadline: Duration,
    ) -> (Result<v1::ClusterResponse, CallError>, bool) {
        let mut client = match self.peer(node) {
            Ok(peer) => peer.client.clone(),
            Err(unknown) => return (Err(unknown), false),
        };
        let mut is_quarantined = false;
        let outcome = call(deadline, request, async |request| {
            let answer = client.cluster(request).await;
            is_quarantined = answer.as_ref().is_err_and(NoAnswer::is_quarantined);
            answer
        })
        .await;
        (outcome.into_answer(), is_quarantined)
    }

    /// Lets a node in quarantine rejoin as a learner. Only operators may call this.
    pub async fn end_quarantine(&self, node: &str, deadline: Duration) -> Result<(), CallError> {
        let mut client = self.peer(node)?.quarantine.clone();
        call(deadline, v1::EndQuarantineRequest {}, async |request| client.end(request).await)
            .await
            .into_answer()
            .map(drop)
    }
}
