//! Decides whether an IP address is on the public internet, following IANA's registries of special addresses. Pure.
//!
//! The proxy asks before it connects, so that a listed host name cannot lead a program into a private network.

use std::net::{IpAddr, Ipv4Addr};

pub(super) fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => is_public_v4(v4),
        IpAddr::V6(v6) => match (v6.segments(), v6.octets()) {
            // A NAT64 address is translated to the IPv4 address in its last four bytes.
            ([0x64, 0xff9b, 0, 0, 0, 0, ..], [.., a, b, c, d]) => is_public_v4(Ipv4Addr::new(a, b, c, d)),
            // The ranges for special protocols such as Teredo, for documentation, and for 6to4.
            ([0x2001, 0..0x200 | 0xdb8, ..] | [0x2002 | 0x3fff, ..], _) => false,
            // Of the rest, only global unicast (2000::/3) is public.
            ([first, ..], _) => (0x2000..0x4000).contains(&first),
        },
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    // In the order of the patterns: "this network" (0.0.0.0/8), multicast and reserved addresses, carrier-grade NAT,
    // IETF protocol assignments, benchmark networks, and the host services of Azure.
    let is_special = matches!(
        address.octets(),
        [0 | 224.., ..] | [100, 64..128, ..] | [192, 0, 0, _] | [198, 18 | 19, ..] | [168, 63, 129, 16]
    );
    let is_local = address.is_private() || address.is_loopback() || address.is_link_local();
    !is_special && !is_local && !address.is_documentation()
}

/// Whether the address is link-local, or one at which a cloud gives a machine its credentials.
pub(super) fn is_metadata(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            matches!(v4.octets(), [169, 254, ..] | [100, 100, 100, 200] | [192, 0, 0, _] | [168, 63, 129, 16])
        }
        IpAddr::V6(v6) => match (v6.segments(), v6.octets()) {
            ([0x64, 0xff9b, ..], [.., a, b, c, d]) => is_metadata(Ipv4Addr::new(a, b, c, d).into()),
            (segments, _) => v6.is_unicast_link_local() || matches!(segments, [0xfd00, 0xec2, ..] | [0xfd20, 0xce, ..]),
        },
    }
}

/// Whether the address is reserved for documentation or benchmarks. A VPN or a gateway that intercepts a machine's
/// traffic answers the lookups of public names with such addresses.
pub(super) fn is_reserved_for_tests(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.is_documentation() || matches!(v4.octets(), [198, 18 | 19, ..]),
        IpAddr::V6(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_global_unicast_addresses_are_public() {
        let private = "0.0.0.0 10.1.2.3 100.64.0.0 100.127.255.255 127.9.9.9 169.254.1.1 172.31.0.1 192.0.0.8 \
                       192.168.0.1 198.19.0.1 224.0.0.1 255.255.255.255 :: ::1 ::ffff:127.0.0.1 ::10.0.0.1 \
                       64:ff9b::10.0.0.1 64:ff9b:1::1 2001::1 2002:a00:1:: fd00::1 fe80::1 ff02::1";
        let public = "11.0.0.1 100.128.0.0 172.32.0.1 223.1.1.1 ::ffff:11.0.0.1 64:ff9b::11.0.0.1 2001:200::1 2a00::1";
        for (addresses, expected) in [(private, false), (public, true)] {
            for address in addresses.split(' ') {
                assert_eq!(is_public(address.parse().unwrap()), expected, "{address}");
            }
        }
    }
}
