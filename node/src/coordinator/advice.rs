//! Asks the verifiers for advice on the intents that persons decide. Each verifier runs its evaluators as it
//! would in a ballot, and returns their findings. The coordinator starts one task for each such intent.
//!
//! ```text
//!   frozen for persons ─▶ receipt of the freeze ─▶ all verifiers at once ─▶ findings ─▶ Progress
//!                                                      ▲           │
//!                                                      └─ no answer┘  a few times
//! ```
//!
//! Advice is only shown to people. No decision waits for it or depends on it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::world::{self, JoinHandle};
use redlatch_journal::Authority;
use redlatch_journal::authority::IntentStage;
use redlatch_proto::v1;
use redlatch_service::logs::INTENT_ID;
use redlatch_store::Engine;
use redlatch_types::records::{AuthorityVariant, EvaluatorFindings, RosterVerifier};
use redlatch_types::{Canonical, IntentDigest};

use super::PartyClients;
use super::ballot::freeze_receipt;
use super::parties::VerifierResponse;
use crate::context::NodeContext;

/// Most intents on which advice is requested at the same time. A verifier accepts only a limited number of calls
/// from one node, and ballots need most of them.
const RUNNING_MAX: usize = 16;
/// Most attempts to get the receipt of the freeze, and most attempts to reach each verifier.
const ATTEMPTS_MAX: usize = 5;
/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The requests for advice of this leader, by intent.
#[derive(Default)]
pub(super) struct AdviceRequests {
    /// A request that has ended stays until its intent is decided, so that it is made only once.
    tasks: BTreeMap<IntentDigest, JoinHandle<()>>,
}

impl AdviceRequests {
    /// Requests advice on each intent that waits for persons.
    pub(super) fn start_due<E: Engine>(&mut self, context: &Arc<NodeContext<E>>, parties: &Arc<PartyClients>) {
        let due = context.raft.read(|state| due(&state.authority));
        self.stop_others(&due);
        let running = self.tasks.values().filter(|it| !it.is_finished()).count();
        let new = due.iter().filter(|it| !self.tasks.contains_key(*it));
        let new: Vec<IntentDigest> = new.take(RUNNING_MAX.saturating_sub(running)).copied().collect();
        for digest in new {
            let request = run(Arc::clone(context), Arc::clone(parties), digest);
            self.tasks.insert(digest, world::spawn(request));
        }
    }

    /// Ends the requests for the intents that are not in `due`, because those intents are decided or have ended.
    fn stop_others(&mut self, due: &[IntentDigest]) {
        self.tasks.retain(|digest, task| {
            let is_due = due.contains(digest);
            if !is_due {
                task.abort();
            }
            is_due
        });
    }

    /// Whether there are no requests.
    pub(super) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Ends all requests.
    pub(super) fn stop(&mut self) {
        self.tasks.values().for_each(|it| it.abort());
        self.tasks.clear();
    }
}

/// The intents that wait for persons. Leaves out an intent that uses the approvals of an earlier review.
pub(super) fn due(authority: &Authority) -> Vec<IntentDigest> {
    let now = authority.clock.state_time;
    let live = authority.unfinished_intents();
    let waiting = live.filter(|(_, tracked)| {
        tracked.stage == IntentStage::Frozen
            && tracked.intent.required_authority_variant == AuthorityVariant::Human
            && tracked.intent.approved_review().is_none()
            && tracked.intent.expires_at > now
    });
    waiting.map(|(digest, _)| *digest).collect()
}

/// Waits for the journal receipt that proves the intent's freeze, and then asks all verifiers.
async fn run<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>, digest: IntentDigest) {
    for _ in 0..ATTEMPTS_MAX {
        if let Ok(receipt) = freeze_receipt(&context, &digest).await {
            return ask_all(&context, &parties, &digest, receipt.to_string()).await;
        }
        world::sleep(RETRY_PAUSE).await;
    }
}

async fn ask_all<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    digest: &IntentDigest,
    freeze_receipt: String,
) {
    let undecided = context.raft.read(|state| {
        let live = state.authority.intents.get(digest)?;
        if live.stage != IntentStage::Frozen {
            return None;
        }
        let governance = state.authority.governance.as_ref()?;
        let verifiers = governance.roster.verifiers.clone();
        Some((live.intent.to_canonical(), verifiers))
    });
    // The intent may have ended or been decided in the meantime.
    let Some((intent, verifiers)) = undecided else {
        return;
    };
    let request = v1::AdviseRequest { intent, freeze_receipt, wants_confirmation: false };
    let asked = verifiers.iter().map(|verifier| ask(context, parties, digest, verifier, &request));
    join_all(asked).await;
}

/// Asks one verifier, and records its advice. Records nothing if the verifier does not answer.
async fn ask<E: Engine>(
    context: &NodeContext<E>,
    parties: &PartyClients,
    digest: &IntentDigest,
    verifier: &RosterVerifier,
    request: &v1::AdviseRequest,
) {
    let name = &verifier.verifier_id;
    for _ in 0..ATTEMPTS_MAX {
        match parties.advise(name, request.clone()).await {
            VerifierResponse::Answer(bytes) => {
                let findings = EvaluatorFindings::from_canonical(&bytes).ok();
                let is_about =
                    |findings: &EvaluatorFindings| findings.verifier_id == *name && findings.intent_digest == *digest;
                match findings.filter(is_about) {
                    Some(findings) => context.progress.advised(digest, verifier, &findings),
                    None => {
                        tracing::warn!({ INTENT_ID } = %digest, verifier = %name, "ignored invalid advice");
                    }
                }
                return;
            }
            VerifierResponse::Refused { refusal, .. } => {
                tracing::debug!({ INTENT_ID } = %digest, verifier = %name, %refusal, "a verifier gives no advice");
                return;
            }
            VerifierResponse::Silent => world::sleep(RETRY_PAUSE).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[tokio::test]
    async fn stops_asking_about_an_intent_that_has_ended() {
        let [live, ended] = [1, 2].map(|n| IntentDigest(Digest([n; 32])));
        let mut requests = AdviceRequests::default();
        for digest in [live, ended] {
            let task = world::spawn(std::future::pending::<()>());
            requests.tasks.insert(digest, task);
        }
        requests.stop_others(&[live]);
        assert!(requests.tasks.keys().eq([&live]));
    }
}
