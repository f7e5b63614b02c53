//! Does the duties of a worker or reviewer, which is the runner's program with the key of an agent.
//!
//! - `execute` makes the commit of a run, and confirms afterwards that nothing of the run remains.
//! - `advice` asks the brain where a task begins, and `notes` fetches what others have noted about its files.
//! - `judge` reviews a commit, and answers in a panel.
//! - `evidence` judges a release, and seals verdicts on landings that persons decide.
//! - `provider` starts the coding agent's program, and `permit` says what it may reach and spend.
//! - `prompt` is what that program reads, and `reply` what it writes.

mod advice;
mod evidence;
mod execute;
mod judge;
mod notes;
mod permit;
mod prompt;
mod provider;
mod reply;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_base::file::FileError;
use redlatch_client::duty::Assignment;
use redlatch_client::{Client, ExitCode, Failure};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1;
use redlatch_proto::v1::job::Kind;
use redlatch_types::records::{DutyKind, RunAct, StepAccess};
use redlatch_types::{Digest, MissionNumber};

use permit::ProgramPermit;
pub use provider::{Provider, ProviderSettings};

use crate::handler::current_nodes;
use crate::job_loop::JobHandler;
use crate::proxy::TokenAllowance;

/// A worker or reviewer.
pub struct AgentHandler {
    client: Client,
    provider: Arc<Provider>,
    /// The folder with the only state that must survive a restart:
    /// - An empty file for each begun run. It is never deleted, because a recovered journal can ask about the run.
    /// - Each sealed answer, of which the journal has only the hash so far.
    /// - With `tokens_max`, the tokens used by each mission, and by each day's sealed verdicts.
    inbox: PathBuf,
}

fn failure(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Error, text)
}

impl AgentHandler {
    /// An agent with its inbox in the folder `data`.
    pub fn new(client: Client, provider: Arc<Provider>, data: &Path) -> Result<AgentHandler, FileError> {
        let inbox = data.join("inbox");
        std::fs::create_dir_all(&inbox).map_err(FileError::io("create", &inbox))?;
        redlatch_base::file::sync_folder(&inbox)?;
        Ok(AgentHandler { client, provider, inbox })
    }

    fn inbox_file(&self, assignment: &Assignment) -> PathBuf {
        self.inbox.join(assignment.id.to_string())
    }

    /// The permit for a mission's program. The count of tokens starts again each time the journal has asked a founder
    /// what to do about an exhausted limit.
    fn permit(&self, assignment: &Arc<Assignment>, access: &StepAccess) -> Result<ProgramPermit, Failure> {
        let period = format!("{}-{}", assignment.facts.number.id(), assignment.budget_question_number());
        self.provider.permit(assignment, access, self.allowance(&period)?)
    }

    /// Opens the stored count of the tokens used in `period`. Returns `None` if `tokens_max` is not set.
    fn allowance(&self, period: &str) -> Result<Option<TokenAllowance>, Failure> {
        let file = self.inbox.join(format!("tokens-{period}"));
        self.provider.tokens_max().map(|limit| TokenAllowance::open(file, limit)).transpose()
    }

    async fn serve(&self, duty: v1::Duty) -> Result<(), Failure> {
        let (Ok(kind), Ok(id)) = (duty.kind.parse::<DutyKind>(), duty.id.try_into().map(Digest)) else {
            return Err(failure("cannot read a duty").hint("install the version that the nodes run"));
        };
        let mission = MissionNumber(duty.mission);
        tracing::info!(mission = %mission.id(), %kind, %id, "began a duty");
        self.client.refresh_rosters().await?;
        // Check that this service may work, except for two duties. A cleanup is part of a stop, so it must always
        // work. `execute` makes the check later, because even an unapproved build may report a run as lost.
        if !matches!(kind, DutyKind::Clean | DutyKind::Execute) {
            self.client.check_may_work().await?;
        }
        let assignment = &Arc::new(self.client.assignment(mission, id).await?);
        let folder = self.provider.folder();
        self.provider.enter_retry_scope(assignment);
        let served: BoxFuture<'_, _> = match kind {
            DutyKind::Execute => Box::pin(self.execute(assignment)),
            DutyKind::Prepare => Box::pin(self.provider.prove_ready(assignment, |it| self.permit(assignment, it))),
            DutyKind::Clean => Box::pin(self.clean(assignment)),
            DutyKind::Check => Box::pin(assignment.request_checks(folder)),
            DutyKind::Review => Box::pin(self.review(assignment)),
            DutyKind::Land => Box::pin(assignment.land(folder)),
            DutyKind::Seal => Box::pin(self.seal(assignment)),
            DutyKind::Reveal => Box::pin(self.reveal(assignment)),
            DutyKind::Choose => Box::pin(self.choose(assignment)),
            DutyKind::Claim => Box::pin(assignment.claim()),
            DutyKind::Complete => Box::pin(assignment.complete()),
            DutyKind::TakeOver => Box::pin(assignment.report(RunAct::TakeOver(assignment.facts.state.agent.clone()))),
        };
        let Err(failure) = served.await else {
            return Ok(());
        };
        // Show the failure in the live log, unless the duty belongs to a panel.
        if !matches!(kind, DutyKind::Seal | DutyKind::Reveal | DutyKind::Choose) {
            self.provider.add_to_live_log(id, &format!("redlatch: {kind}: {}\n", failure.text));
        }
        if kind.gives_verdict() {
            // Do not report why a panel member has failed. The text quotes the program's output, which could reveal its
            // answer before the other members have sealed theirs.
            let reason = if kind == DutyKind::Seal { "the log of its service says why" } else { &failure.text };
            judge::report_no_verdict(assignment, reason).await;
        }
        Err(failure)
    }
}

impl JobHandler for AgentHandler {
    fn nodes(&self) -> BoxFuture<'_, Nodes> {
        Box::pin(current_nodes(&self.client))
    }

    fn announcement(&self) -> Option<v1::Announcement> {
        Some(self.provider.announcement())
    }

    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            // First report the cost of the previous program, in case its job was cancelled. The journal keeps only one
            // count of usage for each service, and the mission may close after this job's report.
            self.provider.settle_last_meter().await;
            let served = match job {
                Kind::Duty(duty) => self.serve(duty).await,
                Kind::Evidence(job) => self.serve_evidence(&job).await,
                Kind::Check(_) | Kind::Mission(_) => Err(failure("a worker or reviewer runs no checks")),
            };
            served.map(|()| true).map_err(|failure| failure.to_string())
        })
    }
}
