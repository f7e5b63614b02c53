//! The keeper process: starts the program, kills all of its processes at the end, and deletes its folder.
//!
//! The run ends when the program exits, or when the verifier's end of an output pipe is closed. That happens at the
//! verifier's deadline, and also if the verifier itself is killed. The program cannot leave its process group. So one
//! signal reaches all of its processes, even while it is forking.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{ExitCode, ExitStatus};

use redlatch_base::Ignore;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, getpid, kill_process_group, pidfd_open, set_child_subreaper, setsid, wait,
};

use super::account::VerifierThreads;
use super::{OWN_BINARY, SandboxFault, SandboxPlan, SandboxStage};

/// Runs the program and returns its exit code.
pub(super) fn keep(mut plan: SandboxPlan, verifier_threads: VerifierThreads) -> Result<ExitCode, SandboxFault> {
    close_inherited().map_err(SandboxFault::step("close inherited files"))?;
    // Detaches from the terminal in which the verifier may have been started.
    setsid().map_err(SandboxFault::step("begin a session"))?;
    // Orphans of the program become children of this process, and not of the verifier.
    set_child_subreaper(Some(getpid())).map_err(SandboxFault::step("become a reaper"))?;
    let folder = tempfile::Builder::new()
        .prefix("redlatch-command-")
        .tempdir_in(&plan.scratch)
        .map_err(SandboxFault::step("create the private folder"))?;
    folder.path().clone_into(&mut plan.scratch);
    let mut program = SandboxStage::Enter
        .command(Path::new(OWN_BINARY), &plan, verifier_threads)
        .process_group(0)
        .spawn()
        .map_err(SandboxFault::step("start the sandbox"))?;
    let group = Pid::from_child(&program);
    let watched = wait_for_end(group);
    // Kill before the program is reaped: until then no other process can get its id, which is also the group's id.
    let killed = kill_process_group(group, Signal::KILL);
    let status = program.wait().map_err(SandboxFault::step("reap the program"))?;
    // Reap the orphans until no child is left.
    while wait(WaitOptions::empty()).is_ok() {}
    watched.map_err(SandboxFault::step("watch the program"))?;
    killed.map_err(SandboxFault::step("end the program"))?;
    restore_permissions(folder.path())
        .and_then(|()| folder.close())
        .map_err(SandboxFault::step("delete the private folder"))?;
    Ok(exit_code(status))
}

/// Restores the permissions of folders that the program has made inaccessible, so that they can be deleted.
fn restore_permissions(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            restore_permissions(&entry.path())?;
        }
    }
    Ok(())
}

/// Closes all file descriptors except the three standard streams. The verifier's parent process may have left others
/// open, and the program must not inherit them.
fn close_inherited() -> io::Result<()> {
    let mut open = Vec::new();
    for entry in fs::read_dir("/proc/self/fd")? {
        let name = entry?.file_name();
        open.extend(name.to_str().and_then(|it| it.parse::<i32>().ok()));
    }
    for number in open.into_iter().filter(|number| *number > 2) {
        nix::unistd::close(number)
            .ignore("the list includes the descriptor through which it was read, and that one is closed already");
    }
    Ok(())
}

/// Waits until the program exits, or one of its outputs has no reader.
fn wait_for_end(program: Pid) -> io::Result<()> {
    let program = pidfd_open(program, PidfdFlags::empty())?;
    let output = io::stdout();
    let errors = io::stderr();
    let mut events = [
        PollFd::new(&program, PollFlags::IN),
        // Poll reports a pipe without a reader even if no event is requested.
        PollFd::new(&output, PollFlags::empty()),
        PollFd::new(&errors, PollFlags::empty()),
    ];
    loop {
        match poll(&mut events, None) {
            Err(Errno::INTR) => {}
            ended => return Ok(ended.map(drop)?),
        }
    }
}

/// Converts the program's exit status to the keeper's exit code. If a signal has ended the program, which usually means
/// that it has reached a resource limit, also prints the reason to standard error.
fn exit_code(status: ExitStatus) -> ExitCode {
    if let Some(signal) = status.signal() {
        let why = match Signal::from_named_raw(signal) {
            Some(Signal::XCPU) => ": it used more processor time than it may",
            Some(Signal::XFSZ) => ": it wrote a larger file than it may",
            _ => "",
        };
        eprintln!("ended by signal {signal}{why}");
    }
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map_or(ExitCode::FAILURE, ExitCode::from)
}
