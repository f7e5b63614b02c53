//! Checks the headers of each request to the REST server, before the request is routed.
//!
//! A request must be addressed to one of this server's names, must not come from a web page, and must have the access
//! token. It must also stay within the rate limit.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use http::uri::Authority;
use http::{HeaderMap, StatusCode, header};
use redlatch_base::world::Monotonic;
use redlatch_types::Digest;

/// The size of a burst: callers may send at once as many requests as the rate allows in this time.
const BURST: Duration = Duration::from_secs(2);

/// Why a request is refused before its operation runs: the HTTP status, and advice for the caller.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HttpProblem(pub(super) StatusCode, pub(super) String);

pub(super) struct RequestGuard {
    /// The digest of the access token. Comparing digests takes a time that reveals nothing about the token.
    token: Digest,
    hosts: Vec<String>,
    /// For the rate limit, each request reserves this much time: one second divided by the rate.
    cost: Duration,
    /// The end of the time that earlier requests have reserved. It may be at most `BURST` in the future.
    used_until: Mutex<Option<Monotonic>>,
}

impl RequestGuard {
    pub(super) fn new(token: &str, address: IpAddr, names: &[String], rate: u32) -> RequestGuard {
        let address = if address.is_ipv6() { format!("[{address}]") } else { address.to_string() };
        RequestGuard {
            token: Digest::of(token.as_bytes()),
            hosts: [names, &[address, "localhost".to_owned()]].concat(),
            cost: Duration::from_secs(1) / rate,
            used_until: Mutex::default(),
        }
    }

    pub(super) fn check(&self, headers: &HeaderMap, now: Monotonic) -> Result<(), HttpProblem> {
        let refuse = |status, detail: &str| Err(HttpProblem(status, detail.to_owned()));
        let host = single_header(headers, "host").and_then(|it| it.parse::<Authority>().ok());
        if !host.is_some_and(|authority| self.hosts.iter().any(|name| name.eq_ignore_ascii_case(authority.host()))) {
            return refuse(
                StatusCode::FORBIDDEN,
                "Host is not a name of this server. Its operator adds names with --host.",
            );
        }
        if headers.contains_key(header::ORIGIN) {
            return refuse(
                StatusCode::FORBIDDEN,
                "A request with Origin comes from a web page. Call this server from a program.",
            );
        }
        let token = single_header(headers, "authorization").and_then(|it| it.split_once(' '));
        let token = token.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        if token.is_none_or(|(_, sent)| Digest::of(sent.as_bytes()) != self.token) {
            return refuse(StatusCode::UNAUTHORIZED, "Send the server's token as Authorization: Bearer TOKEN.");
        }
        // The rate is checked last, so that callers without the token cannot use it up.
        let mut used_until = self.used_until.lock().unwrap_or_else(PoisonError::into_inner);
        let next = used_until.map_or(now, |it| it.max(now)).plus(self.cost);
        if next.since(now) > BURST {
            return refuse(StatusCode::TOO_MANY_REQUESTS, "Too many requests. Wait a second.");
        }
        *used_until = Some(next);
        Ok(())
    }
}

/// Returns the value of a header. Returns `None` if the header is missing, repeated or not text.
pub(super) fn single_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    match Vec::from_iter(headers.get_all(name))[..] {
        [value] => value.to_str().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(guard: &RequestGuard, lines: &str, now: Monotonic) -> u16 {
        let pairs = lines.split(", ").filter_map(|it| it.split_once('='));
        let headers = pairs.map(|(name, value)| (name.parse::<header::HeaderName>().unwrap(), value.parse().unwrap()));
        guard.check(&headers.collect(), now).map_or_else(|it| it.0.as_u16(), |()| 200)
    }

    #[tokio::test]
    async fn needs_its_own_host_the_token_and_no_origin() {
        let guard = RequestGuard::new("secret", [127, 0, 0, 1].into(), &["door.example".to_owned()], 50);
        for (lines, expected) in [
            ("host=127.0.0.1:7490, authorization=Bearer secret", 200),
            ("host=Door.example, authorization=bearer secret", 200),
            ("host=door.example.org, authorization=Bearer secret", 403),
            ("host=localhost, host=other, authorization=Bearer secret", 403),
            ("authorization=Bearer secret", 403),
            ("host=localhost, origin=http://localhost, authorization=Bearer secret", 403),
            ("host=localhost, authorization=Bearer secre", 401),
            ("host=localhost, authorization=Basic secret", 401),
            ("host=localhost", 401),
        ] {
            assert_eq!(status(&guard, lines, Monotonic::now()), expected, "{lines}");
        }
    }

    #[tokio::test]
    async fn only_callers_with_the_token_use_up_the_rate() {
        let (guard, now) = (RequestGuard::new("secret", [127, 0, 0, 1].into(), &[], 2), Monotonic::now());
        let valid = |at| status(&guard, "host=localhost, authorization=Bearer secret", at);
        assert_eq!([(); 9].map(|()| status(&guard, "host=localhost", now)), [401; 9]);
        assert_eq!([now; 5].map(valid), [200, 200, 200, 200, 429]);
        assert_eq!([now.plus(Duration::from_millis(500)); 2].map(valid), [200, 429]);
    }
}
