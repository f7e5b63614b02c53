//! Appends of a leader to one follower: all on one long gRPC stream, because opening a call for
//! each append would cost more than the append itself.
//!
//! ```text
//!   leader    append 1, commit notice 2, append 3 ─▶ one stream ─▶ each is checked and answered
//!                     answers 1, 2, 3, in order ◀─────────────────────────┘
//! ```
//!
//! A refused append ends the stream with its status. The next append then opens a new stream. The
//! same happens after an append whose deadline has passed, because its answer could still arrive
//! and be taken for the answer to a later one.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::TakeUntil;
use futures::{Stream, StreamExt};
use redlatch_link::identity::PeerIdentity;
use redlatch_link::transport::{self, CallPermit};
use redlatch_link::world;
use redlatch_proto::v1;
use tokio::sync::mpsc;
use tonic::{Code, Request, Status, Streaming};

use crate::engine::Engine;
use crate::peer::links::{Links, Session};
use crate::rpc::server::PeerService;

/// Most appends that wait to be sent. openraft awaits one at a time, so the others are notices.
const WAITING_APPENDS_MAX: usize = 16;

/// How appends reach a peer.
#[derive(Debug, Default)]
pub(crate) enum AppendPath {
    /// The next append opens a stream.
    #[default]
    Closed,
    /// A stream that was open at the last append.
    Stream(Box<AppendStream>),
    /// The peer runs an older build without the stream, so each append is a call of its own. If such
    /// a call fails, the leader tries the stream again, because the peer may have been upgraded.
    Unary,
}

impl AppendPath {
    /// Sends an append and waits at most `deadline` for its answer.
    ///
    /// # Errors
    /// The peer's status, or `DEADLINE_EXCEEDED`.
    pub(crate) async fn append(
        &mut self,
        links: &Links,
        peer: u64,
        deadline: Duration,
        message: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Status> {
        let exchange = self.exchange(links, peer, deadline, message);
        match world::timeout(deadline, exchange).await {
            Ok(answer) => answer,
            Err(_) => Err(Status::deadline_exceeded("the peer did not answer in time")),
        }
    }

    async fn exchange(
        &mut self,
        links: &Links,
        peer: u64,
        deadline: Duration,
        message: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Status> {
        // If the append fails, the path stays closed.
        match std::mem::take(self) {
            AppendPath::Stream(mut stream) if stream.is_usable(links) => {
                let answer = stream.append(message).await?;
                *self = AppendPath::Stream(stream);
                Ok(answer)
            }
            AppendPath::Unary => {
                let answer = append_alone(links, peer, deadline, message).await?;
                *self = AppendPath::Unary;
                Ok(answer)
            }
            unusable => {
                drop(unusable);
                self.open_with(links, peer, deadline, message).await
            }
        }
    }

    /// Opens a stream that begins with this append.
    async fn open_with(
        &mut self,
        links: &Links,
        peer: u64,
        deadline: Duration,
        message: v1::AppendRequest,
    ) -> Result<v1::AppendResponse, Status> {
        let opened = AppendStream::open(links, peer, message.clone()).await;
        match AppendPath::after_opening(opened)? {
            AppendPath::Stream(mut stream) => {
                let answer = stream.answer_to(1).await?;
                *self = AppendPath::Stream(stream);
                Ok(answer)
            }
            unary => {
                // Remember this before the call. A distant peer may not answer two calls within one
                // deadline, and the next append must not begin with the stream again.
                *self = unary;
                append_alone(links, peer, deadline, message).await
            }
        }
    }

    fn after_opening(opened: Result<AppendStream, Status>) -> Result<AppendPath, Status> {
        match opened {
            Ok(stream) => Ok(AppendPath::Stream(Box::new(stream))),
            Err(status) if status.code() == Code::Unimplemented => Ok(AppendPath::Unary),
            Err(status) => Err(status),
        }
    }

    /// Sends commit notices on the open stream. `None` without a stream.
    pub(crate) fn notices(&self) -> Option<Notices> {
        match self {
            AppendPath::Stream(stream) => Some(Notices(Arc::downgrade(&stream.requests))),
            AppendPath::Closed | AppendPath::Unary => None,
        }
    }
}

/// Sends one append as a call of its own. Every build knows this call.
///
/// # Errors
/// The peer's status, or `DEADLINE_EXCEEDED`.
pub(crate) async fn append_alone(
    links: &Links,
    peer: u64,
    deadline: Duration,
    message: v1::AppendRequest,
) -> Result<v1::AppendResponse, Status> {
    let mut client = links.control(peer)?;
    let answer = links.call(deadline, message, |request| async move { client.append(request).await });
    answer.await
}

/// The leader's end of a stream.
#[derive(Debug)]
pub(crate) struct AppendStream {
    session: Session,
    /// The request stream ends when this value is dropped. The simulated transport would otherwise
    /// keep reading it after the call has ended.
    requests: Arc<Mutex<Requests>>,
    /// Never locked. The mutex only makes this type `Sync`, as openraft demands.
    answers: Mutex<Streaming<v1::AppendResponse>>,
    /// The number of answers that were read.
    answered: u64,
}

/// The appends that wait to be sent. Notices come from tasks of their own, so number and place in
/// the queue are given out together.
#[derive(Debug)]
struct Requests {
    queue: mpsc::Sender<v1::AppendRequest>,
    /// The number of appends that were sent or put into the queue.
    sent: u64,
}

impl Requests {
    /// A queue, and the request stream of a call: first this append, then those from the queue.
    fn beginning_with(
        first: v1::AppendRequest,
    ) -> (Requests, impl Stream<Item = v1::AppendRequest> + Send + Unpin + 'static) {
        let (queue, mut queued) = mpsc::channel(WAITING_APPENDS_MAX);
        let later = futures::stream::poll_fn(move |context| queued.poll_recv(context));
        let sent = futures::stream::iter([first]).chain(later);
        (Requests { queue, sent: 1 }, sent)
    }
}

impl AppendStream {
    /// Opens a stream and sends its first append together with the call. Otherwise the append would
    /// wait for a round trip, and a distant peer could never answer before the deadline.
    async fn open(links: &Links, peer: u64, first: v1::AppendRequest) -> Result<AppendStream, Status> {
        let (session, mut client) = links.control_session(peer)?;
        let (requests, sent) = Requests::beginning_with(first);
        let mut request = Request::new(sent);
        links.history.mark(request.metadata_mut());
        // The call has no deadline of its own, because it lasts as long as the stream.
        let answers = links.history.check_answer(client.appends(request).await)?;
        Ok(AppendStream {
            session,
            requests: Arc::new(Mutex::new(requests)),
            answers: Mutex::new(answers.into_inner()),
            answered: 0,
        })
    }

    /// Whether the peer still has the same link, and the connection is not known to be lost.
    fn is_usable(&self, links: &Links) -> bool {
        let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        !requests.queue.is_closed() && links.is_current(self.session)
    }

    /// Sends an append and waits for its answer. The answers to earlier notices are dropped.
    async fn append(&mut self, message: v1::AppendRequest) -> Result<v1::AppendResponse, Status> {
        let number = send(&self.requests, message)?;
        self.answer_to(number).await
    }

    /// Waits for the answer to the append with this number.
    async fn answer_to(&mut self, number: u64) -> Result<v1::AppendResponse, Status> {
        let answers = self.answers.get_mut().unwrap_or_else(PoisonError::into_inner);
        loop {
            let answer = answers.message().await?;
            let answer = answer.ok_or_else(|| Status::unavailable("the peer ended the stream"))?;
            self.answered += 1;
            if self.answered == number {
                return Ok(answer);
            }
        }
    }
}

/// Puts an append into the queue. Returns its number in the stream, counted from 1.
fn send(requests: &Mutex<Requests>, message: v1::AppendRequest) -> Result<u64, Status> {
    let mut requests = requests.lock().unwrap_or_else(PoisonError::into_inner);
    requests.queue.try_send(message).map_err(|_| Status::unavailable("the stream to the peer has ended or is full"))?;
    requests.sent += 1;
    Ok(requests.sent)
}

/// Sends commit notices on a stream, and does not keep the stream open.
#[derive(Debug)]
pub(crate) struct Notices(Weak<Mutex<Requests>>);

impl Notices {
    /// Sends a notice, unless the stream has ended. The next heartbeat repeats a lost notice.
    pub(crate) fn send(&self, message: v1::AppendRequest) {
        if let Some(requests) = self.0.upgrade() {
            let _ = send(&requests, message);
        }
    }
}

/// The answers of a follower, in the order of the appends.
pub(crate) type Answers = Pin<Box<dyn Stream<Item = Result<v1::AppendResponse, Status>> + Send + 'static>>;

/// Resolves when this node begins to stop.
pub(crate) type Stopped = futures::future::Shared<BoxFuture<'static, ()>>;

/// The follower's end of a stream.
struct ReceivedAppends<E> {
    service: PeerService<E>,
    caller: PeerIdentity,
    /// Ends when the node begins to stop. Otherwise an open stream would delay the stop.
    appends: TakeUntil<Streaming<v1::AppendRequest>, Stopped>,
    _permit: CallPermit,
}

/// Answers each append of a stream, until one is refused or the node stops.
///
/// # Errors
/// `UNAUTHENTICATED` if the connection proves no identity.
pub(crate) fn answers<E: Engine>(
    service: PeerService<E>,
    stopped: Stopped,
    request: Request<Streaming<v1::AppendRequest>>,
) -> Result<Answers, Status> {
    let received = ReceivedAppends {
        service,
        caller: transport::caller(&request)?,
        _permit: transport::call_permit(&request),
        appends: request.into_inner().take_until(stopped),
    };
    Ok(Box::pin(futures::stream::try_unfold(received, |mut received| async move {
        let answer = received.next_answer().await?;
        Ok(answer.map(|answer| (answer, received)))
    })))
}

impl<E: Engine> ReceivedAppends<E> {
    /// Answers the next append. `None` at the end of the stream.
    async fn next_answer(&mut self) -> Result<Option<v1::AppendResponse>, Status> {
        let Some(message) = self.appends.next().await else {
            return Ok(None);
        };
        let answer = self.service.answer_append(&self.caller, message?).await?;
        Ok(Some(answer))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::sync::mpsc::error::TryRecvError;

    use super::*;

    #[test]
    fn uses_single_calls_only_for_a_peer_that_does_not_know_the_stream() {
        let after = |status| AppendPath::after_opening(Err(status));
        let older_build = after(Status::unimplemented("unknown method"));
        assert!(matches!(older_build, Ok(AppendPath::Unary)));
        let offline = after(Status::unavailable("no connection"));
        assert!(offline.is_err_and(|status| status.code() == Code::Unavailable));
    }

    #[test]
    fn sends_the_first_append_together_with_the_call() {
        let append = |sender| v1::AppendRequest { sender, ..Default::default() };
        let (requests, mut sent) = Requests::beginning_with(append(1));
        assert_eq!(sent.next().now_or_never(), Some(Some(append(1))));
        assert_eq!(sent.next().now_or_never(), None);
        let number = send(&Mutex::new(requests), append(2));
        assert_eq!(number.ok(), Some(2));
        assert_eq!(sent.next().now_or_never(), Some(Some(append(2))));
    }

    #[test]
    fn counts_notices_and_does_not_keep_the_stream_open_for_them() {
        let (queue, mut queued) = mpsc::channel(WAITING_APPENDS_MAX);
        let requests = Arc::new(Mutex::new(Requests { queue, sent: 0 }));
        let notices = Notices(Arc::downgrade(&requests));
        notices.send(v1::AppendRequest::default());
        let number = send(&requests, v1::AppendRequest::default());
        assert_eq!(number.ok(), Some(2));
        drop(requests);
        notices.send(v1::AppendRequest::default());
        assert!(queued.try_recv().is_ok() && queued.try_recv().is_ok());
        assert_eq!(queued.try_recv(), Err(TryRecvError::Disconnected));
    }
}
