//! The kinds of processes in a development organism, and where each kind has its configuration files in the organism's
//! folder. `redlatch dev` uses this to find and start the processes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_types::limits::RUN_PARTIES_MAX;

use crate::found::configs::{BRAIN_FILE, EFFECTOR_FILE, FORGE_FILE};

/// A kind of process: its configuration file, made by `init --dev`, and its executable.
pub(crate) struct ProcessKind {
    pub(crate) role: &'static str,
    /// Folder that contains the configuration file, or one subfolder for each process.
    pub(crate) subfolder: &'static str,
    /// Name of the configuration file.
    pub(crate) file: &'static str,
    pub(crate) binary: &'static str,
}

/// The kinds that start first, in the order of their start. The kinds further below start later.
pub(crate) const PROCESS_KINDS: [ProcessKind; 5] = [
    ProcessKind { role: "node", subfolder: "nodes", file: "node.toml", binary: "redlatch-node" },
    ProcessKind { role: "verifier", subfolder: "verifiers", file: "verifier.toml", binary: "redlatch-verifier" },
    ProcessKind { role: "actuator", subfolder: "actuator", file: "actuator.toml", binary: "redlatch-actuator" },
    ProcessKind { role: "sentinel", subfolder: "sentinel", file: "sentinel.toml", binary: "redlatch-sentinel" },
    RUNNER,
];
/// A runner, worker or reviewer.
pub(crate) const RUNNER: ProcessKind =
    ProcessKind { role: "runner", subfolder: "clients", file: "runner.toml", binary: "redlatch-runner" };

/// The relay, which is the git gate for a forge. It starts last. Nothing waits until it is ready, because it stays
/// unready as long as a branch on the forge has drifted.
pub(crate) const RELAY: ProcessKind =
    ProcessKind { role: "relay", subfolder: "clients", file: FORGE_FILE, binary: "redlatch" };

/// An effector. It starts after its admission.
pub(crate) const EFFECTOR: ProcessKind =
    ProcessKind { role: "effector", subfolder: "clients", file: EFFECTOR_FILE, binary: "redlatch" };
/// The brain's service. It starts after its admission.
pub(crate) const BRAIN: ProcessKind =
    ProcessKind { role: "brain", subfolder: "clients", file: BRAIN_FILE, binary: "redlatch-brain" };

/// The configuration of every gate.
pub(crate) const GATE_FILE: &str = "gate.toml";
pub(crate) const GATE: ProcessKind =
    ProcessKind { role: "gate", subfolder: "clients", file: GATE_FILE, binary: "redlatch" };

/// The path of the bare repository that a git gate with hooks protects. `file` is the gate's configuration, and
/// `folder` is the organism's folder. `None` if the gate is a relay, or if the repository is not in that folder.
pub(crate) fn repository(file: &Path, folder: &Path) -> Option<PathBuf> {
    let config: serde_json::Value = config::load(&Sources::none().file(file)).ok()?;
    let path = folder.join(format!("repositories/{}.git", config["repository"].as_str()?));
    path.canonicalize().ok().filter(|_| !file.with_file_name(FORGE_FILE).exists())
}

/// The possible names of the services with this role, in order: `ROLE`, `ROLE-2`, `ROLE-3` and so on.
pub(crate) fn names(role: &'static str) -> impl Iterator<Item = String> {
    let later = (2..=RUN_PARTIES_MAX).map(move |number| format!("{role}-{number}"));
    [role.to_owned()].into_iter().chain(later)
}

/// The configuration file of each node in `folder`, by name.
///
/// # Errors
/// [`Failure`] if the folder has no organism.
pub fn nodes(folder: &Path) -> Result<BTreeMap<String, PathBuf>, Failure> {
    configurations(folder, &PROCESS_KINDS[0])
}

pub(crate) struct ConfiguredProcess {
    pub(crate) kind: ProcessKind,
    pub(crate) file: PathBuf,
}

/// The kind and the configuration file of the process with this name.
pub(crate) fn find(folder: &Path, name: &str) -> Result<ConfiguredProcess, Failure> {
    // A relay and an effector also have a `gate.toml`, so the kind `GATE` is tried last.
    for kind in PROCESS_KINDS.into_iter().chain([RELAY, EFFECTOR, BRAIN, GATE]) {
        if let Some(file) = configurations(folder, &kind)?.remove(name) {
            return Ok(ConfiguredProcess { kind, file });
        }
    }
    Err(no_process(name))
}

pub(crate) fn no_process(name: &str) -> Failure {
    Failure::new(ExitCode::Error, format!("no process is named {name}"))
}

/// Names and configuration files of all processes of one kind.
pub(crate) fn configurations(folder: &Path, kind: &ProcessKind) -> Result<BTreeMap<String, PathBuf>, Failure> {
    let folder_of_kind = folder.join(kind.subfolder);
    let only_file = folder_of_kind.join(kind.file);
    if only_file.is_file() {
        return Ok(BTreeMap::from([(kind.role.to_owned(), only_file)]));
    }
    let unreadable = |error: std::io::Error| {
        let text = format!("{} contains no organism: {error}", folder.display());
        Failure::new(ExitCode::Usage, text).hint("to create one, run redlatch dev with an empty or new folder")
    };
    let found = std::fs::read_dir(&folder_of_kind).map_err(unreadable)?.filter_map(|entry| {
        let entry = entry.ok()?;
        let file = entry.path().join(kind.file);
        let name = entry.file_name().into_string().ok()?;
        file.is_file().then_some((name, file))
    });
    Ok(found.collect())
}
