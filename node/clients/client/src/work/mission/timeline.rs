//! Builds the timeline of a mission: its events, each with the evidence that belongs to it, such as the intent of a
//! landing, a runner's signed result, or a log.
//!
//! The events come from one node, without receipts. The intents of the landings are proven by receipts.

use redlatch_types::records::{
    Contract, ContractEvidence, GateReceipt, Intent, MissionAct, MissionBasis, MissionBrief, MissionChange,
    MissionEventRecord, Readback, RunChange, RunnerEvidence,
};
use redlatch_types::{Canonical, Digest, IntentDigest, MissionNumber, Name};

use super::facts::{act, claimed_commit, fetch_state};
use super::show::{ReportWithSources, fetch_report};
use super::{commit_value, runs};
use crate::answer::MissionReport;
use crate::client::Client;
use crate::failure::Failure;
use crate::intent::frozen::fetch_intent;

/// Everything that has happened to a mission.
pub struct Timeline {
    /// Steps, branches and budget, and the author of each event.
    pub report: MissionReport,
    /// One entry for each event of the report, in the same order.
    pub entries: Vec<TimelineEntry>,
}

/// One event.
pub struct TimelineEntry {
    /// What has changed.
    pub change: MissionChange,
    /// The number of the step that the evidence is about.
    pub step: Option<usize>,
    /// What proves or refutes the claim.
    pub evidence: Option<EventEvidence>,
}

/// The evidence of an event.
pub enum EventEvidence {
    /// This intent has moved a ref.
    Landing {
        /// Digest of the intent.
        digest: IntentDigest,
        /// The intent.
        intent: Box<Intent>,
    },
    /// A runner has run a command.
    Command {
        /// The repository of the commit and of the log.
        repository: Name,
        /// The full id of the commit. `None` if the agent has claimed only a digest.
        commit: Option<String>,
        /// What the runner has signed.
        receipt: Box<GateReceipt>,
    },
    /// A runner has read a target.
    Readback(Readback),
    /// A worker's program or a failed check has left a log.
    Log {
        /// The repository that stores the log.
        repository: Name,
        /// The full id of the commit on which the run has begun.
        base: String,
        /// Digest of the log.
        digest: Digest,
    },
}

impl Client {
    /// The timeline of a mission, which may have ended.
    ///
    /// # Errors
    /// [`Failure`] if there is no such mission, or if no node answers.
    pub async fn mission_timeline(&self, mission: MissionNumber) -> Result<Timeline, Failure> {
        let client = &self.for_call().await?;
        let ReportWithSources { report, brief, events } = fetch_report(client, mission).await?;
        let proofs = match events.last().map(|it| &it.change) {
            Some(MissionChange::Closed(packet)) => packet.proofs.clone(),
            _ => fetch_state(client, mission).await?.map_or_else(Vec::new, |it| it.state.proofs),
        };
        let mut entries: Vec<TimelineEntry> = Vec::new();
        for (index, event) in events.iter().enumerate() {
            let evidence = match (&event.change, &event.basis) {
                (MissionChange::Landed(intent), _) => {
                    client.restart_deadline();
                    Some(EventEvidence::Landing {
                        digest: *intent,
                        intent: Box::new(fetch_intent(client, *intent).await?),
                    })
                }
                (_, MissionBasis::Evidence(reading)) => runner_evidence(reading, &events[..index], &entries),
                (MissionChange::Run { .. }, _) => run_evidence(event, &events[..index], &brief),
                _ => None,
            };
            entries.push(TimelineEntry { change: event.change.clone(), step: step(event, &brief, &proofs), evidence });
        }
        Ok(Timeline { report, entries })
    }
}

/// The log that an event of a worker's run names, with the repository and base commit of that run. `earlier` has the
/// events before it.
fn run_evidence(
    event: &MissionEventRecord,
    earlier: &[MissionEventRecord],
    brief: &MissionBrief,
) -> Option<EventEvidence> {
    let digest = runs::log(event)?;
    let packet = earlier.iter().rev().find_map(|event| match &event.change {
        MissionChange::Run { change: RunChange::Started(packet), .. } => Some(packet),
        _ => None,
    })?;
    let branches = earlier.iter().filter_map(|event| match &event.change {
        MissionChange::BranchOpened { branch, .. } => Some(branch.contract.clone()),
        _ => None,
    });
    let mut contracts = brief.steps.iter().map(Contract::summary).chain(branches);
    let work = contracts.find(|contract| contract.digest == packet.contract_digest)?.terms.work?;
    Some(EventEvidence::Log { repository: work.branch.repository, base: hex::encode(&packet.base.0), digest })
}

/// The evidence in a runner's report. `earlier` has the events before the report, and `entries` has their entries.
fn runner_evidence(
    reading: &ContractEvidence,
    earlier: &[MissionEventRecord],
    entries: &[TimelineEntry],
) -> Option<EventEvidence> {
    Some(match &reading.evidence {
        RunnerEvidence::Readback(signed) => EventEvidence::Readback(Readback::from_canonical(&signed.body.0).ok()?),
        RunnerEvidence::Receipt(signed) | RunnerEvidence::Failure(signed) => {
            let receipt = GateReceipt::from_canonical(&signed.body.0).ok()?;
            EventEvidence::Command {
                repository: reading.contract.place.clone(),
                commit: commit_of(receipt.release_candidate_digest, &reading.contract, earlier, entries),
                receipt: Box::new(receipt),
            }
        }
    })
}

/// Finds the commit that a gate receipt is about. The receipt has only the digest `candidate`, so this compares it with
/// the commits that earlier events have claimed or landed.
fn commit_of(
    candidate: Digest,
    contract: &Contract,
    earlier: &[MissionEventRecord],
    entries: &[TimelineEntry],
) -> Option<String> {
    let mut commits =
        earlier.iter().zip(entries).rev().filter_map(|(event, entry)| match (act(event), &entry.evidence) {
            (Some(MissionAct::Claim(claim)), _) => Some(claimed_commit(&claim, contract)?.to_owned()),
            (_, Some(EventEvidence::Landing { intent, .. })) => Some(hex::encode(&intent.payload.land()?.new.0)),
            _ => None,
        });
    commits.find(|commit| commit_value(contract, commit).is_ok_and(|digest| digest == candidate))
}

/// The number of the step, counted from 1, that a landing or a runner's report is about. `None` for other events, and
/// if the step cannot be determined.
fn step(event: &MissionEventRecord, brief: &MissionBrief, proofs: &[Option<Digest>]) -> Option<usize> {
    if let MissionChange::Landed(intent) = &event.change {
        return Some(proofs.iter().position(|it| *it == Some(intent.0))? + 1);
    }
    let MissionBasis::Evidence(reading) = &event.basis else {
        return None;
    };
    let mut equal = (1..).zip(&brief.steps).filter(|(_, it)| **it == reading.contract);
    // A runner's report names only the contract, so it is ambiguous if two steps have the same contract.
    match (equal.next(), equal.next()) {
        (Some((number, _)), None) => Some(number),
        _ => None,
    }
}
