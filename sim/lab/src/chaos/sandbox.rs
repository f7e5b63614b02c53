//! Starts `redlatch chaos` again inside a *sandbox*: new Linux namespaces for network, mounts and processes. There the
//! run can create and break links and disks without affecting the machine.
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
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_client::{Failure, environment};
use redlatch_terminal::Done;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::system::{self, failed};

const UNSHARE: &str = "unshare --net --mount --pid --fork --kill-child --mount-proc";
const AS_OWN_ROOT: &str = " --user --map-root-user";

/// The shell script that is the sandbox's first process. It starts the run, and reads the pipe. The first line on the
/// pipe asks the run to end and write its report. A second line, or the closing of the pipe, kills the run.
const FIRST_PROCESS: &str = r#"
mount -t tmpfs memory /run && mount -t tmpfs memory /dev/shm || exit
exec 3<&0
"$@" 3<&- &
run=$!
{ read -r line && kill -TERM $run && read -r line; kill -KILL $run; } <&3 >&- 2>&- &
wait $run
"#;

/// Runs this command again inside a sandbox, and returns that run's exit code. Each Ctrl-C sends one line on the pipe.
pub(super) async fn run_again_inside() -> Done {
    let mut command = unshare().await?;
    command.args(["sh", "-c", FIRST_PROCESS, "sh"]);
    command.arg(system::sibling("redlatch")?);
    command.args(std::env::args_os().skip(1));
    command.arg("--started-from").arg(network_namespace()?);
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
            // The write fails only if the run has just ended.
            () = dev::stopped() => drop(pipe.write_all(b"\n").await),
        }
    }
}

/// Returns the `unshare` command that creates the namespaces. If this user may not create them directly, the command
/// also creates a user namespace, in which the user is root.
async fn unshare() -> Result<Command, Failure> {
    if system::run(&format!("{UNSHARE} true")).await.is_ok() {
        return Ok(system::command(UNSHARE));
    }
    match system::run(&format!("{UNSHARE}{AS_OWN_ROOT} true")).await {
        Ok(_) => Ok(system::command(&format!("{UNSHARE}{AS_OWN_ROOT}"))),
        Err(failure) => {
            let text = format!("this user may not make network namespaces: {}", failure.text);
            Err(Failure::new(ExitCode::Usage, text).hint("run it as root, or allow user namespaces on this machine"))
        }
    }
}

/// Fails unless this process is in a different network namespace than `outside`, the value of `--started-from`. This
/// keeps a run from changing the real network of the machine.
pub(super) fn check_inside(outside: &Path) -> Result<(), Failure> {
    let is_namespace = outside.to_string_lossy().starts_with("net:[");
    if is_namespace && network_namespace()? != outside {
        Ok(())
    } else {
        Err(Failure::new(ExitCode::Usage, "leave out --started-from"))
    }
}

fn network_namespace() -> Result<PathBuf, Failure> {
    let link = std::fs::read_link("/proc/self/ns/net");
    link.map_err(|error| failed(format!("cannot find the network namespace: {error}")))
}
