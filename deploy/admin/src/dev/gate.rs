//! The service of each gate whose repository is in the organism's folder.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::config::{self, Sources};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_terminal::Common;

use super::{FORGE_FILE, POLL_INTERVAL, Process, ProcessKind, configurations};

/// The configuration of every gate.
pub(super) const GATE_FILE: &str = "gate.toml";
const GATE: ProcessKind = ProcessKind { role: "gate", place: "clients", file: GATE_FILE, binary: "redlatch" };
/// How long `ready` waits for a service. Agents land by themselves until it runs.
const START_WAIT: Duration = Duration::from_secs(10);

/// The repository of a gate with hooks, if the organism's folder has it.
pub(super) fn repository(file: &Path, folder: &Path) -> Option<PathBuf> {
    let config: serde_json::Value = config::load(&Sources::none().file(file)).ok()?;
    let path = folder.join(format!("repositories/{}.git", config["repository"].as_str()?));
    path.canonicalize().ok().filter(|_| !file.with_file_name(FORGE_FILE).exists())
}

/// Starts the services, and waits until they carry the landing queue.
pub(super) async fn start(folder: &Path, processes: &mut Vec<Process>, operator: &Common) -> Result<(), Failure> {
    for (name, file) in configurations(folder, &GATE)?.into_iter().filter(|(_, it)| repository(it, folder).is_some()) {
        processes.push(Process::start(&GATE, &name, &file, folder)?);
        let client = operator.client("operator")?;
        let started = Monotonic::now();
        while started.elapsed() < START_WAIT && client.queue().await.is_ok_and(|it| !it.carriers.contains(&name)) {
            world::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
