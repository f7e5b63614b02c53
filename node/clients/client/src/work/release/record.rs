//! Collects what the journal's leaves say about one release candidate: its builds, the results of its tests,
//! its reviews and its promotions.
//!
//! `release show` gets the leaves from a node, and `release verify` gets them from the receipts in a folder. Both pass
//! them to `ReleaseRecord::add`, so the same rules apply.

use std::collections::BTreeMap;

use redlatch_journal::IndexKey;
use redlatch_journal::evidence::ReleaseCandidate;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{
    CandidateManifest, EvidenceAct, GateFindings, Intent, MissionBasis, MissionChange, ReleaseChannel, ReleaseTest,
    ResourceRef, ReviewAnswer, ReviewVerdict, Text,
};
use redlatch_types::{Canonical, IntentDigest, MissionNumber, Name, Refusal, SubjectId};

use super::{candidates, unreadable};
use crate::answer::{ReleaseFile, ReleaseManifest, ReleaseReport, ReleaseResult};
use crate::client::Client;
use crate::failure::Failure;
use crate::work::mission::facts::fetch_events;

/// A candidate with the details of its results.
pub(super) struct ReleaseRecord {
    pub(super) candidate: ReleaseCandidate,
    /// Position and kind of each leaf that `add` has accepted.
    pub(super) leaves: Vec<(u64, &'static str)>,
    /// Whether an evidence rule applied to the last proposed promotion.
    pub(super) has_rule: bool,
    proposer: Option<SubjectId>,
    findings: BTreeMap<Name, GateFindings>,
    reviews: Vec<(SubjectId, ReviewAnswer)>,
    proposed: BTreeMap<IntentDigest, ReleaseChannel>,
}

impl ReleaseRecord {
    pub(super) fn new(mission: MissionNumber, manifest: CandidateManifest) -> ReleaseRecord {
        ReleaseRecord {
            candidate: ReleaseCandidate::new(mission, manifest),
            leaves: Vec::new(),
            has_rule: false,
            proposer: None,
            findings: BTreeMap::new(),
            reviews: Vec::new(),
            proposed: BTreeMap::new(),
        }
    }

    /// Adds a leaf, or refuses it if it is not about exactly this candidate. The leaf that freezes the intent of a
    /// promotion must be added before the leaf with the promotion's outcome.
    pub(super) fn add(&mut self, position: u64, event: &Event) -> Result<(), Refusal> {
        let mismatch = Refusal::CandidateMismatch;
        let kind = match event {
            Event::Evidence { act, origination: origin } => {
                let signer = &origin.subject_id;
                self.candidate.check(signer, act)?;
                self.candidate.record(signer, act);
                if let EvidenceAct::Gate { receipt, .. } = &**act {
                    self.findings.insert(receipt.gate_id.clone(), receipt.verdict_and_findings.clone());
                } else if let EvidenceAct::Review { review: answer, .. } = &**act {
                    self.reviews.push((signer.clone(), answer.clone()));
                }
                act.word()
            }
            Event::Frozen { digest, intent, .. } => {
                self.proposed.insert(*digest, self.channel_of(intent).ok_or(mismatch)?);
                self.has_rule = intent.measured.as_ref().is_some_and(|it| it.has_rule);
                "intent"
            }
            Event::Mission { record } if record.mission == self.candidate.mission => match record.change {
                MissionChange::Landed(intent) => {
                    let channel = *self.proposed.get(&intent).ok_or(Refusal::UnknownIntent)?;
                    self.candidate.promoted.insert(channel, intent);
                    channel.word()
                }
                // The first event of the mission has the brief, which contains the manifest.
                _ if record.event_number == 1 => {
                    if let MissionBasis::Command(origin) = &record.basis {
                        self.proposer = Some(origin.subject_id.clone());
                    }
                    "manifest"
                }
                _ => return Err(mismatch),
            },
            _ => return Err(mismatch),
        };
        self.leaves.push((position, kind));
        Ok(())
    }

    fn channel_of(&self, intent: &Intent) -> Option<ReleaseChannel> {
        let manifest = intent.promoted_manifest().filter(|it| **it == self.candidate.manifest)?;
        let ResourceRef::External(resource) = intent.payload.resource() else {
            return None;
        };
        manifest.terms.channel_of(&resource)
    }

    pub(super) fn report(&self, state: &str, next: Option<String>) -> ReleaseReport {
        let candidate = &self.candidate;
        let terms = &self.candidate.manifest.terms;
        let is_built_by_runners = terms.build.is_some();
        let builders = if is_built_by_runners { &candidate.builders[..] } else { self.proposer.as_slice() };
        let mut built_by = Vec::from_iter(builders.iter().map(SubjectId::to_string));
        built_by.sort();
        ReleaseReport {
            mission: candidate.mission.id().to_string(),
            state: state.to_owned(),
            manifest: manifest_answer(&candidate.manifest),
            built_by,
            is_built_by_runners,
            gates: terms.gates.iter().map(|it| self.test_result(it)).collect(),
            review: self.review(),
            channels: candidate.promoted.keys().map(ToString::to_string).collect(),
            final_gate: terms.final_gate.to_string(),
            is_final_gate_claimed: candidate.claims_final_gate(),
            next,
        }
    }

    fn test_result(&self, test: &ReleaseTest) -> ReleaseResult {
        let found = self.findings.get(&test.name);
        ReleaseResult {
            name: test.name.to_string(),
            state: self.candidate.test_state(&test.name).word().to_owned(),
            is_required: test.command.is_some(),
            about: test.about.to_string(),
            by: self.candidate.tests.get(&test.name).map(|(runner, _)| runner.to_string()),
            findings: found.iter().flat_map(|it| &it.findings).map(Text::to_string).collect(),
            log_digest: found.map(|it| it.log_digest.to_string()),
            value: found.and_then(|it| it.metric.as_ref()).map(Text::to_string),
            provider: None,
            model: None,
        }
    }

    /// The review that decides: an objection, or else an approval.
    fn review(&self) -> ReleaseResult {
        let review = self.reviews.iter().min_by_key(|(_, answer)| answer.verdict == ReviewVerdict::Approve);
        let stated = review.and_then(|(_, it)| it.release.clone()).unwrap_or_default();
        let [provider, model] =
            [&stated.provider, &stated.model].map(|text| Some(text.to_string()).filter(|it| !it.is_empty()));
        let mut findings = Vec::from_iter(review.iter().flat_map(|(_, it)| &it.findings).map(Text::to_string));
        let answers = self.candidate.manifest.terms.threats.iter().zip(&stated.answers);
        findings.extend(answers.map(|(threat, answer)| format!("threat \"{threat}\": {answer}")));
        ReleaseResult {
            name: "review".to_owned(),
            state: self.candidate.review().word().to_owned(),
            is_required: true,
            about: review.map(|(_, answer)| format!("{}: {}", answer.verdict, answer.summary)).unwrap_or_default(),
            by: review.map(|(it, _)| it.to_string()),
            findings,
            log_digest: None,
            value: None,
            provider,
            model,
        }
    }
}

pub(super) fn manifest_answer(manifest: &CandidateManifest) -> ReleaseManifest {
    let others =
        [("sbom", &manifest.sbom), ("provenance", &manifest.provenance), ("rollback_plan", &manifest.rollback_plan)];
    let files = manifest.artifacts.iter().map(|it| ("artifact", it)).chain(others);
    let files = files.map(|(kind, file)| ReleaseFile {
        kind: kind.to_owned(),
        name: file.name.to_string(),
        bytes: file.bytes.into(),
        sha256: file.digest.to_string(),
    });
    ReleaseManifest {
        digest: manifest.digest().to_string(),
        name: manifest.terms.name.to_string(),
        version: manifest.version.to_string(),
        repository: manifest.terms.branch.repository.to_string(),
        commit: hex::encode(&manifest.commit.0),
        files: files.collect(),
    }
}

/// The index keys of the leaves with the candidate's builds, test results and reviews.
///
/// A stop of a runner or reviewer voids its results, but their leaves remain. The candidate `in_state` has only the
/// valid results, so only their keys are returned. If the nodes' state does not have the candidate, all possible keys
/// are returned.
fn result_keys(
    mission: MissionNumber,
    manifest: &CandidateManifest,
    in_state: Option<&ReleaseCandidate>,
) -> Vec<IndexKey> {
    let terms = &manifest.terms;
    let has_test = |name: &Name| in_state.is_none_or(|candidate| candidate.tests.contains_key(name));
    let has_review = |name: &SubjectId| in_state.is_none_or(|candidate| candidate.reviews.contains_key(name));
    let has_built = |name: &SubjectId| match in_state {
        Some(candidate) => candidate.builders.contains(name),
        None => terms.builders() > 0,
    };
    let tests = terms.required().filter(|(name, _)| has_test(name));
    let reviewers = terms.reviewers.iter().filter(|name| has_review(name));
    let tests = tests.map(|(name, _)| IndexKey::ReleaseTest { mission, test: name.clone() });
    let builders = terms.runners.iter().filter(|name| has_built(name));
    let builds = builders.map(|runner| IndexKey::ReleaseBuild { manifest: manifest.digest(), runner: runner.clone() });
    builds
        .chain(tests)
        .chain(reviewers.map(|reviewer| IndexKey::ReleaseReview { mission, reviewer: reviewer.clone() }))
        .collect()
}

pub(super) struct FetchedRecord {
    pub(super) record: ReleaseRecord,
    /// The state of the release's mission, such as `draft` or `open`.
    pub(super) state: &'static str,
}

/// Reads the record of a release from one node, without receipts.
pub(super) async fn fetch(
    client: &Client,
    mission: MissionNumber,
    manifest: CandidateManifest,
) -> Result<FetchedRecord, Failure> {
    let events = fetch_events(client, mission).await?;
    let in_state = candidates(client).await?.into_iter().find(|it| it.mission == mission);
    let mut keys = result_keys(mission, &manifest, in_state.as_ref());
    let mut state = "draft";
    keys.push(IndexKey::Mission { mission, event_number: 1 });
    for event in events {
        match event.change {
            MissionChange::Readied { .. } | MissionChange::Declined(_) => state = "draft",
            // `true` marks the confirmation that puts the mission into the queue.
            MissionChange::Confirmed { is_last: true, .. } => state = "queued",
            MissionChange::Distrusted(_) if state == "queued" => state = "draft",
            MissionChange::Opened => state = "open",
            MissionChange::Closed(packet) => state = packet.disposition.word(),
            MissionChange::Landed(intent) => {
                let is_valid_promotion = match &in_state {
                    Some(in_state) => in_state.promoted.values().any(|it| *it == intent),
                    None => is_done_promotion(client, intent).await?,
                };
                if is_valid_promotion {
                    keys.extend([
                        IndexKey::Frozen(intent),
                        IndexKey::Mission { mission, event_number: event.event_number },
                    ]);
                }
            }
            _ => {}
        }
    }
    let mut record = ReleaseRecord::new(mission, manifest);
    for key in keys {
        let at = At::IndexKey(key.to_bytes());
        match client.ask(async |time_left| client.nodes.leaf(at, time_left).await).await {
            Ok((position, leaf)) => {
                record.add(position, &Event::from_canonical(&leaf).map_err(unreadable)?).map_err(unreadable)?
            }
            Err(CallError::Absent(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    record.candidate.is_undone = in_state.is_some_and(|it| it.is_undone);
    Ok(FetchedRecord { record, state })
}

/// Whether an intent is a promotion, and is still in the state `done`. A `Landed` event alone does not show that,
/// because a branch of the mission can land an ordinary commit, and a stop can order a promotion to be undone.
async fn is_done_promotion(client: &Client, intent: IntentDigest) -> Result<bool, Failure> {
    let is_promotion = crate::intent::frozen::fetch_intent(client, intent).await?.promoted_manifest().is_some();
    Ok(is_promotion && client.intent(intent).await?.state == "done")
}
