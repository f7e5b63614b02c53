//! Ends a started service if this process dies without stopping it, for example by SIGKILL. An orphan would keep its
//! store locked and its ports open, so the next start would fail.
//!
//! A shell waits on a pipe that only this process can write. The kernel's own signal for a parent's death does not fit,
//! because it also comes when the thread that has started the service ends.

use std::io;
use std::process::{Child, Command, Stdio};

use redlatch_base::Ignore;

/// Dropping this value leaves the service alone.
pub(super) struct OrphanGuard(Child);

impl OrphanGuard {
    pub(super) fn spawn(pid: u32) -> io::Result<OrphanGuard> {
        let mut shell = Command::new("/bin/sh");
        // A closed terminal signals the whole process group. Services survive that, so the shell must too.
        shell.args(["-c", &format!("trap '' HUP INT QUIT TERM; read -r _; kill -KILL {pid}")]);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(OrphanGuard)
    }
}

impl Drop for OrphanGuard {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ignore("fails only if the shell has ended already");
    }
}
