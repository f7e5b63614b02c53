//! Finds the evidence that an action needs. The journal looks for it at the freeze, and again at every later step.
//!
//! A higher tier or mode needs measurements of a subject's cases. Two runners must agree on each measurement, and it
//! must meet the numbers in the evidence rule.
//!
//! The promotion of a release needs its candidate, with the results of its tests and its review. A higher mode can need
//! a candidate too.

use redlatch_types::limits::EVIDENCE_LEVEL;
use redlatch_types::records::{
    ActionClass, ActionPayload, ActionProposal, AuthorityVariant, AutonomyGrant, CaseRole, Cohort, CohortMeasurement,
    FrozenEvidence, GitRef, GrantPayload, Intent, Mode, ModePayload, ORGANISM_REALM, RELEASES, ReleaseChannel,
    ReleaseTerms, ResourceRef, SubjectPayload, Tier,
};
use redlatch_types::{Digest, GrantId, MissionId, Name, Refusal, SubjectId};

use super::state::ReleaseCandidate;
use super::{Shortfall, shortfall};
use crate::authority::{Authority, Governance};
use crate::guard::{ensure, governance, require};
use crate::planted::Bug;

/// The evidence that an action lacks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MissingEvidence {
    /// This subject has no unexpired measurement on which two runners agree.
    #[error("{0} has no current measurement on which two runners agree")]
    Measurement(SubjectId),
    /// A measurement misses the numbers of the evidence rule.
    #[error("{subject} needs {shortfall} for {part}")]
    Cases {
        /// The measured subject.
        subject: SubjectId,
        /// The action and the resources that fall short.
        part: String,
        /// What the measurement lacks.
        shortfall: Shortfall,
    },
    /// The grant of this subject has delegates.
    #[error("the cases of {0} prove nothing about its delegates: give each agent a grant of its own")]
    Delegates(SubjectId),
    /// An agent has no grant whose cases could show its track record for an action.
    #[error(
        "{agent} needs a record for {action}: give it a grant for that action, without delegates, and collect cases"
    )]
    Record {
        /// The agent.
        agent: SubjectId,
        /// The action.
        action: ActionClass,
    },
    /// No agent can be measured for this mode.
    #[error("no agent has a grant for {0}, so nothing can be measured: give a first grant in that mode")]
    Grant(Mode),
    /// No reviewer can be measured.
    #[error("this needs a calibrated reviewer, and the evidence rule lists none for it")]
    Reviewer,
    /// The effect concerns a release, but is not the promotion of the open candidate.
    #[error("only the open mission of a release promotes it: run redlatch release new")]
    Release,
    /// The rule has other terms for this release, or the release has no candidate.
    #[error("release {0} has no candidate with the gates, runners and reviewers of the evidence rule")]
    Terms(Name),
    /// The promotion names another digest.
    #[error("the promotion does not name the manifest that was tested")]
    Manifest,
    /// This release test has failed.
    #[error("gate {0} has failed")]
    TestFailed(Name),
    /// This release test has no result.
    #[error("gate {0} has not run")]
    TestNotRun(Name),
    /// A reviewer has objected.
    #[error("a reviewer has not approved the candidate")]
    ReviewFailed,
    /// The review has no result.
    #[error("no reviewer has answered")]
    ReviewNotRun,
    /// The candidate must be in the channel canary before it is promoted to stable.
    #[error("the candidate is not in canary")]
    Canary,
    /// A rollback has voided the candidate.
    #[error("a stop has undone a landing on which the release may rest")]
    Undone,
    /// Anyone can push to the release's branch.
    #[error("the branch of the release is not protected, so no commit counts as landed there")]
    Protection,
    /// No release of the rule has a candidate that is open or released, and still trusted.
    #[error("FULL_AUTONOMY needs a release of the evidence rule that has passed its gates: run redlatch release new")]
    TestedRelease,
    /// No stop has undone an effect, or that stop is not reset.
    #[error(
        "FULL_AUTONOMY needs a drill: undo a landing with redlatch red raise --verb rollback, and then reset the stop"
    )]
    Drill,
    /// Like `Drill`, but from feature level 11 on, where every higher mode needs a proven rollback.
    #[error(
        "a higher mode needs a proven rollback: an operator runs redlatch red drill, and persons approve its reset"
    )]
    Rollback,
    /// Too few runners vouch for the build. That is final for the candidate.
    #[error("the candidate lacks the signature of a builder, or that signature is void")]
    Build,
}

impl MissingEvidence {
    /// The journal's refusal.
    pub fn refusal(&self) -> Refusal {
        match self {
            MissingEvidence::Measurement(_)
            | MissingEvidence::Cases { .. }
            | MissingEvidence::Delegates(_)
            | MissingEvidence::Record { .. }
            | MissingEvidence::Grant(_)
            | MissingEvidence::Reviewer
            | MissingEvidence::Release
            | MissingEvidence::Terms(_) => Refusal::NotMeasured,
            MissingEvidence::Manifest => Refusal::CandidateMismatch,
            MissingEvidence::Undone | MissingEvidence::Protection => Refusal::UnlandableCandidate,
            MissingEvidence::TestFailed(_)
            | MissingEvidence::TestNotRun(_)
            | MissingEvidence::ReviewFailed
            | MissingEvidence::ReviewNotRun
            | MissingEvidence::TestedRelease
            | MissingEvidence::Drill
            | MissingEvidence::Rollback
            | MissingEvidence::Build
            | MissingEvidence::Canary => Refusal::NotProven,
        }
    }
}

/// Demands that at least one of the cohorts has a measurement that meets the evidence rule.
struct MeasurementDemand {
    cohorts: Vec<Cohort>,
    error_if_empty: MissingEvidence,
}

/// Demands the cases of a grant's holder. A grant with delegates can never meet this demand, because the holder's cases
/// prove nothing about them.
fn demand_of(grant: &AutonomyGrant) -> MeasurementDemand {
    let has_no_delegates = grant.delegate_subject_ids.is_empty() || Bug::DelegatesUnmeasured.planted();
    let cohorts = if has_no_delegates { vec![Cohort::of_grant(grant)] } else { Vec::new() };
    MeasurementDemand { cohorts, error_if_empty: MissingEvidence::Delegates(grant.subject_id.clone()) }
}

impl Governance {
    /// One cohort for each reviewer of the rule in each of its repositories.
    pub fn reviewer_cohorts(&self) -> Vec<Cohort> {
        let listed = self.evidence_rule().into_iter().flat_map(|it| &it.reviewers);
        let cohorts = listed.filter_map(|it| self.enrolled(it)).flat_map(|reviewer| {
            let repositories = reviewer.scopes.iter().filter(|it| it.as_str() != ORGANISM_REALM);
            repositories.map(|repository| Cohort::of_landings(&reviewer.subject_id, CaseRole::Reviewer, repository))
        });
        cohorts.collect()
    }

    /// Whether the evidence rule lists a release with exactly these terms. Without a rule, all terms are permitted.
    pub(super) fn permits_release(&self, terms: &ReleaseTerms) -> bool {
        self.evidence_rule().is_none_or(|it| it.releases.contains(terms)) || Bug::ReleasePicksItsGates.planted()
    }

    /// The mode that the action activates, if it is higher than the active mode.
    fn higher_mode(&self, payload: &ActionPayload) -> Option<Mode> {
        let ActionPayload::ModeActivate(next) = payload else {
            return None;
        };
        (next.mode > self.epoch.active_mode).then_some(next.mode)
    }

    /// Whether an action only takes autonomy away.
    pub(crate) fn is_lowered_by(&self, payload: &ActionPayload) -> bool {
        matches!(payload, ActionPayload::ModeActivate(it) if it.mode < self.epoch.active_mode)
            || matches!(payload, ActionPayload::GrantChange(change)
                if matches!(**change, GrantPayload::Demote { .. } | GrantPayload::Revoke(_)))
    }

    /// Whether a worker gets another attempt without a person. Under an evidence rule and in an autonomous mode, the
    /// worker needs a grant at tier A2 or above for that.
    pub(crate) fn may_retry(&self, worker: &SubjectId, branch: &GitRef, now: u64) -> bool {
        let mode = self.epoch.active_mode;
        let resource = ResourceRef::GitRef(branch.clone());
        let permits = |grant: &AutonomyGrant| {
            grant.subject_id == *worker
                && grant.mode == mode
                && grant.max_tier >= Tier::A2
                && now < grant.expires_at
                && grant.action_classes.contains(&ActionClass::Land)
                && grant.resource_environment_scope.iter().any(|scope| resource.covered_by(scope))
        };
        self.evidence_rule().is_none()
            || mode == Mode::HumanGated
            || self.grants.values().any(|it| permits(&it.grant))
            || Bug::RetriesBelowA2.planted()
    }

    /// Returns the demands of a change of grants. A promotion needs the grant's cases from the lowest measured tier on.
    /// A renewal or restoration needs them from A3 on. Below A3 it needs none, because persons still decide each of the
    /// grant's actions.
    fn grant_demands(&self, change: &GrantPayload, by_persons: bool) -> Vec<MeasurementDemand> {
        let lowest = self.lowest_measured_tier(by_persons);
        // `tier` is the tier after a restoration. It is `None` for a renewal, which keeps the grant's tier.
        let demand_from_a3 = |id: &GrantId, tier: Option<Tier>| {
            let grant = &self.grants.get(id)?.grant;
            (tier.unwrap_or(grant.max_tier) >= Tier::A3 && !Bug::RestoredUnmeasured.planted()).then(|| demand_of(grant))
        };
        match change {
            GrantPayload::Promote(promotion)
                if promotion.grant.max_tier >= lowest && !Bug::PromotedUnmeasured.planted() =>
            {
                vec![demand_of(&promotion.grant)]
            }
            GrantPayload::Renew(it) => Vec::from_iter(demand_from_a3(&it.grant_id, None)),
            GrantPayload::Restore(restoration) => restoration
                .grants
                .iter()
                .filter_map(|restored| demand_from_a3(&restored.grant_id, Some(restored.tier)))
                .collect(),
            GrantPayload::Promote(_) | GrantPayload::Demote { .. } | GrantPayload::Revoke(_) => Vec::new(),
        }
    }

    /// Returns the demands of a higher mode. It needs the cases of each of its grants at A3 or above, which would then
    /// act alone. If it has no such grant, the cases of any one of its grants suffice. FULL_AUTONOMY also needs a
    /// reviewer.
    fn mode_demands(&self, mode: Mode, now: u64) -> Vec<MeasurementDemand> {
        let grants =
            self.grants.values().map(|it| &it.grant).filter(|grant| grant.mode == mode && now < grant.expires_at);
        let mut demands = Vec::from_iter(grants.clone().filter(|it| it.max_tier >= Tier::A3).map(demand_of));
        if demands.is_empty() {
            let cohorts = grants.map(Cohort::of_grant).collect();
            demands.push(MeasurementDemand { cohorts, error_if_empty: MissingEvidence::Grant(mode) });
        }
        if mode == Mode::FullAutonomy && !Bug::ReviewerUncalibrated.planted() {
            demands.push(MeasurementDemand {
                cohorts: self.reviewer_cohorts(),
                error_if_empty: MissingEvidence::Reviewer,
            });
        }
        demands
    }
}

impl Authority {
    fn higher_mode(&self, payload: &ActionPayload) -> Option<Mode> {
        self.governance.as_ref()?.higher_mode(payload)
    }

    /// Returns the demands of an action: a change of grants, a higher mode, or a release that persons do not decide.
    /// Such a release needs the cases of one of the reviewers that have judged it. Empty without an evidence rule.
    fn demands(&self, payload: &ActionPayload, by_persons: bool, higher_mode: Option<Mode>) -> Vec<MeasurementDemand> {
        let Some(governance) = self.governance.as_ref().filter(|it| it.evidence_rule().is_some()) else {
            return Vec::new();
        };
        if let ActionPayload::GrantChange(change) = payload {
            governance.grant_demands(change, by_persons)
        } else if let Some(mode) = higher_mode
            && !Bug::ModeUnmeasured.planted()
        {
            governance.mode_demands(mode, self.clock.state_time)
        } else if let (ActionPayload::ReleasePromote(_), Some(candidate)) = (payload, self.open_candidate())
            && !by_persons
            && !Bug::ReviewerUncalibrated.planted()
        {
            let repository = &candidate.manifest.terms.branch.repository;
            let mut cohorts = governance.reviewer_cohorts();
            cohorts.retain(|cohort| {
                candidate.reviews.contains_key(&cohort.subject_id)
                    && cohort.resources.iter().all(|scope| scope.repository == *repository)
            });
            vec![MeasurementDemand { cohorts, error_if_empty: MissingEvidence::Reviewer }]
        } else {
            Vec::new()
        }
    }

    /// The cohorts whose measurements an action can use. `by_persons` says whether persons decide it.
    pub fn cohorts_for(&self, payload: &ActionPayload, by_persons: bool) -> Vec<Cohort> {
        let demands = self.demands(payload, by_persons, self.higher_mode(payload));
        let mut cohorts = Vec::from_iter(demands.into_iter().flat_map(|demand| demand.cohorts));
        cohorts.extend(self.ladder_cohorts(payload));
        cohorts.sort_by_cached_key(Cohort::digest);
        cohorts.dedup();
        cohorts
    }

    /// The current measurement on which two runners agree.
    pub(super) fn agreed_measurement(&self, cohort: &Cohort) -> Result<&CohortMeasurement, MissingEvidence> {
        let requests = &self.evidence.measurement_requests;
        let request = requests
            .get(&cohort.digest())
            .or_else(|| requests.values().next().filter(|_| Bug::AnyCohortCounts.planted()));
        let agreed = request.and_then(|it| it.agreed.as_ref()).filter(|measurement| {
            self.clock.state_time < measurement.expires_at || Bug::MeasurementNeverEnds.planted()
        });
        agreed.ok_or_else(|| MissingEvidence::Measurement(cohort.subject_id.clone()))
    }

    /// The agreed measurement of a cohort, if it meets the rule for each of the cohort's actions and sets of resources.
    fn passed_measurement(&self, cohort: &Cohort) -> Result<&CohortMeasurement, MissingEvidence> {
        let measurement = self.agreed_measurement(cohort)?;
        let rule = self.evidence_rule().ok_or_else(|| MissingEvidence::Measurement(cohort.subject_id.clone()))?;
        for ((action, scope), counts) in cohort.parts().zip(&measurement.counts) {
            if let Some(first) = shortfall(rule.spec(cohort.role), cohort.role, counts).first()
                && !Bug::AnyCountsPass.planted()
            {
                let part = format!("{action} on {}:{}", scope.repository, scope.ref_prefix);
                return Err(MissingEvidence::Cases { subject: cohort.subject_id.clone(), part, shortfall: *first });
            }
        }
        Ok(measurement)
    }

    /// Returns the candidate that an effect promotes, or `None` if the effect needs no candidate. Refuses every other
    /// effect on a channel of the open release and, under an evidence rule, on any release.
    fn promoted_candidate(&self, payload: &ActionPayload) -> Result<Option<&ReleaseCandidate>, MissingEvidence> {
        let ResourceRef::External(resource) = payload.resource() else {
            return Ok(None);
        };
        let open = self
            .open_candidate()
            .and_then(|candidate| Some((candidate, candidate.manifest.terms.channel_of(&resource)?)));
        let (ActionPayload::ReleasePromote(swap), Some((candidate, channel))) = (payload, open) else {
            // The effect is not a promotion of the open candidate.
            let is_release =
                payload.class() == ActionClass::ReleasePromote || resource.path.as_str().starts_with(RELEASES);
            let is_guarded = open.is_some() || (is_release && self.evidence_rule().is_some());
            if is_guarded && !Bug::ReleaseWithoutManifest.planted() {
                return Err(MissingEvidence::Release);
            }
            return Ok(None);
        };
        if swap.new != candidate.manifest.head() && !Bug::OtherBytesPromoted.planted() {
            return Err(MissingEvidence::Manifest);
        }
        let is_due = channel == ReleaseChannel::Canary || candidate.promoted.contains_key(&ReleaseChannel::Canary);
        if is_due || Bug::StableBeforeCanary.planted() { Ok(Some(candidate)) } else { Err(MissingEvidence::Canary) }
    }

    /// Returns the candidate that a higher mode needs, or `None` if the mode needs no candidate.
    ///
    /// Usually a mode needs a candidate only if the evidence rule names a release for that. But if the kernel requires
    /// the rule, FULL_AUTONOMY always needs a candidate, and a proven rollback too. That candidate must be open, or
    /// have been released by signers that are still trusted.
    pub(super) fn candidate_for_mode(
        &self,
        governance: &Governance,
        mode: Mode,
    ) -> Result<Option<&ReleaseCandidate>, MissingEvidence> {
        let candidates = &self.evidence.candidates;
        let required_release = governance.evidence_rule().and_then(|it| it.mode_release.as_ref());
        if mode != Mode::FullAutonomy || !governance.kernel.evidence_rule_required {
            return required_release
                .map(|name| candidates.get(name).ok_or_else(|| MissingEvidence::Terms(name.clone())))
                .transpose();
        }
        if !self.has_proven_rollback() {
            return Err(if self.needs_drill() { MissingEvidence::Rollback } else { MissingEvidence::Drill });
        }
        let open = self.open_candidate().map(|it| it.mission);
        let usable = candidates.values().filter(|candidate| {
            required_release.is_none_or(|name| *name == candidate.manifest.terms.name)
                && governance.permits_release(&candidate.manifest.terms)
                && (candidate.is_released() || open == Some(candidate.mission))
                && !candidate.is_distrusted
        });
        // Prefer a candidate that has passed, and then the latest one.
        usable
            .max_by_key(|candidate| (candidate.check_passed().is_ok(), candidate.mission))
            .map(Some)
            .ok_or(MissingEvidence::TestedRelease)
    }

    /// Checks that a candidate has the rule's terms, that its commit has landed, and that it has passed its tests and
    /// its review. Accepts `None`, which means that the action needs no candidate.
    pub(super) fn check_candidate(
        &self,
        governance: &Governance,
        candidate: Option<&ReleaseCandidate>,
    ) -> Result<(), MissingEvidence> {
        let Some(candidate) = candidate else {
            return Ok(());
        };
        let terms = &candidate.manifest.terms;
        if !governance.permits_release(terms) {
            return Err(MissingEvidence::Terms(terms.name.clone()));
        }
        self.check_landed(&candidate.manifest)?;
        candidate.check_passed()
    }

    /// The evidence that the journal has for an action. `None` if the action neither gives autonomy nor is a release.
    ///
    /// # Errors
    /// [`MissingEvidence`] names the first evidence that the action lacks.
    pub fn evidence_for(
        &self,
        payload: &ActionPayload,
        by_persons: bool,
    ) -> Result<Option<FrozenEvidence>, MissingEvidence> {
        self.find_evidence(payload, by_persons, self.higher_mode(payload))
    }

    /// Returns the first evidence that a rise to this mode would lack, even if this mode or a higher one is already in
    /// force. `None` if nothing is missing.
    pub fn missing_for_mode(&self, mode: Mode) -> Option<MissingEvidence> {
        let rise = ModePayload {
            mode,
            activates_at: 0,
            gate_receipts_digest: Digest::ZERO,
            rollback_plan_digest: Digest::ZERO,
        };
        let by_persons = true;
        self.find_evidence(&ActionPayload::ModeActivate(rise), by_persons, Some(mode)).err()
    }

    /// Collects the candidate and the measurements that an action needs. `higher_mode` is the mode to which the action
    /// rises, if it does.
    fn find_evidence(
        &self,
        payload: &ActionPayload,
        by_persons: bool,
        higher_mode: Option<Mode>,
    ) -> Result<Option<FrozenEvidence>, MissingEvidence> {
        let Some(governance) = self
            .governance
            .as_ref()
            .filter(|governance| governance.feature_level >= EVIDENCE_LEVEL && payload.land().is_none())
        else {
            return Ok(None);
        };
        let rule = governance.evidence_rule();
        let candidate = match higher_mode.or_else(|| governance.mode_of_promotion(payload)) {
            Some(_) if self.needs_drill() => return Err(MissingEvidence::Rollback),
            Some(mode) => self.candidate_for_mode(governance, mode)?,
            None => self.promoted_candidate(payload)?,
        };
        self.check_candidate(governance, candidate)?;
        let mut measurements = Vec::new();
        for MeasurementDemand { cohorts, error_if_empty } in self.demands(payload, by_persons, higher_mode) {
            // The first measurement that passes, or else the error of the last cohort.
            let passed = cohorts.iter().map(|it| self.passed_measurement(it)).reduce(Result::or);
            measurements.push(passed.unwrap_or(Err(error_if_empty))?.clone());
        }
        self.add_ladder_measurements(payload, &mut measurements)?;
        let gives_grant = matches!(payload, ActionPayload::SubjectChange(change)
            if matches!(&**change, SubjectPayload::Admit(admit) if admit.grant.is_some()));
        let is_measurable = matches!(
            payload.class(),
            ActionClass::GrantChange | ActionClass::ModeActivate | ActionClass::ReleasePromote
        );
        let records_evidence = gives_grant || (is_measurable && !governance.is_lowered_by(payload));
        Ok(records_evidence.then(|| FrozenEvidence {
            has_rule: rule.is_some(),
            measurements,
            manifest: candidate.map(|it| it.manifest.clone()),
        }))
    }
}

/// Returns the evidence for an action, or refuses the action. The promotion of a release must also belong to the
/// mission that holds the slot, and that mission's current step must be for the promoted channel.
fn check(
    state: &Authority,
    payload: &ActionPayload,
    variant: AuthorityVariant,
    mission: Option<&MissionId>,
) -> Result<Option<FrozenEvidence>, Refusal> {
    let measured = state.evidence_for(payload, variant == AuthorityVariant::Human).map_err(|it| it.refusal())?;
    if payload.class().is_external() && measured.as_ref().is_some_and(|it| it.manifest.is_some()) {
        let number = mission.and_then(MissionId::number);
        ensure(number == state.mission_in_slot(), Refusal::UnknownMission)?;
        let resource_of_step = number.and_then(|number| state.mission(number)?.current_contract()?.landing);
        require(resource_of_step == Some(payload.resource().id()), Refusal::StaleScope, Bug::StableBeforeCanary)?;
    }
    Ok(measured)
}

/// Checks the evidence for a proposal, and returns it so that FREEZE stores it in the intent. Also refuses a higher
/// mode that would begin before the rule's delay has passed, or after the intent has expired.
pub(crate) fn check_proposal(
    state: &Authority,
    proposal: &ActionProposal,
    variant: AuthorityVariant,
) -> Result<Option<Box<FrozenEvidence>>, Refusal> {
    let payload = &proposal.payload;
    let measured = check(state, payload, variant, proposal.mission_id.as_ref())?;
    if let Some(rule) = state.evidence_rule()
        && governance(state)?.higher_mode(payload).is_some()
    {
        let seconds = payload.activates_at().saturating_sub(state.clock.state_time) / 1_000;
        require(seconds >= rule.mode_delay_seconds, Refusal::NotDue, Bug::ModeUndelayed)?;
        ensure(payload.activates_at() < proposal.expires_at, Refusal::Expired)?;
    }
    Ok(measured.map(Box::new))
}

/// Refuses a step of an intent whose evidence no longer holds.
pub(crate) fn check_intent(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    if Bug::EvidenceCheckedOnce.planted() {
        return Ok(());
    }
    check(state, &intent.payload, intent.required_authority_variant, intent.mission_id.as_ref()).map(drop)
}
