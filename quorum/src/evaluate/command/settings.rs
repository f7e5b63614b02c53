//! Settings of the evaluators `command/NAME`, and checks that this machine can enforce them.
//!
//! The verifier tests the sandbox when it starts, and in `config check`. If the kernel lacks a protection, the
//! evaluator is refused, unless `may_lack` names that protection.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::setup::SetupFailure;
use redlatch_types::Name;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::CommandEvaluator;
use super::sandbox::{self, ProgramLimits, Protection, SYSTEM_PATHS, SandboxPlan};
use crate::evaluate::git::Quarantine;

/// The section of all commands.
const KEY: &str = "evaluate.command";

/// One evaluator `command/NAME`: the section `[evaluate.command.NAME]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct CommandConfig {
    /// Absolute path of the program.
    pub program: PathBuf,
    /// Its arguments.
    pub arguments: Vec<String>,
    /// Files and folders that the program may read and execute, besides the system's programs and libraries.
    pub read: Vec<PathBuf>,
    /// Whether the program may read the clone with the candidate.
    pub clone: bool,
    /// Whether the program may connect to other machines.
    pub network: bool,
    /// Time limit in milliseconds, including the wait for other runs to end. A later answer does not count as a
    /// verdict.
    pub deadline_ms: u64,
    /// Maximum number of concurrent runs. Further runs wait.
    pub runs_max: usize,
    /// Processor time of each process of the program, in seconds.
    pub cpu_seconds_max: u64,
    /// Address space of each process of the program, in bytes.
    pub memory_bytes_max: u64,
    /// Maximum number of processes and threads at once.
    pub processes_max: u64,
    /// Largest file that the program may write, in bytes.
    pub file_bytes_max: u64,
    /// Protections without which the program may still run, if the kernel lacks them: `files`, `signals`.
    pub may_lack: Vec<Protection>,
}

impl Default for CommandConfig {
    fn default() -> CommandConfig {
        CommandConfig {
            program: PathBuf::new(),
            arguments: Vec::new(),
            read: Vec::new(),
            clone: false,
            network: false,
            deadline_ms: 15_000,
            runs_max: 2,
            cpu_seconds_max: 10,
            memory_bytes_max: 1 << 30,
            processes_max: 64,
            file_bytes_max: 64 << 20,
            may_lack: Vec::new(),
        }
    }
}

/// What the verifier provides to a command evaluator, besides its settings.
pub struct SandboxHost<'a> {
    /// The binary that contains the sandbox: [`sandbox::OWN_BINARY`].
    pub binary: &'a Path,
    /// Folders and files that no program may read: the verifier's data and keys.
    pub hidden: &'a [PathBuf],
    /// The clones of candidates.
    pub quarantine: &'a Arc<Quarantine>,
    /// The deadline that applies to every evaluator. The command's own `deadline_ms` must be shorter.
    pub deadline: Duration,
}

impl CommandConfig {
    /// Creates the evaluator `command/NAME`.
    ///
    /// # Errors
    /// [`SetupFailure::Setting`] if a setting is invalid, would expose a hidden file, or cannot be enforced on this
    /// machine.
    pub fn evaluator(&self, name: &str, host: &SandboxHost<'_>) -> Result<CommandEvaluator, SetupFailure> {
        let refuse = |what: String| SetupFailure::setting(KEY, format!("{name}: {what}"));
        let full_name = Name::new(&format!("command/{name}")).map_err(|error| refuse(error.to_string()))?;
        self.sandboxed(full_name, host).map_err(refuse)
    }

    /// Like [`CommandConfig::evaluator`], with any name. The error is a sentence.
    pub(in crate::evaluate) fn sandboxed(
        &self,
        name: Name,
        host: &SandboxHost<'_>,
    ) -> Result<CommandEvaluator, String> {
        self.check(host)?;
        let plan = SandboxPlan {
            program: self.program.clone(),
            arguments: self.arguments.clone(),
            read: self.read.clone(),
            write: Vec::new(),
            scratch: std::env::temp_dir(),
            network: self.network,
            limits: ProgramLimits {
                cpu_seconds: self.cpu_seconds_max,
                memory_bytes: self.memory_bytes_max,
                processes: self.processes_max,
                file_bytes: self.file_bytes_max,
            },
            may_lack: self.may_lack.clone(),
        };
        sandbox::probe(host.binary, &plan)?;
        Ok(CommandEvaluator {
            name,
            binary: host.binary.to_owned(),
            plan,
            quarantine: self.clone.then(|| Arc::clone(host.quarantine)),
            deadline: Duration::from_millis(self.deadline_ms),
            run_slots: Arc::new(Semaphore::new(self.runs_max)),
        })
    }

    fn check(&self, host: &SandboxHost<'_>) -> Result<(), String> {
        if !self.program.is_absolute() || !self.program.is_file() {
            return Err("program must be the absolute path of a file".to_owned());
        }
        let deadline = host.deadline.as_millis();
        if self.deadline_ms == 0 || u128::from(self.deadline_ms) >= deadline {
            return Err(format!("deadline_ms must be above 0 and below {deadline}"));
        }
        let minimums = [
            ("runs_max", self.runs_max as u64, 1),
            ("cpu_seconds_max", self.cpu_seconds_max, 1),
            ("memory_bytes_max", self.memory_bytes_max, 64 << 20),
            ("processes_max", self.processes_max, 1),
        ];
        if let Some((key, _, least)) = minimums.iter().find(|(_, value, least)| value < least) {
            return Err(format!("{key} must be at least {least}"));
        }
        self.check_hidden(host.hidden)
    }

    /// Checks that no readable path exposes a hidden file. Landlock allows whole folders, with everything in them.
    fn check_hidden(&self, hidden: &[PathBuf]) -> Result<(), String> {
        let hidden = hidden.iter().filter(|path| !path.as_os_str().is_empty());
        let hidden: Vec<PathBuf> = hidden.map(|path| resolve_existing(path)).collect();
        for path in &self.read {
            if !path.is_absolute() {
                return Err(format!("read: {} is not an absolute path", path.display()));
            }
            path.symlink_metadata().map_err(|error| format!("read: {}: {error}", path.display()))?;
        }
        let system = SYSTEM_PATHS.iter().map(PathBuf::from);
        let readable = system.chain(self.read.iter().cloned()).chain([self.program.clone()]);
        for path in readable {
            let real = resolve_existing(&path);
            // The readable path must neither contain a hidden path, nor lie inside one.
            let found = hidden.iter().find(|secret| secret.starts_with(&real) || real.starts_with(secret));
            if let Some(found) = found {
                let path = path.display();
                let found = found.display();
                return Err(format!("a program that may read {path} would see {found}"));
            }
        }
        Ok(())
    }
}

/// Resolves symbolic links in the existing part of a path. The data folder may not exist yet.
fn resolve_existing(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let mut missing_names = Vec::new();
    for ancestor in path.ancestors() {
        if let Ok(real) = ancestor.canonicalize() {
            return missing_names.iter().rev().fold(real, |path, name| path.join(name));
        }
        missing_names.extend(ancestor.file_name());
    }
    path
}
