//! Starts and stops the processes of a development organism.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_client::Failure;
use redlatch_terminal::check_not_copied;

use super::child;
use super::kinds::{PROCESS_KINDS, ProcessKind, RUNNER, configurations};
use super::process::Process;

/// Starts the runners, workers and reviewers with these configuration files again.
pub(super) async fn restart_runners(
    folder: &Path,
    files: &[PathBuf],
    processes: &mut Vec<Process>,
    ready: Duration,
) -> Result<(), Failure> {
    for (name, file) in configurations(folder, &RUNNER)?.into_iter().filter(|(_, it)| files.contains(it)) {
        stop(&mut Vec::from_iter(processes.extract_if(.., |it| it.file == file))).await;
        let mut process = Process::start(&RUNNER, &name, &file, folder)?;
        process.until_ready(ready).await?;
        processes.push(process);
    }
    Ok(())
}

/// Starts all processes of the organism in `folder`.
pub fn start(folder: &Path) -> Result<Vec<Process>, Failure> {
    start_kinds(folder, &PROCESS_KINDS)
}

/// Like [`start`], but starts no node.
pub(crate) fn start_parties(folder: &Path) -> Result<Vec<Process>, Failure> {
    start_kinds(folder, &PROCESS_KINDS[1..])
}

/// Asks processes to stop, and waits until all have ended.
pub async fn stop(processes: &mut [Process]) {
    child::stop(processes.iter_mut().map(|it| &mut it.child).collect()).await;
}

pub(super) fn start_kinds(folder: &Path, kinds: &[ProcessKind]) -> Result<Vec<Process>, Failure> {
    let mut processes = Vec::new();
    for kind in kinds {
        for (name, file) in configurations(folder, kind)? {
            check_not_copied(folder, &file)?;
            processes.push(Process::start(kind, &name, &file, folder)?);
        }
    }
    Ok(processes)
}
