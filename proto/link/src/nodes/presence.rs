//! Tells the nodes that an agent is present, and asks who is.

use std::time::Duration;

use futures::future::join_all;
use redlatch_proto::v1;

use super::{Nodes, call};
use redlatch_base::world::Monotonic;

impl Nodes {
    /// Sends `own` to every node. Returns the whole lists of the nodes that answer, unproven.
    pub async fn presence(&self, own: Option<v1::Connection>, deadline: Duration) -> Vec<v1::PresenceResponse> {
        let own = &own;
        let started = Monotonic::now();
        let questions = self.members().map(|member| async move {
            let mut client = self.peer(&member.name).ok()?.client.clone();
            let mut present = Vec::new();
            let mut after = String::new();
            loop {
                let own = own.clone();
                let left = deadline.checked_sub(started.elapsed())?;
                let request = v1::PresenceRequest { own, after };
                let outcome = call(left, request, async |it| client.presence(it).await).await;
                let mut page = outcome.read().ok()?;
                present.append(&mut page.present);
                if page.next.is_empty() {
                    return Some(v1::PresenceResponse { present, ..page });
                }
                after = page.next;
            }
        });
        join_all(questions).await.into_iter().flatten().collect()
    }
}
