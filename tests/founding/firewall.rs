//! Sentinel and actuator run behind the firewalls of `deploy/nftables`, and find their peers only by DNS.

use redlatch_tests::hosts::PEOPLE as PEOPLES_ADDRESS;

use super::*;

/// The resolver and the time server.
pub(super) const HOSTS: [&str; 2] = ["dns", "ntp"];
/// The hosts of each address list in the samples. The other lists name the people's machines.
const LISTS: [(&str, &str); 8] = [
    ("sentinel", "sentinel"),
    ("actuator", "actuator"),
    ("nodes", "n1 n2 n3 n4"),
    ("verifiers", "v1 v2 v3 v4 v5"),
    ("runners", "r1 r2 build coder critic"),
    ("effectors", "build"),
    ("resolvers", "dns"),
    ("time_servers", "ntp"),
];
/// Most users do not have `nft` and `dnsmasq` in their path.
const WITH_SBIN: &str = "env PATH=\"$PATH:/usr/sbin\"";

impl Story {
    /// Loads both samples, and restarts both processes. The rules stay loaded until the test ends.
    pub(super) fn load_firewalls(&mut self) {
        self.start_resolver();
        let dns = self.network.address("dns");
        for name in ["actuator", "sentinel"] {
            self.running.remove(name);
            let host = &self.machines[name];
            std::fs::write(host.home().join("rules.nft"), self.adapted_sample(name)).expect("writable");
            host.done(&format!("echo 127.0.0.1 localhost > /etc/hosts && echo nameserver {dns} > /etc/resolv.conf"));
            let resolves = || (host.run("getent hosts n1.example.com").code == Some(0)).then_some(());
            eventually("the resolver answers", STEP_TIMEOUT, resolves);
            host.done(&format!("{WITH_SBIN} nft -f rules.nft"));
            self.start_host(name, name);
        }
        eventually("the restarted sentinel answers", STEP_TIMEOUT, || {
            self.ask("red show")["outbox"]["open"].is_array().then_some(())
        });
    }

    pub(super) fn assert_firewalls_allow_only_the_named_servers(&self) {
        let [dns, ntp] = HOSTS.map(|it| self.network.address(it));
        for name in ["actuator", "sentinel"] {
            // The kernel tells the sender of a datagram that the firewall has dropped it.
            let sends = |to: &str, port| {
                let line = format!("bash -c 'echo > /dev/udp/{to}/{port}'");
                self.machines[name].run(&line).code == Some(0)
            };
            assert!(sends(&dns, 53) && sends(&ntp, 123), "{name} is cut off");
            assert!(!sends(&ntp, 53) && !sends(&dns, 123), "{name} reaches an unnamed server");
        }
    }

    /// The resolver answers from its own /etc/hosts, and asks no other server.
    fn start_resolver(&mut self) {
        for name in HOSTS {
            self.machines.insert(name, self.network.machine(name, Link::Host));
        }
        let line = format!("{WITH_SBIN} dnsmasq --no-daemon --user=root --no-resolv --local=/example.com/");
        self.running.insert("dns", self.machines["dns"].start(&line, "service.log"));
    }

    /// The sample with the addresses of this network. Only its `define` lines change.
    fn adapted_sample(&self, name: &str) -> String {
        let file = repository().join(format!("deploy/nftables/{name}.nft"));
        let adapt = |line: &str| {
            let Some((list, _)) = line.strip_prefix("define ").and_then(|it| it.split_once(' ')) else {
                return format!("{line}\n");
            };
            let addresses = match LISTS.iter().find(|it| it.0 == list) {
                Some((_, hosts)) => Vec::from_iter(hosts.split(' ').map(|it| self.network.address(it))).join(", "),
                None => PEOPLES_ADDRESS.to_owned(),
            };
            format!("define {list} = {{ {addresses} }}\n")
        };
        std::fs::read_to_string(file).expect("readable").lines().map(adapt).collect()
    }
}
