//! Stores the state of each landing in a file, so that the landing outlives the MCP or REST server that began it.
//!
//! `landing.rs` defines the content of these records. They are in the clone's git folder.
//! A server holds a record's lock while it works on that landing, so several servers can share a clone. If a record has
//! no final reply and is not locked, then its server has died.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_client::git::Git;
use redlatch_client::{Client, ExitCode, Failure};
use redlatch_link::json;
use redlatch_types::Digest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::argument_types::IdempotencyKey;

/// How long an unchanged record is kept. A landing's request in the queue lives for the same seven days.
const RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The folder for the landings of one agent.
pub(super) struct LandingStore(PathBuf);

/// The path of one landing's record. The lock file is beside it.
#[derive(Clone)]
pub(super) struct RecordFile(PathBuf);

impl LandingStore {
    pub(super) fn open(client: &Client) -> Result<LandingStore, Failure> {
        let found = Git::in_folder(Path::new(".")).line(&["rev-parse", "--path-format=absolute", "--git-common-dir"]);
        let hint = "Start the server in a clone, or name one with --source.";
        let folder = found.map_err(|error| Failure::from(error).hint(hint))?;
        let agent = client.key()?.public_key().to_string();
        Ok(LandingStore(Path::new(&folder).join("redlatch/landings").join(agent)))
    }

    pub(super) fn record_file(&self, key: &IdempotencyKey) -> RecordFile {
        RecordFile(self.0.join(format!("{}.json", Digest::of(key.0.as_bytes()))))
    }

    /// Removes old records, and returns the others.
    pub(super) fn recent(&self) -> Vec<RecordFile> {
        let Ok(entries) = std::fs::read_dir(&self.0) else {
            return Vec::new();
        };
        let paths = entries.flatten().map(|entry| entry.path());
        let record_files = paths.filter(|path| path.extension().is_some_and(|it| it == "json")).map(RecordFile);
        let (old, recent): (Vec<RecordFile>, Vec<RecordFile>) = record_files.partition(RecordFile::is_old);
        for RecordFile(path) in old {
            std::fs::remove_file(path.with_extension("lock"))
                .ignore("what is left does no harm, and may be gone already");
            std::fs::remove_file(path).ignore("what is left does no harm, and may be gone already");
        }
        recent
    }
}

impl RecordFile {
    /// Locks the record until the returned file is dropped. Returns `None` if another task or process has the lock.
    pub(super) fn try_lock(&self) -> Result<Option<File>, Failure> {
        let path = self.0.with_extension("lock");
        let folder = path.parent().unwrap_or(&path);
        std::fs::create_dir_all(folder).map_err(FileError::io("create", folder))?;
        let lock = File::create(&path).map_err(FileError::io("create", &path))?;
        match lock.try_lock() {
            Ok(()) => Ok(Some(lock)),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(FileError::io("lock", &path)(error).into()),
        }
    }

    pub(super) fn read<T: DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        let read = file::read_if_exists(&self.0)?.map(|it| json::read(&it));
        read.transpose().map_err(|why| {
            Failure::new(ExitCode::Error, format!("cannot read {}: {why}", self.0.display()))
                .hint("Delete that file, and land again.")
        })
    }

    pub(super) fn write(&self, record: &impl Serialize) -> Result<(), Failure> {
        let text = serde_json::json!(record).to_string();
        Ok(file::replace_file(&self.0, text.as_bytes(), Access::Private)?)
    }

    fn is_old(&self) -> bool {
        let now = UNIX_EPOCH + Duration::from_millis(world::now_unix_ms());
        self.0.metadata().and_then(|it| it.modified()).is_ok_and(|it| it + RETENTION < now)
    }
}
