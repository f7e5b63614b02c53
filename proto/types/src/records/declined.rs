//! What a landing brings, and how it relates to a landing that a person has declined.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::words;
use crate::bytes::Bytes;
use crate::ids::{IntentDigest, SubjectId};

/// The git objects that a landing brings. The journal cannot read git, so the proposer lists them. The gate compares the
/// list with the repository before it moves a ref without persons.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ContentsV1 {
    /// The tree of the candidate.
    #[n(0)]
    pub tree: Bytes,
    /// The ids of the candidate's ancestors that are new to the branch, and of their trees. `None` if the proposer
    /// cannot list them all.
    #[n(1)]
    pub ancestors_optional: Option<Vec<Bytes>>,
    /// The commit that the proposer has rebased to make the candidate. A decline of the landing also binds that one.
    #[n(2)]
    pub rebased_from_optional: Option<Bytes>,
}

impl ContentsV1 {
    /// The most ancestors that a proposal lists. Each one has two ids.
    pub const ANCESTORS_MAX: usize = 256;

    /// Whether this statement names every object of `actual`. A statement without ancestors names too few.
    pub fn covers(&self, actual: &ContentsV1) -> bool {
        let lists = self.ancestors_optional.as_ref().zip(actual.ancestors_optional.as_ref());
        self.tree == actual.tree && lists.is_some_and(|(stated, actual)| actual.iter().all(|it| stated.contains(it)))
    }
}

words! {
    /// How a landing relates to a declined one.
    DeclineRelation {
        /// It has the same commit.
        1 Commit "commit",
        /// It has another commit with the same tree.
        2 Tree "tree",
        /// It brings an ancestor with the same commit or tree.
        3 Ancestor "ancestor",
        /// It is for the same step of a mission.
        4 Step "step",
        /// It does not list all that it brings, so the journal cannot compare.
        5 Unknown "unknown",
    }
}

/// A person's decline of a landing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct DeclinerV1 {
    /// The person.
    #[n(0)]
    pub person: SubjectId,
    /// The declined intent.
    #[n(1)]
    pub intent_digest: IntentDigest,
}

/// Why an earlier decline sends a landing to persons.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct EarlierDeclineV1 {
    /// What the landings share.
    #[n(0)]
    pub relation: DeclineRelation,
    /// The decline. `None` if it is so old that the state keeps only a fingerprint of it.
    #[n(1)]
    pub decliner_optional: Option<DeclinerV1>,
}

/// Persons sign this sentence as a part of an intent's text, so it must never change.
impl fmt::Display for EarlierDeclineV1 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.relation {
            DeclineRelation::Commit => "this commit",
            DeclineRelation::Tree => "a commit with the same files",
            DeclineRelation::Ancestor => "work that an earlier commit of this landing contains",
            DeclineRelation::Step => "an earlier attempt at this step",
            DeclineRelation::Unknown => "a landing in this repository",
        };
        match &self.decliner_optional {
            Some(it) => write!(f, "{} has declined {what} (intent {})", it.person, it.intent_digest)?,
            None => write!(f, "a person has probably declined {what} long ago")?,
        }
        if self.relation == DeclineRelation::Unknown {
            f.write_str(", and this proposal does not list all its commits")?;
        }
        Ok(())
    }
}
