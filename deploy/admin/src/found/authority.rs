//! Creates an organism's certificate authority, and issues TLS certificates: for a development organism, and for a
//! production organism at its founding.
//!
//! Each certificate names its party by one URI in the subject alternative names (SAN). It is valid for both client and
//! server.

use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData, SanType, date_time_ymd,
};
use redlatch_base::PeerIdentity;
use redlatch_base::certificate::ProcessCertificate;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_types::Digest;
use zeroize::Zeroizing;

/// A certificate authority and its key.
pub struct CertificateAuthority(Issuer<'static, KeyPair>);

/// The files of a new certificate authority, as PEM.
pub struct AuthorityFiles {
    pub(crate) certificate: String,
    pub(crate) key: Zeroizing<String>,
}

impl AuthorityFiles {
    /// Generates the key of an authority, and makes its certificate.
    pub(crate) fn generate(name: &str) -> Result<AuthorityFiles, Failure> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(|error| failed(&error))?;
        let certificate = authority_params(name).self_signed(&key);
        Ok(AuthorityFiles {
            certificate: certificate.map_err(|error| failed(&error))?.pem(),
            key: Zeroizing::new(key.serialize_pem()),
        })
    }
}

impl CertificateAuthority {
    /// Opens the authority whose `ca.pem` and `ca.key` are in a folder.
    ///
    /// # Errors
    /// [`Failure`] if one of the files cannot be read.
    pub fn open(folder: &Path) -> Result<CertificateAuthority, Failure> {
        let certificate = file::read_file(&folder.join("ca.pem"))?;
        let key = Zeroizing::new(file::read_file(&folder.join("ca.key"))?);
        let certificate = String::from_utf8_lossy(&certificate);
        CertificateAuthority::of_pem(&certificate, &String::from_utf8_lossy(&key))
    }

    /// The authority with this certificate and this private key.
    ///
    /// # Errors
    /// [`Failure`] if one of them is not PEM.
    pub(crate) fn of_pem(certificate: &str, key: &str) -> Result<CertificateAuthority, Failure> {
        let key = KeyPair::from_pem(key).map_err(|error| failed(&error))?;
        let issuer = Issuer::from_ca_cert_pem(certificate, key);
        Ok(CertificateAuthority(issuer.map_err(|error| failed(&error))?))
    }

    /// Writes `tls.pem` and `tls.key` to `folder`, for a program on this machine that checks addresses instead of
    /// identities. Returns the digest of the public key info.
    pub fn issue_for_loopback(&self, identity: &PeerIdentity, folder: &Path) -> Result<Digest, Failure> {
        let mut params = params_of(identity)?;
        let address = SanType::IpAddress(Ipv4Addr::LOCALHOST.into());
        params.subject_alt_names.push(address);
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(|error| failed(&error))?;
        let certificate = params.signed_by(&key, &self.0);
        let certificate = certificate.map_err(|error| failed(&error))?;
        let leaf = ProcessCertificate::parse(certificate.der()).map_err(|error| failed(&error))?;
        file::create_private_folder(folder)?;
        let pem = certificate.pem();
        file::create_file(&folder.join("tls.pem"), pem.as_bytes(), Access::Public)?;
        let pem = key.serialize_pem();
        file::create_file(&folder.join("tls.key"), pem.as_bytes(), Access::Private)?;
        Ok(leaf.spki)
    }

    /// Issues a certificate for a public key. `validity` is in milliseconds since 1970. With `None`, the certificate
    /// does not expire.
    pub(crate) fn certify(
        &self,
        identity: &PeerIdentity,
        key: &impl PublicKeyData,
        validity: Option<RangeInclusive<u64>>,
    ) -> Result<Certificate, Failure> {
        let mut params = params_of(identity)?;
        if let Some(validity) = validity {
            set_validity(&mut params, validity);
        }
        let certificate = params.signed_by(key, &self.0);
        certificate.map_err(|error| failed(&error))
    }
}

/// A self-signed certificate, as PEM. Other parties accept it only if an admission names its key.
pub(crate) fn self_signed(
    identity: &PeerIdentity,
    key: &KeyPair,
    validity: RangeInclusive<u64>,
) -> Result<String, Failure> {
    let mut params = named_params_of(identity)?;
    set_validity(&mut params, validity);
    Ok(params.self_signed(key).map_err(|error| failed(&error))?.pem())
}

/// A request for a certificate (PKCS #10), as PEM.
pub(crate) fn request(identity: &PeerIdentity, key: &KeyPair) -> Result<String, Failure> {
    let request = named_params_of(identity)?.serialize_request(key);
    request.and_then(|it| it.pem()).map_err(|error| failed(&error))
}

fn set_validity(params: &mut CertificateParams, validity: RangeInclusive<u64>) {
    let at = |ms: u64| date_time_ymd(1970, 1, 1) + Duration::from_secs(ms / 1_000);
    params.not_before = at(*validity.start());
    params.not_after = at(*validity.end());
}

/// Like [`params_of`], with a common name. An issuer must have a name, and authorities expect one in a request.
fn named_params_of(identity: &PeerIdentity) -> Result<CertificateParams, Failure> {
    let mut params = params_of(identity)?;
    params.distinguished_name.push(DnType::CommonName, identity.name.as_str());
    Ok(params)
}

/// Parameters of a process's certificate. It does not expire.
fn params_of(identity: &PeerIdentity) -> Result<CertificateParams, Failure> {
    let uri = identity.to_string().try_into().map_err(|error| failed(&error))?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.subject_alt_names = vec![SanType::URI(uri)];
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params)
}

/// Parameters of the authority's own certificate.
fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

pub(super) fn failed(error: &dyn std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot create a certificate: {error}"))
}
