//! The trials of `gate rehearse` on a pull request. The administrator's token plays a user who comments, labels and
//! reviews. Each trial then checks that the relay, with its own token, sees what that user has done.

use std::time::Duration;

use http::{Method, StatusCode};
use redlatch_base::world::{self, Monotonic};
use redlatch_gate::push::BRANCHES;
use redlatch_types::records::{GitRef, LandPayload, PullRequestLink, Text};
use redlatch_types::{Bytes, Name};
use serde_json::{Value, json};

use super::objections::{LandingFacts, Objection, RequiredApprovals};
use super::orders::LABEL;
use super::{ApiError, CommitState, ForgeApi, ForgeKind, OrderAction, PullRequest};

/// The common prefix of a rehearsal's branches.
pub(crate) const FOLDER: &str = "refs/heads/redlatch-rehearsal/";
/// The branch that a rehearsal protects.
pub(crate) const BASE: &str = "refs/heads/redlatch-rehearsal/base";
/// The branch of its pull request.
pub(crate) const TOPIC: &str = "refs/heads/redlatch-rehearsal/topic";

/// The title of its pull request and of its issue.
const TITLE: &str = "Rehearsal of redlatch";

/// How long a forge may take to show a change, and the pause between two polls.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Forges record times in whole seconds, so two actions must be this far apart to get different times.
const TIME_STEP: Duration = Duration::from_millis(1_100);

/// The settings of a repository from which the relay takes the method and the message of a landing.
const MERGE_SETTINGS: &str = "allow_merge_commit allow_squash_merge allow_rebase_merge merge_commit_title \
    merge_commit_message squash_merge_commit_title squash_merge_commit_message squash_option merge_method \
    merge_commit_template squash_commit_template default_merge_style";

/// The result of one trial. Each text is the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TrialResult {
    Holds,
    /// The relay works, but with a limitation.
    Limited(String),
    Fails(String),
    /// The forge has not answered.
    Unknown(String),
    Skipped(String),
}

impl TrialResult {
    /// Holds, unless there is a reason against the assumption.
    pub(crate) fn unless(reason: Option<String>) -> TrialResult {
        reason.map_or(TrialResult::Holds, TrialResult::Fails)
    }

    pub(crate) fn holds_if(holds: bool, otherwise: &str) -> TrialResult {
        TrialResult::unless((!holds).then(|| otherwise.to_owned()))
    }
}

/// Polls `is_shown` until it returns `true`. Returns `false` if that has not happened after `NOTICE_TIMEOUT`.
pub(crate) async fn eventually<E>(is_shown: impl AsyncFn() -> Result<bool, E>) -> Result<bool, E> {
    let started = Monotonic::now();
    while !is_shown().await? {
        if started.elapsed() >= NOTICE_TIMEOUT {
            return Ok(false);
        }
        world::sleep(POLL_INTERVAL).await;
    }
    Ok(true)
}

fn topic() -> &'static str {
    &TOPIC[BRANCHES.len()..]
}

impl ForgeApi {
    /// Opens the pull request of a rehearsal, and returns its number.
    pub(crate) async fn open_rehearsal(&self) -> Result<u64, ApiError> {
        Ok(self.open_pull_request(topic(), BASE, TITLE).await?.number)
    }

    /// The open pull request of a rehearsal, as the list shows it.
    pub(crate) async fn listed_rehearsal(&self) -> Result<Option<PullRequest>, ApiError> {
        self.pull_request_from(topic(), BASE).await
    }

    /// Closes that pull request without a merge.
    pub(crate) async fn close_rehearsal(&self) -> Result<(), ApiError> {
        let open = match self.listed_rehearsal().await {
            Ok(Some(open)) => open,
            Err(error) if !error.is_hidden() => return Err(error),
            // The repository can have switched its pull requests off.
            _ => return Ok(()),
        };
        let (method, body) = match self.config.kind {
            ForgeKind::Gitlab => (Method::PUT, json!({ "state_event": "close" })),
            ForgeKind::Github | ForgeKind::Gitea => (Method::PATCH, json!({ "state": "closed" })),
        };
        self.call(method, &format!("{}/{}", self.pulls_path(), open.number), &body).await.map(drop)
    }

    /// Whether the relay sees the settings that `admin` sees, and on GitHub the rules of a branch.
    pub(crate) async fn try_settings(&self, admin: &ForgeApi) -> Result<TrialResult, ApiError> {
        let relay_view = self.get("").await?;
        let admin_view = admin.get("").await?;
        let hidden = Vec::from_iter(MERGE_SETTINGS.split(' ').filter(|name| relay_view[name] != admin_view[name]));
        Ok(if !hidden.is_empty() {
            TrialResult::Limited(format!("the relay cannot read {}, so it uses defaults", hidden.join(", ")))
        } else if self.config.kind == ForgeKind::Github && self.branch_rules(BASE).await?.is_empty() {
            TrialResult::Limited("the relay sees no rule of a branch, so it can choose a forbidden method".to_owned())
        } else {
            TrialResult::Holds
        })
    }

    /// Reads the list of pull requests twice. The forge should answer the second request with "not modified".
    pub(crate) async fn try_unchanged_answer(&self) -> Result<TrialResult, ApiError> {
        let read = async || self.exchange(Method::GET, self.pulls_path(), &Value::Null, &[]).await;
        read().await?;
        Ok(if read().await?.status() == StatusCode::NOT_MODIFIED {
            TrialResult::Holds
        } else {
            TrialResult::Limited("the forge sends each list again, which counts if it limits the rate".to_owned())
        })
    }

    /// `admin` opens an issue, and the relay closes it.
    pub(crate) async fn try_issue(&self, admin: &ForgeApi) -> Result<TrialResult, ApiError> {
        let opened = match admin.call(Method::POST, "issues", &json!({ "title": TITLE })).await {
            Err(error @ ApiError::Refused { .. }) => return Ok(TrialResult::Skipped(error.to_string())),
            opened => opened?,
        };
        let number = opened["number"].as_u64().or(opened["iid"].as_u64()).unwrap_or(0);
        let closed = self.close_issue(number).await;
        let is_closed = admin.get(&format!("issues/{number}")).await?["state"] == "closed";
        admin.close_issue(number).await?;
        match closed {
            Ok(()) if is_closed => Ok(TrialResult::Holds),
            Ok(()) => Ok(TrialResult::Limited("the issue stays open".to_owned())),
            Err(error @ ApiError::Refused { .. }) => Ok(TrialResult::Limited(format!("issues stay open: {error}"))),
            Err(error) => Err(error),
        }
    }

    /// The id of the label that asks for a landing, if the repository has it.
    pub(crate) async fn landing_label(&self) -> Result<Option<u64>, ApiError> {
        let is_landing_label =
            |label: &&Value| label["name"].as_str().is_some_and(|name| name.eq_ignore_ascii_case(LABEL));
        Ok(self.list("labels").await?.iter().find(is_landing_label).and_then(|it| it["id"].as_u64()))
    }

    pub(crate) async fn create_landing_label(&self) -> Result<CreatedLabel, ApiError> {
        let is_github = self.config.kind == ForgeKind::Github;
        let label = json!({ "name": LABEL, "color": if is_github { "cc0000" } else { "#cc0000" } });
        let id = self.call(Method::POST, "labels", &label).await?["id"].as_u64().unwrap_or(0);
        let path = if is_github { format!("labels/{LABEL}") } else { format!("labels/{id}") };
        Ok(CreatedLabel { id, path })
    }
}

pub(crate) struct CreatedLabel {
    pub(crate) id: u64,
    /// The label's path in the API.
    pub(crate) path: String,
}

/// The orders that ask for a landing.
struct LandingOrders {
    count: usize,
    is_any_from_writer: bool,
}

/// The pull request of a rehearsal.
pub(crate) struct PullTrials<'a> {
    pub(crate) relay: &'a ForgeApi,
    pub(crate) admin: &'a ForgeApi,
    pub(crate) repository: &'a Name,
    pub(crate) number: u64,
    /// The head that the relay has pushed last.
    pub(crate) head: &'a [u8],
}

impl PullTrials<'_> {
    fn kind(&self) -> ForgeKind {
        self.relay.config.kind
    }

    fn path(&self, rest: &str) -> String {
        format!("{}/{}{rest}", self.relay.pulls_path(), self.number)
    }

    pub(crate) async fn comment(&self) -> Result<TrialResult, ApiError> {
        let mut id = None;
        for text in ["A first text.", "A second text."] {
            self.relay.comment(self.number, id, text).await?;
            match self.relay.own_comment(self.number).await? {
                Some(own) if own.text.trim() == text => id = Some(own.id),
                _ => {
                    return Ok(TrialResult::Fails(
                        "the relay does not find the comment that it has written".to_owned(),
                    ));
                }
            }
        }
        Ok(TrialResult::Holds)
    }

    pub(crate) async fn status(&self) -> Result<TrialResult, ApiError> {
        let commit = hex::encode(self.head);
        let text = "A rehearsal of redlatch";
        self.relay.set_status(&commit, CommitState::Pending, text, None).await?;
        self.relay.set_status(&commit, CommitState::Success, text, None).await?;
        let is_shown = eventually(async || self.relay.status(&commit).await.map(|it| it.text == text)).await?;
        Ok(TrialResult::holds_if(is_shown, "the commit does not show the relay's status"))
    }

    async fn landing_orders(&self) -> Result<LandingOrders, ApiError> {
        let mut orders = self.relay.orders(self.number).await?;
        orders.retain(|order| matches!(order.action, OrderAction::Land(_)));
        let is_any_from_writer = self.relay.last_of_a_writer(&orders, &RequiredApprovals::default()).await?.is_some();
        Ok(LandingOrders { count: orders.len(), is_any_from_writer })
    }

    /// Gives an order as the administrator, with this API call, and checks that the relay finds it. The list of pull
    /// requests must show a change too, because the relay reads the orders of a pull request only then.
    async fn order(&self, method: Method, path: &str, body: &Value) -> Result<TrialResult, ApiError> {
        let version = async || {
            let listed = self.relay.last_changed_pull_requests(1).await?;
            Ok::<_, ApiError>(listed.into_iter().find(|it| it.number == self.number).map(|it| it.version))
        };
        let before = self.landing_orders().await?.count;
        world::sleep(TIME_STEP).await;
        let old_version = version().await?;
        self.admin.call(method, path, body).await?;
        if !eventually(async || version().await.map(|it| it != old_version)).await? {
            return Ok(TrialResult::Fails("the list of pull requests shows no change".to_owned()));
        }
        if !eventually(async || self.landing_orders().await.map(|it| it.count > before)).await? {
            return Ok(TrialResult::Fails("the relay does not find the order".to_owned()));
        }
        let may_write = self.landing_orders().await?.is_any_from_writer;
        Ok(TrialResult::holds_if(may_write, "the forge does not tell the relay that the administrator may write"))
    }

    pub(crate) async fn order_by_comment(&self) -> Result<TrialResult, ApiError> {
        self.order(Method::POST, &self.admin.comments_path(self.number), &json!({ "body": "/land" })).await
    }

    pub(crate) async fn order_by_label(&self, label_id: u64) -> Result<TrialResult, ApiError> {
        let labels = format!("issues/{}/labels", self.number);
        match self.kind() {
            ForgeKind::Github => self.order(Method::POST, &labels, &json!({ "labels": [LABEL] })).await,
            ForgeKind::Gitea => self.order(Method::POST, &labels, &json!({ "labels": [label_id] })).await,
            ForgeKind::Gitlab => self.order(Method::PUT, &self.path(""), &json!({ "add_labels": LABEL })).await,
        }
    }

    /// Writes a comment, and then edits it to `/land`. The relay must not treat that as an order.
    pub(crate) async fn edited_comment(&self) -> Result<TrialResult, ApiError> {
        let before = self.landing_orders().await?.count;
        let written =
            self.admin.call(Method::POST, &self.admin.comments_path(self.number), &json!({ "body": "No." })).await?;
        let path = self.admin.comment_path(self.number, written["id"].as_u64().unwrap_or(0));
        let method = if self.kind() == ForgeKind::Gitlab { Method::PUT } else { Method::PATCH };
        world::sleep(TIME_STEP).await;
        self.admin.call(method, &path, &json!({ "body": "/land" })).await?;
        let after = self.landing_orders().await?.count;
        Ok(TrialResult::holds_if(after <= before, "the forge hides the edit, so one account can ask in another's name"))
    }

    /// Polls the relay's objection to a landing of `head` that needs one approval. Returns whether `is_expected`
    /// accepts the objection, or its absence, before the timeout.
    async fn wait_for_objection(
        &self,
        head: &[u8],
        is_expected: impl Fn(Option<Objection>) -> bool,
    ) -> Result<bool, ApiError> {
        let resource = GitRef { repository: self.repository.clone(), reference: Text::lossy(BASE) };
        let land = LandPayload { resource, old: Bytes::default(), new: Bytes(head.to_vec()) };
        let wanted = PullRequestLink { number: self.number, head: land.new.clone() };
        let mut required = RequiredApprovals::default();
        required.approvals = 1;
        let landing = LandingFacts { land: &land, pull_request: Some(&wanted), requested: None, required: &required };
        eventually(async || self.relay.objection(&landing).await.map(&is_expected)).await
    }

    /// Checks that the relay objects to a landing of `old_head`. The caller has pushed a new commit on top of it.
    pub(crate) async fn new_head(&self, old_head: &[u8]) -> Result<TrialResult, ApiError> {
        let objects = self.wait_for_objection(old_head, |it| it == Some(Objection::NewHead)).await?;
        Ok(TrialResult::holds_if(objects, "the pull request still shows its old head"))
    }

    async fn review(&self, event: &str, text: &str) -> Result<(), ApiError> {
        let review = json!({ "event": event, "body": text, "commit_id": hex::encode(self.head) });
        self.admin.call(Method::POST, &self.path("/reviews"), &review).await.map(drop)
    }

    pub(crate) async fn cancel_in_review(&self) -> Result<TrialResult, ApiError> {
        if self.kind() == ForgeKind::Gitlab {
            return Ok(TrialResult::Skipped("on GitLab the text of a review is a comment".to_owned()));
        }
        self.review("COMMENT", "/land cancel").await?;
        let has_cancel = async || {
            self.relay.orders(self.number).await.map(|all| all.iter().any(|it| it.action == OrderAction::Cancel))
        };
        Ok(TrialResult::holds_if(eventually(has_cancel).await?, "the relay does not find the order"))
    }

    pub(crate) async fn changes_requested(&self) -> Result<TrialResult, ApiError> {
        if self.kind() == ForgeKind::Gitlab {
            return Ok(TrialResult::Skipped("GitLab's REST API has no call that requests changes".to_owned()));
        }
        self.review("REQUEST_CHANGES", TITLE).await?;
        let objects = self
            .wait_for_objection(self.head, |objection| matches!(objection, Some(Objection::ChangesRequested(_))))
            .await?;
        Ok(TrialResult::holds_if(objects, "the relay does not see the administrator's review"))
    }

    pub(crate) async fn approval(&self) -> Result<TrialResult, ApiError> {
        match self.kind() {
            ForgeKind::Github => self.review("APPROVE", TITLE).await?,
            ForgeKind::Gitea => self.review("APPROVED", TITLE).await?,
            ForgeKind::Gitlab => drop(self.admin.call(Method::POST, &self.path("/approve"), &json!({})).await?),
        }
        let is_approved = self.wait_for_objection(self.head, |it| it.is_none()).await?;
        Ok(TrialResult::holds_if(is_approved, "the relay does not count the administrator's approval"))
    }

    pub(crate) async fn merge_button(&self) -> Result<TrialResult, ApiError> {
        let (method, body) = match self.kind() {
            ForgeKind::Github | ForgeKind::Gitlab => (Method::PUT, json!({})),
            ForgeKind::Gitea => (Method::POST, json!({ "Do": "merge" })),
        };
        match self.admin.call(method, &self.path("/merge"), &body).await {
            Ok(_) => Ok(TrialResult::Fails("the administrator has merged the pull request".to_owned())),
            Err(ApiError::Refused { status: 403 | 405 | 422, .. }) => Ok(TrialResult::Holds),
            // That is GitLab's answer to an account that may not merge.
            Err(ApiError::Unauthorized(_)) if self.kind() == ForgeKind::Gitlab => Ok(TrialResult::Holds),
            Err(error) => Err(error),
        }
    }

    /// Checks that the pull request ends after the caller has landed its head. GitHub and GitLab should notice the
    /// landing by themselves. Gitea must be told.
    pub(crate) async fn merged(&self) -> Result<TrialResult, ApiError> {
        let has_ended = async || self.relay.pull_request(self.number).await.map(|it| !it.is_open);
        if self.kind() != ForgeKind::Gitea && eventually(&has_ended).await? {
            return Ok(TrialResult::Holds);
        }
        self.relay.close(self.number, &hex::encode(self.head)).await?;
        if !eventually(&has_ended).await? {
            return Ok(TrialResult::Fails("the pull request stays open".to_owned()));
        }
        Ok(match self.kind() {
            ForgeKind::Gitea => TrialResult::Holds,
            ForgeKind::Github | ForgeKind::Gitlab => TrialResult::Limited(
                "the forge has not noticed the merge, so the relay has closed the pull request".to_owned(),
            ),
        })
    }
}
