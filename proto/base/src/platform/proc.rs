//! What Linux tells about processes and mounts in `/proc`.

use std::fs;

use rustix::process::Pid;

use super::Process;

/// All processes that this process can address by their id. Empty if the system does not list them.
pub fn processes() -> Vec<Process> {
    // If /proc belongs to another PID namespace, its ids would mean other processes here, so list none.
    let own_id = std::process::id().to_string();
    if !fs::read_link("/proc/self").is_ok_and(|it| it.as_os_str() == own_id.as_str()) {
        return Vec::new();
    }
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| read_process(entry.file_name().to_str()?)).collect()
}

/// Reads the entry `name` of `/proc`. `None` if it is no process, or if the process is gone.
fn read_process(name: &str) -> Option<Process> {
    let id = Pid::from_raw(name.parse().ok()?)?;
    let stat = fs::read(format!("/proc/{name}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    // The line is `ID (NAME) STATE PARENT ...`. The name may contain any character, so split at the last `) `.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    let is_zombie = fields.next()? == "Z";
    let parent = Pid::from_raw(fields.next()?.parse().ok()?)?;
    Some(Process { id, parent, is_zombie })
}

/// The id and the command line arguments of each process that this process can see.
pub fn command_lines() -> Vec<(u32, Vec<String>)> {
    let read = |entry: fs::DirEntry| {
        let id = entry.file_name().to_str()?.parse().ok()?;
        let line = fs::read(entry.path().join("cmdline")).ok()?;
        Some((id, String::from_utf8_lossy(&line).split_terminator('\0').map(str::to_owned).collect()))
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(read).collect()
}

/// Whether this process ignores the signal with this number.
pub fn ignores_signal(number: i32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|it| it.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0);
    // The lowest bit is signal 1.
    (1..=64).contains(&number) && (mask >> (number - 1)) & 1 == 1
}

/// The mounted file systems, in the format of fstab(5). Empty if the system does not list them.
pub fn mounts() -> String {
    fs::read_to_string("/proc/self/mounts").unwrap_or_default()
}
