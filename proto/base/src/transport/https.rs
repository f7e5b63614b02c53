//! An HTTP client for services outside the organism, such as forges, language models and webhooks. It limits the size
//! of answers. The caller sets the deadline.
//!
//! Each connection serves one message. There are no redirects or retries, and no proxy unless the caller asks for one.

use std::error::Error;
use std::io;

use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, Method, Response, StatusCode, Uri, response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use reqwest::{Body, Client, Proxy, RequestBuilder, Url, redirect, retry};

use super::external::ExternalConnector;
use crate::exit;

/// Largest body of an answer, in bytes.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// Most bytes in the headers of an answer.
const HEADER_BYTES_MAX: usize = 16 * 1024;
/// Most headers of an answer.
const HEADERS_MAX: usize = 64;
const JSON: &str = "application/json";
/// Some services refuse a request that does not name its program.
const USER_AGENT: &str = concat!("redlatch/", env!("CARGO_PKG_VERSION"));
/// The encoding of a body that is not compressed.
const IDENTITY: &str = "identity";

/// The URL of a service, and how to reach it.
pub struct HttpService {
    url: Uri,
    connector: ExternalConnector,
    proxy_choice: ProxyChoice,
}

/// A proxy only forwards the TLS connection, and cannot read it.
enum ProxyChoice {
    Direct,
    /// As `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY` say.
    SystemProxy,
    Proxy(Box<Proxy>),
}

/// Why a message has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HttpError {
    /// There is no connection. Nothing was sent.
    #[error("cannot be reached: {0}")]
    Unreached(String),
    /// The service's certificate was refused. Nothing was sent, and a retry does not help.
    #[error("is not trusted: {0}")]
    Untrusted(String),
    /// The answer is missing or not accepted.
    #[error("did not answer: {0}")]
    NoAnswer(String),
    /// The body of the answer is too large. A retry does not help.
    #[error("answered with more than the length limit of {limit} bytes")]
    TooLarge {
        /// The largest body, in bytes.
        limit: usize,
    },
}

impl HttpError {
    /// Whether the service has certainly not got the message.
    pub fn is_unsent(&self) -> bool {
        matches!(self, HttpError::Unreached(_) | HttpError::Untrusted(_))
    }
}

impl HttpService {
    /// Parses the URL of a service that uses TLS.
    ///
    /// # Errors
    /// A sentence, if the text is not `https://host[:port]/path`.
    pub fn parse_url(text: &str) -> Result<Uri, String> {
        parse_with_scheme(text, "https")
    }

    /// A service that the connector identifies by its certificate.
    pub fn new(url: Uri, connector: ExternalConnector) -> HttpService {
        HttpService { url, connector, proxy_choice: ProxyChoice::Direct }
    }

    /// A service without TLS on this machine.
    ///
    /// # Errors
    /// A sentence, if the text is not `http://localhost[:port]/path`. The host may also be a loopback address.
    pub fn local(text: &str) -> Result<HttpService, String> {
        let url = parse_with_scheme(text, "http")?;
        if !matches!(url.host(), Some("localhost" | "127.0.0.1" | "[::1]")) {
            return Err("only a service on this machine may do without TLS".to_owned());
        }
        let connector = ExternalConnector::without_roots().map_err(|fault| fault.to_string())?;
        Ok(HttpService::new(url, connector))
    }

    /// Uses the proxy that the environment names, if any. A service without TLS is always reached directly.
    #[must_use]
    pub fn through_system_proxy(mut self) -> HttpService {
        if self.url.scheme_str() == Some("https") {
            self.proxy_choice = ProxyChoice::SystemProxy;
        }
        self
    }

    /// Uses this proxy for a service with TLS, whatever the environment says.
    ///
    /// # Errors
    /// A sentence, if the text is not `http://host[:port]`.
    pub fn through_proxy(mut self, proxy: &str) -> Result<HttpService, String> {
        parse_with_scheme(proxy, "http")?;
        let proxy = Proxy::https(proxy).map_err(|fault| exit::chain(&fault))?;
        self.proxy_choice = ProxyChoice::Proxy(Box::new(proxy));
        Ok(self)
    }

    /// Posts JSON and reads the whole answer. `check` sees the status and the headers before the body is read.
    ///
    /// # Errors
    /// [`HttpError`]. If `check` refuses the answer, the error carries its message.
    pub async fn ask(
        &self,
        body: Vec<u8>,
        check: impl FnOnce(&response::Parts) -> Result<(), String>,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        read_whole(self.send(Method::POST, &[], body).await?, BODY_BYTES_MAX, check).await
    }

    /// Posts JSON with additional headers, and reads the whole answer, whatever its status is.
    pub async fn exchange(
        &self,
        headers: &[(&'static str, String)],
        body: Vec<u8>,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        self.call(Method::POST, headers, body, BODY_BYTES_MAX).await
    }

    /// Posts JSON with additional headers. Returns the status of the answer, and does not read its body.
    pub async fn post_for_status(
        &self,
        headers: &[(&'static str, String)],
        body: Vec<u8>,
    ) -> Result<StatusCode, HttpError> {
        Ok(self.send(Method::POST, headers, body).await?.status())
    }

    /// Reads the whole answer to a GET request, whatever its status is.
    pub async fn get(&self) -> Result<Response<Vec<u8>>, HttpError> {
        let response = self.request(Method::GET, &self.url.to_string())?.send().await?;
        read_whole(response.into(), BODY_BYTES_MAX, |_| Ok(())).await
    }

    /// Like [`HttpService::exchange`], with another method, and another limit for the body of the answer.
    pub async fn call(
        &self,
        method: Method,
        headers: &[(&'static str, String)],
        body: Vec<u8>,
        bytes_max: usize,
    ) -> Result<Response<Vec<u8>>, HttpError> {
        read_whole(self.send(method, headers, body).await?, bytes_max, |_| Ok(())).await
    }

    /// Posts JSON to a path below the service's URL. The caller reads the answer while it arrives, and must limit its
    /// size.
    pub async fn stream(&self, path: &str, headers: HeaderMap, body: Vec<u8>) -> Result<Response<Body>, HttpError> {
        let url = format!("{}/{}", self.url.to_string().trim_end_matches('/'), path.trim_start_matches('/'));
        let request = self.request(Method::POST, &url)?.headers(headers).header(CONTENT_TYPE, JSON);
        let (parts, body) = Response::<Body>::from(request.body(body).send().await?).into_parts();
        check_headers(&parts).map_err(HttpError::NoAnswer)?;
        Ok(Response::from_parts(parts, body))
    }

    async fn send(
        &self,
        method: Method,
        headers: &[(&'static str, String)],
        body: Vec<u8>,
    ) -> Result<Response<Body>, HttpError> {
        let mut request = self.request(method, &self.url.to_string())?;
        for (name, value) in headers {
            request = request.header(*name, value);
        }
        let request = request.header(CONTENT_TYPE, JSON).header(ACCEPT, JSON);
        Ok(request.body(body).send().await?.into())
    }

    fn request(&self, method: Method, url: &str) -> Result<RequestBuilder, HttpError> {
        let builder = Client::builder()
            .tls_backend_preconfigured(self.connector.0.clone())
            .user_agent(USER_AGENT)
            .redirect(redirect::Policy::none())
            .retry(retry::never())
            .http1_max_headers(HEADERS_MAX);
        let builder = match &self.proxy_choice {
            ProxyChoice::Direct => builder.no_proxy(),
            ProxyChoice::SystemProxy => builder,
            ProxyChoice::Proxy(proxy) => builder.proxy(Proxy::clone(proxy)),
        };
        let request = builder.build()?.request(method, url);
        Ok(request.header(ACCEPT_ENCODING, IDENTITY))
    }
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> HttpError {
        // Keep the URL out of the message, because the path of a webhook is often its secret.
        let error = error.without_url();
        match refused_certificate(&error) {
            Some(reason) => HttpError::Untrusted(reason),
            None if error.is_connect() => HttpError::Unreached(exit::chain(&error)),
            None => HttpError::NoAnswer(exit::chain(&error)),
        }
    }
}

/// Why the service's certificate was refused, if that caused the error.
fn refused_certificate(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(reason @ rustls::Error::InvalidCertificate(_)) = error.downcast_ref() {
        return Some(reason.to_string());
    }
    // Unwrap an I/O error by hand, because its `source` would skip the error that it wraps.
    match error.downcast_ref().and_then(io::Error::get_ref) {
        Some(wrapped) => refused_certificate(wrapped),
        None => refused_certificate(error.source()?),
    }
}

/// Parses a URL with this scheme and a host.
fn parse_with_scheme(text: &str, scheme: &str) -> Result<Uri, String> {
    let url: Uri = text.parse().map_err(|fault| format!("not a URL: {fault}"))?;
    let host = url.host().unwrap_or_default();
    // Refuse a login before an @, because its password would be printed with the configuration.
    let has_login = url.authority().is_some_and(|it| it.as_str().contains('@'));
    if url.scheme_str() != Some(scheme) || host.is_empty() || has_login {
        return Err(format!("not {scheme}://host[:port]/path"));
    }
    // Callers check the host of `url`, and reqwest parses the text again. Both must see the same host.
    let requested = Url::parse(text).map_err(|fault| format!("not a URL: {fault}"))?;
    match requested.host_str().unwrap_or_default() {
        requested if requested.eq_ignore_ascii_case(host) => Ok(url),
        requested => Err(format!("write the host {host} as {requested}")),
    }
}

async fn read_whole(
    response: Response<Body>,
    limit: usize,
    check: impl FnOnce(&response::Parts) -> Result<(), String>,
) -> Result<Response<Vec<u8>>, HttpError> {
    let (parts, body) = response.into_parts();
    check_headers(&parts).and_then(|()| check(&parts)).map_err(HttpError::NoAnswer)?;

    match Limited::new(body, limit).collect().await {
        Ok(body) => Ok(Response::from_parts(parts, body.to_bytes().to_vec())),
        Err(fault) if fault.is::<LengthLimitError>() => Err(HttpError::TooLarge { limit }),
        Err(fault) => Err(HttpError::NoAnswer(exit::chain(&*fault))),
    }
}

/// Refuses an answer whose headers are too large. Also refuses a compressed body, because nothing here decompresses it.
fn check_headers(parts: &response::Parts) -> Result<(), String> {
    let headers = parts.headers.iter();
    let bytes: usize = headers.map(|(name, value)| name.as_str().len() + value.len()).sum();
    if bytes > HEADER_BYTES_MAX {
        return Err(format!("its headers have {bytes} bytes, and the limit is {HEADER_BYTES_MAX}"));
    }
    match parts.headers.get(CONTENT_ENCODING) {
        Some(encoding) if encoding != IDENTITY => Err("it is compressed, although the request forbids that".to_owned()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_services_on_this_machine_may_do_without_tls() {
        for good in ["http://localhost/", "http://127.0.0.1:8080/hook?a=b", "http://[::1]:1"] {
            assert!(HttpService::local(good).is_ok(), "{good}");
            assert!(HttpService::parse_url(good).is_err(), "{good}");
        }
        for bad in [
            "http://example.org/",
            "http://localhost.example.org/",
            "http://me:secret@localhost/",
            "https://localhost/",
            "/hook",
            "",
        ] {
            assert!(HttpService::local(bad).is_err(), "{bad}");
        }
        assert!(HttpService::parse_url("https://example.org:8443/hook").is_ok());
        assert!(HttpService::parse_url("https://me:secret@example.org/").is_err());
    }

    #[test]
    fn accepts_an_at_sign_only_after_the_host() {
        for good in ["https://example.org/@acme/parser", "https://example.org/?a=b@c"] {
            assert!(HttpService::parse_url(good).is_ok(), "{good}");
        }
        assert!(HttpService::parse_url("https://example.org@example.com/").is_err());
    }

    #[test]
    fn refuses_a_host_that_is_a_disguised_address() {
        let fault = HttpService::parse_url("https://0x7f.1/").expect_err("ambiguous");
        assert_eq!(fault, "write the host 0x7f.1 as 127.0.0.1");
    }
}
