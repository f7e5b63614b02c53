//! Sentinel and actuator run behind the firewalls of `install --allow`, and find their peers only by DNS.

use redlatch_tests::hosts::PEOPLE as PEOPLES_ADDRESS;

use super::*;

/// The resolver and the time server.
pub(super) const HOSTS: [&str; 2] = ["dns", "ntp"];
const RULES: &str = "/etc/redlatch/firewall/rules.nft";
const INSTALL: &str = "redlatch -o json install acme.bundle";
/// Does what `redlatch-firewall.timer` does.
pub(super) const TIMER: &str = "sh -c 'while sleep 3; do redlatch firewall; done'";
/// Most users do not have `nft` and `dnsmasq` in their path.
const WITH_SBIN: &str = "env PATH=\"$PATH:/usr/sbin\"";

impl Story {
    /// Leaves both hosts as an earlier release could have. The story creates their firewalls again while the nodes run.
    pub(super) fn remove_firewalls(&self) {
        for name in ["actuator", "sentinel"] {
            self.machines[name].done(&format!("rm -r /etc/redlatch/firewall && {WITH_SBIN} nft flush ruleset"));
        }
    }

    /// Creates both firewalls, and restarts both processes. The rules stay loaded until the test ends.
    pub(super) fn load_firewalls(&mut self) {
        self.start_resolver();
        let [dns, ntp] = HOSTS.map(|it| self.network.address(it));
        for (name, timer) in [("actuator", "actuator's timer"), ("sentinel", "sentinel's timer")] {
            self.running.remove(name);
            let host = &self.machines[name];
            host.done(&format!("echo server {ntp} iburst > /etc/chrony.conf"));
            host.done(&format!("echo 127.0.0.1 localhost > /etc/hosts && echo nameserver {dns} > /etc/resolv.conf"));
            let resolves = || (host.run("getent hosts n1.example.com").code == Some(0)).then_some(());
            eventually("the resolver answers", STEP_TIMEOUT, resolves);
            create_firewall(host);
            assert_doctor_notices_wrong_rules(host, name);
            self.running.insert(timer, host.start(TIMER, "firewall.log"));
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

    pub(super) fn assert_firewalls_follow_the_roster(&self) {
        let connects = |(from, to): (&str, &str)| {
            let line = format!("timeout 0.5 bash -c ': < /dev/tcp/{}'", to.replace(':', ".example.com/"));
            self.machines[from].run(&line).code == Some(0)
        };
        let (sentinel, red, hold) = ("sentinel:7600", "actuator:7700", "actuator:7701");
        let new = [("n4", sentinel), ("v5", sentinel), ("sentinel", "n4:7401"), ("actuator", "n4:7401")];
        for call in new.into_iter().chain([("v1", sentinel), ("sentinel", red), ("olga", hold)]) {
            eventually(&format!("{call:?} passes"), STEP_TIMEOUT, || connects(call).then_some(()));
        }
        for call in [("n2", sentinel), ("v2", sentinel), ("olga", red), ("n1", red), ("n1", hold)] {
            assert!(!connects(call), "{call:?} passes");
        }
    }

    /// No node runs. The operator then enters a node that no roster has, as for a recovery with lost keys.
    pub(super) fn assert_firewalls_return_without_nodes_and_names(&self) {
        let (host, list) = (&self.machines["sentinel"], format!("{WITH_SBIN} nft list ruleset"));
        let before = host.done(&list);
        host.done("echo hosts: files > /etc/nsswitch.conf && ! getent hosts n4.example.com");
        for load in [&format!("{WITH_SBIN} nft -f {RULES}"), "redlatch firewall"] {
            let flush = format!("{WITH_SBIN} flock /etc/redlatch/firewall/lock nft flush ruleset");
            assert_eq!(host.done(&format!("{flush} && {load} >&2 && {list}")), before);
        }
        host.done("echo hosts: files dns > /etc/nsswitch.conf");
        let (new, config) = (self.network.address("ntp"), "/etc/redlatch/sentinel.toml");
        host.done(&format!(r#"sed -i '/^.nodes.$/a n9 = "{new}:7401"' {config} && redlatch firewall"#));
        assert!(host.done(&list).contains(&format!("daddr {new} tcp dport 7401")));
        host.done(&format!("sed -i '/^n9 = /d' {config}"));
    }

    /// The resolver answers from its own /etc/hosts, and asks no other server.
    fn start_resolver(&mut self) {
        for name in HOSTS {
            self.machines.insert(name, self.network.machine(name, Link::Host));
        }
        let line = format!("{WITH_SBIN} dnsmasq --no-daemon --user=root --no-resolv --local=/example.com/");
        self.running.insert("dns", self.machines["dns"].start(&line, "service.log"));
    }
}

fn create_firewall(host: &Machine) {
    host.run(INSTALL).assert_exit(2, &["has no firewall", "--allow"]);
    host.run(&format!("{INSTALL} --allow 10.77.0.0/33")).assert_exit(2, &["a range like"]);
    host.run(&format!("{INSTALL} --allow typo.example.com")).assert_exit(3, &["has no address"]);
    assert_eq!(host.done(&format!("{WITH_SBIN} nft list ruleset")), "");
    let runners = ["r1", "r2", "build", "coder", "critic"].map(|it| format!("--allow {it}.example.com")).join(" ");
    let install = format!("{INSTALL} --allow {PEOPLES_ADDRESS} --allow 2001:db8::/64 {runners}");
    assert!(host.done(&install).contains("firewall/rules.nft"));
    for repeat in [INSTALL, &install] {
        assert_eq!(host.run(repeat).json()["written"], json!([]));
    }
    host.run("unshare --net sh -c 'ip link set lo up && redlatch firewall'").assert_exit(3, &["ip netns exec"]);
    // The rules come from another bundle, and no name of this bundle has ever resolved.
    let (folder, saved) = ("/etc/redlatch/firewall", "/etc/redlatch/saved");
    host.done(&format!("cp -a {folder} {saved} && rm {folder}/names.json && echo hosts: files > /etc/nsswitch.conf"));
    host.done(&format!(r#"sed -i 's/^bundle = .*/bundle = "other"/' {folder}/callers.toml"#));
    let listen = "--listen $(hostname -I | cut -d' ' -f1)";
    host.run(&format!("{INSTALL} {listen}")).assert_exit(3, &["has no address"]);
    host.done(&format!("rm -r {folder} && mv {saved} {folder} && echo hosts: files dns > /etc/nsswitch.conf"));
}

/// Leaves a rule of the administrator that must not open the RED line.
fn assert_doctor_notices_wrong_rules(host: &Machine, role: &str) {
    for (change, finding) in [
        (format!("{WITH_SBIN} nft flush ruleset"), "the rules are not loaded"),
        (format!("{WITH_SBIN} nft add rule inet redlatch_{role} input accept"), "the rules are stale"),
        ("echo tcp dport 7700 accept > /etc/redlatch/firewall/input.nft".to_owned(), "the rules are stale"),
    ] {
        let shown = host.done(&format!("{change}; redlatch doctor; redlatch firewall"));
        assert!(shown.contains(finding), "{shown}");
    }
    assert!(!host.run("redlatch doctor").out.contains("the rules are"));
    // This `systemctl` calls every unit enabled, active and failed.
    let systemd = "mount -t tmpfs tmpfs /run && mkdir -p /run/systemd/system /etc/systemd/system";
    let line = format!(
        "unshare --mount sh -c '{systemd} && ln -s /bin/true /run/systemctl && PATH=/run:$PATH redlatch doctor'"
    );
    let answer = host.run(&line);
    assert!(answer.out.contains("update has failed"), "{answer:#?}");
    host.run("chmod o+w /etc/redlatch/firewall && redlatch firewall").assert_exit(2, &["other than root"]);
    host.done("chmod o-w /etc/redlatch/firewall");
}
