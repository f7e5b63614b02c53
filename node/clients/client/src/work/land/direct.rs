//! The direct route of a landing, which is used if no service of the git gate works on the landing queue.
//!
//! This process then does each step itself: it requests the checks, freezes an intent, waits for the decision, and
//! pushes the branch.

mod decision;
mod gate_claim;
mod push_branch;

use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_types::IntentDigest;
use redlatch_types::records::OutcomeKind;

use super::answer::{self, AttemptEnd, RefMove};
use super::checks::{self, PassedChecks};
use super::plan::{LandingCaller, LandingPlan};
use super::resume::OpenIntent;
use super::send::{announce_new_ref, push_candidate, send_candidate};
use super::{branch, relayed};
use crate::client::Client;
use crate::client::request::RequestIdentity;
use crate::failure::Failure;
use crate::progress::Progress;
use decision::{CommittedIntent, LandingProposer};
use push_branch::{push_branch, push_wait};

/// How long to wait for the gate's report after the push.
const REPORT_WAIT: Duration = Duration::from_secs(10);

/// Where a direct landing starts.
#[derive(Clone, Copy)]
pub(super) enum DirectStart {
    /// With a new intent, on this version of the branch in the journal. If the version changes before COMMIT, the
    /// landing is refused.
    Freeze { command: RequestIdentity, store_version: u64 },
    /// With the intent of an earlier command, which the caller has named.
    Resume(IntentDigest),
    /// With an open intent for the same landing, which another command has frozen.
    Found(OpenIntent),
}

/// Gets one intent decided, and pushes its commit.
pub(super) async fn land(
    caller: &LandingCaller,
    mut plan: LandingPlan<'_>,
    start: DirectStart,
) -> Result<AttemptEnd, Failure> {
    let LandingCaller { client, signer, .. } = caller;
    branch::check_moves(&plan)?;
    announce(client, &plan, start);
    let is_new = matches!(start, DirectStart::Freeze { .. });
    send_candidate(caller, &plan, is_new)?;
    let mut passed_checks = if is_new { checks::collect(caller, &plan).await? } else { PassedChecks::default() };
    if !passed_checks.evidence.is_empty() {
        // Push again after the checks. While they ran, no intent named the candidate or the evidence, so the gate may
        // have removed their refs as unused.
        plan.evidence.append(&mut passed_checks.evidence);
        push_candidate(&plan, signer.in_scope(*client.signed_status().await?.scope()))?;
    }

    let plan = &plan;
    let proposer = LandingProposer { caller, plan, start, passed_checks };
    let CommittedIntent { mut watch, commit_leaf } = proposer.commit().await?;
    let intent = watch.intent();

    // The wait for COMMIT may have used up the deadline.
    client.restart_deadline();
    let transaction = commit_leaf.transaction;
    let landed_at = if is_new { None } else { gate_claim::landed_at(client, transaction).await };
    let outcome = if let Some(position) = landed_at {
        // An earlier command has already moved the branch. Do not push again: git would refuse that after a later
        // landing.
        Some((position, OutcomeKind::Done))
    } else if plan.is_relayed {
        let wait = push_wait(client, plan, &watch, &commit_leaf);
        Some(relayed::outcome(client, &watch, plan, transaction, wait).await?)
    } else {
        let until = Monotonic::now().plus(push_wait(client, plan, &watch, &commit_leaf));
        push_branch(client, plan, &watch, until).await?;
        gate_claim::check(client, &plan.land.resource, transaction, until).await?;
        client.report(Progress::Pushed);
        watch.outcome(REPORT_WAIT).await?
    };
    let moved = RefMove { intent, commit_leaf: &commit_leaf, old: &plan.land.old, new: &plan.commit, outcome };
    Ok(answer::committed(plan, moved, &answer::addresses(&plan.git, plan.remote)))
}

/// Reports what is about to land, and how the landing starts.
fn announce(client: &Client, plan: &LandingPlan<'_>, start: DirectStart) {
    client.report(Progress::Landing { commit: plan.commit.to_string(), branch: plan.land.resource.clone() });
    if let DirectStart::Found(OpenIntent { intent, event_id }) = start {
        client.report(Progress::EventId(event_id));
        client.reporter().detail(format!("continuing your open intent {intent}"));
    } else if plan.is_reserved {
        // Report now that the branch is reserved. Otherwise the user would learn it only after the decision, at
        // PREPARE.
        client.report(Progress::BranchReserved);
    }
    announce_new_ref(client, plan);
}

fn resume_hint(intent: IntentDigest) -> String {
    format!("continue with the same command, or with redlatch land … --intent {intent}")
}
