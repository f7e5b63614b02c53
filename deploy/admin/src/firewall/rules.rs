//! Renders the firewall's rules as nftables chains. Apart from the administrator's own rules, only parsed IP addresses,
//! ports and user ids are put into the text, and never a host name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The last known addresses of each host name.
pub(super) type ResolvedNames = BTreeMap<String, BTreeSet<IpAddr>>;

/// A rule for the messages that IPv6 needs to find neighbours and routers.
const NEIGHBOURS: &str = "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit, nd-router-advert, \
    mld-listener-query, mld-listener-report, mld2-listener-report } accept";
/// DNS, also over TLS.
const DNS: &str = "meta l4proto { tcp, udp } th dport { 53, 853 }";
/// NTP, and the key exchange of NTS.
const TIME: &str = "meta l4proto { tcp, udp } th dport { 123, 4460 }";

/// An IP address, with the length of its prefix if it names a range.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IpRange {
    address: IpAddr,
    prefix_length: Option<u8>,
}

impl IpRange {
    pub(crate) fn parse(text: &str) -> Option<IpRange> {
        let (address, length) = text.split_once('/').map_or((text, None), |(address, length)| (address, Some(length)));
        let address = address.trim_matches(['[', ']']).parse::<IpAddr>().ok()?.to_canonical();
        let length = length.map(str::parse::<u8>).transpose().ok()?;
        let length_max = if address.is_ipv4() { 32 } else { 128 };
        length.is_none_or(|it| it <= length_max).then_some(IpRange { address, prefix_length: length })
    }

    /// A rule that accepts `traffic` if this network is its `saddr` or `daddr`.
    fn accept(self, side: &str, traffic: &str) -> String {
        let IpRange { address, prefix_length } = self;
        let family = if address.is_ipv4() { "ip" } else { "ip6" };
        let length = prefix_length.map(|it| format!("/{it}")).unwrap_or_default();
        format!("{family} {side} {address}{length} {traffic} accept\n")
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum PortDirection {
    /// The incoming RED line. All other callers are dropped at once, so that no later rule can allow them.
    IncomingRed,
    Incoming,
    Outgoing,
}

/// A TCP port, and the names, addresses or ranges at the other end.
pub(super) struct AllowedPort {
    pub direction: PortDirection,
    pub hosts: BTreeSet<String>,
    pub port: u16,
}

/// The outgoing traffic that is allowed for DNS or for time. Every process may call `addresses`, and the users in
/// `accounts` may call any server.
pub(super) struct AllowedServers {
    pub addresses: BTreeSet<IpRange>,
    pub accounts: BTreeSet<u32>,
}

pub(super) struct HostNeeds {
    pub ssh_ports: BTreeSet<u16>,
    pub resolvers: AllowedServers,
    pub time_servers: AllowedServers,
    /// The administrator's rules for the input chain.
    pub admin_input: String,
    /// The administrator's rules for the output chain.
    pub admin_output: String,
    /// The party's account, if other parties share its server.
    pub account: Option<u32>,
}

/// Returns the chains of the table. If the party shares its server, they restrict only that party's ports and account.
/// Otherwise they restrict the whole host.
pub(super) fn render(allowed_ports: &[AllowedPort], names: &ResolvedNames, needs: &HostNeeds) -> String {
    let mut input = String::new();
    let mut output = String::new();
    for AllowedPort { direction, hosts, port } in allowed_ports {
        let resolved = hosts
            .iter()
            .filter_map(|it| names.get(it))
            .flatten()
            .map(|&address| IpRange { address, prefix_length: None });
        let networks = BTreeSet::from_iter(hosts.iter().filter_map(|it| IpRange::parse(it)).chain(resolved));
        let (chain, side) =
            if *direction == PortDirection::Outgoing { (&mut output, "daddr") } else { (&mut input, "saddr") };
        chain.extend(networks.iter().map(|network| network.accept(side, &format!("tcp dport {port}"))));
        if *direction == PortDirection::IncomingRed {
            chain.push_str(&format!("tcp dport {port} drop\n"));
        }
    }
    for (servers, traffic) in [(&needs.resolvers, DNS), (&needs.time_servers, TIME)] {
        output.extend(servers.addresses.iter().map(|it| it.accept("daddr", traffic)));
        output.extend(servers.accounts.iter().map(|uid| format!("meta skuid {uid} {traffic} accept\n")));
    }
    for port in &needs.ssh_ports {
        input += &format!("tcp dport {port} accept\n");
        // Allow the replies of ssh explicitly. The session that loads the first rules has begun before connection
        // tracking, so the kernel does not know it as established.
        output += &format!("tcp sport {port} tcp flags & ack == ack accept\n");
    }
    let HostNeeds { admin_input, admin_output, .. } = needs;
    if let Some(account) = needs.account {
        let listeners = allowed_ports.iter().filter(|allowed| allowed.direction == PortDirection::Incoming);
        return format!(
            include_str!("shared.nft"),
            account = account,
            closed = Vec::from_iter(listeners.map(|listener| format!("tcp dport {} drop", listener.port))).join("\n"),
            input = input + admin_input,
            output = output + admin_output
        );
    }
    format!(
        include_str!("chains.nft"),
        neighbours = NEIGHBOURS,
        input = input + admin_input,
        output = output + admin_output
    )
}
