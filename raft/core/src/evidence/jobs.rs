//! Lists the jobs with which runners and reviewers produce evidence. A node derives them from its state when such a
//! service asks for work. This file decides nothing.
//!
//! A runner *measures* a track record, builds a release, or runs a *gate*, which is a named test of the release. A
//! reviewer judges a release. It also *seals* a verdict on a landing before persons answer, and reveals it afterwards.

use minicbor::{Decode, Encode};
use redlatch_types::records::{ActorKind, ClientIdentity};
use redlatch_types::{Canonical, Digest, EventId, IntentDigest, MissionNumber, Name, SubjectId};

use crate::authority::Authority;
use crate::evidence_rules::{Missing, check_attester, check_builder, check_measurer, check_sealer, is_undecided};
use crate::scope::Act;

/// One job of a runner or reviewer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum EvidenceJob {
    /// Answer a request for a measurement. Holds the digest of the cohort (the cases to count), and the request's event
    /// id.
    #[n(1)]
    Measure(#[n(0)] Digest, #[n(1)] EventId),
    /// Judge this landing, and seal the verdict.
    #[n(2)]
    Seal(#[n(0)] IntentDigest),
    /// Reveal the sealed verdict on this landing.
    #[n(3)]
    Reveal(#[n(0)] IntentDigest),
    /// Run this gate of this mission's release.
    #[n(4)]
    Gate(#[n(0)] MissionNumber, #[n(1)] Name),
    /// Judge this mission's release.
    #[n(5)]
    Review(#[n(0)] MissionNumber),
    /// Build the order with this digest. The number counts the runners that have built it already.
    #[n(6)]
    Build(#[n(0)] Digest, #[n(1)] u64),
}

impl EvidenceJob {
    /// The id under which a subject gets the job. A job of a release has the same id for all subjects, because they
    /// share it. Any other job has its own id for each subject.
    pub fn id(&self, subject: &SubjectId) -> Digest {
        let is_shared = matches!(self, EvidenceJob::Gate(..) | EvidenceJob::Review(_) | EvidenceJob::Build(..));
        Digest::of(&(self.clone(), (!is_shared).then(|| subject.clone())).to_canonical())
    }
}

impl Authority {
    /// The jobs whose results the journal would accept from this subject.
    pub fn evidence_jobs(&self, subject: &ClientIdentity) -> Vec<EvidenceJob> {
        let evidence = &self.evidence;
        let name = &subject.subject_id;
        let requests = evidence.measurings.iter().filter(|(_, it)| check_measurer(self, subject, it).is_ok());
        let mut jobs = Vec::from_iter(requests.map(|(cohort, it)| EvidenceJob::Measure(*cohort, it.request_id)));
        let seals_to_reveal =
            evidence.seals.keys().filter(|(reviewer, intent)| reviewer == name && !is_undecided(self, intent));
        jobs.extend(seals_to_reveal.map(|(_, it)| EvidenceJob::Reveal(*it)));
        jobs.extend(self.release_job(subject));
        let builds = evidence.builds.iter().filter(|(_, it)| {
            check_builder(self, subject, it).is_ok()
                && self.stop_of(Act::Build(&it.order.terms, &it.agent, name)).is_none()
        });
        jobs.extend(builds.map(|(order, it)| EvidenceJob::Build(*order, it.builders.len() as u64)));
        if self.evidence_rule().is_some_and(|it| it.hides_verdicts && it.reviewers.contains(name)) {
            // The landings of missions get no sealed verdicts. A mission's scope limits which providers may see its
            // code, and persons can read the mission's own reviews.
            let open = self
                .unfinished_intents()
                .filter(|(digest, it)| it.intent.mission_id.is_none() && check_sealer(self, subject, digest).is_ok());
            jobs.extend(open.map(|(it, _)| EvidenceJob::Seal(*it)));
        }
        jobs
    }

    /// Whether the open release, whose mission holds the slot, waits for the review of this subject.
    pub(crate) fn reviews_release(&self, subject: &ClientIdentity) -> bool {
        matches!(self.release_job(subject), Some(EvidenceJob::Review(_)))
    }

    /// Returns the next job of the open release, if this subject may do it. The gates run in their order, and the
    /// review follows. Nothing runs after a failure, or under a stop.
    fn release_job(&self, subject: &ClientIdentity) -> Option<EvidenceJob> {
        let candidate = self.open_candidate()?;
        let mission = candidate.mission;
        let terms = &candidate.manifest.terms;
        let missing = candidate.check_passed().err()?;
        let (job, kind, listed_subjects) = if let Missing::GateNotRun(gate) = missing {
            (EvidenceJob::Gate(mission, gate), ActorKind::Runner, &terms.runners)
        } else if missing == Missing::ReviewNotRun {
            let live = self.mission(mission)?;
            if !live.has_tries(&subject.subject_id) || live.waits_for_founder() {
                return None;
            }
            (EvidenceJob::Review(mission), ActorKind::Agent, &terms.reviewers)
        } else {
            return None;
        };
        let is_stopped = self.mission_stopped_by(mission).is_some()
            || self.stop_of(Act::Mission(mission, &subject.subject_id)).is_some();
        (!is_stopped
            && listed_subjects.contains(&subject.subject_id)
            && check_attester(self, subject, kind, candidate).is_ok())
        .then_some(job)
    }
}
