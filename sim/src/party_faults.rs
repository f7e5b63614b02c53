//! Faults of verifiers, sentinel, actuator and gate. They are generated from the seed, written into the trace and
//! carried out by [`crate::parties`].
//!
//! [`crate::faults`] has the faults of nodes. The random mix in this file never restores an old disk image,
//! because a party that detects such an image stays down. Separate scenarios cover that fault.

use std::fmt;

use crate::faults::{Nodes, clock_in, node_number};
use crate::organism::{ACTUATOR, GATE, SENTINEL, VERIFIERS};
use crate::seed::Rng;
use crate::trace::Who;

/// The name of a party.
pub type Party = &'static str;

/// A fault of a party, or the end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartyFault {
    /// SIGKILL and power loss at once.
    Kill(Party),
    /// Starts every party that is down.
    StartAll,
    /// Pauses the process.
    Pause(Party),
    /// Resumes all paused processes.
    ResumeAll,
    /// Cuts the link between the party and this node.
    CutFromNode(Party, u64),
    /// Cuts the links between the party and all nodes.
    CutFromAllNodes(Party),
    /// Cuts the link between two parties.
    CutFromParty(Party, Party),
    /// Drops messages from this node to the party. The other direction works.
    OneWay(Party, u64),
    /// Calls from the first process to the second process get no answer and no error until the caller notices.
    HalfOpen(Who, Who),
    /// Repairs all links of parties.
    Heal,
    /// Sets a party's clock.
    Clock {
        /// The party.
        who: Party,
        /// How far the clock is ahead.
        ahead_ms: i64,
        /// Its speed, in percent of the true speed.
        percent: u32,
    },
    /// Makes the party's next fsync fail with EIO.
    FailedSync(Party),
    /// Fills the party's disk.
    FullDisk(Party),
    /// Frees the disks of all parties.
    FreeDisks,
    /// Slows a party's disk.
    SlowDisk {
        /// The party.
        who: Party,
        /// The longest delay before and after each access.
        ms: u64,
    },
}

impl fmt::Display for PartyFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PartyFault::Kill(who) => write!(f, "kill {who}"),
            PartyFault::StartAll => f.write_str("start all parties"),
            PartyFault::Pause(who) => write!(f, "pause {who}"),
            PartyFault::ResumeAll => f.write_str("resume all parties"),
            PartyFault::CutFromNode(who, node) => write!(f, "cut {who} from n{node}"),
            PartyFault::CutFromAllNodes(who) => write!(f, "cut {who} from all nodes"),
            PartyFault::CutFromParty(one, other) => write!(f, "part {one} and {other}"),
            PartyFault::OneWay(who, node) => write!(f, "one way {who} to n{node}"),
            PartyFault::HalfOpen(from, to) => write!(f, "calls of {from} to {to} get no answer"),
            PartyFault::Heal => f.write_str("heal the parties' links"),
            PartyFault::Clock { who, ahead_ms: ahead, percent } => {
                write!(f, "clock of {who} is ahead by {ahead} ms and runs at {percent} %")
            }
            PartyFault::FailedSync(who) => write!(f, "next fsync of {who} fails"),
            PartyFault::FullDisk(who) => write!(f, "full disk of {who}"),
            PartyFault::FreeDisks => f.write_str("free the parties' disks"),
            PartyFault::SlowDisk { who, ms } => write!(f, "disk of {who} takes {ms} ms"),
        }
    }
}

impl PartyFault {
    /// Parses the words of a script line for a world with these nodes. `None` if they name no fault of a
    /// party.
    pub fn parse(words: &[&str], nodes: &Nodes) -> Option<PartyFault> {
        let node = |name| node_number(name, nodes);
        let peer = |name| party_with_name(name).map(Who::Party).or(node(name).map(Who::Node));
        Some(match *words {
            ["kill", who] => PartyFault::Kill(party_with_name(who)?),
            ["start", "all", "parties"] => PartyFault::StartAll,
            ["pause", who] => PartyFault::Pause(party_with_name(who)?),
            ["resume", "all", "parties"] => PartyFault::ResumeAll,
            ["cut", who, "from", "all", "nodes"] => PartyFault::CutFromAllNodes(party_with_name(who)?),
            ["cut", who, "from", other] => PartyFault::CutFromNode(party_with_name(who)?, node(other)?),
            ["part", one, "and", other] => PartyFault::CutFromParty(party_with_name(one)?, party_with_name(other)?),
            ["one", "way", who, "to", other] => PartyFault::OneWay(party_with_name(who)?, node(other)?),
            ["calls", "of", from, "to", to, "get", "no", "answer"] => PartyFault::HalfOpen(peer(from)?, peer(to)?),
            ["heal", "the", "parties'", "links"] => PartyFault::Heal,
            ["clock", ..] => {
                let (who, ahead_ms, percent) = clock_in(words)?;
                PartyFault::Clock { who: party_with_name(&who)?, ahead_ms, percent }
            }
            ["next", "fsync", "of", who, "fails"] => PartyFault::FailedSync(party_with_name(who)?),
            ["full", "disk", "of", who] => PartyFault::FullDisk(party_with_name(who)?),
            ["free", "the", "parties'", "disks"] => PartyFault::FreeDisks,
            ["disk", "of", who, "takes", ms, "ms"] => {
                PartyFault::SlowDisk { who: party_with_name(who)?, ms: ms.parse().ok()? }
            }
            _ => return None,
        })
    }
}

fn party_with_name(name: &str) -> Option<Party> {
    all_parties().into_iter().find(|it| *it == name)
}

/// All parties of an organism.
pub fn all_parties() -> [Party; 7] {
    let [va, vb, vc, vd] = VERIFIERS.map(|(name, _)| name);
    [va, vb, vc, vd, SENTINEL, ACTUATOR, GATE]
}

/// Generates the details of one kind of fault.
type Make = fn(&mut Rng, Nodes) -> PartyFault;

/// Weights of the random mix. Repairs outweigh faults, so that ballots and stops are interrupted and then
/// continued.
const WEIGHTS: [(u64, Make); 15] = [
    (14, |rng, _| PartyFault::Kill(party(rng))),
    (20, |_, _| PartyFault::StartAll),
    (6, |rng, _| PartyFault::Pause(party(rng))),
    (10, |_, _| PartyFault::ResumeAll),
    (6, |rng, nodes| PartyFault::CutFromNode(party(rng), rng.within(nodes))),
    (4, |rng, _| PartyFault::CutFromAllNodes(party(rng))),
    (5, |rng, _| cut_between_parties(rng)),
    (4, |rng, nodes| PartyFault::OneWay(party(rng), rng.within(nodes))),
    (14, |_, _| PartyFault::Heal),
    (6, |rng, _| clock_fault(rng)),
    (3, |rng, _| PartyFault::FailedSync(party(rng))),
    (3, |rng, _| PartyFault::FullDisk(party(rng))),
    (8, |_, _| PartyFault::FreeDisks),
    (6, |rng, _| PartyFault::SlowDisk { who: party(rng), ms: rng.between(1, 400) }),
    (6, half_open_fault),
];

/// Generates the next fault in a world with these nodes.
pub fn generate(rng: &mut Rng, nodes: Nodes) -> PartyFault {
    let total = WEIGHTS.iter().map(|(weight, _)| weight).sum();
    let mut roll = rng.below(total);
    for (weight, make) in WEIGHTS {
        if roll < weight {
            return make(rng, nodes);
        }
        roll -= weight;
    }
    PartyFault::Heal
}

fn party(rng: &mut Rng) -> Party {
    rng.one_of(&all_parties()).unwrap_or(SENTINEL)
}

fn cut_between_parties(rng: &mut Rng) -> PartyFault {
    let (one, other) = two_parties(rng);
    PartyFault::CutFromParty(one, other)
}

/// Two different parties.
fn two_parties(rng: &mut Rng) -> (Party, Party) {
    let one = party(rng);
    let others: Vec<Party> = all_parties().into_iter().filter(|it| *it != one).collect();
    (one, rng.one_of(&others).unwrap_or(one))
}

/// A half-open connection between a party and a node, in either direction, or between two parties.
fn half_open_fault(rng: &mut Rng, nodes: Nodes) -> PartyFault {
    let (one, other) = two_parties(rng);
    let (party, node) = (Who::Party(one), Who::Node(rng.within(nodes)));
    match rng.below(3) {
        0 => PartyFault::HalfOpen(party, node),
        1 => PartyFault::HalfOpen(node, party),
        _ => PartyFault::HalfOpen(party, Who::Party(other)),
    }
}

/// A clock that is right, or one that is wrong by up to an hour and runs at half to twice the true speed.
fn clock_fault(rng: &mut Rng) -> PartyFault {
    let who = party(rng);
    let ahead = i64::try_from(rng.below(7_200_000)).unwrap_or_default() - 3_600_000;
    let percent = [50, 80, 100, 120, 200];
    match rng.below(3) {
        0 => PartyFault::Clock { who, ahead_ms: 0, percent: 100 },
        _ => PartyFault::Clock { who, ahead_ms: ahead, percent: rng.one_of(&percent).unwrap_or(100) },
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::seed::Seed;

    #[test]
    fn draws_every_fault_for_every_party() {
        let mut rng = Seed(5).rng("party faults");
        let (mut kinds, mut killed) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..3_000 {
            let fault = generate(&mut rng, 1..=3);
            match fault {
                PartyFault::CutFromParty(one, other) => assert_ne!(one, other),
                PartyFault::HalfOpen(from, to) => assert_ne!(from, to),
                PartyFault::CutFromNode(_, node) | PartyFault::OneWay(_, node) => {
                    assert!((1..=3).contains(&node), "{fault}");
                }
                PartyFault::Kill(who) => {
                    killed.insert(who);
                }
                _ => {}
            }
            let words = fault.to_string();
            kinds.insert(words.split(' ').filter(|it| !all_parties().contains(it)).take(3).collect::<String>());
        }
        assert!(kinds.len() >= WEIGHTS.len(), "{kinds:?}");
        assert_eq!(killed, all_parties().into_iter().collect());
    }
}
