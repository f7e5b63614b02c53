//! The forge's part in the steps of a landing request: its objections, its approvals, and the pull request of a mission.
//!
//! The landing queue calls `before` ahead of each step of a request. The result can be a command that replaces the
//! step, for example to end the request.

use std::sync::Arc;

use futures::future::LocalBoxFuture;
use redlatch_client::queue::{QueueStep, QueuedRequest};
use redlatch_client::queue_driver::{GatedRepository, PullRequests};
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::output::note;
use redlatch_types::MissionId;
use redlatch_types::records::{Constitution, ForgeObservation, GitRef, QueueAct, Text};

use super::dialect::PullRequest;
use super::objections::{LandingFacts, Objection, RequiredApprovals};
use super::{ApiError, ForgeApi, ForgeKind};

/// The prefix of the branch from which the relay opens a mission's pull request.
const MISSION_BRANCHES: &str = "redlatch-mission/";

/// The pull requests of one repository, for the landing queue.
pub(super) struct QueuedPulls {
    pub(super) api: Arc<ForgeApi>,
    pub(super) gated: GatedRepository,
}

impl ForgeApi {
    /// The first objection to an entry of the queue.
    pub(crate) async fn objection_to(
        &self,
        entry: &QueuedRequest,
        required: &RequiredApprovals,
    ) -> Result<Option<Objection>, ApiError> {
        let land = &entry.request.land;
        let pull_request = entry.pull_request();
        let requested = entry.requested();
        self.objection(&LandingFacts {
            land,
            pull_request: pull_request.as_ref(),
            requested: Some(&requested),
            required,
        })
        .await
    }
}

impl PullRequests for QueuedPulls {
    fn before<'a>(
        &'a self,
        entry: &'a QueuedRequest,
        step: &'a QueueStep,
        rules: &'a Constitution,
    ) -> LocalBoxFuture<'a, Result<Option<QueueAct>, Failure>> {
        Box::pin(async move {
            let author = entry.request.mission_id.as_ref().map(|_| &entry.agent);
            let required =
                &RequiredApprovals::of(&rules.forge_rules_of(&entry.request.land.resource.repository), author);
            match step {
                QueueStep::Forge(_) => self.admit(entry, rules, required).await,
                QueueStep::RequestCheck(_) | QueueStep::Freeze(_) if self.breaks_linear_history(entry).await? => {
                    Ok(Some(Objection::NotLinear.ending_act(entry.id)))
                }
                // Ask for objections before the first build and before the freeze, but not before each rebuild.
                QueueStep::Build { .. } | QueueStep::BuildChild { .. } if entry.built.is_some() => Ok(None),
                QueueStep::Build { .. } | QueueStep::BuildChild { .. } | QueueStep::Freeze(_) => {
                    Ok(self.api.objection_to(entry, required).await?.map(|it| it.ending_act(entry.id)))
                }
                _ => Ok(None),
            }
        })
    }
}

impl QueuedPulls {
    /// Whether the built commit has merge commits although the branch demands a linear history. That can happen because
    /// an agent that signs its own request may choose any landing method.
    async fn breaks_linear_history(&self, entry: &QueuedRequest) -> Result<bool, Failure> {
        let Some(land) =
            entry.landing().filter(|land| self.api.config.kind == ForgeKind::Github && !land.old.0.is_empty())
        else {
            return Ok(false);
        };
        Ok(self.gated.brings_merge(&land)? && self.api.is_linear(land.resource.reference.as_str()).await?)
    }

    /// Decides whether an entry is ready on the forge, so that it can take its turn in the queue. For a mission, this
    /// first opens the pull request. Returns the act that reports the progress or ends the request. Returns `None`
    /// while the entry waits for approvals, or for the forge to show its head.
    async fn admit(
        &self,
        entry: &QueuedRequest,
        rules: &Constitution,
        required: &RequiredApprovals,
    ) -> Result<Option<QueueAct>, Failure> {
        let report = |opened, is_ready| QueueAct::Forge {
            request_id: entry.id,
            observation: ForgeObservation { opened, is_ready },
        };
        if let Some(mission) = entry.request.mission_id.as_ref().filter(|_| entry.pull_request().is_none())
            && let Some(opened) = self.open_mission_pull(entry, mission, rules).await?
        {
            // The forge needs a moment to notice a push.
            let has_head = opened.head == hex::encode(&entry.request.land.new.0);
            return Ok(has_head.then(|| report(Some(opened.number), false)));
        }
        Ok(match self.api.objection_to(entry, required).await? {
            None => Some(report(entry.on_forge.opened, true)),
            Some(Objection::TooFewApprovals { .. }) => None,
            Some(objection) => Some(objection.ending_act(entry.id)),
        })
    }

    /// Pushes a mission's commit to the mission's branch, and opens a pull request unless one is open. All attempts
    /// share that pull request, so that a review of the first attempt still holds.
    /// `None` if the repository allows no such pull request.
    async fn open_mission_pull(
        &self,
        entry: &QueuedRequest,
        mission: &MissionId,
        rules: &Constitution,
    ) -> Result<Option<PullRequest>, Failure> {
        let land = &entry.request.land;
        let base = entry.request.land.resource.reference.as_str();
        let name = format!("{MISSION_BRANCHES}{mission}");
        let branch = GitRef { reference: Text::lossy(&format!("refs/heads/{name}")), ..land.resource.clone() };
        if rules.protects(&branch) {
            return Ok(None);
        }
        let opened = async {
            self.gated.set_unprotected_branch(branch.reference.as_str(), &land.new)?;
            Ok::<_, Failure>(match self.api.pull_request_from(&name, base).await? {
                Some(open) => open,
                None => {
                    self.api.open_pull_request(&name, base, &format!("Mission {mission}, by {}", entry.agent)).await?
                }
            })
        };
        match opened.await {
            // Go on without a pull request only if the forge has refused, and none exists. Another relay may have
            // opened it first. Then the error is returned, and the next attempt finds the pull request.
            Err(failure)
                if failure.code != ExitCode::Unavailable
                    && self.api.pull_request_from(&name, base).await?.is_none() =>
            {
                note(&format!("redlatch: mission {mission} gets no pull request: {}", failure.text));
                Ok(None)
            }
            opened => opened.map(Some),
        }
    }
}
