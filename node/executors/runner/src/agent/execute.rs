//! The worker's part of a run. The worker lets its program edit a checkout, commits the change, and reports the commit
//! to the journal.
//!
//! ```text
//!   ready? ─▶ checkout ─▶ inbox, on disk ─▶ Start ─▶ setup ─▶ brain ─▶ program ─▶ patch ─▶ paths? ─▶ commit, log
//!          ─▶ Deliver, or Fail ─▶ Clean
//! ```
//!
//! The capitalised words are reports to the journal.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::platform;
use redlatch_base::world::Monotonic;
use redlatch_client::brain::Brain;
use redlatch_client::duty::{Assignment, CommitDiff, DutyCheckout, Packet, PreviousAttempt};
use redlatch_client::mission::RequestedAct;
use redlatch_client::{Failure, escape};
use redlatch_types::records::{Contract, Debrief, LongText, RunAct, RunEnd, RunPhase, WorkTerms};
use redlatch_types::{Bytes, Digest};

use super::permit::ProgramPermit;
use super::prompt::{Prompt, PromptRole};
use super::provider::{EXECUTION_VARIABLE, ProgramRun, ProviderOutput, RunFault};
use super::reply::WorkReply;
use super::{AgentHandler, advice, failure, notes};

/// Most characters of the subject of a commit.
const SUBJECT_CHARS_MAX: usize = 72;

struct PreparedRun<'a> {
    permit: ProgramPermit,
    checkout: DutyCheckout<'a>,
}

struct CommittedChange {
    commit: Bytes,
    change: CommitDiff,
}

/// A run that this process has started.
struct StartedRun<'a> {
    assignment: &'a Assignment,
    terms: &'a WorkTerms,
    checkout: DutyCheckout<'a>,
    packet: Packet,
}

/// The report that a run has failed. The reason replaces the debrief's outcome.
fn failure_report(RunFault { end, reason }: RunFault, debrief: Debrief) -> RunAct {
    tracing::warn!(%end, reason, "a run has failed");
    let outcome = LongText::lossy(&reason.chars().take(2_000).collect::<String>());
    RunAct::Fail { end, debrief: Debrief { outcome, ..debrief } }
}

impl AgentHandler {
    /// Executes a run, and reports its commit or its failure.
    pub(super) async fn execute(&self, assignment: &Arc<Assignment>) -> Result<(), Failure> {
        let fail = |end, reason: &str| {
            assignment.report(failure_report(RunFault { end, reason: reason.to_owned() }, Debrief::default()))
        };
        // The run has started before, but this service is not executing it any more. A run never starts twice.
        if assignment.run()?.phase != RunPhase::Dispatching {
            self.check_in_inbox(assignment)?;
            return fail(RunEnd::Lost, "the worker has restarted, or has lost the nodes").await;
        }
        self.client.check_may_work().await?;
        let contract = assignment.contract().await?;
        let terms = contract.terms.work.as_deref().ok_or_else(|| failure("the contract has no work"))?;
        let unready = |failure: Failure| {
            // This counts as an immediate failure, so the next run waits.
            let failed_after = Some(Duration::ZERO);
            self.provider.count_run(failed_after);
            fail(RunEnd::Unready, &failure.text)
        };
        self.provider.wait_after_failure(assignment.id).await;
        let PreparedRun { permit, checkout } = match self.prepare(assignment, &contract, terms).await {
            Ok(prepared) => prepared,
            Err(failure) => return unready(failure).await,
        };
        let packet = self.record_and_start(assignment, &contract, &checkout).await?;
        let installed = &self.provider.install(assignment, terms, &packet, checkout.tree()).await;
        let has_previous = packet.previous.as_ref().is_some_and(|it| checkout.continue_from(&it.commit).is_ok());
        let prompt = Prompt { has_previous, ..Prompt::new(PromptRole::Worker, &packet, &checkout.base()) };
        let id = assignment.id;
        let tree = checkout.tree();
        let provider = &self.provider;
        let brain = self.brain(&contract, &checkout);
        let permitted = &permit;
        let begun = Monotonic::now();
        let notes = notes::ask(&self.client, contract.place.as_str(), &packet, &checkout);
        // Waits a limited time for advice from the brain and the notes, then runs the program with that advice.
        let running = advice::gather_then_run(brain, notes, &packet.task, provider.brain_wait(), |advice| async move {
            let prompt = Prompt { brain: advice, ..prompt };
            provider.run(id, tree, &prompt, terms.time_limit_seconds, permitted, installed).await
        });
        let ProgramRun { log, output } = match running.await {
            Ok(ended) => ended,
            Err(failure) => return unready(failure).await,
        };
        let run = StartedRun { assignment, terms, checkout, packet };
        let Some(act) = run.finish(&log, output, permit).await? else {
            return Ok(());
        };
        let failed_after = matches!(act, RunAct::Fail { .. }).then(|| begun.elapsed());
        provider.count_run(failed_after);
        assignment.report(act).await
    }

    /// The brain for the base commit, or `None` if the brain's executable is not installed. Its snapshots are stored
    /// outside the checkout, so that later runs can reuse them.
    fn brain(&self, contract: &Contract, checkout: &DutyCheckout<'_>) -> Option<Brain> {
        let cache = format!("brain-{}", Digest::of(contract.place.as_str().as_bytes()));
        let brain = Brain::of_clone(checkout.tree()).ok()?;
        let brain = brain.option("--at", hex::encode(checkout.base().0));
        Some(brain.option("--cache", self.provider.folder().join(cache)))
    }

    /// Checks that this host can do the work.
    async fn prepare<'a>(
        &self,
        assignment: &'a Arc<Assignment>,
        contract: &Contract,
        terms: &WorkTerms,
    ) -> Result<PreparedRun<'a>, Failure> {
        let is_delegated = !assignment.facts.brief.steps.contains(contract);
        let permit = self.permit(assignment, &contract.terms.access)?;
        self.provider.admit_work(terms, is_delegated).await?;
        Ok(PreparedRun { permit, checkout: assignment.check_out_tip(self.provider.folder(), contract).await? })
    }

    /// Records the run in the inbox, and then gets the journal's permission to start. Returns the program's packet.
    async fn record_and_start(
        &self,
        assignment: &Assignment,
        contract: &Contract,
        checkout: &DutyCheckout<'_>,
    ) -> Result<Packet, Failure> {
        let inbox_file = self.inbox_file(assignment);
        let is_first = !inbox_file.exists();
        file::replace_file(&inbox_file, b"", Access::Private)?;
        let started = assignment.start(contract, checkout).await;
        // Another process with this key may have started the run. Only that process can report about the run, so remove
        // the inbox file if the journal has refused this first attempt.
        if is_first && started.as_ref().is_err_and(|it| it.refusal.is_some()) {
            fs::remove_file(&inbox_file).map_err(FileError::io("remove", &inbox_file))?;
        }
        started
    }

    /// Fails unless the inbox shows that this service has begun the run.
    fn check_in_inbox(&self, assignment: &Assignment) -> Result<(), Failure> {
        let unknown =
            || failure(format!("run {} has started on another host, or with another `data` folder", assignment.id));
        if !self.inbox_file(assignment).exists() {
            return Err(unknown());
        }
        Ok(())
    }

    /// Reports that this host has no checkout and no process of a run.
    pub(super) async fn clean(&self, assignment: &Assignment) -> Result<(), Failure> {
        self.check_in_inbox(assignment)?;
        let id = assignment.id.to_string();
        let run_variable = format!("{EXECUTION_VARIABLE}={id}");
        for process in platform::processes().iter().map(|it| it.id.as_raw_nonzero()) {
            let variables = fs::read(format!("/proc/{process}/environ")).unwrap_or_default();
            if variables.split(|it| *it == 0).any(|it| it == run_variable.as_bytes()) {
                return Err(failure(format!("process {process} of run {id} still exists")));
            }
        }
        if let Some(leftover) = self.provider.sandbox().leftover(&id)? {
            return Err(failure(format!("the checkout {} still exists", leftover.display())));
        }
        assignment.report(RunAct::Clean).await
    }
}

impl StartedRun<'_> {
    /// Stores log, cost and commit, and removes the checkout. Returns the report for the journal, or `None` if the
    /// program has delegated a part, which has ended the run already.
    async fn finish(
        self,
        log: &[u8],
        output: Result<ProviderOutput, RunFault>,
        permit: ProgramPermit,
    ) -> Result<Option<RunAct>, Failure> {
        let pushed = self.checkout.push_log(log).await;
        let mut debrief = Debrief {
            log: pushed.inspect_err(|failure| tracing::warn!(%failure, "cannot store a log")).ok(),
            ..Debrief::default()
        };
        // If the budget or the token limit has ended the program, `settle` reports that and returns an error. That
        // report has no debrief, so add notes to the mission that tell the founder where the log and the change are.
        if permit.exhausted_limit().is_some() {
            if let Some(log) = debrief.log {
                self.assignment
                    .act(&RequestedAct::Note(format!("redlatch check log {log}")))
                    .await
                    .ignore("the note only informs, and the attempt ends anyway");
            }
            if let Err(failure) = self.keep_unfinished_change(&output).await {
                tracing::warn!(%failure, "cannot keep an unfinished change");
                self.assignment
                    .act(&RequestedAct::Note(format!("the unfinished change is lost: {}", failure.text)))
                    .await
                    .ignore("the note only informs, and the attempt ends anyway");
            }
        }
        permit.settle(self.assignment).await?;
        Ok(match self.commit_and_push(output, &mut debrief).await {
            Ok(commit) => commit.map(|commit| RunAct::Deliver { commit, debrief }),
            Err(fault) => Some(failure_report(fault, debrief)),
        })
    }

    /// Stores an unfinished change for the next attempt. No check or review sees it before that attempt delivers.
    async fn keep_unfinished_change(&self, output: &Result<ProviderOutput, RunFault>) -> Result<(), Failure> {
        let output = output.as_ref().map_err(|RunFault { reason, .. }| failure(reason))?;
        if output.patch.is_empty() {
            return Ok(());
        }
        let commit = self.commit(output, &Debrief::default()).await?.commit;
        self.checkout.push_lfs(&commit, &output.lfs_contents).await?;
        self.checkout.push_commit(&commit).await?;
        self.assignment.note_unfinished(&commit).await
    }

    /// Commits the patch in the checkout. Refuses a change that contains one of the provider's keys.
    async fn commit(&self, output: &ProviderOutput, debrief: &Debrief) -> Result<CommittedChange, Failure> {
        let commit = self.checkout.commit(&output.patch, &self.commit_message(debrief))?;
        let change = self.checkout.change(&commit).await?;
        let has_key = |bytes: &[u8]| output.masker.masked(bytes) != bytes;
        if has_key(change.diff.as_bytes()) || output.lfs_contents.iter().any(|it| has_key(it)) {
            return Err(failure("the change contains a key of the provider"));
        }
        Ok(CommittedChange { commit, change })
    }

    /// Commits and checks the program's change, pushes it to the git gate, and returns the commit's id. Returns `None`
    /// if the program has delegated a part, which ends this run.
    async fn commit_and_push(
        &self,
        output: Result<ProviderOutput, RunFault>,
        debrief: &mut Debrief,
    ) -> Result<Option<Bytes>, RunFault> {
        let output = output?;
        let checkout = &self.checkout;
        if let Some(delegation) = WorkReply::read(&output.reply).fill(debrief) {
            let log = debrief.log.map(|it| format!("redlatch check log {it}"));
            let notes: Vec<String> = debrief.notes.iter().map(ToString::to_string).chain(log).collect();
            self.assignment.act(&RequestedAct::Note(notes.join("; "))).await?;
            self.assignment.act(&RequestedAct::Delegate(delegation)).await?;
            return Ok(None);
        }
        if output.patch.is_empty() {
            let reason = format!("the program has changed nothing. {}", debrief.outcome);
            return Err(RunFault { end: RunEnd::NoProgress, reason: reason.trim_end().to_owned() });
        }
        let CommittedChange { commit, change } = self.commit(&output, debrief).await?;
        if let Some(path) = self.terms.first_forbidden(change.paths.iter().map(String::as_str)) {
            return Err(RunFault {
                end: RunEnd::ForbiddenPath,
                reason: format!("{} is outside the permitted paths", escape::value(path)),
            });
        }
        // Refuse a commit with the same files as the rejected previous attempt, unless the last finding is a person's
        // answer. Otherwise a worker could deliver the same files until a check happens to pass, or a reviewer
        // approves.
        if let Some(PreviousAttempt { commit: previous, end: RunEnd::ChangeRequested | RunEnd::CheckFailed }) =
            &self.packet.previous
            && self.packet.findings.last().is_none_or(|it| it.kind != "answer")
            && checkout.have_same_files(previous, &commit)
        {
            return Err(RunFault {
                end: RunEnd::NoProgress,
                reason: "the program has changed nothing since the last findings".to_owned(),
            });
        }
        checkout.push_lfs(&commit, &output.lfs_contents).await?;
        checkout.push_commit(&commit).await?;
        Ok(Some(commit))
    }

    /// The commit message. It includes the run's id, which makes each commit unique. So a check or review of an earlier
    /// attempt never applies to this commit.
    fn commit_message(&self, debrief: &Debrief) -> String {
        let sentence = self.packet.task.split(". ").next().unwrap_or_default();
        let subject: String = sentence.trim_end_matches('.').chars().take(SUBJECT_CHARS_MAX).collect();
        let trailers =
            format!("Redlatch-Mission: {}\nRedlatch-Run: {}", self.assignment.facts.number.id(), self.assignment.id);
        let parts = [subject.trim(), debrief.outcome.as_str(), &trailers];
        Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join("\n\n")
    }
}
