//! A release candidate, its gates, its review and its promotions.

use redlatch_journal::evidence::ReleaseCandidate;

use super::*;

/// The gates of [`release_manifest`].
pub const RELEASE_GATES: [&str; 2] = ["install", "rehearsal"];

/// A candidate that the repository's gate promotes.
pub fn release_manifest() -> CandidateManifest {
    let gate = |name| ReleaseTest {
        name: id(name),
        about: Text::default(),
        command: Some(Text::lossy("make test")),
        metric: None,
    };
    let file = |name: &str| ManifestFile { name: Text::lossy(name), digest: digest(name), bytes: name.len() as u64 };
    CandidateManifest {
        terms: ReleaseTerms {
            name: id("app"),
            branch: GitRef { repository: id("repo"), reference: Text::lossy(MAIN) },
            realm: id("repo"),
            gates: RELEASE_GATES.map(gate).to_vec(),
            rehearsal: id("rehearsal"),
            final_gate: id("g10"),
            time_limit_seconds: 60,
            runners: vec![id("runner")],
            reviewers: vec![id("reviewer")],
            hosts: Vec::new(),
            build: None,
            threats: Vec::new(),
        },
        version: Text::lossy("1.0"),
        commit: Bytes(vec![1; 20]),
        artifacts: vec![file("app.tar")],
        sbom: file("sbom.json"),
        provenance: file("provenance.json"),
        rollback_plan: file("rollback.md"),
        definition_digest: digest("definition"),
        created_at: START,
    }
}

impl World {
    /// The agent proposes the mission of a candidate, and Alice confirms it.
    pub fn open_release(&mut self, manifest: &CandidateManifest) -> MissionNumber {
        self.start_mission(MissionBrief { budget: 10, ..manifest.brief(id("agent"), Some(600)) })
    }

    pub fn open_candidate(&self) -> ReleaseCandidate {
        self.state.authority.open_candidate().expect("a release must be open").clone()
    }

    /// A passed gate of the open release, after `change` has altered its receipt.
    pub fn release_gate(&self, name: &str, change: impl FnOnce(&mut GateReceipt)) -> EvidenceAct {
        let candidate = self.open_candidate();
        let mut receipt = GateReceipt {
            gate_id: id(name),
            release_candidate_digest: candidate.manifest.digest(),
            artifact_digests: candidate.manifest.file_digests(),
            ..GateReceipt::from_canonical(&gate_passed(self).body.0).unwrap()
        };
        change(&mut receipt);
        EvidenceAct::Gate { mission: candidate.mission, receipt: Box::new(receipt) }
    }

    pub fn release_review(&self, verdict: ReviewVerdict) -> EvidenceAct {
        let candidate = self.open_candidate();
        EvidenceAct::Review {
            mission: candidate.mission,
            manifest_digest: candidate.manifest.digest(),
            review: review_answer(verdict),
        }
    }

    pub fn pass_release_gates(&mut self) {
        for name in RELEASE_GATES {
            self.attest("runner", &self.release_gate(name, |_| {})).unwrap();
        }
    }

    /// The open release passes its gates and its review.
    pub fn pass_release(&mut self) {
        self.pass_release_gates();
        self.attest("reviewer", &self.release_review(ReviewVerdict::Approve)).unwrap();
    }

    /// The swap that gives a channel this candidate.
    pub fn release_swap(&self, manifest: &CandidateManifest, channel: ReleaseChannel) -> SwapPayload {
        let resource = manifest.terms.resource(channel);
        let stored = self.state.authority.resources.get(&ResourceRef::External(resource.clone()).id());
        SwapPayload { resource, old: stored.and_then(|it| it.head.clone()).unwrap_or_default(), new: manifest.head() }
    }

    /// A proposal of an effect without a grant, for the mission in the slot if there is one.
    pub fn effect_proposal(&self, payload: ActionPayload) -> ActionProposal {
        ActionProposal {
            audience: id("repo"),
            executor_subject_id: Some(id("gate")),
            mission_id: self.state.authority.mission_in_slot().map(|it| it.id()),
            ..self.change(payload)
        }
    }

    pub fn freeze_release(&mut self, channel: ReleaseChannel) -> Result<IntentDigest, Refusal> {
        let swap = self.release_swap(&self.open_candidate().manifest, channel);
        self.freeze_as("agent", &self.effect_proposal(ActionPayload::ReleasePromote(swap)))
    }

    pub fn promote_release(&mut self, channel: ReleaseChannel) -> IntentDigest {
        let intent = self.freeze_release(channel).unwrap();
        self.finish_approved(intent)
    }
}
