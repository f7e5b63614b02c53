//! Reads the *orders* in a pull request: the comments, reviews and label changes with which an account asks the relay
//! for a landing, or cancels one. Also writes the relay's replies to orders.

pub(super) mod words;

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use serde_json::{Value, json};

use super::dialect::{Account, time};
use super::{Api, ApiError, Demand, Kind};

/// The label that asks for a landing.
pub(super) const LABEL: &str = "land";
/// How each comment of the relay begins. Such a comment is never an order, although its text may mention `/land`.
const OWN_START: &str = "<!-- redlatch";

/// What an account asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    /// A landing, with the digits after `/land`. They are empty, or should be the head's id or a prefix of it.
    Land(String),
    Cancel,
    /// A doubtful order for a landing. The relay replies to it, but does not carry it out.
    Unclear(Doubt),
}

/// Why the relay does not carry out an order for a landing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// It is misspelt, has other words, or is not in the first line.
    Words,
    /// The comment was edited, and another account may have made that edit.
    Edited,
    /// The order is in a review, and the forge does not show whether a review was edited.
    InReview,
    /// The pull request's base branch has changed since the order.
    OtherBase,
}

/// Where an order is written. Each place has its own sequence of ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    Comment,
    Review,
    Label,
}

/// A comment, a review or a change of the label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    /// The forge's time, in milliseconds since 1970.
    pub(crate) at: u64,
    pub(crate) id: u64,
    pub(crate) account: Account,
    pub(crate) verb: Verb,
    pub(crate) place: Place,
    /// Whether the relay has already replied to this order.
    pub(crate) is_answered: bool,
}

impl Order {
    /// The order in a comment or review, if it has one.
    fn of_text(item: &Value, place: Place) -> Option<Order> {
        let text = item["body"].as_str().filter(|it| !it.starts_with(OWN_START) && item["system"] != true)?;
        let order = Order::of(item, words::verb_in(text)?, place)?;
        let edited_at = time(&item["updated_at"]);
        Some(match order.verb {
            // An edit may have added the cancel, so use the time of the last edit.
            Verb::Cancel => Order { at: order.at.max(edited_at.unwrap_or(0)), ..order },
            _ if place == Place::Review => Order { verb: Verb::Unclear(Doubt::InReview), ..order },
            _ if edited_at != Some(order.at) => Order { verb: Verb::Unclear(Doubt::Edited), ..order },
            _ => order,
        })
    }

    /// The order in a change of the label `land`. Adding the label asks for a landing, and removing it cancels.
    fn of_event(event: &Value) -> Option<Order> {
        // The three tests are for GitHub, GitLab and Gitea, in this order.
        let is_added = event["event"] == "labeled" || event["action"] == "add" || event["body"] == "1";
        if !event["label"]["name"].as_str()?.eq_ignore_ascii_case(LABEL) {
            return None;
        }
        Order::of(event, if is_added { Verb::Land(String::new()) } else { Verb::Cancel }, Place::Label)
    }

    fn of(item: &Value, verb: Verb, place: Place) -> Option<Order> {
        let at = time(&item["created_at"]).or(time(&item["submitted_at"]))?;
        Some(Order { at, id: item["id"].as_u64()?, account: Account::of(item)?, verb, place, is_answered: false })
    }

    /// Whether both are the same item of the forge, even if its text has changed.
    pub(crate) fn is_same(&self, other: &Order) -> bool {
        (self.at, self.id, self.place) == (other.at, other.id, other.place)
    }

    /// Whether this order may have come after the order with this time and id. The ids of reviews are not comparable
    /// with other ids, so a review in the same second may be the later one.
    pub(super) fn may_follow(&self, (at, id): (u64, u64)) -> bool {
        (self.at, self.id) > (at, id) || (self.at == at && self.place == Place::Review)
    }

    /// The invisible first line of the relay's reply to this order.
    fn reply_mark(&self) -> String {
        format!("{OWN_START}: reply to {} at {} -->\n", self.id, self.at)
    }
}

/// The cancels that the relay has read, each with its comment as it was then. GitLab also renews a comment's time of
/// change for an emoji, and that must not cancel again. After a restart such a cancel counts once more, which is safe.
#[derive(Default)]
pub(super) struct SeenCancels(BTreeMap<u64, Value>);

impl SeenCancels {
    /// Most cancels to remember. The oldest go first.
    const MAX: usize = 1_000;

    /// Sets the time of change of each cancel back, if its text is the same as at an earlier look.
    pub(super) fn date(&mut self, comments: &mut [Value]) {
        for comment in
            comments.iter_mut().filter(|it| it["body"].as_str().and_then(words::verb_in) == Some(Verb::Cancel))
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
fn orders_in(comments: &[Value], reviews: &[Value], events: &[Value]) -> Vec<Order> {
    let changes_base = |it: &&Value| {
        it["event"] == "base_ref_changed"
            || it["event"] == "automatic_base_change_succeeded"
            || it["type"] == "change_target_branch"
            || (it["system"] == true && it["body"].as_str().is_some_and(|body| body.contains("target branch")))
    };
    let base_changed_at =
        comments.iter().chain(events).filter(changes_base).filter_map(|it| time(&it["created_at"])).max();
    let mut orders = Vec::from_iter(comments.iter().filter_map(|it| Order::of_text(it, Place::Comment)));
    orders.extend(reviews.iter().filter_map(|it| Order::of_text(it, Place::Review)));
    orders.extend(events.iter().filter_map(Order::of_event));
    for order in orders.iter_mut().filter(|it| matches!(it.verb, Verb::Land(_)) && Some(it.at) <= base_changed_at) {
        order.verb = Verb::Unclear(Doubt::OtherBase);
    }
    // Within one second, a review counts as the later one.
    orders.sort_by_key(|it| (it.at, it.place == Place::Review, it.id));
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
        let reviews = match self.config.kind {
            Kind::Github => {
                let on_lines = self.list(&format!("pulls/{number}/comments")).await?;
                [self.list(&format!("pulls/{number}/reviews")).await?, on_lines].concat()
            }
            // GitLab lists the texts of a review among the comments.
            Kind::Gitlab => Vec::new(),
            Kind::Gitea => events.iter().filter(|it| it["type"] == "review").cloned().collect(),
        };
        let mut comments = self.list(&self.comments(number)).await?;
        self.date_cancels(&mut comments);
        let own_comments =
            Vec::from_iter(comments.iter().filter(|it| self.is_own(it)).filter_map(|it| it["body"].as_str()));
        let mut orders = orders_in(&comments, &reviews, &events);
        for order in &mut orders {
            let mark = order.reply_mark();
            order.is_answered = own_comments.iter().any(|it| it.starts_with(&mark));
        }
        Ok(orders)
    }

    /// Answers an order in a new comment, so that the answer appears below the order.
    pub(crate) async fn reply(&self, number: u64, order: &Order, text: &str) -> Result<(), ApiError> {
        let body = json!({ "body": format!("{}{text}", order.reply_mark()) });
        self.call(Method::POST, &self.comments(number), &body).await.map(drop)
    }

    /// The last of these orders that comes from an account that may give orders. Asks the forge once for each account.
    pub(crate) async fn last_of_a_writer<'a>(
        &self,
        orders: &'a [Order],
        demand: &Demand,
    ) -> Result<Option<&'a Order>, ApiError> {
        let mut checked_accounts = BTreeSet::new();
        for order in orders.iter().rev() {
            if checked_accounts.insert(order.account.id) && self.is_writer(&order.account, demand).await? {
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

    fn verbs(orders: Vec<Order>) -> Vec<Verb> {
        orders.into_iter().map(|it| it.verb).collect()
    }

    #[test]
    fn a_cancel_counts_again_only_if_its_text_has_changed() {
        let mut seen = SeenCancels::default();
        let looks = [
            ("/land cancel", WRITTEN, WRITTEN),
            ("/land cancel", LATER, WRITTEN),
            ("/land cancel\n\nagain", LATER, LATER),
        ];
        for (body, updated_at, expected) in looks {
            let mut comments = [json!({ "id": 7, "body": body, "updated_at": updated_at })];
            seen.date(&mut comments);
            assert_eq!(comments[0]["updated_at"], expected, "{body}");
        }
    }

    #[test]
    fn an_order_does_not_outlive_a_change_of_the_base() {
        let label = json!({ "name": "land" });
        let actor = json!({ "id": 2, "login": "ann" });
        let labelled = json!({ "id": 1, "event": "labeled", "actor": actor, "label": label, "created_at": WRITTEN });
        let before = ("2026-01-01T09:59:59Z", Verb::Land(String::new()));
        for (at, verb) in [before, (WRITTEN, Verb::Unclear(Doubt::OtherBase))] {
            let events = [labelled.clone(), json!({ "event": "base_ref_changed", "created_at": at })];
            assert_eq!(verbs(orders_in(&[], &[], &events)), [verb]);
        }
    }

    #[test]
    fn an_edited_comment_can_cancel_from_its_edit_on_and_never_lands() {
        for updated_at in [LATER, ""] {
            assert_eq!(verbs(orders_in(&[comment("/land", updated_at)], &[], &[])), [Verb::Unclear(Doubt::Edited)]);
        }
        let orders = orders_in(&[comment("/land cancel", LATER)], &[], &[]);
        assert_eq!((&orders[0].verb, Some(orders[0].at)), (&Verb::Cancel, time(&json!(LATER))));
    }

    #[test]
    fn a_review_can_cancel_and_never_lands() {
        let review =
            |body: &str| json!({ "id": 1, "user": { "id": 2, "login": "ann" }, "body": body, "submitted_at": LATER });
        let orders = orders_in(&[], &[review("/land"), review("/land cancel")], &[]);
        assert!(orders[1].may_follow((orders[1].at, 5)));
        assert_eq!(verbs(orders), [Verb::Unclear(Doubt::InReview), Verb::Cancel]);
    }

    #[test]
    fn the_relay_takes_no_order_from_its_own_comment() {
        assert_eq!(orders_in(&[comment("<!-- redlatch -->\nComment /land cancel.", WRITTEN)], &[], &[]), []);
    }
}
