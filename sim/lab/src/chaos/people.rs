//! Plays the operator and the persons of a chaos run. They reset stops, lead missions, approve calls and promotions,
//! and save backups.
//!
//! Faults make commands fail all the time, so most work here is retried until it succeeds.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::SavedJournal;
use redlatch_client::approve::Approve;
use redlatch_client::in_force::InForce;
use redlatch_client::mission::{self, RequestedAct};
use redlatch_client::propose::grants::{GrantRestoration, Justification};
use redlatch_client::propose::{ProposalOptions, ProposedChange, propose_action};
use redlatch_client::request::RequestContent;
use redlatch_client::{Client, Failure, Reporter};
use redlatch_terminal::CommonOptions;
use redlatch_types::event::Event;
use redlatch_types::records::{ActionPayload, MissionChange, MissionDecision, NodeSeat, RosterPayload};
use redlatch_types::{IntentDigest, MissionNumber, Refusal};
use tokio::process::Command;

use super::agent::LandingAgent;
use super::effects;
use super::hosts::FOLDER;
use super::record::{AcknowledgedPosition, RunRecord, RunRecorder, SeenLeaf};
use super::system::{self, failed};

/// How long the organism may take to recover from a fault or a stop. Retries end after this time.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(90);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const APPROVAL_TIMEOUT: Duration = Duration::from_secs(10);
const PROPOSAL_OPTIONS: ProposalOptions = ProposalOptions { ttl: 60, event_id: None, is_for_future: false };

pub(super) struct People {
    pub(super) operator: Client,
    /// Decides changes of the organism.
    approver: Client,
    /// A second person, who confirms and judges the missions of `mission_agent`. That work runs beside the
    /// approver's. Two concurrent tasks cannot share one passkey, because its authenticator counts its signatures.
    deputy: Client,
    mission_agent: Client,
    /// The agent that releases.
    releaser: Client,
    /// The brief of every mission. A proposal that must refer to some file, whatever its content, uses this file too.
    brief: PathBuf,
}

impl People {
    pub(super) fn new(mission_agent: &str, mission_branch: &str) -> Result<People, Failure> {
        let common = CommonOptions::of_folder(Path::new(FOLDER));
        let client = |name| Ok::<_, Failure>(common.client(name)?.with_reporter(Reporter::default()));
        let brief = Path::new(FOLDER).join("brief.toml");
        let text = format!("goal = 'One more commit has landed'\n[[steps]]\nland = '{mission_branch}'\n");
        file::replace_file(&brief, text.as_bytes(), Access::Public)?;
        Ok(People {
            operator: client("operator")?,
            approver: client("approver")?,
            deputy: client("deputy")?,
            mission_agent: client(mission_agent)?,
            releaser: client(effects::AGENT)?,
            brief,
        })
    }

    /// Resets every stop, promotes a node that has rejoined, and restores the grants.
    pub(super) async fn unblock_landings(&self, recorder: &RunRecorder) -> Result<(), Failure> {
        retry(async || {
            while let Some(intent) = self.propose_repair(recorder).await? {
                let position = self.approve(intent, recorder).await?;
                // Wait until the observer has seen a leaf after the approval, before deciding on the next repair.
                recorder.until(APPROVAL_TIMEOUT, |record| (record.size() > position + 1).then_some(())).await;
            }
            Ok(())
        })
        .await
    }

    /// Approves an intent, and records the answer. Returns the position of the approval in the journal.
    async fn approve(&self, intent: IntentDigest, recorder: &RunRecorder) -> Result<u64, Failure> {
        let request = Approve { intent, wait: APPROVAL_TIMEOUT, event_id: None };
        let approved = self.approver.approve(&request, |_: &_, _: &_| Ok(true));
        let position = approved.await?.position.0;
        let at = recorder.now();
        recorder.write(|record| record.approvals.push(AcknowledgedPosition { at, position }));
        Ok(position)
    }

    /// Confirms each release, and approves each call and promotion, that appears in the journal from this call on.
    /// Returns if no new leaf arrives for `REPAIR_TIMEOUT`. The caller must not run `unblock_landings` meanwhile,
    /// because both use the approver's passkey.
    pub(super) async fn approve_effects(&self, recorder: &RunRecorder) {
        let mut releases = Vec::new();
        for position in recorder.read(RunRecord::size).. {
            let leaf = recorder.until(REPAIR_TIMEOUT, |it| it.leaves.get(&position).cloned());
            let Some(SeenLeaf { event, .. }) = leaf.await else { return };
            if let Event::Mission { record: event } = &event
                && let MissionChange::Drafted(scope) = &event.change
                && scope.first_agent.as_str() == effects::AGENT
            {
                releases.push(event.mission);
            }
            let decide = async || match &event {
                Event::Frozen { digest, intent, .. } if intent.caller_subject_id.as_str() == effects::AGENT => {
                    self.approve(*digest, recorder).await.map(drop)
                }
                Event::Mission { record }
                    if releases.contains(&record.mission) && matches!(record.change, MissionChange::Readied { .. }) =>
                {
                    answer(&self.approver, record.mission, MissionDecision::Confirm).await
                }
                _ => Ok(()),
            };
            // Limit the retries, and ignore a failure: a RED may have stopped this action for good.
            world::timeout(APPROVAL_TIMEOUT, retry(decide)).await.ignore("a RED may have stopped this action for good");
        }
    }

    /// Gives up a release that a RED has interrupted. Otherwise the release would keep the slot, and no other mission
    /// could work.
    pub(super) async fn end_release(&self) -> Result<(), Failure> {
        let give_up = RequestedAct::GiveUp("a drill of redlatch chaos".to_owned());
        retry(async || {
            let live = self.releaser.missions().await?.missions;
            for release in live.iter().filter(|it| it.agent == effects::AGENT) {
                let number = mission::parse_number(&release.mission).map_err(failed)?;
                match self.releaser.act_on_mission(number, &give_up, None).await {
                    Ok(it) if it.result == "failed" => {}
                    Err(failure) if failure.refusal != Some(Refusal::MissionBlocked) => return Err(failure),
                    // A rollback has added a branch (an extra step) that blocks the mission, so a founder must agree.
                    _ => answer(&self.approver, number, MissionDecision::Approve).await?,
                }
            }
            Ok(())
        })
        .await
    }

    /// Waits until every process answers, and every node is a voter that has caught up.
    pub(super) async fn await_all_hosts(&self, recorder: &RunRecorder) -> Result<(), Failure> {
        let size = recorder.read(RunRecord::size);
        retry(async || {
            let status = self.operator.status().await?;
            let nodes = status.nodes.iter().filter(|node| node.tree_size.0 < size || node.standing != "voter");
            let verifiers = status.verifiers.iter().filter(|it| !it.note.is_empty());
            let parties = status.parties.iter().filter(|it| it.as_pinned.is_none());
            let mut missing: Vec<&str> = nodes.map(|it| it.name.as_str()).collect();
            missing.extend(verifiers.map(|it| it.name.as_str()));
            missing.extend(parties.map(|it| it.name.as_str()));
            if missing.is_empty() {
                Ok(())
            } else {
                Err(failed(format!("{} did not come back", missing.join(" and "))))
            }
        })
        .await
    }

    /// Proposes the next change that lets agents land again, and returns its intent. `None` if no change is
    /// needed. Fails if it is too early to tell, so that the caller retries.
    async fn propose_repair(&self, recorder: &RunRecorder) -> Result<Option<IntentDigest>, Failure> {
        let operator = &self.operator.for_call().await?;
        let SeenStops { epoch, open_stops } = recorder.read(seen_stops);
        let in_force = operator.in_force().await?;
        if open_stops > 0 {
            return Err(failed("a stop is not complete"));
        }
        if in_force.epoch.autonomy_epoch.0 < epoch {
            operator.nodes.prefer_next_node();
            return Err(failed("a node is behind"));
        }
        // A learner that is not in the middle of joining is a node that has rejoined, and needs its vote back.
        let learner =
            in_force.roster.nodes.iter().find(|node| node.seat == NodeSeat::Learner && node.joining.is_none());
        let has_lowered_grant = in_force.grants.iter().any(|(it, _)| it.restorable_tier.is_some());
        let proposed = if !in_force.stops.is_empty() {
            let cause = "a drill of redlatch chaos".to_owned();
            let stops = Vec::new();
            operator.propose(&ProposedChange::Reset { cause, stops }, PROPOSAL_OPTIONS).await?
        } else if let Some(node) = learner {
            let payload = ActionPayload::RosterChange(Box::new(RosterPayload::Promote(node.node_id)));
            let content = RequestContent::of("node promote").text("node", &node.name);
            propose_action(operator, content, async |_: &InForce| Ok((payload, None)), PROPOSAL_OPTIONS).await?
        } else if has_lowered_grant {
            operator.propose(&self.restoration(), PROPOSAL_OPTIONS).await?
        } else {
            return Ok(None);
        };
        Ok(Some(proposed.answer.intent))
    }

    fn restoration(&self) -> ProposedChange {
        let justification =
            Justification { dataset: Some(self.brief.clone()), rollback_plan: Some(self.brief.clone()) };
        ProposedChange::RestoreGrants(GrantRestoration { grants: Vec::new(), tier: None, justification })
    }

    /// Advances the open mission of `mission_agent` until its next step is a landing, and then makes one attempt at
    /// that landing. Proposes a new mission whenever that agent has none open.
    pub(super) async fn work_on_missions(&self, agent: &LandingAgent, recorder: &RunRecorder) -> Result<(), Failure> {
        loop {
            let mut live_missions = self.mission_agent.missions().await?.missions.into_iter();
            let Some(live) = live_missions.find(|it| it.agent != effects::AGENT) else {
                let file = self.brief.clone();
                let renew = None;
                let event_id = None;
                self.mission_agent.propose_mission(&mission::NewMission { file, renew, event_id }).await?;
                continue;
            };
            let number = mission::parse_number(&live.mission).map_err(failed)?;
            match live.next.as_str() {
                "land" => {
                    agent.attempt(recorder, &["--mission", &live.mission, "--step", "1"]).await;
                    return Ok(());
                }
                "confirm" => answer(&self.deputy, number, MissionDecision::Confirm).await?,
                "judge" => answer(&self.deputy, number, MissionDecision::Approve).await?,
                "complete" => {
                    self.mission_agent.act_on_mission(number, &RequestedAct::Complete(Vec::new()), None).await?;
                    recorder.write(|record| record.missions += 1);
                }
                // A fault has interrupted the mission's proposal. Cancel the draft, and propose a new mission.
                "ready" => drop(self.mission_agent.act_on_mission(number, &RequestedAct::CancelDraft, None).await?),
                _ => return Ok(()),
            }
        }
    }

    /// Adds the new leaves to the backup, and replays the whole backup to check it. A separate process does that,
    /// because in this process the replay would hold up the rounds.
    pub(super) async fn save_backup(&self, recorder: &RunRecorder) -> Result<(), Failure> {
        let mut save = Command::new(system::sibling("redlatch")?);
        save.args(["--dir", FOLDER, "-o", "json", "snapshot", "save"]);
        let saved = system::succeed(save.arg(Path::new(FOLDER).join("journal"))).await?;
        let saved: SavedJournal = serde_json::from_str(&saved).map_err(|it| failed(it.to_string()))?;
        let at = recorder.now();
        let position = saved.leaves.0.saturating_sub(1);
        recorder.write(|record| record.backups.push(AcknowledgedPosition { at, position }));
        Ok(())
    }
}

async fn answer(person: &Client, mission: MissionNumber, decision: MissionDecision) -> Result<(), Failure> {
    let answer = mission::PersonAnswer { mission, decision, reason: String::new() };
    person.answer_mission(&answer, |_| Ok(true)).await.map(drop)
}

struct SeenStops {
    /// The last autonomy epoch that was seen.
    epoch: u64,
    /// The number of latches whose end the sentinel has not acknowledged.
    open_stops: i64,
}

fn seen_stops(record: &RunRecord) -> SeenStops {
    let mut seen = SeenStops { epoch: 0, open_stops: 0 };
    for leaf in record.leaves.values() {
        match &leaf.event {
            Event::EpochPublished { record: published } => seen.epoch = published.autonomy_epoch.0,
            Event::RedLatched { .. } => seen.open_stops += 1,
            Event::OutboxAcknowledged { .. } => seen.open_stops -= 1,
            _ => {}
        }
    }
    seen
}

/// Repeats work until it succeeds. Fails with its last failure after the time limit.
pub(super) async fn retry(work: impl AsyncFn() -> Result<(), Failure>) -> Result<(), Failure> {
    let begun = Monotonic::now();
    loop {
        match work().await {
            Err(_) if begun.elapsed() < REPAIR_TIMEOUT => world::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}
