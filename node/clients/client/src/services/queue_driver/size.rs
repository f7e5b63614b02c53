//! The hard limit on the size of a landing request. The git gate applies it before any check runs.

use redlatch_types::Bytes;
use redlatch_types::limits::{LANDING_BYTES_MAX, LANDING_FILES_MAX};

use crate::git::{Git, GitError};

/// Says how the change between two commits exceeds the hard limit. `None` if it does not.
pub(super) fn excess(git: &Git, old: &Bytes, new: &Bytes) -> Result<Option<String>, GitError> {
    let [old, new] = [old, new].map(|it| hex::encode(&it.0));
    let listed = git.line(&["diff-tree", "-r", "--raw", "--no-renames", &old, &new])?;
    // The fourth field of each line is the id of the file's new content.
    let blobs = Vec::from_iter(listed.lines().filter_map(|it| it.split(' ').nth(3)));
    if blobs.len() as u64 > LANDING_FILES_MAX {
        // There are too many files, so their sizes do not matter.
        return Ok(limit_message(blobs.len() as u64, 0));
    }
    // A removed file has an id of zeros. A submodule has no size here.
    let ids = String::from_iter(blobs.iter().filter(|id| id.bytes().any(|it| it != b'0')).flat_map(|id| [*id, "\n"]));
    let sizes = git.run_with_input(&["cat-file", "--batch-check=%(objectsize)"], ids.as_bytes())?;
    let bytes = String::from_utf8_lossy(&sizes).lines().filter_map(|it| it.parse().ok()).fold(0, u64::saturating_add);
    Ok(limit_message(blobs.len() as u64, bytes))
}

/// The message that names the exceeded limit. `None` if both counts are within their limits.
fn limit_message(files: u64, bytes: u64) -> Option<String> {
    let (count, what, limit) = match (files > LANDING_FILES_MAX, bytes > LANDING_BYTES_MAX) {
        (true, _) => (files, "files", LANDING_FILES_MAX),
        (false, true) => (bytes, "bytes", LANDING_BYTES_MAX),
        (false, false) => return None,
    };
    Some(format!("the change has {count} {what}, and no landing may have more than {limit}: split it, or use Git LFS"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    #[test]
    fn counts_each_changed_file_with_its_bytes() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("a repository");
        let write = |arguments: &[&str], input: &[u8]| {
            String::from_utf8_lossy(git.run_with_input(arguments, input).expect("written").trim_ascii()).into_owned()
        };
        let blob = write(&["hash-object", "-w", "--stdin"], &vec![0; 1 << 20]);
        let tree = |files: u64| {
            let entries = String::from_iter((0..files).map(|it| format!("100644 blob {blob}\tfile {it}\n")));
            Bytes(hex::decode(write(&["mktree"], entries.as_bytes())).expect("an id"))
        };
        let found = |old, new| excess(&git, &tree(old), &tree(new)).expect("listed").unwrap_or_default();
        assert_eq!(found(1, 1_025), "");
        assert_eq!(found(2_000, 0), "");
        assert!(found(0, 1_025).starts_with("the change has 1074790400 bytes"));
        assert!(found(LANDING_FILES_MAX + 1, 0).starts_with("the change has 100001 files"));
    }
}
