//! The identity of a process: `spiffe://<organism id, hex>/<role>/<name>`.
//!
//! Each identity has exactly one spelling. So identities can be compared as strings, as values and as certificate
//! fields. [`crate::certificate`] reads identities from certificates.

use std::fmt;
use std::str::FromStr;

use redlatch_types::OrganismId;
use redlatch_types::limits::NAME_LEN_MAX;
use redlatch_types::records::ActorKind;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const SCHEME: &str = "spiffe://";

/// The role of a process in the organism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize, strum::VariantNames)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Role {
    /// Replicates the journal.
    Node,
    /// Votes on intents and cosigns the journal.
    Verifier,
    /// Allows an intent (GREEN), withholds it, or stops the organism (RED).
    Sentinel,
    /// Carries out stops that a RED demands.
    Actuator,
    /// Proposes intents.
    Client,
    /// Lets only permitted changes reach a resource, such as a git repository.
    Gate,
    /// A person with a tool.
    Operator,
    /// Runs a check and signs its evidence.
    Runner,
    /// Reads the journal, and answers questions about repositories.
    Brain,
}

impl Role {
    /// Every role.
    pub const ALL: [Role; 9] = [
        Role::Node,
        Role::Verifier,
        Role::Sentinel,
        Role::Actuator,
        Role::Client,
        Role::Gate,
        Role::Operator,
        Role::Runner,
        Role::Brain,
    ];

    /// The role as it is spelled in an identity.
    pub const fn as_str(self) -> &'static str {
        <Role as strum::VariantNames>::VARIANTS[self as usize]
    }

    /// The role of a subject of this kind. Persons and agents share the role `client`.
    pub const fn of_subject(kind: ActorKind) -> Role {
        match kind {
            ActorKind::Agent | ActorKind::Human => Role::Client,
            ActorKind::Gate => Role::Gate,
            ActorKind::Runner => Role::Runner,
            ActorKind::Operator => Role::Operator,
            ActorKind::Brain => Role::Brain,
        }
    }

    /// Whether the roster lists the holders of this role. Peers accept them only with a pinned key.
    pub const fn is_in_roster(self) -> bool {
        matches!(self, Role::Node | Role::Verifier | Role::Sentinel | Role::Actuator)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Role {
    type Err = NotAnIdentity;

    fn from_str(text: &str) -> Result<Role, NotAnIdentity> {
        Role::ALL.into_iter().find(|role| role.as_str() == text).ok_or(NotAnIdentity::UnknownRole)
    }
}

/// A process of one organism: its role and its name within the role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerIdentity {
    /// Its organism.
    pub organism: OrganismId,
    /// Its role.
    pub role: Role,
    /// Its name within the role: 1 to 64 of `a-z 0-9 . _ -`, starting with a letter or digit.
    pub name: String,
}

impl PeerIdentity {
    /// Creates an identity, if the name is valid.
    pub fn new(organism: OrganismId, role: Role, name: impl Into<String>) -> Result<PeerIdentity, NotAnIdentity> {
        let name = name.into();
        if is_name(&name) { Ok(PeerIdentity { organism, role, name }) } else { Err(NotAnIdentity::Name) }
    }

    /// `role/name`, which is unique within the organism.
    pub fn short(&self) -> String {
        format!("{}/{}", self.role, self.name)
    }
}

/// Why a text is not an identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotAnIdentity {
    /// It does not begin with `spiffe://`.
    #[error("it does not begin with spiffe://")]
    Scheme,
    /// It does not consist of organism, role and name.
    #[error("it is not spiffe://<organism>/<role>/<name>")]
    Shape,
    /// The organism (in SPIFFE terms, the trust domain) is not 64 lower-case hex digits.
    #[error("its organism is not 64 lower-case hex digits")]
    Organism,
    /// The role is unknown.
    #[error("its role is not one of node, verifier, sentinel, actuator, client, gate, operator, runner, brain")]
    UnknownRole,
    /// The name is empty, too long, or has other characters.
    #[error("its name is not 1 to 64 of a-z 0-9 . _ - beginning with a letter or digit")]
    Name,
}

impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}/{}/{}", self.organism, self.role, self.name)
    }
}

impl FromStr for PeerIdentity {
    type Err = NotAnIdentity;

    fn from_str(text: &str) -> Result<PeerIdentity, NotAnIdentity> {
        let rest = text.strip_prefix(SCHEME).ok_or(NotAnIdentity::Scheme)?;
        let mut parts = rest.split('/');
        let (Some(organism), Some(role), Some(name), None) = (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(NotAnIdentity::Shape);
        };
        let organism = organism.parse().map_err(|_| NotAnIdentity::Organism)?;
        PeerIdentity::new(organism, role.parse()?, name)
    }
}

impl Serialize for PeerIdentity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for PeerIdentity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PeerIdentity, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(|reason| serde::de::Error::custom(format!("`{text}` is not an identity: {reason}")))
    }
}

fn is_name(text: &str) -> bool {
    let is_letter_or_digit = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let has_valid_start = text.bytes().next().is_some_and(is_letter_or_digit);
    has_valid_start
        && text.len() <= NAME_LEN_MAX
        && text.bytes().all(|byte| is_letter_or_digit(byte) || matches!(byte, b'.' | b'_' | b'-'))
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    fn organism(byte: u8) -> OrganismId {
        OrganismId(Digest([byte; 32]))
    }

    #[test]
    fn the_words_in_certificates_are_stable() {
        let words = ["node", "verifier", "sentinel", "actuator", "client", "gate", "operator", "runner", "brain"];
        assert_eq!(Role::ALL.map(Role::as_str), words);
    }

    #[test]
    fn every_role_prints_and_parses_back() {
        for role in Role::ALL {
            let peer = PeerIdentity::new(organism(7), role, "n-1.eu_west").expect("a name");
            assert_eq!(peer.to_string().parse(), Ok(peer));
        }
    }

    #[test]
    fn rejects_other_spellings_of_an_identity() {
        let id = "ab".repeat(32);
        let cases = [
            (format!("https://{id}/node/n1"), NotAnIdentity::Scheme),
            (format!("SPIFFE://{id}/node/n1"), NotAnIdentity::Scheme),
            (format!("spiffe://{id}/node"), NotAnIdentity::Shape),
            (format!("spiffe://{id}/node/n1/"), NotAnIdentity::Shape),
            (format!("spiffe://{id}/node/n1/x"), NotAnIdentity::Shape),
            (format!("spiffe://{}/node/n1", id.to_uppercase()), NotAnIdentity::Organism),
            (format!("spiffe://{}/node/n1", &id[2..]), NotAnIdentity::Organism),
            ("spiffe:///node/n1".to_owned(), NotAnIdentity::Organism),
            (format!("spiffe://{id}/Node/n1"), NotAnIdentity::UnknownRole),
            (format!("spiffe://{id}/owner/n1"), NotAnIdentity::UnknownRole),
            (format!("spiffe://{id}/node/"), NotAnIdentity::Name),
            (format!("spiffe://{id}/node/N1"), NotAnIdentity::Name),
            (format!("spiffe://{id}/node/n%31"), NotAnIdentity::Name),
            (format!("spiffe://{id}/node/n1?x"), NotAnIdentity::Name),
            (format!("spiffe://{id}/node/..a"), NotAnIdentity::Name),
            (format!("spiffe://{id}/node/{}", "a".repeat(65)), NotAnIdentity::Name),
        ];
        for (text, reason) in cases {
            assert_eq!(text.parse::<PeerIdentity>(), Err(reason), "{text}");
        }
    }
}
