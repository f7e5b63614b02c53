//! A host and a port that a command in a sandbox may reach.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::ids::Name;
use crate::limits::NAME_LEN_MAX;

/// The port of an endpoint that names none.
const HTTPS_PORT: u16 = 443;

/// `example.org` for port 443, or `example.org:8443`. A [`Name`] has no colon, so records have `example.org/8443`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    name: Name,
    port: u16,
}

/// The text is no endpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a host: write a name such as example.org or example.org:8443, of up to {NAME_LEN_MAX} characters, \
     without a scheme, path or wildcard"
)]
pub struct BadEndpoint(String);

impl Endpoint {
    /// A name in lower case, or an IPv4 address.
    pub fn host(&self) -> &str {
        self.name.as_str().split('/').next().unwrap_or_default()
    }

    /// The TCP port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Its form in records.
    pub fn into_name(self) -> Name {
        self.name
    }
}

/// The hosts that a person has typed, as a record has them: ascending, and without repeats.
pub fn parse_all(typed: &[String]) -> Result<Vec<Name>, BadEndpoint> {
    let names: Result<BTreeSet<_>, _> = typed.iter().map(|it| it.parse().map(Endpoint::into_name)).collect();
    names.map(Vec::from_iter)
}

/// The hosts of a record, as a person types them.
pub fn as_typed<'a>(hosts: impl IntoIterator<Item = &'a Name>) -> Vec<String> {
    hosts.into_iter().map(|it| it.as_str().replace('/', ":")).collect()
}

impl FromStr for Endpoint {
    type Err = BadEndpoint;

    fn from_str(text: &str) -> Result<Endpoint, BadEndpoint> {
        let bad = || BadEndpoint(text.chars().take(80).collect());
        let (host, port) = match text.split_once([':', '/']) {
            Some((host, port)) => (host, port.parse().ok().filter(|it| *it != 0).ok_or_else(bad)?),
            None => (text, HTTPS_PORT),
        };
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let name = if port == HTTPS_PORT { host } else { format!("{host}/{port}") };
        Ok(Endpoint { name: Name::new(&name).map_err(|_| bad())?, port })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host(), self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_endpoint_has_one_name() {
        let name = |text: &str| text.parse::<Endpoint>().ok().map(|it| it.into_name().to_string());
        for (text, expected) in [("A.example.:443", "a.example"), ("a:080", "a/80"), ("a/80", "a/80")] {
            assert_eq!(name(text).as_deref(), Some(expected));
        }
        for bad in ["", ":80", "a:0", "a:65536", "*.example", "https://a", "a/simple", "me@a", "[::1]:80"] {
            assert_eq!(name(bad), None, "{bad}");
        }
    }
}
