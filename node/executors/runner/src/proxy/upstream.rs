//! Forwards a sandboxed program's model call to the provider, and streams the answer back.
//!
//! The proxy adds the provider's API key here, so the program never sees the key. Each call is charged to the program's
//! `UsageMeter`.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Request, Response, Uri};
use redlatch_base::transport::{HttpError, HttpService};
use redlatch_base::world;
use redlatch_client::secret::Masker;
use redlatch_link::model::{BadSetting, ModelConfig, read_key};
use redlatch_types::endpoint::Endpoint;
use tokio::sync::Semaphore;

use super::denial::{ProxyBody, ProxyDenial};
use super::meter::{CallCharge, UsageMeter};
use super::request::ModelCall;
use super::tokens::{TokenReader, delivers_all_output, is_free_status, price_of};
use crate::config::{ApiConfig, ApiKind, Price};

/// The value that the program gets in place of the API key.
const PLACEHOLDER_KEY: &str = "redlatch-placeholder";
/// Most bytes of a request.
const REQUEST_BYTES_MAX: usize = 32 << 20;
/// Most requests that are in memory at a time. Further ones wait.
const REQUESTS_MAX: usize = 8;
/// The providers' own hosts. A proxy with a provider refuses tunnels to them, because through a tunnel a program could
/// use another API key, and any of the provider's tools.
const PROVIDERS: [&str; 3] = ["api.anthropic.com", "api.openai.com", "generativelanguage.googleapis.com"];
/// The headers of the program that the provider gets.
const REQUEST_HEADERS: [&str; 11] = [
    "accept",
    "user-agent",
    "anthropic-version",
    "anthropic-beta",
    "openai-beta",
    "originator",
    "session-id",
    "x-app",
    "x-codex-beta-features",
    "x-openai-internal-codex-responses-lite",
    "x-goog-api-client",
];
/// The headers of the provider that the program gets.
const RESPONSE_HEADERS: [&str; 6] =
    ["content-type", "retry-after", "retry-after-ms", "request-id", "x-request-id", "x-should-retry"];

/// A provider, or a company's gateway to it.
pub(crate) struct Upstream {
    config: ApiConfig,
    prices: BTreeMap<String, Price>,
    pub(crate) endpoint: Endpoint,
    service: HttpService,
    requests: Semaphore,
}

struct ProviderHeaders {
    headers: HeaderMap,
    /// Hides the key in the answer, because an error can quote the key.
    masker: Masker,
}

fn keep_headers(names: &[&str], headers: &HeaderMap) -> HeaderMap {
    let kept = headers.iter().filter(|(name, _)| names.contains(&name.as_str()));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

impl Upstream {
    /// Checks the settings and the key. Sends nothing.
    pub(crate) fn new(config: &ApiConfig, prices: &BTreeMap<String, Price>) -> Result<Upstream, BadSetting> {
        let bad_url = |what: String| BadSetting { key: "url", what };
        let url = config.url.clone();
        let authority = config.authority.clone();
        let settings = ModelConfig { url, authority, ..ModelConfig::default() };
        let service = settings.service()?.through_system_proxy();
        let url = config.url.parse::<Uri>().ok().filter(|it| it.query().is_none());
        let url = url.ok_or_else(|| bad_url("it must have no query".to_owned()))?;
        let port = url.port_u16().unwrap_or(if url.scheme_str() == Some("http") { 80 } else { 443 });
        let endpoint = format!("{}:{port}", settings.host().unwrap_or_default()).parse::<Endpoint>();
        let upstream = Upstream {
            config: config.clone(),
            prices: prices.clone(),
            endpoint: endpoint.map_err(|it| bad_url(it.to_string()))?,
            service,
            requests: Semaphore::new(REQUESTS_MAX),
        };
        upstream.key().map_err(|what| BadSetting { key: "key_file", what })?;
        Ok(upstream)
    }

    /// Reads the API key from its file. `None` if no key file is configured, for a server that needs no key.
    ///
    /// The file is read for each call, so that a new key needs no restart.
    pub(crate) fn key(&self) -> Result<Option<String>, String> {
        read_key(&self.config.key_file)
    }

    pub(super) fn is_provider(&self, endpoint: &Endpoint) -> bool {
        *endpoint == self.endpoint || PROVIDERS.contains(&endpoint.host())
    }

    /// The environment variables that make the provider's client libraries call the proxy at `url`.
    pub(super) fn variables(&self, url: &str, has_fetch_tools: bool) -> [(String, String); 3] {
        let (base, path, key) = match self.config.kind {
            ApiKind::Anthropic => ("ANTHROPIC_BASE_URL", "", "ANTHROPIC_API_KEY"),
            ApiKind::OpenAi => ("OPENAI_BASE_URL", "/v1", "OPENAI_API_KEY"),
            ApiKind::Gemini => ("GOOGLE_GEMINI_BASE_URL", "", "GEMINI_API_KEY"),
        };
        let fetch_tools = ("REDLATCH_FETCH_TOOLS", if has_fetch_tools { "1" } else { "" });
        [(base, &*format!("{url}{path}")), (key, PLACEHOLDER_KEY), fetch_tools]
            .map(|(name, it)| (name.into(), it.into()))
    }

    /// Returns the headers for the provider, with the key.
    fn headers(&self, of_program: &HeaderMap) -> Result<ProviderHeaders, String> {
        let mut headers = keep_headers(&REQUEST_HEADERS, of_program);
        let key = self.key()?;
        if let Some(key) = &key {
            let (name, value) = match (self.config.kind, self.config.bearer) {
                (ApiKind::OpenAi, _) | (_, true) => ("authorization", format!("Bearer {key}")),
                (ApiKind::Anthropic, false) => ("x-api-key", key.clone()),
                (ApiKind::Gemini, false) => ("x-goog-api-key", key.clone()),
            };
            headers.insert(name, HeaderValue::try_from(value).map_err(|it| it.to_string())?);
        }
        Ok(ProviderHeaders { headers, masker: Masker::new(key.as_deref().into_iter()) })
    }

    /// Checks one call, reserves its maximum cost, sends it to the provider, and returns the streamed answer.
    pub(super) async fn call(
        &self,
        request: Request<Incoming>,
        has_fetch_tools: bool,
        meter: &Arc<UsageMeter>,
    ) -> Result<Response<ProxyBody>, ProxyDenial> {
        let unreached = |what: String| ProxyDenial::Unreached { endpoint: self.endpoint.clone(), reason: what };
        let _permit = self.requests.acquire().await;
        let (head, body) = request.into_parts();
        let too_large = || ProxyDenial::Invalid(format!("it is cut, or has more than {REQUEST_BYTES_MAX} bytes"));
        let body = Limited::new(body, REQUEST_BYTES_MAX).collect().await.map_err(|_| too_large())?.to_bytes();
        let api = self.config.clone();
        let target = head.uri.path_and_query().map_or("", |it| it.as_str()).to_owned();
        let call = world::blocking(move || ModelCall::read(&api, &target, &body, has_fetch_tools)).await?;
        let price = if call.maximum.is_some() { price_of(&self.prices, &call.model)? } else { Price::default() };
        let ProviderHeaders { headers, masker } = self.headers(&head.headers).map_err(unreached)?;

        let host = self.endpoint.entries();
        let mut charge = meter.admit_call(host, call.maximum.unwrap_or_default(), price).await?;
        meter.note_model(&call.model);
        let answer = self.service.stream(&call.path, headers, call.body).await;
        let costs_nothing =
            answer.as_ref().map_or_else(HttpError::is_unsent, |response| is_free_status(response.status().as_u16()));
        if costs_nothing {
            charge.waive();
        }
        let answer = answer.map_err(|error| unreached(format!("the provider {error}")))?;
        if !answer.status().is_success() {
            meter.note(&format!("the provider has answered with status {}", answer.status().as_u16()));
        }
        let answer = answer.map(|body| body.map_err(io::Error::other).boxed_unsync());
        Ok(self.stream_to_program(answer, call.wants_stream, charge, masker))
    }

    /// Passes each part of the answer to the program as it arrives. The usage in a part is charged before the program
    /// gets that part.
    fn stream_to_program(
        &self,
        answer: Response<ProxyBody>,
        wants_stream: bool,
        mut charge: CallCharge,
        mut masker: Masker,
    ) -> Response<ProxyBody> {
        let (head, body) = answer.into_parts();
        let is_stream =
            head.headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream"));
        let mut reader =
            TokenReader::new(self.config.kind, is_stream, delivers_all_output(head.status.as_u16(), wants_stream));
        // An empty last part tells the reader and the masker that the answer has ended.
        let parts = body.into_data_stream().map_ok(|it| (it, false)).chain(stream::iter([Ok((Bytes::new(), true))]));
        let frames = parts.map_ok(move |(bytes, is_last)| {
            charge.correct(reader.push(&bytes, is_last));
            Frame::data(Bytes::from(masker.push(&bytes, is_last)))
        });
        let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
        *response.status_mut() = head.status;
        *response.headers_mut() = keep_headers(&RESPONSE_HEADERS, &head.headers);
        response
    }
}
