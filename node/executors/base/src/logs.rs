//! Builds the archives into which `gate watch` and the relay move the logs of checks.

use std::collections::BTreeMap;

use redlatch_client::checks::log_archive;
use redlatch_client::git::ObjectId;
use redlatch_gate::GateError;
use redlatch_gate::push::LOGS;
use redlatch_gate::survey::Refs;
use redlatch_types::Digest;

/// Fewer logs keep their own refs.
pub const LOGS_MIN: usize = 10;

/// The author of each archive. Git's search for new objects does not walk commits as old as this.
const AUTHOR: &str = "redlatch <redlatch@localhost> 0 +0000";

/// The blob id of each log, by its digest.
pub type Blobs = BTreeMap<String, String>;

/// The logs among `refs`, by the ref of their archive. Empty if there are too few.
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

/// Writes an archive with these logs and the other `entries` of `git ls-tree`, and returns its commit. `git` gets
/// arguments and an input, and returns one line.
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
