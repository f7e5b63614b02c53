//! Admissions: what lets a party connect without a certificate of the organism's authority, and
//! the repositories that persons have added.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use minicbor::{Decode, Encode};

use super::base::Text;
use crate::bytes::{Bytes, Digest, PublicKey};
use crate::ids::{Name, NodeId};

/// Binds a TLS key and an end to the subject, node or verifier whose record contains it. That
/// record gives the role and the name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AdmissionV1 {
    /// The public TLS key: SubjectPublicKeyInfo in DER.
    #[n(0)]
    pub tls_key: Bytes,
    /// State time after which no certificate with this key counts.
    #[n(1)]
    pub expires_at: u64,
    /// The party's public file as JSON. Its digest is the fingerprint that people compare.
    #[n(2)]
    pub enrolment: Bytes,
    /// `host:port` at which a node or verifier serves its callers. Empty for a subject.
    #[n(3)]
    pub address: Text,
    /// `host:port` at which a node serves the other nodes. Empty for all other parties.
    #[n(4)]
    pub peer_address: Text,
}

impl AdmissionV1 {
    /// SHA-256 of the TLS key, as in `[tls.pins]`.
    pub fn pin(&self) -> Digest {
        Digest::of(&self.tls_key.0)
    }

    /// The fingerprint that `redlatch enrol` has shown on the party's host.
    pub fn fingerprint(&self) -> String {
        fingerprint(&Digest::of(&self.enrolment.0))
    }

    /// Whether the public file names this role, name and signing keys, and the admitted TLS key.
    /// So a true fingerprint cannot stand beside other keys.
    pub fn describes(&self, role: &str, name: &str, keys: &[PublicKey]) -> bool {
        let text = std::str::from_utf8(&self.enrolment.0).unwrap_or_default();
        let tls_key = BASE64_STANDARD.encode(&self.tls_key.0);
        let members = [("role", role), ("name", name), ("tls_key", &tls_key)];
        let has = |(member, value): &(&str, &str)| text.contains(&format!("\"{member}\":\"{value}\""));
        members.iter().all(has) && keys.iter().all(|key| text.contains(&format!(":\"{key}\"")))
    }
}

/// A short text that two people compare by voice: 24 hexadecimal digits in groups of four.
pub fn fingerprint(digest: &Digest) -> String {
    let groups = digest.0.chunks(2).take(6);
    let groups: Vec<String> = groups.map(|it| format!("{:02x}{:02x}", it[0], it[1])).collect();
    groups.join(" ")
}

/// The steps that persons have decided together with a node's joining. The node becomes a voter
/// once it has caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct JoiningV1 {
    /// The node that leaves after that.
    #[n(0)]
    pub replaces_optional: Option<NodeId>,
}

/// A repository that persons have added.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RepositoryV1 {
    /// Its name in scopes and grants.
    #[n(0)]
    pub name: Name,
    /// Its path or URL. A verifier fetches from there only if its operator allows the host.
    #[n(1)]
    pub url: Text,
}
