//! Records for what persons add after the founding: parties and repositories. An admitted party can connect with
//! its own TLS key, without a certificate from the organism's certificate authority.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use minicbor::{Decode, Encode};

use super::base::Text;
use crate::bytes::{Bytes, Digest, PublicKey};
use crate::ids::{Name, NodeId};

/// A TLS key with which a party may connect until an expiry. The admission is a part of the record of a subject, node
/// or verifier, and that record gives the party's role and name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct TlsAdmission {
    /// The public TLS key: SubjectPublicKeyInfo in DER.
    #[n(0)]
    pub tls_key: Bytes,
    /// State time after which no certificate with this key is accepted.
    #[n(1)]
    pub expires_at: u64,
    /// The public file that `redlatch enrol` has written for the party, as JSON. Its digest is the fingerprint that
    /// people compare.
    #[n(2)]
    pub enrolment: Bytes,
    /// `host:port` at which a node or verifier serves its callers. Empty for a subject.
    #[n(3)]
    pub address: Text,
    /// `host:port` at which a node serves the other nodes, or at which the actuator receives REDs. Otherwise empty.
    #[n(4)]
    pub peer_address: Text,
}

impl TlsAdmission {
    /// SHA-256 of the TLS key, as in `[tls.pins]`.
    pub fn pin(&self) -> Digest {
        Digest::of(&self.tls_key.0)
    }

    /// The fingerprint that `redlatch enrol` has shown on the party's host.
    pub fn fingerprint(&self) -> String {
        fingerprint(&Digest::of(&self.enrolment.0))
    }

    /// Whether the public file names this role, this name, these signing keys and the admitted TLS key. Without this
    /// check, a proposal could pair a genuine file, whose fingerprint people have compared, with different keys.
    pub fn describes(&self, role: &str, name: &str, keys: &[PublicKey]) -> bool {
        let text = std::str::from_utf8(&self.enrolment.0).unwrap_or_default();
        let tls_key = BASE64_STANDARD.encode(&self.tls_key.0);
        let members = [("role", role), ("name", name), ("tls_key", &tls_key)];
        let has_member = |(member, value): &(&str, &str)| text.contains(&format!("\"{member}\":\"{value}\""));
        members.iter().all(has_member) && keys.iter().all(|key| text.contains(&format!(":\"{key}\"")))
    }
}

/// A short text that two people compare by voice: 24 hexadecimal digits in groups of four.
pub fn fingerprint(digest: &Digest) -> String {
    let groups = digest.0.chunks(2).take(6);
    let groups: Vec<String> = groups.map(|pair| format!("{:02x}{:02x}", pair[0], pair[1])).collect();
    groups.join(" ")
}

/// The later steps that persons have approved together with a node's joining. The new node becomes a voter once it has
/// caught up, and may then replace another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct NodeJoining {
    /// The node that leaves once the new node is a voter.
    #[n(0)]
    pub replaces: Option<NodeId>,
}

/// A repository that persons have added.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AddedRepository {
    /// Its name in scopes and grants.
    #[n(0)]
    pub name: Name,
    /// Its path or URL. A verifier fetches from there only if its operator allows the host.
    #[n(1)]
    pub url: Text,
}
