//! Decides the claims of a mission's agent, and the evidence with which runners prove or refute them. A claim alone
//! proves nothing.
//!
//! A runner signs the result of running a command, or of reading back a file, ref or URL. It sends the full contract
//! too, because the state keeps only a short form.

use redlatch_types::limits::{CHECK_RECEIPT_BYTES_MAX, MISSION_EVENTS_MAX};
use redlatch_types::records::{
    ActorKind, Contract, GateReceipt, MissionBasis, MissionChange, NoEvidence, ProofMethod, Readback, RunnerEvidence,
    StepClaim,
};
use redlatch_types::{Digest, Refusal, Signed};

use super::{CurrentPosition, LiveMission, recorded};
use crate::admit::{RunnerStatement, SignedMissionEvidence};
use crate::authority::Authority;
use crate::guard::{Decision, check_scope, ensure, require};
use crate::planted::Bug;

/// Records what the agent claims about the current contract. The journal itself sees landings, so
/// they need no claim.
pub(super) fn claim(live: &LiveMission<'_>, claim: &StepClaim) -> Result<MissionChange, Refusal> {
    let contract = live.current()?.contract;
    let needs_claim = contract.method != ProofMethod::Landing;
    ensure(needs_claim, Refusal::WrongState)?;
    live.check_listed_in_scope(&claim.used)?;
    Ok(MissionChange::Claimed { value: claim.value, used: claim.used.clone() })
}

/// Records a runner's evidence if it proves or refutes the claim. The runner reports what it found,
/// and this function compares that with the contract and the claim.
pub(crate) fn verify(state: &Authority, evidence: &SignedMissionEvidence) -> Decision {
    let record = &evidence.record;
    let live = LiveMission::at(state, record.mission, record.event_number)?;
    let CurrentPosition { position, contract: stored_contract } = live.current()?;
    let contract = &record.contract;
    let is_current = contract.digest() == stored_contract.digest;
    require(is_current, Refusal::StaleScope, Bug::AnyContractProven)?;
    let statement = &evidence.statement;
    check_scope(live.governance, statement.scope())?;
    let runner = live.governance.subject_by_key(statement.key());
    let runner = runner.ok_or(Refusal::Unauthorized)?;
    let claim = position.claim.as_ref().ok_or(Refusal::NotProven)?;
    live.check_not_claimant(position, runner.person())?;
    let is_permitted = runner.actor_kind == ActorKind::Runner && contract.verifiers.contains(&runner.subject_id);
    require(is_permitted, Refusal::Unauthorized, Bug::AnybodyVerifies)?;
    let is_new = !live.mission.proofs.contains(&Some(statement.digest()));
    require(is_new, Refusal::AlreadySpent, Bug::EvidenceCountsTwice)?;
    let change = match statement {
        RunnerStatement::Receipt(receipt) if matches!(record.evidence, RunnerEvidence::Failure(_)) => {
            ensure(position.failure != Some(statement.digest()), Refusal::AlreadySpent)?;
            check_failure(&live, &claim.value, receipt)?;
            MissionChange::Failed { evidence: statement.digest() }
        }
        RunnerStatement::Receipt(receipt) => {
            check_receipt(&live, contract, &claim.value, receipt.record())?;
            MissionChange::Proven { evidence: statement.digest() }
        }
        RunnerStatement::Readback(readback) => {
            check_readback(&live, contract, &claim.value, readback.record())?;
            MissionChange::Proven { evidence: statement.digest() }
        }
    };
    let basis = MissionBasis::Evidence(Box::new(record.clone()));
    Ok(recorded(record.mission, record.event_number, change, basis))
}

/// Checks that the runner ran the contract's command for the current attempt, in the contract's repository, and that
/// the command passed on the claimed candidate. A receipt does not name the repository itself. It refers to the
/// contract, which names the repository.
fn check_receipt(
    live: &LiveMission<'_>,
    contract: &Contract,
    claimed: &Digest,
    receipt: &GateReceipt,
) -> Result<(), Refusal> {
    let is_same_command = contract.method == ProofMethod::Command && receipt.command == contract.target;
    ensure(is_same_command, Refusal::StaleScope)?;
    let reference = live.mission.receipt_reference(live.number);
    let is_for_this_attempt = reference.is_some_and(|reference| receipt.evidence_refs.contains(&reference));
    require(is_for_this_attempt, Refusal::StaleScope, Bug::AnyReceiptProves)?;
    receipt.check(claimed).map_err(|reason| match reason {
        NoEvidence::OtherCandidate => Refusal::CandidateMismatch,
        NoEvidence::Failed | NoEvidence::NothingChecked | NoEvidence::Contradiction => Refusal::NotProven,
    })
}

/// Checks that the runner read the contract's target after the mission's last event, and found what the agent has
/// claimed and what the contract expects.
fn check_readback(
    live: &LiveMission<'_>,
    contract: &Contract,
    claimed: &Digest,
    readback: &Readback,
) -> Result<(), Refusal> {
    let is_for_this_contract = contract.method == ProofMethod::Readback
        && readback.scope_digest == live.mission.scope.scope_digest
        && readback.contract_digest == contract.digest();
    ensure(is_for_this_contract, Refusal::StaleScope)?;
    let is_current = (readback.mission, readback.event_number) == (live.number, live.mission.event_number);
    ensure(is_current, Refusal::StaleHead)?;
    let is_same_location = readback.resolved_place == contract.place;
    ensure(is_same_location, Refusal::Unauthorized)?;
    let is_as_claimed = readback.content_digest == *claimed;
    require(is_as_claimed, Refusal::CandidateMismatch, Bug::ClaimContradicted)?;
    let is_expected = readback.result == contract.expected;
    require(is_expected, Refusal::NotProven, Bug::AnyResultProves)
}

/// Checks that the receipt refutes the claim: it is for this attempt and the claimed candidate, and shows no pass.
fn check_failure(live: &LiveMission<'_>, claimed: &Digest, signed: &Signed<GateReceipt>) -> Result<(), Refusal> {
    let receipt = signed.record();
    let has_room =
        live.mission.event_number < MISSION_EVENTS_MAX && signed.envelope().body.0.len() <= CHECK_RECEIPT_BYTES_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    let reference = live.mission.receipt_reference(live.number);
    ensure(reference.is_some_and(|reference| receipt.evidence_refs.contains(&reference)), Refusal::StaleScope)?;
    ensure(receipt.release_candidate_digest == *claimed, Refusal::CandidateMismatch)?;
    ensure(receipt.check(claimed).is_err(), Refusal::WrongState)
}
