//! The rules for every request to the served console, with or without a login.
//!
//! A request must name the console's own host, and a request that changes something must come from its own origin.
//!
//! The console counts the refused requests of each IP address. Once an address is over the limit, its requests to log
//! in or to use an invitation wait before the console checks them. So the number of connections bounds the checks in a
//! second. A valid request still succeeds. With a lockout, an attacker could keep persons who share the attacker's IP
//! address from ordering a stop.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_terminal::serving::refusals::{REFUSALS_MAX, RefusalLog, WINDOW, method_and_path};

use crate::guard::{BODY_BYTES_MAX, GuardRefusal, RESPONSE_HEADERS, is_own_host, is_own_origin, is_write};
use crate::page::json_problem;

/// With these headers, browsers refuse plain HTTP to this host for a year, and no other site can embed a response.
const PUBLIC_HEADERS: [(&str, &str); 2] =
    [("strict-transport-security", "max-age=31536000"), ("cross-origin-resource-policy", "same-origin")];

/// The prefixes of the paths that check a passkey or an invitation without a session.
const CREDENTIAL_PATHS: [&str; 2] = ["/login/answer", "/join/"];
/// How long each request to these paths waits if its address is over the limit.
pub(super) const THROTTLE_DELAY: Duration = Duration::from_secs(1);

/// Marks a response to a person who has a session. Such a response never counts against the rate limit, even if it is a
/// refusal, for example by the journal.
#[derive(Clone)]
pub(super) struct SessionResponse;

struct PublicGuard {
    origin: String,
    refusals: RefusalLog,
}

/// Puts the rules before all routes, and the security headers on all responses.
pub(super) fn protect(routes: Router, origin: String) -> Router {
    let guard = Arc::new(PublicGuard { origin, refusals: RefusalLog::default() });
    routes.layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).layer(middleware::from_fn_with_state(guard, answer))
}

async fn answer(State(guard): State<Arc<PublicGuard>>, request: Request, next: Next) -> Response {
    let request_line = method_and_path(&request);
    let peer = request.extensions().get::<IpAddr>().copied();
    let presents_credential = CREDENTIAL_PATHS.iter().any(|prefix| request.uri().path().starts_with(*prefix));
    if presents_credential && guard.refusals.is_over_limit(peer) {
        world::sleep(THROTTLE_DELAY).await;
    }
    let mut response = if !is_own_host(request.headers(), &guard.origin) {
        json_problem(&GuardRefusal::ForeignHost.failure(&guard.origin))
    } else if is_write(request.method()) && !is_own_origin(request.headers(), &guard.origin) {
        json_problem(&GuardRefusal::ForeignOrigin.failure(&guard.origin))
    } else {
        next.run(request).await
    };
    if response.status() == StatusCode::FORBIDDEN && response.extensions().get::<SessionResponse>().is_none() {
        let cause = response.extensions().get::<Failure>().map_or("not allowed", |it| it.text.as_str());
        if guard.refusals.record(&request_line, peer, &redlatch_client::escape::value(cause)) > REFUSALS_MAX {
            *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
            response.headers_mut().insert(header::RETRY_AFTER, WINDOW.as_secs().into());
        }
    }
    for (name, value) in RESPONSE_HEADERS.into_iter().chain(PUBLIC_HEADERS) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
