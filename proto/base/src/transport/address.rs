//! Checks network addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::TransportError;

/// Returns the address if only this machine can reach it.
pub fn loopback_only(address: SocketAddr) -> Result<SocketAddr, TransportError> {
    if address.ip().is_loopback() { Ok(address) } else { Err(TransportError::NotLoopback { address }) }
}

/// Converts the error of a failed bind.
#[cfg(not(madsim))]
pub fn not_bound(address: SocketAddr, source: std::io::Error) -> TransportError {
    match source.kind() {
        std::io::ErrorKind::AddrInUse => TransportError::AddressInUse { address },
        _ => TransportError::Bind { address, source },
    }
}

/// Converts `address` into the target of a call, if it is exactly `host:port`.
#[cfg(not(madsim))]
pub(super) fn target(address: &str) -> Result<tonic::transport::Uri, TransportError> {
    let refuse = || TransportError::NotAnAddress(address.to_owned());
    let uri: tonic::transport::Uri = format!("http://{address}").parse().map_err(|_| refuse())?;
    let plain = uri.port_u16().is_some() && uri.path() == "/" && uri.query().is_none();
    if plain && !address.contains(['@', '/']) { Ok(uri) } else { Err(refuse()) }
}

/// Rejects an address that is not `host:port`.
pub fn check_address(address: &str) -> Result<(), TransportError> {
    #[cfg(not(madsim))]
    target(address)?;
    #[cfg(madsim)]
    let _ = address;
    Ok(())
}

/// Rejects a malformed entry in `addresses` for any of the nodes in `names`. On the first start, at least one of these
/// nodes must have an address, because the process has not learned of any other node yet.
pub fn check_addresses<'a>(
    names: impl Iterator<Item = &'a str>,
    addresses: &BTreeMap<String, String>,
    is_first_start: bool,
) -> Result<(), TransportError> {
    let mut configured = names.filter(|name| addresses.contains_key(*name)).peekable();
    if is_first_start && configured.peek().is_none() {
        return Err(TransportError::NotAnAddress("no node".to_owned()));
    }
    check_optional_addresses(configured, addresses)
}

/// Rejects a malformed entry in `addresses` for any of `names`. None of them needs an entry.
pub fn check_optional_addresses<'a>(
    names: impl Iterator<Item = &'a str>,
    addresses: &BTreeMap<String, String>,
) -> Result<(), TransportError> {
    names.filter_map(|name| addresses.get(name)).try_for_each(|address| check_address(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_loopback() {
        for good in ["127.0.0.1:1", "127.9.9.9:1", "[::1]:1"] {
            assert!(loopback_only(good.parse().expect("address")).is_ok(), "{good}");
        }
        for bad in ["0.0.0.0:1", "[::]:1", "10.0.0.1:1", "[::ffff:127.0.0.1]:1", "192.168.0.1:1"] {
            assert!(loopback_only(bad.parse().expect("address")).is_err(), "{bad}");
        }
    }

    #[cfg(not(madsim))]
    #[test]
    fn an_address_is_a_host_and_a_port() {
        for good in ["10.0.0.1:7401", "node-1.example:7401", "[::1]:7401"] {
            assert!(check_address(good).is_ok(), "{good}");
        }
        for bad in ["", "10.0.0.1", "https://node:1", "node:1/x", "a b:1", "u@node:1", "node:x"] {
            assert!(check_address(bad).is_err(), "{bad}");
        }
        let addresses = BTreeMap::from([("n1", "node:1"), ("n2", "node")]);
        let addresses = addresses.into_iter().map(|(name, at)| (name.to_owned(), at.to_owned()));
        let addresses = addresses.collect();
        let check =
            |names: &[&str], is_first_start| check_addresses(names.iter().copied(), &addresses, is_first_start).is_ok();
        assert!(check(&["n1", "n3"], true) && !check(&["n1", "n2"], false));
        assert!(check(&["n3"], false) && !check(&["n3"], true));
    }
}
