//! Tests of the rendered rules. `tests/founding/firewall.rs` loads rules into a kernel.

use redlatch_types::Bytes;
use redlatch_types::records::{JournalTreeHead, Replacement, Text, TlsAdmission};

use super::*;

/// The rules of a host with these files.
fn rules_with(files: &[(&str, &str)], allowed_ports: &[AllowedPort]) -> String {
    let root = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        let path = root.path().join(name);
        file::create_private_folder(path.parent().expect("a folder")).expect("created");
        file::replace_file(&path, text.as_bytes(), Access::Private).expect("written");
    }
    rules::render(
        allowed_ports,
        &ResolvedNames::new(),
        &host::needs(root.path(), root.path(), &[2200].into()).expect("readable"),
    )
}

#[test]
fn finds_resolvers_time_servers_and_ssh_ports() {
    let files = [
        ("etc/passwd", "_chrony:x:104:9::/:\nsystemd-resolve:x:105:9::/:\nredlatch-sentinel:x:106:9::/:\n"),
        ("run/systemd/resolve/resolv.conf", "nameserver fe80::1%eth0\n#nameserver 192.0.2.9"),
        ("etc/systemd/timesyncd.conf.d/own.conf", "[Time]\nNTP=192.0.2.1 192.0.2.2"),
        ("etc/chrony/sources.d/own.sources", "server 192.0.2.3 iburst"),
        ("etc/ssh/sshd_config", "Port\t2201\nListenAddress [::]:2202\nListenAddress 2001:db8::99"),
        ("etc/systemd/system/ssh.socket.d/own.conf", "ListenStream=2203"),
    ];
    let rules = rules_with(&files, &[]);
    for word in "fe80::1 192.0.2.1 192.0.2.2 192.0.2.3 104 105 22 2200 2201 2202 2203".split(' ') {
        assert!(rules.contains(&format!(" {word} ")), "{word}: {rules}");
    }
    assert!(!rules.split(' ').any(|it| ["192.0.2.9", "106", "99", "0"].contains(&it)), "{rules}");
    assert!(rules_with(&[("etc/chrony.conf", "pool pool.example")], &[]).contains("meta skuid 0 "));
}

#[test]
fn opens_the_red_line_to_a_replaced_partner() {
    let at = |host: &str| TlsAdmission {
        tls_key: Bytes(Vec::new()),
        expires_at: 0,
        enrolment: Bytes(Vec::new()),
        address: Text::lossy(&format!("{host}:7701")),
        peer_address: Text::lossy(&format!("{host}:7700")),
    };
    let mut roster = redlatch_kit::genesis_of_init().roster;
    roster.set_replacement(&Replacement {
        roster_epoch: roster.roster_epoch,
        kept: JournalTreeHead { size: 1, root: Digest::ZERO },
        parties: Vec::new(),
        sentinel: Some(at("192.0.2.1")),
        actuator: Some(at("192.0.2.2")),
    });
    let rules = |settings: &str| {
        let config = toml::from_str(&format!("genesis = ''\n{settings}\n[nodes]\n[tls]")).expect("a configuration");
        rules_with(&[], &allowed_ports(&config, &AllowedCallers::default(), &roster, |_| false))
    };
    let of_actuator = rules("listen.red = '0.0.0.0:7700'");
    assert!(of_actuator.contains("saddr 192.0.2.1 tcp dport 7700") && !of_actuator.contains("192.0.2.2"));
    let of_sentinel = rules("actuator = 'lost:7700'\nlisten.service = '0.0.0.0:7600'");
    assert!(of_sentinel.contains("daddr 192.0.2.2 tcp dport 7700") && !of_sentinel.contains("192.0.2.1"));
}

#[test]
fn on_a_shared_server_the_rules_restrict_only_the_party() {
    let root = tempfile::tempdir().expect("a folder");
    let folder = root.path().join("etc/redlatch/actuator@a/firewall");
    file::create_private_folder(&folder).expect("created");
    let needs = || host::needs(root.path(), &folder, &BTreeSet::new());
    assert!(needs().is_err(), "no account");
    let passwd = root.path().join("etc/passwd");
    file::replace_file(&passwd, b"redlatch-actuator-a:x:106:9::/:\n", Access::Private).expect("written");
    let allowed_port = |direction, port| AllowedPort { direction, hosts: ["192.0.2.1".to_owned()].into(), port };
    let allowed_ports = [allowed_port(PortDirection::IncomingRed, 7700), allowed_port(PortDirection::Incoming, 7701)];
    let rules = rules::render(&allowed_ports, &ResolvedNames::new(), &needs().expect("readable"));
    // Not even a neighbour reaches the RED line.
    let order =
        ["7700 accept", "7700 drop", "iifname", "7701 drop", "skuid 106 jump"].map(|it| rules.find(it).expect(it));
    assert!(order.is_sorted() && !rules.contains("policy drop"), "{rules}");
}

#[test]
fn only_valid_addresses_reach_the_rules() {
    let hosts = ["[2001:db8::8]", "192.0.2.0/33", "192.0.2.1 accept", "name"].map(str::to_owned).into();
    let rules = rules_with(&[], &[AllowedPort { direction: PortDirection::IncomingRed, hosts, port: 7700 }]);
    let red_line = Vec::from_iter(rules.lines().map(str::trim).filter(|it| it.contains("7700")));
    assert_eq!(red_line, ["ip6 saddr 2001:db8::8 tcp dport 7700 accept", "tcp dport 7700 drop"]);
}
