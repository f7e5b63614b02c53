//! The parts of `land` that only apply to a repository on a forge, such as GitHub.
//!
//! `candidate` finds or builds the commit that lands a pull request. `outcome` waits for the relay after COMMIT,
//! because on a forge the relay moves the branch, and the client does not push it.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{EffectOutcome, OutcomeKind, PullRequestLink, Text};
use redlatch_types::{Bytes, Canonical, Refusal, TransactionId};

use super::plan::LandingPlan;
use super::rebase;
use crate::client::Client;
use crate::clone::GatedRemote;
use crate::failure::{Failure, refused};
use crate::git::{Git, GitError, ObjectId};
use crate::in_force::InForce;
use crate::intent::watch::IntentWatch;
use crate::node_status;
use crate::progress::{Progress, Reporter, Step};
use crate::{escape, push};

/// Pause between two polls for the outcome.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Pause between two checks for a stop.
const STOP_INTERVAL: Duration = Duration::from_secs(1);
/// Pause between two polls for problems that the relay has reported to the nodes.
const TROUBLE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct PullRequestCandidate {
    pub(super) link: PullRequestLink,
    pub(super) commit: ObjectId,
}

/// Returns the commit that lands a pull request: its head if the branch can be fast-forwarded to it, and otherwise a
/// new merge commit on the branch. Merging the same two commits again gives the same merge commit.
///
/// # Errors
/// [`Failure`] if the forge has no such request, or if it conflicts with the branch.
pub(super) fn candidate(
    git: &Git,
    remote: &GatedRemote,
    in_force: &InForce,
    number: u64,
    branch: &Text,
    reporter: &Reporter,
) -> Result<PullRequestCandidate, Failure> {
    if !in_force.relayed.contains(remote.name.as_str()) {
        let text = format!("--pr: {} has no relay, so it has no pull requests", remote.name);
        return Err(Failure::usage(text).hint("leave out --pr, or connect the forge: redlatch gate connect --help"));
    }
    let address = remote.address.as_str();
    let format = git.format()?;
    let fetch_tip = |reference: &str| {
        let tip = push::remote_tip(git, address, reference, format)?;
        if let Some(tip) = &tip {
            rebase::fetch(git, address, reference, tip, format)?;
        }
        Ok::<_, Failure>(tip)
    };
    // GitHub and Gitea have `refs/pull`, and GitLab has `refs/merge-requests`. A forge turns the number in the title
    // into a link only if the number follows that forge's own sign: `#` or `!`.
    let (head, title) = match fetch_tip(&format!("refs/pull/{number}/head"))? {
        Some(head) => (Some(head), format!("Merge pull request #{number}")),
        None => (fetch_tip(&format!("refs/merge-requests/{number}/head"))?, format!("Merge request !{number}")),
    };
    let head = head.ok_or_else(|| Failure::usage(format!("--pr: the forge has no pull request {number}")))?;
    let link = PullRequestLink { number, head: Bytes(head.bytes().to_vec()) };
    let base =
        fetch_tip(branch.as_str())?.ok_or_else(|| Failure::usage(format!("the forge has no branch {branch}")))?;
    rebase::deepen(git, &base, &head, reporter)?;
    if git.is_ancestor(&head, &base)? {
        let text = format!("refused: {}: pull request {number} is merged already", Refusal::UnlandableCandidate.code());
        return Err(Failure::of_refusal(Refusal::UnlandableCandidate, text)
            .hint("to land a change again that a stop has undone, revert the revert in a new request"));
    }
    if git.is_ancestor(&base, &head)? {
        return Ok(PullRequestCandidate { link, commit: head });
    }
    Ok(PullRequestCandidate { link, commit: merge(git, &title, branch, &base, &head)? })
}

/// Merges the head of a pull request into the tip of its branch.
fn merge(git: &Git, title: &str, branch: &Text, base: &ObjectId, head: &ObjectId) -> Result<ObjectId, Failure> {
    let format = git.format()?;

    let folder = tempfile::tempdir().map_err(GitError::Start)?;
    let onto = base.to_string();
    let from = head.to_string();
    let mut scratch = rebase::scratch_repository(git, folder.path(), base, head, format)?;
    for role in ["AUTHOR", "COMMITTER"] {
        for (field, value) in [("NAME", "redlatch"), ("EMAIL", "redlatch@localhost")] {
            scratch = scratch.with(format!("GIT_{role}_{field}"), value);
        }
    }
    scratch.run(&["checkout", "-q", "--detach", &onto])?;
    let hint = format!("merge {branch} into the pull request, resolve the conflicts, and run this command again");
    scratch
        .run(&["merge", "-q", "--no-ff", "-m", title, &from])
        .map_err(|error| rebase::conflict(&scratch, error, branch.as_str(), hint))?;
    Ok(scratch.resolve("HEAD", format)?)
}

/// Waits until the relay has moved the ref. Returns the journal position of the leaf with the outcome, and the outcome.
///
/// # Errors
/// [`Failure`] with the relay's reason if it has given up, or if a stop came first.
pub(super) async fn outcome(
    client: &Client,
    watch: &IntentWatch<'_>,
    plan: &LandingPlan<'_>,
    transaction: TransactionId,
    wait: Duration,
) -> Result<(u64, OutcomeKind), Failure> {
    let started = Monotonic::now();
    let intent = watch.intent();
    let mut trouble_checked_at = started;
    let mut stop_checked_at = started;
    let mut shown_lines = BTreeSet::new();
    while started.elapsed() < wait {
        client.restart_deadline();
        if stop_checked_at.elapsed() > STOP_INTERVAL {
            watch.check_claimable().await?;
            stop_checked_at = Monotonic::now();
        }
        if trouble_checked_at.elapsed() > TROUBLE_INTERVAL {
            trouble_checked_at = Monotonic::now();
            let status = node_status::of_nodes(client).await;
            let drifts = status.map(|it| it.drifts).unwrap_or_default();
            let repository_drifts =
                drifts.iter().filter(|drift| drift.repository == plan.land.resource.repository.as_str());
            let waiting = "waiting for the relay, which goes on without this command";
            if shown_lines.insert(waiting.to_owned()) {
                client.reporter().detail(waiting);
            }
            for line in repository_drifts.map(|drift| format!("the relay reports: {}", escape::line(&drift.text))) {
                if shown_lines.insert(line.clone()) {
                    client.reporter().notice(line);
                }
            }
        }
        let at = At::IndexKey(IndexKey::Effect(transaction).to_bytes());
        let leaf = client.ask(async |within| client.nodes.leaf(at, within).await).await.ok();
        match leaf.and_then(|(position, bytes)| Some((position, Event::from_canonical(&bytes).ok()?))) {
            Some((_, Event::EffectWithheld { .. })) => return Err(refused(Refusal::RedLatched)),
            Some((_, Event::EffectReported { outcome: OutcomeKind::Failed, envelope: report, .. })) => {
                let detail = EffectOutcome::from_canonical(&report.body.0).map(|it| it.detail).unwrap_or_default();
                let text = format!(
                    "refused: the relay has not moved {}: {}",
                    plan.land.resource.reference,
                    escape::line(detail.as_str())
                );
                return Err(
                    Failure::new(ExitCode::Refused, text).hint("remove that cause, and run redlatch land again")
                );
            }
            Some((position, Event::EffectReported { outcome, .. } | Event::EffectResolved { outcome, .. })) => {
                client.report(Progress::Step { position, step: Step::EffectReported(outcome) });
                return Ok((position, outcome));
            }
            _ => world::sleep(POLL_INTERVAL).await,
        }
    }
    watch.check_claimable().await?;
    let text = format!("indeterminate: intent {intent} is committed, and the relay has not reported an outcome yet");
    Err(Failure::new(ExitCode::Indeterminate, text).hint(format!(
        "the relay goes on without this command: see redlatch intent show {intent}, and redlatch status"
    )))
}
