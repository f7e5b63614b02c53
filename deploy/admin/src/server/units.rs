//! Starts and stops the systemd units of one server. Also creates the accounts and units that `install` does not: those
//! of the relay, the console, the backup and the metrics service `watcher`.
//!
//! The texts of the units are compiled into this program, so the server needs no unit file from a package.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_client::client::random;

use super::host::{
    self, LAST_COPY_FOLDER, OPERATOR_CONFIG, READY_TIMEOUT, SERVER_FOLDER, WEBHOOK_SECRET, call, server_file,
};
use super::parties;
use super::settings::ServerSettings;
use crate::found::PartyRole;
use crate::found::configs::port;
use crate::found::system::run;
use crate::invite::CONSOLE_FOLDER;
use crate::services::binary;

pub(super) const UNITS: &str = "/etc/systemd/system";
pub(super) const PROFILE: &str = "/etc/profile.d/redlatch.sh";
pub(super) const CONSOLE: &str = "redlatch-console.service";
pub(super) const BACKUP_SERVICE: &str = "redlatch-backup.service";
const RELAY: &str = "redlatch-relay.service";
const WATCHER: &str = "redlatch-watcher.service";
const BACKUP_TIMER: &str = "redlatch-backup.timer";
const BACKUP_DUE_PATH: &str = "redlatch-backup-due.path";
const RENEW_SERVICE: &str = "redlatch-console-renew.service";
const RENEW_TIMER: &str = "redlatch-console-renew.timer";
const BACKUP_COPY_SERVICE: &str = "redlatch-backup-copy.service";
const WEBHOOK_URL: &str = "webhook.url";
/// The port that the watcher's shipped unit listens on.
const WATCHER_PORT: u16 = 7490;

/// Name and home folder of each account.
pub(super) fn accounts() -> Vec<(String, String)> {
    let names = ["console", "watcher", "backup"].map(|it| format!("redlatch-{it}"));
    let names = names.into_iter().chain(parties::instances().into_iter().map(|it| it.instance().account()));
    let relay = ("redlatch-relay".to_owned(), "/var/lib/redlatch-gate".to_owned());
    names.map(|name| (name.clone(), format!("/var/lib/{name}"))).chain([relay]).collect()
}

pub(super) fn create_accounts() -> Result<(), Failure> {
    let lines = Vec::from_iter(accounts().iter().map(|(name, home)| format!("u {name} - {name} {home}\n")));
    run(Command::new("systemd-sysusers").arg("-"), lines.concat().as_bytes())?;
    call("install", &["-d", "-m700", "-o", "redlatch-console", "-g", "redlatch-console", CONSOLE_FOLDER])
}

/// Name and text of each unit. `tool` is the path of `redlatch`.
pub(super) fn texts(settings: &ServerSettings, tool: &Path) -> [(&'static str, String); 9] {
    let relay = include_str!("../../../systemd/redlatch-relay.service");
    // The console gets the restrictions at the end of the relay's unit, but may listen on a port below 1024.
    let (_, hardening) = relay.split_once("StateDirectoryMode=0700\n").unwrap_or_default();
    let hardening = hardening.replace("CapabilityBoundingSet=", "CapabilityBoundingSet=CAP_NET_BIND_SERVICE");
    let save = include_str!("../../../systemd/redlatch-backup.service");
    // Drop the comment above `[Unit]`, and let the backup use a fixed account and the watcher's configuration.
    let save = save[save.find("\n[Unit]").unwrap_or(0)..]
        .replace("DynamicUser=yes\n", "")
        .replace("/etc/redlatch/", "/etc/redlatch/watcher/")
        .replace("snapshot save", "snapshot save --read-only");
    let timer = include_str!("../../../systemd/redlatch-backup.timer");
    let [certificate, _] = tls_files(settings);
    let units = [
        (RELAY, relay.to_owned()),
        (CONSOLE, console(settings) + &hardening),
        (
            WATCHER,
            include_str!("../../../systemd/redlatch-watcher.service").replace(host::BACKUP_FOLDER, LAST_COPY_FOLDER),
        ),
        (BACKUP_SERVICE, save),
        (BACKUP_COPY_SERVICE, include_str!("backup-copy.service").to_owned()),
        (RENEW_SERVICE, format!(include_str!("console-renew.service"), certificate = certificate)),
        (RENEW_TIMER, include_str!("console-renew.timer").to_owned()),
        (BACKUP_DUE_PATH, include_str!("backup-due.path").to_owned()),
        (BACKUP_TIMER, timer.replace("[Timer]\n", &format!("[Timer]\nUnit={BACKUP_COPY_SERVICE}\n"))),
    ];
    units.map(|(name, text)| (name, text.replace("=/usr/bin/redlatch ", &format!("={} ", tool.display()))))
}

/// The text of the console's unit, without its restrictions.
fn console(settings: &ServerSettings) -> String {
    let [certificate, key] = tls_files(settings);
    let webhook = settings.notify.as_deref().filter(|it| !it.is_empty());
    let webhook = webhook.map(|_| format!(" --notify %d/{WEBHOOK_URL} --notify-secret %d/{WEBHOOK_SECRET}"));
    format!(
        include_str!("console.service"),
        port = settings.console_port(),
        origin = settings.origin(),
        webhook = webhook.unwrap_or_default(),
        certificate = certificate,
        key = key,
    )
}

/// Writes the units, and prepares what the console needs to start: its certificate, its account and its webhook secret.
pub(super) fn prepare(settings: &ServerSettings) -> Result<(), Failure> {
    get_certificate(settings)?;
    create_accounts()?;
    host::set_local_name(Some(settings.host()))?;
    if !server_file(WEBHOOK_SECRET).exists() {
        let secret = format!("whsec_{}", BASE64_STANDARD.encode(random().0));
        file::create_file(&server_file(WEBHOOK_SECRET), secret.as_bytes(), Access::Private)?;
    }
    // The URL of a webhook is often its only secret, and every account can read a unit.
    file::replace_file(
        &server_file(WEBHOOK_URL),
        settings.notify.as_deref().unwrap_or_default().as_bytes(),
        Access::Private,
    )?;
    for (name, text) in texts(settings, &binary("redlatch")?) {
        file::replace_file(&Path::new(UNITS).join(name), text.as_bytes(), Access::Public)?;
    }
    let profile = format!("if [ -r {SERVER_FOLDER} ]; then export REDLATCH_CONFIG={OPERATOR_CONFIG}; fi\n");
    file::replace_file(Path::new(PROFILE), profile.as_bytes(), Access::Public)?;
    call("systemctl", &["daemon-reload"])
}

/// Makes sure that the console has a certificate. If the settings name none and none exists, runs certbot. Certbot asks
/// the administrator to agree to its authority's terms, and later renews the certificate by itself.
fn get_certificate(settings: &ServerSettings) -> Result<(), Failure> {
    const HINT: &str = "name the console's certificate with --tls-certificate and --tls-key";
    let files = settings.tls_files();
    if settings.tls_key.is_none() && !files.iter().all(|it| it.exists()) {
        let mut certbot = Command::new("certbot");
        certbot.args(["certonly", "--standalone", "--domain", settings.host(), "--cert-name", settings.host()]);
        certbot.arg("--deploy-hook").arg(format!("systemctl try-restart '{CONSOLE}*'"));
        host::run_visibly("certbot", &mut certbot)
            .map_err(|failure| failure.hint(format!("install certbot and open port 80, or {HINT}")))?;
    }
    match files.iter().find(|it| !it.is_file()) {
        Some(missing) => Err(Failure::usage(format!("there is no file {}", missing.display())).hint(HINT)),
        None => Ok(()),
    }
}

/// The paths of the console's certificate and key, as a unit names them.
fn tls_files(settings: &ServerSettings) -> [String; 2] {
    settings.tls_files().map(|path| path.to_string_lossy().replace('%', "%%"))
}

/// Stops the relay, so that it cannot read an administrator's token.
pub(super) fn stop_relay() -> Result<(), Failure> {
    systemctl(&["stop"], &[RELAY.to_owned()])
}

pub(super) fn systemctl(verb: &[&str], units: &[String]) -> Result<(), Failure> {
    run(Command::new("systemctl").args(verb).args(units), b"")
}

fn units_of(test: impl Fn(PartyRole) -> bool) -> Vec<String> {
    parties::instances().iter().filter(|it| test(it.role)).map(|it| it.instance().unit()).collect()
}

fn check_port(service: &str, port: u16, hint: &str) -> Result<(), Failure> {
    let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
    bound.map(drop).map_err(|error| Failure::usage(format!("{service} cannot use port {port}: {error}")).hint(hint))
}

/// Fails if another program uses the console's port.
pub(super) fn check_console_port(settings: &ServerSettings) -> Result<(), Failure> {
    check_port(CONSOLE, settings.console_port(), "free it, or found with --port")
}

/// Refuses a server on which another program uses a port of the other services.
pub(super) fn check_fixed_ports() -> Result<(), Failure> {
    const HINT: &str = "stop the program that ss -ltnp names for this port";
    for party in parties::instances() {
        for usual in port::of(party.role) {
            check_port(&party.instance().unit(), usual + party.port_offset, HINT)?;
        }
    }
    check_port(RELAY, port::GATE_DIAGNOSTICS, HINT)?;
    check_port(WATCHER, WATCHER_PORT, HINT)
}

/// Restarts the console, and waits until it listens.
pub(super) async fn restart_console(settings: &ServerSettings) -> Result<(), Failure> {
    let port = settings.console_port();
    call("systemctl", &["stop", CONSOLE])?;
    check_console_port(settings)?;
    call("systemctl", &["enable", "--now", CONSOLE])?;
    // Stop waiting if the console has exited, because it would only fail again after a restart.
    let is_running = || call("systemctl", &["is-active", CONSOLE]).is_ok();
    let listens = || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok();
    host::retry(async || host::require(listens() || !is_running(), "the console does not listen")).await?;
    host::require(is_running(), "the console has exited: read journalctl -u redlatch-console")
}

/// Stops relay, watcher and runners. Then restarts the seats (nodes, verifiers, sentinel and actuator), so that they
/// use the installed programs and settings.
pub(super) fn restart_seats() -> Result<(), Failure> {
    let seats = units_of(PartyRole::is_roster_member);
    call("systemctl", &["stop", RELAY, WATCHER])?;
    systemctl(&["stop"], &units_of(|it| it == PartyRole::Runner))?;
    systemctl(&["stop"], &seats)?;
    systemctl(&["enable", "--now", "--no-block"], &seats)
}

/// Starts the services that need a journal.
pub(super) async fn start_services(settings: &ServerSettings) -> Result<(), Failure> {
    restart_console(settings).await?;
    let mut units = Vec::from([RELAY, WATCHER, BACKUP_TIMER, RENEW_TIMER, BACKUP_DUE_PATH].map(str::to_owned));
    let runners = units_of(|it| it == PartyRole::Runner);
    if settings.has_runners() {
        units.extend(runners);
    } else {
        systemctl(&["disable"], &runners)?;
    }
    let seconds = READY_TIMEOUT.as_secs().to_string();
    host::run_visibly(
        "systemctl",
        Command::new("timeout").arg(seconds).args(["systemctl", "-q", "enable", "--now"]).args(units),
    )
    .map_err(|failure| failure.hint("read journalctl -u 'redlatch-r*', and repeat the command: it continues"))
}
