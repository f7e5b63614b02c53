//! Lands without the queue.

pub(super) mod decision;
pub(super) mod gate_claim;
pub(super) mod push_branch;

use super::*;

/// How long to wait for the gate's report after the push.
const REPORT_WAIT: Duration = Duration::from_secs(10);

/// Gets one intent decided, and pushes its commit.
pub(super) async fn attempt(
    client: &Client,
    signer: &Signer,
    in_force: &InForce,
    mut plan: Plan<'_>,
) -> Result<Attempt, Failure> {
    branch::check_moves(&plan)?;
    announce(client, &plan);
    let is_new = matches!(plan.start, Start::Freeze(..));
    send_candidate(client, signer, &plan, is_new)?;
    let mut checked = if is_new { checks::collect(client, signer, in_force, &plan).await? } else { Checked::default() };
    if !checked.evidence.is_empty() {
        // The gate may have removed a ref that nothing named during the checks.
        plan.evidence.append(&mut checked.evidence);
        push_candidate(&plan, (signer, *client.signed_status().await?.scope()))?;
    }
    let plan = &plan;
    let proposer = Proposer { client, signer, in_force, plan, checked };
    let (mut watch, commit_leaf) = proposer.commit().await?;
    let intent = watch.intent();
    // The wait for COMMIT may have used up the deadline.
    client.restart_deadline();
    let transaction = commit_leaf.transaction;
    let is_relayed = in_force.relayed.contains(plan.land.resource.repository.as_str());
    let landed_at = match plan.start {
        Start::Resume(_) | Start::Found(..) => gate_claim::landed_at(client, transaction).await,
        Start::Freeze(..) | Start::Request(_) => None,
    };
    let outcome = if let Some(position) = landed_at {
        // Git refuses to push a commit again after a later landing.
        Some((position, OutcomeKind::Done))
    } else if is_relayed {
        let wait = push_wait(client, plan, &watch, &commit_leaf);
        Some(relayed::outcome(client, &watch, plan, transaction, wait).await?)
    } else {
        let until = Monotonic::now().plus(push_wait(client, plan, &watch, &commit_leaf));
        push_branch(client, plan, &watch, until).await?;
        gate_claim::check(client, &plan.land.resource, transaction, until).await?;
        client.report(Progress::Pushed);
        watch.outcome(REPORT_WAIT).await?
    };
    let addresses = location::addresses(&plan.git, plan.remote);
    Ok(report(plan, (&plan.land.old, &plan.commit), (intent, &commit_leaf), outcome, (&addresses, is_relayed)))
}

pub(super) fn resume_hint(intent: IntentDigest) -> String {
    format!("continue with redlatch land … --intent {intent}")
}
