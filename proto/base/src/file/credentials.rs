//! Finds the folder in which the supervisor (systemd) provides secrets to this process. systemd calls them
//! *credentials*.

use std::path::PathBuf;

/// The environment variable with the folder of the credentials from `LoadCredential=` and `LoadCredentialEncrypted=`.
pub const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// Returns the folder in which the supervisor provides credentials, if any.
pub fn credentials() -> Option<PathBuf> {
    std::env::var_os(CREDENTIALS).map(PathBuf::from)
}
