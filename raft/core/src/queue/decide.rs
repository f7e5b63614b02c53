//! Decides what agents, persons and git gates ask of the landing queue.
//!
//! An agent submits a landing request, which names a git gate. `crate::queue` derives the request's next `QueueStep`,
//! and the gate takes that step with a command. With `LandingMethod::Exact` the agent's own commit lands. With all
//! other methods, the gate builds the commit that lands.

use redlatch_types::event::{Acceptance, Event, Origination};
use redlatch_types::limits::{
    CHECK_LISTED_MAX, REQUEST_REMARKS_MAX, REQUEST_TTL_MS_MAX, REQUESTS_OPEN_MAX, REQUESTS_OPEN_PER_SUBJECT_MAX,
    STOP_LEVEL, TEAM_LEVEL,
};
use redlatch_types::records::{
    ActorKind, AuthorityVariant, BuildResult, CandidateBuild, ClientIdentity, ForgeObservation, LandingContents,
    LandingMethod, LandingRequest, QueueAct, QueueChange, QueueEvent, RequestEnd, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, Refusal, SubjectId};

use crate::admit::ClientCommand;
use crate::authority::{Authority, EffectStage, Governance, IntentStage};
use crate::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::decide::freeze;
use crate::guard::{Decision, ensure, governance, require};
use crate::planted::Bug;
use crate::queue::{self, QueueStep, QueuedRequest};
use crate::{checks, declined};

impl EnvelopeFields for QueueAct {
    fn target(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// A command about the queue, from a known subject.
struct QueueCall<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    caller: &'a ClientIdentity,
    origin: Box<Origination>,
}

struct PlannedRequest<'a> {
    entry: &'a QueuedRequest,
    step: QueueStep,
}

pub(crate) fn act(state: &Authority, command: &ClientCommand<QueueAct>) -> Decision {
    let caller = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let call =
        QueueCall { state, governance: governance(state)?, caller, origin: origination(command, &caller.subject_id) };
    match &command.payload {
        QueueAct::Request(request) => call.request(command.envelope.digest(), request),
        QueueAct::Build { request_id: id, build } => call.build(id, build),
        QueueAct::List { request_id: id, parent_commit: above, contents } => call.list(id, above.as_ref(), contents),
        QueueAct::Front { request_id: id } => call.move_to_front(id),
        QueueAct::Advance { request_id: id } => call.advance(id),
        QueueAct::Forge { request_id: id, observation } => call.record_observation(id, observation),
        QueueAct::Retry { request_id: id, intent } => call.retry(id, *intent),
        QueueAct::TooLarge { request_id: id, intent, limit } => call.ask_persons(id, *intent, limit),
        QueueAct::End { request_id: id, cause, refusal, remarks } => call.end(id, *cause, *refusal, remarks),
    }
}

/// Returns the event that ends the landing request to which `intent` belongs. `None` if it belongs to no request. The
/// caller ends the intent itself with an event of its own, so this event leaves the intent out.
pub(crate) fn request_end_event(
    state: &Authority,
    intent: IntentDigest,
    cause: RequestEnd,
    author: &SubjectId,
    remark: &Text,
) -> Option<Event> {
    let entry = state.queue.iter().find(|entry| entry.intents().any(|it| it == intent))?;
    let mut end = queue::end(entry, cause, None);
    end.remarks.push((author.clone(), remark.clone()));
    let mut event = queue::ended(state, entry, end);
    event.ended_intents.retain(|it| *it != intent);
    Some(Event::Queue { record: Box::new(event), origination: None })
}

impl<'a> QueueCall<'a> {
    fn record(self, event: QueueEvent) -> Decision {
        let accepted = Acceptance::Queued { request_id: event.request_id };
        Ok((vec![Event::Queue { record: Box::new(event), origination: Some(self.origin) }], accepted))
    }

    fn change(self, request_id: Digest, change: QueueChange) -> Decision {
        self.record(QueueEvent { request_id, change, ended_intents: Vec::new() })
    }

    /// Returns the subject on whose behalf the request is made. Usually that is the caller. A relay can ask on behalf
    /// of an account of its forge, but only to land the tip of a pull request.
    fn agent_of(&self, request: &LandingRequest) -> Result<&'a ClientIdentity, Refusal> {
        let Some(asker) = &request.asker else {
            return Ok(self.caller);
        };
        let is_relay = self.caller.subject_id == request.executor_subject_id
            && self.state.is_relayed(&request.land.resource.repository);
        ensure(is_relay && queue::has_decided_asker(self.governance, request), Refusal::Unauthorized)?;
        let is_plain_pull_request = request.pull_request.as_ref().is_some_and(|it| it.head == request.land.new)
            && request.method != LandingMethod::Exact
            && request.mission_id.is_none()
            && request.waived_checks.is_empty();
        ensure(is_plain_pull_request, Refusal::NotSupported)?;
        self.governance.enrolled(&asker.subject_id).ok_or(Refusal::Unauthorized)
    }

    fn request(self, id: Digest, request: &LandingRequest) -> Decision {
        let state = self.state;
        let agent = self.agent_of(request)?;
        let branch = &request.land.resource;
        let is_gate = |client: &ClientIdentity| {
            client.actor_kind == ActorKind::Gate && client.scopes.contains(&branch.repository)
        };
        let may_propose = matches!(agent.actor_kind, ActorKind::Agent | ActorKind::Human | ActorKind::Operator);
        let has_gate = self.governance.enrolled(&request.executor_subject_id).is_some_and(is_gate);
        ensure(may_propose && has_gate && agent.scopes.contains(&branch.repository), Refusal::Unauthorized)?;
        // The journal keeps no tip for an unprotected ref, so it could not tell which base has landed.
        ensure(!self.governance.is_unprotected(branch), Refusal::NotSupported)?;
        check_form(request)?;
        let lifetime = request.expires_at.saturating_sub(state.clock.state_time);
        ensure(lifetime > 0, Refusal::Expired)?;
        ensure(lifetime <= REQUEST_TTL_MS_MAX, Refusal::TimeStale)?;
        let requests_of_agent = || state.queue.iter().filter(|it| it.agent == agent.subject_id);
        // A repeat of an open request only extends that request's lifetime.
        if let Some(first) = requests_of_agent().find(|it| request.repeats(&it.request)) {
            let expires_at =
                request.expires_at.max(first.request.expires_at).min(first.requested_at + REQUEST_TTL_MS_MAX);
            return self.change(first.id, QueueChange::Repeated { expires_at });
        }
        if let Some(id) = &request.mission_id {
            let mission = id.number().and_then(|it| state.mission(it)).ok_or(Refusal::UnknownMission)?;
            ensure(mission.closing.is_none(), Refusal::UnknownMission)?;
            ensure(mission.agent == agent.subject_id, Refusal::Unauthorized)?;
            // A mission may have only one open request. Its step has a single landing, for which two requests would
            // compete.
            ensure(
                requests_of_agent().all(|entry| entry.request.mission_id.as_ref() != Some(id)),
                Refusal::ResourceReserved,
            )?;
        }
        let has_room =
            requests_of_agent().count() < REQUESTS_OPEN_PER_SUBJECT_MAX && state.queue.len() < REQUESTS_OPEN_MAX;
        ensure(has_room, Refusal::LimitExceeded)?;
        self.change(id, QueueChange::Requested(Box::new(request.clone())))
    }

    /// Returns the request `id` with its next step. Refuses unless the caller is the git gate that the request names.
    fn request_of_gate(&self, id: &Digest) -> Result<PlannedRequest<'a>, Refusal> {
        let request = &self.state.request(id).ok_or(Refusal::UnknownIntent)?.request;
        let is_its_gate = request.executor_subject_id == self.caller.subject_id;
        require(is_its_gate, Refusal::Unauthorized, Bug::AnySubjectCarries)?;
        let mut plan = self.state.queue_plan(|it| *it == request.land.resource).into_iter();
        let (entry, step) = plan.find(|(entry, _)| entry.id == *id).ok_or(Refusal::UnknownIntent)?;
        Ok(PlannedRequest { entry, step })
    }

    /// Records what the relay has seen on its forge. Once the request has a pull request, its number cannot change.
    fn record_observation(self, id: &Digest, observation: &ForgeObservation) -> Decision {
        let PlannedRequest { entry, step } = self.request_of_gate(id)?;
        let keeps_number = entry.pull_request().is_none() || observation.opened == entry.on_forge.opened;
        ensure(
            matches!(step, QueueStep::Forge(_)) && keeps_number && *observation != entry.on_forge,
            Refusal::WrongState,
        )?;
        self.change(*id, QueueChange::OnForge(observation.clone()))
    }

    /// Records the commits of a request, as the gate has listed them. If some of them belong to another request, this
    /// records that request as the parent instead. The gate then lists again, only above the parent's commit `above`.
    fn list(self, id: &Digest, above: Option<&Bytes>, contents: &LandingContents) -> Decision {
        let PlannedRequest { entry, step } = self.request_of_gate(id)?;
        ensure(step == QueueStep::List(above.cloned()), Refusal::WrongState)?;
        declined::check_contents(self.state, contents, &entry.request.land.new)?;
        let parent = self.state.find_parent(entry, contents).filter(|_| above.is_none());
        self.change(*id, parent.map_or_else(|| QueueChange::Listed(contents.clone()), QueueChange::Stacked))
    }

    fn is_person(&self) -> bool {
        matches!(self.caller.actor_kind, ActorKind::Human | ActorKind::Operator)
    }

    /// Refuses a caller that lacks the scope of the request's repository, or that acts for a person who lacks it.
    fn check_scope(&self, entry: &QueuedRequest) -> Result<(), Refusal> {
        let realm = entry.request.land.resource.repository.as_str();
        let principal = self.governance.subjects.get(self.caller.principal());
        let has_scope = self.caller.has_scope(realm) && principal.is_none_or(|it| it.has_scope(realm));
        ensure(has_scope || self.governance.feature_level < STOP_LEVEL, Refusal::OutsideScope)
    }

    fn move_to_front(self, id: &Digest) -> Decision {
        let entry = self.state.request(id).ok_or(Refusal::UnknownIntent)?;
        ensure(self.is_person(), Refusal::Unauthorized)?;
        self.check_scope(entry)?;
        self.change(*id, QueueChange::MovedToFront)
    }

    /// Records the gate's build. It must be on top of the commit that the step names, and fit the request's method.
    fn build(self, id: &Digest, build: &CandidateBuild) -> Decision {
        let PlannedRequest { entry, step } = self.request_of_gate(id)?;
        let (QueueStep::Build { onto, is_ahead } | QueueStep::BuildChild { onto, is_ahead, .. }) = step else {
            return Err(Refusal::WrongState);
        };
        let land = &entry.request.land;
        ensure(onto.is_none_or(|it| it == build.onto), Refusal::StaleHead)?;
        // A new ref has an empty base.
        let is_base_well_formed = build.onto.0.is_empty() || build.onto.0.len() == land.new.0.len();
        ensure(is_base_well_formed, Refusal::UnlandableCandidate)?;
        if let BuildResult::Commit { commit, contents, .. } = &build.result {
            let is_requested = if entry.request.method != LandingMethod::Exact {
                !build.onto.0.is_empty() && commit.0.len() == land.new.0.len()
            } else if queue::needs_named_base(self.state, entry) {
                // This exact request may land only on the tip that it names.
                build.onto == land.old && *commit == land.new
            } else {
                !build.onto.0.is_empty() && *commit == land.new
            };
            require(is_requested, Refusal::CandidateMismatch, Bug::GateSwapsTheCommit)?;
            declined::check_contents(self.state, contents, commit)?;
            // The build's list of touched owner rules must fit the rules in force. If those have changed during the
            // build, it is refused, and the gate builds again.
            let paths = self.governance.constitution.path_rules(&land.resource.repository);
            ensure(contents.touched_rules().is_none() || paths.listed_in(contents).is_some(), Refusal::WrongState)?;
            // A built commit that lists its ancestors must list the requested commit. Otherwise a gate could hide that
            // persons have declined that commit.
            let lists_requested_commit =
                *commit == land.new || contents.ancestors().is_none_or(|it| it.contains(&land.new));
            ensure(lists_requested_commit, Refusal::CandidateMismatch)?;
        }
        self.change(*id, QueueChange::Built { build: build.clone(), is_ahead })
    }

    /// Takes the request's next step, if the journal can take it without further input from the gate.
    fn advance(self, id: &Digest) -> Decision {
        let state = self.state;
        let PlannedRequest { entry, step } = self.request_of_gate(id)?;
        match step {
            QueueStep::RequestCheck(definition) => {
                let request = queue::check_request(entry, entry.landing().ok_or(Refusal::WrongState)?, definition);
                let job = checks::assignment(self.governance, &request, Some(state.requested(entry)))?;
                Ok((
                    vec![Event::CheckRequested { job, origination: self.origin }],
                    Acceptance::CheckRequested { job_id: request.job_id() },
                ))
            }
            QueueStep::Freeze(receipts) => self.freeze(entry, &receipts),
            QueueStep::Drop(intent) => self.record(queue::dropped(state, entry, intent)),
            QueueStep::End(end) => self.record(queue::ended(state, entry, *end)),
            // No such step is due, because a second service of this gate has taken it first. Nothing changes.
            QueueStep::Build { .. }
            | QueueStep::BuildChild { .. }
            | QueueStep::List(_)
            | QueueStep::Checks(_)
            | QueueStep::Behind(_)
            | QueueStep::Reserved
            | QueueStep::Forge(_)
            | QueueStep::Persons { .. }
            | QueueStep::Decision(_)
            | QueueStep::Move(_) => Ok((Vec::new(), Acceptance::Queued { request_id: *id })),
        }
    }

    /// Freezes the request's next intent. If FREEZE refuses the intent, this ends the request instead. If the intent
    /// has a warning that its approved review lacked, this drops the review instead, so that persons are asked again.
    fn freeze(self, entry: &QueuedRequest, receipts: &[Digest]) -> Decision {
        let state = self.state;
        let agent = self.governance.enrolled(&entry.agent).ok_or(Refusal::Unauthorized)?;
        let proposal = queue::proposal(state, self.governance, entry, receipts);
        let intent = match freeze::compose(state, agent, &proposal, self.origin.event_id, Some(entry)) {
            Ok(intent) => intent,
            Err(refusal) => {
                return self.record(queue::ended(state, entry, queue::end(entry, RequestEnd::Refused, Some(refusal))));
            }
        };
        if let Some(review) = intent.approved_review().map(|it| it.intent_digest) {
            let needs_new_review = state
                .intents
                .get(&review)
                .is_none_or(|reviewed| queue::has_new_warning(state, &intent, &reviewed.intent));
            if needs_new_review {
                return self.record(queue::dropped(state, entry, review));
            }
        }
        freeze::record(state, intent, self.origin)
    }

    fn retry(self, id: &Digest, intent: IntentDigest) -> Decision {
        let event = self.drop_undecided(id, intent)?;
        self.record(event)
    }

    /// Drops an intent that the verifiers reject only for its size, so that persons decide the request. The journal
    /// believes the gate's report of that finding, because a false report can only bring persons into the decision.
    fn ask_persons(self, id: &Digest, intent: IntentDigest, limit: &Text) -> Decision {
        let dropped = self.drop_undecided(id, intent)?;
        let variant = self.state.intents.get(&intent).map(|tracked| tracked.intent.required_authority_variant);
        ensure(variant == Some(AuthorityVariant::AgentQuorum), Refusal::WrongVariant)?;
        self.record(QueueEvent { change: QueueChange::TooLarge { intent, limit: limit.clone() }, ..dropped })
    }

    /// The event that drops an undecided intent.
    fn drop_undecided(&self, id: &Digest, intent: IntentDigest) -> Result<QueueEvent, Refusal> {
        let state = self.state;
        let PlannedRequest { entry, step } = self.request_of_gate(id)?;
        let is_undecided = state.intents.get(&intent).is_some_and(|it| it.stage == IntentStage::Frozen);
        require(
            step == QueueStep::Decision(intent) && is_undecided,
            Refusal::WrongState,
            Bug::CommittedRequestRetries,
        )?;
        Ok(queue::dropped(state, entry, intent))
    }

    fn end(self, id: &Digest, cause: RequestEnd, refusal: Option<Refusal>, remarks: &[Text]) -> Decision {
        let state = self.state;
        let caller = self.caller;
        let entry = state.request(id).ok_or(Refusal::UnknownIntent)?;
        let is_person = self.is_person();
        let is_withdrawal = cause == RequestEnd::Withdrawn;
        // A gate may withdraw only a request with a pull request: the relay passes on a withdrawal from the forge.
        let gate_may_end = cause == RequestEnd::Refused || (is_withdrawal && entry.pull_request().is_some());
        let person_may_end = matches!(cause, RequestEnd::Removed | RequestEnd::SentBack)
            || (is_withdrawal && state.feature_level() >= TEAM_LEVEL);
        let ends_as_gate = gate_may_end && caller.subject_id == entry.request.executor_subject_id;
        let ends_as_agent = is_withdrawal && caller.subject_id == entry.agent;
        let ends_as_person = person_may_end && is_person;
        ensure(ends_as_gate || ends_as_agent || ends_as_person, Refusal::Unauthorized)?;
        if !ends_as_gate && !ends_as_agent {
            self.check_scope(entry)?;
        }
        // Only the gate can name a refusal.
        ensure(ends_as_gate || refusal.is_none(), Refusal::Unauthorized)?;
        ensure((1..=REQUEST_REMARKS_MAX).contains(&remarks.len()), Refusal::LimitExceeded)?;
        // A request can be sent back only once it has an intent, because the journal remembers declined work by intent.
        let has_intent = entry.intents().next().is_some_and(|it| state.intents.contains_key(&it));
        ensure(cause != RequestEnd::SentBack || has_intent, Refusal::TooEarly)?;
        // After COMMIT only the gate may end the request, and only before its claim. No other party can promise that
        // the ref will not move.
        let is_unclaimed = matches!(entry.intent.and_then(|it| state.effect_of(it)), Some(EffectStage::Unclaimed));
        ensure(!state.is_committed(entry) || (ends_as_gate && is_unclaimed), Refusal::WrongState)?;
        let mut end = queue::end(entry, cause, refusal);
        let author = if is_person { caller.person() } else { &caller.subject_id };
        end.remarks.extend(remarks.iter().map(|it| (author.clone(), it.clone())));
        self.record(queue::ended(state, entry, end))
    }
}

/// Checks the parts of a landing request that need no state.
fn check_form(request: &LandingRequest) -> Result<(), Refusal> {
    let land = &request.land;
    let length = request.land.new.0.len();
    let is_exact = request.method == LandingMethod::Exact;
    let creates_ref = is_exact && land.old.0.is_empty();
    // All ids are SHA-1, or all are SHA-256.
    let are_ids = matches!(length, 20 | 32)
        && (land.old.0.len() == length || creates_ref)
        && request.base.iter().all(|it| it.head.0.len() == length)
        && request.pull_request.iter().all(|it| it.head.0.len() == length);
    ensure(are_ids && land.old != land.new, Refusal::UnlandableCandidate)?;
    let needs_exact = !request.evidence.is_empty() || request.base.is_some() || land.resource.is_tag();
    ensure(is_exact || !needs_exact, Refusal::NotSupported)?;
    ensure(request.evidence.len().max(request.waived_checks.len()) <= CHECK_LISTED_MAX, Refusal::LimitExceeded)?;
    let is_sorted = request.evidence.is_sorted_by(|a, b| a < b) && request.waived_checks.is_sorted_by(|a, b| a < b);
    ensure(is_sorted, Refusal::NotCanonical)
}
