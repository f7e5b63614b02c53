//! Calls to the nodes that list the unfinished intents, or find the earlier intent that a guarded call would repeat.

use std::time::Duration;

use redlatch_proto::v1;
use redlatch_types::records::{CallPayload, ResourceRef};
use redlatch_types::{Canonical, Digest, IntentDigest};

use super::{CallError, Client, Nodes};
use redlatch_base::world::Monotonic;

impl Nodes {
    /// Returns the first page of the unfinished intents, the latest first, unproven. The node that answers may be
    /// behind.
    pub async fn intents(&self, time_left: Duration) -> Result<v1::IntentsResponse, CallError> {
        self.intents_after(Vec::new(), time_left).await
    }

    /// Returns the intents of all pages of [`Nodes::intents`].
    pub async fn all_intents(&self, time_left: Duration) -> Result<Vec<v1::LiveIntent>, CallError> {
        let started = Monotonic::now();
        let mut all = Vec::new();
        let mut after = Vec::new();
        loop {
            let left = time_left.saturating_sub(started.elapsed());
            let page = self.intents_after(after, left).await?;
            all.extend(page.intents);
            if page.next.is_empty() {
                return Ok(all);
            }
            after = page.next;
        }
    }

    /// Returns the earlier intent that this guarded call would repeat, unproven. That intent may still be open, have an
    /// unknown outcome, or be done.
    pub async fn earlier_call(
        &self,
        call: &CallPayload,
        time_left: Duration,
    ) -> Result<Option<IntentDigest>, CallError> {
        let resource = ResourceRef::External(call.swap.resource.clone()).id();
        let request = v1::ResourceRequest { resource_id: resource.0.0.to_vec(), call: call.to_canonical() };
        let ask = async |client: &mut Client, request| client.resource(request).await;
        let earlier = self.ask(request, time_left, ask).await?.answer.earlier_call;
        Ok(earlier.and_then(|it| it.try_into().ok()).map(|it| IntentDigest(Digest(it))))
    }

    async fn intents_after(&self, after: Vec<u8>, time_left: Duration) -> Result<v1::IntentsResponse, CallError> {
        let ask = async |client: &mut Client, request| client.intents(request).await;
        let request = v1::IntentsRequest { after };
        Ok(self.ask(request, time_left, ask).await?.answer)
    }
}
