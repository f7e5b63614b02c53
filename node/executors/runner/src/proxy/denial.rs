//! The reasons for which the proxy does not serve a request, and the HTTP error that the program then gets.

use std::io;
use std::net::IpAddr;

use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use redlatch_types::endpoint::Endpoint;
use serde_json::json;

/// The body of an answer.
pub(super) type ProxyBody = UnsyncBoxBody<Bytes, io::Error>;

/// Why a request gets no answer from its host. The messages truncate text that the program has chosen, as in
/// `{0:.260}`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProxyDenial {
    #[error("the proxy has refused {0:.260}, because persons have not confirmed this host and port")]
    Unlisted(String),
    #[error(
        "the proxy has refused {endpoint}, because {address} is a private or local address; see `sandbox.private_addresses`"
    )]
    Private { endpoint: Endpoint, address: IpAddr },
    #[error("the proxy has refused a tunnel to the provider {0}; use the base URL in the program's variables")]
    Provider(Endpoint),
    #[error("the proxy has refused a request outside a tunnel whose URL does not begin with http://")]
    Scheme,
    #[error("the proxy has refused {0:.100}, because it is not a model route")]
    Route(String),
    #[error("the proxy has refused the provider's own {0:.100}, because the step does not have `fetch_tools = true`")]
    Fetch(String),
    #[error("the proxy has refused a call: {0:.300}")]
    Invalid(String),
    #[error("the proxy has refused {0:.100}, because `prices` has no entry for it")]
    Unpriced(String),
    #[error("the proxy has refused a call, because the mission's budget does not cover its maximum of {0}")]
    Budget(u64),
    #[error("the proxy has refused a call, because the rest of `tokens_max` does not cover its maximum of {0} tokens")]
    Tokens(u64),
    #[error("the proxy has refused a call, because it cannot store its count of tokens: {0}")]
    Uncounted(String),
    #[error("the proxy has refused a request that the journal has not permitted: {0}")]
    Journal(String),
    #[error("the proxy has no answer from {endpoint}: {reason}")]
    Unreached { endpoint: Endpoint, reason: String },
}

impl ProxyDenial {
    /// Builds the error response, in a JSON form that the clients of Anthropic, OpenAI and Gemini all display.
    pub(super) fn response(&self) -> Response<ProxyBody> {
        let status = match self {
            ProxyDenial::Route(_) => StatusCode::NOT_FOUND,
            ProxyDenial::Scheme | ProxyDenial::Invalid(_) | ProxyDenial::Unpriced(_) => StatusCode::BAD_REQUEST,
            ProxyDenial::Budget(_) | ProxyDenial::Tokens(_) => StatusCode::PAYMENT_REQUIRED,
            ProxyDenial::Unreached { .. } | ProxyDenial::Journal(_) | ProxyDenial::Uncounted(_) => {
                StatusCode::BAD_GATEWAY
            }
            ProxyDenial::Unlisted(_)
            | ProxyDenial::Private { .. }
            | ProxyDenial::Provider(_)
            | ProxyDenial::Fetch(_) => StatusCode::FORBIDDEN,
        };
        let error = json!({"type": "redlatch_proxy", "code": status.as_u16(), "message": format!("redlatch: {self}")});
        let body = Full::from(format!("{}\n", json!({"type": "error", "error": error})));
        let mut response = Response::new(body.map_err(io::Error::other).boxed_unsync());
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response
    }
}
