//! Decides requests for checks and their results, and demands the results when a landing is frozen.

use redlatch_types::event::{Accepted, Event};
use redlatch_types::limits::{CHECK_RECEIPT_BYTES_MAX, CHECKS_OPEN_PER_SUBJECT_MAX};
use redlatch_types::records::{
    CheckJobV1, CheckRequestV1, ClientIdentityV1, GateReceiptV1, ProposalV1,
};
use redlatch_types::{Digest, Name, Refusal, Signed};

use crate::admit::ClientCommand;
use crate::authority::{Authority, Governance};
use crate::decide::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::decide::{Decision, check_scope, ensure, governance, require};
use crate::planted::Bug;

impl EnvelopeFields for CheckRequestV1 {
    fn target(&self) -> Digest {
        self.land.candidate_digest()
    }
}

/// Accepts a request. A job that waits or has passed answers it at once, and any other one starts again.
pub(crate) fn request(state: &Authority, command: &ClientCommand<CheckRequestV1>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let (governance, request) = (governance(state)?, &command.payload);
    let (land, caller) = (&request.land, &subject.subject_id);
    ensure(
        subject.scopes.contains(&land.resource.repository),
        Refusal::Unauthorized,
    )?;
    let are_ids = matches!(
        (land.old.0.len(), land.new.0.len()),
        (0 | 20, 20) | (0 | 32, 32)
    );
    let fits = request
        .pull_request_optional
        .iter()
        .all(|it| it.head.0.len() == land.new.0.len());
    ensure(are_ids && fits, Refusal::UnlandableCandidate)?;
    let check = governance
        .requested_check(request)
        .ok_or(Refusal::StaleScope)?;
    state.check_stopped_by(land, caller).map_or(Ok(()), Err)?;
    ensure(
        state.knows_base(land, request.base_optional.as_ref()),
        Refusal::StaleHead,
    )?;

    let accepted = Accepted::CheckRequested(request.job_id());
    let known = state.checks.get(&request.job_id());
    if known.is_some_and(|it| {
        state.open_check(it).is_some() || state.passed_check(it, caller).is_some()
    }) {
        return Ok((Vec::new(), accepted));
    }
    let own = state.checks.values().filter(|it| it.requester == *caller);
    let open = own.filter(|it| state.open_check(it).is_some()).count();
    ensure(open < CHECKS_OPEN_PER_SUBJECT_MAX, Refusal::LimitExceeded)?;
    let job = CheckJobV1 {
        request: request.clone(),
        check: check.clone(),
        url_optional: governance.repositories.get(&check.repository).cloned(),
    };
    let event = Event::CheckRequested(Box::new(job), origination(command, caller));
    Ok((vec![event], accepted))
}

/// Records the first result of a job, whether it has passed or not. This permits nothing, so no RED stops it.
pub(crate) fn report(state: &Authority, signed: &Signed<GateReceiptV1>) -> Decision {
    let (governance, receipt, envelope) = (governance(state)?, signed.record(), signed.envelope());
    check_scope(governance, signed.scope())?;
    ensure(
        envelope.body.0.len() <= CHECK_RECEIPT_BYTES_MAX,
        Refusal::LimitExceeded,
    )?;
    let runner = governance
        .subject_by_key(signed.key())
        .ok_or(Refusal::Unauthorized)?;
    let (id, checked) = receipt
        .job_id()
        .zip(receipt.check_optional.as_ref())
        .ok_or(Refusal::CandidateMismatch)?;
    let job = state.checks.get(&id).ok_or(Refusal::Expired)?;
    if let Some(first) = &job.result {
        ensure(first.receipt == *envelope, Refusal::AlreadySpent)?;
        return Ok((Vec::new(), Accepted::CheckReported(id)));
    }
    ensure(checked.request_id == job.request_id, Refusal::AlreadySpent)?;
    let check = governance
        .requested_check(&job.request)
        .ok_or(Refusal::StaleScope)?;
    ensure(
        governance.may_check(runner, check, &job.requester),
        Refusal::Unauthorized,
    )?;
    // A policy knows a receipt by its name alone.
    ensure(
        receipt.gate_id == check.name && receipt.command == check.command,
        Refusal::StaleScope,
    )?;
    let event = Event::CheckReported(
        runner.subject_id.clone(),
        Box::new(receipt.clone()),
        envelope.clone(),
    );
    Ok((vec![event], Accepted::CheckReported(id)))
}

/// Refuses a landing unless each required check is waived, or has a passed receipt among the evidence. Returns the
/// checks whose defining paths the landing changes.
///
/// A change of the checks or of a runner voids the intent, so no later step looks again.
pub(crate) fn check_landing(
    state: &Authority,
    governance: &Governance,
    caller: &ClientIdentityV1,
    proposal: &ProposalV1,
) -> Result<Vec<Name>, Refusal> {
    let (base, waived) = (proposal.base_optional.as_ref(), &proposal.waived_checks);
    let Some(land) = proposal.payload.land() else {
        ensure(base.is_none() && waived.is_empty(), Refusal::NotSupported)?;
        return Ok(Vec::new());
    };
    let required = || governance.constitution.checks_of(&land.resource);
    ensure(waived.is_sorted_by(|a, b| a < b), Refusal::NotCanonical)?;
    let are_required = waived
        .iter()
        .all(|name| required().any(|it| it.name == *name));
    ensure(are_required, Refusal::StaleScope)?;
    let is_known = base.is_none() && required().next().is_none() || state.knows_base(land, base);
    require(is_known, Refusal::StaleHead, Bug::AnyBaseCounts)?;

    let mut redefined = Vec::new();
    for check in required().filter(|it| !waived.contains(&it.name)) {
        let request = CheckRequestV1 {
            land: land.clone(),
            base_optional: base.cloned(),
            definition_digest: check.digest(),
            pull_request_optional: None,
        };
        let job = state.checks.get(&request.job_id());
        let passed = job.and_then(|it| state.passed_check(it, &caller.subject_id));
        let passed = passed.filter(|it| proposal.evidence.contains(&it.receipt.evidence_digest()));
        require(passed.is_some(), Refusal::CheckMissing, Bug::LandsUnchecked)?;
        if passed.is_some_and(|it| it.is_redefined) && !Bug::RedefinedCheckCounts.planted() {
            redefined.push(check.name.clone());
        }
    }
    Ok(redefined)
}
