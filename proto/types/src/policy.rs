//! Trust policies: who must have signed a tree head before it is trusted (c2sp.org/tlog-policy).
//! redlatch accepts only policies of this shape:
//!
//! ```text
//! log redlatch/<organism id>/<history>+<id>+<key>      one line per node
//! witness node-1 <vkey 0x04>                           one line per node's cosigner key
//! group nodes 2 node-1 node-2 node-3                   at least a majority
//! witness verifier-1 <vkey 0x04>                       the four verifiers
//! group witnesses 3 verifier-1 verifier-2 verifier-3 verifier-4
//! group both all nodes witnesses
//! quorum both
//! ```
//!
//! Each node has two keys here: one signs a tree head in the journal's name (`log`), and one cosigns it. The format
//! calls every cosigner a `witness`, even if it is a node. `<vkey>` is the text of a [`VerifierKey`].
//!
//! A policy without witnesses ends with `quorum nodes`. It is accepted only if the origin starts
//! with `redlatch-dev/`. A [`RequiredSigners`] says which group must have signed a tree head: the receipt
//! of an event that permits nothing, such as a stop, needs only the nodes.
//!
//! C2SP policies of any other shape are refused. A policy is also refused if it repeats a key,
//! because one signer would count twice. The same holds for a threshold of 0, a threshold above the
//! number of members, and a threshold that allows two quorums without a common member. Comments and
//! URLs are ignored.

use std::collections::BTreeSet;
use std::fmt;

use thiserror::Error;

use crate::bytes::PublicKey;
use crate::checkpoint::{DeploymentStage, Origin};
use crate::note::{Algorithm, KeyError, VerifierKey};
use crate::records::{Roster, RosterVerifier};

#[cfg(test)]
pub(crate) mod fixtures;
mod parse;
mod verdict;

pub use parse::{LineError, POLICY_BYTES_MAX, ParseError};
pub use verdict::{AcceptedTreeHead, InvalidTreeHead, NotMet, RequiredSigners, TreeHeadError};

/// Most log lines in a policy, and most members of a group.
pub const POLICY_MEMBERS_MAX: usize = 32;
/// Fewest witnesses that must have cosigned.
pub const WITNESS_THRESHOLD_MIN: usize = 3;

/// Why a policy must not be used.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum PolicyError {
    /// The policy has no log line, or not one for each node.
    #[error("there must be one log line per node ({logs} logs, {nodes} nodes)")]
    LogPerNode {
        /// Log lines.
        logs: usize,
        /// Members of the group `nodes`.
        nodes: usize,
    },
    /// A group has more than [`POLICY_MEMBERS_MAX`] members.
    #[error("more than {POLICY_MEMBERS_MAX} members")]
    TooManyMembers,
    /// The log keys do not all have the same name, or that name is not the origin of a redlatch journal.
    #[error("the log keys must all be named by one origin of a redlatch journal")]
    BadOrigin,
    /// A log key's algorithm is not `0x01`, or a witness key's algorithm is not `0x04`.
    #[error("{name} has a key of the wrong algorithm for its line")]
    WrongAlgorithm {
        /// Key name of the log, or label of the witness.
        name: String,
    },
    /// The same key is listed twice, perhaps under two names.
    #[error("the key of {name} is listed twice")]
    RepeatedKey {
        /// Name of the second occurrence.
        name: String,
    },
    /// Two keys have the same name and id, so a signature line cannot tell them apart.
    #[error("the key name and id of {name} are those of another key")]
    RepeatedName {
        /// Name of the second occurrence.
        name: String,
    },
    /// A witness label is repeated, reserved or not allowed in a policy file.
    #[error("{label:?} is not a valid label, or is used twice")]
    BadLabel {
        /// The label.
        label: String,
    },
    /// The threshold is 0, or higher than the number of members.
    #[error("{threshold} of {members} is not a valid threshold")]
    BadThreshold {
        /// How many members must sign.
        threshold: usize,
        /// How many members there are.
        members: usize,
    },
    /// The threshold is less than a majority of the nodes.
    #[error("{threshold} of {members} nodes are not a majority")]
    NoMajority {
        /// How many nodes must sign.
        threshold: usize,
        /// How many nodes there are.
        members: usize,
    },
    /// The threshold is so low that, with one malicious witness, two contradicting tree heads could both reach it.
    #[error("{threshold} of {members} witnesses do not exclude a fork with one bad witness")]
    WeakWitnesses {
        /// How many witnesses must sign.
        threshold: usize,
        /// How many witnesses there are.
        members: usize,
    },
    /// A policy without witnesses is used for a production journal.
    #[error("a policy without witnesses is for redlatch-dev/ origins only")]
    WitnessesRequired,
    /// A key is invalid, or its name is not allowed.
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// A key that may cosign.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct GroupMember {
    /// The member's name in this policy.
    pub label: String,
    /// The member's key, of algorithm `0x04`.
    pub key: VerifierKey,
}

/// A group of cosigners: `threshold` of its `members` must cosign.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CosignerGroup {
    /// How many different keys must have cosigned.
    pub threshold: usize,
    /// The keys that may cosign.
    pub members: Vec<GroupMember>,
}

/// A node's keys, as the roster lists them.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct NodeKeys {
    /// For example `node-1`.
    pub label: String,
    /// Signs tree heads as the log.
    pub log: PublicKey,
    /// Cosigns tree heads.
    pub cosigner: PublicKey,
}

/// A witness's key, as the roster lists it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WitnessKey {
    /// For example `verifier-1`.
    pub label: String,
    /// Cosigns tree heads.
    pub key: PublicKey,
}

/// Who must have signed the tree heads of one journal.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Policy {
    origin: Origin,
    logs: Vec<VerifierKey>,
    nodes: CosignerGroup,
    witnesses: Option<CosignerGroup>,
}

impl Policy {
    /// Creates a policy and checks all rules of this module.
    ///
    /// # Errors
    /// [`PolicyError`] if the policy must not be used.
    pub fn new(
        logs: Vec<VerifierKey>,
        nodes: CosignerGroup,
        witnesses: Option<CosignerGroup>,
    ) -> Result<Policy, PolicyError> {
        let origin = common_origin(&logs)?;
        if logs.len() != nodes.members.len() {
            return Err(PolicyError::LogPerNode { logs: logs.len(), nodes: nodes.members.len() });
        }
        let policy = Policy { origin, logs, nodes, witnesses };
        policy.check_keys()?;
        policy.check_labels()?;
        check_majority(&policy.nodes)?;
        match &policy.witnesses {
            Some(group) => check_witnesses(group)?,
            None if origin.stage == DeploymentStage::Development => {}
            None => return Err(PolicyError::WitnessesRequired),
        }
        Ok(policy)
    }

    /// The policy for these keys: a majority of the voting nodes, and 3 of the witnesses if there
    /// are any.
    ///
    /// # Errors
    /// [`PolicyError`], in particular for a production origin without witnesses.
    pub fn of_roster(origin: &Origin, nodes: &[NodeKeys], witnesses: &[WitnessKey]) -> Result<Policy, PolicyError> {
        let logs = nodes
            .iter()
            .map(|node| VerifierKey::new(origin.log_name(), Algorithm::Ed25519, node.log))
            .collect::<Result<_, _>>()?;
        let cosigners = nodes.iter().map(|node| (node.label.as_str(), node.cosigner));
        let nodes = CosignerGroup { threshold: nodes.len() / 2 + 1, members: named_members(origin, cosigners)? };
        let keys = witnesses.iter().map(|witness| (witness.label.as_str(), witness.key));
        let members = named_members(origin, keys)?;
        let group = CosignerGroup { threshold: WITNESS_THRESHOLD_MIN, members };
        Policy::new(logs, nodes, (!witnesses.is_empty()).then_some(group))
    }

    /// The policy for a whole roster. Its voters are the nodes, and its verifiers are the
    /// witnesses.
    pub fn of(origin: &Origin, roster: &Roster) -> Result<Policy, PolicyError> {
        Policy::with_witnesses(origin, roster, &roster.verifiers)
    }

    /// The policy for the same journal under another roster. It has witnesses only if this policy
    /// has witnesses. A threshold that is stricter than the default stays so, by as many signatures.
    pub fn with_roster(&self, roster: &Roster) -> Result<Policy, PolicyError> {
        self.for_roster(&self.origin, roster)
    }

    /// Like [`Policy::with_roster`], but for `origin`, which may name another history of the journal.
    pub fn for_roster(&self, origin: &Origin, roster: &Roster) -> Result<Policy, PolicyError> {
        let witnesses = if self.witnesses.is_some() { roster.verifiers.as_slice() } else { &[] };
        Ok(Policy::with_witnesses(origin, roster, witnesses)?.with_margins_of(self))
    }

    /// Raises the default thresholds of this policy by as much as those of `earlier` exceed its defaults.
    fn with_margins_of(mut self, earlier: &Policy) -> Policy {
        let raise =
            |group: &mut CosignerGroup, by: usize| group.threshold = group.members.len().min(group.threshold + by);
        raise(&mut self.nodes, earlier.nodes.threshold.saturating_sub(earlier.nodes.members.len() / 2 + 1));
        if let Some((group, earlier)) = self.witnesses.as_mut().zip(earlier.witnesses.as_ref()) {
            raise(group, earlier.threshold.saturating_sub(WITNESS_THRESHOLD_MIN));
        }
        self
    }

    fn with_witnesses(origin: &Origin, roster: &Roster, verifiers: &[RosterVerifier]) -> Result<Policy, PolicyError> {
        let nodes = roster.voters().map(|node| NodeKeys {
            label: node.name.to_string(),
            log: node.log_key,
            cosigner: node.cosigner_key,
        });
        let witnesses = verifiers
            .iter()
            .map(|verifier| WitnessKey { label: verifier.verifier_id.to_string(), key: verifier.witness_key });
        let nodes: Vec<_> = nodes.collect();
        let witnesses: Vec<_> = witnesses.collect();
        Policy::of_roster(origin, &nodes, &witnesses)
    }

    /// Whether the policy's keys are the keys of this roster. If the policy has no witnesses, only the nodes' keys are
    /// compared.
    pub fn has_keys_of(&self, roster: &Roster) -> bool {
        let keys = |members: &[GroupMember]| members.iter().map(|it| *it.key.key()).collect();
        let voters: BTreeSet<PublicKey> = roster.voters().map(|it| it.cosigner_key).collect();
        let logs: BTreeSet<PublicKey> = roster.voters().map(|it| it.log_key).collect();
        let verifiers = roster.verifiers.iter().map(|it| it.witness_key);
        let verifiers: BTreeSet<PublicKey> = verifiers.collect();
        let policy_logs: BTreeSet<PublicKey> = self.logs.iter().map(|it| *it.key()).collect();
        let policy_nodes: BTreeSet<PublicKey> = keys(&self.nodes.members);
        let witnesses = self.witnesses.as_ref();
        policy_nodes == voters
            && policy_logs == logs
            && witnesses.is_none_or(|group| {
                let policy_witnesses: BTreeSet<PublicKey> = keys(&group.members);
                policy_witnesses == verifiers
            })
    }

    /// The journal whose tree heads the policy judges.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// The nodes' log keys.
    pub fn logs(&self) -> &[VerifierKey] {
        &self.logs
    }

    /// The nodes' cosigner keys.
    pub fn nodes(&self) -> &CosignerGroup {
        &self.nodes
    }

    /// The witnesses' keys. `None` in a policy without witnesses.
    pub fn witnesses(&self) -> Option<&CosignerGroup> {
        self.witnesses.as_ref()
    }

    /// All keys of the policy, each with its name for error messages.
    fn keys(&self) -> impl Iterator<Item = (&str, &VerifierKey)> {
        let logs = self.logs.iter().map(|key| (key.name().as_str(), key));
        logs.chain(self.members().map(|member| (member.label.as_str(), &member.key)))
    }

    fn members(&self) -> impl Iterator<Item = &GroupMember> {
        let witnesses = self.witnesses.iter().flat_map(|group| &group.members);
        self.nodes.members.iter().chain(witnesses)
    }

    fn check_keys(&self) -> Result<(), PolicyError> {
        let mut keys = BTreeSet::new();
        let mut ids = BTreeSet::new();
        for (name, key) in self.keys() {
            let name = name.to_owned();
            if !keys.insert(*key.key()) {
                return Err(PolicyError::RepeatedKey { name });
            }
            if !ids.insert((key.name().clone(), key.id())) {
                return Err(PolicyError::RepeatedName { name });
            }
        }
        for member in self.members() {
            if member.key.algorithm() != Algorithm::Cosignature {
                return Err(PolicyError::WrongAlgorithm { name: member.label.clone() });
            }
        }
        Ok(())
    }

    fn check_labels(&self) -> Result<(), PolicyError> {
        let mut labels = BTreeSet::new();
        for GroupMember { label, .. } in self.members() {
            if !parse::is_label(label) || !labels.insert(label) {
                return Err(PolicyError::BadLabel { label: label.clone() });
            }
        }
        Ok(())
    }
}

/// Turns pairs of a label and a cosigner's public key into the members of a group.
fn named_members<'a>(
    origin: &Origin,
    keys: impl Iterator<Item = (&'a str, PublicKey)>,
) -> Result<Vec<GroupMember>, PolicyError> {
    keys.map(|(label, key)| {
        let name = origin.cosigner_name(label)?;
        let key = VerifierKey::new(name, Algorithm::Cosignature, key)?;
        Ok(GroupMember { label: label.to_owned(), key })
    })
    .collect()
}

/// Returns the origin that all log keys have as their name. Also checks that each has the algorithm of a log key.
fn common_origin(logs: &[VerifierKey]) -> Result<Origin, PolicyError> {
    let first = logs.first().ok_or(PolicyError::LogPerNode { logs: 0, nodes: 0 })?;
    for log in logs {
        if log.name() != first.name() {
            return Err(PolicyError::BadOrigin);
        }
        if log.algorithm() != Algorithm::Ed25519 {
            return Err(PolicyError::WrongAlgorithm { name: log.name().to_string() });
        }
    }
    first.name().as_str().parse().map_err(|_| PolicyError::BadOrigin)
}

fn check_threshold(group: &CosignerGroup) -> Result<(), PolicyError> {
    let threshold = group.threshold;
    let members = group.members.len();
    if members > POLICY_MEMBERS_MAX {
        return Err(PolicyError::TooManyMembers);
    }
    if threshold == 0 || threshold > members {
        return Err(PolicyError::BadThreshold { threshold, members });
    }
    Ok(())
}

/// Checks that the threshold is a majority. Two majorities always have a node in common.
fn check_majority(group: &CosignerGroup) -> Result<(), PolicyError> {
    check_threshold(group)?;
    let threshold = group.threshold;
    let members = group.members.len();
    if threshold <= members / 2 {
        return Err(PolicyError::NoMajority { threshold, members });
    }
    Ok(())
}

/// Checks that two quorums of witnesses always have at least two members in common. One of these
/// two may be malicious, and the other then prevents a fork.
fn check_witnesses(group: &CosignerGroup) -> Result<(), PolicyError> {
    check_threshold(group)?;
    let threshold = group.threshold;
    let members = group.members.len();
    // Two quorums have at least `2 * threshold - members` members in common.
    if threshold < WITNESS_THRESHOLD_MIN || 2 * threshold < members + 2 {
        return Err(PolicyError::WeakWitnesses { threshold, members });
    }
    Ok(())
}

/// Writes the canonical text. [`Policy::parse`] reads it back to an equal policy.
impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.logs.iter().try_for_each(|key| writeln!(f, "log {key}"))?;
        write_group(f, parse::NODES, &self.nodes)?;
        let Some(witnesses) = &self.witnesses else {
            return writeln!(f, "quorum {}", parse::NODES);
        };
        write_group(f, parse::WITNESSES, witnesses)?;
        writeln!(f, "group {} all {} {}", parse::BOTH, parse::NODES, parse::WITNESSES)?;
        writeln!(f, "quorum {}", parse::BOTH)
    }
}

fn write_group(f: &mut fmt::Formatter<'_>, name: &str, group: &CosignerGroup) -> fmt::Result {
    for GroupMember { label, key } in &group.members {
        writeln!(f, "witness {label} {key}")?;
    }
    write!(f, "group {name} {}", group.threshold)?;
    group.members.iter().try_for_each(|member| write!(f, " {}", member.label))?;
    writeln!(f)
}

#[cfg(test)]
mod tests;
