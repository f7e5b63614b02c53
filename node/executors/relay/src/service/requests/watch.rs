//! Reads a pull request whenever it changes, and acts on what it finds. It ends the landing request if the forge
//! objects. It submits a request if an account orders a landing. For every other order, it chooses the reply.
//!
//! Only orders of accounts that may write to the repository have an effect. The previous snapshot of the pull request
//! tells which head an order has meant.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::queue_driver::ForgeLanding;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::records::{AccountSubject, ForgeRequester, LandingMethod, PullRequestLink, Text};
use redlatch_types::{Bytes, Refusal};
use serde_json::Value;

use super::feedback::{DeniedOrder, PullFeedback};
use super::texts::OrderDenial;
use super::{ORDER_AGE_MS_MAX, SyncContext};
use crate::forge::message::MessageSources;
use crate::forge::{AllowedMethods, ForgeOrder, OrderAction, OrderSource, PullRequest, RequiredApprovals};

/// If two snapshots at most this far apart show the same head, the head is assumed to be unchanged. In a longer gap it
/// could have changed and changed back.
const GAP_MAX: Duration = Duration::from_secs(120);

/// Whether a pull request has a landing request in the queue, after the forge's objections have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueuePresence {
    None,
    /// This update has ended all open requests.
    Ended,
    Open,
}

/// A pull request as it was last read. The head was read before the orders, so an order that is missing here was
/// given after that head was pushed.
struct PullSnapshot {
    pull: PullRequest,
    orders: Vec<ForgeOrder>,
    at: Monotonic,
    /// Whether two reads in a row have shown the same pull request. Forges record whole seconds, so a change right
    /// after the first read may not alter the pull request's time. Only a second read is sure to find that change.
    is_settled: bool,
}

/// Watches one pull request.
#[derive(Default)]
pub(super) struct OrderWatcher {
    last: Option<PullSnapshot>,
}

struct SplitOrders {
    of_writers: Vec<ForgeOrder>,
    /// The orders of other accounts that get a reply.
    denied: Vec<DeniedOrder>,
}

impl OrderWatcher {
    /// Reads the pull request if it may have changed, handles its new orders, and queues the replies in `feedback`.
    /// `pull` is `None` if the pull request is not among the open ones.
    pub(super) async fn update(
        &mut self,
        context: &SyncContext<'_>,
        number: u64,
        pull: Option<&PullRequest>,
        feedback: &mut PullFeedback,
    ) -> Result<(), Failure> {
        let is_idle = pull.is_some_and(|it| context.is_idle(it));
        // An idle pull request has no recent order, so its first snapshot needs no call to the forge.
        if is_idle && self.last.is_none() {
            self.last = pull.map(|pull| PullSnapshot {
                pull: pull.clone(),
                orders: Vec::new(),
                at: Monotonic::now(),
                is_settled: true,
            });
        }
        let is_same = self.last.as_ref().is_some_and(|it| Some(&it.pull) == pull);
        // Nothing has changed, and the last snapshot can be trusted: only renew its time.
        if is_same
            && let Some(snapshot) = &mut self.last
            && (is_idle || (snapshot.is_settled && snapshot.at.elapsed() < GAP_MAX))
        {
            snapshot.at = Monotonic::now();
            return Ok(());
        }
        let Some(pull) = pull else {
            return context.end_objected(number).await.map(drop);
        };
        // Read the orders first. Then `end_objected` sees every cancel among them, and the replies below are correct.
        let orders = context.api.orders(number).await?;
        let queued = context.end_objected(number).await?;
        let new = self.new_orders(context, number, &orders).await?;
        let SplitOrders { of_writers, mut denied } = context.split_by_access(new, &orders).await?;
        for (index, order) in of_writers.iter().enumerate() {
            let is_last = index + 1 == of_writers.len();
            let denial = match &order.action {
                OrderAction::Land(named) if is_last && queued != QueuePresence::Open => {
                    self.submit_landing(context, number, order, named).await?.err()
                }
                _ => denial_of(order, queued),
            };
            denied.extend(denial.map(|denial| DeniedOrder { order: order.clone(), denial }));
        }
        denied.into_iter().for_each(|it| feedback.queue_reply(it));
        self.last = Some(PullSnapshot { pull: pull.clone(), orders, at: Monotonic::now(), is_settled: is_same });
        Ok(())
    }

    /// The recent orders that the relay has not handled yet. After a restart there is no snapshot. Then orders that are
    /// older than the relay's comment are assumed to be handled.
    async fn new_orders(
        &self,
        context: &SyncContext<'_>,
        number: u64,
        orders: &[ForgeOrder],
    ) -> Result<Vec<ForgeOrder>, Failure> {
        let oldest = world::now_unix_ms().saturating_sub(ORDER_AGE_MS_MAX);
        let was_seen = |order: &ForgeOrder| {
            self.last.as_ref().is_some_and(|snapshot| snapshot.orders.iter().any(|it| it.is_same(order)))
        };
        let mut new = Vec::from_iter(
            orders.iter().filter(|order| order.at > oldest && !order.is_answered && !was_seen(order)).cloned(),
        );
        // Skip the order behind an open request. A second relay may have submitted it.
        for asker in context.entries_of(number).filter_map(|it| it.request.asker.as_ref()) {
            new.retain(|order| (order.at, order.id) != (asker.asked_at, asker.order_id));
        }
        if self.last.is_none()
            && !new.is_empty()
            && let Some(own) = context.api.own_comment(number).await?
        {
            new.retain(|it| it.at > own.updated_at);
        }
        Ok(new)
    }

    /// Submits the request for an ordered landing. `named` has the digits after `/land`. An [`OrderDenial`] answers the
    /// order; after a [`Failure`] a later update retries.
    async fn submit_landing(
        &self,
        context: &SyncContext<'_>,
        number: u64,
        order: &ForgeOrder,
        named: &str,
    ) -> Result<Result<(), OrderDenial>, Failure> {
        let answer = context.api.pull_request_json(number).await?;
        let pull = context.api.read_pull_request(&answer)?;
        if !context.rules.protects(&context.branch(&pull)) {
            return Ok(Err(OrderDenial::Unprotected(pull.base)));
        }
        let rules = context.forge_rules();
        let Some(AccountSubject { subject, is_mapped }) = rules.subject_of(order.account.id) else {
            return Ok(Err(OrderDenial::NoSubject));
        };
        let before = self.last.as_ref().filter(|it| it.at.elapsed() < GAP_MAX).map(|it| &it.pull);
        // Without a recent snapshot, the order may be old. It must not outlast a stop or a change of rules.
        if before.is_none() && order.at < context.epoch_since {
            return Ok(Err(OrderDenial::Outdated));
        } else if !is_meant(named, before, &pull) {
            return Ok(Err(OrderDenial::UnsureHead(pull.head)));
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
        let settings = context.api.get("").await?;
        let methods = context.api.methods(&settings, &pull.base).await?;
        match context.sign_request(asker, &pull, &answer, &settings, &methods).await {
            Err(failure) if matches!(failure.code, ExitCode::Unavailable | ExitCode::Indeterminate) => Err(failure),
            Err(failure) if matches!(failure.refusal, Some(Refusal::RedLatched | Refusal::Frozen)) => {
                Ok(Err(OrderDenial::Stopped))
            }
            Err(failure) => Ok(Err(OrderDenial::Refused(failure.text))),
            asked => asked,
        }
    }
}

/// The reply to a writer's order that makes no request. `None` if the relay's comment shows its effect.
fn denial_of(order: &ForgeOrder, queued: QueuePresence) -> Option<OrderDenial> {
    match (&order.action, queued) {
        (OrderAction::Land(_), QueuePresence::Open) => Some(OrderDenial::AlreadyQueued),
        (OrderAction::Land(_), _) => Some(OrderDenial::Replaced),
        (OrderAction::Unclear(_), QueuePresence::Open) => Some(OrderDenial::UnclearInQueue),
        (OrderAction::Unclear(unclear), _) => Some(OrderDenial::Unclear(*unclear)),
        (OrderAction::Cancel, QueuePresence::Open) => Some(OrderDenial::TooLateToCancel),
        (OrderAction::Cancel, QueuePresence::Ended) => None,
        // A removed label gets no reply, because people also remove it to tidy up, or to add it again.
        (OrderAction::Cancel, QueuePresence::None) => {
            (order.source != OrderSource::Label).then_some(OrderDenial::NothingToCancel)
        }
    }
}

impl SyncContext<'_> {
    fn required(&self) -> RequiredApprovals {
        // A request can wait for approvals, so missing ones are no objection here. They are counted before the
        // intent is frozen.
        RequiredApprovals::of(&self.forge_rules(), None).without_approvals()
    }

    /// Ends the requests for a pull request to which the forge objects.
    async fn end_objected(&self, number: u64) -> Result<QueuePresence, Failure> {
        let mut queued = QueuePresence::None;
        for entry in self.entries_of(number) {
            let has_ended = match self.api.objection_to(entry, &self.required()).await? {
                Some(objection) => self.client.end_as_gate(&objection.ending_act(entry.id)).await?,
                None => false,
            };
            queued =
                if has_ended && queued != QueuePresence::Open { QueuePresence::Ended } else { QueuePresence::Open };
        }
        Ok(queued)
    }

    /// Splits the `new` orders. An account that may not write gets at most one reply in a pull request, so that the
    /// relay and a bot cannot answer each other for ever. `all` has all orders of the pull request.
    async fn split_by_access(&self, new: Vec<ForgeOrder>, all: &[ForgeOrder]) -> Result<SplitOrders, Failure> {
        let mut writers = BTreeSet::new();
        for account in BTreeSet::from_iter(new.iter().map(|it| &it.account)) {
            if self.api.is_writer(account, &self.required()).await? {
                writers.insert(account.id);
            }
        }
        let (of_writers, others): (Vec<_>, Vec<_>) = new.into_iter().partition(|it| writers.contains(&it.account.id));
        let mut answered_accounts = BTreeSet::from_iter(all.iter().filter(|it| it.is_answered).map(|it| it.account.id));
        let mut denied = Vec::new();
        for order in others {
            if answered_accounts.insert(order.account.id) {
                let can_be_mapped = order.account.is_app && !order.account.is_of_workflows();
                let denial = if can_be_mapped { OrderDenial::UnmappedApp } else { OrderDenial::MayNotWrite };
                denied.push(DeniedOrder { order, denial });
            }
        }
        Ok(SplitOrders { of_writers, denied })
    }

    /// Signs the request. `answer` and `settings` are what the forge says about the pull request and the repository.
    async fn sign_request(
        &self,
        mut asker: ForgeRequester,
        pull: &PullRequest,
        answer: &Value,
        settings: &Value,
        methods: &AllowedMethods,
    ) -> Result<Result<(), OrderDenial>, Failure> {
        let head = Bytes(hex::decode(&pull.head).unwrap_or_default());
        let change = self.gated.change_of(self.branch(pull), &head)?;
        let Some(method) = methods.choose(self.gated.brings_merge(&change)?) else {
            return Ok(Err(OrderDenial::NoMethod));
        };
        if method != LandingMethod::Rebase {
            let commits = self.gated.commits_of(&change).await?;
            let squashed = (method == LandingMethod::Squash).then_some(&commits[..]);
            let message = MessageSources { kind: self.api.config.kind, settings, pull: answer, squashed }.message();
            asker.message = Some(self.gated.store_message(&message)?);
        }
        let pull_request = PullRequestLink { number: pull.number, head };
        let landing = ForgeLanding { asker, branch: change.resource, pull_request, method };
        self.client.ask_for_account(self.gated, landing).await.map(Ok)
    }
}

/// Whether an order certainly means the present head and base. `named` has the digits after `/land`, and `before` is a
/// recent snapshot from before the order. If it has the same head, `named` may be empty or a prefix of the head's id.
/// Otherwise it must be the whole id, because the author can make another commit with the same first digits.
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
