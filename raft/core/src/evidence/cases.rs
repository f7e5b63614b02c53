//! Computes the track records of agents and reviewers, by reading the journal's events in order. Runners, tools and
//! audits all use this code. The journal's state itself keeps no cases.
//!
//! A case is an action that persons have decided. It counts as an error if it was declined, rolled back or marked as
//! wrong. A *cohort* selects one subject's cases by action, risk and resource. Each of its parts, one action on one set
//! of resources, is counted separately.
//!
//! A measurement holds a cohort's counts at exactly the leaf that requests it. So no party chooses a range of leaves,
//! and all readers get the same bytes.

mod setbacks;

pub use setbacks::NextTier;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::event::{Event, Origination};
use redlatch_types::limits::RECENT_ACTIONS;
use redlatch_types::records::{
    ActionClass, ActorKind, AuthorityVariant, CaseCounts, CaseRole, Cohort, CohortMeasurement, EvidenceAct, MissionAct,
    MissionBasis, MissionCommand, ORGANISM_REALM, OutcomeKind, RequiredMetrics, ResourceRef, ResourceScope,
    ReviewVerdict, RiskClass, RunAct, Tier, candidate_digest,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, IntentDigest, NotCanonical, SubjectId};

use super::{Shortfall, demoted, has_too_many_errors, shortfall, upper_bound_ppm, without_side_effect};
use crate::authority::{Authority, Grant};
use crate::planted::Bug;
use crate::state::State;

/// An action that was decided or declined under an evidence rule.
#[derive(Debug, Clone, Encode, Decode)]
#[cbor(map)]
struct DecidedAction {
    /// The leaf of the decision, or of the first decline.
    #[n(0)]
    leaf_index: u64,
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
    /// The leaf of its first error.
    #[n(10)]
    error_leaf: Option<u64>,
    /// The verdict of each reviewer whose verdict was hidden from the persons. `None` until the reviewer reveals it.
    #[n(11)]
    verdicts: BTreeMap<SubjectId, Option<ReviewVerdict>>,
}

impl DecidedAction {
    /// Records an error, unless the action has an earlier one.
    fn record_error(&mut self, leaf_index: u64) {
        self.error_leaf.get_or_insert(leaf_index);
    }
}

/// The track record of one subject for one action on one set of resources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrackRecord {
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
    pub counts: CaseCounts,
    /// The upper bound of the error rate, in parts per million.
    pub upper_bound_ppm: u64,
    /// What the counts lack. Empty if they meet the evidence rule.
    pub missing: Vec<Shortfall>,
}

/// The cases in the events so far.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[cbor(map)]
pub struct Cases {
    /// All actions, in the order of their decisions.
    #[n(0)]
    actions: Vec<DecidedAction>,
    /// The index in `actions` for each intent.
    #[n(1)]
    by_intent: BTreeMap<IntentDigest, usize>,
    /// The leaf that has put each role's required numbers into force. Numbers from the genesis have no entry.
    #[n(2)]
    ratified: BTreeMap<CaseRole, u64>,
    /// The leaf of each agent's last demotion.
    #[n(3)]
    demoted: BTreeMap<SubjectId, u64>,
    /// The judged commit of each verdict that is still sealed, by reviewer and intent.
    #[n(4)]
    sealed: BTreeMap<(SubjectId, IntentDigest), Bytes>,
    /// Each reviewer and commit for which persons could read the verdict. A later verdict on that commit is no case.
    #[n(5)]
    shown: BTreeSet<(SubjectId, Bytes)>,
    /// The correct measurement for each cohort's last request, by the digest of the cohort.
    #[n(6)]
    answers: BTreeMap<Digest, CohortMeasurement>,
    /// How many measurements of runners were computed again.
    #[n(7)]
    pub recomputed: u64,
    /// Leaf index and runner of each measurement that does not follow from the leaves.
    #[n(8)]
    pub false_reports: Vec<(u64, SubjectId)>,
    #[n(12)]
    setbacks: setbacks::Setbacks,
}

/// The cases together with the state, for a reader that has only leaves. It checks no signature: the caller compares
/// [`State::tree_head`] with a signed tree head.
#[derive(Debug, Clone, Default, Encode, Decode)]
#[cbor(map)]
pub struct CaseLedger {
    /// The state after the leaves so far.
    #[n(0)]
    pub state: State,
    /// Their cases.
    #[n(1)]
    pub cases: Cases,
}

impl CaseLedger {
    /// Applies the next leaf, and returns its event. The first leaf must be the genesis.
    ///
    /// # Errors
    /// [`NotCanonical`] if the bytes are not an event. Nothing has changed then.
    pub fn take(&mut self, leaf: &[u8]) -> Result<Event, NotCanonical> {
        let event = Event::from_canonical(leaf)?;
        self.cases.follow(&self.state, &event);
        self.state.replay_event(&event, leaf);
        Ok(event)
    }

    /// Index of the next leaf.
    pub fn size(&self) -> u64 {
        self.state.log.frontier.size()
    }

    /// Encodes the ledger, so that the same build can later continue from this leaf.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.to_canonical()
    }

    /// Decodes the bytes of [`CaseLedger::to_bytes`].
    ///
    /// # Errors
    /// [`NotCanonical`] if the bytes are not a ledger.
    pub fn from_bytes(bytes: &[u8]) -> Result<CaseLedger, NotCanonical> {
        CaseLedger::from_canonical(bytes)
    }
}

impl Cases {
    /// Updates the cases with the next event. `before` is the state before that event.
    pub fn follow(&mut self, before: &State, event: &Event) {
        let state = &before.authority;
        let leaf_index = before.log.frontier.size();
        if let Event::ConstitutionAmended { constitution: next } = event {
            for role in CaseRole::ALL {
                let old_spec = state.evidence_rule().map(|rule| rule.spec(*role));
                let new_spec = next.evidence.as_deref().map(|rule| rule.spec(*role));
                if old_spec != new_spec && !Bug::SpecFollowsCases.planted() {
                    self.ratified.insert(*role, leaf_index);
                }
            }
        } else if let Some(agent) = demoted(state, event) {
            self.demoted.insert(agent.clone(), leaf_index);
        } else if let Event::Evidence { act, origination: origin } = event {
            self.follow_act(before, act, origin);
        } else if state.evidence_rule().is_some() {
            self.follow_action(state, leaf_index, event);
        }
        self.follow_setbacks(state, leaf_index, event);
    }

    /// Records the decision, effect or error of an action. `None` is only an early return, not a failure.
    fn follow_action(&mut self, state: &Authority, leaf_index: u64, event: &Event) -> Option<()> {
        match event {
            // A single decline is an error at once, so an agent cannot hide it by withdrawing the intent. If persons
            // approve the intent after all, the `Authorized` arm clears the error.
            Event::DeclineRecorded { intent_digest: intent, .. } => {
                self.action_or_insert(state, leaf_index, intent)?.record_error(leaf_index)
            }
            Event::Queue { record: queue_event, .. } => {
                let intent = queue_event.sent_back()?.intent;
                self.action_or_insert(state, leaf_index, &intent)?.record_error(leaf_index);
            }
            Event::Authorized { authorization: authorized } => {
                let action = self.action_or_insert(state, leaf_index, &authorized.decision.binding.intent_digest)?;
                action.is_approved = true;
                action.error_leaf = None;
            }
            Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Done, .. }
            | Event::EffectResolved { transaction_id: id, outcome: OutcomeKind::Done, .. }
            | Event::Activated { transaction_id: id, .. } => {
                let intent = &state.transactions.get(id)?.transaction.binding.intent_digest;
                self.action(intent)?.done_at = Some(state.clock.state_time);
            }
            Event::RollbackOrdered { order } if state.is_drill(&order.intent_digest) => {}
            Event::RollbackOrdered { order } => self.action(&order.intent_digest)?.record_error(leaf_index),
            // A review in a mission's run is not sealed, so persons can read it.
            Event::Mission { record: event } => {
                if let MissionBasis::Command(origin) = &event.basis
                    && let MissionAct::Run { act, .. } = MissionCommand::from_canonical(&origin.payload.0).ok()?.act
                    && let RunAct::Review { commit, .. } = *act
                {
                    self.shown.insert((origin.subject_id.clone(), commit));
                }
            }
            Event::Ticked { .. }
            | Event::GrantDemoted { .. }
            | Event::GrantRevoked { .. }
            | Event::ConstitutionAmended { .. }
            | Event::RedLatched { .. }
            | Event::SubjectChanged { .. }
            | Event::RootActed { .. }
            | Event::EffectReported { .. }
            | Event::EffectResolved { .. }
            | without_side_effect!() => {}
        }
        Some(())
    }

    /// Records what a client has signed about evidence. `None` is only an early return, not a failure.
    fn follow_act(&mut self, before: &State, act: &EvidenceAct, origin: &Origination) -> Option<()> {
        let state = &before.authority;
        let leaf_index = before.log.frontier.size();
        let signer = origin.subject_id.clone();
        match act {
            EvidenceAct::Request(cohort) => {
                let spec = state.evidence_rule()?.spec(cohort.role);
                let now = state.clock.state_time;
                let answer = CohortMeasurement {
                    cohort: cohort.clone(),
                    spec_digest: spec.digest(),
                    request_id: origin.event_id,
                    first_leaf: self.first_leaf(cohort),
                    end: before.size_and_root(),
                    counts: self.counts(cohort, spec, now),
                    expires_at: spec.expiry(now),
                };
                self.answers.insert(cohort.digest(), answer);
            }
            EvidenceAct::Measure(reported) => {
                self.recomputed += 1;
                if self.answers.get(&reported.cohort.digest()) != Some(&**reported) {
                    self.false_reports.push((leaf_index, signer));
                }
            }
            EvidenceAct::MarkWrong { intent, agent, .. } => {
                self.action(intent).filter(|it| it.agent == *agent)?.record_error(leaf_index)
            }
            EvidenceAct::Seal { intent, .. } => {
                let commit = state.intents.get(intent)?.intent.payload.land()?.new.clone();
                self.sealed.insert((signer, *intent), commit);
            }
            EvidenceAct::Reveal { intent, review, .. } => {
                let commit = self.sealed.remove(&(signer.clone(), *intent))?;
                self.shown.insert((signer.clone(), commit));
                *self.action(intent)?.verdicts.get_mut(&signer)? = Some(review.verdict);
            }
            EvidenceAct::Gate { .. }
            | EvidenceAct::Review { .. }
            | EvidenceAct::OrderBuild(_)
            | EvidenceAct::Build(_)
            | EvidenceAct::FailBuild { .. } => {}
        }
        Some(())
    }

    fn action(&mut self, intent: &IntentDigest) -> Option<&mut DecidedAction> {
        self.actions.get_mut(*self.by_intent.get(intent)?)
    }

    /// Returns the action of an intent, and adds it if this is the intent's first decision or decline. `None` for the
    /// landing of a drill, which is never a case.
    fn action_or_insert(
        &mut self,
        state: &Authority,
        leaf_index: u64,
        digest: &IntentDigest,
    ) -> Option<&mut DecidedAction> {
        if state.is_drill(digest) {
            return None;
        }
        if self.by_intent.contains_key(digest) {
            return self.action(digest);
        }
        let intent = &state.intents.get(digest)?.intent;
        let constitution = &state.governance.as_ref()?.constitution;
        // This intent may use the approvals that an earlier review intent has collected. Reviewers have sealed their
        // verdicts on that intent, so both intents share one action.
        if let Some(review) = intent.approved_review().map(|it| it.intent_digest) {
            self.action_or_insert(state, leaf_index, &review)?;
            self.by_intent.insert(*digest, *self.by_intent.get(&review)?);
            return self.action(digest);
        }
        // The queue may build several commits for one landing request. They all count as the requested commit.
        let requested_commit = match (intent.payload.land(), &intent.request) {
            (Some(land), Some(request)) => Some(candidate_digest(&land.resource.repository, &request.head)),
            _ => None,
        };
        let mut blocks = intent
            .blocks
            .iter()
            .filter_map(|receipt| constitution.block(&intent.payload.land()?.resource.repository, &receipt.scope.name));
        let hidden_verdicts = state.evidence_rule()?.reviewers.iter().filter_map(|reviewer| {
            let commit = self.sealed.get(&(reviewer.clone(), *digest))?;
            let is_hidden = !self.shown.contains(&(reviewer.clone(), commit.clone()));
            (is_hidden || Bug::VerdictShownEarly.planted()).then(|| (reviewer.clone(), None))
        });
        let action = DecidedAction {
            leaf_index,
            agent: intent.measured_subject().clone(),
            class: intent.action,
            risk: intent.risk,
            resource: intent.payload.resource(),
            candidate: if Bug::CommitCountsTwice.planted() {
                digest.0
            } else {
                requested_commit.unwrap_or_else(|| intent.payload.candidate_digest())
            },
            is_by_persons: intent.required_authority_variant == AuthorityVariant::Human,
            is_high_risk: blocks.any(|it| it.risk == Some(RiskClass::High)),
            is_approved: false,
            done_at: None,
            error_leaf: None,
            verdicts: hidden_verdicts.collect(),
        };
        self.by_intent.insert(*digest, self.actions.len());
        self.actions.push(action);
        self.actions.last_mut()
    }

    /// The measurement that answers a request. `None` if the request's leaf has not been read yet, or if a later
    /// request for the cohort has replaced it.
    pub fn answer(&self, cohort: &Digest, request: EventId) -> Option<&CohortMeasurement> {
        self.answers.get(cohort).filter(|it| it.request_id == request)
    }

    /// The leaf from which cases count: the ratification of the spec, or a later demotion of the agent.
    fn first_leaf(&self, cohort: &Cohort) -> u64 {
        let demoted = self.demoted.get(&cohort.subject_id).filter(|_| cohort.role == CaseRole::Agent);
        self.ratified.get(&cohort.role).max(demoted).copied().unwrap_or(0)
    }

    /// The counts for each part of a cohort, at state time `now`.
    pub fn counts(&self, cohort: &Cohort, spec: &RequiredMetrics, now: u64) -> Vec<CaseCounts> {
        let first_leaf = self.first_leaf(cohort);
        let actions_of_parts = cohort.parts().map(|(class, scope)| self.one_action_per_commit(cohort, class, scope));
        actions_of_parts.map(|actions| count(actions, first_leaf, cohort, spec, now)).collect()
    }

    /// Selects the actions that count for one part of a cohort. Each commit counts once: with its first action that is
    /// an error, or else with its first action that took effect.
    fn one_action_per_commit(&self, cohort: &Cohort, class: ActionClass, scope: &ResourceScope) -> Vec<&DecidedAction> {
        let first_leaf = self.first_leaf(cohort);
        let belongs_to_subject = |action: &DecidedAction| match cohort.role {
            CaseRole::Agent => action.agent == cohort.subject_id,
            CaseRole::Reviewer => action.verdicts.contains_key(&cohort.subject_id),
        };
        // A new spec restarts the cases, but agents keep their tiers. So an agent's action from before the spec still
        // counts as a recent error, if the error is found after the spec. Only a demotion excludes older actions.
        let oldest = match cohort.role {
            CaseRole::Agent => self.demoted.get(&cohort.subject_id).copied().unwrap_or(0),
            CaseRole::Reviewer => first_leaf,
        };
        let counts_as_error = |action: &DecidedAction| {
            action.error_leaf.is_some_and(|at| at >= first_leaf) && action.leaf_index >= oldest
        };
        let mut by_commit: BTreeMap<Digest, &DecidedAction> = BTreeMap::new();
        for action in &self.actions {
            let is_covered = action.class == class
                && cohort.risk_domains.contains(&action.risk)
                && action.resource.covered_by(scope);
            if is_covered && belongs_to_subject(action) && action.done_at.or(action.error_leaf).is_some() {
                let kept = by_commit.entry(action.candidate).or_insert(action);
                if counts_as_error(action) && !counts_as_error(kept) {
                    *kept = action;
                }
            }
        }
        // A violation of scope or budget voids the earlier good cases, and keeps the errors.
        let first_good = first_leaf.max(self.setbacks.violated_at(cohort));
        by_commit.into_values().filter(|action| action.leaf_index >= first_good || counts_as_error(action)).collect()
    }

    /// Returns the agents that must be demoted, which runners report to the sentinel. An agent at tier A3 or above with
    /// too many errors maps to the number of its recent errors. Any other agent with a due `Setback` maps to 1.
    pub fn demotions(&self, state: &Authority) -> BTreeMap<SubjectId, u64> {
        let now = state.clock.state_time;
        let grants = state.governance.iter().flat_map(|it| it.grants.values()).map(|it| &it.grant);
        let failing = grants.filter(|grant| grant.max_tier >= Tier::A3 && now < grant.expires_at).filter_map(|grant| {
            let spec = &state.evidence_rule()?.agent_spec;
            let counts = self.counts(&Cohort::of_grant(grant), spec, now);
            let failed = counts.iter().find(|it| has_too_many_errors(spec, it))?;
            Some((grant.subject_id.clone(), failed.recent_errors))
        });
        self.due_setbacks(state).into_keys().map(|it| (it, 1)).chain(failing).collect()
    }

    /// The numbers of every grant, agent and reviewer, by subject. Empty without an evidence rule.
    pub fn track_records(&self, state: &Authority) -> Vec<TrackRecord> {
        let (Some(governance), Some(rule)) = (&state.governance, state.evidence_rule()) else {
            return Vec::new();
        };
        let grants = || governance.grants.values();
        let mut cohorts = Vec::from_iter(grants().map(|stored| (Cohort::of_grant(&stored.grant), Some(stored))));
        cohorts.extend(governance.reviewer_cohorts().into_iter().map(|it| (it, None)));
        let agents = governance.subjects.values().filter(|subject| {
            subject.actor_kind == ActorKind::Agent
                && subject.revoked_at.is_none()
                && !rule.reviewers.contains(&subject.subject_id)
        });
        for agent in agents {
            let name = &agent.subject_id;
            let has_grant =
                |realm| grants().any(|stored| stored.grant.subject_id == *name && stored.grant.reaches_into(realm));
            let realms_without_grant =
                agent.scopes.iter().filter(|realm| realm.as_str() != ORGANISM_REALM && !has_grant(*realm));
            cohorts.extend(realms_without_grant.map(|realm| (Cohort::of_landings(name, CaseRole::Agent, realm), None)));
        }
        let mut track_records = Vec::new();
        for (cohort, grant) in &cohorts {
            let role = cohort.role;
            let spec = rule.spec(cohort.role);
            for ((action, resources), counts) in cohort.parts().zip(self.counts(cohort, spec, state.clock.state_time)) {
                track_records.push(TrackRecord {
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
        track_records.sort_by_key(|it| it.subject.clone());
        track_records
    }
}

/// Counts the actions of one part of a cohort. An agent's latest actions all count as `recent`. Only an action that
/// persons have decided, from `first_leaf` on, can be a case. It is `pending` until it is an error, or has outlasted
/// the spec's reversal window.
fn count(
    mut actions: Vec<&DecidedAction>,
    first_leaf: u64,
    cohort: &Cohort,
    spec: &RequiredMetrics,
    now: u64,
) -> CaseCounts {
    let mut counts = CaseCounts::default();
    let recent_max = RECENT_ACTIONS.max(spec.cases_min.saturating_mul(2));
    // An error is recent when it is found, however old its action is.
    actions.sort_by_key(|action| Reverse(action.error_leaf.unwrap_or(action.leaf_index)));
    for action in actions {
        let is_error = action.error_leaf.is_some();
        let is_agent = cohort.role == CaseRole::Agent;
        if is_agent && counts.recent < recent_max {
            counts.recent += 1;
            counts.recent_errors += u64::from(is_error);
        }
        let has_outlasted_window =
            action.done_at.is_some_and(|at| now.saturating_sub(at) / 1_000 >= spec.reversal_seconds)
                || Bug::WindowIgnored.planted();
        let is_approval = match action.verdicts.get(&cohort.subject_id).copied().flatten() {
            _ if is_agent => Some(action.is_approved),
            Some(verdict) => Some(verdict == ReviewVerdict::Approve),
            // The reviewer has not revealed its verdict. On a bad action that counts as a wrong approval. On a good
            // action the case stays pending.
            None => (is_error && !Bug::UnopenedSealFlatters.planted()).then_some(true),
        };
        if !action.is_by_persons || action.leaf_index < first_leaf {
            continue;
        }
        let is_settled = is_error || has_outlasted_window;
        match is_approval.filter(|_| is_settled) {
            None => counts.pending += 1,
            Some(is_approval) => {
                counts.cases += 1;
                counts.approvals += u64::from(is_approval);
                counts.errors += u64::from(is_error && (is_agent || is_approval));
                counts.high_risk += u64::from(action.is_high_risk);
            }
        }
    }
    counts
}
