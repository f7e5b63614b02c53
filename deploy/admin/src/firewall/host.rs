//! The firewall's access to its host. This module reads which connections the host itself needs, for DNS, time and ssh.
//! It also runs `nft`, and manages the systemd units that keep the rules loaded.

use std::collections::BTreeSet;
use std::io::{self, Seek, Write};
use std::net::{IpAddr, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use redlatch_base::file;
use redlatch_client::{ExitCode, Failure, environment};

use super::rules::{AllowedServers, HostNeeds, IpRange};
use crate::instance::Instance;
use crate::services::{ids_of, stdout_of};

const UNITS: [&str; 2] = ["redlatch-firewall-boot.service", "redlatch-firewall.timer"];
const RESOLVER_FILES: &str = "etc/resolv.conf run/systemd/resolve/resolv.conf";
const RESOLVER_ACCOUNTS: [&str; 4] = ["systemd-resolve", "unbound", "dnsmasq", "bind"];
const TIME_FILES: &str = "etc/systemd/timesyncd.conf etc/chrony.conf etc/chrony/chrony.conf etc/chrony/conf \
    etc/chrony/sources etc/ntp.conf etc/ntpsec/ntp.conf";
const TIME_ACCOUNTS: [&str; 5] = ["systemd-timesync", "_chrony", "chrony", "ntp", "ntpsec"];
const SSH_FILES: &str = "etc/ssh/sshd_config etc/systemd/system/ssh.socket etc/systemd/system/sshd.socket";

/// Finds what the host itself needs. Reads the system's configuration below `root`, and the administrator's own rules
/// in `folder`.
pub(super) fn needs(root: &Path, folder: &Path, seen_ssh_ports: &BTreeSet<u16>) -> Result<HostNeeds, Failure> {
    let passwd = std::fs::read_to_string(root.join("etc/passwd")).unwrap_or_default();
    let servers = |hosts: &[String], accounts: &[&str]| AllowedServers {
        addresses: hosts.iter().filter_map(|host| IpRange::parse(host.split('%').next()?)).collect(),
        accounts: accounts.iter().filter_map(|it| ids_of(&passwd, it)).map(|ids| ids.uid).collect(),
    };
    let time_hosts = settings(root, TIME_FILES, &["ntp", "fallbackntp", "server", "pool", "peer"]);
    let mut time_servers = servers(&time_hosts, &TIME_ACCOUNTS);
    // A time server with a host name may be a pool, whose addresses change. Such traffic can only be allowed by
    // account. Add root to these accounts, because some time daemons open their sockets as root.
    if time_hosts.iter().any(|it| IpRange::parse(it).is_none()) {
        time_servers.accounts.insert(0);
    }
    let ssh = settings(root, SSH_FILES, &["port", "listenaddress", "listenstream"]);
    let read_admin_rules = |name: &str| -> Result<String, Failure> {
        check_owner(&folder.join(name))?;
        Ok(String::from_utf8_lossy(&file::read_if_exists(&folder.join(name))?.unwrap_or_default()).into_owned())
    };
    let account = folder.parent().and_then(Instance::of).map(|instance| {
        let name = instance.account();
        ids_of(&passwd, &name).map(|ids| ids.uid).ok_or_else(|| unusable(folder, format!("{name} is no account")))
    });
    Ok(HostNeeds {
        account: account.transpose()?,
        ssh_ports: ssh.iter().filter_map(|it| port(it)).chain([22]).chain(seen_ssh_ports.clone()).collect(),
        resolvers: servers(&settings(root, RESOLVER_FILES, &["nameserver"]), &RESOLVER_ACCOUNTS),
        time_servers,
        admin_input: read_admin_rules("input.nft")?,
        admin_output: read_admin_rules("output.nft")?,
    })
}

/// Collects the values of `keys` from the space-separated `files`, and from the folder `FILE.d` of each. A line
/// `KEY VALUE OPTION…` gives one value, and a line `KEY=VALUE…` gives all its values.
fn settings(root: &Path, files: &str, keys: &[&str]) -> Vec<String> {
    let paths = files.split(' ').flat_map(|name| {
        let parts = std::fs::read_dir(root.join(format!("{name}.d"))).into_iter().flatten().flatten();
        parts.map(|it| it.path()).chain([root.join(name)])
    });
    let texts = Vec::from_iter(paths.filter_map(|it| std::fs::read(it).ok())).join(&b'\n');
    let mut values = Vec::new();
    for line in String::from_utf8_lossy(&texts).to_lowercase().lines().filter_map(|it| it.split('#').next()) {
        let mut words = line.split([' ', '\t', '=', '"']).filter(|it| !it.is_empty());
        if words.next().is_some_and(|it| keys.contains(&it)) {
            values.extend(words.take(if line.contains('=') { usize::MAX } else { 1 }).map(str::to_owned));
        }
    }
    values
}

/// The port in `PORT` or `HOST:PORT`.
fn port(text: &str) -> Option<u16> {
    text.rsplit(':').next().filter(|_| IpRange::parse(text).is_none())?.parse().ok()
}

/// The ports of this ssh session and of the running ssh servers. The configuration files are not enough, because a
/// server's command line can also set its port.
pub(crate) fn ssh_ports_in_use() -> Vec<u16> {
    let sockets = run("ss", &["-Hltnpe", "not src 127.0.0.0/8 and not src [::1]"], "").unwrap_or_default();
    let session = environment::variable("SSH_CONNECTION").unwrap_or_default();
    let session = session.to_string_lossy();
    let servers = sockets.lines().filter(|socket| socket.contains("\"sshd\"") || socket.contains("\"dropbear\""));
    // Any account can give a process such a name, so keep only root's sockets. `ss` prints a uid for all others.
    let root_servers = servers.filter(|it| !it.contains(" uid:"));
    // The fourth word has the local port, in a line of `ss` and in `SSH_CONNECTION`.
    root_servers.chain([&*session]).filter_map(|line| port(line.split_whitespace().nth(3)?)).collect()
}

/// Refuses a file or folder through which another account could change the rules.
pub(super) fn check_owner(path: &Path) -> Result<(), Failure> {
    let trusted = [0, rustix::process::geteuid().as_raw()];
    let foreign_write_bits = |gid| if gid == 0 { 0o002 } else { 0o022 };
    if path.metadata().is_ok_and(|metadata| {
        !trusted.contains(&metadata.uid()) || metadata.mode() & foreign_write_bits(metadata.gid()) != 0
    }) {
        Err(unusable(path, "an account other than root can write it"))
    } else {
        Ok(())
    }
}

/// The firewall's units that are stopped or disabled. `None` if the host has no systemd, or if no unit serves this
/// folder.
pub(super) fn inactive_units(folder: &Path) -> Option<Vec<String>> {
    let has_systemd = ["/run/systemd/system", "/etc/systemd/system"].iter().all(|it| Path::new(it).exists());
    let is_inactive = |unit: &String| {
        ["is-enabled", "is-active"].iter().any(|query| run("systemctl", &[*query, unit.as_str()], "").is_err())
    };
    let has_units =
        folder == Path::new("/etc/redlatch") || Instance::of(folder).is_some_and(|it| it.folder() == folder);
    (has_systemd && has_units).then(|| UNITS.iter().map(|it| unit_of(folder, it)).filter(is_inactive).collect())
}

/// The name that a shipped unit has for the party in `folder`.
fn unit_of(folder: &Path, shipped: &str) -> String {
    Instance::of(folder).map_or_else(|| shipped.to_owned(), |it| it.copy_of(shipped))
}

/// Whether the timer's last update of the rules has failed.
pub(super) fn has_update_failed(folder: &Path) -> bool {
    run("systemctl", &["is-failed", &unit_of(folder, "redlatch-firewall.service")], "").is_ok()
}

/// Fails if the current network namespace lacks `address`, on which the process listens. The process then runs in
/// another namespace, and rules that are loaded here would only cut off other processes.
pub(super) fn check_local(address: IpAddr) -> Result<(), Failure> {
    if UdpSocket::bind((address, 0)).is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable) {
        let text = format!("the process listens on {address}, which is no address of this network namespace");
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("repeat the command with `ip netns exec NAME`, or correct [listen] in the configuration"));
    }
    Ok(())
}

/// Enables and starts the inactive units, and returns them. `None` if no unit serves this folder.
pub(crate) fn enable_units(folder: &Path) -> Result<Option<Vec<String>>, Failure> {
    let inactive = inactive_units(folder);
    for unit in inactive.iter().flatten() {
        run("systemctl", &["enable", "--now", unit.as_str()], "").map_err(|error| {
            Failure::new(ExitCode::Error, format!("cannot start {unit}: {error}"))
                .hint("install this release's package of the sentinel or the actuator, and repeat the command")
        })?;
    }
    Ok(inactive)
}

pub(super) fn nft(arguments: &[&str], script: &str) -> Result<String, Failure> {
    run("nft", arguments, script).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            Failure::new(ExitCode::Usage, "the firewall needs the program nft, which is missing")
                .hint("install the package nftables, and repeat the command")
        }
        _ => Failure::new(ExitCode::Error, format!("nft has failed: {error}"))
            .hint("run the command as root; if the message shows a rule of yours, correct it"),
    })
}

fn run(program: &str, arguments: &[&str], input: &str) -> io::Result<String> {
    let mut path = environment::variable("PATH").unwrap_or_else(|| "/usr/bin".into());
    path.push(":/usr/sbin");
    let mut command = Command::new(program);
    if !input.is_empty() {
        // Pass the input in a file. A pipe could end early, and the beginning of an nft script only deletes the table.
        let mut file = tempfile::tempfile()?;
        file.write_all(input.as_bytes())?;
        file.rewind()?;
        command.stdin(file);
    }
    stdout_of(&command.args(arguments).env("PATH", path).output()?)
}

pub(super) fn unusable(path: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Usage, format!("the firewall cannot use {}: {why}", path.display()))
        .hint("correct that, and repeat the command as root")
}
