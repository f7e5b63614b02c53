//! Reads a pull request when it changes: ends its landing if the forge objects, and asks for the one that an account
//! orders.

use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::queue::ForgeLanding;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::records::{AskerV1, PullRequestV1, Text};
use redlatch_types::{Bytes, Refusal};

use super::Round;
use super::page::Page;
use super::story::Denial;
use crate::forge::{Demand, Order, PullRequest, Verb};

/// The longest gap between two looks in which a head counts as unchanged. It could have changed and changed back.
const GAP_MAX: Duration = Duration::from_secs(120);
/// The oldest order that is carried out, in milliseconds.
const ORDER_AGE_MS_MAX: u64 = 60 * 60 * 1_000;

/// The last look at a pull request. The head was read before the orders, so each later order is younger than that head.
struct Look {
    pull: PullRequest,
    orders: Vec<Order>,
    at: Monotonic,
    /// Whether two looks have shown the same. Forges count in seconds, so the first can miss a change in its second.
    is_settled: bool,
}

/// Watches one pull request.
#[derive(Default)]
pub(super) struct Watch(Option<Look>);

impl Watch {
    /// `pull` is `None` if the pull request is not among the open ones.
    pub(super) async fn update(
        &mut self,
        round: &Round<'_>,
        number: u64,
        pull: Option<&PullRequest>,
        page: &mut Page,
    ) -> Result<(), Failure> {
        let is_same = self.0.as_ref().is_some_and(|it| Some(&it.pull) == pull);
        if is_same
            && let Some(look) = &mut self.0
            && look.is_settled
            && look.at.elapsed() < GAP_MAX
        {
            look.at = Monotonic::now();
            return Ok(());
        }
        let is_queued = round.end_objected(number).await?;
        let Some(pull) = pull else {
            return Ok(());
        };
        let orders = round.api.orders(number).await?;
        if !is_queued {
            let new = self.new_orders(round, number, &orders).await?;
            match round.api.last_of_a_writer(&new).await? {
                Some(order) => page.answer(order, self.carry_out(round, number, order).await?.err()),
                None => new.iter().for_each(|it| page.answer(it, Some(Denial::MayNotWrite))),
            }
        }
        self.0 = Some(Look { pull: pull.clone(), orders, at: Monotonic::now(), is_settled: is_same });
        Ok(())
    }

    /// The orders without an answer. After a start, the relay's comment has answered all that are older than it.
    async fn new_orders(&self, round: &Round<'_>, number: u64, orders: &[Order]) -> Result<Vec<Order>, Failure> {
        let oldest = world::now_unix_ms().saturating_sub(ORDER_AGE_MS_MAX);
        let was_seen = |order: &Order| self.0.as_ref().is_some_and(|look| look.orders.contains(order));
        let mut new = Vec::from_iter(orders.iter().filter(|order| order.at > oldest && !was_seen(order)).cloned());
        if self.0.is_none()
            && !new.is_empty()
            && let Some(own) = round.api.own_comment(number).await?
        {
            new.retain(|it| it.at > own.updated_at);
        }
        Ok(new)
    }

    /// Asks for the ordered landing. A [`Denial`] answers the order; after a [`Failure`] a later round retries.
    async fn carry_out(&self, round: &Round<'_>, number: u64, order: &Order) -> Result<Result<(), Denial>, Failure> {
        let Verb::Land(named) = &order.verb else {
            return Ok(Ok(()));
        };
        if !named.bytes().all(|it| it.is_ascii_hexdigit()) {
            return Ok(Err(Denial::UnknownWords));
        }
        let rules = round.rules.forge_rules_of(round.repository);
        let Some((subject, is_mapped)) = rules.subject_of(order.account.id) else {
            return Ok(Err(Denial::NoSubject));
        };
        let pull = round.api.pull_request(number).await?;
        let before = self.0.as_ref().filter(|it| it.at.elapsed() < GAP_MAX).map(|it| &it.pull);
        if before.is_none() && order.at < round.epoch_since {
            return Ok(Err(Denial::Outdated));
        } else if !is_meant(named, before, &pull) {
            return Ok(Err(Denial::UnsureHead(pull.head)));
        }
        let landing = ForgeLanding {
            asker: AskerV1 {
                account_id: order.account.id,
                account: Text::lossy(&order.account.name),
                subject_id: subject.clone(),
                is_mapped,
                asked_at: order.at,
                order_id: order.id,
            },
            branch: round.branch(&pull),
            pull_request: PullRequestV1 { number, head: Bytes(hex::decode(&pull.head).unwrap_or_default()) },
            method: round.api.preferred_method().await?,
        };
        match round.client.ask_for_account(round.gated, landing).await {
            Err(it) if matches!(it.code, ExitCode::Unavailable | ExitCode::Indeterminate) => Err(it),
            Err(it) if matches!(it.refusal, Some(Refusal::RedLatched | Refusal::Frozen)) => Ok(Err(Denial::Stopped)),
            asked => Ok(asked.map_err(|it| Denial::Refused(it.text))),
        }
    }
}

impl Round<'_> {
    /// Ends the requests for a pull request to which the forge objects. Returns whether one stays open.
    async fn end_objected(&self, number: u64) -> Result<bool, Failure> {
        let mut is_queued = false;
        for (entry, _) in &self.entries {
            if entry.pull_request().is_none_or(|pull| pull.number != number) {
                continue;
            }
            // A request can wait for approvals, so they are counted before its freeze.
            is_queued |= match self.api.objection_to(entry, &Demand::default()).await? {
                Some(objection) => !self.client.end_as_gate(&objection.end_of(entry.id)).await?,
                None => true,
            };
        }
        Ok(is_queued)
    }
}

/// Whether an order means the present head and base. `before` is a recent look from before the order. Unless that look
/// shows the same head, the id must be whole: the author can make another commit with the same first digits.
fn is_meant(named: &str, before: Option<&PullRequest>, now: &PullRequest) -> bool {
    let is_unchanged = before.is_some_and(|it| it.head == now.head);
    let has_same_base = before.is_none_or(|it| it.base == now.base);
    let names_head = named == now.head || (is_unchanged && now.head.starts_with(named));
    has_same_base && names_head
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_needs_the_whole_id_unless_the_head_is_known_from_before() {
        let now = PullRequest { head: "abcd".to_owned(), ..PullRequest::default() };
        let meant = |before| ["", "ab", "abcd", "ef", "later"].map(|it| is_meant(it, before, &now));
        let other_head = PullRequest { head: "abef".to_owned(), ..now.clone() };
        let other_base = PullRequest { base: "refs/heads/old".to_owned(), ..now.clone() };
        assert_eq!(meant(Some(&now)), [true, true, true, false, false]);
        assert_eq!(meant(Some(&other_head)), [false, false, true, false, false]);
        assert_eq!(meant(None), [false, false, true, false, false]);
        assert_eq!(meant(Some(&other_base)), [false; 5]);
    }
}
