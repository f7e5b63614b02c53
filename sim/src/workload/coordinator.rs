//! Stands in for the coordinator and the gate in a world without the real parties: it drives intents to their marker
//! and claims their effects.
//!
//! The product's coordinator runs inside the leader, because no role may send its steps from outside. This
//! stand-in also proposes inside the leader. It signs for all parties that a decision needs: the sentinel's GREEN, and
//! the votes of three verifiers or a person's approval.

use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_link::nodes::{Nodes, Retry};
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::{EffectClaim, ResourceRef};
use redlatch_types::{Canonical, Digest, IntentDigest, MarkerNumber, TransactionId};

use super::roster::ClusterClient;
use super::{Plan, SUBMIT_DEADLINE, Workload, short};
use crate::oracle::Promised;
use crate::organism::GATE;
use crate::seed::Rng;
use crate::trace::Who;
use crate::world::leader_of;

const STEP_DEADLINE: Duration = Duration::from_secs(5);

/// Drives one intent after another as far as possible.
pub(super) async fn run(load: Workload, plan: Plan) {
    let mut rng = load.rng("coordinator");
    let mut gate = ClusterClient::new(&load, Role::Gate, GATE);
    // The index in `frozen` of the oldest intent that was not tried yet.
    let mut tried = 0;
    while load.is_running() {
        sleep(Duration::from_millis(rng.between(1, plan.pause_ms))).await;
        let frozen = load.frozen();
        tried += count_void_intents(&load, frozen.get(tried..).unwrap_or_default());
        // Mostly take the oldest untried intent. Sometimes try an earlier intent again.
        let earlier = usize::try_from(rng.below(tried as u64 + 1)).unwrap_or_default();
        let at = if rng.percent(80) { tried } else { earlier };
        let Some((_, intent)) = frozen.get(at) else {
            continue;
        };
        tried = tried.max(at + 1);
        if let Some((transaction, marker)) = decide_and_commit(&load, *intent, &mut rng).await {
            claim(&load, gate.nodes(), *intent, transaction, marker).await;
        }
    }
}

impl Workload {
    /// Lands an agent's change, from its freeze to its marker. `None` if a step failed.
    pub async fn land(&self, nodes: &Nodes, agent: u64, rng: &mut Rng) -> Option<()> {
        let intent = self.freeze(nodes, agent, rng).await?;
        decide_and_commit(self, intent, rng).await.map(|_| ())
    }
}

/// Counts the intents at the start of this list whose autonomy epoch has ended. They can no longer be decided, so the
/// caller skips them.
fn count_void_intents(load: &Workload, frozen: &[(u64, IntentDigest)]) -> usize {
    let count = |state: &Authority| {
        let epoch = state.governance.as_ref()?.epoch.autonomy_epoch;
        let is_void = |intent| {
            let known = state.intents.get(intent);
            known.is_some_and(|it| it.intent.autonomy_epoch < epoch)
        };
        Some(frozen.iter().take_while(|(_, it)| is_void(it)).count())
    };
    load.read_state(count).unwrap_or_default()
}

/// Authorizes, prepares and commits an intent. The journal refuses a step in the same entry as the previous
/// one, so each step waits until the previous one is applied.
async fn decide_and_commit(
    load: &Workload,
    intent: IntentDigest,
    rng: &mut Rng,
) -> Option<(TransactionId, MarkerNumber)> {
    let organism = &load.context.organism;
    let basis = load.basis(intent, rng).await?;
    load.record_approval(&basis).await?;
    let command = load.read_state(|state| organism.decide(state, intent, basis, rng))?;
    let Acceptance::Authorized(capability) = propose_step(load, command).await?.0 else {
        return None;
    };
    leave_time_for_a_red(rng).await;
    let Acceptance::Prepared(id) =
        propose_step(load, RawCommand::Prepare { intent_digest: intent, capability_id: capability }).await?.0
    else {
        return None;
    };
    leave_time_for_a_red(rng).await;
    let (Acceptance::Committed(marker), position) = propose_step(load, RawCommand::Commit(id)).await? else {
        return None;
    };
    load.context.note(Who::World, format_args!("committed {} at {position:?}", short(Some(intent))));
    load.count("committed");
    let at_us = load.context.now_us();
    load.context.observed().promises.acknowledge(at_us, Promised::Committed(id), position);
    Some((id, marker))
}

/// Leaves time for a RED between two steps.
async fn leave_time_for_a_red(rng: &mut Rng) {
    sleep(Duration::from_millis(rng.below(60))).await;
}

/// Proposes one step on the present leader, without retries. Returns the result and the position of its leaf, or `None`
/// if the step was refused or got no answer.
async fn propose_step(load: &Workload, command: RawCommand) -> Option<(Acceptance, Option<u64>)> {
    let (_, raft) = leader_of(load.machines.iter())?;
    let proposed = raft.propose(CommandClass::Client, command.to_canonical(), STEP_DEADLINE).await.ok()?;
    let position = (!proposed.positions.is_empty()).then_some(proposed.positions.start);
    match proposed.outcome.reply {
        Ok(accepted) => Some((accepted, position)),
        Err(refusal) => {
            load.context.note(Who::World, format_args!("a step is refused: {refusal}"));
            load.count("steps refused");
            None
        }
    }
}

/// The gate's claim for the effect of a transaction.
pub(super) fn build_claim(resource: &ResourceRef, transaction_id: TransactionId, marker: MarkerNumber) -> EffectClaim {
    EffectClaim {
        transaction_id,
        marker,
        resource_id: resource.id(),
        effect_key: Digest::of_parts(&[b"effect", &transaction_id.0.0]),
    }
}

async fn claim(load: &Workload, gate: &Nodes, intent: IntentDigest, id: TransactionId, marker: MarkerNumber) {
    let Some((_, raft)) = leader_of(load.machines.iter()) else {
        return;
    };
    let resource = raft.read(|state| {
        let known = state.authority.intents.get(&intent)?;
        Some(known.intent.payload.resource())
    });
    let Some(resource) = resource else { return };
    let claim = build_claim(&resource, id, marker);
    let command = load.context.organism.claim(&claim).to_canonical();
    let claimed = gate.submit(&command, &Retry::SameAnswer, SUBMIT_DEADLINE, Duration::ZERO).await;
    match claimed {
        Ok(submitted) => match submitted.accepted() {
            Ok(_) => load.count("claimed"),
            Err(refusal) => {
                load.context.note(Who::World, format_args!("the claim is refused: {refusal}"));
                load.count("claims refused");
            }
        },
        Err(error) => load.report_misbehaviour(&error),
    }
}
