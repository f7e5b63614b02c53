//! Counts cases: one fold over the events, which runners, tools and audits share.
//!
//! The fold measures at the leaf of each request. So no party chooses a range, and all readers get the same bytes.

mod setbacks;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::event::{Event, Origination};
use redlatch_types::limits::RECENT_ACTIONS;
use redlatch_types::records::{
    ActionClass, ActorKind, AuthorityVariant, CaseCountsV1, CaseRole, CohortV1, EvidenceActV1, MeasurementV1,
    MetricSpecV1, MissionActV1, MissionBasis, MissionCommandV1, ORGANISM_REALM, OutcomeKind, ResourceRef,
    ResourceScope, ReviewVerdict, RiskClass, RunActV1, Tier, candidate_digest,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, IntentDigest, NotCanonical, SubjectId};

use crate::authority::{Authority, Grant};
use crate::evidence_rules::{Shortfall, demoted, has_too_many_errors, shortfall, upper_bound_ppm, without_side_effect};
use crate::planted::Bug;
use crate::state::State;

/// An action that was decided or declined under an evidence rule.
#[derive(Debug, Clone, Encode, Decode)]
#[cbor(map)]
struct Action {
    /// Position of the decision, or of the first decline.
    #[n(0)]
    position: u64,
    #[n(1)]
    agent: SubjectId,
    #[n(2)]
    class: ActionClass,
    #[n(3)]
    risk: RiskClass,
    #[n(4)]
    resource: ResourceRef,
    #[n(5)]
    candidate: Digest,
    #[n(6)]
    is_by_persons: bool,
    #[n(7)]
    is_high_risk: bool,
    #[n(8)]
    is_approved: bool,
    /// State time of its effect.
    #[n(9)]
    done_at: Option<u64>,
    /// Position of its first error.
    #[n(10)]
    error: Option<u64>,
    /// The verdicts that were hidden from the persons. `None` until the reviewer shows it.
    #[n(11)]
    verdicts: BTreeMap<SubjectId, Option<ReviewVerdict>>,
}

impl Action {
    /// Records an error, unless the action has an earlier one.
    fn record_error(&mut self, position: u64) {
        self.error.get_or_insert(position);
    }
}

/// The numbers of one subject for one action on one set of resources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standing {
    /// The subject.
    pub subject: SubjectId,
    /// What it is measured as.
    pub role: CaseRole,
    /// The grant that these numbers are for. `None` for a reviewer, and where an agent has no grant.
    pub grant: Option<Grant>,
    /// The action.
    pub action: ActionClass,
    /// The resources.
    pub resources: ResourceScope,
    /// The counts.
    pub counts: CaseCountsV1,
    /// The upper bound of the error rate, in parts per million.
    pub upper_bound_ppm: u64,
    /// What the counts lack. Empty if they meet the spec.
    pub missing: Vec<Shortfall>,
}

/// The cases in the events so far.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[cbor(map)]
pub struct Cases {
    /// In the order of their decisions.
    #[n(0)]
    actions: Vec<Action>,
    #[n(1)]
    by_intent: BTreeMap<IntentDigest, usize>,
    /// Position of the leaf that has ratified each spec. That of a genesis is missing.
    #[n(2)]
    ratified: BTreeMap<CaseRole, u64>,
    #[n(3)]
    demoted: BTreeMap<SubjectId, u64>,
    /// The commit of each verdict that is still sealed.
    #[n(4)]
    sealed: BTreeMap<(SubjectId, IntentDigest), Bytes>,
    /// The commits on which persons could read a reviewer's verdict.
    #[n(5)]
    shown: BTreeSet<(SubjectId, Bytes)>,
    /// The answer to the last request, by the digest of its cohort.
    #[n(6)]
    answers: BTreeMap<Digest, MeasurementV1>,
    /// How many measurements of runners were computed again.
    #[n(7)]
    pub recomputed: u64,
    /// Position and runner of each measurement that does not follow from the leaves.
    #[n(8)]
    pub false_reports: Vec<(u64, SubjectId)>,
    #[n(12)]
    setbacks: setbacks::Setbacks,
}

/// The cases together with the state, for a reader that has only leaves. It checks no signature: the caller compares
/// [`State::head`] with a signed head.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[cbor(map)]
pub struct Ledger {
    /// The state after the leaves so far.
    #[n(0)]
    pub state: State,
    /// Their cases.
    #[n(1)]
    pub cases: Cases,
}

impl Ledger {
    /// Takes the next leaf, from the genesis on.
    ///
    /// # Errors
    /// [`NotCanonical`] if the bytes are no event. Nothing has changed then.
    pub fn take(&mut self, leaf: &[u8]) -> Result<Event, NotCanonical> {
        let event = Event::from_canonical(leaf)?;
        self.cases.follow(&self.state, &event);
        self.state.replay_event(&event, leaf);
        Ok(event)
    }

    /// Position of the next leaf.
    pub fn size(&self) -> u64 {
        self.state.log.frontier.size()
    }

    /// The bytes from which the same build can continue.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.to_canonical()
    }

    /// Decodes the bytes of [`Ledger::to_bytes`].
    ///
    /// # Errors
    /// [`NotCanonical`] if the bytes are no ledger.
    pub fn from_bytes(bytes: &[u8]) -> Result<Ledger, NotCanonical> {
        Ledger::from_canonical(bytes)
    }
}

impl Cases {
    /// Takes the next event. `before` is the state that does not contain it yet.
    pub fn follow(&mut self, before: &State, event: &Event) {
        let state = &before.authority;
        let position = before.log.frontier.size();
        if let Event::ConstitutionAmended(next) = event {
            for role in CaseRole::ALL {
                let old = state.evidence_rule().map(|rule| rule.spec(*role));
                let new = next.evidence_optional.as_deref().map(|rule| rule.spec(*role));
                if old != new && !Bug::SpecFollowsCases.planted() {
                    self.ratified.insert(*role, position);
                }
            }
        } else if let Some(agent) = demoted(state, event) {
            self.demoted.insert(agent.clone(), position);
        } else if let Event::Evidence(act, origin) = event {
            self.follow_act(before, act, origin);
        } else if state.evidence_rule().is_some() {
            self.follow_action(state, position, event);
        }
        self.follow_setbacks(state, position, event);
    }

    /// Records the decision, effect or error of an action. `None` is only an early return, and no error.
    fn follow_action(&mut self, state: &Authority, position: u64, event: &Event) -> Option<()> {
        match event {
            // One decline counts until persons approve, so an agent cannot hide it by a withdrawal.
            Event::DeclineRecorded(intent, ..) => self.decided(state, position, intent)?.record_error(position),
            Event::Queue(it, _) => {
                let (intent, _) = it.sent_back()?;
                self.decided(state, position, &intent)?.record_error(position);
            }
            Event::Authorized(it) => {
                let action = self.decided(state, position, &it.decision.binding.intent_digest)?;
                action.is_approved = true;
                action.error = None;
            }
            Event::EffectReported(id, OutcomeKind::Done, ..)
            | Event::EffectResolved(id, OutcomeKind::Done, _)
            | Event::Activated(id, ..) => {
                let intent = &state.transactions.get(id)?.transaction.binding.intent_digest;
                self.action(intent)?.done_at = Some(state.clock.state_time);
            }
            Event::RollbackOrdered(order) if state.is_drill(&order.intent_digest) => {}
            Event::RollbackOrdered(order) => self.action(&order.intent_digest)?.record_error(position),
            Event::Mission(event) => {
                if let MissionBasis::Command(origin) = &event.basis
                    && let MissionActV1::Run(_, act) = MissionCommandV1::from_canonical(&origin.payload.0).ok()?.act
                    && let RunActV1::Review(commit, ..) = *act
                {
                    self.shown.insert((origin.subject_id.clone(), commit));
                }
            }
            Event::Ticked(..)
            | Event::GrantDemoted(..)
            | Event::GrantRevoked(..)
            | Event::ConstitutionAmended(..)
            | Event::RedLatched(..)
            | Event::SubjectChanged(..)
            | Event::RootActed(..)
            | Event::EffectReported(..)
            | Event::EffectResolved(..)
            | without_side_effect!() => {}
        }
        Some(())
    }

    /// Records what a client has signed about evidence. `None` is only an early return, and no error.
    fn follow_act(&mut self, before: &State, act: &EvidenceActV1, origin: &Origination) -> Option<()> {
        let state = &before.authority;
        let position = before.log.frontier.size();
        let signer = origin.subject_id.clone();
        match act {
            EvidenceActV1::Request(cohort) => {
                let spec = state.evidence_rule()?.spec(cohort.role);
                let now = state.clock.state_time;
                let answer = MeasurementV1 {
                    cohort: cohort.clone(),
                    spec_digest: spec.digest(),
                    request_id: origin.event_id,
                    first_leaf: self.first_leaf(cohort),
                    end: before.kept(),
                    counts: self.counts(cohort, spec, now),
                    expires_at: spec.expiry(now),
                };
                self.answers.insert(cohort.digest(), answer);
            }
            EvidenceActV1::Measure(it) => {
                self.recomputed += 1;
                if self.answers.get(&it.cohort.digest()) != Some(&**it) {
                    self.false_reports.push((position, signer));
                }
            }
            EvidenceActV1::MarkWrong(intent, agent, _) => {
                self.action(intent).filter(|it| it.agent == *agent)?.record_error(position)
            }
            EvidenceActV1::Seal(intent, _) => {
                let commit = state.intents.get(intent)?.intent.payload.land()?.new.clone();
                self.sealed.insert((signer, *intent), commit);
            }
            EvidenceActV1::Reveal(intent, review, _) => {
                let commit = self.sealed.remove(&(signer.clone(), *intent))?;
                self.shown.insert((signer.clone(), commit));
                *self.action(intent)?.verdicts.get_mut(&signer)? = Some(review.verdict);
            }
            EvidenceActV1::Gate(..)
            | EvidenceActV1::Review(..)
            | EvidenceActV1::OrderBuild(_)
            | EvidenceActV1::Build(_)
            | EvidenceActV1::FailBuild(..) => {}
        }
        Some(())
    }

    fn action(&mut self, intent: &IntentDigest) -> Option<&mut Action> {
        self.actions.get_mut(*self.by_intent.get(intent)?)
    }

    /// The action of an intent. Adds it at its first decision or decline.
    fn decided(&mut self, state: &Authority, position: u64, digest: &IntentDigest) -> Option<&mut Action> {
        if state.is_drill(digest) {
            return None;
        }
        if self.by_intent.contains_key(digest) {
            return self.action(digest);
        }
        let intent = &state.intents.get(digest)?.intent;
        let constitution = &state.governance.as_ref()?.constitution;
        // Reviewers seal their verdicts on the review of a change.
        if let Some(review) = intent.approved_review().map(|it| it.intent_digest) {
            self.decided(state, position, &review)?;
            self.by_intent.insert(*digest, *self.by_intent.get(&review)?);
            return self.action(digest);
        }
        let head = match (intent.payload.land(), &intent.request_optional) {
            (Some(land), Some(request)) => Some(candidate_digest(&land.resource.repository, &request.head)),
            _ => None,
        };
        let mut blocks = intent
            .blocks
            .iter()
            .filter_map(|it| constitution.block(&intent.payload.land()?.resource.repository, &it.scope.name));
        let hidden = state.evidence_rule()?.reviewers.iter().filter_map(|reviewer| {
            let commit = self.sealed.get(&(reviewer.clone(), *digest))?;
            let is_hidden = !self.shown.contains(&(reviewer.clone(), commit.clone()));
            (is_hidden || Bug::VerdictShownEarly.planted()).then(|| (reviewer.clone(), None))
        });
        let action = Action {
            position,
            agent: intent.measured_subject().clone(),
            class: intent.action,
            risk: intent.risk,
            resource: intent.payload.resource(),
            candidate: if Bug::CommitCountsTwice.planted() {
                digest.0
            } else {
                head.unwrap_or_else(|| intent.payload.candidate_digest())
            },
            is_by_persons: intent.required_authority_variant == AuthorityVariant::Human,
            is_high_risk: blocks.any(|it| it.risk_optional == Some(RiskClass::High)),
            is_approved: false,
            done_at: None,
            error: None,
            verdicts: hidden.collect(),
        };
        self.by_intent.insert(*digest, self.actions.len());
        self.actions.push(action);
        self.actions.last_mut()
    }

    /// The measurement that answers a request. `None` before its leaf, and after the next request for the cohort.
    pub fn answer(&self, cohort: &Digest, request: EventId) -> Option<&MeasurementV1> {
        self.answers.get(cohort).filter(|it| it.request_id == request)
    }

    /// The position from which cases count: the ratification of the spec, or a later demotion of the agent.
    fn first_leaf(&self, cohort: &CohortV1) -> u64 {
        let demoted = self.demoted.get(&cohort.subject_id).filter(|_| cohort.role == CaseRole::Agent);
        self.ratified.get(&cohort.role).max(demoted).copied().unwrap_or(0)
    }

    /// The counts for each part of a cohort, at state time `now`.
    pub fn counts(&self, cohort: &CohortV1, spec: &MetricSpecV1, now: u64) -> Vec<CaseCountsV1> {
        let first_leaf = self.first_leaf(cohort);
        cohort.parts().map(|part| count(self.distinct(cohort, part), first_leaf, cohort, spec, now)).collect()
    }

    /// One action for each commit in the range: its first error, or else its first effect.
    fn distinct(&self, cohort: &CohortV1, (class, scope): (ActionClass, &ResourceScope)) -> Vec<&Action> {
        let first_leaf = self.first_leaf(cohort);
        let is_own = |it: &Action| match cohort.role {
            CaseRole::Agent => it.agent == cohort.subject_id,
            CaseRole::Reviewer => it.verdicts.contains_key(&cohort.subject_id),
        };
        // A new spec leaves the tiers as they are. So an action from before it can still become a recent error.
        let oldest = match cohort.role {
            CaseRole::Agent => self.demoted.get(&cohort.subject_id).copied().unwrap_or(0),
            CaseRole::Reviewer => first_leaf,
        };
        let is_error = |it: &Action| it.error.is_some_and(|at| at >= first_leaf) && it.position >= oldest;
        let mut distinct: BTreeMap<Digest, &Action> = BTreeMap::new();
        for it in &self.actions {
            let is_covered =
                it.class == class && cohort.risk_domains.contains(&it.risk) && it.resource.covered_by(scope);
            if is_covered && is_own(it) && it.done_at.or(it.error).is_some() {
                let kept = distinct.entry(it.candidate).or_insert(it);
                if is_error(it) && !is_error(kept) {
                    *kept = it;
                }
            }
        }
        // A violation of scope or budget voids the earlier good cases, and keeps the errors.
        let first_good = first_leaf.max(self.setbacks.violated_at(cohort));
        distinct.into_values().filter(|it| it.position >= first_good || is_error(it)).collect()
    }

    /// The agents that act alone and have too many errors, each with their number, and those with a setback, each with 1.
    /// Runners report these to the sentinel.
    pub fn demotions(&self, state: &Authority) -> BTreeMap<SubjectId, u64> {
        let now = state.clock.state_time;
        let grants = state.governance.iter().flat_map(|it| it.grants.values()).map(|it| &it.grant);
        let failing = grants.filter(|it| it.max_tier >= Tier::A3 && now < it.expires_at).filter_map(|grant| {
            let spec = &state.evidence_rule()?.agent_spec;
            let counts = self.counts(&CohortV1::of_grant(grant), spec, now);
            let failed = counts.iter().find(|it| has_too_many_errors(spec, it))?;
            Some((grant.subject_id.clone(), failed.recent_errors))
        });
        self.due_setbacks(state).into_keys().map(|it| (it, 1)).chain(failing).collect()
    }

    /// The numbers of every grant, agent and reviewer, by subject. Empty without an evidence rule.
    pub fn standings(&self, state: &Authority) -> Vec<Standing> {
        let (Some(governance), Some(rule)) = (&state.governance, state.evidence_rule()) else {
            return Vec::new();
        };
        let grants = || governance.grants.values();
        let mut cohorts = Vec::from_iter(grants().map(|it| (CohortV1::of_grant(&it.grant), Some(it))));
        cohorts.extend(governance.reviewer_cohorts().into_iter().map(|it| (it, None)));
        let agents = governance.subjects.values().filter(|it| {
            it.actor_kind == ActorKind::Agent
                && it.revoked_at_optional.is_none()
                && !rule.reviewers.contains(&it.subject_id)
        });
        for agent in agents {
            let name = &agent.subject_id;
            let has_grant = |realm| grants().any(|it| it.grant.subject_id == *name && it.grant.reaches_into(realm));
            let others = agent.scopes.iter().filter(|it| it.as_str() != ORGANISM_REALM && !has_grant(*it));
            cohorts.extend(others.map(|it| (CohortV1::of_landings(name, CaseRole::Agent, it), None)));
        }
        let mut standings = Vec::new();
        for (cohort, grant) in &cohorts {
            let role = cohort.role;
            let spec = rule.spec(cohort.role);
            for ((action, resources), counts) in cohort.parts().zip(self.counts(cohort, spec, state.clock.state_time)) {
                standings.push(Standing {
                    subject: cohort.subject_id.clone(),
                    role,
                    grant: grant.cloned(),
                    action,
                    resources: resources.clone(),
                    counts,
                    upper_bound_ppm: upper_bound_ppm(counts.errors, counts.trials(role)),
                    missing: shortfall(spec, role, &counts),
                });
            }
        }
        standings.sort_by_key(|it| it.subject.clone());
        standings
    }
}

fn count(mut actions: Vec<&Action>, first_leaf: u64, cohort: &CohortV1, spec: &MetricSpecV1, now: u64) -> CaseCountsV1 {
    let mut counts = CaseCountsV1::default();
    let recent_max = RECENT_ACTIONS.max(spec.cases_min.saturating_mul(2));
    // An error is recent when it is found, however old its action is.
    actions.sort_by_key(|it| Reverse(it.error.unwrap_or(it.position)));
    for it in actions {
        let is_error = it.error.is_some();
        let is_agent = cohort.role == CaseRole::Agent;
        if is_agent && counts.recent < recent_max {
            counts.recent += 1;
            counts.recent_errors += u64::from(is_error);
        }
        let has_stood = it.done_at.is_some_and(|at| now.saturating_sub(at) / 1_000 >= spec.reversal_seconds)
            || Bug::WindowIgnored.planted();
        let is_approval = match it.verdicts.get(&cohort.subject_id).copied().flatten() {
            _ if is_agent => Some(it.is_approved),
            Some(verdict) => Some(verdict == ReviewVerdict::Approve),
            // A verdict that stays sealed counts only against its reviewer.
            None => (is_error && !Bug::UnopenedSealFlatters.planted()).then_some(true),
        };
        if !it.is_by_persons || it.position < first_leaf {
            continue;
        }
        let is_settled = is_error || has_stood;
        match is_approval.filter(|_| is_settled) {
            None => counts.pending += 1,
            Some(is_approval) => {
                counts.cases += 1;
                counts.approvals += u64::from(is_approval);
                counts.errors += u64::from(is_error && (is_agent || is_approval));
                counts.high_risk += u64::from(it.is_high_risk);
            }
        }
    }
    counts
}
