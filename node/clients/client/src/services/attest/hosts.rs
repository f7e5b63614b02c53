//! The hosts that a check or its setup may reach, and those that the runner's proxy has permitted or refused while it
//! ran. That traffic goes into the log and into the check's result.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use redlatch_types::Name;
use redlatch_types::endpoint::as_typed;
use redlatch_types::limits::CHECK_HOSTS_MAX;
use redlatch_types::records::{CheckTerms, HostTraffic, Text};

/// Most bytes of the finding about refused hosts, unless a single name is longer.
const FINDING_BYTES_MAX: usize = 400;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AccessKind {
    #[default]
    Check,
    Setup,
    /// May reach any host that persons could list. Only for the setup of a landed commit.
    LearningSetup,
    /// A setup with the hosts that it has learned on the base. No organism lists them, so nobody can propose more.
    LearnedSetup,
}

/// The hosts of one command. All clones record into the same traffic.
#[derive(Clone, Debug, Default)]
pub struct HostAccess {
    /// The hosts that persons have listed.
    pub listed: Vec<Name>,
    kind: AccessKind,
    traffic: Arc<Mutex<HostTraffic>>,
    is_cut_off: Arc<AtomicBool>,
}

struct RefusedHosts {
    /// Refused because of their address.
    private: BTreeSet<Name>,
    unlisted: BTreeSet<Name>,
}

impl HostAccess {
    pub(super) fn of_check(terms: &CheckTerms) -> HostAccess {
        HostAccess { listed: terms.hosts.clone(), ..HostAccess::default() }
    }

    /// The hosts of the setup in these terms.
    pub fn of_setup(terms: &CheckTerms) -> HostAccess {
        HostAccess { listed: terms.setup_hosts.clone(), kind: AccessKind::Setup, ..HostAccess::default() }
    }

    pub(super) fn learned(terms: &CheckTerms) -> HostAccess {
        HostAccess { kind: AccessKind::LearnedSetup, ..HostAccess::of_setup(terms) }
    }

    /// For a setup whose hosts are to be learned: it lists none, and records those that it contacts.
    pub fn learning() -> HostAccess {
        HostAccess { kind: AccessKind::LearningSetup, ..HostAccess::default() }
    }

    /// Whether the command is a setup. A setup gets a proxy even if it lists no host, so that its log can name the
    /// hosts that it needs.
    pub fn is_of_setup(&self) -> bool {
        self.kind != AccessKind::Check
    }

    /// Whether the command is a setup whose hosts are being learned.
    pub fn is_learning(&self) -> bool {
        self.kind == AccessKind::LearningSetup
    }

    /// Adds what a proxy has permitted and refused.
    pub fn record(&self, traffic: &HostTraffic) {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner).add(traffic);
    }

    /// Says whether, in the last run, a permitted host has not answered or has broken a connection.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    /// The recorded traffic, cut to the size that the journal accepts in a result.
    pub(crate) fn traffic(&self) -> HostTraffic {
        let mut traffic = self.traffic.lock().unwrap_or_else(PoisonError::into_inner).clone();
        traffic.is_cut |= traffic.refused.len() > CHECK_HOSTS_MAX;
        traffic.refused = traffic.refused.into_iter().take(CHECK_HOSTS_MAX).collect();
        traffic
    }

    fn refused(&self) -> RefusedHosts {
        let (private, unlisted) =
            self.traffic().refused.into_iter().partition(|host| self.is_learning() || self.listed.contains(host));
        RefusedHosts { private, unlisted }
    }

    /// Continues a sentence about unlisted hosts, with `gap` before the command that proposes them. The command repeats
    /// the listed hosts, because a named list replaces the old one.
    fn remedy(&self, check: Option<&Name>, further: &BTreeSet<Name>, gap: &str) -> String {
        if self.kind == AccessKind::LearnedSetup {
            return "; it gets only the hosts that it uses on the base, and a new one needs a person".to_owned();
        }
        let option = if self.is_of_setup() { "--setup-host" } else { "--host" };
        let hosts = as_typed(&self.listed).into_iter().chain(as_typed(further));
        let options = String::from_iter(hosts.map(|it| format!(" {option} {it}")));
        format!("; to permit a host:{gap}redlatch propose check {}{options}", check.map_or("NAME", Name::as_str))
    }

    fn command_name(&self) -> &'static str {
        if self.is_of_setup() { "setup" } else { "check" }
    }

    /// The finding of a failed run about the hosts that are not listed. `None` if the proxy has refused no such host.
    pub(super) fn finding(&self, check: Option<&Name>) -> Option<Text> {
        let unlisted = self.refused().unlisted;
        let names = as_typed(&unlisted);
        let first = names.first()?;
        let start = format!("the {} may not reach", self.command_name());
        let whole = format!("{start} {}{}", names.join(", "), self.remedy(check, &unlisted, " "));
        let short = || format!("{start} {first}; the log names each refused host, and the remedy");
        Some(Text::lossy(&if whole.len() <= FINDING_BYTES_MAX { whole } else { short() }))
    }

    /// The lines for the end of a failed run's log, for a command that is no named check.
    pub fn failure_log_lines(&self) -> String {
        let has_failed = true;
        self.log_lines(None, has_failed)
    }

    /// The lines for the end of the log, which say which hosts were contacted and which were refused. If the run has
    /// failed, they also say how to permit the refused hosts for the check with this name.
    pub(super) fn log_lines(&self, check: Option<&Name>, has_failed: bool) -> String {
        let HostTraffic { contacted, is_cut, .. } = self.traffic();
        let RefusedHosts { private, unlisted } = self.refused();
        let command = self.command_name();
        let line = |what: &str, hosts: &BTreeSet<Name>, remedy: &str| {
            let names = as_typed(hosts).join(", ");
            let remedy = if has_failed { remedy } else { "" };
            (!hosts.is_empty()).then(|| format!("redlatch: the {command} {what} {names}{remedy}\n"))
        };
        let lines = [
            line("has contacted", &contacted, ""),
            line("may not reach", &unlisted, &self.remedy(check, &unlisted, "\n  ")),
            line(
                "may not reach the address of",
                &private,
                "; list it in the runner's `sandbox.private_addresses` (see `getent hosts NAME`)",
            ),
            is_cut.then(|| format!("redlatch: the {command} has asked for more hosts, which the proxy has refused\n")),
        ];
        lines.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::endpoint::parse_all;

    use super::*;

    #[test]
    fn cuts_the_refused_hosts_and_names_the_option_only_after_a_failure() {
        let hosts = HostAccess::of_setup(&CheckTerms::default());
        let refused = (0..=CHECK_HOSTS_MAX).map(|it| Name::new(&format!("host{it}")).expect("a name")).collect();
        hosts.record(&HostTraffic { refused, ..HostTraffic::default() });
        assert_eq!(hosts.traffic().refused.len(), CHECK_HOSTS_MAX);
        for has_failed in [false, true] {
            let lines = hosts.log_lines(None, has_failed);
            assert!(lines.contains("more hosts") && lines.contains("--setup-host") == has_failed, "{lines}");
        }
        assert!(hosts.finding(None).unwrap().as_str().contains("host0; the log names"));
    }

    #[test]
    fn learned_hosts_name_no_command_of_an_organism() {
        let hosts = HostAccess::learned(&CheckTerms::default());
        hosts.record(&HostTraffic { refused: [Name::new("new.example").unwrap()].into(), ..HostTraffic::default() });
        for text in [hosts.failure_log_lines(), hosts.finding(None).unwrap().as_str().to_owned()] {
            assert!(text.contains("new.example; it gets only the hosts") && !text.contains("propose"), "{text}");
        }
    }

    #[test]
    fn the_command_for_a_refused_host_keeps_the_listed_hosts() {
        let names = |host: &str| parse_all(&[host.to_owned()]).unwrap();
        let hosts = HostAccess::of_setup(&CheckTerms { setup_hosts: names("old.example"), ..CheckTerms::default() });
        let check = Name::new("test").unwrap();
        assert_eq!(hosts.finding(Some(&check)), None);
        hosts.record(&HostTraffic { refused: BTreeSet::from_iter(names("new.example:80")), ..HostTraffic::default() });
        let command = "redlatch propose check test --setup-host old.example --setup-host new.example:80";
        assert!(hosts.log_lines(Some(&check), true).contains(command));
        assert!(hosts.finding(Some(&check)).unwrap().as_str().ends_with(command));
    }
}
