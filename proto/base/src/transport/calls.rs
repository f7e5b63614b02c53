//! Limits how many calls one caller may have open at a time.
//!
//! ```text
//!   headers ─▶ below the caller's limit? ──── yes ─▶ service handles the call ─▶ last permit dropped: call ends
//!                     └─ no ─▶ status `limit`; the body is never read
//! ```
//!
//! So the resources of one identity are bounded, however many connections it opens, and other callers are still served.
//! A [`CallPermit`] keeps a call counted. This module holds the permit until the response is ready or the caller
//! disconnects. A handler whose work continues after that must hold a clone: see [`call_permit`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::{Request, Response};
use redlatch_proto::answer::NoAnswer;
use tonic::body::Body;

use super::listener::ProvenCaller;
use crate::identity::PeerIdentity;

/// Counts the open calls of each caller. As a tower layer, it sees every call of a server.
#[derive(Clone)]
pub(super) struct CallLimiter {
    open_calls: Arc<Mutex<BTreeMap<PeerIdentity, usize>>>,
    per_caller_max: usize,
}

/// One call in the count. Dropping this value removes it from the count.
struct CountedCall {
    limiter: CallLimiter,
    caller: PeerIdentity,
}

/// Keeps a call counted until the last clone of this value is dropped.
#[derive(Clone, Default)]
pub struct CallPermit {
    _counted: Option<Arc<CountedCall>>,
}

/// Returns the permit of this call. A task that may outlive the handler must hold it.
pub fn call_permit<T>(request: &tonic::Request<T>) -> CallPermit {
    let permit = request.extensions().get::<CallPermit>();
    permit.cloned().unwrap_or_default()
}

impl CallLimiter {
    pub(super) fn new(per_caller_max: usize) -> CallLimiter {
        CallLimiter { open_calls: Arc::default(), per_caller_max }
    }

    /// Counts one more call. Returns `None` if the caller has reached its limit.
    fn count_call(&self, caller: &PeerIdentity) -> Option<CallPermit> {
        let mut open_calls = self.lock();
        let calls = open_calls.entry(caller.clone()).or_default();
        if *calls >= self.per_caller_max {
            return None;
        }
        *calls += 1;
        drop(open_calls);
        let counted = CountedCall { limiter: self.clone(), caller: caller.clone() };
        Some(CallPermit { _counted: Some(Arc::new(counted)) })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PeerIdentity, usize>> {
        self.open_calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for CountedCall {
    fn drop(&mut self) {
        let mut open_calls = self.limiter.lock();
        if let Some(calls) = open_calls.get_mut(&self.caller) {
            *calls -= 1;
            if *calls == 0 {
                open_calls.remove(&self.caller);
            }
        }
    }
}

impl<S> tower::Layer<S> for CallLimiter {
    type Service = LimitedService<S>;

    fn layer(&self, inner: S) -> LimitedService<S> {
        LimitedService { inner, limiter: self.clone() }
    }
}

/// A service whose calls are counted and limited.
#[derive(Clone)]
pub(super) struct LimitedService<S> {
    inner: S,
    limiter: CallLimiter,
}

impl<S> tower::Service<Request<Body>> for LimitedService<S>
where
    S: tower::Service<Request<Body>, Response = Response<Body>> + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        // A call without an identity is not counted. The service itself rejects it.
        let mut permit = CallPermit::default();
        if let Some(ProvenCaller { identity: caller, .. }) = request.extensions().get::<ProvenCaller>() {
            let Some(counted) = self.limiter.count_call(caller) else {
                let text = format!("{} has too many open calls here", caller.short());
                let refused = NoAnswer::Limit.status(text).into_http();
                return Box::pin(async move { Ok(refused) });
            };
            permit = counted;
            request.extensions_mut().insert(permit.clone());
        }
        let response = self.inner.call(request);
        Box::pin(async move {
            // Hold the permit here too. A handler may drop the request, with its clone of the permit, before it
            // finishes.
            let _permit = permit;
            response.await
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::channel::oneshot;
    use redlatch_types::{Digest, OrganismId};
    use tower::{Layer as _, Service as _};

    use super::*;
    use crate::identity::Role;

    fn caller(name: &str) -> PeerIdentity {
        PeerIdentity::new(OrganismId(Digest::ZERO), Role::Node, name).expect("a valid name")
    }

    #[test]
    fn limits_each_caller_separately() {
        let (first, second) = (caller("n1"), caller("n2"));
        let limiter = CallLimiter::new(1);
        let _permit = limiter.count_call(&first).expect("below the limit");
        assert!(limiter.count_call(&first).is_none(), "the limit is reached");
        assert!(limiter.count_call(&second).is_some(), "no call of n2 is open");
    }

    #[test]
    fn counts_a_call_until_its_last_permit_is_dropped() {
        let caller = caller("n1");
        let limiter = CallLimiter::new(1);
        let permit = limiter.count_call(&caller).expect("below the limit");
        let permit_of_task = permit.clone();
        drop(permit);
        assert_eq!(limiter.lock().get(&caller), Some(&1));
        drop(permit_of_task);
        assert!(limiter.lock().is_empty(), "callers without calls are removed");
    }

    #[test]
    fn counts_a_call_whose_handler_drops_the_request() {
        let caller = caller("n1");
        let limiter = CallLimiter::new(1);
        let (answer, response) = oneshot::channel::<Response<Body>>();
        let mut response = Some(response);
        let mut service = limiter.layer(tower::service_fn(move |request: Request<Body>| {
            drop(request);
            response.take().expect("the test makes one call")
        }));
        let mut request = Request::new(Body::default());
        request.extensions_mut().insert(ProvenCaller { identity: caller.clone(), expires_at_ms: u64::MAX });
        let mut call = service.call(request);
        assert!((&mut call).now_or_never().is_none(), "the handler waits");
        assert!(limiter.count_call(&caller).is_none(), "the limit is reached");
        assert!(answer.send(Response::new(Body::default())).is_ok());
        assert!(call.now_or_never().is_some(), "the response is ready");
        assert!(limiter.lock().is_empty());
    }
}
