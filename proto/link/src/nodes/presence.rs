//! Tells the nodes that an agent is connected, or sends them a service's report on its own state. Also asks the nodes
//! who is connected.

use std::time::Duration;

use futures::future::join_all;
use redlatch_proto::v1;

use super::{Nodes, call};
use redlatch_base::world::Monotonic;

impl Nodes {
    /// Sends the caller's report to every node, so that a new leader has it at once. Ignores all failures.
    pub async fn send_report(&self, report: v1::PartyReport, deadline: Duration) {
        let request = &v1::PresenceRequest { report: Some(report), ..v1::PresenceRequest::default() };
        let calls = self.members().map(|member| async move {
            let mut client = self.peer(&member.name).ok()?.client.clone();
            call(deadline, request.clone(), async |request| client.presence(request).await).await.into_answer().ok()
        });
        join_all(calls).await;
    }

    /// Asks every node who is connected, and announces the caller's `own` connection, if given. Returns one response
    /// for each node that has sent all pages of its list in time, with the pages joined, unproven.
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
                let request = v1::PresenceRequest { own, after, report: None };
                let outcome = call(left, request, async |request| client.presence(request).await).await;
                let mut page = outcome.into_answer().ok()?;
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
