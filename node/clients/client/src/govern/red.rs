//! The `redlatch red` commands: send an officer's stop order or readings of signals to the sentinel, and show all
//! stops.
//!
//! ```text
//!   red raise ─▶ signed order ─▶ sentinel: durable in its outbox ─▶ answered ─▶ nodes: is the scope known?
//!   red report ─▶ sentinel: readings of what it watches, as the enrolled subject of the certificate
//!   red show  ─▶ sentinel (outbox) · journal (latches, unproven) · actuator (HOLD, signed)
//! ```
//!
//! A RED is an order to stop. The sentinel keeps it in its outbox, a signed list on disk. The actuator holds (blocks)
//! the scope, and the journal latches it: from then on, nothing in the scope commits.
//!
//! Raising a RED needs only the sentinel. Each order has an id, and the same id always leads to the same RED. So an
//! order can be repeated safely if its outcome is unknown.

mod own;
mod report;
mod scope;
pub mod show;

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use redlatch_base::client_type;
use redlatch_base::exit::ExitCode;
use redlatch_base::transport::{self, Failed};
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::leaf_at::At;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_types::event::Event;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{RaiseOrderV1, RedScope, SovereignActionIntentV1, Text};
use redlatch_types::{Canonical, Digest, Envelope, EventId, IntentDigest};
use tonic::Status;

pub use own::OwnStop;

use crate::answer::Raised;
use crate::client::{Client, random};
use crate::failure::Failure;

/// Pause before an order is sent again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// If a rollback order names a review: how long to wait for the nodes to say which landing has used that review.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// After the known sentinel has accepted a call: how long to wait for the nodes to say whether it has been replaced.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_millis(500);

type Sentinel = client_type!(SentinelClient);

pub use report::Reading;

/// An order to stop.
#[derive(Clone, Debug)]
pub struct Raise {
    /// What to stop.
    pub scope: RedScope,
    /// Reason for the stop, for people.
    pub reason: String,
    /// What the stop does besides freezing its scope, for example a rollback.
    pub verbs: Vec<NegativeVerb>,
    /// Order id of an earlier attempt: repeat that order.
    pub order_id: Option<Digest>,
}

impl Client {
    /// Orders the sentinel to raise RED. Needs no node, so it works while the whole cluster is down.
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
    pub async fn raise_red(&self, request: &Raise) -> Result<Raised, Failure> {
        if self.has_dev_ended()
            && let Some(start) = self.config().start_hint()
        {
            self.reporter().notice(format!("nothing is stopped yet, and this command keeps trying; {start}"));
        }
        raise(&self.with_whole_deadline(), request).await
    }

    /// Returns a warning if the journal does not know the name in the scope of a RED. Returns `None` if the name is
    /// known, or if no node answers at once.
    pub async fn scope_warning(&self, scope: &RedScope) -> Option<String> {
        scope::note(&self.clone(), scope).await
    }
}

async fn raise(client: &Client, arguments: &Raise) -> Result<Raised, Failure> {
    if arguments.reason.trim().is_empty() {
        return Err(Failure::usage("--reason is empty: an order says why")
            .hint("describe the reason for the people who will read it"));
    }
    let order_id = arguments.order_id.unwrap_or_else(random);
    let to_undo = intent_to_undo(client, arguments).await?;
    let order = RaiseOrderV1 {
        order_id,
        scope: to_undo.as_ref().map_or_else(|| arguments.scope.clone(), |it| RedScope::Intent(it.digest())),
        verbs: arguments.verbs.clone(),
        rollback_candidate_plan_digest_optional: to_undo.map(|it| it.rollback.digest(&it.payload)),
        reason: Text::lossy(&arguments.reason),
    };
    let repeat = format!("run it again with --order-id {order_id}: this cannot raise a second RED");
    let raised = submit_order(client, &order).await.map_err(|failure| {
        // Advise a repeat only if the sentinel gave no clear answer. A refused order would be refused again, and a
        // missing key or address would still be missing.
        match failure.code {
            ExitCode::Unavailable | ExitCode::Indeterminate => Failure {
                event_id: Some(EventId(order_id)),
                is_repeat: arguments.order_id.is_some(),
                ..failure.hint(repeat)
            },
            _ => failure,
        }
    })?;
    Ok(Raised {
        outbox_epoch: raised.into(),
        order_id: order_id.to_string(),
        scope: order.scope.to_string(),
        note: None,
    })
}

/// Signs an order with the client's key and sends it to the sentinel. Returns the number of its RED. Needs no node.
///
/// # Errors
/// [`Failure`] if the sentinel refuses the order or does not answer before the deadline. Then the same order can be sent
/// again, because it cannot raise a second RED.
pub async fn submit_order(client: &Client, order: &RaiseOrderV1) -> Result<u64, Failure> {
    // The client does not check that its key belongs to an operator or a person. The sentinel checks that, because it
    // follows the journal.
    let sealed = Envelope::seal(client.genesis.scope(), &client.key()?, order);
    let client = &client.with_whole_deadline();
    let raised = call_current_sentinel(client, |it| send_order(it, sealed.to_canonical())).await?;
    Ok(raised.outbox_epoch)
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

/// Returns the intent that the order should roll back, or `None` if the order asks for no rollback.
///
/// The order may name a *review*, which is the intent in which persons approve the change of a landing request. Then
/// this returns the landing that has used that approval.
async fn intent_to_undo(client: &Client, arguments: &Raise) -> Result<Option<SovereignActionIntentV1>, Failure> {
    if !arguments.verbs.contains(&NegativeVerb::Rollback) {
        return Ok(None);
    }
    let RedScope::Intent(intent) = arguments.scope else {
        return Err(Failure::usage("the verb rollback needs --scope intent:DIGEST")
            .hint("each intent has its own rollback plan"));
    };
    let named = frozen_intent(client, intent).await?;
    let Some(request) = named.request_optional.as_ref().filter(|_| named.is_review()) else {
        return Ok(Some(named));
    };
    // A stop must not wait for a leader, so ask only briefly. Without an answer, the order names the review itself.
    let last = world::timeout(REQUEST_TIMEOUT, client.last_intent_of(request.request_id)).await;
    match last.ok().flatten().filter(|it| *it != intent) {
        Some(landing) => frozen_intent(client, landing).await.map(Some),
        None => Ok(Some(named)),
    }
}

async fn frozen_intent(client: &Client, intent: IntentDigest) -> Result<SovereignActionIntentV1, Failure> {
    let at = At::IndexKey(IndexKey::Frozen(intent).to_bytes());
    let leaf = client.ask(async |left| client.nodes.leaf(at, left).await);
    let (_, leaf) = leaf.await?;
    match Event::from_canonical(&leaf) {
        Ok(Event::Frozen(_, _, frozen, _)) if frozen.digest() == intent => Ok(*frozen),
        _ => Err(Failure::new(ExitCode::Error, "unexpected leaf from a node instead of the intent's freeze")),
    }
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
                uncertain |= NoAnswer::of(&status).is_none() && transport::failed(&status) == Failed::CutOff;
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
    if let Failed::NotTrusted(reason) = transport::failed(status) {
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

    #[test]
    fn distinguishes_a_refused_order_from_a_missing_answer() {
        let denied = failure_of_status(&NoAnswer::Denied.status("unauthorized"));
        assert_eq!(denied.code, ExitCode::Refused);
        let stopping = failure_of_status(&NoAnswer::Unavailable.status("stopping"));
        assert_eq!(stopping.code, ExitCode::Unavailable);
    }
}
