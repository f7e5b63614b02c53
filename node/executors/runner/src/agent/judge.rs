//! Duties that only read: the review of a commit, and the answers in a panel. What the program changes is thrown away.
//!
//! Each member of a panel first sends only the seal of its answer, and reveals the answer when no member can seal any
//! more. Then the chair chooses or combines the answers.

use std::path::Path;
use std::sync::Arc;

use redlatch_base::file::{self, Access, FileError};
use redlatch_client::client::random;
use redlatch_client::duty::Assignment;
use redlatch_client::{ExitCode, Failure, escape};
use redlatch_types::records::{LongText, ReviewAnswer, ReviewVerdict, RunAct, RunChange, StepAccess, Text};
use redlatch_types::{Canonical, Digest};

use super::prompt::{Prompt, PromptRole};
use super::{AgentHandler, failure};

/// A rejection that needs no question to the program. It is for a commit that no honest worker would deliver, such as
/// one that changes a forbidden path.
pub(super) fn rejection(reason: &str) -> ReviewAnswer {
    ReviewAnswer {
        verdict: ReviewVerdict::Reject,
        summary: LongText::lossy(&reason.chars().take(2_000).collect::<String>()),
        findings: Vec::new(),
        release: None,
    }
}

/// An answer, and the salt of its seal.
pub(super) struct SaltedAnswer {
    pub(super) answer: ReviewAnswer,
    pub(super) salt: Digest,
}

pub(super) fn read_sealed_answer(inbox_file: &Path) -> Result<SaltedAnswer, Failure> {
    let (answer, salt): (ReviewAnswer, Digest) = Canonical::from_canonical(&file::read_file(inbox_file)?)
        .map_err(|_| failure(format!("{} is damaged", inbox_file.display())))?;
    Ok(SaltedAnswer { answer, salt })
}

/// Tells the journal that an attempt has produced no verdict. A failure is only logged, because the journal refuses the
/// report if the duty has ended meanwhile.
pub(super) async fn report_no_verdict(assignment: &Assignment, reason: &str) {
    if let Err(failure) = assignment.report(RunAct::NoVerdict(Text::lossy(reason))).await {
        tracing::info!(%failure, "a failed try is not recorded");
    }
}

impl AgentHandler {
    /// Reviews the commit that a worker has delivered, and reports the verdict. The program runs in a checkout of the
    /// base, not of that commit. So the change cannot supply settings or hooks for its own reviewer.
    pub(super) async fn review(&self, assignment: &Arc<Assignment>) -> Result<(), Failure> {
        let contract = assignment.contract().await?;
        let terms = contract.terms.work.as_deref().filter(|work| work.reviewers.contains(assignment.subject()));
        let terms = terms.ok_or_else(|| failure("the contract does not name this reviewer"))?;
        self.provider.check_reviewer()?;
        self.provider.check_hosts(&terms.hosts)?;
        let packet = assignment.packet(&contract).await?;
        let commit = assignment.proven_change(|change| match change {
            RunChange::Delivered { commit } => Some(commit.clone()),
            _ => None,
        });
        let commit = commit.await?;
        let checkout = assignment.check_out(self.provider.folder(), &contract, &packet.base)?;
        checkout.add(&commit)?;
        let review = match checkout.change(&commit).await {
            Err(failure) if failure.code == ExitCode::Usage => rejection(&failure.text),
            Err(failure) => return Err(failure),
            Ok(change) => {
                let forbidden = terms.first_forbidden(change.paths.iter().map(String::as_str));
                let prompt = Prompt {
                    commit: hex::encode(&commit.0),
                    diff: &change.diff,
                    ..Prompt::new(PromptRole::Reviewer, &packet, &packet.base)
                };
                match forbidden {
                    Some(path) => rejection(&format!("{} is outside the permitted paths", escape::value(path))),
                    None => {
                        self.ask(assignment, &contract.terms.access, checkout.tree(), &prompt, terms.time_limit_seconds)
                            .await?
                    }
                }
            }
        };
        drop(checkout);
        assignment.report(RunAct::Review { commit, packet_digest: packet.digest, answer: review }).await
    }

    /// Answers as a panel member, and reports the seal. Stores the answer first, so that it can still be revealed after
    /// a restart.
    pub(super) async fn seal(&self, assignment: &Arc<Assignment>) -> Result<(), Failure> {
        let inbox_file = self.inbox_file(assignment);
        if !inbox_file.exists() {
            let answer = self.answer(assignment, PromptRole::Member).await?;
            file::create_file(&inbox_file, &(answer, random()).to_canonical(), Access::Private)?;
        }
        let SaltedAnswer { answer, salt } = read_sealed_answer(&inbox_file)?;
        assignment.report(RunAct::Seal(answer.seal(&assignment.id, assignment.subject(), &salt))).await
    }

    /// Reports the sealed answer. The answer leaves this host only after a receipt proves that no other member can
    /// still seal one.
    pub(super) async fn reveal(&self, assignment: &Arc<Assignment>) -> Result<(), Failure> {
        assignment.proven_change(|change| (*change == RunChange::SealsClosed).then_some(())).await?;
        let SaltedAnswer { answer, salt } = read_sealed_answer(&self.inbox_file(assignment))?;
        assignment.report(RunAct::Reveal { answer, salt }).await?;
        let inbox_file = self.inbox_file(assignment);
        Ok(std::fs::remove_file(&inbox_file).map_err(FileError::io("remove", &inbox_file))?)
    }

    /// Answers as the chair of a panel.
    pub(super) async fn choose(&self, assignment: &Arc<Assignment>) -> Result<(), Failure> {
        let answer = self.answer(assignment, PromptRole::Chair).await?;
        assignment.report(RunAct::Choose(answer)).await
    }

    async fn answer(&self, assignment: &Arc<Assignment>, role: PromptRole) -> Result<ReviewAnswer, Failure> {
        let contract = assignment.contract().await?;
        let subject = assignment.subject();
        let terms =
            contract.terms.panel.as_deref().filter(|panel| panel.chair == *subject || panel.members.contains(subject));
        let terms = terms.ok_or_else(|| failure("the contract has no panel with this agent"))?;
        self.provider.check_hosts(&terms.hosts)?;
        let packet = assignment.packet(&contract).await?;
        let checkout = assignment.check_out_tip(self.provider.folder(), &contract).await?;
        let mut prompt = Prompt::new(role, &packet, &checkout.base());
        if role == PromptRole::Chair {
            prompt.answers = assignment.answers(&contract).await?;
        }
        self.ask(assignment, &contract.terms.access, checkout.tree(), &prompt, terms.time_limit_seconds).await
    }

    /// Asks the provider once for a verdict, within the mission's hosts and budget, and reports the cost.
    async fn ask(
        &self,
        assignment: &Arc<Assignment>,
        access: &StepAccess,
        tree: &Path,
        prompt: &Prompt<'_>,
        seconds: u64,
    ) -> Result<ReviewAnswer, Failure> {
        let permit = self.permit(assignment, access)?;
        let verdict = self.provider.ask(assignment.id, tree, prompt, seconds, &permit).await;
        permit.settle(assignment).await.and(verdict)
    }
}
