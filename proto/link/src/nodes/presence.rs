//! Tells the nodes that an agent is present, and asks who is.

use std::time::Duration;

use futures::future::join_all;
use redlatch_proto::v1;

use super::{Nodes, call};

impl Nodes {
    /// Sends `own` to every node. Returns the lists of the nodes that answer, unproven.
    pub async fn presence(
        &self,
        own: Option<v1::Connection>,
        deadline: Duration,
    ) -> Vec<v1::PresenceResponse> {
        let request = &v1::PresenceRequest { own };
        let questions = self.members().map(|member| async move {
            let mut client = self.peer(&member.name).ok()?.client.clone();
            let outcome = call(deadline, request.clone(), async |it| {
                client.presence(it).await
            })
            .await;
            outcome.read().ok()
        });
        join_all(questions).await.into_iter().flatten().collect()
    }
}
