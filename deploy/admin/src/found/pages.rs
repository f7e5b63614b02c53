//! The settings of `redlatch console watch`, which serves a page that several people share.
//!
//! The settings have a file of their own, `pages.toml`.

use redlatch_base::config::{self, Sources};
use redlatch_client::{ClientConfig, Failure};
use serde::{Deserialize, Serialize};

const PAGES_FILE: &str = "pages.toml";

/// The protection that the shared page of `console watch` must have.
#[derive(Debug, Deserialize, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PagesConfig {
    /// Whether `console watch` refuses to listen beyond loopback without a token and TLS.
    pub protect: bool,
}

impl Default for PagesConfig {
    fn default() -> PagesConfig {
        PagesConfig { protect: true }
    }
}

impl PagesConfig {
    /// Reads `pages.toml` beside the client's genesis. Without that file, the defaults apply.
    ///
    /// # Errors
    /// [`Failure`] that names the invalid file or key.
    pub fn of_client(client: &ClientConfig) -> Result<PagesConfig, Failure> {
        let file = client.genesis.with_file_name(PAGES_FILE);
        if matches!(file.try_exists(), Ok(false)) {
            return Ok(PagesConfig::default());
        }
        Ok(config::load(&Sources::none().file(file))?)
    }
}
