//! What the proxy permits a setup, and no other program. Pure.
//!
//! A setup must reach its packages where the machine's own tools find them. So a package mirror that the sandbox's
//! variables name, as in `PIP_INDEX_URL`, may have a private address: the operator has chosen it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use redlatch_types::endpoint::Endpoint;

use super::address::{is_metadata, is_reserved_for_tests};

/// The rules for the proxy of one setup.
pub(crate) struct SetupRules {
    /// Whether every host counts as listed.
    pub(super) is_learning: bool,
    pub(super) mirrors: BTreeSet<Endpoint>,
}

impl SetupRules {
    /// `environment` is the value of `sandbox.environment`.
    pub(crate) fn new(environment: &BTreeMap<String, String>, is_learning: bool) -> SetupRules {
        // A company's proxy is no mirror: it leads to every host.
        let values = environment.iter().filter(|(name, _)| !name.to_lowercase().ends_with("_proxy"));
        let words = values.flat_map(|(_, value)| value.split([' ', ',', '|']));
        SetupRules { is_learning, mirrors: words.filter_map(endpoint_of).collect() }
    }

    /// Whether the setup may reach `endpoint` at `address`. `is_permitted` is the answer for any other program, and
    /// `is_own` says whether this machine has the address.
    pub(super) fn permits(&self, endpoint: &Endpoint, address: IpAddr, is_permitted: bool, is_own: bool) -> bool {
        if is_metadata(address) {
            return is_permitted && !self.is_learning;
        }
        let is_name = endpoint.host().parse::<IpAddr>().is_err();
        is_permitted || self.mirrors.contains(endpoint) || (is_name && is_reserved_for_tests(address) && !is_own)
    }
}

/// The host and port of a URL with the scheme `http` or `https`. A prefix such as `sparse+` is ignored.
pub(super) fn endpoint_of(url: &str) -> Option<Endpoint> {
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?.rsplit('@').next()?;
    match scheme.rsplit(['+', '=']).next()? {
        "http" if !authority.contains(':') => format!("{authority}:80").parse().ok(),
        "http" | "https" => authority.parse().ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_address_needs_a_mirror_and_a_metadata_address_is_never_learned() {
        let environment = [
            ("GOPROXY", "http://go.corp,direct"),
            ("INDEX", "sparse+https://me:secret@crates.corp:8443/index"),
            ("DATABASE", "postgres://db.corp:443"),
            ("https_proxy", "http://proxy.corp:3128"),
        ];
        let rules = SetupRules::new(&environment.map(|(name, value)| (name.to_owned(), value.to_owned())).into(), true);
        for (host, address, is_permitted, expected) in [
            ("go.corp:80", "10.0.0.1", false, true),
            ("crates.corp:8443", "127.0.0.1", false, true),
            ("go.corp", "10.0.0.1", false, false),
            ("db.corp", "10.0.0.1", false, false),
            ("proxy.corp:3128", "10.0.0.1", false, false),
            ("go.corp:80", "169.254.1.1", true, false),
            ("a.example", "fe80::1", true, false),
            ("a.example", "198.18.0.7", false, true),
            ("198.18.0.7", "198.18.0.7", false, false),
        ] {
            let is_own = false;
            let found = rules.permits(&host.parse().unwrap(), address.parse().unwrap(), is_permitted, is_own);
            assert_eq!(found, expected, "{host} at {address}");
        }
    }
}
