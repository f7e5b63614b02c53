//! A host and a port that a command in a sandbox may reach.
//!
//! A long endpoint takes several entries in a record's list, so read and write such a list only here.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::ids::Name;
use crate::stored::hosts::{entries_of, read_all};

/// The port of an endpoint that is written without a port.
const HTTPS_PORT: u16 = 443;
/// Most characters of a host's name in the DNS.
pub(crate) const HOST_LEN_MAX: usize = 253;

/// A host and a port. A person writes `example.org` for port 443, or `example.org:8443` for another port. A [`Name`]
/// cannot contain a colon, so records store the latter as `example.org/8443`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// `HOST/PORT`, or only `HOST` if the port is 443.
    text: String,
    port: u16,
}

/// The text is not a valid endpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a host: write a name such as example.org or example.org:8443, of up to {HOST_LEN_MAX} characters, \
     without a scheme, path or wildcard"
)]
pub struct BadEndpoint(String);

impl Endpoint {
    /// A name in lower case, or an IPv4 address.
    pub fn host(&self) -> &str {
        self.text.split('/').next().unwrap_or_default()
    }

    /// The TCP port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the entries that store this endpoint in a record's list. One entry is enough if the endpoint fits into a
    /// [`Name`].
    pub fn entries(&self) -> Vec<Name> {
        entries_of(&self.text).unwrap_or_default()
    }
}

/// Converts the hosts that a person has typed into the entries of a record: ascending, and without repeats.
pub fn parse_all(typed: &[String]) -> Result<Vec<Name>, BadEndpoint> {
    let endpoints: Vec<Endpoint> = typed.iter().map(|it| it.parse()).collect::<Result<_, _>>()?;
    Ok(Vec::from_iter(BTreeSet::from_iter(endpoints.iter().flat_map(Endpoint::entries))))
}

/// Converts the entries of a record into hosts as a person would type them.
pub fn as_typed<'a>(hosts: impl IntoIterator<Item = &'a Name>) -> Vec<String> {
    let texts = read_all(hosts).into_iter().map(|entry| entry.map_or_else(Name::to_string, |endpoint| endpoint.text));
    texts.map(|it| it.replace('/', ":")).collect()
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
        if host.len() > HOST_LEN_MAX || !host.starts_with(|it: char| it.is_ascii_alphanumeric()) {
            return Err(bad());
        }
        let text = if port == HTTPS_PORT { host } else { format!("{host}/{port}") };
        entries_of(&text).ok_or_else(bad)?;
        Ok(Endpoint { text, port })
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
        let name = |text: &str| text.parse::<Endpoint>().ok().map(|it| it.entries()[0].to_string());
        for (text, expected) in [("A.example.:443", "a.example"), ("a:080", "a/80"), ("a/80", "a/80")] {
            assert_eq!(name(text).as_deref(), Some(expected));
        }
        for bad in ["", ":80", "a:0", "a:65536", "*.example", "https://a", "a/simple", "me@a", "[::1]:80"] {
            assert_eq!(name(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_record_holds_a_host_of_each_length_up_to_253() {
        for length in 1..=HOST_LEN_MAX {
            let host = "a".repeat(length);
            let typed = BTreeSet::from([format!("{host}:65535"), host, "b".repeat(100)]);
            let entries = parse_all(&Vec::from_iter(typed.clone())).unwrap();
            let shown = as_typed(entries.iter().rev());
            assert_eq!((shown.len(), BTreeSet::from_iter(shown)), (3, typed));
        }
        for bad in ["a".repeat(HOST_LEN_MAX + 1), "-".repeat(70), format!("{}*", "a".repeat(70)), "aä".repeat(40)] {
            assert!(bad.parse::<Endpoint>().is_err(), "{bad}");
        }
    }
}
