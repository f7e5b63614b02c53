//! Keeps one comment and one status current on a pull request, replies to orders, and closes it after its landing.

use std::collections::VecDeque;
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_client::Failure;
use redlatch_client::checks::CheckedCommit;
use redlatch_types::records::LandingMethod;

use super::attempts::{CurrentAttempt, PullAttempt, PullAttempts};
use super::texts::{AttemptView, HINT_TEXTS, OrderDenial, QueuePosition, StatusLine, success};
use super::{OPTIONAL_WRITES_PERCENT, SyncContext};
use crate::forge::{ApiError, CommitState, CommitStatus, ForgeApi, ForgeKind, ForgeOrder};

/// How long GitHub and GitLab get to notice that a pull request is merged.
const MERGE_WAIT: Duration = Duration::from_secs(60);
/// Each landing changes the position of all other requests in the queue. To save writing calls, only the first
/// `FRONT_POSITIONS` get their comment edited each time. The others are edited at most once in `FAR_BACK_PAUSE`.
const FRONT_POSITIONS: usize = 3;
const FAR_BACK_PAUSE: Duration = Duration::from_secs(10 * 60);
/// How long a landing outside the queue is followed without a new leaf. It covers the longest check.
const FOLLOWED_FOR: Duration = Duration::from_secs(24 * 60 * 60);
/// How long an agent may take from its passed checks to its intent, outside the queue.
const INTENT_WAIT: Duration = Duration::from_secs(5 * 60);
/// Most replies that wait for one pull request.
const REPLIES_MAX: usize = 10;

/// The status that says how to land a head for which no landing was asked yet. Its state is "success", because agents
/// wait for all statuses to pass before they ask for a landing.
pub(super) struct LandingHint<'a> {
    pub(super) head: &'a str,
    pub(super) text: &'static str,
    /// Whether a landing of the pull request is under way.
    pub(super) is_landing: bool,
}

impl LandingHint<'_> {
    /// Whether the hint should replace this status. It replaces a missing status, another hint, and a
    /// pending status whose landing is over. It never replaces the result of a landing.
    fn replaces(&self, status: &CommitStatus) -> bool {
        let is_outdated = HINT_TEXTS.contains(&status.text.as_str()) && status.text != self.text;
        status.text.is_empty() || is_outdated || (status.is_pending && !self.is_landing)
    }
}

pub(super) struct DeniedOrder {
    pub(super) order: ForgeOrder,
    pub(super) denial: OrderDenial,
}

/// What the relay has written on a pull request, and what it still has to write.
#[derive(Default)]
pub(super) struct PullFeedback {
    comment: String,
    commented_at: Option<Monotonic>,
    /// The commit that has `status`.
    status_commit: String,
    status: CommitStatus,
    /// The denied orders that have no reply yet. The oldest is first.
    denied: VecDeque<DeniedOrder>,
}

impl PullFeedback {
    /// Queues the reply to an order. If more than `REPLIES_MAX` replies wait, the oldest is dropped.
    pub(super) fn queue_reply(&mut self, denied: DeniedOrder) {
        self.denied.push_back(denied);
        if self.denied.len() > REPLIES_MAX {
            self.denied.pop_front();
        }
    }

    /// Brings the comment and the status up to date, and posts the queued replies.
    pub(super) async fn update(
        &mut self,
        context: &SyncContext<'_>,
        number: u64,
        followed: Option<&mut PullAttempts>,
    ) -> Result<(), Failure> {
        let mut shown_result = Ok(());
        if let Some(followed) = followed.filter(|it| !it.is_final) {
            shown_result = self.show_attempt(context, followed).await.map(|is_final| followed.is_final = is_final);
        }
        // Accounts that may give no orders must not use up the writing calls. Their replies wait until there is room.
        let is_due = |denial: &OrderDenial| !denial.is_for_stranger() || context.api.has_room(OPTIONAL_WRITES_PERCENT);
        while let Some(index) = self.denied.iter().position(|it| is_due(&it.denial)) {
            let DeniedOrder { order, denial } = &self.denied[index];
            let replied = context.api.reply(number, order, &denial.comment(order)).await;
            // A reply that the forge refuses, as in a locked conversation, is not tried again.
            if matches!(replied, Ok(()) | Err(ApiError::Refused { .. })) {
                self.denied.remove(index);
            }
            replied?;
        }
        shown_result
    }

    /// Whether [`PullFeedback::show_hint`] would call the forge.
    pub(super) fn may_need(&self, hint: &LandingHint<'_>) -> bool {
        self.status_commit != hint.head || hint.replaces(&self.status)
    }

    pub(super) async fn show_hint(&mut self, api: &ForgeApi, hint: &LandingHint<'_>) -> Result<(), Failure> {
        self.read_status(api, hint.head).await?;
        if hint.replaces(&self.status) {
            self.set_status(api, hint.head, success(hint.text), None).await?;
        }
        Ok(())
    }

    /// Shows the current attempt in the comment and the status, and closes the pull request if it has landed. Returns
    /// whether comment and status are final.
    async fn show_attempt(&mut self, context: &SyncContext<'_>, followed: &mut PullAttempts) -> Result<bool, Failure> {
        let api = context.api;
        let age = followed.changed_at.elapsed();
        let CurrentAttempt { attempt, report } = followed.current(context.client).await?;
        let number = attempt.pull.number;
        let commit = hex::encode(&attempt.land.new.0);
        // An agent's request can name any number. If no such pull request exists, there is nothing to show.
        if self.comment.is_empty() && api.pull_request(number).await.is_err_and(|it| it.is_hidden()) {
            return Ok(true);
        }
        let repository = Some(context.repository.clone());
        let checked = CheckedCommit { commit, repository, repo: String::new(), source: "/".into() };
        let branch_queue =
            context.entries.iter().filter(|(entry, _)| entry.request.land.resource == attempt.land.resource);
        let position = branch_queue.enumerate().find_map(|(index, (request, entry))| {
            attempt.is_of(request.id).then_some(QueuePosition { number: index + 1, entry })
        });
        let view = AttemptView {
            attempt,
            report,
            position,
            tries: context.client.checks(&checked).await?.tries,
            rules: &context.rules,
        };
        let status = view.status();
        let is_recent =
            self.commented_at.is_some_and(|it| it.elapsed() < FAR_BACK_PAUSE) && self.status.text == status.text;
        if is_recent && position.is_some_and(|it| it.number > FRONT_POSITIONS) {
            return Ok(false);
        }
        let log = match view.failed_log() {
            Some(digest) => context.gated.log_end(digest).await.unwrap_or_default(),
            None => String::new(),
        };
        let head = hex::encode(&attempt.pull.head.0);
        // A failed write must not prevent the other write, or the closing.
        let written = self.set_status(api, &head, status, view.link().as_deref()).await;
        let written = written.and(self.set_comment(api, number, view.comment(&log)).await);
        let is_closed = !view.has_landed() || close(api, &view, age).await?;
        written?;
        let is_finished = is_closed && status.state != CommitState::Pending;
        // Outside the queue, no leaf says that an agent has given up. So stop following after some time without a leaf.
        let is_abandoned =
            position.is_none() && age > if view.lacks_only_intent() { INTENT_WAIT } else { FOLLOWED_FOR };
        Ok(is_finished || is_abandoned)
    }

    async fn read_status(&mut self, api: &ForgeApi, head: &str) -> Result<(), ApiError> {
        if self.status_commit != head {
            self.status = api.status(head).await?;
            head.clone_into(&mut self.status_commit);
        }
        Ok(())
    }

    async fn set_status(
        &mut self,
        api: &ForgeApi,
        head: &str,
        line: StatusLine,
        link: Option<&str>,
    ) -> Result<(), ApiError> {
        self.read_status(api, head).await?;
        let status = CommitStatus { is_pending: line.state == CommitState::Pending, text: line.text.to_owned() };
        if self.status != status {
            api.set_status(head, line.state, line.text, link).await?;
            self.status = status;
        }
        Ok(())
    }

    async fn set_comment(&mut self, api: &ForgeApi, number: u64, text: String) -> Result<(), ApiError> {
        if self.comment != text {
            let own = api.own_comment(number).await?;
            if own.as_ref().is_none_or(|it| it.text.trim() != text) {
                api.comment(number, own.map(|it| it.id), &text).await?;
            }
            self.comment = text;
            self.commented_at = Some(Monotonic::now());
        }
        Ok(())
    }
}

/// Ends a pull request that has landed `age` ago. Returns `false` while the forge may still do that by itself.
async fn close(api: &ForgeApi, view: &AttemptView<'_>, age: Duration) -> Result<bool, ApiError> {
    let PullAttempt { land, pull, queued, .. } = view.attempt;
    let shown = api.pull_request(pull.number).await?;
    if !shown.is_open || shown.head != hex::encode(&pull.head.0) {
        return Ok(true);
    }
    // A rebase or squash lands a copy of the head, so the forge cannot notice the landing by itself.
    let is_copy = land.new != pull.head
        && queued
            .as_ref()
            .is_some_and(|request| matches!(request.method, LandingMethod::Rebase | LandingMethod::Squash));
    // Leave the pull request open if a stop undoes the copy. Unlike a merge, it can land again from the same pull
    // request.
    if is_copy && view.intent_state() != "done" {
        return Ok(true);
    }
    let is_due = is_copy || api.config.kind == ForgeKind::Gitea || age >= MERGE_WAIT;
    if is_due {
        api.close_issues(pull.number, land.resource.reference.as_str()).await?;
        api.close(pull.number, &hex::encode(&land.new.0)).await?;
    }
    Ok(is_due)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_status_stays_pending_without_a_landing() {
        let [of_draft, text, _] = HINT_TEXTS;
        let replaces = |is_landing, is_pending, shown: &str| {
            LandingHint { head: "", text, is_landing }.replaces(&CommitStatus { is_pending, text: shown.to_owned() })
        };
        assert!(replaces(false, true, text) && replaces(false, true, "The checks are running."));
        assert!(replaces(false, false, "") && replaces(false, false, of_draft));
        assert!(!replaces(true, true, "The checks are running."));
        assert!(!replaces(false, false, text) && !replaces(false, false, "Landed."));
    }
}
