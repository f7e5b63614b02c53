//! Describes the machine of a measurement, as Linux reports it in `/proc`.

use std::path::Path;

use redlatch_client::answer::BenchMachine;

/// Describes this machine, and the disk that contains `folder`. `load_before` is the machine's load average before
/// the benchmark.
pub(super) fn describe(folder: &Path, load_before: f64) -> BenchMachine {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processors = read("/proc/cpuinfo");
    let model = value(&processors, "model name").unwrap_or("unknown");
    let memory = read("/proc/meminfo");
    let kibibytes = value(&memory, "MemTotal").and_then(|it| it.split(' ').next()?.parse().ok());
    let gibibytes = kibibytes.unwrap_or(0.0) / f64::from(1 << 20);
    let kernel = read("/proc/sys/kernel/ostype");
    let release = read("/proc/sys/kernel/osrelease");
    BenchMachine {
        processor: format!("{cores} cores, {model}"),
        memory: format!("{gibibytes:.1} GiB"),
        system: format!("{} {} {}", kernel.trim(), release.trim(), std::env::consts::ARCH),
        disk: disk(&read("/proc/self/mountinfo"), folder).unwrap_or_else(|| "unknown".to_owned()),
        load_before,
    }
}

/// The average load of the last minute.
pub(super) fn load() -> f64 {
    let loads = read("/proc/loadavg");
    let last_minute = loads.split(' ').next();
    last_minute.and_then(|it| it.parse().ok()).unwrap_or(0.0)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// The value of the first line `key: value`.
fn value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let pairs = text.lines().filter_map(|line| line.split_once(':'));
    let mut values = pairs.filter(|(name, _)| name.trim() == key);
    values.next().map(|(_, value)| value.trim())
}

/// File system and device of the innermost mount that contains `folder` (proc_pid_mountinfo(5)).
fn disk(mounts: &str, folder: &Path) -> Option<String> {
    let mount = |line: &str| {
        let (mount_fields, source_fields) = line.split_once(" - ")?;
        let mount_point = mount_fields.split(' ').nth(4)?.to_owned();
        // The first two fields after the separator are the type of the file system and the device.
        let mut source_fields = source_fields.split(' ');
        let disk = format!("{} on {}", source_fields.next()?, source_fields.next()?);
        folder.starts_with(&mount_point).then_some((mount_point.len(), disk))
    };
    // A later mount hides an earlier one at the same mount point, and `max_by_key` returns the last of equal elements.
    let innermost = mounts.lines().filter_map(mount).max_by_key(|(path_length, _)| *path_length);
    innermost.map(|(_, disk)| disk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_innermost_mount_of_a_folder() {
        let mounts = "28 1 254:0 / / rw - ext4 /dev/root rw\n\
            30 28 8:1 / /data rw,relatime shared:1 - xfs /dev/sdb1 rw\n\
            31 28 0:9 / /database rw - tmpfs tmpfs rw\n";
        let disk_of = |folder: &str| disk(mounts, Path::new(folder));
        assert_eq!(disk_of("/data/a").as_deref(), Some("xfs on /dev/sdb1"));
        assert_eq!(disk_of("/srv").as_deref(), Some("ext4 on /dev/root"));
        assert_eq!(disk("", Path::new("/")), None);
    }

    #[test]
    fn reads_the_first_value_of_a_key() {
        let text = "processor\t: 0\nmodel name\t: A: B\nmodel name\t: C\n";
        assert_eq!(value(text, "model name"), Some("A: B"));
        assert_eq!(value(text, "model"), None);
    }
}
