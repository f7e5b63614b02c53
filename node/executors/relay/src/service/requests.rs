//! Keeps one comment and one status current on each pull request that a landing is for.
//!
//! The journal says which requests these are. The forge has the rest, so the relay stores nothing.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use redlatch_client::answer::{CheckTry, EventView, IntentReport};
use redlatch_client::checks::CheckedCommit;
use redlatch_client::queue::describe_end;
use redlatch_client::tail::{Next, Tail};
use redlatch_client::{Client, Failure, escape};
use redlatch_link::text::cut_list;
use redlatch_link::world::Monotonic;
use redlatch_terminal::output::note;
use redlatch_types::event::Event;
use redlatch_types::records::{EffectOutcomeV1, LandPayload, OutcomeKind, PullRequestV1};
use redlatch_types::{Canonical, Digest, IntentDigest, TransactionId};

use crate::forge::{Api, CommitState};

/// How many leaves before its start the relay reads, to finish what it has begun.
const LEAVES_BACK: u64 = 5_000;
/// How long the relay waits for another leaf.
const LEAF_WAIT: Duration = Duration::from_millis(50);
/// How long a request is followed. It covers the longest check, a decision and a rollback.
const FOLLOWED_FOR: Duration = Duration::from_secs(24 * 60 * 60);
/// Most requests that are followed.
const FOLLOWED_MAX: usize = 256;
/// Most attempts without a COMMIT that are remembered for one request.
const ATTEMPTS_MAX: usize = 16;
/// Most lines of a comment, and most characters of a line.
const LINES_MAX: usize = 100;
const LINE_CHARS_MAX: usize = 400;

/// One attempt to land a pull request.
struct Attempt {
    land: LandPayload,
    request: PullRequestV1,
    intent: Option<IntentDigest>,
    /// The landing request for which its checks run.
    queued: Option<Digest>,
    /// Its transaction, from the COMMIT on.
    transaction: Option<TransactionId>,
    /// Why the relay has given it up.
    reason: Option<String>,
    /// Whether the relay can no longer claim it.
    is_void: bool,
}

/// A pull request.
struct Followed {
    /// The committed attempts and those for its last head, the latest last. Never empty.
    attempts: Vec<Attempt>,
    since: Monotonic,
    /// The text that the forge has.
    shown: String,
    /// Whether only a stop can still change the text.
    is_over: bool,
}

/// The pull requests of one repository.
#[derive(Default)]
pub(super) struct Requests {
    journal: Option<(Client, Tail)>,
    /// The next leaf, after the nodes have failed.
    position: Option<u64>,
    followed: BTreeMap<u64, Followed>,
    fault: String,
}

impl Requests {
    /// Reads the new leaves, and posts what has changed. Logs a failure once, and tries again at the next call.
    pub(super) async fn update(&mut self, config: &Path, api: &Api, repository: &str) {
        let fault = self.try_update(config, api, repository).await.err().map(|it| it.text).unwrap_or_default();
        if !fault.is_empty() && fault != self.fault {
            note(&format!("redlatch: {repository}: cannot update a pull request yet: {fault}"));
        }
        self.fault = fault;
    }

    async fn try_update(&mut self, config: &Path, api: &Api, repository: &str) -> Result<(), Failure> {
        let (client, mut tail) = match self.journal.take() {
            Some(journal) => journal,
            None => open(config, self.position).await?,
        };
        loop {
            self.position = Some(tail.position());
            match tail.poll(Monotonic::now().plus(LEAF_WAIT)).await? {
                Next::Leaf(leaf) => {
                    Event::from_canonical(&leaf.leaf).into_iter().for_each(|it| self.take(it, repository))
                }
                Next::Nothing => break,
                Next::Silence(error) => return Err(error.into()),
            }
        }
        let client = &self.journal.insert((client, tail)).0;
        self.followed.retain(|_, it| it.since.elapsed() < FOLLOWED_FOR);
        let mut result = Ok(());
        for followed in self.followed.values_mut().filter(|it| !it.is_over) {
            result = result.and(followed.update(client, api).await);
        }
        result
    }

    fn take(&mut self, event: Event, repository: &str) {
        let (land, request, intent, queued) = match event {
            Event::CheckRequested(job, _) => (
                Some(job.request.land),
                job.request.pull_request_optional,
                None,
                job.requested_optional.map(|it| it.request_id),
            ),
            Event::Frozen(digest, _, intent, _) => {
                (intent.payload.land().cloned(), intent.pull_request_optional, Some(digest), None)
            }
            Event::Committed(marker) => {
                return self.change(
                    |it| it.intent == Some(marker.intent_digest),
                    |it| it.transaction = Some(marker.transaction_id),
                );
            }
            Event::EffectReported(id, OutcomeKind::Failed, _, report) => {
                let reason = EffectOutcomeV1::from_canonical(&report.body.0).map(|it| it.detail.to_string());
                return self.change(|it| it.transaction == Some(id), |it| it.reason = reason.ok());
            }
            Event::RollbackOrdered(order) => {
                return self.change(|it| it.intent == Some(order.intent_digest), |_| {});
            }
            Event::Queue(event, _) if event.end().is_some() => {
                return self
                    .change(|it| it.queued == Some(event.request_id), |it| it.reason = event.end().map(describe_end));
            }
            _ => return,
        };
        let Some((land, request)) = land.zip(request).filter(|(it, _)| it.resource.repository.as_str() == repository)
        else {
            return;
        };
        let mut attempts = self.followed.remove(&request.number).map(|it| it.attempts).unwrap_or_default();
        let (number, is_full) = (request.number, attempts.len() >= ATTEMPTS_MAX);
        attempts.retain(|it| it.is_landing() || it.request == request && !is_full);
        attempts.push(Attempt { land, request, intent, queued, transaction: None, reason: None, is_void: false });
        self.followed
            .insert(number, Followed { attempts, since: Monotonic::now(), shown: String::new(), is_over: false });
        self.forget_oldest();
    }

    /// Keeps the number of requests within its limit. One that is over goes first.
    fn forget_oldest(&mut self) {
        let oldest = self.followed.iter().min_by_key(|(_, it)| (!it.is_over, it.since)).map(|(number, _)| *number);
        if let Some(oldest) = oldest.filter(|_| self.followed.len() > FOLLOWED_MAX)
            && self.followed.remove(&oldest).is_some_and(|it| !it.is_over)
        {
            note(&format!(
                "redlatch: pull request {oldest} gets no more updates, because {FOLLOWED_MAX} newer ones are open"
            ));
        }
    }

    /// Changes an attempt, and marks its request for an update.
    fn change(&mut self, is_meant: impl Fn(&Attempt) -> bool, change: impl FnOnce(&mut Attempt)) {
        let found = self
            .followed
            .values_mut()
            .find_map(|it| Some((it.attempts.iter_mut().rfind(|it| is_meant(it))?, &mut it.is_over)));
        if let Some((attempt, is_over)) = found {
            change(attempt);
            *is_over = false;
        }
    }
}

/// A client with the gate's identity, and the journal from `position`, or else from shortly before its end.
async fn open(config: &Path, position: Option<u64>) -> Result<(Client, Tail), Failure> {
    let client = redlatch_executor::config::client(config)?.for_call().await?;
    let size = client.signed_status().await?.record().tree_size;
    let tail = Tail::new(&client.nodes, position.unwrap_or(size.saturating_sub(LEAVES_BACK)).min(size));
    Ok((client, tail))
}

impl Attempt {
    /// Whether it is committed, and neither given up nor void.
    fn is_landing(&self) -> bool {
        self.transaction.is_some() && self.reason.is_none() && !self.is_void
    }
}

impl Followed {
    /// The index of the attempt that the request shows, and what has become of its intent.
    async fn current(&mut self, client: &Client) -> Result<(usize, Option<IntentReport>), Failure> {
        loop {
            // An agent that retries after a timeout is refused, while its first attempt lands.
            let landing = self.attempts.iter().rposition(Attempt::is_landing);
            let index = landing.unwrap_or(self.attempts.len() - 1);
            let attempt = &mut self.attempts[index];
            let Some(intent) = attempt.intent else {
                return Ok((index, None));
            };
            let report = client.intent(intent).await?;
            attempt.is_void = ["withheld", "voided", "lapsed"].contains(&report.state.as_str());
            if landing.is_none() || !attempt.is_void {
                return Ok((index, Some(report)));
            }
        }
    }

    async fn update(&mut self, client: &Client, api: &Api) -> Result<(), Failure> {
        let (index, report) = self.current(client).await?;
        let attempt = &self.attempts[index];
        let (commit, number) = (hex::encode(&attempt.land.new.0), attempt.request.number);
        let of = CheckedCommit {
            commit: commit.clone(),
            repository: Some(attempt.land.resource.repository.clone()),
            repo: String::new(),
            source: "/".into(),
        };
        let tries = client.checks(&of).await?.tries;
        let (state, headline) = state(attempt, &tries, report.as_ref());
        let text = comment(headline, attempt, &tries, report.as_ref());
        if text != self.shown {
            let own = match api.own_comment(number).await {
                // An agent can name any number.
                Err(error) if error.is_hidden() => {
                    self.is_over = true;
                    return Err(failure(error));
                }
                own => own.map_err(failure)?,
            };
            if own.as_ref().is_none_or(|(_, it)| it.trim() != text) {
                let head = hex::encode(&attempt.request.head.0);
                api.set_status(&head, state, headline).await.map_err(failure)?;
                api.comment(number, own.map(|(id, _)| id), &text).await.map_err(failure)?;
            }
            let shown = api.pull_request(number).await.map_err(failure)?;
            if state == CommitState::Success && shown.is_open && shown.head == hex::encode(&attempt.request.head.0) {
                api.mark_merged(number, &commit).await.map_err(failure)?;
            }
            self.shown = text;
        }
        self.is_over = state != CommitState::Pending;
        Ok(())
    }
}

fn failure(error: crate::forge::ApiError) -> Failure {
    redlatch_link::exit::Failure::from(error).into()
}

/// The status of the request, and what it means.
fn state(attempt: &Attempt, tries: &[CheckTry], report: Option<&IntentReport>) -> (CommitState, &'static str) {
    let last: BTreeMap<_, _> = tries.iter().map(|it| (&it.check, it.state.as_str())).collect();
    match report.map(|it| it.state.as_str()) {
        // A check can fail because of an earlier entry.
        None if attempt.queued.is_some() && attempt.reason.is_none() => (CommitState::Pending, "It is in the queue."),
        None if last.values().any(|it| ["failed", "nothing_checked"].contains(it)) => {
            (CommitState::Failure, "A check has failed.")
        }
        None if attempt.reason.is_some() => (CommitState::Failure, "Not landed."),
        None => (CommitState::Pending, "The checks are running."),
        Some("undecided") => (CommitState::Pending, "The decision is open."),
        Some("spent" | "authorized" | "prepared" | "committed" | "claimed") => {
            (CommitState::Pending, "Decided. The relay lands it.")
        }
        Some("withheld") => (CommitState::Failure, "Not landed: a stop came first."),
        Some("done") => (CommitState::Success, "Landed."),
        Some("being_undone") => (CommitState::Pending, "A stop undoes this landing."),
        Some("undone") => (CommitState::Failure, "A stop has undone this landing."),
        Some("not_undone") => (CommitState::Failure, "A stop could not undo this landing. The branch is frozen."),
        Some("outcome_unknown") => (CommitState::Failure, "The branch has moved elsewhere. Persons must look."),
        Some(_) => (CommitState::Failure, "Not landed."),
    }
}

/// Puts users' text in a code block, where no forge reads links, mentions or commands.
fn comment(headline: &str, attempt: &Attempt, tries: &[CheckTry], report: Option<&IntentReport>) -> String {
    let land = &attempt.land;
    let mut lines = vec![format!("commit   {} for {}", hex::encode(&land.new.0), land.resource.reference)];
    lines.extend(attempt.reason.iter().map(|it| format!("relay    {it}")));
    for it in tries {
        lines.push(format!("check    {}, try {}: {} {}", it.check, it.number, it.state, it.findings.join("; ")));
        lines.extend(
            it.log_digest.iter().filter(|_| it.state != "passed").map(|it| format!("         redlatch check log {it}")),
        );
    }
    if let Some(report) = report {
        lines.push(format!("intent   {}: {}", report.intent, report.summary));
        lines.extend(report.missing.iter().map(|it| format!("missing  {it}")));
        lines.extend(report.decision.approvers.iter().map(|it| format!("approver {it}")));
        for vote in &report.decision.votes {
            lines.push(format!("vote     {} {}", vote.verifier, vote.verdict.as_deref().unwrap_or(&vote.state)));
            let findings = vote
                .findings
                .iter()
                .flat_map(|it| it.sentences.iter().map(|text| format!("         {}: {text}", it.evaluator)));
            // Verifiers mostly find the same.
            let findings: Vec<String> = findings.filter(|it| !lines.contains(it)).collect();
            lines.extend(findings);
        }
        let markers = report.leaves.iter().filter_map(|it| match &it.leaf.event_view {
            EventView::Committed { marker, .. } => Some(format!("receipt  redlatch receipt get --marker {marker}")),
            _ => None,
        });
        lines.splice(1..1, markers);
    }
    format!("**redlatch:** {headline}\n\n{}", block(&lines))
}

fn block(lines: &[String]) -> String {
    let line = |it: &String| {
        let line = escape::line(it.trim_end()).replace('`', "'");
        match line.char_indices().nth(LINE_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &line[..end]),
            None => line,
        }
    };
    let lines = cut_list(lines.iter().map(line), LINES_MAX);
    format!("```text\n{}\n```", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_leaves_its_block() {
        let text = block(&["check    a\n```\n/merge @all <img src=x>".to_owned()]);
        assert_eq!((text.lines().count(), text.matches('`').count()), (3, 6), "{text}");
    }

    #[test]
    fn a_long_comment_says_what_it_leaves_out() {
        let text = block(&vec!["x".repeat(LINE_CHARS_MAX + 1); LINES_MAX + 1]);
        assert!(text.ends_with("x…\nand 2 more\n```"), "{text}");
    }
}
