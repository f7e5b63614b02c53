//! The workload of the scenario `repeated_calls`. Agents ask for a guarded call, a refund, that must run only once. A
//! person approves every frozen call without checking for repeats, so only the journal can prevent a second run.

use redlatch_types::records::{
    ActionPayload, ActionProposal, CALLS, CallArgument, CallPayload, ExternalResource, GuardedCall, RepeatRule,
    RollbackPlan, Text,
};
use redlatch_types::{Bytes, Digest, IntentDigest, Refusal};

use super::Workload;
use super::people::is_undecided;
use crate::organism::{REPOSITORY, parse_name};
use crate::seed::Rng;

/// For this long after a refund, the same refund is refused. No simulated run lasts that long.
const ONCE_WITHIN_SECONDS: u64 = 3_600;

impl Workload {
    /// Has an agent freeze the refund of an order. With `is_again`, the agent explicitly asks for a second run. Each
    /// call has a resource of its own, so calls never conflict, and only the rule about repeats can refuse a call.
    pub(crate) async fn ask_for_refund(
        self,
        agent: u64,
        order: &'static str,
        is_again: bool,
        mut rng: Rng,
    ) -> Result<IntentDigest, Refusal> {
        let path = Text::lossy(&format!("{CALLS}{}", rng.digest()));
        let resource = ExternalResource { realm: parse_name(REPOSITORY), path };
        let call = GuardedCall::new(
            parse_name("refund"),
            Digest::of(b"definition"),
            vec![CallArgument { name: Text::lossy("order"), value: Text::lossy(order) }],
            Vec::new(),
        );
        let rule = RepeatRule::Once { within_seconds: ONCE_WITHIN_SECONDS, identified_by: Vec::new() };
        let payload =
            CallPayload::new(resource, Bytes::default(), GuardedCall { is_again, ..call.with_repeat_rule(&rule) });
        let change = move |proposal: &mut ActionProposal| {
            proposal.payload = ActionPayload::Call(Box::new(payload.clone()));
            proposal.rollback = RollbackPlan::FreezeRef;
            proposal.applicable_grant_id = None;
            proposal.evidence.clear();
        };
        self.freeze_changed(agent, change, &mut rng).await
    }

    /// A person approves a frozen call until it is decided.
    pub(crate) async fn approve_call(self, intent: IntentDigest) {
        let mut rng = self.rng(&format!("approval of {intent}"));
        while self.wait_for(|state| Some(is_undecided(state, &intent).is_some())).await {
            self.carry_out(intent, &mut rng).await;
        }
    }
}
