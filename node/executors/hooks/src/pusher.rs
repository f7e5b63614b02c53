//! Identifies the push that called a hook: the git receive-pack process above the hook.
//!
//! While that process lives, it may still move the ref. Once it is gone, nothing can move the ref with its permission.
//! The process is identified by boot, pid namespace, pid and start time, so that a later process with the same pid is
//! not mistaken for it. This requires that a single host serves the repository.

use std::io::ErrorKind::{NotFound, PermissionDenied};
use std::path::Path;
use std::{fs, io};

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_gate::GateError;
use redlatch_gate::rules::settle::PushLiveness;
use redlatch_gate::state::PusherId;
use redlatch_types::records::Text;
use rustix::io::Errno;

/// How many ancestor processes are checked.
const ANCESTORS_MAX: usize = 16;

struct ParentProcess {
    pid: u64,
    cmdline: Vec<u8>,
}

/// Two fields of proc_pid_stat(5).
#[derive(Debug, PartialEq, Eq)]
struct ProcessStat {
    parent: u64,
    started: u64,
}

/// The git receive-pack process that called this hook, or `None` if the hook was called in another way.
///
/// # Errors
/// [`io::Error`] if the processes above cannot be read.
pub(crate) fn of_this_hook() -> io::Result<Option<PusherId>> {
    match receive_pack_above(Path::new("/proc"), std::process::id().into())? {
        Some(pid) => Ok(Some(identify(pid).ok_or(io::ErrorKind::InvalidData)?)),
        None => Ok(None),
    }
}

/// Returns the pid of the nearest receive-pack process among the ancestors of `pid`. `processes` is the folder `/proc`.
fn receive_pack_above(processes: &Path, pid: u64) -> io::Result<Option<u64>> {
    let mut pid = pid;
    for _ in 0..ANCESTORS_MAX {
        let parent = match parent(processes, pid) {
            // The search has reached the system's first process, or a process of another user. It can end here,
            // because receive-pack runs as the same user as this hook.
            Err(error) if matches!(error.kind(), NotFound | PermissionDenied) => return Ok(None),
            parent => parent?,
        };
        if is_receive_pack(&parent.cmdline) {
            return Ok(Some(parent.pid));
        }
        pid = parent.pid;
    }
    Ok(None)
}

fn parent(processes: &Path, pid: u64) -> io::Result<ParentProcess> {
    let text = fs::read_to_string(processes.join(format!("{pid}/stat")))?;
    let ProcessStat { parent, .. } = parse_stat(&text).ok_or(io::ErrorKind::InvalidData)?;
    let cmdline = fs::read(processes.join(format!("{parent}/cmdline")))?;
    Ok(ParentProcess { pid: parent, cmdline })
}

/// The id of a live process.
pub(super) fn identify(pid: u64) -> Option<PusherId> {
    let started = stat(pid)?.started;
    Some(PusherId { boot: boot()?, namespace: namespace()?, pid, started })
}

/// Whether the process may still move the ref. If this process cannot tell, the answer is that it may.
pub(crate) fn liveness(pusher: &PusherId) -> PushLiveness {
    let (Some(boot), Some(namespace)) = (boot(), namespace()) else {
        return PushLiveness::MayStillMove;
    };
    if boot != pusher.boot {
        return PushLiveness::Gone;
    }
    // A pid of another namespace cannot be looked up here.
    if namespace != pusher.namespace {
        return PushLiveness::MayStillMove;
    }
    match fs::read_to_string(format!("/proc/{}/stat", pusher.pid)) {
        Ok(text) => match parse_stat(&text) {
            Some(process) if process.started == pusher.started => PushLiveness::MayStillMove,
            _ => PushLiveness::Gone,
        },
        Err(error) if is_gone(&error) => PushLiveness::Gone,
        Err(_) => PushLiveness::MayStillMove,
    }
}

/// Whether the error shows that the process has ended.
fn is_gone(error: &io::Error) -> bool {
    let ended = Errno::SRCH.raw_os_error();
    error.kind() == NotFound || error.raw_os_error() == Some(ended)
}

fn boot() -> Option<Text> {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Text::new(id.trim()).ok()
}

fn namespace() -> Option<Text> {
    let link = fs::read_link("/proc/self/ns/pid").ok()?;
    Text::new(link.to_str()?).ok()
}

fn stat(pid: u64) -> Option<ProcessStat> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    parse_stat(&text)
}

/// Parses `/proc/PID/stat`. Returns `None` if the text is malformed, or if the process has ended. The process name in
/// parentheses may itself contain spaces and parentheses.
fn parse_stat(text: &str) -> Option<ProcessStat> {
    let (_, rest) = text.rsplit_once(") ")?;
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    let ended = matches!(*fields.first()?, "Z" | "X" | "x");
    let parent = fields.get(1)?.parse().ok()?;
    let started = fields.get(19)?.parse().ok()?;
    (!ended).then_some(ProcessStat { parent, started })
}

fn is_receive_pack(cmdline: &[u8]) -> bool {
    let mut arguments = cmdline.split(|byte| *byte == 0).map(String::from_utf8_lossy);
    let Some(program) = arguments.next() else {
        return false;
    };
    match program.rsplit('/').next() {
        Some("git-receive-pack") => true,
        Some("git") => arguments.any(|argument| argument == "receive-pack"),
        _ => false,
    }
}

/// The git process of the push that called this hook, or `None` if no push did.
pub(super) fn this_push() -> Result<Option<PusherId>, GateError> {
    of_this_hook().map_err(|error| {
        let text = format!("cannot identify the push that called this hook: {error}");
        Failure::new(ExitCode::Error, text).into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn does_not_mistake_a_later_process_with_the_same_pid() {
        let own = identify(u64::from(std::process::id())).expect("this process");
        assert_eq!(liveness(&own), PushLiveness::MayStillMove);
        let earlier = PusherId { started: own.started.wrapping_sub(1), ..own.clone() };
        assert_eq!(liveness(&earlier), PushLiveness::Gone);
        let rebooted = PusherId { boot: Text::lossy("another boot"), ..own.clone() };
        assert_eq!(liveness(&rebooted), PushLiveness::Gone);
        let elsewhere = PusherId { namespace: Text::lossy("pid:[1]"), ..own };
        assert_eq!(liveness(&elsewhere), PushLiveness::MayStillMove);
    }

    #[test]
    fn an_ended_process_is_gone() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().expect("sleep");
        let id = identify(u64::from(child.id())).expect("the child");
        assert_eq!(liveness(&id), PushLiveness::MayStillMove);
        child.kill().expect("killed");
        child.wait().expect("ended");
        assert_eq!(liveness(&id), PushLiveness::Gone);
    }

    #[test]
    fn reports_an_error_if_a_process_above_is_unreadable() {
        let processes = tempfile::tempdir().expect("a folder");
        let write = |file: &str, text: &str| {
            let path = processes.path().join(file);
            fs::create_dir_all(path.parent().expect("a folder")).expect("made");
            fs::write(path, text).expect("written");
        };
        let above = || receive_pack_above(processes.path(), 3);
        let stat = |parent| format!("3 (sh) S {parent} 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0");
        write("3/stat", &stat(2));
        write("2/cmdline", "sh\0");
        assert!(matches!(above(), Ok(None)), "no receive-pack may be found");
        write("2/stat", "?");
        assert!(above().is_err());
        write("2/stat", &stat(1));
        write("1/cmdline", "git-receive-pack\0/srv/repo.git\0");
        assert!(matches!(above(), Ok(Some(1))));
    }

    #[test]
    fn parses_stat_of_a_process_with_parentheses_in_its_name() {
        let tail = "S 7 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0";
        assert_eq!(parse_stat(&format!("5 (a) b) {tail}")), Some(ProcessStat { parent: 7, started: 4711 }));
        assert_eq!(parse_stat(&format!("5 (a) {}", tail.replace('S', "Z"))), None);
        assert_eq!(parse_stat("5 (a) S"), None);
    }

    #[test]
    fn recognizes_receive_pack_by_its_command_line() {
        for yes in
            [&b"git-receive-pack\0/srv/repo.git\0"[..], b"/usr/lib/git-core/git\0receive-pack\0--stateless-rpc\0.\0"]
        {
            assert!(is_receive_pack(yes));
        }
        for no in [&b"sh\0-c\0git-receive-pack '/srv'\0"[..], b"git\0push\0", b""] {
            assert!(!is_receive_pack(no));
        }
    }
}
