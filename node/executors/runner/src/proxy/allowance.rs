//! Tracks how much of its `tokens_max` a worker or reviewer has used in one period.
//!
//! A *period* is a mission, until a founder is asked about its limits, or one day for work outside missions. All
//! programs of the period share the limit. The count is stored in a file, so that a restart does not reset it.

use std::path::PathBuf;

use redlatch_base::file::{self, Access, FileError};
use redlatch_client::{ExitCode, Failure};

/// The tokens that one program may still use.
pub(crate) struct Allowance {
    file: PathBuf,
    limit: u64,
    /// What the earlier programs of the period have used.
    before: u64,
}

impl Allowance {
    /// Reads the period's count from `file`. If the file does not exist, the count is 0.
    pub(crate) fn open(file: PathBuf, limit: u64) -> Result<Allowance, Failure> {
        let stored = file::read_if_exists(&file)?;
        let before = stored.map_or(Some(0), |it| str::from_utf8(&it).ok()?.trim().parse().ok()).ok_or_else(|| {
            let text = format!("the count of tokens in {} is damaged", file.display());
            Failure::new(ExitCode::Error, text).hint("remove the file, which starts the count again")
        })?;
        Ok(Allowance { file, limit, before })
    }

    /// Whether the period stays within its limit if this program uses a total of `tokens`.
    pub(super) fn covers(&self, tokens: u64) -> bool {
        self.before.saturating_add(tokens) <= self.limit
    }

    /// Stores the period's count, given that this program has used a total of `tokens` so far.
    pub(super) fn store(&self, tokens: u64) -> Result<(), FileError> {
        file::replace_file(&self.file, self.before.saturating_add(tokens).to_string().as_bytes(), Access::Private)
    }
}
