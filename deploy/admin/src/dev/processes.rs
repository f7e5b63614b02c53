//! The handle for the processes of a development organism: starts, awaits, kills, restarts and stops them by name.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_terminal::{CommonOptions, check_not_copied};

use super::child;
use super::process::{DevProcess, POLL_INTERVAL};
use crate::kinds::{GATE, PROCESS_KINDS, ProcessKind, RUNNER, configurations, no_process, repository};

/// The processes of one development organism. Dropping this value kills them.
pub struct Processes {
    folder: PathBuf,
    pub(super) started: Vec<DevProcess>,
}

impl Processes {
    /// A handle for the organism in `folder`. Starts nothing.
    pub fn new(folder: &Path) -> Processes {
        Processes { folder: folder.to_owned(), started: Vec::new() }
    }

    /// Starts the nodes, the verifiers, the actuator, the sentinel and the runners. Does not wait for them.
    pub fn start(&mut self) -> Result<(), Failure> {
        self.start_kinds(&PROCESS_KINDS)
    }

    pub(super) fn start_kinds(&mut self, kinds: &[ProcessKind]) -> Result<(), Failure> {
        self.started.extend(start_kinds(&self.folder, kinds)?);
        Ok(())
    }

    /// Starts the service of each git gate that has its repository in the organism's folder. Waits at most `within`
    /// until each service has begun to process the landing queue. Until then, agents land without the queue.
    pub async fn start_gates(&mut self, operator: &CommonOptions, within: Duration) -> Result<(), Failure> {
        for (name, file) in configurations(&self.folder, &GATE)? {
            if repository(&file, &self.folder).is_none() {
                continue;
            }
            self.started.push(DevProcess::start(&GATE, &name, &file, &self.folder)?);
            let client = operator.client("operator")?;
            let begun = Monotonic::now();
            while begun.elapsed() < within && client.queue().await.is_ok_and(|it| !it.carriers.contains(&name)) {
                world::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// All processes in the order of their start, including those that have ended.
    pub fn all(&self) -> &[DevProcess] {
        &self.started
    }

    /// The process with this name.
    pub fn get(&self, name: &str) -> Option<&DevProcess> {
        self.started.iter().find(|it| it.name == name)
    }

    fn index_of(&self, name: &str) -> Result<usize, Failure> {
        self.started.iter().position(|it| it.name == name).ok_or_else(|| no_process(name))
    }

    /// Waits until every process is ready.
    ///
    /// # Errors
    /// [`Failure`] if a process ends, or is not ready `within` this time.
    pub async fn until_ready(&mut self, within: Duration) -> Result<(), Failure> {
        for process in &mut self.started {
            process.until_ready(within).await?;
        }
        Ok(())
    }

    /// Kills a process without warning, and waits until it has ended.
    ///
    /// # Errors
    /// [`Failure`] if no process has this name.
    pub async fn kill(&mut self, name: &str) -> Result<(), Failure> {
        let index = self.index_of(name)?;
        self.started[index].child.kill().await;
        Ok(())
    }

    /// Starts a killed process again with its data, and waits until it is ready.
    ///
    /// # Errors
    /// [`Failure`] if no process has this name, or if the process is not ready `within` this time.
    pub async fn restart(&mut self, name: &str, within: Duration) -> Result<(), Failure> {
        let index = self.index_of(name)?;
        let process = &mut self.started[index];
        process.restart(&self.folder)?;
        process.until_ready(within).await
    }

    /// Starts the runners, workers and reviewers with these configuration files. If such a service already runs, stops
    /// it first.
    pub(super) async fn restart_runners(&mut self, files: &[PathBuf], within: Duration) -> Result<(), Failure> {
        for (name, file) in configurations(&self.folder, &RUNNER)?.into_iter().filter(|(_, file)| files.contains(file))
        {
            stop(&mut Vec::from_iter(self.started.extract_if(.., |it| it.file == file))).await;
            let mut process = DevProcess::start(&RUNNER, &name, &file, &self.folder)?;
            process.until_ready(within).await?;
            self.started.push(process);
        }
        Ok(())
    }

    /// Stops and forgets the processes with this role. Returns their configuration files.
    pub(super) async fn stop_role(&mut self, role: &str) -> Vec<PathBuf> {
        let mut processes = Vec::from_iter(self.started.extract_if(.., |it| it.role == role));
        stop(&mut processes).await;
        processes.iter().map(|it| it.file.clone()).collect()
    }

    /// Asks all processes to stop, and waits until they have ended. Kills those that take too long.
    pub async fn stop(&mut self) {
        stop(&mut self.started).await;
    }

    /// Like [`Processes::stop`], for destructors. Blocks the thread.
    pub fn stop_now(&mut self) {
        child::stop_now(self.started.iter_mut().map(|it| &mut it.child).collect());
    }
}

/// Starts all processes of the organism in `folder`.
pub fn start(folder: &Path) -> Result<Vec<DevProcess>, Failure> {
    start_kinds(folder, &PROCESS_KINDS)
}

pub(crate) fn start_without_nodes(folder: &Path) -> Result<Vec<DevProcess>, Failure> {
    start_kinds(folder, &PROCESS_KINDS[1..])
}

/// Asks processes to stop, and waits until all have ended.
pub async fn stop(processes: &mut [DevProcess]) {
    child::stop(processes.iter_mut().map(|it| &mut it.child).collect()).await;
}

fn start_kinds(folder: &Path, kinds: &[ProcessKind]) -> Result<Vec<DevProcess>, Failure> {
    let mut processes = Vec::new();
    for kind in kinds {
        for (name, file) in configurations(folder, kind)? {
            check_not_copied(folder, &file)?;
            processes.push(DevProcess::start(kind, &name, &file, folder)?);
        }
    }
    Ok(processes)
}
