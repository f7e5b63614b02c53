//! Asks the nodes whether a stop has overtaken a committed effect, and which stops are in force.
//!
//! The journal has a leaf about such an effect only if its executor tries to claim it. An executor that has seen the
//! stop does not try.

use std::time::Duration;

use redlatch_types::records::{EffectState, ScopeState, StatusV1};
use redlatch_types::{AutonomyEpoch, IntentDigest, Refusal};

use super::cause::NODE_TIMEOUT;
use crate::client::{Client, random};
use crate::escape;
use crate::node_status;

/// How long the nodes may take to name the stops. The tools for agents have little time left for that.
const STOPS_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the committed effect of an intent from this epoch can never be claimed. `None` if it can, if it is claimed
/// already, or if no node answers.
pub(crate) async fn fetch_claim_refusal(
    client: &Client,
    intent: IntentDigest,
    epoch: AutonomyEpoch,
) -> Option<Refusal> {
    let nodes = &client.nodes;
    let history = client.history();
    let status = nodes.fetch_status_about(Some(intent), history, random(), NODE_TIMEOUT);
    claim_refusal(status.await.ok()?.record(), epoch)
}

/// One status shows effect, scope and epoch at the same position, so no claim can come between them.
pub(super) fn claim_refusal(status: &StatusV1, epoch: AutonomyEpoch) -> Option<Refusal> {
    match status.scope {
        _ if status.effect != EffectState::Outstanding => None,
        ScopeState::Latched => Some(Refusal::RedLatched),
        ScopeState::Frozen => Some(Refusal::Frozen),
        ScopeState::Free | ScopeState::RedHeld => (status.autonomy_epoch > epoch).then_some(Refusal::EpochFenced),
    }
}

impl Client {
    /// A sentence that names the stops in force, unproven. `None` if no node shows a stop.
    pub async fn describe_stops(&self) -> Option<String> {
        let status = node_status::of_nodes(&self.with_deadline(STOPS_TIMEOUT)).await.ok()?;
        let mut stops = Vec::from_iter(status.stops.iter().map(|it| escape::line(it)));
        if status.nodes.iter().any(|it| it.held_reds.0 > 0) {
            stops.push("a RED that the journal has not latched yet".to_owned());
        }
        (!stops.is_empty()).then(|| format!("stops in force: {}", stops.join("; ")))
    }
}
