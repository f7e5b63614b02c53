//! Limits the memory and the processes of a sandboxed command with a cgroup (version 2).
//!
//! Each command gets a child of the cgroup that the service manager, such as systemd, has delegated to this process.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use redlatch_base::Ignore;
use redlatch_client::client::random;
use rustix::process::geteuid;

use crate::config::SandboxConfig;

/// How often the removal of a cgroup is tried while its killed processes end.
const REMOVALS_MAX: usize = 100;

pub(super) struct DelegatedCgroup(PathBuf);

/// The cgroup of one command. Dropping it kills its processes.
pub(super) struct Cgroup(PathBuf);

impl DelegatedCgroup {
    /// Takes over the cgroup of this process. `None` unless the cgroup belongs to this process alone, and can limit
    /// memory and processes.
    pub(super) fn delegated() -> Option<DelegatedCgroup> {
        let memberships = fs::read_to_string("/proc/self/cgroup").ok()?;
        let folder = Path::new("/sys/fs/cgroup").join(memberships.lines().find_map(|it| it.strip_prefix("0::/"))?);
        // Owning the folder is the sign of delegation. That does not hold for root, which owns cgroups in any case.
        let is_owner = !geteuid().is_root() && fs::metadata(&folder).ok()?.uid() == geteuid().as_raw();
        if is_owner { DelegatedCgroup::take(folder) } else { None }
    }

    fn take(folder: PathBuf) -> Option<DelegatedCgroup> {
        let read = |name| fs::read_to_string(folder.join(name)).ok();
        let id = std::process::id().to_string();
        let controllers = read("cgroup.controllers")?;
        let has = |name| controllers.split_whitespace().any(|it| it == name);
        if !has("memory") || !has("pids") || read("cgroup.procs")?.trim() != id {
            return None;
        }
        // Move this process into a child, because a cgroup whose children have limits cannot contain a process itself.
        fs::create_dir_all(folder.join("runner")).ok()?;
        fs::write(folder.join("runner/cgroup.procs"), id).ok()?;
        fs::write(folder.join("cgroup.subtree_control"), "+memory +pids").ok()?;
        Some(DelegatedCgroup(folder))
    }

    pub(super) fn create(&self, config: &SandboxConfig) -> io::Result<Cgroup> {
        let cgroup = Cgroup(self.0.join(format!("check-{}", random())));
        fs::create_dir(&cgroup.0)?;
        for (name, value) in
            [("memory.max", config.memory_bytes_max), ("memory.oom.group", 1), ("pids.max", config.processes_max)]
        {
            fs::write(cgroup.0.join(name), value.to_string())?;
        }
        fs::write(cgroup.0.join("memory.swap.max"), "0").ignore("a kernel without swap has no such file");
        Ok(cgroup)
    }
}

impl Cgroup {
    /// The file to which a process writes its id to join this cgroup.
    pub(super) fn procs_file(&self) -> PathBuf {
        self.0.join("cgroup.procs")
    }

    pub(super) fn has_run_out_of_memory(&self) -> bool {
        let events = fs::read_to_string(self.0.join("memory.events")).unwrap_or_default();
        events.lines().any(|line| line.strip_prefix("oom_kill ").is_some_and(|count| count != "0"))
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        fs::write(self.0.join("cgroup.kill"), "1").ignore("the processes may have ended");
        for _ in 0..REMOVALS_MAX {
            if !fs::remove_dir(&self.0).is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy) {
                return;
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_only_a_cgroup_of_its_own_and_writes_the_limits() {
        let folder = tempfile::tempdir().expect("a folder");
        let write = |name: &str, text: String| fs::write(folder.path().join(name), text).expect("written");
        write("cgroup.controllers", "cpu memory pids\n".into());
        write("cgroup.procs", format!("1\n{}\n", std::process::id()));
        assert!(DelegatedCgroup::take(folder.path().to_owned()).is_none());

        write("cgroup.procs", format!("{}\n", std::process::id()));
        let cgroups = DelegatedCgroup::take(folder.path().to_owned()).expect("delegated");
        let cgroup = cgroups.create(&SandboxConfig::default()).expect("created");
        assert_eq!(fs::read_to_string(cgroup.0.join("pids.max")).expect("read"), "1024");
        assert!(!cgroup.has_run_out_of_memory());
        fs::write(cgroup.0.join("memory.events"), "oom 1\noom_kill 2\n").expect("written");
        assert!(cgroup.has_run_out_of_memory());
    }
}
