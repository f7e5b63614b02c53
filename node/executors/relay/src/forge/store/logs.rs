//! Moves the logs of checks on a forge into archives, as `gate watch` does for a gate with hooks.
//!
//! A runner pushes each log under a ref of its own, and many refs make every push slower. So the relay collects the
//! logs in commits with one file for each log.

use redlatch_executor::logs::{self, Blobs};
use redlatch_gate::GateError;
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::{LOG_BYTES_MAX, LOGS};
use redlatch_link::fetch_checks::checked_fetch;
use redlatch_types::Digest;

use super::{ANSWER_TIMEOUT, ForgeStore, PushedRef};

/// Most archives that one call of `archive_logs` updates.
const ARCHIVES_MAX: usize = 16;
/// Most archives in one push, and most new logs for each archive. Pushes must stay small, because a forge starts a
/// program for each pushed ref.
const BATCH_MAX: usize = 4;

impl ForgeStore {
    /// Archives some of the logs among `refs`. If one batch fails, the other batches still run.
    pub(crate) fn archive_logs(&self, refs: &Refs) -> Result<(), GateError> {
        let due = logs::due(refs).into_iter().take(ARCHIVES_MAX);
        let due = Vec::from_iter(due.map(|(name, all)| (name, Blobs::from_iter(all.into_iter().take(BATCH_MAX)))));
        // Run all batches first: collecting into a `Result` stops at the first error.
        let results = Vec::from_iter(due.chunks(BATCH_MAX).map(|batch| self.archive_batch(batch.to_vec(), refs)));
        results.into_iter().collect()
    }

    /// One atomic push replaces the archives and deletes the refs of their logs.
    fn archive_batch(&self, due: Vec<(String, Blobs)>, refs: &Refs) -> Result<(), GateError> {
        let old = |name: &str| refs.get(name).map(hex::encode);
        self.fetch_missing(due.iter().flat_map(|(name, blobs)| blobs.values().cloned().chain(old(name))).collect())?;
        // Each ref with its new id. An empty id deletes the ref.
        let mut moves = Vec::new();
        for (name, mut blobs) in due {
            moves.extend(blobs.keys().map(|digest| (format!("{LOGS}{digest}"), Vec::new())));
            // Anyone who may push can create the ref of a log. Archive only blobs that match their digest, so that
            // forged content cannot replace the true log.
            for (digest, blob) in blobs.clone() {
                if !self.is_log(&digest, &blob)? {
                    blobs.remove(&digest);
                }
            }
            let archive = match old(&name) {
                Some(old) if self.git.line(&["cat-file", "-t", &old])? == "commit" => Some(old),
                _ => None,
            };
            let write = |arguments: &[&str], input: &str| self.write(arguments, input);
            let new = logs::write_archive(archive.as_deref(), &blobs, logs::today(), write)?;
            moves.push((name, super::id_bytes(&new)?));
        }
        let updates: Vec<PushedRef<'_>> = moves
            .iter()
            .filter(|(name, new)| refs.contains_key(name) || !new.is_empty())
            .map(|(name, new)| PushedRef { name, old: refs.get(name).map_or(&[][..], Vec::as_slice), new })
            .collect();
        if updates.is_empty() {
            Ok(())
        } else {
            self.push_all(&updates, None).map_err(|failure| GateError::Unavailable(failure.to_string()))
        }
    }

    fn fetch_missing(&self, mut ids: Vec<String>) -> Result<(), GateError> {
        ids.retain(|id| self.git.run(&["cat-file", "-e", id]).is_err());
        if !ids.is_empty() {
            let mut options =
                vec!["-q", "--no-tags", "--no-write-fetch-head", "--end-of-options", &self.api.config.url];
            options.extend(ids.iter().map(String::as_str));
            self.remote(ANSWER_TIMEOUT)?.run(&checked_fetch(&options))?;
        }
        Ok(())
    }

    /// Whether the object `id` is a blob that is small enough for a log, and has this digest.
    fn is_log(&self, digest: &str, id: &str) -> Result<bool, GateError> {
        let shown = self.write(&["cat-file", "--batch-check=%(objecttype) %(objectsize)"], id)?;
        let size = shown.strip_prefix("blob ").and_then(|it| it.parse::<u64>().ok());
        Ok(size.is_some_and(|it| it <= LOG_BYTES_MAX)
            && Digest::of(&self.git.run(&["cat-file", "blob", id])?).to_string() == digest)
    }
}
