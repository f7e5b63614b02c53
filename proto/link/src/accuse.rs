//! Reports a fork to the sentinel: two signed tree heads that cannot belong to the same journal.
//!
//! A node or a witness that sees them calls [`accuse`]. The sentinel then stops everything, and answers once its RED is
//! durable. Until then the report is repeated, and all repeats lead to one RED.

use std::time::Duration;

use redlatch_base::client_type;
use redlatch_base::transport::Link;
use redlatch_base::world;
use redlatch_proto::v1::AlarmRequest;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_types::{Canonical, Envelope};

/// Timeout of one call to the sentinel.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before the next attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Sends a signed accusation to the sentinel at the other end of `link`. Retries until the sentinel confirms it.
pub async fn accuse(link: &Link, accusation: &Envelope) {
    let mut sentinel: client_type!(SentinelClient) =
        SentinelClient::with_interceptor(link.channel(), link.interceptor());
    loop {
        let request = AlarmRequest { alarm: accusation.to_canonical() };
        match world::timeout(CALL_TIMEOUT, sentinel.alarm(request)).await {
            Ok(Ok(answer)) => {
                let red = answer.into_inner().outbox_epoch;
                tracing::warn!(red, "the sentinel stops everything because of two histories");
                return;
            }
            Ok(Err(status)) => {
                tracing::warn!(%status, "cannot report two histories to the sentinel; retrying")
            }
            Err(late) => {
                tracing::warn!(%late, "cannot report two histories to the sentinel; retrying")
            }
        }
        world::sleep(RETRY_PAUSE).await;
    }
}
