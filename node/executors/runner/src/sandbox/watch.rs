//! Starts the command that `launch` has prepared, reads its output, and kills it at a limit on time, output or memory.
//!
//! Without a cgroup, the loop here also measures the command's memory.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, PipeWriter, Read};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::platform;
use redlatch_base::world::Monotonic;
use redlatch_client::attest::TaskEnd;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::Mode;
use rustix::process::{Pid, Signal, kill_process_group};

use super::SandboxProgram;
use super::cgroup::Cgroup;
use super::launch::{self, Launch};
use super::log::BoundedLog;
use crate::config::SandboxConfig;

/// Longest wait for output before the limits are checked again.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
/// What a pipe holds by default.
const PIPE_BYTES: usize = 64 * 1024;
/// How often the memory is added up, if there is no cgroup.
const MEMORY_INTERVAL: Duration = Duration::from_millis(200);
/// How long output is read after the end of the command, while its killed processes still keep the pipe open.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// A shell script that joins the cgroup whose member file is `$0`, unless `$0` is empty, and then becomes the command.
const JOIN_CGROUP: &str = r#"{ [ -z "$0" ] || echo $$ >"$0"; } && exec "$@""#;

pub(super) struct WatchedCommand {
    pub(super) end: TaskEnd,
    pub(super) has_started: bool,
}

/// Runs a command, and blocks until it ends or is stopped. Kills its remaining processes before returning.
pub(super) fn run(
    mut launch: Launch,
    config: &SandboxConfig,
    cgroup: Option<&Cgroup>,
    program: &SandboxProgram,
    is_cancelled: &AtomicBool,
) -> io::Result<WatchedCommand> {
    let (own_messages, stderr) = io::pipe()?;
    let StartedCommand { mut output, mut process } = start(&mut launch, cgroup, stderr)?;
    let mut log = BoundedLog::new(program.masker.clone(), program.live.clone());
    log.whole.clone_from(&program.whole_log);
    let started = Monotonic::now();
    let time_limit = program.time_limit;
    let mut measured_at = started;
    let mut written_at = started;
    let too_much_memory =
        || format!("stopped: the processes need more than {} bytes of memory", config.memory_bytes_max);
    let status = loop {
        let written = log.written();
        if !read(&mut output, &mut log)? {
            // The pipe is closed, so `read` returns at once. Pause here to avoid a busy loop.
            std::thread::park_timeout(Duration::from_millis(2));
        } else if log.written() > written {
            written_at = Monotonic::now();
        }
        if let Some(status) = process.0.try_wait()? {
            break Ok(status);
        } else if is_cancelled.load(Ordering::Relaxed) {
            break Err("cancelled".to_owned());
        } else if started.elapsed() >= time_limit {
            break Err(format!("stopped at the time limit of {} s", time_limit.as_secs()));
        } else if written_at.elapsed() >= program.idle_limit {
            let seconds = program.idle_limit.as_secs();
            break Err(format!("stopped after {seconds} s without output"));
        } else if log.written() > config.output_bytes_max {
            break Err(format!("stopped: the output has more than {} bytes", config.output_bytes_max));
        } else if cgroup.is_none() && measured_at.elapsed() >= MEMORY_INTERVAL {
            if memory_bytes(Pid::from_child(&process.0)) > config.memory_bytes_max {
                break Err(too_much_memory());
            }
            measured_at = Monotonic::now();
        }
    };
    drop(process);
    let ended = Monotonic::now();
    while ended.elapsed() < DRAIN_TIME && read(&mut output, &mut log)? {}
    let status: Result<ExitStatus, String> =
        if cgroup.is_some_and(Cgroup::has_run_out_of_memory) { Err(too_much_memory()) } else { status };
    let messages = available(own_messages)?;
    log.add(&messages);
    let has_started = !launch::has_failed_to_start(&messages);
    let end = TaskEnd { log: log.finish(status.as_ref().err()), status, environment: launch.environment() };
    Ok(WatchedCommand { end, has_started })
}

/// The first process of a command. Dropping it kills its group, and the sandbox dies with it.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        kill_process_group(Pid::from_child(&self.0), Signal::KILL)
            .ignore("fails only if the process has ended already");
        self.0.wait().ignore("fails only if the process has ended");
    }
}

struct StartedCommand {
    output: PipeReader,
    process: ProcessGroup,
}

fn start(launch: &mut Launch, cgroup: Option<&Cgroup>, stderr: PipeWriter) -> io::Result<StartedCommand> {
    let (output, writer) = io::pipe()?;
    // Let everyone write to the pipe, so that a command under another account can open /dev/stderr by its name.
    rustix::fs::fchmod(&writer, Mode::from_raw_mode(0o622))?;
    let mut command = Command::new("/bin/sh");
    command
        .args(["-c", JOIN_CGROUP])
        .arg(cgroup.map(Cgroup::procs_file).unwrap_or_default())
        .args(&launch.command_line);
    command.env_clear().envs(&launch.variables).current_dir("/").process_group(0);
    command.stdin(launch.handover_socket.take().map_or_else(Stdio::null, |it| OwnedFd::from(it).into()));
    command.stdout(writer).stderr(stderr);
    Ok(StartedCommand { output, process: ProcessGroup(command.spawn()?) })
}

fn is_readable(pipe: &PipeReader) -> bool {
    matches!(poll(&mut [PollFd::new(pipe, PollFlags::IN)], Some(&POLL_INTERVAL)), Ok(1))
}

/// What the pipe holds. Does not wait for its end.
fn available(mut pipe: PipeReader) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; PIPE_BYTES];
    let count = if is_readable(&pipe) { pipe.read(&mut bytes)? } else { 0 };
    bytes.truncate(count);
    Ok(bytes)
}

/// Adds the output that arrives within `POLL_INTERVAL` to the log. Returns whether the pipe is still open.
fn read(output: &mut PipeReader, log: &mut BoundedLog) -> io::Result<bool> {
    if !is_readable(output) {
        return Ok(true);
    }
    let mut bytes = [0; PIPE_BYTES];
    let count = output.read(&mut bytes)?;
    log.add(&bytes[..count]);
    Ok(count > 0)
}

/// The memory of a process and its descendants, without the files that they map from a disk.
fn memory_bytes(first: Pid) -> u64 {
    let mut children: BTreeMap<_, Vec<Pid>> = BTreeMap::new();
    for process in platform::processes() {
        children.entry(process.parent.as_raw_nonzero()).or_default().push(process.id);
    }
    let mut next = vec![first];
    let mut kibibytes = 0;
    while let Some(id) = next.pop().map(Pid::as_raw_nonzero) {
        next.extend(children.remove(&id).unwrap_or_default());
        let status = std::fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
        let lines = status
            .lines()
            .filter(|line| ["RssAnon:", "RssShmem:", "VmSwap:"].iter().any(|name| line.starts_with(name)));
        kibibytes += lines.filter_map(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok()).sum::<u64>();
    }
    kibibytes * 1024
}
