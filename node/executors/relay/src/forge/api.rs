//! Calls the API of a forge: tokens, deadlines, rate limits, pages and conditional requests.
//!
//! Every REST call of the relay, of `gate connect` and of a runner that reads the forge's CI goes through `ForgeApi`.
//! The other files of this folder add methods to it, for pull requests, comments and so on.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use http::{Method, Response, StatusCode};
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::transport::{ExternalConnector, HttpError, HttpService};
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{file, text};
use redlatch_gate::GateError;
use serde_json::Value;

use super::{ForgeConfig, ForgeKind, Pace};

/// How long the forge, or the command that prints a token, may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// Largest answer, in bytes.
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// How long a token that a command has printed is reused. A GitHub App's token lasts one hour.
const TOKEN_AGE_MAX: Duration = Duration::from_secs(5 * 60);
/// Most attempts of one call.
const TRIES_MAX: usize = 3;
/// Pause after an error of the server.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest time that a call waits for the end of a rate limit. If the limit lasts longer, the call fails at once.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// If the forge announces a longer rate limit than this, the limit is cut to this time.
const LIMIT_MAX: Duration = Duration::from_secs(60 * 60);
/// Most pages of a list.
const PAGES_MAX: usize = 100;
/// Most items of a page.
pub(super) const PAGE_LENGTH: usize = 50;
/// Most answers that are cached, and most bytes of their bodies.
const CACHED_MAX: usize = 2_048;
const CACHED_BYTES_MAX: usize = 16 << 20;
/// The version of GitHub's API. Every Enterprise Server supports it, and github.com supports it until at least March
/// 2028.
const GITHUB_VERSION: &str = "2022-11-28";

type ApiResponse = Response<Vec<u8>>;

/// Where a token comes from.
#[derive(Clone)]
pub(crate) enum TokenSource {
    /// This file, which is read for each call.
    File(PathBuf),
    /// This command for `sh`. It prints the token, or answers as a credential helper of git does.
    Command(String),
    /// An administrator's token itself.
    Given(String),
}

/// Why a call has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ApiError {
    #[error("the forge does not accept the token of {0} (401): it may have expired")]
    Unauthorized(&'static str),
    #[error("the forge refuses {call} ({status}): {message}")]
    Refused { call: String, status: u16, message: String },
    #[error("the repository has a new name or owner")]
    Moved,
    #[error("the forge {0}")]
    Unavailable(String),
    #[error("{0}")]
    Settings(String),
}

impl ApiError {
    /// Whether the requested item does not exist, or the token may not see it.
    pub(crate) fn is_hidden(&self) -> bool {
        matches!(self, ApiError::Refused { status: 403 | 404, .. })
    }

    fn rate_limited() -> ApiError {
        ApiError::Unavailable("limits the rate of calls".to_owned())
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        let (code, hint) = match error {
            ApiError::Unauthorized(_) => (ExitCode::Refused, "create a new token, and write it into its file"),
            ApiError::Refused { .. } => {
                (ExitCode::Refused, "check the URL, the token's rights, and that the repository is not archived")
            }
            ApiError::Moved => (ExitCode::Refused, "run redlatch gate connect with the new URL"),
            ApiError::Unavailable(_) => (ExitCode::Unavailable, "try again later"),
            ApiError::Settings(_) => (ExitCode::Usage, "redlatch gate connect --help explains the options"),
        };
        Failure::new(code, error.to_string()).hint(hint)
    }
}

impl From<ApiError> for GateError {
    fn from(error: ApiError) -> GateError {
        GateError::Failed(error.into())
    }
}

/// The API of one repository, for one token.
pub(crate) struct ForgeApi {
    pub(crate) config: ForgeConfig,
    token: TokenSource,
    /// `None` for a server on this machine without TLS.
    connector: Option<ExternalConnector>,
    printed_token: Arc<Mutex<Option<PrintedToken>>>,
    /// Limits the rate of writing calls. `None` if they are not limited.
    pace: Option<Arc<Pace>>,
    /// These calls pause when only this share of the forge's rate limit is left, so that more urgent calls still pass.
    reserve_percent: u64,
    state: Mutex<ApiState>,
}

/// The last output of the token's command.
#[derive(Clone)]
struct PrintedToken {
    output: String,
    printed_at: Monotonic,
}

pub(super) struct ListPage {
    pub(super) items: Vec<Value>,
    /// Whether another page may follow.
    has_more: bool,
}

#[derive(Default)]
struct ApiState {
    /// The time at which the current rate limit ends.
    limited_until: Option<Monotonic>,
    /// Answers that have an ETag, with their paths. The least recently used one is first.
    cached: VecDeque<(String, ApiResponse)>,
    cancels: super::orders::SeenCancels,
}

impl ApiState {
    fn cache(&mut self, path: &str, answer: &ApiResponse) {
        self.cached.retain(|(cached_path, _)| cached_path != path);
        if header(answer, "etag").is_some() && answer.body().len() <= CACHED_BYTES_MAX {
            self.cached.push_back((path.to_owned(), answer.clone()));
        }
        while self.cached.len() > CACHED_MAX
            || self.cached.iter().map(|(_, it)| it.body().len()).sum::<usize>() > CACHED_BYTES_MAX
        {
            self.cached.pop_front();
        }
    }
}

impl ForgeApi {
    pub(crate) fn new(config: &ForgeConfig, token: TokenSource) -> Result<ForgeApi, Failure> {
        let is_plain_http = config.api.starts_with("http:");
        let uses_system_roots = config.authority.as_os_str().is_empty();
        let connector = match (is_plain_http, uses_system_roots) {
            (true, _) => None,
            (false, true) => Some(ExternalConnector::with_system_roots(None)?),
            (false, false) => Some(ExternalConnector::new(&config.authority, None, "http/1.1")?),
        };
        Ok(ForgeApi {
            config: config.clone(),
            token,
            connector,
            printed_token: Arc::default(),
            pace: None,
            reserve_percent: 0,
            state: Mutex::default(),
        })
    }

    /// A copy of this API for work that no landing waits for. The copy tracks rate limits separately, and leaves
    /// `reserve_percent` of the forge's limit unused.
    pub(crate) fn in_background(&self, pace: &Arc<Pace>, reserve_percent: u64) -> Arc<ForgeApi> {
        Arc::new(ForgeApi {
            config: self.config.clone(),
            token: self.token.clone(),
            connector: self.connector.clone(),
            printed_token: Arc::clone(&self.printed_token),
            pace: Some(Arc::clone(pace)),
            reserve_percent,
            state: Mutex::default(),
        })
    }

    fn printed_token(&self) -> MutexGuard<'_, Option<PrintedToken>> {
        self.printed_token.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives each cancel among these comments the time of the last change of its text.
    pub(super) fn reset_cancel_edit_times(&self, comments: &mut [Value]) {
        self.state().cancels.reset_edit_times(comments);
    }

    fn state(&self) -> MutexGuard<'_, ApiState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the writing calls of both the last minute and the last hour are below this percentage of their limit.
    pub(crate) fn has_room(&self, percent: usize) -> bool {
        self.pace.as_ref().is_none_or(|pace| pace.has_room(Monotonic::now(), percent))
    }

    /// The present token.
    pub(crate) fn token(&self) -> Result<String, ApiError> {
        let bytes = match &self.token {
            TokenSource::Given(token) => token.clone().into_bytes(),
            TokenSource::File(path) => {
                file::read_private(path).map_err(|it| ApiError::Settings(it.to_string()))?.to_vec()
            }
            TokenSource::Command(command) => {
                let recent =
                    self.printed_token().clone().filter(|printed| printed.printed_at.elapsed() < TOKEN_AGE_MAX);
                let printed = match recent {
                    Some(recent) => recent,
                    None => PrintedToken { output: run_token_command(command)?, printed_at: Monotonic::now() },
                };
                *self.printed_token() = Some(printed.clone());
                printed.output.into_bytes()
            }
        };
        let text = String::from_utf8_lossy(text::without_byte_order_mark(&bytes));
        let token = text.lines().find_map(|it| it.strip_prefix("password=")).unwrap_or(&text).trim();
        if !token.is_empty() && token.bytes().all(|it| it.is_ascii_graphic()) {
            Ok(token.to_owned())
        } else {
            Err(ApiError::Settings("the token is empty, or more than one word".to_owned()))
        }
    }

    /// Calls a path below the repository, or below the API if it begins with a slash. Returns the answer's JSON.
    pub(crate) async fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value, ApiError> {
        let answer = self.exchange(method, path, body, &[]).await?;
        Ok(serde_json::from_slice(answer.body()).unwrap_or_default())
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, ApiError> {
        self.call(Method::GET, path, &Value::Null).await
    }

    /// Reads one header of the answer to a GET.
    pub(super) async fn header_of(&self, path: &str, name: &str) -> Result<Option<String>, ApiError> {
        Ok(header(&self.exchange(Method::GET, path, &Value::Null, &[]).await?, name).map(str::to_owned))
    }

    /// Like [`ForgeApi::get`], with `None` for what does not exist.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Value>, ApiError> {
        match self.get(path).await {
            Err(ApiError::Refused { status: 404, .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Reads all pages of a list. It builds each page's URL itself, and follows no `Link` header, because the
    /// token must not reach another host.
    pub(crate) async fn list(&self, path: &str) -> Result<Vec<Value>, ApiError> {
        self.list_members(path, &[]).await
    }

    /// Like [`ForgeApi::list`], but keeps only the members at these JSON pointers, so that long lists fit the cache.
    pub(super) async fn list_members(&self, path: &str, members: &[&str]) -> Result<Vec<Value>, ApiError> {
        let mut all = Vec::new();
        for page in 1..=PAGES_MAX {
            let ListPage { items, has_more } = self.page(path, page, members).await?;
            all.extend(items);
            if !has_more {
                return Ok(all);
            }
        }
        Err(ApiError::Unavailable(format!("has more than {PAGES_MAX} pages of {path}")))
    }

    pub(super) async fn page(&self, path: &str, page: usize, members: &[&str]) -> Result<ListPage, ApiError> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let paged = format!("{path}{separator}page={page}&per_page={PAGE_LENGTH}&limit={PAGE_LENGTH}");
        let answer = self.exchange(Method::GET, &paged, &Value::Null, members).await?;
        let items = serde_json::from_slice::<Vec<Value>>(answer.body());
        let items = items.map_err(|_| ApiError::Unavailable(format!("has not answered {path} with a list")))?;
        // A full page keeps its ETag when items are added after it, so its cached `Link` header can be out of date.
        // Then ask for the next page in any case.
        let may_grow = header(&answer, "etag").is_some() && items.len() >= PAGE_LENGTH;
        let has_more = may_grow || header(&answer, "link").is_some_and(|it| it.contains("rel=\"next\""));
        Ok(ListPage { items, has_more })
    }

    /// Makes a call. A GET is conditional: the forge always answers, but need not repeat an unchanged body.
    /// If `members` has JSON pointers, the items of a list keep only those.
    pub(super) async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        members: &[&str],
    ) -> Result<ApiResponse, ApiError> {
        if method != Method::GET {
            return self.send_with_retries(method, path, body, None).await;
        }
        let cached = self.state().cached.iter().find(|(cached_path, _)| cached_path == path).map(|(_, it)| it.clone());
        let mut answer =
            self.send_with_retries(method, path, body, cached.as_ref().and_then(|it| header(it, "etag"))).await?;
        if answer.status() == StatusCode::NOT_MODIFIED
            && let Some(mut cached) = cached
        {
            *cached.status_mut() = answer.status();
            cached.headers_mut().extend(answer.into_parts().0.headers);
            answer = cached;
        } else if !members.is_empty()
            && let Ok(items) = serde_json::from_slice::<Vec<Value>>(answer.body())
        {
            *answer.body_mut() =
                Value::from_iter(items.iter().map(|it| only_members(it, members))).to_string().into_bytes();
        }
        self.state().cache(path, &answer);
        Ok(answer)
    }

    /// Sends a call, and turns its status into a result. Repeats the call after a rate limit, an expired token or an
    /// error of the server, up to `TRIES_MAX` attempts.
    async fn send_with_retries(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        etag: Option<&str>,
    ) -> Result<ApiResponse, ApiError> {
        let mut tries = 0;
        let call = format!("{method} {}", path.split('?').next().unwrap_or(path));
        loop {
            tries += 1;
            let answer = self.send(method.clone(), path, body, etag).await?;
            let status = answer.status().as_u16();
            let now = world::now_unix_ms() / 1_000;
            let limit = rate_limit(&answer, now);
            // Background calls also pause once only their reserve is left.
            let reserved = self.pace.as_ref().and_then(|_| until_reset(&answer, now, self.reserve_percent));
            self.state().limited_until = limit.max(reserved).map(|it| Monotonic::now().plus(it));
            let error = match status {
                200..=299 => return Ok(answer),
                304 if etag.is_some() => return Ok(answer),
                // An earlier attempt may have deleted the item.
                404 if method == Method::DELETE && tries > 1 => return Ok(answer),
                301 | 308 => return Err(ApiError::Moved),
                300..=399 => return Err(ApiError::Unavailable(format!("redirects {call}"))),
                // A 401 always discards the token that a command has printed. If this was the first attempt, repeat
                // the call with a new token.
                401 if self.printed_token().take().is_some() && tries == 1 => continue,
                401 if matches!(self.token, TokenSource::Given(_)) => {
                    return Err(ApiError::Unauthorized("the administrator"));
                }
                401 => return Err(ApiError::Unauthorized("the relay")),
                403 | 429 if limit.is_some() => ApiError::rate_limited(),
                // Never repeat a POST: the forge may have created the item before its error.
                500.. if method == Method::POST => {
                    return Err(ApiError::Unavailable(format!("answers {call} with {status}")));
                }
                500.. => {
                    world::sleep(RETRY_PAUSE).await;
                    ApiError::Unavailable(format!("answers {call} with {status}"))
                }
                _ => {
                    return Err(ApiError::Refused { call, status, message: self.message(answer.body()) });
                }
            };
            if tries == TRIES_MAX {
                return Err(error);
            }
        }
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: &Value,
        etag: Option<&str>,
    ) -> Result<ApiResponse, ApiError> {
        let limit_wait = self.state().limited_until.map_or(Duration::ZERO, |it| it.since(Monotonic::now()));
        let is_paced = method != Method::GET && self.config.kind == ForgeKind::Github;
        let pace = if is_paced { self.pace.as_ref() } else { None };
        if limit_wait > WAIT_MAX || pace.is_some_and(|it| !it.admit_write(Monotonic::now())) {
            return Err(ApiError::rate_limited());
        }
        world::sleep(limit_wait).await;
        let ForgeConfig { api, project, .. } = &self.config;
        let url = match self.config.kind {
            _ if path.starts_with('/') => format!("{api}{path}"),
            ForgeKind::Gitlab => format!("{api}/projects/{}/{path}", encoded(project)),
            ForgeKind::Github | ForgeKind::Gitea => format!("{api}/repos/{project}/{path}"),
        };
        let url = url.trim_end_matches('/');
        let service = match &self.connector {
            Some(connector) => HttpService::parse_url(url)
                .map(|parsed| HttpService::new(parsed, connector.clone()).through_system_proxy()),
            None => HttpService::local(url),
        };
        let service = service.map_err(|error| ApiError::Settings(format!("the URL of the API: {error}")))?;
        let mut headers = vec![("authorization", format!("Bearer {}", self.token()?))];
        headers.extend(etag.map(|it| ("if-none-match", it.to_owned())));
        if self.config.kind == ForgeKind::Github {
            headers.push(("x-github-api-version", GITHUB_VERSION.to_owned()));
        }
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        match world::timeout(ANSWER_TIMEOUT, service.call(method, &headers, body, ANSWER_BYTES_MAX)).await {
            Ok(Err(error @ HttpError::Untrusted(_))) => {
                Err(ApiError::Settings(format!("the forge {error}; name its authority with --authority")))
            }
            Ok(answer) => answer.map_err(|error| ApiError::Unavailable(error.to_string())),
            Err(_) => Err(ApiError::Unavailable("did not answer in time".to_owned())),
        }
    }

    /// The forge's reason, on one short line and without the token.
    fn message(&self, body: &[u8]) -> String {
        let body = serde_json::from_slice::<Value>(body).unwrap_or_default();
        let parts = ["message", "error", "errors"].iter().filter_map(|it| Some(body.get(it)?.to_string()));
        let message = parts.collect::<Vec<_>>().join(" ");
        let message = self.token().map_or(String::new(), |it| message.replace(&it, "…"));
        message.chars().take(300).collect()
    }
}

/// Runs the command that prints the token, and returns its output.
fn run_token_command(command: &str) -> Result<String, ApiError> {
    let mut program = Command::new("timeout");
    program.args(["-s", "KILL", &ANSWER_TIMEOUT.as_secs().to_string(), "sh", "-c", command]);
    match program.stdin(Stdio::null()).stderr(Stdio::null()).output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(output) => Err(ApiError::Settings(format!("the program of the token has failed ({})", output.status))),
        Err(error) => Err(ApiError::Settings(format!("cannot start the program of the token: {error}"))),
    }
}

/// An item with only the members at these JSON pointers.
fn only_members(item: &Value, members: &[&str]) -> Value {
    let mut kept = Value::Null;
    for (pointer, value) in members.iter().filter_map(|pointer| Some((pointer, item.pointer(pointer)?))) {
        // Walk down the pointer, creating the objects on the way, and store the value at its end.
        *pointer.split('/').skip(1).fold(&mut kept, |parent, name| &mut parent[name]) = value.clone();
    }
    kept
}

fn header<'a>(answer: &'a ApiResponse, name: &str) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

/// How long the forge asks the caller to wait, or `None` if the answer shows no rate limit. `now` is the Unix time in
/// seconds.
fn rate_limit(answer: &ApiResponse, now: u64) -> Option<Duration> {
    let retry_after = header(answer, "retry-after").and_then(|value| {
        let date = || httpdate::parse_http_date(value).ok()?.duration_since(UNIX_EPOCH).ok();
        value.parse().ok().or_else(|| Some(date()?.as_secs().saturating_sub(now)))
    });
    let reset = until_reset(answer, now, 0).map(|it| it.as_secs());
    // GitHub may announce its secondary rate limit only in the body, without a header.
    let is_limit_in_body = answer.status() == 403 && String::from_utf8_lossy(answer.body()).contains("rate limit");
    let seconds = retry_after.or(reset).or((is_limit_in_body || answer.status() == 429).then_some(60))?;
    Some(Duration::from_secs(seconds).min(LIMIT_MAX))
}

/// The time until the forge resets its limit, if at most this share of the limit is left.
fn until_reset(answer: &ApiResponse, now: u64, percent: u64) -> Option<Duration> {
    ["x-ratelimit", "ratelimit"].iter().find_map(|name| {
        let number = |part: &str| header(answer, &format!("{name}-{part}"))?.parse::<u64>().ok();
        let reserve = number("limit").unwrap_or(0).saturating_mul(percent) / 100;
        if number("remaining")? > reserve {
            return None;
        }
        Some(Duration::from_secs(number("reset")?.saturating_sub(now)).min(LIMIT_MAX))
    })
}

/// Percent-encodes a text, so that it can be one segment of a URL's path.
pub(super) fn encoded(text: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cached_item_keeps_only_the_used_members() {
        let item = json!({ "number": 1, "body": "long", "head": { "sha": "ab", "repo": { "id": 2, "url": "long" } } });
        let kept = json!({ "number": 1, "head": { "sha": "ab", "repo": { "id": 2 } } });
        assert_eq!(only_members(&item, &["/number", "/iid", "/head/sha", "/head/repo/id"]), kept);
    }
}
