//! Sends the end of a gRPC request together with its last message, which makes each call faster.
//!
//! ```text
//!   tonic alone     headers, message │ end            two TLS records, two writes here, two reads at the peer
//!   this module     headers, message and end          one of each
//! ```
//!
//! tonic sends the end of each request in an empty frame of its own. A service starts only after that frame, so the
//! extra frame would delay each call.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use http::{Request, Response};
use hyper::body::{self, Bytes, Frame};
use tonic::Status;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::Service;

/// The channel of a [`Link`](super::Link). Clones share the connection.
#[derive(Clone, Debug)]
pub struct LinkChannel(Channel);

impl LinkChannel {
    pub(super) fn new(channel: Channel) -> LinkChannel {
        LinkChannel(channel)
    }
}

impl Service<Request<Body>> for LinkChannel {
    type Response = Response<Body>;
    type Error = tonic::transport::Error;
    type Future = <Channel as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Service::<Request<Body>>::poll_ready(&mut self.0, context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.call(request.map(|body| Body::new(ReadAhead::new(body))))
    }
}

/// A body that reads one frame ahead. So when it returns the last frame, it already knows that no other follows.
struct ReadAhead {
    body: Body,
    /// The frame after the last returned one, if it was ready.
    next: Option<Result<Frame<Bytes>, Status>>,
    has_ended: bool,
}

impl ReadAhead {
    fn new(body: Body) -> ReadAhead {
        ReadAhead { has_ended: body::Body::is_end_stream(&body), body, next: None }
    }

    fn poll_body(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        let frame = ready!(body::Body::poll_frame(Pin::new(&mut self.body), context));
        self.has_ended = frame.is_none();
        Poll::Ready(frame)
    }
}

impl body::Body for ReadAhead {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let frame = match this.next.take() {
            Some(frame) => frame,
            None => match ready!(this.poll_body(context)) {
                Some(frame) => frame,
                None => return Poll::Ready(None),
            },
        };
        // After an error the request is over, and the body must not be read again.
        if frame.is_ok()
            && let Poll::Ready(next) = this.poll_body(context)
        {
            this.next = next;
        }
        Poll::Ready(Some(frame))
    }

    fn is_end_stream(&self) -> bool {
        self.has_ended && self.next.is_none()
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, Stream, StreamExt, stream};
    use http_body_util::{BodyExt, StreamBody};
    use hyper::body::Body as _;

    use super::*;

    type Item = Result<Frame<Bytes>, Status>;

    fn message(text: &'static str) -> Item {
        Ok(Frame::data(Bytes::from_static(text.as_bytes())))
    }

    fn request(frames: impl Stream<Item = Item> + Send + 'static) -> ReadAhead {
        ReadAhead::new(Body::new(StreamBody::new(frames)))
    }

    /// The next message, and whether the request ends with it. `None` if no message is ready.
    fn next(body: &mut ReadAhead) -> Option<(Bytes, bool)> {
        let frame = body.frame().now_or_never()??;
        let message = frame.ok()?.into_data().ok()?;
        Some((message, body.is_end_stream()))
    }

    #[test]
    fn ends_a_request_with_its_last_message() {
        let mut body = request(stream::iter([message("a"), message("b")]));
        assert!(!body.is_end_stream());
        assert_eq!(next(&mut body), Some(("a".into(), false)));
        assert_eq!(next(&mut body), Some(("b".into(), true)));
        assert!(matches!(body.frame().now_or_never(), Some(None)));
    }

    #[test]
    fn sends_a_message_although_the_next_one_is_not_ready() {
        let mut body = request(stream::iter([message("a")]).chain(stream::pending()));
        assert_eq!(next(&mut body), Some(("a".into(), false)));
        assert!(body.frame().now_or_never().is_none(), "the request is open");
    }

    #[test]
    fn an_error_after_a_message_does_not_end_the_request_normally() {
        let error = Err(Status::cancelled("the caller has given up"));
        let mut body = request(stream::iter([message("a"), error]));
        assert_eq!(next(&mut body), Some(("a".into(), false)));
        let failed = body.frame().now_or_never().flatten();
        assert!(matches!(failed, Some(Err(_))));
    }

    #[test]
    fn an_empty_request_ends_at_once() {
        assert!(ReadAhead::new(Body::empty()).is_end_stream());
    }
}
