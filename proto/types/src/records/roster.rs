//! The roster: nodes, verifiers, sentinel and actuator of an organism, with their keys.
//!
//! The roster also pins the executables (builds) and the policies that these parties may run, each by its SHA-256.

use minicbor::{Decode, Encode};

use super::admission::{NodeJoining, TlsAdmission};
use super::base::words;
use super::governance::VerifierSeat;
use crate::bytes::{Digest, PublicKey};
use crate::ids::{FailureDomain, Name, NodeId, RosterEpoch, VerifierId};
use crate::stored::ReplacementStatement;
use std::fmt;

words! {
    /// Whether a node counts for majorities.
    NodeSeat {
        /// Counts for cosigning, clock readings, status answers and policies.
        1 Voter "voter",
        /// Receives the journal, but does not count for majorities.
        2 Learner "learner",
    }
}

/// A node and its three keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RosterNode {
    /// Number of the node. openraft uses the same number.
    #[n(0)]
    pub node_id: NodeId,
    /// Name in certificates and in the trust policy.
    #[n(1)]
    pub name: Name,
    /// Whether the node counts for majorities.
    #[n(2)]
    pub seat: NodeSeat,
    /// Signs checkpoints in the name of the journal. In text form (a vkey), the key has the journal's origin as its
    /// name.
    #[n(3)]
    pub log_key: PublicKey,
    /// Cosigns tree heads (C2SP cosignature, type 0x04).
    #[n(4)]
    pub cosigner_key: PublicKey,
    /// Signs status, clock readings and the peer table.
    #[n(5)]
    pub record_key: PublicKey,
    /// Its TLS key and addresses. `None` if only the configurations have them.
    #[n(6)]
    pub admission: Option<Box<TlsAdmission>>,
    /// For a joining node, the steps that persons have decided and that are still pending.
    #[n(7)]
    pub joining: Option<NodeJoining>,
}

/// A voting verifier.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RosterVerifier {
    /// Name.
    #[n(0)]
    pub verifier_id: VerifierId,
    /// FROST identifier (RFC 9591 §3.1): 1 to 4.
    #[n(1)]
    pub identifier: u16,
    /// The verifier's failure domain.
    #[n(2)]
    pub failure_domain: FailureDomain,
    /// Signs votes and key confirmations.
    #[n(3)]
    pub vote_key: PublicKey,
    /// Cosigns tree heads as a witness.
    #[n(4)]
    pub witness_key: PublicKey,
    /// Digest of the list of builds that the verifier may run.
    #[n(5)]
    pub builds_digest: Digest,
    /// Digest of the verifier's policy.
    #[n(6)]
    pub policy_digest: Digest,
    /// Its TLS key and address. `None` if only the configurations have them.
    #[n(7)]
    pub admission: Option<Box<TlsAdmission>>,
}

/// The sentinel or the actuator. The safety kernel pins the keys and builds of both.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PinnedParty {
    /// Name in certificates.
    pub name: Name,
    /// The party's signing key.
    pub key: PublicKey,
    /// Digest of the list of builds that the party may run.
    pub builds_digest: Digest,
    /// Digest of the party's policy.
    pub policy_digest: Digest,
    /// Digests of further lists of builds that the party may run. Acts of the root added them, and
    /// each list contains the previous one.
    pub added_builds: Vec<Digest>,
    /// Digests of further policies that the party may apply. Acts of the root added them, and each
    /// allows more repositories than the previous one.
    pub added_policies: Vec<Digest>,
    /// The actuator holds the statement of the latest act that has replaced parties.
    pub replacement: ReplacementStatement,
}

impl PinnedParty {
    /// A party with its first list of builds and its first policy.
    pub fn new(name: Name, key: PublicKey, builds_digest: Digest, policy_digest: Digest) -> PinnedParty {
        PinnedParty {
            name,
            key,
            builds_digest,
            policy_digest,
            added_builds: Vec::new(),
            added_policies: Vec::new(),
            replacement: ReplacementStatement::default(),
        }
    }

    /// One digest over name, key, first list of builds and policy. The kernel, verdicts and safety
    /// attempts identify the party by this digest. Added builds and policies do not change the digest, so those records
    /// stay valid.
    pub fn pin_digest(&self) -> Digest {
        use crate::codec::Canonical;
        let pins = PinnedParty::new(self.name.clone(), self.key, self.builds_digest, self.policy_digest);
        Digest::of(&pins.to_canonical())
    }

    /// Digest of the longest list of builds that the party may run.
    pub fn latest_builds(&self) -> Digest {
        self.added_builds.last().copied().unwrap_or(self.builds_digest)
    }

    /// Digest of the policy that allows the most repositories.
    pub fn latest_policy(&self) -> Digest {
        self.added_policies.last().copied().unwrap_or(self.policy_digest)
    }
}

/// One version of the roster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Roster {
    /// Number of this version.
    #[n(0)]
    pub roster_epoch: RosterEpoch,
    /// Nodes, ascending by number.
    #[n(1)]
    pub nodes: Vec<RosterNode>,
    /// The four verifiers, ascending by FROST identifier.
    #[n(2)]
    pub verifiers: Vec<RosterVerifier>,
    /// The sentinel.
    #[n(3)]
    pub sentinel: PinnedParty,
    /// The actuator.
    #[n(4)]
    pub actuator: PinnedParty,
    /// The lists of builds. Not encoded if empty.
    #[n(5)]
    #[cbor(skip_if = "AllowedBuilds::is_empty")]
    pub builds: AllowedBuilds,
}

/// The builds that the parties should run. A build that is not in its list raises an alarm, unless the list is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AllowedBuilds {
    /// SHA-256 of each executable of a node, ascending.
    #[n(0)]
    pub nodes: Vec<Digest>,
    /// The same for verifiers.
    #[n(1)]
    pub verifiers: Vec<Digest>,
    /// The same for gates, effectors, runners and brains, from [`crate::limits::SERVICE_BUILDS_LEVEL`] on. Not encoded if
    /// empty.
    #[n(2)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub services: Vec<Digest>,
}

impl Roster {
    /// The nodes that count for majorities.
    pub fn voters(&self) -> impl Iterator<Item = &RosterNode> {
        self.nodes.iter().filter(|n| n.seat == NodeSeat::Voter)
    }

    /// How many voters are a majority.
    pub fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// The seats of the verifiers, ascending by name.
    pub fn verifier_seats(&self) -> Vec<VerifierSeat> {
        let seat = |verifier: &RosterVerifier| VerifierSeat {
            verifier_id: verifier.verifier_id.clone(),
            failure_domain: verifier.failure_domain.clone(),
        };
        let mut seats: Vec<VerifierSeat> = self.verifiers.iter().map(seat).collect();
        seats.sort();
        seats
    }

    /// Whether a node or verifier has this name.
    pub fn has_seat(&self, name: &str) -> bool {
        self.nodes.iter().any(|it| it.name.as_str() == name)
            || self.verifiers.iter().any(|it| it.verifier_id.as_str() == name)
    }

    /// Whether a node or verifier has an admission, or a node is joining. Builds below
    /// [`crate::limits::ADMISSION_LEVEL`] cannot read these fields.
    pub fn has_admissions(&self) -> bool {
        let is_admitted = |node: &RosterNode| node.admission.is_some() || node.joining.is_some();
        self.nodes.iter().any(is_admitted) || self.verifiers.iter().any(|it| it.admission.is_some())
    }

    /// The node with this number.
    pub fn node(&self, id: NodeId) -> Option<&RosterNode> {
        self.nodes.iter().find(|n| n.node_id == id)
    }

    /// The voter that signs records with `key`.
    pub fn voter_by_record_key(&self, key: &PublicKey) -> Option<&RosterNode> {
        self.voters().find(|n| n.record_key == *key)
    }

    /// The verifier that votes with `key`.
    pub fn verifier_by_vote_key(&self, key: &PublicKey) -> Option<&RosterVerifier> {
        self.verifiers.iter().find(|v| v.vote_key == *key)
    }

    /// The verifier with this name.
    pub fn verifier(&self, id: &VerifierId) -> Option<&RosterVerifier> {
        self.verifiers.iter().find(|v| v.verifier_id == *id)
    }
}
