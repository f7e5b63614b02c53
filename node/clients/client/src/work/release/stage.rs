//! Finds out what a release needs next. `release new` acts on this stage, and `release show` prints it.
//!
//! The stage comes from one node's answers, without proofs. That is safe, because the journal checks every act that the
//! agent then sends.

use redlatch_base::exit::ExitCode;
use redlatch_journal::evidence::{ReleaseCandidate, MissingEvidence};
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
use crate::work::call::{called, current_report};
use crate::work::mission::facts::{fetch_events, fetch_state};
use crate::work::mission::hints::{join, position};
use crate::work::mission::history::last_no;

const ROLLED_BACK: &str = "a stop has ordered a rollback, which persons make by the rollback plan";

/// The next act in a release.
pub(super) enum Stage {
    /// The agent must store its readiness record. The number is that of the mission's last event.
    Ready(u64),
    /// Another party acts. The text says which.
    Waiting(String),
    /// The agent must propose the promotion to this channel. The second part is the previous try, if there was one.
    Promote(ReleaseChannel, Option<Unpromoted>),
    /// The promotion with this intent is under way. The text says how far it is.
    Promoting(IntentDigest, String),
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
pub(super) struct Unpromoted {
    pub(super) intent: IntentDigest,
    pub(super) reason: String,
    /// Whether the promotion has only expired, or was voided by a change of the organism. It can then be proposed
    /// again.
    pub(super) is_outdated: bool,
}

impl Stage {
    pub(super) async fn fetch(
        client: &Client,
        mission: MissionNumber,
        manifest: &CandidateManifest,
    ) -> Result<Stage, Failure> {
        let Some((summary, state)) = fetch_state(client, mission).await? else {
            return Ok(Stage::Ended);
        };
        let rules = client.in_force().await?;
        let id = mission.id();
        if matches!(summary.stopped_by.parse(), Ok(Refusal::RedLatched | Refusal::Frozen))
            || Reach::of_release(&manifest.terms).meets(rules.grounds.iter().flat_map(|it| &it.scopes))
        {
            return Ok(Stage::Blocked(stopped()));
        }
        // An ordered rollback always opens a branch of the mission, so the events are read only if there was a branch.
        if state.last_branch > 0 && is_rolled_back(client, mission).await? {
            return Ok(Stage::Failed(ROLLED_BACK.to_owned()));
        }
        let person = |what: &str, verb: &str| {
            let command = command_for_person(client.genesis.kind, format!("redlatch mission {verb} {id}"));
            Stage::Waiting(format!("{what}: {command}"))
        };
        // Read the builds before the candidates. When the mission opens, its build turns into the candidate, so the
        // other order of reads could miss both.
        let is_built =
            manifest.terms.builders() == 0 || builds(client).await?.iter().any(|it| it.built() == Some(manifest));
        let candidate = candidates(client).await?.into_iter().find(|it| it.mission == mission);
        let step = state.path.last().filter(|it| it.branch.is_none());
        Ok(match (summary.next.as_str(), candidate, step) {
            (_, None, _) if !is_built => Stage::Failed(MissingEvidence::Build.to_string()),
            ("ready", ..) => match last_no(&fetch_events(client, mission).await?) {
                Some(reason) => Stage::Failed(format!("declined by {reason}")),
                None => Stage::Ready(state.event_number),
            },
            ("confirm", ..) => person("waiting for a person", "confirm"),
            ("judge", ..) => person("the journal has called a founder", "answer"),
            ("complete", ..) => Stage::Complete,
            ("land", Some(candidate), Some(step)) => {
                let channel = if candidate.promoted.contains_key(&ReleaseChannel::Canary) {
                    ReleaseChannel::Stable
                } else {
                    ReleaseChannel::Canary
                };
                match (of_results(&candidate), step.landing) {
                    (Some(stage), _) => stage,
                    (None, Some(intent)) => of_promotion(client, &rules, channel, intent).await?,
                    (None, None) => Stage::Promote(channel, None),
                }
            }
            _ => Stage::Waiting(position(&summary, &state)),
        })
    }

    /// The stage, for people. `None` after the mission's end.
    pub(super) fn sentence(&self, manifest: &CandidateManifest) -> Option<String> {
        let repeat = format!("the agent repeats redlatch release new {}", manifest.version);
        Some(match self {
            Stage::Waiting(text) | Stage::Promoting(_, text) => text.clone(),
            Stage::Ready(_) | Stage::Complete => repeat,
            Stage::Promote(channel, None) => format!("{channel} is due: {repeat}"),
            Stage::Promote(_, Some(it)) => format!("{}; to try again, {repeat}", it.reason),
            Stage::Failed(reason) => format!("{reason}; to end the mission, {repeat}"),
            Stage::Blocked(it) => format!("{}: {}", it.text, it.hint.as_deref().unwrap_or(&repeat)),
            Stage::Ended => return None,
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
    Ok(events.iter().any(|it| matches!(it.change, MissionChange::ProofVoided(_))))
}

/// The stage while a required release gate or the review is missing or has failed. `None` once they have all passed.
fn of_results(candidate: &ReleaseCandidate) -> Option<Stage> {
    let terms = &candidate.manifest.terms;
    Some(match candidate.check_passed().err()? {
        MissingEvidence::TestNotRun(gate) => Stage::Waiting(format!(
            "waiting for release gate {gate} ({} of {}) on {}",
            candidate.tests.len() + 1,
            terms.required().count(),
            join(&terms.runners)
        )),
        MissingEvidence::ReviewNotRun => Stage::Waiting(format!(
            "waiting for the review by {}; to see failed tries: redlatch mission show {}",
            join(&terms.reviewers),
            candidate.mission.id()
        )),
        failed => Stage::Failed(failed.to_string()),
    })
}

/// The stage that follows from the state of the last proposed promotion.
async fn of_promotion(
    client: &Client,
    rules: &InForce,
    channel: ReleaseChannel,
    intent: IntentDigest,
) -> Result<Stage, Failure> {
    let report = current_report(client, intent).await?;
    let call = called(&report);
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
        "declined" => Stage::Failed(reason),
        "outcome_unknown" => {
            Stage::Blocked(Failure { hint: report.next, ..Failure::new(ExitCode::Indeterminate, reason) })
        }
        "done" => Stage::Promoting(intent, "the promotion is done".to_owned()),
        _ if call.waits_for_persons() => {
            let command = command_for_person(client.genesis.kind, format!("redlatch approve {intent}"));
            Stage::Promoting(intent, format!("{channel} waits for persons: {command}"))
        }
        _ if call.is_open() && !is_outdated => Stage::Promoting(intent, reason),
        _ => Stage::Promote(channel, Some(Unpromoted { intent, reason, is_outdated })),
    })
}
