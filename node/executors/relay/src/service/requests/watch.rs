//! Reads a pull request whenever it changes, and acts on what it finds. It ends the landing request if the forge
//! objects. It submits a request if an account orders a landing. For every other order, it chooses the reply.
//!
//! An *order* is a comment, review or label that asks for a landing, or cancels one. Only orders of *writers*, the
//! accounts that may write to the repository, have an effect. A *look* is one reading of the pull request and its
//! orders. The previous look tells which head an order has meant.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::carrier::ForgeLanding;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::records::{AccountSubject, ForgeRequester, LandingMethod, PullRequestLink, Text};
use redlatch_types::{Bytes, Refusal};
use serde_json::Value;

use super::page::Page;
use super::story::Denial;
use super::{ORDER_AGE_MS_MAX, Round};
use crate::forge::message::Sources;
use crate::forge::{Demand, Methods, Order, Place, PullRequest, Verb};

/// If two looks at most this far apart show the same head, the head is assumed to be unchanged. In a longer gap it
/// could have changed and changed back.
const GAP_MAX: Duration = Duration::from_secs(120);

/// Whether a pull request has a landing request in the queue, after the forge's objections have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queued {
    None,
    /// This look has ended all open requests.
    Ended,
    Open,
}

/// The last look at a pull request. The head was read before the orders, so an order that this look lacks was
/// given after that head was pushed.
struct Look {
    pull: PullRequest,
    orders: Vec<Order>,
    at: Monotonic,
    /// Whether two looks in a row have shown the same pull request. Forges record whole seconds, so a change right
    /// after the first look may not alter the pull request's time. Only a second look is sure to find that change.
    is_settled: bool,
}

/// Watches one pull request.
#[derive(Default)]
pub(super) struct Watch(Option<Look>);

impl Watch {
    /// Looks at the pull request if it may have changed, handles its new orders, and queues the replies in `page`.
    /// `pull` is `None` if the pull request is not among the open ones.
    pub(super) async fn update(
        &mut self,
        round: &Round<'_>,
        number: u64,
        pull: Option<&PullRequest>,
        page: &mut Page,
    ) -> Result<(), Failure> {
        let is_idle = pull.is_some_and(|it| round.is_idle(it));
        // An idle pull request has no recent order, so its first look needs no call to the forge.
        if is_idle && self.0.is_none() {
            self.0 =
                pull.map(|it| Look { pull: it.clone(), orders: Vec::new(), at: Monotonic::now(), is_settled: true });
        }
        let is_same = self.0.as_ref().is_some_and(|it| Some(&it.pull) == pull);
        // Nothing has changed, and the last look can be trusted: only renew its time.
        if is_same
            && let Some(look) = &mut self.0
            && (is_idle || (look.is_settled && look.at.elapsed() < GAP_MAX))
        {
            look.at = Monotonic::now();
            return Ok(());
        }
        let Some(pull) = pull else {
            return round.end_objected(number).await.map(drop);
        };
        // Read the orders first. Then `end_objected` sees every cancel among them, and the replies below are correct.
        let orders = round.api.orders(number).await?;
        let queued = round.end_objected(number).await?;
        let new = self.new_orders(round, number, &orders).await?;
        let (of_writers, mut denied) = round.sort_out(new, &orders).await?;
        for (index, order) in of_writers.iter().enumerate() {
            let is_last = index + 1 == of_writers.len();
            let denial = match &order.verb {
                Verb::Land(named) if is_last && queued != Queued::Open => {
                    self.carry_out(round, number, order, named).await?.err()
                }
                _ => denial_of(order, queued),
            };
            denied.extend(denial.map(|it| (order.clone(), it)));
        }
        denied.into_iter().for_each(|(order, denial)| page.answer(order, denial));
        self.0 = Some(Look { pull: pull.clone(), orders, at: Monotonic::now(), is_settled: is_same });
        Ok(())
    }

    /// The recent orders that the relay has not handled yet. After a restart there is no previous look. Then orders
    /// that are older than the relay's comment are assumed to be handled.
    async fn new_orders(&self, round: &Round<'_>, number: u64, orders: &[Order]) -> Result<Vec<Order>, Failure> {
        let oldest = world::now_unix_ms().saturating_sub(ORDER_AGE_MS_MAX);
        let was_seen =
            |order: &Order| self.0.as_ref().is_some_and(|look| look.orders.iter().any(|it| it.is_same(order)));
        let mut new =
            Vec::from_iter(orders.iter().filter(|it| it.at > oldest && !it.is_answered && !was_seen(it)).cloned());
        // Skip the order behind an open request. A second relay may have carried it out.
        for asker in round.entries_of(number).filter_map(|it| it.request.asker.as_ref()) {
            new.retain(|it| (it.at, it.id) != (asker.asked_at, asker.order_id));
        }
        if self.0.is_none()
            && !new.is_empty()
            && let Some(own) = round.api.own_comment(number).await?
        {
            new.retain(|it| it.at > own.updated_at);
        }
        Ok(new)
    }

    /// Submits the request for an ordered landing. `named` has the digits after `/land`. A [`Denial`] answers the
    /// order; after a [`Failure`] a later round retries.
    async fn carry_out(
        &self,
        round: &Round<'_>,
        number: u64,
        order: &Order,
        named: &str,
    ) -> Result<Result<(), Denial>, Failure> {
        let answer = round.api.pull_answer(number).await?;
        let pull = round.api.read_pull_request(&answer)?;
        if !round.rules.protects(&round.branch(&pull)) {
            return Ok(Err(Denial::Unprotected(pull.base)));
        }
        let rules = round.forge_rules();
        let Some(AccountSubject { subject, is_mapped }) = rules.subject_of(order.account.id) else {
            return Ok(Err(Denial::NoSubject));
        };
        let before = self.0.as_ref().filter(|it| it.at.elapsed() < GAP_MAX).map(|it| &it.pull);
        // Without a recent look, the order may be old. It must not outlast a stop or a change of rules.
        if before.is_none() && order.at < round.epoch_since {
            return Ok(Err(Denial::Outdated));
        } else if !is_meant(named, before, &pull) {
            return Ok(Err(Denial::UnsureHead(pull.head)));
        }
        let asker = ForgeRequester {
            account_id: order.account.id,
            account: Text::lossy(&order.account.name),
            message: None,
            subject_id: subject.clone(),
            is_mapped,
            asked_at: order.at,
            order_id: order.id,
        };
        let settings = round.api.get("").await?;
        let methods = round.api.methods(&settings, &pull.base).await?;
        match round.ask(asker, &pull, &answer, &settings, &methods).await {
            Err(it) if matches!(it.code, ExitCode::Unavailable | ExitCode::Indeterminate) => Err(it),
            Err(it) if matches!(it.refusal, Some(Refusal::RedLatched | Refusal::Frozen)) => Ok(Err(Denial::Stopped)),
            Err(it) => Ok(Err(Denial::Refused(it.text))),
            asked => asked,
        }
    }
}

/// The reply to a writer's order that makes no request. `None` if the relay's comment shows its effect.
fn denial_of(order: &Order, queued: Queued) -> Option<Denial> {
    match (&order.verb, queued) {
        (Verb::Land(_), Queued::Open) => Some(Denial::AlreadyQueued),
        (Verb::Land(_), _) => Some(Denial::Replaced),
        (Verb::Unclear(_), Queued::Open) => Some(Denial::UnclearInQueue),
        (Verb::Unclear(doubt), _) => Some(Denial::Unclear(*doubt)),
        (Verb::Cancel, Queued::Open) => Some(Denial::TooLateToCancel),
        (Verb::Cancel, Queued::Ended) => None,
        // A removed label gets no reply, because people also remove it to tidy up, or to add it again.
        (Verb::Cancel, Queued::None) => (order.place != Place::Label).then_some(Denial::NothingToCancel),
    }
}

impl Round<'_> {
    fn demand(&self) -> Demand {
        // A request can wait for approvals, so missing ones are no objection here. They are counted before the
        // intent is frozen.
        Demand::of(&self.forge_rules(), None).without_approvals()
    }

    /// Ends the requests for a pull request to which the forge objects.
    async fn end_objected(&self, number: u64) -> Result<Queued, Failure> {
        let mut queued = Queued::None;
        for entry in self.entries_of(number) {
            let has_ended = match self.api.objection_to(entry, &self.demand()).await? {
                Some(objection) => self.client.end_as_gate(&objection.end_of(entry.id)).await?,
                None => false,
            };
            queued = if has_ended && queued != Queued::Open { Queued::Ended } else { Queued::Open };
        }
        Ok(queued)
    }

    /// Splits the `new` orders. Returns the orders of writers, and the denials for the other accounts. Each other
    /// account gets at most one reply in a pull request, so that the relay and a bot cannot answer each other for ever.
    /// `all` has all orders of the pull request.
    async fn sort_out(&self, new: Vec<Order>, all: &[Order]) -> Result<(Vec<Order>, Vec<(Order, Denial)>), Failure> {
        let mut writers = BTreeSet::new();
        for account in BTreeSet::from_iter(new.iter().map(|it| &it.account)) {
            if self.api.is_writer(account, &self.demand()).await? {
                writers.insert(account.id);
            }
        }
        let (of_writers, others): (Vec<_>, Vec<_>) = new.into_iter().partition(|it| writers.contains(&it.account.id));
        let mut answered_accounts = BTreeSet::from_iter(all.iter().filter(|it| it.is_answered).map(|it| it.account.id));
        let denied = others.into_iter().filter(|it| answered_accounts.insert(it.account.id)).map(|order| {
            let can_be_mapped = order.account.is_app && !order.account.is_of_workflows();
            let denial = if can_be_mapped { Denial::UnmappedApp } else { Denial::MayNotWrite };
            (order, denial)
        });
        Ok((of_writers, denied.collect()))
    }

    /// Signs the request. `answer` and `settings` are what the forge says about the pull request and the repository.
    async fn ask(
        &self,
        mut asker: ForgeRequester,
        pull: &PullRequest,
        answer: &Value,
        settings: &Value,
        methods: &Methods,
    ) -> Result<Result<(), Denial>, Failure> {
        let head = Bytes(hex::decode(&pull.head).unwrap_or_default());
        let change = self.gated.change_of(self.branch(pull), &head)?;
        let Some(method) = methods.choose(self.gated.brings_merge(&change)?) else {
            return Ok(Err(Denial::NoMethod));
        };
        if method != LandingMethod::Rebase {
            let commits = self.gated.commits_of(&change).await?;
            let squashed = (method == LandingMethod::Squash).then_some(&commits[..]);
            let message = Sources { kind: self.api.config.kind, settings, pull: answer, squashed }.message();
            asker.message = Some(self.gated.store_message(&message)?);
        }
        let pull_request = PullRequestLink { number: pull.number, head };
        let landing = ForgeLanding { asker, branch: change.resource, pull_request, method };
        self.client.ask_for_account(self.gated, landing).await.map(Ok)
    }
}

/// Whether an order certainly means the present head and base. `named` has the digits after `/land`, and `before` is a
/// recent look from before the order. If that look shows the same head, `named` may be empty or a prefix of the head's
/// id. Otherwise it must be the whole id, because the author can make another commit with the same first digits.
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
