//! Checks a signed tree head against a trust policy: one node must have signed it with its log key, and
//! enough nodes and witnesses must have cosigned it. The verification of every receipt ends with this check.

use std::collections::{BTreeMap, BTreeSet};

use thiserror::Error;

use super::{CosignerGroup, Policy};
use crate::bytes::PublicKey;
use crate::checkpoint::{Checkpoint, CheckpointError, Origin};
use crate::note::{Note, SignatureError, SignatureMeaning};

/// Why no policy can accept a tree head: it is damaged or forged.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum InvalidTreeHead {
    /// The text is not a checkpoint.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// The signature line of a known key is invalid.
    #[error("the signature of {name} is not valid: {why}")]
    Signature {
        /// Key name of the log, or label of the witness.
        name: String,
        /// The reason.
        why: SignatureError,
    },
}

/// Why a policy does not accept a valid tree head. Another policy may accept it, or this one after more
/// signatures.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub enum NotMet {
    /// The tree head is for another journal, or for another history of this journal.
    #[error("the head belongs to {found}, but the policy is for {expected}")]
    OtherOrigin {
        /// The journal that the policy is for.
        expected: Origin,
        /// The journal that the tree head is for.
        found: Origin,
    },
    /// No log key of the policy signed.
    #[error("no node of the policy has signed the head as the log")]
    NoLogSignature,
    /// Too few nodes cosigned.
    #[error("{found} nodes cosigned, {needed} are needed")]
    NodesMissing {
        /// How many different keys cosigned.
        found: usize,
        /// How many must cosign.
        needed: usize,
    },
    /// Too few witnesses cosigned.
    #[error("{found} witnesses cosigned, {needed} are needed")]
    WitnessesMissing {
        /// How many different keys cosigned.
        found: usize,
        /// How many must cosign.
        needed: usize,
    },
}

/// Why a tree head is not accepted.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum TreeHeadError {
    /// The tree head is invalid under every policy.
    #[error("invalid: {0}")]
    Invalid(#[from] InvalidTreeHead),
    /// The tree head may be valid, but this policy requires something else.
    #[error("policy not met: {0}")]
    NotMet(#[from] NotMet),
}

/// Which group of the policy must have signed.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum RequiredSigners {
    /// The group in the policy's quorum line: nodes and witnesses, or only nodes in a development
    /// policy.
    Quorum,
    /// Only the nodes. This is enough for events that permit nothing, such as a frozen intent or a stop.
    Nodes,
}

/// A tree head that the required signers have signed. Only [`Policy::accept`] creates one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct AcceptedTreeHead {
    /// The tree head.
    pub checkpoint: Checkpoint,
    /// When the nodes cosigned the tree head, in seconds since 1970. If the threshold is n, this is the
    /// n-th latest of their times, so a minority of wrong clocks cannot move it into the future.
    pub time_s: u64,
    /// Who has signed the tree head.
    pub required_signers: RequiredSigners,
}

impl Policy {
    /// Checks a signed tree head. If the line of a known key is invalid, the whole head is invalid.
    /// Lines of unknown keys are ignored. Each key counts once, even if it has several lines.
    pub fn accept(
        &self,
        tree_head: &Note,
        required_signers: RequiredSigners,
    ) -> Result<AcceptedTreeHead, TreeHeadError> {
        let checkpoint = Checkpoint::parse(tree_head.text()).map_err(InvalidTreeHead::from)?;
        if checkpoint.origin != self.origin {
            return Err(NotMet::OtherOrigin { expected: self.origin, found: checkpoint.origin }.into());
        }
        let signers = self.signers(tree_head)?;
        if !signers.has_log {
            return Err(NotMet::NoLogSignature.into());
        }
        let times = signers.times(&self.nodes);
        let found = times.len();
        let needed = self.nodes.threshold;
        // Take the `needed`-th latest time. The threshold is at least 1, so that time exists exactly if enough nodes
        // cosigned.
        let Some(time_s) = times.get(needed.saturating_sub(1)).copied() else {
            return Err(NotMet::NodesMissing { found, needed }.into());
        };
        if let (RequiredSigners::Quorum, Some(group)) = (required_signers, &self.witnesses) {
            let found = signers.times(group).len();
            let needed = group.threshold;
            if found < needed {
                return Err(NotMet::WitnessesMissing { found, needed }.into());
            }
        }
        Ok(AcceptedTreeHead { checkpoint, time_s, required_signers })
    }

    /// Verifies the signature lines of all keys that the policy knows.
    fn signers(&self, tree_head: &Note) -> Result<Signers, InvalidTreeHead> {
        let mut signers = Signers { has_log: false, cosigned_at: BTreeMap::new() };
        for line in tree_head.signatures() {
            let Some((name, key)) = self.keys().find(|(_, key)| key.is_named_by(line)) else {
                continue;
            };
            let statement = key
                .verify(tree_head.text(), line)
                .map_err(|why| InvalidTreeHead::Signature { name: name.to_owned(), why })?;
            match statement {
                SignatureMeaning::Signed => signers.has_log = true,
                SignatureMeaning::Observed { time_s } => {
                    let latest = signers.cosigned_at.entry(*key.key()).or_insert(time_s);
                    *latest = time_s.max(*latest);
                }
            }
        }
        Ok(signers)
    }
}

/// The valid signers of a tree head.
struct Signers {
    /// Whether one of the policy's log keys has signed.
    has_log: bool,
    /// For each key, the latest time of its cosignatures.
    cosigned_at: BTreeMap<PublicKey, u64>,
}

impl Signers {
    /// The times of the group's members that cosigned, latest first. Each key counts once.
    fn times(&self, group: &CosignerGroup) -> Vec<u64> {
        let keys: BTreeSet<&PublicKey> = group.members.iter().map(|member| member.key.key()).collect();
        let mut times: Vec<u64> = keys.iter().filter_map(|key| self.cosigned_at.get(*key)).copied().collect();
        times.sort_unstable_by(|a, b| b.cmp(a));
        times
    }
}
