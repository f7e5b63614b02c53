//! Does the agent's part of a release after the build: stores the readiness record, proposes each promotion, and ends
//! the mission. `release new` stays in this loop until the candidate is in the requested channel.
//!
//! The loop fetches the `ReleaseStage`, and either acts or waits. Every act follows from the journal's state, so an
//! outage only delays it.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::event::Acceptance;
use redlatch_types::records::{ActionPayload, CandidateManifest, Mode, ReleaseChannel, ResourceRef, SwapPayload, Text};
use redlatch_types::{Bytes, IntentDigest, MissionNumber, Refusal};

use super::stage::{FailedPromotion, ReleaseStage};
use super::{NewRelease, candidates, record};
use crate::checks::{CheckedCommit, log_end};
use crate::client::request::RequestIdentity;
use crate::client::{Client, TIME_LIMIT_MAX};
use crate::failure::{Failure, refused, unexpected_answer};
use crate::govern::propose::ProposalOptions;
use crate::intent;
use crate::progress::Reporter;
use crate::work::mission::RequestedAct;

/// The shortest and the longest pause between two polls. The pause grows while nothing changes.
const POLL_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];

struct ReleaseDriver<'a> {
    mission: MissionNumber,
    manifest: CandidateManifest,
    request: &'a NewRelease,
    /// The last promotion that this call has proposed, or has seen open. If that promotion fails, the call fails too,
    /// and only a repeated call proposes the promotion again.
    watched: Option<IntentDigest>,
}

/// `Waiting` has the text that tells the user what the release waits for.
enum DriverProgress {
    Acted,
    Waiting(String),
    Done,
}

/// Returns once the candidate has been promoted to the requested channel.
pub(super) async fn drive(client: &Client, mission: MissionNumber, request: &NewRelease) -> Result<(), Failure> {
    let manifest = client.release_manifest(mission).await?;
    let mut driver = ReleaseDriver { mission, manifest, request, watched: None };
    let until = Monotonic::now().plus(request.wait.min(TIME_LIMIT_MAX));
    let mut shown = String::new();
    let mut pause = POLL_INTERVALS[0];
    loop {
        let client = &client.for_call().await?;
        let progress = match ReleaseStage::fetch(client, mission, &driver.manifest).await {
            Ok(ReleaseStage::Blocked(failure)) => return Err(failure),
            Ok(stage) => driver.advance(client, stage).await,
            Err(failure) => Err(failure),
        };
        let text = match progress {
            Ok(DriverProgress::Done) => return Ok(()),
            Ok(DriverProgress::Acted) => continue,
            Ok(DriverProgress::Waiting(text)) => text,
            Err(failure) if is_temporary(&failure) => failure.text,
            Err(failure) => return Err(failure),
        };
        if Monotonic::now() >= until {
            let failure = Failure::new(ExitCode::Unavailable, format!("the release is still open: {text}"));
            return Err(failure.hint("repeat this command to continue it"));
        }
        if shown != text {
            client.reporter().notice(text.clone());
            shown = text;
            pause = POLL_INTERVALS[0];
        }
        world::sleep(pause).await;
        pause = (pause * 5 / 4).min(POLL_INTERVALS[1]);
    }
}

pub(super) fn is_temporary(failure: &Failure) -> bool {
    matches!(failure.code, ExitCode::Unavailable | ExitCode::Indeterminate)
        || matches!(failure.refusal, Some(Refusal::StaleHead | Refusal::TooEarly | Refusal::SentinelRequired))
}

/// A client that reports no progress. It would otherwise print event ids, which a repeated `release new` does not need.
fn silent(client: &Client) -> Client {
    client.with_reporter(Reporter::default())
}

/// Ends the mission of a failed candidate, which frees the slot. Returns a sentence about that.
pub(super) async fn give_up(client: &Client, mission: MissionNumber, reason: &str) -> Result<String, Failure> {
    let act = RequestedAct::GiveUp(Text::lossy(reason).to_string());
    let id = mission.id();
    match silent(client).act_on_mission(mission, &act, None).await {
        Ok(changed) if changed.result == "failed" => Ok(format!("{id} has ended: {reason}")),
        Err(failure) if failure.refusal != Some(Refusal::MissionBlocked) => Err(failure),
        _ => Ok(format!(
            "{id} has failed, and keeps the slot until a founder agrees (redlatch mission next {id}): {reason}"
        )),
    }
}

impl ReleaseDriver<'_> {
    async fn advance(&mut self, client: &Client, stage: ReleaseStage) -> Result<DriverProgress, Failure> {
        let mission = self.mission;
        let to = self.request.to;
        // If only canary is requested, stop once the candidate is there, although the mission stays open.
        if to == ReleaseChannel::Canary
            && candidates(client)
                .await?
                .iter()
                .any(|candidate| candidate.mission == mission && candidate.promoted.contains_key(&to))
        {
            return Ok(DriverProgress::Done);
        }
        match stage {
            ReleaseStage::Waiting(text) => return Ok(DriverProgress::Waiting(text)),
            ReleaseStage::Promoting { intent, text } => {
                self.watched = Some(intent);
                return Ok(DriverProgress::Waiting(text));
            }
            ReleaseStage::Ready { event_number } => silent(client).ready_release(mission, event_number).await?,
            ReleaseStage::Promote { channel, earlier } => {
                if let Some(earlier) = earlier {
                    self.clear_earlier_promotion(client, earlier).await?;
                }
                self.watched = Some(self.promote(client, channel).await?);
            }
            ReleaseStage::Complete => {
                silent(client).act_on_mission(mission, &RequestedAct::Complete(Vec::new()), None).await?;
            }
            ReleaseStage::Failed(reason) => {
                let text =
                    give_up(client, mission, &reason).await? + &self.failed_log(client).await.unwrap_or_default();
                return Err(Failure::new(ExitCode::Refused, text)
                    .hint("remove the cause; a repeat of this command builds a new candidate"));
            }
            ReleaseStage::Blocked(failure) => return Err(failure),
            ReleaseStage::Ended => {
                let record::FetchedRecord { record, state } =
                    record::fetch(client, mission, self.manifest.clone()).await?;
                if record.candidate.promoted.contains_key(&to) {
                    return Ok(DriverProgress::Done);
                }
                let text = format!("{} has ended as {state}, and the candidate is not in {to}", mission.id());
                return Err(Failure::new(ExitCode::Refused, text));
            }
        }
        Ok(DriverProgress::Acted)
    }

    /// Handles an earlier promotion that has ended without an effect. Returns `Ok` if a new promotion may be proposed,
    /// because the earlier one was only outdated, or had ended before this call saw it. Otherwise fails with its
    /// reason.
    async fn clear_earlier_promotion(&self, client: &Client, earlier: FailedPromotion) -> Result<(), Failure> {
        let FailedPromotion { intent, reason, is_outdated } = earlier;
        // Withdraw the intent, because a refused intent would otherwise stay open until it expires. For any other ended
        // intent the journal refuses the withdrawal, so the result is ignored.
        silent(client).withdraw(intent, &reason, None).await.ignore("the journal refuses it for a committed intent");
        if is_outdated || self.watched != Some(intent) {
            client.reporter().notice(format!("proposing again after this {reason}"));
            return Ok(());
        }
        let ended = silent(client).await_call(intent, Duration::ZERO).await.err();
        let output = ended.and_then(|it| it.answer?.output).unwrap_or_default();
        Err(Failure::new(ExitCode::Refused, reason + &log_end(output.as_bytes())).hint(self.repeat_or_end()))
    }

    fn repeat_or_end(&self) -> String {
        format!(
            "remove the cause and repeat this command, or end the release: redlatch mission give-up {} --reason TEXT",
            self.mission.id()
        )
    }

    async fn promote(&self, client: &Client, channel: ReleaseChannel) -> Result<IntentDigest, Failure> {
        let (signer, rules) = client.signer().await?;
        let resource = self.manifest.terms.resource(channel);
        let id = ResourceRef::External(resource.clone()).id();
        let old = client.ask(async |time_left| client.nodes.resource(id, time_left).await).await?.head;
        let payload = ActionPayload::ReleasePromote(SwapPayload {
            resource,
            old: Bytes(old.unwrap_or_default()),
            new: self.manifest.head(),
        });
        let now = client.signed_status().await?.record().state_time;
        let mut proposal = intent::proposal(&signer, &rules, payload, None, now)?;
        proposal.mission_id = Some(self.mission.id());
        // Name the grant only if it is still usable. A used-up or expired grant would keep persons from deciding.
        let grant = rules.grant(&signer.subject.subject_id, &proposal.payload, now);
        proposal.applicable_grant_id = grant.filter(|it| rules.allows_more(it, now)).map(|it| it.id());
        // Only in the mode FULL_AUTONOMY can a grant take the place of persons for a promotion.
        let is_autonomous = proposal.applicable_grant_id.is_some() && rules.epoch.active_mode == Mode::FullAutonomy;
        client.measure_for(&proposal.payload, !is_autonomous).await?;
        let submitted =
            intent::submit(client, &signer, proposal, &RequestIdentity::unrepeatable(), ProposalOptions::default().ttl)
                .await?;
        match submitted.accepted() {
            Ok(Acceptance::Frozen(intent)) => Ok(intent),
            Ok(other) => Err(unexpected_answer(&other)),
            Err(refusal) => Err(refused(refusal).hint(self.repeat_or_end())),
        }
    }

    /// The last lines of the failed release test's log, if they can be read.
    async fn failed_log(&self, client: &Client) -> Option<String> {
        let tests = client.release(Some(self.mission)).await.ok()?.gates;
        let digest = tests.into_iter().find(|it| it.state == "failed")?.log_digest?.parse().ok()?;
        let commit = CheckedCommit {
            commit: self.request.commit.clone(),
            repository: Some(self.manifest.terms.branch.repository.clone()),
            repo: String::new(),
            source: self.request.source.clone(),
        };
        Some(log_end(client.check_log(&commit, Some(digest)).await.ok()?.log.as_bytes()))
    }
}
