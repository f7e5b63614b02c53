//! The journal's decisions about named checks.
//!
//! `decide` calls `request` when a proposer asks for a check, and `report` when a runner submits its signed result.
//! FREEZE calls `check_landing`, which demands a passed result for each required check.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{
    BLOCK_SCOPE_BYTES_MAX, CHECK_COVERAGE_BYTES_MAX, CHECK_NOTES_BYTES_MAX, CHECK_RECEIPT_BYTES_MAX,
    CHECKS_OPEN_PER_SUBJECT_MAX, COVERAGE_LEVEL, NOTE_LEVEL, TEAM_LEVEL,
};
use redlatch_types::records::{
    ActionProposal, BlockReceipt, BlockScope, CheckAssignment, CheckRequest, CheckRule, ClientIdentity, GateReceipt,
    IntentNote, LandPayload, LandingNote, NoteKind, RequestedLanding, UntestedFiles,
};
use redlatch_types::{Canonical, Digest, Name, Refusal, Signed};

use crate::admit::ClientCommand;
use crate::authority::{Authority, Governance};
use crate::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::guard::{Decision, check_scope, ensure, governance, require};
use crate::planted::Bug;

impl EnvelopeFields for CheckRequest {
    fn target(&self) -> Digest {
        self.land.candidate_digest()
    }
}

/// Accepts a request for a check. If the same job already waits for a runner, or has a passed result that the caller
/// can use, the request is accepted without an event. Otherwise the job starts, or starts again.
pub(crate) fn request(state: &Authority, command: &ClientCommand<CheckRequest>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let governance = governance(state)?;
    let request = &command.payload;
    let land = &request.land;
    let caller = &subject.subject_id;
    ensure(subject.scopes.contains(&land.resource.repository), Refusal::Unauthorized)?;
    // Both ids are SHA-1, or both are SHA-256. A new ref has an empty old id.
    let are_ids = matches!((land.old.0.len(), land.new.0.len()), (0 | 20, 20) | (0 | 32, 32));
    let pull_request_fits =
        request.pull_request.iter().all(|pull_request| pull_request.head.0.len() == land.new.0.len());
    ensure(are_ids && pull_request_fits, Refusal::UnlandableCandidate)?;
    let job = assignment(governance, request, None)?;
    if let Some(stop) = state.check_stopped_by(land, caller) {
        return Err(stop);
    }
    ensure(state.knows_base(land, request.base.as_ref()), Refusal::StaleHead)?;

    let accepted = Acceptance::CheckRequested { job_id: request.job_id() };
    let existing_job = state.checks.get(&request.job_id());
    if existing_job.is_some_and(|job| state.open_check(job).is_some() || state.passed_check(job, caller).is_some()) {
        return Ok((Vec::new(), accepted));
    }
    let jobs_of_caller = state.checks.values().filter(|it| it.requester == *caller);
    let open_jobs = jobs_of_caller.filter(|it| state.open_check(it).is_some()).count();
    ensure(open_jobs < CHECKS_OPEN_PER_SUBJECT_MAX, Refusal::LimitExceeded)?;
    Ok((vec![Event::CheckRequested { job, origination: origination(command, caller) }], accepted))
}

/// Builds the job for a request, with everything that a runner needs. `requested` is the landing request for
/// which a git gate asks. It is `None` if a proposer asks directly.
pub(crate) fn assignment(
    governance: &Governance,
    request: &CheckRequest,
    requested: Option<RequestedLanding>,
) -> Result<Box<CheckAssignment>, Refusal> {
    let check = governance.requested_check(request).ok_or(Refusal::StaleScope)?;
    Ok(Box::new(CheckAssignment {
        request: request.clone(),
        check: check.clone(),
        url: governance.repositories.get(&check.repository).cloned(),
        blocks: governance.constitution.ratified_blocks(&check.repository).cloned().collect(),
        requested,
    }))
}

/// Records the first result of a job, whether the check has passed or not. A repeat of that receipt is accepted without
/// an event, and a different receipt is refused.
pub(crate) fn report(state: &Authority, signed: &Signed<GateReceipt>) -> Decision {
    let governance = governance(state)?;
    let receipt = signed.record();
    let envelope = signed.envelope();
    check_scope(governance, signed.scope())?;
    let block_count = receipt.check.as_ref().map_or(0, |it| it.blocks.len());
    let traffic = receipt.check.as_ref().and_then(|it| it.traffic.as_deref());
    // The traffic, which lists the contacted hosts, needs no size limit here: `terms.permits` limits it further down.
    let traffic_bytes = traffic.map_or(0, |it| it.to_canonical().len());
    let notes_bytes = if governance.feature_level >= TEAM_LEVEL { CHECK_NOTES_BYTES_MAX } else { 0 };
    let coverage_bytes = if governance.feature_level >= COVERAGE_LEVEL { CHECK_COVERAGE_BYTES_MAX } else { 0 };
    let added_bytes = block_count * BLOCK_SCOPE_BYTES_MAX + traffic_bytes + notes_bytes + coverage_bytes;
    ensure(envelope.body.0.len() <= CHECK_RECEIPT_BYTES_MAX + added_bytes, Refusal::LimitExceeded)?;
    let runner = governance.subject_by_key(signed.key()).ok_or(Refusal::Unauthorized)?;
    let id = receipt.job_id().ok_or(Refusal::CandidateMismatch)?;
    let details = receipt.check.as_ref().ok_or(Refusal::CandidateMismatch)?;
    let job = state.checks.get(&id).ok_or(Refusal::Expired)?;
    if let Some(first) = &job.result {
        ensure(first.receipt == *envelope, Refusal::AlreadySpent)?;
        return Ok((Vec::new(), Acceptance::CheckReported { job_id: id }));
    }
    // A runner that began before the level was raised has its notes in sentences. It must run the check again.
    ensure(governance.feature_level < NOTE_LEVEL || receipt.has_typed_notes(), Refusal::FeatureLevel)?;
    ensure(details.request_id == job.request_id, Refusal::AlreadySpent)?;
    let check = governance.requested_check(&job.request).ok_or(Refusal::StaleScope)?;
    ensure(governance.may_check(runner, check, &job.requester), Refusal::Unauthorized)?;
    // A policy clause identifies a receipt by its `gate_id` alone, so that name must belong to the check that has run.
    ensure(receipt.gate_id == check.name && receipt.command == check.command, Refusal::StaleScope)?;
    let blocks = || governance.constitution.ratified_blocks(&check.repository);
    let has_all_blocks =
        blocks().count() == block_count && blocks().zip(&details.blocks).all(|(block, scope)| block.has_scope(scope));
    // Only a check with test paths may report on the old tests, which are the tests of the base.
    let old_tests_fit = details.old_tests.is_none() || !check.terms.test_paths.is_empty();
    ensure(has_all_blocks && old_tests_fit && traffic.is_none_or(|it| check.terms.permits(it)), Refusal::StaleScope)?;
    let event = Event::CheckReported {
        runner: runner.subject_id.clone(),
        receipt: Box::new(receipt.clone()),
        envelope: envelope.clone(),
    };
    Ok((vec![event], Acceptance::CheckReported { job_id: id }))
}

/// What the receipts of a landing say.
#[derive(Default)]
pub(crate) struct CheckFindings {
    /// The checks whose defining paths the landing changes.
    pub(crate) redefined: Vec<Name>,
    /// The notes about the checks.
    pub(crate) notes: Vec<IntentNote>,
    /// One receipt for each block that the landing touches.
    pub(crate) blocks: Vec<BlockReceipt>,
    /// What the results so far say about each block: its versions, and whether the commit touches it.
    block_scopes: Vec<BlockScope>,
    /// The files that none of these results has tested, and the check that says most about them.
    untested: Option<(Name, UntestedFiles)>,
}

/// Refuses a landing unless each required check is waived, or has a passed receipt among the evidence. The checks of
/// the ref are always required. Their receipts say which blocks the landing touches, and the checks of those blocks are
/// required too.
///
/// No later step repeats this test, because a change of the checks or of a runner voids the intent.
///
/// A review intent may have an earlier tip of the branch as its base, which `may_be_review` allows.
pub(crate) fn check_landing(
    state: &Authority,
    governance: &Governance,
    caller: &ClientIdentity,
    proposal: &ActionProposal,
    may_be_review: bool,
) -> Result<CheckFindings, Refusal> {
    let base = proposal.base.as_ref();
    let waived = &proposal.waived_checks;
    let Some(land) = proposal.payload.land() else {
        ensure(base.is_none() && waived.is_empty(), Refusal::NotSupported)?;
        return Ok(CheckFindings::default());
    };
    let constitution = &governance.constitution;
    let branch = &land.resource;
    let expected = (proposal.expected_boundary_version, proposal.expected_contract_version);
    // If the constitution has no blocks, `decide::effects` refuses wrong versions later. Earlier builds refuse them
    // there too, and all builds must give the same refusal.
    let is_current = constitution.blocks.is_empty() || expected == constitution.block_versions(&branch.repository);
    require(is_current, Refusal::StaleScope, Bug::StaleBlockLands)?;
    let required = || constitution.possible_checks_of(branch);
    ensure(waived.is_sorted_by(|a, b| a < b), Refusal::NotCanonical)?;
    let waives_only_required = waived.iter().all(|name| required().any(|it| it.name == *name));
    ensure(waives_only_required, Refusal::StaleScope)?;
    let is_base_irrelevant = base.is_none() && required().next().is_none();
    let is_base_accepted = is_base_irrelevant || state.knows_base(land, base);
    require(is_base_accepted || may_be_review, Refusal::StaleHead, Bug::AnyBaseCounts)?;

    let mut findings = CheckFindings::default();
    findings.require_passed(state, caller, proposal, land, constitution.checks_of(branch))?;
    for block in constitution.touched_blocks(branch, &findings.block_scopes) {
        let required = block.checks_of(branch).filter(|_| !Bug::BlockUnchecked.planted());
        let checks = findings.require_passed(state, caller, proposal, land, required)?;
        let scope = block.scope_in(&findings.block_scopes);
        findings.blocks.push(BlockReceipt { scope, checks });
    }
    let untested =
        findings.untested.take().and_then(|(name, files)| Some(IntentNote::Remark { name, note: files.note()? }));
    findings.notes.extend(untested);
    Ok(findings)
}

impl CheckFindings {
    /// Demands a passed result for each of `checks` that is not waived, and adds what the result says to `self`.
    /// Returns the name of each such check with the digest of its receipt.
    fn require_passed<'a>(
        &mut self,
        state: &Authority,
        caller: &ClientIdentity,
        proposal: &ActionProposal,
        land: &LandPayload,
        checks: impl Iterator<Item = &'a CheckRule>,
    ) -> Result<Vec<(Name, Digest)>, Refusal> {
        let mut receipts = Vec::new();
        for check in checks.filter(|check| !proposal.waived_checks.contains(&check.name)) {
            let job = state.check_job(land, proposal.base.as_ref(), check);
            let passed = job.and_then(|job| state.passed_check(job, &caller.subject_id));
            let passed = passed.filter(|result| proposal.evidence.contains(&result.receipt.evidence_digest()));
            require(passed.is_some(), Refusal::CheckMissing, Bug::LandsUnchecked)?;
            // Only the planted bug gets here without a result.
            let Some(passed) = passed else { continue };
            if passed.is_redefined && !Bug::RedefinedCheckCounts.planted() {
                self.redefined.push(check.name.clone());
            }
            // A result from below feature level 11 has no notes, so the runner's statement about old tests is used.
            let statement = passed.weakened.as_deref().filter(|_| passed.notes.is_empty());
            let is_reported =
                |note: &&LandingNote| note.kind != NoteKind::Redefined || !Bug::RedefinedCheckCounts.planted();
            let remarks = passed
                .notes
                .iter()
                .filter(is_reported)
                .map(|note| IntentNote::Remark { name: check.name.clone(), note: note.clone() });
            let notes = remarks.chain(
                statement
                    .map(|old_tests| IntentNote::OldTests { check: check.name.clone(), statement: old_tests.clone() }),
            );
            self.notes.extend(notes.filter(|_| !Bug::WeakenedTestsCount.planted()));
            self.block_scopes.extend_from_slice(&passed.blocks);
            if let Some(untested) = &passed.untested {
                self.narrow_untested(&check.name, untested);
            }
            receipts.push((check.name.clone(), passed.receipt.evidence_digest()));
        }
        Ok(receipts)
    }

    /// Keeps only the untested files that this check has not tested either.
    fn narrow_untested(&mut self, check: &Name, untested: &UntestedFiles) {
        self.untested = Some(match self.untested.take() {
            Some((name, earlier)) if earlier.cause <= untested.cause => (name, earlier.also_in(untested)),
            Some((_, earlier)) => (check.clone(), earlier.also_in(untested)),
            None => (check.clone(), untested.clone()),
        });
    }
}
