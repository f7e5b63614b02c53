//! Runs a program as the systemd unit of a service would: with the unit's Unix account, variables, home folder and
//! keys. `redlatch doctor` uses this to find out what the service itself can do.
//!
//! Only root can change the account. Any other caller runs the program as itself.

use std::ffi::{OsStr, OsString};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;
use std::{fs, io};

use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::file::tpm_encrypted;
use redlatch_base::{setup, world};
use redlatch_client::environment;
use redlatch_types::records::OrganismKind;
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use tempfile::TempDir;
use tokio::process::Command;

use super::configuration::{Configuration, ServiceUnit};

/// Timeout of a program that needs no other host.
pub(super) const LOCAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The `PATH` that systemd gives a unit.
const UNIT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A shell script that copies the keys, mounts the unit's folders, and then runs the program as the service's account.
/// Its arguments are the user, the group, any number of triples `KIND SOURCE TARGET`, then `--` and the program.
///
/// The script runs in a mount namespace of its own. So the copies of the keys are on no disk, and end with the program.
const ENTER_ACCOUNT: &str = r#"
user=$1 group=$2; shift 2
mount -n -t tmpfs tmpfs /dev/shm
while [ "$1" != -- ]; do
    case $1 in
        key) install -m 400 -o "$user" -- "$2" "$3" ;;
        sealed) (umask 277; systemd-creds decrypt --name= -- "$2" - >"$3"); chown "$user" "$3" ;;
        bind) [ ! -e "$2" ] || mount -n --bind -o ro -- "$2" "$3" ;;
    esac
    shift 3
done
exec setpriv --reuid "$user" --regid "$group" --init-groups --no-new-privs "$@"
"#;

/// The account that runs the probes of one configuration.
pub(super) enum ProbeAccount {
    /// The account that has started `doctor`.
    Caller,
    /// The account of the service's unit.
    Service(UnitSettings),
}

/// What a unit gives its process.
pub(super) struct UnitSettings {
    account: String,
    user: u32,
    group: u32,
    /// Whether root may copy the configured keys for the process. True if the configuration belongs to root, so that no
    /// other account can choose which files are copied.
    passes_keys: bool,
    variables: Vec<(String, String)>,
    /// Source and target of each folder that the process sees at another path.
    binds: Vec<(String, String)>,
}

impl ProbeAccount {
    /// The service's account, if that account exists and `doctor` runs as root. Otherwise the caller's account.
    pub(super) async fn of(configuration: &Configuration) -> ProbeAccount {
        let genesis = configuration.file("genesis").and_then(|it| setup::read_genesis(&it).ok());
        // `redlatch dev` runs every process as its caller, also on a host that has the services' accounts.
        let is_development = genesis.is_some_and(|genesis| genesis.record().kind != OrganismKind::Production);
        if !geteuid().is_root() || (is_development && !configuration.path.starts_with("/etc/redlatch")) {
            return ProbeAccount::Caller;
        }
        UnitSettings::of(configuration).await.map_or(ProbeAccount::Caller, ProbeAccount::Service)
    }

    /// How a finding names the account.
    pub(super) fn shown(&self) -> String {
        match self {
            ProbeAccount::Caller => "this account".to_owned(),
            ProbeAccount::Service(unit) => format!("the account {}", unit.account),
        }
    }

    /// Builds a command that runs `program` as this account. For each key that the unit passes to the process, `keys`
    /// has the name of the variable and the key's file.
    pub(super) fn command(&self, program: impl AsRef<OsStr>, keys: &[(String, PathBuf)]) -> Command {
        let ProbeAccount::Service(unit) = self else {
            let mut command = Command::new(program);
            // Drop the variables of redlatch, because they are meant for `doctor` itself.
            let is_passed = |(name, _): &(OsString, OsString)| !name.to_string_lossy().starts_with(ENV_PREFIX);
            command.env_clear().envs(environment::all().filter(is_passed)).process_group(0);
            return command;
        };
        // The new session keeps the account away from root's terminal.
        let mut command = Command::new("setsid");
        command.env_clear().envs(unit.variables.clone()).current_dir("/");
        command.args(["unshare", "--mount", "sh", "-ec", ENTER_ACCOUNT, "sh"]);
        command.args([unit.user, unit.group].map(|it| it.to_string()));
        for (number, (variable, file)) in keys.iter().enumerate() {
            command.env(variable, file);
            let (kind, file) = if tpm_encrypted::replaces(file) {
                ("sealed", tpm_encrypted::path_of(file))
            } else {
                ("key", file.clone())
            };
            if unit.passes_keys && belongs_to_root(&file) {
                let copy = format!("/dev/shm/{number}.key");
                command.arg(kind).arg(file).arg(&copy).env(variable, copy);
            }
        }
        for (source, target) in &unit.binds {
            command.args(["bind", source, target]);
        }
        command.arg("--").arg(program);
        command
    }

    /// Whether a file or folder belongs neither to this account nor to root.
    pub(super) fn is_foreign(&self, path: &Path) -> bool {
        let user = match self {
            ProbeAccount::Caller => geteuid().as_raw(),
            ProbeAccount::Service(unit) => unit.user,
        };
        fs::metadata(path).is_ok_and(|metadata| metadata.uid() != 0 && metadata.uid() != user)
    }

    /// Whether this account may run a command that is configured in `file`. A service's account always may. The
    /// caller's account may only if it owns the file.
    pub(super) fn may_run_commands_of(&self, file: &Path) -> bool {
        matches!(self, ProbeAccount::Service(_)) || fs::metadata(file).is_ok_and(|it| it.uid() == geteuid().as_raw())
    }

    /// An empty folder that only this account can use.
    pub(super) fn temporary_folder(&self) -> io::Result<TempDir> {
        let mut builder = tempfile::Builder::new();
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let ProbeAccount::Service(unit) = self else {
            return builder.tempdir();
        };
        let folder = builder.tempdir_in("/var/tmp")?;
        std::os::unix::fs::lchown(folder.path(), Some(unit.user), Some(unit.group))?;
        Ok(folder)
    }
}

impl UnitSettings {
    /// Reads the unit's settings from systemd, so that drop-in files are included. Without systemd, uses the account of
    /// the shipped unit. `None` if the configuration has no unit, or if the account does not exist.
    async fn of(configuration: &Configuration) -> Option<UnitSettings> {
        let ServiceUnit { name, shipped_account } = configuration.unit()?;
        let properties = "--property=User,Environment,BindReadOnlyPaths";
        let shown = standard_output("systemctl", &["show", properties, &name]).await;
        let property = |key| shown.lines().filter_map(move |it| it.strip_prefix::<&str>(key)).flat_map(split_words);
        let account = property("User=").next().unwrap_or_else(|| shipped_account.to_owned());
        let entry = standard_output("getent", &["passwd", &account]).await;
        let [_, _, user, group, _, home, _] = entry.trim().split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        let pair = |(first, second): (&str, &str)| (first.to_owned(), second.to_owned());
        let defaults = [("PATH", UNIT_PATH), ("HOME", home), ("USER", account.as_str())].map(pair);
        let configured = property("Environment=").filter_map(|it| it.split_once('=').map(pair));
        let binds = property("BindReadOnlyPaths=").filter_map(|bind| {
            let mut parts = bind.trim_start_matches('-').split(':');
            let source = parts.next()?;
            let target = parts.next()?;
            Some((source.to_owned(), target.to_owned()))
        });
        Some(UnitSettings {
            user: user.parse().ok()?,
            group: group.parse().ok()?,
            variables: defaults.into_iter().chain(configured).collect(),
            passes_keys: belongs_to_root(&configuration.path),
            binds: binds.collect(),
            account,
        })
    }
}

/// Whether root owns a file and every folder above it. Another owner could choose which file root copies.
fn belongs_to_root(file: &Path) -> bool {
    file.ancestors().all(|path| fs::metadata(path).is_ok_and(|it| it.uid() == 0))
}

/// Splits the value of a systemd property into words. A word with special characters is in double quotes.
fn split_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    let mut characters = text.chars().chain([' ']);
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' => word.extend(characters.next()),
            ' ' if !is_quoted => words.push(std::mem::take(&mut word)),
            other => word.push(other),
        }
    }
    words.retain(|it| !it.is_empty());
    words
}

/// Runs a program as the caller, and returns its standard output. Empty if the program cannot run.
async fn standard_output(program: &str, arguments: &[&str]) -> String {
    let output = run(ProbeAccount::Caller.command(program, &[]).args(arguments), LOCAL_TIMEOUT).await;
    output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default()
}

/// Runs a command of [`ProbeAccount::command`]. After the timeout, kills the program and its helpers.
pub(super) async fn run(command: &mut Command, timeout: Duration) -> io::Result<Output> {
    let child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let group = child.id().and_then(|it| Pid::from_raw(it.cast_signed()));
    world::timeout(timeout, child.wait_with_output()).await.unwrap_or_else(|late| {
        if let Some(group) = group {
            kill_process_group(group, Signal::KILL).ignore("fails only if the process has ended");
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, late.to_string()))
    })
}
