//! A repository in which callers open pull requests through the API, and comment, label, review and merge there.

use std::collections::BTreeMap;

use redlatch_base::world;
use redlatch_fakes::git::run as git;
use redlatch_types::time::rfc3339;
use serde_json::{Value, json};

use super::{ADMIN_TOKEN, RELAY_ID, Stored};

/// The labels of the repository, and the pull request and the issue that were opened last.
#[derive(Default)]
pub struct Opened {
    /// The labels of the repository.
    pub labels: Vec<Value>,
    /// Whether the pull request is open.
    pub is_open: bool,
    /// Whether an edit keeps the time of a comment's last change.
    pub hides_edits: bool,
    /// Whether the issue is open.
    pub is_issue_open: bool,
    number: u64,
    branch: String,
    base: String,
    head: String,
    updated_at: String,
    is_merged: bool,
    /// Its comments, events, reviews and statuses.
    lists: BTreeMap<&'static str, Vec<Value>>,
}

/// One call.
struct Call<'a> {
    is_admin: bool,
    method: &'a str,
    parts: &'a [&'a str],
    body: &'a Value,
}

/// The time as forges show it, in whole seconds.
fn now() -> String {
    rfc3339(world::now_unix_ms() / 1_000 * 1_000)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl Stored {
    /// `None` if the path is about something else, or if the server has its fixed pull request.
    pub(super) fn answer_about_opened(
        &mut self,
        is_admin: bool,
        method: &str,
        parts: &[&str],
        body: &Value,
    ) -> Option<(u16, Value)> {
        let mut opened = self.opened.take()?;
        let call = Call { is_admin, method, parts, body };
        self.follow_branches(&mut opened);
        let answer = self.about_state(&mut opened, &call).or_else(|| self.about_lists(&mut opened, &call));
        self.opened = Some(opened);
        answer
    }

    /// Both forges notice a push to the branch, and a base that has the head.
    fn follow_branches(&self, opened: &mut Opened) {
        if !opened.is_open {
            return;
        }
        opened.head = git(&self.bare, &["rev-parse", &format!("refs/heads/{}", opened.branch)]);
        let folder = if self.is_gitlab { "merge-requests" } else { "pull" };
        git(&self.bare, &["update-ref", &format!("refs/{folder}/{}/head", opened.number), &opened.head]);
        opened.is_merged = git(&self.bare, &["rev-parse", &format!("refs/heads/{}", opened.base)]) == opened.head;
        opened.is_open = !opened.is_merged;
    }

    fn caller(&self, is_admin: bool) -> Value {
        let id = if is_admin { 1 } else { RELAY_ID };
        let name = if self.is_gitlab { "username" } else { "login" };
        json!({ "id": id, name: format!("user{id}") })
    }

    fn show_opened(&self, opened: &Opened) -> Value {
        let Opened { number, branch, base, head, updated_at, .. } = opened;
        let author = self.caller(false);
        let title = "A pull request";
        if self.is_gitlab {
            let ended = if opened.is_merged { "merged" } else { "closed" };
            return json!({
                "iid": number, "title": title, "state": if opened.is_open { "opened" } else { ended }, "draft": false,
                "author": author, "updated_at": updated_at, "sha": head, "source_branch": branch, "target_branch": base
            });
        }
        json!({
            "number": number, "title": title, "state": if opened.is_open { "open" } else { "closed" }, "draft": false,
            "user": author, "updated_at": updated_at, "head": { "sha": head, "ref": branch }, "base": { "ref": base }
        })
    }

    fn about_state(&mut self, opened: &mut Opened, call: &Call<'_>) -> Option<(u16, Value)> {
        let body = call.body;
        Some(match (call.method, call.parts) {
            ("POST", ["pulls" | "merge_requests"]) => {
                let [from, to] = if self.is_gitlab { ["source_branch", "target_branch"] } else { ["head", "base"] };
                opened.number += 1;
                opened.branch = text(&body[from]);
                opened.base = text(&body[to]);
                opened.is_open = true;
                opened.updated_at = now();
                opened.lists.clear();
                self.follow_branches(opened);
                (201, self.show_opened(opened))
            }
            ("GET", ["pulls" | "merge_requests"]) => {
                (200, Value::from_iter(opened.is_open.then(|| self.show_opened(opened))))
            }
            (_, ["pulls" | "merge_requests", _]) => {
                opened.is_open &= body["state"] != "closed" && body["state_event"] != "close";
                if let Some(name) = body.get("add_labels") {
                    let event =
                        json!({ "action": "add", "label": { "name": name }, "user": self.caller(call.is_admin) });
                    self.add_to(opened, "events", event);
                }
                (200, self.show_opened(opened))
            }
            ("PUT", [_, _, "merge"]) => {
                let status = match self.judge_push(&format!("{ADMIN_TOKEN} refs/heads/{} update", opened.base)).as_str()
                {
                    "ok" => 200,
                    _ if self.is_gitlab => 401,
                    _ => 405,
                };
                (status, json!({}))
            }
            (_, ["issues"] | ["issues", _]) => {
                let is_new = call.method == "POST";
                opened.is_issue_open = is_new || (opened.is_issue_open && call.method == "GET");
                let [number, open] = if self.is_gitlab { ["iid", "opened"] } else { ["number", "open"] };
                let issue = json!({ number: 900, "state": if opened.is_issue_open { open } else { "closed" } });
                (if is_new { 201 } else { 200 }, issue)
            }
            ("GET", ["rules", "branches", _]) => {
                let rulesets = self.all("rulesets").into_iter().filter(|it| it["target"] == "branch");
                (200, rulesets.flat_map(|it| it["rules"].as_array().cloned().unwrap_or_default()).collect())
            }
            ("GET", ["labels"]) => (200, json!(opened.labels)),
            ("POST", ["labels"]) => {
                self.ids += 1;
                let label = json!({ "id": self.ids, "name": body["name"] });
                opened.labels.push(label.clone());
                (201, label)
            }
            (method, ["labels", name]) => {
                let is_named = |it: &Value| it["name"] == *name || name.parse::<u64>().is_ok_and(|id| it["id"] == id);
                match opened.labels.iter().position(is_named) {
                    None => (404, Value::Null),
                    Some(at) if method == "DELETE" => (204, opened.labels.remove(at)),
                    Some(at) => (200, opened.labels[at].clone()),
                }
            }
            _ => return None,
        })
    }

    fn about_lists(&mut self, opened: &mut Opened, call: &Call<'_>) -> Option<(u16, Value)> {
        let body = call.body;
        let caller = self.caller(call.is_admin);
        let all = |list: &str| opened.lists.get(list).cloned().unwrap_or_default();
        Some(match (call.method, call.parts) {
            ("GET", ["issues" | "merge_requests", _, "comments" | "notes"]) => (200, all("comments").into()),
            ("GET", ["issues" | "merge_requests", _, "events" | "resource_label_events"]) => {
                (200, all("events").into())
            }
            ("GET", ["pulls", _, "reviews"]) => (200, all("reviews").into()),
            ("GET", ["pulls", _, "comments"] | ["merge_requests", _, "reviewers"]) => (200, json!([])),
            ("GET", ["merge_requests", _, "approvals"]) => (200, json!({ "approved_by": all("approvals") })),
            ("GET", ["merge_requests", _, "versions"]) => {
                (200, json!([{ "head_commit_sha": opened.head, "created_at": rfc3339(0) }]))
            }
            ("GET", ["commits", _, "status"]) => (200, json!({ "statuses": Vec::from_iter(all("statuses").pop()) })),
            ("GET", ["repository", "commits", _, "statuses"]) => (200, Value::from_iter(all("statuses").pop())),
            ("POST", ["statuses", _]) => {
                let mut status = body.clone();
                let state = status.as_object_mut()?.remove("state")?;
                status[if self.is_gitlab { "status" } else { "state" }] = state;
                opened.lists.entry("statuses").or_default().push(status.clone());
                (201, status)
            }
            ("POST", [_, _, "comments" | "notes"]) => {
                let by = if self.is_gitlab { "author" } else { "user" };
                let mut comment = json!({ "body": body["body"], by: caller, "updated_at": null });
                if !self.is_gitlab && !call.is_admin && !self.settings.is_account {
                    comment["performed_via_github_app"] = json!({ "id": RELAY_ID });
                }
                (201, self.add_to(opened, "comments", comment))
            }
            ("PATCH" | "PUT", [.., "comments" | "notes", id]) => {
                let id: u64 = id.parse().ok()?;
                let comment = opened.lists.get_mut("comments")?.iter_mut().find(|it| it["id"] == id)?;
                comment["body"] = body["body"].clone();
                if !opened.hides_edits {
                    comment["updated_at"] = now().into();
                }
                (200, comment.clone())
            }
            ("POST", ["issues", _, "labels"]) => {
                let event = json!({ "event": "labeled", "label": { "name": body["labels"][0] }, "actor": caller });
                self.add_to(opened, "events", event);
                (200, json!(opened.labels))
            }
            ("POST", ["pulls", _, "reviews"]) => {
                self.ids += 1;
                let state = match body["event"].as_str()? {
                    "APPROVE" => "APPROVED",
                    "REQUEST_CHANGES" => "CHANGES_REQUESTED",
                    _ => "COMMENTED",
                };
                let review = json!({
                    "id": self.ids, "user": caller, "state": state, "body": body["body"], "commit_id": opened.head,
                    "submitted_at": now()
                });
                opened.lists.entry("reviews").or_default().push(review.clone());
                (200, review)
            }
            ("POST", ["merge_requests", _, "approve"]) => {
                opened.lists.entry("approvals").or_default().push(json!({ "user": caller }));
                self.add_to(opened, "comments", super::pulls::approval_note(&caller));
                (201, json!({}))
            }
            _ => return None,
        })
    }

    /// Adds a comment or an event. That also changes the pull request.
    fn add_to(&mut self, opened: &mut Opened, list: &'static str, mut item: Value) -> Value {
        self.ids += 1;
        opened.updated_at = now();
        item["id"] = self.ids.into();
        item["created_at"] = opened.updated_at.as_str().into();
        if let Some(time) = item.get_mut("updated_at") {
            *time = opened.updated_at.as_str().into();
        }
        opened.lists.entry(list).or_default().push(item.clone());
        item
    }
}
