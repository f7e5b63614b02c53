//! The `redlatch red` commands: send an officer's stop order or readings of signals to the sentinel, and show all
//! stops.
//!
//! ```text
//!   red raise ─▶ nodes: what does the name mean? ─▶ signed order ─▶ sentinel: durable in its outbox
//!   red report ─▶ sentinel: readings of what it watches, as the enrolled subject of the certificate
//!   red show  ─▶ sentinel (outbox) · journal (latches, unproven) · actuator (HOLD, signed)
//! ```
//!
//! The sentinel stores each RED in its outbox. The actuator blocks the scope, and the journal latches the RED: from
//! then on, nothing in the scope commits.
//!
//! Raising a RED needs only the sentinel: without the nodes, it stops everything. Each order has an id, and the same id
//! always leads to the same RED. So an order can be repeated safely if its outcome is unknown.

mod own;
mod report;
mod rollback;
pub mod show;
mod target;

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, OptionFuture, join, select};
use redlatch_base::client_type;
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{self, TransportFailure};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{Intent, RaiseOrder, RedScope, Text};
use redlatch_types::{Canonical, Digest, Envelope, EventId};
use tonic::Status;

pub use own::OwnStop;

use crate::answer::RedConfirmation;
use crate::client::{Client, random};
use crate::escape;
use crate::failure::Failure;
use target::{StopTarget, WideningReason};

/// Pause before an order is sent again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// After the known sentinel has accepted a call: how long to wait for the nodes to say whether it has been replaced.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_millis(500);

type Sentinel = client_type!(SentinelClient);

pub use report::SignalRange;

/// An order to stop.
#[derive(Clone, Debug)]
pub struct Raise {
    /// What to stop.
    pub scope: RedScope,
    /// Reason for the stop, for people.
    pub reason: String,
    /// What the stop does besides blocking its scope, for example a rollback.
    pub verbs: Vec<NegativeVerb>,
    /// Order id of an earlier attempt: repeat that order.
    pub order_id: Option<Digest>,
}

/// An order to stop what a person has named.
#[derive(Clone, Debug)]
pub struct StopOrder {
    /// A scope, a bare name, a commit, or an id that the tool has printed.
    pub name: String,
    /// Reason for the stop, for people.
    pub reason: String,
    /// What the stop does besides blocking its scope, for example a rollback.
    pub verbs: Vec<NegativeVerb>,
    /// Order id of an earlier attempt: repeat that order.
    pub order_id: Option<Digest>,
}

/// A stop that the sentinel has stored.
#[derive(Debug)]
pub struct StoredStop {
    /// What is stopped.
    pub answer: RedConfirmation,
    verbs: Vec<NegativeVerb>,
    target: Result<StopTarget, WideningReason>,
}

impl StoredStop {
    /// Checks that the stop has also carried out its verbs. Waits for the outcome of a rollback.
    ///
    /// # Errors
    /// [`Failure`] that says what to do. The stop itself stays in force.
    pub async fn await_verbs(&self, client: &Client) -> Result<(), Failure> {
        let Ok(StopTarget { scope, intent }) = &self.target else {
            let text = "the stop is stored, but only freezes: it has demoted, revoked and undone nothing";
            let failure =
                Failure::new(ExitCode::Error, text).hint("repeat the order when redlatch can look its name up");
            return if self.verbs.is_empty() { Ok(()) } else { Err(failure) };
        };
        if !self.verbs.contains(&NegativeVerb::Rollback) {
            return Ok(());
        }
        let advice = match intent.as_ref().filter(|it| it.payload.land().is_some()) {
            Some(landing) => format!(
                "if the branch has the work, run this in a clone after the reset: redlatch land --revert {}",
                landing.digest()
            ),
            None => "see redlatch intent show for what has happened, and undo it with a new action".to_owned(),
        };
        if let RedScope::Intent(digest) = scope {
            return rollback::await_undone(client, self.answer.outbox_epoch.0, *digest, &advice).await;
        }
        let text = format!("{}: it has had no effect, or its effect is over 24 hours old", rollback::NOT_UNDONE);
        Err(Failure::new(ExitCode::Error, text).hint(advice))
    }
}

impl Client {
    /// Orders the sentinel to raise RED. If the nodes do not know the scope, or do not answer, this stops everything. So
    /// it works while the whole cluster is down.
    ///
    /// # Errors
    /// [`Failure`] if the sentinel refuses the order or does not answer. If the sentinel does not answer, the failure's
    /// event id is the id of the order.
    ///
    /// # Examples
    /// ```no_run
    /// use redlatch_client::red::Raise;
    /// use redlatch_client::{Client, Failure};
    /// use redlatch_types::records::RedScope;
    ///
    /// async fn stop_everything(client: &Client, reason: String) -> Result<(), Failure> {
    ///     let order = Raise { scope: RedScope::Everything, reason, verbs: Vec::new(), order_id: None };
    ///     client.raise_red(&order).await?;
    ///     Ok(())
    /// }
    /// ```
    pub async fn raise_red(&self, request: &Raise) -> Result<RedConfirmation, Failure> {
        let Raise { scope, reason, verbs, order_id } = request.clone();
        Ok(self.stop(&StopOrder { name: scope.to_string(), reason, verbs, order_id }).await?.answer)
    }

    /// Like [`Client::raise_red`], for any name that a person may type.
    ///
    /// # Errors
    /// As for [`Client::raise_red`].
    pub async fn stop(&self, order: &StopOrder) -> Result<StoredStop, Failure> {
        if self.has_dev_ended()
            && let Some(start) = self.config().start_hint()
        {
            self.reporter().notice(format!("nothing is stopped yet, and this command keeps trying; {start}"));
        }
        order.check()?;
        let order_id = order.order_id.unwrap_or_else(random);
        // Advise a repeat only if the sentinel gave no clear answer. A refused order would be refused again, and a
        // missing key or address would still be missing.
        Box::pin(stop(&self.with_whole_deadline(), order, order_id)).await.map_err(|failure| match failure.code {
            ExitCode::Unavailable | ExitCode::Indeterminate => Failure {
                event_id: Some(EventId(order_id)),
                is_repeat: order.order_id.is_some(),
                ..failure.hint(format!("run it again with --order-id {order_id}: this cannot raise the same RED twice"))
            },
            _ => failure,
        })
    }
}

impl StopOrder {
    fn check(&self) -> Result<(), Failure> {
        if self.reason.trim().is_empty() {
            return Err(Failure::usage("the reason is empty: an order says why")
                .hint("describe the reason for the people who will read it"));
        }
        if self.verbs.contains(&NegativeVerb::Rollback) && self.plain_scope().is_some() {
            return Err(Failure::usage("the verb rollback needs an intent or a commit as its scope")
                .hint("each intent has its own rollback plan"));
        }
        Ok(())
    }

    /// The scope, if the name is one that the order can have without a lookup. An intent needs a lookup, because the
    /// journal stops everything for an intent that it has dropped.
    fn plain_scope(&self) -> Option<RedScope> {
        self.name.trim().parse().ok().filter(|it| !matches!(it, RedScope::Intent(_)))
    }

    /// The record that stops this scope. It asks for a rollback only if the scope is the intent that binds the plan.
    fn record(&self, order_id: Digest, scope: &RedScope, intent: Option<&Intent>) -> RaiseOrder {
        let to_undo =
            intent.filter(|_| matches!(scope, RedScope::Intent(_)) && self.verbs.contains(&NegativeVerb::Rollback));
        let verbs = self.verbs.iter().copied().filter(|verb| *verb != NegativeVerb::Rollback || to_undo.is_some());
        RaiseOrder {
            order_id,
            scope: scope.clone(),
            verbs: verbs.collect(),
            rollback_candidate_plan_digest: to_undo.map(|intent| intent.rollback.digest(&intent.payload)),
            reason: Text::lossy(self.reason.trim()),
        }
    }

    /// The record that stops everything in place of an unresolved name. It has an id of its own, which follows from
    /// the order's id, because the sentinel may have a narrower RED for that one.
    fn widened(&self, order_id: Digest) -> RaiseOrder {
        RaiseOrder {
            order_id: Digest::of_parts(&[b"redlatch/v1/wider-order\0", &order_id.0]),
            scope: RedScope::Everything,
            verbs: Vec::new(),
            rollback_candidate_plan_digest: None,
            reason: Text::lossy(&format!("{} (ordered for {})", self.reason.trim(), self.name.trim())),
        }
    }
}

async fn stop(client: &Client, order: &StopOrder, order_id: Digest) -> Result<StoredStop, Failure> {
    // A plain scope is most often right, so an order without verbs does not wait for the lookup.
    let plain = order.plain_scope().filter(|_| order.verbs.is_empty()).map(|it| order.record(order_id, &it, None));
    let sending = OptionFuture::from(plain.as_ref().map(|it| submit_order(client, it)));
    let (sent, target) = join(sending, target::find(client, order.name.trim())).await;
    let record = match &target {
        Ok(StopTarget { scope, intent }) => order.record(order_id, scope, intent.as_ref()),
        Err(_) => order.widened(order_id),
    };
    let response = match sent {
        Some(response) if target.is_ok() => response?,
        _ => submit_order(client, &record).await?,
    };
    // The RED itself says what is in effect. It differs from the order if the sentinel's outbox is full.
    let stored = Envelope::from_canonical(&response.entry).ok().and_then(|it| show::verdict_of(&it));
    let scope = stored.and_then(|verdict| RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value));
    let scope = scope.unwrap_or_else(|| record.scope.clone());
    let target = target.and_then(|target| if target.scope == scope { Ok(target) } else { Err(WideningReason::NoRoom) });
    let note = target.as_ref().err().map(|reason| format!("{} {reason}", escape::value(order.name.trim())));
    let intent =
        target.as_ref().ok().and_then(|it| it.intent.as_ref()).filter(|_| matches!(scope, RedScope::Intent(_)));
    let proposer = intent.map(|intent| RedScope::Subject(intent.proposer_subject_id.clone()));
    let answer = RedConfirmation {
        outbox_epoch: response.outbox_epoch.into(),
        order_id: order_id.to_string(),
        organism: client.genesis.organism_name.to_string(),
        scope: scope.to_string(),
        stopped: [scope].into_iter().chain(proposer).map(|it| it.to_string()).collect(),
        note: note.map(|why| format!("everything is stopped, because {why}")),
        open: open_repositories(client).await,
    };
    Ok(StoredStop { answer, verbs: order.verbs.clone(), target })
}

/// Asks the nodes in which repositories a push can pass the stop. The RED is stored by now, so the wait is short.
async fn open_repositories(client: &Client) -> Vec<String> {
    let hurried = client.with_deadline(std::time::Duration::from_millis(500));
    crate::node_status::of_nodes(&hurried).await.map(|it| it.open_lines()).unwrap_or_default()
}

/// Signs an order with the client's key and sends it to the sentinel. Needs no node.
///
/// # Errors
/// [`Failure`] if the sentinel refuses the order or does not answer before the deadline. Then the same order can be sent
/// again, because it cannot raise a second RED.
async fn submit_order(client: &Client, order: &RaiseOrder) -> Result<v1::RaiseResponse, Failure> {
    // The client does not check that its key belongs to an operator or a person. The sentinel checks that, because it
    // follows the journal.
    let signed = Envelope::sign(client.genesis.scope(), &client.key()?, order);
    let client = &client.with_whole_deadline();
    call_current_sentinel(client, |client| send_order(client, signed.to_canonical())).await
}

/// Runs `call` against the sentinel that this client knows, and at the same time asks the nodes for a newer roster.
///
/// If that roster shows that the root has replaced the sentinel, runs `call` again against the successor, and returns
/// only the successor's answer. A replaced sentinel still stores an order, but cannot deliver it.
async fn call_current_sentinel<T, F: Future<Output = Result<T, Failure>>>(
    client: &Client,
    call: impl Fn(Client) -> F,
) -> Result<T, Failure> {
    let successor = pin!(client_of_later_sentinel(client));
    let first = pin!(call(client.clone()));
    let current = match select(first, successor).await {
        // The search for a successor has finished first.
        Either::Right((Some(current), _)) => current,
        Either::Right((None, first)) => return first.await,
        // The call has finished first. Return its answer, unless a successor is found in time.
        Either::Left((answer, successor)) => {
            let wait = if answer.is_ok() { REPLACEMENT_TIMEOUT } else { client.deadline() };
            let Ok(Some(current)) = world::timeout(wait, successor).await else {
                return answer;
            };
            current
        }
    };
    call(current).await
}

/// Updates the roster. If it names another sentinel than `client` knows, returns a client that calls the new sentinel.
async fn client_of_later_sentinel(client: &Client) -> Option<Client> {
    // `for_call` can fail because this host cannot store the new roster. The directory in the client's credentials
    // still has the new sentinel's pin then, so go on.
    let current = client.for_call().await.unwrap_or_else(|_| client.clone());
    let latest = current.credentials().directory().roster()?;
    (latest.sentinel.key != client.rosters().roster().sentinel.key).then_some(current)
}

/// Sends an order until the sentinel answers or the deadline has passed.
async fn send_order(client: Client, order: Vec<u8>) -> Result<v1::RaiseResponse, Failure> {
    let mut sentinel = sentinel(&client)?;
    // A stop gets the full deadline, however long earlier answers took.
    let until = Monotonic::now().plus(client.deadline());
    // Whether any attempt may have reached the sentinel, although no answer came back.
    let mut uncertain = false;
    loop {
        let left = until.since(Monotonic::now());
        let request = v1::RaiseRequest { order: order.clone() };
        let failure = match world::timeout(left, sentinel.raise(request)).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            // The sentinel has stored the order, but has not signed its RED. Do not retry: the officer must learn that
            // at once.
            Ok(Err(status)) if NoAnswer::of(&status) == Some(NoAnswer::Indeterminate) => {
                return Err(Failure::new(ExitCode::Indeterminate, transport::status_text(&status)));
            }
            Ok(Err(status)) => {
                uncertain |=
                    NoAnswer::of(&status).is_none() && transport::classify_failure(&status) == TransportFailure::CutOff;
                let failure = failure_of_status(&status);
                if failure.code == ExitCode::Refused {
                    return Err(failure);
                }
                failure
            }
            Err(late) => {
                uncertain = true;
                Failure::new(ExitCode::Unavailable, late.to_string())
            }
        };
        if until.since(Monotonic::now()) <= RETRY_PAUSE {
            let code = if uncertain { ExitCode::Indeterminate } else { ExitCode::Unavailable };
            return Err(Failure::new(code, format!("no answer from the sentinel: {}", failure.text)));
        }
        world::sleep(RETRY_PAUSE).await;
    }
}

fn sentinel(client: &Client) -> Result<Sentinel, Failure> {
    let link = client.sentinel()?;
    let sentinel = SentinelClient::with_interceptor(link.channel(), link.interceptor());
    Ok(sentinel)
}

/// The failure for a gRPC status from the sentinel or the actuator.
fn failure_of_status(status: &Status) -> Failure {
    if let TransportFailure::NotTrusted(reason) = transport::classify_failure(status) {
        return reason.into();
    }
    let text = transport::status_text(status);
    let refused = matches!(NoAnswer::of(status), Some(NoAnswer::Denied | NoAnswer::Invalid));
    if refused {
        Failure::new(ExitCode::Refused, format!("refused: {text}"))
    } else {
        Failure::new(ExitCode::Unavailable, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_prints_every_scope() {
        let intent = format!("intent:{}", "ab".repeat(32));
        for text in [intent.as_str(), "mission:m1", "subject:agent", "action:land", "everything"] {
            let scope: RedScope = text.parse().unwrap();
            assert_eq!(scope.to_string(), text);
        }
        for bad in ["", "intent:ab", "action:fly", "subject:A", "all", "grant:x"] {
            assert!(bad.parse::<RedScope>().is_err(), "{bad}");
        }
    }

    fn order(name: &str, verbs: &[NegativeVerb]) -> StopOrder {
        StopOrder { name: name.to_owned(), reason: "harm".to_owned(), verbs: verbs.to_vec(), order_id: None }
    }

    #[test]
    fn a_wider_stop_only_freezes_and_keeps_the_typed_name() {
        let order = order("subject:claud", &[NegativeVerb::Revoke, NegativeVerb::Demote]);
        let wider = order.widened(Digest::ZERO);
        assert_eq!((wider.scope, wider.verbs), (RedScope::Everything, Vec::new()));
        assert_eq!(wider.reason.as_str(), "harm (ordered for subject:claud)");
        assert_ne!(wider.order_id, Digest::ZERO);
    }

    #[test]
    fn a_rollback_needs_an_intent_and_every_order_a_reason() {
        assert!(order("subject:claude", &[NegativeVerb::Rollback]).check().is_err());
        assert!(StopOrder { reason: " ".to_owned(), ..order("everything", &[]) }.check().is_err());
        for name in ["intent:9abb5c70bc3b", "9abb5c70bc3b", "no such thing"] {
            assert_eq!(order(name, &[NegativeVerb::Rollback]).check(), Ok(()), "{name}");
        }
    }

    #[test]
    fn distinguishes_a_refused_order_from_a_missing_answer() {
        let denied = failure_of_status(&NoAnswer::Denied.status("unauthorized"));
        assert_eq!(denied.code, ExitCode::Refused);
        let stopping = failure_of_status(&NoAnswer::Unavailable.status("stopping"));
        assert_eq!(stopping.code, ExitCode::Unavailable);
    }
}
