//! One process of a development organism: its command, its addresses and its readiness.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_terminal::output;
use tokio::process::Command;

use super::child::Child;
use crate::found::configs::{BRAIN_FILE, EFFECTOR_FILE, FORGE_FILE};
use crate::found::provider::{REVIEWER, WORKER};
use crate::kinds::{self, EFFECTOR, GATE_FILE, ProcessKind, RUNNER, repository};
use crate::services::{binary, page, stdout_of};

/// Pause between two readiness checks.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// After this time, the user learns where to see why a process is not ready.
const SLOW_START: Duration = Duration::from_secs(30);

/// A started process.
pub struct DevProcess {
    /// Its name, such as n1.
    pub name: String,
    pub(super) role: &'static str,
    /// Its executable.
    binary: PathBuf,
    /// Its configuration file.
    pub file: PathBuf,
    /// Listen addresses in its configuration.
    pub(super) listen: BTreeMap<String, SocketAddr>,
    /// Whether this is a node that joins after the founding, without an admission. It cannot become ready before the
    /// roster lists it.
    pub(super) awaits_roster: bool,
    /// Whether persons have admitted this party after the founding.
    pub(super) is_admitted: bool,
    /// The running process.
    pub child: Child,
}

impl DevProcess {
    pub(super) fn start(kind: &ProcessKind, name: &str, file: &Path, folder: &Path) -> Result<Self, Failure> {
        // A relay or an effector has its addresses in the `gate.toml` beside its own file.
        let config_file = if [FORGE_FILE, EFFECTOR_FILE].contains(&kind.file) {
            file.with_file_name("gate.toml")
        } else {
            file.to_owned()
        };
        let config: serde_json::Value = config::load(&Sources::none().file(config_file))?;
        let binary = binary(kind.binary)?;
        // Only the configuration of an admitted party names a roster file.
        let is_admitted = config["tls"]["roster"].as_str().is_some_and(|it| !it.is_empty());
        Ok(DevProcess {
            name: name.to_owned(),
            role: [WORKER, REVIEWER].into_iter().find(|it| config[*it].is_object()).unwrap_or(kind.role),
            file: file.to_owned(),
            listen: listen(&config),
            awaits_roster: !is_admitted && config["number"].as_u64().is_some_and(|it| it > 0),
            is_admitted,
            child: start_child(name, &binary, file, folder)?,
            binary,
        })
    }

    /// Starts the process again after it has ended.
    pub fn restart(&mut self, folder: &Path) -> Result<(), Failure> {
        self.child = start_child(&self.name, &self.binary, &self.file, folder)?;
        Ok(())
    }

    pub(super) fn is_ended_non_node(&mut self) -> bool {
        self.role != "node" && self.child.ended().is_some()
    }

    /// The address of one key in the `[listen]` section.
    pub(super) fn address(&self, key: &str) -> Result<SocketAddr, Failure> {
        self.listen.get(key).copied().ok_or_else(|| {
            let text = format!("`listen.{key}` is not set in the configuration of {}", self.name);
            Failure::new(ExitCode::Usage, text)
        })
    }

    /// Waits until the process is ready.
    ///
    /// # Errors
    /// [`Failure`] if the process ends, or is not ready `within` this time.
    pub async fn until_ready(&mut self, within: Duration) -> Result<(), Failure> {
        let started = Monotonic::now();
        let address = self.address("diagnostics")?;
        let mut has_warned = false;
        loop {
            let (ready, page) = match page(address, "/readyz").await {
                Ok(page) => (page.status == 200, page.body),
                Err(error) => (false, error.to_string()),
            };
            if ready {
                return Ok(());
            }
            if let Some(failure) = self.child.failure(&self.name) {
                return Err(failure);
            }
            if started.elapsed() > within {
                let page = page.trim().replace('\n', "; ");
                let text = format!("{} is not ready: {page}", self.name);
                return Err(Failure::new(ExitCode::Unavailable, text)
                    .hint(format!("see its log: {}", self.child.log().display())));
            }
            if !has_warned && started.elapsed() > SLOW_START {
                output::note(&format!("the process {} is slow to start; http://{address}/readyz says why", self.name));
                has_warned = true;
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }
}

/// How to run one process of an organism, for a caller that runs it inside another command.
pub struct ProcessCommand {
    binary: PathBuf,
    /// Its configuration file.
    pub file: PathBuf,
    folder: PathBuf,
}

impl ProcessCommand {
    /// The program of the process with this name, in the organism in `folder`.
    ///
    /// # Errors
    /// [`Failure`] if the organism has no such process, or if its executable is missing.
    pub fn find(folder: &Path, name: &str) -> Result<ProcessCommand, Failure> {
        let kinds::ConfiguredProcess { kind, file } = kinds::find(folder, name)?;
        let binary =
            binary(kind.binary).map_err(|failure| failure.hint("install all programs of redlatch into one folder"))?;
        Ok(ProcessCommand { binary, file, folder: folder.to_owned() })
    }

    /// Appends the executable and its arguments to a command such as `ip netns exec n1`.
    pub fn append_to(&self, wrapper: &mut Command) -> Result<(), Failure> {
        configure(wrapper.arg(&self.binary), &self.file, &self.folder)
    }
}

/// Starts an executable of redlatch with its configuration file.
fn start_child(name: &str, binary: &Path, file: &Path, folder: &Path) -> Result<Child, Failure> {
    let mut command = Command::new(binary);
    configure(&mut command, file, folder)?;
    Child::start(name, command, folder)
}

/// Sets the arguments and the current folder of the process with this configuration file.
fn configure(command: &mut Command, file: &Path, folder: &Path) -> Result<(), Failure> {
    let file = std::path::absolute(file).map_err(|error| {
        let text = format!("cannot find {}: {error}", file.display());
        Failure::new(ExitCode::Error, text)
    })?;
    // Start in the folder of the file, so that relative paths in it mean the same files everywhere.
    command.current_dir(file.parent().unwrap_or(folder));
    match file.file_name().and_then(|it| it.to_str()) {
        Some(FORGE_FILE) => command.args(["--config", "gate.toml", "gate", "relay"]),
        Some(EFFECTOR_FILE) => command.args(["--config", "gate.toml", "effect", "serve"]),
        Some(GATE_FILE) => {
            command.args(["--config", "gate.toml", "gate", "watch", "--repo"]).args(repository(&file, folder))
        }
        Some(BRAIN_FILE) => command.args(["serve", "--config"]).arg(&file),
        _ => command.arg("--config").arg(&file),
    };
    Ok(())
}

/// Returns the addresses in the `[listen]` section of a configuration, and the top-level `diagnostics` address that a
/// gate has instead. Skips invalid entries, because the process itself validates its configuration.
fn listen(config: &serde_json::Value) -> BTreeMap<String, SocketAddr> {
    let section = config["listen"].as_object().into_iter().flatten();
    let address = |(key, value): (&String, &serde_json::Value)| Some((key.clone(), value.as_str()?.parse().ok()?));
    let gate_diagnostics = config.as_object().and_then(|it| it.get_key_value("diagnostics"));
    section.chain(gate_diagnostics).filter_map(address).collect()
}

/// Checks that a runner can start its sandbox on this machine. Call it before anything is created or started.
///
/// # Errors
/// [`Failure`] with the remedy.
pub async fn check_sandbox() -> Result<(), Failure> {
    let failed =
        |what: &dyn std::fmt::Display| Failure::new(ExitCode::Error, format!("cannot try the sandbox: {what}"));
    let mut runner = Command::new(binary(RUNNER.binary)?);
    let output = runner.arg("probe").kill_on_drop(true).output().await.map_err(|it| failed(&it))?;
    let printed = stdout_of(&output).map_err(|it| failed(&it))?;
    match serde_json::from_str::<Option<(String, String)>>(&printed).map_err(|it| failed(&it))? {
        Some((reason, remedy)) => Err(Failure::usage(reason).hint(remedy)),
        None => Ok(()),
    }
}

/// Runs `redlatch --dir FOLDER` with these arguments, and returns its standard output. If the command fails, the
/// failure contains its standard error.
pub(super) async fn run_tool(folder: &Path, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
    // The effector's executable is `redlatch` itself.
    let mut tool = Command::new(binary(EFFECTOR.binary)?);
    tool.env_remove(config::ENV_FILE).arg("--dir").arg(folder).args(arguments).kill_on_drop(true);
    let errors = match tool.output().await {
        Ok(output) if output.status.success() => return Ok(output.stdout),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(ExitCode::Error, format!("redlatch {} has failed: {errors}", arguments.join(" "))))
}
