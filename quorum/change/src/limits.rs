//! The sizes up to which a change lands without persons.

use redlatch_types::limits::LANDING_FILES_MAX;

/// The default of [`ChangeLimits::file_bytes_max`].
pub const USUAL_FILE_BYTES_MAX: u64 = 1 << 20;
/// The default of [`ChangeLimits::changed_bytes_max`].
pub const USUAL_CHANGED_BYTES_MAX: u64 = 8 << 20;
/// The default of [`ChangeLimits::changed_files_max`].
pub const USUAL_CHANGED_FILES_MAX: u64 = 500;
/// The default of [`ChangeLimits::commits_max`].
pub const USUAL_COMMITS_MAX: u64 = 1_000;

/// Size limits of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangeLimits {
    /// Bytes of one file.
    pub file_bytes_max: u64,
    /// Bytes of all changed files.
    pub changed_bytes_max: u64,
    /// Changed paths.
    pub changed_files_max: u64,
    /// Commits between the old and the new tip.
    pub commits_max: u64,
}

impl Default for ChangeLimits {
    fn default() -> ChangeLimits {
        ChangeLimits {
            file_bytes_max: USUAL_FILE_BYTES_MAX,
            changed_bytes_max: USUAL_CHANGED_BYTES_MAX,
            changed_files_max: USUAL_CHANGED_FILES_MAX,
            commits_max: USUAL_COMMITS_MAX,
        }
    }
}

impl ChangeLimits {
    /// Returns the limits up to which a change is read. They can be higher than the configured limits: persons can
    /// accept a change that is too large, but only if it obeys all other rules, so the whole change must be checked.
    pub(crate) fn for_reading(self) -> ChangeLimits {
        ChangeLimits {
            changed_files_max: self.changed_files_max.max(LANDING_FILES_MAX),
            commits_max: self.commits_max.max(LANDING_FILES_MAX),
            ..self
        }
    }
}
