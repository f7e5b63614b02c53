//! Finds the folder in which systemd provides credentials, such as keys, to this process.

use std::path::PathBuf;

/// The environment variable with the folder of the credentials from `LoadCredential=` and `LoadCredentialEncrypted=`.
pub const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// Returns the folder in which systemd provides credentials, if any.
pub fn credentials_folder() -> Option<PathBuf> {
    std::env::var_os(CREDENTIALS).map(PathBuf::from)
}
