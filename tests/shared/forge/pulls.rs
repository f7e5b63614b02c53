//! The only pull request of a test server: its state, its reviews, and what accounts ask in it.

use std::sync::LazyLock;

use redlatch_base::world;
use redlatch_fakes::git::run as git;
use redlatch_types::time::rfc3339;
use serde_json::{Value, json};

use super::Stored;

/// The account that has opened the pull request.
pub const AUTHOR: u64 = 2;
/// The only account that may not write.
pub const READER: u64 = 9;
/// On GitHub, the accounts from this one on belong to Apps.
pub const FIRST_APP: u64 = 20;

/// When the pull request was opened. Each change adds a second.
static OPENED_AT: LazyLock<u64> = LazyLock::new(world::now_unix_ms);

/// What tests and the relay can change of the pull request.
#[derive(Default)]
pub struct Pull {
    /// Whether it is closed without a merge.
    pub is_closed: bool,
    /// Whether the repository prefers a squash.
    pub is_squashed: bool,
    /// Whether a rule of GitHub demands a linear history.
    pub is_linear: bool,
    /// Its base, unless that is `main`.
    pub base: Option<&'static str>,
    /// Whether issue 5 is closed, which its description names.
    pub is_issue_closed: bool,
    /// How many old pull requests for another branch GitHub lists behind it.
    pub idle_ones: u64,
}

impl Stored {
    /// `None` if the path is about something else.
    pub(super) fn answer_about_pull(&mut self, method: &str, parts: &[&str], body: &Value) -> Option<(u16, Value)> {
        let answer = match (self.is_gitlab, method, parts) {
            (false, "GET", ["pulls"]) | (true, "GET", ["merge_requests"]) => Some(self.pull_request())
                .into_iter()
                .filter(|it| it["state"] == "open" || it["state"] == "opened")
                .chain((0..self.pull.idle_ones).map(|it| idle_pull_request(it + 100)))
                .collect(),
            (false, "GET", ["pulls", "1", "comments"]) => json!([]),
            (false, "GET", ["rules", "branches", "main"]) => {
                Value::from_iter(self.pull.is_linear.then(|| json!({ "type": "required_linear_history" })))
            }
            (false, "GET", ["commits", _, "status"]) => {
                let last = self.lists.get("statuses").and_then(|it| it.last());
                let shown = last.map(
                    |it| json!({ "context": it["context"], "state": it["state"], "description": it["description"] }),
                );
                json!({ "statuses": Value::from_iter(shown) })
            }
            (false, "GET" | "PATCH", ["issues", "5"]) | (true, "GET" | "PUT", ["issues", "5"]) => {
                self.pull.is_issue_closed |= body["state"] == "closed" || body["state_event"] == "close";
                let open = if self.is_gitlab { "opened" } else { "open" };
                json!({ "state": if self.pull.is_issue_closed { "closed" } else { open } })
            }
            (false, "GET" | "PATCH", ["pulls", "1"]) | (true, "GET" | "PUT", ["merge_requests", "1"]) => {
                self.pull.is_closed |= *body
                    == if self.is_gitlab { json!({ "state_event": "close" }) } else { json!({ "state": "closed" }) };
                self.pull_request()
            }
            (true, "GET", ["merge_requests", "1", "approvals"]) => {
                let reviewers =
                    self.lists.get("reviewers").into_iter().flatten().filter(|it| it["state"] == "approved");
                json!({ "approved_by": Value::from_iter(reviewers.map(|it| json!({ "user": it["user"] }))) })
            }
            (true, "GET", ["merge_requests", "1", "versions"]) => {
                json!([{ "head_commit_sha": git(&self.bare, &["rev-parse", "topic"]), "created_at": rfc3339(0) }])
            }
            // GitHub says this of every App, whatever the App may do.
            (false, "GET", ["collaborators", name, "permission"]) if name.starts_with("app") => {
                json!({ "permission": "none", "role_name": "" })
            }
            (false, "GET", ["collaborators", name, "permission"]) => {
                let id = name.strip_prefix("user")?.parse().ok()?;
                let role = if id == READER { "read" } else { "write" };
                json!({ "permission": role, "role_name": role, "user": self.account(id) })
            }
            (true, "GET", ["members", "all", id]) if id.parse() != Ok(super::RELAY_ID) => {
                json!({ "access_level": if id.parse() == Ok(READER) { 20 } else { 30 } })
            }
            (true, "GET", ["members", "all", _]) => json!({ "access_level": self.role.max(30) }),
            _ => return None,
        };
        Some((200, answer))
    }

    /// Adds the preferred method to the settings of the repository.
    pub(super) fn with_method(&self, mut settings: Value) -> Value {
        if self.is_gitlab {
            settings["squash_option"] = if self.pull.is_squashed { "always" } else { "default_off" }.into();
        } else {
            (settings["allow_merge_commit"], settings["allow_squash_merge"]) =
                (json!(!self.pull.is_squashed), json!(true));
            settings["squash_merge_commit_title"] = "PR_TITLE".into();
            settings["squash_merge_commit_message"] = "PR_BODY".into();
        }
        settings
    }

    fn account(&self, id: u64) -> Value {
        if id >= FIRST_APP && !self.is_gitlab {
            return json!({ "id": id, "login": format!("app{id}[bot]"), "type": "Bot" });
        }
        let name = if self.is_gitlab { "username" } else { "login" };
        json!({ "id": id, name: format!("user{id}") })
    }

    /// Both forges notice by themselves that it is merged.
    fn pull_request(&self) -> Value {
        let head = git(&self.bare, &["rev-parse", "topic"]);
        let is_merged = git(&self.bare, &["merge-base", "main", "topic"]) == head;
        let (Pull { is_closed, .. }, author, updated_at) =
            (&self.pull, self.account(AUTHOR), rfc3339(*OPENED_AT + self.ids * 1_000));
        let base = self.pull.base.unwrap_or("main");
        let state = match self.is_gitlab {
            true if is_merged => "merged",
            _ if is_merged || *is_closed => "closed",
            true => "opened",
            false => "open",
        };
        match self.is_gitlab {
            true => json!({
                "iid": 1, "state": state, "draft": false, "author": author, "updated_at": updated_at,
                "sha": head, "target_branch": base, "title": "Add a topic", "description": "Fixes #5"
            }),
            false => json!({
                "number": 1, "state": state, "draft": false, "user": author, "updated_at": updated_at,
                "head": { "sha": head }, "base": { "ref": base }, "title": "Add a topic", "body": "Fixes #5"
            }),
        }
    }

    fn add_item(&mut self, list: &str, mut item: Value) {
        self.ids += 1;
        item["id"] = self.ids.into();
        self.lists.entry(list.to_owned()).or_default().push(item);
    }

    /// An account comments on the pull request.
    pub fn say(&mut self, account: u64, text: &str) {
        let (list, by) = if self.is_gitlab { ("notes", "author") } else { ("comments", "user") };
        let now = rfc3339(world::now_unix_ms());
        self.add_item(list, json!({ "body": text, by: self.account(account), "created_at": now, "updated_at": now }));
    }

    /// An account submits a review on GitHub that has only a text.
    pub fn say_in_review(&mut self, account: u64, text: &str) {
        let now = rfc3339(world::now_unix_ms());
        let review = json!({ "body": text, "user": self.account(account), "state": "COMMENTED", "submitted_at": now });
        self.add_item("reviews", review);
    }

    /// An account adds a label.
    pub fn label(&mut self, account: u64, name: &str) {
        let [list, by, kind, added] = match self.is_gitlab {
            true => ["resource_label_events", "user", "action", "add"],
            false => ["events", "actor", "event", "labeled"],
        };
        let now = rfc3339(world::now_unix_ms());
        self.add_item(
            list,
            json!({ kind: added, "label": { "name": name }, by: self.account(account), "created_at": now }),
        );
    }

    /// An account approves the present head, or requests changes.
    pub fn review(&mut self, account: u64, approves: bool) {
        let user = self.account(account);
        if self.is_gitlab {
            let reviewers = self.lists.entry("reviewers".to_owned()).or_default();
            reviewers.retain(|it| it["user"] != user);
            reviewers.push(json!({ "user": user, "state": if approves { "approved" } else { "requested_changes" } }));
            if approves {
                self.add_item("notes", approval_note(&user));
            }
        } else {
            let (state, head) =
                (if approves { "APPROVED" } else { "CHANGES_REQUESTED" }, git(&self.bare, &["rev-parse", "topic"]));
            self.add_item("reviews", json!({ "user": user, "state": state, "commit_id": head }));
        }
    }
}

/// What GitLab writes among the comments when an account approves.
pub(super) fn approval_note(author: &Value) -> Value {
    let now = rfc3339(world::now_unix_ms());
    json!({ "body": "approved this merge request", "system": true, "author": author, "created_at": now, "updated_at": now })
}

fn idle_pull_request(number: u64) -> Value {
    json!({
        "number": number, "state": "open", "draft": false, "updated_at": rfc3339(0),
        "head": { "sha": format!("{number:040}") }, "base": { "ref": "other" }
    })
}
