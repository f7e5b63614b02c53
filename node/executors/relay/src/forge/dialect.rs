//! Pull requests, comments and statuses, in the words of each forge.

use http::Method;
use redlatch_types::records::LandingMethod;
use serde_json::{Value, json};

use super::api::encoded;
use super::{Api, ApiError, Kind};

/// How the relay's comment begins.
const MARK: &str = "<!-- redlatch -->\n";
/// The name of the relay's status.
const CONTEXT: &str = "redlatch";
/// GitLab does not change the text of a pending status, so one text must fit all steps.
const GITLAB_PENDING: &str = "Comment /land to ask for the landing. The comment of redlatch shows its steps.";
/// The lowest role on GitLab that may write.
const DEVELOPER: u64 = 30;
/// Most pages of a list without links.
const PAGES_MAX: usize = 100;

/// An account on the forge.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Account {
    pub(crate) id: u64,
    pub(crate) name: String,
}

impl Account {
    /// The account that has made a pull request, comment, review or event. `None` if it is deleted.
    pub(super) fn of(item: &Value) -> Option<Account> {
        let account = ["author", "user", "actor"].iter().find_map(|it| item.get(it))?;
        let name = account["login"].as_str().or(account["username"].as_str())?;
        Some(Account { id: account["id"].as_u64()?, name: name.to_owned() })
    }
}

/// A time of the forge, in milliseconds since 1970.
pub(super) fn time(value: &Value) -> Option<u64> {
    chrono::DateTime::parse_from_rfc3339(value.as_str()?).ok()?.timestamp_millis().try_into().ok()
}

/// The relay's comment.
pub(crate) struct Comment {
    pub(crate) id: u64,
    pub(crate) text: String,
    pub(crate) updated_at: u64,
}

/// What a forge says about a pull request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PullRequest {
    pub(crate) number: u64,
    pub(crate) author: Option<Account>,
    pub(crate) is_draft: bool,
    /// Whether GitLab blocks it for requested changes. That outlasts the removal of the reviewer.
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

    pub(super) fn pulls(&self) -> &'static str {
        if self.is_gitlab() { "merge_requests" } else { "pulls" }
    }

    fn read_pull_request(&self, found: &Value) -> Result<PullRequest, ApiError> {
        let [number, head, base, branch, source, target] = if self.is_gitlab() {
            ["iid", "/sha", "/target_branch", "/source_branch", "/source_project_id", "/target_project_id"]
        } else {
            ["number", "/head/sha", "/base/ref", "/head/ref", "/head/repo/id", "/base/repo/id"]
        };
        let lacks = |member: &str| ApiError::Unavailable(format!("shows a pull request without {member}"));
        let text = |pointer| found.pointer(pointer).and_then(Value::as_str).ok_or_else(|| lacks(pointer));
        let is_own = found.pointer(source) == found.pointer(target);
        // Gitea before 1.22 shows a draft only in the title.
        let is_wip = || text("/title").is_ok_and(|it| it.to_lowercase().trim_start_matches('[').starts_with("wip"));
        Ok(PullRequest {
            number: found[number].as_u64().ok_or_else(|| lacks(number))?,
            author: Account::of(found),
            is_draft: found["draft"].as_bool().unwrap_or_else(is_wip),
            is_blocked: found["detailed_merge_status"] == "requested_changes",
            is_open: ["open", "opened", "locked"].contains(&text("/state")?),
            head: text(head)?.to_owned(),
            base: format!("refs/heads/{}", text(base)?),
            branch: if is_own { text(branch).unwrap_or_default().to_owned() } else { String::new() },
            version: ["updated_at", "comments", "user_notes_count", "labels"].map(|it| found[it].to_string()).concat(),
        })
    }

    pub(crate) async fn pull_request(&self, number: u64) -> Result<PullRequest, ApiError> {
        self.read_pull_request(&self.get(&format!("{}/{number}", self.pulls())).await?)
    }

    /// The open pull requests that have a head, the newest first.
    pub(crate) async fn open_pull_requests(&self) -> Result<Vec<PullRequest>, ApiError> {
        let state = if self.is_gitlab() { "opened" } else { "open" };
        let listed = self.list(&format!("{}?state={state}", self.pulls())).await?;
        Ok(listed.iter().filter_map(|it| self.read_pull_request(it).ok()).filter(|it| !it.head.is_empty()).collect())
    }

    /// The open pull request from a branch of this repository to the ref `base`.
    pub(super) async fn pull_request_from(&self, branch: &str, base: &str) -> Result<Option<PullRequest>, ApiError> {
        Ok(self.open_pull_requests().await?.into_iter().find(|it| it.branch == branch && it.base == base))
    }

    pub(super) async fn open_pull_request(
        &self,
        branch: &str,
        base: &str,
        title: &str,
    ) -> Result<PullRequest, ApiError> {
        let [from, to] = if self.is_gitlab() { ["source_branch", "target_branch"] } else { ["head", "base"] };
        let new = json!({ "title": title, from: branch, to: base.trim_start_matches("refs/heads/") });
        self.read_pull_request(&self.call(Method::POST, self.pulls(), &new).await?)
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

    pub(super) async fn may_write(&self, account: &Account) -> Result<bool, ApiError> {
        let path = match self.config.kind {
            Kind::Github => format!("collaborators/{}/permission", encoded(&account.name)),
            Kind::Gitlab => format!("members/all/{}", account.id),
            // Only an administrator may ask Gitea for the rights of another account.
            Kind::Gitea => return Ok(self.list("assignees").await?.iter().any(|it| it["id"] == account.id)),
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

    /// The method that the repository's settings prefer.
    pub(crate) async fn preferred_method(&self) -> Result<LandingMethod, ApiError> {
        let settings = self.get("").await?;
        let is = |name: &str, words: &[&str]| words.iter().any(|it| settings[name] == *it);
        let (squashes, rebases) = match self.config.kind {
            Kind::Github if settings["allow_merge_commit"] == false => (settings["allow_squash_merge"] == true, true),
            Kind::Github => (false, false),
            Kind::Gitlab => {
                (is("squash_option", &["always", "default_on"]), is("merge_method", &["ff", "rebase_merge"]))
            }
            Kind::Gitea => (
                is("default_merge_style", &["squash"]),
                is("default_merge_style", &["rebase", "rebase-merge", "fast-forward-only"]),
            ),
        };
        Ok(match (squashes, rebases) {
            (true, _) => LandingMethod::Squash,
            (false, true) => LandingMethod::Rebase,
            (false, false) => LandingMethod::Merge,
        })
    }

    pub(super) fn comments(&self, number: u64) -> String {
        if self.is_gitlab() { format!("merge_requests/{number}/notes") } else { format!("issues/{number}/comments") }
    }

    /// The relay's comment. Others can write the same mark, so the author counts.
    pub(crate) async fn own_comment(&self, number: u64) -> Result<Option<Comment>, ApiError> {
        let (pointer, own_id) = match self.config.app_id {
            0 if self.is_gitlab() => ("/author/id", self.config.account_id),
            0 => ("/user/id", self.config.account_id),
            app => ("/performed_via_github_app/id", app),
        };
        let comments = self.list(&self.comments(number)).await?;
        let own = comments.iter().filter(|it| it.pointer(pointer).and_then(Value::as_u64) == Some(own_id));
        let mut own = Vec::from_iter(own.filter_map(|comment| {
            let text = comment["body"].as_str()?.strip_prefix(MARK)?.to_owned();
            Some(Comment {
                id: comment["id"].as_u64()?,
                text,
                updated_at: time(&comment["updated_at"]).unwrap_or(u64::MAX),
            })
        }));
        // Two relays can each write a first comment. Only one stays current.
        own.sort_by_key(|it| it.id);
        for second in own.iter().skip(1) {
            self.call(Method::DELETE, &self.comment_path(number, second.id), &Value::Null).await?;
        }
        Ok(own.into_iter().next())
    }

    fn comment_path(&self, number: u64, id: u64) -> String {
        if self.is_gitlab() { format!("{}/{id}", self.comments(number)) } else { format!("issues/comments/{id}") }
    }

    /// Writes the relay's comment, or replaces the one with this id.
    pub(crate) async fn comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<(), ApiError> {
        let (method, path) = match id {
            None => (Method::POST, self.comments(number)),
            Some(id) => (if self.is_gitlab() { Method::PUT } else { Method::PATCH }, self.comment_path(number, id)),
        };
        self.call(method, &path, &json!({ "body": format!("{MARK}{text}") })).await.map(drop)
    }

    /// The text of a commit's status. Empty if it has none.
    pub(crate) async fn status_text(&self, commit: &str) -> Result<String, ApiError> {
        let statuses = if self.is_gitlab() {
            self.get(&format!("repository/commits/{commit}/statuses?name={CONTEXT}")).await
        } else {
            self.get(&format!("commits/{commit}/status")).await.map(|it| it["statuses"].clone())
        };
        let statuses = statuses.or_else(|it| if it.is_hidden() { Ok(Value::Null) } else { Err(it) })?;
        let own =
            statuses.as_array().into_iter().flatten().rfind(|it| it["context"] == CONTEXT || it["name"] == CONTEXT);
        Ok(own.and_then(|it| it["description"].as_str()).unwrap_or_default().to_owned())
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
        let mut status = json!({ "state": state, name: CONTEXT, "description": description });
        if let Some(link) = link {
            status["target_url"] = link.into();
        }
        match self.call(Method::POST, &format!("statuses/{commit}"), &status).await {
            // GitLab refuses the state that a commit has already, and the commit of a fork. The comment says the same.
            Err(ApiError::Refused { status: 400 | 403 | 404, .. }) if self.is_gitlab() => Ok(()),
            result => result.map(drop),
        }
    }

    /// Ends a pull request that has landed as this commit. Only Gitea can be told that it is merged.
    pub(crate) async fn close(&self, number: u64, commit: &str) -> Result<(), ApiError> {
        let (method, part, body) = match self.config.kind {
            Kind::Github => (Method::PATCH, "", json!({ "state": "closed" })),
            Kind::Gitlab => (Method::PUT, "", json!({ "state_event": "close" })),
            Kind::Gitea => (Method::POST, "/merge", json!({ "Do": "manually-merged", "MergeCommitID": commit })),
        };
        self.call(method, &format!("{}/{number}{part}", self.pulls()), &body).await.map(drop)
    }
}
