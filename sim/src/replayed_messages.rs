//! The fault in which a message between nodes arrives a second time, possibly long after messages that were sent later.
//!
//! ```text
//!   a leader's appends, a candidate's vote requests ─▶ the last 64 are kept ─▶ arrive again, at any node
//! ```
//!
//! Every replayed message was really sent: it is built from what the sender's disk stored at that moment. The
//! answer is dropped, because the sender had its answer long ago or gave up.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_base::Role;
use redlatch_base::transport::Dialer;
use redlatch_base::{PeerIdentity, client_type};
use redlatch_proto::v1;
use redlatch_proto::v1::peer_client::PeerClient;

use crate::organism::node_name;
use crate::process::{RunContext, credentials, peers_address};
use crate::trace::Who;

/// Number of messages that are kept.
const REMEMBERED: usize = 64;

type Peer = client_type!(PeerClient);

/// A message between nodes.
#[derive(Clone, Debug)]
pub enum PeerMessage {
    /// Entries, or a heartbeat.
    Append(v1::AppendRequest),
    /// A candidate's request for a vote.
    Vote(v1::VoteRequest),
}

/// The latest messages. Clones share them.
#[derive(Clone, Default)]
pub struct SentMessages(Arc<Mutex<VecDeque<PeerMessage>>>);

impl SentMessages {
    /// Keeps a message.
    pub fn keep(&self, message: PeerMessage) {
        let mut sent_messages = self.lock();
        sent_messages.push_front(message);
        sent_messages.truncate(REMEMBERED);
    }

    /// The message that was sent `ago` messages before the latest. `None` if it is no longer kept.
    fn message_before(&self, ago: usize) -> Option<PeerMessage> {
        self.lock().get(ago).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<PeerMessage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Delivers an earlier message again, to `node`. `ago` counts back from the latest message.
pub async fn deliver_again(context: RunContext, node: u64, ago: usize) {
    let Some(message) = context.sent_messages.message_before(ago) else {
        return;
    };
    let (sender, term, word) = match &message {
        PeerMessage::Append(it) => (it.sender, term_of(it.vote.as_ref()), "append"),
        PeerMessage::Vote(it) => (it.sender, term_of(it.vote.as_ref()), "vote request"),
    };
    if sender == node {
        return;
    }
    let mut client = client(&context, sender, node);
    let answered = match message {
        PeerMessage::Append(it) => send_append(client, it).await.is_some(),
        PeerMessage::Vote(it) => client.vote(it).await.is_ok(),
    };
    let result = if answered { "accepted" } else { "rejected" };
    context.note(Who::Node(node), format_args!("an old {word} of n{sender} in term {term} is {result}"));
}

/// Sends one append on a stream of its own. `None` if the peer refuses the append, or does not answer.
pub(crate) async fn send_append(mut client: Peer, append: v1::AppendRequest) -> Option<v1::AppendResponse> {
    let mut answers = client.appends(futures::stream::iter([append])).await.ok()?.into_inner();
    answers.message().await.ok()?
}

fn term_of(vote: Option<&v1::RaftVote>) -> u64 {
    vote.map_or(0, |vote| vote.term)
}

/// A client of the peer service of `node`, with the identity of `sender`.
pub(crate) fn client(context: &RunContext, sender: u64, node: u64) -> Peer {
    let organism = &context.organism;
    let peer = PeerIdentity::new(organism.id(), Role::Node, node_name(node)).expect("simulated names are valid");
    let connection = Dialer::new(credentials(organism, Role::Node, &node_name(sender)))
        .channel(&peers_address(node), &peer)
        .expect("simulated addresses are valid");
    PeerClient::with_interceptor(connection.channel(), connection.interceptor())
}
