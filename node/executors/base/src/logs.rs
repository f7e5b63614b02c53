//! Builds the archives into which `gate watch` and the relay move the logs of checks.
//!
//! At first, each log is a git blob with a ref of its own. An *archive* replaces many such refs by one. It is a commit
//! whose tree has one file for each log, named by the log's digest.

use std::collections::BTreeMap;

use redlatch_client::checks::log_archive;
use redlatch_client::git::ObjectId;
use redlatch_gate::GateError;
use redlatch_gate::push::LOGS;
use redlatch_gate::survey::Refs;
use redlatch_types::Digest;

/// Logs are archived only once at least this many of them have refs of their own.
pub const LOGS_MIN: usize = 10;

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
/// `entries` is the output of `git ls-tree` for the archive so far, and `blobs` has the logs to add. The function `git`
/// runs git with the given arguments and standard input, and returns one line of output.
pub fn write_archive(
    entries: &str,
    blobs: &Blobs,
    git: impl Fn(&[&str], &str) -> Result<String, GateError>,
) -> Result<String, GateError> {
    let kept = entries.lines().filter(|it| it.split_once('\t').is_some_and(|(_, name)| !blobs.contains_key(name)));
    let added = blobs.iter().map(|(digest, blob)| format!("100644 blob {blob}\t{digest}\n"));
    let tree = git(&["mktree"], &String::from_iter(kept.map(|it| format!("{it}\n")).chain(added)))?;
    let commit = format!("tree {tree}\nauthor {AUTHOR}\ncommitter {AUTHOR}\n\nLogs of checks\n");
    git(&["hash-object", "-t", "commit", "-w", "--stdin"], &commit)
}
