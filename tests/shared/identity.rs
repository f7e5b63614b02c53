//! Certificates for tests: those that an organism issued, and invalid ones.
//!
//! The folder of a development organism contains the key of its certificate authority, so a test
//! can issue any certificate.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rcgen::{CertificateParams, KeyPair};
use redlatch_base::file::{self, Access};
use redlatch_base::transport::Tls;
use redlatch_base::{PeerIdentity, Role};
use redlatch_fakes::certificates;
use redlatch_types::OrganismId;

/// A certificate authority.
pub struct Authority(certificates::Authority);

impl Authority {
    /// The authority of a development organism.
    pub fn of(organism: &Path) -> Authority {
        let place = organism.join("authority");
        let read = |name| std::fs::read_to_string(place.join(name)).expect("`redlatch init` creates it");
        Authority(certificates::Authority::from_pem(read("ca.pem"), &read("ca.key")))
    }

    /// An authority that nobody trusts. It has the same name as the organism's authority.
    pub fn stranger() -> Authority {
        Authority(certificates::Authority::root_named("redlatch development authority"))
    }

    /// Issues a certificate with a new key into `folder`. Returns the settings for calls to a
    /// cluster that trusts `trusted`.
    pub fn issue(&self, organism: OrganismId, role: Role, name: &str, folder: &Path, trusted: &Authority) -> Tls {
        self.sign(organism, &leaf(organism, role, name), folder, trusted)
    }

    /// Like [`Authority::issue`], but the certificate expired in 2001.
    pub fn issue_expired(&self, organism: OrganismId, role: Role, name: &str, folder: &Path) -> Tls {
        let mut params = leaf(organism, role, name);
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        self.sign(organism, &params, folder, self)
    }

    /// Replaces a certificate that `init` issued into `folder`. The new one has the same key, and
    /// is valid from 2000 until `expires_at_ms` (milliseconds since 1970).
    pub fn renew(&self, organism: OrganismId, role: Role, folder: &Path, expires_at_ms: u64) {
        let name = folder.file_name().and_then(|it| it.to_str());
        let mut params = leaf(organism, role, name.expect("named after its holder"));
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + std::time::Duration::from_millis(expires_at_ms);
        let key = std::fs::read_to_string(folder.join("tls.key")).expect("`redlatch init` creates it");
        let key = KeyPair::from_pem(&key).expect("a key");
        let certificate = self.0.sign(&params, &key);
        let path = folder.join("tls.pem");
        file::replace_file(&path, certificate.pem().as_bytes(), Access::Public).expect("writable");
    }

    fn sign(&self, organism: OrganismId, params: &CertificateParams, folder: &Path, trusted: &Authority) -> Tls {
        let key = certificates::key();
        let certificate = self.0.sign(params, &key);
        let put = |name: &str, text: &str, access| {
            let path = folder.join(name);
            file::create_file(&path, text.as_bytes(), access).expect("a fresh folder");
            path
        };
        // The caller must trust its own certificate too.
        let both = format!("{}{}", trusted.0.pem, self.0.pem);
        Tls {
            organism: organism.to_string(),
            certificate: put("tls.pem", &certificate.pem(), Access::Public),
            key: put("tls.key", &key.serialize_pem(), Access::Private),
            authority: put("ca.pem", &both, Access::Public),
            pins: BTreeMap::new(),
            roster: PathBuf::new(),
        }
    }
}

/// Returns the parameters of a process's certificate.
fn leaf(organism: OrganismId, role: Role, name: &str) -> CertificateParams {
    let identity = PeerIdentity::new(organism, role, name).expect("a name");
    certificates::leaf(vec![certificates::uri(identity)])
}

/// Returns the settings for a certificate that `init` issued, for example in `clients/agent`.
pub fn issued(organism: &Path, id: OrganismId, place: &str) -> Tls {
    let place: PathBuf = organism.join(place);
    Tls {
        organism: id.to_string(),
        certificate: place.join("tls.pem"),
        key: place.join("tls.key"),
        authority: organism.join("authority/ca.pem"),
        pins: BTreeMap::new(),
        roster: PathBuf::new(),
    }
}

/// Returns the pinned keys of an organism's fixed roles, by `role/name`.
pub fn pins(organism: &Path) -> BTreeMap<String, Vec<String>> {
    let file = organism.join("nodes/n1/node.toml");
    let text = std::fs::read_to_string(file).expect("`redlatch init` creates it");
    let config: toml::Table = text.parse().expect("TOML");
    let pins = config["tls"]["pins"].clone();
    pins.try_into().expect("a table of lists of texts")
}
