//! Founding an organism: what every host gets from the root, and what every party states before the journal begins.
//!
//! ```text
//!   root ─▶ FoundingBundle ─▶ every host ─▶ FoundingConsent of every party ─▶ the journal begins
//! ```

use minicbor::{Decode, Encode};

use super::base::Text;
use crate::bytes::{Bytes, Digest};
use crate::sign::Envelope;

/// Everything that the hosts of a new organism need. Signed by the root. It has no private key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct FoundingBundle {
    /// The signed genesis.
    #[n(0)]
    pub genesis: Envelope,
    /// The founding plan from which the bundle was made, as TOML. Each host reads addresses, rules
    /// and builds from it.
    #[n(1)]
    pub plan: Bytes,
    /// The certificate authority, as PEM.
    #[n(2)]
    pub authority: Bytes,
    /// The certificate of each party, ascending by party.
    #[n(3)]
    pub certificates: Vec<PartyCertificate>,
}

/// The TLS certificate of one party.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PartyCertificate {
    /// Role and name, for example `node/n1`. Persons are named `person/anna`.
    #[n(0)]
    pub party: Text,
    /// The certificate, as PEM.
    #[n(1)]
    pub certificate: Bytes,
}

/// A party agrees that the journal begins. The journal of a production organism begins only after every node, verifier,
/// sentinel, actuator and person has consented. Signed with the party's record, vote or signing key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct FoundingConsent {
    /// Digest of the bundle that has this party's keys.
    #[n(0)]
    pub bundle_digest: Digest,
    /// Role and name, for example `node/n1`. Persons are named `person/anna`.
    #[n(1)]
    pub party: Text,
    /// Whether the party's disk is empty, and the party remembers no tree head of this organism. Ignored for persons.
    #[n(2)]
    pub is_empty: bool,
    /// When it was signed, by the party's clock, in milliseconds since 1970.
    #[n(3)]
    pub signed_at: u64,
}
