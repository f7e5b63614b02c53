//! What all `redlatch server` commands share: the server's paths, checks of the server, calls of its programs, and the
//! operator's client, with which the commands query their own organism.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use redlatch_base::file::{self, FileError};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{OrganismState, Problem, ProblemEffect, RepositoryDrift};
use redlatch_client::{Client, ClientConfig, ExitCode, Failure};
use redlatch_types::records::ONE_SERVER_DOMAIN;

use crate::found::system::{HostSystem, UnixAccount, run};
use crate::services::binary;

/// The folder that contains the folders of the parties.
pub(super) const PARTIES_FOLDER: &str = "/etc/redlatch";
/// The folder of the `server` commands themselves, which only the Unix user root can enter. The next seven constants
/// name its entries.
pub(super) const SERVER_FOLDER: &str = "/etc/redlatch/server";
pub(super) const SETTINGS: &str = "server.toml";
pub(super) const BUNDLE: &str = "bundle";
pub(super) const AUTHORITY: &str = "authority";
pub(super) const RELAY_TOKEN: &str = "relay.token";
pub(super) const FORGE_AUTHORITY: &str = "forge-ca.pem";
/// The section `[sandbox]` of the runners.
pub(super) const SANDBOX: &str = "sandbox.toml";
pub(super) const WEBHOOK_SECRET: &str = "webhook.secret";

pub(super) const OPERATOR_CONFIG: &str = "/etc/redlatch/operator/client.toml";
pub(super) const BACKUP_FOLDER: &str = "/var/lib/redlatch-backup/organism";
/// The folder with the signed tree head of the last backup that was copied off the server. The watcher, a monitoring
/// service, reports the age of that tree head.
pub(super) const LAST_COPY_FOLDER: &str = "/var/lib/redlatch-copied";
/// The working folder of a restore. It exists only while a restore is unfinished.
pub(super) const RESTORE_FOLDER: &str = "/var/lib/redlatch-restoring";

pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The ending of the line that `set_local_name` adds to `/etc/hosts`.
const HOSTS_LINE_SUFFIX: &str = " # redlatch server";

pub(super) fn server_file(name: &str) -> PathBuf {
    Path::new(SERVER_FOLDER).join(name)
}

/// Begins a `server` command: checks that it runs as root on a server with systemd, and takes a lock. The lock keeps a
/// second command out until the returned file is dropped.
pub(super) fn begin_command() -> Result<File, Failure> {
    if !rustix::process::geteuid().is_root() || !Path::new("/run/systemd/system").exists() {
        return Err(Failure::usage("this command needs root, on a server that runs systemd")
            .hint("use sudo; to try redlatch on another machine, run redlatch dev"));
    }
    // New files must be readable for other accounts, because the services must read their configurations.
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let path = Path::new("/run/redlatch-server.lock");
    let lock = OpenOptions::new().append(true).create(true).mode(0o600).open(path);
    let lock = lock.map_err(FileError::io("open", path))?;
    // A backup can begin at any time, and must not be lost, so commands take turns.
    lock.lock().map_err(FileError::io("lock", path))?;
    Ok(lock)
}

/// Refuses programs that the units cannot run, or that another account could replace.
pub(super) fn check_programs() -> Result<(), Failure> {
    const HINT: &str = "install all packages of redlatch, or run make install as root";
    for ending in ["", "-node", "-verifier", "-sentinel", "-actuator", "-runner"] {
        let path = binary(&format!("redlatch{ending}")).map_err(|it| it.hint(HINT))?;
        // The program and each folder above it must belong to root, and must not be writable for everyone.
        let is_protected =
            |path: &Path| path.metadata().is_ok_and(|metadata| metadata.uid() == 0 && metadata.mode() & 0o002 == 0);
        if !path.ancestors().all(is_protected) || !["/usr", "/opt"].iter().any(|it| path.starts_with(it)) {
            let text = format!("{} must belong to root, below /usr or /opt", path.display());
            return Err(Failure::usage(text).hint(HINT));
        }
    }
    ["git", "bwrap"].iter().try_for_each(|program| {
        call(program, &["--version"]).map_err(|failure| failure.hint("run apt install git bubblewrap"))
    })
}

/// Refuses a server on which a party is enrolled.
pub(super) fn check_unused() -> Result<(), Failure> {
    match entries(PARTIES_FOLDER).into_iter().chain([PARTIES_FOLDER.into()]).find(|it| it.join("keys/party").exists()) {
        Some(folder) => {
            Err(Failure::new(ExitCode::Refused, format!("{} already has a party's keys", folder.display()))
                .hint("use a new server; redlatch server remove deletes an organism that was founded here"))
        }
        None => Ok(()),
    }
}

pub(super) fn entries(folder: &str) -> Vec<PathBuf> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect()
}

pub(super) fn call(program: &str, arguments: &[&str]) -> Result<(), Failure> {
    run(Command::new(program).args(arguments), b"")
}

/// Runs a program that talks to the administrator. Its output goes to standard error, because standard output is
/// reserved for the root key.
pub(super) fn run_visibly(name: &str, command: &mut Command) -> Result<(), Failure> {
    let cause = match command.stdout(Stdio::from(std::io::stderr())).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(ExitCode::Error, format!("{name} has failed: {cause}")))
}

pub(super) fn delete(path: impl AsRef<Path>) -> Result<(), Failure> {
    run(Command::new("rm").args(["-rf", "--one-file-system", "--"]).arg(path.as_ref()), b"")
}

pub(super) fn account(name: &str, home: &str) -> Result<UnixAccount, Failure> {
    let found = HostSystem::local().account(name, Path::new(home));
    found.ok_or_else(|| Failure::new(ExitCode::Error, format!("the account {name} is missing")))
}

/// Maps the server's name to 127.0.0.1 in `/etc/hosts`. The parties then reach each other under that name, whatever DNS
/// and an outer firewall do. `None` removes the entry.
pub(super) fn set_local_name(name: Option<&str>) -> Result<(), Failure> {
    let path = Path::new("/etc/hosts");
    let old = String::from_utf8_lossy(&file::read_file(path)?).into_owned();
    let new = with_local_name(&old, name);
    // In a container this file is a mount, which cannot be replaced. So if replacing fails, overwrite the file in
    // place.
    if new != old && file::replace_file(path, new.as_bytes(), file::Access::Public).is_err() {
        let written = OpenOptions::new().write(true).open(path).and_then(|mut hosts| {
            hosts.write_all(new.as_bytes())?;
            hosts.set_len(new.len() as u64)
        });
        written.map_err(FileError::io("write", path))?;
    }
    Ok(())
}

pub(super) fn with_local_name(hosts: &str, name: Option<&str>) -> String {
    let kept = hosts.lines().filter(|it| !it.ends_with(HOSTS_LINE_SUFFIX)).map(str::to_owned);
    kept.chain(name.map(|name| format!("127.0.0.1 {name}{HOSTS_LINE_SUFFIX}"))).map(|it| it + "\n").collect()
}

pub(super) fn operator_config() -> Result<ClientConfig, Failure> {
    ClientConfig::read(Path::new(OPERATOR_CONFIG))
}

/// The operator's client, with the newest roster that it can prove.
pub(super) async fn operator() -> Result<Client, Failure> {
    Client::open(operator_config()?)?.for_call().await
}

/// Fails if the organism has moved to separate servers. This server then has only a
/// part of the organism, and the `server` commands must not treat that part as the whole.
pub(super) async fn check_still_one_server() -> Result<(), Failure> {
    if !Path::new(OPERATOR_CONFIG).exists() {
        return Ok(());
    }
    let client = operator().await?;
    let mut verifiers = client.rosters().roster().verifiers.iter();
    // The playbook `grow` writes this file.
    if !server_file("grown").exists() && verifiers.all(|verifier| verifier.failure_domain.as_str() == ONE_SERVER_DOMAIN)
    {
        return Ok(());
    }
    Err(Failure::new(ExitCode::Refused, "this organism has grown to separate servers")
        .hint("use the playbooks: docs/operate/ansible.md"))
}

/// Repeats a step while the services start. Returns its last failure after [`READY_TIMEOUT`].
pub(super) async fn retry<T>(step: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    let started = Monotonic::now();
    loop {
        let result = step().await;
        if result.is_ok() || started.elapsed() > READY_TIMEOUT {
            return result.map_err(|failure| {
                failure.hint("read journalctl -u 'redlatch-*', and repeat the command: it continues")
            });
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn require(condition: bool, otherwise: &str) -> Result<(), Failure> {
    if condition { Ok(()) } else { Err(Failure::new(ExitCode::Unavailable, otherwise)) }
}

/// Waits until the organism is healthy, and returns the problems that remain.
///
/// All nodes must answer and have their witnesses, and the stop path must be proven. An outage also prolongs the wait,
/// with two exceptions: `is_expected` accepts all problems that cause the outage, or a git gate reports a drift, which
/// only persons can resolve.
pub(super) async fn await_health(is_expected: impl Fn(&Problem) -> bool) -> Result<Vec<Problem>, Failure> {
    retry(async || {
        let status = operator().await?.status().await?;
        let problems = Vec::from_iter(status.problems.iter().map(|it| it.text.as_str())).join("; ");
        let are_nodes_ready = status.nodes.iter().all(|node| node.unreachable.is_none() && !node.witnesses_missing);
        let is_ready = are_nodes_ready && status.stop_path_proven;
        let are_outages_expected =
            status.problems.iter().all(|problem| problem.effect != ProblemEffect::Unavailable || is_expected(problem));
        let works = status.state != OrganismState::Unavailable
            || are_outages_expected
            || status.drifts.iter().any(RepositoryDrift::is_known);
        require(is_ready && works, &format!("the organism is not ready: {problems}"))?;
        Ok(status.problems)
    })
    .await
}
