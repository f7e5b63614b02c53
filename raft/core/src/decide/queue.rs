//! Decides what agents, persons and gates ask of the landing queue.

use redlatch_types::event::{Accepted, Event, Origination};
use redlatch_types::limits::{
    CHECK_LISTED_MAX, REQUEST_REMARKS_MAX, REQUEST_TTL_MS_MAX, REQUESTS_OPEN_MAX, REQUESTS_OPEN_PER_SUBJECT_MAX,
    TEAM_LEVEL,
};
use redlatch_types::records::{
    ActorKind, AuthorityVariant, BuildResult, BuildV1, ClientIdentityV1, ContentsV1, LandingMethod, LandingRequestV1,
    OnForgeV1, QueueActV1, QueueChange, QueueEventV1, RequestEnd, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, Refusal, SubjectId};

use super::freeze;
use crate::admit::ClientCommand;
use crate::authority::{Authority, EffectStage, Governance, IntentStage};
use crate::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::guard::{Decision, ensure, governance, require};
use crate::planted::Bug;
use crate::queue::{self, Entry, Step};
use crate::{checks, declined};

impl EnvelopeFields for QueueActV1 {
    fn target(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// A command about the queue, from a known subject.
struct Call<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    caller: &'a ClientIdentityV1,
    origin: Box<Origination>,
}

pub(super) fn act(state: &Authority, command: &ClientCommand<QueueActV1>) -> Decision {
    let caller = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let call = Call { state, governance: governance(state)?, caller, origin: origination(command, &caller.subject_id) };
    match &command.payload {
        QueueActV1::Request(request) => call.request(command.envelope.digest(), request),
        QueueActV1::Build(id, build) => call.build(id, build),
        QueueActV1::List(id, above, contents) => call.list(id, above.as_ref(), contents),
        QueueActV1::Front(id) => call.move_to_front(id),
        QueueActV1::Advance(id) => call.advance(id),
        QueueActV1::Forge(id, seen) => call.note_forge(id, seen),
        QueueActV1::Retry(id, intent) => call.retry(id, *intent),
        QueueActV1::TooLarge(id, intent, limit) => call.ask_persons(id, *intent, limit),
        QueueActV1::End(id, cause, refusal, remarks) => call.end(id, *cause, *refusal, remarks),
    }
}

/// The end of the request behind an intent that another event of the same command ends.
pub(super) fn ended_with(
    state: &Authority,
    intent: IntentDigest,
    cause: RequestEnd,
    (author, remark): (&SubjectId, &Text),
) -> Option<Event> {
    let entry = state.queue.iter().find(|entry| entry.intents().any(|it| it == intent))?;
    let mut end = queue::end(entry, cause, None);
    end.remarks.push((author.clone(), remark.clone()));
    let mut event = queue::ended(state, entry, end);
    event.ended_intents.retain(|it| *it != intent);
    Some(Event::Queue(Box::new(event), None))
}

impl<'a> Call<'a> {
    fn record(self, event: QueueEventV1) -> Decision {
        let accepted = Accepted::Queued(event.request_id);
        Ok((vec![Event::Queue(Box::new(event), Some(self.origin))], accepted))
    }

    fn change(self, request_id: Digest, change: QueueChange) -> Decision {
        self.record(QueueEventV1 { request_id, change, ended_intents: Vec::new() })
    }

    /// The subject that asks. A relay asks for an account of its forge, and then only for the head of a pull request.
    fn agent_of(&self, request: &LandingRequestV1) -> Result<&'a ClientIdentityV1, Refusal> {
        let Some(asker) = &request.asker_optional else {
            return Ok(self.caller);
        };
        let is_relay = self.caller.subject_id == request.executor_subject_id
            && self.state.is_relayed(&request.land.resource.repository);
        ensure(is_relay && queue::has_decided_asker(self.governance, request), Refusal::Unauthorized)?;
        let is_plain = request.pull_request_optional.as_ref().is_some_and(|it| it.head == request.land.new)
            && request.method != LandingMethod::Exact
            && request.mission_id_optional.is_none()
            && request.waived_checks.is_empty();
        ensure(is_plain, Refusal::NotSupported)?;
        self.governance.enrolled(&asker.subject_id).ok_or(Refusal::Unauthorized)
    }

    fn request(self, id: Digest, request: &LandingRequestV1) -> Decision {
        let state = self.state;
        let agent = self.agent_of(request)?;
        let branch = &request.land.resource;
        let is_gate =
            |it: &ClientIdentityV1| it.actor_kind == ActorKind::Gate && it.scopes.contains(&branch.repository);
        let may_propose = matches!(agent.actor_kind, ActorKind::Agent | ActorKind::Human | ActorKind::Operator);
        let has_gate = self.governance.enrolled(&request.executor_subject_id).is_some_and(is_gate);
        ensure(may_propose && has_gate && agent.scopes.contains(&branch.repository), Refusal::Unauthorized)?;
        // The journal keeps no head of a free ref, so it could not tell which base has landed.
        ensure(!self.governance.is_free(branch), Refusal::NotSupported)?;
        check_form(request)?;
        let lifetime = request.expires_at.saturating_sub(state.clock.state_time);
        ensure(lifetime > 0, Refusal::Expired)?;
        ensure(lifetime <= REQUEST_TTL_MS_MAX, Refusal::TimeStale)?;
        let own = || state.queue.iter().filter(|it| it.agent == agent.subject_id);
        if let Some(first) = own().find(|it| request.repeats(&it.request)) {
            let expires_at =
                request.expires_at.max(first.request.expires_at).min(first.requested_at + REQUEST_TTL_MS_MAX);
            return self.change(first.id, QueueChange::Repeated(expires_at));
        }
        if let Some(id) = &request.mission_id_optional {
            let mission = id.number().and_then(|it| state.mission(it)).ok_or(Refusal::UnknownMission)?;
            ensure(mission.closing.is_none(), Refusal::UnknownMission)?;
            ensure(mission.agent == agent.subject_id, Refusal::Unauthorized)?;
            // A step has one landing, so two requests would take it from each other.
            ensure(own().all(|it| it.request.mission_id_optional.as_ref() != Some(id)), Refusal::ResourceReserved)?;
        }
        let has_room = own().count() < REQUESTS_OPEN_PER_SUBJECT_MAX && state.queue.len() < REQUESTS_OPEN_MAX;
        ensure(has_room, Refusal::LimitExceeded)?;
        self.change(id, QueueChange::Requested(Box::new(request.clone())))
    }

    /// A request that the caller carries, with its next step.
    fn carried(&self, id: &Digest) -> Result<(&'a Entry, Step), Refusal> {
        let request = &self.state.request(id).ok_or(Refusal::UnknownIntent)?.request;
        let is_its_gate = request.executor_subject_id == self.caller.subject_id;
        require(is_its_gate, Refusal::Unauthorized, Bug::AnySubjectCarries)?;
        let mut plan = self.state.queue_plan(|it| *it == request.land.resource).into_iter();
        plan.find(|(it, _)| it.id == *id).ok_or(Refusal::UnknownIntent)
    }

    fn note_forge(self, id: &Digest, seen: &OnForgeV1) -> Decision {
        let (entry, step) = self.carried(id)?;
        let keeps_number = entry.pull_request().is_none() || seen.opened_optional == entry.on_forge.opened_optional;
        ensure(matches!(step, Step::Forge(_)) && keeps_number && *seen != entry.on_forge, Refusal::WrongState)?;
        self.change(*id, QueueChange::OnForge(seen.clone()))
    }

    /// Records the commits of a request. If some belong to another request, it records that parent first.
    fn list(self, id: &Digest, above: Option<&Bytes>, contents: &ContentsV1) -> Decision {
        let (entry, step) = self.carried(id)?;
        ensure(step == Step::List(above.cloned()), Refusal::WrongState)?;
        declined::check_contents(self.state, contents, &entry.request.land.new)?;
        let parent = self.state.find_parent(entry, contents).filter(|_| above.is_none());
        self.change(*id, parent.map_or_else(|| QueueChange::Listed(contents.clone()), QueueChange::Stacked))
    }

    fn is_person(&self) -> bool {
        matches!(self.caller.actor_kind, ActorKind::Human | ActorKind::Operator)
    }

    fn move_to_front(self, id: &Digest) -> Decision {
        self.state.request(id).ok_or(Refusal::UnknownIntent)?;
        ensure(self.is_person(), Refusal::Unauthorized)?;
        self.change(*id, QueueChange::MovedToFront)
    }

    fn build(self, id: &Digest, build: &BuildV1) -> Decision {
        let (entry, Step::Build(onto, is_ahead) | Step::BuildChild(onto, is_ahead, _)) = self.carried(id)? else {
            return Err(Refusal::WrongState);
        };
        let land = &entry.request.land;
        ensure(onto.is_none_or(|it| it == build.onto), Refusal::StaleHead)?;
        // A new ref has an empty base.
        let is_base_well_formed = build.onto.0.is_empty() || build.onto.0.len() == land.new.0.len();
        ensure(is_base_well_formed, Refusal::UnlandableCandidate)?;
        if let BuildResult::Commit(commit, contents, _) = &build.result {
            let is_requested = if entry.request.method != LandingMethod::Exact {
                !build.onto.0.is_empty() && commit.0.len() == land.new.0.len()
            } else if queue::is_pinned(self.state, entry) {
                build.onto == land.old && *commit == land.new
            } else {
                !build.onto.0.is_empty() && *commit == land.new
            };
            require(is_requested, Refusal::CandidateMismatch, Bug::GateSwapsTheCommit)?;
            declined::check_contents(self.state, contents, commit)?;
            // The rules about owners have changed during the build, so the gate builds again.
            let paths = self.governance.constitution.path_rules(&land.resource.repository);
            ensure(contents.owned_list().is_none() || paths.listed_in(contents).is_some(), Refusal::WrongState)?;
            // Otherwise a gate could hide that persons have declined the head.
            let lists_head = *commit == land.new || contents.ancestors_optional.iter().all(|it| it.contains(&land.new));
            ensure(lists_head, Refusal::CandidateMismatch)?;
        }
        self.change(*id, QueueChange::Built(build.clone(), is_ahead))
    }

    fn advance(self, id: &Digest) -> Decision {
        let state = self.state;
        let (entry, step) = self.carried(id)?;
        match step {
            Step::RequestCheck(definition) => {
                let request = queue::check_request(entry, entry.landing().ok_or(Refusal::WrongState)?, definition);
                let job = checks::job(self.governance, &request, Some(state.requested(entry)))?;
                Ok((vec![Event::CheckRequested(job, self.origin)], Accepted::CheckRequested(request.job_id())))
            }
            Step::Freeze(receipts) => self.freeze(entry, &receipts),
            Step::Drop(intent) => self.record(queue::dropped(state, entry, intent)),
            Step::End(end) => self.record(queue::ended(state, entry, *end)),
            // A second service of this gate was faster.
            Step::Build(..)
            | Step::BuildChild(..)
            | Step::List(_)
            | Step::Checks(_)
            | Step::Behind(_)
            | Step::Reserved
            | Step::Forge(_)
            | Step::Persons(..)
            | Step::Decision(_)
            | Step::Move(_) => Ok((Vec::new(), Accepted::Queued(*id))),
        }
    }

    /// A refused freeze ends the request. An approved change with a new warning needs a new review.
    fn freeze(self, entry: &Entry, receipts: &[Digest]) -> Decision {
        let state = self.state;
        let agent = self.governance.enrolled(&entry.agent).ok_or(Refusal::Unauthorized)?;
        let proposal = queue::proposal(state, self.governance, entry, receipts);
        let intent = match freeze::compose(state, agent, (&proposal, self.origin.event_id), Some(entry)) {
            Ok(intent) => intent,
            Err(it) => {
                return self.record(queue::ended(state, entry, queue::end(entry, RequestEnd::Refused, Some(it))));
            }
        };
        if let Some(review) = intent.approved_review().map(|it| it.intent_digest) {
            let needs_new_review = state
                .intents
                .get(&review)
                .is_none_or(|reviewed| queue::warns_of_more(state, &intent, &reviewed.intent));
            if needs_new_review {
                return self.record(queue::dropped(state, entry, review));
            }
        }
        freeze::record(state, intent, self.origin)
    }

    fn retry(self, id: &Digest, intent: IntentDigest) -> Decision {
        let event = self.give_up(id, intent)?;
        self.record(event)
    }

    /// Takes the gate's word for the verifiers' findings. That word can only add persons to a landing.
    fn ask_persons(self, id: &Digest, intent: IntentDigest, limit: &Text) -> Decision {
        let dropped = self.give_up(id, intent)?;
        let variant = self.state.intents.get(&intent).map(|it| it.intent.required_authority_variant);
        ensure(variant == Some(AuthorityVariant::AgentQuorum), Refusal::WrongVariant)?;
        self.record(QueueEventV1 { change: QueueChange::TooLarge(intent, limit.clone()), ..dropped })
    }

    /// The event that drops an undecided intent.
    fn give_up(&self, id: &Digest, intent: IntentDigest) -> Result<QueueEventV1, Refusal> {
        let state = self.state;
        let (entry, step) = self.carried(id)?;
        let is_undecided = state.intents.get(&intent).is_some_and(|it| it.stage == IntentStage::Frozen);
        require(step == Step::Decision(intent) && is_undecided, Refusal::WrongState, Bug::CommittedRequestRetries)?;
        Ok(queue::dropped(state, entry, intent))
    }

    fn end(self, id: &Digest, cause: RequestEnd, refusal: Option<Refusal>, remarks: &[Text]) -> Decision {
        let state = self.state;
        let caller = self.caller;
        let entry = state.request(id).ok_or(Refusal::UnknownIntent)?;
        let is_person = self.is_person();
        let is_withdrawal = cause == RequestEnd::Withdrawn;
        // A relay passes on that a pull request has withdrawn its landing.
        let gate_may_end = cause == RequestEnd::Refused || (is_withdrawal && entry.pull_request().is_some());
        let person_may_end = matches!(cause, RequestEnd::Removed | RequestEnd::SentBack)
            || (is_withdrawal && state.feature_level() >= TEAM_LEVEL);
        let ends_as_gate = gate_may_end && caller.subject_id == entry.request.executor_subject_id;
        let ends_as_agent = is_withdrawal && caller.subject_id == entry.agent;
        let ends_as_person = person_may_end && is_person;
        ensure(ends_as_gate || ends_as_agent || ends_as_person, Refusal::Unauthorized)?;
        // Only the gate can name a refusal.
        ensure(ends_as_gate || refusal.is_none(), Refusal::Unauthorized)?;
        ensure((1..=REQUEST_REMARKS_MAX).contains(&remarks.len()), Refusal::LimitExceeded)?;
        // The journal remembers declined work by its intent.
        let has_intent = entry.intents().next().is_some_and(|it| state.intents.contains_key(&it));
        ensure(cause != RequestEnd::SentBack || has_intent, Refusal::TooEarly)?;
        // After COMMIT only the gate can say that it will not move the ref.
        let is_unclaimed = matches!(entry.intent.and_then(|it| state.effect_of(it)), Some((EffectStage::Unclaimed, _)));
        ensure(!state.is_committed(entry) || (ends_as_gate && is_unclaimed), Refusal::WrongState)?;
        let mut end = queue::end(entry, cause, refusal);
        let author = if is_person { caller.person() } else { &caller.subject_id };
        end.remarks.extend(remarks.iter().map(|it| (author.clone(), it.clone())));
        self.record(queue::ended(state, entry, end))
    }
}

fn check_form(request: &LandingRequestV1) -> Result<(), Refusal> {
    let land = &request.land;
    let length = request.land.new.0.len();
    let is_exact = request.method == LandingMethod::Exact;
    let creates_ref = is_exact && land.old.0.is_empty();
    // All ids are SHA-1, or all are SHA-256.
    let are_ids = matches!(length, 20 | 32)
        && (land.old.0.len() == length || creates_ref)
        && request.base_optional.iter().all(|it| it.head.0.len() == length)
        && request.pull_request_optional.iter().all(|it| it.head.0.len() == length);
    ensure(are_ids && land.old != land.new, Refusal::UnlandableCandidate)?;
    let needs_exact = !request.evidence.is_empty() || request.base_optional.is_some() || land.resource.is_tag();
    ensure(is_exact || !needs_exact, Refusal::NotSupported)?;
    ensure(request.evidence.len().max(request.waived_checks.len()) <= CHECK_LISTED_MAX, Refusal::LimitExceeded)?;
    let is_sorted = request.evidence.is_sorted_by(|a, b| a < b) && request.waived_checks.is_sorted_by(|a, b| a < b);
    ensure(is_sorted, Refusal::NotCanonical)
}
