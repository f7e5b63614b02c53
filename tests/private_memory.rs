//! Tests that no binary of the product shows its memory, which contains keys, to core files or to
//! other processes of its account.

use std::fs::{File, OpenOptions, Permissions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::{StateFolder, binary, eventually};

/// An account without rights. Tests that run as root use it, because root can read everything.
const ACCOUNT: u32 = 64_999;
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

fn as_account(command: &mut Command) -> &mut Command {
    match rustix::process::getuid().is_root() {
        true => command.uid(ACCOUNT).gid(ACCOUNT),
        false => command,
    }
}

/// Whether another process of the same account can inspect this one. See the access check in
/// ptrace(2).
fn is_inspectable(process: &Process) -> bool {
    let mut readlink = Command::new("readlink");
    readlink.arg(format!("/proc/{}/exe", process.id()));
    Answer::of(as_account(&mut readlink)).code == Some(0)
}

fn core_limit(process: &Process) -> String {
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", process.id()));
    let limits = limits.expect("everyone may read it");
    let line = limits.lines().find_map(|it| it.strip_prefix("Max core file size"));
    let soft = line.and_then(|it| it.split_ascii_whitespace().next());
    soft.expect("the kernel lists it").to_owned()
}

/// Starts a binary, and makes it wait for its configuration: the file is a named pipe without a
/// writer.
fn start_and_block_on_configuration(folder: &Path, name: &str, verb: &str) -> (Process, File) {
    // Open the binary first, because the account may have no access to the build folder.
    let file = File::open(binary(name)).expect("it is built");
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let config = folder.join(name);
    let made = Answer::of(Command::new("mkfifo").args(["-m", "666"]).arg(&config));
    assert_eq!(made.code, Some(0), "{made:#?}");
    let mut start = command(Path::new(&path));
    start.arg("--config").arg(&config).args(verb.split(' '));
    let process = Process::start(as_account(&mut start), &folder.join("output"));
    let config = eventually("the process opens its configuration", STEP_TIMEOUT, || {
        let mut options = OpenOptions::new();
        options.write(true).custom_flags(libc::O_NONBLOCK);
        options.open(&config).ok()
    });
    (process, config)
}

#[test]
fn binaries_forbid_core_files_and_memory_access() {
    let folder = StateFolder::new("private-memory");
    std::fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).expect("the folder must be writable");
    let mut sleep = Command::new("sleep");
    let other = Process::start(as_account(sleep.arg("600")), &folder.path().join("output"));
    // This proves that the check below can fail.
    eventually("an ordinary process is inspectable", STEP_TIMEOUT, || is_inspectable(&other).then_some(()));
    for (name, verb) in [
        ("redlatch-node", "config check"),
        ("redlatch-verifier", "config check"),
        ("redlatch-sentinel", "config check"),
        ("redlatch-actuator", "config check"),
        ("redlatch", "status"),
    ] {
        let (process, _config) = start_and_block_on_configuration(folder.path(), name, verb);
        assert!(!is_inspectable(&process), "{name}: {}", process.output());
        assert_eq!(core_limit(&process), "0", "{name}");
    }
}
