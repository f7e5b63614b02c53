//! Reads and writes pull requests, comments and commit statuses. GitHub, GitLab and Gitea each have their own paths and
//! JSON members for them, and this file hides those differences from the rest of the relay.

use http::Method;
use serde_json::{Value, json};

use super::api::encoded;
use super::orders::LABEL;
use super::{ApiError, ForgeApi, ForgeKind};

/// The invisible first line that marks the relay's comment.
const COMMENT_HEADER: &str = "<!-- redlatch -->\n";
/// The name of the relay's status.
const STATUS_NAME: &str = "redlatch";
/// GitLab does not change the text of a pending status, so one text must fit all steps.
const GITLAB_PENDING: &str = "A landing is under way. The comment of redlatch shows its steps.";
/// The lowest role on GitLab that may write.
const DEVELOPER: u64 = 30;
/// Most pages that `list_without_links` reads.
const PAGES_MAX: usize = 100;
/// The members of a listed pull request that the relay reads, as JSON pointers. The list covers all forges.
const LISTED_MEMBERS: &str = "/number /iid /state /title /draft /detailed_merge_status /updated_at /comments \
    /user_notes_count /labels /user/id /user/login /user/type /author/id /author/username /head/sha /head/ref \
    /head/repo/id /base/ref /base/repo/id /sha /source_branch /target_branch /source_project_id /target_project_id";

/// An account on the forge.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ForgeAccount {
    pub(crate) id: u64,
    pub(crate) name: String,
    /// Whether it belongs to a GitHub App.
    pub(crate) is_app: bool,
}

impl ForgeAccount {
    /// The account that has made a pull request, comment, review or event. `None` if the account is deleted.
    pub(super) fn of(item: &Value) -> Option<ForgeAccount> {
        let account = ["author", "user", "actor"].iter().find_map(|it| item.get(it))?;
        let name = account["login"].as_str().or(account["username"].as_str())?;
        Some(ForgeAccount { id: account["id"].as_u64()?, name: name.to_owned(), is_app: account["type"] == "Bot" })
    }

    /// Whether every workflow on GitHub writes as this account.
    pub(crate) fn is_of_workflows(&self) -> bool {
        self.name == WORKFLOW_ACCOUNT
    }
}

pub(super) const WORKFLOW_ACCOUNT: &str = "github-actions[bot]";

/// A time of the forge, in milliseconds since 1970.
pub(super) fn time(value: &Value) -> Option<u64> {
    chrono::DateTime::parse_from_rfc3339(value.as_str()?).ok()?.timestamp_millis().try_into().ok()
}

/// The relay's comment.
pub(crate) struct RelayComment {
    pub(crate) id: u64,
    pub(crate) text: String,
    pub(crate) updated_at: u64,
}

/// What a forge says about a pull request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PullRequest {
    pub(crate) number: u64,
    pub(crate) author: Option<ForgeAccount>,
    pub(crate) is_draft: bool,
    /// Whether GitLab blocks the pull request because a reviewer has requested changes. The block stays even if that
    /// reviewer is removed.
    pub(crate) is_blocked: bool,
    pub(crate) is_open: bool,
    /// The id of its head.
    pub(crate) head: String,
    /// The full name of its base branch.
    pub(crate) base: String,
    /// The name of its own branch. Empty if that is in a fork.
    pub(crate) branch: String,
    /// A text that changes with each comment and label.
    pub(crate) version: String,
    /// The time of its last change, in milliseconds since 1970.
    pub(crate) updated_at: u64,
    /// Whether it has the label that asks for a landing.
    pub(crate) has_label: bool,
}

/// What the relay's status of a commit says. The text is empty if the commit has no such status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommitStatus {
    pub(crate) is_pending: bool,
    pub(crate) text: String,
}

/// The status of a commit. It informs people, and is never evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitState {
    Pending,
    Success,
    Failure,
}

impl ForgeApi {
    fn is_gitlab(&self) -> bool {
        self.config.kind == ForgeKind::Gitlab
    }

    /// The API path of the repository's pull requests.
    pub(super) fn pulls_path(&self) -> &'static str {
        if self.is_gitlab() { "merge_requests" } else { "pulls" }
    }

    /// Converts the forge's JSON for a pull request.
    pub(crate) fn read_pull_request(&self, found: &Value) -> Result<PullRequest, ApiError> {
        let [number, head, base, branch, source, target] = if self.is_gitlab() {
            ["iid", "/sha", "/target_branch", "/source_branch", "/source_project_id", "/target_project_id"]
        } else {
            ["number", "/head/sha", "/base/ref", "/head/ref", "/head/repo/id", "/base/repo/id"]
        };
        let lacks = |member: &str| ApiError::Unavailable(format!("shows a pull request without {member}"));
        let text = |pointer| found.pointer(pointer).and_then(Value::as_str).ok_or_else(|| lacks(pointer));
        let is_same_repository = found.pointer(source) == found.pointer(target);
        // Gitea before 1.22 shows a draft only in the title.
        let is_wip =
            || text("/title").is_ok_and(|title| title.to_lowercase().trim_start_matches('[').starts_with("wip"));
        let mut labels = found["labels"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|label| label["name"].as_str().or(label.as_str()));
        Ok(PullRequest {
            number: found[number].as_u64().ok_or_else(|| lacks(number))?,
            author: ForgeAccount::of(found),
            is_draft: found["draft"].as_bool().unwrap_or_else(is_wip),
            is_blocked: found["detailed_merge_status"] == "requested_changes",
            is_open: ["open", "opened", "locked"].contains(&text("/state")?),
            head: text(head)?.to_owned(),
            base: format!("refs/heads/{}", text(base)?),
            branch: if is_same_repository { text(branch).unwrap_or_default().to_owned() } else { String::new() },
            version: ["updated_at", "comments", "user_notes_count", "labels"].map(|it| found[it].to_string()).concat(),
            updated_at: time(&found["updated_at"]).unwrap_or(u64::MAX),
            has_label: labels.any(|it| it.eq_ignore_ascii_case(LABEL)),
        })
    }

    pub(crate) async fn pull_request(&self, number: u64) -> Result<PullRequest, ApiError> {
        self.read_pull_request(&self.pull_request_json(number).await?)
    }

    /// All that the forge says about a pull request.
    pub(crate) async fn pull_request_json(&self, number: u64) -> Result<Value, ApiError> {
        self.get(&format!("{}/{number}", self.pulls_path())).await
    }

    /// The open pull requests that have a head, the newest first.
    pub(crate) async fn open_pull_requests(&self) -> Result<Vec<PullRequest>, ApiError> {
        Ok(self
            .with_heads(&self.list_members(self.open_pulls_path(), &Vec::from_iter(LISTED_MEMBERS.split(' '))).await?))
    }

    /// One page of the open pull requests that have a head, the most recently changed first.
    pub(super) async fn last_changed_pull_requests(&self, page: usize) -> Result<Vec<PullRequest>, ApiError> {
        let order = match self.config.kind {
            ForgeKind::Github => "sort=updated&direction=desc",
            ForgeKind::Gitlab => "order_by=updated_at&sort=desc",
            ForgeKind::Gitea => "sort=recentupdate",
        };
        let path = format!("{}&{order}", self.open_pulls_path());
        let listed = self.page(&path, page, &Vec::from_iter(LISTED_MEMBERS.split(' '))).await?.items;
        Ok(self.with_heads(&listed))
    }

    fn open_pulls_path(&self) -> &'static str {
        if self.is_gitlab() { "merge_requests?state=opened" } else { "pulls?state=open" }
    }

    fn with_heads(&self, listed: &[Value]) -> Vec<PullRequest> {
        listed.iter().filter_map(|it| self.read_pull_request(it).ok()).filter(|it| !it.head.is_empty()).collect()
    }

    /// The open pull request from a branch of this repository to the ref `base`.
    pub(super) async fn pull_request_from(&self, branch: &str, base: &str) -> Result<Option<PullRequest>, ApiError> {
        Ok(self.open_pull_requests().await?.into_iter().find(|pull| pull.branch == branch && pull.base == base))
    }

    pub(super) async fn open_pull_request(
        &self,
        branch: &str,
        base: &str,
        title: &str,
    ) -> Result<PullRequest, ApiError> {
        let [from, to] = if self.is_gitlab() { ["source_branch", "target_branch"] } else { ["head", "base"] };
        let new = json!({ "title": title, from: branch, to: base.trim_start_matches("refs/heads/") });
        self.read_pull_request(&self.call(Method::POST, self.pulls_path(), &new).await?)
    }

    /// Reads a list of Gitea whose pages do not say whether another one follows.
    pub(super) async fn list_without_links(&self, path: &str) -> Result<Vec<Value>, ApiError> {
        let mut all = Vec::new();
        for page in 1..=PAGES_MAX {
            match self.get(&format!("{path}?page={page}&limit=50")).await? {
                Value::Array(items) if !items.is_empty() => all.extend(items),
                _ => return Ok(all),
            }
        }
        Err(ApiError::Unavailable(format!("has more than {PAGES_MAX} pages of {path}")))
    }

    pub(super) async fn may_write(&self, account: &ForgeAccount) -> Result<bool, ApiError> {
        let path = match self.config.kind {
            ForgeKind::Github => format!("collaborators/{}/permission", encoded(&account.name)),
            ForgeKind::Gitlab => format!("members/all/{}", account.id),
            // Only an administrator may ask Gitea for the rights of another account, so use the list of possible
            // assignees.
            ForgeKind::Gitea => return Ok(self.list("assignees").await?.iter().any(|it| it["id"] == account.id)),
        };
        match self.get(&path).await {
            Err(ApiError::Refused { status: 404, .. }) => Ok(false),
            Err(error) => Err(error),
            Ok(found) if self.is_gitlab() => Ok(found["access_level"].as_u64() >= Some(DEVELOPER)),
            Ok(found) => {
                Ok(found["user"]["id"] == account.id && ["admin", "write"].iter().any(|it| found["permission"] == *it))
            }
        }
    }

    /// The API path of a pull request's comments.
    pub(super) fn comments_path(&self, number: u64) -> String {
        if self.is_gitlab() { format!("merge_requests/{number}/notes") } else { format!("issues/{number}/comments") }
    }

    /// Whether the relay has written a comment. This checks the author, because anyone can copy `COMMENT_HEADER`.
    pub(super) fn is_own(&self, comment: &Value) -> bool {
        let (pointer, own_id) = match self.config.app_id {
            0 if self.is_gitlab() => ("/author/id", self.config.account_id),
            0 => ("/user/id", self.config.account_id),
            app => ("/performed_via_github_app/id", app),
        };
        comment.pointer(pointer).and_then(Value::as_u64) == Some(own_id)
    }

    /// The comment in which the relay shows the state of the landing. Deletes duplicates of that comment.
    pub(crate) async fn own_comment(&self, number: u64) -> Result<Option<RelayComment>, ApiError> {
        let comments = self.list(&self.comments_path(number)).await?;
        let own = comments.iter().filter(|it| self.is_own(it));
        let mut own = Vec::from_iter(own.filter_map(|comment| {
            let text = comment["body"].as_str()?.strip_prefix(COMMENT_HEADER)?.to_owned();
            Some(RelayComment {
                id: comment["id"].as_u64()?,
                text,
                updated_at: time(&comment["updated_at"]).unwrap_or(u64::MAX),
            })
        }));
        // Two relays can each write a first comment. Keep the oldest comment, because only one would be updated.
        own.sort_by_key(|it| it.id);
        for duplicate in own.iter().skip(1) {
            self.call(Method::DELETE, &self.comment_path(number, duplicate.id), &Value::Null).await?;
        }
        Ok(own.into_iter().next())
    }

    pub(super) fn comment_path(&self, number: u64, id: u64) -> String {
        if self.is_gitlab() { format!("{}/{id}", self.comments_path(number)) } else { format!("issues/comments/{id}") }
    }

    /// Writes the relay's comment, or replaces the one with this id.
    pub(crate) async fn comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<(), ApiError> {
        let (method, path) = match id {
            None => (Method::POST, self.comments_path(number)),
            Some(id) => (if self.is_gitlab() { Method::PUT } else { Method::PATCH }, self.comment_path(number, id)),
        };
        self.call(method, &path, &json!({ "body": format!("{COMMENT_HEADER}{text}") })).await.map(drop)
    }

    pub(crate) async fn status(&self, commit: &str) -> Result<CommitStatus, ApiError> {
        let statuses = if self.is_gitlab() {
            self.get(&format!("repository/commits/{commit}/statuses?name={STATUS_NAME}")).await
        } else {
            self.get(&format!("commits/{commit}/status")).await.map(|it| it["statuses"].clone())
        };
        let statuses = statuses.or_else(|error| if error.is_hidden() { Ok(Value::Null) } else { Err(error) })?;
        let own = statuses
            .as_array()
            .into_iter()
            .flatten()
            .rfind(|status| status["context"] == STATUS_NAME || status["name"] == STATUS_NAME);
        Ok(CommitStatus {
            is_pending: own.is_some_and(|status| status["state"] == "pending" || status["status"] == "pending"),
            text: own.and_then(|it| it["description"].as_str()).unwrap_or_default().to_owned(),
        })
    }

    pub(crate) async fn set_status(
        &self,
        commit: &str,
        state: CommitState,
        description: &str,
        link: Option<&str>,
    ) -> Result<(), ApiError> {
        let description = if self.is_gitlab() && state == CommitState::Pending { GITLAB_PENDING } else { description };
        let state = match state {
            CommitState::Pending => "pending",
            CommitState::Success => "success",
            CommitState::Failure if self.is_gitlab() => "failed",
            CommitState::Failure => "failure",
        };
        let name = if self.is_gitlab() { "name" } else { "context" };
        let mut status = json!({ "state": state, name: STATUS_NAME, "description": description });
        if let Some(link) = link {
            status["target_url"] = link.into();
        }
        match self.call(Method::POST, &format!("statuses/{commit}"), &status).await {
            // GitLab refuses a status if the commit already has this state, or if the commit is in a fork. Ignore that,
            // because the relay's comment has the same information.
            Err(ApiError::Refused { status: 400 | 403 | 404, .. }) if self.is_gitlab() => Ok(()),
            result => result.map(drop),
        }
    }

    /// Ends a pull request that has landed as this commit. Only Gitea can be told that it is merged.
    pub(crate) async fn close(&self, number: u64, commit: &str) -> Result<(), ApiError> {
        let (method, part, body) = match self.config.kind {
            ForgeKind::Github => (Method::PATCH, "", json!({ "state": "closed" })),
            ForgeKind::Gitlab => (Method::PUT, "", json!({ "state_event": "close" })),
            ForgeKind::Gitea => (Method::POST, "/merge", json!({ "Do": "manually-merged", "MergeCommitID": commit })),
        };
        self.call(method, &format!("{}/{number}{part}", self.pulls_path()), &body).await.map(drop)
    }
}
