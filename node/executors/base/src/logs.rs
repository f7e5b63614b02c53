//! Builds the archives into which `gate watch` and the relay move the logs of checks.
//!
//! At first, each log is a git blob with a ref of its own. An archive replaces many such refs by one commit,
//! whose tree has one file for each log, named by the log's digest. Its message says on which day each log came.
//! No proof needs a log, so an archive drops its old logs whenever it gets a new one.

use std::collections::BTreeMap;

use redlatch_client::checks::log_archive;
use redlatch_client::git::ObjectId;
use redlatch_gate::GateError;
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::LOGS;
use redlatch_types::Digest;

/// Logs are archived only once at least this many of them have refs of their own.
pub const LOGS_MIN: usize = 10;

/// For how many days an archive keeps a log.
pub const DAYS_KEPT: u64 = 90;

/// The author of each archive. The date is 1970, because git's search for new objects does not walk such old commits.
const AUTHOR: &str = "redlatch <redlatch@localhost> 0 +0000";

/// The blob id of each log, by its digest.
pub type Blobs = BTreeMap<String, String>;

/// Returns the logs among `refs` that are due for archiving, grouped by the ref of their archive. The result is empty
/// if there are fewer than `LOGS_MIN` logs.
pub fn due(refs: &Refs) -> BTreeMap<String, Blobs> {
    let mut archives: BTreeMap<String, Blobs> = BTreeMap::new();
    for (name, blob) in refs {
        let digest = name.strip_prefix(LOGS).and_then(|it| it.parse::<Digest>().ok());
        if let Some((digest, (blob, _))) = digest.zip(ObjectId::of_bytes(blob)) {
            archives.entry(log_archive(&digest)).or_default().insert(digest.to_string(), blob.to_string());
        }
    }
    if archives.values().map(Blobs::len).sum::<usize>() < LOGS_MIN {
        archives.clear();
    }
    archives
}

/// Writes a new version of an archive, and returns the id of its commit.
///
/// `old` is the archive's commit so far, and `blobs` has the logs to add. `today` counts days since 1970. The function
/// `git` runs git with the given arguments and standard input, and returns its output.
pub fn write_archive(
    old: Option<&str>,
    blobs: &Blobs,
    today: u64,
    git: impl Fn(&[&str], &str) -> Result<String, GateError>,
) -> Result<String, GateError> {
    let read = |command: &[&str]| old.map_or(Ok(String::new()), |old| git(&[command, &[old]].concat(), ""));
    let entries = read(&["ls-tree"])?;
    let old_commit = read(&["cat-file", "commit"])?;
    let day_lines = old_commit.lines().filter_map(|it| it.split_once(' '));
    let days = day_lines.filter_map(|(name, day)| Some((name, day.parse().ok()?)));
    let days: BTreeMap<&str, u64> = days.collect();
    // Each log's name, with its line for `git mktree` and its day. A log without a day counts as new.
    let kept = entries.lines().filter_map(|line| {
        let (_, name) = line.split_once('\t')?;
        let day = days.get(name).map_or(today, |it| today.min(*it));
        (today - day <= DAYS_KEPT).then(|| (name, (line.to_owned(), day)))
    });
    let added = blobs.iter().map(|(name, blob)| (name.as_str(), (format!("100644 blob {blob}\t{name}"), today)));
    let logs = BTreeMap::from_iter(kept.chain(added));
    let tree = git(&["mktree"], &String::from_iter(logs.values().map(|(line, _)| format!("{line}\n"))))?;
    let days = String::from_iter(logs.iter().map(|(name, (_, day))| format!("{name} {day}\n")));
    let commit = format!("tree {tree}\nauthor {AUTHOR}\ncommitter {AUTHOR}\n\nLogs of checks\n\n{days}");
    git(&["hash-object", "-t", "commit", "-w", "--stdin"], &commit)
}

/// The number of days since 1970.
pub fn today() -> u64 {
    redlatch_base::world::now_unix_ms() / redlatch_types::limits::DAY_MS
}
