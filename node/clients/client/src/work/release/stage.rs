//! Finds out what a release needs next. `release new` acts on this stage, and `release show` prints it.
//!
//! The stage comes from one node's answers, without proofs. That is safe, because the journal checks every act that the
//! agent then sends.

use redlatch_base::exit::ExitCode;
use redlatch_journal::evidence::{MissingEvidence, ReleaseCandidate};
use redlatch_types::reach::Reach;
use redlatch_types::records::{CandidateManifest, MissionChange, ReleaseChannel};
use redlatch_types::{IntentDigest, MissionNumber, Refusal};

use super::candidates;
use super::order::builds;
use crate::authenticator::command_for_person;
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::intent::frozen::fetch_intent;
use crate::work::call::{current_report, outcome_view};
use crate::work::mission::facts::{LiveMissionState, fetch_events, fetch_state};
use crate::work::mission::hints::{join, position};
use crate::work::mission::history::last_decline;

const ROLLED_BACK: &str = "a stop has ordered a rollback, which persons make by the rollback plan";

/// The next act in a release.
pub(super) enum ReleaseStage {
    /// The agent must store its readiness record, after the mission's last event.
    Ready { event_number: u64 },
    /// Another party acts. The text says which.
    Waiting(String),
    /// The agent must propose the promotion to this channel.
    Promote { channel: ReleaseChannel, earlier: Option<FailedPromotion> },
    /// The promotion with this intent is under way. The text says how far it is.
    Promoting { intent: IntentDigest, text: String },
    /// The agent completes the mission.
    Complete,
    /// The candidate can never be promoted, for this reason.
    Failed(String),
    /// Persons must end a stop, or resolve an outcome.
    Blocked(Failure),
    /// The mission has ended.
    Ended,
}

/// A promotion that has ended without an effect.
pub(super) struct FailedPromotion {
    pub(super) intent: IntentDigest,
    pub(super) reason: String,
    /// Whether the promotion has only expired, or was voided by a change of the organism. It can then be proposed
    /// again.
    pub(super) is_outdated: bool,
}

impl ReleaseStage {
    pub(super) async fn fetch(
        client: &Client,
        mission: MissionNumber,
        manifest: &CandidateManifest,
    ) -> Result<ReleaseStage, Failure> {
        let Some(LiveMissionState { summary, state }) = fetch_state(client, mission).await? else {
            return Ok(ReleaseStage::Ended);
        };
        let rules = client.in_force().await?;
        let id = mission.id();
        if matches!(summary.stopped_by.parse(), Ok(Refusal::RedLatched | Refusal::Frozen))
            || Reach::of_release(&manifest.terms).meets(rules.stops.iter().flat_map(|it| &it.scopes))
        {
            return Ok(ReleaseStage::Blocked(stopped()));
        }
        // An ordered rollback always opens a branch of the mission, so the events are read only if there was a branch.
        if state.last_branch > 0 && is_rolled_back(client, mission).await? {
            return Ok(ReleaseStage::Failed(ROLLED_BACK.to_owned()));
        }
        let wait_for_person = |what: &str, verb: &str| {
            let command = command_for_person(client.genesis.kind, format!("redlatch mission {verb} {id}"));
            ReleaseStage::Waiting(format!("{what}: {command}"))
        };
        // Read the builds before the candidates. When the mission opens, its build turns into the candidate, so the
        // other order of reads could miss both.
        let is_built =
            manifest.terms.builders() == 0 || builds(client).await?.iter().any(|it| it.built() == Some(manifest));
        let candidate = candidates(client).await?.into_iter().find(|it| it.mission == mission);
        let step = state.path.last().filter(|it| it.branch.is_none());
        Ok(match (summary.next.as_str(), candidate, step) {
            (_, None, _) if !is_built => ReleaseStage::Failed(MissingEvidence::Build.to_string()),
            ("ready", ..) => match last_decline(&fetch_events(client, mission).await?) {
                Some(reason) => ReleaseStage::Failed(format!("declined by {reason}")),
                None => ReleaseStage::Ready { event_number: state.event_number },
            },
            ("confirm", ..) => wait_for_person("waiting for a person", "confirm"),
            ("judge", ..) => wait_for_person("the journal has called a founder", "answer"),
            ("complete", ..) => ReleaseStage::Complete,
            ("land", Some(candidate), Some(step)) => {
                let channel = if candidate.promoted.contains_key(&ReleaseChannel::Canary) {
                    ReleaseChannel::Stable
                } else {
                    ReleaseChannel::Canary
                };
                match (stage_from_results(&candidate), step.landing) {
                    (Some(stage), _) => stage,
                    (None, Some(intent)) => stage_from_promotion(client, &rules, channel, intent).await?,
                    (None, None) => ReleaseStage::Promote { channel, earlier: None },
                }
            }
            _ => ReleaseStage::Waiting(position(&summary, &state)),
        })
    }

    /// The stage, for people. `None` after the mission's end.
    pub(super) fn sentence(&self, manifest: &CandidateManifest) -> Option<String> {
        let repeat = format!("the agent repeats redlatch release new {}", manifest.version);
        Some(match self {
            ReleaseStage::Waiting(text) | ReleaseStage::Promoting { text, .. } => text.clone(),
            ReleaseStage::Ready { .. } | ReleaseStage::Complete => repeat,
            ReleaseStage::Promote { channel, earlier: None } => format!("{channel} is due: {repeat}"),
            ReleaseStage::Promote { earlier: Some(earlier), .. } => {
                format!("{}; to try again, {repeat}", earlier.reason)
            }
            ReleaseStage::Failed(reason) => format!("{reason}; to end the mission, {repeat}"),
            ReleaseStage::Blocked(failure) => {
                format!("{}: {}", failure.text, failure.hint.as_deref().unwrap_or(&repeat))
            }
            ReleaseStage::Ended => return None,
        })
    }
}

pub(super) fn stopped() -> Failure {
    Failure::of_refusal(Refusal::RedLatched, "a stop covers the release")
        .hint("redlatch red show names the cause; repeat the release after the reset")
}

/// Whether a stop has ordered the rollback of one of the mission's promotions. The release has then failed for good: an
/// effector cannot undo a promotion, so the channel keeps its head, and the journal refuses the same promotion again.
async fn is_rolled_back(client: &Client, mission: MissionNumber) -> Result<bool, Failure> {
    let events = fetch_events(client, mission).await?;
    Ok(events.iter().any(|event| matches!(event.change, MissionChange::ProofVoided(_))))
}

/// The stage while a required release test or the review is missing or has failed. `None` once they have all passed.
fn stage_from_results(candidate: &ReleaseCandidate) -> Option<ReleaseStage> {
    let terms = &candidate.manifest.terms;
    Some(match candidate.check_passed().err()? {
        MissingEvidence::TestNotRun(test) => ReleaseStage::Waiting(format!(
            "waiting for release gate {test} ({} of {}) on {}",
            candidate.tests.len() + 1,
            terms.required().count(),
            join(&terms.runners)
        )),
        MissingEvidence::ReviewNotRun => ReleaseStage::Waiting(format!(
            "waiting for the review by {}; to see failed tries: redlatch mission show {}",
            join(&terms.reviewers),
            candidate.mission.id()
        )),
        failed => ReleaseStage::Failed(failed.to_string()),
    })
}

/// The stage that follows from the state of the last proposed promotion.
async fn stage_from_promotion(
    client: &Client,
    rules: &InForce,
    channel: ReleaseChannel,
    intent: IntentDigest,
) -> Result<ReleaseStage, Failure> {
    let report = current_report(client, intent).await?;
    let call = outcome_view(&report);
    let reason = if call.is_open() || call.detail.starts_with(&call.state) {
        format!("promotion to {channel}: {}", call.detail)
    } else {
        format!("promotion to {channel}: {}: {}", call.state, call.detail)
    };
    let is_outdated = match call.state.as_str() {
        "voided" | "expired" => true,
        "refused" | "committed" => fetch_intent(client, intent).await?.autonomy_epoch < rules.epoch.autonomy_epoch,
        _ => false,
    };
    Ok(match call.state.as_str() {
        "declined" => ReleaseStage::Failed(reason),
        "outcome_unknown" => {
            ReleaseStage::Blocked(Failure { hint: report.next, ..Failure::new(ExitCode::Indeterminate, reason) })
        }
        "done" => ReleaseStage::Promoting { intent, text: "the promotion is done".to_owned() },
        _ if call.waits_for_persons() => {
            let command = command_for_person(client.genesis.kind, format!("redlatch approve {intent}"));
            ReleaseStage::Promoting { intent, text: format!("{channel} waits for persons: {command}") }
        }
        _ if call.is_open() && !is_outdated => ReleaseStage::Promoting { intent, text: reason },
        _ => ReleaseStage::Promote { channel, earlier: Some(FailedPromotion { intent, reason, is_outdated }) },
    })
}
