//! The hosts that a check or its setup may reach, and its *traffic*: the hosts that the runner's proxy has permitted or
//! refused while it ran. The traffic goes into the log and into the check's result.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use redlatch_types::Name;
use redlatch_types::endpoint::as_typed;
use redlatch_types::limits::CHECK_HOSTS_MAX;
use redlatch_types::records::TrafficV1;

/// The hosts of one command. All clones record into the same traffic.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    /// The hosts that persons have listed.
    pub listed: Vec<Name>,
    traffic: Arc<Mutex<TrafficV1>>,
}

impl Hosts {
    pub(super) fn new(listed: &[Name]) -> Hosts {
        Hosts { listed: listed.to_vec(), traffic: Arc::default() }
    }

    /// Adds what a proxy has permitted and refused.
    pub fn record(&self, traffic: &TrafficV1) {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner).add(traffic);
    }

    /// The recorded traffic, cut to the size that the journal accepts in a result.
    pub(crate) fn traffic(&self) -> TrafficV1 {
        let mut traffic = self.traffic.lock().unwrap_or_else(PoisonError::into_inner).clone();
        traffic.is_cut |= traffic.refused.len() > CHECK_HOSTS_MAX;
        traffic.refused = traffic.refused.into_iter().take(CHECK_HOSTS_MAX).collect();
        traffic
    }

    /// The lines for the end of the log, which say which hosts were contacted and which were refused.
    ///
    /// `part` is "setup" or "check", and `option` is the command-line option that permits a host for that part. If the
    /// run has failed, the lines also say how to permit the refused hosts.
    pub(super) fn log_lines(&self, part: &str, option: &str, has_failed: bool) -> String {
        let TrafficV1 { contacted, refused, is_cut } = self.traffic();
        // The proxy refuses even a listed host if its address is private and the runner does not allow that address.
        let (listed, unlisted): (BTreeSet<_>, BTreeSet<_>) =
            refused.into_iter().partition(|it| self.listed.contains(it));
        let line = |what: &str, hosts: &BTreeSet<Name>, remedy: &str| {
            let names = as_typed(hosts).join(", ");
            let remedy = if has_failed { remedy } else { "" };
            (!hosts.is_empty()).then(|| format!("redlatch: the {part} {what} {names}{remedy}\n"))
        };
        let lines = [
            line("has contacted", &contacted, ""),
            line("may not reach", &unlisted, &format!("; to permit a host, propose the check with {option} HOST")),
            line(
                "may not reach the address of",
                &listed,
                "; list it in the runner's `sandbox.private_addresses` (see `getent hosts NAME`)",
            ),
            is_cut.then(|| format!("redlatch: the {part} has asked for more hosts, which the proxy has refused\n")),
        ];
        lines.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cuts_the_refused_hosts_and_names_the_option_only_after_a_failure() {
        let hosts = Hosts::default();
        let refused = (0..=CHECK_HOSTS_MAX).map(|it| Name::new(&format!("host{it}")).expect("a name")).collect();
        hosts.record(&TrafficV1 { refused, ..TrafficV1::default() });
        assert_eq!(hosts.traffic().refused.len(), CHECK_HOSTS_MAX);
        for has_failed in [false, true] {
            let lines = hosts.log_lines("setup", "--setup-host", has_failed);
            assert!(lines.contains("more hosts") && lines.contains("--setup-host") == has_failed, "{lines}");
        }
    }
}
