//! Stores the inputs, working folders and results of calls in the effector's state folder.
//!
//! ```text
//!   inputs/SUBJECT/DIGEST   what a caller has uploaded before it proposes a call
//!   work/…                  the private folder of each running call
//!   results/INTENT/         the output, the name of the proposer, and kept.ACTION: a file for later calls
//! ```

pub(crate) mod artifacts;

use std::fs::DirEntry;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_types::limits::CALL_INPUT_BYTES_MAX;
use redlatch_types::{Digest, IntentDigest, SubjectId};
use tempfile::TempDir;

use crate::actions::to_text;
use artifacts::ArtifactStore;

/// How long inputs, results and leftover working folders stay.
const RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// Most bytes of one caller's inputs. Each file counts as at least [`FILE_BYTES_MIN`].
const CALLER_INPUTS_BYTES_MAX: u64 = 1 << 30;
const FILE_BYTES_MIN: u64 = 256 << 10;

#[derive(Clone)]
pub(crate) struct EffectorFolder(PathBuf);

/// The masked output of a finished call, and who has proposed the call.
pub(crate) struct StoredOutput {
    pub(crate) proposer: String,
    pub(crate) output: String,
}

fn entries(folder: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten()
}

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(world::now_unix_ms())
}

/// Whether an entry has not changed for [`RETENTION`].
fn is_old(entry: &DirEntry) -> bool {
    entry.metadata().and_then(|it| it.modified()).is_ok_and(|it| it + RETENTION < now())
}

/// A file name for a name that may contain a slash.
fn file_name(name: &str) -> String {
    hex::encode(name)
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    file::create_private_folder(path.parent().unwrap_or(path))?;
    file::replace_file(path, bytes, Access::Private)
}

impl EffectorFolder {
    /// Opens the state folder. The caller must hold the state's lock. The working folders of an earlier process are not
    /// removed here, because their programs may still run. They stay for [`RETENTION`].
    pub(crate) fn new(state: &Path) -> Result<EffectorFolder, FileError> {
        let folder = std::path::absolute(state).map_err(FileError::io("find", state))?;
        file::create_private_folder(&folder.join("work"))?;
        Ok(EffectorFolder(folder))
    }

    /// A new private folder, which is removed when it is dropped.
    pub(crate) fn new_work_folder(&self) -> Result<TempDir, String> {
        tempfile::tempdir_in(self.0.join("work")).map_err(to_text)
    }

    pub(crate) fn artifacts(&self) -> ArtifactStore {
        ArtifactStore(self.0.join("artifacts"))
    }

    fn inputs(&self, caller: &SubjectId) -> PathBuf {
        self.0.join("inputs").join(file_name(caller.as_str()))
    }

    fn result_path(&self, intent: IntentDigest, name: &str) -> PathBuf {
        self.0.join("results").join(intent.to_string()).join(name)
    }

    /// Stores an input file durably, and returns its digest. Fails if the caller's inputs would exceed their quota.
    pub(crate) fn put_input(&self, caller: &SubjectId, content: &[u8]) -> Result<Digest, String> {
        let folder = self.inputs(caller);
        let digest = Digest::of(content);
        let path = folder.join(digest.to_string());
        let others = entries(&folder).filter(|it| it.path() != path).filter_map(|it| it.metadata().ok());
        let used_bytes = others.map(|it| it.len().max(FILE_BYTES_MIN)).sum::<u64>();
        if used_bytes + content.len() as u64 > CALLER_INPUTS_BYTES_MAX {
            return Err(format!("the effector keeps 1 GiB of inputs of {caller} already, each for 7 days"));
        }
        write(&path, content).map_err(to_text)?;
        Ok(digest)
    }

    pub(crate) fn read_input(&self, caller: &SubjectId, digest: Digest) -> Option<Vec<u8>> {
        file::read_at_most(&self.inputs(caller).join(digest.to_string()), CALL_INPUT_BYTES_MAX).ok()
    }

    /// Durably stores the name of a call's proposer, and the call's output, in which credentials are already masked.
    pub(crate) fn put_output(&self, intent: IntentDigest, proposer: &SubjectId, output: &str) -> Result<(), FileError> {
        write(&self.result_path(intent, "proposer"), proposer.as_str().as_bytes())?;
        write(&self.result_path(intent, "output"), output.as_bytes())
    }

    pub(crate) fn read_output(&self, intent: IntentDigest) -> Option<StoredOutput> {
        let read = |name| {
            String::from_utf8(file::read_at_most(&self.result_path(intent, name), CALL_INPUT_BYTES_MAX).ok()?).ok()
        };
        Some(StoredOutput { proposer: read("proposer")?, output: read("output")? })
    }

    /// Keeps the file that a call of `action` has left for later calls.
    pub(crate) fn put_kept_file(&self, intent: IntentDigest, action: &str, path: &Path) -> Result<(), FileError> {
        write(&self.kept_file_path(intent, action), &file::read_at_most(path, CALL_INPUT_BYTES_MAX)?)
    }

    pub(crate) fn read_kept_file(&self, intent: &str, action: &str) -> Option<Vec<u8>> {
        file::read_at_most(&self.kept_file_path(intent.parse().ok()?, action), CALL_INPUT_BYTES_MAX).ok()
    }

    fn kept_file_path(&self, intent: IntentDigest, action: &str) -> PathBuf {
        self.result_path(intent, &format!("kept.{}", file_name(action)))
    }

    /// Removes everything that is older than [`RETENTION`]. Ignores errors, because the next cleanup tries again.
    pub(crate) fn remove_old(&self) {
        let inputs = entries(&self.0.join("inputs")).flat_map(|it| entries(&it.path()));
        let folders = ["results", "work"].into_iter().flat_map(|it| entries(&self.0.join(it)));
        for path in inputs.chain(folders).filter(is_old).map(|it| it.path()) {
            std::fs::remove_file(&path)
                .or_else(|_| std::fs::remove_dir_all(&path))
                .ignore("what is left does no harm, and may be gone already");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn keeps_the_inputs_of_each_caller_apart_within_a_limit_and_for_seven_days() {
        let state = tempfile::tempdir().unwrap();
        let (folder, [robin, sam]) =
            (EffectorFolder::new(state.path()).unwrap(), ["robin", "sam"].map(|it| it.parse::<SubjectId>().unwrap()));
        let digest = folder.put_input(&robin, b"a").unwrap();
        assert_eq!([&robin, &sam].map(|it| folder.read_input(it, digest)), [Some(b"a".to_vec()), None]);

        let large = File::create(folder.inputs(&robin).join("large")).unwrap();
        large.set_len(CALLER_INPUTS_BYTES_MAX).unwrap();
        assert!(folder.put_input(&robin, b"b").is_err() && folder.put_input(&sam, b"b").is_ok());
        large.set_modified(UNIX_EPOCH).unwrap();
        folder.remove_old();
        assert!(folder.put_input(&robin, b"b").is_ok() && folder.read_input(&robin, digest).is_some());
    }
}
