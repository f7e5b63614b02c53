//! Counts the file operations of one command with strace, and lets one of them fail.

use std::collections::BTreeMap;
use std::ffi::OsString;

use redlatch_base::file;
use redlatch_client::Failure;

use super::cases::{CallFailureMode, FailingCall};
use crate::chaos::workspace::TeamWorkspace;

/// The calls that change a disk. A `?` marks those that some processors lack. `write` is left out, because it also
/// serves sockets; a full disk fails the `fsync` that follows it.
const OPERATIONS: &str = "?mkdir,mkdirat,?rename,?renameat,renameat2,?link,linkat,?unlink,unlinkat,?rmdir,fsync,fdatasync,ftruncate,fallocate";
const TRACE: &str = "trace";

/// The wrapper that records the operations of a command.
pub(super) fn recording(workspace: &TeamWorkspace) -> Vec<OsString> {
    let words = ["strace", "-f", "-qq", "-e", &format!("trace={OPERATIONS}"), "-o"].map(OsString::from);
    [&words[..], &[workspace.path(TRACE).into()]].concat()
}

/// The wrapper that also lets this call fail. Strace counts the calls of each thread by themselves.
pub(super) fn failing(workspace: &TeamWorkspace, FailingCall { name, nth, mode, .. }: &FailingCall) -> Vec<OsString> {
    let effect = if *mode == CallFailureMode::NoSpace { "error=ENOSPC" } else { "signal=KILL" };
    [recording(workspace), vec!["-e".into(), format!("inject={name}:{effect}:when={nth}").into()]].concat()
}

fn trace(workspace: &TeamWorkspace) -> Result<String, Failure> {
    Ok(String::from_utf8_lossy(&file::read_file(&workspace.path(TRACE))?).into_owned())
}

/// For each operation, the most calls that one thread has made.
pub(super) fn counts(workspace: &TeamWorkspace) -> Result<BTreeMap<String, usize>, Failure> {
    let trace = trace(workspace)?;
    let mut of_threads = BTreeMap::<(&str, &str), usize>::new();
    for line in trace.lines() {
        let call = line.split_once('(').and_then(|(start, _)| start.split_once(' '));
        let call = call.map(|(thread, name)| (thread, name.trim()));
        if let Some(call) = call.filter(|(_, name)| name.bytes().all(|it| it.is_ascii_alphanumeric())) {
            *of_threads.entry(call).or_default() += 1;
        }
    }
    let mut counts = BTreeMap::<String, usize>::new();
    for ((_, name), count) in of_threads {
        let most = counts.entry(name.to_owned()).or_default();
        *most = count.max(*most);
    }
    Ok(counts)
}

/// Whether the call that was to fail has come.
pub(super) fn has_failed(workspace: &TeamWorkspace) -> Result<bool, Failure> {
    let trace = trace(workspace)?;
    Ok(trace.contains("(INJECTED)") || trace.contains("killed by SIGKILL"))
}
