//! Fetches what is known about a mission: its state as one node reports it, and its texts from the journal. The state
//! has only digests of the texts, so the commands that show or use a text begin here.
//!
//! ```text
//!   nodes:   state of the live mission: position, digests, branches, budget ─┐
//!   journal: events 1, 2, … with the signed commands, which have the texts ──┴─ same digests? ─▶ MissionFacts
//! ```
//!
//! The brief always comes with a valid journal receipt. The other texts must match the digests in the state. A person's
//! answer signs these digests, so the journal refuses the answer if the person has seen different texts.

use std::slice;

use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_journal::IndexKey;
use redlatch_journal::evidence::ReleaseCandidate;
use redlatch_journal::mission::Mission;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{
    BranchKind, CommandHeader, Contract, ContractEvidence, GateReceipt, MissionAct, MissionBasis, MissionBrief,
    MissionChange, MissionCommand, MissionEventRecord, MissionReadiness, Readback, RunChange, RunnerEvidence,
    StepClaim,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Digest, MissionNumber, NotCanonical};

use super::{COMMIT_NOTE, commit_value, hints, runs};
use crate::client::Client;
use crate::failure::Failure;

/// How many events are read at the same time. Reading them one by one would take too long for a mission with thousands
/// of events.
const EVENTS_PER_READ: usize = 32;

/// A live mission.
pub struct MissionFacts {
    /// The number of the mission.
    pub number: MissionNumber,
    /// What the mission waits for.
    pub summary: v1::LiveMission,
    /// Position, digests, branches and budget.
    pub state: Mission,
    /// The proven brief.
    pub brief: MissionBrief,
    /// All events, in their order.
    pub events: Vec<MissionEventRecord>,
    /// The proven notes that an earlier mission has left for this one (its carry-forward), in the form `m7: notes`.
    pub received: Option<String>,
}

/// A live mission without its texts, as one node reports it.
pub struct LiveMissionState {
    /// What the mission waits for.
    pub summary: v1::LiveMission,
    /// Position, digests, branches and budget.
    pub state: Mission,
}

/// The latest candidate of each release, without a receipt.
pub(crate) async fn candidates(client: &Client) -> Result<Vec<ReleaseCandidate>, Failure> {
    let request = v1::EvidenceRequest { with_candidates: true, ..Default::default() };
    let answer = client.ask(async |time_left| client.nodes.evidence(request, time_left).await).await?;
    answer
        .candidates
        .iter()
        .map(|bytes| ReleaseCandidate::from_canonical(bytes).map_err(|fault| unreadable(&fault)))
        .collect()
}

/// Lists the live missions, or only the mission `only`. The answer also says how many missions have ended.
pub(crate) async fn fetch_live(client: &Client, only: Option<MissionNumber>) -> Result<v1::MissionsResponse, Failure> {
    let listed = client.ask(async |time_left| client.nodes.missions(only, time_left).await);
    Ok(listed.await?)
}

/// The first listed mission, with its state. `None` if none is listed.
///
/// # Errors
/// [`Failure`] if this build cannot read the state.
pub(super) fn first_state(listed: v1::MissionsResponse) -> Result<Option<LiveMissionState>, Failure> {
    let Some(summary) = listed.missions.into_iter().next() else {
        return Ok(None);
    };
    let state = Mission::from_canonical(&summary.state).map_err(|fault| unreadable(&fault))?;
    Ok(Some(LiveMissionState { summary, state }))
}

/// The state of a live mission, without its texts. `None` if the mission does not exist or has ended.
pub async fn fetch_state(client: &Client, number: MissionNumber) -> Result<Option<LiveMissionState>, Failure> {
    first_state(fetch_live(client, Some(number)).await?)
}

/// The state of a mission that must be live, without its texts.
///
/// # Errors
/// [`Failure`] if no node answers, or if the mission does not exist or has ended.
pub(super) async fn fetch_live_state(client: &Client, number: MissionNumber) -> Result<LiveMissionState, Failure> {
    let listed = fetch_live(client, Some(number)).await?;
    let last = MissionNumber(listed.last);
    first_state(listed)?.ok_or_else(|| hints::not_live(number, last))
}

/// Number of the last event of a live mission.
///
/// # Errors
/// [`Failure`] if no node answers, or if the mission does not exist or has ended.
pub(crate) async fn fetch_event_number(client: &Client, number: MissionNumber) -> Result<u64, Failure> {
    Ok(fetch_live_state(client, number).await?.summary.head)
}

impl MissionFacts {
    /// Fetches state and texts of a live mission.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, if the mission is not live, or if the texts do not match the state.
    pub async fn fetch(client: &Client, number: MissionNumber) -> Result<MissionFacts, Failure> {
        let LiveMissionState { summary, state } = fetch_live_state(client, number).await?;
        let mut events = fetch_events(client, number).await?;
        if events.last().is_none_or(|it| it.event_number < state.event_number) {
            let text = "a node does not have all events of the mission yet";
            return Err(Failure::new(ExitCode::Unavailable, text).hint("run the command again"));
        }
        let brief = fetch_brief(client, number).await?;
        if brief.digest() != state.scope.scope_digest {
            return Err(text_mismatch("brief"));
        }
        if matches!(summary.next.as_str(), "judge" | "unready") {
            // A person is about to decide from the findings, and the state has no digest of them. So fetch their events
            // again, with receipts.
            let event_numbers = runs::finding_event_numbers(&state, &events);
            for event in events.iter_mut().filter(|it| event_numbers.contains(&it.event_number)) {
                *event = fetch_proven(client, number, event.event_number).await?;
            }
        }
        Ok(MissionFacts {
            received: fetch_received(client, Some(&state), &events).await?,
            number,
            summary,
            state,
            brief,
            events,
        })
    }

    /// The contract of the current position. `None` if there is none, or if the journal itself opened the branch.
    ///
    /// # Errors
    /// [`Failure`] if the text does not have the digest in the state.
    pub fn contract(&self) -> Result<Option<Contract>, Failure> {
        let Some(frozen) = self.state.current_contract() else {
            return Ok(None);
        };
        let branch = self.state.path.last().and_then(|it| it.branch);
        let opened = branch.and_then(|it| self.state.branches.get(&it));
        let is_by_journal =
            opened.is_some_and(|branch| branch.kind == BranchKind::Undone || runs::stall_of(branch).is_some());
        let contract = match branch {
            Some(branch) => branch_contract(&self.events, branch),
            None => self.state.current_step().and_then(|step| self.brief.steps.get(step).cloned()),
        };
        match contract {
            Some(contract) if contract.digest() != frozen.digest => Err(text_mismatch("contract")),
            None if !is_by_journal => Err(text_mismatch("contract")),
            contract => Ok(contract),
        }
    }

    /// The contract of the current position, proven by a receipt. A runner needs that proof before it executes the
    /// contract, or one node alone could make the runner execute any command.
    ///
    /// # Errors
    /// [`Failure`] if no node proves the contract, or if it does not have the digest in the state.
    pub(crate) async fn proven_contract(&self, client: &Client) -> Result<Option<Contract>, Failure> {
        let contract = self.contract()?;
        // The brief with the contracts of all steps is proven already.
        let Some(branch) = self.state.path.last().and_then(|it| it.branch) else {
            return Ok(contract);
        };
        let opened = self.events.iter().find(|it| opens(it, branch));
        let event_number = opened.ok_or_else(|| text_mismatch("branch"))?.event_number;
        let event = fetch_proven(client, self.number, event_number).await?;
        if branch_contract(slice::from_ref(&event), branch) == contract {
            Ok(contract)
        } else {
            Err(text_mismatch("contract"))
        }
    }

    /// The readiness record that persons confirm.
    ///
    /// # Errors
    /// [`Failure`] if the text does not have the digest in the state.
    pub fn readiness(&self) -> Result<Option<MissionReadiness>, Failure> {
        let Some(stored) = &self.state.readiness else {
            return Ok(None);
        };
        let last = self.events.iter().rev().find_map(|event| match act(event) {
            Some(MissionAct::Ready(readiness)) => Some(readiness),
            _ => None,
        });
        let matches = |readiness: &MissionReadiness| Digest::of(&readiness.to_canonical()) == stored.digest;
        let readiness = last.filter(matches);
        readiness.map(Some).ok_or_else(|| text_mismatch("readiness record"))
    }

    /// What the verifier of a step found, in words. `None` if the step is not proven.
    ///
    /// # Errors
    /// [`Failure`] if no event has the proof with the digest in the state.
    pub fn describe_proof(&self, step: usize) -> Result<Option<String>, Failure> {
        let Some(proof) = self.state.proofs.get(step).copied().flatten() else {
            return Ok(None);
        };
        let mut latest = self.events.iter().rev();
        let found = latest.find_map(|event| describe_evidence(&event.basis, proof));
        found.map(Some).ok_or_else(|| text_mismatch("proof"))
    }

    /// The full id of the commit that the current claim is about: the commit that the agent has named, or the landed
    /// commit if the journal repeats a step after a landing.
    pub(crate) fn claimed_commit(&self, contract: &Contract) -> Option<String> {
        let value = self.state.path.last()?.claim.as_ref()?.value;
        let landed = self.state.delivery.landed.get(&contract.place).map(|it| hex::encode(&it.0));
        let landed = landed.filter(|commit| commit_value(contract, commit).is_ok_and(|digest| digest == value));
        landed.or_else(|| Some(claimed_commit(&self.claim()?, contract)?.to_owned()))
    }

    /// Whether persons have confirmed the current contract. That is so if the contract belongs to a step and not to a
    /// branch, and a receipt proves that the mission has opened.
    pub(crate) async fn is_confirmed(&self, client: &Client) -> Result<bool, Failure> {
        let is_step = self.state.path.last().is_some_and(|it| it.branch.is_none());
        if !is_step {
            return Ok(false);
        }
        let opened = self.events.iter().find(|it| it.change == MissionChange::Opened);
        let Some(MissionEventRecord { event_number, .. }) = opened else {
            return Ok(false);
        };
        Ok(fetch_proven(client, self.number, *event_number).await?.change == MissionChange::Opened)
    }

    /// Why the current claim does not hold, and how many tries of this contract have failed. `None` without a failure.
    pub(super) fn failure(&self) -> Option<String> {
        self.state.path.last()?.failure?;
        let contract = self.state.current_contract()?.digest;
        let failures = self.events.iter().filter_map(|event| match &event.basis {
            MissionBasis::Evidence(reading) if reading.contract.digest() == contract => failure_in(reading),
            _ => None,
        });
        let failures: Vec<String> = failures.collect();
        Some(format!("try {}: {}", failures.len(), failures.last()?))
    }

    /// The events with the panel's decision and the last findings about the current work.
    pub(super) fn findings(&self) -> impl Iterator<Item = &MissionEventRecord> {
        let event_numbers = runs::finding_event_numbers(&self.state, &self.events);
        self.events.iter().filter(move |it| event_numbers.contains(&it.event_number))
    }

    /// State time of the last act of an agent.
    pub(super) fn last_act_at(&self) -> Option<u64> {
        self.events.iter().rev().find_map(|event| match &event.basis {
            MissionBasis::Command(origin) => {
                Some(CommandHeader::from_canonical(&origin.envelope.body.0).ok()?.issued_at)
            }
            _ => None,
        })
    }

    /// The agent's claim about the current contract.
    pub fn claim(&self) -> Option<StepClaim> {
        let value = self.state.path.last()?.claim.as_ref()?.value;
        let mut latest = self.events.iter().rev();
        latest.find_map(|event| match act(event) {
            Some(MissionAct::Claim(claim)) if claim.value == value => Some(claim),
            _ => None,
        })
    }
}

/// Describes the result of the evidence in `basis`, if that evidence has the digest `proof`. Otherwise `None`.
fn describe_evidence(basis: &MissionBasis, proof: Digest) -> Option<String> {
    let (result, at) = match basis {
        MissionBasis::Evidence(reading) => match &reading.evidence {
            RunnerEvidence::Receipt(signed) if signed.digest() == proof => {
                let receipt = GateReceipt::from_canonical(&signed.body.0).ok()?;
                let verdict = receipt.verdict_and_findings.verdict.to_string();
                (verdict, receipt.generated_at_clock)
            }
            RunnerEvidence::Readback(signed) if signed.digest() == proof => {
                let readback = Readback::from_canonical(&signed.body.0).ok()?;
                let result = runner_remark(reading).unwrap_or_else(|| readback.result.to_string());
                (result, readback.read_at_clock)
            }
            _ => return None,
        },
        MissionBasis::Answer(answer) if answer.assertion.digest() == proof => {
            return Some("yes, as a person signed".to_owned());
        }
        MissionBasis::Answer(_) | MissionBasis::Command(_) | MissionBasis::Journal => return None,
    };
    Some(format!("{result}, at {}", rfc3339(at)))
}

/// What a runner's report adds to its contract: the findings of a failure, or what the runner read and where. `None`
/// for a passed gate receipt, and for a readback whose source is just the contract's target.
pub(super) fn runner_remark(reading: &ContractEvidence) -> Option<String> {
    let RunnerEvidence::Readback(signed) = &reading.evidence else {
        return failure_in(reading);
    };
    let readback = Readback::from_canonical(&signed.body.0).ok()?;
    let result = readback.result;
    let source = readback.resolved_target;
    (source != reading.contract.target).then(|| format!("{result}, read from {source}"))
}

/// The findings of a failure.
fn failure_in(reading: &ContractEvidence) -> Option<String> {
    let RunnerEvidence::Failure(signed) = &reading.evidence else {
        return None;
    };
    let findings = GateReceipt::from_canonical(&signed.body.0).ok()?.verdict_and_findings.findings;
    Some(findings.iter().map(|it| it.as_str()).collect::<Vec<_>>().join("; "))
}

/// The commit that a claim is about, taken from the beginning of the claim's note. `None` if the note names no commit,
/// or if that commit does not match the claimed digest.
pub(super) fn claimed_commit<'a>(claim: &'a StepClaim, contract: &Contract) -> Option<&'a str> {
    let named = claim.note.as_str().strip_prefix(COMMIT_NOTE)?;
    let commit = named.split(':').next()?;
    let value = commit_value(contract, commit).ok()?;
    (value == claim.value).then_some(commit)
}

/// The proven brief of a mission, which may have ended.
///
/// # Errors
/// [`Failure`] if the journal has no such mission, or if no node proves the brief.
pub(crate) async fn fetch_brief(client: &Client, number: MissionNumber) -> Result<MissionBrief, Failure> {
    brief_in(&fetch_proven(client, number, 1).await?)
}

/// One event of a mission, with a valid receipt.
pub(crate) async fn fetch_proven(
    client: &Client,
    number: MissionNumber,
    event_number: u64,
) -> Result<MissionEventRecord, Failure> {
    let at = At::IndexKey(IndexKey::Mission { mission: number, event_number }.to_bytes());
    expect_mission_event(client.proven_event(at).await?.0, number, event_number)
}

/// The notes that a mission has received from an earlier mission, in the form `m7: notes`. For a live mission, `state`
/// says which event has them. An ended mission has no state, so the packets of its runs and panels are searched
/// instead.
pub(super) async fn fetch_received(
    client: &Client,
    state: Option<&Mission>,
    events: &[MissionEventRecord],
) -> Result<Option<String>, Failure> {
    let in_packet = events.iter().find_map(|event| match &event.change {
        MissionChange::Run { change: RunChange::Started(packet) | RunChange::PanelOpened(packet), .. } => {
            packet.sources.iter().copied().find(|(mission, _)| *mission != event.mission)
        }
        _ => None,
    });
    let Some((number, event_number)) = state.map_or(in_packet, |it| it.work.received) else {
        return Ok(None);
    };
    match act(&fetch_proven(client, number, event_number).await?) {
        Some(MissionAct::Branch(branch)) if branch.kind == BranchKind::CarryForward => {
            Ok(branch.contract.task.map(|notes| format!("{}: {notes}", number.id())))
        }
        _ => Err(text_mismatch("carry-forward")),
    }
}

/// The brief in the first event of a mission.
///
/// # Errors
/// [`Failure`] if the event proposes no mission.
pub(crate) fn brief_in(event: &MissionEventRecord) -> Result<MissionBrief, Failure> {
    match act(event) {
        Some(MissionAct::New(brief)) => Ok(*brief),
        _ => Err(text_mismatch("first event")),
    }
}

/// All events of a mission, without receipts. Empty if there is no such mission.
pub(crate) async fn fetch_events(client: &Client, number: MissionNumber) -> Result<Vec<MissionEventRecord>, Failure> {
    fetch_events_after(client, number, 0).await
}

/// The events after the one with the number `last_known`, without receipts.
pub(super) async fn fetch_events_after(
    client: &Client,
    number: MissionNumber,
    last_known: u64,
) -> Result<Vec<MissionEventRecord>, Failure> {
    let mut events = Vec::new();
    for first in (last_known + 1..).step_by(EVENTS_PER_READ) {
        let read = client.ask(async |time_left| {
            let event_numbers = (first..).take(EVENTS_PER_READ);
            let leaves = event_numbers.map(|event_number| {
                let at = At::IndexKey(IndexKey::Mission { mission: number, event_number }.to_bytes());
                client.nodes.leaf(at, time_left)
            });
            join_all(leaves).await
        });
        for (leaf, event_number) in read.await.into_iter().zip(first..) {
            let leaf = match leaf {
                Ok((_, leaf)) => leaf,
                Err(CallError::Absent(_)) => return Ok(events),
                Err(other) => return Err(other.into()),
            };
            let event = Event::from_canonical(&leaf).map_err(|fault| unreadable(&fault))?;
            events.push(expect_mission_event(event, number, event_number)?);
        }
    }
    Ok(events)
}

/// All events of the mission that was the `end_number`th to end, each with a valid receipt.
///
/// # Errors
/// [`Failure`] if no node proves them.
pub(super) async fn fetch_ended(client: &Client, end_number: u64) -> Result<Vec<MissionEventRecord>, Failure> {
    let at = |key: IndexKey| At::IndexKey(key.to_bytes());
    let (last, _) = client.proven_event(at(IndexKey::MissionEnd(end_number))).await?;
    let last = match last {
        Event::Mission { record: event } if has_end_number(&event, end_number) => *event,
        other => return Err(unexpected_leaf(&other)),
    };
    let mut events = Vec::new();
    for first in (1..last.event_number).step_by(EVENTS_PER_READ) {
        let event_numbers = (first..last.event_number).take(EVENTS_PER_READ);
        let receipts = client.ask(async |time_left| {
            let keys =
                event_numbers.clone().map(|event_number| IndexKey::Mission { mission: last.mission, event_number });
            join_all(keys.map(|key| client.nodes.receipt(at(key), time_left))).await
        });
        for (receipt, event_number) in receipts.await.into_iter().zip(event_numbers) {
            let (event, _) = client.verify_receipt(&receipt?)?;
            events.push(expect_mission_event(event, last.mission, event_number)?);
        }
    }
    events.push(last);
    Ok(events)
}

fn has_end_number(event: &MissionEventRecord, end_number: u64) -> bool {
    matches!(&event.change, MissionChange::Closed(packet) if packet.end_number == end_number)
}

/// Unwraps an event, and checks that it is really the event `event_number` of this mission.
fn expect_mission_event(event: Event, number: MissionNumber, event_number: u64) -> Result<MissionEventRecord, Failure> {
    match event {
        Event::Mission { record: event } if (event.mission, event.event_number) == (number, event_number) => Ok(*event),
        other => Err(unexpected_leaf(&other)),
    }
}

fn unexpected_leaf(event: &Event) -> Failure {
    let text = format!("unexpected leaf from a node: {}", event.word());
    Failure::new(ExitCode::Error, text)
}

/// What an agent did, if the event records that.
pub fn act(event: &MissionEventRecord) -> Option<MissionAct> {
    let MissionBasis::Command(origin) = &event.basis else {
        return None;
    };
    let command = MissionCommand::from_canonical(&origin.payload.0).ok()?;
    Some(command.act)
}

/// The contract that ends a branch. `None` if the journal itself opened the branch.
pub(crate) fn branch_contract(events: &[MissionEventRecord], branch: u64) -> Option<Contract> {
    let opened = events.iter().find(|it| opens(it, branch));
    match act(opened?)? {
        MissionAct::Branch(branch) => Some(branch.contract),
        _ => None,
    }
}

/// Whether the event opens this branch.
fn opens(event: &MissionEventRecord, branch: u64) -> bool {
    matches!(&event.change, MissionChange::BranchOpened { branch: opened, .. } if opened.number == branch)
}

fn unreadable(fault: &NotCanonical) -> Failure {
    let text = format!("this version of redlatch cannot read the mission: {fault}");
    Failure::new(ExitCode::Error, text).hint("install the version that the nodes run")
}

/// The failure for a text from a node that does not match the mission's state.
fn text_mismatch(what: &str) -> Failure {
    let text = format!("a node shows another {what} than the mission's state names");
    Failure::new(ExitCode::Error, text).hint("run the command again; if it repeats, tell the operators")
}

/// The goal of a mission, without a receipt.
pub async fn fetch_goal(client: &Client, number: MissionNumber) -> Result<String, Failure> {
    Ok(fetch_unproven_brief(client, number).await?.goal.to_string())
}

/// The brief of a mission, as one node shows it.
pub(crate) async fn fetch_unproven_brief(client: &Client, number: MissionNumber) -> Result<MissionBrief, Failure> {
    let (_, leaf) = client.leaf(&IndexKey::Mission { mission: number, event_number: 1 }).await?;
    let event = Event::from_canonical(&leaf).map_err(|fault| unreadable(&fault))?;
    brief_in(&expect_mission_event(event, number, 1)?)
}
