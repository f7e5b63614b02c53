//! A development organism for one benchmark: nine processes in a temporary folder of the current folder.
//!
//! ```text
//!   start ─▶ init ─▶ nine processes ─▶ the verifiers' key ─▶ pause, resume, kill, restart ─▶ drop: stopped and deleted
//! ```
//!
//! The current folder decides which disk is measured. In the default organism for benchmarks, a policy clause decides
//! all landings below `refs/bench/`. So a benchmark can freeze intents for these refs without starting ballots.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_admin::dev::{self, DevProcess, Processes};
use redlatch_admin::found::init::{self, InitOptions};
use redlatch_base::exit::ExitCode;
use redlatch_base::waiting::waiting_for;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_terminal::{CommonOptions, ExitResult, output};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpriority_process, setpriority_process};
use tempfile::TempDir;

use super::usage;

/// Timeout for a process to become ready, and for the verifiers to create their key.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// Pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often a start is tried if another program takes one of the chosen ports.
pub(super) const STARTS_MAX: usize = 3;

/// A development organism that this command has made and started. Dropping it stops and deletes everything.
pub(super) struct BenchOrganism {
    processes: Processes,
    folder: PathBuf,
    /// Contains the organism's folder, and is deleted after the processes have stopped.
    _temporary: TempDir,
}

impl BenchOrganism {
    /// Creates and starts an organism in a private temporary folder of the current folder.
    ///
    /// # Errors
    /// [`Failure`] if the folder cannot be written, or if a process does not become ready.
    pub(super) async fn start() -> Result<BenchOrganism, Failure> {
        BenchOrganism::start_as(&InitOptions::for_benchmarks()?).await
    }

    /// Like [`BenchOrganism::start`], for an organism of another shape.
    pub(super) async fn start_as(shape: &InitOptions) -> Result<BenchOrganism, Failure> {
        let mut starts = 1;
        loop {
            match BenchOrganism::try_start(shape).await {
                Err(failure) if lost_port(&failure) && starts < STARTS_MAX => starts += 1,
                started => return started,
            }
        }
    }

    async fn try_start(shape: &InitOptions) -> Result<BenchOrganism, Failure> {
        let temporary = temporary_folder()?;
        let folder = temporary.path().join("organism");
        output::note(&format!("starting an organism in {}", folder.display()));
        init::make(&folder, shape)?;
        let mut organism = BenchOrganism { processes: Processes::new(&folder), folder, _temporary: temporary };
        organism.processes.start()?;
        organism.until_ready().await?;
        organism.until_quorum_key().await?;
        Ok(organism)
    }

    /// Waits until every process is ready.
    ///
    /// # Errors
    /// [`Failure`] if a process ends or takes too long.
    pub(super) async fn until_ready(&mut self) -> Result<(), Failure> {
        // Remove the hint, because it points to a log that is deleted with the temporary folder.
        self.processes.until_ready(READY_TIMEOUT).await.map_err(|it| Failure { hint: None, ..it })
    }

    /// Waits until the verifiers have created their common key. Before that, they cannot decide.
    async fn until_quorum_key(&self) -> Result<(), Failure> {
        let _waiting = waiting_for("the key that the four verifiers create together");
        let common = CommonOptions { deadline: READY_TIMEOUT.as_secs(), ..CommonOptions::of_folder(&self.folder) };
        let client = common.client("operator")?;
        let begun = Monotonic::now();
        while client.in_force().await?.epoch.quorum_key_epoch.0 == 0 {
            if begun.elapsed() > READY_TIMEOUT {
                let text = "the verifiers have not created their common key in time";
                return Err(Failure::new(ExitCode::Unavailable, text));
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns a copy of the global options `common` that points to this organism, and selects no subject.
    pub(super) fn common(&self, common: &CommonOptions) -> CommonOptions {
        CommonOptions { config: None, dir: Some(self.folder.clone()), subject: None, ..common.clone() }
    }

    /// Names of all processes: `n1`, `n2`, `n3`, `v1` to `v4`, `actuator`, `sentinel`.
    pub(super) fn names(&self) -> Vec<String> {
        self.processes.all().iter().map(|it| it.name.clone()).collect()
    }

    /// The organism's folder, for `--dir`.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The log of a process. Empty if the process or its log does not exist.
    pub(super) fn log(&self, name: &str) -> String {
        self.processes
            .get(name)
            .and_then(|process| std::fs::read_to_string(process.child.log()).ok())
            .unwrap_or_default()
    }

    /// Stops the execution of processes until [`BenchOrganism::resume`].
    pub(super) fn pause(&self, names: &[&str]) {
        self.signal(names, Signal::STOP);
    }

    /// Lets paused processes continue.
    pub(super) fn resume(&self, names: &[&str]) {
        self.signal(names, Signal::CONT);
    }

    /// Lowers the priority of processes, until they are started again.
    ///
    /// # Errors
    /// [`Failure`] if a process has ended.
    pub(super) fn lower_priority(&self, names: &[&str], steps: i32) -> Result<(), Failure> {
        let lower = |process: &DevProcess| lower_priority(process.child.pid(), steps);
        self.named(names)
            .try_for_each(lower)
            .map_err(|error| Failure::new(ExitCode::Error, format!("cannot lower the priority of a process: {error}")))
    }

    fn signal(&self, names: &[&str], signal: Signal) {
        for process in self.named(names) {
            process.child.signal(signal);
        }
    }

    fn named(&self, names: &[&str]) -> impl Iterator<Item = &DevProcess> {
        let processes = self.processes.all().iter();
        processes.filter(move |it| names.contains(&it.name.as_str()))
    }

    /// Kills a process without warning, and waits until it has ended.
    ///
    /// # Errors
    /// [`Failure`] if no process has this name.
    pub(super) async fn kill(&mut self, name: &str) -> Result<(), Failure> {
        self.processes.kill(name).await
    }

    /// Starts a killed process again with its data. Returns the time until it is ready.
    ///
    /// # Errors
    /// [`Failure`] if no process has this name, or if it does not become ready.
    pub(super) async fn restart(&mut self, name: &str) -> Result<Duration, Failure> {
        let begun = Monotonic::now();
        self.processes.restart(name, READY_TIMEOUT).await?;
        Ok(begun.elapsed())
    }

    /// Starts all processes again, together with those that were admitted since the start.
    pub(super) async fn restart_all(&mut self) -> Result<(), Failure> {
        self.processes.stop().await;
        self.processes = Processes::new(&self.folder);
        self.processes.start()?;
        self.until_ready().await
    }

    /// Processor time that the processes have used since their start, in user and system mode. Includes programs that
    /// they have run, such as git.
    pub(super) fn cpu_seconds(&self, names: &[&str]) -> f64 {
        usage::cpu_seconds(&Vec::from_iter(self.named(names).map(|it| it.child.pid())))
    }

    /// The ids of all processes.
    pub(super) fn pids(&self) -> Vec<u32> {
        self.processes.all().iter().map(|it| it.child.pid()).collect()
    }

    /// Memory that a process has in RAM. 0 if it does not run.
    pub(super) fn resident_bytes(&self, name: &str) -> u64 {
        self.processes.get(name).map_or(0, |process| usage::resident_bytes(process.child.pid()))
    }

    /// Disk space that the data folder of a process takes.
    pub(super) fn disk_bytes(&self, name: &str) -> u64 {
        self.processes.get(name).map_or(0, |process| disk_bytes(&process.file.with_file_name("data")))
    }
}

impl Drop for BenchOrganism {
    fn drop(&mut self) {
        output::note("stopping the benchmark's organism and deleting its folder");
        self.processes.stop_now();
    }
}

/// Runs a benchmark until the user stops the command. Then the benchmark is dropped, and all of its processes stop.
///
/// # Errors
/// [`Failure`] of the benchmark, or if the user has stopped it.
pub(super) async fn until_stopped(benchmark: impl Future<Output = ExitResult>) -> ExitResult {
    tokio::select! {
        biased;
        () = dev::stopped() => Err(Failure::new(ExitCode::Error, "interrupted")),
        done = benchmark => done,
    }
}

/// Whether a process could not start because another program has taken its port.
pub(super) fn lost_port(failure: &Failure) -> bool {
    // The error messages of both redlatch and etcd contain these words.
    failure.text.contains("already in use")
}

/// A private temporary folder in the current folder.
pub(super) fn temporary_folder() -> Result<TempDir, Failure> {
    let unusable = |error: std::io::Error| {
        let text = format!("cannot create a temporary folder in the current folder: {error}");
        Failure::new(ExitCode::Usage, text)
    };
    let current = Path::new(".").canonicalize().map_err(unusable)?;
    tempfile::Builder::new().prefix("redlatch-bench-").tempdir_in(current).map_err(unusable)
}

/// Disk space below a path. Files that a process deletes meanwhile do not count.
fn disk_bytes(path: &Path) -> u64 {
    let Ok(metadata) = path.symlink_metadata() else {
        return 0;
    };
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let below: u64 = entries.map(|it| disk_bytes(&it.path())).sum();
    // The system counts in blocks of 512 bytes.
    metadata.blocks() * 512 + below
}

/// Adds `steps` to the niceness of each thread of a process, so the threads keep their relative priorities. Linux
/// stores a niceness for each thread, and a new thread inherits the niceness of the thread that creates it.
fn lower_priority(pid: u32, steps: i32) -> std::io::Result<()> {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let id = thread?.file_name().to_string_lossy().parse().ok();
        let lower = |thread| setpriority_process(Some(thread), getpriority_process(Some(thread))? + steps);
        match id.and_then(Pid::from_raw).map(lower) {
            // The thread has ended meanwhile.
            None | Some(Err(Errno::SRCH)) => {}
            Some(result) => result?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowers_the_priority_of_another_process_only() {
        let own = getpriority_process(None).expect("a niceness");
        let mut cat = std::process::Command::new("cat");
        let mut child = cat.stdin(std::process::Stdio::piped()).spawn().expect("a process");
        lower_priority(child.id(), 3).expect("allowed");
        let lowered = getpriority_process(Some(Pid::from_child(&child)));
        child.wait().expect("it ends with its input");
        assert_eq!((lowered, getpriority_process(None)), (Ok((own + 3).min(19)), Ok(own)));
    }
}
