//! Builds the packet, which is the task and context that a worker's or reviewer's program receives.
//!
//! The journal's `TaskPacket` contains no texts, only digests and references to earlier events of missions. This file
//! reads those events, verifies their receipts, and turns each into a `Remark`.

use std::path::Path;

use redlatch_types::records::{
    Contract, Debrief, GateReceipt, MissionAct, MissionBasis, MissionChange, MissionEventRecord, ReviewAnswer, RunAct,
    RunChange, RunEnd, SeatRole, StepTerms, TaskPacket, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Name, SubjectId};
use serde::Serialize;

use super::{Assignment, run_act, unproven};
use crate::checks::{log_end, read_log};
use crate::failure::Failure;
use crate::git::Git;
use crate::work::mission::RequestedAct;
use crate::work::mission::facts::act;

/// What a program is told.
#[derive(Clone, Debug, Serialize)]
pub struct Packet {
    /// The goal of the mission.
    pub goal: String,
    /// What must be true at the end of the step.
    pub claim: String,
    /// What to do, or the question to a panel.
    pub task: String,
    /// Patterns of the paths that may change.
    pub paths: Vec<String>,
    /// The commands of the checks, as one node shows them.
    pub checks: Vec<String>,
    /// The notes of earlier missions, the plan, and what has happened in earlier attempts, the oldest first.
    pub findings: Vec<Remark>,
    /// Digest of the packet in the journal.
    #[serde(skip)]
    pub digest: Digest,
    /// The commit on which the work begins. Empty for a panel.
    #[serde(skip)]
    pub base: Bytes,
    /// The last earlier attempt that has left a commit.
    #[serde(skip)]
    pub previous: Option<PreviousAttempt>,
    /// What persons have confirmed for this service's seat.
    #[serde(flatten)]
    pub seat: SeatOrders,
}

/// An attempt whose commit has not landed.
#[derive(Clone, Debug)]
pub struct PreviousAttempt {
    /// Its last commit.
    pub commit: Bytes,
    /// Why that commit has not landed.
    pub end: RunEnd,
}

/// What a step asks of one service in one role.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SeatOrders {
    /// What the program is told besides the task, one instruction on each line.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub instruction: String,
    /// What the provider must be able to do.
    #[serde(skip)]
    pub capabilities: Vec<Name>,
    /// The command that runs before a worker's program. Can be empty.
    #[serde(skip)]
    pub setup: String,
}

/// What one party has said.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Remark {
    /// A subject, `founder` or `journal`.
    pub by: String,
    /// The kind of the event, as one word. For the end of a run, the word says why the run has ended.
    pub kind: &'static str,
    /// One or more lines.
    pub text: String,
}

impl Assignment {
    /// The packet of a run that has started, or of a panel.
    ///
    /// # Errors
    /// [`Failure`] if receipts do not prove the packet, or if the packet belongs to another contract.
    pub async fn packet(&self, contract: &Contract) -> Result<Packet, Failure> {
        let packet = self.proven_change(|change| match change {
            RunChange::Started(packet) | RunChange::PanelOpened(packet) => Some(packet.clone()),
            _ => None,
        });
        self.read_packet(contract, &packet.await?).await
    }

    /// The answers of the panel's members.
    ///
    /// # Errors
    /// [`Failure`] unless receipts prove them.
    pub async fn answers(&self, contract: &Contract) -> Result<Vec<Remark>, Failure> {
        let event_numbers = self.proven_change(|change| match change {
            RunChange::AnswersClosed { event_numbers } => Some(event_numbers.clone()),
            _ => None,
        });
        let mut answers = Vec::new();
        for event_number in event_numbers.await? {
            answers.push(self.remark(contract, &self.proven_event(self.facts.number, event_number).await?).await);
        }
        Ok(answers)
    }

    pub(super) async fn read_packet(&self, contract: &Contract, packet: &TaskPacket) -> Result<Packet, Failure> {
        if (packet.scope_digest, packet.contract_digest) != (self.facts.brief.digest(), contract.digest()) {
            return Err(unproven("the contract of the packet"));
        }
        let mut findings = Vec::new();
        // The last commit that a run has left, with that run's id. It becomes `previous` when the run ends.
        let mut delivered = None;
        let mut previous = None;
        for (mission, event_number) in &packet.sources {
            let event = self.proven_event(*mission, *event_number).await?;
            findings.push(self.remark(contract, &event).await);
            match event.change {
                MissionChange::Run { id, change: RunChange::Delivered { commit } } => delivered = Some((id, commit)),
                MissionChange::Run { id, change: RunChange::OverBudget { service, .. } } => {
                    if let Some(commit) = self.unfinished_commit(id, &service).await? {
                        delivered = Some((id, commit));
                    }
                }
                MissionChange::Run { id, change: RunChange::Ended { end, .. } } => {
                    if let Some((_, commit)) = delivered.take_if(|(run, _)| *run == id) {
                        previous = Some(PreviousAttempt { commit, end });
                    }
                }
                _ => {}
            }
        }
        let is_panel = packet.base.0.is_empty();
        let work = contract.terms.work.iter();
        Ok(Packet {
            goal: self.facts.brief.goal.to_string(),
            claim: contract.claim.to_string(),
            task: contract.task.as_ref().map_or(contract.claim.to_string(), ToString::to_string),
            paths: work.clone().flat_map(|it| &it.paths).map(ToString::to_string).collect(),
            checks: work
                .flat_map(|step| self.rules.constitution.checks_of(&step.branch))
                .filter(|it| it.terms.ci.is_none())
                .map(|it| it.command.to_string())
                .collect(),
            findings,
            digest: packet.digest(),
            base: packet.base.clone(),
            previous,
            seat: self.seat(&contract.terms, is_panel),
        })
    }

    /// Records, in a note of the mission, the commit with the unfinished work of a program that has run out of budget.
    /// The next attempt begins with that commit.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the note, or if no node answers.
    pub async fn note_unfinished(&self, commit: &Bytes) -> Result<(), Failure> {
        self.act(&RequestedAct::Note(unfinished_note_prefix(self.id) + &hex::encode(&commit.0))).await
    }

    /// The commit that this worker has recorded with [`Assignment::note_unfinished`].
    async fn unfinished_commit(&self, run: Digest, worker: &SubjectId) -> Result<Option<Bytes>, Failure> {
        let prefix = unfinished_note_prefix(run);
        let commit_in = |event: &MissionEventRecord| match (&event.basis, act(event)?) {
            (MissionBasis::Command(origin), MissionAct::Note(note)) if origin.subject_id == *worker => {
                hex::decode(note.as_str().strip_prefix(&prefix)?).ok().map(Bytes)
            }
            _ => None,
        };
        match self.facts.events.iter().rfind(|it| commit_in(it).is_some()) {
            Some(event) => Ok(commit_in(&self.proven_event(self.facts.number, event.event_number).await?)),
            None => Ok(None),
        }
    }

    /// What the step's terms ask of this service, in the role that it has in the step.
    fn seat(&self, terms: &StepTerms, is_panel: bool) -> SeatOrders {
        let subject = self.subject();
        let is_chair = terms.panel.iter().any(|it| it.chair == *subject);
        let is_worker = terms.work.iter().any(|it| it.workers.contains(subject));
        let role = if is_panel && is_chair {
            SeatRole::Chair
        } else if is_panel {
            SeatRole::Member
        } else if is_worker {
            SeatRole::Worker
        } else {
            SeatRole::Reviewer
        };
        let of_role = terms.seats.iter().filter(|seat| seat.role == role);
        // A seat that names no member applies to every service in its role.
        let own_seats = of_role.filter(|seat| seat.member.as_ref().is_none_or(|member| member == subject));
        SeatOrders {
            instruction: Vec::from_iter(own_seats.clone().map(|it| it.instruction.as_str()))
                .join("\n")
                .trim()
                .to_owned(),
            capabilities: own_seats.flat_map(|it| it.capabilities.clone()).collect(),
            setup: match &terms.setup {
                Some(setup) if role == SeatRole::Worker => setup.as_str().to_owned(),
                _ => String::new(),
            },
        }
    }

    /// Turns an event of the mission into a remark for the packet.
    async fn remark(&self, contract: &Contract, event: &MissionEventRecord) -> Remark {
        let (by, text) = match (&event.basis, &event.change) {
            (MissionBasis::Command(origin), _) => (origin.subject_id.as_str(), written_text(event)),
            (MissionBasis::Answer(answer), _) => ("founder", Some(answer.reason.to_string())),
            (_, MissionChange::Run { change: RunChange::Ended { failed_check: Some(receipt), .. }, .. }) => {
                ("journal", self.failed_check(contract, receipt).await)
            }
            _ => ("journal", None),
        };
        let kind = match &event.change {
            MissionChange::Run { change: RunChange::Ended { end, .. }, .. } => end.word(),
            MissionChange::BranchOpened { branch, .. } => branch.kind.word(),
            _ if matches!(event.basis, MissionBasis::Answer(_)) => "answer",
            other => other.word(),
        };
        Remark { by: by.to_owned(), kind, text: text.unwrap_or_default() }
    }

    /// The findings of a check, with the end of its log.
    async fn failed_check(&self, contract: &Contract, receipt: &Envelope) -> Option<String> {
        let receipt = GateReceipt::from_canonical(&receipt.body.0).ok()?;
        let found = &receipt.verdict_and_findings;
        let remote = self.remote(&contract.place).ok()?;
        let log = read_log(&Git::in_folder(Path::new(".")), &remote.address, &found.log_digest).await;
        let end = log.map_or_else(|failure| format!("\n{}", failure.text), |it| log_end(&it));
        Some(format!("check {}: {}{}{end}", receipt.gate_id, receipt.command, bullet_lines("", &found.findings)))
    }
}

/// The prefix of the note that records a run's unfinished change. Journals store this text, so it must not change.
fn unfinished_note_prefix(run: Digest) -> String {
    format!("the unfinished change of run {run} is commit ")
}

/// The text that an agent has written in the command behind an event: the task of a mission's branch, a debrief or a
/// review. `None` for other commands.
fn written_text(event: &MissionEventRecord) -> Option<String> {
    if let MissionAct::Branch(branch) = act(event)? {
        return Some(branch.contract.task?.to_string());
    }
    match run_act(event)? {
        RunAct::Deliver { debrief, .. } | RunAct::Fail { debrief, .. } => {
            let Debrief { outcome, deviations, notes, .. } = debrief;
            Some(format!("{outcome}{}{}", bullet_lines("deviation: ", &deviations), bullet_lines("note: ", &notes)))
        }
        RunAct::Review { answer: review, .. } | RunAct::Reveal { answer: review, .. } | RunAct::Choose(review) => {
            let ReviewAnswer { verdict, summary, findings, .. } = review;
            Some(format!("{verdict}: {summary}{}", bullet_lines("", &findings)))
        }
        _ => None,
    }
}

fn bullet_lines(label: &str, texts: &[Text]) -> String {
    texts.iter().map(|it| format!("\n- {label}{it}")).collect()
}
