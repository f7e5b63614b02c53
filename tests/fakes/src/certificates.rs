//! A certificate authority for tests, and the TLS files of the processes that it certifies.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    PublicKeyData, SanType,
};
use redlatch_base::file::{Access, replace_file};
use redlatch_base::transport::{Credentials, Tls};
use redlatch_base::{PeerIdentity, Role};
use redlatch_types::{Digest, OrganismId};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

/// The organism of [`peer`] and [`Files`].
pub fn organism() -> OrganismId {
    OrganismId(Digest([0xab; 32]))
}

/// A process of [`organism`].
pub fn peer(role: Role, name: &str) -> PeerIdentity {
    PeerIdentity::new(organism(), role, name).expect("an identity")
}

/// Generates a TLS key.
pub fn key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key")
}

/// The pin of a key, as a configuration has it.
pub fn pin(key: &KeyPair) -> String {
    Digest::of(&key.subject_public_key_info()).to_string()
}

/// A name for a certificate.
pub fn uri(text: impl ToString) -> SanType {
    SanType::URI(text.to_string().try_into().expect("ASCII"))
}

/// The usual contents of a process's certificate.
pub fn leaf(names: Vec<SanType>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.subject_alt_names = names;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    params
}

/// An authority, root or below another.
pub struct Authority {
    /// Its certificate as PEM.
    pub pem: String,
    /// Its certificate as DER.
    pub der: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// A new root. All such roots have the same name and differ only in their key.
    pub fn root() -> Authority {
        Authority::root_named("redlatch test authority")
    }

    /// A new root with this common name.
    pub fn root_named(name: &str) -> Authority {
        Authority::new(name, None)
    }

    /// An existing authority, from its certificate and its key as PEM.
    pub fn from_pem(pem: String, key: &str) -> Authority {
        let key = KeyPair::from_pem(key).expect("a key");
        Authority {
            der: CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate"),
            issuer: Issuer::from_ca_cert_pem(&pem, key).expect("an authority"),
            pem,
        }
    }

    /// A new authority below this one.
    pub fn intermediate(&self) -> Authority {
        Authority::new("redlatch test intermediate", Some(self))
    }

    fn new(name: &str, above: Option<&Authority>) -> Authority {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = key();
        let certificate = match above {
            Some(above) => params.signed_by(&key, &above.issuer),
            None => params.self_signed(&key),
        }
        .expect("signing must succeed");
        Authority { pem: certificate.pem(), der: certificate.der().clone(), issuer: Issuer::new(params, key) }
    }

    /// Issues a certificate.
    pub fn sign(&self, params: &CertificateParams, key: &KeyPair) -> rcgen::Certificate {
        params.signed_by(key, &self.issuer).expect("signing must succeed")
    }
}

/// The folder with one process's TLS files.
pub struct Files {
    folder: tempfile::TempDir,
    /// The settings that name the files.
    pub tls: Tls,
}

impl Files {
    /// Writes the usual files of `who`, with a new key.
    pub fn of(authority: &Authority, who: &PeerIdentity) -> Files {
        Files::with_key(authority, who, &key())
    }

    /// Writes the usual files of `who`, with this key.
    pub fn with_key(authority: &Authority, who: &PeerIdentity, key: &KeyPair) -> Files {
        let files = Files::empty(authority);
        files.write_certificate(&authority.sign(&leaf(vec![uri(who)]), key).pem());
        files.write_key(key);
        files
    }

    /// Writes the same files with a certificate that expired in 2001.
    pub fn expired(authority: &Authority, who: &PeerIdentity, key: &KeyPair) -> Files {
        let files = Files::with_key(authority, who, key);
        let mut params = leaf(vec![uri(who)]);
        params.not_before = rcgen::date_time_ymd(2000, 1, 1);
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        files.write_certificate(&authority.sign(&params, key).pem());
        files
    }

    /// Writes only the authority's certificate, and sets the paths of the other files.
    pub fn empty(authority: &Authority) -> Files {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let at = |name: &str| folder.path().join(name);
        let tls = Tls {
            organism: organism().to_string(),
            certificate: at("tls.crt"),
            key: at("tls.key"),
            authority: at("authority.crt"),
            pins: BTreeMap::new(),
            roster: PathBuf::new(),
        };
        write(&tls.authority, authority.pem.as_bytes());
        Files { folder, tls }
    }

    /// Replaces the certificate.
    pub fn write_certificate(&self, pem: &str) {
        write(&self.tls.certificate, pem.as_bytes());
    }

    /// Replaces the key.
    pub fn write_key(&self, key: &KeyPair) {
        write(&self.tls.key, key.serialize_pem().as_bytes());
    }

    /// The path of a file in the folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Adds a pin for `holder`.
    #[must_use]
    pub fn pinned(mut self, holder: &str, pin: String) -> Files {
        self.tls.pins.entry(holder.to_owned()).or_default().push(pin);
        self
    }

    /// Loads the files, which must be valid.
    pub fn load(&self) -> Credentials {
        Credentials::load(&self.tls).expect("good credentials")
    }
}

/// Issues the credentials of an organism's processes. All of them pin the same keys.
pub struct Identities {
    organism: OrganismId,
    authority: Authority,
    /// By `role/name`.
    pinned_keys: BTreeMap<String, KeyPair>,
    /// Credentials read their files again, so the files must stay.
    files: Mutex<Vec<Files>>,
}

impl Identities {
    /// Generates an authority, and a key for each of these nodes and verifiers, the sentinel and the
    /// actuator.
    pub fn new(organism: OrganismId, nodes: u64, verifiers: &[&str]) -> Identities {
        let nodes = (1..=nodes).map(|n| format!("{}/n{n}", Role::Node));
        let verifiers = verifiers.iter().map(|it| format!("{}/{it}", Role::Verifier));
        let others = [Role::Sentinel, Role::Actuator].map(|role| format!("{role}/{role}"));
        let pinned = nodes.chain(verifiers).chain(others);
        Identities {
            organism,
            authority: Authority::root(),
            pinned_keys: pinned.map(|who| (who, key())).collect(),
            files: Mutex::default(),
        }
    }

    /// A process of this organism.
    pub fn peer(&self, role: Role, name: &str) -> PeerIdentity {
        PeerIdentity::new(self.organism, role, name).expect("an identity")
    }

    /// Credentials with a new certificate. A pinned process gets its pinned key.
    pub fn credentials(&self, role: Role, name: &str) -> Credentials {
        let (who, new_key) = (self.peer(role, name), key());
        let key = self.pinned_keys.get(&who.short()).unwrap_or(&new_key);
        let mut files = Files::with_key(&self.authority, &who, key);
        files.tls.organism = self.organism.to_string();
        for (holder, key) in &self.pinned_keys {
            files = files.pinned(holder, pin(key));
        }
        let credentials = files.load();
        let kept = self.files.lock();
        kept.expect("no thread may panic with the lock").push(files);
        credentials
    }
}

/// Writes a private file.
pub fn write(path: &Path, bytes: &[u8]) {
    replace_file(path, bytes, Access::Private).expect("the write must succeed");
}
