//! Pull requests, comments and statuses, in the words of each forge.

use http::Method;
use serde_json::{Value, json};

use super::{Api, ApiError, Kind};

/// How the relay's comment begins.
const MARK: &str = "<!-- redlatch -->\n";

/// What a forge says about a pull request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PullRequest {
    pub(crate) is_open: bool,
    /// The id of its head.
    pub(crate) head: String,
    /// The full name of its base branch.
    pub(crate) base: String,
}

/// The status of a commit. It informs people, and is never evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitState {
    Pending,
    Success,
    Failure,
}

impl Api {
    fn is_gitlab(&self) -> bool {
        self.config.kind == Kind::Gitlab
    }

    pub(crate) async fn pull_request(&self, number: u64) -> Result<PullRequest, ApiError> {
        let (path, head, base) = match self.is_gitlab() {
            true => ("merge_requests", "/sha", "/target_branch"),
            false => ("pulls", "/head/sha", "/base/ref"),
        };
        let found = self.get(&format!("{path}/{number}")).await?;
        let text = |pointer| {
            let text = found.pointer(pointer).and_then(Value::as_str);
            text.ok_or_else(|| ApiError::Unavailable(format!("shows pull request {number} without {pointer}")))
        };
        Ok(PullRequest {
            is_open: ["open", "opened", "locked"].contains(&text("/state")?),
            head: text(head)?.to_owned(),
            base: format!("refs/heads/{}", text(base)?),
        })
    }

    fn comments(&self, number: u64) -> String {
        match self.is_gitlab() {
            true => format!("merge_requests/{number}/notes"),
            false => format!("issues/{number}/comments"),
        }
    }

    /// The id and the text of the relay's comment. Others can write the same mark, so the author counts.
    pub(crate) async fn own_comment(&self, number: u64) -> Result<Option<(u64, String)>, ApiError> {
        let (pointer, own) = match self.config.app_id {
            0 if self.is_gitlab() => ("/author/id", self.config.account_id),
            0 => ("/user/id", self.config.account_id),
            app => ("/performed_via_github_app/id", app),
        };
        let comments = self.list(&self.comments(number)).await?;
        let mut own = comments.iter().filter(|it| it.pointer(pointer).and_then(Value::as_u64) == Some(own));
        Ok(own.find_map(|it| Some((it["id"].as_u64()?, it["body"].as_str()?.strip_prefix(MARK)?.to_owned()))))
    }

    /// Writes the relay's comment, or replaces the one with this id.
    pub(crate) async fn comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<(), ApiError> {
        let (method, path) = match id {
            None => (Method::POST, self.comments(number)),
            Some(id) if self.is_gitlab() => (Method::PUT, format!("{}/{id}", self.comments(number))),
            Some(id) => (Method::PATCH, format!("issues/comments/{id}")),
        };
        self.call(method, &path, &json!({ "body": format!("{MARK}{text}") })).await.map(drop)
    }

    pub(crate) async fn set_status(&self, commit: &str, state: CommitState, description: &str) -> Result<(), ApiError> {
        let state = match state {
            CommitState::Pending => "pending",
            CommitState::Success => "success",
            CommitState::Failure if self.is_gitlab() => "failed",
            CommitState::Failure => "failure",
        };
        let name = if self.is_gitlab() { "name" } else { "context" };
        let status = json!({ "state": state, name: "redlatch", "description": description });
        match self.call(Method::POST, &format!("statuses/{commit}"), &status).await {
            // GitLab refuses the state that a commit has already, and the commit of a fork. The comment says the same.
            Err(ApiError::Refused { status: 400 | 403 | 404, .. }) if self.is_gitlab() => Ok(()),
            result => result.map(drop),
        }
    }

    /// Tells Gitea that a commit has merged a pull request. The other forges notice that by themselves.
    pub(crate) async fn mark_merged(&self, number: u64, commit: &str) -> Result<(), ApiError> {
        if self.config.kind == Kind::Gitea {
            let merge = json!({ "Do": "manually-merged", "MergeCommitID": commit });
            self.call(Method::POST, &format!("pulls/{number}/merge"), &merge).await?;
        }
        Ok(())
    }
}
