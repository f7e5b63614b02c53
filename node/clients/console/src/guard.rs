//! Decides who may use the console, from the headers of each request. A person's own console, `console enrol` and the
//! shared page (`console watch`) put this guard before all their routes.
//!
//! The table shows what each request must have, and why:
//!
//! ```text
//!   every request      Host is the console's own          a foreign name that leads to this computer is refused
//!                      session cookie                     only the printed start URL sets it
//!   unless GET, HEAD   Origin is the console's own        other sites cannot send it
//!                      x-redlatch-token                   other sites cannot read it from the page
//! ```
//!
//! The shared page has no session, and allows only GET and HEAD. It may require a password. Messages call that password
//! the page's token, but it is unrelated to `x-redlatch-token`.
//!
//! The rate limit applies only to requests that are refused anyway. So a caller cannot use up the limit to keep a
//! person from the page, or from a stop.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Method, StatusCode, Uri};
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_terminal::serving::refusals::{REFUSALS_MAX, RefusalLog, WINDOW, method_and_path};
use redlatch_types::Digest;
use tokio::sync::Semaphore;

use super::page;

/// Path of the start URL.
const START_PATH: &str = "/start";
/// Header in which scripts repeat the page's token.
const TOKEN_HEADER: &str = "x-redlatch-token";
/// Longest body of a request.
pub(super) const BODY_BYTES_MAX: usize = 64 * 1024;
/// How many requests are answered at the same time.
const REQUESTS_MAX: usize = 64;
/// The paths that a person needs to order a stop. A console with a session answers them even above `REQUESTS_MAX`.
const STOP_PATHS: [&str; 4] = ["/", "/assets/style.css", "/assets/live.js", "/red"];

/// Headers of every response.
pub(super) const RESPONSE_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'none'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
];

/// What a request to one console must have.
pub(super) struct ConsoleGuard {
    /// For example `http://localhost:7480`.
    origin: String,
    /// `None` for the shared page.
    session: Option<SessionSecrets>,
    /// The password of the shared page, if that page requires one.
    password: Option<String>,
    /// One permit for each request that may run at the same time.
    requests: Semaphore,
    refusals: RefusalLog,
}

/// The secrets of one running console. They end with the process.
struct SessionSecrets {
    /// The secret in the start URL. A browser that presents it gets the cookie.
    start_key: String,
    cookie: String,
    /// Pages contain this secret, and their scripts send it in `TOKEN_HEADER` with each write.
    token: String,
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GuardRefusal {
    ForeignHost,
    NoSession,
    ForeignOrigin,
    NoToken,
    NoPassword,
}

impl ConsoleGuard {
    /// The guard of a person's own console, with new secrets.
    pub(super) fn of_own_console(origin: String) -> ConsoleGuard {
        let session = SessionSecrets {
            start_key: random().to_string(),
            cookie: random().to_string(),
            token: random().to_string(),
        };
        ConsoleGuard::new(origin, Some(session))
    }

    /// The guard of the shared page.
    pub(super) fn of_shared_page(origin: String, password: Option<String>) -> ConsoleGuard {
        ConsoleGuard { password, ..ConsoleGuard::new(origin, None) }
    }

    fn new(origin: String, session: Option<SessionSecrets>) -> ConsoleGuard {
        ConsoleGuard {
            origin,
            session,
            password: None,
            requests: Semaphore::new(REQUESTS_MAX),
            refusals: RefusalLog::default(),
        }
    }

    /// The URL that opens a session. `None` for the shared page.
    pub(super) fn start_url(&self) -> Option<String> {
        let session = self.session.as_ref()?;
        Some(format!("{}{START_PATH}?key={}", self.origin, session.start_key))
    }

    /// The token for the pages of a person's own console.
    pub(super) fn token(&self) -> Option<String> {
        self.session.as_ref().map(|it| it.token.clone())
    }

    /// Applies all rules to a request.
    fn check(&self, method: &Method, headers: &HeaderMap) -> Result<(), GuardRefusal> {
        let is_write = is_write(method);
        if !is_own_host(headers, &self.origin) {
            return Err(GuardRefusal::ForeignHost);
        }
        if self.password.as_ref().is_some_and(|it| !has_password(headers, it)) {
            return Err(GuardRefusal::NoPassword);
        }
        let Some(session) = &self.session else {
            // The shared page changes nothing.
            return if is_write { Err(GuardRefusal::NoSession) } else { Ok(()) };
        };
        if !has_cookie(headers, &cookie_name(&self.origin), &session.cookie) {
            return Err(GuardRefusal::NoSession);
        }
        if is_write && !is_own_origin(headers, &self.origin) {
            return Err(GuardRefusal::ForeignOrigin);
        }
        if is_write && !has_token(headers, &session.token) {
            return Err(GuardRefusal::NoToken);
        }
        Ok(())
    }

    /// Answers the start URL: sets the cookie and redirects to the first page.
    fn start(&self, uri: &Uri, headers: &HeaderMap) -> Result<Response, GuardRefusal> {
        let session = self.session.as_ref();
        let opened =
            session.filter(|secrets| is_own_host(headers, &self.origin) && has_start_key(uri, &secrets.start_key));
        let session = opened.ok_or(GuardRefusal::NoSession)?;
        let name = cookie_name(&self.origin);
        let cookie = format!("{name}={}; HttpOnly; SameSite=Strict; Path=/", session.cookie);
        let headers = [(header::LOCATION, "/".to_owned()), (header::SET_COOKIE, cookie)];
        Ok((StatusCode::SEE_OTHER, headers).into_response())
    }

    /// Logs a refusal. Returns how many requests from the caller's IP address were refused in the current `WINDOW`,
    /// including this request.
    fn log(&self, request: &Request, failure: &Failure) -> u32 {
        self.refusals.record(&method_and_path(request), request.extensions().get::<IpAddr>().copied(), &failure.text)
    }

    /// Logs and answers a refused request.
    fn refuse(&self, refused: GuardRefusal, request: &Request) -> Response {
        let method = request.method();
        let path = request.uri().path();
        let failure = refused.failure(&self.origin);
        let count = self.log(request, &failure);
        // A browser asks its user for the password only after status 401. So a request without a password gets 401 even
        // above the rate limit. Behind a proxy all browsers share one address, so others may have used up the limit.
        let is_first_visit = !request.headers().contains_key(header::AUTHORIZATION);
        if refused == GuardRefusal::NoPassword && (is_first_visit || count <= REFUSALS_MAX) {
            let challenge = [(header::WWW_AUTHENTICATE, r#"Basic realm="redlatch""#)];
            return (StatusCode::UNAUTHORIZED, challenge, failure.to_string()).into_response();
        }
        if count > REFUSALS_MAX {
            let pause = [(header::RETRY_AFTER, WINDOW.as_secs())];
            return (StatusCode::TOO_MANY_REQUESTS, pause, page::json_problem(&failure)).into_response();
        }
        if *method != Method::GET {
            return page::json_problem(&failure);
        }
        // The browser withholds the cookie when it follows a link from another site. So the refusal offers a link to
        // the same path, for which the browser does send the cookie.
        let retry_url =
            (refused == GuardRefusal::NoSession && path != START_PATH).then(|| format!("{}{path}", self.origin));
        page::refusal(&failure, retry_url.as_deref())
    }
}

impl GuardRefusal {
    pub(super) fn failure(self, origin: &str) -> Failure {
        let (text, hint) = match self {
            GuardRefusal::ForeignHost => ("this address is not the console's own", format!("open {origin}")),
            GuardRefusal::NoSession => (
                "this browser has no session with the console",
                "open the start URL that `redlatch console` printed in the terminal".to_owned(),
            ),
            GuardRefusal::ForeignOrigin => {
                ("the request comes from another site", format!("open {origin} and act there"))
            }
            GuardRefusal::NoPassword => (
                "the token of this page is missing or wrong",
                "log in with any name, and the token as the password".to_owned(),
            ),
            GuardRefusal::NoToken => {
                ("the page is from an earlier run of the console", "load the page again".to_owned())
            }
        };
        Failure::new(ExitCode::Refused, text).hint(hint)
    }
}

/// Puts the guard before all routes, and the security headers on all responses.
pub(super) fn protect(routes: Router, guard: Arc<ConsoleGuard>) -> Router {
    routes.layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).layer(middleware::from_fn_with_state(guard, answer))
}

async fn answer(State(guard): State<Arc<ConsoleGuard>>, request: Request, next: Next) -> Response {
    let mut response = run_if_allowed(&guard, request, next).await;
    for (name, value) in RESPONSE_HEADERS {
        let headers = response.headers_mut();
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

/// Passes the request on to its route, unless the guard refuses it or too many requests are running.
async fn run_if_allowed(guard: &ConsoleGuard, request: Request, next: Next) -> Response {
    let method = request.method();
    let uri = request.uri();
    if uri.path() == START_PATH && *method == Method::GET {
        let started = guard.start(uri, request.headers());
        return started.unwrap_or_else(|refused| guard.refuse(refused, &request));
    }
    if let Err(refused) = guard.check(method, request.headers()) {
        return guard.refuse(refused, &request);
    }
    let permit = guard.requests.try_acquire();
    let is_for_stop = guard.session.is_some() && STOP_PATHS.contains(&uri.path());
    if permit.is_err() && !is_for_stop {
        let text = "the console answers too many requests at the same time";
        let busy = Failure::new(ExitCode::Unavailable, text).hint("try again in a moment");
        guard.log(&request, &busy);
        return page::json_problem(&busy);
    }
    next.run(request).await
}

/// Whether the request has the password. Browsers send it by basic authentication, with any user name. Programs may
/// send it as a bearer token.
fn has_password(headers: &HeaderMap, password: &str) -> bool {
    let given = || {
        let (scheme, value) = single_header(headers, "authorization")?.split_once(' ')?;
        match scheme.to_ascii_lowercase().as_str() {
            "bearer" => Some(value.to_owned()),
            "basic" => {
                let decoded = String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok()?;
                let (_name, secret) = decoded.split_once(':')?;
                Some(secret.to_owned())
            }
            _ => None,
        }
    };
    given().is_some_and(|secret| is_same_secret(secret.trim(), password))
}

/// The value of a header. `None` unless the request has that header exactly once.
fn single_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?;
    match values.next() {
        None => first.to_str().ok(),
        Some(_) => None,
    }
}

/// Whether the request names the console's own host. A name that an attacker points at this computer (DNS rebinding)
/// is another host.
pub(super) fn is_own_host(headers: &HeaderMap, origin: &str) -> bool {
    let own_host = origin.split_once("://").map(|(_, host)| host);
    own_host.is_some() && single_header(headers, "host") == own_host
}

pub(super) fn is_own_origin(headers: &HeaderMap, origin: &str) -> bool {
    single_header(headers, "origin") == Some(origin)
}

pub(super) fn has_token(headers: &HeaderMap, token: &str) -> bool {
    single_header(headers, TOKEN_HEADER).is_some_and(|it| is_same_secret(it, token))
}

/// Whether any cookie of this name has the value. Another server on this computer can add cookies of the same name.
fn has_cookie(headers: &HeaderMap, name: &str, value: &str) -> bool {
    cookies(headers).any(|(its_name, its_value)| its_name == name && is_same_secret(its_value, value))
}

/// The name and the value of each cookie.
pub(super) fn cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    let lines = headers.get_all(header::COOKIE).iter();
    lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(';'))
        .filter_map(|cookie| cookie.trim().split_once('='))
}

pub(super) fn is_write(method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD)
}

fn has_start_key(uri: &Uri, key: &str) -> bool {
    let given = uri.query().and_then(|it| it.strip_prefix("key="));
    given.is_some_and(|it| is_same_secret(it, key))
}

/// Compares digests, so that the time of the comparison says nothing about the secret.
pub(super) fn is_same_secret(given: &str, secret: &str) -> bool {
    Digest::of(given.as_bytes()) == Digest::of(secret.as_bytes())
}

/// The cookie's name. Browsers send a cookie to every port of a host, so each console has a name of its own.
fn cookie_name(origin: &str) -> String {
    let port = origin.rsplit(':').next().unwrap_or_default();
    format!("redlatch-{}", port.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt;

    use super::*;

    const ORIGIN: &str = "http://localhost:7480";

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, value.parse().expect("a header value"));
        }
        headers
    }

    /// The headers of a valid change, with one of them replaced or left out.
    fn change(guard: &ConsoleGuard, name: &str, value: Option<&str>) -> Result<(), GuardRefusal> {
        let session = guard.session.as_ref().expect("a session");
        let cookie = format!("other=1; redlatch-7480={}", session.cookie);
        let mut sent = headers(&[
            ("host", "localhost:7480"),
            ("cookie", &cookie),
            ("origin", ORIGIN),
            (TOKEN_HEADER, &session.token),
        ]);
        if !name.is_empty() {
            sent.remove(name);
        }
        if let Some(value) = value {
            let name: HeaderName = name.parse().expect("a header name");
            sent.insert(name, value.parse().expect("a header value"));
        }
        guard.check(&Method::POST, &sent)
    }

    #[test]
    fn refuses_a_change_that_lacks_one_proof() {
        let guard = ConsoleGuard::of_own_console(ORIGIN.to_owned());
        assert_eq!(change(&guard, "", None), Ok(()));
        for (name, value, expected) in [
            ("host", None, GuardRefusal::ForeignHost),
            ("host", Some("rebound.example:7480"), GuardRefusal::ForeignHost),
            ("host", Some("localhost:7481"), GuardRefusal::ForeignHost),
            ("host", Some("127.0.0.1:7480"), GuardRefusal::ForeignHost),
            ("cookie", None, GuardRefusal::NoSession),
            ("cookie", Some("redlatch-7480=00"), GuardRefusal::NoSession),
            ("origin", None, GuardRefusal::ForeignOrigin),
            ("origin", Some("null"), GuardRefusal::ForeignOrigin),
            ("origin", Some("http://localhost:7481"), GuardRefusal::ForeignOrigin),
            (TOKEN_HEADER, None, GuardRefusal::NoToken),
            (TOKEN_HEADER, Some("00"), GuardRefusal::NoToken),
        ] {
            assert_eq!(change(&guard, name, value), Err(expected), "{name} {value:?}");
        }
    }

    #[test]
    fn looking_needs_a_session_but_no_token() {
        let guard = ConsoleGuard::of_own_console(ORIGIN.to_owned());
        let session = guard.session.as_ref().expect("a session");
        let cookie = format!("redlatch-7480={}", session.cookie);
        let sent = headers(&[("host", "localhost:7480"), ("cookie", &cookie)]);
        assert_eq!(guard.check(&Method::GET, &sent), Ok(()));
        let without = headers(&[("host", "localhost:7480")]);
        assert_eq!(guard.check(&Method::GET, &without), Err(GuardRefusal::NoSession));
    }

    #[test]
    fn refuses_a_request_with_two_hosts_or_origins() {
        let twice = headers(&[("host", "localhost:7480"), ("host", "localhost:7480")]);
        assert!(!is_own_host(&twice, ORIGIN));
        let twice = headers(&[("origin", ORIGIN), ("origin", "http://rebound.example")]);
        assert!(!is_own_origin(&twice, ORIGIN));
    }

    #[test]
    fn only_the_start_url_opens_a_session() {
        let guard = ConsoleGuard::of_own_console(ORIGIN.to_owned());
        let own = headers(&[("host", "localhost:7480")]);
        let url: Uri = guard.start_url().and_then(|it| it.parse().ok()).expect("a URL");
        let opened = guard.start(&url, &own).expect("opened");
        assert_eq!(opened.status(), StatusCode::SEE_OTHER);
        let cookie = opened.headers().get(header::SET_COOKIE);
        let cookie = cookie.and_then(|it| it.to_str().ok()).expect("a cookie");
        assert!(cookie.contains("; HttpOnly; SameSite=Strict; Path=/"), "{cookie}");
        for wrong in ["/start", "/start?key=", "/start?key=00"] {
            let answer = guard.start(&Uri::from_static(wrong), &own);
            assert_eq!(answer.err(), Some(GuardRefusal::NoSession), "{wrong}");
        }
        let rebound = headers(&[("host", "rebound.example:7480")]);
        let answer = guard.start(&url, &rebound);
        assert_eq!(answer.err(), Some(GuardRefusal::NoSession));
    }

    #[test]
    fn the_shared_page_shows_and_accepts_no_change() {
        let guard = ConsoleGuard::of_shared_page("https://ops.example".to_owned(), None);
        let sent = headers(&[("host", "ops.example"), ("origin", "https://ops.example")]);
        assert_eq!(guard.check(&Method::GET, &sent), Ok(()));
        assert_eq!(guard.check(&Method::POST, &sent), Err(GuardRefusal::NoSession));
        assert_eq!(guard.start_url(), None);
        assert_eq!(guard.token(), None);
    }

    async fn status(
        guard: &Arc<ConsoleGuard>,
        method: Method,
        path: &'static str,
        sent: &[(&'static str, &str)],
    ) -> u16 {
        let mut request: Request = Request::default();
        *request.method_mut() = method;
        *request.uri_mut() = Uri::from_static(path);
        *request.headers_mut() = headers(&[&[("host", "localhost:7480")], sent].concat());
        let routes = protect(Router::new().fallback(async || "done"), Arc::clone(guard));
        routes.oneshot(request).await.expect("an answer").status().as_u16()
    }

    #[tokio::test]
    async fn limits_wrong_passwords_and_still_lets_readers_log_in() {
        let guard = Arc::new(ConsoleGuard::of_shared_page(ORIGIN.to_owned(), Some("secret".to_owned())));
        let with = async |value: &str| status(&guard, Method::GET, "/", &[("authorization", value)]).await;
        let basic = |pair: &str| format!("Basic {}", BASE64_STANDARD.encode(pair));
        let wrong = [basic("secret:"), basic("secret"), "Bearer secre".to_owned(), "secret".to_owned()];
        for (_, value) in (0..REFUSALS_MAX).zip(wrong.iter().cycle()) {
            assert_eq!(with(value).await, 401, "{value}");
        }
        assert_eq!(with("Bearer guess").await, 429);
        assert_eq!(status(&guard, Method::GET, "/", &[]).await, 401);
        assert_eq!(with(&basic("anna:secret")).await, 200);
        assert_eq!(with("bearer secret").await, 200);
    }

    #[tokio::test]
    async fn no_limit_keeps_a_person_from_a_stop() {
        let guard = Arc::new(ConsoleGuard::of_own_console(ORIGIN.to_owned()));
        let _busy = guard.requests.try_acquire_many(REQUESTS_MAX.try_into().unwrap()).unwrap();
        for _ in 0..REFUSALS_MAX {
            assert_eq!(status(&guard, Method::POST, "/red", &[]).await, 403);
        }
        assert_eq!(status(&guard, Method::POST, "/red", &[]).await, 429);
        let session = guard.session.as_ref().expect("a session");
        let cookie = format!("redlatch-7480={}", session.cookie);
        let own = [("cookie", &*cookie), ("origin", ORIGIN), (TOKEN_HEADER, &session.token)];
        assert_eq!(status(&guard, Method::GET, "/history", &own).await, 503);
        assert_eq!(status(&guard, Method::GET, "/", &own).await, 200);
        assert_eq!(status(&guard, Method::POST, "/red", &own).await, 200);
    }
}
