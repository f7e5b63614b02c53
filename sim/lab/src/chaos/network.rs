//! The simulated network of a chaos run: one network namespace for each host, and two switches (Linux bridges) with a
//! slow line between them. Each host starts on the switch `near`. To delay a host, the run moves it to the switch
//! `far`.
//!
//! ```text
//!   hosts ── near ══ 75 ms each way ══ far ── delayed hosts
//!             └── observer, officer and persons
//! ```
//!
//! Cuts and packet losses are nftables rules for the packets that the switches forward. They do not affect the
//! observer, because it uses the address of the switch `near` itself, so its packets need no forwarding by that switch.

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use redlatch_admin::dev::Child;
use redlatch_client::Failure;
use tokio::process::Command;

use super::system::{self, run};

pub(super) const SENTINEL: &str = "sentinel";
pub(super) const ACTUATOR: &str = "actuator";
pub(super) const GATE: &str = "gate";
pub(super) const RUNNER: &str = "runner";
pub(super) const REVIEWER: &str = "reviewer";
pub(super) const EFFECTOR: &str = "effector";
/// The host of all agents.
pub(super) const AGENTS: &str = "agents";

const ONE_WAY_MS: u32 = 75;
const LOSS_PERCENT: u32 = 5;
/// The arguments of `tc` that limit the bandwidth of a link.
const THROTTLE: &str = "root tbf rate 5mbit burst 16kb latency 100ms";
/// The nftables chain that holds the rules for cuts and losses.
const RULES: &str = "bridge chaos links";

/// The address of a host.
pub(super) fn address(host: &str) -> IpAddr {
    let number = |prefix| host.strip_prefix(prefix)?.parse::<u8>().ok();
    let last_octet = match (host, number('n'), number('v')) {
        (_, Some(node), _) => 10 + node,
        (_, _, Some(verifier)) => 20 + verifier,
        (SENTINEL, ..) => 31,
        (ACTUATOR, ..) => 32,
        (GATE, ..) => 40,
        (RUNNER, ..) => 41,
        (REVIEWER, ..) => 42,
        (EFFECTOR, ..) => 43,
        _ => 50,
    };
    Ipv4Addr::new(10, 77, 0, last_octet).into()
}

/// Returns the prefix that makes a command run in the network namespace of this host.
pub(super) fn on(host: &str) -> String {
    format!("nsenter --net=/run/netns/{host}")
}

/// The switch to which a host is connected.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Switch {
    Near,
    /// Behind the slow line.
    Far,
}

/// The created network. Each field says whether this machine supports one kind of network fault, or why it does not.
pub(super) struct HostNetwork {
    /// Whether packets can be dropped.
    pub(super) can_drop_packets: Result<(), Failure>,
    /// Whether the bandwidth of a link can be limited.
    pub(super) can_throttle: Result<(), Failure>,
    /// Whether the slow line exists. If the kernel cannot delay packets, this has the process that delays them.
    pub(super) slow_line: Result<Option<Child>, Failure>,
}

impl HostNetwork {
    /// Connects the hosts. Logs go below `folder`.
    pub(super) async fn create(hosts: &[&str], folder: &Path) -> Result<HostNetwork, Failure> {
        let first_command = run("ip link set lo up").await;
        first_command.map_err(|it| it.hint("install iproute2"))?;
        run("ip link add name near up type bridge").await?;
        run("ip link add name far up type bridge").await?;
        run("ip address add 10.77.0.1/24 dev near").await?;
        for host in hosts {
            let on = on(host);
            let address = address(host);
            let lines = [
                format!("ip netns add {host}"),
                format!("ip link add name to-{host} up master near type veth peer name eth0 netns {host}"),
                format!("{on} ip address add {address}/24 dev eth0"),
                format!("{on} ip link set eth0 up"),
                format!("{on} ip link set lo up"),
            ];
            for line in lines {
                run(&line).await?;
            }
        }
        let chain = "{ type filter hook forward priority 0 ; }";
        let rules = format!("nft add table bridge chaos ; add chain {RULES} {chain}");
        let network = HostNetwork {
            can_drop_packets: run(&rules).await.map(drop),
            can_throttle: throttle(AGENTS).await,
            slow_line: slow_line(folder).await,
        };
        // `throttle` above only tested whether this machine can limit a link. Undo it.
        if network.can_throttle.is_ok() {
            unthrottle(AGENTS).await?;
        }
        Ok(network)
    }

    /// Puts a host behind the slow line, or brings it back. Does nothing without that line.
    pub(super) async fn connect(&self, host: &str, switch: Switch) -> Result<(), Failure> {
        if self.slow_line.is_ok() {
            let switch = if switch == Switch::Far { "far" } else { "near" };
            run(&format!("ip link set to-{host} master {switch}")).await?;
        }
        Ok(())
    }
}

/// Joins the switches by a line that delays packets. Uses the kernel's netem if possible, and then returns `None`.
/// Otherwise starts the program wirefilter, and returns its process.
async fn slow_line(folder: &Path) -> Result<Option<Child>, Failure> {
    run("ip link add name near-end type veth peer name far-end").await?;
    let netem = |end| format!("tc qdisc add dev {end} root netem delay {ONE_WAY_MS}ms");
    let mut delaying_process = None;
    if run(&netem("near-end")).await.is_ok() {
        run(&netem("far-end")).await?;
    } else {
        run("ip link delete near-end").await?;
        delaying_process = Some(wirefilter(folder).await?);
    }
    run("ip link set near-end up master near").await?;
    run("ip link set far-end up master far").await?;
    Ok(delaying_process)
}

async fn wirefilter(folder: &Path) -> Result<Child, Failure> {
    for program in ["dpipe", "vde_plug", "wirefilter"] {
        let found = system::succeed(Command::new("sh").args(["-c", "command -v $0", program])).await;
        found.map_err(|_| system::failed(format!("the kernel has no netem, and {program} is not installed")))?;
    }
    run("ip tuntap add near-end mode tap").await?;
    run("ip tuntap add far-end mode tap").await?;
    let line = format!("dpipe vde_plug tap://near-end = wirefilter -d {ONE_WAY_MS} = vde_plug tap://far-end");
    Child::start("wirefilter", system::command(&line), folder)
}

/// Drops the packets from one host to another. `None` means every host.
pub(super) async fn drop_packets(from: Option<&str>, to: Option<&str>) -> Result<(), Failure> {
    let end = |direction, host: Option<&str>| host.map(|host| format!("ip {direction} {}", address(host)));
    let ends: Vec<String> = [end("saddr", from), end("daddr", to)].into_iter().flatten().collect();
    add_rule(&ends.join(" ")).await
}

/// Drops some of a host's packets in both directions.
pub(super) async fn lose_packets(host: &str) -> Result<(), Failure> {
    for direction in ["saddr", "daddr"] {
        let address = address(host);
        add_rule(&format!("ip {direction} {address} numgen random mod 100 < {LOSS_PERCENT}")).await?;
    }
    Ok(())
}

async fn add_rule(packets: &str) -> Result<(), Failure> {
    run(&format!("nft add rule {RULES} {packets} drop")).await.map(drop)
}

/// Ends all cuts and losses.
pub(super) async fn pass_packets() -> Result<(), Failure> {
    run(&format!("nft flush chain {RULES}")).await.map(drop)
}

/// Limits a host to 5 Mbit/s in each direction.
pub(super) async fn throttle(host: &str) -> Result<(), Failure> {
    run(&format!("tc qdisc add dev to-{host} {THROTTLE}")).await?;
    run(&format!("{} tc qdisc add dev eth0 {THROTTLE}", on(host))).await.map(drop)
}

/// Removes the limit that `throttle` has set.
pub(super) async fn unthrottle(host: &str) -> Result<(), Failure> {
    run(&format!("tc qdisc delete dev to-{host} root")).await?;
    run(&format!("{} tc qdisc delete dev eth0 root", on(host))).await.map(drop)
}
