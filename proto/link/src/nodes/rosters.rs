//! Follows the chain of rosters, by fetching the receipt of each change of the roster.
//!
//! ```text
//!   every address ── receipts after our version ─▶ RosterChain: next version · known · refused · a fork
//!        └─ waits for the first answer, and 250 ms for the others: one node may be behind, or hide a change
//! ```
//!
//! Each receipt proves the next version by signatures of the previous roster, so it does not matter which node sends
//! it. Therefore this module also asks nodes that are in no roster that this process knows. It even asks a node with an
//! unknown key, because the root may have replaced every node. The answer of such a node counts only if it contains a
//! valid new receipt.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::transport::{Dialer, ListenerKind, NotTrusted, TransportError};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::RosterEpoch;
use redlatch_types::chain::roster_epoch_of;
use redlatch_types::receipt::Receipt;
use redlatch_types::roster_chain::{LinkOutcome, RefusedLink, RosterChain};

use super::call::call;
use super::{CallError, Client, MemberClient, Nodes, client};

/// How long to wait for the other nodes once one has answered.
const STRAGGLER_WAIT: Duration = Duration::from_millis(250);
/// Most receipts that one call fetches from a node. The next call fetches the rest.
const RECEIPTS_MAX: usize = 4_096;

impl Nodes {
    /// Returns the receipt of the change that led to this version of the roster. The previous roster has signed it.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::NotYet`] if the asked node has no proven receipt of it.
    pub async fn roster_receipt(&self, epoch: RosterEpoch, deadline: Duration) -> Result<String, CallError> {
        let request = v1::RostersRequest { after: epoch.0.saturating_sub(1) };
        let ask = async |client: &mut Client, request| client.rosters(request).await;
        let answer = self.ask(request, deadline, ask).await?.answer;
        let first = answer.links.into_iter().next();
        first.ok_or_else(|| CallError::NotYet(format!("the link to roster {epoch}")))
    }
}

/// Why the chain of rosters cannot be followed.
#[derive(Debug, thiserror::Error)]
pub enum RosterChainError {
    /// An address or name cannot be dialled.
    #[error(transparent)]
    Address(#[from] TransportError),
    /// No node answered.
    #[error(transparent)]
    Silent(#[from] CallError),
    /// Two receipts contradict each other, so there are two histories. Neither history can be trusted.
    #[error("{node}: {what}")]
    Forked {
        /// The node that sent the second history.
        node: String,
        /// The contradiction.
        what: String,
    },
}

impl ProcessError for RosterChainError {
    fn code(&self) -> ExitCode {
        match self {
            RosterChainError::Address(error) => error.code(),
            RosterChainError::Silent(error) => error.code(),
            RosterChainError::Forked { .. } => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            RosterChainError::Address(error) => error.hint(),
            RosterChainError::Silent(error) => error.hint(),
            RosterChainError::Forked { .. } => {
                Some("trust neither; keep both and call the holder of the root key".to_owned())
            }
        }
    }
}

/// The result of following the chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChainSummary {
    /// Number of new receipts.
    pub taken: usize,
    /// Number of nodes that answered.
    pub answered: usize,
    /// The node that answered first.
    pub first: Option<String>,
    /// Nodes that showed an invalid receipt, with the reason.
    pub refused: Vec<(String, String)>,
}

/// Follows the chain of rosters as far as any node shows it. `addresses` has `host:port` by node name.
///
/// # Errors
/// [`RosterChainError`]. Receipts that were proven before the error stay in `roster_chain`.
pub async fn follow(
    dialer: &Dialer,
    addresses: &BTreeMap<String, String>,
    roster_chain: &mut RosterChain,
    deadline: Duration,
) -> Result<ChainSummary, RosterChainError> {
    follow_over(&[], dialer, addresses, roster_chain, deadline).await
}

impl Nodes {
    /// Like [`follow`], but opens a second connection to a node only if this client's own connection fails.
    ///
    /// # Errors
    /// As [`follow`].
    pub async fn follow_rosters(
        &self,
        dialer: &Dialer,
        addresses: &BTreeMap<String, String>,
        roster_chain: &mut RosterChain,
        deadline: Duration,
    ) -> Result<ChainSummary, RosterChainError> {
        follow_over(&self.0.peers, dialer, addresses, roster_chain, deadline).await
    }
}

/// Asks all nodes at once for their receipts, and adds the valid receipts to the chain. For a node in `peers`, tries
/// the existing connection first.
async fn follow_over(
    peers: &[MemberClient],
    dialer: &Dialer,
    addresses: &BTreeMap<String, String>,
    roster_chain: &mut RosterChain,
    deadline: Duration,
) -> Result<ChainSummary, RosterChainError> {
    let after = roster_chain.epoch();
    let addresses = current_addresses(dialer, addresses, roster_chain);
    let mut requests = FuturesUnordered::new();
    for (name, address) in &addresses {
        let client = client(&dialer.roster_channel(address, &identity_of(dialer, name)?)?);
        let usual_client = peers.iter().find(|peer| peer.member.name == *name && peer.member.address == *address);
        let usual_client = usual_client.map(|it| it.client.clone());
        requests.push(async move {
            if let Some(usual_client) = usual_client
                && let Ok(receipts) = fetch_receipts(usual_client, after, deadline).await
            {
                return (name, Ok(receipts));
            }
            (name, fetch_receipts(client, after, deadline).await)
        });
    }
    let started = Monotonic::now();
    let mut wait = deadline;
    let mut summary = ChainSummary::default();
    let mut failure = CallError::Unavailable("no node has an address".to_owned());
    while let Ok(Some((name, answer))) = world::timeout(wait.saturating_sub(started.elapsed()), requests.next()).await {
        match answer {
            Ok(receipts) => {
                summary.answered += 1;
                summary.first.get_or_insert_with(|| name.clone());
                wait = wait.min(started.elapsed() + STRAGGLER_WAIT);
                add_receipts(roster_chain, name, &receipts, &mut summary)?;
            }
            Err(error) => {
                if matches!(error, CallError::NotTrusted(NotTrusted::TheirCertificate { .. })) {
                    // The root may have replaced this node. Ask it again without checking its key.
                    let connection = dialer.unverified_channel(&addresses[name], &identity_of(dialer, name)?)?;
                    // Use only half of the remaining time, so that nodes with known keys can still answer.
                    let timeout = wait.saturating_sub(started.elapsed()) / 2;
                    let receipts = fetch_receipts(client(&connection), after, timeout).await.unwrap_or_default();
                    let steps =
                        receipts.iter().map_while(|receipt| roster_chain.add_link_among(receipt, &receipts).ok());
                    summary.taken += steps.filter(|it| *it == LinkOutcome::Added).count();
                }
                failure = error;
            }
        }
    }
    dialer.directory().learn_roster(roster_chain.roster());
    if summary.answered == 0 && summary.taken == 0 {
        return Err(failure.into());
    }
    Ok(summary)
}

fn identity_of(dialer: &Dialer, node: &str) -> Result<PeerIdentity, TransportError> {
    PeerIdentity::new(dialer.identity().organism, Role::Node, node)
        .map_err(|_| TransportError::NotAnAddress(node.to_owned()))
}

/// Returns the configured and the admitted addresses. Leaves out removed nodes, because every call would wait for them.
/// If that leaves no address, returns all addresses.
fn current_addresses(
    dialer: &Dialer,
    configured: &BTreeMap<String, String>,
    roster_chain: &RosterChain,
) -> BTreeMap<String, String> {
    dialer.directory().learn_roster(roster_chain.roster());
    let all = dialer.directory().addresses(ListenerKind::Node, configured);
    let mut current = all.clone();
    current.retain(|name, _| !roster_chain.has_removed(name));
    if current.is_empty() { all } else { current }
}

/// Adds one node's receipts to the chain, up to the first invalid one.
fn add_receipts(
    roster_chain: &mut RosterChain,
    node: &str,
    receipts: &[Receipt],
    summary: &mut ChainSummary,
) -> Result<(), RosterChainError> {
    for receipt in receipts {
        match roster_chain.add_link_among(receipt, receipts) {
            Ok(LinkOutcome::Added) => summary.taken += 1,
            Ok(LinkOutcome::Known) => {}
            Err(fork @ RefusedLink::Forked(_)) => {
                return Err(RosterChainError::Forked { node: node.to_owned(), what: fork.to_string() });
            }
            Err(broken) => {
                summary.refused.push((node.to_owned(), broken.to_string()));
                break;
            }
        }
    }
    Ok(())
}

/// Fetches all receipts of one node, page by page. Each page begins after the last version in the previous page, and
/// not after a count of receipts, because a recovery skips version numbers.
async fn fetch_receipts(client: Client, after: RosterEpoch, deadline: Duration) -> Result<Vec<Receipt>, CallError> {
    let mut receipts: Vec<Receipt> = Vec::new();
    let mut after = after;
    let begun = Monotonic::now();
    while receipts.len() < RECEIPTS_MAX {
        let request = v1::RostersRequest { after: after.0 };
        let mut client = client.clone();
        let left = deadline.saturating_sub(begun.elapsed());
        let outcome = call(left, request, async |request| client.rosters(request).await).await;
        let page = outcome.into_answer()?.links;
        if page.is_empty() {
            break;
        }
        for text in page {
            let receipt = Receipt::parse(text.as_bytes());
            receipts.push(
                receipt
                    .map_err(|fault| CallError::Misbehaved { node: "a node".to_owned(), what: fault.to_string() })?,
            );
        }
        let last = receipts.last().and_then(roster_epoch_of);
        // Stop if the page has not led to a later version.
        let Some(last) = last.filter(|it| *it > after) else {
            break;
        };
        after = last;
    }
    Ok(receipts)
}
