//! Named checks: the requests that wait for a runner, and their results.
//!
//! ```text
//!   request ─▶ job ─ a runner reports ─▶ result ─▶ the freeze of a landing demands it
//!               ▲                          │
//!               └──── another try ◀─ failed┘
//! ```
//!
//! A proposer requests a check directly, or a git gate requests it for an entry of the landing queue. The journal does
//! not know which runner works on a job. The first result counts.
//!
//! This file has the queries about jobs, and the functions with which `evolve` stores requests and results.

mod blocks;
mod decide;
mod state;
pub(crate) mod summary;
pub(crate) mod trial;
mod tries;

use redlatch_types::event::{Acceptance, Origination};
use redlatch_types::limits::{CHECK_TTL_MS, CHECKS_KEPT_PER_SUBJECT_MAX, COVERAGE_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{
    ActorKind, BaseBranch, CheckAssignment, CheckRequest, CheckRule, ClientIdentity, GateReceipt, GateVerdict, GitRef,
    LandPayload,
};
use redlatch_types::{Envelope, MissionNumber, Refusal, SubjectId};

pub(crate) use blocks::{amended, landed};
pub(crate) use decide::{assignment, check_landing, report, request};
pub(crate) use state::TriedTree;
pub use state::{CheckJob, CheckResult, LatestBlockReceipt};

use crate::authority::{Authority, Governance};
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;
use crate::updates::store_first_outcome;

impl Governance {
    /// The definition that a request names, if the constitution can require it for the request's ref.
    pub fn requested_check<'a>(&'a self, request: &'a CheckRequest) -> Option<&'a CheckRule> {
        let mut required = self.constitution.possible_checks_of(&request.land.resource);
        required.find(|check| check.digest() == request.definition_digest)
    }

    /// Whether a subject may run this check for a proposer. No person checks their own work.
    pub fn may_check(&self, runner: &ClientIdentity, check: &CheckRule, proposer: &SubjectId) -> bool {
        let proposer = self.subjects.get(proposer).map(ClientIdentity::person);
        runner.actor_kind == ActorKind::Runner
            && check.runners.contains(&runner.subject_id)
            && runner.scopes.contains(&check.repository)
            && proposer != Some(runner.person())
    }
}

impl Authority {
    /// The job for one check of a landing.
    pub(crate) fn check_job(
        &self,
        land: &LandPayload,
        base: Option<&BaseBranch>,
        check: &CheckRule,
    ) -> Option<&CheckJob> {
        let request = CheckRequest {
            land: land.clone(),
            base: base.cloned(),
            definition_digest: check.digest(),
            pull_request: None,
        };
        self.checks.get(&request.job_id())
    }

    /// Returns the check's definition if the job still needs a runner. `None` if the job has a result, or if no landing
    /// could use a result.
    pub fn open_check<'a>(&'a self, job: &'a CheckJob) -> Option<&'a CheckRule> {
        let governance = self.governance.as_ref()?;
        let request = &job.request;
        // A job can outlive the landing request for which it was made, but only if it checks the agent's own commit. A
        // later request can use that result. A commit that the git gate has built is of no use to a later request,
        // which would build a different commit.
        // From `TEAM_LEVEL` on, such a later request must already be open. Otherwise a test that hangs would keep its
        // runner busy for nothing.
        let is_wanted = || {
            governance.feature_level < TEAM_LEVEL
                || self.queue.iter().any(|entry| entry.request.land.new == request.land.new)
        };
        let is_own_commit =
            job.queued.as_ref().is_none_or(|(_, requested)| requested.head == request.land.new && is_wanted());
        let is_usable_later = || is_own_commit && self.knows_base(&request.land, request.base.as_ref());
        let is_open = job.result.is_none()
            && governance.enrolled(&job.requester).is_some()
            && (self.is_queued(job) || is_usable_later());
        if is_open { governance.requested_check(request) } else { None }
    }

    /// Whether the job checks the commit that the git gate has built last for an open landing request.
    fn is_queued(&self, job: &CheckJob) -> bool {
        let entry = job.queued.as_ref().and_then(|(_, requested)| self.request(&requested.request_id));
        entry.and_then(|entry| entry.landing()).is_some_and(|land| land == job.request.land)
    }

    /// The result of a job, if a landing of this proposer can use it.
    pub fn passed_check<'a>(&'a self, job: &'a CheckJob, proposer: &SubjectId) -> Option<&'a CheckResult> {
        let governance = self.governance.as_ref()?;
        let result = job.result.as_ref().filter(|it| it.has_passed)?;
        let runner = governance.subject_by_key(&result.receipt.key)?;
        let is_usable = result.receipt.scope == governance.scope()
            && governance.may_check(runner, governance.requested_check(&job.request)?, proposer)
            && self.check_stopped_by(&job.request.land, &runner.subject_id).is_none();
        is_usable.then_some(result)
    }

    /// Returns the refusal if a stop forbids `subject` to request or run a check of this landing.
    pub fn check_stopped_by(&self, land: &LandPayload, subject: &SubjectId) -> Option<Refusal> {
        fence(self, PositiveAct::Check { repository: &land.resource.repository, party: subject }).err()
    }

    /// Whether the base of a landing agrees with the tips that the journal knows.
    ///
    /// Usually `base` is `None`, and the base is the branch's old tip, which the git gate also compares with the
    /// repository. A new branch has no old tip. It may name the tip of a protected branch as `base`, if that branch
    /// needs at least the same checks.
    pub fn knows_base(&self, land: &LandPayload, base: Option<&BaseBranch>) -> bool {
        let is_current = self.tip_of(&land.resource).is_none_or(|it| *it == land.old);
        let (Some(base), Some(governance)) = (base, &self.governance) else {
            return is_current;
        };
        let base_branch = GitRef { repository: land.resource.repository.clone(), reference: base.reference.clone() };
        let mut required = governance.constitution.possible_checks_of(&land.resource);
        is_current
            && land.old.0.is_empty()
            && !base.head.0.is_empty()
            && self.tip_of(&base_branch) == Some(&base.head)
            && required.all(|it| it.covers(&base_branch))
    }
}

/// Stores a request as a job without a result. If the requester has too many jobs, this forgets its oldest job that
/// neither a runner nor the landing queue still needs.
pub(crate) fn requested(state: &mut Authority, assignment: &CheckAssignment, origin: &Origination) {
    let id = assignment.request.job_id();
    let entry = assignment.requested.as_ref().and_then(|it| state.request(&it.request_id));
    let requester = entry.map_or(&origin.subject_id, |it| &it.agent).clone();
    store_first_outcome(state, origin, Acceptance::CheckRequested { job_id: id });
    state.checks.remove(&id);
    let jobs_of_requester = || state.checks.iter().filter(|(_, it)| it.requester == requester);
    let unneeded = jobs_of_requester().filter(|(_, job)| state.open_check(job).is_none() && !state.is_queued(job));
    let oldest = unneeded.min_by_key(|(_, it)| it.requested_at).map(|(id, _)| *id);
    if let Some(oldest) = oldest
        && jobs_of_requester().count() >= CHECKS_KEPT_PER_SUBJECT_MAX
    {
        state.checks.remove(&oldest);
    }
    let job = CheckJob {
        request: assignment.request.clone(),
        requester,
        queued: assignment.requested.clone().map(|it| (origin.subject_id.clone(), it)),
        request_id: origin.event_id,
        requested_at: state.clock.state_time,
        result: None,
        mission: mission_of(state, assignment).filter(|_| assignment.check.terms.has_hosts()),
    };
    state.checks.insert(id, job);
}

/// Returns the mission to which a job belongs. For a job of the landing queue, the landing request names the mission.
/// Any other job belongs to the mission that holds the slot, if that mission's last run has made the commit.
fn mission_of(state: &Authority, assignment: &CheckAssignment) -> Option<MissionNumber> {
    if let Some(requested) = &assignment.requested {
        return state.request(&requested.request_id)?.request.mission_id.as_ref()?.number();
    }
    let number = state.mission_in_slot()?;
    let landing_of_run = state.mission(number)?.work.run.as_ref()?.landing()?;
    (landing_of_run == assignment.request.land).then_some(number)
}

/// Stores a result. If the job belongs to a mission, this adds the hosts that the check has contacted to the mission's
/// privacy receipt.
pub(crate) fn reported(state: &mut Authority, runner: &SubjectId, receipt: &GateReceipt, envelope: &Envelope) {
    let Some(id) = receipt.job_id() else { return };
    let Some(job) = state.checks.get(&id).cloned() else { return };
    if let Some(traffic) = receipt.check.as_ref().and_then(|it| it.traffic.as_ref())
        && let Some(mission) = state.missions.as_mut().and_then(|it| it.live.get_mut(&job.mission?))
    {
        mission.work.usage.traffic.add(traffic);
    }
    let mut result = CheckResult {
        runner: runner.clone(),
        receipt: envelope.clone(),
        has_passed: receipt.check(&job.request.land.candidate_digest()).is_ok(),
        is_redefined: receipt.check.as_ref().is_none_or(|it| it.is_redefined),
        blocks: receipt.check.iter().flat_map(|it| it.blocks.clone()).collect(),
        weakened: receipt.check.as_ref().and_then(|it| it.old_tests.clone()).filter(|it| it.are_weakened()),
        notes: Vec::new(),
        has_try_left: false,
        untested: receipt.untested(),
    };
    if state.feature_level() >= TEAM_LEVEL && result.has_passed {
        result.notes.extend(receipt.redefinition().into_iter().chain(receipt.weakenings()).chain(receipt.guarded()));
    }
    let check = state.governance.as_ref().and_then(|it| it.requested_check(&job.request));
    if let Some(tries) = check.map(|it| it.options.tries)
        && (tries.is_some() || state.feature_level() >= COVERAGE_LEVEL)
    {
        tries::count(state, receipt, tries, &mut result);
    }
    if receipt.verdict_and_findings.verdict == GateVerdict::NotRun {
        waive(state, &job, receipt);
    }
    state.checks.insert(id, CheckJob { result: Some(result), ..job });
}

/// Waives a check that a runner could not run, for the request whose job it was. A mission needs its checks.
fn waive(state: &mut Authority, job: &CheckJob, receipt: &GateReceipt) {
    let Some((_, requested)) = &job.queued else { return };
    let mut entries = state.queue.iter().filter(|entry| entry.request.mission_id.is_none());
    let Some(id) = entries.find(|entry| state.requested(entry) == *requested).map(|entry| entry.id) else { return };
    let not_run = state.request_facts.entry(id).or_default().not_run.get_or_insert_default();
    not_run.insert(receipt.gate_id.clone(), receipt.verdict_and_findings.log_digest);
}

/// Forgets the jobs that have expired.
pub(crate) fn drop_expired(state: &mut Authority) {
    let now = state.clock.state_time;
    state.checks.retain(|_, job| now < job.requested_at.saturating_add(CHECK_TTL_MS));
}
