//! Tracks how much of its `tokens_max` a worker or reviewer has used in one period.
//!
//! In a mission, the period lasts until a founder is asked about its limits. Outside missions it lasts one day. All
//! programs of the period share the limit. The count is stored in a file, so that a restart does not reset it.

use std::path::PathBuf;

use redlatch_base::file::{self, Access, FileError};
use redlatch_client::{ExitCode, Failure};

/// The tokens that one program may still use.
pub(crate) struct TokenAllowance {
    file: PathBuf,
    limit: u64,
    used_by_earlier_programs: u64,
}

impl TokenAllowance {
    /// Reads the period's count from `file`. If the file does not exist, the count is 0.
    pub(crate) fn open(file: PathBuf, limit: u64) -> Result<TokenAllowance, Failure> {
        let stored = file::read_if_exists(&file)?;
        let used_by_earlier_programs =
            stored.map_or(Some(0), |bytes| str::from_utf8(&bytes).ok()?.trim().parse().ok()).ok_or_else(|| {
                let text = format!("the count of tokens in {} is damaged", file.display());
                Failure::new(ExitCode::Error, text).hint("remove the file, which starts the count again")
            })?;
        Ok(TokenAllowance { file, limit, used_by_earlier_programs })
    }

    /// Whether the period stays within its limit if this program uses a total of `tokens`.
    pub(super) fn covers(&self, tokens: u64) -> bool {
        self.used_by_earlier_programs.saturating_add(tokens) <= self.limit
    }

    /// Stores the period's count, given that this program has used a total of `tokens` so far.
    pub(super) fn store(&self, tokens: u64) -> Result<(), FileError> {
        file::replace_file(
            &self.file,
            self.used_by_earlier_programs.saturating_add(tokens).to_string().as_bytes(),
            Access::Private,
        )
    }
}
