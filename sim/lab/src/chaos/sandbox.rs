//! Starts `redlatch chaos` again inside new Linux namespaces for network, mounts and processes. There the run can
//! create and break links and disks without affecting the machine.
//!
//! ```text
//!   redlatch chaos ── pipe ──▶ unshare ─▶ sh, process 1 ─▶ redlatch chaos --started-from … ─▶ everything else
//! ```
//!
//! When the first process of a namespace ends, the kernel kills all other processes in it, and then frees its links and
//! its in-memory disks. The first process ends when the pipe from the outer command is closed. So nothing is left
//! behind, even if the outer command is killed.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use redlatch_admin::dev;
use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_client::{Failure, environment};
use redlatch_terminal::ExitResult;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::system::{self, failed};

const UNSHARE: &str = "unshare --mount --pid --fork --kill-child --mount-proc";
const AS_OWN_ROOT: &str = " --user --map-root-user";

/// What a run breaks. It gets namespaces for that.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SandboxKind {
    /// The run keeps the machine's network, to reach a forge.
    Disks,
    DisksAndLinks,
}

impl SandboxKind {
    /// The kind of namespace that proves that a process is inside.
    fn namespace(self) -> &'static str {
        match self {
            SandboxKind::Disks => "mnt",
            SandboxKind::DisksAndLinks => "net",
        }
    }
}

/// Gives the hosts of a run their disks, and hides the machine's network namespaces.
const PRIVATE_FOLDERS: &str = "mount -t tmpfs memory /run && mount -t tmpfs memory /dev/shm || exit";

/// The shell script that is the sandbox's first process. It starts the run, and reads the pipe. The first line on the
/// pipe asks the run to end and write its report. A second line, or the closing of the pipe, kills the run.
const FIRST_PROCESS: &str = r#"
exec 3<&0
"$@" 3<&- &
run=$!
{ read -r line && kill -TERM $run && read -r line; kill -KILL $run; } <&3 >&- 2>&- &
wait $run
"#;

/// Runs this command again inside a sandbox, and returns that run's exit code. Each Ctrl-C sends one line on the pipe.
pub(super) async fn run_again_inside(kind: SandboxKind) -> ExitResult {
    let (mut command, preamble) = match kind {
        SandboxKind::Disks => (unshare(UNSHARE).await?, ""),
        SandboxKind::DisksAndLinks => (unshare(&format!("{UNSHARE} --net")).await?, PRIVATE_FOLDERS),
    };
    command.args(["sh", "-c", &format!("{preamble}{FIRST_PROCESS}"), "sh"]);
    command.arg(system::sibling("redlatch")?);
    command.args(std::env::args_os().skip(1));
    command.arg("--started-from").arg(namespace(kind)?);
    let is_setting = |name: &OsString| name.to_string_lossy().starts_with(ENV_PREFIX);
    for name in environment::all().map(|(name, _)| name).filter(is_setting) {
        command.env_remove(name);
    }
    // Most users do not have `ip`, `tc` and `nft` in their path.
    let mut path = environment::variable("PATH").unwrap_or_default();
    path.push(":/usr/sbin:/sbin");
    // In a group of their own, the processes inside do not get the terminal's Ctrl-C.
    let started = command.env("PATH", path).stdin(Stdio::piped()).process_group(0);
    let mut inside = started.spawn().map_err(|error| failed(format!("cannot run unshare: {error}")))?;
    let mut pipe = inside.stdin.take().ok_or_else(|| failed("no pipe"))?;
    loop {
        tokio::select! {
            biased;
            status = inside.wait() => {
                let code = status.ok().and_then(|it| it.code());
                return Ok(code.and_then(|it| u8::try_from(it).ok()).unwrap_or(1));
            }
            () = dev::stopped() => pipe.write_all(b"\n").await.ignore("the run has just ended"),
        }
    }
}

/// Returns the `unshare` command that creates the namespaces. If this user may not create them directly, the command
/// also creates a user namespace, in which the user is root.
async fn unshare(line: &str) -> Result<Command, Failure> {
    if system::run(&format!("{line} true")).await.is_ok() {
        return Ok(system::command(line));
    }
    match system::run(&format!("{line}{AS_OWN_ROOT} true")).await {
        Ok(_) => Ok(system::command(&format!("{line}{AS_OWN_ROOT}"))),
        Err(failure) => {
            let text = format!("this user may not make namespaces: {}", failure.text);
            Err(Failure::new(ExitCode::Usage, text).hint("run it as root, or allow user namespaces on this machine"))
        }
    }
}

/// Fails unless this process is in a different namespace than `outside`, the value of `--started-from`. This
/// keeps a run from changing the real network and disks of the machine.
pub(super) fn check_inside(outside: &Path, kind: SandboxKind) -> Result<(), Failure> {
    let is_namespace = outside.to_string_lossy().starts_with(&format!("{}:[", kind.namespace()));
    if is_namespace && namespace(kind)? != outside {
        Ok(())
    } else {
        Err(Failure::new(ExitCode::Usage, "leave out --started-from"))
    }
}

fn namespace(kind: SandboxKind) -> Result<PathBuf, Failure> {
    let link = std::fs::read_link(format!("/proc/self/ns/{}", kind.namespace()));
    link.map_err(|error| failed(format!("cannot find the namespace: {error}")))
}
