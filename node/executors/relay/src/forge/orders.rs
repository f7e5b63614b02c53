//! Reads the orders in a pull request: the comments, reviews and label changes with which an account asks the relay
//! for a landing, or cancels one. Also writes the relay's replies to orders.

pub(super) mod words;

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use serde_json::{Value, json};

use super::dialect::{ForgeAccount, time};
use super::{ApiError, ForgeApi, ForgeKind, RequiredApprovals};

/// The label that asks for a landing.
pub(super) const LABEL: &str = "land";
/// How each comment of the relay begins. Such a comment is never an order, although its text may mention `/land`.
const OWN_COMMENT_PREFIX: &str = "<!-- redlatch";

/// What an account asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OrderAction {
    /// A landing, with the digits after `/land`. They are empty, or should be the head's id or a prefix of it.
    Land(String),
    Cancel,
    /// A doubtful order for a landing. The relay replies to it, but does not obey it.
    Unclear(UnclearReason),
}

/// Why the relay does not obey an order for a landing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnclearReason {
    /// It is misspelt, has other words, or is not in the first line.
    Words,
    /// The comment was edited, and another account may have made that edit.
    Edited,
    /// The order is in a review, and the forge does not show whether a review was edited.
    InReview,
    /// The pull request's base branch has changed since the order.
    OtherBase,
}

/// Where an order is written. Each source has its own sequence of ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OrderSource {
    Comment,
    Review,
    Label,
}

/// A comment, a review or a change of the label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ForgeOrder {
    /// The forge's time, in milliseconds since 1970.
    pub(crate) at: u64,
    pub(crate) id: u64,
    pub(crate) account: ForgeAccount,
    pub(crate) action: OrderAction,
    pub(crate) source: OrderSource,
    /// Whether the relay has already replied to this order.
    pub(crate) is_answered: bool,
}

impl ForgeOrder {
    /// The order in a comment or review, if it has one.
    fn of_text(item: &Value, source: OrderSource) -> Option<ForgeOrder> {
        let text =
            item["body"].as_str().filter(|body| !body.starts_with(OWN_COMMENT_PREFIX) && item["system"] != true)?;
        let order = ForgeOrder::of(item, words::action_in(text)?, source)?;
        let edited_at = time(&item["updated_at"]);
        Some(match order.action {
            // An edit may have added the cancel, so use the time of the last edit.
            OrderAction::Cancel => ForgeOrder { at: order.at.max(edited_at.unwrap_or(0)), ..order },
            _ if source == OrderSource::Review => {
                ForgeOrder { action: OrderAction::Unclear(UnclearReason::InReview), ..order }
            }
            _ if edited_at != Some(order.at) => {
                ForgeOrder { action: OrderAction::Unclear(UnclearReason::Edited), ..order }
            }
            _ => order,
        })
    }

    /// The order in a change of the label `land`. Adding the label asks for a landing, and removing it cancels.
    fn of_event(event: &Value) -> Option<ForgeOrder> {
        // The three tests are for GitHub, GitLab and Gitea, in this order.
        let is_added = event["event"] == "labeled" || event["action"] == "add" || event["body"] == "1";
        if !event["label"]["name"].as_str()?.eq_ignore_ascii_case(LABEL) {
            return None;
        }
        ForgeOrder::of(
            event,
            if is_added { OrderAction::Land(String::new()) } else { OrderAction::Cancel },
            OrderSource::Label,
        )
    }

    fn of(item: &Value, action: OrderAction, source: OrderSource) -> Option<ForgeOrder> {
        let at = time(&item["created_at"]).or(time(&item["submitted_at"]))?;
        Some(ForgeOrder {
            at,
            id: item["id"].as_u64()?,
            account: ForgeAccount::of(item)?,
            action,
            source,
            is_answered: false,
        })
    }

    /// Whether both are the same item of the forge, even if its text has changed.
    pub(crate) fn is_same(&self, other: &ForgeOrder) -> bool {
        (self.at, self.id, self.source) == (other.at, other.id, other.source)
    }

    /// Whether this order may have come after the order with this time and id. The ids of reviews are not comparable
    /// with other ids, so a review in the same second may be the later one.
    pub(super) fn may_follow(&self, at: u64, id: u64) -> bool {
        (self.at, self.id) > (at, id) || (self.at == at && self.source == OrderSource::Review)
    }

    /// The invisible first line of the relay's reply to this order.
    fn reply_header(&self) -> String {
        format!("{OWN_COMMENT_PREFIX}: reply to {} at {} -->\n", self.id, self.at)
    }
}

/// The cancels that the relay has read, each with its comment as it was then. GitLab also renews a comment's time of
/// change for an emoji, and that must not cancel again. After a restart such a cancel counts once more, which is safe.
#[derive(Default)]
pub(super) struct SeenCancels(BTreeMap<u64, Value>);

impl SeenCancels {
    /// Most cancels to remember. The oldest go first.
    const MAX: usize = 1_000;

    /// Sets the time of change of each cancel back, if its text is the same as at an earlier read.
    pub(super) fn reset_edit_times(&mut self, comments: &mut [Value]) {
        for comment in comments
            .iter_mut()
            .filter(|comment| comment["body"].as_str().and_then(words::action_in) == Some(OrderAction::Cancel))
        {
            let Some(id) = comment["id"].as_u64() else { continue };
            match self.0.get(&id).filter(|it| it["body"] == comment["body"]) {
                Some(seen) => comment["updated_at"] = seen["updated_at"].clone(),
                None => _ = self.0.insert(id, comment.clone()),
            }
        }
        while self.0.len() > SeenCancels::MAX {
            self.0.pop_first();
        }
    }
}

/// Collects the orders of one pull request, the oldest first. An order for a landing becomes `Unclear` if the base
/// branch has changed since.
fn orders_in(comments: &[Value], reviews: &[Value], events: &[Value]) -> Vec<ForgeOrder> {
    let changes_base = |item: &&Value| {
        item["event"] == "base_ref_changed"
            || item["event"] == "automatic_base_change_succeeded"
            || item["type"] == "change_target_branch"
            || (item["system"] == true && item["body"].as_str().is_some_and(|body| body.contains("target branch")))
    };
    let base_changed_at =
        comments.iter().chain(events).filter(changes_base).filter_map(|it| time(&it["created_at"])).max();
    let mut orders =
        Vec::from_iter(comments.iter().filter_map(|comment| ForgeOrder::of_text(comment, OrderSource::Comment)));
    orders.extend(reviews.iter().filter_map(|review| ForgeOrder::of_text(review, OrderSource::Review)));
    orders.extend(events.iter().filter_map(ForgeOrder::of_event));
    for order in orders
        .iter_mut()
        .filter(|order| matches!(order.action, OrderAction::Land(_)) && Some(order.at) <= base_changed_at)
    {
        order.action = OrderAction::Unclear(UnclearReason::OtherBase);
    }
    // Within one second, a review counts as the later one.
    orders.sort_by_key(|order| (order.at, order.source == OrderSource::Review, order.id));
    orders
}

impl ForgeApi {
    /// The orders of all accounts, the oldest first.
    pub(crate) async fn orders(&self, number: u64) -> Result<Vec<ForgeOrder>, ApiError> {
        let events = match self.config.kind {
            ForgeKind::Github => self.list(&format!("issues/{number}/events")).await?,
            ForgeKind::Gitlab => self.list(&format!("merge_requests/{number}/resource_label_events")).await?,
            ForgeKind::Gitea => self.list_without_links(&format!("issues/{number}/timeline")).await?,
        };
        let reviews = match self.config.kind {
            ForgeKind::Github => {
                let on_lines = self.list(&format!("pulls/{number}/comments")).await?;
                [self.list(&format!("pulls/{number}/reviews")).await?, on_lines].concat()
            }
            // GitLab lists the texts of a review among the comments.
            ForgeKind::Gitlab => Vec::new(),
            ForgeKind::Gitea => events.iter().filter(|it| it["type"] == "review").cloned().collect(),
        };
        let mut comments = self.list(&self.comments_path(number)).await?;
        self.reset_cancel_edit_times(&mut comments);
        let own_comments =
            Vec::from_iter(comments.iter().filter(|it| self.is_own(it)).filter_map(|it| it["body"].as_str()));
        let mut orders = orders_in(&comments, &reviews, &events);
        for order in &mut orders {
            let header = order.reply_header();
            order.is_answered = own_comments.iter().any(|it| it.starts_with(&header));
        }
        Ok(orders)
    }

    /// Answers an order in a new comment, so that the answer appears below the order.
    pub(crate) async fn reply(&self, number: u64, order: &ForgeOrder, text: &str) -> Result<(), ApiError> {
        let body = json!({ "body": format!("{}{text}", order.reply_header()) });
        self.call(Method::POST, &self.comments_path(number), &body).await.map(drop)
    }

    /// The last of these orders that comes from an account that may give orders. Asks the forge once for each account.
    pub(crate) async fn last_of_a_writer<'a>(
        &self,
        orders: &'a [ForgeOrder],
        required: &RequiredApprovals,
    ) -> Result<Option<&'a ForgeOrder>, ApiError> {
        let mut checked_accounts = BTreeSet::new();
        for order in orders.iter().rev() {
            if checked_accounts.insert(order.account.id) && self.is_writer(&order.account, required).await? {
                return Ok(Some(order));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: &str = "2026-01-01T10:00:00Z";
    const LATER: &str = "2026-01-01T10:00:01Z";

    fn comment(body: &str, updated_at: &str) -> Value {
        let user = json!({ "id": 2, "login": "ann" });
        json!({ "id": 1, "user": user, "body": body, "created_at": WRITTEN, "updated_at": updated_at })
    }

    fn actions(orders: Vec<ForgeOrder>) -> Vec<OrderAction> {
        orders.into_iter().map(|it| it.action).collect()
    }

    #[test]
    fn a_cancel_counts_again_only_if_its_text_has_changed() {
        let mut seen = SeenCancels::default();
        let reads = [
            ("/land cancel", WRITTEN, WRITTEN),
            ("/land cancel", LATER, WRITTEN),
            ("/land cancel\n\nagain", LATER, LATER),
        ];
        for (body, updated_at, expected) in reads {
            let mut comments = [json!({ "id": 7, "body": body, "updated_at": updated_at })];
            seen.reset_edit_times(&mut comments);
            assert_eq!(comments[0]["updated_at"], expected, "{body}");
        }
    }

    #[test]
    fn an_order_does_not_outlive_a_change_of_the_base() {
        let label = json!({ "name": "land" });
        let actor = json!({ "id": 2, "login": "ann" });
        let labelled = json!({ "id": 1, "event": "labeled", "actor": actor, "label": label, "created_at": WRITTEN });
        let before = ("2026-01-01T09:59:59Z", OrderAction::Land(String::new()));
        for (at, action) in [before, (WRITTEN, OrderAction::Unclear(UnclearReason::OtherBase))] {
            let events = [labelled.clone(), json!({ "event": "base_ref_changed", "created_at": at })];
            assert_eq!(actions(orders_in(&[], &[], &events)), [action]);
        }
    }

    #[test]
    fn an_edited_comment_can_cancel_from_its_edit_on_and_never_lands() {
        for updated_at in [LATER, ""] {
            assert_eq!(
                actions(orders_in(&[comment("/land", updated_at)], &[], &[])),
                [OrderAction::Unclear(UnclearReason::Edited)]
            );
        }
        let orders = orders_in(&[comment("/land cancel", LATER)], &[], &[]);
        assert_eq!((&orders[0].action, Some(orders[0].at)), (&OrderAction::Cancel, time(&json!(LATER))));
    }

    #[test]
    fn a_review_can_cancel_and_never_lands() {
        let review =
            |body: &str| json!({ "id": 1, "user": { "id": 2, "login": "ann" }, "body": body, "submitted_at": LATER });
        let orders = orders_in(&[], &[review("/land"), review("/land cancel")], &[]);
        assert!(orders[1].may_follow(orders[1].at, 5));
        assert_eq!(actions(orders), [OrderAction::Unclear(UnclearReason::InReview), OrderAction::Cancel]);
    }

    #[test]
    fn the_relay_takes_no_order_from_its_own_comment() {
        assert_eq!(orders_in(&[comment("<!-- redlatch -->\nComment /land cancel.", WRITTEN)], &[], &[]), []);
    }
}
