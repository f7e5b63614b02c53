//! The certificate authority of a development organism. Its key is in the organism's folder.

use std::path::Path;

use redlatch_base::file::{self, Access};
use redlatch_client::Failure;

pub use crate::found::authority::{AuthorityFiles, CertificateAuthority};

/// Name of the authority of a development organism.
const DEVELOPMENT: &str = "redlatch development authority";

impl CertificateAuthority {
    /// Creates an authority and writes `ca.pem` and `ca.key`.
    pub(super) fn create(folder: &Path) -> Result<CertificateAuthority, Failure> {
        let made = AuthorityFiles::generate(DEVELOPMENT)?;
        file::create_private_folder(folder)?;
        let certificate = made.certificate.as_bytes();
        let key = made.key.as_bytes();
        file::create_file(&folder.join("ca.pem"), certificate, Access::Public)?;
        file::create_file(&folder.join("ca.key"), key, Access::Private)?;
        CertificateAuthority::of_pem(&made.certificate, &made.key)
    }
}
