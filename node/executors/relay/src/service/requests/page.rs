//! Keeps one comment and one status current on a pull request, and closes it after its landing.

use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_client::Failure;
use redlatch_client::checks::CheckedCommit;
use redlatch_types::records::LandingMethod;

use super::Round;
use super::attempts::{Attempt, Followed};
use super::story::{self, Denial, INVITATIONS, Story};
use crate::forge::{Api, ApiError, CommitState, Kind, Order, PullRequest};

/// How long GitHub and GitLab get to notice that a pull request is merged.
const MERGE_WAIT: Duration = Duration::from_secs(60);
/// Each landing changes the place of all others. Behind these places, a comment is edited only after this pause.
const FRONT_PLACES: usize = 3;
const FAR_BACK_PAUSE: Duration = Duration::from_secs(10 * 60);
/// How long a landing outside the queue is followed without a new leaf. It covers the longest check.
const FOLLOWED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// What the relay has written on a pull request, and what it still has to write.
#[derive(Default)]
pub(super) struct Page {
    comment: String,
    commented_at: Option<Monotonic>,
    /// The commit whose status is `status_text`.
    status_commit: String,
    status_text: String,
    /// The last order, if it is denied and has no answer yet.
    denied: Option<(Order, Denial)>,
}

impl Page {
    /// Notes the answer to an order. An account that may not write replaces no other text.
    pub(super) fn answer(&mut self, order: &Order, denial: Option<Denial>) {
        let is_blank = self.denied.is_none() && self.comment.is_empty();
        if denial != Some(Denial::MayNotWrite) || is_blank {
            self.denied = denial.map(|it| (order.clone(), it));
        }
    }

    pub(super) async fn update(
        &mut self,
        round: &Round<'_>,
        pull: Option<&PullRequest>,
        followed: Option<&mut Followed>,
    ) -> Result<(), Failure> {
        if let Some(followed) = followed.filter(|it| !it.is_over) {
            followed.is_over = self.tell(round, followed).await?;
        }
        let Some(pull) = pull else {
            return Ok(());
        };
        if let Some((order, denial)) = self.denied.clone() {
            if denial != Denial::MayNotWrite || round.api.own_comment(pull.number).await?.is_none() {
                self.set_comment(round.api, pull.number, denial.comment(&order)).await?;
            }
            if let Some(status) = denial.status() {
                self.set_status(round.api, &pull.head, status, None).await?;
            }
            self.denied = None;
        }
        self.read_status(round.api, &pull.head).await?;
        if self.status_text.is_empty() || INVITATIONS.contains(&self.status_text.as_str()) {
            let invitation = story::invitation(pull, &round.rules.forge_rules_of(round.repository));
            self.set_status(round.api, &pull.head, (CommitState::Pending, invitation), None).await?;
        }
        Ok(())
    }

    /// Shows the present attempt. Returns whether it is over.
    async fn tell(&mut self, round: &Round<'_>, followed: &mut Followed) -> Result<bool, Failure> {
        let api = round.api;
        let age = followed.changed_at.elapsed();
        let (attempt, report) = followed.current(round.client).await?;
        let number = attempt.request.number;
        let commit = hex::encode(&attempt.land.new.0);
        // An agent can name any number.
        if self.comment.is_empty() && api.pull_request(number).await.is_err_and(|it| it.is_hidden()) {
            return Ok(true);
        }
        let repository = Some(round.repository.clone());
        let of = CheckedCommit { commit, repository, repo: String::new(), source: "/".into() };
        let line = round.entries.iter().filter(|(entry, _)| entry.request.land.resource == attempt.land.resource);
        let place =
            line.enumerate().find_map(|(index, (entry, shown))| attempt.is_of(entry.id).then_some((index + 1, shown)));
        let story = Story { attempt, report, place, tries: round.client.checks(&of).await?.tries, rules: &round.rules };
        let (state, status_text) = story.status();
        let is_recent =
            self.commented_at.is_some_and(|it| it.elapsed() < FAR_BACK_PAUSE) && self.status_text == status_text;
        if is_recent && place.is_some_and(|(place, _)| place > FRONT_PLACES) {
            return Ok(false);
        }
        let log = match story.failed_log() {
            Some(digest) => round.gated.log_end(digest).await.unwrap_or_default(),
            None => String::new(),
        };
        let head = hex::encode(&attempt.request.head.0);
        // A failed write must not prevent the other write, or the closing.
        let written = self.set_status(api, &head, story.status(), story.link().as_deref()).await;
        let written = written.and(self.set_comment(api, number, story.comment(&log)).await);
        let is_closed = !story.has_landed() || close(api, &story, age).await?;
        written?;
        let is_finished = is_closed && state != CommitState::Pending;
        let is_abandoned = place.is_none() && age > FOLLOWED_FOR;
        Ok(is_finished || is_abandoned)
    }

    async fn read_status(&mut self, api: &Api, head: &str) -> Result<(), ApiError> {
        if self.status_commit != head {
            self.status_text = api.status_text(head).await?;
            head.clone_into(&mut self.status_commit);
        }
        Ok(())
    }

    async fn set_status(
        &mut self,
        api: &Api,
        head: &str,
        (state, text): (CommitState, &str),
        link: Option<&str>,
    ) -> Result<(), ApiError> {
        self.read_status(api, head).await?;
        if self.status_text != text {
            api.set_status(head, state, text, link).await?;
            text.clone_into(&mut self.status_text);
        }
        Ok(())
    }

    async fn set_comment(&mut self, api: &Api, number: u64, text: String) -> Result<(), ApiError> {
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
async fn close(api: &Api, story: &Story<'_>, age: Duration) -> Result<bool, ApiError> {
    let Attempt { land, request, queued, .. } = story.attempt;
    let shown = api.pull_request(request.number).await?;
    if !shown.is_open || shown.head != hex::encode(&request.head.0) {
        return Ok(true);
    }
    let is_copy = land.new != request.head
        && queued.as_ref().is_some_and(|it| matches!(it.method, LandingMethod::Rebase | LandingMethod::Squash));
    // Unlike a merge, an undone copy can land again from the same pull request.
    if is_copy && story.intent_state() != "done" {
        return Ok(true);
    }
    let is_due = is_copy || api.config.kind == Kind::Gitea || age >= MERGE_WAIT;
    if is_due {
        api.close(request.number, &hex::encode(&land.new.0)).await?;
    }
    Ok(is_due)
}
