//! Reads the processor time and the memory of processes from `/proc` (proc_pid_stat(5), proc_pid_status(5)).
//!
//! The programs that a process has started count too. Otherwise a service would seem cheaper if it keeps git running.

use std::collections::BTreeMap;

/// Clock ticks per second in `/proc/PID/stat`. Linux reports this unit on every architecture that redlatch supports.
const TICKS_PER_SECOND: f64 = 100.0;

/// Processor time of these processes and of the programs that they have started, in user and system mode.
pub(super) fn cpu_seconds(pids: &[u32]) -> f64 {
    let ticks = with_descendants(pids, &parents()).into_iter().map(|it| cpu_ticks(&read(it, "stat")));
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

/// Adds up the peak resident memory of these processes and of their running descendants, in MiB.
pub(super) fn peak_mebibytes(pids: &[u32]) -> f64 {
    let peaks = with_descendants(pids, &parents()).into_iter().map(|it| kibibytes(it, "VmHWM:"));
    peaks.sum::<u64>() as f64 / 1024.0
}

/// Memory that a process has in RAM. 0 if it does not run.
pub(super) fn resident_bytes(pid: u32) -> u64 {
    kibibytes(pid, "VmRSS:") * 1024
}

/// The running programs that this process has started.
pub(super) fn children(pid: u32) -> Vec<u32> {
    children_in(&parents(), pid).collect()
}

fn children_in(parents: &BTreeMap<u32, u32>, pid: u32) -> impl Iterator<Item = u32> {
    parents.iter().filter(move |(_, parent)| **parent == pid).map(|(child, _)| *child)
}

fn with_descendants(pids: &[u32], parents: &BTreeMap<u32, u32>) -> Vec<u32> {
    let mut found = Vec::new();
    let mut pending = pids.to_vec();
    while let Some(pid) = pending.pop() {
        if !found.contains(&pid) {
            found.push(pid);
            pending.extend(children_in(parents, pid));
        }
    }
    found
}

/// Maps the id of each process on this machine to the id of its parent.
fn parents() -> BTreeMap<u32, u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter_map(|pid| Some((pid, fields(&read(pid, "stat")).nth(1)?.parse().ok()?))).collect()
}

/// Adds up the fields utime, stime, cutime and cstime. The last two cover the programs that have ended.
fn cpu_ticks(stat: &str) -> f64 {
    fields(stat).skip(11).take(4).filter_map(|it| it.parse::<f64>().ok()).sum()
}

/// The fields of a `stat` file from the third one on. The program's name before them may contain spaces and parentheses.
fn fields(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit_once(')').unwrap_or_default().1.split_whitespace()
}

/// Reads the size in the line `key` of a process's `status` file. Returns 0 if the line is missing.
fn kibibytes(pid: u32, key: &str) -> u64 {
    let status = read(pid, "status");
    let line = status.lines().find_map(|it| it.strip_prefix(key));
    line.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

/// Reads a file in the process's folder of `/proc`. Returns an empty string if the process has ended.
fn read(pid: u32, file: &str) -> String {
    std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adds_up_processor_time_of_a_program_with_any_name() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 1 2 3 4 10 20 30 40 20 0 9 0 100";
        assert_eq!(cpu_ticks(stat), 100.0);
        assert_eq!(cpu_ticks(""), 0.0);
    }

    #[test]
    fn measures_this_process() {
        assert!(resident_bytes(std::process::id()) > 0);
        assert!(peak_mebibytes(&[std::process::id()]) > 0.0);
        assert_eq!(resident_bytes(0), 0);
        assert_eq!(parents().get(&std::process::id()), Some(&std::os::unix::process::parent_id()));
    }

    #[test]
    fn counts_each_running_program_of_a_service_once() {
        let parents = BTreeMap::from([(2, 1), (3, 2), (4, 3), (5, 1)]);
        let mut found = with_descendants(&[2, 3], &parents);
        found.sort();
        assert_eq!(found, [2, 3, 4]);
    }
}
