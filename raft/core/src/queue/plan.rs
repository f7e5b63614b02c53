//! Computes the next step of each landing request from the state. The git gate's service takes these steps.
//!
//! The entries of a ref that are expected to land form a merge train. An entry that waits for persons, for a forge or
//! for its parent stays outside the train, so that it holds up no other entry. With `LandingMethod::Exact`, the agent's
//! own commit lands. For any other request, the gate builds a new commit.
//!
//! ```text
//!   tip ◀─ first entry ◀─ second entry ◀─ …      the train: each is built and checked on the one before
//!     ▲         ▲
//!     │         └─ an entry that fails or conflicts here waits until this commit has landed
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
use super::{QueuedBuild, QueuedRequest};
use crate::authority::{Authority, EffectStage, Governance, IntentStage};
use crate::checks::{CheckJob, CheckResult};
use crate::planted::Bug;
use crate::{declined, mission};

/// What a request needs next.
///
/// The usual order is `List` → `Build` → `RequestCheck` → `Checks` → `Freeze` → `Decision` → `Move`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum QueueStep {
    /// The gate builds the request.
    #[n(1)]
    Build {
        /// The commit to build on. `None` for the tip that the gate finds in the repository.
        #[n(0)]
        onto: Option<Bytes>,
        /// Whether `onto` has not landed yet.
        #[n(1)]
        is_ahead: bool,
    },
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
    /// The request waits for persons.
    #[n(7)]
    Persons {
        /// The intent to answer.
        #[n(0)]
        intent: IntentDigest,
        /// The persons who can answer it.
        #[n(1)]
        persons: Vec<SubjectId>,
    },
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
    /// Like [`QueueStep::Build`], for only the commits above the request's parent.
    #[n(14)]
    BuildChild {
        /// The commit to build on. `None` for the tip that the gate finds in the repository.
        #[n(0)]
        onto: Option<Bytes>,
        /// Whether `onto` has not landed yet.
        #[n(1)]
        is_ahead: bool,
        /// The parent, which has landed.
        #[n(2)]
        parent: ParentRequest,
    },
}

impl Authority {
    /// The requests on the chosen refs, each with its next step. The requests of one ref are listed in the order in
    /// which they get their turn.
    pub fn queue_plan(&self, is_chosen: impl Fn(&GitRef) -> bool) -> Vec<(&QueuedRequest, QueueStep)> {
        let Some(governance) = &self.governance else {
            return Vec::new();
        };
        let mut entries = Vec::from_iter(self.queue.iter().filter(|entry| is_chosen(&entry.request.land.resource)));
        // Entries that already have an intent come first, so a landing that persons have approved for the present tip
        // does not wait for the train. A mission's exact commit comes next, because any other landing would void that
        // commit together with its review. The sort is stable, and `false` sorts first.
        let is_exact_in_mission =
            |entry: &QueuedRequest| entry.request.mission_id.is_some() && entry.request.method == LandingMethod::Exact;
        entries.sort_by_key(|entry| (entry.intent.is_none(), !is_exact_in_mission(entry)));
        // Each gate has its own train, so a gate whose service is not running blocks no other gate.
        let mut trains: BTreeMap<(&GitRef, &SubjectId), MergeTrain> = BTreeMap::new();
        let planned = entries.into_iter().map(|entry| {
            let train = trains.entry((&entry.request.land.resource, &entry.request.executor_subject_id)).or_default();
            (entry, RequestPlanner { state: self, governance, entry }.step(train))
        });
        let mut plan = Vec::new();
        for (entry, step) in planned {
            if matches!(step, QueueStep::RequestCheck(_))
                && let Some(earlier) = user_of_same_jobs(&plan, entry)
            {
                plan.push((entry, QueueStep::Behind(earlier)));
            } else {
                plan.push((entry, step));
            }
        }
        plan
    }
}

/// Whether a request may land only on the base that it names. That is so only for exact requests.
///
/// From [`TEAM_LEVEL`] on, an exact request may land as any fast-forward, unless it creates its ref, brings evidence or
/// belongs to a mission. Evidence and a mission's verdicts hold only for one base.
pub(crate) fn needs_named_base(state: &Authority, entry: &QueuedRequest) -> bool {
    let request = &entry.request;
    let is_plain = !request.land.old.0.is_empty() && request.evidence.is_empty() && request.mission_id.is_none();
    request.method == LandingMethod::Exact && (state.feature_level() < TEAM_LEVEL || !is_plain)
}

/// Finds an earlier request in the plan that has the same landing as `entry`, and still needs its check jobs. `entry`
/// must wait for that request, or the two would replace each other's jobs without end.
fn user_of_same_jobs(plan: &[(&QueuedRequest, QueueStep)], entry: &QueuedRequest) -> Option<Digest> {
    let needs_jobs = |step: &QueueStep| {
        matches!(
            step,
            QueueStep::RequestCheck(_)
                | QueueStep::Checks(_)
                | QueueStep::Reserved
                | QueueStep::Freeze(_)
                | QueueStep::End(_)
        )
    };
    let landing = entry.landing();
    plan.iter().find(|(earlier, step)| needs_jobs(step) && earlier.landing() == landing).map(|(it, _)| it.id)
}

/// The entries of one ref that are expected to land.
#[derive(Default)]
struct MergeTrain {
    last: Option<TrainEntry>,
    length: usize,
}

struct TrainEntry {
    id: Digest,
    /// `None` until the entry has a usable build.
    commit: Option<Bytes>,
}

impl MergeTrain {
    /// Adds an entry with its commit, on which the next entry can be built.
    fn push_built(&mut self, entry: &QueuedRequest) {
        self.last = Some(TrainEntry { id: entry.id, commit: entry.landing().map(|it| it.new) });
        self.length += 1;
    }

    /// Adds an entry without a usable commit, for which the next entry must wait.
    fn push_unbuilt(&mut self, entry: &QueuedRequest) {
        self.last = Some(TrainEntry { id: entry.id, commit: None });
        self.length += 1;
    }

    /// Returns `step_if_first` if the train is empty. Otherwise returns the step that waits for the train's last entry.
    fn wait_or(&self, step_if_first: QueueStep) -> QueueStep {
        self.last.as_ref().map_or(step_if_first, |last| QueueStep::Behind(last.id))
    }
}

/// How far the checks of a build are.
#[derive(Default)]
struct CheckProgress {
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
enum BuildPurpose {
    /// The built commit itself lands.
    Landing,
    /// Persons approve the change, and not one commit.
    Review,
}

/// Plans one entry.
struct RequestPlanner<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    entry: &'a QueuedRequest,
}

impl RequestPlanner<'_> {
    /// Returns the entry's next step, and adds the entry to the train if it is expected to land.
    fn step(&self, train: &mut MergeTrain) -> QueueStep {
        let state = self.state;
        let entry = self.entry;
        let request = &self.entry.request;
        if let Some(intent) = entry.intent {
            let step = self.step_of_intent(intent);
            if matches!(step, QueueStep::Drop(_)) {
                train.push_unbuilt(entry);
            } else if !matches!(step, QueueStep::Persons { .. }) {
                train.push_built(entry);
            }
            return step;
        }
        if let Some(step) = self.step_in_stack() {
            return step;
        }
        match entry.review.as_ref().map(|it| it.intent_digest) {
            Some(review) if !state.is_review_valid(review) && !Bug::ApprovalOutlivesEpoch.planted() => {
                QueueStep::Drop(review)
            }
            Some(review) if !state.is_approved(review) => self.persons(review),
            _ if state.has_open_rollback(&ResourceRef::GitRef(request.land.resource.clone())) => QueueStep::Reserved,
            _ if needs_named_base(state, entry) && !state.knows_base(&request.land, request.base.as_ref()) => {
                self.refuse(Refusal::StaleHead)
            }
            _ if self.governance.is_unprotected(&request.land.resource) => self.refuse(Refusal::NotSupported),
            _ if entry.intents_frozen >= REQUEST_INTENTS_MAX => self.refuse(Refusal::LimitExceeded),
            _ if let Some(step) = self.step_on_forge() => step,
            _ if self.lacks_runner() => self.step_outside_train(BuildPurpose::Landing),
            // The request has no review, and cannot land without persons.
            None if !decider(state, self.governance, entry).is_autonomous => {
                let purpose =
                    if approves_change(self.governance, entry) { BuildPurpose::Review } else { BuildPurpose::Landing };
                self.step_outside_train(purpose)
            }
            Some(_) | None => self.step_in(train, BuildPurpose::Landing),
        }
    }

    /// The step of an entry whose commits are not listed yet, or whose parent is still in the queue. Such an entry is
    /// outside the train. `None` for all other entries.
    fn step_in_stack(&self) -> Option<QueueStep> {
        let parent = self.state.parent_of(&self.entry.id);
        if self.state.is_unlisted(self.entry) {
            return Some(QueueStep::List(parent.map(|it| it.commit.clone())));
        }
        Some(QueueStep::Behind(self.state.request(&parent?.request_id)?.id))
    }

    /// The step of an entry that must wait, outside the train, for a pull request or approvals on its forge. `None` for
    /// all other entries. A request that creates its ref never waits, because no pull request can create a ref.
    fn step_on_forge(&self) -> Option<QueueStep> {
        let request = &self.entry.request;
        let repository = &request.land.resource.repository;
        if self.entry.on_forge.is_ready || request.land.old.0.is_empty() || !self.state.is_relayed(repository) {
            return None;
        }
        let approvals = self.governance.constitution.forge_rules_of(repository).approvals;
        (approvals > 0 || request.mission_id.is_some()).then_some(QueueStep::Forge(approvals))
    }

    fn is_exact(&self) -> bool {
        self.entry.request.method == LandingMethod::Exact
    }

    /// Whether a required check has no runner that may run it for this agent. Such an entry stays outside the train,
    /// which it would otherwise hold up until it expires.
    fn lacks_runner(&self) -> bool {
        let governance = self.governance;
        let request = &self.entry.request;
        let mut needed = governance.constitution.checks_of(&request.land.resource);
        needed.any(|check| {
            let mut runners = check.runners.iter().filter_map(|it| governance.enrolled(it));
            !self.state.waived_checks(self.entry).contains(&check.name)
                && !runners.any(|runner| governance.may_check(runner, check, &self.entry.agent))
        })
    }

    /// The step of an entry that already has the intent `digest`. An intent that can no longer land is dropped.
    fn step_of_intent(&self, digest: IntentDigest) -> QueueStep {
        let state = self.state;
        let Some(live) = state.intents.get(&digest) else {
            return QueueStep::Drop(digest);
        };
        let intent = &live.intent;
        let resource = state.resources.get(&self.entry.request.land.resource.id());
        // `None` means that the intent is not committed yet.
        match state.effect_of(digest) {
            Some(EffectStage::Withheld(_) | EffectStage::Failed(_)) => QueueStep::Drop(digest),
            Some(EffectStage::Unclaimed) | None if !state.is_current(digest) => QueueStep::Drop(digest),
            Some(_) if state.has_lapsed(self.entry) => QueueStep::Drop(digest),
            Some(_) => QueueStep::Move(digest),
            None if resource.is_some_and(|resource| resource.store_version != intent.expected_store_version)
                || declined::check_intent(state, intent).is_err()
                || mission::check_intent_step(state, intent).is_err() =>
            {
                QueueStep::Drop(digest)
            }
            None if intent.required_authority_variant == AuthorityVariant::Human
                && live.stage == IntentStage::Frozen
                && !state.is_approved(digest) =>
            {
                self.persons(digest)
            }
            None => QueueStep::Decision(digest),
        }
    }

    fn persons(&self, digest: IntentDigest) -> QueueStep {
        QueueStep::Persons { intent: digest, persons: self.state.awaited_persons(digest) }
    }

    /// The step of an entry that is built on the tip, and that holds up no other entry.
    fn step_outside_train(&self, purpose: BuildPurpose) -> QueueStep {
        self.step_in(&mut MergeTrain::default(), purpose)
    }

    /// The step of an entry that comes next in this train. The entry needs a build on the train's last commit, or on
    /// the ref's tip if the train is empty.
    ///
    /// A build for a review stays valid when the tip moves, so a busy ref cannot starve the review.
    fn step_in(&self, train: &mut MergeTrain, purpose: BuildPurpose) -> QueueStep {
        let land = &self.entry.request.land;
        // Wait if the entry in front has no commit, if the train is full, or if an exact request names another base.
        let onto = match &train.last {
            Some(TrainEntry { commit: Some(commit), .. })
                if train.length < QUEUE_AHEAD_MAX && (!self.is_exact() || *commit == land.old) =>
            {
                Some(commit.clone())
            }
            Some(last) => return QueueStep::Behind(last.id),
            None => self.state.tip_of(&land.resource).cloned(),
        };
        let accepts_any_tip = onto.is_none() || purpose == BuildPurpose::Review;
        let fits = |built: &&QueuedBuild| {
            let is_on_base = Some(&built.build.onto) == onto.as_ref() || (accepts_any_tip && !built.is_ahead);
            is_on_base && built.epoch == self.governance.epoch.autonomy_epoch
        };
        let Some(built) = self.entry.built.as_ref().filter(fits) else {
            let is_ahead = train.last.is_some();
            train.push_unbuilt(self.entry);
            return match self.state.parent_of(&self.entry.id).filter(|_| !self.is_exact()) {
                Some(parent) => QueueStep::BuildChild { onto, is_ahead, parent: parent.clone() },
                None => QueueStep::Build { onto, is_ahead },
            };
        };
        match &built.build.result {
            BuildResult::Commit { change_digest: change, .. } => match self.review_of_another_change(change) {
                Some(review) => train.wait_or(QueueStep::Drop(review)),
                None => self.step_of_commit(train),
            },
            // For an exact request, a conflict means that its commit is no fast-forward.
            BuildResult::Conflict(_) if self.is_exact() && !needs_named_base(self.state, self.entry) => {
                self.end_if_first(train, self.end(RequestEnd::Refused, Refusal::StaleHead))
            }
            BuildResult::Conflict(reason) => {
                let remarks = vec![(self.entry.request.executor_subject_id.clone(), reason.clone())];
                self.end_if_first(train, EndedRequest { remarks, ..self.end(RequestEnd::Conflict, Refusal::StaleHead) })
            }
            BuildResult::Empty => self.end_if_first(train, self.end(RequestEnd::Empty, Refusal::UnlandableCandidate)),
        }
    }

    /// Returns the entry's review, if that review is about a change other than the one that was just built.
    fn review_of_another_change(&self, change: &Digest) -> Option<IntentDigest> {
        let review = self.entry.review.as_ref()?.intent_digest;
        let signed = self.state.intents.get(&review).and_then(|it| it.intent.change.as_deref());
        let is_same =
            matches!(signed, Some(ChangeApproval::Review { change_digest: reviewed, .. }) if reviewed == change);
        (!is_same && !Bug::ApprovalCoversAnyChange.planted()).then_some(review)
    }

    /// The step of an entry whose build has made a commit: first its checks, and then the freeze of its intent.
    fn step_of_commit(&self, train: &mut MergeTrain) -> QueueStep {
        let checks = self.entry.landing().map(|it| self.checks(&it)).unwrap_or_default();
        if checks.failed.is_some() {
            let end = self.end(RequestEnd::CheckFailed, Refusal::CheckMissing);
            return self.end_if_first(train, EndedRequest { receipt: checks.failed, ..end });
        }
        let resource = self.state.resources.get(&self.entry.request.land.resource.id());
        let is_reserved = resource.and_then(|it| it.reserved_by).is_some_and(|it| self.state.has_pending_effect(&it));
        let step = match checks.missing {
            Some(check) => QueueStep::RequestCheck(check),
            None if !checks.running.is_empty() => QueueStep::Checks(checks.running),
            None if Bug::UnlandedBaseCounts.planted() => QueueStep::Freeze(checks.passed),
            None => train.wait_or(if is_reserved { QueueStep::Reserved } else { QueueStep::Freeze(checks.passed) }),
        };
        train.push_built(self.entry);
        step
    }

    /// Collects the state of all checks of a landing. The ref's own checks come first. Once they have passed, their
    /// results list the touched blocks, and the checks of those blocks are added.
    fn checks(&self, land: &LandPayload) -> CheckProgress {
        let rules = &self.governance.constitution;
        let mut checks = CheckProgress::default();
        rules.checks_of(&land.resource).for_each(|check| self.add_check(&mut checks, land, check));
        if checks.missing.is_none() && checks.running.is_empty() && checks.failed.is_none() {
            for block in rules.touched_blocks(&land.resource, &checks.blocks) {
                block.checks_of(&land.resource).for_each(|check| self.add_check(&mut checks, land, check));
            }
        }
        checks
    }

    fn add_check(&self, checks: &mut CheckProgress, land: &LandPayload, check: &CheckRule) {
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
                || job.queued.as_ref().is_some_and(|(_, queued)| {
                    (&queued.base, &queued.head, queued.method) == (&requested.base, &requested.head, requested.method)
                })
        };
        let job = state.check_job(land, entry.request.base.as_ref(), check).filter(is_usable);
        // A failure counts only in this request's own job, so a new request tries a failed check again.
        let is_for_this_request = |job: &&CheckJob| job.queued.as_ref().is_some_and(|(_, it)| *it == requested);
        let is_last_failure = |result: &&CheckResult| !result.has_passed && !result.has_try_left;
        if let Some(result) = job.and_then(|job| state.passed_check(job, &entry.agent)) {
            checks.passed.push(result.receipt.evidence_digest());
            checks.blocks.extend_from_slice(&result.blocks);
        } else if let Some(result) =
            job.filter(is_for_this_request).and_then(|it| it.result.as_ref()).filter(is_last_failure)
        {
            checks.failed = Some(result.receipt.clone());
        } else if job.is_some_and(|job| {
            state.open_check(job).is_some() && state.check_stopped_by(land, &job.requester).is_none()
        }) {
            checks.running.push(check.name.clone());
        } else {
            checks.missing = checks.missing.or(Some(check.digest()));
        }
    }

    /// Ends the request for a failure, but only if the train is empty. Otherwise the entry waits, because the failure
    /// may be the fault of an entry in front of it.
    fn end_if_first(&self, train: &MergeTrain, end: EndedRequest) -> QueueStep {
        let end = QueueStep::End(Box::new(end));
        if Bug::BlamedForEarlierEntry.planted() { end } else { train.wait_or(end) }
    }

    fn refuse(&self, refusal: Refusal) -> QueueStep {
        QueueStep::End(Box::new(self.end(RequestEnd::Refused, refusal)))
    }

    fn end(&self, cause: RequestEnd, refusal: Refusal) -> EndedRequest {
        super::end(self.entry, cause, Some(refusal))
    }
}
