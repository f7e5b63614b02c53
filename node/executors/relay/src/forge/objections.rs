//! Finds the forge's objections to a landing, such as a requested change or too few approvals. The relay checks for
//! them when the pull request changes, before the intent is frozen, and before it claims the landing.

use std::collections::BTreeMap;

use redlatch_types::records::{
    LandPayload, PullRequestLink, PullRequestRules, QueueAct, RequestEnd, RequestedLanding, Text,
};
use redlatch_types::{Digest, SubjectId};
use serde_json::Value;

use super::dialect::{ForgeAccount, PullRequest, time};
use super::orders::OrderAction;
use super::{ApiError, ForgeApi, ForgeKind};

/// The facts about a landing that are needed to find the forge's objections.
pub(crate) struct LandingFacts<'a> {
    pub(crate) land: &'a LandPayload,
    pub(crate) pull_request: Option<&'a PullRequestLink>,
    /// The landing request, if the landing goes through the queue.
    pub(crate) requested: Option<&'a RequestedLanding>,
    pub(crate) required: &'a RequiredApprovals,
}

/// The approvals that a landing needs on the forge, and which accounts may give them.
#[derive(Default)]
pub(crate) struct RequiredApprovals {
    pub(crate) approvals: u32,
    /// The accounts of the change's author. Their approvals are ignored.
    excluded: Vec<u64>,
    /// The accounts that persons have mapped to a subject.
    mapped: Vec<u64>,
}

impl RequiredApprovals {
    /// For a mission, `author` is its agent. The forge does not know that author, because
    /// the relay has opened the pull request.
    pub(crate) fn of(rules: &PullRequestRules, author: Option<&SubjectId>) -> RequiredApprovals {
        let of_author = rules.accounts.iter().filter(|(_, subject)| Some(subject) == author);
        let mapped = rules.accounts.iter().map(|(id, _)| *id).collect();
        RequiredApprovals { approvals: rules.approvals, excluded: of_author.map(|(id, _)| *id).collect(), mapped }
    }

    /// A copy with zero approvals, for a request that can still wait for them.
    pub(crate) fn without_approvals(self) -> RequiredApprovals {
        RequiredApprovals { approvals: 0, ..self }
    }
}

/// What the forge has against a landing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Objection {
    #[error("{0}")]
    Unreadable(ApiError),
    #[error("the repository demands approvals on its forge: open a pull request, and land that")]
    NoPullRequest,
    #[error("the pull request is closed")]
    Closed,
    #[error("the pull request is a draft: mark it as ready first")]
    Draft,
    #[error("the pull request has another head now")]
    NewHead,
    #[error("the pull request is for {0}: ask again for that branch, with --ref or a comment")]
    OtherBase(String),
    #[error("{0} has requested changes: that review must be replaced by an approval, or dismissed")]
    ChangesRequested(String),
    #[error("{0} has cancelled the landing")]
    Cancelled(String),
    #[error("the head of the pull request has {given} of {needed} approvals on the forge")]
    TooFewApprovals { given: u32, needed: u32 },
    #[error("the branch demands a linear history, and this landing has a merge commit: land it with --squash")]
    NotLinear,
}

impl Objection {
    /// The act that ends a request for this reason.
    pub(crate) fn ending_act(&self, request: Digest) -> QueueAct {
        let is_withdrawn = matches!(self, Objection::NewHead | Objection::Cancelled(_));
        let cause = if is_withdrawn { RequestEnd::Withdrawn } else { RequestEnd::Refused };
        QueueAct::End { request_id: request, cause, refusal: None, remarks: vec![Text::lossy(&self.to_string())] }
    }

    /// The first objection that follows from the pull request's state alone, as the forge shows it now.
    fn of_state(shown: &PullRequest, wanted: &PullRequestLink, branch: &Text) -> Option<Objection> {
        let all = [
            (!shown.is_open, Objection::Closed),
            (shown.head != hex::encode(&wanted.head.0), Objection::NewHead),
            (shown.base != branch.as_str(), Objection::OtherBase(shown.base.clone())),
            (shown.is_draft, Objection::Draft),
            (shown.is_blocked, Objection::ChangesRequested("a reviewer".to_owned())),
        ];
        all.into_iter().find_map(|(applies, objection)| applies.then_some(objection))
    }
}

/// GitLab does not say for which head an approval is, but writes a note for each approval, and a version for each push.
/// Returns the accounts that have approved since the merge request has had this head.
fn approvers_of_head(versions: &[Value], notes: &[Value], head: &str) -> Vec<u64> {
    let made_at = |version: &Value| time(&version["created_at"]);
    let (of_head, others): (Vec<_>, Vec<_>) = versions.iter().partition(|it| it["head_commit_sha"] == head);
    let replaced_at = others.into_iter().filter_map(made_at).max();
    let Some(pushed_at) = of_head.into_iter().filter_map(made_at).filter(|it| Some(*it) >= replaced_at).min() else {
        return Vec::new();
    };
    let approvals = notes.iter().filter(|note| note["system"] == true && note["body"] == "approved this merge request");
    approvals
        .filter(|note| time(&note["created_at"]) >= Some(pushed_at))
        .filter_map(ForgeAccount::of)
        .map(|it| it.id)
        .collect()
}

/// The latest verdict of one reviewer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReviewVerdict {
    Approves,
    RequestsChanges,
}

/// Returns the current verdict of each reviewer. `reviews` must have the oldest first. A request for changes stays in
/// force after a push or a comment. An approval is valid only for the head that it has reviewed.
fn verdicts(reviews: &[Value], head: &str) -> BTreeMap<ForgeAccount, ReviewVerdict> {
    let mut verdicts = BTreeMap::new();
    for (review, account) in reviews.iter().filter_map(|review| Some((review, ForgeAccount::of(review)?))) {
        match review["state"].as_str().unwrap_or_default() {
            _ if review["dismissed"] == true => None,
            "APPROVED" if review["commit_id"] == head => verdicts.insert(account, ReviewVerdict::Approves),
            "APPROVED" | "DISMISSED" => verdicts.remove(&account),
            "CHANGES_REQUESTED" | "REQUEST_CHANGES" | "requested_changes" => {
                verdicts.insert(account, ReviewVerdict::RequestsChanges)
            }
            _ => None,
        };
    }
    verdicts
}

fn is_mapped_app(account: &ForgeAccount, mapped: &[u64]) -> bool {
    mapped.contains(&account.id) && !account.is_of_workflows()
}

impl ForgeApi {
    /// Whether an account may order, cancel and approve a landing. GitHub does not tell an App's permissions, so an App
    /// is a writer only if persons have mapped it to a subject.
    pub(crate) async fn is_writer(
        &self,
        account: &ForgeAccount,
        required: &RequiredApprovals,
    ) -> Result<bool, ApiError> {
        if account.is_app { Ok(is_mapped_app(account, &required.mapped)) } else { self.may_write(account).await }
    }

    /// The first objection to a landing. Too few approvals come last, because a request can wait for them.
    pub(crate) async fn objection(&self, landing: &LandingFacts<'_>) -> Result<Option<Objection>, ApiError> {
        let Some(wanted) = landing.pull_request else {
            let is_new_ref = landing.land.old.0.is_empty();
            return Ok((landing.required.approvals > 0 && !is_new_ref).then_some(Objection::NoPullRequest));
        };
        match self.objection_in(wanted, landing).await {
            Err(error) if error.is_hidden() => Ok(Some(Objection::Unreadable(error))),
            found => found,
        }
    }

    async fn objection_in(
        &self,
        wanted: &PullRequestLink,
        landing: &LandingFacts<'_>,
    ) -> Result<Option<Objection>, ApiError> {
        let shown = self.pull_request(wanted.number).await?;
        if let Some(objection) = Objection::of_state(&shown, wanted, &landing.land.resource.reference) {
            return Ok(Some(objection));
        }
        if let Some(request) = landing.requested {
            // Look for a cancel that came after the request. Forges record whole seconds, so round the time down.
            let signed_at = request.requested_at / 1_000 * 1_000;
            // The time and id of the order behind the request. An agent's own request has no order, so its id is 0.
            let (asked_at, order_id) =
                request.asker.as_ref().map_or((signed_at, 0), |asker| (asker.asked_at, asker.order_id));
            let mut orders = self.orders(wanted.number).await?;
            orders.retain(|order| order.action == OrderAction::Cancel && order.may_follow(asked_at, order_id));
            if let Some(order) = self.last_of_a_writer(&orders, landing.required).await? {
                return Ok(Some(Objection::Cancelled(order.account.name.clone())));
            }
        }
        let mut approvals = 0;
        let required = landing.required;
        for (account, verdict) in self.verdicts(&shown).await? {
            match verdict {
                // Skip approvals that are not needed any more, and those of the author.
                ReviewVerdict::Approves
                    if approvals >= required.approvals || Some(&account) == shown.author.as_ref() => {}
                ReviewVerdict::Approves if required.excluded.contains(&account.id) => {}
                // Even an unmapped App may request changes: it can review only if an administrator has installed it.
                ReviewVerdict::RequestsChanges if account.is_app => {
                    return Ok(Some(Objection::ChangesRequested(account.name)));
                }
                _ if !self.is_writer(&account, required).await? => {}
                ReviewVerdict::Approves => approvals += 1,
                ReviewVerdict::RequestsChanges => return Ok(Some(Objection::ChangesRequested(account.name))),
            }
        }
        Ok((approvals < required.approvals)
            .then_some(Objection::TooFewApprovals { given: approvals, needed: required.approvals }))
    }

    async fn verdicts(&self, shown: &PullRequest) -> Result<BTreeMap<ForgeAccount, ReviewVerdict>, ApiError> {
        let path = |list| format!("{}/{}/{list}", self.pulls_path(), shown.number);
        Ok(match self.config.kind {
            ForgeKind::Github => verdicts(&self.list(&path("reviews")).await?, &shown.head),
            ForgeKind::Gitea => verdicts(&self.list_without_links(&path("reviews")).await?, &shown.head),
            ForgeKind::Gitlab => {
                let approvals = self.get(&path("approvals")).await?;
                let approvers = approvals["approved_by"].as_array().into_iter().flatten().filter_map(ForgeAccount::of);
                let mut approvers = Vec::from_iter(approvers);
                if !approvers.is_empty() {
                    let versions = self.list(&path("versions")).await?;
                    let of_head = approvers_of_head(&versions, &self.list(&path("notes")).await?, &shown.head);
                    approvers.retain(|it| of_head.contains(&it.id));
                }
                let objections = verdicts(&self.list(&path("reviewers")).await?, &shown.head);
                approvers.into_iter().map(|it| (it, ReviewVerdict::Approves)).chain(objections).collect()
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_account_of_all_workflows_is_no_writer_even_if_persons_have_mapped_it() {
        let app = |login| ForgeAccount::of(&json!({ "user": { "id": 9, "login": login, "type": "Bot" } })).unwrap();
        let writes = ["renovate[bot]", "github-actions[bot]"].map(|it| is_mapped_app(&app(it), &[9]));
        assert_eq!(writes, [true, false]);
    }

    #[test]
    fn an_approval_on_gitlab_counts_only_after_the_push_of_the_head() {
        let at = |minute| format!("2026-01-01T10:0{minute}:00.000Z");
        let version = |(head, minute)| json!({ "head_commit_sha": head, "created_at": at(minute) });
        let note = |(minute, system)| {
            let author = json!({ "id": minute, "username": "ann" });
            json!({ "author": author, "body": "approved this merge request", "system": system, "created_at": at(minute) })
        };
        let versions = [("new", 7), ("new", 5), ("old", 3), ("new", 1)].map(version);
        let notes = [(2, true), (4, true), (6, true), (8, false)].map(note);
        assert_eq!(approvers_of_head(&versions, &notes, "new"), [6]);
        assert_eq!(approvers_of_head(&versions, &notes, "unlisted"), [0; 0]);
    }

    #[test]
    fn a_request_for_changes_outlives_a_push_and_an_approval_does_not() {
        let review = |text: &str| {
            let (state, commit) = text.split_once('@').unwrap();
            json!({ "user": { "id": 2, "login": "ann" }, "state": state, "commit_id": commit })
        };
        for (reviews, verdict) in [
            ("CHANGES_REQUESTED@old COMMENTED@new PENDING@new", Some(ReviewVerdict::RequestsChanges)),
            ("APPROVED@new REQUEST_CHANGES@new REQUEST_REVIEW@", Some(ReviewVerdict::RequestsChanges)),
            ("CHANGES_REQUESTED@old APPROVED@new", Some(ReviewVerdict::Approves)),
            ("APPROVED@old", None),
            ("APPROVED@new DISMISSED@new", None),
        ] {
            let found = verdicts(&Vec::from_iter(reviews.split(' ').map(review)), "new");
            assert_eq!(found.into_values().next(), verdict, "{reviews}");
        }
    }
}
