//! Asks the nodes whether a stop or a new epoch has come between an intent's COMMIT and the claim of its effect, and
//! which stops are in force.
//!
//! Reading the journal is not enough for this. The journal gets a leaf about a prevented effect only if the executor
//! tries to claim it, and an executor that has seen the stop does not try.

use std::time::Duration;

use redlatch_types::records::{EffectState, NodeStatement, ScopeState};
use redlatch_types::{AutonomyEpoch, IntentDigest, Refusal};

use super::cause::NODE_TIMEOUT;
use crate::client::{Client, random};
use crate::escape;
use crate::node_status;

/// How long the nodes may take to name the stops. It is short, because the tools for agents have little time left when
/// they ask.
const STOPS_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the reason why the committed effect of an intent can never be claimed. `epoch` is the intent's autonomy
/// epoch.
///
/// Returns `None` if the effect can still be claimed, if it is claimed already, or if no node answers.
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

/// Returns the refusal that a claim of the effect would get now. Returns `None` if no stop or new epoch prevents the
/// claim, or if the effect is not waiting for a claim.
///
/// One status shows the effect, its scope and the epoch at the same position of the journal. So no claim can have
/// happened between reading one of them and reading another.
pub(super) fn claim_refusal(status: &NodeStatement, epoch: AutonomyEpoch) -> Option<Refusal> {
    match status.scope {
        _ if status.effect != EffectState::Outstanding => None,
        ScopeState::Latched => Some(Refusal::RedLatched),
        ScopeState::Frozen => Some(Refusal::Frozen),
        ScopeState::Free | ScopeState::RedHeld => (status.autonomy_epoch > epoch).then_some(Refusal::EpochFenced),
    }
}

impl Client {
    /// Returns a sentence that names the stops in force, as the nodes report them. Returns `None` if no node shows a
    /// stop.
    pub async fn describe_stops(&self) -> Option<String> {
        let status = node_status::of_nodes(&self.with_deadline(STOPS_TIMEOUT)).await.ok()?;
        let mut stops = Vec::from_iter(status.stops.iter().map(|it| escape::line(it)));
        if status.nodes.iter().any(|it| it.held_reds.0 > 0) {
            stops.push("a RED that the journal has not latched yet".to_owned());
        }
        (!stops.is_empty()).then(|| format!("stops in force: {}", stops.join("; ")))
    }
}
