//! Relying parties: the sites for which persons make their credentials, with the exact origins at
//! which a person may be asked.
//!
//! A browser never compares its origin with the constitution, so it would not reveal a wrong entry. The journal
//! therefore refuses a genesis or an amendment with an origin that no browser would send, or that belongs to another
//! site.
//!
//! The constitution has its first relying party in `webauthn_rp_id` and `webauthn_origins`, and further ones in
//! `relying_parties`.

use std::collections::BTreeSet;

use redlatch_types::limits::{ORIGINS_MAX, RELYING_PARTIES_MAX};
use redlatch_types::records::{Constitution, PasskeySite, Text};

/// The only host for which browsers allow credentials without TLS.
const LOCALHOST: &str = "localhost";
/// Characters of a domain, and of one of its labels (RFC 1035 §2.3.4).
const DOMAIN_LEN_MAX: usize = 253;
const LABEL_LEN_MAX: usize = 63;

/// Whether the further relying parties are well formed, and each has a name of its own.
pub(super) fn are_sound(constitution: &Constitution) -> bool {
    let listed = &constitution.relying_parties;
    let names: BTreeSet<&str> = listed.iter().map(|party| party.rp_id.as_str()).collect();
    listed.len() <= RELYING_PARTIES_MAX && names.len() == listed.len() && listed.iter().all(is_sound)
}

fn is_sound(party: &PasskeySite) -> bool {
    is_domain(party.rp_id.as_str()) && !party.origins.is_empty() && origins_are_sound(&party.origins, &party.rp_id)
}

/// Whether the origins of the first relying party are sound. It may have no origins, but then its passkeys cannot be
/// used.
pub(super) fn first_is_sound(constitution: &Constitution) -> bool {
    let origins = &constitution.webauthn_origins;
    let rp_id = &constitution.webauthn_rp_id;
    origins_are_sound(origins, rp_id)
}

/// Whether every origin is exact and belongs to the relying party.
fn origins_are_sound(origins: &[Text], rp_id: &Text) -> bool {
    let is_sound = |origin: &Text| origin_is_sound(origin.as_str(), rp_id.as_str());
    origins.len() <= ORIGINS_MAX && origins.iter().all(is_sound)
}

/// Whether a browser can send this origin for a credential of `rp_id`. A browser writes the scheme and the host, and
/// the port only if it is not the scheme's default. Without TLS only `http://localhost:PORT` is allowed: a page on the
/// person's own computer, like the console.
pub fn origin_is_sound(origin: &str, rp_id: &str) -> bool {
    let Some((scheme, rest)) = origin.split_once("://") else {
        return false;
    };
    let (host, port) = match rest.split_once(':') {
        Some((host, port)) => (host, Some(port)),
        None => (rest, None),
    };
    let default_port = match scheme {
        "https" => 443,
        "http" if host == LOCALHOST && port.is_some() => 80,
        _ => return false,
    };
    let is_exact = |port: &str| {
        let number = port.parse::<u16>().unwrap_or_default();
        number != 0 && number != default_port && number.to_string() == port
    };
    let is_below = |host: &str| host.strip_suffix(rp_id).is_some_and(|it| it.ends_with('.'));
    is_domain(host) && (host == rp_id || is_below(host)) && port.is_none_or(is_exact)
}

/// Whether `name` is a domain in lower case, as a browser writes it. An IP address is not a domain.
fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=LABEL_LEN_MAX).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
    };
    let is_number = |label: &str| label.bytes().all(|b| b.is_ascii_digit());
    name.len() <= DOMAIN_LEN_MAX && name.split('.').all(is_label) && !name.rsplit('.').next().is_some_and(is_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_exact_origins_of_the_relying_party_only() {
        let sound = |origin| origin_is_sound(origin, "ops.example");
        for origin in ["https://ops.example", "https://ops.example:8443", "https://console.ops.example"] {
            assert!(sound(origin), "{origin}");
        }
        for origin in [
            "",
            "ops.example",
            "http://ops.example",
            "https://example",
            "https://evilops.example",
            "https://.ops.example",
            "https://ops.example/",
            "https://ops.example:443",
            "https://ops.example:0",
            "https://ops.example:08443",
            "https://ops.example:+8443",
            "https://ops.example:99999",
            "https://ops.example:",
            "https://Ops.example",
            "https://user@ops.example",
            "https://ops.example.",
            "wss://ops.example",
        ] {
            assert!(!sound(origin), "{origin}");
        }
    }

    #[test]
    fn allows_http_only_for_localhost_with_a_port() {
        for (origin, rp_id, expected) in [
            ("http://localhost:7480", "localhost", true),
            ("http://localhost", "localhost", false),
            ("http://localhost:80", "localhost", false),
            ("http://a.localhost:7480", "localhost", false),
            ("http://127.0.0.1:7480", "127.0.0.1", false),
            ("http://ops.example:7480", "ops.example", false),
            ("https://localhost", "localhost", true),
        ] {
            assert_eq!(origin_is_sound(origin, rp_id), expected, "{origin}");
        }
    }

    #[test]
    fn a_domain_is_lower_case_and_no_address() {
        for name in ["localhost", "a-b.example", "x1.y2"] {
            assert!(is_domain(name), "{name}");
        }
        let long = "a".repeat(LABEL_LEN_MAX + 1);
        for name in ["", ".", "a..b", "-a", "a-", "A", "a_b", "127.0.0.1", "[::1]", &long] {
            assert!(!is_domain(name), "{name}");
        }
    }
}
