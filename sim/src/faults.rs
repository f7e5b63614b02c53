//! Faults of nodes and of the network between them. They are generated from the seed, written into the trace and
//! carried out by the world.
//!
//! The first field of most faults is the number of a node. A generated fault can be impossible, such as the pause of a
//! node that is down. The world then does nothing. Faults may cut off a majority of the nodes, because liveness is
//! checked only after all faults have ended.

use std::fmt;
use std::ops::RangeInclusive;

use crate::organism::node_name;
use crate::seed::Rng;

/// A fault of a node, or the end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Kills a node with SIGKILL. The operating system keeps running, so written pages survive.
    Kill(u64),
    /// Cuts the power of a node.
    PowerLoss {
        /// The node.
        node: u64,
        /// How many of its oldest unsynced writes survive.
        keep: usize,
    },
    /// Cuts the power of all nodes at once. This many unsynced writes survive on each.
    PowerLossEverywhere(usize),
    /// Starts every node that is down.
    StartAll,
    /// Cuts a node off from its peers. Clients still reach it.
    Isolate(u64),
    /// Drops messages from the first node to the second node.
    OneWay(u64, u64),
    /// Calls from the first node to the second node get no answer and no error until the caller notices.
    HalfOpen(u64, u64),
    /// Limits a node's link to 5 Mbit/s, with a round trip of 150 ms.
    Narrow(u64),
    /// Repairs all links between nodes.
    Heal,
    /// Pauses the process.
    Pause(u64),
    /// Resumes all paused processes.
    ResumeAll,
    /// Slows a node's disk.
    SlowDisk {
        /// The node.
        node: u64,
        /// The longest time of an fsync.
        ms: u64,
    },
    /// Makes a node's next fsync fail with EIO.
    FailedSync(u64),
    /// Leaves room for this many bytes on a node's disk.
    FullDisk(u64, u64),
    /// Frees the disks of all nodes.
    FreeDisks,
    /// Sets a node's clock.
    Clock {
        /// The node.
        node: u64,
        /// How far the clock is ahead.
        ahead_ms: i64,
        /// Its speed, in percent of the true speed.
        percent: u32,
    },
    /// Slows the network: messages take up to this many milliseconds.
    SlowNetwork(u64),
    /// Delivers an earlier message between nodes again, to this node. The number counts back from the latest
    /// message.
    Replay(u64, usize),
    /// Loses this percentage of the messages: a new connection is refused, and a message on an open
    /// connection is late.
    Loss(u32),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Kill(node) => write!(f, "kill n{node}"),
            Fault::PowerLoss { node, keep } => write!(f, "power loss n{node} keeping {keep}"),
            Fault::PowerLossEverywhere(keep) => write!(f, "power loss everywhere keeping {keep}"),
            Fault::StartAll => f.write_str("start all"),
            Fault::Isolate(node) => write!(f, "isolate n{node}"),
            Fault::OneWay(from, to) => write!(f, "one way n{from} to n{to}"),
            Fault::HalfOpen(from, to) => write!(f, "calls of n{from} to n{to} get no answer"),
            Fault::Narrow(node) => write!(f, "narrow link of n{node}"),
            Fault::Heal => f.write_str("heal"),
            Fault::Pause(node) => write!(f, "pause n{node}"),
            Fault::ResumeAll => f.write_str("resume all"),
            Fault::SlowDisk { node, ms } => write!(f, "disk of n{node} takes {ms} ms"),
            Fault::FailedSync(node) => write!(f, "next fsync of n{node} fails"),
            Fault::FullDisk(node, left) => write!(f, "room for {left} bytes on n{node}"),
            Fault::FreeDisks => f.write_str("free disks"),
            Fault::Clock { node, ahead_ms: ahead, percent } => {
                write!(f, "clock of n{node} is ahead by {ahead} ms and runs at {percent} %")
            }
            Fault::SlowNetwork(ms) => write!(f, "messages take {ms} ms"),
            Fault::Replay(node, ago) => write!(f, "message for n{node} sent {ago} ago comes again"),
            Fault::Loss(percent) => write!(f, "loss of {percent} % of the messages"),
        }
    }
}

/// Numbers of the nodes.
pub(crate) type Nodes = RangeInclusive<u64>;

impl Fault {
    /// Parses the words of a script line for a world with these nodes. `None` if they name no fault of a
    /// node.
    pub fn parse(words: &[&str], nodes: &Nodes) -> Option<Fault> {
        let node = |name| node_number(name, nodes);
        Some(match *words {
            ["kill", who] => Fault::Kill(node(who)?),
            ["power", "loss", "everywhere", "keeping", keep] => Fault::PowerLossEverywhere(keep.parse().ok()?),
            ["power", "loss", who, "keeping", keep] => Fault::PowerLoss { node: node(who)?, keep: keep.parse().ok()? },
            ["start", "all"] => Fault::StartAll,
            ["isolate", who] => Fault::Isolate(node(who)?),
            ["one", "way", from, "to", to] => Fault::OneWay(node(from)?, node(to)?),
            ["calls", "of", from, "to", to, "get", "no", "answer"] => Fault::HalfOpen(node(from)?, node(to)?),
            ["narrow", "link", "of", who] => Fault::Narrow(node(who)?),
            ["heal"] => Fault::Heal,
            ["pause", who] => Fault::Pause(node(who)?),
            ["resume", "all"] => Fault::ResumeAll,
            ["disk", "of", who, "takes", ms, "ms"] => Fault::SlowDisk { node: node(who)?, ms: ms.parse().ok()? },
            ["next", "fsync", "of", who, "fails"] => Fault::FailedSync(node(who)?),
            ["room", "for", left, "bytes", "on", who] => Fault::FullDisk(node(who)?, left.parse().ok()?),
            ["free", "disks"] => Fault::FreeDisks,
            ["clock", ..] => {
                let (who, ahead_ms, percent) = clock_in(words)?;
                Fault::Clock { node: node(&who)?, ahead_ms, percent }
            }
            ["messages", "take", ms, "ms"] => Fault::SlowNetwork(ms.parse().ok()?),
            ["message", "for", who, "sent", ago, "ago", "comes", "again"] => {
                Fault::Replay(node(who)?, ago.parse().ok()?)
            }
            ["loss", "of", percent, "%", "of", "the", "messages"] => Fault::Loss(percent.parse().ok()?),
            _ => return None,
        })
    }
}

/// Parses a clock fault: the clock's owner, the milliseconds that it is ahead, and its speed in percent.
pub(crate) fn clock_in(words: &[&str]) -> Option<(String, i64, u32)> {
    let line = words.join(" ");
    let (who, rest) = line.strip_prefix("clock of ")?.split_once(" is ahead by ")?;
    let (ahead, speed) = rest.strip_suffix(" %")?.split_once(" ms and runs at ")?;
    Some((who.to_owned(), ahead.parse().ok()?, speed.parse().ok()?))
}

/// The number of the node with this name.
pub(crate) fn node_number(name: &str, nodes: &Nodes) -> Option<u64> {
    nodes.clone().find(|node| node_name(*node) == name)
}

/// Generates the details of one kind of fault.
type Make = fn(&mut Rng, Nodes) -> Fault;

/// Weights of the random mix. Repairs outweigh faults, so that faults do not pile up and a run spends
/// time in every state between healthy and broken.
const WEIGHTS: [(u64, Make); 18] = [
    (8, |rng, nodes| Fault::Kill(rng.within(nodes))),
    (6, |rng, nodes| Fault::PowerLoss { node: rng.within(nodes), keep: surviving_writes(rng) }),
    (4, |rng, _| Fault::PowerLossEverywhere(surviving_writes(rng))),
    (22, |_, _| Fault::StartAll),
    (8, |rng, nodes| Fault::Isolate(rng.within(nodes))),
    (6, |rng, nodes| {
        let (from, to) = two_nodes(rng, &nodes);
        Fault::OneWay(from, to)
    }),
    (5, |rng, nodes| {
        let (from, to) = two_nodes(rng, &nodes);
        Fault::HalfOpen(from, to)
    }),
    (16, |_, _| Fault::Heal),
    (4, |rng, nodes| Fault::Pause(rng.within(nodes))),
    (8, |_, _| Fault::ResumeAll),
    (6, |rng, nodes| Fault::SlowDisk { node: rng.within(nodes), ms: rng.between(1, 120) }),
    (3, |rng, nodes| Fault::FailedSync(rng.within(nodes))),
    (3, |rng, nodes| Fault::FullDisk(rng.within(nodes), rng.below(20_000))),
    (8, |_, _| Fault::FreeDisks),
    (4, clock_fault),
    (5, |rng, _| Fault::SlowNetwork(rng.between(2, 60))),
    (6, |rng, _| Fault::Loss(loss_percent(rng))),
    (10, |rng, nodes| Fault::Replay(rng.within(nodes), message_age(rng))),
];

/// Generates the next fault in a world with these nodes.
pub fn generate(rng: &mut Rng, nodes: Nodes) -> Fault {
    let total = WEIGHTS.iter().map(|(weight, _)| weight).sum();
    let mut roll = rng.below(total);
    for (weight, make) in WEIGHTS {
        if roll < weight {
            return make(rng, nodes);
        }
        roll -= weight;
    }
    Fault::Heal
}

fn surviving_writes(rng: &mut Rng) -> usize {
    usize::try_from(rng.below(6)).unwrap_or_default()
}

/// Two different nodes.
fn two_nodes(rng: &mut Rng, nodes: &Nodes) -> (u64, u64) {
    let count = *nodes.end();
    let one = rng.within(nodes.clone());
    // Go 1 to `count - 1` nodes further, and wrap around. Nodes are numbered from 1.
    (one, (one + rng.between(1, count) - 1) % count + 1)
}

fn message_age(rng: &mut Rng) -> usize {
    usize::try_from(rng.below(64)).unwrap_or_default()
}

/// The loss in percent: often none, at most 30.
fn loss_percent(rng: &mut Rng) -> u32 {
    let percent = [0, 0, 1, 5, 30];
    rng.one_of(&percent).unwrap_or_default()
}

/// A clock that is right, or one that is ahead or behind: mostly by seconds, sometimes by up to an hour. A
/// wrong clock runs at half to twice the true speed.
fn clock_fault(rng: &mut Rng, nodes: Nodes) -> Fault {
    let node = rng.within(nodes);
    let ahead_max_ms = if rng.percent(30) { 3_600_000 } else { 4_000 };
    let ahead = i64::try_from(rng.below(ahead_max_ms)).unwrap_or_default();
    let percent = [50, 80, 100, 100, 120, 200];
    let percent = rng.one_of(&percent).unwrap_or(100);
    match rng.below(3) {
        0 => Fault::Clock { node, ahead_ms: ahead, percent },
        1 => Fault::Clock { node, ahead_ms: -ahead, percent },
        _ => Fault::Clock { node, ahead_ms: 0, percent: 100 },
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::seed::Seed;

    #[test]
    fn draws_every_fault_for_existing_nodes() {
        let mut rng = Seed(5).rng("faults");
        let mut kinds = BTreeSet::new();
        for _ in 0..2_000 {
            let fault = generate(&mut rng, 1..=5);
            if let Fault::OneWay(from, to) | Fault::HalfOpen(from, to) = fault {
                assert!(from != to && (1..=5).contains(&to), "{fault}");
            }
            let words = fault.to_string();
            kinds.insert(words.split_whitespace().next().unwrap_or_default().to_owned());
        }
        let all = [
            "calls", "clock", "disk", "free", "heal", "isolate", "kill", "loss", "message", "messages", "next", "one",
            "pause", "power", "resume", "room", "start",
        ];
        assert_eq!(kinds.into_iter().collect::<Vec<_>>(), all);
    }
}
