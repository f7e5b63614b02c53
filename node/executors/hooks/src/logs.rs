//! Moves the logs of checks into archives. Git reads every ref for every push, so a ref for each log would make pushes
//! slower with each check. The gate's service therefore archives the logs regularly.
//!
//! ```text
//!   refs/redlatch/log/ab12…  ──▶  the file ab12… in the commit refs/redlatch/logs/ab
//! ```
//!
//! One transaction replaces an archive and deletes the refs of its new logs, so a reader always finds a log,
//! either under its own ref or in the archive. An archive's commit has no parent, so repeating a failed attempt writes
//! the same objects, and no garbage piles up.

use redlatch_executor::logs::{Blobs, due, today, write_archive};
use redlatch_gate::GateError;
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::LOGS;

use super::repository::BareRepository;

/// Archives the logs among `refs`, if there are enough of them. Each archive has its own short transaction, because a
/// landing or a rollback may need the same lock.
///
/// # Errors
/// [`GateError`] of the first archive that git cannot write, or that has changed since `refs` was read. Its logs keep
/// their refs, and the other archives are written.
pub(crate) fn archive(repository: &BareRepository, refs: &Refs) -> Result<(), GateError> {
    let mut result = Ok(());
    for (name, blobs) in due(refs) {
        result = result.and(add(repository, &name, refs.get(&name).map(hex::encode), &blobs));
    }
    result
}

/// Adds the logs in `blobs` to the archive whose ref is `name`, and deletes their own refs. `old` is the archive's
/// current commit, or `None` if the archive does not exist yet.
fn add(repository: &BareRepository, name: &str, old: Option<String>, blobs: &Blobs) -> Result<(), GateError> {
    let deletions: String = blobs.iter().map(|(digest, blob)| format!("delete {LOGS}{digest} {blob}\n")).collect();
    let new = write_archive(old.as_deref(), blobs, today(), |arguments, input| repository.write(arguments, input))?;
    let update = match old {
        Some(old) => format!("update {name} {new} {old}\n"),
        None => format!("create {name} {new}\n"),
    };
    let transaction = ["update-ref", "--no-deref", "--stdin"];
    repository.write(&transaction, &(update + &deletions)).map(drop)
}

#[cfg(test)]
mod tests {
    use redlatch_client::checks::{LOG_ARCHIVES, log_archive};
    use redlatch_client::git::Git;
    use redlatch_executor::logs::LOGS_MIN;
    use redlatch_types::Digest;

    use super::*;

    /// Two batches of this size have archives in common.
    const BATCH: usize = 100;

    struct Logs {
        git: Git,
        repository: BareRepository,
        _folder: tempfile::TempDir,
    }

    impl Logs {
        fn new() -> Logs {
            let folder = tempfile::tempdir().expect("a folder");
            let git = Git::in_folder(folder.path());
            git.run(&["init", "-q", "--bare", "."]).expect("a repository");
            Logs { git, repository: BareRepository::open(folder.path()).expect("a safe repository"), _folder: folder }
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
            let created = self.repository.write(&["update-ref", "--stdin"], &creations);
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
        archive(&logs.repository, &logs.add(LOGS_MIN - 1..BATCH)).expect("archived");
        archive(&logs.repository, &logs.add(BATCH..2 * BATCH)).expect("archived");
        assert_eq!(logs.own_refs(), 0);
        logs.git.run(&["gc", "-q", "--prune=now"]).expect("packed");
        logs.git.run(&["fsck", "--strict"]).expect("valid objects");
        logs.assert_archived(0..2 * BATCH);
    }

    #[test]
    fn an_archive_drops_its_old_logs_when_it_gets_a_new_one() {
        let logs = Logs::new();
        let git = |arguments: &[&str], input: &str| logs.repository.write(arguments, input);
        let blob = git(&["hash-object", "-w", "--stdin"], "a log").expect("a blob");
        let mut archive = None;
        for (day, name, kept) in
            [(10, "a", "a"), (100, "b", "a b"), (101, "c", "b c"), (101, "b", "b c"), (500, "d", "d")]
        {
            let blobs = Blobs::from([(name.to_owned(), blob.clone())]);
            let commit = write_archive(archive.as_deref(), &blobs, day, git).expect("an archive");
            assert_eq!(git(&["ls-tree", "--name-only", &commit], "").expect("names").replace('\n', " "), kept);
            archive = Some(commit);
        }
    }

    #[test]
    fn an_outdated_list_of_refs_loses_no_log() {
        let logs = Logs::new();
        archive(&logs.repository, &logs.add(0..BATCH)).expect("archived");
        let mut outdated = logs.add(BATCH..2 * BATCH);
        outdated.retain(|name, _| name.starts_with(LOGS));
        assert!(archive(&logs.repository, &outdated).is_err());
        logs.assert_archived(0..BATCH);
        assert!(logs.own_refs() > 0);
    }

    #[test]
    fn packs_the_refs_of_the_gate_once_there_are_many() {
        let logs = Logs::new();
        let is_packed = || {
            logs.repository.pack_refs().expect("git must succeed");
            logs.repository.folder.join("packed-refs").exists()
        };
        logs.add(0..10);
        assert!(!is_packed());
        let refs = logs.add(10..40);
        assert!(is_packed());
        assert_eq!(logs.repository.refs().expect("a list"), refs);
    }

    #[test]
    fn a_stale_lock_stops_only_its_own_archive() {
        let logs = Logs::new();
        let refs = logs.add(0..BATCH);
        let lock = format!("{}.lock", log_archive(&Digest::of(b"0")));
        let folder = &logs.repository.folder;
        std::fs::create_dir(folder.join(LOG_ARCHIVES)).expect("a folder");
        std::fs::write(folder.join(lock), "").expect("a lock");
        assert!(archive(&logs.repository, &refs).is_err());
        // The logs 0 and 26 share an archive.
        assert_eq!(logs.own_refs(), 2);
    }
}
