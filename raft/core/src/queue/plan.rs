//! Computes the next step of each landing request from the state. The git gate's service takes these steps.
//!
//! The *line* consists of the entries of one ref that are expected to land, in order. An entry that waits for persons,
//! for a forge or for its parent stays *outside the line*, so that it holds up no other entry. An *exact* request lands
//! the agent's own commit. For any other request, the gate builds a new commit.
//!
//! ```text
//!   head ◀─ first entry ◀─ second entry ◀─ …      the line: each is built and checked on the one before
//!     ▲          ▲
//!     │          └─ an entry that fails or conflicts here waits until this commit has landed
//!     └─ an entry that persons must see first
//! ```

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::limits::{QUEUE_AHEAD_MAX, REQUEST_INTENTS_MAX, TEAM_LEVEL};
use redlatch_types::records::{
    AuthorityVariant, BlockScope, BuildResult, ChangeApproval, CheckRule, EndedRequest, GitRef, LandPayload,
    LandingMethod, ParentRequest, RequestEnd, ResourceRef,
};
use redlatch_types::{Bytes, Digest, Envelope, IntentDigest, Name, Refusal, SubjectId};

use super::proposal::{approves_change, decider};
use super::{Built, Entry};
use crate::authority::{Authority, EffectStage, Governance, IntentStage};
use crate::checks::{CheckJob, CheckResult};
use crate::planted::Bug;
use crate::{declined, mission};

/// What a request needs next.
///
/// The usual order is `List` → `Build` → `RequestCheck` → `Checks` → `Freeze` → `Decision` → `Move`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Step {
    /// The gate builds the request on this commit, or with `None` on the head that it finds in the repository. The flag
    /// is set if the commit has not landed yet.
    #[n(1)]
    Build(#[n(0)] Option<Bytes>, #[n(1)] bool),
    /// The gate requests the check with this digest.
    #[n(2)]
    RequestCheck(#[n(0)] Digest),
    /// Runners run these checks.
    #[n(3)]
    Checks(#[n(0)] Vec<Name>),
    /// The request waits for the request with this id.
    #[n(4)]
    Behind(#[n(0)] Digest),
    /// A rollback, or a landing outside the queue, holds the ref.
    #[n(5)]
    Reserved,
    /// The gate freezes the intent, with these receipts.
    #[n(6)]
    Freeze(#[n(0)] Vec<Digest>),
    /// These persons can answer this intent.
    #[n(7)]
    Persons(#[n(0)] IntentDigest, #[n(1)] Vec<SubjectId>),
    /// The leader's coordinator gets this intent decided and committed.
    #[n(8)]
    Decision(#[n(0)] IntentDigest),
    /// The gate moves the ref for this intent.
    #[n(9)]
    Move(#[n(0)] IntentDigest),
    /// The gate drops this intent, which can no longer land.
    #[n(10)]
    Drop(#[n(0)] IntentDigest),
    /// The gate ends the request.
    #[n(11)]
    End(#[n(0)] Box<EndedRequest>),
    /// The relay opens the pull request of a mission, and waits for this many approvals on the forge.
    #[n(12)]
    Forge(#[n(0)] u32),
    /// The gate lists the request's commits and changed lines. If the request has a parent, the list covers only what
    /// is above this commit of the parent.
    #[n(13)]
    List(#[n(0)] Option<Bytes>),
    /// Like [`Step::Build`], for only the commits above this parent, which has landed.
    #[n(14)]
    BuildChild(#[n(0)] Option<Bytes>, #[n(1)] bool, #[n(2)] ParentRequest),
}

impl Authority {
    /// The requests on the chosen refs, each with its next step. The requests of one ref are listed in the order in
    /// which they get their turn.
    pub fn queue_plan(&self, is_chosen: impl Fn(&GitRef) -> bool) -> Vec<(&Entry, Step)> {
        let Some(governance) = &self.governance else {
            return Vec::new();
        };
        let mut entries = Vec::from_iter(self.queue.iter().filter(|it| is_chosen(&it.request.land.resource)));
        // Entries that already have an intent come first, so a landing that persons have approved for the present head
        // does not wait for the line. A mission's exact commit comes next, because any other landing would void that
        // commit together with its review. The sort is stable, and `false` sorts first.
        let is_exact_in_mission =
            |it: &Entry| it.request.mission_id.is_some() && it.request.method == LandingMethod::Exact;
        entries.sort_by_key(|it| (it.intent.is_none(), !is_exact_in_mission(it)));
        // Each gate has its own line, so a gate whose service is not running blocks no other gate.
        let mut lines: BTreeMap<(&GitRef, &SubjectId), Line> = BTreeMap::new();
        let planned = entries.into_iter().map(|entry| {
            let line = lines.entry((&entry.request.land.resource, &entry.request.executor_subject_id)).or_default();
            (entry, Planner { state: self, governance, entry }.step(line))
        });
        let mut plan = Vec::new();
        for (entry, step) in planned {
            if matches!(step, Step::RequestCheck(_))
                && let Some(earlier) = user_of_same_jobs(&plan, entry)
            {
                plan.push((entry, Step::Behind(earlier)));
            } else {
                plan.push((entry, step));
            }
        }
        plan
    }
}

/// Whether a request is *pinned*: it may land only on the head that it names. Only exact requests are pinned.
///
/// From [`TEAM_LEVEL`] on, an exact request may land as any fast-forward, unless it creates its ref, brings evidence or
/// belongs to a mission. Evidence and a mission's verdicts hold only for one base.
pub(crate) fn is_pinned(state: &Authority, entry: &Entry) -> bool {
    let request = &entry.request;
    let is_plain = !request.land.old.0.is_empty() && request.evidence.is_empty() && request.mission_id.is_none();
    request.method == LandingMethod::Exact && (state.feature_level() < TEAM_LEVEL || !is_plain)
}

/// Finds an earlier request in the plan that has the same landing as `entry`, and still needs its check jobs. `entry`
/// must wait for that request, or the two would replace each other's jobs without end.
fn user_of_same_jobs(plan: &[(&Entry, Step)], entry: &Entry) -> Option<Digest> {
    let needs_jobs = |it: &Step| {
        matches!(it, Step::RequestCheck(_) | Step::Checks(_) | Step::Reserved | Step::Freeze(_) | Step::End(_))
    };
    let landing = entry.landing();
    plan.iter().find(|(it, step)| needs_jobs(step) && it.landing() == landing).map(|(it, _)| it.id)
}

/// The entries of one ref that are expected to land.
#[derive(Default)]
struct Line {
    /// The last entry, with its commit if it has one yet.
    last: Option<(Digest, Option<Bytes>)>,
    length: usize,
}

impl Line {
    /// Adds an entry with its commit, on which the next entry can be built.
    fn push_built(&mut self, entry: &Entry) {
        self.last = Some((entry.id, entry.landing().map(|it| it.new)));
        self.length += 1;
    }

    /// Adds an entry without a usable commit, for which the next entry must wait.
    fn push_unbuilt(&mut self, entry: &Entry) {
        self.last = Some((entry.id, None));
        self.length += 1;
    }

    /// Returns `step_if_first` if the line is empty. Otherwise returns the step that waits for the line's last entry.
    fn wait_or(&self, step_if_first: Step) -> Step {
        self.last.as_ref().map_or(step_if_first, |(id, _)| Step::Behind(*id))
    }
}

/// How far the checks of a build are.
#[derive(Default)]
struct Checks {
    /// The digest of the first check that the gate must still request.
    missing: Option<Digest>,
    running: Vec<Name>,
    /// The receipt of a check that has failed and has no try left.
    failed: Option<Envelope>,
    /// The digests of the receipts of the passed checks.
    passed: Vec<Digest>,
    /// The blocks that the passed checks have reported.
    blocks: Vec<BlockScope>,
}

/// What a build is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The built commit itself lands.
    Landing,
    /// Persons approve the change, and not one commit.
    Review,
}

/// Plans one entry.
struct Planner<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    entry: &'a Entry,
}

impl Planner<'_> {
    /// Returns the entry's next step, and adds the entry to the line if it is expected to land.
    fn step(&self, line: &mut Line) -> Step {
        let state = self.state;
        let entry = self.entry;
        let request = &self.entry.request;
        if let Some(intent) = entry.intent {
            let step = self.step_of_intent(intent);
            if matches!(step, Step::Drop(_)) {
                line.push_unbuilt(entry);
            } else if !matches!(step, Step::Persons(..)) {
                line.push_built(entry);
            }
            return step;
        }
        if let Some(step) = self.step_in_stack() {
            return step;
        }
        match entry.review.as_ref().map(|it| it.intent_digest) {
            Some(review) if !state.holds(review) && !Bug::ApprovalOutlivesEpoch.planted() => Step::Drop(review),
            Some(review) if !state.is_approved(review) => self.persons(review),
            _ if state.has_open_rollback(&ResourceRef::GitRef(request.land.resource.clone())) => Step::Reserved,
            _ if is_pinned(state, entry) && !state.knows_base(&request.land, request.base.as_ref()) => {
                self.refuse(Refusal::StaleHead)
            }
            _ if self.governance.is_free(&request.land.resource) => self.refuse(Refusal::NotSupported),
            _ if entry.intents_frozen >= REQUEST_INTENTS_MAX => self.refuse(Refusal::LimitExceeded),
            _ if let Some(step) = self.step_on_forge() => step,
            _ if self.lacks_runner() => self.step_outside_line(Purpose::Landing),
            // The request has no review, and cannot land without persons.
            None if !decider(state, self.governance, entry).is_autonomous => {
                let purpose = if approves_change(self.governance, entry) { Purpose::Review } else { Purpose::Landing };
                self.step_outside_line(purpose)
            }
            Some(_) | None => self.step_in(line, Purpose::Landing),
        }
    }

    /// The step of an entry whose commits are not listed yet, or whose parent is still in the queue. Such an entry is
    /// outside the line. `None` for all other entries.
    fn step_in_stack(&self) -> Option<Step> {
        let parent = self.state.parent_of(&self.entry.id);
        if self.state.is_unlisted(self.entry) {
            return Some(Step::List(parent.map(|it| it.commit.clone())));
        }
        Some(Step::Behind(self.state.request(&parent?.request_id)?.id))
    }

    /// The step of an entry that must wait, outside the line, for a pull request or approvals on its forge. `None` for
    /// all other entries. A request that creates its ref never waits, because no pull request can create a ref.
    fn step_on_forge(&self) -> Option<Step> {
        let request = &self.entry.request;
        let repository = &request.land.resource.repository;
        if self.entry.on_forge.is_ready || request.land.old.0.is_empty() || !self.state.is_relayed(repository) {
            return None;
        }
        let approvals = self.governance.constitution.forge_rules_of(repository).approvals;
        (approvals > 0 || request.mission_id.is_some()).then_some(Step::Forge(approvals))
    }

    fn is_exact(&self) -> bool {
        self.entry.request.method == LandingMethod::Exact
    }

    /// Whether a required check has no runner that may run it for this agent. Such an entry stays outside the line,
    /// which it would otherwise hold up until it expires.
    fn lacks_runner(&self) -> bool {
        let governance = self.governance;
        let request = &self.entry.request;
        let mut needed = governance.constitution.checks_of(&request.land.resource);
        needed.any(|check| {
            let mut runners = check.runners.iter().filter_map(|it| governance.enrolled(it));
            !self.state.waived_checks(self.entry).contains(&check.name)
                && !runners.any(|it| governance.may_check(it, check, &self.entry.agent))
        })
    }

    /// The step of an entry that already has the intent `digest`. An intent that can no longer land is dropped.
    fn step_of_intent(&self, digest: IntentDigest) -> Step {
        let state = self.state;
        let Some(live) = state.intents.get(&digest) else {
            return Step::Drop(digest);
        };
        let intent = &live.intent;
        let resource = state.resources.get(&self.entry.request.land.resource.id());
        // `None` means that the intent is not committed yet.
        match state.effect_of(digest) {
            Some((EffectStage::Withheld(_) | EffectStage::Failed(_), _)) => Step::Drop(digest),
            Some((EffectStage::Unclaimed, _)) | None if !state.is_current(digest) => Step::Drop(digest),
            Some(_) if state.has_lapsed(self.entry) => Step::Drop(digest),
            Some(_) => Step::Move(digest),
            None if resource.is_some_and(|it| it.store_version != intent.expected_store_version)
                || declined::check_intent(state, intent).is_err()
                || mission::check_intent_step(state, intent).is_err() =>
            {
                Step::Drop(digest)
            }
            None if intent.required_authority_variant == AuthorityVariant::Human
                && live.stage == IntentStage::Frozen
                && !state.is_approved(digest) =>
            {
                self.persons(digest)
            }
            None => Step::Decision(digest),
        }
    }

    fn persons(&self, digest: IntentDigest) -> Step {
        Step::Persons(digest, self.state.awaited_persons(digest))
    }

    /// The step of an entry that is built on the head, and that holds up no other entry.
    fn step_outside_line(&self, purpose: Purpose) -> Step {
        self.step_in(&mut Line::default(), purpose)
    }

    /// The step of an entry that comes next in this line. The entry needs a build on the line's last commit, or on the
    /// ref's head if the line is empty.
    ///
    /// A build for a review stays valid when the head moves, so a busy ref cannot starve the review.
    fn step_in(&self, line: &mut Line, purpose: Purpose) -> Step {
        let land = &self.entry.request.land;
        // Wait if the entry in front has no commit, if the line is full, or if an exact request names another base.
        let onto = match &line.last {
            Some((_, Some(commit))) if line.length < QUEUE_AHEAD_MAX && (!self.is_exact() || *commit == land.old) => {
                Some(commit.clone())
            }
            Some((id, _)) => return Step::Behind(*id),
            None => self.state.head_of(&land.resource).cloned(),
        };
        let accepts_any_head = onto.is_none() || purpose == Purpose::Review;
        let fits = |it: &&Built| {
            let is_on_base = Some(&it.build.onto) == onto.as_ref() || (accepts_any_head && !it.is_ahead);
            is_on_base && it.epoch == self.governance.epoch.autonomy_epoch
        };
        let Some(built) = self.entry.built.as_ref().filter(fits) else {
            let is_ahead = line.last.is_some();
            line.push_unbuilt(self.entry);
            return match self.state.parent_of(&self.entry.id).filter(|_| !self.is_exact()) {
                Some(parent) => Step::BuildChild(onto, is_ahead, parent.clone()),
                None => Step::Build(onto, is_ahead),
            };
        };
        match &built.build.result {
            BuildResult::Commit(_, _, change) => match self.review_of_another_change(change) {
                Some(review) => line.wait_or(Step::Drop(review)),
                None => self.step_of_commit(line),
            },
            // For an exact request, a conflict means that its commit is no fast-forward.
            BuildResult::Conflict(_) if self.is_exact() && !is_pinned(self.state, self.entry) => {
                self.blame(line, self.end(RequestEnd::Refused, Refusal::StaleHead))
            }
            BuildResult::Conflict(reason) => {
                let remarks = vec![(self.entry.request.executor_subject_id.clone(), reason.clone())];
                self.blame(line, EndedRequest { remarks, ..self.end(RequestEnd::Conflict, Refusal::StaleHead) })
            }
            BuildResult::Empty => self.blame(line, self.end(RequestEnd::Empty, Refusal::UnlandableCandidate)),
        }
    }

    /// Returns the entry's review, if that review is about a change other than the one that was just built.
    fn review_of_another_change(&self, change: &Digest) -> Option<IntentDigest> {
        let review = self.entry.review.as_ref()?.intent_digest;
        let signed = self.state.intents.get(&review).and_then(|it| it.intent.change.as_deref());
        let is_same = matches!(signed, Some(ChangeApproval::Review(it, _)) if it == change);
        (!is_same && !Bug::ApprovalCoversAnyChange.planted()).then_some(review)
    }

    /// The step of an entry whose build has made a commit: first its checks, and then the freeze of its intent.
    fn step_of_commit(&self, line: &mut Line) -> Step {
        let checks = self.entry.landing().map(|it| self.checks(&it)).unwrap_or_default();
        if checks.failed.is_some() {
            let end = self.end(RequestEnd::CheckFailed, Refusal::CheckMissing);
            return self.blame(line, EndedRequest { receipt: checks.failed, ..end });
        }
        let resource = self.state.resources.get(&self.entry.request.land.resource.id());
        let is_reserved = resource.and_then(|it| it.reserved_by).is_some_and(|it| self.state.has_pending_effect(&it));
        let step = match checks.missing {
            Some(check) => Step::RequestCheck(check),
            None if !checks.running.is_empty() => Step::Checks(checks.running),
            None if Bug::UnlandedBaseCounts.planted() => Step::Freeze(checks.passed),
            None => line.wait_or(if is_reserved { Step::Reserved } else { Step::Freeze(checks.passed) }),
        };
        line.push_built(self.entry);
        step
    }

    /// Collects the state of all checks of a landing. The ref's own checks come first. Once they have passed, their
    /// results list the touched blocks, and the checks of those blocks are added.
    fn checks(&self, land: &LandPayload) -> Checks {
        let rules = &self.governance.constitution;
        let mut checks = Checks::default();
        rules.checks_of(&land.resource).for_each(|it| self.add_check(&mut checks, land, it));
        if checks.missing.is_none() && checks.running.is_empty() && checks.failed.is_none() {
            for block in rules.touched_blocks(&land.resource, &checks.blocks) {
                block.checks_of(&land.resource).for_each(|it| self.add_check(&mut checks, land, it));
            }
        }
        checks
    }

    fn add_check(&self, checks: &mut Checks, land: &LandPayload, check: &CheckRule) {
        let state = self.state;
        let entry = self.entry;
        if state.waived_checks(entry).contains(&check.name) {
            return;
        }
        let requested = state.requested(entry);
        // The runner must have rebuilt the commit, to confirm the gate's build. It does so only in a job that was
        // queued for the same change. An exact request has no build to confirm, so any job for its landing will do.
        let is_usable = |job: &&CheckJob| {
            self.is_exact()
                || job.queued.as_ref().is_some_and(|(_, it)| {
                    (&it.base, &it.head, it.method) == (&requested.base, &requested.head, requested.method)
                })
        };
        let job = state.check_job(land, entry.request.base.as_ref(), check).filter(is_usable);
        // A failure counts only in this request's own job, so a new request tries a failed check again.
        let is_for_this_request = |job: &&CheckJob| job.queued.as_ref().is_some_and(|(_, it)| *it == requested);
        let is_last_failure = |it: &&CheckResult| !it.has_passed && !it.has_try_left;
        if let Some(result) = job.and_then(|it| state.passed_check(it, &entry.agent)) {
            checks.passed.push(result.receipt.evidence_digest());
            checks.blocks.extend_from_slice(&result.blocks);
        } else if let Some(result) =
            job.filter(is_for_this_request).and_then(|it| it.result.as_ref()).filter(is_last_failure)
        {
            checks.failed = Some(result.receipt.clone());
        } else if job
            .is_some_and(|it| state.open_check(it).is_some() && state.check_stopped_by(land, &it.requester).is_none())
        {
            checks.running.push(check.name.clone());
        } else {
            checks.missing = checks.missing.or(Some(check.digest()));
        }
    }

    /// Ends the request for a failure, but only if the line is empty. Otherwise the entry waits, because the failure
    /// may be the fault of an entry in front of it.
    fn blame(&self, line: &Line, end: EndedRequest) -> Step {
        let end = Step::End(Box::new(end));
        if Bug::BlamedForEarlierEntry.planted() { end } else { line.wait_or(end) }
    }

    fn refuse(&self, refusal: Refusal) -> Step {
        Step::End(Box::new(self.end(RequestEnd::Refused, refusal)))
    }

    fn end(&self, cause: RequestEnd, refusal: Refusal) -> EndedRequest {
        super::end(self.entry, cause, Some(refusal))
    }
}
