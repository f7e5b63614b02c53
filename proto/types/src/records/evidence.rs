//! The evidence rule: the track record that a higher tier or a higher mode needs, and the tests that a release needs.
//!
//! A track record counts *cases*: actions that persons have decided.
//!
//! ```text
//!   persons ──EvidenceRequirements──▶ constitution
//!   proposer ──Cohort──▶ journal ──▶ two runners ──CohortMeasurement──▶ journal ──FrozenEvidence──▶ intent
//! ```

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{ActionClass, AuthorityVariant, RiskClass, Text, words};
use super::gate::GateReceipt;
use super::governance::{AutonomyGrant, ResourceScope};
use super::intent::Intent;
use super::release::{BadRelease, BuildOrder, CandidateManifest, ReleaseTerms};
use super::root::JournalTreeHead;
use super::run::ReviewAnswer;
use super::step_terms::{ensure, is_set};
use crate::bytes::Digest;
use crate::codec::Canonical;
use crate::ids::{EventId, IntentDigest, MissionNumber, Name, SubjectId};
use crate::limits::{CASES_MAX, DAY_MS, EVIDENCE_SECONDS_MAX, RELEASES_MAX, RUN_PARTIES_MAX};

/// A rate of 100%, in parts per million.
pub const MILLION: u64 = 1_000_000;
/// The sentinel's signal with which runners report an agent that has too many errors.
pub const DEMOTION_SIGNAL: &str = "autonomy/errors";
const DAY_SECONDS: u64 = DAY_MS / 1_000;

words! {
    /// What a subject is measured as.
    CaseRole {
        /// A case is an action of the subject that persons have decided.
        1 Agent "agent",
        /// A case is a verdict that the subject has sealed before persons decided. It is compared with their decision.
        2 Reviewer "reviewer",
    }
}

/// The numbers that a subject must reach. After any change of these numbers, the counting of cases starts again.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RequiredMetrics {
    /// Fewest cases.
    #[n(0)]
    pub cases_min: u64,
    /// Fewest approvals among them.
    #[n(1)]
    pub approvals_min: u64,
    /// Fewest cases that touch a block of high risk.
    #[n(2)]
    pub high_risk_min: u64,
    /// The one-sided 95% upper bound of the error rate must be below this, in parts per million.
    #[n(3)]
    pub error_ppm_max: u64,
    /// The reversal window: how long an effect must remain without a rollback before it counts as a case. An error
    /// counts as soon as it is found, however late that is.
    #[n(4)]
    pub reversal_seconds: u64,
    /// How long a measurement stays valid.
    #[n(5)]
    pub valid_seconds: u64,
}

/// The evidence that grants, modes and releases need. Only persons change it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EvidenceRequirements {
    /// The runners that measure. A measurement needs two runners that belong to different persons.
    #[n(0)]
    pub runners: Vec<SubjectId>,
    /// What an agent must reach.
    #[n(1)]
    pub agent_spec: RequiredMetrics,
    /// What a reviewer must reach.
    #[n(2)]
    pub reviewer_spec: RequiredMetrics,
    /// The reviewers that are measured.
    #[n(3)]
    pub reviewers: Vec<SubjectId>,
    /// Whether these reviewers seal a verdict on each landing that persons decide. Otherwise they have no cases.
    #[n(4)]
    pub hides_verdicts: bool,
    /// How many actions a grant allows at first, after it has risen to A3 or above.
    #[n(5)]
    pub canary_actions: u64,
    /// How long those first actions must remain without an error before the grant's whole budget applies.
    #[n(6)]
    pub canary_seconds: u64,
    /// The shortest time from the proposal of a higher mode to its activation.
    #[n(7)]
    pub mode_delay_seconds: u64,
    /// The release whose latest candidate must have passed its tests and its review before a mode rises.
    #[n(8)]
    pub mode_release: Option<Name>,
    /// The releases that can be promoted, ascending by name.
    #[n(9)]
    pub releases: Vec<ReleaseTerms>,
}

/// The subject, actions, risks and resources that a measurement is about.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Cohort {
    /// The measured subject.
    #[n(0)]
    pub subject_id: SubjectId,
    /// What it is measured as.
    #[n(1)]
    pub role: CaseRole,
    /// The actions.
    #[n(2)]
    pub action_classes: Vec<ActionClass>,
    /// The risks, as the registry assigns them.
    #[n(3)]
    pub risk_domains: Vec<RiskClass>,
    /// The resources.
    #[n(4)]
    pub resources: Vec<ResourceScope>,
}

/// The cases of one action on one set of resources. Each commit counts once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CaseCounts {
    /// All cases.
    #[n(0)]
    pub cases: u64,
    /// The cases that persons have approved. For a reviewer: those that the reviewer has approved.
    #[n(1)]
    pub approvals: u64,
    /// The cases that were declined, rolled back or marked as wrong. For a reviewer: only among its approvals.
    #[n(2)]
    pub errors: u64,
    /// The cases that touch a block of high risk.
    #[n(3)]
    pub high_risk: u64,
    /// Actions that are not cases yet, because their reversal window is open or their verdict is still sealed.
    #[n(4)]
    pub pending: u64,
    /// An agent's latest actions, including those that no person has decided.
    #[n(5)]
    pub recent: u64,
    /// The errors among them.
    #[n(6)]
    pub recent_errors: u64,
}

/// What a runner has counted in the journal. The counts depend only on the leaves before the request to measure.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct CohortMeasurement {
    /// What was measured.
    #[n(0)]
    pub cohort: Cohort,
    /// Digest of the [`RequiredMetrics`].
    #[n(1)]
    pub spec_digest: Digest,
    /// Event id of the request.
    #[n(2)]
    pub request_id: EventId,
    /// Where the counting starts: the position of the leaf that has ratified the required metrics, or of the agent's
    /// last demotion if that is later.
    #[n(3)]
    pub first_leaf: u64,
    /// Size and root of the journal before the request.
    #[n(4)]
    pub end: JournalTreeHead,
    /// The counts for each of [`Cohort::parts`].
    #[n(5)]
    pub counts: Vec<CaseCounts>,
    /// State time at which the measurement expires.
    #[n(6)]
    pub expires_at: u64,
}

/// The evidence of an intent, as the journal found it at the freeze.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct FrozenEvidence {
    /// Whether the constitution has an evidence rule.
    #[n(0)]
    pub has_rule: bool,
    /// The measurements on which two runners agree.
    #[n(1)]
    pub measurements: Vec<CohortMeasurement>,
    /// The candidate that has passed its required tests and its review.
    #[n(2)]
    pub manifest: Option<CandidateManifest>,
}

/// A client's command about evidence. No act permits anything by itself.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode, strum::IntoStaticStr)]
#[cfg_attr(test, derive(strum::VariantNames))]
#[strum(serialize_all = "snake_case")]
pub enum EvidenceAct {
    /// Ask the runners to measure, up to the leaf of this command.
    #[n(1)]
    Request(#[n(0)] Cohort),
    /// A runner answers the last request.
    #[n(2)]
    Measure(#[n(0)] Box<CohortMeasurement>),
    /// A person says that an action was wrong.
    #[n(3)]
    MarkWrong {
        /// The action.
        #[n(0)]
        intent: IntentDigest,
        /// The agent in whose track record it counts.
        #[n(1)]
        agent: SubjectId,
        /// Why it was wrong.
        #[n(2)]
        reason: Text,
    },
    /// A reviewer records the seal of its verdict on a landing, before any person has answered.
    #[n(4)]
    Seal {
        /// The landing.
        #[n(0)]
        intent: IntentDigest,
        /// A salted digest that covers the verdict.
        #[n(1)]
        seal: Digest,
    },
    /// After the decision, the reviewer reveals the sealed verdict.
    #[n(5)]
    Reveal {
        /// The landing.
        #[n(0)]
        intent: IntentDigest,
        /// The verdict.
        #[n(1)]
        review: ReviewAnswer,
        /// The seal's salt.
        #[n(2)]
        salt: Digest,
    },
    /// A runner reports the result of a release test.
    #[n(6)]
    Gate {
        /// The mission of the release.
        #[n(0)]
        mission: MissionNumber,
        /// The result.
        #[n(1)]
        receipt: Box<GateReceipt>,
    },
    /// A reviewer has judged a release.
    #[n(7)]
    Review {
        /// The mission of the release.
        #[n(0)]
        mission: MissionNumber,
        /// Digest of the judged manifest.
        #[n(1)]
        manifest_digest: Digest,
        /// The verdict.
        #[n(2)]
        review: ReviewAnswer,
    },
    /// Ask the runners to build a candidate. This replaces the caller's earlier order for that release.
    #[n(8)]
    OrderBuild(#[n(0)] Box<BuildOrder>),
    /// A runner has built the artifacts of this manifest, which also names the provenance.
    #[n(9)]
    Build(#[n(0)] Box<CandidateManifest>),
    /// A runner has failed to build a candidate, or its build has produced different bytes.
    #[n(10)]
    FailBuild {
        /// Digest of the build order.
        #[n(0)]
        order_digest: Digest,
        /// What went wrong.
        #[n(1)]
        reason: Text,
        /// Digest of the log.
        #[n(2)]
        log_digest: Digest,
    },
}

/// Why an evidence rule is invalid. The comment of each variant names the field that is at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadEvidenceRule {
    /// `runners` or `reviewers`.
    #[error("it can list {RUN_PARTIES_MAX} runners and as many reviewers, each once")]
    Parties,
    /// A count of the required metrics.
    #[error(
        "it needs 1 to {CASES_MAX} cases, with at least 1 approval, and no more approvals or high-risk cases than cases"
    )]
    Counts,
    /// `error_ppm_max`.
    #[error("the bound of the error rate must be above 0% and below 100%")]
    Bound,
    /// A duration.
    #[error("each time can be {EVIDENCE_SECONDS_MAX} seconds, and a measurement must outlast the delay of a mode")]
    Times,
    /// `canary_actions`.
    #[error("the canary must allow at least 1 action")]
    Canary,
    /// `releases` or `mode_release`.
    #[error("it can list {RELEASES_MAX} releases, ascending by name, and the release for modes must be among them")]
    Releases,
    /// One of `releases`.
    #[error(transparent)]
    Release(#[from] BadRelease),
}

impl RequiredMetrics {
    /// The default for agents.
    pub const AGENT: RequiredMetrics = RequiredMetrics {
        cases_min: 60,
        approvals_min: 60,
        high_risk_min: 0,
        error_ppm_max: 50_000,
        reversal_seconds: DAY_SECONDS,
        valid_seconds: 7 * DAY_SECONDS,
    };
    /// The default for reviewers.
    pub const REVIEWER: RequiredMetrics =
        RequiredMetrics { cases_min: 200, high_risk_min: 30, ..RequiredMetrics::AGENT };

    /// The digest that measurements name.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// The expiry of a measurement that was requested at this state time.
    pub fn expiry(&self, requested_at: u64) -> u64 {
        requested_at.saturating_add(self.valid_seconds.saturating_mul(1_000))
    }
}

impl EvidenceRequirements {
    /// The default rule, with these measuring runners.
    pub fn new(runners: Vec<SubjectId>) -> EvidenceRequirements {
        EvidenceRequirements {
            runners,
            agent_spec: RequiredMetrics::AGENT,
            reviewer_spec: RequiredMetrics::REVIEWER,
            reviewers: Vec::new(),
            hides_verdicts: false,
            canary_actions: 5,
            canary_seconds: DAY_SECONDS,
            mode_delay_seconds: DAY_SECONDS,
            mode_release: None,
            releases: Vec::new(),
        }
    }

    /// What a subject in this role must reach.
    pub fn spec(&self, role: CaseRole) -> &RequiredMetrics {
        match role {
            CaseRole::Agent => &self.agent_spec,
            CaseRole::Reviewer => &self.reviewer_spec,
        }
    }

    /// Whether the rule or one of its releases lists this subject as a runner or reviewer, and so relies on its key.
    pub fn lists(&self, subject: &SubjectId) -> bool {
        let release_lists = self.releases.iter().flat_map(|release| [&release.runners, &release.reviewers]);
        release_lists.chain([&self.runners, &self.reviewers]).any(|it| it.contains(subject))
    }

    /// Checks the fields.
    pub fn validate(&self) -> Result<(), BadEvidenceRule> {
        for parties in [&self.runners, &self.reviewers] {
            ensure(parties.is_empty() || is_set(parties, RUN_PARTIES_MAX), BadEvidenceRule::Parties)?;
        }
        for spec in [&self.agent_spec, &self.reviewer_spec] {
            let are_counts_valid = spec.cases_min <= CASES_MAX
                && (1..=spec.cases_min).contains(&spec.approvals_min)
                && spec.high_risk_min <= spec.cases_min;
            ensure(are_counts_valid, BadEvidenceRule::Counts)?;
            ensure((1..MILLION).contains(&spec.error_ppm_max), BadEvidenceRule::Bound)?;
            let longest = spec.valid_seconds.max(spec.reversal_seconds).max(self.canary_seconds);
            ensure(
                longest <= EVIDENCE_SECONDS_MAX && self.mode_delay_seconds < spec.valid_seconds,
                BadEvidenceRule::Times,
            )?;
        }
        ensure(self.canary_actions > 0, BadEvidenceRule::Canary)?;
        let is_listed = |name: &Name| self.releases.iter().any(|it| it.name == *name);
        let are_releases_valid = self.releases.len() <= RELEASES_MAX
            && self.releases.is_sorted_by(|a, b| a.name < b.name)
            && self.mode_release.iter().all(is_listed);
        ensure(are_releases_valid, BadEvidenceRule::Releases)?;
        Ok(self.releases.iter().try_for_each(ReleaseTerms::validate)?)
    }
}

impl Cohort {
    /// The cohort of a grant. A cohort has neither a tier nor a mode, so the same cases count for every tier and mode.
    pub fn of_grant(grant: &AutonomyGrant) -> Cohort {
        Cohort {
            subject_id: grant.subject_id.clone(),
            role: CaseRole::Agent,
            action_classes: grant.action_classes.clone(),
            risk_domains: grant.risk_domains.clone(),
            resources: grant.resource_environment_scope.clone(),
        }
    }

    /// All landings in one repository. Reviewers are measured in these cohorts.
    pub fn of_landings(subject: &SubjectId, role: CaseRole, repository: &Name) -> Cohort {
        let refs = ResourceScope { repository: repository.clone(), ref_prefix: Text::lossy("refs/") };
        Cohort {
            subject_id: subject.clone(),
            role,
            action_classes: vec![ActionClass::Land],
            risk_domains: vec![RiskClass::Low],
            resources: vec![refs],
        }
    }

    /// Each action class paired with each set of resources. Every pair needs cases of its own.
    pub fn parts(&self) -> impl Iterator<Item = (ActionClass, &ResourceScope)> {
        self.action_classes.iter().flat_map(|action| self.resources.iter().map(move |it| (*action, it)))
    }

    /// Digest of the canonical bytes.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

impl CaseCounts {
    /// The denominator of the error rate. A reviewer can only err by approving.
    pub fn trials(&self, role: CaseRole) -> u64 {
        match role {
            CaseRole::Agent => self.cases,
            CaseRole::Reviewer => self.approvals,
        }
    }
}

impl EvidenceAct {
    /// A short, stable name for lists and logs.
    pub fn word(&self) -> &'static str {
        self.into()
    }
}

impl Intent {
    /// The manifest of the release candidate that the action promotes, or `None` if it promotes none. At the freeze,
    /// the journal has checked that the candidate passed its tests and its review.
    pub fn promoted_manifest(&self) -> Option<&CandidateManifest> {
        let manifest = self.measured.as_ref()?.manifest.as_ref();
        manifest.filter(|_| self.action == ActionClass::ReleasePromote)
    }

    /// The agent in whose track record the action counts. If persons decide, that is the caller. Otherwise it is the
    /// holder of the grant, who is responsible for the subjects to which it delegates the grant.
    pub fn measured_subject(&self) -> &SubjectId {
        if self.required_authority_variant == AuthorityVariant::Human {
            &self.caller_subject_id
        } else {
            &self.decision_subject_id
        }
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantNames;

    use super::*;

    #[test]
    fn the_words_of_acts_are_stable() {
        let words = [
            "request",
            "measure",
            "mark_wrong",
            "seal",
            "reveal",
            "gate",
            "review",
            "order_build",
            "build",
            "fail_build",
        ];
        assert_eq!(EvidenceAct::VARIANTS, words);
    }
}
