//! Tests of the rendered rules. `tests/founding/firewall.rs` loads rules into a kernel.

use super::*;

/// The rules of a host with these files.
fn rules_with(files: &[(&str, &str)], openings: &[Opening]) -> String {
    let root = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        let path = root.path().join(name);
        file::create_private_folder(path.parent().expect("a folder")).expect("created");
        file::replace_file(&path, text.as_bytes(), Access::Private).expect("written");
    }
    rules::render(openings, &Names::new(), &host::needs(root.path(), root.path(), &[2200].into()).expect("readable"))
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
fn only_valid_addresses_reach_the_rules() {
    let hosts = ["[2001:db8::8]", "192.0.2.0/33", "192.0.2.1 accept", "name"].map(str::to_owned).into();
    let rules = rules_with(&[], &[Opening { line: Line::Red, hosts, port: 7700 }]);
    let red_line = Vec::from_iter(rules.lines().map(str::trim).filter(|it| it.contains("7700")));
    assert_eq!(red_line, ["ip6 saddr 2001:db8::8 tcp dport 7700 accept", "tcp dport 7700 drop"]);
}
