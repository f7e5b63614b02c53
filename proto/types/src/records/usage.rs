//! The tokens, hosts and budget that the coding agents and model clients of a mission have used. A proxy measures their
//! requests.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use crate::bytes::Digest;
use crate::ids::Name;
use crate::limits::USAGE_HOSTS_MAX;

/// The hosts that programs have tried to reach through a proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct HostTraffic {
    /// The hosts that the proxy has permitted.
    #[n(0)]
    pub contacted: BTreeSet<Name>,
    /// The hosts that it has refused. The program chooses these names.
    #[n(1)]
    pub refused: BTreeSet<Name>,
    /// Whether a host is left out, because its list was full or its name was invalid.
    #[n(2)]
    pub is_cut: bool,
}

/// Tokens and hosts of one program, or of a whole mission.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ModelUsage {
    /// Tokens that models have read, cached ones included.
    #[n(0)]
    pub input_tokens: u64,
    /// Tokens that models have written, reasoning included.
    #[n(1)]
    pub output_tokens: u64,
    /// The hosts.
    #[n(2)]
    pub traffic: HostTraffic,
}

/// The totals of one program so far. A later report replaces the earlier one, so a report that is sent twice is not
/// charged twice.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ProgramUsage {
    /// A random id of this start of the program.
    #[n(0)]
    pub program: Digest,
    /// What counts against the budget: the reservation while the program runs, and the measured cost at its end.
    #[n(1)]
    pub cost: u64,
    /// Its tokens and hosts.
    #[n(2)]
    pub usage: ModelUsage,
}

impl HostTraffic {
    /// Whether no program has asked for a host.
    pub fn is_empty(&self) -> bool {
        *self == HostTraffic::default()
    }

    /// Whether both lists are within their limit.
    pub fn is_bounded(&self) -> bool {
        self.contacted.len().max(self.refused.len()) <= USAGE_HOSTS_MAX
    }

    /// Adds the hosts of `other`, as far as the lists have room. Sets `is_cut` if a host is left out.
    pub fn add(&mut self, other: &HostTraffic) {
        for (hosts, other_hosts) in [(&mut self.contacted, &other.contacted), (&mut self.refused, &other.refused)] {
            let room = USAGE_HOSTS_MAX.saturating_sub(hosts.len());
            let new_hosts = Vec::from_iter(other_hosts.difference(hosts).cloned());
            self.is_cut |= other.is_cut || new_hosts.len() > room;
            hosts.extend(new_hosts.into_iter().take(room));
        }
    }
}

impl ModelUsage {
    /// Whether nothing was measured. This is always true below feature level 10.
    pub fn is_empty(&self) -> bool {
        *self == ModelUsage::default()
    }

    /// Updates this sum when one program reports new totals: subtracts its `earlier` tokens, and adds its `later`
    /// tokens and hosts.
    pub fn replace(&mut self, earlier: &ModelUsage, later: &ModelUsage) {
        self.input_tokens = self.input_tokens.saturating_sub(earlier.input_tokens).saturating_add(later.input_tokens);
        self.output_tokens =
            self.output_tokens.saturating_sub(earlier.output_tokens).saturating_add(later.output_tokens);
        self.traffic.add(&later.traffic);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_list_keeps_its_hosts_and_says_that_it_is_cut() {
        let mut all = HostTraffic::default();
        for number in (0..=USAGE_HOSTS_MAX).rev() {
            assert!(!all.is_cut);
            let refused = [Name::new(&format!("host{number}")).unwrap()].into();
            all.add(&HostTraffic { refused, ..HostTraffic::default() });
            all.add(&all.clone());
        }
        assert!(all.is_cut && all.is_bounded() && !all.refused.contains(&Name::new("host0").unwrap()));
    }
}
