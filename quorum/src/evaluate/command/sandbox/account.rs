//! Counts the processes and threads of a user. The kernel applies `RLIMIT_NPROC` to all of them together. So the
//! sandbox sets that limit to this count plus the number of processes that the program may have.
//!
//! The verifier counts its own threads and passes the number on, because the sandbox cannot see them. The verifier
//! holds keys, and has therefore made itself not dumpable. As a result, root owns its files below `/proc`, and
//! `ProtectProc=invisible` hides it from other processes of its user.

use std::{fs, io};

use rustix::process::Uid;

/// The verifier's process id and its number of threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct VerifierThreads {
    pid: u32,
    threads: u64,
}

impl VerifierThreads {
    pub(super) fn this_process() -> io::Result<VerifierThreads> {
        let threads = fs::read_dir("/proc/self/task")?.count();
        Ok(VerifierThreads { pid: std::process::id(), threads: threads.try_into().unwrap_or(u64::MAX) })
    }

    /// Formats both numbers as one argument for the sandbox's processes.
    pub(super) fn argument(self) -> String {
        format!("{}/{}", self.pid, self.threads)
    }

    pub(super) fn parse(argument: &str) -> Option<VerifierThreads> {
        let (pid, threads) = argument.split_once('/')?;
        Some(VerifierThreads { pid: pid.parse().ok()?, threads: threads.parse().ok()? })
    }

    /// Counts the processes and threads of `account`, including the verifier's.
    pub(super) fn running(self, account: Uid) -> io::Result<u64> {
        let mut running = self.threads;
        for entry in fs::read_dir("/proc")? {
            let entry = entry?;
            let pid = entry.file_name().to_string_lossy().parse::<u32>();
            // Skip the verifier, whose threads are already counted.
            if pid.is_ok_and(|pid| pid != self.pid) {
                // A process that has just ended has no status and does not count.
                let status = fs::read_to_string(entry.path().join("status")).unwrap_or_default();
                running += threads_of(&status, account);
            }
        }
        Ok(running)
    }
}

/// The threads of a process if it runs as `account`, else 0. The kernel counts by the real user, which is the first
/// number after `Uid:` (proc_pid_status(5)).
fn threads_of(status: &str, account: Uid) -> u64 {
    let field = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name))?;
        value.split_ascii_whitespace().next()?.parse::<u64>().ok()
    };
    match field("Uid:") {
        Some(uid) if uid == u64::from(account.as_raw()) => field("Threads:").unwrap_or(0),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_count_for_the_account_that_runs_them() {
        let status = "Name:\tnode\nUid:\t998\t0\t0\t0\nVmSize:\t 4 kB\nThreads:\t7\n";
        assert_eq!(threads_of(status, Uid::from_raw(998)), 7);
        assert_eq!(threads_of(status, Uid::from_raw(0)), 0);
        assert_eq!(threads_of("", Uid::from_raw(0)), 0);
    }

    #[test]
    fn counts_the_verifiers_own_threads_once() {
        let verifier_threads = VerifierThreads::this_process().expect("/proc is mounted");
        assert_eq!(VerifierThreads::parse(&verifier_threads.argument()), Some(verifier_threads));
        let nobody = Uid::from_raw(u32::MAX - 1);
        assert_eq!(verifier_threads.running(nobody).ok(), Some(verifier_threads.threads));
    }
}
