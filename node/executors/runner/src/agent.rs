//! The roles *worker* and *reviewer*: the duties of an agent whose program runs in the sandbox.
//!
//! - `execute` makes the commit of a run, and shows afterwards that nothing of the run remains.
//! - `advice` asks the brain where a task begins, and `notes` what others know about its files.
//! - `judge` reviews a commit, and answers in a panel.
//! - `evidence` judges a release, and seals verdicts on landings that persons decide.
//! - `prompt` is what a program reads, and `reply` what it writes.
//! - `provider` starts the program, and `permit` says what it may reach and spend.
//!
//! Only the inbox must survive a restart. It has a file for each acknowledged run and for each sealed answer. The
//! file of a run is empty and stays, because a recovered journal can ask about that run again. With `tokens_max`,
//! the inbox also has the count of tokens for each mission, and for each day's sealed verdicts.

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
use redlatch_types::records::{AccessV1, DutyKind, RunActV1};
use redlatch_types::{Digest, MissionNumber};

use permit::Permit;
pub use provider::{Provider, ProviderSetup};

use crate::proxy::Allowance;
use crate::pull::Worker;
use crate::worker::current_nodes;

/// A worker or reviewer.
pub struct Agent {
    client: Client,
    provider: Arc<Provider>,
    inbox: PathBuf,
}

fn failure(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Error, text)
}

impl Agent {
    /// An agent with its inbox in the folder `data`.
    pub fn new(client: Client, provider: Arc<Provider>, data: &Path) -> Result<Agent, FileError> {
        let inbox = data.join("inbox");
        std::fs::create_dir_all(&inbox).map_err(FileError::io("create", &inbox))?;
        redlatch_base::file::sync_folder(&inbox)?;
        Ok(Agent { client, provider, inbox })
    }

    fn entry(&self, assignment: &Assignment) -> PathBuf {
        self.inbox.join(assignment.id.to_string())
    }

    /// The permit for a mission's program. Each question to a founder about the limits starts a new count of tokens.
    fn permit(&self, assignment: &Arc<Assignment>, access: &AccessV1) -> Result<Permit, Failure> {
        let period = format!("{}-{}", assignment.facts.number.id(), assignment.budget_question_head());
        self.provider.permit(assignment, access, self.allowance(&period)?)
    }

    /// `None` without a limit in tokens.
    fn allowance(&self, period: &str) -> Result<Option<Allowance>, Failure> {
        let file = self.inbox.join(format!("tokens-{period}"));
        self.provider.tokens_max().map(|limit| Allowance::open(file, limit)).transpose()
    }

    async fn serve(&self, duty: v1::Duty) -> Result<(), Failure> {
        let (Ok(kind), Ok(id)) = (duty.kind.parse::<DutyKind>(), duty.id.try_into().map(Digest)) else {
            return Err(failure("cannot read a duty").hint("install the version that the nodes run"));
        };
        let mission = MissionNumber(duty.mission);
        tracing::info!(mission = %mission.id(), %kind, %id, "began a duty");
        self.client.refresh_rosters().await?;
        // A cleanup is part of a stop. `execute` checks the build later, because any build may end a lost run.
        if !matches!(kind, DutyKind::Clean | DutyKind::Execute) {
            self.client.check_service_build().await?;
        }
        let assignment = &Arc::new(self.client.assignment(mission, id).await?);
        let folder = self.provider.folder();
        self.provider.enter_round(assignment);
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
            DutyKind::TakeOver => Box::pin(assignment.report(RunActV1::TakeOver(assignment.facts.state.agent.clone()))),
        };
        let Err(failure) = served.await else {
            return Ok(());
        };
        if !matches!(kind, DutyKind::Seal | DutyKind::Reveal | DutyKind::Choose) {
            self.provider.show(id, &format!("redlatch: {kind}: {}\n", failure.text));
        }
        if kind.gives_verdict() {
            // The output of a member could show its answer before the others have sealed theirs.
            let reason = if kind == DutyKind::Seal { "the log of its service says why" } else { &failure.text };
            judge::report_no_verdict(assignment, reason).await;
        }
        Err(failure)
    }
}

impl Worker for Agent {
    fn nodes(&self) -> BoxFuture<'_, Nodes> {
        Box::pin(current_nodes(&self.client))
    }

    fn announcement(&self) -> Option<v1::Announcement> {
        Some(self.provider.announcement())
    }

    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            // The journal keeps one count for each service, and a mission can close after the next report.
            self.provider.settle_last().await;
            let served = match job {
                Kind::Duty(duty) => self.serve(duty).await,
                Kind::Evidence(job) => self.serve_evidence(&job).await,
                Kind::Check(_) | Kind::Mission(_) => Err(failure("a worker or reviewer runs no checks")),
            };
            served.map(|()| true).map_err(|failure| failure.to_string())
        })
    }
}
