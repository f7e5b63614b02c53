//! The calls with which a worker or reviewer service does its job in a mission's run or panel.
//!
//! ```text
//!   the leader names a duty ─▶ Assignment ─▶ proven packet ─▶ checkout ─▶ the caller's program ─▶ report ─▶ journal
//! ```
//!
//! The service verifies journal receipts for the start of a run, its task and its earlier findings. So one node alone
//! cannot make a service start a program.

mod checkout;
mod landing;
mod packet;

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::text::cut_list;
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_journal::mission::WorkerRun;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{
    CheckTerms, Contract, GitRef, MissionAct, MissionBasis, MissionChange, MissionCommand, MissionEventRecord,
    ProofMethod, RunAct, RunChange, StallCause,
};
use redlatch_types::{Bytes, Canonical, Digest, MissionNumber, Name, Refusal, SubjectId};

pub use checkout::{CommitDiff, DutyCheckout};
pub(crate) use checkout::{compare, object_id};
pub use packet::{Packet, PreviousAttempt, Remark, SeatOrders};

use crate::checkout::source;
use crate::client::request::RequestIdentity;
use crate::client::{Client, SubjectSigner};
use crate::clone::GatedRemote;
use crate::failure::{Failure, refused, unexpected_answer};
use crate::git::ObjectId;
use crate::in_force::InForce;
use crate::progress::Reporter;
use crate::work::mission::facts::{MissionFacts, act, fetch_proven};
use crate::work::mission::{ClaimOptions, RequestedAct};

/// How long a report is valid, in state time.
const COMMAND_TTL_MS: u64 = 60 * 60 * 1_000;
/// Most notes that a mission leaves for later missions. They must fit into one command.
const CARRY_FORWARD_NOTES_MAX: usize = 48;
/// How often a call is tried while gate or nodes are down.
const TRIES_MAX: usize = 60;
/// Pause between two tries.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// A run or panel in which this subject has a duty.
pub struct Assignment {
    /// Id of the run or panel.
    pub id: Digest,
    /// Its mission, as one node shows it.
    pub facts: MissionFacts,
    client: Client,
    signer: SubjectSigner,
    rules: InForce,
    budget_question_number: u64,
}

impl Client {
    /// The configured path or URL of a repository, or else the one with which persons have added it.
    pub(crate) fn address_for_service(&self, rules: &InForce, name: &Name) -> Result<String, Failure> {
        let added = rules.repositories.iter().find(|it| it.name == *name);
        let address = self.config().address_of(name.as_str()).or(added.map(|it| it.url.as_str()));
        address.map(str::to_owned).ok_or_else(|| {
            Failure::usage(format!(
                "`repositories.{name}` is not set in the configuration of {}",
                self.credentials().identity().name
            ))
        })
    }

    /// Reads the mission of a duty.
    ///
    /// # Errors
    /// [`Failure`] if the mission has ended, if no node answers, or if no receipt proves its last question about limits.
    pub async fn assignment(&self, mission: MissionNumber, id: Digest) -> Result<Assignment, Failure> {
        let client = self.for_call().await?;
        let (signer, rules) = client.signer().await?;
        let facts = MissionFacts::fetch(&client, mission).await?;
        let budget_question_number =
            last_budget_question(&facts.events, |event_number| fetch_proven(&client, mission, event_number)).await?;
        Ok(Assignment { id, facts, client, signer, rules, budget_question_number })
    }
}

/// The number of the last event that asks a founder about an exhausted budget or token limit. 0 if there is no such
/// event. `prove` reads an event with its receipt.
///
/// After each such question, the service counts the mission's tokens from zero again. A node can hide questions, and so
/// make the service continue an earlier count. But it cannot invent a question, so each real question starts at most
/// one new count.
async fn last_budget_question<F: Future<Output = Result<MissionEventRecord, Failure>>>(
    events: &[MissionEventRecord],
    prove: impl FnOnce(u64) -> F,
) -> Result<u64, Failure> {
    let Some(event_number) = events.iter().rfind(|it| asks_about_limit(it)).map(|it| it.event_number) else {
        return Ok(0);
    };
    if asks_about_limit(&prove(event_number).await?) {
        Ok(event_number)
    } else {
        Err(unproven("the question about the mission's limits"))
    }
}

fn asks_about_limit(event: &MissionEventRecord) -> bool {
    matches!(&event.change, MissionChange::BranchOpened { branch: it, .. } if it.contract.digest == StallCause::OverBudget.digest())
}

/// Repeats a call through an outage, so that finished work is not lost.
pub(crate) async fn through_outage<T, F: Future<Output = Result<T, Failure>>>(
    call: impl Fn() -> F,
) -> Result<T, Failure> {
    for _ in 1..TRIES_MAX {
        match call().await {
            Err(failure) if matches!(failure.code, ExitCode::Unavailable | ExitCode::Indeterminate) => {}
            result => return result,
        }
        world::sleep(RETRY_PAUSE).await;
    }
    call().await
}

/// The failure for a fact that no receipt proves.
pub(crate) fn unproven(what: &str) -> Failure {
    Failure::new(ExitCode::Error, format!("the journal does not prove {what}"))
}

impl Assignment {
    /// The subject of this service.
    pub fn subject(&self) -> &SubjectId {
        &self.signer.subject.subject_id
    }

    /// The open run to which this duty belongs.
    ///
    /// # Errors
    /// [`Failure`] if it has ended.
    pub fn run(&self) -> Result<&WorkerRun, Failure> {
        self.facts.state.open_run().filter(|it| it.id == self.id).ok_or_else(|| refused(Refusal::WrongState))
    }

    /// The proven contract of the step at which the mission currently is.
    ///
    /// # Errors
    /// [`Failure`] if there is none, or if no node proves it.
    pub async fn contract(&self) -> Result<Contract, Failure> {
        let contract = self.facts.proven_contract(&self.client.for_call().await?).await?;
        contract.ok_or_else(|| refused(Refusal::WrongState))
    }

    /// The steps for which this worker must prove that it is ready.
    ///
    /// # Errors
    /// [`Failure`] unless a receipt proves that persons have confirmed the mission.
    pub async fn steps_to_prepare(&self) -> Result<Vec<&Contract>, Failure> {
        // The id of this duty is the digest of the event that has completed the mission's confirmation.
        let confirms = |event: &MissionEventRecord| {
            matches!(event.change, MissionChange::Confirmed { is_last: true, .. })
                && Digest::of(&event.to_canonical()) == self.id
        };
        match self.facts.events.iter().find(|it| confirms(it)) {
            Some(event) if confirms(&self.proven_event(self.facts.number, event.event_number).await?) => {}
            _ => return Err(unproven("the confirmation")),
        }
        Ok(self.facts.brief.steps.iter().filter(|step| step.terms.required_workers.contains(self.subject())).collect())
    }

    /// Reports about the run or panel.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the report, or after a long outage.
    pub async fn report(&self, act: RunAct) -> Result<(), Failure> {
        self.submit(act, &RequestIdentity::unrepeatable()).await.map(drop)
    }

    /// The number of the last proven event that asks a founder what to do after a program has run out of budget or
    /// tokens.
    /// 0 before the first such question.
    pub fn budget_question_number(&self) -> u64 {
        self.budget_question_number
    }

    /// Reports that this service's own token limit has ended its program. The journal then asks a founder.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the report, or after a long outage.
    pub async fn report_token_limit(&self) -> Result<(), Failure> {
        // The amount 0 means that the token limit was reached, not the budget.
        self.report(RunAct::OverBudget { needed: 0 }).await
    }

    /// Like [`Assignment::report`], but also verifies the receipt. Use it if the service's next action relies on the
    /// report being accepted.
    ///
    /// # Errors
    /// [`Failure`] unless a receipt proves that the journal has accepted it.
    pub async fn report_proven(&self, act: RunAct) -> Result<(), Failure> {
        let event_number = self.submit(act.clone(), &RequestIdentity::unrepeatable()).await?;
        let event = self.proven_event(self.facts.number, event_number).await?;
        if run_act(&event) != Some(act) {
            return Err(unproven("the report"));
        }
        Ok(())
    }

    /// Submits a report, and returns the number of the mission's event that records it. All retries use the same event
    /// id, so a retry gets the outcome of the first submission.
    async fn submit(&self, act: RunAct, request: &RequestIdentity) -> Result<u64, Failure> {
        let command = &MissionCommand {
            mission: self.facts.number,
            event_number: 0,
            act: MissionAct::Run { id: self.id, act: Box::new(act) },
        };
        let submit = move || async move {
            let sign = |stamp: &_| self.signer.mission(stamp, request, command);
            self.client.for_call().await?.submit_stamped(&self.signer, request, COMMAND_TTL_MS, sign).await
        };
        match through_outage(submit).await?.accepted().map_err(refused)? {
            Acceptance::Mission { event_number, .. } => Ok(event_number),
            other => Err(unexpected_answer(&other)),
        }
    }

    /// Records the start of the run, and returns its packet. For each run, only one call ever succeeds.
    ///
    /// # Errors
    /// [`Failure`] unless a receipt proves that this very call has started the run.
    pub async fn start(&self, contract: &Contract, checkout: &DutyCheckout<'_>) -> Result<Packet, Failure> {
        let request = RequestIdentity::unrepeatable();
        let event_number = self.submit(RunAct::Start { base: checkout.base() }, &request).await?;
        let event = self.proven_event(self.facts.number, event_number).await?;
        match (&event.basis, &event.change) {
            (MissionBasis::Command(origin), MissionChange::Run { id, change: RunChange::Started(packet) })
                if origin.event_id == request.event && origin.subject_id == *self.subject() && *id == self.id =>
            {
                self.read_packet(contract, packet).await
            }
            _ => Err(unproven("the start of the run")),
        }
    }

    /// Reads an event of a mission, and verifies its receipt.
    async fn proven_event(&self, mission: MissionNumber, event_number: u64) -> Result<MissionEventRecord, Failure> {
        let read = move || async move {
            let at = At::IndexKey(IndexKey::Mission { mission, event_number }.to_bytes());
            self.client.for_call().await?.proven_event(at).await
        };
        match through_outage(read).await?.0 {
            Event::Mission { record: event } if (event.mission, event.event_number) == (mission, event_number) => {
                Ok(*event)
            }
            _ => Err(unproven("an event of the mission")),
        }
    }

    /// Finds the first event of this run or panel from which `select` extracts a value. Verifies the event's receipt,
    /// and returns the value.
    ///
    /// # Errors
    /// [`Failure`] if no receipt proves such an event.
    pub async fn proven_change<T>(&self, select: fn(&RunChange) -> Option<T>) -> Result<T, Failure> {
        let selected_in = |event: &MissionEventRecord| match &event.change {
            MissionChange::Run { id, change } if *id == self.id => select(change),
            _ => None,
        };
        let event_number = self.facts.events.iter().find(|it| selected_in(it).is_some()).map(|it| it.event_number);
        let event = self.proven_event(self.facts.number, event_number.ok_or_else(|| unproven("the duty"))?).await?;
        selected_in(&event).ok_or_else(|| unproven("the duty"))
    }

    fn remote(&self, name: &Name) -> Result<GatedRemote, Failure> {
        Ok(GatedRemote { name: name.clone(), address: self.client.address_for_service(&self.rules, name)? })
    }

    /// Checks out the tip of a branch below `folder`. The branch is the one on which the contract lands, or else the
    /// one on which the mission first lands in the same repository, or else the repository's `HEAD`.
    ///
    /// # Errors
    /// [`Failure`] if the repository does not answer, or lacks that branch.
    pub async fn check_out_tip(&self, folder: &Path, contract: &Contract) -> Result<DutyCheckout<'_>, Failure> {
        let mut contracts = [contract].into_iter().chain(&self.facts.brief.steps);
        let landing = contracts.find(|step| step.method == ProofMethod::Landing && step.place == contract.place);
        let reference = landing.map_or("HEAD", |it| it.target.as_str());
        let check_out = move || async move {
            let address = self.remote(&contract.place)?.address;
            let (tip, _) = source::commit(reference, &address, &Reporter::default())
                .map_err(|failure| Failure { text: failure.text.replace("--commit: ", ""), ..failure })?;
            self.check_out(folder, contract, &bytes(&tip))
        };
        through_outage(check_out).await
    }

    /// Checks out a commit of the contract's repository below `folder`.
    ///
    /// # Errors
    /// [`Failure`] if the commit cannot be fetched.
    pub fn check_out(&self, folder: &Path, contract: &Contract, commit: &Bytes) -> Result<DutyCheckout<'_>, Failure> {
        DutyCheckout::fetch(self, folder, &contract.place, commit)?.with_files()
    }

    /// The terms of the branch's first check that has a setup. Empty if none has one.
    ///
    /// # Errors
    /// [`Failure`] if no majority of the nodes shows the same terms.
    pub async fn terms_with_setup(&self, branch: &GitRef) -> Result<CheckTerms, Failure> {
        if self.rules.constitution.checks_of(branch).all(|it| it.terms.setup.is_none()) {
            return Ok(CheckTerms::default());
        }
        self.client.terms_with_setup(&branch.repository, |it| it.covers(branch)).await
    }

    /// Acts as the mission's agent.
    pub async fn act(&self, act: &RequestedAct) -> Result<(), Failure> {
        self.client.act_on_mission(self.facts.number, act, None).await.map(drop)
    }

    /// Claims that the current step is done. For a step that a command proves, the claim names the commit that the
    /// mission has landed, or else the repository's `HEAD`. A runner then verifies the claim.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the claim, or if no node answers.
    pub async fn claim(&self) -> Result<(), Failure> {
        let contract = self.contract().await?;
        let commit = match (contract.method, self.facts.state.delivery.landed.get(&contract.place)) {
            (ProofMethod::Command, Some(landed)) => Some(hex::encode(&landed.0)),
            (ProofMethod::Command, None) => {
                let address = self.remote(&contract.place)?.address;
                Some(source::commit("HEAD", &address, &Reporter::default())?.0.to_string())
            }
            _ => None,
        };
        let absent = contract.expected.as_str() == "absent";
        self.act(&RequestedAct::Claim(ClaimOptions { commit, absent, ..ClaimOptions::default() })).await
    }

    /// Completes the mission. If landed runs have notes for later missions, a founder decides about those first.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses, or if no node answers.
    pub async fn complete(&self) -> Result<(), Failure> {
        // The notes of a delivery are kept only if a landing follows it.
        let mut delivered_notes = Vec::new();
        let mut notes = Vec::new();
        for event in &self.facts.events {
            if let Some(RunAct::Deliver { debrief, .. }) = run_act(event) {
                delivered_notes = debrief.carry_forward;
            } else if matches!(event.change, MissionChange::Landed(_)) {
                notes.extend(delivered_notes.drain(..).map(|it| it.to_string()));
            }
        }
        let notes = cut_list(notes, CARRY_FORWARD_NOTES_MAX);
        if notes.is_empty() || self.facts.state.work.carry_forward.is_some() {
            self.act(&RequestedAct::Complete(Vec::new())).await
        } else {
            self.act(&RequestedAct::CarryForward(notes)).await
        }
    }
}

/// What a worker or reviewer has reported, if the event records that.
fn run_act(event: &MissionEventRecord) -> Option<RunAct> {
    match act(event)? {
        MissionAct::Run { act, .. } => Some(*act),
        _ => None,
    }
}

fn bytes(id: &ObjectId) -> Bytes {
    Bytes(id.bytes().to_vec())
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use redlatch_types::records::{BranchKind, ContractSummary, OpenBranch, StepPhase};

    use super::*;

    /// An event that calls a founder for this reason.
    fn question(event_number: u64, stall: StallCause) -> MissionEventRecord {
        let contract = ContractSummary {
            digest: stall.digest(),
            phase: StepPhase::Work,
            method: ProofMethod::Judgement,
            landing: None,
            terms: Default::default(),
        };
        let cause = stall.word().parse().expect("a name");
        let branch = OpenBranch {
            number: event_number,
            kind: BranchKind::Stalled,
            is_blocking: true,
            cause,
            contract,
            amount: 0,
        };
        let change = MissionChange::BranchOpened { branch: Box::new(branch), tips: Digest::ZERO };
        MissionEventRecord { mission: MissionNumber(1), event_number, change, basis: MissionBasis::Journal }
    }

    #[test]
    fn only_a_proven_question_starts_a_new_count_of_tokens() {
        let journal = [
            question(1, StallCause::OverBudget),
            question(2, StallCause::OverBudget),
            question(3, StallCause::Deadline),
        ];
        let prove = |event_number: u64| {
            let event = journal.iter().find(|it| it.event_number == event_number).cloned();
            std::future::ready(event.ok_or_else(|| unproven("the event")))
        };
        let period = |shown: &[MissionEventRecord]| block_on(last_budget_question(shown, prove)).ok();
        assert_eq!(period(&[]), Some(0));
        assert_eq!(period(&journal[..1]), Some(1));
        assert_eq!(period(&journal), Some(2));
        assert_eq!(period(&journal[1..]), Some(2), "a hidden earlier question changes nothing");
        assert_eq!(period(&[question(3, StallCause::OverBudget)]), None, "the journal has another event there");
        assert_eq!(period(&[question(4, StallCause::OverBudget)]), None, "the journal has no such event");
    }
}
