//! Moves the logs of checks into archives. Git reads every ref for every push, so a ref for each log would make pushes
//! slower with each check.
//!
//! ```text
//!   refs/redlatch/log/ab12…  ──▶  the file ab12… in the commit refs/redlatch/logs/ab
//! ```
//!
//! A log's ref is deleted only after its archive has it, so a reader always finds one of the two.

use std::collections::BTreeMap;

use redlatch_client::checks::{LOG_ARCHIVES, log_archive};
use redlatch_gate::GateError;
use redlatch_gate::push::LOGS;
use redlatch_gate::survey::Refs;
use redlatch_types::Digest;

use super::repository::Repository;

/// Fewer logs keep their own refs.
const LOGS_MIN: usize = 100;

/// The rest of an archive's commit header. Git's search for new objects does not walk commits as old as this.
const COMMITTER: &str = "committer redlatch <redlatch@localhost> 0 +0000\ndata 0\n";

/// Archives the logs among `refs`, if there are enough of them.
///
/// # Errors
/// [`GateError`] if git fails, or if another process has changed an archive since `refs` was read. No log is lost.
pub(crate) fn archive(repository: &Repository, refs: &Refs) -> Result<(), GateError> {
    let logs = refs.iter().filter_map(|(name, blob)| {
        let digest: Digest = name.strip_prefix(LOGS)?.parse().ok()?;
        Some((digest, hex::encode(blob)))
    });
    let logs: Vec<(Digest, String)> = logs.collect();
    if logs.len() < LOGS_MIN {
        return Ok(());
    }
    let (mut commits, mut deletions) = (BTreeMap::new(), String::new());
    for (digest, blob) in logs {
        let commit = commits
            .entry(log_archive(&digest))
            .or_insert_with_key(|name| {
                let parent = refs
                    .get(name)
                    .map(|it| format!("from {}\n", hex::encode(it)));
                format!("commit {name}\n{COMMITTER}{}", parent.unwrap_or_default())
            });
        *commit += &format!("M 644 {blob} {digest}\n");
        deletions += &format!("delete {LOGS}{digest} {blob}\n");
    }
    let commits: String = commits.into_values().collect();
    repository.write(&["fast-import", "--quiet"], &commits)?;
    repository.write(&["update-ref", "--no-deref", "--stdin"], &deletions)?;
    // Git reads packed refs faster. Before version 2.42 it refuses this option, and `git gc` packs them later.
    let _ = repository.write(&["pack-refs", &format!("--include={LOG_ARCHIVES}*")], "");
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_client::git::Git;

    use super::*;

    struct Logs {
        git: Git,
        repository: Repository,
        _folder: tempfile::TempDir,
    }

    impl Logs {
        fn new() -> Logs {
            let folder = tempfile::tempdir().expect("a folder");
            let git = Git::in_folder(folder.path());
            git.run(&["init", "-q", "--bare", "."])
                .expect("a repository");
            Logs {
                git,
                repository: Repository::open(folder.path()).expect("a safe repository"),
                _folder: folder,
            }
        }

        /// Stores one log for each number. Returns all refs.
        fn add(&self, numbers: std::ops::Range<usize>) -> Refs {
            let mut creations = String::new();
            for log in numbers.map(|it| it.to_string()) {
                let store = ["hash-object", "-w", "--stdin"];
                let blob = self.git.run_with_input(&store, log.as_bytes());
                let blob = String::from_utf8(blob.expect("a blob")).expect("an id");
                creations += &format!("create {LOGS}{} {blob}", Digest::of(log.as_bytes()));
            }
            let created = self
                .repository
                .write(&["update-ref", "--stdin"], &creations);
            created.expect("the refs");
            self.repository.refs().expect("a list")
        }

        fn own_refs(&self) -> usize {
            let refs = self.repository.refs().expect("a list");
            refs.keys().filter(|it| it.starts_with(LOGS)).count()
        }

        fn assert_archived(&self, numbers: std::ops::Range<usize>) {
            let (mut names, mut expected) = (String::new(), String::new());
            for log in numbers.map(|it| it.to_string()) {
                let digest = Digest::of(log.as_bytes());
                names += &format!("{}:{digest}\n", log_archive(&digest));
                expected += &format!("blob\n{log}\n");
            }
            let read = ["cat-file", "--batch=%(objecttype)"];
            let found = self.git.run_with_input(&read, names.as_bytes());
            assert_eq!(String::from_utf8_lossy(&found.expect("the logs")), expected);
        }
    }

    #[test]
    fn archives_keep_every_log_and_replace_its_ref() {
        let logs = Logs::new();
        archive(&logs.repository, &logs.add(0..LOGS_MIN - 1)).expect("nothing to do");
        assert_eq!(logs.own_refs(), LOGS_MIN - 1);
        archive(&logs.repository, &logs.add(LOGS_MIN - 1..LOGS_MIN)).expect("archived");
        assert_eq!(logs.own_refs(), 0);
        // A runner has pushed the last log again.
        archive(&logs.repository, &logs.add(LOGS_MIN - 1..2 * LOGS_MIN)).expect("archived");
        assert_eq!(logs.own_refs(), 0);
        logs.git.run(&["gc", "-q", "--prune=now"]).expect("packed");
        logs.git.run(&["fsck", "--strict"]).expect("valid objects");
        logs.assert_archived(0..2 * LOGS_MIN);
    }

    #[test]
    fn an_outdated_list_of_refs_loses_no_log() {
        let logs = Logs::new();
        archive(&logs.repository, &logs.add(0..LOGS_MIN)).expect("archived");
        let mut outdated = logs.add(LOGS_MIN..2 * LOGS_MIN);
        outdated.retain(|name, _| name.starts_with(LOGS));
        assert!(archive(&logs.repository, &outdated).is_err());
        assert_eq!(logs.own_refs(), LOGS_MIN);
        logs.assert_archived(0..LOGS_MIN);
    }
}
