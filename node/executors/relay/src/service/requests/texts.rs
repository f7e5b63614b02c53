//! The texts that the relay writes on a pull request: its comment, its commit status, and its replies to orders.
//!
//! Text that comes from users always goes into a code block, where no forge interprets links, mentions or commands.

use std::collections::BTreeMap;

use redlatch_base::text::cut_list;
use redlatch_client::answer::{CheckTry, EventView, IntentReport, QueueEntry};
use redlatch_client::escape;
use redlatch_client::queue::describe_end;
use redlatch_types::records::{Constitution, PullRequestRules, RequestEnd};
use redlatch_types::time::rfc3339;

use super::attempts::PullAttempt;
use crate::forge::CommitState;
use crate::forge::{ForgeOrder, PullRequest, UnclearReason};

/// Most lines of a comment, and most characters of a line.
const LINES_MAX: usize = 100;
const LINE_CHARS_MAX: usize = 400;

/// The texts of the landing hint: for a draft, if comments can order a landing, and if only the command line can.
pub(super) const HINT_TEXTS: [&str; 3] = [
    "A draft does not land. Mark it as ready.",
    "Comment /land to land it.",
    "Land it with redlatch land --pr. The comment /land needs feature level 10, and redlatch propose forge.",
];
const STOPPED: &str = "Not landed: a stop came first. Ask again after persons have ended the stop.";
const CHECK_FAILED: &str = "A check has failed. Push a repair, and ask again.";
const NOT_LANDED: &str = "Not landed. Remove the cause, and ask again.";

pub(super) fn hint_text(pull: &PullRequest, rules: &PullRequestRules) -> &'static str {
    let [of_draft, by_comment, by_command] = HINT_TEXTS;
    if pull.is_draft {
        of_draft
    } else if rules.others.is_some() || !rules.accounts.is_empty() {
        by_comment
    } else {
        by_command
    }
}

/// Why an order has neither made nor ended a landing request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum OrderDenial {
    MayNotWrite,
    UnmappedApp,
    NoSubject,
    Unclear(UnclearReason),
    /// An unclear order while a request is open.
    UnclearInQueue,
    /// The order may have meant an earlier head than this current one.
    UnsureHead(String),
    /// A stop may have come since the order.
    Outdated,
    Stopped,
    /// This base branch is not protected.
    Unprotected(String),
    NoMethod,
    Replaced,
    AlreadyQueued,
    NothingToCancel,
    TooLateToCancel,
    Refused(String),
}

impl OrderDenial {
    /// Whether this reply goes to an account that may not give orders.
    pub(super) fn is_for_stranger(&self) -> bool {
        matches!(self, OrderDenial::MayNotWrite | OrderDenial::UnmappedApp)
    }

    fn headline(&self) -> &'static str {
        match self {
            OrderDenial::MayNotWrite => "Only an account that may write can ask for a landing, or cancel one.",
            OrderDenial::UnmappedApp => {
                "The orders of an App count only after persons have mapped its account. An operator proposes that:"
            }
            OrderDenial::NoSubject => {
                "This account is not linked to an agent of redlatch yet. An operator can propose the link:"
            }
            OrderDenial::Unclear(UnclearReason::Words) => {
                "Write only `/land`, `/land COMMIT` or `/land cancel` in the first line."
            }
            OrderDenial::Unclear(UnclearReason::Edited) => {
                "An edited comment does not count. On GitLab, an emoji reaction is an edit too. Write a new comment."
            }
            OrderDenial::Unclear(UnclearReason::InReview) => {
                "`/land` does not count in a review. Write it as a comment of its own."
            }
            OrderDenial::Unclear(UnclearReason::OtherBase) => "The base branch has changed since you asked. Ask again.",
            OrderDenial::UnclearInQueue => {
                "That command is unclear, so the request stays in the queue. To withdraw it, comment `/land cancel`."
            }
            OrderDenial::UnsureHead(_) => {
                "It is not certain that you mean the present head. Look at it, and then comment:"
            }
            OrderDenial::Outdated => "A stop or a change of the rules has come since you asked. Ask again.",
            OrderDenial::Stopped => STOPPED,
            OrderDenial::Unprotected(_) => {
                "redlatch does not protect the base branch. Merge this with the forge's button."
            }
            OrderDenial::NoMethod => {
                "The repository's settings and the branch's rules allow no method for this pull request. If it has \
                 merge commits, rebase it. Otherwise allow a method in both."
            }
            OrderDenial::Replaced => "A later comment or label has replaced this one.",
            OrderDenial::AlreadyQueued => "It is in the queue already.",
            OrderDenial::NothingToCancel => "No request for this pull request is in the queue now.",
            OrderDenial::TooLateToCancel => "The request was not cancelled. If it still waits, cancel it again.",
            OrderDenial::Refused(_) => NOT_LANDED,
        }
    }

    pub(super) fn comment(&self, ForgeOrder { account, at, .. }: &ForgeOrder) -> String {
        let line = match self {
            OrderDenial::UnmappedApp | OrderDenial::NoSubject => {
                Some(format!("redlatch propose forge --account {}=SUBJECT", account.id))
            }
            OrderDenial::UnsureHead(head) => Some(format!("/land {head}")),
            OrderDenial::Unprotected(text) | OrderDenial::Refused(text) => Some(text.clone()),
            _ => None,
        };
        let asked = format!("asked by {} at {}", account.name, rfc3339(*at));
        let blocks = Vec::from_iter(line.into_iter().chain([asked]).map(|it| code_block(&[it])));
        format!("**redlatch:** {}\n\n{}", self.headline(), blocks.join("\n"))
    }
}

/// The state and the text of a commit status.
#[derive(Clone, Copy)]
pub(super) struct StatusLine {
    pub(super) state: CommitState,
    pub(super) text: &'static str,
}

pub(super) fn success(text: &'static str) -> StatusLine {
    StatusLine { state: CommitState::Success, text }
}

fn pending(text: &'static str) -> StatusLine {
    StatusLine { state: CommitState::Pending, text }
}

fn failure(text: &'static str) -> StatusLine {
    StatusLine { state: CommitState::Failure, text }
}

/// Where a request is in the queue of its branch.
#[derive(Clone, Copy)]
pub(super) struct QueuePosition<'a> {
    /// Counted from 1.
    pub(super) number: usize,
    pub(super) entry: &'a QueueEntry,
}

/// All that is known about an attempt.
pub(super) struct AttemptView<'a> {
    pub(super) attempt: &'a PullAttempt,
    pub(super) report: Option<IntentReport>,
    /// `None` if the attempt is not in the queue.
    pub(super) position: Option<QueuePosition<'a>>,
    /// Each run of a check on the attempt's commit.
    pub(super) tries: Vec<CheckTry>,
    pub(super) rules: &'a Constitution,
}

impl AttemptView<'_> {
    /// The state of the attempt's intent. Empty if there is no intent yet.
    pub(super) fn intent_state(&self) -> &str {
        self.report.as_ref().map_or("", |it| &it.state)
    }

    pub(super) fn has_landed(&self) -> bool {
        ["done", "being_undone", "undone", "not_undone"].contains(&self.intent_state())
    }

    /// Whether all checks of a landing outside the queue have passed, so that the agent must now submit the intent.
    pub(super) fn lacks_only_intent(&self) -> bool {
        self.attempt.queued.is_none() && self.report.is_none() && self.tries.iter().all(|it| it.state == "passed")
    }

    pub(super) fn status(&self) -> StatusLine {
        match self.intent_state() {
            "done" => success("Landed."),
            "being_undone" => pending("A stop is undoing this landing."),
            "undone" => failure("A stop has undone this landing."),
            "not_undone" => failure("A stop could not undo this landing. The branch is stopped until persons decide."),
            "outcome_unknown" => {
                failure("The branch is at an unexpected commit. A person must find out whether this has landed.")
            }
            _ if self.attempt.queued.is_some() => self.status_in_queue(),
            "" if self.failed_try().is_some() => failure(CHECK_FAILED),
            "" => pending("The checks are running."),
            "undecided" => pending("It waits for a decision."),
            "authorized" | "prepared" | "committed" | "claimed" => pending("Approved. The relay is landing it."),
            "withheld" => failure(STOPPED),
            _ => failure(NOT_LANDED),
        }
    }

    fn status_in_queue(&self) -> StatusLine {
        match (self.attempt.end.as_ref().map(|it| it.cause), self.position.map(|it| it.entry.state.as_str())) {
            (None, Some("persons")) => pending("Persons must decide, in the console."),
            (None, Some("forge")) => pending("It lands when it has enough approving reviews."),
            (None | Some(RequestEnd::Landed), _) => {
                pending("It is in the queue. To withdraw it, comment /land cancel.")
            }
            (Some(RequestEnd::CheckFailed), _) => failure(CHECK_FAILED),
            (Some(RequestEnd::Conflict), _) => failure("It conflicts with its base. Resolve that, and ask again."),
            (Some(RequestEnd::Stopped), _) => failure(STOPPED),
            (Some(RequestEnd::Withdrawn), _) => failure("The landing is withdrawn. Ask again when it is ready."),
            (Some(_), _) => failure(NOT_LANDED),
        }
    }

    /// The last try of a check that has failed in that try, if there is such a check.
    fn failed_try(&self) -> Option<&CheckTry> {
        let last: BTreeMap<_, _> = self.tries.iter().map(|run| (&run.check, run)).collect();
        last.into_values().find(|run| ["failed", "nothing_checked"].contains(&run.state.as_str()))
    }

    /// The digest of the log of the check that has ended the attempt.
    pub(super) fn failed_log(&self) -> Option<&str> {
        if self.status().text != CHECK_FAILED {
            return None;
        }
        self.failed_try()?.log_digest.as_deref()
    }

    /// The URL of the attempt's page in the console. It uses the console's address that persons have added last.
    pub(super) fn link(&self) -> Option<String> {
        let later = self.rules.relying_parties.iter().flat_map(|it| &it.origins);
        let origin = self.rules.webauthn_origins.iter().chain(later).next_back()?;
        match &self.report {
            Some(report) => Some(format!("{origin}/intents/{}", report.intent)),
            None => self.attempt.end.is_none().then(|| format!("{origin}/queue")),
        }
    }

    /// The text of the comment. `log` is the end of a failed check's log, or empty.
    pub(super) fn comment(&self, log: &str) -> String {
        let PullAttempt { land, queued, end, reason, .. } = self.attempt;
        let commit = hex::encode(&land.new.0);
        let mut lines = vec![format!("commit   {commit} for {}", land.resource.reference)];
        lines.extend(queued.iter().flat_map(|it| &it.asker).map(|it| format!("asked by {it}")));
        if !self.has_landed()
            && let Some(QueuePosition { number, entry }) = self.position
        {
            lines.push(format!("queue    number {number}, {}", entry.summary));
        }
        let cause = reason.clone().or(end.as_ref().filter(|it| it.cause != RequestEnd::Landed).map(describe_end));
        lines.extend(cause.iter().flat_map(|it| it.lines()).map(|it| format!("cause    {}", it.trim())));
        for run in &self.tries {
            lines.push(format!(
                "check    {}, try {}: {} {}",
                run.check,
                run.number,
                run.state,
                run.findings.join("; ")
            ));
            if run.state != "passed"
                && cause.is_none()
                && let Some(digest) = &run.log_digest
            {
                lines.push(format!("         redlatch check log {digest}"));
            }
        }
        lines.extend(log.lines().filter(|it| !it.is_empty()).map(str::to_owned));
        lines.extend(self.report.iter().flat_map(intent_lines));
        // Put the landed commit's id outside the code block, so that the forge turns it into a link.
        let landed = if self.has_landed() { format!(" Commit: {commit}") } else { String::new() };
        let link = self.link().map_or(String::new(), |url| {
            let start = if url.starts_with("http://localhost") { ", while `redlatch console` runs" } else { "" };
            format!("\n\n[Open in the console]({url}){start}")
        });
        let headline = self.status().text;
        format!("**redlatch:** {headline}{landed}\n\n{}{link}", code_block(&lines))
    }
}

/// The comment's lines about the intent: its receipt, what it still lacks, its approvers and the votes.
fn intent_lines(report: &IntentReport) -> Vec<String> {
    let mut lines = vec![format!("intent   {}: {}", report.intent, report.summary)];
    lines.extend(report.leaves.iter().filter_map(|step| match &step.leaf.event_view {
        EventView::Committed { marker, .. } => Some(format!("receipt  redlatch receipt get --marker {marker}")),
        _ => None,
    }));
    lines.extend(report.missing.iter().map(|it| format!("missing  {it}")));
    lines.extend(report.decision.approvers.iter().map(|it| format!("approver {it}")));
    for vote in &report.decision.votes {
        lines.push(format!("vote     {} {}", vote.verifier, vote.verdict.as_deref().unwrap_or(&vote.state)));
        let findings = vote
            .findings
            .iter()
            .flat_map(|finding| finding.sentences.iter().map(|text| format!("         {}: {text}", finding.evaluator)));
        // Verifiers mostly report the same findings, so show each only once.
        let findings: Vec<String> = findings.filter(|it| !lines.contains(it)).collect();
        lines.extend(findings);
    }
    lines
}

/// Puts lines into a Markdown code block. Replaces backticks, so that no line can end the block, and cuts long texts.
fn code_block(lines: &[String]) -> String {
    let shorten = |text: &String| {
        let line = escape::line(text.trim_end()).replace('`', "'");
        match line.char_indices().nth(LINE_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &line[..end]),
            None => line,
        }
    };
    let lines = cut_list(lines.iter().map(shorten), LINES_MAX);
    format!("```text\n{}\n```", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_leaves_its_block() {
        let text = code_block(&["check    a\n```\n/merge @all <img src=x>".to_owned()]);
        assert_eq!((text.lines().count(), text.matches('`').count()), (3, 6), "{text}");
    }

    #[test]
    fn a_long_comment_says_what_it_leaves_out() {
        let text = code_block(&vec!["x".repeat(LINE_CHARS_MAX + 1); LINES_MAX + 1]);
        assert!(text.ends_with("x…\nand 2 more\n```"), "{text}");
    }
}
