//! The tier ladder, from feature level 11 on: what a promotion must show, and what takes a tier away.
//!
//! ```text
//!   tier   evidence, besides that of lower tiers           cause of a demotion
//!   A1     persons, or else the grant's cases              a stop or a revocation of the agent
//!   A2     the grant's cases, since the last violation     Setback::Scope, Setback::Budget
//!   A3     the same cases, and then the canary             too many errors
//!   A4     cases of releases, and of blocks of high risk   Setback::Incident, Setback::Rollbacks
//!   A5     the reviewer and proofs of FULL_AUTONOMY        Setback::Drift, Setback::Quorum
//! ```
//!
//! `demand.rs` requires this evidence, and `evidence/cases/setbacks.rs` finds the causes of demotions in the events.
//!
//! Only a promotion needs this evidence. A renewal and a restoration need just the grant's cases, as they do below
//! level 11. So raising the feature level takes no tier away.

use minicbor::{Decode, Encode};
use redlatch_types::SubjectId;
use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionClass, ActionPayload, AutonomyGrant, CaseCounts, CaseRole, Cohort, CohortMeasurement, EvidenceRequirements,
    GrantPayload, MissionBasis, MissionChange, MissionEventRecord, Mode, RequiredMetrics, ResourceScope, RunChange,
    RunEnd, Tier,
};

use super::{MissingEvidence, shortfall};
use crate::authority::{Authority, Governance};

/// A fact that lowers an agent by one tier, if the agent has at least [`Setback::tier`]. The variants are sorted by
/// that tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum Setback {
    /// The agent's own service has reported a change outside the paths of a run.
    #[n(1)]
    #[error("its run has changed a file outside the permitted paths")]
    Scope,
    /// The agent's own service has reported a cost above both its reservation and the mission's budget.
    #[n(2)]
    #[error("its program has spent more than its reservation and the mission's budget")]
    Budget,
    /// An action that needs tier A4 or above took effect, and turned out to be an error.
    #[n(3)]
    #[error("one of its releases or changes of the organism was wrong")]
    Incident,
    /// Two stops of the agent have ordered rollbacks within a short time.
    #[n(4)]
    #[error("two stops have rolled back its actions within 30 days")]
    Rollbacks,
    /// The upper bound of the agent's recent error rate is not below half of the spec's limit.
    #[n(5)]
    #[error("the bound of its latest error rate is above half of the limit")]
    Drift,
    /// The quorum keeps deciding its actions without one of the verifiers.
    #[n(6)]
    #[error("the quorum has decided its actions for an hour without one of the verifiers")]
    Quorum,
}

impl Setback {
    /// The lowest tier that it demotes.
    pub fn tier(self) -> Tier {
        match self {
            Setback::Scope | Setback::Budget => Tier::A2,
            Setback::Incident | Setback::Rollbacks => Tier::A4,
            Setback::Drift | Setback::Quorum => Tier::A5,
        }
    }
}

/// A track record that a tier demands in addition to the cases of the promoted grant. At least one of the cohorts must
/// meet the spec for the action.
struct RequiredTrackRecord {
    cohorts: Vec<Cohort>,
    action: ActionClass,
    spec: RequiredMetrics,
    /// What is missing if there is no cohort.
    error_if_empty: MissingEvidence,
}

/// Returns everything that `counts` lacks for one action of a cohort on one set of resources.
fn missing_for_action(
    cohort: &Cohort,
    action: ActionClass,
    scope: &ResourceScope,
    spec: &RequiredMetrics,
    counts: &CaseCounts,
) -> Vec<MissingEvidence> {
    let part = format!("{action} on {}:{}", scope.repository, scope.ref_prefix);
    let all = shortfall(spec, cohort.role, counts).into_iter();
    all.map(|shortfall| MissingEvidence::Cases { subject: cohort.subject_id.clone(), part: part.clone(), shortfall })
        .collect()
}

impl RequiredTrackRecord {
    /// Passes if the cohort meets the spec for this record's action on at least one set of resources. `counts` has one
    /// element for each of `cohort.parts()`.
    fn check(&self, cohort: &Cohort, counts: &[CaseCounts]) -> Result<(), MissingEvidence> {
        let parts = cohort.parts().zip(counts).filter(|((action, _), _)| *action == self.action);
        let results = parts.map(|((action, scope), counts)| {
            let missing = missing_for_action(cohort, action, scope, &self.spec, counts);
            missing.into_iter().next().map_or(Ok(()), Err)
        });
        results.reduce(Result::or).unwrap_or_else(|| Err(self.error_if_empty.clone()))
    }

    /// The result of the first cohort that passes, or else the error of the last one.
    fn first_passed<T>(&self, check: impl Fn(&Cohort) -> Result<T, MissingEvidence>) -> Result<T, MissingEvidence> {
        self.cohorts.iter().map(check).reduce(Result::or).unwrap_or_else(|| Err(self.error_if_empty.clone()))
    }
}

impl Governance {
    /// The evidence rule, if the ladder applies.
    pub(crate) fn ladder_rule(&self) -> Option<&EvidenceRequirements> {
        self.evidence_rule().filter(|_| self.feature_level >= TEAM_LEVEL)
    }

    /// The lowest tier whose promotion needs the grant's own cases.
    pub(super) fn lowest_measured_tier(&self, by_persons: bool) -> Tier {
        if by_persons || self.ladder_rule().is_none() { Tier::A2 } else { Tier::A1 }
    }

    /// Returns the mode whose proofs, a tested release and a proven rollback, a promotion to this tier needs too. That
    /// is FULL_AUTONOMY for A5, and `None` for all other tiers.
    fn mode_of_tier(&self, tier: Tier) -> Option<Mode> {
        (tier == Tier::A5 && self.ladder_rule().is_some()).then_some(Mode::FullAutonomy)
    }

    /// Like `mode_of_tier`, for the tier to which an action promotes a grant. `None` if the action is not a promotion.
    pub(super) fn mode_of_promotion(&self, payload: &ActionPayload) -> Option<Mode> {
        self.mode_of_tier(promoted_grant(payload)?.max_tier)
    }

    /// Returns the further track records that a promotion of `agent` to `tier` needs, including those of lower tiers.
    fn records_of_tier(&self, agent: &SubjectId, tier: Tier) -> Vec<RequiredTrackRecord> {
        let Some(rule) = self.ladder_rule() else {
            return Vec::new();
        };
        let record_of_agent = |action, high_risk_min| {
            let grants = self.grants.values().map(|it| &it.grant).filter(|grant| {
                grant.subject_id == *agent
                    && grant.action_classes.contains(&action)
                    && grant.delegate_subject_ids.is_empty()
            });
            RequiredTrackRecord {
                cohorts: grants.map(Cohort::of_grant).collect(),
                action,
                spec: RequiredMetrics {
                    high_risk_min: rule.agent_spec.high_risk_min.max(high_risk_min),
                    ..rule.agent_spec.clone()
                },
                error_if_empty: MissingEvidence::Record { agent: agent.clone(), action },
            }
        };
        let reviewer = RequiredTrackRecord {
            cohorts: self.reviewer_cohorts(),
            action: ActionClass::Land,
            spec: rule.reviewer_spec.clone(),
            error_if_empty: MissingEvidence::Reviewer,
        };
        let required = [
            (Tier::A4, record_of_agent(ActionClass::ReleasePromote, 0)),
            // Landings in blocks of high risk show the agent's record with the architecture. It needs as many such
            // cases as a reviewer does, and at least one.
            (Tier::A4, record_of_agent(ActionClass::Land, rule.reviewer_spec.high_risk_min.max(1))),
            (Tier::A5, reviewer),
        ];
        required.into_iter().filter(|(from, _)| *from <= tier).map(|(_, it)| it).collect()
    }
}

fn promoted_grant(payload: &ActionPayload) -> Option<&AutonomyGrant> {
    if let ActionPayload::GrantChange(change) = payload
        && let GrantPayload::Promote(promotion) = &**change
    {
        return Some(&promotion.grant);
    }
    None
}

impl Authority {
    fn records_for(&self, payload: &ActionPayload) -> Vec<RequiredTrackRecord> {
        let promotion = self.governance.as_ref().zip(promoted_grant(payload));
        promotion
            .map(|(governance, grant)| governance.records_of_tier(&grant.subject_id, grant.max_tier))
            .unwrap_or_default()
    }

    /// The cohorts that a promotion can use, besides that of its own grant.
    pub(super) fn ladder_cohorts(&self, payload: &ActionPayload) -> impl Iterator<Item = Cohort> {
        self.records_for(payload).into_iter().flat_map(|it| it.cohorts)
    }

    /// Adds the measurements that a promotion needs, besides that of its own grant.
    pub(super) fn add_ladder_measurements(
        &self,
        payload: &ActionPayload,
        measurements: &mut Vec<CohortMeasurement>,
    ) -> Result<(), MissingEvidence> {
        for record in self.records_for(payload) {
            let passed = record.first_passed(|cohort| {
                let measurement = self.agreed_measurement(cohort)?;
                record.check(cohort, &measurement.counts).map(|()| measurement)
            })?;
            if !measurements.contains(passed) {
                measurements.push(passed.clone());
            }
        }
        Ok(())
    }

    /// Returns all evidence that is missing before persons can promote a grant to `tier`. It uses `counts` in place of
    /// the runners' measurements, so that a tool can show the result before any measurement is requested.
    pub(crate) fn missing_for_tier(
        &self,
        grant: &AutonomyGrant,
        tier: Tier,
        counts: impl Fn(&Cohort) -> Vec<CaseCounts>,
    ) -> Vec<MissingEvidence> {
        let (Some(governance), Some(rule)) = (&self.governance, self.evidence_rule()) else {
            return Vec::new();
        };
        let mut missing = Vec::new();
        let by_persons = true;
        if tier >= governance.lowest_measured_tier(by_persons) {
            let cohort_of_grant = Cohort::of_grant(grant);
            for ((action, scope), counts) in cohort_of_grant.parts().zip(counts(&cohort_of_grant)) {
                missing.extend(missing_for_action(
                    &cohort_of_grant,
                    action,
                    scope,
                    rule.spec(CaseRole::Agent),
                    &counts,
                ));
            }
            if !grant.delegate_subject_ids.is_empty() {
                missing.push(MissingEvidence::Delegates(grant.subject_id.clone()));
            }
        }
        for record in governance.records_of_tier(&grant.subject_id, tier) {
            let unmet = record.first_passed(|cohort| record.check(cohort, &counts(cohort))).err();
            missing.extend(unmet.filter(|it| !missing.contains(it)));
        }
        if let Some(mode) = governance.mode_of_tier(tier) {
            missing.extend(self.needs_drill().then_some(MissingEvidence::Rollback));
            let candidate = self.candidate_for_mode(governance, mode);
            let unmet = candidate.and_then(|candidate| self.check_candidate(governance, candidate)).err();
            missing.extend(
                unmet.filter(|evidence| !matches!(evidence, MissingEvidence::Drill | MissingEvidence::Rollback)),
            );
        }
        missing
    }
}

/// A change outside the permitted paths, or spending above both the reservation and the mission's budget.
pub(crate) struct ReportedViolation<'a> {
    /// The agent whose own service has signed the report.
    pub(crate) agent: &'a SubjectId,
    /// What the agent has done.
    pub(crate) setback: Setback,
}

/// The violation that this event reports, if any.
pub(crate) fn violation<'a>(before: &Authority, event: &'a MissionEventRecord) -> Option<ReportedViolation<'a>> {
    before.governance.as_ref()?.ladder_rule()?;
    let (MissionChange::Run { change, .. }, MissionBasis::Command(origin)) = (&event.change, &event.basis) else {
        return None;
    };
    if let RunChange::Settled { service, usage: report } = change {
        let mission = before.mission(event.mission)?;
        let unreserved = report.cost.saturating_sub(mission.work.meters.get(service)?.cost);
        let is_overspent = unreserved > 0 && mission.spent.saturating_add(unreserved) > mission.budget;
        return is_overspent.then_some(ReportedViolation { agent: service, setback: Setback::Budget });
    }
    matches!(change, RunChange::Ended { end: RunEnd::ForbiddenPath, .. })
        .then_some(ReportedViolation { agent: &origin.subject_id, setback: Setback::Scope })
}
