//! Answers one HTTP request to `redlatch serve`, and logs the request if it is refused.
//!
//! `POST /v1/NAME` calls the tool with that name. `GET /v1/events` streams the journal's events, and
//! `GET /v1/openapi.json` returns the OpenAPI description.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use futures::{StreamExt, stream};
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Request, Response, StatusCode};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::json as to_json;
use redlatch_link::json;
use redlatch_terminal::serving::READ_TIMEOUT;
use redlatch_terminal::serving::refusals::{RefusalLog, method_and_path};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::guard::{HttpProblem, RequestGuard, single_header};
use super::openapi;
use crate::argument_types::NumberString;
use crate::catalog::{self, ToolOperation};
use crate::context::ToolContext;
use crate::reply::{JsonMembers, Reply, State};

/// How long a stream of events lasts. The caller continues with `Last-Event-ID`.
pub(super) const STREAM_LIFETIME: Duration = Duration::from_secs(300);
/// A stream sends a comment this often, so that proxies keep it open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
const STREAMS_MAX: usize = 16;
const BODY_BYTES_MAX: usize = 256 << 10;
pub(super) const KEY_HEADER: &str = "Idempotency-Key";

pub(super) struct RestRoutes {
    context: Arc<ToolContext>,
    guard: RequestGuard,
    streams: Arc<Semaphore>,
    /// Logs responses with status 401 or 403. Each log limits its number of lines. With one shared log, an agent's many
    /// mistakes could use up that limit, and so hide a caller without the token.
    denials: RefusalLog,
    /// Logs responses with any other 4xx status.
    refusals: RefusalLog,
}

/// What the log says about a response besides its status. It never quotes the request.
#[derive(Clone)]
struct LoggedCause(Option<String>);

impl RestRoutes {
    pub(super) fn new(context: Arc<ToolContext>, guard: RequestGuard) -> RestRoutes {
        RestRoutes {
            context,
            guard,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            denials: RefusalLog::default(),
            refusals: RefusalLog::default(),
        }
    }

    pub(super) async fn answer(&self, request: Request<Body>, peer: IpAddr) -> Response<Body> {
        let request_line = method_and_path(&request);
        let checked = self.guard.check(request.headers(), Monotonic::now());
        let response = match checked {
            Ok(()) => self
                .route(request)
                .await
                .unwrap_or_else(|HttpProblem(status, detail)| problem(status, &detail, json!({}))),
            Err(HttpProblem(status, detail)) => with_cause(problem(status, &detail, json!({})), Some(detail)),
        };
        if response.status().is_client_error() {
            let cause = match response.extensions().get::<LoggedCause>() {
                Some(LoggedCause(Some(cause))) => format!("{}: {cause}", response.status()),
                _ => response.status().to_string(),
            };
            let is_denial = matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
            let log = if is_denial { &self.denials } else { &self.refusals };
            log.record(&request_line, Some(peer), &cause);
        }
        response
    }

    async fn route(&self, request: Request<Body>) -> Result<Response<Body>, HttpProblem> {
        let name = request.uri().path().strip_prefix("/v1/").unwrap_or_default();
        let operation = catalog::find(name);
        let is_events = name == "events";
        let method = match operation {
            Some(_) => "POST",
            None if is_events || name == "openapi.json" => "GET",
            None => {
                return Err(HttpProblem(StatusCode::NOT_FOUND, "GET /v1/openapi.json lists the routes.".to_owned()));
            }
        };
        if request.method() != method {
            let mut response = problem(StatusCode::METHOD_NOT_ALLOWED, &format!("Use {method}."), json!({}));
            response.headers_mut().insert(ALLOW, HeaderValue::from_static(method));
            return Ok(response);
        }
        match operation {
            Some(operation) => self.call(operation, request).await,
            None if is_events => {
                let cursor = cursor(&request)?;
                Ok(self.events(cursor).await?)
            }
            None => Ok(response(StatusCode::OK, "application/json", openapi::document().to_string())),
        }
    }

    async fn call(
        &self,
        operation: &'static ToolOperation,
        request: Request<Body>,
    ) -> Result<Response<Body>, HttpProblem> {
        let (parts, body) = request.into_parts();
        let mut arguments = arguments(body).await?;
        if operation.side_effect.has_key() && parts.headers.contains_key(KEY_HEADER) {
            // The header supplies the argument `key`. If the body has a key too, both must be the same.
            let key = json!(single_header(&parts.headers, KEY_HEADER).unwrap_or_default());
            if arguments
                .insert("key".to_owned(), key.clone())
                .is_some_and(|in_body| !in_body.is_null() && in_body != key)
            {
                return Err(HttpProblem(
                    StatusCode::CONFLICT,
                    format!("{KEY_HEADER} and `key` differ. Send one of them."),
                ));
            }
        }
        let reply = operation.call(&self.context, arguments).await;
        let reply = reply.map_err(|failure| HttpProblem(StatusCode::UNPROCESSABLE_ENTITY, failure.text))?;
        Ok(of_reply(&reply))
    }

    /// Streams the journal's events as server-sent events. Reads the journal only as fast as the caller reads the
    /// stream.
    async fn events(&self, cursor: Option<u64>) -> Result<Response<Body>, HttpProblem> {
        let permit = Arc::clone(&self.streams).try_acquire_owned().map_err(|_| {
            HttpProblem(StatusCode::TOO_MANY_REQUESTS, format!("{STREAMS_MAX} streams are open. Close one."))
        })?;
        let waits_for_new_leaves = true;
        let leaves = match self.context.client.leaves(cursor, waits_for_new_leaves).await {
            Ok(leaves) => leaves,
            Err(failure) => return Ok(of_reply(&failure.into())),
        };
        let events = stream::unfold((leaves, permit), |(mut leaves, permit)| async move {
            let leaf = leaves.next().await.ok()??;
            Some((format!("id: {}\ndata: {}\n\n", leaf.position, to_json(&leaf)), (leaves, permit)))
        });
        let comments = stream::unfold((), |()| async {
            world::sleep(KEEP_ALIVE).await;
            Some((":\n\n".to_owned(), ()))
        });
        let stream = stream::select(events, comments).take_until(world::sleep(STREAM_LIFETIME));
        Ok(response(StatusCode::OK, "text/event-stream", Body::from_stream(stream.map(Ok::<_, !>))))
    }
}

/// The position of the first event: the one after `Last-Event-ID`, or else `cursor`.
fn cursor(request: &Request<Body>) -> Result<Option<u64>, HttpProblem> {
    let number = |text: &str| {
        let invalid =
            |_| HttpProblem(StatusCode::UNPROCESSABLE_ENTITY, "A cursor is a position in the journal.".to_owned());
        NumberString::try_from(text.to_owned()).map(|it| it.value()).map_err(invalid)
    };
    let query = request.uri().query().filter(|it| !it.is_empty());
    let cursor = query.map(|query| number(query.strip_prefix("cursor=").unwrap_or_default())).transpose()?;
    let last = request.headers().get("last-event-id").map(|header| number(header.to_str().unwrap_or_default()));
    Ok(last.transpose()?.map(|it| it + 1).or(cursor))
}

/// Reads the body as a JSON object of arguments. An empty body means no arguments.
async fn arguments(body: Body) -> Result<JsonMembers, HttpProblem> {
    let too_large =
        || HttpProblem(StatusCode::PAYLOAD_TOO_LARGE, format!("A body has at most {BODY_BYTES_MAX} bytes."));
    if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(too_large());
    }
    let late = |_| HttpProblem(StatusCode::REQUEST_TIMEOUT, format!("Send the body within {READ_TIMEOUT:?}."));
    let bytes = world::timeout(READ_TIMEOUT, axum::body::to_bytes(body, BODY_BYTES_MAX)).await;
    match &bytes.map_err(late)?.map_err(|_| too_large())?[..] {
        [] => Ok(JsonMembers::new()),
        bytes => json::read(bytes)
            .map_err(|why| HttpProblem(StatusCode::BAD_REQUEST, format!("The body is invalid: {why}."))),
    }
}

/// Converts a tool's reply to an HTTP response. A reply has a `code` only if the call has failed.
fn of_reply(reply: &Reply<Value>) -> Response<Body> {
    let status = match (&reply.code, reply.state) {
        (None, State::Waiting) => StatusCode::ACCEPTED,
        (None, _) => StatusCode::OK,
        (Some(_), State::Unavailable) => StatusCode::SERVICE_UNAVAILABLE,
        (Some(_), State::Unknown) => StatusCode::GATEWAY_TIMEOUT,
        (Some(_), _) => StatusCode::CONFLICT,
    };
    if status.is_success() {
        response(status, "application/json", json!(reply).to_string())
    } else {
        with_cause(problem(status, &reply.next.text, json!(reply)), reply.code.clone())
    }
}

fn with_cause(mut response: Response<Body>, cause: Option<String>) -> Response<Body> {
    response.extensions_mut().insert(LoggedCause(cause));
    response
}

/// Returns an error response with problem details (RFC 9457). The details are added to the JSON object `body`.
fn problem(status: StatusCode, detail: &str, mut body: Value) -> Response<Body> {
    body["title"] = json!(status.canonical_reason());
    body["status"] = json!(status.as_u16());
    body["detail"] = json!(detail);
    let mut response = response(status, "application/problem+json", body.to_string());
    let header = match status {
        StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))),
        StatusCode::TOO_MANY_REQUESTS => Some((RETRY_AFTER, HeaderValue::from(1))),
        _ => None,
    };
    response.headers_mut().extend(header);
    response
}

fn response(status: StatusCode, kind: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let headers = [(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-store")];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}
