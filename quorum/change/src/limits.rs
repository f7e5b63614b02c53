//! The sizes up to which a change lands without persons.

use redlatch_types::limits::LANDING_FILES_MAX;

/// The default of [`Limits::file_bytes_max`].
pub const USUAL_FILE_BYTES_MAX: u64 = 1 << 20;
/// The default of [`Limits::changed_bytes_max`].
pub const USUAL_CHANGED_BYTES_MAX: u64 = 8 << 20;
/// The default of [`Limits::changed_files_max`].
pub const USUAL_CHANGED_FILES_MAX: u64 = 500;
/// The default of [`Limits::commits_max`].
pub const USUAL_COMMITS_MAX: u64 = 1_000;

/// Size limits of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of one file.
    pub file_bytes_max: u64,
    /// Bytes of all changed files.
    pub changed_bytes_max: u64,
    /// Changed paths.
    pub changed_files_max: u64,
    /// Commits between the old and the new head.
    pub commits_max: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            file_bytes_max: USUAL_FILE_BYTES_MAX,
            changed_bytes_max: USUAL_CHANGED_BYTES_MAX,
            changed_files_max: USUAL_CHANGED_FILES_MAX,
            commits_max: USUAL_COMMITS_MAX,
        }
    }
}

impl Limits {
    /// Returns the limits up to which a change is read. They can be higher than the configured limits: persons can
    /// accept a change that is too large, but only if it obeys all other rules, so the whole change must be checked.
    pub(crate) fn for_reading(self) -> Limits {
        Limits {
            changed_files_max: self.changed_files_max.max(LANDING_FILES_MAX),
            commits_max: self.commits_max.max(LANDING_FILES_MAX),
            ..self
        }
    }
}
