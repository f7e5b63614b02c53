//! What accounts ask of the relay in a pull request, by a comment or a label.

use std::collections::BTreeSet;

use serde_json::Value;

use super::dialect::{Account, time};
use super::{Api, ApiError, Kind};

/// The label that asks for a landing.
const LABEL: &str = "land";
/// The words after `/land` that withdraw a landing.
const CANCEL_WORDS: [&str; 4] = ["cancel", "abort", "stop", "withdraw"];

/// What an account asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// A landing, with the words after `/land`. They are empty, or should name the head.
    Land(String),
    Cancel,
}

/// A comment or a change of the label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    /// The forge's time, in milliseconds since 1970.
    pub(crate) at: u64,
    pub(crate) id: u64,
    pub(crate) account: Account,
    pub(crate) verb: Verb,
}

impl Order {
    /// Only the first line of a comment counts, so a quotation asks for nothing. An edited comment counts for nothing,
    /// because other accounts can edit it.
    fn of_comment(comment: &Value) -> Option<Order> {
        let words = Vec::from_iter(comment["body"].as_str()?.trim_start().lines().next()?.split_whitespace());
        let (first, rest) = words.split_first()?;
        let is_original = time(&comment["created_at"]) == time(&comment["updated_at"]) && comment["system"] != true;
        if !is_original || !first.eq_ignore_ascii_case("/land") {
            return None;
        }
        let rest = rest.join(" ").to_lowercase();
        let verb = if CANCEL_WORDS.iter().any(|it| rest.starts_with(it)) { Verb::Cancel } else { Verb::Land(rest) };
        Order::of(comment, verb)
    }

    fn of_event(event: &Value) -> Option<Order> {
        // In the words of GitHub, GitLab and Gitea.
        let is_added = event["event"] == "labeled" || event["action"] == "add" || event["body"] == "1";
        if !event["label"]["name"].as_str()?.eq_ignore_ascii_case(LABEL) {
            return None;
        }
        Order::of(event, if is_added { Verb::Land(String::new()) } else { Verb::Cancel })
    }

    fn of(item: &Value, verb: Verb) -> Option<Order> {
        Some(Order { at: time(&item["created_at"])?, id: item["id"].as_u64()?, account: Account::of(item)?, verb })
    }
}

/// An order for a landing ends when the author chooses another base.
fn orders_in(comments: &[Value], events: &[Value]) -> Vec<Order> {
    let changes_base = |it: &&Value| {
        it["event"] == "base_ref_changed"
            || it["event"] == "automatic_base_change_succeeded"
            || it["type"] == "change_target_branch"
            || (it["system"] == true && it["body"].as_str().is_some_and(|body| body.contains("target branch")))
    };
    let changed_at = comments.iter().chain(events).filter(changes_base).filter_map(|it| time(&it["created_at"])).max();
    let all = comments.iter().filter_map(Order::of_comment).chain(events.iter().filter_map(Order::of_event));
    let mut orders = Vec::from_iter(all.filter(|it| it.verb == Verb::Cancel || Some(it.at) > changed_at));
    orders.sort_by_key(|it| (it.at, it.id));
    orders
}

impl Api {
    /// The orders of all accounts, the oldest first.
    pub(crate) async fn orders(&self, number: u64) -> Result<Vec<Order>, ApiError> {
        let events = match self.config.kind {
            Kind::Github => self.list(&format!("issues/{number}/events")).await?,
            Kind::Gitlab => self.list(&format!("merge_requests/{number}/resource_label_events")).await?,
            Kind::Gitea => self.list_without_links(&format!("issues/{number}/timeline")).await?,
        };
        Ok(orders_in(&self.list(&self.comments(number)).await?, &events))
    }

    /// The last of these orders whose account may write.
    pub(crate) async fn last_of_a_writer<'a>(&self, orders: &'a [Order]) -> Result<Option<&'a Order>, ApiError> {
        let mut asked = BTreeSet::new();
        for order in orders.iter().rev() {
            if asked.insert(order.account.id) && self.may_write(&order.account).await? {
                return Ok(Some(order));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const WRITTEN: &str = "2026-01-01T10:00:00Z";

    fn verb(body: &str, updated_at: &str) -> Option<Verb> {
        let user = json!({ "id": 2, "login": "ann" });
        let comment = json!({ "id": 1, "user": user, "body": body, "created_at": WRITTEN, "updated_at": updated_at });
        Order::of_comment(&comment).map(|it| it.verb)
    }

    #[test]
    fn only_the_first_line_of_a_comment_is_an_order() {
        assert_eq!(verb(" /Land \r\nthanks", WRITTEN), Some(Verb::Land(String::new())));
        assert_eq!(verb("/land AB12", WRITTEN), Some(Verb::Land("ab12".to_owned())));
        assert_eq!(verb("/land cancel, it is wrong", WRITTEN), Some(Verb::Cancel));
        assert_eq!(verb("/land abort", WRITTEN), Some(Verb::Cancel));
        for body in ["", "> /land", "do not\n/land", "/landing", "`/land`"] {
            assert_eq!(verb(body, WRITTEN), None, "{body}");
        }
    }

    #[test]
    fn an_order_does_not_outlive_a_change_of_the_base() {
        let (actor, label) = (json!({ "id": 2, "login": "ann" }), json!({ "name": "land" }));
        let labelled = json!({ "id": 1, "event": "labeled", "actor": actor, "label": label, "created_at": WRITTEN });
        for (at, count) in [("2026-01-01T09:59:59Z", 1), (WRITTEN, 0)] {
            let events = [labelled.clone(), json!({ "event": "base_ref_changed", "created_at": at })];
            assert_eq!(orders_in(&[], &events).len(), count);
        }
    }

    #[test]
    fn an_edited_comment_counts_for_nothing() {
        for updated_at in ["2026-01-01T10:00:01Z", ""] {
            assert_eq!(verb("/land", updated_at), None);
        }
    }
}
