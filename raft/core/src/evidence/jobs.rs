//! Lists the jobs with which runners and reviewers produce evidence. A node derives them from its state when such a
//! service asks for work. This file decides nothing.

use minicbor::{Decode, Encode};
use redlatch_types::records::{ActorKind, ClientIdentity};
use redlatch_types::{Canonical, Digest, EventId, IntentDigest, MissionNumber, Name, SubjectId};

use super::{MissingEvidence, check_builder, check_measurer, check_release_reporter, check_sealer, is_undecided};
use crate::authority::Authority;
use crate::stops::scope::PositiveAct;

/// One job of a runner or reviewer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum EvidenceJob {
    /// Count the cases of a cohort.
    #[n(1)]
    Measure {
        /// Digest of the cohort.
        #[n(0)]
        cohort: Digest,
        /// Event id of the request for this measurement.
        #[n(1)]
        request: EventId,
    },
    /// Judge this landing, and seal the verdict before persons answer.
    #[n(2)]
    Seal(#[n(0)] IntentDigest),
    /// Reveal the sealed verdict on this landing.
    #[n(3)]
    Reveal(#[n(0)] IntentDigest),
    /// Run a test of a release.
    #[n(4)]
    Test {
        /// The mission of the release.
        #[n(0)]
        mission: MissionNumber,
        /// The name of the test.
        #[n(1)]
        name: Name,
    },
    /// Judge this mission's release.
    #[n(5)]
    Review(#[n(0)] MissionNumber),
    /// Build a release.
    #[n(6)]
    Build {
        /// Digest of the order to build.
        #[n(0)]
        order: Digest,
        /// How many runners have built it already.
        #[n(1)]
        builders: u64,
    },
}

impl EvidenceJob {
    /// The id under which a subject gets the job. A job of a release has the same id for all subjects, because they
    /// share it. Any other job has its own id for each subject.
    pub fn id(&self, subject: &SubjectId) -> Digest {
        let is_shared = matches!(self, EvidenceJob::Test { .. } | EvidenceJob::Review(_) | EvidenceJob::Build { .. });
        Digest::of(&(self.clone(), (!is_shared).then(|| subject.clone())).to_canonical())
    }
}

impl Authority {
    /// The jobs whose results the journal would accept from this subject.
    pub fn evidence_jobs(&self, subject: &ClientIdentity) -> Vec<EvidenceJob> {
        let evidence = &self.evidence;
        let name = &subject.subject_id;
        let requests =
            evidence.measurement_requests.iter().filter(|(_, request)| check_measurer(self, subject, request).is_ok());
        let mut jobs = Vec::from_iter(
            requests.map(|(cohort, request)| EvidenceJob::Measure { cohort: *cohort, request: request.request_id }),
        );
        let seals_to_reveal =
            evidence.seals.keys().filter(|(reviewer, intent)| reviewer == name && !is_undecided(self, intent));
        jobs.extend(seals_to_reveal.map(|(_, intent)| EvidenceJob::Reveal(*intent)));
        jobs.extend(self.release_job(subject));
        let builds = evidence.builds.iter().filter(|(_, build)| {
            check_builder(self, subject, build).is_ok()
                && self
                    .stop_of(PositiveAct::Build { terms: &build.order.terms, agent: &build.agent, party: name })
                    .is_none()
        });
        jobs.extend(
            builds.map(|(order, build)| EvidenceJob::Build { order: *order, builders: build.builders.len() as u64 }),
        );
        if self.evidence_rule().is_some_and(|rule| rule.hides_verdicts && rule.reviewers.contains(name)) {
            // The landings of missions get no sealed verdicts. A mission's scope limits which providers may see its
            // code, and persons can read the mission's own reviews.
            let open = self.unfinished_intents().filter(|(digest, tracked)| {
                tracked.intent.mission_id.is_none() && check_sealer(self, subject, digest).is_ok()
            });
            jobs.extend(open.map(|(intent, _)| EvidenceJob::Seal(*intent)));
        }
        jobs
    }

    /// Whether the open release, whose mission holds the slot, waits for the review of this subject.
    pub(crate) fn reviews_release(&self, subject: &ClientIdentity) -> bool {
        matches!(self.release_job(subject), Some(EvidenceJob::Review(_)))
    }

    /// Returns the next job of the open release, if this subject may do it. The tests run in their order, and the
    /// review follows. Nothing runs after a failure, or under a stop.
    fn release_job(&self, subject: &ClientIdentity) -> Option<EvidenceJob> {
        let candidate = self.open_candidate()?;
        let mission = candidate.mission;
        let terms = &candidate.manifest.terms;
        let missing = candidate.check_passed().err()?;
        let (job, kind, listed_subjects) = if let MissingEvidence::TestNotRun(test) = missing {
            (EvidenceJob::Test { mission, name: test }, ActorKind::Runner, &terms.runners)
        } else if missing == MissingEvidence::ReviewNotRun {
            let release_mission = self.mission(mission)?;
            if !release_mission.has_tries(&subject.subject_id) || release_mission.waits_for_founder() {
                return None;
            }
            (EvidenceJob::Review(mission), ActorKind::Agent, &terms.reviewers)
        } else {
            return None;
        };
        let is_stopped = self.mission_stopped_by(mission).is_some()
            || self.stop_of(PositiveAct::Mission { mission, party: &subject.subject_id }).is_some();
        (!is_stopped
            && listed_subjects.contains(&subject.subject_id)
            && check_release_reporter(self, subject, kind, candidate).is_ok())
        .then_some(job)
    }
}
